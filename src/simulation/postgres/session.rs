//! A connection to a simulated PostgreSQL server, and the replies on it.

use std::collections::BTreeMap;

use crate::simulation::data::{Change, Changes, Data, Statement};
use crate::simulation::network::Network;
use crate::simulation::postgres::Postgres;
use crate::simulation::postgres::message::{
    Fields, INT8, params, put, put_columns, put_error, put_row,
};

// Values of the field for the protocol version.
const VERSION_3: i32 = 196_608;
const SSL_REQUEST: i32 = 80_877_103;
const GSSENC_REQUEST: i32 = 80_877_104;
const CANCEL_REQUEST: i32 = 80_877_102;

/// What a server process waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wait {
    Lock,
    /// With the tag that it sends after the commit, if a COMMIT was run.
    Commit(Option<&'static str>),
}

#[derive(Default)]
pub(super) struct Session {
    input: Vec<u8>,
    /// The messages that are sent with the next ReadyForQuery.
    output: Vec<u8>,
    is_started: bool,
    /// Whether the password was requested.
    is_asked: bool,
    statements: BTreeMap<String, Statement>,
    /// The statement that was bound last, its parameters, and the formats of its columns.
    portal: Option<(Statement, Vec<i64>, Vec<i16>)>,
    /// The portal without a name, while that is one with a name.
    unnamed: Option<(Statement, Vec<i64>, Vec<i16>)>,
    /// Whether the statement uses the simple protocol, in which it ends by itself.
    is_simple: bool,
    /// Whether a transaction block is open, between BEGIN and COMMIT.
    in_block: bool,
    has_failed: bool,
    /// Whether messages are skipped, after an error and up to the next Sync.
    is_skipping: bool,
    changes: Changes,
    wait: Option<Wait>,
    is_closed: bool,
}

impl Session {
    pub(super) fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.changes).made
    }

    pub(super) fn commits(&self) -> bool {
        matches!(self.wait, Some(Wait::Commit(_)))
    }

    /// Removes the next message from the input. Returns its tag, and the bytes after its length.
    fn next(&mut self) -> Option<(u8, Vec<u8>)> {
        let tag_len = usize::from(self.is_asked);
        let len = self.input.get(tag_len..tag_len + 4)?;
        let end = tag_len + i32::from_be_bytes(len.try_into().ok()?) as usize;
        if self.input.len() < end {
            return None;
        }
        let message: Vec<u8> = self.input.drain(..end).collect();
        let tag = if self.is_asked { message[0] } else { 0 };
        Some((tag, message[tag_len + 4..].to_vec()))
    }

    fn ready(&mut self) {
        let status = match (self.in_block, self.has_failed) {
            (false, _) => b'I',
            (true, false) => b'T',
            (true, true) => b'E',
        };
        put(b'Z', &[&[status]], &mut self.output);
    }
}

fn known(sql: &str) -> Statement {
    let sql = sql.replace("$1", "?").replace("$2", "?");
    Statement::parse(&sql).unwrap_or_else(|| panic!("the statement {sql:?}"))
}

impl Postgres {
    pub(super) fn received(&mut self, connection: usize, bytes: &[u8], network: &mut Network) {
        if let Some(session) = self.sessions.get_mut(&connection) {
            session.input.extend_from_slice(bytes);
            self.serve(connection, network);
        }
    }

    fn serve(&mut self, connection: usize, network: &mut Network) {
        while let Some(session) = self.sessions.get_mut(&connection)
            && session.wait.is_none()
            && !session.is_closed
            && let Some((tag, body)) = session.next()
        {
            match session.is_started {
                true => self.message(connection, tag, &body, network),
                false => self.start(connection, &body, network),
            }
        }
    }

    fn flush(&mut self, connection: usize, network: &mut Network) {
        if let Some(session) = self.sessions.get_mut(&connection) {
            network.answer(connection, std::mem::take(&mut session.output));
        }
    }

