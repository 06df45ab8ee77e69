//! A double keeps its fraction after the same text has run with a whole one, although the server's plan would cut it off.

use std::time::Duration;

use crate::common::picodata::{PicodataCluster, Release};
use crate::common::wait_for;
use quorate::{Batch, Pool, named_params};

const CREATE: &str = "CREATE TABLE item (id INTEGER PRIMARY KEY, price DOUBLE, name TEXT)";
const UPDATE: &str = "UPDATE item SET price = $1 WHERE id = $2";

fn start(instances: usize, options: &str) -> (PicodataCluster, Pool) {
    let builder = PicodataCluster::builder().release(Release::V26);
    let cluster = builder.instances(instances).start();
    let pool = Pool::open(&format!("{}?{options}", cluster.url(0))).unwrap();
    (cluster, pool)
}

fn prices(pool: &Pool) -> Vec<f64> {
    let mut rows = pool
        .query("SELECT price, id FROM item ORDER BY id", ())
        .unwrap();
    std::iter::from_fn(|| Some(rows.next().unwrap()?.get(0).unwrap())).collect()
}

#[test]
fn single_statements_and_batches_keep_fractions() {
    for options in ["", "statement_cache=0"] {
        let (_cluster, pool) = start(1, options);
        pool.exec(CREATE, ()).unwrap();
        pool.exec("INSERT INTO item VALUES (1, 0, ''), (2, 2.25, '')", ())
            .unwrap();
        for price in [20.0, 19.99] {
            pool.exec(UPDATE, (price, 1)).unwrap();
        }
        assert_eq!(prices(&pool), [19.99, 2.25]);
        let delete = "DELETE FROM item WHERE price > :least";
        for least in [100.0, 2.5] {
            pool.exec(delete, named_params! {"least": least}).unwrap();
        }
        assert_eq!(prices(&pool), [2.25]);

        let mut batch = Batch::new();
        for step in ["1", "0.5"] {
            let add = "UPDATE item SET price = price + $1";
            batch.queue(add, (step,)).unwrap();
        }
        pool.send_batch(&batch).unwrap().close().unwrap();
        assert_eq!(prices(&pool), [3.75]);
    }
}

#[test]
fn a_global_table_keeps_fractions() {
    let (_cluster, pool) = start(1, "");
    pool.exec(format!("{CREATE} DISTRIBUTED GLOBALLY"), ())
        .unwrap();
    for (id, price) in [(1, 20.0), (2, 19.99)] {
        pool.exec("INSERT INTO item VALUES (?, ?, '')", (id, price))
            .unwrap();
    }
    assert_eq!(prices(&pool), [20.0, 19.99]);
}

#[test]
fn a_whole_double_that_may_be_a_key_chooses_no_bucket() {
    for options in ["", "statement_cache=0"] {
        let (cluster, pool) = start(1, options);
        pool.exec(CREATE, ()).unwrap();
        pool.exec("INSERT INTO item VALUES (1, 20, ''), (2, 19.99, '')", ())
            .unwrap();
        let find = "SELECT id FROM item WHERE price = $1";
        let mut batch = Batch::new();
        for (id, price) in [(1, 20.0), (2, 19.99), (1, 20.0)] {
            assert_eq!(pool.query_row::<i64>(find, (price,)).unwrap(), id);
            batch.queue(find, (price,)).unwrap();
        }
        let mut results = pool.send_batch(&batch).unwrap();
        assert_eq!(
            [(); 3].map(|()| results.query_row::<i64>().unwrap()),
            [1, 2, 1]
        );
        let runs = cluster.counters(0).runs;
        let counts = ["::double + 0", "::double"].map(|end| runs[&format!("{find}{end}")]);
        assert_eq!(counts, [4, 2], "{options}");
    }
}

#[test]
fn the_batch_that_creates_the_table_keeps_fractions() {
    let (_cluster, pool) = start(1, "");
    let mut batch = Batch::new();
    batch.queue(CREATE, ()).unwrap();
    let insert = "INSERT INTO item VALUES (1, 0, ''), (2, 0, '')";
    batch.queue(insert, ()).unwrap();
    batch.queue(UPDATE, (20.0, 1)).unwrap();
    batch.queue(UPDATE, (19.99, 2)).unwrap();
    pool.send_batch(&batch).unwrap().close().unwrap();
    assert_eq!(prices(&pool), [20.0, 19.99]);
}

#[test]
fn gathered_rows_keep_fractions_and_go_to_their_masters() {
    let (cluster, pool) = start(3, "");
    pool.exec(CREATE, ()).unwrap();
    let insert = "INSERT INTO item VALUES ($1, $2, lower($3))";
    let load = |fraction: f64| {
        pool.exec("DELETE FROM item", ()).unwrap();
        let wanted: Vec<_> = (0..64).map(|id| f64::from(id) + fraction).collect();
        let rows = (0..).zip(&wanted).map(|(id, price)| (id, *price, "Name"));
        pool.acquire().unwrap().exec_many(insert, rows).unwrap();
        assert_eq!(prices(&pool), wanted);
    };
    let has_gathered = |index| {
        let mut runs = cluster.counters(index).runs.into_keys();
        runs.any(|text| text.contains("),("))
    };
    wait_for("rows to be gathered", Duration::from_secs(20), || {
        load(0.0);
        (0..3).all(has_gathered).then_some(())
    });
    load(0.25);
}
