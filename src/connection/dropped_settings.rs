//! A setting that a call of a pool makes ends with that call. Released programs make such calls, so they get a warning.
//!
//! One of them would destroy data: SQLite's way to rebuild a table turns foreign keys off, since DROP TABLE otherwise deletes the
//! rows that refer to the table. So from a dropped `PRAGMA foreign_keys = OFF` until its `ON`, no DROP TABLE of the pool cascades.

use std::sync::atomic::Ordering;

use crate::config::SessionReset;
use crate::connection::Connection;
use crate::connection::recovery::RecoveringSession;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::{Session, read_rows};
use crate::pool::inner::PoolInner;
use crate::sql::{self, Changes, Dialect, Effect, Facts, Setting};
use crate::value::ValueRef;

// The values of `PoolInner::dropped_foreign_keys`. After the last, sessions may still keep referring rows.
const NEVER_OFF: u8 = 0;
const OFF: u8 = 1;
const ON_AGAIN: u8 = 2;

/// SQLite's code for an unknown function.
const SQLITE_ERROR: i32 = 1;

/// Each table that a DROP TABLE may change, behind the one that is dropped.
const REFERRING: &str = "SELECT k.\"table\", m.name FROM sqlite_master AS m, pragma_foreign_key_list(m.name) AS k \
    WHERE m.type = 'table' AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT') AND (SELECT foreign_keys FROM pragma_foreign_keys)";

/// The tables that a call drops, in a pool that has dropped `foreign_keys = OFF`.
pub(super) struct Drops {
    tables: Vec<String>,
    is_off: bool,
}

impl Drops {
    /// Gets the session ready for the call, or fails if its server would delete other rows with the tables.
    #[cold]
    pub(super) fn prepare(&self, session: &mut dyn Session, call: &Call<'_>) -> Result<()> {
        let keep = format!(
            "SELECT quorate_keep_referring_rows({})",
            u8::from(self.is_off)
        );
        let prepared = match read_rows(session, &keep, call, |_| {}) {
            // Earlier releases and other servers lack the function.
            Err(error) if error.code() == Some(SQLITE_ERROR) && !self.is_off => Ok(()),
            Err(error) if error.code() == Some(SQLITE_ERROR) => self.refuse_cascade(session, call),
            done => done,
        };
        prepared.map_err(|error| error.with_outcome(Outcome::NotSent))
    }

    fn refuse_cascade(&self, session: &mut dyn Session, call: &Call<'_>) -> Result<()> {
        let drops = |name: &str| (self.tables.iter()).any(|table| table.eq_ignore_ascii_case(name));
        let mut referring = Vec::new();
        read_rows(session, REFERRING, call, |row| {
            if let [ValueRef::Text(parent), ValueRef::Text(child)] = row
                && drops(parent)
                && !drops(child)
            {
                referring.push((parent.to_string(), child.to_string()));
            }
        })?;
        for (parent, child) in referring {
            let any = format!("SELECT 1 FROM \"{}\" LIMIT 1", child.replace('"', "\"\""));
            let mut has_rows = false;
            read_rows(session, &any, call, |_| has_rows = true)?;
            if has_rows {
                let text = format!(
                    "dropping the table {parent:?} would delete or change rows of {child:?}, since `PRAGMA foreign_keys = OFF` \
                     was run on the pool, and has ended with its call: hold one connection (acquire, Conn) for both"
                );
                return Err(Error::new(ErrorKind::Misuse, text));
            }
        }
        Ok(())
    }
}

impl Connection {
    /// For a connection that goes back to the pool. A `PRAGMA foreign_keys` that it has not used was meant for the pool.
    pub(crate) fn drop_unused_setting(&mut self) {
        let pool = &self.session.pool;
        if let Some(is_on) = self.session.unused_foreign_keys.take()
            && !pool.is_forked()
            && pool.has_foreign_keys()
        {
            pool.note_foreign_keys(is_on);
            if !is_on {
                pool.warn_of_dropped("foreign_keys");
            }
        }
    }

    /// Returns what has to precede a call with these texts, if anything does.
    #[inline]
    pub(super) fn drops_of<'a, T: IntoIterator<Item = &'a str>>(
        &self,
        texts: impl FnOnce() -> T,
    ) -> Option<Drops> {
        match self
            .session
            .pool
            .dropped_foreign_keys
            .load(Ordering::Relaxed)
        {
            NEVER_OFF => None,
            state => self.find_drops(&mut texts().into_iter(), state == OFF),
        }
    }

