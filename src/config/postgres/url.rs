//! The two formats of a connection string: URLs, `picodata://user:password@host:port,host:port/database?option=value`,
//! and libpq's keywords, `host=a,b port=5432,5433 user=x password='it\'s' dbname=y`.

use crate::config::options::check_known;
use crate::config::postgres::Scheme;
use crate::config::postgres::environment::Environment;
use crate::config::postgres::settings::{Origin, Settings, resolve};
use crate::config::text::{decode, decode_name};
use crate::config::url::{check_separators, split_query};
use crate::config::{Config, Database, bad};
use crate::error::{Error, Result};
use crate::net::address;

/// Parses the text after `scheme://`.
pub(crate) fn from_url(
    scheme: Scheme,
    rest: &str,
    environment: &Environment<'_>,
) -> Result<Config> {
    let end = rest.find(['/', '?']).unwrap_or(rest.len());
    let (authority, behind) = rest.split_at(end);
    let (path, query) = behind.split_once('?').unwrap_or((behind, ""));
    let misplaced = |error: Option<Error>| {
        // The error itself is dropped, because it may repeat a part of the password.
        drop(error);
        bad(
            "the connection string has an `@` after its first `/` or `?`: in the user and the password write \
             %2F for `/`, %3F for `?` and %40 for `@`; in what follows the hosts, %40 for `@`",
        )
    };
    let at_outside = behind.contains('@');
    if path.contains('@') {
        return Err(misplaced(None));
    }
    read(authority, path, query)
        .and_then(|settings| resolve(scheme, settings, environment))
        .map_err(|error| {
            if at_outside {
                misplaced(Some(error))
            } else {
                error
            }
        })
}

fn read(authority: &str, path: &str, query: &str) -> Result<Settings> {
    let mut settings = Settings::default();
    let mut set = |name: &str, value: String| settings.set(name, value, Origin::Text);
    let hosts = match authority.split_once('@') {
        None => authority,
        Some((user, hosts)) => {
            if hosts.contains('@') {
                return Err(bad(
                    "the connection string has two `@` before its hosts: in the user and the password write \
                     %40 for `@`",
                ));
            }
            let (user, password) = user.split_once(':').unwrap_or((user, ""));
            if !user.is_empty() {
                set("user", decode(user, "user")?);
            }
            if !password.is_empty() {
                set("password", decode(password, "password")?);
            }
            hosts
        }
    };
    if !hosts.is_empty() {
        let (names, ports): (Vec<_>, Vec<_>) = hosts
            .split(',')
            .map(split_host)
            .collect::<Result<Vec<_>>>()?
            .into_iter()
            .unzip();
        set("host", names.join(","));
        if ports.iter().any(|port| !port.is_empty()) {
            set("port", ports.join(","));
        }
    }
    let name = path.strip_prefix('/').unwrap_or(path);
    if !name.is_empty() {
        set("dbname", decode_name(name)?);
    }
    for (name, value) in split_query(query, Database::Picodata)? {
        set(&name, value);
    }
    Ok(settings)
}

/// Splits `host:port` or `[IPv6]:port`. Either part may be missing.
fn split_host(text: &str) -> Result<(String, String)> {
    let (host, port) = address::split(text).map_err(|fault| bad(format!("a host {fault}")))?;
    let (host, port) = (address::bare(host), port.unwrap_or_default());
    let host = decode(host, "host")?;
    if host.contains(',') {
        return Err(bad("a host has a percent-encoded comma"));
    }
    Ok((host, decode(port, "port")?))
}

/// Parses the value of the option `service_url`, with the environment of the process.
pub(crate) fn parse_service_url(url: &str) -> Result<Config> {
    check_service_url(Config::parse(url)?)
}

/// Same as [`parse_service_url`], with an environment from the caller.
pub(crate) fn parse_service_url_in(url: &str, environment: &Environment<'_>) -> Result<Config> {
    check_service_url(crate::config::url::parse(url, environment)?)
}

fn check_service_url(config: Config) -> Result<Config> {
    if config.database != Database::Picodata {
        return Err(bad("it is for dqlite, and not for Picodata"));
    }
    if config.postgres.service_url.is_some() {
        return Err(bad("it has a service_url itself"));
    }
    Ok(config)
}

/// Parses keywords and values.
pub(crate) fn from_keywords(text: &str, environment: &Environment<'_>) -> Result<Config> {
    let mut settings = Settings::default();
    let mut rest = text.trim_start();
    let mut number = 0;
    let mut after_password = false;
    let mut previous = None;
    while !rest.is_empty() {
        number += 1;
        // Errors do not repeat the text: a word after a password without quotes may be
        // the rest of the password.
        let place = format!("keyword {number} of the connection string");
        let Some((name, behind)) = rest
            .split_once('=')
            .map(|(name, behind)| (name.trim_end(), behind.trim_start()))
            .filter(|(name, _)| !name.is_empty() && !name.contains(char::is_whitespace))
        else {
            return Err(bad(format!(
                "{place} has no `=` and no value; a value with spaces is put in quotes: keyword='a value'"
            )));
        };
        let known = check_known(Database::Picodata, (name, behind), previous, &place);
        known.map_err(|error| match after_password {
            true => bad(format!(
                "{place}, after the password, is not known; a password with spaces is put in quotes: \
                 password='a password'"
            )),
            false => error,
        })?;
        let quoted = behind.starts_with('\'');
        let (value, behind) = if quoted {
            read_quoted(&behind[1..])
                .ok_or_else(|| bad(format!("the value of {place} has no closing quote")))?
        } else {
            read_plain(behind)
        };
        if !quoted {
            check_separators(Database::Picodata, name, &value)?;
        }
        after_password = !quoted && matches!(name, "password" | "service_url");
        settings.set(name, value, Origin::Text);
        // A quote that ends a value is followed by a blank.
        previous = (!quoted || !behind.starts_with(char::is_whitespace)).then_some(name);
        rest = behind.trim_start();
    }
    resolve(Scheme::Postgres, settings, environment)
}

/// Reads a value up to the closing quote. Returns the value and the text after it.
fn read_quoted(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut chars = text.char_indices();
    while let Some((at, char)) = chars.next() {
        match char {
            '\'' => return Some((value, &text[at + 1..])),
            '\\' => value.extend(chars.next().map(|(_, escaped)| escaped)),
            other => value.push(other),
        }
    }
    None
}

/// Reads a value up to the next space. Returns the value and the text after it.
fn read_plain(text: &str) -> (String, &str) {
    let mut value = String::new();
    let mut chars = text.char_indices();
    while let Some((at, char)) = chars.next() {
        match char {
            '\\' => value.extend(chars.next().map(|(_, escaped)| escaped)),
            space if space.is_whitespace() => return (value, &text[at..]),
            other => value.push(other),
        }
    }
    (value, "")
}
