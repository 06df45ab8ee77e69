//! How a session is set up: by the options of its pool, by the driver, and by the statements of its user.

use std::time::Duration;

use crate::sql::{Facts, Placeholders};

#[derive(Default)]
pub(super) struct Setup {
    placeholders: Placeholders,
    is_plain: bool,
    busy_timeout: Duration,
    has_settings: bool,
    has_attached: bool,
    is_changed: bool,
    is_as_dqlite: bool,
    keeps_referring_rows: Option<bool>,
}

impl Setup {
    pub(super) fn placeholders(&self) -> Placeholders {
        self.placeholders
    }

    pub(super) fn set_placeholders(&mut self, placeholders: Placeholders) {
        self.placeholders = placeholders;
    }

    /// Reports whether the option `rewrite` is off.
    pub(super) fn is_plain(&self) -> bool {
        self.is_plain
    }

    pub(super) fn set_plain(&mut self, is_plain: bool) {
        self.is_plain = is_plain;
    }

    /// Returns the pool's option, until `PRAGMA busy_timeout` changes it.
    pub(super) fn busy_timeout(&self) -> Duration {
        self.busy_timeout
    }

    pub(super) fn set_busy_timeout(&mut self, timeout: Duration) {
        self.is_changed |= timeout != self.busy_timeout;
        self.busy_timeout = timeout;
    }

    /// Reports whether `PRAGMA quorate_as_dqlite` is on.
    pub(super) fn is_as_dqlite(&self) -> bool {
        self.is_as_dqlite
    }

    pub(super) fn set_as_dqlite(&mut self, is_on: bool) {
        self.is_changed |= is_on != self.is_as_dqlite;
        self.is_as_dqlite = is_on;
    }

    /// Returns what the engine is known to have been told about DROP TABLE.
    pub(super) fn keeps_referring_rows(&self) -> Option<bool> {
        self.keeps_referring_rows
    }

    pub(super) fn note_referring_rows(&mut self, are_kept: Option<bool>) {
        self.keeps_referring_rows = are_kept;
    }

    /// Reports whether the server has accepted the settings that large writes need.
    pub(super) fn has_settings(&self) -> bool {
        self.has_settings
    }

    pub(super) fn note_settings(&mut self) {
        self.has_settings = true;
    }

    /// Reports whether a database with a name was attached.
    pub(super) fn has_attached(&self) -> bool {
        self.has_attached
    }

    pub(super) fn note_attached(&mut self) {
        self.has_attached = true;
    }

    /// Reports whether a statement may have left something in the session since the last [`accept`](Setup::accept).
    pub(super) fn is_changed(&self) -> bool {
        self.is_changed
    }

    pub(super) fn note_sent(&mut self, facts: &Facts) {
        self.is_changed |= facts.marks;
    }

    pub(super) fn accept(&mut self) {
        self.is_changed = false;
    }
}
