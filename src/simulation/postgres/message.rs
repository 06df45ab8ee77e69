//! The messages of PostgreSQL's protocol, from the server's side (see "Message Formats" in its manual).

use crate::value::Value;

/// The OIDs of the two types in use.
pub(super) const INT8: i32 = 20;
const TEXT: i32 = 25;

/// Reads the fields of a message. The driver has sent the message, so a truncated one is a fault of the simulation or
/// the driver, and ends the run.
pub(super) struct Fields<'a>(pub(super) &'a [u8]);

impl<'a> Fields<'a> {
    pub(super) fn bytes(&mut self, len: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(len);
        self.0 = rest;
        taken
    }

    pub(super) fn text(&mut self) -> &'a str {
        let len = self.0.iter().position(|byte| *byte == 0);
        let text = self.bytes(len.expect("the end of a text"));
        self.0 = &self.0[1..];
        std::str::from_utf8(text).expect("a text in UTF-8")
    }

    pub(super) fn i16(&mut self) -> i16 {
        i16::from_be_bytes(self.bytes(2).try_into().expect("two bytes"))
    }

    pub(super) fn i32(&mut self) -> i32 {
        i32::from_be_bytes(self.bytes(4).try_into().expect("four bytes"))
    }

    /// Reads a count and that many formats: one for all values, or one for each.
    pub(super) fn formats(&mut self) -> Vec<i16> {
        let count = self.i16();
        (0..count).map(|_| self.i16()).collect()
    }
}

/// Returns the format of a value, given the formats in a message.
fn format(formats: &[i16], index: usize) -> i16 {
    match formats {
        [] => 0,
        [one] => *one,
        several => several[index],
    }
}

/// Reads the parameters of a Bind message, which are integers.
pub(super) fn params(fields: &mut Fields<'_>) -> Vec<i64> {
    let formats = fields.formats();
    let count = fields.i16() as usize;
    let value = |index| {
        let len = fields.i32() as usize;
        let bytes = fields.bytes(len);
        match format(&formats, index) {
            0 => std::str::from_utf8(bytes)
                .expect("digits")
                .parse()
                .expect("digits"),
            _ => i64::from_be_bytes(bytes.try_into().expect("an int8")),
        }
    };
    (0..count).map(value).collect()
}

/// Appends a message.
pub(super) fn put(tag: u8, parts: &[&[u8]], out: &mut Vec<u8>) {
    let len: usize = parts.iter().map(|part| part.len()).sum();
    out.push(tag);
    out.extend_from_slice(&(len as i32 + 4).to_be_bytes());
    parts.iter().for_each(|part| out.extend_from_slice(part));
}

/// Appends a RowDescription. Each column is a text or an int8, and belongs to no table.
pub(super) fn put_columns(are_texts: &[bool], out: &mut Vec<u8>) {
    let mut body = (are_texts.len() as i16).to_be_bytes().to_vec();
    for is_text in are_texts {
        let (oid, size): (i32, i16) = if *is_text { (TEXT, -1) } else { (INT8, 8) };
        body.extend(b"n\0\0\0\0\0\0\0");
        body.extend(oid.to_be_bytes());
        body.extend(size.to_be_bytes());
        body.extend((-1_i32).to_be_bytes());
        body.extend([0, 0]);
    }
    put(b'T', &[&body], out);
}

/// Appends a DataRow.
pub(super) fn put_row(row: &[Value], formats: &[i16], out: &mut Vec<u8>) {
    let mut body = (row.len() as i16).to_be_bytes().to_vec();
    for (index, value) in row.iter().enumerate() {
        let bytes = match (value, format(formats, index)) {
            (Value::Int(number), 0) => number.to_string().into_bytes(),
            (Value::Int(number), _) => number.to_be_bytes().to_vec(),
            (Value::Text(text), _) => text.as_bytes().to_vec(),
            (other, _) => panic!("the value {other:?}"),
        };
        body.extend((bytes.len() as i32).to_be_bytes());
        body.extend(bytes);
    }
    put(b'D', &[&body], out);
}

/// Appends an ErrorResponse.
pub(super) fn put_error(severity: &str, code: &str, text: &str, out: &mut Vec<u8>) {
    let mut body = Vec::new();
    for (field, value) in [
        (b'S', severity),
        (b'V', severity),
        (b'C', code),
        (b'M', text),
    ] {
        body.push(field);
        body.extend_from_slice(value.as_bytes());
        body.push(0);
    }
    put(b'E', &[&body, &[0]], out);
}
