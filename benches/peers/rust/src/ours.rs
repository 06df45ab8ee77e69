//! This driver, on either database.

use quorate::client::Client;
use quorate::{Batch, Connection, Pool, Statement, TransactionMode};

use crate::harness::items::{Sums, check};
use crate::shop;
use crate::tables::{self, for_sqlite};
use crate::work::{BATCH, BLOB, Driver, Sizes, Work, bulk_rows, id as row_id};

/// The statements, with the placeholders of the database.
pub(crate) struct Statements {
    point: String,
    scan: String,
    blob: String,
    insert: String,
    update: String,
    bulk: String,
}

impl Statements {
    pub(crate) fn new(is_postgres: bool) -> Statements {
        let sql = |text: &str| {
            if is_postgres {
                text.into()
            } else {
                for_sqlite(text)
            }
        };
        Statements {
            point: sql(tables::POINT),
            scan: sql(tables::SCAN),
            blob: sql(tables::BLOB_OF),
            insert: sql(tables::INSERT),
            update: sql(tables::UPDATE),
            bulk: sql(tables::BULK),
        }
    }
}

pub(crate) struct Ours<'a> {
    url: &'a str,
    pool: &'a Pool,
    statements: &'a Statements,
    sizes: Sizes,
    /// Created when a work needs them.
    held: Option<(Connection, Statement)>,
    rows: Vec<(i64, f64, String)>,
    columns: (Vec<i64>, Vec<f64>, Vec<String>),
}

impl<'a> Ours<'a> {
    pub(crate) fn new(
        url: &'a str,
        pool: &'a Pool,
        statements: &'a Statements,
        sizes: Sizes,
    ) -> Ours<'a> {
        Ours {
            url,
            pool,
            statements,
            sizes,
            held: None,
            rows: Vec::new(),
            columns: Default::default(),
        }
    }

    fn held(&mut self) -> &mut (Connection, Statement) {
        self.held.get_or_insert_with(|| {
            let mut connection = self.pool.acquire().unwrap();
            let statement = connection.prepare(&*self.statements.point).unwrap();
            (connection, statement)
        })
    }

    fn batch(&mut self, number: usize) {
        let mut batch = Batch::new();
        for index in number..number + BATCH {
            batch
                .queue(&*self.statements.point, [row_id(index)])
                .unwrap();
        }
        let mut results = self.held().0.send_batch(&batch).unwrap();
        for index in number..number + BATCH {
            let (found, price, name): (i64, f64, String) = results.query_row().unwrap();
            check(row_id(index), found, price, name.len());
        }
    }

    fn bulk(&mut self) {
        if self.rows.is_empty() {
            self.rows = bulk_rows(self.sizes.bulk);
        }
        let changed = self.pool.transaction(TransactionMode::Immediate, |tx| {
            tx.exec_many(&self.statements.bulk, &self.rows)
        });
        assert_eq!(changed.unwrap(), self.rows.len() as u64);
    }

    fn columns(&mut self) {
        if self.columns.0.is_empty() {
            for (id, price, name) in bulk_rows(self.sizes.bulk) {
                self.columns.0.push(id);
                self.columns.1.push(price);
                self.columns.2.push(name);
            }
        }
        let (ids, prices, names) = &self.columns;
        let mut client = Client::new(self.pool.acquire().unwrap());
        let changed = client.execute(tables::COLUMNS_OF, &[ids, prices, names]);
        assert_eq!(changed.unwrap(), ids.len() as u64);
    }

    fn wide(&self) {
        let mut rows = self.pool.query(tables::WIDE, ()).unwrap();
        let mut sum = 0;
        while let Some(row) = rows.next().unwrap() {
            for column in 0..row.len() {
                sum += row.get::<i64>(column).unwrap();
            }
        }
        assert_eq!(sum, tables::wide_sum());
    }
}

impl Driver for Ours<'_> {
    fn run(&mut self, work: Work, number: usize) {
        let statements = self.statements;
        let point = |pool: &Pool| {
            let id = row_id(number);
            let (found, price, name): (i64, f64, String) =
                pool.query_row(&statements.point, [id]).unwrap();
            check(id, found, price, name.len());
        };
        match work {
            Work::Point => point(self.pool),
            Work::Held => {
                let id = row_id(number);
                let (connection, statement) = self.held();
                let (found, price, name): (i64, f64, String) =
                    connection.query_row(&*statement, [id]).unwrap();
                check(id, found, price, name.len());
            }
            Work::Insert => {
                self.pool.exec(&statements.insert, [number as i64]).unwrap();
            }
            Work::Transaction => {
                let mut tx = self.pool.begin(TransactionMode::Immediate).unwrap();
                for (account, change) in [(number, -1), (number + 1, 1)] {
                    let params = (change, account as i64 % 100 + 1);
                    assert_eq!(tx.execute(&statements.update, params).unwrap(), 1);
                }
                tx.commit().unwrap();
            }
            Work::Reads => shop::reads(self.pool.begin(TransactionMode::Deferred).unwrap(), number),
            Work::Order => {
                shop::order(self.pool.begin(TransactionMode::Immediate).unwrap(), number)
            }
            Work::Log => {
                self.pool.exec(shop::LOG, shop::message(number)).unwrap();
            }
            Work::Batch => self.batch(number),
            Work::Bulk => self.bulk(),
            Work::Columns => self.columns(),
            Work::Scan => {
                let sums = Sums::read(self.pool, &statements.scan, 0).unwrap();
                assert_eq!(sums.rows, self.sizes.scan as u64);
            }
            Work::Wide => self.wide(),
            Work::Blob => {
                let mut rows = self.pool.query(&statements.blob, [1]).unwrap();
                let row = rows.next().unwrap().unwrap();
                assert_eq!(row.get::<&[u8]>(0).unwrap().len(), BLOB);
            }
            Work::First => point(&Pool::open(self.url).unwrap()),
        }
    }
}
