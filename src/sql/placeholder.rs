//! Rewrites the placeholders of a statement to the parameters that its server accepts.
//!
//! A server's error contains a position in the text that was sent. To find that position in the caller's text, the
//! text is rewritten a second time and the replacements are recorded ([`original_position`]), so a statement that
//! succeeds does not pay for it.

mod numbered;
mod pyformat;

pub(crate) use numbered::{has_numbered, may_have_numbered};
pub(crate) use pyformat::pyformat_placeholders;

use std::borrow::Cow;
use std::ops::Range;

use crate::error::{Error, ErrorKind, Result};
use crate::sql::dialect::Dialect;
use crate::sql::parameter::{Numbering, ParameterList, Position, excerpt, parameters};
use crate::sql::token::{Token, TokenKind, Tokens, byte, is_word_byte};

/// The style in which a caller writes parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) enum Placeholders {
    /// The server's own: SQLite's `?`, `?NNN`, `:name`, `@name` and `$name` in any combination, PostgreSQL's `$n`.
    #[default]
    Native,
    /// `?` for each value in turn. In PostgreSQL, `??` stands for the operator `?`, as in JDBC: `??|` for `?|`.
    Question,
    /// `:name`. The same name is the same value.
    Named,
    /// psycopg's `%s` or `%(name)s`. A text that has neither may have the server's own.
    Pyformat,
    /// PostgreSQL's `$n`. A text without one may have the server's own. On dqlite, a text with one is read in this style
    /// whichever the pool has, except for [`Sqlite`](Placeholders::Sqlite).
    Numbered,
    /// As in SQLite's other drivers, `$1` is a name, which takes its value by its first place in the statement.
    Sqlite,
}

impl Placeholders {
    /// Returns the name of the style in error messages.
    fn as_str(self) -> &'static str {
        match self {
            Placeholders::Native | Placeholders::Sqlite => "the server's own",
            Placeholders::Question => "`?`",
            Placeholders::Named => "`:name`",
            Placeholders::Pyformat => "`%s`, or every one as `%(name)s`",
            Placeholders::Numbered => "`$1`, `$2`, …",
        }
    }

    /// Returns the style for PostgreSQL's protocol, where numbers are the server's own.
    pub(crate) fn of_postgres(self) -> Self {
        match self {
            Placeholders::Numbered | Placeholders::Sqlite => Placeholders::Native,
            style => style,
        }
    }
}

/// A statement in the form that its server accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rewritten<'a> {
    /// The text, borrowed if nothing had to change.
    pub(crate) sql: Cow<'a, str>,
    /// The parameters, numbered as the server numbers them, with the names that the caller wrote.
    pub(crate) parameters: ParameterList,
}

/// Rewrites the parameters of `sql` from the style `from` to the server's own, and lists them.
///
/// SQLite supports both `?` and `:name`, so only `%s`, `%(name)s` and `$n` change its text. For PostgreSQL, `?` and `:name` become `$1`,
/// `$2`, …, with a space where the number would run into a word. Strings, quoted names, comments, casts (`::`), `:=`
/// and dollar quotes do not change. Inside `[ ]`, a `:` directly after an operand separates the bounds of a slice
/// (`a[m:n]`); with a space before it and none after it (`a[m :n]`), it begins a placeholder.
///
/// As with [`parameters`], pass one statement at a time.
///
/// # Errors
///
/// [`ErrorKind::Misuse`] for a parameter of another style than `from`, with the positions of both, and for more
/// parameters than the server accepts. In the style [`Named`](Placeholders::Named), PostgreSQL's operator `?` is an
/// error only if no operand precedes it, because only then must it be a placeholder.
pub(crate) fn rewrite<'a>(
    sql: &'a str,
    from: Placeholders,
    dialect: Dialect,
) -> Result<Rewritten<'a>> {
    if matches!(from, Placeholders::Native | Placeholders::Sqlite)
        || from == Placeholders::Numbered && dialect.is_postgres()
    {
        return Ok(Rewritten {
            sql: Cow::Borrowed(sql),
            parameters: parameters(sql, dialect)?,
        });
    }
    let mut rewriter = Rewriter::new(sql, from, dialect);
    rewriter.run()?;
    Ok(rewriter.finish())
}

/// Returns the position in `sql` of a position in the result of [`rewrite`]. Both are numbers of characters, counted
/// from 1. A position within the replacement of a placeholder becomes the first character of the placeholder. Returns
/// `None` for a position that is not in the text.
pub(crate) fn original_position(
    sql: &str,
    from: Placeholders,
    dialect: Dialect,
    position: usize,
) -> Option<usize> {
    let mut rewriter = Rewriter::new(sql, from, dialect);
    rewriter.changes = Some(Vec::new());
    rewriter.run().ok()?;
    let changes = rewriter.changes.take()?;
    let text = rewriter.finish().sql;
    let mut ends = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    let at = ends.nth(position.checked_sub(1)?)?;
    let before = changes.iter().rev().find(|change| change.put.start <= at);
    let at = match before {
        None => at,
        Some(change) if at < change.put.end => change.taken.start,
        Some(change) => at - change.put.end + change.taken.end,
    };
    Some(sql.get(..at)?.chars().count() + 1)
}

