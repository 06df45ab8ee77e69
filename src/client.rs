//! The API of the `postgres` crate, implemented by this driver. Use it to migrate a program from that crate, or for
//! PostgreSQL types that have no [`Value`](crate::Value) variant.
//!
//! A parameter can have any type that implements `ToSql`, and a column any type that implements `FromSql`: enums and
//! composites derived with `postgres-derive`, arrays, ranges, addresses. A program written for `postgres` keeps its
//! calls and its types:
//!
//! ```no_run
//! use quorate::client::Client;
//!
//! # fn main() -> quorate::Result<()> {
//! let mut client = Client::connect("host=localhost user=postgres")?;
//! let name = "Ferris";
//! let data = None::<&[u8]>;
//! client.execute("INSERT INTO person (name, data) VALUES ($1, $2)", &[&name, &data])?;
//! for row in client.query("SELECT id, name, data FROM person", &[])? {
//!     let id: i32 = row.get(0);
//!     let name: &str = row.get(1);
//!     let data: Option<&[u8]> = row.get(2);
//!     println!("found person: {id} {name} {data:?}");
//! }
//! # Ok(()) }
//! ```
//!
//! It runs no async runtime, and works only with PostgreSQL and Picodata.

mod generic;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use postgres_types::{FromSql, Kind, ToSql, Type};

use crate::api::pool::Pool;
pub use crate::client::generic::{GenericClient, Scope};
use crate::connection::copy_streams::{CopyIn, CopyOut};
use crate::connection::notifications::Notifications;
use crate::connection::{Connection, Statement, transaction};
use crate::error::{Error, ErrorKind, Result};
use crate::pool::capabilities::TypedParams;
use crate::pool::driver::Session;
use crate::sql::{Text, TransactionMode};
use crate::value::row::{self, Cell, ColumnIndex, Columns};

/// A connection that is used like a `postgres::Client`.
///
/// It wraps a [`Connection`] or anything that can be used as one, such as the [`Transaction`](crate::Transaction) that
/// [`Pool::transaction`] passes to its closure: `Client::new(transaction)`. Errors are those of this library.
#[derive(Debug)]
pub struct Client<C = Connection> {
    connection: C,
    /// The pool of the one connection. It is dropped after the connection.
    _pool: Option<Pool>,
}

/// A transaction that is used like a `postgres::Transaction`: it is rolled back if it is dropped without
/// [`commit`](Transaction::commit).
pub type Transaction<'c> = Client<transaction::Transaction<'c>>;

/// A nested transaction (a savepoint), which can be rolled back separately. Calling `transaction` on a transaction returns one.
pub type Savepoint<'t> = Client<transaction::Savepoint<'t>>;

impl Client {
    /// Connects with a connection string. There is no second parameter for TLS: the option `sslmode` configures it.
    ///
    /// # Errors
    ///
    /// Same as [`Pool::open`] and [`Pool::acquire`].
    pub fn connect(url: &str) -> Result<Self> {
        let pool = Pool::open(url)?;
        Ok(Client {
            connection: pool.acquire()?,
            _pool: Some(pool),
        })
    }

    /// Begins a transaction.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::begin`].
    pub fn transaction(&mut self) -> Result<Transaction<'_>> {
        let transaction = self.connection.begin(TransactionMode::Configured)?;
        Ok(Client::new(transaction))
    }
}

impl From<Connection> for Client {
    fn from(connection: Connection) -> Self {
        Client::new(connection)
    }
}

impl<'c> Client<transaction::Transaction<'c>> {
    /// Commits the transaction; see [`Transaction::commit`](crate::Transaction::commit).
    ///
    /// # Errors
    ///
    /// With the outcome [`Unknown`](crate::Outcome::Unknown), the transaction was either applied completely or not at all.
    pub fn commit(self) -> Result<()> {
        self.connection.commit()
    }

    /// Rolls back the transaction.
    ///
    /// # Errors
    ///
    /// The error that kept the server from responding. The transaction is rolled back even then.
    pub fn rollback(self) -> Result<()> {
        self.connection.rollback()
    }

    /// Begins a nested transaction (a savepoint), which can be rolled back separately.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::exec`].
    pub fn transaction(&mut self) -> Result<Savepoint<'_>> {
        self.connection.savepoint().map(Client::new)
    }
}

