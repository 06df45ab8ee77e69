//! `quorate convert-times`: gives the times in columns of a dqlite database one format, in UTC.

pub(crate) mod columns;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use clap::Args;
use quorate::{Connection, ErrorKind, Pool, Result, TransactionMode};

use crate::backup::place::{dqlite_config_or_path, refused};
use crate::common::{Stop, check_directory_exists, say, suggestion};
use crate::sql::output::text::escape;
use columns::{Catalog, Column, all_rows, as_stored, command, quoted};

const DESCRIPTION: &str = "\
Rewrites each time in the named columns as the same instant in UTC, in the
format that the driver writes: 2024-03-01 10:00:00+00:00. A time without an
offset is taken as UTC. The offsets are not kept. In a DATE column, a local
midnight keeps its day. Values that are no times stay as they are. quorate check
names the columns that need this.

All columns are converted in one transaction, which holds the write lock. No
trigger runs, and of the other columns only generated ones change. Columns that
a foreign key ties together must be named together. If two rows would get the
same unique key, they are listed, and nothing is changed.

First stop the programs that write other formats, such as those that pass local
times to quorate 0.6 or to go-dqlite.";

const TRIGGERS: &str = "SELECT name, sql FROM sqlite_master WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE ORDER BY rowid";
const PRIMARY_KEY: &str = "SELECT name FROM pragma_table_info(?1) WHERE pk > 0 ORDER BY pk";

/// Convert the times in columns of a dqlite database to UTC
#[derive(Args)]
#[command(before_help = DESCRIPTION)]
pub(crate) struct Options {
    /// Connection string of the database
    #[arg(value_name = "URL")]
    url: OsString,
    /// The columns to convert, such as token.expires
    #[arg(value_name = "TABLE.COLUMN", required = true)]
    columns: Vec<String>,
}

/// A column, and the expression for its new value. That is NULL for what is no time.
type Change<'a> = (&'a Column, String);

pub(crate) fn run(options: &Options) -> Result<(), Stop> {
    let otherwise =
        "convert-times is only for dqlite; the other databases compare times by their values";
    let mut config = as_stored(&dqlite_config_or_path(&options.url, otherwise)?)?;
    check_directory_exists(&config)?;
    config.set("timeout", "0")?;
    let pool = Pool::with_config(config)?;
    let mut connection = pool.acquire()?;
    // Both ends of a foreign key get the same new values, so its actions would only do harm.
    connection.exec("PRAGMA foreign_keys = OFF", ())?;
    let mut transaction = connection.begin(TransactionMode::Immediate)?;
    let catalog = Catalog::read(&mut transaction)?;
    let named = options.columns.iter().map(|name| find(&catalog, name));
    let named = named.collect::<Result<Vec<_>, _>>()?;
    let mut tables = BTreeMap::<_, Vec<Change<'_>>>::new();
    for column in catalog.columns.iter().filter(|one| named.contains(one)) {
        let tied = catalog.tied(column);
        if let Some(missing) = tied.iter().find(|one| !named.contains(one)) {
            let all = Vec::from_iter(
                catalog
                    .columns
                    .iter()
                    .filter(|one| named.contains(one) || tied.contains(one)),
            );
            return Err(refused(format!(
                "a foreign key ties {column} to {missing}; convert them together: {}",
                command(&all)
            )));
        }
        let change = (column, column.of_time(format_of(&mut transaction, &tied)?));
        tables.entry(&*column.table).or_default().push(change);
    }
    let children = catalog.children(|name| tables.keys().any(|one| one.eq_ignore_ascii_case(name)));
    let orphans_before = orphans(&mut transaction, &children)?;
    let (mut summary, mut reasons) = (Vec::new(), Vec::new());
    for (table, changes) in &tables {
        for change in changes {
            summary.push(describe(&mut transaction, change)?);
        }
        reasons.extend(convert(&mut transaction, table, changes)?);
    }
    if !reasons.is_empty() {
        return Err(refused(format!(
            "nothing was changed, because these rows cannot be converted ({}); merge or delete them, and run the command again",
            reasons.join("; ")
        )));
    }
    let counts = orphans(&mut transaction, &children)?
        .into_iter()
        .zip(orphans_before);
    if let Some((child, _)) =
        (children.iter().zip(counts)).find(|(_, (after, before))| after > before)
    {
        return Err(refused(format!(
            "nothing was changed, because rows of {child} would lose the rows that they refer to: a key is generated from these \
             times, or its two ends have different types; convert them by UPDATE"
        )));
    }
    transaction.commit()?;
    summary.iter().try_for_each(|line| say(&escape(line)))
}

/// Counts for each table the rows that refer to a missing one.
fn orphans(connection: &mut Connection, tables: &BTreeSet<&str>) -> Result<Vec<u64>> {
    let sql = "SELECT count(*) FROM pragma_foreign_key_check(?1)";
    (tables.iter())
        .map(|table| connection.query_row(sql, [*table]))
        .collect()
}

