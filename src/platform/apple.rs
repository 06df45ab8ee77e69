//! Calls of macOS for which rustix has no safe form.
#![allow(unsafe_code)]

use std::os::fd::{AsRawFd, BorrowedFd};
use std::time::Duration;

use libc::c_int;
use rustix::io::Errno;
use rustix::net::sockopt;

/// The seconds after which retransmissions stop and the connection is dropped (`netinet/tcp.h`).
const TCP_RXT_CONNDROPTIME: c_int = 0x80;

/// Sets [`TCP_RXT_CONNDROPTIME`], rounded up to whole seconds.
pub(super) fn set_retransmission_time(socket: BorrowedFd<'_>, time: Duration) -> Result<(), Errno> {
    // The kernel multiplies it by a thousand.
    let seconds = time.as_millis().div_ceil(1000).min(2_000_000) as c_int;
    // SAFETY: the descriptor is open, and the kernel reads one number, which outlives the call.
    checked(unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            TCP_RXT_CONNDROPTIME,
            (&raw const seconds).cast(),
            size_of::<c_int>() as libc::socklen_t,
        )
    })
}

/// Disconnects a socket that may not linger, which resets a TCP connection.
pub(super) fn reset(socket: BorrowedFd<'_>) -> Result<(), Errno> {
    sockopt::set_socket_linger(socket, Some(Duration::ZERO))?;
    let (association, connection) = (libc::SAE_ASSOCID_ANY, libc::SAE_CONNID_ANY);
    // SAFETY: the call takes numbers, and the descriptor stays open.
    checked(unsafe { libc::disconnectx(socket.as_raw_fd(), association, connection) })
}

fn checked(answer: c_int) -> Result<(), Errno> {
    match answer {
        0 => Ok(()),
        _ => Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO)),
    }
}
