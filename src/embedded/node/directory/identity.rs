//! The owner of a data directory: the id and the address of its node.
//!
//! Two processes that run with the same id could both vote in an election. A directory therefore records its owner
//! once its node has started. For a directory that was made without this library, other records are read: go-dqlite
//! writes the same in `info.yaml`, and the log has the nodes of the cluster.
//!
//! The last line of the record states the format of the directory. Each release reads the record before it changes a file, and those up
//! to 0.6 know no formats. So the line is a node whose id is a text: they refuse that, and quote it.

use std::path::Path;

use crate::embedded::node::directory::Directory;
use crate::embedded::node::directory::files::{has_log, is_empty_file, refuse};
use crate::embedded::node::directory::stand_in;
use crate::embedded::node::storage::format::DIRECTORY_FORMAT;
use crate::embedded::node::storage::survey::Damage;
use crate::embedded::node::storage::{listing, repair};
use crate::embedded::node::transport::address::Address;
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::yaml::{
    YamlNodeStore, nodes_and_note, one_node, set_nodes_and_note, set_one_node,
};
use crate::node_store::{NodeInfo, NodeStore};

/// The id of a node that starts a cluster. A new data directory is set up with this node as the only voter. Every
/// other node has to be added to the cluster through its leader.
pub const BOOTSTRAP_ID: u64 = 1;

/// The other id that starts a cluster: the hash that go-dqlite and the original driver give their first node.
pub const BOOTSTRAP_ID_HASHED: u64 = 0x2dc1_7185_8c31_55be;

/// The file in which this library records the owner: a list with one node, in the format of [`YamlNodeStore`], and the format.
const OWN: &str = "quorate-node.yaml";
/// The line with the format begins so. Its number and a space follow.
const FORMAT_LINE: &str = "- ID: format ";
/// The file in which go-dqlite's `app` records the owner: a map with `ID`, `Address` and `Role`.
const GO_DQLITE: &str = "info.yaml";
/// The file in which an app of either library keeps the nodes of the cluster.
pub(crate) const CLUSTER: &str = "cluster.yaml";
/// The file that exists until an app was added to its cluster.
pub(crate) const JOIN: &str = "join";
/// The files that name nodes. A start writes each of them again from the others and the log.
pub(crate) const RECORDS: [&str; 3] = [OWN, GO_DQLITE, CLUSTER];

/// Fails if the data in `directory` belongs to a node other than `id` at `address`. `moved` allows another address.
pub(crate) fn check(directory: &Directory, id: u64, address: &str, moved: bool) -> Result<()> {
    let path = directory.path();
    check_format(path)?;
    let Some(owner) = owner(path, id)? else {
        return Ok(());
    };
    let is_owner = owner.id == id && (moved || is_same_address(&owner.address, address));
    if is_owner || was_given_to(path, id, address)? {
        return Ok(());
    }
    let source = match recorded(path)? {
        Some(_) => OWN,
        None if path.join(GO_DQLITE).exists() => GO_DQLITE,
        None => "its log",
    };
    let its = format!(
        "the data directory {} belongs to node {} at {}, not to node {id} at {address}, according to {source}",
        path.display(),
        owner.id,
        owner.address
    );
    let cure = match owner.id == id {
        true => "if the node has moved there, set its option moved (quorate node --moved)".into(),
        false => format!(
            "start it as node {}, or give node {id} a directory of its own",
            owner.id
        ),
    };
    Err(Error::new(ErrorKind::Config, format!("{its}; {cure}")))
}

/// Reports whether `info.yaml` and the log both have node `id` at `address`. Programs for go-dqlite give a copy of a
/// directory to another member by replacing that file, and do not know the record of this library.
fn was_given_to(directory: &Path, id: u64, address: &str) -> Result<bool> {
    let is_it = |node: &NodeInfo| node.id == id && node.address == address;
    let named = one_node(&directory.join(GO_DQLITE)).is_ok_and(|node| node.iter().any(is_it));
    Ok(named && members(directory)?.iter().any(is_it))
}

/// Records that the data in `directory` belongs to node `id` at `address`.
pub(crate) fn note(directory: &Directory, id: u64, address: &str) -> Result<()> {
    write(directory.path(), Some(NodeInfo::voter(id, address)))
}

