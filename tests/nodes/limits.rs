//! The limits of a node: what is past one fails alone, and all work ends with its client.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use quorate::{ErrorKind, Outcome, Pool};
use rustix::process::{Pid, Resource, Rlimit, prlimit};

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::raw::{Cell, Raw, RawError, frame, text};
use crate::common::wait_for;
use crate::surface::{busy_threads, connect, refusal, start};

/// For a statement that fills gigabytes on a busy machine.
const PATIENCE: Duration = Duration::from_secs(300);
const NUMBERS: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";

/// Returns the CPU time of the node, in hundredths of a second.
fn ticks(cluster: &Cluster) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/stat", cluster.pid(0))).unwrap();
    let fields = status.rsplit(") ").next().unwrap().split(' ');
    let times = fields.skip(11).take(2);
    times.map(|time| time.parse::<u64>().unwrap()).sum()
}

#[test]
fn a_statement_past_a_limit_of_memory_fails_alone() {
    let (cluster, mut other) = start();
    other.exec("CREATE TABLE t (a)").unwrap();
    let pool = Pool::open(&format!(
        "dqlite://{}/test?timeout=300s",
        cluster.address(0)
    ))
    .unwrap();
    let mut own = pool.acquire().unwrap();
    let fill = |table: &str, megabytes: u32| {
        format!(
            "CREATE TABLE {table} AS {NUMBERS} SELECT zeroblob(1000000) FROM n LIMIT {megabytes}"
        )
    };
    let mut run = |sql: &str, limit: Option<&str>| {
        match (own.exec(sql, ()), limit) {
            (Ok(_), None) => {}
            (Err(error), Some(limit)) => {
                assert!(error.message().contains(limit), "{error}");
                assert_eq!(error.kind(), ErrorKind::Database, "{error}");
                assert_eq!(error.outcome(), Outcome::Rejected, "{error}");
            }
            (result, _) => panic!("{sql}: {result:?}"),
        }
        other.exec("INSERT INTO t VALUES (1)").unwrap();
    };
    // A temporary table would move to the disk.
    run("ATTACH ':memory:' AS m; ATTACH ':memory:' AS o", None);
    run(&fill("o.a", 3300), Some("a statement may take 3 GiB"));
    run(&fill("m.a", 2200), None);
    run(&fill("o.a", 2200), Some("a connection may hold 4 GiB"));
    run("DETACH m", None);
    run(&fill("o.a", 2200), None);
}

#[test]
fn a_commit_above_2_gib_fails_and_its_connection_goes_on() {
    let cluster = Cluster::start_with(1, &["--storage", "memory", "--quota", "8GiB"]);
    let mut client = connect(&cluster, "test");
    client.set_timeout(PATIENCE);
    let fill = |megabytes: u32| {
        format!("{NUMBERS} INSERT INTO t SELECT zeroblob(1000000) FROM n LIMIT {megabytes}")
    };
    // A smaller database would meet the limit of a connection's memory first.
    let first = format!("CREATE TABLE t (a); {}", fill(200));
    client.exec(&first).unwrap();
    client.exec(&format!("BEGIN; {}", fill(2160))).unwrap();
    let message = refusal(client.exec("COMMIT"));
    assert!(
        message.contains("a transaction may change 2 GiB"),
        "{message}"
    );
    client.exec(&format!("BEGIN; {}; COMMIT", fill(1))).unwrap();
    let count = client.query("SELECT count(*) FROM t").unwrap();
    assert_eq!(count, [[Cell::Int(201)]]);
}

#[test]
fn a_row_above_1_gib_fails_and_its_transaction_goes_on() {
    let (_cluster, mut client) = start();
    client.set_timeout(PATIENCE);
    client.exec("BEGIN").unwrap();
    let message = refusal(
        client
            .query("SELECT zeroblob(1e8), zeroblob(1e9)")
            .map(drop),
    );
    assert!(
        message.contains("a row of a result may have 1 GiB"),
        "{message}"
    );
    client.exec("COMMIT").unwrap();
}

#[test]
fn a_request_above_1_gib_fails_and_its_connection_goes_on() {
    let (cluster, mut other) = start();
    let mut socket = TcpStream::connect(cluster.address(0)).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let (part, parts) = (vec![0; 1 << 20], 1025);
    let header = [1, (parts << 17) | (8 << 32)].map(u64::to_le_bytes);
    socket.write_all(header.as_flattened()).unwrap();
    other.query("SELECT 1").unwrap();
    (0..parts).for_each(|_| socket.write_all(&part).unwrap());
    // LEADER, and then an empty request, which ends the connection.
    socket
        .write_all(&[frame(0, 0, &[0; 8]), frame(0, 0, &[])].concat())
        .unwrap();
    let mut answers = Vec::new();
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    socket.read_to_end(&mut answers).unwrap();
    let answers = String::from_utf8_lossy(&answers);
    assert!(answers.contains("a request may have 1 GiB"), "{answers}");
    assert!(answers.contains(cluster.address(0)), "{answers}");
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    let (_cluster, mut client) = start();
    client.set_timeout(PATIENCE);
    // CREATE VIEW would read the whole schema each time.
    let views = format!(
        "CREATE VIEW v0 AS SELECT 1; PRAGMA writable_schema = ON; {NUMBERS} INSERT INTO sqlite_schema \
         SELECT 'view', 'v' || i, 'v' || i, 0, format('CREATE VIEW v%d AS SELECT * FROM v%d', i, i - 1) FROM n LIMIT 40000; \
         PRAGMA writable_schema = RESET"
    );
    client.exec(&views).unwrap();
    let message = refusal(client.query("SELECT * FROM v40000"));
    assert!(message.contains("nested too deep"), "{message}");
    assert_eq!(
        client.query("SELECT * FROM v200").unwrap(),
        [[Cell::Int(1)]]
    );
}

