//! Requests, as a client sends them (dqlite, `src/request.h`, `src/tuple.h`, `src/bind.c`).
//!
//! The parameters of a statement are a tuple: the number of values (one byte in schema 0, four in schema 1), one type
//! byte for each value, padding to a whole word, and the values. Without values, nothing is written: a server takes an
//! exhausted body for an empty tuple, and go-dqlite sends one in this way.

use chrono::{DateTime, Datelike, FixedOffset, NaiveDate, Timelike};
use uuid::Uuid;

use crate::dqlite::wire::error::{Message, Place, Problem, WireError};
use crate::dqlite::wire::frame::{Writer, frame};
use crate::dqlite::wire::{
    PARAMS_SCHEMA_U8, PARAMS_SCHEMA_U32, REQUEST_ADD, REQUEST_ASSIGN, REQUEST_CLIENT,
    REQUEST_CLUSTER, REQUEST_COPY, REQUEST_DESCRIBE, REQUEST_DUMP, REQUEST_EXEC, REQUEST_EXEC_SQL,
    REQUEST_FINALIZE, REQUEST_INTERRUPT, REQUEST_LEADER, REQUEST_OPEN, REQUEST_PREPARE,
    REQUEST_QUERY, REQUEST_QUERY_SQL, REQUEST_REMOVE, REQUEST_TRANSFER, REQUEST_WEIGHT, TYPE_BLOB,
    TYPE_BOOL, TYPE_FLOAT, TYPE_INT, TYPE_ISO_8601, TYPE_NULL, TYPE_TEXT,
};
use crate::value::ValueRef;

/// A request. The comments name the response to each.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Request<'a> {
    /// Asks for the leader; returns NODE. A node that is not a voter returns id 0 and an empty address.
    Leader,
    /// Identifies the client; returns WELCOME.
    Client { id: u64 },
    /// Opens the connection's only database; returns DB. Servers ignore `flags` and `vfs`.
    Open {
        name: &'a str,
        flags: u64,
        vfs: &'a str,
    },
    /// Prepares a statement; returns STMT.
    Prepare { db: u64, sql: &'a str, schema: u8 },
    /// Runs a prepared statement; returns RESULT.
    Exec {
        db: u32,
        stmt: u32,
        params: &'a [ValueRef<'a>],
    },
    /// Runs a prepared statement; returns ROWS.
    Query {
        db: u32,
        stmt: u32,
        params: &'a [ValueRef<'a>],
    },
    /// Frees a prepared statement; returns EMPTY.
    Finalize { db: u32, stmt: u32 },
    /// Runs a text; returns RESULT.
    ExecSql {
        db: u64,
        sql: &'a str,
        params: &'a [ValueRef<'a>],
    },
    /// Runs a text; returns ROWS.
    QuerySql {
        db: u64,
        sql: &'a str,
        params: &'a [ValueRef<'a>],
    },
    /// Ends the rows that are being sent; returns EMPTY.
    Interrupt { db: u64 },
    /// Adds a node; returns EMPTY.
    Add { id: u64, address: &'a str },
    /// Assigns a role to a node; returns EMPTY.
    Assign { id: u64, role: u64 },
    /// Removes a node; returns EMPTY.
    Remove { id: u64 },
    /// Asks for the files of a database; returns FILES.
    Dump { name: &'a str },
    /// Asks for the nodes; returns NODES.
    Cluster { format: u64 },
    /// Transfers the leadership, to any voter if the id is 0; returns EMPTY.
    Transfer { id: u64 },
    /// Asks for the node's metadata; returns METADATA.
    Describe { format: u64 },
    /// Sets the node's weight; returns EMPTY.
    Weight { weight: u64 },
    /// Asks this project's libdqlite about its copies of the databases; `dqlite/copies/engine` has the answers.
    Copy {
        action: u64,
        first: u64,
        count: u64,
        name: &'a str,
    },
}

/// Returns the name of a request's type tag for error messages.
pub(crate) fn kind_name(kind: u8) -> &'static str {
    match kind {
        REQUEST_LEADER => "LEADER",
        REQUEST_CLIENT => "CLIENT",
        REQUEST_OPEN => "OPEN",
        REQUEST_PREPARE => "PREPARE",
        REQUEST_EXEC => "EXEC",
        REQUEST_QUERY => "QUERY",
        REQUEST_FINALIZE => "FINALIZE",
        REQUEST_EXEC_SQL => "EXEC_SQL",
        REQUEST_QUERY_SQL => "QUERY_SQL",
        REQUEST_INTERRUPT => "INTERRUPT",
        REQUEST_ADD => "ADD",
        REQUEST_ASSIGN => "ASSIGN",
        REQUEST_REMOVE => "REMOVE",
        REQUEST_DUMP => "DUMP",
        REQUEST_CLUSTER => "CLUSTER",
        REQUEST_TRANSFER => "TRANSFER",
        REQUEST_DESCRIBE => "DESCRIBE",
        REQUEST_WEIGHT => "WEIGHT",
        REQUEST_COPY => "COPY",
        _ => "of unknown type",
    }
}

