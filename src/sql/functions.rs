//! The functions that a statement of PostgreSQL calls by name. Those behind a view, a trigger, a policy, an operator or a
//! cast are not seen, so no outcome may rest on these answers.

use crate::sql::token::{Token, TokenKind};
use crate::sql::words::Statement;

/// Keywords after which a parenthesis is no function call.
#[rustfmt::skip]
const GRAMMAR: [&str; 38] = [
    "all", "and", "any", "array", "as", "between", "by", "case", "distinct", "else", "except", "exists", "filter",
    "from", "having", "in", "intersect", "is", "join", "lateral", "like", "limit", "not", "offset", "on", "or", "over",
    "row", "select", "some", "then", "union", "using", "values", "when", "where", "with", "within",
];

/// PostgreSQL's common functions that write nothing, and its types with a length, in alphabetical order.
#[rustfmt::skip]
const HARMLESS_FUNCTIONS: [&str; 261] = [
    "abs", "age", "array_agg", "array_append", "array_cat", "array_dims", "array_fill", "array_length",
    "array_lower", "array_ndims", "array_position", "array_positions", "array_prepend", "array_remove",
    "array_replace", "array_to_json", "array_to_string", "array_upper", "ascii", "avg", "bit", "bit_and",
    "bit_length", "bit_or", "bool_and", "bool_or", "btrim", "cardinality", "cast", "cbrt", "ceil", "ceiling",
    "char", "char_length", "character", "character_length", "chr", "clock_timestamp", "coalesce", "col_description",
    "concat", "concat_ws", "convert_from", "convert_to", "corr", "cos", "count", "covar_pop", "covar_samp",
    "cume_dist", "current_database", "current_schema", "current_setting", "current_time", "current_timestamp",
    "date", "date_add", "date_bin", "date_part", "date_trunc", "decimal", "decode", "degrees", "dense_rank", "div",
    "encode", "every", "exp", "extract", "first_value", "float", "floor", "format", "format_type", "gcd",
    "gen_random_uuid", "generate_series", "generate_subscripts", "greatest", "grouping", "has_schema_privilege",
    "has_table_privilege", "host", "inet_server_addr", "initcap", "interval", "isfinite", "json_agg", "json_array_elements",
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
    "pg_table_is_visible", "pg_table_size", "pg_total_relation_size", "pg_typeof", "pi", "plainto_tsquery", "position", "power",
    "quote_ident", "quote_literal", "quote_nullable", "radians", "random", "range_agg", "rank", "regexp_count",
    "regexp_instr", "regexp_like", "regexp_match", "regexp_matches", "regexp_replace", "regexp_split_to_array",
    "regexp_split_to_table", "regexp_substr", "regr_slope", "repeat", "replace", "right", "round",
    "row_number", "row_to_json", "rpad", "rtrim", "scale", "sha256", "sin", "split_part", "sqrt",
    "starts_with", "statement_timestamp", "stddev", "stddev_pop", "stddev_samp", "string_agg", "string_to_array",
    "string_to_table", "strpos", "substr", "substring", "sum", "tan", "time", "timestamp", "timestamptz", "to_char",
    "to_date", "to_hex", "to_json", "to_jsonb", "to_number", "to_regclass", "to_timestamp", "to_tsquery",
    "to_tsvector", "transaction_timestamp", "translate", "trim", "trim_array", "trim_scale", "trunc", "ts_headline",
    "ts_rank", "ts_rank_cd", "txid_current_if_assigned",
    "unnest", "upper", "var_pop", "var_samp", "varbit", "varchar", "variance", "version",
    "websearch_to_tsquery", "width_bucket",
];

/// Reports whether a parenthesis after this word calls no function that may write.
fn is_harmless(word: &str) -> bool {
    let word = word.to_ascii_lowercase();
    GRAMMAR.contains(&&*word) || HARMLESS_FUNCTIONS.binary_search(&&*word).is_ok()
}

/// The words of statements that write, and of rare clauses, after which a parenthesis is no function call.
#[rustfmt::skip]
const MORE_GRAMMAR: [&str; 13] = [
    "conflict", "cube", "explain", "group", "ilike", "insert", "materialized", "returning", "rollup", "set", "sets", "to",
    "zone",
];

/// The functions that write or lock, and change nothing that the next user of the session could be surprised by.
const TRANSACTION_FUNCTIONS: [&str; 8] = [
    "currval",
    "lastval",
    "nextval",
    "pg_advisory_xact_lock",
    "pg_notify",
    "pg_try_advisory_xact_lock",
    // Unless it is local, it is recognised as a change.
    "set_config",
    "setval",
];

