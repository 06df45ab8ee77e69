//! A connected, non-blocking socket, plain or with TLS, and TCP's keep-alive, by which the kernel detects that the peer
//! is gone.

use std::any::Any;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::{Arc, Weak};
use std::time::Duration;

use rustix::event::PollFlags;
use rustix::net::{RecvFlags, sockopt};

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::seats::Seat;
use crate::net::tls::{TlsConnector, TlsRead, TlsSession};
use crate::net::traffic::{Remote, Traffic};
use crate::process::Own;
use crate::{platform, system};

/// The state of an idle connection, as seen without asking the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Idle {
    /// Open, with nothing to read.
    Ready,
    /// Closed by the peer, or broken.
    Closed,
    /// The peer has sent data that was not requested.
    UnexpectedData,
}

/// The longest sleep of one [`wait_read`](Socket::wait_read). The kernel's timers for it are coarse: it
/// may end late by an eighth.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

/// The time that a call must have left for its thread to sleep in a read. This is twice the timeout of the read, so
/// the thread is back early enough to keep the deadline to the millisecond.
pub(crate) const READ_SLEEP_MARGIN: Duration = Duration::from_secs(1);

/// A connected socket. Every operation is non-blocking, and [`Call`] does the waiting, with one exception that saves
/// a system call for each response: [`wait_read`](Socket::wait_read).
///
/// A write never raises SIGPIPE.
pub(crate) struct Socket {
    raw: Raw,
    /// Whether a blocking read ends after [`READ_TIMEOUT`].
    timed: bool,
    tls: Option<Box<TlsSession>>,
    /// An object that the host program has attached to the socket. It is dropped after the socket.
    attachment: Option<Box<dyn Any + Send>>,
    watch: Option<Box<dyn NodeWatch>>,
    /// `Some` for a connection of a pool.
    traffic: Option<Arc<Traffic>>,
    pub(crate) remote: Remote,
    /// The process of PostgreSQL that serves the connection.
    pub(crate) process: Option<i32>,
}

/// What is known of the node of a directory, beyond what its connection tells.
pub(crate) trait NodeWatch: Send + Sync {
    /// Fails if the files of the node were deleted, so that what it acknowledges is lost.
    fn check_files(&self) -> Result<()>;

    /// Returns the error for a connection that has ended with `error` while it ran `statement`, which may be empty.
    fn explain(&self, error: Error, statement: &str, call: &Call<'_>) -> Error;

    /// Returns the seat of the connection, if the node is to be replaced.
    fn seat(&self) -> Option<Arc<Seat>>;
}

/// The file descriptor of a socket, which TLS reads from and writes to.
///
/// Dropping it ends the connection, even if another process has the descriptor. A child that was forked, or started
/// without closing the descriptor, would otherwise keep the connection open, and with it a transaction and its locks.
/// A child never ends a connection of its parent.
///
/// The connection ends with the last copy.
#[derive(Clone)]
pub(crate) struct Raw(Arc<Descriptor>);

struct Descriptor(Own<OwnedFd>);

impl Raw {
    /// Ends the connection at once, so that the peer's next write fails, and drops what has not been delivered yet.
    pub(crate) fn abort(&self) {
        if self.is_ours() {
            system::abort(self);
        }
    }

    fn is_ours(&self) -> bool {
        self.0.0.is_ours()
    }

    pub(super) fn downgrade(&self) -> WeakRaw {
        WeakRaw(Arc::downgrade(&self.0))
    }
}

/// A way to end a connection from another thread, which does not keep it open.
pub(super) struct WeakRaw(Weak<Descriptor>);

impl WeakRaw {
    pub(super) fn shut_down(&self) {
        if let Some(raw) = self.0.upgrade().map(Raw).filter(Raw::is_ours) {
            system::shutdown(&raw);
        }
    }
}

impl From<OwnedFd> for Raw {
    fn from(fd: OwnedFd) -> Self {
        Raw(Arc::new(Descriptor(Own::new(fd))))
    }
}

impl AsFd for Raw {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.0.as_fd()
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        if self.0.is_ours() {
            system::shutdown(&*self.0);
        }
    }
}

impl Read for Raw {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        Ok(system::recv(&*self, buf, RecvFlags::DONTWAIT)?)
    }
}

impl Write for Raw {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        Ok(system::send(&*self, buf, platform::socket::SEND)?)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Socket {
    /// Takes ownership of a connected socket.
    ///
    /// Turns off Nagle's algorithm if the socket has that option.
    pub(crate) fn new(fd: OwnedFd) -> Result<Self> {
        Socket::of(fd.into())
    }

