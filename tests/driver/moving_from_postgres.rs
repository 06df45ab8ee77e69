//! A program for the crate `postgres`, ported to this driver: its
//! configuration, its calls and its types.

use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::net::IpAddr;
use std::time::Duration;

use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use chrono::{DateTime, NaiveDate, NaiveTime, Utc};
use postgres_protocol::types::{Range, RangeBound, range_from_sql, range_to_sql};
use postgres_types::private::BytesMut;
use postgres_types::{FromSql, IsNull, Kind, ToSql, Type, to_sql_checked};
use quorate::client::Client;
use quorate::{Config, ErrorKind, Outcome, Pool, TransactionMode};
use uuid::Uuid;

fn start() -> (PostgresCluster, String) {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let url = format!("postgres://postgres@{}/postgres", cluster.address());
    (cluster, url)
}

/// The program on the first page of the crate's documentation, except its first two lines.
fn first_page(url: &str) -> Result<Vec<String>, quorate::Error> {
    let mut client = Client::connect(url)?;

    client.batch_execute(
        "
        CREATE TABLE person (
            id      SERIAL PRIMARY KEY,
            name    TEXT NOT NULL,
            data    BYTEA
        )
    ",
    )?;

    let name = "Ferris";
    let data = None::<&[u8]>;
    client.execute(
        "INSERT INTO person (name, data) VALUES ($1, $2)",
        &[&name, &data],
    )?;

    let mut found = Vec::new();
    for row in client.query("SELECT id, name, data FROM person", &[])? {
        let id: i32 = row.get(0);
        let name: &str = row.get(1);
        let data: Option<&[u8]> = row.get(2);

        found.push(format!("found person: {id} {name} {data:?}"));
    }
    Ok(found)
}

#[test]
fn the_first_program_runs() {
    let (_cluster, url) = start();
    assert_eq!(first_page(&url).unwrap(), ["found person: 1 Ferris None"]);
}

#[derive(Debug, Clone, PartialEq, ToSql, FromSql)]
#[postgres(name = "mood", rename_all = "lowercase")]
enum Mood {
    Happy,
    Sad,
}

#[derive(Debug, Clone, PartialEq, ToSql, FromSql)]
#[postgres(name = "place")]
struct Place {
    city: String,
    floor: Option<i32>,
    mood: Mood,
}

#[derive(Debug, Clone, PartialEq, ToSql, FromSql)]
#[postgres(name = "email")]
struct Email(String);

/// A range that implements the crate's traits by hand.
#[derive(Debug, Clone, PartialEq)]
struct Span(i32, i32);

impl FromSql<'_> for Span {
    fn from_sql(_: &Type, raw: &[u8]) -> Result<Self, Box<dyn StdError + Sync + Send>> {
        let bound = |bound| match bound {
            RangeBound::Inclusive(Some(raw)) | RangeBound::Exclusive(Some(raw)) => {
                i32::from_sql(&Type::INT4, raw)
            }
            _ => Err("a range without an end".into()),
        };
        match range_from_sql(raw)? {
            Range::Nonempty(from, to) => Ok(Span(bound(from)?, bound(to)?)),
            Range::Empty => Ok(Span(0, 0)),
        }
    }

    fn accepts(kind: &Type) -> bool {
        matches!(kind.kind(), Kind::Range(inner) if *inner == Type::INT4)
    }
}

fn write_bound(
    value: i32,
    out: &mut BytesMut,
) -> Result<postgres_protocol::IsNull, Box<dyn StdError + Sync + Send>> {
    value.to_sql(&Type::INT4, out)?;
    Ok(postgres_protocol::IsNull::No)
}

impl ToSql for Span {
    fn to_sql(
        &self,
        _: &Type,
        out: &mut BytesMut,
    ) -> Result<IsNull, Box<dyn StdError + Sync + Send>> {
        range_to_sql(
            |out| Ok(RangeBound::Inclusive(write_bound(self.0, out)?)),
            |out| Ok(RangeBound::Exclusive(write_bound(self.1, out)?)),
            out,
        )?;
        Ok(IsNull::No)
    }

    fn accepts(kind: &Type) -> bool {
        <Span as FromSql>::accepts(kind)
    }

    to_sql_checked!();
}

/// Sends a value, and checks that it comes back unchanged.
fn assert_round_trip<T>(client: &mut Client, kind: &str, value: T)
where
    T: ToSql + Sync + PartialEq + std::fmt::Debug + for<'a> FromSql<'a>,
{
    let sql = format!("SELECT $1::{kind} AS value");
    for _ in 0..2 {
        let row = client.query_one(&sql, &[&value]).unwrap();
        assert_eq!(row.get::<_, T>("value"), value, "{kind}");
        let null = client.query_one(&sql, &[&None::<T>]).unwrap();
        assert_eq!(null.get::<_, Option<T>>(0), None, "{kind}");
    }
}

