//! The receipts of a pool that no session has.
//!
//! A receipt has its row before its first commit is sent. So a row that is missing has expired, and never means that
//! nothing was applied. A session passes its receipt on when it ends, and a pool removes its rows when it closes.

use std::time::Duration;

use crate::config::Config;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::driver::{Backend, Session};
use crate::receipts::settle::{READ_ONLY, with_session};
use crate::receipts::table::{KEPT, NAME, Table};
use crate::receipts::token::Receipt;
use crate::value::params::ParamsRef;

/// The most rows that are inserted at once. On dqlite that needs the write lock, which the program may hold when it
/// begins a second transaction.
const AT_ONCE: u32 = 8;

/// How often a pool that inserts rows also deletes the expired ones.
const EXPIRY_PERIOD: Duration = Duration::from_secs(3600);

/// The longest that closing a pool waits for its rows to be removed. They expire otherwise.
const REMOVAL_TIMEOUT: Duration = Duration::from_millis(500);

/// SQLite's code for a write after `PRAGMA query_only`.
const SQLITE_READONLY: i32 = 8;

pub(super) struct Store {
    pub(super) backend: Box<dyn Backend>,
    pub(super) config: Config,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    table: Option<Table>,
    free: Vec<Owned>,
    expired_at: Option<Moment>,
}

/// A receipt with its table.
pub(super) struct Owned {
    pub(super) receipt: Receipt,
    pub(super) table: Table,
    /// When its row was last written.
    pub(super) used: Moment,
}

impl Owned {
    /// Reports whether its row is far from expiring.
    pub(super) fn is_fresh(&self) -> bool {
        Moment::recent().since(self.used) < KEPT / 2
    }
}

impl Store {
    pub(super) fn new(config: &Config, backend: Box<dyn Backend>) -> Self {
        Store {
            backend,
            config: config.clone(),
            state: Mutex::default(),
        }
    }

    /// Returns a free receipt. Never blocks.
    pub(super) fn try_take(&self) -> Option<Owned> {
        let free = &mut self.state.lock().free;
        std::iter::from_fn(|| free.pop()).find(Owned::is_fresh)
    }

    pub(super) fn put_back(&self, owned: Owned) {
        self.state.lock().free.push(owned);
    }

    /// Forgets the table and the free receipts, because the table was dropped.
    pub(super) fn forget(&self) {
        *self.state.lock() = State::default();
    }

    /// Returns a free receipt or a new one, or `None` if the session cannot write. It has no open transaction.
    pub(super) fn take(&self, session: &mut dyn Session, call: &Call<'_>) -> Result<Option<Owned>> {
        if let Some(owned) = self.try_take() {
            return Ok(Some(owned));
        }
        let had_table = self.state.lock().table.is_some();
        let inserted = self.insert(session, call).or_else(|error| {
            if !had_table || !is_missing_table(&error) {
                return Err(error);
            }
            self.forget();
            self.insert(session, call)
        });
        match inserted {
            Ok(owned) => Ok(owned),
            Err(error) if error.sqlstate() == Some(READ_ONLY) => Ok(None),
            Err(error) if error.code() == Some(SQLITE_READONLY) => Ok(None),
            Err(error) => Err(unusable(error.into_rolled_back())),
        }
    }

    fn insert(&self, session: &mut dyn Session, call: &Call<'_>) -> Result<Option<Owned>> {
        let table = self.table(session, call)?;
        let now = Moment::recent();
        let expired_at = self.state.lock().expired_at;
        if expired_at.is_none_or(|at| now.since(at) > EXPIRY_PERIOD) {
            exec(session, &table.delete_expired(), call)?;
            self.state.lock().expired_at = Some(now);
        }
        let count = self.config.pool.max_conns.min(AT_ONCE);
        let ids = (0..count)
            .map(|_| random_id())
            .collect::<Result<Vec<_>>>()?;
        exec(session, &table.insert(&ids), call)?;
        let mut new = ids.into_iter().map(|id| Owned {
            receipt: Receipt { id, number: 0 },
            table: table.clone(),
            used: now,
        });
        let first = new.next();
        self.state.lock().free.extend(new);
        Ok(first)
    }

    /// Returns the table, and creates it if there is none.
    fn table(&self, session: &mut dyn Session, call: &Call<'_>) -> Result<Table> {
        if let Some(table) = self.state.lock().table.clone() {
            return Ok(table);
        }
        let dialect = self.config.dialect();
        let table = match Table::find(session, dialect, call)? {
            Some(table) => table,
            None => {
                // It fails in PostgreSQL if another session is just creating the table.
                let created = exec(session, &Table::create(dialect), call);
                match (Table::find(session, dialect, call), created) {
                    (Ok(Some(table)), _) => table,
                    (_, Err(error)) | (Err(error), _) => return Err(error),
                    _ => return Err(Error::new(ErrorKind::Busy, "it was dropped meanwhile")),
                }
            }
        };
        Ok(self.state.lock().table.insert(table).clone())
    }

    /// Deletes the rows of the free receipts, for which no token was given.
    pub(super) fn remove_free(&self, deadline: Deadline) {
        let free = std::mem::take(&mut self.state.lock().free);
        let Some(first) = free.first() else {
            return;
        };
        let ids: Vec<_> = free.iter().map(|owned| owned.receipt.id).collect();
        let call = Call::until(deadline.min(Deadline::after(REMOVAL_TIMEOUT)));
        let delete = |session: &mut dyn Session| exec(session, &first.table.delete(&ids), &call);
        if let Err(error) = with_session(&*self.backend, &self.config, &call, delete) {
            let logger = &self.config.logger;
            logger.debug(format_args!("the receipts stay until they expire: {error}"));
        }
    }
}

fn exec(session: &mut dyn Session, sql: &str, call: &Call<'_>) -> Result<()> {
    (session.exec(sql, ParamsRef::Positional(&[]), call)).map(drop)
}

/// Reports whether a statement has failed because the table of receipts does not exist.
pub(super) fn is_missing_table(error: &Error) -> bool {
    let message = error.message();
    message.contains(NAME)
        && (error.sqlstate() == Some("42P01") || message.starts_with("no such table"))
}

/// Returns the error of a call that was not sent because its receipt cannot be made.
fn unusable(error: Error) -> Error {
    if !matches!(error.kind(), ErrorKind::Database | ErrorKind::Constraint) {
        return error;
    }
    (error.with_kind(ErrorKind::Config))
        .context(format_args!("the option exactly_once needs the table {NAME}"))
        .and("have it created, with the rights to select, insert, update and delete, as docs/exactly-once.md shows")
}

/// Returns a number that no other process has, not even a fork of this one.
fn random_id() -> Result<i64> {
    #[cfg(test)]
    if crate::system::simulated().is_some() {
        return Ok(fastrand::i64(1 << 62..));
    }
    let bytes = ring::rand::generate(&ring::rand::SystemRandom::new())
        .map_err(|_| Error::new(ErrorKind::Internal, "the system gives no random numbers"))?;
    Ok(i64::from_le_bytes(bytes.expose()) & i64::MAX)
}
