//! The traits that a database implements: how an endpoint is chosen, and what is sent over its socket.

use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::single_flight::SingleFlight;
use crate::net::socket::{Idle, Socket};
use crate::net::stream::Submission;
use crate::value::ValueRef;
use crate::value::params::{BatchItem, ParamsRef};
use crate::value::row::{Cell, Columns};

/// One database: its servers, and how to talk to them.
///
/// A pool has one backend for its whole life and calls it from any thread. The known state of the servers is in the
/// pool's [`Cluster`](crate::pool::cluster::Cluster), which the backend keeps up to date.
pub(crate) trait Backend: Send + Sync + 'static {
    /// Chooses the endpoint for the next call. Returns `None` if only endpoints to avoid are left. May block until
    /// `call` ends: dqlite looks up its leader, Picodata reads the topology if it never was read.
    fn route(&self, target: &Target<'_>, call: &Call<'_>) -> Result<Option<Route>>;

    /// Opens a session on `endpoint`. Blocks until `call` ends at the latest.
    fn connect(
        &self,
        endpoint: &str,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<Box<dyn Session>>;

    /// Records that a call on `endpoint` failed. Never blocks. Returns true if the topology should be read again.
    fn report(&self, endpoint: &str, error: &Error) -> bool;

    /// Reports whether the servers may be restarting, so that a call that failed with this error tries all of them
    /// again. Never blocks.
    fn may_return(&self, _error: &Error) -> bool {
        false
    }

    /// Reads the topology again. Called on the worker thread. Blocks until `call` ends at the latest.
    fn refresh(&self, ask: AskIdle<'_>, call: &Call<'_>) -> Result<()>;

    /// Ensures that the members of the cluster are known, if calls are spread over them. May block until `call` ends.
    fn discover(&self, _call: &Call<'_>) -> Result<()> {
        Ok(())
    }

    /// Returns an error if the pool must not open a connection that no call has asked for. Never blocks.
    fn check_background(&self) -> Result<()> {
        Ok(())
    }

    /// Closes the backend's own connections, and forgets every result that it would return without asking a server.
    /// Never blocks.
    fn reset(&self) {}

    /// Releases what was held for the pool, which has closed with all its connections. Blocks until `deadline` at the
    /// latest.
    fn close(&self, _deadline: Deadline) -> Result<()> {
        Ok(())
    }

    /// Returns the reason why rows may be moving from one server to another, or why this is not known yet; `None` if
    /// no rows are moving. May block until `call` ends.
    fn rebalancing_reason(&self, _call: &Call<'_>) -> Result<Option<Error>> {
        Ok(None)
    }

    /// Returns the sharding of the tables, if the database reports it.
    fn sharding(&self) -> Option<&dyn ShardingSource> {
        None
    }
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

/// One attempt to connect to one of several endpoints.
#[derive(Clone, Copy)]
pub(crate) struct Attempt<'a> {
    /// How long other threads may have to wait for this endpoint's response.
    pub(crate) time_limit: Option<Duration>,
    /// Called once the attempt waits for the endpoint itself, and no longer for another thread.
    pub(crate) begins: &'a dyn Fn(),
}

impl Attempt<'static> {
    /// An attempt that no other thread waits for.
    pub(crate) const ALONE: Self = Attempt {
        time_limit: None,
        begins: &|| {},
    };
}

/// What the choice of an endpoint depends on, besides the topology.
pub(crate) struct Target<'a> {
    /// The endpoints that have failed in this call, or whose connections are all in use.
    pub(crate) avoid: &'a [Arc<str>],
    /// Returns the number of connections to an endpoint that are in use.
    pub(crate) load: &'a dyn Fn(&str) -> u32,
    pub(crate) hint: RoutingHint<'a>,
    /// Requests that the topology be read soon. Never blocks.
    pub(crate) refresh: &'a dyn Fn(),
    pub(crate) ask: AskIdle<'a>,
}

