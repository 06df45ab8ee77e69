//! dqlite: its ways of writing and of failing, and its observer.

use std::time::Duration;

use crate::case::{Action, Failure, Point, Row};
use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::raw::{Cell, Raw, RawError};
use crate::server::{Database, Server};
use crate::write::{Code, PLAIN, Write};

pub(crate) static DATABASE: Database = Database {
    name: "dqlite",
    writes: &WRITES,
    failures,
    parameters: ["?1", "?2", "?3"],
    out: "n, printf('%.*c', {width}, 'x')",
    failing_v: Some(
        "CASE WHEN n = {at} AND {code} THEN abs(-9223372036854775807 - n / n) ELSE 0 END",
    ),
    waits_for_locks: false,
    // 1.18.6 does.
    hangs_if_cut_amid_rows: true,
};

static WRITES: [Write; 21] = [
    PLAIN,
    Write::new("returning", "INSERT INTO item SELECT * FROM {source} RETURNING {out}"),
    Write::new("cte", "WITH new AS (SELECT * FROM {source}) INSERT INTO item SELECT * FROM new"),
    Write::new("upsert", "INSERT INTO item SELECT * FROM {source} WHERE true ON CONFLICT DO NOTHING").skipping(),
    Write::new("or-abort", "INSERT OR ABORT INTO item SELECT * FROM {source}"),
    Write::new("or-ignore", "INSERT OR IGNORE INTO item SELECT * FROM {source}").skipping(),
    Write::new("or-replace", "REPLACE INTO item SELECT * FROM {source}").skipping(),
    Write::new("or-rollback", "INSERT OR ROLLBACK INTO item SELECT * FROM {source}").rolling_back(),
    Write::new("or-fail", "INSERT OR FAIL INTO item SELECT * FROM {source}").not_atomic(),
    Write::new("or-fail-returning", "INSERT OR FAIL INTO item SELECT * FROM {source} RETURNING {out}").not_atomic(),
    Write::new("fail-in-schema", "INSERT INTO item_keep SELECT * FROM {source}").not_atomic(),
    Write::new("rollback-in-schema", "INSERT INTO item_undo SELECT * FROM {source}").rolling_back(),
    Write::new("trigger-of-view", "INSERT INTO inbox SELECT * FROM {source}"),
    Write::new("trigger-of-update", "UPDATE slot SET id = {id}, v = {v} WHERE n <= {count}"),
    Write::new("or-fail-in-trigger", "INSERT INTO inbox_or_keep SELECT * FROM {source}").not_atomic(),
    Write::new("raise-fail", "INSERT INTO inbox_keep SELECT * FROM {source}").not_atomic(),
    Write::new("raise-abort", "INSERT INTO inbox_refuse SELECT * FROM {source}"),
    Write::new("raise-rollback", "INSERT INTO inbox_undo SELECT * FROM {source}").rolling_back(),
    Write {
        found: "SELECT n FROM made_{id}",
        after: "DROP TABLE IF EXISTS made_{id}",
        ..Write::new("ddl", "CREATE TABLE made_{id} AS SELECT * FROM {source}").without_parameters()
    },
    Write::new(
        "several",
        "INSERT INTO item SELECT * FROM {source} WHERE n < 3; INSERT INTO item SELECT * FROM {source} WHERE n >= 3",
    )
    .without_parameters()
    .not_atomic(),
    Write::new(
        "several-with-commit",
        "BEGIN; INSERT INTO item SELECT * FROM {source} WHERE n < 3; COMMIT; \
         INSERT INTO item SELECT * FROM {source} WHERE n >= 3",
    )
    .without_parameters()
    .committing(),
];

fn failures() -> Vec<Failure> {
    use Action::{Cancel, Deadline, Disconnect, Resume};
    let errors = [
        (Code::Check, Row::First),
        (Code::Check, Row::Last),
        (Code::Duplicate, Row::Middle),
        (Code::DeferredConstraint, Row::Last),
        (Code::Expression, Row::Middle),
    ];
    [
        vec![Failure::None, Failure::Syntax, Failure::Locked],
        errors.map(|(code, row)| Failure::Error(code, row)).to_vec(),
        Failure::interruptions(&Point::IN_TRANSIT, &[Deadline, Cancel, Disconnect]),
        Failure::interruptions(
            &[Point::Lock(Row::First)],
            &[Deadline, Cancel, Disconnect, Resume],
        ),
    ]
    .concat()
}

/// SQLite's code for a database that is locked.
const BUSY: u64 = 5;

pub(crate) struct Dqlite {
    cluster: Cluster,
    observer: Raw,
    is_locked: bool,
}

impl Dqlite {
    pub(crate) fn start() -> Dqlite {
        let cluster = Cluster::start(1);
        let mut observer = Raw::open(cluster.address(cluster.leader()), "outcomes").unwrap();
        observer.set_timeout(DEADLINE);
        observer
            .exec(include_str!("dqlite.sql").trim_end())
            .unwrap();
        Dqlite {
            cluster,
            observer,
            is_locked: false,
        }
    }

    fn failed(&self, sql: &str, error: &RawError) -> String {
        let log = self.cluster.log(0);
        format!("{sql}: {error}; {}", log.lines().next().unwrap_or_default())
    }
}

impl Server for Dqlite {
    fn address(&self) -> String {
        self.cluster.address(0).to_owned()
    }

    fn url(&self) -> String {
        format!("dqlite://{}/outcomes?pool_min_conns=0", self.address())
    }

    fn exec(&mut self, sql: &str) -> Result<(), String> {
        let done = self.observer.exec(sql);
        done.map(drop).map_err(|error| self.failed(sql, &error))
    }

    fn query(&mut self, sql: &str) -> Result<Vec<Vec<i64>>, String> {
        let number = |cell: &Cell| match cell {
            Cell::Int(number) => *number,
            other => panic!("{sql}: {other:?}"),
        };
        match self.observer.query(sql) {
            Ok(rows) => Ok(rows
                .iter()
                .map(|row| row.iter().map(number).collect())
                .collect()),
            Err(error) if error.to_string().contains("no such table: made_") => Ok(Vec::new()),
            Err(error) => Err(self.failed(sql, &error)),
        }
    }

    fn lock(&mut self) -> Result<(), String> {
        self.is_locked = true;
        self.exec("BEGIN IMMEDIATE")
    }

    fn unlock(&mut self) -> Result<(), String> {
        match std::mem::take(&mut self.is_locked) {
            true => self.exec("ROLLBACK"),
            false => Ok(()),
        }
    }

    fn has_waiter(&mut self) -> Result<bool, String> {
        Ok(false)
    }

    fn administer(&mut self, action: Action) -> Result<(), String> {
        unreachable!("dqlite has nothing for {action:?}")
    }

    /// A write has the lock until it is applied.
    fn is_quiet(&mut self, _: bool) -> Result<bool, String> {
        match self.observer.exec("BEGIN IMMEDIATE") {
            Ok(_) => self.exec("ROLLBACK").map(|()| true),
            Err(error) if error.code().is_some_and(|code| code & 0xff == BUSY) => Ok(false),
            Err(error) => Err(self.failed("BEGIN IMMEDIATE", &error)),
        }
    }

    fn set_patience(&mut self, patience: Duration) {
        self.observer.set_timeout(patience);
    }

    fn replace(&mut self) {
        *self = Dqlite::start();
    }
}
