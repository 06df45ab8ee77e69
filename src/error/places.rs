//! What the text of an error calls a node.

use std::sync::OnceLock;

type Names = fn(&str) -> Option<String>;

static NAMES: OnceLock<Names> = OnceLock::new();

/// Sets the function that returns a better name for an address, if it has one. Only the first call counts.
pub(crate) fn name_nodes_by(names: Names) {
    NAMES.get_or_init(|| names);
}

pub(super) fn shown(address: &str) -> String {
    let name = NAMES.get().and_then(|names| names(address));
    name.unwrap_or_else(|| address.to_owned())
}
