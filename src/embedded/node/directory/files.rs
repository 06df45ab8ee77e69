//! The names that libdqlite takes for its own in a data directory, and the check that no other file has one.
//!
//! | name | what libdqlite does with such a file |
//! | --- | --- |
//! | `tmp-*` | deletes it |
//! | `snapshot-N-N-N`, `snapshot-N-N-N.meta` | deletes one without the other, and reads a pair as a snapshot |
//! | `N-N`, `open-N` | reads it as a segment of the log, and may cut, rename or delete it |
//! | `metadata1`, `metadata2` | deletes it if it is short, and overwrites it |
//! | `.probe`, `.probe_fallocate` | deletes it |
//! | a name of 128 bytes or more | aborts the process |
//!
//! Sources: `uv.c`, `uv_fs.c`, `uv_metadata.c`, `uv_segment.c` and `uv_snapshot.c` of raft 0.15 and of dqlite 1.18.6.
//!
//! A file with such a name is the node's if libdqlite spells the name in that way and the file begins as libdqlite
//! begins it. A file that a crash has left without content is the node's only beside other files of a node.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use crate::embedded::node::storage::format::{FORMAT, LZ4};
use crate::error::{Error, ErrorKind, Result};

const SQLITE: &[u8] = b"SQLite format 3\0";
/// The number of bytes of a file that are examined.
const HEAD: u64 = 4096;
/// raft's limit for the name of a file, in bytes, with its NUL.
const NAME_LIMIT: usize = 128;
/// The most digits that raft reads of each number in the name of a closed segment, and the number that it writes.
const INDEX_DIGITS: usize = 16;
/// The most files that an error names.
const NAMED: usize = 5;

/// Whose a file is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    /// libdqlite leaves it alone, or it has nothing to lose.
    Irrelevant,
    Node,
    /// A crash may have left it, if a node has run in the directory.
    Leftover,
    Other,
}

/// Fails if libdqlite would delete, change or misread a file in `directory` that no node has written.
pub(crate) fn check(directory: &Path) -> Result<()> {
    let owners = owners(directory)?;
    let has_node = owners.iter().any(|(_, owner)| *owner == Owner::Node);
    let is_foreign = |owner: Owner| owner == Owner::Other || owner == Owner::Leftover && !has_node;
    let foreign = owners.into_iter().filter(|(_, owner)| is_foreign(*owner));
    let foreign: Vec<_> = foreign.map(|(name, _)| name).collect();
    // To move a damaged file of the node away would lose its data.
    let may_be_damaged = foreign.iter().any(|name| is_written_by_node(name));
    refuse(directory, foreign).map_err(|error| match may_be_damaged {
        true => Error::new(
            error.kind(),
            format!(
                "{}; but if they are the node's own, leave them, and run `quorate salvage {}`",
                error.message(),
                directory.display()
            ),
        ),
        false => error,
    })
}

/// Returns the files that have the name of a segment, a snapshot or metadata, but do not begin as one.
pub(crate) fn unrecognised(directory: &Path) -> Result<Vec<String>> {
    let owners = owners(directory)?.into_iter();
    let foreign = owners.filter(|(name, owner)| *owner == Owner::Other && is_written_by_node(name));
    Ok(foreign.map(|(name, _)| name).collect())
}

/// Reports whether a name is that of a segment, a snapshot or metadata, spelled as libdqlite does.
pub(crate) fn is_written_by_node(name: &str) -> bool {
    spelling(name) == Some(Spelling::Exact)
}

/// Reports whether a node has written a log, a snapshot or a term to `directory`.
pub(crate) fn has_log(directory: &Path) -> Result<bool> {
    let owners = owners(directory)?;
    Ok(owners.iter().any(|(_, owner)| *owner == Owner::Node))
}

/// Fails if a name in `directory` is too long for a libdqlite with assertions.
pub(crate) fn check_lengths(directory: &Path) -> Result<()> {
    let names = names(directory)?;
    match names.iter().find(|name| name.len() >= NAME_LIMIT) {
        None => Ok(()),
        Some(name) => Err(Error::new(
            ErrorKind::Node,
            format!(
                "the data directory {} has {name:?}, and a name of {NAME_LIMIT} bytes or more makes libdqlite abort the \
                 process: move it away, or give the node a directory of its own",
                directory.display()
            ),
        )),
    }
}

/// Reports whether `path` is an SQLite database.
pub(crate) fn is_sqlite_file(path: &Path) -> bool {
    // The node does not use the file, so one that cannot be read is no error.
    head(path).is_ok_and(|head| head.is_some_and(|head| head.starts_with(SQLITE)))
}

