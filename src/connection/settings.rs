//! The settings that the program has made on a connection. No statement runs without them.
//!
//! | what a lost session had | what happens on the next one |
//! | --- | --- |
//! | a setting whose statement is known to have taken effect | that statement runs first |
//! | another setting | every call fails, until the program has made it again |
//! | a temporary table, an attached database, a lock | the first call fails |
//!
//! A session reports whether it has any state, and a new one has none. So the statements are due whenever the session is without.

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::{Session, read_with};
use crate::sql::{
    self, ALL_SETTINGS, Changes, Dialect, Effect, Facts, Keyword, SessionEffect, Setting, Text,
    Texts,
};
use crate::value::ValueRef;
use crate::value::params::{BatchItem, ParamsRef};

const QUERY_ONLY: &str = "query_only";
const NO_PARAMS: ParamsRef<'static> = ParamsRef::Positional(&[]);

/// What is known of the state of a connection's session. Most connections have none, and so no value of this type.
pub(super) struct Settings {
    dialect: Dialect,
    /// The last one of each name, in the order in which they were made.
    made: Vec<Setting>,
    /// Those of PostgreSQL's open transaction, which a rollback undoes.
    uncommitted: Vec<Setting>,
    /// The names of those that were lost with a session, and whose values are not known.
    missing: Vec<String>,
    has_other_state: bool,
    /// Whether the driver has turned `query_only` on for a transaction, and has yet to turn it off.
    is_read_only: bool,
}

/// A call that has run on a session with state.
pub(super) struct Ran {
    pub(super) has_succeeded: bool,
    /// Whether it has failed with an unknown outcome.
    pub(super) is_unknown: bool,
    pub(super) was_in_transaction: bool,
    pub(super) is_in_transaction: bool,
}

impl Settings {
    /// `has_other_state` says whether the session has state already.
    pub(super) fn new(dialect: Dialect, has_other_state: bool) -> Box<Self> {
        Box::new(Settings {
            dialect,
            made: Vec::new(),
            uncommitted: Vec::new(),
            missing: Vec::new(),
            has_other_state,
            is_read_only: false,
        })
    }

    /// Reports whether the next statement may be sent without [`check`](Self::check) and [`apply`](Self::apply).
    pub(super) fn is_settled(&self) -> bool {
        self.missing.is_empty() && !self.is_read_only
    }

    /// Records what a call has done.
    pub(super) fn note(&mut self, sql: &Text<'_>, texts: &Texts, ran: &Ran) {
        let is_postgres = self.dialect.is_postgres();
        if !is_postgres && sql::is_ordinary(sql) {
            return;
        }
        let facts = texts.facts(sql);
        // A function may have made settings that only the server has seen.
        self.has_other_state |= !facts.marks && facts.leaves >= SessionEffect::Possible;
        let decides = !self.uncommitted.is_empty() && facts.effect != Effect::None;
        let changes = match facts.marks || decides {
            true => Changes::of(sql, self.dialect, ran.was_in_transaction),
            false => Changes::default(),
        };
        self.has_other_state |= changes.has_other_state;
        let mut settings = changes.settings;
        if !ran.has_succeeded && !facts.has_several() && (is_postgres || !ran.is_unknown) {
            settings.clear();
        }
        if !is_postgres {
            return self.keep(settings, ran.has_succeeded);
        }
        self.uncommitted.append(&mut settings);
        let may_commit = facts.is_empty() || facts.has_several() && facts.effect != Effect::None;
        let is_undone = facts.is_rollback() || !ran.has_succeeded && !may_commit;
        // It is not known how far a script has come, or to which point a transaction has returned.
        let is_known = ran.has_succeeded && !changes.undoes && !facts.is_empty();
        if ran.is_in_transaction && !facts.is_rollback() {
            let may_end = facts.may_end_transaction(false);
            if may_end || changes.undoes {
                let settings = std::mem::take(&mut self.uncommitted);
                self.keep(settings, is_known && facts.keyword == Keyword::Commit);
            }
            return;
        }
        let settings = std::mem::take(&mut self.uncommitted);
        if !is_undone {
            self.keep(settings, is_known);
        }
    }

    /// Records that a batch was sent. Its results are not followed.
    pub(super) fn note_batch(&mut self, items: &[BatchItem], texts: &Texts) {
        let is_postgres = self.dialect.is_postgres();
        for equal in items.chunk_by(|one, next| std::sync::Arc::ptr_eq(&one.sql, &next.sql)) {
            let sql = &equal[0].sql;
            let facts = texts.facts_of(sql);
            self.has_other_state |= !facts.marks && facts.leaves >= SessionEffect::Possible;
            if is_postgres && facts.effect != Effect::None {
                self.note_partly_rolled_back();
            }
            if facts.marks {
                let changes = Changes::of(sql, self.dialect, false);
                self.has_other_state |= changes.has_other_state;
                self.keep(changes.settings, false);
            }
        }
    }

