//! The record that a node has agreed to the founding of a cluster by one certain node, so that it agrees to no other.

use std::path::Path;

use crate::embedded::node::directory::files::{read_if_present, refuse};
use crate::embedded::node::storage::repair;
use crate::error::Result;

/// The file has the founder's ballot, as a decimal number.
const NAME: &str = "quorate-promise";

/// Records the promise durably.
pub(crate) fn record(directory: &Path, ballot: u32) -> Result<()> {
    repair::write(directory, NAME, format!("{ballot}\n").as_bytes())
}

/// Returns the ballot, if the node has made a promise.
pub(crate) fn read(directory: &Path) -> Result<Option<u32>> {
    let Some(text) = read_if_present(&directory.join(NAME))? else {
        return Ok(None);
    };
    let ballot = String::from_utf8_lossy(&text).trim().parse().ok();
    let ballot = ballot.filter(|ballot| *ballot != 0);
    if ballot.is_none() {
        refuse(directory, vec![NAME.into()])?;
    }
    Ok(ballot)
}
