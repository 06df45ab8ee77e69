//! Splits a text into tokens by each dialect's lexical rules, without white space and comments.
//!
//! Sources: SQLite's tokenize.c (3.50) and <https://sqlite.org/lang_expr.html>, "Variables"; PostgreSQL's
//! manual, "Lexical Structure", and its scan.l. An operator of several characters becomes several tokens, except
//! where a caller needs it whole.

use crate::sql::dialect::Dialect;

/// The kind of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TokenKind {
    /// A keyword or an unquoted identifier.
    Word,
    /// A quoted identifier: `"…"`, and for SQLite `` `…` `` and `[…]`.
    QuotedName,
    /// A string or blob literal, with its prefix.
    Text,
    /// A number.
    Number,
    /// A parameter in the server's own style: SQLite's `?`, `?NNN`, `:name`, `@name`, `$name`,
    /// `#name`; PostgreSQL's `$n`.
    Parameter,
    /// `(`
    Open,
    /// `)`
    Close,
    /// `[` in PostgreSQL.
    OpenBracket,
    /// `]` in PostgreSQL.
    CloseBracket,
    /// `,`
    Comma,
    /// `.`
    Dot,
    /// `;`
    Semicolon,
    /// One byte of an operator, or the whole of PostgreSQL's `::` and `:=`.
    Operator,
    /// Text that no rule allows: a literal that never ends, a sigil without a name, a stray byte.
    Illegal,
}

/// A token and its position, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Token {
    pub(super) kind: TokenKind,
    pub(super) start: usize,
    pub(super) end: usize,
}

impl Token {
    /// Returns the token's text within `sql`, the text that it was cut from.
    pub(super) fn text(self, sql: &str) -> &str {
        sql.get(self.start..self.end).unwrap_or_default()
    }

    /// Reports whether the token is the unquoted word `word`, in upper or lower case.
    pub(super) fn is_word(self, sql: &str, word: &str) -> bool {
        self.kind == TokenKind::Word
            && self.end - self.start == word.len()
            && self.text(sql).eq_ignore_ascii_case(word)
    }
}

/// The texts that any thread has scanned, in the process of a test that asks for them.
#[cfg(test)]
pub(crate) static SCANNED: std::sync::OnceLock<std::sync::Mutex<Vec<String>>> =
    std::sync::OnceLock::new();

