//! Parameters that SQLite would take for something else: lists, decimal numbers out of range, and times that are compared.
//!
//! SQLite compares times as texts, and one time has many: its own functions write `2024-03-01 10:00:00`, this driver and
//! go-dqlite `2024-03-01 10:00:00+00:00`. Both are read as the same value, so that value must find both. It is always
//! sent as the same text, and the statement derives the others from that with constant expressions, which leave the
//! column free to be looked up in an index.

use std::borrow::Cow;
use std::fmt::Write;

use chrono::{DateTime, FixedOffset, NaiveTime, Timelike};

use crate::error::Result;
use crate::sql::{Role, Scanned, Texts};
use crate::value::ValueRef;
use crate::value::decimal::check_range;
use crate::value::params::{
    BatchItem, Params, ParamsRef, at, by_position, is_list, list_as_member,
};

/// Returns the text to run in place of `sql` with these parameters.
///
/// # Errors
///
/// [`ErrorKind::Misuse`](crate::ErrorKind::Misuse) for a list in `IN (…)`, and for a decimal number out of range.
#[inline]
pub(super) fn adapted<'a>(
    sql: Cow<'a, str>,
    params: ParamsRef<'_>,
    texts: &Texts,
) -> Result<Cow<'a, str>> {
    let matters = |value: &ValueRef<'_>| {
        matches!(
            value,
            ValueRef::Timestamp(_) | ValueRef::Json(_) | ValueRef::Decimal(_)
        )
    };
    let other = match params {
        ParamsRef::Positional(values) if values.iter().any(matters) => {
            adapt(&sql, &texts.get(&sql), values)?
        }
        ParamsRef::Named(named) if named.iter().any(|(_, value)| matters(value)) => {
            let scanned = texts.get(&sql);
            adapt(&sql, &scanned, &by_position(named, scanned.parameters()?)?)?
        }
        _ => None,
    };
    Ok(other.map_or(sql, Cow::Owned))
}

/// Like [`adapted`], for the statements of a batch.
pub(super) fn adapted_items<'a>(
    items: &'a [BatchItem],
    texts: &Texts,
) -> Result<Cow<'a, [BatchItem]>> {
    let mut all = Cow::Borrowed(items);
    for (index, item) in items.iter().enumerate() {
        let sql = item
            .params
            .with_values(|params| adapted(Cow::Borrowed(&item.sql), params, texts));
        if let Cow::Owned(sql) = sql.map_err(|error| error.with_item(index))?
            && let Some(item) = all.to_mut().get_mut(index)
        {
            item.sql = sql.into();
        }
    }
    Ok(all)
}

#[inline(never)]
fn adapt(sql: &str, scanned: &Scanned, values: &[ValueRef<'_>]) -> Result<Option<String>> {
    for (index, value) in values.iter().enumerate() {
        if let ValueRef::Decimal(text) = value {
            check_range(text).map_err(|error| at(index, error))?;
        }
    }
    let part = |place| sql.get(place).unwrap_or_default();
    let (mut out, mut copied) = (String::new(), 0);
    for operand in scanned.operands().iter().cloned() {
        let time = match (values.get(operand.index), &operand.role) {
            (Some(value), Role::Member | Role::InnerMember) if is_list(value) => {
                let cure = "write a `?` for each element, or `IN (SELECT value FROM json_each(?))`";
                return Err(list_as_member(operand.index, cure));
            }
            (Some(ValueRef::Timestamp(time)), _) => time,
            _ => continue,
        };
        let texts = match part(operand.place.clone()) {
            // It is needed several times, and keeps its number.
            "?" => Spellings::of(time, format!("?{}", operand.index + 1)),
            name => Spellings::of(time, name.to_owned()),
        };
        let (place, text) = match operand.role {
            Role::Equal {
                whole,
                column,
                is_negated,
            } => {
                let not = if is_negated { "NOT " } else { "" };
                (whole, format!("{} {not}IN ({})", part(column), texts.all()))
            }
            Role::Member => (operand.place, texts.all()),
            Role::Start => (operand.place, texts.least()),
            Role::End => (operand.place, texts.greatest()),
            Role::InnerMember | Role::Cast => continue,
        };
        out.extend([part(copied..place.start), " ", &text, " "]);
        copied = place.end;
    }
    if out.is_empty() {
        return Ok(None);
    }
    out.push_str(part(copied..sql.len()));
    Ok(Some(out))
}

// The lengths of the beginnings of `2024-03-01 10:00:00`.
const DAY: usize = 10;
const MINUTE: usize = 16;
const SECOND: usize = 19;

/// The most digits of a fraction of a second.
const NANOS: usize = 9;

/// Expressions for the texts of one time. They depend only on how precise it is, so few statements are prepared.
struct Spellings {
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
    fn of(time: &DateTime<FixedOffset>, parameter: String) -> Spellings {
        let time = crate::value::time::with_whole_minutes(*time);
        // chrono counts a leap second in the nanoseconds.
        let fraction = time.nanosecond() % 1_000_000_000;
        let zeros =
            (1..=NANOS as u32).take_while(|power| fraction.is_multiple_of(10_u32.pow(*power)));
        let digits = NANOS - zeros.count();
        Spellings {
            parameter,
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
    fn least(&self) -> String {
        match self.is_utc {
            true => self.start(self.shortest, ' '),
            false => self.parameter.clone(),
        }
    }

    /// Like [`least`](Spellings::least), for the last one.
    fn greatest(&self) -> String {
        format!("{}||{}", self.local(NANOS, ' '), self.offset())
    }

    /// Returns the list of what other programs store for the time: with a blank or a T, with or without zeros up to
    /// milliseconds or microseconds, with its offset, Z or neither, and as seconds since 1970.
    fn all(&self) -> String {
        let mut all = self.parameter.clone();
        // Writing to a string never fails.
        let mut push = |text: &str, end: &str| _ = write!(all, ",{text}{end}");
        let offset = format!("||{}", self.offset());
        let padded = [3, 6].into_iter().filter(|digits| *digits > self.digits);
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
