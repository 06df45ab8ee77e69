//! Changes to the files of a log. The caller has locked the directory, and no node runs there.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::embedded::node::directory::files::{is_written_by_node, names};
use crate::embedded::node::storage::format::{self, FORMAT, Metadata};
use crate::embedded::node::storage::listing::{Closed, END, Listing, METADATA, read};
use crate::embedded::node::storage::progress::PROGRESS;
use crate::embedded::node::storage::survey::Survey;
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::NodeInfo;
use crate::node_store::durability::{sync_directory, sync_file};
use crate::node_store::yaml::replace_file;

/// Removes the segments, and the ends of open ones, that libdqlite must not see. Returns a message for each torn write, whose bytes are
/// kept: damage to the last write before a crash looks the same.
pub(crate) fn trim(directory: &Path, survey: &Survey) -> Result<Vec<String>> {
    let mut messages = Vec::new();
    for tail in &survey.tails {
        let path = directory.join(&tail.file);
        if !tail.torn.is_empty() {
            let kept = unused_name(directory, "quorate-torn");
            // A full disk tears writes too, and must not keep the node from starting.
            let fate = match write(directory, &kept, &tail.torn) {
                Ok(()) => format!("its bytes are saved in {kept}"),
                Err(error) => format!("its bytes are not kept: {}", error.message()),
            };
            messages.push(format!(
                "the last write to {} is incomplete, for example after a power failure, and is dropped; {fate}",
                path.display()
            ));
        }
        if tail.start <= FORMAT.len() {
            remove(directory, &tail.file)?;
            continue;
        }
        let file = File::options().write(true).open(&path);
        file.and_then(|file| {
            file.set_len(tail.start as u64)
                .and_then(|()| file.sync_all())
        })
        .map_err(unwritable(&path))?;
    }
    if survey.has_outdated_segments {
        for closed in &survey.listing.closed {
            remove(directory, &closed.name())?;
        }
    }
    Ok(messages)
}

/// Copies the files of the log, and those in `more`, to a new folder in the directory. Returns its path.
pub(crate) fn keep_copy(directory: &Path, more: &[&str]) -> Result<PathBuf> {
    let copy = directory.join(unused_name(directory, "quorate-copy"));
    let mut files = names(directory)?;
    files.retain(|name| is_written_by_node(name) || name == END || more.contains(&&**name));
    let folder = DirBuilder::new().mode(0o700).create(&copy);
    folder.map_err(unwritable(&copy))?;
    let fill = || {
        for name in files {
            fs::copy(directory.join(&name), copy.join(&name))?;
            File::open(copy.join(&name))?.sync_all()?;
        }
        File::open(&copy)?.sync_all()?;
        File::open(directory)?.sync_all()
    };
    fill().map_err(|error| {
        // A part of a copy is of no use, and may have filled the disk. The first error is the one to report.
        let _ = fs::remove_dir_all(&copy);
        unwritable(&copy)(error).context("nothing was changed, because no copy can be kept, which needs as much room as the node's files")
    })?;
    Ok(copy)
}

/// Removes the damaged files of a log that [loses nothing](Survey::loses_nothing) by that. The segments before a damaged one go
/// first, so that no gap is left.
pub(crate) fn drop_damaged(directory: &Path, survey: &Survey) -> Result<()> {
    let is_damaged = |name: &String| survey.damage.iter().any(|damage| damage.file == *name);
    let (listing, kept) = (&survey.listing, survey.snapshot);
    let last = (listing.closed.iter()).rposition(|closed| is_damaged(&closed.name()));
    let segments = listing.closed.iter().take(last.map_or(0, |last| last + 1));
    // An older snapshot is of no use without the log behind it.
    let end = last.map_or(0, |last| listing.closed[last].last);
    let snapshots = (listing.snapshots.iter()).filter(|one| {
        Some(**one) != kept && (one.index < end || one.names().iter().any(is_damaged))
    });
    let snapshots = snapshots.flat_map(|one| one.names());
    (snapshots.chain(segments.map(|closed| closed.name())))
        .try_for_each(|name| remove(directory, &name))
}

