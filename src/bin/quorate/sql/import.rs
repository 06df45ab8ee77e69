//! Adds the rows of a CSV file to a table.
//!
//! A file is read twice: first to its end, so that nothing of a faulty file is sent, and then to send its rows. All
//! rows are sent in one transaction, if the database has transactions, and it is retried if the leader is lost. A
//! statement inserts many rows, which takes a fifth of the time. If the server rejects one, all rows are sent again
//! one by one to find the line.

mod copy;
mod layout;
mod rows;

use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::unix::fs::FileTypeExt;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use quorate::{Batch, CancelHandle, Connection, Error, ErrorKind, Outcome, TransactionMode, Value};

use self::layout::{Checked, DELIMITERS, Layout, MAX_HEADER};
use super::catalog::{Server, Source, as_typed, columns_of};
use super::csv::Records;
use super::fault::Fault;
use super::input::Input;
use super::interrupt::Interrupt;
use super::output::text;
use super::picodata::load::{self, SentAsText};
use super::shell::Shell;

/// The most rows that are sent at once, and the number of their bytes from which on they are sent.
const BATCH: usize = 1000;
const BATCH_BYTES: usize = 16 << 20;

/// The maximum number of rows and of parameters in a statement. dqlite before 1.15 accepts at most 255 parameters.
const MAX_ROWS: usize = 100;
const MAX_PARAMETERS: usize = 255;

/// The maximum number of attempts. All rows are sent again after a loss of the leader or the connection.
const ATTEMPTS: usize = 5;

pub(super) fn run(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let (path, table) = (words[0], words[1]);
    let file = open(shell, path)?;
    let server = shell.server()?;
    let columns = columns_of(shell, table).map_err(|fault| missing_table(fault, &file, table))?;
    let (generated, columns): (Vec<_>, Vec<_>) = columns
        .into_iter()
        .partition(|column| column.source == Source::Expression);
    let refused = |error| Fault::Command(format!("nothing was imported from {path}: {error}"));
    let layout = Layout::find(&file, server, &columns).map_err(|error| {
        let names: Vec<_> = generated.iter().map(|column| &*column.name).collect();
        refused(match names.is_empty() {
            true => error,
            false => format!("{error}. Leave out generated columns: {}", names.join(", ")),
        })
    })?;
    let interrupt = &shell.interrupt;
    // There is no call to cancel yet.
    let found = interrupt.during(CancelHandle::new(), || layout.check(&file, interrupt));
    let checked = found
        .map_err(refused)?
        .ok_or(Fault::Cancelled(Outcome::NotSent))?;
    if layout.titles > 0 {
        shell.note(&format!(
            "ignored the lines above line {}, which names the columns",
            layout.header
        ));
    }
    let Checked { count, ignored, .. } = checked;
    if let Some((line, count)) = checked.short {
        shell.note(&format!(
            "rows with fewer fields than the header in line {}: {count}, the first in line {line}; their missing fields \
             are NULL. Check them: a field that contains a line break must be in double quotes",
            layout.header
        ));
    }
    if ignored > 0 {
        shell.note(&format!(
            "ignored the rows without values at the end of the file: {ignored}"
        ));
    }
    let bar = ProgressBar::new(count)
        .with_finish(ProgressFinish::AndClear)
        .with_style(style());
    if server == Server::Picodata {
        return to_picodata(shell, (&file, path), &layout, &checked.as_text, &bar);
    }
    let copies = server == Server::Postgres && copy::suits(shell, &columns[0].table_in_sql)?;
    let (connection, interrupt) = shell.connection()?;
    let mut import = Import {
        file,
        layout: &layout,
        interrupt,
        bar: &bar,
        rows: (MAX_PARAMETERS / layout.width()).clamp(1, MAX_ROWS),
        done: 0,
        failed: None,
    };
    let handle = connection.cancel_handle();
    let is_in_transaction = connection.in_transaction();
    let result = interrupt.during(handle, || match is_in_transaction {
        _ if copies && import.copy(connection)? => Ok(()),
        true => import.send(connection),
        false => import.in_transaction(connection),
    });
    let (done, failed) = (import.done, import.failed);
    bar.finish_and_clear();
    if let Err(error) = result {
        match failed {
            Some((line, 1)) => shell.note(&format!("the error is in line {line} of {path}")),
            Some((line, count)) => shell.note(&format!(
                "the error is in one of the {count} rows that begin at line {line} of {path}"
            )),
            None => {}
        }
        let is_unknown = error.outcome() == Outcome::Unknown;
        shell.note(match is_in_transaction && shell.in_transaction() {
            true => "the rows before it are part of the open transaction; ROLLBACK undoes them",
            false if is_unknown => {
                "the rows may have been imported: check the table before you import them again"
            }
            false => "nothing was imported",
        });
        return Err(error.into());
    }
    shell.output.done(&format!("ok, {}", text::rows(done)))?;
    Ok(())
}

