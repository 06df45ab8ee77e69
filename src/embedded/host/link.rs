//! A user's connection to the host of a directory. The host counts the process as a user for as long as it lasts.

use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use rustix::net::{Shutdown, shutdown};

use crate::config::Config;
use crate::embedded::host::bell;
use crate::embedded::host::message::{Message, Settings, receive, send};
use crate::embedded::linux;
use crate::embedded::node::dial_shared;
use crate::embedded::node::engine::crash::{CRASH, FRAME};
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::logging::Logger;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::socket::Raw;

/// The time limit for a host to stop its node: a handover, the app's thread and the node have 18 s together.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a process that ends may take between closing two of its sockets.
const EXIT_TIME: Duration = Duration::from_millis(100);
/// How much of the end of a host's standard error is read, in bytes.
const REPORT_TAIL: u64 = 16384;
const NO_ANSWER: &str = "the node's process does not answer";

/// What a host tells a new user.
pub(crate) struct Welcome {
    pub(crate) address: String,
    /// The id of the host, as its own container knows it.
    pub(crate) process: u64,
    /// Whether the node runs with the options of this user.
    pub(crate) has_same_settings: bool,
}

/// The use of a host by this process.
pub(crate) struct Link {
    socket: Raw,
    user: u64,
    /// As [`Welcome::process`].
    pub(crate) process: u64,
    report: Report,
    /// Has the answer to `Leave`.
    answer: Mutex<Option<mpsc::Receiver<Message>>>,
    /// Disconnected once the process that this one has started is no zombie.
    exit: Mutex<Option<mpsc::Receiver<()>>>,
}

/// Begins to use the host that listens in the directory. Returns `None` if none does, or if it is just ending.
pub(crate) fn join(
    directory: &Path,
    config: &Config,
    call: &Call<'_>,
) -> Result<Option<(Link, Welcome)>> {
    bell::ring(directory);
    let socket = match dial_shared(directory) {
        Ok(socket) => socket,
        Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {
            let message = format!(
                "the node in {} runs for another user, and accepts connections only from that user and root",
                directory.display()
            );
            return Err(Error::new(ErrorKind::Node, message).with_source(error));
        }
        Err(_) => return Ok(None),
    };
    match Link::open(socket.into(), config, call) {
        Err(error) if error.kind() == ErrorKind::Disconnected => Ok(None),
        Err(error) => Err(error.context(directory.display())),
        joined => joined,
    }
}

/// Returns the file with the pages of the node that a host runs in the directory, if it shares them.
pub(crate) fn pages(directory: &Path, call: &Call<'_>) -> Option<OwnedFd> {
    let socket = Raw::from(dial_shared(directory).ok()?);
    send(&socket, &Message::Pages, None, call).ok()?;
    match receive(&socket, call).ok()? {
        (Message::Connected, file) => file,
        _ => None,
    }
}

/// Ends a connection that the host may have sent meanwhile. Merely closing it would not, since the host keeps a copy.
fn give_up(socket: &Raw) {
    // From here on the host cannot send, so the call below does not wait.
    if shutdown(socket, Shutdown::Both).is_ok()
        && let Ok((_, connection)) = receive(socket, &Call::until(Deadline::after(Duration::ZERO)))
    {
        drop(connection.map(Raw::from));
    }
}

