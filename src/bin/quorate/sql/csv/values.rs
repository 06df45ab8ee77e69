//! Converts the fields of a CSV file to values for a column. Refuses fields that could be read in two ways, because a
//! column would accept them silently.

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, Offset, Utc};
use quorate::Value;

use super::dates::{is_ambiguous, with_iso_date};
use crate::sql::catalog::Server;
use crate::sql::output::text::float;

/// The values that a column accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sql) enum Kind {
    /// Any text, which the server parses.
    Text,
    /// A text or a blob. SQLite stores a number as text.
    TextOrBlob,
    /// Any value: SQLite converts none, or only the text of a number.
    Any,
    Number,
    /// An integer of a server that refuses `1.0`, as pandas writes it in a column with missing values.
    Integer,
    /// A float of SQLite, which is the nearest one.
    Real,
    /// A number that SQLite converts to floating point if it is too large for an integer.
    SqliteNumber,
    Bool,
    /// A number: SQLite has no booleans, and a column declared BOOLEAN holds numbers.
    BoolAsNumber,
    Blob,
    /// A time that SQLite stores as text, or as a number of seconds since 1970, and parses itself.
    SqliteTime,
    /// The same for a column of days, in which a local midnight is its day.
    SqliteDate,
    /// A time that the server parses according to its own settings.
    Time,
    /// The same for a column that would drop a time of day.
    Date,
    /// A time that must be sent as a timestamp.
    Timestamp,
}

impl Kind {
    /// Returns the kind of values that a column of a declared type accepts.
    pub(in crate::sql) fn of(server: Server, declared: &str) -> Kind {
        let declared = declared.to_ascii_lowercase();
        let has = |parts: &[&str]| parts.iter().any(|part| declared.contains(part));
        match server {
            // dqlite sends a column by its declared type. For other types, the rules of affinity apply
            // (https://www.sqlite.org/datatype3.html, 3.1). By these rules, a column of a type that SQLite does not
            // know, such as JSON or UUID, accepts every value.
            Server::Dqlite => match declared.as_str() {
                "boolean" => Kind::BoolAsNumber,
                "date" => Kind::SqliteDate,
                "datetime" | "timestamp" => Kind::SqliteTime,
                // These two are integers only by the letter of the rules.
                _ if has(&["point", "interval"]) => Kind::Any,
                _ if has(&["int"]) => Kind::SqliteNumber,
                _ if has(&["char", "clob", "text"]) => Kind::TextOrBlob,
                _ if has(&["blob"]) => Kind::Blob,
                _ if has(&["real", "floa", "doub"]) => Kind::Real,
                _ if has(&["num", "dec"]) => Kind::SqliteNumber,
                _ => Kind::Any,
            },
            Server::Postgres if declared == "bytea" => Kind::Blob,
            Server::Postgres if declared == "date" => Kind::Date,
            Server::Postgres if declared.starts_with("timestamp") => Kind::Time,
            Server::Postgres if matches!(&*declared, "smallint" | "integer" | "bigint") => {
                Kind::Integer
            }
            Server::Postgres => Kind::Text,
            Server::Picodata => match declared.as_str() {
                "integer" | "unsigned" => Kind::Integer,
                "double" | "decimal" => Kind::Number,
                "boolean" => Kind::Bool,
                "datetime" => Kind::Timestamp,
                _ => Kind::Text,
            },
        }
    }

    /// Reports whether a column of a declared type accepts an empty text.
    pub(in crate::sql) fn accepts_empty_text(server: Server, declared: &str) -> bool {
        // As PostgreSQL names them.
        const OTHERS: [&str; 15] = [
            "bigint", "boolean", "cidr", "double", "inet", "integer", "interval", "json", "money",
            "numeric", "oid", "real", "smallint", "time", "uuid",
        ];
        match Kind::of(server, declared) {
            Kind::Text if server == Server::Postgres => {
                !OTHERS.iter().any(|name| declared.starts_with(name))
            }
            kind => matches!(kind, Kind::Text | Kind::TextOrBlob | Kind::Any),
        }
    }

