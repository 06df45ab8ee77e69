//! What the driver has to know of a text in order to make it a part of its own.

use std::borrow::Cow;
use std::sync::Arc;

use postgres_types::Type;

use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::pool::capabilities::{Buckets, PicodataTexts};
use crate::postgres::picodata::amend::may_need_amending;
use crate::postgres::picodata::catch_up::BARRIER;
use crate::postgres::picodata::gate::Pass;
use crate::postgres::picodata::one_bucket::explained;
use crate::postgres::picodata::outcome::of_one_bucket;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::postgres::statements::{StatementParams, in_order, rewritten};
use crate::sql::{Facts, Keyword, ParameterList, Text, procedure_body, with_numbered_marks};
use crate::value::params::{BatchItem, ParamsRef};
use crate::value::{Value, ValueRef};

impl PostgresSession {
    /// Returns a text with `$n` for all its parameters, and the names that they had.
    pub(super) fn with_numbers(
        &self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
    ) -> Result<(String, Option<ParameterList>)> {
        let (text, names) = rewritten(sql, params, &self.options, self.dialect)?;
        Ok((Cow::into_owned(with_numbered_marks(&text)), names))
    }
}

impl PicodataTexts for PostgresSession {
    fn first_part(&self, items: &[BatchItem]) -> usize {
        let (mut count, mut may_be_stale) = (0, false);
        for equal in items.chunk_by(|one, next| Arc::ptr_eq(&one.sql, &next.sql)) {
            let BatchItem { sql, params } = &equal[0];
            let facts = self.options.texts.facts_of(sql);
            let is_about_rows =
                facts.verb.is_dml() || facts.has_rows() || facts.verb == Keyword::Do;
            if may_be_stale
                && (is_about_rows || procedure_body(sql).is_some())
                && (params.len() > 0 || facts.has_rows() || may_need_amending(sql))
            {
                break;
            }
            may_be_stale |= !is_about_rows && !facts.is_empty();
            count += equal.len();
        }
        count
    }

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
        let mut known = self.with_room(call, |session| session.look_up(sql, params, call))?;
        if known.kind.facts.verb != Keyword::Select {
            known = self.with_current_tier(sql, known, params, call)?;
        }
        if known.write(params, &mut Vec::new()).is_ok() {
            return Ok(known.tier.clone());
        }
        // Its table may have other types by now.
        self.forget_stale(sql);
        let prepared = self.look_up(sql, params, call)?;
        prepared.write(params, &mut Vec::new())?;
        Ok(prepared.tier.clone())
    }

    fn buckets(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Buckets> {
        self.buckets_of(&Run::new(sql, StatementParams::Values(params)), call)
    }

    fn integer_columns(
        &mut self,
        write: &Text<'_>,
        query: &str,
        call: &Call<'_>,
    ) -> Result<Box<[bool]>> {
        let plan = self.statements.get(&explained(write)).map(Arc::clone);
        if let Some(known) = plan.as_ref().and_then(|plan| plan.integer_columns.get()) {
            return Ok(known.clone());
        }
        self.begin(call)?;
        let query = &Text::known(query, Facts::QUERY);
        self.statements.remove(query);
        let described = self.look_up(query, ParamsRef::Positional(&[]), call)?;
        let columns = &described.shape.columns;
        let is_integer = |index| columns.type_number(index) == Some(Type::INT8.oid());
        let integers: Box<[_]> = (0..columns.len()).map(is_integer).collect();
        if let Some(plan) = plan {
            plan.integer_columns.get_or_init(|| integers.clone());
        }
        Ok(integers)
    }

    fn of_one_bucket(&self, error: Error) -> Error {
        of_one_bucket(error)
    }

    fn hashes_for(&mut self, tier: &Arc<str>, call: &Call<'_>) -> Result<bool> {
        PostgresSession::hashes_for(self, tier, call)
    }

    fn has_pass(&mut self, tier: &Arc<str>, call: &Call<'_>) -> Result<bool> {
        Ok(self.pass_for(Some(tier), call)? != Pass::None)
    }

    fn barrier(&mut self, call: &Call<'_>) -> Result<()> {
        self.begin(call)?;
        self.run_internal(BARRIER, call)
    }
}
