//! A receipt, and the token that names one of its commits.

use std::fmt;

use crate::error::{Error, ErrorKind, Result};

/// The beginning of a token, with the version of its form: for a commit, and for one write of a group.
const OF_COMMIT: &str = "q1-";
const OF_WRITE: &str = "q2-";

/// A row of the table, and the number of the last commit that was sent with it. One session at a time has it.
///
/// If the outcome of a commit is not known, the receipt is never used again. So its row has the number of that commit if
/// it was applied, and a lower one if not.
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

    /// Returns the token of its last commit, or of the write with this index in it.
    pub(super) fn token(self, write: Option<usize>) -> String {
        let receipt = self;
        Token { receipt, write }.to_string()
    }
}

/// Returns a token as it was written, from one with blanks or quotes around it, or in capitals.
pub(super) fn trimmed(text: &str) -> String {
    let is_around = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '\u{feff}');
    text.trim_matches(is_around).to_ascii_lowercase()
}

/// What an error is about. `Display` writes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Token {
    pub(super) receipt: Receipt,
    /// The index of a write in its group, which is committed without the writes that have failed.
    pub(super) write: Option<usize>,
}

impl Token {
    #[cfg(test)]
    pub(crate) fn is_of_first_commit(self) -> bool {
        self.receipt.number == 1
    }

    /// Reads a token, also with blanks or quotes around it and in capitals.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let read = || {
            let text = trimmed(text);
            let mut parts = text.split('-').skip(1);
            let mut next = || u64::from_str_radix(parts.next()?, 16).ok();
            let receipt = Receipt {
                id: next()?.cast_signed(),
                number: next()?.cast_signed(),
            };
            let write = match text.starts_with(OF_WRITE) {
                true => Some(usize::from(u16::try_from(next()?).ok()?)),
                false => None,
            };
            let token = Token { receipt, write };
            // A token that was cut or mistyped could name another commit.
            (receipt.number > 0 && token.to_string() == text).then_some(token)
        };
        read().ok_or_else(|| {
            let text =
                "this is not a token, or it is truncated; pass the token from the error unchanged";
            Error::new(ErrorKind::Misuse, text)
        })
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const PRIME: i128 = 65_521;
        let Receipt { id, number } = self.receipt;
        // The remainder by a prime changes with any one digit.
        let check = (i128::from(id) << 64 | i128::from(number)).rem_euclid(PRIME);
        match self.write {
            None => write!(f, "{OF_COMMIT}{id:016x}-{number:x}-{check:04x}"),
            Some(index) => {
                let check = (check << 16 | index as i128) % PRIME;
                write!(f, "{OF_WRITE}{id:016x}-{number:x}-{index:x}-{check:04x}")
            }
        }
    }
}

/// Returns a number that no other process has, not even a fork of this one. It is not negative.
pub(super) fn random_id() -> Result<i64> {
    #[cfg(test)]
    if crate::system::simulated().is_some() {
        return Ok(fastrand::i64(1 << 62..i64::MAX));
    }
    let bytes = ring::rand::generate(&ring::rand::SystemRandom::new()).map_err(|_| {
        Error::new(
            ErrorKind::Internal,
            "the system's random number generator failed",
        )
    })?;
    Ok(i64::from_le_bytes(bytes.expose()) & i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_as_it_was_written_or_not_at_all() {
        let mut random = fastrand::Rng::with_seed(30);
        for _ in 0..4000 {
            let receipt = Receipt {
                id: random.i64(..),
                number: random.i64(1..=1 << random.clone().u32(1..63)),
            };
            let write = random.bool().then(|| random.usize(..128));
            let token = receipt.token(write);
            let typed = format!("\u{feff} \"{}\"\r\n", token.to_ascii_uppercase());
            assert_eq!(Token::parse(&typed).unwrap(), Token { receipt, write });
            assert!(Token::parse(&token[..random.usize(..token.len())]).is_err());
            let mut changed = token.clone().into_bytes();
            changed[random.usize(..token.len())] = random.choice(*b"0123456789abcdef-").unwrap();
            let changed = String::from_utf8(changed).unwrap();
            assert_eq!(Token::parse(&changed).is_ok(), changed == token);
        }
    }

    #[test]
    fn a_token_of_0_2_0_is_read() {
        let receipt = Receipt { id: 0, number: 1 };
        let token = Token::parse("q1-0000000000000000-1-0001").unwrap();
        assert_eq!((token.receipt, token.write), (receipt, None));
    }
}
