//! What a statement does besides its result: to its session beyond the end of the transaction, to tables, and by the
//! functions that it calls.

use crate::sql::Dialect;
use crate::sql::token::{Token, TokenKind, Tokens};
use crate::sql::words::{Statement, any_statement};

/// Reports whether a statement of `sql` may leave something in its session that affects the next user of the
/// connection: a setting, a temporary table, a lock, a prepared statement, an attached database.
///
/// Only the text is considered, so what a user-defined function leaves is not detected. A procedure or a block
/// of code may leave anything.
///
/// Sources: PostgreSQL's manual, DISCARD, which lists what a session contains, and "Advisory Lock Functions";
/// <https://sqlite.org/pragma.html>.
pub(crate) fn changes_session(sql: &str, dialect: Dialect) -> bool {
    any_statement(sql, dialect, |statement| match dialect {
        Dialect::Sqlite => statement.marks_sqlite(),
        Dialect::Postgres | Dialect::PostgresEscaping => statement.marks_postgres(),
    })
}

/// Reports whether a statement of `sql` creates, changes or drops something, such as a table.
pub(crate) fn defines(sql: &str, dialect: Dialect) -> bool {
    any_statement(sql, dialect, |statement| {
        statement.is_word(0, &["alter", "create", "drop"])
    })
}

/// Reports whether a statement of `sql` may change the columns of an existing table or view.
pub(crate) fn redefines(sql: &str, dialect: Dialect) -> bool {
    any_statement(sql, dialect, |statement| {
        statement.is_word(0, &["alter", "drop"])
            // CREATE OR REPLACE VIEW may add columns.
            || dialect.is_postgres() && statement.is_word(0, &["create"])
    })
}

/// Reports whether a statement of `sql` drops prepared statements of PostgreSQL's session.
pub(crate) fn drops_prepared(sql: &str, dialect: Dialect) -> bool {
    any_statement(sql, dialect, |statement| {
        statement.is_word(0, &["deallocate", "discard"])
    })
}