impl Link {
    /// Asks the host at the other end of `socket` to count this process as a user. Returns `None` if it has found the
    /// directory locked.
    pub(super) fn open(
        socket: Raw,
        config: &Config,
        call: &Call<'_>,
    ) -> Result<Option<(Link, Welcome)>> {
        // A forked child has a copy of the socket, which would hide the end of this process. Before Linux 5.3, it does.
        let process = linux::own_process();
        let join = Message::Join(Settings::of(config));
        let late = |error: Error| match error.kind() {
            ErrorKind::Timeout => Error::new(ErrorKind::Timeout, NO_ANSWER),
            _ => error,
        };
        send(&socket, &join, process.as_ref().map(AsFd::as_fd), call).map_err(late)?;
        loop {
            match receive(&socket, call).map_err(late)? {
                (Message::Log(level, text), _) => {
                    config.logger.write(level, format_args!("{text}"))
                }
                (Message::Taken, _) => return Ok(None),
                (
                    Message::Welcome {
                        user,
                        process,
                        address,
                        has_same_settings,
                    },
                    Some(report),
                ) => {
                    let link = Link {
                        socket,
                        user,
                        process,
                        report: Report::new(report),
                        answer: Mutex::default(),
                        exit: Mutex::default(),
                    };
                    let welcome = Welcome {
                        address,
                        process,
                        has_same_settings,
                    };
                    return Ok(Some((link, welcome)));
                }
                (other, _) => return Err(other.into_error()),
            }
        }
    }

    /// Reports whether an error of [`open`](Link::open) is the end of its call, and not one that the host has sent.
    pub(super) fn is_own_timeout(error: &Error) -> bool {
        error.message() == NO_ANSWER
    }

    pub(super) fn with_exit(self, exit: mpsc::Receiver<()>) -> Link {
        *self.exit.lock() = Some(exit);
        self
    }

    /// Starts the thread that logs the host's messages, and calls `on_end` if the host ends before this use does.
    pub(crate) fn listen(
        &self,
        logger: Logger,
        on_end: impl FnOnce() + Send + 'static,
    ) -> Result<()> {
        let (answers, answer) = mpsc::channel();
        *self.answer.lock() = Some(answer);
        let socket = self.socket.clone();
        let listen = move || {
            loop {
                match receive(&socket, &Call::until(Deadline::NONE)) {
                    Ok((Message::Log(level, text), _)) => {
                        logger.write(level, format_args!("{text}"))
                    }
                    Ok((answer, _)) => {
                        // The program's function is released before its `close` returns.
                        drop((socket, logger, on_end));
                        return drop(answers.send(answer));
                    }
                    Err(_) => {
                        drop(answers);
                        return on_end();
                    }
                }
            }
        };
        start_thread("quorate-host", "that watches the node's process", listen).map(drop)
    }

    /// Returns a connection to the node itself.
    pub(crate) fn connect(&self, directory: &Path, call: &Call<'_>) -> Result<OwnedFd> {
        let socket = dial_shared(directory).map_err(|error| {
            if error.kind() == std::io::ErrorKind::ConnectionRefused {
                // The host has ended. A child that was forked during its start may have a copy of its end of the socket.
                self.socket.abort();
            }
            let message = format!("the node's process accepts no connections: {error}");
            Error::new(ErrorKind::Connect, message).with_source(error)
        })?;
        let socket = Raw::from(socket);
        send(&socket, &Message::Connect(self.user), None, call)?;
        match receive(&socket, call).inspect_err(|_| give_up(&socket))? {
            (Message::Connected, Some(connection)) => Ok(connection),
            (other, _) => Err(other.into_error()),
        }
    }

    /// Reports whether the host has ended, or ends within `time`.
    fn ends_within(&self, time: Duration, call: &Call<'_>) -> bool {
        let call = call.at_most(Deadline::after(time));
        call.wait_fd(self.socket.as_fd(), linux::PEER_HAS_CLOSED)
            .is_ok()
    }

    pub(crate) fn has_ended(&self) -> bool {
        let mut socket = [rustix::event::PollFd::new(
            &self.socket,
            linux::PEER_HAS_CLOSED,
        )];
        rustix::event::poll(&mut socket, Some(&Default::default())).is_ok_and(|ready| ready > 0)
    }

    /// Returns how the host has ended, and whether that was a crash, after the node has closed a connection. Returns
    /// `None` if the host runs.
    pub(crate) fn end(&self, call: &Call<'_>) -> Option<(String, bool)> {
        let end = self.report.end();
        (end.1 || self.ends_within(EXIT_TIME, call)).then_some(end)
    }

