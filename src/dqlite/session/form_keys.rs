//! What the lookup of a time needs of a unique key besides the values that its statement gives.

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::form_lookup::{Lookup, Narrowing};
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::statements::Statement;
use crate::error::Result;
use crate::net::call::Call;
use crate::sql;
use crate::value::ValueRef;

/// The definition of a key, if that is a partial index.
const PARTIAL: &str = "SELECT sql FROM pragma_index_list(?1) JOIN sqlite_master USING (name) WHERE partial AND 1 << seq = ?2";

impl DqliteSession {
    /// Returns the condition without which the index of a lookup's key does not serve it.
    pub(super) fn condition_of(
        &mut self,
        lookup: &Lookup,
        call: &Call<'_>,
    ) -> Result<Option<String>> {
        if lookup.key == 0 {
            return Ok(None);
        }
        let values = [ValueRef::Text(&lookup.table), ValueRef::Int(lookup.key)];
        let rows: Vec<(String,)> = self.ask_about(
            &lookup.table,
            Statement::plain(PARTIAL, Kind::QUERY),
            &values,
            call,
        )?;
        Ok(rows
            .first()
            .and_then(|(sql,)| sql::index_condition(sql))
            .map(str::to_owned))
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
        let mut found = lookup.clone();
        found.narrowed_by.extend(kept.map(|one| Narrowing {
            column: one.name.clone(),
            values: vec![value],
            is_time: false,
            through: Some(column.to_owned()),
        }));
        (found.width() > lookup.width()).then_some(found)
    }
}
