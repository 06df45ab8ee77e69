//! What the errors of Picodata prove. It returns nearly all of them with the same code, so that only the text tells them
//! apart.
//!
//! Each replicaset commits its own part of a statement. So an error of one replicaset means `Rejected` only if the
//! statement concerns that replicaset alone, as an INSERT of one row does.

use crate::error::ErrorKind;
use crate::postgres::server_error::ServerError;
use crate::sql;
use crate::sql::{Dialect, Keyword};

/// The SQLSTATE of an internal error, which Picodata returns for nearly every error of a statement.
pub(crate) const INTERNAL_ERROR: &str = "XX000";

/// Where a statement writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Nowhere: Picodata has no function that a query could write with.
    Nowhere,
    /// An INSERT of one row, or a block, `DO $$ BEGIN … END $$`, which is a transaction on one bucket (26.1 and later).
    OneReplicaset,
    Anywhere,
}

impl Reach {
    pub(crate) fn of(sql: &str) -> Reach {
        match sql::shape(sql, Dialect::Postgres).keyword {
            Keyword::Select | Keyword::Values => Reach::Nowhere,
            Keyword::Do => Reach::OneReplicaset,
            _ if sql::inserts_one_row(sql, Dialect::Postgres) => Reach::OneReplicaset,
            _ => Reach::Anywhere,
        }
    }
}

/// How much of a failed statement the server has undone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Undone {
    All,
    /// One replicaset has undone its part. The others may have applied theirs.
    OneReplicaset,
    /// The server has stopped waiting for other instances.
    Uncertain,
}

/// Reports whether the error of a statement that was sent to be run proves that nothing of it was applied.
pub(super) fn proves_unapplied(answer: &ServerError, reach: Reach) -> bool {
    match undone(answer) {
        Undone::All => true,
        Undone::OneReplicaset => reach != Reach::Anywhere,
        Undone::Uncertain => reach == Reach::Nowhere,
    }
}

/// Returns the kind of an internal error whose innermost message is `message`.
pub(crate) fn kind(answer: &ServerError, message: &str, is_unapplied: bool) -> ErrorKind {
    if is_constraint(message) {
        return ErrorKind::Constraint;
    }
    // The kind `Busy` would invite a retry.
    if is_peer_closed(message) && !is_unapplied {
        return ErrorKind::Database;
    }
    match is_transient(message) || has_not_begun(&answer.message) {
        true => ErrorKind::Busy,
        false => ErrorKind::Database,
    }
}

/// Reports whether an error says that the prepared statement is outdated.
///
/// 42999 comes before anything runs. The older text comes from a storage that has compared its schema with that of the
/// plan and run nothing, while another storage, which the schema change has not reached yet, may have run its part.
pub(crate) fn is_stale(answer: &ServerError) -> bool {
    match &*answer.code {
        "26000" | "42999" => true,
        INTERNAL_ERROR => is_outdated(&answer.message),
        _ => false,
    }
}

/// Returns how much of a failed statement the server has undone.
///
/// Picodata sends a statement to the replicasets that it concerns, and returns the error of the first one to fail,
/// `Error on replicaset <uuid>: Failed to execute '.proc_sql_execute': …`; or the error of the connection, if that
/// replicaset did not respond: `Error on replicaset <uuid>: Peer closed`. A schema change that some instance has not
/// confirmed in time returns `Timeout: timeout`, and is applied once that instance is back. A statement that concerns
/// only the instance that received it runs there since 26.1, and its error has no such prefix. (Source: dispatch.lua
/// and sql.rs, 25.5.7 and 26.3. Each case was observed on 25.5.7 and 26.1.5.)
fn undone(answer: &ServerError) -> Undone {
    if &*answer.code != INTERNAL_ERROR {
        return Undone::All;
    }
    let wrapped = json_message(&answer.message);
    let text = wrapped.as_deref().unwrap_or(&answer.message);
    let text = text.strip_prefix("sbroad: ").unwrap_or(text);
    let innermost = innermost(&answer.message);
    if text.starts_with("Timeout: ") || is_peer_closed(&innermost) {
        return Undone::Uncertain;
    }
    if is_outdated_object(&innermost) {
        return Undone::OneReplicaset;
    }
    if is_outdated(text) && !is_from_receiver(text) {
        return Undone::OneReplicaset;
    }
    match text.strip_prefix(ON_REPLICASET).map(said) {
        None => Undone::All,
        Some(Some(said)) if said.starts_with("Failed to ") => Undone::OneReplicaset,
        Some(_) => Undone::Uncertain,
    }
}

