//! PostgreSQL behind PgBouncer in transaction mode, which gives each transaction
//! a different connection to the server.

use std::process::{Child, Command};
use std::thread;

use crate::common::pgbouncer::{PgBouncer, shares_statements};
use crate::common::postgres::{DEADLINE, PostgresCluster, PostgresOptions};
use crate::common::wait_for;
use quorate::{Batch, Pool, Result, TransactionMode, Value};

const TABLES: &str = "CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE TABLE journal (id int, m mood); \
    CREATE TABLE orders (id int); INSERT INTO orders SELECT generate_series(0, 99)";

fn start() -> (PostgresCluster, PgBouncer) {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    cluster.sql(TABLES);
    let bouncer = PgBouncer::start(&cluster, 2);
    (cluster, bouncer)
}

/// Runs `work` in four pools at once, with the number of each.
fn in_four_pools(bouncer: &PgBouncer, options: &str, work: impl Fn(&Pool, i64) + Sync) {
    let url = bouncer.url(options);
    thread::scope(|scope| {
        for number in 0..4 {
            let (url, work) = (&url, &work);
            scope.spawn(move || work(&Pool::open(url).unwrap(), number));
        }
    });
}

/// Runs the statement of one of several sessions: half of them insert into the journal, and
/// half delete orders that do not exist.
fn write(pool: &Pool, number: i64, id: i64) -> Result<()> {
    let (sql, written) = match number % 2 {
        0 => ("INSERT INTO journal (id) VALUES ($1)", 1),
        _ => ("DELETE FROM orders WHERE id = $1", 0),
    };
    let done = pool.exec(sql, (id + 1000 * (number % 2),))?;
    assert_eq!(done.rows_affected, written, "{sql}");
    Ok(())
}

#[test]
fn without_a_cache_every_call_runs_its_own_statement() {
    let (cluster, bouncer) = start();
    in_four_pools(&bouncer, "statement_cache=0", |pool, number| {
        for id in 0..100 {
            write(pool, number, id).unwrap();
        }
    });
    let left = "SELECT (SELECT count(*) FROM orders), (SELECT count(*) FROM journal)";
    assert_eq!(cluster.sql(left), "100|200");
    let pool = Pool::open(&bouncer.url("statement_cache=0")).unwrap();
    for _ in 0..4 {
        let held: i64 = pool
            .query_row("SELECT count(*) FROM pg_prepared_statements", ())
            .unwrap();
        assert_eq!(held, 0);
    }
}

/// Covers queries, batches, transactions, types that must be looked up, and the results of `prepare`.
#[test]
fn without_a_cache_everything_else_works() {
    let (_cluster, bouncer) = start();
    in_four_pools(&bouncer, "statement_cache=0", |pool, number| {
        for round in 0..20 {
            let id = number * 1000 + round;
            work(pool, id).unwrap_or_else(|error| panic!("{id}: {error}"));
        }
    });
}

fn work(pool: &Pool, id: i64) -> Result<()> {
    let mut batch = Batch::new();
    batch.queue("INSERT INTO journal VALUES ($1, $2)", (id, "glad"))?;
    batch.queue("SELECT m, id FROM journal WHERE id = $1", (id,))?;
    batch.queue("SELECT $1::int + 1, ARRAY['sad'::mood]", (id,))?;
    let check = |answered: (Value, i64)| {
        assert_eq!(answered, (Value::Text("glad".into()), id));
    };
    let mut results = pool.send_batch(&batch)?;
    assert_eq!(results.exec()?.rows_affected, 1);
    check(results.query_row()?);
    let (next, moods): (i64, String) = results.query_row()?;
    assert_eq!((next, &*moods), (id + 1, r#"["sad"]"#));
    drop(results);

    let any = Value::Json(format!("[{id}]"));
    check(pool.query_row("SELECT m, id FROM journal WHERE id = ANY($1)", [any])?);
    pool.transaction(TransactionMode::Deferred, |transaction| {
        transaction.exec("UPDATE journal SET id = -id WHERE id = $1", (id,))?;
        let mut results = transaction.send_batch(&batch)?;
        assert_eq!(results.exec()?.rows_affected, 1);
        check(results.query_row()?);
        drop(results);
        check(transaction.query_row("SELECT m, id FROM journal WHERE id = $1", (id,))?);
        Ok(())
    })?;
    let mut connection = pool.acquire()?;
    let statement = connection.prepare("SELECT $1::text, $2::mood")?;
    assert_eq!(statement.parameters(), 2);
    Ok(())
}

/// The environment variable that tells a process of this test program to be one of those that work at once.
const URL: &str = "QUORATE_TEST_POOLER";

/// A named statement may be unknown on the connection that runs it, but it is never one of another process.
#[test]
fn a_prepared_statement_is_never_run_for_another_process() {
    if let Ok(url) = std::env::var(URL) {
        let (number, url) = url.split_once(' ').unwrap();
        let (pool, number) = (Pool::open(url).unwrap(), number.parse().unwrap());
        for id in 0..100 {
            if let Err(error) = write(&pool, number, id) {
                assert_eq!(error.sqlstate(), Some("26000"), "{error}");
                assert!(error.hint().unwrap().contains("statement_cache"));
            }
        }
        return;
    }
    let (cluster, bouncer) = start();
    let processes: Vec<Child> = (0..4)
        .map(|number| {
            let mut command = Command::new(std::env::current_exe().unwrap());
            command
                .args([
                    "--exact",
                    "pooler::a_prepared_statement_is_never_run_for_another_process",
                ])
                .env(URL, format!("{number} {}", bouncer.url("")));
            command.spawn().unwrap()
        })
        .collect();
    for mut process in processes {
        assert!(process.wait().unwrap().success());
    }
    assert_eq!(cluster.sql("SELECT count(*) FROM orders"), "100");
    assert_ne!(cluster.sql("SELECT count(*) FROM journal"), "0");
}

#[test]
fn a_cached_statement_gets_past_a_migration_and_each_close_is_announced() {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let mode = if shares_statements() {
        ""
    } else {
        "pool_mode=session"
    };
    let bouncer = PgBouncer::start_with(&cluster.address(), 1, mode);
    for (number, change) in ["ADD b int", "ALTER a TYPE bigint"].into_iter().enumerate() {
        cluster.sql(&format!("CREATE TABLE t{number} AS SELECT 1 AS a"));
        let read = |pool: &Pool| {
            let sql = format!("SELECT * FROM t{number}");
            (0..8).for_each(|_| assert!(pool.query(&*sql, ()).unwrap().next().unwrap().is_some()));
        };
        let pool = Pool::open(&bouncer.url("")).unwrap();
        read(&pool);
        cluster.sql(&format!("ALTER TABLE t{number} {change}"));
        read(&pool);
        let editions =
            "SELECT count(*) FROM pg_prepared_statements WHERE statement LIKE 'SELECT * FROM t%*/'";
        assert!(pool.query_row::<i64>(editions, ()).unwrap() > 0);
        drop(pool);
        let other = Pool::open(&bouncer.url("")).unwrap();
        let mut connection = other.acquire().unwrap();
        connection.exec("BEGIN", ()).unwrap();
        connection
            .exec(&*format!("SELECT * FROM t{number}"), ())
            .unwrap();
        connection.exec("COMMIT", ()).unwrap();
    }
    wait_for("the end of each client", DEADLINE, || {
        let log = bouncer.log();
        (log.matches("client close request").count() == log.matches("login attempt").count())
            .then_some(())
    });
}