#[test]
fn a_slow_function_ends_with_its_client_and_stores_nothing() {
    let (cluster, mut other) = start();
    other.set_timeout(PATIENCE);
    let schema = format!(
        "CREATE TABLE t (a); CREATE VIRTUAL TABLE f USING fts5 (a); INSERT INTO f VALUES (repeat('a ', 300000)); \
         CREATE TABLE j AS {NUMBERS} SELECT jsonb_group_object('k' || i, 1) AS j FROM (SELECT i FROM n LIMIT 200000)"
    );
    other.exec(&schema).unwrap();
    let terms: String = (0..2000).map(|term| format!("sum({term}), ")).collect();
    let aggregates = format!("0 IN ({terms}{}0)", "sum(1999), ".repeat(1_000_000));
    // Each takes minutes.
    for call in [
        &aggregates,
        "TEXT LIKE '%' || repeat('a', 40000) || 'b'",
        "TEXT GLOB '*[' || repeat('b', 40000) || ']'",
        "instr(TEXT, repeat('a', 2000000) || 'b')",
        "replace(TEXT, repeat('a', 2000000) || 'b', '')",
        "ltrim(TEXT, repeat('b', 100000) || 'a')",
        "rtrim(TEXT, repeat('b', 100000) || 'a')",
        "unhex(repeat('-', 5000000), TEXT || '-')",
        "json_patch(j, j) FROM j",
        "hex(randomblob(5000000)) REGEXP '[0-7].{900}x'",
        "snippet(f, 0, '', '', '', 9) FROM f('a')",
    ] {
        let call = call.replace("TEXT", "repeat('a', 5000000)");
        let (mut client, before) = (connect(&cluster, "test"), ticks(&cluster));
        client.set_timeout(Duration::from_millis(10));
        let sent = client.exec(&format!("INSERT INTO t SELECT {call}"));
        assert!(matches!(sent, Err(RawError::Io(_))), "{call}: {sent:?}");
        wait_for(&call, PATIENCE, || {
            (ticks(&cluster) > before + 15).then_some(())
        });
        drop(client);
        wait_for(&call, DEADLINE, || {
            (busy_threads(&cluster) == 0).then_some(())
        });
        wait_for(&call, DEADLINE, || {
            other.exec("BEGIN IMMEDIATE; ROLLBACK").ok()
        });
        assert!(other.query("SELECT 1 FROM t").unwrap().is_empty(), "{call}");
    }
}

#[test]
fn a_malformed_request_fails_alone() {
    let (cluster, mut other) = start();
    let word = |number: u64| number.to_le_bytes().to_vec();
    let select = [word(0), text("SELECT ?")].concat();
    for (what, kind, body) in [
        ("a finalized statement", 6, word(0)),
        (
            "a blob of -1 bytes",
            9,
            [select.clone(), word(0x0401), word(u64::MAX)].concat(),
        ),
        ("CONNECT after OPEN", 11, [word(9), text("")].concat()),
        ("ADD of the id 0", 12, [word(0), text("")].concat()),
        ("ASSIGN of the id 0", 13, word(0)),
        ("REMOVE of the only node", 14, word(cluster.id(0))),
        ("DESCRIBE in another format", 18, word(7)),
    ] {
        let mut client = connect(&cluster, "test");
        client.exec("BEGIN IMMEDIATE").unwrap();
        client.ask(4, &select, 5).unwrap();
        client.ask(4, &select, 5).unwrap();
        client.ask(7, &word(0), 8).unwrap();
        assert!(client.ask(kind, &body, 7).is_err(), "{what}");
        drop(client);
        wait_for(what, DEADLINE, || {
            other.exec("PRAGMA user_version = 1").ok()
        });
    }
}

#[test]
fn a_pattern_that_would_take_gigabytes_is_refused() {
    let (_cluster, mut client) = start();
    client.set_timeout(PATIENCE);
    for pattern in ["repeat('(?=a{100000})', 1000)", "repeat('|', 5000000)"] {
        // Without the limit, the last character is the error.
        let message = refusal(client.query(&format!("SELECT 'a' REGEXP {pattern} || ')'")));
        assert!(message.contains("the pattern is too long"), "{message}");
    }
}

#[test]
fn opening_a_database_does_not_parse_its_schema() {
    let (cluster, mut client) = start();
    client.set_timeout(PATIENCE);
    let before = ticks(&cluster);
    let view = format!("CREATE VIEW v AS SELECT 1 IN ({}1)", "1,".repeat(1_000_000));
    client.exec(&view).unwrap();
    let created = ticks(&cluster);
    (0..10).for_each(|_| drop(connect(&cluster, "test")));
    let (opens, creation) = (ticks(&cluster) - created, created - before);
    assert!(opens < creation, "{opens} ticks, against {creation}");
}

#[test]
fn databases_leave_descriptors_for_the_log() {
    let (cluster, mut client) = start();
    let node = Pid::from_raw(cluster.pid(0).try_into().unwrap());
    let (current, maximum) = (Some(240), Some(240));
    prlimit(node, Resource::Nofile, Rlimit { current, maximum }).unwrap();
    let open = |number| {
        let mut own = Raw::open(cluster.address(0), &format!("db{number}"))?;
        own.exec("PRAGMA user_version = 1").map(drop)
    };
    let message = refusal((0..240).try_for_each(open));
    assert!(message.contains("limit of open files"), "{message}");
    open(0).unwrap();
    client.exec("CREATE TABLE t (a)").unwrap();
}
