//! The token of a write on Picodata, which also says where its receipt is.

use std::fmt;
use std::sync::Arc;

use crate::receipts::token::{Receipt, trimmed};

/// The beginning of a token, with the version of its form.
const FORM: &str = "q3-";

/// `Display` writes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BlockToken {
    pub(super) receipt: Receipt,
    pub(super) key: i64,
    pub(super) tier: Arc<str>,
}

impl BlockToken {
    /// Reads a token, also with blanks or quotes around it and in capitals.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = trimmed(text);
        let mut parts = text.strip_prefix(FORM)?.split('-');
        let mut number = || i64::from_str_radix(parts.next()?, 16).ok();
        let receipt = Receipt {
            id: number()?,
            number: number()?,
        };
        let key = number()?;
        let pairs = parts.next()?.as_bytes().chunks(2);
        let bytes = pairs.map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok());
        let tier = String::from_utf8(bytes.collect::<Option<_>>()?)
            .ok()?
            .into();
        let token = BlockToken { receipt, key, tier };
        // A token that was cut or mistyped could name another write.
        (receipt.number > 0 && token.to_string() == text).then_some(token)
    }
}

impl fmt::Display for BlockToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const PRIME: u32 = 65_521;
        let Receipt { id, number } = self.receipt;
        let tier: String = self
            .tier
            .bytes()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let text = format!("{FORM}{id:016x}-{number:x}-{:x}-{tier}", self.key);
        // The remainder by a prime changes with any one character.
        let check = (text.bytes()).fold(0, |check, byte| (check << 8 | u32::from(byte)) % PRIME);
        write!(f, "{text}-{check:04x}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_as_it_was_written_or_not_at_all() {
        let mut random = fastrand::Rng::with_seed(43);
        for _ in 0..4000 {
            let token = BlockToken {
                receipt: Receipt {
                    id: random.i64(0..),
                    number: random.i64(1..1 << 40),
                },
                key: random.i64(0..100_000),
                tier: random.choice(["default", "Cold-é", "a"]).unwrap().into(),
            };
            let text = token.to_string();
            let typed = format!("\u{feff} \"{}\"\r\n", text.to_ascii_uppercase());
            assert_eq!(BlockToken::parse(&typed), Some(token));
            assert_eq!(BlockToken::parse(&text[..random.usize(..text.len())]), None);
            let mut changed = text.clone().into_bytes();
            changed[random.usize(..text.len())] = random.choice(*b"0123456789abcdef-").unwrap();
            let changed = String::from_utf8(changed).unwrap();
            assert_eq!(BlockToken::parse(&changed).is_some(), changed == text);
        }
    }
}