impl Request<'_> {
    /// Returns the type tag.
    pub(crate) fn kind(&self) -> u8 {
        match self {
            Request::Leader => REQUEST_LEADER,
            Request::Client { .. } => REQUEST_CLIENT,
            Request::Open { .. } => REQUEST_OPEN,
            Request::Prepare { .. } => REQUEST_PREPARE,
            Request::Exec { .. } => REQUEST_EXEC,
            Request::Query { .. } => REQUEST_QUERY,
            Request::Finalize { .. } => REQUEST_FINALIZE,
            Request::ExecSql { .. } => REQUEST_EXEC_SQL,
            Request::QuerySql { .. } => REQUEST_QUERY_SQL,
            Request::Interrupt { .. } => REQUEST_INTERRUPT,
            Request::Add { .. } => REQUEST_ADD,
            Request::Assign { .. } => REQUEST_ASSIGN,
            Request::Remove { .. } => REQUEST_REMOVE,
            Request::Dump { .. } => REQUEST_DUMP,
            Request::Cluster { .. } => REQUEST_CLUSTER,
            Request::Transfer { .. } => REQUEST_TRANSFER,
            Request::Describe { .. } => REQUEST_DESCRIBE,
            Request::Weight { .. } => REQUEST_WEIGHT,
            Request::Copy { .. } => REQUEST_COPY,
        }
    }

    /// Appends the whole frame to `out`, so that several requests can be sent at once.
    ///
    /// Up to 255 parameters are sent in schema 0, which every server knows, and more in schema 1.
    ///
    /// # Errors
    /// A text with a NUL inside, a timestamp outside the years 0 to 9999, or a body over 4 GiB. `out` is
    /// then unchanged.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) -> Result<(), WireError> {
        let schema = match self {
            Request::Prepare { schema, .. } => *schema,
            Request::Exec { params, .. }
            | Request::Query { params, .. }
            | Request::ExecSql { params, .. }
            | Request::QuerySql { params, .. } => params_schema(params.len()),
            _ => 0,
        };
        self.encode_as(schema, out)
    }

    /// Appends the frame in the given schema.
    pub(super) fn encode_as(&self, schema: u8, out: &mut Vec<u8>) -> Result<(), WireError> {
        frame(Message::Request(self.kind()), schema, out, |writer| {
            match *self {
                Request::Leader => writer.u64(0),
                Request::Client { id } | Request::Remove { id } | Request::Transfer { id } => {
                    writer.u64(id);
                }
                Request::Open { name, flags, vfs } => {
                    writer.text(Place::Field("name"), name)?;
                    writer.u64(flags);
                    writer.text(Place::Field("vfs"), vfs)?;
                }
                Request::Prepare { db, sql, .. } => {
                    writer.u64(db);
                    writer.text(Place::Field("sql"), sql)?;
                }
                Request::Exec { db, stmt, params } | Request::Query { db, stmt, params } => {
                    writer.u32(db);
                    writer.u32(stmt);
                    encode_params(writer, schema, params)?;
                }
                Request::Finalize { db, stmt } => {
                    writer.u32(db);
                    writer.u32(stmt);
                }
                Request::ExecSql { db, sql, params } | Request::QuerySql { db, sql, params } => {
                    writer.u64(db);
                    writer.text(Place::Field("sql"), sql)?;
                    encode_params(writer, schema, params)?;
                }
                Request::Interrupt { db } => writer.u64(db),
                Request::Add { id, address } => {
                    writer.u64(id);
                    writer.text(Place::Field("address"), address)?;
                }
                Request::Assign { id, role } => {
                    writer.u64(id);
                    writer.u64(role);
                }
                Request::Dump { name } => writer.text(Place::Field("name"), name)?,
                Request::Cluster { format } | Request::Describe { format } => writer.u64(format),
                Request::Weight { weight } => writer.u64(weight),
                Request::Copy {
                    action,
                    first,
                    count,
                    name,
                } => {
                    [action, first, count]
                        .into_iter()
                        .for_each(|word| writer.u64(word));
                    writer.text(Place::Field("name"), name)?;
                }
            }
            Ok(())
        })
    }
}

