//! What the errors of Picodata prove. It returns nearly all of them with the same code, so that only the text tells them
//! apart. A text that is not listed here proves nothing.
//!
//! Each replicaset commits its own part of a statement. So an error of one replicaset means `Rejected` only if the
//! statement concerns that replicaset alone, as an INSERT of one row does.
//!
//! A proof is the beginning of a text, behind the server's own prefixes: values and names of the user come later. File
//! names are those of Picodata's source in August 2026; the dispatch of 25.5.7 and 26.1.6 was compared with it.

mod message;
#[cfg(test)]
mod tests;

pub(crate) use message::innermost;

use crate::error::{Error, ErrorKind, Outcome};
use crate::postgres::picodata::outcome::message::{Origin, Unwrapped};
use crate::postgres::server_error::ServerError;
use crate::sql;
use crate::sql::{Dialect, Facts, Keyword};

/// The SQLSTATE of an internal error, which Picodata returns for nearly every error of a statement.
pub(crate) const INTERNAL_ERROR: &str = "XX000";

/// Where a statement writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Nowhere: Picodata has no function that a query could write with.
    Nowhere,
    /// An INSERT of one row, or of several that the server refuses unless they are all of one replicaset.
    OneRow,
    /// `DO $$ BEGIN … END $$`, which is a transaction on one bucket (26.1 and later). Its rows are encoded after its commit.
    Block,
    Anywhere,
    /// A statement about a plugin, which commits step by step and runs code of the plugin; or BACKUP, which returns a row.
    Steps,
}

impl Reach {
    pub(crate) fn of(sql: &str, facts: &Facts) -> Reach {
        // The text has no comments.
        let mut words = sql.split(|letter: char| !letter.is_ascii_alphabetic());
        let mut next_is = |wanted: &str| {
            let word = words.find(|word| !word.is_empty());
            word.is_some_and(|word| word.eq_ignore_ascii_case(wanted))
        };
        match facts.verb {
            Keyword::Select | Keyword::Values | Keyword::Explain => Reach::Nowhere,
            Keyword::Do => Reach::Block,
            _ if sql::inserts_one_row(sql, Dialect::Postgres) => Reach::OneRow,
            _ if next_is("BACKUP") || next_is("PLUGIN") => Reach::Steps,
            _ => Reach::Anywhere,
        }
    }
}

/// The refusal of a text by an instance that keeps `pg_statement_max` statements already; see `room`.
const FULL: &str = "Statement storage is full.";

pub(crate) fn lacks_room(answer: &ServerError) -> bool {
    &*answer.code == INTERNAL_ERROR && answer.message.starts_with(FULL)
}

pub(crate) fn is_full(error: &Error) -> bool {
    error.message().starts_with(FULL) && error.outcome() != Outcome::Unknown
}

/// The syntax error, which comes before any step of any statement (`pgproto/backend.rs`).
const SYNTAX: &str = "rule parsing error: ";

/// The errors of reading, planning and binding a statement (`sql-ir/src/errors.rs`, `sql-type-system/src/error.rs`,
/// `pgproto/backend.rs`). The code that follows a write raises none of them (`sql/dispatch.rs`). The planner has many
/// more, which need no entry: a statement that changes rows is prepared before it is run.
const NOT_PLANNED: &[&str] = &[
    SYNTAX,
    "value parsing error: ",
    "expression parsing error: ",
    "table with name ",
    "column with name ",
    "column at position ",
    "column reference ",
    "column \"",
    "SQL function ",
    "failed to parse '",
    "duplicated value: ",
    "unexpected number of values: ",
    "unsupported ",
    "could not resolve ",
    "could not determine data type ",
    "inconsistent types ",
    "parameter $",
    "unexpected expression of type ",
    "invalid parameters usage",
    UNKNOWN_STATEMENT,
    "Couldn't find portal '",
];

