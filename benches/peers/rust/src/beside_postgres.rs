//! PostgreSQL, compared with libpq, and with the crate `postgres` with `r2d2`.

use postgres::binary_copy::BinaryCopyInWriter;
use postgres::fallible_iterator::FallibleIterator;
use postgres::types::{ToSql, Type};
use postgres::{Client, NoTls, Statement};
use quorate::Pool;
use r2d2::PooledConnection;
use r2d2_postgres::PostgresConnectionManager;

use crate::harness::items::check;
use crate::measure::Contender;
use crate::ours::{Ours, Statements};
use crate::tables::{self, BLOB_OF, BULK, INSERT, POINT, SCAN, UPDATE, WIDE};
use crate::work::{BATCH, BLOB, Driver, Sizes, Work, bulk_rows, id};
use crate::{address, libpq};

/// The maximum number of connections in a pool, for any number of threads.
const CONNECTIONS: u32 = 16;

type Manager = PostgresConnectionManager<NoTls>;

pub(crate) fn run(url: &str, sizes: Sizes, mut measure: impl FnMut(Work, &[Contender<'_>])) {
    let ours = Pool::open(&format!("{url}?pool_max_conns={CONNECTIONS}")).unwrap();
    for statement in tables::statements(true, sizes) {
        ours.exec(statement, ()).unwrap();
    }
    let statements = Statements::new(true);
    // By default, r2d2 checks a connection before each use, which no other driver does here.
    let theirs = r2d2::Pool::builder()
        .max_size(CONNECTIONS)
        .test_on_check_out(false);
    let theirs = theirs
        .build(Manager::new(url.parse().unwrap(), NoTls))
        .unwrap();
    let contenders = [
        Contender::ours(|| Ours::new(url, &ours, &statements, sizes)),
        Contender {
            name: "postgres 0.19, r2d2".into(),
            is_ours: false,
            open: Box::new(|| Box::new(Theirs::new(url, &theirs, sizes))),
            // It cannot send statements ahead, so it has no batch.
            works: &[
                Work::Point,
                Work::Held,
                Work::Insert,
                Work::Transaction,
                Work::Bulk,
                Work::Columns,
                Work::Scan,
                Work::Wide,
                Work::Blob,
                Work::First,
            ],
            is_shared: true,
        },
        Contender {
            name: "libpq".into(),
            is_ours: false,
            open: Box::new(|| Box::new(Libpq::new(url, sizes))),
            works: &[Work::Held, Work::Batch, Work::Scan],
            is_shared: false,
        },
    ];
    for work in Work::ALL {
        measure(work, &contenders);
    }
}

struct Theirs<'a> {
    url: &'a str,
    pool: &'a r2d2::Pool<Manager>,
    sizes: Sizes,
    /// Created when a work needs them.
    held: Option<Held>,
    rows: Vec<(i64, f64, String)>,
}

/// A connection with its prepared statements.
struct Held {
    client: PooledConnection<Manager>,
    point: Statement,
    update: Statement,
}

impl<'a> Theirs<'a> {
    fn new(url: &'a str, pool: &'a r2d2::Pool<Manager>, sizes: Sizes) -> Theirs<'a> {
        Theirs {
            url,
            pool,
            sizes,
            held: None,
            rows: Vec::new(),
        }
    }

    fn held(&mut self) -> &mut Held {
        self.held.get_or_insert_with(|| {
            let mut client = self.pool.get().unwrap();
            let point = client.prepare(POINT).unwrap();
            let update = client.prepare(UPDATE).unwrap();
            Held {
                client,
                point,
                update,
            }
        })
    }

    fn rows(&mut self) {
        if self.rows.is_empty() {
            self.rows = bulk_rows(self.sizes.bulk);
        }
    }

    fn bulk(&mut self) {
        self.rows();
        let mut client = self.pool.get().unwrap();
        let mut tx = client.transaction().unwrap();
        let insert = tx.prepare(BULK).unwrap();
        for (id, price, name) in &self.rows {
            assert_eq!(tx.execute(&insert, &[id, price, name]).unwrap(), 1);
        }
        tx.commit().unwrap();
    }

    fn copy(&mut self) {
        self.rows();
        let mut client = self.pool.get().unwrap();
        let sink = client.copy_in("COPY stock FROM STDIN BINARY").unwrap();
        let mut writer = BinaryCopyInWriter::new(sink, &[Type::INT8, Type::FLOAT8, Type::TEXT]);
        for (id, price, name) in &self.rows {
            writer.write(&[id, price, name]).unwrap();
        }
        assert_eq!(writer.finish().unwrap(), self.rows.len() as u64);
    }

    fn scan(&self) {
        let mut client = self.pool.get().unwrap();
        let mut rows = client.query_typed_raw(SCAN, [(0_i64, Type::INT8)]).unwrap();
        let (mut count, mut sum) = (0, 0.0);
        while let Some(row) = rows.next().unwrap() {
            count += 1;
            sum += row.get::<_, i64>(0) as f64
                + row.get::<_, f64>(1)
                + row.get::<_, &str>(2).len() as f64;
        }
        assert_eq!(count, self.sizes.scan);
        std::hint::black_box(sum);
    }

    fn wide(&self) {
        let mut client = self.pool.get().unwrap();
        let none: [(&(dyn ToSql + Sync), Type); 0] = [];
        let mut rows = client.query_typed_raw(WIDE, none).unwrap();
        let mut sum = 0;
        while let Some(row) = rows.next().unwrap() {
            for column in 0..row.len() {
                sum += row.get::<_, i64>(column);
            }
        }
        assert_eq!(sum, tables::wide_sum());
    }
}

