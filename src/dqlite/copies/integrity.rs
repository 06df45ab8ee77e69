//! SQLite's check of a database file.

use std::path::Path;

use rusqlite::{Connection, ErrorCode, OpenFlags};

use crate::error::{Error, ErrorKind, Result};

/// What is known of a file that is not damaged.
#[derive(Debug)]
pub struct Verified {
    /// Whether it has no table, and no setting of a program.
    pub is_empty: bool,
    /// Why a part of it could not be checked, if that is so.
    pub gap: Option<String>,
}

/// Fails if the SQLite database in `path` is damaged. Changes nothing.
pub fn verify(path: &Path) -> Result<Verified> {
    verify_for(path, &|| Ok(false))
}

/// Tells whether the node that has written a file, or will get it, has extensions. They may replace SQLite's own functions and
/// collations, so that an index only looks damaged. It is asked only about such an index.
pub type HasExtensions<'a> = &'a dyn Fn() -> Result<bool>;

/// As [`verify`], for a node that may have extensions.
pub fn verify_for(path: &Path, has_extensions: HasExtensions<'_>) -> Result<Verified> {
    const IS_EMPTY: &str = "SELECT NOT EXISTS (SELECT 1 FROM sqlite_master) AND user_version = 0 AND application_id = 0 \
         FROM pragma_user_version, pragma_application_id";
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let database = Connection::open_with_flags(path, flags).map_err(|error| broken(path, error))?;
    let gap = check_integrity(&database, path, has_extensions)?;
    let is_empty = database.query_row(IS_EMPTY, (), |row| row.get(0));
    let is_empty = is_empty.map_err(|error| broken(path, error))?;
    Ok(Verified { is_empty, gap })
}

/// Fails if the database, whose file is `path`, is damaged. Returns the [gap](Verified::gap) of the check.
pub(crate) fn check_integrity(
    database: &Connection,
    path: &Path,
    has_extensions: HasExtensions<'_>,
) -> Result<Option<String>> {
    let failed = |error| broken(path, error);
    // Returns the reason if the check cannot run.
    let run = |check: &str| match database.query_row(&format!("PRAGMA {check}"), (), |row| {
        row.get::<_, String>(0)
    }) {
        Ok(found) if found == "ok" => Ok(None),
        // SQLite looks at these last. An index of external content lags unless the application keeps it up to date.
        Ok(found) if found.starts_with("malformed inverted index for FTS") => Ok(Some(found)),
        Ok(found) if finds_only_computed_indexes(database, check) => match has_extensions()? {
            true => Ok(Some(format!(
                "{found}, by the functions and collations of SQLite itself"
            ))),
            false => {
                let cure = "if an extension replaces a function or a collation of that index, set the option extensions";
                let message = format!(
                    "the database {} is damaged: {found}; {cure}",
                    path.display()
                );
                Err(Error::new(ErrorKind::Store, message))
            }
        },
        Ok(found) => {
            let message = format!("the database {} is damaged: {found}", path.display());
            Err(Error::new(ErrorKind::Store, message))
        }
        Err(rusqlite::Error::SqlInputError { msg, .. }) => Ok(Some(msg)),
        // The code is SQLITE_ERROR.
        Err(error) if error.sqlite_error_code() == Some(ErrorCode::Unknown) => {
            Ok(Some(error.to_string()))
        }
        Err(error) => Err(failed(error)),
    };
    // Rows that break a CHECK are no damage: SQLite has stored them, and they are copied as they are.
    database
        .execute_batch("PRAGMA ignore_check_constraints = ON")
        .map_err(failed)?;
    let Some(reason) = run("integrity_check(1)")? else {
        return Ok(None);
    };
    // An index or a generated column uses a function or a collation that a node has and this SQLite lacks. Each other table
    // is checked in full, and of that one at least the pages are read.
    run("quick_check(1)")?;
    let tables =
        database.prepare("SELECT name FROM sqlite_master WHERE type = 'table' AND rootpage > 0");
    let tables = tables.and_then(|mut tables| tables.query_map((), |row| row.get(0))?.collect());
    let tables: Vec<String> = tables.map_err(failed)?;
    let mut unchecked = Vec::new();
    for table in tables {
        let quoted = format!("\"{}\"", table.replace('"', "\"\""));
        if run(&format!("integrity_check({quoted})"))?.is_some() {
            let count = format!("SELECT count(*) FROM {quoted} NOT INDEXED");
            // Without the collation of its key, a table WITHOUT ROWID cannot be opened.
            if let Ok(mut count) = database.prepare(&count) {
                count.query_row((), |_| Ok(())).map_err(failed)?;
            }
            unchecked.push(table);
        }
    }
    Ok(Some(match unchecked.is_empty() {
        true => reason,
        false => format!("{reason}, for the table {}", unchecked.join(", ")),
    }))
}

fn finds_only_computed_indexes(database: &Connection, check: &str) -> bool {
    let unlimited = format!(
        "PRAGMA {}",
        check.replace("_check(1)", "_check(2147483647)")
    );
    let all_are = |mut all: rusqlite::Statement<'_>| {
        let mut findings = all.query_map((), |row| row.get::<_, String>(0))?;
        Ok(findings.all(|found| found.is_ok_and(|found| names_computed_index(database, &found))))
    };
    database
        .prepare(&unlimited)
        .and_then(all_are)
        .unwrap_or(false)
}

/// Reports whether a finding is about an index whose entries depend on a function or a collation.
fn names_computed_index(database: &Connection, found: &str) -> bool {
    const QUERY: &str = "SELECT 1 FROM sqlite_master AS one, pragma_index_list(one.tbl_name) AS list, pragma_index_xinfo(one.name) AS part \
         WHERE one.type = 'index' AND one.name = ? AND list.name = one.name AND (list.partial OR part.cid = -2 \
         OR upper(part.coll) != 'BINARY' OR part.cid IN (SELECT cid FROM pragma_table_xinfo(one.tbl_name) WHERE hidden = 2))";
    let is_computed = |(_, index)| {
        database
            .prepare_cached(QUERY)
            .and_then(|mut query| query.exists([index]))
            .unwrap_or(false)
    };
    found.split_once(" index ").is_some_and(is_computed)
}

/// Returns the error of a file that SQLite cannot use.
pub(crate) fn broken(path: &Path, error: rusqlite::Error) -> Error {
    let message = format!("{}: {error}", path.display());
    Error::new(ErrorKind::Store, message).with_source(error)
}