/// Reports whether a statement of `sql` copies rows from or to the program: COPY with STDIN or
/// STDOUT, which mean the same.
pub(crate) fn copies_to_program(sql: &str, dialect: Dialect) -> bool {
    any_statement(sql, dialect, |statement| {
        let words = [
            ["from", "stdin"],
            ["from", "stdout"],
            ["to", "stdout"],
            ["to", "stdin"],
        ];
        statement.is_word(0, &["copy"]) && words.iter().any(|words| statement.has(words))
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

impl Statement<'_> {
    fn marks_postgres(&self) -> bool {
        let first = |words: &[&str]| self.is_word(0, words);
        let second = |words: &[&str]| self.is_word(1, words);
        first(&SESSION_COMMANDS)
            || first(&["set"]) && !second(&TRANSACTION_LOCAL)
            || first(&["prepare"]) && !second(&["transaction"])
            || first(&["declare"]) && self.has(&["with", "hold"])
            || first(&["create"]) && self.is_temporary() && !self.has(&["on", "commit", "drop"])
            || first(&["create"]) && self.has_schema("pg_temp")
            || first(&["select", "with"])
                && (self.has(&["into", "temp"]) || self.has(&["into", "temporary"]))
            || self.calls_session_function()
    }

    /// Reports whether TEMP follows CREATE, with only other words of that kind in between.
    fn is_temporary(&self) -> bool {
        let words = ["or", "replace", "global", "local"];
        let mut rest = 1..self.tokens.len();
        let first = rest.find(|index| !self.is_word(*index, &words));
        first.is_some_and(|index| self.is_word(index, &["temp", "temporary"]))
    }

    /// Reports whether the statement calls a function that changes the session.
    fn calls_session_function(&self) -> bool {
        (self.tokens.windows(2).enumerate()).any(|(at, pair)| match pair {
            [name, open] if open.kind == TokenKind::Open => {
                let name = name.text(self.sql).trim_matches('"').to_ascii_lowercase();
                let locks =
                    name.contains("advisory") && !name.contains("xact") && !name.contains("unlock");
                locks
                    || name == "set_config" && !self.is_local(at + 1)
                    || name != "set_config" && SESSION_FUNCTIONS.contains(&&*name)
            }
            _ => false,
        })
    }

    /// Reports whether the last argument after the parenthesis at `open` is true. The effect of
    /// `set_config('a.b', 'c', true)` ends with the transaction.
    fn is_local(&self, open: usize) -> bool {
        let mut depth = 0_usize;
        for (index, token) in self.tokens.iter().enumerate().skip(open) {
            match token.kind {
                TokenKind::Open => depth += 1,
                TokenKind::Close if depth == 1 => return self.is_word(index - 1, &["true"]),
                TokenKind::Close => depth -= 1,
                _ => {}
            }
        }
        false
    }

    fn marks_sqlite(&self) -> bool {
        let first = |words: &[&str]| self.is_word(0, words);
        first(&["attach", "detach"])
            || first(&["create"])
                && (self.is_word(1, &["temp", "temporary"]) || self.has_schema("temp"))
            || first(&["pragma"]) && self.sets_pragma()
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

/// Keywords after which a parenthesis is no function call.
const GRAMMAR: [&str; 38] = [
    "all",
    "and",
    "any",
    "array",
    "as",
    "between",
    "by",
    "case",
    "distinct",
    "else",
    "except",
    "exists",
    "filter",
    "from",
    "having",
    "in",
    "intersect",
    "is",
    "join",
    "lateral",
    "like",
    "limit",
    "not",
    "offset",
    "on",
    "or",
    "over",
    "row",
    "select",
    "some",
    "then",
    "union",
    "using",
    "values",
    "when",
    "where",
    "with",
    "within",
];

/// PostgreSQL's common functions that write nothing, and its types with a length, in alphabetical order.
#[rustfmt::skip]
const HARMLESS_FUNCTIONS: [&str; 258] = [
    "abs", "age", "array_agg", "array_append", "array_cat", "array_dims", "array_fill", "array_length",
    "array_lower", "array_ndims", "array_position", "array_positions", "array_prepend", "array_remove",
    "array_replace", "array_to_json", "array_to_string", "array_upper", "ascii", "avg", "bit", "bit_and",
    "bit_length", "bit_or", "bool_and", "bool_or", "btrim", "cardinality", "cast", "cbrt", "ceil", "ceiling",
    "char", "char_length", "character", "character_length", "chr", "clock_timestamp", "coalesce", "col_description",
    "concat", "concat_ws", "convert_from", "convert_to", "corr", "cos", "count", "covar_pop", "covar_samp",
    "cume_dist", "current_database", "current_schema", "current_setting", "current_time", "current_timestamp",
    "date", "date_add", "date_bin", "date_part", "date_trunc", "decimal", "decode", "degrees", "dense_rank", "div",
    "encode", "every", "exp", "extract", "first_value", "float", "floor", "format", "format_type", "gcd",
    "gen_random_uuid", "generate_series", "generate_subscripts", "greatest", "grouping", "has_table_privilege",
    "host", "inet_server_addr", "initcap", "interval", "isfinite", "json_agg", "json_array_elements",
    "json_array_elements_text", "json_array_length", "json_build_array", "json_build_object", "json_each",
    "json_each_text", "json_extract_path", "json_extract_path_text", "json_object", "json_object_agg",
    "json_object_keys", "json_strip_nulls", "json_typeof", "jsonb_agg", "jsonb_array_elements",
    "jsonb_array_elements_text", "jsonb_array_length", "jsonb_build_array", "jsonb_build_object", "jsonb_each",
    "jsonb_each_text", "jsonb_extract_path", "jsonb_extract_path_text", "jsonb_insert", "jsonb_object",
    "jsonb_object_agg", "jsonb_object_keys", "jsonb_path_exists", "jsonb_path_match", "jsonb_path_query",
    "jsonb_path_query_array", "jsonb_path_query_first", "jsonb_pretty", "jsonb_set", "jsonb_strip_nulls",
    "jsonb_typeof", "justify_days", "justify_hours", "justify_interval", "lag", "last_value", "lcm", "lead",
    "least", "left", "length", "ln", "localtime", "localtimestamp", "log10", "lower", "lpad", "ltrim",
    "make_date", "make_interval", "make_time", "make_timestamp", "make_timestamptz", "max", "md5", "min", "mod",
    "mode", "now", "nth_value", "ntile", "nullif", "numeric", "obj_description", "octet_length", "overlaps",
    "overlay", "percent_rank", "percentile_cont", "percentile_disc", "pg_backend_pid", "pg_database_size",
    "pg_get_constraintdef", "pg_get_expr", "pg_get_indexdef", "pg_get_serial_sequence", "pg_get_viewdef",
    "pg_is_in_recovery", "pg_relation_size", "pg_size_pretty", "pg_sleep", "pg_sleep_for", "pg_sleep_until",
    "pg_table_size", "pg_total_relation_size", "pg_typeof", "pi", "plainto_tsquery", "position", "power",
    "quote_ident", "quote_literal", "quote_nullable", "radians", "random", "range_agg", "rank", "regexp_count",
    "regexp_instr", "regexp_like", "regexp_match", "regexp_matches", "regexp_replace", "regexp_split_to_array",
    "regexp_split_to_table", "regexp_substr", "regr_slope", "repeat", "replace", "right", "round",
    "row_number", "row_to_json", "rpad", "rtrim", "scale", "sha256", "sin", "split_part", "sqrt",
    "starts_with", "statement_timestamp", "stddev", "stddev_pop", "stddev_samp", "string_agg", "string_to_array",
    "string_to_table", "strpos", "substr", "substring", "sum", "tan", "time", "timestamp", "timestamptz", "to_char",
    "to_date", "to_hex", "to_json", "to_jsonb", "to_number", "to_regclass", "to_timestamp", "to_tsquery",
    "to_tsvector", "transaction_timestamp", "translate", "trim", "trim_array", "trim_scale", "trunc", "ts_headline",
    "ts_rank", "ts_rank_cd", "unnest", "upper", "var_pop", "var_samp", "varbit", "varchar", "variance", "version",
    "websearch_to_tsquery", "width_bucket",
];

/// Reports whether `sql`, a SELECT or VALUES, calls only well-known functions, locks no rows, and creates no table.
///
/// Judges by the text alone: the functions that a view, an operator or a cast calls are not seen. Returns false in
/// doubt.
pub(crate) fn is_plain_read(sql: &str, dialect: Dialect) -> bool {
    let none = Token {
        kind: TokenKind::Operator,
        start: 0,
        end: 0,
    };
    let mut before = [none; 3];
    Tokens::new(sql, dialect).all(|token| {
        let [third, second, first] = before;
        before = [second, first, token];
        match token.kind {
            TokenKind::Open => match first.kind {
                // `AS name (columns)` calls nothing. A function of the same name in another schema may write.
                TokenKind::Word if second.kind != TokenKind::Dot => {
                    second.is_word(sql, "as") || is_harmless(first.text(sql))
                }
                TokenKind::Word => third.is_word(sql, "pg_catalog") && is_harmless(first.text(sql)),
                TokenKind::QuotedName => second.is_word(sql, "as"),
                _ => true,
            },
            TokenKind::Word => !["for", "into"].iter().any(|word| token.is_word(sql, word)),
            _ => true,
        }
    })
}

/// Reports whether a parenthesis after this word calls no function that may write.
fn is_harmless(word: &str) -> bool {
    let word = word.to_ascii_lowercase();
    GRAMMAR.contains(&&*word) || HARMLESS_FUNCTIONS.binary_search(&&*word).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let copies = |sql| copies_to_program(sql, Dialect::Postgres);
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

    #[test]
    fn the_functions_are_in_order() {
        assert!(HARMLESS_FUNCTIONS.is_sorted());
    }

    #[test]
    fn a_query_that_calls_a_writing_function_is_no_plain_read() {
        for (sql, is_plain) in [
            ("SELECT v FROM t WHERE id = $1", true),
            (
                "select t.a, COUNT(*) from t where t.a in (1, 2) group by a",
                true,
            ),
            ("VALUES (1), (2)", true),
            ("SELECT 'f(x)', \"into\" FROM (SELECT 1) AS t -- f(x)", true),
            (
                "SELECT a, Date_Trunc('day', b) FROM t AS u(a, b), generate_series(1, 9) AS \"n\"(n)",
                true,
            ),
            ("SELECT b::numeric(10, 2), pg_catalog.count(*) FROM t", true),
            ("SELECT f(1)", false),
            ("SELECT \"count\"(1)", false),
            ("SELECT my.count(1)", false),
            ("SELECT my . lower /* a */ (a) FROM t", false),
            ("SELECT v FROM t FOR UPDATE", false),
            ("SELECT v INTO u FROM t", false),
            ("SELECT nextval('a')", false),
        ] {
            assert_eq!(is_plain_read(sql, Dialect::Postgres), is_plain, "{sql}");
        }
    }
}
