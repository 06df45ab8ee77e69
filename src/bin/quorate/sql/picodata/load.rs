//! Writes the rows of a file to Picodata, which has no transactions, and tells after an error which lines are missing.

use quorate::{
    Connection, Error, ErrorKind, Outcome, Params, ParamsRef, Result, RowOutcome, Value,
};

use super::nanoseconds;

/// If so many rows have so many bytes of texts, the call is ended, and with it its round trip. This limits the memory.
const ROWS: usize = 256;
const BYTES: usize = 16 << 20;

/// The type of a column whose values are sent as texts, because a parameter of that type would change one of them.
#[derive(Clone, Copy)]
pub(crate) enum SentAsText {
    Datetime,
    Double,
}

impl SentAsText {
    /// Returns the type, if a value needs this. The server takes a huge or tiny double for an integer.
    pub(crate) fn of(value: &Value, is_double: bool) -> Option<SentAsText> {
        let is_extreme = |number: f64| number != 0.0 && !(1e-15..1e18).contains(&number.abs());
        match value {
            Value::Decimal(text) if is_double && text.parse().is_ok_and(is_extreme) => {
                Some(SentAsText::Double)
            }
            _ => nanoseconds::has_nanoseconds(value).then_some(SentAsText::Datetime),
        }
    }
}

fn to_text(value: &mut Value) {
    match value {
        Value::Int(number) => *value = Value::Text(number.to_string()),
        Value::Float(number) => *value = Value::Text(number.to_string()),
        Value::Decimal(text) => *value = Value::Text(std::mem::take(text)),
        _ => nanoseconds::to_text(value),
    }
}

/// A row, or the reason why it cannot be read.
struct Row(std::result::Result<Vec<Value>, (ErrorKind, String)>);

impl Params for Row {
    fn with_values<R>(&self, run: impl FnOnce(ParamsRef<'_>) -> Result<R>) -> Result<R> {
        match &self.0 {
            Ok(values) => values.with_values(run),
            Err((kind, message)) => Err(Error::new(*kind, message)),
        }
    }
}

/// A load that has ended with an error.
pub(crate) struct Stopped {
    error: Error,
    /// The number of rows that earlier calls have written.
    before: u64,
}

/// Inserts the rows, and returns their number. `head` is the statement up to its row. `as_text` has an entry for each
/// column.
pub(crate) fn write(
    connection: &mut Connection,
    (head, as_text): (&str, &[Option<SentAsText>]),
    rows: impl Iterator<Item = std::result::Result<Vec<Value>, (ErrorKind, String)>>,
) -> std::result::Result<u64, Stopped> {
    let marks = (1..).zip(as_text).map(|(number, kind)| match kind {
        Some(SentAsText::Double) => format!("CAST(CAST(${number} AS TEXT) AS DOUBLE)"),
        Some(SentAsText::Datetime) | None => format!("${number}"),
    });
    let insert = format!("{head}({})", marks.collect::<Vec<_>>().join(", "));
    let (mut rows, mut before) = (rows.peekable(), 0);
    while rows.peek().is_some() {
        let (mut count, mut bytes) = (0, 0);
        let part = std::iter::from_fn(|| {
            let mut row = rows.next_if(|_| bytes < BYTES)?;
            count += 1;
            if count % ROWS == 0 {
                bytes = 0;
            }
            for (value, kind) in row.iter_mut().flatten().zip(as_text) {
                if kind.is_some() {
                    to_text(value);
                }
                if let Value::Text(text) = value {
                    bytes += text.len();
                }
            }
            Some(Row(row))
        });
        let written = connection.exec_many(&insert, part);
        before += written.map_err(|error| Stopped { error, before })?;
    }
    Ok(before)
}

impl Stopped {
    pub(crate) fn into_error(self) -> Error {
        match self.before {
            0 => self.error,
            before => (self.error.with_outcome(Outcome::Unknown))
                .context(format_args!("after the first {before} rows")),
        }
    }

    fn outcome(&self, row: u64) -> RowOutcome {
        match self.error.row_outcomes() {
            _ if row <= self.before => RowOutcome::Written,
            Some(rows) => rows.of(row - self.before),
            None => RowOutcome::NotWritten,
        }
    }

    /// Returns the index of the row that the error names, counted from 0, unless no row is its cause.
    fn failed_row(&self) -> Option<u64> {
        let is_refusal = matches!(
            self.error.kind(),
            ErrorKind::Constraint
                | ErrorKind::Conversion
                | ErrorKind::Database
                | ErrorKind::Misuse
                | ErrorKind::Unsupported
        );
        let (number, _) = self.error.message().strip_prefix("row ")?.split_once(':')?;
        let row = self.before + number.parse::<u64>().ok()?;
        (is_refusal && self.outcome(row) == RowOutcome::NotWritten).then(|| row - 1)
    }

    /// Returns the notes for the user. `lines` has the line of each row of the file at `path`.
    pub(crate) fn notes(&self, path: &str, lines: impl Iterator<Item = usize>) -> Vec<String> {
        let (mut notes, mut written) = (Vec::new(), 0);
        let failed = self.failed_row();
        // The outcome of consecutive rows, with their first line and their last.
        let mut ranges: Vec<(RowOutcome, usize, usize)> = Vec::new();
        for (index, line) in (0..).zip(lines) {
            if failed == Some(index) {
                notes.push(format!("the error is in line {line} of {path}"));
            }
            let outcome = self.outcome(index + 1);
            written += u64::from(outcome == RowOutcome::Written);
            match ranges.last_mut() {
                Some((same, _, last)) if *same == outcome => *last = line,
                _ => ranges.push((outcome, line, line)),
            }
        }
        let lines_of = |wanted| {
            let ranges = ranges.iter().filter(|(outcome, ..)| *outcome == wanted);
            let ranges = ranges.map(|(_, first, last)| match first == last {
                true => first.to_string(),
                false => format!("{first}-{last}"),
            });
            Some(ranges.collect::<Vec<_>>().join(", ")).filter(|lines| !lines.is_empty())
        };
        let unknown = lines_of(RowOutcome::Unknown);
        notes.push(match unknown {
            Some(_) => format!(
                "{written} rows were imported despite the error, and more may have been: check the table before you \
                 import them again"
            ),
            None if written == 0 => "nothing was imported".to_owned(),
            None => format!("{written} rows were imported despite the error, because Picodata has no transactions"),
        });
        notes.extend(unknown.map(|lines| format!("lines that may have been imported: {lines}")));
        let missing = lines_of(RowOutcome::NotWritten);
        notes.extend(missing.map(|lines| format!("lines that were not imported: {lines}")));
        notes
    }
}
