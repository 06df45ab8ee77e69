//! Finds out whether a write concerns one replicaset, or one bucket (26.2). Then it has one part, and the refusal of that is the refusal of all.

use std::mem;
use std::sync::Arc;

use crate::error::{Error, Outcome, Result};
use crate::net::call::Call;
use crate::pool::capabilities::Buckets;
use crate::postgres::picodata::outcome::{is_change_of_master, is_outdated_plan};
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::postgres::session::steps::Steps;
use crate::postgres::statements::StatementParams;
use crate::sql::{Text, has_insert};
use crate::value::params::Params;

impl PostgresSession {
    /// Returns the buckets of a statement, as the server computes them. Nothing of it runs.
    pub(super) fn buckets_of(&mut self, run: &Run<'_>, call: &Call<'_>) -> Result<Buckets> {
        let mut last = String::new();
        let tier = self.explain(&explained(run.sql), run, call, |line| {
            line.clone_into(&mut last)
        })?;
        match parse(&last, tier.as_ref()).unwrap_or(Buckets::Other) {
            Buckets::One(Some(tier), _)
                if has_insert(run.sql) && !self.hashes_for(&tier, call)? =>
            {
                Ok(Buckets::Other)
            }
            buckets => Ok(buckets),
        }
    }

    /// Reports whether a write whose outcome is unknown was not applied after all, because its only part was refused: by a
    /// master that is being replaced, or that has a newer schema. The response to it has ended.
    #[cold]
    pub(super) fn was_refused_whole(
        &mut self,
        error: &Error,
        write: &Run<'_>,
        call: &Call<'_>,
    ) -> bool {
        if error.outcome() != Outcome::Unknown
            || !(is_change_of_master(error) || is_outdated_plan(error))
        {
            return false;
        }
        let facts = self.facts_of(write.sql);
        if !facts.verb.is_dml() || facts.has_several() {
            return false;
        }
        let tier = (self.statements.get(write.sql)).and_then(|known| known.tier.clone());
        (self.gate().zip(tier)).is_some_and(|(gate, tier)| gate.has_one_replicaset(&tier))
            || (self.buckets_of(write, call))
                .inspect_err(|other| {
                    (self.options.logger)
                        .debug(format_args!("asking for the bucket of a write: {other}"));
                })
                .is_ok_and(|buckets| matches!(buckets, Buckets::One(..)))
    }

    /// The same for the statement of a batch behind which the server has skipped the rest.
    #[cold]
    pub(super) fn was_step_refused_whole(&mut self, error: &Error, call: &Call<'_>) -> bool {
        let resumption = self.resumption.take();
        let batch = mem::replace(&mut self.batch, Steps::new());
        let failed = (resumption.as_ref()).and_then(|kept| kept.before_last(batch.len()));
        let was_refused = failed.is_some_and(|item| {
            let sql = &Text::new(&item.sql);
            let asked = item.params.with_values(|params| {
                Ok(self.was_refused_whole(
                    error,
                    &Run::new(sql, StatementParams::Values(params)),
                    call,
                ))
            });
            matches!(asked, Ok(true))
        });
        (self.batch, self.resumption) = (batch, resumption);
        was_refused
    }
}

pub(super) fn explained(sql: &str) -> String {
    format!("EXPLAIN (BUCKETS) {sql}")
}

/// Reads `buckets = [134]`. Several have commas, and an estimate has `<=`.
fn parse(line: &str, tier: Option<&Arc<str>>) -> Option<Buckets> {
    match (line.strip_prefix("buckets = ")?, tier) {
        ("any" | "[]", None) => Some(Buckets::Global),
        ("[]", Some(_)) => Some(Buckets::Empty),
        (list, tier) => {
            let number = list.strip_prefix('[')?.strip_suffix(']')?.parse().ok()?;
            Some(Buckets::One(tier.cloned(), number))
        }
    }
}