/// Asks the server at an address, over an idle connection of the pool, whether calls may go to it. Returns `None` if
/// there is no such connection. Blocks until the call ends at the latest.
pub(crate) type AskIdle<'a> = &'a dyn Fn(&str, &Call<'_>) -> Option<Result<()>>;

/// Returns the error of a call that ended while other threads were trying whether a server admits the user. It says
/// nothing about the server that the call would have gone to.
pub(crate) fn login_pending() -> Error {
    let text = "other threads are still checking whether a server accepts the login";
    Error::new(ErrorKind::PoolTimeout, text)
}

/// What a connection is checked out for.
///
/// Used by a database whose instances differ in their distance to a row. Costs nothing elsewhere.
#[derive(Debug, Clone, Copy)]
pub(crate) enum RoutingHint<'a> {
    /// Nothing is known.
    Any,
    /// A statement with its parameters, as the caller wrote them.
    Statement(&'a str, ParamsRef<'a>),
    /// The statements of a batch.
    Batch(&'a [BatchItem]),
    /// The rows of one bucket.
    Bucket { tier: &'a str, bucket: u64 },
}

/// The endpoint that a call goes to.
pub(crate) struct Route {
    pub(crate) endpoint: Arc<str>,
    /// A session that was opened while the endpoint was looked for.
    pub(crate) session: Option<Box<dyn Session>>,
    /// Whether it is the only endpoint that serves. The pools of all others are then drained, and if it fails, the
    /// call pauses and looks for it again instead of trying another one.
    pub(crate) exclusive: bool,
}

impl Route {
    /// Returns a route to one of several endpoints.
    pub(crate) fn to(endpoint: Arc<str>) -> Self {
        Route {
            endpoint,
            session: None,
            exclusive: false,
        }
    }
}

/// Parameters of types that encode themselves, once the server has reported the type of each.
#[cfg(feature = "postgres")]
pub(crate) type OwnParams<'a> = &'a [&'a (dyn postgres_types::ToSql + Sync)];

/// Returns the error of a database that does not support such types.
#[cfg(feature = "postgres")]
fn without_types<T>() -> Result<T> {
    let text = "values of the crate postgres work only with PostgreSQL and Picodata; use the methods of Connection instead";
    Err(Error::new(ErrorKind::Unsupported, text))
}

/// The result of `exec`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ExecResult {
    /// The row id of the last row that this connection inserted into a table with row ids (dqlite); 0 if there is
    /// none.
    pub last_insert_id: i64,
    /// The number of rows that the statement inserted, changed or deleted.
    pub rows_affected: u64,
}

/// The idle time after which a session checks its socket before it is used. It is longer than the error of the clock.
pub(crate) const UNUSED: Duration = Duration::from_millis(20);

/// What the server reports about a statement before it runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Description {
    pub(crate) parameters: usize,
    /// The OIDs of the parameters' types, if the server has them.
    pub(crate) types: Arc<[u32]>,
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

/// The response to one statement of a batch.
pub(crate) enum BatchStep {
    /// The statement ran and returned no rows.
    Done(ExecResult),
    /// The statement returns rows. They must be read before the next step is requested.
    Rows,
}

/// What is known of the next row of a result set from the data received so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NextRow {
    /// A row, which is now the current one.
    Row,
    /// There are no more rows.
    End,
    /// More data must be received first.
    Wait,
}

/// A conversation with one server over one socket.
///
/// One thread at a time uses a session. Every method that takes a [`Call`] blocks until the call ends at the latest;
/// no other method blocks. An error says whether the statement may have been applied. If an error leaves the session
/// out of step with its server, [`is_broken`](Session::is_broken) returns true and every later call fails.
///
/// Rows must be read to their end or closed before the session is used for anything else.
pub(crate) trait Session: Send {
    /// Reports whether the session can no longer be used.
    fn is_broken(&self) -> bool;

    /// Returns the address of the server, if the endpoint stands for several.
    fn node(&self) -> Option<&str> {
        None
    }

    /// Inspects an idle session without waiting.
    fn idle(&mut self) -> Idle;

    /// Reports whether nothing has been received from the server since [`idle`](Session::idle) was last called.
    fn is_silent(&self) -> bool;

    /// Reports whether a transaction is open on the server.
    fn in_transaction(&self) -> bool;

    /// Reports whether `sql` would take the only write lock of the database, while no transaction is open.
    fn needs_write_lock(&mut self, _sql: &str) -> bool {
        false
    }

    /// Reports whether a transaction can be begun by [`begin_with`](Session::begin_with) later, instead of now.
    fn may_begin_later(&self) -> bool {
        false
    }

    /// Begins a transaction in the same round trip as the next call, which must run `sql`. Returns false if that is not
    /// possible. If the server cannot begin the transaction, it does not run the statement.
    fn begin_with(&mut self, _sql: &str) -> bool {
        false
    }

    /// Ends the effect of [`begin_with`](Session::begin_with), and returns what became of the transaction.
    fn end_begin(&mut self) -> BeginStatus {
        BeginStatus::Unsent
    }

    /// Reports whether a savepoint opened the transaction, so that releasing it commits.
    fn was_begun_by_savepoint(&self) -> bool {
        false
    }

    /// Returns how often a transaction has ended, or a statement has run outside of one, as far as the session knows.
    /// If the number has changed, something may have been applied in between.
    fn transactions_ended(&self) -> u64;

    /// Reports whether a statement has visibly left something in the session, which its user would miss in another one:
    /// a setting, a temporary table, a lock. What was there at the last
    /// [`accept_session_state`](Session::accept_session_state) does not count.
    fn has_session_state(&self) -> bool {
        false
    }

    /// Makes the session ready for its next user, and returns false if that takes a new one. Never blocks.
    fn reset(&mut self) -> bool {
        !self.has_session_state()
    }

    /// Accepts the session's current state as the one that every user gets.
    fn accept_session_state(&mut self) {}

    /// Prepares a statement, unless it is prepared already.
    fn prepare(&mut self, sql: &str, call: &Call<'_>) -> Result<Description>;

    /// Runs statements and discards their rows, if any.
    fn exec(&mut self, sql: &str, params: ParamsRef<'_>, call: &Call<'_>) -> Result<ExecResult>;

    /// Runs one statement and keeps its rows for reading.
    fn query(&mut self, sql: &str, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()>;

    /// Like [`query`](Session::query), for a caller that reads only the first row.
    fn query_first(&mut self, sql: &str, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()> {
        self.query(sql, params, call)
    }

    /// Like [`exec`](Session::exec), for one statement.
    #[cfg(feature = "postgres")]
    fn exec_own(
        &mut self,
        _sql: &str,
        _params: OwnParams<'_>,
        _call: &Call<'_>,
    ) -> Result<ExecResult> {
        without_types()
    }

    /// Like [`query`](Session::query). All columns are blobs with the bytes that the server sent; their types are
    /// returned.
    #[cfg(feature = "postgres")]
    fn query_own(
        &mut self,
        _sql: &str,
        _params: OwnParams<'_>,
        _call: &Call<'_>,
    ) -> Result<Arc<[postgres_types::Type]>> {
        without_types()
    }

    /// Sends a statement ahead of the next call, which must be [`exec`](Session::exec) or [`query`](Session::query)
    /// with the same text and parameters. That call completes the work and takes the response. Returns `None` if
    /// nothing was sent, because the statement takes more than one round trip or cannot be sent. Never blocks.
    fn submit(&mut self, _sql: &str, _params: ParamsRef<'_>) -> Option<Submission> {
        None
    }

    /// Returns the socket, for a host program that waits for it itself.
    fn socket(&mut self) -> Option<&mut Socket> {
        None
    }

    /// Returns the columns of the rows that are being read.
    fn columns(&self) -> &Columns;

    /// Returns the result of the last statement that was queried, or reached in a batch, if it returned no rows.
    fn written(&self) -> ExecResult;

    /// Reports whether the statement that returns the rows may also have changed the database.
    fn rows_write(&self) -> bool {
        false
    }

    /// Reports whether the statement has changed as many rows as it returns.
    fn rows_are_changed_rows(&self) -> bool {
        self.rows_write()
    }

    /// Advances to the next row if it has been received. Never blocks and never touches the socket.
    fn next_row(&mut self) -> Result<NextRow>;

    /// Receives more rows, after [`next_row`](Session::next_row) has returned [`NextRow::Wait`].
    fn receive_rows(&mut self, call: &Call<'_>) -> Result<()>;

    /// Returns the current row.
    // Separate from `data`, so that both results are returned in registers: this is called for every row.
    fn cells(&self) -> &[Cell];

    /// Returns the bytes that the spans of the current row refer to.
    fn data(&self) -> &[u8];

    /// Ends the reading of rows if the server has sent them all, and returns false otherwise. Never blocks and never
    /// touches the socket.
    fn try_close_rows(&mut self) -> bool;

    /// Ends the reading of rows, whether or not all were read. An error may leave the session broken, but never out
    /// of step.
    ///
    /// Success means that the statement was carried out, or has written nothing.
    fn close_rows(&mut self, call: &Call<'_>) -> Result<()>;

    /// Ends the reading of rows after their call has failed. The statement may be undone.
    fn abandon_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.close_rows(call)
    }

    /// Runs one statement once with each set of parameters. An error undoes all of them. Returns `None` if the server
    /// does not support this; nothing was run then.
    fn exec_each(
        &mut self,
        _sql: &str,
        _sets: &[&[ValueRef<'_>]],
        _call: &Call<'_>,
    ) -> Result<Option<ExecResult>> {
        Ok(None)
    }

    /// Sends all statements of a batch at once. If it fails because of a fault in a statement, nothing was sent.
    fn start_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()>;

    /// Returns the response to the next statement of the batch; `None` after the last one.
    ///
    /// An error concerns that statement alone, and the next step is that of the next statement, unless the session is
    /// broken.
    fn next_step(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>>;

    /// Checks whether the server responds.
    fn ping(&mut self, call: &Call<'_>) -> Result<()>;

    /// Closes the connection. If the server's replies must be read first, a separate thread does that. Never blocks.
    fn part(self: Box<Self>) {}
}
