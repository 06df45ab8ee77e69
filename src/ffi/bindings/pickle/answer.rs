//! Writes the result of a statement as a pickle, into memory of the caller.

pub(super) mod postgres;
mod real;

use std::sync::Arc;

use chrono::{DateTime, Datelike, FixedOffset, NaiveDate, NaiveDateTime, Timelike};

use crate::error::{Error, ErrorKind, Result};
use crate::ffi::bindings::pickle::answer::postgres::Reading;
use crate::ffi::status::{Failure, FfiResult};
use crate::ffi::value::{quorate_type, value_or_bytes};
use crate::ffi::view::is_ascii;
use crate::pool::driver::ExecResult;
use crate::postgres::settings::is_utc;
use crate::value::ValueRef;
use crate::value::row::{Cell, Columns, Row};

// Opcodes (Lib/pickle.py).
const PROTO: [u8; 2] = [0x80, 4];
const STOP: u8 = b'.';
const POP: u8 = b'0';
const MARK: u8 = b'(';
const EMPTY_TUPLE: u8 = b')';
const TUPLE: u8 = b't';
const TUPLE1: u8 = 0x85;
const TUPLE2: u8 = 0x86;
const TUPLE3: u8 = 0x87;
const EMPTY_LIST: u8 = b']';
const APPENDS: u8 = b'e';
const NONE: u8 = b'N';
const TRUE: u8 = 0x88;
const FALSE: u8 = 0x89;
/// Integers: one unsigned byte, two unsigned bytes, four signed bytes, or as many bytes as the next
/// byte says.
const BININT1: u8 = b'K';
const BININT2: u8 = b'M';
const BININT: u8 = b'J';
const LONG1: u8 = 0x8a;
const BINFLOAT: u8 = b'G';
/// Texts and bytes, with a length of one, four or eight bytes.
const TEXT: [u8; 3] = [0x8c, b'X', 0x8d];
const BYTES: [u8; 3] = [b'C', b'B', 0x8e];
const REDUCE: u8 = b'R';
const STACK_GLOBAL: u8 = 0x93;
const MEMOIZE: u8 = 0x94;
const BINPUT: u8 = b'q';
const BINGET: u8 = b'h';

/// A class or a function that makes a value.
#[derive(Debug, Clone, Copy)]
enum Class {
    Datetime,
    Date,
    Timezone,
    /// Not a class, but the object for the time zone UTC.
    Utc,
    Timedelta,
    Uuid,
    Decimal,
    /// The function that parses a JSON document.
    Json,
    /// Makes the bytes of a text that is not UTF-8, which a reader can thus tell from a blob.
    Bytes,
    Time,
    /// The time zone of the session, and its method `fromutc`.
    Zone,
    FromUtc,
    /// Makes a time in that zone near the first or the last year of Python.
    FarTime,
    /// The steps that make a UUID, and the value of its `is_safe`.
    EmptyUuid,
    SetUuidNumber,
    SetUuidSafety,
    UnknownSafety,
}

/// The module and the name of each [`Class`].
const NAMES: [(&str, &str); 17] = [
    ("datetime", "datetime"),
    ("datetime", "date"),
    ("datetime", "timezone"),
    ("datetime", "timezone.utc"),
    ("datetime", "timedelta"),
    ("uuid", "UUID"),
    ("decimal", "Decimal"),
    ("json", "loads"),
    ("builtins", "bytes"),
    ("datetime", "time"),
    ("quorate._zones", "zone_of"),
    ("quorate._zones", "from_utc"),
    ("quorate._zones", "far_time"),
    ("quorate._decode", "empty_uuid"),
    ("uuid", "UUID.int.__set__"),
    ("uuid", "UUID.is_safe.__set__"),
    ("uuid", "SafeUUID"),
];

/// PostgreSQL's number for the type `numeric[]`, in its `pg_type`.
const NUMERIC_ARRAY: u32 = 1231;

/// The number of bytes reserved for the part after the rows.
pub(super) const END_SIZE: usize = 64;
/// The size in bytes of the smallest buffer that a caller may pass.
const MIN_SIZE: usize = 256;

/// A pickle that is being written.
pub(in crate::ffi) struct Pickle<'b> {
    out: Output<'b>,
    /// A bit for each class that was named so far. Its number is also its place in the pickle's memo.
    known: u32,
    /// Those of all columns, unless all are usual.
    readings: Vec<Reading>,
    /// The time zone of the session, if those need it and it is not UTC.
    zone: Option<Arc<String>>,
    rows: usize,
    /// The size of the buffer that the first row needs, if it did not fit into this one; else 0.
    needed: usize,
}

