//! Cuts a statement into terms: the expressions between its commas, keywords and comparisons. `follow` takes a
//! value through them.

use std::cell::OnceCell;
use std::ops::Range;

use crate::sql::token::{Token, TokenKind};

/// The most wrappers, neighbours and uses of a name that are looked at, which keeps the time linear.
pub(super) const MOST: usize = 64;
/// The most subqueries through which a column is followed, and the most columns that a value is compared with.
pub(super) const FEW: usize = 4;

const COMPARISONS: [&str; 8] = ["=", "==", "<>", "!=", "<", "<=", ">", ">="];

/// The keywords that end a term, in order.
#[rustfmt::skip]
const KEYWORDS: &[&str] = &[
    "and", "as", "asc", "between", "by", "cross", "desc", "distinct", "do", "else", "escape", "except", "fetch", "for", "from",
    "full", "glob", "group", "having", "ilike", "in", "inner", "insert", "intersect", "into", "is", "isnull", "join", "lateral",
    "left", "like", "limit", "materialized", "natural", "not", "notnull", "nulls", "offset", "on", "or", "order", "recursive",
    "regexp", "returning", "right", "select", "set", "then", "union", "update", "using", "values", "when", "where", "window",
    "with",
];

/// How a term is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal,
    /// `x >= term` or `x < term`: equal values count as greater ones.
    Start,
    /// `x <= term` or `x > term`: equal values count as smaller ones.
    End,
    /// In both directions, as by ORDER BY.
    Sorted,
}

/// What joins a term with another one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Link {
    Compared(Comparison),
    /// It is the list or the query after IN.
    List,
    /// It is the value of an assignment.
    Assigned,
    /// It is the column of an assignment.
    Target,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Clause {
    /// Before any keyword: arguments, a row, or one expression.
    #[default]
    List,
    Select,
    Values,
    /// FROM, USING or WITH.
    Tables,
    Set,
    By,
    Other,
}

/// The operators in an expression, except those in parentheses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Operators {
    pub(crate) adds: bool,
    pub(crate) subtracts: bool,
    pub(crate) multiplies: bool,
    pub(crate) divides: bool,
}

impl Operators {
    pub(crate) fn is_empty(self) -> bool {
        self == Operators::default()
    }
}

/// An expression. Tokens, terms and groups are referred to by their indexes.
#[derive(Default)]
pub(super) struct Term {
    pub(super) first: usize,
    pub(super) last: usize,
    pub(super) group: usize,
    pub(super) clause: Clause,
    /// The number of commas before it in its clause.
    pub(super) column: usize,
    /// Whether its clause has the rows of an INSERT.
    pub(super) is_inserted: bool,
    /// Whether its clause is a WHERE or an ON.
    pub(super) is_filter: bool,
    pub(super) arithmetic: Operators,
    pub(super) has_other_operator: bool,
    pub(super) link: Option<(Link, usize)>,
    /// The token that makes that link.
    pub(super) joint: usize,
    /// The later terms that are linked to it.
    pub(super) partners: Vec<usize>,
    /// The last group in it.
    pub(super) inner: Option<usize>,
}

/// What stands in parentheses, in brackets, or between CASE and END. The first group is the statement.
#[derive(Default)]
pub(super) struct Group {
    pub(super) open: usize,
    pub(super) close: usize,
    pub(super) is_case: bool,
    /// Whether a THEN or ELSE has a string.
    pub(super) yields_text: bool,
    /// Whether a DISTINCT, a UNION or the like keeps its columns from taking the types of those that they are inserted into.
    pub(super) has_own_types: bool,
    /// The number of its elements or, for a SELECT, of its columns.
    pub(super) width: usize,
    pub(super) terms: Vec<usize>,
    /// The first tables that it names, once they are asked for.
    pub(super) tables: OnceCell<Vec<String>>,
}

