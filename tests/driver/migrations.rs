//! Migrations by refinery.

use std::sync::Barrier;
use std::thread;

use quorate::{Pool, TransactionMode};
use refinery::{Migration, Report, Runner, Target};

use crate::common::database::TestDatabase;
use crate::common::picodata::PicodataCluster;
use crate::servers::{assert_says, on_dqlite, on_postgres};

fn runner(texts: &[&str]) -> Runner {
    let named = |(sql, version): (&&str, _)| {
        Migration::unapplied(&format!("V{version}__step"), sql).unwrap()
    };
    Runner::new(&texts.iter().zip(1..).map(named).collect::<Vec<_>>())
}

fn versions(report: &Report) -> Vec<i32> {
    report
        .applied_migrations()
        .iter()
        .map(Migration::version)
        .collect()
}

fn column(pool: &Pool, sql: &str) -> Vec<i32> {
    pool.query(sql, ())
        .unwrap()
        .typed()
        .map(Result::unwrap)
        .collect()
}

const HISTORY: &str = "SELECT version FROM refinery_schema_history ORDER BY 1";
const RESET: &str = "DROP TABLE t; DROP TABLE refinery_schema_history";

fn check_three_instances(url: &str) {
    let inserts: Vec<_> = (2..=8)
        .map(|n| format!("INSERT INTO t VALUES ({n})"))
        .collect();
    let mut texts = vec!["CREATE TABLE t (n int); INSERT INTO t VALUES (1);"];
    texts.extend(inserts.iter().map(String::as_str));
    let (all, pool): (Vec<_>, _) = ((1..=8).collect(), Pool::open(url).unwrap());
    for grouped in [false, true, false] {
        let start = Barrier::new(3);
        let instance = || {
            let mut connection = Pool::open(url).unwrap();
            connection.ping().unwrap();
            start.wait();
            versions(
                &runner(&texts)
                    .set_grouped(grouped)
                    .run(&mut connection)
                    .unwrap(),
            )
        };
        let mut applied = thread::scope(|scope| {
            [(); 3]
                .map(|()| scope.spawn(instance))
                .map(|one| one.join().unwrap())
                .concat()
        });
        applied.sort_unstable();
        assert_eq!(applied, all);
        assert_eq!(column(&pool, "SELECT n FROM t ORDER BY n"), all);
        assert_eq!(column(&pool, HISTORY), all);
        pool.exec(RESET, ()).unwrap();
    }
}

fn check_failures_and_targets(url: &str) {
    let pool = Pool::open(url).unwrap();
    let connection = &mut pool.acquire().unwrap();
    let create = "CREATE TABLE t (n int)";
    let failing = [
        create,
        "INSERT INTO t VALUES (1); INSERT INTO absent VALUES (1)",
    ];
    let grouped = runner(&failing).set_grouped(true).run(connection);
    assert_says(
        grouped,
        &[
            "migration V2__step: line 1",
            "absent",
            "nothing of V1__step, V2__step was applied",
        ],
    );
    assert!(pool.exec("SELECT * FROM t", ()).is_err());

    let error = runner(&failing).run(connection).unwrap_err();
    assert_eq!(versions(error.report().unwrap()), [1]);
    assert!(!error.to_string().contains("unknown"), "{error}");
    let ending = runner(&[create, "BEGIN; INSERT INTO t VALUES (1); COMMIT"]);
    assert_says(ending.run(connection), &["V2__step", "remove its BEGIN"]);
    assert_says(runner(&["SELECT 1"]).run(connection), &["is different"]);
    let texts = [
        create,
        "-- nothing",
        "INSERT INTO t VALUES (3)",
        "INSERT INTO t VALUES (4)",
    ];
    assert_says(
        runner(&texts).run_iter(connection).next().unwrap(),
        &["call run"],
    );
    let mut twice = runner(&texts).get_migrations().clone();
    twice.push(Migration::unapplied("V3__other", "SELECT 1").unwrap());
    assert_says(Runner::new(&twice).run(connection), &["the same version"]);
    let mut open = connection.begin(TransactionMode::Deferred).unwrap();
    assert_says(runner(&texts).run(&mut *open), &["outside of one"]);
    drop(open);
    assert!(column(&pool, "SELECT n FROM t").is_empty());
    assert_eq!(column(&pool, HISTORY), [1]);

    let mut run = |target| versions(&runner(&texts).set_target(target).run(connection).unwrap());
    assert_eq!(run(Target::Version(2)), [2]);
    assert!(run(Target::FakeVersion(3)).is_empty());
    assert_eq!(run(Target::Latest), [4]);
    assert!(run(Target::Latest).is_empty());
    assert_eq!(column(&pool, "SELECT n FROM t"), [4]);
    let last = runner(&texts).get_last_applied_migration(connection);
    assert_eq!(last.unwrap().unwrap().version(), 4);
    pool.exec("UPDATE refinery_schema_history SET checksum = 'x'", ())
        .unwrap();
    assert_says(runner(&texts).run(connection), &["checksum \"x\""]);
    pool.exec(RESET, ()).unwrap();
}

