//! The times of an archive: as people type them, as they are shown, and in the names of files.

mod printed;

use std::fmt;
use std::time::{Duration, Instant, SystemTime};

use jiff::civil::{self, DateTime};
use jiff::tz::TimeZone;
use jiff::{Span, SpanRelativeTo, Timestamp};

use printed::Printed;

const NO_ZONE: &str =
    "the time zone of this machine is unknown: add UTC, or an offset such as +01:00";
const CHANGED: &str = "it is ambiguous, since the clocks of this time zone were changed then: add an offset such as +01:00";
const EXAMPLES: &str = "write it like \"2026-03-01 14:30:05\", 2026-03-01T13:30:05Z, \"yesterday 14:30\" or \"10m ago\"";

/// Microseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Time(pub(crate) u64);

impl Time {
    pub(crate) fn now() -> Time {
        Time(0).plus(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
    }

    pub(crate) fn plus(self, time: Duration) -> Time {
        Time(self.0.saturating_add(micros(time)))
    }

    pub(crate) fn minus(self, time: Duration) -> Time {
        Time(self.0.saturating_sub(micros(time)))
    }

    /// Returns zero if `other` is later.
    pub(crate) fn since(self, other: Time) -> Duration {
        Duration::from_micros(self.0.saturating_sub(other.0))
    }

    /// Returns the instant at which this machine's clock has shown it, unless it is yet to come.
    pub(super) fn instant(self) -> Option<Instant> {
        Instant::now().checked_sub(Duration::from_micros(Time::now().0.checked_sub(self.0)?))
    }

    /// Returns the form for a name, which has no colon.
    pub(crate) fn compact(self) -> String {
        self.to_string().replace(['-', ':'], "")
    }

    pub(crate) fn of_compact(text: &str) -> Option<Time> {
        text.parse().ok().map(Time::of)
    }

    fn of(time: Timestamp) -> Time {
        Time(time.as_microsecond().try_into().unwrap_or(0))
    }
}

/// The value of `--at`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Typed {
    pub(crate) time: Time,
    /// Whether it is only the latest of its meanings.
    pub(crate) lacks_year: bool,
    /// Whether the same text is another time on a later day.
    pub(crate) is_relative: bool,
}

impl Typed {
    /// A time without an offset is local.
    pub(crate) fn parse(text: &str) -> Result<Typed, String> {
        let read = |now| parse(text, now, TimeZone::try_system().ok());
        let now = Timestamp::now();
        let time = read(now)?;
        Ok(Typed {
            time: Time::of(time),
            lacks_year: Printed::read(text).is_some_and(|printed| printed.lacks_year()),
            is_relative: read(now + Duration::from_secs(2 * 86400)) != Ok(time),
        })
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = Timestamp::from_microsecond(self.0.try_into().unwrap_or(i64::MAX));
        write!(f, "{:.6}", time.unwrap_or(Timestamp::MAX))
    }
}

fn micros(time: Duration) -> u64 {
    time.as_micros().try_into().unwrap_or(u64::MAX)
}

/// Reads a length of time, such as `7d` or `1 hour 30 min`. A day has 24 hours.
pub(crate) fn period(text: &str) -> Result<Duration, String> {
    // Some tools take M for months.
    let is_plain = text
        .split(|c: char| !c.is_alphabetic())
        .all(|unit| unit != "M");
    let span = text
        .trim()
        .to_lowercase()
        .parse::<Span>()
        .ok()
        .filter(|_| is_plain);
    let length = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()).ok());
    let length = length.filter(|length| length.is_positive());
    length
        .map(|length| length.unsigned_abs())
        .ok_or_else(|| "expected a length of time such as 30s, 10m, 12h, 7d or 2w".into())
}

