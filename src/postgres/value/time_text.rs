//! Sends a time that is given as a string to Picodata as one. The server keeps its nanoseconds and its offset, and hashes a key with
//! both. The binary form has neither, so it would miss the rows that other clients have written from the same string.

use chrono::{DateTime, NaiveDate, SecondsFormat};

use crate::postgres::value::text;
use crate::value::time;

/// The dates of ISO 8601: by month, by day of the year and by week, each with hyphens and without.
const DATES: [&str; 6] = [
    "%Y-%m-%d",
    "%Y%m%d",
    "%Y-%j",
    "%Y%j",
    "%G-W%V-%u",
    "%GW%V%u",
];

/// Appends the text that the server reads as the time `given` (`try_parse_datetime` in its `ir/value.rs`). Returns `None` if that is
/// no time.
pub(super) fn write(given: &str, out: &mut Vec<u8>) -> Option<()> {
    let fraction = given.split_once('.').map_or("", |(_, rest)| rest);
    // The server has its own way to round more digits.
    let is_exact = fraction.bytes().take_while(u8::is_ascii_digit).count() <= 9;
    // It refuses a time without an offset, which is UTC here, and an offset with seconds.
    let own = match given.matches(':').count() {
        ..=3 => time::parse_timestamp(given).filter(|_| is_exact),
        _ => text::timestamp(given).and_then(time::from_unix_micros),
    };
    match own {
        Some(time) => out.extend(time.to_rfc3339_opts(SecondsFormat::AutoSi, true).bytes()),
        None if may_be_time(given) => out.extend(given.bytes()),
        None => return None,
    }
    Some(())
}

/// Reports whether a text has one of the server's other forms. It judges the time of day itself.
fn may_be_time(given: &str) -> bool {
    let is_iso = given.split_once(['T', ' ']).is_some_and(|(date, clock)| {
        (DATES.iter()).any(|format| NaiveDate::parse_from_str(date, format).is_ok())
            && clock.contains(['Z', '+', '-'])
            && (clock.bytes()).all(|byte| byte.is_ascii_digit() || b":.,Z+-".contains(&byte))
    });
    is_iso
        || DateTime::parse_from_rfc2822(given).is_ok()
        || DateTime::parse_from_rfc3339(given).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(given: &str) -> Option<String> {
        let mut out = Vec::new();
        write(given, &mut out).map(|()| String::from_utf8(out).unwrap())
    }

    #[test]
    fn a_time_keeps_its_nanoseconds_and_its_offset() {
        for given in [
            "2026-01-02T03:04:05.123456789+03:00",
            "2026-01-02T03:04:05.1234567895Z",
            "2026-01-02 03:04:05.123456789-08",
            "20260102T030405+0300",
            "2026-W01-5T03:04Z",
            "Fri, 02 Jan 2026 03:04:05 +0300",
        ] {
            assert_eq!(sent(given).as_deref(), Some(given));
        }
        for (given, wanted) in [
            ("2026-01-02", "2026-01-02T00:00:00Z"),
            (
                "2026-01-02 03:04:05.000000001",
                "2026-01-02T03:04:05.000000001Z",
            ),
            ("2026-01-02 03:04:05+0530", "2026-01-02T03:04:05+05:30"),
            ("1890-01-02 03:04:05+00:53:28", "1890-01-02T02:10:37Z"),
        ] {
            assert_eq!(sent(given).as_deref(), Some(wanted));
        }
        for given in [
            "",
            "soon",
            "infinity",
            "2026-13-01T00:00:00Z",
            "2026-01-02 late",
        ] {
            assert_eq!(sent(given), None, "{given}");
        }
    }
}
