//! Statements that are of use only to later ones on the same connection, and those that need an earlier one there.
//!
//! Sources: <https://sqlite.org/pragma.html>; PostgreSQL's manual, SET, RESET, DISCARD and "Advisory Lock Functions".

use std::time::Duration;

use crate::sql::dialect::Dialect;
use crate::sql::settings::{ALL_SETTINGS, is_on};
use crate::sql::sqlite::pragma;
use crate::sql::token::TokenKind;
use crate::sql::transaction::Effect;
use crate::sql::words::{Statement, each_statement};

/// SQLite's switches of a connection, as a new session of dqlite has them.
#[rustfmt::skip]
const SWITCHES: [(&str, bool); 17] = [
    ("automatic_index", true), ("case_sensitive_like", false), ("cell_size_check", false), ("checkpoint_fullfsync", false),
    ("defer_foreign_keys", false), ("empty_result_callbacks", false), ("foreign_keys", true), ("full_column_names", false),
    ("fullfsync", false), ("ignore_check_constraints", false), ("legacy_alter_table", false), ("query_only", false),
    ("quorate_as_dqlite", false), ("recursive_triggers", false), ("reverse_unordered_selects", false),
    ("short_column_names", true), ("trusted_schema", true),
];
/// Its other settings of a connection, with their first value if that is the same on all nodes.
#[rustfmt::skip]
const VALUES: [(&str, Option<&str>); 8] = [
    ("analysis_limit", Some("0")), ("busy_timeout", None), ("cache_size", Some("-2000")), ("journal_size_limit", Some("-1")),
    ("max_page_count", None), ("secure_delete", None), ("threads", Some("0")), ("writable_schema", Some("0")),
];
/// The pragmas that change nothing on dqlite, or that are refused on each connection.
#[rustfmt::skip]
const WITHOUT_EFFECT: [&str; 11] = [
    "cache_spill", "count_changes", "journal_mode", "locking_mode", "mmap_size", "page_size", "read_uncommitted",
    "soft_heap_limit", "synchronous", "temp_store", "wal_autocheckpoint",
];

const ROW_ID: &str = "last_insert_rowid";
const COUNTERS: [&str; 3] = [ROW_ID, "changes", "total_changes"];

/// What a statement leaves for later ones, if it does nothing else.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Passing {
    /// A setting of the session, with its name in lower case.
    Setting(String, Wanted),
    /// A setting of the transaction.
    Local,
    /// Something else, such as "a temporary table".
    Thing(&'static str),
}

/// The value of a setting. May be a secret.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Wanted {
    Value(String),
    /// The one with which the session has logged in.
    Reset,
    Unknown,
}

/// What each session of a pool begins with.
pub(crate) struct Defaults<'a> {
    pub(crate) on_connect: &'a [&'a str],
    pub(crate) busy_timeout: Duration,
}

impl Defaults<'_> {
    /// Reports whether each session is known to have this value.
    fn has(&self, name: &str, wanted: &Wanted, dialect: Dialect) -> bool {
        let (mut made, mut is_known) = (None, true);
        for one in (self.on_connect.iter()).flat_map(|sql| each_statement(sql, dialect)) {
            match one.passing() {
                Some(Passing::Setting(other, value)) if other == name => made = Some(value),
                Some(Passing::Setting(other, _)) if other != "set_config" => {
                    is_known &= name != ALL_SETTINGS;
                }
                // A function of PostgreSQL may set anything.
                _ => is_known &= !dialect.is_postgres(),
            }
        }
        match (wanted, made) {
            (Wanted::Unknown, _) => false,
            (_, Some(made)) => made == *wanted,
            (Wanted::Reset, None) => is_known,
            (Wanted::Value(value), None) if dialect.is_postgres() => {
                matches!(name, "client_encoding" | "names")
                    && ["utf8", "utf-8"].contains(&&*value.to_ascii_lowercase())
            }
            (Wanted::Value(value), None) if name == "busy_timeout" => {
                value.parse() == Ok(self.busy_timeout.as_millis())
            }
            (Wanted::Value(value), None) => {
                SWITCHES.contains(&(name, value == "1")) || VALUES.contains(&(name, Some(value)))
            }
        }
    }
}

