//! Operations on the data directory of a node that does not run.

use std::ffi::CString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::embedded::node::consensus::behind::BEHIND;
use crate::embedded::node::consensus::history;
use crate::embedded::node::directory::Directory;
use crate::embedded::node::directory::identity::{self, BOOTSTRAP_ID};
use crate::embedded::node::directory::last_start::LastStart;
use crate::embedded::node::directory::salvage::{self, Inspection, LastEntry};
use crate::embedded::node::directory::{files, unjoined};
use crate::embedded::node::engine::calls;
use crate::embedded::node::engine::raw::RawNode;
use crate::embedded::node::storage::repair;
use crate::embedded::node::storage::survey::Survey;
use crate::embedded::node::storage::terms::{self, Beginning};
use crate::embedded::node::transport::address::{Address, PRIVATE, private_address};
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::NodeInfo;

/// Makes the node of a data directory the only member of its cluster, at `address`, or without a port if that is
/// `None`. Use this if a cluster has lost the majority of its voters, or if the addresses of all its nodes have
/// changed.
///
/// Stop all nodes first. Then [`inspect`](salvage::inspect) their directories and, among those with the history that
/// you want to keep, choose the one with the highest last entry. Changes that exist only on other nodes are lost. The
/// node begins a new history. The other nodes must then join with empty data directories, and must not be started with
/// their old ones.
///
/// The original files are first copied to a new folder in the data directory. Returns the path of that folder.
///
/// # Errors
///
/// [`ErrorKind::Config`] if the address is malformed. [`ErrorKind::Node`] if the directory has no log, is corrupt or is
/// in use, or if there is not enough disk space for the copy.
pub fn recover(directory: impl AsRef<Path>, address: Option<&str>) -> Result<PathBuf> {
    let address = address.map_or_else(private_address, |address| {
        Address::parse(address).map(|_| address.to_owned())
    })?;
    let directory = existing(directory.as_ref())?;
    let path = directory.path();
    let survey = Survey::of(path)?;
    let found = Inspection::new(path, &survey)?;
    if !found.damage.is_empty() {
        return Err(salvage::refusal(path, &found.damage));
    }
    let Some(own) = found.node.filter(|_| found.last_entry.index > 0) else {
        let message = format!(
            "the data directory {} has no log, or does not record its node: recover the directory of a voter or a stand-by",
            path.display()
        );
        return Err(Error::new(ErrorKind::Node, message));
    };
    let members = [NodeInfo::voter(own.id, address)];
    directory.as_owner(|| {
        let copy = salvage::keep_copy(path)?;
        let term = terms::begin(Beginning::Recovery, survey.known_term);
        append_members(&directory, &survey, &members, term)?;
        identity::renew(&directory, &members)?;
        repair::remove(path, identity::JOIN)?;
        repair::remove(path, history::FOUNDED)?;
        unjoined::remove(path)?;
        Ok(copy)
    })
}

/// Forcibly replaces the cluster membership stored in a data directory. Use this if a cluster has lost the majority of
/// its voters. If the other nodes can rejoin with empty directories, [`recover`] does the job in one step.
///
/// Changes that exist only on other nodes are lost, so follow these steps:
///
/// 1. stop all nodes of the cluster;
/// 2. find the directory with the highest [`last_entry`];
/// 3. call this once, on that directory, with the nodes that the cluster will have;
/// 4. copy the directory to each of the other nodes in place of their own; an app keeps its own `info.yaml`;
/// 5. start the nodes.
///
/// If `nodes` omits a current member, the cluster begins a new history, so that this member cannot disrupt it if it
/// comes back.
///
/// # Errors
///
/// [`ErrorKind::Config`] if the list is empty, or has a node without an id or an address. [`ErrorKind::Node`] if the
/// directory has no log, is corrupt or is in use, or libdqlite rejects it.
pub fn reconfigure(directory: impl AsRef<Path>, nodes: &[NodeInfo]) -> Result<()> {
    let directory = existing(directory.as_ref())?;
    directory.as_owner(|| {
        reconfigure_in(&directory, nodes)?;
        identity::renew(&directory, nodes)?;
        repair::remove(directory.path(), history::FOUNDED)
    })
}

