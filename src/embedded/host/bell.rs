//! Wakes a host whose node lingers, which has no socket in its directory.
//!
//! The bell is an abstract socket that accepts nobody and carries no data: it only makes the host look at the marks of the
//! directory at once. The host also does that periodically, for users of another container or of an earlier release.

use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::time::Duration;

use rustix::event::PollFlags;
use rustix::net::{AddressFamily, connect};

use crate::embedded::linux;
use crate::embedded::node::name_prefix;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::platform::socket::{self, abstract_address};

/// The longest wait for a host. Any process may have taken the name.
const PATIENCE: Duration = Duration::from_millis(5);

fn name(directory: &Path) -> Option<String> {
    Some(name_prefix(directory).ok()? + "bell")
}

/// Returns a socket that is readable once a process has rung. Closing it is the answer.
pub(super) fn install(directory: &Path) -> Option<OwnedFd> {
    linux::listen_abstract(&name(directory)?).ok()
}

/// Rings, if the directory has a bell, and waits for the answer. Returns `None` if there was none.
pub(super) fn ring(directory: &Path) -> Option<()> {
    let socket = socket::open(AddressFamily::UNIX).ok()?;
    connect(&socket, &abstract_address(&name(directory)?).ok()?).ok()?;
    let call = Call::until(Deadline::after(PATIENCE));
    call.wait_fd(socket.as_fd(), PollFlags::IN).ok().map(drop)
}
