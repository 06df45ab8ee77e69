use crate::connection::batch::Batch;
use crate::error::{ErrorKind, Outcome};
use crate::net::socket::Idle;
use crate::pool::driver::BatchStep;
use crate::postgres::tests::*;

/// Runs a batch. Returns the rows of each statement, or the number of affected rows in a row of its own.
fn run(session: &mut Testing, batch: &Batch) -> Vec<Result<Vec<Vec<Value>>>> {
    session.0.start_batch(batch.items(), &seconds(20)).unwrap();
    let mut all = Vec::new();
    while let Some(step) = session.0.next_step(&seconds(20)) {
        all.push(match step {
            Ok(BatchStep::Done(result)) => Ok(vec![vec![Value::Int(result.rows_affected as i64)]]),
            Ok(BatchStep::Rows) => session.rows(),
            Err(error) => Err(error),
        });
    }
    all
}

#[test]
fn each_statement_has_its_own_response() {
    let cluster = shared();
    let mut session = open(&cluster);
    let mut batch = Batch::new();
    batch
        .queue("CREATE TEMP TABLE b (id int PRIMARY KEY, t text)", ())
        .unwrap();
    for id in 1..=3 {
        batch
            .queue("INSERT INTO b VALUES ($1, $2)", (id, "x"))
            .unwrap();
    }
    batch
        .queue("INSERT INTO b VALUES ($1, $2)", (2, "twice"))
        .unwrap();
    batch
        .queue(
            "SELECT id, t FROM b WHERE id > :least ORDER BY id",
            [("least", 1)],
        )
        .unwrap();
    batch.queue("SELECT id FROM b WHERE id > 10", ()).unwrap();
    batch.queue("SHOW server_encoding", ()).unwrap();
    batch.queue("DELETE FROM b", ()).unwrap();
    let expected = |session: &mut Testing| {
        let mut all = run(session, &batch);
        let error = all.remove(4).unwrap_err();
        assert_eq!(
            (error.kind(), error.outcome()),
            (ErrorKind::Constraint, Outcome::Rejected)
        );
        all.into_iter().map(Result::unwrap).collect::<Vec<_>>()
    };
    let one = || vec![vec![Value::Int(1)]];
    let text = |text: &str| Value::Text(text.into());
    let all = expected(&mut session);
    assert_eq!(all[1..4], [one(), one(), one()]);
    assert_eq!(
        all[4],
        [[Value::Int(2), text("x")], [Value::Int(3), text("x")]]
    );
    assert_eq!(all[6], [[text("UTF8")]]);
    assert_eq!(all[7], [[Value::Int(3)]]);
    assert_eq!(session.0.idle(), Idle::Ready);
    // In a transaction, an error aborts the statements after it.
    session.exec("DROP TABLE b", ()).unwrap();
    session.exec("BEGIN", ()).unwrap();
    let all = run(&mut session, &batch);
    assert!(all[..4].iter().all(Result::is_ok), "{all:?}");
    assert_eq!(all[4].as_ref().unwrap_err().kind(), ErrorKind::Constraint);
    assert!(all[5..].iter().all(Result::is_err));
    assert!(session.0.in_transaction());
    session.exec("ROLLBACK", ()).unwrap();
    session.check();
}

/// Some statements fail after a few rows, and some before the first.
#[test]
fn an_error_among_reads_belongs_to_its_statement() {
    let cluster = shared();
    let mut session = open(&cluster);
    session
        .exec(
            "CREATE TEMP TABLE d AS SELECT generate_series(1, 3) AS n",
            (),
        )
        .unwrap();
    let sql = "SELECT n, 1 / ($1 - n) FROM d";
    for _ in 0..2 {
        let mut batch = Batch::new();
        for divisor in [9, 3, 9, 1, 2, 9, 8] {
            batch.queue(sql, (divisor,)).unwrap();
        }
        batch.queue("SELECT nothing FROM d", ()).unwrap();
        batch.queue("SELECT n FROM d WHERE n = $1", (2,)).unwrap();
        let answers = run(&mut session, &batch);
        let rows = answers
            .iter()
            .map(|answer| answer.as_ref().map(Vec::len).ok());
        let expected = [
            Some(3),
            None,
            Some(3),
            None,
            None,
            Some(3),
            Some(3),
            None,
            Some(1),
        ];
        assert_eq!(rows.collect::<Vec<_>>(), expected);
        let states: Vec<_> = answers
            .iter()
            .filter_map(|answer| answer.as_ref().err()?.sqlstate())
            .collect();
        assert_eq!(states, ["22012", "22012", "22012", "42703"]);
        session.check();
    }
}

