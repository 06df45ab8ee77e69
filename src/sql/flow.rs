//! Where the value of a parameter ends up, however it is wrapped: in parentheses, CASE, COALESCE, a row, an array, arithmetic,
//! or a column of a subquery.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use crate::sql::dialect::Dialect;
use crate::sql::parameter::Numbering;
use crate::sql::terms::{Clause, Comparison, Group, Link, Operators, Term, Terms};
use crate::sql::token::TokenKind;
use crate::sql::written::Target;

/// The most wrappers, neighbours and uses of a name that are looked at, which keeps the time linear.
const MOST: usize = 64;
/// The most subqueries through which a column is followed, and the most columns that a value is compared with.
const FEW: usize = 4;

/// One place of a parameter.
#[derive(Debug)]
pub(crate) struct Flow {
    /// The index of the parameter, counted from 0.
    pub(crate) index: usize,
    /// The bytes of its placeholder.
    pub(crate) place: Range<usize>,
    pub(crate) path: Path,
    /// If the path ends in a column of a query, the paths from the uses of that column.
    pub(crate) later: Arc<[Path]>,
}

impl Flow {
    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        std::iter::once(&self.path).chain(&*self.later)
    }
}

/// What is done with a value in the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Fate {
    Stored,
    Compared(Comparison),
    /// It is an element of the list of an IN.
    Listed,
    /// IS NULL.
    Tested,
    Returned,
    /// It is a column of a subquery in FROM or WITH.
    Selected,
    /// It is cast, or goes to another function or operator.
    #[default]
    Other,
}

/// A function on the way whose result depends on whether the value is a number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Function {
    /// `min`, `max`, `abs`, or another `nullif`: the bytes of the arguments.
    Numeric(Vec<Range<usize>>),
    /// `nullif(x, ?)`: the bytes of the call.
    NullIf(Range<usize>),
    /// `nullif(?, x)`: the bytes of the call, and of `x` if that is a column.
    Unless(Range<usize>, Option<Range<usize>>),
}

/// The text that parameters can replace, so that the server derives the type that is expected there.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Slot {
    pub(crate) bytes: Range<usize>,
    /// The number of values that it stands for, and which of them is meant.
    pub(crate) width: usize,
    pub(crate) column: usize,
    /// Whether they need parentheses.
    pub(crate) is_row: bool,
}

/// A column in lower case, after its table or alias if that is known.
pub(crate) type ColumnName = (Option<String>, Target);

/// The way of a value to its fate.
#[derive(Debug, Clone, Default)]
pub(crate) struct Path {
    pub(crate) fate: Fate,
    /// The bytes of the largest expression that may have just this value.
    pub(crate) operand: Range<usize>,
    pub(crate) slot: Slot,
    pub(crate) arithmetic: Operators,
    /// Whether that arithmetic may take the difference of two times.
    pub(crate) may_be_span: bool,
    /// Those that come before any arithmetic.
    pub(crate) functions: Vec<Function>,
    /// Its position in a row, and the width of that.
    pub(crate) row: Option<(usize, usize)>,
    /// The columns that it is compared with or written to.
    pub(crate) columns: Vec<ColumnName>,
    /// Whether it is compared with an expression that is never a text.
    pub(crate) faces_number: bool,
}

/// Returns the flow of each placeholder, in the order of the text. Returns none for several statements, and for a malformed one.
pub(crate) fn flows(sql: &str, dialect: Dialect) -> Vec<Flow> {
    let Some(terms) = Terms::of(sql, dialect) else {
        return Vec::new();
    };
    let (mut numbering, mut uses) = (Numbering::new(dialect), Uses::default());
    let mut found = Vec::new();
    for (at, token) in terms.tokens.iter().enumerate() {
        if token.kind != TokenKind::Parameter {
            continue;
        }
        let Ok(number) = numbering.native(*token, sql) else {
            return Vec::new();
        };
        let mut path = Path::default();
        let query = terms.follow(at, at, &mut path);
        let later = query.map(|query| uses.of(&terms, query, &path, FEW));
        found.push(Flow {
            index: (number as usize).saturating_sub(1),
            place: token.start..token.end,
            later: later.unwrap_or_default(),
            path,
        });
    }
    found
}

