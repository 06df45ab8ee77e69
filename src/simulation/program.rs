//! The programs that use the driver in a run: their calls, and the results.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;

use crate::receipts::token::Token;
use crate::simulation::data::{ACCOUNTS, COUNT, GIVE, INSERT, LIST, READ, SUM, TAKE, UNDONE};
use crate::simulation::run::Database;
use crate::simulation::timeline::{MILLISECOND, SECOND, Time};
use crate::simulation::world::World;
use crate::system::Simulated;
use crate::{
    Batch, CancelHandle, Connection, Error, ErrorKind, Outcome, Pool, Result, Transaction,
    TransactionMode,
};

/// What a call does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Insert,
    Count,
    /// Inserts this many values in one transaction, and may read some of the rows before the commit.
    Transaction {
        values: i64,
        deferred: bool,
        reads: bool,
    },
    /// Keeps one connection for this many inserts, with pauses between them.
    Held(i64),
    /// Inserts this many values in a batch.
    Batch(i64),
    /// Moves an amount between two accounts.
    Transfer(i64, i64),
    /// Reads the counter.
    Read,
    /// Sums up the accounts.
    Sum,
    /// Reads up to this many values, and drops the other rows.
    List(usize),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Step {
    /// The pause before the call.
    pub(super) pause: Time,
    pub(super) kind: Kind,
    /// The time limit of the call, if it is not the pool's.
    pub(super) limit: Option<Time>,
    /// The time after which another thread cancels the call.
    pub(super) cancel: Option<Time>,
}

impl Step {
    pub(super) fn draw(random: &mut Rng) -> Step {
        let kind = match random.u32(..13) {
            0..3 => Kind::Insert,
            3..5 => Kind::Count,
            5..7 => Kind::Transaction {
                values: random.i64(1..4),
                deferred: random.u32(..4) == 0,
                reads: random.u32(..4) == 0,
            },
            7 => Kind::Batch(random.i64(1..6)),
            8 => {
                let giver = random.i64(0..ACCOUNTS as i64);
                Kind::Transfer(giver, (giver + 1) % ACCOUNTS as i64)
            }
            9 => Kind::Read,
            10 => Kind::Sum,
            11 => Kind::Held(random.i64(1..4)),
            _ => Kind::List(random.usize(..12)),
        };
        let short = |random: &mut Rng| match random.bool() {
            true => random.u64(..8 * MILLISECOND),
            false => random.u64(..4 * SECOND),
        };
        Step {
            pause: match random.u32(..4) {
                0 => random.u64(..SECOND),
                1 => random.u64(..50 * MILLISECOND),
                _ => 0,
            },
            kind,
            // On a connection that is kept, a deadline would apply to all calls.
            limit: (!matches!(kind, Kind::Held(_)) && random.u32(..5) == 0).then(|| short(random)),
            cancel: (random.u32(..12) == 0).then(|| short(random)),
        }
    }
}

/// The result for one value, or for a call without values, as the program received it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallResult {
    Done,
    /// The number that was read.
    Number(i64),
    /// The value was not written, and never will be.
    Refused,
    Unknown,
    /// Unknown, until it is settled after the faults.
    Token(Token),
}

/// A call, as its program saw it.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) client: i64,
    pub(super) kind: Kind,
    pub(super) values: Vec<i64>,
    /// One result for the call, or one for each value.
    pub(super) told: Vec<CallResult>,
    /// Whether the call had its own time limit, or could be cancelled.
    pub(super) is_bounded: bool,
    /// How long after its deadline the call returned.
    pub(super) late: Time,
    /// An error that no call should return.
    pub(super) strange: Option<String>,
    /// Whether a result was a token at first.
    pub(super) was_settled: bool,
}

impl Call {
    /// Reports whether it is a transaction that can no longer begin anew when it first writes: it has read, or, on
    /// PostgreSQL, `write` has set a savepoint.
    pub(super) fn writes_late(&self, database: Database) -> bool {
        let has_savepoint = || database == Database::Postgres && self.values[0] % 4 != 0;
        matches!(self.kind, Kind::Transaction { deferred, .. } if deferred || has_savepoint())
    }
}

