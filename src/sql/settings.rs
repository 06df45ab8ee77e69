//! Which settings a text gives its session, and whether its statements would give them to another one.
//!
//! Sources: <https://sqlite.org/pragma.html>; PostgreSQL's manual, SET, RESET and "Configuration Settings Functions".

use crate::sql::dialect::Dialect;
use crate::sql::nesting::Nesting;
use crate::sql::sqlite::pragma;
use crate::sql::token::TokenKind;
use crate::sql::transaction::Effect;
use crate::sql::words::{Statement, each_statement};

/// SQLite's pragmas that set something in the connection, and nothing in the database.
#[rustfmt::skip]
const OF_CONNECTION: [&str; 32] = [
    "analysis_limit", "automatic_index", "busy_timeout", "cache_size", "cache_spill", "case_sensitive_like", "cell_size_check",
    "checkpoint_fullfsync", "count_changes", "empty_result_callbacks", "foreign_keys", "full_column_names", "fullfsync",
    "ignore_check_constraints", "journal_size_limit", "legacy_alter_table", "locking_mode", "max_page_count", "mmap_size",
    "query_only", "quorate_as_dqlite", "read_uncommitted", "recursive_triggers", "reverse_unordered_selects", "secure_delete",
    "short_column_names", "synchronous", "temp_store", "threads", "trusted_schema", "wal_autocheckpoint", "writable_schema",
];
/// Those whose value the database stores, or that end with their transaction.
#[rustfmt::skip]
const NOT_MISSED: [&str; 6] = ["auto_vacuum", "defer_foreign_keys", "encoding", "journal_mode", "page_size", "schema_version"];

/// The name of what RESET ALL and DISCARD ALL set.
pub(crate) const ALL_SETTINGS: &str = "all";

/// A setting of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Setting {
    /// In lower case.
    pub(crate) name: String,
    /// The statement that makes it in any session; `None` if its value is not known. May contain secrets.
    pub(crate) statement: Option<String>,
}

impl Setting {
    /// Returns whether it turns SQLite's foreign keys on or off, if it is known to do either.
    pub(crate) fn foreign_keys(&self) -> Option<bool> {
        let statement = (self.statement.as_deref()).filter(|_| self.name == "foreign_keys")?;
        Some(is_on(&pragma(statement)?.argument?))
    }
}

/// Reads the argument of a pragma as SQLite reads a switch (`sqlite3GetBoolean` in pragma.c).
pub(crate) fn is_on(value: &str) -> bool {
    let number = value.strip_prefix("0x").unwrap_or(value);
    let is_number = number
        .trim_start_matches('0')
        .starts_with(|first: char| first.is_ascii_digit());
    is_number || matches!(value, "on" | "yes" | "true")
}

/// What the statements of a text leave in their session, if all succeed.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    pub(crate) settings: Vec<Setting>,
    /// Something else, such as a temporary table or a lock.
    pub(crate) has_other_state: bool,
    /// Whether a statement neither makes a setting nor begins or ends a transaction.
    pub(crate) has_other_statements: bool,
    /// Whether a statement rolls back.
    pub(crate) undoes: bool,
}

impl Changes {
    /// `in_transaction` says whether a transaction is open before the text.
    pub(crate) fn of(sql: &str, dialect: Dialect, in_transaction: bool) -> Changes {
        let (mut changes, mut nesting) = (Changes::default(), Nesting::new(in_transaction));
        let mut has_released = false;
        for statement in each_statement(sql, dialect) {
            let (count, effect) = (changes.settings.len(), statement.effect());
            match dialect {
                Dialect::Sqlite => {
                    // The text does not show whether the savepoint had begun the transaction.
                    let is_known = !(in_transaction && has_released && nesting.is_open());
                    changes.add_sqlite(&statement, is_known.then(|| nesting.is_open()));
                }
                Dialect::Postgres | Dialect::PostgresEscaping => changes.add_postgres(&statement),
            }
            nesting.add(&statement);
            has_released |= effect == Effect::Release;
            changes.undoes |= statement.is_word(0, &["rollback", "abort"]);
            changes.has_other_statements |=
                changes.settings.len() == count && effect == Effect::None;
        }
        changes
    }

    fn add_sqlite(&mut self, statement: &Statement<'_>, in_transaction: Option<bool>) {
        if !statement.marks_sqlite() {
            return;
        }
        // The schema before `foreign_keys` only has to exist, as `temp` does in any session.
        let of_main = pragma(statement.text()).filter(|one| match one.schema.as_deref() {
            None | Some("main") => true,
            Some(schema) => schema == "temp" && one.name == "foreign_keys",
        });
        let name = of_main.map(|one| one.name).unwrap_or_default();
        let is_known = match (name.as_str(), in_transaction) {
            // SQLite ignores it there.
            ("foreign_keys", Some(true)) => return,
            ("foreign_keys", None) => false,
            (name, _) if OF_CONNECTION.contains(&name) => true,
            (name, _) => {
                self.has_other_state |= !NOT_MISSED.contains(&name);
                return;
            }
        };
        let statement = is_known.then(|| statement.text().to_owned());
        self.settings.push(Setting { name, statement });
    }

