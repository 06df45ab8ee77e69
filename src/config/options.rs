//! The options of a connection string: their tables, and access to them by name, which connection
//! strings, setters, error messages and `Display` share.
//!
//! This module has the options of both databases, [`dqlite`] and [`postgres`] have those of one.

use std::str::FromStr;
use std::time::Duration;

use crate::config::duration::{parse_duration, parse_with_unit};
use crate::config::entry::{
    Fault, OptionEntry, OptionText, count, duration, entry, field, limit, name, path, positive,
    positive_count, switch, text, word, words,
};
use crate::config::postgres::Scheme;
use crate::config::removed::removed;
use crate::config::{
    Config, Consistency, Database, Multiplexing, SessionReset, bad, dqlite, node, postgres,
};
use crate::error::{Error, Result};
use crate::net::tls::TlsMode;
use crate::sql::Placeholders;

/// Returns the options of a database.
pub(super) fn options(database: Database) -> impl Iterator<Item = &'static OptionEntry> {
    let (own, of_node) = match database {
        Database::Dqlite => (dqlite::OPTIONS, node::OPTIONS),
        Database::Picodata => (postgres::options::OPTIONS, &[][..]),
    };
    SHARED.iter().chain(own).chain(of_node)
}

/// Returns the options of all databases.
pub(super) fn all() -> impl Iterator<Item = &'static OptionEntry> {
    options(Database::Dqlite).chain(postgres::options::OPTIONS)
}

/// The options of both databases.
const SHARED: &[OptionEntry] = &[
    entry(
        "timeout",
        |c, v| limit(v).map(|v| (c.timeout, c.is_timeout_given) = (v, true)),
        |c| Some(c.timeout.text()),
    ),
    field!("acquire_timeout", pool.acquire_timeout, limit),
    field!("pool_max_conns", pool.max_conns, positive_count),
    field!("pool_min_conns", pool.min_conns, count),
    field!("pool_max_conn_lifetime", pool.max_conn_lifetime, limit),
    field!(
        "pool_max_conn_lifetime_jitter",
        pool.max_conn_lifetime_jitter,
        duration
    ),
    field!("pool_max_conn_idle_time", pool.max_conn_idle_time, limit),
    field!(
        "pool_health_check_period",
        pool.health_check_period,
        positive
    ),
    field!("statement_cache", statement_cache, count),
    words!("placeholders", placeholders, "native, question, named, numbered, pyformat or sqlite", [
        "native" => Placeholders::Native,
        "question" => Placeholders::Question,
        "named" => Placeholders::Named,
        "numbered" => Placeholders::Numbered,
        "pyformat" => Placeholders::Pyformat,
        "sqlite" => Placeholders::Sqlite
    ]),
    entry(
        "sslmode",
        |c, v| match TlsMode::from_str(&word(v)) {
            Ok(mode) if mode.is_up_to_server() && c.database == Database::Dqlite => {
                Err(Fault::Expected(
                    "for dqlite, whose nodes do not say whether they support tls: use require, or disable for plain text",
                ))
            }
            Ok(mode) => {
                c.tls.set_mode(mode);
                Ok(())
            }
            Err(_) => Err(Fault::Expected(
                "disable, allow, prefer, require, verify-ca or verify-full",
            )),
        },
        |c| Some(c.tls.mode().to_string()),
    ),
    entry(
        "sslrootcert",
        |c, v| {
            c.tls.ca_file(name(v)?);
            Ok(())
        },
        |c| path(c.tls.ca_path()),
    ),
    entry(
        "sslcert",
        |c, v| {
            c.tls.client_cert_file(name(v)?);
            Ok(())
        },
        |c| path(c.tls.client_cert_path()),
    ),
    entry(
        "sslkey",
        |c, v| {
            c.tls.client_key_file(name(v)?);
            Ok(())
        },
        |c| path(c.tls.client_key_path()),
    ),
    entry(
        "sslservername",
        |c, v| {
            c.tls.server_name(name(v)?);
            Ok(())
        },
        |c| c.tls.name().map(str::to_owned),
    ),
    field!("dial_timeout", dial_timeout, positive),
    field!("keepalives", keepalive.is_on, switch),
    field!("keepalives_idle", keepalive.idle, probe_time),
    field!("keepalives_interval", keepalive.interval, probe_time),
    field!("keepalives_count", keepalive.count, probe_count),
    entry(
        "tcp_user_timeout",
        |c, v| {
            c.keepalive.user_timeout = parse_with_unit(v, Duration::from_millis(1)).ok_or(
                Fault::Expected("a duration such as 30s or, in milliseconds, 30000"),
            )?;
            Ok(())
        },
        |c| Some(c.keepalive.user_timeout.text()),
    ),
    entry(
        "on_connect",
        |c, v| {
            let statements = text(v)?;
            c.set_on_connect(&statements);
            Ok(())
        },
        // A setting may be a secret.
        |_| None,
    ),
    words!("session_reset", pool.session_reset, "auto, always or explicit", [
        "auto" => SessionReset::Auto,
        "always" => SessionReset::Always,
        "explicit" => SessionReset::Explicit
    ]),
    field!("exactly_once", pool.exactly_once, switch),
    words!("consistency", pool.consistency, "leader or linearizable", [
        "leader" => Consistency::Leader,
        "linearizable" => Consistency::Linearizable
    ]),
    field!("multiplexing", pool.multiplexing, multiplexing),
    field!("log_slow", hook.slow, limit),
    field!("report_values", logger.has_values, switch),
];