/// Leaves only the newest whole snapshot and the entries that continue it. `members` stand in for those of a lost first
/// entry.
///
/// An open segment has no index of its own but follows the closed ones. So if this is interrupted, no open segment must
/// be left behind a gap: those that are of no use go first, and the closed ones last.
pub(crate) fn cut_to_chain(directory: &Path, survey: &Survey, members: &[NodeInfo]) -> Result<()> {
    let is_used = |name: &String| survey.chain.iter().any(|piece| piece.file == *name);
    for name in survey.listing.open.iter().rev() {
        if !is_used(name) {
            remove(directory, name)?;
        }
    }
    for piece in &survey.chain {
        let segment = read(directory, &piece.file)?;
        let batches = segment.get(piece.run.bytes.clone()).unwrap_or_default();
        let whole = [&FORMAT, batches].concat();
        if whole != segment {
            write(directory, &piece.file, &whole)?;
        }
        let path = directory.join(piece.entries.name());
        fs::rename(directory.join(&piece.file), &path).map_err(unwritable(&path))?;
    }
    for closed in &survey.listing.closed {
        if survey.chain.iter().all(|piece| piece.entries != *closed) {
            remove(directory, &closed.name())?;
        }
    }
    for snapshot in &survey.listing.snapshots {
        if Some(*snapshot) != survey.snapshot {
            for name in snapshot.names() {
                remove(directory, &name)?;
            }
        }
    }
    if survey.lacks_first {
        set_members(directory, 1, 1, members)?;
    }
    if survey.has_lost_term {
        set_term(directory, survey.known_term.saturating_add(1))?;
    }
    forget_end(directory)
}

/// Removes the records of how far the log has reached.
pub(crate) fn forget_end(directory: &Path) -> Result<()> {
    remove(directory, END)?;
    remove(directory, PROGRESS)
}

/// Removes all segments and snapshots, the newest first. The term stays.
pub(crate) fn remove_log(directory: &Path, listing: &Listing) -> Result<()> {
    let snapshots = listing.snapshots.iter().rev().flat_map(|one| one.names());
    let mut files = listing.segments().rev().chain(snapshots);
    files.try_for_each(|name| remove(directory, &name))
}

/// Writes a segment whose only entry sets the members.
pub(crate) fn set_members(
    directory: &Path,
    index: u64,
    term: u64,
    members: &[NodeInfo],
) -> Result<()> {
    let (first, last) = (index, index);
    let segment = format::segment_of(term, members);
    write(directory, &Closed { first, last }.name(), &segment)
}

/// Sets the term of the node, in both files.
pub(crate) fn set_term(directory: &Path, term: u64) -> Result<()> {
    for (version, name) in (1..).zip(METADATA) {
        write(directory, name, &Metadata { version, term }.encode())?;
    }
    Ok(())
}

/// Sets a later term as libdqlite does, in the file that does not have `now`. That works on a full disk too.
pub(crate) fn raise_term(directory: &Path, now: Metadata, term: u64) -> Result<()> {
    let version = now.version.saturating_add(1);
    let path = directory.join(METADATA[usize::from(version.is_multiple_of(2))]);
    let overwrite = |file: File| {
        file.write_all_at(&Metadata { version, term }.encode(), 0)?;
        file.sync_all()
    };
    match File::options().write(true).open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => set_term(directory, term),
        opened => opened.and_then(overwrite).map_err(unwritable(&path)),
    }
}

/// Replaces a file, atomically and durably.
pub(crate) fn write(directory: &Path, name: &str, content: &[u8]) -> Result<()> {
    let path = directory.join(name);
    replace_file(&path, content).map_err(unwritable(&path))
}

/// Removes a file durably, if it exists.
pub(crate) fn remove(directory: &Path, name: &str) -> Result<()> {
    let path = directory.join(name);
    match fs::remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed
            .and_then(|()| sync_directory(directory))
            .map_err(unwritable(&path)),
    }
}

/// Makes the path of a directory durable, which may just have been created with its parents.
pub(crate) fn sync_parents(directory: &Path) -> Result<()> {
    let device = |path: &Path| path.metadata().ok().map(|folder| folder.dev());
    let parents = directory.ancestors().skip(1);
    for parent in parents.take_while(|parent| device(parent) == device(directory)) {
        match File::open(parent).and_then(|folder| sync_file(&folder, directory)) {
            // No node has created a folder that it cannot read, or one on a file system without this call.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::PermissionDenied
                        | io::ErrorKind::InvalidInput
                        | io::ErrorKind::ReadOnlyFilesystem
                ) => {}
            synced => synced.map_err(unwritable(parent))?,
        }
    }
    Ok(())
}

/// Returns a name that begins with `prefix`, ends with the time, and is not in the directory.
fn unused_name(directory: &Path, prefix: &str) -> String {
    let now = SystemTime::UNIX_EPOCH.elapsed();
    let mut time = now.unwrap_or_default().as_secs();
    while directory.join(format!("{prefix}-{time}")).exists() {
        time += 1;
    }
    format!("{prefix}-{time}")
}

pub(crate) fn unwritable(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |error| {
        let message = format!("cannot write {}: {error}", path.display());
        Error::new(ErrorKind::Node, message).with_source(error)
    }
}
