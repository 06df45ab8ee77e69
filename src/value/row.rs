//! Rows, as they are stored in the receive buffer.

use std::sync::Arc;

use uuid::Uuid;

use crate::error::{Error, Outcome, Result};
use crate::value::convert::{FromRow, FromValue, conversion_error};
use crate::value::terminated::Terminated;
use crate::value::text::from_utf8;
use crate::value::{ValueRef, ValueType, time};

/// A range of the receive buffer, in bytes from the start of the message body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) start: u32,
    pub(crate) len: u32,
}

/// One column of the current row: a small value itself, or the range of a larger one in the receive buffer.
///
/// Both databases decode rows to cells, so all code above a session is written only once.
///
/// With a tag of eight bytes, a cell is copied as two words. Smaller parts that overlap would make the processor wait
/// for each store before it loads again.
#[derive(Debug, Clone, Copy, PartialEq)]
#[repr(u64)]
pub(crate) enum Cell {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    /// Seconds since 1970-01-01T00:00:00Z.
    UnixTime(i64),
    Text(Span),
    Blob(Span),
    /// A timestamp or date in ISO 8601 text.
    TimeText(Span),
    /// Microseconds since 1970-01-01T00:00:00Z.
    Timestamp(i64),
    /// Days since 1970-01-01.
    Date(i32),
    /// The sixteen bytes of a UUID.
    Uuid(Span),
    /// A decimal number in text.
    Decimal(Span),
    /// A JSON document in text.
    Json(Span),
}

/// The columns of a result.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Columns {
    columns: Arc<[Column]>,
    /// See [`session_zone`](Columns::session_zone). A `String` keeps the pointer small.
    session_zone: Option<Arc<String>>,
}

/// The properties of a column that are known before there are any rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: Terminated,
    pub(crate) value_type: Option<ValueType>,
    pub(crate) server_type: Option<ServerType>,
    pub(crate) declared_type: Option<Terminated>,
}

/// The type of a column, as the server describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServerType {
    pub(crate) name: Terminated,
    /// The server's number for the type.
    pub(crate) number: u32,
    /// The same, except for an array of a domain: the number for an array of the type beneath the domain.
    pub(crate) base_number: u32,
    /// The number of digits that a decimal number may have, and how many of them are after the point.
    pub(crate) digits: Option<(u16, i16)>,
    /// Whether a timestamp is a point in time. `None` for other types.
    pub(crate) has_time_zone: Option<bool>,
    pub(crate) sent: SentColumn,
}

/// The rest of the server's description of a column, for a binding that decodes the values itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SentColumn {
    pub(crate) modifier: i32,
    pub(crate) size: i16,
    pub(crate) table: u32,
    pub(crate) table_column: u16,
    pub(crate) is_binary: bool,
}

