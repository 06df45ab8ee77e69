//! What the statements of a transaction mean for its receipt.

use crate::receipts::store::IfMissing;
use crate::receipts::table::NAME;
use crate::sql::{self, Dialect, Facts, Work};

/// What a text means for a receipt.
#[derive(Debug, Clone, Copy)]
pub(super) struct Need {
    pub(super) facts: Facts,
    /// One that drops something or names the table never creates it. A program could not empty its database otherwise.
    pub(super) if_missing: IfMissing,
}

impl Need {
    pub(super) fn of(sql: &str, facts: Facts) -> Self {
        let may_remove = matches!(facts.work, Work::Write | Work::Script | Work::Other)
            && (facts.drops || sql::names(sql, NAME));
        let if_missing = match may_remove {
            true => IfMissing::GoWithout,
            false => IfMissing::Create,
        };
        Need { facts, if_missing }
    }
}

/// Whether a transaction has written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HasWritten {
    /// No statement has named anything that writes.
    No,
    Perhaps,
    Yes,
}

/// What the open transaction has done.
#[derive(Debug, Clone, Copy)]
pub(super) struct Activity {
    pub(super) has_written: HasWritten,
    /// Whether it may have a snapshot or a lock. Until then, another session can insert its receipt without harm.
    pub(super) has_begun: bool,
    /// Whether it has only changed and read rows, and so has likely kept its role and can write.
    pub(super) is_plain: bool,
    pub(super) if_missing: IfMissing,
}

impl Activity {
    pub(super) const NONE: Activity = Activity {
        has_written: HasWritten::No,
        has_begun: false,
        is_plain: true,
        if_missing: IfMissing::Create,
    };

    /// Records a statement that is sent.
    pub(super) fn note_sent(&mut self, need: Need, dialect: Dialect) {
        let is_setting = need.facts.work == Work::Session && dialect.is_postgres();
        self.has_begun |= need.facts.work != Work::Control && !is_setting;
    }

    /// Records a statement that has succeeded, or may have.
    pub(super) fn note_run(&mut self, need: Need, dialect: Dialect) {
        let has_written = match need.facts.work {
            Work::Read | Work::Control | Work::Commit | Work::Session => HasWritten::No,
            Work::Rows { .. } | Work::Write => HasWritten::Yes,
            Work::Script if dialect == Dialect::Sqlite => HasWritten::Yes,
            Work::Atomic | Work::Script | Work::Other => HasWritten::Perhaps,
        };
        self.has_written = self.has_written.max(has_written);
        self.is_plain &= matches!(
            need.facts.work,
            Work::Read | Work::Rows { .. } | Work::Control
        );
        if need.if_missing == IfMissing::GoWithout {
            self.if_missing = IfMissing::GoWithout;
        }
    }
}
