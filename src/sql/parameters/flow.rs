//! What a statement does with each of its placeholders.

use std::ops::Range;
use std::sync::Arc;

use crate::sql::dialect::Dialect;
use crate::sql::marks::{each_terms, with_numbered_marks};
use crate::sql::parameter::Numbering;
use crate::sql::parameters::path::{Fate, Path, Wrapping};
use crate::sql::parameters::terms::{Clause, FEW, MOST, Term, Terms};
use crate::sql::parameters::unnamed::Unnamed;
use crate::sql::parameters::uses::Uses;
use crate::sql::token::TokenKind;
use crate::sql::words::each_statement;

/// How much the type of a parameter may matter on PostgreSQL, from the least to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Usage {
    /// It is cast, or is the whole value for a column.
    Converted,
    /// It is one side of a comparison.
    Compared,
    /// It is computed with, or returned.
    Computed,
}

/// `x = ?`, `x <> ?` or `? = column`.
#[derive(Debug)]
pub(crate) struct Equality {
    /// The bytes of the operator and the placeholder and, if that comes first, of the column.
    pub(crate) whole: Range<usize>,
    /// The bytes of the column that follows the placeholder; else empty.
    pub(crate) column: Range<usize>,
    pub(crate) is_negated: bool,
}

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
    pub(crate) is_cast: bool,
    pub(crate) usage: Usage,
    pub(crate) equality: Option<Equality>,
    /// The result column of SQLite whose name has the placeholder.
    pub(crate) unnamed: Option<Unnamed>,
}

impl Flow {
    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        std::iter::once(&self.path).chain(&*self.later)
    }

    /// Reports whether no other parameter shares its column of a query, and thereby its `later`.
    pub(crate) fn is_only_source(&self) -> bool {
        Arc::strong_count(&self.later) == 1
    }

    /// Reports whether it is `x IN (?)`, `x IN ((?))`, `x IN (VALUES (?))` or `x IN (SELECT ?)`.
    pub(crate) fn is_member(&self) -> bool {
        self.path.list.is_some() && self.path.wrapping <= Wrapping::Query
    }
}

/// Returns the flow of each placeholder, in the order of the text. Returns none for several statements, and for a number that the
/// server does not allow.
pub(crate) fn flows(sql: &str, dialect: Dialect) -> Vec<Flow> {
    flows_in(&terms_of(sql, dialect), dialect)
}

/// Like [`flows`], for a statement or a block of Picodata. The bytes are those of the text with numbers for its `?`.
pub(crate) fn picodata_flows(sql: &str) -> Vec<Flow> {
    let mut found = Vec::new();
    each_terms(&with_numbered_marks(sql), |terms| {
        found.extend(flows_in(terms, Dialect::Postgres));
    });
    found
}

fn flows_in(terms: &Terms<'_>, dialect: Dialect) -> Vec<Flow> {
    let (mut numbering, mut uses) = (Numbering::new(dialect), Uses::default());
    let mut found = Vec::new();
    let unnamed = match dialect {
        Dialect::Sqlite => terms.unnamed_columns(),
        _ => Vec::new(),
    };
    for (at, token) in terms.tokens.iter().enumerate() {
        if token.kind != TokenKind::Parameter {
            continue;
        }
        let Ok(number) = numbering.native(*token, terms.sql) else {
            return Vec::new();
        };
        let mut path = Path::default();
        let query = terms.follow(at, at, &mut path);
        let later = query.map(|query| uses.of(terms, query, &path, FEW));
        let is_cast = terms.cast_of(at).is_some();
        let column = unnamed.get(unnamed.partition_point(|one| one.bytes.end <= token.start));
        found.push(Flow {
            index: (number as usize).saturating_sub(1),
            place: token.start..token.end,
            later: later.unwrap_or_default(),
            is_cast,
            usage: if is_cast {
                Usage::Converted
            } else {
                terms.usage(&path)
            },
            equality: terms.equality(at, &path),
            unnamed: column.filter(|one| one.bytes.start <= token.start).cloned(),
            path,
        });
    }
    found
}

