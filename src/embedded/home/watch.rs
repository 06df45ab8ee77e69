//! Why a connection to the node of a directory has failed.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::embedded::host::Link;
use crate::embedded::private::Anchor;
use crate::embedded::runner::limits;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::seats::Seat;
use crate::net::socket::NodeWatch;

/// What a connection to the node of a directory knows of it.
pub(super) struct Watch {
    pub(super) directory: PathBuf,
    pub(super) anchor: Arc<Anchor>,
    pub(super) host: Option<Arc<Link>>,
    pub(super) seat: Option<Arc<Seat>>,
}

impl NodeWatch for Watch {
    fn check_files(&self) -> Result<()> {
        match self.anchor.is_deleted() {
            true => Err(removed(&self.directory)),
            false => Ok(()),
        }
    }

    fn seat(&self) -> Option<Arc<Seat>> {
        self.seat.clone()
    }

    fn explain(&self, error: Error, statement: &str, call: &Call<'_>) -> Error {
        if !self.anchor.is_in_place() {
            return removed(&self.directory);
        }
        let Some((end, is_crash)) = self.host.as_ref().and_then(|host| host.end(call)) else {
            return limits::explain(error);
        };
        let mut message = match statement {
            "" => format!("the node's process has {end}, and is being restarted"),
            _ => format!("the node's process has {end} during {statement}, and is being restarted"),
        };
        message.extend(self.host.as_ref().map(|host| host.backtrace()));
        // A statement that has crashed the node would do so again, so its error is not of a kind that is retried.
        match is_crash && !statement.is_empty() {
            true => Error::new(ErrorKind::Node, message).with_suspect_text(true),
            false => Error::new(ErrorKind::Disconnected, message),
        }
    }
}

pub(super) fn removed(directory: &Path) -> Error {
    Error::new(
        ErrorKind::Node,
        format!(
            "the directory {} was removed or replaced while it was open: open it again",
            directory.display()
        ),
    )
}
