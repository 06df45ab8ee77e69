//! Each work at its usual size and at ten times that. Time and memory must not grow faster than the work.

use std::process::Command;
use std::time::{Duration, Instant};

use quorate::{Batch, Pool, TransactionMode};

use crate::harness::items::Sums;
use crate::measure::cpu_time;
use crate::memory;
use crate::tables::{BULK, INSERT, POINT, UPDATE, for_sqlite, statements};
use crate::work::{COLUMNS, Sizes, id};

/// Rounds begin until this much time has passed. There is at least one.
const TIME: Duration = Duration::from_secs(2);
const QUICK_TIME: Duration = Duration::from_millis(200);

const TIMES: usize = 10;

/// The number of rows in the result of a query with many columns.
const WIDE_ROWS: i64 = 1000;

/// The works and their usual sizes. `--quick` uses a tenth of the large ones.
const WORKS: [(&str, usize); 9] = [
    ("point SELECTs", 2000),
    ("INSERTs", 200),
    ("transactions of two UPDATEs", 100),
    ("new connections, one after the other", 20),
    ("columns of a query", COLUMNS),
    ("a batch of so many point SELECTs", 100),
    ("rows of a bulk INSERT", 100_000),
    ("rows of a scan", 1_000_000),
    ("bytes of a blob", 1 << 20),
];
const LARGE: usize = 200;
/// dqlite can crash on a result of 33 or more columns (docs/old-servers.md).
const DQLITE_COLUMNS: usize = 3;

/// Measures all works, each in its own process: memory that one leaves in the allocator would hide another's.
pub(crate) fn measure_all(database: &str, url: &str, quick: bool) {
    let pool = Pool::open(url).unwrap();
    for statement in statements(database == "postgres", Sizes::QUICK) {
        pool.exec(statement, ()).unwrap();
    }
    drop(pool);
    for (work, usual) in WORKS {
        let usual = match work {
            "columns of a query" if database == "dqlite" => DQLITE_COLUMNS,
            _ if quick && usual >= LARGE => usual / 10,
            _ => usual,
        };
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([&format!("--{database}"), url, "--growth", work]);
        command.args(["--size", &usual.to_string()]);
        let status = command.args(quick.then_some("--quick")).status();
        assert!(status.unwrap().success(), "{database}, {work}, {usual}");
    }
}

/// Prints the cost of one work at ten times a size, relative to ten times the work at that size: the median ratios of
/// the rounds, and the peak memory of both.
pub(crate) fn measure(database: &str, url: &str, work: &str, size: usize, quick: bool) {
    // The largest insert takes longer than the default time limit of a call.
    let url = format!("{url}?timeout=300s");
    let usual = work_of(&url, database == "postgres", work, size);
    let large = work_of(&url, database == "postgres", work, size * TIMES);
    memory::forget_peak();
    let before = memory::peak();
    let [small_bytes, large_bytes] = [&usual, &large].map(|run| {
        run();
        memory::peak() - before
    });
    let (mut wall, mut cpu) = (Vec::new(), Vec::new());
    let begun = Instant::now();
    while wall.is_empty() || begun.elapsed() < if quick { QUICK_TIME } else { TIME } {
        let one_by_one = cost(|| (0..TIMES).for_each(|_| usual()));
        let together = cost(&large);
        wall.push(together.0.as_secs_f64() / one_by_one.0.as_secs_f64());
        cpu.push(together.1.as_secs_f64() / one_by_one.1.as_secs_f64());
    }
    println!(
        r#"{{"figure":"growth","database":"{database}","work":"{work}","size":{size},"wall":{:.3},"cpu":{:.3},"bytes":[{small_bytes},{large_bytes}]}}"#,
        median(wall),
        median(cpu),
    );
}

/// Returns the elapsed time, and the CPU time of this process.
fn cost(run: impl Fn()) -> (Duration, Duration) {
    let (begun, used) = (Instant::now(), cpu_time());
    run();
    (begun.elapsed(), cpu_time() - used)
}

fn median(mut numbers: Vec<f64>) -> f64 {
    numbers.sort_by(f64::total_cmp);
    numbers[numbers.len() / 2]
}

