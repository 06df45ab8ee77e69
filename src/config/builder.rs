//! The options as methods, for programs that prefer the compiler's checks to a connection string.

use std::path::Path;
use std::time::Duration;

use crate::config::entry::OptionText;
use crate::config::{Config, bad};
use crate::error::Result;
use crate::net::tls::TlsMode;
use crate::sql::TransactionMode;

/// Sets the options of a pool with methods, in addition to a connection string that says where to connect.
///
/// Each method is named after its option, whose meaning and default are in the tables of [`Config`], and overrides the
/// connection string. A duration of zero means what `0` means there. An option whose value is a keyword, such as `on`
/// or `auto`, accepts that keyword.
///
/// ```no_run
/// use std::time::Duration;
/// use quorate::{Pool, TlsMode};
///
/// # fn main() -> quorate::Result<()> {
/// let pool = Pool::builder("dqlite://10.0.0.1:9001,10.0.0.2:9001/app")
///     .timeout(Duration::from_secs(5))
///     .pool_max_conns(20)
///     .sslmode(TlsMode::VerifyFull)
///     .sslrootcert("/etc/app/ca.crt")
///     .open()?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
#[must_use = "a builder does nothing before `open` or `config`"]
pub struct PoolBuilder {
    /// The configuration, or the first error, which the last call returns.
    config: Result<Config>,
}

macro_rules! setters {
    ($($name:ident: $type:ty,)*) => {
        impl PoolBuilder {
            $(#[doc = concat!("Sets the option `", stringify!($name), "`; see [`Config`].")]
            pub fn $name(self, value: $type) -> Self {
                self.set(stringify!($name), &value.text())
            }
)*
        }

        #[cfg(test)]
        const SETTERS: &[&str] = &[$(stringify!($name)),*];
    };
}

macro_rules! path_setters {
    ($($name:ident,)*) => {
        impl PoolBuilder {
            $(#[doc = concat!("Sets the option `", stringify!($name), "`; see [`Config`].")]
            pub fn $name(self, path: impl AsRef<Path>) -> Self {
                self.set_path(stringify!($name), path.as_ref())
            }
)*
        }

        #[cfg(test)]
        const PATH_SETTERS: &[&str] = &[$(stringify!($name)),*];
    };
}

setters! {
    timeout: Duration,
    acquire_timeout: Duration,
    pool_max_conns: u32,
    pool_min_conns: u32,
    pool_max_conn_lifetime: Duration,
    pool_max_conn_lifetime_jitter: Duration,
    pool_max_conn_idle_time: Duration,
    pool_health_check_period: Duration,
    statement_cache: usize,
    placeholders: &str,
    sslmode: TlsMode,
    sslservername: &str,
    dial_timeout: Duration,
    keepalives: bool,
    keepalives_idle: Duration,
    keepalives_interval: Duration,
    keepalives_count: u32,
    tcp_user_timeout: Duration,
    on_connect: &str,
    session_reset: &str,
    exactly_once: bool,
    multiplexing: &str,
    log_slow: Duration,
    report_values: bool,
    busy_timeout: Duration,
    transaction_mode: TransactionMode,
    group_commit: &str,
    consistency: &str,
    max_staleness: Duration,
    rewrite: bool,
    sqlite_values: bool,
    convert_types: bool,
    early_answers: bool,
    max_message: u32,
    refresh: bool,
    refresh_interval: Duration,
    address: &str,
    join: &str,
    initial_cluster: &str,
    node_process: &str,
    node_linger: Duration,
    attempt_timeout: Duration,
    probe_limit: usize,
    probe_delay: Duration,
    backoff_factor: Duration,
    backoff_cap: Duration,
    retry_limit: u32,
    bind_address: &str,
    monitor: &str,
    quota: &str,
    storage: &str,
    extensions: &str,
    network_latency: Duration,
    fast_election: bool,
    snapshot_params: (u32, u32),
    auto_recovery: bool,
    pool_threads: u32,
    stop_timeout: Duration,
    voters: usize,
    standbys: usize,
    roles_interval: Duration,
    weight: u64,
    user: &str,
    password: &str,
    dbname: &str,
    application_name: &str,
    fallback_application_name: &str,
    options: &str,
    connect_timeout: Duration,
    allow_cleartext_password: bool,
    transaction_guard: bool,
    wait_for_cluster: bool,
    startup_parameters: &str,
    crash_guard: bool,
    parameter_types: &str,
    balance: &str,
    role: &str,
    tier: &str,
    forbidden_tiers: &str,
    failure_domain: &str,
    sharding: &str,
    sharding_delay: Duration,
    rows_in_flight: usize,
    topology: bool,
    topology_interval: Duration,
    service_url: &str,
    target_session_attrs: &str,
    load_balance_hosts: &str,
    require_auth: &str,
    channel_binding: &str,
    requiressl: bool,
    ssl_min_protocol_version: &str,
    ssl_max_protocol_version: &str,
    sslsni: bool,
    sslcertmode: &str,
    sslpassword: &str,
    requirepeer: &str,
    sslnegotiation: &str,
    sslcompression: &str,
    gssencmode: &str,
    gssdelegation: &str,
    min_protocol_version: &str,
    max_protocol_version: &str,
    client_encoding: &str,
}

