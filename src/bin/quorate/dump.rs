//! `quorate dump` and `quorate restore`: copy a dqlite database to an SQLite file, as it was at one moment, and write
//! such a file to a database, in one transaction.

use std::ffi::{OsStr, OsString};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueHint};
use indicatif::{ProgressBar, ProgressFinish};
use quorate::dqlite::{ClusterClient, DatabaseFile};
use quorate::{Config, Database, Deadline, Error, ErrorKind};
use rusqlite::Connection;

use crate::common::{Stop, Warnings, check_directory_exists, tell};

const DUMP_HELP: &str = "\
Copies the database in URL, such as dqlite://host:port/main, to the SQLite file
DIR/main. The copy is a snapshot of one moment, and the cluster keeps running.
The whole database is held in memory. An existing file is not overwritten.
Only its owner can read the new one.

To load the file into a cluster, use quorate restore.";

/// Copy a dqlite database to an SQLite file while its cluster runs
#[derive(Args)]
#[command(override_usage = "quorate dump URL DIR", before_help = DUMP_HELP)]
pub(crate) struct Dump {
    #[arg(hide = true, value_hint = ValueHint::AnyPath)]
    places: Vec<OsString>,
}

pub(crate) fn dump(options: Dump) -> Result<(), Stop> {
    let [url, directory] = two_arguments(options.places)?;
    let config = dqlite_config(
        &url,
        "dump copies only dqlite databases; for PostgreSQL, use pg_dump; for Picodata, export each table with \
         quorate sql URL '.export FILE TABLE'",
    )?;
    let path = Path::new(&directory).join(config.name());
    if path.exists() {
        return Err(refused(format!(
            "{} already exists: give another directory, or move the file away",
            path.display()
        )));
    }
    let name = config.name().to_owned();
    check_directory_exists(&config)?;
    let cluster = ClusterClient::with_config(config)?;
    // Only the copy may take any time: without a leader, it would never begin.
    cluster.leader()?;
    let cluster = cluster.within(Deadline::NONE);
    // Draws nothing if standard error is not a terminal.
    let spinner = ProgressBar::new_spinner().with_message(format!("copying {name}"));
    spinner.enable_steady_tick(Duration::from_millis(100));
    let files = cluster.dump(&name)?;
    spinner.finish_and_clear();
    let created = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&directory);
    created.map_err(cannot("create", directory.as_ref()))?;
    let size = write(&files, &path, &name)?;
    println!("{}: {size} bytes", path.display());
    Ok(())
}

const RESTORE_HELP: &str = "\
Loads the SQLite file DIR/main into the database in URL, such as
dqlite://host:port/main, which must be new or empty. Either all of the file is
loaded or nothing. DIR can also be the path of the file itself. Other programs
may write to the file meanwhile: the copy is that of one moment.

To create such a file from a cluster, use quorate dump.";

/// Load an SQLite file into a new dqlite database
#[derive(Args)]
#[command(override_usage = "quorate restore DIR URL", before_help = RESTORE_HELP)]
pub(crate) struct Restore {
    #[arg(hide = true, value_hint = ValueHint::AnyPath)]
    places: Vec<OsString>,
}

pub(crate) fn restore(options: Restore) -> Result<(), Stop> {
    let [place, url] = two_arguments(options.places)?;
    let mut config = dqlite_config(
        &url,
        "restore writes only to dqlite databases; use quorate sql URL -f FILE for a file of statements, and \
         quorate sql URL '.import FILE TABLE' for a CSV file",
    )?;
    let name = config.name().to_owned();
    let path = match Path::new(&place).is_dir() {
        true => Path::new(&place).join(&name),
        false => PathBuf::from(place),
    };
    let warnings = Warnings::of(&mut config, |_| {});
    let cluster = ClusterClient::with_config(config)?.within(Deadline::NONE);
    // Draws nothing if standard error is not a terminal.
    let bar = ProgressBar::new(0).with_finish(ProgressFinish::AndClear);
    let rows = cluster.restore(path, &name, |done, total| {
        bar.set_length(total);
        bar.set_position(done);
    })?;
    bar.finish_and_clear();
    for warning in warnings.take() {
        tell(&format!("quorate: warning: {warning}"));
    }
    println!("{name}: {rows} rows");
    Ok(())
}

