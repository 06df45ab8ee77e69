//! The kind of a statement, which decides how the driver sends it: its first word, the word that says what it does,
//! whether it returns rows, and PostgreSQL's tag for it.

use crate::sql::dialect::Dialect;
use crate::sql::split::{first_token, next_statement};
use crate::sql::token::{Token, TokenKind, Tokens};
use crate::sql::words::Statement;

/// The kind of statement that a first word begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Keyword {
    Select,
    Insert,
    Update,
    Delete,
    /// PostgreSQL's statement that inserts, updates and deletes.
    Merge,
    /// SQLite's short form of INSERT OR REPLACE.
    Replace,
    Values,
    With,
    Explain,
    Pragma,
    /// BEGIN, and PostgreSQL's START (TRANSACTION).
    Begin,
    Commit,
    /// The other word for COMMIT in both dialects.
    End,
    /// ROLLBACK, and PostgreSQL's ABORT.
    Rollback,
    Savepoint,
    Release,
    /// CREATE, ALTER, DROP, and PostgreSQL's TRUNCATE.
    Ddl,
    /// PostgreSQL's block of code; Picodata's transaction on one bucket.
    Do,
    /// Any other word, or none.
    Other,
}

impl Keyword {
    /// Returns the kind of an unquoted word, in upper or lower case.
    fn of(word: &str, dialect: Dialect) -> Self {
        let mut buffer = [0u8; 9];
        let Some(lower) = buffer.get_mut(..word.len()) else {
            return Keyword::Other;
        };
        lower.copy_from_slice(word.as_bytes());
        lower.make_ascii_lowercase();
        match &*lower {
            b"select" => Keyword::Select,
            b"insert" => Keyword::Insert,
            b"update" => Keyword::Update,
            b"delete" => Keyword::Delete,
            b"merge" if dialect.is_postgres() => Keyword::Merge,
            b"replace" if dialect == Dialect::Sqlite => Keyword::Replace,
            b"values" => Keyword::Values,
            b"with" => Keyword::With,
            b"explain" => Keyword::Explain,
            b"pragma" if dialect == Dialect::Sqlite => Keyword::Pragma,
            b"begin" => Keyword::Begin,
            b"start" if dialect.is_postgres() => Keyword::Begin,
            b"commit" => Keyword::Commit,
            b"end" => Keyword::End,
            b"rollback" => Keyword::Rollback,
            b"abort" if dialect.is_postgres() => Keyword::Rollback,
            b"savepoint" => Keyword::Savepoint,
            b"release" => Keyword::Release,
            b"create" | b"alter" | b"drop" => Keyword::Ddl,
            b"truncate" if dialect.is_postgres() => Keyword::Ddl,
            b"do" if dialect.is_postgres() => Keyword::Do,
            _ => Keyword::Other,
        }
    }

    /// Returns the kind of a token. Only an unquoted word has one.
    pub(super) fn of_token(token: Token, sql: &str, dialect: Dialect) -> Self {
        match token.kind {
            TokenKind::Word => Keyword::of(token.text(sql), dialect),
            _ => Keyword::Other,
        }
    }

    /// Returns the kind of the first word of `sql`. Reads no further.
    pub(crate) fn first(sql: &str, dialect: Dialect) -> Self {
        let first = first_token(&mut Tokens::new(sql, dialect));
        first.map_or(Keyword::Other, |first| {
            Keyword::of_token(first, sql, dialect)
        })
    }

    /// Reports whether the word begins a statement that changes rows and may have RETURNING.
    pub(crate) fn is_dml(self) -> bool {
        matches!(
            self,
            Keyword::Insert | Keyword::Update | Keyword::Delete | Keyword::Merge | Keyword::Replace
        )
    }

    /// Reports whether the word begins a statement that returns rows, even if there are none.
    ///
    /// A PRAGMA counts, though many return none. Words that this scanner does not know (SHOW, CALL) do not.
    pub(super) fn is_query(self) -> bool {
        matches!(
            self,
            Keyword::Select | Keyword::Values | Keyword::Explain | Keyword::Pragma
        )
    }

    /// Reports whether the word may follow the tables of a WITH.
    fn may_follow_with(self) -> bool {
        self.is_dml() || matches!(self, Keyword::Select | Keyword::Values)
    }
}

/// The number of statements in a text. Empty ones do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Statements {
    /// Only white space, comments and `;`.
    Empty,
    One,
    Many,
}

/// The server's own style of the parameters in a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum ParameterStyle {
    None,
    /// SQLite's `?`.
    Positional,
    /// SQLite's `?NNN`, PostgreSQL's `$n`.
    Numbered,
    /// SQLite's `:name`, `@name`, `$name`.
    Named,
    /// More than one of these, which SQLite allows.
    Mixed,
}