#[test]
fn parameters_and_columns_are_of_any_type() {
    let (cluster, url) = start();
    cluster.sql(
        "CREATE TYPE mood AS ENUM ('happy', 'sad'); CREATE TYPE place AS (city text, floor int, mood mood); \
         CREATE DOMAIN email AS text; CREATE DOMAIN count AS int; CREATE TYPE span AS RANGE (subtype = int4)",
    );
    let pool = Pool::open(&url).unwrap();
    let client = &mut Client::new(pool.acquire().unwrap());
    let home = Place {
        city: "Åbo, \"(2)\"".into(),
        floor: None,
        mood: Mood::Sad,
    };
    assert_round_trip(client, "mood", Mood::Happy);
    assert_round_trip(client, "mood[]", vec![Mood::Happy, Mood::Sad]);
    assert_round_trip(client, "place", home.clone());
    assert_round_trip(client, "place[]", vec![Some(home), None]);
    assert_round_trip(client, "email", Email("a@b".into()));
    assert_round_trip(client, "count", 7_i32);
    assert_round_trip(client, "int4range", Span(3, 9));
    assert_round_trip(client, "span", Span(-3, 9));
    assert_round_trip(client, "inet", "10.0.0.7".parse::<IpAddr>().unwrap());
    assert_round_trip(client, "int8[]", vec![1_i64, -2]);
    assert_round_trip(client, "text[]", vec!["a,b".to_owned(), String::new()]);
    assert_round_trip(client, "uuid", Uuid::from_u128(7));
    assert_round_trip(client, "jsonb", serde_json::json!({"a": [1, null]}));
    let at: DateTime<Utc> = "2024-02-29T12:34:56.789Z".parse().unwrap();
    assert_round_trip(client, "timestamptz", at);
    assert_round_trip(client, "timestamp", at.naive_utc());
    assert_round_trip(
        client,
        "date",
        NaiveDate::from_ymd_opt(2024, 2, 29).unwrap(),
    );
    assert_round_trip(client, "time", NaiveTime::from_hms_opt(12, 34, 56).unwrap());
    assert_round_trip(client, "float8", 0.1_f64);
    assert_round_trip(client, "bool", true);
    // The library's own calls still read such columns as text.
    let text: String = pool.query_row("SELECT '(a,1,sad)'::place", ()).unwrap();
    assert_eq!(text, "(a,1,sad)");
}

#[test]
fn a_wrong_type_is_refused_before_anything_is_sent() {
    let (_cluster, url) = start();
    let mut client = Client::connect(&url).unwrap();
    let error = client.execute("SELECT $1::int4", &[&7_i64]).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Misuse, Outcome::NotSent)
    );
    assert!(error.message().starts_with("parameter 1: "), "{error}");
    assert!(
        error.message().contains("i64") && error.message().contains("int4"),
        "{error}"
    );
    let error = client.execute("SELECT $1::int4", &[]).unwrap_err();
    assert!(error.message().contains("takes 1 parameter"), "{error}");
    let row = client.query_one("SELECT 7 AS n", &[]).unwrap();
    let error = row.try_get::<_, String>("n").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Conversion);
    assert!(error.message().contains("column 0 (\"n\")"), "{error}");
    assert!(row.try_get::<_, i32>("m").is_err() && row.try_get::<_, i32>(1).is_err());
    assert_eq!(
        client
            .query_one("SELECT 1 WHERE false", &[])
            .unwrap_err()
            .kind(),
        ErrorKind::NoRows
    );
    let error = client
        .query_one("SELECT generate_series(1, 3)", &[])
        .unwrap_err();
    assert!(error.message().contains("3 rows"), "{error}");
}

/// Any value, which tells its type.
struct TypeOf(String, String);

