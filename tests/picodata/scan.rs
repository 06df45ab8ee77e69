//! The rows of a table page by page, on the stand-in for Picodata.

use std::time::Duration;

use crate::common::picodata::{FEW, Fault, PicodataCluster, Release, USER};
use quorate::{ErrorKind, Pool, Rows};

/// What only the query for a page has.
const PAGE: &str = "quorate_key_0";
const ALL: &str = "SELECT id FROM item";

/// Returns a cluster with the ids 0 to 99, and a pool whose results are limited to 20 rows.
fn start(factor: usize) -> (PicodataCluster, Pool) {
    let builder = PicodataCluster::builder().release(Release::V26_2);
    let cluster = builder.instances(2).replication_factor(factor).start();
    let pool = Pool::open(&format!(
        "{}?options=sql_motion_row_max%3D20",
        cluster.url(0)
    ))
    .unwrap();
    pool.exec("CREATE TABLE item (id INT PRIMARY KEY)", ())
        .unwrap();
    let rows = (0..100).map(|id| [id]);
    pool.acquire()
        .unwrap()
        .exec_many("INSERT INTO item VALUES (?)", rows)
        .unwrap();
    (cluster, pool)
}

fn ids(rows: Rows<'_>) -> impl Iterator<Item = i64> {
    rows.typed::<(i64,)>().map(|row| row.unwrap().0)
}

#[test]
fn rows_follow_a_key_of_several_columns() {
    let (_cluster, pool) = start(1);
    let create =
        "CREATE TABLE \"Odd one\" (n INT, \"B\" TEXT, a INT, c BOOLEAN, PRIMARY KEY (a, \"B\", c))";
    pool.exec(create, ()).unwrap();
    let mut random = fastrand::Rng::with_seed(43);
    let keys = (0..400).map(|_| {
        (
            random.i64(0..9).pow(2) / 20,
            random.u8(..40).to_string(),
            random.bool(),
        )
    });
    let keys = std::collections::BTreeSet::from_iter(keys);
    let rows = (0_i64..)
        .zip(&keys)
        .map(|(n, (a, b, c))| (n, b.as_str(), *a, *c));
    let mut connection = pool.acquire().unwrap();
    connection
        .exec_many("INSERT INTO \"Odd one\" VALUES (?, ?, ?, ?)", rows)
        .unwrap();
    let rows = connection
        .scan("select n from \"Odd one\" where n < ? or n > ?;", [50, 70])
        .unwrap();
    assert!(rows.columns().names().eq(["n"]));
    assert_eq!(
        Vec::from_iter(ids(rows)),
        Vec::from_iter((0..50).chain(71..keys.len() as i64))
    );
}

#[test]
fn rows_that_stay_are_returned_once_while_others_change() {
    let (_cluster, pool) = start(1);
    let mut found = Vec::new();
    for id in ids(pool.scan(ALL, ()).unwrap()) {
        pool.exec("DELETE FROM item WHERE id = ?", [id]).unwrap();
        pool.exec("INSERT INTO item VALUES (?)", [-1 - id]).unwrap();
        found.push(id);
    }
    assert_eq!(found, Vec::from_iter(0..100));
}

#[test]
fn a_page_is_read_again_on_another_instance() {
    let (cluster, pool) = start(2);
    let mut connection = pool.acquire().unwrap();
    let own = usize::from(connection.node() == cluster.address(1));
    let mut found = Vec::new();
    for id in ids(connection.scan(ALL, ()).unwrap()) {
        match id {
            30 => cluster.terminate(own),
            60 => cluster.inject(1 - own, PAGE, Fault::RunAndClose, 2),
            _ => {}
        }
        found.push(id);
    }
    assert_eq!(found, Vec::from_iter(0..100));
}