/// Returns the tables that a statement of SQLite reads or writes, each with its alias, in lower case.
pub(crate) fn relations(sql: &str) -> Vec<(String, Option<String>)> {
    let Some(terms) = Terms::of(sql, Dialect::Sqlite) else {
        return Vec::new();
    };
    let all = terms.terms.iter().filter_map(|term| terms.relation(term));
    all.map(|(name, at)| (name, terms.alias(at)))
        .take(MOST)
        .collect()
}

impl Terms<'_> {
    fn alias(&self, at: usize) -> Option<String> {
        self.name(at + 1 + usize::from(self.is_word(at + 1, &["as"])))
    }

    fn bytes(&self, first: usize, last: usize) -> Option<Range<usize>> {
        Some(self.tokens.get(first)?.start..self.tokens.get(last)?.end)
    }

    fn members<'t>(&'t self, group: &'t Group) -> impl Iterator<Item = &'t Term> {
        (group.terms.iter().take(4 * MOST)).filter_map(|term| self.terms.get(*term))
    }

    /// Returns the column that a term consists of.
    fn column(&self, term: &Term) -> Option<ColumnName> {
        let is_name = (term.first + 1..=term.last)
            .step_by(2)
            .take(3)
            .all(|at| self.text(at) == ".");
        let table = (term.last >= term.first + 2).then(|| self.name(term.last - 2));
        Some((
            table.flatten(),
            Target::Named(self.name(term.last).filter(|_| is_name)?),
        ))
    }

    /// Returns the table that a term begins with, and the token of its name.
    fn relation(&self, term: &Term) -> Option<(String, usize)> {
        let follows = |distance, words| self.is_word(term.first.wrapping_sub(distance), words);
        let is_read =
            term.clause == Clause::Tables && term.inner.is_none() && !follows(1, &["as", "not"]);
        let at = match is_read || follows(1, &["into", "update"]) {
            true => term.first,
            false if follows(1, &["or"]) && follows(2, &["update"]) => term.first + 1,
            false => return None,
        };
        let at = if self.text(at + 1) == "." { at + 2 } else { at };
        Some((self.name(at)?, at))
    }

    /// Returns the column at a position of the INSERT in a group.
    fn inserted(&self, group: &Group, position: usize) -> Option<ColumnName> {
        let into = self
            .members(group)
            .find(|one| self.is_word(one.first.wrapping_sub(1), &["into"]));
        let (table, at) = self.relation(into?)?;
        let open = at + if self.is_word(at + 1, &["as"]) { 3 } else { 1 };
        let target = match self.text(open) {
            "(" => Target::Named(self.name(open + 1 + 2 * position)?),
            _ => Target::At(position),
        };
        Some((Some(table), target))
    }

    /// Follows the expression from the token `first` to `last` outwards. If it becomes a column of a query, returns the group
    /// of that.
    fn follow(&self, mut first: usize, mut last: usize, path: &mut Path) -> Option<usize> {
        let (mut is_operand, mut is_minuend) = (true, false);
        for _ in 0..MOST {
            let term = self.term_at(first)?;
            // A plus before a text leaves it one.
            let is_signed = term.last == last
                && (term.first..first)
                    .take(MOST)
                    .all(|at| self.text(at) == "+");
            if is_signed {
                first = term.first;
            }
            if is_operand {
                path.operand = self.bytes(first, last)?;
            }
            if term.has_other_operator || self.text(last + 1) == "::" {
                return None;
            }
            if !is_signed && !term.arithmetic.is_empty() && !self.is_word(last + 1, &["at"]) {
                is_minuend |= self.text(last + 1) == "-" && !self.is_word(last + 2, &["interval"]);
                let is_added = self.text(first.wrapping_sub(1)) == "+";
                path.may_be_span |= first != term.first && !is_added;
                path.may_be_span |= is_minuend && term.arithmetic.adds;
                path.arithmetic.adds |= term.arithmetic.adds;
                path.arithmetic.subtracts |= term.arithmetic.subtracts;
                path.arithmetic.multiplies |= term.arithmetic.multiplies;
                path.arithmetic.divides |= term.arithmetic.divides;
                (first, last, is_operand) = (term.first, term.last, false);
            }
            // One more word is the name of a result column.
            if first != term.first || last + usize::from(term.clause == Clause::Select) < term.last
            {
                return None;
            }
            if path.row.is_none() {
                path.slot = Slot::of(self.bytes(first, last)?, None);
            }
            if let Some((link, other)) = term.link {
                return self.arrive(link, other, path);
            }
            let group = self.groups.get(term.group)?;
            let is_query = matches!(term.clause, Clause::Select | Clause::Values);
            if term.clause == Clause::Select && group.width > 1 {
                path.row = Some((term.column, group.width));
            }
            let around = self.term_at(group.open).filter(|_| term.group > 0);
            path.fate = match around {
                _ if term.clause == Clause::By => Fate::Compared(Comparison::Sorted),
                _ if !is_query => Fate::Other,
                _ if term.is_inserted => Fate::Stored,
                None => Fate::Returned,
                Some(around) if around.clause == Clause::Tables => Fate::Selected,
                Some(_) => Fate::Other,
            };
            match path.fate {
                Fate::Returned | Fate::Selected => return Some(term.group),
                Fate::Stored => {
                    path.columns
                        .extend(self.inserted(group, path.row.map_or(0, |row| row.0)));
                    return None;
                }
                Fate::Other if is_query || term.clause == Clause::List => {}
                _ => return None,
            }
            let around = around?;
            let is_whole = match group.is_case {
                true => self.is_word(first - 1, &["then", "else"]),
                false => is_query || matches!(self.text(last + 1), "," | ")" | "]"),
            };
            if !is_whole {
                return None;
            }
            if let Some((Link::List, other)) = around.link {
                if is_query {
                    path.slot = Slot::of(self.bytes(group.open + 1, group.close - 1)?, path.row);
                }
                let link = match is_query || path.row.is_some() {
                    true => Link::Compared(Comparison::Equal),
                    false => Link::List,
                };
                return self.arrive(link, other, path);
            }
            let name = (self.name(group.open.wrapping_sub(1))).filter(|_| !group.is_case);
            (first, last) = (group.open - usize::from(name.is_some()), group.close);
            match name.as_deref() {
                None if group.is_case => is_operand &= !group.yields_text,
                None if is_query => {
                    path.slot = Slot::of(self.bytes(first, last)?, path.row);
                    is_operand = false;
                }
                None | Some("row") => {
                    if group.width > 1 {
                        path.row = Some((term.column, group.width));
                    }
                    if around.clause == Clause::Values && path.row.is_none() {
                        path.row = Some((0, 1));
                    }
                    is_operand &= path.row.is_none();
                }
                Some("any" | "all" | "some") => {
                    let (link, other) = around.link?;
                    path.slot = Slot::of(self.bytes(first, last)?, path.row);
                    return self.arrive(link, other, path);
                }
                Some("coalesce" | "ifnull" | "greatest" | "least" | "array") => {}
                Some("iif" | "if") if term.column > 0 => {}
                Some("date_trunc") if term.column == 1 && group.width == 2 => {}
                Some(name @ ("min" | "max" | "abs" | "nullif")) => {
                    if path.arithmetic.is_empty() {
                        let call = self.bytes(first, last)?;
                        path.functions
                            .push(self.function(name == "nullif", call, group, term));
                    }
                    if name == "nullif" && term.column == 1 {
                        return None;
                    }
                }
                Some(_) => return None,
            }
        }
        None
    }

    /// Returns the function whose call has the bytes `call`, for its argument `term`.
    fn function(
        &self,
        is_nullif: bool,
        call: Range<usize>,
        group: &Group,
        term: &Term,
    ) -> Function {
        let bytes = |one: &Term| self.bytes(one.first, one.last);
        let is = |one: &Term, kind| one.first == one.last && self.kind(one.first) == Some(kind);
        let mut all =
            (self.members(group)).filter(|one| one.link.is_none() && !one.has_other_operator);
        let is_bare = is_nullif && is(term, TokenKind::Parameter);
        if is_bare && term.column == 0 {
            Function::Unless(
                call,
                all.find(|one| self.column(one).is_some()).and_then(bytes),
            )
        } else if is_bare && self.kind(group.open + 1) != Some(TokenKind::Parameter) {
            Function::NullIf(call)
        } else {
            let numbers = all.filter(|one| !(is_nullif && is(one, TokenKind::Text)));
            Function::Numeric(numbers.filter_map(bytes).collect())
        }
    }

    /// Ends a path at the link to the term `other`.
    fn arrive(&self, link: Link, other: usize, path: &mut Path) -> Option<usize> {
        let mut other = self.terms.get(other)?;
        path.fate = match link {
            Link::Compared(_) if self.is_word(other.first, &["null"]) => Fate::Tested,
            Link::Compared(comparison) => Fate::Compared(comparison),
            Link::List => Fate::Listed,
            Link::Assigned => Fate::Stored,
            Link::Target => return None,
        };
        if let Some((column, 2..)) = path.row {
            let row = self.groups.get(other.inner?)?;
            other = self.members(row).find(|one| one.column == column)?;
        }
        path.columns.extend(self.column(other));
        if self.text(other.first) == "("
            || self.is_word(other.first, &["coalesce", "ifnull", "min", "max"])
        {
            let inner = self.members(self.groups.get(other.inner?)?).take(FEW);
            let values = inner.filter(|one| matches!(one.clause, Clause::List | Clause::Select));
            path.columns
                .extend(values.filter_map(|one| self.column(one)));
        }
        // A plus before a text leaves it one.
        let computes = !other.arithmetic.is_empty() && self.text(other.first) != "+";
        let rounds = other.inner.is_some() && self.is_word(other.first, &["abs", "round"]);
        path.faces_number = !other.has_other_operator && (computes || rounds);
        None
    }

    /// Returns the name of a subquery, and that of one of its columns.
    fn names(&self, query: usize, column: usize) -> Option<(Option<String>, String)> {
        let group = self.groups.get(query)?;
        // `name (columns) AS (query)`, or `(query) AS name (columns)`.
        let mut before = (0..group.open).rev().take(4);
        let at = match self.is_word(group.open.wrapping_sub(1), &["as", "materialized"]) {
            true => before.find_map(|at| self.term_at(at))?.first,
            false => group.close + 1 + usize::from(self.is_word(group.close + 1, &["as"])),
        };
        let table = self.name(at).filter(|_| query > 0);
        if table.is_some() && self.text(at + 1) == "(" {
            return Some((table, self.name(at + 2 + 2 * column)?));
        }
        let select = self
            .members(group)
            .skip_while(|one| one.clause != Clause::Select);
        let select = select.take_while(|one| one.clause == Clause::Select && one.column <= column);
        let mut names = select.filter(|one| one.column == column);
        let name = names.find_map(|one| {
            self.name(one.last)
                .filter(|_| !self.is_word(one.last + 1, &["as"]))
        });
        Some((table, name.unwrap_or(format!("column{}", column + 1))))
    }
}