#[test]
fn dqlite_applies_each_migration_once_and_whole() {
    on_dqlite(3, |url| {
        check_three_instances(url);
        check_failures_and_targets(url);
    });
}

#[test]
fn postgres_applies_each_migration_once_and_whole() {
    on_postgres(|url| {
        check_three_instances(&format!(
            "{url}on_connect=SET default_transaction_isolation TO 'repeatable read'"
        ));
        check_failures_and_targets(url);
        #[cfg(feature = "postgres")]
        {
            let block = "DO $$ BEGIN CREATE TABLE t (n int); END $$; CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; END";
            let mut client = quorate::client::Client::connect(url).unwrap();
            assert_eq!(versions(&runner(&[block]).run(&mut client).unwrap()), [1]);
        }
    });
}

#[test]
fn the_search_path_of_a_migration_ends_with_it() {
    on_postgres(|url| {
        let mut pool = Pool::open(url).unwrap();
        let runner = runner(&[
            "CREATE TABLE IF NOT EXISTS t (n int); INSERT INTO t VALUES (1)",
            "SET search_path = pg_temp, public; UPDATE public.t SET n = n + 1",
            "SELECT set_config('search_path', '', false); UPDATE public.t SET n = n + 1",
            "UPDATE t SET n = n + 1",
        ]);
        assert_eq!(versions(&runner.run(&mut pool).unwrap()), [1, 2, 3, 4]);
        assert_eq!(column(&pool, HISTORY), [1, 2, 3, 4]);
        assert_eq!(column(&pool, "SELECT n FROM t"), [4]);
    });
}

#[test]
fn a_migration_may_not_hide_the_history_behind_a_new_schema() {
    on_postgres(|url| {
        let mut pool = Pool::open(url).unwrap();
        let mut runner = runner(&[
            "CREATE TABLE IF NOT EXISTS public.t (n int); INSERT INTO t VALUES (1)",
            "CREATE SCHEMA IF NOT EXISTS app",
            "UPDATE t SET n = n + 1",
        ]);
        assert_says(runner.run(&mut pool), &["set_migration_table_name"]);
        assert_eq!(column(&pool, HISTORY), [1]);
        runner.set_migration_table_name("public.refinery_schema_history");
        assert_eq!(versions(&runner.run(&mut pool).unwrap()), [2, 3]);
        assert_eq!(column(&pool, "SELECT n FROM t"), [2]);
    });
}

#[test]
fn picodata_is_refused() {
    let servers = PicodataCluster::builder().instances(1).start();
    let mut pool = Pool::open(&servers.url(0)).unwrap();
    let refused = runner(&["CREATE TABLE t (n int)"]).run(&mut pool);
    assert_says(refused, &["picodata has no transactions"]);
}

const TABLES: &str = "
    CREATE TABLE box (id INTEGER PRIMARY KEY);
    CREATE TABLE item (box INTEGER REFERENCES box ON DELETE CASCADE);
    CREATE TRIGGER checked AFTER UPDATE ON item BEGIN SELECT 1; END;
    INSERT INTO box VALUES (1), (2);
    INSERT INTO item VALUES (1), (2);";
const REBUILD: &str = "
    CREATE TABLE new (id INTEGER PRIMARY KEY, label TEXT NOT NULL);
    INSERT INTO new SELECT id, '' FROM box;
    DROP TABLE box;
    ALTER TABLE new RENAME TO box;";

#[test]
fn a_rebuilt_table_keeps_the_rows_that_refer_to_it() {
    let with_pragmas = format!(
        "PRAGMA foreign_keys = OFF; {REBUILD} PRAGMA foreign_key_check; PRAGMA foreign_keys = ON;"
    );
    let long = format!("{}{with_pragmas}", "UPDATE item SET box = box;".repeat(200));
    for grouped in [false, true] {
        let db = TestDatabase::new("");
        if !db.has_own_engine() {
            let refused = runner(&[TABLES, REBUILD]).run(&mut db.clone());
            return assert_says(refused, &["line 4", "on_connect"]);
        }
        let connection = &mut db.acquire().unwrap();
        let mut texts = vec![TABLES, &with_pragmas, REBUILD, &long];
        runner(&texts).set_grouped(grouped).run(connection).unwrap();
        assert_eq!(column(&db, "SELECT box FROM item"), [1, 2]);

        // The new box gets the id of the deleted one.
        texts.push("DELETE FROM box WHERE id = 2; INSERT INTO box (label) VALUES ('new')");
        runner(&texts).run(connection).unwrap();
        assert_eq!(column(&db, "SELECT box FROM item"), [1]);
    }
}

