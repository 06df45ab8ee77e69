//! A receipt, and the token that names one of its commits.

use std::fmt;

use crate::error::{Error, ErrorKind, Result};

/// The beginning of a token, with the version of its form.
const PREFIX: &str = "q1-";

/// A row of the table, and the number of the last commit that was sent with it. One session at a time has it.
///
/// If the outcome of a commit is not known, the receipt is never used again. So its row has the number of that commit if
/// it was applied, and a lower one if not. `Display` writes the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Receipt {
    pub(crate) id: i64,
    pub(crate) number: i64,
}

impl Receipt {
    /// Returns the receipt as the next commit leaves it.
    pub(super) fn next(self) -> Self {
        Receipt {
            number: self.number + 1,
            ..self
        }
    }

    /// Reads a token, also with blanks or quotes around it and in capitals.
    pub(crate) fn of_token(token: &str) -> Result<Self> {
        let read = || {
            let is_around = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '\u{feff}');
            let token = token.trim_matches(is_around).to_ascii_lowercase();
            let mut parts = token.strip_prefix(PREFIX)?.split('-');
            let mut next = || i64::from_str_radix(parts.next()?, 16).ok();
            let receipt = Receipt {
                id: next()?,
                number: next()?,
            };
            // A token that was cut or mistyped could name another commit.
            (receipt.number > 0 && receipt.to_string() == token).then_some(receipt)
        };
        read().ok_or_else(|| {
            let text =
                "this is not a token, or not all of one; give the token of the error as it is";
            Error::new(ErrorKind::Misuse, text)
        })
    }
}

impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Receipt { id, number } = *self;
        // The remainder by a prime changes with any one digit.
        let check = (i128::from(id) << 64 | i128::from(number)).rem_euclid(65_521);
        write!(f, "{PREFIX}{id:016x}-{number:x}-{check:04x}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_as_it_was_written_or_not_at_all() {
        let mut random = fastrand::Rng::with_seed(30);
        for _ in 0..2000 {
            let receipt = Receipt {
                id: random.i64(0..),
                number: random.i64(1..=1 << random.clone().u32(1..63)),
            };
            let token = receipt.to_string();
            let typed = format!("\u{feff} \"{}\"\r\n", token.to_ascii_uppercase());
            assert_eq!(Receipt::of_token(&typed).unwrap(), receipt);
            assert!(Receipt::of_token(&token[..random.usize(..token.len())]).is_err());
            let mut changed = token.clone().into_bytes();
            changed[random.usize(..token.len())] = random.choice(*b"0123456789abcdef-").unwrap();
            let changed = String::from_utf8(changed).unwrap();
            assert_eq!(Receipt::of_token(&changed).is_ok(), changed == token);
        }
    }
}