/// The tokens of a text, in order, without white space and comments.
#[derive(Debug, Clone)]
pub(super) struct Tokens<'a> {
    pub(super) sql: &'a str,
    pub(super) dialect: Dialect,
    at: usize,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(sql: &'a str, dialect: Dialect) -> Self {
        #[cfg(test)]
        if let Some(scanned) = SCANNED.get() {
            scanned.lock().unwrap().push(sql.to_owned());
        }
        Tokens {
            sql,
            dialect,
            at: 0,
        }
    }

    /// Continues at the offset `at`, after text that the caller has read.
    pub(super) fn skip_to(&mut self, at: usize) {
        self.at = at;
    }

    /// Skips white space and comments.
    #[inline]
    fn skip_trivia(&mut self) {
        let postgres = self.dialect.is_postgres();
        let text = self.sql.as_bytes();
        while let Some(&first) = text.get(self.at) {
            let at = self.at;
            let next = byte(text, at + 1);
            self.at = match first {
                b' ' | b'\n' | b'\t' | b'\r' | b'\x0c' => at + 1,
                b'\x0b' if postgres || at > 0 && is_space(byte(text, at - 1)) => at + 1,
                b'-' if next == b'-' => line_comment(text, at, postgres),
                // SQLite reads a `/*` at the end of the text as two operators.
                b'/' if next == b'*' && (postgres || at + 2 < text.len()) => {
                    block_comment(text, at, postgres).unwrap_or(text.len())
                }
                // A byte order mark is white space wherever SQLite expects a token.
                0xef if !postgres && next == 0xbb && byte(text, at + 2) == 0xbf => at + 3,
                _ => return,
            };
        }
    }

    /// Returns the kind and the end of the token that begins with `first` at the current offset.
    #[inline]
    fn cut(&self, first: u8) -> (TokenKind, usize) {
        let (text, at) = (self.sql.as_bytes(), self.at);
        let postgres = self.dialect.is_postgres();
        let next = byte(text, at + 1);
        let escaping = self.dialect == Dialect::PostgresEscaping;
        match first {
            b'\'' if escaping => self.literal(TokenKind::Text, escaped(text, at + 1)),
            b'n' | b'N' if escaping && next == b'\'' => {
                self.literal(TokenKind::Text, escaped(text, at + 2))
            }
            b'\'' => self.literal(TokenKind::Text, quoted(text, at + 1, b'\'')),
            b'e' | b'E' if postgres && next == b'\'' => {
                self.literal(TokenKind::Text, escaped(text, at + 2))
            }
            b'u' | b'U' if postgres && next == b'&' => match byte(text, at + 2) {
                b'\'' => self.literal(TokenKind::Text, quoted(text, at + 3, b'\'')),
                b'"' => self.literal(TokenKind::QuotedName, quoted(text, at + 3, b'"')),
                _ => self.word(),
            },
            b'b' | b'B' | b'n' | b'N' if postgres && next == b'\'' => {
                self.literal(TokenKind::Text, quoted(text, at + 2, b'\''))
            }
            b'x' | b'X' if next == b'\'' => {
                self.literal(TokenKind::Text, after_next(text, at + 2, b'\''))
            }
            first if is_word_start(first) => self.word(),
            b'0'..=b'9' => (TokenKind::Number, number(text, at)),
            b'.' if next.is_ascii_digit() => (TokenKind::Number, number(text, at)),
            b'.' => (TokenKind::Dot, at + 1),
            b',' => (TokenKind::Comma, at + 1),
            b'(' => (TokenKind::Open, at + 1),
            b')' => (TokenKind::Close, at + 1),
            b';' => (TokenKind::Semicolon, at + 1),
            b'"' => self.literal(TokenKind::QuotedName, quoted(text, at + 1, b'"')),
            _ if postgres => self.postgres(first, next),
            _ => self.sqlite(first),
        }
    }

    fn word(&self) -> (TokenKind, usize) {
        (
            TokenKind::Word,
            run(self.sql.as_bytes(), self.at + 1, is_word_byte),
        )
    }

    /// Returns a literal that ends at `end`. A literal that never ends extends to the end
    /// of the text and is illegal.
    fn literal(&self, kind: TokenKind, end: Option<usize>) -> (TokenKind, usize) {
        match end {
            Some(end) => (kind, end),
            None => (TokenKind::Illegal, self.sql.len()),
        }
    }

    /// Reads a token that begins with a byte of special meaning in SQLite.
    fn sqlite(&self, first: u8) -> (TokenKind, usize) {
        let (text, at) = (self.sql.as_bytes(), self.at);
        match first {
            b'?' => (
                TokenKind::Parameter,
                run(text, at + 1, |byte| byte.is_ascii_digit()),
            ),
            b':' | b'@' | b'$' | b'#' => match variable(text, at) {
                (end, true) => (TokenKind::Parameter, end),
                (end, false) => (TokenKind::Illegal, end),
            },
            b'`' => self.literal(TokenKind::QuotedName, quoted(text, at + 1, b'`')),
            b'[' => self.literal(TokenKind::QuotedName, after_next(text, at + 1, b']')),
            b'+' | b'-' | b'*' | b'/' | b'%' | b'<' | b'>' | b'=' | b'!' | b'~' | b'&' | b'|' => {
                (TokenKind::Operator, at + 1)
            }
            _ => (TokenKind::Illegal, at + 1),
        }
    }

    /// Reads a token that begins with a byte of special meaning in PostgreSQL.
    fn postgres(&self, first: u8, next: u8) -> (TokenKind, usize) {
        let (text, at) = (self.sql.as_bytes(), self.at);
        match first {
            b'$' if next.is_ascii_digit() => (
                TokenKind::Parameter,
                run(text, at + 1, |byte| byte.is_ascii_digit()),
            ),
            b'$' => match dollar_quote(text, at) {
                Dollar::Quote(end) => (TokenKind::Text, end),
                Dollar::Unterminated => (TokenKind::Illegal, text.len()),
                Dollar::Alone => (TokenKind::Illegal, at + 1),
            },
            b'[' => (TokenKind::OpenBracket, at + 1),
            b']' => (TokenKind::CloseBracket, at + 1),
            b':' if matches!(next, b':' | b'=') => (TokenKind::Operator, at + 2),
            b':' | b'?' | b'@' | b'#' | b'`' | b'^' | b'+' | b'-' | b'*' | b'/' | b'%' | b'<'
            | b'>' | b'=' | b'!' | b'~' | b'&' | b'|' => (TokenKind::Operator, at + 1),
            _ => (TokenKind::Illegal, at + 1),
        }
    }
}

