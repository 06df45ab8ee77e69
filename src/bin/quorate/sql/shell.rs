//! The shell: one connection on which statements run one after the other.

use std::time::{Duration, Instant};

use quorate::dqlite::ClusterClient;
use quorate::{
    Config, Connection, Database, Deadline, Error, ErrorKind, Instance, Outcome, Pool, Row,
    ValueRef,
};

use super::catalog::{self, Server, Texts};
use super::fault::{self, Fault};
use super::interrupt::Interrupt;
use super::output::text::{escape, rows};
use super::output::{Format, Output};
use crate::common::{Stop, Warnings, ask_all, instance_pool, tell, written_duration};

/// The time limit for rolling back an open transaction when the shell ends.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The time limit for a node to reply after a statement on it was cancelled.
const PROBE_TIMEOUT: Duration = Duration::from_millis(300);

/// The length of a statement that a user reads at a glance, in bytes.
const SHORT: usize = 80;

/// Lifts Picodata's limits for the rows and the steps of a query, at its end.
pub(super) const UNLIMITED: &str = "OPTION (sql_motion_row_max = 0, sql_vdbe_opcode_max = 0)";

pub(crate) struct Shell {
    pub(super) config: Config,
    pub(super) pool: Pool,
    pub(super) output: Output,
    pub(super) interrupt: Interrupt,
    /// The text that errors begin with.
    pub(super) error_prefix: &'static str,
    /// Whether a user types the statements.
    pub(super) is_terminal: bool,
    /// Whether a script continues after an error.
    pub(super) keep_going: bool,
    /// Whether the user has ended the shell, so that nothing more is run.
    pub(super) has_ended: bool,
    /// Whether a statement or a command has failed.
    pub(super) has_failed: bool,
    /// Whether the duration of each statement is shown.
    pub(super) is_timed: bool,
    /// Whether tables or columns may have changed since this was set to false.
    pub(super) may_have_new_schema: bool,
    /// Whether standard input has the statements.
    pub(super) reads_standard_input: bool,
    /// How many files are being read, each by a command in the previous one.
    pub(super) depth: usize,
    /// The library's warnings since the last statement.
    warnings: Warnings,
    /// Checked out by the first statement, and kept.
    connection: Option<Connection>,
    /// The last node that the connection was connected to.
    node: String,
    /// Whether the connection has run LISTEN.
    listens: bool,
    /// Messages that are shown after the statement's error, if it has one.
    notes: Vec<String>,
}

impl Shell {
    /// Opens a shell, but does not connect yet.
    pub(crate) fn open(mut config: Config, format: Format, header: bool) -> Result<Shell, Stop> {
        let warnings = Warnings::of(&mut config, |notice| tell(&fault::notice(notice)));
        Ok(Shell {
            pool: Pool::with_config(config.clone())
                .map_err(|error| Stop::Usage(error.to_string()))?,
            config,
            output: Output::new(format, header),
            interrupt: Interrupt::default(),
            error_prefix: "quorate",
            is_terminal: false,
            keep_going: false,
            has_ended: false,
            has_failed: false,
            is_timed: false,
            may_have_new_schema: true,
            reads_standard_input: false,
            depth: 0,
            warnings,
            connection: None,
            node: String::new(),
            listens: false,
            notes: Vec::new(),
        })
    }

    pub(crate) fn database(&self) -> Database {
        self.config.database()
    }

    /// Reports whether a transaction is open, or was lost and has not been ended yet.
    pub(crate) fn in_transaction(&self) -> bool {
        self.connection
            .as_ref()
            .is_some_and(Connection::in_transaction)
    }

    /// Runs a statement, and writes its result, or its error after `before`.
    pub(super) fn run(&mut self, sql: &str, before: &str) -> Result<(), Fault> {
        self.run_by(sql, before, |shell| shell.statement(sql))
    }

    /// Like [`run`](Shell::run), for a COPY, which `copy` runs.
    pub(super) fn run_copy(
        &mut self,
        sql: &str,
        before: &str,
        copy: impl FnOnce(&mut Shell) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.run_by(sql, before, |shell| {
            let was_lost = shell.connection.as_ref().is_some_and(is_lost);
            let result = copy(shell);
            shell.note_connection_changes(sql, was_lost, result.is_ok());
            result
        })
    }

