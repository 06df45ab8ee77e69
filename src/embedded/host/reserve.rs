//! Gives back the disk that a node has reserved for its log, when its process ends without stopping it.
//!
//! The directory may be being copied, or overwritten by a backup. So no name, size or content changes: only what reads as zeros is
//! freed, and only under a lease, which keeps others from opening the file meanwhile (fcntl(2)).
#![allow(unsafe_code)]

use std::fs;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::path::Path;

use rustix::fs::{FallocateFlags, SeekFrom, fallocate, fstat, seek};
use rustix::io::Errno;

/// Frees the unwritten blocks of the open segments. The node must be idle, and the process must end next, which ends the leases.
pub(super) fn release(directory: &Path) -> io::Result<()> {
    let directory = fs::canonicalize(directory)?;
    for entry in fs::read_dir("/proc/self/fd")? {
        let entry = entry?;
        let is_segment = fs::read_link(entry.path()).is_ok_and(|path| {
            let name = path.file_name().unwrap_or_default();
            path.parent() == Some(&directory) && name.as_encoded_bytes().starts_with(b"open-")
        });
        let number = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse::<RawFd>().ok());
        if let Some(number) = number.filter(|_| is_segment) {
            // SAFETY: an idle node closes no segment.
            free_holes(unsafe { BorrowedFd::borrow_raw(number) })?;
        }
    }
    Ok(())
}

fn free_holes(file: BorrowedFd<'_>) -> io::Result<()> {
    // SAFETY: the call takes two numbers. It fails if the file is open elsewhere.
    if unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETLEASE, libc::F_WRLCK) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let (mut data, size) = (0, fstat(file)?.st_size.cast_unsigned());
    while data < size {
        let hole = seek(file, SeekFrom::Hole(data))?;
        data = match seek(file, SeekFrom::Data(hole)) {
            Err(Errno::NXIO) => size,
            found => found?,
        };
        if hole < data {
            fallocate(
                file,
                FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
                hole,
                data - hole,
            )?;
        }
    }
    Ok(())
}