/// Returns the message after the uuid of a replicaset, which that of an instance may follow:
/// `<uuid> (instance: <uuid>): …`.
fn said(rest: &str) -> Option<&str> {
    let (place, said) = rest.split_once(": ")?;
    match place.ends_with(" (instance") {
        true => Some(said.split_once("): ")?.1),
        false => Some(said),
    }
}

/// The prefix of an error from a replicaset, or from the connection to it.
const ON_REPLICASET: &str = "Error on replicaset ";

/// Reports whether an error says that a replicaset has not begun its part of a statement. Either its buckets cannot
/// be held in place at the moment, because they are being moved or the instance has just started; or it could not get
/// the plan from the instance that sent the statement, which 26.1 reports once after that instance was restarted.
fn has_not_begun(text: &str) -> bool {
    let wrapped = json_message(text);
    let text = wrapped.as_deref().unwrap_or(text);
    let said = text.strip_prefix(ON_REPLICASET).and_then(said);
    said.is_some_and(|said| {
        said.starts_with("Failed to add a storage reference")
            || said
                .strip_prefix(EXECUTING)
                .is_some_and(|said| said.starts_with("sbroad: proc_query_metadata call failed"))
    })
}

/// The prefix of an error from the storage of a replicaset.
const EXECUTING: &str = "Failed to execute '.proc_sql_execute': ";
/// The prefix of the reason why a storage has rolled back a transaction.
const ROLLED_BACK: &str = "invalid transaction: transaction rolled-back: ";

/// Reports whether an error says that a row exists already, or that a column is NULL that must not be.
fn is_constraint(text: &str) -> bool {
    text.starts_with("TupleFound: Duplicate key")
        // The same two errors in a block.
        || text.starts_with("Duplicate key exists in unique index ")
        || text.starts_with("Failed to execute SQL statement: NOT NULL constraint failed: ")
        || text.starts_with("invalid column: NonNull column ")
        || text.starts_with("FieldType: ") && text.ends_with(", got nil")
}

/// The error for a plan that was made before a schema change, in versions before 26.1 and after.
const OUTDATED_SCHEMA: &str = "storage schema version different from router";
/// The error for a plan of a dropped table; the table's number or name follows. A new table of the same name does not
/// help: every run of a statement that was prepared for the old one returns this error.
const DROPPED_TABLE: &str = "space metadata for table: ";

/// Reports whether an error [about the schema](is_outdated) is from the very instance that received the statement.
/// That instance has run nothing, or was to run the whole statement and has undone it.
fn is_from_receiver(text: &str) -> bool {
    text.starts_with(OUTDATED_SCHEMA) || text.starts_with(DROPPED_TABLE)
}

/// Reports whether an error says that a storage has no table that matches the plan.
fn is_outdated(text: &str) -> bool {
    text.contains(OUTDATED_SCHEMA) || text.contains(DROPPED_TABLE)
}

/// The error of vshard, from its router or a storage, if it was reconfigured during a request.
/// It has done nothing then.
const OUTDATED_OBJECT: &str = "Object is outdated after module reload";
/// The error for a closed connection between two instances. The request sent over it may have been applied.
const PEER_CLOSED: &str = "Peer closed";

/// Reports whether an innermost message is about a transient state of an instance: the same statement
/// succeeds a little later.
fn is_transient(innermost: &str) -> bool {
    is_outdated_object(innermost)
        || is_peer_closed(innermost)
        // The instance does not know a new table yet.
        || innermost.starts_with(DROPPED_TABLE)
}

/// Reports whether an innermost message says that nothing was done because of a reconfiguration.
fn is_outdated_object(innermost: &str) -> bool {
    innermost.starts_with(OUTDATED_OBJECT)
}

/// Reports whether an innermost message says that the connection to another instance was closed.
fn is_peer_closed(innermost: &str) -> bool {
    innermost.starts_with(PEER_CLOSED)
}