/// Returns what these texts leave for later statements, and none of their own follows.
///
/// A setting does not count if each session has it, or if it ends one that has served a statement of the texts.
pub(crate) fn unused_effect<'a>(
    texts: impl Iterator<Item = &'a str>,
    dialect: Dialect,
    defaults: &Defaults<'_>,
) -> Option<Passing> {
    let (mut unused, mut used, mut has_worked) = (Vec::new(), Vec::new(), false);
    let is_setting =
        |one: &Passing, name: &str| matches!(one, Passing::Setting(own, _) if own == name);
    for statement in texts.flat_map(|sql| each_statement(sql, dialect)) {
        match statement.passing() {
            Some(passing) => {
                if let Passing::Setting(name, _) = &passing {
                    unused.retain(|earlier| !is_setting(earlier, name));
                }
                unused.push(passing);
            }
            None if statement.effect() != Effect::None || statement.is_without_effect() => {}
            None => {
                used.append(&mut unused);
                has_worked = true;
            }
        }
    }
    unused.into_iter().find(|passing| match passing {
        Passing::Setting(name, wanted) => {
            let is_ended = |one| name == ALL_SETTINGS || is_setting(one, name);
            !used.iter().any(is_ended) && !defaults.has(name, wanted, dialect)
        }
        // The commit is a later statement, and SET CONSTRAINTS checks the earlier ones.
        Passing::Local => !has_worked,
        Passing::Thing(_) => true,
    })
}

/// Returns the first function such as `last_insert_rowid` that these texts of SQLite call before they have given it a value.
pub(crate) fn unset_counter<'a>(texts: impl Iterator<Item = &'a str>) -> Option<&'static str> {
    let (mut has_inserted, mut has_changed) = (false, false);
    for statement in texts.flat_map(|sql| each_statement(sql, Dialect::Sqlite)) {
        let is_unset = |name: &&str| !(has_inserted || has_changed && *name != ROW_ID);
        if let Some(name) = statement.counters().find(is_unset) {
            return Some(name);
        }
        if statement.shape().verb.is_dml() {
            has_changed = true;
            has_inserted |= statement.has(&["into"]);
        }
    }
    None
}

