//! Which of SQLite's writes do the same in a transaction that they share with others as in one of their own.
//!
//! | what does not | because |
//! | --- | --- |
//! | a deferred foreign key | it is checked at the commit, when another write may have satisfied it |
//! | a virtual table | full-text search writes at the savepoint behind the write, and SQLite then counts those changes |
//! | `changes()` and the like | they would tell of the write before it |
//! | RECURSIVE | it may never end |
//! | anything but an INSERT of values, unless the server can stop it | it may take long |
//!
//! What a write leaves when it fails is not decided here: its group rolls that back (`dqlite/session/together`).
//!
//! A write reaches other tables by triggers, views and foreign keys, in both directions. So whatever holds for a table
//! holds for all that are connected with it, by a name in a definition.

use std::collections::HashMap;

use crate::sql::dialect::Dialect;
use crate::sql::token::{TokenKind, Tokens};

/// What a statement reads of all that its connection has done or seen.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum History {
    #[default]
    Unread,
    /// `PRAGMA data_version`, which only means something beside its earlier value.
    Version,
    /// `total_changes()`.
    Total,
}

/// What the words of a definition or of a statement show.
#[derive(Debug, Clone, Copy, Default)]
struct Traits {
    never_shares: bool,
    has_fail: bool,
    /// Inserting a row may run other statements.
    has_actions: bool,
    history: History,
}

impl Traits {
    fn add(&mut self, other: Traits) {
        self.never_shares |= other.never_shares;
        self.has_fail |= other.has_fail;
        self.has_actions |= other.has_actions;
        self.history = self.history.max(other.history);
    }
}

/// The tables and views of a database, by their names in lower case.
#[derive(Debug, Default)]
pub(crate) struct Tables(HashMap<String, Traits>);

/// What a write shows by itself, and each of its tokens that may be the name of a table.
#[derive(Debug)]
pub(crate) struct Names {
    traits: Traits,
    names: Vec<Box<str>>,
}

impl Names {
    pub(super) fn of(sql: &str) -> Self {
        let mut names = Vec::new();
        let traits = scan(sql, |name| names.push(name.into()));
        names.sort_unstable();
        names.dedup();
        Names { traits, names }
    }
}

impl Tables {
    /// Reads definitions, each with the name of the table that it belongs to.
    pub(crate) fn new(definitions: &[(String, String)]) -> Self {
        let mut numbers = HashMap::new();
        for (table, _) in definitions {
            let next = numbers.len();
            numbers.entry(table.to_ascii_lowercase()).or_insert(next);
        }
        // A forest in which connected tables have the same root.
        let mut parents: Vec<usize> = (0..numbers.len()).collect();
        let mut found = Vec::with_capacity(definitions.len());
        for (table, sql) in definitions {
            let own = numbers[&table.to_ascii_lowercase()];
            let traits = scan(sql, |name| {
                if let Some(other) = numbers.get(name) {
                    let other = root(&mut parents, *other);
                    parents[other] = root(&mut parents, own);
                }
            });
            found.push((own, traits));
        }
        let mut all = vec![Traits::default(); parents.len()];
        for (own, traits) in found {
            all[root(&mut parents, own)].add(traits);
        }
        let tables = numbers.into_iter();
        Tables(
            tables
                .map(|(name, number)| (name, all[root(&mut parents, number)]))
                .collect(),
        )
    }

    /// Reports whether a write can share a transaction.
    pub(crate) fn let_share(&self, write: &Names) -> bool {
        !self.traits(write).never_shares
    }

    /// Reports whether a write only inserts the values in its text, so that its size limits its time.
    pub(crate) fn is_short(&self, write: &Names) -> bool {
        let searches = |name: &str| matches!(name, "select" | "update" | "delete" | "in");
        !write.names.iter().any(|name| searches(name)) && !self.traits(write).has_actions
    }

    pub(crate) fn history_read(&self, text: &Names) -> History {
        self.traits(text).history
    }

    /// Reports whether a write may resolve a conflict by FAIL, which keeps its earlier rows.
    pub(crate) fn may_keep_rows(&self, write: &Names) -> bool {
        self.traits(write).has_fail
    }

    fn traits(&self, write: &Names) -> Traits {
        let mut traits = write.traits;
        for known in write.names.iter().filter_map(|name| self.0.get(&**name)) {
            traits.add(*known);
        }
        traits
    }
}

fn root(parents: &mut [usize], mut number: usize) -> usize {
    while parents[number] != number {
        parents[number] = parents[parents[number]];
        number = parents[number];
    }
    number
}