pub(super) type Journal = Rc<RefCell<Vec<Call>>>;

/// A program: a thread with a pool that other programs may share.
pub(super) struct Program {
    pub(super) client: i64,
    pub(super) pool: Pool,
    pub(super) timeout: Time,
    pub(super) world: &'static World,
    pub(super) journal: Journal,
    /// Whether it sends writes again that may have been applied. The checker must find this fault.
    pub(super) repeats: bool,
}

impl Program {
    pub(super) fn run(&self, steps: &[Step]) {
        let mut next = 0;
        for step in steps {
            self.world.pause(step.pause);
            let count = match step.kind {
                Kind::Insert => 1,
                Kind::Transaction { values, .. } | Kind::Batch(values) | Kind::Held(values) => {
                    values
                }
                _ => 0,
            };
            let values: Vec<i64> = (next..next + count).collect();
            next += count;
            self.call(step, values);
        }
    }

    fn call(&self, step: &Step, values: Vec<i64>) {
        let (client, kind, limit) = (self.client, step.kind, step.limit);
        self.world
            .tell(|| format!("program {client}: {kind:?} {values:?} within {limit:?}"));
        let mut pool = self.pool.clone();
        if let Some(limit) = limit {
            pool = pool.within(Duration::from_nanos(limit));
        }
        if let Some(after) = step.cancel {
            let (handle, world) = (CancelHandle::new(), self.world);
            pool = pool.cancel_with(&handle);
            let cancel = move || {
                world.pause(after);
                handle.cancel();
            };
            world.start("cancel", Box::new(cancel));
        }
        let mut watch = Watch {
            program: self,
            limit,
            begun: self.world.time(),
            late: 0,
            strange: None,
        };
        let mut told = make(&pool, client, kind, &values, &mut watch);
        if self.repeats && told == [CallResult::Unknown] && kind == Kind::Insert {
            told = make(&pool, client, kind, &values, &mut watch);
        }
        let Watch { late, strange, .. } = watch;
        self.world
            .tell(|| format!("program {client}: told {told:?}"));
        self.journal.borrow_mut().push(Call {
            client,
            kind,
            values,
            told,
            is_bounded: limit.is_some() || step.cancel.is_some(),
            late,
            strange,
            was_settled: false,
        });
    }
}

/// Checks each result of the driver, and the time.
struct Watch<'p> {
    program: &'p Program,
    /// The time limit for all parts of the call. Without one, each call of the driver's API has the pool's timeout.
    limit: Option<Time>,
    begun: Time,
    late: Time,
    strange: Option<String>,
}

impl Watch<'_> {
    /// Pauses the program between two calls.
    fn pause(&mut self, length: Time) {
        self.returned();
        self.program.world.pause(length);
        self.begun = self.program.world.time();
    }

    /// Records that a call of the driver's API has returned.
    fn returned(&mut self) {
        let now = self.program.world.time();
        let end = self.begun + self.limit.unwrap_or(self.program.timeout);
        self.late = self.late.max(now.saturating_sub(end));
        if self.limit.is_none() {
            self.begun = now;
        }
    }

    /// Converts the result of a call to the one that the program records.
    fn told(&mut self, result: Result<CallResult>) -> CallResult {
        self.returned();
        result.unwrap_or_else(|error| {
            let client = self.program.client;
            self.program
                .world
                .tell(|| format!("program {client}: {error}"));
            if is_strange(&error) {
                self.strange = Some(format!("{error:?}"));
            }
            match (error.outcome(), error.token()) {
                (_, Some(token)) => CallResult::Token(Token::parse(token).expect("a token")),
                (Outcome::Unknown, None) => CallResult::Unknown,
                _ => CallResult::Refused,
            }
        })
    }
}

/// The number of reads at the end of a batch.
const READS: usize = 2;

