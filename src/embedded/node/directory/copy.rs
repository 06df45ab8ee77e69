//! Copies the databases of a data directory without a node. The directory is only read, and not locked: a program may open
//! it meanwhile, and the copy then fails.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::dqlite::copies::image::Images;
use crate::dqlite::copies::parts::Change;
use crate::embedded::node::directory::files::{is_written_by_node, names, unreadable};
use crate::embedded::node::directory::holder;
use crate::embedded::node::directory::last_start::LastStart;
use crate::embedded::node::directory::marks::{Mark, Marks};
use crate::embedded::node::directory::{identity, salvage};
use crate::embedded::node::storage::format::Metadata;
use crate::embedded::node::storage::listing::METADATA;
use crate::embedded::node::storage::replay::replay;
#[cfg(any(test, fuzzing))]
pub(crate) use crate::embedded::node::storage::replay::replay_as_any_file;
use crate::embedded::node::storage::survey::Survey;
use crate::embedded::node::storage::terms;
use crate::embedded::node::transport::address::PRIVATE;
use crate::embedded::node::transport::socket::dial_shared;
use crate::error::{Error, ErrorKind, Result};

/// Whether a node of this library runs in a directory.
#[derive(Debug, PartialEq, Eq)]
pub enum Activity {
    /// None is known to.
    Closed,
    /// One does, and serves the programs that open the directory.
    Shared,
    /// One does, and serves only this address.
    At(String),
}

/// Changes nothing, and takes no lock.
pub fn activity(directory: &Path) -> Result<Activity> {
    let has_host = Marks::open(directory).is_some_and(|marks| marks.is_set(Mark::Host));
    if has_host || dial_shared(directory).is_ok() {
        return Ok(Activity::Shared);
    }
    if holder(directory).is_none() {
        return Ok(Activity::Closed);
    }
    // Without an address, it is starting.
    Ok(network_address(directory)?.map_or(Activity::Shared, Activity::At))
}

/// Returns the address of the node of a directory, unless that is an embedded database without one.
pub fn network_address(directory: &Path) -> Result<Option<String>> {
    let address = identity::recorded_by_any(directory)?.map(|node| node.address);
    Ok(address.filter(|address| !address.starts_with('@')))
}

/// Returns the address with which a node of this library has last run in a directory, be that an abstract socket.
pub fn recorded_address(directory: &Path) -> Option<String> {
    Some(identity::recorded(directory).ok()??.address)
}

/// Returns the term of the node of a directory, or 0 if that cannot be read.
pub(crate) fn stored_term(directory: &Path) -> u64 {
    let read = |name| Some(Metadata::decode(&fs::read(directory.join(name)).ok()?)?.term);
    METADATA.into_iter().filter_map(read).max().unwrap_or(0)
}

/// Reports whether two nodes with these terms belong to different [histories](crate::embedded::node::History).
pub fn are_of_two_histories((one, other): (u64, u64)) -> bool {
    one != 0 && other != 0 && terms::are_foreign(one, other)
}

/// Returns the history of a node with this term, which is the ID of its cluster, if it has one.
pub fn history_of(term: u64) -> Option<terms::History> {
    terms::History::of(term)
}

/// Returns the random number in the address of a database without a port. It has no history, so only that tells it from a new one.
pub fn private_number(directory: &Path) -> Result<Option<u64>> {
    let number = |address: &str| u64::from_str_radix(address.strip_prefix(PRIVATE)?, 16).ok();
    Ok(identity::recorded(directory)?.and_then(|node| number(&node.address)))
}

/// What was copied.
#[derive(Debug)]
pub struct Copied {
    /// The names of the databases, in order.
    pub names: Vec<String>,
    /// The number of nodes in the cluster of the directory.
    pub members: usize,
    /// The term of the last entry.
    pub term: u64,
}

/// Writes each database, as it is at the end of the log, to the new file that `path_of` returns for its name, if it returns
/// one. `progress` gets the number of bytes so far.
///
/// # Errors
///
/// [`ErrorKind::Busy`] if a node has changed the log meanwhile. [`ErrorKind::Node`] if the directory is damaged.
pub fn databases(
    directory: &Path,
    path_of: impl Fn(&str) -> Option<PathBuf>,
    progress: impl FnMut(u64),
) -> Result<Copied> {
    identity::check_directory(directory)?;
    LastStart::find(directory)?;
    let before = stamps(directory)?;
    let copied = copy(directory, path_of, progress);
    if stamps(directory)? != before {
        let message = format!(
            "a node has written to {} while it was read: give its address instead, dqlite://HOST:PORT",
            directory.display()
        );
        return Err(Error::new(ErrorKind::Busy, message));
    }
    copied
}

/// The size of a file, and the seconds and nanoseconds of its last change.
type Stamp = (u64, i64, i64);

/// Returns the stamp of each file of the log, by its name.
fn stamps(directory: &Path) -> Result<BTreeMap<String, Option<Stamp>>> {
    let stamp = |name: String| match fs::metadata(directory.join(&name)) {
        Ok(file) => Ok((name, Some((file.len(), file.ctime(), file.ctime_nsec())))),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok((name, None)),
        Err(error) => Err(unreadable(&directory.join(name), error)),
    };
    let of_log = names(directory)?
        .into_iter()
        .filter(|name| is_written_by_node(name));
    of_log.map(stamp).collect()
}

fn copy(
    directory: &Path,
    path_of: impl Fn(&str) -> Option<PathBuf>,
    mut progress: impl FnMut(u64),
) -> Result<Copied> {
    let mut survey = Survey::of(directory)?;
    // The data does not depend on the term.
    survey
        .damage
        .retain(|damage| !METADATA.contains(&&*damage.file));
    if !survey.damage.is_empty() {
        return Err(salvage::refusal(directory, &survey.damage));
    }
    let (mut images, mut done) = (Images::new(&path_of), 0);
    replay(directory, &survey, &mut |name, change| {
        if images.change(name, change)?
            && let Change::Page(_, page) = change
        {
            done += page.len() as u64;
            progress(done);
        }
        Ok(())
    })?;
    let names = images.finish()?;
    Ok(Copied {
        names,
        members: survey.members.len(),
        term: survey.last_entry().0,
    })
}
