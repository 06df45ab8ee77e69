//! A connection to a simulated node, and the replies on it, which are those of dqlite 1.11.1 and 1.18.6.

use crate::dqlite::wire::frame::Header;
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::{Node, Response};
use crate::dqlite::wire::server::{RowValue, encode_part};
use crate::dqlite::wire::{
    ERROR_BUSY, ERROR_BUSY_SNAPSHOT, ERROR_GENERIC, ERROR_LEADERSHIP_LOST, ERROR_NOT_FOUND,
    ERROR_NOT_LEADER, PREPARE_SCHEMA_OFFSET, ROLE_VOTER, VERSION,
};
use crate::simulation::data::{Change, Changes, Data, GROUP, Statement};
use crate::simulation::dqlite::Dqlite;
use crate::simulation::network::Network;
use crate::sql::Dialect;
use crate::value::Value;

/// SQLITE_INTERRUPT.
const ERROR_INTERRUPT: u64 = 9;
/// SQLITE_AUTH.
const ERROR_AUTH: u64 = 23;
const WRITE_SAVEPOINT: &str = " quorate_write";
/// The number of rows in a part: few, so that most results have several parts.
const PART: usize = 4;

#[derive(Default)]
pub(super) struct Session {
    input: Vec<u8>,
    is_greeted: bool,
    /// Whether the database was closed because the leadership was lost.
    is_lost: bool,
    /// Whether a statement waits for its commit.
    is_writing: bool,
    /// Whether the driver has closed the connection.
    is_closed: bool,
    statements: Vec<Statement>,
    transaction: Option<Transaction>,
    /// Whether the last savepoint around a write has begun a transaction.
    savepoint_begins: bool,
}

#[derive(Default)]
struct Transaction {
    changes: Changes,
    /// Whether the savepoint of a group has begun it, so that its release commits.
    is_of_group: bool,
    /// The data that its first read saw.
    snapshot: Option<Data>,
}

