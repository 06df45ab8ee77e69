//! Prepares a text once more for values that need [their own types](crate::postgres::own_types).
//!
//! The cache has the first statement of a text under that text, with the rule for its parameters. Each further one has a key with
//! the name of the first, so that it is not found again once that is dropped.

use std::collections::HashMap;
use std::fmt::Write;
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::Session;
use crate::postgres::kind::Kind;
use crate::postgres::own_types::{Declared, OwnTypes};
use crate::postgres::picodata::outcome::INTERNAL_ERROR;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::prepare::UNDO;
use crate::postgres::statements::{Prepared, ToDescribe, Typing, in_order, rewritten};
use crate::sql::Text;
use crate::value::ValueRef;
use crate::value::params::{BatchItem, Params, ParamsRef};

/// The most round trips in which the types that the server accepts are looked for. The others stay derived.
const MOST_PROBES: usize = 32;

/// Reports whether a text may be accepted with other types of parameters (PostgreSQL's manual, "Error Codes").
fn is_about_types(error: &Error) -> bool {
    // Picodata has one code for all that is wrong with a text.
    error.sqlstate() == Some(INTERNAL_ERROR) && error.kind() == ErrorKind::Database
        || matches!(
            error.sqlstate(),
            // The first two are for a string that is no value of the declared type, as in `COALESCE($1, '')`.
            Some("22007" | "22P02" | "42725" | "42804" | "42846" | "42883" | "42P08" | "42P18")
        )
}

/// The statements that take the place of a first one in a batch, by their indexes. `None` runs as SQL text.
pub(super) type Replacements = HashMap<usize, Option<Arc<Prepared>>>;

/// The statements that a batch has had described, by their texts and declared types.
type Made<'a> = HashMap<(&'a str, Vec<Declared>), Option<Arc<Prepared>>>;

impl PostgresSession {
    /// Gives a text that is not described yet the types of its values: all with `is_always`, else those that are computed with.
    fn declare(&self, asked: &mut ToDescribe<'_>, params: ParamsRef<'_>, is_always: bool) {
        let rule = match is_always {
            true => OwnTypes::deferring(&asked.text, self.dialect),
            false => OwnTypes::alone(&asked.text, self.dialect, false),
        };
        // Sending the values reports what is wrong with them.
        let values = in_order(params, asked.names.as_ref()).unwrap_or_default();
        asked.typing.declared = rule.of(&values).collect();
        asked.typing.rule = Some(rule);
    }

    /// Applies the option `parameter_types`.
    pub(super) fn declare_if_asked(&self, asked: &mut ToDescribe<'_>, params: ParamsRef<'_>) {
        if self.options.has_own_types && self.may_declare(&asked.kind) {
            self.declare(asked, params, true);
        }
    }

    pub(super) fn may_declare(&self, kind: &Kind) -> bool {
        !self.is_picodata() && !kind.facts.is_own
    }

    /// Has the server describe the first statement of a text. If it can derive no types, as for `$1 + $2`, it gets those of the
    /// values. The inner error is about the text, and has failed an open transaction.
    pub(super) fn describe_first(
        &mut self,
        mut asked: ToDescribe<'_>,
        params: ParamsRef<'_>,
        is_named: bool,
        call: &Call<'_>,
    ) -> Result<Result<Arc<Prepared>>> {
        self.declare_if_asked(&mut asked, params);
        let mut again = None;
        if !params.is_empty() && asked.typing.rule.is_none() && self.may_declare(&asked.kind) {
            self.declare(again.insert(asked.clone()), params, false);
        }
        let Some(again) = again.filter(|again| !again.typing.declared.is_empty()) else {
            return self.describe_one(asked, is_named, false, call);
        };
        let in_savepoint = self.in_transaction();
        asked.typing.releases = true;
        match self.describe_one(asked, is_named, in_savepoint, call)? {
            Err(error) if is_about_types(&error) => {
                if in_savepoint {
                    self.run_internal(UNDO, call)?;
                }
                self.describe_declared(again, false, is_named, false, call)
            }
            described => Ok(described),
        }
    }

    pub(super) fn describe_one(
        &mut self,
        asked: ToDescribe<'_>,
        is_named: bool,
        in_savepoint: bool,
        call: &Call<'_>,
    ) -> Result<Result<Arc<Prepared>>> {
        let described = self.describe(vec![asked], is_named, in_savepoint, call)?;
        described.into_iter().next().ok_or_else(|| {
            Error::new(
                ErrorKind::Internal,
                "the description of a statement has no response",
            )
        })
    }

