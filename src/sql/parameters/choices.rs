//! The CASE and COALESCE of a statement of Picodata whose results may be numbers of several types.
//!
//! The server gives CASE the type of its first result, and COALESCE that of its last argument (`calculate_type` in
//! `ir/expression/types.rs`). Wherever it then stores or moves rows, it converts the value to that type: 2.75 becomes 2. Its
//! inference of parameters has the right rule, so a parameter that is compared with the expression tells the true type.

use std::collections::HashSet;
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
    /// The offset of its SELECT, and that behind the GROUP BY that it belongs to.
    select: Option<usize>,
    grouping: Option<usize>,
    /// The same for all spellings of one expression: with the names of tables, and without.
    words: [String; 2],
    /// Whether its type is of no account, since it is cast or is a result of another choice.
    pub(crate) is_settled: bool,
    /// Whether a result is a literal with a fraction, which the server would take for a double if the place needed one.
    pub(crate) has_literal_fraction: bool,
    /// Whether a result is a sum, which counts as a decimal even for integers.
    pub(crate) has_sum: bool,
    /// Whether its statement has a division.
    pub(crate) may_be_divided: bool,
}

impl Choice {
    /// Returns the index of the choice that it repeats, and by which its rows are grouped. The server needs the same text for both.
    pub(crate) fn repeated(&self, all: &[Choice]) -> Option<usize> {
        let grouped = |is_same: &dyn Fn(&[String; 2]) -> bool| {
            let is_beside = |one: &Choice| one.grouping.is_some() && one.select == self.select;
            all.iter()
                .position(|one| is_beside(one) && is_same(&one.words))
        };
        let [full, bare] = &self.words;
        grouped(&|[other, _]| other == full)
            .or_else(|| grouped(&|[other, other_bare]| other == bare || other_bare == full))
    }

    pub(crate) fn contains(&self, other: &Choice) -> bool {
        self.bytes.contains(&other.bytes.start)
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
        let (mut inner, mut divides) = (HashSet::new(), None);
        for group in terms.groups.iter().skip(1) {
            let first = group.open.wrapping_sub(usize::from(!group.is_case));
            if let Some(mut choice) = terms.choice(first, &mut inner) {
                let has_division = || terms.terms.iter().any(|one| one.arithmetic.divides);
                choice.may_be_divided = *divides.get_or_insert_with(has_division);
                found.push(choice);
            }
        }
    });
    found
}

/// The results of a choice, with those of the choices among them in their place. All are ranges of tokens.
#[derive(Default)]
struct Results {
    all: Vec<Range<usize>>,
    /// The first tokens of those choices.
    inner: Vec<usize>,
}

