//! SQLite compares times as texts, and one time has many: its own functions write `2024-03-01 10:00:00`, this driver and
//! go-dqlite `2024-03-01 10:00:00+00:00`. Both are read as the same value, so that value must find both. The
//! statement derives the other texts from the one that is sent, with constant expressions, which leave the
//! column free to be looked up in an index.

use std::collections::BTreeSet;
use std::fmt::Write;

use chrono::{DateTime, FixedOffset, NaiveTime, Timelike};

use crate::dqlite::wire::tuple::timestamp_text;
use crate::value::{Value, ValueRef};

/// Returns the queries for what [`Spellings::all`] lists, for these times in the table `given`. The text continues a WITH, and needs
/// one more query.
pub(super) fn of_given(times: impl Iterator<Item = Time>) -> String {
    let kinds = times.map(|time| Spellings::of(&time, ""));
    let kinds: BTreeSet<_> = kinds.map(|one| (one.digits, one.is_utc)).collect();
    let mut text = String::new();
    for (digits, is_utc) in kinds {
        let (point, len) = if digits == 0 {
            (".", SECOND)
        } else {
            ("", SECOND + 1 + digits)
        };
        let padded = PADDED.iter().filter(|all| **all > digits);
        let zeros = padded.map(|all| point.to_owned() + &"0".repeat(all - digits));
        let (zones, zone, not) = match is_utc {
            true => (&["", "+00:00", "Z"][..], "", ""),
            false => (&[""][..], "||zone", "NOT"),
        };
        // SQLite fills its set faster in order.
        let rows = |zeros| zones.iter().map(move |zone| format!("('{zeros}{zone}')"));
        let ends: BTreeSet<_> = zeros.chain([String::new()]).flat_map(rows).collect();
        // The LIMIT keeps it from computing `t` for each end.
        text += &format!(
            " SELECT t||column1{zone} FROM (SELECT replace(substr(v,1,{len}),' ',column1) t,substr(v,-6) zone \
             FROM (VALUES(' '),('T')) CROSS JOIN given WHERE kind='t' AND length(v)={len}+6 AND {not} substr(v,-6)='+00:00' LIMIT -1) \
             CROSS JOIN (VALUES{}) UNION ALL",
            Vec::from_iter(ends).join(",")
        );
    }
    text + " SELECT replace(substr(v,1,16),' ',column1) FROM given CROSS JOIN (VALUES(' '),('T')) \
            WHERE kind='t' AND substr(v,17)=':00+00:00' \
            UNION ALL SELECT substr(v,1,10) FROM given WHERE kind='t' AND substr(v,12)='00:00:00+00:00' \
            UNION ALL SELECT ifnull(strftime('%s',v)+0,v||'') FROM given WHERE kind='t' AND length(v)=25 UNION ALL"
}

/// A parameter that is a time.
pub(crate) struct Time(pub(crate) DateTime<FixedOffset>);

impl Time {
    pub(crate) fn of(value: &ValueRef<'_>) -> Option<Self> {
        match *value {
            ValueRef::Timestamp(time) => Some(Time(time)),
            _ => None,
        }
    }

    /// Returns the expression that derives another form of the time from its placeholder.
    pub(crate) fn as_form(&self, form: &Value, placeholder: &str) -> String {
        let Value::Text(form) = form else {
            return format!("(strftime('%s',{placeholder})+0)");
        };
        let (from, to) = match form.contains('T') {
            true => (" ", "T"),
            false => ("T", " "),
        };
        let sent = self.sent().replace(from, to);
        let same = sent.chars().zip(form.chars()).take_while(|(a, b)| a == b);
        let len = same.count();
        let rest = String::from_iter(form.chars().skip(len)).replace('\'', "''");
        format!("(replace(substr({placeholder},1,{len}),'{from}','{to}')||'{rest}')")
    }

    /// Returns the text that is sent. It is empty for a year that cannot be sent.
    pub(crate) fn sent(&self) -> String {
        timestamp_text(&self.0).unwrap_or_default()
    }

    /// Returns that text without its offset.
    pub(crate) fn local(&self) -> String {
        let mut text = self.sent();
        text.truncate(text.len().saturating_sub("+00:00".len()));
        text
    }
}