impl Statement<'_> {
    /// Reports whether [`unused_effect`] or [`unset_counter`] may find something in a text with this statement.
    pub(super) fn needs_neighbour(&self) -> bool {
        self.passing().is_some()
            || self.dialect == Dialect::Sqlite && self.counters().next().is_some()
    }

    /// Returns the counters that the statement reads before it writes.
    fn counters(&self) -> impl Iterator<Item = &'static str> {
        let is_definition = self.is_word(0, &["create", "alter", "explain"]);
        (self.tokens.windows(3))
            .take_while(move |three| !is_definition && !three[0].is_word(self.sql, "returning"))
            .filter(|three| (three[1].kind, three[2].kind) == (TokenKind::Open, TokenKind::Close))
            .filter_map(|three| {
                (COUNTERS.into_iter()).find(|name| three[0].is_word(self.sql, name))
            })
    }

    fn is_without_effect(&self) -> bool {
        self.is_word(0, &["pragma"])
            && pragma(self.text())
                .is_some_and(|one| one.argument.is_some() && WITHOUT_EFFECT.contains(&&*one.name))
    }

    fn passing(&self) -> Option<Passing> {
        match self.dialect {
            Dialect::Sqlite => self.passing_in_sqlite(),
            Dialect::Postgres | Dialect::PostgresEscaping => self.passing_in_postgres(),
        }
    }

    fn passing_in_sqlite(&self) -> Option<Passing> {
        if self.is_word(0, &["attach"]) {
            return Some(Passing::Thing("an attached database"));
        }
        if self.is_word(0, &["create"]) {
            let is_temporary = self.is_word(1, &["temp", "temporary"]) || self.creates_in("temp");
            return is_temporary.then_some(Passing::Thing("a temporary object"));
        }
        let pragma = self.is_word(0, &["pragma"]).then(|| pragma(self.text()))?;
        let pragma = pragma.filter(|one| one.is_whole_text)?;
        let (name, value) = (pragma.name, pragma.argument?);
        let is_switch = SWITCHES.iter().any(|one| one.0 == name) || name == "writable_schema";
        let value = match is_switch {
            true => u8::from(is_on(&value)).to_string(),
            false => VALUES.iter().any(|one| one.0 == name).then_some(value)?,
        };
        Some(match (name.as_str(), value.as_str()) {
            ("defer_foreign_keys", "1") => Passing::Local,
            _ => Passing::Setting(name, Wanted::Value(value)),
        })
    }

    /// Reports whether the first name of a CREATE, which is that of the new object, begins with this schema.
    fn creates_in(&self, schema: &str) -> bool {
        let ends = |at: &usize| {
            matches!(self.tokens[*at].kind, TokenKind::Dot | TokenKind::Open)
                || self.is_word(*at, &["as", "on", "using"])
        };
        (1..self.tokens.len()).find(ends).is_some_and(|at| {
            let name = self.tokens[at - 1].text(self.sql);
            let name = name.trim_matches(['"', '\'', '`', '[', ']']);
            self.tokens[at].kind == TokenKind::Dot && name.eq_ignore_ascii_case(schema)
        })
    }

    fn passing_in_postgres(&self) -> Option<Passing> {
        let first = |words: &[&str]| self.is_word(0, words);
        if first(&["set"]) && !self.marks_postgres() {
            return Some(Passing::Local);
        }
        if first(&["set", "reset"]) || first(&["discard"]) && self.is_word(1, &["all"]) {
            return Some(Passing::Setting(self.name_of_setting(), self.wanted()));
        }
        if first(&["select"]) && self.only_selects_set_config() {
            return Some(match self.marks_postgres() {
                true => Passing::Setting("set_config".into(), Wanted::Unknown),
                false => Passing::Local,
            });
        }
        let kinds = [
            "select", "with", "create", "prepare", "declare", "load", "update",
        ];
        if !first(&kinds) || !self.marks_postgres() {
            return None;
        }
        let is_query = first(&["select", "with"]) && !self.shape().verb.is_dml();
        let is_temporary = |at: usize| {
            self.is_word(at, &["temp", "temporary"])
                && self.is_word(at - 1, &["create", "replace", "local", "global", "into"])
        };
        let has_temporary = (1..self.tokens.len()).any(is_temporary);
        Some(Passing::Thing(match () {
            () if first(&["prepare"]) => "a prepared statement",
            () if first(&["declare"]) => "a cursor",
            () if first(&["load"]) => "a loaded library",
            () if first(&["update"]) && self.has(&["pg_settings", "set"]) => "a setting",
            () if first(&["create"]) && (has_temporary || self.creates_in("pg_temp"))
                || is_query && has_temporary =>
            {
                "a temporary object"
            }
            () if is_query && self.keeps_advisory_lock() => "an advisory lock",
            () if is_query && self.is_word(1, &["setseed"]) && self.tokens.len() <= 6 => "a seed",
            () => return None,
        }))
    }

    /// Returns the value of a SET, RESET or DISCARD ALL.
    fn wanted(&self) -> Wanted {
        let last = self.tokens.len() - 1;
        let is_sign =
            |at: &usize| self.is_word(*at, &["to"]) || self.tokens[*at].text(self.sql) == "=";
        let start = (0..last).find(is_sign).map_or(last, |at| at + 1);
        let resets = self.is_word(last, &["default"]) || self.has(&["role", "none"]);
        if !self.is_word(0, &["set"]) || resets && start == last {
            return Wanted::Reset;
        }
        if self.has(&["characteristics"]) || self.has(&["interval"]) {
            return Wanted::Unknown;
        }
        let parts = self.tokens[start..].iter().map(|one| match one.kind {
            TokenKind::Word => one.text(self.sql).to_ascii_lowercase(),
            _ => one.text(self.sql).trim_matches(['"', '\'']).to_owned(),
        });
        // No text has a NUL, so one value with a comma differs from a list.
        Wanted::Value(parts.collect::<Vec<_>>().join("\0"))
    }

    /// Reports whether a SELECT calls `set_config`, and nothing else in it could make use of that beyond showing it.
    fn only_selects_set_config(&self) -> bool {
        let is_call = |at: usize| {
            let at = at + 2 * usize::from(self.is_word(at, &["pg_catalog"]));
            self.is_word(at, &["set_config"])
                && (self.tokens.get(at + 1)).is_some_and(|next| next.kind == TokenKind::Open)
        };
        let (mut depth, mut sets, mut has_other_column) = (0_usize, is_call(1), !is_call(1));
        for (at, token) in self.tokens.iter().enumerate() {
            match token.kind {
                TokenKind::Open
                    if depth == 0 && !self.is_word(at - 1, &["set_config", "current_setting"]) =>
                {
                    return false;
                }
                TokenKind::Open | TokenKind::OpenBracket => depth += 1,
                TokenKind::Close | TokenKind::CloseBracket => depth = depth.saturating_sub(1),
                TokenKind::Comma if depth == 0 && is_call(at + 1) => sets = true,
                TokenKind::Comma if depth == 0 => has_other_column = true,
                _ if depth == 0 && self.is_word(at, &["from", "where"]) => {
                    let has_one_source = !self.has(&["join"])
                        && (self.tokens[at..]
                            .iter()
                            .filter(|one| one.kind == TokenKind::Comma))
                        .count()
                            == 2;
                    return sets && !has_other_column || is_call(at + 1) && has_one_source;
                }
                _ => {}
            }
        }
        sets && (!has_other_column || self.marks_postgres())
    }

    fn keeps_advisory_lock(&self) -> bool {
        let has = |names: &[&str]| (0..self.tokens.len()).any(|at| self.is_word(at, names));
        let locks = has(&["pg_advisory_lock", "pg_advisory_lock_shared"])
            || has(&["pg_try_advisory_lock", "pg_try_advisory_lock_shared"]);
        locks && !has(&["pg_advisory_unlock", "pg_advisory_unlock_shared"])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::facts::Facts;

    fn is_unused(sql: &str, dialect: Dialect, on_connect: &str) -> bool {
        let defaults = Defaults {
            on_connect: &[on_connect],
            busy_timeout: Duration::from_secs(5),
        };
        let found = unused_effect([sql].into_iter(), dialect, &defaults).is_some();
        assert!(!found || Facts::of(sql, dialect).needs_neighbour, "{sql}");
        found
    }

    #[test]
    fn a_pragma_is_unused_unless_it_serves_or_changes_nothing() {
        for (sql, on_connect, expected) in [
            ("pragma main.\"Query_Only\"(yes);", "", true),
            ("PRAGMA query_only = no; PRAGMA foreign_keys = 2", "", false),
            ("PRAGMA foreign_keys = on", "PRAGMA foreign_keys = 0", true),
            ("PRAGMA cache_size(7)", "PRAGMA cache_size = 7", false),
            ("PRAGMA cache_size = 7; PRAGMA synchronous = 1", "", true),
            ("PRAGMA cache_size = 7; PRAGMA cache_size", "", false),
            ("PRAGMA threads = 1; VACUUM; PRAGMA threads = 2", "", false),
            ("VACUUM; PRAGMA threads = 2", "", true),
            ("PRAGMA busy_timeout = 5000", "", false),
            ("PRAGMA busy_timeout = 50", "", true),
            ("BEGIN; PRAGMA defer_foreign_keys = 1; END", "", true),
            ("PRAGMA user_version = 1; PRAGMA table_info(t)", "", false),
            ("CREATE TABLE IF NOT EXISTS temp.t (n)", "", true),
            ("CREATE VIEW v AS SELECT temp.n FROM t AS temp", "", false),
        ] {
            let found = is_unused(sql, Dialect::Sqlite, on_connect);
            assert_eq!(found, expected, "{sql}");
        }
    }

    #[test]
    fn what_postgresql_keeps_in_a_session_is_unused_without_a_later_statement() {
        for (sql, on_connect, expected) in [
            ("SET SESSION AUTHORIZATION a", "", true),
            ("SET a.b TO 'c'", "SET a.b = C", false),
            ("SET a.b TO 'C'", "SET a.b = c", true),
            ("SET a.b = c, d", "SET a.b = 'c,d'", true),
            ("RESET ROLE; SET a TO DEFAULT", "SET b = 1", false),
            ("SET ROLE NONE", "SET ROLE a", true),
            ("RESET a", "SELECT set_config('a', '1', false)", true),
            ("DISCARD ALL", "SET b = 1", true),
            ("SET NAMES 'UTF8'", "", false),
            ("SET ROLE a; TABLE t; RESET ALL", "SET b = 1", false),
            ("BEGIN; SET LOCAL a = 1; COMMIT", "", true),
            ("DELETE FROM t; SET CONSTRAINTS ALL IMMEDIATE", "", false),
            (
                "SELECT pg_catalog.set_config($1, f(n), false) FROM t",
                "",
                true,
            ),
            ("SELECT set_config('a', '1', true), f()", "", false),
            ("SELECT * FROM set_config('a', '1', false)", "", true),
            ("SELECT * FROM set_config('a', '1', true), t", "", false),
            ("SELECT user, set_config('role', 'a', false)", "", true),
            ("SELECT set_config('role', 'a', true), user", "", false),
            ("SELECT set_config('a', '1', true), n FROM t", "", false),
            ("SELECT pg_try_advisory_lock(n) FROM t", "", true),
            (
                "SELECT pg_advisory_lock(1), pg_advisory_unlock(1)",
                "",
                false,
            ),
            ("SELECT 1 INTO TEMP t", "", true),
            ("SELECT n INTO t FROM temperature", "", false),
            ("CREATE TABLE t AS SELECT pg_temp.f()", "", false),
            ("DO $$ BEGIN END $$", "", false),
            ("SET", "", true),
        ] {
            let found = is_unused(sql, Dialect::Postgres, on_connect);
            assert_eq!(found, expected, "{sql}");
        }
    }

    #[test]
    fn a_counter_is_set_by_an_earlier_write() {
        for (sql, expected) in [
            ("INSERT INTO t VALUES (Last_Insert_Rowid ( ))", Some(ROW_ID)),
            ("DELETE FROM t; SELECT last_insert_rowid()", Some(ROW_ID)),
            ("DELETE FROM t; SELECT changes(), total_changes()", None),
            (
                "REPLACE INTO t VALUES (1); SELECT last_insert_rowid()",
                None,
            ),
            (
                "INSERT INTO changes (n) VALUES (1) RETURNING changes()",
                None,
            ),
            ("CREATE VIEW v AS SELECT changes()", None),
        ] {
            assert_eq!(unset_counter([sql].into_iter()), expected, "{sql}");
        }
    }
}
