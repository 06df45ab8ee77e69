//! A warm call scans no text, and the driver never scans its own. Each test counts the scans of its whole process.

use std::collections::BTreeSet;
use std::sync::Barrier;
use std::time::Duration;

use chrono::DateTime;

use crate::embedded::node::Node;
use crate::postgres::tests::basic::{TempDir, loopback, run_alone, wait_for};
use crate::postgres::tests::postgres::{PostgresCluster, PostgresOptions};
use crate::sql::SCANNED;
use crate::{Batch, Pool, Result, TransactionMode};

/// Each text of these tests has it, and none of the driver.
const TABLE: &str = "counted";
const INSERT: &str = "INSERT INTO counted (n) VALUES (?)";
const SELECT: &str = "\n  SELECT n FROM counted WHERE n > ? LIMIT 3";

/// Returns the texts that were scanned since the last call.
fn scanned() -> BTreeSet<String> {
    let mut texts = SCANNED.get_or_init(Default::default).lock().unwrap();
    texts.drain(..).collect()
}

/// Writes a text with the pool's placeholders.
type Style = fn(&str) -> String;

/// A kind of call.
type Call = (&'static str, fn(&Pool, Style) -> Result<()>);

const CALLS: [Call; 12] = [
    ("exec", |pool, text| pool.exec(text(INSERT), [1]).map(drop)),
    ("query", |pool, text| {
        pool.query(text(SELECT), [0])?.next().map(drop)
    }),
    ("query_row", |pool, text| {
        pool.query_row::<i64>(text(SELECT), [0]).map(drop)
    }),
    ("returning", |pool, text| {
        let sql = text("INSERT INTO counted (n) VALUES (?) RETURNING n");
        pool.query_row::<i64>(sql, [1]).map(drop)
    }),
    ("names", |pool, text| {
        let sql = text("UPDATE counted SET n = :n WHERE n = :n");
        pool.exec(sql, [("n", 7)]).map(drop)
    }),
    ("times", |pool, text| {
        let time = DateTime::parse_from_rfc3339("2024-03-01T10:00:00Z").unwrap();
        pool.exec(text("DELETE FROM counted WHERE at = ?"), (time,))
            .map(drop)
    }),
    ("no statement", |pool, _| {
        pool.exec(" -- counted", ()).map(drop)
    }),
    ("connection", |pool, text| {
        let mut connection = pool.acquire()?;
        let statement = connection.prepare(text(INSERT))?;
        connection.exec(&statement, [1]).map(drop)
    }),
    ("transaction", |pool, text| {
        pool.transaction(TransactionMode::Immediate, |tx| {
            tx.exec(text(INSERT), [1])?;
            tx.savepoint()?.rollback()?;
            tx.savepoint()?.release()
        })?;
        pool.begin(TransactionMode::Deferred)?
            .exec(text(INSERT), [1])
            .map(drop)
    }),
    ("transaction by texts", |pool, text| {
        let mut connection = pool.acquire()?;
        connection.exec("BEGIN /* counted */", ())?;
        connection.exec(text(INSERT), [1])?;
        connection.exec("COMMIT /* counted */", ()).map(drop)
    }),
    ("batch", |pool, text| {
        let mut batch = Batch::new();
        for sql in [INSERT, SELECT, INSERT] {
            batch.queue(text(sql), [1])?;
        }
        pool.send_batch(&batch)?.close()?;
        pool.begin(TransactionMode::Immediate)?
            .send_batch(&batch)?
            .close()
    }),
    ("many", |pool, text| {
        pool.acquire()?
            .exec_many(text(INSERT), [[1], [2], [3]])
            .map(drop)
    }),
];

fn check_calls(url: &str) {
    let create = "CREATE TABLE IF NOT EXISTS counted (n bigint, at timestamptz)";
    let styles: [(&str, Style); 2] = [
        ("question", str::to_owned),
        ("pyformat", |sql| {
            sql.replace('?', "%s").replace(":n", "%(n)s")
        }),
    ];
    for (style, text) in styles {
        for receipts in ["off", "on"] {
            let options = format!("placeholders={style}&exactly_once={receipts}");
            let pool = Pool::open(&format!("{url}&pool_max_conns=1&{options}")).unwrap();
            scanned();
            pool.exec(create, ()).unwrap();
            // With this style, names are for SQLite alone.
            let is_possible =
                |name| name != "names" || style == "pyformat" || url.starts_with("dqlite");
            for (name, call) in CALLS.into_iter().filter(|(name, _)| is_possible(*name)) {
                // The first rollback after a definition has the statements prepared again, and a batch does for six runs.
                for _ in 0..if name == "batch" { 3 } else { 2 } {
                    call(&pool, text).unwrap();
                }
                let cold = scanned();
                assert!(
                    cold.iter().all(|text| text.contains(TABLE)),
                    "{name}, {options}: {cold:?}"
                );
                assert!(
                    name != "exec" || cold.contains(&text(INSERT)),
                    "nothing is counted"
                );
                call(&pool, text).unwrap();
                assert_eq!(scanned(), BTreeSet::new(), "{name}, {options}");
            }
            pool.close().unwrap();
            assert_eq!(scanned(), BTreeSet::new(), "closing, {options}");
        }
    }
}

/// Writes from several threads until they have shared another commit.
fn write_in_groups(pool: &Pool) {
    let before = pool.stats().groups;
    wait_for("a group", Duration::from_secs(120), || {
        let start = Barrier::new(8);
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    start.wait();
                    pool.exec(INSERT, [1]).unwrap();
                });
            }
        });
        (pool.stats().groups > before).then_some(())
    });
}

#[test]
fn a_warm_call_on_postgresql_scans_nothing() {
    if run_alone("a_warm_call_on_postgresql_scans_nothing") {
        let cluster = PostgresCluster::start(&PostgresOptions::new());
        check_calls(&format!(
            "postgres://postgres@{}/postgres?timeout=2m",
            cluster.address()
        ));
    }
}

#[test]
fn a_warm_call_on_dqlite_scans_nothing() {
    if !run_alone("a_warm_call_on_dqlite_scans_nothing") {
        return;
    }
    let (directory, address) = (TempDir::new(), format!("{}:9001", loopback()));
    let _node = Node::builder(1, &address, directory.path())
        .start()
        .unwrap();
    let url = format!("dqlite://{address}/db?timeout=2m&busy_timeout=1m");
    check_calls(&url);
    for receipts in ["off", "on"] {
        let pool = Pool::open(&format!("{url}&exactly_once={receipts}")).unwrap();
        write_in_groups(&pool);
        scanned();
        write_in_groups(&pool);
        assert_eq!(
            scanned(),
            BTreeSet::new(),
            "groups, exactly_once={receipts}"
        );
    }
}
