//! The limits of a process under which a node fails. libdqlite names none of them: it closes a connection, or gives up the leadership.
//!
//! A host has the limits of the process that has started it.

use std::fs;
use std::path::Path;

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

use crate::embedded::linux;
use crate::error::{Error, ErrorKind, Result};
use crate::logging::Logger;

/// The bytes that raft sets aside for each file of its log.
const SEGMENT_SIZE: u64 = 8 << 20;
/// The free descriptors below which no node starts, and those with which it serves a connection.
const DESCRIPTORS: (u64, u64) = (12, 40);

/// Adds the limits that may have caused a failure of the node to its error.
pub(crate) fn explain(error: Error) -> Error {
    match error.kind() {
        ErrorKind::Config | ErrorKind::Cancelled | ErrorKind::Closed => error,
        _ => obstacles().fold(error, Error::and),
    }
}

/// Warns of the limits of a node that has started in spite of them. It may be able to read.
pub(super) fn warn(directory: &Path, logger: &Logger) {
    for obstacle in obstacles() {
        let directory = directory.display();
        logger.warn(format_args!("the node of {directory} may fail: {obstacle}"));
    }
}

/// Fails where libuv could abort the process for want of descriptors.
pub(super) fn check_descriptors() -> Result<()> {
    match limit_leaving_less(DESCRIPTORS.0) {
        Some(_) => Err(Error::new(ErrorKind::Node, "cannot start the node")),
        None => Ok(()),
    }
}

/// Returns the limit of open files, if fewer than `wanted` are left.
fn limit_leaving_less(wanted: u64) -> Option<u64> {
    let limit = getrlimit(Resource::Nofile).current?;
    let open = match fs::read_dir("/proc/self/fd") {
        Ok(all) => all.count() as u64,
        Err(error) if error.raw_os_error() == Some(libc::EMFILE) => limit,
        Err(_) => 0,
    };
    (limit.saturating_sub(open) < wanted).then_some(limit)
}

fn obstacles() -> impl Iterator<Item = String> {
    let descriptors = limit_leaving_less(DESCRIPTORS.1).map(|limit| {
        format!(
            "the process is close to its limit of {limit} open files, and a node needs about {}: raise `ulimit -n`, or \
             systemd's LimitNOFILE",
            DESCRIPTORS.1
        )
    });
    let size = getrlimit(Resource::Fsize).current;
    let size = size.filter(|size| *size < SEGMENT_SIZE).map(|size| {
        format!(
            "the process has a file size limit of {size} bytes, but a log file takes {SEGMENT_SIZE}: raise `ulimit -f`, \
             or systemd's LimitFSIZE"
        )
    });
    let denied = |node: &str, call: &str, answer: Option<Errno>| {
        matches!(answer, Some(Errno::PERM | Errno::ACCESS | Errno::NOSYS)).then(|| {
            format!(
                "{node} needs a system call that this process is denied: allow {call} in the seccomp profile or in systemd's \
                 SystemCallFilter, or use a kernel that has it"
            )
        })
    };
    let memory = denied(
        "a node",
        "memfd_create",
        linux::file_in_memory("quorate").err(),
    );
    let aio = denied(
        "a node with an address, or without the engine,",
        "io_setup (kernel AIO)",
        linux::try_aio(),
    );
    [descriptors, size, memory, aio].into_iter().flatten()
}
