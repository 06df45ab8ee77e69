//! What a client that has none of the driver's care can do to a node.

use std::collections::BTreeSet;
use std::process::Command;
use std::thread;
use std::time::Duration;

use quorate::{ErrorKind, Pool};

use crate::common::cluster::{Cluster, DEADLINE, Server};
use crate::common::raw::{Cell, Raw, RawError, text};
use crate::common::{program_path, wait_for};

const TABLE: &str = include_str!("../../engine/src/requests/surface.h");

pub(crate) fn start() -> (Cluster, Raw) {
    let cluster = Cluster::start(1);
    let client = connect(&cluster, "test");
    (cluster, client)
}

pub(crate) fn connect(cluster: &Cluster, database: &str) -> Raw {
    let mut client = Raw::open(cluster.address(0), database).unwrap();
    client.set_timeout(DEADLINE);
    client
}

fn pool(cluster: &Cluster, database: &str) -> Pool {
    Pool::open(&format!(
        "dqlite://{}/{database}?timeout=20s",
        cluster.address(0)
    ))
    .unwrap()
}

fn names(kind: &str, decisions: &[&str]) -> BTreeSet<&'static str> {
    let rules = TABLE.lines().filter_map(|line| {
        let rest = line
            .strip_prefix("RULE(")?
            .strip_prefix(kind)?
            .strip_prefix(", ")?;
        let is_chosen = decisions.iter().any(|one| rest.starts_with(one));
        rest.split('"').nth(1).filter(|_| is_chosen)
    });
    rules.flat_map(|names| names.split(' ')).collect()
}

