//! Writes the values of PostgreSQL as psycopg returns them, where that differs from what their cells say.

use chrono::{DateTime, Datelike, FixedOffset, NaiveDate, NaiveTime, Timelike};
use postgres_types::{Kind, Type};

use crate::error::Result;
use crate::ffi::bindings::pickle::answer::real::as_printed;
use crate::ffi::bindings::pickle::answer::{
    APPENDS, BINGET, BINPUT, BYTES, Class, EMPTY_LIST, EMPTY_TUPLE, FALSE, LONG1, MARK, NAMES,
    NONE, POP, Pickle, REDUCE, TEXT, TRUE, TUPLE, TUPLE1, TUPLE2, TUPLE3,
};
use crate::ffi::value::value_or_bytes;
use crate::postgres::value::text::blob;
use crate::value::ValueRef;
use crate::value::row::{Columns, Row};

/// The place in the memo of the UUID that is being filled in.
const NEW_UUID: u8 = NAMES.len() as u8;

/// The Python type of a value, or of the elements of an array.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scalar {
    /// A boolean, an integer or a string.
    Plain,
    Float,
    Real,
    Decimal,
    Bytes,
    Uuid,
    Date,
    Timestamp,
    ZonedTimestamp,
    Time,
    Interval,
}

/// How the values of a column are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reading {
    /// As for any database.
    Usual,
    One(Scalar),
    Array(Scalar),
    Void,
}

impl Scalar {
    fn of(kind: &Type) -> Scalar {
        match *kind {
            Type::FLOAT8 => Scalar::Float,
            Type::FLOAT4 => Scalar::Real,
            Type::NUMERIC => Scalar::Decimal,
            Type::BYTEA => Scalar::Bytes,
            Type::UUID => Scalar::Uuid,
            Type::DATE => Scalar::Date,
            Type::TIMESTAMP => Scalar::Timestamp,
            Type::TIMESTAMPTZ => Scalar::ZonedTimestamp,
            Type::TIME => Scalar::Time,
            Type::INTERVAL => Scalar::Interval,
            _ => Scalar::Plain,
        }
    }
}

impl Reading {
    fn of(columns: &Columns, index: usize) -> Reading {
        let Some(kind) = columns.base_type_number(index).and_then(Type::from_oid) else {
            return Reading::Usual;
        };
        match (&kind, kind.kind()) {
            (&Type::VOID, _) => Reading::Void,
            (&Type::JSON_ARRAY | &Type::JSONB_ARRAY, _) => Reading::Usual,
            (_, Kind::Array(element)) => Reading::Array(Scalar::of(element)),
            (
                &Type::FLOAT4 | &Type::UUID | &Type::TIMESTAMPTZ | &Type::TIME | &Type::INTERVAL,
                _,
            ) => Reading::One(Scalar::of(&kind)),
            _ => Reading::Usual,
        }
    }

    /// Returns that of each column, or none if all are usual.
    pub(super) fn all(columns: &Columns) -> Vec<Reading> {
        match are_usual(columns) {
            true => Vec::new(),
            false => Vec::from_iter((0..columns.len()).map(|index| Reading::of(columns, index))),
        }
    }
}

/// Reports whether the cells of these columns say all about their values.
#[inline]
pub(in crate::ffi::bindings::pickle) fn are_usual(columns: &Columns) -> bool {
    columns.session_zone().is_none()
        || (0..columns.len()).all(|index| Reading::of(columns, index) == Reading::Usual)
}

