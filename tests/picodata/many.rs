//! Many rows that are gathered into statements for the masters, on the stand-in for Picodata.
//!
//! The stand-in keeps all rows in its first replicaset. So an error of a master's own rows is injected, unless there is
//! only one.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::common::picodata::{FEW, Fault, PicodataCluster, Release, SWITCHOVER, USER};
use crate::common::wait_for;
use quorate::RowOutcome::{NotWritten, Unknown, Written};
use quorate::{Config, Error, ErrorKind, Outcome, Pool, RowOutcome, Value, named_params};

const INSERT: &str = "INSERT INTO item VALUES ($1, $2)";
/// What only a statement of several rows has.
const GATHERED: &str = "),(";
const DUPLICATE: &str = "sbroad: invalid transaction: transaction rolled-back: failed to insert space: box error: TupleFound: Duplicate key exists in unique index";

/// Returns a cluster with an empty table, and a pool that has learned where its rows belong.
fn ready(instances: usize, options: &str) -> (PicodataCluster, Pool) {
    ready_with(Release::V26, instances, options)
}

fn ready_with(release: Release, instances: usize, options: &str) -> (PicodataCluster, Pool) {
    let builder = PicodataCluster::builder().release(release);
    let cluster = builder.instances(instances).start();
    let pool = Pool::open(&format!("{}?{options}", cluster.url(0))).unwrap();
    for table in ["item", "first"] {
        let create = format!("CREATE TABLE {table} (id INTEGER PRIMARY KEY, name TEXT)");
        pool.exec(create, ()).unwrap();
    }
    let insert = match options.contains("question") {
        true => "INSERT INTO first VALUES (?, ?)",
        false => "INSERT INTO first VALUES ($1, $2)",
    };
    wait_for("rows to be gathered", Duration::from_secs(20), || {
        pool.exec("DELETE FROM first", ()).unwrap();
        load(&pool, insert, 1..=64).unwrap();
        (rows_by_instance(&cluster, "first").iter().sum::<usize>() > 0).then_some(())
    });
    (cluster, pool)
}

fn load(pool: &Pool, sql: &str, ids: impl IntoIterator<Item = i64>) -> quorate::Result<u64> {
    let rows = ids.into_iter().map(|id| (id, format!("name {id}")));
    pool.acquire()?.exec_many(sql, rows)
}

/// Returns how many rows of a table each instance has got in statements of several.
fn rows_by_instance(cluster: &PicodataCluster, table: &str) -> Vec<usize> {
    let rows = |index| {
        let runs = cluster.counters(index).runs.into_iter();
        let runs = runs.filter(|(text, _)| text.contains(table) && text.contains(GATHERED));
        runs.map(|(text, runs)| runs * text.split(GATHERED).count())
            .sum()
    };
    (0..cluster.instances().len()).map(rows).collect()
}

/// Returns the index of the master of each id from 1 on.
fn masters(cluster: &PicodataCluster, pool: &Pool, count: i64) -> Vec<usize> {
    let key = pool.sharding_key("item").unwrap();
    let master = |id| cluster.master_of("default", key.bucket((id,)).unwrap());
    (1..=count).map(master).collect()
}

fn ids(pool: &Pool) -> Vec<i64> {
    let rows = pool.query("SELECT id FROM item ORDER BY id", ()).unwrap();
    rows.typed::<(i64,)>().map(|row| row.unwrap().0).collect()
}

fn ranges(error: &Error) -> Vec<(u64, u64, RowOutcome)> {
    let ranges = error.row_outcomes().unwrap().ranges().iter();
    ranges
        .map(|one| (one.first, one.last, one.outcome))
        .collect()
}

