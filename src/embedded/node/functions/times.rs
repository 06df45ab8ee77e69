//! The parts of dates and times, and their truncation. A value that is no date gives NULL.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};

use crate::embedded::node::functions::stored::{Moment, read_time, shifted, time_text};
use crate::embedded::node::functions::value::{Answer, Value, fixed};
use crate::embedded::node::functions::zones;

/// Reads a value that is stored in the zone `stored_in`, as it is in the zone `wanted`. Both are NULL without time zones.
fn local(value: &Value<'_>, wanted: &Value<'_>, stored_in: &Value<'_>) -> Answer<Option<Moment>> {
    let Some(moment) = Moment::read(value)? else {
        return Ok(None);
    };
    match (stored_in.text_or_null()?, wanted.text_or_null()?) {
        (None, None) => Ok(Some(moment)),
        (None, Some(_)) => Err("the time zone of the stored value is NULL".into()),
        (Some(from), to) => {
            zones::zone(from)?;
            let time = moment.with_time()?;
            Ok(Some(match to.filter(|to| *to != from) {
                Some(to) => zones::convert(time, from, to)?.into(),
                None => moment,
            }))
        }
    }
}

fn or_null<T>(found: Option<T>, compute: impl FnOnce(T) -> Answer) -> Answer {
    found.map_or(Ok(Value::Null), compute)
}

fn unknown(unit: &str) -> String {
    format!("there is no unit {unit:?} for this value")
}

pub(super) fn date_extract(arguments: &[Value<'_>]) -> Answer {
    let [unit, value] = fixed(arguments)?;
    or_null(Moment::read(value)?, |moment| part(unit.text()?, moment))
}

pub(super) fn datetime_extract(arguments: &[Value<'_>]) -> Answer {
    let [unit, value, wanted, stored_in] = fixed(arguments)?;
    or_null(local(value, wanted, stored_in)?, |moment| {
        part(unit.text()?, moment)
    })
}

pub(super) fn time_extract(arguments: &[Value<'_>]) -> Answer {
    let [unit, value] = fixed(arguments)?;
    if value.is_null() {
        return Ok(Value::Null);
    }
    or_null(read_time(value)?, |time| part_of_time(unit.text()?, time))
}

fn part(unit: &str, moment: Moment) -> Answer {
    let date = moment.date;
    Ok(Value::Integer(match unit {
        "year" => date.year().into(),
        "iso_year" => date.iso_week_date().year().into(),
        "quarter" => ((date.month() + 2) / 3).into(),
        "month" => date.month().into(),
        "week" => date.iso_week_date().week().into(),
        "week_day" => date.weekday().to_sunday_one_offset().into(),
        "iso_week_day" => date.weekday().to_monday_one_offset().into(),
        "day" => date.day().into(),
        _ => return part_of_time(unit, moment.time.ok_or_else(|| unknown(unit))?),
    }))
}

fn part_of_time(unit: &str, time: Time) -> Answer {
    Ok(Value::Integer(match unit {
        "hour" => time.hour().into(),
        "minute" => time.minute().into(),
        "second" => time.second().into(),
        "microsecond" => (time.subsec_nanosecond() / 1000).into(),
        _ => return Err(unknown(unit)),
    }))
}

pub(super) fn date_trunc(arguments: &[Value<'_>]) -> Answer {
    let [unit, value, wanted, stored_in] = fixed(arguments)?;
    or_null(local(value, wanted, stored_in)?, |moment| {
        Ok(first_day(unit.text()?, moment.date)?.to_string().into())
    })
}

pub(super) fn datetime_trunc(arguments: &[Value<'_>]) -> Answer {
    let [unit, value, wanted, stored_in] = fixed(arguments)?;
    or_null(local(value, wanted, stored_in)?, |moment| {
        let (date, time) = match unit.text()? {
            unit @ ("hour" | "minute" | "second") => {
                (moment.date, first_instant(unit, moment.time()?)?)
            }
            unit => (first_day(unit, moment.date)?, Time::MIN),
        };
        Ok(format!("{date} {time}").into())
    })
}

/// Takes a time of day, with or without a date.
pub(super) fn time_trunc(arguments: &[Value<'_>]) -> Answer {
    let [unit, value, wanted, stored_in] = fixed(arguments)?;
    let time = match local(value, wanted, stored_in)? {
        Some(moment) => Some(moment.time()?),
        None if value.is_null() => None,
        None => read_time(value)?,
    };
    or_null(time, |time| {
        Ok(first_instant(unit.text()?, time)?.to_string().into())
    })
}

fn first_day(unit: &str, date: Date) -> Answer<Date> {
    let of_month = |month| Date::new(date.year(), month, 1).map_err(|error| error.to_string());
    match unit {
        "year" => of_month(1),
        "quarter" => of_month((date.month() - 1) / 3 * 3 + 1),
        "month" => of_month(date.month()),
        "week" => {
            let days = i64::from(date.weekday().to_monday_zero_offset());
            let midnight = DateTime::from_parts(date, Time::MIN);
            Ok(shifted(midnight, SignedDuration::from_hours(-24 * days))?.date())
        }
        "day" => Ok(date),
        _ => Err(unknown(unit)),
    }
}

fn first_instant(unit: &str, time: Time) -> Answer<Time> {
    let (minute, second) = match unit {
        "hour" => (0, 0),
        "minute" => (time.minute(), 0),
        "second" => (time.minute(), time.second()),
        _ => return Err(unknown(unit)),
    };
    Time::new(time.hour(), minute, second, 0).map_err(|error| error.to_string())
}

pub(super) fn cast_date(arguments: &[Value<'_>]) -> Answer {
    let [value, wanted, stored_in] = fixed(arguments)?;
    or_null(local(value, wanted, stored_in)?, |moment| {
        Ok(moment.with_time()?.date().to_string().into())
    })
}

pub(super) fn cast_time(arguments: &[Value<'_>]) -> Answer {
    let [value, wanted, stored_in] = fixed(arguments)?;
    or_null(local(value, wanted, stored_in)?, |moment| {
        Ok(time_text(moment.time()?).into())
    })
}
