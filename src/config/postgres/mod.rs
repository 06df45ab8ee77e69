//! The settings of a connection to Picodata or PostgreSQL, and their sources.
//!
//! A connection string is parsed into a list of settings ([`url`]). Missing settings are taken from the service file
//! and then from the [`environment`], and [`settings`] builds the configuration from them. The passfile is read for each
//! new connection: its [`password`] depends on the instance, and may change.
//!
//! The rules are those of libpq's manual (PostgreSQL 17, "Connection Strings", "The Password File", "The Connection
//! Service File", "Environment Variables"), except where the driver's documentation says otherwise.

mod credentials;
pub(super) mod environment;
pub(super) mod options;
mod password;
mod secret;
pub(super) mod settings;
mod startup;
pub(super) mod url;

#[cfg(test)]
mod tests;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub use crate::config::postgres::credentials::Credentials;
pub(crate) use crate::config::postgres::credentials::CredentialsFn;
pub(crate) use crate::config::postgres::password::Passwords;
pub(crate) use crate::config::postgres::secret::Secret;

use crate::config::{Config, bad};
use crate::error::Result;
use crate::net::tls::{RevocationFiles, TlsConfig};
use crate::topology::{
    BalanceStrategy, Filter, LeastBusy, LowestLatency, RandomChoice, RoleFilter, RoundRobin,
};

/// The scheme of the connection string.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scheme {
    Picodata,
    Postgres,
}

impl Scheme {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Scheme::Picodata => "picodata",
            Scheme::Postgres => "postgres",
        }
    }

    /// Returns the default port. Picodata's is `DEFAULT_PGPROTO_PORT` in its `src/address.rs`.
    pub(crate) fn default_port(self) -> u16 {
        match self {
            Scheme::Picodata => 4327,
            Scheme::Postgres => 5432,
        }
    }
}

/// The strategy that chooses the next instance.
#[derive(Clone)]
pub(crate) enum Balance {
    RoundRobin,
    Random,
    LeastBusy,
    LowestLatency,
    /// A strategy of the program.
    Own(Arc<dyn BalanceStrategy>),
}

impl Balance {
    /// Returns the strategy with this name in the option `balance`.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "round_robin" => Balance::RoundRobin,
            "random" => Balance::Random,
            "least_busy" => Balance::LeastBusy,
            "lowest_latency" => Balance::LowestLatency,
            _ => return None,
        })
    }

    /// Returns the name in the option `balance`, or `None` for a strategy of the program.
    pub(crate) fn name(&self) -> Option<&'static str> {
        match self {
            Balance::RoundRobin => Some("round_robin"),
            Balance::Random => Some("random"),
            Balance::LeastBusy => Some("least_busy"),
            Balance::LowestLatency => Some("lowest_latency"),
            Balance::Own(_) => None,
        }
    }

    /// Returns the strategy itself: a new one for each pool, or the program's own.
    pub(crate) fn strategy(&self) -> Arc<dyn BalanceStrategy> {
        match self {
            Balance::RoundRobin => Arc::new(RoundRobin::new()),
            Balance::Random => Arc::new(RandomChoice),
            Balance::LeastBusy => Arc::new(LeastBusy),
            Balance::LowestLatency => Arc::new(LowestLatency),
            Balance::Own(strategy) => Arc::clone(strategy),
        }
    }
}

impl fmt::Debug for Balance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name().unwrap_or("the program's own"))
    }
}

/// An authentication method that the driver supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AuthMethod {
    /// The password itself.
    Password,
    Md5,
    ScramSha256,
    /// The server requests no authentication.
    None,
}

impl AuthMethod {
    const ALL: [Self; 4] = [
        AuthMethod::Password,
        AuthMethod::Md5,
        AuthMethod::ScramSha256,
        AuthMethod::None,
    ];

    /// Returns the method's name in libpq.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            AuthMethod::Password => "password",
            AuthMethod::Md5 => "md5",
            AuthMethod::ScramSha256 => "scram-sha-256",
            AuthMethod::None => "none",
        }
    }
}

/// Whether authentication is bound to its TLS connection, so that an attacker in the middle cannot forward it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChannelBinding {
    Disable,
    /// If the server and the connection support it.
    Prefer,
    Require,
}

/// The authentication methods that a program allows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AuthMethods {
    text: String,
    admitted: Vec<AuthMethod>,
}

