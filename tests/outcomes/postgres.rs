//! PostgreSQL: its ways of writing and of failing, and its observer.

use std::time::Duration;

use crate::case::{Action, Failure, Point, Row};
use crate::common::pg_raw::{Frame, PgRaw, cstring, message};
use crate::common::postgres::{DEADLINE, PostgresCluster, PostgresOptions};
use crate::common::unique;
use crate::server::{Database, Server};
use crate::write::{Code, PLAIN, Write};

pub(crate) static DATABASE: Database = Database {
    name: "postgres",
    writes: &WRITES,
    failures,
    parameters: ["$1::int", "$2::int", "$3::int"],
    out: "n, repeat('x', {width} + 0 / (v - 12))",
    failing_v: None,
    waits_for_locks: true,
    hangs_if_cut_amid_rows: false,
};

const INDEX: Write = Write {
    // 1 is a new index, and 0 the invalid one that a failure leaves.
    found: "SELECT indisvalid::int FROM pg_index \
            WHERE indrelid = 'made_{id}'::regclass AND indexrelid NOT IN (TABLE old_index)",
    builds_index: true,
    ..PLAIN.without_parameters().committing()
};

static WRITES: [Write; 22] = [
    PLAIN,
    Write::new("returning", "INSERT INTO item SELECT * FROM {source} RETURNING {out}"),
    Write::new("upsert", "INSERT INTO item SELECT * FROM {source} ON CONFLICT DO NOTHING RETURNING {out}").skipping(),
    Write::new("cte", "WITH new AS (INSERT INTO item SELECT * FROM {source} RETURNING *) SELECT {out} FROM new"),
    Write::new("cte-without-rows", "WITH new AS (INSERT INTO item SELECT * FROM {source}) SELECT 1, 'x' WHERE false"),
    Write::new("function", "SELECT {out} FROM (SELECT put(id, n, v) AS n, v FROM {source}) AS new"),
    Write::new("function-like-built-in", "SELECT {out} FROM translate({id}, {at}, {code}, {count})"),
    Write::new("function-without-rows", "SELECT n, 'x' FROM translate({id}, {at}, {code}, {count}) WHERE n < 0"),
    Write::new("operator", "SELECT {out} FROM (SELECT ARRAY[id, v] + n AS n, v FROM {source}) AS new"),
    Write {
        before: "CREATE VIEW made_{id} AS SELECT put(id, n, v) AS n, v FROM {source}",
        ..Write::new("view", "SELECT {out} FROM made_{id}").without_parameters()
    },
    Write::new("trigger-of-view", "INSERT INTO inbox SELECT * FROM {source} RETURNING {out}"),
    Write::new("trigger-of-update", "UPDATE slot SET id = {id}, v = {v} WHERE n <= {count}"),
    Write::new("explain", "EXPLAIN ANALYZE INSERT INTO item SELECT * FROM {source}"),
    Write::new("ddl", "CREATE TABLE made_{id} AS SELECT put(id, n, v) FROM {source}").without_parameters(),
    Write::new("procedure", "CALL put_each({id}, {at}, {code}, {count})").committing(),
    Write::new("procedure-with-result", "CALL put_each_and_tell({id}, {at}, {code}, {count}, 0, repeat('x', {width}))").committing(),
    Write::new("do", "DO 'BEGIN CALL put_each({id}, {at}, {code}, {count}); END'").without_parameters().committing(),
    Write::new(
        "several",
        "INSERT INTO item SELECT * FROM {source} WHERE n < 3; INSERT INTO item SELECT * FROM {source} WHERE n >= 3",
    )
    .without_parameters(),
    Write::new(
        "several-with-commit",
        "BEGIN; INSERT INTO item SELECT * FROM {source} WHERE n < 3; COMMIT; \
         INSERT INTO item SELECT * FROM {source} WHERE n >= 3",
    )
    .without_parameters()
    .committing(),
    Write::new(
        "several-with-prepare",
        "INSERT INTO item SELECT * FROM {source} WHERE n < 3; PREPARE TRANSACTION '{id}'; \
         INSERT INTO item SELECT * FROM {source} WHERE n >= 3",
    )
    .without_parameters()
    .committing(),
    Write {
        name: "index-concurrently",
        sql: "CREATE INDEX CONCURRENTLY ON made_{id} (act(v))",
        before: "CREATE TABLE made_{id} AS SELECT {code} AS v",
        ..INDEX
    },
    Write {
        name: "reindex-concurrently",
        sql: "REINDEX TABLE CONCURRENTLY made_{id}",
        before: "CREATE TABLE made_{id} AS SELECT {code} AS v; CREATE INDEX index_{id} ON made_{id} (act(v)); \
                 INSERT INTO old_index VALUES ('index_{id}'::regclass)",
        ..INDEX
    },
];

fn failures() -> Vec<Failure> {
    use Action::{Cancel, CancelByAdministrator, Deadline, Disconnect, Resume, Terminate};
    let errors = [
        (Code::Check, Row::First),
        (Code::Check, Row::Last),
        (Code::Duplicate, Row::Middle),
        (Code::DeferredConstraint, Row::Last),
        (Code::Serialization, Row::Middle),
        (Code::SerializationAtCommit, Row::Last),
        (Code::LockTimeout, Row::First),
        (Code::LockTimeout, Row::Middle),
        (Code::LooksOutdated, Row::Middle),
        (Code::Expression, Row::Middle),
    ];
    let locks = [
        Point::Lock(Row::First),
        Point::Lock(Row::Last),
        Point::LockAtCommit,
    ];
    let commits = [Point::SlowCommit, Point::Standby];
    [
        vec![Failure::None, Failure::Syntax],
        errors.map(|(code, row)| Failure::Error(code, row)).to_vec(),
        Failure::interruptions(&Point::IN_TRANSIT, &[Deadline, Cancel, Disconnect]),
        Failure::interruptions(
            &locks,
            &[
                Deadline,
                Cancel,
                Disconnect,
                Resume,
                CancelByAdministrator,
                Terminate,
            ],
        ),
        Failure::interruptions(
            &commits,
            &[
                Deadline,
                Cancel,
                Disconnect,
                CancelByAdministrator,
                Terminate,
            ],
        ),
    ]
    .concat()
}

