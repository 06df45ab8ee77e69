//! Has PostgreSQL write a table as CSV, by COPY.

use std::io::{self, Write};

use indicatif::ProgressBar;
use quorate::{Connection, Outcome};

use super::super::fault::Fault;
use super::super::interrupt::Interrupt;

/// Returns the statement for the rows of a query whose columns are texts. The server quotes them as the shell does.
pub(super) fn statement(query: &str) -> String {
    format!("COPY ({query}) TO STDOUT (FORMAT csv, HEADER)")
}

/// Writes the data of such a statement, and returns the number of rows.
pub(super) fn write(
    connection: &mut Connection,
    statement: &str,
    (interrupt, bar): (&Interrupt, &ProgressBar),
    out: &mut dyn Write,
    failed: impl Fn(io::Error) -> Fault,
) -> Result<u64, Fault> {
    let mut copy = connection.copy_out(statement)?;
    while let Some(block) = copy.next_block()? {
        if interrupt.was_pressed() {
            return Err(Fault::Cancelled(Outcome::Rejected));
        }
        out.write_all(block).map_err(&failed)?;
        // Line ends within values count too.
        bar.inc(block.iter().filter(|byte| **byte == b'\n').count() as u64);
    }
    out.flush().map_err(failed)?;
    Ok(copy.finish()?)
}