/// Returns the schema for `count` parameters: the oldest one that can count them.
pub(crate) fn params_schema(count: usize) -> u8 {
    if count <= usize::from(u8::MAX) {
        PARAMS_SCHEMA_U8
    } else {
        PARAMS_SCHEMA_U32
    }
}

/// Writes a tuple in the layout of `schema`.
///
/// # Errors
/// More parameters than the schema can count, a text with a NUL inside, a year outside 0 to 9999.
fn encode_params(
    writer: &mut Writer<'_>,
    schema: u8,
    params: &[ValueRef<'_>],
) -> Result<(), WireError> {
    if params.is_empty() {
        return Ok(());
    }
    let count = params.len();
    let limit = match schema {
        PARAMS_SCHEMA_U8 => u64::from(u8::MAX),
        PARAMS_SCHEMA_U32 => u64::from(u32::MAX),
        _ => return Err(writer.error(Place::Field("schema"), Problem::UnknownSchema(schema))),
    };
    if count as u64 > limit {
        let problem = Problem::TooManyParams { count, limit };
        return Err(writer.error(Place::Field("parameters"), problem));
    }
    match schema {
        PARAMS_SCHEMA_U8 => writer.u8(count as u8),
        _ => writer.u32(count as u32),
    }
    for param in params {
        writer.u8(type_code(param));
    }
    writer.align();
    for (index, param) in params.iter().enumerate() {
        let place = Place::Item {
            field: "parameter",
            index,
        };
        encode_value(writer, place, param)?;
    }
    Ok(())
}

/// Returns the type code of a value. A value without a type of its own is sent as text.
pub(super) fn type_code(value: &ValueRef<'_>) -> u8 {
    match value {
        ValueRef::Null => TYPE_NULL,
        ValueRef::Bool(_) => TYPE_BOOL,
        ValueRef::Int(_) => TYPE_INT,
        ValueRef::Float(_) => TYPE_FLOAT,
        ValueRef::Text(_)
        | ValueRef::Uuid(_)
        | ValueRef::Decimal(_)
        | ValueRef::Json(_)
        | ValueRef::Typed(..) => TYPE_TEXT,
        ValueRef::Blob(_) => TYPE_BLOB,
        ValueRef::Timestamp(_) | ValueRef::Date(_) => TYPE_ISO_8601,
    }
}

/// Writes one value without its type.
pub(super) fn encode_value(
    writer: &mut Writer<'_>,
    place: Place,
    value: &ValueRef<'_>,
) -> Result<(), WireError> {
    match value {
        ValueRef::Null => writer.u64(0),
        ValueRef::Bool(value) => writer.u64(u64::from(*value)),
        ValueRef::Int(value) => writer.u64(value.cast_unsigned()),
        ValueRef::Float(value) => writer.u64(value.to_bits()),
        ValueRef::Text(text)
        | ValueRef::Decimal(text)
        | ValueRef::Json(text)
        | ValueRef::Typed(_, text) => {
            writer.text(place, text)?;
        }
        ValueRef::Blob(bytes) => writer.blob(bytes),
        ValueRef::Timestamp(time) => {
            let text = timestamp_text(time).map_err(|problem| writer.error(place, problem))?;
            writer.text(place, &text)?;
        }
        ValueRef::Date(date) => {
            let text = date_text(*date).map_err(|problem| writer.error(place, problem))?;
            writer.text(place, &text)?;
        }
        ValueRef::Uuid(uuid) => {
            let mut buffer = Uuid::encode_buffer();
            writer.text(place, uuid.hyphenated().encode_lower(&mut buffer))?;
        }
    }
    Ok(())
}

/// Formats a timestamp as `YYYY-MM-DD HH:MM:SS±HH:MM`, with as many digits of a fraction as needed, like
/// go-dqlite.
///
/// An offset with seconds, which only historical times have, is cut to minutes. The text still means the same
/// instant.
fn timestamp_text(time: &DateTime<FixedOffset>) -> Result<String, Problem> {
    let minutes = time.offset().local_minus_utc() / 60;
    let time = match FixedOffset::east_opt(minutes * 60) {
        Some(offset) => time.with_timezone(&offset),
        None => *time,
    };
    let local = time.naive_local();
    let mut text = date_text(local.date())?;
    let nanosecond = local.nanosecond();
    // chrono counts a leap second in the nanoseconds of the previous second.
    let second = local.second() + nanosecond / 1_000_000_000;
    text.push_str(&format!(
        " {:02}:{:02}:{second:02}",
        local.hour(),
        local.minute()
    ));
    let fraction = nanosecond % 1_000_000_000;
    if fraction != 0 {
        let digits = format!(".{fraction:09}");
        text.push_str(digits.trim_end_matches('0'));
    }
    let sign = if minutes < 0 { '-' } else { '+' };
    let minutes = minutes.unsigned_abs();
    text.push_str(&format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60));
    Ok(text)
}

