//! Decimal numbers that a column would round. SQLite converts the text of a number to a 64-bit integer or a float, unless the column is
//! one of texts or has no type (<https://sqlite.org/datatype3.html>, "Type Affinity").

use crate::dqlite::session::fit::known::{Meeting, Use};
use crate::error::{Error, ErrorKind, Result};
use crate::value::ValueRef;
use crate::value::decimal::{Decimal, exact_float, exact_integer};

/// The digits that each float keeps.
const DIGITS: usize = f64::DIGITS as usize;

#[derive(PartialEq, Eq)]
enum Affinity {
    Text,
    Numeric,
    Real,
}

impl Affinity {
    /// `declared` is in capitals.
    fn of(declared: &str) -> Affinity {
        let has = |parts: &[&str]| parts.iter().any(|part| declared.contains(part));
        match declared {
            _ if has(&["INT"]) => Affinity::Numeric,
            // ANY keeps a text only in a STRICT table, but has little use in another.
            "" | "ANY" => Affinity::Text,
            _ if has(&["CHAR", "CLOB", "TEXT", "BLOB"]) => Affinity::Text,
            _ if has(&["REAL", "FLOA", "DOUB"]) => Affinity::Real,
            _ => Affinity::Numeric,
        }
    }
}

/// Reports whether a decimal number would not come back from a float as it is.
pub(super) fn may_be_rounded(text: &str) -> bool {
    let is_short = text.len() <= DIGITS && !text.contains(['e', 'E']);
    let Some(number) = Decimal::parse(text).filter(|_| !is_short) else {
        return false;
    };
    let float = text.parse::<f64>().unwrap_or(f64::NAN);
    match exact_integer::<i64>(text) {
        // A numeric column converts such a float to the integer that it is, with all its digits.
        Some(whole) => float as i128 != i128::from(whole) || whole.unsigned_abs() > 1 << 53,
        None => number.significant().0.len() > DIGITS || !float.is_normal(),
    }
}

/// Reports whether a string is a number that no integer and no float prints as. Go passes its decimal numbers in this way.
#[inline]
pub(super) fn is_long_number(text: &str) -> bool {
    text.len() > DIGITS
        && (text.bytes()).all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'-'))
        && text.parse::<i64>().is_err()
        && may_be_rounded(text)
        && (exact_float(text).is_none() || exact_integer::<i64>(text).is_some())
}

/// Fails if a value that may be rounded would be in this column.
pub(super) fn check(value: &ValueRef<'_>, meeting: &Meeting) -> Result<()> {
    let (affinity, (table, column)) = (Affinity::of(&meeting.declared), &meeting.place);
    let is_rounded = match (value, meeting.usage) {
        // A string is how a program leaves the rounding to a column of floats.
        (ValueRef::Text(_) | ValueRef::Json(_), Use::Stored) => affinity == Affinity::Numeric,
        (ValueRef::Decimal(text), Use::Stored | Use::Computed) if text.parse::<i64>().is_ok() => {
            affinity == Affinity::Real
        }
        (ValueRef::Decimal(_), Use::Stored) => affinity != Affinity::Text,
        (ValueRef::Decimal(_), Use::Computed) => true,
        _ => false,
    };
    let text = match meeting.usage {
        _ if !is_rounded => return Ok(()),
        Use::Computed => format!(
            "{table}.{column} would get a rounded result, since SQLite computes with {DIGITS} digits; round the number first, or \
             compute the result in the program"
        ),
        _ => format!(
            "{table}.{column} is declared {}, and would round this number to {DIGITS} digits; round it first, or declare the column \
             TEXT, which keeps all digits",
            meeting.declared
        ),
    };
    Err(Error::new(ErrorKind::Conversion, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_float_keeps_15_digits_and_integers_up_to_its_mantissa() {
        for (text, is_rounded) in [
            ("123456789.012345", false),
            ("1.500000000000000000000000", false),
            ("0.000000000000000000000001", false),
            ("0.000000000000000000000000", false),
            ("9007199254740992.00", false),
            ("1e300", false),
            ("NaN", false),
            ("1234567890.123456", true),
            ("9007199254740993", true),
            ("1234567890123450000.0", true),
            ("1e400", true),
            ("1e-400", true),
        ] {
            assert_eq!(may_be_rounded(text), is_rounded, "{text}");
        }
    }
}
