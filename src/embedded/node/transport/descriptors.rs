//! The last descriptors of the process, which no client may keep: see `engine/src/limits/descriptors.c`.

use std::fs::File;
use std::os::fd::{AsFd, AsRawFd};

use rustix::process::{Resource, getrlimit};

use crate::dqlite::wire::extensions::{RESERVED_DESCRIPTORS, RESERVED_FRACTION};

fn is_among_last(descriptor: impl AsFd, limit: Option<u64>) -> bool {
    let number = u64::from(descriptor.as_fd().as_raw_fd().unsigned_abs());
    limit.is_some_and(|limit| number + RESERVED_DESCRIPTORS.min(limit / RESERVED_FRACTION) >= limit)
}

pub(super) fn is_reserved(descriptor: impl AsFd) -> bool {
    is_among_last(descriptor, getrlimit(Resource::Nofile).current)
}

/// Reports whether a new client would be refused. The engine raises a soft limit.
pub(crate) fn are_used_up() -> bool {
    let limit = getrlimit(Resource::Nofile).maximum;
    // One with TLS takes three, and the caller has one.
    match [File::open("/"), File::open("/")] {
        [_, Ok(last)] => is_among_last(last, limit),
        [_, Err(error)] => matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)),
    }
}
