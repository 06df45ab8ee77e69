//! Tiers with different numbers of buckets, and with none.

use std::process::Command;

use crate::common::picodata::{ADMIN, FEW, PASSWORD, PicodataCluster};
use crate::helpers::{INSERT, ITEM, SOON, comes_to_use, newest, open, url, used};
use quorate::{Batch, ErrorKind, Outcome, Pool};

const BLOCK: &str = "DO $$ BEGIN INSERT INTO item VALUES ($1, 0); END $$";
const UPDATE: &str = "UPDATE item SET n = n + 1 WHERE id = $1";

/// Returns two instances of the tier `default`, which has the table, and one of a tier with this number of buckets.
fn start(buckets: u64) -> PicodataCluster {
    let cluster = newest(2).tier("other", 1, buckets).start();
    cluster.join_tier("other");
    let (pool, _) = open(&url(ADMIN, &cluster.address(0), "topology=off"));
    pool.exec(ITEM, ()).unwrap();
    cluster
}

/// Runs a statement for the keys 0 to 17: on the pool, on connections, and in batches.
fn in_every_way(pool: &Pool, sql: &str) {
    (0..6).for_each(|id| _ = pool.exec(sql, [id]).unwrap());
    (6..12).for_each(|id| _ = pool.acquire().unwrap().exec(sql, [id]).unwrap());
    for first in [12, 14, 16] {
        let mut batch = Batch::new();
        (first..first + 2).for_each(|id| batch.queue(sql, [id]).unwrap());
        pool.send_batch(&batch).unwrap().close().unwrap();
    }
}

fn sums(pool: &Pool) -> (i64, i64) {
    pool.query_row("SELECT count(*), sum(n) FROM item", ())
        .unwrap()
}

fn runs(cluster: &PicodataCluster, text: &str) -> Vec<usize> {
    let of = |index| {
        let runs = cluster.counters(index).runs.into_iter();
        runs.filter(|(sql, _)| sql.contains(text))
            .map(|(_, count)| count)
            .sum()
    };
    (0..3).map(of).collect()
}

#[test]
fn no_block_puts_a_row_into_the_wrong_bucket() {
    for buckets in [0, 30, 3000, 30_000] {
        for topology in ["on", "off"] {
            for (insert, once) in [(INSERT, "on"), (BLOCK, "on"), (BLOCK, "off")] {
                let cluster = start(buckets);
                let options = format!("topology={topology}&exactly_once={once}");
                let (pool, warnings) = open(&url(ADMIN, &cluster.addresses().join(","), &options));
                in_every_way(&pool, insert);
                in_every_way(&pool, UPDATE);
                let case = format!("{buckets} {options} {insert}");
                assert_eq!((sums(&pool), cluster.misplaced()), ((18, 18), 0), "{case}");
                // The stand-in does not tell the bucket of a block.
                if insert == INSERT {
                    let with_receipts: usize = runs(&cluster, "quorate_changed").iter().sum();
                    assert_eq!((with_receipts, warnings("no receipt")), (36, 0), "{case}");
                }
                assert_eq!(runs(&cluster, "DO $$")[2] > 0, buckets == 3000, "{case}");
            }
        }
    }
}

#[test]
fn a_pool_of_another_tier_writes_without_blocks() {
    let cluster = start(30);
    let (pool, warnings) = open(&url(
        ADMIN,
        &cluster.address(0),
        "tier=other&exactly_once=on",
    ));
    in_every_way(&pool, INSERT);
    assert_eq!((sums(&pool), warnings("bucket_count")), ((18, 0), 1));
    let error = pool.exec(BLOCK, [100]).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Unsupported, Outcome::NotSent)
    );
    assert!(error.message().contains("the tier \"default\""), "{error}");
    assert_eq!(cluster.misplaced(), 0);
    let (unguarded, _) = open(&url(
        ADMIN,
        &cluster.address(0),
        "tier=other&crash_guard=off",
    ));
    unguarded.exec(BLOCK, [1000]).unwrap();
    assert_eq!(cluster.misplaced(), 1);
}

