//! What has become of the rows of one round trip, whose results may arrive in any order.

use crate::error::{Error, Outcome, RowOutcome};

pub(super) struct Trip {
    /// By the index of the row.
    pub(super) outcomes: Vec<RowOutcome>,
    /// The number of rows that [`written`](Trip::written) statements have changed.
    pub(super) changed: u64,
    /// The error of the first row that has one, with the index of that row if it is known.
    pub(super) first_error: Option<(Option<usize>, Error)>,
    has_lost_contact: bool,
}

impl Trip {
    pub(super) fn new(rows: usize) -> Self {
        Trip {
            outcomes: vec![RowOutcome::NotWritten; rows],
            changed: 0,
            first_error: None,
            has_lost_contact: false,
        }
    }

    /// Records that the statement of these rows has succeeded.
    pub(super) fn written(&mut self, rows: &[usize], changed: u64) {
        self.set(rows, RowOutcome::Written);
        self.changed = self.changed.saturating_add(changed);
    }

    /// Records the error of the statement of these rows, which are in ascending order. Without rows, the error is that
    /// of no statement in particular.
    pub(super) fn failed(&mut self, rows: &[usize], error: Error) {
        if error.outcome() == Outcome::Unknown {
            self.set(rows, RowOutcome::Unknown);
        }
        self.has_lost_contact |= error.outcome() != Outcome::Rejected;
        let row = rows.first().copied();
        if (self.first_error.as_ref()).is_none_or(|(first, _)| row < *first) {
            self.first_error = Some((row, error));
        }
    }

    /// Returns the index of the first row that has failed.
    pub(super) fn failed_row(&self) -> Option<usize> {
        self.first_error.as_ref()?.0
    }

    /// Reports whether an error has another cause than a row, so that further rows would fail as well.
    pub(super) fn has_lost_contact(&self) -> bool {
        self.has_lost_contact
    }

    /// Reports whether a row is written, or may be.
    pub(super) fn may_have_written(&self) -> bool {
        let mut outcomes = self.outcomes.iter();
        outcomes.any(|outcome| *outcome != RowOutcome::NotWritten)
    }

    fn set(&mut self, rows: &[usize], outcome: RowOutcome) {
        for row in rows {
            if let Some(place) = self.outcomes.get_mut(*row) {
                *place = outcome;
            }
        }
    }
}
