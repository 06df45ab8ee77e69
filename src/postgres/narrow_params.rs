//! Parameters whose type drops a part of a value, so that it matters whether the type is still that of the column.
//!
//! A prepared statement keeps the types of its parameters when another session changes a column, and PostgreSQL casts from
//! the old type without a word. Most values survive that. For one that does not, the statement is prepared again before it
//! runs, which costs a round trip.

use std::collections::HashSet;

use postgres_types::Type;
use uuid::Uuid;

use crate::postgres::options::ConnectOptions;
use crate::postgres::own_types::{Declared, own_type};
use crate::postgres::server::Server;
use crate::postgres::settings::Settings;
use crate::postgres::value::array::element_of;
use crate::postgres::value::encode::base;
use crate::sql::{self, Dialect, Fate, Flow};
use crate::value::ValueRef;

/// The length of `2024-01-31`.
const DATE_LENGTH: usize = 10;

/// The parameters of a statement that have a narrow type and no cast, each with its index.
#[derive(Debug, Default)]
pub(crate) struct NarrowParams {
    params: Box<[(usize, Type)]>,
    /// The transaction in which the statement was prepared, as the number of those that had ended before. It holds a lock
    /// on the statement's tables.
    pub(crate) transaction: Option<u64>,
    /// Whether each value but a string is sent as its own type anyway.
    has_own_types: bool,
}

impl NarrowParams {
    /// Picodata refuses a statement that is older than its table.
    pub(crate) fn of(text: &str, types: &[Type], options: &ConnectOptions) -> Self {
        let types = types.iter().map(|kind| {
            let kind = base(kind);
            let element = element_of(kind).map(base);
            element
                .filter(|one| !is_identifier(one))
                .unwrap_or(kind)
                .clone()
        });
        let is_narrow = |(_, kind): &(usize, Type)| {
            use Type as T;
            options.server == Server::Postgres
                && (is_identifier(kind)
                    || matches!(
                        *kind,
                        T::FLOAT4 | T::FLOAT8 | T::TIMESTAMP | T::DATE | T::TIME | T::BPCHAR
                    ))
        };
        let mut params: Vec<_> = types.enumerate().filter(is_narrow).collect();
        if !params.is_empty() {
            let flows = sql::flows(text, Dialect::Postgres);
            let all = |is_one: fn(&Flow) -> bool| -> HashSet<_> {
                flows
                    .iter()
                    .filter(|flow| is_one(flow))
                    .map(|flow| flow.index)
                    .collect()
            };
            let casts = all(|flow| flow.is_cast);
            // The server refuses to compare an identifier with a text.
            let kept = all(|flow| !matches!(flow.path.fate, Fate::Compared(_) | Fate::Listed));
            params.retain(|(index, kind)| {
                !casts.contains(index) && (kept.contains(index) || !is_identifier(kind))
            });
        }
        NarrowParams {
            params: params.into(),
            transaction: None,
            has_own_types: options.has_own_types,
        }
    }

    /// Leaves out the parameters whose type is that of their value.
    pub(crate) fn without(mut self, declared: &[Declared], fitted: &[Declared]) -> Self {
        let mut params = self.params.into_vec();
        let has =
            |all: &[Declared], index: usize| all.binary_search_by_key(&index, |one| one.0).is_ok();
        params.retain(|(index, _)| !has(declared, *index) || has(fitted, *index));
        self.params = params.into();
        self
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.params.is_empty()
    }

