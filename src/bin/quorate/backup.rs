//! `quorate backup`: copies all databases of a dqlite cluster or of a data directory to SQLite files.

pub(crate) mod folder;
mod free_pages;
pub(crate) mod manifest;
pub(crate) mod place;
pub(crate) mod restore;
mod source;
pub(crate) mod unfinished;

use std::ffi::OsString;
use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueHint};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use quorate::dqlite::ClusterClient;
use quorate::dqlite::copies::{self, Copies};
use quorate::dqlite::node::copy::{self, Activity};
use quorate::{Config, Error, ErrorKind};

use crate::archive::{self, rclone::Remote};
use crate::common::{Stop, say, tell};
use folder::Folder;
use manifest::{Entry, Manifest, file_name};
use place::Place;
use source::{Cluster, Source};

const DESCRIPTION: &str = "\
Copies all databases of SOURCE to a new folder in DIR, as SQLite files, and
prints the path of that folder. SOURCE is a cluster, such as dqlite://host:port,
or a data directory, which may be in use or on read-only media. A database name
in the connection string is ignored; use --database to select databases.

Each file is a consistent snapshot of its database, and has passed SQLite's
integrity check. If one fails it, the others are saved, no older backup is
deleted, and the exit status is 1. The folder gets its final name only when all
its files are on disk. Only its owner can read it.

With --follow, takes a base backup and then archives each commit to DIR, until
it is stopped. It goes on through failovers and restarts. Such an archive can be
restored to any point in time. --remote keeps a copy of it at another site.

To restore a backup, use quorate restore.";

/// The longest time for which a node may send nothing.
const PATIENCE: Duration = Duration::from_secs(60);
/// How often a closed directory is read, if a node begins to write to it meanwhile.
const ATTEMPTS: u32 = 3;
const LONGEST_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// Back up all databases of a dqlite cluster or data directory to SQLite files
#[derive(Args)]
#[command(override_usage = "quorate backup SOURCE DIR [OPTIONS]", before_help = DESCRIPTION)]
pub(crate) struct Options {
    #[arg(hide = true, value_hint = ValueHint::AnyPath)]
    places: Vec<OsString>,
    /// After the backup, delete all but the latest N backups of SOURCE in DIR
    #[arg(long, value_name = "N")]
    keep: Option<NonZeroUsize>,
    /// Copy only this database; may be repeated. Required if the nodes are not run by quorate
    #[arg(long = "database", value_name = "NAME")]
    databases: Vec<String>,
    /// Keep running, and archive each commit for point-in-time recovery
    #[arg(long)]
    follow: bool,
    /// With --follow, delete the files that no moment of this age needs, such as 7d; without it, all are kept
    #[arg(long, value_name = "AGE", value_parser = archive::time::period, requires = "follow")]
    retention: Option<Duration>,
    /// With --follow, keep a copy of the archive at this remote of rclone, such as s3:bucket/archive
    #[arg(long, value_name = "REMOTE", requires = "follow")]
    remote: Option<String>,
    /// Upload commits at most this often, such as 1m, up to 1h. That takes fewer requests, and the loss of the site costs as much more
    #[arg(long, value_name = "TIME", value_parser = upload_interval, requires = "remote")]
    upload_interval: Option<Duration>,
    /// With --follow, serve Prometheus's /metrics over HTTP at this address, without TLS
    #[arg(long, value_name = "HOST:PORT", requires = "follow")]
    monitor: Option<String>,
}

