//! The tokens of one statement, for questions about its words.

use crate::sql::dialect::Dialect;
use crate::sql::split::next_statement;
use crate::sql::token::{Token, TokenKind, Tokens};

/// Returns the statements of a text.
pub(super) fn each_statement(sql: &str, dialect: Dialect) -> impl Iterator<Item = Statement<'_>> {
    let mut rest = Tokens::new(sql, dialect);
    std::iter::from_fn(move || {
        let mut tokens = Vec::with_capacity(16);
        next_statement(&mut rest, |token| tokens.push(token))?;
        Some(Statement {
            sql,
            dialect,
            tokens,
        })
    })
}

pub(super) fn any_statement(
    sql: &str,
    dialect: Dialect,
    is_one: impl Fn(&Statement<'_>) -> bool,
) -> bool {
    each_statement(sql, dialect).any(|statement| is_one(&statement))
}

/// Reports whether a word occurs anywhere in a text, in upper or lower case. This is a search for bytes, without tokens.
pub(crate) fn names(sql: &str, word: &str) -> bool {
    let mut parts = sql.as_bytes().windows(word.len());
    parts.any(|part| part.eq_ignore_ascii_case(word.as_bytes()))
}

/// Reports whether PostgreSQL may read a literal of a text as the time at which it prepares that ("Special Date/Time Inputs").
pub(crate) fn names_present(sql: &str, dialect: Dialect) -> bool {
    const WORDS: [&str; 4] = ["now", "today", "tomorrow", "yesterday"];
    // `'due_today'` is a name, and no time.
    let is_gap = |c: char| !c.is_ascii_alphabetic() && c != '_';
    WORDS.iter().any(|word| names(sql, word))
        && Tokens::new(sql, dialect)
            .filter(|token| token.kind == TokenKind::Text)
            .flat_map(|token| token.text(sql).split(is_gap))
            .any(|word| {
                WORDS
                    .iter()
                    .any(|one| one.eq_ignore_ascii_case(word.trim_matches('_')))
            })
}

/// Reports whether a text is one SET LOCAL, or one SELECT that only calls `set_config` with literals and parameters.
pub(crate) fn sets_by_its_words(sql: &str, dialect: Dialect) -> bool {
    let mut all = each_statement(sql, dialect);
    let (Some(one), None) = (all.next(), all.next()) else {
        return false;
    };
    let is_plain = |at: usize| {
        one.tokens[at].kind != TokenKind::QuotedName
            && (one.tokens[at].kind != TokenKind::Word
                || one.is_word(at, &["select", "pg_catalog", "set_config", "true", "text"]))
    };
    one.is_word(0, &["set"]) && one.is_word(1, &["local"]) || (0..one.tokens.len()).all(is_plain)
}

/// The tokens of one statement.
pub(super) struct Statement<'a> {
    pub(super) sql: &'a str,
    pub(super) dialect: Dialect,
    pub(super) tokens: Vec<Token>,
}

impl Statement<'_> {
    /// Returns the text from the first token to the last.
    pub(super) fn text(&self) -> &str {
        let ends = self.tokens.first().zip(self.tokens.last());
        let text = ends.and_then(|(first, last)| self.sql.get(first.start..last.end));
        text.unwrap_or_default()
    }

    pub(super) fn is_word(&self, index: usize, words: &[&str]) -> bool {
        let token = self.tokens.get(index);
        token.is_some_and(|token| words.iter().any(|word| token.is_word(self.sql, word)))
    }

    /// Reports whether one of these words is anywhere in the text, also within a literal.
    pub(super) fn mentions(&self, words: &[&str]) -> bool {
        let text = self.text().to_ascii_lowercase();
        words.iter().any(|word| text.contains(word))
    }

    /// Reports whether these words follow each other anywhere in the statement.
    pub(super) fn has(&self, words: &[&str]) -> bool {
        let mut parts = self.tokens.windows(words.len());
        parts.any(|part| {
            let mut pairs = part.iter().zip(words);
            pairs.all(|(token, word)| token.is_word(self.sql, word))
        })
    }

    /// Reports whether the name of a table begins with the schema called `schema`.
    pub(super) fn has_schema(&self, schema: &str) -> bool {
        self.tokens.windows(2).any(|pair| match pair {
            [name, dot] if dot.kind == TokenKind::Dot => {
                let name = name.text(self.sql).trim_matches(['"', '\'', '`', '[', ']']);
                name.eq_ignore_ascii_case(schema)
            }
            _ => false,
        })
    }
}

/// Returns the condition in SQLite's definition of a partial index, which can have no subquery.
pub(crate) fn index_condition(sql: &str) -> Option<&str> {
    let mut rest =
        Tokens::new(sql, Dialect::Sqlite).skip_while(|token| !token.is_word(sql, "where"));
    sql.get(rest.next()?.end..rest.last()?.end)
}
