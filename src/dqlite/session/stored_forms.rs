//! UUIDs and times that would miss their row or duplicate its key, because they are stored in another form. They are refused.
//!
//! rusqlite and sqlx store a UUID as 16 bytes, Django as 32 digits, and this driver as a text with hyphens. Neither the declared type
//! nor other rows tell which form a value has, so each one is looked up. A lookup reads a whole table only if its statement does.
//!
//! A time is checked where `operands` cannot give it all of its forms: as a new key, and in some tests for equality.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::form_lookup::{Lookup, has_forms, scanned_table};
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::operands::edits::{Edits, Layer};
use crate::dqlite::session::operands::times::Time;
use crate::dqlite::session::statements::Statement;
use crate::dqlite::session::tables::Key;
use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::sql::{self, Comparison, Dialect, Facts, Fate, Keyword, Target, Wrapping};
use crate::value::params::{ParamsRef, at};
use crate::value::time::{from_unix, parse_timestamp};
use crate::value::{Value, ValueRef};

/// The most texts that a session remembers.
const MOST_TEXTS: usize = 1024;
/// The most other columns that narrow a lookup.
const MOST_NARROWING: usize = 4;
/// The numbers of values in a query. With few of them, few texts are prepared. A server before 1.15 takes 255 parameters.
const FEW: usize = 32;
const MANY: usize = 256;

/// A statement whose values have to be looked up.
pub(super) struct Unchecked<'a> {
    /// Its place in a batch.
    pub(super) item: Option<usize>,
    sql: &'a str,
    key: u64,
    values: Vec<Value>,
}

/// Returns the hash of a text and of the places of its UUIDs and times.
fn key(sql: &str, values: &[ValueRef<'_>]) -> u64 {
    let mut hasher = DefaultHasher::new();
    sql.hash(&mut hasher);
    for (index, value) in values.iter().enumerate().filter(|(_, one)| has_forms(one)) {
        (index, std::mem::discriminant(value)).hash(&mut hasher);
    }
    hasher.finish()
}

/// The parameters that meet a column of a table in the same way.
struct Meeting<'a> {
    qualifier: &'a Option<String>,
    target: &'a Target,
    is_inserted: bool,
    /// Those that are equal to the column as they are.
    bare: Vec<usize>,
    uuids: Vec<usize>,
    times: Vec<usize>,
}