pub(in crate::sql) struct Terms<'a> {
    pub(super) sql: &'a str,
    /// An operator of several bytes is one token.
    pub(super) tokens: Vec<Token>,
    pub(super) terms: Vec<Term>,
    pub(super) groups: Vec<Group>,
    /// The term of each token. The ends of a group belong to the term around it.
    owners: Vec<Option<usize>>,
}

/// The state of the scan within one group.
#[derive(Default)]
struct Level {
    group: usize,
    clause: Clause,
    column: usize,
    inserts: bool,
    filters: bool,
    /// Whether the next `=` assigns.
    assigns: bool,
    open: Option<usize>,
    last: Option<usize>,
    /// The link of the next term, that of the earlier term in return, and that term.
    pending: Option<(Link, Link, usize)>,
    /// The last token that has ended a term.
    joint: usize,
    /// The term before a BETWEEN whose AND has not come yet.
    between: Option<usize>,
    /// The term between CASE and its first WHEN.
    subject: Option<usize>,
}

impl Level {
    /// Ends the open term at a keyword, a comma or a comparison.
    fn delimit(&mut self, at: usize, word: &str, follows_distinct: bool, is_case: bool) {
        use Comparison::{End, Equal, Sorted, Start};
        self.open = None;
        if matches!(word, "not" | "distinct" | "all") || word == "from" && follows_distinct {
            return;
        }
        self.joint = at;
        let last = self.last.take();
        let compare = |next, earlier, term: Option<usize>| {
            term.map(|term| (Link::Compared(next), Link::Compared(earlier), term))
        };
        self.pending = match word {
            "=" if self.assigns => last.map(|term| (Link::Assigned, Link::Target, term)),
            "=" | "==" | "<>" | "!=" | "is" => compare(Equal, Equal, last),
            ">=" | "<" => compare(Start, End, last),
            "<=" | ">" => compare(End, Start, last),
            "in" => last.map(|term| (Link::List, Link::Compared(Equal), term)),
            "between" => {
                self.between = last;
                compare(Start, Sorted, last)
            }
            "and" => compare(End, Sorted, self.between.take()),
            "when" => compare(Equal, Equal, self.subject),
            _ => None,
        };
        self.assigns = word == "set" || word == "," && self.clause == Clause::Set;
        self.column += usize::from(word == ",");
        self.inserts = matches!(word, "insert" | "into") || self.inserts && word != "returning";
        self.clause = match word {
            "select" | "returning" => Clause::Select,
            "values" => Clause::Values,
            "from" | "join" | "using" | "with" => Clause::Tables,
            "set" => Clause::Set,
            "by" => Clause::By,
            "on" if follows_distinct => return,
            "where" | "on" | "having" | "limit" | "offset" | "insert" | "into" | "update" => {
                Clause::Other
            }
            "when" if !is_case => Clause::Other,
            _ => return,
        };
        (self.column, self.filters) = (0, matches!(word, "where" | "on"));
    }
}

impl<'a> Terms<'a> {
    /// Takes the tokens of one statement. If a group is not closed, there are no terms.
    pub(in crate::sql) fn of(sql: &'a str, tokens: &[Token]) -> Self {
        let mut all = Terms {
            sql,
            tokens: with_whole_operators(sql, tokens),
            terms: Vec::new(),
            groups: vec![Group::default()],
            owners: Vec::new(),
        };
        if all.scan().is_none() {
            all.terms.clear();
        }
        all
    }

    /// Reports whether the place of a word shows that it is a name, although it may be a keyword elsewhere.
    fn stands_as_name(&self, at: usize) -> bool {
        let (before, after) = (self.text(at.wrapping_sub(1)), self.text(at + 1));
        let follows = |words| self.is_word(at.wrapping_sub(1), words);
        let is_operand = COMPARISONS.contains(&after)
            || COMPARISONS.contains(&before)
            || self.is_word(at + 1, &["in", "between", "is"])
            || self.is_word(at + 1, &["not"]) && self.is_word(at + 2, &["in", "between"]);
        [before, after].contains(&".")
            || matches!(before, "(" | ",") && matches!(after, ")" | ",")
            || is_operand && !self.is_word(at, &["not", "case", "end", "isnull", "notnull"])
            || follows(&["into"])
            || follows(&["update"]) && self.is_word(at + 1, &["set"])
            || follows(&["as"]) && self.is_word(at, &["case"])
            || after == "(" && self.is_word(at, &["left", "right"])
    }

