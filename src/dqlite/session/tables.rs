//! What a session has learned of the tables that it uses, and the queries of the driver's own that ask for it.

use std::collections::HashMap;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::fit::known::Known;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::rewrite::form_lookup::Plans;
use crate::dqlite::session::statements::Statement;
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::Request;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::NextRow;
use crate::sql::{Facts, Keyword, Target, Work, Writes};
use crate::value::ValueRef;
use crate::value::convert::FromRow;
use crate::value::params::ParamsRef;
use crate::value::row::Row;

/// The name of each column, its type, the number of columns in the smallest unique key that has it, and [`Column::keys`].
const TYPES: &str = "WITH parts AS (SELECT list.seq, part.name, \
                     CASE WHEN NOT list.partial THEN (SELECT count(*) FROM pragma_index_info(list.name)) END AS width \
                     FROM pragma_index_list(?1) AS list, pragma_index_info(list.name) AS part \
                     WHERE list.`unique`) \
                     SELECT name, upper(type), (SELECT min(width) FROM parts WHERE parts.name = one.name), \
                     (SELECT ifnull(sum(DISTINCT 1 << seq), 0) FROM parts WHERE parts.name = one.name) \
                     FROM pragma_table_info(?1) AS one";
/// For each column of each foreign key: the key, the parent table, the column, and that of the parent.
pub(super) const FOREIGN_KEYS: &str = "SELECT id, lower(`table`), `from`, \
                            coalesce(`to`, (SELECT name FROM pragma_table_info(`table`) WHERE pk = seq + 1), '') \
                            FROM pragma_foreign_key_list(?1)";

/// How much of a unique key a column is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Key {
    No,
    Part,
    Whole,
}

/// A column of a table.
#[derive(Clone)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) declared: String,
    pub(super) key: Key,
    /// A bit for each unique key that has it, also a partial one, among the first 64 indexes of its table.
    pub(super) keys: i64,
}

impl Column {
    pub(super) fn find<'a>(table: &'a [Column], target: &Target) -> Option<&'a Column> {
        match target {
            Target::At(index) => table.get(*index),
            Target::Named(name) => table
                .iter()
                .find(|column| column.name.eq_ignore_ascii_case(name)),
        }
    }
}

/// A parameter that is written to a column which does not accept every value.
pub(super) struct Guarded {
    pub(super) parameter: usize,
    pub(super) column: Column,
}

/// What a session knows about the tables that it has written to.
#[derive(Default)]
pub(super) struct Tables {
    pub(super) columns: HashMap<String, Vec<Column>>,
    /// The guarded parameters, by the id of the statement. The list of a statement that needs no guard is empty.
    pub(super) statements: HashMap<u32, Vec<Guarded>>,
    pub(super) plans: Plans,
    pub(super) fit: Known,
}

impl Tables {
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
        self.columns.clear();
        self.statements.clear();
        self.plans = Plans::default();
        self.fit = Known::default();
    }
}

impl DqliteSession {
    /// Returns columns of a table. Asks the server unless all are known: the table may be new, or have new columns.
    pub(super) fn find_columns(
        &mut self,
        table: &str,
        targets: &[&Target],
        call: &Call<'_>,
    ) -> Result<Vec<Option<Column>>> {
        let known = columns(
            self.tables.columns.get(table).map_or(&[], Vec::as_slice),
            targets,
        );
        if known.iter().all(Option::is_some) {
            return Ok(known);
        }
        let statement = Statement::plain(TYPES, Kind::QUERY);
        let rows = self.ask_about(table, statement, &[ValueRef::Text(table)], call)?;
        let column = |(name, declared, width, keys): (_, _, Option<i64>, _)| Column {
            name,
            declared,
            keys,
            key: width.map_or(
                Key::No,
                |width| if width == 1 { Key::Whole } else { Key::Part },
            ),
        };
        let all: Vec<_> = rows.into_iter().map(column).collect();
        let found = columns(&all, targets);
        self.tables.columns.insert(table.to_owned(), all);
        Ok(found)
    }

    /// Reading would fix the snapshot of a deferred transaction, whose first write could then not wait for the lock.
    pub(super) fn lock_before_reading(&mut self, writes: bool, call: &Call<'_>) -> Result<()> {
        match writes && self.transaction.is_blank() {
            true => self.take_lock(call),
            false => Ok(()),
        }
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

    /// Runs a query of the driver's own, whose parameters stay NULL, and calls `take` with each row. After an error, no
    /// rows are in progress.
    pub(super) fn each_row(
        &mut self,
        sql: &str,
        call: &Call<'_>,
        mut take: impl FnMut(&Row<'_>) -> Result<()>,
    ) -> Result<()> {
        call.check()?;
        let request = Request::QuerySql {
            db: u64::from(DB),
            sql,
            params: &[],
        };
        let kind = match sql.split_once(' ') {
            Some(("EXPLAIN", _)) => Kind::of(
                sql,
                Facts::own(Keyword::Explain, Writes::Nothing, Work::Read),
            )?,
            Some(("PRAGMA", _)) => Kind::of(sql, Facts::PRAGMA)?,
            _ => Kind::QUERY,
        };
        self.converse(&request, call)?;
        self.begin_rows(kind, None)?;
        let mut taken = Ok(());
        let mut read = || loop {
            match self.step_row()? {
                NextRow::End => return Ok(()),
                NextRow::Wait => self.receive_part(call)?,
                NextRow::Row if taken.is_ok() => {
                    let (columns, cells) = (self.reading.columns(), self.reading.cells());
                    taken = take(&Row::new(columns, cells, self.channel.body()));
                }
                NextRow::Row => {}
            }
        };
        let read = read();
        if self.reading.is_open() {
            self.channel.set_broken();
        }
        self.reading.clear();
        read.and(taken)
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

/// Returns the columns that parameters meet.
pub(super) fn columns(table: &[Column], targets: &[&Target]) -> Vec<Option<Column>> {
    targets
        .iter()
        .map(|one| Column::find(table, one).cloned())
        .collect()
}
