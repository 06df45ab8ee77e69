//! Finds the program `quorate`, and starts it as the host of a directory.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;
use std::{env, io};

use rustix::fs::{OFlags, fcntl_setfl};
use rustix::process::geteuid;

use crate::config::Config;
use crate::embedded::host::link::{Link, Report, Welcome};
use crate::embedded::host::message::{Message, NO_SOCKET, receive};
use crate::embedded::linux;
use crate::embedded::thread::start_thread;
use crate::embedded::version::is_at_least_own;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::socket::Raw;

/// The environment variable that names the program.
const PROGRAM_VARIABLE: &str = "QUORATE_PROGRAM";
const PROGRAM: &str = "quorate";
/// The time limit for a program to say that it is a host.
const HELLO_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to wait for a host that has failed to end.
const END_TIMEOUT: Duration = Duration::from_secs(2);

static IS_THE_PROGRAM: AtomicBool = AtomicBool::new(false);

/// Declares that this process runs the program `quorate`, whatever its file is called.
pub fn use_this_program() {
    IS_THE_PROGRAM.store(true, Ordering::Relaxed);
}

/// What has become of an attempt to start a host.
pub(crate) enum Launched {
    Running(Link, Welcome),
    /// Another process has locked the directory.
    Taken,
    /// The host was killed before its node ran. The error is for a caller that does not try again.
    Killed(Error),
    /// No host can be started, for this reason.
    NoProgram(String),
}

/// Starts a host for the directory, and waits until its node runs or `call` ends.
pub(crate) fn launch(directory: &Path, config: &Config, call: &Call<'_>) -> Result<Launched> {
    if linux::has_gained_privileges() {
        let reason = "quorate does not start a child process from a program that is setuid, setgid or has file capabilities";
        return Ok(Launched::NoProgram(reason.into()));
    }
    let mut refused = Vec::new();
    for program in programs() {
        let host = match Child::start(&program, directory) {
            Ok(host) => host,
            Err(error) if error.is_local() => return Err(error),
            Err(error) => {
                refused.push(format!("{}: {}", program.display(), error.message()));
                continue;
            }
        };
        // A host that has failed holds the directory until it has ended, which closes the socket.
        let await_end = |exit: mpsc::Receiver<()>| {
            let soon = Call::until(Deadline::after(END_TIMEOUT));
            if soon
                .wait_fd(host.socket.as_fd(), linux::PEER_HAS_CLOSED)
                .is_ok()
            {
                let _ = exit.recv_timeout(END_TIMEOUT);
            }
        };
        return match Link::open(host.socket.clone(), config, call) {
            Ok(Some((link, welcome))) => Ok(Launched::Running(link.with_exit(host.exit), welcome)),
            Ok(None) => {
                await_end(host.exit);
                Ok(Launched::Taken)
            }
            Err(error) => {
                await_end(host.exit);
                if error.message().starts_with(NO_SOCKET) {
                    return Ok(Launched::NoProgram(error.message().into()));
                }
                if error.kind() == ErrorKind::Disconnected && !host.report.end().1 {
                    let directory = directory.display();
                    let message = format!(
                        "the process of the node in {directory} was killed at its start: there may not be enough memory \
                         for the databases; give it more, or the option storage=disk"
                    );
                    return Ok(Launched::Killed(Error::new(ErrorKind::Node, message)));
                }
                Err(failed_start(error, directory, config, &host.report))
            }
        };
    }
    Ok(Launched::NoProgram(match refused.is_empty() {
        true => format!(
            "the executable {PROGRAM} is neither next to the library nor in PATH, and {PROGRAM_VARIABLE} is not set"
        ),
        false => refused.join("; "),
    }))
}

/// Reports whether [`launch`] would find a program. One that is asked for nothing ends by itself.
pub(crate) fn can_launch(directory: &Path) -> bool {
    let answers = |program: &PathBuf| Child::start(program, directory).is_ok();
    !linux::has_gained_privileges() && programs().iter().any(answers)
}

fn failed_start(error: Error, directory: &Path, config: &Config, report: &Report) -> Error {
    let what = match error.kind() {
        ErrorKind::Disconnected => format!("has {} at its start", report.end().0),
        ErrorKind::Timeout if Link::is_own_timeout(&error) => {
            "has not started within the timeout, which depends on the size of its files".into()
        }
        _ => return error,
    };
    let directory = directory.display();
    let other_cause = match config.dqlite.node.has_extensions() {
        true => "an extension may be at fault, or ",
        false => "",
    };
    Error::new(
        ErrorKind::Node,
        format!(
            "the process of the node in {directory} {what}: {other_cause}its files may be damaged{}",
            report.backtrace()
        ),
    )
}

/// A program that has said that it is a host of this version, or of a later one.
struct Child {
    socket: Raw,
    report: Report,
    /// Disconnected once the process that was started has ended and is no zombie.
    exit: mpsc::Receiver<()>,
}