/// Returns the two arguments of `dump` or `restore`.
fn two_arguments(places: Vec<OsString>) -> Result<[OsString; 2], Stop> {
    let places = places.try_into();
    places.map_err(|_| Stop::Usage("expected two arguments; see --help".into()))
}

/// Returns the configuration of a client of a dqlite database that accepts replies of any size. For another database,
/// fails with the message `otherwise`.
fn dqlite_config(url: &OsStr, otherwise: &str) -> Result<Config, Stop> {
    let url = url
        .to_str()
        .ok_or_else(|| Stop::Usage("the connection string is not UTF-8".into()))?;
    let usage = |error: Error| Stop::Usage(error.to_string());
    let mut config = Config::parse(url).map_err(usage)?;
    if config.database() != Database::Dqlite {
        return Err(Stop::Usage(otherwise.into()));
    }
    config
        .set("max_message", &u32::MAX.to_string())
        .map_err(usage)?;
    Ok(config)
}

fn refused(message: String) -> Stop {
    Stop::Failure(Error::new(ErrorKind::Misuse, message))
}

fn cannot(what: &str, path: &Path) -> impl FnOnce(io::Error) -> Stop {
    Stop::cannot(ErrorKind::Store, format!("{what} {}", path.display()))
}

/// Writes a database to `path`, and its write-ahead log beside it, where SQLite looks for it. Only the owner can read
/// them.
pub(crate) fn write_files(files: &[DatabaseFile], path: &Path) -> io::Result<()> {
    let log = with_ending(path, "-wal");
    // The names do not tell which is which: that of the database may end in `-wal` too.
    files.iter().zip([path, &log]).try_for_each(|(file, path)| {
        let mut options = File::options();
        options.write(true).create(true).truncate(true).mode(0o600);
        options.open(path)?.write_all(&file.data)
    })
}

fn with_ending(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    PathBuf::from(name)
}

/// Merges the write-ahead log into the database, so that no other file is left. Returns what is wrong with the
/// database.
fn merge_log(path: &Path, name: &str) -> rusqlite::Result<Option<String>> {
    let database = Connection::open(path)?;
    database.query_row("PRAGMA journal_mode = DELETE", (), |_| Ok(()))?;
    let found: String = database.query_row("PRAGMA integrity_check(1)", (), |row| row.get(0))?;
    if found != "ok" {
        let text = format!("the database {} is damaged: {found}", path.display());
        return Ok(Some(text));
    }
    // For a name that it does not know, the cluster returns an empty database.
    let objects: i64 =
        database.query_row("SELECT count(*) FROM sqlite_master", (), |row| row.get(0))?;
    Ok((objects == 0).then(|| format!("the cluster has no database {name}, or an empty one")))
}

/// Merges the database and its write-ahead log into one file, which gets its name once complete. Returns its size.
fn write(files: &[DatabaseFile], path: &Path, name: &str) -> Result<u64, Stop> {
    let whole = with_ending(path, ".part");
    let put = || {
        write_files(files, &whole).map_err(cannot("write", &whole))?;
        let fault = merge_log(&whole, name).map_err(|error| {
            let message = format!("{}: {error}", whole.display());
            Stop::Failure(Error::new(ErrorKind::Store, message).with_source(error))
        })?;
        if let Some(fault) = fault {
            return Err(refused(fault));
        }
        let keep = || {
            let file = File::open(&whole)?;
            file.sync_all()?;
            fs::rename(&whole, path)?;
            Ok(file.metadata()?.len())
        };
        keep().map_err(cannot("write", path))
    };
    put().inspect_err(|_| {
        // Errors are ignored: the first error is the one to report, and leftover files do no harm.
        for ending in ["", "-wal", "-shm"] {
            let _ = fs::remove_file(with_ending(&whole, ending));
        }
    })
}
