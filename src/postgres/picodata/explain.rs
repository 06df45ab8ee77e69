//! Asks the server which buckets a statement needs. Nothing of the statement runs.

use std::sync::Arc;

use crate::error::{ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::take_rows;
use crate::postgres::kind::Kind;
use crate::postgres::picodata::needs::{Needs, Span, is_keyed_by_form};
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::sql::{Facts, Text, has_insert, is_call};
use crate::value::ValueRef;

impl PostgresSession {
    /// `tier` is that of the statement, if it is known already.
    pub(super) fn needs_of(
        &mut self,
        run: &Run<'_>,
        kind: &Kind,
        tier: Option<&Arc<str>>,
        call: &Call<'_>,
    ) -> Result<Needs> {
        let (mut last, mut tier) = (String::new(), tier.cloned());
        if !is_call(run.sql) {
            let told = self.explain(
                &format!("EXPLAIN {}", run.sql.as_str()),
                run,
                call,
                |line| {
                    if !line.is_empty() {
                        line.clone_into(&mut last);
                    }
                },
            )?;
            tier = told.or(tier);
        }
        let span = match (Span::parse(&last).unwrap_or(Span::All), &tier) {
            (Span::All, _) if is_keyed_by_form(run.sql, kind) => Span::UntoldKeys,
            (Span::Keys(_), Some(tier))
                if has_insert(run.sql) && !self.hashes_for(tier, call)? =>
            {
                Span::UntoldKeys
            }
            (span, _) => span,
        };
        Ok(Needs {
            tier,
            span,
            only_reads: kind.has_written_nothing(None),
        })
    }

    /// Reports whether the instance would run a statement itself, as the master of its buckets (26.2).
    pub(crate) fn runs_here(&mut self, run: &Run<'_>, call: &Call<'_>) -> Result<bool> {
        let (text, mut is_local) = (format!("EXPLAIN (FORWARD) {}", run.sql.as_str()), false);
        self.explain(&text, run, call, |line| is_local |= line == "forward = off")?;
        Ok(is_local)
    }

    /// Runs `text`, which explains a statement, and passes its lines to `take`: none if the server refuses. Returns the tier that
    /// the server has named.
    pub(super) fn explain(
        &mut self,
        text: &str,
        statement: &Run<'_>,
        call: &Call<'_>,
        mut take: impl FnMut(&str),
    ) -> Result<Option<Arc<str>>> {
        let sql = &match statement.sql.is_numbered() {
            true => Text::known(text, Facts::QUERY),
            false => Text::new(text),
        };
        self.begin(call)?;
        let known = self.statements.get(sql).map(Arc::clone);
        // It would pass for a query of the statement's tables, and is not shown to the gate itself.
        let passes = self.passes.take();
        let started = self.run_for_rows(&Run::new(sql, statement.given), known, call);
        self.passes = passes;
        let read = started.and_then(|plan| {
            take_rows(self, call, |row| {
                if let [ValueRef::Text(lines)] = row {
                    lines.lines().map(str::trim).for_each(&mut take);
                }
            })?;
            Ok(plan.tier.clone())
        });
        match read {
            Err(error) if matches!(error.kind(), ErrorKind::Database | ErrorKind::Unsupported) => {
                Ok(None)
            }
            read => read,
        }
    }
}