impl Columns {
    /// Returns the columns of a statement without rows.
    #[cold]
    pub(crate) fn none() -> &'static Columns {
        static NONE: std::sync::LazyLock<Columns> = std::sync::LazyLock::new(Columns::default);
        &NONE
    }

    /// Returns columns with only their names known.
    pub(crate) fn named<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        let named = |name| Column {
            name: Terminated::new(name),
            value_type: None,
            server_type: None,
            declared_type: None,
        };
        names.into_iter().map(named).collect()
    }

    /// Returns columns of SQLite, from their names and their declared types.
    pub(crate) fn declared<'a>(columns: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let declared = |(name, declared_type)| Column {
            name: Terminated::new(name),
            value_type: None,
            server_type: None,
            declared_type: Some(Terminated::new(declared_type)),
        };
        columns.into_iter().map(declared).collect()
    }

    /// Returns the first `count` columns.
    pub(crate) fn first(&self, count: usize) -> Self {
        Columns {
            columns: self.columns.iter().take(count).cloned().collect(),
            session_zone: self.session_zone.clone(),
        }
    }

    /// Returns the setting `TimeZone` with which PostgreSQL has run the statement, if the pool has `parameter_types=value`. It is
    /// empty if the server does not report it.
    #[inline]
    #[cfg_attr(not(with_node), allow(dead_code))]
    pub(crate) fn session_zone(&self) -> Option<&Arc<String>> {
        self.session_zone.as_ref()
    }

    pub(crate) fn set_session_zone(&mut self, zone: &Arc<String>) {
        self.session_zone = Some(Arc::clone(zone));
    }

    /// Returns the name of a column for C. All rows of a prepared statement share it.
    pub(crate) fn terminated_name(&self, index: usize) -> Option<&Terminated> {
        self.columns.get(index).map(|column| &column.name)
    }

    pub(crate) fn server_type(&self, index: usize) -> Option<&ServerType> {
        self.columns.get(index)?.server_type.as_ref()
    }

    /// Returns the number of columns.
    #[inline]
    pub fn len(&self) -> usize {
        self.columns.len()
    }

    /// Reports whether there are no columns.
    pub fn is_empty(&self) -> bool {
        self.columns.is_empty()
    }

    /// Returns the name of the column at `index`, counted from 0.
    pub fn name(&self, index: usize) -> Option<&str> {
        self.columns.get(index).map(|column| column.name.as_str())
    }

    /// Returns all names in order.
    pub fn names(&self) -> impl ExactSizeIterator<Item = &str> {
        self.columns.iter().map(|column| column.name.as_str())
    }

    /// Returns the type of the values in the column at `index`, if the server reports it before there
    /// are any, as PostgreSQL and Picodata do. Returns `None` with dqlite, where each value has its own
    /// type ([`Row::type_name`]).
    ///
    /// An infinite timestamp or date of PostgreSQL is returned as text regardless of this type.
    pub fn value_type(&self, index: usize) -> Option<ValueType> {
        self.columns.get(index)?.value_type
    }

    /// Returns the server's name for the type of the column at `index`: `int4`, `timestamptz`, `text[]`, or the name
    /// of a user-defined type. Returns `None` with dqlite: see [`declared_type`](Columns::declared_type).
    pub fn type_name(&self, index: usize) -> Option<&str> {
        let server_type = self.server_type(index)?;
        Some(server_type.name.as_str())
    }

    /// Returns the declared type of the column at `index`, as `sqlite3_column_decltype` does: `DECIMAL(10, 2)`, or an empty
    /// string for an expression. Returns `None` unless the server is dqlite and runs this release's engine.
    pub fn declared_type(&self, index: usize) -> Option<&str> {
        self.terminated_declared_type(index).map(Terminated::as_str)
    }

    pub(crate) fn terminated_declared_type(&self, index: usize) -> Option<&Terminated> {
        self.columns.get(index)?.declared_type.as_ref()
    }

    /// Returns the type OID of the column at `index`: PostgreSQL's `oid` in `pg_type`.
    pub fn type_number(&self, index: usize) -> Option<u32> {
        self.server_type(index).map(|known| known.number)
    }

    /// Like [`type_number`](Columns::type_number), but for an array of a domain, returns the number for an array of the
    /// type beneath it. The server does the same for a column of a domain.
    pub(crate) fn base_type_number(&self, index: usize) -> Option<u32> {
        self.server_type(index).map(|known| known.base_number)
    }

    /// Reports whether the timestamps of the column at `index` are points in time. Those of PostgreSQL's type
    /// `timestamp` are not: they have a day and a local time, and no time zone. Read one as a `NaiveDateTime`; any
    /// other type gets the offset 0. Returns `None` if the column has no timestamps, and with dqlite, where each
    /// timestamp has its own offset.
    pub fn has_time_zone(&self, index: usize) -> Option<bool> {
        self.server_type(index)?.has_time_zone
    }

    /// Returns how many digits the decimal numbers of the column at `index` may have, and how many of them are after
    /// the point: (10, 2) for `numeric(10, 2)`. Returns `None` if the server does not report it.
    pub fn digits(&self, index: usize) -> Option<(u16, i16)> {
        self.server_type(index)?.digits
    }

    /// Returns the index of the first column called `name`. If no name matches exactly, upper and lower
    /// case are treated as equal.
    pub fn index_of(&self, name: &str) -> Option<usize> {
        self.columns
            .iter()
            .position(|column| column.name.as_str() == name)
            .or_else(|| {
                self.columns
                    .iter()
                    .position(|column| column.name.as_str().eq_ignore_ascii_case(name))
            })
    }
}

impl FromIterator<Column> for Columns {
    fn from_iter<I: IntoIterator<Item = Column>>(columns: I) -> Self {
        Columns {
            columns: columns.into_iter().collect(),
            session_zone: None,
        }
    }
}

