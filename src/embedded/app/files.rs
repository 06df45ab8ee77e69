//! The files in a data directory that identify its node. They are those of go-dqlite, so that a directory of one
//! library opens in the other.
//!
//! | file | content |
//! | --- | --- |
//! | `info.yaml` | the id and address of the node |
//! | `cluster.yaml` | the nodes of the cluster, as a node store |
//! | `join` | none; the file exists until the node was added to its cluster |
//!
//! A directory in which a file of the user has one of these names is refused.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::embedded::node::directory::identity::forget;
pub(super) use crate::embedded::node::private_address;
use crate::embedded::node::{
    Address, BOOTSTRAP_ID_HASHED, CLUSTER, Directory, JOIN, PRIVATE, Record, SOCKET, check_records,
    has_log, is_empty_file, is_first, is_socket, members, reconfigure_in, recorded, refuse,
};
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::yaml::{YamlNodeStore, one_node, set_one_node};
use crate::node_store::{NodeInfo, NodeStore};

pub(crate) const INFO: &str = "info.yaml";

/// The identity that the program asks for.
pub(super) struct Wanted<'a> {
    pub(super) address: Option<&'a str>,
    /// A function that returns the address of a node that has none yet, if the program gives none.
    pub(super) default_address: fn() -> Result<String>,
    /// The nodes of the cluster to join.
    pub(super) cluster: &'a [String],
    /// Whether joining a cluster is an error for a node that is alone and has data. Otherwise it continues alone, as
    /// in go-dqlite.
    pub(super) must_join: bool,
}

/// The identity of the node that the directory is for.
pub(super) struct Identity {
    pub(super) id: u64,
    pub(super) address: String,
    /// Whether the address may have changed.
    pub(super) has_moved: bool,
    /// Whether the node still has to be added to its cluster.
    pub(super) joins: bool,
    /// Whether it has never been a member of one, as far as its directory tells.
    pub(super) is_unattached: bool,
    /// Whether it is the only member of its cluster, although it was given others to join.
    pub(super) stays_alone: bool,
}

/// Returns the path of the file with the addresses of the cluster.
pub(crate) fn store_path(directory: &Path) -> PathBuf {
    directory.join(CLUSTER)
}

/// Returns the address that the directory records, if a node was ever set up there.
pub(crate) fn recorded_address(directory: &Path) -> Result<Option<String>> {
    Ok(one_node(&directory.join(INFO))?.map(|node| node.address))
}

/// Records whether the node still has to be added to its cluster.
pub(super) fn record_joining(directory: &Path, joins: bool) -> Result<()> {
    let path = directory.join(JOIN);
    match joins {
        true => fs::write(&path, "").map_err(|error| unwritable(&path, error)),
        false => remove(&path),
    }
}

/// Removes a file, if it exists.
fn remove(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(unwritable(path, error)),
        _ => Ok(()),
    }
}

fn unwritable(path: &Path, error: io::Error) -> Error {
    let message = format!("cannot write {}: {error}", path.display());
    Error::new(ErrorKind::Node, message).with_source(error)
}

/// Reports whether a node has been set up in the directory, or has run there.
pub(crate) fn has_node(directory: &Path) -> Result<bool> {
    Ok(is_only_a_node(&directory.join(INFO))
        || recorded(directory)?.is_some()
        || has_log(directory)?)
}

/// Reports whether a file describes a node, with an id and with no other keys than those of a node.
fn is_only_a_node(path: &Path) -> bool {
    let is_of_node = |line: &str| {
        let key = line.split(':').next().unwrap_or_default().trim();
        matches!(&*key.to_ascii_lowercase(), "" | "id" | "address" | "role")
    };
    one_node(path).is_ok_and(|node| node.is_some_and(|node| node.id != 0))
        && fs::read_to_string(path).is_ok_and(|text| text.lines().all(is_of_node))
}

/// Fails if a file that an app would overwrite, delete or misread is not that of an app.
fn check_files(path: &Path, wanted: &Wanted<'_>) -> Result<()> {
    let (info, cluster) = (path.join(INFO), store_path(path));
    let has_node = has_node(path)?;
    // In the directory of a node, a file that cannot be read is damaged, and its own error says where.
    let (known, has_list) = match has_node {
        true => (
            one_node(&info)?,
            !YamlNodeStore::open(&cluster)?.get()?.is_empty(),
        ),
        false => (None, false),
    };
    let may_join = match &known {
        Some(known) => !is_first(known.id),
        // A start that was interrupted may have left this file alone.
        None => has_node || !wanted.cluster.is_empty(),
    };
    let has_info = known.is_some_and(|known| known.id != 0);
    let own = [
        (INFO, has_info || has_node && is_empty_file(&info)),
        (CLUSTER, has_list || has_node && is_empty_file(&cluster)),
        (JOIN, may_join && is_empty_file(&path.join(JOIN))),
        (SOCKET, is_socket(&path.join(SOCKET))),
    ];
    let foreign = own
        .into_iter()
        .filter(|(name, is_own)| !is_own && fs::symlink_metadata(path.join(name)).is_ok());
    refuse(path, foreign.map(|(name, _)| name.into()).collect())
}

