//! `quorate restore`: writes the databases of a backup or an archive, or one SQLite file, to a dqlite cluster or directory.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueHint};
use quorate::dqlite::ClusterClient;
use quorate::dqlite::copies::Restoring;
use quorate::dqlite::node::copy::network_address;
use quorate::dqlite::node::{check_directory, directory_of, make_stand_in};
use quorate::{Config, Deadline, ErrorKind};

use super::manifest::{self, Entry, Manifest, file_name};
use super::place::{Place, dqlite_config, refused, two_arguments};
use super::source::{Lineage, Source};
use super::unfinished::{Origin, Unfinished};
use super::{folder, progress};
use crate::archive::plan::{CommitId, Moment};
use crate::archive::rebuild::rebuild;
use crate::archive::store::Store;
use crate::archive::time::{self, Time, Typed};
use crate::archive::{follow, listing};
use crate::backup::place::is_path;
use crate::common::url_of;
use crate::common::{CHECK_DATABASE, Stop, Warnings, is_own_database, say, tell};

const DESCRIPTION: &str = "\
Restores all databases of a backup into TARGET. TARGET is a cluster, such as
dqlite://host:port, or the path of a new or existing data directory. FROM is a
folder created by quorate backup, or its parent folder, in which case the latest
backup is used. Nothing is written unless all files match their checksums and
all these databases are new or empty in TARGET, or --replace is given.

If TARGET names a database, such as dqlite://host:port/main, only that database
is restored. FROM can then also be any SQLite file, or a folder in which quorate
dump has written the file main. Other programs may write to the file during the
restore: the copy is a consistent snapshot.

FROM can also be an archive of quorate backup --follow, or its --remote. Its last
commit is restored, unless --at or --before chooses another moment; --list helps
to find one. The databases are rebuilt in TMPDIR first.

Each database is restored completely or not at all.";

const ONLY_DQLITE: &str = "restore writes only to dqlite databases; use quorate sql URL -f FILE for a file of statements, and \
     quorate sql URL '.import FILE TABLE' for a CSV file";

/// The commits that `--list` shows before and after its time.
const WINDOW: Duration = Duration::from_secs(60);

/// Load a backup or an SQLite file into dqlite databases
#[derive(Args)]
#[command(override_usage = "quorate restore FROM TARGET [OPTIONS]\n       quorate restore FROM --list [--at TIME]", before_help = DESCRIPTION)]
pub(crate) struct Options {
    #[arg(hide = true, value_hint = ValueHint::AnyPath)]
    places: Vec<OsString>,
    /// Skip databases that are not empty in TARGET and restore the others; use this to resume an interrupted restore
    #[arg(long)]
    skip_existing: bool,
    /// Replace the databases in TARGET, each in one commit, while its programs stay connected; their present data is lost
    #[arg(long)]
    replace: bool,
    /// Restore only this database; under another name if TARGET has one
    #[arg(long = "database", value_name = "NAME")]
    databases: Vec<String>,
    /// Restore an archive as it was at this time, such as "2026-03-01 14:30" (local), 2026-03-01T13:30:00Z or "10m ago"
    #[arg(long, value_name = "TIME", value_parser = Typed::parse)]
    at: Option<Typed>,
    /// Restore an archive as it was just before this commit of --list
    #[arg(long, value_name = "COMMIT", value_parser = CommitId::parse)]
    before: Option<CommitId>,
    /// Restore nothing; show the periods that an archive covers, and its commits around --at or around the last one
    #[arg(long)]
    list: bool,
    /// With --list, show the commits of this long before and after; 1m unless given
    #[arg(long, value_name = "DURATION", value_parser = time::period, requires = "list")]
    window: Option<Duration>,
}

/// What is done about a database that is not empty in the target.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum IfExists {
    Fail,
    Skip,
    Replace,
}

