use super::*;
use crate::error::{Error, Outcome};
use crate::postgres::error::{self, Cause, Failure};
use crate::postgres::outcome::{Atomicity, Evidence};

const ONE: &str = "INSERT INTO t VALUES ($1)";
const BLOCK: &str = "DO $$ BEGIN UPDATE t SET a = 1 WHERE b = 1; END $$";
const MANY: &str = "UPDATE t SET a = $1";
const SCHEMA: &str = "CREATE TABLE t (a INT PRIMARY KEY)";
const PLUGIN: &str = "alter\nplugin p MIGRATE TO 0.2.0";

fn failure_of(answer: &ServerError, sql: &str) -> Failure {
    let evidence = Evidence {
        has_begun: true,
        ..Evidence::of(
            Atomicity::Picodata(Reach::of(sql, &Facts::of(sql, Dialect::Postgres))),
            1,
        )
    };
    Failure::answered(answer, &evidence)
}

/// The texts are from a cluster of version 25.5.7.
#[test]
fn a_write_that_may_be_applied_in_part_is_unknown() {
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
    let demoted = wrapped(&format!(
        "{on_replicaset}Failed to execute '.proc_sql_execute': sbroad: invalid transaction: transaction rolled-back: Can't modify data on a read-only instance - box.cfg.read_only is true"
    ));
    let no_reference = "sbroad: failed to add local bucket reference: box error: ProcLua: vshard error: Can not add a storage ref: duplicate ref (type: ShardingError, code: 27, name: STORAGE_REF_ADD)";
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
        (&demoted, rejected, unknown, rejected),
        (no_reference, rejected, unknown, rejected),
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
    for text in [&not_begun, &demoted, no_reference] {
        let error = failure_of(&answered(text), ONE).error;
        assert_eq!(error.kind(), ErrorKind::Busy, "{text}");
        assert!(super::is_change_of_master(&error), "{text}");
    }
    let closed = |sql: &str| failure_of(&answered(&unanswered), sql).error;
    assert_eq!(closed(ONE).kind(), ErrorKind::Database);
    assert!(error::is_transient(&closed("SELECT 1")));
}