    /// Sends an error that ends the session.
    fn refuse(&mut self, connection: usize, code: &str, text: &str, network: &mut Network) {
        if let Some(session) = self.sessions.get_mut(&connection) {
            put_error("FATAL", code, text, &mut session.output);
        }
        self.flush(connection, network);
        network.close(connection);
        self.lost(vec![connection], network);
    }

    /// Ends the sessions of a host that is no longer the primary.
    pub(super) fn dismiss(&mut self, host: usize, network: &mut Network) {
        let connections: Vec<usize> = self.sessions.keys().copied().collect();
        for connection in connections {
            if network.host_of(connection) == host {
                let text = "terminating connection due to administrator command";
                self.refuse(connection, "57P01", text, network);
            }
        }
    }

    fn start(&mut self, connection: usize, body: &[u8], network: &mut Network) {
        let host = network.host_of(connection);
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        if session.is_asked {
            if let Some((code, text)) = self.block {
                return self.refuse(connection, code, text, network);
            }
            // Any password is accepted.
            let in_hot_standby: &[u8] = match host == self.primary {
                true => b"in_hot_standby\0off\0",
                false => b"in_hot_standby\0on\0",
            };
            let out = &mut session.output;
            put(b'R', &[&0_i32.to_be_bytes()], out);
            let settings: [&[u8]; 5] = [
                b"server_version\x0015.0\0",
                b"client_encoding\0UTF8\0",
                b"standard_conforming_strings\0on\0",
                b"default_transaction_read_only\0off\0",
                in_hot_standby,
            ];
            for setting in settings {
                put(b'S', &[setting], out);
            }
            let key = (connection as i32).to_be_bytes();
            put(b'K', &[&key, &key], out);
            session.is_started = true;
            session.ready();
            return self.flush(connection, network);
        }
        let mut fields = Fields(body);
        match fields.i32() {
            SSL_REQUEST | GSSENC_REQUEST => return network.answer(connection, b"N".to_vec()),
            CANCEL_REQUEST => {
                let other = fields.i32() as usize;
                self.cancel(other, network);
                // The signal is sent before the connection is closed.
                network.close(connection);
                self.sessions.remove(&connection);
                return;
            }
            version => assert_eq!(version, VERSION_3),
        }
        if self.hosts[host].is_starting {
            let text = "the database system is starting up";
            return self.refuse(connection, "57P03", text, network);
        }
        session.is_asked = true;
        put(b'R', &[&5_i32.to_be_bytes(), b"salt"], &mut session.output);
        self.flush(connection, network);
    }

    fn cancel(&mut self, connection: usize, network: &mut Network) {
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        // A statement that does not wait for a lock has ended, or cannot be stopped.
        if session.wait == Some(Wait::Lock) {
            session.wait = None;
            self.queue.retain(|waiting| *waiting != connection);
            let text = "canceling statement due to user request";
            self.fail(connection, "57014", text, network);
            self.serve(connection, network);
        }
    }

