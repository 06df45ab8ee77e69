//! Tests of sessions with real PostgreSQL servers.

mod arrays;
mod batches;
mod connecting;
mod deadlines;
mod encryption;
mod fields;
mod running;
mod scripted_server;
mod values;

// Not from the crate `quorate-testing`, which links a second copy of this library, with the same C functions.
#[allow(
    dead_code,
    unreachable_pub,
    reason = "integration tests use the rest of it"
)]
#[path = "../../../tests/common/basic.rs"]
pub(crate) mod basic;
#[allow(
    dead_code,
    unreachable_pub,
    reason = "integration tests use the rest of it"
)]
#[path = "../../../tests/common/postgres.rs"]
pub(crate) mod postgres;

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use crate::error::Result;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::{Attempt, ExecResult, NextRow, Results, Session};
use crate::postgres::login::admission::Admission;
use crate::postgres::options::ConnectOptions;
use crate::postgres::server::Server;
use crate::postgres::session::PostgresSession;
use crate::sql::Text;
use crate::value::Value;
use crate::value::params::{Params, ParamsRef};
use crate::value::row::Row;
use basic::build_directory;
use postgres::{Auth, PostgresCluster, PostgresOptions};

/// The password of every user except `postgres`.
const PASSWORD: &str = "correct horse";

/// Returns a cluster for all tests that do not change it. It ends with the last of them.
fn shared() -> Arc<PostgresCluster> {
    static SHARED: Mutex<Weak<PostgresCluster>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(cluster) = shared.upgrade() {
        return cluster;
    }
    let options = PostgresOptions::new()
        .user("by_md5", PASSWORD, Auth::Md5)
        .user("by_scram", PASSWORD, Auth::Scram)
        .user("in_clear", PASSWORD, Auth::Password)
        .setting("log_connections", "on")
        .tls();
    let cluster = Arc::new(PostgresCluster::start(&options));
    *shared = Arc::downgrade(&cluster);
    cluster
}

fn options() -> ConnectOptions {
    let mut options = ConnectOptions::new(Server::Postgres, "postgres");
    options.connect_timeout = Duration::from_secs(20);
    options
}

fn seconds(seconds: u64) -> Call<'static> {
    Call::until(Deadline::after(Duration::from_secs(seconds)))
}

/// Opens a session without a pool, and tries the password whatever happened in other tests.
fn connect(
    address: &str,
    options: &Arc<ConnectOptions>,
    call: &Call<'_>,
) -> Result<PostgresSession> {
    let admission = Admission::default();
    let mut turn = admission.turn(Instant::now(), Attempt::ALONE);
    crate::postgres::login::connect::connect(address, options, &mut turn, call)
}

fn open_with(cluster: &PostgresCluster, options: ConnectOptions) -> Result<Testing> {
    connect(&cluster.address(), &Arc::new(options), &seconds(20)).map(Testing)
}

fn open(cluster: &PostgresCluster) -> Testing {
    open_with(cluster, options()).unwrap()
}

/// A session with the calls that most tests need.
struct Testing(PostgresSession);

impl Testing {
    fn exec(&mut self, sql: &str, params: impl Params) -> Result<ExecResult> {
        params.with_values(|params| self.0.exec(&Text::new(sql), params, &seconds(20)))
    }

    fn query(&mut self, sql: &str, params: impl Params) -> Result<Vec<Vec<Value>>> {
        params.with_values(|params: ParamsRef<'_>| {
            self.0.query(&Text::new(sql), params, &seconds(20))
        })?;
        self.rows()
    }

    /// Moves to the next row, and waits for it if necessary.
    fn advance(&mut self, call: &Call<'_>) -> Result<bool> {
        loop {
            match self.0.next_row()? {
                NextRow::Row => return Ok(true),
                NextRow::End => return Ok(false),
                NextRow::Wait => self.0.receive_rows(call)?,
            }
        }
    }

    /// Returns the remaining rows.
    fn rows(&mut self) -> Result<Vec<Vec<Value>>> {
        let mut rows = Vec::new();
        while self.advance(&seconds(20))? {
            let row = self.row();
            let values = (0..row.len()).map(|index| row.get::<Value>(index));
            rows.push(values.collect::<Result<_>>()?);
        }
        Ok(rows)
    }

    fn row(&self) -> Row<'_> {
        Row::new(self.0.columns(), self.0.cells(), self.0.data())
    }

    /// Returns the only value of a query.
    fn value(&mut self, sql: &str, params: impl Params) -> Result<Value> {
        Ok(self.query(sql, params)?.remove(0).remove(0))
    }

    /// Checks that the session is in step with the server: a query returns the right value.
    fn check(&mut self) {
        assert!(!self.0.is_broken());
        assert_eq!(
            self.value("SELECT 40 + $1::int", (2,)).unwrap(),
            Value::Int(42)
        );
    }
}
