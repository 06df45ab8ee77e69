//! The small file that stands for a data directory beside it, since programs for SQLite take their database for a file.
//!
//! Nothing tells a deletion from a move to another file system, so no directory is ever deleted. A copy of the file has none of the
//! data, and must not pass for a backup. So the directory has a record of where its file is, and both have a generation, which rises
//! before a program writes, each second while it does so through the VFS, and after it:
//!
//! | the file that is opened | it is |
//! | --- | --- |
//! | has an earlier generation than the record | a copy from before later writes |
//! | is another one than that of the record, which still exists | a copy |
//! | is another one, and that of the record is gone | moved, and the record follows it, unless [`rival`] finds a further one |

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read, Seek};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};

use crate::embedded::node::directory::check_not_nested;
use crate::error::{Error, ErrorKind, Result};
use crate::net::deadline::Deadline;
use crate::node_store::durability::sync_directory;

const HEAD: &str = "quorate: this file is no backup; the data is in the directory";
const RECORD: &str = "quorate-file";
const RECORD_HEAD: &str = "quorate: this directory has the data of the file";
/// It follows the file's name in that of its directory.
const MARK: &str = "-dqlite-";
/// The size of an SQLite file is a multiple of this, and ours never is. Closing one of those would end the process's locks on it.
const SECTOR: u64 = 512;
const LARGEST: u64 = 8192;
/// An owner of a lock only writes and syncs a few bytes.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// What the file says of its directory, or the record of its file.
struct Note {
    generation: u64,
    other: PathBuf,
}

impl Note {
    fn parse(text: &str, head: &str) -> Option<Note> {
        let rest = text.trim_start_matches('\u{feff}').strip_prefix(head)?;
        let (other, generation) = rest.trim().rsplit_once("\ngeneration ")?;
        Some(Note {
            generation: generation.parse().ok()?,
            other: other.trim_end_matches('\r').into(),
        })
    }

    fn read(mut file: &File, head: &str) -> io::Result<Option<Note>> {
        let mut bytes = Vec::new();
        file.rewind()?;
        file.take(LARGEST).read_to_end(&mut bytes)?;
        Ok(Note::parse(&String::from_utf8_lossy(&bytes), head))
    }

    /// The text is never shorter than the one before it, so that one write replaces that.
    fn write(&self, file: &File, head: &str) -> io::Result<()> {
        let (other, generation) = (self.other.display(), self.generation);
        let mut text = format!("{head}\n{other}\ngeneration {generation:020}\n").into_bytes();
        text.resize(text.len().max(file.metadata()?.len() as usize), b'\n');
        if (text.len() as u64).is_multiple_of(SECTOR) {
            text.push(b'\n');
        }
        file.write_all_at(&text, 0)
    }
}

/// A forked child shares the lock of an open file, so closing that would not release it.
struct Locked(File);