/// Reports whether `path` is a regular file without content.
pub(crate) fn is_empty_file(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|file| file.is_file() && file.len() == 0)
}

/// Reports whether `path` is a socket.
pub(crate) fn is_socket(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket())
}

/// Fails if `foreign`, the names of files in `directory` that the node would take for its own, is not empty.
pub(crate) fn refuse(directory: &Path, mut foreign: Vec<String>) -> Result<()> {
    if foreign.is_empty() {
        return Ok(());
    }
    foreign.sort_unstable();
    let named: Vec<_> = (foreign.iter().take(NAMED))
        .map(|name| format!("{name:?}"))
        .collect();
    let more = match foreign.len().saturating_sub(NAMED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    Err(Error::new(
        ErrorKind::Node,
        format!(
            "the data directory {} has files that a node has not written, or that are damaged, and that it would \
             delete, overwrite or misread: {}{more}; move them away, or give the node a directory of its own",
            directory.display(),
            named.join(", ")
        ),
    ))
}

fn owners(directory: &Path) -> Result<Vec<(String, Owner)>> {
    let with_owner = |name: String| owner(directory, &name).map(|owner| (name, owner));
    names(directory)?.into_iter().map(with_owner).collect()
}

pub(crate) fn names(directory: &Path) -> Result<Vec<String>> {
    let entries = fs::read_dir(directory).map_err(|error| unreadable(directory, error))?;
    entries
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
        .collect::<io::Result<_>>()
        .map_err(|error| unreadable(directory, error))
}

fn owner(directory: &Path, name: &str) -> Result<Owner> {
    let path = directory.join(name);
    if let Some(rest) = name.strip_prefix("tmp-") {
        return temporary_owner(&path, rest);
    }
    if matches!(name, ".probe" | ".probe_fallocate") {
        return Ok(match head(&path)? {
            Some(head) if is_blank(&head) => Owner::Irrelevant,
            _ => Owner::Other,
        });
    }
    match spelling(name) {
        None => return Ok(Owner::Irrelevant),
        Some(Spelling::Loose) => return Ok(Owner::Other),
        Some(Spelling::Exact) => {}
    }
    let Some(head) = head(&path)? else {
        return Ok(Owner::Other);
    };
    let is_snapshot = name.starts_with("snapshot-");
    let is_compressed = is_snapshot && head.starts_with(&LZ4);
    let is_cut = FORMAT.starts_with(&head) || is_snapshot && LZ4.starts_with(&head);
    // The first sector of the first write may not have reached the disk.
    let is_torn = name.starts_with("open-") && head.starts_with(&[0; 8]);
    Ok(if head.starts_with(&FORMAT) || is_compressed {
        Owner::Node
    } else if name.starts_with(|first: char| first.is_ascii_digit()) {
        // A name of 32 digits is no accident: this is a damaged segment.
        Owner::Leftover
    } else if is_cut || is_torn || is_blank(&head) {
        // The first file of a node is its metadata, so a crash may have left nothing else.
        match name.starts_with("metadata") {
            true => Owner::Irrelevant,
            false => Owner::Leftover,
        }
    } else {
        Owner::Other
    })
}

/// Returns the owner of the file `tmp-` and `rest`.
fn temporary_owner(path: &Path, rest: &str) -> Result<Owner> {
    // libdqlite fails to delete a directory, and ignores that.
    if fs::symlink_metadata(path).is_ok_and(|file| file.is_dir()) {
        return Ok(Owner::Irrelevant);
    }
    let is_named_after_file = !rest.starts_with("open-")
        && !rest.starts_with("metadata")
        && spelling(rest) == Some(Spelling::Exact);
    // 1.18 writes a compressed snapshot to a name of mkstemp(3).
    let is_random = rest.len() == 6 && rest.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if !is_named_after_file && !is_random {
        return Ok(Owner::Other);
    }
    Ok(match head(path)? {
        // A loss of power may leave any content.
        Some(_) if is_named_after_file => Owner::Leftover,
        Some(head) if head.starts_with(&LZ4) || is_blank(&head) => Owner::Leftover,
        _ => Owner::Other,
    })
}

/// How a name that libdqlite takes for its own is spelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Spelling {
    /// As libdqlite writes it.
    Exact,
    /// In another way that scanf(3) accepts: with spaces, signs, or another number of leading zeros.
    Loose,
}

