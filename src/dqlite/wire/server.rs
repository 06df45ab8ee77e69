//! The server's half of the codec: it reads requests and writes responses.
//!
//! The driver does not use it. Scripted servers in tests and the fuzz targets do.

use chrono::{DateTime, NaiveDate};

use crate::dqlite::wire::error::{Message, Place, Problem, WireError};
use crate::dqlite::wire::extensions::{REQUEST_DROP_ROWS, REQUEST_PARK, REQUEST_RESUME};
use crate::dqlite::wire::frame::{Header, Reader, Writer, frame};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::dqlite::wire::rows::{END_OF_PART, END_OF_ROWS};
use crate::dqlite::wire::tuple::{encode_value, type_code};
use crate::dqlite::wire::{
    PARAMS_SCHEMA_U8, PARAMS_SCHEMA_U32, PREPARE_SCHEMA_OFFSET, PREPARE_SCHEMA_SINGLE, REQUEST_ADD,
    REQUEST_ASSIGN, REQUEST_CLIENT, REQUEST_CLUSTER, REQUEST_DESCRIBE, REQUEST_DUMP, REQUEST_EXEC,
    REQUEST_EXEC_SQL, REQUEST_FINALIZE, REQUEST_INTERRUPT, REQUEST_LEADER, REQUEST_OPEN,
    REQUEST_PREPARE, REQUEST_QUERY, REQUEST_QUERY_SQL, REQUEST_REMOVE, REQUEST_TRANSFER,
    REQUEST_WEIGHT, RESPONSE_DB, RESPONSE_EMPTY, RESPONSE_FAILURE, RESPONSE_FILES,
    RESPONSE_METADATA, RESPONSE_NODE, RESPONSE_NODES, RESPONSE_RESULT, RESPONSE_ROWS,
    RESPONSE_STMT, RESPONSE_WELCOME, TYPE_BLOB, TYPE_BOOL, TYPE_FLOAT, TYPE_INT, TYPE_ISO_8601,
    TYPE_NULL, TYPE_TEXT, TYPE_UNIX_TIME, WORD,
};
use crate::value::{Value, ValueRef};

/// A request that was received.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Received<'a> {
    /// The request without its parameters.
    pub(crate) request: Request<'a>,
    /// The parameters, if the request has any.
    pub(crate) params: Vec<Value>,
}

