//! Runs statements whose parameters need the types that the server has described.

#[cfg(feature = "postgres")]
use std::sync::Arc;

#[cfg(feature = "postgres")]
use postgres_types::Type;

use crate::error::Result;
use crate::net::call::Call;
#[cfg(feature = "postgres")]
use crate::pool::capabilities::OwnParams;
use crate::pool::capabilities::TypedParams;
use crate::pool::driver::ExecResult;
use crate::postgres::session::PostgresSession;
#[cfg(feature = "postgres")]
use crate::postgres::session::run::Run;
#[cfg(feature = "postgres")]
use crate::postgres::statements::StatementParams;
use crate::sql::Text;
use crate::value::ValueRef;
#[cfg(feature = "postgres")]
use crate::value::params::check_count;

impl TypedParams for PostgresSession {
    #[cfg(feature = "postgres")]
    fn exec_own(
        &mut self,
        sql: &Text<'_>,
        params: OwnParams<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        self.begin(call)?;
        let known = self.statements.get(sql).map(Arc::clone);
        if known.is_none() && self.facts_of(sql).is_empty() {
            return check_count(0, params.len()).map(|()| ExecResult::default());
        }
        let (run, mut known) = (Run::new(sql, StatementParams::Own(params)), known);
        self.with_room(call, |session| session.run_to_end(&run, known.take(), call))
    }

    #[cfg(feature = "postgres")]
    fn query_own(
        &mut self,
        sql: &Text<'_>,
        params: OwnParams<'_>,
        call: &Call<'_>,
    ) -> Result<Arc<[Type]>> {
        self.begin(call)?;
        self.written = ExecResult::default();
        let known = self.statements.get(sql).map(Arc::clone);
        if known.is_none() && self.facts_of(sql).is_empty() {
            self.reading.begin_empty();
            return check_count(0, params.len()).map(|()| Arc::default());
        }
        let (run, mut known) = (Run::new(sql, StatementParams::Own(params)), known);
        let prepared = self.with_room(call, |session| {
            session.run_for_rows(&run, known.take(), call)
        })?;
        self.reading.shape = prepared.shape.as_sent();
        let columns = &prepared.shape.columns;
        let types = (0..columns.len()).map(|index| columns.type_number(index).unwrap_or_default());
        Ok(types.map(|number| self.type_of(number)).collect())
    }

    fn exec_each(
        &mut self,
        sql: &Text<'_>,
        sets: &[&[ValueRef<'_>]],
        call: &Call<'_>,
    ) -> Result<Option<ExecResult>> {
        self.begin(call)?;
        self.run_each(sql, sets, call)
    }
}