fn terms_of(sql: &str, dialect: Dialect) -> Terms<'_> {
    let mut all = each_statement(sql, dialect);
    let only = all.next().filter(|_| all.next().is_none());
    Terms::of(sql, &only.map(|one| one.tokens).unwrap_or_default())
}

/// Returns the tables that a statement of SQLite reads or writes, each with its alias, in lower case.
pub(crate) fn relations(sql: &str) -> Vec<(String, Option<String>)> {
    let terms = terms_of(sql, Dialect::Sqlite);
    let all = terms.terms.iter().filter_map(|term| terms.relation(term));
    // A name of a WITH hides a table.
    let defines = |term: &&Term| {
        terms.is_word(term.last + 1, &["as"])
            && term.clause == Clause::Tables
            && (terms.text(term.last + 2) == "("
                || terms.is_word(term.last + 2, &["not", "materialized"]))
    };
    let defined = terms.terms.iter().filter(defines).take(MOST);
    let defined: Vec<_> = defined.filter_map(|term| terms.name(term.first)).collect();
    all.filter(|(name, _)| !defined.contains(name))
        .map(|(name, at)| (name, terms.alias(at)))
        .take(MOST)
        .collect()
}

/// Returns the name or the alias by which the assignments of an UPDATE refer to its table.
pub(crate) fn updated_table(sql: &str) -> Option<String> {
    let terms = terms_of(sql, Dialect::Sqlite);
    let set = (1..terms.tokens.len()).find(|at| terms.is_word(*at, &["set"]))?;
    let has_index = (0..set).any(|at| terms.is_word(at, &["indexed"]));
    terms.name(set - 1).filter(|_| !has_index)
}

impl Terms<'_> {
    /// Returns the first token of the type in `?::type` or `CAST(? AS type)`.
    pub(super) fn cast_of(&self, at: usize) -> Option<usize> {
        let is_call = self.is_word(at.wrapping_sub(2), &["cast"]) && self.is_word(at + 1, &["as"]);
        (is_call || self.text(at + 1) == "::").then_some(at + 2)
    }

    fn usage(&self, path: &Path) -> Usage {
        // Another parameter or a string has no type to give.
        let has_type = |at| !matches!(self.kind(at), Some(TokenKind::Parameter | TokenKind::Text));
        let gives_type = |joint: usize| match self.kind(joint) {
            Some(TokenKind::Operator) => has_type(joint - 1) || has_type(joint + 1),
            _ => !path.is_subject && self.is_word(joint, &["between", "and"]),
        };
        match path.fate {
            _ if path.wrapping > Wrapping::Parentheses => Usage::Computed,
            Fate::Stored => Usage::Converted,
            _ if path.list.is_some() => Usage::Compared,
            _ if path.wrapping == Wrapping::None && path.joint.is_some_and(gives_type) => {
                Usage::Compared
            }
            _ => Usage::Computed,
        }
    }

    fn equality(&self, at: usize, path: &Path) -> Option<Equality> {
        let (own, joint) = (self.term_at(at)?, path.joint?);
        let is_bare = matches!(path.fate, Fate::Compared(_)) && path.wrapping == Wrapping::None;
        let is_negated = matches!(self.text(joint), "<>" | "!=");
        if !is_bare || !is_negated && !matches!(self.text(joint), "=" | "==") {
            return None;
        }
        let other = self.terms.get(own.link?.1)?;
        let right = if path.is_subject { other } else { own };
        let last = self.end_of_operand(right)?;
        if right.first != joint + 1 || self.kind(last + 1) == Some(TokenKind::Operator) {
            return None;
        }
        let is_name = |at| self.text(at) == "." || self.name(at).is_some();
        let (whole, column) = match path.is_subject {
            false => (self.bytes(joint, at)?, 0..0),
            true if self.is_chained(own) || !(right.first..=last).all(is_name) => return None,
            true => (self.bytes(at, last)?, self.bytes(right.first, last)?),
        };
        Some(Equality {
            whole,
            column,
            is_negated,
        })
    }
}
