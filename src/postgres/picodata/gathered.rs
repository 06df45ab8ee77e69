//! Sends many rows of an INSERT to Picodata as one statement.
//!
//! Such a statement has no name. An instance keeps a limited number of statements for all its clients together
//! (`pg_statement_max`), and each number of rows would take one in each session. The instance finds the plan of a text
//! that it has seen in its own cache.

use std::borrow::Cow;
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::capabilities::{GatheredInserts, InsertPlan};
use crate::pool::driver::ExecResult;
use crate::postgres::picodata::doubles;
use crate::postgres::session::PostgresSession;
use crate::postgres::statements::{Prepared, StatementParams, ToDescribe, Typing, in_order};
use crate::sql::{RowInsert, Text};
use crate::value::params::{BatchItem, Params, ParamsRef};
use crate::value::{Value, ValueRef};

impl GatheredInserts for PostgresSession {
    fn plan_insert(
        &mut self,
        rows: &[BatchItem],
        is_first: bool,
        call: &Call<'_>,
    ) -> Result<Option<InsertPlan>> {
        let Some(BatchItem { sql, params }) = rows.first() else {
            return Ok(None);
        };
        let sql = &Text::new(sql);
        let (text, names) = params.with_values(|params| self.with_numbers(sql, params))?;
        let Some(mut insert) = RowInsert::of(&text) else {
            return Ok(None);
        };
        self.begin(call)?;
        if is_first {
            // Only running the statement would show that its table has other types or another key by now.
            self.statements.remove(sql);
        }
        let prepared = self.with_room(call, |session| {
            params.with_values(|params| session.look_up(sql, params, call))
        })?;
        // One statement gives each column the same type in all rows.
        let is_served =
            |row: &BatchItem| row.params.with_values(|params| Ok(prepared.serves(params)));
        if prepared.is_amended || !rows.iter().all(|row| is_served(row).unwrap_or(true)) {
            return Ok(None);
        }
        let types: Vec<_> = prepared.params.iter().map(|kind| kind.oid()).collect();
        if let Some(text) = doubles::cast(&text, &types) {
            let Some(cast) = RowInsert::of(&text) else {
                return Ok(None);
            };
            insert = cast;
        }
        let mut scratch = Vec::new();
        let mut ordered = Vec::with_capacity(rows.len());
        for row in rows {
            scratch.clear();
            ordered.push(row.params.with_values(|params| {
                prepared.write(params, &mut scratch)?;
                let values = in_order(params, names.as_ref())?;
                Ok(values.iter().map(ValueRef::to_owned).collect())
            })?);
        }
        Ok((prepared.params.len() == insert.width).then(|| InsertPlan {
            insert,
            types: prepared.params.clone(),
            rows: ordered,
            is_first,
            is_confined: false,
        }))
    }

    fn start_insert(&mut self, plan: &InsertPlan, rows: &[usize], call: &Call<'_>) -> Result<()> {
        self.begin(call)?;
        let text = plan.insert.text(rows.len());
        // An error proves the same for any number of rows above one, and as much as for one if they are confined.
        let like = if plan.is_confined {
            1
        } else {
            rows.len().min(2)
        };
        let asked = ToDescribe {
            sql: &text,
            text: Cow::Borrowed(&text),
            names: None,
            kind: self.kind_of(&Text::new(&plan.insert.text(like)))?,
            name: None,
            typing: Typing::default(),
        };
        let types = rows.iter().flat_map(|_| plan.types.iter().cloned());
        let prepared = Prepared::new(asked, types.collect(), Vec::new(), &self.options)?;
        let values = rows.iter().filter_map(|row| plan.rows.get(*row));
        let values: Vec<_> = values.flatten().map(Value::as_ref).collect();
        let params = StatementParams::Values(ParamsRef::Positional(&values));
        let response = (self.channel).queue(|requests| prepared.request(params, None, requests))?;
        self.note_sent(&prepared.kind);
        // What the socket does not accept now is sent while the response is awaited.
        self.channel.send_now();
        self.submitted = Some((Arc::new(prepared), response));
        Ok(())
    }

    fn finish_insert(&mut self, call: &Call<'_>) -> Result<ExecResult> {
        let Some((prepared, mut response)) = self.submitted.take() else {
            return Err(Error::new(ErrorKind::Internal, "no INSERT was started"));
        };
        let count = self.finish(&mut response, call);
        let count = count.map_err(|failure| failure.error)?;
        self.completed(&prepared.kind, &response, count)
    }
}
