//! Which parameters of a statement get the type of their value, in place of the one that PostgreSQL derives from the text.
//!
//! The derived type is right for a value that is stored, cast or compared with a column, where it also keeps indexes in use.
//! Elsewhere it is a guess: `cents / $1` makes 100.0 an integer, and `$1 <= $2` makes texts of two numbers. There the value's
//! own type is declared. Texts, bytes and JSON never have one, unless `parameter_types=value` declares all but texts, as psycopg
//! does. Even then, a value that is only stored or cast needs none if the derived type is its own. So the rows of a bulk insert
//! share one statement, whichever of their values are NULL or small.
//!
//! A whole float or decimal number that takes part in no division is an integer where it is compared. Its own type would convert
//! the integers beside it, which costs them their index and, beyond 2^53, their digits.
//!
//! Picodata derives types in the same way. There, only floats and decimal numbers get their own.

use std::borrow::Cow;
use std::collections::BTreeSet;

use postgres_types::Type;

use crate::postgres::value::encode::base;
use crate::sql::{self, Dialect, Fate, Flow, Usage};
use crate::value::ValueRef;
use crate::value::decimal::exact_integer;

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
    /// Unless the derived type holds the value as it is. That type is `None` until the text has been described.
    Other(Option<Type>),
    /// On Picodata, a double without a fraction; see `picodata::doubles`.
    Whole,
    /// On Picodata, a float or a decimal number that would lose its meaning as an integer.
    NoInteger,
    /// On Picodata, a decimal number that would become a text.
    NoText,
}

/// What becomes of a parameter, in all of its places.
#[derive(Debug, Clone, Copy, Default)]
struct Reach {
    is_compared: bool,
    is_stored: bool,
    is_returned: bool,
    is_computed: bool,
    is_multiplied: bool,
    /// Whether it takes part in a division, or goes where it cannot be followed.
    needs_type: bool,
    /// Whether it is a dividend or a divisor, or a part of one.
    is_in_division: bool,
    places: usize,
}

impl Reach {
    /// Returns that of each parameter, and the highest usage of its places.
    fn all(flows: Vec<Flow>) -> Vec<(Usage, Reach)> {
        let count = flows.iter().map(|flow| flow.index + 1).max();
        let mut all = vec![(Usage::Converted, Reach::default()); count.unwrap_or(0)];
        for flow in flows {
            let Some((usage, reach)) = all.get_mut(flow.index) else {
                continue;
            };
            *usage = flow.usage.max(*usage);
            reach.places += 1;
            for path in flow.paths() {
                reach.is_compared |= matches!(path.fate, Fate::Compared(_) | Fate::Listed);
                reach.is_stored |= path.fate == Fate::Stored;
                reach.is_returned |= path.fate == Fate::Returned;
                reach.is_computed |= !path.arithmetic.is_empty() || !path.functions.is_empty();
                reach.is_in_division |= path.is_in_division;
                reach.is_multiplied |= path.arithmetic.multiplies;
                reach.needs_type |= path.arithmetic.divides || path.fate == Fate::Other;
            }
            let is_lost = |path: &sql::Path| path.fate == Fate::Selected;
            reach.needs_type |=
                flow.later.iter().any(is_lost) || flow.later.is_empty() && is_lost(&flow.path);
        }
        all
    }

    fn is_only_compared(self) -> bool {
        self.is_compared
            && !(self.is_stored || self.is_returned || self.is_computed || self.needs_type)
    }

    /// Reports whether a value keeps its meaning as an integer of Picodata, or is left to the conversion to one.
    #[inline]
    fn takes_as_integer(self, value: ValueRef<'_>) -> bool {
        let is_whole = match value {
            ValueRef::Float(number) => number as i64 as f64 == number,
            ValueRef::Decimal(text) => exact_integer::<i64>(text).is_some(),
            _ => return true,
        };
        is_whole && !(self.needs_type || self.is_in_division || self.is_returned)
    }