    /// Same as [`new`](Socket::new), for a descriptor that ends its connection when it is dropped.
    pub(crate) fn of(fd: Raw) -> Result<Self> {
        let timed = platform::socket::prepare(&fd, READ_TIMEOUT).map_err(|errno| {
            Error::new(
                ErrorKind::Connect,
                "the dialled file descriptor cannot be used as a socket",
            )
            .with_source(io::Error::from(errno))
        })?;
        // A Unix socket has no such option and needs none.
        let _ = sockopt::set_tcp_nodelay(&fd, true);
        Ok(Socket {
            raw: fd,
            timed,
            tls: None,
            attachment: None,
            watch: None,
            traffic: None,
            remote: Remote::default(),
            process: None,
        })
    }

    pub(crate) fn with_watch(mut self, watch: Box<dyn NodeWatch>) -> Self {
        self.watch = Some(watch);
        self
    }

    pub(crate) fn take_watch(&mut self) -> Option<Box<dyn NodeWatch>> {
        self.watch.take()
    }

    /// Sets where the waits of the connection are recorded, and returns where they were before.
    pub(crate) fn replace_traffic(
        &mut self,
        traffic: Option<Arc<Traffic>>,
    ) -> Option<Arc<Traffic>> {
        std::mem::replace(&mut self.traffic, traffic)
    }

    /// Returns that record, if anybody reads it.
    #[inline]
    pub(super) fn traffic(&self) -> Option<&Traffic> {
        self.traffic.as_deref().filter(|one| one.is_watched())
    }

    /// Returns the object that the host program has attached to the socket.
    pub(crate) fn attachment(&self) -> Option<&(dyn Any + Send)> {
        self.attachment.as_deref()
    }

    /// Attaches an object of the host program, which is kept until the socket is closed.
    pub(crate) fn set_attachment(&mut self, attachment: Box<dyn Any + Send>) {
        self.attachment = Some(attachment);
    }

    /// Runs the TLS handshake as a client of `host`.
    pub(crate) fn start_tls(
        mut self,
        connector: &TlsConnector,
        host: &str,
        call: &Call<'_>,
    ) -> Result<Socket> {
        let mut session = connector.session(host)?;
        loop {
            // The peer may keep sending, so the limits of the call are checked each time.
            call.check()?;
            while session.wants_write() {
                match session.write_tls(&mut self.raw) {
                    Ok(_) => {}
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        call.wait_fd(self.as_fd(), PollFlags::OUT)?;
                    }
                    Err(error) => return Err(disconnected(&error)),
                }
            }
            if !session.is_handshaking() {
                if let Some(protocol) = connector.protocol()
                    && !session.speaks(protocol)
                {
                    return Err(Error::new(
                        ErrorKind::Tls,
                        format!("the server has not agreed to speak {protocol} over tls"),
                    ));
                }
                self.tls = Some(Box::new(session));
                return Ok(self);
            }
            match session.read_tls(&mut self.raw) {
                // At the end of the stream, the session itself reports that the handshake was cut off.
                Ok(TlsRead::Progress | TlsRead::Eof) => {}
                Ok(TlsRead::WouldBlock) => {
                    call.wait_fd(self.as_fd(), PollFlags::IN)?;
                }
                Err(failure) => {
                    // The alert tells the server the reason. It does not matter if it cannot be sent.
                    let _ = session.write_tls(&mut self.raw);
                    return Err(failure);
                }
            }
        }
    }

    /// Uses TLS from now on, as the server of a client that has connected. The handshake continues with each read and
    /// each [`try_flush`](Socket::try_flush).
    pub(crate) fn serve_tls(mut self, session: TlsSession) -> Socket {
        self.tls = Some(Box::new(session));
        self
    }

    pub(crate) fn tls(&self) -> Option<&TlsSession> {
        self.tls.as_deref()
    }

