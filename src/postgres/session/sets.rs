//! One statement with many sets of parameters, in one round trip.
//!
//! The sets are followed by a single Sync. A server responds to each Sync at once, which costs a system call, or two with
//! the client's wake-up: often more than the INSERT itself. Without a Sync between the sets, an error ends them all, as
//! it does in a transaction anyway.

use crate::error::Result;
use crate::net::call::Call;
use crate::pool::driver::ExecResult;
use crate::postgres::error::Failure;
use crate::postgres::message::{self, SYNC_SIZE};
use crate::postgres::outcome::Evidence;
use crate::postgres::response::{Response, TO_MANY};
use crate::postgres::session::PostgresSession;
use crate::postgres::session::prepare::{RELEASE, SAVEPOINT};
use crate::postgres::session::run::Run;
use crate::postgres::statements::{Prepared, StatementParams};
use crate::sql::Text;
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

impl PostgresSession {
    /// Runs a statement with each of the sets. Returns `None`, having run nothing, if the statement has
    /// to be sent in another way.
    pub(crate) fn run_each(
        &mut self,
        sql: &Text<'_>,
        sets: &[&[ValueRef<'_>]],
        call: &Call<'_>,
    ) -> Result<Option<ExecResult>> {
        // On Picodata, each statement is a transaction of its own.
        let [first, ..] = sets else { return Ok(None) };
        if self.is_picodata() || !self.kind_of(sql)?.preparable {
            return Ok(None);
        }
        let values = ParamsRef::Positional(first);
        let all = || sets.iter().map(|set| ParamsRef::Positional(set));
        match self.statements.get(sql).cloned() {
            Some(known) if all().any(|set| self.must_check_types(&known, set)) => {
                self.statements.remove(sql);
            }
            Some(known) if !all().any(|set| self.doubts_strings(&known, set)) => {
                self.forget_if_doubted(sql)
            }
            _ => self.forget_if_young(sql, sets.len()),
        }
        let was_known = self.statements.get(sql).is_some();
        let prepared = self.look_up(sql, values, call)?;
        let has_one_statement = self.statements.get(sql).is_some_and(|known| {
            let types = |set| known.own_types.of(set);
            sets.iter().all(|set| types(set).eq(types(first)))
        });
        if prepared.name.is_none() || !has_one_statement {
            return Ok(None);
        }
        let (is_checked, mut response) = (
            was_known && self.needs_check(&prepared),
            Response::new(&[], 0),
        );
        let done = self.run_sets(&prepared, sets, is_checked, &mut response, call);
        let count = done.or_else(|failure| {
            let run = Run::new(sql, StatementParams::Values(values));
            let again = match self.renew_unbound(&run, &prepared, (&failure, &response), call)? {
                Some(again) => again,
                None => self.renew(sql, &prepared, was_known, failure, values, call)?,
            };
            let done = self.run_sets(&again, sets, false, &mut response, call);
            done.map_err(|failure| self.error_of(sql, &again, failure))
        })?;
        self.completed(&prepared.kind, &response, count).map(Some)
    }

    /// Runs a named statement with each of the sets, and returns the sum of their counts. For `is_checked`, see `trust`.
    fn run_sets(
        &mut self,
        prepared: &Prepared,
        sets: &[&[ValueRef<'_>]],
        is_checked: bool,
        response: &mut Response,
        call: &Call<'_>,
    ) -> Result<u64, Failure> {
        self.drain(call).map_err(Failure::waiting)?;
        let prelude = self.channel.hiding.prelude();
        self.note_sent(&prepared.kind);
        let queued = self.queue_prepared(|requests| {
            let out = &mut *requests.messages;
            if is_checked {
                message::command(SAVEPOINT, "", out)?;
            }
            let (prelude, mut has_witness) = (prepared.write_prelude(prelude, out)?, false);
            for (index, set) in sets.iter().enumerate() {
                let written = prepared.write(ParamsRef::Positional(set), out);
                written.map_err(|error| error.with_item(index))?;
                // The first Bind has locked the table for all.
                has_witness |= index == 0 && prepared.write_witness(out)?;
                if is_checked && index == 0 {
                    message::command_after_bind(RELEASE, out)?;
                }
                out.truncate(out.len().saturating_sub(SYNC_SIZE));
            }
            message::sync(out)?;
            let count = u32::try_from(sets.len()).unwrap_or(u32::MAX);
            let evidence = Evidence::of(prepared.kind.atomicity, count);
            let mut response = Response::new(TO_MANY, requests.end()).of(evidence);
            (response.prelude, response.has_witness) = (prelude, has_witness);
            if is_checked {
                response.expect_check();
            }
            Ok(response)
        });
        *response = queued.map_err(Failure::unsendable)?;
        let count = self.finish(response, call)?;
        self.note_bound(prepared, sets.len());
        Ok(count)
    }
}
