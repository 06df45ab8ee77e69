//! Checks of the data directories of dqlite nodes on this machine. The protocol tells nothing of a node's disk.

use std::fs;
use std::path::{Path, PathBuf};

use quorate::dqlite::node::{self, Inspection};
use quorate::dqlite::store::{NodeStore, YamlNodeStore};

use super::Report;

/// The size of the segments that a node allocates before it writes, in bytes.
const SEGMENT: u64 = 8 << 20;
/// The free space below which there is a warning, in bytes.
const LOW: u64 = 8 * SEGMENT;

/// Checks the directory that the connection string names. Returns false if it must not be opened.
pub(super) fn check(path: &Path, report: &mut Report) -> bool {
    let subject = path.display().to_string();
    if let Err(error) = node::check_directory(path) {
        let advice = "correct the path, or mount its volume";
        report.problem("directory", &subject, error.message(), advice);
        return false;
    }
    check_space(path, report);
    let Some(found) = check_files(path, report) else {
        return false;
    };
    if found.is_joining {
        let advice =
            "open it and see its messages; check that it can reach the nodes in the option join";
        report.problem(
            "not-joined",
            &subject,
            "its node has not joined the cluster",
            advice,
        );
    }
    // To start such a node would let it join.
    !found.is_joining
}

/// Checks the directories of the nodes that run on this machine at an address for which `is_checked` holds, but `done`.
pub(super) fn check_running(
    is_checked: impl Fn(&str) -> bool,
    done: Option<&Path>,
    report: &mut Report,
) {
    let done = done.and_then(|path| fs::canonicalize(path).ok());
    for path in locked_directories() {
        let record =
            YamlNodeStore::open(path.join("quorate-node.yaml")).and_then(|store| store.get());
        let is_of_cluster =
            record.is_ok_and(|nodes| nodes.iter().any(|node| is_checked(&node.address)));
        if is_of_cluster && Some(&path) != done.as_ref() {
            check_space(&path, report);
            check_files(&path, report);
        }
    }
}

/// Returns the directories that processes with a lock of flock(2) have open, as far as this user may see them. A node
/// locks its own in that way.
fn locked_directories() -> Vec<PathBuf> {
    let locks = fs::read_to_string("/proc/locks").unwrap_or_default();
    let holders = locks.lines().filter_map(|line| {
        let mut words = line.split_whitespace().skip_while(|word| *word != "FLOCK");
        words.nth(3)
    });
    let open = holders.filter_map(|process| fs::read_dir(format!("/proc/{process}/fd")).ok());
    let paths = open
        .flatten()
        .filter_map(|file| fs::read_link(file.ok()?.path()).ok());
    let mut directories: Vec<_> = paths
        .filter(|path| path.is_absolute() && path.is_dir())
        .collect();
    directories.sort_unstable();
    directories.dedup();
    directories
}

fn check_space(path: &Path, report: &mut Report) {
    let subject = path.display().to_string();
    let disk = match rustix::fs::statvfs(path) {
        Ok(disk) => disk,
        Err(error) => {
            return report.warning(
                "disk",
                &subject,
                format!("its free space is not known: {error}"),
                "",
            );
        }
    };
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    let text = format!(
        "its disk has {} MiB free, and the log grows by 8 MiB at a time",
        free >> 20
    );
    let advice = "make room, and restart the node if writes still fail; delete no file of the log";
    // Some file systems count neither blocks nor files.
    if disk.f_files > 0 && disk.f_favail == 0 {
        report.problem(
            "disk",
            &subject,
            "its disk is full: it can have no more files",
            advice,
        );
    } else if disk.f_blocks > 0 && free < SEGMENT {
        report.problem(
            "disk",
            &subject,
            format!("the disk is full: {text}"),
            advice,
        );
    } else if disk.f_blocks > 0 && free < LOW {
        report.warning("disk", &subject, text, "make room");
    }
}

/// Reports damaged files. Returns what the directory has, if there are none.
fn check_files(path: &Path, report: &mut Report) -> Option<Inspection> {
    let subject = path.display().to_string();
    let inspect = || {
        let mut found = node::inspect(path)?;
        // A file that a running node changes can seem damaged, but not again and again in the same way.
        for _ in 0..2 {
            if !found.damage.is_empty() {
                let again = node::inspect(path)?.damage;
                found.damage.retain(|damage| again.contains(damage));
            }
        }
        Ok::<_, quorate::Error>(found)
    };
    let found =
        inspect().inspect_err(|error| report.problem("directory", &subject, error.message(), ""));
    let found = found.ok()?;
    for damage in &found.damage {
        let advice = format!(
            "if its node runs, first save the data with quorate dump; then see quorate salvage {subject}"
        );
        report.problem("damaged", &subject, damage.to_string(), advice);
    }
    found.damage.is_empty().then_some(found)
}
