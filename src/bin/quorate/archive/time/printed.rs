//! Times with words, as `date`, journalctl and systemctl print them in English: `Sun Mar  1 02:30:05 PM CET 2026`, `Mar 01 14:30:05`.

use std::collections::BTreeSet;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{self, TimeZone};

use super::{CHANGED, EXAMPLES, NO_ZONE};

const MONTHS: &str =
    "january february march april may june july august september october november december";
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";

/// Each word tells by its form what it is, so their order does not matter.
#[derive(Default)]
pub(super) struct Printed {
    weekday: Option<i8>,
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    clock: Option<Time>,
    is_afternoon: Option<bool>,
    zone: Option<String>,
}

fn once<T>(field: &mut Option<T>, value: T) -> Option<()> {
    field.replace(value).is_none().then_some(())
}

impl Printed {
    pub(super) fn read(text: &str) -> Option<Printed> {
        let (text, mut all) = (text.to_ascii_lowercase(), Printed::default());
        for word in text
            .split_whitespace()
            .map(|word| word.trim_matches([',', '\u{feff}']))
        {
            let among = |names: &str| {
                let mut names = (1..).zip(names.split(' '));
                names.find_map(|(number, name)| {
                    (word.len() >= 3 && name.starts_with(word)).then_some(number)
                })
            };
            if let Some(weekday) = among(WEEKDAYS) {
                once(&mut all.weekday, weekday)?;
            } else if let Some(month) = among(MONTHS) {
                once(&mut all.month, month)?;
            } else if word == "am" || word == "pm" {
                once(&mut all.is_afternoon, word == "pm")?;
            } else if word.starts_with(['+', '-']) || word.chars().all(char::is_alphabetic) {
                once(&mut all.zone, word.to_ascii_uppercase())?;
            } else if let Some(date) = super::date(word) {
                once(&mut all.year, date.year())?;
                once(&mut all.month, date.month())?;
                once(&mut all.day, date.day())?;
            } else if word.contains(':') {
                let clock =
                    Time::strptime("%H:%M:%S%.f", word).or_else(|_| Time::strptime("%H:%M", word));
                once(&mut all.clock, clock.ok()?)?;
            } else if word.len() == 4 {
                once(&mut all.year, word.parse().ok()?)?;
            } else {
                once(&mut all.day, word.parse().ok()?)?;
            }
        }
        let is_whole = all.month.and(all.day).and(all.clock).is_some();
        (is_whole && text.contains(char::is_alphabetic)).then_some(all)
    }

    pub(super) fn lacks_year(&self) -> bool {
        self.year.is_none()
    }

    /// Without a year, the date is the last one that has begun in some time zone.
    fn civil(&self, now: Timestamp) -> Option<DateTime> {
        let (latest, clock) = (
            TimeZone::UTC.to_datetime(now).date().tomorrow().ok()?,
            self.clock?,
        );
        let is_ahead = (self.month?, self.day?) > (latest.month(), latest.day());
        let year = self.year.unwrap_or(latest.year() - i16::from(is_ahead));
        let date = Date::new(year, self.month?, self.day?).ok()?;
        let hour = match (self.is_afternoon, clock.hour()) {
            (None, hour) => hour,
            (Some(is_afternoon), hour @ 1..=12) => hour % 12 + 12 * i8::from(is_afternoon),
            _ => return None,
        };
        let is_that_day = self
            .weekday
            .is_none_or(|day| day == date.weekday().to_monday_one_offset());
        is_that_day.then_some(date.to_datetime(clock.with().hour(hour).build().ok()?))
    }

    pub(super) fn resolve(
        &self,
        now: Timestamp,
        own: Option<TimeZone>,
    ) -> Result<Timestamp, String> {
        let unknown = || format!("there is no such day or time: {EXAMPLES}");
        let civil = self.civil(now).ok_or_else(unknown)?;
        let name = match self.zone.as_deref() {
            None => {
                let time = own.ok_or(NO_ZONE)?.to_ambiguous_timestamp(civil);
                return time.unambiguous().map_err(|_| CHANGED.into());
            }
            Some("UTC" | "GMT" | "Z") => "+00",
            Some(name) => name,
        };
        if name.starts_with(['+', '-']) {
            return super::parse(&format!("{civil}{name}"), now, None);
        }
        // An abbreviation means what it does on this machine, or else what it does wherever it is in use.
        let meanings = |zone: TimeZone| {
            let time = zone.to_ambiguous_timestamp(civil);
            [time.earlier(), time.later()]
                .into_iter()
                .flatten()
                .filter(move |time| {
                    zone.to_datetime(*time) == civil
                        && zone
                            .to_offset_info(*time)
                            .abbreviation()
                            .eq_ignore_ascii_case(name)
                })
        };
        let mut found: BTreeSet<_> = own.into_iter().flat_map(meanings).collect();
        if found.is_empty() {
            let zones = tz::db()
                .available()
                .flat_map(|zone| TimeZone::get(zone.as_str()));
            found.extend(zones.flat_map(meanings));
        }
        let only = found.pop_first().filter(|_| found.is_empty());
        only.ok_or_else(|| {
            format!(
                "{name} is ambiguous, or no time zone on that day: use an offset such as +01:00"
            )
        })
    }
}
