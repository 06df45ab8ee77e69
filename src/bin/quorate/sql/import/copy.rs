//! Sends the rows of a file to PostgreSQL by COPY.
//!
//! If the server rejects that, they are sent again by INSERT. This finds the line of a faulty row, and also works where COPY
//! does not, as under row security.

use quorate::{Connection, Error, ErrorKind, Outcome};

use super::super::fault::Fault;
use super::super::shell::Shell;
use super::{ATTEMPTS, BATCH, Import};

/// Returns a row if $1 is a table for which COPY does what INSERT does. It ignores rules, and with them views.
const IS_PLAIN_TABLE: &str = "SELECT 'yes' FROM pg_catalog.pg_class \
    WHERE oid = $1::text::regclass AND relkind IN ('r', 'p') AND NOT relhasrules";

/// Reports whether COPY can take the place of INSERT for a table of PostgreSQL.
pub(super) fn suits(shell: &mut Shell, table: &str) -> Result<bool, Fault> {
    Ok(!shell.texts(IS_PLAIN_TABLE, &[table])?.is_empty())
}

impl Import<'_> {
    /// Copies all rows. Returns false if the server has rejected that, and nothing has changed.
    pub(super) fn copy(&mut self, connection: &mut Connection) -> quorate::Result<bool> {
        let is_in_transaction = connection.in_transaction();
        let mut attempt = 1;
        let error = loop {
            if is_in_transaction {
                connection.exec("SAVEPOINT quorate_import", ())?;
            }
            match self.copy_once(connection) {
                Ok(()) if is_in_transaction => {
                    return connection.exec("RELEASE quorate_import", ()).map(|_| true);
                }
                Ok(()) => return Ok(true),
                Err(error) if error.is_retryable() && !is_in_transaction && attempt < ATTEMPTS => {
                    attempt += 1
                }
                Err(error) => break error,
            }
        };
        let is_of_rows = matches!(
            error.kind(),
            ErrorKind::Constraint | ErrorKind::Database | ErrorKind::Unsupported
        );
        if !is_of_rows || error.outcome() != Outcome::Rejected {
            return Err(error);
        }
        if is_in_transaction {
            connection.exec("ROLLBACK TO quorate_import; RELEASE quorate_import", ())?;
        }
        Ok(false)
    }

    fn copy_once(&mut self, connection: &mut Connection) -> quorate::Result<()> {
        let unreadable = |text: String| Error::new(ErrorKind::Misuse, text);
        let mut copy = connection.copy_in(format!("COPY {} FROM STDIN", self.layout.target))?;
        let (mut records, mut count) = (self.layout.rows(&self.file), 0);
        while let Some(record) = records.next().map_err(unreadable)? {
            copy.write_row(self.layout.values(&record).map_err(unreadable)?)?;
            count += 1;
            if count % BATCH == 0 {
                self.bar.set_position(count as u64);
            }
        }
        self.done = copy.finish()?;
        Ok(())
    }
}
