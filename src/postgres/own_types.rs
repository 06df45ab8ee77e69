//! Which parameters of a statement get the type of their value, in place of the one that PostgreSQL derives from the text.
//!
//! The derived type is right for a value that is stored, cast or compared with a column, where it also keeps indexes in use.
//! Elsewhere it is a guess: `cents / $1` makes 100.0 an integer, and `$1 <= $2` makes texts of two numbers. There the value's
//! own type is declared. Texts, bytes and JSON never have one, unless `parameter_types=value` declares all but texts, as psycopg
//! does.

use postgres_types::Type;

use crate::postgres::value::encode::base;
use crate::sql::{self, Dialect, Usage};
use crate::value::ValueRef;

/// The index of a parameter, and the number of the type that is declared for it.
pub(crate) type Declared = (usize, u32);

/// When a parameter gets the type of its value.
#[derive(Debug, Clone)]
enum When {
    /// If the type that the server has derived would change the value's meaning.
    Unlike(Type, Usage),
    /// If it is a number or a time, because no derived type is known.
    Underived,
    Always,
}

/// The rule for the parameters of one text, by their indexes. Most need none.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnTypes(Box<[(usize, When)]>);

impl OwnTypes {
    /// Returns the rule for a text as it is sent, whose parameters have these derived types.
    pub(crate) fn beside(text: &str, dialect: Dialect, derived: &[Type]) -> Self {
        if derived.is_empty() {
            return OwnTypes::default();
        }
        let all = sql::usages(text, dialect).into_iter().zip(derived);
        let open = (all.enumerate()).filter(|(_, (usage, _))| *usage != Usage::Converted);
        let when = |(index, (usage, kind))| (index, When::Unlike(base(kind).clone(), usage));
        OwnTypes(open.map(when).collect())
    }

    /// Returns the rule for a text whose derived types are not known, or with `is_always` do not count.
    pub(crate) fn alone(text: &str, dialect: Dialect, is_always: bool) -> Self {
        let when = |(index, usage)| match usage {
            _ if is_always => Some((index, When::Always)),
            Usage::Computed => Some((index, When::Underived)),
            Usage::Converted | Usage::Compared => None,
        };
        let all = sql::usages(text, dialect).into_iter().enumerate();
        OwnTypes(all.filter_map(when).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reports whether the text has derived types, which serve where the server refuses a declared one.
    pub(crate) fn has_derived(&self) -> bool {
        matches!(self.0.first(), Some((_, When::Unlike(..))))
    }

    /// Returns the types to declare for these values, in the order of the parameters.
    #[inline]
    pub(crate) fn of<'a>(&'a self, values: &'a [ValueRef<'_>]) -> impl Iterator<Item = Declared> {
        self.0.iter().filter_map(|(index, when)| {
            let value = *values.get(*index)?;
            let own = match when {
                When::Unlike(derived, usage) if keeps_meaning(value, derived, *usage) => None,
                When::Unlike(..) | When::Underived => own_type(value, false),
                When::Always => own_type(value, true),
            };
            own.map(|own| (*index, own))
        })
    }
}

/// Returns the number of a value's type. `is_exact` chooses as psycopg does.
fn own_type(value: ValueRef<'_>, is_exact: bool) -> Option<u32> {
    let kind = match value {
        ValueRef::Bool(_) => Type::BOOL,
        ValueRef::Int(number) if is_exact && i16::try_from(number).is_ok() => Type::INT2,
        ValueRef::Int(number) if i32::try_from(number).is_ok() => Type::INT4,
        ValueRef::Int(_) => Type::INT8,
        ValueRef::Float(_) => Type::FLOAT8,
        ValueRef::Decimal(_) => Type::NUMERIC,
        ValueRef::Timestamp(_) => Type::TIMESTAMPTZ,
        ValueRef::Date(_) => Type::DATE,
        ValueRef::Uuid(_) => Type::UUID,
        ValueRef::Typed(number, _) => return Some(number),
        // Many programs pass a text as bytes, and JSON stands for arrays too.
        ValueRef::Blob(_) if is_exact => Type::BYTEA,
        ValueRef::Null | ValueRef::Text(_) | ValueRef::Blob(_) | ValueRef::Json(_) => return None,
    };
    Some(kind.oid())
}

/// Reports whether a value means the same as a parameter of the type `derived`.
#[inline]
fn keeps_meaning(value: ValueRef<'_>, derived: &Type, usage: Usage) -> bool {
    use Type as T;
    let is_compared = usage == Usage::Compared;
    let holds = |number: i64| match *derived {
        T::INT2 => i16::try_from(number).is_ok(),
        T::INT4 => i32::try_from(number).is_ok(),
        _ => true,
    };
    let is_moment = |number| number == T::TIMESTAMP.oid();
    let is_clock = |number| number == T::TIME.oid() || number == T::TIMETZ.oid();
    match (value, derived) {
        (ValueRef::Int(number), &T::INT2 | &T::INT4 | &T::INT8) => holds(number),
        (ValueRef::Float(number), &T::INT2 | &T::INT4 | &T::INT8) => {
            is_compared && number as i64 as f64 == number && holds(number as i64)
        }
        (ValueRef::Decimal(text) | ValueRef::Typed(_, text), &T::INT2 | &T::INT4 | &T::INT8) => {
            is_compared && text.parse().is_ok_and(holds)
        }
        // The server prefers floats where it has the choice, as for `abs($1)`.
        (ValueRef::Int(_), &T::FLOAT8) => is_compared,
        (ValueRef::Int(_) | ValueRef::Float(_), &T::FLOAT4 | &T::FLOAT8 | &T::NUMERIC)
        | (ValueRef::Int(_), &T::BOOL | &T::OID)
        | (ValueRef::Date(_), &T::TIMESTAMP | &T::TIMESTAMPTZ) => true,
        // Each of these has its rule for a time of another kind.
        (ValueRef::Timestamp(_), &T::TIMESTAMP | &T::DATE | &T::TIME | &T::TIMETZ) => true,
        (ValueRef::Typed(own, _), &T::TIMESTAMPTZ | &T::DATE) if is_moment(own) => true,
        (ValueRef::Typed(own, _), &T::TIME | &T::TIMETZ) if is_moment(own) || is_clock(own) => true,
        // The texts of UUIDs compare as they do.
        (ValueRef::Uuid(_), _) if is_compared => true,
        // The server takes `text` where it has nothing to go by.
        (_, &T::TEXT) => false,
        _ => is_compared || own_type(value, false) == Some(derived.oid()),
    }
}

/// Returns the type numbers of a Parse message, in which 0 leaves a type to the server.
pub(crate) fn numbers(declared: &[Declared]) -> Vec<u32> {
    let mut numbers = vec![0; declared.last().map_or(0, |(index, _)| index + 1)];
    for (index, number) in declared {
        if let Some(place) = numbers.get_mut(*index) {
            *place = *number;
        }
    }
    numbers
}