    /// Converts a field to a value. An empty field is NULL.
    pub(in crate::sql) fn read(self, text: Option<&str>, is_quoted: bool) -> Result<Value, String> {
        let Some(text) = text else {
            return Ok(Value::Null);
        };
        let plain = text.trim();
        match self {
            Kind::Text => Ok(Value::Text(text.to_owned())),
            Kind::TextOrBlob | Kind::Any => Ok(untyped(text)
                .filter(|value| {
                    !is_quoted && (self == Kind::Any || matches!(value, Value::Blob(_)))
                })
                .unwrap_or_else(|| Value::Text(text.to_owned()))),
            Kind::Number => number(plain),
            Kind::Integer => whole_number(plain),
            Kind::Real => number(plain).map(|value| plain.parse().map_or(value, Value::Float)),
            Kind::SqliteNumber if is_changed_by_sqlite(plain) => Err(format!(
                "{plain:?} has more digits than SQLite keeps in a number: declare the column TEXT"
            )),
            Kind::SqliteNumber => whole_number(plain).or_else(|_| match plain.parse() {
                // It has lost its digits before it was printed.
                Ok(value) if f64::is_finite(value) && float(value) == plain => {
                    Ok(Value::Float(value))
                }
                _ => number(plain),
            }),
            Kind::Bool => truth(plain).map(Value::Bool),
            Kind::BoolAsNumber => match plain.parse() {
                Ok(number) => Ok(Value::Int(number)),
                Err(_) => truth(plain).map(|value| Value::Int(value.into())),
            },
            Kind::Blob => blob(plain),
            Kind::SqliteTime | Kind::SqliteDate => match plain.parse() {
                // A smaller number may be a day as spreadsheets count them, or a date without separators. A larger one
                // may be in milliseconds, or a date and time without separators.
                Ok(seconds) if plain.len() >= 9 && digits(plain) <= 10 => Ok(Value::Int(seconds)),
                _ => sqlite_time(&with_iso_date(plain), self == Kind::SqliteDate),
            },
            Kind::Timestamp => time(&with_iso_date(plain)).map(Value::Timestamp),
            Kind::Time | Kind::Date => match with_iso_date(plain) {
                text if is_ambiguous(&text) => Err(no_time(plain)),
                text if self == Kind::Date
                    && time(&text).is_ok_and(|time| time.time() != NaiveTime::MIN) =>
                {
                    Err(format!(
                        "{plain:?} has a time of day, which a date would lose: remove it, or declare the column timestamp"
                    ))
                }
                text => Ok(Value::Text(text.into_owned())),
            },
        }
    }
}

/// Returns the number or the blob that a text stands for, if the shell writes it in this way. `.export` puts a text
/// that looks like one in quotes.
pub(in crate::sql) fn untyped(text: &str) -> Option<Value> {
    if text.starts_with("x'") && text.ends_with('\'') {
        return blob(text).ok();
    }
    // "007" and "1.50" are not numbers, but names of something.
    if let Ok(value) = text.parse::<i64>() {
        return (value.to_string() == text).then_some(Value::Int(value));
    }
    let value: f64 = text.parse().ok()?;
    (value.is_finite() && float(value) == text).then_some(Value::Float(value))
}

fn number(text: &str) -> Result<Value, String> {
    if let Ok(value) = text.parse::<i64>() {
        return Ok(Value::Int(value));
    }
    // As the shell and pandas write them. No text is read as one of these by SQLite.
    match text {
        "Infinity" | "inf" | "Inf" => return Ok(Value::Float(f64::INFINITY)),
        "-Infinity" | "-inf" | "-Inf" => return Ok(Value::Float(f64::NEG_INFINITY)),
        _ => {}
    }
    // Rust also parses words, such as "nan".
    let has_digits = text.contains(|c: char| c.is_ascii_digit());
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
    let is_zero = !mantissa.contains(|c| matches!(c, '1'..='9'));
    match text.parse::<f64>().ok().filter(|_| has_digits) {
        Some(value) if value.is_infinite() || value == 0.0 && !is_zero => Err(format!(
            "{text:?} is out of the range of a number: declare the column TEXT"
        )),
        Some(_) => Ok(Value::Decimal(text.to_owned())),
        None => Err(format!(
            "{text:?} is not a number: write it with a decimal point and without spaces or separators, as in 1234.5, \
             or declare the column TEXT"
        )),
    }
}

fn whole_number(text: &str) -> Result<Value, String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    match whole.parse::<i128>().is_ok() && fraction.bytes().all(|digit| digit == b'0') {
        true => number(whole),
        false => Err(format!(
            "{text:?} is not a whole number: write it without a fraction or separators, or give the column another type"
        )),
    }
}

fn digits(text: &str) -> usize {
    text.bytes().filter(u8::is_ascii_digit).count()
}

/// Reports whether a whole number is too large for an integer of SQLite, and has more digits than a float.
fn is_changed_by_sqlite(text: &str) -> bool {
    let whole = text.trim_start_matches(['-', '+', '0']);
    let is_whole = !whole.is_empty() && digits(whole) == whole.len();
    let float = || whole.parse::<f64>().unwrap_or_default();
    is_whole && text.parse::<i64>().is_err() && format!("{:.0}", float()) != whole
}

