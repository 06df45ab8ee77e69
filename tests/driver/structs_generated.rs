//! Generated values in fields of each shape: they are stored as a parameter is, are read back, and compare as in Rust.
//!
//! `QUORATE_TEST_SEED` chooses other values.

use std::fmt::Debug;
use std::time::{Duration, SystemTime};

use chrono::{DateTime, FixedOffset, Utc};
use fastrand::Rng;
use quorate::{Database, Fields, FromValue, Pool, ToValue, named_params};
use rust_decimal::Decimal;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use time::{OffsetDateTime, UtcOffset};
use uuid::Uuid;

use crate::servers::{on_dqlite, on_postgres};

const COUNT: usize = 12;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct One<T> {
    v: T,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Newtype<T>(T);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
struct Transparent<T>(T);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Formatted {
    #[serde(with = "time::serde::rfc3339")]
    v: OffsetDateTime,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct OptionalFormatted {
    #[serde(with = "time::serde::rfc3339::option")]
    v: Option<OffsetDateTime>,
}

/// Has a function of `serde(with)` that changes nothing.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Passed<T: Serialize> {
    #[serde(serialize_with = "Serialize::serialize")]
    v: T,
}

trait Plain:
    ToValue + for<'a> FromValue<'a> + Serialize + DeserializeOwned + PartialOrd + Clone + Debug
{
}

impl<T: ToValue + for<'a> FromValue<'a> + Serialize + DeserializeOwned + PartialOrd + Clone + Debug>
    Plain for T
{
}

/// Values for a column of one type.
struct Sample<'p, T> {
    pool: &'p Pool,
    kind: &'p str,
    values: Vec<T>,
}

impl<'p, T: Plain> Sample<'p, T> {
    fn new(pool: &'p Pool, kind: &'p str, mut make: impl FnMut() -> T) -> Self {
        let values = (0..COUNT).map(|_| make()).collect();
        Sample { pool, kind, values }
    }

    fn texts(&self, table: &str) -> Vec<String> {
        let sql = format!("SELECT CAST(v AS text) FROM {table} ORDER BY v, 1");
        let rows = self.pool.query(sql, ()).unwrap();
        rows.typed().map(Result::unwrap).collect()
    }

    /// `shape` puts a value into a struct with the field `v`.
    fn check<S>(&self, shape: impl Fn(T) -> S) -> &Self
    where
        S: Serialize + DeserializeOwned + PartialEq + Debug,
    {
        let (pool, kind) = (self.pool, self.kind);
        let about = format!("{} in {kind}", std::any::type_name::<S>());
        let tables = format!("CREATE TABLE field (v {kind}); CREATE TABLE plain (v {kind})");
        pool.exec(tables, ()).unwrap();
        let mut sorted = self.values.clone();
        sorted.sort_by(|one, other| one.partial_cmp(other).unwrap());
        let mut connection = pool.acquire().unwrap();
        let fields = self.values.iter().map(|v| Fields(shape(v.clone())));
        (connection.exec_many("INSERT INTO field VALUES (:v)", fields)).expect(&about);
        let plain = self.values.iter().map(|v| [("v", v)]);
        (connection.exec_many("INSERT INTO plain VALUES (:v)", plain)).unwrap();
        drop(connection);
        assert_eq!(self.texts("field"), self.texts("plain"), "{about}");

        let rows = || pool.query("SELECT v FROM field ORDER BY v", ()).unwrap();
        let read: Vec<T> = rows().typed().map(Result::unwrap).collect();
        assert_eq!(read, sorted, "{about}");
        let read: Result<Vec<S>, _> = rows().deserialize().collect();
        let expected: Vec<_> = sorted.iter().cloned().map(&shape).collect();
        assert_eq!(read.expect(&about), expected, "{about}");

        type Holds<T> = fn(&T, &T) -> bool;
        let tests: [(&str, Holds<T>); 4] =
            [("=", T::eq), ("<", T::lt), ("<=", T::le), (">", T::gt)];
        for v in self.values.iter().take(4) {
            for (operator, holds) in tests {
                let sql = &format!("SELECT count(*) FROM field WHERE v {operator} :v");
                let counts: [usize; 2] = [
                    pool.query_row(sql, Fields(shape(v.clone()))).unwrap(),
                    pool.query_row(sql, named_params! {"v": v}).unwrap(),
                ];
                let expected = sorted.iter().filter(|one| holds(one, v)).count();
                assert_eq!(counts, [expected; 2], "{about}: {operator} {v:?}");
            }
        }
        pool.exec("DROP TABLE field; DROP TABLE plain", ()).unwrap();
        self
    }

