//! The options of a session.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crate::config::postgres::{AuthMethods, ChannelBinding, Secret};
use crate::error::{Error, ErrorKind, Result};
use crate::logging::Logger;
use crate::net::dial::Dialer;
use crate::postgres::cancellations::Cancellations;
use crate::postgres::encryption::Encryption;
use crate::postgres::login::scram::SaltedPasswords;
use crate::postgres::picodata::bucket_counts::BucketCounts;
use crate::postgres::picodata::own_writes::{OwnWrites, Tables};
use crate::postgres::pooler::Pooler;
use crate::postgres::reset_rule::ResetRule;
use crate::postgres::server::Server;
use crate::sql::{Dialect, ParameterList, Placeholders, Texts};

/// The options of a session, the same for every endpoint of a pool.
#[derive(Clone)]
pub(crate) struct ConnectOptions {
    /// The configured server; in an open session, the one that was found. Nothing on the wire
    /// tells the two apart reliably.
    pub(crate) server: Server,
    /// Connects sockets, without TLS: a PostgreSQL connection begins TLS with a message in plain text.
    pub(crate) dialer: Dialer,
    /// Whether connections are encrypted; in an open session, whether its own is.
    pub(crate) encryption: Encryption,
    /// The time limit for dialling, TLS and authentication together.
    pub(crate) connect_timeout: Duration,
    pub(crate) user: String,
    pub(crate) password: Option<Secret>,
    pub(crate) salted_passwords: SaltedPasswords,
    /// The name of the user if `None`.
    pub(crate) database: Option<String>,
    pub(crate) application_name: Option<String>,
    /// PostgreSQL: command-line options; Picodata: `key=value,key=value`.
    pub(crate) options: Option<String>,
    /// Additional parameters for the start-up message, such as Picodata's `pico_stmt_invalidation`.
    pub(crate) startup: Vec<(String, String)>,
    /// Whether to send the password in clear text over an unencrypted connection, if the server asks for it.
    pub(crate) allow_cleartext: bool,
    /// Whether authentication is bound to this connection, so that a man in the middle cannot relay it.
    pub(crate) channel_binding: ChannelBinding,
    /// The authentication methods that the server may ask for; any if `None`.
    pub(crate) require_auth: Option<AuthMethods>,
    /// Whether to send BEGIN, COMMIT and ROLLBACK to Picodata, which accepts them and does nothing.
    pub(crate) allow_transactions: bool,
    /// Whether a read is retried that Picodata's instances cannot run yet.
    pub(crate) waits_for_cluster: bool,
    /// Whether, without that, a statement is retried that was refused while a master is replaced.
    pub(crate) waits_for_switchover: bool,
    /// The program's parameters for the start-up message.
    pub(crate) startup_parameters: Vec<(String, String)>,
    /// Whether to refuse what ends or damages a Picodata instance.
    pub(crate) crash_guard: bool,
    /// Whether every parameter but a text has the type of its value.
    pub(crate) has_own_types: bool,
    /// Whether the pool has several hosts, and whether it reads Picodata's topology to find more.
    pub(crate) has_several_hosts: bool,
    pub(crate) reads_topology: bool,
    /// The placeholder style of SQL texts.
    pub(crate) placeholders: Placeholders,
    /// The types whose binary form a caller knows that decodes values itself.
    pub(crate) binary_types: Option<Arc<[u32]>>,
    /// The number of prepared statements that a session keeps.
    pub(crate) statement_cache: usize,
    /// How often Picodata has had no room for a statement of the pool.
    pub(crate) refused_statements: Arc<AtomicU64>,
    /// What is known of the texts that the pool has run.
    pub(crate) texts: Arc<Texts>,
    /// The observer of what the server reports about the statements it prepares.
    pub(crate) observer: Option<Arc<dyn PrepareObserver>>,
    /// What the pool has written to global tables of Picodata.
    pub(crate) own_writes: Arc<OwnWrites>,
    /// The numbers of buckets of Picodata's tiers.
    pub(crate) bucket_counts: Arc<BucketCounts>,
    /// What is undone when a session returns to its pool.
    pub(crate) reset: Arc<ResetRule>,
    pub(crate) cancellations: Arc<Cancellations>,
    pub(crate) pooler: Arc<Pooler>,
    pub(crate) logger: Logger,
}

/// Observes the notices that arrive while a statement is prepared. Every session of a pool
/// calls it, from any thread.
pub(crate) trait PrepareObserver: Send + Sync {
    /// Processes a notice. Returns `None` if it is not about a statement.
    fn notice(&self, message: &str) -> Option<Tables>;

