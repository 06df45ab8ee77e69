//! A text that C can use as it is.

use std::ffi::c_char;
use std::fmt;

/// A text with a NUL after it, which the length does not include.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Terminated(Box<str>);

impl Terminated {
    pub(crate) fn new(text: &str) -> Self {
        Terminated([text, "\0"].concat().into())
    }

    pub(crate) fn as_str(&self) -> &str {
        self.0.strip_suffix('\0').unwrap_or_default()
    }

    pub(crate) fn as_ptr(&self) -> *const c_char {
        self.0.as_ptr().cast()
    }
}

impl fmt::Debug for Terminated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}
