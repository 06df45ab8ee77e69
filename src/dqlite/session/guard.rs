//! Values that would crash the server. They are refused before they are sent.
//!
//! dqlite asserts that a column declared BOOLEAN holds integers, and that a column declared DATE, DATETIME or
//! TIMESTAMP holds integers and texts (1.11.1 and 1.18.6). SQLite stores any other value as well, and the next SELECT
//! of the column crashes a server that another library runs, and then the next leader. Each session therefore reads the declared types of a
//! table once, when it first writes a value into it that could do harm.

use std::collections::HashMap;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::known_forms::StoredForms;
use crate::dqlite::session::statements::Statement;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::NextRow;
use crate::sql::{self, Target, Writes};
use crate::value::ValueRef;
use crate::value::convert::FromRow;
use crate::value::params::ParamsRef;
use crate::value::row::Row;

const TYPES: &str = "SELECT name, upper(type), cid IN (SELECT min(part.cid) FROM pragma_index_list(?1) AS list, \
                     pragma_index_info(list.name) AS part WHERE list.`unique` AND NOT list.partial GROUP BY list.name \
                     HAVING count(*) = 1) FROM pragma_table_info(?1)";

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
    /// Whether it is unique by itself.
    pub(super) is_key: bool,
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
    pub(super) forms: StoredForms,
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
        self.forms = StoredForms::default();
    }
}

impl DqliteSession {
    /// Fails if a parameter would crash the server when it is read back or miss its row, or a write would go to an attached database.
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
        self.guards.forms.begin_call();
        self.check_item(statement, params, statement.kind.has_counts(), call)
    }

    /// Like [`check_values`](Self::check_values), for a statement of a call that `writes` or not.
    #[inline]
    pub(super) fn check_item(
        &mut self,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
        writes: bool,
        call: &Call<'_>,
    ) -> Result<()> {
        let kind = statement.kind;
        if !kind.facts.is_own && !self.guards.forms.is_settled(statement, params) {
            statement.bind(params, |values| {
                self.check_forms(statement, values, writes, call)
            })?;
        }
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
        let Some(written) = sql::written(sql) else {
            return Ok(Some(Vec::new()));
        };
        let known = self.guards.tables.get(&written.table);
        let has_all = known.is_some_and(|table| {
            let mut targets = written.columns.iter().map(|(_, target)| target);
            targets.all(|target| column(table, target).is_some())
        });
        let is_known = known.is_some();
        // Reading within a deferred transaction would fix its snapshot, and its first write could fail for that reason.
        let may_read = !self.transaction.is_open() || self.transaction.holds_lock();
        if !may_read && !is_known {
            return Ok(None);
        }
        // The table may be new, or have new columns.
        if may_read && !has_all {
            let columns = self.columns_of(&written.table, call)?;
            self.guards.tables.insert(written.table.clone(), columns);
        }
        let table = self.guards.tables.get(&written.table);
        let table = table.map_or(&[][..], Vec::as_slice);
        let mut guarded = Vec::new();
        for (parameter, target) in written.columns {
            if let Some(column) = column(table, &target)
                && holds(&column.declared) != Holds::Anything
            {
                guarded.push(Guarded {
                    parameter,
                    column: column.clone(),
                });
            }
        }
        Ok(Some(guarded))
    }

    /// Returns the columns of a table, or none if the server does not tell them.
    fn columns_of(&mut self, table: &str, call: &Call<'_>) -> Result<Vec<Column>> {
        let rows = self.ask_about(table, TYPES, &[ValueRef::Text(table)], call)?;
        let column = |(name, declared, is_key)| Column {
            name,
            declared,
            is_key,
        };
        Ok(rows.into_iter().map(column).collect())
    }

    /// Returns a column of a table. Asks the server if it is not known.
    pub(super) fn find_column(
        &mut self,
        table: &str,
        target: &Target,
        call: &Call<'_>,
    ) -> Result<Option<Column>> {
        if let Some(known) = self
            .guards
            .tables
            .get(table)
            .and_then(|all| column(all, target))
        {
            return Ok(Some(known.clone()));
        }
        let all = self.columns_of(table, call)?;
        let found = column(&all, target).cloned();
        self.guards.tables.insert(table.to_owned(), all);
        Ok(found)
    }

    /// Returns the rows of a query about a table, or none if the server refuses it.
    pub(super) fn ask_about<T: for<'r> FromRow<'r>>(
        &mut self,
        table: &str,
        sql: &str,
        params: &[ValueRef<'_>],
        call: &Call<'_>,
    ) -> Result<Vec<T>> {
        let mut statement = Statement::plain(sql, Kind::QUERY);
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
        match read {
            Ok(()) => Ok(rows),
            // The statement itself has not been sent.
            Err(error) if self.channel.is_broken() || error.kind() == ErrorKind::NotLeader => {
                Err(as_not_sent(error))
            }
            Err(error) => {
                self.logger.debug(format_args!(
                    "{}: the types of {table} are not known: {error}",
                    self.address
                ));
                Ok(Vec::new())
            }
        }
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
    let harms = |value: &ValueRef<'_>| {
        !matches!(value, ValueRef::Null | ValueRef::Bool(_) | ValueRef::Int(_))
    };
    match params {
        ParamsRef::Positional(values) => values.iter().any(harms),
        ParamsRef::Named(named) => named.iter().any(|(_, value)| harms(value)),
    }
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

/// Returns the column to which a parameter is written.
fn column<'t>(table: &'t [Column], target: &Target) -> Option<&'t Column> {
    match target {
        Target::At(index) => table.get(*index),
        Target::Named(name) => table
            .iter()
            .find(|column| column.name.eq_ignore_ascii_case(name)),
    }
}