/// The result of [`shape`]. All fields except `statements` describe the first statement that is not empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shape {
    pub(crate) statements: Statements,
    /// The offset at which the first statement begins, after leading white space, comments and `;`.
    pub(crate) first_start: usize,
    /// The offset after its `;`, or the end of the text if it has none.
    pub(crate) first_end: usize,
    /// The offset after its last token, before that `;` and any comment.
    pub(crate) first_last_token_end: usize,
    /// Its first word.
    pub(crate) keyword: Keyword,
    /// The word that says what it does: the word after the tables of a WITH, otherwise the same as `keyword`.
    ///
    /// For a PostgreSQL WITH whose tables change rows, this is still the verb of the last part.
    pub(crate) verb: Keyword,
    /// Whether it is an INSERT, UPDATE, DELETE, MERGE or REPLACE that returns rows.
    pub(crate) returning: bool,
    /// Its parameters.
    pub(crate) parameters: ParameterStyle,
}

impl Shape {
    fn of_nothing(sql: &str) -> Self {
        Shape {
            statements: Statements::Empty,
            first_start: sql.len(),
            first_end: sql.len(),
            first_last_token_end: sql.len(),
            keyword: Keyword::Other,
            verb: Keyword::Other,
            returning: false,
            parameters: ParameterStyle::None,
        }
    }

    /// Reports whether the first statement is of a kind that returns rows, even if there are none.
    pub(crate) fn is_query(&self) -> bool {
        self.returning || self.verb.is_query()
    }
}

impl ParameterStyle {
    /// Returns the style of a parameter with this text.
    fn of(parameter: &str, dialect: Dialect) -> Self {
        match (dialect, parameter.as_bytes()) {
            (Dialect::Sqlite, b"?") => ParameterStyle::Positional,
            (Dialect::Sqlite, [b'?', ..]) | (Dialect::Postgres | Dialect::PostgresEscaping, _) => {
                ParameterStyle::Numbered
            }
            (Dialect::Sqlite, _) => ParameterStyle::Named,
        }
    }

    fn with(self, other: Self) -> Self {
        match self {
            ParameterStyle::None => other,
            same if same == other => same,
            _ => ParameterStyle::Mixed,
        }
    }
}

/// Returns the kind of the first statement of `sql`, and whether there are more. Reads no further than the first token
/// of the second statement.
pub(crate) fn shape(sql: &str, dialect: Dialect) -> Shape {
    let mut found = Shape::of_nothing(sql);
    let mut tokens = Tokens::new(sql, dialect);
    let mut reader = ShapeScanner::new(dialect);
    let take = |token| reader.take(token, sql, &mut found);
    if let Some(first) = next_statement(&mut tokens, take) {
        found.first_start = first.start;
        found.first_last_token_end = first.end;
        found.first_end = first.after.unwrap_or(sql.len());
        found.statements = match first_token(&mut tokens) {
            Some(_) => Statements::Many,
            None => Statements::One,
        };
    }
    found
}

impl Statement<'_> {
    /// Returns the words and the parameters of its [`shape`], without the offsets.
    pub(super) fn shape(&self) -> Shape {
        let mut found = Shape::of_nothing(self.sql);
        let mut reader = ShapeScanner::new(self.dialect);
        for token in &self.tokens {
            reader.take(*token, self.sql, &mut found);
        }
        found
    }
}

/// Reports whether the first statement of `sql` changes the schema, by its first word. Reads no further.
pub(crate) fn is_ddl(sql: &str, dialect: Dialect) -> bool {
    // Most statements begin with other letters.
    if let [first, second, ..] = *sql.trim_ascii_start().as_bytes()
        && first.is_ascii_alphabetic()
        && !matches!(
            &[first | 0x20, second | 0x20],
            b"al" | b"cr" | b"dr" | b"gr" | b"re" | b"tr"
        )
    {
        return false;
    }
    first_token(&mut Tokens::new(sql, dialect)).is_some_and(|token| {
        Keyword::of_token(token, sql, dialect) == Keyword::Ddl
            || token.is_word(sql, "grant")
            || token.is_word(sql, "revoke")
    })
}

/// The previous token, as far as it decides the meaning of a word.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Before {
    /// WITH, its RECURSIVE, or a `,`: the name of a table comes next.
    Name,
    /// `)`
    Close,
    /// AS or `.`: a name comes next, which may be any word.
    Label,
    Other,
}

/// The word that the reader is looking for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Look {
    Keyword,
    /// The verb after the tables of a WITH.
    Verb,
    /// RETURNING.
    Returning,
    Nothing,
}

struct ShapeScanner {
    dialect: Dialect,
    look: Look,
    before: Before,
    depth: usize,
    /// The depth of the words that belong to the statement itself: 1 in PostgreSQL's `WITH … (SELECT …)`.
    verb_depth: usize,
}

impl ShapeScanner {
    fn new(dialect: Dialect) -> Self {
        ShapeScanner {
            dialect,
            look: Look::Keyword,
            before: Before::Other,
            depth: 0,
            verb_depth: 0,
        }
    }