impl Iterator for Tokens<'_> {
    type Item = Token;

    #[inline]
    fn next(&mut self) -> Option<Token> {
        self.skip_trivia();
        let start = self.at;
        let first = *self.sql.as_bytes().get(start)?;
        let (kind, end) = self.cut(first);
        self.at = end;
        Some(Token { kind, start, end })
    }
}

// The ends of tokens that have an inside: strings, quoted names, comments, numbers, and SQLite's variables. Each
// function takes the whole text and an offset within the token, and returns the offset after the token.

/// Reports whether a byte may follow the first byte of an identifier, in both dialects: a letter, a digit, `_`,
/// `$`, or any byte of a character beyond ASCII.
pub(super) fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

/// Reports whether a byte may begin an identifier, in both dialects.
fn is_word_start(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || matches!(byte, b'_' | 0x80..)
}

/// Reports whether a byte is white space within a run of white space. In SQLite, a vertical tab may follow other
/// white space but not begin a run.
fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

/// Returns the byte at `at`, or NUL past the end, as C sees a text.
pub(super) fn byte(text: &[u8], at: usize) -> u8 {
    text.get(at).copied().unwrap_or(0)
}

/// Returns the first offset from `at` on whose byte is not `accepted`.
fn run(text: &[u8], at: usize, accepted: impl Fn(u8) -> bool) -> usize {
    text.get(at..)
        .and_then(|rest| rest.iter().position(|&byte| !accepted(byte)))
        .map_or(text.len(), |length| at + length)
}

/// Returns the offset after the next `wanted` from `at` on, or `None` if there is none. Such a byte ends SQLite's `[…]`
/// and `x'…'`, whatever precedes it.
fn after_next(text: &[u8], at: usize, wanted: u8) -> Option<usize> {
    let length = text.get(at..)?.iter().position(|&byte| byte == wanted)?;
    Some(at + length + 1)
}

/// Returns the offset after a `'…'`, `"…"` or `` `…` `` whose inside begins at `at`. A
/// doubled quote stands for itself.
pub(super) fn quoted(text: &[u8], mut at: usize, quote: u8) -> Option<usize> {
    loop {
        at = after_next(text, at, quote)?;
        if byte(text, at) != quote {
            return Some(at);
        }
        at += 1;
    }
}

/// Returns the offset after PostgreSQL's `E'…'` whose inside begins at `at`.
///
/// Another literal, after white space with a line break in it, continues this one under the same rules (manual,
/// 4.1.2.1), so a backslash keeps its meaning there. `--` comments count as white space (scan.l, `quotecontinue`).
fn escaped(text: &[u8], mut at: usize) -> Option<usize> {
    loop {
        match *text.get(at)? {
            b'\\' => at += 2,
            b'\'' if byte(text, at + 1) == b'\'' => at += 2,
            b'\'' => match continuation(text, at + 1) {
                Some(inside) => at = inside,
                None => return Some(at + 1),
            },
            _ => at += 1,
        }
    }
}

/// Returns the offset of the inside of a literal that continues the one that ended before `at`.
fn continuation(text: &[u8], mut at: usize) -> Option<usize> {
    let mut line_break = false;
    loop {
        match *text.get(at)? {
            b'\n' | b'\r' => {
                line_break = true;
                at += 1;
            }
            space if is_space(space) => at += 1,
            b'-' if byte(text, at + 1) == b'-' => at = line_comment(text, at, true),
            b'\'' if line_break => return Some(at + 1),
            _ => return None,
        }
    }
}

/// The meaning in PostgreSQL of a `$` that does not follow an identifier and is not followed by a digit.
enum Dollar {
    /// `$tag$…$tag$`, with the offset after it.
    Quote(usize),
    /// A dollar quote that never ends.
    Unterminated,
    /// Not a quote: the `$` is a token by itself.
    Alone,
}

