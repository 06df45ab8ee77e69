//! What the driver changes in a text, or refuses, because the server would get it wrong. `amended.py` and the recordings have the
//! results of a real server.

use crate::common::picodata::PicodataCluster;
use crate::helpers::newest;
use quorate::{Batch, ErrorKind, Outcome, Pool, ValueRef};

fn start() -> (PicodataCluster, Pool) {
    let cluster = newest(1).start();
    let pool = Pool::open(&format!("{}?pool_max_conns=1", cluster.url(0))).unwrap();
    let create = "CREATE TABLE item (\n k DECIMAL PRIMARY KEY, -- the key's\n n /* cents */ INT, d DOUBLE, w DATETIME)";
    pool.exec(create, ()).unwrap();
    pool.exec("INSERT INTO item (k, n) VALUES (?, 1999) -- ?", (1,))
        .unwrap();
    (cluster, pool)
}

fn has_run(cluster: &PicodataCluster, part: &str) -> bool {
    cluster.statements(0).iter().any(|sql| sql.contains(part))
}

#[test]
fn a_comment_hides_nothing_from_a_guard() {
    let (_cluster, pool) = start();
    for sql in [
        "/* a */ CALL p($1)",
        "-- a\nBEGIN",
        "GRANT /* a */ admin TO few",
    ] {
        let error = pool.exec(sql, ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{sql}");
    }
}

#[test]
fn a_decimal_number_or_a_time_chooses_no_bucket() {
    let (cluster, pool) = start();
    let sql = "UPDATE item SET n = $1 WHERE k = $2 AND w = $3 AND n = $1";
    pool.exec(sql, (1, 1, "2026-01-02T03:04:05+03:00")).unwrap();
    assert!(has_run(
        &cluster,
        "k =  coalesce($2::decimal, $2::decimal) AND w =  coalesce($3::datetime, $3::datetime) AND n = $1"
    ));
}

#[test]
fn a_double_that_would_change_is_not_stored() {
    let (cluster, pool) = start();
    for (sql, values) in [
        (
            "UPDATE item SET d = $1::text::double",
            &[ValueRef::Text("1e-20")][..],
        ),
        ("UPDATE item SET d = 1e300", &[]),
    ] {
        let mut batch = Batch::new();
        batch.queue(sql, values).unwrap();
        for error in [pool.exec(sql, values).err(), pool.send_batch(&batch).err()] {
            let error = error.unwrap();
            assert_eq!(
                (error.kind(), error.outcome()),
                (ErrorKind::Unsupported, Outcome::NotSent)
            );
        }
    }
    assert!(!has_run(&cluster, "UPDATE"));
}

#[test]
fn a_statement_behind_a_change_of_the_schema_has_its_types() {
    let (cluster, pool) = start();
    let mut batch = Batch::new();
    batch
        .queue("CREATE TABLE late (k DECIMAL PRIMARY KEY)", ())
        .unwrap();
    batch.queue("INSERT INTO late VALUES (?)", (1,)).unwrap();
    batch.queue("INSERT INTO late VALUES (?)", (true,)).unwrap();
    batch.queue("DELETE FROM late WHERE k = ?", (2,)).unwrap();
    let mut results = pool.send_batch(&batch).unwrap();
    let outcomes = [(); 4].map(|()| results.exec().err().map(|error| error.outcome()));
    assert_eq!(outcomes, [None, None, Some(Outcome::NotSent), None]);
    assert!(has_run(&cluster, "coalesce($1::decimal"));
}

#[test]
fn statements_are_given_back_to_an_instance_without_room() {
    let (cluster, pool) = start();
    for most in [16, 8, 4] {
        cluster.set_statement_max(most);
        for number in 0..40_i64 {
            let (sql, mut batch) = (format!("UPDATE item SET n = {number} + ?"), Batch::new());
            match number % 3 {
                0 => drop(pool.exec(&sql, (1,)).unwrap()),
                1 => assert_eq!(
                    pool.query_row::<(i64,)>(format!("SELECT {number}"), ())
                        .unwrap(),
                    (number,)
                ),
                _ => {
                    batch.queue(sql, (1,)).unwrap();
                    pool.send_batch(&batch).unwrap().close().unwrap();
                }
            }
        }
        pool.exec(format!("CREATE TABLE t{most} (id INT PRIMARY KEY)"), ())
            .unwrap();
    }
}
