//! Runs the text of one migration in the open transaction, as it is written.

use std::collections::BTreeSet;

use crate::connection::Connection;
use crate::error::{Error, ErrorField, ErrorKind, Result};
use crate::sql::{self, Facts, Text};

/// The most statements that each get a round trip. A text with more is first tried as a whole, whose error has no line.
const FEW: usize = 100;

/// Runs a migration, and takes back its change of PostgreSQL's `search_path`, by which the history is found.
pub(super) fn run(connection: &mut Connection, text: &str) -> Result<()> {
    const PATH: &str = "SELECT pg_catalog.current_setting('search_path')";
    let is_postgres = connection.dialect().is_postgres();
    let before = is_postgres.then(|| connection.query_row::<String>(PATH, ()));
    let before = before.transpose()?;
    run_statements(connection, text.trim_start_matches('\u{feff}'))?;
    if let Some(path) = before
        && connection.query_row::<String>(PATH, ())? != path
    {
        let restore = "SELECT pg_catalog.set_config('search_path', $1, false)";
        connection.exec_text(&verbatim(connection, restore), [path])?;
    }
    Ok(())
}

/// Returns a text in which the option `placeholders` changes nothing, such as the operator `?` or the `$1` of a function.
fn verbatim<'a>(connection: &Connection, sql: &'a str) -> Text<'a> {
    let mut facts = Facts::of(sql, connection.dialect());
    facts.is_numbered = true;
    Text::known(sql, facts)
}

fn run_statements(connection: &mut Connection, text: &str) -> Result<()> {
    let dialect = connection.dialect();
    let statements: Vec<_> = sql::statements(text, dialect).collect();
    let ends = |one: &&&str| Facts::of(one, dialect).may_end_transaction(false);
    if let Some(ending) = statements.iter().find(ends) {
        let cause =
            "it would end the transaction that records it; remove its BEGIN, COMMIT and ROLLBACK";
        return Err(at_line(Error::new(ErrorKind::Misuse, cause), text, ending));
    }
    let keys = |one: &str| (!dialect.is_postgres()).then(|| wanted_keys(one)).flatten();
    let switches_keys = statements.iter().any(|one| keys(one) == Some(false));
    if statements.len() > FEW && !switches_keys && try_whole(connection, text)? {
        return Ok(());
    }
    let mut wants_keys = true;
    for statement in statements {
        wants_keys = keys(statement).unwrap_or(wants_keys);
        if !wants_keys {
            check_no_action(connection, statement)
                .map_err(|error| at_line(error, text, statement))?;
        }
        (connection.exec_text(&verbatim(connection, statement), ()))
            .map_err(|error| at_line(error, text, statement))?;
    }
    Ok(())
}

/// Returns what a `PRAGMA foreign_keys` asks for. SQLite ignores it in a transaction.
fn wanted_keys(statement: &str) -> Option<bool> {
    let pragma = sql::pragma(statement).filter(|one| one.name == "foreign_keys")?;
    Some(sql::is_on(&pragma.argument?))
}

/// Fails if a statement that was meant to run without foreign keys could run an ON DELETE action.
fn check_no_action(connection: &mut Connection, statement: &str) -> Result<()> {
    const PARENTS: &str = "SELECT k.\"table\" FROM sqlite_master AS m, pragma_foreign_key_list(m.name) AS k, pragma_foreign_keys \
                           WHERE foreign_keys AND m.type = 'table' AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')";
    let words = |text: &str| {
        let words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
        BTreeSet::from_iter(words.map(str::to_ascii_lowercase))
    };
    let written = words(statement);
    let has = |name: &str| words(name).is_subset(&written);
    let deletes = has("delete") || has("replace into");
    if !deletes || !Facts::of(statement, connection.dialect()).verb.is_dml() {
        return Ok(());
    }
    let parents = connection
        .query(PARENTS, ())?
        .typed()
        .collect::<Result<Vec<String>>>()?;
    let Some(parent) = parents.iter().find(|one| has(one)) else {
        return Ok(());
    };
    let cause = format!(
        "PRAGMA foreign_keys does nothing in the transaction of a migration, so this may delete or change the rows that refer to \
         {parent}; remove the pragma if that is meant, or migrate on a pool with on_connect=PRAGMA foreign_keys = OFF"
    );
    Err(Error::new(ErrorKind::Misuse, cause))
}

/// Returns false if one of the statements has failed, and all are undone.
fn try_whole(connection: &mut Connection, text: &str) -> Result<bool> {
    connection.exec("SAVEPOINT quorate_migration", ())?;
    let Err(error) = connection.exec_text(&verbatim(connection, text), ()) else {
        return Ok(true);
    };
    if error.is_retryable() || error.ends_call() {
        return Err(error);
    }
    // This fails if the error has ended the transaction.
    let undone = connection.exec("ROLLBACK TO quorate_migration", ());
    undone.map(|_| false).map_err(|_| error)
}

/// Adds the line of the position that the server has named, or else the first one of `statement`, which is a part of `text`.
fn at_line(error: Error, text: &str, statement: &str) -> Error {
    let start = statement.as_ptr().addr() - text.as_ptr().addr();
    let position = (error.field(ErrorField::Position)).and_then(|position| position.parse().ok());
    let within = statement.chars().take(position.unwrap_or(0));
    let before = text.get(..start).unwrap_or_default().chars().chain(within);
    let line = before.filter(|char| *char == '\n').count() + 1;
    error.context(format_args!("line {line}"))
}