    /// Returns the backtrace of a host that has crashed, for the end of a message.
    pub(crate) fn backtrace(&self) -> String {
        self.report.backtrace()
    }

    /// Ends the use. If it was the last one, the node has stopped when this returns, or stays for `linger`.
    pub(crate) fn leave(&self, linger: Duration) -> Result<()> {
        let call = Call::until(Deadline::after(LEAVE_TIMEOUT));
        let leave = Message::Leave(u64::try_from(linger.as_millis()).unwrap_or(u64::MAX));
        let answer = match (
            send(&self.socket, &leave, None, &call),
            self.answer.lock().take(),
        ) {
            (Ok(()), Some(answer)) => answer.recv_timeout(LEAVE_TIMEOUT),
            _ => Err(mpsc::RecvTimeoutError::Disconnected),
        };
        let left = match answer {
            Ok(Message::Left(false)) => return Ok(()),
            // A host that has ended has lost nothing that it has acknowledged.
            Ok(Message::Left(true)) | Err(mpsc::RecvTimeoutError::Disconnected) => Ok(()),
            Ok(other) => Err(other.into_error()),
            Err(mpsc::RecvTimeoutError::Timeout) => {
                self.socket.abort();
                return Err(Error::new(ErrorKind::Timeout, NO_ANSWER));
            }
        };
        // Only the end of the process releases all that libdqlite holds.
        if self.ends_within(LEAVE_TIMEOUT, &call)
            && let Some(exit) = self.exit.lock().take()
        {
            let _ = exit.recv_timeout(Duration::from_secs(1));
        }
        left
    }
}

/// A host's standard error, which has libdqlite's last words after a crash.
#[derive(Clone)]
pub(super) struct Report(Arc<File>);

impl Report {
    pub(super) fn new(file: OwnedFd) -> Report {
        Report(Arc::new(file.into()))
    }

    fn tail(&self) -> String {
        let length = self.0.metadata().map_or(0, |file| file.len());
        let mut tail = vec![0; REPORT_TAIL as usize];
        let read = self
            .0
            .read_at(&mut tail, length.saturating_sub(REPORT_TAIL));
        String::from_utf8_lossy(&tail[..read.unwrap_or(0)]).into_owned()
    }

    /// Returns the lines of the backtrace of a crash, each behind a line break.
    pub(super) fn backtrace(&self) -> String {
        let tail = self.tail();
        let frames = tail.lines().filter(|line| line.starts_with(FRAME));
        frames.flat_map(|line| ["\n", line]).collect()
    }

    /// Returns what has become of a host that has ended, as words that follow "has", and whether it has crashed.
    pub(super) fn end(&self) -> (String, bool) {
        let tail = self.tail();
        let Some((before, signal)) = tail.rsplit_once(CRASH) else {
            return ("ended".into(), false);
        };
        let signal = signal.lines().next().unwrap_or_default();
        let mut lines = before
            .lines()
            .rev()
            .map(str::trim)
            .filter(|line| !line.is_empty());
        // 1.18 prints a backtrace after its assertion.
        let assertion = lines.clone().find(|line| line.contains("ssertion"));
        match assertion.or_else(|| lines.next()) {
            Some(words) => (format!("crashed ({signal}; {words})"), true),
            None => (format!("crashed ({signal})"), true),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn a_connection_that_is_given_up_ends_although_the_host_has_a_copy() {
        let [(user, host), (copy, mut node)] = [(); 2].map(|()| UnixStream::pair().unwrap());
        let offer = || {
            send(
                &host,
                &Message::Connected,
                Some(copy.as_fd()),
                &Call::until(Deadline::NONE),
            )
        };
        offer().unwrap();
        give_up(&OwnedFd::from(user).into());
        node.set_nonblocking(true).unwrap();
        assert_eq!(node.read(&mut [0]).unwrap(), 0);
        offer().unwrap_err();
    }
}
