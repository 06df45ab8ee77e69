//! The proofs that a statement was not applied although a server has received it. Without one, its outcome is `Unknown`.
//!
//! An error alone proves nothing. It counts together with what the response had shown before it, and with the kind of
//! statement. File names are those of PostgreSQL's `src/backend`. Picodata's proofs are in [`picodata`].

use crate::error::{ErrorField, Outcome};
use crate::postgres::picodata::outcome::{self as picodata, Reach};
use crate::postgres::server_error::ServerError;
use crate::sql::Commits;

/// What an error of a running statement can leave of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Atomicity {
    Postgres(Commits),
    Picodata(Reach),
    /// The request runs no statement of the program: it logs in, prepares, or asks what the driver has to know.
    NoStatement,
}

/// What the response to a request has shown so far.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Evidence {
    pub(crate) atomicity: Atomicity,
    /// Whether the statement commits a part, and then reads rows or goes on to other tables: VACUUM, CONCURRENTLY.
    pub(crate) works_in_steps: bool,
    /// Whether the request is a simple query, whose last command tag follows the commit. In the extended protocol, the
    /// commit follows the tag (`tcop/postgres.c`).
    pub(crate) is_simple: bool,
    /// Whether a statement may have begun to run: the server has bound it, or it is a simple query.
    pub(crate) has_begun: bool,
    /// The number of command tags that a successful response has, and the number that have arrived.
    pub(crate) statements: u32,
    pub(crate) completed: u32,
    /// The number of tags that are still to come before those, for statements of the driver.
    pub(crate) before: u32,
    /// Whether a tag has shown that the work before it is beyond the reach of a later error.
    pub(crate) has_kept: bool,
    /// Whether the server has reported a failed transaction after the error.
    pub(crate) has_failed_transaction: bool,
}

/// Why PostgreSQL cannot have applied a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Proof {
    /// The error came instead of BindComplete, after which the server skips Execute (manual, "Extended Query").
    NotBegun,
    /// The statement ran in a transaction block, in which nothing commits (`PreventInTransactionBlock` in
    /// `access/transam/xact.c`, `_SPI_commit` in `executor/spi.c`), and which can only be rolled back now.
    TransactionFailed,
    /// The statement commits only at its end, and the error came before its command tag.
    RolledBack,
    /// The error is one of those that `CommitTransaction` and `PrepareTransaction` raise before they write their record
    /// (`access/transam/xact.c`): deferred triggers and constraints, and the check for serializability.
    CommitRefused,
    /// The error is about the text, a name or a right, which a command checks before it commits its first part.
    CommandRefused,
}

/// The classes of errors that only the work before a commit raises. What can follow a commit is a cancellation, which the
/// server holds back meanwhile (`HOLD_INTERRUPTS`), or a failure of the system.
const BEFORE_COMMIT: [&str; 11] = [
    "0A", "22", "23", "25", "27", "2D", "40", "42", "54", "55", "P0",
];

/// The other classes that the manual has for errors of a statement (appendix A).
const OF_STATEMENT: [&str; 23] = [
    "02", "03", "09", "0B", "0F", "0L", "0P", "0Z", "20", "21", "24", "26", "28", "2B", "2F", "34",
    "38", "39", "3B", "3D", "3F", "44", "53",
];

/// The errors with which the commands in `commands/` that commit inside refuse to begin: a transaction that is open or
/// read-only; an object that is missing, exists already, is of another kind or in use; a missing right; a wrong option.
const REFUSALS: [&str; 13] = [
    "25001", "25006", "3D000", "3F000", "42501", "42601", "42703", "42704", "42809", "42P01",
    "42P04", "42P07", "55006",
];

/// Those of them that come only before the first step of a command that works in steps, with the file that raises each: a
/// transaction that is open or read-only; a table, schema, column, method or index that is missing; a name that is taken.
/// The others also come from the expression of an index, or from a later table.
const FIRST_REFUSALS: [(&str, &str); 8] = [
    ("25001", "xact.c"),
    ("25006", "utility.c"),
    ("3F000", "namespace.c"),
    ("42P01", "namespace.c"),
    ("42703", "indexcmds.c"),
    ("42704", "indexcmds.c"),
    ("42704", "tablecmds.c"),
    ("42P07", "index.c"),
];

pub(crate) const QUERY_CANCELLED: &str = "57014";

impl Evidence {
    pub(crate) const NO_STATEMENT: Evidence = Evidence::of(Atomicity::NoStatement, 1);

