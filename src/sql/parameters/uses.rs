//! Follows a column of a subquery to the places that name it.

use std::collections::HashMap;
use std::sync::Arc;

use crate::sql::parameters::path::{Fate, Path, Slot};
use crate::sql::parameters::terms::{Clause, Link, MOST, Terms};

impl Terms<'_> {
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

/// Finds the uses of the columns of queries.
#[derive(Default)]
pub(super) struct Uses {
    /// The first tokens with each name, and with `*`.
    tokens: HashMap<String, Vec<usize>>,
    known: HashMap<(usize, usize), Arc<[Path]>>,
}

impl Uses {
    /// Returns the paths from the column of `query` in which `source` ends.
    pub(super) fn of(
        &mut self,
        terms: &Terms<'_>,
        query: usize,
        source: &Path,
        depth: usize,
    ) -> Arc<[Path]> {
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
