//! The writer and the reader of a COPY.

use std::io::{self, BufRead, Read, Write};

use crate::connection::Connection;
use crate::connection::rows::Held;
use crate::error::{Error, ErrorKind, Result};
use crate::sql::CopyDirection;
use crate::value::params::{Params, ParamsRef};

impl Connection {
    /// Begins PostgreSQL's `COPY … FROM STDIN`, and returns a writer for its data.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Unsupported`] with dqlite and Picodata. Otherwise the same as [`exec`](Connection::exec).
    pub fn copy_in(&mut self, sql: impl AsRef<str>) -> Result<CopyIn<'_>> {
        CopyIn::of_statement(Held::Borrowed(self), sql.as_ref())
    }

    /// Begins a COPY of [rows of values](CopyIn::write_row), in the fastest format for their types. `target` is SQL: a
    /// table, with or without its columns, such as `item (id, name)`.
    ///
    /// # Errors
    ///
    /// Same as [`copy_in`](Connection::copy_in).
    pub fn copy_rows(&mut self, target: impl AsRef<str>) -> Result<CopyIn<'_>> {
        CopyIn::of_target(Held::Borrowed(self), target.as_ref())
    }

    /// Begins PostgreSQL's `COPY … TO STDOUT`, and returns a reader for its data.
    ///
    /// # Errors
    ///
    /// Same as [`copy_in`](Connection::copy_in).
    pub fn copy_out(&mut self, sql: impl AsRef<str>) -> Result<CopyOut<'_>> {
        CopyOut::start(Held::Borrowed(self), sql.as_ref())
    }
}

/// The writer of a `COPY … FROM STDIN`. All rows are applied by [`finish`](CopyIn::finish), or none.
///
/// ```no_run
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let pool = quorate::Pool::open("postgres://localhost/app")?;
/// let mut copy = pool.copy_rows("item (id, name)")?;
/// copy.write_row((1, "brick"))?;
/// copy.finish()?;
///
/// let mut copy = pool.copy_in("COPY item FROM STDIN (FORMAT csv, HEADER)")?;
/// std::io::copy(&mut std::fs::File::open("items.csv")?, &mut copy)?;
/// println!("{} rows", copy.finish()?);
/// # Ok(()) }
/// ```
///
/// Data is sent in chunks of 64 KiB, so the server's error for a row comes from a later call. Each call has its own
/// timeout, while a deadline limits all of them together. Any error aborts the COPY, and `finish` returns it again. An
/// [`io::Error`] of [`Write`] contains the [`Error`].
///
/// Dropping the writer aborts the COPY, which puts an open transaction in the failed state.
#[derive(Debug)]
#[must_use = "a COPY is aborted unless it is finished"]
pub struct CopyIn<'c>(Held<'c>);

impl<'c> CopyIn<'c> {
    pub(crate) fn of_statement(mut connection: Held<'c>, sql: &str) -> Result<Self> {
        connection.start_copy(sql, Some(CopyDirection::In))?;
        Ok(CopyIn(connection))
    }

    pub(crate) fn of_target(mut connection: Held<'c>, target: &str) -> Result<Self> {
        connection.start_copy_rows(target)?;
        Ok(CopyIn(connection))
    }

    /// Writes a row, whose values are converted like parameters of the columns' types. The format must be `binary`, or
    /// `text` without options.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] names the row and the column of a value that does not fit. Otherwise the server's error, or
    /// the error that kept data from reaching it. Nothing is applied.
    pub fn write_row(&mut self, values: impl Params) -> Result<()> {
        let written = values.with_values(|values| match values {
            ParamsRef::Positional(row) => self.0.write_copy_rows([row]),
            ParamsRef::Named(_) => Err(named_values()),
        });
        written.map_err(|error| self.0.fail_copy(error))
    }

    /// Completes the COPY, and returns the number of rows. Outside of a transaction, this commits them.
    ///
    /// # Errors
    ///
    /// The error that aborted the COPY. Only here can the outcome be [`Unknown`](crate::Outcome::Unknown): all rows were
    /// applied, or none.
    pub fn finish(mut self) -> Result<u64> {
        self.0.finish_copy()
    }
}

pub(crate) fn named_values() -> Error {
    let text = "the values of a row have no names; give them in the order of the columns";
    Error::new(ErrorKind::Misuse, text)
}

impl Write for CopyIn<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.0.write_copy(data).map_err(io::Error::other)?;
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush_copy().map_err(io::Error::other)
    }
}

impl Drop for CopyIn<'_> {
    fn drop(&mut self) {
        self.0.abort_copy();
    }
}

/// The reader of a `COPY … TO STDOUT`. It reports the end of the data only once the statement has succeeded.
///
/// ```no_run
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let pool = quorate::Pool::open("postgres://localhost/app")?;
/// let mut copy = pool.copy_out("COPY item TO STDOUT (FORMAT csv, HEADER)")?;
/// std::io::copy(&mut copy, &mut std::fs::File::create("items.csv")?)?;
/// # Ok(()) }
/// ```
///
/// Each call has its own timeout, while a deadline limits all of them together. An [`io::Error`] of [`Read`] contains the
/// [`Error`].
///
/// Dropping the reader before the end cancels the statement, so any writes of its query may or may not be applied. In a
/// transaction, the remaining data is first read and discarded for up to a second.
#[derive(Debug)]
pub struct CopyOut<'c> {
    connection: Held<'c>,
    /// How much of the last block was consumed, in bytes.
    consumed: usize,
}

impl<'c> CopyOut<'c> {
    pub(crate) fn start(mut connection: Held<'c>, sql: &str) -> Result<Self> {
        connection.start_copy(sql, Some(CopyDirection::Out))?;
        Ok(CopyOut {
            connection,
            consumed: 0,
        })
    }

    /// Returns the next block of data, which ends at a row boundary, or `None` at the end.
    ///
    /// # Errors
    ///
    /// The server's error, or the error that kept the data from arriving.
    pub fn next_block(&mut self) -> Result<Option<&[u8]>> {
        self.receive()?;
        let data = self.connection.copy_data();
        let start = std::mem::replace(&mut self.consumed, data.len());
        Ok(data.get(start..).filter(|block| !block.is_empty()))
    }

    /// Discards the rest of the data, and returns the total number of rows.
    ///
    /// # Errors
    ///
    /// The error that aborted the COPY.
    pub fn finish(mut self) -> Result<u64> {
        self.connection.finish_copy()
    }

    fn receive(&mut self) -> Result<()> {
        if self.consumed >= self.connection.copy_data().len() {
            self.consumed = 0;
            self.connection.read_copy()?;
        }
        Ok(())
    }
}

impl BufRead for CopyOut<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.receive().map_err(io::Error::other)?;
        Ok(self
            .connection
            .copy_data()
            .get(self.consumed..)
            .unwrap_or_default())
    }

    fn consume(&mut self, amount: usize) {
        self.consumed = self.consumed.saturating_add(amount);
    }
}

impl Read for CopyOut<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

impl Drop for CopyOut<'_> {
    fn drop(&mut self) {
        self.connection.abort_copy();
    }
}
