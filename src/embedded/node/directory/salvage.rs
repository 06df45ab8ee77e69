//! The state of a data directory, and the way out if it is damaged.

use std::path::{Path, PathBuf};

use crate::embedded::node::consensus::behind::{BEHIND, Behind};
use crate::embedded::node::consensus::{election, history};
use crate::embedded::node::directory::Directory;
use crate::embedded::node::directory::identity;
use crate::embedded::node::storage::repair;
use crate::embedded::node::storage::survey::{Damage, Survey, voters};
use crate::embedded::node::storage::terms::{self, Beginning, History};
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::NodeInfo;

/// The most damaged files that an error names.
const NAMED: usize = 5;

/// The last entry of a log. Of two logs of one [`History`], the one with the greater last entry is the newer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LastEntry {
    /// The term in which the entry was made. Each election begins a new term.
    pub term: u64,
    /// The position of the entry in the log, counted from 1.
    pub index: u64,
}

/// What a data directory has. Made by [`inspect`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Inspection {
    /// The node that the directory belongs to, if that is known.
    pub node: Option<NodeInfo>,
    /// The newest members of the cluster that can be read in the log. A spare has none.
    pub members: Vec<NodeInfo>,
    /// The last entry that can be applied. Both numbers are 0 if there is none.
    pub last_entry: LastEntry,
    /// The number of entries, at least, that followed it and are lost to damage. Most are one transaction each.
    pub lost_entries: u64,
    /// The files that keep a node from starting.
    pub damage: Vec<Damage>,
    /// Whether the node still has to be added to its cluster.
    pub is_joining: bool,
    /// The history that the node belongs to, unless an earlier release or another program has begun it.
    pub history: Option<History>,
    /// Whether the node has founded its cluster in an empty directory, and has had no other member.
    pub is_founder: bool,
    /// The address of a node that counts this founder as a member of an older cluster.
    pub older_cluster: Option<String>,
    /// Whether the node may have lost entries, and does not vote until it has caught up. So is a spare without a log.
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
/// A node may run there. A file that it changes meanwhile can then seem damaged, but not twice in the same way.
///
/// # Errors
///
/// [`ErrorKind::Node`] if no node has been set up in the directory, or a file cannot be read.
pub fn inspect(directory: impl AsRef<Path>) -> Result<Inspection> {
    let directory = directory.as_ref();
    identity::check_directory(directory)?;
    Inspection::new(directory, &Survey::of(directory)?)
}

/// Makes a damaged data directory fit to start. It keeps the newest snapshot that is whole, and the entries that follow
/// it up to the first gap, so each database is as it was at one moment. [`inspect`] tells beforehand what is lost.
///
/// The original files are first copied to a new folder in the directory. Returns its path, or `None` if nothing is
/// damaged. A node that has other voters then does not vote until it has caught up.
///
/// # Errors
///
/// [`ErrorKind::Node`] if the directory is not that of a node, is in use, or has no room for the copy.
pub fn salvage(directory: impl AsRef<Path>) -> Result<Option<PathBuf>> {
    identity::check_directory(directory.as_ref())?;
    let directory = Directory::take_over(directory.as_ref())?;
    let path = directory.path();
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
        return Err(refusal(directory, &survey.damage).context("no file tells whose log this is"));
    }
    let copy = keep_copy(directory)?;
    // The next start writes them again.
    for record in records {
        repair::remove(directory, &record.file)?;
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
            &[
                history::FOUNDED,
                BEHIND,
                election::MARK.0,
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