pub(crate) fn run(options: Options) -> Result<(), Stop> {
    let usage = |text: &str| Err(Stop::Usage(text.into()));
    let database = match &options.databases[..] {
        [_, _, ..] => return usage("--database takes one name: run the command once for each"),
        names => names.first().map(String::as_str),
    };
    let moment = match (options.at, options.before) {
        (None, None) => None,
        (Some(at), None) => Some(Moment::At(at.time)),
        (None, Some(commit)) if !options.list => Some(Moment::Before(commit)),
        _ => return usage("--before goes neither with --at nor with --list"),
    };
    if options.list {
        let [from] = &options.places[..] else {
            return usage("--list takes one argument, the folder or the remote of the archive");
        };
        let window = options.window.unwrap_or(WINDOW);
        return listing::run(
            archive_in(Path::new(from), true, options.at)?,
            options.at.map(|at| at.time),
            window,
            database,
        );
    }
    let if_exists = match (options.replace, options.skip_existing) {
        (true, true) => {
            return usage(
                "--replace does not go with --skip-existing: to resume a replacement, repeat its command",
            );
        }
        (true, _) => IfExists::Replace,
        (_, true) => IfExists::Skip,
        _ => IfExists::Fail,
    };
    let [from, url] = two_arguments(options.places)?;
    let from = Path::new(&from);
    let (url, mut made) = for_program(from, url)?;
    let target = Place::parse(&url, ONLY_DQLITE)?;
    if let Some(directory) = target
        .config
        .directory()
        .filter(|path| options.replace && path.is_dir())
    {
        check_stands_alone(directory)?;
    }
    check_directory_is_meant(&target)?;
    let store = archive_in(from, moment.is_some(), options.at)?;
    let only = target.has_name.then(|| target.config.name()).or(database);
    let mut note = Unfinished::new(&target.config, only, if_exists);
    if !store.timelines.is_empty() {
        if let Some(at) = options.at.filter(|at| at.is_relative && options.replace) {
            note.check_relative(at.time, &store)?;
        }
        let moment = note.moment(moment, &store)?;
        return restore_archive(store, moment, database, &target, if_exists, &note);
    }
    let from = &note.backup(from)?;
    if let Some(database) = database {
        if !from.is_dir() {
            return usage("--database chooses from a backup or an archive, and FROM is no folder");
        }
        let name = if target.has_name {
            target.config.name()
        } else {
            database
        };
        let files = vec![(name.to_owned(), file_of(from, database)?)];
        return load_all(files, &target.config, if_exists, None).and_then(|_| note.strike(name));
    }
    if !target.has_name
        && let Some(backup) = Backup::find(from)?
    {
        return restore_all(&backup, &target.config, if_exists, &note);
    }
    let config = dqlite_config(&url, ONLY_DQLITE).map_err(|stop| match target.has_name {
        true => stop,
        false => Stop::Usage(format!(
            "there is no backup in {}: to load one SQLite file, name its database, as in dqlite://host:port/database",
            from.display()
        )),
    })?;
    let name = config.name().to_owned();
    let path = file_of(from, &name)?;
    let is_backup = from.is_dir() || path.with_file_name(manifest::NAME).exists();
    let target = Target::open(config, if_exists, is_backup)?;
    match if_exists == IfExists::Skip && !target.client.can_restore(&name)? {
        true => say(&format!("{name}: skipped")),
        false => {
            target.load(&path, &name)?;
            made.0 = None;
            note.strike(&name)
        }
    }
}

/// Gives a path the meaning that it has to a program for SQLite: one file is its database `main`, and a new one is a file.
fn for_program(from: &Path, url: OsString) -> Result<(OsString, Made), Stop> {
    let Some(path) = url.to_str().filter(|text| is_path(text)).map(Path::new) else {
        return Ok((url, Made(None)));
    };
    let is_one_file = from.is_file() && from.file_name() != Some(manifest::NAME.as_ref());
    let is_named_so = (path.extension())
        .is_some_and(|end| ["db", "sqlite", "sqlite3"].iter().any(|one| end == *one));
    let is_new = !path.exists() && !url.as_encoded_bytes().ends_with(b"/");
    if (is_new || path.is_file()) && (is_one_file || is_named_so && from.exists()) {
        make_stand_in(path)?;
    }
    let made = Made((is_new && is_one_file).then(|| path.to_owned()));
    Ok(match is_one_file {
        true => (url_of(path, "main")?.into(), made),
        false => (url, made),
    })
}