    fn keep(&mut self, settings: Vec<Setting>, is_known: bool) {
        for mut setting in settings {
            // From now on it is the program's.
            self.is_read_only &= !(is_known && setting.name == QUERY_ONLY);
            let resets = is_known && setting.name == ALL_SETTINGS;
            let is_replaced = |name: &str| name == setting.name || resets && !is_identity(name);
            self.made.retain(|one| !is_replaced(&one.name));
            self.missing.retain(|name| !(is_known && is_replaced(name)));
            setting.statement = setting.statement.filter(|_| is_known);
            self.made.push(setting);
        }
    }

    /// Returns whether the program has turned foreign keys on or off.
    pub(super) fn foreign_keys(&self) -> Option<bool> {
        self.made.iter().find_map(Setting::foreign_keys)
    }

    pub(super) fn note_rolled_back(&mut self) {
        self.uncommitted.clear();
    }

    /// Records that it is not known which settings of the transaction are left.
    pub(super) fn note_partly_rolled_back(&mut self) {
        let settings = std::mem::take(&mut self.uncommitted);
        self.keep(settings, false);
    }

    /// Reports whether the loss of the session would go unnoticed.
    pub(super) fn can_restore(&self) -> bool {
        !self.has_other_state && self.made.iter().all(|one| one.statement.is_some())
    }

    /// Records that the session is gone. Returns true if it had something that is not a setting.
    pub(super) fn note_lost(&mut self) -> bool {
        self.uncommitted.clear();
        self.is_read_only = false;
        let unknown = self.made.extract_if(.., |one| one.statement.is_none());
        self.missing.extend(unknown.map(|one| one.name));
        std::mem::take(&mut self.has_other_state)
    }

    /// Fails if `sql` would run without a setting.
    pub(super) fn check(&self, sql: &Text<'_>) -> Result<()> {
        let is_made = |name: &String| self.uncommitted.iter().any(|one| one.name == *name);
        let Some(name) = self.missing.iter().find(|name| !is_made(name)) else {
            return Ok(());
        };
        if !sql.is_empty() && !Changes::of(sql, self.dialect, false).has_other_statements {
            return Ok(());
        }
        Err(Error::new(
            ErrorKind::Closed,
            format!(
                "the connection was lost after an earlier error, and with it the settings of its session, of which `{name}` \
                 cannot be restored: set it again in a statement of its own, or close the connection"
            ),
        ))
    }

    /// Reports whether the session has other settings than the program has made.
    pub(super) fn is_due(&self, session: &dyn Session) -> bool {
        match self.is_read_only {
            true => !session.in_transaction(),
            false => !self.made.is_empty() && !session.has_session_state(),
        }
    }

    /// Gives the session the settings of the program. After an error, it must not be used any more.
    pub(super) fn apply(&mut self, session: &mut dyn Session, call: &Call<'_>) -> Result<()> {
        if self.is_read_only {
            session.exec(&Text::new("PRAGMA query_only = 0"), NO_PARAMS, call)?;
            self.is_read_only = false;
            if self.is_empty() {
                session.accept_session_state();
            }
            return Ok(());
        }
        for setting in &self.made {
            if let Some(statement) = &setting.statement {
                let done = session.exec(&Text::new(statement), NO_PARAMS, call);
                done.map_err(|error| {
                    error.context(format_args!(
                        "cannot restore the setting `{}` after the connection was lost",
                        setting.name
                    ))
                })?;
            }
        }
        if !session.has_session_state() {
            // They are those of every session.
            self.made.clear();
        }
        Ok(())
    }

    /// Reports whether the program has left nothing in the session, and misses nothing.
    pub(super) fn is_empty(&self) -> bool {
        self.made.is_empty()
            && self.uncommitted.is_empty()
            && !self.has_other_state
            && self.is_settled()
    }

    /// Records that the driver turns `query_only` on until the end of the transaction.
    pub(super) fn note_read_only(&mut self) {
        self.is_read_only = true;
    }
}

/// Reports whether a setting is one of those that RESET ALL leaves alone.
fn is_identity(name: &str) -> bool {
    matches!(name, "role" | "authorization" | "session_authorization")
}

/// Reports whether a session of SQLite refuses writes.
pub(super) fn is_query_only(session: &mut dyn Session, call: &Call<'_>) -> Result<bool> {
    let (sql, mut is_on) = (Text::known("PRAGMA query_only", Facts::PRAGMA), false);
    read_with(session, &sql, &[], call, |row| {
        is_on = matches!(row, [ValueRef::Int(1)]);
    })?;
    Ok(is_on)
}
