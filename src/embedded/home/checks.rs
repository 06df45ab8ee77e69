//! The connection strings of an embedded database that are refused or warned of, because they would not do what they seem to say.

use std::path::Path;

use crate::config::Config;
use crate::embedded::app::files::has_node;
use crate::embedded::node::directory::tls_record;
use crate::embedded::node::{is_sqlite_file, is_stand_in};
use crate::error::{Error, ErrorKind, Result};

/// Fails if the name of the database is that of a data directory, or of what stands for one. Opening it would show an empty
/// database, and make a second data directory around the first. If that has happened, the database may be in use, and only a
/// warning is logged.
#[inline(never)]
pub(super) fn check_not_data_directory(config: &Config) -> Result<()> {
    let Some(directory) = config.directory() else {
        return Ok(());
    };
    let whole = directory.join(&config.name);
    // The node does not use that directory, so one that cannot be read is no error.
    if !is_stand_in(&whole) && (!whole.is_dir() || !has_node(&whole).unwrap_or(false)) {
        return Ok(());
    }
    let message = format!(
        "{} is a data directory, and the last part of a connection string is the name of a database: add `/main`, or the \
         name of another database in it",
        whole.display()
    );
    refuse_unless_in_use(config, directory, message)
}

fn refuse_unless_in_use(config: &Config, directory: &Path, message: String) -> Result<()> {
    if has_node(directory)? {
        config.logger.warn(format_args!("{message}"));
        return Ok(());
    }
    Err(Error::new(ErrorKind::Config, message))
}

/// Fails if the connection string of a pool is the path of an SQLite file, whose tables the pool would not show. If the
/// directory has a node already, the database may be in use beside that file, and only a warning is logged.
pub(crate) fn check_not_sqlite_file(config: &Config) -> Result<()> {
    let Some(directory) = config.dqlite.directory.as_deref().map(Path::new) else {
        return Ok(());
    };
    let file = directory.join(&config.name);
    if !is_sqlite_file(&file) {
        return Ok(());
    }
    let message = format!(
        "{0} is an SQLite file, which dqlite does not read: it keeps its databases in a log in the directory. To copy \
         the file into a database, run `quorate restore {0} dqlite:///new/directory/{1}`",
        file.display(),
        config.name
    );
    refuse_unless_in_use(config, directory, message)
}

pub(super) fn check_tls_is_on(config: &Config) -> Result<()> {
    config.check_tls_is_on(|directory| Ok(tls_record::options(directory)?.is_some()))
}

/// Fails if the node already runs, at an address other than the requested one.
pub(super) fn check_address(config: &Config, address: &str) -> Result<()> {
    match &config.dqlite.address {
        Some(wanted) if wanted != address => Err(Error::new(
            ErrorKind::Config,
            format!(
                "the node of the directory already runs at {address}, not at {wanted}: omit the option address, or \
                 first end the programs that use the directory"
            ),
        )),
        _ => Ok(()),
    }
}

/// For a node that runs with other options than `config` has. A program that relies on a limit of memory is told even
/// without a logger.
pub(super) fn warn_of_unapplied_options(config: &Config, directory: &Path) {
    let of_memory = config.dqlite.node.any_of_memory();
    let Some(option) = of_memory.or(config.dqlite.node.any()) else {
        return;
    };
    let message = format!(
        "the node of {} already runs, with another connection string: options of the node, such as {option}, take effect \
         only when it starts. Give all its users the same ones, and end them all once",
        directory.display()
    );
    match of_memory {
        Some(_) => config.logger.warn_once(&message, format_args!("{message}")),
        None => config.logger.warn(format_args!("{message}")),
    }
}
