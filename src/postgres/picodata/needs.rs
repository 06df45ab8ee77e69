//! Asks the server which buckets a statement needs. Nothing of the statement runs.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::error::{ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::take_rows;
use crate::postgres::kind::Kind;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::sql::{Facts, Keyword, Text, has_insert, is_call, names};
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
    /// It reads all of so many buckets in one step, on the masters. None moves meanwhile (`two_step_dispatch` in `sql/dispatch.lua`).
    Pinned(u64),
    /// It may run on every replicaset, in another way, or the server does not tell.
    All,
}

impl Span {
    pub(crate) fn is_wide(&self) -> bool {
        matches!(self, Span::Pinned(_) | Span::All)
    }

    /// Reads `buckets = [3,10-12]`, which is the last line of a plan (`buckets_repr` in `explain.rs`). Before 26.2, all buckets
    /// look like any other range from 1.
    fn parse(line: &str, is_pinned: bool) -> Option<Span> {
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
            [all] if *all.start() == 1 && *all.end() > 1 && is_pinned => Span::Pinned(*all.end()),
            [all] if *all.start() == 1 && *all.end() > 1 => Span::All,
            _ => Span::Keys(ranges),
        })
    }
}

/// The steps of a plan.
#[derive(Default)]
struct Outline {
    scans: usize,
    motions: usize,
    is_redistributed: bool,
}

impl Outline {
    fn add(&mut self, line: &str) {
        self.scans += usize::from(line.starts_with("scan "));
        self.motions += usize::from(line.starts_with("motion "));
        self.is_redistributed |= line.starts_with("motion [policy: segment(");
    }

    /// Reports whether a single step reads sharded rows. Otherwise one may look up a key, although the plan names all buckets.
    fn reads_once(&self) -> bool {
        !self.is_redistributed && (self.scans <= 1 || self.motions == 0)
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
        let (mut last, mut outline, mut tier) = (String::new(), Outline::default(), tier.cloned());
        if !is_call(run.sql) {
            let told = self.explain(
                &format!("EXPLAIN {}", run.sql.as_str()),
                run,
                call,
                |line| {
                    outline.add(line);
                    if !line.is_empty() {
                        line.clone_into(&mut last);
                    }
                },
            )?;
            tier = told.or(tier);
        }
        let only_reads = kind.has_written_nothing(None);
        // Neither a write nor a query on replicas pins its buckets (`single_plan_dispatch` in `sql/dispatch.rs`).
        let settings = [Some(run.sql.as_str()), self.options.options.as_deref()];
        let may_use_replicas = (settings.iter().flatten()).any(|one| names(one, "read_preference"));
        let is_pinned = only_reads && !may_use_replicas && outline.reads_once();
        let span = match (Span::parse(&last, is_pinned).unwrap_or(Span::All), &tier) {
            (span, _) if span.is_wide() && is_keyed_by_form(run.sql, kind) => Span::UntoldKeys,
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
            only_reads,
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
        for (line, is_pinned, span) in [
            ("buckets = any", false, Some(Span::Nothing)),
            ("buckets = []", false, Some(Span::Nothing)),
            ("buckets = [1]", true, keys(&[1..=1])),
            ("buckets <= [3,10-12]", false, keys(&[3..=3, 10..=12])),
            ("buckets <= [1-3000]", false, Some(Span::All)),
            ("buckets = [1-3000]", true, Some(Span::Pinned(3000))),
            ("buckets = unknown", false, None),
            ("buckets = estimated count (2)", false, None),
            ("buckets = [1,]", false, None),
            ("scan t", false, None),
        ] {
            assert_eq!(Span::parse(line, is_pinned), span, "{line}");
        }
    }
}
