//! Copies of rows: the first ones, which the caller may read again in another form, and those that were read ahead.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::error::Result;
use crate::ffi::shared_connection::overflow::Overflow;
use crate::value::row::{Cell, Columns, Row};

/// The capacity that is kept for the next result set, in bytes and in cells.
const KEEP_SIZE: usize = 64 * 1024;
/// The bytes of rows that stay in memory when they are set aside. That is more than two sockets hold.
const MOST_IN_MEMORY: usize = 16 * 1024 * 1024;
/// Of rows that nobody has asked for yet, that much goes only to so many results of a process. Others get the smaller size.
const MOST_LARGE_RESULTS: usize = 2;
const SMALL_RESULT: usize = 1024 * 1024;

static LARGE_RESULTS: AtomicUsize = AtomicUsize::new(0);

/// One of the [`MOST_LARGE_RESULTS`].
struct LargeResult;

impl LargeResult {
    fn claim() -> Option<Self> {
        let more = |count| (count < MOST_LARGE_RESULTS).then_some(count + 1);
        let claimed = LARGE_RESULTS.try_update(Ordering::Relaxed, Ordering::Relaxed, more);
        claimed.ok().map(|_| LargeResult)
    }
}

impl Drop for LargeResult {
    fn drop(&mut self) {
        LARGE_RESULTS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Copies of rows, and the position up to which they were read again.
#[derive(Default)]
pub(super) struct KeptRows {
    columns: Columns,
    cells: Vec<Cell>,
    data: Vec<u8>,
    /// The start of each row in `data`.
    starts: Vec<usize>,
    /// The number of rows of the result set before these.
    before: u64,
    /// The index of the next row to read again; the number of rows if none is left.
    next: usize,
    /// Whether the row before `next` is the current row.
    is_current: bool,
    /// The rows behind these. It is never empty.
    overflow: Option<Box<Overflow>>,
    /// Whether there is no file to be had for them.
    lacks_file: bool,
    /// Whether they need `large` to take more memory than [`SMALL_RESULT`], and a file for more than [`MOST_IN_MEMORY`].
    is_bounded: bool,
    large: Option<LargeResult>,
}

impl KeptRows {
    /// Removes all rows, and starts a result set with these columns.
    pub(super) fn begin(&mut self, columns: &Columns) {
        self.clear();
        self.columns = columns.clone();
    }

    /// Removes all rows.
    #[inline]
    pub(super) fn clear(&mut self) {
        self.cells.clear();
        self.data.clear();
        self.starts.clear();
        (self.overflow, self.lacks_file) = (None, false);
        (self.large, self.is_bounded) = (None, false);
        (self.before, self.next, self.is_current) = (0, 0, false);
        if self.data.capacity() > KEEP_SIZE {
            self.data.shrink_to(KEEP_SIZE);
            self.cells.shrink_to(KEEP_SIZE);
        }
    }

    pub(super) fn columns(&self) -> &Columns {
        &self.columns
    }

    /// Prepares for the rows after the first `passed` of a result set. Keeps the rows that lead up to them.
    pub(super) fn continue_after(&mut self, columns: &Columns, passed: u64) {
        let count = self.count();
        if count == 0 || self.before + count != passed {
            self.begin(columns);
            self.before = passed;
        }
    }

    /// Removes all rows if none is left to read, and none is the current one.
    pub(super) fn forget_if_read(&mut self) {
        if self.is_finished() && !self.is_current {
            let passed = self.before + self.starts.len() as u64;
            self.clear();
            self.before = passed;
        }
    }

    /// Returns the memory that the rows take, in bytes.
    pub(super) fn size(&self) -> usize {
        let unwritten = self.overflow.as_ref().map_or(0, |rest| rest.size());
        unwritten + self.data.len() + size_of_val(&*self.cells) + size_of_val(&*self.starts)
    }

    /// Returns the bytes of the rows, in memory and in the file.
    pub(super) fn stored(&self) -> usize {
        let in_file = self.overflow.as_ref().map_or(0, |rest| rest.in_file());
        self.size().saturating_add(in_file)
    }

    /// Returns the number of rows, in memory and in the file.
    fn count(&self) -> u64 {
        self.starts.len() as u64 + self.overflow.as_ref().map_or(0, |rest| rest.rows())
    }

    /// Copies a row to the end, where it has yet to be read.
    pub(super) fn push(&mut self, row: &Row<'_>) {
        if let Some(overflow) = &mut self.overflow {
            return overflow.push(row);
        }
        self.starts.push(self.data.len());
        row.copy_to(&mut self.cells, &mut self.data);
    }

    /// Has [`store`](Self::store) use its file sooner while other results take much memory, and fail if it needs one and has
    /// none. That lasts until the rows are removed.
    pub(super) fn bound_memory(&mut self) {
        self.is_bounded = true;
    }

    fn wants_file(&mut self) -> bool {
        let is_full = self.size() >= MOST_IN_MEMORY;
        if self.lacks_file {
            return is_full && self.is_bounded;
        }
        if self.is_bounded && self.large.is_none() && self.size() >= SMALL_RESULT {
            self.large = LargeResult::claim();
            return self.large.is_none();
        }
        is_full
    }

    /// Like [`push`](Self::push), with a file for what exceeds [`MOST_IN_MEMORY`]. After an error, the row is kept too.
    pub(super) fn store(&mut self, row: &Row<'_>) -> Result<()> {
        if self.overflow.is_none() && self.wants_file() {
            // Other results must not decide whether this one fails for the lack of a file.
            let is_needed = self.is_bounded && self.size() >= MOST_IN_MEMORY;
            let created = Overflow::create(is_needed).inspect_err(|_| self.push(row))?;
            (self.lacks_file, self.overflow) = (created.is_none(), created.map(Box::new));
        }
        self.push(row);
        self.overflow.as_mut().map_or(Ok(()), |rest| rest.write())
    }

    /// Reports whether the next row has to be loaded.
    #[inline]
    pub(super) fn needs_load(&self) -> bool {
        self.overflow.is_some() && self.next == self.starts.len()
    }

    /// Replaces the rows in memory with the next ones of the file. After an error, the others are lost.
    pub(super) fn load(&mut self) -> Result<()> {
        let Some(mut overflow) = self.overflow.take() else {
            return Ok(());
        };
        self.is_current = false;
        self.forget_if_read();
        overflow.pop(self.columns.len(), |cells, data| {
            self.starts.push(self.data.len());
            self.cells.extend_from_slice(cells);
            self.data.extend_from_slice(data);
        })?;
        self.overflow = (overflow.rows() > 0).then_some(overflow);
        Ok(())
    }

    pub(super) fn drop_overflow(&mut self) {
        self.overflow = None;
    }

    /// Starts reading again at the first row. Returns false if these are not all of the first `passed` rows.
    pub(super) fn rewind(&mut self, passed: u64) -> bool {
        let has_all = self.before == 0 && passed == self.count();
        if has_all {
            (self.next, self.is_current) = (0, false);
        }
        has_all
    }

    /// Returns the next row to read again, and its number, counted from 1. There is no current row
    /// afterwards.
    pub(super) fn peek(&mut self) -> Option<(Row<'_>, u64)> {
        self.is_current = false;
        Some((self.row(self.next)?, self.before + self.next as u64 + 1))
    }

    /// Moves to the next row and makes it the current one. Returns false if there is none.
    #[inline]
    pub(super) fn step(&mut self) -> bool {
        self.is_current = self.next < self.starts.len();
        self.next += usize::from(self.is_current);
        self.is_current
    }

    /// Returns the number of rows in memory that are left to read.
    pub(super) fn unread(&self) -> usize {
        self.starts.len() - self.next
    }

    /// Reports whether no row is left to read again.
    pub(super) fn is_finished(&self) -> bool {
        self.next == self.starts.len() && self.overflow.is_none()
    }

    /// Moves past the last row.
    pub(super) fn finish(&mut self) {
        (self.next, self.is_current) = (self.starts.len(), false);
    }

    /// Moves past the next row, which was taken in bulk, so that there is no current row. Returns false if
    /// there is none.
    pub(super) fn skip(&mut self) -> bool {
        let passed = self.step();
        self.is_current = false;
        passed
    }

    /// Returns the current row, if it is one of these.
    #[inline]
    pub(super) fn current(&self) -> Option<Row<'_>> {
        if !self.is_current {
            return None;
        }
        self.row(self.next.checked_sub(1)?)
    }

    pub(super) fn row(&self, index: usize) -> Option<Row<'_>> {
        let data = self.data.get(*self.starts.get(index)?..)?;
        let width = self.columns.len();
        let cells = self.cells.get(index * width..(index + 1) * width)?;
        Some(Row::new(&self.columns, cells, data))
    }
}
