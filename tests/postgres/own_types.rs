//! Parameters that get the type of their value, because the derived one would change its meaning.

use crate::common::postgres::{PostgresCluster, PostgresOptions};
use quorate::{Batch, Connection, Pool, ValueRef};

const DIVIDE: &str = "SELECT (1999 / $1)::text";
const OPTIONS: [&str; 4] = [
    "statement_cache=128",
    "statement_cache=2",
    "statement_cache=0",
    "parameter_types=value",
];

fn each_connection(test: impl Fn(&mut Connection)) {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    for option in OPTIONS {
        let url = format!(
            "postgres://postgres@{}/postgres?{option}",
            cluster.address()
        );
        let pool = Pool::open(&url).unwrap();
        test(&mut pool.acquire().unwrap());
        let mut connection = pool.acquire().unwrap();
        connection.exec("BEGIN", ()).unwrap();
        test(&mut connection);
        connection.exec("ROLLBACK", ()).unwrap();
    }
}

const DIVISORS: [(ValueRef<'_>, &str); 5] = [
    (ValueRef::Float(100.0), "19.99"),
    (ValueRef::Int(100), "19"),
    (ValueRef::Decimal("100"), "19.9900000000000000"),
    (ValueRef::Int(1 << 40), "0"),
    (ValueRef::Text("100"), "19"),
];

#[test]
fn one_text_follows_the_types_of_its_values() {
    each_connection(|connection| {
        for (value, wanted) in DIVISORS.iter().cycle().take(10) {
            let found: String = connection.query_row(DIVIDE, &[*value][..]).unwrap();
            assert_eq!(found, *wanted, "{value:?}");
        }
        let days = [9, 10].map(|days| format!("{days} days"));
        let days = days.each_ref().map(|text| ValueRef::Typed(1186, text));
        let is_less: bool = connection.query_row("SELECT $1 < $2", &days[..]).unwrap();
        assert!(is_less);
    });
}

#[test]
fn each_statement_of_a_batch_has_the_types_of_its_values() {
    each_connection(|connection| {
        let create = "CREATE TEMP TABLE t (id serial, v text)";
        connection.exec("DROP TABLE IF EXISTS t", ()).unwrap();
        // The first batch cannot prepare its statements.
        for creates in [true, false, false] {
            let mut batch = Batch::new();
            let first = if creates { create } else { "DELETE FROM t" };
            batch.queue(first, ()).unwrap();
            for (value, _) in DIVISORS {
                let insert = "INSERT INTO t (v) VALUES (1999 / $1)";
                batch.queue(insert, &[value][..]).unwrap();
            }
            let add = "INSERT INTO t (v) VALUES ($1 + $2)";
            batch.queue(add, (1, 0.5)).unwrap();
            connection.send_batch(&batch).unwrap().close().unwrap();
            let all = "SELECT string_agg(v, ' ' ORDER BY id) FROM t";
            let found: String = connection.query_row(all, ()).unwrap();
            assert_eq!(found, DIVISORS.map(|(_, text)| text).join(" ") + " 1.5");
        }
    });
}

#[test]
fn a_text_that_no_types_mend_fails_its_transaction() {
    each_connection(|connection| {
        let in_transaction = connection.in_transaction();
        for sql in ["SELECT missing($1)", "SELECT $1 FROM missing"] {
            if in_transaction {
                connection.exec("SAVEPOINT own", ()).unwrap();
            }
            connection.exec(sql, (1,)).unwrap_err();
            assert_eq!(connection.exec("SELECT 1", ()).is_err(), in_transaction);
            if in_transaction {
                connection.exec("ROLLBACK TO own", ()).unwrap();
            }
        }
    });
}

#[test]
fn numbers_are_read_exactly_or_not_at_all() {
    use serde_json::Value;
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let pool = Pool::open(&format!(
        "postgres://postgres@{}/postgres",
        cluster.address()
    ))
    .unwrap();
    let floats = "ARRAY(SELECT 100 * sin(n) FROM generate_series(1, 1000) n) || '{5e-324,1.7976931348623157e308}'";
    let document =
        "(SELECT jsonb_build_object('a', jsonb_agg(100 * sin(n))) FROM generate_series(1, 1000) n)";
    for sql in [floats, document, "ARRAY[19.90, 1e20]"] {
        let read: Value = pool.query_row(format!("SELECT {sql}"), ()).unwrap();
        let is_same: bool = pool
            .query_row(format!("SELECT {sql} = $1"), [&read])
            .unwrap();
        assert!(is_same, "{sql}");
    }
    let sql = "SELECT sum(n), avg(n), avg(2 * n) FROM generate_series(1::bigint, 4) n";
    assert_eq!(
        pool.query_row::<(i64, f64, u8)>(sql, ()).unwrap(),
        (10, 2.5, 5)
    );
    // A document has the nearest floats, as with the crate `postgres`.
    let read: Value = pool
        .query_row("SELECT json_build_array(50 / 3.0, 1e20 + 1)", ())
        .unwrap();
    assert_eq!(read, serde_json::json!([50.0 / 3.0, 1e20]));
    for error in [
        pool.query_row::<f64>("SELECT 1 / 3.0", ()).unwrap_err(),
        pool.query_row::<i64>("SELECT 2.5", ()).unwrap_err(),
        pool.query_row::<u8>("SELECT 256.0", ()).unwrap_err(),
    ] {
        assert_eq!(error.kind(), quorate::ErrorKind::Conversion, "{error}");
    }
}
