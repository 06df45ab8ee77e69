//! Converts the times among parameters to UTC, since SQLite compares texts.

use std::borrow::Cow;

use chrono::{DateTime, FixedOffset};

use crate::dqlite::wire::tuple::Offsets;
use crate::error::Result;
use crate::value::ValueRef;
use crate::value::params::{BatchItem, OwnedParams, Params, ParamsRef};

pub(super) fn has_offset(time: &DateTime<FixedOffset>) -> bool {
    time.offset().local_minus_utc() != 0
}

#[inline]
pub(super) fn is_local(value: &ValueRef<'_>) -> bool {
    matches!(value, ValueRef::Timestamp(time) if has_offset(time))
}

/// Calls `then` with the values as the server gets them.
pub(in crate::dqlite::session) fn as_sent<R>(
    offsets: Offsets,
    params: ParamsRef<'_>,
    then: impl FnOnce(ParamsRef<'_>) -> R,
) -> R {
    match params {
        _ if offsets == Offsets::Kept || !params.any(is_local) => then(params),
        ParamsRef::Positional(values) => {
            let sent = values.iter().map(|value| offsets.apply(*value));
            then(ParamsRef::Positional(&Vec::from_iter(sent)))
        }
        ParamsRef::Named(named) => {
            let sent = (named.iter()).map(|(name, value)| (*name, offsets.apply(*value)));
            then(ParamsRef::Named(&Vec::from_iter(sent)))
        }
    }
}

/// Like [`as_sent`], for the statements of a batch.
pub(in crate::dqlite::session) fn items_as_sent(
    offsets: Offsets,
    items: &[BatchItem],
) -> Result<Cow<'_, [BatchItem]>> {
    let mut all = Cow::Borrowed(items);
    for (index, item) in items.iter().enumerate() {
        let sent = item.params.with_values(|params| {
            let differs = offsets == Offsets::Utc && params.any(is_local);
            Ok(differs.then(|| as_sent(offsets, params, |sent| OwnedParams::from(sent))))
        })?;
        if let Some(sent) = sent {
            all.to_mut()[index].params = sent;
        }
    }
    Ok(all)
}
