//! Connection strings: selects the database, parses the parts that all strings have, and writes a configuration as one.

use std::fmt;
use std::str::FromStr;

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
                    "{place} has no value; options are written name=value, with `&` between"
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
            "the option {other} is inside the value of {name}: options are joined by `&` in a url, and by a blank \
             after keyword=value"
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
    let (hosts, name) = place.split_once('/').unwrap_or((place, ""));
    // A name with a path was refused before this process could run a node, and still is if
    // there is a host or a store.
    let has_store = query.split('&').any(|pair| pair.starts_with("store="));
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
        config.dqlite.directory = Some(decode_directory(directory)?);
    }
    for (option, value) in split_query(query, Database::Dqlite)? {
        set_read(&mut config, &option, &value)?;
    }
    if config.hosts.is_empty()
        && config.dqlite.store_path.is_none()
        && config.dqlite.directory.is_none()
    {
        return Err(bad(
            "the connection string names no host and no store; write dqlite://host:port/database, or \
             dqlite:///directory/database for a database of this process",
        ));
    }
    Ok(config)
}

/// Decodes the directory of a database, which is the text between the first and the last `/`.
fn decode_directory(text: &str) -> Result<String> {
    let text = decode(text, "directory")?;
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
    /// service file. Does no other I/O.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`](crate::ErrorKind::Config), which names the wrong part and, for an unknown option, a similar one. Text that may be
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
        parse(url, &Environment::new(variable))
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
mod tests {
    use super::*;
    use crate::config::text::{fault_of_name, trim};
    use crate::error::ErrorKind;
    use std::time::Duration;

    fn parse(text: &str) -> Result<Config> {
        Config::parse_in(text, &|_| None)
    }

    #[test]
    fn hosts_name_and_options_are_read() {
        let config = parse(
            "dqlite://a.example:9001,[::1]:9002,@node3,%2Frun%2Fn.sock/my%20app?timeout=1.5s&pool_max_conns=3",
        )
        .unwrap();
        assert_eq!(
            config.hosts,
            ["a.example:9001", "[::1]:9002", "@node3", "/run/n.sock"]
        );
        assert_eq!(config.name, "my app");
        assert_eq!(config.timeout, Some(Duration::from_millis(1500)));
        assert_eq!(config.pool.max_conns, 3);
        assert_eq!(
            config.to_string(),
            "dqlite://a.example:9001,[::1]:9002,@node3,%2Frun%2Fn.sock/my%20app\
             ?timeout=1500ms&pool_max_conns=3&sslmode=disable"
        );
    }

    #[test]
    fn a_store_replaces_the_hosts() {
        let config = parse("dqlite:///app?store=%2Fvar%2Fnodes.yaml").unwrap();
        assert!(config.hosts.is_empty());
        assert_eq!(config.dqlite.store_path.as_deref(), Some("/var/nodes.yaml"));
    }

    #[test]
    fn a_path_without_a_host_is_a_directory_and_a_name() {
        let text =
            "dqlite:///var/lib/my%20app/main?address=10.0.0.2:9001&join=10.0.0.1:9001,db:9001";
        let config = parse(text).unwrap();
        assert!(config.hosts.is_empty());
        assert_eq!(config.name, "main");
        assert_eq!(config.dqlite.directory.as_deref(), Some("/var/lib/my app"));
        assert_eq!(config.dqlite.join, ["10.0.0.1:9001", "db:9001"]);
        let shown = config.to_string();
        assert!(
            shown.starts_with("dqlite:///var/lib/my%20app/main?"),
            "{shown}"
        );
        assert_eq!(parse(&shown).unwrap().to_string(), shown);
        for root in ["dqlite:////main", "dqlite://////main"] {
            let shown = parse(root).unwrap().to_string();
            assert!(shown.starts_with("dqlite:////main?"), "{shown}");
            assert_eq!(parse(&shown).unwrap().to_string(), shown);
        }
        // With a host or a store, the path remains part of the name, which no database can have.
        for text in [
            "dqlite://h:1/var/main",
            "dqlite:///var/main?store=nodes.yaml",
            "dqlite:///var/main?timeout=5s&store=nodes.yaml",
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.message().contains("has a `/`"), "{text}: {error}");
        }
        for (text, part) in [
            ("dqlite:///var/main?address=h:1&join=", "host:port"),
            ("dqlite:///var/main?join=h:1", "needs the option address"),
            ("dqlite://h:1/main?join=h:1", "dqlite:///directory/database"),
            ("dqlite:///var%0A/main", "control character"),
            ("dqlite:///var%zz/main", "hexadecimal"),
            ("dqlite:///var/", "no database"),
            ("dqlite:///var //main", "ends with a blank"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.message().contains(part), "{text}: {error}");
        }
    }

    #[test]
    fn blanks_and_quotes_around_a_string_are_removed() {
        for url in ["dqlite://h:1/app", "dqlite://h:1/app?store=%2Fnodes.yaml"] {
            let expected = parse(url).unwrap().to_string();
            for (before, after) in [
                ("", "\n"),
                ("", "\r\n"),
                ("", "\r"),
                ("", " "),
                ("", "\t"),
                ("\u{feff}", "\u{a0}"),
                (" \n", "\u{200b}\u{2028}"),
                ("\"", "\""),
                ("'", "'\r\n"),
                ("`", "`"),
                ("“", "”"),
                ("<", ">"),
                ("\" ", " \""),
            ] {
                let text = format!("{before}{url}{after}");
                let config = parse(&text).unwrap_or_else(|error| panic!("{text:?}: {error}"));
                assert_eq!(config.to_string(), expected, "{text:?}");
            }
        }
        for (text, name) in [
            ("DQLITE://h:1/App", "App"),
            ("Postgres://u@h/App\n", "App"),
            ("PICODATA://u@h/App", "App"),
            ("PostgreSQL://u@h/App", "App"),
            ("host=h user=u dbname=App\r\n", "App"),
            ("\"host=h user=u dbname='App'\"", "App"),
        ] {
            assert_eq!(parse(text).unwrap().name(), name, "{text:?}");
        }
    }

    /// Each of these would open, and often create, another database or file than the intended one.
    #[test]
    fn an_option_in_the_name_of_a_database_is_refused() {
        for place in ["dqlite://h:1/", "picodata://u@h/", "postgres://u@h/"] {
            for (name, part) in [
                ("app&timeout=5s", "options begin with `?`"),
                ("app#x", "options begin with `?`"),
                ("app;timeout=5s", "options begin with `?`"),
                ("app timeout=5s", "options begin with `?`"),
                ("app,timeout=5s", "options begin with `?`"),
                ("app # the database", "options begin with `?`"),
                ("app\"", "ends with"),
                ("app”", "ends with"),
                ("app\"?timeout=5s", "%22"),
                ("app\\n", "%5C"),
                ("${NAME}", "%7B"),
                ("a\nb", "control character"),
                ("app\r?timeout=5s", "control character"),
                ("app%0A", "control character"),
                ("app%0d%0a?timeout=5s", "control character"),
                ("a%EF%BB%BFpp", "control character"),
                (
                    "app?timeout=5s&application_name=a;sslmode=require",
                    "joined by `&`",
                ),
                ("app?sslrootcert=ca.crt;sslmode=require", "joined by `&`"),
                ("app?sslrootcert=ca.crt?sslmode=require", "joined by `&`"),
                ("app?sslrootcert=a%0Db", "control character"),
                ("app?sslcert=a%0D", "control character"),
                ("app?SSLMODE=require", "\"sslmode\""),
            ] {
                if place.starts_with("dqlite") && name.contains("application_name") {
                    continue;
                }
                let text = format!("{place}{name}");
                let error = parse(&text)
                    .err()
                    .unwrap_or_else(|| panic!("{text:?} was read"));
                assert_eq!(error.kind(), ErrorKind::Config, "{text:?}");
                assert!(error.message().contains(part), "{text:?}: {error}");
            }
        }
        for text in [
            "dqlite://h:1/app%20",
            "dqlite:///app?store=nodes.yaml%0D",
            "dqlite:///app?store=nodes.yaml%0D&timeout=5s",
            "dqlite:///app?store=nodes.yaml &timeout=5s",
            "dqlite:///app?store=nodes.yaml;timeout=5s",
            "dqlite://%2Frun%2Fn%0A/app",
            "host=h user='u\n' dbname=app",
            "host=h user=u dbname='app\r'",
            "host=h user=u dbname=app;sslmode=require",
            "host=h user=u dbname=postgres://u@h/db",
            "\"dqlite://h:1/app",
        ] {
            assert!(parse(text).is_err(), "{text:?} was read");
        }
        // A character that is percent-encoded in a URL is intended.
        let config = parse("dqlite://h:1/R%26D%23%3B%3D%22%5C").unwrap();
        assert_eq!(config.name, "R&D#;=\"\\");
        let config = parse("dqlite://h:1/o'app").unwrap();
        assert_eq!(config.name, "o'app");
    }

    #[test]
    fn a_name_from_the_program_is_checked() {
        let store = || crate::node_store::MemoryNodeStore::new([]);
        assert!(Config::dqlite("app", store()).is_ok());
        for name in ["app\n", "app ", "\u{feff}app", "a\tb", "a/b", ""] {
            let error = Config::dqlite(name, store()).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Config, "{name:?}");
        }
        let mut config = parse("dqlite://h:1/app").unwrap();
        assert!(config.set("store", "nodes.yaml\r").is_err());
    }

    #[test]
    fn errors_name_the_cause() {
        for (url, part) in [
            ("", "must begin with dqlite://"),
            ("127.0.0.1:9001", "must begin with dqlite://"),
            ("mysql://a:1/app", "must begin with dqlite://"),
            ("jdbc:postgresql://h/db?user=u", "remove `jdbc:`"),
            ("quorate+dqlite://h:1/app", "remove `quorate+`"),
            ("postgres:/u@h/db", "two slashes"),
            ("dqlite://a:9001", "no database"),
            ("dqlite://a:9001/", "no database"),
            ("dqlite:///app", "no host"),
            ("dqlite://a/app", "no port"),
            ("dqlite://a:9001,/app", "empty"),
            ("dqlite://a:9001/app?timeout", "no value"),
            ("dqlite://a:9001/app?timeot=1", "did you mean \"timeout\"?"),
            ("dqlite://a:9001/app?user=x", "for dqlite"),
            ("dqlite://a:9001/dir/app", "/"),
            ("dqlite://a:9001/app%00", "NUL"),
            ("dqlite://a:9001/app%zz", "hexadecimal"),
            ("dqlite://a:9001/app%4", "hexadecimal"),
            ("dqlite://a:9001/app%", "hexadecimal"),
            ("dqlite://a:9001/app%ff", "UTF-8"),
            ("dqlite://a:9001/:memory:", "memory"),
            ("dqlite://a:9001/app%3Fmode%3Dmemory", "mode=memory"),
            ("dqlite://a:9001/app?pool_min_conns=11", "pool_min_conns"),
        ] {
            let error = parse(url).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Config, "{url}");
            assert!(error.message().contains(part), "{url}: {error}");
        }
    }

    #[test]
    fn blanks_at_the_ends_are_cut_off() {
        for text in [
            "a",
            " a",
            "a ",
            "a\n",
            "a\r\n",
            "\ta\t",
            "\u{feff}a",
            "a\u{a0}",
            "\u{200b}a\u{3000}",
            "a\u{2028}\r",
        ] {
            assert_eq!(trim(text), "a", "{text:?}");
        }
        assert_eq!(trim(" \r\n"), "");
        assert_eq!(trim("a b"), "a b");
        assert_eq!(trim(r"p=a\  "), r"p=a\ ");
        assert_eq!(trim(r"p=a\\  "), r"p=a\\");
        assert_eq!(trim("p=a\\\u{a0}"), "p=a\\\u{a0}");
    }

    #[test]
    fn quotes_around_the_whole_string_are_removed() {
        for text in [
            "a",
            "\"a\"",
            "'a'",
            " ' a\r\n' ",
            "`a`",
            "“a”",
            "„a“",
            "‘a’",
            "«a»",
            "<a>",
        ] {
            assert_eq!(connection_string(text).unwrap(), "a", "{text:?}");
        }
        for text in ["\"a", "'a", "'", "“a\"", "\"a'"] {
            let error = connection_string(text).unwrap_err();
            assert!(error.message().contains("remove it"), "{text:?}: {error}");
        }
        assert_eq!(connection_string("").unwrap(), "");
        for text in ["a\"", "a'", "a”"] {
            assert!(check_end(text).is_err(), "{text:?}");
        }
        for text in ["a", "", "x?on_connect=SET a='b'", "x?a=b&password=c\""] {
            assert!(check_end(text).is_ok(), "{text:?}");
        }
    }

    #[test]
    fn a_name_has_no_invisible_characters() {
        for name in [
            "a\n",
            "a\rb",
            "\ta",
            "a\u{7f}",
            "a\u{85}",
            "a\0b",
            "a\u{feff}",
            "a\u{202e}b",
        ] {
            assert!(fault_of_name(name).is_some(), "{name:?}");
            assert!(fault_of_new_name(name).is_some(), "{name:?}");
        }
        for name in [" a", "a ", "a\u{a0}"] {
            assert!(fault_of_name(name).is_none(), "{name:?}");
            assert!(fault_of_new_name(name).is_some(), "{name:?}");
        }
        for name in ["", "a", "my app", "é", "ab\u{200d}c"] {
            assert!(fault_of_new_name(name).is_none(), "{name:?}");
        }
    }
}