/// A new database that is removed unless its import succeeds. A program would take it for one that has its tables.
struct Made(Option<PathBuf>);

impl Drop for Made {
    fn drop(&mut self) {
        if let Some(path) = &self.0
            && let Ok(directory) = directory_of(path)
            && let Err(error) =
                std::fs::remove_file(path).and_then(|()| std::fs::remove_dir_all(directory))
        {
            crate::common::tell(&format!(
                "quorate: cannot remove {}: {error}",
                path.display()
            ));
        }
    }
}

/// Refuses to make a data directory of a folder with other files, as `dqlite://./restored` would of the working directory.
fn check_directory_is_meant(target: &Place) -> Result<(), Stop> {
    let name = target.config.name();
    let Some(directory) = (target.config.directory()).filter(|_| target.has_name && name != "main")
    else {
        return Ok(());
    };
    // The library judges a folder that is missing or cannot be read.
    let mut files = directory.read_dir().into_iter().flatten().flatten();
    if check_directory(directory).is_ok() || files.all(|file| file.file_name() == "lost+found") {
        return Ok(());
    }
    Err(Stop::Usage(format!(
        "the last part of a connection string is the name of a database, so {0} would become a data directory, although it has \
         other files: for the data directory {1}, add /main or another name, or give only its path",
        directory.display(),
        directory.join(name).display()
    )))
}

/// Refuses a directory with an address. Its node may join others, also from a copy that was made for a rehearsal.
fn check_stands_alone(directory: &Path) -> Result<(), Stop> {
    network_address(directory)?.map_or(Ok(()), |address| Err(refused(format!(
            "nothing is restored: {} belongs to a cluster, whose data would be replaced on all nodes; for that, give \
             dqlite://{address}, and otherwise a new directory",
            directory.display()
        ))))
}

/// Returns the archive in `from`, which may be empty. `is_meant` says that an option has asked for one.
fn archive_in(from: &Path, is_meant: bool, at: Option<Typed>) -> Result<Store, Stop> {
    let store = Store::open(from)?;
    at.map_or(Ok(()), |at| store.check_year(at))?;
    match (store.timelines.last(), is_meant) {
        (None, _) if from.join(follow::LOCK).exists() && folder::backups(from)?.is_empty() => {
            Err(refused(format!(
                "the archive in {} has no complete base backup yet",
                from.display()
            )))
        }
        (None, true) => Err(refused(format!(
            "there is no archive in {}: only quorate backup --follow records each point in time",
            from.display()
        ))),
        (Some(last), false) if from.is_dir() => {
            let end = last.files.last().map(|name| name.to);
            let time_of = |path: &Path| Time::of_compact(path.to_str()?.rsplit('-').next()?);
            match folder::backups(from)?
                .first()
                .filter(|(_, path)| time_of(path) > end)
            {
                Some((_, backup)) => Err(refused(format!(
                    "the full backup {} is newer than the archive {}: give one of these folders",
                    backup.display(),
                    last.path.display()
                ))),
                None => Ok(store),
            }
        }
        _ => Ok(store),
    }
}

fn restore_archive(
    store: Store,
    moment: Moment,
    database: Option<&str>,
    target: &Place,
    if_exists: IfExists,
    note: &Unfinished,
) -> Result<(), Stop> {
    let new_name = target.has_name.then(|| target.config.name());
    let rebuilt = rebuild(store, moment, database.or(new_name))?;
    let renamed =
        |(name, path): &(String, PathBuf)| (new_name.unwrap_or(name).to_owned(), path.clone());
    let (files, time) = (
        rebuilt.files.iter().map(renamed).collect(),
        rebuilt.entry.time,
    );
    let origin = Origin::Archive(rebuilt.entry);
    match load_all(files, &target.config, if_exists, Some((note, origin))) {
        Ok(0) => {}
        Ok(skipped) if skipped == rebuilt.files.len() => {
            return say("nothing is restored: each database was skipped");
        }
        Ok(_) => {
            return say(&format!(
                "restored to {time}, except for the databases that were skipped"
            ));
        }
        // SQLite has refused a file, and its data can be had in no other way.
        Err(Stop::Failure(error)) if error.kind() == ErrorKind::Store => {
            let (fault, folder) = (error.message(), rebuilt.keep());
            return Err(refused(format!(
                "{fault}; the SQLite files are kept in {}: repair that one, and restore each from there",
                folder.display()
            )));
        }
        Err(stop) => return Err(stop),
    }
    say(&match rebuilt.last_commit {
        Some(last) => format!("restored to {time}; the last commit until then was at {last}"),
        None => format!("restored to {time}"),
    })
}