/// Returns the spelling of the name of a segment, a snapshot or metadata, or `None` for any other name.
fn spelling(name: &str) -> Option<Spelling> {
    let is_plain = |number: &&str| {
        number
            .parse::<u64>()
            .is_ok_and(|n| n.to_string() == *number)
    };
    let is_index =
        |number: &&str| number.len() == INDEX_DIGITS && number.bytes().all(|b| b.is_ascii_digit());
    let is_exact = if matches!(name, "metadata1" | "metadata2") {
        true
    } else if let Some(rest) = name.strip_prefix("open-") {
        numbers(rest, 1, usize::MAX)?.iter().all(is_plain)
    } else if let Some(rest) = name.strip_prefix("snapshot-") {
        let rest = rest.strip_suffix(".meta").unwrap_or(rest);
        numbers(rest, 3, usize::MAX)?.iter().all(is_plain)
    } else {
        numbers(name, 2, INDEX_DIGITS)?.iter().all(is_index)
    };
    Some(match is_exact {
        true => Spelling::Exact,
        false => Spelling::Loose,
    })
}

/// Splits a text that consists of `count` numbers with `-` between them, as scanf(3) reads them: each has any white
/// space, and then at most `width` characters, an optional sign and digits.
fn numbers(mut text: &str, count: usize, width: usize) -> Option<Vec<&str>> {
    let mut found = Vec::with_capacity(count);
    for index in 0..count {
        if index > 0 {
            text = text.strip_prefix('-')?;
        }
        let signed = text.trim_start_matches([' ', '\t', '\n', '\x0b', '\x0c', '\r']);
        let digits = signed.strip_prefix(['+', '-']).unwrap_or(signed);
        let rest = digits.trim_start_matches(|c: char| c.is_ascii_digit());
        if rest.len() == digits.len() || signed.len() - rest.len() > width {
            return None;
        }
        found.push(text.get(..text.len() - rest.len())?);
        text = rest;
    }
    text.is_empty().then_some(found)
}

/// Returns the first bytes of a regular file, or `None` for anything else.
fn head(path: &Path) -> Result<Option<Vec<u8>>> {
    // Opening a pipe would wait for its other end.
    if !path.is_file() {
        return Ok(None);
    }
    let mut head = Vec::new();
    match File::open(path).and_then(|file| file.take(HEAD).read_to_end(&mut head)) {
        Ok(_) => Ok(Some(head)),
        // A node that runs has just renamed it.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unreadable(path, error)),
    }
}

fn is_blank(head: &[u8]) -> bool {
    head.iter().all(|byte| *byte == 0)
}

/// Returns the content of a file, or `None` if it does not exist.
pub(crate) fn read_if_present(path: &Path) -> Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| unreadable(path, error)),
    }
}

pub(crate) fn unreadable(path: &Path, error: io::Error) -> Error {
    let message = format!("cannot read {}: {error}", path.display());
    Error::new(ErrorKind::Node, message).with_source(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_scanf_reads_them() {
        for name in [
            "open-1",
            "0000000000000001-0000000000000020",
            "snapshot-1-1024-99",
            "snapshot-1-1024-99.meta",
            "metadata2",
        ] {
            assert_eq!(spelling(name), Some(Spelling::Exact), "{name}");
        }
        for name in [
            "2024-12",
            "-1-2",
            "1- 2",
            "open-01",
            "open--1",
            "snapshot-2024-01-02",
        ] {
            assert_eq!(spelling(name), Some(Spelling::Loose), "{name}");
        }
        for name in [
            "2024-12-01",
            "2024-12.csv",
            "1 -2",
            "00000000000000001-2",
            "open-",
            "open-source",
            "snapshot-1-2",
            "snapshot-1-2-3.txt",
            "metadata3",
        ] {
            assert_eq!(spelling(name), None, "{name}");
        }
    }

    #[test]
    fn numbers_are_found_in_any_text_that_was_made_of_them() {
        let mut random = fastrand::Rng::with_seed(27);
        for _ in 0..10_000 {
            let mut letter = || {
                random
                    .choice(['0', '1', '9', '-', '+', ' ', 'x', 'é'])
                    .unwrap()
            };
            let text: String = (0..7).map(|_| letter()).collect();
            if let Some(found) = numbers(&text, 2, INDEX_DIGITS) {
                assert_eq!(found.join("-"), text);
            }
            let (first, last) = (random.u32(..), random.u32(..));
            assert_eq!(spelling(&format!("{first}-{last}")), Some(Spelling::Loose));
            let exact = format!("{first:016}-{last:016}");
            assert_eq!(spelling(&exact), Some(Spelling::Exact));
        }
    }
}
