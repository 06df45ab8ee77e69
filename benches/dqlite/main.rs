//! The cost of the driver compared with a hand-written loop over a socket, against one real dqlite node.
//!
//! `cargo bench --bench dqlite` takes about a minute, and a few seconds with `-- --quick`. Words select
//! parts of it: `-- point scan batch insert directory consistency`. The table shows the median cost of each contender, the median
//! of the ratios between contenders that ran side by side, and the range that contains this median with a
//! probability of 95 %.
//!
//! This is not a test: a missed goal is printed, and the exit status is 0.

mod client;
#[path = "../harness/mod.rs"]
mod harness;

use quorate_testing as common;

use quorate::Pool;

use client::Client;
use common::cluster::Cluster;
use harness::Arguments;
use harness::driver::{self, Point};
use harness::items::{Sums, check, ids};
use harness::measure::{Contender, Goal, Measure, Table};

const ROWS: i64 = 300_000;
const POINT: Point = Point {
    sql: "SELECT id, price, name FROM item WHERE id = ?",
    rows: ROWS,
};
const SCAN: &str = "SELECT id, price, name FROM item WHERE id > ?";
const INSERT: &str = "INSERT INTO entry (value) VALUES (?)";

struct Bench {
    cluster: Cluster,
    pool: Pool,
    arguments: Arguments,
}

fn main() {
    let bench = Bench::start(Arguments::read());
    bench.arguments.run(
        &bench,
        &[
            ("point", Bench::point),
            ("scan", Bench::scan),
            ("batch", Bench::batch),
            ("insert", Bench::insert),
            ("directory", Bench::directory),
            ("consistency", Bench::consistency),
        ],
    );
}

impl Bench {
    fn start(arguments: Arguments) -> Bench {
        let cluster = Cluster::start(1);
        cluster.leader();
        let pool = Pool::open(&format!("dqlite://{}/bench", cluster.address(0))).unwrap();
        fill(&pool, ROWS);
        Bench {
            cluster,
            pool,
            arguments,
        }
    }

    fn client(&self) -> Client {
        Client::open(self.cluster.address(0), "bench")
    }

    fn point(&self, table: &mut Table) {
        let mut client = self.client();
        let mut prepared = client.prepare_query(POINT.sql);
        let mut connection = self.pool.acquire().unwrap();
        let mut contenders = [
            Contender::new("point SELECT: raw loop", |count| {
                for id in POINT.ids(count) {
                    let (found, price, letters) = client.point(&mut prepared, id);
                    check(id, found, price, letters);
                }
            }),
            POINT.prepared(&mut connection),
            POINT.pooled("point SELECT: pool.query_row", &self.pool),
        ];
        self.arguments.interleave(&mut contenders, 3_000);
        let [raw, connection, pool] = &contenders;
        table.base(raw);
        for driver in [connection, pool] {
            table.beside(raw, driver, Measure::Cpu, Goal::AtMost(1.25));
        }
        table.base(connection);
        table.beside(connection, pool, Measure::Time, Goal::None);
    }

    fn scan(&self, table: &mut Table) {
        let mut client = self.client();
        let mut prepared = client.prepare_query(SCAN);
        let expected = Sums::of(ROWS);
        let mut contenders = [
            Contender::new("scan, per row of 3 columns: raw loop", |count| {
                for _ in 0..count / ROWS as usize {
                    assert_eq!(client.scan(&mut prepared, 0), expected);
                }
            }),
            driver::scan(&self.pool, SCAN, ROWS),
        ];
        self.arguments.interleave_scans(&mut contenders, ROWS);
        let [raw, driver] = &contenders;
        table.base(raw);
        table.beside(raw, driver, Measure::Cpu, Goal::AtMost(3.0));
    }

    fn batch(&self, table: &mut Table) {
        let mut connection = self.pool.acquire().unwrap();
        let mut other = self.pool.acquire().unwrap();
        let mut client = self.client();
        let mut prepared = client.prepare_query(POINT.sql);
        let mut contenders = [
            POINT.one_by_one(&mut connection),
            POINT.batched(&mut other),
            // The most that the node can deliver to such a client.
            Contender::new("100 point SELECTs, each: raw loop, pipelined", |count| {
                for chunk in POINT.ids(count).collect::<Vec<_>>().chunks(driver::BATCH) {
                    client.points(&mut prepared, chunk, |id, (found, price, letters)| {
                        check(id, found, price, letters);
                    });
                }
            }),
        ];
        self.arguments.interleave(&mut contenders, 3_000);
        let [single, batch, raw] = &contenders;
        table.base(single);
        table.beside(single, batch, Measure::Rate, Goal::AtLeast(3.0));
        table.beside(single, raw, Measure::Rate, Goal::None);
    }

