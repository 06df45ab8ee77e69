//! Writes that share a commit, compared with the same writes one by one in SQLite.
//!
//! The node forms the groups of a native session, and the pool those of any other.

use std::sync::{Barrier, Mutex};
use std::thread;
use std::time::Duration;

use quorate::{CancelHandle, Connection, ErrorKind, ExecResult, Outcome, Pool, Result};

use crate::common::database::TestDatabase;
use crate::common::tap::Tap;
use crate::common::wait_for;

const LONG: Duration = Duration::from_secs(60);
const PATIENT: &str = "timeout=60s&busy_timeout=60s";

type Open = fn(&str) -> TestDatabase;
const BY_NODE: Open = TestDatabase::new;
const BY_POOL: Open = TestDatabase::without_native;

const SCHEMA: &str = "
    CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT UNIQUE, n INTEGER CHECK (n < 5));
    CREATE TABLE part (id INTEGER PRIMARY KEY, item REFERENCES item ON DELETE CASCADE);
    CREATE TABLE counted (a UNIQUE);
    CREATE TABLE total (n);
    INSERT INTO total VALUES (0);
    CREATE TRIGGER counts AFTER INSERT ON counted BEGIN
        UPDATE total SET n = n + 1;
        SELECT RAISE(ABORT, 'three') WHERE new.a = 3;
        SELECT RAISE(FAIL, 'four') WHERE new.a = 4;
    END;
    CREATE TABLE ring (id INTEGER PRIMARY KEY, next REFERENCES ring DEFERRABLE INITIALLY DEFERRED);
    CREATE TABLE harsh (a UNIQUE ON CONFLICT ROLLBACK);
    CREATE TABLE typed (a INTEGER) STRICT;
    CREATE TABLE keyed (id INTEGER PRIMARY KEY, n INTEGER, a TEXT UNIQUE) STRICT;
    CREATE TABLE loose (a);
    CREATE VIRTUAL TABLE words USING fts5(a)";
#[rustfmt::skip]
const TABLES: [&str; 10] = ["item", "part", "counted", "total", "ring", "harsh", "typed", "keyed", "loose", "words"];

/// Each takes two numbers.
const WRITES: [&str; 23] = [
    "INSERT INTO item VALUES (?1, 'a' || ?2, 0)",
    "INSERT INTO item (name, n) VALUES ('b' || ?1, ?2)",
    "INSERT INTO item (name) VALUES ('c' || ?1), ('c' || ?2)",
    "INSERT OR FAIL INTO item (name) VALUES ('c' || ?1), ('c' || ?2)",
    "INSERT OR ROLLBACK INTO item (id, n) VALUES (?1, ?2)",
    "INSERT OR IGNORE INTO item (id) VALUES (?1), (CASE WHEN ?2 < 4 THEN 'text' ELSE ?2 END)",
    "INSERT INTO item (id, n) VALUES (?1, ?2) ON CONFLICT (id) DO UPDATE SET n = excluded.n",
    "UPDATE item SET n = n + 1 WHERE id BETWEEN ?1 AND ?2",
    "UPDATE item SET id = CASE WHEN id > ?1 THEN 'text' ELSE id + 20 * ?2 END",
    "DELETE FROM item WHERE id >= ?1 AND id <> ?2",
    "INSERT INTO part VALUES (?1, ?2)",
    "INSERT INTO counted VALUES (?1), (?2)",
    "DELETE FROM counted WHERE a IN (?1, ?2)",
    "INSERT INTO ring VALUES (?1, ?2)",
    "DELETE FROM ring WHERE id IN (?1, ?2)",
    "INSERT INTO harsh VALUES (?1), (?2)",
    "DELETE FROM harsh WHERE a > ?1 + ?2",
    "INSERT INTO typed VALUES (?1), (CASE WHEN ?2 < 3 THEN 'text' END)",
    "INSERT OR REPLACE INTO keyed VALUES (?1 % 2, CASE WHEN ?2 < 4 THEN 'text' END, 'k' || (?1 % 2))",
    "INSERT INTO loose SELECT ?1 UNION ALL SELECT value FROM json_each(CASE WHEN ?2 < 4 THEN '[' ELSE '[1]' END)",
    "INSERT INTO loose SELECT ?1 UNION ALL SELECT * FROM (SELECT 1 LIMIT CASE WHEN ?2 < 4 THEN 'a' ELSE 1 END); -- end",
    "INSERT INTO words VALUES (?1), (?2)",
    "INSERT INTO missing VALUES (?1, ?2)",
];