/// The parts of a statement that the planner calls `invalid …` (`Entity` in `sql-ir/src/errors.rs`). `box`, `msgpack` and
/// `transaction` are missing on purpose: a commit can fail with them.
const INVALID: &[&str] = &[
    "ACL",
    "AST",
    "CTE",
    "DDL",
    "OptionSpec",
    "SQL function",
    "aggregate",
    "column",
    "expression",
    "index",
    "name",
    "node",
    "operator",
    "option",
    "plan",
    "primary key",
    "privilege",
    "query",
    "relational",
    "routine",
    "sharding key",
    "space",
    "table",
    "type",
    "value",
    "volatile function",
];

/// The checks before a statement is sent to a replicaset or proposed to raft: rights and the state of the table
/// (`sql.rs`, `cas.rs`), the buckets (`sql/dispatch.rs`, `sql-executor/src/executor.rs`), and the connection to the leader
/// of raft, which carries no request until it is made (`network/client/reconnect.rs`).
const NOT_DISPATCHED: &[&str] = &[
    "AccessDenied: ",
    NOT_OPERABLE,
    "TableNotAllowed: ",
    "ConfigNotAllowed: ",
    NO_REPLICASET,
    "transaction cannot be executed on all buckets",
    "transaction can only be executed on a single bucket",
    "cannot execute transaction on all buckets",
    "buckets cannot be filtered for this statement",
    "transaction queries have different buckets",
    NO_CONNECTION,
];

/// The checks of a change of the schema, of users or of settings, before it is proposed (`sql.rs`, `schema.rs`), and the
/// report that raft has aborted it (`wait_for_ddl_commit`).
const SCHEMA_UNCHANGED: &[&str] = &[
    "several fields have the same name: ",
    "no field with name: ",
    "primary key '",
    "primary key must ",
    "Sharding key column ",
    "Unlogged tables ",
    "Global tables can't ",
    "global spaces only support ",
    "table engine ",
    "index type ",
    "unique index for the sharded table must ",
    "specified tier '",
    "unknown parameter: '",
    "routine exists but with a different signature",
    "Nor user, neither role with name ",
    "DDL in heterogeneous cluster is prohibited",
    "ddl operation was aborted: ",
];

/// The objects of which the same checks and the planner say `<object> <name> <existence>` (`traft/error.rs`).
const OBJECTS: &[&str] = &[
    "table ",
    "column ",
    "index ",
    "procedure ",
    "user ",
    "role ",
    "function ",
    "audit policy ",
    "prepared statement ",
];
const EXISTENCE: &[&str] = &[
    " already exists",
    " does not exist",
    " does not exist.",
    " not found",
];

/// The errors of the instance that runs a part. It has compared its schema with the plan's, could not get the plan, or
/// failed in the query that makes the rows, all before it writes (`sql/execute.rs`); or a row was refused, and the
/// transaction of the part is rolled back (`transaction.rs` of the crate `tarantool`; `cas.rs` for a global table).
const PART_UNDONE: &[&str] = &[
    OUTDATED_SCHEMA,
    DROPPED_TABLE,
    NO_PLAN,
    "Failed to compile SQL statement: ",
    "Failed to execute SQL statement: ",
    "Type mismatch: can not convert ",
    TOO_MANY_STEPS,
    TOO_MANY_ROWS,
    message::ROLLED_BACK,
    "TupleFound: ",
    "FieldType: ",
];

/// The reasons for which a replicaset does not begin its part (`proc_sql_execute` in `sql.rs`): its buckets cannot be held
/// in place, because they are being moved or the instance has just started; or it is no longer, or not yet, the master.
const NOT_BEGUN: &[&str] = &[
    "Failed to add a storage reference",
    "Failed to use a storage reference",
    // The same for a statement on several replicasets, and for a part that the receiver runs itself.
    "Can not add a storage ref",
    NO_OWN_REFERENCE[0],
    NO_OWN_REFERENCE[1],
    "vshard storage is not configured",
    NOT_MASTER[0],
    NOT_MASTER[1],
];
const NOT_MASTER: [&str; 2] = ["instance is read-only: ", "retry is required: "];