/// Returns the innermost message of a Picodata error, which every layer that it passes through wraps again:
/// `sbroad: box error: ProcLua: {"code":32,…,"message":"Error on replicaset r1: … TupleFound: Duplicate key …"}`.
pub(crate) fn innermost(message: &str) -> String {
    let mut text = message.to_owned();
    while let Some(inner) = json_message(&text) {
        text = inner;
    }
    let mut rest = text.as_str();
    // The name of a Tarantool error begins the message; quoted names and tuples after it are the user's.
    let plain = rest.find(['"', '[', '{']).unwrap_or(rest.len());
    let named = rest[..plain]
        .match_indices(": ")
        .map(|(colon, _)| {
            let start = rest[..colon].rfind(' ').map_or(0, |space| space + 1);
            (start, colon)
        })
        .find(|(start, colon)| is_error_name(&rest[*start..*colon]));
    if let Some((start, _)) = named {
        rest = &rest[start..];
    }
    loop {
        let stripped = ["sbroad: ", "box error: ", EXECUTING, ROLLED_BACK]
            .iter()
            .find_map(|prefix| rest.strip_prefix(prefix))
            .or_else(|| rest.strip_prefix(ON_REPLICASET).and_then(said));
        match stripped {
            Some(inner) => rest = inner,
            None => return rest.to_owned(),
        }
    }
}

/// Reports whether a word is written like `TupleFound`.
fn is_error_name(word: &str) -> bool {
    let humps = word.bytes().filter(u8::is_ascii_uppercase).count();
    word.starts_with(|first: char| first.is_ascii_uppercase())
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric())
        && humps >= 2
        && humps < word.len()
}

