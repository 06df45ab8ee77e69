//! The functions of the system that a simulation can replace: time, sockets, waits and threads.
//!
//! Outside of tests, each of these is the system's own call and nothing else. In a test, `src/simulation` installs a
//! [`Simulated`] system for the thread that it runs the driver on, and the driver cannot tell the difference.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, Shutdown, sockopt};

use crate::platform::{self, Event};

#[cfg(test)]
pub(crate) use simulated::{Simulated, enter, simulated};

/// Outside of Linux, poll(2) takes its milliseconds in 31 bits.
const LONGEST_POLL: Duration = Duration::from_secs(24 * 3600);

/// Returns the current time of the monotonic clock.
#[inline]
pub(crate) fn now() -> Instant {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.now();
    }
    Instant::now()
}

/// Returns the time of day. Only reports and the texts for a pooler use it, so a simulation leaves it alone.
pub(crate) fn wall_clock() -> std::time::SystemTime {
    std::time::SystemTime::now()
}

/// Returns the time since `earlier`.
#[inline]
pub(crate) fn elapsed(earlier: Instant) -> Duration {
    now().saturating_duration_since(earlier)
}

/// Sleeps for the whole `time`. Nothing ends it early.
#[inline]
pub(crate) fn sleep(time: Duration) {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.sleep(time);
    }
    std::thread::sleep(time);
}

/// Waits until `target` is ready for one of its flags, `event` is set, or `time` or a day has passed. Returns the
/// flags that `target` is ready for, and whether `event` was set.
pub(crate) fn poll(
    target: Option<(BorrowedFd<'_>, PollFlags)>,
    event: Option<&Event>,
    time: Option<Duration>,
) -> Result<(PollFlags, bool), Errno> {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.poll(target, event.map(AsFd::as_fd), time);
    }
    let time = time.and_then(|time| Timespec::try_from(time.min(LONGEST_POLL)).ok());
    let poll = |fds: &mut [PollFd<'_>]| rustix::event::poll(fds, time.as_ref());
    let event = event.map(|event| PollFd::new(event, PollFlags::IN));
    let target = target.map(|(fd, interest)| PollFd::from_borrowed_fd(fd, interest));
    Ok(match (target, event) {
        (Some(target), Some(event)) => {
            let mut fds = [target, event];
            poll(&mut fds)?;
            (fds[0].revents(), !fds[1].revents().is_empty())
        }
        (Some(target), None) => {
            let mut fds = [target];
            poll(&mut fds)?;
            (fds[0].revents(), false)
        }
        (None, Some(event)) => {
            let mut fds = [event];
            poll(&mut fds)?;
            (PollFlags::empty(), !fds[0].revents().is_empty())
        }
        (None, None) => {
            poll(&mut [])?;
            (PollFlags::empty(), false)
        }
    })
}

/// Creates an event, which one thread waits for and others set.
pub(crate) fn new_event() -> io::Result<Event> {
    let event = Event::new()?;
    // An earlier event with this number may have been closed while it was set.
    #[cfg(test)]
    if simulated().is_some() {
        clear_event(&event);
    }
    Ok(event)
}

/// Sets an event, which ends the wait for it.
pub(crate) fn set_event(event: &Event) {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.set_event(event.as_fd());
    }
    event.set();
}

/// Resets an event, so that the next wait sleeps again.
pub(crate) fn clear_event(event: &Event) {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.clear_event(event.as_fd());
    }
    event.clear();
}

/// Starts to connect a socket to an IP address.
pub(crate) fn connect(socket: impl AsFd, address: &SocketAddr) -> Result<(), Errno> {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.connect(socket.as_fd(), address);
    }
    rustix::net::connect(socket, address)
}

/// Returns the result of a connection attempt that was started.
pub(crate) fn connected(socket: impl AsFd) -> Result<(), Errno> {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.connected(socket.as_fd());
    }
    sockopt::socket_error(socket).and_then(|result| result)
}

/// Receives bytes. Returns 0 at the end of the stream.
#[inline]
pub(crate) fn recv(socket: impl AsFd, buffer: &mut [u8], flags: RecvFlags) -> Result<usize, Errno> {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.recv(socket.as_fd(), buffer, flags);
    }
    Ok(rustix::net::recv(socket, buffer, flags)?.0)
}

/// Sends as many bytes as the socket takes.
#[inline]
pub(crate) fn send(socket: impl AsFd, bytes: &[u8], flags: SendFlags) -> Result<usize, Errno> {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.send(socket.as_fd(), bytes);
    }
    rustix::net::send(socket, bytes, flags)
}

/// Ends a connection in both directions.
pub(crate) fn shutdown(socket: impl AsFd) {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.shutdown(socket.as_fd());
    }
    // A socket that is not connected, or no longer, has nothing to end.
    let _ = rustix::net::shutdown(socket, Shutdown::Both);
}

