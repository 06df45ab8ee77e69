//! Rows as structs, and structs as parameters.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use chrono::{
    DateTime, FixedOffset, Local, LocalResult, NaiveDate, NaiveDateTime, NaiveTime, TimeZone,
    Timelike, Utc,
};
use quorate::{Array, ErrorKind, Fields, Outcome, Pool, Value, named_params};
use rust_decimal::Decimal;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use uuid::Uuid;

use crate::common::database::TestDatabase;
use crate::servers::{assert_says, on_dqlite, on_postgres};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Open,
    Moved { to: i64 },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Circle { radius: i64 },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
struct Clear<T>(T);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Wrapped<T>(T);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct One<T> {
    v: T,
}

/// Stores a field in a column of type `kind`, checks that it is read back, and returns what is stored.
#[track_caller]
fn echo<T>(pool: &Pool, kind: &str, v: T) -> Value
where
    T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
{
    let table = format!("DROP TABLE IF EXISTS t; CREATE TABLE t (v {kind})");
    pool.exec(table, ()).unwrap();
    let sent = One { v };
    pool.exec("INSERT INTO t VALUES (:v)", Fields(&sent))
        .unwrap();
    let Fields::<One<T>>(read) = pool.query_row("SELECT v FROM t", ()).unwrap();
    assert_eq!(read, sent);
    pool.query_row("SELECT CAST(v AS text) FROM t", ())
        .unwrap_or(Value::Null)
}

/// Also checks that the field is stored as the parameter is without serde.
#[track_caller]
fn echo_same<T>(pool: &Pool, kind: &str, v: T)
where
    T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug + quorate::ToValue + Clone,
{
    let stored = echo(pool, kind, v.clone());
    assert_eq!(echo(pool, kind, Some(Wrapped(v.clone()))), stored);
    pool.exec("UPDATE t SET v = :v", named_params! {"v": v})
        .unwrap();
    assert_eq!(
        pool.query_row::<Value>("SELECT CAST(v AS text) FROM t", ())
            .unwrap(),
        stored
    );
}

