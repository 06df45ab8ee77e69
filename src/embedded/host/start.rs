//! A host, from the start of its process until its node runs.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::socket_type;

use crate::config::Config;
use crate::embedded::app::App;
use crate::embedded::host::message::{Message, receive, send};
use crate::embedded::host::serve::{Host, USERS, User, tell_users};
use crate::embedded::linux;
use crate::embedded::node::Directory;
use crate::embedded::node::directory::marks::{Mark, Marks};
use crate::embedded::node::directory::owner;
use crate::embedded::node::lifecycle::daemon;
use crate::embedded::private::{describe, megabytes};
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::logging::LogLevel;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::socket::Raw;

/// How long a start may do nothing at all before it counts as failed: the user's `timeout`, within these bounds.
const STALL: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(10));
/// The interval between two checks on a start.
const PAUSE: Duration = Duration::from_millis(20);

/// Hosts the node of `directory` for the process whose socket is standard input, and ends this process. Must be called
/// before any thread is started. With `detach`, the host is a child of this process, which ends at once.
///
/// Returns only if it was not called by the library, or if that has gone.
pub fn run(directory: &Path, detach: bool) -> Error {
    if let Err(error) = linux::require() {
        return error;
    }
    if socket_type(io::stdin()).is_err() {
        return Error::new(
            ErrorKind::Misuse,
            "the library starts this command when it opens a directory; to run a node yourself, use `quorate node`",
        );
    }
    let socket = daemon::begin(detach).and_then(|()| daemon::take_input());
    let socket = match socket {
        Ok(socket) => Raw::from(socket),
        Err(error) => return Error::new(ErrorKind::Node, error.to_string()),
    };
    let call = Call::until(Deadline::NONE);
    let hello = Message::Hello(env!("CARGO_PKG_VERSION").into());
    let joined = send(&socket, &hello, None, &call).and_then(|()| receive(&socket, &call));
    let (settings, process) = match joined {
        Ok((Message::Join(settings), process)) => (settings, process),
        Ok((other, _)) => return other.into_error(),
        Err(error) => return error,
    };
    USERS.lock().push(socket.clone());
    if log::set_logger(&ToUsers).is_ok() {
        log::set_max_level(log::LevelFilter::Info);
    }
    let started = settings.config().and_then(|config| {
        let Some((app, marks)) = start(directory, config, &socket, process.as_ref())? else {
            return Ok(None);
        };
        Host::new(app, marks, settings).map(Some)
    });
    let last = match started {
        Ok(Some(host)) => host.serve(User::new(socket, process)),
        Ok(None) => Message::Taken,
        Err(error) => Message::of_error(&error),
    };
    // If the user has gone, nobody needs the answer.
    let _ = send(&socket, &last, None, &call);
    daemon::exit()
}

/// Starts the node. Returns `None` if the directory is locked.
fn start(
    directory: &Path,
    config: Config,
    socket: &Raw,
    process: Option<&OwnedFd>,
) -> Result<Option<(App, Option<Marks>)>> {
    let tls = &config.tls;
    let files = [tls.ca_path(), tls.client_cert_path(), tls.client_key_path()];
    let files: Vec<_> = files.into_iter().flatten().collect();
    owner::act_as_owner(directory, &files)?;
    if files.iter().all(|file| file.is_absolute()) {
        // The host would keep the file system of its user's working directory from being unmounted.
        let _ = std::env::set_current_dir("/");
    }
    // Without marks, other processes reach the node as they reach an app.
    let marks = Marks::open(directory).filter(|marks| marks.set(Mark::Host));
    let stall = config.timeout.unwrap_or(STALL.1).clamp(STALL.0, STALL.1);

    let (sender, started) = mpsc::channel();
    let path = directory.to_owned();
    start_thread("quorate-start", "that starts the node", move || {
        let start = |directory: Directory| describe(&config, &path).start_in(directory.hosted());
        let taken = Directory::take(&path);
        drop(sender.send(taken.and_then(|taken| taken.map(start).transpose())));
    })?;
    let mut progress = Progress::new(stall, megabytes(directory));
    loop {
        match started.recv_timeout(PAUSE) {
            Ok(started) => return Ok(started?.map(|app| (app, marks))),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                let message = "the thread that starts the node has exited without a result";
                return Err(Error::new(ErrorKind::Internal, message));
            }
        }
        if has_gone(socket, process) {
            daemon::exit();
        }
        if progress.has_stalled() {
            return Err(Error::new(
                ErrorKind::Node,
                format!(
                    "the start of the node in {} makes no progress: its files may be damaged",
                    directory.display()
                ),
            ));
        }
    }
}

/// Tells a start that takes long from one that never ends: that sleeps, or spins.
struct Progress {
    sleep_limit: Duration,
    spin_limit: Duration,
    /// The last sign that a thread has run, and when it was seen.
    work: (Option<u64>, Instant),
    /// The processor time at the last use of new memory or of a disk, and the number of those.
    usage: (Duration, libc::c_long),
}

impl Progress {
    fn new(stall: Duration, megabytes: u64) -> Progress {
        Progress {
            sleep_limit: stall,
            // A log is applied within the memory that it was read into, at much more than 20 MB/s.
            spin_limit: STALL.0 + Duration::from_secs(megabytes / 20),
            work: (None, Instant::now()),
            usage: daemon::usage_of_other_threads(),
        }
    }

    fn has_stalled(&mut self) -> bool {
        let (work, usage) = (
            daemon::work_of_other_threads(),
            daemon::usage_of_other_threads(),
        );
        if work.is_none() || work != self.work.0 {
            self.work = (work, Instant::now());
        }
        if usage.1 != self.usage.1 {
            self.usage = usage;
        }
        self.work.1.elapsed() >= self.sleep_limit
            || usage.0.saturating_sub(self.usage.0) > self.spin_limit
    }
}

fn has_gone(socket: &Raw, process: Option<&OwnedFd>) -> bool {
    let mut ends = vec![PollFd::new(socket, linux::PEER_HAS_CLOSED)];
    ends.extend(process.map(|process| PollFd::from_borrowed_fd(process.as_fd(), PollFlags::IN)));
    poll(&mut ends, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}

/// Passes the messages of the node on to the loggers of its users.
struct ToUsers;

impl log::Log for ToUsers {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        let level = match record.level() {
            log::Level::Error => LogLevel::Error,
            log::Level::Warn => LogLevel::Warn,
            log::Level::Info => LogLevel::Info,
            log::Level::Debug | log::Level::Trace => LogLevel::Debug,
        };
        tell_users(level, &record.args().to_string());
    }

    fn flush(&self) {}
}