/// Checks the account of the rows 1 to `count` against the table, and that the rows before the named one are written.
fn check_account(pool: &Pool, error: &Error, count: i64) {
    let (rows, stored) = (error.row_outcomes().unwrap(), ids(pool));
    for id in (1..=count).filter(|id| rows.of(*id as u64) != Unknown) {
        assert_eq!(stored.contains(&id), rows.of(id as u64) == Written, "{id}");
    }
    let first = (1..).find(|row| rows.of(*row) != Written).unwrap();
    assert!(
        error.message().starts_with(&format!("row {first}: ")),
        "{error}"
    );
    assert!(stored.iter().all(|id| *id <= first as i64 + 255));
}

#[test]
fn each_master_gets_its_rows_in_few_statements() {
    // The connection of the call is the only one that its instance has.
    let (cluster, pool) = ready(3, "pool_max_conns=1");
    let masters = masters(&cluster, &pool, 1000);
    assert_eq!(load(&pool, INSERT, 1..=1000).unwrap(), 1000);
    for (index, gathered) in rows_by_instance(&cluster, "item").into_iter().enumerate() {
        let runs = cluster.counters(index).runs;
        let singles = runs.get(INSERT).copied().unwrap_or(0);
        let own = masters.iter().filter(|master| **master == index).count();
        assert_eq!(gathered + singles, own);
        assert!(singles <= 4, "{singles}");
    }
    let sql = "SELECT count(*) FROM item WHERE name = 'name ' || id::text";
    assert_eq!(pool.query_row::<(i64,)>(sql, ()).unwrap(), (1000,));
}

#[test]
fn the_first_rows_of_a_new_pool_wait_for_the_map() {
    let (cluster, _) = ready(2, "");
    // They wait for two seconds at most, which may be too little on a busy machine.
    wait_for(
        "a first load to be gathered",
        Duration::from_secs(60),
        || {
            let pool = Pool::open(&format!("{}?rows_in_flight=2048", cluster.url(0))).unwrap();
            pool.exec("DELETE FROM item", ()).unwrap();
            load(&pool, INSERT, 1..=2048).unwrap();
            (rows_by_instance(&cluster, "item").iter().sum::<usize>() >= 2046).then_some(())
        },
    );
}

#[test]
fn names_question_marks_and_keys_as_texts_are_gathered() {
    let (cluster, pool) = ready(2, "");
    let rows = (1..=100).map(|id| {
        [
            ("name", Value::from("a")),
            ("id", Value::Text(id.to_string())),
        ]
    });
    let named = "INSERT INTO item (name, id) VALUES (:name, :id)";
    let mut connection = pool.acquire().unwrap();
    assert_eq!(connection.exec_many(named, rows).unwrap(), 100);
    assert!(rows_by_instance(&cluster, "item").iter().sum::<usize>() >= 98);
    let sql = "SELECT sum(id) = 5050 FROM item WHERE name = :name";
    assert!(
        pool.query_row::<(bool,)>(sql, named_params! {"name": "a"})
            .unwrap()
            .0
    );

    for options in ["placeholders=question", ""] {
        let (cluster, pool) = ready(1, options);
        load(&pool, "INSERT INTO item VALUES (?, ?)", 1..=256).unwrap();
        assert_eq!(rows_by_instance(&cluster, "item"), [256], "{options}");
    }
}

#[test]
fn a_refused_row_is_found_and_the_others_of_its_round_trip_are_written() {
    let (_cluster, pool) = ready(1, "");
    let error = load(
        &pool,
        INSERT,
        (1..=600).map(|id| if id == 300 { 7 } else { id }),
    )
    .unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Constraint, Outcome::Unknown)
    );
    assert_eq!(
        ranges(&error),
        [
            (1, 299, Written),
            (300, 300, NotWritten),
            (301, 512, Written)
        ]
    );
    check_account(&pool, &error, 600);

    // Nothing is written, so the call can be made again.
    let error = load(&pool, INSERT, 1..=100).unwrap_err();
    assert_eq!(
        (error.outcome(), ranges(&error)),
        (Outcome::Rejected, vec![(1, 100, NotWritten)])
    );
}

