//! A statement of the program: the transaction that it begins, and what its failure leaves.

use crate::connection::Connection;
use crate::error::{Error, ErrorField, ErrorKind, Outcome, Result};
use crate::ffi::bindings::session::turn::Turn;
use crate::ffi::bindings::session::turn::rows::Started;
use crate::ffi::bindings::session::turn::transactions::not_applied;
use crate::ffi::bindings::session::types::quorate_begin;
use crate::sql::{self, TransactionMode};
use crate::value::params::ParamsRef;

/// SQLite's code for a write in a transaction whose snapshot is outdated.
const BUSY_SNAPSHOT: i32 = 517;
/// PostgreSQL's code for statements that it runs only outside of transactions, such as VACUUM.
const NOT_IN_TRANSACTION: &str = "25001";
/// Its function that refuses a prepared statement whose table has changed its columns since.
const OUT_OF_DATE: &str = "RevalidateCachedQuery";
/// Commands that write nothing, apart from queries.
const WRITE_NOTHING: [&str; 14] = [
    "BEGIN",
    "CLOSE",
    "DECLARE",
    "FETCH",
    "LOCK",
    "MOVE",
    "RELEASE",
    "RESET",
    "ROLLBACK",
    "SAVEPOINT",
    "SET",
    "SHOW",
    "START TRANSACTION",
    "TABLE",
];

/// What the text of a statement tells.
struct Kind {
    /// Empty for a SELECT, and for a statement that changes rows.
    command: String,
    changes_rows: bool,
    only_reads: bool,
}

impl Turn<'_, '_> {
    fn kind_of(&mut self, text: &str) -> Result<Kind> {
        self.inside.shared().pool.check_process()?;
        let facts = self.connection().facts_of(text);
        let changes_rows = facts.verb.is_dml();
        let command = match changes_rows || facts.is_select() {
            true => String::new(),
            false => sql::command(text, self.inside.shared().pool.config().dialect()),
        };
        Ok(Kind {
            only_reads: !changes_rows && (facts.has_rows() || WRITE_NOTHING.contains(&&*command)),
            command,
            changes_rows,
        })
    }

    /// Reports whether a statement has to begin a transaction now.
    fn needs_begin(&mut self, kind: &Kind, begin: i32) -> Result<bool> {
        // The error of earlier rows may end the transaction.
        self.make_room()?;
        if begin == quorate_begin::Never as i32 || self.connection().in_transaction() {
            return Ok(false);
        }
        Ok(match &*kind.command {
            // A savepoint would begin a transaction that only its release ends.
            command if self.is_dqlite => kind.changes_rows || command == "SAVEPOINT",
            // A BEGIN of the program must not lose the characteristics.
            "BEGIN" | "START TRANSACTION" => !self.session.characteristics.is_empty(),
            "COMMIT" | "ROLLBACK" | "RELEASE" => false,
            _ => true,
        })
    }

    fn puts_off_lock(&mut self, sql: &str, kind: &Kind, begin: i32) -> bool {
        begin == quorate_begin::Unchosen as i32 && kind.changes_rows && self.finishes_results(sql)
    }

    /// Reports whether a statement needs a transaction, and begins that unless the statement had better take the lock itself.
    pub(super) fn prepare_ahead(&mut self, sql: &str, begin: i32) -> Result<bool> {
        let kind = self.kind_of(sql)?;
        let is_needed = self.needs_begin(&kind, begin)?;
        if is_needed && !self.puts_off_lock(sql, &kind, begin) {
            self.begin(quorate_begin::mode(begin)?, true)?;
        }
        Ok(is_needed)
    }

    /// Begins the transaction that a statement with many sets of parameters needs.
    pub(in crate::ffi) fn prepare_many(&mut self, sql: &str, begin: i32) -> Result<()> {
        let kind = self.kind_of(sql)?;
        match self.needs_begin(&kind, begin)? {
            true => self.begin(quorate_begin::mode(begin)?, true),
            false => Ok(()),
        }
    }

    /// Returns the connection, for statements that write.
    pub(in crate::ffi) fn for_writes(&mut self) -> Result<&mut Connection> {
        self.session.transaction.may_write = true;
        self.next()
    }

    /// Runs a statement until its answer. Returns `None` for the ROLLBACK of a lost transaction, which has none.
    pub(in crate::ffi) fn start(
        &mut self,
        sql: &str,
        params: ParamsRef<'_>,
        begin: i32,
    ) -> Result<Option<Started>> {
        let kind = self.kind_of(sql)?;
        let send = |turn: &mut Self| turn.next()?.start_query(sql, params);
        if !self.needs_begin(&kind, begin)? {
            if let Err(error) = send(self) {
                let is_lost = error.outcome() == Outcome::NotSent
                    && matches!(error.kind(), ErrorKind::Database | ErrorKind::Disconnected);
                return match is_lost && kind.command == "ROLLBACK" {
                    true => self.exec(sql).map(|()| None),
                    false => Err(error),
                };
            }
        } else if self.puts_off_lock(sql, &kind, begin) {
            self.write_deferred(send)?;
        } else {
            self.send_first(quorate_begin::mode(begin)?, send)?;
        }
        match self.connection().columns().is_empty() {
            true => self.session.transaction.has_commands = true,
            false => sql.clone_into(&mut self.session.query),
        }
        self.session.transaction.may_write |= !kind.only_reads;
        self.session.has_set_foreign_keys |= kind.command == "PRAGMA"
            && self.connection().columns().is_empty()
            && sql.to_ascii_lowercase().contains("foreign_keys");
        Ok(Some(Started {
            changes_rows: kind.changes_rows,
        }))
    }

    /// Begins a transaction, and sends its first statement. One that PostgreSQL has refused for that transaction, or for how it
    /// was prepared, is sent again.
    fn send_first(
        &mut self,
        mode: TransactionMode,
        send: impl Fn(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.begin(mode, true)?;
        let error = match send(self) {
            Err(error) if !self.is_dqlite => error,
            sent => return sent,
        };
        // Outside of a transaction, READ ONLY would not apply.
        let runs_outside = error.sqlstate() == Some(NOT_IN_TRANSACTION)
            && !self.session.characteristics.contains("READ ONLY");
        if !runs_outside && error.field(ErrorField::Routine) != Some(OUT_OF_DATE) {
            return Err(error);
        }
        self.abandon_transaction();
        if !runs_outside {
            self.begin(mode, true)?;
        }
        send(self)
    }

    /// Begins a transaction whose first write waits for the lock. A failure leaves what it does with BEGIN IMMEDIATE.
    fn write_deferred(&mut self, send: impl Fn(&mut Self) -> Result<()>) -> Result<()> {
        self.begin(TransactionMode::Deferred, true)?;
        let error = match send(self) {
            // After a conflict it has the lock, and OR FAIL keeps rows.
            Err(error) if error.kind() != ErrorKind::Constraint => not_applied(error),
            sent => return sent,
        };
        self.abandon_transaction();
        if error.code() == Some(BUSY_SNAPSHOT) {
            // An older node has kept the snapshot of a result that is too large to finish.
            self.begin(TransactionMode::Immediate, true)?;
            return send(self);
        }
        if is_of_statement(&error) {
            // The statement's error comes first.
            drop(self.begin(TransactionMode::Immediate, true));
        }
        Err(error)
    }
}

/// Reports whether the text or the values of a statement may have caused an error.
pub(super) fn is_of_statement(error: &Error) -> bool {
    use ErrorKind::{Constraint, Conversion, Database, Misuse, Unsupported};
    matches!(
        error.kind(),
        Constraint | Conversion | Database | Misuse | Unsupported
    )
}
