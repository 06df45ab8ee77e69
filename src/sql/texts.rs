//! A text on its way through a call, and what a pool remembers of the texts that it has seen.

use std::borrow::Cow;
use std::cell::Cell;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use lru::LruCache;

use crate::error::Result;
use crate::lock::{Mutex, MutexGuard};
use crate::process;
use crate::sql::dialect::Dialect;
use crate::sql::facts::Facts;
use crate::sql::parameter::{ParameterList, parameters};
use crate::sql::parameters::flow::{Flow, flows};
use crate::sql::placeholder::{Placeholders, has_numbered, rewrite};
use crate::sql::sharing::Names;

/// The most texts that a pool remembers, and the most bytes in all of them.
const MAX_TEXTS: usize = 1024;
const MAX_BYTES: usize = 1024 * 1024;

/// The length in bytes from which on a text is not remembered.
pub(crate) const LONG_TEXT: usize = 32 * 1024;

/// The text of a call. The first layer that needs its facts gets them from [`Texts`], and the others find them here. A
/// session that has prepared the text has them already.
pub(crate) struct Text<'a> {
    sql: &'a str,
    facts: Cell<Option<Facts>>,
}

impl<'a> Text<'a> {
    /// Returns a text of the program.
    #[inline]
    pub(crate) fn new(sql: &'a str) -> Self {
        Text {
            sql,
            facts: Cell::new(None),
        }
    }

    /// Returns a text whose facts are known, as those of the driver's own are.
    #[inline]
    pub(crate) fn known(sql: &'a str, facts: Facts) -> Self {
        Text {
            sql,
            facts: Cell::new(Some(facts)),
        }
    }

    /// Returns the text of a call that runs no statement, or several.
    pub(crate) fn none() -> Self {
        Text::known("", Facts::EMPTY)
    }

    pub(crate) fn begin() -> Self {
        Text::known("BEGIN", Facts::BEGIN)
    }

    pub(crate) fn begin_immediate() -> Self {
        Text::known("BEGIN IMMEDIATE", Facts::BEGIN_LOCKED)
    }

    pub(crate) fn commit() -> Self {
        Text::known("COMMIT", Facts::COMMIT)
    }

    pub(crate) fn rollback() -> Self {
        Text::known("ROLLBACK", Facts::ROLLBACK)
    }

    pub(crate) fn as_str(&self) -> &'a str {
        self.sql
    }

    /// Returns a text of the driver around one of the program, for PostgreSQL's protocol. Its parameters are `$n`.
    pub(crate) fn numbered(sql: &'a str, texts: &Texts) -> Self {
        let mut facts = texts.facts(&Text::new(sql));
        facts.is_numbered = true;
        Text::known(sql, facts)
    }

    /// The same for a block of Picodata, in which a string may contain `$$`.
    pub(crate) fn numbered_block(sql: &'a str, texts: &Texts) -> Self {
        let mut facts = texts.facts(&Text::new("DO $$ $$"));
        facts.is_numbered = true;
        Text::known(sql, facts)
    }

    /// Reports whether its parameters are those of the server, whichever style the program has chosen.
    pub(crate) fn is_numbered(&self) -> bool {
        (self.facts.get()).is_some_and(|facts| facts.is_own || facts.is_numbered)
    }

    /// Reports whether the driver has written the text.
    pub(crate) fn is_own(&self) -> bool {
        self.facts.get().is_some_and(|facts| facts.is_own)
    }
}

impl Deref for Text<'_> {
    type Target = str;

    fn deref(&self) -> &str {
        self.sql
    }
}

/// A text with its facts, and with the answers that only some calls need, each found when it is first asked for.
pub(crate) struct Scanned {
    sql: Arc<str>,
    dialect: Dialect,
    facts: Facts,
    parameters: OnceLock<Arc<ParameterList>>,
    flows: OnceLock<Vec<Flow>>,
    native: OnceLock<Option<Box<str>>>,
    names: OnceLock<Names>,
}

impl Scanned {
    pub(crate) fn new(sql: &str, dialect: Dialect) -> Self {
        Scanned {
            sql: sql.into(),
            dialect,
            facts: Facts::of(sql, dialect),
            parameters: OnceLock::new(),
            flows: OnceLock::new(),
            native: OnceLock::new(),
            names: OnceLock::new(),
        }
    }

    /// See [`parameters`].
    pub(crate) fn parameters(&self) -> Result<&Arc<ParameterList>> {
        get_or_try(&self.parameters, || {
            parameters(&self.sql, self.dialect).map(Arc::new)
        })
    }

    /// See [`flows`].
    pub(crate) fn flows(&self) -> &[Flow] {
        self.flows.get_or_init(|| flows(&self.sql, self.dialect))
    }

