//! Memory that a client shares with the node of its directory, which only Linux has.
#![allow(unsafe_code)]

use std::os::fd::{BorrowedFd, OwnedFd};
use std::ptr::NonNull;

use rustix::io::Errno;

/// A `T` whose bytes another process may change at any time.
pub(crate) struct Shared<T: Words>(NonNull<T>);

/// # Safety
///
/// The type consists of atomic integers, without padding, so that all bytes are valid.
pub(crate) unsafe trait Words: Sync {}

// SAFETY: it owns the mapping, which gives only shared references to a type that is Sync.
unsafe impl<T: Words> Send for Shared<T> {}
// SAFETY: as above.
unsafe impl<T: Words> Sync for Shared<T> {}

impl<T: Words> Shared<T> {
    /// Returns zeros, and their file, whose size is sealed.
    #[cfg(target_os = "linux")]
    pub(crate) fn new(name: &str) -> Result<(Self, OwnedFd), Errno> {
        use rustix::fs::{self, FallocateFlags, MemfdFlags, SealFlags};
        use rustix::mm::{MapFlags, ProtFlags, mmap};
        use rustix::process::{Resource, getrlimit};

        let size = size_of::<T>();
        // A file beyond the limit would raise SIGXFSZ, and one that lacks memory SIGBUS.
        if (getrlimit(Resource::Fsize).current).is_some_and(|limit| limit < size as u64) {
            return Err(Errno::FBIG);
        }
        let file = fs::memfd_create(name, MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING)?;
        fs::fallocate(&file, FallocateFlags::empty(), 0, size as u64)?;
        fs::fcntl_add_seals(&file, SealFlags::SHRINK | SealFlags::GROW)?;
        let (anywhere, access) = (std::ptr::null_mut(), ProtFlags::READ | ProtFlags::WRITE);
        // SAFETY: the kernel chooses a free place.
        let start = unsafe { mmap(anywhere, size, access, MapFlags::SHARED, &file, 0) }?;
        Ok((
            Shared(NonNull::new(start.cast()).ok_or(Errno::NOMEM)?),
            file,
        ))
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn new(_name: &str) -> Result<(Self, OwnedFd), Errno> {
        Err(Errno::NOSYS)
    }
}

impl<T: Words> std::ops::Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        // SAFETY: the mapping is aligned to a page, lives as long as `self`, and any bytes are a `T`.
        unsafe { self.0.as_ref() }
    }
}

impl<T: Words> Drop for Shared<T> {
    fn drop(&mut self) {
        // SAFETY: no reference outlives `self`. It fails only for a range that is not mapped.
        let _ = unsafe { rustix::mm::munmap(self.0.as_ptr().cast(), size_of::<T>()) };
    }
}

/// Sends bytes over a Unix socket without waiting, and a file with the first of them.
pub(crate) fn send_with(
    socket: BorrowedFd<'_>,
    bytes: &[u8],
    file: BorrowedFd<'_>,
) -> Result<usize, Errno> {
    use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, sendmsg};

    let (files, bytes) = ([file], [std::io::IoSlice::new(bytes)]);
    let mut space = [std::mem::MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&files));
    sendmsg(socket, &bytes, &mut control, super::socket::SEND)
}
