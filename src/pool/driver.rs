//! The traits that a database implements: how an endpoint is chosen, and what is sent over its socket.

use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::seats::Seat;
use crate::net::socket::{Idle, Socket};
use crate::net::stream::Submission;
use crate::pool::capabilities::{
    Asynchronous, Copying, DeferredBegin, GatheredInserts, Instances, JoinedCommit, Parking,
    PicodataTexts, Pipeline, PostgresProtocol, SingleWriter, TypedParams,
};
use crate::pool::changes::Changes;
use crate::pool::lookout::Silence;
use crate::sql::{Facts, Text, Texts};
use crate::value::ValueRef;
use crate::value::params::{BatchItem, ParamsRef};
use crate::value::row::{Cell, Columns, Row};

/// One database: its servers, and how to talk to them.
///
/// A pool has one backend for its whole life and calls it from any thread. The known state of the servers is in the
/// pool's [`Cluster`](crate::pool::cluster::Cluster), which the backend keeps up to date.
pub(crate) trait Backend: Send + Sync + 'static {
    /// Chooses the endpoint for the next call. Returns `None` if only endpoints to avoid are left. May block until
    /// `call` ends: dqlite looks up its leader, Picodata reads the topology if it never was read.
    fn route(&self, target: &Target<'_>, call: &Call<'_>) -> Result<Option<Route>>;

    /// Reports whether [`route`](Backend::route) has nothing to look up, once a statement has run.
    fn knows_route(&self) -> bool {
        true
    }

    /// Opens a session on `endpoint`. Blocks until `call` ends at the latest.
    fn connect(
        &self,
        endpoint: &str,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<Box<dyn Session>>;

    /// Records that a call on `endpoint` failed. Never blocks. Returns true if the topology should be read again.
    fn report(&self, endpoint: &str, error: &Error) -> bool;

    /// Waits until it knows that a server which keeps calls waiting is lost, sends later calls elsewhere, and returns the
    /// reason. Returns `None` once the silence has ended. Called on a thread of its own.
    fn await_loss(&self, silence: &Silence<'_>) -> Option<String>;

    /// Reads the topology again. Called on the worker thread. Blocks until `call` ends at the latest.
    fn refresh(&self, ask: AskIdle<'_>, call: &Call<'_>) -> Result<()>;

    /// Returns false if [`refresh`](Backend::refresh) does nothing.
    fn refreshes(&self) -> bool {
        true
    }

    /// Returns what is known of the texts that the pool has run, which its sessions share.
    fn texts(&self) -> &Arc<Texts>;

    /// Closes the backend's own connections, and forgets every result that it would return without asking a server.
    /// Never blocks.
    fn reset(&self) {}

    /// Releases what was held for the pool, which has closed with all its connections. Blocks until `deadline` at the
    /// latest.
    fn close(&self, _deadline: Deadline) -> Result<()> {
        Ok(())
    }

    /// Waits until `deadline` at the latest for what the backend does in the background, when its pool is dropped.
    fn wait_for_threads(&self, _deadline: Deadline) {}

    /// Returns what a backend can do whose calls may be spread over several servers.
    fn instances(&self) -> Option<&dyn Instances> {
        None
    }

    /// Returns the backend of the database, if this one adds receipts to it.
    fn without_receipts(&self) -> Option<&dyn Backend> {
        None
    }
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

impl Target<'static> {
    /// For a session that is no part of a pool.
    pub(crate) const ANY: Self = Target {
        avoid: &[],
        load: &|_| 0,
        hint: RoutingHint::Any,
        refresh: &|| {},
        ask: &|_, _| None,
    };
}

/// Asks the server at an address, over an idle connection of the pool, whether calls may go to it. Returns `None` if
/// there is no such connection. Blocks until the call ends at the latest.
pub(crate) type AskIdle<'a> = &'a dyn Fn(&str, &Call<'_>) -> Option<Result<()>>;

/// Returns the error of a call that ended while other threads were trying whether a server admits the user. It says
/// nothing about the server that the call would have gone to.
pub(crate) fn login_pending() -> Error {
    Error::new(ErrorKind::PoolTimeout, LOGIN_PENDING)
}

pub(super) const LOGIN_PENDING: &str = "the login still waits for its password, or for other threads that check whether a server accepts it";

/// What a connection is checked out for.
///
/// Used by a database whose instances differ in their distance to a row, and for the report of a statement that gets no
/// connection. Costs nothing elsewhere.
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

impl<'a> RoutingHint<'a> {
    /// The statement that a transaction begins with.
    pub(crate) const BEGIN: RoutingHint<'static> = RoutingHint::text("BEGIN");

    /// Reports whether the program keeps the connection after the call.
    pub(crate) fn is_kept(self) -> bool {
        matches!(self, RoutingHint::Any | RoutingHint::Statement("BEGIN", _))
    }

    /// Returns the hint for a statement without parameters.
    pub(crate) const fn text(sql: &'a str) -> Self {
        RoutingHint::Statement(sql, ParamsRef::Positional(&[]))
    }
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

/// What a session has done by itself to complete statements.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Recoveries {
    pub(crate) retries: u32,
    /// Whether an answer was lost, and a receipt has shown that its write was applied.
    pub(crate) is_settled: bool,
    /// Whether the server has let a write share its commit.
    pub(crate) is_grouped: bool,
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
///
/// No method has a default, so that a session which wraps another one cannot forget any.
pub(crate) trait Session: Results {
    /// Reports whether the session can no longer be used.
    fn is_broken(&self) -> bool;

    /// Returns the address of the server, if the endpoint stands for several.
    fn node(&self) -> Option<&str>;

    /// Returns what the session has done by itself since this was last called, for the report of a statement.
    fn take_recoveries(&mut self) -> Recoveries;

    /// Inspects an idle session without waiting.
    fn idle(&mut self) -> Idle;

    /// Reports whether nothing has been received from the server since [`idle`](Session::idle) was last called.
    fn is_silent(&self) -> bool;

    /// Reports whether the server has transactions, which Picodata has not.
    fn has_transactions(&self) -> bool;

    /// Reports whether a transaction is open on the server.
    fn in_transaction(&self) -> bool;

    /// Returns how often a transaction has ended, or a statement has run outside of one, as far as the session knows.
    /// If the number has changed, something may have been applied in between.
    fn transactions_ended(&self) -> u64;

    /// Reports whether a statement may have left something in the session, which its user would miss in another one: a setting,
    /// a temporary table, a lock. On PostgreSQL any statement may, by a function, a trigger or a view. What was there at the last
    /// [`accept_session_state`](Session::accept_session_state) does not count.
    fn has_session_state(&self) -> bool;

    /// Reports whether a text or the server has shown such state.
    fn has_visible_state(&self) -> bool {
        self.has_session_state()
    }

    /// Like [`is_broken`](Session::is_broken), but may look whether the server has closed a session that was unused for a while.
    fn has_ended(&mut self) -> bool {
        self.is_broken()
    }

    /// Reports whether the next call would first wait for the end of a statement that was cancelled.
    fn is_stopping(&self) -> bool {
        false
    }

    /// Reports whether [`reset`](Session::reset) has anything to undo, also what a function may have left.
    #[cfg(feature = "r2d2")]
    fn needs_reset(&self) -> bool;

    /// Makes the session ready for its next user, and returns false if that takes a new one. Never blocks.
    fn reset(&mut self) -> bool;

    /// Accepts the session's current state as the one that every user gets.
    fn accept_session_state(&mut self);

    /// Returns the seat of a session whose node is to be replaced.
    fn seat(&self) -> Option<&Seat> {
        None
    }

    /// Lets that seat rest, unless a transaction, a request or a result needs the node. The caller answers for the session's state.
    fn rest(&self) {}

    /// Gives a new session to the watches of a pool, if its database has any. No session that wraps another one is given.
    fn into_changes(self: Box<Self>) -> Option<Box<dyn Changes>> {
        None
    }

    /// Prepares a statement, unless it is prepared already.
    fn prepare(&mut self, sql: &Text<'_>, call: &Call<'_>) -> Result<Description>;

    /// Runs statements and discards their rows, if any.
    fn exec(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult>;

    /// Runs one statement and keeps its rows for reading.
    fn query(&mut self, sql: &Text<'_>, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()>;

    /// Like [`query`](Session::query), for a caller that reads only the first row.
    fn query_first(&mut self, sql: &Text<'_>, params: ParamsRef<'_>, call: &Call<'_>)
    -> Result<()>;

    /// Sends a statement ahead of the next call, which must be [`exec`](Session::exec) or [`query`](Session::query)
    /// with the same text, parameters and `call`. That call completes the work and takes the response. Returns `None` if
    /// nothing was sent, because the statement takes more than one round trip or cannot be sent. Never blocks.
    fn submit(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Option<Submission>;

    /// Returns the socket, for a host program that waits for it itself.
    fn socket(&mut self) -> Option<&mut Socket>;

    /// Sends all statements of a batch at once. If it fails because of a fault in a statement, nothing was sent.
    fn start_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()>;

    /// Fails if a fault in a statement would keep [`start_batch`](Session::start_batch) from sending any. Prepares the
    /// statements, and runs none.
    fn check_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()>;

    /// Returns the response to the next statement of the batch; `None` after the last one.
    ///
    /// An error concerns that statement alone, and the next step is that of the next statement, unless the session is
    /// broken.
    fn next_step(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>>;

    fn single_writer(&mut self) -> Option<&mut dyn SingleWriter>;

    fn deferred_begin(&mut self) -> Option<&mut dyn DeferredBegin>;

    fn joined_commit(&mut self) -> Option<&mut dyn JoinedCommit>;

    fn postgres_protocol(&mut self) -> Option<&mut dyn PostgresProtocol>;

    fn pipeline(&mut self) -> Option<&mut dyn Pipeline>;

    fn parking(&mut self) -> Option<&mut dyn Parking>;

    fn typed_params(&mut self) -> Option<&mut dyn TypedParams>;

    fn copying(&mut self) -> Option<&mut dyn Copying>;

    fn asynchronous(&mut self) -> Option<&mut dyn Asynchronous>;

    fn gathered_inserts(&mut self) -> Option<&mut dyn GatheredInserts>;

    fn picodata_texts(&mut self) -> Option<&mut dyn PicodataTexts>;

    /// Checks whether the server responds.
    fn ping(&mut self, call: &Call<'_>) -> Result<()>;

    /// Closes the connection. If the server's replies must be read first, a separate thread does that. Never blocks.
    fn close(self: Box<Self>);
}

/// What the last statement has returned. Every method that takes a [`Call`] may block, and no other does.
pub(crate) trait Results: Send {
    /// Returns the columns of the rows that are being read.
    fn columns(&self) -> &Columns;

    /// Returns the result of the last statement that was queried, or reached in a batch, if it returned no rows.
    fn written(&self) -> ExecResult;

    /// Reports whether the statement that returns the rows may also have changed the database.
    fn rows_write(&self) -> bool;

    /// Reports whether the statement has changed as many rows as it returns.
    fn rows_are_changed_rows(&self) -> bool;

    /// Advances to the next row if it has been received. Never blocks and never touches the socket.
    fn next_row(&mut self) -> Result<NextRow>;

    /// Receives more rows, after [`next_row`](Session::next_row) has returned [`NextRow::Wait`].
    fn receive_rows(&mut self, call: &Call<'_>) -> Result<()>;

    /// Waits for more rows without receiving them, so they lose nothing if the call ends. Returns true if
    /// [`receive_rows`](Results::receive_rows) then does not block.
    fn await_rows(&mut self, _call: &Call<'_>) -> Result<bool> {
        Ok(false)
    }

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
    fn abandon_rows(&mut self, call: &Call<'_>) -> Result<()>;
}

/// Implements the methods of [`Session`] for the capabilities that a session does not have.
macro_rules! lacks {
    ($($method:ident: $capability:ident),* $(,)?) => {
        $(fn $method(&mut self) -> Option<&mut dyn $crate::pool::capabilities::$capability> {
            None
        })*
    };
}
pub(crate) use lacks;

/// Passes every row of a SELECT of the driver to `take`.
pub(crate) fn read_rows(
    session: &mut dyn Session,
    query: &str,
    call: &Call<'_>,
    take: impl FnMut(&[ValueRef<'_>]),
) -> Result<()> {
    read_text(session, &Text::known(query, Facts::QUERY), call, take)
}

pub(crate) const SCHEMA_VERSION: &str = "PRAGMA schema_version";

/// Returns the number that SQLite counts up with each change of the schema.
pub(crate) fn schema_version(session: &mut dyn Session, call: &Call<'_>) -> Result<i64> {
    let mut version = None;
    read_text(
        session,
        &Text::known(SCHEMA_VERSION, Facts::PRAGMA),
        call,
        |row| {
            if let [ValueRef::Int(number)] = row {
                version = Some(*number);
            }
        },
    )?;
    version.ok_or_else(|| Error::new(ErrorKind::Protocol, "the schema has no version"))
}

fn read_text(
    session: &mut dyn Session,
    query: &Text<'_>,
    call: &Call<'_>,
    take: impl FnMut(&[ValueRef<'_>]),
) -> Result<()> {
    read_with(session, query, &[], call, take)
}

/// Passes every row of a statement with these parameters to `take`.
pub(crate) fn read_with(
    session: &mut dyn Session,
    query: &Text<'_>,
    params: &[ValueRef<'_>],
    call: &Call<'_>,
    take: impl FnMut(&[ValueRef<'_>]),
) -> Result<()> {
    session.query(query, ParamsRef::Positional(params), call)?;
    take_rows(session, call, take)
}

/// Passes on the values of each row of the query that has begun.
pub(crate) fn take_rows(
    session: &mut dyn Session,
    call: &Call<'_>,
    mut take: impl FnMut(&[ValueRef<'_>]),
) -> Result<()> {
    loop {
        match session.next_row()? {
            NextRow::Row => {}
            NextRow::End => return Ok(()),
            NextRow::Wait => {
                session.receive_rows(call)?;
                continue;
            }
        }
        let row = Row::new(session.columns(), session.cells(), session.data());
        let values = (0..row.len())
            .map(|index| row.value(index))
            .collect::<Result<Vec<_>>>()?;
        take(&values);
    }
}