#[track_caller]
pub(crate) fn refusal<T: std::fmt::Debug>(result: Result<T, RawError>) -> String {
    match result {
        Err(RawError::Failure { message, .. }) => message,
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_name_of_sqlite_has_a_decision() {
    let (cluster, _) = start();
    let pool = pool(&cluster, "test");
    for (kind, sql) in [
        ("FUNCTION", "SELECT name FROM pragma_function_list"),
        ("PRAGMA", "SELECT name FROM pragma_pragma_list"),
        // Each pragma that returns rows is a module too.
        (
            "MODULE",
            "SELECT name FROM pragma_module_list WHERE name NOT LIKE 'pragma%'",
        ),
        ("OPTION", "SELECT * FROM pragma_compile_options"),
    ] {
        let known = names(kind, &[""]);
        for name in pool.query(sql, ()).unwrap().typed::<String>() {
            let name = name.unwrap();
            let name = name.split('=').next().unwrap();
            assert!(known.contains(name), "surface.h has no {kind} {name}");
        }
    }
}

#[test]
fn what_is_refused_is_refused_by_name_and_the_rest_runs() {
    let (cluster, mut client) = start();
    for name in names("FUNCTION", &["REFUSED"]) {
        for arguments in ["'simple'", "'mine', x'0101010101010101'"] {
            // A view has the function in the schema.
            client
                .exec(&format!(
                    "DROP VIEW IF EXISTS v; CREATE VIEW v AS SELECT {name}({arguments})"
                ))
                .unwrap();
            let error = pool(&cluster, "test")
                .query_row::<Vec<u8>>("SELECT * FROM v", ())
                .unwrap_err();
            assert!(error.message().contains(&format!("{name}() ")), "{error}");
        }
    }
    for name in names("PRAGMA", &["FIXED"]) {
        for schema in ["", "main.", "temp."] {
            let message =
                refusal(client.exec(&format!("PRAGMA {schema}{} = 77", name.to_uppercase())));
            assert!(message.contains(&format!("PRAGMA {name} ")), "{message}");
        }
        client.query(&format!("PRAGMA {name}")).unwrap();
    }
    for name in names("PRAGMA", &["NO_OP", "NO_SETTER"]) {
        let before = client.query(&format!("PRAGMA {name}")).unwrap();
        client.exec(&format!("PRAGMA {name}(2)")).unwrap();
        assert_eq!(
            client.query(&format!("PRAGMA {name}")).unwrap(),
            before,
            "{name}"
        );
    }
    client
        .exec("PRAGMA journal_mode = WAL; PRAGMA wal_checkpoint(TRUNCATE)")
        .unwrap();
    for sql in [
        "ATTACH 'file:/tmp/x?vfs=unix' AS x",
        "ATTACH 'a' || 'b' AS x",
        "VACUUM INTO 'x'",
    ] {
        assert!(
            refusal(client.exec(sql)).contains("ATTACH and VACUUM INTO"),
            "{sql}"
        );
    }
}

#[test]
fn a_name_is_only_a_name() {
    let (mut cluster, _) = start();
    let outside = cluster.path().join("outside");
    let uri = format!("file:{}?vfs=unix", outside.display());
    for name in [
        "",
        ":memory:",
        &uri,
        "file:x?vfs=memdb",
        "file:test",
        "test-wal",
        "x-journal",
        "../up",
        "..",
        " ",
        "a\n",
        "a\u{3000}",
        "a\u{feff}b",
        "x?mode=memory",
        &"?".repeat(81),
        &"n".repeat(241),
        &"n".repeat(505),
    ] {
        let message = refusal(Raw::open(cluster.address(0), name).map(drop));
        assert!(message.contains("choose another name"), "{name}: {message}");
    }
    let error = pool(&cluster, "file:x")
        .exec("CREATE TABLE t (a)", ())
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    let accepted = [
        "..up",
        "a?vfs=unix",
        "FILE:x",
        "a %41",
        "-wal-",
        "два 🙂",
        &"n".repeat(240),
        &"?".repeat(80),
        &"🙂".repeat(60),
    ];
    for name in accepted {
        connect(&cluster, name)
            .exec("CREATE TABLE t AS SELECT 7")
            .unwrap();
    }
    cluster.kill(0);
    cluster.restart(0);
    for name in accepted {
        assert_eq!(
            connect(&cluster, name).query("SELECT * FROM t").unwrap(),
            [[Cell::Int(7)]]
        );
    }
    assert!(!outside.exists());
    let latin1 = [&b"\xe9t\xe9"[..], &[0; 21]].concat();
    let opened = Raw::connect(cluster.address(0)).unwrap().ask(3, &latin1, 4);
    assert!(refusal(opened).contains("UTF-8"));

    let run = |arguments: &[&str]| {
        let mut program = Command::new(program_path());
        let ended = program
            .args(arguments)
            .current_dir(cluster.path())
            .output()
            .unwrap();
        assert!(ended.status.success(), "{arguments:?}: {ended:?}");
    };
    let (source, target) = (
        format!("dqlite://{}", cluster.address(0)),
        Cluster::start(1),
    );
    run(&["backup", &source, "backups"]);
    run(&[
        "restore",
        "backups",
        &format!("dqlite://{}", target.address(0)),
    ]);
    for name in accepted {
        let rows = connect(&target, name).query("SELECT * FROM t");
        assert_eq!(rows.unwrap(), [[Cell::Int(7)]]);
        let encoded: Vec<_> = name.bytes().map(|byte| format!("%{byte:02X}")).collect();
        run(&["dump", &format!("{source}/{}", encoded.concat()), "dumps"]);
    }
}

#[test]
fn a_write_that_would_not_be_replicated_changes_nothing_and_keeps_no_lock() {
    let (mut cluster, mut client) = start();
    let schema = "CREATE TABLE t (a UNIQUE); CREATE VIRTUAL TABLE f USING fts4 (a); INSERT INTO f VALUES ('a'); INSERT INTO f VALUES ('b')";
    client.exec(schema).unwrap();
    let mut writes = 0;
    for sql in [
        "INSERT OR FAIL INTO t VALUES (-1), (-1)",
        "INSERT INTO t VALUES (-1) RETURNING a",
        "PRAGMA count_changes = ON; INSERT INTO t VALUES (-1)",
        "SELECT optimize(f) FROM f",
        "BEGIN; SELECT optimize(f) FROM f",
    ] {
        let mut own = connect(&cluster, "test");
        assert!(own.exec(sql).is_err(), "{sql}");
        writes += 1;
        client
            .exec(&format!("INSERT INTO t VALUES ({writes})"))
            .unwrap();
        assert_eq!(
            own.query("SELECT count(*) FROM t WHERE a < 0").unwrap(),
            [[Cell::Int(0)]],
            "{sql}"
        );
    }
    client.query("PRAGMA delete_database").unwrap_err();
    cluster.kill(0);
    cluster.restart(0);
    let rows = connect(&cluster, "test").query("SELECT count(*) FROM t");
    assert_eq!(rows.unwrap(), [[Cell::Int(writes)]]);
}

/// Returns how many threads of the node run, or wait for a processor.
pub(crate) fn busy_threads(cluster: &Cluster) -> usize {
    let threads = std::fs::read_dir(format!("/proc/{}/task", cluster.pid(0))).unwrap();
    let states =
        threads.filter_map(|one| std::fs::read_to_string(one.ok()?.path().join("stat")).ok());
    states.filter(|state| state.contains(") R ")).count()
}

#[test]
fn long_preparations_and_searches_stop_nobody_else_and_end_with_their_clients() {
    let (cluster, mut other) = start();
    // Each takes minutes.
    let many = format!("SELECT CASE {} END", "WHEN ? THEN ? ".repeat(120_000));
    let behind_another = format!("SELECT 1; {many}");
    let search = "SELECT printf('%.*c', 1000000, 'a') REGEXP '(?=.*b).*c'";
    refusal(other.query(&behind_another));
    for sql in [&many, search] {
        let clients = [(); 5].map(|()| {
            let mut client = connect(&cluster, "slow");
            client.set_timeout(Duration::from_millis(50));
            assert!(matches!(client.query(sql), Err(RawError::Io(_))));
            client
        });
        other.exec("CREATE TABLE t (a); DROP TABLE t").unwrap();
        drop(clients);
        wait_for("the node is idle", DEADLINE, || {
            (busy_threads(&cluster) == 0).then_some(())
        });
    }
}

#[test]
fn each_value_comes_under_the_name_of_its_column() {
    let (cluster, mut other) = start();
    other
        .exec("CREATE TABLE t AS SELECT 'id' AS id, 'c0' AS c0")
        .unwrap();
    let pool = pool(&cluster, "test");
    let read = || {
        let mut rows = pool.query("SELECT * FROM t", ()).unwrap();
        let names: Vec<String> = rows.columns().names().map(str::to_owned).collect();
        let row = rows.next().unwrap().unwrap();
        let values = (0..names.len()).map(|index| row.get::<String>(index).unwrap());
        assert_eq!(Vec::from_iter(values), names);
    };
    thread::scope(|scope| {
        let changes = scope.spawn(|| {
            for number in 1..30 {
                let add = format!("ALTER TABLE t ADD COLUMN c{number} DEFAULT 'c{number}'");
                other.exec(&add).unwrap();
                read();
                other
                    .exec(&format!("ALTER TABLE t DROP COLUMN c{}", number - 1))
                    .unwrap();
                read();
            }
        });
        while !changes.is_finished() {
            read();
        }
    });
}

#[test]
fn only_a_commit_deletes_a_database() {
    let (cluster, mut other) = start();
    other.exec("CREATE TABLE t (a)").unwrap();
    for end in [
        "ROLLBACK",
        "ROLLBACK; BEGIN IMMEDIATE; COMMIT",
        "/**/ rollback TO s; COMMIT",
        "",
    ] {
        let sql = format!("BEGIN IMMEDIATE; SAVEPOINT s; PRAGMA delete_database; {end}");
        connect(&cluster, "test").exec(&sql).unwrap();
        wait_for(&sql, DEADLINE, || {
            other.exec("INSERT INTO t VALUES (1)").ok()
        });
    }
    other.exec("BEGIN IMMEDIATE").unwrap();
    other.query("EXPLAIN PRAGMA delete_database").unwrap();
    other.exec("COMMIT; INSERT INTO t VALUES (1)").unwrap();
}

#[test]
fn a_part_of_a_large_write_can_be_rolled_back() {
    let (cluster, mut client) = start();
    let sql = "PRAGMA cache_spill = ON; CREATE TABLE t (a); SAVEPOINT s; INSERT INTO t VALUES (zeroblob(5e6)); \
               ROLLBACK TO s; INSERT INTO t VALUES (1); RELEASE s";
    client.exec(sql).unwrap();
    let rows = connect(&cluster, "test").query("SELECT a FROM t");
    assert_eq!(rows.unwrap(), [[Cell::Int(1)]]);
}

#[test]
fn an_answer_has_no_bytes_of_an_earlier_one() {
    let (_cluster, mut client) = start();
    client.query("SELECT repeat('z', 99) AS a").unwrap();
    let request = [vec![0; 8], text("SELECT x'01' AS a")].concat();
    assert!(!client.ask(9, &request, 7).unwrap().contains(&b'z'));
    let late = "SELECT json(column1) FROM (VALUES ('1'), ('{'))";
    assert_eq!(refusal(client.query(late)), "malformed JSON");
}

#[test]
fn a_database_of_a_stock_server_keeps_its_name() {
    let (mut cluster, _) = start();
    cluster.kill(0);
    cluster.set_server(Server::upstream());
    cluster.restart(0);
    for name in ["file:x", "x", "file:%79?a=b", "a/b"] {
        let mut client = wait_for(name, DEADLINE, || Raw::open(cluster.address(0), name).ok());
        client.set_timeout(DEADLINE);
        client
            .exec("CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1)")
            .unwrap();
    }
    cluster.kill(0);
    cluster.set_server(Server::Engine);
    cluster.restart(0);
    for (name, rows) in [("x", 3), ("file:x", 4), ("file:%79?a=b", 2), ("a/b", 2)] {
        let mut client = wait_for(name, DEADLINE, || Raw::open(cluster.address(0), name).ok());
        client.set_timeout(DEADLINE);
        client.exec("INSERT INTO t VALUES (1)").unwrap();
        assert_eq!(
            client.query("SELECT * FROM t").unwrap().len(),
            rows,
            "{name}"
        );
    }
    let message = refusal(Raw::open(cluster.address(0), "y").map(drop));
    assert!(message.contains("choose another name"), "{message}");
}

#[test]
fn what_sqlite_asks_of_the_file_system_has_a_true_answer() {
    let (cluster, mut client) = start();
    client.exec("CREATE TABLE t (a PRIMARY KEY)").unwrap();
    let pool = pool(&cluster, "test");
    let sizes = pool.query_row::<(i64, i64)>("SELECT sum(pgsize), max(pgoffset) FROM dbstat", ());
    assert_eq!(sizes.unwrap(), (3 * 4096, 2 * 4096));
    assert_eq!(pool.query_row::<i64>("PRAGMA mmap_size", ()).unwrap(), 0);
}