impl Child {
    fn start(program: &Path, directory: &Path) -> Result<Child> {
        let failed =
            |error: io::Error| Error::new(ErrorKind::Node, error.to_string()).with_source(error);
        let (ours, theirs) = UnixStream::pair().map_err(failed)?;
        let socket = Raw::from(OwnedFd::from(ours));
        let report = new_report().map_err(failed)?;
        let mut command = Command::new(program);
        command.arg0(PROGRAM).arg("host");
        if detaches() {
            command.arg("--detach");
        }
        // The host has none of the caller's streams, whose readers would wait for it, and is spared its Ctrl-C.
        command
            .arg(directory)
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            .stderr(report.try_clone().map_err(failed)?)
            .process_group(0);
        let mut child = command.spawn().map_err(failed)?;
        drop(command);
        let greeting = receive(&socket, &Call::until(Deadline::after(HELLO_TIMEOUT)));
        let fault = match greeting {
            // An upgrade replaces the program while processes of the old release still run.
            Ok((Message::Hello(version), _)) if is_at_least_own(&version) => None,
            Ok((Message::Hello(version), _)) => Some(format!("it is version {version}")),
            Err(error) if error.kind() == ErrorKind::Timeout => {
                // It has its end of the socket still, so its id is not another process's.
                let _ = child.kill();
                Some(format!("it has not responded within {HELLO_TIMEOUT:?}"))
            }
            _ => Some("it has no command `host`".into()),
        };
        let (exits, exit) = mpsc::channel();
        start_thread("quorate-reaper", "that waits for a process", move || {
            let _exits = exits;
            // This fails if the program has waited for the child itself, or ignores SIGCHLD.
            let _ = child.wait();
        })?;
        match fault {
            Some(fault) => Err(Error::new(
                ErrorKind::Node,
                format!("{fault}, and {} is needed", env!("CARGO_PKG_VERSION")),
            )),
            None => Ok(Child {
                socket,
                report: Report::new(report.into()),
                exit,
            }),
        }
    }
}

/// Creates the file in memory that takes a host's standard error.
fn new_report() -> io::Result<File> {
    let file = linux::file_in_memory("quorate-host")?;
    fcntl_setfl(&file, OFlags::APPEND)?;
    Ok(file.into())
}

/// Reports whether the host should be no child of this process, which may wait until all its children have ended. A
/// process that adopts orphans would get it back, and the program `quorate` leaves no zombie to a container without an
/// init process if it waits for its host itself.
fn detaches() -> bool {
    let adopts = std::process::id() == 1 || linux::is_subreaper();
    !adopts && !IS_THE_PROGRAM.load(Ordering::Relaxed)
}

/// Returns the files to try, in order.
fn programs() -> Vec<PathBuf> {
    if let Some(named) = env::var_os(PROGRAM_VARIABLE).filter(|named| !named.is_empty()) {
        return vec![named.into()];
    }
    let own = own_file();
    if IS_THE_PROGRAM.load(Ordering::Relaxed) {
        // The second is still there after an upgrade has replaced the file.
        let own = own.filter(|own| own.exists());
        return own.into_iter().chain(["/proc/self/exe".into()]).collect();
    }
    let mut folders = Vec::new();
    if let Some(folder) = own.as_deref().and_then(Path::parent) {
        folders.push(folder.to_owned());
        // Below the program, cargo puts examples into `examples`, and tests into `build/PACKAGE/HASH/out`.
        let build = (folder.ancestors().nth(3)).filter(|one| one.ends_with("build"));
        let of_tests = build.filter(|_| folder.ends_with("out"));
        let below = of_tests.or(folder.ends_with("examples").then_some(folder));
        folders.extend(below.and_then(Path::parent).map(Path::to_owned));
        // `lib` and `lib/x86_64-linux-gnu` of an installation.
        let is_lib = |lib: &&Path| lib.ends_with("lib") || lib.ends_with("lib64");
        let lib = folder.ancestors().take(2).find(is_lib);
        folders.extend(lib.map(|lib| lib.with_file_name("bin")));
    }
    // A relative entry would run whatever the working directory has.
    let path = env::var_os("PATH").unwrap_or_default();
    folders.extend(env::split_paths(&path).filter(|folder| folder.is_absolute()));

    let author = own.and_then(|own| Some(fs::metadata(own).ok()?.uid()));
    let is_trusted = |file: fs::Metadata| {
        let owners = [Some(0), Some(geteuid().as_raw()), author];
        let is_for_all_to_write = file.mode() & 0o002 != 0;
        file.is_file() && owners.contains(&Some(file.uid())) && !is_for_all_to_write
    };
    let mut programs = Vec::new();
    for folder in folders {
        if let Ok(program) = fs::canonicalize(folder.join(PROGRAM))
            && fs::metadata(&program).is_ok_and(is_trusted)
            && !programs.contains(&program)
        {
            programs.push(program);
        }
    }
    programs
}

/// Returns the file that has this code: the shared library, or the program that it is linked into.
fn own_file() -> Option<PathBuf> {
    let code = own_file as fn() -> Option<PathBuf> as usize;
    let maps = fs::read("/proc/self/maps").ok()?;
    maps.split(|byte| *byte == b'\n').find_map(|line| {
        let range = line.split(|byte| *byte == b' ').next()?;
        let (start, end) = str::from_utf8(range).ok()?.split_once('-')?;
        let [start, end] = [start, end].map(|bound| usize::from_str_radix(bound, 16).ok());
        let path = &line[line.iter().position(|byte| *byte == b'/')?..];
        (start?..end?)
            .contains(&code)
            .then(|| OsStr::from_bytes(path).into())
    })
}
