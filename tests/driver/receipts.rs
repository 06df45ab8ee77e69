//! When `exactly_once` gets a receipt, where and as whom it writes it, and that a program does not notice.

use std::net::TcpStream;
use std::time::Duration;

use quorate::{Config, Connection, ErrorKind, Outcome, Pool, TransactionMode};

use crate::common::cluster::Cluster;
use crate::common::database::assert_error;
use crate::common::postgres::PostgresCluster;
use crate::common::proxy::{Direction, Proxy};
use crate::common::tap::Tap;
use crate::common::wait_for;
use crate::exactly_once::{INSERT, OPTIONS, count, on_both, postgres_url, start_postgres};

/// Only the request that commits has this text.
const COMMITTING: &str = "AS r VALUES";

fn without_option(url: &str) -> Pool {
    Pool::open(&url.replace("exactly_once=on", "exactly_once=off")).unwrap()
}

fn has_table(pool: &Pool) -> bool {
    pool.exec("SELECT 1 FROM quorate_receipts", ()).is_ok()
}

fn run(connection: &mut Connection, texts: &[&str]) {
    for sql in texts {
        connection.exec(*sql, ()).expect(sql);
    }
}

fn through(proxy: &Proxy, url: &str) -> Pool {
    let mut config = Config::parse(url).unwrap();
    let address = proxy.address().to_owned();
    config.set_dial(move |_, _| Ok(TcpStream::connect(&address)?.into()));
    Pool::with_config(config).unwrap()
}

#[test]
fn a_reader_writes_nothing_and_waits_for_no_writer() {
    on_both(|_, url| {
        let (other, pool) = (without_option(url), Pool::open(url).unwrap());
        let read = [
            "BEGIN",
            "SELECT count(*) FROM t",
            "SELECT ltrim(' a')",
            "COMMIT",
        ];
        let mut writer = other.acquire().unwrap();
        run(&mut writer, &["BEGIN", "INSERT INTO t VALUES (1)"]);
        run(&mut pool.acquire().unwrap(), &read);
        run(&mut writer, &["COMMIT"]);
        let more: &[&str] = match url.starts_with("dqlite") {
            true => &["BEGIN IMMEDIATE", "SELECT 1", "COMMIT"],
            false => &[
                "SELECT reverse('a')",
                "BEGIN",
                "SELECT reverse('a')",
                "COMMIT",
            ],
        };
        run(&mut pool.acquire().unwrap(), more);
        assert!(!has_table(&other));
    });
}

/// A pool's first write comes when its transaction has read, so no row could be inserted for it before.
#[test]
fn the_first_transaction_of_a_pool_is_settled() {
    on_both(|address, url| {
        let (proxy, other) = (Proxy::start(address), without_option(url));
        let begin = match url.starts_with("dqlite") {
            true => "BEGIN",
            false => "BEGIN ISOLATION LEVEL SERIALIZABLE",
        };
        // The first two create the table.
        for (n, lost, is_applied) in [
            (1, Direction::ToServer, false),
            (2, Direction::ToClient, true),
            (3, Direction::ToServer, false),
            (4, Direction::ToClient, true),
        ] {
            let pool = through(&proxy, url);
            let mut connection = pool.acquire().unwrap();
            run(&mut connection, &[begin, "SELECT count(*) FROM t"]);
            connection.exec(INSERT, [n]).unwrap();
            proxy.lose(lost, COMMITTING);
            match connection.exec("COMMIT", ()) {
                Ok(_) => assert!(is_applied),
                Err(error) => assert!(!is_applied && error.is_retryable(), "{n}: {error}"),
            }
            assert!(proxy.has_lost());
            assert_eq!(
                count(&other, &format!("t WHERE n = {n}")),
                i64::from(is_applied)
            );
            if n == 1 {
                other.exec("DROP TABLE quorate_receipts", ()).unwrap();
            }
        }
    });
}

#[test]
fn a_program_can_drop_all_tables_and_write_again() {
    on_both(|_, url| {
        let (other, pool) = (without_option(url), Pool::open(url).unwrap());
        let drops = ["DROP TABLE quorate_receipts", "DROP TABLE u"];
        for in_transaction in [false, true] {
            let mut connection = pool.acquire().unwrap();
            run(
                &mut connection,
                &["CREATE TABLE u (n int)", "INSERT INTO u VALUES (1)"],
            );
            assert!(has_table(&other));
            match in_transaction {
                true => run(&mut connection, &["BEGIN", drops[0], drops[1], "COMMIT"]),
                false => run(&mut connection, &drops),
            }
            assert!(!has_table(&other));
        }
        // Nor does a write fail if another program drops it.
        for texts in [
            &["INSERT INTO t VALUES (1)"][..],
            &["INSERT INTO t VALUES (2)"],
            &["BEGIN", "INSERT INTO t VALUES (3)", "COMMIT"],
        ] {
            run(&mut pool.acquire().unwrap(), texts);
            other.exec(drops[0], ()).unwrap();
        }
        assert_eq!(count(&other, "t"), 3);
    });
}

