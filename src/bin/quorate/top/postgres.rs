//! The PostgreSQL servers of the connection string, each with its own statistics.

use std::time::{Duration, Instant};

use quorate::{Config, Connection, Pool, Result};

use super::picture::{Node, Picture};
use super::{REPLY_TIMEOUT, Watch};
use crate::common::{ask_all, cause};

/// Selects whether the server is a standby, and for how many seconds it has applied nothing of what it received; the
/// number of its connections, and of those that are active; the transactions committed and rolled back since the
/// start of the statistics.
const FACTS: &str = "SELECT pg_is_in_recovery(), \
     CASE WHEN pg_is_in_recovery() AND pg_last_wal_receive_lsn() IS DISTINCT FROM pg_last_wal_replay_lsn() \
          THEN extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp())::float8 ELSE 0 END, \
     (SELECT count(*) FROM pg_stat_activity WHERE datid IS NOT NULL), \
     (SELECT count(*) FROM pg_stat_activity WHERE datid IS NOT NULL AND state = 'active'), \
     (SELECT sum(xact_commit)::int8 FROM pg_stat_database), (SELECT sum(xact_rollback)::int8 FROM pg_stat_database)";

type Facts = (bool, Option<f64>, i64, i64, i64, i64);

pub(super) struct Servers {
    servers: Vec<Server>,
}

struct Server {
    address: String,
    pool: Pool,
    connection: Option<Connection>,
    /// The number of transactions at the last query, and the time of that query.
    last: Option<(i64, Instant)>,
    /// The number of rollbacks at the first query.
    first_rollbacks: Option<i64>,
    rollbacks: i64,
    failed_queries: u64,
}

impl Servers {
    pub(super) fn new(config: &Config) -> Result<Servers> {
        let server = |host: &String| {
            Ok(Server {
                address: host.clone(),
                pool: Pool::with_config(config.with_host(host))?,
                connection: None,
                last: None,
                first_rollbacks: None,
                rollbacks: 0,
                failed_queries: 0,
            })
        };
        let servers = config.hosts().iter().map(server).collect::<Result<_>>()?;
        Ok(Servers { servers })
    }
}

impl Watch for Servers {
    fn look(&mut self) -> Picture {
        let nodes = ask_all(&mut self.servers, Server::look);
        let primaries = nodes.iter().filter(|node| node.role == "primary");
        let primaries: Vec<_> = primaries.map(|node| node.name.as_str()).collect();
        Picture {
            title: match &primaries[..] {
                [] => "PostgreSQL: no primary responds".into(),
                all => format!("PostgreSQL, primary: {}", all.join(" and ")),
            },
            nodes,
            problems: Vec::new(),
        }
    }
}

impl Server {
    fn look(&mut self) -> Node {
        match self.ask() {
            Ok((facts, time)) => self.node(facts, time),
            Err(error) => {
                self.connection = None;
                self.last = None;
                self.failed_queries += 1;
                Node {
                    name: self.address.clone(),
                    role: "unknown".into(),
                    error: Some(cause(&error).message().to_owned()),
                    errors: self.errors(),
                    ..Node::default()
                }
            }
        }
    }

    fn ask(&mut self) -> Result<(Facts, Duration)> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.pool.within(REPLY_TIMEOUT).acquire()?,
        };
        connection.set_deadline(None);
        connection.set_timeout(Some(REPLY_TIMEOUT));
        let start = Instant::now();
        let facts = connection.query_row(FACTS, ())?;
        let time = start.elapsed();
        self.connection = Some(connection);
        Ok((facts, time))
    }

    fn node(&mut self, facts: Facts, time: Duration) -> Node {
        let (is_standby, after, connections, active, commits, rollbacks) = facts;
        let now = Instant::now();
        let all = commits + rollbacks;
        let rate = self.last.map(|(before, then)| {
            // The statistics may have been reset.
            (all - before).max(0) as f64 / (now - then).as_secs_f64()
        });
        self.last = Some((all, now));
        self.rollbacks = rollbacks - *self.first_rollbacks.get_or_insert(rollbacks);
        Node {
            name: self.address.clone(),
            role: if is_standby { "standby" } else { "primary" }.into(),
            time: Some(time),
            after: is_standby.then(|| match after {
                Some(seconds) => format!("{seconds:.1} s"),
                None => "0.0 s".into(),
            }),
            connections: Some(format!("{connections} ({active} active)")),
            rate,
            error: None,
            errors: self.errors(),
        }
    }

    fn errors(&self) -> u64 {
        self.failed_queries + self.rollbacks.max(0).cast_unsigned()
    }
}