/// A type that identifies a column: its index, counted from 0, or its name.
pub trait ColumnIndex {
    /// Returns the index in `columns`.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`](crate::ErrorKind::Conversion) if the column does not exist.
    fn index(&self, columns: &Columns) -> Result<usize>;
}

impl ColumnIndex for usize {
    #[inline]
    fn index(&self, columns: &Columns) -> Result<usize> {
        if *self < columns.len() {
            return Ok(*self);
        }
        Err(no_column(*self, columns.len()))
    }
}

#[cold]
fn no_column(index: usize, count: usize) -> Error {
    conversion_error(format!(
        "there is no column {index}: the row has {count} columns, counted from 0"
    ))
}

impl ColumnIndex for &str {
    fn index(&self, columns: &Columns) -> Result<usize> {
        columns.index_of(self).ok_or_else(|| {
            let names: Vec<_> = columns.names().collect();
            conversion_error(format!(
                "there is no column {self:?}: the row has {names:?}"
            ))
        })
    }
}

/// A row, borrowed from the receive buffer. It is valid until the next row is requested.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    columns: &'a Columns,
    cells: &'a [Cell],
    data: &'a [u8],
    /// The outcome of the errors in converting it: its statement has run.
    outcome: Outcome,
}

impl<'a> Row<'a> {
    pub(crate) fn new(columns: &'a Columns, cells: &'a [Cell], data: &'a [u8]) -> Self {
        Row {
            columns,
            cells,
            data,
            outcome: Outcome::NotSent,
        }
    }

    #[inline]
    pub(crate) fn with_outcome(self, outcome: Outcome) -> Self {
        Row { outcome, ..self }
    }

    #[inline]
    fn position(&self, index: impl ColumnIndex) -> Result<usize> {
        (index.index(self.columns)).map_err(|error| error.with_run_outcome(self.outcome))
    }

