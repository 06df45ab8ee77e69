//! What the server receives for a value, and which values are refused before anything is sent.

use std::fmt::Write;

use crate::common::postgres::{PostgresCluster, PostgresOptions};
use chrono::{DateTime, FixedOffset, TimeZone};
use quorate::{
    Batch, Connection, Error, ErrorKind, Outcome, Pool, TransactionMode, ValueRef, named_params,
};

fn start() -> (PostgresCluster, Pool) {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let url = format!("postgres://postgres@{}/postgres", cluster.address());
    let pool = Pool::open(&url).unwrap();
    (cluster, pool)
}

/// Returns a query with `count` parameters, the first of which is compared with all others.
fn with_parameters(count: usize) -> String {
    let mut sql = "SELECT $1::int IN ($1".to_owned();
    for number in 2..=count {
        write!(sql, ",${number}").unwrap();
    }
    sql + ")"
}

fn assert_too_many(error: Error) {
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Misuse, Outcome::NotSent),
        "{error}"
    );
    let expected = "a statement has at most 65535";
    assert!(error.message().contains(expected), "{error}");
}

#[test]
fn too_many_parameters_are_refused_before_anything_is_sent() {
    let (_cluster, pool) = start();
    let sql = &*with_parameters(65_536);
    let values = vec![ValueRef::Int(1); 65_536];
    let mut connection = pool.acquire().unwrap();
    let mut transaction = connection.begin(TransactionMode::Configured).unwrap();
    let pid = |connection: &mut Connection| -> i32 {
        connection.query_row("SELECT pg_backend_pid()", ()).unwrap()
    };
    let before = pid(&mut transaction);
    let all = &values[..];
    assert_too_many(transaction.exec(sql, all).unwrap_err());
    assert_too_many(transaction.query(sql, all).map(drop).unwrap_err());
    assert_too_many(transaction.prepare(sql).map(drop).unwrap_err());
    assert_too_many(
        transaction
            .prepare("SELECT $65536::int")
            .map(drop)
            .unwrap_err(),
    );
    let mut batch = Batch::new();
    batch.queue(sql, all).unwrap();
    assert_too_many(transaction.send_batch(&batch).map(drop).unwrap_err());
    #[cfg(feature = "postgres")]
    {
        let own = vec![&1_i32 as &(dyn postgres_types::ToSql + Sync); 65_536];
        let client = &mut quorate::client::Client::new(&mut *transaction);
        assert_too_many(client.execute(sql, &own).unwrap_err());
        assert_too_many(client.query(sql, &own).map(drop).unwrap_err());
    }
    // The transaction goes on.
    assert_eq!(pid(&mut transaction), before);
    let found: bool = transaction
        .query_row(with_parameters(65_535), &all[1..])
        .unwrap();
    assert!(found);
    let text: String = transaction
        .query_row("SELECT '$65536' || $1 -- $99999", ("a",))
        .unwrap();
    assert_eq!(text, "$65536a");
    transaction.commit().unwrap();
}

/// Returns noon of the first day of 1890 in Berlin, whose offset has seconds.
fn noon_in_berlin() -> DateTime<FixedOffset> {
    let offset = FixedOffset::east_opt(53 * 60 + 28).unwrap();
    offset.with_ymd_and_hms(1890, 1, 1, 12, 0, 0).unwrap()
}

#[test]
fn a_time_with_a_zone_is_the_time_and_the_offset() {
    let (_cluster, pool) = start();
    let text = |sql: &str, time: DateTime<FixedOffset>| -> String {
        pool.query_row(sql, (time,)).unwrap()
    };
    let time = DateTime::parse_from_rfc3339("2026-12-24T21:03:49.9012649-07:30").unwrap();
    for (time, expected) in [
        (time, "21:03:49.901264-07:30"),
        (noon_in_berlin(), "12:00:00+00:53:28"),
    ] {
        assert_eq!(text("SELECT $1::timetz::text", time), expected);
    }
    assert_eq!(text("SELECT $1::time::text", time), "21:03:49.901264");
}

