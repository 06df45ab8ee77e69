//! The conversions that users of rusqlite and postgres expect.

use chrono::{DateTime, Local, NaiveDate, TimeZone, Utc};
use quorate::{Array, FromValue, Pool, ToValue, Value};
use serde_json::json;
use uuid::Uuid;

use crate::servers::{assert_says, on_dqlite, on_postgres};

fn check_scalars(url: &str) {
    let pool = Pool::open(url).unwrap();
    let table = "CREATE TABLE t (at timestamptz, price float8, exact numeric, data bytea)";
    pool.exec(table, ()).unwrap();
    let at = Local.timestamp_opt(1_700_000_000, 0).unwrap();
    // A vector without an annotation is still one of bytes.
    let insert = "INSERT INTO t VALUES ($1, 19.99, 19.99, $2)";
    pool.acquire()
        .unwrap()
        .exec_many(insert, (0..300).map(|_| (at, vec![1, 2])))
        .unwrap();
    let read: (DateTime<Local>, f32, f32, Vec<_>) = pool.query_row("SELECT * FROM t", ()).unwrap();
    assert_eq!(read, (at, 19.99, 19.99, vec![1, 2]));
    let data = pool.query_row("SELECT data FROM t", ());
    assert_eq!(data.ok(), Some(Value::Blob(vec![1, 2])));
    assert_says(
        pool.query_row::<f32>("SELECT 0.123456789", ()),
        &["does not fit f32"],
    );

    assert!(
        pool.query_row::<bool>("SELECT COUNT(*) FROM t", ())
            .unwrap()
    );
    let none = "SELECT count(at) FROM t WHERE price < 0";
    assert_eq!(pool.query_row(none, ()).ok(), Some(Some(false)));
    assert_says(
        pool.query_row::<u8>("SELECT count(*) FROM t", ()),
        &["300 does not fit u8"],
    );
    assert_says(
        pool.query_row::<bool>("SELECT 2 AS counter", ()),
        &["2 does not fit bool"],
    );
}

fn check_arrays(url: &str) {
    #[track_caller]
    fn echo<T>(pool: &Pool, kind: &str, items: Vec<T>)
    where
        T: ToValue + for<'a> FromValue<'a> + PartialEq + std::fmt::Debug,
    {
        let sql = match pool.config().database() {
            quorate::Database::Dqlite => "SELECT json($1)".to_owned(),
            _ => format!("SELECT $1::{kind}[]"),
        };
        let sent = Array(items);
        assert_eq!(pool.query_row::<Array<T>>(sql, [&sent]).unwrap(), sent);
    }
    let pool = &Pool::open(url).unwrap();
    echo(pool, "int4", vec![Some(1), None]);
    echo(pool, "int8", vec![i64::MIN, i64::MAX]);
    echo(pool, "int8", Vec::<i64>::new());
    echo(pool, "int2", vec![Array(vec![1, 2]), Array(vec![3, 4])]);
    echo(pool, "bool", vec![true, false]);
    echo(pool, "float4", vec![19.99_f32, 1.0]);
    echo(
        pool,
        "float8",
        vec![0.1 + 0.2, 1e300, 1e17, f64::NEG_INFINITY],
    );
    echo(
        pool,
        "text",
        ["", "a\"\\,", "\\x00", "NaN", "null"]
            .map(String::from)
            .into(),
    );
    echo(pool, "bytea", vec![vec![0_u8, 255], vec![]]);
    echo(pool, "uuid", vec![Uuid::from_u128(7)]);
    echo(pool, "date", vec![NaiveDate::default()]);
    echo(
        pool,
        "timestamptz",
        vec![Utc.timestamp_opt(1_700_000_000, 5_000).unwrap()],
    );
    echo(
        pool,
        "jsonb",
        vec![json!("1"), json!({"a": [1]}), json!(true)],
    );
    if pool.config().database() == quorate::Database::Dqlite {
        let at = Utc.timestamp_opt(1_700_000_000, 500_000_000).unwrap();
        pool.exec("CREATE TABLE times (at TIMESTAMP)", ()).unwrap();
        pool.exec("INSERT INTO times VALUES (?)", [at]).unwrap();
        let sql = "SELECT count(*) FROM times WHERE at IN (SELECT value FROM json_each(?))";
        assert_eq!(pool.query_row::<i64>(sql, [Array(vec![at])]).unwrap(), 1);
    }
    let read = |sql| pool.query_row::<Array<u8>>(sql, ());
    assert_says(
        read("SELECT '[1, 300]' AS n"),
        &["(\"n\"): element 2: 300 does not fit u8"],
    );
    assert_says(read("SELECT '[null]'"), &["element 1: the value is null"]);
    assert_says(read("SELECT 'a'"), &["not an array"]);
    assert_says(
        pool.exec("SELECT $1", [Array(vec![u64::MAX])]),
        &["parameter 1: element 1"],
    );
}

#[test]
fn dqlite_converts() {
    on_dqlite(1, |url| {
        check_scalars(url);
        check_arrays(url);
    });
}

#[test]
fn postgres_converts() {
    on_postgres(|url| {
        check_scalars(url);
        check_arrays(url);
    });
}

#[cfg(feature = "postgres")]
#[test]
fn one_function_serves_a_pool_a_client_and_a_transaction() {
    use quorate::client::{Client, GenericClient};

    /// Adds `n`, and tries `-n` one level deeper.
    fn add(client: &mut impl GenericClient, n: i32) -> quorate::Result<()> {
        let insert = client.prepare("INSERT INTO t VALUES ($1)")?;
        let mut outer = client.transaction()?;
        outer.execute(&insert, &[&n])?;
        outer.transaction()?.execute(&insert, &[&-n])?;
        outer.commit()
    }
    fn all(client: &mut impl GenericClient) -> Vec<i32> {
        let row = client.query_one("SELECT array_agg(n ORDER BY n) FROM t", &[]);
        row.unwrap().get(0)
    }
    on_postgres(|url| {
        let (pool, mut client) = (Pool::open(url).unwrap(), Client::connect(url).unwrap());
        client.batch_execute("CREATE TABLE t (n int)").unwrap();
        add(&mut client, 1).unwrap();
        add(&mut Client::from(pool.acquire().unwrap()), 2).unwrap();
        let mode = quorate::TransactionMode::Deferred;
        pool.transaction(mode, |tx| add(&mut Client::new(tx), 3))
            .unwrap();
        let mut transaction = client.transaction().unwrap();
        add(&mut transaction, 4).unwrap();
        assert_eq!(all(&mut transaction), [1, 2, 3, 4]);
        transaction.rollback().unwrap();
        assert_eq!(all(&mut client), [1, 2, 3]);
    });
}
