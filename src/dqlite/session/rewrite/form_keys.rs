//! What the lookup of a time needs of a unique key besides the values that its statement gives.

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::rewrite::form_lookup::{Lookup, Narrowing};
use crate::dqlite::session::statements::Statement;
use crate::error::Result;
use crate::net::call::Call;
use crate::sql;
use crate::value::ValueRef;

/// The definition of a key if that is a partial index, and the number of expressions in it.
const KEY: &str = "SELECT (SELECT sql FROM sqlite_master WHERE list.partial AND type = 'index' AND name = list.name), \
                   (SELECT count(*) - count(name) FROM pragma_index_info(list.name)) \
                   FROM pragma_index_list(?1) AS list WHERE 1 << seq = ?2";

impl DqliteSession {
    /// Gives a lookup the condition of its key's index. Reports whether that key has an expression, which no lookup matches.
    pub(super) fn describe_key(&mut self, lookup: &mut Lookup, call: &Call<'_>) -> Result<bool> {
        if lookup.key == 0 {
            return Ok(false);
        }
        let values = [ValueRef::Text(&lookup.table), ValueRef::Int(lookup.key)];
        let mut rows: Vec<(Option<String>, i64)> = self.ask_about(
            &lookup.table,
            Statement::plain(KEY, Kind::QUERY),
            &values,
            call,
        )?;
        let (definition, expressions) = rows.pop().unwrap_or_default();
        lookup.condition = definition
            .as_deref()
            .and_then(sql::index_condition)
            .map(str::to_owned);
        lookup.has_ties |= expressions > 0;
        Ok(expressions > 0)
    }

    /// Returns the lookup of an UPDATE that takes the rest of its key from the rows in which `column` has this `value`.
    pub(super) fn with_kept_columns(
        &self,
        lookup: &Lookup,
        column: &str,
        value: usize,
    ) -> Option<Lookup> {
        let is_given = |name: &String| {
            *name == lookup.column || lookup.narrowed_by.iter().any(|one| one.column == *name)
        };
        let all = self.tables.columns.get(&lookup.table)?.iter();
        let kept = all.filter(|one| one.keys & lookup.key != 0 && !is_given(&one.name));
        let mut found = Lookup {
            has_ties: false,
            ..lookup.clone()
        };
        found.narrowed_by.extend(kept.map(|one| Narrowing {
            column: one.name.clone(),
            values: vec![value],
            is_time: false,
            through: Some(column.to_owned()),
        }));
        (found.width() > lookup.width()).then_some(found)
    }
}
