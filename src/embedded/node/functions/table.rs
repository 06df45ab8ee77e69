//! The names of the functions.

use std::ffi::CStr;

use sha2::{Sha224, Sha256, Sha384, Sha512};

use crate::embedded::node::functions::aggregates::{Aggregate, Bits, First, Spread};
use crate::embedded::node::functions::value::{Answer, Value};
use crate::embedded::node::functions::{durations, numbers, regexp, texts, times};

/// How a function's result follows from its arguments.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// It is deterministic, and NULL if any argument is.
    Strict,
    /// It is deterministic, and some of its arguments may be NULL.
    Deterministic,
    Random,
}

type Compute = fn(&[Value<'_>]) -> Answer;

pub(super) struct Scalar {
    pub(super) name: &'static CStr,
    pub(super) arguments: u8,
    pub(super) kind: Kind,
    compute: Compute,
}

impl Scalar {
    pub(super) fn call(&self, arguments: &[Value<'_>]) -> Answer {
        if self.kind == Kind::Strict && arguments.iter().any(Value::is_null) {
            return Ok(Value::Null);
        }
        (self.compute)(arguments)
    }
}

const fn scalar(name: &'static CStr, arguments: u8, kind: Kind, compute: Compute) -> Scalar {
    Scalar {
        name,
        arguments,
        kind,
        compute,
    }
}

/// SQLite has the other functions that Django defines: `sign`, and those of mathematics.
#[rustfmt::skip]
pub(super) static SCALARS: [Scalar; 27] = [
    scalar(c"django_date_extract", 2, Kind::Deterministic, times::date_extract),
    scalar(c"django_date_trunc", 4, Kind::Deterministic, times::date_trunc),
    scalar(c"django_datetime_cast_date", 3, Kind::Deterministic, times::cast_date),
    scalar(c"django_datetime_cast_time", 3, Kind::Deterministic, times::cast_time),
    scalar(c"django_datetime_extract", 4, Kind::Deterministic, times::datetime_extract),
    scalar(c"django_datetime_trunc", 4, Kind::Deterministic, times::datetime_trunc),
    scalar(c"django_time_extract", 2, Kind::Deterministic, times::time_extract),
    scalar(c"django_time_trunc", 4, Kind::Deterministic, times::time_trunc),
    scalar(c"django_time_diff", 2, Kind::Strict, durations::time_diff),
    scalar(c"django_timestamp_diff", 2, Kind::Strict, durations::timestamp_diff),
    scalar(c"django_format_dtdelta", 3, Kind::Strict, durations::compute),
    scalar(c"regexp", 2, Kind::Strict, regexp::search),
    scalar(c"lpad", 3, Kind::Strict, texts::pad_left),
    scalar(c"rpad", 3, Kind::Strict, texts::pad_right),
    scalar(c"repeat", 2, Kind::Strict, texts::repeat),
    scalar(c"reverse", 1, Kind::Strict, texts::reverse),
    scalar(c"md5", 1, Kind::Strict, texts::digest::<md5::Md5>),
    scalar(c"sha1", 1, Kind::Strict, texts::sha1),
    scalar(c"sha224", 1, Kind::Strict, texts::digest::<Sha224>),
    scalar(c"sha256", 1, Kind::Strict, texts::digest::<Sha256>),
    scalar(c"sha384", 1, Kind::Strict, texts::digest::<Sha384>),
    scalar(c"sha512", 1, Kind::Strict, texts::digest::<Sha512>),
    scalar(c"bitxor", 2, Kind::Strict, numbers::bit_xor),
    scalar(c"cot", 1, Kind::Strict, numbers::cotangent),
    scalar(c"rand", 0, Kind::Random, numbers::random),
    scalar(c"uuidv4", 0, Kind::Random, numbers::uuid_4),
    scalar(c"uuidv7", 0, Kind::Random, numbers::uuid_7),
];

/// An aggregate function of one argument.
pub(super) struct Aggregator {
    pub(super) name: &'static CStr,
    pub(super) begin: fn() -> Box<dyn Aggregate>,
}

const fn aggregator(name: &'static CStr, begin: fn() -> Box<dyn Aggregate>) -> Aggregator {
    Aggregator { name, begin }
}

#[rustfmt::skip]
pub(super) static AGGREGATORS: [Aggregator; 8] = [
    aggregator(c"var_pop", || Box::new(Spread::of_population())),
    aggregator(c"var_samp", || Box::new(Spread::of_sample())),
    aggregator(c"stddev_pop", || Box::new(Spread::of_population().root())),
    aggregator(c"stddev_samp", || Box::new(Spread::of_sample().root())),
    aggregator(c"any_value", || Box::new(First::default())),
    aggregator(c"bit_and", || Box::new(Bits::new(|a, b| a & b))),
    aggregator(c"bit_or", || Box::new(Bits::new(|a, b| a | b))),
    aggregator(c"bit_xor", || Box::new(Bits::new(|a, b| a ^ b))),
];

/// Calls each function with the lines of a text as its arguments, for the fuzz target.
#[cfg(any(test, fuzzing))]
pub(crate) fn call_each(text: &str) {
    let read = |line: &str| match (line.parse::<i64>(), line.parse::<f64>()) {
        _ if line == "NULL" => Value::Null,
        // A text of this length is made, and a longer one is refused.
        (Ok(1000..=1_000_000_000), _) => Value::Integer(1000),
        (Ok(number), _) => Value::Integer(number),
        (_, Ok(number)) => Value::Real(number),
        _ => Value::from(line.to_owned()),
    };
    let values: Vec<Value<'_>> = text.split('\n').map(read).collect();
    for function in &SCALARS {
        if let Some(arguments) = values.get(..function.arguments.into()) {
            let answer = function.call(arguments);
            if function.kind != Kind::Random {
                // NaN is not equal to itself.
                let again = function.call(arguments);
                assert_eq!(format!("{answer:?}"), format!("{again:?}"), "{text:?}");
            }
        }
    }
    for function in &AGGREGATORS {
        let mut aggregate = (function.begin)();
        if values.iter().all(|value| aggregate.add(value).is_ok()) {
            drop(aggregate.finish());
        }
    }
}