#[test]
fn a_later_migration_may_complete_a_foreign_key() {
    let texts = [
        "CREATE TABLE country (code); CREATE TABLE city (country REFERENCES country (code))",
        "CREATE UNIQUE INDEX codes ON country (code)",
    ];
    let db = TestDatabase::new("");
    assert_eq!(
        versions(&runner(&texts).run(&mut db.clone()).unwrap()),
        [1, 2]
    );
}

fn check_errors(url: &str) {
    let mut pool = Pool::open(url).unwrap();
    let first = "\u{feff}CREATE TABLE t (n int PRIMARY KEY, up int REFERENCES t DEFERRABLE INITIALLY DEFERRED)";
    let rows = |count| -> String {
        let row = |n| format!("INSERT INTO t VALUES ({n}, NULL);\r\n");
        (0..count).map(row).collect()
    };
    for (text, cause) in [
        (rows(2) + "-- again\n" + &rows(1), "V2__step: line 4: "),
        (rows(300) + &rows(1), "V2__step: line 301: "),
        (rows(1) + "\nSELEC 1", "V2__step: line 3: "),
        (rows(1) + "COMMIT", "V2__step: line 2: "),
        ("INSERT INTO t VALUES (1, 2)".to_owned(), "foreign key"),
    ] {
        let error = runner(&[first, &text]).run(&mut pool).unwrap_err();
        let said = error.to_string();
        assert!(
            said.contains(cause) || said.to_lowercase().contains(cause),
            "{said}"
        );
        assert!(said.contains("nothing of V2__step was applied"), "{said}");
        assert_eq!(said.matches("applied").count(), 1, "{said}");
        assert!(column(&pool, "SELECT n FROM t").is_empty());
        assert_eq!(column(&pool, HISTORY), [1]);
    }
    let queries = rows(300) + "SELECT * FROM t; DELETE FROM t WHERE n = 0";
    runner(&[first, &queries]).run(&mut pool).unwrap();
    assert_eq!(column(&pool, "SELECT n FROM t").len(), 299);
}

#[test]
fn an_error_has_its_line_and_says_what_was_applied() {
    on_dqlite(1, check_errors);
    on_postgres(|url| {
        check_errors(url);
        let mut pool = Pool::open(url).unwrap();
        pool.exec(RESET, ()).unwrap();
        let failed = runner(&["SELECT 'é';\nSELECT 1,\n absent"]).run(&mut pool);
        assert_says(failed, &["line 3: "]);
    });
}

#[test]
fn a_migration_has_no_placeholders() {
    let text = r#"
        SELECT set_config('search_path', '', false);
        CREATE OR REPLACE FUNCTION public.twice(int) RETURNS int RETURN $1 * 2;
        CREATE TABLE public.t AS SELECT public.twice(cardinality((ARRAY[7, 9])[s :s]) + 7 %s) AS n
            FROM (SELECT 1 AS s) AS one WHERE '{"a": 1}'::jsonb ? 'a'"#;
    on_postgres(|url| {
        for style in ["native", "named", "question", "numbered", "pyformat"] {
            let mut pool = Pool::open(&format!("{url}placeholders={style}")).unwrap();
            runner(&[text]).run(&mut pool).unwrap();
            assert_eq!(column(&pool, "SELECT n FROM t"), [2], "{style}");
            pool.exec(RESET, ()).unwrap();
        }
    });
}

#[test]
fn a_migration_that_turns_foreign_keys_off_does_not_cascade() {
    let db = TestDatabase::new("");
    let mut pool = db.pool_with("");
    let tables = "CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (id REFERENCES p ON DELETE CASCADE);
        INSERT INTO p VALUES (1); INSERT INTO c VALUES (1), (1)";
    for write in ["INSERT OR REPLACE INTO p VALUES (1)", "DELETE FROM p"] {
        let text = format!("PRAGMA foreign_keys = off;\n{write}");
        assert_says(
            runner(&[tables, &text]).run(&mut pool),
            &["line 2", "on_connect"],
        );
    }
    let harmless =
        "PRAGMA foreign_keys = off; DELETE FROM c WHERE rowid = 1; PRAGMA foreign_keys = on";
    runner(&[tables, harmless]).run(&mut pool).unwrap();
    assert_eq!(column(&pool, "SELECT id FROM c"), [1]);
}

#[test]
fn rows_that_had_no_parent_before_stop_no_migration() {
    let db = TestDatabase::new("");
    let mut lax = db.pool_with("on_connect=PRAGMA foreign_keys = off");
    let mut texts = vec![TABLES, "DELETE FROM box WHERE id = 1"];
    runner(&texts).run(&mut lax).unwrap();
    assert_eq!(column(&lax, "PRAGMA foreign_keys"), [0]);
    texts.push(REBUILD);
    // A stock server rebuilds a table only without foreign keys.
    let mut pool = if db.has_own_engine() { db.clone() } else { lax };
    runner(&texts).run(&mut pool).unwrap();
    assert_eq!(column(&db, "SELECT box FROM item"), [1, 2]);
}