/// Starts a server on which a commit waits for the disk, or for a standby, only if its transaction asks for that.
pub(crate) fn start() -> PostgresCluster {
    let options = PostgresOptions::new()
        // `commit_delay` needs it.
        .setting("fsync", "on")
        .setting("commit_siblings", "0")
        .setting("synchronous_commit", "off")
        .setting("synchronous_standby_names", "absent")
        .setting("max_prepared_transactions", "20")
        .setting("autovacuum", "off")
        .setting("wal_init_zero", "off")
        .setting("jit", "off");
    PostgresCluster::start(&options)
}

/// The program's sessions.
const SESSIONS: &str =
    "FROM pg_stat_get_activity(NULL) WHERE application_name = current_database()";

pub(crate) struct Postgres<'c> {
    cluster: &'c PostgresCluster,
    name: String,
    observer: PgRaw,
    is_locked: bool,
}

impl<'c> Postgres<'c> {
    pub(crate) fn new(cluster: &'c PostgresCluster) -> Self {
        let name = format!("outcomes_{}", unique());
        cluster.sql(&format!("CREATE DATABASE {name}"));
        let mut observer = PgRaw::open(&cluster.address()).unwrap();
        let parameters = [("database", &*name), ("application_name", "observer")];
        observer
            .start(0x0003_0000, "postgres", &parameters)
            .unwrap();
        observer.stream.set_read_timeout(Some(DEADLINE)).unwrap();
        observer.until_ready().unwrap();
        let mut server = Postgres {
            cluster,
            name,
            observer,
            is_locked: false,
        };
        server.exec(include_str!("postgres.sql")).unwrap();
        server.exec("SELECT pg_advisory_lock(2)").unwrap();
        server
    }

    fn rows(&mut self, sql: &str) -> Result<Vec<Vec<String>>, String> {
        let sent = self.observer.send(&[message(b'Q', &cstring(sql))]);
        let frames = sent.and_then(|()| self.observer.until_ready());
        let frames = frames.map_err(|error| format!("{sql}: {error}"))?;
        if let Some(error) = frames.iter().find(|frame| frame.kind == b'E') {
            return Err(format!("{sql}: {:?}", error.field(b'M')));
        }
        let texts = |row: &Frame| row.texts().into_iter().flatten().collect();
        Ok(frames
            .iter()
            .filter(|frame| frame.kind == b'D')
            .map(texts)
            .collect())
    }
}

impl Server for Postgres<'_> {
    fn address(&self) -> String {
        self.cluster.address()
    }

    fn url(&self) -> String {
        let (address, name) = (self.address(), &self.name);
        format!("postgres://postgres@{address}/{name}?sslmode=disable&application_name={name}")
    }

    fn exec(&mut self, sql: &str) -> Result<(), String> {
        self.rows(sql).map(drop)
    }

    fn query(&mut self, sql: &str) -> Result<Vec<Vec<i64>>, String> {
        let numbers = |row: &Vec<String>| row.iter().map(|text| text.parse().unwrap()).collect();
        Ok(self.rows(sql)?.iter().map(numbers).collect())
    }

    fn lock(&mut self) -> Result<(), String> {
        self.is_locked = true;
        self.exec("SELECT pg_advisory_lock(1)")
    }

    fn unlock(&mut self) -> Result<(), String> {
        match std::mem::take(&mut self.is_locked) {
            true => self.exec("SELECT pg_advisory_unlock(1)"),
            false => Ok(()),
        }
    }

    fn has_waiter(&mut self) -> Result<bool, String> {
        let waiters = self.rows(&format!(
            "SELECT {SESSIONS} AND (wait_event = 'SyncRep' \
             OR pid IN (SELECT pid FROM pg_lock_status() WHERE locktype = 'advisory' AND (objid = 3 OR NOT granted)))"
        ))?;
        Ok(!waiters.is_empty())
    }

    fn administer(&mut self, action: Action) -> Result<(), String> {
        let function = match action {
            Action::Terminate => "pg_terminate_backend",
            _ => "pg_cancel_backend",
        };
        self.exec(&format!("SELECT {function}(pid) {SESSIONS}"))
    }

    fn is_quiet(&mut self, is_closed: bool) -> Result<bool, String> {
        if !self
            .rows(&format!(
                "SELECT {SESSIONS} AND ({is_closed} OR state <> 'idle')"
            ))?
            .is_empty()
        {
            return Ok(false);
        }
        // A prepared transaction outlives its session, so it counts as applied.
        let prepared = "SELECT gid FROM pg_prepared_xacts WHERE database = current_database()";
        for name in self.rows(prepared)?.concat() {
            self.exec(&format!("COMMIT PREPARED '{name}'"))?;
        }
        Ok(true)
    }

    fn set_patience(&mut self, patience: Duration) {
        self.observer
            .stream
            .set_read_timeout(Some(patience))
            .unwrap();
    }

    fn replace(&mut self) {
        *self = Postgres::new(self.cluster);
    }
}