/// Records that a directory has today's format. Its owner stays as it is.
pub(crate) fn note_format(directory: &Path) -> Result<()> {
    write(directory, recorded(directory)?)
}

fn write(directory: &Path, owner: Option<NodeInfo>) -> Result<()> {
    if read(directory)? == (owner.clone(), Some(DIRECTORY_FORMAT)) {
        return Ok(());
    }
    let line =
        format!("{FORMAT_LINE}{DIRECTORY_FORMAT} of this directory needs quorate 0.7 or later");
    set_nodes_and_note(&directory.join(OWN), owner.as_slice(), &line)
}

/// Returns the owner and the format, as far as they are recorded.
fn read(directory: &Path) -> Result<(Option<NodeInfo>, Option<u32>)> {
    let (nodes, line) = nodes_and_note(&directory.join(OWN), FORMAT_LINE)?;
    let format = line.and_then(|line| line.split(' ').next()?.parse().ok());
    Ok((nodes.into_iter().next(), format))
}

/// Fails if a later release has written the directory. A record that cannot be read is [damage](damaged_records).
pub(crate) fn check_format(directory: &Path) -> Result<()> {
    match read(directory) {
        Ok((_, Some(format))) if format > DIRECTORY_FORMAT => {
            let message = format!(
                "the data directory {} has the format {format} of a later release of quorate: use that release, or restore a backup \
                 into a new directory",
                directory.display()
            );
            Err(Error::new(ErrorKind::Node, message))
        }
        _ => Ok(()),
    }
}

/// Removes that record, from a directory without data.
pub(crate) fn forget(directory: &Path) -> Result<()> {
    repair::remove(directory, OWN)
}

/// Updates the records in `directory` for `nodes`, the new members of its cluster: the list of members, and the
/// address of the directory's own node. Unless that is the only member, the directory is about to be copied to others,
/// and so has no owner until its next start.
pub(crate) fn renew(directory: &Directory, nodes: &[NodeInfo]) -> Result<()> {
    let own = |recorded: NodeInfo| nodes.iter().find(|node| node.id == recorded.id);
    let path = directory.path();
    let recorded = recorded(path)?;
    let cluster = path.join(CLUSTER);
    // A file that has text but no nodes is not a list of an app.
    let store = YamlNodeStore::open(&cluster)?;
    if is_empty_file(&cluster) || !store.get()?.is_empty() {
        store.set(nodes)?;
    }
    let theirs = path.join(GO_DQLITE);
    if let Some(own) = one_node(&theirs)?.and_then(own) {
        set_one_node(&theirs, own)?;
    }
    // This comes last: after an interruption, only this record may have an older address than the other.
    match recorded.and_then(own) {
        Some(own) if nodes.len() == 1 => note(directory, own.id, &own.address),
        _ => write(path, None),
    }
}

/// Returns the node that this library has recorded in the directory.
pub(crate) fn recorded(directory: &Path) -> Result<Option<NodeInfo>> {
    let path = directory.join(OWN);
    let (owner, format) = read(directory)?;
    if owner.is_none() && format.is_none() && path.exists() && !is_empty_file(&path) {
        refuse(directory, vec![OWN.into()])?;
    }
    Ok(owner)
}

/// Like [`recorded`], but also for a directory that only go-dqlite has used.
pub(super) fn recorded_by_any(directory: &Path) -> Result<Option<NodeInfo>> {
    match recorded(directory)? {
        None if directory.join(GO_DQLITE).exists() => read_record(directory, GO_DQLITE),
        own => Ok(own),
    }
}

/// Returns the node whose data is in the directory, if that can be determined.
fn owner(directory: &Path, id: u64) -> Result<Option<NodeInfo>> {
    if let Some(node) = recorded(directory)? {
        return Ok(Some(node));
    }
    if let Some(node) = one_node(&directory.join(GO_DQLITE))? {
        return Ok(Some(node));
    }
    let mut known = members(directory)?;
    // The log of a cluster with several nodes lists them, but not which of them it belongs to.
    let own = known.iter().position(|member| member.id == id);
    Ok(match own {
        Some(own) => Some(known.swap_remove(own)),
        None if known.len() == 1 => known.pop(),
        None => None,
    })
}

