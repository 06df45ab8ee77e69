//! Queries that run on the caller's thread. Their judge is the node, which runs the first query of a deferred transaction itself.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use quorate::dqlite::{ClusterClient, activity};
use quorate::{Connection, ErrorKind, Pool, Value};
use rustix::process::{Signal, kill_process};

use crate::common::cluster::DEADLINE;
use crate::common::{TempDir, loopback, wait_for};
use crate::home::{User, count, url};
use crate::host::host;

const NUMBERS: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";
const PROCESSES: [&str; 2] = ["?node_process=separate", "?node_process=caller"];

fn with_table(url: &str) -> Pool {
    let pool = Pool::open(url).unwrap();
    pool.exec("CREATE TABLE IF NOT EXISTS t (n)", ()).unwrap();
    pool
}

/// The names of the columns and the rows, or the error.
fn answer(connection: &mut Connection, sql: &str, values: &[Value]) -> String {
    let mut run = || {
        let rows = connection.query(sql, values)?;
        let names: Vec<_> = rows.columns().names().map(str::to_owned).collect();
        let cells = |row: &quorate::Row<'_>| (0..row.len()).map(|index| row.get(index)).collect();
        let rows: quorate::Result<Vec<Vec<Value>>> = rows.mapped(cells).collect();
        Ok(format!("{names:?} {:?}", rows?))
    };
    run().unwrap_or_else(|error: quorate::Error| format!("{:?} {error}", error.code()))
}

/// Reports whether the query has run locally, after comparing it with the node's answer.
#[track_caller]
fn compare(pool: &Pool, connection: &mut Connection, sql: &str, values: &[Value]) -> bool {
    let before = pool.stats().local_reads;
    let own = answer(connection, sql, values);
    let after = pool.stats().local_reads;
    connection.exec("BEGIN DEFERRED", ()).unwrap();
    assert_eq!(own, answer(connection, sql, values), "{sql} {values:?}");
    connection.exec("ROLLBACK", ()).unwrap();
    assert_eq!(pool.stats().local_reads, after, "the judge is the node");
    after > before
}

/// Returns a connection that has its reader.
fn warm(pool: &Pool) -> Connection {
    let mut connection = pool.acquire().unwrap();
    let before = pool.stats().local_reads;
    wait_for("a local read", DEADLINE, || {
        answer(&mut connection, "SELECT count(*) FROM t", &[]);
        (pool.stats().local_reads > before).then_some(())
    });
    connection
}

const SCHEMA: &str = "
    CREATE TABLE item (id INTEGER PRIMARY KEY, a, b TEXT COLLATE NOCASE, flag BOOLEAN, at DATETIME, twice AS (id * 2), pad BLOB);
    CREATE TABLE pair (id, a, b, flag, at, twice, PRIMARY KEY (id DESC)) WITHOUT ROWID;
    CREATE VIEW joined AS SELECT item.id, pair.a, item.b, item.flag, pair.at, item.twice FROM item LEFT JOIN pair USING (id);
    CREATE VIRTUAL TABLE words USING fts5(b);
    CREATE VIRTUAL TABLE old_words USING fts4(b);
    CREATE VIRTUAL TABLE box USING rtree(id, low, high)";

fn pick<'a>(chance: &mut Rng, words: &[&'a str]) -> &'a str {
    words[chance.usize(..words.len())]
}

fn change(chance: &mut Rng) -> String {
    let values = [
        "NULL",
        "0",
        "1",
        "-7",
        "1.5",
        "''",
        "'One'",
        "'two words'",
        "'2024-02-29 10:00:00'",
        "x''",
        "x'00ff'",
        "'{\"k\": [1]}'",
    ];
    let [a, b, flag, at] = [(); 4].map(|()| pick(chance, &values));
    let id = chance.u32(..60);
    match chance.u32(..40) {
        0 => "VACUUM".into(),
        1 => "CREATE INDEX IF NOT EXISTS by_a ON item (a, lower(b))".into(),
        2 => "DROP INDEX IF EXISTS by_a".into(),
        3 => format!(
            "ALTER TABLE item ADD COLUMN c{} DEFAULT {a}",
            chance.u64(..)
        ),
        4..8 => format!("DELETE FROM item WHERE id % 9 = {}", id % 9),
        // Enough pages for checkpoints.
        8..11 => format!(
            "UPDATE item SET pad = randomblob({}) WHERE id % 5 = {}",
            chance.u32(..150_000),
            id % 5
        ),
        11..15 => format!("INSERT INTO words VALUES ({b}); INSERT INTO old_words VALUES ({b})"),
        15..18 => format!("REPLACE INTO box VALUES ({id}, {id}, {id} + 3)"),
        18..25 => format!("REPLACE INTO pair VALUES ({id}, {a}, {b}, {flag}, {at}, 0)"),
        _ => {
            format!("REPLACE INTO item (id, a, b, flag, at) VALUES ({id}, {a}, {b}, {flag}, {at})")
        }
    }
}

