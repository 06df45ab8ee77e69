//! Which lookups the UUIDs and times of a statement need. A lookup reads a whole table only if its statement does.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::rewrite::form_lookup::{Lookup, Narrowing, Role, scanned_table};
use crate::dqlite::session::rewrite::operands::as_other_side;
use crate::dqlite::session::rewrite::operands::edits::Edits;
use crate::dqlite::session::rewrite::operands::times::Time;
use crate::dqlite::session::statements::Statement;
use crate::dqlite::session::tables::{Column, FOREIGN_KEYS, Key};
use crate::error::Result;
use crate::net::call::Call;
use crate::sql::{self, Comparison, Dialect, Facts, Fate, Keyword, Target, Wrapping};
use crate::value::{Value, ValueRef};

/// The most other columns that narrow a lookup.
const MOST_NARROWING: usize = 4;

/// The parameters that meet a column of a table in the same way.
struct Meeting<'a> {
    qualifier: &'a Option<String>,
    target: &'a Target,
    role: Role,
    /// Those that are equal to the column as they are.
    bare: Vec<usize>,
    /// As [`Lookup::parameters`].
    uuids: Vec<(usize, usize)>,
    times: Vec<(usize, usize)>,
}

type Met<'a> = (&'a Meeting<'a>, Column);

/// What is known of a statement.
struct Given<'a> {
    sql: &'a str,
    values: &'a [Value],
    literals: Arc<[Value]>,
    inserts: bool,
    /// As [`Lookup::updated`].
    updated: Option<String>,
}

impl DqliteSession {
    /// Returns the lookups of a statement, in a call that `writes` or not.
    pub(super) fn plan_lookups(
        &mut self,
        sql: &str,
        values: &[Value],
        writes: bool,
        call: &Call<'_>,
    ) -> Result<Vec<Lookup>> {
        let scanned = self.texts.get(sql);
        let verb = self.texts.facts_of(sql).verb;
        let inserts = matches!(verb, Keyword::Insert | Keyword::Replace);
        let (mut all, mut found) = (meetings(scanned.flows(), values, inserts), Vec::new());
        if all.iter().all(|one| one.uuids.len() + one.times.len() == 0) {
            return Ok(found);
        }
        // The rest of a key may be literals.
        let (general, literals) = match all.iter().any(|one| !one.times.is_empty()) {
            true => sql::literals_as_parameters(sql, scanned.flows(), values.len()),
            false => Default::default(),
        };
        let literal = |text: &str| match text
            .strip_prefix('\'')
            .and_then(|rest| rest.strip_suffix('\''))
        {
            Some(quoted) => Value::Text(quoted.replace("''", "'")),
            None => text.parse().map_or(Value::Null, Value::Int),
        };
        let given = Given {
            sql,
            values,
            literals: literals.into_iter().map(literal).collect(),
            inserts,
            updated: (verb == Keyword::Update)
                .then(|| sql::updated_table(sql))
                .flatten(),
        };
        let general = sql::flows(&general, Dialect::Sqlite);
        for more in meetings(&general, &[], inserts) {
            let is_same = |one: &&mut Meeting<'_>| {
                (one.qualifier, one.target, one.role) == (more.qualifier, more.target, more.role)
            };
            match all.iter_mut().find(is_same) {
                Some(one) if one.role == Role::Stored => one.bare = more.bare,
                Some(_) => {}
                None => all.push(more),
            }
        }
        self.lock_before_reading(writes, call)?;
        let tables = sql::relations(sql);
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

