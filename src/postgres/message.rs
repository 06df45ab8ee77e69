//! Encodes the messages that run a statement, and decodes the server's description of one: the types of its parameters,
//! and its columns (PostgreSQL's manual, "Message Formats"). No I/O.
//!
//! The part that is the same in each run of a prepared statement is encoded once, and copied.

use postgres_types::Type;

use crate::error::{Error, ErrorKind, Result};
#[cfg(feature = "postgres")]
use crate::pool::capabilities::OwnParams;
use crate::postgres::server::Server;
use crate::postgres::value::array;
use crate::postgres::value::check::Checks;
use crate::postgres::value::decode::Form;
use crate::postgres::value::encode::{
    BINARY, TEXT, base, encode, format_of, is_text_for, may_take_text,
};
#[cfg(feature = "postgres")]
use crate::postgres::value::encode::{encode_own, own_format};
use crate::value::ValueRef;
use crate::value::row::{Column, SentColumn, ServerType};
use crate::value::terminated::Terminated;

// Message tags.
const BIND: u8 = b'B';
const CLOSE: u8 = b'C';
const COPY_DATA: u8 = b'd';
const COPY_DONE: u8 = b'c';
const COPY_FAIL: u8 = b'f';
const DESCRIBE: u8 = b'D';
const EXECUTE: u8 = b'E';
const PARSE: u8 = b'P';
const QUERY: u8 = b'Q';
const SYNC: u8 = b'S';

/// The size of a Sync, which ends the messages of a [`Template`], in bytes.
pub(crate) const SYNC_SIZE: usize = 5;
const EXECUTE_SIZE: usize = 10;

/// The code for a statement in Describe and Close. Describing the statement, not the portal, is
/// known to work on Picodata.
const STATEMENT: u8 = b'S';
/// The length of a NULL.
const NULL: [u8; 4] = (-1_i32).to_be_bytes();

/// The messages that run a prepared statement, except the values of its parameters.
#[derive(Debug)]
pub(crate) struct Template {
    /// Bind up to the values, with its length unset. Parse precedes it if the statement has no name.
    head: Box<[u8]>,
    /// The position of Bind in `head`.
    bind: usize,
    /// The parameters that take some values in binary and others as text: the index of each, the position of its
    /// format code in `head`, and its type.
    open: Box<[(usize, usize, Type)]>,
    /// The part of Bind after the values.
    formats: Box<[u8]>,
    /// Execute, for all rows, and Sync. Describe precedes them if the statement has no name.
    run: Box<[u8]>,
}

