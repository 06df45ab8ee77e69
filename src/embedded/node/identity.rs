//! The owner of a data directory: the id and the address of its node.
//!
//! Two processes that run with the same id could both vote in an election. A directory therefore records its owner
//! once its node has started. For a directory that was made without this library, other records are read: go-dqlite
//! writes the same in `info.yaml`, and the log has the nodes of the cluster.
//!
//! The layout of the log is that of dqlite, `src/raft/uv_encoding.c`, `uv_segment.c` and `uv_snapshot.c`. All numbers
//! are little endian, and every entry begins at a multiple of 8 bytes. A log that is damaged or in another format
//! yields no nodes, because libdqlite is the judge of it.

use std::fs;
use std::path::Path;

use crate::embedded::node::address::Address;
use crate::embedded::node::directory::Directory;
use crate::embedded::node::files::{is_empty_file, refuse};
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::yaml::{YamlNodeStore, one_node, set_one_node};
use crate::node_store::{NodeInfo, NodeStore};

/// The file in which this library records the owner: a list with one node, in the format of [`YamlNodeStore`].
const OWN: &str = "quorate-node.yaml";
/// The file in which go-dqlite's `app` records the owner: a map with `ID`, `Address` and `Role`.
const GO_DQLITE: &str = "info.yaml";
/// The file in which an app of either library keeps the nodes of the cluster.
pub(crate) const CLUSTER: &str = "cluster.yaml";

/// Fails if the data in `directory` belongs to a node other than `id` at `address`. `moved` allows another address.
pub(super) fn check(directory: &Directory, id: u64, address: &str, moved: bool) -> Result<()> {
    let path = directory.path();
    let Some(owner) = owner(path, id)? else {
        return Ok(());
    };
    let its = format!(
        "the data directory {} belongs to node {} at {}, not to node {id} at {address}",
        path.display(),
        owner.id,
        owner.address
    );
    let refused = |cure: String| Err(Error::new(ErrorKind::Config, format!("{its}; {cure}")));
    if owner.id != id {
        return refused(format!(
            "start it as node {}, or give node {id} a directory of its own",
            owner.id
        ));
    }
    if !moved && !is_same_address(&owner.address, address) {
        return refused(
            "if the node has moved there, set its option moved (quorate node --moved)".into(),
        );
    }
    Ok(())
}

/// Records that the data in `directory` belongs to node `id` at `address`.
pub(super) fn note(directory: &Directory, id: u64, address: &str) -> Result<()> {
    YamlNodeStore::open(directory.path().join(OWN))?.set(&[NodeInfo::voter(id, address)])
}

/// Updates the records in `directory` for `nodes`, the new members of its cluster: the list of members, and the
/// address of the directory's own node.
pub(super) fn renew(directory: &Directory, nodes: &[NodeInfo]) -> Result<()> {
    let own = |recorded: NodeInfo| nodes.iter().find(|node| node.id == recorded.id);
    let path = directory.path();
    if let Some(own) = recorded(path)?.and_then(own) {
        note(directory, own.id, &own.address)?;
    }
    let cluster = path.join(CLUSTER);
    // A file that has text but no nodes is not a list of an app.
    let store = YamlNodeStore::open(&cluster)?;
    if is_empty_file(&cluster) || !store.get()?.is_empty() {
        store.set(nodes)?;
    }
    let theirs = path.join(GO_DQLITE);
    match one_node(&theirs)?.and_then(own) {
        Some(own) => set_one_node(&theirs, own),
        None => Ok(()),
    }
}

/// Returns the node that this library has recorded in the directory.
pub(crate) fn recorded(directory: &Path) -> Result<Option<NodeInfo>> {
    let path = directory.join(OWN);
    let recorded = YamlNodeStore::open(&path)?.get()?;
    if recorded.is_empty() && path.exists() && !is_empty_file(&path) {
        refuse(directory, vec![OWN.into()])?;
    }
    Ok(recorded.into_iter().next())
}

