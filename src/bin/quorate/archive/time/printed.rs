//! Times with words, as `date`, journalctl and systemctl print them in English: `Sun Mar  1 02:30:05 PM CET 2026`, `Mar 01 14:30:05`.

use std::collections::BTreeSet;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::{self, TimeZone};

use super::{CHANGED, EXAMPLES, NO_ZONE};

// The forms for strptime. Commas part the words, since a blank in a form also matches no blank.
const WEEKDAYS: [&str; 3] = ["", "%a,", "%A,"];
const DATES: &str =
    "%b,%d %b,%d,%Y %d,%b %d,%b,%Y %B,%d %B,%d,%Y %d,%B %d,%B,%Y %Y-%m-%d %Y/%m/%d %d.%m.%Y";
const CLOCKS: [&str; 4] = ["%T%.f", "%R", "%I:%M:%S%.f,%p", "%I:%M,%p"];

pub(super) struct Printed {
    date: BrokenDownTime,
    clock: Time,
    zone: Option<String>,
}

fn is_zone(word: &str) -> bool {
    word.starts_with(['+', '-']) || word.chars().all(char::is_alphabetic)
}

impl Printed {
    pub(super) fn read(text: &str) -> Option<Printed> {
        let text = text.to_ascii_uppercase();
        let (mut date, mut clock, mut zone) = (Vec::new(), Vec::new(), None);
        for word in text.split_whitespace() {
            match word.trim_matches([',', '\u{feff}']) {
                word @ ("AM" | "PM") => clock.push(word),
                // strptime cannot read the abbreviation of a zone.
                word if !clock.is_empty() && zone.is_none() && is_zone(word) => zone = Some(word),
                word if word.contains(':') => clock.push(word),
                // British English has this one abbreviation of four letters.
                "SEPT" => date.push("SEP"),
                word => date.push(word),
            }
        }
        let (date, clock) = (date.join(","), clock.join(","));
        let mut forms = DATES
            .split(' ')
            .flat_map(|form| WEEKDAYS.map(|day| format!("{day}{form}")));
        let printed = Printed {
            clock: CLOCKS
                .iter()
                .find_map(|form| Time::strptime(form, &clock).ok())?,
            date: forms.find_map(|form| BrokenDownTime::parse(form, &date).ok())?,
            zone: zone.map(str::to_owned),
        };
        let has_whole_year = printed.date.year().is_none_or(|year| year >= 1000);
        (has_whole_year && text.contains(char::is_alphabetic)).then_some(printed)
    }

    pub(super) fn lacks_year(&self) -> bool {
        self.date.year().is_none()
    }

    /// Without a year, the date is the last one that has begun in some time zone.
    fn civil(&self, now: Timestamp) -> Option<DateTime> {
        let latest = TimeZone::UTC.to_datetime(now).date().tomorrow().ok()?;
        let (month, day) = (self.date.month()?, self.date.day()?);
        let last = latest.year() - i16::from((month, day) > (latest.month(), latest.day()));
        let date = Date::new(self.date.year().unwrap_or(last), month, day).ok()?;
        let is_that_day = self.date.weekday().is_none_or(|day| day == date.weekday());
        is_that_day.then_some(date.to_datetime(self.clock))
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
