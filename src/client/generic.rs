//! One function for a client, a transaction and a savepoint.

use postgres_types::ToSql;

use crate::client::{Client, Row};
use crate::connection::copy_streams::{CopyIn, CopyOut};
use crate::connection::transaction::{Savepoint, Transaction};
use crate::connection::{Connection, Statement};
use crate::error::Result;
use crate::sql::TransactionMode;

type Values<'a> = &'a [&'a (dyn ToSql + Sync)];

/// The calls of any [`Client`], like `postgres::GenericClient`. Each has the errors of the method of that name.
///
/// ```no_run
/// use quorate::client::{Client, GenericClient};
///
/// fn count(client: &mut impl GenericClient) -> quorate::Result<i64> {
///     client.query_one("SELECT count(*) FROM person", &[])?.try_get(0)
/// }
///
/// # fn main() -> quorate::Result<()> {
/// let pool = quorate::Pool::open("postgres://app@localhost/shop")?;
/// let mut client = Client::from(pool.acquire()?);
/// count(&mut client)?;
/// count(&mut client.transaction()?)?;
/// # Ok(()) }
/// ```
pub trait GenericClient: AsMut<Connection> {
    /// Like [`Client::execute`].
    fn execute<S: AsRef<str> + ?Sized>(&mut self, sql: &S, params: Values<'_>) -> Result<u64> {
        Client::new(self.as_mut()).execute(sql, params)
    }

    /// Like [`Client::query`].
    fn query<S: AsRef<str> + ?Sized>(&mut self, sql: &S, params: Values<'_>) -> Result<Vec<Row>> {
        Client::new(self.as_mut()).query(sql, params)
    }

    /// Like [`Client::query_one`].
    fn query_one<S: AsRef<str> + ?Sized>(&mut self, sql: &S, params: Values<'_>) -> Result<Row> {
        Client::new(self.as_mut()).query_one(sql, params)
    }

    /// Like [`Client::query_opt`].
    fn query_opt<S: AsRef<str> + ?Sized>(
        &mut self,
        sql: &S,
        params: Values<'_>,
    ) -> Result<Option<Row>> {
        Client::new(self.as_mut()).query_opt(sql, params)
    }

    /// Like [`Client::batch_execute`].
    fn batch_execute(&mut self, sql: &str) -> Result<()> {
        Client::new(self.as_mut()).batch_execute(sql)
    }

    /// Like [`Client::prepare`].
    fn prepare(&mut self, sql: &str) -> Result<Statement> {
        self.as_mut().prepare(sql)
    }

    /// Like [`Client::copy_in`].
    fn copy_in<S: AsRef<str> + ?Sized>(&mut self, sql: &S) -> Result<CopyIn<'_>> {
        self.as_mut().copy_in(sql)
    }

    /// Like [`Client::copy_out`].
    fn copy_out<S: AsRef<str> + ?Sized>(&mut self, sql: &S) -> Result<CopyOut<'_>> {
        self.as_mut().copy_out(sql)
    }

    /// Begins a transaction, or sets a savepoint if one is open.
    fn transaction(&mut self) -> Result<Client<Scope<'_>>> {
        let connection = self.as_mut();
        Ok(Client::new(Scope(match connection.in_transaction() {
            true => Level::Inner(Savepoint::innermost(connection)?),
            false => Level::Outer(connection.begin(TransactionMode::Configured)?),
        })))
    }
}

impl<C: AsMut<Connection>> GenericClient for Client<C> {}

/// The transaction or the savepoint of [`GenericClient::transaction`]. It is rolled back if it is dropped without `commit`.
#[derive(Debug)]
pub struct Scope<'c>(Level<'c>);

#[derive(Debug)]
enum Level<'c> {
    Outer(Transaction<'c>),
    Inner(Savepoint<'c>),
}

impl AsMut<Connection> for Scope<'_> {
    fn as_mut(&mut self) -> &mut Connection {
        match &mut self.0 {
            Level::Outer(transaction) => transaction,
            Level::Inner(savepoint) => savepoint,
        }
    }
}

impl Client<Scope<'_>> {
    /// Commits the transaction, or releases the savepoint.
    ///
    /// # Errors
    ///
    /// Same as [`Transaction::commit`].
    pub fn commit(self) -> Result<()> {
        match self.connection.0 {
            Level::Outer(transaction) => transaction.commit(),
            Level::Inner(savepoint) => savepoint.release(),
        }
    }

    /// Undoes the changes since it began.
    ///
    /// # Errors
    ///
    /// Same as [`Transaction::rollback`].
    pub fn rollback(self) -> Result<()> {
        match self.connection.0 {
            Level::Outer(transaction) => transaction.rollback(),
            Level::Inner(savepoint) => savepoint.rollback(),
        }
    }
}
