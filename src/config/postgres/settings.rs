//! Settings by name, each with its origin, and the configuration that they make.

use std::path::PathBuf;

use zeroize::Zeroizing;

use crate::config::options::{LOCATION_KEYWORDS, set_read};
use crate::config::postgres::Scheme;
use crate::config::postgres::environment::Environment;
use crate::config::postgres::environment::{VARIABLES, fill_from_service, system_user};
use crate::config::postgres::url::parse_service_url_in;
use crate::config::text::{bad_host, trim};
use crate::config::{Config, Database, bad};
use crate::error::{Error, Result};
use crate::net::address::{Address, bare, parse_port};

/// The origin of a setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The connection string.
    Text,
    /// A section of a service file.
    Service(PathBuf),
    /// An environment variable.
    Variable(&'static str),
}

impl Origin {
    /// Names the origin in an error, unless it is the connection string itself.
    pub(crate) fn explain(&self, error: Error) -> Error {
        match self {
            Origin::Text => error,
            Origin::Service(path) => {
                error.context(format_args!("the service file {}", path.display()))
            }
            Origin::Variable(name) => error.context(name),
        }
    }
}

/// A setting. It has no `Debug`, because its value may be a password.
pub(crate) struct Setting {
    pub(crate) name: String,
    pub(crate) value: Zeroizing<String>,
    pub(crate) origin: Origin,
}

/// Settings in the order in which they were given. Each name occurs once.
#[derive(Default)]
pub(crate) struct Settings {
    all: Vec<Setting>,
}

impl Settings {
    /// Adds a setting, and removes an earlier one of the same name.
    pub(crate) fn set(&mut self, name: &str, value: String, origin: Origin) {
        self.all.retain(|setting| setting.name != name);
        self.all.push(Setting {
            name: name.to_owned(),
            value: Zeroizing::new(value),
            origin,
        });
    }

    /// Adds a setting, unless there is one of the same name.
    pub(crate) fn fill(&mut self, name: &str, value: String, origin: Origin) {
        if self.get(name).is_none() {
            self.set(name, value, origin);
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Setting> {
        self.all.iter().find(|setting| setting.name == name)
    }

    /// Returns the value of a setting if it is not empty.
    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        self.get(name)
            .map(|setting| setting.value.as_str())
            .filter(|value| !value.is_empty())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Setting> {
        self.all.iter()
    }
}

/// Fills in missing settings and builds the configuration.
pub(crate) fn resolve(
    scheme: Scheme,
    mut settings: Settings,
    environment: &Environment<'_>,
) -> Result<Config> {
    // A service overrides the environment, whether the string or the environment names it.
    let variable = |name: &str| {
        let (_, variable) = VARIABLES.iter().find(|(setting, _)| *setting == name)?;
        environment.get(variable)
    };
    let place = |name: &str| settings.value(name).map(str::to_owned).or(variable(name));
    if let Some(service) = place("service") {
        let file = place("servicefile").map(PathBuf::from);
        fill_from_service(&mut settings, &service, file, environment)?;
    }
    for (name, variable) in VARIABLES {
        if let Some(value) = environment.get(variable) {
            // A file of variables that was saved on Windows leaves a carriage return after each value. A
            // password may end with one.
            let value = match *name {
                "password" => value,
                _ => trim(&value).to_owned(),
            };
            settings.fill(name, value, Origin::Variable(variable));
        }
    }
    let mut config = Config::new(Database::Picodata, hosts(scheme, &settings)?, String::new());
    config.postgres.host_names = host_names(&settings)?;
    config.postgres.scheme = scheme;
    config.postgres.default_passfile = environment.home_file(".pgpass");
    config.postgres.default_ca = environment.home_file(".postgresql/root.crt");
    config.postgres.revocation.default = environment.home_file(".postgresql/root.crl");
    for setting in settings.iter() {
        // An empty setting counts as not set, as in the environment.
        let skipped = LOCATION_KEYWORDS.contains(&setting.name.as_str())
            || setting.name == "requiressl"
            || (setting.value.is_empty() && setting.origin != Origin::Text)
            || (setting.value.is_empty() && setting.name == "user");
        if skipped {
            continue;
        }
        if setting.name == "service_url" && !setting.value.is_empty() {
            let service = parse_service_url_in(&setting.value, environment).map_err(|error| {
                setting
                    .origin
                    .explain(error.context("the option service_url"))
            })?;
            config.postgres.service_url = Some(Box::new(service));
            continue;
        }
        set_read(&mut config, &setting.name, &setting.value)
            .map_err(|error| setting.origin.explain(error))?;
    }
    if config.postgres.user.is_empty() {
        config.postgres.user = system_user().ok_or_else(|| {
            bad("the connection string names no user, and the name of the system's user is unknown")
        })?;
    }
    let has_mode = settings.value("sslmode").is_some();
    // The predecessor of sslmode. Any sslmode overrides it if it comes from a variable.
    if let Some(setting) = settings.get("requiressl")
        && !(has_mode && matches!(setting.origin, Origin::Variable(_)))
    {
        set_read(&mut config, &setting.name, &setting.value)
            .map_err(|error| setting.origin.explain(error))?;
    }
    Ok(config)
}

/// Returns the elements of a setting that is a list.
fn list<'a>(settings: &'a Settings, name: &str) -> Vec<&'a str> {
    let elements = settings.value(name).map(|list| list.split(','));
    elements.into_iter().flatten().map(str::trim).collect()
}