fn parse(text: &str, now: Timestamp, zone: Option<TimeZone>) -> Result<Timestamp, String> {
    let text = text
        .trim_start_matches('\u{feff}')
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    let lower = text.to_ascii_lowercase();
    let unknown = || format!("it needs a valid date and a time of day: {EXAMPLES}");
    let before = lower.strip_suffix("ago").map(|rest| &text[..rest.len()]);
    if let Some(length) = before.or_else(|| text.strip_prefix('-')) {
        return now.checked_sub(period(length)?).map_err(|_| unknown());
    }
    if lower == "now" {
        return Ok(now);
    }
    // Ten digits alone are a date with an hour from the year 1970 on.
    let is_seconds = |seconds: f64| (1e9..1.97e9).contains(&seconds) || text.find('.') == Some(10);
    let bare = text.parse().is_ok_and(is_seconds).then_some(&*text);
    if let Some(seconds) = text.strip_prefix('@').or(bare) {
        let length = period(&format!("{seconds}s"))
            .ok()
            .filter(|_| seconds.parse::<f64>().is_ok());
        return length
            .and_then(|length| Timestamp::UNIX_EPOCH.checked_add(length).ok())
            .ok_or_else(unknown);
    }
    // RFC 2822 has a meaning for CST too, which is not everybody's.
    if (lower.ends_with(|c: char| c.is_ascii_digit()) || lower.ends_with("gmt"))
        && let Ok(time) = jiff::fmt::rfc2822::parse(&text)
    {
        return Ok(time.timestamp());
    }
    if let Some(printed) = Printed::read(&text) {
        return printed.resolve(now, zone);
    }
    let (lower, zone) = match lower.rsplit_once(' ') {
        Some((rest, "utc" | "gmt" | "z")) => (rest, Some(TimeZone::UTC)),
        Some((rest, name)) if name.contains('/') => {
            (rest, Some(TimeZone::get(name).map_err(|_| unknown())?))
        }
        Some((_, name)) if name.chars().all(char::is_alphabetic) && lower.contains(':') => {
            return Err(format!(
                "its last word is ambiguous: use the 24-hour clock and an offset such as +01:00; {EXAMPLES}"
            ));
        }
        _ => (&*lower, zone),
    };
    let today = zone.as_ref().map(|zone| zone.to_datetime(now).date());
    let standard = match lower.split_once(' ') {
        Some((day, time)) => {
            let day = match day {
                "today" => Some(today.ok_or(NO_ZONE)?),
                "yesterday" => today.ok_or(NO_ZONE)?.yesterday().ok(),
                _ => date(day),
            };
            let zero = if time.find(':') == Some(1) { "0" } else { "" };
            day.map(|day| format!("{day}T{zero}{time}"))
        }
        None => None,
    };
    let standard = standard
        .as_deref()
        .unwrap_or(lower)
        .to_ascii_uppercase()
        .replace(" +", "+")
        .replace(" -", "-");
    // A date alone would be its midnight, and 14-05 would have an offset.
    let clock = standard.split_once('T').map_or("", |(_, clock)| clock);
    if clock
        .chars()
        .take_while(|c| c.is_ascii_digit() || *c == ':')
        .count()
        < 4
    {
        return Err(unknown());
    }
    if let Ok(time) = standard.parse::<Timestamp>() {
        // No time zone is further from UTC. 14:30-15:00 is a period.
        let offset = |local: DateTime| {
            local
                .duration_since(TimeZone::UTC.to_datetime(time))
                .as_secs()
        };
        let is_real = (-12 * 3600..=14 * 3600).contains(&standard.parse().map_or(0, offset));
        return is_real.then_some(time).ok_or_else(unknown);
    }
    // A zone in brackets would be ignored.
    if standard.contains('[') {
        return Err(unknown());
    }
    let local: DateTime = standard.parse().map_err(|_| unknown())?;
    let time = zone
        .ok_or(NO_ZONE)?
        .to_ambiguous_timestamp(local)
        .unambiguous();
    time.map_err(|_| CHANGED.into())
}

