//! The query of an `INSERT … SELECT` of Picodata, and the columns that its results go to.

use std::ops::Range;

use crate::sql::marks::{Insertions, each_terms};
use crate::sql::parameters::path::Target;
use crate::sql::parameters::terms::Terms;
use crate::sql::token::TokenKind;

/// The words that end the results of a SELECT.
const ENDS: [&str; 7] = ["from", "union", "except", "order", "limit", "on", "option"];

/// An `INSERT … SELECT`.
#[derive(Debug)]
pub(crate) struct Copied<'a> {
    /// The name of the table, as it is written.
    pub(crate) table: &'a str,
    pub(crate) query: &'a str,
    /// The names of the columns, in lower case, if the statement lists them.
    names: Vec<String>,
    /// The results of each SELECT of a union; `None` if one has a `*`.
    results: Option<Vec<Selected>>,
}

#[derive(Debug)]
struct Selected {
    position: usize,
    /// The bytes without an alias.
    bytes: Range<usize>,
    /// The name of a bare column, which ORDER BY may use.
    name: Option<String>,
}

impl<'a> Copied<'a> {
    /// Returns `None` for another statement. A block has no such INSERT.
    pub(crate) fn of(sql: &'a str) -> Option<Self> {
        let mut found = None;
        each_terms(sql, |terms| {
            if found.is_none() {
                found = terms.copied(sql);
            }
        });
        found
    }

    /// Returns the column that gets the result at a position.
    pub(crate) fn target(&self, position: usize) -> Target {
        (self.names.get(position).cloned()).map_or(Target::At(position), Target::Named)
    }

    /// Casts the result at a position. Returns false if the text does not show that.
    pub(crate) fn add_cast(&self, position: usize, kind: &str, added: &mut Insertions) -> bool {
        let all = self.results.iter().flatten();
        for result in all.filter(|one| one.position == position) {
            let alias = (result.name.as_ref()).map_or_default(|name| format!(" AS {name}"));
            added.wrap(
                &result.bytes,
                "CAST(".into(),
                &format!(" AS {kind}){alias}"),
            );
        }
        self.results.is_some()
    }
}

impl Terms<'_> {
    fn copied<'a>(&self, sql: &'a str) -> Option<Copied<'a>> {
        let top: Vec<_> = self.level(0..self.tokens.len()).collect();
        let begins = |at: &usize| self.is_word(*at, &["select", "with", "values"]);
        let start = (top.iter().position(begins)).filter(|_| self.is_word(0, &["insert"]))?;
        let (head, rest) = top.split_at(start);
        let ends = |at: &usize| {
            self.is_word(*at, &["on"]) && self.is_word(at + 1, &["conflict"])
                || self.is_word(*at, &["option"])
        };
        let first = *(rest.first()).filter(|at| !self.is_word(**at, &["values"]))?;
        let end = rest.iter().copied().find(ends).unwrap_or(self.tokens.len());
        let list = head.last().filter(|open| self.text(**open) == "(");
        let names = list.map_or(0..0, |open| open + 1..first).step_by(2);
        let mut results = Some(Vec::new());
        for (index, select) in rest.iter().enumerate() {
            if !self.is_word(*select, &["select"]) {
                continue;
            }
            let mut start = select + 1 + usize::from(self.is_word(select + 1, &["distinct"]));
            let later = rest.iter().skip(index).copied().chain([end]);
            let joints =
                later.filter(|at| *at == end || self.text(*at) == "," || self.is_word(*at, &ENDS));
            for (position, joint) in joints.enumerate() {
                match (self.selected(position, start, joint - 1), &mut results) {
                    (Some(one), Some(all)) => all.push(one),
                    _ => results = None,
                }
                if self.text(joint) != "," {
                    break;
                }
                start = joint + 1;
            }
        }
        Some(Copied {
            table: sql.get(self.written_table()?)?,
            query: sql.get(self.bytes(first, end - 1)?)?,
            names: names.filter_map(|at| self.name_or_string(at)).collect(),
            results,
        })
    }

    /// Returns the result from the token `first` to `last`, unless it is a `*`.
    fn selected(&self, position: usize, first: usize, last: usize) -> Option<Selected> {
        use TokenKind::{Dot, Operator, QuotedName, Word};
        let is_name = matches!(self.kind(last)?, Word | QuotedName);
        let has_alias = is_name
            && last > first
            && !matches!(self.kind(last - 1)?, Dot | Operator)
            && !self.is_word(last - 1, &["over"]);
        let alias = match has_alias {
            true => 1 + usize::from(self.is_word(last - 1, &["as"])),
            false => 0,
        };
        let is_column = is_name
            && !self.is_word(last, &["null"])
            && (last == first || last == first + 2 && self.kind(last - 1)? == Dot);
        (self.text(last) != "*").then_some(Selected {
            position,
            bytes: self.bytes(first, last - alias)?,
            name: is_column.then(|| self.text(last).to_owned()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_result_of_each_select_gets_a_cast() {
        for (query, cast) in [
            (
                "SELECT a, u.b FROM u",
                "SELECT a, CAST(u.b AS uuid) AS b FROM u",
            ),
            (
                "SELECT DISTINCT f(a, b), $1",
                "SELECT DISTINCT f(a, b), CAST($1 AS uuid)",
            ),
            (
                "WITH w AS (SELECT * FROM u) SELECT 1, a || b AS c, 3 FROM w UNION SELECT 1, (SELECT 2) d, 3",
                "WITH w AS (SELECT * FROM u) SELECT 1, CAST(a || b AS uuid) AS c, 3 FROM w UNION SELECT 1, CAST((SELECT 2) AS uuid) d, 3",
            ),
        ] {
            for tail in [
                "",
                ";",
                " ON CONFLICT DO NOTHING",
                " OPTION (sql_motion_row_max = 1)",
            ] {
                let sql = format!("INSERT INTO public.\"T\" (x, \"Y\") {query}{tail}");
                let (copied, mut added) = (Copied::of(&sql).unwrap(), Insertions::default());
                assert_eq!((copied.table, copied.query), ("public.\"T\"", query));
                assert_eq!(copied.target(1), Target::Named("y".into()));
                assert!(copied.add_cast(1, "uuid", &mut added));
                assert_eq!(added.apply(&sql), sql.replace(query, cast));
            }
        }
        let copied = Copied::of("INSERT INTO t SELECT a, u.* FROM u").unwrap();
        assert_eq!(copied.target(1), Target::At(1));
        assert!(!copied.add_cast(0, "uuid", &mut Insertions::default()));
        assert!(Copied::of("INSERT INTO t VALUES ((SELECT 1))").is_none());
    }
}