impl<'b> Pickle<'b> {
    pub(in crate::ffi) fn new(buffer: &'b mut [u8]) -> FfiResult<Self> {
        if buffer.len() < MIN_SIZE {
            return Err(too_small(buffer.len()));
        }
        Ok(Pickle {
            out: Output { buffer, end: 0 },
            known: 0,
            readings: Vec::new(),
            zone: None,
            rows: 0,
            needed: 0,
        })
    }

    /// Returns the number of rows written.
    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    /// Writes the part before the rows. If the columns do not fit, no row will fit either.
    pub(in crate::ffi) fn begin(&mut self, columns: &Columns) {
        self.readings = Reading::all(columns);
        let is_needed = |zone: &&Arc<String>| !self.readings.is_empty() && !is_utc(zone.as_bytes());
        self.zone = columns.session_zone().filter(is_needed).cloned();
        self.out.put(PROTO);
        self.out.put([MARK]);
        let start = self.out.end;
        self.out.put([BYTES[1]]);
        self.out.columns(columns);
        if self.out.end + END_SIZE > self.out.buffer.len() {
            self.needed = 2 * self.out.end + END_SIZE;
            self.out.end = start;
            self.out.put([BYTES[0], 0]);
        }
        self.out.put([EMPTY_LIST, MARK]);
    }

    /// Writes a row. Returns false if it does not fit.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`]: one of the values cannot be converted.
    #[inline]
    pub(in crate::ffi) fn row(&mut self, row: &Row<'_>) -> Result<bool> {
        let (start, known) = (self.out.end, self.known);
        if self.needed > 0 {
            return Ok(false);
        }
        let width = row.len();
        if width > 3 {
            self.out.put([MARK]);
        }
        for column in 0..width {
            let written = match self.readings.get(column).copied() {
                None | Some(Reading::Usual) if self.plain(row, column) => continue,
                None | Some(Reading::Usual) => self.other(row, column),
                Some(reading) => self.of_postgres(reading, row, column),
            };
            if let Err(error) = written {
                (self.out.end, self.known) = (start, known);
                return Err(error);
            }
        }
        self.out.put([match width {
            0 => EMPTY_TUPLE,
            1 => TUPLE1,
            2 => TUPLE2,
            3 => TUPLE3,
            _ => TUPLE,
        }]);
        if self.out.end + END_SIZE > self.out.buffer.len() {
            if self.rows == 0 {
                self.needed = self.out.end + END_SIZE;
            }
            (self.out.end, self.known) = (start, known);
            return Ok(false);
        }
        self.rows += 1;
        Ok(true)
    }

    /// Writes the part after the rows.
    pub(in crate::ffi) fn end(mut self, done: bool, result: ExecResult) {
        self.out.put([APPENDS, if done { TRUE } else { FALSE }]);
        self.out.integer(self.needed as i64);
        let affected = i64::try_from(result.rows_affected);
        self.out.integer(affected.unwrap_or(i64::MAX));
        self.out.integer(result.last_insert_id);
        self.out.put([TUPLE, STOP]);
    }

    /// Writes a value, if it needs no conversion. Returns false if it needs one.
    #[inline(always)]
    fn plain(&mut self, row: &Row<'_>, column: usize) -> bool {
        match row.cell(column) {
            Some(Cell::Null) => self.out.put([NONE]),
            Some(Cell::Int(integer)) => self.out.integer(integer),
            Some(Cell::Float(real)) => self.out.real(real),
            Some(Cell::Text(span)) => {
                let text = row.span(span);
                if !is_ascii(text) {
                    return false;
                }
                self.out.sized(TEXT, text);
            }
            _ => return false,
        }
        true
    }

