//! The database that a file name of SQLite stands for, with the parameters of its URI.

use std::fs;
use std::io;
use std::path::Path;

use rustix::fs::{Access, access};

use crate::config::{Config, Database};
use crate::embedded::node::{directory_of, is_stand_in, make_stand_in};
use crate::error::{Error, ErrorKind, Result};

/// SQLite reads these itself. go-sqlite3 leaves its own in the URI too, which begin with an underscore.
const OF_SQLITE: [&str; 6] = ["vfs", "mode", "cache", "psow", "modeof", "8_3_names"];
/// With these, SQLite takes no locks, and so no snapshots.
const WITHOUT_LOCKS: [&str; 2] = ["immutable", "nolock"];
/// These options are about statements, which the VFS never sees.
const OF_STATEMENTS: [&str; 14] = [
    "acquire_timeout",
    "busy_timeout",
    "convert_types",
    "group_commit",
    "log_slow",
    "multiplexing",
    "on_connect",
    "placeholders",
    "report_values",
    "rewrite",
    "session_reset",
    "sqlite_values",
    "statement_cache",
    "transaction_mode",
];
/// A node has a file with a name that begins so from its start.
const OF_A_NODE: [&str; 11] = [
    "quorate-file",
    "quorate-node",
    "quorate-timing",
    "quorate-founded",
    "quorate.sock",
    "info.yaml",
    "metadata1",
    "metadata2",
    "dqlite-lock",
    ".probe",
    ".quorate-",
];

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Place {
    /// An absolute path, or with `host` the name of a database.
    pub(super) name: String,
    pub(super) parameters: Vec<(String, String)>,
}

impl Place {
    fn parameter(&self, wanted: &str) -> Option<&str> {
        let found = self.parameters.iter().rfind(|(name, _)| name == wanted);
        found.map(|(_, value)| value.as_str())
    }

    /// Returns the path, unless the database is named in another way.
    fn path(&self) -> Option<&Path> {
        let other = self.parameter("host").or(self.parameter("url"));
        other.is_none().then(|| Path::new(&self.name))
    }

    /// Reports whether the database has a file that this process may not write.
    pub(super) fn is_read_only(&self) -> bool {
        let is_so = |path: &Path| path.is_file() && access(path, Access::WRITE_OK).is_err();
        match self.parameter("url") {
            Some(url) => {
                Config::parse(url).is_ok_and(|config| config.directory().is_some_and(is_so))
            }
            None => self.path().is_some_and(is_so),
        }
    }

    pub(super) fn names_database(&self) -> bool {
        self.parameter("host")
            .or(self.parameter("database"))
            .is_some()
    }

    /// Reports whether an ATTACH or a VACUUM INTO means a cluster by it, and no ordinary file.
    pub(super) fn is_surely_ours(&self) -> bool {
        self.parameter("vfs") == Some("quorate")
            || self
                .path()
                .is_none_or(|path| path.is_dir() || is_stand_in(path))
    }

    /// Returns the configuration, with the true data directory. Makes the file of a new database.
    pub(super) fn locate(&self, may_create: bool) -> Result<Config> {
        let config = self.config()?;
        if let Some(obstacle) = config
            .directory()
            .filter(|path| path.is_file())
            .and_then(|path| obstacle(path, may_create))
        {
            return Err(Error::new(ErrorKind::Config, obstacle));
        }
        if let Some(path) = self.path().filter(|path| !path.is_dir()) {
            self.check(may_create)?;
            if self.parameter("mode") == Some("ro") && !is_stand_in(path) {
                let message = format!(
                    "{} is an empty file, and mode=ro makes no database of it",
                    path.display()
                );
                return Err(Error::new(ErrorKind::Config, message));
            }
            make_stand_in(path)?;
        }
        Ok(match config.directory() {
            Some(path) => config.with_directory(&directory_of(path)?),
            None => config,
        })
    }

