//! Refuses a value that its column would change or misjudge: a decimal number that it would round (`digits`), and a time that it would
//! compare with the local times of older rows (`offsets`).
//!
//! This holds with `rewrite=off` too. A statement without such a value pays one look at each parameter.

mod digits;
pub(super) mod in_utc;
pub(super) mod known;
mod offsets;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::fit::in_utc::is_local;
use crate::dqlite::session::fit::known::{Meeting, Use};
use crate::dqlite::session::fit::offsets::{check_day, check_list, is_local_list};
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::statements::Statement;
use crate::dqlite::session::tables::{Column, FOREIGN_KEYS};
use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::sql::{self, Fate, Target};
use crate::value::ValueRef;
use crate::value::params::{BatchItem, Params, ParamsRef, at, by_position};

/// The most texts that a session remembers.
const MOST_TEXTS: usize = 1024;

impl DqliteSession {
    /// Reports whether any of the values may have to be refused.
    #[inline]
    pub(super) fn may_misfit(&self, params: ParamsRef<'_>) -> bool {
        params.any(|value| self.is_doubtful(value))
    }

    #[inline]
    fn is_doubtful(&self, value: &ValueRef<'_>) -> bool {
        match value {
            ValueRef::Decimal(text) => digits::may_be_rounded(text),
            _ if self.has_sqlite_values() => false,
            ValueRef::Text(text) => digits::is_long_number(text),
            ValueRef::Json(text) if digits::is_long_number(text) => true,
            other => is_local(other) || is_local_list(other),
        }
    }

    /// Fails if a value does not fit a column that it meets. `sql` has SQLite's placeholders.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`](crate::ErrorKind::Conversion), which names the parameter, the column and the cure.
    #[inline]
    pub(super) fn check_fit(
        &mut self,
        sql: &str,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        // A statement that was sent ahead has passed.
        if !self.may_misfit(params) || self.ahead.has_submitted() {
            return Ok(());
        }
        if self.has_old_schema() {
            self.read_schema(call)?;
        }
        let writes = self.kind_of(sql)?.needs_lock();
        let checked = self.find_misfit(sql, params, writes, call);
        self.forget_provisional();
        checked?.map_or(Ok(()), Err)
    }

    /// Like [`check_fit`](Self::check_fit), for the statements of a batch.
    pub(super) fn check_fit_of(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.check_usable()?;
        let writes = (items.iter()).any(|item| self.kind_of(&item.sql).is_ok_and(Kind::needs_lock));
        let checked = items.iter().enumerate().try_for_each(|(index, item)| {
            let found = item
                .params
                .with_values(|params| match self.may_misfit(params) {
                    true => self.find_misfit(&item.sql, params, writes, call),
                    false => Ok(None),
                });
            found?.map_or(Ok(()), |error| Err(error.with_item(index)))
        });
        self.forget_provisional();
        checked
    }

    /// Reports whether [`check_fit`](Self::check_fit) would succeed without a question to the server.
    #[inline]
    pub(super) fn is_known_to_fit(&self, sql: &str, params: ParamsRef<'_>) -> bool {
        if !self.may_misfit(params) {
            return true;
        }
        let known = &self.tables.fit;
        let (Some(all), Some(values)) = (known.meetings.get(sql), self.in_order(sql, params))
        else {
            return false;
        };
        let fits = |(one, value): (&Meeting, _)| match is_local(value) {
            true => known.is_in_utc(&one.place) && check_day(value, one).is_ok(),
            false => digits::check(value, one).is_ok(),
        };
        check_list(sql, &values).is_ok() && self.doubtful(all, &values).all(fits)
    }

