//! The configuration of a pool: one type for both databases, built from a connection string and with setters.

pub(crate) mod builder;
mod dqlite;
mod duration;
#[cfg(feature = "postgres")]
mod from_postgres;
mod options;
pub(crate) mod postgres;
#[cfg(test)]
mod tests;
mod url;

pub(crate) use crate::config::dqlite::{DqliteConfig, LookupConfig};
pub(crate) use crate::config::duration::parse_duration;
pub(crate) use crate::config::options::{parse_switch, word};

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use crate::config::postgres::{Balance, Environment, PostgresConfig};
use crate::error::{Error, ErrorKind, Result};
use crate::logging::{Event, LogLevel, Logger};
use crate::net::deadline::Deadline;
use crate::net::dial::{DialFn, Shortcut};
use crate::net::socket::Keepalive;
use crate::net::tls::{TlsConfig, TlsMode};
use crate::node_store::NodeStore;
use crate::sql;
use crate::sql::{Dialect, Placeholders, TransactionMode};
use crate::topology::BalanceStrategy;

/// The database that a pool connects to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Database {
    /// dqlite: replicated SQLite, over its own protocol.
    Dqlite,
    /// Picodata, or PostgreSQL itself, over PostgreSQL's protocol.
    Picodata,
}

impl Database {
    /// Returns the SQL dialect of the database.
    pub(crate) fn dialect(self) -> Dialect {
        match self {
            Database::Dqlite => Dialect::Sqlite,
            Database::Picodata => Dialect::Postgres,
        }
    }

    /// Splits the first statement off a text that may contain several.
    ///
    /// Returns the statement, without its `;` and the white space and comments around it, and the text after the
    /// `;`. That text is `None` if no `;` ends the statement, which may then continue in text that is still to
    /// come. Returns `None` if there is no statement. A `;` in a string, in a comment or in the body of a trigger
    /// does not end a statement.
    ///
    /// ```
    /// # use quorate::Database;
    /// let text = "insert into t values (';'); select";
    /// let (first, rest) = Database::Dqlite.first_statement(text).unwrap();
    /// assert_eq!((first, rest), ("insert into t values (';')", Some(" select")));
    /// assert_eq!(Database::Dqlite.first_statement(" select"), Some(("select", None)));
    /// ```
    pub fn first_statement(self, sql: &str) -> Option<(&str, Option<&str>)> {
        sql::first_statement(sql, self.dialect())
    }
}

/// Returns the error of a wrong configuration.
fn bad(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::Config, text)
}

/// The sizes and time limits of a pool of connections.
#[derive(Debug, Clone)]
pub(crate) struct PoolConfig {
    pub(crate) max_conns: u32,
    pub(crate) min_conns: u32,
    pub(crate) max_conn_lifetime: Option<Duration>,
    pub(crate) max_conn_lifetime_jitter: Duration,
    pub(crate) max_conn_idle_time: Option<Duration>,
    pub(crate) health_check_period: Duration,
    pub(crate) acquire_timeout: Option<Duration>,
    pub(crate) on_connect: OnConnect,
    pub(crate) session_reset: SessionReset,
}

/// After which statements a session is reset for its next user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionReset {
    /// After all.
    Always,
    /// After those that are not known to leave it alone.
    Auto,
    /// After those that say that they change it.
    Explicit,
}

/// The statements that run on each new connection, in order. `Debug` shows only their number, because a setting may be
/// a secret.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct OnConnect(Arc<[Box<str>]>);

impl OnConnect {
    /// Splits a text into its statements.
    pub(crate) fn new(sql: &str, dialect: Dialect) -> Self {
        OnConnect(sql::statements(sql, dialect).map(Box::from).collect())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|statement| &**statement)
    }
}

impl fmt::Debug for OnConnect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} statements", self.0.len())
    }
}

