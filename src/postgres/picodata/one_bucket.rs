//! Asks the server whether a write concerns one bucket (26.2). Then it has one part, and the refusal of that is the refusal of all.

use std::mem;
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::capabilities::Buckets;
use crate::pool::driver::take_rows;
use crate::postgres::picodata::outcome::is_change_of_master;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::postgres::session::steps::Steps;
use crate::postgres::statements::StatementParams;
use crate::sql::{Facts, Text, has_insert};
use crate::value::ValueRef;
use crate::value::params::Params;

impl PostgresSession {
    /// Returns the buckets of a statement, as the server computes them. Nothing of it runs.
    pub(super) fn buckets_of(&mut self, run: &Run<'_>, call: &Call<'_>) -> Result<Buckets> {
        let explain = explained(run.sql);
        let sql = &match run.sql.is_numbered() {
            true => Text::known(&explain, Facts::QUERY),
            false => Text::new(&explain),
        };
        self.begin(call)?;
        let (known, mut buckets) = (self.statements.get(sql).map(Arc::clone), Buckets::Other);
        let started = self.run_for_rows(&Run::new(sql, run.given), known, call);
        let read = started.and_then(|plan| {
            take_rows(self, call, |row| {
                if let ([ValueRef::Text(line)], Buckets::Other) = (row, &buckets) {
                    buckets = parse(line, plan.tier.as_ref()).unwrap_or(Buckets::Other);
                }
            })
        });
        match read {
            Err(error) if matches!(error.kind(), ErrorKind::Database | ErrorKind::Unsupported) => {
                Ok(Buckets::Other)
            }
            Ok(()) => match &buckets {
                Buckets::One(Some(tier), _)
                    if has_insert(run.sql) && !self.hashes_for(tier, call)? =>
                {
                    Ok(Buckets::Other)
                }
                _ => Ok(buckets),
            },
            Err(error) => Err(error),
        }
    }

    /// Reports whether a write whose outcome is unknown was not applied after all, because a master that is being replaced has
    /// refused its only part. The response to it has ended.
    #[cold]
    pub(super) fn was_refused_whole(
        &mut self,
        error: &Error,
        write: &Run<'_>,
        call: &Call<'_>,
    ) -> bool {
        if error.outcome() != Outcome::Unknown || !is_change_of_master(error) {
            return false;
        }
        let facts = self.facts_of(write.sql);
        facts.verb.is_dml()
            && !facts.has_several()
            && (self.buckets_of(write, call))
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
    match (line.trim().strip_prefix("buckets = ")?, tier) {
        ("any" | "[]", None) => Some(Buckets::Global),
        ("[]", Some(_)) => Some(Buckets::Empty),
        (list, tier) => {
            let number = list.strip_prefix('[')?.strip_suffix(']')?.parse().ok()?;
            Some(Buckets::One(tier.cloned(), number))
        }
    }
}
