//! Requests that the thread of a statement serves one after another. SQLite itself, with one row at a time, is the judge.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use fastrand::Rng;
use quorate::{Batch, ErrorKind, Pool};

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::raw::{Cell, frame, text};
use crate::common::wait_for;
use crate::surface::start;

const SCHEMA: &str = "
    CREATE TABLE parent (id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (0), (1), (2);
    CREATE TABLE t (id INTEGER PRIMARY KEY, key UNIQUE, parent REFERENCES parent, n NOT NULL CHECK (n <> 7));
    CREATE TABLE log (key, earlier);
    CREATE TRIGGER logged AFTER INSERT ON t BEGIN INSERT INTO log VALUES (new.key, changes()); END;
    CREATE TRIGGER picky BEFORE INSERT ON t WHEN new.n IN (8, 9) BEGIN
        SELECT CASE new.n WHEN 8 THEN raise(IGNORE) ELSE raise(ABORT, 'nine') END;
    END";
const CONTENT: &str =
    "SELECT coalesce((SELECT group_concat(id || ':' || key || ':' || n) FROM t), '') || '|' ||
    coalesce((SELECT group_concat(key) FROM log), '')";
const ENDLESS: &str =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n";

fn pool(cluster: &Cluster) -> Pool {
    Pool::open(&format!("dqlite://{}/test", cluster.address(0))).unwrap()
}

/// The loop answers with write(2), which this counts, and a statement's thread with send(2), which it does not.
fn writes_of(cluster: &Cluster) -> u64 {
    let io = std::fs::read_to_string(format!("/proc/{}/io", cluster.pid(0))).unwrap();
    let line = io.lines().find_map(|line| line.strip_prefix("syscw: "));
    line.unwrap().parse().unwrap()
}

#[test]
fn generated_loads_leave_what_one_row_at_a_time_leaves_in_sqlite() {
    let (cluster, _) = start();
    let loads = if std::env::var_os("QUORATE_TEST_LONG").is_some() {
        1200
    } else {
        24
    };
    let (mut rows_sent, mut failures, mut writes) = (0, 0, 0);
    let pool = pool(&cluster);
    let (mut node, sqlite) = (
        pool.acquire().unwrap(),
        rusqlite::Connection::open_in_memory().unwrap(),
    );
    node.exec(SCHEMA, ()).unwrap();
    sqlite
        .execute_batch(&format!("PRAGMA foreign_keys = ON; {SCHEMA}"))
        .unwrap();
    for seed in 0..loads {
        let mut chance = Rng::with_seed(quorate_testing::seed(seed));
        let clauses = [
            "",
            "OR ABORT",
            "OR FAIL",
            "OR IGNORE",
            "OR REPLACE",
            "OR ROLLBACK",
        ];
        let clause = clauses[seed as usize % clauses.len()];
        let sql = format!("INSERT {clause} INTO t (key, parent, n) VALUES (?, ?, nullif(?, 6))");
        let rows: Vec<[i64; 3]> = (0..chance.i64(1..1500))
            .map(|index| match chance.u32(..300) {
                0 => [chance.i64(0..=index), 1, 0],
                1 => [index, 3, 0],
                2 => [index, 1, chance.i64(6..10)],
                _ => [index, index % 3, 10 + index],
            })
            .collect();
        let begin = "DELETE FROM t; DELETE FROM log; BEGIN IMMEDIATE";
        sqlite.execute_batch(begin).unwrap();
        let mut expected = Vec::new();
        for row in rows.iter().take_while(|_| !sqlite.is_autocommit()) {
            let result = sqlite
                .execute(&sql, *row)
                .map_err(|error| error.sqlite_error().map(|error| error.extended_code));
            expected.push(result.map(|changes| {
                (
                    changes as u64,
                    (changes > 0).then(|| sqlite.last_insert_rowid()),
                )
            }));
        }
        node.exec("DELETE FROM t; DELETE FROM log", ()).unwrap();
        node.exec("BEGIN IMMEDIATE", ()).unwrap();
        let (before, mut start) = (writes_of(&cluster), 0);
        for (index, expected) in expected.iter().enumerate() {
            if let Err(code) = expected {
                // The rows behind the one that fails are not run.
                let error =
                    node.exec_many(&sql, rows[start..].iter().take(index - start + 3).copied());
                assert_eq!(error.unwrap_err().code(), *code, "seed {seed}, row {index}");
                (start, failures) = (index + 1, failures + 1);
            }
        }
        let mut batch = Batch::new();
        rows[start..expected.len()]
            .iter()
            .for_each(|row| batch.queue(&sql, *row).unwrap());
        if !batch.is_empty() {
            let mut results = node.send_batch(&batch).unwrap();
            for (index, expected) in expected.iter().enumerate().skip(start) {
                let one = results.exec().unwrap();
                let id = (one.rows_affected > 0).then_some(one.last_insert_id);
                assert_eq!(
                    &Ok((one.rows_affected, id)),
                    expected,
                    "seed {seed}, row {index}"
                );
            }
        }
        (rows_sent, writes) = (
            rows_sent + expected.len() as u64,
            writes + writes_of(&cluster) - before,
        );
        if sqlite.is_autocommit() {
            drop(node.exec("ROLLBACK", ()));
        } else {
            sqlite.execute_batch("COMMIT").unwrap();
            node.exec("COMMIT", ()).unwrap();
        }
        let content: String = sqlite.query_row(CONTENT, (), |row| row.get(0)).unwrap();
        assert_eq!(
            node.query_row::<(String,)>(CONTENT, ()).unwrap().0,
            content,
            "seed {seed}"
        );
    }
    println!("{rows_sent} rows, of which {failures} failed; {writes} writes of the loop");
    assert!(
        failures > 0 && writes < rows_sent / 2,
        "{writes} writes for {rows_sent} rows"
    );
}

#[test]
fn the_rows_before_a_slow_one_are_answered_before_its_deadline() {
    let (cluster, mut other) = start();
    let pool = pool(&cluster);
    let mut node = pool.acquire().unwrap();
    node.exec("CREATE TABLE t (n)", ()).unwrap();
    node.exec("BEGIN IMMEDIATE", ()).unwrap();
    let (sql, mut batch) = (
        format!("INSERT INTO t VALUES (iif(?, ({ENDLESS}), 0))"),
        Batch::new(),
    );
    (0..40).for_each(|row| batch.queue(&sql, [row == 20]).unwrap());
    node.set_timeout(Some(Duration::from_secs(3)));
    let mut results = node.send_batch(&batch).unwrap();
    (1..=20).for_each(|id| assert_eq!(results.exec().unwrap().last_insert_id, id));
    let error = results.exec().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout, "{error}");
    drop(results);
    drop(node);
    wait_for("the lock", DEADLINE, || {
        other.exec("INSERT INTO t VALUES (1)").ok()
    });
    assert_eq!(
        other.query("SELECT count(*) FROM t").unwrap(),
        [[Cell::Int(1)]]
    );
}

