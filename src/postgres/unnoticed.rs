//! Two changes that outdate a prepared statement, and that PostgreSQL does not notice (`utils/cache/plancache.c`). Each is
//! checked in the request that runs the statement, at no further round trip.
//!
//! **A column has another type.** The server keeps the types of the parameters, and casts from them: `'no'` passes through
//! `boolean` into a text. But it refuses to describe a query whose columns have changed their types. So a write is prepared together
//! with a *witness*, a query for the columns that it stores into, which is described between the write's Bind and Execute, and never
//! run. Bind has locked the table by then, so nothing can change it in between, and the witness waits for no lock of its own.
//!
//! **A function has created a temporary table that hides another one.** The server analyses all statements again when a session
//! gets its temporary schema, but not for later tables there. So after unknown code has run, the next statement asks whether there
//! is such a schema. If so, it has the server analyse all again from then on, after such code.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use crate::error::Result;
use crate::postgres::message;
use crate::sql::{self, Dialect, Facts, SessionEffect};

const ASK: &str = "SELECT pg_catalog.pg_my_temp_schema()";
const ASK_NAME: &str = "quorate_temp_schema";
/// Its row if the session has no such schema: one column of one byte.
const NO_SCHEMA: &[u8] = b"\0\x01\0\0\0\x010";

/// Returns the text of the witness for a statement, if that needs one.
pub(crate) fn witness_of(text: &str, dialect: Dialect) -> Option<String> {
    // The server reads literals anew whenever a table has changed.
    let query = text
        .contains('$')
        .then(|| sql::query_of_stored(text, dialect))??;
    // A pooler shares one statement among equal texts, and a witness must be no younger than its write.
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(text);
    Some(format!("{query} /* quorate {hash:016x} */"))
}

/// Returns the name of the witness for the statement with this name.
pub(crate) fn witness_name(name: &str) -> String {
    format!("{name}w")
}

/// What is known of a session's temporary tables.
#[derive(Default)]
pub(crate) struct Hiding {
    has_schema: bool,
    /// Whether the server is known to have the question as a prepared statement.
    is_prepared: bool,
    /// How often it may have dropped that.
    drops: u64,
    /// The number of statements that may have created one, and how many of them a [`Prelude`] has followed.
    sent: u64,
    checked: u64,
}

/// The command that precedes the Bind of a statement whose table may be hidden.
#[derive(Clone, Copy)]
pub(crate) struct Prelude {
    discards: bool,
    is_prepared: bool,
    /// `sent` and `drops` of its [`Hiding`], if it follows all that these count.
    counts: Option<(u64, u64)>,
}

pub(crate) fn may_hide(facts: &Facts) -> bool {
    facts.leaves >= SessionEffect::Possible && !facts.is_own
}

impl Hiding {
    #[inline]
    pub(crate) fn note_sent(&mut self, facts: &Facts) {
        self.sent += u64::from(may_hide(facts));
        if facts.drops_prepared {
            self.note_stale();
        }
    }

    /// Records that the server has found a statement outdated, or may have dropped all.
    pub(crate) fn note_stale(&mut self) {
        (self.is_prepared, self.drops) = (false, self.drops + 1);
    }

    /// Returns the command that the next cached statement needs, if that names a table.
    #[inline]
    pub(crate) fn prelude(&self) -> Option<Prelude> {
        (self.sent != self.checked).then_some(Prelude {
            discards: self.has_schema,
            is_prepared: self.is_prepared,
            counts: Some((self.sent, self.drops)),
        })
    }

    /// Like [`prelude`](Self::prelude), if some of the statements that are counted as sent come after it.
    pub(crate) fn early_prelude(&self) -> Option<Prelude> {
        self.prelude().map(|one| Prelude {
            counts: None,
            ..one
        })
    }

    pub(crate) fn note_row(&mut self, row: &[u8]) {
        self.has_schema |= row != NO_SCHEMA;
    }

    pub(crate) fn note_done(&mut self, prelude: Prelude) {
        let Some((sent, drops)) = prelude.counts else {
            return;
        };
        self.is_prepared |= drops == self.drops;
        // A schema that was only just found may be older than the statement's analysis.
        if prelude.discards == self.has_schema {
            self.checked = sent;
        }
    }
}

impl Prelude {
    pub(crate) fn discards(self) -> bool {
        self.discards
    }

    pub(crate) fn write(self, out: &mut Vec<u8>) -> Result<()> {
        if self.discards {
            return message::command("DISCARD PLANS", "", out);
        }
        if !self.is_prepared {
            message::close(ASK_NAME, out)?;
            message::parse(ASK_NAME, ASK, std::iter::empty(), out)?;
        }
        message::run_command(ASK_NAME, "", out)
    }
}