impl Slot {
    pub(crate) fn of(bytes: Range<usize>, row: Option<(usize, usize)>) -> Slot {
        let (column, width) = row.unwrap_or((0, 1));
        Slot {
            bytes,
            width,
            column,
            is_row: width > 1,
        }
    }
}

/// Finds the uses of the columns of queries.
#[derive(Default)]
struct Uses {
    /// The first tokens with each name, and with `*`.
    tokens: HashMap<String, Vec<usize>>,
    known: HashMap<(usize, usize), Arc<[Path]>>,
}

impl Uses {
    /// Returns the paths from the column of `query` in which `source` ends.
    fn of(&mut self, terms: &Terms<'_>, query: usize, source: &Path, depth: usize) -> Arc<[Path]> {
        let key = (query, source.row.map_or(0, |(column, _)| column));
        if let Some(known) = self.known.get(&key) {
            return Arc::clone(known);
        }
        // A query may refer to itself.
        self.known.insert(key, Arc::default());
        let found: Arc<[Path]> = self
            .find(terms, key, source, depth)
            .unwrap_or_default()
            .into();
        self.known.insert(key, Arc::clone(&found));
        found
    }

    fn places(&mut self, terms: &Terms<'_>, name: &str) -> Vec<usize> {
        if self.tokens.is_empty() {
            for at in 0..terms.tokens.len() {
                let star = if terms.text(at) == "*" { "*" } else { "" };
                let name = terms.name(at).unwrap_or_else(|| star.to_owned());
                let places = self.tokens.entry(name).or_default();
                places.extend((places.len() < MOST).then_some(at));
            }
        }
        self.tokens.get(name).cloned().unwrap_or_default()
    }

