//! Tells the rows of a file from its other records.

use std::collections::VecDeque;

use crate::sql::csv::{Record, Records};

/// The rows of a file. Spreadsheets save empty rows after the last one, which are not returned. An empty row before it
/// is a row of NULLs.
pub(super) struct RowReader {
    records: Records,
    header: usize,
    /// The number of fields of a row.
    fields: usize,
    /// The lines of the empty rows since the last row with a value.
    pub(super) empty: VecDeque<usize>,
    /// The row with a value that follows them.
    found: Option<Record>,
}

impl RowReader {
    /// `header` is the line with the column names.
    pub(super) fn new(records: Records, header: usize, fields: usize) -> Self {
        RowReader {
            records,
            header,
            fields,
            empty: VecDeque::new(),
            found: None,
        }
    }

    pub(super) fn next(&mut self) -> Result<Option<Record>, String> {
        while self.found.is_none() {
            let Some(record) = self.records.next()? else {
                return Ok(None);
            };
            if record.line <= self.header {
                continue;
            }
            match record.fields.iter().all(Option::is_none) {
                // In a file with several columns, a line without a delimiter is no row.
                _ if self.fields > 1 && record.is_blank() => {}
                true => self.empty.push_back(record.line),
                false => self.found = Some(record),
            }
        }
        let empty = self.empty.pop_front().map(|line| Record {
            line,
            fields: vec![None; self.fields],
            ..Record::default()
        });
        Ok(empty.or_else(|| self.found.take()))
    }
}
