//! Notices that one copy of a directory was copied over another, as when a backup is put back or a project's folder is deployed again.
//! Their logs would mix. Each start renames an empty file, so such a directory has two of them.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use crate::embedded::node::directory::stand_in::rand_suffix;
use crate::error::{Error, ErrorKind, Result};

/// A random number follows.
const NAME: &str = "quorate-start-";

/// The file of the last start.
pub(crate) struct LastStart<'a> {
    directory: &'a Path,
    file: Option<PathBuf>,
}

fn unusable(directory: &Path) -> impl Fn(io::Error) -> Error {
    move |error| {
        let message = format!("cannot use the directory {}: {error}", directory.display());
        Error::new(ErrorKind::Node, message).with_source(error)
    }
}

impl LastStart<'_> {
    /// Fails if the directory has several.
    pub(crate) fn find(directory: &Path) -> Result<LastStart<'_>> {
        let find = || -> io::Result<_> {
            let names = fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name()));
            let mut names = names.collect::<io::Result<Vec<_>>>()?;
            names.retain(|name| name.as_encoded_bytes().starts_with(NAME.as_bytes()));
            match &names[..] {
                [] | [_] => Ok(names.first().map(|name| directory.join(name))),
                _ => Err(io::Error::other(format!(
                    "it has files of several copies, whose logs would mix. Delete the directory, and copy it again. If you have \
                     nothing else, delete its files {NAME}*: it may then open, but lack writes or have those of both"
                ))),
            }
        };
        let file = find().map_err(unusable(directory))?;
        Ok(LastStart { directory, file })
    }

    /// The caller has had the lock of the directory since it found this.
    pub(crate) fn renew(self) -> Result<()> {
        let next = self.directory.join(format!("{NAME}{:08x}", rand_suffix()));
        let renewed = match self.file {
            Some(last) => fs::rename(last, next),
            None => File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(next)
                .map(drop),
        };
        renewed.map_err(unusable(self.directory))
    }
}