/// Each statement has the time limit of a call of its own, so it must not wait for those after it.
#[test]
fn a_response_arrives_when_its_statement_is_done() {
    let cluster = shared();
    for in_transaction in [false, true] {
        let mut session = open(&cluster);
        let view = "CREATE TEMP VIEW slow AS SELECT 1 AS a FROM pg_sleep(0.4)";
        session.exec(view, ()).unwrap();
        if in_transaction {
            session.exec("BEGIN", ()).unwrap();
        }
        let mut batch = Batch::new();
        for _ in 0..4 {
            batch.queue("SELECT a FROM slow", ()).unwrap();
        }
        session.0.start_batch(batch.items(), &seconds(20)).unwrap();
        for _ in 0..4 {
            let own = Call::until(Deadline::after(Duration::from_millis(1200)));
            let step = session.0.next_step(&own);
            assert!(matches!(step, Some(Ok(BatchStep::Rows))));
            assert_eq!(session.rows().unwrap(), [[Value::Int(1)]]);
        }
        session.check();
    }
}

/// Quick ones share a Sync, and are answered together: one that has become slow is right then, and alone the next time.
#[test]
fn timed_a_batch_that_becomes_slow_gets_separate_responses() {
    let cluster = shared();
    let mut session = open(&cluster);
    for sql in [
        "CREATE TEMP TABLE pace (seconds float8)",
        "INSERT INTO pace VALUES (0)",
        "CREATE TEMP VIEW paced AS SELECT 1 AS a FROM pace, LATERAL pg_sleep(seconds)",
        // Only there do statements share a Sync.
        "BEGIN",
    ] {
        session.exec(sql, ()).unwrap();
    }
    let mut batch = Batch::new();
    for _ in 0..4 {
        batch.queue("SELECT a FROM paced", ()).unwrap();
    }
    let mut first_answers = |seconds: f64| {
        let sql = "UPDATE pace SET seconds = $1";
        session.exec(sql, (seconds,)).unwrap();
        let began = Instant::now();
        session
            .0
            .start_batch(batch.items(), &self::seconds(20))
            .unwrap();
        let mut times = Vec::new();
        for _ in 0..4 {
            let step = session.0.next_step(&self::seconds(20));
            assert!(matches!(step, Some(Ok(BatchStep::Rows))));
            times.push(began.elapsed());
            assert_eq!(session.rows().unwrap(), [[Value::Int(1)]]);
        }
        session.check();
        times[0]
    };
    first_answers(0.0);
    first_answers(0.0);
    let (together, alone) = (first_answers(0.3), first_answers(0.3));
    assert!(together >= Duration::from_millis(1200), "{together:?}");
    assert!(alone < Duration::from_millis(1100), "{alone:?}");
}

#[test]
fn a_savepoint_in_a_batch_limits_an_error() {
    let cluster = shared();
    let mut session = open(&cluster);
    session
        .exec("CREATE TEMP TABLE s (id int PRIMARY KEY)", ())
        .unwrap();
    session.exec("BEGIN", ()).unwrap();
    let mut batch = Batch::new();
    for (sql, id) in [
        ("INSERT INTO s VALUES ($1)", Some(1)),
        ("INSERT INTO s VALUES ($1)", Some(2)),
        ("SAVEPOINT a", None),
        ("INSERT INTO s VALUES ($1)", Some(3)),
        ("INSERT INTO s VALUES ($1)", Some(1)),
        ("INSERT INTO s VALUES ($1)", Some(4)),
        ("SELECT id FROM s WHERE id = $1", Some(1)),
        ("ROLLBACK TO a", None),
        ("INSERT INTO s VALUES ($1)", Some(5)),
        ("SELECT sum(id) FROM s", None),
    ] {
        match id {
            Some(id) => batch.queue(sql, (id,)).unwrap(),
            None => batch.queue(sql, ()).unwrap(),
        }
    }
    let answers = run(&mut session, &batch);
    let states: Vec<_> = answers
        .iter()
        .map(|answer| answer.as_ref().err().and_then(|error| error.sqlstate()))
        .collect();
    let (failed, aborted) = (Some("23505"), Some("25P02"));
    assert_eq!(states[..4], [None; 4]);
    assert_eq!(states[4..7], [failed, aborted, aborted]);
    assert_eq!(states[7..], [None; 3]);
    assert_eq!(answers[9].as_ref().unwrap(), &[[Value::Int(8)]]);
    assert!(session.0.in_transaction());
    session.exec("COMMIT", ()).unwrap();
    session.check();
}

