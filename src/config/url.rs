//! Connection strings: selects the database, parses the parts that all strings have, and writes a configuration as one.

use std::fmt;
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::config::options::{FREE_TEXT_OPTIONS, set_read};
use crate::config::postgres::Scheme;
use crate::config::postgres::environment::Environment;
use crate::config::postgres::url::{from_keywords, from_url};
use crate::config::text::{
    QUOTES, bad_host, connection_string, decode, decode_name, encode, fault_of_new_name,
};
use crate::config::{Config, Database, bad, options};
use crate::error::{Error, Result};
use crate::net::address::Address;

/// What a throwaway database has in place of hosts.
const THROWAWAY: &str = ":memory:";

/// Splits `name=value&name=value` and decodes the parts. Fails if `database` does not have an option.
pub(super) fn split_query(query: &str, database: Database) -> Result<Vec<(String, String)>> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    let mut previous: Option<String> = None;
    pairs
        .enumerate()
        .map(|(index, pair)| {
            // Errors repeat no value: in a misread string, it may be a password.
            let place = format!("option {} of the connection string", index + 1);
            let Some((name, value)) = pair.split_once('=') else {
                return Err(bad(format!(
                    "{place} has no value; options are written name=value, separated by `&`"
                )));
            };
            let name = decode(name, "name of an option")?;
            // JDBC's way to ask for TLS, which libpq accepts in a URL too.
            let pair = match (database, name.as_str(), value) {
                (Database::Picodata, "ssl", "true") => ("sslmode".to_owned(), "require".to_owned()),
                _ => {
                    // An `@` may be the end of a password that has a `?`.
                    let before = query.contains('@').then_some("password");
                    let before = before.or(previous.as_deref());
                    options::check_known(database, (&name, value), before, &place)?;
                    check_separators(database, &name, value)?;
                    (name, decode(value, "value of an option")?)
                }
            };
            previous = Some(pair.0.clone());
            Ok(pair)
        })
        .collect()
}

/// Fails if a value contains another option, after something other than the separator of options. That option would
/// become part of a path or a name, and its setting would be ignored.
pub(super) fn check_separators(database: Database, name: &str, value: &str) -> Result<()> {
    if FREE_TEXT_OPTIONS.contains(&name) {
        return Ok(());
    }
    let is_separator =
        |char: char| matches!(char, ';' | '?' | '#' | ',' | '|') || char.is_whitespace();
    let mut behind = value.split(is_separator).skip(1);
    let other = behind.find_map(|part| {
        let (other, _) = part.split_once('=')?;
        options::is_known(database, other).then_some(other)
    });
    // Without a separator, a password would be shown with the rest of the value.
    let other = other.or_else(|| value.contains("password=").then_some("password"));
    match other {
        Some(other) => Err(bad(format!(
            "the option {other} is inside the value of {name}: options are joined by `&` in a url, and by a space after \
             keyword=value"
        ))),
        None => Ok(()),
    }
}

/// Splits a URL into its scheme and the text after `://`. Returns `None` if the text is not a URL, because a
/// keyword precedes its first `=`.
fn split_scheme(text: &str) -> Option<(&str, &str)> {
    let head = text.split('=').next().unwrap_or_default().trim_end();
    let is_keyword = head
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if is_keyword && text.contains('=') {
        return None;
    }
    Some(text.split_once("://").unwrap_or_default())
}

