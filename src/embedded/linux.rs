//! What nodes need of Linux. Other systems get the same interface, so that a program compiles there: [`require`] refuses
//! a node before anything is touched, and the other forms below are never reached.
#![allow(unsafe_code)]

use crate::error::{Error, ErrorKind, Result};

pub(crate) use calls::*;

/// Fails on a system that cannot run a node.
pub(crate) fn require() -> Result<()> {
    match crate::platform::is_linux() {
        true => Ok(()),
        false => Err(Error::new(
            ErrorKind::Unsupported,
            "a dqlite node, and so an embedded database, needs Linux, as libdqlite does; run `quorate node` in a Linux \
             container or on another machine, and connect to dqlite://HOST:PORT/DATABASE",
        )),
    }
}

#[cfg(target_os = "linux")]
mod calls {
    use std::io;
    use std::mem::MaybeUninit;
    use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
    use std::os::unix::net::UnixStream;
    use std::time::Duration;

    use rustix::event::{PollFlags, Timespec, epoll};
    use rustix::fs::MemfdFlags;
    use rustix::io::Errno;
    use rustix::net::{RecvFlags, SocketAddrUnix, SocketFlags};
    use rustix::process::{Pid, PidfdFlags};

    pub(crate) const CLOSE_ON_EXEC: SocketFlags = SocketFlags::CLOEXEC;
    pub(crate) const RECEIVED_CLOSE_ON_EXEC: RecvFlags = RecvFlags::CMSG_CLOEXEC;
    pub(crate) const PEER_HAS_CLOSED: PollFlags = PollFlags::RDHUP;
    pub(crate) const USAGE_OF_THREAD: libc::c_int = libc::RUSAGE_THREAD;

    /// Waits for any number of descriptors, at no cost for those that are idle.
    pub(crate) struct Poller(OwnedFd);

    impl Poller {
        pub(crate) fn new() -> Result<Poller, Errno> {
            epoll::create(epoll::CreateFlags::CLOEXEC).map(Poller)
        }

        /// Changes what is `watched` of a descriptor. Its hang-up is reported unless that is `None`.
        pub(crate) fn watch(
            &self,
            fd: BorrowedFd<'_>,
            key: u64,
            watched: &mut Option<PollFlags>,
            wanted: Option<PollFlags>,
        ) -> Result<(), Errno> {
            let key = epoll::EventData::new_u64(key);
            // The bits of poll and of epoll are the same.
            match wanted.map(|flags| epoll::EventFlags::from_bits_retain(flags.bits() as u32)) {
                _ if wanted == *watched => {}
                Some(flags) if watched.is_none() => epoll::add(&self.0, fd, key, flags)?,
                Some(flags) => epoll::modify(&self.0, fd, key, flags)?,
                None => epoll::delete(&self.0, fd)?,
            }
            *watched = wanted;
            Ok(())
        }

        /// Adds the keys of some of the descriptors that are ready. The others are first at the next call.
        pub(crate) fn wait(
            &self,
            limit: Option<Duration>,
            keys: &mut Vec<u64>,
        ) -> Result<(), Errno> {
            let mut events = [MaybeUninit::uninit(); 64];
            let limit = limit.and_then(|limit| Timespec::try_from(limit).ok());
            let (ready, _) = epoll::wait(&self.0, &mut events, limit.as_ref())?;
            keys.extend(ready.iter().map(|event| event.data.u64()));
            Ok(())
        }
    }

    /// Accepts a connection that a started program does not inherit.
    pub(crate) fn accept(listener: &OwnedFd) -> Result<OwnedFd, Errno> {
        rustix::net::accept_with(listener, CLOSE_ON_EXEC)
    }

    pub(crate) fn is_listening(socket: BorrowedFd<'_>) -> Result<bool, Errno> {
        rustix::net::sockopt::socket_acceptconn(socket)
    }

    pub(crate) fn abstract_name(address: &SocketAddrUnix) -> Option<&[u8]> {
        address.abstract_name()
    }

    /// Connects to the abstract socket `name`.
    pub(crate) fn connect_abstract(name: &str) -> io::Result<UnixStream> {
        use std::os::linux::net::SocketAddrExt;
        UnixStream::connect_addr(&std::os::unix::net::SocketAddr::from_abstract_name(name)?)
    }

    /// Listens on the abstract socket `name`.
    pub(crate) fn listen_abstract(name: &str) -> io::Result<OwnedFd> {
        use std::os::linux::net::SocketAddrExt;
        let address = std::os::unix::net::SocketAddr::from_abstract_name(name)?;
        Ok(std::os::unix::net::UnixListener::bind_addr(&address)?.into())
    }

    /// Returns the process that listened at the other end of a socket, unless it is in another container.
    pub(crate) fn peer_process(socket: impl AsFd) -> Option<Pid> {
        Pid::from_raw(peer(socket.as_fd())?.pid)
    }

