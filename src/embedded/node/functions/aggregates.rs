//! The aggregate functions. Without any row, each gives NULL.

use num_bigint::{BigInt, BigUint};

use crate::embedded::node::functions::exact::{Fraction, split};
use crate::embedded::node::functions::value::{Answer, Value};

/// The state of an aggregate function in one group of rows.
pub(super) trait Aggregate {
    fn add(&mut self, value: &Value<'_>) -> Answer<()>;
    fn finish(&self) -> Answer;
}

/// The variance or the standard deviation. The sums are exact, so the order of the rows does not matter.
///
/// As in standard SQL, NULL is skipped, and a sample of one value gives NULL. Django's own functions fail on both.
#[derive(Default)]
pub(super) struct Spread {
    is_sample: bool,
    is_root: bool,
    has_floats: bool,
    count: u64,
    /// The values are summed as multiples of two to this power, which is at most 0.
    exponent: i64,
    sum: BigInt,
    squares: BigInt,
}

impl Spread {
    pub(super) fn of_population() -> Self {
        Spread::default()
    }

    pub(super) fn of_sample() -> Self {
        Spread {
            is_sample: true,
            ..Spread::default()
        }
    }

    pub(super) fn root(self) -> Self {
        Spread {
            is_root: true,
            ..self
        }
    }
}

impl Aggregate for Spread {
    fn add(&mut self, value: &Value<'_>) -> Answer<()> {
        let (number, exponent) = match value {
            Value::Null => return Ok(()),
            Value::Integer(number) => (*number, 0),
            Value::Real(number) if number.is_finite() => split(*number),
            Value::Real(_) => return Err("a value is infinite".into()),
            other => return Err(other.is_not("a number")),
        };
        if exponent < self.exponent {
            self.sum <<= self.exponent - exponent;
            self.squares <<= 2 * (self.exponent - exponent);
            self.exponent = exponent;
        }
        let number = BigInt::from(number) << (exponent - self.exponent);
        self.squares += &number * &number;
        self.sum += number;
        self.count += 1;
        self.has_floats |= matches!(value, Value::Real(_));
        Ok(())
    }

    fn finish(&self) -> Answer {
        let freedom = self.count.saturating_sub(self.is_sample.into());
        if freedom == 0 {
            return Ok(Value::Null);
        }
        let (_, above) = (&self.squares * self.count - &self.sum * &self.sum).into_parts();
        let below = BigUint::from(self.count) * freedom;
        // In Python, a whole variance of integers is an integer.
        if !self.is_root
            && !self.has_floats
            && &above % &below == BigUint::ZERO
            && let Ok(whole) = i64::try_from(&above / &below)
        {
            return Ok(Value::Integer(whole));
        }
        let variance = Fraction::new(above, below, 2 * self.exponent);
        let spread = match self.is_root {
            true => variance.square_root(),
            false => variance.to_f64(),
        };
        match spread.is_finite() {
            true => Ok(Value::Real(spread)),
            false => Err("the result is too large for a float".into()),
        }
    }
}

/// The value of the first row, even if it is NULL.
#[derive(Default)]
pub(super) struct First(Option<Value<'static>>);

impl Aggregate for First {
    fn add(&mut self, value: &Value<'_>) -> Answer<()> {
        self.0.get_or_insert_with(|| value.to_static());
        Ok(())
    }

    fn finish(&self) -> Answer {
        Ok(self.0.clone().unwrap_or(Value::Null))
    }
}

/// The bits of all integers, combined by an operator. NULL is skipped.
pub(super) struct Bits {
    combine: fn(i64, i64) -> i64,
    bits: Option<i64>,
}

impl Bits {
    pub(super) fn new(combine: fn(i64, i64) -> i64) -> Self {
        Bits {
            combine,
            bits: None,
        }
    }
}

impl Aggregate for Bits {
    fn add(&mut self, value: &Value<'_>) -> Answer<()> {
        if !value.is_null() {
            let next = value.integer()?;
            self.bits = Some(self.bits.map_or(next, |bits| (self.combine)(bits, next)));
        }
        Ok(())
    }

    fn finish(&self) -> Answer {
        Ok(self.bits.map_or(Value::Null, Value::Integer))
    }
}