/// Parses a connection string.
pub(super) fn parse(text: &str, environment: &Environment<'_>) -> Result<Config> {
    let text = connection_string(text)?;
    let config = match split_scheme(text) {
        _ if text.starts_with(THROWAWAY) => parse_dqlite(text)?,
        None => from_keywords(text, environment)?,
        Some((scheme, rest)) => {
            let read: fn(&str, &Environment<'_>) -> Result<Config> =
                match scheme.to_ascii_lowercase().as_str() {
                    "dqlite" => |rest, _| parse_dqlite(rest),
                    "picodata" => |rest, environment| from_url(Scheme::Picodata, rest, environment),
                    "postgres" | "postgresql" => {
                        |rest, environment| from_url(Scheme::Postgres, rest, environment)
                    }
                    _ => return Err(unknown_scheme(text)),
                };
            check_end(text)?;
            read(rest, environment)?
        }
    };
    config.validate()?;
    Ok(config)
}

/// Parses the text after `dqlite://`.
fn parse_dqlite(rest: &str) -> Result<Config> {
    let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut config = match place.split_once('/').unwrap_or((place, "")) {
        (THROWAWAY, name) => throwaway(name)?,
        ("." | "..", _) => relative(place)?,
        (hosts, name) => {
            let has_store = query.split('&').any(|pair| pair.starts_with("store="));
            with_hosts(hosts, name, has_store)?
        }
    };
    for (option, value) in split_query(query, Database::Dqlite)? {
        set_read(&mut config, &option, &value)?;
    }
    if config.hosts.is_empty()
        && config.dqlite.store_path.is_none()
        && !config.dqlite.has_own_node()
    {
        return Err(bad(
            "the connection string names no host and no store; write dqlite://host:port/database, or \
             dqlite:///directory/database or dqlite://./directory/database for an embedded database",
        ));
    }
    Ok(config)
}

/// Returns the configuration of a throwaway database. One without a name gets a name that no other has.
fn throwaway(name: &str) -> Result<Config> {
    static UNNAMED: AtomicU64 = AtomicU64::new(1);
    let name = match name {
        "" => format!("unnamed-{}", UNNAMED.fetch_add(1, Ordering::Relaxed)),
        name => decode_name(name)?,
    };
    let mut config = Config::new(Database::Dqlite, Vec::new(), name.clone());
    config.dqlite.throwaway = Some(name);
    Ok(config)
}

/// Returns the configuration of `./directory/database` or `../directory/database`. The path is made absolute, so that a
/// later change of the working directory does not matter.
fn relative(place: &str) -> Result<Config> {
    let (directory, name) = place.rsplit_once('/').unwrap_or((place, ""));
    let path = std::path::absolute(decode(directory, "directory")?).map_err(|error| {
        bad(format!(
            "the directory of the database is relative, and the working directory cannot be read: {error}"
        ))
    })?;
    let path = path.to_str().ok_or_else(|| {
        bad("the directory of the database is relative, and the path of the working directory is not UTF-8")
    })?;
    let mut config = Config::new(Database::Dqlite, Vec::new(), decode_name(name)?);
    config.dqlite.directory = Some(checked_directory(path)?);
    Ok(config)
}

/// Returns the configuration of `hosts/name`, where the name may begin with a directory if there are no hosts.
fn with_hosts(hosts: &str, name: &str, has_store: bool) -> Result<Config> {
    // A name with a path was refused before this process could run a node, and still is if
    // there is a host or a store.
    let (directory, name) = match name.rsplit_once('/') {
        Some((directory, name)) if hosts.is_empty() && !has_store => (Some(directory), name),
        _ => (None, name),
    };
    let count = hosts.split(',').count();
    let hosts = hosts
        .split(',')
        .filter(|host| !hosts.is_empty() || !host.is_empty())
        .enumerate()
        .map(|(index, host)| {
            let host = decode(host, "host")?;
            Address::read(&host, None)
                .map(|address| address.to_string())
                .map_err(|fault| bad_host(index, count, &fault))
        })
        .collect::<Result<Vec<_>>>()?;
    let mut config = Config::new(Database::Dqlite, hosts, decode_name(name)?);
    if let Some(directory) = directory {
        config.dqlite.directory = Some(checked_directory(&decode(directory, "directory")?)?);
    }
    Ok(config)
}

/// Checks the directory of a database, and returns it with one `/` at its beginning and none at its end.
fn checked_directory(text: &str) -> Result<String> {
    let directory = format!("/{}", text.trim_matches('/'));
    match fault_of_new_name(&directory) {
        Some(fault) => Err(bad(format!("the directory of the database {fault}"))),
        None => Ok(directory),
    }
}

impl Config {
    /// Parses a connection string.
    ///
    /// For Picodata and PostgreSQL, reads the environment and, if a service is named, the
    /// service file. For a relative directory, reads the working directory. Does no other I/O.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`](crate::ErrorKind::Config), which names the invalid part and, for an unknown option, a similar one.
    /// Text that may be part of a password is left out of the message.
    pub fn parse(url: &str) -> Result<Config> {
        Config::parse_in(url, &|name| std::env::var(name).ok())
    }

    /// Parses a connection string as [`parse`](Config::parse) does, but calls `variable` to look up environment
    /// variables. `|_| None` is an empty environment.
    ///
    /// # Errors
    ///
    /// Those of [`parse`](Config::parse).
    pub fn parse_in(url: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<Config> {
        parse(url, &Environment::new(variable))
    }
}

/// The configurations of the VFS, whose URIs SQLite has decoded.
#[cfg(with_node)]
impl Config {
    pub(crate) fn of_hosts(hosts: &str, name: &str) -> Result<Config> {
        let hosts: Vec<_> = hosts
            .split(',')
            .map(|host| encode(host).to_string())
            .collect();
        parse_dqlite(&format!("{}/{}", hosts.join(","), encode(name)))
    }

    pub(crate) fn of_directory(directory: &str, name: &str) -> Result<Config> {
        parse_dqlite(&format!("/{}/{}", encode(directory), encode(name)))
    }
}

impl FromStr for Config {
    type Err = Error;

    /// Same as [`Config::parse`].
    fn from_str(url: &str) -> Result<Config> {
        Config::parse(url)
    }
}

/// Returns the error for a text that is not a connection string. It repeats nothing of the text, because
/// any part may be a password.
fn unknown_scheme(text: &str) -> Error {
    let begins = |prefix: &str| {
        text.get(..prefix.len())
            .is_some_and(|start| start.eq_ignore_ascii_case(prefix))
    };
    let cure = if begins("jdbc:") {
        "; remove `jdbc:`, which is for Java"
    } else if begins("quorate+") {
        "; remove `quorate+`, which is for SQLAlchemy"
    } else if ["dqlite:", "picodata:", "postgres:", "postgresql:"]
        .iter()
        .any(|scheme| begins(scheme))
    {
        "; write two slashes after the colon"
    } else if ["/", "./", "../"].iter().any(|path| begins(path)) {
        "; for an embedded database, write dqlite:// before the path"
    } else {
        ""
    };
    bad(format!(
        "the connection string must begin with dqlite://, picodata:// or postgres://, or \
         with keyword=value{cure}"
    ))
}

impl fmt::Display for Config {
    /// Writes the configuration as a connection string, for logs: all options that differ from their defaults, and
    /// `***` in place of a password. Parsing the string returns the same configuration without its password,
    /// certificates and keys given as text, strategies and functions.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut default = Config::new(self.database, Vec::new(), String::new());
        match self.database {
            Database::Dqlite => f.write_str("dqlite://")?,
            Database::Picodata => {
                default.postgres.scheme = self.postgres.scheme;
                write!(f, "{}://", self.postgres.scheme.as_str())?;
                write!(f, "{}", encode(&self.postgres.user))?;
                if self.postgres.password.is_some() {
                    f.write_str(":***")?;
                }
                f.write_str("@")?;
            }
        }
        for (index, host) in self.hosts.iter().enumerate() {
            if index > 0 {
                f.write_str(",")?;
            }
            match host.rsplit_once("/.s.PGSQL.") {
                Some((directory, port)) if self.database == Database::Picodata => {
                    let directory = if directory.is_empty() { "/" } else { directory };
                    write!(f, "{}:{port}", encode(directory))?;
                }
                _ if host.starts_with('/') => write!(f, "{}", encode(host))?,
                // A zone begins with a `%`.
                _ => f.write_str(&host.replace('%', "%25"))?,
            }
        }
        if self.dqlite.throwaway.is_some() {
            f.write_str(THROWAWAY)?;
        }
        if let Some(directory) = &self.dqlite.directory {
            // The root directory has one part, which is empty.
            for part in directory.trim_matches('/').split('/') {
                write!(f, "/{}", encode(part))?;
            }
        }
        if !self.name().is_empty() {
            write!(f, "/{}", encode(self.name()))?;
        }
        for (index, (name, value)) in options::changed(self, &default).iter().enumerate() {
            let separator = if index == 0 { '?' } else { '&' };
            write!(f, "{separator}{name}={}", encode(value))?;
        }
        Ok(())
    }
}

/// Fails if a URL ends with a quote. That is a mistake unless the URL also begins with one.
pub(super) fn check_end(url: &str) -> Result<()> {
    let (last, _) = url
        .rsplit(['?', '&'])
        .next()
        .and_then(|option| option.split_once('='))
        .unwrap_or_default();
    match url.chars().next_back() {
        // For example, a quote that ends a string in a statement.
        _ if FREE_TEXT_OPTIONS.contains(&last) => Ok(()),
        Some(last) if QUOTES.iter().any(|(_, close)| *close == last) => Err(bad(format!(
            "the connection string ends with {last:?} and does not begin with it: remove it, or \
                 percent-encode it where it belongs to a value"
        ))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