    /// Returns the evidence of a request with this number of statements, before its response.
    pub(crate) const fn of(atomicity: Atomicity, statements: u32) -> Self {
        Evidence {
            atomicity,
            works_in_steps: false,
            is_simple: false,
            has_begun: false,
            statements,
            completed: 0,
            before: 0,
            has_kept: false,
            has_failed_transaction: false,
        }
    }

    /// Records a command tag, with its NUL.
    #[inline]
    pub(crate) fn complete(&mut self, tag: &[u8]) {
        if self.before > 0 {
            self.before -= 1;
            return;
        }
        self.completed = self.completed.saturating_add(1);
        self.has_kept |= matches!(
            tag,
            b"COMMIT\0" | b"PREPARE TRANSACTION\0" | b"ROLLBACK\0" | b"SAVEPOINT\0" | b"RELEASE\0"
        );
    }

    /// Reports whether the request is a query on Picodata, which has no way to write.
    pub(crate) fn cannot_write(&self) -> bool {
        self.atomicity == Atomicity::Picodata(Reach::Nowhere)
    }

    /// Returns the outcome of the request, whose response has ended with this error.
    pub(crate) fn outcome(&self, answer: &ServerError) -> Outcome {
        let is_proven = match self.atomicity {
            Atomicity::Picodata(Reach::Nowhere) => true,
            _ if is_about_connection(answer) => false,
            Atomicity::NoStatement => true,
            // The driver's own texts are sent before it knows which server it has.
            _ if self.completed == 0 && picodata::lacks_room(answer) => true,
            // Such an error can arrive at any moment, also after the commit.
            _ if answer.is_fatal => false,
            Atomicity::Postgres(commits) => self.proof(answer, commits).is_some(),
            Atomicity::Picodata(reach) => {
                self.completed == 0 && picodata::proves_unapplied(answer, reach, self.has_begun)
            }
        };
        match is_proven {
            true => Outcome::Rejected,
            false => Outcome::Unknown,
        }
    }

    fn proof(&self, answer: &ServerError, commits: Commits) -> Option<Proof> {
        if self.has_kept || !is_of_backend(answer) || is_of_foreign_commit(answer) {
            return None;
        }
        if !self.has_begun {
            return Some(Proof::NotBegun);
        }
        // COMMIT AND CHAIN can be cancelled in the transaction that it begins.
        let may_be_chained = commits == Commits::Itself && answer.code == QUERY_CANCELLED;
        if self.has_failed_transaction && !may_be_chained {
            return Some(Proof::TransactionFailed);
        }
        let is_complete = self.completed >= self.statements;
        match commits {
            _ if is_complete && self.is_simple => None,
            Commits::AtEnd if !is_complete => Some(Proof::RolledBack),
            Commits::AtEnd => refuses_commit(answer).then_some(Proof::CommitRefused),
            _ if is_complete => None,
            Commits::Itself if refuses_commit(answer) => Some(Proof::CommitRefused),
            Commits::Itself | Commits::Inside => {
                refuses_command(answer, self.works_in_steps).then_some(Proof::CommandRefused)
            }
        }
    }
}

/// Reports whether an error says that a connection has ended: ours, or one that a proxy or a foreign table depends on.
fn is_about_connection(answer: &ServerError) -> bool {
    match &*answer.code {
        "57P01" | "57P02" | "57P05" => true,
        "08P01" => false,
        _ => answer.class() == "08",
    }
}

/// Reports whether an error is that of the process that ran the statement, which has aborted its transaction. A proxy in
/// front of it may give up on a statement that goes on. PostgreSQL names a file of its source in every error.
fn is_of_backend(answer: &ServerError) -> bool {
    let class = answer.class();
    // 40003 is "statement completion unknown".
    answer.code != "40003"
        && (answer.has(ErrorField::File)
            || answer.code == QUERY_CANCELLED
            || BEFORE_COMMIT.contains(&class)
            || OF_STATEMENT.contains(&class))
}

/// An error with a context comes from a trigger or from the check of a row, neither of which runs after a commit.
fn refuses_commit(answer: &ServerError) -> bool {
    answer.has(ErrorField::Where) || BEFORE_COMMIT.contains(&answer.class())
}

/// An error with a context comes from a procedure or a function, which may run after a part was committed.
fn refuses_command(answer: &ServerError, works_in_steps: bool) -> bool {
    let file = answer.fields.get(ErrorField::File).unwrap_or_default();
    let is_refusal = match works_in_steps {
        true => FIRST_REFUSALS.contains(&(&answer.code, file)),
        false => REFUSALS.contains(&&*answer.code),
    };
    !answer.has(ErrorField::Where)
        && !answer.has(ErrorField::InternalQuery)
        && (answer.has(ErrorField::Position) || is_refusal)
}