impl<'a> Request<'a> {
    /// Decodes the body that follows `header`.
    ///
    /// # Errors
    /// An unknown type or schema, a field that is cut short or not UTF-8, or trailing bytes.
    pub(crate) fn decode(header: &Header, body: &'a [u8]) -> Result<Received<'a>, WireError> {
        let message = Message::Request(header.kind);
        let schema = header.schema;
        let highest = match header.kind {
            REQUEST_PREPARE => PREPARE_SCHEMA_OFFSET,
            REQUEST_EXEC | REQUEST_QUERY | REQUEST_EXEC_SQL | REQUEST_QUERY_SQL => {
                PARAMS_SCHEMA_U32
            }
            _ => 0,
        };
        if schema > highest {
            let problem = Problem::UnknownSchema(schema);
            return Err(WireError::of(message, Place::Field("schema"), problem));
        }
        let mut reader = Reader::new(message, body);
        let request = decode_body(header.kind, schema, &mut reader)?.ok_or_else(|| {
            let problem = Problem::UnknownType(header.kind);
            WireError::of(message, Place::Field("type"), problem)
        })?;
        let params = match request {
            Request::Exec { .. }
            | Request::Query { .. }
            | Request::ExecSql { .. }
            | Request::QuerySql { .. } => params(schema, &mut reader)?,
            _ => Vec::new(),
        };
        reader.finish()?;
        Ok(Received { request, params })
    }
}

impl Received<'_> {
    /// Calls `use_request` with the request as the client had it, including the parameters.
    pub(crate) fn whole<R>(&self, use_request: impl FnOnce(Request<'_>) -> R) -> R {
        let params: Vec<ValueRef<'_>> = self.params.iter().map(Value::as_ref).collect();
        let params = params.as_slice();
        use_request(match self.request {
            Request::Exec { db, stmt, .. } => Request::Exec { db, stmt, params },
            Request::Query { db, stmt, .. } => Request::Query { db, stmt, params },
            Request::ExecSql { db, sql, .. } => Request::ExecSql { db, sql, params },
            Request::QuerySql { db, sql, .. } => Request::QuerySql { db, sql, params },
            other => other,
        })
    }
}

fn decode_body<'a>(
    kind: u8,
    schema: u8,
    reader: &mut Reader<'a>,
) -> Result<Option<Request<'a>>, WireError> {
    let (db, stmt) = (Place::Field("database"), Place::Field("statement"));
    let (id, sql, address) = (
        Place::Field("id"),
        Place::Field("sql"),
        Place::Field("address"),
    );
    let (name, format) = (Place::Field("name"), Place::Field("format"));
    Ok(Some(match kind {
        REQUEST_LEADER => {
            reader.u64(Place::Field("unused word"))?;
            Request::Leader
        }
        REQUEST_CLIENT => Request::Client {
            id: reader.u64(id)?,
        },
        REQUEST_OPEN => Request::Open {
            name: reader.text(name)?,
            flags: reader.u64(Place::Field("flags"))?,
            vfs: reader.text(Place::Field("vfs"))?,
        },
        REQUEST_PREPARE => Request::Prepare {
            db: reader.u64(db)?,
            sql: reader.text(sql)?,
            schema,
        },
        REQUEST_EXEC => Request::Exec {
            db: reader.u32(db)?,
            stmt: reader.u32(stmt)?,
            params: &[],
        },
        REQUEST_QUERY => Request::Query {
            db: reader.u32(db)?,
            stmt: reader.u32(stmt)?,
            params: &[],
        },
        REQUEST_FINALIZE => Request::Finalize {
            db: reader.u32(db)?,
            stmt: reader.u32(stmt)?,
        },
        REQUEST_EXEC_SQL => Request::ExecSql {
            db: reader.u64(db)?,
            sql: reader.text(sql)?,
            params: &[],
        },
        REQUEST_QUERY_SQL => Request::QuerySql {
            db: reader.u64(db)?,
            sql: reader.text(sql)?,
            params: &[],
        },
        REQUEST_INTERRUPT => Request::Interrupt {
            db: reader.u64(db)?,
        },
        REQUEST_PARK => {
            reader.u64(Place::Field("unused word"))?;
            Request::Park
        }
        REQUEST_RESUME => Request::Resume {
            id: reader.u64(id)?,
            bytes: reader.u64(Place::Field("bytes"))?,
        },
        REQUEST_DROP_ROWS => Request::DropRows {
            id: reader.u64(id)?,
        },
        REQUEST_ADD => Request::Add {
            id: reader.u64(id)?,
            address: reader.text(address)?,
        },
        REQUEST_ASSIGN => Request::Assign {
            id: reader.u64(id)?,
            role: reader.u64(Place::Field("role"))?,
        },
        REQUEST_REMOVE => Request::Remove {
            id: reader.u64(id)?,
        },
        REQUEST_DUMP => Request::Dump {
            name: reader.text(name)?,
        },
        REQUEST_CLUSTER => Request::Cluster {
            format: reader.u64(format)?,
        },
        REQUEST_TRANSFER => Request::Transfer {
            id: reader.u64(id)?,
        },
        REQUEST_DESCRIBE => Request::Describe {
            format: reader.u64(format)?,
        },
        REQUEST_WEIGHT => Request::Weight {
            weight: reader.u64(Place::Field("weight"))?,
        },
        _ => return Ok(None),
    }))
}

/// Decodes a tuple of parameters. An exhausted body is an empty tuple.
fn params(schema: u8, reader: &mut Reader<'_>) -> Result<Vec<Value>, WireError> {
    if reader.rest.is_empty() {
        return Ok(Vec::new());
    }
    let place = Place::Field("number of parameters");
    let declared = match schema {
        PARAMS_SCHEMA_U8 => u32::from(reader.u8(place)?),
        _ => reader.u32(place)?,
    };
    let types = reader.bytes(Place::Field("types of parameters"), declared as usize)?;
    reader.align(Place::Field("padding"))?;
    types
        .iter()
        .enumerate()
        .map(|(index, &kind)| {
            let place = Place::Item {
                field: "parameter",
                index,
            };
            decode_value(kind, place, reader)
        })
        .collect()
}

