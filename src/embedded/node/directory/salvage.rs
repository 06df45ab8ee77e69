//! The state of a data directory, and the way out if it is damaged.

use std::path::{Path, PathBuf};

use crate::embedded::node::consensus::behind::{BEHIND, Behind};
use crate::embedded::node::consensus::{election, history};
use crate::embedded::node::directory::Directory;
use crate::embedded::node::directory::identity;
use crate::embedded::node::directory::last_start::LastStart;
use crate::embedded::node::storage::repair;
use crate::embedded::node::storage::survey::{Damage, Survey, voters};
use crate::embedded::node::storage::terms::{self, Beginning, History};
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::NodeInfo;

/// The most damaged files that an error names.
const NAMED: usize = 5;

/// The last entry of a Raft log. If two logs have the same [`History`], the one with the higher last entry is more
/// recent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LastEntry {
    /// The term in which the entry was made. Each election begins a new term.
    pub term: u64,
    /// The position of the entry in the log, counted from 1.
    pub index: u64,
}

/// The state of a data directory, as returned by [`inspect`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Inspection {
    /// The node that the directory belongs to, if that is known.
    pub node: Option<NodeInfo>,
    /// The latest cluster membership that can be read from the log. Empty for a spare.
    pub members: Vec<NodeInfo>,
    /// The last entry that can be applied. The term and the index are 0 if there is none.
    pub last_entry: LastEntry,
    /// A lower bound on the number of later entries that were lost to corruption. Most entries are one transaction
    /// each.
    pub lost_entries: u64,
    /// The corrupt or missing files that prevent the node from starting.
    pub damage: Vec<Damage>,
    /// Whether the node still has to be added to its cluster.
    pub is_joining: bool,
    /// The history that the node belongs to. `None` if it was begun by an earlier release of quorate or by another
    /// program.
    pub history: Option<History>,
    /// Whether the node started a new cluster in an empty directory, and that cluster has never had another member.
    pub is_founder: bool,
    /// If this node started a new cluster: the address of a node that still considers it a member of an older cluster.
    pub older_cluster: Option<String>,
    /// Whether the node may have lost entries, and so does not vote until it has caught up. Also true for a spare
    /// without a log.
    pub is_catching_up: bool,
}

impl Inspection {
    pub(crate) fn new(directory: &Path, survey: &Survey) -> Result<Inspection> {
        let (term, index) = survey.last_entry();
        let members = survey.newest_members.clone();
        let records = identity::damaged_records(directory, &members);
        Ok(Inspection {
            node: identity::find_owner(directory, &members, &records),
            members,
            last_entry: LastEntry { term, index },
            lost_entries: survey.known_end.saturating_sub(index),
            damage: [survey.damage.clone(), records].concat(),
            is_joining: directory.join(identity::JOIN).exists(),
            history: History::of(survey.known_term),
            is_founder: directory.join(history::FOUNDED).exists(),
            older_cluster: history::outsider(directory)?,
            is_catching_up: directory.join(BEHIND).exists(),
        })
    }
}

/// Reads the whole log of a data directory and checks it, without libdqlite. Changes nothing.
///
/// The node may be running. A file that it changes during the inspection can then appear corrupt, but a second call
/// does not report the same damage.
///
/// # Errors
///
/// [`ErrorKind::Node`] if no node has been set up in the directory, or a file cannot be read.
pub fn inspect(directory: impl AsRef<Path>) -> Result<Inspection> {
    let directory = &super::stand_in::directory_of(directory)?;
    identity::check_directory(directory)?;
    LastStart::find(directory)?;
    Inspection::new(directory, &Survey::of(directory)?)
}

