//! The columns that the parameters of a text meet, and what a session remembers of them.

use std::collections::HashMap;
use std::sync::Arc;

use crate::net::deadline::Deadline;

/// What a statement does with a parameter and a column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Use {
    Stored,
    /// The result of arithmetic with it is stored.
    Computed,
    /// Also by a foreign key.
    Compared,
}

/// A column that a parameter meets.
pub(super) struct Meeting {
    pub(super) parameter: usize,
    pub(super) place: Place,
    pub(super) declared: String,
    pub(super) usage: Use,
}

/// A table and its column.
pub(super) type Place = (String, String);

/// What a session has learned for these checks. It holds until the schema changes.
#[derive(Default)]
pub(in crate::dqlite::session) struct Known {
    pub(super) meetings: HashMap<String, Arc<[Meeting]>>,
    /// The texts with a table that does not exist yet. They are remembered for one call.
    pub(super) provisional: Vec<String>,
    /// The columns without local times, and when to look at each again.
    pub(super) in_utc: HashMap<Place, Deadline>,
}

impl Known {
    pub(super) fn is_in_utc(&self, place: &Place) -> bool {
        (self.in_utc.get(place)).is_some_and(|until| !until.has_passed())
    }
}