    #[inline]
    fn take(&mut self, token: Token, sql: &str, found: &mut Shape) {
        let before = match token.kind {
            TokenKind::Parameter => {
                let style = ParameterStyle::of(token.text(sql), self.dialect);
                found.parameters = found.parameters.with(style);
                Before::Other
            }
            TokenKind::Word => self.word(token, sql, found),
            TokenKind::Open => {
                // The columns of a table follow its name and its query follows AS, so this
                // opens the statement itself.
                let proper = self.before == Before::Close || self.verb_depth > 0;
                if self.look == Look::Verb && self.depth == self.verb_depth && proper {
                    self.verb_depth += 1;
                }
                self.depth += 1;
                Before::Other
            }
            TokenKind::Close => {
                self.depth = self.depth.saturating_sub(1);
                Before::Close
            }
            TokenKind::Comma => Before::Name,
            TokenKind::Dot => Before::Label,
            _ => Before::Other,
        };
        if self.look == Look::Keyword && token.kind != TokenKind::Open {
            self.look = Look::Nothing;
        }
        self.before = before;
    }

    fn word(&mut self, token: Token, sql: &str, found: &mut Shape) -> Before {
        match self.look {
            Look::Keyword => {
                found.keyword = Keyword::of(token.text(sql), self.dialect);
                found.verb = found.keyword;
                self.look = match found.keyword {
                    Keyword::With => Look::Verb,
                    keyword if keyword.is_dml() => Look::Returning,
                    _ => Look::Nothing,
                };
                return if self.look == Look::Verb {
                    Before::Name
                } else {
                    Before::Other
                };
            }
            Look::Verb if self.depth == self.verb_depth => {
                if self.before == Before::Name {
                    // WITH RECURSIVE name, or a table that is itself called `recursive`: WITH recursive AS.
                    return if token.is_word(sql, "recursive") {
                        Before::Name
                    } else {
                        Before::Other
                    };
                }
                let verb = Keyword::of(token.text(sql), self.dialect);
                if verb.may_follow_with() {
                    found.verb = verb;
                    self.look = if verb.is_dml() {
                        Look::Returning
                    } else {
                        Look::Nothing
                    };
                }
            }
            Look::Returning if self.depth == self.verb_depth => {
                if token.is_word(sql, "as") {
                    return Before::Label;
                }
                if self.before != Before::Label && token.is_word(sql, "returning") {
                    found.returning = true;
                    self.look = Look::Nothing;
                }
            }
            _ => {}
        }
        Before::Other
    }
}

/// Words that may precede the kind of the object after CREATE and are not part of the tag.
const SKIPPED_WORDS: [&str; 11] = [
    "OR",
    "REPLACE",
    "UNIQUE",
    "TEMP",
    "TEMPORARY",
    "UNLOGGED",
    "GLOBAL",
    "LOCAL",
    "RECURSIVE",
    "CONSTRAINT",
    "TRUSTED",
];

/// Words that another word follows in the name of a kind, as in MATERIALIZED VIEW and TEXT SEARCH PARSER.
const FIRST_PARTS: [&str; 9] = [
    "MATERIALIZED",
    "VIRTUAL",
    "FOREIGN",
    "DATA",
    "EVENT",
    "ACCESS",
    "DEFAULT",
    "TEXT",
    "SEARCH",
];

/// Returns the command tag of the first statement in `sql`, without its numbers: `INSERT`, `CREATE TABLE`, and
/// `COMMIT` also for END. Returns an empty text if there is no statement.
pub(crate) fn command(sql: &str, dialect: Dialect) -> String {
    let shape = shape(sql, dialect);
    let statement = sql
        .get(shape.first_start..shape.first_end)
        .unwrap_or_default();
    let mut words = Tokens::new(statement, dialect)
        .filter(|token| token.kind == TokenKind::Word)
        .map(|token| token.text(statement).to_ascii_uppercase());
    let first = words.next().unwrap_or_default();
    let tag = match shape.verb {
        Keyword::Select => "SELECT",
        Keyword::Insert => "INSERT",
        Keyword::Update => "UPDATE",
        Keyword::Delete => "DELETE",
        Keyword::Replace => "REPLACE",
        Keyword::Values => "VALUES",
        Keyword::Merge => "MERGE",
        Keyword::Begin if first == "START" => "START TRANSACTION",
        Keyword::Commit | Keyword::End => "COMMIT",
        Keyword::Rollback => "ROLLBACK",
        Keyword::Ddl if first == "TRUNCATE" => "TRUNCATE TABLE",
        Keyword::Ddl => return with_kind(first, words),
        _ => return first,
    };
    tag.to_owned()
}

/// Returns CREATE, ALTER or DROP, followed by the kind of the object.
fn with_kind(verb: String, words: impl Iterator<Item = String>) -> String {
    let mut tag = verb;
    for word in words.filter(|word| !SKIPPED_WORDS.contains(&&**word)) {
        tag.push(' ');
        tag.push_str(&word);
        if !FIRST_PARTS.contains(&&*word) {
            break;
        }
    }
    tag
}

#[cfg(test)]
mod tests;