    fn run_by(
        &mut self,
        sql: &str,
        before: &str,
        run: impl FnOnce(&mut Shell) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let start = Instant::now();
        let result = run(self);
        self.listens |= result.is_ok() && begins_with(sql, &["listen"]);
        self.note_notifications();
        if self.is_timed {
            self.note(&format!("{:.1} ms", start.elapsed().as_secs_f64() * 1000.0));
        }
        self.report(result.as_ref().err(), Some(sql), before);
        result
    }

    /// Shows the notifications that have arrived, as psql does after each statement.
    fn note_notifications(&mut self) {
        while let Some(connection) = self.connection.as_mut().filter(|_| self.listens) {
            match connection.wait_for_notification(Duration::ZERO) {
                Ok(None) => return,
                Ok(Some(one)) => self.note(&format!(
                    "notification on {} from process {}: {}",
                    one.channel(),
                    one.process_id(),
                    one.payload()
                )),
                Err(error) => {
                    self.listens = error.kind() != ErrorKind::Disconnected;
                    return self.note(error.message());
                }
            }
        }
    }

    /// Ends a statement, or a command if there is no `sql`: writes its error after `before`, and then the notes.
    pub(super) fn report(&mut self, fault: Option<&Fault>, sql: Option<&str>, before: &str) {
        let warnings = self.warnings.take();
        if let Some(fault) = fault {
            self.has_failed = true;
            if !fault.needs_no_message() {
                tell(&format!("{before}: {}", self.message(fault, sql)));
                // Warnings are useful only after a failure.
                self.notes.extend(warnings);
            }
            match fault {
                Fault::Cancelled(_) => self.note_running_statement(),
                Fault::Library(error) => self.advise(error, sql.unwrap_or_default()),
                _ => {}
            }
        }
        self.notes.drain(..).for_each(|text| note(&text));
    }

    /// Returns the text of an error, with its place in the statement.
    fn message(&self, fault: &Fault, sql: Option<&str>) -> String {
        let mut text = match self.is_terminal {
            true => fault.brief(),
            false => fault.to_string(),
        };
        // In a short statement above the message, the user finds the place without help.
        if let (Fault::Library(error), Some(sql)) = (fault, sql)
            && (!self.is_terminal || sql.contains('\n') || sql.len() > SHORT)
            && let Some(place) = fault::place(error, sql)
        {
            let first = text.find('\n').unwrap_or(text.len());
            text.insert_str(first, &place);
        }
        text
    }

    /// Notes what the user can do about an error.
    fn advise(&mut self, error: &Error, sql: &str) {
        if exceeds_limit(error) {
            self.note(&format!(
                "to lift this limit, append {UNLIMITED} to the statement; the instance responds to no other client \
                 until it is done"
            ));
        }
        if error.kind() == ErrorKind::Unsupported && begins_with(sql, &["copy"]) {
            self.note(
                "in this shell, .export FILE TABLE writes a CSV file, and .import FILE TABLE reads one; - is standard \
                 output or input",
            );
        }
        if error.kind() == ErrorKind::Timeout
            && let Some(limit) = self.timeout()
        {
            self.note(&format!(
                "the time limit is {limit:?}; .timeout TIME or the option --timeout changes it, and 0 disables it"
            ));
        }
        if let Some(odd) = sql.chars().find(|c| is_lookalike(*c)) {
            self.note(&format!(
                "the statement contains the character U+{:04X}, which is common in text copied from web pages and \
                 documents; SQL accepts only plain spaces and quotes",
                u32::from(odd)
            ));
        }
    }

    /// Shows a message after the result or the error.
    pub(super) fn note(&mut self, text: &str) {
        self.notes.push(text.to_owned());
    }

    /// Returns the kind of server that the shell is connected to.
    pub(super) fn server(&mut self) -> Result<Server, Fault> {
        self.connect()?;
        Ok(Server::of(&self.pool))
    }

    /// Runs a query of the shell itself. Ctrl-C cancels it.
    pub(super) fn texts(&mut self, sql: &str, params: &[&str]) -> quorate::Result<Texts> {
        let Some(connection) = &mut self.connection else {
            return Ok(Texts::new());
        };
        let handle = connection.cancel_handle();
        self.interrupt
            .during(handle, || catalog::texts(connection.query(sql, params)?))
    }