const TOO_MANY_STEPS: &str = "Reached a limit on max executed vdbe opcodes";
const TOO_MANY_ROWS: &str = "Exceeded maximum number of rows ";
/// 26.2 reports these when an instance uses the number of a reference again, as after a restart or a change of the master
/// (`sql/lua.rs`, `with_local_bucket_ref` in `sql/dispatch.rs`).
const NO_OWN_REFERENCE: [&str; 2] = [
    "ProcLua: vshard error: Can not add a storage ref",
    "failed to add local bucket reference: ",
];
/// The reason for a rollback on a master that was replaced while it ran its part.
const READ_ONLY: &str = "Can't modify data on a read-only instance";
/// The error for a plan that was made before a schema change, in versions before 26.1 and after.
const OUTDATED_SCHEMA: &str = "storage schema version different from router";
/// The error for a plan of a dropped table, or of one that the instance does not know yet; its number or name follows. A
/// new table of the same name does not help: every run of a statement that was prepared for the old one returns this error.
const DROPPED_TABLE: &str = "space metadata for table: ";
/// The error for a statement after DEALLOCATE.
const UNKNOWN_STATEMENT: &str = "Couldn't find statement '";
/// 26.1 reports this once after the instance that has sent the statement was restarted.
const NO_PLAN: &str = "proc_query_metadata call failed";
/// The error for a table whose schema is being changed.
const NOT_OPERABLE: &str = "TableNotOperable: ";
const NO_CONNECTION: &str = "failed to connect to address ";
/// The error of vshard if it was reconfigured during a request. It then sends nothing to that replicaset, but may have
/// sent the parts of others (`sql/dispatch.lua`).
const OUTDATED_OBJECT: &str = "Object is outdated after module reload";
/// The error of a connection between two instances that is still being made, as after a join. It takes no request
/// (`luaT_netbox_transport_make_request` in Tarantool's `net_box.c`), but other replicasets may have got their parts.
const NOT_ESTABLISHED: &str = "Connection is not established, state is ";
/// The error of vshard between the stop of a master and the promotion of a replica. It has sent nothing to that replicaset
/// (`replicaset_master_call` in `replicaset.lua`).
const NO_MASTER: &str = "Master is not configured for replicaset ";
const NO_REPLICASET: &str = "Failed to get replicaset from bucket ";
/// The error for a closed connection between two instances. The request sent over it may have been applied.
const PEER_CLOSED: &str = "Peer closed";

/// Reports whether the error of a statement proves that nothing of it was applied. `has_begun` says that the server has
/// bound the statement, or was sent it as a simple query.
pub(crate) fn proves_unapplied(answer: &ServerError, reach: Reach, has_begun: bool) -> bool {
    match &*answer.code {
        // A proxy that gives up on a statement has this code too.
        "08P01" => answer.message.starts_with("protocol violation: "),
        // After an error in Parse or Bind, the server skips Execute (`pgproto/client.rs`).
        _ if !has_begun => true,
        INTERNAL_ERROR => text_proves(Unwrapped::of(&answer.message), reach),
        // Only Parse and Bind raise these (`pgproto/error.rs`, `pgproto/backend.rs`).
        "22P02" | "22P03" | "42999" | "42P03" | "42P05" => true,
        // Also raised for a value of the result, which only these statements have (`pgproto/value.rs`).
        "0A000" => !matches!(reach, Reach::Block | Reach::Steps),
        _ => false,
    }
}

fn text_proves(Unwrapped { origin, text }: Unwrapped, reach: Reach) -> bool {
    let is_only_part = matches!(reach, Reach::OneRow | Reach::Block);
    match origin {
        Origin::Receiver if reach == Reach::Steps => text.starts_with(SYNTAX),
        _ if begins(&text, &[OUTDATED_OBJECT, NOT_ESTABLISHED, NO_MASTER]) => is_only_part,
        Origin::Receiver if is_without_router(&text) => true,
        // The receiver runs a part itself only if that is the whole statement (`sql/dispatch.rs`).
        Origin::Receiver if begins(&text, &NO_OWN_REFERENCE) => is_only_part,
        Origin::Receiver => is_refused(&text) || begins(&text, PART_UNDONE),
        Origin::Storage => is_only_part && (is_refused(&text) || begins(&text, PART_UNDONE)),
        // 25.5 passes on the error for an outdated plan without the prefix of the storage.
        Origin::Replicaset => is_only_part && (begins(&text, NOT_BEGUN) || is_outdated(&text)),
    }
}