    /// Returns the columns of the result.
    pub fn columns(&self) -> &'a Columns {
        self.columns
    }

    /// Returns the number of columns.
    pub fn len(&self) -> usize {
        self.cells.len()
    }

    /// Reports whether the row has no columns.
    pub fn is_empty(&self) -> bool {
        self.cells.is_empty()
    }

    /// Returns the column at `index` as `T`: `row.get::<i64>(0)`, `row.get::<Option<&str>>("name")`.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`](crate::ErrorKind::Conversion) if the column does not exist, if it is NULL and `T` is
    /// not an `Option`, or if `T` cannot represent the value. The error names the column.
    #[inline]
    pub fn get<T: FromValue<'a>>(&self, index: impl ColumnIndex) -> Result<T> {
        let index = self.position(index)?;
        // Each arm passes a value of one type to the conversion, so the compiler removes the other types from the
        // caller's code. With one common value, a column costs three times as much.
        let value = match self.cells.get(index) {
            Some(Cell::Int(value)) => T::from_value(ValueRef::Int(*value)),
            Some(Cell::Float(value)) => T::from_value(ValueRef::Float(*value)),
            Some(Cell::Text(span)) => match T::from_bytes(self.span(*span)) {
                Some(value) => Ok(value),
                None => self
                    .text(*span)
                    .and_then(|text| T::from_value(ValueRef::Text(text))),
            },
            _ => self.get_uncommon(index),
        };
        match value {
            Ok(value) => Ok(value),
            Err(error) => self.get_truth(index, error),
        }
    }

    /// Returns true if `T` is `bool`, for an integer other than 0 and 1 that has this meaning: one in a column declared BOOLEAN, or a
    /// count under the name that PostgreSQL or SQLite gives it. Otherwise returns `error`.
    #[cold]
    #[inline(never)]
    fn get_truth<T: FromValue<'a>>(&self, index: usize, error: Error) -> Result<T> {
        let is_boolean = (self.columns.declared_type(index))
            .is_some_and(|declared| declared.eq_ignore_ascii_case("BOOLEAN"));
        let is_count = (self
            .columns
            .name(index)
            .and_then(|name| name.split('(').next()))
        .is_some_and(|function| function.trim_end().eq_ignore_ascii_case("count"));
        match self.cell(index) {
            Some(Cell::Int(number)) if T::IS_BOOL && (is_boolean || is_count && number > 1) => {
                T::from_value(ValueRef::Bool(number != 0))
            }
            _ => Err(error),
        }
        .map_err(|error| self.at(index, error))
    }

    /// Same as [`get`](Row::get), for values other than numbers and texts. It is separate so that the conversions of
    /// those are small enough to be inlined into the caller's code.
    #[inline(never)]
    fn get_uncommon<T: FromValue<'a>>(&self, index: usize) -> Result<T> {
        match self.bytes(index).and_then(T::from_bytes) {
            Some(value) => Ok(value),
            None => (self.value_at(index).and_then(T::from_value)).or_else(|error| {
                let stored = self
                    .as_stored(index)
                    .and_then(|one| T::from_value(one).ok());
                stored.ok_or(error)
            }),
        }
    }

    /// Returns what SQLite has stored, if the declared type of a column has made a time of it.
    #[cold]
    fn as_stored(&self, index: usize) -> Option<ValueRef<'a>> {
        match self.cell(index)? {
            Cell::UnixTime(seconds) => Some(ValueRef::Int(seconds)),
            Cell::TimeText(span) => self.text(span).ok().map(ValueRef::Text),
            _ => None,
        }
    }

    /// Returns the column at `index` as the value that the server sent.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`](crate::ErrorKind::Conversion) if the column does not exist or its text is not UTF-8.
    /// Read such a value with `get::<&[u8]>`.
    pub fn value(&self, index: impl ColumnIndex) -> Result<ValueRef<'a>> {
        let index = self.position(index)?;
        self.value_at(index).map_err(|error| self.at(index, error))
    }

    /// Returns the whole row as `T`, a tuple of column types: `row.read::<(i64, String)>()`.
    ///
    /// # Errors
    ///
    /// Those of [`get`](Row::get). Also fails if the row has a different number of columns.
    pub fn read<T: FromRow<'a>>(&self) -> Result<T> {
        T::from_row(self).map_err(|error| error.with_run_outcome(self.outcome))
    }

    /// Returns the type of the value at `index` in this row: `INTEGER`, `FLOAT`, `TEXT`, `BLOB`, `NULL` or `BOOL`;
    /// with dqlite also `TIME`, with Picodata also `TIMESTAMP`, `DATE`, `UUID`, `DECIMAL` and `JSON`. SQLite gives
    /// each value its own type, so the type may differ from row to row.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`](crate::ErrorKind::Conversion) if the column does not exist.
    pub fn type_name(&self, index: impl ColumnIndex) -> Result<&'static str> {
        let name = self.type_text(index)?;
        Ok(name.strip_suffix('\0').unwrap_or(name))
    }

    /// Same as [`type_name`](Row::type_name), followed by a NUL, as C needs it.
    pub(crate) fn type_text(&self, index: impl ColumnIndex) -> Result<&'static str> {
        let index = self.position(index)?;
        Ok(match self.cells.get(index) {
            None | Some(Cell::Null) => "NULL\0",
            Some(Cell::Bool(_)) => "BOOL\0",
            Some(Cell::Int(_)) => "INTEGER\0",
            Some(Cell::Float(_)) => "FLOAT\0",
            Some(Cell::UnixTime(_) | Cell::TimeText(_)) => "TIME\0",
            Some(Cell::Text(_)) => "TEXT\0",
            Some(Cell::Blob(_)) => "BLOB\0",
            Some(Cell::Timestamp(_)) => "TIMESTAMP\0",
            Some(Cell::Date(_)) => "DATE\0",
            Some(Cell::Uuid(_)) => "UUID\0",
            Some(Cell::Decimal(_)) => "DECIMAL\0",
            Some(Cell::Json(_)) => "JSON\0",
        })
    }

    #[cold]
    pub(super) fn at(&self, index: usize, error: Error) -> Error {
        let name = self.columns.name(index).unwrap_or("?");
        (self.failed(error)).context(format_args!("column {index} ({name:?})"))
    }

    /// Gives the error of a conversion the outcome of the statement.
    pub(super) fn failed(&self, error: Error) -> Error {
        error.with_run_outcome(self.outcome)
    }

    /// Returns the column at `index` as it was decoded.
    #[inline]
    pub(crate) fn cell(&self, index: usize) -> Option<Cell> {
        self.cells.get(index).copied()
    }

    /// Returns the bytes to which the spans of the cells refer.
    #[inline]
    pub(crate) fn data(&self) -> &'a [u8] {
        self.data
    }

    #[inline]
    pub(crate) fn span(&self, span: Span) -> &'a [u8] {
        let start = span.start as usize;
        // A decoder returns only ranges within its message.
        self.data
            .get(start..start + span.len as usize)
            .unwrap_or_default()
    }

    /// Appends the cells, and the bytes that they refer to. Their spans count from where `data` has ended.
    pub(crate) fn copy_to(&self, cells: &mut Vec<Cell>, data: &mut Vec<u8>) {
        let start = data.len();
        for mut cell in self.cells.iter().copied() {
            if let Cell::Text(span)
            | Cell::Blob(span)
            | Cell::TimeText(span)
            | Cell::Uuid(span)
            | Cell::Decimal(span)
            | Cell::Json(span) = &mut cell
            {
                // No row is longer than a span, with its 32 bits, can address.
                let at = (data.len() - start) as u32;
                data.extend_from_slice(self.span(*span));
                span.start = at;
            }
            cells.push(cell);
        }
    }

    /// Returns the bytes of a text or a blob as they were sent.
    #[inline]
    fn bytes(&self, index: usize) -> Option<&'a [u8]> {
        match *self.cells.get(index)? {
            Cell::Text(span)
            | Cell::Blob(span)
            | Cell::TimeText(span)
            | Cell::Uuid(span)
            | Cell::Decimal(span)
            | Cell::Json(span) => Some(self.span(span)),
            _ => None,
        }
    }

    #[inline]
    fn text(&self, span: Span) -> Result<&'a str> {
        from_utf8(self.span(span)).map_err(not_utf8)
    }

    fn value_at(&self, index: usize) -> Result<ValueRef<'a>> {
        Ok(match self.cells.get(index) {
            None | Some(Cell::Null) => ValueRef::Null,
            Some(Cell::Bool(value)) => ValueRef::Bool(*value),
            Some(Cell::Int(value)) => ValueRef::Int(*value),
            Some(Cell::Float(value)) => ValueRef::Float(*value),
            Some(Cell::UnixTime(seconds)) => {
                time::from_unix(*seconds).map_or(ValueRef::Int(*seconds), ValueRef::Timestamp)
            }
            Some(Cell::Text(span)) => ValueRef::Text(self.text(*span)?),
            Some(Cell::Blob(span)) => ValueRef::Blob(self.span(*span)),
            Some(Cell::TimeText(span)) => {
                let text = self.text(*span)?;
                time::parse_timestamp(text).map_or(ValueRef::Text(text), ValueRef::Timestamp)
            }
            Some(Cell::Timestamp(micros)) => {
                ValueRef::Timestamp(time::from_unix_micros(*micros).ok_or_else(out_of_range)?)
            }
            Some(Cell::Date(days)) => {
                ValueRef::Date(time::from_unix_days(*days).ok_or_else(out_of_range)?)
            }
            Some(Cell::Uuid(span)) => ValueRef::Uuid(
                Uuid::from_slice(self.span(*span))
                    .map_err(|error| conversion_error(error.to_string()).with_source(error))?,
            ),
            Some(Cell::Decimal(span)) => ValueRef::Decimal(self.text(*span)?),
            Some(Cell::Json(span)) => ValueRef::Json(self.text(*span)?),
        })
    }
}

#[cold]
fn not_utf8(error: std::str::Utf8Error) -> Error {
    conversion_error(format!(
        "the text is not UTF-8 at byte {}; read the column as bytes, or store it as a blob",
        error.valid_up_to()
    ))
    .with_source(error)
}

/// Returns the error of a year beyond 262,000, which PostgreSQL can represent.
#[cold]
fn out_of_range() -> Error {
    conversion_error("the year is out of range; cast the value to text in the statement")
}

impl std::fmt::Debug for Row<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut map = f.debug_map();
        for (index, name) in self.columns.names().enumerate() {
            match self.value_at(index) {
                Ok(value) => map.entry(&name, &value),
                Err(error) => map.entry(&name, &error.message()),
            };
        }
        map.finish()
    }
}