/// Repairs a corrupt data directory so that its node can start. It keeps the newest intact snapshot and the entries
/// that follow it, up to the first gap, so each database is consistent as of one point in time. Call [`inspect`] first
/// to see what would be lost.
///
/// The original files are first copied to a new folder in the data directory. Returns the path of that folder, or
/// `None` if nothing is corrupt. If the cluster has other voters, the node then does not vote until it has caught up.
///
/// # Errors
///
/// [`ErrorKind::Node`] if the directory is not a node's data directory or is in use, or if there is not enough disk
/// space for the copy.
pub fn salvage(directory: impl AsRef<Path>) -> Result<Option<PathBuf>> {
    identity::check_directory(directory.as_ref())?;
    let directory = Directory::take_over(directory.as_ref())?;
    let path = directory.path();
    LastStart::find(path)?;
    let survey = Survey::of(path)?;
    let records = identity::damaged_records(path, &survey.newest_members);
    if survey.damage.is_empty() && records.is_empty() {
        return Ok(None);
    }
    directory
        .as_owner(|| apply(path, &survey, &records))
        .map(Some)
}

/// Salvages a locked directory, in which `records` are damaged besides the log. Returns the path of the copy.
pub(crate) fn apply(directory: &Path, survey: &Survey, records: &[Damage]) -> Result<PathBuf> {
    let mut members = survey.newest_members.clone();
    let owner = identity::find_owner(directory, &members, records);
    if members.is_empty() {
        members.extend(owner.clone());
    }
    if survey.lacks_first && members.is_empty() {
        return Err(refusal(directory, &survey.damage)
            .context("no file records which node this log belongs to"));
    }
    let copy = keep_copy(directory)?;
    // The next start writes them again.
    for record in records {
        repair::remove(directory, &record.file)?;
    }
    if !records.is_empty() {
        identity::note_format(directory)?;
    }
    if survey.damage.is_empty() {
        return Ok(copy);
    }
    // A node that is not recorded may be any of the voters.
    let id = (owner.as_ref().map(|owner| owner.id)).or_else(|| voters(&members).next());
    let had_other_voters = survey.had_other_voters(id.unwrap_or(0));
    if had_other_voters {
        Behind::after_damage(survey).record(directory)?;
    }
    repair::cut_to_chain(directory, survey, &members)?;
    // A node that was alone and has nothing left would wait for a leader for ever.
    let was_alone = !had_other_voters && owner.is_some_and(|owner| members == [owner]);
    if survey.last_entry().1 == 0 && was_alone {
        repair::set_term(
            directory,
            terms::begin(Beginning::Founding, survey.known_term),
        )?;
        repair::set_members(directory, 1, 1, &members)?;
    }
    Ok(copy)
}

/// Copies all files of the node to a new folder in its directory, and returns the path of that.
pub(crate) fn keep_copy(directory: &Path) -> Result<PathBuf> {
    repair::keep_copy(
        directory,
        &[
            &identity::RECORDS[..],
            &crate::embedded::node::storage::mode::RECORDS,
            &[
                history::FOUNDED,
                crate::embedded::node::directory::unjoined::NAME,
                BEHIND,
                election::MARK.0,
                crate::embedded::node::directory::plain_port::NAME,
                crate::embedded::node::directory::tls_record::NAME,
            ],
        ]
        .concat(),
    )
}

/// Fails if a record of the directory's node is damaged. `members` are those of the log.
pub(crate) fn check_records(directory: &Path, members: &[NodeInfo]) -> Result<()> {
    match &identity::damaged_records(directory, members)[..] {
        [] => Ok(()),
        damage => Err(refusal(directory, damage)),
    }
}

/// Returns a sentence that names the damaged files.
pub(crate) fn describe(directory: &Path, damage: &[Damage]) -> String {
    let mut named: Vec<_> = damage.iter().take(NAMED).map(Damage::to_string).collect();
    if damage.len() > NAMED {
        named.push(format!("and {} more", damage.len() - NAMED));
    }
    let directory = directory.display();
    format!(
        "the data directory {directory} is damaged: {}",
        named.join("; ")
    )
}

/// Returns the error for a damaged directory.
pub(crate) fn refusal(directory: &Path, damage: &[Damage]) -> Error {
    let message = format!(
        "{}. The node does not load it, and nothing was changed: `quorate salvage {}` shows what can be saved, and keeps \
         the original",
        describe(directory, damage),
        directory.display()
    );
    Error::new(ErrorKind::Node, message)
}
