//! A node store in a YAML file: a sequence of maps with `ID`, `Address` and `Role`.
//!
//! go-dqlite 3 writes the keys in this order. Version 1.11 writes them in alphabetical order, and reads them in
//! upper or lower case.

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use serde_core::de::{self, Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use yaml_serde::{Mapping, Value};

use crate::error::{Error, ErrorKind, Result};
use crate::node_store::durability::{sync_directory, sync_file};
use crate::node_store::{NodeInfo, NodeRole, NodeStore, checked, unknown_role, without_duplicates};

/// Far more than the list of any cluster, and small enough to read without concern.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// libyaml's time grows with the square of the depth of `[` and `{`. A node needs at most two of them.
const MAX_BRACKETS: usize = 2048;

/// The maximum number of symbolic links that are followed, as in Linux.
const MAX_LINKS: usize = 40;

/// The cure for a file that cannot be decoded.
const FORM: &str = "correct the file: a node has an Address such as 10.0.0.1:9001, and an ID and a Role that are whole numbers without quotes";

/// A node store in a YAML file, which go-dqlite can read and write too. The file is a list of maps with `ID`,
/// `Address` and `Role`.
///
/// ```yaml
/// - ID: 3297041220608546238
///   Address: 10.0.0.1:9001
///   Role: 0
/// ```
///
/// A missing `ID` is 0, and a missing `Role` is [`Voter`](super::NodeRole::Voter). Other keys are ignored, and are lost
/// when the list is written. Keys may be in upper or lower case.
///
/// [`get`](NodeStore::get) reads the file every time, so it returns what another process has written.
/// [`set`](NodeStore::set) writes a new file with the mode 0600 beside the old one, syncs it, renames it over the old
/// one and syncs the directory, which must therefore be writable. If the path is a symbolic link, the file that it
/// points to is replaced, and the link stays (go-dqlite replaces the link). If only the last sync fails, `set`
/// returns an error, but the new list is in place. A process that is killed meanwhile can leave a file
/// `.quorate-*.tmp`, which may be removed.
#[derive(Debug)]
pub struct YamlNodeStore {
    path: PathBuf,
}

impl YamlNodeStore {
    /// Opens the store in the file at `path`. A file that does not exist is an empty list, and the first
    /// [`set`](NodeStore::set) creates it.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Store`] if the file exists but cannot be read, or is not a list of nodes. The message contains the
    /// path and, for an error in the YAML, the line.
    pub fn open(path: impl AsRef<Path>) -> Result<Self> {
        let store = YamlNodeStore {
            path: path.as_ref().to_owned(),
        };
        store.get()?;
        Ok(store)
    }

    fn read(&self) -> io::Result<String> {
        let metadata = match fs::metadata(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(String::new()),
            metadata => metadata?,
        };
        // Opening a pipe would wait for its other end.
        if !metadata.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let mut text = String::new();
        match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(text),
            file => file?.take(MAX_FILE_BYTES + 1).read_to_string(&mut text)?,
        };
        if text.len() as u64 > MAX_FILE_BYTES {
            return Err(io::Error::other(format!(
                "it is longer than the {MAX_FILE_BYTES} bytes that a list of nodes may have"
            )));
        }
        Ok(text)
    }

    /// Reads the file and decodes its text.
    fn load<T>(&self, decode: fn(&str) -> yaml_serde::Result<T>) -> Result<T> {
        let text = self.read().map_err(|error| self.failed("read", error))?;
        self.decoded(decode(&text))
    }

    fn decoded<T>(&self, result: yaml_serde::Result<T>) -> Result<T> {
        result.map_err(|error| {
            let message = format!("{}: {error}; {FORM}", self.path.display());
            Error::new(ErrorKind::Store, message).with_source(error)
        })
    }

    fn save(&self, document: &Value) -> Result<()> {
        yaml_serde::to_string(document)
            .map_err(io::Error::other)
            .and_then(|text| replace_file(&self.path, text.as_bytes()))
            .map_err(|error| self.failed("write", error))
    }

    fn failed(&self, verb: &str, error: io::Error) -> Error {
        let message = format!("cannot {verb} {}: {error}", self.path.display());
        Error::new(ErrorKind::Store, message).with_source(error)
    }
}

impl NodeStore for YamlNodeStore {
    fn get(&self) -> Result<Vec<NodeInfo>> {
        self.load(decode)
    }

    fn set(&self, nodes: &[NodeInfo]) -> Result<()> {
        let nodes = checked(nodes)?;
        if self.get().is_ok_and(|current| current == nodes) {
            return Ok(());
        }
        self.save(&nodes.iter().map(encode).collect())
    }
}

/// Reads a list of nodes whose last line may be a note that begins with `prefix`. Returns the rest of that line too.
pub(crate) fn nodes_and_note(path: &Path, prefix: &str) -> Result<(Vec<NodeInfo>, Option<String>)> {
    let store = YamlNodeStore {
        path: path.to_owned(),
    };
    let text = store.read().map_err(|error| store.failed("read", error))?;
    let lines = text.trim_end();
    let (before, last) = lines.rsplit_once('\n').unwrap_or(("", lines));
    let note = last.strip_prefix(prefix);
    let nodes = store.decoded(decode(note.map_or(&text, |_| before)))?;
    Ok((nodes, note.map(str::to_owned)))
}

