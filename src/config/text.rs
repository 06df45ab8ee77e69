//! The texts in a connection string: their encoding, and what makes one wrong.
//!
//! Blanks and quotes around a string that was pasted or read from a file are removed, and invisible characters are
//! found.

use std::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::config::bad;
use crate::error::{Error, Result};
use crate::net::address;

/// The characters that are percent-encoded in a part of a connection string: all except RFC
/// 3986's unreserved characters.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// Decodes a part of a connection string. `what` names the part in errors.
pub(super) fn decode(text: &str, what: &str) -> Result<String> {
    let is_hex = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_hexdigit);
    let broken = text.bytes().enumerate().any(|(at, byte)| {
        let behind = text.as_bytes().get(at + 1..).unwrap_or_default();
        byte == b'%' && !(is_hex(behind.first()) && is_hex(behind.get(1)))
    });
    if broken {
        return Err(bad(format!(
            "the {what} has a `%` that is not followed by two hexadecimal digits; write %25 for a `%`"
        )));
    }
    percent_decode_str(text)
        .decode_utf8()
        .map(Into::into)
        .map_err(|error| bad(format!("the percent-encoded {what} is not UTF-8")).with_source(error))
}

/// Encodes a part of a connection string.
pub(super) fn encode(text: &str) -> impl fmt::Display {
    utf8_percent_encode(text, RESERVED)
}

/// Decodes the name of a database, which follows the hosts.
///
/// A character that a URL does not allow there, or that joins options, is a mistake. The resulting name would create
/// another database, or find none.
pub(super) fn decode_name(text: &str) -> Result<String> {
    if let Some(char) = text.chars().find(|char| "&#;=".contains(*char)) {
        return Err(bad(format!(
            "the name of the database is followed by {char:?}, and options begin with `?`, as in \
             /name?option=value&option=value; a {char:?} of the name itself is written %{:02X}",
            u32::from(char)
        )));
    }
    if let Some(char) = text.chars().find(|char| "\"`<>\\^{}|".contains(*char)) {
        return Err(bad(format!(
            "the name of the database has the character {char:?}: remove it, or write %{:02X} if it belongs to the name",
            u32::from(char)
        )));
    }
    decode(text, "database name")
}

/// Returns the error for an invalid host, one of `count`. It names the host by its position, because the text may
/// be a user and a password.
pub(super) fn bad_host(index: usize, count: usize, fault: &address::Fault) -> Error {
    match count {
        1 => bad(format!("the host {fault}")),
        _ => bad(format!("host {} of {count} {fault}", index + 1)),
    }
}

/// The quotes in which a string may be pasted: the opening and the closing one.
pub(super) const QUOTES: [(char, char); 8] = [
    ('"', '"'),
    ('\'', '\''),
    ('`', '`'),
    ('“', '”'),
    ('„', '“'),
    ('‘', '’'),
    ('«', '»'),
    ('<', '>'),
];

/// Reports whether a character is invisible and takes no space: a byte order mark, a
/// zero-width space, a direction mark.
fn is_invisible(char: char) -> bool {
    matches!(
        char,
        '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
    )
}

/// Reports whether a character is ignored at the end of a text: white space, or an invisible character.
pub(super) fn is_blank(char: char) -> bool {
    char.is_whitespace() || is_invisible(char)
}

/// Returns the text without blanks at its ends, such as the line end of the file that it was read from.
pub(super) fn trim(text: &str) -> &str {
    let text = text.trim_start_matches(is_blank);
    let trimmed = text.trim_end_matches(is_blank);
    // After `keyword=`, a blank that follows a backslash belongs to the value.
    let backslashes = trimmed.len() - trimmed.trim_end_matches('\\').len();
    let escaped = match backslashes % 2 {
        0 => 0,
        _ => text[trimmed.len()..]
            .chars()
            .next()
            .map_or(0, char::len_utf8),
    };
    &text[..trimmed.len() + escaped]
}

/// Returns the connection string in a text: without blanks at its ends, and without quotes around the whole of it.
pub(super) fn connection_string(text: &str) -> Result<&str> {
    let text = trim(text);
    let Some(first) = text.chars().next() else {
        return Ok(text);
    };
    let mut opened = QUOTES.iter().filter(|(open, _)| *open == first).peekable();
    if opened.peek().is_none() {
        return Ok(text);
    }
    let rest = &text[first.len_utf8()..];
    match opened.find_map(|(_, close)| rest.strip_suffix(*close)) {
        Some(inner) => Ok(trim(inner)),
        None => Err(bad(format!(
            "the connection string begins with {first:?} and does not end with it: remove it"
        ))),
    }
}

/// Returns what is wrong with a name or a path, as a predicate such as "has a NUL". Invisible characters would lead
/// to another database or another file than the intended one.
pub(super) fn fault_of_name(name: &str) -> Option<&'static str> {
    if name.contains('\0') {
        return Some("has a NUL");
    }
    if name
        .chars()
        .any(|char| char.is_control() || is_invisible(char))
    {
        return Some(
            "has a control character, such as a line break from the file that it was read from: remove it",
        );
    }
    None
}

/// Same as [`fault_of_name`], for a name or a path that is created if it does not exist. It also refuses blanks at
/// the ends, which would go unnoticed there.
pub(super) fn fault_of_new_name(name: &str) -> Option<&'static str> {
    fault_of_name(name).or_else(|| {
        let is_bare = name.trim_matches(is_blank) == name;
        (!is_bare).then_some("begins or ends with a blank (whitespace): remove it")
    })
}
