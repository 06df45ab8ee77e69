//! The arguments that name a cluster or a data directory, and the errors that `backup`, `dump` and `restore` share.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::Path;

use quorate::dqlite::node::check_directory;
use quorate::{Config, Database, Error, ErrorKind};

use crate::common::{Stop, config, parse, tell, url_of};

/// The database of a connection string that names none. A client opens one to find the leader, and writes nothing to it.
pub(crate) const UNNAMED: &str = "~backup";

/// A cluster or a data directory.
pub(crate) struct Place {
    pub(crate) config: Config,
    /// Whether the argument names one of its databases.
    pub(crate) has_name: bool,
    /// The options of the connection string, with their `?`.
    options: String,
}

impl Place {
    /// Reads the path of a directory, or a connection string with or without a database. For another database than dqlite,
    /// fails with the message `otherwise`.
    pub(crate) fn parse(argument: &OsStr, otherwise: &str) -> Result<Place, Stop> {
        let text = utf8(argument)?;
        if is_path(text) {
            return Place::of_directory(Path::new(text), "");
        }
        let (place, options) = text.split_at(text.find('?').unwrap_or(text.len()));
        let missing = match place.trim().split_once("://") {
            Some((scheme, _)) if !scheme.eq_ignore_ascii_case("dqlite") => None,
            Some((_, rest)) if rest.ends_with('/') => Some(""),
            Some((_, rest)) if !rest.contains('/') => Some("/"),
            _ => None,
        };
        let url = match missing {
            Some(slash) => format!("{}{slash}{UNNAMED}{options}", place.trim()),
            None => text.to_owned(),
        };
        Ok(Place {
            config: dqlite_config(url.as_ref(), otherwise)?,
            has_name: missing.is_none(),
            options: options.to_owned(),
        })
    }

    fn of_directory(path: &Path, options: &str) -> Result<Place, Stop> {
        Ok(Place {
            config: dqlite_config((url_of(path, UNNAMED)? + options).as_ref(), "")?,
            has_name: false,
            options: options.to_owned(),
        })
    }

    /// Reads the source of a backup, which must exist.
    pub(crate) fn of_source(argument: &OsStr) -> Result<Place, Stop> {
        let place = Place::parse(
            argument,
            "backup copies only dqlite databases; for PostgreSQL, use pg_dumpall; for Picodata, export each table with \
             quorate sql URL '.export FILE TABLE'",
        )?;
        let Some(directory) = place.config.directory() else {
            return Ok(place);
        };
        // In dqlite:///var/lib/data, the last part may be the directory, and not a database.
        let whole = directory.join(place.config.name());
        match (check_directory(directory), check_directory(&whole)) {
            (Ok(()), _) => Ok(place),
            (Err(_), Ok(())) => Place::of_directory(&whole, &place.options),
            (Err(error), Err(_)) => Err(error.into()),
        }
    }

    /// Returns the configuration for the node at `address`, with the same options.
    pub(crate) fn at(&self, address: &str) -> Result<Config, Stop> {
        let url = format!("dqlite://{address}/{UNNAMED}{}", self.options);
        dqlite_config(url.as_ref(), "")
    }

    /// Returns a text that tells this place from others, without its options.
    pub(crate) fn label(&self) -> Result<String, Stop> {
        let store = self.config.get("store")?.filter(|path| !path.is_empty());
        if let Some(path) = self.config.directory().or(store.as_deref().map(Path::new)) {
            let path = fs::canonicalize(path).map_err(cannot("open", path))?;
            return Ok(path.display().to_string());
        }
        let mut hosts = self.config.hosts().to_vec();
        hosts.sort_unstable();
        Ok(format!("dqlite://{}", hosts.join(",")))
    }
}

/// An address without its scheme must not become a directory, and no message may repeat a password.
pub(crate) fn is_path(text: &str) -> bool {
    Path::new(text).exists() || !text.is_empty() && !text.contains([':', '=', '@'])
}

fn utf8(argument: &OsStr) -> Result<&str, Stop> {
    let text = argument.to_str();
    text.ok_or_else(|| Stop::Usage("the connection string is not UTF-8".into()))
}

pub(crate) fn two_arguments(places: Vec<OsString>) -> Result<[OsString; 2], Stop> {
    let places = places.try_into();
    places.map_err(|_| Stop::Usage("expected two arguments; see --help".into()))
}

/// Returns the configuration of a client of a dqlite database. For another database, fails with the message `otherwise`.
pub(crate) fn dqlite_config(url: &OsStr, otherwise: &str) -> Result<Config, Stop> {
    only_dqlite(parse(utf8(url)?)?, otherwise)
}

/// Like [`dqlite_config`], but also takes the path of an embedded database.
pub(crate) fn dqlite_config_or_path(url: &OsStr, otherwise: &str) -> Result<Config, Stop> {
    only_dqlite(config(Some(utf8(url)?.to_owned()))?, otherwise)
}

fn only_dqlite(config: Config, otherwise: &str) -> Result<Config, Stop> {
    if config.database() != Database::Dqlite {
        return Err(Stop::Usage(otherwise.into()));
    }
    Ok(config)
}

/// Reports an error about a file, or a refusal, without the words of its kind, which would only mislead here.
pub(crate) fn plain(stop: Stop) -> Stop {
    match stop {
        Stop::Failure(error) if matches!(error.kind(), ErrorKind::Store | ErrorKind::Misuse) => {
            tell(&format!("quorate: {}", error.message()));
            Stop::Reported
        }
        other => other,
    }
}

pub(crate) fn refused(message: impl Into<String>) -> Stop {
    Stop::Failure(Error::new(ErrorKind::Misuse, message))
}

pub(crate) fn cannot(what: &str, path: &Path) -> impl FnOnce(io::Error) -> Stop + use<> {
    let what = format!("{what} {}", path.display());
    move |error| {
        let error = match read_only_advice(&error.to_string()) {
            "" => error,
            advice => io::Error::new(error.kind(), format!("{error}{advice}")),
        };
        Stop::cannot(ErrorKind::Store, what)(error)
    }
}

/// Returns what to add to a message, if systemd may have caused it. That gives each service INVOCATION_ID (systemd.exec(5)).
pub(crate) fn read_only_advice(message: &str) -> &'static str {
    let is_read_only = message.to_lowercase().contains("read-only file system");
    match is_read_only && std::env::var_os("INVOCATION_ID").is_some() {
        true => {
            "; if only this service sees it so, add the folder to its ReadWritePaths= with systemctl edit"
        }
        false => "",
    }
}