    fn scan(&mut self) -> Option<()> {
        let (mut level, mut outer) = (Level::default(), Vec::new());
        for at in 0..self.tokens.len() {
            let (kind, before) = (self.kind(at)?, at.wrapping_sub(1));
            let word = match kind {
                TokenKind::Word if !self.stands_as_name(at) => self.text(at).to_ascii_lowercase(),
                TokenKind::Operator | TokenKind::Comma => self.text(at).to_owned(),
                _ => String::new(),
            };
            // LET and OPTION are Picodata's.
            let is_let = word == "let"
                && (at == 0 || self.is_word(before, &["begin", "then"]) && outer.is_empty());
            let has_own_types = matches!(&*word, "union" | "intersect" | "except")
                || word == "distinct" && self.is_word(before, &["select"]);
            let group = self.groups.get_mut(level.group)?;
            group.has_own_types |= has_own_types;
            let is_case = group.is_case;
            if KEYWORDS.binary_search(&&*word).is_ok()
                || COMPARISONS.contains(&&*word)
                || word == ","
                || is_let
                || word == "option" && self.text(at + 1) == "(" && level.open.is_some()
                || word == "all" && self.is_word(before, &["select", "union"])
            {
                let word = if is_let { "set" } else { &word };
                level.delimit(at, word, self.is_word(before, &["distinct"]), is_case);
                self.owners.push(None);
                continue;
            }
            if kind == TokenKind::Text && self.is_word(before, &["then", "else"]) {
                self.groups.get_mut(level.group)?.yields_text = true;
            }
            let ends_case = is_case
                && word == "end"
                && self.kind(before) != Some(TokenKind::Operator)
                && !self.is_word(
                    before,
                    &[
                        "case", "when", "then", "else", "and", "or", "not", "between", "is",
                    ],
                );
            if ends_case || matches!(kind, TokenKind::Close | TokenKind::CloseBracket) {
                self.tokens.get_mut(at)?.kind = TokenKind::Close;
                self.groups.get_mut(level.group)?.close = at;
                level = outer.pop()?;
            }
            let index = level.open.or_else(|| self.begin_term(at, &mut level))?;
            self.owners.push(Some(index));
            let term = self.terms.get_mut(index)?;
            term.last = at;
            match &*word {
                "+" => term.arithmetic.adds = true,
                "-" => term.arithmetic.subtracts = true,
                "*" | "%" => term.arithmetic.multiplies = true,
                "/" => term.arithmetic.divides = true,
                "::" => {}
                _ => term.has_other_operator |= kind == TokenKind::Operator,
            }
            if matches!(kind, TokenKind::Open | TokenKind::OpenBracket) || word == "case" {
                outer.push(std::mem::take(&mut level));
                level.group = self.groups.len();
                term.inner = Some(level.group);
                self.groups.push(Group {
                    open: at,
                    is_case: word == "case",
                    ..Group::default()
                });
            }
        }
        outer.is_empty().then_some(())
    }

