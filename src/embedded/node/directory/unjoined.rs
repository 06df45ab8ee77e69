//! The record that a restored or embedded database has got a port, and that no other node has joined it yet.

use std::path::Path;

use crate::embedded::node::directory::files::read_if_present;
use crate::embedded::node::storage::repair;
use crate::error::Result;

/// The file is empty, or has the address of a node to whose cluster this one has given way.
pub(super) const NAME: &str = "quorate-unjoined";

pub(crate) fn record(directory: &Path, rival: &str) -> Result<()> {
    repair::write(directory, NAME, rival.as_bytes())
}

/// Returns the text of the record, if there is one.
pub(crate) fn read(directory: &Path) -> Result<Option<String>> {
    let text = read_if_present(&directory.join(NAME))?;
    Ok(text.map(|text| String::from_utf8_lossy(&text).trim().to_owned()))
}

pub(crate) fn remove(directory: &Path) -> Result<()> {
    repair::remove(directory, NAME)
}