/// The configuration of a pool.
///
/// It is parsed from a connection string:
///
/// ```text
/// dqlite://10.0.0.1:9001,10.0.0.2:9001,[::1]:9001/app?pool_max_conns=20&timeout=5s
/// picodata://app:secret@10.0.0.1:4327,10.0.0.2:4327/app?sslmode=verify-full&sslrootcert=ca.crt
/// postgres://app@db1,db2:5433/app
/// host=db1,db2 port=5432,5433 user=app password='it\'s' dbname=app
/// ```
///
/// In a URL, special characters in values are percent-encoded. After `keyword=`, values with special characters
/// are quoted, with a backslash before each quote and each backslash. Durations are written as `1h30m` or
/// `500ms`, or as a number alone, in seconds; one of more than 100 years counts as 100 years. The scheme, units and
/// words such as `on` or `verify-full` may be in upper or lower case; the names of options are in lower case, as in
/// libpq.
///
/// Blanks at both ends and quotes around the whole string are removed, because files and shells add them. A name or a
/// path with a control character is refused. So is `&`, `#`, `;` or `=` after the name of a database, because an
/// option that follows would become part of the name.
///
/// # Options of both databases
///
/// | option | default | meaning |
/// | --- | --- | --- |
/// | `timeout` | 30s | the deadline of each call that sets none; 0 is no deadline |
/// | `acquire_timeout` | 10s | the longest time that a call waits for a connection, including the lookup of the leader; 0 is no separate limit |
/// | `pool_max_conns` | 10 | the maximum number of connections to one node |
/// | `pool_min_conns` | 0 | the number of connections that are kept open |
/// | `pool_max_conn_lifetime` | 1h | the age after which a connection is closed once it is idle; 0 is never |
/// | `pool_max_conn_lifetime_jitter` | 6m | a random time of up to this is added to each lifetime, so that connections do not all end at once |
/// | `pool_max_conn_idle_time` | 30m | the idle time after which a connection is closed (checked every 30 s); 0 is never |
/// | `pool_health_check_period` | 1m | how often the pool restores the number of connections that are kept open |
/// | `statement_cache` | 128 | the number of prepared statements that a connection keeps; 0 prepares none, for a transaction pooler |
/// | `placeholders` | native | the style of parameters: `native`, `question` (`?`), `named` (`:name`). PostgreSQL's native style is `$1`; dqlite accepts all its native styles with each value |
/// | `sslmode` | see below | `disable`, `allow`, `prefer`, `require`, `verify-ca`, `verify-full`; dqlite does not support `allow` and `prefer` |
/// | `sslrootcert` | | the file of CA certificates, or `system` |
/// | `sslcert`, `sslkey` | | the files of the client's certificate and its key |
/// | `sslservername` | | the name to look for in the server's certificate instead of the host |
/// | `dial_timeout` | 5s | the longest time that one dial takes, including TLS |
/// | `keepalives` | on | whether the server of an idle connection is probed, which also keeps firewalls from dropping the connection |
/// | `keepalives_idle`, `keepalives_interval`, `keepalives_count` | 60s, 10s, 3 | the idle time before the first probe, the time between probes, and the number of probes without a response after which the connection ends; 0 is the system's default |
/// | `tcp_user_timeout` | 0 | how long sent data may remain unacknowledged; a number alone is in milliseconds; 0 is the system's default. A server does not read while it runs a statement, so this must be longer than any statement |
/// | `on_connect` | | the statements that run on each new connection, separated by `;`: `PRAGMA …`, `SET …` |
/// | `session_reset` | auto | when a session is reset for its next user: `auto` after statements that may have changed it, calls of unknown functions included; `always` after any; `explicit` only after SET and the like |
///
/// Without `sslmode`, connections to dqlite are plain text. For Picodata, the default is `verify-full` if
/// `sslrootcert` is given, `require` if only `sslcert` is given, and `disable` otherwise; libpq's default is
/// `prefer`. Certificates in `~/.postgresql` are not used.
///
/// `prefer` and `allow` have the same meaning as in libpq. `prefer` uses TLS if the server offers it, and plain text
/// otherwise. `allow` uses plain text, and TLS if the server refuses plain text. Both protect only against attackers
/// who listen: one who can alter the traffic can force plain text, even if both ends prefer TLS. They verify no
/// certificate, even if `sslrootcert` is given (libpq verifies it then, and falls back to plain text if it is wrong).
/// `require` does verify it in that case, as `verify-ca` does and as in libpq. The second attempt is made only if the
/// server has not yet asked for authentication, so a password is sent once. Both attempts share one deadline. Over a
/// Unix socket, both modes use plain text.
///
/// # dqlite
///
/// A host is `host:port`, `[IPv6]:port`, `@name` for an abstract Unix socket, or a percent-encoded path for a Unix
/// socket (`%2Frun%2Fapp.sock`). The path of the URL is the name of the database. One node of the cluster is
/// enough; the others are learned.
///
/// Without a host and a store, `dqlite:///var/lib/app/main` is the database `main` in the directory `/var/lib/app`,
/// whose node runs in this process. Only processes on this machine that name the same directory can reach it. With
/// the option `address`, the node is a member of a cluster; see [`App`](crate::embedded::app::App).
///
/// | option | default | meaning |
/// | --- | --- | --- |
/// | `busy_timeout` | 5s | how long a statement outside of a transaction and of a batch is retried while another connection holds the lock; 0 is no retry |
/// | `transaction_mode`, `_txlock` | immediate | how a transaction begins if the program names no mode: `immediate` waits for the write lock, for up to `busy_timeout`; `deferred` takes the lock at the first write, which may fail; `exclusive`. `_txlock` is go-sqlite3's name for this option |
/// | `max_message` | 67108864 | the largest response that is accepted, in bytes |
/// | `refresh_interval` | 30s | how often the list of nodes is read; after an error, it is read at once |
/// | `store` | | the file for the list of nodes, which is kept up to date: `….yaml`, or SQLite for any other name |
/// | `address` | | `host:port` at which other nodes reach the node of this process; it is saved in the directory |
/// | `join` | | nodes of the cluster that the node of this process joins, separated by commas; for a new directory |
/// | `attempt_timeout` | 15s | how long one node may take to name the leader |
/// | `probe_limit` | 10 | how many nodes are asked at once |
/// | `probe_delay` | 250ms | how long the last known leader may take before other nodes are asked too |
/// | `backoff_factor`, `backoff_cap` | 50ms, 250ms | the delays between lookups, which double, with jitter, up to the cap; in the first two seconds only once |
/// | `retry_limit` | 0 | how often a lookup that found no leader is retried; 0 is until the deadline |
///
/// # Picodata and PostgreSQL
///
/// The schemes `postgres` and `postgresql` mean the same as `picodata`, except for the default port: it is 5432, as
/// after `keyword=`, and 4327 for `picodata`. A host is a name, an IP address, or a directory with a Unix socket
/// (`%2Frun%2Fpostgresql`). The default host is `localhost`. One instance is enough; the others are learned.
///
/// | option | default | meaning |
/// | --- | --- | --- |
/// | `user` | the system's user | the user |
/// | `password` | | the password; without one, the passfile is searched |
/// | `passfile` | `~/.pgpass` | a file with lines `host:port:database:user:password`; ignored if others than its owner can read it |
/// | `dbname` | the user | the database; Picodata accepts any name |
/// | `application_name`, `fallback_application_name` | | a name that the server may show |
/// | `options` | | options for the server; for Picodata `name=value,name=value` |
/// | `connect_timeout` | 5s | libpq's name for `dial_timeout`, in seconds; 0 is no limit |
/// | `allow_cleartext_password` | off | whether a password may be sent in clear text over a connection without TLS |
/// | `transaction_guard` | on | whether transactions are refused on Picodata, which accepts `BEGIN` and ignores it |
/// | `balance` | round_robin | how the next instance is chosen: `round_robin`, `random`, `least_busy`, `lowest_latency` |
/// | `sharding` | auto | whether a statement is sent to the master of its bucket if the server reports it (Picodata 26.1 and later): `auto`, `off` |
/// | `sharding_delay` | 15s | how long all instances must agree on the location of the buckets before statements and `ShardingKey` use it; their maps lag by up to 10 s |
/// | `role` | any | the role of the instances that are used: `any`, `master`, `replica` |
/// | `tier` | | the tiers whose instances are used, separated by commas; all by default |
/// | `failure_domain` | | instances that share the most of `name=value,name=value` are preferred |
/// | `topology` | on | whether the instances are learned from the cluster; `off` uses only the given hosts |
/// | `topology_interval` | 500ms | how often the list of instances is read; after an error, it is read at once |
/// | `service_url` | | the connection string of the instance from which that list is read; by default any instance of the pool |
/// | `require_auth` | | the authentication methods that the server may request: `scram-sha-256`, `md5`, `password`, `none`, separated by commas; with a `!` before each, those that it may not request |
/// | `channel_binding` | disable | whether authentication is bound to its TLS connection, so that an attacker in the middle cannot forward it: `disable`, `prefer`, `require`; Picodata does not support it |
/// | `ssl_min_protocol_version`, `ssl_max_protocol_version` | TLSv1.2, TLSv1.3 | the oldest and the newest version of TLS that are used |
/// | `sslsni` | on | whether the host name is sent in plain text when TLS starts |
/// | `sslcertmode` | allow | `disable` never sends the client's certificate |
/// | `sslnegotiation` | postgres | `direct` starts TLS without asking the server first, which saves a round trip; needs PostgreSQL 17 |
/// | `requiressl` | off | an old name for `sslmode=require` |
/// | `sslpassword`, `sslcompression` | | accepted without effect: an encrypted key is refused, and nothing is compressed |
/// | `target_session_attrs` | any | the servers on which sessions are opened: `any`, `read-write`, `read-only`, `primary`, `standby`, `prefer-standby`; for Picodata only `any`, see `role` |
/// | `load_balance_hosts` | disable | the order in which the hosts are tried: `disable` (as given), `random`; without effect on Picodata, see `balance` |
/// | `client_encoding`, `gssencmode`, `gssdelegation`, `sslcrl`, `sslcrldir`, `requirepeer`, `min_protocol_version`, `max_protocol_version` | | accepted with values that ask for nothing, and refused with any other |
///
/// As in libpq, settings that the string leaves out are taken from the section `service` (or PGSERVICE) of the
/// service file, and then from the environment, under libpq's names: PGHOST, PGUSER, PGPASSWORD, PGSSLMODE,
/// PGREQUIREAUTH and so on. The service file is PGSERVICEFILE, `~/.pg_service.conf` or
/// `$PGSYSCONFDIR/pg_service.conf`. A setting that asks for something that is not offered is refused, whether it
/// comes from the string or from one of these sources. An empty variable counts as not set. PGDATESTYLE, PGTZ and
/// PGGEQO are ignored; use `on_connect` for such settings.
///
/// # Copies and secrets
///
/// A `Config` can be copied and changed freely; a pool keeps its own copy. `Display` writes a connection string for
/// logs. Neither `Display` nor `Debug` shows a password.
#[derive(Clone)]
pub struct Config {
    pub(crate) database: Database,
    pub(crate) hosts: Vec<String>,
    pub(crate) name: String,
    pub(crate) timeout: Option<Duration>,
    pub(crate) pool: PoolConfig,
    pub(crate) statement_cache: usize,
    pub(crate) placeholders: Placeholders,
    pub(crate) refresh_interval: Duration,
    pub(crate) tls: TlsConfig,
    pub(crate) dial_timeout: Duration,
    pub(crate) dial: Option<Arc<DialFn>>,
    /// A direct way to the node of this process.
    pub(crate) shortcut: Option<Shortcut>,
    pub(crate) keepalive: Keepalive,
    /// Not used for Picodata.
    pub(crate) dqlite: DqliteConfig,
    /// Not used for dqlite.
    pub(crate) postgres: PostgresConfig,
    pub(crate) logger: Logger,
}

