//! Asks the server which buckets a statement needs. Nothing of the statement runs.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::error::{ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::take_rows;
use crate::postgres::kind::Kind;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::sql::{Facts, Keyword, Text, is_call, names};
use crate::value::ValueRef;

/// What a statement needs of its cluster.
pub(crate) struct Needs {
    /// `None` if the server does not name it.
    pub(crate) tier: Option<Arc<str>>,
    pub(crate) span: Span,
    pub(crate) only_reads: bool,
}

/// The buckets of a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Span {
    Nothing,
    /// Those of the keys that it names.
    Keys(Vec<RangeInclusive<u64>>),
    /// The same, but the server does not tell which.
    UntoldKeys,
    /// It runs on every replicaset, each with the rows that it has.
    All,
    /// It also sends rows to the replicasets of their buckets, or the server does not tell.
    Redistributed,
}

impl Span {
    pub(crate) fn is_wide(&self) -> bool {
        matches!(self, Span::All | Span::Redistributed)
    }

    /// Reads `buckets = [3,10-12]`, which is the last line of a plan (`buckets_repr` in `explain.rs`). Before 26.2, all buckets
    /// look like any other range from 1.
    fn parse(line: &str, has_motion: bool) -> Option<Span> {
        let told = (line.strip_prefix("buckets = ")).or(line.strip_prefix("buckets <= "))?;
        let range = |part: &str| {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            Some(first.parse().ok()?..=last.parse().ok()?)
        };
        if matches!(told, "any" | "[]") {
            return Some(Span::Nothing);
        }
        let list = told.strip_prefix('[')?.strip_suffix(']')?;
        let ranges: Vec<_> = list.split(',').map(range).collect::<Option<_>>()?;
        Some(match &ranges[..] {
            [all] if *all.start() == 1 && *all.end() > 1 && has_motion => Span::Redistributed,
            [all] if *all.start() == 1 && *all.end() > 1 => Span::All,
            _ => Span::Keys(ranges),
        })
    }
}

/// Reports whether a statement goes only to the buckets of its keys, whatever its tables: a block has one bucket, and an INSERT
/// without a query has those of its rows.
pub(super) fn is_keyed_by_form(sql: &str, kind: &Kind) -> bool {
    match kind.facts.verb {
        Keyword::Do => true,
        Keyword::Insert => !names(sql, "select"),
        _ => false,
    }
}

impl PostgresSession {
    /// `tier` is that of the statement, if it is known already.
    pub(super) fn needs_of(
        &mut self,
        run: &Run<'_>,
        kind: &Kind,
        tier: Option<&Arc<str>>,
        call: &Call<'_>,
    ) -> Result<Needs> {
        let (mut last, mut has_motion, mut tier) = (String::new(), false, tier.cloned());
        if !is_call(run.sql) {
            let told = self.explain(
                &format!("EXPLAIN {}", run.sql.as_str()),
                run,
                call,
                |line| {
                    has_motion |= line.starts_with("motion [policy: segment(");
                    if !line.is_empty() {
                        line.clone_into(&mut last);
                    }
                },
            )?;
            tier = told.or(tier);
        }
        let span = match Span::parse(&last, has_motion).unwrap_or(Span::Redistributed) {
            span if span.is_wide() && is_keyed_by_form(run.sql, kind) => Span::UntoldKeys,
            span => span,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_buckets_are_read_from_the_last_line_of_a_plan() {
        let keys = |ranges: &[RangeInclusive<u64>]| Some(Span::Keys(ranges.to_vec()));
        for (line, has_motion, span) in [
            ("buckets = any", false, Some(Span::Nothing)),
            ("buckets = []", false, Some(Span::Nothing)),
            ("buckets = [1]", true, keys(&[1..=1])),
            ("buckets <= [3,10-12]", false, keys(&[3..=3, 10..=12])),
            ("buckets <= [1-3000]", false, Some(Span::All)),
            ("buckets = [1-3000]", true, Some(Span::Redistributed)),
            ("buckets = unknown", false, None),
            ("buckets = estimated count (2)", false, None),
            ("buckets = [1,]", false, None),
            ("scan t", false, None),
        ] {
            assert_eq!(Span::parse(line, has_motion), span, "{line}");
        }
    }
}