    #[inline(never)]
    fn other(&mut self, row: &Row<'_>, column: usize) -> Result<()> {
        match value_or_bytes(row, column)? {
            ValueRef::Null => self.out.put([NONE]),
            ValueRef::Bool(truth) => self.out.put([if truth { TRUE } else { FALSE }]),
            ValueRef::Int(integer) => self.out.integer(integer),
            ValueRef::Float(real) => self.out.real(real),
            ValueRef::Text(text) | ValueRef::Typed(_, text) => {
                self.out.sized(TEXT, text.as_bytes())
            }
            ValueRef::Blob(bytes) if matches!(row.cell(column), Some(Cell::Text(_))) => {
                self.class(Class::Bytes);
                self.out.sized(BYTES, bytes);
                self.out.put([TUPLE1, REDUCE]);
            }
            ValueRef::Blob(bytes) => self.out.sized(BYTES, bytes),
            ValueRef::Timestamp(time) if is_day(row, column) => self.date(time.date_naive()),
            ValueRef::Timestamp(time) => {
                self.timestamp(time, row.columns().has_time_zone(column) != Some(false));
            }
            ValueRef::Date(date) => self.date(date),
            ValueRef::Uuid(uuid) => {
                let mut digits = [0; 32];
                let digits = uuid.simple().encode_lower(&mut digits);
                self.call_class(Class::Uuid, digits);
            }
            ValueRef::Decimal(text) => self.call_class(Class::Decimal, text),
            // Python's JSON would read the numbers as floats, and lose digits.
            ValueRef::Json(text)
                if row.columns().base_type_number(column) == Some(NUMERIC_ARRAY) =>
            {
                self.out.sized(TEXT, text.as_bytes());
            }
            ValueRef::Json(text) => self.call_class(Class::Json, text),
        }
        Ok(())
    }

    /// Writes a call of a class or a function with a string as its argument.
    fn call_class(&mut self, class: Class, text: &str) {
        self.class(class);
        self.out.sized(TEXT, text.as_bytes());
        self.out.put([TUPLE1, REDUCE]);
    }

    /// Writes a class: its names at first, and later its place in the memo.
    fn class(&mut self, class: Class) {
        let place = class as u8;
        if self.known & (1 << place) != 0 {
            return self.out.put([BINGET, place]);
        }
        self.known |= 1 << place;
        let (module, name) = NAMES[usize::from(place)];
        self.out.sized(TEXT, module.as_bytes());
        self.out.sized(TEXT, name.as_bytes());
        self.out.put([STACK_GLOBAL]);
        self.make_constant(class);
        self.out.put([BINPUT, place]);
    }

    fn date(&mut self, date: NaiveDate) {
        self.class(Class::Date);
        let (month, day) = (date.month() as u8, date.day() as u8);
        match python_year(date) {
            // As `date.__reduce__` writes it.
            Some([high, low]) => {
                self.out.put([BYTES[0], 4, high, low, month, day]);
                self.out.put([TUPLE1, REDUCE]);
            }
            // The class rejects such a year.
            None => {
                self.out.integer(date.year().into());
                self.out.put([BININT1, month, BININT1, day, TUPLE3, REDUCE]);
            }
        }
    }

    /// Writes the class `datetime` and its first argument, for a year that it has.
    fn clock_time(&mut self, local: NaiveDateTime) {
        self.class(Class::Datetime);
        let [high, low] = python_year(local.date()).unwrap_or_default();
        // chrono counts a leap second as nanoseconds beyond a second.
        let micros = (local.nanosecond() / 1000).min(999_999);
        let [_, a, b, c] = micros.to_be_bytes();
        let (month, day) = (local.month() as u8, local.day() as u8);
        let (hour, minute, second) = (
            local.hour() as u8,
            local.minute() as u8,
            local.second() as u8,
        );
        // As `datetime.__reduce__` writes it.
        self.out.put([
            BYTES[0], 10, high, low, month, day, hour, minute, second, a, b, c,
        ]);
    }

    fn timestamp(&mut self, time: DateTime<FixedOffset>, has_zone: bool) {
        let local = time.naive_local();
        if python_year(local.date()).is_none() {
            // If Python rejects the day, it also rejects a time on that day.
            return self.date(local.date());
        }
        self.clock_time(local);
        if !has_zone {
            self.out.put([TUPLE1, REDUCE]);
            return;
        }
        match time.offset().local_minus_utc() {
            0 => self.class(Class::Utc),
            offset => {
                self.class(Class::Timezone);
                self.class(Class::Timedelta);
                self.out.put([BININT1, 0]);
                self.out.integer(offset.into());
                self.out.put([TUPLE2, REDUCE, TUPLE1, REDUCE]);
            }
        }
        self.out.put([TUPLE2, REDUCE]);
    }
}

