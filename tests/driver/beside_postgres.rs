//! Each method that `client` and `r2d2` share with the crates `postgres` and `r2d2_postgres`, there and here.

use std::fmt::Debug;
use std::io::{Read, Write};
use std::time::Duration;

use postgres::NoTls;
use postgres::fallible_iterator::FallibleIterator;

use crate::common::postgres::{PostgresCluster, PostgresOptions};

/// What the guide names as missing, of `Client`, `Transaction`, `Row` and `Statement` in postgres 0.19.14.
const MISSING: &str = "configure execute_typed query_raw query_typed query_typed_one query_typed_opt query_typed_raw prepare_typed \
    simple_query is_valid check_connection build_transaction cancel_token clear_type_cache is_closed close bind query_portal \
    query_portal_raw savepoint raw_size_bytes params";

trait Failure {
    fn state(&self) -> Option<&str>;
}

impl Failure for postgres::Error {
    fn state(&self) -> Option<&str> {
        self.code().map(postgres::error::SqlState::code)
    }
}

impl Failure for quorate::Error {
    fn state(&self) -> Option<&str> {
        self.sqlstate()
    }
}

#[derive(Default)]
struct Log(Vec<(&'static str, String)>);

impl Log {
    fn note<T: Debug>(&mut self, step: &'static str, result: Result<T, impl Failure>) {
        let seen = format!("{:?}", result.as_ref().map_err(Failure::state));
        self.0.push((step, seen));
    }

    /// Returns each step whose results differ, with this one's.
    fn beside(&self, original: &Log) -> Vec<(&str, &str)> {
        assert_eq!(self.0.len(), original.0.len());
        let pairs = self.0.iter().zip(&original.0);
        let different = pairs.filter(|(one, other)| one != other);
        different.map(|(one, _)| (one.0, &*one.1)).collect()
    }
}

/// The statements, which a client and a transaction have alike.
macro_rules! statements {
    ($log:ident, $on:ident) => {{
        let insert = "INSERT INTO t VALUES ($1, $2)";
        $log.note("execute", $on.execute(insert, &[&1_i32, &"a"]));
        $log.note("a count of a query", $on.execute("SELECT * FROM t", &[]));
        for sql in [
            "CREATE TABLE copy AS SELECT generate_series(1, 3) AS id",
            "WITH gone AS (DELETE FROM copy RETURNING id) SELECT id FROM gone",
            "DROP TABLE copy",
            "VALUES (1), (2)",
            "SHOW search_path",
        ] {
            $log.note(sql, $on.execute(sql, &[]));
        }
        $log.note("no count", $on.execute("SET search_path = public", &[]));
        $log.note("no statement", $on.execute("", &[]));
        $log.note("too few parameters", $on.execute(insert, &[&1_i32]));
        $log.note("a wrong type", $on.execute(insert, &[&1_i64, &"a"]));
        let prepared = $on.prepare(insert).unwrap();
        $log.note("prepare", $on.execute(&prepared, &[&2_i32, &None::<&str>]));
        let rows = $on.query("SELECT * FROM t ORDER BY n", &[]).unwrap();
        $log.note("by name", rows[0].try_get::<_, &str>("s"));
        $log.note("in another case", rows[0].try_get::<_, &str>("S"));
        $log.note("no such column", rows[0].try_get::<_, i32>(2));
        $log.note("another type", rows[0].try_get::<_, i64>(0));
        $log.note("NULL", rows[1].try_get::<_, &str>(1));
        $log.note("an option", rows[1].try_get::<_, Option<&str>>(1));
        let shape = |row: &Row| (row.len(), row.is_empty(), row.columns().len());
        for sql in ["SELECT 1", "SELECT", "SELECT 1 WHERE false", "TABLE t"] {
            $log.note(sql, $on.query_one(sql, &[]).map(|row| shape(&row)));
            let found = $on.query_opt(sql, &[]);
            $log.note(sql, found.map(|row| row.as_ref().map(shape)));
        }
        let rows = $on.query("UPDATE t SET n = n", &[]);
        $log.note("a query without rows", rows.map(|rows| rows.len()));
        $log.note("batch", $on.batch_execute("SELECT 1;; DELETE FROM t"));
        $log.note("an empty batch", $on.batch_execute("-- nothing"));
        let mut writer = $on.copy_in("COPY t FROM STDIN").unwrap();
        writer.write_all(b"3\tc\n4\t\\N\n").unwrap();
        $log.note("copy_in", writer.finish());
        let mut writer = $on.copy_out("COPY t TO STDOUT").unwrap();
        let mut copied = String::new();
        writer.read_to_string(&mut copied).unwrap();
        drop(writer);
        $log.0.push(("copy_out", copied));
        $log.note("a duplicate", $on.execute(insert, &[&3_i32, &"a"]));
        $log.note("after an error", $on.batch_execute("DELETE FROM t"));
    }};
}

macro_rules! walk {
    ($client:expr, $row:ty) => {{
        type Row = $row;
        let (mut client, mut log) = ($client, Log::default());
        let table = "CREATE TEMP TABLE t (n int PRIMARY KEY, s text)";
        client.batch_execute(table).unwrap();
        statements!(log, client);
        let mut failed = client.transaction().unwrap();
        statements!(log, failed);
        log.note("the commit of a failed transaction", failed.commit());

        let mut outer = client.transaction().unwrap();
        for number in 0..4_i32 {
            let mut inner = outer.transaction().unwrap();
            let insert = "INSERT INTO t VALUES ($1, (1 / $1)::text)";
            log.note("in a savepoint", inner.execute(insert, &[&number]));
            match number {
                1 => log.note("its commit", inner.commit()),
                2 => drop(inner),
                _ => log.note("its rollback", inner.rollback()),
            }
        }
        log.note("commit", outer.commit());
        let mut undone = client.transaction().unwrap();
        log.note("delete", undone.execute("DELETE FROM t", &[]));
        log.note("rollback", undone.rollback());
        let mut dropped = client.transaction().unwrap();
        log.note("delete", dropped.execute("DELETE FROM t", &[]));
        drop(dropped);
        let mut abandoned = client.copy_in("COPY t FROM STDIN").unwrap();
        abandoned.write_all(b"8\tx\n").unwrap();
        drop(abandoned);
        let halfway = client.batch_execute("INSERT INTO t VALUES (9); SELECT 1 / 0");
        log.note("a batch that fails", halfway);
        let left = client.query_one("SELECT array_agg(n ORDER BY n) FROM t", &[]);
        log.note("what is left", left.map(|row| row.get::<_, Vec<i32>>(0)));
        let two = client.execute("SELECT 1; SELECT 2", &[]);
        log.note("two statements", two);
        log.note("a wrong statement", client.prepare("SELEC").map(drop));

        client.batch_execute("LISTEN a; NOTIFY a, 'p'").unwrap();
        let mut notifications = client.notifications();
        for wait in [20_000, 1].map(Duration::from_millis) {
            let next = notifications.timeout_iter(wait).next();
            let parts = next.map(|one| one.map(|one| [one.channel(), one.payload()].join(" ")));
            log.note("notifications", parts);
        }
        log
    }};
}

fn start() -> (PostgresCluster, String) {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let url = format!("postgres://postgres@{}/postgres", cluster.address());
    (cluster, url)
}

#[test]
fn a_client_gives_what_that_of_the_crate_gives() {
    let (_cluster, url) = start();
    let original = postgres::Client::connect(&url, NoTls).unwrap();
    let ours = quorate::client::Client::connect(&url).unwrap();
    let original = walk!(original, postgres::Row);
    let ours = walk!(ours, quorate::client::Row);
    // The guide names these.
    let different = [
        ("the commit of a failed transaction", "Err(None)"),
        ("two statements", "Err(None)"),
    ];
    assert_eq!(ours.beside(&original), different);

    let guide = include_str!("../../docs/rust-porting.md");
    for name in MISSING.split_whitespace() {
        let forms = [format!("`{name}`"), format!(".{name}(")];
        assert!(forms.iter().any(|form| guide.contains(form)), "{name}");
    }
}

#[cfg(feature = "r2d2")]
#[test]
fn a_manager_gives_what_that_of_r2d2_postgres_gives() {
    use r2d2::ManageConnection;

    macro_rules! manage {
        ($manager:expr) => {{
            let (manager, mut log) = ($manager, Log::default());
            for (step, sql) in [
                ("unused", ""),
                ("after an error", "SELECT 1 / 0"),
                ("with a setting", "SET search_path = other"),
                ("in a transaction", "BEGIN"),
                ("ended", "SELECT pg_terminate_backend(pg_backend_pid())"),
            ] {
                let mut client = manager.connect().unwrap();
                // The crate gives the server's last error or that of a closed connection, whichever comes first.
                let has_run = client.batch_execute(sql).is_ok();
                log.0.push((step, has_run.to_string()));
                let is_valid = manager.is_valid(&mut client).is_ok();
                let is_kept = is_valid && !manager.has_broken(&mut client);
                log.0.push((step, format!("{is_valid} {is_kept}")));
            }
            log
        }};
    }

    let (_cluster, url) = start();
    let original = r2d2_postgres::PostgresConnectionManager::new(url.parse().unwrap(), NoTls);
    let ours = quorate::r2d2::ConnectionManager::clients(url.parse().unwrap()).unwrap();
    let replaced = ["with a setting", "in a transaction"].map(|step| (step, "true false"));
    assert_eq!(manage!(ours).beside(&manage!(original)), replaced);
}