    fn begin_term(&mut self, at: usize, level: &mut Level) -> Option<usize> {
        let (index, pending) = (self.terms.len(), level.pending.take());
        if let Some((_, link, earlier)) = pending {
            let earlier = self.terms.get_mut(earlier)?;
            earlier.partners.push(index);
            // In `SET a = b < c`, it is not `b` that is assigned.
            if matches!(earlier.link, None | Some((Link::Assigned, _))) {
                (earlier.link, earlier.joint) = (Some((link, index)), level.joint);
            }
        }
        self.terms.push(Term {
            first: at,
            group: level.group,
            clause: level.clause,
            column: level.column,
            is_inserted: level.inserts,
            is_filter: level.filters,
            joint: level.joint,
            link: pending.map(|(link, _, earlier)| (link, earlier)),
            ..Term::default()
        });
        let group = self.groups.get_mut(level.group)?;
        group.terms.push(index);
        if matches!(level.clause, Clause::List | Clause::Select) {
            group.width = level.column + 1;
        }
        if group.is_case && at == group.open + 1 {
            level.subject = Some(index);
        }
        (level.open, level.last) = (Some(index), Some(index));
        Some(index)
    }

    pub(super) fn kind(&self, at: usize) -> Option<TokenKind> {
        self.tokens.get(at).map(|token| token.kind)
    }

    pub(super) fn text(&self, at: usize) -> &'a str {
        self.tokens.get(at).map_or("", |token| token.text(self.sql))
    }

    pub(super) fn is_word(&self, at: usize, words: &[&str]) -> bool {
        let token = self.tokens.get(at);
        token.is_some_and(|token| words.iter().any(|word| token.is_word(self.sql, word)))
    }

    pub(super) fn term_at(&self, at: usize) -> Option<&Term> {
        self.terms.get((*self.owners.get(at)?)?)
    }

    /// Returns the term around a token that stands in a clause, and not in parentheses. `leaves_case` also goes out of a CASE.
    pub(super) fn outermost(&self, at: usize, leaves_case: bool) -> Option<&Term> {
        let mut term = self.term_at(at)?;
        for _ in 0..MOST {
            let group = self.groups.get(term.group)?;
            if term.clause != Clause::List || term.group == 0 {
                return Some(term);
            }
            term = self
                .term_at(group.open)
                .filter(|_| leaves_case || !group.is_case)?;
        }
        None
    }

    /// Returns the last token of the group that a token opens.
    pub(super) fn close_of(&self, open: usize) -> Option<usize> {
        let groups = self.groups.get(1..)?;
        let index = groups.binary_search_by_key(&open, |one| one.open).ok()?;
        Some(groups.get(index)?.close).filter(|close| *close > open)
    }

    /// Returns some tokens, with only the first one of each group among them.
    pub(super) fn level(&self, tokens: Range<usize>) -> impl Iterator<Item = usize> {
        let next = |at: &usize| Some(self.close_of(*at).unwrap_or(*at) + 1);
        std::iter::successors(Some(tokens.start), next).take_while(move |at| *at < tokens.end)
    }

    /// Returns the name at a token, in lower case and without quotes.
    pub(super) fn name(&self, at: usize) -> Option<String> {
        let is_name = self.kind(at)? != TokenKind::Text && !self.is_word(at, &["null"]);
        self.name_or_string(at).filter(|_| is_name)
    }

    /// Like [`name`](Self::name), for a place where SQLite takes a string for one.
    pub(super) fn name_or_string(&self, at: usize) -> Option<String> {
        let text = self
            .term_at(at)
            .map(|_| self.text(at).to_ascii_lowercase())?;
        match self.kind(at)? {
            TokenKind::Word => Some(text),
            TokenKind::QuotedName | TokenKind::Text => {
                let (inner, quote) = text
                    .get(1..)?
                    .split_at_checked(text.len().checked_sub(2)?)?;
                Some(inner.replace(&quote.repeat(2), quote))
            }
            _ => None,
        }
    }
}

fn with_whole_operators(sql: &str, tokens: &[Token]) -> Vec<Token> {
    let mut all = Vec::<Token>::with_capacity(tokens.len());
    for token in tokens {
        let goes_on = token.kind == TokenKind::Operator && !matches!(token.text(sql), "+" | "-");
        match all.last_mut() {
            Some(last) if goes_on && last.kind == token.kind && last.end == token.start => {
                last.end = token.end;
            }
            _ => all.push(*token),
        }
    }
    all
}
