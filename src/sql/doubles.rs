//! Casts that keep Picodata from cutting the fraction off a parameter.
//!
//! The server binds a whole double as an integer (`From<f64>` in its `ir/value.rs`), runs a constant as `CAST($n AS type)`
//! with the type of that value (`backend/sql/ir.rs`), and finds this SQL again by a hash that it computes once for a text.
//! So all later values of the parameter become integers. A cast in the text is applied to the value before all that
//! (`cast_constants`), and the key of an INSERT is found behind it (`ir/sharding_key.rs`).

use crate::sql::marks::opened;
use crate::sql::token::{Token, TokenKind};

const CAST: &str = "::double";

/// Returns Picodata's `sql` with a cast after each parameter for whose index `is_double` holds, or `None` if it needs none.
pub(crate) fn with_cast_doubles(sql: &str, is_double: impl Fn(usize) -> bool) -> Option<String> {
    let (open, tokens) = opened(sql);
    if inserts_constants(&open, &tokens) {
        return None;
    }
    let (mut ends, mut marks, mut takes_casts) = (Vec::new(), 0, true);
    for (at, token) in tokens.iter().enumerate() {
        let text = token.text(&open);
        let mut note = |index: usize, end: usize| {
            if takes_casts && is_double(index) && !is_cast(open.get(end..).unwrap_or_default()) {
                ends.push(end);
            }
        };
        match token.kind {
            TokenKind::Parameter => {
                let number = text
                    .get(1..)
                    .and_then(|number| number.parse::<usize>().ok());
                if let Some(index) = number.and_then(|number| number.checked_sub(1)) {
                    note(index, token.end);
                }
            }
            TokenKind::Operator => {
                for (offset, _) in text.match_indices('?') {
                    note(marks, token.start + offset + 1);
                    marks += 1;
                }
            }
            TokenKind::Semicolon => takes_casts = true,
            // ON CONFLICT DO UPDATE takes only a bare parameter, and casts it to the type of its column.
            _ if token.is_word(&open, "do") => {
                let next = tokens.get(at + 1);
                takes_casts &= !next.is_some_and(|next| next.is_word(&open, "update"));
            }
            _ => {}
        }
    }
    let last = *ends.last()?;
    let (mut text, mut start) = (String::new(), 0);
    for end in ends {
        text.extend([sql.get(start..end)?, CAST]);
        start = end;
    }
    Some(text + sql.get(last..)?)
}

/// Reports whether the text after a parameter casts it to a double.
fn is_cast(rest: &str) -> bool {
    let after = |rest, word: &str| {
        let (first, rest) = str::trim_start(rest).split_at_checked(word.len())?;
        first.eq_ignore_ascii_case(word).then_some(rest)
    };
    let call = || after(after(after(rest, "as")?, "double")?, ")");
    let operator = || after(after(rest, "::")?, "double");
    call().or_else(operator).is_some()
}

/// Reports whether a statement inserts rows of bare parameters and literals, which the server stores without running SQL
/// (`materialize_values`).
fn inserts_constants(sql: &str, tokens: &[Token]) -> bool {
    let is = |token: &Token, words: &[&str]| words.iter().any(|word| token.is_word(sql, word));
    if !tokens.first().is_some_and(|first| is(first, &["insert"])) {
        return false;
    }
    let mut rest = tokens.iter();
    let source = rest.find(|token| is(token, &["values", "select", "with"]));
    let mut is_in_row = false;
    source.is_some_and(|source| is(source, &["values"]))
        && rest
            .take_while(|token| !is(token, &["on", "option"]))
            .all(|token| match token.kind {
                TokenKind::Open => !std::mem::replace(&mut is_in_row, true),
                TokenKind::Close => std::mem::take(&mut is_in_row),
                TokenKind::Parameter | TokenKind::Number | TokenKind::Text => true,
                TokenKind::Comma | TokenKind::Semicolon => true,
                _ => token.text(sql) == "?" || is(token, &["null", "true", "false"]),
            })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Casts the first and the third parameter.
    fn cast(sql: &str) -> Option<String> {
        with_cast_doubles(sql, |index| index == 0 || index == 2)
    }

    #[test]
    fn each_use_of_a_double_gets_one_cast() {
        // `^` marks where.
        for marked in [
            "UPDATE t SET a = $1^, b = '$1 ?' WHERE \"$1\" > -$1^+$2 OR c IN ($3^,$10)",
            "SELECT a FROM t WHERE a>=?^ AND b=? AND c=?^*2",
            "SELECT $1^::text, CAST($1^ AS int), $1^ AS double, $1 :: DOUBLE, cast($3 as double)",
            "INSERT INTO t VALUES ($1^, lower($2))",
            "INSERT INTO t VALUES (($1^), $2)",
            "INSERT INTO t SELECT * FROM (VALUES ($1^))",
            "DO $$ BEGIN INSERT INTO t VALUES ($1^, '$$'); END$$",
            "DO $$ BEGIN INSERT INTO t VALUES ($1^) ON CONFLICT (a) DO UPDATE SET b = b + $3; UPDATE t SET b = $3^; END $$",
        ] {
            let wanted = marked.replace('^', CAST);
            assert_eq!(cast(&marked.replace('^', "")).as_ref(), Some(&wanted));
            assert_eq!(cast(&wanted), None);
        }
        for plain in [
            "SELECT $2",
            "INSERT INTO t (a, b, c) VALUES ($1, 'a', NULL), (1.5, $2, $3) ON CONFLICT DO REPLACE;",
            "insert into t values (?, ?)",
        ] {
            assert_eq!(cast(plain), None, "{plain}");
        }
    }

    #[test]
    fn nothing_but_casts_is_added_to_any_text() {
        let pieces = [
            "$1",
            "$3",
            "$",
            "$$",
            "?",
            "'",
            "\"",
            "é",
            " ",
            "(",
            ")",
            ";",
            "::",
            "as ",
            "do ",
            "update ",
            "insert ",
            "values ",
            "--",
            "\n",
            "$0",
            "$99999999999999999999",
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..5000 {
            let piece = |_| pieces[random.usize(..pieces.len())];
            let sql: String = (0..12).map(piece).collect();
            if let Some(text) = cast(&sql) {
                assert_eq!(text.replace(CAST, ""), sql);
            }
        }
    }
}