    /// Returns the user of the process at the other end of a Unix socket.
    pub(crate) fn peer_user(socket: impl AsFd) -> Option<u32> {
        peer(socket.as_fd()).map(|peer| peer.uid)
    }

    fn peer(socket: BorrowedFd<'_>) -> Option<libc::ucred> {
        let mut peer = libc::ucred {
            pid: 0,
            uid: 0,
            gid: 0,
        };
        let mut size = size_of::<libc::ucred>() as libc::socklen_t;
        // The type in rustix cannot be 0, which stands for a process of another container.
        // SAFETY: the descriptor is open, and the kernel writes at most a `ucred` of that size.
        let answer = unsafe {
            libc::getsockopt(
                socket.as_raw_fd(),
                libc::SOL_SOCKET,
                libc::SO_PEERCRED,
                (&raw mut peer).cast(),
                &raw mut size,
            )
        };
        (answer == 0).then_some(peer)
    }

    pub(crate) fn file_in_memory(name: &str) -> Result<OwnedFd, Errno> {
        rustix::fs::memfd_create(name, MemfdFlags::CLOEXEC)
    }

    /// Returns the error of an invalid call of io_setup(2), which tells whether the call is allowed.
    pub(crate) fn try_aio() -> Option<Errno> {
        let (events, mut context): (libc::c_ulong, libc::c_ulong) = (0, 0);
        // SAFETY: the kernel reads the variable, and makes no context without events.
        unsafe { libc::syscall(libc::SYS_io_setup, events, &raw mut context) };
        Errno::from_io_error(&io::Error::last_os_error())
    }

    /// Returns a descriptor that tells the end of this process. Linux has these from 5.3 on.
    pub(crate) fn own_process() -> Option<OwnedFd> {
        rustix::process::pidfd_open(rustix::process::getpid(), PidfdFlags::empty()).ok()
    }

    pub(crate) fn is_subreaper() -> bool {
        rustix::process::child_subreaper().is_ok_and(|own| own.is_some())
    }

    /// Reports whether this process has more rights than whoever has set its environment.
    pub(crate) fn has_gained_privileges() -> bool {
        // SAFETY: the function reads a table of the process.
        unsafe { libc::getauxval(libc::AT_SECURE) != 0 }
    }
}

#[cfg(not(target_os = "linux"))]
mod calls {
    use std::io;
    use std::os::fd::{BorrowedFd, OwnedFd};
    use std::os::unix::net::UnixStream;
    use std::time::Duration;

    use rustix::event::PollFlags;
    use rustix::io::Errno;
    use rustix::net::{RecvFlags, SocketAddrUnix, SocketFlags};
    use rustix::process::Pid;

    pub(crate) const CLOSE_ON_EXEC: SocketFlags = SocketFlags::empty();
    pub(crate) const RECEIVED_CLOSE_ON_EXEC: RecvFlags = RecvFlags::empty();
    pub(crate) const PEER_HAS_CLOSED: PollFlags = PollFlags::HUP;
    pub(crate) const USAGE_OF_THREAD: libc::c_int = libc::RUSAGE_SELF;

    pub(crate) fn accept(_: &OwnedFd) -> Result<OwnedFd, Errno> {
        Err(Errno::NOSYS)
    }

    pub(crate) fn is_listening(_: BorrowedFd<'_>) -> Result<bool, Errno> {
        Err(Errno::NOSYS)
    }

    pub(crate) fn abstract_name(_: &SocketAddrUnix) -> Option<&[u8]> {
        None
    }

    pub(crate) fn connect_abstract(_: &str) -> io::Result<UnixStream> {
        Err(Errno::AFNOSUPPORT.into())
    }

    pub(crate) fn listen_abstract(_: &str) -> io::Result<OwnedFd> {
        Err(Errno::AFNOSUPPORT.into())
    }

    pub(crate) fn peer_user(_: impl std::os::fd::AsFd) -> Option<u32> {
        None
    }

    pub(crate) fn peer_process(_: impl std::os::fd::AsFd) -> Option<Pid> {
        None
    }

    pub(crate) fn file_in_memory(_: &str) -> Result<OwnedFd, Errno> {
        Err(Errno::NOSYS)
    }

    pub(crate) fn try_aio() -> Option<Errno> {
        None
    }

    pub(crate) fn own_process() -> Option<OwnedFd> {
        None
    }

    pub(crate) fn is_subreaper() -> bool {
        false
    }

    pub(crate) fn has_gained_privileges() -> bool {
        true
    }

    pub(crate) enum Poller {}

    impl Poller {
        pub(crate) fn new() -> Result<Poller, Errno> {
            Err(Errno::NOSYS)
        }

        pub(crate) fn watch(
            &self,
            _: BorrowedFd<'_>,
            _: u64,
            _: &mut Option<PollFlags>,
            _: Option<PollFlags>,
        ) -> Result<(), Errno> {
            match *self {}
        }

        pub(crate) fn wait(&self, _: Option<Duration>, _: &mut Vec<u64>) -> Result<(), Errno> {
            match *self {}
        }
    }
}