/// The largest values that Linux accepts (`MAX_TCP_KEEPCNT` and `MAX_TCP_KEEPIDLE` in its `include/net/tcp.h`).
const MAX_PROBES: u32 = 127;
const MAX_PROBE_TIME: Duration = Duration::from_secs(32_767);

fn multiplexing(value: &str) -> Result<Multiplexing, Fault> {
    match crate::config::parse_switch(value) {
        Some(true) => Ok(Multiplexing::On),
        Some(false) => Ok(Multiplexing::Off),
        None if word(value) == "reads" => Ok(Multiplexing::Reads),
        None => Err(Fault::Expected("reads, on or off")),
    }
}

impl OptionText for Multiplexing {
    fn text(&self) -> String {
        match self {
            Multiplexing::Reads => "reads".to_owned(),
            other => (*other == Multiplexing::On).text(),
        }
    }
}

fn probe_count(value: &str) -> Result<u32, Fault> {
    let count = count(value).ok().filter(|count| *count <= MAX_PROBES);
    count.ok_or(Fault::Expected("a number from 0 to 127"))
}

fn probe_time(value: &str) -> Result<Duration, Fault> {
    let time = parse_duration(value).filter(|time| *time <= MAX_PROBE_TIME);
    time.ok_or(Fault::Expected(
        "a duration of at most 32767 s, such as 1m or, in seconds, 60",
    ))
}

/// The options whose values are not repeated in errors.
const SECRET: [&str; 4] = ["password", "service_url", "sslpassword", "on_connect"];

/// The words of a PostgreSQL connection string that say where to connect. They are not options, so
/// they cannot be set later.
pub(super) const LOCATION_KEYWORDS: [&str; 5] =
    ["host", "hostaddr", "port", "service", "servicefile"];

/// The options that a connection string shows before its `?`.
const SHOWN_BEFORE_QUERY: [&str; 2] = ["user", "dbname"];

/// The options whose values may contain text that looks like another option.
pub(super) const FREE_TEXT_OPTIONS: [&str; 6] = [
    "password",
    "sslpassword",
    "options",
    "on_connect",
    "failure_domain",
    "service_url",
];

/// Reports whether a connection string for `database` has the word `name`.
pub(super) fn is_known(database: Database, name: &str) -> bool {
    places(database).contains(&name) || options(database).any(|entry| entry.name == name)
}

/// Fails if a connection string for `database` has no word `name`. `place` is the position of the word, and `previous` the
/// name of the setting before it.
///
/// An unknown name is repeated only if it cannot be a part of a password in a misread string.
pub(super) fn check_known(
    database: Database,
    (name, value): (&str, &str),
    previous: Option<&str>,
    place: &str,
) -> Result<()> {
    if is_known(database, name) {
        return Ok(());
    }
    if let Some(error) = removed(name) {
        return Err(error);
    }
    let fault = match all().any(|entry| entry.name == name) {
        true if database == Database::Dqlite => {
            format!("is {name}, which is not an option for dqlite")
        }
        true => format!("is {name}, which is an option for dqlite only"),
        false if may_be_secret(name, value, previous) => "is not known".to_owned(),
        false => format!("is not known: {name:?}"),
    };
    Err(bad(format!(
        "{place} {fault}{}",
        suggestion(database, name)
    )))
}

/// Reports whether what looks like `name=value` may be a password, or the rest of one.
fn may_be_secret(name: &str, value: &str, previous: Option<&str>) -> bool {
    let is_word = name.len() <= 48
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphabetic() || matches!(byte, b'_' | b'.'));
    // `passwordhunter=2` has lost its `=`.
    let is_run_on = name.len() > "password".len() && name.to_ascii_lowercase().contains("assw");
    // Base64 ends with `=`, and an `@` ends the password of a URL.
    let is_value = !value.is_empty() && !value.starts_with('=') && !value.contains('@');
    !is_word || is_run_on || !is_value || previous.is_some_and(|name| SECRET.contains(&name))
}

/// Returns the option called `name`. Fails if the database does not have it.
fn find(config: &Config, name: &str) -> Result<&'static OptionEntry> {
    options(config.database)
        .find(|entry| entry.name == name)
        .ok_or_else(|| removed(name).unwrap_or_else(|| unknown(name, config)))
}