impl AuthMethods {
    /// Parses a comma-separated list of the allowed methods or, with a `!` before each, of the refused ones. The list
    /// may also name methods that the driver lacks.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let names: Vec<_> = text.split(',').map(str::trim).collect();
        let refused = names.iter().filter(|name| name.starts_with('!')).count();
        let is_known = |name: &str| {
            let own = AuthMethod::ALL.iter().any(|method| method.as_str() == name);
            own || matches!(name, "gss" | "sspi" | "oauth")
        };
        if !names
            .iter()
            .all(|name| is_known(name.trim_start_matches('!')))
            || (refused > 0 && refused < names.len())
        {
            return None;
        }
        let is_named = |method: &AuthMethod| {
            let named = |name: &&str| name.trim_start_matches('!') == method.as_str();
            names.iter().any(named)
        };
        let admitted = AuthMethod::ALL
            .into_iter()
            .filter(|method| is_named(method) == (refused == 0));
        Some(AuthMethods {
            text: names.join(","),
            admitted: admitted.collect(),
        })
    }

    pub(crate) fn admits(&self, method: AuthMethod) -> bool {
        self.admitted.contains(&method)
    }
}

impl fmt::Display for AuthMethods {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The servers on which a session may be opened: libpq's `target_session_attrs`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum TargetSessionAttrs {
    #[default]
    Any,
    /// A server whose transactions are read-write by default.
    ReadWrite,
    /// A server whose transactions are read-only by default, such as a standby.
    ReadOnly,
    /// A server that is not in recovery.
    Primary,
    /// A server that is in recovery.
    Standby,
    /// A standby, or any server if there is none.
    PreferStandby,
}

impl TargetSessionAttrs {
    const ALL: [Self; 6] = [
        TargetSessionAttrs::Any,
        TargetSessionAttrs::ReadWrite,
        TargetSessionAttrs::ReadOnly,
        TargetSessionAttrs::Primary,
        TargetSessionAttrs::Standby,
        TargetSessionAttrs::PreferStandby,
    ];

    /// Parses libpq's name.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        let named = |attrs: &Self| attrs.as_str() == name;
        Self::ALL.into_iter().find(named)
    }

    /// Returns libpq's name.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            TargetSessionAttrs::Any => "any",
            TargetSessionAttrs::ReadWrite => "read-write",
            TargetSessionAttrs::ReadOnly => "read-only",
            TargetSessionAttrs::Primary => "primary",
            TargetSessionAttrs::Standby => "standby",
            TargetSessionAttrs::PreferStandby => "prefer-standby",
        }
    }
}

/// The order in which hosts are tried: libpq's `load_balance_hosts`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum LoadBalanceHosts {
    /// In the given order.
    #[default]
    Disable,
    /// In a new random order for each connection.
    Random,
}

impl LoadBalanceHosts {
    /// Parses libpq's name.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        let named = |order: &Self| order.as_str() == name;
        [LoadBalanceHosts::Disable, LoadBalanceHosts::Random]
            .into_iter()
            .find(named)
    }

    /// Returns libpq's name.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            LoadBalanceHosts::Disable => "disable",
            LoadBalanceHosts::Random => "random",
        }
    }
}

/// The options that only Picodata and PostgreSQL have.
#[derive(Debug, Clone)]
pub(crate) struct PostgresConfig {
    pub(crate) scheme: Scheme,
    pub(crate) user: String,
    pub(crate) password: Option<Secret>,
    /// The passfile that was configured.
    pub(crate) passfile: Option<PathBuf>,
    /// The passfile in the home directory, used if none was configured.
    pub(crate) default_passfile: Option<PathBuf>,
    /// The file of CAs in the home directory, used if `sslmode` can verify and none was configured.
    pub(crate) default_ca: Option<PathBuf>,
    pub(crate) revocation: RevocationFiles,
    pub(crate) credentials: Option<CredentialsFn>,
    pub(crate) application_name: Option<String>,
    /// The start-up parameter `options`.
    pub(crate) options: Option<String>,
    pub(crate) allow_cleartext_password: bool,
    /// `Disable` for Picodata, which does not support it.
    pub(crate) channel_binding: ChannelBinding,
    /// The authentication methods that the server may request. `None` allows any.
    pub(crate) require_auth: Option<AuthMethods>,
    /// Whether `requirepeer` names the user that runs the server of a Unix socket, which the driver does not check.
    pub(crate) require_peer: bool,
    /// Whether transactions on Picodata are refused.
    pub(crate) transaction_guard: bool,
    /// Whether a call is retried while no instance can be reached, or none can run a read yet.
    pub(crate) wait_for_cluster: bool,
    /// Whether, without that, a statement is retried that was refused while a master is replaced.
    pub(crate) wait_for_switchover: bool,
    /// The program's parameters for the start-up message.
    pub(crate) startup_parameters: Vec<(String, String)>,
    /// Whether what ends or damages a Picodata instance is refused.
    pub(crate) crash_guard: bool,
    /// Whether every parameter but a text has the type of its value.
    pub(crate) has_own_types: bool,
    /// Addresses of `hostaddr`, each with its name of `host`.
    pub(crate) host_names: Vec<(String, String)>,
    /// The types whose binary form a caller knows that decodes values itself.
    pub(crate) binary_types: Option<Arc<[u32]>>,
    /// Whether statements are sent to the master of their bucket, if the server reports it.
    pub(crate) sharding: bool,
    /// How long the bucket maps of all instances must be the same before statements are routed by them.
    pub(crate) sharding_delay: Duration,
    /// The number of rows that `exec_many` sends before it waits for their results.
    pub(crate) rows_in_flight: usize,
    pub(crate) balance: Balance,
    /// Not used for Picodata, where it is `Any`.
    pub(crate) target_session_attrs: TargetSessionAttrs,
    /// Not used for Picodata.
    pub(crate) load_balance_hosts: LoadBalanceHosts,
    /// Selects the instances to use, by role, tier and failure domain.
    pub(crate) filter: Filter,
    /// Whether the instances are learned from the cluster, every `Config::refresh_interval`.
    pub(crate) topology: bool,
    /// The instance from which the topology is read. `None` means any instance of the pool.
    pub(crate) service_url: Option<Box<Config>>,
}

