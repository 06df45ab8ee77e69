//! The configuration of a pool: one type for both databases, built from a connection string and with setters.

pub(crate) mod builder;
mod dqlite;
mod duration;
mod entry;
mod extensions;
#[cfg(feature = "postgres")]
mod from_postgres;
mod node;
mod options;
pub(crate) mod postgres;
mod quota;
mod removed;
mod storage;
#[cfg(test)]
mod tests;
mod text;
mod url;
mod without_effect;

pub(crate) use crate::config::dqlite::{DqliteConfig, LookupConfig, NodeOptions, NodeProcess};
pub(crate) use crate::config::duration::parse_duration;
pub(crate) use crate::config::entry::{parse_switch, word};
pub(crate) use crate::config::extensions::{EXTENSIONS_FORM, locate_extension, parse_extensions};
pub(crate) use crate::config::quota::{QUOTA_FORM, Quota, parse_quota};
pub(crate) use crate::config::removed::{ONE_ENGINE, removed};
pub(crate) use crate::config::storage::{STORAGE_FORM, Storage, cache_of_tests, parse_storage};

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::config::postgres::{Balance, Credentials, CredentialsFn, PostgresConfig};
use crate::error::{Error, ErrorKind, Result};
use crate::hook::Hook;
use crate::hook::report::Report;
use crate::logging::{Event, LogLevel, Logger, Notice};
use crate::net::deadline::Deadline;
use crate::net::dial::{DialFn, Shortcut};
use crate::net::replica::Replica;
use crate::net::socket::Keepalive;
use crate::net::tls::TlsConfig;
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

    /// Splits the first statement off an SQL string that may contain several.
    ///
    /// Returns the statement, without its `;` and the whitespace and comments around it, and the remainder after the
    /// `;`. The remainder is `None` if no `;` terminates the statement, which may then be incomplete. Returns `None` if
    /// there is no statement. A `;` in a string, in a comment or in the body of a trigger does not end a statement.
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

    /// Returns the direction of the first statement, if that is a `COPY … FROM STDIN` or a `COPY … TO STDOUT`.
    pub fn copy_direction(self, sql: &str) -> Option<sql::CopyDirection> {
        sql::copy_statement(sql, self.dialect()).map(|copy| copy.direction)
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
    pub(crate) exactly_once: bool,
    pub(crate) consistency: Consistency,
    pub(crate) multiplexing: Multiplexing,
}

/// What makes sure that a statement sees every write that was acknowledged before its call began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Consistency {
    /// The leader, by its own means.
    Leader,
    /// A majority, after the call began.
    Linearizable,
}

/// Which statements share a connection instead of waiting for one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Multiplexing {
    Off,
    /// Those that are proven to write nothing.
    Reads,
    /// Also those that may write, whose outcome a lost connection leaves unknown.
    On,
}

/// Which writes of dqlite share a commit with those that wait at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum GroupCommit {
    Off,
    /// Those that are made on the pool.
    Pool,
    /// Also those on a connection that the program holds.
    On,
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

    /// Reports whether they ask for the habits of go-dqlite, as its replacement does.
    pub(crate) fn is_as_dqlite(&self) -> bool {
        let pragmas = self.iter().filter_map(sql::pragma);
        let last = pragmas.filter(|one| one.name == "quorate_as_dqlite").last();
        last.and_then(|one| one.argument)
            .is_some_and(|value| sql::is_on(&value))
    }
}

impl fmt::Debug for OnConnect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} statements", self.0.len())
    }
}

/// The configuration of a pool, which is parsed from a connection string.
///
#[doc = include_str!("../../docs/options.md")]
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
    /// Whether the program has set `timeout`.
    pub(crate) is_timeout_given: bool,
    pub(crate) pool: PoolConfig,
    pub(crate) statement_cache: usize,
    pub(crate) placeholders: Placeholders,
    pub(crate) refresh_interval: Duration,
    pub(crate) tls: TlsConfig,
    pub(crate) dial_timeout: Duration,
    pub(crate) dial: Option<Arc<DialFn>>,
    /// A direct way to the node of this process.
    pub(crate) shortcut: Option<Shortcut>,
    /// The databases of the node that the configuration belongs to.
    pub(crate) replica: Option<Arc<dyn Replica>>,
    pub(crate) keepalive: Keepalive,
    /// Not used for Picodata.
    pub(crate) dqlite: DqliteConfig,
    /// Not used for dqlite.
    pub(crate) postgres: PostgresConfig,
    pub(crate) logger: Logger,
    pub(crate) hook: Hook,
}