/// Returns the value of the option called `name`, written as [`set`] accepts it.
pub(super) fn get(config: &Config, name: &str) -> Result<Option<String>> {
    Ok((find(config, name)?.get)(config))
}

/// Sets the option called `name` for the program. An error shows the value, unless it may be a secret.
pub(super) fn set(config: &mut Config, name: &str, value: &str) -> Result<()> {
    let shown = match SECRET.contains(&name) {
        true => "a text".to_owned(),
        false => format!("{value:?}"),
    };
    set_or(config, name, value, |wanted| {
        format!("the option {name} is {shown}, which is not {wanted}")
    })
}

/// Sets an option from a connection string. An error does not repeat the value: in a misread
/// string, it may be a password.
pub(super) fn set_read(config: &mut Config, name: &str, value: &str) -> Result<()> {
    set_or(config, name, value, |wanted| {
        format!("the value of the option {name} is not {wanted}")
    })
}

fn set_or(
    config: &mut Config,
    name: &str,
    value: &str,
    explain: impl FnOnce(&str) -> String,
) -> Result<()> {
    let entry = find(config, name)?;
    (entry.set)(config, value).map_err(|fault| match fault {
        Fault::Whole(error) => error.context(format_args!("the option {name}")),
        Fault::Expected(wanted) => bad(explain(wanted)),
        Fault::Name(fault) => bad(format!("the option {name} has a value that {fault}")),
    })
}

/// Returns the options of `config` that differ from `default`, in the order of the table, with values that [`set`]
/// accepts. Secrets are left out, and so are the options that a connection string shows before its `?`.
pub(super) fn changed(config: &Config, default: &Config) -> Vec<(&'static str, String)> {
    options(config.database)
        .filter(|entry| !SHOWN_BEFORE_QUERY.contains(&entry.name))
        .filter_map(|entry| {
            let value = (entry.get)(config)?;
            // The default mode of PostgreSQL depends on the other TLS options, and a node of dqlite tells `disable` from none.
            let has_mode = config.database != Database::Dqlite || config.tls.is_turned_off();
            let written =
                entry.name == "sslmode" && has_mode || (entry.get)(default) != Some(value.clone());
            written.then_some((entry.name, value))
        })
        .collect()
}

fn unknown(name: &str, config: &Config) -> Error {
    let database = config.database;
    if places(database).contains(&name) {
        return bad(format!(
            "{name} is not an option: it can only be given in the connection string"
        ));
    }
    let of = match all().any(|entry| entry.name == name) {
        false => String::new(),
        true => format!(" for {}", named(config)),
    };
    bad(format!(
        "there is no option {name:?}{of}{}",
        suggestion(database, name)
    ))
}

fn named(config: &Config) -> &'static str {
    match (config.database, config.postgres.scheme) {
        (Database::Dqlite, _) => "dqlite",
        (Database::Picodata, Scheme::Picodata) => "Picodata",
        (Database::Picodata, Scheme::Postgres) => "PostgreSQL",
    }
}

/// Returns the words that may only be in a connection string.
fn places(database: Database) -> &'static [&'static str] {
    match database {
        Database::Dqlite => &[],
        Database::Picodata => &LOCATION_KEYWORDS,
    }
}

/// Returns `; did you mean …?` with the known name nearest to `name`, or an empty text if none is near. Names are
/// in lower case, as in libpq.
fn suggestion(database: Database, name: &str) -> String {
    let name = name.to_ascii_lowercase();
    let known = options(database).map(|entry| entry.name);
    let known = known.chain(places(database).iter().copied());
    known
        .map(|known| {
            // `max_conns` lacks the beginning of pool_max_conns, which counts as a single typing error.
            let is_part = name.len() > 4 && known.ends_with(&name);
            let distance = strsim::damerau_levenshtein(&name, known);
            (if is_part { distance.min(1) } else { distance }, known)
        })
        .min()
        .filter(|(distance, known)| *distance <= known.len().min(name.len()) / 3)
        .map_or_else(String::new, |(_, known)| {
            format!("; did you mean {known:?}?")
        })
}

impl Config {
    /// Sets an option by name, as in a connection string, but without percent-encoding the value.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`](crate::ErrorKind::Config), which names the option and, if it is unknown, a similar one.
    pub fn set(&mut self, option: &str, value: &str) -> Result<&mut Self> {
        set(self, option, value)?;
        Ok(self)
    }

    /// Returns the value of an option by name, written as [`set`](Config::set) accepts it. Returns `None` if the
    /// option has no value, and for a password, which is never returned.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`](crate::ErrorKind::Config), which names the option and, if it is unknown, a similar one.
    pub fn get(&self, option: &str) -> Result<Option<String>> {
        get(self, option)
    }
}

#[cfg(test)]
mod tests;
