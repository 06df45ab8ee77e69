//! The parameters of a statement, as a client sends them (dqlite, `src/tuple.h`, `src/bind.c`).
//!
//! They are a tuple: the number of values (one byte in schema 0, four in schema 1), one type byte for each value, padding
//! to a whole word, and the values. Without values, nothing is written: a server takes an exhausted body for an empty
//! tuple, and go-dqlite sends one in this way.

use chrono::{DateTime, Datelike, FixedOffset, NaiveDate};
use uuid::Uuid;

use crate::dqlite::wire::error::{Place, Problem, WireError};
use crate::dqlite::wire::extensions::TYPE_SIZED_TEXT;
use crate::dqlite::wire::frame::Writer;
use crate::dqlite::wire::{
    PARAMS_SCHEMA_U8, PARAMS_SCHEMA_U32, TYPE_BLOB, TYPE_BOOL, TYPE_FLOAT, TYPE_INT, TYPE_ISO_8601,
    TYPE_NULL, TYPE_TEXT,
};
use crate::value::ValueRef;
use crate::value::time::{push_clock, with_whole_minutes};

/// What becomes of a text with a NUL. Only the native protocol has a type for it.
#[derive(Clone, Copy)]
pub(crate) enum Nuls {
    Refused,
    Sent,
}

/// What becomes of the offset of a timestamp.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Offsets {
    /// The same instant is sent in UTC, so that the order of the texts is that of the times. A `+` sorts before the point and the
    /// digits of a fraction.
    Utc,
    /// As in go-dqlite.
    Kept,
}

