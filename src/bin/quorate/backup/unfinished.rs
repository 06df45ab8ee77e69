//! Keeps the databases of a restore at one moment, although "the latest" is another when it is continued.
//!
//! A restore of several databases notes in its target what it has yet to load, and from where. So the note survives whatever the
//! loaded databases survive, and is found from any machine.

use std::cell::{Cell, OnceCell};
use std::fmt;
use std::path::{Path, PathBuf};

use quorate::dqlite::ClusterClient;
use quorate::dqlite::node::check_directory;
use quorate::{Config, ErrorKind, Outcome, Pool, Transaction, TransactionMode};

use super::place::refused;
use super::restore::IfExists;
use super::{folder, manifest};
use crate::archive::plan::{Entry, Moment};
use crate::archive::store::Store;
use crate::archive::time::Time;
use crate::common::{RESTORE_DATABASE, Stop, tell};

/// `has_begun` is set once another database of the same origin is loaded.
const TABLE: &str = "CREATE TABLE IF NOT EXISTS pending (name TEXT PRIMARY KEY, origin TEXT, has_begun INTEGER, replaces INTEGER)";
const TABLES: &str = "SELECT count(*) FROM sqlite_master";

/// The columns of [`TABLE`].
type Row = (String, String, i64, i64);

/// Returns what a restore has yet to load, if anything, and how it is continued.
pub(crate) fn describe(config: &Config) -> Result<Option<(String, String)>, Stop> {
    let rows = Unfinished::new(config, None, IfExists::Skip).rows()?;
    let names: Vec<_> = rows.iter().map(|(name, ..)| name.as_str()).collect();
    Ok(rows.first().map(|(_, origin, _, replaces)| {
        let origin = Origin::decode(origin).map_or_else(|| origin.clone(), |one| one.to_string());
        let flag = if *replaces == 0 {
            "--skip-existing"
        } else {
            "--replace"
        };
        (
            format!("a restore has yet to load {}", names.join(", ")),
            format!("unless it is still running, restore again from {origin} with {flag}"),
        )
    }))
}

pub(super) enum Origin {
    Archive(Entry),
    /// The checksum of its manifest, and its folder.
    Backup(String, String),
}

impl Origin {
    pub(super) fn of_backup(path: &Path) -> Result<Origin, Stop> {
        let (sum, _) = manifest::checksum(&path.join(manifest::NAME))?;
        Ok(Origin::Backup(sum, path.display().to_string()))
    }

    fn encode(&self) -> String {
        match self {
            Origin::Archive(entry) => format!("{} {} {}", entry.time, entry.timeline, entry.index),
            Origin::Backup(sum, path) => format!("backup {sum} {path}"),
        }
    }

    fn decode(text: &str) -> Option<Origin> {
        match text.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["backup", sum, path] => Some(Origin::Backup(sum.into(), path.into())),
            [time, timeline, index] => Some(Origin::Archive(Entry {
                timeline: timeline.parse().ok()?,
                index: index.parse().ok()?,
                time: Time::of_compact(time)?,
            })),
            _ => None,
        }
    }

    fn is_same(&self, other: &Origin) -> bool {
        match (self, other) {
            (Origin::Archive(one), Origin::Archive(other)) => {
                one.time == other.time || (one.timeline, one.index) == (other.timeline, other.index)
            }
            (Origin::Backup(one, _), Origin::Backup(other, _)) => one == other,
            _ => false,
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Archive(entry) => write!(f, "an archive --at {}", entry.time),
            Origin::Backup(_, path) => f.write_str(path),
        }
    }
}

pub(super) struct Unfinished {
    config: Config,
    /// The one database that this run loads.
    only: Option<String>,
    if_exists: IfExists,
    pool: OnceCell<Pool>,
    has_rows: Cell<bool>,
    /// The databases that an interrupted restore has left out, and that this run may load.
    pending: Vec<(String, Origin)>,
}

impl Unfinished {
    pub(super) fn new(config: &Config, only: Option<&str>, if_exists: IfExists) -> Unfinished {
        Unfinished {
            config: config.with_name(RESTORE_DATABASE),
            only: only.map(str::to_owned),
            if_exists,
            pool: OnceCell::new(),
            has_rows: Cell::new(false),
            pending: Vec::new(),
        }
    }

