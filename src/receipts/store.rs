//! The receipts of a pool that no session has.
//!
//! A receipt has its row before its first commit is sent. So a row that is missing has expired, and never means that
//! nothing was applied. Rows are inserted when a write needs one, and never for a reader. A session passes its receipt on
//! when it ends, and a pool removes its rows when it closes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::config::Config;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::driver::{Backend, Session};
use crate::receipts::blocks::receipts::Blocks;
use crate::receipts::settle::with_session;
use crate::receipts::table::{self, KEPT, Table, is_missing_table};
use crate::receipts::token::{Receipt, random_id};
use crate::sql::Facts;

/// The most rows that are inserted at once.
const AT_ONCE: u32 = 8;

/// How often a pool that inserts rows also deletes the expired ones.
const EXPIRY_PERIOD: Duration = Duration::from_secs(3600);

/// The longest that closing a pool waits for its rows to be removed. They expire otherwise.
const REMOVAL_TIMEOUT: Duration = Duration::from_millis(500);

/// The longest that a second session may take to insert rows. It may be waiting for the first: for a lock, or for its
/// connection behind a pooler.
const SECOND_SESSION_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Store {
    pub(super) backend: Box<dyn Backend>,
    pub(super) config: Config,
    state: Mutex<State>,
    /// Whether a second session has failed to insert rows, so that a transaction must get its receipt before it begins.
    lacks_second_session: AtomicBool,
    /// Whether a transaction has written, so that the receipts may too, whatever the default of their sessions.
    pub(super) has_written: AtomicBool,
    has_warned: AtomicBool,
    /// The receipts on Picodata, and the reasons for writes without one that were logged.
    pub(super) blocks: Blocks,
    explained: Mutex<BTreeSet<&'static str>>,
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
    /// When its row was last written; `None` if it has none.
    pub(super) used: Option<Moment>,
}

impl Owned {
    /// Reports whether its row is far from expiring.
    pub(super) fn is_fresh(&self) -> bool {
        self.used
            .is_some_and(|used| Moment::recent().since(used) < KEPT / 2)
    }
}

/// What to do if there is no table of receipts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IfMissing {
    Create,
    /// The program may be removing it, or may not write at all.
    GoWithout,
}

impl Store {
    pub(super) fn new(config: &Config, backend: Box<dyn Backend>) -> Self {
        Store {
            backend,
            config: config.clone(),
            state: Mutex::default(),
            lacks_second_session: AtomicBool::new(false),
            has_written: AtomicBool::new(false),
            has_warned: AtomicBool::new(false),
            blocks: Blocks::default(),
            explained: Mutex::default(),
        }
    }

    /// Returns a free receipt. Never blocks.
    pub(super) fn try_take(&self) -> Option<Owned> {
        let free = &mut self.state.lock().free;
        std::iter::from_fn(|| free.pop()).find(Owned::is_fresh)
    }

    /// Adds receipts whose rows are committed.
    pub(super) fn put_back(&self, receipts: impl IntoIterator<Item = Owned>) {
        let state = &mut *self.state.lock();
        for owned in receipts.into_iter().filter(Owned::is_fresh) {
            state.table.get_or_insert_with(|| owned.table.clone());
            state.free.push(owned);
        }
    }

    /// Forgets the table and the free receipts, because the table was dropped.
    pub(super) fn forget(&self) {
        *self.state.lock() = State::default();
    }

    /// Returns a new receipt. The session has no open transaction, and the settings that every new one has.
    pub(super) fn take_new(
        &self,
        session: &mut dyn Session,
        if_missing: IfMissing,
        call: &Call<'_>,
    ) -> Result<Option<Owned>> {
        let mut new = self.insert(session, if_missing, call)?;
        let first = new.pop();
        if let Some(first) = &first {
            self.state.lock().table = Some(first.table.clone());
        }
        self.put_back(new);
        Ok(first)
    }

    /// Like [`take_new`](Store::take_new), in a second session, which gets a quarter of the time that is left.
    pub(super) fn take_new_elsewhere(
        &self,
        if_missing: IfMissing,
        call: &Call<'_>,
    ) -> Result<Option<Owned>> {
        let limit = (call.deadline.remaining()).map_or(SECOND_SESSION_TIMEOUT, |left| {
            SECOND_SESSION_TIMEOUT.min(left / 4)
        });
        let call = call.at_most(Deadline::after(limit));
        let take = |session: &mut dyn Session| self.take_new(session, if_missing, &call);
        let taken = with_session(&*self.backend, &self.config, &call, take);
        let has_no_session = taken
            .as_ref()
            .is_err_and(|error| !matches!(error.kind(), ErrorKind::Database | ErrorKind::Config));
        self.lacks_second_session
            .store(has_no_session, Ordering::Relaxed);
        taken
    }

    pub(super) fn lacks_second_session(&self) -> bool {
        self.lacks_second_session.load(Ordering::Relaxed)
    }

