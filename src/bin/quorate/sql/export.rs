//! Writes a table, or the rows of a query, to a CSV file.

mod copy;

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use quorate::{Connection, ErrorKind, Outcome, Rows};

use super::catalog::{Column, Server, Source, columns_of, quoted};
use super::csv::values::untyped;
use super::fault::Fault;
use super::interrupt::Interrupt;
use super::output::Writer;
use super::output::formats::Csv;
use super::output::screen::Screen;
use super::output::text;
use super::picodata::nanoseconds;
use super::shell::{Shell, UNLIMITED, begins_with, values};

pub(super) fn run(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let (path, what) = (words[0], words[1]);
    // One of these words alone is the name of a table.
    let is_query = begins_with(what.trim_start(), &["select", "with", "values"])
        && !what.chars().all(char::is_alphabetic);
    let server = shell.server()?;
    let query = match is_query {
        true => Query {
            text: copy::of_query(shell, what)?.unwrap_or_else(|| what.to_owned()),
            times: Vec::new(),
            is_table: false,
        },
        false => select(server, &columns_of(shell, what)?),
    };
    let is_output = matches!(path, "-" | "/dev/stdout");
    let to: Box<dyn Write> = match is_output {
        true => Box::new(Screen::new()),
        false => Box::new(
            File::create_new(path)
                .map_err(|error| Fault::Command(format!("cannot write {path}: {error}")))?,
        ),
    };
    let (connection, interrupt) = shell.connection()?;
    let handle = connection.cancel_handle();
    let mut out = BufWriter::new(to);
    let result = interrupt.during(handle, || {
        write(server, connection, interrupt, &query, &mut out, is_output)
    });
    if is_output {
        result?;
    } else {
        let count = result.inspect_err(|_| {
            // A file with only some of the rows could be mistaken for a complete one.
            let _ = fs::remove_file(path);
        })?;
        let rows = text::rows(count);
        shell.output.done(&format!("wrote {rows} to {path}"))?;
    }
    Ok(())
}

struct Query {
    text: String,
    /// The indexes of the columns whose nanoseconds are in further columns at the end of a row.
    times: Vec<usize>,
    /// Whether the shell has written it.
    is_table: bool,
}

/// Returns the query for a table's values as `.import` reads them. Leaves out generated columns, which cannot be set.
fn select(server: Server, columns: &[Column]) -> Query {
    let mut values: Vec<_> = columns
        .iter()
        .filter(|column| column.source != Source::Expression)
        .map(|column| {
            let name = quoted(&column.name);
            match server {
                // dqlite converts the values of a column by its declared type, and changes some of them. An expression
                // has no declared type.
                Server::Dqlite => format!("+{name} AS {name}"),
                Server::Postgres if column.base == "bytea" => {
                    format!("'x''' || pg_catalog.encode({name}, 'hex') || '''' AS {name}")
                }
                // Only the server's own text has every value of every type.
                Server::Postgres => format!("{name}::text AS {name}"),
                Server::Picodata => name,
            }
        })
        .collect();
    let is_time = |index: &usize| server == Server::Picodata && columns[*index].base == "datetime";
    let times: Vec<_> = (0..columns.len()).filter(is_time).collect();
    values.extend((times.iter()).map(|index| nanoseconds::as_text(&quoted(&columns[*index].name))));
    let query = format!(
        "SELECT {} FROM {}",
        values.join(", "),
        columns[0].table_in_sql
    );
    let text = match server {
        Server::Postgres => copy::statement(&query),
        Server::Dqlite | Server::Picodata => query,
    };
    Query {
        text,
        times,
        is_table: true,
    }
}

/// Writes the rows of a query to a file or, if `is_output` is true, to standard output. Returns how many there are.
fn write(
    server: Server,
    connection: &mut Connection,
    interrupt: &Interrupt,
    query: &Query,
    out: &mut dyn Write,
    is_output: bool,
) -> Result<u64, Fault> {
    let failed = |error: io::Error| match is_output {
        true => Fault::Output(error),
        false => Fault::Command(format!("cannot write the file: {error}")),
    };
    let bar = match is_output {
        true => ProgressBar::hidden(),
        false => ProgressBar::new_spinner(),
    };
    let bar = bar
        .with_finish(ProgressFinish::AndClear)
        .with_style(style());
    bar.enable_steady_tick(Duration::from_millis(100));
    if begins_with(&query.text, &["copy"]) {
        return copy::write(connection, &query.text, (interrupt, &bar), out, failed);
    }
    if server == Server::Picodata {
        match connection.scan(&query.text, ()) {
            // It has another form, the user may not read the key of its table, or the server is too old.
            Err(error) if !error.is_retryable() && error.kind() != ErrorKind::Cancelled => {}
            rows => return write_rows(server, rows?, query, (interrupt, &bar), out, failed),
        }
    }
    let rows = match server == Server::Picodata && query.is_table {
        true => connection.query(format!("{} {UNLIMITED}", query.text), ())?,
        false => connection.query(&query.text, ())?,
    };
    write_rows(server, rows, query, (interrupt, &bar), out, failed)
}

fn write_rows(
    server: Server,
    mut rows: Rows<'_>,
    query: &Query,
    (interrupt, bar): (&Interrupt, &ProgressBar),
    out: &mut dyn Write,
    failed: impl Fn(io::Error) -> Fault + Copy,
) -> Result<u64, Fault> {
    let names = rows.columns().clone();
    let names: Vec<_> = names
        .names()
        .take(names.len() - query.times.len())
        .collect();
    if names.is_empty() {
        return Err(Fault::Command("the statement does not return rows".into()));
    }
    let mut csv = Csv::begin(&names, true, out).map_err(failed)?;
    // An import would take a space for padding. A column of dqlite may have values of several types.
    csv.quote(match server {
        Server::Dqlite => |text| text.starts_with(' ') || untyped(text).is_some(),
        _ => |text| text.starts_with(' '),
    });
    let mut count = 0;
    while let Some(row) = rows.next()? {
        if interrupt.was_pressed() {
            return Err(Fault::Cancelled(Outcome::Rejected));
        }
        let mut values = values(&row)?;
        nanoseconds::restore(&mut values, &query.times);
        csv.row(&values, out).map_err(failed)?;
        count += 1;
        if count % 1000 == 0 {
            bar.set_position(count);
        }
    }
    out.flush().map_err(failed)?;
    Ok(count)
}

/// Shows the number of rows so far. The total is unknown.
fn style() -> ProgressStyle {
    ProgressStyle::with_template("{spinner} {human_pos} rows")
        .unwrap_or_else(|_| ProgressStyle::default_spinner())
}
