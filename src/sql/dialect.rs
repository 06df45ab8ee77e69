//! The dialects of SQL.

/// The lexical rules that a text follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Dialect {
    /// SQLite's (tokenize.c, version 3.50), which dqlite runs.
    Sqlite,
    /// PostgreSQL's (manual, "Lexical Structure"), with `standard_conforming_strings` on.
    /// Picodata's are close to them.
    Postgres,
    /// Same as `Postgres`, with `standard_conforming_strings` off: a backslash escapes the next
    /// character in every string.
    PostgresEscaping,
}

impl Dialect {
    /// Reports whether the dialect is one of PostgreSQL's.
    pub(crate) fn is_postgres(self) -> bool {
        self != Dialect::Sqlite
    }
}