impl Config {
    pub(crate) fn new(database: Database, hosts: Vec<String>, name: String) -> Self {
        Config {
            database,
            hosts,
            name,
            timeout: Some(Duration::from_secs(30)),
            pool: PoolConfig {
                max_conns: 10,
                min_conns: 0,
                max_conn_lifetime: Some(Duration::from_secs(3600)),
                max_conn_lifetime_jitter: Duration::from_secs(360),
                max_conn_idle_time: Some(Duration::from_secs(1800)),
                health_check_period: Duration::from_secs(60),
                acquire_timeout: Some(Duration::from_secs(10)),
                on_connect: OnConnect::default(),
                session_reset: SessionReset::Auto,
            },
            statement_cache: 128,
            placeholders: Placeholders::Native,
            refresh_interval: match database {
                Database::Dqlite => Duration::from_secs(30),
                Database::Picodata => Duration::from_millis(500),
            },
            tls: TlsConfig::new(TlsMode::Disable),
            dial_timeout: Duration::from_secs(5),
            dial: None,
            shortcut: None,
            keepalive: Keepalive::default(),
            dqlite: DqliteConfig {
                busy_timeout: Duration::from_secs(5),
                transaction_mode: TransactionMode::Immediate,
                max_message: 64 * 1024 * 1024,
                store_path: None,
                directory: None,
                address: None,
                join: Vec::new(),
                store: None,
                lookup: LookupConfig {
                    attempt_timeout: Duration::from_secs(15),
                    probe_limit: 10,
                    probe_delay: Duration::from_millis(250),
                    backoff_factor: Duration::from_millis(50),
                    backoff_cap: Duration::from_millis(250),
                    retry_limit: 0,
                },
            },
            postgres: PostgresConfig::default(),
            logger: Logger::default(),
        }
    }

