//! Dates and times as the texts in which Django stores them: `2024-03-01`, `10:30:00.250000`, and both with a blank.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};

use crate::embedded::node::functions::value::{Answer, Value};

/// A date, which may have a time of day. It has no time zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Moment {
    pub(super) date: Date,
    pub(super) time: Option<Time>,
}

impl From<DateTime> for Moment {
    fn from(both: DateTime) -> Self {
        Moment {
            date: both.date(),
            time: Some(both.time()),
        }
    }
}

impl Moment {
    /// Returns `None` for a value that is no date. An offset after the time is ignored.
    pub(super) fn read(value: &Value<'_>) -> Answer<Option<Moment>> {
        let Value::Text(text) = value else {
            return Ok(None);
        };
        check_characters(text)?;
        if !text.contains(' ') {
            let date = exactly(text.split('-')).and_then(date_of);
            return Ok(date.map(|date| Moment { date, time: None }));
        }
        let Some([date, time]) = exactly(text.split_ascii_whitespace()) else {
            return Ok(None);
        };
        let offset = time.split_once('-').or_else(|| time.split_once('+'));
        let time = offset.map_or(time, |(time, _)| time);
        let (Some(date), Some(time)) = (
            exactly(date.split('-').take(3)),
            exactly(time.split(':').take(3)),
        ) else {
            return Err("expected a date and a time as in 2024-03-01 10:30:00".into());
        };
        let both = date_of(date).zip(time_of(time));
        Ok(both.map(|(date, time)| DateTime::from_parts(date, time).into()))
    }

    /// Returns the time of day, which must be there.
    pub(super) fn time(self) -> Answer<Time> {
        (self.time).ok_or_else(|| "expected a date with a time, found a date alone".into())
    }

    pub(super) fn with_time(self) -> Answer<DateTime> {
        Ok(DateTime::from_parts(self.date, self.time()?))
    }

    pub(super) fn text(self) -> String {
        match self.time {
            Some(time) => format!("{} {}", self.date, time_text(time)),
            None => self.date.to_string(),
        }
    }
}

/// Returns `None` for a text that is no time of day.
pub(super) fn read_time(value: &Value<'_>) -> Answer<Option<Time>> {
    let text = value.text()?;
    check_characters(text)?;
    Ok(exactly(text.split(':')).and_then(time_of))
}

/// Writes a time with six digits of its fraction, or with none.
pub(super) fn time_text(time: Time) -> String {
    match time.subsec_nanosecond() {
        0 => time.to_string(),
        _ => format!("{time:.6}"),
    }
}

/// Adds a duration, within the years that Python has.
pub(super) fn shifted(time: DateTime, by: SignedDuration) -> Answer<DateTime> {
    let sum = time.checked_add(by).ok().filter(|sum| sum.year() >= 1);
    sum.ok_or_else(|| "the result is not within the years 1 to 9999".into())
}

/// Python reads numbers with other digits, other blanks and underscores too. They must not pass for no time at all.
fn check_characters(text: &str) -> Answer<()> {
    match text
        .bytes()
        .all(|one| matches!(one, b' '..=b'~') && one != b'_')
    {
        true => Ok(()),
        false => Err("expected a date or a time, found a string with other characters".into()),
    }
}

fn exactly<'a, const N: usize>(mut parts: impl Iterator<Item = &'a str>) -> Option<[&'a str; N]> {
    let mut found = [""; N];
    for place in &mut found {
        *place = parts.next()?;
    }
    parts.next().is_none().then_some(found)
}

fn number<T: std::str::FromStr>(text: &str) -> Option<T> {
    text.trim().parse().ok()
}

fn date_of([year, month, day]: [&str; 3]) -> Option<Date> {
    let date = Date::new(number(year)?, number(month)?, number(day)?).ok();
    date.filter(|date| date.year() >= 1)
}

fn time_of([hour, minute, second]: [&str; 3]) -> Option<Time> {
    let (second, fraction) = second.split_once('.').unwrap_or((second, ""));
    if fraction.contains('.') {
        return None;
    }
    let nanoseconds = number::<i32>(&format!("{fraction:0<6.6}"))? * 1000;
    Time::new(number(hour)?, number(minute)?, number(second)?, nanoseconds).ok()
}