type Write = (&'static str, [i64; 2]);
/// The number of changed rows, or SQLite's code.
type Answer = Result<u64, i32>;

fn in_sqlite(sqlite: &rusqlite::Connection, (sql, params): Write) -> Answer {
    let answer = sqlite.execute(sql, params).map(|rows| rows as u64);
    answer.map_err(|error| error.sqlite_error().map_or(1, |error| error.extended_code))
}

fn content_query(table: &str) -> String {
    let columns = match table {
        "item" => "id || ',' || quote(name) || ',' || quote(n)",
        "part" => "id || ',' || item",
        "ring" => "id || ',' || next",
        "total" => "n",
        _ => "quote(a)",
    };
    format!(
        "SELECT coalesce(group_concat(v, ' '), '') FROM (SELECT {columns} AS v FROM {table} ORDER BY 1)"
    )
}

/// Returns SQLite's database after these writes.
fn replayed(writes: &[Write]) -> rusqlite::Connection {
    let sqlite = rusqlite::Connection::open_in_memory().unwrap();
    sqlite.execute_batch("PRAGMA foreign_keys = on").unwrap();
    sqlite.execute_batch(SCHEMA).unwrap();
    for write in writes {
        // Those that fail do so again.
        let _ = in_sqlite(&sqlite, *write);
    }
    sqlite
}

/// Extends `order` by `left` in an order in which SQLite gives the same answers and ends with `content`.
fn find_order(order: &mut Vec<Write>, left: &[(Write, Answer)], content: &[String]) -> bool {
    if left.is_empty() {
        let sqlite = replayed(order);
        let read =
            |table| sqlite.query_row(&content_query(table), [], |row| row.get::<_, String>(0));
        return TABLES.map(|table| read(table).unwrap()) == content;
    }
    (0..left.len()).any(|index| {
        let mut rest = left.to_vec();
        let (write, answer) = rest.remove(index);
        if in_sqlite(&replayed(order), write) != answer {
            return false;
        }
        order.push(write);
        find_order(order, &rest, content) || order.pop().is_none()
    })
}

/// Makes each call on a thread of its own, all at once.
fn at_once<T: Sync, R: Send>(inputs: &[T], call: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let start = Barrier::new(inputs.len());
    thread::scope(|scope| {
        let run = |input| {
            start.wait();
            call(input)
        };
        let threads: Vec<_> = inputs
            .iter()
            .map(|input| scope.spawn(move || run(input)))
            .collect();
        threads.into_iter().map(|one| one.join().unwrap()).collect()
    })
}

/// `QUORATE_TEST_RUNS` is the number of databases, each with its own seed.
#[test]
fn random_groups_have_the_results_of_some_order_in_sqlite() {
    let runs = std::env::var("QUORATE_TEST_RUNS").map_or(8, |runs| runs.parse().unwrap());
    let (mut writes, mut failed, mut grouped) = (0, 0, [0, 0]);
    // It keeps the node running.
    let _first = TestDatabase::new("");
    for seed in 0..runs {
        let mut random = fastrand::Rng::with_seed(seed);
        let options = format!("{PATIENT}&exactly_once={}", seed % 2);
        let way = (seed / 2 % 2) as usize;
        let pool = [BY_NODE, BY_POOL][way](&options);
        pool.exec(SCHEMA, ()).unwrap();
        let mut order = Vec::new();
        for _ in 0..10 {
            let mut draw = || {
                (
                    WRITES[random.usize(..WRITES.len())],
                    [random.i64(1..8), random.i64(1..8)],
                )
            };
            let group = [(); 5].map(|()| draw());
            let answers = at_once(&group, |(sql, params)| {
                let done = pool.exec(sql, *params).map(|done| done.rows_affected);
                done.map_err(|error| error.code().unwrap_or_else(|| panic!("{sql}: {error}")))
            });
            writes += group.len();
            failed += answers.iter().filter(|answer| answer.is_err()).count();
            let content = TABLES.map(|table| pool.query_row(content_query(table), ()).unwrap());
            let left: Vec<_> = group.into_iter().zip(answers).collect();
            assert!(
                find_order(&mut order, &left, &content),
                "seed {seed}: {left:#?} {content:?}"
            );
        }
        let integrity: String = pool.query_row("PRAGMA integrity_check", ()).unwrap();
        assert_eq!(integrity, "ok", "seed {seed}");
        grouped[way] += pool.stats().grouped_writes;
    }
    println!("{writes} writes, {failed} of them with an error, {grouped:?} committed by a group");
    assert!(failed > 0 && !grouped.contains(&0));
}

/// Has eight threads write until a group had at least three writes, and checks what each caller was told.
fn check_own_results(
    open: Open,
    options: &str,
    write: impl Fn(&Pool, i64) -> Result<ExecResult> + Sync,
) {
    let db = open(&format!("{PATIENT}&{options}"));
    db.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, n UNIQUE)", ())
        .unwrap();
    let mut round = 0;
    wait_for("a group of three", LONG, || {
        round += 1;
        let numbers = [1, 2, 3, 4, 5, 6, 7, 7].map(|n| round * 10 + n);
        let results = at_once(&numbers, |n| write(&db, *n));
        assert_eq!(results.iter().filter(|one| one.is_err()).count(), 1);
        for (n, result) in numbers.into_iter().zip(results) {
            let id: i64 = db.query_row("SELECT id FROM t WHERE n = ?", [n]).unwrap();
            match result {
                Ok(done) => assert_eq!((done.last_insert_id, done.rows_affected), (id, 1)),
                Err(error) => assert_eq!(
                    (error.code(), error.outcome()),
                    (Some(2067), Outcome::Rejected)
                ),
            }
        }
        (db.stats().largest_group >= 3).then_some(())
    });
}

