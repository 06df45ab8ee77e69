//! The traits for what only one database has. A [`Backend`](crate::pool::driver::Backend) or a [`Session`] returns those
//! that it implements.

use std::sync::{Arc, Weak};
use std::time::Instant;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::single_flight::SingleFlight;
pub(crate) use crate::pool::copying::Copying;
use crate::pool::driver::{ExecResult, Session};
use crate::pool::inbox::Inbox;
use crate::pool::pages::Pages;
pub(crate) use crate::pool::parking::Parking;
use crate::sql::{RowInsert, Text};
use crate::value::params::{BatchItem, ParamsRef};
use crate::value::{Value, ValueRef};

/// A backend whose calls may be spread over several servers, as Picodata's are.
pub(crate) trait Instances {
    /// Reports whether the servers may be restarting, so that a call that failed with this error tries all of them
    /// again. Never blocks.
    fn may_return(&self, error: &Error) -> bool;

    /// Returns the instances that may run a statement which those in `refused_by` cannot run now, as when it is for another
    /// master or tier. Returns `None` if the error is of another kind. Never blocks.
    fn alternatives(&self, error: &Error, refused_by: &[Arc<str>]) -> Option<Vec<Arc<str>>>;

    /// Returns until when such a statement is tried again after a pause, if no instance has run it. Never blocks.
    fn patience(&self, error: &Error, call: &Call<'_>) -> Option<Deadline>;

    /// Records that `endpoint` cannot run the blocks of a tier. Returns the error that sends a block on to another instance, or
    /// `None` if calls go to none that may. Never blocks.
    fn redirect_block(&self, tier: &Arc<str>, endpoint: &str) -> Option<Error>;

    /// Ensures that the members of the cluster are known, if calls are spread over them. May block until `call` ends.
    fn discover(&self, call: &Call<'_>) -> Result<()>;

    /// Returns an error if the pool must not open a connection that no call has asked for. Never blocks.
    fn check_background(&self) -> Result<()>;

    /// Returns the reason why rows may be moving from one server to another, or why this is not known yet; `None` if
    /// no rows are moving, by what the servers have said after `since`. May block until `call` ends.
    fn rebalancing_reason(&self, since: Instant, call: &Call<'_>) -> Result<Option<Error>>;

    /// Returns the sharding of the tables.
    fn sharding(&self) -> &dyn ShardingSource;

    /// Checks a query for the rows of one table, and returns its pages. None is read yet.
    fn pages(
        &self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Box<dyn Pages>>;

    /// Divides the rows of a statement among the replicasets that have them, and confines it to one if the servers can. Calls
    /// `refresh` for what is not known yet, and may ask `session` about the table.
    fn masters_of(
        &self,
        statement: (&str, &mut InsertPlan),
        refresh: &dyn Fn(),
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Gathered<Vec<MasterRows>>>;
}

/// What it takes to gather rows, or the reason why they are sent one by one, with its cure if there is one.
pub(crate) type Gathered<T> = std::result::Result<T, &'static str>;

/// The rows that belong to one replicaset.
pub(crate) struct MasterRows {
    /// The address of its master, or of an instance that passes them on as one transaction; `None` if calls can go to neither.
    pub(crate) master: Option<Arc<str>>,
    /// Their indexes, in ascending order.
    pub(crate) rows: Vec<usize>,
}

/// An INSERT of one row, and rows that it can be sent with. Any session of the pool can send them.
pub(crate) struct InsertPlan {
    pub(crate) insert: RowInsert,
    /// The types of the parameters of a row.
    pub(crate) types: Box<[postgres_types::Type]>,
    /// The values of each row, in the order of the parameters.
    pub(crate) rows: Vec<Vec<Value>>,
    /// Whether they are the first rows of their call.
    pub(crate) is_first: bool,
    /// Whether the server refuses the statement unless all its rows are of one replicaset.
    pub(crate) is_confined: bool,
}

/// A session that can send many rows of an INSERT as one statement, as Picodata's can.
pub(crate) trait GatheredInserts {
    /// Prepares the statement that all `rows` have, anew if they are the first of a call, and checks that each can be
    /// sent. Returns `None` for a statement of another form. Runs nothing.
    fn plan_insert(
        &mut self,
        rows: &[BatchItem],
        is_first: bool,
        call: &Call<'_>,
    ) -> Result<Option<InsertPlan>>;

    /// Sends the rows of a plan that have these indexes. After an error nothing was sent. Otherwise the next call must
    /// be [`finish_insert`](GatheredInserts::finish_insert).
    fn start_insert(&mut self, plan: &InsertPlan, rows: &[usize], call: &Call<'_>) -> Result<()>;

    /// Waits for the result of the statement that was sent.
    fn finish_insert(&mut self, call: &Call<'_>) -> Result<ExecResult>;
}

/// A session with Picodata, for which the driver puts texts of the program into its own.
pub(crate) trait PicodataTexts {
    /// Returns the number of statements of a batch that can be sent together. The next one needs its types, and those before it
    /// may change them. Never blocks.
    fn first_part(&self, items: &[BatchItem]) -> usize;

    /// Returns the text with `$n` for its parameters, and the values in that order. Never blocks.
    fn numbered(&self, sql: &Text<'_>, params: ParamsRef<'_>) -> Result<(String, Vec<Value>)>;

    /// Returns the error that the text and its values would get before they run, or else the tier of its sharded tables if it
    /// names any. Runs nothing.
    fn check(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Option<Arc<str>>>;

    /// Returns the buckets of a statement, as the server computes them (26.2). Runs nothing of it.
    fn buckets(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Buckets>;

    /// Returns for each column of `query` whether it is an integer. The answer is kept for as long as the server finds the
    /// plan current that [`buckets`](Self::buckets) has just used for `write`.
    fn integer_columns(
        &mut self,
        write: &Text<'_>,
        query: &str,
        call: &Call<'_>,
    ) -> Result<Box<[bool]>>;

    /// Returns the error of a write that is known to concern one bucket, with the outcome that this proves.
    fn of_one_bucket(&self, error: Error) -> Error;

    /// Reports whether the instance computes the right bucket for a row that a block inserts into a table of this tier.
    fn hashes_for(&mut self, tier: &Arc<str>, call: &Call<'_>) -> Result<bool>;

    /// Reports whether any INSERT can be sent to a tier: no replicaset is offline or lost, and no bucket moves.
    fn has_pass(&mut self, tier: &Arc<str>, call: &Call<'_>) -> Result<bool>;

    /// Waits until the instance has applied all that raft had committed when this call began.
    fn barrier(&mut self, call: &Call<'_>) -> Result<()>;
}

/// Where a statement of Picodata reads and writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Buckets {
    /// It names no sharded table.
    Global,
    /// Its condition rules out every bucket.
    Empty,
    /// The tier, if the server has named it, and the number of the bucket.
    One(Option<Arc<str>>, usize),
    /// Several, or the server does not tell.
    Other,
}

/// What a database reports about where the rows of its tables are stored.
pub(crate) trait ShardingSource: Send + Sync {
    /// Returns the single flight that lets one thread read at a time.
    fn reading(&self) -> &SingleFlight;

    /// Returns the sharding of a table if it has been read. Never blocks.
    fn known(&self, table: &str) -> Option<Arc<dyn TableSharding>>;

    /// Returns for each bucket of a tier, from the first on, an integer that is a key of that bucket. May ask `session`.
    fn integer_keys(
        &self,
        tier: &Arc<str>,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Vec<i64>>;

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
    /// Returns the address of the node.
    fn address(&self) -> &str;

    /// Reports whether the server stops a slow write of a group, so that the others do not wait for it, and can set counters.
    fn has_turns(&mut self) -> bool;

    /// Sets the results of `last_insert_rowid()` and `changes()`. A server without turns keeps its own, as after any loss of a
    /// session.
    fn set_counters(&mut self, counters: ExecResult, call: &Call<'_>) -> Result<()>;

    /// Hides these two and `total_changes()` from the next user of the session. Never blocks.
    fn forget_counters(&mut self);

    /// Like [`Session::submit`], but sends nothing. Reports whether the local replica has answered.
    fn answer_locally(&mut self, sql: &Text<'_>, params: ParamsRef<'_>) -> bool;

    /// Reports, once, whether the local replica has answered a query.
    fn has_read_locally(&mut self) -> bool;

    /// Reports whether `sql` would take the only write lock of the database, while no transaction is open.
    fn needs_write_lock(&mut self, sql: &Text<'_>) -> bool;

    /// Reports whether the server queues the writers and lets them share commits, so that the pool does neither.
    fn queues_writers(&mut self) -> bool;

    /// Ends each later wait in that queue at `end`, if that comes before its `busy_timeout`. That applies to the later statements
    /// of a script only with `is_for_call`, since those cannot be repeated.
    fn end_waits_at(&mut self, end: Deadline, is_for_call: bool);

    /// Returns for how long a statement waits for the lock.
    fn busy_timeout(&mut self) -> std::time::Duration;

    /// Reports whether a savepoint opened the transaction, so that releasing it commits.
    fn was_begun_by_savepoint(&mut self) -> bool;

    /// Reports whether a transaction is open that has neither read nor written, so that its first write may wait for the lock.
    fn has_blank_transaction(&mut self) -> bool;

    /// Reports whether a write that has failed in a transaction may have kept rows that it would also keep outside of one.
    fn may_have_kept_rows(&mut self, error: &Error) -> bool;

    /// Reports whether a conflict of the write `sql` may end the open transaction, or that cannot be known before it has
    /// run once. Asks the server once in a transaction.
    fn may_roll_back(&mut self, sql: &Text<'_>, call: &Call<'_>) -> Result<bool>;

    /// Returns which statements of a batch are not run after one that has failed in their transaction.
    fn skipping(&mut self) -> Skipping;

    /// Reports, once, whether the session has rolled back its transaction after an error. Until then that counts as open, and
    /// the server runs none of its statements. Never blocks.
    fn take_rollback(&mut self) -> bool;

    /// Returns whether a transaction is still open after an error, if the server reports that. Sends nothing, but waits for
    /// the end of a statement that was asked to stop.
    fn reports_transaction(&mut self, call: &Call<'_>) -> Result<Option<bool>>;

    /// Rolls back the transaction, and returns false if an error has ended it before. If the call ends, a node that
    /// can stop statements is left to complete it. The session is broken if this fails.
    fn roll_back(&mut self, call: &Call<'_>) -> Result<bool>;

    /// Runs a write without parameters and, if it succeeds, commits the transaction, in one round trip.
    fn commit_after(&mut self, write: &str, call: &Call<'_>) -> Result<ExecResult>;

    /// Runs a write without rows, and the statement that records it, in one transaction.
    ///
    /// # Errors
    ///
    /// Nothing was applied.
    fn exec_recorded(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        recording: &Recording,
        call: &Call<'_>,
    ) -> Result<Recorded>;

    /// Runs writes that can share a transaction in one. Nothing of a write that fails is committed.
    ///
    /// # Errors
    ///
    /// Nothing was applied, for a reason that is not that of one write.
    fn exec_together(
        &mut self,
        writes: &[&BatchItem],
        recording: Option<&GroupRecording>,
        call: &Call<'_>,
    ) -> Result<Together>;

    /// Returns the tokens of the next [`exec_together`](SingleWriter::exec_together), if that leaves a receipt.
    fn next_tokens(&mut self, _call: &Call<'_>) -> Result<Option<Tokens>> {
        Ok(None)
    }

    /// Keeps the receipt as it is from now on, because a caller has got its token.
    fn retire_receipt(&mut self) {}
}

/// How far a session skips the statements of a batch that are behind a failure in their transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Skipping {
    Never,
    /// Only in a batch without a statement that controls a transaction.
    UpToControl,
    Always,
}

/// Returns the token of the write with this index in its group.
pub(crate) type Tokens = Box<dyn Fn(usize) -> String + Send + Sync>;

/// The statements that record a write in a receipt.
pub(crate) struct Recording {
    /// What runs after the write, if that succeeds.
    pub(crate) write: String,
    /// The query for the recorded result, which is one text.
    pub(crate) query: String,
}

/// The statements that record the writes of a group in a receipt.
pub(crate) struct GroupRecording {
    /// What runs before the writes. If it fails, none is committed.
    pub(crate) first: String,
    /// What runs after each write that succeeds: the text before the index of that write, and the text after it.
    pub(crate) around_index: (String, String),
    /// The query for the recorded results, which are one text.
    pub(crate) query: String,
}

/// What has become of a write that was sent with its receipt.
pub(crate) enum Recorded {
    /// With the recorded result.
    Applied(String),
    /// Only the receipt can tell.
    InDoubt(Error),
    /// It has failed and was undone. By itself it might have kept some rows.
    KeepsRows,
}

/// What has become of a group.
pub(crate) struct Together {
    /// With a receipt, the numbers in these results are not those of the writes.
    pub(crate) results: Vec<Shared>,
    /// The recorded results, or the error after which only the receipt can tell them.
    pub(crate) recorded: Result<String>,
}

/// The last row id of a write in a group that has set none, if its server has turns.
pub(crate) const NO_ROW_ID: i64 = 0x5431_5a3c_96e1_7b2d;

/// What has become of one write of a group.
pub(crate) enum Shared {
    Done(Result<ExecResult>),
    /// It was not applied, and can be in the next group.
    Again,
    /// It was not applied, and must run by itself.
    Alone,
    /// Likewise, because the server has stopped it for taking too long.
    Slow,
}

/// A session that can send BEGIN with the first statement of the transaction, as PostgreSQL's can.
pub(crate) trait DeferredBegin {
    /// Reports whether a transaction can be begun by [`begin_with`](DeferredBegin::begin_with) later, instead of now.
    fn may_begin_later(&mut self) -> bool;

    /// Begins a transaction in the same round trip as the next call, which must run `sql`. Returns false if that is not
    /// possible. If the server cannot begin the transaction, it does not run the statement.
    ///
    /// `is_repeated` says that the caller runs the transaction again if the statement turns out to be outdated.
    fn begin_with(&mut self, sql: &str, is_repeated: bool) -> bool;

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

/// A session that can send statements of the driver with a COMMIT, as PostgreSQL's can.
pub(crate) trait JoinedCommit {
    /// Runs statements without parameters and rows and, if they succeed, commits the transaction, in one round trip.
    ///
    /// # Errors
    ///
    /// The error of the commit. The inner one is that of one of the statements, after which the transaction has failed.
    fn commit_after(&mut self, statements: &[&str], call: &Call<'_>) -> Result<Result<()>>;
}

/// A session whose server sends notices and notifications, as PostgreSQL does.
pub(crate) trait Asynchronous {
    /// Puts them into `inbox` for as long as that exists.
    fn deliver_to(&mut self, inbox: Weak<Inbox>);

    /// Receives until `inbox` is not empty. Reads what has arrived even if the call has ended. In a transaction, where
    /// nothing can arrive, it is an error to wait.
    fn receive_notification(&mut self, inbox: &Inbox, call: &Call<'_>) -> Result<()>;
}

/// A session whose server describes the types of parameters, as PostgreSQL and Picodata do.
pub(crate) trait TypedParams {
    /// Like [`exec`](Session::exec), for one statement.
    #[cfg(feature = "postgres")]
    fn exec_own(
        &mut self,
        sql: &Text<'_>,
        params: OwnParams<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult>;

    /// Like [`query`](Session::query). All columns are blobs with the bytes that the server sent; their types are
    /// returned.
    #[cfg(feature = "postgres")]
    fn query_own(
        &mut self,
        sql: &Text<'_>,
        params: OwnParams<'_>,
        call: &Call<'_>,
    ) -> Result<Arc<[postgres_types::Type]>>;

    /// Runs one statement once with each set of parameters. An error undoes all of them. Returns `None` if the server
    /// does not support this; nothing was run then.
    fn exec_each(
        &mut self,
        sql: &Text<'_>,
        sets: &[&[ValueRef<'_>]],
        call: &Call<'_>,
    ) -> Result<Option<ExecResult>>;
}

/// Parameters of types that encode themselves, once the server has reported the type of each.
#[cfg(feature = "postgres")]
pub(crate) type OwnParams<'a> = &'a [&'a (dyn postgres_types::ToSql + Sync)];

/// What only a session has whose answers are those of PostgreSQL's protocol, unchanged. Its [`Results::data`] begins with the
/// body of the DataRow.
///
/// [`Results::data`]: crate::pool::driver::Results::data
pub(crate) trait PostgresProtocol {
    /// Returns the command tag of the statement that has ended last, or nothing if it has none.
    fn command_tag(&self) -> &[u8];

    /// Like [`Session::start_batch`](crate::pool::driver::Session::start_batch), but the server skips the statements after one
    /// that fails.
    fn start_batch_until_error(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()>;

    /// Ends a batch whose last step was rejected, if the server has skipped all statements behind that one. Returns it and
    /// them, or nothing if the batch goes on. Never blocks.
    fn take_skipped(&mut self) -> Vec<BatchItem>;
}

/// Returns the error of a call that needs a [`PostgresProtocol`], for a session that has none.
#[cold]
pub(crate) fn without_postgres_protocol() -> Error {
    Error::new(
        ErrorKind::Unsupported,
        "this is only for Picodata and PostgreSQL, without the option exactly_once",
    )
}

/// How much of a result its caller reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    /// As [`Session::exec`].
    Count,
    /// As [`Session::query_first`].
    FirstRow,
    Rows,
}

/// A statement that shares a connection with those of other callers.
pub(crate) struct Request {
    pub(crate) statement: BatchItem,
    pub(crate) wanted: Wanted,
    /// Whether it is proven to write nothing, so that it can run again.
    pub(crate) is_read: bool,
}

/// A session that can send the statements of several callers at once, each as it would send that one alone.
pub(crate) trait Pipeline: Session {
    /// Reports whether a query that names nothing which writes cannot write on this server.
    fn proves_reads(&self) -> bool;

    /// Sends those that take one request, and returns for each whether it was sent. [`Session::next_step`] has their answers.
    ///
    /// # Errors
    ///
    /// None was applied.
    fn send_each(&mut self, requests: &[&Request], call: &Call<'_>) -> Result<Vec<bool>>;

    /// Reports whether the next step, or more rows of this one, can be taken without waiting.
    fn has_answer(&self) -> bool;

    /// Receives more of the `answers` that are to come. An error leaves the session as it is.
    fn receive_more(&mut self, answers: usize, call: &Call<'_>) -> Result<()>;

    /// Asks the server to cancel whichever statement it runs. Returns false if it cannot be asked.
    fn cancel_running(&mut self, _call: &Call<'_>) -> bool {
        false
    }

    /// Returns how often the server has warned that a commit may not be replicated.
    fn unreplicated(&self) -> u64 {
        0
    }

    /// Reports whether the error that has broken the session proves that the statements behind its own were not run.
    fn has_ended_before_next(&self, _error: &Error) -> bool {
        false
    }
}