/// Returns a function that does the work. Its pool already has a connection.
fn work_of<'a>(url: &'a str, is_postgres: bool, work: &str, size: usize) -> Box<dyn Fn() + 'a> {
    let pool = Pool::open(url).unwrap();
    pool.ping().unwrap();
    let sql = move |text: &str| {
        if is_postgres {
            text.into()
        } else {
            for_sqlite(text)
        }
    };
    match work {
        "point SELECTs" => {
            let point = sql(POINT);
            Box::new(move || {
                for number in 0..size {
                    pool.query_row::<(i64, f64, String)>(&point, [id(number)])
                        .unwrap();
                }
            })
        }
        "INSERTs" => {
            let insert = sql(INSERT);
            Box::new(move || {
                for number in 0..size as i64 {
                    pool.exec(&insert, [number]).unwrap();
                }
            })
        }
        "transactions of two UPDATEs" => {
            let update = sql(UPDATE);
            Box::new(move || {
                for _ in 0..size {
                    let mut tx = pool.begin(TransactionMode::Immediate).unwrap();
                    tx.exec(&update, (-1, 1)).unwrap();
                    tx.exec(&update, (1, 2)).unwrap();
                    tx.commit().unwrap();
                }
            })
        }
        "new connections, one after the other" => Box::new(move || {
            for _ in 0..size {
                Pool::open(url).unwrap().ping().unwrap();
            }
        }),
        "columns of a query" => {
            let columns: String = (0..size).map(|column| format!(", n + {column}")).collect();
            let query = format!("SELECT n{columns} FROM {}", numbers(is_postgres));
            Box::new(move || {
                let mut rows = pool.query(sql(&query), [WIDE_ROWS]).unwrap();
                while let Some(row) = rows.next().unwrap() {
                    assert_eq!(
                        row.get::<i64>(size).unwrap(),
                        row.get::<i64>(0).unwrap() + size as i64 - 1
                    );
                }
            })
        }
        "a batch of so many point SELECTs" => {
            let point = sql(POINT);
            Box::new(move || {
                let mut batch = Batch::new();
                for number in 0..size {
                    batch.queue(&*point, [id(number)]).unwrap();
                }
                let mut results = pool.send_batch(&batch).unwrap();
                for _ in 0..size {
                    results.query_row::<(i64, f64, String)>().unwrap();
                }
            })
        }
        "rows of a bulk INSERT" => {
            let bulk = sql(BULK);
            Box::new(move || {
                pool.exec("DELETE FROM stock", ()).unwrap();
                // Created one by one, so that only the driver's memory counts.
                let row = |id: i64| (id, id as f64 / 4.0, format!("item {id}"));
                let done = pool.transaction(TransactionMode::Immediate, |tx| {
                    tx.exec_many(&bulk, (1..=size as i64).map(row))
                });
                assert_eq!(done.unwrap(), size as u64);
            })
        }
        "rows of a scan" => {
            let price = if is_postgres {
                "n / 4.0::float8"
            } else {
                "n / 4.0"
            };
            let query = format!(
                "SELECT n, {price}, 'item ' || n FROM {}",
                numbers(is_postgres)
            );
            Box::new(move || {
                let sums = Sums::read(&pool, &sql(&query), size as i64).unwrap();
                assert_eq!(sums.rows, size as u64);
            })
        }
        "bytes of a blob" => {
            let query = if is_postgres {
                "SELECT decode(repeat('00', $1::integer), 'hex')"
            } else {
                "SELECT zeroblob(?1)"
            };
            Box::new(move || {
                let mut rows = pool.query(query, [size as i32]).unwrap();
                let row = rows.next().unwrap().unwrap();
                assert_eq!(row.get::<&[u8]>(0).unwrap().len(), size);
            })
        }
        _ => panic!("unknown work {work}"),
    }
}

/// Returns a query for the numbers from 1 to the parameter, which the server makes as they are read.
fn numbers(is_postgres: bool) -> &'static str {
    if is_postgres {
        "(SELECT generate_series(1, $1::bigint) AS n) AS numbers"
    } else {
        "(WITH RECURSIVE number(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM number WHERE n < $1) SELECT n FROM number)"
    }
}