/// Reports whether two addresses are the same, perhaps written in two ways.
fn is_same_address(recorded: &str, given: &str) -> bool {
    if recorded == given {
        return true;
    }
    let resolve = |text| Address::parse(text).and_then(|address| address.resolve());
    match (resolve(recorded), resolve(given)) {
        (Ok(recorded), Ok(given)) => recorded == given,
        _ => false,
    }
}

/// Returns the nodes of the cluster, according to the newest configuration in the log, or none if there is none.
pub(crate) fn members(directory: &Path) -> Result<Vec<NodeInfo>> {
    listing::members(directory)
}

/// Reports whether a node with this id starts a cluster.
pub(crate) fn is_first(id: u64) -> bool {
    matches!(id, BOOTSTRAP_ID | BOOTSTRAP_ID_HASHED)
}

/// Checks that `directory` is the data directory of an existing node. Use it to avoid creating a new node at a mistyped
/// path.
///
/// # Errors
///
/// [`ErrorKind::Node`] if the directory is missing, cannot be read, or has no files of a node.
pub fn check_directory(directory: impl AsRef<Path>) -> Result<()> {
    let directory = &stand_in::directory_of(directory)?;
    let has_record =
        || directory.join(OWN).exists() || matches!(read_record(directory, GO_DQLITE), Ok(Some(_)));
    let why = match directory.is_dir() {
        true if has_record() || has_log(directory)? => return Ok(()),
        true => ": it has no files of a node",
        false => "",
    };
    let message = format!("there is no data directory {}{why}", directory.display());
    Err(Error::new(ErrorKind::Node, message))
}

/// Returns the first node in one of the [`RECORDS`].
fn read_record(directory: &Path, name: &str) -> Result<Option<NodeInfo>> {
    match name {
        OWN => recorded(directory),
        GO_DQLITE => one_node(&directory.join(name)),
        _ => Ok(YamlNodeStore::open(directory.join(name))?.get()?.pop()),
    }
}

/// Returns the records that cannot be read, or that contradict both each other and `members`, which are those of the
/// log and have a checksum.
pub(crate) fn damaged_records(directory: &Path, members: &[NodeInfo]) -> Vec<Damage> {
    let is_app = directory.join(GO_DQLITE).exists();
    let mut damage = Vec::new();
    let [own, theirs, _] = RECORDS.map(|name| match read_record(directory, name) {
        // Beside a plain node, this file may be the user's.
        _ if name == CLUSTER && !is_app => None,
        Ok(None) if !directory.join(name).exists() || is_empty_file(&directory.join(name)) => None,
        // It has only the format.
        Ok(None) if name == OWN => None,
        Ok(Some(node)) if node.id != 0 || name == CLUSTER => Some(node),
        _ => {
            damage.push(Damage::new(name, "does not describe a node"));
            None
        }
    });
    if let (Some(own), Some(theirs)) = (own, theirs) {
        let is_member = |node: &NodeInfo| {
            let mut members = members.iter();
            members.any(|member| member.id == node.id && member.address == node.address)
        };
        match (is_member(&own), is_member(&theirs)) {
            (true, false) => damage.push(Damage::new(GO_DQLITE, "names another node than the log")),
            // Only the address is another one if a start at a new address has failed, or another tool has set the members.
            (false, true) if members.iter().all(|member| member.id != own.id) => {
                damage.push(Damage::new(OWN, "names another node than the log"));
            }
            _ => {}
        }
    }
    damage
}

/// Returns the node of a directory, from a record that is not `damaged`, or else as the only one of `members`.
pub(crate) fn find_owner(
    directory: &Path,
    members: &[NodeInfo],
    damaged: &[Damage],
) -> Option<NodeInfo> {
    let whole = [OWN, GO_DQLITE].into_iter();
    let mut whole = whole.filter(|name| damaged.iter().all(|damage| damage.file != *name));
    let recorded = whole.find_map(|name| read_record(directory, name).ok()?);
    match members {
        [only] => recorded.or_else(|| Some(only.clone())),
        _ => recorded,
    }
}
