//! The calls and options of sockets that differ between systems.

use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use rustix::io::{Errno, FdFlags, fcntl_setfd, ioctl_fionbio};
use rustix::net::{AddressFamily, SendFlags, SocketAddrUnix, SocketType, sockopt};

#[cfg(target_vendor = "apple")]
use super::apple;
use super::uses_linux_calls;

/// The flags of a write that neither blocks nor raises SIGPIPE, on a socket that [`prepare`] has seen.
#[cfg(not(target_vendor = "apple"))]
pub(crate) const SEND: SendFlags = SendFlags::DONTWAIT.union(SendFlags::NOSIGNAL);
#[cfg(target_vendor = "apple")]
pub(crate) const SEND: SendFlags = SendFlags::DONTWAIT;

/// Creates a stream socket that does not block, and that a started program does not inherit.
pub(crate) fn open(family: AddressFamily) -> Result<OwnedFd, Errno> {
    #[cfg(target_os = "linux")]
    if uses_linux_calls() {
        use rustix::net::SocketFlags;
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        return rustix::net::socket_with(family, SocketType::STREAM, flags, None);
    }
    // A program that another thread starts in between inherits the socket, but does not keep its connection: that is
    // ended with shutdown(2).
    let socket = rustix::net::socket(family, SocketType::STREAM, None)?;
    fcntl_setfd(&socket, FdFlags::CLOEXEC)?;
    ioctl_fionbio(&socket, true)?;
    Ok(socket)
}

/// Makes a connected socket ready for writes with [`SEND`]. Returns whether a read without flags sleeps, which it then
/// does for `read_timeout` at most.
pub(crate) fn prepare(socket: impl AsFd, read_timeout: Duration) -> Result<bool, Errno> {
    #[cfg(target_vendor = "apple")]
    sockopt::set_socket_nosigpipe(&socket, true)?;
    // On Linux, the flags of each operation say whether it blocks. macOS documents MSG_DONTWAIT for neither call, so a
    // write might outlast its deadline.
    let blocks = uses_linux_calls();
    ioctl_fionbio(&socket, !blocks)?;
    let timeout = Some(read_timeout);
    Ok(blocks && sockopt::set_socket_timeout(&socket, sockopt::Timeout::Recv, timeout).is_ok())
}

/// Returns the address of the abstract socket `name`. Fails with `AFNOSUPPORT` where there are none.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(crate) fn abstract_address(name: &str) -> Result<SocketAddrUnix, Errno> {
    #[cfg(target_os = "linux")]
    if super::is_linux() {
        return SocketAddrUnix::new_abstract_name(name.as_bytes());
    }
    Err(Errno::AFNOSUPPORT)
}

/// Turns `TCP_QUICKACK` on or off. Returns false where the system or the socket has no such option.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(crate) fn set_quickack(socket: impl AsFd, is_on: bool) -> bool {
    #[cfg(target_os = "linux")]
    if uses_linux_calls() {
        return sockopt::set_tcp_quickack(socket, is_on).is_ok();
    }
    false
}

/// Limits the time for which sent data may remain unacknowledged.
pub(crate) fn set_user_timeout(socket: impl AsFd, timeout: Duration) -> Result<(), Errno> {
    #[cfg(target_vendor = "apple")]
    return apple::set_retransmission_time(socket.as_fd(), timeout);
    #[cfg(not(target_vendor = "apple"))]
    sockopt::set_tcp_user_timeout(socket, timeout.as_millis().try_into().unwrap_or(u32::MAX))
}

/// Resets a TCP connection, and keeps its descriptor. Other sockets refuse that.
pub(crate) fn reset(socket: impl AsFd) -> Result<(), Errno> {
    #[cfg(target_vendor = "apple")]
    return apple::reset(socket.as_fd());
    // connect(2) with AF_UNSPEC.
    #[cfg(not(target_vendor = "apple"))]
    rustix::net::connect_unspec(socket)
}

#[cfg(test)]
mod tests {
    use rustix::fs::{OFlags, fcntl_getfl};

    use super::*;

    #[test]
    fn a_new_socket_does_not_block_and_is_not_inherited() {
        let socket = open(AddressFamily::INET).unwrap();
        let blocks = || !fcntl_getfl(&socket).unwrap().contains(OFlags::NONBLOCK);
        assert!(!blocks());
        assert_eq!(rustix::io::fcntl_getfd(&socket), Ok(FdFlags::CLOEXEC));
        let sleeps = prepare(&socket, Duration::from_secs(1)).unwrap();
        assert_eq!([sleeps, blocks()], [uses_linux_calls(); 2]);
    }
}