impl Pickle<'_> {
    #[inline(never)]
    pub(super) fn of_postgres(
        &mut self,
        reading: Reading,
        row: &Row<'_>,
        column: usize,
    ) -> Result<()> {
        match (reading, value_or_bytes(row, column)?) {
            (Reading::Void, _) => self.out.sized(TEXT, b""),
            (Reading::Array(scalar), ValueRef::Json(json)) => self.array(scalar, json),
            (Reading::One(scalar), ValueRef::Text(text)) => self.of_text(scalar, text),
            (_, ValueRef::Float(real)) => self.out.real(as_printed(real as f32)),
            (_, ValueRef::Uuid(uuid)) => self.uuid(uuid.as_u128()),
            (_, ValueRef::Timestamp(time)) => self.in_session_zone(time),
            _ => return self.other(row, column),
        }
        Ok(())
    }

    /// Writes the JSON that the session has made of an array, which has no objects.
    fn array(&mut self, scalar: Scalar, mut json: &str) {
        while let Some(first) = json.bytes().next() {
            let mut len = 1;
            match first {
                b'[' => self.out.put([EMPTY_LIST, MARK]),
                b']' => self.out.put([APPENDS]),
                b',' => {}
                b'"' => {
                    let (bytes, mut has_escapes) = (json.as_bytes(), false);
                    while let Some(byte) = bytes.get(len).filter(|byte| **byte != b'"') {
                        has_escapes |= *byte == b'\\';
                        len += 1 + usize::from(*byte == b'\\');
                    }
                    len += 1;
                    let quoted = json.get(..len).unwrap_or_default();
                    match has_escapes.then(|| serde_json::from_str::<String>(quoted)) {
                        Some(Ok(text)) => self.of_text(scalar, &text),
                        _ => self.of_text(scalar, quoted.trim_matches('"')),
                    }
                }
                _ => {
                    let end = json.bytes().position(|byte| matches!(byte, b',' | b']'));
                    len = end.unwrap_or(json.len());
                    match json.get(..len).unwrap_or_default() {
                        "null" => self.out.put([NONE]),
                        "true" => self.out.put([TRUE]),
                        "false" => self.out.put([FALSE]),
                        number if scalar != Scalar::Plain => self.of_text(scalar, number),
                        number => match number.parse() {
                            Ok(integer) => self.out.integer(integer),
                            Err(_) => self.out.sized(TEXT, number.as_bytes()),
                        },
                    }
                }
            }
            json = json.get(len..).unwrap_or_default();
        }
    }

    /// Writes the value of a text, or else the text: `infinity`, or one in a style that is not the server's default.
    fn of_text(&mut self, scalar: Scalar, text: &str) {
        if self.parsed(scalar, text).is_none() {
            self.out.sized(TEXT, text.as_bytes());
        }
    }

    fn parsed(&mut self, scalar: Scalar, text: &str) -> Option<()> {
        match scalar {
            Scalar::Plain => return None,
            Scalar::Float => self.out.real(text.parse().ok()?),
            Scalar::Real => self.out.real(as_printed(text.parse::<f64>().ok()? as f32)),
            Scalar::Decimal => self.call_class(Class::Decimal, text),
            Scalar::Bytes => self.out.sized(BYTES, &blob(text.as_bytes())?),
            Scalar::Uuid => self.uuid(uuid::Uuid::try_parse(text).ok()?.as_u128()),
            Scalar::Date => self.date(day(text)?),
            Scalar::Timestamp | Scalar::ZonedTimestamp => {
                let (date, time) = text.split_once('T')?;
                let [hour, minute, second, micros] =
                    clock(time.strip_suffix("+00:00").unwrap_or(time))?;
                let time = NaiveTime::from_hms_micro_opt(hour, minute, second, micros)?;
                let time = day(date)?.and_time(time).and_utc().fixed_offset();
                match scalar {
                    Scalar::Timestamp => self.timestamp(time, false),
                    _ => self.in_session_zone(time),
                }
            }
            Scalar::Time => {
                let parts = clock(text)?;
                // The class rejects 24:00.
                self.class(Class::Time);
                self.out.put([MARK]);
                for part in parts {
                    self.out.integer(part.into());
                }
                self.out.put([TUPLE, REDUCE]);
            }
            Scalar::Interval => {
                let parts = interval(text)?;
                self.class(Class::Timedelta);
                for part in parts {
                    self.out.integer(part);
                }
                self.out.put([TUPLE3, REDUCE]);
            }
        }
        Some(())
    }

    /// Fills in the two slots of a UUID. Its constructor is Python code, and takes several times as long.
    fn uuid(&mut self, number: u128) {
        self.class(Class::EmptyUuid);
        self.out.put([EMPTY_TUPLE, REDUCE, BINPUT, NEW_UUID]);
        self.class(Class::SetUuidNumber);
        // The last byte keeps the number from being negative.
        self.out.put([BINGET, NEW_UUID, LONG1, 17]);
        self.out.put(number.to_le_bytes());
        self.out.put([0, TUPLE2, REDUCE, POP]);
        self.class(Class::SetUuidSafety);
        self.out.put([BINGET, NEW_UUID]);
        self.class(Class::UnknownSafety);
        self.out.put([TUPLE2, REDUCE, POP]);
    }

    /// Writes a time in UTC as that of the session's zone.
    fn in_session_zone(&mut self, time: DateTime<FixedOffset>) {
        match time.year() {
            _ if self.zone.is_none() => self.timestamp(time, true),
            2..=9998 => {
                self.class(Class::FromUtc);
                self.clock_time(time.naive_utc());
                self.class(Class::Zone);
                self.out.put([TUPLE2, REDUCE, TUPLE1, REDUCE]);
            }
            // Python may have the year only in UTC, or only in the zone.
            _ => {
                self.class(Class::FarTime);
                self.class(Class::Zone);
                self.out.integer(time.timestamp());
                self.out.integer((time.nanosecond() / 1000).into());
                self.out.put([TUPLE3, REDUCE]);
            }
        }
    }

    /// Writes the call that turns the function just named into a constant, if the class is one.
    pub(super) fn make_constant(&mut self, class: Class) {
        match class {
            Class::Zone | Class::FromUtc => {
                let name = self.zone.as_ref().map_or("", |name| name.as_str());
                self.out.sized(TEXT, name.as_bytes());
            }
            Class::UnknownSafety => self.out.put([NONE]),
            _ => return,
        }
        self.out.put([TUPLE1, REDUCE]);
    }
}