#[test]
fn a_backup_with_receipts_is_restored() {
    let (cluster, folder) = (Cluster::start(1), tempfile::tempdir().unwrap());
    let url = |name: &str| format!("dqlite://{}/{name}?{OPTIONS}", cluster.address(0));
    let file = folder.path().join("backup");
    let backup = rusqlite::Connection::open(&file).unwrap();
    let schema = "CREATE TABLE t (n); INSERT INTO t VALUES (1); CREATE TABLE quorate_receipts \
                  (id bigint PRIMARY KEY, number bigint NOT NULL, results text NOT NULL, is_open integer NOT NULL, used bigint NOT NULL)";
    backup.execute_batch(schema).unwrap();
    let emptied = Pool::open(&url("emptied")).unwrap();
    run(
        &mut emptied.acquire().unwrap(),
        &["CREATE TABLE u (n)", "DROP TABLE u"],
    );
    for name in ["new", "emptied"] {
        let client = quorate::dqlite::ClusterClient::open(&url("app")).unwrap();
        assert_eq!(client.restore(&file, name, |_, _| {}).unwrap(), 1);
        let pool = Pool::open(&url(name)).unwrap();
        pool.exec(INSERT, [2]).unwrap();
        assert_eq!(count(&pool, "t"), 2);
    }
}

/// Returns a server whose table `t` notes at each commit who has committed.
fn server_with_roles() -> PostgresCluster {
    let server = start_postgres();
    server.sql(
        "CREATE ROLE end_user; GRANT end_user TO app; CREATE TABLE t (n int); CREATE TABLE seen (who name);
         GRANT ALL ON t, seen TO app, end_user; GRANT SELECT ON t TO guest;
         CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
             IF new.n < 0 THEN RAISE 'no' USING ERRCODE = '25P02'; END IF;
             INSERT INTO public.seen VALUES (current_user); RETURN NULL; END $$;
         CREATE CONSTRAINT TRIGGER see AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION see();
         CREATE FUNCTION become() RETURNS int LANGUAGE plpgsql AS $$ BEGIN SET LOCAL ROLE end_user; RETURN 1; END $$;
         CREATE SCHEMA tenant AUTHORIZATION app",
    );
    server
}

#[test]
fn a_role_that_only_reads_needs_no_table() {
    let server = server_with_roles();
    let guest = Pool::open(&postgres_url(&server, "guest")).unwrap();
    let texts = [
        "SELECT reverse('ab')",
        "NOTIFY somebody",
        "BEGIN",
        "SELECT * FROM t",
        "CREATE TEMP TABLE own (n int)",
        "INSERT INTO own VALUES (1)",
        "COMMIT",
        "INSERT INTO own VALUES (2)",
    ];
    run(&mut guest.acquire().unwrap(), &texts);
    assert!(!has_table(&guest));
}

#[test]
fn the_receipt_is_written_as_the_pools_role_and_in_its_schema() {
    let server = server_with_roles();
    let (proxy, url) = (
        Proxy::start(&server.address()),
        postgres_url(&server, "app"),
    );
    let other = without_option(&url);
    let insert = "INSERT INTO public.t VALUES (1)";
    let programs: [(&[&str], &str); 5] = [
        (&["SET search_path TO tenant", insert], "app"),
        (&["SET ROLE end_user", insert], "end_user"),
        (
            &["BEGIN", "SET LOCAL ROLE end_user", insert, "COMMIT"],
            "end_user",
        ),
        (
            &[
                "BEGIN",
                "SELECT set_config('role', 'end_user', true)",
                insert,
                "COMMIT",
            ],
            "end_user",
        ),
        (&["INSERT INTO t VALUES (become())"], "end_user"),
    ];
    for (texts, committer) in programs {
        // Once with a new pool, and once with a lost answer.
        let pool = through(&proxy, &url);
        run(&mut pool.acquire().unwrap(), texts);
        proxy.lose(Direction::ToClient, COMMITTING);
        run(&mut pool.acquire().unwrap(), texts);
        assert!(proxy.has_lost(), "{texts:?}");
        assert_eq!(
            count(&other, &format!("seen WHERE who = '{committer}'")),
            2,
            "{texts:?}"
        );
        assert_eq!(other.execute("DELETE FROM seen", ()).unwrap(), 2);
    }
    assert_eq!(
        count(
            &other,
            "pg_tables WHERE tablename = 'quorate_receipts' AND schemaname = 'public'"
        ),
        1
    );
    assert_eq!(
        count(&other, "pg_tables WHERE tablename = 'quorate_receipts'"),
        1
    );

    let error = Pool::open(&url).unwrap().exec(INSERT, [-1]).unwrap_err();
    assert_error(&error, ErrorKind::Database, Outcome::Rejected, "no");
}

