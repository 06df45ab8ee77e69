//! A program for `rusqlite`, ported to this driver; and transactions
//! that return the program's own errors.

use std::cell::Cell;
use std::fmt;
use std::time::Duration;

use crate::common::cluster::Cluster;
use quorate::{ErrorKind, Outcome, Pool, TransactionMode};

fn start() -> (Cluster, Pool) {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.addresses().join(","));
    let pool = Pool::builder(&url).timeout(Duration::from_secs(20)).open();
    (cluster, pool.unwrap())
}

#[derive(Debug)]
struct Person {
    id: i32,
    name: String,
    data: Option<Vec<u8>>,
}

/// The program on the first page of the crate's documentation. Its
/// `prepare` and `query_map` are one call here.
fn first_page(conn: &Pool) -> quorate::Result<Vec<Person>> {
    conn.execute(
        "CREATE TABLE person (
            id    INTEGER PRIMARY KEY,
            name  TEXT NOT NULL,
            data  BLOB
        )",
        (), // empty list of parameters.
    )?;
    let me = Person {
        id: 0,
        name: "Steven".to_string(),
        data: None,
    };
    let inserted = conn.execute(
        "INSERT INTO person (name, data) VALUES (?1, ?2)",
        (&me.name, &me.data),
    )?;
    assert_eq!(inserted, 1);

    let person_iter = conn
        .query("SELECT id, name, data FROM person", ())?
        .mapped(|row| {
            Ok(Person {
                id: row.get(0)?,
                name: row.get(1)?,
                data: row.get(2)?,
            })
        });
    person_iter.collect()
}

#[test]
fn the_first_program_runs() {
    let (_cluster, pool) = start();
    let found = first_page(&pool).unwrap();
    assert_eq!((found[0].id, found[0].name.as_str()), (1, "Steven"));
    assert!(found[0].data.is_none() && found.len() == 1);
    let mut rows = pool
        .query("SELECT 1 UNION ALL SELECT 'a'", ())
        .unwrap()
        .mapped(|row| row.get::<i64>(0));
    assert_eq!(rows.next().unwrap().unwrap(), 1);
    assert!(rows.next().unwrap().is_err() && rows.next().is_none());
}

#[derive(Debug, PartialEq)]
enum Refusal {
    TooPoor(i64),
    Database(ErrorKind, Outcome),
}

impl From<quorate::Error> for Refusal {
    fn from(error: quorate::Error) -> Self {
        Refusal::Database(error.kind(), error.outcome())
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

impl std::error::Error for Refusal {}

#[test]
fn a_transaction_returns_the_error_of_the_program() {
    let (_cluster, pool) = start();
    pool.exec(
        "CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER CHECK (balance >= 0))",
        (),
    )
    .unwrap();
    pool.exec("INSERT INTO account VALUES (1, 10)", ()).unwrap();
    let runs = Cell::new(0);
    let pay = |amount: i64| {
        pool.try_transaction(TransactionMode::Immediate, |tx| {
            runs.set(runs.get() + 1);
            tx.exec("UPDATE account SET balance = balance - 1", ())?;
            let balance: i64 = tx.query_row("SELECT balance FROM account WHERE id = ?", [1])?;
            if balance < amount {
                return Err(Refusal::TooPoor(balance));
            }
            tx.exec("UPDATE account SET balance = balance - ?", [amount])?;
            Ok(balance - amount)
        })
    };
    assert_eq!(pay(3), Ok(6));
    assert_eq!(pay(30), Err(Refusal::TooPoor(5)));
    assert_eq!(runs.get(), 2);
    assert_eq!(
        pool.query_row::<i64>("SELECT balance FROM account", ())
            .unwrap(),
        6
    );

    let done: Result<(), Box<dyn std::error::Error>> =
        pool.try_transaction(TransactionMode::Immediate, |tx| {
            tx.exec("UPDATE account SET balance = -1", ())?;
            Ok(())
        });
    let error = done.unwrap_err().downcast::<quorate::Error>().unwrap();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Constraint, Outcome::Rejected)
    );
}

#[test]
fn a_transaction_is_retried_after_a_transient_error_only() {
    let (_cluster, pool) = start();
    pool.exec("CREATE TABLE item (n INTEGER)", ()).unwrap();
    let runs = Cell::new(0);
    let mut other = pool.begin(TransactionMode::Immediate).unwrap();
    other.exec("INSERT INTO item VALUES (0)", ()).unwrap();
    let mut other = Some(other);
    let done: Result<i32, Refusal> = pool.try_transaction(TransactionMode::Deferred, |tx| {
        runs.set(runs.get() + 1);
        if runs.get() == 3
            && let Some(other) = other.take()
        {
            other.commit()?;
        }
        // After a read, a write does not wait for the lock.
        tx.exec("SELECT * FROM item", ())?;
        tx.exec("INSERT INTO item VALUES (1)", ())?;
        Ok(runs.get())
    });
    assert_eq!(done, Ok(3));
    // The program handles the error of the lock, and then fails with its own.
    runs.set(0);
    let other = pool.begin(TransactionMode::Immediate).unwrap();
    let done = pool.try_transaction(TransactionMode::Deferred, |tx| {
        runs.set(runs.get() + 1);
        tx.exec("SELECT * FROM item", ())?;
        assert_eq!(
            tx.exec("INSERT INTO item VALUES (2)", ())
                .unwrap_err()
                .kind(),
            ErrorKind::Busy
        );
        let count: i64 = tx.query_row("SELECT count(*) FROM item", ())?;
        Err::<(), _>(Refusal::TooPoor(count))
    });
    assert_eq!((done, runs.get()), (Err(Refusal::TooPoor(2)), 1));
    drop(other);
    // A transaction that the program has ended itself is not undone.
    let done = pool.try_transaction(TransactionMode::Immediate, |tx| {
        tx.exec("INSERT INTO item VALUES (3)", ())?;
        tx.exec("COMMIT", ())?;
        Err::<(), _>(Refusal::TooPoor(0))
    });
    assert!(
        matches!(done, Err(Refusal::Database(_, Outcome::Unknown))),
        "{done:?}"
    );
}

#[test]
fn many_rows_are_written_with_one_statement() {
    let (_cluster, pool) = start();
    pool.exec("CREATE TABLE fruit (id INTEGER PRIMARY KEY, name TEXT)", ())
        .unwrap();
    let insert = "INSERT INTO fruit VALUES (?, ?)";
    let write = |ids: std::ops::Range<i64>| {
        pool.transaction(TransactionMode::Immediate, |tx| {
            tx.exec_many(insert, ids.clone().map(|id| (id, format!("fruit {id}"))))
        })
    };
    assert_eq!(write(1000..3000).unwrap(), 2000);
    // The 701st row exists already.
    let error = write(300..1100).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Constraint);
    assert!(error.message().starts_with("row 701: "), "{error}");
    assert_eq!(write(0..0).unwrap(), 0);
    let count: i64 = pool.query_row("SELECT count(*) FROM fruit", ()).unwrap();
    assert_eq!(count, 2000);
}
