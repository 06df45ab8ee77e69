//! A connection returns to the pool in its original state, and texts
//! are correct whatever a program has set.

use crate::common::postgres::{Auth, DEADLINE, PostgresCluster, PostgresOptions};
use crate::common::proxy::{Direction, Proxy};
use crate::common::wait_for;
use quorate::{
    Batch, CancelHandle, Config, Connection, ErrorField, ErrorKind, Outcome, Pool, TransactionMode,
};

/// Starts a server, and a pool with one connection.
fn start() -> (PostgresCluster, Pool) {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let url = format!(
        "postgres://postgres@{}/postgres?pool_max_conns=1",
        cluster.address()
    );
    let pool = Pool::open(&url).unwrap();
    (cluster, pool)
}

fn text(pool: &Pool, sql: &str) -> String {
    pool.query_row(sql, ())
        .unwrap_or_else(|error| panic!("{sql}: {error}"))
}

#[test]
fn the_server_counts_no_closed_session_as_abandoned() {
    let (cluster, pool) = start();
    let others = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";
    for sql in ["SELECT 1", "SET search_path = public"] {
        let mut connection = pool.acquire().unwrap();
        connection.exec(sql, ()).unwrap();
        connection.discard();
    }
    text(&pool, "SELECT 'idle'");
    drop(pool);
    wait_for("the end of the sessions", DEADLINE, || {
        (cluster.sql(others) == "0").then_some(())
    });
    let abandoned = "SELECT sum(sessions_abandoned) FROM pg_stat_database";
    assert_eq!(cluster.sql(abandoned), "0");
}

#[test]
fn session_state_does_not_reach_the_next_user() {
    let (cluster, pool) = start();
    cluster.sql(
        "CREATE ROLE other; CREATE SCHEMA app; CREATE PROCEDURE leaves() LANGUAGE sql AS \
         $$ SELECT set_config('application_name', 'left', false) $$; \
         CREATE FUNCTION zone() RETURNS text LANGUAGE sql AS $$ SELECT set_config('TimeZone', 'CET', false) $$",
    );
    for (left, seen) in [
        (
            "SET search_path TO app",
            "SELECT current_setting('search_path')",
        ),
        ("SET ROLE other", "SELECT current_user::text"),
        (
            "SET SESSION AUTHORIZATION other",
            "SELECT session_user::text",
        ),
        (
            "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
            "SELECT current_setting('default_transaction_read_only')",
        ),
        (
            "SET statement_timeout = 12345",
            "SELECT current_setting('statement_timeout')",
        ),
        (
            "SELECT set_config('work_mem', '1MB', false)",
            "SELECT current_setting('work_mem')",
        ),
        (
            "CREATE TEMP TABLE left_over (a int)",
            "SELECT coalesce(to_regclass('left_over')::text, 'none')",
        ),
        (
            "SELECT pg_advisory_lock(7)",
            "SELECT count(*)::text FROM pg_locks WHERE locktype = 'advisory'",
        ),
        (
            "LISTEN news",
            "SELECT count(*)::text FROM pg_listening_channels()",
        ),
        (
            "PREPARE own AS SELECT 1",
            "SELECT count(*)::text FROM pg_prepared_statements WHERE name = 'own'",
        ),
        (
            "CALL leaves()",
            "SELECT current_setting('application_name')",
        ),
        (
            "DO $$ BEGIN SET work_mem = '1MB'; END $$",
            "SELECT current_setting('work_mem')",
        ),
        // Only the server's own report reveals this change.
        ("SELECT zone()", "SELECT current_setting('TimeZone')"),
    ] {
        let before = text(&pool, seen);
        let mut connection = pool.acquire().unwrap();
        connection.exec(left, ()).unwrap();
        let own: String = connection.query_row(seen, ()).unwrap();
        assert_ne!(
            own, before,
            "{left}: who keeps the connection keeps what it has set"
        );
        drop(connection);
        // The server releases a lock a moment after its connection has ended.
        let is_as_before = || (text(&pool, seen) == before).then_some(());
        wait_for(left, DEADLINE, is_as_before);
        if left.starts_with("LISTEN") {
            // A pool refuses it.
            continue;
        }
        pool.exec(format!("{left}; SELECT 1"), ()).unwrap();
        wait_for(left, DEADLINE, is_as_before);
        let mut batch = Batch::new();
        batch.queue(left, ()).unwrap();
        batch.queue("SELECT 1", ()).unwrap();
        pool.send_batch(&batch).unwrap().exec().unwrap();
        wait_for(left, DEADLINE, is_as_before);
    }
}

