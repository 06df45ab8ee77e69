//! The record that a node has agreed to the founding of a cluster by one certain node, so that it agrees to no other.

use std::path::Path;
use std::{fs, io};

use crate::embedded::node::directory::files::refuse;
use crate::embedded::node::storage::repair;
use crate::error::{Error, ErrorKind, Result};

/// The file has the founder's ballot, as a decimal number.
const NAME: &str = "quorate-promise";

/// Records the promise durably.
pub(crate) fn record(directory: &Path, ballot: u32) -> Result<()> {
    repair::write(directory, NAME, format!("{ballot}\n").as_bytes())
}

/// Returns the ballot, if the node has made a promise.
pub(crate) fn read(directory: &Path) -> Result<Option<u32>> {
    let path = directory.join(NAME);
    let text = match fs::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => {
            let message = format!("cannot read {}: {error}", path.display());
            return Err(Error::new(ErrorKind::Node, message).with_source(error));
        }
    };
    let ballot = String::from_utf8_lossy(&text).trim().parse().ok();
    let ballot = ballot.filter(|ballot| *ballot != 0);
    if ballot.is_none() {
        refuse(directory, vec![NAME.into()])?;
    }
    Ok(ballot)
}
