//! Finds which field of a file belongs to which column, and checks the file before its rows are sent.

use quorate::Value;

use super::rows::RowReader;
use crate::sql::catalog::{Column, Server, Source, quoted};
use crate::sql::csv::values::Kind;
use crate::sql::csv::{MAX_RECORD, Record, Records};
use crate::sql::input::Input;
use crate::sql::interrupt::Interrupt;
use crate::sql::picodata::load::SentAsText;

/// The maximum number of lines above the column names.
const MAX_TITLES: usize = 10;

/// The most bytes of such a line, and of that with the names. Each is read with every delimiter.
pub(super) const MAX_HEADER: usize = 1 << 20;

pub(super) const DELIMITERS: [u8; 4] = *b",;\t|";

/// The column that a field belongs to.
struct Field {
    name: String,
    kind: Kind,
    is_double: bool,
    /// Whether `""` is NULL, because the column accepts no empty text.
    has_quoted_null: bool,
}

/// What has been found in a file before it is sent.
#[derive(Default)]
pub(super) struct Checked {
    /// The number of rows.
    pub(super) count: u64,
    /// The number of rows without values after the last one with a value.
    pub(super) ignored: usize,
    /// The line of the first row that has too few fields, and the number of such rows.
    pub(super) short: Option<(usize, u64)>,
    /// For each column, whether Picodata must get its values as texts.
    pub(super) as_text: Vec<Option<SentAsText>>,
}

/// The layout of a file, and how its rows are inserted.
pub(super) struct Layout {
    delimiter: u8,
    /// Whether the header has spaces behind its delimiters, and before them. The spaces of the rows there belong to no value.
    padding: (bool, bool),
    /// The line with the column names.
    pub(super) header: usize,
    /// The number of non-empty lines above it.
    pub(super) titles: usize,
    /// The column of each field. `None` if the header has no name for the field; then no row may have a value there.
    fields: Vec<Option<Field>>,
    /// The table and its columns, as COPY names them.
    pub(super) target: String,
    /// The statement up to its values.
    pub(super) insert: String,
    server: Server,
}