/// Returns the positions of the parameters of `sql`, in bytes: SQLite's own, and for PostgreSQL those in the style
/// [`Named`](Placeholders::Named).
///
/// # Errors
///
/// Those of [`rewrite`].
pub(crate) fn placeholders(sql: &str, dialect: Dialect) -> Result<Vec<Range<usize>>> {
    if dialect == Dialect::Sqlite {
        let tokens = Tokens::new(sql, dialect).filter(|token| token.kind == TokenKind::Parameter);
        return Ok(tokens.map(|token| token.start..token.end).collect());
    }
    let mut rewriter = Rewriter::new(sql, Placeholders::Named, dialect);
    rewriter.changes = Some(Vec::new());
    rewriter.run()?;
    let changes = rewriter.changes.take().unwrap_or_default();
    Ok(changes.into_iter().map(|change| change.taken).collect())
}

/// A replacement: the range that was removed from the old text, and the range that was inserted
/// into the new one, in bytes.
struct Replacement {
    taken: Range<usize>,
    put: Range<usize>,
}

struct Rewriter<'a> {
    sql: &'a str,
    from: Placeholders,
    dialect: Dialect,
    numbering: Numbering<'a>,
    /// The first parameter in the right style, for the error about one in another style.
    first: Option<Token>,
    output: String,
    /// How much of `sql` has been copied to `output`, in bytes.
    copied: usize,
    /// The replacements, recorded only if this is `Some`.
    changes: Option<Vec<Replacement>>,
}

impl<'a> Rewriter<'a> {
    fn new(sql: &'a str, from: Placeholders, dialect: Dialect) -> Self {
        Rewriter {
            sql,
            from,
            dialect,
            numbering: Numbering::new(dialect),
            first: None,
            output: String::new(),
            copied: 0,
            changes: None,
        }
    }

    fn run(&mut self) -> Result<()> {
        match self.dialect {
            _ if self.from == Placeholders::Pyformat => self.pyformat(),
            Dialect::Sqlite if self.from == Placeholders::Numbered => self.numbered(),
            Dialect::Sqlite => self.sqlite(),
            Dialect::Postgres | Dialect::PostgresEscaping => self.postgres(),
        }
    }

    fn sqlite(&mut self) -> Result<()> {
        for token in Tokens::new(self.sql, Dialect::Sqlite) {
            if token.kind != TokenKind::Parameter {
                continue;
            }
            let style = match byte(self.sql.as_bytes(), token.start) {
                b'?' => Some(Placeholders::Question),
                b':' => Some(Placeholders::Named),
                _ => None,
            };
            if style != Some(self.from) {
                return Err(self.mixed(token));
            }
            self.first.get_or_insert(token);
            self.numbering.native(token, self.sql)?;
        }
        Ok(())
    }

    fn postgres(&mut self) -> Result<()> {
        let text = self.sql.as_bytes();
        let mut tokens = Tokens::new(self.sql, self.dialect).peekable();
        let mut before: Option<Token> = None;
        let mut brackets = 0usize;
        while let Some(token) = tokens.next() {
            let mut last = token;
            match (token.kind, byte(text, token.start)) {
                (TokenKind::Parameter, _) => return Err(self.mixed(token)),
                (TokenKind::OpenBracket, _) => brackets += 1,
                (TokenKind::CloseBracket, _) => brackets = brackets.saturating_sub(1),
                (TokenKind::Operator, b'?') if self.from == Placeholders::Question => {
                    match byte(text, token.end) {
                        b'?' => {
                            last = tokens.next().unwrap_or(token);
                            self.replace(token.start, last.end, "?");
                        }
                        b'0'..=b'9' => {
                            return Err(self.mixed(Token {
                                end: tokens.next().map_or(token.end, |digits| digits.end),
                                ..token
                            }));
                        }
                        _ => {
                            let number = self.numbering.next(token, self.sql)?;
                            self.place(token, number);
                        }
                    }
                }
                (TokenKind::Operator, b'?') if must_be_placeholder(token, before, text) => {
                    return Err(self.mixed(token));
                }
                // PostgreSQL has no `%` without a left operand.
                (TokenKind::Operator, b'%')
                    if before
                        .is_some_and(|before| matches!(before.text(self.sql), "(" | "," | "=")) =>
                {
                    if let Some(end) = pyformat::end_of(text, token.start) {
                        return Err(self.mixed(Token { end, ..token }));
                    }
                }
                (TokenKind::Operator, b':') if token.end - token.start == 1 => {
                    let slice = brackets > 0
                        && (self.from == Placeholders::Question
                            || before.is_some_and(|before| is_operand_before(before, token)));
                    if let Some(name) = tokens.next_if(|next| {
                        !slice && next.start == token.end && next.kind == TokenKind::Word
                    }) {
                        let placeholder = Token {
                            kind: TokenKind::Parameter,
                            end: name.end,
                            ..token
                        };
                        if self.from != Placeholders::Named {
                            return Err(self.mixed(placeholder));
                        }
                        let number = self.numbering.named(placeholder, self.sql)?;
                        self.place(placeholder, number);
                        last = placeholder;
                    }
                }
                _ => {}
            }
            before = Some(last);
        }
        Ok(())
    }