#[test]
fn configured_settings_are_kept() {
    let (cluster, _pool) = start();
    let url = format!(
        "postgres://postgres@{}/postgres?pool_max_conns=1&on_connect=SET%20TimeZone%20TO%20'CET'",
        cluster.address()
    );
    let pool = Pool::open(&url).unwrap();
    let seen = "SELECT current_setting('TimeZone') || ' ' || pg_backend_pid()";
    let first = text(&pool, seen);
    assert!(first.starts_with("CET "), "{first}");
    assert_eq!(text(&pool, seen), first);
    pool.exec("SET TimeZone TO 'Japan'; SELECT 1", ()).unwrap();
    assert_eq!(text(&pool, seen), first);
}

#[test]
fn a_transaction_is_repeated_on_another_session_only_if_the_lost_one_had_run_nothing_before() {
    let (_cluster, pool) = start();
    for has_run in [false, true] {
        let (mut connection, mut runs) = (pool.acquire().unwrap(), 0);
        if has_run {
            connection.exec("SELECT 1", ()).unwrap();
        }
        let done = connection.transaction(TransactionMode::Deferred, |transaction| {
            runs += 1;
            transaction.exec("SELECT 1", ())?;
            transaction.exec(
                "SELECT pg_terminate_backend(pg_backend_pid()) WHERE $1",
                [runs == 1],
            )
        });
        let expected = has_run.then_some(ErrorKind::Closed);
        assert_eq!(done.err().map(|error| error.kind()), expected);
        assert_eq!(connection.is_lost(), has_run);
    }
}

#[test]
fn ordinary_statements_keep_the_connection() {
    let (_cluster, pool) = start();
    let pid = || text(&pool, "SELECT pg_backend_pid()::text");
    let first = pid();
    pool.exec("CREATE TABLE t (a int); INSERT INTO t VALUES (1)", ())
        .unwrap();
    pool.transaction(TransactionMode::Deferred, |transaction| {
        transaction.exec("SET LOCAL TimeZone = 'CET'", ())?;
        transaction.exec("SELECT set_config('app.user', 'a', true)", ())?;
        transaction.exec("SELECT pg_advisory_xact_lock(1)", ())?;
        transaction.exec("CREATE TEMP TABLE u (a int) ON COMMIT DROP", ())?;
        transaction.exec("UPDATE t SET a = 2", ())
    })
    .unwrap();
    assert_eq!(pid(), first);
}

#[test]
fn texts_are_right_whatever_client_encoding_was_set() {
    let (_cluster, pool) = start();
    pool.exec("CREATE TABLE t (a text)", ()).unwrap();
    for set in [
        "SET client_encoding TO 'LATIN1'",
        "SET NAMES 'WIN1252'",
        "SELECT set_config('client_encoding', 'LATIN1', false)",
    ] {
        let mut connection = pool.acquire().unwrap();
        connection.exec(set, ()).unwrap();
        connection
            .exec("INSERT INTO t VALUES ($1), ('\u{e9}')", ("\u{e9}\u{20ac}",))
            .unwrap();
        let rows = connection.query("SELECT a, length(a) FROM t", ()).unwrap();
        let rows: Vec<(String, i32)> = rows.typed().map(Result::unwrap).collect();
        let expected = [("\u{e9}\u{20ac}".to_owned(), 2), ("\u{e9}".to_owned(), 1)];
        assert_eq!(rows, expected, "{set}");
        connection.exec("BEGIN", ()).unwrap();
        connection.exec(set, ()).unwrap();
        connection.exec("SELECT 1 / 0", ()).unwrap_err();
        connection.exec("ROLLBACK", ()).unwrap();
        let one: String = connection.query_row("SELECT '\u{e9}'", ()).unwrap();
        assert_eq!(one, "\u{e9}", "{set}");
        connection.exec("TRUNCATE t", ()).unwrap();

        let mut batch = Batch::new();
        batch.queue(set, ()).unwrap();
        batch.queue("INSERT INTO t VALUES ('\u{e9}')", ()).unwrap();
        let error = connection.send_batch(&batch).err().unwrap();
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    }
    // Dumps begin with this statement.
    let mut batch = Batch::new();
    batch.queue("SET client_encoding = 'UTF8'", ()).unwrap();
    batch.queue("SELECT '\u{e9}'", ()).unwrap();
    let mut results = pool.send_batch(&batch).unwrap();
    results.exec().unwrap();
    assert_eq!(results.query_row::<String>().unwrap(), "\u{e9}");
}