impl Template {
    /// Encodes the messages for a statement, which the server knows by its name, or else is sent its text each time.
    /// `formats` are the format codes to request for the columns: one for each column, or one for all.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] if there are more parameters or columns than a message can count.
    pub(crate) fn new<'t>(
        name: Option<&str>,
        text: &str,
        server: Server,
        types: impl ExactSizeIterator<Item = &'t Type> + Clone,
        formats: &[i16],
    ) -> Result<Self> {
        let (mut head, mut after, mut run) = (Vec::new(), Vec::new(), Vec::new());
        if name.is_none() {
            parse("", text, types.clone().map(Type::oid), &mut head)?;
            describe("", &mut run)?;
        }
        let bind = head.len();
        let codes = types.clone().map(|kind| format_of(kind, server));
        begin_bind(name.unwrap_or_default(), codes, &mut head)?;
        // The format codes are followed by the number of values.
        let count = types.len();
        let formats_at = head.len() - size_of::<u16>() - count * size_of::<i16>();
        let open = (types.enumerate())
            .filter(|(_, kind)| may_take_text(kind, server))
            .map(|(index, kind)| (index, formats_at + index * size_of::<i16>(), kind.clone()));
        put_formats(formats.iter().copied(), &mut after)?;
        execute(&mut run)?;
        Ok(Template {
            head: head.into(),
            bind,
            open: open.collect(),
            formats: after.into(),
            run: run.into(),
        })
    }

    /// Appends the messages with these values, one for each parameter.
    ///
    /// # Errors
    ///
    /// A value does not fit its parameter. The messages are then partly appended.
    #[inline]
    pub(crate) fn write<'t>(
        &self,
        server: Server,
        types: impl Iterator<Item = &'t Type>,
        values: &[ValueRef<'_>],
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let start = out.len();
        out.extend_from_slice(&self.head);
        for (index, at, kind) in &self.open {
            let value = values.get(*index);
            let is_text = value.is_some_and(|value| is_text_for(*value, kind, server));
            let place = out.get_mut(start + at..start + at + size_of::<i16>());
            if is_text && let Some(place) = place {
                place.copy_from_slice(&TEXT.to_be_bytes());
            }
        }
        for (index, (value, kind)) in values.iter().zip(types).enumerate() {
            put_param(out, |out| encode(index + 1, *value, kind, server, out))?;
        }
        out.extend_from_slice(&self.formats);
        set_length(start + self.bind, out)?;
        out.extend_from_slice(&self.run);
        Ok(())
    }

    /// Like [`write`](Template::write), with values that encode themselves, for the statement called `name`.
    /// Requests all columns in binary.
    #[cfg(feature = "postgres")]
    pub(crate) fn write_own(
        &self,
        name: &str,
        server: Server,
        types: &[Type],
        values: OwnParams<'_>,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        out.extend_from_slice(self.head.get(..self.bind).unwrap_or_default());
        let start = out.len();
        let params = values.iter().zip(types);
        let formats = params.clone().map(|(value, kind)| own_format(*value, kind));
        begin_bind(name, formats, out)?;
        for (index, (value, kind)) in params.enumerate() {
            put_param(out, |out| encode_own(*value, kind, server, out))
                .map_err(|error| error.context(format_args!("parameter {}", index + 1)))?;
        }
        put_formats([BINARY].into_iter(), out)?;
        set_length(start, out)?;
        out.extend_from_slice(&self.run);
        Ok(())
    }
}

