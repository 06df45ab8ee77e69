//! The contenders that use the driver.

use quorate::{Batch, Connection, Pool};

use super::items::{Sums, check, ids};
use super::measure::Contender;

/// The number of statements in a batch.
pub(crate) const BATCH: usize = 100;

/// The lookup of a table row by its id.
#[derive(Clone, Copy)]
pub(crate) struct Point {
    pub(crate) sql: &'static str,
    /// The number of rows. The ids are 1 to this number.
    pub(crate) rows: i64,
}

impl Point {
    /// Returns ids from all over the table.
    pub(crate) fn ids(self, count: usize) -> impl Iterator<Item = i64> {
        ids(self.rows, count)
    }

    /// Queries through one connection, which has prepared the statement.
    pub(crate) fn prepared(self, connection: &mut Connection) -> Contender<'_> {
        let statement = connection.prepare(self.sql).unwrap();
        Contender::new("point SELECT: connection.query_row", move |count| {
            for id in self.ids(count) {
                let (found, price, name): (i64, f64, String) =
                    connection.query_row(&statement, [id]).unwrap();
                check(id, found, price, name.len());
            }
        })
    }

    /// Queries through a pool for any database.
    pub(crate) fn pooled<'a>(self, name: &'static str, pool: &'a Pool) -> Contender<'a> {
        Contender::new(name, move |count| {
            for id in self.ids(count) {
                let (found, price, name): (i64, f64, String) =
                    pool.query_row(self.sql, [id]).unwrap();
                check(id, found, price, name.len());
            }
        })
    }

    /// Divides the queries among threads that share a pool.
    #[allow(dead_code, reason = "not every benchmark has several callers")]
    pub(crate) fn in_threads<'a>(
        self,
        name: &'static str,
        pool: &'a Pool,
        threads: usize,
    ) -> Contender<'a> {
        Contender::new(name, move |count| {
            let query = || {
                for id in self.ids(count / threads) {
                    let row: (i64, f64, String) = pool.query_row(self.sql, [id]).unwrap();
                    check(id, row.0, row.1, row.2.len());
                }
            };
            std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(query))));
        })
    }

    /// Queries one by one, for comparison with a batch.
    pub(crate) fn one_by_one(self, connection: &mut Connection) -> Contender<'_> {
        Contender::new("100 point SELECTs, each: one by one", move |count| {
            for id in self.ids(count) {
                let row: (i64, f64, String) = connection.query_row(self.sql, [id]).unwrap();
                check(id, row.0, row.1, row.2.len());
            }
        })
    }

    /// Queries in batches of [`BATCH`].
    pub(crate) fn batched(self, connection: &mut Connection) -> Contender<'_> {
        Contender::new("100 point SELECTs, each: in a batch", move |count| {
            for chunk in self.ids(count).collect::<Vec<_>>().chunks(BATCH) {
                let mut batch = Batch::new();
                for id in chunk {
                    batch.queue(self.sql, [*id]).unwrap();
                }
                let mut results = connection.send_batch(&batch).unwrap();
                for id in chunk {
                    let row: (i64, f64, String) = results.query_row().unwrap();
                    check(*id, row.0, row.1, row.2.len());
                }
            }
        })
    }
}

/// Scans a table of `rows` rows, with a query that has one parameter.
pub(crate) fn scan<'a>(pool: &'a Pool, sql: &'static str, rows: i64) -> Contender<'a> {
    let expected = Sums::of(rows);
    let name = "scan, per row of 3 columns: rows.next, row.get";
    Contender::new(name, move |count| {
        for _ in 0..count / rows as usize {
            assert_eq!(Sums::read(pool, sql, 0).unwrap(), expected);
        }
    })
}