    /// Replaces `token` with `$number`.
    fn place(&mut self, token: Token, number: u32) {
        let text = self.sql.as_bytes();
        let touches = |at: Option<usize>| at.is_some_and(|at| is_word_byte(byte(text, at)));
        let space = |needed: bool| if needed { " " } else { "" };
        let before = space(touches(token.start.checked_sub(1)));
        let after = space(touches(Some(token.end)));
        self.replace(token.start, token.end, &format!("{before}${number}{after}"));
        self.first.get_or_insert(token);
    }

    fn replace(&mut self, start: usize, end: usize, text: &str) {
        if self.output.is_empty() {
            self.output.reserve(self.sql.len() + 16);
        }
        let between = self.sql.get(self.copied..start).unwrap_or_default();
        self.output.push_str(between);
        let put = self.output.len();
        self.output.push_str(text);
        self.copied = end;
        if let Some(changes) = &mut self.changes {
            changes.push(Replacement {
                taken: start..end,
                put: put..self.output.len(),
            });
        }
    }

    fn finish(mut self) -> Rewritten<'a> {
        let sql = if self.copied == 0 {
            Cow::Borrowed(self.sql)
        } else {
            let rest = self.sql.get(self.copied..).unwrap_or_default();
            self.output.push_str(rest);
            Cow::Owned(self.output)
        };
        Rewritten {
            sql,
            parameters: self.numbering.finish(),
        }
    }

    /// Returns the error about `token`, a parameter in another style than the configured one.
    fn mixed(&self, token: Token) -> Error {
        let place = |token: Token| {
            format!(
                "`{}` at {}",
                excerpt(token.text(self.sql)),
                Position::of(self.sql, token.start)
            )
        };
        let style = self.from.as_str();
        let message = match self.first {
            Some(first) => format!(
                "mixed placeholders: {} and {}; write every parameter as {style}",
                place(first),
                place(token)
            ),
            None => format!(
                "the parameter {} is not of the style {style}; write it as {style}{}",
                place(token),
                self.other_option(token)
            ),
        };
        Error::new(ErrorKind::Misuse, message)
    }

    /// Returns the advice to choose the option that accepts `token`, if there is one.
    fn other_option(&self, token: Token) -> &'static str {
        let by_name = self.from == Placeholders::Named;
        match (self.dialect, byte(self.sql.as_bytes(), token.start)) {
            (Dialect::Sqlite, _) => ", or set `placeholders` to native",
            (_, b'%') => ", or set `placeholders` to pyformat",
            (_, b':') => ", or set `placeholders` to named",
            // Only `:name` takes values with names.
            (_, b'?') if by_name => {
                ", or set `placeholders` to question and pass the values by position"
            }
            // PostgreSQL has no `?5`.
            (_, b'?') => "",
            _ if by_name => ", or set `placeholders` to native and pass the values by position",
            _ => ", or set `placeholders` to native",
        }
    }
}

/// Reports whether `before` ends directly before `colon` and can be the lower bound of a slice.
fn is_operand_before(before: Token, colon: Token) -> bool {
    before.end == colon.start
        && matches!(
            before.kind,
            TokenKind::Word
                | TokenKind::QuotedName
                | TokenKind::Number
                | TokenKind::Text
                | TokenKind::Close
                | TokenKind::CloseBracket
                | TokenKind::Parameter
        )
}

/// Reports whether a `?` must be a placeholder: nothing before it could be the left operand of an operator, and it
/// does not begin one of the operators that precede their only operand (`?-`, `?|`).
fn must_be_placeholder(question: Token, before: Option<Token>, text: &[u8]) -> bool {
    let nothing_before = before.is_some_and(|before| {
        matches!(before.kind, TokenKind::Open | TokenKind::Comma)
            || (before.kind == TokenKind::Operator
                && (before.end < question.start
                    || matches!(byte(text, before.start), b'=' | b'<' | b'>')))
    });
    nothing_before
        && !matches!(
            byte(text, question.end),
            b'?' | b'-' | b'|' | b'&' | b'#' | b'@' | b'<' | b'~'
        )
}

#[cfg(test)]
mod tests;
