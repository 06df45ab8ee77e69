//! Parameters that SQLite would take for something else: lists, and decimal numbers and times that are compared.
//!
//! A decimal number is sent as a text, so that a TEXT column keeps its digits. SQLite sorts every text after every number, so the
//! statement casts it where it is compared.
//!
//! SQLite compares times as texts, and one time has many: its own functions write `2024-03-01 10:00:00`, this driver and
//! go-dqlite `2024-03-01 10:00:00+00:00`. Both are read as the same value, so that value must find both. It is always
//! sent as the same text, and the statement derives the others from that with constant expressions, which leave the
//! column free to be looked up in an index.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt::Write;
use std::ops::Range;

use chrono::{DateTime, FixedOffset, NaiveTime, Timelike};

use crate::error::{Error, ErrorKind, Result};
use crate::sql::{Comparison, Fate, Flow, Function, Path, Role, Scanned, Texts};
use crate::value::ValueRef;
use crate::value::decimal::{Decimal, check_range, exact_float};
use crate::value::params::{
    BatchItem, Params, ParamsRef, at, by_position, is_list, list_as_member,
};

/// Returns the text to run in place of `sql` with these parameters.
///
/// # Errors
///
/// [`ErrorKind::Misuse`] for a list in `IN (…)`, and for a decimal number out of range.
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

/// Bytes of a text, and what replaces them.
type Edit = (Range<usize>, String);

