//! The forms in which a program writes parameters and reads values: the options `placeholders`, `convert_types` and `compatibility`.

use std::borrow::Cow;
use std::sync::Arc;

use crate::dqlite::session::DqliteSession;
use crate::error::Result;
use crate::sql::{Placeholders, Text};
use crate::value::params::BatchItem;

impl DqliteSession {
    pub(crate) fn with_forms(mut self, placeholders: Placeholders, convert_types: bool) -> Self {
        // The other styles are SQLite's own.
        self.setup
            .set_pyformat(placeholders == Placeholders::Pyformat);
        self.reading.set_as_stored(!convert_types);
        self
    }

    pub(crate) fn with_compatibility(mut self, is_as_0_3: bool, is_embedded: bool) -> Self {
        self.is_as_0_3 = is_as_0_3;
        self.reading.is_coerced = is_as_0_3 && !is_embedded;
        self
    }

    /// Returns a text with SQLite's own placeholders.
    #[inline]
    pub(super) fn native<'a>(&self, sql: &Text<'a>) -> Result<Cow<'a, str>> {
        match self.setup.reads_pyformat() && !sql.is_own() && sql.contains('%') {
            true => Ok(self.texts.get(sql).without_pyformat()?.to_owned().into()),
            false => Ok(Cow::Borrowed(sql.as_str())),
        }
    }

    /// Like [`native`](Self::native), for the statements of a batch.
    pub(super) fn native_items<'a>(&self, items: &'a [BatchItem]) -> Result<Cow<'a, [BatchItem]>> {
        if !self.setup.reads_pyformat() {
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