    /// Reports whether a wider type would keep more of one of these values.
    pub(crate) fn narrows(&self, values: &[ValueRef<'_>], settings: &Settings) -> bool {
        self.params.iter().any(|(index, kind)| {
            let may_be_parsed =
                |value: &&_| !self.has_own_types || own_type(**value, true).is_none();
            let value = values.get(*index).filter(may_be_parsed);
            value.is_some_and(|value| narrows(value.untyped(), kind, settings))
        })
    }
}

/// Reports whether it or its element is a type for codes and keys, whose spelling counts once their column has become a text.
fn is_identifier(kind: &Type) -> bool {
    matches!(
        *element_of(kind).map_or(kind, base),
        Type::INT2 | Type::INT4 | Type::INT8 | Type::NUMERIC | Type::UUID
    )
}

/// Reports whether a string is known to be the same after a cast to this type and back. `007` would return from an integer as `7`.
pub(crate) fn keeps_text(text: &str, kind: &Type) -> bool {
    let has_digits = |part: &str| !part.is_empty() && part.bytes().all(|one| one.is_ascii_digit());
    let is_plain_number = || {
        let size = text
            .strip_prefix('-')
            .filter(|size| size.contains(|c| c > '0'))
            .unwrap_or(text);
        let (whole, fraction) = size.split_once('.').unwrap_or((size, "0"));
        has_digits(whole) && has_digits(fraction) && (whole == "0" || !whole.starts_with('0'))
    };
    match *kind {
        Type::INT2 => is_plain_number() && text.parse::<i16>().is_ok(),
        Type::INT4 => is_plain_number() && text.parse::<i32>().is_ok(),
        Type::INT8 => is_plain_number() && text.parse::<i64>().is_ok(),
        Type::NUMERIC => is_plain_number(),
        Type::UUID => Uuid::try_parse(text)
            .is_ok_and(|uuid| uuid.hyphenated().encode_lower(&mut Uuid::encode_buffer()) == text),
        _ => false,
    }
}

/// The strings of a JSON list or an array literal, if it has no backslash.
fn quoted(list: &str) -> impl Iterator<Item = &str> {
    list.split('"').skip(1).step_by(2)
}

fn narrows(value: ValueRef<'_>, kind: &Type, settings: &Settings) -> bool {
    let is_single = |number: f64| f64::from(number as f32) == number || number.is_nan();
    let digits = |text: &str| text.bytes().filter(u8::is_ascii_digit).count();
    // An offset, or the name of a zone.
    let has_zone = |text: &str| text.contains(|c: char| !c.is_ascii_digit() && !" :.T".contains(c));
    if let Some(element) = element_of(kind).map(base) {
        let changes = |text: &str| !text.is_empty() && text != "NULL" && !keeps_text(text, element);
        return match value {
            ValueRef::Json(list) => quoted(list).any(changes),
            ValueRef::Text(list) => {
                quoted(list).any(changes) || list.split(['{', '}', ',', '"']).any(changes)
            }
            _ => false,
        };
    }
    match (value, kind) {
        (ValueRef::Null | ValueRef::Date(_), _) => false,
        // A list. Python and Go write its doubles with no more digits than they have.
        (ValueRef::Json(list), kind) => {
            matches!(*kind, Type::FLOAT4 | Type::TIMESTAMP)
                || list.contains('\\')
                || quoted(list).any(|one| narrows(ValueRef::Text(one), kind, settings))
        }
        (ValueRef::Int(number), &Type::FLOAT4) => !is_single(number as f64),
        (ValueRef::Float(number), &Type::FLOAT4) => !is_single(number),
        (ValueRef::Text(text) | ValueRef::Decimal(text), &Type::FLOAT4) => {
            digits(text) > f32::DIGITS as usize || !text.trim().parse().is_ok_and(is_single)
        }
        (ValueRef::Text(text) | ValueRef::Decimal(text), &Type::FLOAT8) => {
            digits(text) > f64::DIGITS as usize
        }
        // The server would take the local time as one of the session's zone.
        (ValueRef::Timestamp(time), &Type::TIMESTAMP | &Type::DATE | &Type::TIME) => {
            !settings.is_utc() || time.offset().local_minus_utc() != 0
        }
        (ValueRef::Text(text), &Type::TIMESTAMP) => text.get(DATE_LENGTH..).is_some_and(has_zone),
        (ValueRef::Text(text), &Type::TIME) => has_zone(text),
        (ValueRef::Text(text), &Type::DATE) => text.len() > DATE_LENGTH,
        (ValueRef::Text(text), &Type::BPCHAR) => {
            text.ends_with(' ') || text.contains(" \"") || text.contains("\\ ")
        }
        (ValueRef::Text(text), kind) => is_identifier(kind) && !keeps_text(text, kind),
        _ => false,
    }
}