#[inline(never)]
fn adapt(sql: &str, scanned: &Scanned, values: &[ValueRef<'_>]) -> Result<Option<String>> {
    for (index, value) in values.iter().enumerate() {
        if let ValueRef::Decimal(text) = value {
            check_range(text).map_err(|error| at(index, error))?;
        }
    }
    let part = |place| sql.get(place).unwrap_or_default();
    let name = |place: &Range<usize>, index: usize| match part(place.clone()) {
        // It is needed several times, and keeps its number.
        "?" => format!("?{}", index + 1),
        name => name.to_owned(),
    };
    let (mut edits, mut done) = (Vec::<Edit>::new(), Vec::new());
    for operand in scanned.operands().iter().cloned() {
        let name = || name(&operand.place, operand.index);
        let text = match (values.get(operand.index), &operand.role) {
            (Some(value), Role::Member | Role::InnerMember) if is_list(value) => {
                let cure = "write a `?` for each element, or `IN (SELECT value FROM json_each(?))`";
                return Err(list_as_member(operand.index, cure));
            }
            (Some(ValueRef::Timestamp(time)), Role::Equal { .. } | Role::Member) => {
                Spellings::of(time, name()).all()
            }
            (Some(ValueRef::Timestamp(time)), Role::Start) => Spellings::of(time, name()).least(),
            (Some(ValueRef::Timestamp(time)), Role::End) => Spellings::of(time, name()).greatest(),
            // A list has no affinity, so the index of a TEXT column stays in use.
            (Some(ValueRef::Decimal(text)), Role::Equal { .. }) if is_number(text) => {
                format!("{0},CAST({0} AS NUMERIC)", name())
            }
            _ => continue,
        };
        done.push(operand.place.start);
        edits.push(match operand.role {
            Role::Equal {
                whole,
                column,
                is_negated,
            } => {
                let not = if is_negated { "NOT " } else { "" };
                (whole, format!("{} {not}IN ({text})", part(column)))
            }
            _ => (operand.place, text),
        });
    }
    let mut wrappers = Vec::new();
    for flow in
        (scanned.flows().iter()).filter(|flow| done.binary_search(&flow.place.start).is_err())
    {
        let (path, name) = (&flow.path, || name(&flow.place, flow.index));
        match values.get(flow.index) {
            Some(ValueRef::Decimal(text)) => {
                as_number(text, flow, name, &mut wrappers)
                    .map_err(|error| at(flow.index, error))?;
            }
            Some(ValueRef::Timestamp(time)) if path.row.is_none() && path.functions.is_empty() => {
                let text = match path.fate {
                    Fate::Compared(Comparison::Start) => Spellings::of(time, name()).least(),
                    Fate::Compared(Comparison::End) => Spellings::of(time, name()).greatest(),
                    _ => continue,
                };
                edits.push((flow.place.clone(), text));
            }
            _ => {}
        }
    }
    // Of those that end together, the inner one closes first; of those that begin together, the outer one opens first. What
    // completes a `nullif` lies within all else.
    let mut seen = HashSet::new();
    wrappers.retain(|one| seen.insert(one.clone()));
    wrappers
        .sort_by_key(|(bytes, open, _)| (bytes.len(), !matches!(*open, "CASE WHEN" | "nullif(")));
    edits.extend(
        wrappers
            .iter()
            .map(|(bytes, _, close)| (bytes.end..bytes.end, close.clone())),
    );
    edits.extend(
        wrappers
            .iter()
            .rev()
            .map(|(bytes, open, _)| (bytes.start..bytes.start, (*open).to_owned())),
    );
    if edits.is_empty() {
        return Ok(None);
    }
    edits.sort_by_key(|(bytes, _)| (bytes.start, bytes.end));
    let (mut out, mut copied) = (String::new(), 0);
    for (bytes, text) in edits {
        out.extend([part(copied..bytes.start), " ", &text, " "]);
        copied = copied.max(bytes.end);
    }
    out.push_str(part(copied..sql.len()));
    Ok(Some(out))
}

/// Reports whether SQLite has an integer or a float that is equal to a decimal number.
fn is_number(text: &str) -> bool {
    text.parse::<i64>().is_ok() || exact_float(text).is_some_and(f64::is_finite)
}

/// Adds what makes a number of a decimal parameter where it is compared: bytes of the text, with what comes before and after them.
fn as_number(
    text: &str,
    flow: &Flow,
    name: impl Fn() -> String,
    wrappers: &mut Vec<(Range<usize>, &'static str, String)>,
) -> Result<()> {
    let refuse = |text| Err(Error::new(ErrorKind::Misuse, text));
    // Arithmetic converts a text by itself.
    let is_ordered = |path: &Path| {
        path.functions
            .iter()
            .any(|one| matches!(one, Function::Numeric(_)))
            || path.arithmetic.is_empty()
                && matches!(path.fate, Fate::Compared(how) if how != Comparison::Equal)
    };
    // What is equal to no number can only be equal to a text.
    let is_equal = |path: &Path| {
        path.arithmetic.is_empty()
            && matches!(path.fate, Fate::Compared(Comparison::Equal) | Fate::Listed)
            && is_number(text)
    };
    if Decimal::parse(text).is_none() {
        // As texts, NaN and Infinity are greater than all numbers, as in PostgreSQL.
        let is_wrong =
            |path: &Path| !path.arithmetic.is_empty() || is_ordered(path) && text.starts_with('-');
        return match flow.paths().any(is_wrong) {
            true => refuse(
                "SQLite cannot compute with a decimal number that is not finite; pass a float",
            ),
            false => Ok(()),
        };
    }
    let path = &flow.path;
    for function in &path.functions {
        match function {
            Function::Numeric(arguments) => {
                wrappers.extend(
                    arguments
                        .iter()
                        .map(|one| (one.clone(), "", "+0".to_owned())),
                );
            }
            Function::Unless(call, column) if is_number(text) => {
                let arguments = column.iter().chain([&flow.place]);
                wrappers.extend(arguments.map(|one| (one.clone(), "", "+0".to_owned())));
                wrappers.push((
                    call.clone(),
                    "CASE WHEN",
                    format!("IS NOT NULL THEN {} END", name()),
                ));
            }
            Function::NullIf(call) if is_number(text) => {
                wrappers.push((call.clone(), "nullif(", format!(",{}+0)", name())))
            }
            _ => {}
        }
    }
    let is_stored = flow.later.iter().any(|one| one.fate == Fate::Stored);
    let is_needed_later = path.arithmetic.is_empty()
        && flow
            .later
            .iter()
            .any(|one| is_ordered(one) || is_equal(one) && one.columns.is_empty());
    let operand = path.operand.clone();
    if is_needed_later && is_stored && !is_number(text) {
        return refuse(
            "the decimal number is compared as a float, and would be stored as one; pass it as a string, and cast it where \
             it is compared",
        );
    } else if is_needed_later {
        // The cast gives the column its affinity, and a fraction keeps a division from being one of integers.
        let kind = if text.parse::<i64>().is_ok() {
            "NUMERIC"
        } else {
            "REAL"
        };
        wrappers.push((operand, "CAST(", format!("AS {kind})")));
    } else if path.fate == Fate::Listed && is_equal(path) {
        wrappers.push(match path.slot.bytes == flow.place {
            true => (operand, "", format!(",CAST({} AS NUMERIC)", name())),
            false => (operand, "CAST(", "AS NUMERIC)".to_owned()),
        });
    } else if matches!(path.fate, Fate::Compared(_))
        && path.arithmetic.is_empty()
        && (is_ordered(path) || is_equal(path))
    {
        // The affinity of a cast converts a text on the other side too, but rules out the index of an expression.
        let open = if path.faces_number { "+CAST(" } else { "CAST(" };
        wrappers.push((operand, open, "AS NUMERIC)".to_owned()));
    }
    Ok(())
}

/// Returns the list of the forms of a time, which is the value of the placeholder `parameter`.
pub(super) fn all_spellings(time: &DateTime<FixedOffset>, parameter: &str) -> String {
    Spellings::of(time, parameter.to_owned()).all()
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
    /// 1, 3, 6 or 9 digits, with its offset, Z or neither, and as seconds since 1970.
    fn all(&self) -> String {
        let mut all = self.parameter.clone();
        // Writing to a string never fails.
        let mut push = |text: &str, end: &str| _ = write!(all, ",{text}{end}");
        let offset = format!("||{}", self.offset());
        let padded = [1, 3, 6, NANOS]
            .into_iter()
            .filter(|digits| *digits > self.digits);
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
