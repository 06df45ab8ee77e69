//! What is reported of a statement that Picodata applies although it returns an error, and of one that ends an instance.
//! The texts are those of 26.2.1-rc2.

use std::net::TcpStream;

use crate::common::picodata::{Fault, PicodataCluster};
use quorate::{Batch, Connection, ErrorKind, Outcome, Pool, Result};

fn start(instances: usize) -> (PicodataCluster, Pool) {
    let cluster = PicodataCluster::start(instances);
    let pool = Pool::open(&cluster.url(0)).unwrap();
    let sql = "CREATE TABLE item (id INTEGER NOT NULL, PRIMARY KEY (id))";
    pool.exec(sql, ()).unwrap();
    (cluster, pool)
}

type Call = fn(&mut Connection, &str, i64) -> Result<()>;

/// The calls that run a text with one parameter.
const CALLS: [(&str, Call); 5] = [
    ("exec", |on, sql, id| on.exec(sql, [id]).map(drop)),
    ("query", |on, sql, id| on.query(sql, [id])?.close()),
    ("first row", |on, sql, id| {
        on.query_row::<(i64,)>(sql, [id]).map(drop)
    }),
    ("batch", |on, sql, id| {
        on.send_batch(&batch(sql, id))?.close()
    }),
    ("many rows", |on, sql, id| {
        on.exec_many(sql, [[id]]).map(drop)
    }),
];

fn batch(sql: &str, id: i64) -> Batch {
    let mut batch = Batch::new();
    batch.queue(sql, [id]).unwrap();
    batch
}

#[test]
fn a_change_of_the_schema_that_is_committed_is_not_rejected() {
    let (cluster, pool) = start(1);
    let text = "ddl operation committed, but failed to receive acknowledgements from all instances";
    cluster.inject(0, "late", Fault::RunAndRefuse("XX000", text.into()), 1);
    let sql = "CREATE TABLE late (id INTEGER NOT NULL, PRIMARY KEY (id))";
    assert_eq!(pool.exec(sql, ()).unwrap_err().outcome(), Outcome::Unknown);
    let again = pool.exec(sql, ()).unwrap_err();
    assert_eq!(again.outcome(), Outcome::Rejected, "{again}");
}

#[test]
fn a_write_with_an_error_that_proves_nothing_is_unknown_and_runs_once() {
    let (cluster, pool) = start(1);
    let mut connection = pool.acquire().unwrap();
    let mut id = 0;
    for (code, text) in [
        ("XX000", "encoding error: invalid decimal"),
        (
            "XX000",
            "sbroad: invalid transaction: failed to commit: WalIo: Failed to write to disk",
        ),
        (
            "XX000",
            "sbroad: a text of a later version, with 'storage schema version different from router'",
        ),
        ("58030", "IO error: broken pipe"),
    ] {
        for (name, call) in CALLS {
            id += 1;
            cluster.inject(0, "INSERT", Fault::RunAndRefuse(code, text.into()), 1);
            let error = call(&mut connection, "INSERT INTO item VALUES ($1)", id).unwrap_err();
            let found = (error.outcome(), error.sqlstate());
            assert_eq!(found, (Outcome::Unknown, Some(code)), "{name}: {error}");
            assert_eq!(error.kind(), ErrorKind::Database, "{name}: {error}");
        }
    }
    let count = connection.query_row("SELECT count(*) FROM item", ());
    assert_eq!(count.ok(), Some((id,)));
}