/// Determines which node the directory is for, and writes its files if they are missing.
pub(super) fn identify(directory: &Directory, wanted: &Wanted<'_>) -> Result<Identity> {
    let path = directory.path();
    let log = members(path)?;
    if !log.is_empty() {
        check_records(path, &log)?;
    }
    check_files(path, wanted)?;
    let ran_as = recorded(path)?;
    // A node that started a cluster has a log, and a node that has joined one has no file `join`. A spare has
    // neither.
    let is_new = |known: &NodeInfo| {
        let is_member = !is_first(known.id) && !path.join(JOIN).exists();
        ran_as.is_none() && log.is_empty() && !is_member
    };
    let known = match one_node(&path.join(INFO))? {
        Some(known) => Some(known),
        None => ran_as.clone().or_else(|| find_self(&log, wanted.address)),
    };
    match known {
        // A failed start has left its files, and now another identity is wanted.
        Some(known) if is_new(&known) && !is_as_wanted(path, &known, wanted) => {
            set_up(path, wanted)
        }
        Some(known) if is_redirected(path, &known, &log, wanted)? => {
            forget(path)?;
            let address = wanted.address.or(Some(&known.address));
            set_up(path, &Wanted { address, ..*wanted })
        }
        Some(known) => identify_known(directory, known, &log, wanted),
        None if log.len() > 1 => Err(Error::new(
            ErrorKind::Config,
            format!(
                "the data directory {} belongs to one of {} nodes, but does not record which one: give the address of the node",
                path.display(),
                log.len()
            ),
        )),
        None => set_up(path, wanted),
    }
}

/// Reports whether a directory was set up for the wanted identity.
fn is_as_wanted(path: &Path, known: &NodeInfo, wanted: &Wanted<'_>) -> bool {
    let joins = !others(wanted.cluster, &known.address).is_empty();
    wanted
        .address
        .is_none_or(|address| address == known.address)
        && joins == path.join(JOIN).exists()
}

/// Reports whether a node waits to join, and has neither a log nor been listed by a cluster. One that has left has been.
fn is_unattached(path: &Path, known: &NodeInfo, log: &[NodeInfo], stored: &[NodeInfo]) -> bool {
    path.join(JOIN).exists() && log.is_empty() && stored.iter().all(|node| node.id != known.id)
}

/// Reports whether a node has reached a cluster: only a cluster tells the ids of its nodes.
fn has_met_cluster(stored: &[NodeInfo]) -> bool {
    stored.iter().any(|node| node.id != 0)
}

/// Reports whether an unattached node needs a new identity: it has another address now, or is sent away from a cluster
/// that may have added it just before a crash. No two clusters then know one id.
fn is_redirected(
    path: &Path,
    known: &NodeInfo,
    log: &[NodeInfo],
    wanted: &Wanted<'_>,
) -> Result<bool> {
    let stored = YamlNodeStore::open(store_path(path))?.get()?;
    let address = wanted.address.unwrap_or(&known.address);
    let others = others(wanted.cluster, address);
    let is_new = |other: &NodeInfo| stored.iter().all(|node| node.address != other.address);
    let differs = address != known.address || has_met_cluster(&stored) && others.iter().any(is_new);
    Ok(
        differs
            && !others.is_empty()
            && is_unattached(path, known, log, &stored)
            && !has_log(path)?,
    )
}

/// Returns the node that a log belongs to, if the directory does not record it.
fn find_self(log: &[NodeInfo], address: Option<&str>) -> Option<NodeInfo> {
    match log {
        [only] => Some(only.clone()),
        several => several
            .iter()
            .find(|node| Some(node.address.as_str()) == address)
            .cloned(),
    }
}

fn random_id() -> Result<u64> {
    let random = ring::rand::generate(&ring::rand::SystemRandom::new());
    let none = |_| {
        Error::new(
            ErrorKind::Node,
            "the system gives no random bytes for a node's id",
        )
    };
    Ok(u64::from_le_bytes(random.map_err(none)?.expose()).max(2))
}

/// Sets up a directory in which no node has run yet.
fn set_up(path: &Path, wanted: &Wanted<'_>) -> Result<Identity> {
    let address = match wanted.address {
        Some(address) => address.to_owned(),
        None => (wanted.default_address)()?,
    };
    let others = others(wanted.cluster, &address);
    let joins = !others.is_empty();
    let id = match joins {
        true => random_id()?,
        false => BOOTSTRAP_ID_HASHED,
    };
    let known = if joins {
        others
    } else {
        vec![NodeInfo::voter(id, &address)]
    };
    // In this order, a start that is interrupted anywhere leaves files that the next one takes for those of an app. It
    // writes the list if that is missing.
    remove(&store_path(path))?;
    remove(&path.join(INFO))?;
    record_joining(path, joins)?;
    set_one_node(&path.join(INFO), &NodeInfo::voter(id, &address))?;
    YamlNodeStore::open(store_path(path))?.set(&known)?;
    Ok(Identity {
        id,
        address,
        has_moved: false,
        joins,
        is_unattached: joins,
        stays_alone: false,
    })
}

