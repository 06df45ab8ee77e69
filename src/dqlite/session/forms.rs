//! The forms in which a program writes parameters and reads values: the options `placeholders`, `rewrite` and `convert_types`.

use std::borrow::Cow;
use std::sync::Arc;

use crate::dqlite::session::DqliteSession;
use crate::error::{Error, ErrorKind, Result};
use crate::sql::{self, Dialect, Flow, Placeholders, Text};
use crate::value::ValueRef;
use crate::value::params::{BatchItem, ParamsRef, by_position, is_list, list_as_member};

/// The most bytes of a statement that a warning shows.
const SHOWN_SQL: usize = 200;

/// Refuses a list that is a member of `IN (…)`.
pub(super) fn check_lists(flows: &[Flow], values: &[ValueRef<'_>]) -> Result<()> {
    let is_refused = |flow: &&Flow| flow.is_member() && values.get(flow.index).is_some_and(is_list);
    let cure = "write a `?` for each element, or `IN (SELECT value FROM json_each(?))`";
    (flows.iter().find(is_refused)).map_or(Ok(()), |flow| Err(list_as_member(flow.index, cure)))
}

impl DqliteSession {
    pub(crate) fn with_forms(
        mut self,
        placeholders: Placeholders,
        rewrite: bool,
        convert_types: bool,
    ) -> Self {
        self.setup.set_plain(!rewrite);
        self.setup.set_placeholders(placeholders);
        self.reading.set_as_stored(!convert_types);
        self
    }

    /// With `rewrite=off`, refuses a decimal number, and a list in `IN (…)`. SQLite would compare their texts as strings. `sql` has
    /// SQLite's placeholders.
    #[inline]
    pub(super) fn check_plain(&self, sql: &str, params: ParamsRef<'_>) -> Result<()> {
        if !self.setup.is_plain() {
            return Ok(());
        }
        if params.any(is_list) {
            let scanned = self.texts.get(sql);
            match params {
                ParamsRef::Positional(values) => check_lists(scanned.flows(), values),
                ParamsRef::Named(named) => {
                    check_lists(scanned.flows(), &by_position(named, scanned.parameters()?)?)
                }
            }?;
        }
        if params.any(|value| matches!(value, ValueRef::Decimal(_))) {
            let text = "SQLite has no decimal numbers, and the option rewrite is off: pass a string, a float, or an integer such as cents";
            return Err(Error::new(ErrorKind::Misuse, text));
        }
        Ok(())
    }

    /// Returns a text with SQLite's own placeholders.
    #[inline]
    pub(super) fn native<'a>(&self, sql: &Text<'a>) -> Result<Cow<'a, str>> {
        match self
            .foreign_sigil()
            .is_some_and(|sigil| !sql.is_own() && sql.contains(sigil))
        {
            true => {
                let scanned = self.texts.get(sql);
                Ok(scanned.native(self.setup.placeholders())?.to_owned().into())
            }
            false => Ok(Cow::Borrowed(sql.as_str())),
        }
    }

    /// Returns what the placeholders of the pool's style begin with, unless SQLite reads them as they are meant.
    #[inline]
    fn foreign_sigil(&self) -> Option<char> {
        match self.setup.placeholders() {
            Placeholders::Pyformat => Some('%'),
            Placeholders::Numbered => Some('$'),
            Placeholders::Native | Placeholders::Question | Placeholders::Named => None,
        }
    }

    /// Reports whether the parameters of a text count from the first value of the call, in each of its statements.
    pub(super) fn is_numbered(&self, sql: &str) -> bool {
        self.setup.placeholders() == Placeholders::Numbered && sql::has_numbered(sql)
    }

    /// Warns if SQLite gives the `$n` of a text other values than PostgreSQL would. Released programs rely on that order.
    pub(super) fn check_numbers(&self, sql: &str) {
        if self.setup.placeholders() != Placeholders::Numbered
            && sql.contains('$')
            && let Some((later, earlier)) = sql::misplaced_number(sql)
        {
            let shown = sql::redacted(sql, Dialect::Sqlite, SHOWN_SQL);
            self.logger.warn_once(
                &shown,
                format_args!(
                    "`${earlier}` takes a value before `${later}`, since dqlite numbers such parameters by their order in the \
                     statement: set the option placeholders=numbered, with which `$n` is the n-th value; the statement is `{}`",
                    shown.replace(char::is_control, " ")
                ),
            );
        }
    }

    /// Like [`native`](Self::native), for the statements of a batch.
    pub(super) fn native_items<'a>(&self, items: &'a [BatchItem]) -> Result<Cow<'a, [BatchItem]>> {
        if self.foreign_sigil().is_none() {
            return Ok(Cow::Borrowed(items));
        }
        let mut all = items.to_vec();
        // Statements that have shared a text still do, so that it is examined once.
        let mut last: Option<(&Arc<str>, Arc<str>)> = None;
        for (index, (item, written)) in all.iter_mut().zip(items).enumerate() {
            item.sql = match last {
                Some((before, native)) if Arc::ptr_eq(before, &written.sql) => native,
                _ => self
                    .native(&Text::new(&written.sql))
                    .map_err(|error| error.with_item(index))?
                    .into(),
            };
            last = Some((&written.sql, Arc::clone(&item.sql)));
        }
        Ok(Cow::Owned(all))
    }
}