    fn find(
        &mut self,
        terms: &Terms<'_>,
        (query, column): (usize, usize),
        source: &Path,
        depth: usize,
    ) -> Option<Vec<Path>> {
        let (group, depth) = (terms.groups.get(query)?, depth.checked_sub(1)?);
        let (table, name) = terms.names(query, column)?;
        let mentions = table.as_ref().map(|table| self.places(terms, table));
        let alias = |at| terms.alias(at);
        let tables: Vec<_> = mentions
            .into_iter()
            .flatten()
            .filter_map(alias)
            .chain(table)
            .collect();
        let is_table = |at: usize| terms.name(at).is_some_and(|name| tables.contains(&name));
        let mut found = Vec::new();
        for at in [self.places(terms, &name), self.places(terms, "*")].concat() {
            let is_qualified = at >= 2 && terms.text(at - 1) == ".";
            let first = if is_qualified { at - 2 } else { at };
            let term = terms.term_at(at)?;
            // The name of a result column counts only for the order, where it goes before those of the tables.
            let is_visible = match query {
                0 => term.clause == Clause::By,
                _ => !(group.open..group.close).contains(&at),
            };
            if !is_visible
                || is_qualified && !is_table(first)
                || terms.is_word(first.wrapping_sub(1), &["as"])
            {
                continue;
            }
            // Neither the list that names the columns nor the target of an assignment is a use.
            let open = terms.groups.get(term.group)?.open;
            if is_table(open.wrapping_sub(1)) || matches!(term.link, Some((Link::Target, _))) {
                continue;
            }
            let mut path = Path::default();
            if terms.text(at) != "*" {
                if let Some(next) = terms.follow(first, at, &mut path) {
                    found.extend(self.of(terms, next, &path, depth).iter().cloned());
                }
            } else if term.clause == Clause::Select && (term.first, term.last) == (first, at) {
                let is_all = is_qualified || at + 2 == group.open || is_table(at + 2);
                if term.is_inserted && is_all {
                    path.fate = Fate::Stored;
                    path.slot = Slot::of(terms.bytes(first, at)?, source.row);
                    path.slot.is_row = false;
                    path.columns.extend(
                        terms.inserted(terms.groups.get(term.group)?, term.column + column),
                    );
                }
            } else {
                continue;
            }
            found.push(path);
            found.truncate(MOST);
        }
        Some(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_followed_to_its_fate() {
        for (sql, expected) in [
            ("SELECT 1 WHERE a<-$1", "Compared(Start) -$1"),
            (
                "SELECT a = coalesce($1, 0)",
                "Compared(Equal) coalesce($1, 0)",
            ),
            ("SELECT a NOT BETWEEN 1 AND ($1)", "Compared(End) ($1)"),
            ("SELECT a IS NOT DISTINCT FROM $1", "Compared(Equal) $1"),
            ("SELECT (a, b) > (1, $1)", "Compared(End) $1"),
            ("SELECT a IN (VALUES ($1))", "Compared(Equal) VALUES ($1)"),
            ("SELECT a IN (1, $1)", "Listed $1"),
            ("UPDATE t SET a = 1, b = b + $1", "Stored b + $1"),
            ("UPDATE t SET a = $1 = b", "Compared(Equal) $1"),
            (
                "UPDATE t SET a = v.a FROM (VALUES ($1)) v (a)",
                "Stored v.a",
            ),
            (
                "WITH v AS (SELECT $1 AS a) SELECT t.a < w.a FROM t, v w",
                "Compared(Start) w.a",
            ),
            ("INSERT INTO t SELECT * FROM (VALUES (1, $1)) v", "Stored *"),
            (
                "SELECT a = f($1), a = $1::int, a = $1 || 'x', $1 IS NULL",
                "",
            ),
            ("SELECT a = $1; SELECT 1", ""),
        ] {
            let all = flows(sql, Dialect::Postgres);
            let found: Vec<_> = (all.iter().flat_map(Flow::paths))
                .filter(|path| matches!(path.fate, Fate::Stored | Fate::Compared(_) | Fate::Listed))
                .map(|path| format!("{:?} {}", path.fate, &sql[path.slot.bytes.clone()]))
                .collect();
            assert_eq!(found.join("; "), expected, "{sql}");
        }
    }

    #[test]
    fn the_operand_in_a_text_at_random_contains_its_parameter() {
        let words =
            "$1 $1 ($1) = < - * ( ) , . a as in case then end select values from by max any é";
        let words: Vec<_> = words.split(' ').collect();
        let mut random = fastrand::Rng::with_seed(13);
        for _ in 0..20_000 {
            let sql = (0..random.usize(0..12)).filter_map(|_| random.choice(&words));
            let sql = sql.copied().collect::<Vec<_>>().join(" ");
            for Flow { place, path, .. } in flows(&sql, Dialect::Postgres) {
                assert!(path.operand.contains(&place.start), "{sql}");
            }
        }
    }
}