impl Locked {
    fn open(path: &Path) -> io::Result<Locked> {
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create(true).open(path)?;
        let limit = Deadline::after(LOCK_TIMEOUT);
        loop {
            match flock(&file, FlockOperation::NonBlockingLockExclusive) {
                Err(rustix::io::Errno::WOULDBLOCK) if !limit.has_passed() => {
                    std::thread::sleep(Duration::from_micros(200));
                }
                locked => return Ok(locked.map(|()| Locked(file))?),
            }
        }
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        // It fails only for a descriptor that is closed, which has no lock.
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

fn note_of(path: &Path) -> io::Result<Option<Note>> {
    let is_small = |size: u64| size < LARGEST && !size.is_multiple_of(SECTOR);
    if !fs::metadata(path).is_ok_and(|file| file.is_file() && is_small(file.len())) {
        return Ok(None);
    }
    let has_mark = |note: &Note| {
        (note.other.file_name()).is_some_and(|name| name.to_string_lossy().contains(MARK))
    };
    Ok(Note::read(&File::open(path)?, HEAD)?.filter(has_mark))
}

/// The two may have been moved or copied together. `file` has no symbolic links.
fn locate(file: &Path, note: &Note) -> PathBuf {
    let beside = file.with_file_name(note.other.file_name().unwrap_or_default());
    match beside.is_dir() {
        true => beside,
        false => note.other.clone(),
    }
}

fn are_one(one: &Path, other: &Path) -> bool {
    let identity = |path| fs::metadata(path).map(|file| (file.dev(), file.ino())).ok();
    identity(one).is_some_and(|found| Some(found) == identity(other))
}

/// Returns the note of `file` if that stands for `directory`.
fn note_for(file: &Path, directory: &Path) -> io::Result<Option<Note>> {
    Ok(note_of(file)?.filter(|note| are_one(&locate(file, note), directory)))
}

fn unusable(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| {
        let message = format!("cannot use the database {}: {error}", path.display());
        Error::new(ErrorKind::Node, message).with_source(error)
    }
}

/// Reports whether the path is a file that stands for a data directory.
pub fn is_stand_in(path: &Path) -> bool {
    note_of(path).is_ok_and(|note| note.is_some())
}

/// Returns the data directory for which a database file stands, as `quorate.sqlite3` and the VFS make it. Returns any other path as
/// it is.
///
/// # Errors
///
/// [`ErrorKind::Node`] if the directory is gone, or the file is only a copy of the one that stands for it.
pub fn directory_of(path: impl AsRef<Path>) -> Result<PathBuf> {
    let (path, unusable) = (path.as_ref(), unusable(path.as_ref()));
    let Some(note) = note_of(path).map_err(&unusable)? else {
        return Ok(path.to_owned());
    };
    let file = fs::canonicalize(path).map_err(&unusable)?;
    let directory = locate(&file, &note);
    let refusal = match directory.is_dir() {
        true => follow(&file, &directory).map_err(unusable)?,
        false => Some(format!(
            "stands for the directory {}, which is gone: put that beside it, or delete the file to begin anew",
            directory.display()
        )),
    };
    // The file of a folder that was copied still names the original's directory.
    if refusal.is_none() && note.other != directory {
        outdate_copies(&directory)?;
    }
    refusal.map_or(Ok(directory), |refusal| {
        Err(Error::new(
            ErrorKind::Node,
            format!("{} {refusal}", path.display()),
        ))
    })
}

/// Records where the file is, or returns why it is not that of the directory.
fn follow(file: &Path, directory: &Path) -> io::Result<Option<String>> {
    let path = directory.join(RECORD);
    let read = |record: &File| -> io::Result<_> {
        // The record is written last, so it is read first.
        let known = Note::read(record, RECORD_HEAD)?;
        Ok((known, note_of(file)?.map_or(0, |note| note.generation)))
    };
    // Usually nothing has changed, and the directory may be read-only.
    if let Ok((Some(known), generation)) = File::open(&path).and_then(|record| read(&record))
        && known.other == file
        && known.generation <= generation
    {
        return Ok(None);
    }
    let record = Locked::open(&path)?;
    let (known, generation) = read(&record.0)?;
    let cure = "and has none of the data. Copy a database with `quorate backup` or VACUUM INTO";
    if let Some(known) = known {
        if !are_one(&known.other, file) && note_for(&known.other, directory)?.is_some() {
            let original = known.other.display();
            return Ok(Some(format!("is a copy of the file {original}, {cure}")));
        }
        if generation < known.generation {
            return Ok(Some(format!(
                "is an earlier copy of the file that stands for {}, {cure}. To open the data that is there now, delete {}",
                directory.display(),
                path.display()
            )));
        }
        if let Some(rival) = rival(file, &known, directory) {
            return Ok(Some(format!(
                "stands for the same directory as {}, so one of them is a copy, {cure}. Delete that one",
                rival.display()
            )));
        }
    }
    let other = file.to_owned();
    (Note { generation, other }.write(&record.0, RECORD_HEAD)).map(|()| None)
}

/// Returns another file that may be the one which was moved since the record. One that has kept its name beside the directory has none.
fn rival(file: &Path, record: &Note, directory: &Path) -> Option<PathBuf> {
    let recorded = record.other.as_path();
    if file == recorded || are_one(file, &directory.with_file_name(recorded.file_name()?)) {
        return None;
    }
    let folders = [file, directory, recorded]
        .map(Path::parent)
        .into_iter()
        .flatten();
    // What cannot be read cannot be opened as a database either.
    let entries = folders.flat_map(fs::read_dir).flatten().flatten();
    // A copy has the same size. Closing any other file would end the process's locks on it.
    let size = |path: &Path| fs::metadata(path).map(|file| file.len()).ok();
    let is_rival = |other: &PathBuf| {
        size(other) == size(file)
            && !are_one(other, file)
            && matches!(note_for(other, directory), Ok(Some(note)) if note.generation >= record.generation)
    };
    entries.map(|entry| entry.path()).find(is_rival)
}

/// Gives the path a new data directory, if it is missing or an empty file, as `mkstemp` leaves it.
///
/// # Errors
///
/// [`ErrorKind::Node`] if the file or the directory cannot be made.
pub fn make_stand_in(path: &Path) -> Result<()> {
    if fs::metadata(path).is_ok_and(|file| !file.is_file() || file.len() > 0) {
        return Ok(());
    }
    check_not_nested(path)?;
    let make = || -> io::Result<()> {
        let locked = Locked::open(path)?;
        // Another program has come first.
        if locked.0.metadata()?.len() > 0 {
            return Ok(());
        }
        let file = fs::canonicalize(path)?;
        if is_mount_point(&file) {
            let text = "it is mounted alone, so its data would be lost with the container: mount its folder";
            return Err(io::Error::other(text));
        }
        let mut other = file.clone();
        // A file that is deleted and made again must not get the former data.
        (other.as_mut_os_string()).push(format!("{MARK}{:08x}", rand_suffix()));
        DirBuilder::new().mode(0o700).create(&other)?;
        let note = |other| Note {
            generation: 0,
            other,
        };
        note(file.clone()).write(&File::create(other.join(RECORD))?, RECORD_HEAD)?;
        sync_directory(file.parent().unwrap_or(&file))?;
        note(other).write(&locked.0, HEAD)?;
        locked.0.sync_all()
    };
    make().map_err(unusable(path))
}

/// proc_pid_mountinfo(5) has the format. Without that file, no mount is known.
fn is_mount_point(file: &Path) -> bool {
    let wanted = file.to_string_lossy().replace(' ', "\\040");
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    (mounts.lines()).any(|line| line.split(' ').nth(4) == Some(&wanted))
}

/// Forked processes share the state of `fastrand`.
pub(super) fn rand_suffix() -> u32 {
    fastrand::u32(..) ^ std::process::id()
}

/// Outdates all copies of the file that stands for a directory, if there is one.
pub(crate) fn outdate_copies(directory: &Path) -> Result<()> {
    let path = directory.join(RECORD);
    let outdate = || -> io::Result<()> {
        let record = Locked::open(&path)?;
        let Some(mut known) = Note::read(&record.0, RECORD_HEAD)? else {
            return Ok(());
        };
        // The file may have been moved, deleted or replaced by a copy meanwhile.
        let note = note_for(&known.other, directory)?;
        let Some(note) = note.filter(|note| note.generation >= known.generation) else {
            return Ok(());
        };
        let file = match OpenOptions::new().write(true).open(&known.other) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Ok(()),
            file => file?,
        };
        known.generation = note.generation + 1;
        let (generation, other) = (known.generation, directory.to_owned());
        Note { generation, other }.write(&file, HEAD)?;
        // After a power cut, the record must not be ahead.
        file.sync_data()?;
        known.write(&record.0, RECORD_HEAD)
    };
    match path.exists() {
        true => outdate().map_err(unusable(directory)),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_is_read_back_and_never_has_the_size_of_an_sqlite_file() {
        let (mut random, file) = (fastrand::Rng::with_seed(134), tempfile::tempfile().unwrap());
        for round in 0..2000 {
            if round % 3 == 0 {
                file.set_len(0).unwrap();
            }
            let parts = ["a", "é", " ", "\n", "\ngeneration 7", "/"];
            let name: String = (0..random.usize(..150))
                .map(|_| parts[random.usize(..parts.len())])
                .collect();
            let (generation, other) = (random.u64(..), PathBuf::from(format!("/{name}x")));
            let note = Note { generation, other };
            note.write(&file, HEAD).unwrap();
            let read = Note::read(&file, HEAD).unwrap().unwrap();
            assert_eq!((read.generation, read.other), (generation, note.other));
            assert_ne!(file.metadata().unwrap().len() % SECTOR, 0);
            assert!(Note::read(&file, RECORD_HEAD).unwrap().is_none());
        }
    }

    #[test]
    fn a_note_that_an_editor_has_saved_means_the_same() {
        let note = Note::parse(
            &format!("\u{feff}{HEAD}\r\n/a b\r\ngeneration 07\r\n"),
            HEAD,
        )
        .unwrap();
        assert_eq!((note.generation, note.other), (7, "/a b".into()));
    }
}