    fn message(&mut self, connection: usize, tag: u8, body: &[u8], network: &mut Network) {
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        let mut fields = Fields(body);
        if session.is_skipping && tag != b'S' && tag != b'X' {
            return;
        }
        match tag {
            b'P' => {
                let (name, sql) = (fields.text(), fields.text());
                session.statements.insert(name.to_owned(), known(sql));
                put(b'1', &[], &mut session.output);
            }
            b'D' => {
                let is_statement = fields.bytes(1) == b"S";
                let name = fields.text();
                let statement = match is_statement {
                    true => session.statements[name],
                    false => session.portal.as_ref().expect("a portal").0,
                };
                if is_statement {
                    let count = statement.parameters();
                    let types = INT8.to_be_bytes().repeat(count);
                    let count = (count as i16).to_be_bytes();
                    put(b't', &[&count, &types], &mut session.output);
                }
                match statement.columns() {
                    [] => put(b'n', &[], &mut session.output),
                    columns => put_columns(columns, &mut session.output),
                }
            }
            b'B' => {
                let (portal, name) = (fields.text(), fields.text());
                session.unnamed = session.portal.take().filter(|_| !portal.is_empty());
                let statement = session.statements[name];
                let values = params(&mut fields);
                session.portal = Some((statement, values, fields.formats()));
                put(b'2', &[], &mut session.output);
            }
            b'E' => self.run(connection, network),
            b'C' => {
                match fields.bytes(1) == b"P" {
                    true => session.portal = session.unnamed.take(),
                    false => _ = session.statements.remove(fields.text()),
                }
                put(b'3', &[], &mut session.output);
            }
            b'S' => {
                session.is_skipping = false;
                self.end(connection, network);
            }
            // Each host is a server of its own, so it runs no statement of another one.
            b'Q' if Fields(body)
                .text()
                .contains("pg_stat_activity WHERE pid IN") =>
            {
                put(b'C', &[b"SELECT 0\0"], &mut session.output);
                self.end(connection, network);
            }
            b'Q' if Fields(body).text() == "SELECT pg_catalog.pg_backend_pid()" => {
                let key = (connection as i32).to_be_bytes();
                let (process, out) = (i32::from_be_bytes(key).to_string(), &mut session.output);
                let length = (process.len() as u32).to_be_bytes();
                put(b'T', &[&[0, 1], b"pid\0", &[0; 18]], out);
                put(b'D', &[&[0, 1], &length, process.as_bytes()], out);
                put(b'C', &[b"SELECT 1\0"], out);
                self.end(connection, network);
            }
            b'Q' => {
                session.is_simple = true;
                for sql in fields.text().split("; ") {
                    self.run_text(connection, known(sql), network);
                }
                self.end_simple(connection, network);
            }
            b'X' => {
                network.close(connection);
                self.closed(connection, network);
            }
            other => panic!("the message {:?}", other as char),
        }
    }

    /// Runs a statement of the simple protocol, unless one before it has failed. Only the last one may wait.
    fn run_text(&mut self, connection: usize, statement: Statement, network: &mut Network) {
        if let Some(session) = self.sessions.get_mut(&connection)
            && !session.is_skipping
        {
            assert_eq!(session.wait, None, "{statement:?}");
            session.portal = Some((statement, Vec::new(), Vec::new()));
            if !statement.columns().is_empty() {
                put_columns(statement.columns(), &mut session.output);
            }
            self.run(connection, network);
        }
    }

    /// Ends a statement of the simple protocol, unless it waits.
    fn end_simple(&mut self, connection: usize, network: &mut Network) {
        if let Some(session) = self.sessions.get_mut(&connection)
            && session.is_simple
            && session.wait.is_none()
        {
            session.is_simple = false;
            session.is_skipping = false;
            self.end(connection, network);
        }
    }

    /// Ends a series of statements. Outside of a transaction block, commits their changes.
    fn end(&mut self, connection: usize, network: &mut Network) {
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        if !session.in_block && !session.changes.made.is_empty() {
            session.wait = Some(Wait::Commit(None));
            return self.commit_soon(connection, network);
        }
        session.ready();
        self.flush(connection, network);
    }