/// Returns the value of the first `"message"` in the JSON object at the end of a text.
fn json_message(text: &str) -> Option<String> {
    const KEY: &str = "\"message\":";
    let object = text.get(text.find('{')?..)?;
    let value = object.get(object.find(KEY)? + KEY.len()..)?;
    let mut chars = value.trim_start().strip_prefix('"')?.chars();
    let mut out = String::new();
    loop {
        match chars.next()? {
            '"' => return Some(out),
            '\\' => match chars.next()? {
                'n' => out.push('\n'),
                't' => out.push('\t'),
                'r' => out.push('\r'),
                'u' => {
                    let digits: String = chars.by_ref().take(4).collect();
                    let code = u32::from_str_radix(&digits, 16).ok()?;
                    out.push(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER));
                }
                other => out.push(other),
            },
            other => out.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::{Error, Outcome};
    use crate::postgres::error::{self, Cause, Failure};
    use crate::postgres::outcome::{Atomicity, Evidence};

    fn failure_of(answer: &ServerError, sql: &str) -> Failure {
        let evidence = Evidence {
            has_begun: true,
            ..Evidence::of(Atomicity::Picodata(Reach::of(sql)), 1)
        };
        Failure::answered(answer, &evidence)
    }

    /// The texts are from a cluster of version 25.5.7.
    #[test]
    fn a_write_that_may_be_applied_in_part_is_unknown() {
        const ONE: &str = "INSERT INTO t VALUES ($1)";
        const MANY: &str = "UPDATE t SET a = $1";
        let wrapped = |inner: &str| {
            format!(
                r#"sbroad: box error: ProcLua: {{"code":32,"base_type":"ClientError","type":"ClientError","message":"{inner}","trace":[{{"file":"vshard\/error.lua","channel":284}}]}}"#
            )
        };
        let duplicate = r#"TupleFound: Duplicate key exists in unique index \"1027_pkey\" in space \"p\" with old tuple - [15, 1403, 1] and new tuple - [15, 1403, 2]"#;
        let on_replicaset = "Error on replicaset 69bea4d4-3c4a-4b26-a599-a6a6367dbcd2: ";
        let refused = wrapped(&format!(
            "{on_replicaset}Failed to execute '.proc_sql_execute': sbroad: invalid transaction: transaction rolled-back: failed to insert space: {duplicate}"
        ));
        let not_begun = wrapped(&format!(
            "{on_replicaset}Failed to add a storage reference: box error: ProcLua: vshard\\/storage\\/ref.lua:326: attempt to index local 'sched' (a nil value)"
        ));
        let unanswered = wrapped(&format!("{on_replicaset}Peer closed"));
        let no_route = r#"sbroad: Failed to get replicaset from bucket 590: box error: ProcLua: {"bucket_id":590,"code":9,"type":"ShardingError","message":"Bucket 590 cannot be found. Is rebalancing in progress?","name":"NO_ROUTE_TO_BUCKET"}"#;
        let global = format!(
            "server responded with error: {}",
            duplicate.replace('\\', "")
        );
        let answered = |text: &str| {
            let body = format!("SERROR\0VERROR\0C{INTERNAL_ERROR}\0M{text}\0\0");
            ServerError::parse(body.as_bytes()).unwrap()
        };
        let (rejected, unknown) = (Outcome::Rejected, Outcome::Unknown);
        for (text, of_one, of_many, of_read) in [
            (refused.as_str(), rejected, unknown, rejected),
            (&not_begun, rejected, unknown, rejected),
            (&unanswered, unknown, unknown, rejected),
            ("Timeout: timeout", unknown, unknown, rejected),
            (no_route, rejected, rejected, rejected),
            (&global, rejected, rejected, rejected),
            (
                "sbroad: table with name \"t\" not found",
                rejected,
                rejected,
                rejected,
            ),
        ] {
            let outcome = |sql: &str| failure_of(&answered(text), sql).error.outcome();
            assert_eq!(outcome(ONE), of_one, "{text}");
            assert_eq!(outcome(MANY), of_many, "{text}");
            assert_eq!(outcome("SELECT 1"), of_read, "{text}");
        }
        assert_eq!(
            failure_of(&answered(&refused), ONE).error.kind(),
            ErrorKind::Constraint
        );
        assert_eq!(
            failure_of(&answered(&not_begun), ONE).error.kind(),
            ErrorKind::Busy
        );
        let closed = |sql: &str| failure_of(&answered(&unanswered), sql).error;
        assert_eq!(closed(ONE).kind(), ErrorKind::Database);
        assert!(error::is_transient(&closed("SELECT 1")));
    }

    #[test]
    fn transient_errors_are_recognised() {
        const ONE: &str = "INSERT INTO t VALUES ($1)";
        const MANY: &str = "UPDATE t SET a = $1";
        let reloaded = "Object is outdated after module reload/reconfigure. Use new instance.";
        let remote = |said: &str| {
            format!(
                r#"sbroad: box error: ProcLua: {{"code":32,"type":"ClientError","message":"Error on replicaset 7f45: {said}","trace":[]}}"#
            )
        };
        let (busy, database) = (ErrorKind::Busy, ErrorKind::Database);
        let (rejected, unknown) = (Outcome::Rejected, Outcome::Unknown);
        let created = "sbroad: space metadata for table: t not found".to_owned();
        for (text, of_one, of_many) in [
            (
                format!("sbroad: {reloaded}"),
                (busy, rejected),
                (busy, unknown),
            ),
            (remote(reloaded), (busy, rejected), (busy, unknown)),
            (
                remote("Peer closed"),
                (database, unknown),
                (database, unknown),
            ),
            (
                "box error: Peer closed".to_owned(),
                (database, unknown),
                (database, unknown),
            ),
            (created, (busy, rejected), (busy, rejected)),
        ] {
            let body = format!("SERROR\0VERROR\0C{INTERNAL_ERROR}\0M{text}\0\0");
            let answer = ServerError::parse(body.as_bytes()).unwrap();
            let error = |sql: &str| failure_of(&answer, sql).error;
            let is = |error: &Error| (error.kind(), error.outcome());
            assert_eq!(is(&error(ONE)), of_one, "{text}");
            assert_eq!(is(&error(MANY)), of_many, "{text}");
            assert!(error::is_transient(&error("SELECT a FROM t")), "{text}");
        }
    }

    /// The texts are from a cluster of version 26.1.5, which runs a statement on the instance
    /// that received it if it can.
    #[test]
    fn the_error_texts_of_26_1_are_recognised() {
        const ONE: &str = "INSERT INTO t VALUES ($1)";
        const MANY: &str = "UPDATE t SET a = $1";
        const BLOCK: &str = "DO $$ BEGIN UPDATE t SET a = $1 WHERE b = 1; END $$";
        let remote = |said: &str| {
            let said = said.replace('"', "\\\"");
            format!(
                r#"sbroad: box error: ProcLua: {{"code":32,"base_type":"ClientError","type":"ClientError","message":"Error on replicaset 7f457550-ce94-4020-a792-80f94fc32353: Failed to execute '.proc_sql_execute': sbroad: {said}","trace":[{{"file":"vshard\/error.lua","channel":284}}]}}"#
            )
        };
        let local = |said: &str| format!("sbroad: {said}");
        let duplicate = r#"Duplicate key exists in unique index "1028_pkey" in space "t""#;
        let null = "Failed to execute SQL statement: NOT NULL constraint failed: t.b";
        let division = "Failed to execute SQL statement: division by zero";
        let outdated = "storage schema version different from router";
        let dropped = "space metadata for table: t not found";
        let no_plan = "proc_query_metadata call failed: io error: unexpected end of file";
        let rolled_back = |said| format!("invalid transaction: transaction rolled-back: {said}");
        let (constraint, busy, other) =
            (ErrorKind::Constraint, ErrorKind::Busy, ErrorKind::Database);
        for (said, inner, kind, is_stale) in [
            (&*rolled_back(duplicate), duplicate, constraint, false),
            (&rolled_back(null), null, constraint, false),
            (&rolled_back(division), division, other, false),
            (division, division, other, false),
            (outdated, outdated, other, true),
            (dropped, dropped, busy, true),
            (no_plan, no_plan, busy, false),
        ] {
            for (text, of_many) in [
                (remote(said), Outcome::Unknown),
                (local(said), Outcome::Rejected),
            ] {
                let body = format!("SERROR\0VERROR\0C{INTERNAL_ERROR}\0M{text}\0\0");
                let answer = ServerError::parse(body.as_bytes()).unwrap();
                let failure = failure_of(&answer, ONE);
                assert_eq!(failure.error.message(), inner, "{text}");
                assert_eq!(failure.cause == Cause::Stale, is_stale, "{text}");
                if kind != busy || of_many == Outcome::Unknown {
                    assert_eq!(failure.error.kind(), kind, "{text}");
                }
                let outcome = |sql: &str| failure_of(&answer, sql).error.outcome();
                assert_eq!(outcome(ONE), Outcome::Rejected, "{text}");
                assert_eq!(outcome(BLOCK), Outcome::Rejected, "{text}");
                assert_eq!(outcome(MANY), of_many, "{text}");
            }
        }
    }

    #[test]
    fn violated_constraints_are_recognised_by_their_texts() {
        for (text, expected) in [
            (
                "TupleFound: Duplicate key exists in unique index \"a\"",
                true,
            ),
            (
                "FieldType: Tuple field 3 (t) type does not match one required by operation: expected integer, got nil",
                true,
            ),
            (
                "FieldType: Tuple field 6 (u) type does not match one required by operation: expected unsigned, got integer",
                false,
            ),
            (
                "invalid column: NonNull column \"t\" must be specified",
                true,
            ),
            ("table with name \"t\" not found", false),
        ] {
            assert_eq!(is_constraint(text), expected, "{text}");
        }
    }

    #[test]
    fn the_innermost_message_is_found() {
        let duplicate = r#"TupleFound: Duplicate key exists in unique index "t_pkey" in space "t""#;
        let wrapped = format!(
            r#"sbroad: box error: ProcLua: {{"code":32,"base_type":"LuajitError","message":"Error on replicaset default_1_1: Failed to execute SQL statement: {}","trace":[{{"message":"x"}}]}}"#,
            duplicate.replace('"', "\\\"")
        );
        for (message, expected) in [
            (wrapped.as_str(), duplicate),
            (
                r#"sbroad: box error: ProcLua: {"code":32,"message":"Error on replicaset r: sbroad: {\"message\":\"storage schema version different from router\"}"}"#,
                "storage schema version different from router",
            ),
            (
                r#"sbroad: box error: ProcLua: {"code":32,"message":"Error on replicaset r (instance: i): sbroad: query for request_id q with plan_id 7 not found"}"#,
                "query for request_id q with plan_id 7 not found",
            ),
            (
                r#"sbroad: table with name "t" not found"#,
                r#"table with name "t" not found"#,
            ),
            ("sbroad: rule parsing error: x", "rule parsing error: x"),
            (
                "box error: AccessDenied: Read access to space '_pico_tier' is denied",
                "AccessDenied: Read access to space '_pico_tier' is denied",
            ),
            (
                r#"TupleFound: Duplicate key in "i" with old tuple - ["OtherName: x"]"#,
                r#"TupleFound: Duplicate key in "i" with old tuple - ["OtherName: x"]"#,
            ),
            ("", ""),
            ("{", "{"),
            (r#"{"message":"cut"#, r#"{"message":"cut"#),
            (r#"{"message":7}"#, r#"{"message":7}"#),
            (r#"{"message":"a\u00e9\n\"b\""}"#, "aé\n\"b\""),
            ("é: {\"message\":\"ö: TupleFound: é\"}", "TupleFound: é"),
            ("SQL: select", "SQL: select"),
        ] {
            assert_eq!(innermost(message), expected, "{message}");
        }
    }
}
