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