    /// Returns the connection, and the interrupt that cancels work on it.
    pub(super) fn connection(&mut self) -> Result<(&mut Connection, &Interrupt), Fault> {
        let (connection, interrupt, _) = self.connection_and_output()?;
        Ok((connection, interrupt))
    }

    pub(super) fn connection_and_output(
        &mut self,
    ) -> Result<(&mut Connection, &Interrupt, &mut Output), Fault> {
        self.connect()?;
        let connection = self.connection.as_mut();
        let missing = || Fault::Command("there is no connection".into());
        Ok((
            connection.ok_or_else(missing)?,
            &self.interrupt,
            &mut self.output,
        ))
    }

    /// Tells the user if a node still runs a cancelled statement. A dqlite node runs one statement at a time, and a
    /// cancelled one up to its next row, which may never come. Picodata cannot cancel a statement, and its instances
    /// respond to no other client while they run some of them.
    fn note_running_statement(&mut self) {
        if self.database() != Database::Dqlite {
            return self.note_busy_instances();
        }
        if self.node.is_empty() {
            return;
        }
        let Ok(client) = ClusterClient::with_config(self.config.clone()) else {
            return;
        };
        let answer = client.within(PROBE_TIMEOUT).describe(&self.node);
        if answer.is_err_and(|error| error.kind() == ErrorKind::Timeout) {
            self.note(&format!(
                "{} is still running the cancelled statement and responds to no other; the next statement waits \
                 until it is done or another node leads",
                self.node
            ));
        }
    }

    /// Tells the user which instances of Picodata do not respond after a statement was cancelled. The instance that
    /// received the statement may have sent parts of it to others.
    fn note_busy_instances(&mut self) {
        let mut instances = self.pool.instances();
        instances.retain(Instance::is_online);
        let busy = ask_all(&instances, |instance| {
            let answer = instance_pool(&self.pool, instance)
                .and_then(|pool| pool.within(PROBE_TIMEOUT).exec("SELECT 1", ()));
            let is_busy = answer.is_err_and(|error| error.kind() == ErrorKind::Timeout);
            is_busy.then(|| instance.address.to_string())
        });
        // What the library logs about these attempts is not about the next statement.
        self.warnings.take();
        let busy: Vec<_> = busy.into_iter().flatten().collect();
        let (verb, pronoun) = match busy.len() {
            0 => return,
            1 => ("is", "it is"),
            _ => ("are", "they are"),
        };
        self.note(&format!(
            "{} {verb} still running the cancelled statement, which Picodata cannot cancel; the next statements may \
             wait until {pronoun} done",
            busy.join(" and ")
        ));
    }

    /// Runs one statement, and writes its result.
    pub(super) fn statement(&mut self, sql: &str) -> Result<(), Fault> {
        if self.database() == Database::Dqlite && is_vacuum_into(sql) {
            return Err(Fault::Command(
                "a dqlite node keeps the output of VACUUM INTO in its memory, and writes no file: use .dump FILE".into(),
            ));
        }
        self.connect()?;
        let Some(connection) = &mut self.connection else {
            return Ok(());
        };
        let was_lost = is_lost(connection);
        self.may_have_new_schema |= may_change_schema(sql);
        let (output, interrupt) = (&mut self.output, &self.interrupt);
        let handle = connection.cancel_handle();
        let mut result = interrupt.during(handle, || execute(connection, sql, output, interrupt));
        if let Err(Fault::Cancelled(outcome)) = &mut result
            && is_reading(sql)
            // There, a query may write through a function, a view or an operator.
            && Server::of(&self.pool) != Server::Postgres
        {
            *outcome = Outcome::Rejected;
        }
        self.note_connection_changes(sql, was_lost, result.is_ok());
        result
    }

    /// Checks out a connection, if there is none yet.
    pub(super) fn connect(&mut self) -> Result<(), Fault> {
        if self.connection.is_some() {
            return Ok(());
        }
        // The connection that is dialled here is idle in the pool when it is checked out below. A connection that is
        // checked out with its own handle would end with the first cancellation.
        let handle = quorate::CancelHandle::new();
        let dialling = self.pool.cancel_with(&handle).within(self.deadline());
        let dialled = self.interrupt.during(handle, || dialling.acquire());
        drop(dialled?);
        let mut connection = self.pool.within(self.deadline()).acquire()?;
        connection.set_deadline(None);
        connection.set_timeout(self.timeout());
        self.node = connection.node().to_owned();
        self.connection = Some(connection);
        Ok(())
    }

