//! Writes results to standard output.

pub(crate) mod formats;
pub(crate) mod screen;
mod table;
pub(crate) mod text;

use std::fmt;
use std::io::{self, BufWriter, Write};
use std::str::FromStr;

use clap::ValueEnum;
use quorate::ValueRef;

use formats::{Csv, Expanded, Json, List};
use screen::Screen;
use table::Table;

/// The format of results. The aliases are the names in SQLite's shell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    #[value(alias = "line")]
    Expanded,
    #[value(aliases = ["column", "box"])]
    Table,
    Csv,
    Json,
    List,
}

impl FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        ValueEnum::from_str(text, false)
            .map_err(|_| "the formats are expanded, table, csv, json and list".to_owned())
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.to_possible_value();
        f.write_str(value.as_ref().map_or("", |value| value.get_name()))
    }
}

/// Writes the rows of one result.
pub(crate) trait Writer {
    /// Writes a row, now or later.
    fn row(&mut self, values: &[ValueRef<'_>], out: &mut dyn Write) -> io::Result<()>;

    /// Writes what is still held back. Called after the last row or before an error.
    fn flush(&mut self, _: &mut dyn Write) -> io::Result<()> {
        Ok(())
    }
}

/// Standard output, and the format of its results.
pub(crate) struct Output {
    out: BufWriter<Screen>,
    pub(crate) format: Format,
    pub(crate) header: bool,
}

impl Output {
    pub(crate) fn new(format: Format, header: bool) -> Output {
        Output {
            out: BufWriter::with_capacity(64 * 1024, Screen::new()),
            format,
            header,
        }
    }

    /// Returns the words of the command that shows results longer than the terminal. Without words, none does.
    pub(crate) fn pager(&mut self) -> &mut Vec<String> {
        &mut self.out.get_mut().pager
    }

    /// Begins a result with these column names.
    pub(crate) fn begin(&mut self, names: &[&str]) -> io::Result<Results<'_>> {
        let Output {
            out,
            format,
            header,
        } = self;
        out.get_mut().begin(*format == Format::Json);
        let writer: Box<dyn Writer> = match format {
            Format::Expanded => Box::new(Expanded::new(names)),
            Format::Table => Box::new(Table::new(names, *header)),
            Format::Csv => Box::new(Csv::begin(names, *header, out)?),
            Format::Json => Box::new(Json::new(names)),
            Format::List => Box::new(List::begin(names, *header, out)?),
        };
        Ok(Results {
            out,
            writer,
            count: matches!(format, Format::Table | Format::Expanded).then_some(0),
        })
    }

    /// Writes a complete result.
    pub(crate) fn write<'v>(
        &mut self,
        names: &[&str],
        rows: impl IntoIterator<Item = impl AsRef<[ValueRef<'v>]>>,
    ) -> io::Result<()> {
        let mut results = self.begin(names)?;
        for row in rows {
            results.row(row.as_ref())?;
        }
        results.end()
    }

    /// Prints that a statement without rows has run, in formats for people. The other formats are for programs.
    pub(crate) fn done(&mut self, text: &str) -> io::Result<()> {
        if matches!(self.format, Format::Table | Format::Expanded) {
            writeln!(self.out, "{text}")?;
            self.out.flush()?;
        }
        Ok(())
    }

    /// Has `write` write data that is in no format of the shell. What it wrote before an error is kept.
    pub(crate) fn stream<E: From<io::Error>>(
        &mut self,
        write: impl FnOnce(&mut dyn Write) -> Result<(), E>,
    ) -> Result<(), E> {
        self.out.get_mut().begin(false);
        let written = write(&mut self.out);
        self.out.flush()?;
        self.out.get_mut().end()?;
        written
    }

    /// Writes text that is not a result.
    pub(crate) fn text(&mut self, text: &str) -> io::Result<()> {
        self.out.get_mut().begin(false);
        self.out.write_all(text.as_bytes())?;
        self.out.flush()?;
        self.out.get_mut().end()
    }
}

/// A result that is being written.
pub(crate) struct Results<'o> {
    out: &'o mut BufWriter<Screen>,
    writer: Box<dyn Writer>,
    /// The number of rows so far, if the format shows it.
    count: Option<u64>,
}

impl Results<'_> {
    pub(crate) fn row(&mut self, values: &[ValueRef<'_>]) -> io::Result<()> {
        if let Some(count) = &mut self.count {
            *count += 1;
        }
        self.writer.row(values, self.out)
    }

    /// Reports whether the user has quit the pager, and wants no more rows.
    pub(crate) fn has_quit_pager(&self) -> bool {
        self.out.get_ref().has_quit_pager()
    }

    /// Ends the result after an error, and writes the rows that arrived earlier.
    pub(crate) fn end_after_error(mut self) -> io::Result<()> {
        self.writer.flush(self.out)?;
        self.out.flush()?;
        self.out.get_mut().end()
    }

    pub(crate) fn end(mut self) -> io::Result<()> {
        self.writer.flush(self.out)?;
        if let Some(count) = self.count {
            writeln!(self.out, "({})", text::rows(count))?;
        }
        self.out.flush()?;
        self.out.get_mut().end()
    }
}

/// Returns what `writer` writes for `rows`.
#[cfg(test)]
fn written(
    begin: impl FnOnce(&mut Vec<u8>) -> Box<dyn Writer>,
    rows: &[Vec<ValueRef<'_>>],
) -> String {
    let mut out = Vec::new();
    let mut writer = begin(&mut out);
    for row in rows {
        writer.row(row, &mut out).unwrap();
    }
    writer.flush(&mut out).unwrap();
    String::from_utf8(out).unwrap()
}