    #[cold]
    fn find_drops(&self, texts: &mut dyn Iterator<Item = &str>, is_off: bool) -> Option<Drops> {
        let (mut tables, mut before) = (Vec::new(), String::new());
        for text in texts.filter(|text| !sql::is_ordinary(text)) {
            for statement in sql::statements(text, Dialect::Sqlite) {
                match sql::dropped_table(statement) {
                    Some(table) => tables.push(table.to_owned()),
                    // A statement may end with a comment.
                    None if tables.is_empty() => before.extend([statement, "\n;"]),
                    None => {}
                }
            }
        }
        if tables.is_empty() {
            return None;
        }
        // What the program has said on this very connection takes effect.
        let made = Changes::of(&before, Dialect::Sqlite, self.in_transaction()).settings;
        let is_said = made.iter().any(|one| one.foreign_keys().is_some())
            || self.session.left_foreign_keys.is_some();
        let is_off = is_off && !is_said;
        Some(Drops { tables, is_off })
    }
}

impl RecoveringSession {
    /// Records the settings of a text that has run, and warns of those that will not apply to the next statement.
    #[cold]
    pub(super) fn note_dropped(&mut self, sql: &str, was_in_transaction: bool) {
        let (pool, dialect) = (&*self.pool, self.pool.config.dialect());
        let mut changes = Changes::of(sql, dialect, was_in_transaction);
        let own = self.settings.as_ref().and_then(|all| all.foreign_keys());
        if changes.ignores_foreign_keys && own.unwrap_or_else(|| pool.has_foreign_keys()) {
            pool.config.logger.warn_once(
                "foreign keys in a transaction",
                format_args!(
                    "`PRAGMA foreign_keys = OFF` has no effect in a transaction, so DROP TABLE still deletes the rows that refer \
                     to its table with ON DELETE CASCADE: run the pragma before BEGIN, on the same connection"
                ),
            );
        }
        // A program that turns them off and on again says nothing of an earlier call, which may be another thread's.
        let turns_off = (changes.settings.iter()).any(|one| one.foreign_keys() == Some(false));
        if self.is_kept {
            let made = changes
                .settings
                .iter()
                .rev()
                .find_map(Setting::foreign_keys);
            let is_own = turns_off || self.left_foreign_keys.is_some();
            self.left_foreign_keys = made.or(self.left_foreign_keys);
            self.unused_foreign_keys =
                made.filter(|is_on| !(changes.has_other_statements || *is_on && is_own));
            return;
        }
        // A script with a whole transaction behind the pragma, as a dump has, has turned them off for itself.
        let mut behind = sql::statements(sql, dialect).skip_while(|one| {
            let settings = Changes::of(one, dialect, false).settings;
            !settings.iter().any(|one| one.foreign_keys() == Some(false))
        });
        let is_whole = turns_off && behind.any(|one| Facts::of(one, dialect).effect == Effect::End);
        let counts = |is_on: &bool| if *is_on { !turns_off } else { !is_whole };
        // Only the last one of a name would have stayed.
        while let Some(setting) = changes.settings.pop() {
            changes
                .settings
                .retain(|earlier| earlier.name != setting.name);
            let foreign_keys = setting.foreign_keys();
            if let Some(is_on) = foreign_keys.filter(counts) {
                pool.note_foreign_keys(is_on);
            }
            if foreign_keys != Some(pool.has_foreign_keys()) && !setting.is_reset(dialect) {
                pool.warn_of_dropped(&setting.name);
            }
        }
    }

    /// Records that another pool passes the connection on. Its program may run the next statement on any other.
    #[cold]
    pub(super) fn leave_settings(&mut self) {
        self.unused_foreign_keys = None;
        let Some(is_on) = self.left_foreign_keys.take() else {
            return;
        };
        self.pool.note_foreign_keys(is_on);
        let is_reset = self.pool.config.pool.session_reset == SessionReset::Always;
        if is_reset && is_on != self.pool.has_foreign_keys() {
            self.pool.warn_of_dropped("foreign_keys");
        }
    }
}

impl PoolInner {
    /// Reports whether a new session of dqlite enforces foreign keys.
    fn has_foreign_keys(&self) -> bool {
        let all = self.config.pool.on_connect.iter();
        let settings = all.flat_map(|sql| Changes::of(sql, Dialect::Sqlite, false).settings);
        (settings.filter_map(|one| one.foreign_keys()).last()).unwrap_or(true)
    }

    fn note_foreign_keys(&self, is_on: bool) {
        let (state, order) = (&self.dropped_foreign_keys, Ordering::Relaxed);
        match is_on {
            true => _ = state.compare_exchange(OFF, ON_AGAIN, order, order),
            false if self.has_foreign_keys() => state.store(OFF, order),
            false => {}
        }
    }

    fn warn_of_dropped(&self, name: &str) {
        let rest = match name == "foreign_keys"
            && self.dropped_foreign_keys.load(Ordering::Relaxed) == OFF
        {
            true => {
                ". Until the pool gets `PRAGMA foreign_keys = ON`, its DROP TABLE leaves the rows that refer to the table"
            }
            false => "",
        };
        self.config.logger.warn_once(
            ("setting", name),
            format_args!(
                "the setting `{}` was made by a call of the pool, and has ended with that call: put it into the option \
                 on_connect for all connections, or hold one connection (acquire, Conn) for the statements that need it{rest}",
                name.escape_debug()
            ),
        );
    }
}