fn expression(chance: &mut Rng, depth: u32) -> String {
    if depth == 0 || chance.u8(..4) == 0 {
        return pick(
            chance,
            &["id", "a", "b", "flag", "at", "twice", "?1", "2", "'o%'"],
        )
        .into();
    }
    let forms = [
        "(X + Y)",
        "(X || Y)",
        "(X < Y)",
        "(X LIKE Y)",
        "coalesce(X, Y)",
        "substr(X, Y)",
        "CAST(X AS REAL)",
        "typeof(X)",
        "date(X)",
        "hex(X)",
        "printf('%s:%d', X, Y)",
        "(X IN (SELECT a FROM pair))",
        "(X -> '$.k')",
        "length(X)",
        "iif(X, Y, NULL)",
        "abs(X)",
    ];
    let form = pick(chance, &forms);
    let [x, y] = [(); 2].map(|()| expression(chance, depth - 1));
    form.replace('X', "\0").replace('Y', &y).replace('\0', &x)
}

fn query(chance: &mut Rng) -> String {
    let [x, y] = [(); 2].map(|()| expression(chance, 2));
    let table = pick(chance, &["item", "pair", "joined"]);
    let end = pick(chance, &["", ";", " -- note", " /* note */ ;\n"]);
    match chance.u32(..13) {
        8 => format!("SELECT ?1, (SELECT count(*) FROM {table}){end}"),
        0 => "SELECT rowid, highlight(words, 0, '<', '>'), ?1 FROM words WHERE words MATCH 'one OR two' ORDER BY rank, 1".into(),
        1 => "SELECT docid, snippet(old_words), ?1 FROM old_words WHERE old_words MATCH 'one OR two' ORDER BY 1".into(),
        2 => "SELECT * FROM box WHERE high > ?1 ORDER BY id".into(),
        3 => "SELECT * FROM item WHERE pad IS NULL AND id IS NOT ?1 ORDER BY id".into(),
        4 => "SELECT id, length(hex(pad)), ?1 FROM item WHERE id % 7 = 0 ORDER BY id".into(),
        5 => format!("SELECT count(*), total({x}), ?1 FROM {table} GROUP BY flag ORDER BY 1, 2"),
        6 => format!("SELECT id, count({x}) OVER (ORDER BY id), ?1 FROM {table} ORDER BY id"),
        7 => "SELECT key, value, ?1 FROM json_each('[1, \"a\"]')".into(),
        _ => format!("SELECT id, flag, at, {x}, ?1 FROM {table} WHERE {y} IS NOT 0 ORDER BY id"),
    }
}

#[test]
fn generated_queries_give_what_the_node_gives() {
    let steps = if std::env::var_os("QUORATE_TEST_LONG").is_some() {
        10_000
    } else {
        300
    };
    for (seed, process) in (1..).zip(PROCESSES) {
        let (directory, mut chance) = (TempDir::new(), Rng::with_seed(quorate_testing::seed(seed)));
        let pool = with_table(&url(&directory, process));
        // Another pool's changes of the schema are not announced.
        let other = Pool::open(&url(&directory, process)).unwrap();
        other.exec(SCHEMA, ()).unwrap();
        let (mut connection, mut local) = (warm(&pool), 0);
        for _ in 0..steps {
            other.exec(change(&mut chance), ()).unwrap();
            let values = [
                Value::Null,
                3.into(),
                0.5.into(),
                "two".into(),
                vec![0_u8, 1].into(),
            ];
            let value = [values[chance.usize(..values.len())].clone()];
            local += u32::from(compare(&pool, &mut connection, &query(&mut chance), &value));
        }
        println!("{process}: {local} of {steps} queries ran locally");
        assert!(local > steps / 2, "{local} of {steps}");
    }
}

