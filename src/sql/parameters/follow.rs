//! Follows a value outwards, however it is wrapped: in parentheses, CASE, COALESCE, a row, an array, or arithmetic.

use std::ops::Range;

use crate::sql::parameters::path::{
    ColumnName, Fate, Function, Path, Side, Slot, Target, Wrapping,
};
use crate::sql::parameters::terms::{Clause, Comparison, FEW, Group, Link, MOST, Term, Terms};
use crate::sql::token::TokenKind;

/// The functions of SQLite that return one of their arguments.
const PASSING: &[&str] = &["coalesce", "ifnull", "nullif", "iif", "min", "max"];

impl Terms<'_> {
    pub(super) fn alias(&self, at: usize) -> Option<String> {
        self.name(at + 1 + usize::from(self.is_word(at + 1, &["as"])))
    }

    pub(super) fn bytes(&self, first: usize, last: usize) -> Option<Range<usize>> {
        Some(self.tokens.get(first)?.start..self.tokens.get(last)?.end)
    }

    pub(super) fn members<'t>(&'t self, group: &'t Group) -> impl Iterator<Item = &'t Term> {
        (group.terms.iter().take(4 * MOST)).filter_map(|term| self.terms.get(*term))
    }

    /// Returns the column that a term consists of.
    pub(super) fn column(&self, term: &Term) -> Option<ColumnName> {
        let is_name = (term.first + 1..=term.last)
            .step_by(2)
            .take(3)
            .all(|at| self.text(at) == ".");
        let table = (term.last >= term.first + 2).then(|| self.name(term.last - 2));
        let name = self.name(term.last).filter(|_| is_name)?;
        Some((
            table.unwrap_or_else(|| self.only_table(term)),
            Target::Named(name),
        ))
    }

    /// Returns the table that a term begins with, and the token of its name.
    pub(super) fn relation(&self, term: &Term) -> Option<(String, usize)> {
        let follows = |distance, words| self.is_word(term.first.wrapping_sub(distance), words);
        let is_read =
            term.clause == Clause::Tables && term.inner.is_none() && !follows(1, &["as", "not"]);
        let at = match is_read || follows(1, &["into", "update"]) {
            true => term.first,
            false if follows(1, &["or"]) && follows(2, &["update"]) => term.first + 1,
            false => return None,
        };
        let at = if self.text(at + 1) == "." { at + 2 } else { at };
        Some((self.name_or_string(at)?, at))
    }

    /// Returns the column at a position of the INSERT in a group.
    pub(super) fn inserted(&self, group: &Group, position: usize) -> Option<ColumnName> {
        let into = self
            .members(group)
            .find(|one| self.is_word(one.first.wrapping_sub(1), &["into"]));
        let (table, at) = self.relation(into?)?;
        let open = at + if self.is_word(at + 1, &["as"]) { 3 } else { 1 };
        let target = match self.text(open) {
            "(" => Target::Named(self.name_or_string(open + 1 + 2 * position)?),
            _ => Target::At(position),
        };
        Some((Some(table), target))
    }

    /// Follows the expression from the token `first` to `last` outwards. If it becomes a column of a query, returns the group
    /// of that.
    pub(super) fn follow(
        &self,
        mut first: usize,
        mut last: usize,
        path: &mut Path,
    ) -> Option<usize> {
        let (mut is_operand, mut is_minuend) = (true, false);
        self.find_division(first, last, path);
        let wrap = |path: &mut Path, wrapping| path.wrapping = path.wrapping.max(wrapping);
        for _ in 0..MOST {
            let term = self.term_at(first)?;
            if !term.arithmetic.is_empty() {
                wrap(path, Wrapping::Expression);
            }
            // A plus before a text leaves it one.
            let is_signed = (term.last == last
                || term.last == last + 1 && term.clause == Clause::Select)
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
                return self.arrive(term, link, other, path);
            }
            let group = self.groups.get(term.group)?;
            let is_query = matches!(term.clause, Clause::Select | Clause::Values);
            if term.clause == Clause::Select && group.width > 1 {
                path.row = Some((term.column, group.width));
            }
            path.is_selected |= term.clause == Clause::Select;
            if is_query && (!term.is_inserted || group.has_own_types) {
                wrap(path, Wrapping::Query);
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
                path.list = Some((self.bytes(group.open + 1, group.close - 1)?, group.width));
                if is_query {
                    path.slot = Slot::of(self.bytes(group.open + 1, group.close - 1)?, path.row);
                }
                let link = match is_query || path.row.is_some() {
                    true => Link::Compared(Comparison::Equal),
                    false => Link::List,
                };
                return self.arrive(around, link, other, path);
            }
            let name = (self.name(group.open.wrapping_sub(1))).filter(|_| !group.is_case);
            (first, last) = (group.open - usize::from(name.is_some()), group.close);
            // A row in a row is one value, and so is one that is selected.
            let is_record = group.width > 1
                && !is_query
                && (path.row.is_some() || around.clause == Clause::Select && around.link.is_none());
            wrap(
                path,
                match name.is_some() || group.is_case || is_record {
                    true => Wrapping::Expression,
                    false => Wrapping::Parentheses,
                },
            );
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
                    if around.clause == Clause::Values
                        && group.width == 1
                        && *path.row.get_or_insert((0, 1)) != (0, 1)
                    {
                        wrap(path, Wrapping::Expression);
                    }
                    is_operand &= path.row.is_none();
                }
                Some("any" | "all" | "some") => {
                    let (link, other) = around.link?;
                    path.slot = Slot::of(self.bytes(first, last)?, path.row);
                    return self.arrive(around, link, other, path);
                }
                Some("coalesce" | "ifnull" | "greatest" | "least" | "array") => {}
                Some("iif" | "if") if term.column > 0 => {}
                Some("date_trunc") if term.column == 1 && group.width == 2 => {}
                Some(name @ ("min" | "max" | "abs" | "nullif")) => {
                    if path.arithmetic.is_empty() {
                        let call = self.bytes(first, last)?;
                        path.functions.push(self.function(
                            name == "nullif",
                            call.clone(),
                            group,
                            term,
                        ));
                        let is_pair =
                            name != "nullif" && group.terms.len() == 2 && group.width == 2;
                        let is_text = |one: &&Term| {
                            self.end_of_operand(one).is_some()
                                && self.may_be_text(one)
                                && (one.first..=one.last)
                                    .all(|at| self.kind(at) != Some(TokenKind::Parameter))
                        };
                        if is_pair
                            && term.first == term.last
                            && let Some(other) = self.members(group).find(is_text)
                        {
                            let other = self.bytes(other.first, other.last)?;
                            path.functions
                                .push(Function::Extreme(call, other, name == "max"));
                        }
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

    /// Ends a path at the link from the term `own` to `other`.
    fn arrive(&self, own: &Term, link: Link, other: usize, path: &mut Path) -> Option<usize> {
        let mut other = self.terms.get(other)?;
        path.fate = match link {
            Link::Compared(_) if self.is_word(other.first, &["null"]) => Fate::Tested,
            Link::Compared(comparison) => Fate::Compared(comparison),
            Link::List => Fate::Listed,
            Link::Assigned => Fate::Stored,
            Link::Target => return None,
        };
        (path.joint, path.is_subject) = (Some(own.joint), own.first < other.first);
        if matches!(path.fate, Fate::Compared(_)) {
            path.sides = self.sides(own, other, path).unwrap_or_default();
        }
        if let Some((column, 2..)) = path.row {
            if other.inner.is_none() {
                path.wrapping = Wrapping::Expression;
            }
            let row = self.groups.get(other.inner?)?;
            other = self.members(row).find(|one| one.column == column)?;
        }
        if link == Link::Assigned {
            let is_written = |one: &&Term| one.clause != Clause::Tables;
            let mut terms = self.members(self.groups.get(own.group)?).filter(is_written);
            let table = terms
                .find_map(|one| self.relation(one))
                .map(|(name, _)| name);
            let column = self.name_or_string(other.last - usize::from(other.inner.is_some()))?;
            path.columns.push((table, Target::Named(column)));
            return None;
        }
        path.columns.extend(self.column(other));
        path.faces_column = !path.columns.is_empty();
        if self.text(other.first) == "("
            || self.is_word(other.first, &["coalesce", "ifnull", "min", "max"])
        {
            let inner = self.members(self.groups.get(other.inner?)?).take(FEW);
            let values = inner.filter(|one| matches!(one.clause, Clause::List | Clause::Select));
            path.columns
                .extend(values.filter_map(|one| self.column(one)));
        }
        path.faces_number = self.is_number(other);
        None
    }

    /// Returns the operands of a comparison by an operator or BETWEEN, of which `own` is one.
    fn sides(&self, own: &Term, other: &Term, path: &Path) -> Option<Vec<Side>> {
        let subject = if path.is_subject { own } else { other };
        if self.is_word(own.joint, &["in", "when"])
            || subject.partners.len() > 2 - usize::from(path.row.is_some())
        {
            return None;
        }
        let partners = subject.partners.iter().map(|one| self.terms.get(*one));
        let side = |term: Option<&Term>| {
            let mut term = term.filter(|term| !self.is_chained(term))?;
            // In `a < b = c`, it is not `b` that is compared with `c`.
            (subject.joint > subject.first).then_some(())?;
            let is_opposite = path.is_subject != (term.first == subject.first);
            if let Some((column, _)) = path.row {
                let row = self.groups.get(term.inner?)?;
                let mut all = self.members(row).filter(|one| one.column == column);
                term = all
                    .next()
                    .filter(|one| one.clause == Clause::List && row.width > 1)?;
                all.next().is_none().then_some(())?;
            }
            let last = self.end_of_operand(term)?;
            Some(Side {
                bytes: self.bytes(term.first, last)?,
                is_opposite_text: is_opposite && self.may_be_text(term),
            })
        };
        std::iter::once(Some(subject))
            .chain(partners)
            .map(side)
            .collect()
    }

    /// Reports whether a term stands between two operators, whose precedence decides what is compared.
    pub(super) fn is_chained(&self, term: &Term) -> bool {
        let before = term.first.wrapping_sub(1);
        let binds_first = matches!(self.text(before), "<" | "<=" | ">" | ">=")
            && (self.text(term.last + 1) == "=" || self.is_word(term.last + 1, &["is"]));
        match term.joint < term.first {
            true => {
                !term.partners.is_empty() && !binds_first
                    || term.joint != before && !self.is_word(term.joint, &["is"])
            }
            false => self.is_word(before, &["like", "glob", "regexp", "escape"]),
        }
    }

    /// Returns the last token of a term, before its alias. Returns `None` if it has another word, such as OVER.
    pub(super) fn end_of_operand(&self, term: &Term) -> Option<usize> {
        use TokenKind::{Close, Dot, Open, Operator};
        if term.last - term.first > MOST {
            return None;
        }
        let is_own = |at: &usize| self.term_at(*at).is_some_and(|one| one.first == term.first);
        let is_apart = |at: &usize| {
            !matches!(self.kind(*at), Some(Close | Dot | Open | Operator))
                && !matches!(self.kind(at - 1), Some(Dot | Operator))
                && ![*at, at - 1]
                    .iter()
                    .any(|at| self.is_word(*at, &["collate"]))
        };
        match (term.first + 1..=term.last).filter(is_own).find(is_apart) {
            None => Some(term.last),
            Some(at) => (at == term.last && term.clause == Clause::Select).then_some(at - 1),
        }
    }

    /// Reports whether a term may be a stored text, and has no function that could have an effect.
    fn may_be_text(&self, term: &Term) -> bool {
        const PURE: &[&str] = &[
            "cast",
            "json_extract",
            "lower",
            "upper",
            "trim",
            "ltrim",
            "rtrim",
            "substr",
            "replace",
        ];
        let is_repeatable = |at: usize| {
            self.text(at + 1) != "("
                || self.name(at).is_none()
                || self.is_word(at, PASSING)
                || self.is_word(at, PURE)
        };
        !self.is_number(term)
            && self.kind(term.first) != Some(TokenKind::Number)
            && !self.is_word(term.first, &["null", "true", "false"])
            && (term.first..=term.last).all(is_repeatable)
    }

    fn is_number(&self, term: &Term) -> bool {
        // A plus before a text leaves it one.
        let computes = !term.arithmetic.is_empty() && self.text(term.first) != "+";
        let rounds = term.inner.is_some() && self.is_word(term.first, &["abs", "round"]);
        !term.has_other_operator && (computes || rounds)
    }

    /// Returns the bytes of a term that has only columns, values, arithmetic and sums.
    fn plain_arithmetic(&self, term: &Term) -> Option<Range<usize>> {
        let last = self
            .end_of_operand(term)
            .filter(|_| !term.has_other_operator)?;
        let is_plain = |at: usize| match self.name(at) {
            Some(_) if self.text(at + 1) == "(" => {
                self.is_word(at, &["sum", "count", "abs", "coalesce", "ifnull"])
            }
            _ => self.term_at(at).is_some() || self.text(at) == ",",
        };
        self.bytes(term.first, last)
            .filter(|_| (term.first..=last).all(is_plain))
    }

    /// Returns the table of the innermost query around a term, if that has just one.
    fn only_table<'t>(&'t self, mut term: &'t Term) -> Option<String> {
        for _ in 0..MOST {
            let group = self.groups.get(term.group)?;
            let names = || {
                self.members(group)
                    .filter_map(|one| Some(self.relation(one)?.0))
            };
            match &**group.tables.get_or_init(|| names().take(2).collect()) {
                [] if term.group > 0 => term = self.term_at(group.open)?,
                [only] => return Some(only.clone()),
                _ => break,
            }
        }
        None
    }

    /// Notes if the type of an expression decides whether SQLite divides integers.
    fn find_division(&self, mut first: usize, mut last: usize, path: &mut Path) -> Option<()> {
        let is_sign = |at: usize| matches!(self.text(at), "+" | "-");
        let is_unary =
            |at: &usize| is_sign(*at) && self.kind(at.wrapping_sub(1)) == Some(TokenKind::Operator);
        for _ in 0..MOST {
            let term = self.term_at(first)?;
            if term.arithmetic.divides {
                let is_own =
                    |at: &usize| self.term_at(*at).is_some_and(|one| one.first == term.first);
                let before = (term.first..first).rev().find(|at| !is_unary(at));
                let after = (last + 1..=term.last).take(4 * MOST).filter(is_own);
                let factors = after.take_while(|at| !is_sign(*at) || is_unary(at));
                if before
                    .into_iter()
                    .chain(factors)
                    .any(|at| self.text(at) == "/")
                {
                    (path.is_in_division, path.quotient) = (true, self.plain_arithmetic(term));
                }
            }
            let group = self.groups.get(term.group)?;
            let name = group.open.wrapping_sub(1);
            let is_call = !group.is_case && self.name(name).is_some();
            if term.link.is_some()
                || term.group == 0
                || !matches!(term.clause, Clause::List | Clause::Select)
                || is_call && !self.is_word(name, PASSING) && !self.is_word(name, &["abs", "sum"])
            {
                return None;
            }
            (first, last) = (group.open - usize::from(is_call), group.close);
        }
        None
    }
}