fn truth(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "1" => Ok(true),
        "false" | "f" | "no" | "0" => Ok(false),
        _ => Err(format!("{text:?} is neither true nor false")),
    }
}

/// Parses `x'0aff'`, the form in which the shell writes a blob, or `\x0aff`, that of PostgreSQL.
fn blob(text: &str) -> Result<Value, String> {
    let digits = text.strip_prefix("\\x").or_else(|| {
        let rest = text.strip_prefix("x'")?;
        rest.strip_suffix('\'')
    });
    let bytes = digits.filter(|digits| {
        digits.len() % 2 == 0 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    });
    let bytes = bytes.and_then(|digits| {
        (0..digits.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&digits[at..at + 2], 16).ok())
            .collect()
    });
    bytes.map(Value::Blob).ok_or_else(|| {
        format!("{text:?} is not a blob: write its bytes in hexadecimal, as in x'0aff'")
    })
}

/// Returns the value to store for a time. SQLite compares texts, so it is stored in UTC and without a `T`, as a parameter is.
fn sqlite_time(text: &str, is_of_days: bool) -> Result<Value, String> {
    // PostgreSQL writes these. As texts, they are in the right order with every time.
    if matches!(text, "infinity" | "-infinity") {
        return Ok(Value::Text(text.to_owned()));
    }
    let time = time(text)?;
    if *time.offset() != Utc.fix() {
        return Ok(match is_of_days && time.time() == NaiveTime::MIN {
            true => Value::Text(time.date_naive().to_string()),
            false => Value::Timestamp(time.with_timezone(&Utc.fix())),
        });
    }
    let text = &*text.replace(['T', 't'], " ").replace(['Z', 'z'], "+00:00");
    let (local, offset) = split_offset(text).map_or((text, ""), |(local, _)| (local, "+00:00"));
    // SQLite's functions need two digits for each number.
    let minute = time.format("%H:%M").to_string();
    let clock = local.get("2024-02-29 ".len()..);
    Ok(Value::Text(
        match clock.is_none_or(|clock| clock.starts_with(&minute)) {
            true => format!("{local}{offset}"),
            false => format!("{}{offset}", time.naive_utc()),
        },
    ))
}

/// Splits a time at its offset, which PostgreSQL writes as `+02`, `+05:30` or `+00:53:28`, and others as `+0530`.
fn split_offset(text: &str) -> Option<(&str, FixedOffset)> {
    let at = text
        .rfind(['+', '-'])
        .filter(|at| *at > "2024-02-29".len())?;
    let (local, offset) = text.split_at(at);
    let digits = offset[1..].replace(':', "");
    if !matches!(digits.len(), 2 | 4 | 6) || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let number: i32 = format!("{digits:0<6}").parse().ok()?;
    let (hours, minutes, seconds) = (number / 10_000, number / 100 % 100, number % 100);
    let sign = if offset.starts_with('-') { -1 } else { 1 };
    let offset = FixedOffset::east_opt(sign * (hours * 3600 + minutes * 60 + seconds));
    Some((
        local.trim_end(),
        offset.filter(|_| minutes < 60 && seconds < 60)?,
    ))
}

fn time(text: &str) -> Result<DateTime<FixedOffset>, String> {
    const FORMATS: [&str; 4] = [
        "%Y-%m-%d %H:%M:%S%.f",
        "%Y-%m-%dT%H:%M:%S%.f",
        "%Y-%m-%d %H:%M",
        "%Y-%m-%dT%H:%M",
    ];
    if is_ambiguous(text) {
        return Err(no_time(text));
    }
    if let Ok(time) = DateTime::parse_from_rfc3339(text) {
        return Ok(time);
    }
    let (local, offset) = split_offset(text).unwrap_or((text, Utc.fix()));
    let plain = FORMATS
        .iter()
        .find_map(|format| NaiveDateTime::parse_from_str(local, format).ok());
    let date = || {
        NaiveDate::parse_from_str(text, "%Y-%m-%d")
            .ok()?
            .and_hms_opt(0, 0, 0)
    };
    plain
        .or_else(date)
        .and_then(|time| time.and_local_timezone(offset).single())
        .ok_or_else(|| no_time(text))
}