            let meant: Vec<_> = all.iter().filter(is_meant).collect();
            let targets: Vec<_> = meant.iter().map(|one| one.target).collect();
            let columns = meant
                .into_iter()
                .zip(self.find_columns(table, &targets, call)?);
            let columns: Vec<_> = columns
                .filter_map(|(one, column)| Some((one, column?)))
                .collect();
            // A foreign key comes first, since no other form than its parent's can be stored.
            let mut met = self.parents(table, &columns, call)?;
            met.push((table.clone(), columns));
            let last = met.len() - 1;
            for (at, (name, columns)) in met.iter().enumerate() {
                let known = self.tables.columns.get(name).map_or(&[][..], Vec::as_slice);
                let finds_rows = |(one, _): &&Met<'_>| {
                    !inserts && one.role == Role::Equal && one.bare.len() == 1
                };
                let finder = columns
                    .iter()
                    .filter(finds_rows)
                    .min_by_key(|(_, its)| its.key != Key::Whole);
                for (alone, mut narrowed) in lookups_in(name, at < last, known, columns, &given) {
                    if narrowed.is_parent && narrowed.is_uuid {
                        continue;
                    }
                    let has_expression = self.describe_key(&mut narrowed, call)?;
                    let whole = finder.filter(|_| !has_expression).and_then(|(one, its)| {
                        self.with_kept_columns(&narrowed, &its.name, *one.bare.first()?)
                    });
                    if let Some(whole) = whole
                        && let Some(whole) = self.affordable(None, whole, &given, &names, call)?
                    {
                        found.push(whole);
                    } else if narrowed.decides() {
                        found.extend(self.affordable(alone, narrowed, &given, &names, call)?);
                    }
                }
            }
        }
        Ok(found)
    }

    /// Returns the parent table of each foreign key in which a time is stored, with its columns in place of those of `table`.
    fn parents<'m>(
        &mut self,
        table: &str,
        columns: &[Met<'m>],
        call: &Call<'_>,
    ) -> Result<Vec<(String, Vec<Met<'m>>)>> {
        let has_time = |(one, _): &Met<'_>| one.role == Role::Stored && !one.times.is_empty();
        if !columns.iter().any(has_time) {
            return Ok(Vec::new());
        }
        let statement = Statement::plain(FOREIGN_KEYS, Kind::QUERY);
        let rows: Vec<(i64, String, String, String)> =
            self.ask_about(table, statement, &[ValueRef::Text(table)], call)?;
        let mut found = BTreeMap::new();
        for (id, parent, from, to) in rows {
            for (one, _) in columns
                .iter()
                .filter(|(one, its)| one.role == Role::Stored && its.name == from)
            {
                let its = self.find_columns(&parent, &[&Target::Named(to.clone())], call)?;
                let (_, all) = found.entry(id).or_insert((parent.clone(), Vec::new()));
                all.extend(its.into_iter().flatten().map(|its| (*one, its)));
            }
        }
        Ok(found
            .into_values()
            .filter(|(_, all)| all.iter().any(has_time))
            .collect())
    }

    /// Returns the lookup that an index serves, or one that reads no more than the statement does of the table with these `names`.
    fn affordable(
        &mut self,
        alone: Option<Lookup>,
        narrowed: Lookup,
        statement: &Given<'_>,
        names: &[&String],
        call: &Call<'_>,
    ) -> Result<Option<Lookup>> {
        let (mut scanned, mut costly) = (Vec::new(), Vec::new());
        for lookup in alone.iter().chain([&narrowed]) {
            costly = self.plan_of(&lookup.table, &lookup.sql(1), lookup.width(), call)?;
            costly.retain(|step| scanned_table(step).is_some() || lookup.is_broad(step));
            if costly.is_empty() {
                return Ok(Some(lookup.clone()));
            }
            scanned.extend(costly.iter().filter_map(|step| scanned_table(step)));
        }
        let steps = self.plan_of(&narrowed.table, statement.sql, statement.values.len(), call)?;
        let is_shared = |step: &String| {
            let search = step
                .split_once(" INDEX ")
                .filter(|_| scanned_table(step).is_none());
            search.is_some_and(|(_, index)| steps.iter().any(|own| own.ends_with(index)))
        };
        // The statement may stop early, as for a LIMIT, and a lookup would not.
        let scanned_text = self.texts.get(statement.sql);
        let edits = Edits::new(statement.sql, scanned_text.flows());
        let can_test = |(index, flow): &(usize, usize)| {
            let flow = &scanned_text.flows()[*flow];
            let time = Time::of(&statement.values[*index].as_ref());
            // A name that moves ahead would take another argument.
            let is_later = |other: &usize| (*index + 1..statement.values.len()).contains(other);
            let mut others = narrowed.narrowed_by.iter().flat_map(|one| &one.values);
            let has_names =
                || (scanned_text.flows().iter()).any(|one| !edits.name(one).starts_with('?'));
            flow.path.row.is_some()
                && !(others.any(is_later) && has_names())
                && time.is_some_and(|time| as_other_side(&time, flow, &edits, "").is_some())
        };
        let is_inline = narrowed.role == Role::Ordered && narrowed.parameters.iter().all(can_test);
        if !narrowed.is_uuid && costly.iter().all(is_shared) {
            return Ok(Some(Lookup {
                is_inline,
                ..narrowed
            }));
        }
        let mut own = steps.iter().filter_map(|step| scanned_table(step));
        let scans = own.any(|name| scanned.contains(&name) || names.contains(&&name));
        Ok(alone.filter(|_| scans).map(|one| Lookup {
            scans,
            is_inline,
            ..one
        }))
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

/// Returns the lookups in a table that has `all` columns: each by itself if that means the same, and narrowed by other columns.
fn lookups_in(
    table: &str,
    is_parent: bool,
    all: &[Column],
    columns: &[Met<'_>],
    given: &Given<'_>,
) -> Vec<(Option<Lookup>, Lookup)> {
    let is_time = |index: &usize| {
        (given.values.get(*index)).is_some_and(|value| matches!(value, Value::Timestamp(_)))
    };
    let is_stored = |name: &str| {
        columns
            .iter()
            .any(|(one, its)| one.role == Role::Stored && its.name == name)
    };
    let mut found = Vec::new();
    for (one, column) in columns {
        for (parameters, is_uuid) in [(&one.uuids, true), (&one.times, false)] {
            let stores = one.role == Role::Stored;
            let is_alone = !stores || column.key == Key::Whole;
            if parameters.is_empty() || is_uuid && !is_alone {
                continue;
            }
            let alone = Lookup {
                table: table.to_owned(),
                column: column.name.clone(),
                is_uuid,
                is_parent,
                role: one.role,
                key: 0,
                condition: None,
                updated: given.updated.clone(),
                has_ties: !is_uuid && one.role == Role::Ordered,
                parameters: parameters.clone(),
                narrowed_by: Vec::new(),
                literals: Arc::clone(&given.literals),
                is_narrowed_by_key: false,
                covers_key: false,
                scans: false,
                is_inline: false,
            };
            let narrowed = |key: i64| {
                let narrows = |(other, its): &&Met<'_>| {
                    let is_given = match other.role {
                        // In a row value, a time counts only where the columns before it are equal.
                        Role::Ordered => alone.has_ties && other.bare.first() < one.bare.first(),
                        Role::Stored => stores,
                        // An UPDATE leaves the rest of the key as its condition has found it.
                        Role::Equal => !stores || !given.inserts && !is_stored(&its.name),
                    };
                    is_given
                        && its.name != column.name
                        && (!stores || its.keys & key != 0)
                        && (other.bare.len() == 1
                            || (stores || !is_uuid) && other.bare.len() == parameters.len())
                };
                let others = columns.iter().filter(narrows).take(MOST_NARROWING);
                let narrowing = |(other, its): &Met<'_>| Narrowing {
                    column: its.name.clone(),
                    values: other.bare.clone(),
                    is_time: other.bare.iter().all(is_time),
                    through: None,
                };
                let width = all.iter().filter(|its| its.keys & key != 0).count();
                let missing = all.iter().filter(|its| {
                    its.name != column.name
                        && others.clone().all(|(_, given)| given.name != its.name)
                });
                Lookup {
                    key,
                    covers_key: missing.fold(column.keys, |keys, its| keys & !its.keys) != 0,
                    has_ties: alone.has_ties || others.clone().count() + 1 < width,
                    is_narrowed_by_key: others.clone().any(|(_, its)| its.key == Key::Whole),
                    narrowed_by: others.map(narrowing).collect(),
                    ..alone.clone()
                }
            };
            if is_alone {
                found.push((Some(alone.clone()), narrowed(0)));
            } else {
                let keys = (0..i64::BITS).map(|bit| column.keys & 1 << bit);
                found.extend(
                    keys.filter(|key| *key != 0)
                        .map(|key| (None, narrowed(key))),
                );
            }
        }
    }
    found
}

