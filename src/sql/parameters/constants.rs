//! The parameters and literals of a statement of Picodata that are looked up or stored as they are.
//!
//! The server applies their casts before it plans (`cast_constants`), so a value with casts is still a constant.

use std::ops::Range;

use crate::sql::marks::{Insertions, each_terms};
use crate::sql::parameters::path::{Fate, Path, Target};
use crate::sql::parameters::terms::{Clause, Comparison, Link, MOST, Terms};
use crate::sql::token::TokenKind;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source<'a> {
    /// The index of a parameter.
    Parameter(usize),
    Number(&'a str),
    /// What stands between the quotes.
    Text(&'a str),
}

/// A parameter or a literal, with its sign and its casts.
#[derive(Debug)]
pub(crate) struct Constant<'a> {
    pub(crate) source: Source<'a>,
    /// The type of its last cast, as it is written.
    cast: Option<&'a str>,
    bytes: Range<usize>,
}

impl Constant<'_> {
    /// Reports whether its last cast is to one of these types. Returns `None` if it has none.
    pub(crate) fn is_cast_to(&self, names: &[&str]) -> Option<bool> {
        let cast = self.cast?;
        Some(names.iter().any(|name| cast.eq_ignore_ascii_case(name)))
    }

    /// Makes an expression of it. The server finds no bucket for that, and searches the index of each replicaset.
    /// `cast` is added to it.
    pub(crate) fn unroute(&self, sql: &str, cast: &str, added: &mut Insertions) {
        let text = sql.get(self.bytes.clone()).unwrap_or_default();
        added.wrap(
            &self.bytes,
            format!(" coalesce({text}{cast}, "),
            &format!("{cast})"),
        );
    }
}

/// Returns the text with parameters from `$first` on in place of some of its constants, which are in order.
pub(crate) fn with_parameters(sql: &str, constants: &[&Constant<'_>], first: usize) -> String {
    let (mut text, mut from) = (String::with_capacity(sql.len()), 0);
    for (constant, number) in constants.iter().zip(first..) {
        let before = sql.get(from..constant.bytes.start).unwrap_or_default();
        text.extend([before, &format!(" ${number} ")]);
        from = constant.bytes.end;
    }
    text + sql.get(from..).unwrap_or_default()
}

/// A constant that a write stores.
#[derive(Debug)]
pub(crate) struct Stored<'a> {
    pub(crate) constant: Constant<'a>,
    /// The name of the table, as it is written.
    pub(crate) table: &'a str,
    pub(crate) column: Option<Target>,
    /// Whether it is a result of a query. The server converts that to the type of the column.
    pub(crate) is_selected: bool,
}

/// `expression::name` or `CAST(expression AS name)`, by the indexes of tokens.
pub(super) struct Cast {
    first: usize,
    last: usize,
    name: usize,
}

/// Returns the constants that may choose a bucket, among those for which `is_wanted` holds. The parameters have numbers.
/// A block has none, since it cannot run on more than one bucket.
pub(crate) fn sought_constants<'a>(
    sql: &'a str,
    is_wanted: impl Fn(&Constant<'_>) -> bool,
) -> Vec<Constant<'a>> {
    let (mut found, mut is_block) = (Vec::new(), false);
    each_terms(sql, |terms| {
        is_block |= (0..terms.tokens.len()).any(|at| terms.is_word(at, &["begin"]));
        let all = (terms.constants(sql)).filter(|(one, ..)| !is_block && is_wanted(one));
        let sought = all.filter(|(_, first, last)| terms.is_sought(*first, *last) == Some(true));
        found.extend(sought.map(|(one, ..)| one));
    });
    found
}

/// Returns the constants that are stored without being computed with, among those for which `is_wanted` holds.
pub(crate) fn stored_constants<'a>(
    sql: &'a str,
    is_wanted: impl Fn(&Constant<'_>) -> bool,
) -> Vec<Stored<'a>> {
    let mut found = Vec::new();
    each_terms(sql, |terms| {
        let Some(table) = terms.written_table().and_then(|bytes| sql.get(bytes)) else {
            return;
        };
        for (constant, first, last) in terms.constants(sql).filter(|(one, ..)| is_wanted(one)) {
            let mut path = Path::default();
            terms.follow(first, last, &mut path);
            if path.fate == Fate::Stored && path.arithmetic.is_empty() {
                found.push(Stored {
                    constant,
                    table,
                    column: path.columns.pop().map(|(_, column)| column),
                    is_selected: path.is_selected,
                });
            }
        }
    });
    found
}