/// Reports whether dqlite stores a date alone, in a column of dates. A stock server does not tell which of the types of times a
/// column has.
fn is_day(row: &Row<'_>, column: usize) -> bool {
    let is_date = |name: &str| name.eq_ignore_ascii_case("date");
    matches!(row.cell(column), Some(Cell::TimeText(span)) if span.len as usize == "2024-03-01".len())
        && row.columns().declared_type(column).is_none_or(is_date)
}

/// Returns the year in two bytes, if Python supports it.
fn python_year(date: NaiveDate) -> Option<[u8; 2]> {
    let year = u16::try_from(date.year()).ok()?;
    (1..=9999).contains(&year).then_some(year.to_be_bytes())
}

#[cold]
fn too_small(len: usize) -> Failure {
    Failure::from(Error::new(
        ErrorKind::Misuse,
        format!("the buffer has {len} bytes; it needs at least {MIN_SIZE}"),
    ))
}

/// A buffer that is written while there is room. Bytes that do not fit are dropped, but counted.
pub(super) struct Output<'b> {
    pub(super) buffer: &'b mut [u8],
    pub(super) end: usize,
}

impl Output<'_> {
    /// Writes the pickle of the columns, behind its length.
    pub(super) fn columns(&mut self, columns: &Columns) {
        let start = self.end;
        self.put([0; 4]);
        self.put(PROTO);
        self.put([EMPTY_LIST, MARK]);
        for (index, name) in columns.names().enumerate() {
            self.sized(TEXT, name.as_bytes());
            let kind = quorate_type::of_column(columns.value_type(index)) as i32;
            self.integer(kind.into());
            let number = columns.base_type_number(index).unwrap_or_default();
            self.integer(number.into());
            self.put([TUPLE3]);
        }
        if columns.declared_type(0).is_some() {
            self.put([MARK]);
            for declared in (0..columns.len()).filter_map(|index| columns.declared_type(index)) {
                self.sized(TEXT, declared.as_bytes());
            }
            self.put([TUPLE, MEMOIZE, POP]);
        }
        if let Some(zone) = columns.session_zone() {
            self.sized(TEXT, zone.as_bytes());
            self.put([BINPUT, 1, POP]);
        }
        self.put([APPENDS, STOP]);
        // No message of a server has a text that is too long for this.
        self.set_length(start, (self.end - start - 4) as u32);
    }

    pub(super) fn set_length(&mut self, at: usize, length: u32) {
        if let Some(place) = self.buffer.get_mut(at..at + 4) {
            place.copy_from_slice(&length.to_le_bytes());
        }
    }

    #[inline(always)]
    pub(super) fn put<const N: usize>(&mut self, bytes: [u8; N]) {
        let start = self.end;
        self.end = start.saturating_add(N);
        if let Some(room) = self.buffer.get_mut(start..self.end) {
            room.copy_from_slice(&bytes);
        }
    }

    #[inline(always)]
    fn integer(&mut self, integer: i64) {
        if let Ok(byte) = u8::try_from(integer) {
            self.put([BININT1, byte]);
        } else if let Ok(short) = u16::try_from(integer) {
            let [a, b] = short.to_le_bytes();
            self.put([BININT2, a, b]);
        } else if let Ok(long) = i32::try_from(integer) {
            let [a, b, c, d] = long.to_le_bytes();
            self.put([BININT, a, b, c, d]);
        } else {
            self.put([LONG1, 8]);
            self.put(integer.to_le_bytes());
        }
    }

    #[inline(always)]
    fn real(&mut self, real: f64) {
        let [a, b, c, d, e, f, g, h] = real.to_be_bytes();
        self.put([BINFLOAT, a, b, c, d, e, f, g, h]);
    }

    /// Writes a string or bytes, after the opcode for their length.
    #[inline(always)]
    fn sized(&mut self, [short, long, huge]: [u8; 3], bytes: &[u8]) {
        if let Ok(len) = u8::try_from(bytes.len()) {
            self.put([short, len]);
        } else if let Ok(len) = u32::try_from(bytes.len()) {
            let [a, b, c, d] = len.to_le_bytes();
            self.put([long, a, b, c, d]);
        } else {
            self.put([huge]);
            self.put((bytes.len() as u64).to_le_bytes());
        }
        self.bytes(bytes);
    }

    #[inline(always)]
    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        let start = self.end;
        self.end = start.saturating_add(bytes.len());
        if let Some(room) = self.buffer.get_mut(start..self.end) {
            room.copy_from_slice(bytes);
        }
    }
}
