//! Splits the text of a decimal number into its parts, for all code that needs the digits.

use crate::error::{Error, ErrorKind, Result};

/// The most decimal digits that PostgreSQL keeps before and after the point (manual, "Numeric Types"). No database
/// keeps more.
pub(crate) const MAX_WHOLE: usize = 131_072;
pub(crate) const MAX_PLACES: usize = 16_383;

/// Returns an error if the exponent of a number puts it beyond these limits. Other texts are left to their reader.
///
/// # Errors
///
/// [`ErrorKind::Misuse`].
pub(crate) fn check_range(text: &str) -> Result<()> {
    let Some((mantissa, exponent)) = text.split_once(['e', 'E']) else {
        return Ok(());
    };
    // A float holds an exponent of any length.
    let (Some(number), Ok(exponent)) = (Decimal::parse(mantissa), exponent.parse::<f64>()) else {
        return Ok(());
    };
    let first = number.digits().position(|digit| digit != 0);
    let whole = first.map(|first| number.whole.len() as f64 - first as f64 + exponent);
    let places = number.fraction.len() as f64 - exponent;
    if whole.is_some_and(|whole| whole > MAX_WHOLE as f64) || places > MAX_PLACES as f64 {
        return Err(Error::new(
            ErrorKind::Misuse,
            format!(
                "the number has more digits than a decimal number can hold: {MAX_WHOLE} before the point, and \
                 {MAX_PLACES} after it"
            ),
        ));
    }
    Ok(())
}

/// A number: the digits before and after its point, times ten to the power of the exponent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Decimal<'a> {
    pub(crate) is_negative: bool,
    pub(crate) whole: &'a [u8],
    pub(crate) fraction: &'a [u8],
    pub(crate) exponent: i32,
}

impl<'a> Decimal<'a> {
    /// Parses a sign, digits with or without a point, and an exponent. Returns `None` for
    /// anything else, including `NaN`.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let (is_negative, text) = match text.as_bytes() {
            [b'-', rest @ ..] => (true, rest),
            [b'+', rest @ ..] => (false, rest),
            rest => (false, rest),
        };
        let at = text.iter().position(|byte| matches!(byte, b'e' | b'E'));
        let (mantissa, exponent) = match at {
            Some(at) => {
                let exponent = std::str::from_utf8(text.get(at + 1..)?).ok()?;
                (text.get(..at)?, exponent.parse().ok()?)
            }
            None => (text, 0),
        };
        let point = mantissa.iter().position(|byte| *byte == b'.');
        let (whole, fraction) = match point {
            Some(point) => (mantissa.get(..point)?, mantissa.get(point + 1..)?),
            None => (mantissa, &[][..]),
        };
        let number = Decimal {
            is_negative,
            whole,
            fraction,
            exponent,
        };
        let has_digits = whole.len() + fraction.len() > 0;
        (has_digits && number.digits().all(|digit| digit <= 9)).then_some(number)
    }

    /// Returns all digits, as numbers.
    pub(crate) fn digits(self) -> impl Iterator<Item = u8> + 'a {
        let bytes = self.whole.iter().chain(self.fraction);
        bytes.map(|byte| byte.wrapping_sub(b'0'))
    }

    /// Returns the digits without the zeros at both ends, and the power of ten of the last one. Zero has no digits.
    pub(crate) fn significant(self) -> (Vec<u8>, i64) {
        let mut digits: Vec<_> = self.digits().skip_while(|digit| *digit == 0).collect();
        let Some(last) = digits.iter().rposition(|digit| *digit != 0) else {
            return (digits, 0);
        };
        let zeros = digits.len() - last - 1;
        digits.truncate(last + 1);
        (
            digits,
            i64::from(self.exponent) + zeros as i64 - self.fraction.len() as i64,
        )
    }
}

/// Reports whether two texts are the same number.
pub(crate) fn is_same(one: &str, other: &str) -> bool {
    let parts = |text| Decimal::parse(text).map(|one| (one.is_negative, one.significant()));
    one == other || parts(one).is_some_and(|one| Some(one) == parts(other))
}

/// Returns the integer that a text such as `7.00` or `1E+3` is, if it fits the type.
pub(crate) fn exact_integer<T: TryFrom<i128>>(text: &str) -> Option<T> {
    let number = Decimal::parse(text)?;
    let (digits, power) = number.significant();
    let add = |sum: i128, digit: u8| sum.checked_mul(10)?.checked_add(digit.into());
    let scale = 10_i128.checked_pow(power.try_into().ok()?)?;
    let whole = digits.into_iter().try_fold(0, add)?.checked_mul(scale)?;
    T::try_from(if number.is_negative { -whole } else { whole }).ok()
}

/// Returns the float whose shortest text is this number, so that it is the same when it is written back.
pub(crate) fn exact_float(text: &str) -> Option<f64> {
    let float: f64 = text.parse().ok()?;
    let is_word = !text.contains(|c: char| c.is_ascii_digit());
    (is_word || is_same(&format!("{float:e}"), text)).then_some(float)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_parsed() {
        for (text, is_negative, whole, fraction, exponent) in [
            ("0", false, "0", "", 0),
            ("-12.50", true, "12", "50", 0),
            ("+.5e+3", false, "", "5", 3),
            ("7.E-2", false, "7", "", -2),
        ] {
            let wanted = Decimal {
                is_negative,
                whole: whole.as_bytes(),
                fraction: fraction.as_bytes(),
                exponent,
            };
            assert_eq!(Decimal::parse(text), Some(wanted), "{text}");
        }
        for text in [
            "",
            "-",
            ".",
            "1e",
            "1e99999999999",
            "--1",
            "1.2.3",
            "1,5",
            " 1",
            "NaN",
            "٣",
            "/",
            ":",
        ] {
            assert_eq!(Decimal::parse(text), None, "{text}");
        }
    }
}