const INSERT: &str = "INSERT INTO t (n) VALUES (?)";

#[test]
fn each_caller_of_a_pool_gets_its_own_result() {
    for (open, options) in [
        (BY_NODE, ""),
        (BY_NODE, "exactly_once=on"),
        (BY_POOL, "pool_max_conns=1"),
        (BY_POOL, "exactly_once=on"),
    ] {
        check_own_results(open, options, |pool, n| pool.exec(INSERT, [n]));
    }
}

#[test]
fn held_connections_share_even_if_they_are_all_that_the_pool_has() {
    if !TestDatabase::new("").has_own_engine() {
        return quorate_testing::not_run("only the engine groups the writes of held connections");
    }
    let write = |pool: &Pool, n: i64| {
        let mut connection = pool.acquire()?;
        if n % 2 == 0 {
            return connection.exec(INSERT, [n]);
        }
        let mut rows = connection.query(INSERT, [n])?;
        assert!(rows.next()?.is_none());
        Ok(rows.result())
    };
    check_own_results(BY_NODE, "pool_max_conns=8", write);
    check_own_results(BY_POOL, "group_commit=on&pool_max_conns=8", write);
}

/// Has 16 threads write 20 times each, a quarter of them by `failing`, and returns how often the others' text was sent.
fn times_sent_beside(options: &str, failing: &str, code: i32) -> usize {
    let db = TestDatabase::new("");
    db.exec(
        "CREATE TABLE t (n UNIQUE, v); INSERT INTO t VALUES (-1, '')",
        (),
    )
    .unwrap();
    let tap = Tap::without_native();
    let pool = db.pool_through(
        &tap,
        &format!("{PATIENT}&pool_max_conns=1&on_connect=PRAGMA max_page_count=20&{options}"),
    );
    at_once(&Vec::from_iter(0..16), |writer| {
        for n in (0..20).map(|round| writer * 21 + round) {
            if n % 4 != 0 {
                pool.exec("INSERT INTO t VALUES (?, ?)", (n, "a marker"))
                    .unwrap();
                continue;
            }
            let error = pool.exec(failing, ()).unwrap_err();
            assert_eq!(
                (error.code(), error.outcome()),
                (Some(code), Outcome::Rejected),
                "{error}"
            );
        }
    });
    assert_eq!(
        db.query_row::<i64>("SELECT count(*) FROM t", ()).unwrap(),
        241
    );
    assert!(pool.stats().grouped_writes > 0);
    tap.take_bytes()
        .windows(8)
        .filter(|bytes| bytes == b"a marker")
        .count()
}

#[test]
fn the_errors_of_some_writes_neither_reach_the_others_nor_multiply_their_work() {
    for options in ["exactly_once=off", "exactly_once=on"] {
        for (failing, code) in [
            ("INSERT INTO t VALUES (-1, '')", 2067),
            // These two end the transaction.
            ("INSERT OR ROLLBACK INTO t VALUES (-1, '')", 2067),
            (
                &*format!(
                    "INSERT INTO t VALUES (NULL, (SELECT group_concat(a.n || b.n || '{}') FROM {DIGITS} a, {DIGITS} b))",
                    "x".repeat(9000)
                ),
                13,
            ),
        ] {
            let times = times_sent_beside(options, failing, code);
            assert!(times < 5 * 240, "{options}, code {code}: {times}");
        }
    }
}

const DIGITS: &str = "(SELECT 1 AS n UNION SELECT 2 UNION SELECT 3 UNION SELECT 4)";