impl Terms<'_> {
    /// Returns the group of the choice that begins at a token.
    fn group_of_choice(&self, first: usize) -> Option<(usize, usize)> {
        let is_choice = self.is_word(first, &["case", "coalesce"]);
        let open = first.checked_add(usize::from(!self.is_word(first, &["case"])))?;
        Some((open, self.close_of(open).filter(|_| is_choice)?))
    }

    fn without_parentheses(&self, mut tokens: Range<usize>) -> Range<usize> {
        while self.text(tokens.start) == "("
            && self.close_of(tokens.start) == Some(tokens.end - 1)
            && !self.is_word(tokens.start + 1, &["select", "values", "with"])
        {
            tokens = tokens.start + 1..tokens.end - 1;
        }
        tokens
    }

    /// Adds the results of the choice at `first` that are not NULL. Returns the deciding one.
    fn add_results(&self, first: usize, depth: usize, to: &mut Results) -> Option<Range<usize>> {
        let (open, close) = self.group_of_choice(first)?;
        let (is_case, mut deciding) = (first == open, None);
        let ends =
            |at: &usize| self.text(*at) == "," || self.is_word(*at, &["when", "then", "else"]);
        let inner = self.level(open + 1..close).filter(ends);
        let joints: Vec<_> = [open].into_iter().chain(inner).chain([close]).collect();
        for [start, end] in joints.array_windows() {
            let result = self.without_parentheses(start + 1..*end);
            if is_case && !self.is_word(*start, &["then", "else"])
                || result.is_empty()
                || result.len() == 1 && self.is_word(result.start, &["null"])
            {
                continue;
            }
            let own = match self.group_of_choice(result.start) {
                Some((_, close)) if close + 1 == result.end && depth < MOST => {
                    to.inner.push(result.start);
                    self.add_results(result.start, depth + 1, to)
                }
                _ => Some(to.all.push_mut(result).clone()),
            };
            deciding = if is_case {
                deciding.or(own)
            } else {
                own.or(deciding)
            };
        }
        deciding
    }

    /// Returns the choice that begins at a token. `inner` has the first tokens of those that are results of earlier ones.
    fn choice(&self, first: usize, inner: &mut HashSet<usize>) -> Option<Choice> {
        let (mut results, (_, close)) = (Results::default(), self.group_of_choice(first)?);
        let deciding = self.add_results(first, 0, &mut results)?;
        let has_only = |result: &Range<usize>, is_its: fn(u8) -> bool| {
            result.clone().all(|at| self.text(at).bytes().all(is_its))
        };
        let is_no_number = |result: &Range<usize>| {
            result.len() == 1
                && (self.kind(result.start) == Some(TokenKind::Text)
                    || self.is_word(result.start, &["true", "false"]))
        };
        let is_integer =
            |result: &Range<usize>| has_only(result, |byte| byte.is_ascii_digit() || byte == b'-');
        let is_deciding = |result: &Range<usize>| {
            let texts = |tokens: &Range<usize>| tokens.clone().map(|at| self.text(at));
            texts(result).eq(texts(&deciding))
        };
        let Results { all, inner: own } = results;
        if all.iter().any(is_no_number) || all.iter().all(is_integer) || all.iter().all(is_deciding)
        {
            return None;
        }
        inner.extend(own);
        let is_fraction =
            |at: usize| self.kind(at) == Some(TokenKind::Number) && self.text(at).contains('.');
        let start_of = |at: usize| Some(self.tokens.get(at)?.start);
        let (select, grouping) = self.place_of(first);
        Some(Choice {
            bytes: self.bytes(first, close)?,
            deciding: self.bytes(deciding.start, deciding.end - 1)?,
            select: select.and_then(start_of),
            grouping,
            words: [true, false].map(|has_tables| self.words(first..close + 1, has_tables)),
            is_settled: inner.contains(&first) || self.cast_around(first, close).is_some(),
            has_literal_fraction: all
                .iter()
                .any(|one| one.clone().take(MOST).any(is_fraction)),
            has_sum: all.iter().any(|one| self.is_word(one.start, &["sum"])),
            may_be_divided: false,
        })
    }

    /// Returns tokens in lower case, without quotes. Only the start of a long expression counts.
    fn words(&self, tokens: Range<usize>, has_tables: bool) -> String {
        let is_table = |at: usize| self.text(at) == "." || self.text(at + 1) == ".";
        let own = tokens.filter(|at| has_tables || !is_table(*at));
        let words = own.take(4 * MOST).map(|at| self.text(at).trim_matches('"'));
        words.collect::<Vec<_>>().join(" ").to_lowercase()
    }

    /// Returns the SELECT that a token belongs to, and the offset behind its GROUP BY if the token is in that clause.
    fn place_of(&self, at: usize) -> (Option<usize>, Option<usize>) {
        let Some(term) = self.outermost(at, true) else {
            return (None, None);
        };
        let open = self.groups.get(term.group).filter(|_| term.group > 0);
        let (mut select, mut by) = (None, None);
        for at in self.level(open.map_or(0, |group| group.open + 1)..term.first) {
            if self.is_word(at, &["select"]) {
                select = Some(at);
            } else if self.is_word(at, &["by"]) {
                by = self.is_word(at.wrapping_sub(1), &["group"]).then_some(at);
            }
        }
        let by = by.filter(|_| term.clause == Clause::By);
        (select, by.and_then(|by| Some(self.tokens.get(by)?.end)))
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
            "SELECT coalesce(t.a, u.a)^, coalesce(a, (NULL)), CASE WHEN a THEN 1 ELSE (CASE WHEN b THEN 2 ELSE 3 END) END",
        ] {
            let (sql, mut added) = (marked.replace('^', ""), Insertions::default());
            for choice in choices(&sql) {
                added.insert(choice.bytes.end, "^".into());
            }
            assert_eq!(added.apply(&sql), marked);
        }
    }

    #[test]
    fn a_choice_that_is_a_result_is_judged_with_the_outer_one() {
        let sql = "SELECT CASE WHEN a THEN (NULL) WHEN b THEN (coalesce(sum(c), 0)) ELSE coalesce(d, 1) + 1 END";
        let all = choices(sql);
        assert!(
            all.iter()
                .map(|one| one.is_settled)
                .eq([false, true, false])
        );
        let mut added = Insertions::default();
        all[0].add_probe(sql, 1, &mut added);
        let whole = &sql["SELECT ".len()..];
        let test = format!("{whole} = $1 AND (0) = $2");
        assert_eq!(
            added.apply(sql),
            format!("SELECT CASE WHEN {test} THEN {whole} END")
        );
    }

    #[test]
    fn a_choice_repeats_one_of_its_own_select() {
        let sql = "SELECT coalesce(t.n, 0), coalesce(m, 0) FROM t, u GROUP BY coalesce(u.n, 0), coalesce(t.n, 0), coalesce(t.m, 0) \
                   ORDER BY coalesce(t.n, 0) UNION SELECT coalesce(t.n, 0) FROM t";
        let all = choices(sql);
        let repeated = Vec::from_iter(all.iter().map(|one| one.repeated(&all)));
        assert_eq!(
            repeated,
            [Some(3), Some(4), Some(2), Some(3), Some(4), Some(3), None]
        );
    }

    #[test]
    fn a_probe_leaves_the_grouping_as_it_is() {
        let sql = "SELECT CAST(coalesce(t.a, 0) AS text) FROM t GROUP BY b, 2 * COALESCE(\"a\", 0)";
        let [selected, grouped] = &choices(sql)[..] else {
            panic!("there are two");
        };
        assert!(selected.is_settled);
        let mut added = Insertions::default();
        grouped.add_probe(sql, 1, &mut added);
        let probed = sql.replace("BY", "BY COALESCE(\"a\", 0) = $1 AND (0) = $2,");
        assert_eq!(added.apply(sql), probed);
    }
}
