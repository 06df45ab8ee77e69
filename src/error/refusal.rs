//! Tells a statement that dqlite has refused from one that is at fault itself. docs/transactions.md has the consequences.

use crate::error::Error;

/// A bit for each of SQLite's primary codes that is the fault of a statement, as in `engine/src/extensions.h`.
pub(crate) const OWN_FAULTS: u32 = 1 << 1 | 1 << 8 | 1 << 19 | 1 << 20 | 1 << 23 | 1 << 25;

impl Error {
    /// Reports whether dqlite has failed a statement for a reason that is not known to be its own.
    pub(crate) fn is_refusal(&self) -> bool {
        let is_own = |code: i32| OWN_FAULTS.checked_shr(code.unsigned_abs()).unwrap_or(0) & 1 != 0;
        self.primary_code().is_some_and(|code| !is_own(code))
    }
}