#[test]
fn transient_errors_are_recognised() {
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
            remote(r#"Connection is not established, state is \"initial\""#),
            (busy, rejected),
            (busy, unknown),
        ),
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
    let (constraint, busy, other) = (ErrorKind::Constraint, ErrorKind::Busy, ErrorKind::Database);
    for (said, inner, kind, is_stale) in [
        (&*rolled_back(duplicate), duplicate, constraint, false),
        (&rolled_back(null), null, constraint, false),
        (&rolled_back(division), division, other, false),
        (division, division, other, false),
        (outdated, outdated, busy, true),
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
        (r#"{"message":"cut"#, "cut"),
        (r#"{"message":7}"#, r#"{"message":7}"#),
        (r#"{"message":"a\u00e9\n\"b\""}"#, "aé\n\"b\""),
        ("é: {\"message\":\"ö: TupleFound: é\"}", "TupleFound: é"),
        ("SQL: select", "SQL: select"),
    ] {
        assert_eq!(innermost(message), expected, "{message}");
    }
}

fn answer(code: &str, text: &str) -> ServerError {
    ServerError::parse(format!("SERROR\0C{code}\0M{text}\0\0").as_bytes()).unwrap()
}

/// Returns a letter for each of `ONE`, `BLOCK`, `MANY`, `SCHEMA` and `PLUGIN`: `r` for rejected, `u` for unknown.
fn outcomes(code: &str, text: &str) -> String {
    let letter = |sql| match failure_of(&answer(code, text), sql).error.outcome() {
        Outcome::Unknown => 'u',
        _ => 'r',
    };
    [ONE, BLOCK, MANY, SCHEMA, PLUGIN]
        .map(letter)
        .iter()
        .collect()
}

fn of_replicaset(said: &str) -> String {
    let message = serde_json::to_string(&format!("Error on replicaset 7f45: {said}")).unwrap();
    format!(
        r#"sbroad: box error: ProcLua: {{"code":32,"trace":[{{"message":"TupleFound: x"}}],"message":{message}}}"#
    )
}

fn of_storage(said: &str) -> String {
    of_replicaset(&format!(
        "Failed to execute '.proc_sql_execute': sbroad: {said}"
    ))
}

/// The texts follow the formats in Picodata's source.
#[test]
fn only_a_listed_text_is_a_proof() {
    let not_committed = "invalid transaction: failed to commit: SyncQuorumTimeout: timed out";
    let rolled_back = "invalid transaction: transaction rolled-back: a reason that is new";
    for (text, expected) in [
        ("sbroad: rule parsing error:  --> 1:8", "rrrrr"),
        ("sbroad: column with name \"x\" not found", "rrrru"),
        (
            "sbroad: could not resolve operator overload for +(int, text)",
            "rrrru",
        ),
        ("sbroad: invalid value: Failed to cast 'a' to int.", "rrrru"),
        (
            "sbroad: invalid primary key: Primary key must be declared.",
            "rrrru",
        ),
        (
            "sbroad: invalid option: cannot satisfy \"forward = off\"",
            "rrrru",
        ),
        (
            "sbroad: statement 1 (DML) and statement 2 (DML): different buckets: [1] and [2]",
            "rrrru",
        ),
        (
            "sbroad: Query 1 from EXPLAIN (RAW): Reached a limit on max executed vdbe opcodes.",
            "rrrru",
        ),
        (
            "box error: AccessDenied: Write access to space 't' is denied for user 'u'",
            "rrrru",
        ),
        (
            "server responded with error: AccessDenied: Create access to space 't' is denied",
            "rrrru",
        ),
        ("table t already exists", "rrrru"),
        ("user u does not exist", "rrrru"),
        (
            "ddl operation was aborted: [instance name:i1] TupleFound: Duplicate key",
            "rrrru",
        ),
        (&format!("sbroad: {rolled_back}"), "rrrru"),
        (&of_storage(rolled_back), "rruuu"),
        (
            &of_replicaset("retry is required: DML was sent to the replica"),
            "rruuu",
        ),
        (
            "ddl operation committed, but failed to receive acknowledgements from all instances",
            "uuuuu",
        ),
        (
            "acl operation committed, but failed to receive acknowledgements from all instances",
            "uuuuu",
        ),
        (
            "alter system operation committed, but failed to receive acknowledgements",
            "uuuuu",
        ),
        (
            "RaftLogCompacted: Log compaction happened during DDL execution. Table does not exist",
            "uuuuu",
        ),
        (
            "encoding error: Number has a high precision that can not be represented.",
            "uuuuu",
        ),
        ("instance with raft_id 2 not found", "uuuuu"),
        ("server responded with error: Timeout: timeout", "uuuuu"),
        ("io error: unexpected end of file", "uuuuu"),
        ("sbroad: Failed to decode DML response from Lua: x", "uuuuu"),
        (
            "sbroad: invalid box: box error: WalIo: Failed to write to disk",
            "uuuuu",
        ),
        ("sbroad: fiber is cancelled", "uuuuu"),
        (&format!("sbroad: {not_committed}"), "uuuuu"),
        (&of_storage(not_committed), "uuuuu"),
        (&of_storage("a text that is new"), "uuuuu"),
        (&of_replicaset("Timeout exceeded"), "uuuuu"),
        ("", "uuuuu"),
    ] {
        assert_eq!(outcomes(INTERNAL_ERROR, text), expected, "{text}");
    }
}

#[test]
fn only_a_listed_code_is_a_proof() {
    for (code, text, expected) in [
        (
            "0A000",
            "feature is not supported: Integer(1) cannot be represented",
            "rurru",
        ),
        (
            "22P02",
            "failed to bind parameter $1: decoding error",
            "rrrrr",
        ),
        (
            "42999",
            "prepared statement s1 has been invalidated",
            "rrrrr",
        ),
        (
            "08P01",
            "protocol violation: got 2 format codes for 1 items",
            "rrrrr",
        ),
        ("08P01", "query timeout", "uuuuu"),
        ("58030", "IO error: broken pipe", "uuuuu"),
        ("57014", "table t already exists", "uuuuu"),
    ] {
        assert_eq!(outcomes(code, text), expected, "{code} {text}");
    }
}

#[test]
fn every_error_before_the_statement_is_bound_is_a_proof() {
    let evidence = Evidence::of(Atomicity::Picodata(Reach::Block), 1);
    for code in [INTERNAL_ERROR, "0A000"] {
        let outcome = evidence.outcome(&answer(code, "a text that is new"));
        assert_eq!(outcome, Outcome::Rejected);
    }
}

#[test]
fn a_write_that_meets_a_schema_change_or_no_leader_is_retryable() {
    for text in [
        "TableNotOperable: table t cannot be modified now as DDL operation is in progress",
        "failed to connect to address '127.0.0.1:3301': Connection refused (os error 111)",
    ] {
        let error = failure_of(&answer(INTERNAL_ERROR, text), MANY).error;
        assert!(error.is_retryable(), "{error}");
    }
}

/// Quotes pieces of the server's own texts, as the value of a row could, and cuts the error as Tarantool does.
#[test]
fn what_an_error_quotes_changes_nothing() {
    let proofs = [
        NOT_PLANNED,
        NOT_DISPATCHED,
        SCHEMA_UNCHANGED,
        PART_UNDONE,
        NOT_BEGUN,
        EXISTENCE,
    ]
    .concat();
    let syntax = [
        "sbroad: ",
        "box error: ProcLua: ",
        "Error on replicaset r: ",
        "{\"message\":\"",
        "\"}",
        "\\",
        "\"",
        "é",
        OUTDATED_OBJECT,
        PEER_CLOSED,
    ];
    let duplicate = "invalid transaction: transaction rolled-back: failed to insert space: \
                     TupleFound: Duplicate key exists in unique index \"i\" with old tuple - [\"";
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..1000 {
        let mut piece = |_| match random.bool() {
            true => proofs[random.usize(..proofs.len())],
            false => syntax[random.usize(..syntax.len())],
        };
        let value: String = (0..4).map(&mut piece).collect();
        let uncommitted = format!("invalid transaction: failed to commit: '{value}");
        for text in [
            format!("encoding error: '{value}"),
            format!("sbroad: {uncommitted}"),
            of_storage(&uncommitted),
        ] {
            let cut: String = text.chars().take(random.usize(..2 * text.len())).collect();
            assert_eq!(outcomes(INTERNAL_ERROR, &cut), "uuuuu", "{cut}");
            assert!(!is_stale(&answer(INTERNAL_ERROR, &cut)), "{cut}");
        }
        let whole = of_storage(&format!("{duplicate}{value}"));
        let least = of_storage(duplicate).len() - 2;
        let cut: String = whole
            .chars()
            .take(random.usize(least..=whole.len()))
            .collect();
        assert_eq!(outcomes(INTERNAL_ERROR, &cut), "rruuu", "{cut}");
        let failure = failure_of(&answer(INTERNAL_ERROR, &cut), ONE);
        let found = (failure.error.kind(), failure.cause);
        assert_eq!(found, (ErrorKind::Constraint, Cause::Answered), "{cut}");
    }
}