/// Reports whether a foreign server has refused its commit. They commit one after the other, so another one may have
/// (`contrib/postgres_fdw/connection.c`). The context is translated, but not the command in it.
fn is_of_foreign_commit(answer: &ServerError) -> bool {
    let context = answer.fields.get(ErrorField::Where);
    context.is_some_and(|context| context.contains("COMMIT TRANSACTION"))
        && answer.fields.get(ErrorField::File) == Some("connection.c")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the proof in a response of these messages: `bound`, command tags, and `failed` for the status after the
    /// error. `fields` follow the code in the error.
    fn proof(commits: Commits, statements: u32, seen: &[&str], fields: &str) -> Option<Proof> {
        let mut evidence = Evidence::of(Atomicity::Postgres(commits), statements);
        for message in seen {
            match *message {
                "simple" => (evidence.is_simple, evidence.has_begun) = (true, true),
                "bound" => evidence.has_begun = true,
                "failed" => evidence.has_failed_transaction = true,
                tag => evidence.complete(format!("{tag}\0").as_bytes()),
            }
        }
        let body = format!("VERROR\0C{}\0Mtext\0\0", fields.replace(' ', "\0"));
        let answer = ServerError::parse(body.as_bytes()).unwrap();
        let found = evidence.proof(&answer, commits);
        found.filter(|_| evidence.outcome(&answer) == Outcome::Rejected)
    }

    #[test]
    fn each_proof_needs_its_evidence() {
        use Commits::{AtEnd, Inside, Itself};
        use Proof::*;
        #[rustfmt::skip]
        let cases: [(_, _, &[&str], _, _); 26] = [
            (Inside, 1, &[], "22P02", Some(NotBegun)),
            (Inside, 1, &["simple", "failed"], "23505 Wf()", Some(TransactionFailed)),
            (AtEnd, 1, &["bound"], "57014", Some(RolledBack)),
            (AtEnd, 1, &["bound"], "ZZ999 Fpl_exec.c", Some(RolledBack)),
            (AtEnd, 2, &["simple", "INSERT 0 1"], "57014", Some(RolledBack)),
            (AtEnd, 1, &["bound", "INSERT 0 1"], "23503", Some(CommitRefused)),
            (AtEnd, 1, &["bound", "INSERT 0 1"], "57014 Wtrigger", Some(CommitRefused)),
            (AtEnd, 1, &["bound"], "23505 Wremote Fconnection.c", Some(RolledBack)),
            (Itself, 1, &["simple"], "40001", Some(CommitRefused)),
            (Inside, 1, &["simple"], "42883 P6", Some(CommandRefused)),
            (Inside, 1, &["simple"], "42P04", Some(CommandRefused)),
            // Behind a command tag.
            (AtEnd, 1, &["bound", "INSERT 0 1"], "57014", None),
            (AtEnd, 1, &["bound", "INSERT 0 1"], "XX000 Fxact.c", None),
            (AtEnd, 1, &["simple", "CREATE TABLE"], "23505", None),
            (Itself, 1, &["simple", "COMMIT"], "57014", None),
            (Itself, 3, &["simple", "INSERT 0 1", "PREPARE TRANSACTION"], "22012", None),
            (AtEnd, 3, &["simple", "INSERT 0 1", "SAVEPOINT", "failed"], "22012", None),
            (Inside, 1, &["bound", "CALL"], "23505", None),
            (Inside, 1, &["bound", "CALL"], "42P01", None),
            // In a statement that commits.
            (Itself, 1, &["simple", "failed"], "57014", None),
            (Inside, 1, &["simple"], "57014", None),
            (Inside, 1, &["simple"], "42P01 Wp()", None),
            // Not the verdict of the server itself.
            (AtEnd, 1, &["bound"], "40003 Fpl_exec.c", None),
            (AtEnd, 1, &[], "08P01", None),
            (AtEnd, 1, &["bound"], "08006 Fconnection.c", None),
            (AtEnd, 1, &["bound"], "XX000", None),
        ];
        for (commits, statements, seen, fields, expected) in cases {
            let found = proof(commits, statements, seen, fields);
            assert_eq!(found, expected, "{commits:?} {seen:?} {fields}");
        }
    }
}