    /// Returns the configuration of a client that administers a cluster, which names a database but does not use it.
    pub(crate) fn of_cluster() -> Self {
        Config::new(Database::Dqlite, Vec::new(), "cluster".into())
    }

    /// Parses a connection string.
    ///
    /// For Picodata and PostgreSQL, reads the environment and, if a service is named, the
    /// service file. Does no other I/O.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`], which names the wrong part and, for an unknown option, a similar one. Text that may be
    /// part of a password is not repeated.
    pub fn parse(url: &str) -> Result<Config> {
        Config::parse_in(url, &|name| std::env::var(name).ok())
    }

    /// Parses a connection string as [`parse`](Config::parse) does, with `variable` in place of the environment.
    /// `|_| None` is an empty environment.
    ///
    /// # Errors
    ///
    /// Those of [`parse`](Config::parse).
    pub fn parse_in(url: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<Config> {
        url::parse(url, &Environment::new(variable))
    }

    /// Returns the configuration of a client of the dqlite database `name`. `store` contains its nodes.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`] if the name is not a plain file name.
    pub fn dqlite(name: &str, store: impl NodeStore + 'static) -> Result<Config> {
        let mut config = Config::new(Database::Dqlite, Vec::new(), name.to_owned());
        config.dqlite.store = Some(Arc::new(store));
        config.validate()?;
        Ok(config)
    }

    /// Sets an option by name, as in a connection string, but without percent-encoding the value.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`], which names the option and, if it is unknown, a similar one.
    pub fn set(&mut self, option: &str, value: &str) -> Result<&mut Self> {
        options::set(self, option, value)?;
        Ok(self)
    }

    /// Returns the value of an option by name, written as [`set`](Config::set) accepts it. Returns `None` if the
    /// option has no value, and for a password, which is never returned.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`], which names the option and, if it is unknown, a similar one.
    pub fn get(&self, option: &str) -> Result<Option<String>> {
        options::get(self, option)
    }

    /// Sets the statements that run on each new connection before it is used. Separate several with `;`, such as
    /// `PRAGMA recursive_triggers = on` or `SET search_path TO app`. An empty text sets none.
    ///
    /// They run within the time of the call that needs the connection. If the server refuses one, that call fails
    /// with [`ErrorKind::Config`], and its own statement was not sent.
    pub fn set_on_connect(&mut self, statements: &str) -> &mut Self {
        self.pool.on_connect = OnConnect::new(statements, self.dialect());
        self
    }

    /// Sets the TLS options.
    pub fn set_tls(&mut self, tls: TlsConfig) -> &mut Self {
        self.tls = tls;
        self
    }

    /// Sets the store that contains the nodes of a dqlite cluster. It replaces the hosts.
    pub fn set_store(&mut self, store: impl NodeStore + 'static) -> &mut Self {
        self.dqlite.store = Some(Arc::new(store));
        self
    }

    /// Sets the strategy that chooses among the instances of Picodata. It replaces the option `balance`. All pools
    /// that are opened with this configuration or its copies share the strategy.
    pub fn set_balance(&mut self, strategy: impl BalanceStrategy + 'static) -> &mut Self {
        self.postgres.balance = Balance::Own(Arc::new(strategy));
        self
    }

    /// Sets the function that opens connections; see [`DialFn`].
    pub fn set_dial(
        &mut self,
        dial: impl Fn(&str, Deadline) -> std::io::Result<std::os::fd::OwnedFd> + Send + Sync + 'static,
    ) -> &mut Self {
        self.dial = Some(Arc::new(dial));
        self
    }

    /// Sets the function that receives the library's messages, which otherwise go to the `log` facade.
    ///
    /// It is called on the thread that logs the message: the thread of a call, the pool's own thread, or a
    /// short-lived thread of a leader lookup. Several threads may call it at once. It should return quickly,
    /// and must not call the pool.
    pub fn set_log(&mut self, log: impl Fn(LogLevel, &str) + Send + Sync + 'static) -> &mut Self {
        self.logger.set_log(log);
        self
    }

    /// Sets the function that is called when the leader or the list of nodes changes.
    ///
    /// It is called on the thread that noticed the change. Several threads may call it at once. It
    /// should return quickly. It may read the pool's [`stats`](crate::Pool::stats), but must not make a
    /// call that needs a connection.
    pub fn set_event(&mut self, event: impl Fn(Event<'_>) + Send + Sync + 'static) -> &mut Self {
        self.logger.set_event(event);
        self
    }

    /// Returns the database that the pool connects to.
    pub fn database(&self) -> Database {
        self.database
    }

    /// Returns the name of the database. For Picodata, this is the user's name if none was given.
    pub fn name(&self) -> &str {
        if self.name.is_empty() && self.database == Database::Picodata {
            return &self.postgres.user;
        }
        &self.name
    }

    /// Returns the hosts of the connection string.
    pub fn hosts(&self) -> &[String] {
        &self.hosts
    }

    /// Returns the same configuration with a single host, written as in [`hosts`](Config::hosts), to query each host
    /// separately. The store of a dqlite cluster's nodes is removed.
    pub fn with_host(&self, host: &str) -> Config {
        let mut config = self.clone();
        config.hosts = vec![host.to_owned()];
        config.dqlite.store = None;
        config.dqlite.store_path = None;
        config
    }

    /// Returns the deadline of a call that starts now and has no deadline of its own.
    pub(crate) fn deadline(&self) -> Deadline {
        self.timeout.map_or(Deadline::NONE, Deadline::after)
    }

    /// Returns how long a statement that met a lock is retried. PostgreSQL waits for locks itself, for as long as its
    /// own settings say, and the call fails when it gives up.
    pub(crate) fn busy_timeout(&self) -> Duration {
        match self.database {
            Database::Dqlite => self.dqlite.busy_timeout,
            Database::Picodata => Duration::ZERO,
        }
    }

    /// Returns the SQL dialect of the database.
    pub(crate) fn dialect(&self) -> Dialect {
        self.database.dialect()
    }

    /// Checks the options against each other.
    pub(crate) fn validate(&self) -> Result<()> {
        if self.pool.min_conns > self.pool.max_conns {
            return Err(bad(format!(
                "pool_min_conns is {} and pool_max_conns {}: the minimum cannot exceed the maximum",
                self.pool.min_conns, self.pool.max_conns
            )));
        }
        match self.database {
            Database::Dqlite => {
                dqlite::check_name(&self.name)?;
                self.dqlite.check_node()
            }
            Database::Picodata => self.postgres.validate(&self.hosts),
        }
    }
}

impl FromStr for Config {
    type Err = Error;

    /// Same as [`Config::parse`].
    fn from_str(url: &str) -> Result<Config> {
        Config::parse(url)
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = f.debug_struct("Config");
        out.field("database", &self.database)
            .field("hosts", &self.hosts)
            .field("name", &self.name())
            .field("timeout", &self.timeout)
            .field("pool", &self.pool)
            .field("statement_cache", &self.statement_cache)
            .field("placeholders", &self.placeholders)
            .field("refresh_interval", &self.refresh_interval)
            .field("tls", &self.tls)
            .field("dial_timeout", &self.dial_timeout)
            .field("dial", &self.dial.is_some())
            .field("keepalive", &self.keepalive);
        match self.database {
            Database::Dqlite => out.field("dqlite", &self.dqlite),
            Database::Picodata => out.field("picodata", &self.postgres),
        };
        out.finish()
    }
}
