//! The pages in which the rows of a table are read.

use crate::error::Result;
use crate::net::call::Call;
use crate::pool::driver::Session;
use crate::value::row::{Cell, Columns, Row};

/// A query for the rows of a table, and how far it has been read. Any session of the pool can go on with it.
pub(crate) trait Pages: Send {
    /// Replaces `page` by the next one, which may be empty. Returns false if it is the last. After an error, the same page
    /// can be asked for again.
    fn read(&mut self, page: &mut Page, session: &mut dyn Session, call: &Call<'_>)
    -> Result<bool>;
}

/// Copies of rows.
#[derive(Default)]
pub(crate) struct Page {
    /// The first columns of the rows that are added. The others are left out.
    pub(crate) columns: Columns,
    cells: Vec<Cell>,
    data: Vec<u8>,
    /// The start of each row in `data`.
    starts: Vec<usize>,
}

impl Page {
    pub(crate) fn clear(&mut self) {
        self.cells.clear();
        self.data.clear();
        self.starts.clear();
    }

    pub(crate) fn push(&mut self, row: &Row<'_>) {
        self.starts.push(self.data.len());
        self.data.extend_from_slice(row.data());
        let cells = (0..self.columns.len()).map(|index| row.cell(index).unwrap_or(Cell::Null));
        self.cells.extend(cells);
    }

    pub(crate) fn len(&self) -> usize {
        self.starts.len()
    }

    /// Returns the memory that the rows take, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.data.len() + size_of_val(&*self.cells)
    }

    /// Returns a row without values if there is none at `index`.
    pub(crate) fn row(&self, index: usize) -> Row<'_> {
        let width = self.columns.len();
        let found = (self.starts.get(index)).and_then(|start| {
            let cells = self.cells.get(index * width..(index + 1) * width)?;
            let end = self
                .starts
                .get(index + 1)
                .map_or(self.data.len(), |end| *end);
            Some(Row::new(&self.columns, cells, self.data.get(*start..end)?))
        });
        found.unwrap_or_else(|| Row::new(Columns::none(), &[], &[]))
    }
}