/// Appends the messages that run an SQL text without preparing it: the server infers the types that are not `declared` and
/// describes its columns. Values are sent as text, except bytes, which go to PostgreSQL in binary, where `bytea` and
/// `text` have the same form. `formats` are the format codes to request for the columns.
///
/// # Errors
///
/// [`ErrorKind::Misuse`] if a value does not fit its parameter, or something is too long for a message. The messages
/// are then partly appended.
pub(crate) fn write_text(
    text: &str,
    (values, declared): (&[ValueRef<'_>], &[u32]),
    server: Server,
    formats: &[i16],
    out: &mut Vec<u8>,
) -> Result<()> {
    let is_binary =
        |value: &ValueRef<'_>| server == Server::Postgres && matches!(value, ValueRef::Blob(_));
    let format = |value| if is_binary(value) { BINARY } else { TEXT };
    Checks::run_untyped(text, values, server)?;
    let types = (0..values.len()).map(|index| match declared.get(index) {
        None | Some(0) => Type::UNKNOWN.oid(),
        Some(number) => *number,
    });
    parse("", text, types, out)?;
    let start = out.len();
    begin_bind("", values.iter().map(format), out)?;
    for (index, value) in values.iter().enumerate() {
        put_param(out, |out| match value {
            ValueRef::Blob(bytes) if is_binary(value) => {
                out.extend_from_slice(bytes);
                Ok(true)
            }
            // The text form is the same for both servers.
            _ => encode(index + 1, *value, &Type::UNKNOWN, Server::Postgres, out),
        })?;
    }
    put_formats(formats.iter().copied(), out)?;
    set_length(start, out)?;
    describe("", out)?;
    execute(out)
}

/// Appends the message that runs an SQL text as it is, even if it has several statements.
///
/// # Errors
///
/// [`ErrorKind::Misuse`] if the text is too long for a message.
pub(crate) fn query(text: &str, out: &mut Vec<u8>) -> Result<()> {
    message(QUERY, out, |out| put_text(text, out))
}

/// Appends the messages that parse and describe an SQL text, under a name or none. The server derives the types
/// of the parameters, except for those that are `declared`.
///
/// # Errors
///
/// [`ErrorKind::Misuse`] if the text is too long for a message.
pub(crate) fn prepare(name: &str, text: &str, declared: &[u32], out: &mut Vec<u8>) -> Result<()> {
    parse(name, text, declared.iter().copied(), out)?;
    describe(name, out)?;
    sync(out)
}

/// Appends the messages that begin a transaction, without a Sync: an error skips the request that follows.
pub(crate) fn begin_transaction(out: &mut Vec<u8>) -> Result<()> {
    command("BEGIN", "", out)
}

/// Appends the messages that run a text without parameters or rows in a portal, with no Sync.
pub(crate) fn command(text: &str, portal: &str, out: &mut Vec<u8>) -> Result<()> {
    parse("", text, std::iter::empty(), out)?;
    run_command("", portal, out)
}

/// Like [`command`], for a statement that is prepared already.
pub(crate) fn run_command(statement: &str, portal: &str, out: &mut Vec<u8>) -> Result<()> {
    message(BIND, out, |out| {
        put_text(portal, out)?;
        put_text(statement, out)?;
        // No formats of parameters, no values, and no formats of columns.
        (0..3).try_for_each(|_| put_count(0, out))
    })?;
    execute_portal(portal, out)
}

/// Has the request at the end of `out` run a [`command`] between its Bind and its Execute.
pub(crate) fn command_after_bind(text: &str, out: &mut Vec<u8>) -> Result<()> {
    // The portal without a name is taken.
    const PORTAL: &str = "quorate_command";
    out.truncate(out.len().saturating_sub(EXECUTE_SIZE + SYNC_SIZE));
    command(text, PORTAL, out)?;
    message(CLOSE, out, |out| {
        out.push(b'P');
        put_text(PORTAL, out)
    })?;
    execute(out)
}

/// Has the request at the end of `out` describe another statement before its Execute.
pub(crate) fn describe_after_bind(name: &str, out: &mut Vec<u8>) -> Result<()> {
    out.truncate(out.len().saturating_sub(EXECUTE_SIZE + SYNC_SIZE));
    describe(name, out)?;
    execute(out)
}

/// Appends a part of the data of a COPY, which need not end with a row.
pub(crate) fn copy_data(data: &[u8], out: &mut Vec<u8>) -> Result<()> {
    message(COPY_DATA, out, |out| {
        out.extend_from_slice(data);
        Ok(())
    })
}

/// Appends the end of the data of a COPY.
pub(crate) fn copy_done(out: &mut Vec<u8>) -> Result<()> {
    message(COPY_DONE, out, |_| Ok(()))
}

/// Appends the message that makes a COPY fail. A server that runs none ignores it, as it does the two above.
pub(crate) fn copy_fail(out: &mut Vec<u8>) -> Result<()> {
    message(COPY_FAIL, out, |out| {
        put_text("the client has aborted it", out)
    })
}

/// Appends the message that closes a prepared statement.
pub(crate) fn close(name: &str, out: &mut Vec<u8>) -> Result<()> {
    of_statement(CLOSE, name, out)
}

fn describe(name: &str, out: &mut Vec<u8>) -> Result<()> {
    of_statement(DESCRIBE, name, out)
}

fn of_statement(tag: u8, name: &str, out: &mut Vec<u8>) -> Result<()> {
    message(tag, out, |out| {
        out.push(STATEMENT);
        put_text(name, out)
    })
}

pub(crate) fn parse(
    name: &str,
    text: &str,
    types: impl ExactSizeIterator<Item = u32>,
    out: &mut Vec<u8>,
) -> Result<()> {
    message(PARSE, out, |out| {
        put_text(name, out)?;
        put_text(text, out)?;
        put_count(types.len(), out)?;
        for number in types {
            out.extend_from_slice(&number.to_be_bytes());
        }
        Ok(())
    })
}

/// Appends Bind up to the values, with its length unset.
fn begin_bind(
    statement: &str,
    formats: impl ExactSizeIterator<Item = i16>,
    out: &mut Vec<u8>,
) -> Result<()> {
    let count = formats.len();
    begin(BIND, out);
    // The portal has no name.
    put_text("", out)?;
    put_text(statement, out)?;
    put_formats(formats, out)?;
    put_count(count, out)
}

/// Appends format codes after their number. Those of the columns end Bind.
fn put_formats(formats: impl ExactSizeIterator<Item = i16>, out: &mut Vec<u8>) -> Result<()> {
    put_count(formats.len(), out)?;
    for format in formats {
        out.extend_from_slice(&format.to_be_bytes());
    }
    Ok(())
}

/// Appends a value with its length. `write` returns false for NULL.
#[inline]
fn put_param(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> Result<bool>) -> Result<()> {
    let at = out.len();
    out.extend_from_slice(&NULL);
    if !write(out)? {
        return Ok(());
    }
    put_length(at, out.len() - at - NULL.len(), out)
}

/// Writes a length over the bytes at `at`.
#[inline]
fn put_length(at: usize, len: usize, out: &mut [u8]) -> Result<()> {
    let len = i32::try_from(len).map_err(|_| too_long())?;
    if let Some(place) = out.get_mut(at..at + size_of::<i32>()) {
        place.copy_from_slice(&len.to_be_bytes());
    }
    Ok(())
}

/// Appends Execute, for all rows, and Sync.
fn execute(out: &mut Vec<u8>) -> Result<()> {
    execute_portal("", out)?;
    sync(out)
}

fn execute_portal(portal: &str, out: &mut Vec<u8>) -> Result<()> {
    message(EXECUTE, out, |out| {
        put_text(portal, out)?;
        out.extend_from_slice(&0_u32.to_be_bytes());
        Ok(())
    })
}

/// Has the request at the end of `out` return one row at most. Its Sync then commits the work for that row.
pub(crate) fn limit_to_one_row(out: &mut [u8]) {
    // The limit is the last field of Execute.
    if let Some(last) = out.iter_mut().nth_back(SYNC_SIZE) {
        *last = 1;
    }
}

pub(crate) fn sync(out: &mut Vec<u8>) -> Result<()> {
    message(SYNC, out, |_| Ok(()))
}

fn message(
    tag: u8,
    out: &mut Vec<u8>,
    body: impl FnOnce(&mut Vec<u8>) -> Result<()>,
) -> Result<()> {
    let start = out.len();
    begin(tag, out);
    body(out)?;
    set_length(start, out)
}

fn begin(tag: u8, out: &mut Vec<u8>) {
    out.extend_from_slice(&[tag, 0, 0, 0, 0]);
}

/// Sets the length of the last message, which begins at `start` with its tag. The length
/// counts itself but not the tag.
#[inline]
fn set_length(start: usize, out: &mut [u8]) -> Result<()> {
    let at = start + 1;
    put_length(at, out.len() - at, out)
}

fn put_text(text: &str, out: &mut Vec<u8>) -> Result<()> {
    if text.contains('\0') {
        return Err(misuse("a string to be sent has a NUL character in it"));
    }
    out.extend_from_slice(text.as_bytes());
    out.push(0);
    Ok(())
}

fn put_count(count: usize, out: &mut Vec<u8>) -> Result<()> {
    let count = u16::try_from(count)
        .map_err(|_| misuse("a statement has at most 65535 parameters and columns"))?;
    out.extend_from_slice(&count.to_be_bytes());
    Ok(())
}

#[cold]
fn too_long() -> Error {
    misuse("the statement and its parameters are too long for a message")
}

#[cold]
fn misuse(message: &str) -> Error {
    Error::new(ErrorKind::Misuse, message)
}

/// A column of a RowDescription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Described {
    pub(crate) name: String,
    /// The OID of its type.
    pub(crate) oid: u32,
    /// The modifier declared with the type; -1 if there is none.
    pub(crate) modifier: i32,
    /// The size of its type, the OID of its table, and its number there.
    size: i16,
    table: u32,
    table_column: u16,
}

impl Described {
    /// Returns the column as the program sees it: its values have the type `kind` and are decoded as `form`.
    pub(crate) fn column(self, kind: &Type, form: Form) -> Column {
        let has_time_zone = match *base(kind) {
            Type::TIMESTAMP => Some(false),
            Type::TIMESTAMPTZ => Some(true),
            _ => None,
        };
        let is_decimal = *base(kind) == Type::NUMERIC;
        Column {
            declared_type: None,
            name: Terminated::new(&self.name),
            value_type: Some(form.value_type()),
            server_type: Some(ServerType {
                name: Terminated::new(&array::Name(kind).to_string()),
                number: self.oid,
                base_number: array::base_oid(kind),
                digits: digits(self.modifier).filter(|_| is_decimal),
                has_time_zone,
                sent: SentColumn {
                    modifier: self.modifier,
                    size: self.size,
                    table: self.table,
                    table_column: self.table_column,
                    is_binary: !form.is_text(),
                },
            }),
        }
    }
}

/// Returns the precision and the scale in the type modifier of a decimal number (`make_numeric_typmod` in
/// PostgreSQL's `src/backend/utils/adt/numeric.c`): 16 bits each, after 4 is subtracted for the length of a header.
/// The scale is a signed number of 11 bits.
fn digits(modifier: i32) -> Option<(u16, i16)> {
    let packed = modifier.checked_sub(4).filter(|packed| *packed >= 0)?;
    let scale = ((packed & 0x7ff) ^ 0x400) - 0x400;
    Some((
        u16::try_from(packed >> 16).ok()?,
        i16::try_from(scale).ok()?,
    ))
}

/// Reads the body of a RowDescription (PostgreSQL's manual, "Message Formats"): a count, then for each
/// column its name, its table (32 bits) and position there (16), the type (32), its size (16) and modifier
/// (32), and the format (16).
///
/// # Errors
///
/// [`ErrorKind::Protocol`] if the body is truncated, or longer than its columns.
pub(crate) fn read_columns(body: &[u8]) -> Result<Vec<Described>> {
    let read = || {
        let (count, mut rest) = body.split_first_chunk()?;
        let mut columns = Vec::new();
        for _ in 0..u16::from_be_bytes(*count) {
            let end = rest.iter().position(|byte| *byte == 0)?;
            let (name, after) = rest.split_at(end);
            let (fixed, after) = after.split_first_chunk::<19>()?;
            let [_, i, j, k, l, m, n, a, b, c, d, o, p, e, f, g, h, _, _] = *fixed;
            columns.push(Described {
                name: String::from_utf8(name.to_vec()).ok()?,
                oid: u32::from_be_bytes([a, b, c, d]),
                modifier: i32::from_be_bytes([e, f, g, h]),
                size: i16::from_be_bytes([o, p]),
                table: u32::from_be_bytes([i, j, k, l]),
                table_column: u16::from_be_bytes([m, n]),
            });
            rest = after;
        }
        rest.is_empty().then_some(columns)
    };
    read().ok_or_else(|| malformed("columns"))
}

/// Reads the body of a ParameterDescription: a 16-bit count, then the OID of each type, of 32 bits.
pub(crate) fn read_params(body: &[u8]) -> Result<Vec<u32>> {
    let read = || {
        let (count, rest) = body.split_first_chunk()?;
        let (types, rest) = rest.as_chunks();
        let is_whole = rest.is_empty() && types.len() == usize::from(u16::from_be_bytes(*count));
        is_whole.then(|| types.iter().copied().map(u32::from_be_bytes).collect())
    };
    read().ok_or_else(|| malformed("parameters"))
}

/// The format of the data of a COPY.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CopyFormat {
    pub(crate) is_binary: bool,
    pub(crate) columns: usize,
}

/// Reads the body of a CopyInResponse or a CopyOutResponse: the format (8 bits), a count (16), and the format of each
/// column (16).
pub(crate) fn read_copy_format(body: &[u8]) -> Result<CopyFormat> {
    let read = || {
        let ([format @ (0 | 1), high, low], formats) = body.split_first_chunk()? else {
            return None;
        };
        let columns = usize::from(u16::from_be_bytes([*high, *low]));
        let is_binary = *format == 1;
        (formats.len() == 2 * columns).then_some(CopyFormat { is_binary, columns })
    };
    read().ok_or_else(|| malformed("data of a COPY"))
}

#[cold]
fn malformed(what: &str) -> Error {
    let text = format!("the server sent a malformed description of the {what}");
    Error::new(ErrorKind::Protocol, text)
}

#[cfg(test)]
mod tests;
