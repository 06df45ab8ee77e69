//! SQLite's procedure for changing a schema (<https://sqlite.org/lang_altertable.html#otheralter>): foreign keys are off, so that
//! DROP TABLE deletes no rows of other tables, and are checked before the commit.

use std::collections::BTreeMap;

use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Outcome, Result};

const SQLITE_ERROR: i32 = 1;

/// Turns foreign keys off, and reports whether they were on.
pub(super) fn suspend(connection: &mut Connection) -> Result<bool> {
    let were_on =
        !connection.dialect().is_postgres() && connection.query_row("PRAGMA foreign_keys", ())?;
    if were_on {
        connection.exec("PRAGMA foreign_keys = OFF", ())?;
    }
    Ok(were_on)
}

pub(super) fn resume(connection: &mut Connection) -> Result<()> {
    connection.exec("PRAGMA foreign_keys = ON", ()).map(drop)
}

/// How many rows refer to a missing one, by their table and the table that they refer to.
#[derive(Default)]
pub(super) struct Orphans(BTreeMap<(String, String), u64>);

impl Orphans {
    fn count(connection: &mut Connection) -> Result<Self> {
        let mut orphans = Orphans::default();
        let mut rows = connection.query("PRAGMA foreign_key_check", ())?;
        while let Some(row) = rows.next()? {
            *orphans.0.entry((row.get(0)?, row.get(2)?)).or_default() += 1;
        }
        Ok(orphans)
    }

    /// Counts those that no migration is to blame for, as in a database that comes from SQLite.
    pub(super) fn before(connection: &mut Connection) -> Result<Self> {
        match Orphans::count(connection) {
            // A key is declared wrongly, which the migration may correct. If it does not, the second count fails.
            Err(error) if error.primary_code() == Some(SQLITE_ERROR) => Ok(Orphans::default()),
            counted => counted,
        }
    }

    /// Fails if there are more by now. Only the sums are compared, since tables may have been renamed.
    pub(super) fn check(&self, connection: &mut Connection) -> Result<()> {
        let now = Orphans::count(connection)?;
        if now.0.values().sum::<u64>() <= self.0.values().sum() {
            return Ok(());
        }
        let grown = now
            .0
            .iter()
            .filter(|(tables, count)| self.0.get(tables) < Some(count));
        let grown =
            grown.map(|((table, parent), count)| format!("{count} in {table}, to {parent}"));
        let text = format!(
            "it would leave rows that refer to a missing row ({}); ON DELETE and ON UPDATE do not run in a migration, so delete \
             or change those rows in it",
            grown.collect::<Vec<_>>().join("; ")
        );
        Err(Error::new(ErrorKind::Constraint, text).with_outcome(Outcome::Rejected))
    }
}
