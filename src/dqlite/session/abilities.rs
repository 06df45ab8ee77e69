//! What a session has learned of its server. No request tells its version, so each answer is found when it is first needed.

use crate::dqlite::wire::{PREPARE_SCHEMA_OFFSET, PREPARE_SCHEMA_SINGLE};

pub(super) struct Abilities {
    prepare_schema: u8,
    since_1_15: Option<bool>,
    since_1_18_2: Option<bool>,
    has_returning: Option<bool>,
    has_large_buffer: bool,
    has_caught_up: bool,
}

impl Abilities {
    pub(super) const UNKNOWN: Self = Abilities {
        prepare_schema: PREPARE_SCHEMA_OFFSET,
        since_1_15: None,
        since_1_18_2: None,
        has_returning: None,
        has_large_buffer: false,
        has_caught_up: false,
    };

    /// Those of a server that speaks the native protocol.
    pub(super) const NATIVE: Self = Abilities {
        prepare_schema: PREPARE_SCHEMA_OFFSET,
        since_1_15: Some(true),
        since_1_18_2: Some(true),
        has_returning: Some(true),
        has_large_buffer: true,
        has_caught_up: true,
    };

    /// Returns the newest form of PREPARE that the server has not refused.
    pub(super) fn prepare_schema(&self) -> u8 {
        self.prepare_schema
    }

    pub(super) fn note_schema_refused(&mut self) {
        self.prepare_schema = PREPARE_SCHEMA_SINGLE;
    }

    /// Returns whether the server is 1.15 or later. These versions replicate what a QUERY writes, and accept more than 255
    /// parameters.
    pub(super) fn since_1_15(&self) -> Option<bool> {
        self.since_1_15
    }

    /// Records the answer to a PREPARE that has succeeded. From 1.15 on, it has an offset.
    pub(super) fn note_prepared(&mut self, has_offset: bool) {
        self.since_1_15 = Some(has_offset);
    }

    /// Returns whether the server is 1.18.2 or later, which needs a savepoint around writes.
    pub(super) fn needs_savepoints(&self) -> Option<bool> {
        match self.since_1_15 {
            Some(false) => Some(false),
            _ => self.since_1_18_2,
        }
    }

    pub(super) fn note_needs_savepoints(&mut self, needs: bool) {
        self.since_1_18_2 = Some(needs);
    }

    /// Returns whether a server of 1.15 or later supports RETURNING.
    pub(super) fn has_returning(&self) -> Option<bool> {
        self.has_returning
    }

    pub(super) fn note_returning(&mut self, has_returning: bool) {
        self.has_returning = Some(has_returning);
    }

    /// Reports whether the server's buffer for this connection has room for wide rows.
    pub(super) fn has_large_buffer(&self) -> bool {
        self.has_large_buffer
    }

    pub(super) fn note_large_buffer(&mut self) {
        self.has_large_buffer = true;
    }

    /// Reports whether the server is known to have applied its whole log, which it does before it runs a statement.
    pub(super) fn has_caught_up(&self) -> bool {
        self.has_caught_up
    }

    pub(super) fn note_run(&mut self) {
        self.has_caught_up = true;
    }
}