/// Returns each address of `hostaddr` with its name of `host`, which counts for the certificate and the passfile.
fn host_names(settings: &Settings) -> Result<Vec<(String, String)>> {
    let mut found: Vec<(String, String)> = Vec::new();
    for (address, name) in list(settings, "hostaddr")
        .into_iter()
        .zip(list(settings, "host"))
    {
        if address.is_empty() || name.is_empty() {
            continue;
        }
        let dialled = Address::tcp(address, 1).map(|dialled| dialled.to_string());
        let dialled = dialled.map_err(|fault| bad(format!("an address of hostaddr {fault}")))?;
        let address = bare(dialled.strip_suffix(":1").unwrap_or(address));
        if (found.iter()).any(|(known, other)| known == address && other != name) {
            return Err(bad(
                "hostaddr has one address for two names of host: give it one name",
            ));
        }
        found.push((address.to_owned(), name.to_owned()));
    }
    Ok(found)
}

/// Returns the addresses of the hosts, without duplicates.
fn hosts(scheme: Scheme, settings: &Settings) -> Result<Vec<String>> {
    let explain = |name: &str, error| match settings.get(name) {
        Some(setting) => setting.origin.explain(error),
        None => error,
    };
    let (mut from, mut names) = ("host", list(settings, "host"));
    let addresses = list(settings, "hostaddr");
    if !addresses.is_empty() {
        if !names.is_empty() && names.len() != addresses.len() {
            let error = bad(format!(
                "host has {} names and hostaddr {} addresses: give an address for each name",
                names.len(),
                addresses.len()
            ));
            return Err(explain("hostaddr", error));
        }
        names.resize(addresses.len(), "");
        let given = (names.iter_mut().zip(addresses)).filter(|(_, address)| !address.is_empty());
        given.for_each(|(name, address)| *name = address);
        from = "hostaddr";
    }
    // An empty name is localhost.
    names.resize(names.len().max(1), "");
    let ports: Vec<_> = settings
        .value("port")
        .unwrap_or_default()
        .split(',')
        .map(str::trim)
        .collect();
    if ports.len() != 1 && ports.len() != names.len() {
        let error = bad(format!(
            "there are {} hosts and {} ports: give one port for all, or one for each",
            names.len(),
            ports.len()
        ));
        return Err(explain("port", error));
    }
    let mut hosts: Vec<String> = Vec::with_capacity(names.len());
    for (index, (name, port)) in names.iter().zip(ports.iter().cycle()).enumerate() {
        let refuse = |from, fault| explain(from, bad_host(index, names.len(), &fault));
        let port = match *port {
            "" => scheme.default_port(),
            digits => parse_port(digits).map_err(|fault| refuse("port", fault))?,
        };
        let address = match *name {
            "" => Address::tcp("localhost", port),
            // The name of PostgreSQL's Unix sockets (`UNIXSOCK_PATH`).
            directory if directory.starts_with(['/', '@']) => Address::read(
                &format!("{}/.s.PGSQL.{port}", directory.trim_end_matches('/')),
                None,
            ),
            name => Address::tcp(name, port),
        };
        let address = address.map_err(|fault| refuse(from, fault))?.to_string();
        if !hosts.contains(&address) {
            hosts.push(address);
        }
    }
    Ok(hosts)
}
