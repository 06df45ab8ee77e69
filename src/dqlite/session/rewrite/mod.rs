//! Makes SQLite compare times, decimal numbers and UUIDs by their values, although it stores them as texts in many forms. `operands`
//! changes the statement, and `stored_forms` asks the server which form a column has.
//!
//! A session enters here only if [`rewrites`](DqliteSession::rewrites) says so, and with `rewrite=off` never. Released programs rely
//! on what this does, so it stays the default. It learns no further form or position.

mod form_keys;
pub(super) mod form_lookup;
mod form_plan;
mod operands;
mod stored_forms;

use std::borrow::Cow;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::rewrite::form_lookup::has_forms;
use crate::dqlite::session::rewrite::operands::{adapted, adapted_items, may_be_adapted};
use crate::dqlite::session::statements::Statement;
use crate::error::Result;
use crate::net::call::Call;
use crate::sql::Text;
use crate::value::params::{BatchItem, OwnedParams, Params, ParamsRef};

impl DqliteSession {
    /// Reports whether a statement with these values may have to be rewritten.
    #[inline]
    pub(super) fn rewrites(&self, params: ParamsRef<'_>) -> bool {
        !self.setup.is_plain() && params.any(|value| may_be_adapted(value) || has_forms(value))
    }

    /// Like [`find`](Self::find), for such a statement.
    #[inline(never)]
    pub(super) fn find_rewritten<'a>(
        &mut self,
        text: &Text<'_>,
        sql: Cow<'a, str>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Statement<'a>> {
        let sql = adapted(sql, params, &self.texts)?;
        let statement = self.find(text, sql, params, call)?;
        let Some(unchecked) = self.unchecked(&statement.sql, &statement, params) else {
            return Ok(statement);
        };
        let all = || OwnedParams::from(params).into_values();
        let other = self
            .check_forms(&[unchecked], &all, statement.kind.needs_lock(), call)?
            .pop();
        // The lookups may have taken its place among the prepared statements.
        let sql = other.map_or(statement.sql, |(_, sql)| sql.into());
        self.find(text, sql, params, call)
    }

    /// Returns the rewritten text, if it is prepared and needs no question to the server.
    pub(super) fn rewritten_at_once<'a>(
        &mut self,
        sql: Cow<'a, str>,
        params: ParamsRef<'_>,
    ) -> Option<Cow<'a, str>> {
        let sql = adapted(sql, params, &self.texts).ok()?;
        let prepared = self.statements.get(&sql).copied()?;
        let statement =
            Statement::new(sql, prepared.kind, Some(&prepared), params, &self.texts).ok()?;
        let is_checked = self.unchecked(&statement.sql, &statement, params).is_none();
        is_checked.then_some(statement.sql)
    }

    /// Returns the statements of a batch with their rewritten texts.
    pub(super) fn rewritten_items<'a>(
        &mut self,
        items: &'a [BatchItem],
        call: &Call<'_>,
    ) -> Result<Cow<'a, [BatchItem]>> {
        let mut items = adapted_items(items, &self.texts)?;
        for (index, sql) in self.check_forms_of(&items, call)? {
            if let Some(item) = items.to_mut().get_mut(index) {
                item.sql = sql.into();
            }
        }
        Ok(items)
    }

    /// See [`check_forms`](Self::check_forms).
    fn check_forms_of(
        &mut self,
        items: &[BatchItem],
        call: &Call<'_>,
    ) -> Result<Vec<(usize, String)>> {
        let mut all = Vec::new();
        for (index, item) in items.iter().enumerate() {
            let unchecked = item.params.with_values(|params| {
                if !params.any(has_forms) {
                    return Ok(None);
                }
                let kind = self.kind_of(&item.sql)?;
                let statement = self.statement_of(item, kind, false, params)?;
                Ok(self.unchecked(&item.sql, &statement, params))
            });
            if let Some(mut one) = unchecked.map_err(|error| error.with_item(index))? {
                one.item = Some(index);
                all.push(one);
            }
        }
        if all.is_empty() {
            return Ok(Vec::new());
        }
        self.check_usable()?;
        let writes = items
            .iter()
            .any(|item| self.kind_of(&item.sql).is_ok_and(Kind::needs_lock));
        let params = || {
            items
                .iter()
                .flat_map(|item| item.params.clone().into_values())
                .collect()
        };
        self.check_forms(&all, &params, writes, call)
    }
}