    /// Returns the statement for values that the first one of a text does not serve. The inner error is about the text. With
    /// `in_batch`, it does not fail an open transaction. Without `may_keep`, the statement takes no place in the cache.
    pub(super) fn describe_other(
        &mut self,
        sql: &Text<'_>,
        first: &Prepared,
        params: ParamsRef<'_>,
        (in_batch, may_keep): (bool, bool),
        call: &Call<'_>,
    ) -> Result<Result<Arc<Prepared>>> {
        let wanted = first.types_for(params);
        let key = first.name.as_deref().map(|name| key_of(name, &wanted));
        if let Some(key) = &key
            && let Some(known) = self.statements.get(key).cloned()
        {
            if !self.must_check_types(&known, params) {
                return Ok(Ok(known));
            }
            self.statements.remove(key);
        }
        self.drain(call)?;
        let (text, names) = rewritten(sql, params, &self.options, self.dialect)?;
        // A statement that takes the only place would drop the first one.
        let is_named = key.is_some() && may_keep && self.statements.size() > 1;
        let with = |declared: &[Declared]| ToDescribe {
            sql,
            text: text.clone(),
            names: names.clone(),
            kind: first.kind,
            name: None,
            typing: Typing {
                rule: Some(OwnTypes::default()),
                declared: declared.to_vec(),
                key: key.clone(),
                ..Typing::default()
            },
        };
        let may_derive = first.own_types.has_derived();
        let in_savepoint = self.in_transaction() && (may_derive || in_batch);
        let refusal = match self.describe_declared(
            with(&wanted),
            may_derive,
            is_named,
            in_savepoint,
            call,
        )? {
            Err(error) if may_derive && is_about_types(&error) => error,
            described => return Ok(described),
        };
        // `substr(name, $1)` takes 2.0 only as an integer. That must not cost `cents / $2` its fraction.
        let (mut accepted, mut parts) = (Vec::new(), halves(&wanted));
        for _ in 0..MOST_PROBES {
            let Some(part) = parts.pop() else { break };
            let tried = [&accepted, part].concat();
            match self.describe_one(with(&tried), false, in_savepoint, call)? {
                Ok(_) => accepted = tried,
                Err(error) if is_about_types(&error) => parts.extend(halves(part)),
                refused => return Ok(refused),
            }
        }
        if (wanted.iter()).any(|one| !accepted.contains(one) && first.own_types.divides(one.0)) {
            return Ok(Err(refusal));
        }
        self.describe_declared(with(&accepted), may_derive, is_named, in_savepoint, call)
    }

    /// Prepares the statements of a batch whose values the first statement of their text does not serve. `once` has the first
    /// ones that are not cached.
    pub(super) fn prepare_others(
        &mut self,
        items: &[(&BatchItem, Kind)],
        once: &HashMap<String, Arc<Prepared>>,
        call: &Call<'_>,
    ) -> Result<Replacements> {
        let (mut replacements, mut made) = (Replacements::new(), HashMap::new());
        let runs = || items.chunk_by(|(one, _), (other, _)| Arc::ptr_eq(&one.sql, &other.sql));
        // More statements than the cache holds would evict one another before they run.
        let room = self.statements.size().saturating_sub(runs().count());
        let mut end = 0;
        for run in runs() {
            let (start, sql) = (end, &*run[0].0.sql);
            end += run.len();
            let first = self.statements.get(sql).or_else(|| once.get(sql));
            let Some(first) = first.cloned() else {
                for (index, (item, kind)) in (start..).zip(run) {
                    let other = item.params.with_values(|params| {
                        self.describe_times(sql, *kind, params, &mut made, call)
                    })?;
                    replacements.extend(other.map(|other| (index, Some(other))));
                }
                continue;
            };
            if first.own_types.is_empty() {
                continue;
            }
            for (index, (item, _)) in (start..).zip(run) {
                item.params.with_values(|params| {
                    if first.serves(params) {
                        return Ok(());
                    }
                    let key = (sql, first.types_for(params));
                    let other = match made.get(&key) {
                        Some(other) => Option::clone(other),
                        None => {
                            let how = (true, made.len() < room);
                            let sql = &Text::new(sql);
                            match self.describe_other(sql, &first, params, how, call)? {
                                // As SQL text, it would get the derived types.
                                Err(error) if self.is_picodata() => {
                                    return Err(error
                                        .with_outcome(Outcome::NotSent)
                                        .with_item(index));
                                }
                                described => described.ok(),
                            }
                        }
                    };
                    made.insert(key, other.clone());
                    replacements.insert(index, other);
                    Ok(())
                })?;
            }
        }
        Ok(replacements)
    }

    /// Returns the statement for a text of a batch that has no derived types, if its times need those of their columns.
    fn describe_times<'a>(
        &mut self,
        sql: &'a str,
        kind: Kind,
        params: ParamsRef<'_>,
        made: &mut Made<'a>,
        call: &Call<'_>,
    ) -> Result<Option<Arc<Prepared>>> {
        let is_time = |value: &ValueRef<'_>| matches!(value.untyped(), ValueRef::Timestamp(_));
        let has_time = match params {
            ParamsRef::Positional(values) => values.iter().any(is_time),
            ParamsRef::Named(named) => named.iter().any(|(_, value)| is_time(value)),
        };
        if !has_time
            || !kind.preparable
            || !self.may_declare(&kind)
            || self.channel.transaction_status() == Some(b'E')
        {
            return Ok(None);
        }
        let whole = Text::new(sql);
        let (text, names) = rewritten(&whole, params, &self.options, self.dialect)?;
        let mut asked = ToDescribe {
            sql,
            text,
            names,
            kind,
            name: None,
            typing: Typing::default(),
        };
        self.declare(&mut asked, params, false);
        let key = (sql, asked.typing.declared.clone());
        if let Some(known) = made.get(&key) {
            return Ok(known.clone());
        }
        let other = match self
            .places_of_times(&asked, false)
            .iter()
            .all(Vec::is_empty)
        {
            true => None,
            false => self
                .describe_declared(asked, false, false, self.in_transaction(), call)?
                .ok(),
        };
        made.insert(key, other.clone());
        Ok(other)
    }
}

/// Returns a key of the cache. No text has a NUL.
fn key_of(name: &str, declared: &[Declared]) -> String {
    let mut key = format!("\0{name}");
    for (index, number) in declared {
        // Writing to a string never fails.
        let _ = write!(key, " {index}:{number}");
    }
    key
}

/// Returns the two halves of several types, the first one last.
fn halves(declared: &[Declared]) -> Vec<&[Declared]> {
    match declared.split_at(declared.len() / 2) {
        ([], _) => Vec::new(),
        (first, second) => vec![second, first],
    }
}