    /// Runs the bound statement.
    fn run(&mut self, connection: usize, network: &mut Network) {
        network.statement();
        let is_primary = network.host_of(connection) == self.primary;
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        let (statement, values, formats) = session.portal.clone().expect("a portal");
        let now = network.now();
        network.trace.tell(now, || {
            format!("connection {connection}: {statement:?} {values:?}")
        });
        let ends = matches!(
            statement,
            Statement::Commit | Statement::Rollback | Statement::RollbackTo(_)
        );
        if session.has_failed && !ends {
            let text =
                "current transaction is aborted, commands ignored until end of transaction block";
            return self.fail(connection, "25P02", text, network);
        }
        if statement.writes() {
            if !is_primary {
                let text = "cannot execute INSERT in a read-only transaction";
                return self.fail(connection, "25006", text, network);
            }
            let is_free = matches!(statement, Statement::Receipts(own) if own.needs_no_lock());
            if !is_free && *self.lock.get_or_insert(connection) != connection {
                session.wait = Some(Wait::Lock);
                self.queue.push_back(connection);
                return;
            }
            let Some(changes) = statement.changes(&values, &self.data, &session.changes.made)
            else {
                let text = "null value in column \"number\" of relation \"quorate_receipts\"";
                return self.fail(connection, "23502", text, network);
            };
            session.changes.made.extend(changes);
            let tag: &[u8] = match statement {
                Statement::Insert => b"INSERT 0 1\0",
                _ => b"UPDATE 1\0",
            };
            return put(b'C', &[tag], &mut session.output);
        }
        let counted;
        let tag: &[u8] = match statement {
            Statement::Begin { .. } => {
                session.in_block = true;
                b"BEGIN\0"
            }
            Statement::Commit if !session.has_failed && !session.changes.made.is_empty() => {
                session.wait = Some(Wait::Commit(Some("COMMIT\0")));
                return self.commit_soon(connection, network);
            }
            Statement::Commit | Statement::Rollback => {
                let commits = statement == Statement::Commit && !session.has_failed;
                (session.in_block, session.has_failed) = (false, false);
                session.changes = Changes::default();
                let tag: &[u8] = if commits { b"COMMIT\0" } else { b"ROLLBACK\0" };
                put(b'C', &[tag], &mut session.output);
                return self.unlock(connection, network);
            }
            Statement::Savepoint(_) | Statement::Release(_) | Statement::RollbackTo(_) => {
                if !session.changes.save(statement) {
                    return self.fail(connection, "3B001", "savepoint does not exist", network);
                }
                session.has_failed = false;
                match statement {
                    Statement::Savepoint(_) => b"SAVEPOINT\0",
                    Statement::Release(_) => b"RELEASE\0",
                    _ => b"ROLLBACK\0",
                }
            }
            _ => {
                let own;
                let seen: &Data = match session.changes.made.is_empty() {
                    true => &self.data,
                    false => {
                        let mut data = self.data.clone();
                        data.apply(&session.changes.made);
                        own = data;
                        &own
                    }
                };
                let rows = statement.rows(&values, seen);
                for row in &rows {
                    put_row(row, &formats, &mut session.output);
                }
                counted = format!("SELECT {}\0", rows.len());
                counted.as_bytes()
            }
        };
        put(b'C', &[tag], &mut session.output);
    }

    /// Sends the error of a failed statement, which also ends its transaction.
    fn fail(&mut self, connection: usize, code: &str, text: &str, network: &mut Network) {
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        put_error("ERROR", code, text, &mut session.output);
        session.is_skipping = true;
        session.has_failed = session.in_block;
        // The changes before a savepoint are kept, and so is the lock.
        if !session.changes.has_savepoints() {
            session.changes = Changes::default();
            self.unlock(connection, network);
        }
        self.end_simple(connection, network);
    }

    /// Continues a connection that has been granted the lock.
    pub(super) fn granted(&mut self, connection: usize, network: &mut Network) {
        if let Some(session) = self.sessions.get_mut(&connection) {
            session.wait = None;
            self.run(connection, network);
            self.end_simple(connection, network);
            self.serve(connection, network);
        }
    }

    /// Replies to a connection whose changes are committed.
    pub(super) fn committed(&mut self, connection: usize, network: &mut Network) {
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        let wait = session.wait.take();
        if session.is_closed {
            self.sessions.remove(&connection);
            return;
        }
        match wait {
            Some(Wait::Commit(Some(tag))) => {
                session.in_block = false;
                put(b'C', &[tag.as_bytes()], &mut session.output);
                self.end_simple(connection, network);
            }
            _ => {
                session.ready();
                self.flush(connection, network);
            }
        }
        self.serve(connection, network);
    }

    /// Ends a connection that the driver has closed, and rolls back its uncommitted changes.
    pub(super) fn closed(&mut self, connection: usize, network: &mut Network) {
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        if session.commits() {
            session.is_closed = true;
            return;
        }
        self.sessions.remove(&connection);
        self.queue.retain(|waiting| *waiting != connection);
        self.unlock(connection, network);
    }
}
