//! Adds the rows of a CSV file to a table.
//!
//! A file is read twice: first to its end, so that nothing of a faulty file is sent, and then to send its rows. All
//! rows are sent in one transaction, if the database has transactions, and it is retried if the leader is lost. A
//! statement inserts many rows, which takes a fifth of the time. If the server rejects one, all rows are sent again
//! one by one to find the line.

mod copy;
mod rows;

use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::unix::fs::FileTypeExt;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use quorate::{Batch, CancelHandle, Connection, Error, ErrorKind, Outcome, TransactionMode, Value};

use self::rows::RowReader;
use super::catalog::{Column, Server, Source, as_typed, columns_of, quoted};
use super::csv::{Kind, MAX_RECORD, Record, Records};
use super::fault::Fault;
use super::input::Input;
use super::interrupt::Interrupt;
use super::output::text;
use super::picodata::{load, nanoseconds};
use super::shell::Shell;

/// The most rows that are sent at once, and the number of their bytes from which on they are sent.
const BATCH: usize = 1000;
const BATCH_BYTES: usize = 16 << 20;

/// The maximum number of rows and of parameters in a statement. dqlite before 1.15 accepts at most 255 parameters.
const MAX_ROWS: usize = 100;
const MAX_PARAMETERS: usize = 255;

/// The maximum number of attempts. All rows are sent again after a loss of the leader or the connection.
const ATTEMPTS: usize = 5;

/// The maximum number of lines above the column names.
const MAX_TITLES: usize = 10;

/// The most bytes of such a line, and of that with the names. Each is read with every delimiter.
const MAX_HEADER: usize = 1 << 20;