pub(crate) fn run(options: Options) -> Result<(), Stop> {
    let [source, directory] = place::two_arguments(options.places)?;
    let source = Place::of_source(&source)?;
    let directory = Path::new(&directory);
    let mut chosen = options.databases;
    chosen.sort_unstable();
    chosen.dedup();
    if let Some(data) = source.config.directory() {
        check_apart(data, directory)?;
    }
    if options.follow {
        let refusal = match (options.keep, chosen.is_empty()) {
            (Some(_), _) => {
                "--keep counts full backups: with --follow, give an age, such as --retention 7d"
            }
            (_, false) => {
                "--follow archives all databases: leave out --database, and choose one when you restore"
            }
            _ if !directory.exists() && directory.to_str().is_some_and(Remote::has_parameters) => {
                "DIR is a folder of this machine: give the remote with --remote"
            }
            _ => {
                let remote = options
                    .remote
                    .map(|text| remote(&text, directory, &source))
                    .transpose()?;
                return archive::follow::run(
                    source,
                    directory,
                    options.retention,
                    options.monitor.as_deref(),
                    remote.map(|remote| (remote, options.upload_interval.unwrap_or_default())),
                );
            }
        };
        return Err(Stop::Usage(refusal.into()));
    }
    let folder = Folder::lock(directory)?;
    let mut attempts = 1;
    let (partial, origin, (names, cluster)) = loop {
        let partial = folder.begin()?;
        let copy = |origin| Ok((copy_all(&origin, &chosen, partial.path())?, origin));
        match origin(&source).and_then(copy) {
            Ok((copied, origin)) => break (partial, origin, copied),
            Err(Stop::Failure(error)) if error.kind() == ErrorKind::Busy && attempts < ATTEMPTS => {
                attempts += 1;
            }
            Err(Stop::Failure(error))
                if error.kind() == ErrorKind::Authentication
                    && error.message().contains(place::UNNAMED) =>
            {
                let message = "not authorized: a backup of the cluster needs a certificate with the role backup; make one with \
                    quorate certificates --role backup";
                return Err(Error::new(error.kind(), message).into());
            }
            Err(stop) => return Err(stop),
        }
    };
    let (mut entries, mut damaged) = (Vec::new(), Vec::new());
    for name in names {
        match verified(&source, &origin, &name, partial.path())? {
            Copy::Sound(entry) => entries.push(entry),
            Copy::Damaged => damaged.push(name),
            Copy::Empty => {}
        }
    }
    if entries.is_empty() && !damaged.is_empty() {
        return Err(place::refused("no database is sound, so no backup is made"));
    }
    let is_missing = |name: &&String| {
        !damaged.contains(name) && entries.iter().all(|entry| entry.name != **name)
    };
    if let Some(name) = chosen.iter().find(is_missing) {
        let message = format!("the source has no database {name}, or it is empty");
        return Err(place::refused(message));
    }
    if entries.is_empty() {
        // Such backups would push out those with data.
        let message = "the source has no database with a table, so no backup is made";
        return Err(place::refused(message));
    }
    let cluster = match (source.config.directory(), cluster) {
        (None, cluster) => cluster,
        (Some(_), Some(cluster)) => Some(cluster.of_directory()),
        (Some(path), None) => copy::private_number(path)?.map(|id| Cluster::new(id, &[])),
    };
    let source = Source::new(&source.label()?, &chosen, cluster);
    let manifest = Manifest::new(&source.to_string(), entries, damaged);
    let made = partial.complete(&manifest)?;
    say(&made.display().to_string())?;
    if !manifest.left_out.is_empty() {
        return Err(place::refused(format!(
            "the backup lacks what is damaged: {}; repair that, or restore it from an older backup, of which none is deleted until then",
            manifest.left_out.join(", ")
        )));
    }
    match options.keep {
        Some(count) => folder.keep_last(count.get(), source),
        None => Ok(()),
    }
}

fn upload_interval(text: &str) -> Result<Duration, String> {
    match archive::time::period(text)? {
        interval if interval <= LONGEST_INTERVAL => Ok(interval),
        _ => Err("expected at most 1h; for a daily copy, upload the nightly backup".into()),
    }
}

