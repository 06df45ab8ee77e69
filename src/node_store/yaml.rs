//! A node store in a YAML file: a sequence of maps with `ID`, `Address` and `Role`.
//!
//! go-dqlite 3 writes the keys in this order. Version 1.11 writes them in alphabetical order, and reads them in
//! upper or lower case.

use std::borrow::Cow;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError, StrInput};

use crate::error::{Error, ErrorKind, Result};
use crate::node_store::durability::{sync_directory, sync_file};
use crate::node_store::{NodeInfo, NodeRole, NodeStore, checked, unknown_role, without_duplicates};

/// Far more than the list of any cluster, and small enough to read without concern.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// The maximum number of symbolic links that are followed, as in Linux.
const MAX_LINKS: usize = 40;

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
/// when the list is written. Keys may be in upper or lower case. YAML aliases are rejected.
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

    /// Reads the file and decodes its text; see [`decode`].
    fn nodes(&self, is_one: bool) -> Result<Vec<NodeInfo>> {
        let text = self.read().map_err(|error| self.failed("read", error))?;
        decode(&text, is_one).map_err(|problem| {
            let message = format!(
                "{}, line {}: {}",
                self.path.display(),
                problem.line,
                problem.message
            );
            let error = Error::new(ErrorKind::Store, message);
            match problem.source {
                Some(source) => error.with_source(source),
                None => error,
            }
        })
    }

    fn failed(&self, verb: &str, error: io::Error) -> Error {
        let message = format!("cannot {verb} {}: {error}", self.path.display());
        Error::new(ErrorKind::Store, message).with_source(error)
    }
}

impl NodeStore for YamlNodeStore {
    fn get(&self) -> Result<Vec<NodeInfo>> {
        self.nodes(false)
    }

    fn set(&self, nodes: &[NodeInfo]) -> Result<()> {
        let nodes = checked(nodes)?;
        if self.get().is_ok_and(|current| current == nodes) {
            return Ok(());
        }
        replace_file(&self.path, encode(&nodes).as_bytes())
            .map_err(|error| self.failed("write", error))
    }
}

/// Reads the node in the file at `path`, such as go-dqlite's `info.yaml`: a map, like one item of a store's list.
/// Returns `None` if there is no such file.
pub(crate) fn one_node(path: &Path) -> Result<Option<NodeInfo>> {
    let store = YamlNodeStore {
        path: path.to_owned(),
    };
    let nodes = store.nodes(true)?;
    Ok(nodes.into_iter().next())
}

