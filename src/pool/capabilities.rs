//! The traits for what only one database has. A [`Backend`](crate::pool::driver::Backend) or a [`Session`] returns those
//! that it implements.

use std::sync::Arc;

use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::net::single_flight::SingleFlight;
use crate::pool::driver::{ExecResult, Session};
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

/// A backend whose calls may be spread over several servers, as Picodata's are.
pub(crate) trait Instances {
    /// Reports whether the servers may be restarting, so that a call that failed with this error tries all of them
    /// again. Never blocks.
    fn may_return(&self, error: &Error) -> bool;

    /// Ensures that the members of the cluster are known, if calls are spread over them. May block until `call` ends.
    fn discover(&self, call: &Call<'_>) -> Result<()>;

    /// Returns an error if the pool must not open a connection that no call has asked for. Never blocks.
    fn check_background(&self) -> Result<()>;

    /// Returns the reason why rows may be moving from one server to another, or why this is not known yet; `None` if
    /// no rows are moving. May block until `call` ends.
    fn rebalancing_reason(&self, call: &Call<'_>) -> Result<Option<Error>>;

    /// Returns the sharding of the tables.
    fn sharding(&self) -> &dyn ShardingSource;
}

/// What a database reports about where the rows of its tables are stored.
pub(crate) trait ShardingSource: Send + Sync {
    /// Returns the single flight that lets one thread read at a time.
    fn reading(&self) -> &SingleFlight;

    /// Returns the sharding of a table if it has been read. Never blocks.
    fn known(&self, table: &str) -> Option<Arc<dyn TableSharding>>;

    /// Reads the sharding of a table. Blocks until `call` ends at the latest.
    fn read_table(
        &self,
        table: &str,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Arc<dyn TableSharding>>;
}

/// How the rows of one table are spread over the buckets of its tier. It never changes: reading the table again makes
/// a new one. No method blocks.
pub(crate) trait TableSharding: Send + Sync {
    fn table(&self) -> &str;

    fn tier(&self) -> &str;

    /// Returns the columns that the bucket is computed from.
    fn columns(&self) -> &[String];

    /// Returns the bucket, from 1 to the number of buckets, of a row with these values in the columns. An error names
    /// the column.
    fn bucket(&self, params: ParamsRef<'_>) -> Result<u64>;
}

/// A session with SQLite, whose database has one write lock.
pub(crate) trait SingleWriter {
    /// Reports whether `sql` would take the only write lock of the database, while no transaction is open.
    fn needs_write_lock(&mut self, sql: &str) -> bool;

    /// Returns for how long a statement that meets the lock is retried.
    fn busy_timeout(&self) -> std::time::Duration;

    /// Reports whether a savepoint opened the transaction, so that releasing it commits.
    fn was_begun_by_savepoint(&self) -> bool;
}

/// A session that can send BEGIN with the first statement of the transaction, as PostgreSQL's can.
pub(crate) trait DeferredBegin {
    /// Reports whether a transaction can be begun by [`begin_with`](DeferredBegin::begin_with) later, instead of now.
    fn may_begin_later(&self) -> bool;

    /// Begins a transaction in the same round trip as the next call, which must run `sql`. Returns false if that is not
    /// possible. If the server cannot begin the transaction, it does not run the statement.
    fn begin_with(&mut self, sql: &str) -> bool;

    /// Ends the effect of [`begin_with`](DeferredBegin::begin_with), and returns what became of the transaction.
    fn end_begin(&mut self) -> BeginStatus;
}

/// What became of a transaction that was to begin with a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BeginStatus {
    /// Nothing was sent, and the session can be used.
    Unsent,
    /// It is open on the server, though it may have failed.
    Open,
    /// The server has no such transaction, or it is not known whether it has.
    Lost,
}

/// A session whose server describes the types of parameters, as PostgreSQL and Picodata do.
pub(crate) trait TypedParams {
    /// Like [`exec`](Session::exec), for one statement.
    #[cfg(feature = "postgres")]
    fn exec_own(&mut self, sql: &str, params: OwnParams<'_>, call: &Call<'_>)
    -> Result<ExecResult>;

    /// Like [`query`](Session::query). All columns are blobs with the bytes that the server sent; their types are
    /// returned.
    #[cfg(feature = "postgres")]
    fn query_own(
        &mut self,
        sql: &str,
        params: OwnParams<'_>,
        call: &Call<'_>,
    ) -> Result<Arc<[postgres_types::Type]>>;

    /// Runs one statement once with each set of parameters. An error undoes all of them. Returns `None` if the server
    /// does not support this; nothing was run then.
    fn exec_each(
        &mut self,
        sql: &str,
        sets: &[&[ValueRef<'_>]],
        call: &Call<'_>,
    ) -> Result<Option<ExecResult>>;
}

/// Parameters of types that encode themselves, once the server has reported the type of each.
#[cfg(feature = "postgres")]
pub(crate) type OwnParams<'a> = &'a [&'a (dyn postgres_types::ToSql + Sync)];