fn find<'a>(catalog: &'a Catalog, name: &str) -> Result<&'a Column, Stop> {
    let is_meant = |one: &&Column| one.to_string().eq_ignore_ascii_case(name);
    match Vec::from_iter(catalog.columns.iter().filter(is_meant))[..] {
        [column] => Ok(column),
        [] => {
            let known = Vec::from_iter(catalog.columns.iter().map(Column::to_string));
            Err(refused(format!(
                "no table has the column {name}; for a view, name the column of its table, as quorate check does{}",
                suggestion(name, &known)
            )))
        }
        _ => Err(refused(format!(
            "{name} is the name of columns in several tables; rename one of them"
        ))),
    }
}

/// Returns the new value for [`Column::of_time`], which is the same for all columns that are tied together.
fn format_of(connection: &mut Connection, tied: &[&Column]) -> Result<&'static str> {
    let mut all_have = |test: &str| {
        tied.iter().try_fold(true, |so_far, column| {
            let (test, table) = (column.of_time(test), quoted(&column.table));
            let sql = format!("SELECT NOT EXISTS (SELECT 1 FROM {table} WHERE NOT {test})");
            Ok::<_, quorate::Error>(so_far && connection.query_row::<bool>(sql, ())?)
        })
    };
    // SQLAlchemy compares with texts of this length.
    if all_have("length(fraction)=6")? {
        return Ok("utc||'.'||fraction||'+00:00'");
    }
    // Days stay days, also if some were written back as times.
    if all_have("substr(utc,12)='00:00:00' AND trim(fraction,'0')=''")?
        && !all_have("length(stored)>10")?
    {
        return Ok("substr(utc,1,10)");
    }
    Ok("utc||rtrim('.'||fraction,'.0')||'+00:00'")
}

fn differs((column, new): &Change<'_>) -> String {
    format!("{new} <> {} COLLATE BINARY", column.sql())
}

/// Returns what is said of a column once it is converted.
fn describe(connection: &mut Connection, change: &Change<'_>) -> Result<String> {
    let (column, new) = change;
    let sql = format!(
        "SELECT ifnull(sum({}), 0), count({new}), count({}) FROM {}",
        differs(change),
        column.sql(),
        quoted(&column.table)
    );
    let (changed, times, values): (u64, u64, u64) = connection.query_row(sql, ())?;
    let others = match values - times {
        0 => String::new(),
        count => format!("; values that are no times, and stay as they are: {count}"),
    };
    Ok(format!(
        "{column}: {changed} of {times} times converted{others}"
    ))
}

/// Converts the columns of a table. If a constraint refuses some rows, prints those and returns the reason.
fn convert(
    connection: &mut Connection,
    table: &str,
    changes: &[Change<'_>],
) -> Result<Option<String>, Stop> {
    let assign = |(column, new): &Change<'_>| {
        format!("{} = ifnull({new}, {})", quoted(&column.name), column.sql())
    };
    let assignments = Vec::from_iter(changes.iter().map(assign)).join(", ");
    let condition = Vec::from_iter(changes.iter().map(differs)).join(" OR ");
    // The clause overrides that of the table, which may be REPLACE.
    let update = |conflict| {
        format!(
            "UPDATE OR {conflict} {} SET {assignments} WHERE {condition}",
            quoted(table)
        )
    };
    let triggers: Vec<(String, String)> = all_rows(connection, TRIGGERS, [table])?;
    for (name, _) in &triggers {
        connection.exec(format!("DROP TRIGGER {}", quoted(name)), ())?;
    }
    match connection.exec(update("ABORT"), ()) {
        Err(error) if error.kind() == ErrorKind::Constraint => {
            connection.exec(update("IGNORE"), ())?;
            list_rows(connection, table, changes, &condition)?;
            return Ok(Some(error.message().to_owned()));
        }
        done => done?,
    };
    for (_, sql) in &triggers {
        connection.exec(sql, ())?;
    }
    Ok(None)
}

/// Prints the rows that meet `condition`, each with its key and the values that it would get.
fn list_rows(
    connection: &mut Connection,
    table: &str,
    changes: &[Change<'_>],
    condition: &str,
) -> Result<(), Stop> {
    let mut key: Vec<String> = all_rows(connection, PRIMARY_KEY, [table])?;
    key.extend(key.is_empty().then(|| "rowid".to_owned()));
    let literal = |text: &str| format!("'{}'", text.replace('\'', "''"));
    let key = key.iter().map(|name| {
        format!(
            "{}||quote({})",
            literal(&format!("{name} = ")),
            quoted(name)
        )
    });
    let values = changes.iter().map(|(column, new)| {
        let (name, old) = (literal(&format!("{} ", column.name)), column.sql());
        format!("{name}||quote({old})||' would become '||quote(ifnull({new}, {old}))")
    });
    let sql = format!(
        "SELECT {}, {} FROM {} WHERE {condition}",
        Vec::from_iter(key).join("||' AND '||"),
        Vec::from_iter(values).join("||', '||"),
        quoted(table)
    );
    let rows: Vec<(String, String)> = all_rows(connection, &sql, ())?;
    (rows.iter())
        .try_for_each(|(key, values)| say(&escape(&format!("{table} WHERE {key}: {values}"))))
}