impl DqliteSession {
    /// Returns `None` if a statement needs no question to the server.
    #[inline]
    pub(super) fn unchecked<'a>(
        &self,
        sql: &'a str,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
    ) -> Option<Unchecked<'a>> {
        if !params.any(has_forms) || statement.kind.facts.is_own {
            return None;
        }
        let found = statement.bind(params, |values| {
            let key = key(sql, values);
            let is_needed = self
                .tables
                .lookups
                .get(&key)
                .is_none_or(|all| !all.is_empty());
            let values = || values.iter().map(ValueRef::to_owned).collect();
            Ok(is_needed.then(|| Unchecked {
                item: None,
                sql,
                key,
                values: values(),
            }))
        });
        // Sending the values reports what is wrong with them.
        found.ok()?
    }

    /// Looks up the values of a call that `writes` or not. A stored form that is among all its `params` is one that the program
    /// knows, as when it converts a column.
    ///
    /// Returns other texts for the statements with a time that has the program's form, and is stored in the driver's.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`](crate::ErrorKind::Conversion), which names the parameter, the column and what to pass.
    #[inline(never)]
    pub(super) fn check_forms(
        &mut self,
        all: &[Unchecked<'_>],
        params: &dyn Fn() -> Vec<Value>,
        writes: bool,
        call: &Call<'_>,
    ) -> Result<Vec<(usize, String)>> {
        let mut alike = BTreeMap::<_, Vec<_>>::new();
        for one in all {
            alike.entry(one.key).or_default().push(one);
        }
        let (mut known, mut in_own_form) = (None, BTreeMap::new());
        for statements in alike.values() {
            let Some(first) = statements.first() else {
                continue;
            };
            for lookup in self.lookups_of(first, writes, call)?.iter() {
                self.lock_before_reading(writes, call)?;
                for (one, index, stored) in self.other_forms(lookup, statements, call)? {
                    let time = one
                        .values
                        .get(index)
                        .and_then(|value| Time::of(&value.as_ref()));
                    let known: &HashSet<_> = known.get_or_insert_with(|| {
                        params().iter().map(|one| format!("{one:?}")).collect()
                    });
                    if known.contains(&format!("{stored:?}")) {
                        continue;
                    } else if time.is_some_and(|time| stored == Value::Text(time.own())) {
                        in_own_form
                            .entry(one.item)
                            .or_insert((one, BTreeSet::new()))
                            .1
                            .insert(index);
                    } else if lookup.refuses {
                        // The column may be no key by now.
                        self.tables.clear();
                        return Err(one
                            .item
                            .into_iter()
                            .fold(at(index, lookup.refusal()), Error::with_item));
                    }
                }
            }
        }
        let rewrite = |(one, indexes): (&Unchecked<'_>, BTreeSet<usize>)| {
            let scanned = self.texts.get(one.sql);
            let mut edits = Edits::new(one.sql, scanned.flows());
            for flow in scanned
                .flows()
                .iter()
                .filter(|flow| indexes.contains(&flow.index))
            {
                let (open, close) = Time::of(&one.values.get(flow.index)?.as_ref())?.to_own_form();
                edits.wrap(&flow.place, Layer::Value, open, close);
            }
            Some((one.item.unwrap_or(0), edits.apply()?))
        };
        Ok(in_own_form.into_values().filter_map(rewrite).collect())
    }

    /// Reading would fix the snapshot of a deferred transaction, whose first write could then not wait for the lock.
    fn lock_before_reading(&mut self, writes: bool, call: &Call<'_>) -> Result<()> {
        match writes && self.transaction.is_blank() {
            true => self.take_lock(call),
            false => Ok(()),
        }
    }

    /// Returns each statement and parameter whose value a column has in another form, with that form.
    fn other_forms<'a, 's>(
        &mut self,
        lookup: &Lookup,
        statements: &[&'a Unchecked<'s>],
        call: &Call<'_>,
    ) -> Result<Vec<(&'a Unchecked<'s>, usize, Value)>> {
        let each = |one: &&'a Unchecked<'s>| {
            std::iter::repeat(*one).zip(lookup.parameters.iter().copied().enumerate())
        };
        let (sought, mut found): (Vec<_>, _) =
            (statements.iter().flat_map(each).collect(), Vec::new());
        let most = match self.abilities.since_1_15() {
            Some(true) if lookup.scans => MANY * FEW,
            Some(true) => MANY,
            _ => FEW,
        };
        for part in sought.chunks(most) {
            let count = [1, FEW, MANY]
                .into_iter()
                .find(|count| *count >= part.len())
                .unwrap_or(part.len());
            let rows = part
                .iter()
                .flat_map(|(one, (position, _))| lookup.row(*position, &one.values));
            let owned: Vec<_> = rows.collect();
            let mut values: Vec<_> = owned.iter().map(Value::as_ref).collect();
            values.resize(count * lookup.width(), ValueRef::Null);
            let rows: Vec<(usize, Value)> =
                self.ask_often(&lookup.table, &lookup.sql(count), &values, call)?;
            found.extend(rows.into_iter().filter_map(|(position, stored)| {
                let (one, (_, index)) = *part.get(position)?;
                let is_same =
                    Time::of(&one.values.get(index)?.as_ref()).is_none_or(|given| match &stored {
                        Value::Text(text) => parse_timestamp(text) == Some(given.time),
                        Value::Int(seconds) => from_unix(*seconds) == Some(given.time),
                        _ => false,
                    });
                is_same.then_some((one, index, stored))
            }));
        }
        Ok(found)
    }

    fn lookups_of(
        &mut self,
        one: &Unchecked<'_>,
        writes: bool,
        call: &Call<'_>,
    ) -> Result<Arc<[Lookup]>> {
        if let Some(known) = self.tables.lookups.get(&one.key) {
            return Ok(Arc::clone(known));
        }
        let scanned = self.texts.get(one.sql);
        let inserts = matches!(
            self.texts.facts_of(one.sql).verb,
            Keyword::Insert | Keyword::Replace
        );
        let (meetings, mut found) = (meetings(scanned.flows(), &one.values, inserts), Vec::new());
        if meetings
            .iter()
            .any(|one| one.uuids.len() + one.times.len() > 0)
        {
            self.lock_before_reading(writes, call)?;
            let tables = sql::relations(one.sql);
            let names_of = |table: &'_ str| -> Vec<&String> {
                let same = tables.iter().filter(|(name, _)| name == table);
                same.flat_map(|(name, alias)| alias.iter().chain([name]))
                    .collect()
            };
            let is_known = |name: &&String| {
                tables
                    .iter()
                    .any(|one| one.0 == **name || one.1.as_ref() == Some(name))
            };
            for table in tables.iter().map(|(name, _)| name).collect::<BTreeSet<_>>() {
                let names = names_of(table);
                let is_meant = |one: &&Meeting<'_>| {
                    one.qualifier
                        .as_ref()
                        .filter(is_known)
                        .is_none_or(|name| names.contains(&name))
                };
                let meant: Vec<_> = meetings.iter().filter(is_meant).collect();
                for (alone, narrowed) in self.lookups_in(table, &meant, &one.values, call)? {
                    found.extend(self.affordable(alone, narrowed, one, &names, call)?);
                }
            }
        }
        if self.tables.lookups.len() >= MOST_TEXTS {
            self.tables.lookups.clear();
        }
        Ok(Arc::clone(
            self.tables.lookups.entry(one.key).or_insert(found.into()),
        ))
    }

    /// Returns the lookups in a table: each by itself if that means the same, and narrowed by other columns.
    fn lookups_in(
        &mut self,
        table: &str,
        meetings: &[&Meeting<'_>],
        values: &[Value],
        call: &Call<'_>,
    ) -> Result<Vec<(Option<Lookup>, Lookup)>> {
        let targets: Vec<_> = meetings.iter().map(|one| one.target).collect();
        let columns = meetings
            .iter()
            .zip(self.find_columns(table, &targets, call)?);
        let columns = columns.filter_map(|(one, column)| Some((one, column?)));
        let columns: Vec<_> = columns
            .filter(|(one, column)| !one.is_inserted || column.key != Key::No)
            .collect();
        let mut found = Vec::new();
        for (one, column) in &columns {
            for (parameters, is_uuid) in [(&one.uuids, true), (&one.times, false)] {
                let refuses = !one.is_inserted || column.key == Key::Whole;
                let has_chosen_form =
                    |index: &usize| matches!(values.get(*index), Some(Value::Typed(..)));
                if !parameters
                    .iter()
                    .any(|index| refuses || has_chosen_form(index))
                {
                    continue;
                }
                let others = columns.iter().filter(|(other, its)| {
                    other.is_inserted == one.is_inserted
                        && its.name != column.name
                        && !(one.is_inserted && its.key == Key::Whole)
                        && (other.bare.len() == 1
                            || one.is_inserted && other.bare.len() == parameters.len())
                });
                let alone = Lookup {
                    table: table.to_owned(),
                    column: column.name.clone(),
                    is_uuid,
                    refuses,
                    parameters: parameters.clone(),
                    narrowed_by: Vec::new(),
                    is_narrowed_by_key: others
                        .clone()
                        .take(MOST_NARROWING)
                        .any(|(_, its)| its.key == Key::Whole),
                    scans: false,
                };
                let others = others.map(|(other, its)| (its.name.clone(), other.bare.clone()));
                let narrowed = Lookup {
                    narrowed_by: others.take(MOST_NARROWING).collect(),
                    ..alone.clone()
                };
                found.push((refuses.then_some(alone), narrowed));
            }
        }
        Ok(found)
    }

    /// Returns the lookup that an index serves, or one that scans if the statement scans the table too, under one of its `names`.
    fn affordable(
        &mut self,
        alone: Option<Lookup>,
        narrowed: Lookup,
        statement: &Unchecked<'_>,
        names: &[&String],
        call: &Call<'_>,
    ) -> Result<Option<Lookup>> {
        let mut scanned = Vec::new();
        for lookup in alone.iter().chain([&narrowed]) {
            let steps = self.plan_of(&lookup.table, &lookup.sql(1), lookup.width(), call)?;
            if steps
                .iter()
                .all(|step| scanned_table(step).is_none() && !lookup.is_broad(step))
            {
                return Ok(Some(lookup.clone()));
            }
            scanned.extend(steps.iter().filter_map(|step| scanned_table(step)));
        }
        let steps = self.plan_of(&narrowed.table, statement.sql, statement.values.len(), call)?;
        let mut own = steps.iter().filter_map(|step| scanned_table(step));
        let scans = own.any(|name| scanned.contains(&name) || names.contains(&&name));
        Ok(alone.filter(|_| scans).map(|one| Lookup { scans, ..one }))
    }

    fn plan_of(
        &mut self,
        table: &str,
        sql: &str,
        parameters: usize,
        call: &Call<'_>,
    ) -> Result<Vec<String>> {
        let sql = format!("EXPLAIN QUERY PLAN {sql}");
        let kind = Kind::of(&sql, Facts::of(&sql, Dialect::Sqlite))?;
        let steps: Vec<(i64, i64, i64, String)> = self.ask_about(
            table,
            Statement::plain(sql, kind),
            &vec![ValueRef::Null; parameters],
            call,
        )?;
        Ok(steps.into_iter().map(|(.., step)| step).collect())
    }
}