/// Returns the answer, and whether the query has run locally.
fn counted(
    pool: &Pool,
    connection: &mut Connection,
    sql: &str,
    values: &[Value],
) -> (String, bool) {
    let before = pool.stats().local_reads;
    let found = answer(connection, sql, values);
    (found, pool.stats().local_reads > before)
}

#[test]
fn a_transaction_reads_its_snapshot_locally_beside_other_commits() {
    for (seed, process) in (3..).zip(PROCESSES) {
        let (directory, mut chance) = (TempDir::new(), Rng::with_seed(quorate_testing::seed(seed)));
        let pool = with_table(&url(&directory, process));
        let other = Pool::open(&url(&directory, &format!("{process}&statement_cache=0"))).unwrap();
        other.exec(SCHEMA, ()).unwrap();
        let (mut own, mut judge) = (warm(&pool), other.acquire().unwrap());
        // Before the first commit of the other pool, and after it.
        let mut local = [0, 0];
        for _ in 0..50 {
            let begin = pick(&mut chance, &["BEGIN DEFERRED", "SAVEPOINT s"]);
            for connection in [&mut own, &mut judge] {
                connection.exec(begin, ()).unwrap();
                connection.exec("SELECT count(*) FROM t", ()).unwrap();
            }
            for step in 0..5 {
                let (sql, value) = (query(&mut chance), [3.into()]);
                let (found, is_local) = counted(&pool, &mut own, &sql, &value);
                assert_eq!(found, answer(&mut judge, &sql, &value), "{sql}");
                local[step.min(1)] += u32::from(is_local);
                other.exec(change(&mut chance), ()).unwrap();
            }
            for connection in [&mut own, &mut judge] {
                connection.exec("COMMIT", ()).unwrap();
            }
        }
        println!("{process}: {local:?} of [50, 200] queries ran locally");
        assert!(local[0] > 20 && local[1] > 30, "{local:?}");
        assert_eq!(other.stats().local_reads, 0, "the judge is the node");
    }
}

#[test]
fn a_transaction_reads_locally_until_it_has_changed_something() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    // A row of this table changes no page before the commit.
    let schema = "CREATE VIRTUAL TABLE bare USING fts5(b, content='', columnsize=0); CREATE TABLE u (n UNIQUE)";
    pool.exec(schema, ()).unwrap();
    for begin in ["BEGIN DEFERRED", "BEGIN IMMEDIATE", "SAVEPOINT s"] {
        for (write, rows) in [
            ("INSERT INTO t VALUES (1)", "t"),
            ("INSERT INTO t VALUES (1) RETURNING n", "t"),
            ("INSERT OR FAIL INTO u VALUES (1), (1)", "u"),
            ("INSERT INTO bare (rowid, b) VALUES (1, 'x')", "bare('x')"),
            ("CREATE TABLE v (n)", "sqlite_master WHERE name = 'v'"),
            ("CREATE TEMP TABLE t AS SELECT 1", "t"),
        ] {
            let (mut connection, sql) = (warm(&pool), format!("SELECT count(*) FROM {rows}"));
            connection.exec(begin, ()).unwrap();
            wait_for("a local read", DEADLINE, || {
                counted(&pool, &mut connection, &sql, &[]).1.then_some(())
            });
            assert_eq!(connection.exec(write, ()).is_err(), write.contains("FAIL"));
            for _ in 0..2 {
                let found: (i64,) = connection.query_row(&sql, ()).unwrap();
                assert_eq!(found, (1,), "{begin}; {write}");
            }
            connection.exec("ROLLBACK", ()).unwrap();
            connection.discard();
        }
    }
}

#[test]
fn a_transaction_whose_session_has_ended_reads_nothing() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    let (mut connection, sql) = (warm(&pool), "SELECT count(*) FROM t");
    connection.exec("BEGIN IMMEDIATE", ()).unwrap();
    wait_for("a local read", DEADLINE, || {
        counted(&pool, &mut connection, sql, &[]).1.then_some(())
    });
    let node = ClusterClient::open(&url(&directory, "")).unwrap();
    for session in activity::sessions(&node).unwrap() {
        if session.lock_age.is_some() {
            activity::end(&node, session.id).unwrap();
        }
    }
    pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    let error = connection.query_row::<(i64,)>(sql, ()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Disconnected, "{error}");
}

