//! The system's list of users. The crate `whoami` reads it too, but links a framework on macOS.
#![allow(unsafe_code)]

use std::ffi::CStr;
use std::ptr;

/// An entry of the list.
pub(crate) struct User {
    /// `None` if it is not UTF-8.
    pub(crate) name: Option<String>,
    /// The primary group.
    pub(crate) group: u32,
}

/// Returns the user with this id, if the list has one.
pub(crate) fn by_id(id: u32) -> Option<User> {
    // SAFETY: the struct has only numbers and pointers, for which zero is a value.
    let mut entry: libc::passwd = unsafe { std::mem::zeroed() };
    let (mut texts, mut found) = (vec![0; 16 << 10], ptr::null_mut());
    // SAFETY: all three are valid for writes, and the buffer has the given length.
    unsafe {
        libc::getpwuid_r(
            id,
            &raw mut entry,
            texts.as_mut_ptr(),
            texts.len(),
            &raw mut found,
        )
    };
    if found.is_null() || entry.pw_name.is_null() {
        return None;
    }
    // SAFETY: the name ends with a NUL, and lies in `texts`.
    let name = unsafe { CStr::from_ptr(entry.pw_name) };
    Some(User {
        name: name.to_str().ok().map(str::to_owned),
        group: entry.pw_gid,
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn root_is_listed() {
        let root = super::by_id(0).unwrap();
        assert_eq!((root.name.as_deref(), root.group), (Some("root"), 0));
        assert!(super::by_id(3_141_592_653).is_none());
    }
}
