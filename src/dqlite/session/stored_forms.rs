//! UUIDs and times that would miss their row, because another program has stored them in another form. They are refused.
//!
//! rusqlite and sqlx store a UUID as 16 bytes, Django as 32 digits, and this driver as a text with hyphens. The declared type
//! does not tell which a column has, and neither does an empty table, so choosing a form would leave keys that no join matches.
//! A session therefore looks at the first rows of the column, once for each text. Only if they have several forms does it look
//! for each value.
//!
//! A time is checked where `operands` cannot give it all of its forms: as a new key, and in some tests for equality.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::known_forms::{Forms, StoredForms, Watched};
use crate::dqlite::session::operands::all_spellings;
use crate::dqlite::session::statements::Statement;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::sql::{self, Comparison, Fate, Keyword};
use crate::value::ValueRef;
use crate::value::params::{ParamsRef, at};

/// The number of rows that stand for a column.
const SAMPLE: i64 = 1000;
/// The most texts that a session remembers.
const MOST_TEXTS: usize = 1024;

impl StoredForms {
    /// Notes that a statement or a batch begins, before which empty tables may have got rows.
    pub(super) fn begin_call(&mut self) {
        self.calls += 1;
    }

    /// Reports whether a statement needs no question to the server.
    #[inline]
    pub(super) fn is_settled(&self, statement: &Statement<'_>, params: ParamsRef<'_>) -> bool {
        let is_known = |values: &[ValueRef<'_>]| {
            let known = self.watched.get(&key(&statement.sql, values));
            Ok(known.is_some_and(Vec::is_empty))
        };
        let matters = match params {
            ParamsRef::Positional(values) => values.iter().any(has_forms),
            ParamsRef::Named(named) => named.iter().any(|(_, value)| has_forms(value)),
        };
        // Sending the values reports what is wrong with them.
        !matters || statement.bind(params, is_known).unwrap_or(true)
    }
}