#[test]
fn a_large_value_is_read_locally_in_the_last_row() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    pool.exec("INSERT INTO t VALUES (1), (randomblob(300000)), (3)", ())
        .unwrap();
    let mut connection = warm(&pool);
    assert!(!compare(&pool, &mut connection, "SELECT n FROM t", &[]));
    let wide = format!("SELECT {}", ["?1"; 22].join(", "));
    assert!(!compare(
        &pool,
        &mut connection,
        &wide,
        &["x".repeat(200_000).into()]
    ));
    wait_for("a local read", DEADLINE, || {
        compare(&pool, &mut connection, "SELECT n FROM t LIMIT 2", &[]).then_some(())
    });
}

#[test]
fn a_value_past_the_limit_is_left_to_the_node_however_it_grows() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    pool.exec(
        format!("{NUMBERS} INSERT INTO t SELECT i FROM n LIMIT 10"),
        (),
    )
    .unwrap();
    let mut connection = warm(&pool);
    for value in [
        "zeroblob(?1) || ''",
        "printf('%.*c', ?1, 'x')",
        "(SELECT group_concat(printf('%.*c', ?1 / 10, 'x')) FROM t)",
        "replace('aaaaaaaaaa', 'a', printf('%.*c', ?1 / 10, 'x'))",
    ] {
        // The limit of time can hide that of size, so there are many tries. A text that has fallen back would be skipped.
        let mut tries = 0;
        let mut is_local = |bytes: i64| {
            tries += 1;
            let sql = format!("SELECT typeof({value}), {tries}");
            compare(&pool, &mut connection, &sql, &[bytes.into()])
        };
        wait_for("a local read", DEADLINE, || is_local(1000).then_some(()));
        assert!(!(0..20).any(|_| is_local(4_300_000)), "{value}");
    }
}

#[test]
fn what_depends_on_the_node_or_its_connection_runs_there() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    let schema = "INSERT INTO t VALUES ('a'), ('B'); CREATE VIEW last AS SELECT changes(); CREATE VIRTUAL TABLE pages USING dbstat;
        CREATE TABLE sums (n, digest AS (md5(n))); INSERT INTO sums VALUES ('a')";
    pool.exec(schema, ()).unwrap();
    let large = format!("{NUMBERS} SELECT i, zeroblob(1000) FROM n LIMIT 1000");
    let slow = format!("{NUMBERS} SELECT count(*) FROM (SELECT i FROM n LIMIT 1000000)");
    for (setup, sql) in [
        ("INSERT INTO t VALUES (1)", "SELECT last_insert_rowid()"),
        ("UPDATE t SET n = n", "SELECT total_changes()"),
        ("UPDATE t SET n = n", "SELECT * FROM last"),
        ("CREATE TEMP TABLE t (other)", "SELECT * FROM t"),
        ("CREATE VIEW temp.t AS SELECT 5", "SELECT * FROM t"),
        (
            "CREATE VIRTUAL TABLE temp.t USING fts5(other)",
            "SELECT * FROM t",
        ),
        (
            "PRAGMA case_sensitive_like = ON",
            "SELECT n FROM t WHERE n LIKE 'b'",
        ),
        ("PRAGMA reverse_unordered_selects = ON", "SELECT n FROM t"),
        ("PRAGMA short_column_names = OFF", "SELECT t.n FROM t"),
        (
            "PRAGMA foreign_keys = OFF",
            "SELECT * FROM pragma_foreign_keys",
        ),
        ("", "SELECT * FROM pragma_journal_mode"),
        ("", "SELECT * FROM pragma_data_version"),
        ("", "SELECT count(*) > 1 FROM sqlite_stmt"),
        ("", "SELECT count(*) FROM pages"),
        ("", "SELECT typeof(random()), length(randomblob(3))"),
        ("", "SELECT datetime(0, 'unixepoch', 'localtime')"),
        ("", "SELECT 'a' REGEXP 'a', dqlite_version()"),
        ("", "SELECT digest FROM sums"),
        ("", "SELECT fts3_tokenizer('simple')"),
        ("", "SELECT abs(-9223372036854775807 - 1)"),
        ("", &large),
        ("", &slow),
    ] {
        let mut connection = warm(&pool);
        connection.exec(setup, ()).unwrap();
        assert!(!compare(&pool, &mut connection, sql, &[]), "{setup}; {sql}");
        connection.discard();
    }
    let mut connection = warm(&pool);
    connection
        .exec("PRAGMA foreign_keys = OFF; VACUUM", ())
        .unwrap();
    wait_for("a local read after harmless statements", DEADLINE, || {
        compare(&pool, &mut connection, "SELECT * FROM t", &[]).then_some(())
    });
}