fn decode_value(kind: u8, place: Place, reader: &mut Reader<'_>) -> Result<Value, WireError> {
    Ok(match kind {
        TYPE_INT => Value::Int(reader.u64(place)? as i64),
        TYPE_FLOAT => Value::Float(f64::from_bits(reader.u64(place)?)),
        TYPE_TEXT => Value::Text(reader.text(place)?.into()),
        TYPE_BLOB => Value::Blob(reader.blob(place)?.into()),
        TYPE_NULL => {
            reader.u64(place)?;
            Value::Null
        }
        TYPE_ISO_8601 => time(reader.text(place)?),
        TYPE_BOOL => Value::Bool(reader.u64(place)? != 0),
        kind => return Err(reader.error(place, Problem::UnknownType(kind))),
    })
}

/// Returns the timestamp or date that this driver's client has written as text. Any other text
/// stays text.
fn time(text: &str) -> Value {
    if let Ok(time) = DateTime::parse_from_str(text, "%Y-%m-%d %H:%M:%S%.f%:z") {
        Value::Timestamp(time)
    } else if let Ok(date) = NaiveDate::parse_from_str(text, "%Y-%m-%d") {
        Value::Date(date)
    } else {
        Value::Text(text.into())
    }
}

impl Response<'_> {
    /// Returns the type tag.
    fn kind(&self) -> u8 {
        match self {
            Response::Failure { .. } => RESPONSE_FAILURE,
            Response::Node { .. } | Response::NodeLegacy { .. } => RESPONSE_NODE,
            Response::Welcome { .. } => RESPONSE_WELCOME,
            Response::Nodes(_) => RESPONSE_NODES,
            Response::Db { .. } => RESPONSE_DB,
            Response::Stmt { .. } | Response::StmtWithOffset { .. } => RESPONSE_STMT,
            Response::Result { .. } => RESPONSE_RESULT,
            Response::Rows(_) => RESPONSE_ROWS,
            Response::Empty => RESPONSE_EMPTY,
            Response::Files(_) => RESPONSE_FILES,
            Response::Metadata { .. } => RESPONSE_METADATA,
        }
    }

    /// Appends the whole frame to `out`.
    ///
    /// # Errors
    /// A text with a NUL inside, a file that does not consist of whole words, or a body over 4 GiB. `out` is
    /// then unchanged.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) -> Result<(), WireError> {
        let schema = match self {
            Response::StmtWithOffset { .. } => PREPARE_SCHEMA_OFFSET,
            _ => PREPARE_SCHEMA_SINGLE,
        };
        let item = |field, index| Place::Item { field, index };
        frame(Message::Response(self.kind()), schema, out, |writer| {
            match self {
                Response::Failure { code, message } => {
                    writer.u64(*code);
                    writer.text(Place::Field("message"), message)?;
                }
                Response::Node { id, address } => {
                    writer.u64(*id);
                    writer.text(Place::Field("address"), address)?;
                }
                Response::NodeLegacy { address } => {
                    writer.text(Place::Field("address"), address)?
                }
                Response::Welcome { heartbeat_timeout } => writer.u64(*heartbeat_timeout),
                Response::Nodes(nodes) => {
                    writer.u64(nodes.len() as u64);
                    for (index, node) in nodes.iter().enumerate() {
                        writer.u64(node.id);
                        writer.text(item("address of node", index), node.address)?;
                        if let Some(role) = node.role {
                            writer.u64(role);
                        }
                    }
                }
                Response::Db { id } => {
                    writer.u32(*id);
                    writer.u32(0);
                }
                Response::Stmt { db, id, params } => {
                    writer.u32(*db);
                    writer.u32(*id);
                    writer.u64(*params);
                }
                Response::StmtWithOffset {
                    db,
                    id,
                    params,
                    offset,
                } => {
                    writer.u32(*db);
                    writer.u32(*id);
                    writer.u64(*params);
                    writer.u64(*offset);
                }
                Response::Result {
                    last_insert_id,
                    rows_affected,
                } => {
                    writer.u64(*last_insert_id);
                    writer.u64(*rows_affected);
                }
                Response::Rows(part) => writer.raw(part.body()),
                Response::Empty => writer.u64(0),
                Response::Files(files) => {
                    writer.u64(files.len() as u64);
                    for (index, file) in files.iter().enumerate() {
                        writer.text(item("name of file", index), file.name)?;
                        if !file.data.len().is_multiple_of(WORD) {
                            let problem = Problem::BrokenWords(file.data.len());
                            return Err(writer.error(item("data of file", index), problem));
                        }
                        writer.blob(file.data);
                    }
                }
                Response::Metadata {
                    failure_domain,
                    weight,
                } => {
                    writer.u64(*failure_domain);
                    writer.u64(*weight);
                }
            }
            Ok(())
        })
    }
}