type Failure = (u64, &'static str);

const NOT_LEADER: Failure = (ERROR_NOT_LEADER, "not leader");
const NO_DATABASE: Failure = (ERROR_NOT_FOUND, "no database opened");
const CLOSED_RECEIPT: Failure = (1299, "NOT NULL constraint failed: quorate_receipts.number");
const BUSY: Failure = (ERROR_BUSY, "database is locked");

/// The result of a request.
enum Done {
    Answered(Response<'static>),
    Rows(usize, Vec<Vec<Value>>),
    /// The reply is sent after the commit.
    Writes(Vec<Change>),
}

const RESULT: Response<'static> = Response::Result {
    last_insert_id: 1,
    rows_affected: 1,
};

impl Dqlite {
    pub(super) fn received(&mut self, connection: usize, bytes: &[u8], network: &mut Network) {
        if let Some(session) = self.sessions.get_mut(&connection) {
            session.input.extend_from_slice(bytes);
            self.serve(connection, network);
        }
    }

    /// Replies to the requests that have arrived, one after the other.
    fn serve(&mut self, connection: usize, network: &mut Network) {
        while let Some(session) = self.sessions.get_mut(&connection)
            && !session.is_writing
            && !session.is_closed
        {
            let Some(word) = session.input.first_chunk::<8>() else {
                return;
            };
            if !session.is_greeted {
                assert_eq!(u64::from_le_bytes(*word), VERSION);
                session.is_greeted = true;
                session.input.drain(..8);
                continue;
            }
            let header = Header::decode(word);
            let end = 8 + usize::try_from(header.body_len()).expect("a short request");
            if session.input.len() < end {
                return;
            }
            let frame: Vec<u8> = session.input.drain(..end).collect();
            self.request(connection, &header, &frame[8..], network);
        }
    }

    fn request(&mut self, connection: usize, header: &Header, body: &[u8], network: &mut Network) {
        let received = Request::decode(header, body).expect("a request of the protocol");
        let node = network.host_of(connection);
        let integer = |value: &Value| match value {
            Value::Int(number) => *number,
            other => panic!("the parameter {other:?}"),
        };
        let params: Vec<i64> = received.params.iter().map(integer).collect();
        let done = match received.request {
            Request::Leader => {
                let known = self.nodes[node].known;
                let address = known.map_or("", |known| self.names[known].as_str());
                let id = known.map_or(0, |known| known as u64 + 1);
                let response = Response::Node { id, address };
                return self.answer(connection, &response, network);
            }
            Request::Cluster { .. } => {
                let nodes = self.names.iter().zip(1..);
                let nodes = nodes.map(|(address, id)| Node {
                    id,
                    address,
                    role: Some(ROLE_VOTER),
                });
                let response = Response::Nodes(nodes.collect());
                return self.answer(connection, &response, network);
            }
            Request::Client { .. } => Ok(Done::Answered(Response::Welcome {
                heartbeat_timeout: 15_000,
            })),
            Request::Open { .. } => Ok(Done::Answered(Response::Db { id: 0 })),
            Request::Finalize { .. } | Request::Interrupt { .. } => {
                Ok(Done::Answered(Response::Empty))
            }
            Request::Prepare { sql, schema, .. } => self.prepare(connection, sql, schema, network),
            Request::Exec { stmt, .. } | Request::Query { stmt, .. } => {
                let session = self.sessions.get(&connection);
                let statement = session.and_then(|one| one.statements.get(stmt as usize).copied());
                self.run(connection, statement, &params, network)
            }
            // The settings of a connection have no effect here.
            Request::ExecSql { sql, .. } if sql.starts_with("PRAGMA ") => self
                .open(connection, network)
                .map(|_| Done::Answered(RESULT)),
            Request::ExecSql { sql, .. } if sql.ends_with(WRITE_SAVEPOINT) => {
                match sql.split_once(";RELEASE") {
                    Some((write, _)) => self
                        .run(connection, Some(known(write)), &params, network)
                        .and_then(|_| self.around_write(connection, "RELEASE", network)),
                    None => self.around_write(connection, sql, network),
                }
            }
            Request::ExecSql { sql, .. } | Request::QuerySql { sql, .. } => {
                // The values are those of the first statement, and only the last one may commit.
                let mut statements = crate::sql::statements(sql, Dialect::Sqlite).enumerate();
                statements.try_fold(Done::Answered(RESULT), |before, (index, one)| {
                    assert!(matches!(before, Done::Answered(_)), "{sql}");
                    let params = if index == 0 { &params[..] } else { &[] };
                    self.run(connection, Some(known(one)), params, network)
                })
            }
            other => panic!("the request {other:?}"),
        };
        match done {
            Ok(Done::Answered(response)) => self.answer(connection, &response, network),
            Ok(Done::Rows(columns, rows)) => send_rows(connection, columns, &rows, network),
            Ok(Done::Writes(changes)) => {
                if let Some(session) = self.sessions.get_mut(&connection) {
                    session.is_writing = true;
                }
                self.write(connection, changes, network);
            }
            Err(failure) => self.fail(connection, failure, network),
        }
    }

    fn fail(&self, connection: usize, (code, message): Failure, network: &mut Network) {
        let message = message.into();
        self.answer(connection, &Response::Failure { code, message }, network);
    }

    /// Returns the session, if its database is open.
    fn open(&mut self, connection: usize, network: &Network) -> Result<&mut Session, Failure> {
        let node = network.host_of(connection);
        let session = self.sessions.get_mut(&connection).ok_or(NO_DATABASE)?;
        if !self.nodes[node].leads {
            return Err(NOT_LEADER);
        }
        match session.is_lost {
            true => Err(NO_DATABASE),
            false => Ok(session),
        }
    }

    fn prepare(
        &mut self,
        connection: usize,
        sql: &str,
        schema: u8,
        network: &mut Network,
    ) -> Result<Done, Failure> {
        let is_new = self.is_new;
        let session = self.open(connection, network)?;
        if is_new && sql.starts_with("ATTACH ") {
            return Err((ERROR_AUTH, "not authorized"));
        }
        // The driver prepares its settings, and never runs them.
        let statement = known(if sql.starts_with("PRAGMA ") {
            "SELECT 1"
        } else {
            sql
        });
        session.statements.push(statement);
        let (db, id) = (0, session.statements.len() as u32 - 1);
        let params = statement.parameters() as u64;
        let offset = sql.len() as u64;
        Ok(Done::Answered(
            match is_new && schema == PREPARE_SCHEMA_OFFSET {
                true => Response::StmtWithOffset {
                    db,
                    id,
                    params,
                    offset,
                },
                false => Response::Stmt { db, id, params },
            },
        ))
    }

    /// Runs a statement about the driver's savepoint around a write. It has an effect only outside of a transaction of
    /// the program, because no simulated write fails after it has changed something.
    fn around_write(
        &mut self,
        connection: usize,
        sql: &str,
        network: &mut Network,
    ) -> Result<Done, Failure> {
        let session = self.open(connection, network)?;
        let statement = match sql.split(' ').next() {
            Some("SAVEPOINT") => {
                session.savepoint_begins = session.transaction.is_none();
                (session.savepoint_begins).then_some(Statement::Begin { locks: false })
            }
            _ if session.transaction.is_none() || sql.contains(';') => {
                return Err((ERROR_GENERIC, "no such savepoint"));
            }
            Some("ROLLBACK") => None,
            _ => session.savepoint_begins.then_some(Statement::Commit),
        };
        match statement {
            Some(_) => self.run(connection, statement, &[], network),
            None => Ok(Done::Answered(RESULT)),
        }
    }

    fn run(
        &mut self,
        connection: usize,
        statement: Option<Statement>,
        params: &[i64],
        network: &mut Network,
    ) -> Result<Done, Failure> {
        network.statement();
        let node = network.host_of(connection);
        self.open(connection, network)?;
        let statement = statement.ok_or((ERROR_NOT_FOUND, "no statement with the given id"))?;
        let session = self.sessions.get_mut(&connection).ok_or(NO_DATABASE)?;
        let lock = &mut self.nodes[node].lock;
        let mut take_lock = || match *lock.get_or_insert(connection) == connection {
            true => Ok(()),
            false => Err(BUSY),
        };
        let now = network.now();
        network.trace.tell(now, || {
            format!("connection {connection}, node {node}: {statement:?} {params:?}")
        });
        let is_of_group = (session.transaction.as_ref()).is_some_and(|open| open.is_of_group);
        let statement = match statement {
            Statement::Release(GROUP) if is_of_group => Statement::Commit,
            other => other,
        };
        match statement {
            Statement::Savepoint(GROUP) if session.transaction.is_none() => {
                session.transaction.get_or_insert_default().is_of_group = true;
                Ok(Done::Answered(RESULT))
            }
            Statement::Begin { .. } if session.transaction.is_some() => Err((
                ERROR_GENERIC,
                "cannot start a transaction within a transaction",
            )),
            Statement::Begin { locks } => {
                if locks {
                    take_lock()?;
                }
                session.transaction = Some(Transaction::default());
                Ok(Done::Answered(RESULT))
            }
            Statement::Commit | Statement::Rollback => {
                let text = "cannot commit or rollback - no transaction is active";
                let transaction = session.transaction.take().ok_or((ERROR_GENERIC, text))?;
                if statement == Statement::Commit && !transaction.changes.made.is_empty() {
                    return Ok(Done::Writes(transaction.changes.made));
                }
                if *lock == Some(connection) {
                    *lock = None;
                }
                Ok(Done::Answered(RESULT))
            }
            Statement::Savepoint(_) | Statement::Release(_) | Statement::RollbackTo(_) => {
                let transaction = session.transaction.as_mut();
                match transaction.is_some_and(|open| open.changes.save(statement)) {
                    true => Ok(Done::Answered(RESULT)),
                    false => Err((ERROR_GENERIC, "no such savepoint")),
                }
            }
            _ if statement.writes() => {
                take_lock()?;
                let transaction = session.transaction.as_mut();
                let made = transaction
                    .as_ref()
                    .map_or(&[][..], |open| &open.changes.made);
                let snapshot = transaction.as_ref().and_then(|open| open.snapshot.as_ref());
                if snapshot.is_some_and(|snapshot| snapshot.version != self.data.version) {
                    if made.is_empty() {
                        *lock = None;
                    }
                    return Err((ERROR_BUSY_SNAPSHOT, "database is locked"));
                }
                match (statement.changes(params, &self.data, made), transaction) {
                    (None, transaction) => {
                        lock.take_if(|_| transaction.is_none());
                        Err(CLOSED_RECEIPT)
                    }
                    (Some(changes), None) => Ok(Done::Writes(changes)),
                    (Some(changes), Some(transaction)) => {
                        transaction.changes.made.extend(changes);
                        Ok(Done::Answered(RESULT))
                    }
                }
            }
            _ => {
                let rows = match &mut session.transaction {
                    None => statement.rows(params, &self.data),
                    Some(transaction) => {
                        let snapshot = &mut transaction.snapshot;
                        let mut seen = snapshot.get_or_insert_with(|| self.data.clone()).clone();
                        seen.apply(&transaction.changes.made);
                        statement.rows(params, &seen)
                    }
                };
                Ok(Done::Rows(statement.columns().len(), rows))
            }
        }
    }

    /// Replies to a connection whose changes are committed.
    pub(super) fn committed(&mut self, connection: usize, network: &mut Network) {
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        session.is_writing = false;
        if session.is_closed {
            self.sessions.remove(&connection);
            return;
        }
        self.answer(connection, &RESULT, network);
        self.serve(connection, network);
    }

    /// Closes the database of a connection whose node has lost the leadership.
    pub(super) fn lost(&mut self, connection: usize, network: &mut Network) {
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        if session.is_closed {
            self.sessions.remove(&connection);
            return;
        }
        session.is_lost = true;
        session.transaction = None;
        session.statements.clear();
        if std::mem::take(&mut session.is_writing) {
            let failure = match self.is_new {
                true => (ERROR_INTERRUPT, "interrupted"),
                false => (ERROR_LEADERSHIP_LOST, "disk I/O error"),
            };
            self.fail(connection, failure, network);
            self.serve(connection, network);
        }
    }

    /// Ends a connection that the driver has closed. Rolls back its transaction, but lets a commit finish.
    pub(super) fn closed(&mut self, connection: usize, network: &Network) {
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        if session.is_writing {
            session.is_closed = true;
            return;
        }
        self.sessions.remove(&connection);
        let lock = &mut self.nodes[network.host_of(connection)].lock;
        if *lock == Some(connection) {
            *lock = None;
        }
    }
}

/// Parses a statement of the simulated programs, or one that the driver itself sends.
fn known(sql: &str) -> Statement {
    Statement::parse(sql).unwrap_or_else(|| panic!("the statement {sql:?}"))
}

fn send_rows(connection: usize, columns: usize, rows: &[Vec<Value>], network: &mut Network) {
    let mut parts = rows.chunks(PART).peekable();
    loop {
        let part = parts.next().unwrap_or_default();
        let is_last = parts.peek().is_none();
        let cells: Vec<_> = part
            .iter()
            .map(|row| Vec::from_iter(row.iter().map(|one| RowValue::Plain(one.as_ref()))))
            .collect();
        let cells: Vec<&[RowValue<'_>]> = cells.iter().map(|cell| &cell[..]).collect();
        let mut bytes = Vec::new();
        encode_part(&["n", "m", "l"][..columns], &cells, is_last, &mut bytes)
            .expect("rows of ours");
        network.answer(connection, bytes);
        if is_last {
            return;
        }
    }
}
