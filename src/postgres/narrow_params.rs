//! Parameters whose type drops a part of a value, so that it matters whether the type is still that of the column.
//!
//! A prepared statement keeps the types of its parameters when another session changes a column, and PostgreSQL casts from
//! the old type without a word. Most values survive that. For one that does not, the statement is prepared again before it
//! runs, which costs a round trip.

use postgres_types::Type;

use crate::postgres::own_types::Declared;
use crate::postgres::server::Server;
use crate::postgres::value::array::element_of;
use crate::postgres::value::encode::base;
use crate::sql::{self, Dialect};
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
}

impl NarrowParams {
    /// Picodata refuses a statement that is older than its table.
    pub(crate) fn of(text: &str, types: &[Type], server: Server) -> Self {
        let types = types.iter().map(|kind| {
            let kind = base(kind);
            element_of(kind).map_or(kind, base).clone()
        });
        let is_narrow = |(_, kind): &(usize, Type)| {
            use Type as T;
            server == Server::Postgres
                && matches!(
                    *kind,
                    T::FLOAT4 | T::FLOAT8 | T::TIMESTAMP | T::DATE | T::TIME | T::BPCHAR
                )
        };
        let mut params: Vec<_> = types.enumerate().filter(is_narrow).collect();
        if !params.is_empty() {
            let casts = sql::flows(text, Dialect::Postgres)
                .into_iter()
                .filter(|flow| flow.is_cast);
            let casts: std::collections::HashSet<_> = casts.map(|cast| cast.index).collect();
            params.retain(|(index, _)| !casts.contains(index));
        }
        NarrowParams {
            params: params.into(),
            transaction: None,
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

    /// Reports whether a wider type would keep more of one of these values. `is_utc` is about the session's time zone.
    pub(crate) fn narrows(&self, values: &[ValueRef<'_>], is_utc: bool) -> bool {
        self.params.iter().any(|(index, kind)| {
            let value = values.get(*index);
            value.is_some_and(|value| narrows(value.untyped(), kind, is_utc))
        })
    }
}

fn narrows(value: ValueRef<'_>, kind: &Type, is_utc: bool) -> bool {
    let is_single = |number: f64| f64::from(number as f32) == number || number.is_nan();
    let digits = |text: &str| text.bytes().filter(u8::is_ascii_digit).count();
    // An offset, or the name of a zone.
    let has_zone = |text: &str| text.contains(|c: char| !c.is_ascii_digit() && !" :.T".contains(c));
    match (value, kind) {
        (ValueRef::Null | ValueRef::Date(_), _) => false,
        // A list. Python and Go write its doubles with no more digits than they have.
        (ValueRef::Json(_), kind) => matches!(*kind, Type::FLOAT4 | Type::TIMESTAMP),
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
            !is_utc || time.offset().local_minus_utc() != 0
        }
        (ValueRef::Text(text), &Type::TIMESTAMP) => text.get(DATE_LENGTH..).is_some_and(has_zone),
        (ValueRef::Text(text), &Type::TIME) => has_zone(text),
        (ValueRef::Text(text), &Type::DATE) => text.len() > DATE_LENGTH,
        (ValueRef::Text(text), &Type::BPCHAR) => text.ends_with(' '),
        _ => false,
    }
}