path_setters! {
    sslrootcert,
    sslcert,
    sslkey,
    sslcrl,
    sslcrldir,
    passfile,
    store,
}

impl PoolBuilder {
    pub(crate) fn new(url: &str) -> Self {
        PoolBuilder {
            config: Config::parse(url),
        }
    }

    /// Returns the configuration, for settings that are not options: [`Config::set_store`],
    /// [`Config::set_log`] and so on.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`](crate::ErrorKind::Config), which names the invalid part of the connection string or the
    /// first invalid option.
    pub fn config(self) -> Result<Config> {
        self.config
    }

    fn set(mut self, name: &str, value: &str) -> Self {
        if let Ok(config) = &mut self.config
            && let Err(error) = config.set(name, value)
        {
            self.config = Err(error);
        }
        self
    }

    fn set_path(mut self, name: &str, path: &Path) -> Self {
        if let Some(path) = path.to_str() {
            return self.set(name, path);
        }
        if self.config.is_ok() {
            let text = format!("the option {name} is {path:?}, which is not UTF-8");
            self.config = Err(bad(text));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::options;

    #[test]
    fn every_option_has_a_method() {
        let mut methods: Vec<_> = SETTERS.iter().chain(PATH_SETTERS).copied().collect();
        // `_txlock` is another name for `transaction_mode`.
        let mut options: Vec<_> = options::all().map(|entry| entry.name).collect();
        options.retain(|name| *name != "_txlock");
        methods.sort_unstable();
        options.sort_unstable();
        // Both databases have a `failure_domain`.
        options.dedup();
        assert_eq!(methods, options);
    }

    #[test]
    fn a_method_overrides_the_string_and_the_first_error_is_returned() {
        let builder = || PoolBuilder::new("dqlite://10.0.0.1:9001/app?timeout=9s&pool_max_conns=3");
        let config = builder()
            .timeout(Duration::from_millis(1500))
            .sslmode(TlsMode::Require)
            .transaction_mode(TransactionMode::Deferred)
            .store("/tmp/nodes.yaml")
            .keepalives(false)
            .config()
            .unwrap();
        for (option, value) in [
            ("timeout", "1500ms"),
            ("pool_max_conns", "3"),
            ("sslmode", "require"),
            ("transaction_mode", "deferred"),
            ("store", "/tmp/nodes.yaml"),
            ("keepalives", "off"),
        ] {
            assert_eq!(config.get(option).unwrap().as_deref(), Some(value));
        }
        let error = builder().probe_limit(0).timeout(Duration::ZERO).user("a");
        let error = error.config().unwrap_err();
        assert!(error.message().contains("probe_limit is \"0\""), "{error}");
        let error = builder().user("app").config().unwrap_err();
        assert!(error.message().contains("user"), "{error}");
    }
}