/// Formats a date as `YYYY-MM-DD`.
fn date_text(date: NaiveDate) -> Result<String, Problem> {
    match date.year() {
        year @ 0..=9999 => Ok(format!("{year:04}-{:02}-{:02}", date.month(), date.day())),
        year => Err(Problem::Year(year)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dqlite::wire::frame::Header;
    use crate::dqlite::wire::testing::requests::golden;
    use crate::dqlite::wire::testing::words;

    #[test]
    fn every_request_is_the_bytes_of_the_protocol() {
        for (request, golden) in golden() {
            let mut out = Vec::new();
            request.encode(&mut out).unwrap();
            assert_eq!(out, golden, "{request:?}");
        }
    }

    #[test]
    fn requests_follow_each_other_in_one_buffer() {
        let (mut out, mut expected) = (Vec::new(), Vec::new());
        for (request, golden) in golden() {
            request.encode(&mut out).unwrap();
            expected.extend(golden);
        }
        assert_eq!(out, expected);
    }

    #[test]
    fn a_nul_in_any_text_names_the_field_and_writes_nothing() {
        let nul = "a\0b";
        let params = &[ValueRef::Text(nul)][..];
        let sql = "select ?";
        let cases = [
            (
                Request::Open {
                    name: nul,
                    flags: 0,
                    vfs: "",
                },
                "request OPEN: name ",
            ),
            (
                Request::Open {
                    name: "a",
                    flags: 0,
                    vfs: nul,
                },
                "request OPEN: vfs ",
            ),
            (
                Request::Prepare {
                    db: 0,
                    sql: nul,
                    schema: 0,
                },
                "request PREPARE: sql ",
            ),
            (
                Request::ExecSql {
                    db: 0,
                    sql: nul,
                    params: &[],
                },
                "request EXEC_SQL: sql ",
            ),
            (
                Request::QuerySql {
                    db: 0,
                    sql: nul,
                    params: &[],
                },
                "request QUERY_SQL: sql ",
            ),
            (
                Request::ExecSql { db: 0, sql, params },
                "request EXEC_SQL: parameter 1 ",
            ),
            (
                Request::QuerySql { db: 0, sql, params },
                "request QUERY_SQL: parameter 1 ",
            ),
            (
                Request::Exec {
                    db: 0,
                    stmt: 0,
                    params,
                },
                "request EXEC: parameter 1 ",
            ),
            (
                Request::Query {
                    db: 0,
                    stmt: 0,
                    params,
                },
                "request QUERY: parameter 1 ",
            ),
            (
                Request::Add {
                    id: 1,
                    address: nul,
                },
                "request ADD: address ",
            ),
            (Request::Dump { name: nul }, "request DUMP: name "),
        ];
        for (request, begin) in cases {
            let mut out = b"before".to_vec();
            let error = request.encode(&mut out).unwrap_err().to_string();
            assert!(
                error.starts_with(&format!("{begin}has a NUL after 1 bytes")),
                "{error}"
            );
            assert_eq!(out, b"before");
        }
    }

    #[test]
    fn more_than_255_parameters_take_schema_1() {
        let params = [ValueRef::Null; 256];
        let mut out = Vec::new();
        let request = Request::Exec {
            db: 0,
            stmt: 1,
            params: &params,
        };
        request.encode(&mut out).unwrap();
        assert_eq!(out[4..8], *b"\x05\x01\0\0");
        assert_eq!(out[16..20], *b"\0\x01\0\0");
        assert!(request.encode_as(0, &mut out).is_err());
    }

    fn body(schema: u8, params: &[ValueRef<'_>]) -> Result<Vec<u8>, WireError> {
        let mut out = Vec::new();
        frame(Message::Request(5), schema, &mut out, |writer| {
            writer.u64(0);
            encode_params(writer, schema, params)
        })?;
        Ok(out.split_off(Header::SIZE + 8))
    }

    fn time(text: &str) -> ValueRef<'static> {
        ValueRef::Timestamp(DateTime::parse_from_rfc3339(text).unwrap())
    }

    fn time_text(text: &str) -> String {
        let body = body(0, &[time(text)]).unwrap();
        assert_eq!(body[..8], *b"\x01\x0a\0\0\0\0\0\0");
        String::from_utf8(body[8..].to_vec())
            .unwrap()
            .trim_end_matches('\0')
            .into()
    }

    #[test]
    fn no_parameters_are_no_bytes() {
        assert_eq!(body(0, &[]), Ok(vec![]));
        assert_eq!(body(1, &[]), Ok(vec![]));
    }

    #[test]
    fn every_type_has_its_code_and_layout() {
        let uuid = Uuid::from_u128(0x0011_2233_4455_6677_8899_AABB_CCDD_EEFF);
        let date = NaiveDate::from_ymd_opt(2024, 2, 29).unwrap();
        let params = [
            ValueRef::Null,
            ValueRef::Bool(true),
            ValueRef::Int(-2),
            ValueRef::Float(1.5),
            ValueRef::Text("1234567"),
            ValueRef::Blob(b"\0\x01"),
            ValueRef::Date(date),
            ValueRef::Uuid(uuid),
            ValueRef::Decimal("1.10"),
            ValueRef::Json("{}"),
            ValueRef::Text(""),
            ValueRef::Text("12345678"),
        ];
        assert_eq!(
            body(0, &params).unwrap(),
            words(&[
                b"\x0c\x05\x0b\x01\x02\x03\x04\x0a",
                b"\x03\x03\x03\x03\x03\0\0\0",
                b"\0\0\0\0\0\0\0\0",
                b"\x01\0\0\0\0\0\0\0",
                b"\xfe\xff\xff\xff\xff\xff\xff\xff",
                b"\0\0\0\0\0\0\xf8\x3f",
                b"1234567\0",
                b"\x02\0\0\0\0\0\0\0",
                b"\0\x01\0\0\0\0\0\0",
                b"2024-02-",
                b"29\0\0\0\0\0\0",
                b"00112233",
                b"-4455-66",
                b"77-8899-",
                b"aabbccdd",
                b"eeff\0\0\0\0",
                b"1.10\0\0\0\0",
                b"{}\0\0\0\0\0\0",
                b"\0\0\0\0\0\0\0\0",
                b"12345678",
                b"\0\0\0\0\0\0\0\0",
            ])
        );
    }

    #[test]
    fn schema_1_counts_in_four_bytes() {
        let params = [ValueRef::Int(1), ValueRef::Null, ValueRef::Bool(false)];
        assert_eq!(
            body(1, &params).unwrap(),
            words(&[
                b"\x03\0\0\0\x01\x05\x0b\0",
                b"\x01\0\0\0\0\0\0\0",
                b"\0\0\0\0\0\0\0\0",
                b"\0\0\0\0\0\0\0\0",
            ])
        );
    }

    #[test]
    fn the_schema_follows_from_the_count() {
        assert_eq!([0, 255, 256].map(params_schema), [0, 0, 1]);
        let params = [ValueRef::Null; 256];
        assert_eq!(body(0, &params[..255]).unwrap().len(), 256 + 255 * 8);
        assert_eq!(body(1, &params).unwrap().len(), 264 + 256 * 8);
        assert_eq!(
            body(0, &params).unwrap_err().to_string(),
            "request EXEC: parameters are 256, more than the 255 that can be sent"
        );
        assert_eq!(
            body(2, &params).unwrap_err().to_string(),
            "request EXEC: schema is 2, which is not known"
        );
    }

    #[test]
    fn timestamps_are_written_with_the_fraction_they_need() {
        let cases = [
            ("2024-05-06T07:08:09Z", "2024-05-06 07:08:09+00:00"),
            ("2024-05-06T07:08:09.5+02:00", "2024-05-06 07:08:09.5+02:00"),
            (
                "2024-05-06T07:08:09.000000001-03:30",
                "2024-05-06 07:08:09.000000001-03:30",
            ),
            (
                "0001-01-01T00:00:00.100-00:30",
                "0001-01-01 00:00:00.1-00:30",
            ),
            ("2016-12-31T23:59:60.25Z", "2016-12-31 23:59:60.25+00:00"),
        ];
        for (given, written) in cases {
            assert_eq!(time_text(given), written);
        }
    }

    #[test]
    fn an_offset_with_seconds_keeps_its_instant() {
        let amsterdam = FixedOffset::east_opt(19 * 60 + 32).unwrap();
        let time = DateTime::parse_from_rfc3339("1930-01-01T00:00:00Z")
            .unwrap()
            .with_timezone(&amsterdam);
        assert_eq!(timestamp_text(&time).unwrap(), "1930-01-01 00:19:00+00:19");
    }

    #[test]
    fn a_value_that_cannot_be_sent_names_its_parameter() {
        let nul = [ValueRef::Int(1), ValueRef::Json("a\0b")];
        assert_eq!(
            body(0, &nul).unwrap_err().to_string(),
            "request EXEC: parameter 2 has a NUL after 1 bytes, which the protocol would end the text \
             at; a blob can carry it"
        );
        let date = ValueRef::Date(NaiveDate::from_ymd_opt(10_000, 1, 1).unwrap());
        assert_eq!(
            body(0, &[date]).unwrap_err().to_string(),
            "request EXEC: parameter 1 is in the year 10000; its text can carry the years 0 to 9999"
        );
    }
}