impl Client<transaction::Savepoint<'_>> {
    /// Releases the savepoint. Its changes remain part of the enclosing transaction.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::exec`].
    pub fn commit(self) -> Result<()> {
        self.connection.release()
    }

    /// Rolls back the changes made since the savepoint.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::exec`].
    pub fn rollback(self) -> Result<()> {
        self.connection.rollback()
    }
}

impl<C: AsMut<Connection>> AsMut<Connection> for Client<C> {
    fn as_mut(&mut self) -> &mut Connection {
        self.connection.as_mut()
    }
}

impl<C: AsMut<Connection>> Client<C> {
    /// Wraps an existing connection in a `Client`.
    pub fn new(connection: C) -> Self {
        Client {
            connection,
            _pool: None,
        }
    }

    /// Begins a `COPY … FROM STDIN`, and returns a writer for its data.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::copy_in`].
    pub fn copy_in<S: AsRef<str> + ?Sized>(&mut self, sql: &S) -> Result<CopyIn<'_>> {
        self.connection.as_mut().copy_in(sql)
    }

    /// Begins a `COPY … TO STDOUT`, and returns a reader for its data.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::copy_out`].
    pub fn copy_out<S: AsRef<str> + ?Sized>(&mut self, sql: &S) -> Result<CopyOut<'_>> {
        self.connection.as_mut().copy_out(sql)
    }

    /// Returns the notifications of LISTEN; see [`Connection::wait_for_notification`].
    pub fn notifications(&mut self) -> Notifications<'_> {
        self.connection.as_mut().notifications()
    }

    /// Runs a statement and returns the number of rows that it has changed or selected.
    ///
    /// # Errors
    ///
    /// The server's error, or the error that kept the statement from reaching the server. [`ErrorKind::Misuse`] names
    /// a parameter whose type the statement does not accept.
    pub fn execute<S: AsRef<str> + ?Sized>(
        &mut self,
        sql: &S,
        params: &[&(dyn ToSql + Sync)],
    ) -> Result<u64> {
        let (connection, sql) = (self.connection.as_mut(), &Text::new(sql.as_ref()));
        if connection.has_lost_transaction() && params.is_empty() {
            // A rollback ends it without a session, and all else fails.
            return connection.execute(sql.as_str(), ());
        }
        let done = connection.reported(sql, None, |connection| {
            connection.run(sql, |session, call| {
                typed(session)?.exec_own(sql, params, call)
            })
        })?;
        Ok(done.rows_affected)
    }

    /// Runs a statement and returns its rows, all of them in memory. [`Connection::query`] returns them as they
    /// arrive.
    ///
    /// # Errors
    ///
    /// Same as [`execute`](Client::execute).
    pub fn query<S: AsRef<str> + ?Sized>(
        &mut self,
        sql: &S,
        params: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>> {
        let (connection, sql) = (self.connection.as_mut(), &Text::new(sql.as_ref()));
        connection.report_begin(sql, None);
        if let Some(ended) = connection.query_after_loss(sql) {
            return ended.and_then(|()| connection.close_rows().map(|()| Vec::new()));
        }
        let types = connection.start_reading(sql, |session, call| {
            typed(session)?.query_own(sql, params, call)
        });
        connection.report_rows(types.as_ref().err());
        let types = types?;
        let mut all = Vec::new();
        while connection.advance()? {
            all.push(Row::copy(connection.row(), &types));
        }
        Ok(all)
    }

    /// Runs a statement that returns one row, and returns that row.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::NoRows`] if there is none. Otherwise the same as [`query_opt`](Client::query_opt).
    pub fn query_one<S: AsRef<str> + ?Sized>(
        &mut self,
        sql: &S,
        params: &[&(dyn ToSql + Sync)],
    ) -> Result<Row> {
        let row = self.query_opt(sql, params)?;
        row.ok_or_else(|| self.connection.as_mut().no_row())
    }

    /// Runs a statement that returns at most one row, and returns that row.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`] if there are more. Otherwise the same as [`execute`](Client::execute).
    pub fn query_opt<S: AsRef<str> + ?Sized>(
        &mut self,
        sql: &S,
        params: &[&(dyn ToSql + Sync)],
    ) -> Result<Option<Row>> {
        let mut rows = self.query(sql, params)?;
        let row = rows.pop();
        if rows.is_empty() {
            return Ok(row);
        }
        let text = format!("the query returned {} rows, not one", rows.len() + 1);
        // It has run, as it has if there is no row, and may have written.
        let outcome = self.connection.as_mut().no_row().outcome();
        Err(Error::new(ErrorKind::Conversion, text).with_outcome(outcome))
    }

    /// Runs statements without parameters, separated by `;`.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::exec`].
    pub fn batch_execute(&mut self, sql: &str) -> Result<()> {
        self.connection.as_mut().exec(sql, ()).map(drop)
    }

    /// Prepares a statement, which can then be used in place of its SQL string; see [`Connection::prepare`].
    ///
    /// # Errors
    ///
    /// The error that the server reports for this statement.
    pub fn prepare(&mut self, sql: &str) -> Result<Statement> {
        self.connection.as_mut().prepare(sql)
    }
}