#[test]
fn a_token_is_found_in_another_schema_and_a_schema_can_be_dropped() {
    let server = server_with_roles();
    let url = postgres_url(&server, "app");
    let tenant = Pool::open(&format!("{url}&on_connect=SET search_path TO tenant")).unwrap();
    tenant.exec("CREATE TABLE u (n int)", ()).unwrap();
    tenant
        .exec("INSERT INTO quorate_receipts VALUES (0, 1, '', 1, 9e9)", ())
        .unwrap();
    let pool = Pool::open(&url).unwrap();
    pool.exec(INSERT, [1]).unwrap();
    assert!(pool.settle("q1-0000000000000000-1-0001").unwrap());
    tenant.exec("DROP SCHEMA tenant CASCADE", ()).unwrap();
    assert_eq!(count(&pool, "pg_namespace WHERE nspname = 'tenant'"), 0);
}

/// All answers to a group are lost, also the errors of those that have failed.
#[test]
fn the_receipt_of_a_group_tells_each_write_its_own_result() {
    let cluster = Cluster::start(1);
    let url = format!(
        "dqlite://{}/app?{OPTIONS}&busy_timeout=60s",
        cluster.address(0)
    );
    let proxy = Proxy::start(cluster.address(0));
    // A pool forms groups only for a server that shares no commits.
    let (tap, address) = (Tap::without_native(), proxy.address().to_owned());
    let mut config = Config::parse(&url).unwrap();
    config.set_dial(move |_, deadline| tap.dial(&address, deadline));
    let pool = Pool::with_config(config).unwrap();
    pool.exec(
        "CREATE TABLE t (id INTEGER PRIMARY KEY, n CHECK (n % 3 > 0))",
        (),
    )
    .unwrap();
    let mut first = 0;
    proxy.lose(Direction::ToClient, "SAVEPOINT quorate_group");
    wait_for("a group", Duration::from_secs(60), || {
        first += 9;
        std::thread::scope(|scope| {
            for n in first..first + 9 {
                let pool = &pool;
                scope.spawn(
                    move || match pool.exec("INSERT INTO t (n) VALUES (?)", [n]) {
                        Ok(done) => assert_eq!(
                            count(
                                pool,
                                &format!("t WHERE id = {} AND n = {n}", done.last_insert_id)
                            ),
                            1
                        ),
                        Err(error) => assert!(
                            n % 3 == 0 && error.outcome() == Outcome::Rejected,
                            "{n}: {error}"
                        ),
                    },
                );
            }
        });
        proxy.has_lost().then_some(())
    });
    assert_eq!(count(&pool, "t"), first / 9 * 6);
}