    /// Called when a text was prepared. `sent` is the text as the server received it, `names` are those of its
    /// parameters, if it has any.
    fn prepared(&self, text: &str, sent: &str, names: Option<&ParameterList>);

    /// Called when the server has found the prepared statement of a text to be older than the schema.
    fn outdated(&self, text: &str);

    /// Reports whether a text that was prepared names no sharded table, and the cluster had no raft leader when it was
    /// last asked.
    fn lacks_leader(&self, text: &str) -> bool;
}

impl ConnectOptions {
    /// Returns options with the defaults of this library.
    pub(crate) fn new(server: Server, user: impl Into<String>) -> Self {
        let connect_timeout = Duration::from_secs(5);
        ConnectOptions {
            server,
            dialer: Dialer::new(None, None, connect_timeout),
            encryption: Encryption::Never,
            connect_timeout,
            user: user.into(),
            password: None,
            salted_passwords: SaltedPasswords::default(),
            database: None,
            application_name: None,
            options: None,
            startup: Vec::new(),
            allow_cleartext: false,
            channel_binding: ChannelBinding::Disable,
            require_auth: None,
            allow_transactions: false,
            waits_for_cluster: true,
            waits_for_switchover: false,
            startup_parameters: Vec::new(),
            crash_guard: true,
            has_own_types: false,
            has_several_hosts: false,
            reads_topology: false,
            placeholders: Placeholders::Native,
            binary_types: None,
            statement_cache: 128,
            refused_statements: Arc::default(),
            texts: Arc::new(Texts::new(Dialect::Postgres)),
            observer: None,
            own_writes: Arc::default(),
            bucket_counts: Arc::default(),
            reset: Arc::default(),
            cancellations: Arc::default(),
            pooler: Arc::default(),
            logger: Logger::default(),
        }
    }

    /// Reports whether a call that fails on this server may go on to another one.
    pub(crate) fn has_other_servers(&self) -> bool {
        self.has_several_hosts || self.reads_topology && self.server == Server::Picodata
    }

    /// Returns an error if an option holds something that the protocol cannot carry.
    pub(crate) fn check(&self) -> Result<()> {
        let named = [
            ("the user", Some(self.user.as_str())),
            ("the database", self.database.as_deref()),
            ("the application name", self.application_name.as_deref()),
            ("the options", self.options.as_deref()),
            ("the password", self.password.as_ref().map(Secret::expose)),
        ];
        let pairs = self.startup.iter().flat_map(|(name, value)| {
            [
                ("a start-up parameter", Some(name.as_str())),
                ("a start-up parameter", Some(value.as_str())),
            ]
        });
        for (what, text) in named.into_iter().chain(pairs) {
            if text.is_some_and(|text| text.contains('\0')) {
                return Err(Error::new(
                    ErrorKind::Config,
                    format!("{what} contains a NUL character"),
                ));
            }
        }
        if self.startup.iter().any(|(name, _)| name.is_empty()) {
            return Err(Error::new(
                ErrorKind::Config,
                "a start-up parameter has no name",
            ));
        }
        Ok(())
    }
}

impl fmt::Debug for ConnectOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectOptions")
            .field("server", &self.server)
            .field("encryption", &self.encryption)
            .field("connect_timeout", &self.connect_timeout)
            .field("user", &self.user)
            .field("password", &self.password)
            .field("database", &self.database)
            .field("application_name", &self.application_name)
            .field("options", &self.options)
            .field("startup", &self.startup)
            .field("allow_cleartext", &self.allow_cleartext)
            .field("allow_transactions", &self.allow_transactions)
            .field("statement_cache", &self.statement_cache)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_shows_no_password() {
        let mut options = ConnectOptions::new(Server::Postgres, "app");
        options.password = Some(Secret::new("secret"));
        let shown = format!("{options:?}");
        assert!(
            !shown.contains("secret") && shown.contains("app"),
            "{shown}"
        );
    }

    #[test]
    fn a_nul_in_a_string_is_refused() {
        let mut options = ConnectOptions::new(Server::Postgres, "app");
        options.check().unwrap();
        options.startup = vec![("a".into(), "b\0user\0root".into())];
        assert_eq!(options.check().unwrap_err().kind(), ErrorKind::Config);
        options.startup = vec![(String::new(), "b".into())];
        assert_eq!(options.check().unwrap_err().kind(), ErrorKind::Config);
    }
}
