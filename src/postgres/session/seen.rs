//! Recognises a text that differs from an earlier one only in its values.

use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// The most hashes that a session keeps.
const MOST_SEEN: usize = 2048;

/// The hashes of the texts that were not in the cache, and of their outlines.
#[derive(Default)]
pub(super) struct Seen(HashSet<u64>);

impl Seen {
    /// Records a text. Reports whether it is new, and like an earlier one.
    pub(super) fn is_variation(&mut self, sql: &str) -> bool {
        if self.0.len() >= MOST_SEEN {
            self.0.clear();
        }
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        let is_new = self.0.insert(hasher.hash_one(sql));
        !self.0.insert(hasher.hash_one(outline(sql))) && is_new
    }
}

/// Returns the letters of a text without those of its strings and of `%s`. A mistake costs only time.
fn outline(sql: &str) -> Vec<u8> {
    let (mut letters, mut is_quoted, mut last) = (Vec::with_capacity(sql.len()), false, 0);
    for byte in sql.bytes() {
        is_quoted ^= byte == b'\'';
        if byte.is_ascii_alphabetic() && !is_quoted && last != b'%' {
            letters.push(byte);
        }
        last = byte;
    }
    letters
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variation_is_a_new_text_with_other_values() {
        let mut seen = Seen::default();
        for (sql, is_variation) in [
            ("SELECT a FROM t WHERE b = 'x' AND c IN (%s) LIMIT 1", false),
            (
                "SELECT a FROM t WHERE b = 'it''s' AND c IN (%s, %s) LIMIT 20",
                true,
            ),
            (
                "SELECT a FROM t WHERE b = 'it''s' AND c IN (%s, %s) LIMIT 20",
                false,
            ),
            ("SELECT d FROM t WHERE b = 'x' AND c IN (%s) LIMIT 1", false),
        ] {
            assert_eq!(seen.is_variation(sql), is_variation, "{sql}");
        }
    }
}
