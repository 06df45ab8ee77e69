//! The CASE and COALESCE of a statement of Picodata whose results may be numbers of several types.
//!
//! The server gives CASE the type of its first result, and COALESCE that of its last argument (`calculate_type` in
//! `ir/expression/types.rs`). Wherever it then stores or moves rows, it converts the value to that type: 2.75 becomes 2. Its
//! inference of parameters has the right rule, so a parameter that is compared with the expression tells the true type.

use std::ops::Range;

use crate::sql::marks::{Insertions, each_terms};
use crate::sql::parameters::terms::{Clause, MOST, Terms};
use crate::sql::token::TokenKind;

/// A CASE or a COALESCE.
#[derive(Debug)]
pub(crate) struct Choice {
    bytes: Range<usize>,
    /// The result whose type the server gives to the whole.
    deciding: Range<usize>,
    /// The offset behind the GROUP BY that it belongs to.
    grouping: Option<usize>,
    /// The same for all spellings of one expression.
    words: String,
    pub(crate) is_cast: bool,
}

impl Choice {
    /// Reports whether it repeats `other`, by which the rows are grouped. The server then needs the same text for both.
    pub(crate) fn repeats(&self, other: &Choice) -> bool {
        other.grouping.is_some() && self.words == other.words
    }

    /// Adds the parameters `$number`, which gets its true type, and the next one, which gets the type that the server takes.
    pub(crate) fn add_probe(&self, sql: &str, number: usize, added: &mut Insertions) {
        let text = |bytes: &Range<usize>| sql.get(bytes.clone()).unwrap_or_default();
        let (whole, deciding) = (text(&self.bytes), text(&self.deciding));
        let test = format!("{whole} = ${number} AND ({deciding}) = ${}", number + 1);
        match self.grouping {
            Some(at) => added.insert(at, format!(" {test},")),
            None => added.wrap(&self.bytes, format!("CASE WHEN {test} THEN "), " END"),
        }
    }

    pub(crate) fn add_cast(&self, kind: &str, added: &mut Insertions) {
        // Like the choice, and unlike a bare cast, COALESCE can be assigned to a column of a wider type.
        added.wrap(&self.bytes, "coalesce(".into(), &format!("::{kind}, NULL)"));
    }
}

/// Returns the choices of a text whose parameters have numbers, the outer ones first.
pub(crate) fn choices(sql: &str) -> Vec<Choice> {
    let mut found = Vec::new();
    each_terms(sql, |terms| {
        let groups = terms.groups.iter().skip(1);
        found.extend(groups.filter_map(|group| match group.is_case {
            true => terms.choice(group.open, group.open, group.close),
            false if terms.is_word(group.open.wrapping_sub(1), &["coalesce"]) => {
                terms.choice(group.open - 1, group.open, group.close)
            }
            false => None,
        }));
    });
    found
}

impl Terms<'_> {
    /// Returns the choice that begins at the token `first`, and has a group from `open` to `close`.
    fn choice(&self, first: usize, open: usize, close: usize) -> Option<Choice> {
        let is_case = first == open;
        let ends =
            |at: &usize| self.text(*at) == "," || self.is_word(*at, &["when", "then", "else"]);
        let inner = self.level(open + 1..close).filter(ends);
        let joints: Vec<_> = [open].into_iter().chain(inner).chain([close]).collect();
        let is_null =
            |result: &Range<usize>| result.len() == 1 && self.is_word(result.start, &["null"]);
        let results: Vec<_> = (joints.array_windows())
            .filter(|[start, _]| !is_case || self.is_word(*start, &["then", "else"]))
            .map(|[start, end]| start + 1..*end)
            .filter(|result| !result.is_empty() && !is_null(result))
            .collect();
        let deciding = if is_case {
            results.first()
        } else {
            results.last()
        }?;
        let is_no_number = |result: &Range<usize>| {
            result.len() == 1
                && (self.kind(result.start) == Some(TokenKind::Text)
                    || self.is_word(result.start, &["true", "false"]))
        };
        let is_integer = |result: &Range<usize>| {
            let is_plain = |byte: u8| byte.is_ascii_digit() || byte == b'-';
            result.clone().all(|at| self.text(at).bytes().all(is_plain))
        };
        let words = self.words(deciding.clone());
        if results.iter().any(is_no_number)
            || results.iter().all(is_integer)
            || results.iter().all(|one| self.words(one.clone()) == words)
        {
            return None;
        }
        Some(Choice {
            bytes: self.bytes(first, close)?,
            deciding: self.bytes(deciding.start, deciding.end - 1)?,
            grouping: self.grouping_of(first),
            words: self.words(first..close + 1),
            is_cast: self.cast_around(first, close).is_some(),
        })
    }

    /// Returns tokens in lower case, without quotes and the names of tables. Only the start of a long expression counts.
    fn words(&self, tokens: Range<usize>) -> String {
        let own = tokens.filter(|at| self.text(*at) != "." && self.text(at + 1) != ".");
        let words = own.take(4 * MOST).map(|at| self.text(at).trim_matches('"'));
        words.collect::<Vec<_>>().join(" ").to_lowercase()
    }

    /// Returns the offset behind GROUP BY, if a token is in that clause.
    fn grouping_of(&self, at: usize) -> Option<usize> {
        let mut term = self.term_at(at)?;
        for _ in 0..MOST {
            if term.clause != Clause::List || term.group == 0 {
                break;
            }
            term = self.term_at(self.groups.get(term.group)?.open)?;
        }
        let mut before = (0..term.first).rev().filter(|_| term.clause == Clause::By);
        let by = before.find(|at| self.is_word(*at, &["by"]))?;
        let end = self.tokens.get(by)?.end;
        self.is_word(by.wrapping_sub(1), &["group"]).then_some(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_results_that_may_be_different_numbers_count() {
        // `^` marks the end of each.
        for marked in [
            "UPDATE t SET a = CASE WHEN b IS NULL THEN 0 ELSE b END^, c = CASE d WHEN 1 THEN -1 ELSE 0 END",
            "SELECT coalesce(sum(a), 0)^ + COALESCE (NULL, coalesce($1, b)^, f(c, d))^ FROM t",
            "SELECT coalesce(a, ''), coalesce(a, true), coalesce(a, NULL), coalesce($1::int, $1::int), coalesce()",
            "SELECT CASE WHEN a THEN 0 ELSE 0.5 END^, CASE WHEN a THEN b END, 'coalesce(a, 0)'",
            "DO $$ BEGIN IF a THEN UPDATE t SET b = CASE WHEN c THEN d ELSE e END^; END IF; END $$",
            "SELECT coalesce(a, 0",
        ] {
            let (sql, mut added) = (marked.replace('^', ""), Insertions::default());
            for choice in choices(&sql) {
                added.insert(choice.bytes.end, "^".into());
            }
            assert_eq!(added.apply(&sql), marked);
        }
    }

    #[test]
    fn a_probe_leaves_the_grouping_as_it_is() {
        let sql = "SELECT CAST(coalesce(t.a, 0) AS text) FROM t GROUP BY b, 2 * COALESCE(\"a\", 0)";
        let [selected, grouped] = &choices(sql)[..] else {
            panic!("there are two");
        };
        assert!(selected.is_cast && selected.repeats(grouped) && !grouped.repeats(selected));
        let mut added = Insertions::default();
        grouped.add_probe(sql, 1, &mut added);
        let probed = sql.replace("BY", "BY COALESCE(\"a\", 0) = $1 AND (0) = $2,");
        assert_eq!(added.apply(sql), probed);
    }
}
