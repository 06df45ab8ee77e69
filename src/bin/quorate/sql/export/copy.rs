//! Has PostgreSQL write a table or the result of a query as CSV, by COPY.

use std::io::{self, Write};

use indicatif::ProgressBar;
use quorate::{Connection, ErrorKind, Outcome};

use super::super::catalog::Server;
use super::super::fault::Fault;
use super::super::interrupt::Interrupt;
use super::super::shell::Shell;

/// The types whose text is the same from the server and from the shell, whatever the session's settings. Those of booleans,
/// floats, times and blobs differ.
const SAME_TEXT: [&str; 11] = [
    "int2", "int4", "int8", "numeric", "text", "varchar", "bpchar", "name", "uuid", "json", "jsonb",
];

/// Returns the statement for the rows of a query whose columns are texts. The server quotes them as the shell does.
pub(super) fn statement(query: &str) -> String {
    format!("COPY ({query}) TO STDOUT (FORMAT csv, HEADER)")
}

/// Returns the statement for a query of the user, if the server is PostgreSQL and writes its values as the shell does.
pub(super) fn of_query(shell: &mut Shell, text: &str) -> Result<Option<String>, Fault> {
    let database = shell.database();
    let Some((query, rest)) = database.first_statement(text) else {
        return Ok(None);
    };
    let has_more = rest.is_some_and(|rest| database.first_statement(rest).is_some());
    // The question for the types may be refused, which would fail a transaction.
    if has_more || shell.in_transaction() || shell.server()? != Server::Postgres {
        return Ok(None);
    }
    let (connection, interrupt) = shell.connection()?;
    let is_same = interrupt.during(connection.cancel_handle(), || {
        // This computes no row. It is refused for a query that has a write in it.
        let rows = connection.query(format!("SELECT * FROM ({query}) AS q LIMIT 0"), ())?;
        let columns = rows.columns();
        let is_same =
            |index| (columns.type_name(index)).is_some_and(|name| SAME_TEXT.contains(&name));
        let is_same = !columns.is_empty() && (0..columns.len()).all(is_same);
        rows.close().map(|()| is_same)
    });
    match is_same {
        Ok(is_same) => Ok(is_same.then(|| statement(query))),
        // If the query itself is wrong, running it shows the place.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::Database | ErrorKind::Unsupported | ErrorKind::Misuse
            ) =>
        {
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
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