    /// Returns the type of a whole float or decimal number, if that is not its own.
    fn type_of_whole(self, value: ValueRef<'_>, derived: Option<&Type>) -> Option<Type> {
        let (whole, is_float) = match value {
            // The type of a result does not depend on the value.
            _ if self.needs_type || self.is_returned => return None,
            // Sums of larger ones could overflow.
            ValueRef::Float(number) if number.fract() == 0.0 && number.abs() < 4e18 => {
                (number as i64, true)
            }
            ValueRef::Decimal(text) => (exact_integer(text)?, false),
            _ => return None,
        };
        let is_long = derived == Some(&Type::INT8);
        let is_integer = is_long || matches!(derived, Some(&Type::INT2 | &Type::INT4));
        let is_open = matches!(derived, None | Some(&Type::TEXT));
        // A decimal number loses no digits.
        let is_wanted = match self.is_stored {
            true => is_float && (is_integer || is_open && self.is_computed),
            false => self.is_compared && (is_integer || is_open),
        };
        let may_overflow = self.is_multiplied
            && (is_long || !is_integer || i32::try_from(whole).is_err())
            || self.is_computed && whole.unsigned_abs() > 1 << 62;
        match may_overflow {
            true => (is_wanted && is_integer).then_some(Type::NUMERIC),
            false => is_wanted.then_some(Type::INT8),
        }
    }
}

/// The rule for the parameters of one text, by their indexes. Most need none.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnTypes(Box<[(usize, When, Reach)]>);

impl OwnTypes {
    /// Returns the rule for a text as it is sent, whose parameters have these derived types.
    pub(crate) fn beside(text: &str, dialect: Dialect, derived: &[Type]) -> Self {
        if derived.is_empty() {
            return OwnTypes::default();
        }
        let all = parameters(text, dialect).zip(derived);
        let open = all.filter(|((_, (usage, _)), _)| *usage != Usage::Converted);
        let when = |((index, (usage, reach)), kind): ((usize, (Usage, Reach)), &Type)| {
            // In a row or in COALESCE, a column has given it its type as well.
            let usage = match reach.is_only_compared() && *base(kind) != Type::TEXT {
                true => Usage::Compared,
                false => usage,
            };
            (index, When::Unlike(base(kind).clone(), usage), reach)
        };
        OwnTypes(open.map(when).collect())
    }

    /// Returns the rule for a text whose derived types are not known, or with `is_always` do not count.
    pub(crate) fn alone(text: &str, dialect: Dialect, is_always: bool) -> Self {
        let when = |(index, (usage, reach))| match usage {
            _ if is_always => Some((index, When::Always, reach)),
            Usage::Computed => Some((index, When::Underived, reach)),
            Usage::Converted | Usage::Compared => None,
        };
        OwnTypes(parameters(text, dialect).filter_map(when).collect())
    }

    /// Returns the rule of `parameter_types=value` for a text that is about to be described.
    pub(crate) fn deferring(text: &str, dialect: Dialect) -> Self {
        let when = |(index, (usage, reach)): (usize, (Usage, Reach))| match (usage, reach.places) {
            (Usage::Converted, 1) => (index, When::Other(None), reach),
            _ => (index, When::Always, reach),
        };
        OwnTypes(parameters(text, dialect).map(when).collect())
    }

    /// Completes such a rule with the types that the server has derived.
    pub(crate) fn with_derived(mut self, derived: &[Type]) -> Self {
        for (index, when, _) in &mut self.0 {
            if let When::Other(kind) = when {
                *kind = derived.get(*index).map(base).cloned();
            }
        }
        self
    }

    /// Returns the rule for a text of Picodata, whose parameters have these derived type numbers. The doubles at the indexes `keys`
    /// are declared as such where their values are whole.
    pub(crate) fn for_picodata(text: &str, derived: &[u32], keys: &BTreeSet<usize>) -> Self {
        if derived.is_empty() {
            return OwnTypes::default();
        }
        let all = Reach::all(sql::picodata_flows(text))
            .into_iter()
            .zip(derived);
        let when = |(index, ((usage, reach), kind)): (usize, ((Usage, Reach), &u32))| {
            let when = match (Type::from_oid(*kind)?, usage) {
                _ if keys.contains(&index) => When::Whole,
                (Type::INT8, Usage::Compared | Usage::Computed) => When::NoInteger,
                (Type::TEXT, Usage::Computed) => When::NoText,
                _ => return None,
            };
            Some((index, when, reach))
        };
        OwnTypes(all.enumerate().filter_map(when).collect())
    }

    /// Reports whether Picodata would drop a remainder if a parameter kept its derived type.
    pub(crate) fn divides(&self, index: usize) -> bool {
        (self.0.iter())
            .any(|one| matches!(one, (at, When::NoInteger, reach) if *at == index && reach.is_in_division))
    }

    /// Returns the number of parameters that may get a type.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reports whether the text has derived types, which serve where the server refuses a declared one.
    pub(crate) fn has_derived(&self) -> bool {
        (self.0.iter())
            .any(|(_, when, _)| matches!(when, When::Unlike(..) | When::NoInteger | When::NoText))
    }