    /// Reports whether the TLS handshake is still in progress.
    pub(crate) fn is_handshaking(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.is_handshaking())
    }

    /// Reads the bytes that have arrived. Returns 0 at the end of the stream, and `WouldBlock` if none have arrived.
    pub(crate) fn try_read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else {
            return self.raw.read(buf);
        };
        loop {
            match tls.read_plain(buf) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                done => return done,
            }
            match tls.read_tls(&mut self.raw) {
                // At the end of the stream, `read_plain` reports whether it was a clean one.
                Ok(TlsRead::Progress | TlsRead::Eof) => {}
                Ok(TlsRead::WouldBlock) => return Err(io::ErrorKind::WouldBlock.into()),
                Err(error) => {
                    let _ = tls.write_tls(&mut self.raw);
                    return Err(io::Error::other(error));
                }
            }
        }
    }

    /// Reports whether [`wait_read`](Socket::wait_read) can be used.
    pub(crate) fn can_wait(&self) -> bool {
        self.timed && self.tls.is_none()
    }

    /// Same as [`try_read`](Socket::try_read), but sleeps for up to half a second until bytes arrive.
    ///
    /// Use it for a call that no other thread can cancel and that has at least [`READ_SLEEP_MARGIN`] left. A point
    /// query costs a fifth less this way than with `poll` before the read.
    pub(crate) fn wait_read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        Ok(system::recv(&self.raw, buf, RecvFlags::empty())?)
    }

    /// Writes as many bytes as the socket accepts. Returns `WouldBlock` if it accepts none.
    pub(crate) fn try_write(&mut self, buf: &[u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else {
            return self.raw.write(buf);
        };
        while tls.wants_write() {
            tls.write_tls(&mut self.raw)?;
        }
        let taken = tls.write_plain(buf).map_err(io::Error::other)?;
        while tls.wants_write() {
            match tls.write_tls(&mut self.raw) {
                Ok(_) => {}
                // Bytes that TLS has accepted count as sent whatever the error, since some of them may have been. The
                // next write or read returns the error again.
                Err(_) => break,
            }
        }
        Ok(taken)
    }

    /// Returns the channel binding that an authentication over this connection can use, or `None` without TLS.
    pub(crate) fn channel_binding_data(&self) -> Option<Vec<u8>> {
        self.tls.as_ref()?.channel_binding_data()
    }

    /// Reports whether the calling process opened the socket, and not a process that it was forked from.
    pub(crate) fn is_ours(&self) -> bool {
        self.raw.is_ours()
    }

    /// Reports whether the connection uses TLS.
    pub(crate) fn is_encrypted(&self) -> bool {
        self.tls.is_some()
    }

    /// Returns the connection beneath TLS.
    pub(crate) fn raw(&self) -> &Raw {
        &self.raw
    }

    /// Reports whether bytes accepted by [`try_write`](Socket::try_write) are still waiting for the socket.
    pub(crate) fn wants_write(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.wants_write())
    }

    /// Writes the waiting bytes to the socket, as many as it accepts.
    pub(crate) fn try_flush(&mut self) -> io::Result<()> {
        if let Some(tls) = &mut self.tls {
            while tls.wants_write() {
                tls.write_tls(&mut self.raw)?;
            }
        }
        Ok(())
    }

    /// Tells the kernel to acknowledge the received data at once.
    ///
    /// Otherwise a peer that writes a response in several parts, or several responses, waits for our delayed
    /// acknowledgement (40 ms) before it sends the next one. The kernel also acknowledges some of the data that is read
    /// later (`net/ipv4/tcp.c`, `tcp_cleanup_rbuf`), but not all of it, so call this before each wait. Calling it before
    /// each read would make every response arrive in its own packet.
    pub(crate) fn acknowledge_at_once(&self) {
        // A Unix socket has no such option and no such delay.
        platform::socket::set_quickack(&self.raw, true);
    }

    /// Tells the kernel to acknowledge the received data at once, and to delay the acknowledgement of later data.
    /// Returns false if the socket has no acknowledgements, like a Unix socket.
    pub(crate) fn acknowledge_once(&self) -> bool {
        self.acknowledge_at_once();
        platform::socket::set_quickack(&self.raw, false)
    }

    /// Tells the other side that nothing more is sent. A failure shows in the next read.
    pub(crate) fn end_writing(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.send_close_notify();
            let _ = tls.write_tls(&mut self.raw);
        }
        system::shutdown_writing(&self.raw);
    }

    /// Checks an idle connection without waiting and without asking the server.
    pub(crate) fn idle(&mut self) -> Idle {
        if self.tls.is_some() {
            // Records without data (tickets, key updates) may arrive at any time.
            return match self.try_read(&mut [0u8; 1]) {
                Ok(0) => Idle::Closed,
                Ok(_) => Idle::UnexpectedData,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Idle::Ready,
                Err(_) => Idle::Closed,
            };
        }
        let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
        match system::recv(&self.raw, &mut [0u8; 1], flags) {
            Ok(0) => Idle::Closed,
            Ok(_) => Idle::UnexpectedData,
            Err(rustix::io::Errno::AGAIN) => Idle::Ready,
            Err(_) => Idle::Closed,
        }
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.raw.as_fd()
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let Some(tls) = &mut self.tls
            && self.raw.is_ours()
        {
            tls.send_close_notify();
            let _ = tls.write_tls(&mut self.raw);
        }
    }
}

