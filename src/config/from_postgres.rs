//! Conversion from the configuration of the crate `postgres`.

use std::fmt;

use ::postgres::config::{
    ChannelBinding, Host, LoadBalanceHosts, SslMode, SslNegotiation, TargetSessionAttrs,
};

use crate::config::Config;
use crate::config::duration::format_duration;
use crate::config::entry::OptionText;
use crate::config::postgres::Scheme;
use crate::config::postgres::environment::Environment;
use crate::config::postgres::settings::{Origin, Settings, resolve};
use crate::error::{Error, ErrorKind, Result};

fn refuse(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::Config, text).context("the configuration of the crate postgres")
}

/// Converts the whole configuration. Like the `postgres` crate, it ignores the environment and the passfile.
///
/// That crate leaves certificates to a TLS connector; here they are set with the options `sslrootcert`, `sslcert` and
/// `sslkey`. Its `notice_callback` cannot be converted: give it to [`Config::set_notice`].
///
/// ```no_run
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let mut config = postgres::Config::new();
/// config.host("db1").host("db2").user("app").application_name("shop");
/// let pool = quorate::Pool::with_config(quorate::Config::try_from(&config)?)?;
/// # Ok(()) }
/// ```
///
/// # Errors
///
/// [`ErrorKind::Config`], which names the setting that this driver does not support: a password or a path that is not
/// UTF-8, or several different host names combined with addresses (`hostaddr`).
impl TryFrom<&::postgres::Config> for Config {
    type Error = Error;

    fn try_from(from: &::postgres::Config) -> Result<Config> {
        let mut settings = Settings::default();
        let mut set = |name: &str, value: Option<String>| {
            if let Some(value) = value {
                settings.set(name, value, Origin::Text);
            }
        };
        let owned = |text: Option<&str>| text.map(str::to_owned);
        set("user", owned(from.get_user()));
        set("dbname", owned(from.get_dbname()));
        set("options", owned(from.get_options()));
        set("application_name", owned(from.get_application_name()));
        if let Some(password) = from.get_password() {
            let password = String::from_utf8(password.to_vec());
            let password = password.map_err(|_| refuse("the password is not UTF-8"))?;
            set("password", Some(password));
        }
        let list = |all: Vec<String>| (!all.is_empty()).then(|| all.join(","));
        let (hosts, server_name) = hosts(from)?;
        let place = match from.get_hostaddrs() {
            [] => "host",
            _ => "hostaddr",
        };
        set(place, list(hosts));
        set("sslservername", server_name);
        set(
            "port",
            list(from.get_ports().iter().map(ToString::to_string).collect()),
        );
        let time = format_duration;
        set(
            "connect_timeout",
            from.get_connect_timeout().copied().map(time),
        );
        set(
            "tcp_user_timeout",
            from.get_tcp_user_timeout().copied().map(time),
        );
        set("keepalives", Some(from.get_keepalives().text()));
        set("keepalives_idle", Some(time(from.get_keepalives_idle())));
        set(
            "keepalives_interval",
            from.get_keepalives_interval().map(time),
        );
        set(
            "keepalives_count",
            from.get_keepalives_retries().map(|count| count.to_string()),
        );
        let word = match from.get_ssl_mode() {
            SslMode::Disable => "disable",
            SslMode::Prefer => "prefer",
            SslMode::Require => "require",
            other => return Err(unknown("sslmode", other)),
        };
        set("sslmode", Some(word.to_owned()));
        let word = match from.get_ssl_negotiation() {
            SslNegotiation::Postgres => "postgres",
            SslNegotiation::Direct => "direct",
            other => return Err(unknown("sslnegotiation", other)),
        };
        set("sslnegotiation", Some(word.to_owned()));
        let word = match from.get_target_session_attrs() {
            TargetSessionAttrs::Any => "any",
            TargetSessionAttrs::ReadWrite => "read-write",
            TargetSessionAttrs::ReadOnly => "read-only",
            other => return Err(unknown("target_session_attrs", other)),
        };
        set("target_session_attrs", Some(word.to_owned()));
        let word = match from.get_channel_binding() {
            ChannelBinding::Disable => "disable",
            ChannelBinding::Prefer => "prefer",
            ChannelBinding::Require => "require",
            other => return Err(unknown("channel_binding", other)),
        };
        set("channel_binding", Some(word.to_owned()));
        let word = match from.get_load_balance_hosts() {
            LoadBalanceHosts::Disable => "disable",
            LoadBalanceHosts::Random => "random",
            other => return Err(unknown("load_balance_hosts", other)),
        };
        set("load_balance_hosts", Some(word.to_owned()));
        resolve(Scheme::Postgres, settings, &Environment::new(&|_| None))
    }
}

impl TryFrom<::postgres::Config> for Config {
    type Error = Error;

    /// Same as the conversion from a reference.
    fn try_from(from: ::postgres::Config) -> Result<Config> {
        Config::try_from(&from)
    }
}

fn unknown(name: &str, value: impl fmt::Debug) -> Error {
    refuse(format!("{name} {value:?} is not known"))
}

/// Returns the hosts to connect to, and the name to look for in the server's certificate if it is a different one.
fn hosts(from: &::postgres::Config) -> Result<(Vec<String>, Option<String>)> {
    let mut names = Vec::new();
    for host in from.get_hosts() {
        names.push(match host {
            Host::Tcp(name) => name.clone(),
            Host::Unix(path) => match path.to_str() {
                Some(path) => path.to_owned(),
                None => return Err(refuse(format!("the host {path:?} is not UTF-8"))),
            },
        });
    }
    let addresses = from.get_hostaddrs();
    if addresses.is_empty() {
        return Ok((names, None));
    }
    let name = names.first().cloned();
    if names.iter().any(|other| Some(other) != name.as_ref()) {
        return Err(refuse(
            "it has both names and addresses (host and hostaddr) of several hosts, but certificates can be checked against \
             only one name: give only the names, or only the addresses",
        ));
    }
    Ok((addresses.iter().map(ToString::to_string).collect(), name))
}