/// Writes the file that [`one_node`] reads.
pub(crate) fn set_one_node(path: &Path, node: &NodeInfo) -> Result<()> {
    let store = YamlNodeStore {
        path: path.to_owned(),
    };
    let item = encode(std::slice::from_ref(node));
    // The item of a list, without its indentation.
    let map: String = item
        .lines()
        .filter_map(|line| Some(format!("{}\n", line.get(2..)?)))
        .collect();
    replace_file(path, map.as_bytes()).map_err(|error| store.failed("write", error))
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

/// The reason a text is not a list of nodes.
#[derive(Debug)]
struct Problem {
    /// The line, counted from 1.
    line: usize,
    message: String,
    source: Option<ScanError>,
}

type Parsed<T> = std::result::Result<T, Problem>;

fn problem<T>(line: usize, message: impl Into<String>) -> Parsed<T> {
    Err(Problem {
        line,
        message: message.into(),
        source: None,
    })
}

/// Parses a list of nodes or, if `is_one` is true, a text that has one node, not in a list. A text without a document
/// and a null document have no nodes.
fn decode(text: &str, is_one: bool) -> Parsed<Vec<NodeInfo>> {
    let mut events = Events {
        parser: Parser::new_from_str(text.strip_prefix('\u{feff}').unwrap_or(text)),
    };
    let mut nodes = Vec::new();
    let mut documents = 0;
    loop {
        match events.next()? {
            (Event::StreamEnd, _) => return Ok(without_duplicates(nodes)),
            (Event::DocumentStart(_), line) => {
                documents += 1;
                if documents > 1 {
                    return problem(line, "a second document begins here; keep one list");
                }
            }
            (Event::MappingStart(..), line) if is_one => nodes.push(events.node(line)?),
            (Event::SequenceStart(..), _) if !is_one => events.nodes(&mut nodes)?,
            (Event::Scalar(text, style, ..), _) if is_null(&text, style) => {}
            (Event::StreamStart | Event::DocumentEnd | Event::Nothing, _) => {}
            (event, line) => {
                let wanted = if is_one {
                    "one node"
                } else {
                    "a list of nodes"
                };
                return problem(
                    line,
                    format!("expected {wanted}, found {}", kind_of(&event)),
                );
            }
        }
    }
}

/// Formats a list of nodes in the layout of go-dqlite 3.
fn encode(nodes: &[NodeInfo]) -> String {
    nodes
        .iter()
        .map(|node| {
            format!(
                "- ID: {}\n  Address: {}\n  Role: {}\n",
                node.id,
                scalar(&node.address),
                u64::from(node.role)
            )
        })
        .collect()
}

/// Returns `text` as a scalar that both YAML 1.1 and 1.2 read as a string. A common `host:port` is unchanged,
/// and anything else is written in double quotes and ASCII.
///
/// A host of digits alone is quoted, because YAML 1.1 reads `10:20` as a number in base 60.
fn scalar(text: &str) -> Cow<'_, str> {
    let plain = text.rsplit_once(':').is_some_and(|(host, port)| {
        host.starts_with(|c: char| c.is_ascii_alphanumeric())
            && host
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'))
            && host.contains(|c: char| c == '.' || c.is_ascii_alphabetic())
            && !port.is_empty()
            && port.chars().all(|c| c.is_ascii_digit())
    });
    if plain {
        return Cow::Borrowed(text);
    }
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            ' '..='~' => quoted.push(c),
            _ => quoted.push_str(&format!("\\U{:08X}", u32::from(c))),
        }
    }
    quoted.push('"');
    Cow::Owned(quoted)
}

struct Events<'a> {
    parser: Parser<'a, StrInput<'a>>,
}

impl<'a> Events<'a> {
    fn next(&mut self) -> Parsed<(Event<'a>, usize)> {
        match self.parser.next_event() {
            Some(Ok((event, span))) => Ok((event, span.start.line())),
            Some(Err(error)) => Err(Problem {
                line: error.marker().line(),
                message: error.info().to_owned(),
                source: Some(error),
            }),
            None => Ok((Event::StreamEnd, 0)),
        }
    }

