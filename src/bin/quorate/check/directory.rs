//! Checks of the data directories of dqlite nodes on this machine. The protocol tells nothing of a node's disk.

use std::fs;
use std::path::{Path, PathBuf};

use quorate::dqlite::node::{self, Inspection};
use quorate::dqlite::store::{NodeStore, YamlNodeStore};

use super::{Report, metrics};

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
    if node::has_older_node(path) {
        report.warning(
            "old-node",
            &subject,
            "its node is of an older release of quorate, and lacks the fixes of this one",
            "upgrade all programs that use the directory; if the node is not replaced then, stop them all at once, and start \
             them again",
        );
    }
    let Some(found) = check_files(path, report) else {
        return false;
    };
    if found.is_joining {
        let advice = "open it and read its log messages; check that it can reach the nodes in the option join";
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

/// The directory of a node on this machine.
pub(super) struct Local {
    path: PathBuf,
    pub(super) address: String,
    /// Whether the connection string names it, and so [`check`] has seen it.
    is_named: bool,
}

impl Local {
    /// Returns the nodes of its cluster before `quorate recover`, for as long as the copy that this has made is there.
    pub(super) fn former_members(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.path).into_iter().flatten().flatten();
        let copies = entries.filter(|entry| {
            entry
                .file_name()
                .to_string_lossy()
                .starts_with("quorate-copy-")
        });
        let lists = copies.flat_map(|copy| addresses_in(&copy.path().join("cluster.yaml")));
        // No other node can have been reached at an abstract socket.
        lists.filter(|address| !address.starts_with('@')).collect()
    }
}

fn addresses_in(file: &Path) -> Vec<String> {
    let nodes = YamlNodeStore::open(file).and_then(|store| store.get());
    nodes
        .into_iter()
        .flatten()
        .map(|node| node.address)
        .collect()
}

/// Returns the directories of the nodes that run on this machine, and the one that the connection string has `named`.
pub(super) fn of_nodes(named: Option<&Path>) -> Vec<Local> {
    let named = named.and_then(|path| fs::canonicalize(path).ok());
    let mut paths = locked_directories();
    paths.extend(named.clone().filter(|path| !paths.contains(path)));
    let local = |path: PathBuf| {
        let address = node::copy::recorded_address(&path)?;
        let is_named = Some(&path) == named.as_ref();
        Some(Local {
            path,
            address,
            is_named,
        })
    };
    paths.into_iter().filter_map(local).collect()
}

/// Checks the directories of the nodes at `addresses`, as far as they are `local`.
pub(super) fn check_running(
    local: &[Local],
    addresses: &[&str],
    is_same: fn(&str, &str) -> bool,
    report: &mut Report,
) {
    let is_at = |one: &Local, address: &str| is_same(&one.address, address);
    for one in local.iter().filter(|one| !one.is_named) {
        if addresses.iter().any(|address| is_at(one, address)) {
            check_space(&one.path, report);
            check_files(&one.path, report);
        }
    }
    let mut unseen = addresses.to_vec();
    unseen.retain(|address| !local.iter().any(|one| is_at(one, address)));
    if !unseen.is_empty() {
        let text = format!(
            "the files and the free space of {} can be checked only on that machine, as the user that runs the node",
            unseen.join(", ")
        );
        report.skipped("disks", text);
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
    let advice = "free up disk space, and restart the node if writes still fail; do not delete any file of the Raft log";
    // Some file systems count neither blocks nor files.
    match disk.f_blocks {
        0 => report.skipped(&subject, "its file system does not report its free space"),
        _ => report.measure(metrics::FREE, &[("directory", &subject)], free as f64),
    }
    if disk.f_files > 0 && disk.f_favail == 0 {
        report.problem(
            "disk",
            &subject,
            "its disk is full: no more files can be created",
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
            "if its node runs, first save the data with quorate backup, which with storage=disk stops the node if it needs the damaged page; then see quorate salvage {subject}"
        );
        report.problem("damaged", &subject, damage.to_string(), advice);
    }
    found.damage.is_empty().then_some(found)
}