impl FromSql<'_> for TypeOf {
    fn from_sql(kind: &Type, _: &[u8]) -> Result<Self, Box<dyn StdError + Sync + Send>> {
        Ok(TypeOf(kind.schema().into(), kind.to_string()))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

#[test]
fn a_type_has_its_schema() {
    let (cluster, url) = start();
    cluster.sql(
        "CREATE TYPE mood AS ENUM ('sad'); CREATE SCHEMA app; CREATE DOMAIN app.email AS text",
    );
    let mut client = Client::connect(&url).unwrap();
    let sql = "SELECT 'sad'::mood, ARRAY['a'::app.email], 'pg_class'::regclass";
    let row = client.query_one(sql, &[]).unwrap();
    for (index, schema, name) in [
        (0, "public", "mood"),
        (1, "app", "app._email"),
        (2, "pg_catalog", "regclass"),
    ] {
        let TypeOf(found, shown) = row.get(index);
        assert_eq!((&*found, &*shown), (schema, name));
    }
    let error = row.try_get::<_, i32>(0).unwrap_err();
    assert!(error.message().ends_with("the type mood"), "{error}");
}

/// The outcome is known if the statement only reads.
#[test]
fn more_than_one_row_has_the_outcome_of_the_statement() {
    let (cluster, url) = start();
    cluster.sql("CREATE TABLE item (n int); CREATE SEQUENCE ids");
    let mut client = Client::connect(&url).unwrap();
    for sql in [
        "SELECT n FROM generate_series(1, 2) AS n",
        "INSERT INTO item VALUES (1), (2) RETURNING n",
        "SELECT nextval('ids') FROM item",
    ] {
        for error in [
            client.query_one(sql, &[]).map(drop).unwrap_err(),
            client.query_opt(sql, &[]).map(drop).unwrap_err(),
        ] {
            assert_eq!(error.kind(), ErrorKind::Conversion, "{sql}");
            assert_eq!(error.outcome(), Outcome::Unknown, "{sql}");
        }
    }
}

#[test]
fn transactions_are_as_in_the_crate() {
    let (_cluster, url) = start();
    let mut client = Client::connect(&url).unwrap();
    client
        .batch_execute("CREATE TABLE item (n int); CREATE TABLE other (n int)")
        .unwrap();
    let insert = client
        .prepare("INSERT INTO item VALUES ($1) RETURNING n")
        .unwrap();
    let mut transaction = client.transaction().unwrap();
    assert_eq!(transaction.execute(&insert, &[&1_i32]).unwrap(), 1);
    let mut part = transaction.transaction().unwrap();
    part.execute(&insert, &[&2_i32]).unwrap();
    part.rollback().unwrap();
    transaction.commit().unwrap();
    let mut transaction = client.transaction().unwrap();
    transaction.execute(&insert, &[&3_i32]).unwrap();
    drop(transaction);
    let rows = client.query("SELECT n FROM item", &[]).unwrap();
    assert_eq!(rows.iter().map(|row| row.get(0)).collect::<Vec<i32>>(), [1]);
    // In a transaction that the pool may retry.
    let pool = Pool::open(&url).unwrap();
    let changed = pool.transaction(TransactionMode::Configured, |transaction| {
        Client::new(transaction).execute(&insert, &[&4_i32])
    });
    assert_eq!(changed.unwrap(), 1);
}

#[test]
fn a_pool_opens_from_the_configuration_of_the_crate() {
    let options = PostgresOptions::new().user("shop", "s3cret", Auth::Scram);
    let cluster = PostgresCluster::start(&options);
    let (host, port) = cluster
        .address()
        .rsplit_once(':')
        .map(|(h, p)| (h.to_owned(), p.parse().unwrap()))
        .unwrap();
    let mut config = postgres::Config::new();
    // Nothing listens at the first host.
    config
        .host("127.0.0.1")
        .host(&host)
        .port(1)
        .port(port)
        .user("shop")
        .password("s3cret")
        .dbname("postgres")
        .application_name("the shop")
        .options("-c statement_timeout=12345")
        .target_session_attrs(postgres::config::TargetSessionAttrs::ReadWrite)
        .connect_timeout(Duration::from_secs(2))
        .keepalives_idle(Duration::from_secs(99));
    let ours = Config::try_from(&config).unwrap();
    for (option, value) in [
        ("keepalives_idle", "99s"),
        ("dial_timeout", "2s"),
        ("sslmode", "prefer"),
        ("target_session_attrs", "read-write"),
    ] {
        assert_eq!(
            ours.get(option).unwrap().as_deref(),
            Some(value),
            "{option}"
        );
    }
    assert!(!format!("{ours:?}{ours}").contains("s3cret"));
    let pool = Pool::with_config(ours).unwrap();
    let told: (String, String, String) = pool
        .query_row(
            "SELECT current_user::text, current_setting('application_name'), current_setting('statement_timeout')",
            (),
        )
        .unwrap();
    assert_eq!(told, ("shop".into(), "the shop".into(), "12345ms".into()));
}

#[test]
fn unsupported_options_of_the_crate_are_refused() {
    type Change = fn(&mut postgres::Config) -> &mut postgres::Config;
    let changes: BTreeMap<&str, Change> = BTreeMap::from([
        ("password", (|c| c.password([0xff])) as Change),
        ("host and hostaddr", |c| {
            c.host("b")
                .hostaddr("10.0.0.1".parse().unwrap())
                .hostaddr("10.0.0.2".parse().unwrap())
        }),
        ("2 hosts and 3 ports", |c| {
            c.host("b").port(1).port(2).port(3)
        }),
    ]);
    for (part, change) in changes {
        let mut config = postgres::Config::new();
        config.host("a").user("app");
        change(&mut config);
        let error = Config::try_from(&config).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Config, "{part}");
        assert!(error.message().contains(part), "{part}: {error}");
    }
    let mut config = postgres::Config::new();
    config
        .host("db.example")
        .hostaddr("10.0.0.1".parse().unwrap())
        .user("app");
    let ours = Config::try_from(config).unwrap();
    assert_eq!(ours.hosts(), ["10.0.0.1:5432"]);
    assert_eq!(
        ours.get("sslservername").unwrap().as_deref(),
        Some("db.example")
    );
}

#[test]
fn dqlite_has_no_such_types() {
    let cluster = crate::common::cluster::Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.addresses().join(","));
    let mut client = Client::connect(&url).unwrap();
    let error = client.execute("SELECT ?", &[&1]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unsupported);
}