#[test]
fn an_offset_with_seconds_keeps_the_instant() {
    let (_cluster, pool) = start();
    for (sql, expected) in [
        ("SELECT $1::text", "1890-01-01T11:59:32+00:53"),
        ("SELECT $1::json::text", "\"1890-01-01T11:59:32+00:53\""),
        (
            "SELECT ($1::timestamptz AT TIME ZONE 'UTC')::text",
            "1890-01-01 11:06:32",
        ),
        ("SELECT $1::timestamp::text", "1890-01-01 12:00:00"),
    ] {
        let text: String = pool.query_row(sql, (noon_in_berlin(),)).unwrap();
        assert_eq!(text, expected, "{sql}");
    }
    // Until the table exists, the types of the parameters are not known.
    let mut batch = Batch::new();
    batch
        .queue("CREATE TABLE birth (here timestamp, at timestamptz)", ())
        .unwrap();
    let both = (noon_in_berlin(), noon_in_berlin());
    batch
        .queue("INSERT INTO birth VALUES ($1, $2)", both)
        .unwrap();
    pool.send_batch(&batch).unwrap().close().unwrap();
    let stored: (String, String) = pool
        .query_row(
            "SELECT here::text, (at AT TIME ZONE 'UTC')::text FROM birth",
            (),
        )
        .unwrap();
    assert_eq!(
        stored,
        ("1890-01-01 12:00:00".into(), "1890-01-01 11:06:32".into())
    );
}

#[test]
fn an_error_about_a_placeholder_names_the_style_that_accepts_it() {
    let (cluster, _pool) = start();
    let url = |style| {
        let address = cluster.address();
        format!("postgres://postgres@{address}/postgres?placeholders={style}")
    };
    for (style, sql, right) in [
        ("question", "SELECT :a::text", "named"),
        ("question", "SELECT $1::text", "native"),
        ("named", "SELECT $1::text", "native"),
        ("named", "SELECT (?)", "question"),
    ] {
        let error = Pool::open(&url(style)).unwrap().exec(sql, ("a",));
        let error = error.unwrap_err();
        let expected = format!("set `placeholders` to {right}");
        assert!(error.message().contains(&expected), "{style}: {error}");
        let pool = Pool::open(&url(right)).unwrap();
        pool.exec(sql, ("a",)).unwrap();
    }
    // Values with names need the style `named` by themselves.
    let pool = Pool::open(&url("native")).unwrap();
    pool.exec("SELECT :a::text", named_params! {"a": "a"})
        .unwrap();
    let error = pool.exec("SELECT $1::text", named_params! {"a": "a"});
    let error = error.unwrap_err();
    let expected = "pass the values by position";
    assert!(error.message().contains(expected), "{error}");
}

/// Programs for 0.1.0 rely on this.
#[test]
fn a_number_is_rounded_to_the_nearest_float() {
    let (_cluster, pool) = start();
    let real = |value: ValueRef<'_>| pool.query_row::<f64>("SELECT $1::real", (value,));
    for (value, expected) in [
        (ValueRef::Int(-16_777_216), -16_777_216.0),
        (ValueRef::Int(1 << 40), 1_099_511_627_776.0),
        (ValueRef::Float(0.1), f64::from(0.1_f32)),
        (ValueRef::Float(16_777_217.0), 16_777_216.0),
        (ValueRef::Int(16_777_217), 16_777_216.0),
        (ValueRef::Decimal("0e-400"), 0.0),
    ] {
        assert_eq!(real(value).unwrap(), expected, "{value:?}");
    }
}

