//! Casts that keep Picodata from cutting the fraction off a parameter.
//!
//! The server binds a whole double as an integer (`From<f64>` in its `ir/value.rs`), runs a constant as `CAST($n AS type)`
//! with the type of that value (`backend/sql/ir.rs`), and finds this SQL again by a hash that it computes once for a text.
//! So all later values of the parameter become integers. A cast in the text is applied to the value before all that
//! (`cast_constants`), and the key of an INSERT is found behind it (`ir/sharding_key.rs`).
//!
//! But the server also hashes a key by the type of its value (`as_key_def_part`), and some builds of Tarantool give 3.0 and 3
//! different buckets. A row has that of 3, unless its INSERT has computed a value or had a fraction in the same column. So a whole
//! double that may be looked up as a key gets a sum, which the server does not fold, and then it searches all buckets. A block has
//! only one, so there it stays bare.

use crate::sql::marks::opened;
use crate::sql::parameters::path::{Fate, Path, Wrapping};
use crate::sql::parameters::terms::{Clause, Term, Terms};
use crate::sql::token::{Token, TokenKind};

const CAST: &str = "::double";
const UNROUTED: &str = "::double + 0";

/// A placeholder of a double that has no cast.
pub(crate) struct BareDouble {
    /// The index of its parameter.
    pub(crate) index: usize,
    end: usize,
    /// If it may choose a bucket: what follows it for a whole value.
    if_whole: Option<&'static str>,
    /// A block refuses to insert a distribution key that has a cast.
    may_refuse_cast: bool,
}

impl BareDouble {
    pub(crate) fn may_be_key(&self) -> bool {
        self.if_whole.is_some()
    }
}

/// Returns the places in Picodata's `sql` that may lose a fraction, of the parameters for whose index `is_double` holds.
/// `is_global` says that the statement names no sharded table.
pub(crate) fn bare_doubles(
    sql: &str,
    is_global: bool,
    is_double: impl Fn(usize) -> bool,
) -> Vec<BareDouble> {
    let (open, mut tokens) = opened(sql);
    for mark in tokens.iter_mut().filter(|one| one.text(&open) == "?") {
        mark.kind = TokenKind::Parameter;
    }
    if !is_global && inserts_constants(&open, &tokens) {
        return Vec::new();
    }
    let is_block = (tokens.first()).is_some_and(|first| first.is_word(&open, "do"));
    let (mut found, mut marks) = (Vec::new(), 0..);
    for statement in tokens.split(|one| one.kind == TokenKind::Semicolon) {
        let (terms, mut takes_casts) = (Terms::of(&open, statement), true);
        for (at, token) in terms.tokens.iter().enumerate() {
            // ON CONFLICT DO UPDATE takes only a bare parameter, and casts it to the type of its column.
            takes_casts &= !(terms.is_word(at, &["do"]) && terms.is_word(at + 1, &["update"]));
            let index = match terms.text(at).strip_prefix('$') {
                _ if token.kind != TokenKind::Parameter => None,
                Some(number) => number
                    .parse()
                    .ok()
                    .and_then(|number: usize| number.checked_sub(1)),
                None => marks.next(),
            };
            let is_cast = || {
                terms
                    .cast_of(at)
                    .is_some_and(|name| terms.is_word(name, &["double"]))
            };
            let Some(index) = index.filter(|index| takes_casts && is_double(*index) && !is_cast())
            else {
                continue;
            };
            let mut path = Path::default();
            terms.follow(at, at, &mut path);
            let may_be_key = !is_global && path.wrapping <= Wrapping::Parentheses;
            let is_inserted = may_be_key
                && path.fate == Fate::Stored
                && path.joint.is_none()
                && !path.is_selected;
            // A result column and a CASE choose no bucket.
            let is_condition = |one: &Term| {
                !matches!(one.clause, Clause::Select | Clause::Set)
                    && terms
                        .groups
                        .get(one.group)
                        .is_some_and(|group| !group.is_case)
            };
            let equals = path.joint.filter(|at| terms.text(*at) == "=");
            let is_equal = equals
                .and_then(|at| terms.term_at(at + 1))
                .is_some_and(is_condition);
            let is_sought = may_be_key && (is_equal || path.list.is_some());
            found.push(BareDouble {
                index,
                end: token.end,
                if_whole: match is_block {
                    true => (is_inserted || is_sought).then_some(""),
                    false => is_sought.then_some(UNROUTED),
                },
                may_refuse_cast: is_block && is_inserted,
            });
        }
    }
    found
}

