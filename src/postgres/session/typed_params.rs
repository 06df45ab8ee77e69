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
use crate::postgres::statements::StatementParams;
#[cfg(feature = "postgres")]
use crate::sql::is_blank;
use crate::value::ValueRef;
#[cfg(feature = "postgres")]
use crate::value::params::check_count;

impl TypedParams for PostgresSession {
    #[cfg(feature = "postgres")]
    fn exec_own(
        &mut self,
        sql: &str,
        params: OwnParams<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        self.begin(call)?;
        if is_blank(sql, self.dialect) {
            return check_count(0, params.len()).map(|()| ExecResult::default());
        }
        self.run_to_end(sql, StatementParams::Own(params), call)
    }

    #[cfg(feature = "postgres")]
    fn query_own(
        &mut self,
        sql: &str,
        params: OwnParams<'_>,
        call: &Call<'_>,
    ) -> Result<Arc<[Type]>> {
        self.begin(call)?;
        self.written = ExecResult::default();
        if is_blank(sql, self.dialect) {
            self.reading.begin_empty();
            return check_count(0, params.len()).map(|()| Arc::default());
        }
        let prepared = self.run_for_rows(sql, StatementParams::Own(params), call)?;
        self.reading.shape = prepared.shape.as_sent();
        let columns = &prepared.shape.columns;
        let types = (0..columns.len()).map(|index| columns.type_number(index).unwrap_or_default());
        Ok(types.map(|number| self.type_of(number)).collect())
    }

    fn exec_each(
        &mut self,
        sql: &str,
        sets: &[&[ValueRef<'_>]],
        call: &Call<'_>,
    ) -> Result<Option<ExecResult>> {
        self.begin(call)?;
        self.run_each(sql, sets, call)
    }
}