/// Returns the requests that open a database and run the statements, without their version of the protocol.
fn requests(statements: impl IntoIterator<Item = String>) -> Vec<u8> {
    let open = frame(3, 0, &[text("test"), vec![0; 8], text("volatile")].concat());
    let execs = statements
        .into_iter()
        .map(|sql| frame(8, 0, &[vec![0; 8], text(&sql)].concat()));
    [1_u64.to_le_bytes().to_vec(), open]
        .into_iter()
        .chain(execs)
        .flatten()
        .collect()
}

#[test]
fn each_request_is_answered_once_and_in_order_however_it_arrives_and_is_read() {
    let (cluster, mut other) = start();
    for (piece, rows) in [(usize::MAX, 200_000_u64), (1001, 5000), (7, 300)] {
        other
            .exec("DROP TABLE IF EXISTS t; CREATE TABLE t (id INTEGER PRIMARY KEY, n)")
            .unwrap();
        // Some are too long for the thread, and some have two statements.
        let insert = |row: u64| match row % 1000 {
            500 => format!(
                "INSERT INTO t (n) VALUES ({row}) /* {} */",
                "-".repeat(70_000 / piece.clamp(1, 2) * 2)
            ),
            9 => format!("UPDATE t SET n = n WHERE id = 1; INSERT INTO t (n) VALUES ({row}); "),
            _ => format!("INSERT INTO t (n) VALUES ({row})"),
        };
        let statements = ["BEGIN IMMEDIATE".into()]
            .into_iter()
            .chain((1..=rows).map(insert));
        let bytes = requests(statements.chain(["COMMIT".into()]));
        let mut socket = TcpStream::connect(cluster.address(0)).unwrap();
        socket.set_nodelay(true).unwrap();
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        // The answers fill the socket, so the node has to wait for the reader now and then.
        rustix::net::sockopt::set_socket_recv_buffer_size(&socket, 32 << 10).unwrap();
        let mut sender = socket.try_clone().unwrap();
        let mut answers = vec![0; 16 + 24 * (rows as usize + 2)];
        std::thread::scope(|scope| {
            scope.spawn(|| {
                bytes
                    .chunks(piece)
                    .for_each(|part| sender.write_all(part).unwrap())
            });
            answers
                .chunks_mut(97)
                .for_each(|part| socket.read_exact(part).unwrap());
        });
        for (id, answer) in (1..=rows).zip(answers[16 + 24..].chunks(24)) {
            assert_eq!(
                answer,
                frame(6, 0, [id, 1].map(u64::to_le_bytes).as_flattened()),
                "{piece}"
            );
        }
        let found = other.query("SELECT count(*) FROM t WHERE id = n").unwrap();
        assert_eq!(found, [[Cell::Int(rows as i64)]]);
    }
}

#[test]
fn no_request_runs_twice_when_its_client_has_gone() {
    let (cluster, mut other) = start();
    other.exec("CREATE TABLE t (round, n)").unwrap();
    for round in 0..40 {
        let inserts = (0..round * 20).map(|n| format!("INSERT INTO t VALUES ({round}, {n})"));
        let statements = ["BEGIN IMMEDIATE".into()].into_iter().chain(inserts);
        let mut socket = TcpStream::connect(cluster.address(0)).unwrap();
        socket
            .write_all(&requests(statements.chain(["COMMIT".into()])))
            .unwrap();
        // The answers to OPEN and BEGIN.
        socket.read_exact(&mut [0; 16 + 24]).unwrap();
        drop(socket);
        wait_for("the lock", DEADLINE, || {
            other.exec("BEGIN IMMEDIATE; COMMIT").ok()
        });
    }
    let parts = "SELECT round FROM t GROUP BY round HAVING count(*) <> round * 20 OR count(DISTINCT n) <> count(*)";
    assert_eq!(other.query(parts).unwrap(), [[]; 0]);
}