    /// Tells the user that the connection has moved to another node, or that the open transaction was lost with it.
    fn note_connection_changes(&mut self, sql: &str, was_lost: bool, is_ok: bool) {
        let Some(connection) = &mut self.connection else {
            return;
        };
        if is_lost(connection) {
            if !was_lost {
                self.notes.push(
                    "the connection was lost, and the open transaction with it; run ROLLBACK before anything else"
                        .into(),
                );
            }
            // A user who ends it with COMMIT has seen the error.
            if !is_ok && ends_transaction(sql) && connection.exec("ROLLBACK", ()).is_ok() {
                let text = "this error has ended the lost transaction";
                self.notes.push(text.into());
            }
        }
        // A script would go on without the state, and nobody would read the note.
        let is_watched = self.is_terminal && self.depth == 0;
        if is_watched && !connection.in_transaction() && connection.is_lost() {
            let text = "the next statement opens a new session, without the settings, temporary tables and locks of the lost one";
            self.notes.push(text.into());
            (self.connection, self.listens) = (None, false);
            return;
        }
        let node = connection.node();
        if node.is_empty() || node == self.node {
            return;
        }
        let text = format!("now connected to {node}, no longer to {}", self.node);
        self.notes.push(text);
        self.node = node.to_owned();
    }

    /// Returns the time limit of a call, or `None` if it has none.
    pub(super) fn timeout(&self) -> Option<Duration> {
        let text = self.config.get("timeout").ok().flatten()?;
        Some(written_duration(&text)).filter(|timeout| !timeout.is_zero())
    }

    /// Returns the deadline of a call that begins now.
    pub(super) fn deadline(&self) -> Deadline {
        self.timeout().map_or(Deadline::NONE, Deadline::after)
    }

    /// Sets the time limit of a call.
    pub(super) fn set_timeout(&mut self, text: &str) -> Result<(), Fault> {
        self.config.set("timeout", text)?;
        let timeout = self.timeout();
        if let Some(connection) = &mut self.connection {
            connection.set_timeout(timeout);
        }
        Ok(())
    }

    /// Ends the shell, and rolls back an open transaction.
    pub(crate) fn close(&mut self) {
        let Some(mut connection) = self.connection.take() else {
            return;
        };
        connection.set_timeout(Some(CLOSE_TIMEOUT));
        if !connection.in_transaction() || is_lost(&connection) {
            return;
        }
        // Releasing a savepoint may have ended the transaction. The server then rejects the rollback.
        match connection.exec("ROLLBACK", ()) {
            Err(error) if error.outcome() == Outcome::Rejected => {}
            _ => note("the open transaction was rolled back"),
        }
    }
}

/// Runs one statement on `connection`, and writes its rows as they arrive.
fn execute(
    connection: &mut Connection,
    sql: &str,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Fault> {
    if is_about_transaction(sql) {
        connection.exec(sql, ())?;
        output.done("ok")?;
        return Ok(());
    }
    let mut rows = connection.query(sql, ())?;
    let columns = rows.columns().clone();
    if columns.is_empty() {
        while rows.next()?.is_some() {}
        let result = rows.result();
        output.done(&done(sql, result.rows_affected))?;
        return Ok(());
    }
    let names: Vec<_> = columns.names().collect();
    let mut results = output.begin(&names)?;
    let mut write = || {
        loop {
            if interrupt.was_pressed() {
                return Err(Fault::Cancelled(Outcome::Unknown));
            }
            if results.has_quit_pager() {
                return Ok(());
            }
            let Some(row) = rows.next()? else {
                return Ok(());
            };
            results.row(&values(&row)?)?;
        }
    };
    match write() {
        Ok(()) => results.end()?,
        Err(Fault::Output(error)) => return Err(Fault::Output(error)),
        Err(fault) => {
            results.end_after_error()?;
            return Err(fault);
        }
    }
    Ok(())
}

/// Returns the values of a row. A text that is not UTF-8 is returned as a blob.
pub(super) fn values<'r>(row: &Row<'r>) -> Result<Vec<ValueRef<'r>>, Fault> {
    let value = |index| match row.value(index) {
        Ok(ValueRef::Float(value)) if row.columns().type_name(index) == Some("float4") => {
            Ok(ValueRef::Float(shortest(value)))
        }
        Ok(value) => Ok(value),
        Err(error) => match row.type_name(index) {
            Ok("TEXT") => row.get::<&[u8]>(index).map(ValueRef::Blob),
            _ => Err(error),
        },
    };
    Ok((0..row.len()).map(value).collect::<quorate::Result<_>>()?)
}