#[test]
fn a_replicaset_that_is_offline_is_not_left_out() {
    let (cluster, pool) = start(1);
    let mut connection = pool.acquire().unwrap();
    let other = usize::from(connection.node() == cluster.address(0));
    cluster.terminate(other);
    connection.set_timeout(Some(Duration::from_secs(3)));
    let error = connection.scan(ALL, ()).map(drop).unwrap_err();
    assert!(
        error.kind() == ErrorKind::Busy && error.message().contains("no instance online"),
        "{error}"
    );
}

#[test]
fn a_condition_that_skips_too_many_rows_is_applied_by_the_driver() {
    let (cluster, pool) = start(1);
    let text = "sbroad: Reached a limit on max executed vdbe opcodes. Limit: 45000";
    for index in 0..2 {
        cluster.inject(
            index,
            "(id % 40 = 39) ORDER",
            Fault::Refuse("XX000", text.into()),
            1000,
        );
    }
    let rows = pool
        .scan("SELECT id FROM item WHERE id % 40 = 39", ())
        .unwrap();
    assert_eq!(Vec::from_iter(ids(rows)), [39, 79]);
}

#[test]
fn the_connection_goes_on_after_rows_that_were_not_read() {
    let (_cluster, pool) = start(1);
    let mut connection = pool.acquire().unwrap();
    assert_eq!(ids(connection.scan(ALL, ()).unwrap()).nth(30), Some(30));
    assert_eq!(
        Vec::from_iter(ids(connection.query("SELECT 7", ()).unwrap())),
        [7]
    );
}

#[test]
fn a_missing_right_is_named() {
    let (cluster, pool) = start(1);
    pool.exec("GRANT READ ON TABLE item TO few", ()).unwrap();
    let few = Pool::open(&cluster.url(0).replace(USER, FEW)).unwrap();
    let error = few.scan(ALL, ()).map(drop).unwrap_err();
    assert!(
        error.message().contains("GRANT READ ON TABLE _pico_table"),
        "{error}"
    );
}

#[test]
fn doubles_that_an_ordered_result_would_change_are_exact() {
    let (cluster, pool) = start(1);
    let unguarded = Pool::open(&format!("{}?crash_guard=off", cluster.url(0))).unwrap();
    pool.exec(
        "CREATE TABLE measured (a INT, b INT, d DOUBLE, PRIMARY KEY (a, b))",
        (),
    )
    .unwrap();
    let doubles = [1e300, 0.5, -1e-20, 0.0, 7.0, -1e19].repeat(10);
    for (n, double) in (0_i64..).zip(&doubles) {
        let insert = "INSERT INTO measured VALUES (?, ?, ?::text::double)";
        unguarded
            .exec(insert, (n / 25, n, format!("{double:e}")))
            .unwrap();
    }
    let read = |rows: Rows<'_>| Vec::from_iter(rows.typed::<(f64,)>().map(|row| row.unwrap().0));
    assert_ne!(
        read(
            pool.query("SELECT d FROM measured WHERE b = 0 ORDER BY d", ())
                .unwrap()
        ),
        [1e300]
    );
    assert_eq!(
        read(pool.scan("SELECT d FROM measured", ()).unwrap()),
        doubles
    );
}

#[test]
fn equal_keys_in_several_buckets_are_all_returned() {
    for (kind, key) in [
        ("DECIMAL", "10.5"),
        ("DOUBLE", "10.5"),
        ("DATETIME", "2026-01-01T10:00:00Z"),
    ] {
        let (cluster, pool) = start(1);
        let create = format!("CREATE TABLE amount (k {kind} PRIMARY KEY, n INT)");
        pool.exec(create, ()).unwrap();
        for n in 10..20 {
            let key = key.replace("10", &n.to_string());
            let insert = format!("INSERT INTO amount VALUES (?::text::{kind}, ?)");
            pool.exec(insert, (key, n)).unwrap();
        }
        cluster.store_in_buckets("amount", 3);
        let found = Vec::from_iter(ids(pool.scan("SELECT n FROM amount", ()).unwrap()));
        assert_eq!(
            found,
            Vec::from_iter((10..20).flat_map(|n| [n; 3])),
            "{kind}"
        );
    }
}