fn has_forms(value: &ValueRef<'_>) -> bool {
    matches!(value, ValueRef::Uuid(_) | ValueRef::Timestamp(_))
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

impl DqliteSession {
    /// Fails if a parameter is stored in another form. `writes` tells whether the statement or its batch does.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`], which names the parameter, the column and what to pass.
    #[inline(never)]
    pub(super) fn check_forms(
        &mut self,
        statement: &Statement<'_>,
        values: &[ValueRef<'_>],
        writes: bool,
        call: &Call<'_>,
    ) -> Result<()> {
        let key = key(&statement.sql, values);
        // After an error, all is read again: the program may convert the column.
        let mut watched = match self.guards.forms.watched.remove(&key) {
            Some(known) => known,
            None => self.watch(statement, values, writes, call)?,
        };
        for one in &mut watched {
            self.lock_before_reading(writes, call)?;
            let forms = match one.forms {
                Some(Forms::Unknown(then)) if then != self.guards.forms.calls => {
                    self.sample(one, call)?
                }
                Some(known) => known,
                None => self.sample(one, call)?,
            };
            one.forms = Some(forms);
            for index in &one.parameters {
                let misses = match (forms, values.get(*index)) {
                    (Forms::Other, _) => true,
                    (Forms::Mixed, Some(value)) => self.has_other_form(one, *value, call)?,
                    _ => false,
                };
                if misses {
                    return Err(at(*index, one.refusal()));
                }
            }
        }
        watched.retain(|one| one.forms != Some(Forms::Own));
        let known = &mut self.guards.forms.watched;
        if known.len() >= MOST_TEXTS {
            known.clear();
        }
        known.insert(key, watched);
        Ok(())
    }

    /// Reading would fix the snapshot of a deferred transaction, whose first write could then not wait for the lock.
    fn lock_before_reading(&mut self, writes: bool, call: &Call<'_>) -> Result<()> {
        match writes && self.transaction.is_blank() {
            true => self.take_lock(call),
            false => Ok(()),
        }
    }

    /// Returns the columns that the UUIDs and times of a statement meet.
    fn watch(
        &mut self,
        statement: &Statement<'_>,
        values: &[ValueRef<'_>],
        writes: bool,
        call: &Call<'_>,
    ) -> Result<Vec<Watched>> {
        let scanned = self.texts.get(&statement.sql);
        let inserts = matches!(
            statement.kind.facts.verb,
            Keyword::Insert | Keyword::Replace
        );
        let mut met = HashMap::<_, Vec<usize>>::new();
        for flow in scanned.flows() {
            for path in flow.paths() {
                let is_equal = path.fate == Fate::Compared(Comparison::Equal);
                let (is_uuid, only_keys) = match values.get(flow.index) {
                    Some(ValueRef::Uuid(_)) => (true, false),
                    Some(ValueRef::Timestamp(_)) if is_equal => (false, false),
                    Some(ValueRef::Timestamp(_)) if inserts && path.fate == Fate::Stored => {
                        (false, true)
                    }
                    _ => continue,
                };
                for column in &path.columns {
                    met.entry((column, is_uuid, only_keys))
                        .or_default()
                        .push(flow.index);
                }
            }
        }
        if met.is_empty() {
            return Ok(Vec::new());
        }
        let mut met: Vec<_> = met.into_iter().collect();
        met.sort_by_key(|(_, parameters)| parameters.first().copied());
        self.lock_before_reading(writes, call)?;
        let (tables, mut watched) = (sql::relations(&statement.sql), Vec::new());
        for (((qualifier, target), is_uuid, only_keys), parameters) in met {
            let is_named = |(name, alias): &(String, Option<String>)| {
                qualifier.is_some() && (qualifier.as_ref() == Some(name) || qualifier == alias)
            };
            let has_table = tables.iter().any(is_named);
            let mut found = Vec::new();
            for (table, _) in tables.iter().filter(|one| !has_table || is_named(one)) {
                let column = self.find_column(table, target, call)?;
                found.extend(
                    column
                        .filter(|one| one.is_key || !only_keys)
                        .map(|one| (table, one.name)),
                );
            }
            found.dedup();
            let is_certain = found.len() == 1 && (has_table || qualifier.is_none());
            watched.extend(found.into_iter().map(|(table, column)| Watched {
                table: table.clone(),
                column,
                is_uuid,
                is_certain,
                parameters: parameters.clone(),
                forms: None,
            }));
        }
        Ok(watched)
    }

    fn sample(&mut self, one: &Watched, call: &Call<'_>) -> Result<Forms> {
        let (is_any, is_own) = match one.is_uuid {
            true => (
                "CASE typeof(v) WHEN 'blob' THEN length(v) = 16 \
                 ELSE length(replace(v, '-', '')) = 32 AND v NOT GLOB '*[^0-9a-fA-F-]*' END",
                "length(v) = 36 AND v = lower(v)",
            ),
            false => (
                "v IS NOT NULL",
                "v GLOB '????-??-?? ??:??:??*[+-]??:??' AND v NOT GLOB '*.*0[+-]??:??'",
            ),
        };
        // An index would give the texts before the blobs. With NOCASE, capitals are no other form.
        let sql = format!(
            "SELECT count(*), count(v), ifnull(sum({is_any}), 0), ifnull(sum({is_own}), 0) \
             FROM (SELECT {} AS v FROM {} NOT INDEXED LIMIT {SAMPLE})",
            quoted(&one.column),
            quoted(&one.table)
        );
        let counts: Vec<(i64, i64, i64, i64)> = self.ask_about(&one.table, &sql, &[], call)?;
        Ok(match counts.first().copied().unwrap_or_default() {
            (..SAMPLE, 0, ..) => Forms::Unknown(self.guards.forms.calls),
            (_, values, any, own) if own >= any || any * 2 < values => Forms::Own,
            (_, values, any, 0) if any == values && one.is_uuid && one.is_certain => Forms::Other,
            _ => Forms::Mixed,
        })
    }

    /// Reports whether a column has a value in another form than the driver's.
    fn has_other_form(
        &mut self,
        one: &Watched,
        value: ValueRef<'_>,
        call: &Call<'_>,
    ) -> Result<bool> {
        let (forms, values) = match &value {
            ValueRef::Uuid(uuid) => (
                "upper(?1), ?2, hex(?2), lower(hex(?2))".to_owned(),
                vec![value, ValueRef::Blob(uuid.as_bytes())],
            ),
            ValueRef::Timestamp(time) => (all_spellings(time, "?1"), vec![value]),
            _ => return Ok(false),
        };
        let (table, column) = (quoted(&one.table), quoted(&one.column));
        let sql =
            format!("SELECT 1 FROM {table} WHERE {column} IN ({forms}) AND {column} <> ?1 LIMIT 1");
        let rows: Vec<i64> = self.ask_about(&one.table, &sql, &values, call)?;
        Ok(!rows.is_empty())
    }
}

impl Watched {
    fn refusal(&self) -> Error {
        let (table, column) = (&self.table, &self.column);
        let text = match self.is_uuid {
            true => format!(
                "{table}.{column} has UUIDs in a different format from the hyphenated string that would be sent; pass the \
                 stored form: the 16 bytes as a blob, or the digits as a string"
            ),
            false => format!(
                "{table}.{column} has this timestamp in a different format from the one that would be sent; pass the stored \
                 form, which `SELECT +{column}` returns, or find the row with `{column} = ?`"
            ),
        };
        Error::new(ErrorKind::Conversion, text)
    }
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