    /// Returns the text with SQLite's own placeholders, unless it has only those. `from` is the style of the pool, and so the same in
    /// each call.
    pub(crate) fn native(&self, from: Placeholders) -> Result<Option<&str>> {
        let find = || {
            let sql = match from {
                Placeholders::Pyformat => rewrite(&self.sql, from, self.dialect)?.sql,
                _ => Cow::Borrowed(&*self.sql),
            };
            Ok(match has_numbered(&sql) {
                true => Some(
                    rewrite(&sql, Placeholders::Numbered, self.dialect)?
                        .sql
                        .into(),
                ),
                false => (*sql != *self.sql).then(|| sql.into()),
            })
        };
        get_or_try(&self.native, find).map(Option::as_deref)
    }

    /// Returns the names in the text, if it is one write of SQLite without rows. No other can share a transaction.
    pub(crate) fn names_in_write(&self) -> Option<&Names> {
        let facts = &self.facts;
        let is_write = facts.count == 1 && facts.keyword.is_dml() && !facts.returning;
        is_write.then(|| self.names())
    }

    pub(crate) fn names(&self) -> &Names {
        self.names.get_or_init(|| Names::of(&self.sql))
    }
}

fn get_or_try<T>(place: &OnceLock<T>, find: impl FnOnce() -> Result<T>) -> Result<&T> {
    match place.get() {
        Some(known) => Ok(known),
        None => find().map(|found| place.get_or_init(|| found)),
    }
}

/// The texts that the calls of a pool have run last. Any thread may ask, and none waits while another one scans.
pub(crate) struct Texts {
    dialect: Dialect,
    process: u32,
    recent: Mutex<Recent>,
}

struct Recent {
    texts: LruCache<Arc<str>, Arc<Scanned>>,
    bytes: usize,
}

impl Texts {
    pub(crate) fn new(dialect: Dialect) -> Self {
        Texts {
            dialect,
            process: process::id(),
            recent: Mutex::new(Recent {
                texts: LruCache::unbounded(),
                bytes: 0,
            }),
        }
    }

    /// Returns the facts of a text, and leaves them in it.
    #[inline]
    pub(crate) fn facts(&self, text: &Text<'_>) -> Facts {
        text.facts.get().unwrap_or_else(|| {
            let facts = self.facts_of(text.sql);
            text.facts.set(Some(facts));
            facts
        })
    }

    pub(crate) fn facts_of(&self, sql: &str) -> Facts {
        if sql.len() >= LONG_TEXT {
            return Facts::of(sql, self.dialect);
        }
        let known = (self.lock()).and_then(|mut recent| Some(recent.texts.get(sql)?.facts));
        known.unwrap_or_else(|| self.add(sql).facts)
    }

    pub(crate) fn get(&self, sql: &str) -> Arc<Scanned> {
        let known = (self.lock()).and_then(|mut recent| recent.texts.get(sql).cloned());
        known.unwrap_or_else(|| self.add(sql))
    }

    #[cold]
    fn add(&self, sql: &str) -> Arc<Scanned> {
        let scanned = Arc::new(Scanned::new(sql, self.dialect));
        if sql.len() < LONG_TEXT
            && let Some(mut recent) = self.lock()
            && (recent
                .texts
                .put(Arc::clone(&scanned.sql), Arc::clone(&scanned)))
            .is_none()
        {
            recent.bytes += sql.len();
            while (recent.texts.len() > MAX_TEXTS || recent.bytes > MAX_BYTES)
                && let Some((oldest, _)) = recent.texts.pop_lru()
            {
                recent.bytes -= oldest.len();
            }
        }
        scanned
    }

    /// Returns `None` in the child of a fork, where a thread of the parent may hold the lock for ever.
    #[inline]
    fn lock(&self) -> Option<MutexGuard<'_, Recent>> {
        let wait = || (process::id() == self.process).then(|| self.recent.lock());
        self.recent.try_lock().or_else(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_for_texts_is_limited_and_keeps_those_in_use() {
        let texts = Texts::new(Dialect::Sqlite);
        let used = texts.get("SELECT 0");
        for (count, length) in [(2 * MAX_TEXTS, 8), (100, LONG_TEXT - 20), (2, LONG_TEXT)] {
            for number in 0..count {
                texts.facts_of(&format!("SELECT '{}{number}'", " ".repeat(length)));
                assert!(Arc::ptr_eq(&used, &texts.get("SELECT 0")));
            }
            let recent = texts.recent.lock();
            let lengths = || recent.texts.iter().map(|(sql, _)| sql.len());
            assert_eq!(lengths().sum::<usize>(), recent.bytes);
            assert!(recent.texts.len() <= MAX_TEXTS && recent.bytes <= MAX_BYTES);
            assert!(lengths().all(|length| length < LONG_TEXT));
        }
    }

    #[test]
    fn the_child_of_a_fork_does_not_wait_for_the_lock() {
        let texts = Texts {
            process: process::id().wrapping_add(1),
            ..Texts::new(Dialect::Sqlite)
        };
        let _held = texts.recent.lock();
        assert!(texts.facts_of("ROLLBACK").is_rollback());
    }
}
