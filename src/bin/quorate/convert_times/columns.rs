//! The columns of a dqlite database, and the SQL that reads the times in them.

use std::collections::BTreeSet;
use std::fmt;

use quorate::{Config, Connection, FromRow, Params, Result};

/// Only its module may write to the tables of a virtual one, whose type is `shadow`.
const COLUMNS: &str = "SELECT own.name, part.name, upper(part.type) FROM pragma_table_list AS own, pragma_table_info(own.name) AS part \
    WHERE own.schema = 'main' AND own.type = 'table' AND substr(own.name, 1, 7) <> 'sqlite_' ORDER BY own.name, part.cid";
const LINKS: &str = "SELECT own.name, link.`from`, link.`table`, \
    coalesce(link.`to`, (SELECT name FROM pragma_table_info(link.`table`) WHERE pk = link.seq + 1), '') \
    FROM sqlite_master AS own, pragma_foreign_key_list(own.name) AS link WHERE own.type = 'table' AND own.rootpage > 0";

/// The Unix times of the years 1 to 9999, which the driver reads as times.
const SECONDS: &str = "BETWEEN -62135596800 AND 253402300799";
/// These may as well be dates without separators, or days as spreadsheets count them.
const AMBIGUOUS: &str = "BETWEEN 1 AND 99999999";

/// Returns a configuration with which statements and values pass unchanged.
pub(crate) fn as_stored(config: &Config) -> Result<Config> {
    let mut config = config.clone();
    config.set("placeholders", "sqlite")?;
    config.set("convert_types", "off")?;
    Ok(config)
}

pub(crate) fn all_rows<T: for<'r> FromRow<'r>>(
    connection: &mut Connection,
    sql: &str,
    params: impl Params,
) -> Result<Vec<T>> {
    connection.query(sql, params)?.typed().collect()
}

pub(crate) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

#[derive(PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) table: String,
    pub(crate) name: String,
    /// In capitals.
    pub(crate) declared: String,
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.table, self.name)
    }
}

impl Column {
    pub(crate) fn sql(&self) -> String {
        format!("{}.{}", quoted(&self.table), quoted(&self.name))
    }

    /// Returns an expression that is `result` if the column has a time, and otherwise NULL. `result` may use:
    ///
    /// | name | for `2024-03-01T10:00:00.50+02:00` |
    /// | --- | --- |
    /// | `stored` | that text; for a Unix time, `2024-03-01 08:00:00` |
    /// | `zone` | `+02:00`; or `Z`, or empty |
    /// | `fraction` | `50` |
    /// | `utc` | `2024-03-01 08:00:00`; in a DATE column, a local midnight is that of its day |
    pub(crate) fn of_time(&self, result: &str) -> String {
        let column = self.sql();
        let is_unix = match &*self.declared {
            "DATE" | "DATETIME" | "TIMESTAMP" => {
                format!(
                    "typeof({column})='integer' AND {column} {SECONDS} AND {column} NOT {AMBIGUOUS}"
                )
            }
            _ => "0".to_owned(),
        };
        let is_day = u8::from(self.declared == "DATE");
        let utc = format!(
            "CASE WHEN {is_day} AND clock GLOB '* 00:00:00' AND trim(fraction,'0')='' THEN clock \
             ELSE datetime(clock,-(substr(zone,1,3)*60+(substr(zone,1,1)||substr(zone,5)))||' minutes') END AS utc"
        );
        let steps = [
            "CASE WHEN stored GLOB '*Z' THEN 'Z' WHEN stored GLOB '*:*[+-][0-9][0-9]:[0-9][0-9]' THEN substr(stored,-6) ELSE '' END AS zone",
            "replace(substr(stored,1,length(stored)-length(zone)),'T',' ') AS local",
            "substr(local||substr(' 00:00:00',length(local)-9),1,19) AS clock, substr(local,21) AS fraction",
            &utc,
        ];
        let stored = format!(
            "SELECT CASE WHEN {is_unix} THEN datetime({column},'unixepoch') ELSE {column} END AS stored"
        );
        // The OFFSET keeps SQLite from computing a step again for each of its uses.
        let parts = steps.iter().fold(stored, |before, step| {
            format!("SELECT *, {step} FROM ({before}) LIMIT 1 OFFSET 0")
        });
        // With a modifier, `datetime` turns February 30 into another day.
        format!(
            "CASE WHEN {is_unix} OR typeof({column})='text' AND {column} GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]*' THEN \
             (SELECT {result} FROM ({parts}) WHERE datetime(clock,'+0 days')=clock AND utc>'0' AND fraction NOT GLOB '*[^0-9]*' \
             AND (length(local) IN (10,16,19) OR substr(local,20,1)='.')) END"
        )
    }
}

/// The columns of all ordinary tables.
pub(crate) struct Catalog {
    pub(crate) columns: Vec<Column>,
    /// The table and the column at both ends of each foreign key.
    links: Vec<(String, String, String, String)>,
}

impl Catalog {
    pub(crate) fn read(connection: &mut Connection) -> Result<Catalog> {
        let column = |(table, name, declared)| Column {
            table,
            name,
            declared,
        };
        let columns = all_rows(connection, COLUMNS, ())?;
        Ok(Catalog {
            columns: columns.into_iter().map(column).collect(),
            links: all_rows(connection, LINKS, ())?,
        })
    }

    /// Returns the tables whose foreign keys begin or end in one of these.
    pub(crate) fn children(&self, is_meant: impl Fn(&str) -> bool) -> BTreeSet<&str> {
        let linked =
            (self.links.iter()).filter(|(child, _, parent, _)| is_meant(child) || is_meant(parent));
        linked.map(|(child, ..)| &**child).collect()
    }

    /// Returns a column, and all that foreign keys tie to it.
    pub(crate) fn tied<'a>(&'a self, first: &'a Column) -> Vec<&'a Column> {
        let is = |one: &Column, table: &str, name: &str| {
            one.table.eq_ignore_ascii_case(table) && one.name.eq_ignore_ascii_case(name)
        };
        let refers = |child: &Column, parent: &Column| {
            (self.links.iter())
                .any(|(table, from, other, to)| is(child, table, from) && is(parent, other, to))
        };
        let (mut all, mut done) = (vec![first], 0);
        while let Some(&one) = all.get(done) {
            let is_new = |other: &&Column| {
                !all.contains(other) && (refers(one, other) || refers(other, one))
            };
            let more = Vec::from_iter(self.columns.iter().filter(is_new));
            all.extend(more);
            done += 1;
        }
        all
    }
}

/// Returns the command that converts columns, for a shell.
pub(crate) fn command(columns: &[&Column]) -> String {
    let word = |column: &&Column| {
        let name = column.to_string();
        match name
            .chars()
            .all(|c| c.is_alphanumeric() || "_.".contains(c))
        {
            true => format!(" {name}"),
            false => format!(" '{}'", name.replace('\'', r"'\''")),
        }
    };
    let words = String::from_iter(columns.iter().map(word));
    format!("quorate convert-times URL{words}")
}