    /// Returns `None` if the certificate has no right to the note's database.
    fn with<T>(&self, work: impl FnOnce(&Pool) -> quorate::Result<T>) -> Result<Option<T>, Stop> {
        let open = || {
            let mut config = self.config.clone();
            config.set("exactly_once", "false")?;
            Pool::with_config(config).map(|pool| self.pool.get_or_init(|| pool))
        };
        match self.pool.get().map_or_else(open, Ok).and_then(work) {
            Err(error) if error.kind() == ErrorKind::Authentication => Ok(None),
            done => Ok(Some(done?)),
        }
    }

    fn rows(&self) -> Result<Vec<Row>, Stop> {
        let directory = self.config.directory();
        if directory.is_some_and(|path| check_directory(path).is_err()) {
            return Ok(Vec::new());
        }
        let rows = self.with(|pool| match pool.query_row(TABLES, ())? {
            (0_i64,) => Ok(Vec::new()),
            _ => pool
                .query("SELECT * FROM pending ORDER BY name", ())?
                .typed()
                .collect(),
        })?;
        Ok(rows.unwrap_or_default())
    }

    /// Refuses a replacement at a time such as "10m ago" while another is unfinished: its command now means a later moment.
    pub(super) fn check_relative(&self, time: Time, store: &Store) -> Result<(), Stop> {
        for (name, origin, ..) in self.rows()? {
            if let Some(Origin::Archive(entry)) = Origin::decode(&origin)
                && self.only.as_ref().is_none_or(|only| *only == name)
                && store.timelines.iter().any(|one| one.has_id(entry.timeline))
            {
                return Err(refused(format!(
                    "nothing is restored: an interrupted restore has yet to load {name}, and a relative time moves with the \
                     clock; continue it with --at {}, or choose another moment, such as --at {time}",
                    entry.time
                )));
            }
        }
        // There is no note of a single database, nor before the files are rebuilt.
        tell(&format!(
            "if this is interrupted, repeat it with --at {time}"
        ));
        Ok(())
    }

    fn read(&mut self) -> Result<(), Stop> {
        // Any other run loads all its databases, or none.
        if self.only.is_none() && self.if_exists != IfExists::Skip {
            return Ok(());
        }
        let (rows, mut begun) = (self.rows()?, Vec::new());
        self.has_rows.set(!rows.is_empty());
        for (name, origin, has_begun, replaces) in &rows {
            if *replaces != 0
                && self.if_exists == IfExists::Skip
                && self.only.as_ref().is_none_or(|only| only == name)
            {
                return Err(refused(format!(
                    "nothing is restored: an interrupted restore has yet to replace {name}; run it again with --replace"
                )));
            }
            // The first may have been loaded just before the interruption.
            if *has_begun != 0
                || !ClusterClient::with_config(self.config.clone())?.can_restore(name)?
            {
                begun.push(origin);
            }
        }
        for (name, origin, ..) in &rows {
            if begun.contains(&origin) && self.only.as_ref().is_none_or(|only| only == name) {
                self.pending
                    .extend(Origin::decode(origin).map(|origin| (name.clone(), origin)));
            }
        }
        Ok(())
    }

    /// Returns the moment of an archive to restore: the chosen one, or that of the interrupted restore, or the last.
    pub(super) fn moment(&mut self, chosen: Option<Moment>, store: &Store) -> Result<Moment, Stop> {
        self.read()?;
        for (_, origin) in self.pending.iter().filter(|_| chosen.is_none()) {
            if let Origin::Archive(entry) = origin
                && store
                    .timelines
                    .iter()
                    .rev()
                    .any(|one| one.has_id(entry.timeline))
            {
                self.continue_from(origin)?;
                return Ok(Moment::Same(*entry));
            }
        }
        Ok(chosen.unwrap_or(Moment::Last))
    }

    /// Returns the backup of the interrupted restore if it is in the folder `from`, and else `from`.
    pub(super) fn backup(&mut self, from: &Path) -> Result<PathBuf, Stop> {
        if !from.is_dir() {
            return Ok(from.to_owned());
        }
        let mut backups: Vec<_> = folder::backups(from)?
            .into_iter()
            .map(|(_, path)| path)
            .collect();
        backups.push(from.to_owned());
        let origins: Vec<_> = backups
            .iter()
            .filter_map(|path| Some((path, Origin::of_backup(path).ok()?)))
            .collect();
        if let Some((_, latest)) = origins.first() {
            self.read()?;
            for (path, origin) in origins.iter().filter(|(_, origin)| !origin.is_same(latest)) {
                if self.pending.iter().any(|(_, other)| other.is_same(origin)) {
                    self.continue_from(origin)?;
                    return Ok(path.into());
                }
            }
            self.check(latest, &Vec::from_iter(&self.only))?;
        }
        Ok(from.to_owned())
    }

