//! dqlite, compared with a loop over a socket that knows its few statements, and with SQLite on a local file, which
//! has no network and one copy.

use quorate::Pool;
use rusqlite::{Connection, TransactionBehavior};

use crate::address;
use crate::client::{Client, Prepared};
use crate::harness::items::{Sums, check};
use crate::measure::Contender;
use crate::ours::{Ours, Statements};
use crate::shop;
use crate::tables::{self, for_sqlite};
use crate::work::{BATCH, BLOB, Driver, Sizes, Work, bulk_rows, id};

pub(crate) fn run(
    url: &str,
    has_port: bool,
    sizes: Sizes,
    mut measure: impl FnMut(Work, &[Contender<'_>]),
) {
    let ours = Pool::open(url).unwrap();
    for statement in tables::statements(false, sizes) {
        ours.exec(statement, ()).unwrap();
    }
    let statements = Statements::new(false);
    let file = LocalFile::new();
    let floor = file.open();
    for statement in tables::statements(false, sizes) {
        floor.execute(&statement, ()).unwrap();
    }
    ours.exec(shop::TABLES, ()).unwrap();
    floor.execute_batch(shop::TABLES).unwrap();
    let contenders = [
        Contender::ours(|| Ours::new(url, &ours, &statements, sizes)),
        Contender {
            name: "raw socket loop".into(),
            is_ours: false,
            open: Box::new(|| Box::new(Raw::new(url, sizes))),
            works: match has_port {
                true => &[Work::Held, Work::Insert, Work::Batch, Work::Scan],
                false => &[],
            },
            is_shared: false,
        },
        Contender {
            name: format!("rusqlite, SQLite {} (file)", rusqlite::version()),
            is_ours: false,
            open: Box::new(|| Box::new(Floor::new(&file, sizes))),
            works: &[
                Work::Point,
                Work::Insert,
                Work::Transaction,
                Work::Reads,
                Work::Order,
                Work::Log,
                Work::Bulk,
                Work::Scan,
                Work::Wide,
                Work::Blob,
                Work::First,
            ],
            is_shared: false,
        },
    ];
    for work in Work::ALL {
        measure(work, &contenders);
    }
}

struct Raw {
    client: Client,
    point: Prepared,
    scan: Prepared,
    insert: Prepared,
    sizes: Sizes,
}

impl Raw {
    fn new(url: &str, sizes: Sizes) -> Raw {
        let mut client = Client::open(address(url), url.rsplit('/').next().unwrap_or_default());
        Raw {
            point: client.prepare_query(&for_sqlite(tables::POINT)),
            scan: client.prepare_query(&for_sqlite(tables::SCAN)),
            insert: client.prepare_exec(&for_sqlite(tables::INSERT)),
            client,
            sizes,
        }
    }
}

impl Driver for Raw {
    fn run(&mut self, work: Work, number: usize) {
        match work {
            Work::Held => {
                let id = id(number);
                let (found, price, letters) = self.client.point(&mut self.point, id);
                check(id, found, price, letters);
            }
            Work::Insert => assert_eq!(self.client.exec(&mut self.insert, number as i64), 1),
            Work::Batch => {
                let ids: Vec<_> = (number..number + BATCH).map(id).collect();
                let taken = |id, (found, price, letters)| check(id, found, price, letters);
                self.client.points(&mut self.point, &ids, taken);
            }
            Work::Scan => {
                let sums = self.client.scan(&mut self.scan, 0);
                assert_eq!(sums.rows, self.sizes.scan as u64);
            }
            _ => unreachable!("it is not in its list"),
        }
    }
}

/// A database in a temporary directory, which is removed on drop.
struct LocalFile(tempfile::TempDir);

impl LocalFile {
    fn new() -> LocalFile {
        LocalFile(tempfile::tempdir().unwrap())
    }

    fn open(&self) -> Connection {
        let connection = Connection::open(self.0.path().join("floor.db")).unwrap();
        connection
            .pragma_update(None, "journal_mode", "WAL")
            .unwrap();
        connection
            .pragma_update(None, "synchronous", "FULL")
            .unwrap();
        connection
    }
}

struct Floor<'a> {
    file: &'a LocalFile,
    connection: Connection,
    sizes: Sizes,
    rows: Vec<(i64, f64, String)>,
}

impl<'a> Floor<'a> {
    fn new(file: &'a LocalFile, sizes: Sizes) -> Floor<'a> {
        Floor {
            connection: file.open(),
            file,
            sizes,
            rows: Vec::new(),
        }
    }

    fn bulk(&mut self) {
        if self.rows.is_empty() {
            self.rows = bulk_rows(self.sizes.bulk);
        }
        let tx = self.connection.transaction().unwrap();
        let mut statement = tx.prepare_cached(&for_sqlite(tables::BULK)).unwrap();
        for row in &self.rows {
            statement.execute((row.0, row.1, &row.2)).unwrap();
        }
        drop(statement);
        tx.commit().unwrap();
    }

    fn scan(&self) {
        let mut statement = self
            .connection
            .prepare_cached(&for_sqlite(tables::SCAN))
            .unwrap();
        let mut rows = statement.query([0]).unwrap();
        let mut sums = Sums::default();
        while let Some(row) = rows.next().unwrap() {
            sums.rows += 1;
            sums.ids += row.get::<_, i64>(0).unwrap();
            sums.prices += row.get::<_, f64>(1).unwrap();
            sums.letters += row.get_ref(2).unwrap().as_str().unwrap().len();
        }
        assert_eq!(sums.rows, self.sizes.scan as u64);
    }

    fn wide(&self) {
        let mut statement = self.connection.prepare_cached(tables::WIDE).unwrap();
        let columns = statement.column_count();
        let mut rows = statement.query(()).unwrap();
        let mut sum = 0;
        while let Some(row) = rows.next().unwrap() {
            for column in 0..columns {
                sum += row.get::<_, i64>(column).unwrap();
            }
        }
        assert_eq!(sum, tables::wide_sum());
    }
}

fn point(connection: &Connection, number: usize) {
    let id = id(number);
    let mut statement = connection.prepare_cached(tables::POINT).unwrap();
    let (found, price, name): (i64, f64, String) = statement
        .query_row([id], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))
        .unwrap();
    check(id, found, price, name.len());
}

impl Driver for Floor<'_> {
    fn run(&mut self, work: Work, number: usize) {
        match work {
            Work::Point => point(&self.connection, number),
            Work::Insert => {
                let mut statement = self
                    .connection
                    .prepare_cached(&for_sqlite(tables::INSERT))
                    .unwrap();
                statement.execute([number as i64]).unwrap();
            }
            Work::Transaction => {
                let tx = self
                    .connection
                    .transaction_with_behavior(TransactionBehavior::Immediate)
                    .unwrap();
                for (account, change) in [(number, -1), (number + 1, 1)] {
                    let mut update = tx.prepare_cached(&for_sqlite(tables::UPDATE)).unwrap();
                    assert_eq!(
                        update.execute((change, account as i64 % 100 + 1)).unwrap(),
                        1
                    );
                }
                tx.commit().unwrap();
            }
            Work::Reads => shop::reads(self.connection.transaction().unwrap(), number),
            Work::Order => {
                let tx = self
                    .connection
                    .transaction_with_behavior(TransactionBehavior::Immediate);
                shop::order(tx.unwrap(), number);
            }
            Work::Log => {
                let mut statement = self.connection.prepare_cached(shop::LOG).unwrap();
                statement.execute(shop::message(number)).unwrap();
            }
            Work::Bulk => self.bulk(),
            Work::Scan => self.scan(),
            Work::Wide => self.wide(),
            Work::Blob => {
                let mut statement = self
                    .connection
                    .prepare_cached(&for_sqlite(tables::BLOB_OF))
                    .unwrap();
                let length = statement.query_row([1], |row| Ok(row.get_ref(0)?.as_blob()?.len()));
                assert_eq!(length.unwrap(), BLOB);
            }
            Work::First => point(&self.file.open(), number),
            Work::Held | Work::Batch | Work::Columns => unreachable!("it is not in its list"),
        }
    }
}