fn no_time(text: &str) -> String {
    format!(
        "{text:?} cannot be read as a date or time unambiguously: write it as 2024-02-29 or 2024-02-29 13:45:00"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_read_as_the_type_of_its_column() {
        let text = |text: &str| Ok(Value::Text(text.to_owned()));
        for (server, declared, field, expected) in [
            (Server::Dqlite, "INTEGER", " 007 ", Ok(Value::Int(7))),
            (
                Server::Dqlite,
                "DECIMAL(9,2)",
                "1.50",
                Ok(Value::Decimal("1.50".into())),
            ),
            (
                Server::Dqlite,
                "INTEGER",
                "100000000000000000000",
                Ok(Value::Decimal("100000000000000000000".into())),
            ),
            (Server::Dqlite, "varchar(9)", " 007 ", text(" 007 ")),
            (Server::Dqlite, "BOOLEAN", "TRUE", Ok(Value::Int(1))),
            (Server::Dqlite, "BOOLEAN", "7", Ok(Value::Int(7))),
            (
                Server::Dqlite,
                "REAL",
                "-Infinity",
                Ok(Value::Float(f64::NEG_INFINITY)),
            ),
            (
                Server::Dqlite,
                "DATETIME",
                "1709210700",
                Ok(Value::Int(1_709_210_700)),
            ),
            (Server::Dqlite, "JSON", "{\"a\":1}", text("{\"a\":1}")),
            (Server::Dqlite, "time", "12:30", text("12:30")),
            (Server::Dqlite, "DATETIME(6)", "x", text("x")),
            (Server::Dqlite, "INTERVAL", "1 day", text("1 day")),
            (
                Server::Dqlite,
                "BLOB",
                "x'00ff'",
                Ok(Value::Blob(vec![0, 255])),
            ),
            (
                Server::Dqlite,
                "DATETIME",
                "2024-02-29 12:00",
                text("2024-02-29 12:00"),
            ),
            (Server::Postgres, "date", "2024-02-29", text("2024-02-29")),
            (Server::Postgres, "numeric", "1,5", text("1,5")),
            (Server::Postgres, "integer", "15.0", Ok(Value::Int(15))),
            (Server::Picodata, "boolean", "no", Ok(Value::Bool(false))),
        ] {
            assert_eq!(
                Kind::of(server, declared).read(Some(field), false),
                expected,
                "{declared} {field}"
            );
        }
        for (field, expected) in [
            ("5", Value::Int(5)),
            ("1.5", Value::Float(1.5)),
            ("x'00'", Value::Blob(vec![0])),
        ] {
            assert_eq!(Kind::Any.read(Some(field), false), Ok(expected));
            assert_eq!(Kind::Any.read(Some(field), true), text(field));
        }
        for field in ["007", "1.50", "Infinity", "nan", "x'0g'"] {
            assert_eq!(Kind::Any.read(Some(field), false), text(field));
        }
        assert_eq!(Kind::Number.read(None, false), Ok(Value::Null));
    }

    #[test]
    fn ambiguous_fields_are_refused() {
        for (server, declared, field) in [
            (Server::Dqlite, "REAL", "1,5"),
            (Server::Dqlite, "REAL", "1 234"),
            (Server::Dqlite, "INTEGER", "nan"),
            (Server::Dqlite, "DATE", "01-02-03"),
            (Server::Postgres, "integer", "1.5"),
            (Server::Dqlite, "INTEGER", ""),
            (Server::Dqlite, "REAL", "1e999999999"),
            (Server::Dqlite, "REAL", "-1e-400"),
            (Server::Dqlite, "DATETIME", "2024-01-01 10:00:00+0"),
            (Server::Dqlite, "DATETIME", "2024-01-01 10:00:00+00:61"),
            (Server::Dqlite, "BOOLEAN", "maybe"),
            (Server::Dqlite, "BLOB", "x'0g'"),
            (Server::Dqlite, "BLOB", "x'+1'"),
            (Server::Dqlite, "BLOB", "x'00"),
            (Server::Dqlite, "BLOB", "x'ю'"),
            (Server::Dqlite, "DATE", "45321"),
            (Server::Dqlite, "DATETIME", "1709210700000"),
            (Server::Dqlite, "DATETIME", "20240229134500"),
            (Server::Dqlite, "INTEGER", "12345678901234567890"),
            (Server::Dqlite, "DECIMAL(20)", "-9223372036854775809"),
            (Server::Dqlite, "DATE", "01/02/2024"),
            (
                Server::Postgres,
                "timestamp with time zone",
                "1.2.2024 12:00",
            ),
            (Server::Postgres, "date", "01/02/2024"),
            (Server::Postgres, "date", "2024-01-02 10:30:00+00"),
            (Server::Picodata, "datetime", "yesterday"),
        ] {
            let read = Kind::of(server, declared).read(Some(field), false);
            assert!(read.is_err(), "{declared} {field} {read:?}");
        }
    }
}