#[test]
fn a_batch_may_hold_a_transaction() {
    let cluster = shared();
    let mut session = open(&cluster);
    session.exec("CREATE TEMP TABLE b (id int)", ()).unwrap();
    let mut batch = Batch::new();
    for sql in [
        "BEGIN",
        "INSERT INTO b VALUES (1)",
        "ROLLBACK",
        "SELECT count(*) FROM b",
    ] {
        batch.queue(sql, ()).unwrap();
    }
    let all = run(&mut session, &batch);
    assert_eq!(all[3].as_ref().unwrap(), &[[Value::Int(0)]]);
    assert!(!session.0.in_transaction());
}

#[test]
fn a_batch_with_an_invalid_statement_is_not_sent() {
    let cluster = shared();
    let mut session = open(&cluster);
    session.exec("CREATE TEMP TABLE b (id int)", ()).unwrap();
    for (sql, value) in [
        ("INSERT INTO b VALUES ($1)", Value::Int(1 << 40)),
        ("", Value::Null),
        ("SELECT 1; SELECT $1", Value::Null),
        ("SELECT 1", Value::Null),
    ] {
        let mut batch = Batch::new();
        batch.queue("INSERT INTO b VALUES ($1)", (1,)).unwrap();
        batch.queue(sql, [value]).unwrap();
        let error = session
            .0
            .start_batch(batch.items(), &seconds(20))
            .unwrap_err();
        assert_eq!(
            (error.kind(), error.outcome()),
            (ErrorKind::Misuse, Outcome::NotSent)
        );
        assert_eq!(error.item(), Some(1), "{error}");
        assert!(session.0.next_step(&seconds(20)).is_none());
        assert_eq!(
            session.value("SELECT count(*) FROM b", ()).unwrap(),
            Value::Int(0)
        );
    }
}

#[test]
fn a_batch_larger_than_all_buffers() {
    let cluster = shared();
    let mut session = open(&cluster);
    let mut batch = Batch::new();
    let text = "x".repeat(100_000);
    for _ in 0..200 {
        batch.queue("SELECT $1::text, 7", (text.as_str(),)).unwrap();
    }
    let all = run(&mut session, &batch);
    assert_eq!(all.len(), 200);
    for answer in all {
        assert_eq!(
            answer.unwrap(),
            [[Value::Text(text.clone()), Value::Int(7)]]
        );
    }
    session.check();
}

#[test]
fn rows_of_a_batch_may_be_skipped() {
    let cluster = shared();
    let mut session = open(&cluster);
    let mut batch = Batch::new();
    batch.queue("SELECT generate_series(1, 50000)", ()).unwrap();
    batch.queue("SELECT 2", ()).unwrap();
    session.0.start_batch(batch.items(), &seconds(20)).unwrap();
    assert!(matches!(
        session.0.next_step(&seconds(20)),
        Some(Ok(BatchStep::Rows))
    ));
    assert!(session.advance(&seconds(20)).unwrap());
    session.0.close_rows(&seconds(20)).unwrap();
    assert!(matches!(
        session.0.next_step(&seconds(20)),
        Some(Ok(BatchStep::Rows))
    ));
    assert_eq!(session.rows().unwrap(), [[Value::Int(2)]]);
    session.check();
}