fn point(client: &mut Client, number: usize) {
    let id = id(number);
    let row = client.query_typed_one(POINT, &[(&id, Type::INT8)]).unwrap();
    check(id, row.get(0), row.get(1), row.get::<_, String>(2).len());
}

impl Driver for Theirs<'_> {
    fn run(&mut self, work: Work, number: usize) {
        match work {
            Work::Point => point(&mut self.pool.get().unwrap(), number),
            Work::Held => {
                let id = id(number);
                let Held { client, point, .. } = self.held();
                let row = client.query_one(point, &[&id]).unwrap();
                check(id, row.get(0), row.get(1), row.get::<_, String>(2).len());
            }
            Work::Insert => {
                let mut client = self.pool.get().unwrap();
                client
                    .execute_typed(INSERT, &[(&(number as i64), Type::INT8)])
                    .unwrap();
            }
            Work::Transaction => {
                let Held { client, update, .. } = self.held();
                let mut tx = client.transaction().unwrap();
                for (account, change) in [(number, -1_i64), (number + 1, 1)] {
                    let changed = tx.execute(update, &[&change, &(account as i64 % 100 + 1)]);
                    assert_eq!(changed.unwrap(), 1);
                }
                tx.commit().unwrap();
            }
            Work::Batch | Work::Reads | Work::Order | Work::Log => {
                unreachable!("it is not in its list")
            }
            Work::Bulk => self.bulk(),
            Work::Columns => self.copy(),
            Work::Scan => self.scan(),
            Work::Wide => self.wide(),
            Work::Blob => {
                let mut client = self.pool.get().unwrap();
                let row = client
                    .query_typed_one(BLOB_OF, &[(&1_i64, Type::INT8)])
                    .unwrap();
                assert_eq!(row.get::<_, &[u8]>(0).len(), BLOB);
            }
            Work::First => point(&mut Client::connect(self.url, NoTls).unwrap(), number),
        }
    }
}

struct Libpq {
    client: libpq::Client,
    point: libpq::Prepared,
    scan: libpq::Prepared,
    /// A connection in pipeline mode, which only the batch uses.
    pipeline: Option<(libpq::Client, libpq::Prepared)>,
    url: String,
    sizes: Sizes,
}

impl Libpq {
    fn new(url: &str, sizes: Sizes) -> Libpq {
        let mut client = open_libpq(url);
        Libpq {
            point: client.prepare("point", POINT),
            scan: client.prepare("scan", SCAN),
            client,
            pipeline: None,
            url: url.into(),
            sizes,
        }
    }
}

pub(crate) fn open_libpq(url: &str) -> libpq::Client {
    let (host, port) = address(url).rsplit_once(':').unwrap();
    libpq::Client::open(host, port.parse().unwrap())
}

impl Driver for Libpq {
    fn run(&mut self, work: Work, number: usize) {
        match work {
            Work::Held => {
                let id = id(number);
                let (found, price, letters) = self.client.point(&self.point, id);
                check(id, found, price, letters);
            }
            Work::Batch => {
                let (client, point) = self.pipeline.get_or_insert_with(|| {
                    let mut client = open_libpq(&self.url);
                    let point = client.prepare("point", POINT);
                    client.enter_pipeline();
                    (client, point)
                });
                let ids: Vec<_> = (number..number + BATCH).map(id).collect();
                client.pipeline(point, &ids, |id, (found, price, letters)| {
                    check(id, found, price, letters);
                });
            }
            Work::Scan => assert_eq!(self.client.scan(&self.scan, 0).rows, self.sizes.scan as u64),
            _ => unreachable!("it is not in its list"),
        }
    }
}
