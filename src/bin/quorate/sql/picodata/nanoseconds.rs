//! Picodata stores times to the nanosecond, but its protocol has only microseconds. A cast to or from a text has all
//! digits.

use chrono::{DateTime, FixedOffset, SecondsFormat, TimeDelta, Timelike};
use quorate::{Value, ValueRef};

/// Returns the column that is selected after all others for a column of times.
pub(crate) fn as_text(name: &str) -> String {
    format!("CAST({name} AS TEXT)")
}

/// Gives the times at the indexes `times` the nanoseconds of their texts, which end the row, and removes those.
pub(crate) fn restore(row: &mut Vec<ValueRef<'_>>, times: &[usize]) {
    let texts = row.split_off(row.len().saturating_sub(times.len()));
    for (index, text) in times.iter().zip(texts) {
        if let (Some(ValueRef::Timestamp(time)), ValueRef::Text(text)) = (row.get_mut(*index), text)
        {
            *time = with_fraction(*time, text).unwrap_or(*time);
        }
    }
}

fn with_fraction(time: DateTime<FixedOffset>, text: &str) -> Option<DateTime<FixedOffset>> {
    let digits = text.split_once('.')?.1.get(..9)?;
    let nanoseconds: u32 = digits.parse().ok()?;
    // The server cuts a time towards the year 2000, so an earlier one may have reached the next second.
    let is_later = time.nanosecond() / 1000 != nanoseconds / 1000;
    (time - TimeDelta::microseconds(is_later.into())).with_nanosecond(nanoseconds)
}

/// Reports whether a value is a time that a parameter would cut.
pub(crate) fn has_nanoseconds(value: &Value) -> bool {
    matches!(value, Value::Timestamp(time) if time.nanosecond() % 1000 != 0)
}

/// Turns a time into a text with all its digits, in UTC like a parameter.
pub(crate) fn to_text(value: &mut Value) {
    if let Value::Timestamp(time) = value {
        *value = Value::Text(time.to_utc().to_rfc3339_opts(SecondsFormat::AutoSi, true));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_gets_the_digits_of_its_text() {
        let time = |text| ValueRef::Timestamp(DateTime::parse_from_rfc3339(text).unwrap());
        for (sent, text, whole) in [
            (
                "2024-05-06T04:08:09.123456Z",
                "2024-05-06T07:08:09.123456789+0300",
                "2024-05-06T04:08:09.123456789Z",
            ),
            (
                "1990-01-01T00:00:00Z",
                "1989-12-31T23:59:59.999999001Z",
                "1989-12-31T23:59:59.999999001Z",
            ),
            (
                "2024-05-06T04:08:09.123Z",
                "2024-05-06T07:08:09.123+03000",
                "2024-05-06T04:08:09.123Z",
            ),
            (
                "2024-05-06T04:08:09Z",
                "2024-05-06T04:08:09Z",
                "2024-05-06T04:08:09Z",
            ),
        ] {
            let mut row = vec![ValueRef::Int(1), time(sent), ValueRef::Text(text)];
            restore(&mut row, &[1]);
            assert_eq!(row, [ValueRef::Int(1), time(whole)]);
        }
    }
}
