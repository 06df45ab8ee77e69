//! UUIDs and times that would miss their row or duplicate its key, because they are stored in another form. Neither the declared type
//! nor other rows tell which form a value has, so each one is looked up.
//!
//! rusqlite and sqlx store a UUID as 16 bytes, Django as 32 digits, and this driver as a text with hyphens. One that is stored in
//! another form is refused.
//!
//! A time is looked up where `operands` cannot give it all of its forms: as a key, in a row value, and in some tests for equality.
//! It takes the form that is stored.

use std::collections::{BTreeMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::rewrite::form_lookup::{Lookup, Role, has_forms};
use crate::dqlite::session::rewrite::operands::as_other_side;
use crate::dqlite::session::rewrite::operands::edits::Edits;
use crate::dqlite::session::rewrite::operands::times::Time;
use crate::dqlite::session::statements::Statement;
use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::sql::quoted;
use crate::sql::{Keyword, Target, Wrapping};
use crate::value::params::{ParamsRef, at};
use crate::value::time::{from_unix, parse_timestamp};
use crate::value::{Value, ValueRef};

/// The most texts that a session remembers.
const MOST_TEXTS: usize = 1024;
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

impl Unchecked<'_> {
    fn time(&self, index: usize) -> Option<Time> {
        Time::of(&self.values.get(index)?.as_ref())
    }

    fn refusal(&self, index: usize, lookup: &Lookup) -> Error {
        (self.item.into_iter()).fold(at(index, lookup.refusal()), Error::with_item)
    }
}