/// Returns the file for the database `name`.
fn file_of(from: &Path, name: &str) -> Result<PathBuf, Stop> {
    if !from.is_dir() {
        return Ok(from.to_owned());
    }
    let dump = from.join(name);
    let backup = if dump.exists() {
        None
    } else {
        Backup::find(from)?
    };
    let Some(backup) = backup else {
        return Ok(dump);
    };
    if backup.manifest.left_out.iter().any(|one| one == name) {
        return Err(was_damaged(name));
    }
    let entries = &backup.manifest.entries;
    const ALL: &str = "to restore all databases, omit the database name: dqlite://host:port, or the path of a directory";
    let Some(entry) = entries.iter().find(|entry| entry.name == name) else {
        let names: Vec<_> = entries.iter().map(|entry| &*entry.name).collect();
        return Err(refused(format!(
            "the backup has no database {name}, only {}; {ALL}; to load one under another name, give its file or --database",
            names.join(", ")
        )));
    };
    if entries.len() > 1 {
        tell(&format!(
            "quorate: only {name} of the backup's {} databases is loaded; {ALL}",
            entries.len()
        ));
    }
    backup.checked(entry)
}

fn restore_all(
    backup: &Backup,
    config: &Config,
    if_exists: IfExists,
    note: &Unfinished,
) -> Result<(), Stop> {
    let mut files = Vec::new();
    for entry in backup
        .manifest
        .entries
        .iter()
        .filter(|entry| !is_own_database(&entry.name))
    {
        files.push((entry.name.clone(), backup.checked(entry)?));
    }
    let origin = Origin::of_backup(&backup.path)?;
    load_all(files, config, if_exists, Some((note, origin)))?;
    match &backup.manifest.left_out[..] {
        [] => Ok(()),
        names => Err(was_damaged(&names.join(", "))),
    }
}

fn was_damaged(names: &str) -> Stop {
    refused(format!(
        "not restored: {names}, which the backup has left out as damaged; give an older backup, with --database"
    ))
}

/// Loads each file as the database of its name, and returns how many were skipped.
fn load_all(
    mut files: Vec<(String, PathBuf)>,
    config: &Config,
    if_exists: IfExists,
    noted: Option<(&Unfinished, Origin)>,
) -> Result<usize, Stop> {
    // dqlite 1.11 takes a name for an earlier one that begins with it, so the shorter is opened first.
    files.sort_unstable();
    let Some((first, _)) = files.first() else {
        return Err(refused(format!(
            "the backup has no database but {CHECK_DATABASE}"
        )));
    };
    let target = Target::open(config.with_name(first), if_exists, true)?;
    let mut existing = Vec::new();
    for (name, _) in files.iter().filter(|_| if_exists != IfExists::Replace) {
        let is_fit = target.client.can_restore(name);
        if !is_fit.map_err(|error| error.context(format_args!("the database {name}")))? {
            existing.push(name.clone());
        }
    }
    if !existing.is_empty() && if_exists == IfExists::Fail {
        return Err(refused(format!(
            "nothing is restored, because a database is not empty: {}; restore into a new cluster or directory, or skip \
             these databases with --skip-existing, or restore one with --database under a new name, or overwrite them with --replace",
            existing.join(", ")
        )));
    }
    if let Some((note, origin)) = &noted {
        let names = files.iter().map(|(name, _)| name);
        note.begin(
            origin,
            &names
                .filter(|name| !existing.contains(name))
                .collect::<Vec<_>>(),
        )?;
    }
    let moment = match &noted {
        Some((_, Origin::Archive(entry))) => format!(" --at {}", entry.time),
        _ => String::new(),
    };
    let mut damage = None;
    for (name, path) in &files {
        let loaded = match existing.contains(name) {
            true => say(&format!("{name}: skipped")),
            false => target.load(path, name),
        };
        match loaded {
            Ok(()) => (noted.as_ref()).map_or(Ok(()), |(note, _)| note.strike(name))?,
            // The fault is in the file, so the other databases can still be loaded.
            Err(Stop::Failure(error)) if error.kind() == ErrorKind::Store => {
                tell(&format!("quorate: {name} is not restored"));
                damage.get_or_insert(error);
            }
            Err(stop) => {
                let flag = match if_exists {
                    IfExists::Replace => "--replace --database NAME",
                    _ => "--skip-existing",
                };
                tell(&format!(
                    "quorate: the restore stopped at {name}; run it again with {flag}{moment} to resume"
                ));
                return Err(stop);
            }
        }
    }
    damage.map_or(Ok(existing.len()), |error| Err(error.into()))
}

