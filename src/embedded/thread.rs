//! The threads that serve a node.

use crate::error::{Error, ErrorKind, Result};
use crate::thread;

/// Starts a thread for a node. `purpose` ends the sentence of the error.
pub(crate) fn start_thread(
    name: &str,
    purpose: &str,
    work: impl FnOnce() + Send + 'static,
) -> Result<thread::Thread> {
    thread::start(name, work).map_err(|error| {
        let message = format!("cannot make a thread {purpose}: {error}");
        Error::new(ErrorKind::Node, message).with_source(error)
    })
}