#[test]
fn a_batch_of_prepared_statements_with_rows_and_an_error() {
    let cluster = shared();
    let mut session = open(&cluster);
    let sql = "SELECT n, 1 / ($1 - n) FROM generate_series(1, 3) AS n";
    for round in 0..3 {
        let mut batch = Batch::new();
        for divisor in [9, 3, 9] {
            batch.queue(sql, (divisor,)).unwrap();
        }
        let answers = run(&mut session, &batch);
        let rows: Vec<_> = answers
            .iter()
            .map(|answer| answer.as_ref().map(Vec::len).ok())
            .collect();
        assert_eq!(rows, [Some(3), None, Some(3)], "round {round}");
        let error = answers[1].as_ref().unwrap_err();
        assert_eq!(error.sqlstate(), Some("22012"));
        session.check();
    }
}

/// Creates types for one session: an enum, a domain over it, another one over that, and a composite.
fn own_types(session: &mut Testing) {
    let sql = "CREATE TYPE pg_temp.mood AS ENUM ('sad', 'glad'); \
               CREATE DOMAIN pg_temp.temper AS pg_temp.mood NOT NULL; \
               CREATE DOMAIN pg_temp.humour AS pg_temp.temper; \
               CREATE DOMAIN pg_temp.age AS int CHECK (VALUE >= 0); \
               CREATE TYPE pg_temp.pair AS (a int, b text); \
               CREATE TEMP TABLE own (id int, m pg_temp.mood, h pg_temp.humour, y pg_temp.age); \
               INSERT INTO own VALUES (1, 'glad', 'sad', 30), (2, NULL, 'glad', 7)";
    session.exec(sql, ()).unwrap();
}

const OWN: &str = "SELECT m, h, y FROM own WHERE id >= $1 ORDER BY id";

fn own_rows() -> Vec<Vec<Value>> {
    let text = |text: &str| Value::Text(text.into());
    vec![
        vec![text("glad"), text("sad"), Value::Int(30)],
        vec![Value::Null, text("glad"), Value::Int(7)],
    ]
}

#[test]
fn columns_of_user_defined_types_are_read_by_a_query() {
    let cluster = shared();
    for in_transaction in [false, true] {
        let mut session = open(&cluster);
        own_types(&mut session);
        if in_transaction {
            session.exec("BEGIN", ()).unwrap();
        }
        for _ in 0..2 {
            assert_eq!(session.query(OWN, (1,)).unwrap(), own_rows());
            let all = session.query("SELECT m, h, y FROM own ORDER BY id", ());
            assert_eq!(all.unwrap(), own_rows());
        }
        let pair = session.value("SELECT '(1,x)'::pg_temp.pair", ());
        assert_eq!(pair.unwrap(), Value::Text("(1,x)".into()));
        session.check();
    }
}

/// None of these statements is prepared before the batch: in a transaction none ever is, and outside of one the batch
/// itself creates the table.
#[test]
fn columns_of_user_defined_types_are_read_in_a_batch() {
    let cluster = shared();
    for in_transaction in [false, true] {
        let mut session = open(&cluster);
        own_types(&mut session);
        let table = if in_transaction {
            session.exec("BEGIN", ()).unwrap();
            "SELECT 1"
        } else {
            "ALTER TABLE own RENAME TO old; CREATE TEMP TABLE own AS SELECT * FROM old"
        };
        for round in 0..2 {
            let mut batch = Batch::new();
            for sql in table.split(';') {
                batch.queue(sql, ()).unwrap();
            }
            batch.queue(OWN, (1,)).unwrap();
            // This is more than is received at once, while the type is not known yet.
            for _ in 0..3 {
                batch
                    .queue("SELECT repeat('x', 1000) FROM generate_series(1, 2000)", ())
                    .unwrap();
            }
            batch
                .queue("SELECT m, h, y FROM own ORDER BY id", ())
                .unwrap();
            batch
                .queue("SELECT '(1,x)'::pg_temp.pair, m FROM own", ())
                .unwrap();
            batch.queue("SELECT m FROM own WHERE id = 9", ()).unwrap();
            batch.queue("SELECT 4", ()).unwrap();
            let answers = run(&mut session, &batch);
            let skipped = table.split(';').count();
            let answers = &answers[skipped..];
            assert_eq!(answers[0].as_ref().unwrap(), &own_rows(), "round {round}");
            for answer in &answers[1..4] {
                assert_eq!(answer.as_ref().unwrap().len(), 2000);
            }
            assert_eq!(answers[4].as_ref().unwrap(), &own_rows());
            let pairs = answers[5].as_ref().unwrap();
            assert_eq!(pairs[0][0], Value::Text("(1,x)".into()));
            assert!(answers[6].as_ref().unwrap().is_empty());
            assert_eq!(answers[7].as_ref().unwrap(), &[[Value::Int(4)]]);
            if !in_transaction {
                session.exec("DROP TABLE own", ()).unwrap();
                session.exec("ALTER TABLE old RENAME TO own", ()).unwrap();
            }
        }
        assert_eq!(session.0.in_transaction(), in_transaction);
        session.check();
    }
}

