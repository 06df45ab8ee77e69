//! What a session remembers of the forms in which columns store UUIDs and times. `stored_forms` finds that out, and acts on it.

use std::collections::HashMap;

/// The forms in the first rows of a column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Forms {
    /// It had no value in the call with this number.
    Unknown(u64),
    Own,
    Mixed,
    Other,
}

/// A column that parameters are compared with or written to.
pub(super) struct Watched {
    pub(super) table: String,
    pub(super) column: String,
    pub(super) is_uuid: bool,
    /// Whether no other table of the statement has a column that may be meant.
    pub(super) is_certain: bool,
    pub(super) parameters: Vec<usize>,
    pub(super) forms: Option<Forms>,
}

/// The columns that may have other forms, by the [`key`] of a statement.
#[derive(Default)]
pub(super) struct StoredForms {
    pub(super) watched: HashMap<u64, Vec<Watched>>,
    pub(super) calls: u64,
}