/// Returns `sql` with casts at these places, or `None` if it stays as it is. `is_whole` takes the index of a parameter.
pub(crate) fn with_casts(
    sql: &str,
    places: &[BareDouble],
    is_whole: impl Fn(usize) -> bool,
) -> Option<String> {
    with_added(sql, places, is_whole, CAST)
}

/// Returns the text to try if the server refuses that one, if there is any. In place of some casts it has a tab, so that values
/// with a fraction have a text, and thereby a plan, of their own.
pub(crate) fn with_fewer_casts(
    sql: &str,
    places: &[BareDouble],
    is_whole: impl Fn(usize) -> bool,
) -> Option<String> {
    let has_other_form =
        (places.iter()).any(|place| place.may_refuse_cast && !is_whole(place.index));
    with_added(sql, places, is_whole, "\t").filter(|_| has_other_form)
}

fn with_added(
    sql: &str,
    places: &[BareDouble],
    is_whole: impl Fn(usize) -> bool,
    if_refused: &str,
) -> Option<String> {
    let (mut text, mut start) = (String::new(), 0);
    for place in places {
        let other = if place.may_refuse_cast {
            if_refused
        } else {
            CAST
        };
        let added = place.if_whole.filter(|_| is_whole(place.index));
        text.extend([sql.get(start..place.end)?, added.unwrap_or(other)]);
        start = place.end;
    }
    let is_changed = text.len() > start;
    is_changed.then_some(text + sql.get(start..)?)
}