#[test]
fn values_of_a_type_that_cannot_be_looked_up_any_more_are_text() {
    let cluster = shared();
    let mut session = open(&cluster);
    own_types(&mut session);
    session.exec("BEGIN", ()).unwrap();
    let mut batch = Batch::new();
    for sql in ["SELECT m FROM own", "SELECT 1 / 0", "SELECT 3"] {
        batch.queue(sql, ()).unwrap();
    }
    let answers = run(&mut session, &batch);
    let glad = Value::Text("glad".into());
    assert_eq!(answers[0].as_ref().unwrap()[0], [glad]);
    assert_eq!(answers[1].as_ref().unwrap_err().sqlstate(), Some("22012"));
    assert_eq!(answers[2].as_ref().unwrap_err().sqlstate(), Some("25P02"));
    session.exec("ROLLBACK", ()).unwrap();
    // The type no longer exists when it is looked up.
    let mut batch = Batch::new();
    for sql in [
        "CREATE TYPE pg_temp.short AS ENUM ('a')",
        "SELECT 'a'::pg_temp.short",
        "DROP TYPE pg_temp.short",
    ] {
        batch.queue(sql, ()).unwrap();
    }
    let answers = run(&mut session, &batch);
    assert_eq!(answers[1].as_ref().unwrap()[0], [Value::Text("a".into())]);
    assert!(answers[0].is_ok() && answers[2].is_ok());
    session.check();
}

/// In a transaction, a batch prepares only the statements that need it.
#[test]
fn a_batch_stores_the_same_values_in_a_transaction() {
    let cluster = shared();
    let date = chrono::NaiveDate::from_ymd_opt(2024, 7, 1).unwrap();
    let nanoseconds = date.and_hms_nano_opt(12, 0, 0, 999_999_999).unwrap();
    let values = [
        Value::Blob(br#"{"a": 1}"#.to_vec()),
        Value::Json("[1, 2]".into()),
        Value::Text("[3]".into()),
        Value::Float(5.0),
        Value::Date(date),
        Value::Timestamp(nanoseconds.and_utc().fixed_offset()),
    ];
    let mut stored = Vec::new();
    for in_transaction in [false, true] {
        let mut session = open(&cluster);
        session.exec("SET timezone = 'Europe/Berlin'", ()).unwrap();
        let table =
            "CREATE TEMP TABLE v (a jsonb, b int[], c int[], d int, e timestamptz, f timestamptz)";
        session.exec(table, ()).unwrap();
        if in_transaction {
            session.exec("BEGIN", ()).unwrap();
        }
        let mut batch = Batch::new();
        let insert = "INSERT INTO v VALUES ($1, $2, $3, $4, $5, $6)";
        batch.queue(insert, &values).unwrap();
        batch.queue("SELECT * FROM v", ()).unwrap();
        let mut answers = run(&mut session, &batch);
        stored.push(answers.remove(1).unwrap());
        // What cannot be prepared fails on its turn.
        let mut batch = Batch::new();
        batch.queue("SELECT 1", ()).unwrap();
        batch
            .queue("SELECT nothing FROM v WHERE d = $1", (1.0,))
            .unwrap();
        let answers = run(&mut session, &batch);
        assert!(answers[0].is_ok());
        let error = answers[1].as_ref().unwrap_err();
        assert_eq!(error.sqlstate(), Some("42703"), "{error}");
        if in_transaction {
            session.exec("ROLLBACK", ()).unwrap();
        }
        session.check();
    }
    assert_eq!(stored[0], stored[1]);
}