    fn insert(&self, table: &mut Table) {
        let mut client = self.client();
        let mut prepared = client.prepare_exec(INSERT);
        let mut contenders = [
            Contender::new("INSERT: raw loop", |count| {
                for id in ids(ROWS, count) {
                    assert_eq!(client.exec(&mut prepared, id), 1);
                }
            }),
            Contender::new("INSERT: pool.exec", |count| {
                for id in ids(ROWS, count) {
                    assert_eq!(self.pool.exec(INSERT, [id]).unwrap().rows_affected, 1);
                }
            }),
        ];
        self.arguments.interleave(&mut contenders, 1_000);
        let [raw, driver] = &contenders;
        table.base(raw);
        table.beside(raw, driver, Measure::Cpu, Goal::None);
    }

    /// The node of a directory in a process of its own, beside one in this process.
    fn directory(&self, table: &mut Table) {
        let point = Point {
            rows: 20_000,
            ..POINT
        };
        let directory = common::TempDir::new();
        let [caller, separate] = ["caller", "separate"].map(|process| {
            let path = directory.path().display();
            let pool = Pool::open(&format!(
                "dqlite://{path}/{process}/bench?node_process={process}"
            ))
            .unwrap();
            fill(&pool, point.rows);
            pool
        });
        let mut contenders = [
            point.pooled("point SELECT: node in this process", &caller),
            point.pooled("point SELECT: node in its own process", &separate),
        ];
        self.arguments.interleave(&mut contenders, 3_000);
        let [caller, separate] = &contenders;
        table.base(caller);
        table.beside(caller, separate, Measure::Time, Goal::AtMost(1.2));
    }

    /// Linearizable reads beside plain ones, in a cluster of three.
    fn consistency(&self, table: &mut Table) {
        let point = Point {
            rows: 20_000,
            ..POINT
        };
        // With the tests' short election timeout, 64 callers on few processors would cost the leader its role.
        let cluster = Cluster::start_with(3, &["--network-latency", "200"]);
        let hosts = cluster.addresses().join(",");
        let [plain, proven] = ["leader", "linearizable"].map(|consistency| {
            let options = format!("consistency={consistency}&pool_max_conns=64");
            Pool::open(&format!("dqlite://{hosts}/bench?{options}")).unwrap()
        });
        fill(&plain, point.rows);
        let mut contenders = [
            point.pooled("point SELECT, 1 caller", &plain),
            point.pooled("point SELECT, 1 caller: linearizable", &proven),
        ];
        self.arguments.interleave(&mut contenders, 1_000);
        table.base(&contenders[0]);
        table.beside(
            &contenders[0],
            &contenders[1],
            Measure::Time,
            Goal::AtMost(1.5),
        );
        let mut contenders = [
            point.in_threads("point SELECT, 64 callers", &plain, 64),
            point.in_threads("point SELECT, 64 callers: linearizable", &proven, 64),
        ];
        self.arguments.interleave(&mut contenders, 6_400);
        table.base(&contenders[0]);
        table.beside(
            &contenders[0],
            &contenders[1],
            Measure::Time,
            Goal::AtMost(1.1),
        );
    }
}

/// Creates the tables, with so many items.
fn fill(pool: &Pool, rows: i64) {
    pool.exec(
        "CREATE TABLE item (id INTEGER PRIMARY KEY, price FLOAT, name TEXT)",
        (),
    )
    .unwrap();
    pool.exec("CREATE TABLE entry (value INTEGER)", ()).unwrap();
    let part = 20_000;
    for begin in (0..rows).step_by(part as usize) {
        pool.exec(
            "INSERT INTO item
                 WITH RECURSIVE number(n) AS
                     (SELECT ?1 UNION ALL SELECT n + 1 FROM number WHERE n < ?2)
                 SELECT n, n / 4.0, 'item ' || n FROM number",
            (begin + 1, (begin + part).min(rows)),
        )
        .unwrap();
    }
}