#[test]
fn rows_that_a_master_refuses_together_are_sent_one_by_one() {
    let (cluster, pool) = ready(3, "");
    cluster.inject(1, GATHERED, Fault::Refuse("XX000", DUPLICATE.into()), 2);
    assert_eq!(load(&pool, INSERT, 1..=600).unwrap(), 600);
    assert_eq!(ids(&pool), Vec::from_iter(1..=600));
}

#[test]
fn a_row_that_cannot_be_sent_keeps_its_round_trip_from_being_sent() {
    let (_cluster, pool) = ready(3, "");
    let rows = (1..=100).map(|id| {
        [Value::Int(id)]
            .into_iter()
            .chain((id != 90).then_some(Value::Null))
    });
    let error = pool
        .acquire()
        .unwrap()
        .exec_many(INSERT, rows.map(Vec::from_iter))
        .unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Misuse, Outcome::NotSent)
    );
    assert!(error.message().starts_with("row 90: "), "{error}");
    assert!(ids(&pool).is_empty());
}

#[test]
fn a_uuid_that_damages_an_instance_is_not_gathered() {
    const DAMAGING: &str = "00000000-0000-4000-e000-000000000000";
    let (cluster, pool) = ready(1, "");
    let create = "CREATE TABLE marks (id INTEGER PRIMARY KEY, mark UUID)";
    pool.exec(create, ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    let rows = (1..=64).map(|id| (id, (id == 40).then_some(DAMAGING)));
    let as_value = connection.exec_many("INSERT INTO marks VALUES ($1, $2)", rows);
    let literal = format!("INSERT INTO marks VALUES ($1, '{DAMAGING}')");
    let as_literal = connection.exec_many(literal, (1..=64).map(|id| (id,)));
    for error in [as_value.unwrap_err(), as_literal.unwrap_err()] {
        assert!(error.message().contains("crash_guard"), "{error}");
    }
    let runs = cluster.counters(0).runs;
    assert!(
        !runs
            .keys()
            .any(|text| text.starts_with("INSERT INTO marks"))
    );
}

#[test]
fn only_the_rows_of_a_failed_statement_are_unknown() {
    let remote = format!(
        r#"sbroad: box error: ProcLua: {{"code":32,"message":"Error on replicaset 7f45: Failed to execute '.proc_sql_execute': {DUPLICATE}"}}"#
    );
    for fault in [
        Fault::Close,
        Fault::RunAndClose,
        Fault::Stall,
        // The map was wrong, and another replicaset may have committed its part.
        Fault::RunAndRefuse("XX000", remote),
    ] {
        let (cluster, pool) = ready(3, "");
        let masters = masters(&cluster, &pool, 256);
        // The master of the first row, whose response is awaited first.
        cluster.inject(masters[0], GATHERED, fault.clone(), 1);
        let mut connection = pool.acquire().unwrap();
        if fault == Fault::Stall {
            connection.set_timeout(Some(Duration::from_secs(3)));
        }
        let rows = (1..=600).map(|id| (id, "a"));
        let error = connection.exec_many(INSERT, rows).unwrap_err();
        assert_eq!(error.outcome(), Outcome::Unknown);
        check_account(&pool, &error, 600);
        let rows = error.row_outcomes().unwrap();
        assert!(
            rows.count(Unknown) >= 64 && rows.count(Written) >= 128,
            "{fault:?}: {rows:?}"
        );
        for (row, master) in (1..).zip(&masters) {
            let impossible = if *master == masters[0] {
                Written
            } else {
                Unknown
            };
            assert_ne!(rows.of(row), impossible, "{fault:?}: row {row}");
        }
    }
}

#[test]
fn a_master_without_a_free_connection_gets_its_rows_through_another_instance() {
    let (cluster, pool) = ready(2, "pool_max_conns=1");
    let (_held, mut own) = (pool.acquire().unwrap(), pool.acquire().unwrap());
    assert_eq!(
        own.exec_many(INSERT, (1..=300).map(|id| (id, "a")))
            .unwrap(),
        300
    );
    assert!(rows_by_instance(&cluster, "item").contains(&0));
}

#[test]
fn one_row_tries_the_way_to_a_master_that_cannot_be_reached() {
    let (cluster, pool) = ready(2, "pool_max_conns=1");
    let (_held, mut own) = (pool.acquire().unwrap(), pool.acquire().unwrap());
    let index = usize::from(own.node() == cluster.address(1));
    let fault = Fault::Refuse("XX000", "Timeout: timeout".into());
    // Rows that are passed on to the other master fail as if that were lost.
    cluster.inject(index, "item VALUES ($1, $2) ", fault, 256);
    let rows = (1..=256).map(|id| (id, "a"));
    let error = own.exec_many(format!("{INSERT} "), rows).unwrap_err();
    drop(own);
    check_account(&pool, &error, 256);
    let others = (1..).zip(masters(&cluster, &pool, 256));
    let others = others.filter(|(_, master)| *master != index);
    let rows = error.row_outcomes().unwrap();
    assert_eq!(
        others.filter(|(row, _)| rows.of(*row) == Unknown).count(),
        1
    );
}

#[test]
fn conflicts_are_gathered_only_if_the_key_decides_the_bucket() {
    let (cluster, pool) = ready(1, "");
    let create = "CREATE TABLE other (id INTEGER PRIMARY KEY, name TEXT) DISTRIBUTED BY (name)";
    pool.exec(create, ()).unwrap();
    for (table, gathered) in [("item", 64), ("other", 0)] {
        let insert = format!("INSERT INTO {table} VALUES ($1, $2) ON CONFLICT DO NOTHING");
        assert_eq!(load(&pool, &insert, (0..64).map(|id| id % 50)).unwrap(), 50);
        assert_eq!(rows_by_instance(&cluster, table), [gathered]);
    }
}

#[test]
fn keys_whose_bucket_depends_on_their_form_are_not_gathered() {
    let (cluster, pool) = ready(1, "");
    for (table, kind, ends, gathered) in [
        ("alike", "DECIMAL", [".0", ".0"], 64),
        ("unlike", "DECIMAL", [".0", ".00"], 0),
        ("doubles", "DOUBLE", [".0", ".0"], 0),
    ] {
        pool.exec(format!("CREATE TABLE {table} (id {kind} PRIMARY KEY)"), ())
            .unwrap();
        let insert = format!("INSERT INTO {table} VALUES ($1) ON CONFLICT DO REPLACE");
        let keys = (0..64).map(|row| (format!("{}{}", row / 2, ends[row % 2]),));
        pool.acquire().unwrap().exec_many(&insert, keys).unwrap();
        assert_eq!(rows_by_instance(&cluster, table), [gathered], "{table}");
    }
}

#[test]
fn a_new_table_of_the_same_name_has_its_own_types() {
    let (cluster, pool) = ready(1, "pool_max_conns=1");
    load(&pool, INSERT, 1..=32).unwrap();
    pool.exec("DROP TABLE item", ()).unwrap();
    pool.exec("CREATE TABLE item (id TEXT PRIMARY KEY, name TEXT)", ())
        .unwrap();
    let rows = (1..=32).map(|id| (format!("00{id}"), "a"));
    pool.acquire().unwrap().exec_many(INSERT, rows).unwrap();
    assert_eq!(rows_by_instance(&cluster, "item"), [64]);
    let first = pool.query_row::<(String,)>("SELECT min(id) FROM item", ());
    assert_eq!(first.unwrap().0, "001");
}

#[test]
fn rows_are_not_gathered_while_the_instances_disagree() {
    let (cluster, pool) = ready(2, "topology_interval=50ms");
    cluster.freeze_bucket_maps(1, true);
    cluster.move_buckets("default", &[(1, 10, 1), (11, 1500, 0), (1501, 3000, 1)]);
    wait_for(
        "rows to be sent one by one",
        Duration::from_secs(20),
        || {
            let before = rows_by_instance(&cluster, "item");
            pool.exec("DELETE FROM item", ()).unwrap();
            load(&pool, INSERT, 1..=32).unwrap();
            (rows_by_instance(&cluster, "item") == before).then_some(())
        },
    );
}

#[test]
fn rows_wait_for_a_change_of_their_master() {
    let (cluster, pool) = ready_with(Release::V26_2, 2, "");
    cluster.inject(1, "INTO item", Fault::Refuse("XX000", SWITCHOVER.into()), 3);
    assert_eq!(load(&pool, INSERT, 1..=600).unwrap(), 600);
    assert_eq!(ids(&pool), Vec::from_iter(1..=600));
}

#[test]
fn a_write_to_one_bucket_waits_for_a_change_of_its_master() {
    let (cluster, pool) = ready_with(Release::V26_2, 1, "");
    load(&pool, INSERT, 1..=3).unwrap();
    let refuse = |times| {
        cluster.clear_faults(0);
        cluster.inject(
            0,
            "UPDATE",
            Fault::Refuse("XX000", SWITCHOVER.into()),
            times,
        );
    };
    let by_key = "UPDATE item SET name = name || '!' WHERE id = $1";
    refuse(3);
    assert_eq!(pool.execute(by_key, [1]).unwrap(), 1);
    refuse(3);
    let rows = [[1], [2], [3]];
    assert_eq!(pool.acquire().unwrap().exec_many(by_key, rows).unwrap(), 3);
    let name = pool.query_row::<(String,)>("SELECT name FROM item WHERE id = 1", ());
    assert_eq!(name.unwrap().0, "name 1!!");
    let wide = "UPDATE item SET name = 'a' WHERE id > $1";
    refuse(1);
    assert_eq!(pool.execute(wide, [1]).unwrap(), 2);
    // Another replicaset may have written its part.
    cluster.join();
    wait_for("the other replicaset", Duration::from_secs(20), || {
        (pool.stats().usable_instances == 2).then_some(())
    });
    refuse(1);
    let error = (0..2).find_map(|_| pool.exec(wide, [1]).err()).unwrap();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Busy, Outcome::Unknown)
    );
}

