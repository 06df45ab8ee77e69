//! The pragmas that the program has set on a connection to dqlite. No statement runs without them.
//!
//! | what a lost session had | what happens on the next one |
//! | --- | --- |
//! | a setting whose statement is known to have taken effect | that statement runs first |
//! | another setting | every call fails, until the program has made it again |
//! | a temporary table, an attached database | there is none: every call fails |
//!
//! A session reports whether it has any state, and a new one has none. So the statements are due whenever the session is without.

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::{Session, read_with};
use crate::sql::{self, Changes, Dialect, Facts, Setting, Text, Texts};
use crate::value::ValueRef;
use crate::value::params::{BatchItem, ParamsRef};

const QUERY_ONLY: &str = "query_only";
const NO_PARAMS: ParamsRef<'static> = ParamsRef::Positional(&[]);

/// What is known of the state of a connection's session. Most connections have none, and so no value of this type.
#[derive(Default)]
pub(super) struct Settings {
    /// The last one of each name, in the order in which they were made.
    made: Vec<Setting>,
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
}

impl Settings {
    /// `has_other_state` says whether the session has state already.
    pub(super) fn new(has_other_state: bool) -> Box<Self> {
        Box::new(Settings {
            has_other_state,
            ..Settings::default()
        })
    }

    /// Reports whether the next statement may be sent without [`check`](Self::check) and [`apply`](Self::apply).
    pub(super) fn is_settled(&self) -> bool {
        self.missing.is_empty() && !self.is_read_only
    }

    /// Records what a call has done.
    pub(super) fn note(&mut self, sql: &Text<'_>, texts: &Texts, ran: &Ran) {
        if sql::is_ordinary(sql) {
            return;
        }
        let facts = texts.facts(sql);
        if !facts.marks {
            return;
        }
        let changes = Changes::of(sql, Dialect::Sqlite, ran.was_in_transaction);
        self.has_other_state |= changes.has_other_state;
        if ran.has_succeeded || ran.is_unknown || facts.has_several() {
            self.keep(changes.settings, ran.has_succeeded);
        }
    }

    /// Records that a batch was sent. Its results are not followed.
    pub(super) fn note_batch(&mut self, items: &[BatchItem], texts: &Texts) {
        for equal in items.chunk_by(|one, next| std::sync::Arc::ptr_eq(&one.sql, &next.sql)) {
            let sql = &equal[0].sql;
            if texts.facts_of(sql).marks {
                let changes = Changes::of(sql, Dialect::Sqlite, false);
                self.has_other_state |= changes.has_other_state;
                self.keep(changes.settings, false);
            }
        }
    }

    fn keep(&mut self, settings: Vec<Setting>, is_known: bool) {
        for mut setting in settings {
            // From now on it is the program's.
            self.is_read_only &= !(is_known && setting.name == QUERY_ONLY);
            self.made.retain(|one| one.name != setting.name);
            self.missing
                .retain(|name| !(is_known && *name == setting.name));
            setting.statement = setting.statement.filter(|_| is_known);
            self.made.push(setting);
        }
    }

    /// Reports whether the loss of the session would go unnoticed.
    pub(super) fn can_restore(&self) -> bool {
        !self.has_other_state && self.made.iter().all(|one| one.statement.is_some())
    }

    /// Reports whether the session has something that is not a setting, and that no other one can be given.
    pub(super) fn has_other_state(&self) -> bool {
        self.has_other_state
    }

    /// Records that the session is gone.
    pub(super) fn note_lost(&mut self) {
        self.is_read_only = false;
        let unknown = self.made.extract_if(.., |one| one.statement.is_none());
        self.missing.extend(unknown.map(|one| one.name));
    }

    /// Fails if `sql` would run without a setting.
    pub(super) fn check(&self, sql: &Text<'_>) -> Result<()> {
        let Some(name) = self.missing.first() else {
            return Ok(());
        };
        if !sql.is_empty() && !Changes::of(sql, Dialect::Sqlite, false).has_other_statements {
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
        self.made.is_empty() && !self.has_other_state && self.is_settled()
    }

    /// Records that the driver turns `query_only` on until the end of the transaction.
    pub(super) fn note_read_only(&mut self) {
        self.is_read_only = true;
    }
}

/// Reports whether a session of SQLite refuses writes.
pub(super) fn is_query_only(session: &mut dyn Session, call: &Call<'_>) -> Result<bool> {
    let (sql, mut is_on) = (Text::known("PRAGMA query_only", Facts::PRAGMA), false);
    read_with(session, &sql, &[], call, |row| {
        is_on = matches!(row, [ValueRef::Int(1)]);
    })?;
    Ok(is_on)
}