struct Backup {
    path: PathBuf,
    manifest: Manifest,
}

impl Backup {
    /// Returns the backup that `folder` is, or else the last one in it.
    fn find(folder: &Path) -> Result<Option<Backup>, Stop> {
        let read = |path: PathBuf| {
            Ok::<_, Stop>(Manifest::read(&path)?.map(|manifest| Backup { path, manifest }))
        };
        if !folder.is_dir() {
            return Ok(None);
        }
        if let Some(backup) = read(folder.to_owned())? {
            return Ok(Some(backup));
        }
        let mut paths = folder::backups(folder)?.into_iter().map(|(_, path)| path);
        let Some(path) = paths.next() else {
            return Ok(None);
        };
        let lacks = format!(
            "the latest backup, {}, lacks its {}: use another one",
            path.display(),
            manifest::NAME
        );
        let last = read(path)?.ok_or_else(|| refused(lacks))?;
        // An older one that is damaged does not matter.
        let mut older = paths.filter_map(|path| read(path).ok().flatten());
        let mut lineage = Lineage::of(Source::parse(&last.manifest.source));
        if let Some(other) = older.find(|other| !lineage.admits(&other.manifest.source)) {
            let [last, other] = [last, other].map(|one| {
                format!(
                    "{} is the latest backup of {}",
                    one.path.display(),
                    one.manifest.source
                )
            });
            return Err(refused(format!(
                "the backups are from several sources, so specify one of them: {last}, and {other}"
            )));
        }
        tell(&format!("from {}", last.path.display()));
        Ok(Some(last))
    }

    /// Returns the file of a database, unless it has changed.
    fn checked(&self, entry: &Entry) -> Result<PathBuf, Stop> {
        let _bar = progress(&format!("checking {}", entry.name), "{msg} {spinner}");
        let path = self.path.join(file_name(&entry.name));
        match manifest::checksum(&path)?.0 == entry.sha256 {
            true => Ok(path),
            false => Err(refused(format!(
                "{} is damaged or was changed, as its checksum shows: use another backup, or restore from that file \
                 directly to load it anyway",
                path.display()
            ))),
        }
    }
}

struct Target {
    client: ClusterClient,
    warnings: Warnings,
    how: Restoring,
}

impl Target {
    fn open(mut config: Config, if_exists: IfExists, is_backup: bool) -> Result<Target, Stop> {
        let warnings = Warnings::of(&mut config, |_| {});
        let client = ClusterClient::for_data(config)?;
        let replaces = if_exists == IfExists::Replace;
        // Running programs keep the encoding that they know, also from a file of `quorate dump`.
        let how = Restoring {
            replaces,
            is_backup: is_backup || replaces,
        };
        Ok(Target {
            client,
            warnings,
            how,
        })
    }

    fn load(&self, path: &Path, name: &str) -> Result<(), Stop> {
        let bar = progress(
            &format!("loading {name}"),
            "{msg} {wide_bar} {pos}/{len} rows",
        );
        let client = self.client.within(Deadline::NONE);
        let rows = client.restore_as(self.how, path, name, |done, total| {
            bar.set_length(total);
            bar.set_position(done);
        })?;
        bar.finish_and_clear();
        for warning in self.warnings.take() {
            tell(&format!("quorate: warning: {warning}"));
        }
        say(&format!("{name}: {rows} rows"))
    }
}
