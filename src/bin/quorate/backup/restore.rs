//! `quorate restore`: writes the databases of a backup, or one SQLite file, to a dqlite cluster or directory.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use quorate::dqlite::ClusterClient;
use quorate::{Config, Deadline};

use super::manifest::{self, Entry, Manifest, file_name};
use super::place::{Place, dqlite_config, refused, two_arguments};
use super::{folder, progress};
use crate::common::{CHECK_DATABASE, Stop, Warnings, say, tell};

const DESCRIPTION: &str = "\
Restores all databases of a backup into TARGET. TARGET is a cluster, such as
dqlite://host:port, or the path of a new or existing data directory. FROM is a
folder created by quorate backup, or its parent folder, in which case the latest
backup is used. Nothing is written unless all files match their checksums and
all these databases are new or empty in TARGET.

If TARGET names a database, such as dqlite://host:port/main, only that database
is restored. FROM can then also be any SQLite file, or a folder in which quorate
dump has written the file main. Other programs may write to the file during the
restore: the copy is a consistent snapshot.

Each database is restored completely or not at all.";

const ONLY_DQLITE: &str = "restore writes only to dqlite databases; use quorate sql URL -f FILE for a file of statements, and \
     quorate sql URL '.import FILE TABLE' for a CSV file";

/// Load a backup or an SQLite file into new dqlite databases
#[derive(Args)]
#[command(override_usage = "quorate restore FROM TARGET [OPTIONS]", before_help = DESCRIPTION)]
pub(crate) struct Options {
    #[arg(hide = true, value_hint = ValueHint::AnyPath)]
    places: Vec<OsString>,
    /// Skip databases that are not empty in TARGET and restore the others; use this to resume an interrupted restore
    #[arg(long)]
    skip_existing: bool,
}

pub(crate) fn run(options: Options) -> Result<(), Stop> {
    let [from, url] = two_arguments(options.places)?;
    let from = Path::new(&from);
    let target = Place::parse(&url, ONLY_DQLITE)?;
    if !target.has_name
        && let Some(backup) = Backup::find(from)?
    {
        return restore_all(&backup, target.config, options.skip_existing);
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
    let target = Target::open(config)?;
    match options.skip_existing && !target.client.can_restore(&name)? {
        true => say(&format!("{name}: skipped")),
        false => target.load(&path, &name),
    }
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
    let entries = &backup.manifest.entries;
    const ALL: &str = "to restore all databases, omit the database name: dqlite://host:port, or the path of a directory";
    let Some(entry) = entries.iter().find(|entry| entry.name == name) else {
        let names: Vec<_> = entries.iter().map(|entry| &*entry.name).collect();
        return Err(refused(format!(
            "the backup has no database {name}, only {}; {ALL}; to load one under another name, give its file",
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

fn restore_all(backup: &Backup, config: Config, skips_existing: bool) -> Result<(), Stop> {
    let mut files = Vec::new();
    // The database of `quorate check` has nothing to keep, and may be in the target already.
    for entry in backup
        .manifest
        .entries
        .iter()
        .filter(|entry| entry.name != CHECK_DATABASE)
    {
        files.push((&*entry.name, backup.checked(entry)?));
    }
    // dqlite 1.11 takes a name for an earlier one that begins with it, so the shorter is opened first.
    files.sort_unstable();
    let Some((first, _)) = files.first() else {
        return Err(refused(format!(
            "the backup has no database but {CHECK_DATABASE}"
        )));
    };
    let target = Target::open(config.with_name(first))?;
    let mut existing = Vec::new();
    for (name, _) in &files {
        let is_fit = target.client.can_restore(name);
        if !is_fit.map_err(|error| error.context(format_args!("the database {name}")))? {
            existing.push(*name);
        }
    }
    if !existing.is_empty() && !skips_existing {
        return Err(refused(format!(
            "nothing is restored, because a database is not empty: {}; restore into a new cluster or directory, or skip \
             these databases with --skip-existing",
            existing.join(", ")
        )));
    }
    for (name, path) in &files {
        match existing.contains(name) {
            true => say(&format!("{name}: skipped"))?,
            false => target.load(path, name).inspect_err(|_| {
                tell(&format!(
                    "quorate: the restore stopped at {name}; run it again with --skip-existing to resume"
                ));
            })?,
        }
    }
    Ok(())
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
        if let Some(other) = older.find(|other| other.manifest.source != last.manifest.source) {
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
}

impl Target {
    fn open(mut config: Config) -> Result<Target, Stop> {
        let warnings = Warnings::of(&mut config, |_| {});
        let client = ClusterClient::with_config(config)?;
        Ok(Target { client, warnings })
    }

    fn load(&self, path: &Path, name: &str) -> Result<(), Stop> {
        let bar = progress(
            &format!("loading {name}"),
            "{msg} {wide_bar} {pos}/{len} rows",
        );
        let client = self.client.within(Deadline::NONE);
        let rows = client.restore(path, name, |done, total| {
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
