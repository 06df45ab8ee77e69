//! The steps of a call that keep the session and the [`Settings`] of its connection in step.

use std::sync::Arc;

use crate::connection::Connection;
use crate::connection::recovery::{RecoveringSession, Retries};
use crate::connection::settings::{Ran, Settings, is_query_only};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::Session;
use crate::sql::{self, Effect, Text};
use crate::value::params::{BatchItem, ParamsRef};

impl RecoveringSession {
    /// Fails if `sql` would run without something that a lost session had, and that the next one cannot be given.
    #[cold]
    pub(super) fn check_settings(&mut self, sql: &Text<'_>) -> Result<()> {
        let is_lost = std::mem::take(&mut self.lost_session_state);
        let misses_state = is_lost && self.settings.as_mut().is_none_or(|one| one.note_lost());
        let checked = match &self.settings {
            _ if misses_state => Err(session_state_lost()),
            Some(settings) => settings.check(sql),
            None => Ok(()),
        };
        checked.inspect_err(|_| self.lose_unbegun())
    }

    /// Gives the session the settings of the program, or closes it and pauses before the next one is tried.
    #[cold]
    pub(super) fn apply_settings<'c>(
        &mut self,
        call: &Call<'c>,
        retries: &mut Retries<'c>,
    ) -> Result<()> {
        let (Some(settings), Some(lease)) = (&mut self.settings, &mut self.lease) else {
            return Ok(());
        };
        let Err(error) = settings.apply(lease.session()?, call) else {
            if settings.is_empty() {
                self.settings = None;
            }
            return Ok(());
        };
        let failed = self.failed(error.with_outcome(Outcome::NotSent), false, call, retries);
        self.discard();
        self.lost_session_state = true;
        failed.inspect_err(|_| self.lose_unbegun())
    }

    /// Records what a call has left in its session. `had_state` says whether that had state before.
    #[inline]
    pub(super) fn note_settings(
        &mut self,
        sql: &Text<'_>,
        error: Option<&Error>,
        was_in_transaction: bool,
        had_state: bool,
    ) {
        let Some(session) = self.peek().filter(|session| session.has_session_state()) else {
            return;
        };
        let ran = Ran {
            has_succeeded: error.is_none(),
            is_unknown: error.is_some_and(|error| error.outcome() == Outcome::Unknown),
            was_in_transaction,
            is_in_transaction: session.in_transaction(),
        };
        self.follow(sql, &ran, had_state);
    }

    #[inline(never)]
    fn follow(&mut self, sql: &Text<'_>, ran: &Ran, had_state: bool) {
        let (texts, dialect) = (self.pool.backend.texts(), self.pool.config.dialect());
        // State that no text explains is reported when it is lost.
        if self.settings.is_some() || texts.facts(sql).marks {
            // SQLite applies a pragma when it prepares it.
            let new = || Settings::new(dialect, had_state && dialect.is_postgres());
            self.settings.get_or_insert_with(new).note(sql, texts, ran);
            (self.unused_foreign_keys)
                .take_if(|_| !sql.is_empty() && texts.facts(sql).verb != sql::Keyword::Pragma);
            let may_mark = dialect.is_postgres() || !sql::is_ordinary(sql);
            // The first statements of a text that fails have run.
            let has_run =
                || ran.has_succeeded || !dialect.is_postgres() && texts.facts(sql).has_several();
            if may_mark && texts.facts(sql).marks && has_run() {
                self.note_dropped(sql, ran.was_in_transaction);
            }
        }
    }

    /// Records what a batch that was sent may leave in its session.
    pub(super) fn note_batch_settings(&mut self, items: &[BatchItem], was_in_transaction: bool) {
        if self.peek().is_some_and(Session::has_session_state) {
            let dialect = self.pool.config.dialect();
            let settings = (self.settings).get_or_insert_with(|| Settings::new(dialect, true));
            let texts = self.pool.backend.texts();
            settings.note_batch(items, texts);
            // Many batches repeat one statement.
            let equals = items.chunk_by(|one, next| Arc::ptr_eq(&one.sql, &next.sql));
            let counted = equals.map(|equal| &*equal[0].sql).filter(|sql| {
                let facts = texts.facts_of(sql);
                facts.marks || facts.effect != Effect::None
            });
            // A statement may end with a comment.
            let script = counted.collect::<Vec<_>>().join("\n;");
            self.note_dropped(&script, was_in_transaction);
            self.unused_foreign_keys = None;
        }
    }
}

impl Connection {
    /// Makes the open transaction refuse writes. SQLite has only a setting of the session for that, which is put back before
    /// the first call after the transaction, however that has ended.
    pub(crate) fn refuse_writes(&mut self) -> Result<()> {
        if !self.in_transaction() {
            let text = "only a transaction can be made read-only: begin one first";
            return Err(Error::new(ErrorKind::Misuse, text));
        }
        let dialect = self.dialect();
        if dialect.is_postgres() {
            return self.exec("SET TRANSACTION READ ONLY", ()).map(drop);
        }
        let had_state = self.session.peek().is_some_and(Session::has_session_state);
        let mut is_changed = false;
        let done = self.run(&Text::none(), |session, call| {
            if !is_query_only(session, call)? {
                is_changed = true;
                let sql = Text::new("PRAGMA query_only = 1");
                session.exec(&sql, ParamsRef::Positional(&[]), call)?;
            }
            Ok(())
        });
        if is_changed && self.session.lease.is_some() {
            let new = || Settings::new(dialect, had_state);
            (self.session.settings.get_or_insert_with(new)).note_read_only();
        }
        done
    }
}

/// Returns the error of the first call that would run without a temporary table or a lock.
fn session_state_lost() -> Error {
    Error::new(
        ErrorKind::Closed,
        "the connection was lost after an earlier error, and with it the temporary tables, attached databases and locks of \
         its session, and the settings that functions have made; set them up again before you continue",
    )
}