    fn add_postgres(&mut self, statement: &Statement<'_>) {
        if !statement.marks_postgres() {
            return;
        }
        let text = || statement.text().to_owned();
        let discards_all = statement.is_word(0, &["discard"]) && statement.is_word(1, &["all"]);
        if discards_all || statement.is_word(0, &["set", "reset"]) {
            let (name, statement) = (statement.name_of_setting(), Some(text()));
            self.settings.push(Setting { name, statement });
            return;
        }
        let is_literal = statement.only_sets_literals();
        self.has_other_state |= !is_literal;
        for (at, token) in statement.tokens.iter().enumerate() {
            let is_call = token.is_word(statement.sql, "set_config")
                && (statement.tokens.get(at + 1)).is_some_and(|next| next.kind == TokenKind::Open);
            if is_call && statement.ends_with(at + 1, "false") {
                let first = statement.tokens.get(at + 2);
                let literal = first.filter(|first| first.kind == TokenKind::Text);
                let name = literal.unwrap_or(token).text(statement.sql);
                self.settings.push(Setting {
                    name: name.trim_matches('\'').to_ascii_lowercase(),
                    statement: is_literal.then(text),
                });
            }
        }
    }
}

impl Statement<'_> {
    /// Returns the name of what a SET, RESET or DISCARD ALL sets.
    pub(super) fn name_of_setting(&self) -> String {
        let is_dot =
            |at: usize| (self.tokens.get(at)).is_some_and(|one| one.kind == TokenKind::Dot);
        let word = |at: usize| {
            let text = self.tokens.get(at).map_or("", |one| one.text(self.sql));
            text.trim_matches('"').to_ascii_lowercase()
        };
        let mut at = 1 + usize::from(self.is_word(1, &["session"]) && !is_dot(2));
        let mut name = word(at);
        while is_dot(at + 1) {
            at += 2;
            name = format!("{name}.{}", word(at));
        }
        match name.as_str() {
            "time" => "timezone".into(),
            "schema" => "search_path".into(),
            // Each may set another part of them.
            "characteristics" => self.text().to_ascii_lowercase(),
            _ => name,
        }
    }

    /// Reports whether the statement is a SELECT of nothing but `set_config`, with literal arguments.
    fn only_sets_literals(&self) -> bool {
        let words = ["select", "pg_catalog", "set_config", "false"];
        (self.tokens.iter().enumerate()).all(|(at, token)| {
            use TokenKind::{Close, Comma, Dot, Open, Text};
            matches!(token.kind, Text | Open | Close | Comma | Dot) || self.is_word(at, &words)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the names, with `?` if the value is not known, and `+` for other state.
    fn names(sql: &str, dialect: Dialect, in_transaction: bool) -> String {
        let changes = Changes::of(sql, dialect, in_transaction);
        let mut names: Vec<_> = (changes.settings.iter())
            .map(|one| format!("{}{}", one.name, one.statement.as_ref().map_or("?", |_| "")))
            .collect();
        names.extend(changes.has_other_state.then(|| "+".into()));
        names.join(" ")
    }

    #[test]
    fn only_pragmas_of_the_connection_are_settings() {
        for (sql, in_transaction, expected) in [
            ("pragma main.\"Cache_Size\"(5);", false, "cache_size"),
            ("PRAGMA foreign_keys = 1", true, ""),
            ("COMMIT; PRAGMA foreign_keys = 1", true, "foreign_keys"),
            ("RELEASE a; PRAGMA foreign_keys = 1", true, "foreign_keys?"),
            ("BEGIN; PRAGMA foreign_keys = 1; END", false, ""),
            ("PRAGMA user_version = 1; PRAGMA auto_vacuum = 1", false, ""),
            ("PRAGMA temp.cache_size = 1", false, "+"),
            ("PRAGMA temp.foreign_keys = 1", false, "foreign_keys"),
            ("PRAGMA aux.foreign_keys = 1", false, "+"),
            ("ATTACH '' AS a; PRAGMA threads = 1", false, "threads +"),
        ] {
            let found = names(sql, Dialect::Sqlite, in_transaction);
            assert_eq!(found, expected, "{sql}");
        }
    }

    #[test]
    fn settings_of_postgresql_are_named() {
        for (sql, expected) in [
            ("SET SESSION TIME ZONE 'UTC'", "timezone"),
            ("SET session.a = 1; RESET A.\"b\"", "session.a a.b"),
            ("SET LOCAL a = 1; SELECT set_config('a', 'b', true)", ""),
            ("DISCARD ALL", ALL_SETTINGS),
            ("SELECT pg_catalog.set_config('A.b', '', false)", "a.b"),
            ("SELECT set_config('a.b', $1, false)", "a.b? +"),
            ("SELECT set_config($1, $2, false)", "set_config? +"),
            ("SELECT pg_advisory_lock(1)", "+"),
        ] {
            assert_eq!(names(sql, Dialect::Postgres, false), expected, "{sql}");
        }
    }

    #[test]
    fn a_statement_of_any_text_makes_the_same_setting_alone() {
        let parts =
            "SET RESET SESSION PRAGMA SELECT set_config query_only a . = ( ) , ; 'é' ' false /*";
        let parts: Vec<_> = parts.split(' ').collect();
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..5000 {
            let words = (0..random.usize(..10)).map(|_| parts[random.usize(..parts.len())]);
            let sql = words.collect::<Vec<_>>().join(" ");
            for dialect in [Dialect::Sqlite, Dialect::Postgres] {
                for setting in Changes::of(&sql, dialect, false).settings {
                    let Some(statement) = &setting.statement else {
                        continue;
                    };
                    let alone = Changes::of(statement, dialect, false);
                    assert!(alone.settings.contains(&setting), "{sql}");
                }
            }
        }
    }
}