/// Reads PostgreSQL's dollar quote at `at` (manual, 4.1.2.4). The tag is an identifier without `$`, or empty.
fn dollar_quote(text: &[u8], at: usize) -> Dollar {
    let first = byte(text, at + 1);
    if first != b'$' && !is_word_start(first) {
        return Dollar::Alone;
    }
    let tag_end = run(text, at + 1, |byte| is_word_byte(byte) && byte != b'$');
    if byte(text, tag_end) != b'$' {
        return Dollar::Alone;
    }
    let delimiter = text.get(at..=tag_end).unwrap_or_default();
    let mut from = tag_end + 1;
    // A tag contains no `$`, so a comparison never reads past the next one and the search stays linear.
    while let Some(next) = after_next(text, from, b'$') {
        let rest = text.get(next - 1..).unwrap_or_default();
        if rest.starts_with(delimiter) {
            return Dollar::Quote(next - 1 + delimiter.len());
        }
        from = next;
    }
    Dollar::Unterminated
}

/// Returns the end of the `--` comment at `at`, which is before the line break: `\n`, or also `\r` if
/// `carriage_return` is true (PostgreSQL).
pub(super) fn line_comment(text: &[u8], at: usize, carriage_return: bool) -> usize {
    run(text, at, |byte| {
        byte != b'\n' && !(carriage_return && byte == b'\r')
    })
}

/// Returns the offset after the `/* */` comment at `at`, or `None` if it never ends.
/// Comments nest in PostgreSQL.
pub(super) fn block_comment(text: &[u8], at: usize, nested: bool) -> Option<usize> {
    let mut depth = 1usize;
    let mut at = at + 2;
    while at < text.len() {
        match (byte(text, at), byte(text, at + 1)) {
            (b'*', b'/') => {
                depth -= 1;
                at += 2;
                if depth == 0 {
                    return Some(at);
                }
            }
            (b'/', b'*') if nested => {
                depth += 1;
                at += 2;
            }
            _ => at += 1,
        }
    }
    None
}

/// Returns the offset after the number at `at`: decimal or hexadecimal, with `_` between digits, with a
/// fraction and an exponent.
///
/// Letters directly after a number belong to it, as in SQLite. Both servers reject them (PostgreSQL since 15).
fn number(text: &[u8], at: usize) -> usize {
    let digits = |at| run(text, at, |byte| byte.is_ascii_digit() || byte == b'_');
    let junk = |at| run(text, at, |byte| is_word_byte(byte) && byte != b'$');
    if byte(text, at) == b'0' && byte(text, at + 1) | 0x20 == b'x' {
        return junk(at);
    }
    let mut end = digits(at);
    if byte(text, end) == b'.' {
        end = digits(end + 1);
    }
    if byte(text, end) | 0x20 == b'e' {
        let sign = usize::from(matches!(byte(text, end + 1), b'+' | b'-'));
        if byte(text, end + 1 + sign).is_ascii_digit() {
            end = digits(end + 1 + sign);
        }
    }
    junk(end)
}

/// Reads SQLite's `:name`, `@name`, `$name` or `#name` at `at`. Returns the offset after it, and
/// false if it is not a variable.
///
/// The name may contain `::` and end in `(…)` without white space inside, whatever the first character
/// (tokenize.c, `CC_VARALPHA`; the documentation, lang_expr, mentions this only for `$`). `#name` is undocumented,
/// and `#` with a digit is reserved for SQLite itself.
fn variable(text: &[u8], at: usize) -> (usize, bool) {
    let mut named = false;
    let mut end = at + 1;
    loop {
        match byte(text, end) {
            next if is_word_byte(next) => {
                named = true;
                end += 1;
            }
            b'(' if named => {
                let close = run(text, end + 1, |byte| {
                    byte != 0 && byte != b')' && !is_space(byte)
                });
                return match byte(text, close) {
                    b')' => (close + 1, true),
                    _ => (close, false),
                };
            }
            b':' if byte(text, end + 1) == b':' => end += 2,
            _ => break,
        }
    }
    let reserved = byte(text, at) == b'#' && byte(text, at + 1).is_ascii_digit();
    (end, named && !reserved)
}

#[cfg(test)]
mod tests {
    use super::TokenKind::*;
    use super::*;

    fn tokens(sql: &str, dialect: Dialect) -> Vec<(TokenKind, &str)> {
        Tokens::new(sql, dialect)
            .map(|token| (token.kind, token.text(sql)))
            .collect()
    }

