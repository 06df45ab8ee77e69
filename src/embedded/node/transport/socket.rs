//! The socket through which other processes of the machine reach the node of a directory.
//!
//! It is a file of the directory, so that it is found from any container that has the directory. Programs for go-dqlite
//! pack their directory with archive/tar, which refuses a socket. For them it is an abstract socket, which a regular file
//! names. Anybody can connect to that, or take its name after a crash, so each end checks the user of the other.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use rustix::net::{AddressFamily, SocketAddrUnix, SocketType};
use rustix::process::{Pid, geteuid, test_kill_process};

use crate::embedded::linux;
use crate::embedded::node::directory::files;

pub(crate) const SOCKET: &str = "quorate.sock";
/// The file with the name of an abstract socket.
const SOCKET_NAME: &str = "quorate-socket";

pub(crate) fn is_dead(process: Pid) -> bool {
    if test_kill_process(process) == Err(rustix::io::Errno::SRCH) {
        return true;
    }
    // A process that has exited is listed until its parent has waited for it. Its first thread may have exited alone.
    let path = format!("/proc/{}/status", process.as_raw_nonzero());
    let status = fs::read_to_string(path).unwrap_or_default();
    let has = |expected: &str| status.lines().any(|line| line == expected);
    has("State:\tZ (zombie)") && has("Threads:\t1")
}

/// Reports whether the process that listened at the other end of a Unix socket no longer exists, so that none
/// accepts.
fn is_listener_dead(socket: &UnixStream) -> bool {
    linux::peer_process(socket).is_some_and(is_dead)
}

/// Returns the path of the socket in an open directory. It is short enough for any socket, however long the path of
/// the directory is.
fn socket_in(directory: &File) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}/{SOCKET}", directory.as_raw_fd()))
}

/// Listens on the socket.
pub(crate) fn listen_in(path: &Path) -> io::Result<OwnedFd> {
    let directory = File::open(path)?;
    let listener = rustix::net::socket_with(
        AddressFamily::UNIX,
        SocketType::STREAM,
        linux::CLOSE_ON_EXEC,
        None,
    )?;
    rustix::net::bind(&listener, &SocketAddrUnix::new(socket_in(&directory))?)?;
    // Other users may have access to the directory. Nobody can connect before the socket listens.
    fs::set_permissions(path.join(SOCKET), fs::Permissions::from_mode(0o600))?;
    rustix::net::listen(&listener, libc::SOMAXCONN)?;
    Ok(listener)
}

/// Removes the socket, which is of no use while no node runs in the directory.
pub(crate) fn remove_socket(directory: &Path) {
    // If one stays, the next node that shares the directory reports that it cannot listen.
    let path = directory.join(SOCKET);
    if files::is_socket(&path) {
        let _ = fs::remove_file(path);
    }
    let path = directory.join(SOCKET_NAME);
    let is_name = |name: Vec<u8>| name.is_empty() || name.starts_with(b"quorate-");
    if path.is_file() && fs::read(&path).is_ok_and(is_name) {
        let _ = fs::remove_file(path);
    }
}

/// Connects to the node that another process runs in the directory.
pub(crate) fn dial_shared(path: &Path) -> io::Result<OwnedFd> {
    let directory = File::open(path)?;
    let socket = match UnixStream::connect(socket_in(&directory)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => dial_outside(path),
        connected => connected,
    }?;
    // A child of a process that was killed still has its socket, and clients would connect to it and wait forever.
    if is_listener_dead(&socket) {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    Ok(socket.into())
}

/// Returns how the name of an abstract socket begins. A copy of the directory must not lead to the node of the original.
pub(crate) fn name_prefix(path: &Path) -> io::Result<String> {
    let directory = fs::metadata(path)?;
    Ok(format!(
        "quorate-{:x}-{:x}-",
        directory.dev(),
        directory.ino()
    ))
}

/// Listens on an abstract socket. Its clients must be checked with [`is_of_own_user`].
pub(crate) fn listen_outside(path: &Path) -> io::Result<OwnedFd> {
    let name = format!("{}{:016x}", name_prefix(path)?, fastrand::u64(..));
    let listener = linux::listen_abstract(&name)?;
    let mut options = File::options();
    options.write(true).create_new(true).mode(0o600);
    options
        .open(path.join(SOCKET_NAME))?
        .write_all(name.as_bytes())?;
    Ok(listener)
}

/// Reports whether the process at the other end of a socket is one of this user, or of root.
pub(crate) fn is_of_own_user(socket: &OwnedFd) -> bool {
    linux::peer_user(socket).is_some_and(|user| user == 0 || user == geteuid().as_raw())
}

fn dial_outside(path: &Path) -> io::Result<UnixStream> {
    let file = path.join(SOCKET_NAME);
    let (name, owner) = (fs::read_to_string(&file)?, fs::metadata(&file)?.uid());
    if name.starts_with(&name_prefix(path)?) {
        let socket = linux::connect_abstract(&name)?;
        if linux::peer_user(&socket) == Some(owner) {
            return Ok(socket);
        }
    }
    Err(io::ErrorKind::ConnectionRefused.into())
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_abstract_socket_is_found_through_its_directory_and_no_copy() {
        let [own, copy] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let listener = listen_outside(own.path()).unwrap();
        let _client = dial_shared(own.path()).unwrap();
        assert!(is_of_own_user(&linux::accept(&listener).unwrap()));
        fs::copy(own.path().join(SOCKET_NAME), copy.path().join(SOCKET_NAME)).unwrap();
        assert!(dial_shared(copy.path()).is_err());
        remove_socket(own.path());
        assert_eq!(fs::read_dir(own.path()).unwrap().count(), 0);
    }
}