impl Layout {
    /// Finds the line with the column names, and with it the delimiter.
    pub(super) fn find(file: &Input, server: Server, columns: &[Column]) -> Result<Layout, String> {
        // The line that names the most columns: how many it names, and what is wrong with it.
        let mut nearest = (0, String::new());
        let mut unreadable = None;
        // Only names in quotes need the second reading.
        let readings = [false, true].map(|is_padded| DELIMITERS.map(|one| (one, is_padded)));
        for (delimiter, is_padded) in readings.into_iter().flatten() {
            let mut records = Records::new(file, delimiter, MAX_HEADER).padded(is_padded);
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
                    let mut layout = Layout::new(server, delimiter, place, fields, columns);
                    layout.padding.0 |= is_padded;
                    return Ok(layout);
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
            "no line near the beginning has only column names. Add a header line, such as {}; it may omit columns",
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
        let field = |column: &Column| Field {
            name: column.name.clone(),
            kind: Kind::of(server, &column.base),
            is_double: column.base == "double",
            has_quoted_null: !Kind::accepts_empty_text(server, &column.base),
        };
        // A column may have spaces in its name.
        let is_padding = |name: &&String| columns.iter().all(|column| column.name != **name);
        let padded = |skipped| {
            header
                .fields
                .iter()
                .skip(skipped)
                .flatten()
                .filter(is_padding)
        };
        let is_padded = padded(1).any(|name| name.starts_with(' '));
        Layout {
            delimiter,
            padding: (
                is_padded,
                is_padded && padded(0).any(|name| name.ends_with(' ')),
            ),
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
    pub(super) fn insert(&self, rows: usize) -> String {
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
    pub(super) fn width(&self) -> usize {
        self.fields.iter().flatten().count()
    }

    /// Reads the file to its end, in the same way as for sending. Returns `None` if Ctrl-C was pressed meanwhile.
    pub(super) fn check(
        &self,
        file: &Input,
        interrupt: &Interrupt,
    ) -> Result<Option<Checked>, String> {
        let mut rows = self.rows(file);
        let mut checked = Checked::default();
        // The first row that looks padded although the header is not, and whether a row has a value without a space.
        let (mut first_padded, mut has_tight_row) = (None, false);
        while let Some(record) = rows.next()? {
            if interrupt.was_pressed() {
                return Ok(None);
            }
            let values = self.values(&record)?;
            checked.as_text.resize(values.len(), None);
            let fields = values.iter().zip(self.fields.iter().flatten());
            for (kind, (value, field)) in checked.as_text.iter_mut().zip(fields) {
                *kind = kind.or_else(|| SentAsText::of(value, field.is_double));
            }
            checked.count += 1;
            if looks_padded(&record, &values) {
                first_padded.get_or_insert(record.line);
            }
            let mut later = record.fields.iter().skip(1).flatten();
            has_tight_row |= later.any(|text| !text.starts_with(' '));
            if self.is_short(&record) {
                checked.short.get_or_insert((record.line, 0)).1 += 1;
            }
        }
        // With one delimiter, a single value that begins with a space makes its row look so.
        if let Some(line) = first_padded.filter(|_| self.fields.len() > 2 || !has_tight_row) {
            return Err(format!(
                "line {line} has a space behind each delimiter, and the header in line {} has none. To drop those \
                 spaces, put one behind each delimiter of the header too; to keep them, put the values in double quotes",
                self.header
            ));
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
    pub(super) fn rows(&self, file: &Input) -> RowReader {
        let records = Records::new(file, self.delimiter, MAX_RECORD).padded(self.padding.0);
        RowReader::new(records, self.header, self.fields.len())
    }

    pub(super) fn values(&self, record: &Record) -> Result<Vec<Value>, String> {
        let line = record.line;
        let (found, expected) = (record.fields.len(), self.fields.len());
        if let Some(line) = record.stray_quote {
            return Err(format!(
                "a field in double quotes in line {line} goes on after its closing quote; in a field in quotes, write \
                 a quote twice, as in \"say \"\"yes\"\"\""
            ));
        }
        if record.has_late_quote {
            return Err(format!(
                "line {line} has blanks before a double quote, which may open a field or be part of it: remove the \
                 blanks, or put the whole field in quotes and write that quote twice"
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
            let cure = match beyond {
                true => "a field that contains the delimiter must be in double quotes",
                false => {
                    "use the same delimiter in all lines, and put a field that contains a line break in double quotes"
                }
            };
            return Err(format!(
                "line {line} has {found} fields, but line {} names {expected} columns; {cure}",
                self.header
            ));
        }
        let mut values = Vec::with_capacity(expected);
        for (index, column) in self.fields.iter().enumerate() {
            let text = record.fields.get(index).and_then(Option::as_deref);
            let is_quoted = record.quoted.get(index) == Some(&true);
            match (column, text) {
                (Some(field), text) => {
                    let is_trimmed = self.padding.1 && !is_quoted;
                    let text = text.map(|text| {
                        if is_trimmed {
                            text.trim_matches(' ')
                        } else {
                            text
                        }
                    });
                    let text = text
                        .filter(|text| !((is_trimmed || field.has_quoted_null) && text.is_empty()));
                    let value = field.kind.read(text, is_quoted);
                    let name = &field.name;
                    values.push(
                        value.map_err(|error| format!("line {line}, column {name}: {error}"))?,
                    );
                }
                (None, None) => {}
                (None, Some(text)) => {
                    let cure = match index {
                        0 => {
                            ": name it, or if it is the index of pandas, write the file with index=False"
                        }
                        _ => "",
                    };
                    return Err(format!(
                        "line {line} has {text:?} in column {}, which line {} does not name{cure}",
                        index + 1,
                        self.header
                    ));
                }
            }
        }
        Ok(values)
    }
}

/// Reports whether each delimiter of a row has a space or an empty field behind it, and one of its `values` keeps that space.
fn looks_padded(record: &Record, values: &[Value]) -> bool {
    let mut later = record.fields.iter().zip(&record.quoted).skip(1);
    let is_kept = |value: &Value| matches!(value, Value::Text(text) if text.starts_with(' '));
    later.all(|(text, is_quoted)| {
        !is_quoted && text.as_ref().is_none_or(|text| text.starts_with(' '))
    }) && values.iter().skip(1).any(is_kept)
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