fn check_types(url: &str) {
    let pool = &Pool::open(url).unwrap();
    let at = Utc.timestamp_opt(1_700_000_000, 250_000_000).unwrap();
    echo_same(pool, "bigint", i64::MIN);
    echo_same(pool, "boolean", true);
    echo_same(pool, "float8", 19.99_f32);
    echo_same(pool, "text", "é".to_owned());
    echo_same(pool, "bytea", vec![97_u8, 1]);
    echo_same(pool, "bytea", Vec::<u8>::new());
    echo_same(pool, "bytea", [97_u8, 98]);
    echo_same(pool, "timestamptz", at);
    echo_same(pool, "timestamptz", at.with_timezone(&Local));
    echo_same(pool, "timestamp", at.naive_utc());
    echo_same(pool, "date", at.date_naive());
    echo_same(pool, "time", at.time());
    echo_same(
        pool,
        "timestamptz",
        SystemTime::UNIX_EPOCH + Duration::from_secs(9),
    );
    let other = time::OffsetDateTime::from_unix_timestamp(1_700_000_000).unwrap();
    echo_same(pool, "timestamptz", other);
    echo_same(
        pool,
        "timestamp",
        time::PrimitiveDateTime::new(other.date(), other.time()),
    );
    echo_same(pool, "date", other.date());
    echo_same(pool, "uuid", Uuid::from_u128(u128::MAX / 3 * 2));
    echo_same(pool, "numeric", Decimal::new(1999, 2));
    let long: Decimal = "12345678901234567890.12345678".parse().unwrap();
    let list = match pool.config().database() {
        quorate::Database::Dqlite => "json",
        _ => "numeric[]",
    };
    echo(pool, list, vec![long]);
    echo(pool, list, vec![Some(long), None]);
    echo(pool, "json", Box::new(serde_json::json!("12")));
    echo_same(pool, "json", json!({"a": [0.1, null]}));
    echo_same(pool, "json", json!("1"));
    assert_eq!(echo(pool, "text", None::<String>), Value::Null);
    assert_eq!(echo(pool, "text", State::Open), "open".into());
    assert_eq!(echo(pool, "text", 'x'), "x".into());
    assert_eq!(
        echo(pool, "text", State::Moved { to: 2 }),
        r#"{"moved":{"to":2}}"#.into()
    );
    echo(
        pool,
        "json",
        One {
            v: (1, "a".to_owned()),
        },
    );
    echo(pool, "json", BTreeMap::from([("a".to_owned(), 1)]));
    let list = |kind| {
        if url.starts_with("dqlite") {
            "text"
        } else {
            kind
        }
    };
    echo(pool, list("int[]"), vec![Some(1), None]);
    echo(pool, list("text[]"), Vec::<String>::new());
    echo(pool, list("timestamp[]"), vec![Some(at.naive_utc()), None]);
    echo(pool, list("date[]"), vec![other.date()]);
    for stored in [
        echo(pool, list("timestamptz[]"), vec![at.with_nanosecond(0)]),
        echo(pool, list("timestamptz[]"), vec![other]),
    ] {
        let array = named_params! {"v": Array(vec![other])};
        pool.exec("UPDATE t SET v = :v", array).unwrap();
        let sql = "SELECT CAST(v AS text) FROM t";
        assert_eq!(pool.query_row::<Value>(sql, ()).unwrap(), stored);
    }
    echo(pool, "text", Tagged::Circle { radius: 2 });

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Inner {
        done: bool,
        at: DateTime<Utc>,
        day: NaiveDate,
        state: State,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Outer {
        id: u8,
        #[serde(flatten)]
        inner: Inner,
    }
    let table = "CREATE TABLE f (id int, done boolean, at timestamptz, day date, state text)";
    pool.exec(table, ()).unwrap();
    let inner = Inner {
        done: true,
        at,
        day: at.date_naive(),
        state: State::Open,
    };
    let sent = Outer { id: 1, inner };
    let insert = "INSERT INTO f VALUES (:id, :done, :at, :day, :state)";
    pool.acquire()
        .unwrap()
        .exec_many(insert, [Fields(&sent)])
        .unwrap();
    assert_eq!(both::<Inner>(pool, "SELECT * FROM f").unwrap(), sent.inner);
    let flattened = both::<Outer>(pool, "SELECT * FROM f");
    assert_says(
        flattened,
        &["field \"done\"", "serde(flatten)", "by itself"],
    );
    let wrong = both::<Inner>(pool, "SELECT id, done, at, day, 'lost' AS state FROM f");
    assert_says(
        wrong,
        &["field \"state\": column 4", "\"lost\"", "\"open\""],
    );
}

#[test]
fn dqlite_stores_a_field_as_its_type() {
    on_dqlite(1, check_types);
}

#[test]
fn postgres_stores_a_field_as_its_type() {
    on_postgres(|url| check_types(&format!("{url}placeholders=named")));
}

/// Reads the row of `sql` alone, and as the first and a later row of a result, which take different paths.
#[track_caller]
fn both<T: DeserializeOwned + PartialEq + std::fmt::Debug>(
    pool: &Pool,
    sql: &str,
) -> Result<T, String> {
    let text = |error: quorate::Error| error.message().to_owned();
    let alone = pool.query_row(sql, ()).map(|Fields(one)| one).map_err(text);
    let rows = pool.query(format!("{sql} UNION ALL {sql}"), ()).unwrap();
    let rows: Vec<_> = rows
        .deserialize::<T>()
        .map(|row| row.map_err(text))
        .collect();
    assert_eq!(rows.len(), if alone.is_ok() { 2 } else { 1 });
    assert!(rows.iter().all(|row| *row == alone), "{rows:?} {alone:?}");
    alone
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Item {
    id: u8,
    #[serde(default)]
    in_stock: u8,
    note: Option<String>,
}

#[test]
fn columns_find_their_fields_by_name() {
    let db = &TestDatabase::new("");
    let item = |id, in_stock| {
        Ok(Item {
            id,
            in_stock,
            note: None,
        })
    };
    for (columns, expected) in [
        ("1 id, 2 inStock, NULL note", item(1, 2)),
        ("NULL note, 2 inStock, 1 id", item(1, 2)),
        ("1 ID, 2 instock, NULL note", item(1, 2)),
        ("1 id, 2 instock", item(1, 2)),
        ("9 ID, 1 id, 2 inStock, NULL note", item(1, 2)),
        (
            "CAST(x'ff' AS text) x, 9 x, 1 id, 2 inStock, NULL note",
            item(1, 2),
        ),
        ("1 id", item(1, 0)),
    ] {
        assert_eq!(
            both(db, &format!("SELECT {columns}")),
            expected,
            "{columns}"
        );
    }

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Strict {
        #[serde(alias = "old")]
        new: i64,
    }
    assert_eq!(both(db, "SELECT 1 old"), Ok(Strict { new: 1 }));
    #[derive(Debug, PartialEq, Deserialize)]
    struct Renamed {
        #[serde(alias = "old")]
        new: Option<i64>,
    }
    for sql in ["SELECT 1 old, 2 x", "SELECT 2 x, 1 new"] {
        assert_eq!(both(db, sql), Ok(Renamed { new: Some(1) }));
    }
    assert_says(
        both::<Renamed>(db, "SELECT 1 x"),
        &["\"new\"", "[\"x\"]", "AS"],
    );
    assert_says(
        both::<Item>(db, "SELECT 1 id, 2 in_stock, NULL note"),
        &[
            "[\"inStock\"] have no column",
            "[\"in_stock\"] have no field",
        ],
    );
    assert_says(
        both::<Strict>(db, "SELECT 1 new, 2 old"),
        &["several columns"],
    );
    assert_says(
        both::<Strict>(db, "SELECT 1 new, 2 x"),
        &["column \"x\" has no field"],
    );

    assert_eq!(both(db, "SELECT 1, 'open'"), Ok((1, State::Open)));
    assert_eq!(both(db, "SELECT 'open'"), Ok(State::Open));
    assert_eq!(both(db, "SELECT 1 v"), Ok(Wrapped(One { v: 1 })));
    assert_eq!(
        both(db, "SELECT 1 a"),
        Ok(BTreeMap::from([("a".to_owned(), 1)]))
    );
    let noon = NaiveDateTime::new(
        NaiveDate::default(),
        NaiveTime::from_hms_opt(12, 0, 0).unwrap(),
    );
    assert_eq!(both(db, "SELECT '1970-01-01 12:00:00'"), Ok(noon.and_utc()));

    let mut rows = db.query("SELECT 'a' v, x'01' w", ()).unwrap();
    let row = rows.next().unwrap().unwrap();
    assert_eq!(row.deserialize::<One<&str>>().unwrap().v, "a");
    assert_eq!(row.deserialize::<(&str, &[u8])>().unwrap(), ("a", &[1][..]));
}

#[test]
fn an_error_names_the_field_and_the_column() {
    let db = &TestDatabase::new("");
    for (columns, message) in [
        (
            "1 id, 300 INSTOCK",
            "field \"inStock\": column 1 (\"INSTOCK\"): 300 does not fit u8",
        ),
        (
            "NULL id, 2 inStock, 'a' note",
            "field \"id\": column 0 (\"id\"): the value is null",
        ),
        (
            "1 key",
            "field \"id\": there is no such column: the row has [\"key\"]",
        ),
        ("1 id, 2 id", "field \"id\": several columns are for it"),
    ] {
        assert_says(both::<Item>(db, &format!("SELECT {columns}")), &[message]);
    }
    assert_says(
        both::<One<State>>(db, "SELECT 'x' v"),
        &["field \"v\": column 0", "\"open\""],
    );
    assert_says(
        both::<One<Item>>(db, "SELECT '{}' v"),
        &["field \"v\": column 0", "`id`"],
    );
    assert_says(
        both::<One<[u8; 1]>>(db, "SELECT x'0102' v"),
        &["field \"v\": column 0"],
    );
    assert_says(
        both::<(i8, i8)>(db, "SELECT 1, 2, 3"),
        &["3 columns, not 2"],
    );
    assert_says(both::<i8>(db, "SELECT 1, 2"), &["2 columns, not 1"]);
    assert_says(
        both::<BTreeMap<String, i8>>(db, "SELECT 1 a, 2 a"),
        &["several columns"],
    );

    let later = db.query("SELECT 1 v UNION ALL SELECT 'a'", ()).unwrap();
    let later = later.deserialize::<One<i8>>().nth(1).unwrap();
    assert_says(later, &["field \"v\": column 0 (\"v\")"]);
    db.exec("CREATE TABLE t (n)", ()).unwrap();
    let written = db
        .query("INSERT INTO t VALUES (1) RETURNING n", ())
        .unwrap();
    let error = written.deserialize::<Item>().next().unwrap().unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Conversion, Outcome::Unknown)
    );
}