/// A row of a [`Client`], whose columns can be read as any type that implements `FromSql`. It owns its values, in the
/// form in which the server sent them.
#[derive(Clone)]
pub struct Row {
    columns: Columns,
    types: Arc<[Type]>,
    /// The position of each value in `data`; `None` for NULL.
    places: Box<[Option<Range<usize>>]>,
    data: Box<[u8]>,
}

impl Row {
    /// Copies a row whose columns have these types and were requested as bytes.
    fn copy(row: row::Row<'_>, types: &Arc<[Type]>) -> Self {
        let mut data = Vec::new();
        let places = (0..row.len()).map(|index| match row.cell(index) {
            Some(Cell::Blob(span)) => {
                let start = data.len();
                data.extend_from_slice(row.span(span));
                Some(start..data.len())
            }
            _ => None,
        });
        Row {
            columns: row.columns().clone(),
            types: Arc::clone(types),
            places: places.collect(),
            data: data.into(),
        }
    }

    /// Returns the columns of the result set.
    pub fn columns(&self) -> &Columns {
        &self.columns
    }

    /// Returns the number of columns.
    pub fn len(&self) -> usize {
        self.places.len()
    }

    /// Reports whether the row has no columns.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Returns the value of the column at `index`, which is a number from 0 or a name.
    ///
    /// # Panics
    ///
    /// If [`try_get`](Row::try_get) returns an error, like `postgres::Row::get`.
    #[track_caller]
    pub fn get<'a, I: ColumnIndex, T: FromSql<'a>>(&'a self, index: I) -> T {
        match self.try_get(index) {
            Ok(value) => value,
            Err(error) => panic!("{error}"),
        }
    }

    /// Returns the value of the column at `index`, which is a number from 0 or a name.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`] if the column does not exist, or if `T` cannot be read from it.
    pub fn try_get<'a, I: ColumnIndex, T: FromSql<'a>>(&'a self, index: I) -> Result<T> {
        let index = index.index(&self.columns)?;
        self.read(index).map_err(|error| {
            let name = self.columns.name(index).unwrap_or("?");
            error.context(format_args!("column {index} ({name:?})"))
        })
    }

    fn read<'a, T: FromSql<'a>>(&'a self, index: usize) -> Result<T> {
        let kind = self.types.get(index).unwrap_or(&Type::UNKNOWN);
        let Some(accepted) = accepted::<T>(kind) else {
            let text = format!(
                "{} cannot be read from the type {kind}",
                std::any::type_name::<T>()
            );
            return Err(Error::new(ErrorKind::Conversion, text));
        };
        let place = self.places.get(index).cloned().flatten();
        let bytes = place.and_then(|place| self.data.get(place));
        T::from_sql_nullable(accepted, bytes).map_err(|error| {
            Error::new(ErrorKind::Conversion, error.to_string()).with_source(error)
        })
    }
}

/// Returns the type that `T` is read from: `kind` itself, or the type beneath a domain.
fn accepted<'a, T: FromSql<'a>>(kind: &Type) -> Option<&Type> {
    match kind.kind() {
        _ if T::accepts(kind) => Some(kind),
        Kind::Domain(inner) => accepted::<T>(inner),
        _ => None,
    }
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.columns.names();
        f.debug_struct("Row")
            .field("columns", &names.collect::<Vec<_>>())
            .finish_non_exhaustive()
    }
}

fn typed(session: &mut dyn Session) -> Result<&mut dyn TypedParams> {
    session.typed_params().ok_or_else(|| {
        let text = "values of the postgres crate work only with PostgreSQL, and with Picodata without \
                    consistency=linearizable; use the methods of Connection instead";
        Error::new(ErrorKind::Unsupported, text)
    })
}