/// Ends what is sent on a connection. The simulation ends both directions.
pub(crate) fn shutdown_writing(socket: impl AsFd) {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.shutdown(socket.as_fd());
    }
    let _ = rustix::net::shutdown(socket, Shutdown::Write);
}

/// Resets a connection. After a shutdown, the peer of a TCP connection can still write for a round trip.
pub(crate) fn abort(socket: impl AsFd) {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.shutdown(socket.as_fd());
    }
    if platform::socket::reset(&socket).is_err() {
        shutdown(socket);
    }
}

/// Resolves a host name with getaddrinfo(3). The port of each result is 0.
pub(crate) fn look_up(host: &str) -> io::Result<Vec<SocketAddr>> {
    #[cfg(test)]
    if let Some(system) = simulated() {
        return system.look_up(host);
    }
    (host, 0).to_socket_addrs().map(Iterator::collect)
}

#[cfg(test)]
mod simulated {
    use std::cell::Cell;
    use std::time::Duration;

    use super::*;

    /// A simulated system. The functions of `crate::system` call it instead of the real one.
    pub(crate) trait Simulated {
        fn now(&self) -> Instant;
        /// Returns the last tick of the kernel.
        fn recent(&self) -> Instant;
        fn sleep(&self, time: Duration);
        fn poll(
            &self,
            target: Option<(BorrowedFd<'_>, PollFlags)>,
            event: Option<BorrowedFd<'_>>,
            time: Option<Duration>,
        ) -> Result<(PollFlags, bool), Errno>;
        fn set_event(&self, event: BorrowedFd<'_>);
        fn clear_event(&self, event: BorrowedFd<'_>);
        fn connect(&self, socket: BorrowedFd<'_>, address: &SocketAddr) -> Result<(), Errno>;
        fn connected(&self, socket: BorrowedFd<'_>) -> Result<(), Errno>;
        fn recv(
            &self,
            socket: BorrowedFd<'_>,
            buffer: &mut [u8],
            flags: RecvFlags,
        ) -> Result<usize, Errno>;
        fn send(&self, socket: BorrowedFd<'_>, bytes: &[u8]) -> Result<usize, Errno>;
        fn shutdown(&self, socket: BorrowedFd<'_>);
        fn look_up(&self, host: &str) -> io::Result<Vec<SocketAddr>>;
        /// Starts a thread and returns its number.
        fn start(&self, name: &str, body: Box<dyn FnOnce()>) -> usize;
        /// Returns the number of the running thread.
        fn current(&self) -> usize;
        /// Waits for a thread to end.
        fn join(&self, thread: usize) -> std::thread::Result<()>;
        /// Lets another thread continue, if it is that thread's turn.
        fn switch(&self);
    }

    thread_local! {
        static SYSTEM: Cell<Option<&'static dyn Simulated>> = const { Cell::new(None) };
    }

    /// Returns the simulated system of this thread, if there is one.
    #[inline]
    pub(crate) fn simulated() -> Option<&'static dyn Simulated> {
        SYSTEM.try_with(Cell::get).ok().flatten()
    }

    /// Sets the simulated system of this thread. `None` removes it.
    pub(crate) fn enter(system: Option<&'static dyn Simulated>) {
        SYSTEM.set(system);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    /// The calls that a simulated system would not see, and the places that may have them: code that runs servers,
    /// and code outside of the driver.
    const PAST: [&str; 5] = [
        "Instant::now",
        ".elapsed()",
        "thread::sleep",
        "to_socket_addrs",
        "event::poll",
    ];
    const OUTSIDE: [&str; 12] = [
        "bin",
        "ffi",
        "fuzzing.rs",
        "node",
        "app",
        "host",
        "home",
        "runner.rs",
        // The origin of its moments.
        "deadline.rs",
        "system.rs",
        "simulation",
        "testing",
    ];

    fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if OUTSIDE.contains(&&*name) || name.starts_with("tests") {
                continue;
            }
            match path.is_dir() {
                true => sources(&path, found),
                false => found.push(path),
            }
        }
    }

    #[test]
    fn system_calls_are_made_in_one_module() {
        let mut files = Vec::new();
        sources(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("src"),
            &mut files,
        );
        assert!(files.len() > 100, "{} files only", files.len());
        for file in files {
            let source = fs::read_to_string(&file).unwrap();
            let source = source.split("#[cfg(test)]\nmod ").next().unwrap();
            for way in PAST {
                assert!(
                    !source.contains(way),
                    "{} has {way}, which a simulation does not see: use crate::system",
                    file.display()
                );
            }
        }
    }
}
