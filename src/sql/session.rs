//! What a statement does besides its result: to its session, beyond the end of the transaction.
//!
//! A statement marks its session if it may leave something that affects the next user of the connection: a setting, a
//! temporary table, a lock, a prepared statement, an attached database. Only the text is considered, so what a user-defined
//! function leaves is not detected. A procedure or a block of code may leave anything.
//!
//! Sources: PostgreSQL's manual, DISCARD, which lists what a session contains, and "Advisory Lock Functions";
//! <https://sqlite.org/pragma.html>.

use crate::sql::dialect::Dialect;
use crate::sql::token::{Token, TokenKind};
use crate::sql::words::{Statement, any_statement};

/// What a statement may leave in PostgreSQL's session, from the least to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SessionEffect {
    /// No statement has run.
    None,
    /// Only what a trigger, a view, a policy or an operator does.
    Hidden,
    /// Anything: it runs code that is not known.
    Possible,
    /// A setting, a temporary table, a lock or a cursor.
    Visible,
    /// What no reset undoes: a library, a statement of PREPARE, a seed, a link. A setting of the program's own is NULL in
    /// a new session, but an empty text after a reset.
    Lasting,
}

/// Reports whether a statement of PostgreSQL sets up its session in a way that a reset undoes, so that it can be run again.
pub(crate) fn only_sets_up_session(sql: &str, dialect: Dialect) -> bool {
    any_statement(sql, dialect, |statement| {
        statement.is_word(0, &["set", "reset", "listen"])
            || statement.is_word(0, &["select"]) && !statement.calls_unknown_function()
            || statement.is_word(0, &["create"]) && statement.is_temporary()
    })
}

/// PostgreSQL's statements that change the session, by their first word.
const SESSION_COMMANDS: [&str; 8] = [
    "reset",
    "discard",
    "listen",
    "unlisten",
    "load",
    "deallocate",
    "do",
    "call",
];
/// PostgreSQL's statements that leave the session alone, unless they call a function, by their first word.
#[rustfmt::skip]
const NEUTRAL_COMMANDS: [&str; 25] = [
    "abort", "begin", "close", "commit", "declare", "delete", "end", "fetch", "insert", "lock", "merge", "move", "notify",
    "prepare", "release", "rollback", "savepoint", "select", "set", "show", "start", "table", "update", "values", "with",
];
/// Words after SET that limit its effect to the transaction.
const TRANSACTION_LOCAL: [&str; 3] = ["local", "transaction", "constraints"];
/// PostgreSQL's functions that change the session, besides those with `advisory` in their name.
const SESSION_FUNCTIONS: [&str; 3] = ["set_config", "setseed", "dblink_connect"];
/// SQLite's PRAGMAs that accept an argument and do not change the session.
const NEUTRAL_PRAGMAS: [&str; 15] = [
    "table_info",
    "table_xinfo",
    "table_list",
    "index_info",
    "index_xinfo",
    "index_list",
    "foreign_key_list",
    "foreign_key_check",
    "integrity_check",
    "quick_check",
    "wal_checkpoint",
    "user_version",
    "application_id",
    "incremental_vacuum",
    "optimize",
];

fn is_session_lock(function: &str) -> bool {
    function.contains("advisory") && !function.contains("xact") && !function.contains("unlock")
}

