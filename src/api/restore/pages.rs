//! The pages of the SQLite file of a restore.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rusqlite::Connection as Sqlite;
use rusqlite::backup::{Backup, StepResult};

use crate::api::restore::source::Source;
use crate::dqlite::copies::integrity::broken;
use crate::dqlite::copies::load::{PAGE_SIZE, Page};
use crate::error::{Error, ErrorKind, Result};

pub(super) const UTF_8: &str = "UTF-8";

/// It must be kept for as long as its source is read: closing a file drops the locks that SQLite has on it.
pub(super) struct Pages {
    file: File,
    path: PathBuf,
    pub(super) count: u32,
}

impl Pages {
    /// Returns the pages of the source, if they have dqlite's size.
    pub(super) fn of(source: &Source) -> Result<Option<Pages>> {
        let Some(path) = source.database.path().filter(|path| !path.is_empty()) else {
            return Ok(None);
        };
        if source.setting("page_count")? == 0 || source.setting("page_size")? != PAGE_SIZE as i64 {
            return Ok(None);
        }
        // A transaction that has begun without a write-ahead log keeps checkpoints from changing the file.
        let has_log = match fs::metadata(format!("{path}-wal")) {
            Ok(log) => log.len() > 0,
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        };
        if has_log {
            return Pages::of_copy(source).map(Some);
        }
        let (path, count) = (PathBuf::from(path), source.setting("page_count")? as u32);
        let file = File::open(&path).map_err(|error| failed(&path, error))?;
        Ok(Some(Pages { file, path, count }))
    }

    fn of_copy(source: &Source) -> Result<Pages> {
        let path = std::env::temp_dir().join(format!("quorate-restore-{:016x}", fastrand::u64(..)));
        let mut options = File::options();
        options.read(true).write(true).create_new(true).mode(0o600);
        let file = options.open(&path).map_err(|error| failed(&path, error))?;
        let write = || {
            let mut copy = Sqlite::open(&path)?;
            copy.execute_batch("PRAGMA synchronous = OFF")?;
            if Backup::new(&source.database, &mut copy)?.step(-1)? != StepResult::Done {
                return Err(rusqlite::Error::SqliteFailure(
                    rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_BUSY),
                    None,
                ));
            }
            copy.execute_batch("SELECT 1 FROM sqlite_master; PRAGMA journal_mode = DELETE")?;
            copy.query_row("PRAGMA page_count", (), |row| row.get(0))
        };
        let count = write().map_err(|error| {
            broken(&path, error)
                .context("cannot make a temporary copy; set TMPDIR to use another directory")
        });
        fs::remove_file(&path).map_err(|error| failed(&path, error))?;
        Ok(Pages {
            file,
            path,
            count: count?,
        })
    }

    /// Returns the encoding of their texts as `PRAGMA encoding` names it, unless they have reserved bytes, which dqlite cannot use.
    pub(super) fn encoding(&self) -> Result<Option<&'static str>> {
        let header = self.read(1)?;
        Ok(match (header[20], &header[56..60]) {
            // A database gets its encoding with its first table.
            (0, [0, 0, 0, 0 | 1]) => Some(UTF_8),
            (0, [0, 0, 0, 2]) => Some("UTF-16le"),
            (0, [0, 0, 0, 3]) => Some("UTF-16be"),
            _ => None,
        })
    }

    pub(super) fn read(&self, number: u32) -> Result<Page> {
        let mut page = [0; PAGE_SIZE];
        let read = self
            .file
            .read_exact_at(&mut page, u64::from(number - 1) * PAGE_SIZE as u64);
        read.map(|()| page)
            .map_err(|error| match error.kind() {
                io::ErrorKind::UnexpectedEof => io::Error::other(format!(
                    "the file ends within page {number}: use a complete copy"
                )),
                _ => error,
            })
            .map_err(|error| failed(&self.path, error))
    }
}

fn failed(path: &Path, error: io::Error) -> Error {
    Error::new(ErrorKind::Store, format!("{}: {error}", path.display())).with_source(error)
}