/// Returns the columns that parameters are compared with or, if the statement `inserts`, written to.
fn meetings<'a>(flows: &'a [sql::Flow], values: &[Value], inserts: bool) -> Vec<Meeting<'a>> {
    // The statement may derive the stored form from these.
    let converted = flows.iter().filter(|flow| flow.path.fate == Fate::Other);
    let converted: HashSet<_> = converted.map(|flow| flow.index).collect();
    let mut all = HashMap::new();
    for (flow, path) in flows
        .iter()
        .flat_map(|flow| std::iter::repeat(flow).zip(flow.paths()))
    {
        let is_inserted = path.fate == Fate::Stored;
        let Some(value) = values.get(flow.index).filter(|_| inserts || !is_inserted) else {
            continue;
        };
        let is_equal = is_inserted || path.fate == Fate::Compared(Comparison::Equal);
        for (qualifier, target) in &path.columns {
            let count = all.len();
            let (_, one) = all
                .entry((qualifier, target, is_inserted))
                .or_insert_with(|| {
                    let (bare, uuids, times) = Default::default();
                    (
                        count,
                        Meeting {
                            qualifier,
                            target,
                            is_inserted,
                            bare,
                            uuids,
                            times,
                        },
                    )
                });
            if is_equal && path.wrapping <= Wrapping::Parentheses {
                one.bare.push(flow.index);
            }
            match value {
                Value::Uuid(_) if !is_inserted && converted.contains(&flow.index) => {}
                Value::Uuid(_) => one.uuids.push(flow.index),
                time if is_equal && has_forms(&time.as_ref()) => one.times.push(flow.index),
                _ => {}
            }
        }
    }
    let ordered: BTreeMap<_, _> = all.into_values().collect();
    ordered.into_values().collect()
}