/// Returns the columns that parameters are compared with or written to, in a statement that `inserts` or not.
fn meetings<'a>(flows: &'a [sql::Flow], values: &[Value], inserts: bool) -> Vec<Meeting<'a>> {
    // The statement may derive the stored form from these.
    let converted = flows.iter().filter(|flow| flow.path.fate == Fate::Other);
    let converted: HashSet<_> = converted.map(|flow| flow.index).collect();
    let mut all = HashMap::new();
    for (place, flow) in flows.iter().enumerate() {
        let value = values.get(flow.index).map_or(ValueRef::Null, Value::as_ref);
        for (step, path) in flow.paths().enumerate() {
            let has_time = matches!(value, ValueRef::Timestamp(_));
            let is_compared = has_time && path.arithmetic.is_empty();
            let is_adapted = step == 0 && path.row.is_none() && path.functions.is_empty();
            let (role, is_time) = match path.fate {
                Fate::Stored => (Role::Stored, has_time),
                Fate::Compared(Comparison::Equal) => (Role::Equal, is_compared),
                Fate::Compared(Comparison::Sorted) => (Role::Ordered, is_compared),
                Fate::Compared(_) => (Role::Ordered, is_compared && !is_adapted),
                _ => (Role::Ordered, false),
            };
            let is_uuid = matches!(value, ValueRef::Uuid(_))
                && match role {
                    Role::Stored => inserts,
                    _ => !converted.contains(&flow.index),
                };
            for (qualifier, target) in &path.columns {
                let count = all.len();
                let (_, one) = all.entry((qualifier, target, role)).or_insert_with(|| {
                    let (bare, uuids, times) = Default::default();
                    (
                        count,
                        Meeting {
                            qualifier,
                            target,
                            role,
                            bare,
                            uuids,
                            times,
                        },
                    )
                });
                let is_bare = match path.row {
                    Some(_) if path.list.is_some() => path.wrapping <= Wrapping::Query,
                    None if role == Role::Ordered => false,
                    _ => path.wrapping <= Wrapping::Parentheses,
                };
                if is_bare {
                    one.bare.push(flow.index);
                }
                one.uuids.extend(is_uuid.then_some((flow.index, place)));
                one.times.extend(is_time.then_some((flow.index, place)));
            }
        }
    }
    let ordered: BTreeMap<_, _> = all.into_values().collect();
    ordered.into_values().collect()
}
