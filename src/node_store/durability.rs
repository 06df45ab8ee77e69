//! Syncs files, except those of a throwaway database (`embedded/throwaway.rs`), which nobody reads after a loss of power.

use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// The file that declares a directory to be that of a throwaway database. It contains the path, so that a copy elsewhere
/// is an ordinary one.
pub(crate) const THROWAWAY: &str = "quorate-throwaway";

/// Reports whether a canonical path is the directory of a throwaway database.
pub(crate) fn is_throwaway(directory: &Path) -> bool {
    let name = directory.file_name().unwrap_or_default();
    name.as_bytes().starts_with(THROWAWAY.as_bytes())
        && fs::read(directory.join(THROWAWAY))
            .is_ok_and(|mark| mark == directory.as_os_str().as_bytes())
}

/// Makes a file durable on which the data in `directory` depends.
pub(crate) fn sync_file(file: &File, directory: &Path) -> io::Result<()> {
    match is_throwaway(directory) {
        true => Ok(()),
        false => file.sync_all(),
    }
}

/// Makes the names in a directory durable.
pub(crate) fn sync_directory(directory: &Path) -> io::Result<()> {
    sync_file(&File::open(directory)?, directory)
}

#[cfg(test)]
mod tests {
    use std::os::fd::OwnedFd;

    use super::*;

    #[test]
    fn only_the_directory_that_its_mark_names_is_not_synced() {
        // The sync of a pipe fails.
        let pipe = File::from(OwnedFd::from(io::pipe().unwrap().0));
        let is_synced = |directory: &Path| sync_file(&pipe, directory).is_err();
        let [own, copy] = [(); 2].map(|()| tempfile::TempDir::with_prefix(THROWAWAY).unwrap());
        let (own, copy) = (own.path(), copy.path());
        assert!(is_synced(own));
        for directory in [own, copy] {
            fs::write(directory.join(THROWAWAY), own.as_os_str().as_bytes()).unwrap();
        }
        assert!(!is_synced(own) && is_synced(copy));
    }
}
