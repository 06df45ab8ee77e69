//! The forms in which a program writes parameters and reads values: the options `placeholders`, `rewrite`, `sqlite_values` and
//! `convert_types`.

use std::borrow::Cow;
use std::sync::Arc;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::wire::tuple::Offsets;
use crate::error::{Error, ErrorKind, Result};
use crate::sql::{self, Flow, Placeholders, Text};
use crate::value::ValueRef;
use crate::value::params::{BatchItem, ParamsRef, by_position, is_list, list_as_member};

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

    pub(crate) fn with_sqlite_values(mut self, is_on: bool) -> Self {
        self.channel.offsets = if is_on { Offsets::Kept } else { Offsets::Utc };
        self
    }

    #[inline]
    pub(super) fn has_sqlite_values(&self) -> bool {
        self.channel.offsets == Offsets::Kept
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
        if sql.is_own() || !self.may_be_foreign(sql) {
            return Ok(Cow::Borrowed(sql.as_str()));
        }
        let scanned = self.texts.get(sql);
        let native = scanned.native(self.setup.placeholders())?;
        Ok(native.map_or(Cow::Borrowed(sql.as_str()), |sql| sql.to_owned().into()))
    }

    /// Returns false if SQLite is sure to read the placeholders of a text as they are meant.
    #[inline]
    fn may_be_foreign(&self, sql: &str) -> bool {
        match self.setup.placeholders() {
            Placeholders::Sqlite => false,
            Placeholders::Pyformat if sql.contains('%') => true,
            _ => sql::may_have_numbered(sql),
        }
    }

    /// Reports whether the parameters of a text count from the first value of the call, in each of its statements.
    pub(super) fn is_numbered(&self, sql: &str) -> bool {
        self.setup.placeholders() != Placeholders::Sqlite && sql::has_numbered(sql)
    }

    /// Like [`native`](Self::native), for the statements of a batch.
    pub(super) fn native_items<'a>(&self, items: &'a [BatchItem]) -> Result<Cow<'a, [BatchItem]>> {
        let mut texts = items.chunk_by(|one, next| Arc::ptr_eq(&one.sql, &next.sql));
        if !texts.any(|equal| self.may_be_foreign(&equal[0].sql)) {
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
