//! The file `SHA256SUMS` of a backup: its databases with their checksums, in the format that `sha256sum --check` reads.
//! The first line, a comment there, has their number and their source. Further comments name the databases that were damaged.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use ring::digest::{Context, SHA256};

use super::place::{cannot, refused};
use crate::common::Stop;
use crate::sql::output::text::escape;

pub(crate) const NAME: &str = "SHA256SUMS";
const HEAD: &str = "# quorate backup, databases: ";
const LEFT_OUT: &str = "# damaged, and left out: ";
const SOURCE: &str = ", source: ";
/// With it, no database has the name of the manifest, or of the journal of another one.
const ENDING: &str = ".sqlite";
const IN_FILE_NAME: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

#[derive(Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) name: String,
    pub(crate) sha256: String,
}

#[derive(Debug, PartialEq)]
pub(crate) struct Manifest {
    pub(crate) source: String,
    pub(crate) entries: Vec<Entry>,
    /// The names of the databases that were damaged.
    pub(crate) left_out: Vec<String>,
}

/// Returns the name of the file for a database. Other clients may give a database any name, also one with a `/`.
pub(crate) fn file_name(database: &str) -> String {
    // Letters of other scripts stay, so that the name can be read and does not grow.
    let name = encoded(database, char::is_alphanumeric);
    match name.len() <= 255 {
        true => name,
        // The engine accepts a name if this form fits (`names.c`).
        false => encoded(database, |c| !c.is_ascii()),
    }
}

fn encoded(database: &str, stays: fn(char) -> bool) -> String {
    let encode = |c: char| match stays(c) {
        true => c.to_string(),
        false => utf8_percent_encode(&c.to_string(), IN_FILE_NAME).to_string(),
    };
    let name: String = database.chars().map(encode).collect();
    match name.strip_prefix('.') {
        // `cp *` would leave it out.
        Some(rest) => format!("%2E{rest}{ENDING}"),
        None => name + ENDING,
    }
}

/// Returns the checksum and the size of a file.
pub(crate) fn checksum(path: &Path) -> Result<(String, u64), Stop> {
    let read = || {
        let (mut file, mut buffer) = (File::open(path)?, vec![0; 1 << 16]);
        let (mut context, mut size) = (Context::new(&SHA256), 0);
        loop {
            match file.read(&mut buffer)? {
                0 => return Ok((context.finish(), size)),
                count => {
                    context.update(&buffer[..count]);
                    size += count as u64;
                }
            }
        }
    };
    let (digest, size) = read().map_err(cannot("read", path))?;
    let digits = digest.as_ref().iter().map(|byte| format!("{byte:02x}"));
    Ok((digits.collect(), size))
}

impl Manifest {
    pub(crate) fn new(source: &str, entries: Vec<Entry>, left_out: Vec<String>) -> Manifest {
        let source = escape(source);
        Manifest {
            source,
            entries,
            left_out,
        }
    }

    /// Reads the manifest of a folder. Returns `None` if that is not a backup.
    pub(crate) fn read(folder: &Path) -> Result<Option<Manifest>, Stop> {
        let path = folder.join(NAME);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(cannot("read", &path))?,
        };
        let text = String::from_utf8_lossy(&bytes);
        let Some(rest) = text.trim_start_matches('\u{feff}').strip_prefix(HEAD) else {
            return Ok(None);
        };
        Manifest::parse(rest).map(Some).ok_or_else(|| {
            refused(format!(
                "{} is damaged: use another backup, or restore each file separately",
                path.display()
            ))
        })
    }

    /// Parses the text after [`HEAD`].
    fn parse(text: &str) -> Option<Manifest> {
        let mut lines = text.lines().filter(|line| !line.trim().is_empty());
        let (count, source) = lines.next()?.split_once(SOURCE)?;
        let name_in = |file: &str| {
            let name = percent_decode_str(file.strip_suffix(ENDING)?)
                .decode_utf8()
                .ok()?;
            (file_name(&name) == file).then(|| name.into_owned())
        };
        let (mut entries, mut left_out) = (Vec::new(), Vec::new());
        for line in lines {
            if let Some(file) = line.strip_prefix(LEFT_OUT) {
                left_out.push(name_in(file)?);
            } else {
                let (sha256, file) = line.split_once("  ")?;
                let (name, sha256) = (name_in(file)?, sha256.to_owned());
                entries.push(Entry { name, sha256 });
            }
        }
        let source = source.to_owned();
        (count.parse() == Ok(entries.len())).then_some(Manifest {
            source,
            entries,
            left_out,
        })
    }

    pub(crate) fn text(&self) -> String {
        let mut text = format!("{HEAD}{}{SOURCE}{}\n", self.entries.len(), self.source);
        // They come first, so that a file that is cut loses none of them unnoticed.
        for name in &self.left_out {
            // Writing to a string never fails.
            let _ = writeln!(text, "{LEFT_OUT}{}", file_name(name));
        }
        for entry in &self.entries {
            let _ = writeln!(text, "{}  {}", entry.sha256, file_name(&entry.name));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_is_read_back_and_no_cut_goes_unnoticed() {
        let mut random = fastrand::Rng::with_seed(39);
        let parts = [
            "a", "/", ".", "..", "%", "%2F", " ", "\n", "\r", "\\", "ё", "\u{2028}", ENDING,
        ];
        for _ in 0..500 {
            let (count, damaged) = (random.usize(1..4), random.usize(..3));
            let mut name = || {
                (0..random.usize(..5))
                    .map(|_| parts[random.usize(..parts.len())])
                    .collect::<String>()
            };
            let entries = (0..count)
                .map(|_| Entry {
                    name: name(),
                    sha256: "0".repeat(64),
                })
                .collect();
            let left_out = (0..damaged).map(|_| name()).collect();
            let manifest = Manifest::new(&name(), entries, left_out);
            for entry in &manifest.entries {
                assert!(
                    !file_name(&entry.name).contains(['/', '\\', '\n', ' ']),
                    "{entry:?}"
                );
            }
            let text = manifest.text().split_off(HEAD.len());
            assert_eq!(
                Manifest::parse(&text.replace('\n', "\r\n")).as_ref(),
                Some(&manifest)
            );
            let cut = text
                .get(..random.usize(..text.len() - 1))
                .and_then(Manifest::parse);
            // A name may be cut to another one, whose file is then missing.
            assert!(cut.is_none_or(|cut| cut.entries.len() == count && cut != manifest));
        }
    }
}
