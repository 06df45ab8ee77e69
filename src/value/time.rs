//! Timestamps: the text formats that dqlite's clients write, and the numbers that PostgreSQL sends.

use chrono::{
    DateTime, Datelike, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, TimeZone,
    Timelike, Utc,
};

/// Parses a timestamp in any of the formats that go-dqlite accepts (`internal/protocol/message.go`,
/// `iso8601Formats`): a date, then optionally a space or `T`, hours and minutes, optionally seconds with a
/// fraction, and optionally an offset `±HH:MM`. A `Z` at the end is accepted and ignored. Without an
/// offset, the time is UTC. Returns `None` for any other text.
pub(crate) fn parse_timestamp(text: &str) -> Option<DateTime<FixedOffset>> {
    let text = text.strip_suffix('Z').unwrap_or(text);
    let bytes = text.as_bytes();
    if bytes.len() == 10 {
        let date = NaiveDate::parse_from_str(text, "%Y-%m-%d").ok()?;
        return Some(utc(date.and_time(NaiveTime::MIN)));
    }
    let separator = match bytes.get(10)? {
        b' ' => ' ',
        b'T' => 'T',
        _ => return None,
    };
    let clock = text.get(11..)?;
    if clock.len() == 5 {
        let format = if separator == 'T' {
            "%Y-%m-%dT%H:%M"
        } else {
            "%Y-%m-%d %H:%M"
        };
        return NaiveDateTime::parse_from_str(text, format).ok().map(utc);
    }
    if clock.contains(['+', '-']) {
        let format = if separator == 'T' {
            "%Y-%m-%dT%H:%M:%S%.f%:z"
        } else {
            "%Y-%m-%d %H:%M:%S%.f%:z"
        };
        return DateTime::parse_from_str(text, format).ok();
    }
    let format = if separator == 'T' {
        "%Y-%m-%dT%H:%M:%S%.f"
    } else {
        "%Y-%m-%d %H:%M:%S%.f"
    };
    NaiveDateTime::parse_from_str(text, format).ok().map(utc)
}

/// Returns the timestamp of a Unix time in seconds, or `None` outside of the years 1 to 9999: such a number has
/// another unit, such as milliseconds.
pub(crate) fn from_unix(seconds: i64) -> Option<DateTime<FixedOffset>> {
    let time = DateTime::<Utc>::from_timestamp(seconds, 0)?;
    (1..=9999)
        .contains(&time.year())
        .then(|| time.fixed_offset())
}

/// Returns the timestamp of a Unix time in microseconds, or `None` for a year that a
/// timestamp cannot represent.
pub(crate) fn from_unix_micros(micros: i64) -> Option<DateTime<FixedOffset>> {
    DateTime::<Utc>::from_timestamp_micros(micros).map(|time| time.fixed_offset())
}

/// Returns the day that is `days` after 1970-01-01, or `None` for a year that a date cannot represent.
pub(crate) fn from_unix_days(days: i32) -> Option<NaiveDate> {
    NaiveDate::default().checked_add_signed(TimeDelta::try_days(i64::from(days))?)
}

/// Returns the number of days from 1970-01-01 to `date`.
pub(crate) fn unix_days(date: NaiveDate) -> i64 {
    (date - NaiveDate::default()).num_days()
}

/// Returns the same instant with an offset of whole minutes, which text formats such as RFC 3339 require. Only
/// historical offsets have seconds, such as +00:53:28 for Berlin until 1893.
pub(crate) fn with_whole_minutes(time: DateTime<FixedOffset>) -> DateTime<FixedOffset> {
    let seconds = time.offset().local_minus_utc();
    match FixedOffset::east_opt(seconds - seconds % 60) {
        Some(offset) => time.with_timezone(&offset),
        None => time,
    }
}