#[test]
fn a_read_sees_each_acknowledged_commit_and_no_part_of_one() {
    for process in PROCESSES {
        let directory = TempDir::new();
        let url = url(&directory, &format!("{process}&snapshot_params=64,128"));
        let pool = with_table(&url);
        let rows = format!(
            "CREATE TABLE wide AS {NUMBERS} SELECT 0 AS version, zeroblob(3000) FROM n LIMIT 40"
        );
        pool.exec(rows, ()).unwrap();
        let (acknowledged, is_done) = (AtomicI64::new(0), AtomicBool::new(false));
        thread::scope(|scope| {
            let read = || {
                while !is_done.load(Ordering::SeqCst) {
                    let before = acknowledged.load(Ordering::SeqCst);
                    let sql = "SELECT min(version), max(version) FROM wide";
                    let (least, most): (i64, i64) = pool.query_row(sql, ()).unwrap();
                    assert!(
                        least == most && least >= before,
                        "{least} to {most} after {before}"
                    );
                }
            };
            let reader = scope.spawn(read);
            let mut writer = pool.acquire().unwrap();
            for version in (1..=150).take_while(|_| !reader.is_finished()) {
                writer
                    .exec("BEGIN; UPDATE wide SET version = -1; ROLLBACK", ())
                    .unwrap();
                writer
                    .exec("UPDATE wide SET version = ?", [version])
                    .unwrap();
                acknowledged.store(version, Ordering::SeqCst);
            }
            is_done.store(true, Ordering::SeqCst);
        });
        assert!(pool.stats().local_reads > 0);
    }
}

#[test]
fn the_pages_of_a_node_that_has_died_are_not_read() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    let mut held = warm(&pool);
    kill_process(host(&directory), Signal::KILL).unwrap();
    let mut other = User::start(&url(&directory, ""));
    other.ask("INSERT INTO t VALUES (1)");
    let found = held.query_row::<(i64,)>("SELECT count(*) FROM t", ());
    assert!(!matches!(found, Ok((0,))), "{found:?}");
    drop(held);
    drop(warm(&pool));
    assert_eq!(count(&pool), 1);
}

#[test]
fn a_database_that_is_deleted_and_made_again_is_read_anew() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    let (mut held, mut other) = (warm(&pool), pool.acquire().unwrap());
    for sql in ["BEGIN IMMEDIATE", "PRAGMA delete_database", "COMMIT"] {
        other.exec(sql, ()).unwrap();
    }
    assert!(!compare(&pool, &mut held, "SELECT count(*) FROM t", &[]));
    other
        .exec("CREATE TABLE t AS SELECT 'new' AS name", ())
        .unwrap();
    wait_for("a local read", DEADLINE, || {
        compare(&pool, &mut held, "SELECT * FROM t", &[]).then_some(())
    });
}

#[test]
fn an_endless_query_ends_at_its_deadline_or_when_it_is_cancelled() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    let endless = format!("{NUMBERS} SELECT count(*) FROM n");
    let mut connection = warm(&pool);
    connection.set_timeout(Some(Duration::from_millis(300)));
    assert_eq!(
        connection.exec(&endless, ()).unwrap_err().kind(),
        ErrorKind::Timeout
    );
    let mut connection = warm(&pool);
    let cancel = connection.cancel_handle();
    thread::scope(|scope| {
        let call = scope.spawn(|| connection.exec(&endless, ()).unwrap_err().kind());
        wait_for("the end of the call", DEADLINE, || {
            cancel.cancel();
            call.is_finished().then_some(())
        });
        assert_eq!(call.join().unwrap(), ErrorKind::Cancelled);
    });
}

#[test]
fn a_thread_with_a_small_stack_asks_the_node() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    let mut connection = warm(&pool);
    let deep = "SELECT json_valid(printf('%.900c%.900c', '[', ']'))";
    thread::scope(|scope| {
        let small = thread::Builder::new().stack_size(128 << 10);
        let run = || assert!(!compare(&pool, &mut connection, deep, &[]));
        small.spawn_scoped(scope, run).unwrap();
    });
    wait_for("a local read", DEADLINE, || {
        compare(&pool, &mut connection, deep, &[]).then_some(())
    });
}

