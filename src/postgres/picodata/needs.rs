//! The buckets that a statement needs. No I/O.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use crate::postgres::kind::Kind;
use crate::postgres::picodata::own_writes::Tables;
use crate::sql::{Keyword, is_call, names};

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
    /// It may run on every replicaset, or the server does not tell.
    All,
}

impl Span {
    /// Reads `buckets = [3,10-12]`, which is the last line of a plan (`buckets_repr` in `explain.rs`). Before 26.2, all buckets
    /// look like any other range from 1.
    pub(super) fn parse(line: &str) -> Option<Span> {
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
            [all] if *all.start() == 1 && *all.end() > 1 => Span::All,
            _ => Span::Keys(ranges),
        })
    }
}

/// Which buckets a prepared statement has, as far as the session has found out.
#[derive(Default)]
pub(crate) struct Spread(AtomicU8);

impl Spread {
    pub(super) const UNUSED: u8 = 0;
    /// It has run once. Only a statement that comes again is worth an EXPLAIN.
    pub(super) const USED: u8 = 1;
    pub(super) const KEYED: u8 = 2;
    pub(super) const WIDE: u8 = 3;
    pub(super) const GLOBAL: u8 = 4;

    pub(crate) fn of(sql: &str, kind: &Kind, tables: &Tables) -> Self {
        Spread(AtomicU8::new(match tables {
            Tables::Global if !is_call(sql) => Spread::GLOBAL,
            Tables::OfTier(_) if is_keyed_by_form(sql, kind) => Spread::KEYED,
            _ => Spread::UNUSED,
        }))
    }

    #[inline]
    pub(super) fn get(&self) -> u8 {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn set(&self, value: u8) {
        self.0.store(value, Ordering::Relaxed);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_buckets_are_read_from_the_last_line_of_a_plan() {
        let keys = |ranges: &[RangeInclusive<u64>]| Some(Span::Keys(ranges.to_vec()));
        for (line, span) in [
            ("buckets = any", Some(Span::Nothing)),
            ("buckets = []", Some(Span::Nothing)),
            ("buckets = [1]", keys(&[RangeInclusive::new(1, 1)])),
            ("buckets <= [3,10-12]", keys(&[3..=3, 10..=12])),
            ("buckets <= [1-3000]", Some(Span::All)),
            ("buckets = [1-3000]", Some(Span::All)),
            ("buckets = unknown", None),
            ("buckets = estimated count (2)", None),
            ("buckets = [1,]", None),
            ("scan t", None),
        ] {
            assert_eq!(Span::parse(line), span, "{line}");
        }
    }
}