    fn check(dialect: Dialect, cases: &[(&str, &[(TokenKind, &str)])]) {
        for (sql, expected) in cases {
            assert_eq!(tokens(sql, dialect), *expected, "{sql:?}");
        }
    }

    #[test]
    fn both_dialects_agree_on_the_common_tokens() {
        for dialect in [Dialect::Sqlite, Dialect::Postgres] {
            check(
                dialect,
                &[
                    ("", &[]),
                    (" \t\r\n\x0c\x0b", &[]),
                    ("-- ; 'x", &[]),
                    ("-- a\nb -- c", &[(Word, "b")]),
                    ("/* ; ' */a/**/", &[(Word, "a")]),
                    ("a /* never ends ; '", &[(Word, "a")]),
                    ("/*/ a */b", &[(Word, "b")]),
                    ("'it''s -- /* ; '", &[(Text, "'it''s -- /* ; '")]),
                    ("'' 'a'", &[(Text, "''"), (Text, "'a'")]),
                    ("'\\'", &[(Text, "'\\'")]),
                    ("a 'b", &[(Word, "a"), (Illegal, "'b")]),
                    ("\"a\"\"; b\"", &[(QuotedName, "\"a\"\"; b\"")]),
                    ("\"a", &[(Illegal, "\"a")]),
                    ("x'0f'", &[(Text, "x'0f'")]),
                    ("x'0f''a'", &[(Text, "x'0f'"), (Text, "'a'")]),
                    ("X'0", &[(Illegal, "X'0")]),
                    ("a$b_1 я", &[(Word, "a$b_1"), (Word, "я")]),
                    ("a.b", &[(Word, "a"), (Dot, "."), (Word, "b")]),
                    (
                        "1.5e-3 .5 0xFf 1_0 7. 1e+",
                        &[
                            (Number, "1.5e-3"),
                            (Number, ".5"),
                            (Number, "0xFf"),
                            (Number, "1_0"),
                            (Number, "7."),
                            (Number, "1e"),
                            (Operator, "+"),
                        ],
                    ),
                    (
                        "(a,1);",
                        &[
                            (Open, "("),
                            (Word, "a"),
                            (Comma, ","),
                            (Number, "1"),
                            (Close, ")"),
                            (Semicolon, ";"),
                        ],
                    ),
                    ("1-1", &[(Number, "1"), (Operator, "-"), (Number, "1")]),
                    ("a\0b", &[(Word, "a"), (Illegal, "\0"), (Word, "b")]),
                ],
            );
        }
    }

    #[test]
    fn sqlites_own_tokens() {
        check(
            Dialect::Sqlite,
            &[
                (
                    "`a``;` [b;'] [c",
                    &[
                        (QuotedName, "`a``;`"),
                        (QuotedName, "[b;']"),
                        (Illegal, "[c"),
                    ],
                ),
                (
                    "? ?12 ?a",
                    &[
                        (Parameter, "?"),
                        (Parameter, "?12"),
                        (Parameter, "?"),
                        (Word, "a"),
                    ],
                ),
                (
                    ":a @b $c #d :1 :я",
                    &[
                        (Parameter, ":a"),
                        (Parameter, "@b"),
                        (Parameter, "$c"),
                        (Parameter, "#d"),
                        (Parameter, ":1"),
                        (Parameter, ":я"),
                    ],
                ),
                (
                    "$a::b(c;') @x(y) :z::",
                    &[
                        (Parameter, "$a::b(c;')"),
                        (Parameter, "@x(y)"),
                        (Parameter, ":z::"),
                    ],
                ),
                ("$a(b c", &[(Illegal, "$a(b"), (Word, "c")]),
                ("$a(b", &[(Illegal, "$a(b")]),
                (
                    ": $ @ #1",
                    &[
                        (Illegal, ":"),
                        (Illegal, "$"),
                        (Illegal, "@"),
                        (Illegal, "#1"),
                    ],
                ),
                (
                    "/* /* */ a */",
                    &[(Word, "a"), (Operator, "*"), (Operator, "/")],
                ),
                ("/*", &[(Operator, "/"), (Operator, "*")]),
                ("-- a\rb", &[]),
                ("\x0ba", &[(Illegal, "\x0b"), (Word, "a")]),
                (
                    "\u{feff}a \u{feff}b\u{feff}",
                    &[(Word, "a"), (Word, "b\u{feff}")],
                ),
                ("e'a'", &[(Word, "e"), (Text, "'a'")]),
                ("{\\", &[(Illegal, "{"), (Illegal, "\\")]),
            ],
        );
    }

