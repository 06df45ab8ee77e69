//! Durations as options have them: `1h30m`, `500ms`, `1.5s`, or a number alone, in seconds.

use std::time::Duration;

/// Longer durations count as this one, 100 years. Programs write the longest duration of their language for "no
/// limit", and adding to that, or adding it to a point in time, would overflow.
const LONGEST: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

const SECOND: u64 = 1_000_000_000;

/// The units in nanoseconds: those of Go's time.ParseDuration, and PostgreSQL's `min` and `d`.
const UNITS: [(&str, u64); 10] = [
    ("ns", 1),
    ("us", 1000),
    ("µs", 1000),
    ("μs", 1000),
    ("ms", 1_000_000),
    ("s", SECOND),
    ("m", 60 * SECOND),
    ("min", 60 * SECOND),
    ("h", 3600 * SECOND),
    ("d", 24 * 3600 * SECOND),
];

/// Further digits of a fraction are less than a nanosecond in every unit.
const FRACTION_DIGITS: usize = 18;

/// Parses a sequence of numbers with units, or a number alone, in seconds.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    parse_with_unit(text, Duration::from_secs(1))
}

/// Parses a sequence of numbers with units, or a number alone, which counts in `unit`. Blanks and letter case do not
/// matter. The result is exact to the nanosecond, and at most [`LONGEST`].
pub(super) fn parse_with_unit(text: &str, unit: Duration) -> Option<Duration> {
    let is_of_number = |c: char| c.is_ascii_digit() || c == '.';
    let text = text.trim();
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest.chars().all(is_of_number) {
        return nanoseconds(rest, unit.as_nanos()).map(limited);
    }
    let mut total: u128 = 0;
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c| !is_of_number(c))?);
        let (name, after) = after.split_at(after.find(is_of_number).unwrap_or(after.len()));
        let is_named = |(known, _): &&(&str, u64)| known.eq_ignore_ascii_case(name.trim());
        let (_, unit) = UNITS.iter().find(is_named)?;
        total = total.saturating_add(nanoseconds(number, u128::from(*unit))?);
        rest = after;
    }
    Some(limited(total))
}

/// Multiplies a decimal number by a unit, and rounds the product.
fn nanoseconds(number: &str, unit: u128) -> Option<u128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if fraction.contains('.') || (whole.is_empty() && fraction.is_empty()) {
        return None;
    }
    let value = |digits: &str| {
        digits.bytes().fold(0_u128, |value, digit| {
            let digit = u128::from(digit - b'0');
            value.saturating_mul(10).saturating_add(digit)
        })
    };
    let fraction = &fraction[..fraction.len().min(FRACTION_DIGITS)];
    let scale = 10_u128.pow(fraction.len() as u32);
    let part = (value(fraction) * unit + scale / 2) / scale;
    Some(value(whole).saturating_mul(unit).saturating_add(part))
}

fn limited(nanoseconds: u128) -> Duration {
    Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or(u64::MAX)).min(LONGEST)
}

/// Formats a duration so that [`parse_duration`] reads it back, in the largest unit up to
/// seconds that needs no fraction.
pub(super) fn format_duration(duration: Duration) -> String {
    let nanoseconds = duration.subsec_nanos();
    if nanoseconds == 0 {
        format!("{}s", duration.as_secs())
    } else if nanoseconds.is_multiple_of(1_000_000) {
        format!("{}ms", duration.as_millis())
    } else if nanoseconds.is_multiple_of(1000) {
        format!("{}us", duration.as_micros())
    } else {
        format!("{}ns", duration.as_nanos())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_written_in_their_largest_unit() {
        for (duration, text) in [
            (Duration::ZERO, "0s"),
            (Duration::from_secs(5400), "5400s"),
            (Duration::from_millis(1500), "1500ms"),
            (Duration::from_micros(250), "250us"),
            (Duration::from_nanos(1_000_000_007), "1000000007ns"),
        ] {
            assert_eq!(format_duration(duration), text);
        }
    }

    #[test]
    fn every_duration_is_read_back_exactly() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..10_000 {
            let step = 1000_u32.pow(random.u32(..=3));
            let nanoseconds = random.u32(..1_000_000_000) / step * step;
            let duration = Duration::new(random.u64(..) >> random.u32(..64), nanoseconds);
            let decimal = format!("{}.{nanoseconds:09}s", duration.as_secs());
            for text in [format_duration(duration), decimal] {
                assert_eq!(parse_duration(&text), Some(duration.min(LONGEST)), "{text}");
            }
        }
    }

    #[test]
    fn durations_are_read_as_programs_and_people_write_them() {
        for (texts, milliseconds) in [
            (&["1h30m", "1h 30min", "1.5H", "5400"][..], 5_400_000),
            (&["500ms", "500 MS", "0.5", ".5s", " 500000µs\r\n"], 500),
            (&["7", "+7", "7.", "7 s", "6.9999999999999999999999s"], 7000),
            (&["1d"], 86_400_000),
            (&["0", "0s", "0.4ns"], 0),
        ] {
            for text in texts {
                let expected = Duration::from_millis(milliseconds);
                assert_eq!(parse_duration(text), Some(expected), "{text:?}");
            }
        }
        assert_eq!(parse_duration(&"9".repeat(100)), Some(LONGEST));
        assert_eq!(
            parse_duration(&format!("{}h", "9".repeat(100)).repeat(2)),
            Some(LONGEST)
        );
    }

    #[test]
    fn anything_else_is_refused() {
        for text in [
            "", " ", "+", ".", "h", ".s", "1x", "-1s", "1h-3m", "1e9h", "1h30", "1 000", "1.2.3s",
            "1,5s",
        ] {
            assert_eq!(parse_duration(text), None, "{text:?}");
        }
    }
}
