//! What the statements of a transaction mean for its receipt.

use std::collections::HashMap;

use crate::receipts::store::IfMissing;
use crate::receipts::table::NAME;
use crate::sql::{self, Dialect, Effect, Work};

/// The number of texts that a session remembers, and their greatest length in bytes.
const KNOWN_TEXTS: (usize, usize) = (256, 4096);

/// What is known of a text.
#[derive(Debug, Clone, Copy)]
pub(super) struct Text {
    pub(super) work: Work,
    /// Whether it begins a transaction, if none is open.
    pub(super) begins: bool,
    /// One that drops something or names the table never creates it. A program could not empty its database otherwise.
    pub(super) if_missing: IfMissing,
}

impl Text {
    /// Reports whether the text is there to write.
    pub(super) fn writes(self) -> bool {
        matches!(self.work, Work::Rows { .. } | Work::Write)
    }
}

/// The texts that a session has seen last.
#[derive(Default)]
pub(super) struct Texts(HashMap<Box<str>, Text>);

impl Texts {
    pub(super) fn get(&mut self, sql: &str, dialect: Dialect) -> Text {
        if let Some(text) = self.0.get(sql) {
            return *text;
        }
        let work = sql::work(sql, dialect);
        let may_remove = matches!(work, Work::Write | Work::Script | Work::Other)
            && (sql::drops(sql, dialect) || sql.to_ascii_lowercase().contains(NAME));
        let if_missing = match may_remove {
            true => IfMissing::GoWithout,
            false => IfMissing::Create,
        };
        let begins = matches!(work, Work::Control | Work::Script)
            && matches!(
                sql::transaction_effect(sql, dialect),
                Effect::Begin | Effect::Savepoint
            );
        let (text, (count, length)) = (
            Text {
                work,
                begins,
                if_missing,
            },
            KNOWN_TEXTS,
        );
        if self.0.len() == count {
            self.0.clear();
        }
        if sql.len() <= length {
            self.0.insert(sql.into(), text);
        }
        text
    }
}

/// Whether a transaction has written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Writes {
    /// No statement has named anything that writes.
    No,
    Perhaps,
    Yes,
}

/// What the open transaction has done.
#[derive(Debug, Clone, Copy)]
pub(super) struct Activity {
    pub(super) writes: Writes,
    /// Whether it may have a snapshot or a lock. Until then, another session can insert its receipt without harm.
    pub(super) has_begun: bool,
    /// Whether it has only changed and read rows, and so has likely kept its role and can write.
    pub(super) is_plain: bool,
    pub(super) if_missing: IfMissing,
}

impl Activity {
    pub(super) const NONE: Activity = Activity {
        writes: Writes::No,
        has_begun: false,
        is_plain: true,
        if_missing: IfMissing::Create,
    };

    /// Records a statement that is sent.
    pub(super) fn note_sent(&mut self, text: Text, dialect: Dialect) {
        let is_setting = text.work == Work::Session && dialect.is_postgres();
        self.has_begun |= text.work != Work::Control && !is_setting;
    }

    /// Records a statement that has succeeded, or may have.
    pub(super) fn note_run(&mut self, text: Text, dialect: Dialect) {
        let writes = match text.work {
            Work::Read | Work::Control | Work::Commit | Work::Session => Writes::No,
            Work::Rows { .. } | Work::Write => Writes::Yes,
            Work::Script if dialect == Dialect::Sqlite => Writes::Yes,
            Work::Atomic | Work::Script | Work::Other => Writes::Perhaps,
        };
        self.writes = self.writes.max(writes);
        self.is_plain &= matches!(text.work, Work::Read | Work::Rows { .. } | Work::Control);
        if text.if_missing == IfMissing::GoWithout {
            self.if_missing = IfMissing::GoWithout;
        }
    }
}