#[test]
fn a_value_that_would_become_another_is_refused() {
    let (_cluster, pool) = start();
    let types = "CREATE DOMAIN day AS date; CREATE TABLE t (d date, own day, days day[], name text, j jsonb)";
    pool.exec(types, ()).unwrap();
    let time = |text| ValueRef::Timestamp(DateTime::parse_from_rfc3339(text).unwrap());
    let noon = time("2024-01-02T12:00:00+03:00");
    let noons = ValueRef::Json(r#"["2024-01-02","2024-01-02 12:00:00+03"]"#);
    let list = ValueRef::Json(r#"["a","b"]"#);
    for (sql, value, part) in [
        ("SELECT $1::real", ValueRef::Float(1e-50), "range"),
        ("SELECT $1::real[]", ValueRef::Json("[-1e-50]"), "range"),
        ("SELECT $1::float8", ValueRef::Decimal("1e-400"), "range"),
        (
            "SELECT $1::text",
            ValueRef::Decimal("1e999999999"),
            "digits",
        ),
        (
            "SELECT $1::jsonb",
            ValueRef::Decimal("1e-99999999999"),
            "digits",
        ),
        ("SELECT date '2024-01-02' < $1", noon, "time of day"),
        ("INSERT INTO t (own) VALUES ($1)", noon, "time of day"),
        ("INSERT INTO t (days) VALUES ($1)", noons, "time of day"),
        ("DELETE FROM t WHERE d = ANY($1)", noons, "time of day"),
        ("DELETE FROM t WHERE name NOT IN ($1)", list, "<> ALL"),
    ] {
        let mut batch = Batch::new();
        batch.queue(sql, (value,)).unwrap();
        let in_batch = pool.send_batch(&batch).and_then(|results| results.close());
        for error in [pool.exec(sql, (value,)).unwrap_err(), in_batch.unwrap_err()] {
            let found = (error.kind(), error.outcome());
            assert_eq!(found, (ErrorKind::Misuse, Outcome::NotSent), "{error}");
            assert!(error.message().contains(part), "{sql}: {error}");
        }
    }
    // Until the table exists, the type of the parameter is not known.
    let mut batch = Batch::new();
    batch.queue("CREATE TABLE new (name text)", ()).unwrap();
    batch
        .queue("DELETE FROM new WHERE name NOT IN ($1)", (list,))
        .unwrap();
    let error = pool
        .send_batch(&batch)
        .and_then(|results| results.close())
        .unwrap_err();
    assert!(error.message().contains("<> ALL"), "{error}");
    let midnights = ValueRef::Json(r#"["2024-01-02T00:00:00.000-11:00",null]"#);
    for (sql, value) in [
        (
            "SELECT date '2024-01-02' = $1",
            time("2024-01-02T00:00:00+14:00"),
        ),
        ("SELECT date '2024-01-02' = ANY($1)", midnights),
        ("SELECT date '2024-01-02' = CAST($1 AS date)", noon),
        ("SELECT date '2024-01-02' = ALL($1::date[])", noons),
        (r#"SELECT '["a","b"]'::jsonb IN ($1)"#, list),
    ] {
        assert!(pool.query_row::<bool>(sql, (value,)).unwrap(), "{sql}");
    }
}

#[test]
fn an_array_has_the_delimiter_of_its_type() {
    let (_cluster, pool) = start();
    let types = "CREATE TYPE shape;
        CREATE FUNCTION shape_in(cstring) RETURNS shape STRICT LANGUAGE internal AS 'textin';
        CREATE FUNCTION shape_out(shape) RETURNS cstring STRICT LANGUAGE internal AS 'textout';
        CREATE TYPE shape (INPUT = shape_in, OUTPUT = shape_out, LIKE = text, DELIMITER = ':');
        CREATE DOMAIN own_shape AS shape; CREATE DOMAIN own_box AS box";
    pool.exec(types, ()).unwrap();
    let shapes = r#"[["01","a,b"],["c:d e",null]]"#;
    let boxes = r#"["(1,1),(0,0)","(2,2),(0,0)"]"#;
    for (kind, list) in [
        ("shape", shapes),
        ("own_shape", shapes),
        ("box", boxes),
        ("own_box", boxes),
    ] {
        let sql = format!("SELECT $1::{kind}[]");
        let back: String = pool.query_row(sql, (ValueRef::Json(list),)).unwrap();
        assert_eq!(back, list, "{kind}");
    }
}