    #[test]
    fn postgresqls_own_tokens() {
        check(
            Dialect::Postgres,
            &[
                ("E'a\\'b' e'\\\\'", &[(Text, "E'a\\'b'"), (Text, "e'\\\\'")]),
                ("E'a''b\\", &[(Illegal, "E'a''b\\")]),
                ("E'a'\n 'b\\'c'", &[(Text, "E'a'\n 'b\\'c'")]),
                (
                    "E'a' -- x\n--y'\n'b\\'c'",
                    &[(Text, "E'a' -- x\n--y'\n'b\\'c'")],
                ),
                ("E'a' 'b\\'", &[(Text, "E'a'"), (Text, "'b\\'")]),
                (
                    "U&'\\0061''' u&\"b\" u&c",
                    &[
                        (Text, "U&'\\0061'''"),
                        (QuotedName, "u&\"b\""),
                        (Word, "u"),
                        (Operator, "&"),
                        (Word, "c"),
                    ],
                ),
                ("b'01' N'a'", &[(Text, "b'01'"), (Text, "N'a'")]),
                (
                    "$$a;'$$ $t$ $$ $q$ $t$",
                    &[(Text, "$$a;'$$"), (Text, "$t$ $$ $q$ $t$")],
                ),
                ("$t$ $$", &[(Illegal, "$t$ $$")]),
                ("$я$x$я$", &[(Text, "$я$x$я$")]),
                ("a$$b$$", &[(Word, "a$$b$$")]),
                (
                    "$1 $23$$x$$ $a",
                    &[
                        (Parameter, "$1"),
                        (Parameter, "$23"),
                        (Text, "$$x$$"),
                        (Illegal, "$"),
                        (Word, "a"),
                    ],
                ),
                (
                    "a::int := b",
                    &[
                        (Word, "a"),
                        (Operator, "::"),
                        (Word, "int"),
                        (Operator, ":="),
                        (Word, "b"),
                    ],
                ),
                (
                    "a[1:2]",
                    &[
                        (Word, "a"),
                        (OpenBracket, "["),
                        (Number, "1"),
                        (Operator, ":"),
                        (Number, "2"),
                        (CloseBracket, "]"),
                    ],
                ),
                (
                    "a ? :b",
                    &[(Word, "a"), (Operator, "?"), (Operator, ":"), (Word, "b")],
                ),
                ("+-- c\n*/* d */", &[(Operator, "+"), (Operator, "*")]),
                ("/* /* */ ; */ a", &[(Word, "a")]),
                ("/* /* */ a", &[]),
                ("-- a\rb", &[(Word, "b")]),
                ("\u{feff}a", &[(Word, "\u{feff}a")]),
            ],
        );
    }

    #[test]
    fn a_cast_in_sqlite_is_a_sigil_without_a_name() {
        assert_eq!(
            tokens("a::int", Dialect::Sqlite),
            [(Word, "a"), (Illegal, ":"), (Parameter, ":int")]
        );
        assert_eq!(tokens(":::a", Dialect::Sqlite), [(Parameter, ":::a")]);
    }

    #[test]
    fn tokens_follow_each_other_and_end_between_characters() {
        let pieces = [
            "'", "\"", "`", "[", "]", "$", "$t$", "?", ":", "::", "@", "#", "\\", "--", "/*", "*/",
            "\n", " ", "\x0b", "a", "я", "\u{feff}", "€", "1", ".", "e", "E", "U&", "x", "(", ")",
            ";", "\0", "𝄞",
        ];
        let mut random = fastrand::Rng::with_seed(5);
        for _ in 0..20_000 {
            let sql: String = (0..random.usize(..12))
                .map(|_| pieces[random.usize(..pieces.len())])
                .collect();
            for dialect in [Dialect::Sqlite, Dialect::Postgres] {
                let mut last = 0;
                for token in Tokens::new(&sql, dialect) {
                    assert!(last <= token.start && token.start < token.end, "{sql:?}");
                    assert!(sql.get(token.start..token.end).is_some(), "{sql:?}");
                    last = token.end;
                }
                assert!(last <= sql.len(), "{sql:?}");
            }
        }
    }
}
