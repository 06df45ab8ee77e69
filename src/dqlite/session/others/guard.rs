//! Values that would crash the server. They are refused before they are sent.
//!
//! dqlite asserts that a column declared BOOLEAN holds integers, and that a column declared DATE, DATETIME or
//! TIMESTAMP holds integers and texts (1.11.1 and 1.18.6). SQLite stores any other value as well, and the next SELECT
//! of the column crashes a server that another library runs, and then the next leader. Each session therefore reads the declared types of a
//! table once, when it first writes a value into it that could do harm.

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::statements::Statement;
use crate::dqlite::session::tables::{Guarded, columns};
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::sql::{Fate, Wrapping, Writes};
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

/// The values that dqlite expects in a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Holds {
    Anything,
    Integers,
    IntegersAndTexts,
}

impl DqliteSession {
    /// Fails if a parameter would crash the server when it is read back, or a write would go to an attached database.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`], which names the parameter, the column and the values that the column accepts.
    #[inline]
    pub(in crate::dqlite::session) fn guard_values(
        &mut self,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        self.assert_other();
        let kind = statement.kind;
        if self.setup.has_attached()
            && kind.facts.writes != Writes::Nothing
            && !kind.pragma
            && !kind.facts.has_several()
        {
            self.check_attached(&statement.sql, call)?;
        }
        if !kind.has_counts()
            || kind.facts.has_several()
            || params.is_empty()
            || !may_crash_server(params)
        {
            return Ok(());
        }
        self.check_written(statement, params, call)
    }

    fn check_written(
        &mut self,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        let (sql, id) = (&*statement.sql, statement.id);
        let known = id.and_then(|id| self.tables.statements.get(&id));
        let found = match known {
            Some(guarded) => find_crashing_value(statement, guarded, params)?,
            None => {
                let Some(guarded) = self.guarded(sql, call)? else {
                    return Ok(());
                };
                let found = find_crashing_value(statement, &guarded, params)?;
                if let Some(id) = id {
                    self.tables.statements.insert(id, guarded);
                }
                found
            }
        };
        if found.is_none() {
            return Ok(());
        }
        // Another session may have changed the table since its types were read.
        self.tables.clear();
        let guarded = self.guarded(sql, call)?.unwrap_or_default();
        find_crashing_value(statement, &guarded, params)?.map_or(Ok(()), Err)
    }

    /// Returns the parameters of a statement that are written to columns which do not accept every value, or `None`
    /// if the server must not be asked now.
    fn guarded(&mut self, sql: &str, call: &Call<'_>) -> Result<Option<Vec<Guarded>>> {
        let scanned = self.texts.get(sql);
        // Only the server knows the value of an expression, and whether a query has a row.
        let written = scanned.flows().iter().filter(|flow| {
            flow.path.fate == Fate::Stored
                && flow.path.wrapping <= Wrapping::Parentheses
                && !flow.path.is_selected
        });
        let written: Vec<_> = written
            .filter_map(|flow| Some((flow.index, flow.path.columns.first()?)))
            .collect();
        let Some((_, (Some(table), _))) = written.first() else {
            return Ok(Some(Vec::new()));
        };
        let targets: Vec<_> = written.iter().map(|(_, (_, target))| target).collect();
        // Reading within a deferred transaction would fix its snapshot, and its first write could fail for that reason.
        let columns = match self.tables.columns.get(table) {
            _ if !self.transaction.is_open() || self.transaction.holds_lock() => {
                self.find_columns(table, &targets, call)?
            }
            Some(known) => columns(known, &targets),
            None => return Ok(None),
        };
        let guarded = written
            .iter()
            .zip(columns)
            .filter_map(|(&(parameter, _), column)| {
                let column = column.filter(|one| holds(&one.declared) != Holds::Anything)?;
                Some(Guarded { parameter, column })
            });
        Ok(Some(guarded.collect()))
    }
}

/// Returns what dqlite asserts of a column with this declared type, which is compared as a whole.
fn holds(declared: &str) -> Holds {
    match declared {
        "BOOLEAN" => Holds::Integers,
        "DATE" | "DATETIME" | "TIMESTAMP" => Holds::IntegersAndTexts,
        _ => Holds::Anything,
    }
}

/// Reports whether any of the values is one that some columns do not accept.
pub(in crate::dqlite::session) fn may_crash_server(params: ParamsRef<'_>) -> bool {
    params.any(|value| !matches!(value, ValueRef::Null | ValueRef::Bool(_) | ValueRef::Int(_)))
}

/// Returns the error of the first value that its column does not accept.
fn find_crashing_value(
    statement: &Statement<'_>,
    guarded: &[Guarded],
    params: ParamsRef<'_>,
) -> Result<Option<Error>> {
    if guarded.is_empty() {
        return Ok(None);
    }
    statement.bind(params, |values| {
        let found = guarded.iter().find(|one| {
            let value = values.get(one.parameter);
            value.is_some_and(|value| !fits(holds(&one.column.declared), value))
        });
        Ok(found.map(|one| {
            let takes = match holds(&one.column.declared) {
                Holds::Integers => "a boolean or an integer",
                _ => "a timestamp, a string or an integer",
            };
            Error::new(
                ErrorKind::Conversion,
                format!(
                    "parameter {}: the column {} is declared {}, and a value that is not an integer{} crashes the dqlite server when it is \
                     read; give {takes}",
                    one.parameter + 1,
                    one.column.name,
                    one.column.declared,
                    if holds(&one.column.declared) == Holds::Integers { "" } else { " or a string" },
                ),
            )
        }))
    })
}

/// Reports whether a column accepts a value in the form in which SQLite stores it there. In these columns, a text
/// that is a number becomes a number, and a number that is an integer becomes an integer
/// (<https://sqlite.org/datatype3.html>, "Type Affinity").
fn fits(holds: Holds, value: &ValueRef<'_>) -> bool {
    let texts = holds != Holds::Integers;
    match value {
        ValueRef::Null | ValueRef::Bool(_) | ValueRef::Int(_) => true,
        ValueRef::Float(number) => number.is_nan() || is_integer(*number),
        ValueRef::Text(text)
        | ValueRef::Decimal(text)
        | ValueRef::Json(text)
        | ValueRef::Typed(_, text) => as_number(text).map_or(texts, is_integer),
        ValueRef::Timestamp(_) | ValueRef::Date(_) | ValueRef::Uuid(_) => texts,
        ValueRef::Blob(_) => false,
    }
}

fn is_integer(number: f64) -> bool {
    // SQLite keeps larger numbers as floats.
    number.fract() == 0.0 && number.abs() < 9.2e18
}

/// Returns the number that SQLite converts a text to.
fn as_number(text: &str) -> Option<f64> {
    let text = text.trim_matches([' ', '\t', '\n', '\r', '\x0b', '\x0c']);
    let is_number = |c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '.' | 'e' | 'E');
    text.chars().all(is_number).then(|| text.parse().ok())?
}
