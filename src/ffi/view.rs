//! What crosses the ABI as a plain pointer: texts, bytes and arrays with their length.

use std::ffi::{CStr, c_char};

use crate::ffi::status::{Failure, FfiResult};

/// The length of a string that ends at its first NUL.
///
/// May be passed wherever a function takes a string with its length. The library then counts the length
/// itself, as `strlen` does.
pub const QUORATE_NUL_TERMINATED: usize = usize::MAX;

/// Returns the `len` objects at `pointer`. A length of 0 gives an empty slice, even for NULL.
///
/// # Safety
///
/// `pointer` is NULL or points to `len` objects that do not change during `'a`.
#[inline(always)]
pub(super) unsafe fn slice<'a, T>(pointer: *const T, len: usize, name: &str) -> FfiResult<&'a [T]> {
    if len == 0 {
        return Ok(&[]);
    }
    if pointer.is_null() {
        return Err(Failure::null(name));
    }
    if len > isize::MAX as usize / size_of::<T>().max(1) {
        return Err(too_long(len, name));
    }
    // SAFETY: guaranteed by the caller, and the length is valid for a slice.
    Ok(unsafe { std::slice::from_raw_parts(pointer, len) })
}

#[cold]
fn too_long(len: usize, name: &str) -> Failure {
    Failure::misuse(format!(
        "the length of {name} is {len}, which is more than memory can hold"
    ))
}

/// As [`slice`], but mutable.
///
/// # Safety
///
/// As for [`slice`], and nothing else uses the objects during `'a`.
#[inline(always)]
pub(super) unsafe fn slice_mut<'a, T>(
    pointer: *mut T,
    len: usize,
    name: &str,
) -> FfiResult<&'a mut [T]> {
    if len == 0 {
        return Ok(&mut []);
    }
    // SAFETY: guaranteed by the caller; a shared slice needs the same checks of the pointer and the length.
    unsafe { slice(pointer.cast_const(), len, name) }?;
    // SAFETY: as above, and nothing else uses the objects.
    Ok(unsafe { std::slice::from_raw_parts_mut(pointer, len) })
}

/// Returns the UTF-8 text at `pointer`, which may be empty but not NULL.
///
/// # Safety
///
/// As for [`slice`]; if `len` is [`QUORATE_NUL_TERMINATED`], the text ends with a NUL.
#[inline(always)]
pub(super) unsafe fn text<'a>(
    pointer: *const c_char,
    mut len: usize,
    name: &str,
) -> FfiResult<&'a str> {
    if pointer.is_null() {
        return Err(Failure::null(name));
    }
    if len == QUORATE_NUL_TERMINATED {
        // SAFETY: guaranteed by the caller.
        len = unsafe { CStr::from_ptr(pointer) }.count_bytes();
    }
    if len > isize::MAX as usize {
        return Err(too_long(len, name));
    }
    // SAFETY: guaranteed by the caller, and the length is valid for a slice.
    utf8(
        unsafe { std::slice::from_raw_parts(pointer.cast(), len) },
        name,
    )
}

#[inline(always)]
pub(super) fn utf8<'a>(bytes: &'a [u8], name: &str) -> FfiResult<&'a str> {
    if !is_ascii(bytes) {
        check_utf8(bytes, name)?;
    }
    // SAFETY: the bytes were checked, and ASCII is UTF-8.
    Ok(unsafe { std::str::from_utf8_unchecked(bytes) })
}

#[cold]
fn check_utf8(bytes: &[u8], name: &str) -> FfiResult<()> {
    match std::str::from_utf8(bytes) {
        Ok(_) => Ok(()),
        Err(error) => Err(Failure::misuse(format!(
            "{name} is not UTF-8 at byte {}",
            error.valid_up_to()
        ))),
    }
}

/// Reports whether all bytes are ASCII. For the length of a statement this takes a tenth of the
/// instructions of the standard library's UTF-8 check, which was 3.5 % of a point query.
#[inline(always)]
pub(super) fn is_ascii(bytes: &[u8]) -> bool {
    if bytes.len() > SHORT {
        return bytes.is_ascii();
    }
    is_short_ascii(bytes)
}

/// The greatest length that [`is_short_ascii`] checks completely.
pub(super) const SHORT: usize = 64;

/// As [`is_ascii`], for up to [`SHORT`] bytes and without a function call: it checks two parts that
/// overlap.
#[inline(always)]
pub(super) fn is_short_ascii(bytes: &[u8]) -> bool {
    if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        high_bits::<32>(first) | high_bits::<32>(last) == 0
    } else if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        high_bits::<16>(first) | high_bits::<16>(last) == 0
    } else if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        high_bits::<8>(first) | high_bits::<8>(last) == 0
    } else if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        let seen = u32::from_ne_bytes(*first) | u32::from_ne_bytes(*last);
        seen & 0x8080_8080 == 0
    } else {
        bytes.iter().fold(0, |seen, byte| seen | byte) & 0x80 == 0
    }
}

/// Returns the high bits of all bytes, combined in one word.
#[inline(always)]
fn high_bits<const N: usize>(bytes: &[u8; N]) -> u64 {
    let words = bytes.as_chunks::<8>().0.iter();
    words.fold(0, |seen, word| seen | u64::from_ne_bytes(*word)) & 0x8080_8080_8080_8080
}

/// Writes `value` to an output, unless that is NULL.
///
/// # Safety
///
/// `place` is NULL or may be written.
#[inline]
pub(super) unsafe fn put<T>(place: *mut T, value: T) {
    if !place.is_null() {
        // SAFETY: guaranteed by the caller.
        unsafe { place.write(value) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_that_is_not_ascii_is_seen_wherever_it_is() {
        for len in 0..140 {
            let mut bytes = vec![b'a'; len];
            assert!(is_ascii(&bytes));
            assert!(utf8(&bytes, "x").is_ok_and(|text| text.len() == len));
            for at in 0..len {
                bytes[at] = 0x80;
                assert!(!is_ascii(&bytes), "{at} of {len}");
                assert!(utf8(&bytes, "x").is_err());
                bytes[at] = 0x7f;
                assert!(is_ascii(&bytes), "{at} of {len}");
            }
        }
        assert!(utf8("grün".as_bytes(), "x").is_ok_and(|text| text == "grün"));
    }
}