#[test]
fn the_pool_groups_nothing_else() {
    for (options, held) in [
        ("group_commit=off", None),
        ("", Some("")),
        ("group_commit=on", Some("PRAGMA recursive_triggers = on")),
    ] {
        let db = BY_POOL(&format!("{PATIENT}&{options}"));
        db.exec("CREATE TABLE t (n)", ()).unwrap();
        at_once(&[(); 6], |()| match held {
            None => drop(db.exec(INSERT, [1]).unwrap()),
            Some(setting) => {
                let mut connection = db.acquire().unwrap();
                connection.exec(setting, ()).unwrap();
                connection.exec(INSERT, [1]).unwrap();
            }
        });
        assert_eq!(db.stats().groups, 0, "{options}");
    }
}

#[test]
fn a_lone_writer_sends_what_it_sends_without_groups() {
    let db = TestDatabase::new("");
    db.exec("CREATE TABLE t (n)", ()).unwrap();
    let sent = ["group_commit=off", ""].map(|options| {
        let tap = Tap::without_native();
        let pool = db.pool_through(&tap, options);
        for n in 0..3 {
            pool.exec(INSERT, [n]).unwrap();
        }
        tap.take()
    });
    assert_eq!(sent[0], sent[1]);
}

/// Some callers cancel their writes at random moments. What each is told agrees with the table.
#[test]
fn a_caller_that_leaves_does_no_harm_to_the_others() {
    // It keeps the node running.
    let _first = TestDatabase::new("");
    for (open, exactly_once) in [
        (BY_NODE, false),
        (BY_NODE, true),
        (BY_POOL, false),
        (BY_POOL, true),
    ] {
        let pool = open(&format!("{PATIENT}&exactly_once={exactly_once}"));
        pool.exec("CREATE TABLE t (n CHECK (n % 5 > 0))", ())
            .unwrap();
        let told = Mutex::new(Vec::new());
        at_once(&[0, 1, 2, 3, 4, 5], |writer| {
            for n in (0..15).map(|round| writer * 100 + round) {
                let cancel = CancelHandle::new();
                let result = thread::scope(|scope| {
                    if *writer < 2 {
                        scope.spawn(|| {
                            thread::sleep(Duration::from_micros(fastrand::u64(..4000)));
                            cancel.cancel();
                        });
                    }
                    // One in five fails, and its token must not tell of the others in its group.
                    pool.cancel_with(&cancel).exec(INSERT, [n])
                });
                told.lock().unwrap().push((n, result));
            }
        });
        for (n, result) in told.into_inner().unwrap() {
            let is_applied = match result {
                Ok(_) => Some(true),
                Err(error) if n % 5 == 0 && error.kind() == ErrorKind::Constraint => Some(false),
                Err(error) => {
                    assert!(
                        n < 200 && matches!(error.kind(), ErrorKind::Cancelled | ErrorKind::Busy),
                        "{n}: {error}"
                    );
                    match error.outcome() {
                        Outcome::Unknown if exactly_once => {
                            Some(pool.settle(error.token().unwrap()).unwrap())
                        }
                        Outcome::Unknown => None,
                        _ => Some(false),
                    }
                }
            };
            let count: u8 = pool
                .query_row("SELECT count(*) FROM t WHERE n = ?", [n])
                .unwrap();
            assert!(
                count <= 1 && is_applied.is_none_or(|is| count == u8::from(is)),
                "{n}: {count}"
            );
        }
    }
}

/// Runs `body` while four threads insert into `log`, none of which may fail.
fn beside_writers(pool: &Pool, body: impl FnOnce()) {
    pool.exec("CREATE TABLE log (n)", ()).unwrap();
    let stop = CancelHandle::new();
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while !stop.is_cancelled() {
                    pool.exec("INSERT INTO log VALUES (1)", ()).unwrap();
                }
            });
        }
        wait_for("a group", LONG, || (pool.stats().groups > 0).then_some(()));
        let ended = std::panic::catch_unwind(std::panic::AssertUnwindSafe(body));
        stop.cancel();
        ended.unwrap();
    });
}

#[test]
fn a_slow_write_leaves_its_group_and_ends_with_its_own_call() {
    for options in ["exactly_once=off", "exactly_once=on"] {
        let db = BY_POOL(&format!("{PATIENT}&{options}"));
        if !db.has_own_engine() {
            return quorate_testing::not_run("only the engine stops a statement");
        }
        let fill = "CREATE TABLE t AS WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 2000) SELECT n FROM c";
        db.exec(fill, ()).unwrap();
        let slow = |rows| {
            format!(
                "UPDATE t SET n = -(SELECT count(*) FROM t a CROSS JOIN t b CROSS JOIN t c WHERE a.n <= {rows} AND b.n + c.n > 0) WHERE n = 2000"
            )
        };
        beside_writers(&db, || {
            db.within(Duration::from_millis(600))
                .exec(slow(2000), ())
                .unwrap_err();
            assert_eq!(db.execute(slow(1), ()).unwrap(), 1);
        });
        assert_eq!(
            db.query_row::<i64>("SELECT min(n) FROM t", ()).unwrap(),
            -4_000_000
        );
    }
}