#[test]
fn a_linearizable_query_goes_to_a_tier_that_can_confirm_it() {
    let cluster = start(30);
    let (pool, _) = open(&url(ADMIN, &cluster.address(0), "consistency=linearizable"));
    for id in 0..12 {
        pool.exec(INSERT, [id]).unwrap();
        let found = pool.query_row::<(i64,)>("SELECT id FROM item WHERE id = $1", [id]);
        assert_eq!(found.unwrap(), (id,));
    }
    assert_eq!(cluster.misplaced(), 0);
}

#[test]
fn an_arbiter_gets_no_calls_unless_there_is_no_other_instance() {
    let cluster = start(0);
    for (seed, user) in [(0, ADMIN), (2, ADMIN), (0, FEW), (2, FEW)] {
        let (pool, _) = open(&url(user, &cluster.address(seed), "sharding_delay=1h"));
        assert_eq!(used(&cluster, &pool), [0, 1].into());
        pool.within(SOON).wait_balanced().unwrap();
    }
    let (named, _) = open(&url(ADMIN, &cluster.address(0), "tier=other"));
    assert_eq!(used(&cluster, &named), [2].into());
    let error = named.exec(INSERT, [1]).unwrap_err();
    assert_eq!(error.outcome(), Outcome::Rejected, "{error}");

    let (pool, _) = open(&url(ADMIN, &cluster.address(2), ""));
    let mut connection = pool.acquire().unwrap();
    connection
        .exec_many(INSERT, (0..3000).map(|id| [id]))
        .unwrap();
    assert!(runs(&cluster, "INSERT INTO item").iter().sum::<usize>() < 3000);
    drop(connection);
    (0..2).for_each(|index| cluster.offline(index));
    comes_to_use(&cluster, &pool, &[2]);
}

#[test]
fn a_cluster_with_an_arbiter_passes_the_check() {
    let cluster = start(0);
    for seed in [0, 2] {
        let mut check = Command::new(env!("CARGO_BIN_EXE_quorate"));
        let done = check
            .args(["check", &url(ADMIN, &cluster.address(seed), "")])
            .output()
            .unwrap();
        let report = String::from_utf8_lossy(&done.stdout);
        assert!(
            done.status.success() && report.contains("other_1_1"),
            "{report}"
        );
    }
}

#[test]
fn a_table_that_is_made_anew_in_another_tier_gets_its_rows() {
    for (insert, once) in [(INSERT, "on"), (BLOCK, "off")] {
        let cluster = start(30);
        let (pool, _) = open(&url(
            ADMIN,
            &cluster.address(0),
            &format!("exactly_once={once}"),
        ));
        let (other, _) = open(&url(ADMIN, &cluster.address(0), ""));
        for tier in ["other", "default", "other"] {
            other.exec("DROP TABLE item", ()).unwrap();
            let create = format!("{ITEM} DISTRIBUTED BY (id) IN TIER \"{tier}\"");
            other.exec(create, ()).unwrap();
            in_every_way(&pool, insert);
            assert_eq!((sums(&other), cluster.misplaced()), ((18, 0), 0));
        }
    }
}

#[test]
fn the_first_session_beside_a_service_knows_its_tiers() {
    let cluster = start(30);
    let service = format!(
        "postgres%3A%2F%2F{ADMIN}%3A{PASSWORD}%40{}",
        cluster.address(0)
    );
    let url = url(
        ADMIN,
        &cluster.address(0),
        &format!("tier=other&service_url={service}"),
    );
    let (pool, _) = open(&url.replace("picodata:", "postgres:"));
    assert_eq!(
        pool.exec(BLOCK, [1000]).unwrap_err().kind(),
        ErrorKind::Unsupported
    );
}
