//! Entry points into the crate for the fuzz targets. They are not part of its API.

use std::os::fd::OwnedFd;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use rustix::net::{
    AddressFamily, SendFlags, Shutdown, SocketFlags, SocketType, send, shutdown, socketpair,
};

use crate::config::Config;
use crate::config::postgres::Secret;
use crate::connection::batch::Batch;
use crate::dqlite::channel::Channel;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::wire::frame::Header;
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::{Context, Response};
use crate::dqlite::wire::rows::{DecodedRows, RowStep};
use crate::dqlite::wire::{VERSION, VERSION_LEGACY, rows};
use crate::error::Result;
use crate::ffi::bindings::pickle;
use crate::net::address::Address;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::socket::Socket;
use crate::node_store::yaml;
use crate::picodata::discovery::{Discovery, Leader, decode_schema, decode_tier};
use crate::picodata::sharding::{BucketMap, Distribution, StatementKey, StatementKeys};
use crate::picodata::status::Status;
use crate::pool::copying::{CopyRequest, Copying};
use crate::pool::driver::{Attempt, BatchStep, NextRow, Session};
use crate::pool::inbox::Inbox;
use crate::postgres::login::admission::Admission;
use crate::postgres::login::connect;
use crate::postgres::message;
use crate::postgres::options::ConnectOptions;
use crate::postgres::server::Server;
use crate::postgres::server_error::ServerError;
use crate::postgres::value::decode::{Form, read_row};
use crate::postgres::value::numeric;
use crate::sql;
use crate::sql::{Dialect, Facts, Placeholders, Text, against_sqlite};
use crate::value::ValueRef;
use crate::value::params::ParamsRef;
use crate::value::row::{Cell, Row};

/// A call that takes longer counts as hanging, however busy the machine is.
const HANGS_AFTER: Duration = Duration::from_secs(20);

/// Decodes a frame as a response, including its rows and their texts.
pub fn response(data: &[u8]) {
    let Some((header, body)) = data.split_first_chunk() else {
        return;
    };
    let header = Header::decode(header);
    let _ = crate::dqlite::copies::pages::read_dump(&mut &*body, &mut |_, _| Ok(()));
    let _ = crate::dqlite::activity::decode(body);
    for (version, cluster_format) in [(VERSION, 0), (VERSION, 1), (VERSION_LEGACY, 2)] {
        let context = Context {
            version,
            cluster_format,
        };
        match Response::decode(&header, body, context) {
            Ok(Response::Rows(mut part)) => {
                let columns = part.columns();
                if let (Ok(columns), Ok(Some(types))) = (&columns, part.declared_types()) {
                    assert_eq!(types.len(), columns.len());
                }
                let mut decoded = DecodedRows::default();
                let mut behind = Ok(RowStep::Row);
                while behind == Ok(RowStep::Row) {
                    behind = part.decode_rows(&mut decoded);
                    while decoded.advance() {
                        if let Ok(columns) = &columns {
                            assert_eq!(decoded.current().len(), columns.len());
                        }
                        for cell in decoded.current() {
                            check_span(body, *cell);
                        }
                    }
                }
            }
            Ok(response) => {
                let mut out = Vec::new();
                if response.encode(&mut out).is_ok()
                    && let Some((header, body)) = out.split_first_chunk()
                {
                    let again = Response::decode(&Header::decode(header), body, context);
                    assert_eq!(again.as_ref(), Ok(&response));
                }
            }
            Err(error) => assert!(!error.to_string().is_empty()),
        }
    }
}

fn check_span(body: &[u8], cell: Cell) {
    if let Cell::Text(span) | Cell::TimeText(span) | Cell::Blob(span) = cell {
        assert!(rows::bytes(body, span).is_ok());
        let _ = rows::text(body, span);
    }
}

