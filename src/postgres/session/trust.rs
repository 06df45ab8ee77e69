//! Keeps an outdated statement of the cache from failing a transaction on PostgreSQL.
//!
//! The server finds out that a statement is outdated when it binds it, and that error aborts the transaction. So the statement is
//! *checked*: bound inside a savepoint, which is released before it runs. That takes no further round trip and no transaction id, but
//! two commands. A statement is spared them once it has run [`RUNS`] times since the session's last reason for doubt: a rollback, an
//! outdated statement, or a change of the schemas in which names are found. Only from then on would psycopg reuse one.
//!
//! That check cannot serve a batch, whose later statements run after an error. Nor does it see a string that is read as the old type of
//! its column, and then cast to the new one. For those, a text is prepared again for each of its first runs, in a round trip.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::error::Result;
use crate::net::call::Call;
use crate::pool::driver::Session;
use crate::postgres::error::{Cause, Failure};
use crate::postgres::kind::Kind;
use crate::postgres::narrow_params::keeps_text;
use crate::postgres::response::Response;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::prepare::{RELEASE, UNDO};
use crate::postgres::session::run::Run;
use crate::postgres::statements::Prepared;
use crate::sql::sets_by_its_words;
use crate::value::params::ParamsRef;

const RUNS: u64 = 6;
/// A statement's trust is the level of its session at its last run, plus its runs at that level.
const LEVEL: u64 = RUNS + 1;

impl Prepared {
    #[inline]
    pub(super) fn note_reused(&self) {
        self.runs
            .store(self.runs.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    }
}

impl PostgresSession {
    /// Returns the trust of a statement that is prepared now.
    #[inline]
    pub(super) fn level(&self) -> u64 {
        LEVEL
            * (self.doubts.count - self.doubts.renames
                + self.lasting_naming()
                + self.has_left_local())
    }

    /// Returns a number that stays the same for as long as names are found in the same schemas. It is also the same in each
    /// transaction that has made the same local settings.
    #[inline]
    pub(super) fn naming(&self) -> u64 {
        let local = self.doubts.local_in(self.channel.transactions_ended);
        self.lasting_naming().wrapping_add(local.unwrap_or(0))
    }

    /// Records a statement that is sent. Returns a hash if its text and values alone say how it changes the schemas for the rest of the
    /// transaction. That is for `note_local`, once it has succeeded.
    #[inline]
    pub(super) fn note_run(
        &mut self,
        sql: &str,
        mut kind: Kind,
        given: Option<ParamsRef<'_>>,
    ) -> Option<u64> {
        let is_told =
            |_: &_| kind.facts.renames && !kind.facts.marks && sets_by_its_words(sql, self.dialect);
        let hash = |params| {
            BuildHasherDefault::<DefaultHasher>::new().hash_one(format!("{sql} {params:?}"))
        };
        let local = given.filter(is_told).map(hash);
        kind.facts.renames &= local.is_none();
        self.note_sent(&kind);
        local
    }

    /// The end of local settings is a reason for doubt too.
    #[inline]
    fn has_left_local(&self) -> u64 {
        let has_ended = |(transaction, _)| transaction != self.channel.transactions_ended;
        u64::from(self.doubts.local.is_some_and(has_ended))
    }

    #[inline]
    fn lasting_naming(&self) -> u64 {
        let has_ended = |transaction| transaction != self.channel.transactions_ended;
        self.doubts.renames + u64::from(self.doubts.renamed_in.is_some_and(has_ended))
    }

    #[inline]
    pub(super) fn note_bound(&self, prepared: &Prepared, runs: usize) {
        let (level, trust) = (self.level(), prepared.trust.load(Ordering::Relaxed));
        let trust = (trust.max(level) + runs as u64).min(level + RUNS);
        prepared.trust.store(trust, Ordering::Relaxed);
    }

    /// Reports whether a statement of the cache has to be checked.
    #[inline]
    pub(super) fn needs_check(&self, known: &Prepared) -> bool {
        known.trust.load(Ordering::Relaxed) < self.level() + RUNS
            && known.name.is_some()
            && self.checks(known)
            && match self.transaction.is_due() {
                true => !self.doubts.is_repeated,
                false => self.in_transaction(),
            }
    }

    /// PostgreSQL reports that parameter from 14 on. Other servers of its protocol may have no savepoints.
    fn checks(&self, known: &Prepared) -> bool {
        self.greeting.in_hot_standby.is_some() && !known.kind.facts.is_own
    }

    fn is_young(&self, known: &Prepared) -> bool {
        known.runs.load(Ordering::Relaxed) < RUNS && !self.is_picodata() && !known.kind.facts.is_own
    }

    /// Reports whether the first statement of a text is too young to read one of these values as another type than text.
    #[inline]
    pub(super) fn doubts_strings(&self, known: &Prepared, params: ParamsRef<'_>) -> bool {
        self.is_young(known) && known.parses(params, keeps_text)
    }

    /// Has a text prepared for this number of runs, unless it has run often.
    pub(super) fn forget_if_young(&mut self, sql: &str, runs: usize) {
        let before = match self.statements.get(sql).cloned() {
            Some(known) if self.is_young(&known) => known.runs.load(Ordering::Relaxed),
            None if !self.is_picodata() => 0,
            _ => return,
        };
        self.statements.remove(sql);
        *self.doubts.runs.entry(sql.into()).or_insert(before) += runs as u64;
    }

    /// Forgets the statement of a text if it was prepared under other settings, or for another time. For requests that bind many times.
    pub(super) fn forget_if_doubted(&mut self, sql: &str) {
        if let Some(known) = self.statements.get(sql).cloned()
            && !self.is_picodata()
            && !known.kind.facts.is_own
            && (known.naming != self.naming()
                || self.must_check_types(&known, ParamsRef::Positional(&[])))
        {
            self.statements.remove(sql);
        }
    }

    /// Prepares a statement of the cache again if the server has not bound it, its age may be the reason, and no transaction is lost.
    #[cold]
    pub(super) fn renew_unbound(
        &mut self,
        run: &Run<'_>,
        old: &Prepared,
        (failure, response): (&Failure, &Response),
        call: &Call<'_>,
    ) -> Result<Option<Arc<Prepared>>> {
        // The old type of a parameter does not take its value, or was dropped.
        let code = failure.error.sqlstate().unwrap_or_default();
        let is_about_type =
            code.starts_with("22") || matches!(code, "23502" | "23514" | "42704" | "XX000");
        let is_checked = response.is_in_check();
        let may_help = match is_checked {
            true => is_about_type || failure.cause == Cause::Stale,
            false => is_about_type && response.is_unbound() && !self.in_transaction(),
        };
        if is_checked && !may_help && failure.is_answer() && self.channel.is_drained() {
            // The error has to abort more than the savepoint, and so free the locks. The second RELEASE does that by failing.
            let _ = self.run_internal(&format!("{UNDO}; {RELEASE}"), call);
        }
        if !may_help || !failure.is_answer() || self.is_picodata() {
            return Ok(None);
        }
        if is_checked {
            self.drain(call)?;
            self.run_internal(UNDO, call)?;
        }
        self.forget_stale(run.sql);
        let again = self.prepare_text(run.sql, old.kind, run.given.values(), call)?;
        // An error of its own has to fail the transaction.
        Ok(Some(again).filter(|again| is_checked || again.params != old.params))
    }
}