#[test]
fn everyday_errors_are_rejected() {
    let (_cluster, pool) = start(1);
    pool.exec("INSERT INTO item VALUES (1)", ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    for sql in [
        "INSERT INTO item VALUES ($1)",
        "INSERT INTO item VALUE ($1)",
        "INSERT INTO absent VALUES ($1)",
        "UPDATE item SET absent = $1",
    ] {
        for (name, call) in CALLS {
            let error = call(&mut connection, sql, 1).unwrap_err();
            assert_ne!(error.outcome(), Outcome::Unknown, "{name}: {error}");
        }
    }
    for sql in ["DROP TABLE absent", "CREATE TABEL t", "DROP INDEX absent"] {
        let error = connection.exec(sql, ()).unwrap_err();
        assert_eq!(error.outcome(), Outcome::Rejected, "{error}");
    }
}

#[test]
fn a_statement_is_prepared_again_after_deallocate() {
    let (_cluster, pool) = start(1);
    let mut connection = pool.acquire().unwrap();
    for id in 0..2 {
        connection
            .exec("INSERT INTO item VALUES ($1)", [id])
            .unwrap();
        connection.exec("DEALLOCATE ALL", ()).unwrap();
    }
}

#[test]
fn a_text_that_ends_an_instance_is_sent_to_no_other() {
    const SQL: &str = "INSERT INTO item VALUES ($1)";
    let check = |name: &str, call: &dyn Fn(&Pool) -> Result<()>| {
        let (cluster, pool) = start(3);
        for index in 0..3 {
            cluster.inject(index, SQL, Fault::EndInstance, 1);
        }
        let error = call(&pool).unwrap_err();
        let addresses = cluster.addresses();
        let ended = addresses
            .iter()
            .filter(|address| TcpStream::connect(address).is_err());
        assert_eq!(ended.count(), 1, "{name}: {error}");
        assert!(!error.is_retryable(), "{name}: {error}");
    };
    for (name, call) in CALLS {
        check(name, &|pool| call(&mut pool.acquire()?, SQL, 1));
    }
    check("prepare", &|pool| pool.acquire()?.prepare(SQL).map(drop));
    check("exec on the pool", &|pool| pool.exec(SQL, [1]).map(drop));
    check("query on the pool", &|pool| pool.query(SQL, [1])?.close());
    check("batch on the pool", &|pool| {
        pool.send_batch(&batch(SQL, 1))?.close()
    });
}

#[test]
fn a_call_with_parameters_is_not_sent() {
    let (cluster, _) = start(1);
    for (style, sql) in [
        ("native", "CALL p($1)"),
        ("question", " call p('a', ?)"),
        ("named", "CALL p(:id)"),
    ] {
        let pool = Pool::open(&format!("{}?placeholders={style}", cluster.url(0))).unwrap();
        cluster.inject(0, " p(", Fault::EndInstance, 1);
        let mut connection = pool.acquire().unwrap();
        let mut errors: Vec<_> = CALLS
            .iter()
            .map(|(_, call)| call(&mut connection, sql, 1))
            .collect();
        errors.push(connection.prepare(sql).map(drop));
        errors.push(connection.exec(sql, ()).map(drop));
        for error in errors.into_iter().map(Result::unwrap_err) {
            let found = (error.kind(), error.outcome());
            assert_eq!(
                found,
                (ErrorKind::Unsupported, Outcome::NotSent),
                "{sql}: {error}"
            );
        }
        // The stand-in has no procedures.
        let sent = connection.exec("CALL p('$1 ? :id')", ()).unwrap_err();
        assert_eq!(sent.outcome(), Outcome::Rejected, "{sent}");
    }
}

#[test]
fn a_storage_reference_that_cannot_be_added_is_busy() {
    let (cluster, pool) = start(1);
    let text = "sbroad: box error: ProcLua: vshard error: Can not add a storage ref: duplicate ref \
                (type: ShardingError, code: 27, name: STORAGE_REF_ADD)";
    cluster.inject(0, " item", Fault::Refuse("XX000", text.into()), 3);
    let hasty = Pool::open(&format!("{}?wait_for_cluster=off", cluster.url(0))).unwrap();
    let error = hasty.exec("INSERT INTO item VALUES (1)", ()).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Busy, Outcome::Rejected)
    );
    let (count,): (i64,) = pool.query_row("SELECT count(*) FROM item", ()).unwrap();
    assert_eq!(count, 0);
}

#[test]
fn a_query_whose_answer_is_lost_has_written_nothing() {
    let (cluster, pool) = start(2);
    let sql = "SELECT count(*) FROM item WHERE id > $1";
    for (name, call) in CALLS {
        let mut connection = pool.acquire().unwrap();
        (0..2).for_each(|index| cluster.inject(index, sql, Fault::RunAndClose, 100));
        let error = call(&mut connection, sql, 1).unwrap_err();
        assert!(
            error.outcome() != Outcome::Unknown && error.is_retryable(),
            "{name}: {error}"
        );
        (0..2).for_each(|index| cluster.clear_faults(index));
    }
    let (cluster, pool) = start(2);
    cluster.inject(0, sql, Fault::RunAndClose, 100);
    for _ in 0..4 {
        assert_eq!(pool.query_row::<(i64,)>(sql, [1]).unwrap(), (0,));
    }
}