impl Statement<'_> {
    /// Reports whether the statement copies rows from or to the program: COPY with STDIN or STDOUT, which mean the same.
    pub(super) fn copies_to_program(&self) -> bool {
        let words = [
            ["from", "stdin"],
            ["from", "stdout"],
            ["to", "stdout"],
            ["to", "stdin"],
        ];
        self.is_word(0, &["copy"]) && words.iter().any(|words| self.has(words))
    }

    pub(super) fn marks_postgres(&self) -> bool {
        let first = |words: &[&str]| self.is_word(0, words);
        let creates = first(&["create", "explain"]);
        first(&SESSION_COMMANDS) && !(first(&["discard"]) && self.is_word(1, &["plans"]))
            || self.sets_for_session()
            || first(&["prepare"]) && !self.is_word(1, &["transaction"])
            || first(&["declare"]) && self.has(&["with", "hold"])
            || creates && self.is_temporary() && !self.has(&["on", "commit", "drop"])
            || creates && self.has_schema("pg_temp")
            || self.selects_into() && self.mentions(&["temp"])
            || first(&["update", "with"])
                && self.mentions(&["pg_settings"])
                && self.has(&["update"])
            || self.calls(|name, open| self.is_lasting_call(name, open) || is_session_lock(name))
    }

    /// `marks` says whether the statement marks its session.
    pub(super) fn session_effect(&self, marks: bool) -> SessionEffect {
        let first = |words: &[&str]| self.is_word(0, words);
        let has_dot = || self.tokens.iter().any(|one| one.kind == TokenKind::Dot);
        if !marks {
            let is_known = first(&NEUTRAL_COMMANDS) && !self.selects_into();
            match is_known && !self.calls_unknown_function() {
                true => SessionEffect::Hidden,
                false => SessionEffect::Possible,
            }
        } else if first(&["load", "prepare"])
            || first(&["set"]) && has_dot()
            || self.calls(|name, open| self.is_lasting_call(name, open))
        {
            SessionEffect::Lasting
        } else if first(&["do", "call"]) {
            SessionEffect::Possible
        } else {
            SessionEffect::Visible
        }
    }

    /// Reports whether the statement shows that it may change `search_path`, or the role for which that has `$user`.
    pub(super) fn renames(&self) -> bool {
        let is_set = self.is_word(0, &["set", "reset"]);
        is_set && self.is_word(1, &["all"])
            || (is_set || self.calls(|name, _| name == "set_config"))
                && self.mentions(&["search_path", "schema", "role", "authorization"])
    }

    /// Reports whether the statement shows that it may create a table without beginning with CREATE.
    pub(super) fn creates_within(&self) -> bool {
        let has_create = |token: &Token| {
            let mut words =
                (token.text(self.sql)).split(|c: char| !c.is_alphanumeric() && c != '_');
            words.any(|word| word.eq_ignore_ascii_case("create"))
        };
        self.is_word(0, &["do", "explain"]) && self.tokens.iter().any(has_create)
            || self.selects_into()
    }

    /// Reports whether the statement is a SET that outlasts the transaction. `local.tenant` is the name of a setting.
    fn sets_for_session(&self) -> bool {
        let third = self.tokens.get(2);
        let is_name = third.is_some_and(|token| token.kind == TokenKind::Dot);
        let is_local = self.is_word(1, &TRANSACTION_LOCAL) && !is_name;
        self.is_word(0, &["set"]) && !is_local
    }

    /// Reports whether the statement creates a table by SELECT INTO.
    fn selects_into(&self) -> bool {
        (1..self.tokens.len()).any(|index| {
            self.is_word(index, &["into"]) && !self.is_word(index - 1, &["insert", "merge"])
        })
    }

    /// Reports whether TEMP follows CREATE, with only other words of that kind in between.
    fn is_temporary(&self) -> bool {
        let words = ["or", "replace", "global", "local"];
        let mut rest = (0..self.tokens.len())
            .skip_while(|index| !self.is_word(*index, &["create"]))
            .skip(1);
        let first = rest.find(|index| !self.is_word(*index, &words));
        first.is_some_and(|index| self.is_word(index, &["temp", "temporary"]))
    }

    /// Reports whether the statement calls a function that `fits`, given its name and the index of its parenthesis.
    fn calls(&self, fits: impl Fn(&str, usize) -> bool) -> bool {
        (self.tokens.windows(2).enumerate()).any(|(at, pair)| match pair {
            [name, open] if open.kind == TokenKind::Open => {
                let name = name.text(self.sql).trim_matches('"').to_ascii_lowercase();
                fits(&name, at + 1)
            }
            _ => false,
        })
    }

    fn is_lasting_call(&self, name: &str, open: usize) -> bool {
        SESSION_FUNCTIONS.contains(&name) && (name != "set_config" || !self.ends_with(open, "true"))
    }

    /// Reports whether the last argument after the parenthesis at `open` is this word. The effect of
    /// `set_config('a.b', 'c', true)` ends with the transaction.
    pub(super) fn ends_with(&self, open: usize, word: &str) -> bool {
        let mut depth = 0_usize;
        for (index, token) in self.tokens.iter().enumerate().skip(open) {
            match token.kind {
                TokenKind::Open => depth += 1,
                TokenKind::Close if depth == 1 => return self.is_word(index - 1, &[word]),
                TokenKind::Close => depth -= 1,
                _ => {}
            }
        }
        false
    }

    pub(super) fn marks_sqlite(&self) -> bool {
        let first = |words: &[&str]| self.is_word(0, words);
        first(&["attach", "detach"])
            || first(&["create"])
                && (self.is_word(1, &["temp", "temporary"]) || self.has_schema("temp"))
            // Some PRAGMAs take effect when they are compiled.
            || first(&["pragma", "explain"]) && self.has(&["pragma"]) && self.sets_pragma()
    }

    fn sets_pragma(&self) -> bool {
        let is_argument =
            |token: &&Token| token.kind == TokenKind::Open || token.text(self.sql) == "=";
        let Some(at) = self.tokens.iter().position(|token| is_argument(&token)) else {
            return false;
        };
        !self.is_word(at.saturating_sub(1), &NEUTRAL_PRAGMAS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::facts::Facts;

    fn changes_session(sql: &str, dialect: Dialect) -> bool {
        let facts = Facts::of(sql, dialect);
        facts.marks || facts.leaves >= SessionEffect::Visible
    }

    #[test]
    fn session_state_of_postgresql_is_recognised() {
        for sql in [
            "SET search_path TO app",
            "select 1; set session time zone 'UTC'",
            "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
            "SET ROLE a",
            "RESET ALL",
            "DISCARD ALL",
            "LISTEN a",
            "PREPARE a AS SELECT 1",
            "DEALLOCATE ALL",
            "DO $$ BEGIN END $$",
            "CALL a()",
            "CREATE TEMP TABLE a (b int)",
            "CREATE LOCAL TEMPORARY TABLE a AS SELECT 1",
            "CREATE OR REPLACE TEMP VIEW a AS SELECT 1",
            "CREATE TABLE pg_temp.a (b int)",
            "SELECT 1 AS b INTO TEMP a",
            "DECLARE a CURSOR WITH HOLD FOR SELECT 1",
            "SELECT pg_advisory_lock(1)",
            "SELECT pg_catalog.pg_try_advisory_lock_shared(1)",
            "SELECT set_config('a.b', 'true', false)",
            "SELECT set_config('a.b', $1, $2)",
            "WITH a AS (SELECT set_config('a.b', lower('c'), false)) SELECT 1",
        ] {
            assert!(changes_session(sql, Dialect::Postgres), "{sql}");
        }
    }

    #[test]
    fn only_known_statements_leave_the_session_alone() {
        use SessionEffect::{Hidden, Lasting, Possible, Visible};
        for (sql, effect) in [
            ("DISCARD PLANS", Possible),
            (
                "SELECT lower(a), pg_catalog.count(*) FROM t WHERE a IN ($1) FOR UPDATE",
                Hidden,
            ),
            (
                "INSERT INTO s.\"t\" (a) VALUES (nextval('a')) ON CONFLICT (a) DO UPDATE SET (a) = ROW (1)",
                Hidden,
            ),
            (
                "WITH RECURSIVE c(n) AS (SELECT 1) DELETE FROM t RETURNING (a)",
                Hidden,
            ),
            (
                "BEGIN; SET LOCAL a.b = 1; SELECT set_config('a.b', 'c', true); COMMIT",
                Hidden,
            ),
            ("SELECT f()", Possible),
            ("SELECT my.lower(a) FROM t", Possible),
            ("INSERT INTO t (a) VALUES (\"lower\"($1))", Possible),
            ("SET LOCAL a = 1; CALL p()", Possible),
            ("SELECT 1 INTO t", Possible),
            ("CREATE EXTENSION e", Possible),
            ("EXECUTE a", Possible),
            ("SET search_path TO app", Visible),
            (
                "UPDATE pg_settings SET setting = '1' WHERE name = 'work_mem'",
                Visible,
            ),
            ("SELECT 1 AS n INTO pg_temp.t", Visible),
            ("SELECT 1 AS n INTO LOCAL TEMP t", Visible),
            ("EXPLAIN ANALYZE CREATE TEMP TABLE t AS SELECT 1", Visible),
            ("SELECT pg_advisory_lock(1)", Visible),
            ("SET local.tenant = 5", Lasting),
            ("SELECT set_config('a.b', $1, false)", Lasting),
            ("PREPARE a AS SELECT 1", Lasting),
        ] {
            assert_eq!(Facts::of(sql, Dialect::Postgres).leaves, effect, "{sql}");
        }
    }

    #[test]
    fn local_settings_are_no_session_state() {
        for sql in [
            "",
            "SELECT 1",
            "SELECT temp FROM weather; INSERT INTO temp VALUES (1)",
            "UPDATE a SET search_path = 1",
            "SELECT 'SET a TO b', \"set\" FROM c -- SET d TO e",
            "BEGIN; SET LOCAL a.b = 'c'; SET TRANSACTION READ ONLY; SET CONSTRAINTS ALL DEFERRED; COMMIT",
            "PREPARE TRANSACTION 'a'",
            "CREATE TEMP TABLE a (b int) ON COMMIT DROP",
            "CREATE TABLE temp (b int)",
            "DECLARE a CURSOR FOR SELECT 1",
            "SELECT pg_advisory_xact_lock(1), pg_advisory_unlock(1)",
            "SELECT set_config('a.b', lower('c'), true)",
            "SELECT advisory FROM a",
        ] {
            assert!(!changes_session(sql, Dialect::Postgres), "{sql}");
        }
    }

    #[test]
    fn session_state_of_sqlite_is_recognised() {
        for (sql, marks) in [
            ("PRAGMA foreign_keys = OFF", true),
            ("PRAGMA foreign_keys(0)", true),
            ("PRAGMA main.cache_size=10", true),
            ("EXPLAIN PRAGMA foreign_keys = OFF", true),
            ("CREATE TABLE 'temp'.a (b)", true),
            ("ATTACH 'a' AS b", true),
            ("CREATE TEMP TABLE a (b)", true),
            ("CREATE TABLE temp.a (b)", true),
            (
                "SELECT 1; create temporary trigger a after insert on b begin select 1; end",
                true,
            ),
            ("PRAGMA foreign_keys", false),
            ("PRAGMA table_info(a)", false),
            ("PRAGMA main.table_info('a')", false),
            ("CREATE TABLE temp (a)", false),
            ("SELECT 1", false),
            ("INSERT INTO temp.a VALUES (1)", false),
        ] {
            assert_eq!(changes_session(sql, Dialect::Sqlite), marks, "{sql}");
        }
    }

    #[test]
    fn a_copy_to_a_file_is_no_copy_to_the_program() {
        let copies = |sql| Facts::of(sql, Dialect::Postgres).copies;
        for sql in [
            "COPY t FROM STDIN",
            "SELECT 1; copy t (a, b) to stdout with (format csv); SELECT 2",
            "COPY (SELECT a FROM t) TO STDOUT",
        ] {
            assert!(copies(sql), "{sql}");
        }
        for sql in [
            "COPY t FROM '/tmp/stdin'",
            "COPY t TO PROGRAM 'cat'",
            "SELECT 'COPY t FROM STDIN'",
            "SELECT a FROM stdin",
        ] {
            assert!(!copies(sql), "{sql}");
        }
    }

    #[test]
    fn a_backslash_escapes_if_the_server_says_so() {
        let sql = r"SELECT 'it\'s; SET a TO b'";
        assert!(!changes_session(sql, Dialect::PostgresEscaping));
        let count = |dialect| super::super::statements(sql, dialect).count();
        assert_eq!(
            (count(Dialect::PostgresEscaping), count(Dialect::Postgres)),
            (1, 2)
        );
    }
}
