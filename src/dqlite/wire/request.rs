//! Requests, as a client sends them (dqlite, `src/request.h`).

use crate::dqlite::wire::error::{Message, Place, WireError};
use crate::dqlite::wire::extensions::{
    REQUEST_COPY, REQUEST_DROP_ROWS, REQUEST_PARK, REQUEST_RESUME,
};
use crate::dqlite::wire::frame::frame;
use crate::dqlite::wire::tuple::{Nuls, Offsets, encode_params, params_schema};
use crate::dqlite::wire::{
    REQUEST_ADD, REQUEST_ASSIGN, REQUEST_CLIENT, REQUEST_CLUSTER, REQUEST_DESCRIBE, REQUEST_DUMP,
    REQUEST_EXEC, REQUEST_EXEC_SQL, REQUEST_FINALIZE, REQUEST_INTERRUPT, REQUEST_LEADER,
    REQUEST_OPEN, REQUEST_PREPARE, REQUEST_QUERY, REQUEST_QUERY_SQL, REQUEST_REMOVE,
    REQUEST_TRANSFER, REQUEST_WEIGHT,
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
    /// Has the engine keep the rest of the rows that are being sent. It has no answer.
    Park,
    /// Asks the engine for about so many bytes of such a rest; returns ROWS.
    Resume { id: u64, bytes: u64 },
    /// Has the engine drop such a rest. It has no answer.
    DropRows { id: u64 },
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
    /// The same with words in place of the name: pages to commit, or the roots of tables.
    CopyWith {
        action: u64,
        first: u64,
        count: u64,
        words: &'a [u8],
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
        REQUEST_PARK => "PARK",
        REQUEST_RESUME => "RESUME",
        REQUEST_DROP_ROWS => "DROP_ROWS",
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
            Request::Park => REQUEST_PARK,
            Request::Resume { .. } => REQUEST_RESUME,
            Request::DropRows { .. } => REQUEST_DROP_ROWS,
            Request::Add { .. } => REQUEST_ADD,
            Request::Assign { .. } => REQUEST_ASSIGN,
            Request::Remove { .. } => REQUEST_REMOVE,
            Request::Dump { .. } => REQUEST_DUMP,
            Request::Cluster { .. } => REQUEST_CLUSTER,
            Request::Transfer { .. } => REQUEST_TRANSFER,
            Request::Describe { .. } => REQUEST_DESCRIBE,
            Request::Weight { .. } => REQUEST_WEIGHT,
            Request::Copy { .. } | Request::CopyWith { .. } => REQUEST_COPY,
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
        self.encode_with(Nuls::Refused, Offsets::Kept, out)
    }

    /// Like [`encode`](Self::encode), with a choice for the parameters that have a NUL or an offset.
    pub(crate) fn encode_with(
        &self,
        nuls: Nuls,
        offsets: Offsets,
        out: &mut Vec<u8>,
    ) -> Result<(), WireError> {
        let schema = match self {
            Request::Prepare { schema, .. } => *schema,
            Request::Exec { params, .. }
            | Request::Query { params, .. }
            | Request::ExecSql { params, .. }
            | Request::QuerySql { params, .. } => params_schema(params.len()),
            _ => 0,
        };
        self.write(schema, nuls, offsets, out)
    }

    /// Appends the frame in the given schema.
    #[cfg(test)]
    pub(super) fn encode_as(&self, schema: u8, out: &mut Vec<u8>) -> Result<(), WireError> {
        self.write(schema, Nuls::Refused, Offsets::Kept, out)
    }

    fn write(
        &self,
        schema: u8,
        nuls: Nuls,
        offsets: Offsets,
        out: &mut Vec<u8>,
    ) -> Result<(), WireError> {
        frame(Message::Request(self.kind()), schema, out, |writer| {
            match *self {
                Request::Leader | Request::Park => writer.u64(0),
                Request::Client { id }
                | Request::Remove { id }
                | Request::Transfer { id }
                | Request::DropRows { id } => {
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
                    encode_params(writer, schema, params, nuls, offsets)?;
                }
                Request::Finalize { db, stmt } => {
                    writer.u32(db);
                    writer.u32(stmt);
                }
                Request::ExecSql { db, sql, params } | Request::QuerySql { db, sql, params } => {
                    writer.u64(db);
                    writer.text(Place::Field("sql"), sql)?;
                    encode_params(writer, schema, params, nuls, offsets)?;
                }
                Request::Interrupt { db } => writer.u64(db),
                Request::Resume { id, bytes } => {
                    writer.u64(id);
                    writer.u64(bytes);
                }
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
                Request::CopyWith {
                    action,
                    first,
                    count,
                    words,
                } => {
                    [action, first, count]
                        .into_iter()
                        .for_each(|word| writer.u64(word));
                    writer.raw(words);
                    writer.u64(0);
                }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dqlite::wire::testing::requests::golden;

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
}