/// The first statement × values or none. The writers nearly always have the lock.
#[test]
fn each_statement_of_a_text_waits_for_the_lock() {
    let db = TestDatabase::new(PATIENT);
    db.exec("CREATE TABLE t (n)", ()).unwrap();
    let has_engine = db.has_own_engine();
    beside_writers(&db, || {
        for round in 0..10 {
            db.exec("INSERT INTO t VALUES (?); INSERT INTO t VALUES (?)", [1, 1])
                .unwrap();
            db.exec("BEGIN IMMEDIATE; INSERT INTO t VALUES (1); COMMIT", ())
                .unwrap();
            // Older servers refuse a later statement of a request at once.
            if has_engine {
                db.exec("INSERT INTO t VALUES (0); INSERT INTO t VALUES (0)", ())
                    .unwrap();
                let define = format!("CREATE TABLE t{round} (n); CREATE INDEX i{round} ON t (n)");
                assert_eq!(db.execute(define, ()).unwrap(), 0);
            }
        }
    });
    let found: (i64, i64) = db.query_row("SELECT sum(n), count(*) FROM t", ()).unwrap();
    assert_eq!(found, (30, if has_engine { 50 } else { 30 }));
}

/// What follows a write in a group × how its counters are read. The view is newer than all that the pool has seen.
#[test]
fn a_held_connection_keeps_its_counters_through_a_group() {
    for options in ["exactly_once=off", "exactly_once=on"] {
        let db = BY_POOL(&format!("{PATIENT}&group_commit=on&{options}"));
        if !db.has_own_engine() {
            return quorate_testing::not_run(
                "only the engine groups the writes of held connections",
            );
        }
        db.exec(
            "CREATE TABLE t (n UNIQUE); CREATE TABLE keyed (n PRIMARY KEY) WITHOUT ROWID",
            (),
        )
        .unwrap();
        beside_writers(&db, || {
            let (mut connection, mut n) = (db.acquire().unwrap(), 0);
            for (number, (next, changes)) in [
                ("SELECT ?", 1),
                ("INSERT OR IGNORE INTO t VALUES (?)", 0),
                ("INSERT INTO t VALUES (?)", 0),
                (
                    "INSERT INTO t VALUES (?) ON CONFLICT DO UPDATE SET n = n",
                    1,
                ),
                ("INSERT INTO keyed VALUES (?1), (-?1)", 2),
                ("UPDATE t SET n = n WHERE n = ?", 1),
            ]
            .into_iter()
            .enumerate()
            {
                let id = wait_for("a write in a group", LONG, || {
                    n += 1;
                    let id = connection.exec(INSERT, [n]).unwrap().last_insert_id;
                    connection.node().is_empty().then_some(id)
                });
                match connection.exec(next, [n]) {
                    Ok(result) => assert!(number == 0 || result.last_insert_id == id, "{next}"),
                    Err(error) => assert_eq!(error.kind(), ErrorKind::Constraint),
                }
                let view =
                    format!("CREATE VIEW v{number} AS SELECT last_insert_rowid(), changes()");
                db.exec(view, ()).unwrap();
                let found: (i64, i64) = connection
                    .query_row(format!("SELECT * FROM v{number}"), ())
                    .unwrap();
                assert_eq!(found.0, id, "{next}");
                // The row of a receipt counts too.
                assert!(
                    found.1 == changes || options.ends_with("on"),
                    "{next}: {found:?}"
                );
            }
            let total = |connection: &mut Connection| {
                connection.query_row::<i64>("SELECT total_changes()", ())
            };
            let error = total(&mut connection).unwrap_err();
            assert_eq!(
                (error.kind(), error.outcome()),
                (ErrorKind::Unsupported, Outcome::NotSent)
            );
            let mut connection = db.acquire().unwrap();
            let before = total(&mut connection).unwrap();
            for n in 1..=20 {
                connection.exec(INSERT, [-n]).unwrap();
            }
            let counted = total(&mut connection).unwrap() - before;
            assert!(
                counted == 20 || counted > 20 && options.ends_with("on"),
                "{counted}"
            );
        });
    }
}
