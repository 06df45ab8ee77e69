//! The user that a data directory belongs to. libdqlite's files have mode 0600, so a single one that root has written
//! keeps the owner from starting the node.
#![allow(unsafe_code)]

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{Access, AtFlags, CWD, access, accessat};
use rustix::io::Errno;
use rustix::process::{getegid, geteuid, getgid, getuid};

use crate::error::{Error, ErrorKind, Result};

/// The ids of a user and of a group.
type Owner = (u32, u32);

/// Fails if this process may not list, enter and change a directory. access(2) would ask for the real user and group, which
/// in a setuid or setgid program are not those that open the files.
pub(super) fn check_access(directory: &Path) -> rustix::io::Result<()> {
    let all = Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK;
    match accessat(CWD, directory, all, AtFlags::EACCESS) {
        // Linux has faccessat2(2) since 5.8, and older filters of containers deny it.
        Err(Errno::NOSYS | Errno::PERM) if (getuid(), getgid()) == (geteuid(), getegid()) => {
            access(directory, all)
        }
        // The first write tells.
        Err(Errno::NOSYS | Errno::PERM) => Ok(()),
        checked => checked,
    }
}

/// Returns the owner of each file of the log.
fn owners(directory: &Path) -> Vec<Owner> {
    let is_of_log = |name: &str| {
        let is_segment = name.len() == 33
            && name
                .bytes()
                .all(|byte| byte.is_ascii_digit() || byte == b'-');
        is_segment
            || ["metadata", "open-", "snapshot-"]
                .iter()
                .any(|start| name.starts_with(start))
    };
    // A directory that cannot be read is reported when it is locked.
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_name().to_str().is_some_and(is_of_log))
        .filter_map(|entry| entry.metadata().ok())
        .map(|file| (file.uid(), file.gid()))
        .collect()
}

/// Returns the other user that all of `owners` are, if this process is root's.
fn other_user(owners: &[Owner]) -> Option<Owner> {
    let first = *owners.first()?;
    let is_one = owners.iter().all(|owner| owner.0 == first.0);
    (geteuid().is_root() && first.0 != 0 && is_one).then_some(first)
}

/// Returns the owner of the log, if this process is root's and that is another user.
pub(crate) fn other_than_root(directory: &Path) -> Option<Owner> {
    other_user(&owners(directory))
}

/// Fails if a node of this process would lock the owner of the directory out.
pub(crate) fn check(directory: &Path) -> Result<()> {
    match other_than_root(directory) {
        None => Ok(()),
        Some((user, _)) => Err(Error::new(
            ErrorKind::Node,
            format!(
                "the files in the data directory {} belong to user {user}, who could not read files created by root: run \
                 this as that user (`sudo -u '#{user}' …`), or change the owner of the files to root",
                directory.display()
            ),
        )),
    }
}

/// Makes this process, if it is root's, one of the user that owns the log or, if there is none yet, the directory.
/// `files` are those that the node has to read besides.
pub(crate) fn act_as_owner(directory: &Path, files: &[&Path]) -> Result<()> {
    let mut owners = owners(directory);
    if owners.is_empty() {
        let own = fs::metadata(directory).ok();
        owners.extend(own.map(|directory| (directory.uid(), directory.gid())));
    }
    let Some((user, group)) = other_user(&owners) else {
        return Ok(());
    };
    let group = crate::platform::user::by_id(user).map_or(group, |user| user.group);
    let has_access = || {
        let all = Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK;
        let is_denied = |file: &&Path| {
            File::open(file).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
        };
        accessat(CWD, directory, all, AtFlags::EACCESS).is_ok() && !files.iter().any(is_denied)
    };
    // The group of the directory may be what gives the owner access.
    let groups = [group, owners[0].1];
    // SAFETY: the calls take numbers, and a list of the given length. libc applies them to all threads.
    let is_owner = unsafe {
        let own_group = libc::getegid();
        let may_be = libc::setgroups(groups.len() as _, groups.as_ptr()) == 0
            && libc::setegid(group) == 0
            && libc::seteuid(user) == 0
            && has_access();
        if libc::seteuid(0) != 0 || libc::setegid(own_group) != 0 {
            let message = format!("cannot become root again: {}", io::Error::last_os_error());
            return Err(Error::new(ErrorKind::Node, message));
        }
        may_be && libc::setgid(group) == 0 && libc::setuid(user) == 0
    };
    match is_owner {
        true => Ok(()),
        false => check(directory),
    }
}