impl Config {
    /// Reports whether the database is embedded. Its node sends values as they are stored in dqlite's own protocol too.
    pub(crate) fn is_embedded(&self) -> bool {
        self.dqlite.directory.is_some() || self.dqlite.throwaway.is_some()
    }

    pub(crate) fn new(database: Database, hosts: Vec<String>, name: String) -> Self {
        Config {
            database,
            hosts,
            name,
            timeout: Some(Duration::from_secs(30)),
            is_timeout_given: false,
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
                exactly_once: false,
                consistency: Consistency::Leader,
                multiplexing: Multiplexing::Reads,
            },
            statement_cache: 128,
            placeholders: Placeholders::Native,
            refresh_interval: match database {
                Database::Dqlite => Duration::from_secs(30),
                Database::Picodata => Duration::from_millis(500),
            },
            tls: match database {
                Database::Dqlite => TlsConfig::off_by_default(),
                Database::Picodata => TlsConfig::without_mode(),
            },
            dial_timeout: Duration::from_secs(5),
            dial: None,
            shortcut: None,
            replica: None,
            keepalive: Keepalive::default(),
            dqlite: DqliteConfig {
                busy_timeout: Duration::from_secs(5),
                transaction_mode: TransactionMode::Immediate,
                group_commit: GroupCommit::Pool,
                max_staleness: None,
                rewrite: true,
                sqlite_values: false,
                convert_types: true,
                early_answers: false,
                // The server has accepted each row that it sends, and a declared length allocates no memory.
                max_message: u32::MAX,
                refresh: true,
                store_path: None,
                directory: None,
                throwaway: None,
                address: None,
                join: Vec::new(),
                process: NodeProcess::Auto,
                linger: dqlite::DEFAULT_LINGER,
                node: NodeOptions::default(),
                store: None,
                lookup: LookupConfig {
                    attempt_timeout: Duration::from_secs(15),
                    probe_limit: 10,
                    probe_delay: Duration::from_millis(250),
                    backoff_factor: Duration::from_millis(50),
                    backoff_cap: Duration::from_millis(250),
                    retry_limit: 0,
                    takes_founder: false,
                },
            },
            postgres: PostgresConfig::default(),
            logger: Logger::default(),
            hook: Hook::default(),
        }
    }

    /// Returns the configuration of a client that administers a cluster, which names a database but does not use it.
    pub(crate) fn of_cluster() -> Self {
        Config::new(Database::Dqlite, Vec::new(), "cluster".into())
    }

    /// Returns the configuration of a client of the dqlite database `name`. `store` lists the nodes of the cluster.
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

    /// Sets the statements that run on each new connection before it is used. Separate several with `;`, such as
    /// `PRAGMA recursive_triggers = on` or `SET search_path TO app`. An empty string sets none.
    ///
    /// They count against the deadline of the call that needs the connection. If the server refuses one, that call
    /// fails with [`ErrorKind::Config`], and its own statement was not sent.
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

    /// Sets the callback that opens connections; see [`DialFn`].
    pub fn set_dial(
        &mut self,
        dial: impl Fn(&str, Deadline) -> std::io::Result<std::os::fd::OwnedFd> + Send + Sync + 'static,
    ) -> &mut Self {
        self.dial = Some(Arc::new(dial));
        self
    }

    /// Sets the callback that supplies the password, or the user and the password, of each new connection to PostgreSQL or
    /// Picodata: for example a cloud provider's access token, or a secret that is rotated while the pool is open.
    ///
    /// It is called on a short-lived thread of the library, possibly by several threads at once, and must not use the pool. The
    /// call that needs the connection waits no longer than its own deadline and the option `dial_timeout`, whatever the
    /// callback does. If the callback returns an error, that call fails with [`ErrorKind::Authentication`] and has the error as
    /// its source, so the error's message must not contain a secret.
    ///
    /// ```no_run
    /// # fn main() -> quorate::Result<()> {
    /// let mut config = quorate::Config::parse("postgres://app@db1/app")?;
    /// config.set_credentials(|login| {
    ///     login.set_password(std::fs::read_to_string("/run/secrets/token")?.trim_end());
    ///     Ok(())
    /// });
    /// # Ok(()) }
    /// ```
    pub fn set_credentials(
        &mut self,
        supply: impl Fn(&mut Credentials) -> Result<(), Box<dyn std::error::Error + Send + Sync>>
        + Send
        + Sync
        + 'static,
    ) -> &mut Self {
        self.postgres.credentials = Some(CredentialsFn(Arc::new(supply)));
        self
    }

    /// Sets the callback that receives the library's log messages, which otherwise go to the `log` facade.
    ///
    /// It is called on the thread that logs the message: the thread of a call, the pool's own thread, or a
    /// short-lived thread of a leader lookup. Several threads may call it at once. It should return quickly,
    /// and must not call the pool.
    pub fn set_log(&mut self, log: impl Fn(LogLevel, &str) + Send + Sync + 'static) -> &mut Self {
        self.logger.set_log(log);
        self
    }

    /// Sets the callback that is called when the leader or the list of nodes changes.
    ///
    /// It is called on the thread that noticed the change. Several threads may call it at once. It
    /// should return quickly. It may read the pool's [`stats`](crate::Pool::stats), but must not make a
    /// call that needs a connection.
    pub fn set_event(&mut self, event: impl Fn(Event<'_>) + Send + Sync + 'static) -> &mut Self {
        self.logger.set_event(event);
        self
    }

    /// Sets the callback that receives the notices and warnings of PostgreSQL and Picodata. Without one they are logged:
    /// warnings at the level `Warn`, all others at `Debug`. A connection can have [its own
    /// callback](crate::Connection::set_notice).
    ///
    /// It is called on the thread that reads the server's response, before the call returns. Several threads may call it
    /// at once. It must not make a call that needs a connection.
    pub fn set_notice(&mut self, notice: impl Fn(&Notice) + Send + Sync + 'static) -> &mut Self {
        self.logger.set_notice(notice);
        self
    }

    /// Sets the callback that receives a [`Report`] for each statement when it finishes, whichever method ran it. It
    /// replaces any earlier hook.
    ///
    /// It is called on the thread of the call in which the statement finishes, before that call returns. Several threads
    /// may call it at once. It must not call the pool. A panic in it does not reach the caller.
    ///
    /// ```
    /// # fn main() -> quorate::Result<()> {
    /// let mut config = quorate::Config::parse("dqlite://10.0.0.1:9001/app")?;
    /// config.set_statement_hook(|report| println!("{:?} on {}: {}", report.duration, report.node, report.sql));
    /// # Ok(()) }
    /// ```
    pub fn set_statement_hook(
        &mut self,
        hook: impl Fn(&Report<'_>) + Send + Sync + 'static,
    ) -> &mut Self {
        self.set_statement_hook_with(|| (), move |(), report| hook(report))
    }

    /// Like [`set_statement_hook`](Config::set_statement_hook), with the caller's context, such as a tracing span.
    /// `begin` is called for each statement on the thread of the call that sends it, and `hook` receives the value that
    /// `begin` returned.
    pub fn set_statement_hook_with<C: Send + 'static>(
        &mut self,
        begin: impl Fn() -> C + Send + Sync + 'static,
        hook: impl Fn(C, &Report<'_>) + Send + Sync + 'static,
    ) -> &mut Self {
        self.hook.set(begin, hook);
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

    /// Reports whether the TLS mode was set explicitly. Without `sslmode`, the mode for Picodata and PostgreSQL depends on
    /// which certificates are configured; see [`TlsConfig::mode`].
    pub fn has_sslmode(&self) -> bool {
        self.tls.is_mode_chosen()
    }

    /// Returns the hosts of the connection string.
    pub fn hosts(&self) -> &[String] {
        &self.hosts
    }

    /// Returns the same configuration with a single host, written as in [`hosts`](Config::hosts), to query each host
    /// separately. The returned configuration has no dqlite node store.
    pub fn with_host(&self, host: &str) -> Config {
        let mut config = self.clone();
        config.hosts = vec![host.to_owned()];
        config.dqlite.store = None;
        config.dqlite.store_path = None;
        config
    }

    /// Returns the same configuration for the database `name` of a dqlite cluster. The name is checked when the
    /// configuration is used.
    #[must_use]
    pub fn with_name(&self, name: &str) -> Config {
        let mut config = self.clone();
        name.clone_into(&mut config.name);
        config
    }

    /// Returns the data directory of `dqlite:///directory/database`, or `None` for any other connection string.
    pub fn directory(&self) -> Option<&std::path::Path> {
        self.dqlite.directory.as_deref().map(std::path::Path::new)
    }

    /// Returns a copy with another path for its data directory.
    #[doc(hidden)]
    #[must_use]
    pub fn with_directory(&self, path: &std::path::Path) -> Config {
        let mut config = self.clone();
        config.dqlite.directory = Some(path.to_string_lossy().into_owned());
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

    /// Returns which writes share a commit. PostgreSQL and Picodata do not have one write lock.
    #[inline]
    pub(crate) fn group_commit(&self) -> GroupCommit {
        match self.database {
            Database::Dqlite => self.dqlite.group_commit,
            Database::Picodata => GroupCommit::Off,
        }
    }

    /// Returns the SQL dialect of the database.
    pub(crate) fn dialect(&self) -> Dialect {
        self.database.dialect()
    }

    /// Reports whether queries are confirmed by receipts, as `consistency=linearizable` does it on Picodata.
    pub(crate) fn confirms_by_receipts(&self) -> bool {
        self.database == Database::Picodata && self.pool.consistency == Consistency::Linearizable
    }

    pub(crate) fn has_receipts(&self) -> bool {
        self.pool.exactly_once || self.confirms_by_receipts()
    }

    /// Returns the option with which no statement can share a connection, and the reason.
    pub(crate) fn rules_out_multiplexing(&self) -> Option<&'static str> {
        if self.statement_cache == 0 {
            return Some("statement_cache=0, since only prepared statements share a connection");
        }
        (self.pool.session_reset == SessionReset::Always)
            .then_some("session_reset=always, since statements that share a connection have no reset between them")
    }

    /// Fails if the program has a verifier, and a connection could do without it.
    fn check_verifier(&self) -> Result<()> {
        if self.tls.check.is_none() {
            return Ok(());
        }
        let (mode, has_socket) = match self.database {
            Database::Dqlite => (self.tls.mode(), false),
            Database::Picodata => (
                self.postgres.tls(&self.tls).mode(),
                self.hosts.iter().any(|host| host.starts_with(['/', '@'])),
            ),
        };
        if !mode.is_always_encrypted() {
            return Err(bad(format!(
                "a verifier has no effect with sslmode `{mode}`, which allows plain text: use `require`"
            )));
        }
        match has_socket {
            true => Err(bad(
                "a verifier has no effect on a unix socket, where the server has no tls: connect over tcp, or set none",
            )),
            false => Ok(()),
        }
    }

    /// Checks the options against each other.
    pub(crate) fn validate(&self) -> Result<()> {
        self.check_verifier()?;
        if let (Multiplexing::On, Some(other)) =
            (self.pool.multiplexing, self.rules_out_multiplexing())
        {
            return Err(bad(format!(
                "multiplexing=on cannot be combined with {other}; leave one of them out"
            )));
        }
        if self.pool.min_conns > self.pool.max_conns {
            return Err(bad(format!(
                "pool_min_conns is {} and pool_max_conns {}: the minimum cannot exceed the maximum",
                self.pool.min_conns, self.pool.max_conns
            )));
        }
        match self.database {
            Database::Dqlite if self.postgres.credentials.is_some() => Err(bad(
                "dqlite has no users and no passwords, so it does not accept a credentials function: use certificates",
            )),
            Database::Dqlite => {
                dqlite::check_name(&self.name)?;
                self.dqlite.check_node()
            }
            Database::Picodata => self.postgres.validate(&self.hosts),
        }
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