/// Makes a call, and returns its result, or one result for each value.
fn make(
    pool: &Pool,
    client: i64,
    kind: Kind,
    values: &[i64],
    watch: &mut Watch<'_>,
) -> Vec<CallResult> {
    let done = |_| CallResult::Done;
    let result = match kind {
        Kind::Insert => pool.exec(INSERT, (client, values[0])).map(done),
        Kind::Count => pool.exec(COUNT, (client,)).map(done),
        Kind::Transaction {
            deferred, reads, ..
        } => {
            let mode = match deferred {
                true => TransactionMode::Deferred,
                false => TransactionMode::Immediate,
            };
            pool.transaction(mode, |transaction| {
                if deferred {
                    transaction.query_row::<(i64,)>(READ, (client,))?;
                }
                write(transaction, client, values)?;
                if reads {
                    transaction.query(LIST, (client,))?.next()?;
                }
                Ok(CallResult::Done)
            })
        }
        Kind::Batch(_) => {
            let mut batch = inserts(client, values);
            for _ in 0..READS {
                batch.queue(READ, (client,)).expect("a short batch");
            }
            match pool.send_batch(&batch) {
                Ok(mut results) => {
                    watch.returned();
                    let told = values.iter().map(|_| watch.told(results.exec().map(done)));
                    let told = told.collect();
                    for _ in 0..READS {
                        watch.told(results.query_row().map(number));
                    }
                    return told;
                }
                Err(error) => Err(error),
            }
        }
        Kind::Held(_) => match pool.acquire() {
            Ok(mut connection) => {
                let insert = |value: &i64| {
                    watch.pause(value.unsigned_abs() % 3 * 150 * MILLISECOND);
                    watch.told(connection.exec(INSERT, (client, *value)).map(done))
                };
                return values.iter().map(insert).collect();
            }
            Err(error) => Err(error),
        },
        Kind::Transfer(giver, taker) => {
            pool.transaction(TransactionMode::Immediate, |transaction| {
                transaction.exec(GIVE, (giver,))?;
                transaction.exec(TAKE, (taker,)).map(done)
            })
        }
        Kind::Read => pool.query_row(READ, (client,)).map(number),
        Kind::Sum => pool.query_row(SUM, ()).map(number),
        Kind::List(most) => pool.query(LIST, (client,)).and_then(|mut rows| {
            for _ in 0..most {
                watch.returned();
                if rows.next()?.is_none() {
                    break;
                }
            }
            Ok(CallResult::Done)
        }),
    };
    vec![watch.told(result)]
}

/// Inserts values in one of several ways, which the first value determines.
fn write(transaction: &mut Transaction<'_>, client: i64, values: &[i64]) -> Result<()> {
    match values[0] % 4 {
        0 => transaction.send_batch(&inserts(client, values))?.close(),
        1 => {
            let mut part = transaction.savepoint()?;
            one_by_one(&mut part, client, values)?;
            part.release()
        }
        by_drop => {
            let mut part = transaction.savepoint()?;
            part.exec(INSERT, (client, UNDONE))?;
            match by_drop == 2 {
                true => drop(part),
                false => part.rollback()?,
            }
            one_by_one(transaction, client, values)
        }
    }
}

fn one_by_one(connection: &mut Connection, client: i64, values: &[i64]) -> Result<()> {
    let mut values = values.iter();
    values.try_for_each(|value| connection.exec(INSERT, (client, *value)).map(drop))
}

fn inserts(client: i64, values: &[i64]) -> Batch {
    let mut batch = Batch::new();
    for value in values {
        batch
            .queue(INSERT, (client, *value))
            .expect("a short batch");
    }
    batch
}

fn number((number,): (i64,)) -> CallResult {
    CallResult::Number(number)
}

/// Reports whether an error must not occur in any run, whatever goes wrong. It then means a fault in the driver, or a
/// server that breaks the protocol.
fn is_strange(error: &Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::Internal
            | ErrorKind::Protocol
            | ErrorKind::Misuse
            | ErrorKind::Config
            | ErrorKind::Conversion
            | ErrorKind::Authentication
            | ErrorKind::Unsupported
    )
}