    /// Returns a receipt without a row, for a transaction that could get no other. It can show that a commit was applied,
    /// but not that it was not.
    pub(super) fn without_row(
        &self,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Option<Owned>> {
        let known = self.state.lock().table.clone();
        let table = match known {
            Some(table) => Some(table),
            None => Table::all(session, self.config.dialect(), call)?
                .into_iter()
                .next(),
        };
        let receipt = Receipt {
            id: random_id()?,
            number: 0,
        };
        Ok(table.map(|table| Owned {
            receipt,
            table,
            used: None,
        }))
    }

    /// Inserts rows, and returns their receipts. No other session may have them before they are committed.
    pub(super) fn insert(
        &self,
        session: &mut dyn Session,
        if_missing: IfMissing,
        call: &Call<'_>,
    ) -> Result<Vec<Owned>> {
        let known = self.state.lock().table.clone();
        if let Some(table) = known {
            match self.insert_into(&table, session, call) {
                Err(error) if is_missing_table(&error) => self.forget(),
                inserted => return inserted.map_err(Error::into_rolled_back),
            }
        }
        let table = Table::get(
            session,
            self.config.dialect(),
            if_missing == IfMissing::Create,
            self.has_written.load(Ordering::Relaxed),
            call,
        );
        let inserted = table.and_then(|table| match table {
            Some(table) => self.insert_into(&table, session, call),
            None => Ok(Vec::new()),
        });
        inserted.map_err(Error::into_rolled_back)
    }

    fn insert_into(
        &self,
        table: &Table,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Vec<Owned>> {
        let used = Moment::recent();
        let expired_at = self.state.lock().expired_at;
        if expired_at.is_none_or(|at| used.since(at) > EXPIRY_PERIOD) {
            self.exec(session, &table.delete_expired(), call)?;
            self.state.lock().expired_at = Some(used);
        }
        let count = self.config.pool.max_conns.min(AT_ONCE);
        let ids = (0..count)
            .map(|_| random_id())
            .collect::<Result<Vec<_>>>()?;
        self.exec(session, &table.insert(&ids), call)?;
        let owned = |id| Owned {
            receipt: Receipt { id, number: 0 },
            table: table.clone(),
            used: Some(used),
        };
        Ok(ids.into_iter().map(owned).collect())
    }

    /// Logs why a write is committed without a receipt, or with one that has no row: the first time as a warning.
    pub(super) fn log_lack(&self, reason: &Error) {
        let logger = &self.config.logger;
        let text = "exactly_once: no row could be inserted for the receipt of a write, so a lost response may leave its \
            outcome unknown";
        match self.has_warned.swap(true, Ordering::Relaxed) {
            true => logger.debug(format_args!("{text}: {reason}")),
            false => logger.warn_anyway(&format!("{text}: {reason}")),
        }
    }

    /// Logs why a write on Picodata can have no receipt, once for each reason.
    pub(super) fn explain_lack(&self, reason: &'static str) {
        let is_new = self.explained.lock().insert(reason);
        if is_new {
            let text = "exactly_once: a write has no receipt, so a lost response leaves its outcome unknown";
            self.config.logger.warn_anyway(&format!("{text}: {reason}"));
        }
    }

    /// Deletes the expired receipts on Picodata, if that is due. No write waits for it, since it needs all replicasets.
    pub(super) fn expire_blocks(&self, call: &Call<'_>) {
        let tables = self.blocks.due_for_expiry();
        if tables.is_empty() {
            return;
        }
        let call = call.at_most(Deadline::after(SECOND_SESSION_TIMEOUT));
        let delete = |session: &mut dyn Session| {
            (tables.iter()).try_for_each(|table| table.delete_expired(session, &call))
        };
        if let Err(error) = with_session(&*self.backend, &self.config, &call, delete) {
            (self.config.logger).debug(format_args!(
                "the expired receipts cannot be deleted for now: {error}"
            ));
        }
    }

    /// Deletes the rows of the free receipts, for which no token was given.
    pub(super) fn remove_free(&self, deadline: Deadline) {
        let free = std::mem::take(&mut self.state.lock().free);
        let ids: Vec<_> = free.iter().map(|owned| owned.receipt.id).collect();
        let mut deletes = self.blocks.removal();
        deletes.extend(free.first().map(|first| first.table.delete(&ids)));
        if deletes.is_empty() {
            return;
        }
        let call = Call::until(deadline.min(Deadline::after(REMOVAL_TIMEOUT)));
        let delete = |session: &mut dyn Session| {
            deletes
                .iter()
                .try_for_each(|sql| self.exec(session, sql, &call))
        };
        if let Err(error) = with_session(&*self.backend, &self.config, &call, delete) {
            let logger = &self.config.logger;
            logger.debug(format_args!("the receipts stay until they expire: {error}"));
        }
    }

    fn exec(&self, session: &mut dyn Session, sql: &str, call: &Call<'_>) -> Result<()> {
        let insists = self.has_written.load(Ordering::Relaxed);
        table::write(session, sql, Facts::WRITE, insists, call)
    }
}