#[test]
fn statements_are_split_as_the_server_reads_them() {
    let (_cluster, pool) = start();
    let sql = r"SELECT 'it\'s; 1', $1::int";
    let plain = r"SELECT 'a\', $1::int -- '";
    let mut connection = pool.acquire().unwrap();
    let read = |connection: &mut quorate::Connection, sql: &str| {
        connection.query_row::<(String, i32)>(sql, (7,)).unwrap()
    };
    assert_eq!(read(&mut connection, plain), (r"a\".to_owned(), 7));
    connection
        .exec("SET standard_conforming_strings = off", ())
        .unwrap();
    for _ in 0..2 {
        assert_eq!(read(&mut connection, sql), ("it's; 1".to_owned(), 7));
    }
    connection
        .exec("SET standard_conforming_strings = on", ())
        .unwrap();
    assert_eq!(read(&mut connection, plain), (r"a\".to_owned(), 7));
    connection
        .exec("SET standard_conforming_strings = off", ())
        .unwrap();
    drop(connection);
    assert_eq!(
        read(&mut pool.acquire().unwrap(), plain),
        (r"a\".to_owned(), 7)
    );
}

#[test]
fn placeholders_are_found_as_the_server_reads_strings() {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    for (style, sql, text) in [
        ("native", r"SELECT 'it\'s $1', $1::int", "it's $1"),
        ("question", r"SELECT 'it\'s ?', ?::int", "it's ?"),
        (
            "named",
            r"SELECT 'it\'s :value', :value::int",
            "it's :value",
        ),
    ] {
        let pool = Pool::open(&format!(
            "postgres://postgres@{}/postgres?placeholders={style}&options=-cstandard_conforming_strings%3Doff",
            cluster.address()
        ))
        .unwrap();
        let row: (String, i32) = pool.query_row(sql, (7,)).unwrap();
        assert_eq!(row, (text.to_owned(), 7), "{sql}");
        let error = pool.exec(format!("{sql}, nosuch"), (7,)).unwrap_err();
        let position = (sql.len() + ", n".len()).to_string();
        assert_eq!(
            error.field(ErrorField::Position),
            Some(&*position),
            "{error}"
        );
    }
}

#[test]
fn a_text_without_a_statement_does_nothing() {
    let (_cluster, pool) = start();
    for sql in ["", ";", " -- the end\n", "/* a */ ; ;"] {
        assert_eq!(pool.exec(sql, ()).unwrap().rows_affected, 0);
        let mut rows = pool.query(sql, ()).unwrap();
        assert!(rows.columns().is_empty() && rows.next().unwrap().is_none());
        drop(rows);
        let mut connection = pool.acquire().unwrap();
        assert_eq!(connection.prepare(sql).unwrap().parameters(), 0);
        let mut batch = Batch::new();
        for sql in [sql, "SELECT 4", sql] {
            batch.queue(sql, ()).unwrap();
        }
        let mut results = connection.send_batch(&batch).unwrap();
        assert_eq!(results.exec().unwrap().rows_affected, 0);
        assert_eq!(results.query_row::<i32>().unwrap(), 4);
        assert_eq!(results.exec().unwrap().rows_affected, 0);
    }
}

#[test]
fn a_connection_that_the_server_has_closed_is_replaced_before_a_statement_is_sent() {
    let cluster = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    let pool = Pool::open(&format!("postgres://app@{}/postgres", cluster.address())).unwrap();
    let select =
        |connection: &mut Connection| connection.query_row::<(i32,)>("SELECT pg_backend_pid()", ());
    let first = select(&mut pool.acquire().unwrap()).unwrap();
    // The pool is not asked again between the checkout and the first call.
    let mut connection = pool.acquire().unwrap();
    let end = "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = 'app'";
    cluster.sql(end);
    std::thread::sleep(std::time::Duration::from_millis(100));
    assert_ne!(select(&mut connection).unwrap(), first);
    // In a transaction, it is known that the statement was not sent.
    let mut transaction = connection.begin(TransactionMode::Deferred).unwrap();
    transaction.exec("SELECT 1", ()).unwrap();
    cluster.sql(end);
    std::thread::sleep(std::time::Duration::from_millis(100));
    let error = transaction.exec("SELECT 1", ()).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Disconnected, Outcome::NotSent)
    );
}

/// Starts a server with a function and a view that change the session, and returns its URL, for one connection.
fn start_with_hidden_changes() -> (PostgresCluster, String) {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    cluster.sql(
        "CREATE FUNCTION enter() RETURNS text LANGUAGE sql AS \
         $$ SELECT pg_advisory_lock(5); SELECT set_config('work_mem', '1MB', false) $$; \
         CREATE VIEW entered AS SELECT enter()",
    );
    let url = format!(
        "postgres://postgres@{}/postgres?pool_max_conns=1",
        cluster.address()
    );
    (cluster, url)
}

#[test]
fn the_option_says_after_which_statements_a_session_is_reset() {
    let (cluster, url) = start_with_hidden_changes();
    let statements = [
        "SET work_mem = '1MB'; SELECT 1",
        "SELECT enter()",
        "SELECT * FROM entered",
    ];
    for (option, resets) in [("explicit", 1), ("auto", 2), ("always", 3)] {
        for (index, sql) in statements.into_iter().enumerate() {
            let on_connect = "SET%20work_mem%20TO%20'2MB';CREATE%20TEMP%20TABLE%20own%20()";
            let pool = Pool::open(&format!(
                "{url}&session_reset={option}&on_connect={on_connect}"
            ))
            .unwrap();
            let session = "SELECT current_setting('work_mem'), pg_backend_pid(), count(*) FROM own";
            let (_, before, _): (String, i64, i64) = pool.query_row(session, ()).unwrap();
            pool.exec(sql, ()).unwrap();
            if index < resets {
                // The lock is released without a next user.
                cluster.sql("SET lock_timeout = '30s'; SELECT pg_advisory_lock(5)");
            }
            let (setting, after, _): (String, i64, i64) = pool.query_row(session, ()).unwrap();
            let expected = if index < resets { "2MB" } else { "1MB" };
            assert_eq!((&*setting, after), (expected, before), "{option}: {sql}");
            pool.close().unwrap();
        }
    }
}

#[test]
fn the_next_statement_does_not_wait_for_the_reset() {
    let (cluster, url) = start_with_hidden_changes();
    let proxy = Proxy::start(&cluster.address());
    let pool = Pool::open(&url.replace(&cluster.address(), proxy.address())).unwrap();
    cluster.sql("CREATE TABLE note (setting text)");
    let insert = "INSERT INTO note VALUES (current_setting('work_mem'))";
    let mut connection = pool.acquire().unwrap();
    connection.prepare(insert).unwrap();
    connection.exec("SELECT enter()", ()).unwrap();
    proxy.delay(Direction::ToClient, 2 * DEADLINE);
    drop(connection);
    let cancel = CancelHandle::new();
    std::thread::scope(|scope| {
        scope.spawn(|| pool.cancel_with(&cancel).exec(insert, ()));
        let stored = || Some(cluster.sql("TABLE note")).filter(|row| !row.trim().is_empty());
        assert_eq!(wait_for("the row", DEADLINE, stored).trim(), "4MB");
        cancel.cancel();
    });
}

#[test]
fn a_statement_behind_a_failed_reset_runs_once_in_a_new_session() {
    let (cluster, url) = start_with_hidden_changes();
    cluster.sql("CREATE TABLE note (setting text); CREATE SEQUENCE runs");
    // Its second run, in the reset, fails after the next statement was sent.
    let on_connect = "SELECT 1 / (2 - nextval('runs')) FROM pg_sleep(0.1)";
    let insert = "INSERT INTO note VALUES (current_setting('work_mem'))";
    for sql in [insert.to_owned(), format!("ROLLBACK; {insert}")] {
        cluster.sql("TRUNCATE note; ALTER SEQUENCE runs RESTART");
        let mut config = Config::parse(&url).unwrap();
        config.set_on_connect(on_connect);
        let pool = Pool::with_config(config).unwrap();
        pool.acquire().unwrap().prepare(insert).unwrap();
        pool.exec("SELECT enter()", ()).unwrap();
        pool.exec(&sql, ()).unwrap();
        assert_eq!(
            cluster
                .sql("SELECT setting, last_value FROM note, runs")
                .trim(),
            "4MB|3",
            "{sql}"
        );
        pool.close().unwrap();
    }
}
