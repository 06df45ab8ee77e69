//! The conversion of a time between time zones.

use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp};

use crate::embedded::node::functions::stored::shifted;
use crate::embedded::node::functions::value::Answer;
use crate::process::PerProcess;

/// The zones of the system, which Python uses too, or those in the library where the system has none.
struct Zones(TimeZoneDatabase);

impl Default for Zones {
    fn default() -> Self {
        Zones(TimeZoneDatabase::from_env())
    }
}

/// jiff's own database has a lock that a forked child may find taken.
static ZONES: PerProcess<Zones> = PerProcess::new();

pub(super) fn zone(name: &str) -> Answer<TimeZone> {
    (ZONES.get().0.get(name)).map_err(|_| {
        format!("the node has no time zone {name:?}; check the name, or update its tzdata package")
    })
}

/// Returns what the clocks of `to` show when those of `from` show `time`.
///
/// `to` is a zone, a zone with an offset such as `UTC+03:30`, or an offset from `from` such as `-05`.
pub(super) fn convert(time: DateTime, from: &str, to: &str) -> Answer<DateTime> {
    let (to, offset) = split_offset(to)?;
    let time = shifted(time, offset)?;
    if to.is_empty() || to == from {
        return Ok(time);
    }
    // Python reads a time that is skipped or repeated with the offset before the change.
    let offset = match zone(from)?.to_ambiguous_timestamp(time).offset() {
        AmbiguousOffset::Unambiguous { offset } => offset,
        AmbiguousOffset::Gap { before, .. } | AmbiguousOffset::Fold { before, .. } => before,
    };
    let in_utc = shifted(time, -duration(offset))?;
    // jiff's instants end a day before its dates.
    let instant = Offset::UTC.to_timestamp(in_utc).unwrap_or(Timestamp::MAX);
    // Before 1970, jiff would round a fraction of a second up to the next change of offset.
    let fraction = SignedDuration::from_nanos(in_utc.subsec_nanosecond().into());
    let second = instant.checked_sub(fraction).unwrap_or(instant);
    shifted(in_utc, duration(zone(to)?.to_offset(second)))
}

fn duration(offset: Offset) -> SignedDuration {
    SignedDuration::from_secs(offset.seconds().into())
}

/// Splits `HH` or `H:MM` and its sign off a name. One digit is a part of the name, as in `Etc/GMT+5`.
fn split_offset(name: &str) -> Answer<(&str, SignedDuration)> {
    let signed = |(sign, factor)| name.rsplit_once(sign).map(|parts| (parts, factor));
    let found = [('+', 1), ('-', -1)].into_iter().find_map(signed);
    let is_offset =
        |text: &str| text.len() > 1 && text.starts_with(|one: char| one.is_ascii_digit());
    let Some(((zone, offset), factor)) = found.filter(|((_, offset), _)| is_offset(offset)) else {
        return Ok((name, SignedDuration::ZERO));
    };
    let part = |text: &str, limit: i64| {
        let is_plain = text.len() <= 2 && text.bytes().all(|one| one.is_ascii_digit());
        (text.parse::<i64>().ok()).filter(|number| is_plain && *number < limit)
    };
    let (hours, minutes) = offset.split_once(':').unwrap_or((offset, "0"));
    match part(hours, 24).zip(part(minutes, 60)) {
        Some((hours, minutes)) => Ok((
            zone,
            SignedDuration::from_mins(factor * (60 * hours + minutes)),
        )),
        None => Err(format!(
            "the offset of the time zone {name:?} is not of the form +05:30"
        )),
    }
}