impl Default for PostgresConfig {
    fn default() -> Self {
        PostgresConfig {
            scheme: Scheme::Picodata,
            user: String::new(),
            password: None,
            passfile: None,
            default_passfile: None,
            default_ca: None,
            revocation: RevocationFiles::default(),
            credentials: None,
            application_name: None,
            options: None,
            allow_cleartext_password: false,
            channel_binding: ChannelBinding::Disable,
            require_auth: None,
            require_peer: false,
            transaction_guard: true,
            wait_for_cluster: true,
            wait_for_switchover: false,
            startup_parameters: Vec::new(),
            crash_guard: true,
            has_own_types: false,
            host_names: Vec::new(),
            binary_types: None,
            sharding: true,
            sharding_delay: Duration::from_secs(15),
            rows_in_flight: 256,
            balance: Balance::RoundRobin,
            target_session_attrs: TargetSessionAttrs::Any,
            load_balance_hosts: LoadBalanceHosts::Disable,
            filter: Filter::default(),
            topology: true,
            service_url: None,
        }
    }
}

impl PostgresConfig {
    /// Checks the options against each other and against the hosts.
    pub(crate) fn validate(&self, hosts: &[String]) -> Result<()> {
        // The option does not apply to a server that is reached over TCP, as in libpq.
        if self.require_peer && hosts.iter().any(|host| host.starts_with(['/', '@'])) {
            return Err(bad(
                "the option requirepeer (PGREQUIREPEER) is not supported: the owner of a unix socket is not checked",
            ));
        }
        let is_forbidden = |tier: &&String| self.filter.forbidden_tiers.contains(tier);
        if let Some(tier) = self.filter.tiers.iter().find(is_forbidden) {
            return Err(bad(format!(
                "the options tier and forbidden_tiers both name {tier:?}; leave it out of one"
            )));
        }
        if self.has_own_types && self.scheme == Scheme::Picodata {
            return Err(bad(
                "parameter_types=value is for PostgreSQL; on Picodata, cast the parameter: `$1::double`",
            ));
        }
        if !self.topology {
            let needs = [
                ("role", self.filter.role != RoleFilter::Any),
                ("tier", !self.filter.tiers.is_empty()),
                ("forbidden_tiers", !self.filter.forbidden_tiers.is_empty()),
                ("failure_domain", !self.filter.failure_domain.is_empty()),
                ("service_url", self.service_url.is_some()),
            ];
            if let Some((name, _)) = needs.iter().find(|(_, is_set)| *is_set) {
                return Err(bad(format!(
                    "the option {name} needs the topology, which topology=off does not read"
                )));
            }
        }
        Ok(())
    }

    /// Returns the TLS options with libpq's rules for the files in the home directory and for certificates.
    pub(crate) fn tls(&self, given: &TlsConfig) -> TlsConfig {
        let mut tls = given.clone();
        tls.forget_empty_paths();
        tls.follows_libpq = true;
        tls.host_names.clone_from(&self.host_names);
        // No certificate names the directory of a socket.
        (tls.host_names).retain(|(_, name)| !name.starts_with(['/', '@']));
        tls.revocation = self.revocation.clone();
        if let Some(path) = self
            .default_ca
            .as_ref()
            .filter(|path| given.lacks_ca() && path.exists())
        {
            tls.ca_file(path);
        }
        tls
    }
}
