//! SQLite files that are written page by page, in any order.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::dqlite::copies::pages::{HEADER, invalid, page_count_in, page_size_in};
use crate::dqlite::copies::parts::Change;
use crate::error::{Error, ErrorKind, Result};

/// The place of the two bytes in the header that are 2 for a database with a write-ahead log, and 1 for one without.
const JOURNAL_MODE: u64 = 18;
const MISSING: &str = "the node is missing pages of the database";

pub(crate) struct Image {
    path: PathBuf,
    file: File,
}

impl Image {
    /// Creates a file that only its owner can read. Fails if it exists.
    pub(crate) fn create(path: &Path) -> Result<Image> {
        Image::open_file(path, true)
    }

    fn open_file(path: &Path, is_new: bool) -> Result<Image> {
        let mut options = File::options();
        options
            .read(true)
            .write(true)
            .create_new(is_new)
            .mode(0o600);
        let file = options.open(path).map_err(|error| failed(path, error))?;
        let path = path.to_owned();
        Ok(Image { path, file })
    }

    /// Writes the page `number`, which is not 0.
    pub(crate) fn put(&self, number: u32, page: &[u8]) -> Result<()> {
        let offset = u64::from(number.saturating_sub(1)) * page.len() as u64;
        let written = self.file.write_all_at(page, offset);
        written.map_err(|error| failed(&self.path, error))
    }

    /// Returns the size of the file, and that of the database by its header. That is `None` if the database is deleted or has no page.
    fn sizes(&self) -> io::Result<(u64, Option<u64>)> {
        let written = self.file.metadata()?.len();
        let mut header = [0; HEADER];
        if written > 0 {
            self.file.read_exact_at(&mut header, 0)?;
        }
        let size = match page_count_in(&header) {
            0 if written == 0 || header.starts_with(b"SQLite format 3\0") => None,
            count => Some(u64::from(count) * page_size_in(&header)? as u64),
        };
        Ok((written, size))
    }

    fn change(&self, change: Change<'_>) -> Result<()> {
        let resize = |(written, size): (u64, Option<u64>)| match size {
            Some(size) if size > written && change == Change::Begin => Err(invalid(MISSING)),
            size => self.file.set_len(size.unwrap_or(0)),
        };
        match change {
            Change::Page(number, page) => self.put(number, page),
            _ => (self.sizes().and_then(resize)).map_err(|error| failed(&self.path, error)),
        }
    }

    /// Cuts off the pages that the database has given up, and makes it one that needs no other file, and so can be read on
    /// read-only media. Returns false, and removes the file, if the database is deleted or has no page.
    pub(crate) fn finish(self) -> Result<bool> {
        let finish = || {
            let (written, Some(size)) = self.sizes()? else {
                return Ok(false);
            };
            if size > written || size == 0 {
                return Err(invalid(MISSING));
            }
            self.file.set_len(size)?;
            self.file.write_all_at(&[1, 1], JOURNAL_MODE)?;
            self.file.sync_all().map(|()| true)
        };
        match finish().map_err(|error| failed(&self.path, error))? {
            true => Ok(true),
            false => self.remove().map(|()| false),
        }
    }

    pub(crate) fn remove(self) -> Result<()> {
        fs::remove_file(&self.path).map_err(|error| failed(&self.path, error))
    }
}

/// The files of several databases. Only one is open at a time, however many there are.
pub struct Images<'a> {
    path_of: &'a dyn Fn(&str) -> Option<PathBuf>,
    paths: BTreeMap<String, PathBuf>,
    current: Option<(Vec<u8>, Option<Image>)>,
}

impl<'a> Images<'a> {
    /// `path_of` returns the new file for a database, or `None` to leave it out.
    pub fn new(path_of: &'a dyn Fn(&str) -> Option<PathBuf>) -> Self {
        Images {
            path_of,
            paths: BTreeMap::new(),
            current: None,
        }
    }

    /// Changes the file of the database `name`. Returns false if that is left out.
    pub fn change(&mut self, name: &[u8], change: Change<'_>) -> Result<bool> {
        if self.current.as_ref().is_none_or(|(open, _)| open != name) {
            self.current = Some((name.to_vec(), self.open(name)?));
        }
        match &self.current {
            Some((_, Some(image))) => image.change(change).map(|()| true),
            _ => Ok(false),
        }
    }

    fn open(&mut self, name: &[u8]) -> Result<Option<Image>> {
        let text = String::from_utf8_lossy(name).into_owned();
        let Some(path) = (self.path_of)(&text) else {
            return Ok(None);
        };
        if text.as_bytes() != name {
            let message = format!(
                "the name of the database {text} is not UTF-8: name the others with --database"
            );
            return Err(Error::new(ErrorKind::Unsupported, message));
        }
        Image::open_file(&path, self.paths.insert(text, path.clone()).is_none()).map(Some)
    }

    /// Completes the files, and returns the names of the databases that are not deleted, in order.
    pub fn finish(self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for (name, path) in self.paths {
            if Image::open_file(&path, false)?.finish()? {
                names.push(name);
            }
        }
        Ok(names)
    }
}

fn failed(path: &Path, error: io::Error) -> Error {
    let message = format!("cannot write {}: {error}", path.display());
    Error::new(ErrorKind::Store, message).with_source(error)
}