/// Appends what follows the date in the format that dqlite gets: ` HH:MM:SS±HH:MM`, with the digits that a fraction needs.
pub(crate) fn push_clock(text: &mut String, time: &DateTime<FixedOffset>) {
    let (local, minutes) = (time.naive_local(), time.offset().local_minus_utc() / 60);
    let nanosecond = local.nanosecond();
    // chrono counts a leap second in the nanoseconds of the previous second.
    let second = local.second() + nanosecond / 1_000_000_000;
    text.push_str(&format!(
        " {:02}:{:02}:{second:02}",
        local.hour(),
        local.minute()
    ));
    let fraction = nanosecond % 1_000_000_000;
    if fraction != 0 {
        let digits = format!(".{fraction:09}");
        text.push_str(digits.trim_end_matches('0'));
    }
    let sign = if minutes < 0 { '-' } else { '+' };
    let minutes = minutes.unsigned_abs();
    text.push_str(&format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60));
}

fn utc(time: NaiveDateTime) -> DateTime<FixedOffset> {
    Utc.from_utc_datetime(&time).fixed_offset()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_the_original_is_read() {
        for (text, expected) in [
            (
                "2024-02-29 12:34:56.789012345+02:00",
                "2024-02-29T12:34:56.789012345+02:00",
            ),
            (
                "2024-02-29T12:34:56.5-07:30",
                "2024-02-29T12:34:56.500-07:30",
            ),
            ("2024-02-29 12:34:56+00:00", "2024-02-29T12:34:56+00:00"),
            ("2024-02-29 12:34:56.789", "2024-02-29T12:34:56.789+00:00"),
            ("2024-02-29T12:34:56.789", "2024-02-29T12:34:56.789+00:00"),
            ("2024-02-29 12:34:56", "2024-02-29T12:34:56+00:00"),
            ("2024-02-29T12:34:56", "2024-02-29T12:34:56+00:00"),
            ("2024-02-29T12:34:56Z", "2024-02-29T12:34:56+00:00"),
            ("2024-02-29 12:34", "2024-02-29T12:34:00+00:00"),
            ("2024-02-29T12:34", "2024-02-29T12:34:00+00:00"),
            ("2024-02-29", "2024-02-29T00:00:00+00:00"),
        ] {
            let time = parse_timestamp(text).unwrap_or_else(|| panic!("{text} was not read"));
            assert_eq!(time.to_rfc3339(), expected, "{text}");
        }
    }

    #[test]
    fn an_invalid_timestamp_is_none() {
        for text in [
            "",
            "now",
            "2024-02-30",
            "2024-02-29 25:00",
            "2024-02-29x12:00",
            "1709210096",
            "é024-02-29 12:34:56",
        ] {
            assert_eq!(parse_timestamp(text), None, "{text}");
        }
    }

    #[test]
    fn an_offset_with_seconds_is_cut_to_minutes() {
        for (seconds, expected) in [
            (3208, "1890-01-01T11:59:32+00:53"),
            (-3208, "1890-01-01T12:00:28-00:53"),
            (7200, "1890-01-01T12:00:00+02:00"),
        ] {
            let offset = FixedOffset::east_opt(seconds).unwrap();
            let time = offset.with_ymd_and_hms(1890, 1, 1, 12, 0, 0).unwrap();
            let whole = with_whole_minutes(time);
            assert_eq!((whole, &*whole.to_rfc3339()), (time, expected));
        }
    }

    #[test]
    fn unix_time_is_utc() {
        assert_eq!(
            from_unix(0).unwrap().to_rfc3339(),
            "1970-01-01T00:00:00+00:00"
        );
        assert_eq!(from_unix(i64::MAX), None);
        assert_eq!(
            from_unix_micros(-1).unwrap().to_rfc3339(),
            "1969-12-31T23:59:59.999999+00:00"
        );
        assert_eq!(from_unix_micros(i64::MAX), None);
        for days in [-800_000, -1, 0, 19_782] {
            assert_eq!(unix_days(from_unix_days(days).unwrap()), i64::from(days));
        }
        assert_eq!(from_unix_days(19_782).unwrap().to_string(), "2024-02-29");
        assert_eq!(from_unix_days(i32::MAX), None);
    }
}