/// Reports whether a text says that a statement was refused before it wrote.
fn is_refused(text: &str) -> bool {
    let is_invalid = |rest: &str| INVALID.contains(&rest.split(':').next().unwrap_or(rest));
    let is_about_existence = EXISTENCE.iter().any(|end| text.ends_with(end));
    // `statement 2 (DML): …` is about the buckets of a block, which are compared before it is sent.
    let is_numbered = |rest: &str| rest.starts_with(|first: char| first.is_ascii_digit());
    [NOT_PLANNED, NOT_DISPATCHED, SCHEMA_UNCHANGED]
        .iter()
        .any(|list| begins(text, list))
        || text.strip_prefix("invalid ").is_some_and(is_invalid)
        || text.strip_prefix("statement ").is_some_and(is_numbered)
        || is_about_existence && begins(text, OBJECTS)
}

fn begins(text: &str, beginnings: &[&str]) -> bool {
    beginnings.iter().any(|start| text.starts_with(start))
}

/// Returns the kind of an internal error whose innermost message is `message`.
pub(crate) fn kind(answer: &ServerError, message: &str, is_unapplied: bool) -> ErrorKind {
    let text = Unwrapped::of(&answer.message).text;
    let transient = [
        OUTDATED_OBJECT,
        OUTDATED_SCHEMA,
        DROPPED_TABLE,
        NO_PLAN,
        NOT_OPERABLE,
        NO_CONNECTION,
        FULL,
    ];
    if is_constraint(message) {
        ErrorKind::Constraint
    } else if begins(&text, &transient) || is_about_master(&text) {
        ErrorKind::Busy
    } else if text.starts_with(PEER_CLOSED) && is_unapplied {
        // For a write, this kind would invite a retry.
        ErrorKind::Busy
    } else {
        ErrorKind::Database
    }
}

/// Reports whether an error says that the prepared statement is outdated or forgotten.
///
/// 42999 comes before anything runs. The older text comes from a storage that has compared its schema with that of the
/// plan and run nothing, while another storage, which the schema change has not reached yet, may have run its part.
pub(crate) fn is_stale(answer: &ServerError) -> bool {
    match &*answer.code {
        "26000" | "42999" => true,
        INTERNAL_ERROR => {
            let text = Unwrapped::of(&answer.message).text;
            let text = text.strip_prefix(message::ROLLED_BACK).unwrap_or(&text);
            is_outdated(text) || text.starts_with(UNKNOWN_STATEMENT)
        }
        _ => false,
    }
}

/// Reports whether an instance has refused a statement because of `forward=off` (26.2), which the master of its rows would
/// run. Rows of several replicasets have another text (`enforce_forward_option` in `sql/router.rs`).
pub(crate) fn is_misdirected(error: &Error) -> bool {
    let text = error.message();
    error.outcome() == Outcome::Rejected
        && text.starts_with("invalid option: cannot satisfy \"forward = off\": ")
        && text.ends_with("try using \"forward = ro_to_rw\" instead")
}

/// Reports whether an instance has refused a statement because it routes no rows, as in a tier without buckets.
pub(crate) fn lacks_router(error: &Error) -> bool {
    let told = Unwrapped::of(error.detail().unwrap_or(error.message()));
    let reason =
        (told.text.strip_prefix(NO_REPLICASET)).and_then(|rest| rest.split_once("box error: "));
    error.outcome() == Outcome::Rejected
        && is_without_router(reason.map_or(&told.text, |(_, text)| text))
}