/// Each way for a transaction to write × whether its commit or the answer is lost.
#[test]
fn a_commit_is_settled_however_its_transaction_has_come_to_write() {
    let server = start_postgres();
    server.sql(
        "CREATE TABLE w (n int); GRANT ALL ON w TO PUBLIC; \
         CREATE FUNCTION put() RETURNS int LANGUAGE sql AS 'INSERT INTO w VALUES (1) RETURNING n'",
    );
    let (url, proxy) = (
        postgres_url(&server, "app"),
        Proxy::start(&server.address()),
    );
    let other = without_option(&url);
    let read_only = "&on_connect=SET default_transaction_read_only = on";
    let ways: [(&str, &[&str]); 3] = [
        (
            read_only,
            &["BEGIN READ WRITE", "INSERT INTO w VALUES (1)", "COMMIT"],
        ),
        (
            read_only,
            &[
                "BEGIN",
                "SET TRANSACTION READ WRITE",
                "SELECT put()",
                "COMMIT",
            ],
        ),
        (
            "",
            &[
                "BEGIN",
                "DECLARE c CURSOR FOR SELECT put()",
                "MOVE ALL c",
                "COMMIT",
            ],
        ),
    ];
    // Nothing is written for a session that has written nothing.
    let refused = Pool::open(&format!("{url}{read_only}")).unwrap();
    let error = refused.exec("INSERT INTO w VALUES (1)", ()).unwrap_err();
    assert_eq!(error.sqlstate(), Some("25006"));
    assert!(!has_table(&other));
    for (option, texts) in ways {
        for lost in [Direction::ToServer, Direction::ToClient] {
            other.exec("DELETE FROM w", ()).unwrap();
            let pool = through(&proxy, &format!("{url}{option}"));
            let mut connection = pool.acquire().unwrap();
            let (last, before) = texts.split_last().unwrap();
            run(&mut connection, before);
            proxy.lose(lost, COMMITTING);
            let outcome = connection.exec(*last, ()).map_err(|error| error.outcome());
            assert!(proxy.has_lost(), "{texts:?}");
            assert_ne!(outcome, Err(Outcome::Unknown), "{texts:?}");
            assert_eq!(count(&other, "w"), i64::from(outcome.is_ok()), "{texts:?}");
        }
    }
}

#[test]
fn the_table_is_not_created_where_a_publication_would_include_it() {
    let server = start_postgres();
    let url = postgres_url(&server, "app");
    let other = without_option(&url);
    other.exec("CREATE TABLE w (n int)", ()).unwrap();
    let version: String = other.query_row("SHOW server_version_num", ()).unwrap();
    let has_schemas = version.parse::<u32>().unwrap() >= 150_000;
    for tables in ["ALL TABLES"]
        .into_iter()
        .chain(has_schemas.then_some("TABLES IN SCHEMA public"))
    {
        server.sql(&format!("CREATE PUBLICATION everything FOR {tables}"));
        let pool = Pool::open(&url).unwrap();
        let alone = pool.exec("INSERT INTO w VALUES (1)", ()).map(drop);
        let within = pool.transaction(TransactionMode::Deferred, |tx| {
            tx.exec("INSERT INTO w VALUES (1)", ()).map(drop)
        });
        for error in [alone.unwrap_err(), within.unwrap_err()] {
            assert_eq!(
                (error.kind(), error.outcome()),
                (ErrorKind::Config, Outcome::Rejected)
            );
            assert!(
                error.message().contains("the publication everything"),
                "{error}"
            );
        }
        assert_eq!(count(&pool, "w"), 0);
        assert!(!has_table(&other));
        server.sql("DROP PUBLICATION everything");
    }
    server.sql("CREATE PUBLICATION some_tables FOR TABLE w");
    let pool = Pool::open(&url).unwrap();
    pool.exec("INSERT INTO w VALUES (1)", ()).unwrap();
    // The cure: a table that exists is used.
    server.sql("CREATE PUBLICATION everything FOR ALL TABLES");
    let pool = Pool::open(&url).unwrap();
    pool.exec("INSERT INTO w VALUES (1)", ()).unwrap();
}

/// The large result is beyond what is read ahead.
#[test]
fn the_rows_of_a_write_hold_no_lock_unless_they_are_many() {
    on_both(|_, url| {
        let (other, pool) = (without_option(url), Pool::open(url).unwrap());
        let fill = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 400) INSERT INTO t SELECT n FROM c";
        other.exec(fill, ()).unwrap();
        for (size, read, is_committed) in [
            (1, 400, true),
            (1, 1, true),
            (100_000, 400, false),
            (100_000, 1, false),
        ] {
            let sql = format!(
                "UPDATE t SET n = n + 1000 RETURNING n, '{}'",
                "x".repeat(size)
            );
            let least = || other.query_row::<i64>("SELECT min(n) FROM t", ()).unwrap();
            let before = least();
            let mut rows = match pool.query(&sql, ()) {
                Err(error) if error.kind() == ErrorKind::Unsupported => {
                    return quorate_testing::not_run("this dqlite has no RETURNING");
                }
                rows => rows.unwrap(),
            };
            assert_eq!(least() > before, is_committed, "{size}");
            let mut sum = 0;
            for _ in 0..read {
                let row = rows.next().unwrap().unwrap();
                assert_eq!(row.get::<&str>(1).unwrap().len(), size);
                sum += row.get::<i64>(0).unwrap() - before - 1000;
            }
            assert!(read < 400 || sum == 399 * 200 && rows.next().unwrap().is_none());
            rows.close().unwrap();
            assert_eq!(least(), before + 1000);
        }
    });
}