/// Returns the traits of a text, and calls `take` with each token that may be the name of a table, in lower case. SQLite
/// takes a string for a name too.
fn scan(sql: &str, mut take: impl FnMut(&str)) -> Traits {
    let (mut traits, mut name, mut before) = (Traits::default(), String::new(), String::new());
    for token in Tokens::new(sql, Dialect::Sqlite) {
        std::mem::swap(&mut name, &mut before);
        let text = token.text(sql);
        name.clear();
        let inner = text
            .get(1..text.len().saturating_sub(1))
            .unwrap_or_default();
        match text.get(..1) {
            Some("[") => name.push_str(inner),
            Some(quote @ ("\"" | "'" | "`")) => name = inner.replace(&quote.repeat(2), quote),
            _ => name.push_str(text),
        }
        name.make_ascii_lowercase();
        take(&name);
        let mut history = History::Unread;
        match (token.kind, name.as_str()) {
            (TokenKind::Word, "deferred" | "recursive") => traits.never_shares = true,
            (TokenKind::Word, "table") => traits.never_shares |= before == "virtual",
            (TokenKind::Word, "fail") => traits.has_fail = true,
            (TokenKind::Word, "trigger" | "replace") => traits.has_actions = true,
            (_, "data_version") if before == "pragma" || before == "." => {
                history = History::Version
            }
            (_, "pragma_data_version") => history = History::Version,
            (TokenKind::Open, _) => {
                if before == "total_changes" {
                    history = History::Total;
                }
                let counts = ["changes", "total_changes", "last_insert_rowid"];
                traits.never_shares |= counts.contains(&before.as_str());
            }
            _ => {}
        }
        traits.history = traits.history.max(history);
    }
    traits
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::Scanned;

    fn let_share(tables: &Tables, sql: &str) -> bool {
        let scanned = Scanned::new(sql, Dialect::Sqlite);
        (scanned.names_in_write()).is_some_and(|write| tables.let_share(write))
    }

    fn tables() -> Tables {
        let definitions = [
            ("plain", "CREATE TABLE plain (a UNIQUE, changes)"),
            ("top", "CREATE TABLE top (id INTEGER PRIMARY KEY)"),
            (
                "Pa\"rent",
                "CREATE TABLE \"Pa\"\"rent\" (id REFERENCES top ON DELETE CASCADE)",
            ),
            (
                "child",
                "CREATE TABLE child (p REFERENCES [pa\"rent] DEFERRABLE INITIALLY DEFERRED)",
            ),
            ("log", "CREATE TABLE log (a NOT NULL ON CONFLICT FAIL)"),
            ("logged", "CREATE TABLE logged (a)"),
            (
                "logged",
                "CREATE TRIGGER t AFTER INSERT ON logged BEGIN INSERT INTO log VALUES (new.a); END",
            ),
            ("words", "CREATE VIRTUAL TABLE words USING fts5(a)"),
        ];
        Tables::new(&definitions.map(|(table, sql)| (table.to_owned(), sql.to_owned())))
    }

    #[test]
    fn a_write_shares_unless_it_or_a_connected_table_forbids_it() {
        let tables = tables();
        for text in [
            "INSERT INTO plain VALUES (?, ?), (?, ?)",
            "UPDATE plain SET changes = changes + 1",
            "INSERT OR FAIL INTO plain SELECT * FROM plain",
            "INSERT OR IGNORE INTO plain VALUES (1, 2)",
            "INSERT INTO plain VALUES (1, 2) ON CONFLICT DO NOTHING",
            "INSERT OR ROLLBACK INTO logged VALUES (1), (2)",
        ] {
            assert!(let_share(&tables, text), "{text}");
        }
        for text in [
            "SELECT 1",
            "INSERT INTO plain VALUES (1, 2); DELETE FROM plain",
            "DELETE FROM plain RETURNING a",
            "INSERT INTO plain VALUES (last_insert_rowid(), 2)",
            "UPDATE words SET a = ?",
            "INSERT INTO 'Child' VALUES (1)",
            "DELETE FROM main.`TOP`",
        ] {
            assert!(!let_share(&tables, text), "{text}");
        }
        assert!(tables.may_keep_rows(&Names::of("INSERT INTO logged VALUES (NULL)")));
        assert!(tables.may_keep_rows(&Names::of("UPDATE OR FAIL plain SET a = 1")));
        assert!(!tables.may_keep_rows(&Names::of("UPDATE plain SET a = 'fail'")));
    }

    #[test]
    fn only_an_insert_of_values_that_runs_nothing_else_is_short() {
        for (text, is_short) in [
            (
                "INSERT INTO plain VALUES (?, ?), (?, ?) ON CONFLICT DO NOTHING",
                true,
            ),
            (
                "INSERT INTO plain VALUES ((SELECT max(a) FROM plain), 1)",
                false,
            ),
            (
                "INSERT INTO plain VALUES (1, 1) ON CONFLICT DO UPDATE SET a = 2",
                false,
            ),
            ("REPLACE INTO plain VALUES (1, 1)", false),
            ("INSERT INTO logged VALUES (1)", false),
            ("DELETE FROM plain", false),
        ] {
            assert_eq!(tables().is_short(&Names::of(text)), is_short, "{text}");
        }
    }

    #[test]
    fn the_history_that_a_text_reads_follows_from_it_and_from_the_schema() {
        let view = "CREATE VIEW so_far AS SELECT total_changes()";
        let tables = Tables::new(&[("so_far".to_owned(), view.to_owned())]);
        for (text, read) in [
            ("SELECT total_changes, data_version FROM t", History::Unread),
            ("SELECT 1; SELECT \"Total_Changes\" ( )", History::Total),
            ("SELECT * FROM so_far", History::Total),
            ("PRAGMA main.data_version", History::Version),
        ] {
            assert_eq!(tables.history_read(&Names::of(text)), read, "{text}");
        }
    }

    #[test]
    fn a_clause_reaches_every_table_of_a_chain_in_any_order() {
        let mut random = fastrand::Rng::with_seed(30);
        for _ in 0..200 {
            let length = random.usize(1..12);
            let with_clause = random.usize(..length);
            let mut definitions: Vec<_> = (0..length)
                .map(|n| {
                    let clause = if n == with_clause { "DEFERRED" } else { "" };
                    let sql = format!("CREATE TABLE t{n} (a REFERENCES t{} {clause})", n + 1);
                    (format!("t{n}"), sql)
                })
                .collect();
            definitions.push(("apart".into(), "CREATE TABLE apart (a)".into()));
            random.shuffle(&mut definitions);
            let tables = Tables::new(&definitions);
            assert!((0..length).all(|n| !let_share(&tables, &format!("DELETE FROM t{n}"))));
            assert!(let_share(&tables, "DELETE FROM apart"));
        }
    }
}
