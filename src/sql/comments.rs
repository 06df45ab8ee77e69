//! Picodata's grammar has no comments (`query.pest`), so it gets spaces in their place.

use std::borrow::Cow;

use crate::sql::token::{block_comment, byte, line_comment, quoted};

/// Returns `sql` with a space for each character of its comments, also of those in a block. Line breaks stay, so the line and
/// the column in an error of the server hold for `sql`.
pub(crate) fn without_comments(sql: &str) -> Cow<'_, str> {
    let text = sql.as_bytes();
    let (mut blanked, mut copied, mut at) = (String::new(), 0, 0);
    while let Some(&first) = text.get(at) {
        let end = match (first, byte(text, at + 1)) {
            (b'\'' | b'"', _) => {
                at = quoted(text, at + 1, first).unwrap_or(text.len());
                continue;
            }
            // The server subtracts a negative number in `n--1`. As a comment, that could take a WHERE with it.
            (b'-', b'-') if byte(text, at + 2).is_ascii_digit() => {
                // The space tells that to the driver's other readers of the text.
                blanked.extend([sql.get(copied..=at).unwrap_or_default(), " "]);
                (copied, at) = (at + 1, at + 1);
                continue;
            }
            (b'-', b'-') => line_comment(text, at, true),
            (b'/', b'*') => match block_comment(text, at, true) {
                Some(end) => end,
                // The server reports a comment that never ends.
                None => break,
            },
            _ => {
                at += 1;
                continue;
            }
        };
        blanked.push_str(sql.get(copied..at).unwrap_or_default());
        let comment = sql.get(at..end).unwrap_or_default().chars();
        blanked.extend(comment.map(|one| if one == '\n' { one } else { ' ' }));
        (copied, at) = (end, end);
    }
    match copied {
        0 => sql.into(),
        _ => (blanked + sql.get(copied..).unwrap_or_default()).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_character_of_a_comment_becomes_a_space() {
        for (sql, blanked) in [
            ("a, -- it's\r\n b", "a,        \r\n b"),
            ("a/* é\n/* \" */ */b--", "a    \n          b  "),
            ("DO $$ BEGIN --'\n END $$", "DO $$ BEGIN    \n END $$"),
            ("'it''s' -- a", "'it''s'     "),
            ("n--1 -- a", "n- -1     "),
            ("---1", "    "),
        ] {
            assert_eq!(without_comments(sql), blanked);
        }
        for sql in ["'--' \"/*\" */", "'\\' '--'", "a /* b /* c */", "' -- a"] {
            assert!(matches!(without_comments(sql), Cow::Borrowed(_)), "{sql}");
        }
    }
}
