//! What has become of each of many rows, on a database without transactions.

use crate::error::Error;

/// Whether a row was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RowOutcome {
    /// Its statement was not applied, and will not be.
    NotWritten,
    /// Its statement was applied. With `ON CONFLICT DO NOTHING`, that may have changed nothing.
    Written,
    /// Its statement may have been applied, or may still be.
    Unknown,
}

/// Consecutive rows with the same outcome. Rows are counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct RowRange {
    /// The number of the first row.
    pub first: u64,
    /// The number of the last row.
    pub last: u64,
    /// The outcome of each row in the range.
    pub outcome: RowOutcome,
}

/// The outcome of each row of an [`exec_many`](crate::Connection::exec_many) that has failed on Picodata.
///
/// ```no_run
/// # use quorate::{Connection, RowOutcome};
/// # fn load(connection: &mut Connection, fruit: &[(String, i64)]) {
/// if let Err(error) = connection.exec_many("INSERT INTO fruit VALUES ($1, $2)", fruit)
///     && let Some(rows) = error.row_outcomes()
/// {
///     for (number, (name, _)) in (1..).zip(fruit) {
///         if rows.of(number) != RowOutcome::Written {
///             println!("{name}: {:?}", rows.of(number));
///         }
///     }
/// }
/// # }
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowOutcomes {
    ranges: Vec<RowRange>,
}

impl RowOutcomes {
    /// Returns the outcomes of `written` rows, and of the rows that follow them.
    pub(crate) fn new(written: u64, rest: impl IntoIterator<Item = RowOutcome>) -> Self {
        let mut all = RowOutcomes { ranges: Vec::new() };
        if written > 0 {
            all.push(written, RowOutcome::Written);
        }
        rest.into_iter().for_each(|outcome| all.push(1, outcome));
        all
    }

    fn push(&mut self, rows: u64, outcome: RowOutcome) {
        let before = self.ranges.last().map_or(0, |range| range.last);
        let last = before.saturating_add(rows);
        match self.ranges.last_mut() {
            Some(range) if range.outcome == outcome => range.last = last,
            _ => self.ranges.push(RowRange {
                first: before.saturating_add(1),
                last,
                outcome,
            }),
        }
    }

    /// Returns the outcome of a row, counted from 1.
    pub fn of(&self, row: u64) -> RowOutcome {
        let index = self.ranges.partition_point(|range| range.last < row);
        let range = self.ranges.get(index).filter(|range| range.first <= row);
        range.map_or(RowOutcome::NotWritten, |range| range.outcome)
    }

    /// Returns the ranges of the rows that the call consumed from its input, in order and without gaps. Later rows were
    /// not written.
    pub fn ranges(&self) -> &[RowRange] {
        &self.ranges
    }

    /// Returns how many of the rows that the call consumed from its input have this outcome.
    pub fn count(&self, outcome: RowOutcome) -> u64 {
        let ranges = self.ranges.iter().filter(|range| range.outcome == outcome);
        ranges.map(|range| range.last - range.first + 1).sum()
    }
}

impl Error {
    /// Returns which rows are written, which are not and which are unknown, for an error of
    /// [`exec_many`](crate::Connection::exec_many) on Picodata. Returns `None` if [`outcome`](Error::outcome) applies to
    /// all rows, as on a database with transactions.
    pub fn row_outcomes(&self) -> Option<&RowOutcomes> {
        self.detail.rows.as_ref()
    }

    pub(crate) fn with_row_outcomes(mut self, rows: RowOutcomes) -> Self {
        self.detail.rows = Some(rows);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::RowOutcome::{NotWritten, Unknown, Written};
    use super::*;

    #[test]
    fn equal_outcomes_share_a_range() {
        let rows = RowOutcomes::new(256, [Written, Unknown, Unknown, NotWritten, Written]);
        let ranges = rows.ranges().iter();
        let ranges: Vec<_> = ranges.map(|one| (one.first, one.last)).collect();
        assert_eq!(ranges, [(1, 257), (258, 259), (260, 260), (261, 261)]);
        assert_eq!(
            [0, 1, 257, 259, 260, 261, 262].map(|row| rows.of(row)),
            [
                NotWritten, Written, Written, Unknown, NotWritten, Written, NotWritten
            ]
        );
        assert_eq!([Written, Unknown].map(|one| rows.count(one)), [258, 2]);
    }
}
