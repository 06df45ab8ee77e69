//! What reading rows by serde costs beside `Row::get`, in processor time of the client's thread.
//!
//! `cargo bench --features serde --bench structs -- dqlite://127.0.0.1:9001/app`, with a running node.

use std::hint::black_box;

use chrono::{DateTime, Utc};
use quorate::{Pool, Result, Row, Rows};
use rustix::time::{ClockId, clock_gettime};
use serde::Deserialize;
use serde::de::DeserializeOwned;

const ROWS: u32 = 20_000;
const ROUNDS: usize = 15;

#[derive(Deserialize)]
#[expect(dead_code, reason = "only its making is measured")]
struct Item<Last> {
    id: i64,
    name: String,
    price: f64,
    note: Option<String>,
    last: Last,
}

fn by<I, Last>(row: &Row<'_>, [id, name, price, note, last]: [I; 5]) -> Result<Item<Last>>
where
    I: quorate::ColumnIndex,
    Last: for<'a> quorate::FromValue<'a>,
{
    Ok(Item {
        id: row.get(id)?,
        name: row.get(name)?,
        price: row.get(price)?,
        note: row.get(note)?,
        last: row.get(last)?,
    })
}

fn drain<T>(mut items: impl Iterator<Item = Result<T>>) -> Result<()> {
    items.try_for_each(|item| item.map(|item| drop(black_box(item))))
}

fn nanoseconds() -> f64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as f64 * 1e9 + time.tv_nsec as f64
}

/// Prints the median time of a row for each way, and that divided by the first. The ways take turns.
fn compare<Last>(pool: &Pool, title: &str, last: &str) -> Result<()>
where
    Last: DeserializeOwned + for<'a> quorate::FromValue<'a>,
{
    type Way = fn(Rows<'_>) -> Result<()>;
    const NAMES: [&str; 5] = ["id", "name", "price", "note", "last"];
    let ways: [(&str, Way); 4] = [
        ("get by index", |rows| {
            drain(rows.mapped(|row| by::<_, Last>(row, [0, 1, 2, 3, 4])))
        }),
        ("get by name", |rows| {
            drain(rows.mapped(|row| by::<_, Last>(row, NAMES)))
        }),
        ("Rows::deserialize", |rows| {
            drain(rows.deserialize::<Item<Last>>())
        }),
        ("Row::deserialize", |rows| {
            drain(rows.mapped(|row| row.deserialize::<Item<Last>>()))
        }),
    ];
    let sql = format!(
        "WITH RECURSIVE n (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < {ROWS})
         SELECT id, 'item ' || id AS name, CAST(id AS float8) AS price, NULL AS note, {last} AS last FROM n"
    );
    let mut times = [[0.0; ROUNDS]; 4];
    for round in 0..ROUNDS {
        for ((_, way), times) in ways.iter().zip(&mut times) {
            let start = nanoseconds();
            way(pool.query(&sql, ())?)?;
            times[round] = (nanoseconds() - start) / f64::from(ROWS);
        }
    }
    let medians =
        times.map(|mut times| *times.select_nth_unstable_by(ROUNDS / 2, f64::total_cmp).1);
    for ((name, _), median) in ways.iter().zip(medians) {
        println!(
            "{title}, {name}: {median:.0} ns, {:.2}",
            median / medians[0]
        );
    }
    Ok(())
}

fn main() -> Result<()> {
    let url = std::env::args().nth(1).expect("give a connection string");
    let pool = Pool::open(&url)?;
    compare::<i32>(&pool, "numbers and strings", "id")?;
    let time = "'2024-03-01 10:00:00+00:00'";
    match pool.config().database() {
        quorate::Database::Dqlite => compare::<DateTime<Utc>>(&pool, "with a time", time),
        _ => compare::<DateTime<Utc>>(&pool, "with a time", &format!("{time}::timestamptz")),
    }
}