/// Sends the rows to Picodata, where each stays in the table if another one fails.
fn to_picodata(
    shell: &mut Shell,
    (file, path): (&Input, &str),
    layout: &Layout,
    as_text: &[Option<SentAsText>],
    bar: &ProgressBar,
) -> Result<(), Fault> {
    let (connection, interrupt) = shell.connection()?;
    let mut records = layout.rows(file);
    let rows = std::iter::from_fn(|| records.next().transpose()).map(|record| {
        bar.inc(1);
        if interrupt.was_pressed() {
            return Err((ErrorKind::Cancelled, "cancelled".to_owned()));
        }
        let values = record.and_then(|record| layout.values(&record));
        values.map_err(|text| (ErrorKind::Misuse, text))
    });
    let written = interrupt.during(connection.cancel_handle(), || {
        load::write(connection, (&layout.insert, as_text), rows)
    });
    bar.finish_and_clear();
    let stopped = match written {
        Ok(done) => return Ok(shell.output.done(&format!("ok, {}", text::rows(done)))?),
        Err(stopped) => stopped,
    };
    let mut records = layout.rows(file);
    let lines = std::iter::from_fn(|| Some(records.next().ok()??.line));
    for note in stopped.notes(path, lines) {
        shell.note(&note);
    }
    Err(stopped.into_error().into())
}

/// Opens a file or a pipe. `-` is standard input.
fn open(shell: &Shell, path: &str) -> Result<Input, Fault> {
    let is_input = matches!(path, "-" | "/dev/stdin");
    if is_input && (shell.reads_standard_input || io::stdin().is_terminal()) {
        return Err(Fault::Command(
            "standard input has the statements: give the name of a file to import, or pass the statements as arguments".into(),
        ));
    }
    let cannot = |error: io::Error| Fault::Command(format!("cannot open {path}: {error}"));
    let file = File::open(if is_input { "/dev/stdin" } else { path }).map_err(cannot)?;
    let kind = file.metadata().map_err(cannot)?.file_type();
    if kind.is_file() {
        return Ok(Input::of_file(file));
    }
    if !kind.is_fifo() {
        return Err(Fault::Command(format!(
            "{path} is neither a file nor a pipe"
        )));
    }
    Input::of_pipe(file).map_err(|error| Fault::Command(format!("cannot copy {path}: {error}")))
}

fn style() -> ProgressStyle {
    ProgressStyle::with_template(
        "{bar:40} {percent:>3} %  {human_pos} of {human_len} rows  {eta} left",
    )
    .unwrap_or_else(|_| ProgressStyle::default_bar())
}

/// Returns an error with the statement that creates the table.
fn missing_table(fault: Fault, file: &Input, table: &str) -> Fault {
    let Fault::Command(_) = fault else {
        return fault;
    };
    let names = DELIMITERS
        .iter()
        .filter_map(|delimiter| {
            let mut records = Records::new(file, *delimiter, MAX_HEADER);
            let mut all = std::iter::from_fn(|| records.next().ok()?);
            all.find(|record| !record.is_blank())
        })
        .max_by_key(|record| record.fields.len());
    let names: Vec<_> = names
        .into_iter()
        .flat_map(|record| record.fields)
        .flatten()
        .map(|name| format!("{} TEXT", as_typed(Server::Postgres, name.trim())))
        .collect();
    Fault::Command(format!(
        "there is no table {table:?}: create it first, with suitable types: CREATE TABLE {table} ({});",
        names.join(", ")
    ))
}