fn identify_known(
    directory: &Directory,
    known: NodeInfo,
    log: &[NodeInfo],
    wanted: &Wanted<'_>,
) -> Result<Identity> {
    let path = directory.path();
    let mut joins = path.join(JOIN).exists();
    let store = YamlNodeStore::open(store_path(path))?;
    let stored = store.get()?;
    let is_alone = !joins && is_only_member(&known, log, &stored);
    let address = match wanted.address {
        Some(address) => address.to_owned(),
        // A copy of the directory is in use.
        None if is_alone && known.address.starts_with(PRIVATE) && !is_free(&known.address) => {
            private_address()?
        }
        // Such as a project's folder on its way to a test.
        None if !is_alone
            && wanted.must_join
            && Record::read(path).is_some_and(|record| record.is_copy) =>
        {
            let (path, address) = (path.display(), &known.address);
            let message = format!(
                "the data directory {path} is a copy of that of the member {address}, and would write to its cluster. If it \
                 replaces the original, give address={address}; for a database of its own, restore a backup"
            );
            return Err(Error::new(ErrorKind::Config, message));
        }
        None => known.address.clone(),
    };
    let has_moved = address != known.address;
    let others = others(wanted.cluster, &address);
    if has_moved && !is_alone {
        return Err(Error::new(
            ErrorKind::Config,
            format!(
                "the data directory {} belongs to a node that the other members of its cluster know at {}, not at \
                 {address}: give it the same address, or let it leave the cluster and join from a new directory; if all \
                 addresses have changed, see `quorate recover --help`",
                path.display(),
                known.address
            ),
        ));
    }
    if is_alone && !others.is_empty() && wanted.must_join {
        let others: Vec<_> = others.iter().map(|node| node.address.as_str()).collect();
        return Err(Error::new(
            ErrorKind::Config,
            format!(
                "the data directory {} has a database of its own, which cannot be merged with that of {}: omit the \
                 option join here and give the other nodes join={address}, or join with an empty directory",
                path.display(),
                others.join(",")
            ),
        ));
    }
    // The log has the address as well. It may be ahead of `info.yaml` if an earlier start was interrupted here.
    if is_alone && log.iter().any(|own| own.address != address) {
        reconfigure_in(directory, &[NodeInfo::voter(known.id, &address)])?;
    }
    let is_unattached = is_unattached(path, &known, log, &stored);
    // The members may have been set by force, with another tool.
    let is_elsewhere = is_alone && stored.iter().all(|node| node.address != address);
    if has_moved || is_elsewhere {
        store.set(&[NodeInfo::voter(known.id, &address)])?;
    } else if stored.is_empty() {
        // The directory was not made by an app.
        joins = joins && !others.is_empty();
        let own = [NodeInfo::voter(known.id, &address)];
        store.set(match (joins, log) {
            (true, _) => &others,
            (false, []) => &own,
            (false, log) => log,
        })?;
    } else if is_unattached && !has_met_cluster(&stored) && !others.is_empty() && others != stored {
        // The addresses to join were corrected.
        store.set(&others)?;
    }
    if has_moved || !path.join(INFO).exists() {
        set_one_node(&path.join(INFO), &NodeInfo::voter(known.id, &address))?;
    }
    // A start at this address may have failed after the lines above, before the node recorded it.
    let has_moved = has_moved || is_alone;
    Ok(Identity {
        id: known.id,
        address,
        has_moved,
        joins,
        is_unattached: is_unattached && joins,
        stays_alone: is_alone && !others.is_empty(),
    })
}

/// Reports whether the node is the only one in its cluster. A spare has no log, and a node that is just joining may
/// have a log that lists only others.
fn is_only_member(known: &NodeInfo, log: &[NodeInfo], stored: &[NodeInfo]) -> bool {
    match log {
        [] => is_first(known.id) && stored.len() <= 1,
        [only] => only.id == known.id,
        _ => false,
    }
}

/// Returns the nodes of `cluster` except the one at `address`.
fn others(cluster: &[String], address: &str) -> Vec<NodeInfo> {
    cluster
        .iter()
        .filter(|other| *other != address)
        .map(|other| NodeInfo::voter(0, other))
        .collect()
}

fn is_free(address: &str) -> bool {
    Address::parse(address)
        .and_then(|address| address.resolve())
        .is_ok_and(|address| address.check_free().is_ok())
}
