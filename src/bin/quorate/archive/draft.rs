//! A file of an archive that has no name yet. It gets one when all of it is on disk.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use quorate::dqlite::copies::archive::{Reader, Trailer, Writer};

use super::layout::Name;
use crate::backup::folder::{create_durably, sync};
use crate::backup::place::cannot;
use crate::common::Stop;

pub(super) struct Draft {
    /// `None` once it is finished.
    writer: Option<Writer>,
    path: Temporary,
}

pub(super) struct Temporary(pub(super) PathBuf);

impl Drop for Temporary {
    fn drop(&mut self) {
        // It is gone if it has got its name. What an error leaves, the next draft replaces.
        let _ = fs::remove_file(&self.0);
    }
}

impl Draft {
    pub(super) fn new(timeline: &Path, kind: &str) -> Result<Draft, Stop> {
        Draft::at(&timeline.with_file_name(format!(".quorate-archive.{kind}.partial")))
    }

    pub(super) fn at(path: &Path) -> Result<Draft, Stop> {
        // After a power cut, this may be a second name of a file of the archive.
        drop(Temporary(path.to_owned()));
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path);
        Ok(Draft {
            writer: Some(Writer::new(file.map_err(cannot("create", path))?)),
            path: Temporary(path.to_owned()),
        })
    }

    fn write(&mut self, write: impl FnOnce(&mut Writer) -> io::Result<()>) -> Result<(), Stop> {
        write(self.writer.as_mut().expect("BUG: the file is finished"))
            .map_err(|error| cannot("write", &self.path.0)(error))
    }

    /// `start` is the index and the size of a commit that begins with these bytes.
    pub(super) fn add(&mut self, start: Option<(u64, u64)>, bytes: &[u8]) -> Result<(), Stop> {
        self.write(|writer| {
            start.map_or(Ok(()), |(index, size)| writer.begin(index, size))?;
            writer.add(bytes)
        })
    }

    pub(super) fn append(&mut self, file: Reader) -> Result<(), Stop> {
        self.write(|writer| writer.append(file))
    }

    /// Puts the file on disk, and returns its size.
    pub(super) fn finish(&mut self, name: &Name, trailer: &Trailer) -> Result<u64, Stop> {
        let trailer = Trailer {
            name: name.to_string(),
            ..trailer.clone()
        };
        let writer = self.writer.take().expect("BUG: the file is finished");
        writer
            .finish(&trailer)
            .map_err(cannot("write", &self.path.0))
    }

    /// Gives a finished file its name.
    pub(super) fn publish(self, timeline: &Path, name: &Name) -> Result<(), Stop> {
        let (folder, path) = (name.folder(timeline), name.path(timeline));
        create_durably(&folder)?;
        let named = fs::rename(&self.path.0, &path).and_then(|()| sync(&folder));
        named.map_err(cannot("write", &path))
    }
}