#[test]
fn a_follower_reads_its_replica_only_within_max_staleness() {
    let (directories, ip) = ([(); 3].map(|()| TempDir::new()), loopback());
    let member = |index: usize| {
        let join = if index > 0 {
            format!("&join={ip}:9001")
        } else {
            String::new()
        };
        url(
            &directories[index],
            &format!("?node_linger=0&address={ip}:900{}{join}", index + 1),
        )
    };
    let first = with_table(&member(0));
    let others = [1, 2].map(|index| Pool::open(&member(index)).unwrap());
    let cluster = ClusterClient::open(&format!("dqlite://{ip}:9001/main")).unwrap();
    wait_for("three voters", DEADLINE, || {
        let nodes = cluster.nodes().ok()?;
        let voters = nodes
            .iter()
            .filter(|node| node.role == quorate::dqlite::store::NodeRole::Voter);
        (voters.count() == 3).then_some(())
    });
    let [patient, strict] = ["1h", "200ms"].map(|bound| {
        Pool::open(&url(&directories[2], &format!("?max_staleness={bound}"))).unwrap()
    });
    let (mut own, mut bounded) = (warm(&patient), warm(&strict));
    let rows = |connection: &mut Connection| {
        connection
            .query_row::<(i64,)>("SELECT count(*) FROM t", ())
            .unwrap()
            .0
    };
    // The replica stays as it is from here on.
    let stopped = host(&directories[2]);
    kill_process(stopped, Signal::STOP).unwrap();
    first.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    let within_bound = rows(&mut own);
    // The pause is the subject.
    thread::sleep(Duration::from_millis(200));
    let past_bound = [rows(&mut bounded), rows(&mut bounded)];
    patient.exec("INSERT INTO t VALUES (2)", ()).unwrap();
    let after_own_write = rows(&mut own);
    kill_process(stopped, Signal::CONT).unwrap();
    assert!(within_bound <= 1);
    assert_eq!((past_bound, after_own_write), ([1, 1], 2));
    drop(own);
    assert_eq!(rows(&mut warm(&patient)), 2);
    assert_eq!([(); 3].map(|()| count(&others[1])), [2; 3]);
    assert_eq!(others[1].stats().local_reads, 0, "without the option");
    assert_eq!(rows(&mut warm(&first)), 2);
}

#[test]
fn a_local_read_follows_a_replaced_view_and_new_statistics() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    let mut connection = warm(&pool);
    for rate in [16, 19] {
        connection.exec("DROP VIEW IF EXISTS tax", ()).unwrap();
        let view =
            format!("CREATE VIEW tax AS WITH r (rate) AS (VALUES (7), ({rate})) SELECT * FROM r");
        connection.exec(&view, ()).unwrap();
        let sql = format!("SELECT rate, {rate} FROM tax");
        wait_for("a local read", DEADLINE, || {
            compare(&pool, &mut connection, &sql, &[]).then_some(())
        });
    }
    let fill = format!(
        "CREATE TABLE u (a, b, c); CREATE INDEX ua ON u (a, c); CREATE INDEX ub ON u (b, c DESC); ANALYZE; {NUMBERS} INSERT INTO u SELECT i / 5, 0, i FROM n LIMIT 2000"
    );
    connection.exec(&fill, ()).unwrap();
    let (mut other, page) = (warm(&pool), "SELECT c FROM u WHERE a = 3 AND b = 0 LIMIT 2");
    wait_for("a local read", DEADLINE, || {
        compare(&pool, &mut other, page, &[]).then_some(())
    });
    let before = answer(&mut other, page, &[]);
    other.exec("ANALYZE", ()).unwrap();
    compare(&pool, &mut other, page, &[]);
    assert_ne!(answer(&mut other, page, &[]), before);
}

#[test]
fn an_idle_reader_keeps_no_pages_of_a_node_that_has_died() {
    if !crate::common::run_alone("an_idle_reader_keeps_no_pages_of_a_node_that_has_died") {
        return;
    }
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, PROCESSES[0]));
    pool.exec("INSERT INTO t VALUES (zeroblob(2000000))", ())
        .unwrap();
    let _idle = warm(&pool);
    let held = || {
        crate::neighbours::memory_files(std::process::id(), "quorate-pages")
            .iter()
            .sum::<u64>()
    };
    assert!(held() > 2_000_000);
    kill_process(host(&directory), Signal::KILL).unwrap();
    wait_for("the pages are freed", DEADLINE, || {
        (held() < 100_000).then_some(())
    });
}
