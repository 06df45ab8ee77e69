//! Fractions that are rounded once, to the nearest float, as Python rounds a variance and a quotient of integers.

use num_bigint::BigUint;

/// The bits of a float's significand, and the exponent of the smallest float.
const PRECISION: i64 = 53;
const LEAST_EXPONENT: i64 = -1074;

/// `above / below * 2^exponent`, where `below` is not 0.
pub(super) struct Fraction {
    above: BigUint,
    below: BigUint,
    exponent: i64,
}

impl Fraction {
    pub(super) fn new(above: BigUint, below: BigUint, exponent: i64) -> Self {
        Fraction {
            above,
            below,
            exponent,
        }
    }

    pub(super) fn to_f64(&self) -> f64 {
        let (quotient, is_exact, exponent) = self.divided();
        rounded(&quotient, is_exact, exponent)
    }

    /// The exponent must be even.
    pub(super) fn square_root(&self) -> f64 {
        let (quotient, is_exact, exponent) = self.divided();
        let root = quotient.sqrt();
        rounded(&root, is_exact && &root * &root == quotient, exponent / 2)
    }

    /// Returns a quotient that is 0 or has more than twice a float's bits, whether it is exact, and its exponent.
    fn divided(&self) -> (BigUint, bool, i64) {
        let shift = 2 * (self.below.bits() + 64);
        let above = &self.above << shift;
        let is_exact = &above % &self.below == BigUint::ZERO;
        (above / &self.below, is_exact, self.exponent - shift as i64)
    }
}

/// Rounds `number * 2^exponent`, or a little more than that if it is not exact. A tie goes to the even neighbour.
fn rounded(number: &BigUint, is_exact: bool, exponent: i64) -> f64 {
    let Some(zeros) = number.trailing_zeros() else {
        return 0.0;
    };
    let dropped = (number.bits() as i64 - PRECISION)
        .max(LEAST_EXPONENT - exponent)
        .max(1) as u64;
    let kept = u64::try_from(number >> dropped).unwrap_or(u64::MAX);
    let is_tie = is_exact && zeros == dropped - 1;
    let rounds_up = number.bit(dropped - 1) && (!is_tie || kept % 2 == 1);
    // The whole power of two may be no float, but its halves are.
    let exponent = (exponent + dropped as i64).min(2000);
    (kept + u64::from(rounds_up)) as f64
        * power_of_two(exponent / 2)
        * power_of_two(exponent - exponent / 2)
}

fn power_of_two(exponent: i64) -> f64 {
    f64::from_bits(((exponent + 1023) as u64) << (PRECISION - 1))
}

/// Splits a finite float into an integer and an exponent of two.
pub(super) fn split(number: f64) -> (i64, i64) {
    let (bits, implied) = (number.to_bits(), 1 << (PRECISION - 1));
    let fraction = (bits % implied as u64) as i64;
    let (size, exponent) = match (bits >> (PRECISION - 1) & 0x7ff) as i64 {
        0 if fraction == 0 => (0, 0),
        0 => (fraction, LEAST_EXPONENT),
        biased => (fraction + implied, LEAST_EXPONENT - 1 + biased),
    };
    (if number < 0.0 { -size } else { size }, exponent)
}