/// An import in progress.
struct Import<'i> {
    file: Input,
    layout: &'i Layout,
    interrupt: &'i Interrupt,
    bar: &'i ProgressBar,
    /// The number of rows in a statement.
    rows: usize,
    done: u64,
    /// The line of the first row that the server rejected, and the number of rows in its statement.
    failed: Option<(usize, u64)>,
}

impl Import<'_> {
    /// Sends all rows in one transaction, and retries it if it was lost.
    fn in_transaction(&mut self, connection: &mut Connection) -> quorate::Result<()> {
        let mut attempt = 1;
        loop {
            let mut transaction = connection.begin(TransactionMode::Immediate)?;
            let sent = self.send(&mut transaction);
            let is_sent = sent.is_ok();
            match sent.and_then(|()| transaction.commit()) {
                // The commit may have been applied.
                Err(error) if is_sent && error.outcome() == Outcome::Unknown => return Err(error),
                Err(error) if error.is_retryable() && attempt < ATTEMPTS => attempt += 1,
                Err(error)
                    if self.failed.is_some()
                        && self.rows > 1
                        && error.outcome() == Outcome::Rejected =>
                {
                    self.rows = 1;
                }
                // Nothing is applied before the commit.
                Err(error) if !is_sent => return Err(error.with_outcome(Outcome::Rejected)),
                result => return result,
            }
        }
    }

    fn send(&mut self, connection: &mut Connection) -> quorate::Result<()> {
        (self.done, self.failed) = (0, None);
        let unreadable = |text: String| Error::new(ErrorKind::Misuse, text);
        let mut records = self.layout.rows(&self.file);
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some(record) = records.next().map_err(unreadable)? {
            let values = self.layout.values(&record).map_err(unreadable)?;
            rows.push((record.line, values));
            bytes += record
                .fields
                .iter()
                .flatten()
                .map(String::len)
                .sum::<usize>();
            if rows.len() == BATCH || bytes >= BATCH_BYTES {
                bytes = 0;
                self.send_rows(connection, &mut rows)?;
            }
        }
        match rows.is_empty() {
            true => Ok(()),
            false => self.send_rows(connection, &mut rows),
        }
    }

    fn send_rows(
        &mut self,
        connection: &mut Connection,
        rows: &mut Vec<(usize, Vec<Value>)>,
    ) -> quorate::Result<()> {
        if self.interrupt.was_pressed() {
            return Err(Error::new(ErrorKind::Cancelled, "cancelled"));
        }
        let mut batch = Batch::new();
        // For each statement, the line of its first row and its number of rows.
        let mut statements = Vec::new();
        let full = self.layout.insert(self.rows);
        while !rows.is_empty() {
            let count = rows.len().min(self.rows);
            statements.push((rows[0].0, count as u64));
            let values: Vec<_> = rows.drain(..count).flat_map(|(_, values)| values).collect();
            match count == self.rows {
                true => batch.queue(&*full, values)?,
                false => batch.queue(self.layout.insert(count), values)?,
            }
        }
        let mut results = connection.send_batch(&batch)?;
        let mut first = None;
        for (line, count) in statements {
            match results.exec() {
                Ok(_) => self.done += count,
                Err(error) if first.is_none() => {
                    // No row is the cause of a lost connection.
                    let is_refusal = matches!(
                        error.kind(),
                        ErrorKind::Constraint
                            | ErrorKind::Conversion
                            | ErrorKind::Database
                            | ErrorKind::Misuse
                    );
                    self.failed = is_refusal.then_some((line, count));
                    first = Some(error);
                }
                Err(_) => {}
            }
        }
        self.bar.set_position(self.done);
        first.map_or(Ok(()), Err)
    }
}
