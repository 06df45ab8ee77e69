//! Formats values as text.

use std::fmt::Write;

use chrono::SecondsFormat;
use quorate::ValueRef;

/// The text for NULL, in formats that do not leave it empty.
pub(super) const NULL: &str = "NULL";

/// Appends a value: a blob as `x'0aff'`, a time as in RFC 3339, a text unchanged.
pub(crate) fn push(value: &ValueRef<'_>, out: &mut String) {
    // Writing to a string never fails.
    let _ = match value {
        ValueRef::Null => out.write_str(NULL),
        ValueRef::Bool(value) => write!(out, "{value}"),
        ValueRef::Int(value) => write!(out, "{value}"),
        ValueRef::Float(value) => write!(out, "{}", float(*value)),
        ValueRef::Text(text) | ValueRef::Decimal(text) | ValueRef::Json(text) => {
            out.write_str(text)
        }
        ValueRef::Blob(bytes) => {
            out.push_str("x'");
            push_hex(bytes, out);
            out.write_str("'")
        }
        ValueRef::Timestamp(time) => {
            out.write_str(&time.to_rfc3339_opts(SecondsFormat::AutoSi, true))
        }
        ValueRef::Date(date) => write!(out, "{date}"),
        ValueRef::Uuid(uuid) => write!(out, "{uuid}"),
        _ => out.write_str("?"),
    };
}

/// Formats a number so that it is read back as the same value, and not as an integer.
pub(crate) fn float(value: f64) -> String {
    if value.is_nan() {
        return "NaN".into();
    }
    if value.is_infinite() {
        return if value > 0.0 { "Infinity" } else { "-Infinity" }.into();
    }
    format!("{value:?}")
}

/// Returns `1 row`, or `2 rows`.
pub(crate) fn rows(count: u64) -> String {
    match count {
        1 => "1 row".into(),
        count => format!("{count} rows"),
    }
}

/// Appends two hexadecimal digits for each byte.
pub(super) fn push_hex(bytes: &[u8], out: &mut String) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    out.reserve(2 * bytes.len());
    for byte in bytes {
        out.push(DIGITS[usize::from(byte >> 4)].into());
        out.push(DIGITS[usize::from(byte & 15)].into());
    }
}

/// Escapes characters that move a terminal's cursor or change the direction of writing: a newline as `\n`, an
/// escape character as `\x1b`.
pub(crate) fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        // Writing to a string never fails.
        let _ = match c {
            '\n' => out.write_str("\\n"),
            '\r' => out.write_str("\\r"),
            '\t' => out.write_str("\\t"),
            c if c.is_control() => write!(out, "\\x{:02x}", u32::from(c)),
            c if is_special(c) => unicode(c, &mut out),
            c => out.write_char(c),
        };
    }
    out
}

/// Like [`escape`], for a whole output, whose lines and tabs stay. If it is JSON, it remains valid.
pub(crate) fn for_terminal(text: &str, is_json: bool) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' | '\t' => out.push(c),
            _ if !is_special(c) => out.push(c),
            // Writing to a string never fails.
            _ if is_json => _ = write!(out, "\\u{:04x}", u32::from(c)),
            _ => out.push_str(&escape(c.encode_utf8(&mut [0; 4]))),
        }
    }
    out
}

/// Reports whether a character is a control character or a line separator, or changes the direction of writing.
pub(crate) fn is_special(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        || matches!(c, '\u{200e}' | '\u{200f}' | '\u{061c}')
}

fn unicode(c: char, out: &mut String) -> std::fmt::Result {
    write!(out, "\\u{{{:04x}}}", u32::from(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_of_value_has_its_text() {
        let time = chrono::DateTime::parse_from_rfc3339("2024-02-29T12:00:00.5+01:00").unwrap();
        let uuid = uuid::Uuid::from_bytes([7; 16]);
        for (value, text) in [
            (ValueRef::Null, "NULL"),
            (ValueRef::Bool(true), "true"),
            (ValueRef::Int(i64::MIN), "-9223372036854775808"),
            (ValueRef::Float(1.0), "1.0"),
            (ValueRef::Float(1e300), "1e300"),
            (ValueRef::Float(f64::NEG_INFINITY), "-Infinity"),
            (ValueRef::Text("a\nb"), "a\nb"),
            (ValueRef::Blob(&[0, 0xff]), "x'00ff'"),
            (ValueRef::Timestamp(time), "2024-02-29T12:00:00.500+01:00"),
            (ValueRef::Uuid(uuid), "07070707-0707-0707-0707-070707070707"),
        ] {
            let mut out = String::new();
            push(&value, &mut out);
            assert_eq!(out, text);
        }
    }

    #[test]
    fn output_contains_no_control_sequences() {
        assert_eq!(
            escape("a\r\n\tю\u{1b}[2J\u{9b}\u{202e}\u{2028}\\n"),
            "a\\r\\n\\tю\\x1b[2J\\x9b\\u{202e}\\u{2028}\\n"
        );
    }
}
