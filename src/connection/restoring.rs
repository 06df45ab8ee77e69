//! Whether a connection gets another session after it has lost one, and the steps that give that its [`Settings`].
//!
//! It gets none if the lost one may have had state that cannot be made again. On PostgreSQL that is so after any statement of the
//! program. Picodata keeps no state for a session.

use crate::connection::Connection;
use crate::connection::recovery::{RecoveringSession, Retries};
use crate::connection::settings::{Ran, Settings, is_query_only};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::Session;
use crate::sql::Text;
use crate::value::params::{BatchItem, ParamsRef};

impl RecoveringSession {
    /// Reports whether the program may rely on something in its session, or in one that it has lost.
    pub(super) fn has_state(&self) -> bool {
        self.lost_session_state
            || self.settings.as_ref().is_some_and(|one| !one.is_empty())
            || self.peek().is_some_and(Session::has_session_state)
    }

    /// Reports whether the state of a session, if it has any, is more than settings.
    fn is_irreplaceable(&self) -> bool {
        self.settings
            .as_ref()
            .is_none_or(|one| one.has_other_state())
    }

    /// Fails if `sql` would run without something that a lost session had, and that the next one cannot be given.
    #[cold]
    pub(super) fn check_settings(&mut self, sql: &Text<'_>) -> Result<()> {
        if self.lost_session_state && self.starts_anew {
            (self.lost_session_state, self.settings) = (false, None);
        }
        if self.lost_session_state && self.is_irreplaceable() {
            self.lease = None;
            self.lose_unbegun();
            return Err(Error::new(ErrorKind::Closed, LOST));
        }
        let Some(settings) = &mut self.settings else {
            return Ok(());
        };
        if std::mem::take(&mut self.lost_session_state) {
            settings.note_lost();
        }
        let checked = settings.check(sql);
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

    /// Records what a call has left in its session.
    #[inline]
    pub(super) fn note_settings(
        &mut self,
        sql: &Text<'_>,
        error: Option<&Error>,
        was_in_transaction: bool,
    ) {
        self.starts_anew = self.starts_anew && sql.is_own() && sql.starts_with("BEGIN");
        if self.follows_settings() {
            let ran = Ran {
                has_succeeded: error.is_none(),
                is_unknown: error.is_some_and(|error| error.outcome() == Outcome::Unknown),
                was_in_transaction,
            };
            self.follow(sql, &ran);
        }
    }

    #[inline]
    fn follows_settings(&self) -> bool {
        !self.pool.config.dialect().is_postgres()
            && self.peek().is_some_and(Session::has_session_state)
    }

    #[inline(never)]
    fn follow(&mut self, sql: &Text<'_>, ran: &Ran) {
        let texts = self.pool.backend.texts();
        // State that no text explains cannot be restored.
        if self.settings.is_some() || texts.facts(sql).marks {
            self.settings.get_or_insert_default().note(sql, texts, ran);
        }
    }

    /// Records what a batch that was sent may leave in its session.
    pub(super) fn note_batch_settings(&mut self, items: &[BatchItem]) {
        if self.follows_settings() {
            let texts = self.pool.backend.texts();
            self.settings
                .get_or_insert_default()
                .note_batch(items, texts);
        }
    }
}

impl Connection {
    /// Reports whether the connection has lost a session that cannot be replaced, so that every statement fails with
    /// [`ErrorKind::Closed`]. Never blocks, and so does not notice a server that has gone silent.
    pub fn is_lost(&mut self) -> bool {
        let own = &mut self.session;
        if own.pool.is_forked() {
            return false;
        }
        let session = own.lease.as_mut().and_then(|lease| lease.session().ok());
        let has_ended = session.is_some_and(|one| one.has_session_state() && one.has_ended());
        (has_ended || own.lost_session_state) && own.is_irreplaceable()
    }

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
            let new = || Settings::new(had_state);
            (self.session.settings.get_or_insert_with(new)).note_read_only();
        }
        done
    }
}

const LOST: &str = "the connection was lost, and is not replaced, since its session may have had settings, temporary tables or \
                    locks; close it, and open another one";

impl Error {
    /// Reports whether a connection is closed because it was lost, and not by its program.
    pub(crate) fn is_of_lost_session(&self) -> bool {
        self.message().starts_with(LOST)
    }
}