    /// The note may be of a restore that was given up long ago, so it never chooses what overwrites data.
    fn continue_from(&self, origin: &Origin) -> Result<(), Stop> {
        if self.if_exists == IfExists::Replace {
            return Err(refused(format!(
                "nothing is restored, since an interrupted restore has loaded other databases from {origin}: name that moment \
                 or another, or replace all databases"
            )));
        }
        tell(&format!("continuing the interrupted restore of {origin}"));
        Ok(())
    }

    /// Refuses to continue at another moment. One database that is asked for by itself gets a warning.
    fn check(&self, origin: &Origin, names: &[&String]) -> Result<(), Stop> {
        let mut pending = self.pending.iter();
        let Some((name, other)) =
            pending.find(|(name, other)| names.contains(&name) && !other.is_same(origin))
        else {
            return Ok(());
        };
        let fault = format!(
            "{name} is of another moment than the databases that an interrupted restore has loaded from {other}"
        );
        if self.if_exists == IfExists::Skip {
            return Err(refused(format!(
                "nothing is restored: {fault}; continue from that, or restore into a new cluster or directory"
            )));
        }
        tell(&format!("quorate: warning: {fault}"));
        Ok(())
    }

    /// Notes the databases that are about to be loaded.
    pub(super) fn begin(&self, origin: &Origin, names: &[&String]) -> Result<(), Stop> {
        self.check(origin, names)?;
        if names.len() < 2 {
            return Ok(());
        }
        let has_begun = i64::from(self.pending.iter().any(|(_, other)| other.is_same(origin)));
        let replaces = i64::from(self.if_exists == IfExists::Replace);
        let is_noted = self.write(|transaction| {
            transaction.exec(TABLE, ())?;
            let add = |name: &&String| {
                transaction
                    .exec(
                        "REPLACE INTO pending VALUES (?, ?, ?, ?)",
                        (name.as_str(), origin.encode(), has_begun, replaces),
                    )
                    .map(drop)
            };
            names.iter().try_for_each(add)
        })?;
        self.has_rows.set(is_noted);
        if !is_noted {
            tell(&format!(
                "quorate: warning: this certificate may not write to {RESTORE_DATABASE}; after an interruption, continue from {origin}"
            ));
        }
        Ok(())
    }

    /// Strikes a database that the target has now, and deletes the note with the last.
    pub(super) fn strike(&self, name: &str) -> Result<(), Stop> {
        if !self.has_rows.get() {
            return Ok(());
        }
        self.write(|transaction| {
            transaction.exec(TABLE, ())?;
            transaction.exec("UPDATE pending SET has_begun = 1 WHERE NOT has_begun AND origin = (SELECT origin FROM pending WHERE name = ?)", [name])?;
            transaction.exec("DELETE FROM pending WHERE name = ?", [name])?;
            let (rows,): (i64,) = transaction.query_row("SELECT count(*) FROM pending", ())?;
            self.has_rows.set(rows > 0);
            match rows {
                0 => transaction.exec("DROP TABLE pending", ()).map(drop),
                _ => Ok(()),
            }
        })?;
        if !self.has_rows.get() {
            // Another restore may have begun. Older versions of dqlite ignore the pragma, and keep an empty database.
            self.write(|transaction| match transaction.query_row(TABLES, ())? {
                (0_i64,) => transaction.exec("PRAGMA delete_database", ()).map(drop),
                _ => Ok(()),
            })?;
        }
        Ok(())
    }

    /// Runs a transaction that may be repeated, as after a failover. Reports whether it was allowed.
    fn write(
        &self,
        work: impl Fn(&mut Transaction<'_>) -> quorate::Result<()>,
    ) -> Result<bool, Stop> {
        let run = |pool: &Pool| match pool.transaction(TransactionMode::Immediate, &work) {
            Err(error) if error.outcome() == Outcome::Unknown => {
                pool.transaction(TransactionMode::Immediate, &work)
            }
            done => done,
        };
        Ok(self.with(run)?.is_some())
    }
}
