//! Reads the pages of a node for a program's own SQLite. `engine/src/readers/viewer.c` does the work.

use std::ffi::{CStr, c_int, c_void};
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr::{self, NonNull};
use std::sync::Arc;

use crate::embedded::node::engine::calls;
use crate::embedded::node::reader::{ANSWERED, GONE, NOT_THIS};
use crate::net::replica::{Miss, Page, Version, Viewer};
use crate::process::Own;

pub(super) struct PageViewer {
    handle: NonNull<c_void>,
    file: Arc<Own<OwnedFd>>,
}

// SAFETY: the engine binds a viewer to no thread, and `&mut self` keeps two threads from using it at once.
unsafe impl Send for PageViewer {}

fn checked(result: c_int) -> Result<(), Miss> {
    match result {
        ANSWERED => Ok(()),
        NOT_THIS => Err(Miss::AskNode),
        GONE => Err(Miss::Gone),
        _ => Err(Miss::NotNow),
    }
}

impl PageViewer {
    pub(super) fn open(
        file: Arc<Own<OwnedFd>>,
        name: &CStr,
        (offset, ticket): (u64, u64),
    ) -> Result<Self, Miss> {
        let mut handle = ptr::null_mut();
        // SAFETY: the name ends with a NUL, and the viewer keeps the file open.
        checked(unsafe {
            calls::viewer_open(file.as_raw_fd(), name.as_ptr(), offset, ticket, &mut handle)
        })?;
        Ok(PageViewer {
            handle: NonNull::new(handle).ok_or(Miss::NotNow)?,
            file,
        })
    }
}

impl Viewer for PageViewer {
    fn is_current(&mut self, trusts_lease: bool) -> bool {
        // SAFETY: the viewer is open.
        unsafe { calls::viewer_is_current(self.handle.as_ptr(), trusts_lease) }
    }

    fn look(&mut self, keeps: bool) -> Result<Version, Miss> {
        let mut version = Version::default();
        // SAFETY: the viewer is open, and `Version` is C's `struct version`.
        checked(unsafe {
            calls::viewer_look(self.handle.as_ptr(), keeps, (&raw mut version).cast())
        })?;
        Ok(version)
    }

    fn keep(&mut self, entry: u64) {
        // SAFETY: the viewer is open.
        unsafe { calls::viewer_keep(self.handle.as_ptr(), entry) }
    }

    fn read(&mut self, version: &Version, number: u32, page: &mut Page) -> Result<(), Miss> {
        // SAFETY: as for `look`, and a `Page` has the size of a slot.
        checked(unsafe {
            calls::viewer_read(
                self.handle.as_ptr(),
                ptr::from_ref(version).cast(),
                number,
                page.as_mut_ptr(),
            )
        })
    }
}

impl Drop for PageViewer {
    fn drop(&mut self) {
        if self.file.is_ours() {
            // SAFETY: the viewer is open, and nothing uses it again.
            unsafe { calls::viewer_close(self.handle.as_ptr()) }
        }
    }
}
