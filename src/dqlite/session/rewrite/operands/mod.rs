//! Parameters that SQLite would take for something else: lists, and decimal numbers and times that are compared.

mod decimals;
pub(super) mod edits;
mod scales;
mod ties;
pub(super) mod times;

use std::borrow::Cow;
use std::ops::Range;

use crate::dqlite::session::forms::check_lists;
use crate::dqlite::session::rewrite::operands::decimals::{
    as_number, is_number, keep_exact_quotient,
};
use crate::dqlite::session::rewrite::operands::edits::{Edits, Layer};
use crate::dqlite::session::rewrite::operands::ties::Ties;
use crate::dqlite::session::rewrite::operands::times::{Spellings, Time};
use crate::error::Result;
use crate::sql::{Comparison, Fate, Flow, Texts, Wrapping};
use crate::value::ValueRef;
use crate::value::decimal::check_range;
use crate::value::params::{BatchItem, Params, ParamsRef, at, by_position};

/// From this length on, a query derives the forms of the values in a list. SQLite prepares constant expressions in quadratic time.
const LONG_LIST: usize = 8;

#[inline]
pub(super) fn may_be_adapted(value: &ValueRef<'_>) -> bool {
    matches!(
        value,
        ValueRef::Timestamp(_) | ValueRef::Json(_) | ValueRef::Decimal(_)
    )
}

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
    let other = match params {
        ParamsRef::Positional(values) if values.iter().any(may_be_adapted) => {
            adapt(&sql, texts.get(&sql).flows(), values)?
        }
        ParamsRef::Named(named) if named.iter().any(|(_, value)| may_be_adapted(value)) => {
            let scanned = texts.get(&sql);
            adapt(
                &sql,
                scanned.flows(),
                &by_position(named, scanned.parameters()?)?,
            )?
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
fn adapt(sql: &str, flows: &[Flow], values: &[ValueRef<'_>]) -> Result<Option<String>> {
    for (index, value) in values.iter().enumerate() {
        if let ValueRef::Decimal(text) = value {
            check_range(text).map_err(|error| at(index, error))?;
        }
    }
    check_lists(flows, values)?;
    let (mut edits, mut ties) = (Edits::new(sql, flows), Ties::default());
    for members in flows.chunk_by(|one, next| one.path.list == next.path.list) {
        if let Some(list) = long_list(members) {
            adapt_list(list, members, values, &mut edits);
            continue;
        }
        for flow in members {
            match values.get(flow.index) {
                Some(ValueRef::Decimal(text)) => {
                    as_number(text, flow, &mut edits, &mut ties)
                        .map_err(|error| at(flow.index, error))?;
                    keep_exact_quotient(flow, values, &mut edits);
                }
                Some(value) => adapt_time(value, flow, &mut edits),
                None => {}
            }
        }
    }
    ties.write(&mut edits);
    Ok(edits.apply())
}

fn adapt_time(value: &ValueRef<'_>, flow: &Flow, edits: &mut Edits<'_>) {
    let path = &flow.path;
    let Some(time) = Time::of(value).filter(|_| path.row.is_none() && path.functions.is_empty())
    else {
        return;
    };
    let spellings = || Spellings::of(&time, &edits.name(flow));
    match path.fate {
        _ if flow.equality.is_some() => edits.replace_by_list(flow, spellings().all()),
        Fate::Listed if path.wrapping == Wrapping::None => edits.replace(flow, spellings().all()),
        Fate::Compared(Comparison::Start) => edits.replace(flow, spellings().least()),
        Fate::Compared(Comparison::End) => edits.replace(flow, spellings().greatest()),
        Fate::Compared(Comparison::Sorted) => split_between(&spellings(), flow, edits),
        _ => {}
    }
}

/// Turns `? BETWEEN a AND b` into two comparisons, since each needs another text of the time.
fn split_between(time: &Spellings, flow: &Flow, edits: &mut Edits<'_>) {
    let path = &flow.path;
    let is_whole = path.is_subject && path.wrapping <= Wrapping::Parentheses;
    let (true, [own, low, high]) = (is_whole, &*path.sides) else {
        return;
    };
    let (own, low, high) = (&own.bytes, &low.bytes, &high.bytes);
    let words = |bytes| String::from_iter(edits.part(&bytes).to_lowercase().split_whitespace());
    let not = match (&*words(own.end..low.start), &*words(low.end..high.start)) {
        ("between", "and") => "",
        ("notbetween", "and") => "NOT",
        _ => return,
    };
    edits.replace_bytes(
        own.start..low.start,
        format!("({not}({}>=", time.greatest()),
    );
    edits.replace_bytes(low.end..high.start, format!("AND {}<=", time.least()));
    edits.wrap(high, Layer::Row, "", "))");
}

/// Returns an expression for a time that equals the other side of its comparison in any form, if that side is known. No index
/// serves it. `more` is added to its condition.
pub(super) fn as_other_side(
    time: &Time,
    flow: &Flow,
    edits: &Edits<'_>,
    more: &str,
) -> Option<String> {
    let path = &flow.path;
    let other = &path.sides.iter().find(|one| one.is_opposite_text)?.bytes;
    let is_plain = !path.is_selected && path.functions.is_empty() && path.arithmetic.is_empty();
    (is_plain && edits.within(other.clone()).is_empty()).then(|| {
        let (other, name) = (edits.part(other), edits.name(flow));
        let all = Spellings::of(time, &name).all();
        format!("CASE WHEN ({other})<>{name} AND ({other}) IN ({all}){more} THEN {other} ELSE {name} END")
    })
}

/// Returns the bytes of a long list that consists of these placeholders.
fn long_list(members: &[Flow]) -> Option<&Range<usize>> {
    let (bytes, width) = members.first()?.path.list.as_ref()?;
    let is_bare = |one: &Flow| one.path.wrapping == Wrapping::None;
    (*width >= LONG_LIST && *width == members.len() && members.iter().all(is_bare)).then_some(bytes)
}

fn adapt_list(
    list: &Range<usize>,
    members: &[Flow],
    values: &[ValueRef<'_>],
    edits: &mut Edits<'_>,
) {
    let values = || {
        members
            .iter()
            .map(|flow| values.get(flow.index).unwrap_or(&ValueRef::Null))
    };
    let is_decimal =
        |value: &ValueRef<'_>| matches!(value, ValueRef::Decimal(text) if is_number(text));
    let has_other_scales =
        |value: &ValueRef<'_>| matches!(value, ValueRef::Decimal(text) if scales::is_safe(text));
    let (has_numbers, has_times) = (
        values().any(is_decimal),
        values().any(|one| Time::of(one).is_some()),
    );
    let has_scales = values().any(has_other_scales);
    if !has_numbers && !has_scales && !has_times {
        return;
    }
    for (flow, value) in members.iter().zip(values()) {
        let kind = match (is_decimal(value), has_other_scales(value)) {
            _ if Time::of(value).is_some() => "t",
            (true, true) => "ns",
            (true, false) => "n",
            (false, true) => "s",
            (false, false) => "",
        };
        edits.wrap(&flow.place, Layer::Value, "(", format!(",'{kind}')"));
    }
    let numbers = " UNION ALL SELECT +CAST(v AS NUMERIC) FROM given WHERE kind IN ('n','ns')";
    let scales = has_scales.then(scales::of_given);
    let times = has_times.then(|| times::of_given(values().filter_map(Time::of)));
    let close = [
        ")",
        times.as_deref().unwrap_or_default(),
        // The function does nothing, but `stored_forms` does not follow a time through it.
        " SELECT likely(v) FROM given WHERE kind<>'t'",
        if has_numbers { numbers } else { "" },
        scales.as_deref().unwrap_or_default(),
    ];
    edits.wrap(
        list,
        Layer::Value,
        "WITH given(v,kind) AS (VALUES",
        close.concat(),
    );
}