/// Returns the node whose data is in the directory, if that can be determined.
fn owner(directory: &Path, id: u64) -> Result<Option<NodeInfo>> {
    if let Some(node) = recorded(directory)? {
        return Ok(Some(node));
    }
    if let Some(node) = one_node(&directory.join(GO_DQLITE))? {
        return Ok(Some(node));
    }
    let mut known = members(directory);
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

/// The type of an entry that changes the configuration.
const CHANGE: u8 = 3;
/// The format of segments, snapshots and configurations.
const FORMAT: u64 = 1;

/// Returns the nodes of the cluster, according to the newest configuration in the log, or none if there is none.
pub(crate) fn members(directory: &Path) -> Vec<NodeInfo> {
    let names: Vec<String> = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .collect();
    let read = |name: &String| fs::read(directory.join(name)).unwrap_or_default();
    // Closed segments are named after their first and last entry, open ones after a counter. Open segments are newer.
    let mut open: Vec<(u64, &String)> =
        numbered(&names, |name| name.strip_prefix("open-")?.parse().ok());
    let mut closed: Vec<(u64, &String)> = numbered(&names, |name| {
        let (first, last) = name.split_once('-')?;
        last.parse::<u64>().ok()?;
        first.parse().ok()
    });
    open.sort_unstable();
    closed.sort_unstable();
    let segments = open.iter().rev().chain(closed.iter().rev());
    if let Some(found) = segments
        .map(|(_, name)| in_segment(&read(name)))
        .find(|one| !one.is_empty())
    {
        return found;
    }
    // snapshot-TERM-INDEX-TIME.meta
    let mut snapshots = numbered(&names, |name| {
        let numbers = name.strip_prefix("snapshot-")?.strip_suffix(".meta")?;
        numbers.split('-').nth(1)?.parse().ok()
    });
    snapshots.sort_unstable();
    snapshots
        .last()
        .map_or_else(Vec::new, |(_, name)| in_snapshot(&read(name)))
}

fn numbered(names: &[String], number: impl Fn(&str) -> Option<u64>) -> Vec<(u64, &String)> {
    names
        .iter()
        .filter_map(|name| Some((number(name)?, name)))
        .collect()
}

/// Returns the members of the last configuration in a segment.
fn in_segment(segment: &[u8]) -> Vec<NodeInfo> {
    let mut found = Vec::new();
    let mut rest = segment;
    if take_u64(&mut rest) != Some(FORMAT) {
        return found;
    }
    // The unused part of an open segment is filled with zeros.
    while let Some(batch) = take_batch(&mut rest) {
        let changes = batch.into_iter().filter(|(kind, _)| *kind == CHANGE);
        found = changes
            .filter_map(|(_, data)| configuration(data))
            .next_back()
            .unwrap_or(found);
    }
    found
}

/// Reads the entries of the next batch, each with its type.
fn take_batch<'a>(rest: &mut &'a [u8]) -> Option<Vec<(u8, &'a [u8])>> {
    // The CRC-32 of the heads and that of the data.
    let _checksums = take(rest, 8)?;
    let count = usize::try_from(take_u64(rest)?).ok()?;
    let heads = take(rest, count.checked_mul(16)?)?;
    if count == 0 {
        return None;
    }
    // A head has the term, the type, three unused bytes and the size.
    let mut entries = Vec::new();
    for head in heads.chunks_exact(16) {
        let size = u32::from_le_bytes(head.get(12..)?.try_into().ok()?) as usize;
        let data = take(rest, size)?;
        take(rest, size.next_multiple_of(8) - size)?;
        entries.push((*head.get(8)?, data));
    }
    Some(entries)
}

fn in_snapshot(meta: &[u8]) -> Vec<NodeInfo> {
    let mut rest = meta;
    if take_u64(&mut rest) != Some(FORMAT) {
        return Vec::new();
    }
    // The checksum, the index of the configuration, and its length.
    let data = take(&mut rest, 24).map(|_| rest);
    data.and_then(configuration).unwrap_or_default()
}

/// Decodes the members of a configuration. Each one is an id, an address that ends with a NUL, and a role.
fn configuration(data: &[u8]) -> Option<Vec<NodeInfo>> {
    let mut rest = data;
    if u64::from(*take(&mut rest, 1)?.first()?) != FORMAT {
        return None;
    }
    let count = take_u64(&mut rest)?;
    let mut members = Vec::new();
    for _ in 0..count {
        let id = take_u64(&mut rest)?;
        let end = rest.iter().position(|byte| *byte == 0)?;
        let address = std::str::from_utf8(take(&mut rest, end)?).ok()?;
        let _nul_and_role = take(&mut rest, 2)?;
        members.push(NodeInfo::voter(id, address));
    }
    Some(members)
}

fn take<'a>(rest: &mut &'a [u8], count: usize) -> Option<&'a [u8]> {
    let (taken, after) = rest.split_at_checked(count)?;
    *rest = after;
    Some(taken)
}

fn take_u64(rest: &mut &[u8]) -> Option<u64> {
    take(rest, 8)?.try_into().ok().map(u64::from_le_bytes)
}