/// A value in a row.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum RowValue<'a> {
    /// A value of a type that a parameter can also have.
    Plain(ValueRef<'a>),
    /// Seconds since 1970-01-01T00:00:00Z.
    UnixTime(i64),
    /// A date or time as text. It is empty if the server found NULL in a column declared as one.
    TimeText(&'a str),
}

/// Appends a part of rows to `out`. `last` says whether it is the last part.
///
/// # Errors
/// A text with a NUL inside. `out` is then unchanged.
pub(crate) fn encode_part(
    columns: &[&str],
    rows: &[&[RowValue<'_>]],
    last: bool,
    out: &mut Vec<u8>,
) -> Result<(), WireError> {
    frame(Message::Response(RESPONSE_ROWS), 0, out, |writer| {
        writer.u64(columns.len() as u64);
        for (index, name) in columns.iter().enumerate() {
            let field = "name of column";
            writer.text(Place::Item { field, index }, name)?;
        }
        for (number, row) in rows.iter().enumerate() {
            encode_row(number as u64, row, writer)?;
        }
        writer.u64(if last { END_OF_ROWS } else { END_OF_PART });
        Ok(())
    })
}

fn encode_row(number: u64, row: &[RowValue<'_>], writer: &mut Writer<'_>) -> Result<(), WireError> {
    for pair in row.chunks(2) {
        let code = |index| pair.get(index).map_or(0, row_type);
        writer.u8(code(0) | code(1) << 4);
    }
    writer.align();
    for (column, cell) in row.iter().enumerate() {
        let place = Place::Column {
            column,
            row: number,
        };
        match cell {
            RowValue::Plain(plain) => encode_value(writer, place, plain)?,
            RowValue::UnixTime(seconds) => writer.u64(seconds.cast_unsigned()),
            RowValue::TimeText(text) => writer.text(place, text)?,
        }
    }
    Ok(())
}

fn row_type(value: &RowValue<'_>) -> u8 {
    match value {
        RowValue::Plain(value) => type_code(value),
        RowValue::UnixTime(_) => TYPE_UNIX_TIME,
        RowValue::TimeText(_) => TYPE_ISO_8601,
    }
}

#[cfg(test)]
mod tests {
    use chrono::FixedOffset;
    use uuid::Uuid;

    use super::*;
    use crate::dqlite::wire::response::File;
    use crate::dqlite::wire::testing::requests::golden;
    use crate::dqlite::wire::testing::{mutations, responses, split};

    #[test]
    fn every_request_comes_back_from_its_bytes() {
        for (request, golden) in golden() {
            let (header, body) = split(&golden);
            let decoded = Request::decode(&header, body).unwrap();
            decoded.whole(|decoded| assert_eq!(decoded, request));
        }
    }

    #[test]
    fn every_value_comes_back_in_both_schemas() {
        let uuid = Uuid::from_u128(7);
        let time = DateTime::from_timestamp(1_700_000_000, 120_000_000)
            .unwrap()
            .with_timezone(&FixedOffset::west_opt(5 * 3600).unwrap());
        let date = NaiveDate::from_ymd_opt(1999, 12, 31).unwrap();
        let params = [
            ValueRef::Null,
            ValueRef::Bool(false),
            ValueRef::Bool(true),
            ValueRef::Int(i64::MIN),
            ValueRef::Float(-0.0),
            ValueRef::Text("grün"),
            ValueRef::Blob(b"\0\xff"),
            ValueRef::Blob(b""),
            ValueRef::Timestamp(time),
            ValueRef::Date(date),
            ValueRef::Uuid(uuid),
            ValueRef::Decimal("1.0"),
            ValueRef::Json("[]"),
        ];
        let mut expected: Vec<Value> = params.iter().map(ValueRef::to_owned).collect();
        expected[10] = Value::Text("00000000-0000-0000-0000-000000000007".into());
        expected[11] = Value::Text("1.0".into());
        expected[12] = Value::Text("[]".into());
        for schema in [0, 1] {
            let mut out = Vec::new();
            let request = Request::Exec {
                db: 1,
                stmt: 2,
                params: &params,
            };
            request.encode_as(schema, &mut out).unwrap();
            let (header, body) = split(&out);
            let decoded = Request::decode(&header, body).unwrap();
            assert_eq!(decoded.params, expected);
        }
    }

    #[test]
    fn a_request_cut_short_is_refused() {
        for (request, golden) in golden() {
            let (header, body) = split(&golden);
            // The parameters may be missing as a whole.
            let optional = match request {
                Request::Exec { .. } => Some(8),
                Request::QuerySql { .. } => Some(24),
                _ => None,
            };
            for len in 0..body.len() {
                let decoded = Request::decode(&header, &body[..len]);
                assert_eq!(decoded.is_ok(), Some(len) == optional, "{request:?} {len}");
            }
        }
    }

    #[test]
    fn a_request_followed_by_more_is_refused() {
        for (_, golden) in golden() {
            let (header, body) = split(&golden);
            let longer = [body, &[0; 16]].concat();
            let error = Request::decode(&header, &longer).unwrap_err().to_string();
            assert!(error.ends_with("bytes too many"), "{error}");
        }
    }

    #[test]
    fn unknown_types_and_schemas_are_reported() {
        let header = |kind, schema| Header {
            words: 1,
            kind,
            schema,
            extra: 0,
        };
        let error = |kind, schema, body: &[u8]| {
            Request::decode(&header(kind, schema), body)
                .unwrap_err()
                .to_string()
        };
        assert_eq!(
            error(99, 0, &[0; 8]),
            "request of unknown type: type has the unknown type 99"
        );
        assert_eq!(
            error(REQUEST_EXEC, 2, &[0; 8]),
            "request EXEC: schema is 2, which is not known"
        );
        assert_eq!(
            error(
                REQUEST_EXEC,
                0,
                b"\0\0\0\0\0\0\0\0\x01\x09\0\0\0\0\0\0\0\0\0\0\0\0\0\0"
            ),
            "request EXEC: parameter 1 at byte 16 has the unknown type 9"
        );
        assert_eq!(
            error(REQUEST_EXEC, 1, b"\0\0\0\0\0\0\0\0\xff\xff\xff\xff\0\0\0\0"),
            "request EXEC: types of parameters at byte 12 needs 4294967295 bytes where 4 are left"
        );
    }

    #[test]
    fn damage_never_panics() {
        for (_, golden) in golden() {
            mutations(&golden, |bytes| {
                if let Some((header, body)) = bytes.split_first_chunk() {
                    let _ = Request::decode(&Header::decode(header), body);
                }
            });
        }
    }

    #[test]
    fn every_response_is_the_bytes_of_the_protocol() {
        for (response, _, golden) in responses::golden() {
            let mut out = b"before!!".to_vec();
            response.encode(&mut out).unwrap();
            assert_eq!(out[8..], golden, "{response:?}");
        }
    }

    #[test]
    fn a_file_of_broken_words_is_refused() {
        let files = vec![File {
            name: "a",
            data: b"123",
        }];
        let mut out = Vec::new();
        assert_eq!(
            Response::Files(files)
                .encode(&mut out)
                .unwrap_err()
                .to_string(),
            "response FILES: data of file 1 has 3 bytes, not a whole number of 8-byte words"
        );
    }
}