    /// Checks the shapes in which serde shows the type.
    fn visible(&self) -> &Self {
        self.check(|v| One { v }).check(|v| One {
            v: Some(Newtype(Box::new(v))),
        })
    }

    fn hidden(&self) -> &Self {
        self.check(|v| One { v: Transparent(v) })
            .check(|v| Passed { v })
    }
}

/// Returns a time within three hours of the end of Berlin's summer time, in whole microseconds, which PostgreSQL keeps.
fn instant(random: &mut Rng) -> DateTime<Utc> {
    let micros = [0, 500_000, random.u32(..1_000_000)][random.usize(..3)];
    DateTime::from_timestamp(1_729_990_800 + random.i64(-6..6) * 1800, micros * 1000).unwrap()
}

/// In seconds.
fn offset(random: &mut Rng) -> i32 {
    [0, 3600, 7200, -5 * 3600, 19_800, 14 * 3600][random.usize(..6)]
}

fn other_time(random: &mut Rng) -> OffsetDateTime {
    let time = OffsetDateTime::from(SystemTime::from(instant(random)));
    time.to_offset(UtcOffset::from_whole_seconds(offset(random)).unwrap())
}

/// Returns a string that looks like a value of another type.
fn lookalike(random: &mut Rng) -> String {
    match random.u8(..5) {
        0 => instant(random).to_rfc3339(),
        1 => Uuid::from_u128(random.u128(..)).to_string(),
        2 => format!("{:.2}", random.f64() * 200.0),
        3 => format!("[{}]", random.u8(..)),
        _ => random.u16(..).to_string(),
    }
}

fn check_all(url: &str) {
    let seed = std::env::var("QUORATE_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    let (pool, random) = (&Pool::open(url).unwrap(), &mut Rng::with_seed(seed));
    let (text, zoned) = match pool.config().database() {
        Database::Dqlite => ("text", "timestamp"),
        _ => ("text COLLATE \"C\"", "timestamptz"),
    };
    Sample::new(pool, zoned, || instant(random))
        .visible()
        .hidden();
    let fixed = || instant(random).with_timezone(&FixedOffset::east_opt(offset(random)).unwrap());
    Sample::new(pool, zoned, fixed).visible().hidden();
    Sample::new(pool, "timestamp", || instant(random).naive_utc())
        .visible()
        .hidden();
    let system = || SystemTime::UNIX_EPOCH + Duration::from_micros(random.u64(..1 << 51));
    Sample::new(pool, zoned, system).visible().hidden();
    let day = || {
        DateTime::from_timestamp(random.i64(..).rem_euclid(1 << 32), 0)
            .unwrap()
            .date_naive()
    };
    Sample::new(pool, "date", day).visible().hidden();
    Sample::new(pool, zoned, || other_time(random))
        .visible()
        .check(|v| Formatted { v })
        .check(|v| OptionalFormatted { v: Some(v) });
    Sample::new(pool, "date", || other_time(random).date()).visible();
    Sample::new(pool, "uuid", || Uuid::from_u128(random.u128(..)))
        .visible()
        .hidden();
    let decimal = || Decimal::new(random.i64(-99_999_999..99_999_999), random.u32(..7));
    Sample::new(pool, "numeric", decimal).visible().hidden();
    Sample::new(pool, text, || lookalike(random))
        .visible()
        .hidden();
    Sample::new(pool, "bigint", || random.i64(..))
        .visible()
        .check(|v| One { v: Transparent(v) });
    Sample::new(pool, "float8", || random.f64() - 0.5)
        .visible()
        .check(|v| One { v: Transparent(v) });
}

#[test]
fn dqlite_treats_a_field_as_a_parameter() {
    on_dqlite(1, check_all);
}

#[test]
fn postgres_treats_a_field_as_a_parameter() {
    on_postgres(|url| check_all(&format!("{url}placeholders=named")));
}