impl Offsets {
    /// Returns a value as it is sent.
    #[inline]
    pub(crate) fn apply(self, value: ValueRef<'_>) -> ValueRef<'_> {
        match (self, value) {
            (Offsets::Utc, ValueRef::Timestamp(time)) => {
                ValueRef::Timestamp(time.to_utc().fixed_offset())
            }
            _ => value,
        }
    }
}

/// Returns the schema for `count` parameters: the oldest one that can count them.
pub(crate) fn params_schema(count: usize) -> u8 {
    if count <= usize::from(u8::MAX) {
        PARAMS_SCHEMA_U8
    } else {
        PARAMS_SCHEMA_U32
    }
}

/// Writes a tuple in the layout of `schema`.
///
/// # Errors
/// More parameters than the schema can count, a text with a NUL inside, a year outside 0 to 9999.
pub(super) fn encode_params(
    writer: &mut Writer<'_>,
    schema: u8,
    params: &[ValueRef<'_>],
    nuls: Nuls,
    offsets: Offsets,
) -> Result<(), WireError> {
    let sized = |param| match (nuls, param) {
        (Nuls::Sent, &ValueRef::Text(text)) if text.contains('\0') => Some(text),
        _ => None,
    };
    if params.is_empty() {
        return Ok(());
    }
    let count = params.len();
    let limit = match schema {
        PARAMS_SCHEMA_U8 => u64::from(u8::MAX),
        PARAMS_SCHEMA_U32 => u64::from(u32::MAX),
        _ => return Err(writer.error(Place::Field("schema"), Problem::UnknownSchema(schema))),
    };
    if count as u64 > limit {
        let problem = Problem::TooManyParams { count, limit };
        return Err(writer.error(Place::Field("parameters"), problem));
    }
    match schema {
        PARAMS_SCHEMA_U8 => writer.u8(count as u8),
        _ => writer.u32(count as u32),
    }
    for param in params {
        writer.u8(sized(param).map_or(type_code(param), |_| TYPE_SIZED_TEXT));
    }
    writer.align();
    for (index, param) in params.iter().enumerate() {
        let place = Place::Item {
            field: "parameter",
            index,
        };
        match sized(param) {
            Some(text) => writer.blob(text.as_bytes()),
            None => encode_value(writer, place, &offsets.apply(*param))?,
        }
    }
    Ok(())
}

/// Returns the type code of a value. A value without a type of its own is sent as text.
pub(super) fn type_code(value: &ValueRef<'_>) -> u8 {
    match value {
        ValueRef::Null => TYPE_NULL,
        ValueRef::Bool(_) => TYPE_BOOL,
        ValueRef::Int(_) => TYPE_INT,
        ValueRef::Float(_) => TYPE_FLOAT,
        ValueRef::Text(_)
        | ValueRef::Uuid(_)
        | ValueRef::Decimal(_)
        | ValueRef::Json(_)
        | ValueRef::Typed(..) => TYPE_TEXT,
        ValueRef::Blob(_) => TYPE_BLOB,
        ValueRef::Timestamp(_) | ValueRef::Date(_) => TYPE_ISO_8601,
    }
}

/// Writes one value without its type.
pub(super) fn encode_value(
    writer: &mut Writer<'_>,
    place: Place,
    value: &ValueRef<'_>,
) -> Result<(), WireError> {
    match value {
        ValueRef::Null => writer.u64(0),
        ValueRef::Bool(value) => writer.u64(u64::from(*value)),
        ValueRef::Int(value) => writer.u64(value.cast_unsigned()),
        ValueRef::Float(value) => writer.u64(value.to_bits()),
        ValueRef::Text(text)
        | ValueRef::Decimal(text)
        | ValueRef::Json(text)
        | ValueRef::Typed(_, text) => {
            writer.text(place, text)?;
        }
        ValueRef::Blob(bytes) => writer.blob(bytes),
        ValueRef::Timestamp(time) => {
            let text = timestamp_text(time).map_err(|problem| writer.error(place, problem))?;
            writer.text(place, &text)?;
        }
        ValueRef::Date(date) => {
            let text = date_text(*date).map_err(|problem| writer.error(place, problem))?;
            writer.text(place, &text)?;
        }
        ValueRef::Uuid(uuid) => {
            let mut buffer = Uuid::encode_buffer();
            writer.text(place, uuid.hyphenated().encode_lower(&mut buffer))?;
        }
    }
    Ok(())
}

/// Formats a timestamp as `YYYY-MM-DD HH:MM:SS±HH:MM`, with as many digits of a fraction as needed, like
/// go-dqlite.
///
/// An offset with seconds, which only historical times have, is cut to minutes. The text still means the same
/// instant.
pub(crate) fn timestamp_text(time: &DateTime<FixedOffset>) -> Result<String, Problem> {
    let time = with_whole_minutes(*time);
    let mut text = date_text(time.date_naive())?;
    push_clock(&mut text, &time);
    Ok(text)
}

/// Formats a date as `YYYY-MM-DD`.
fn date_text(date: NaiveDate) -> Result<String, Problem> {
    match date.year() {
        year @ 0..=9999 => Ok(format!("{year:04}-{:02}-{:02}", date.month(), date.day())),
        year => Err(Problem::Year(year)),
    }
}
#[cfg(test)]
mod tests {
    use super::*;
    use crate::dqlite::wire::error::Message;
    use crate::dqlite::wire::frame::{Header, frame};
    use crate::dqlite::wire::testing::words;

    fn body(schema: u8, params: &[ValueRef<'_>]) -> Result<Vec<u8>, WireError> {
        let mut out = Vec::new();
        frame(Message::Request(5), schema, &mut out, |writer| {
            writer.u64(0);
            encode_params(writer, schema, params, Nuls::Refused, Offsets::Kept)
        })?;
        Ok(out.split_off(Header::SIZE + 8))
    }

    fn time(text: &str) -> ValueRef<'static> {
        ValueRef::Timestamp(DateTime::parse_from_rfc3339(text).unwrap())
    }

    fn time_text(text: &str) -> String {
        let body = body(0, &[time(text)]).unwrap();
        assert_eq!(body[..8], *b"\x01\x0a\0\0\0\0\0\0");
        String::from_utf8(body[8..].to_vec())
            .unwrap()
            .trim_end_matches('\0')
            .into()
    }

    #[test]
    fn no_parameters_are_no_bytes() {
        assert_eq!(body(0, &[]), Ok(vec![]));
        assert_eq!(body(1, &[]), Ok(vec![]));
    }

    #[test]
    fn every_type_has_its_code_and_layout() {
        let uuid = Uuid::from_u128(0x0011_2233_4455_6677_8899_AABB_CCDD_EEFF);
        let date = NaiveDate::from_ymd_opt(2024, 2, 29).unwrap();
        let params = [
            ValueRef::Null,
            ValueRef::Bool(true),
            ValueRef::Int(-2),
            ValueRef::Float(1.5),
            ValueRef::Text("1234567"),
            ValueRef::Blob(b"\0\x01"),
            ValueRef::Date(date),
            ValueRef::Uuid(uuid),
            ValueRef::Decimal("1.10"),
            ValueRef::Json("{}"),
            ValueRef::Text(""),
            ValueRef::Text("12345678"),
        ];
        assert_eq!(
            body(0, &params).unwrap(),
            words(&[
                b"\x0c\x05\x0b\x01\x02\x03\x04\x0a",
                b"\x03\x03\x03\x03\x03\0\0\0",
                b"\0\0\0\0\0\0\0\0",
                b"\x01\0\0\0\0\0\0\0",
                b"\xfe\xff\xff\xff\xff\xff\xff\xff",
                b"\0\0\0\0\0\0\xf8\x3f",
                b"1234567\0",
                b"\x02\0\0\0\0\0\0\0",
                b"\0\x01\0\0\0\0\0\0",
                b"2024-02-",
                b"29\0\0\0\0\0\0",
                b"00112233",
                b"-4455-66",
                b"77-8899-",
                b"aabbccdd",
                b"eeff\0\0\0\0",
                b"1.10\0\0\0\0",
                b"{}\0\0\0\0\0\0",
                b"\0\0\0\0\0\0\0\0",
                b"12345678",
                b"\0\0\0\0\0\0\0\0",
            ])
        );
    }

    #[test]
    fn schema_1_counts_in_four_bytes() {
        let params = [ValueRef::Int(1), ValueRef::Null, ValueRef::Bool(false)];
        assert_eq!(
            body(1, &params).unwrap(),
            words(&[
                b"\x03\0\0\0\x01\x05\x0b\0",
                b"\x01\0\0\0\0\0\0\0",
                b"\0\0\0\0\0\0\0\0",
                b"\0\0\0\0\0\0\0\0",
            ])
        );
    }

    #[test]
    fn the_schema_follows_from_the_count() {
        assert_eq!([0, 255, 256].map(params_schema), [0, 0, 1]);
        let params = [ValueRef::Null; 256];
        assert_eq!(body(0, &params[..255]).unwrap().len(), 256 + 255 * 8);
        assert_eq!(body(1, &params).unwrap().len(), 264 + 256 * 8);
        assert_eq!(
            body(0, &params).unwrap_err().to_string(),
            "request EXEC: parameters are 256, more than the 255 that can be sent"
        );
        assert_eq!(
            body(2, &params).unwrap_err().to_string(),
            "request EXEC: schema is 2, which is not known"
        );
    }

    #[test]
    fn timestamps_are_written_with_the_fraction_they_need() {
        let cases = [
            ("2024-05-06T07:08:09Z", "2024-05-06 07:08:09+00:00"),
            ("2024-05-06T07:08:09.5+02:00", "2024-05-06 07:08:09.5+02:00"),
            (
                "2024-05-06T07:08:09.000000001-03:30",
                "2024-05-06 07:08:09.000000001-03:30",
            ),
            (
                "0001-01-01T00:00:00.100-00:30",
                "0001-01-01 00:00:00.1-00:30",
            ),
            ("2016-12-31T23:59:60.25Z", "2016-12-31 23:59:60.25+00:00"),
        ];
        for (given, written) in cases {
            assert_eq!(time_text(given), written);
        }
    }

    #[test]
    fn an_offset_with_seconds_keeps_its_instant() {
        let amsterdam = FixedOffset::east_opt(19 * 60 + 32).unwrap();
        let time = DateTime::parse_from_rfc3339("1930-01-01T00:00:00Z")
            .unwrap()
            .with_timezone(&amsterdam);
        assert_eq!(timestamp_text(&time).unwrap(), "1930-01-01 00:19:00+00:19");
    }

    #[test]
    fn a_value_that_cannot_be_sent_names_its_parameter() {
        let nul = [ValueRef::Int(1), ValueRef::Json("a\0b")];
        assert_eq!(
            body(0, &nul).unwrap_err().to_string(),
            "request EXEC: parameter 2 has a NUL after 1 bytes, where the server would truncate the \
             string; a blob can carry it"
        );
        let date = ValueRef::Date(NaiveDate::from_ymd_opt(10_000, 1, 1).unwrap());
        assert_eq!(
            body(0, &[date]).unwrap_err().to_string(),
            "request EXEC: parameter 1 is in the year 10000; its text can carry the years 0 to 9999"
        );
    }
}