/// Parses `2024-01-31`, whose year may have a sign. A year that chrono lacks becomes its last one, which Python lacks too.
fn day(text: &str) -> Option<NaiveDate> {
    let (year, rest) = text.split_at_checked(text.len().checked_sub("-01-31".len())?)?;
    let (month, day) = rest.strip_prefix('-')?.split_once('-')?;
    let date = NaiveDate::from_ymd_opt(year.parse().ok()?, month.parse().ok()?, day.parse().ok()?);
    Some(date.unwrap_or(NaiveDate::MAX))
}

/// Parses `10:20:30.5` into hours, minutes, seconds and microseconds.
fn clock(text: &str) -> Option<[u32; 4]> {
    let (hours, rest) = text.split_once(':')?;
    let (whole, fraction) = rest.split_at_checked("20:30".len())?;
    let micros = match fraction {
        "" => 0,
        _ => {
            let digits = fraction.strip_prefix('.')?;
            digits.parse::<u32>().ok()? * 10_u32.pow(6_usize.checked_sub(digits.len())? as u32)
        }
    };
    let [hours, minutes, seconds] =
        [Some(hours), whole.get(..2), whole.get(3..)].map(|part| part?.parse().ok());
    Some([hours?, minutes?, seconds?, micros])
}

/// Parses an interval in the IntervalStyle `postgres`, such as `1 year 2 mons -3 days +04:05:06.7`, into days, seconds and
/// microseconds. A year has 365 days and a month 30, as in psycopg.
fn interval(text: &str) -> Option<[i64; 3]> {
    let (mut words, mut days) = (text.split(' '), 0);
    while let Some(word) = words.next() {
        let Some(unit) = words.next() else {
            let sign = if word.starts_with('-') { -1 } else { 1 };
            let [hours, minutes, seconds, micros] =
                clock(word.trim_start_matches(['+', '-']))?.map(i64::from);
            return Some([
                days,
                sign * (hours * 3600 + minutes * 60 + seconds),
                sign * micros,
            ]);
        };
        let length = match unit.strip_suffix('s').unwrap_or(unit) {
            "year" => 365,
            "mon" => 30,
            "day" => 1,
            _ => return None,
        };
        days += length * i64::from(word.parse::<i32>().ok()?);
    }
    Some([days, 0, 0])
}