const DELIMITERS: [u8; 4] = [b',', b';', b'\t', b'|'];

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
            "rows with fewer fields than line {} names columns: {count}, the first in line {line}; their missing fields \
             are NULL. Check them: a field that contains a line break must be in double quotes",
            layout.header
        ));
    }
    if let Some(line) = checked.late_quote {
        shell.note(&format!(
            "line {line} has blanks before a double quote, so the blanks and the quotes are part of the value; remove \
             the blanks if they are not"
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
        return to_picodata(shell, (&file, path), &layout, &checked.exact, &bar);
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
    exact: &[bool],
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
        load::write(connection, (&layout.insert, exact), rows)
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
            "standard input has the statements: give the name of a file, or the statements as arguments".into(),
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

/// The column that a field belongs to.
struct Field {
    name: String,
    kind: Kind,
    /// Whether `""` is NULL, because the file has every field in quotes, and the column accepts no empty text.
    has_quoted_null: bool,
}

/// What has been found in a file before it is sent.
#[derive(Default)]
struct Checked {
    /// The number of rows.
    count: u64,
    /// The number of rows without values after the last one with a value.
    ignored: usize,
    /// The line of the first row that has too few fields, and the number of such rows.
    short: Option<(usize, u64)>,
    /// The first line with blanks before the quote of a field.
    late_quote: Option<usize>,
    /// Whether each column has a time with nanoseconds.
    exact: Vec<bool>,
}

/// The layout of a file, and how its rows are inserted.
struct Layout {
    delimiter: u8,
    /// The line with the column names.
    header: usize,
    /// The number of non-empty lines above it.
    titles: usize,
    /// The column of each field. `None` if the header has no name for the field; then no row may have a value there.
    fields: Vec<Option<Field>>,
    /// The table and its columns, as COPY names them.
    target: String,
    /// The statement up to its values.
    insert: String,
    server: Server,
}

impl Layout {
    /// Finds the line with the column names, and with it the delimiter.
    fn find(file: &Input, server: Server, columns: &[Column]) -> Result<Layout, String> {
        // The line that names the most columns: how many it names, and what is wrong with it.
        let mut nearest = (0, String::new());
        let mut unreadable = None;
        for delimiter in DELIMITERS {
            let mut records = Records::new(file, delimiter, MAX_HEADER);
            let mut titles = 0;
            while titles <= MAX_TITLES {
                let record = match records.next() {
                    Ok(Some(record)) => record,
                    Ok(None) => break,
                    // With another delimiter, a quote may be within a field.
                    Err(error) => {
                        unreadable.get_or_insert(error);
                        break;
                    }
                };
                if record.is_blank() {
                    continue;
                }
                if let Some(fields) = header(&record, columns) {
                    let place = (titles, &record);
                    return Ok(Layout::new(server, delimiter, place, fields, columns));
                }
                let names = record.fields.iter().flatten().map(|name| name.trim());
                let (known, unknown): (Vec<_>, Vec<_>) =
                    names.partition(|name| column(name, columns).is_some());
                if known.len() > nearest.0 {
                    let fault = match unknown.is_empty() {
                        true => "names a column twice".into(),
                        false => format!(
                            "names {}, which is not a column of the table",
                            unknown.join(", ")
                        ),
                    };
                    nearest = (known.len(), format!("line {} {fault}", record.line));
                }
                titles += 1;
            }
        }
        if let Some(error) = unreadable {
            return Err(error);
        }
        let names: Vec<_> = columns.iter().map(|column| column.name.as_str()).collect();
        if nearest.0 > 0 {
            return Err(format!(
                "{}; the columns are {}",
                nearest.1,
                names.join(", ")
            ));
        }
        Err(format!(
            "no line near the beginning has only column names. Add one, such as {}; it may omit columns",
            names.join(",")
        ))
    }

    fn new(
        server: Server,
        delimiter: u8,
        (titles, header): (usize, &Record),
        fields: Vec<Option<&Column>>,
        columns: &[Column],
    ) -> Layout {
        let names: Vec<_> = fields
            .iter()
            .flatten()
            .map(|column| quoted(&column.name))
            .collect();
        let mut given = fields.iter().flatten();
        let overriding = match given.any(|column| column.source == Source::Identity) {
            true => "OVERRIDING SYSTEM VALUE ",
            false => "",
        };
        let is_quoted = header.quoted.iter().all(|is_quoted| *is_quoted);
        let field = |column: &Column| Field {
            name: column.name.clone(),
            kind: Kind::of(server, &column.base),
            has_quoted_null: is_quoted && !Kind::accepts_empty_text(server, &column.base),
        };
        Layout {
            delimiter,
            header: header.line,
            titles,
            target: format!("{} ({})", columns[0].table_in_sql, names.join(", ")),
            insert: format!(
                "INSERT INTO {} ({}) {overriding}VALUES ",
                columns[0].table_in_sql,
                names.join(", ")
            ),
            server,
            fields: fields.iter().map(|column| column.map(field)).collect(),
        }
    }

    /// Returns the statement that inserts `rows` rows.
    fn insert(&self, rows: usize) -> String {
        let width = self.width();
        let mut text = self.insert.clone();
        for row in 0..rows {
            let marks: Vec<_> = (1..=width)
                .map(|column| match self.server {
                    Server::Dqlite => "?".to_owned(),
                    _ => format!("${}", row * width + column),
                })
                .collect();
            text.push_str(if row == 0 { "(" } else { ", (" });
            text.push_str(&marks.join(", "));
            text.push(')');
        }
        text
    }

    /// Returns the number of columns that get a value.
    fn width(&self) -> usize {
        self.fields.iter().flatten().count()
    }

    /// Reads the file to its end, in the same way as for sending. Returns `None` if Ctrl-C was pressed meanwhile.
    fn check(&self, file: &Input, interrupt: &Interrupt) -> Result<Option<Checked>, String> {
        let mut rows = self.rows(file);
        let mut checked = Checked::default();
        while let Some(record) = rows.next()? {
            if interrupt.was_pressed() {
                return Ok(None);
            }
            let values = self.values(&record)?;
            checked.exact.resize(values.len(), false);
            for (is_exact, value) in checked.exact.iter_mut().zip(&values) {
                *is_exact |= nanoseconds::has_nanoseconds(value);
            }
            checked.count += 1;
            if record.has_late_quote {
                checked.late_quote.get_or_insert(record.line);
            }
            if self.is_short(&record) {
                checked.short.get_or_insert((record.line, 0)).1 += 1;
            }
        }
        checked.ignored = rows.empty.len();
        Ok(Some(checked))
    }

    /// Reports whether a record ends before the field of a column.
    fn is_short(&self, record: &Record) -> bool {
        let mut missing = self.fields.iter().skip(record.fields.len());
        missing.any(Option::is_some)
    }

    /// Reads the rows of the file from its beginning.
    fn rows(&self, file: &Input) -> RowReader {
        let records = Records::new(file, self.delimiter, MAX_RECORD);
        RowReader::new(records, self.header, self.fields.len())
    }

    fn values(&self, record: &Record) -> Result<Vec<Value>, String> {
        let line = record.line;
        let (found, expected) = (record.fields.len(), self.fields.len());
        if let Some(line) = record.stray_quote {
            return Err(format!(
                "a field in double quotes in line {line} goes on after its closing quote; in a field in quotes, write \
                 a quote twice, as in \"say \"\"yes\"\"\""
            ));
        }
        if record.ends_file && self.is_short(record) {
            return Err(format!(
                "the file seems to be cut off: line {line} has {found} fields of {expected}, and no line end; if it \
                 is complete, add the missing delimiters"
            ));
        }
        // Spreadsheets omit empty fields at the end of a row, or add some.
        let beyond = record.fields.iter().skip(expected).any(Option::is_some);
        if beyond || found < expected && found == 1 {
            return Err(format!(
                "line {line} has {found} fields, but line {} names {expected} columns; a field that contains the \
                 delimiter must be in double quotes",
                self.header
            ));
        }
        let mut values = Vec::with_capacity(expected);
        for (index, column) in self.fields.iter().enumerate() {
            let text = record.fields.get(index).and_then(Option::as_deref);
            let is_quoted = record.quoted.get(index) == Some(&true);
            match (column, text) {
                (Some(field), text) => {
                    let text = text.filter(|text| !(field.has_quoted_null && text.is_empty()));
                    let value = field.kind.read(text, is_quoted);
                    let name = &field.name;
                    values.push(
                        value.map_err(|error| format!("line {line}, column {name}: {error}"))?,
                    );
                }
                (None, None) => {}
                (None, Some(text)) => {
                    return Err(format!(
                        "line {line} has {text:?} in column {}, which line {} does not name",
                        index + 1,
                        self.header
                    ));
                }
            }
        }
        Ok(values)
    }
}

/// Returns the column with this name. Ignores case if no name matches exactly.
fn column<'c>(name: &str, columns: &'c [Column]) -> Option<&'c Column> {
    let exact = columns.iter().find(|column| column.name == name);
    exact.or_else(|| {
        let mut all = columns.iter();
        all.find(|column| column.name.to_lowercase() == name.to_lowercase())
    })
}

/// Returns the columns that the fields of a record name, or `None` if a name is unknown or occurs twice.
fn header<'c>(record: &Record, columns: &'c [Column]) -> Option<Vec<Option<&'c Column>>> {
    let mut found: Vec<Option<&Column>> = Vec::new();
    for field in &record.fields {
        let name = field
            .as_deref()
            .map(|name| column(name, columns).map_or(name.trim(), |_| name))
            .filter(|name| !name.is_empty());
        let Some(name) = name else {
            found.push(None);
            continue;
        };
        let column = column(name, columns)?;
        if found
            .iter()
            .flatten()
            .any(|other| other.name == column.name)
        {
            return None;
        }
        found.push(Some(column));
    }
    found.iter().any(Option::is_some).then_some(found)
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