/// Reads the value of `--remote`. rclone takes a local folder too.
fn remote(text: &str, archive: &Path, source: &Place) -> Result<Remote, Stop> {
    if text.trim().is_empty() || Remote::is_named_by(text) && !text.contains(':') {
        return Err(Stop::Usage(
            "the remote needs a name and a path, as in s3:bucket/archive".into(),
        ));
    }
    let remote = Remote::new(text)?;
    if !Remote::is_named_by(text) {
        for own in source.config.directory().into_iter().chain([archive]) {
            if real_path(Path::new(text))?.starts_with(real_path(own)?) {
                let own = own.display();
                return Err(Stop::Usage(format!(
                    "the remote is in {own}, and would be lost with it"
                )));
            }
        }
        tell(&format!(
            "the remote {remote} is a folder of this machine; one of rclone is written NAME:PATH"
        ));
    }
    Ok(remote)
}

/// Returns the absolute path without links, also of a folder that is yet to be made.
fn real_path(path: &Path) -> Result<PathBuf, Stop> {
    let path = std::path::absolute(path).map_err(place::cannot("open", path))?;
    let real = |part: &Path| {
        Some(
            fs::canonicalize(part)
                .ok()?
                .join(path.strip_prefix(part).ok()?),
        )
    };
    Ok(path
        .ancestors()
        .find_map(real)
        .unwrap_or_else(|| path.clone()))
}

/// Fails if the backups would lie in the data directory, and so be lost with it.
fn check_apart(data: &Path, backups: &Path) -> Result<(), Stop> {
    let data = fs::canonicalize(data).map_err(place::cannot("open", data))?;
    match real_path(backups)?.starts_with(&data) {
        true => Err(Stop::Usage(format!(
            "{} is in the data directory: give a folder outside of it",
            backups.display()
        ))),
        false => Ok(()),
    }
}

/// The names of the databases, and their cluster if its ID is known.
type Copied = (Vec<String>, Option<Cluster>);

/// Where the databases of a place are read.
enum Origin<'a> {
    Node(Box<Config>),
    /// A directory without a running node.
    Closed(&'a Path),
}

fn origin(source: &Place) -> Result<Origin<'_>, Stop> {
    let Some(directory) = source.config.directory() else {
        return Ok(Origin::Node(source.config.clone().into()));
    };
    Ok(match copy::activity(directory)? {
        Activity::Shared => Origin::Node(source.config.clone().into()),
        Activity::At(address) => Origin::Node(source.at(&address)?.into()),
        Activity::Closed => Origin::Closed(directory),
    })
}

/// Writes the databases to `folder`. All are `chosen` if none is.
fn copy_all(origin: &Origin<'_>, chosen: &[String], folder: &Path) -> Result<Copied, Stop> {
    match origin {
        Origin::Node(config) => copy_from_leader(Config::clone(config), chosen, folder),
        Origin::Closed(directory) => {
            let is_chosen = |name: &str| chosen.is_empty() || chosen.iter().any(|one| one == name);
            let path_of = |name: &str| is_chosen(name).then(|| folder.join(file_name(name)));
            let bar = progress("reading the log", "{msg}: {bytes}");
            let copied = copy::databases(directory, path_of, |done| bar.set_position(done))?;
            bar.finish_and_clear();
            if copied.members > 1 {
                tell(&format!(
                    "quorate: warning: {} belongs to one of {} nodes: the others may have newer changes, and this node's \
                     latest changes may not have been acknowledged",
                    directory.display(),
                    copied.members
                ));
            }
            let known = copy::history_of(copied.term).map(|id| Cluster::new(id.number(), &[]));
            Ok((copied.names, known))
        }
    }
}

fn copy_from_leader(config: Config, chosen: &[String], folder: &Path) -> Result<Copied, Stop> {
    let cluster = cluster(config)?;
    let names = match chosen {
        [] => cluster.names()?.ok_or_else(|| {
            place::refused(
                "the leader does not tell the names of its databases, because it does not run the engine: name each with \
                 --database NAME, or stop a node and give its directory",
            )
        })?,
        chosen => chosen.to_vec(),
    };
    let mut copied = Vec::new();
    for name in names {
        if save(&cluster, &name, &folder.join(file_name(&name)))? {
            copied.push(name);
        }
    }
    let Some(name) = copied.first() else {
        return Ok((copied, None));
    };
    let known = cluster
        .identity(name)?
        .and_then(|(term, members)| Some(Cluster::new(copy::history_of(term)?.number(), &members)));
    Ok((copied, known))
}