    /// Returns the types to declare for these values, in the order of the parameters.
    #[inline]
    pub(crate) fn of<'a>(&'a self, values: &'a [ValueRef<'_>]) -> impl Iterator<Item = Declared> {
        self.0.iter().filter_map(|(index, when, reach)| {
            let value = *values.get(*index)?;
            let own = match when {
                When::Unlike(derived, usage) if keeps_meaning(value, derived, *usage) => None,
                When::Unlike(derived, _) => match reach.type_of_whole(value, Some(derived)) {
                    Some(kind) => (kind != *derived).then(|| kind.oid()),
                    None => own_type(value, false),
                },
                When::Underived => match reach.type_of_whole(value, None) {
                    Some(kind) => Some(kind.oid()),
                    None => own_type(value, false),
                },
                When::Other(None) => None,
                When::Other(Some(derived)) if holds_as_it_is(derived, value) => None,
                When::Always | When::Other(_) => own_type(value, true),
                When::Whole => (is_whole(value) == Some(true)).then(|| Type::FLOAT8.oid()),
                When::NoInteger if reach.takes_as_integer(value) => None,
                When::NoInteger => own_type(value, false),
                When::NoText => matches!(value, ValueRef::Decimal(_)).then(|| Type::NUMERIC.oid()),
            };
            own.map(|own| (*index, own))
        })
    }
}

/// Returns the index of each parameter, and what is done with it.
fn parameters(text: &str, dialect: Dialect) -> impl Iterator<Item = (usize, (Usage, Reach))> {
    Reach::all(sql::flows(text, dialect))
        .into_iter()
        .enumerate()
}

/// Reports whether a value, as a double, has no fraction. Returns `None` if it is no number.
pub(crate) fn is_whole(value: ValueRef<'_>) -> Option<bool> {
    match value.untyped() {
        ValueRef::Int(_) => Some(true),
        ValueRef::Float(number) => Some(number.fract() == 0.0),
        ValueRef::Text(text) | ValueRef::Decimal(text) => {
            Some(text.trim().parse::<f64>().ok()?.fract() == 0.0)
        }
        _ => None,
    }
}

/// Returns the number of a value's type. `is_exact` chooses as psycopg does.
pub(crate) fn own_type(value: ValueRef<'_>, is_exact: bool) -> Option<u32> {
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
        ValueRef::Typed(number, _) => return (number != 0).then_some(number),
        // Many programs pass a text as bytes, and JSON stands for arrays too.
        ValueRef::Blob(_) if is_exact => Type::BYTEA,
        ValueRef::Null | ValueRef::Text(_) | ValueRef::Blob(_) | ValueRef::Json(_) => return None,
    };
    Some(kind.oid())
}

/// Reports whether the server would convert a value from its own type to `derived` without a change.
#[inline]
fn holds_as_it_is(derived: &Type, value: ValueRef<'_>) -> bool {
    match (value, derived) {
        (ValueRef::Int(number), &Type::INT2) => i16::try_from(number).is_ok(),
        (ValueRef::Int(number), &Type::INT4 | &Type::FLOAT8) => i32::try_from(number).is_ok(),
        (ValueRef::Int(_), &Type::INT8 | &Type::NUMERIC) => true,
        _ => own_type(value, true) == Some(derived.oid()),
    }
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

/// Returns values for the types `numbers`, to be sent as texts: the server does not read `7.0` as an integer.
pub(crate) fn with_integers<'p>(
    mut values: Cow<'p, [ValueRef<'p>]>,
    numbers: &[u32],
) -> Cow<'p, [ValueRef<'p>]> {
    if numbers.contains(&Type::INT8.oid()) {
        for (value, number) in values.to_mut().iter_mut().zip(numbers) {
            *value = match *value {
                other if *number != Type::INT8.oid() => other,
                ValueRef::Float(whole) => ValueRef::Int(whole as i64),
                ValueRef::Decimal(text) => exact_integer(text).map_or(*value, ValueRef::Int),
                other => other,
            };
        }
    }
    values
}

/// Returns the type numbers of a Parse message, in which 0 leaves a type to the server. Of two for a parameter, the last counts.
pub(crate) fn numbers(declared: &[Declared]) -> Vec<u32> {
    let mut numbers = vec![
        0;
        declared
            .iter()
            .map(|(index, _)| index + 1)
            .max()
            .unwrap_or(0)
    ];
    for (index, number) in declared {
        if let Some(place) = numbers.get_mut(*index) {
            *place = *number;
        }
    }
    numbers
}