/// Reads the forms in which the day cannot be taken for the month.
fn date(text: &str) -> Option<civil::Date> {
    let mut dates = ["%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y"]
        .into_iter()
        .filter_map(|form| civil::Date::strptime(form, text).ok());
    dates.find(|date| date.year() >= 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_berlin(text: &str) -> Result<Timestamp, String> {
        parse(
            text,
            "2026-03-02T08:40:00Z".parse().unwrap(),
            TimeZone::get("Europe/Berlin").ok(),
        )
    }

    const SPELLINGS: &str = "2026-03-01T08:30:00Z|2026-03-01t08:30:00.000z|2026-03-01 09:30| 2026-03-01  9:30:00\r\n|\
        2026-03-01T09:30|2026-03-01 08:30 UTC|2026-03-01 10:30:00 +0200|2026-03-01 03:30:00-05|20260301T083000Z|2026/3/1 09:30|\
        1.3.2026 09:30|Yesterday 9:30|1d 10m ago|24 Hours 10 minutes AGO|-1450m|@1772353800|Sun Mar  1 08:30:00 UTC 2026|\
        Sun, 1 Mar 2026 09:30:00 +0100|2026-03-01 17:30 Asia/Tokyo|2026-03-01T17:30+09:00[Asia/Tokyo]|2026-03-01 09:30:00,0|\
        \u{feff}2026-03-01T08:30:00 UTC|2026-03-01 08:30:00 +0000 UTC|Sun 2026-03-01 08:30:00 UTC|Mar 01 09:30:00|\
        Mar  1 09:30:00.000000|Sun 2026-03-01 09:30:00 CET|2026-03-01T09:30:00+0100|1772353800.000000|1772353800|\
        Sun Mar  1 09:30:00 CET 2026|Sun Mar  1 05:30:00 PM JST 2026|Sun 01 Mar 2026 12:30:00 PM +04|Sun  1 Mar 08:30:00 GMT 2026|\
        Sun Mar  1 12:30:00 AM -08 2026|Sun Mar  1 14:15:00 +0545 2026|Sun Mar  1 09:30:00 2026|2026-03-01 9:30 am|\
        2026-03-01T09:30:00,000000000+01:00|Sunday, March 1, 2026 03:30 EST|Sun 2026-03-01 08:30:00.000000 UTC|\
        Sunday 01 March 2026 02:00:00 PM +0530|1 Mar 2026 9:30|Sun Mar  1 09:30:00 +01:00 2026";

    #[test]
    fn each_spelling_is_the_same_moment() {
        for text in SPELLINGS.split('|') {
            assert_eq!(
                in_berlin(text),
                Ok("2026-03-01T08:30:00Z".parse().unwrap()),
                "{text}"
            );
        }
    }

    #[test]
    fn what_a_machine_prints_is_read_there_in_each_zone_and_season() {
        let now = "2026-03-02T08:40:00Z".parse().unwrap();
        // The last three are in hours that Europe or America has had twice.
        let times = "2025-07-01T00:00:01Z 2025-12-31T23:59:59Z 2025-10-26T00:30:00Z 2025-10-26T01:30:00Z 2025-11-02T06:30:00Z";
        let forms = [
            "%a %b %e %T %Z %Y",
            "%a %d %b %Y %I:%M:%S %p %Z",
            "%a %F %T %Z",
            "%FT%T%z",
            "%b %d %T",
        ];
        for name in jiff::tz::db().available() {
            let zone = TimeZone::get(name.as_str()).unwrap();
            for time in times
                .split(' ')
                .map(|time| time.parse::<Timestamp>().unwrap())
            {
                let is_repeated = zone
                    .to_ambiguous_timestamp(zone.to_datetime(time))
                    .is_ambiguous();
                for form in forms {
                    let text = time
                        .to_zoned_datetime(zone.clone())
                        .strftime(form)
                        .to_string();
                    let expected = (!is_repeated || form.contains(['Z', 'z'])).then_some(time);
                    assert_eq!(
                        parse(&text, now, Some(zone.clone())).ok(),
                        expected,
                        "{name}: {text}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_time_is_relative_if_it_moves_with_the_clock() {
        let is_relative = |text| Typed::parse(text).unwrap().is_relative;
        assert!(
            "now|6s ago|-1h|today 0:00 UTC|yesterday 9:30 UTC"
                .split('|')
                .all(is_relative)
        );
        assert!(
            !"@1772353800|2026-03-01T08:30:00Z"
                .split('|')
                .any(is_relative)
        );
    }

    #[test]
    fn what_has_several_meanings_or_none_is_refused() {
        let texts = "|2026-03-01|20260301|09:30|yesterday|01/03/2026 09:30|01/03/26 09:30|2026-10-25 02:30|2026-03-29 02:30|\
            2026-03-01 09:30 CST|2026-03-01 13:30 pm|10m|1M ago|1 month ago|-1m ago|2026-02-30 09:30|2026030109|\
            Mon Mar  1 09:30:00 CET 2026|Sun Mar  1 09:30:00 IST 2026|Sun Mar  1 09:30:00 CEST 2026|Oct 26 02:30:00|Mar 01|Mar 1 2 09:30|\
            2026-10-25T02:30[Europe/Berlin]|Sun, 1 Mar 2026 09:30:00 CST|2026-03-01 14-05|2026-03-01 14:30-15:00|1M 2s ago|@5m|\
            Mar 2026 09:30|Mar 1 09:30 CET UTC|Mar 1 09:30 10:30|Sun 2026-03-01 09:30 2025";
        for text in texts.split('|') {
            assert!(in_berlin(text).is_err(), "{text}");
        }
        assert!(parse("2026-03-01 09:30", Timestamp::now(), None).is_err());
    }

    #[test]
    fn a_time_that_is_shown_is_read_back_and_no_text_panics() {
        let mut random = fastrand::Rng::with_seed(77);
        let letters: Vec<_> = SPELLINGS.chars().collect();
        for _ in 0..2000 {
            let time = Time(random.u64(..1 << 55));
            assert_eq!(Typed::parse(&time.to_string()).unwrap().time, time);
            let seconds = format!("@{}.{:06}", time.0 / 1_000_000, time.0 % 1_000_000);
            assert_eq!(Typed::parse(&seconds).unwrap().time, time);
            assert_eq!(Time::of_compact(&time.compact()), Some(time));
            let mut piece = || {
                String::from_iter(
                    letters[random.usize(..letters.len())..]
                        .iter()
                        .take(random.usize(..20)),
                )
            };
            let _ = in_berlin(&(piece() + &piece()));
        }
    }
}