pub(crate) fn cluster(config: Config) -> Result<Copies, Stop> {
    Ok(Copies::new(ClusterClient::for_data(config)?, PATIENCE))
}

/// Writes a database to the new file `path`. Returns false if nothing was ever written to the database.
pub(crate) fn save(cluster: &Copies, name: &str, path: &Path) -> Result<bool, Stop> {
    let bar = progress(
        &format!("copying {name}"),
        "{msg} {wide_bar} {bytes}/{total_bytes}",
    );
    let saved = cluster.save(name, path, |done, total| {
        bar.set_length(total);
        bar.set_position(done);
    });
    Ok(saved.map_err(|error| error.context(format_args!("the database {name}")))?)
}

/// Fails if the copy of a database is damaged, and otherwise clears its free pages. Returns false if it is empty.
pub(crate) fn verify(
    name: &str,
    path: &Path,
    has_extensions: copies::HasExtensions<'_>,
) -> Result<bool, Stop> {
    let bar = progress(&format!("checking {name}"), "{msg} {spinner}");
    let verified = copies::verify_for(path, has_extensions)?;
    // A check in parts does not prove that the free pages are free.
    if verified.gap.is_none() {
        free_pages::clear(path).map_err(place::cannot("clear the free pages of", path))?;
    }
    bar.finish_and_clear();
    if let Some(gap) = verified.gap {
        tell(&format!(
            "quorate: warning: {name} is copied, but was checked only in part: {gap}"
        ));
    }
    Ok(!verified.is_empty)
}

/// A directory does not record its extensions. Without a running node, the user has to name them.
fn has_extensions(source: &Place, origin: &Origin<'_>, name: &str) -> Result<bool, Error> {
    if let Origin::Node(config) = origin {
        let client = ClusterClient::with_config(Config::clone(config))?;
        return Copies::new(client, PATIENCE).has_extensions(name);
    }
    let list = source.config.get("extensions")?.map(Into::into);
    Ok(list
        .or(std::env::var_os("QUORATE_EXTENSIONS"))
        .is_some_and(|list| !list.is_empty()))
}

enum Copy {
    Sound(Entry),
    Empty,
    Damaged,
}

/// Checks the copy of a database in `folder`. Removes one that is empty or damaged.
fn verified(source: &Place, origin: &Origin<'_>, name: &str, folder: &Path) -> Result<Copy, Stop> {
    let path = folder.join(file_name(name));
    let unwanted = match verify(name, &path, &|| has_extensions(source, origin, name)) {
        Ok(true) => {
            let (sha256, size) = manifest::checksum(&path)?;
            tell(&format!("{name}: {size} bytes"));
            let name = name.to_owned();
            return Ok(Copy::Sound(Entry { name, sha256 }));
        }
        Ok(false) => Copy::Empty,
        Err(Stop::Failure(error)) if error.kind() == ErrorKind::Store => {
            tell(&format!("quorate: {name}: {}", error.message()));
            Copy::Damaged
        }
        Err(stop) => return Err(stop),
    };
    fs::remove_file(&path).map_err(place::cannot("remove", &path))?;
    Ok(unwanted)
}

/// Returns a line of progress, which draws nothing if standard error is not a terminal.
pub(crate) fn progress(message: &str, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("BUG: the template is wrong");
    let bar = ProgressBar::new(0)
        .with_style(style)
        .with_message(crate::sql::output::text::escape(message))
        .with_finish(ProgressFinish::AndClear);
    if !bar.is_hidden() {
        bar.enable_steady_tick(Duration::from_millis(100));
    }
    bar
}
