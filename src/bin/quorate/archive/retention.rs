//! Deletes the files that no moment within the retention needs.

use std::fs;
use std::io;
use std::path::Path;

use super::layout::{Kind, Name, Timeline};
use super::time::Time;
use crate::backup::place::cannot;
use crate::common::{Stop, tell};

/// Keeps each moment from `start` on. For one in a gap, that is the last moment before the gap.
pub(super) fn prune(timelines: &[Timeline], start: Time) -> Result<(), Stop> {
    let has_old_base = |timeline: &Timeline| {
        timeline
            .files
            .iter()
            .any(|name| name.kind == Kind::Base && name.to < start)
    };
    let replaced = timelines.iter().rposition(has_old_base).unwrap_or(0);
    for (place, timeline) in timelines.iter().enumerate() {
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
        let is_over = old == timeline.files.len() && place < replaced;
        let count = match is_over {
            true => old,
            false => (1..old)
                .rfind(|place| is_sound_base(&timeline.files[*place]))
                .unwrap_or(0),
        };
        let folder = |name: &Name| name.folder(&timeline.path);
        for (place, name) in timeline.files[..count].iter().enumerate() {
            let path = name.path(&timeline.path);
            match fs::remove_file(&path) {
                // Somebody has moved it to another folder.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                removed => removed.map_err(cannot("delete", &path))?,
            }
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
