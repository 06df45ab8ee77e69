//! Deletes the files that no moment within the retention needs.

use std::fs;
use std::io;
use std::path::Path;

use super::layout::{Kind, Name, Timeline};
use super::time::Time;
use crate::backup::place::cannot;
use crate::common::{Stop, tell};

/// Keeps each moment from `start` on, and the last one of the timeline `current` and of later ones.
pub(super) fn prune(archive: &Path, current: u64, start: Time) -> Result<(), Stop> {
    for timeline in Timeline::all(archive)? {
        let old = timeline
            .files
            .iter()
            .take_while(|name| name.to < start)
            .count();
        let is_sound_base = |name: &Name| {
            let warn = |fault: &String| {
                tell(&format!(
                    "quorate: warning: {fault}; the files before it are kept"
                ))
            };
            name.kind == Kind::Base && timeline.open(name).inspect_err(warn).is_ok()
        };
        let is_over = old == timeline.files.len() && timeline.number < current;
        let count = match is_over {
            true => old,
            false => timeline.files[..old]
                .iter()
                .rposition(is_sound_base)
                .unwrap_or(0),
        };
        let folder = |name: &Name| name.folder(&timeline.path);
        for (place, name) in timeline.files[..count].iter().enumerate() {
            let path = name.path(&timeline.path);
            fs::remove_file(&path).map_err(cannot("delete", &path))?;
            // The archiver may be about to use its last folder.
            let next = timeline.files[place + 1..]
                .iter()
                .find(|next| next.kind == Kind::Commits);
            if name.kind == Kind::Commits
                && next.map_or(is_over, |next| folder(next) != folder(name))
            {
                remove_if_empty(&folder(name))?;
            }
        }
        if is_over {
            remove_if_empty(&timeline.path)?;
        }
        if count > 0 {
            tell(&format!(
                "deleted {count} expired files of {}",
                timeline.path.display()
            ));
        }
    }
    Ok(())
}

fn remove_if_empty(folder: &Path) -> Result<(), Stop> {
    match fs::remove_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => removed.map_err(cannot("delete", folder)),
    }
}