impl Statement<'_> {
    /// Reports whether a SELECT or VALUES calls only well-known functions, locks no rows, and creates no table.
    ///
    /// Judges by the text alone: the functions that a view, an operator or a cast calls are not seen. Returns false in
    /// doubt.
    pub(super) fn is_plain_read(&self) -> bool {
        let sql = self.sql;
        let none = Token {
            kind: TokenKind::Operator,
            start: 0,
            end: 0,
        };
        let mut before = [none; 3];
        self.tokens.iter().all(|&token| {
            let [third, second, first] = before;
            before = [second, first, token];
            match token.kind {
                TokenKind::Open => match first.kind {
                    // `AS name (columns)` calls nothing. A function of the same name in another schema may write.
                    TokenKind::Word if second.kind != TokenKind::Dot => {
                        second.is_word(sql, "as") || is_harmless(first.text(sql))
                    }
                    TokenKind::Word => {
                        third.is_word(sql, "pg_catalog") && is_harmless(first.text(sql))
                    }
                    TokenKind::QuotedName => second.is_word(sql, "as"),
                    _ => true,
                },
                TokenKind::Word => !["for", "into"].iter().any(|word| token.is_word(sql, word)),
                _ => true,
            }
        })
    }

    /// Reports whether a query is likely to have few rows: it has a limit, or sums up all of its rows.
    pub(super) fn has_few_rows(&self) -> bool {
        let (mut depth, mut sums_up) = (0_usize, false);
        let mut is_in_list = true;
        for (index, token) in self.tokens.iter().enumerate() {
            let is = |words: &[&str]| self.is_word(index, words);
            match token.kind {
                TokenKind::Open => depth += 1,
                TokenKind::Close => depth = depth.saturating_sub(1),
                _ if is_in_list && is(&["count", "sum", "avg", "min", "max"]) => sums_up = true,
                _ if depth > 0 => {}
                _ if is(&["limit", "fetch"]) => return true,
                _ if is(&["from"]) => is_in_list = false,
                _ if is(&["group", "over", "union"]) => (sums_up, is_in_list) = (false, false),
                _ => {}
            }
        }
        sums_up
    }

    /// Reports whether the statement names a function that is not known to leave the session alone.
    pub(super) fn calls_unknown_function(&self) -> bool {
        let is = |index: usize, kind| self.tokens.get(index).is_some_and(|one| one.kind == kind);
        (1..self.tokens.len()).any(|open| {
            let name = open - 1;
            let is_word = is(name, TokenKind::Word);
            if !is(open, TokenKind::Open) || !is_word && !is(name, TokenKind::QuotedName) {
                return false;
            }
            let is_qualified = name >= 2 && is(name - 1, TokenKind::Dot);
            let start = if is_qualified { name - 2 } else { name };
            // The columns of a table, or of an alias.
            if start > 0 && self.is_word(start - 1, &["into", "as", "with", "recursive"]) {
                return false;
            }
            let is_built_in = is_word && (!is_qualified || self.is_word(start, &["pg_catalog"]));
            let is_known = self.is_word(name, &MORE_GRAMMAR)
                || self.is_word(name, &TRANSACTION_FUNCTIONS)
                || (self.tokens.get(name)).is_some_and(|one| is_harmless(one.text(self.sql)));
            !(is_built_in && is_known)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::dialect::Dialect;
    use crate::sql::words::any_statement;

    #[test]
    fn a_limit_or_a_sum_means_few_rows() {
        for (sql, has_few) in [
            ("SELECT count(*) FROM t", true),
            (
                "SELECT coalesce(sum(a), 0) FROM (SELECT a FROM t GROUP BY a) AS u",
                true,
            ),
            ("SELECT a FROM t ORDER BY b LIMIT 1", true),
            ("SELECT a FROM t", false),
            ("SELECT a, count(*) FROM t GROUP BY a", false),
            ("SELECT count(*) OVER (), sum(a) OVER () FROM t", false),
            (
                "SELECT a FROM t WHERE a < (SELECT max(b) FROM u LIMIT 1)",
                false,
            ),
        ] {
            assert_eq!(
                any_statement(sql, Dialect::Postgres, |one| one.has_few_rows()),
                has_few,
                "{sql}"
            );
        }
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
            assert_eq!(
                any_statement(sql, Dialect::Postgres, |one| one.is_plain_read()),
                is_plain,
                "{sql}"
            );
        }
    }
}