/// Reports whether a statement inserts rows of bare parameters and literals, which the server stores without running SQL
/// (`materialize_values`).
fn inserts_constants(sql: &str, tokens: &[Token]) -> bool {
    let is = |token: &Token, words: &[&str]| words.iter().any(|word| token.is_word(sql, word));
    if !tokens.first().is_some_and(|first| is(first, &["insert"])) {
        return false;
    }
    let mut rest = tokens.iter();
    let source = rest.find(|token| is(token, &["values", "select", "with"]));
    let mut is_in_row = false;
    source.is_some_and(|source| is(source, &["values"]))
        && rest
            .take_while(|token| !is(token, &["on", "option"]))
            .all(|token| match token.kind {
                TokenKind::Open => !std::mem::replace(&mut is_in_row, true),
                TokenKind::Close => std::mem::take(&mut is_in_row),
                TokenKind::Parameter | TokenKind::Number | TokenKind::Text => true,
                TokenKind::Comma | TokenKind::Semicolon => true,
                _ => is(token, &["null", "true", "false"]),
            })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Casts the first and the third parameter.
    fn cast(sql: &str) -> Option<String> {
        with_casts(
            sql,
            &bare_doubles(sql, false, |index| index == 0 || index == 2),
            |_| false,
        )
    }

    #[test]
    fn each_use_of_a_double_gets_one_cast() {
        // `^` marks where.
        for marked in [
            "UPDATE t SET a = $1^, b = '$1 ?' WHERE \"$1\" > -$1^+$2 OR c IN ($3^,$10)",
            "SELECT a FROM t WHERE a>=?^ AND b=? AND c=?^*2",
            "SELECT $1^::text, CAST($1^ AS int), $1^ AS double, $1 :: DOUBLE, cast($3 as double)",
            "INSERT INTO t VALUES ($1^, lower($2))",
            "INSERT INTO t VALUES (($1^), $2)",
            "INSERT INTO t SELECT * FROM (VALUES ($1^))",
            "DO $$ BEGIN INSERT INTO t VALUES ($1^, '$$', $1^ / 2); END$$",
            "DO $$ BEGIN INSERT INTO t VALUES ($1^) ON CONFLICT (a) DO UPDATE SET b = b + $3; UPDATE t SET b = $3^; END $$",
        ] {
            let wanted = marked.replace('^', CAST);
            assert_eq!(cast(&marked.replace('^', "")).as_ref(), Some(&wanted));
            assert_eq!(cast(&wanted), None);
        }
        for plain in [
            "SELECT $2",
            "INSERT INTO t (a, b, c) VALUES ($1, 'a', NULL), (1.5, $2, $3) ON CONFLICT DO REPLACE;",
            "insert into t values (?, ?)",
        ] {
            assert_eq!(cast(plain), None, "{plain}");
        }
    }

    #[test]
    fn a_row_for_a_global_table_gets_casts() {
        let sql = "INSERT INTO t VALUES (?, ?)";
        let places = bare_doubles(sql, true, |index| index == 1);
        assert_eq!(
            with_casts(sql, &places, |_| true).unwrap(),
            "INSERT INTO t VALUES (?, ?::double)"
        );
    }

    #[test]
    fn a_key_is_a_value_that_nothing_is_computed_with() {
        // `^` marks the keys.
        for marked in [
            "SELECT ?, (?) / 2 FROM t WHERE k=?^ AND ?^ = k OR k = (?^) AND k > ? AND k >= ? ORDER BY 1",
            "SELECT 1 FROM t WHERE k IN (?^, ? / 2, (?^)) AND (a, k) = (1, ?^) AND (?^, 1) = (k, a);",
            "SELECT 1 FROM t WHERE k = ? / 2 OR k = (?) / 2 OR 2 / ? = k OR 2 / (?) = k OR abs(?) = k OR k = coalesce(?, 1)",
            "SELECT a / 2 FROM (VALUES (?)) JOIN t ON k = ?^",
            "UPDATE t SET a = ?, b = ? WHERE k = ?^",
            "INSERT INTO t VALUES (?, abs(?)), (?, ? / 2)",
            "INSERT INTO t SELECT a / 2 FROM (VALUES (?))",
        ] {
            let sql = marked.replace('^', "");
            let places = bare_doubles(&sql, false, |_| true);
            let text = with_casts(&sql, &places, |_| true).unwrap();
            assert_eq!(text.replace(UNROUTED, "^").replace(CAST, ""), marked);
        }
        let block = "DO $$ BEGIN LET a = (?); LET b = (SELECT ? FROM t WHERE k = ?); INSERT INTO t VALUES (?, a); END $$";
        let places = bare_doubles(block, false, |_| true);
        let cast = block.replacen('?', "?::double", 2);
        assert_eq!(with_casts(block, &places, |_| true), Some(cast));
        assert_eq!(with_fewer_casts(block, &places, |_| true), None);
        let marked = block
            .replacen('?', "?::double", 3)
            .replace("(?, a)", "(?\t, a)");
        assert_eq!(with_fewer_casts(block, &places, |_| false), Some(marked));
    }

    #[test]
    fn nothing_but_casts_is_added_to_any_text() {
        let pieces = [
            "$1",
            "$3",
            "$",
            "$$",
            "?",
            "'",
            "\"",
            "é",
            " ",
            "(",
            ")",
            ";",
            "::",
            "as ",
            "do ",
            "update ",
            "insert ",
            "values ",
            "--",
            "\n",
            "$0",
            "$99999999999999999999",
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..5000 {
            let piece = |_| pieces[random.usize(..pieces.len())];
            let sql: String = (0..12).map(piece).collect();
            if let Some(text) = cast(&sql) {
                assert_eq!(text.replace(CAST, ""), sql);
            }
        }
    }
}