/// As `Local` in Berlin's summer, whatever this machine's zone is.
#[derive(Clone)]
struct Summer;

impl TimeZone for Summer {
    type Offset = FixedOffset;

    fn from_offset(_: &FixedOffset) -> Self {
        Summer
    }

    fn offset_from_local_date(&self, date: &NaiveDate) -> LocalResult<FixedOffset> {
        LocalResult::Single(self.offset_from_utc_date(date))
    }

    fn offset_from_local_datetime(&self, time: &NaiveDateTime) -> LocalResult<FixedOffset> {
        self.offset_from_local_date(&time.date())
    }

    fn offset_from_utc_date(&self, _: &NaiveDate) -> FixedOffset {
        FixedOffset::east_opt(7200).unwrap()
    }

    fn offset_from_utc_datetime(&self, time: &NaiveDateTime) -> FixedOffset {
        self.offset_from_utc_date(&time.date())
    }
}

#[test]
fn a_time_of_any_zone_is_stored_in_utc() {
    let db = TestDatabase::new("");
    let at = Summer.timestamp_opt(1_720_000_000, 0).unwrap();
    let sql = "SELECT :v || ''";
    let texts: [String; 4] = [
        db.query_row(sql, (&at,)).unwrap(),
        db.query_row(sql, Fields(One { v: Some(&at) })).unwrap(),
        db.query_row(sql, (at.fixed_offset(),)).unwrap(),
        db.query_row(
            sql,
            Fields(One {
                v: at.fixed_offset(),
            }),
        )
        .unwrap(),
    ];
    assert_eq!(texts, ["2024-07-03 09:46:40+00:00"; 4]);
}