/// Writes the file that [`nodes_and_note`] reads.
pub(crate) fn set_nodes_and_note(path: &Path, nodes: &[NodeInfo], line: &str) -> Result<()> {
    let store = YamlNodeStore {
        path: path.to_owned(),
    };
    let list = match nodes {
        [] => Ok(String::new()),
        _ => yaml_serde::to_string(&Value::from_iter(checked(nodes)?.iter().map(encode)))
            .map_err(io::Error::other),
    };
    list.and_then(|list| replace_file(path, format!("{list}{line}\n").as_bytes()))
        .map_err(|error| store.failed("write", error))
}

/// Reads the node in the file at `path`, such as go-dqlite's `info.yaml`: a map, like one item of a store's list.
/// Returns `None` if there is no such file.
pub(crate) fn one_node(path: &Path) -> Result<Option<NodeInfo>> {
    let store = YamlNodeStore {
        path: path.to_owned(),
    };
    store.load(decode_one)
}

/// Writes the file that [`one_node`] reads.
pub(crate) fn set_one_node(path: &Path, node: &NodeInfo) -> Result<()> {
    let store = YamlNodeStore {
        path: path.to_owned(),
    };
    store.save(&encode(node))
}

/// Replaces the content of the file at `path`, atomically and durably.
pub(crate) fn replace_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let path = follow_links(path)?;
    let directory = match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    let temporary = directory.join(format!(
        ".quorate-{}-{:016x}.tmp",
        std::process::id(),
        fastrand::u64(..)
    ));
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&temporary)?;
    let renamed = file
        .write_all(content)
        .and_then(|()| sync_file(&file, directory))
        .and_then(|()| fs::rename(&temporary, &path));
    if let Err(error) = renamed {
        // Ignored: the first error is the one to report, and a leftover file does no harm.
        let _ = fs::remove_file(&temporary);
        return Err(error);
    }
    sync_directory(directory)
}

/// Follows the symbolic links of `path`. Unlike `fs::canonicalize`, accepts a link to a file that does not exist.
fn follow_links(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        match fs::read_link(&path) {
            Ok(target) => {
                path.pop();
                path.push(target);
            }
            // Not a link (EINVAL), or the file does not exist yet.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::InvalidInput | io::ErrorKind::NotFound
                ) =>
            {
                return Ok(path);
            }
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::other("too many symbolic links"))
}

/// Parses a list of nodes. A text without a document, and a null document, have no nodes.
fn decode(text: &str) -> yaml_serde::Result<Vec<NodeInfo>> {
    let nodes = document::<Vec<Node>>(text)?.into_iter().flatten();
    Ok(without_duplicates(nodes.map(|node| node.0).collect()))
}

/// Parses a text that has one node, not in a list.
fn decode_one(text: &str) -> yaml_serde::Result<Option<NodeInfo>> {
    Ok(document::<Node>(text)?.map(|node| node.0))
}

fn document<'a, T: Deserialize<'a>>(text: &'a str) -> yaml_serde::Result<Option<T>> {
    if text.matches(['[', '{']).count() > MAX_BRACKETS {
        let message = format!("it has more than the {MAX_BRACKETS} brackets that a list may have");
        return Err(de::Error::custom(message));
    }
    yaml_serde::from_str(text.strip_prefix('\u{feff}').unwrap_or(text))
}

/// Returns the map of a node, with the keys in the order of go-dqlite 3.
fn encode(node: &NodeInfo) -> Value {
    Value::Mapping(Mapping::from_iter([
        ("ID".into(), node.id.into()),
        ("Address".into(), node.address.as_str().into()),
        ("Role".into(), u64::from(node.role).into()),
    ]))
}

/// A node in a file. serde's derive cannot read keys in any letter case.
struct Node(NodeInfo);

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(from: D) -> std::result::Result<Self, D::Error> {
        from.deserialize_map(NodeVisitor)
    }
}

struct NodeVisitor;

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a node, a map with ID, Address and Role")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> std::result::Result<Node, M::Error> {
        let (mut id, mut role): (Option<Option<u64>>, Option<Option<u64>>) = (None, None);
        let mut address: Option<Option<String>> = None;
        while let Some(key) = map.next_key::<Value>()? {
            let key = key.as_str().unwrap_or_default();
            let is_repeated = match key.to_ascii_lowercase().as_str() {
                "id" => id.replace(map.next_value()?).is_some(),
                "address" => address.replace(map.next_value()?).is_some(),
                "role" => role.replace(map.next_value()?).is_some(),
                _ => map.next_value().map(|IgnoredAny| false)?,
            };
            if is_repeated {
                return Err(de::Error::custom(format!("the node has {key} twice")));
            }
        }
        // A null number is 0, as in go-dqlite.
        let [id, role] = [id, role].map(|number| number.flatten().unwrap_or(0));
        let address = address.flatten().filter(|address| !address.is_empty());
        Ok(Node(NodeInfo {
            id,
            address: address.ok_or_else(|| de::Error::custom("the node has no Address"))?,
            role: NodeRole::try_from(role).map_err(|_| de::Error::custom(unknown_role(role)))?,
        }))
    }
}

/// For the fuzz target: checks that a list that can be read can be written, and is then read back unchanged.
#[cfg(any(test, fuzzing))]
pub(crate) fn read_and_write(text: &str) {
    if let Ok(nodes) = decode(text) {
        let written = yaml_serde::to_string(&nodes.iter().map(encode).collect::<Value>());
        let again = written.and_then(|written| decode(&written));
        assert!(again.is_ok_and(|again| again == nodes));
    }
}

#[cfg(test)]
mod tests;