/// The forms in which the time of each flow is stored, with the lookup of its highest role.
type Found<'l> = BTreeMap<usize, (&'l Lookup, Vec<Value>)>;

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
                .plans
                .0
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
    /// Returns other texts for the statements with a time that is stored in another form.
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
        let mut planned = Vec::new();
        for statements in alike.values() {
            if let Some(first) = statements.first() {
                planned.push((statements, self.lookups_of(first, writes, call)?));
            }
        }
        let mut known = None;
        let mut is_known = |stored: &Value| {
            let all = || params().iter().map(|one| format!("{one:?}")).collect();
            let known: &HashSet<_> = known.get_or_insert_with(all);
            known.contains(&format!("{stored:?}"))
        };
        let mut found = BTreeMap::new();
        for (statements, lookups) in &planned {
            for lookup in lookups.iter() {
                if lookup.is_inline {
                    for one in *statements {
                        let (_, flows) = found.entry(one.item).or_insert((*one, Found::new()));
                        flows.extend(
                            lookup
                                .parameters
                                .iter()
                                .map(|(_, flow)| (*flow, (lookup, Vec::new()))),
                        );
                    }
                    continue;
                }
                self.lock_before_reading(writes, call)?;
                for (one, position, mut forms) in self.forms_in(lookup, statements, call)? {
                    let (index, flow) = lookup.parameters[position];
                    let Some(time) = one.time(index) else {
                        if forms.iter().all(&mut is_known) {
                            continue;
                        }
                        // The column may be no key by now.
                        self.tables.clear();
                        return Err(one.refusal(index, lookup));
                    };
                    // An earlier UPDATE of the batch may give up the key that was found.
                    let may_be_free = lookup.role == Role::Stored
                        && !lookup.is_parent
                        && lookup.updated.is_some()
                        && one.item != all[0].item;
                    if may_be_free || !lookup.decides() {
                        continue;
                    }
                    let is_stored = !forms.is_empty() && !lookup.has_ties;
                    forms.retain(|form| *form == Value::Text(time.sent()) || !is_known(form));
                    if !forms.is_empty() {
                        let (_, flows) = found.entry(one.item).or_insert((one, Found::new()));
                        let (highest, all) = flows.entry(flow).or_insert((lookup, Vec::new()));
                        // Without enforced foreign keys, a row may have another form than its parent.
                        if is_stored
                            && lookup.role == Role::Stored
                            && highest.is_parent
                            && !lookup.is_parent
                        {
                            all.clear();
                        }
                        *highest = std::cmp::max_by_key(*highest, lookup, |one| one.role);
                        if all.is_empty() || lookup.role != Role::Stored {
                            all.append(&mut forms);
                        }
                    }
                }
            }
        }
        let mut texts = Vec::new();
        for (one, flows) in found.values() {
            texts.extend(
                self.in_stored_forms(one, flows)?
                    .map(|sql| (one.item.unwrap_or(0), sql)),
            );
        }
        Ok(texts)
    }

    /// Returns the text that gives the times of a statement their stored forms, unless they have them.
    fn in_stored_forms(&self, one: &Unchecked<'_>, found: &Found<'_>) -> Result<Option<String>> {
        let scanned = self.texts.get(one.sql);
        let mut edits = Edits::new(one.sql, scanned.flows());
        let updates = !matches!(
            self.texts.facts_of(one.sql).verb,
            Keyword::Insert | Keyword::Replace
        );
        let has_inline = found.values().any(|(lookup, _)| lookup.is_inline);
        let mut placeholders = vec![String::new(); one.values.len()];
        for flow in scanned.flows().iter().filter(|_| has_inline) {
            placeholders[flow.index] = edits.name(flow);
        }
        for (flow, (lookup, forms)) in found {
            let flow = &scanned.flows()[*flow];
            if let Some(time) = one.time(flow.index).filter(|_| lookup.is_inline) {
                let more = lookup.lacks_sent(flow.index, &placeholders);
                if let Some(text) = as_other_side(&time, flow, &edits, &more) {
                    edits.replace(flow, text);
                }
                continue;
            }
            let (Some(time), Some(first)) = (one.time(flow.index), forms.first()) else {
                continue;
            };
            let sent = Value::Text(time.sent());
            let as_form = |form| time.as_form(form, &edits.name(flow));
            let has_several = forms.iter().any(|form| form != first);
            // A key that a row has in just this form means that row.
            let is_exact = flow.path.row.is_some() && lookup.covers_key && forms.contains(&sent);
            let misses_some = lookup.role == Role::Equal && has_several && !is_exact;
            let text = match misses_some.then(|| as_other_side(&time, flow, &edits, "")) {
                // Nothing tells which of them a page has ended with.
                None if has_several && lookup.role == Role::Ordered => {
                    return Err(one.refusal(flow.index, lookup));
                }
                None if forms.contains(&sent) => continue,
                None if updates && lookup.role == Role::Stored => {
                    // That is how a program gives the driver's form to a row which has the instant.
                    let (Some(table), [(_, Target::Named(column))], true) = (
                        &lookup.updated,
                        &*flow.path.columns,
                        flow.path.wrapping <= Wrapping::Parentheses,
                    ) else {
                        continue;
                    };
                    let (name, old) = (
                        edits.name(flow),
                        format!("{}.{}", quoted(table), quoted(column)),
                    );
                    format!(
                        "CASE WHEN julianday({old})=julianday({name}) OR {old}=strftime('%s',{name})+0 THEN {name} ELSE {} END",
                        as_form(first)
                    )
                }
                None => as_form(first),
                Some(Some(text)) => text,
                Some(None) => return Err(one.refusal(flow.index, lookup)),
            };
            edits.replace(flow, text);
        }
        // Such a test may name a later parameter, after which a `?` would get another number.
        let names_later = found.iter().any(|(flow, (lookup, _))| {
            let later = scanned.flows()[*flow].index + 1..one.values.len();
            let mut others = lookup.narrowed_by.iter().flat_map(|one| &one.values);
            lookup.is_inline && others.any(|other| later.contains(other))
        });
        for flow in scanned.flows().iter().filter(|_| names_later) {
            edits.replace(flow, edits.name(flow));
        }
        Ok(edits.apply())
    }

    /// Returns each statement and position in the lookup, with the forms in which the column has that value.
    fn forms_in<'a, 's>(
        &mut self,
        lookup: &Lookup,
        statements: &[&'a Unchecked<'s>],
        call: &Call<'_>,
    ) -> Result<Vec<(&'a Unchecked<'s>, usize, Vec<Value>)>> {
        let each = |&one| (0..lookup.parameters.len()).map(move |at| (one, at, Vec::new()));
        let mut sought: Vec<(&Unchecked<'_>, _, _)> = statements.iter().flat_map(each).collect();
        let most = match self.abilities.since_1_15() {
            Some(true) if lookup.scans => MANY * FEW,
            Some(true) => MANY,
            _ => FEW,
        };
        // The new row may lie outside of a partial index, so its form has to sort with the driver's.
        let is_guess = lookup.has_ties || lookup.condition.is_some();
        for part in sought.chunks_mut(most) {
            let count = [1, FEW, MANY]
                .into_iter()
                .find(|count| *count >= part.len())
                .unwrap_or(part.len());
            let rows =
                (part.iter()).flat_map(|(one, position, _)| lookup.row(*position, &one.values));
            let owned: Vec<_> = rows.collect();
            let mut values: Vec<_> = owned.iter().map(Value::as_ref).collect();
            values.resize(count * lookup.width(), ValueRef::Null);
            let rows: Vec<(usize, Value)> =
                self.ask_often(&lookup.table, &lookup.sql(count), &values, call)?;
            for (at, stored) in rows {
                let Some((one, position, forms)) = part.get_mut(at) else {
                    continue;
                };
                let is_same = |Time(given)| match &stored {
                    Value::Text(text) if is_guess && text.contains('T') => false,
                    Value::Text(text) => parse_timestamp(text) == Some(given),
                    Value::Int(seconds) if !is_guess => from_unix(*seconds) == Some(given),
                    _ => false,
                };
                if one.time(lookup.parameters[*position].0).is_none_or(is_same) {
                    forms.push(stored);
                }
            }
        }
        Ok(sought)
    }

    fn lookups_of(
        &mut self,
        one: &Unchecked<'_>,
        writes: bool,
        call: &Call<'_>,
    ) -> Result<Arc<[Lookup]>> {
        if let Some(known) = self.tables.plans.0.get(&one.key) {
            return Ok(Arc::clone(known));
        }
        let found = self.plan_lookups(one.sql, &one.values, writes, call)?;
        if self.tables.plans.0.len() >= MOST_TEXTS {
            self.tables.plans.0.clear();
        }
        Ok(Arc::clone(
            self.tables.plans.0.entry(one.key).or_insert(found.into()),
        ))
    }
}
