//! Asks the server whether a write concerns one bucket (26.2). Then it has one part, and the refusal of that is the refusal of all.

use std::mem;
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::take_rows;
use crate::postgres::picodata::outcome::is_change_of_master;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::postgres::session::steps::Steps;
use crate::postgres::statements::StatementParams;
use crate::sql::{Facts, Text};
use crate::value::ValueRef;
use crate::value::params::Params;

impl PostgresSession {
    /// Returns the only bucket of a write, as the server computes it. Nothing of the write runs.
    pub(super) fn bucket_of(&mut self, write: &Run<'_>, call: &Call<'_>) -> Result<Option<usize>> {
        let explain = format!("EXPLAIN (BUCKETS) {}", write.sql.as_str());
        let sql = &match write.sql.is_numbered() {
            true => Text::known(&explain, Facts::QUERY),
            false => Text::new(&explain),
        };
        self.begin(call)?;
        let (known, mut bucket) = (self.statements.get(sql).map(Arc::clone), None);
        let started = self.run_for_rows(&Run::new(sql, write.given), known, call);
        let read = started.and_then(|_| {
            take_rows(self, call, |row| {
                if let [ValueRef::Text(line)] = row {
                    bucket = bucket.or(only_number(line));
                }
            })
        });
        match read {
            Err(error) if matches!(error.kind(), ErrorKind::Database | ErrorKind::Unsupported) => {
                Ok(None)
            }
            read => read.map(|()| bucket),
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
            && (self.bucket_of(write, call))
                .inspect_err(|other| {
                    (self.options.logger)
                        .debug(format_args!("asking for the bucket of a write: {other}"));
                })
                .is_ok_and(|bucket| bucket.is_some())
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

/// Reads `buckets = [134]`. Several have commas, and an estimate has `<=`.
fn only_number(line: &str) -> Option<usize> {
    let number = line.trim().strip_prefix("buckets = [")?.strip_suffix(']')?;
    number.parse().ok()
}
