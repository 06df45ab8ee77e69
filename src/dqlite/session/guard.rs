//! Values that would crash the server. They are refused before they are sent.
//!
//! dqlite asserts that a column declared BOOLEAN holds integers, and that a column declared DATE, DATETIME or
//! TIMESTAMP holds integers and texts (1.11.1 and 1.18.6). SQLite stores any other value as well, and the next SELECT
//! of the column crashes a server that another library runs, and then the next leader. Each session therefore reads the declared types of a
//! table once, when it first writes a value into it that could do harm.

use std::collections::HashMap;
use std::sync::Arc;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::form_lookup::Lookup;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::statements::Statement;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::NextRow;
use crate::sql::{Fate, Target, Wrapping, Writes};
use crate::value::ValueRef;
use crate::value::convert::FromRow;
use crate::value::params::ParamsRef;
use crate::value::row::Row;

/// The name of each column, its type, and the number of columns in the smallest unique key that has it.
const TYPES: &str = "SELECT name, upper(type), (SELECT min((SELECT count(*) FROM pragma_index_info(list.name))) \
                     FROM pragma_index_list(?1) AS list, pragma_index_info(list.name) AS part \
                     WHERE list.`unique` AND NOT list.partial AND part.name = one.name) FROM pragma_table_info(?1) AS one";

/// How much of a unique key a column is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Key {
    No,
    Part,
    Whole,
}

/// The values that dqlite expects in a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Holds {
    Anything,
    Integers,
    IntegersAndTexts,
}

/// A column of a table.
#[derive(Clone)]
pub(super) struct Column {
    pub(super) name: String,
    declared: String,
    pub(super) key: Key,
}

/// A parameter that is written to a column which does not accept every value.
struct Guarded {
    parameter: usize,
    column: Column,
}

/// What a session knows about the tables that it has written to.
#[derive(Default)]
pub(super) struct Guards {
    tables: HashMap<String, Vec<Column>>,
    /// The guarded parameters, by the id of the statement. The list of a statement that needs no guard is empty.
    statements: HashMap<u32, Vec<Guarded>>,
    /// Where the UUIDs and times of a statement are looked up, by its hash.
    pub(super) lookups: HashMap<u64, Arc<[Lookup]>>,
}

impl Guards {
    /// Forgets a statement's parameters, because the server has assigned its id, perhaps for the second time.
    pub(super) fn forget(&mut self, statement: u32) {
        self.statements.remove(&statement);
    }

    /// Reports whether a statement is known to write only to columns that accept every value.
    pub(super) fn needs_no_guard(&self, statement: u32) -> bool {
        self.statements.get(&statement).is_some_and(Vec::is_empty)
    }

    /// Forgets everything, because the schema may have changed.
    pub(super) fn clear(&mut self) {
        self.tables.clear();
        self.statements.clear();
        self.lookups.clear();
    }
}

impl DqliteSession {
    /// Fails if a parameter would crash the server when it is read back, or a write would go to an attached database.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`], which names the parameter, the column and the values that the column accepts.
    #[inline]
    pub(super) fn check_values(
        &mut self,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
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
        let known = id.and_then(|id| self.guards.statements.get(&id));
        let found = match known {
            Some(guarded) => find_crashing_value(statement, guarded, params)?,
            None => {
                let Some(guarded) = self.guarded(sql, call)? else {
                    return Ok(());
                };
                let found = find_crashing_value(statement, &guarded, params)?;
                if let Some(id) = id {
                    self.guards.statements.insert(id, guarded);
                }
                found
            }
        };
        if found.is_none() {
            return Ok(());
        }
        // Another session may have changed the table since its types were read.
        self.guards.clear();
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
        let columns = match self.guards.tables.get(table) {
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

    /// Returns columns of a table. Asks the server unless all are known: the table may be new, or have new columns.
    pub(super) fn find_columns(
        &mut self,
        table: &str,
        targets: &[&Target],
        call: &Call<'_>,
    ) -> Result<Vec<Option<Column>>> {
        let known = columns(
            self.guards.tables.get(table).map_or(&[], Vec::as_slice),
            targets,
        );
        if known.iter().all(Option::is_some) {
            return Ok(known);
        }
        let statement = Statement::plain(TYPES, Kind::QUERY);
        let rows = self.ask_about(table, statement, &[ValueRef::Text(table)], call)?;
        let column = |(name, declared, width): (_, _, Option<i64>)| Column {
            name,
            declared,
            key: width.map_or(
                Key::No,
                |width| if width == 1 { Key::Whole } else { Key::Part },
            ),
        };
        let all: Vec<_> = rows.into_iter().map(column).collect();
        let found = columns(&all, targets);
        self.guards.tables.insert(table.to_owned(), all);
        Ok(found)
    }

    /// Like [`ask_about`](Self::ask_about), for a query that is worth preparing.
    pub(super) fn ask_often<T: for<'r> FromRow<'r>>(
        &mut self,
        table: &str,
        sql: &str,
        params: &[ValueRef<'_>],
        call: &Call<'_>,
    ) -> Result<Vec<T>> {
        let mut statement = Statement::plain(sql, Kind::QUERY);
        statement.id = self.statements.get(sql).map(|one| one.id);
        if statement.id.is_none() && self.statements.size() > 1 {
            match self.prepare_text(sql, Kind::QUERY, call) {
                Ok(prepared) => statement.id = Some(prepared.id),
                Err(error) => return self.unanswered(table, error),
            }
        }
        self.ask_about(table, statement, params, call)
    }

    /// Returns the rows of a query about a table, or none if the server refuses it.
    pub(super) fn ask_about<T: for<'r> FromRow<'r>>(
        &mut self,
        table: &str,
        mut statement: Statement<'_>,
        params: &[ValueRef<'_>],
        call: &Call<'_>,
    ) -> Result<Vec<T>> {
        statement.parameters = params.len();
        let asked = self.query_statement(&statement, ParamsRef::Positional(params), call);
        let mut rows = Vec::new();
        let read = asked.and_then(|()| {
            loop {
                match self.step_row()? {
                    NextRow::End => return Ok(()),
                    NextRow::Wait => self.receive_part(call)?,
                    NextRow::Row => {
                        let (columns_read, cells) = (self.reading.columns(), self.reading.cells());
                        let row = Row::new(columns_read, cells, self.channel.body());
                        rows.extend(T::from_row(&row));
                    }
                }
            }
        });
        read.map_or_else(|error| self.unanswered(table, error), |()| Ok(rows))
    }

    fn unanswered<T>(&self, table: &str, error: Error) -> Result<Vec<T>> {
        use ErrorKind::{Busy, Cancelled, NotLeader, Timeout};
        if self.channel.is_broken()
            || matches!(error.kind(), Busy | Cancelled | NotLeader | Timeout)
        {
            // The statement itself has not been sent.
            return Err(as_not_sent(error));
        }
        self.logger.debug(format_args!(
            "{}: the values for {table} are not checked: {error}",
            self.address
        ));
        Ok(Vec::new())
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
pub(super) fn may_crash_server(params: ParamsRef<'_>) -> bool {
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

/// Returns the columns that parameters meet.
fn columns(table: &[Column], targets: &[&Target]) -> Vec<Option<Column>> {
    let find = |target: &&Target| match target {
        Target::At(index) => table.get(*index),
        Target::Named(name) => table
            .iter()
            .find(|column| column.name.eq_ignore_ascii_case(name)),
    };
    targets.iter().map(|one| find(one).cloned()).collect()
}