/// Decodes a frame as a request, and checks that it can be encoded and decoded again.
pub fn request(data: &[u8]) {
    let Some((header, body)) = data.split_first_chunk() else {
        return;
    };
    match Request::decode(&Header::decode(header), body) {
        Ok(received) => {
            let mut once = Vec::new();
            if received.whole(|request| request.encode(&mut once)).is_err() {
                return;
            }
            let (header, body) = once.split_first_chunk().expect("BUG: no header");
            let received = Request::decode(&Header::decode(header), body)
                .expect("BUG: what was encoded is not decoded");
            let mut twice = Vec::new();
            assert!(received.whole(|request| request.encode(&mut twice)).is_ok());
            assert_eq!(once, twice);
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

/// Parses a text as a connection string, and checks that its configuration can be printed and parsed again.
pub fn connection_string(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else {
        return;
    };
    match Config::parse(text) {
        Ok(config) => {
            let shown = config.to_string();
            assert!(!format!("{config:?}").is_empty());
            if shown.contains("***") {
                return;
            }
            let again = Config::parse(&shown)
                .unwrap_or_else(|error| panic!("{text:?} is shown as {shown:?}: {error}"));
            assert_eq!(again.to_string(), shown, "{text:?}");
        }
        Err(error) => assert!(!error.message().is_empty()),
    }
}

/// Scans a text as SQL. Checks that this never panics, takes linear time, and splits the text where SQLite does.
pub fn statements(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else {
        return;
    };
    let began = Instant::now();
    for dialect in [Dialect::Sqlite, Dialect::Postgres] {
        let shape = sql::shape(text, dialect);
        assert!(shape.first_start <= shape.first_end && shape.first_end <= text.len());
        let mut end = 0;
        for statement in sql::statements(text, dialect) {
            let start = statement.as_ptr() as usize - text.as_ptr() as usize;
            assert!(start >= end && !statement.is_empty());
            end = start + statement.len();
        }
        let facts = Facts::of(text, dialect);
        assert_eq!((facts.keyword, facts.verb), (shape.keyword, shape.verb));
        assert!(facts.is_empty() || facts.without_end(text).len() == end);
        sql::command_and_table(text, dialect);
        assert!(sql::flows(text, dialect).is_sorted_by(|a, b| a.place.end <= b.place.start));
        let shown = sql::redacted(text, dialect, 64);
        assert!(shown.len() <= 64 + " …".len(), "{text:?}");
        for from in [
            Placeholders::Native,
            Placeholders::Question,
            Placeholders::Named,
            Placeholders::Numbered,
            Placeholders::Pyformat,
        ] {
            if let Ok(rewritten) = sql::rewrite(text, from, dialect) {
                let again = sql::parameters(&rewritten.sql, dialect)
                    .unwrap_or_else(|error| panic!("{text:?}: {:?}: {error}", rewritten.sql));
                assert_eq!(again.count(), rewritten.parameters.count(), "{text:?}");
            }
        }
    }
    let doubles = sql::bare_doubles(text, false, |_| true);
    if let Some(cast) = sql::with_casts(text, &doubles, |index| index % 2 == 0) {
        assert!(cast.len() > text.len());
    }
    if let Some(mut write) = sql::BlockWrite::of(text) {
        write.check_ranges(&[true; 4]);
        assert!(!write.computes());
    }
    let numbered = sql::with_numbered_marks(text);
    assert_eq!(sql::with_numbered_marks(&numbered), numbered);
    if let Some(table) = sql::written_table(text).filter(|_| text.is_ascii()) {
        assert!(
            sql::may_name_table(text, &table) || text.contains('$'),
            "{text:?}"
        );
    }
    if let Some(query) = sql::TableQuery::of(text) {
        let mut parts = [&query.columns, &query.source, &query.options]
            .into_iter()
            .chain(&query.condition);
        assert!(parts.all(|part| text.contains(part)), "{text:?}");
    }
    if let Some(write) = sql::BlockWrite::of(text) {
        assert!(
            text.contains(write.statements.trim_end_matches(';')),
            "{text:?}"
        );
    }
    if let Some(insert) = sql::RowInsert::of(text) {
        assert!(sql::inserts_one_row(text, Dialect::Postgres), "{text:?}");
        assert!(!sql::inserts_one_row(&insert.text(2), Dialect::Postgres));
        assert_eq!(sql::RowInsert::of(&insert.text(1)), Some(insert));
    }
    assert!(began.elapsed() < HANGS_AFTER, "{} bytes", text.len());
    if !text.contains('\0') {
        thread_local! {
            static DATABASE: rusqlite::Connection = against_sqlite::database();
        }
        DATABASE.with(|database| against_sqlite::compare(database, text));
    }
}

/// Reads bytes as a message between a host and its users.
pub fn host_message(data: &[u8]) {
    crate::embedded::host::read_and_write(data);
}

/// Reads bytes as the state of a database that a leader sends to the VFS.
pub fn view(data: &[u8]) {
    crate::dqlite::pages::read_view(data);
}

/// Reads bytes as a file of an archive, and as the log that a leader sends to an archiver.
pub fn archive(data: &[u8]) {
    crate::dqlite::copies::archive::read_as_any_part(data);
}

/// Reads bytes as a segment, a snapshot and the metadata of a node.
pub fn node_log(data: &[u8]) {
    crate::embedded::node::read_as_any_file(data);
    crate::embedded::node::directory::copy::replay_as_any_file(data);
}

/// Calls the SQL functions of a node with the lines of a text as their arguments.
pub fn sql_functions(data: &[u8]) {
    if let Ok(text) = std::str::from_utf8(data) {
        crate::embedded::node::call_each(text);
    }
}

/// Parses a text as the file of a node store.
pub fn node_store(data: &[u8]) {
    if let Ok(text) = std::str::from_utf8(data) {
        yaml::read_and_write(text);
    }
}

/// Decodes bytes as the bodies of PostgreSQL's messages, and as values.
pub fn postgres(data: &[u8]) {
    if let Ok(columns) = message::read_columns(data) {
        assert!(columns.len() <= data.len());
    }
    if let Ok(params) = message::read_params(data) {
        assert_eq!(4 * params.len() + 2, data.len());
    }
    if let Ok(format) = message::read_copy_format(data) {
        assert_eq!(2 * format.columns + 3, data.len());
    }
    if let Some(read) = crate::postgres::unasked::read_notification(data) {
        assert!(read.channel().len() + read.payload().len() + 6 >= data.len());
    }
    let _ = sql::copy_statement(&String::from_utf8_lossy(data), Dialect::Postgres);
    if let Ok(error) = ServerError::parse(data) {
        assert!(!error.code.is_empty());
    }
    let forms: Vec<Form> = [
        16, 17, 20, 21, 23, 25, 26, 114, 700, 701, 705, 1043, 1082, 1114, 1184, 1700, 2950, 3802,
        // Arrays.
        1000, 1001, 1005, 1007, 1009, 1016, 1021, 1022, 1115, 1182, 1185, 1231, 2951, 3807,
    ]
    .into_iter()
    .filter_map(postgres_types::Type::from_oid)
    .flat_map(|kind| [Form::of(&kind), Some(Form::of_text(&kind))])
    .flatten()
    .collect();
    let array_of_documents = Form::of(&postgres_types::Type::JSONB_ARRAY);
    let (mut cells, mut written) = (Vec::new(), Vec::new());
    for form in &forms {
        let len = (data.len() as u32).to_be_bytes();
        let row = [&1u16.to_be_bytes(), len.as_slice(), data].concat();
        cells.clear();
        written.clear();
        let read = read_row(&[*form], &row, &mut cells, &mut written);
        if let (Ok(()), Some(Cell::Json(span)), Form::Array(_) | Form::ArrayAsText(..)) =
            (read, cells.first(), form)
            && let Ok(text) = std::str::from_utf8(&written[span.start as usize..])
        {
            // Arrays of documents may be invalid, because the documents are as the server sent them.
            let is_json = serde_json::from_str::<&serde_json::value::RawValue>(text).is_ok();
            let has_documents = Some(*form) == array_of_documents;
            assert!(is_json || has_documents, "{text:?}");
        }
    }
    for count in 0..forms.len() {
        cells.clear();
        written.clear();
        if read_row(&forms[..count], data, &mut cells, &mut written).is_ok() {
            assert_eq!(cells.len(), count);
        }
    }
    let mut text = Vec::new();
    if numeric::decode(data, &mut text).is_some() {
        let text = String::from_utf8(text).expect("BUG: a number that is no text");
        let mut bytes = Vec::new();
        assert!(numeric::encode(&text, &mut bytes).is_ok(), "{text}");
        let mut again = Vec::new();
        assert!(numeric::decode(&bytes, &mut again).is_some());
        assert_eq!(again, text.as_bytes());
    }
}

/// Parses a text as the contents of Picodata's tables and notices.
pub fn topology(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else {
        return;
    };
    // The values of a row, one per line.
    let parts: Vec<&str> = text.split('\n').collect();
    let values: Vec<ValueRef<'_>> = parts
        .iter()
        .map(|part| part.parse().map_or(ValueRef::Text(part), ValueRef::Int))
        .collect();
    for count in 0..=values.len().min(12) {
        let row = &values[..count];
        let mut discovery = Discovery::new(Leader::decode(row));
        discovery.push(row);
        discovery.push(&row.iter().rev().copied().collect::<Vec<_>>());
        let _ = discovery.finish();
        let _ = (decode_schema(row), decode_tier(row));
    }
    let _ = Status::parse(text);
    if let Ok(map) = BucketMap::parse(text) {
        let count = map.bucket_count();
        for bucket in [0, 1, count.unwrap_or(3000), u64::MAX] {
            assert!(map.replicaset(bucket).is_some() || count.is_none_or(|count| bucket != count));
        }
    }
    let (distribution, format) = text.split_once('\n').unwrap_or((text, ""));
    let _ = Distribution::parse("t", distribution, format);
    let _ = StatementKey::from_notice(text);
    if let Ok(address) = Address::parse(text, None) {
        let shown = address.to_string();
        let again = Address::parse(&shown, None)
            .unwrap_or_else(|error| panic!("{text:?} is shown as {shown:?}: {error}"));
        assert_eq!(again.to_string(), shown, "{text:?}");
    }
}

/// Returns a socket whose peer has sent `data` and closed its sending side, and that peer, which reads nothing. In
/// `data`, two bytes with a length precede each piece that is read at once, so that replies need not arrive before
/// they are requested.
fn socket(mut data: &[u8]) -> (Socket, OwnedFd) {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let (ours, peer) = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None)
        .expect("BUG: no pair of sockets");
    while let Some((len, rest)) = data.split_first_chunk() {
        let len = usize::from(u16::from_le_bytes(*len)).clamp(1, 32 * 1024);
        let (piece, rest) = rest.split_at(len.min(rest.len()));
        // An empty piece would mean the end. The queue accepts as many pieces as it can hold.
        if piece.is_empty() || send(&peer, piece, SendFlags::NOSIGNAL).is_err() {
            break;
        }
        data = rest;
    }
    shutdown(&peer, Shutdown::Write).expect("BUG: a socket that cannot end");
    (Socket::new(ours).expect("BUG: no socket"), peer)
}

/// Returns the call for a conversation, which must end by itself before the deadline.
fn call() -> Call<'static> {
    Call::until(Deadline::after(HANGS_AFTER))
}

/// Reads all rows and all their values.
fn read_all(session: &mut dyn Session, call: &Call<'_>) -> Result<()> {
    loop {
        match session.next_row()? {
            NextRow::Row => {
                let row = Row::new(session.columns(), session.cells(), session.data());
                for index in 0..row.len() {
                    let _ = row.value(index);
                }
            }
            NextRow::Wait => session.receive_rows(call)?,
            NextRow::End => return Ok(()),
        }
    }
}

/// Uses most functions of a session, whatever they return.
fn use_session(session: &mut dyn Session) {
    let call = &call();
    let none = ParamsRef::Positional(&[]);
    let note = |result: Result<()>| {
        if let Err(error) = result {
            assert!(!error.to_string().is_empty());
        }
    };
    for _ in 0..2 {
        let queried = session.query(&Text::new("SELECT a, b FROM t"), none, call);
        note(queried.and_then(|()| read_all(session, call)));
        note(
            session
                .exec(&Text::new("INSERT INTO t VALUES (1)"), none, call)
                .map(drop),
        );
        note(
            session
                .exec(&Text::new("DELETE FROM t; DELETE FROM t"), none, call)
                .map(drop),
        );
        let mut batch = Batch::new();
        for sql in ["SELECT a FROM t", "DROP TABLE t"] {
            batch.queue(sql, ()).expect("BUG: no statement");
        }
        note(session.start_batch(batch.items(), call));
        while let Some(step) = session.next_step(call) {
            match step {
                Ok(BatchStep::Rows) => note(read_all(session, call)),
                step => note(step.map(drop)),
            }
        }
        note(session.query(&Text::new("SELECT a FROM t"), none, call));
        if !session.try_close_rows() {
            note(session.close_rows(call));
        }
        note(session.ping(call));
        note(
            session
                .exec(&Text::new("SELECT a FROM t"), none, call)
                .map(drop),
        );
        let queried = session.query(
            &Text::new("INSERT INTO t VALUES (1) RETURNING a"),
            none,
            call,
        );
        note(queried);
        note(session.close_rows(call));
        session.idle();
    }
    assert!(call.check().is_ok(), "it has not ended by itself");
}

/// Treats bytes as everything that a PostgreSQL server sends.
pub fn postgres_session(data: &[u8]) {
    with_postgres_session(data, use_session);
}

/// Like [`postgres_session`], for a session that copies in both directions and waits for notifications.
pub fn postgres_copy(data: &[u8]) {
    with_postgres_session(data, |session| {
        let (call, inbox) = (call(), Arc::new(Inbox::default()));
        let listening = session.asynchronous().expect("BUG: no notifications");
        listening.deliver_to(Arc::downgrade(&inbox));
        for sql in ["COPY t TO STDOUT", "COPY t FROM STDIN"] {
            let copying = session.copying().expect("BUG: no COPY");
            if let Err(error) = run_copy(copying, sql, data, &call) {
                assert!(!error.to_string().is_empty());
            }
        }
        let listening = session.asynchronous().expect("BUG: no notifications");
        while listening.receive_notification(&inbox, &call).is_ok() {
            assert!(inbox.take().is_some());
        }
        assert!(call.check().is_ok(), "the session has hung");
    });
}

/// Runs a COPY to its end. A row that is written has `data` in each column.
fn run_copy(session: &mut dyn Copying, sql: &str, data: &[u8], call: &Call<'_>) -> Result<()> {
    let request = CopyRequest {
        sql,
        direction: None,
        chooses_format: false,
    };
    let (start, mut buffer) = (session.start_copy(&request, call)?, Vec::new());
    let Some(mut encoder) = start.encoder else {
        while session.receive_copy(&mut buffer, call)?.is_none() {
            buffer.clear();
        }
        return Ok(());
    };
    let text = String::from_utf8_lossy(data);
    let row = vec![ValueRef::Text(&text); start.columns.min(8)];
    if encoder.row(&row, &mut buffer).is_err() {
        return session.abort_copy(call);
    }
    // No value ends its row or its field.
    let ends = buffer.iter().filter(|byte| b"\t\r\n".contains(byte));
    assert!(start.is_binary || ends.count() == row.len().max(1));
    session.finish_copy(call).map(drop)
}

fn with_postgres_session(data: &[u8], run: impl FnOnce(&mut dyn Session)) {
    static OPTIONS: OnceLock<Arc<ConnectOptions>> = OnceLock::new();
    let options = OPTIONS.get_or_init(|| {
        let mut options = ConnectOptions::new(Server::Postgres, "user");
        options.password = Some(Secret::new("password"));
        options.observer = Some(Arc::new(StatementKeys::default()));
        Arc::new(options)
    });
    let (socket, _peer) = socket(data);
    let admission = Admission::default();
    let mut turn = admission.turn(Instant::now(), Attempt::ALONE);
    match connect::start(socket, "", options, &mut turn, &call()) {
        Ok(mut session) => run(&mut session),
        Err(refused) => assert!(!refused.error.to_string().is_empty()),
    }
    // As a pool does when it closes. LeakSanitizer runs between inputs, and can report what a running thread holds.
    options.cancellations.wait(Deadline::after(HANGS_AFTER));
}

/// Reads bytes as a server's certificate, and as its messages in SCRAM.
pub fn login(data: &[u8]) {
    crate::net::tls::chain::fuzz(data);
    crate::postgres::login::scram::fuzz(data);
}

/// Treats bytes as everything that a dqlite node sends.
pub fn dqlite_session(data: &[u8]) {
    for calls in [use_session, use_parking] {
        let (socket, _peer) = socket(data);
        let channel = Channel::new(socket, VERSION, 1 << 20);
        let texts = std::sync::Arc::new(sql::Texts::new(Dialect::Sqlite));
        match DqliteSession::open(channel, "node", "db", 8, texts, Default::default(), &call()) {
            Ok(mut session) => calls(&mut session),
            Err(error) => assert!(!error.to_string().is_empty()),
        }
    }
}

/// Parks a result, resumes it, and drops its rest.
fn use_parking(session: &mut dyn Session) {
    let call = &call();
    let mut calls = || -> Result<()> {
        session.query(
            &Text::new("SELECT a, b FROM t"),
            ParamsRef::Positional(&[]),
            call,
        )?;
        parking(session).ask_to_park(true);
        read_all(session, call)?;
        if let Some(parked) = parking(session).take_parked() {
            parking(session).resume(&parked, call)?;
            read_all(session, call)?;
            parking(session).drop_parked(&parked);
        }
        session.ping(call)
    };
    if let Err(error) = calls() {
        assert!(!error.to_string().is_empty());
    }
    assert!(call.check().is_ok(), "it has not ended by itself");
}

fn parking(session: &mut dyn Session) -> &mut dyn crate::pool::parking::Parking {
    session
        .parking()
        .expect("BUG: a session with dqlite can park")
}

/// Parses bytes as Python's parameters for many runs of a statement, and for one.
pub fn parameter_sets(data: &[u8]) {
    assert!(pickle::count_sets(data) <= data.len());
    assert!(pickle::count_params(data) <= data.len());
}

#[cfg(test)]
mod tests;