#[test]
fn the_members_of_a_json_object_are_plain_values() {
    #[derive(Serialize)]
    struct Outer {
        own: serde_json::Value,
        #[serde(flatten)]
        rest: serde_json::Map<String, serde_json::Value>,
    }
    const SHOWN: &str = "SELECT quote(:text) || quote(:none) || quote(:number) || :list";
    let db = TestDatabase::new("");
    let body = serde_json::json!({"text": "ann", "none": null, "number": 1.5, "list": ["a"]});
    let shown: String = db.query_row(SHOWN, Fields(&body)).unwrap();
    assert_eq!(shown, r#"'ann'NULL1.5["a"]"#);
    let outer = Outer {
        own: "ann".into(),
        rest: body.as_object().unwrap().clone(),
    };
    let sql = format!("{SHOWN} || :own");
    let shown: String = db.query_row(&sql, Fields(outer)).unwrap();
    assert_eq!(shown, r#"'ann'NULL1.5["a"]"ann""#);
}

#[test]
fn no_field_is_dropped_in_silence() {
    let db = TestDatabase::new("");
    let item = Fields(Item {
        id: 1,
        in_stock: 2,
        note: None,
    });
    let sql = "SELECT :id + :inStock";
    assert_eq!(db.query_row(sql, item.without(&["note"])).ok(), Some(3));
    assert_says(db.exec(sql, &item), &["note"]);
    assert_says(
        db.exec(sql, item.without(&["nose"])),
        &["no field \"nose\""],
    );
    assert_says(
        db.exec("SELECT :v", Fields(One { v: u64::MAX })),
        &["field \"v\"", "does not fit"],
    );
    let v = vec![Some(One { v: 1.0 }), None, Some(One { v: f32::NAN })];
    assert_says(
        db.exec("SELECT :v", Fields(One { v })),
        &["field \"v\"", "NaN"],
    );
    assert_says(db.exec("SELECT ?", Fields((1,))), &["needs a struct"]);
}

#[test]
fn a_map_has_the_values_of_its_columns() {
    let db = &TestDatabase::new("");
    let table = "CREATE TABLE t (zip TEXT, name TEXT, none TEXT, n INT, ok BOOLEAN, at TIMESTAMP, list JSON)";
    db.exec(table, ()).unwrap();
    let mut body = json!({"zip": "12345", "name": "[1]", "none": null, "n": 1, "ok": true, "at": "2024-03-01T10:00:00Z", "list": [1]});
    let insert = "INSERT INTO t VALUES (:zip, :name, :none, :n, :ok, :at, :list)";
    db.exec(insert, Fields(&body)).unwrap();
    if !db.has_own_engine() {
        // A stock server does not send the declared type.
        body["list"] = json!("[1]");
    }
    let Fields::<serde_json::Map<_, _>>(read) = db.query_row("SELECT * FROM t", ()).unwrap();
    assert_eq!(Some(&read), body.as_object());
    let infinite = both::<BTreeMap<String, serde_json::Value>>(db, "SELECT 1e999 x");
    assert_says(infinite, &["field \"x\""]);
}

#[test]
fn a_skipped_field_is_null_only_if_the_program_says_so() {
    #[derive(Serialize)]
    struct Sparse {
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<i64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<i64>,
    }
    #[derive(Serialize)]
    struct Flat<'a> {
        #[serde(flatten)]
        inner: &'a Sparse,
    }
    let db = TestDatabase::new("");
    for (id, note) in [(None, None), (Some(1), None), (None, Some(2))] {
        let (sql, inner) = ("SELECT :note", &Sparse { id, note });
        let (own, flat) = (Fields(inner), Fields(Flat { inner }));
        let read = db.query_row(sql, own.without(&["id"]).or_null(&["note"]));
        assert_eq!(read.ok(), Some(note));
        let read = db.query_row(sql, flat.without(&["id"]).or_null(&["note"]));
        assert_eq!(read.ok(), Some(note));
        if note.is_none() {
            let unsaid = db.exec(sql, own.without(&["id"]));
            assert_says(
                unsaid,
                &["field \"note\"", "skip_serializing_if", "or_null"],
            );
        }
    }
}

#[test]
fn a_shape_that_hides_a_type_is_refused() {
    #[derive(Serialize)]
    struct Seconds {
        #[serde(with = "chrono::serde::ts_seconds_option")]
        v: Option<DateTime<Utc>>,
    }
    #[derive(Serialize)]
    struct Mail {
        #[serde(with = "time::serde::rfc2822")]
        v: time::OffsetDateTime,
    }
    /// As `Decimal` with the feature `serde-float`.
    struct Rounded(Decimal);
    impl Serialize for Rounded {
        fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.serialize_f64(self.0.try_into().unwrap())
        }
    }
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(untagged)]
    enum Setting {
        List(Vec<i64>),
        Text(String),
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct Joined {
        #[serde(flatten)]
        other: Option<One<bool>>,
    }
    fn write(db: &Pool, v: impl Serialize) -> quorate::Result<u64> {
        db.execute("SELECT :v", Fields(One { v }))
    }
    let db = &TestDatabase::new("");
    let epoch = time::OffsetDateTime::UNIX_EPOCH;
    let v = Some(DateTime::UNIX_EPOCH);
    let with = ["field \"v\"", "serde(with)"];
    assert_says(db.exec("SELECT :v", Fields(Seconds { v })), &with);
    assert_says(db.exec("SELECT :v", Fields(Mail { v: epoch })), &with);
    let transparent = ["field \"v\"", "serde(transparent)"];
    assert_says(write(db, Clear(epoch)), &transparent);
    assert_says(write(db, Clear([1_u8, 2])), &transparent);
    assert_says(write(db, Clear(json!("12"))), &transparent);
    assert_says(write(db, Rounded(Decimal::ONE)), &transparent);
    let untagged = both::<One<Setting>>(db, "SELECT '[1]' v");
    assert_says(untagged, &["field \"v\"", "untagged"]);
    assert_says(
        both::<Joined>(db, "SELECT 1 v"),
        &["field \"v\"", "flatten"],
    );
    assert_says(
        both::<Tagged>(db, "SELECT 'Circle' kind, 1 radius"),
        &["tagged"],
    );
    assert_says(
        both::<One<Vec<i64>>>(db, "SELECT x'5b5d' v"),
        &["field \"v\""],
    );
}