/// The keep-alive settings of a socket, under libpq's names.
///
/// Clouds forget a connection on which nothing was sent for 240 s (Azure) to 350 s (AWS), without telling either end.
/// The probes are sent well before that, so an idle connection is not forgotten. If it is forgotten all the same, or
/// if the peer is gone, the connection ends after a minute and a half. Linux probes after two hours by default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Keepalive {
    /// Whether an idle connection is probed.
    pub(crate) is_on: bool,
    /// The time without data from the peer after which the first probe is sent. Here and below, zero
    /// keeps the system's default.
    pub(crate) idle: Duration,
    /// The time between a probe without a response and the next probe.
    pub(crate) interval: Duration,
    /// The number of probes without a response after which the connection ends.
    pub(crate) count: u32,
    /// How long sent data may remain unacknowledged.
    ///
    /// By default this is left to the system. The kernel counts the time in which a server that runs a long statement
    /// does not read the next one, and would end a healthy connection.
    pub(crate) user_timeout: Duration,
}

impl Default for Keepalive {
    fn default() -> Self {
        Keepalive {
            is_on: true,
            idle: Duration::from_secs(60),
            interval: Duration::from_secs(10),
            count: 3,
            user_timeout: Duration::ZERO,
        }
    }
}

impl Keepalive {
    /// Applies the settings to a socket. A Unix socket has none of them and needs none.
    pub(crate) fn apply(&self, socket: impl AsFd) {
        let socket = socket.as_fd();
        if sockopt::set_socket_keepalive(socket, self.is_on).is_err() {
            return;
        }
        // An option that the system rejects keeps its default, with which the connection works as well.
        if self.is_on {
            if !self.idle.is_zero() {
                let _ = sockopt::set_tcp_keepidle(socket, self.idle);
            }
            if !self.interval.is_zero() {
                let _ = sockopt::set_tcp_keepintvl(socket, self.interval);
            }
            if self.count > 0 {
                let _ = sockopt::set_tcp_keepcnt(socket, self.count);
            }
        }
        if !self.user_timeout.is_zero() {
            let _ = platform::socket::set_user_timeout(socket, self.user_timeout);
        }
    }
}

/// Returns the error of a connection that broke while it was in use.
pub(crate) fn disconnected(error: &io::Error) -> Error {
    if let Some(inner) = error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<Error>())
    {
        return Error::new(inner.kind(), inner.message());
    }
    let text = match error.kind() {
        io::ErrorKind::UnexpectedEof => "the server closed the connection".to_owned(),
        io::ErrorKind::ConnectionReset => "the server reset the connection".to_owned(),
        io::ErrorKind::BrokenPipe => "the server has closed the connection".to_owned(),
        _ => error.to_string(),
    };
    let source = match error.raw_os_error() {
        Some(code) => io::Error::from_raw_os_error(code),
        None => io::Error::new(error.kind(), error.to_string()),
    };
    Error::new(ErrorKind::Disconnected, text).with_source(source)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_socket_gets_the_configured_options_and_keeps_the_rest() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let idle = sockopt::tcp_keepidle(&socket).unwrap();
        let own = Keepalive {
            idle: Duration::ZERO,
            interval: Duration::from_millis(1500),
            count: 0,
            user_timeout: Duration::from_millis(2500),
            ..Keepalive::default()
        };
        let count = sockopt::tcp_keepcnt(&socket).unwrap();
        own.apply(&socket);
        assert!(sockopt::socket_keepalive(&socket).unwrap());
        assert_eq!(sockopt::tcp_keepidle(&socket).unwrap(), idle);
        assert_eq!(sockopt::tcp_keepintvl(&socket).unwrap().as_secs(), 2);
        assert_eq!(sockopt::tcp_keepcnt(&socket).unwrap(), count);
        #[cfg(target_os = "linux")]
        assert_eq!(sockopt::tcp_user_timeout(&socket).unwrap(), 2500);
    }
}