    /// Reads nodes up to the end of the current sequence.
    fn nodes(&mut self, nodes: &mut Vec<NodeInfo>) -> Parsed<()> {
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(()),
                (Event::MappingStart(..), line) => nodes.push(self.node(line)?),
                (event, line) => {
                    return problem(
                        line,
                        format!(
                            "expected a node, a map with ID, Address and Role, found {}",
                            kind_of(&event)
                        ),
                    );
                }
            }
        }
    }

    /// Reads a node up to the end of the map that began on `first_line`.
    fn node(&mut self, first_line: usize) -> Parsed<NodeInfo> {
        let (mut id, mut address, mut role) = (None, None, None);
        loop {
            let (key, line) = match self.next()? {
                (Event::MappingEnd, _) => break,
                (Event::Scalar(key, ..), line) => (key, line),
                (event, _) => {
                    self.skip(event)?;
                    let (value, _) = self.next()?;
                    self.skip(value)?;
                    continue;
                }
            };
            let twice = if key.eq_ignore_ascii_case("ID") {
                id.replace(self.number("ID")?.0).is_some()
            } else if key.eq_ignore_ascii_case("Address") {
                address.replace(self.address()?).is_some()
            } else if key.eq_ignore_ascii_case("Role") {
                role.replace(self.role()?).is_some()
            } else {
                let (value, _) = self.next()?;
                self.skip(value)?;
                false
            };
            if twice {
                return problem(line, format!("the node has {key} twice; keep one"));
            }
        }
        match address {
            Some(address) => Ok(NodeInfo {
                id: id.unwrap_or(0),
                address,
                role: role.unwrap_or_default(),
            }),
            None => problem(first_line, "the node has no Address; give it one"),
        }
    }

    fn address(&mut self) -> Parsed<String> {
        match self.next()? {
            (Event::Scalar(text, style, ..), _) if !text.is_empty() && !is_null(&text, style) => {
                Ok(text.into_owned())
            }
            (event, line) => problem(
                line,
                format!(
                    "Address has to be a text such as 10.0.0.1:9001, found {}",
                    kind_of(&event)
                ),
            ),
        }
    }

    fn role(&mut self) -> Parsed<NodeRole> {
        let (number, line) = self.number("Role")?;
        NodeRole::try_from(number).or_else(|_| problem(line, unknown_role(number)))
    }

    /// Reads a number, and returns it with its line. Null is 0, as in go-dqlite.
    fn number(&mut self, key: &str) -> Parsed<(u64, usize)> {
        match self.next()? {
            (Event::Scalar(text, style, ..), line) if is_null(&text, style) => Ok((0, line)),
            (Event::Scalar(text, ScalarStyle::Plain, ..), line) => match parse_number(&text) {
                Some(number) => Ok((number, line)),
                None => problem(
                    line,
                    format!(
                        "{key} has to be a whole number from 0 to {}, found {text:?}",
                        u64::MAX
                    ),
                ),
            },
            (event, line) => problem(
                line,
                format!(
                    "{key} has to be a whole number without quotes, found {}",
                    kind_of(&event)
                ),
            ),
        }
    }

    /// Skips the value that begins with `first`, however deep it is.
    fn skip(&mut self, first: Event<'a>) -> Parsed<()> {
        let mut depth = 0_usize;
        let mut event = first;
        loop {
            match event {
                Event::SequenceStart(..) | Event::MappingStart(..) => depth += 1,
                Event::SequenceEnd | Event::MappingEnd => depth = depth.saturating_sub(1),
                _ => {}
            }
            if depth == 0 {
                return Ok(());
            }
            event = self.next()?.0;
        }
    }
}

/// Parses a decimal or `0x` number. Refuses a leading zero: it is octal in YAML 1.1, and decimal in 1.2.
fn parse_number(text: &str) -> Option<u64> {
    if let Some(digits) = text.strip_prefix("0x") {
        return match digits.starts_with('+') {
            true => None,
            false => u64::from_str_radix(digits, 16).ok(),
        };
    }
    if text.starts_with('+') || (text.starts_with('0') && text.len() > 1) {
        return None;
    }
    text.parse().ok()
}

fn is_null(text: &str, style: ScalarStyle) -> bool {
    style == ScalarStyle::Plain && matches!(text, "" | "~" | "null" | "Null" | "NULL")
}

fn kind_of(event: &Event<'_>) -> &'static str {
    match event {
        Event::Scalar(text, style, ..) if is_null(text, *style) => "nothing",
        Event::Scalar(text, ..) if text.is_empty() => "an empty text",
        Event::Scalar(_, ScalarStyle::Plain, ..) => "a plain text",
        Event::Scalar(..) => "a quoted text",
        Event::SequenceStart(..) => "a list",
        Event::MappingStart(..) => "a map",
        Event::Alias(_) => "an alias (write its value out)",
        _ => "the end of the file",
    }
}

/// For the fuzz target: checks that a list that can be read can be written, and is then read back unchanged.
#[cfg(any(test, fuzzing))]
pub(crate) fn read_and_write(text: &str) {
    if let Ok(nodes) = decode(text, false) {
        let written = encode(&nodes);
        assert!(decode(&written, false).is_ok_and(|again| again == nodes));
    }
}

#[cfg(test)]
mod tests;