    /// Returns `None` if the names are wrong, which the statement reports itself.
    fn in_order<'v>(&self, sql: &str, params: ParamsRef<'v>) -> Option<Vec<ValueRef<'v>>> {
        match params {
            ParamsRef::Positional(values) => Some(values.to_vec()),
            ParamsRef::Named(named) => {
                by_position(named, self.texts.get(sql).parameters().ok()?).ok()
            }
        }
    }

    fn doubtful<'a, 'v>(
        &self,
        all: &'a [Meeting],
        values: &'a [ValueRef<'v>],
    ) -> impl Iterator<Item = (&'a Meeting, &'a ValueRef<'v>)> {
        let with_value = |one: &'a Meeting| Some((one, values.get(one.parameter)?));
        (all.iter().filter_map(with_value)).filter(|(_, value)| self.is_doubtful(value))
    }

    /// Returns the refusal of a statement, in a call that `writes` or not.
    #[inline(never)]
    fn find_misfit(
        &mut self,
        sql: &str,
        params: ParamsRef<'_>,
        writes: bool,
        call: &Call<'_>,
    ) -> Result<Option<Error>> {
        let Some(values) = self.in_order(sql, params) else {
            return Ok(None);
        };
        if !self.has_sqlite_values()
            && let Err(error) = check_list(sql, &values)
        {
            return Ok(Some(error));
        }
        if self.first_misfit(sql, &values, writes, call)?.is_none() {
            return Ok(None);
        }
        // Another session may have changed the table since its types were read.
        self.tables.clear();
        self.first_misfit(sql, &values, writes, call)
    }

    fn first_misfit(
        &mut self,
        sql: &str,
        values: &[ValueRef<'_>],
        writes: bool,
        call: &Call<'_>,
    ) -> Result<Option<Error>> {
        let all = self.meetings_of(sql, writes, call)?;
        for (one, value) in Vec::from_iter(self.doubtful(&all, values)) {
            let found = match is_local(value) {
                true => (self.find_local_times(&one.place, writes, call)?)
                    .or_else(|| check_day(value, one).err()),
                false => digits::check(value, one).err(),
            };
            if let Some(error) = found {
                return Ok(Some(at(one.parameter, error)));
            }
        }
        Ok(None)
    }

    fn forget_provisional(&mut self) {
        let known = &mut self.tables.fit;
        for sql in known.provisional.drain(..) {
            known.meetings.remove(&sql);
        }
    }

    fn meetings_of(&mut self, sql: &str, writes: bool, call: &Call<'_>) -> Result<Arc<[Meeting]>> {
        if let Some(known) = self.tables.fit.meetings.get(sql) {
            return Ok(Arc::clone(known));
        }
        let (relations, mut tables) = (sql::relations(sql), Vec::new());
        for table in BTreeSet::from_iter(relations.iter().map(|(name, _)| name)) {
            self.lock_before_reading(writes, call)?;
            tables.push((table, self.read_columns(table, call)?));
        }
        let (scanned, mut found) = (self.texts.get(sql), Vec::new());
        let words = |text: &str| {
            let words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
            BTreeSet::from_iter(words.map(str::to_ascii_lowercase))
        };
        let written = words(sql);
        let is_name_of = |name: &String, table: &String| {
            let mut own = relations.iter().filter(|one| one.0 == *table);
            name == table || own.any(|one| one.1.as_ref() == Some(name))
        };
        for flow in scanned.flows() {
            let meet = |table: &String, column: &Column, usage| Meeting {
                parameter: flow.index,
                place: (table.clone(), column.name.clone()),
                declared: column.declared.clone(),
                usage,
            };
            for path in flow.paths() {
                let usage = match path.fate {
                    Fate::Stored if path.arithmetic.is_empty() => Use::Stored,
                    Fate::Stored => Use::Computed,
                    Fate::Compared(_) | Fate::Listed => Use::Compared,
                    _ => continue,
                };
                let before = found.len();
                for (qualifier, target) in &path.columns {
                    let qualifier = (qualifier.as_ref())
                        .filter(|name| tables.iter().any(|(table, _)| is_name_of(name, table)));
                    let meant = (tables.iter())
                        .filter(|(table, _)| qualifier.is_none_or(|name| is_name_of(name, table)));
                    found.extend(meant.filter_map(|(table, all)| {
                        Some(meet(table, Column::find(all, target)?, usage))
                    }));
                }
                if found.len() == before && usage == Use::Compared {
                    // Its other side is an expression, or a query has renamed it. That may be any column which the text names.
                    for (table, all) in &tables {
                        let named = (all.iter()).filter(|one| words(&one.name).is_subset(&written));
                        found.extend(named.map(|one| meet(table, one, usage)));
                    }
                }
            }
        }
        for (table, _) in &tables {
            let parents = self.parents_of(table, &found, call)?;
            found.extend(parents);
        }
        let known = &mut self.tables.fit;
        if known.meetings.len() >= MOST_TEXTS {
            known.meetings.clear();
        }
        if tables.iter().any(|(_, columns)| columns.is_empty()) {
            known.provisional.push(sql.to_owned());
        }
        let found = Arc::from(found);
        known.meetings.insert(sql.to_owned(), Arc::clone(&found));
        Ok(found)
    }

    /// Returns the columns that foreign keys compare with what is stored in a table.
    fn parents_of(
        &mut self,
        table: &str,
        all: &[Meeting],
        call: &Call<'_>,
    ) -> Result<Vec<Meeting>> {
        let stored = (all.iter()).filter(|one| one.usage == Use::Stored && one.place.0 == table);
        if stored.clone().next().is_none() {
            return Ok(Vec::new());
        }
        let statement = Statement::plain(FOREIGN_KEYS, Kind::QUERY);
        let keys: Vec<(i64, String, String, String)> =
            self.ask_about(table, statement, &[ValueRef::Text(table)], call)?;
        let parents = keys.iter().flat_map(|(_, parent, from, to)| {
            let children = stored.clone().filter(move |one| one.place.1 == *from);
            children.map(move |one| Meeting {
                parameter: one.parameter,
                place: (parent.clone(), to.clone()),
                declared: String::new(),
                usage: Use::Compared,
            })
        });
        Ok(parents.collect())
    }

    /// Returns all columns of a table, or none if it does not exist.
    fn read_columns(&mut self, table: &str, call: &Call<'_>) -> Result<Vec<Column>> {
        // Another client may have added a column.
        self.tables.columns.remove(table);
        self.find_columns(table, &[&Target::At(0)], call)?;
        Ok(self.tables.columns.get(table).cloned().unwrap_or_default())
    }
}