/// Returns the number whose digits are those of a number in single precision: 0.1 for 0.10000000149011612.
fn shortest(value: f64) -> f64 {
    let single = value as f32;
    format!("{single:e}").parse().unwrap_or(value)
}

/// Returns the message for a statement without rows. Only writes have a number of rows: for other statements, the
/// server returns that of an earlier one.
fn done(sql: &str, count: u64) -> String {
    match begins_with(sql, &["insert", "update", "delete", "replace", "with"]) {
        true => format!("ok, {}", rows(count)),
        false => "ok".into(),
    }
}

/// Reports whether the open transaction was lost, and has not been ended yet.
fn is_lost(connection: &Connection) -> bool {
    connection.in_transaction() && connection.node().is_empty()
}

/// Reports whether a statement begins or ends a transaction or savepoint. These have no rows, and only `exec` can
/// roll back a lost transaction.
fn is_about_transaction(sql: &str) -> bool {
    let words = ["begin", "start", "savepoint", "release", "rollback"];
    ends_transaction(sql) || begins_with(sql, &words)
}

fn ends_transaction(sql: &str) -> bool {
    begins_with(sql, &["commit", "end"])
}

/// Reports whether a query has reached one of Picodata's limits. Only the text of the error tells.
fn exceeds_limit(error: &Error) -> bool {
    let message = error.message();
    message.contains("max executed vdbe opcodes")
        || message.contains("Exceeded maximum number of rows")
}

/// Reports whether a character looks like a blank or a quote of SQL, but is neither.
fn is_lookalike(c: char) -> bool {
    matches!(
        c,
        '\u{a0}' | '\u{200b}' | '\u{202f}' | '\u{feff}' | '‘' | '’' | '“' | '”'
    )
}

fn is_vacuum_into(sql: &str) -> bool {
    let mut words = sql.split(|c: char| !c.is_alphanumeric());
    begins_with(sql, &["vacuum"]) && words.any(|word| word.eq_ignore_ascii_case("into"))
}

/// Reports whether a statement changes nothing, so that its outcome does not matter.
pub(super) fn is_reading(sql: &str) -> bool {
    let mut words = sql.split(|c: char| !c.is_alphanumeric());
    let has_write = words.any(|word| begins_with(word, &["insert", "update", "delete", "replace"]));
    begins_with(sql, &["select", "values", "explain", "show"])
        || begins_with(sql, &["with"]) && !has_write
}

/// Reports whether a statement may create or remove a table or a column.
fn may_change_schema(sql: &str) -> bool {
    begins_with(sql, &["create", "alter", "drop", "rollback", "do", "set"])
}

/// Reports whether the first word of a statement is one of `words`, ignoring case.
pub(super) fn begins_with(sql: &str, words: &[&str]) -> bool {
    let end = sql.find(|c: char| !(c.is_alphanumeric() || c == '_'));
    let first = &sql[..end.unwrap_or(sql.len())];
    words.iter().any(|word| first.eq_ignore_ascii_case(word))
}

/// Shows the user a message that is not a result.
pub(super) fn note(text: &str) {
    tell(&format!("note: {}", escape(text)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_word_determines_the_kind_of_a_statement() {
        assert!(is_about_transaction("Begin"));
        assert!(is_about_transaction("ROLLBACK TO x"));
        assert!(is_about_transaction("end"));
        assert!(!is_about_transaction("beginning"));
        assert!(!is_about_transaction("(select 1)"));
        assert!(is_reading("with n as (select 1) select * from n"));
        assert!(!is_reading(
            "WITH n AS (select 1) INSERT INTO t SELECT * FROM n"
        ));
        assert_eq!(done("insert into t values (1)", 1), "ok, 1 row");
        assert_eq!(done("create table t (a)", 7), "ok");
        for text in ["0.1", "-0.0", "3.4028235e38", "1e-45", "NaN", "-inf"] {
            let single: f32 = text.parse().unwrap();
            assert_eq!(format!("{:?}", shortest(single.into())), text);
        }
    }
}