impl Terms<'_> {
    /// Returns each constant with its first and its last token. Its texts are those of `sql`.
    fn constants<'a>(&self, sql: &'a str) -> impl Iterator<Item = (Constant<'a>, usize, usize)> {
        (self.tokens.iter().enumerate()).filter_map(move |(at, token)| {
            let text = token.text(sql);
            let source = match token.kind {
                TokenKind::Parameter => {
                    Source::Parameter(text.get(1..)?.parse::<usize>().ok()?.checked_sub(1)?)
                }
                TokenKind::Number => Source::Number(text),
                TokenKind::Text => Source::Text(text.trim_matches('\'')),
                _ => return None,
            };
            let has_sign =
                self.term_at(at)?.first + 1 == at && matches!(self.text(at - 1), "-" | "+");
            let (mut first, mut last, mut name) = (at - usize::from(has_sign), at, None);
            for _ in 0..MOST {
                let is_enclosed = self.text(first.wrapping_sub(1)) == "("
                    && self.text(last + 1) == ")"
                    && self.term_at(first - 1)?.first == first - 1;
                let around = || self.cast_around(first - 1, last + 1);
                match (self.cast_around(first, last)).or_else(|| is_enclosed.then(around)?) {
                    Some(cast) => (first, last, name) = (cast.first, cast.last, Some(cast.name)),
                    None => break,
                }
            }
            let constant = Constant {
                source,
                cast: name.and_then(|name| Some(self.tokens.get(name)?.text(sql))),
                bytes: self.bytes(first, last)?,
            };
            Some((constant, first, last))
        })
    }

    /// Returns the cast of the expression from the token `first` to `last`.
    pub(super) fn cast_around(&self, first: usize, last: usize) -> Option<Cast> {
        let name = last + 2;
        if self.text(last + 1) == "::" {
            // As in `decimal(10, 2)` and `int[]`.
            let last = self.close_of(name + 1).unwrap_or(name);
            return Some(Cast { first, last, name });
        }
        let (word, open) = (first.checked_sub(2)?, first - 1);
        let is_call = self.is_word(word, &["cast"]) && self.is_word(last + 1, &["as"]);
        let last = self.close_of(open).filter(|_| is_call)?;
        Some(Cast {
            first: word,
            last,
            name,
        })
    }

    /// Reports whether an expression is a whole side of `=` or IN in a condition, or an element of such a side.
    fn is_sought(&self, mut first: usize, mut last: usize) -> Option<bool> {
        for _ in 0..MOST {
            let term =
                (self.term_at(first)).filter(|one| (one.first, one.last) == (first, last))?;
            let group = self.groups.get(term.group).filter(|one| !one.is_case)?;
            match term.link {
                Some((Link::List | Link::Compared(Comparison::Equal), _)) => {
                    let equals = self.text(term.joint) == "=" || self.is_word(term.joint, &["in"]);
                    return Some(equals && self.outermost(first, false)?.is_filter);
                }
                None if term.clause == Clause::List && term.group > 0 => {
                    (first, last) = (group.open, group.close);
                }
                _ => break,
            }
        }
        None
    }

    /// Returns the bytes of the name of the table that the statement inserts into or updates.
    pub(super) fn written_table(&self) -> Option<Range<usize>> {
        let precedes = |at: &usize| {
            self.is_word(*at, &["into"])
                || self.is_word(*at, &["update"]) && self.term_at(*at).is_none()
        };
        let name = (0..self.tokens.len()).find(precedes)? + 1;
        self.bytes(name, name + 2 * usize::from(self.text(name + 1) == "."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marked(sql: &str, constants: impl Iterator<Item = Range<usize>>) -> String {
        let mut added = Insertions::default();
        constants.for_each(|bytes| added.wrap(&bytes, "{".into(), "}"));
        added.apply(sql)
    }

    #[test]
    fn a_constant_is_sought_if_it_is_a_whole_side_of_an_equality() {
        for wanted in [
            "SELECT $1, a = $2 FROM t WHERE k={$1} AND {'a'} = k OR k = ({-1.5}) AND k > $3 AND k <> 4",
            "SELECT a FROM t WHERE k IN ({$1}, $2 / 2, ({3})) AND (a, k) = ({1}, {$2}) AND {$1} IN (k, a)",
            "DELETE FROM t WHERE k = {$1::text::decimal(9, 2)} AND k = {CAST(CAST($2 AS text) AS datetime)}",
            "UPDATE t SET a = $1, b = CASE WHEN k = 1 THEN 2 END WHERE k = {($1)::decimal} AND k = abs($2)::int",
            "SELECT a FROM t JOIN u ON (k = {$1}) WHERE k = coalesce($1, $1) AND k = 1 - 2",
            "INSERT INTO t VALUES ($1, 2)",
            "SELECT (a = 1), CAST(a = 1 AS text) FROM t WHERE (k = {1} OR b) GROUP BY a = 1 HAVING (a = 1) AND a = 1",
            "DO $$ BEGIN DELETE FROM t WHERE k = $1; DELETE FROM u WHERE k = $1; END $$",
        ] {
            let sql = wanted.replace(['{', '}'], "");
            let found = sought_constants(&sql, |_| true);
            assert_eq!(marked(&sql, found.into_iter().map(|one| one.bytes)), wanted);
        }
    }

    #[test]
    fn a_constant_is_stored_unless_it_is_computed_with_or_compared() {
        for wanted in [
            "INSERT INTO t VALUES ({1}, {-1e-20}, {$1::text::double}, 2 * a), ({2}, ARRAY[{'3'}])",
            "UPDATE t SET a = coalesce({CAST($1 AS double)}, a), b = b * 1e20 WHERE a < 1e-20",
            "INSERT INTO t (a, b) SELECT {$1}, {2} AS b FROM u WHERE c = 3",
            "DO $$ BEGIN RETURN QUERY SELECT 1; UPDATE t SET a = {'$$'} WHERE k = 2; END $$",
        ] {
            let sql = wanted.replace(['{', '}'], "");
            let found = stored_constants(&sql, |_| true);
            assert!(found.iter().all(|one| one.table == "t"));
            let bytes = found.into_iter().map(|one| one.constant.bytes);
            assert_eq!(marked(&sql, bytes), wanted);
        }
    }
}