/// Reports whether a text is the error with which a dispatch begins, if the instance has no router for the tier
/// (`get_router_for_tier` in `vshard_helpers.lua`). The file and the line come first.
fn is_without_router(text: &str) -> bool {
    let said = (text.strip_prefix("ProcLua: [string ")).and_then(|rest| rest.split_once(": "));
    said.is_some_and(|(_, said)| said.starts_with("no router found for tier '"))
}

/// Reports whether a text says that a master is being replaced, or that its buckets are being moved.
fn is_about_master(text: &str) -> bool {
    let reason = text.strip_prefix(message::ROLLED_BACK);
    begins(text, NOT_BEGUN)
        || begins(text, &[OUTDATED_OBJECT, NOT_ESTABLISHED, NO_MASTER])
        || reason.is_some_and(|reason| reason.starts_with(READ_ONLY))
}

/// Reports whether a replicaset has refused its part of a statement for such a reason. Others may have written theirs.
pub(crate) fn is_change_of_master(error: &Error) -> bool {
    let told = Unwrapped::of(error.detail().unwrap_or(error.message()));
    error.sqlstate() == Some(INTERNAL_ERROR)
        && is_about_master(&told.text)
        && text_proves(told, Reach::OneRow)
}

/// Reports whether the reason is that the instance has found no master of the replicaset, or has taken a replica for it.
pub(crate) fn is_for_lack_of_master(error: &Error) -> bool {
    let text = Unwrapped::of(error.detail().unwrap_or(error.message())).text;
    let reason = text.strip_prefix(message::ROLLED_BACK).unwrap_or(&text);
    is_change_of_master(error)
        && (begins(reason, &NOT_MASTER) || begins(reason, &[READ_ONLY, NO_MASTER]))
}

/// Reports whether an instance has refused a statement, or its part of one, because the schema has changed since it was prepared.
pub(crate) fn is_outdated_plan(error: &Error) -> bool {
    let told = Unwrapped::of(error.detail().unwrap_or(error.message()));
    let text = told
        .text
        .strip_prefix(message::ROLLED_BACK)
        .unwrap_or(&told.text);
    match error.sqlstate() {
        Some(INTERNAL_ERROR) => text.starts_with(OUTDATED_SCHEMA),
        code => code == Some("42999"),
    }
}

/// Returns the error of a write that is known to concern one bucket, whose only part may have been refused.
pub(crate) fn of_one_bucket(error: Error) -> Error {
    let told = Unwrapped::of(error.detail().unwrap_or(error.message()));
    let is_refused = error.sqlstate() == Some(INTERNAL_ERROR) && text_proves(told, Reach::OneRow);
    match error.outcome() {
        Outcome::Unknown if is_refused => error.with_outcome(Outcome::Rejected),
        _ => error,
    }
}

/// Reports whether the server has failed to read or plan a text. PostgreSQL has the class 42 for that.
pub(crate) fn is_not_planned(error: &Error) -> bool {
    let told = Unwrapped::of(error.detail().unwrap_or(error.message()));
    error.sqlstate().is_some_and(|code| code.starts_with("42")) || begins(&told.text, NOT_PLANNED)
}

/// Reports whether a statement has exceeded the server's limit for its rows or its steps.
pub(crate) fn is_over_limit(error: &Error) -> bool {
    let mut limits = [TOO_MANY_ROWS, TOO_MANY_STEPS].into_iter();
    error.sqlstate() == Some(INTERNAL_ERROR) && limits.any(|limit| error.message().contains(limit))
}

/// Reports whether a text says that a storage has no table that matches the plan.
fn is_outdated(text: &str) -> bool {
    begins(text, &[OUTDATED_SCHEMA, DROPPED_TABLE])
}

/// Reports whether an innermost message says that a row exists already, or that a column is NULL that must not be.
fn is_constraint(text: &str) -> bool {
    text.starts_with("TupleFound: Duplicate key")
        // The same two errors in a block.
        || text.starts_with("Duplicate key exists in unique index ")
        || text.starts_with("Failed to execute SQL statement: NOT NULL constraint failed: ")
        || text.starts_with("invalid column: NonNull column ")
        || text.starts_with("FieldType: ") && text.ends_with(", got nil")
}