#[test]
fn a_user_who_may_only_write_the_table_has_the_rows_gathered() {
    let (cluster, pool) = ready_with(Release::V26_2, 2, "");
    pool.exec("GRANT WRITE ON TABLE item TO few", ()).unwrap();
    let few = Pool::open(&cluster.url(0).replace(USER, FEW)).unwrap();
    wait_for("rows to be gathered", Duration::from_secs(20), || {
        pool.exec("DELETE FROM item", ()).unwrap();
        load(&few, INSERT, 1..=64).unwrap();
        (!rows_by_instance(&cluster, "item").contains(&0)).then_some(())
    });
}

#[test]
fn the_reason_for_single_rows_is_logged_once() {
    let (cluster, pool) = ready(1, "");
    pool.exec(
        "CREATE TABLE global (id INT PRIMARY KEY, name TEXT) DISTRIBUTED GLOBALLY",
        (),
    )
    .unwrap();
    let lines = Arc::new(Mutex::new(Vec::new()));
    let (mut config, log) = (
        cluster.url(0).parse::<Config>().unwrap(),
        Arc::clone(&lines),
    );
    config.set_log(move |_, line| log.lock().unwrap().push(line.to_owned()));
    let pool = Pool::with_config(config).unwrap();
    for first in [1, 101] {
        load(
            &pool,
            "INSERT INTO global VALUES ($1, $2)",
            first..first + 50,
        )
        .unwrap();
        load(
            &pool,
            "INSERT INTO item SELECT $1::int, $2::text",
            first..first + 50,
        )
        .unwrap();
    }
    let mut lines = lines.lock().unwrap().clone();
    lines.retain(|line| line.contains("one by one"));
    assert!(
        matches!(&lines[..], [one, other] if one.contains("global") && other.contains("VALUES")),
        "{lines:?}"
    );
}