// The lengths of the beginnings of `2024-03-01 10:00:00`.
const DAY: usize = 10;
const MINUTE: usize = 16;
const SECOND: usize = 19;

/// The most digits of a fraction of a second.
const NANOS: usize = 9;
/// The numbers of digits up to which other programs fill it with zeros.
const PADDED: [usize; 4] = [1, 3, 6, NANOS];

/// Expressions for the texts of one time. They depend only on how precise it is, so few statements are prepared.
pub(super) struct Spellings {
    /// The placeholder, whose value is `2024-03-01 10:00:00.5+00:00`, with no zero at the end of the fraction.
    parameter: String,
    /// The number of digits in that fraction.
    digits: usize,
    /// The length of the shortest text of the local time.
    shortest: usize,
    /// Whether a text without an offset means this time.
    is_utc: bool,
}

impl Spellings {
    pub(super) fn of(time: &Time, placeholder: &str) -> Spellings {
        let time = crate::value::time::with_whole_minutes(time.0);
        // chrono counts a leap second in the nanoseconds.
        let fraction = time.nanosecond() % 1_000_000_000;
        let zeros =
            (1..=NANOS as u32).take_while(|power| fraction.is_multiple_of(10_u32.pow(*power)));
        let digits = NANOS - zeros.count();
        Spellings {
            parameter: placeholder.to_owned(),
            digits,
            shortest: match digits {
                0 if time.time() == NaiveTime::MIN => DAY,
                0 if time.second() == 0 => MINUTE,
                0 => SECOND,
                _ => SECOND + 1 + digits,
            },
            is_utc: time.offset().local_minus_utc() == 0,
        }
    }

    /// Returns the expression for the first `len` characters, with `separator` between the day and the time of day.
    fn start(&self, len: usize, separator: char) -> String {
        let parameter = &self.parameter;
        match separator {
            ' ' => format!("substr({parameter},1,{len})"),
            _ => format!(
                "substr({parameter},1,{DAY})||'{separator}'||substr({parameter},{},{})",
                DAY + 2,
                len - DAY - 1
            ),
        }
    }

    /// Returns the expression for the local time, with `digits` digits of a fraction.
    fn local(&self, digits: usize, separator: char) -> String {
        let start = self.start(self.shortest.max(SECOND), separator);
        let point = if self.digits == 0 { "." } else { "" };
        match digits - self.digits {
            0 => start,
            zeros => format!("{start}||'{point}{}'", "0".repeat(zeros)),
        }
    }

    fn offset(&self) -> String {
        format!("substr({},-6)", self.parameter)
    }

    /// Returns the expression for the first text with a blank that means the time, in the order of texts.
    pub(super) fn least(&self) -> String {
        match self.is_utc {
            true => self.start(self.shortest, ' '),
            false => self.parameter.clone(),
        }
    }

    /// Like [`least`](Spellings::least), for the last one.
    pub(super) fn greatest(&self) -> String {
        format!("{}||{}", self.local(NANOS, ' '), self.offset())
    }

    /// Returns the list of what other programs store for the time: with a blank or a T, with or without zeros up to
    /// 1, 3, 6 or 9 digits, with its offset, Z or neither, and as seconds since 1970.
    pub(super) fn all(&self) -> String {
        let mut all = self.parameter.clone();
        // Writing to a string never fails.
        let mut push = |text: &str, end: &str| _ = write!(all, ",{text}{end}");
        let offset = format!("||{}", self.offset());
        let padded = PADDED.into_iter().filter(|digits| *digits > self.digits);
        for separator in [' ', 'T'] {
            for digits in padded.clone().chain([self.digits]) {
                let local = self.local(digits, separator);
                if (separator, digits) != (' ', self.digits) {
                    push(&local, &offset);
                }
                if self.is_utc {
                    push(&local, "");
                    push(&local, "||'Z'");
                }
            }
            if self.is_utc && self.shortest <= MINUTE {
                push(&self.start(MINUTE, separator), "");
            }
        }
        if self.is_utc && self.shortest == DAY {
            push(&self.start(DAY, ' '), "");
        }
        if self.digits == 0 {
            // NULL in the list would make NOT IN find no row.
            let seconds = format!("strftime('%s',{})+0", self.parameter);
            push(&format!("ifnull({seconds},{})", self.parameter), "");
        }
        all
    }
}
