//! Buffers
//!
//! A string or bytes that no other object owns are returned in a buffer, which the caller frees. Any thread may read a
//! buffer.

use std::ffi::c_char;

use crate::ffi::boundary::{answer_text, free, give};
use crate::value::terminated::Terminated;

/// Bytes that the caller owns.
pub struct quorate_buffer {
    text: Terminated,
}

impl quorate_buffer {
    /// Gives a string to C.
    pub(super) fn give(text: &str) -> *mut Self {
        let text = Terminated::new(text);
        give(quorate_buffer { text })
    }
}

/// Returns the bytes, followed by a NUL that `out_len` does not count. They are valid until the buffer is
/// freed. `out_len` may be NULL. Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_buffer_data(
    buffer: *const quorate_buffer,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(buffer, out_len, |buffer| Some(&buffer.text))
}

/// Frees a buffer. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_buffer_free(buffer: *mut quorate_buffer) {
    free(buffer)
}
