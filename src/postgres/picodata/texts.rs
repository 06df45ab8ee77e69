//! What the driver has to know of a text in order to make it a part of its own.

use std::borrow::Cow;
use std::sync::Arc;

use crate::error::Result;
use crate::net::call::Call;
use crate::pool::capabilities::PicodataTexts;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::postgres::statements::{StatementParams, in_order, rewritten};
use crate::sql::{ParameterList, Text, with_numbered_marks};
use crate::value::params::ParamsRef;
use crate::value::{Value, ValueRef};

impl PostgresSession {
    /// Returns a text with `$n` for all its parameters, and the names that they had.
    pub(super) fn with_numbers(
        &self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
    ) -> Result<(String, Option<ParameterList>)> {
        let (text, names) = rewritten(sql, params, self.options.placeholders, self.dialect)?;
        Ok((Cow::into_owned(with_numbered_marks(&text)), names))
    }
}

impl PicodataTexts for PostgresSession {
    fn numbered(&self, sql: &Text<'_>, params: ParamsRef<'_>) -> Result<(String, Vec<Value>)> {
        let (text, names) = self.with_numbers(sql, params)?;
        let values = in_order(params, names.as_ref())?;
        Ok((text, values.iter().map(ValueRef::to_owned).collect()))
    }

    fn check(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Option<Arc<str>>> {
        self.begin(call)?;
        let known = self.look_up(sql, params, call)?;
        if known.write(params, &mut Vec::new()).is_ok() {
            return Ok(known.tier.clone());
        }
        // Its table may have other types by now.
        self.forget_stale(sql);
        let prepared = self.look_up(sql, params, call)?;
        prepared.write(params, &mut Vec::new())?;
        Ok(prepared.tier.clone())
    }

    fn bucket(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Option<usize>> {
        self.bucket_of(&Run::new(sql, StatementParams::Values(params)), call)
    }
}
