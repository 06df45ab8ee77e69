//! The [`pragmas`] that the driver answers in the server's place.

use std::borrow::Cow;
use std::sync::Arc;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::pragmas::{self, Treatment};
use crate::sql::{Facts, Keyword};
use crate::value::params::BatchItem;

impl DqliteSession {
    /// Returns the text that the server runs in place of a pragma, if that is another one. Applies a pragma that is the
    /// driver's own.
    pub(super) fn answered(&mut self, sql: &str) -> Option<(Cow<'static, str>, Facts)> {
        Some(match pragmas::treatment(sql) {
            Treatment::Send | Treatment::Refuse(_) => return None,
            Treatment::Replace("") => ("".into(), Facts::EMPTY),
            Treatment::Replace(other) if other.starts_with("SELECT") => {
                (other.into(), Facts::QUERY)
            }
            // It stands for a setting of the program.
            Treatment::Replace(other) => (other.into(), self.texts.facts_of(other)),
            Treatment::AsDqlite(is_on) => {
                self.setup.set_as_dqlite(is_on);
                ("".into(), Facts::EMPTY)
            }
            Treatment::BusyTimeout(wanted) => {
                if let Some(wanted) = wanted {
                    self.setup.set_busy_timeout(wanted);
                }
                let time = self.setup.busy_timeout().as_millis();
                (format!("SELECT {time} AS timeout").into(), Facts::QUERY)
            }
        })
    }

    /// Like [`answered`](Self::answered), for the statements of a batch.
    pub(super) fn answered_items<'a>(&mut self, items: &'a [BatchItem]) -> Cow<'a, [BatchItem]> {
        let mut all = Cow::Borrowed(items);
        let (mut before, mut is_pragma) = (None, false);
        for (index, item) in items.iter().enumerate() {
            // Many batches repeat a single statement.
            if !(before.replace(&item.sql)).is_some_and(|before| Arc::ptr_eq(before, &item.sql)) {
                is_pragma = self.texts.facts_of(&item.sql).verb == Keyword::Pragma;
            }
            if is_pragma
                && let Some((sql, _)) = self.answered(&item.sql)
                && let Some(other) = all.to_mut().get_mut(index)
            {
                other.sql = sql.into();
            }
        }
        all
    }
}