/// Works like [`reconfigure`], in a directory that the caller has locked.
pub(crate) fn reconfigure_in(directory: &Directory, nodes: &[NodeInfo]) -> Result<()> {
    if nodes.is_empty()
        || nodes
            .iter()
            .any(|node| node.id == 0 || node.address.is_empty())
    {
        return Err(Error::new(
            ErrorKind::Config,
            "a cluster needs one node or more, each with an id and an address",
        ));
    }
    let survey = undamaged(directory.path())?;
    // All directories without a port have one id and one term, and each may have been copied.
    if let ([old], [new]) = (&survey.members[..], nodes)
        && old.address.starts_with(PRIVATE)
        && !new.address.starts_with(PRIVATE)
    {
        unjoined::record(directory.path(), "")?;
        let term = terms::begin(Beginning::Founding, survey.known_term);
        return append_members(directory, &survey, nodes, term);
    }
    let (term, _) = survey.last_entry();
    let is_left_out = |member: &NodeInfo| nodes.iter().all(|node| node.id != member.id);
    // Some programs call this on each node, and may call it again on one: all must arrive at the same history.
    let has_begun_one = term == survey.known_term
        && terms::is_first(term)
        && (survey.chain.last()).is_some_and(|piece| piece.only_sets_members());
    let term = match survey.members.iter().any(is_left_out) && !has_begun_one {
        true => terms::next(survey.known_term),
        false => term.max(1),
    };
    append_members(directory, &survey, nodes, term)
}

/// Appends an entry with the term `term` that sets the members.
fn append_members(
    directory: &Directory,
    survey: &Survey,
    nodes: &[NodeInfo],
    term: u64,
) -> Result<()> {
    repair::forget_end(directory.path())?;
    trim(directory.path(), survey)?;
    if survey.metadata.term < term.max(survey.known_term) {
        repair::set_term(directory.path(), term.max(survey.known_term))?;
    }
    idle_node(directory)?.recover(nodes)?;
    // libdqlite gives the entry the term 1, with which the log would count as older than any other.
    repair::set_members(directory.path(), survey.last_entry().1 + 1, term, nodes)?;
    // This log is now the whole truth.
    repair::remove(directory.path(), BEHIND)
}

/// Examines a log, and fails if it is damaged.
fn undamaged(directory: &Path) -> Result<Survey> {
    let survey = Survey::of(directory)?;
    match survey.damage.is_empty() {
        true => Ok(survey),
        false => Err(salvage::refusal(directory, &survey.damage)),
    }
}

fn trim(directory: &Path, survey: &Survey) -> Result<()> {
    for message in repair::trim(directory, survey)? {
        log::warn!(target: "quorate", "{message}");
    }
    Ok(())
}

/// Returns the last log entry in the data directory of a stopped node. The term and the index are 0 if there is no log,
/// as for a spare.
///
/// # Errors
///
/// [`ErrorKind::Node`] if the directory is missing, in use or corrupt.
pub fn last_entry(directory: impl AsRef<Path>) -> Result<LastEntry> {
    let directory = existing(directory.as_ref())?;
    let (term, index) = undamaged(directory.path())?.last_entry();
    Ok(LastEntry { term, index })
}

/// Locks a directory that exists.
fn existing(directory: &Path) -> Result<Directory> {
    if !super::stand_in::directory_of(directory)?.is_dir() {
        return Err(Error::new(
            ErrorKind::Node,
            format!("there is no data directory {}", directory.display()),
        ));
    }
    let directory = Directory::take_over(&Directory::make(directory)?)?;
    files::check(directory.path())?;
    LastStart::find(directory.path())?;
    Ok(directory)
}

/// Returns a node object that is never started. Its id and address have no meaning.
fn idle_node(directory: &Directory) -> Result<RawNode> {
    let address = CString::from(c"1");
    let path = directory.c_path()?;
    let mut node = RawNode::create(BOOTSTRAP_ID, &address, &path, None, Duration::ZERO)?;
    // Reading the log must not remove any of it.
    node.set(
        "auto_recovery",
        calls::dqlite_node_set_auto_recovery,
        Some(false),
    )?;
    Ok(node)
}