    fn config(&self) -> Result<Config> {
        let name = self.parameter("database");
        let mut config = match (self.parameter("url"), self.parameter("host")) {
            (Some(url), _) => of_url(url)?,
            (None, Some(hosts)) => Config::of_hosts(hosts, name.unwrap_or(&self.name))?,
            (None, None) => Config::of_directory(&self.name, name.unwrap_or("main"))?,
        };
        for (name, value) in &self.parameters {
            let refusal = match name.as_str() {
                "host" | "database" | "url" => continue,
                name if OF_SQLITE.contains(&name) || name.starts_with('_') => continue,
                name if WITHOUT_LOCKS.contains(&name) => {
                    "would leave queries without a snapshot; use mode=ro"
                }
                name if OF_STATEMENTS.contains(&name) || name.starts_with("pool_") => {
                    "is for the driver, and the VFS has no use for it; SQLite's own pragmas apply"
                }
                _ => {
                    config.set(name, value)?;
                    continue;
                }
            };
            return Err(Error::new(
                ErrorKind::Config,
                format!("the option {name} {refusal}"),
            ));
        }
        Ok(config)
    }

    /// Fails unless the path has a node, or may get one.
    pub(super) fn check(&self, may_create: bool) -> Result<()> {
        match self.path().and_then(|path| obstacle(path, may_create)) {
            Some(obstacle) => Err(Error::new(ErrorKind::Config, obstacle)),
            None => Ok(()),
        }
    }
}

/// Drivers may share a connection string, so its options about statements are no mistake, unless they would change results.
fn of_url(url: &str) -> Result<Config> {
    let config = Config::parse(url)?;
    let refusal = match config.database() {
        Database::Dqlite if config.pool.on_connect.iter().next().is_none() => return Ok(config),
        Database::Dqlite => "the VFS runs no statements: run those of on_connect yourself",
        _ => "the VFS is for dqlite; open other databases with the driver",
    };
    Err(Error::new(ErrorKind::Config, refusal))
}

fn obstacle(path: &Path, may_create: bool) -> Option<String> {
    let shown = path.display();
    if path
        .iter()
        .any(|part| part.as_encoded_bytes().starts_with(b"file:"))
        && !path.exists()
    {
        return Some("SQLite has taken a URI for a path: let it read URIs, as with uri=True in Python or SQLITE_USE_URI=1 in Node.js".to_owned());
    }
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if name
        .split_once('?')
        .is_some_and(|(_, rest)| rest.contains('='))
        && !path.exists()
    {
        return Some(
            "the path has options, which only a URI takes: begin it with `file:`".to_owned(),
        );
    }
    let names = fs::read_dir(path).and_then(|all| {
        all.map(|entry| Ok(entry?.file_name()))
            .collect::<io::Result<Vec<_>>>()
    });
    let names: Vec<_> = match names {
        Ok(names) => names
            .into_iter()
            .filter(|name| name != "lost+found")
            .collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let needed = path.parent().filter(|_| may_create).unwrap_or(path);
            return (!needed.is_dir())
                .then(|| format!("there is no directory {}", needed.display()));
        }
        Err(_) if path.metadata().is_ok_and(|file| file.len() == 0) || is_stand_in(path) => {
            return None;
        }
        Err(_) if path.is_file() => {
            if let Err(error) = rustix::fs::access(path, rustix::fs::Access::READ_OK) {
                return Some(format!("{shown}: {error}"));
            }
            return Some(format!(
                "{shown} is no database of quorate. Name a path that does not exist yet; to copy an SQLite file there, run \
                 `quorate restore FILE NEW_PATH`; to open the file itself, give vfs=unix"
            ));
        }
        Err(error) => return Some(format!("{shown}: {error}")),
    };
    let is_of_node = |name: &str| OF_A_NODE.iter().any(|start| name.starts_with(start));
    match names
        .iter()
        .any(|name| name.to_str().is_some_and(is_of_node))
        || (may_create && names.is_empty())
    {
        true => None,
        false if names.is_empty() => Some(format!("the directory {shown} has no database")),
        false => Some(format!(
            "the directory {shown} has no database, but other files; name a new path"
        )),
    }
}
