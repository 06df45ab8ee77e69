//! The transactions that a batch of SQLite commits, if its statements succeed.

use crate::sql::facts::Facts;
use crate::sql::transaction::Effect;
use crate::sql::work::Work;

/// The indexes of the statements that begin and commit a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    /// `None` if it was open before the batch.
    pub(crate) begin: Option<usize>,
    pub(crate) commit: usize,
}

impl Span {
    /// Returns those of a batch, in order. If a transaction is `open` before it, that says whether a savepoint has begun it. The
    /// RELEASE of any earlier savepoint may then be its commit.
    pub(crate) fn all(batch: impl Iterator<Item = Facts>, open: Option<bool>) -> Vec<Span> {
        let (mut by_savepoint, mut begin) = (open, None);
        let (mut spans, mut savepoints) = (Vec::new(), Vec::new());
        for (index, facts) in batch.enumerate() {
            let named = |all: &[u64]| all.iter().rposition(|name| *name == facts.savepoint);
            let (mut commits, mut ends) = (facts.work == Work::Commit, false);
            match facts.effect {
                Effect::Begin if begin.is_none() => {
                    (by_savepoint, begin) = (Some(false), Some(index));
                }
                Effect::Savepoint => {
                    if by_savepoint.is_none() {
                        (by_savepoint, begin) = (Some(true), Some(index));
                    }
                    savepoints.push(facts.savepoint);
                }
                Effect::Release if by_savepoint == Some(true) => {
                    let place = named(&savepoints);
                    ends = begin.is_some() && place == Some(0);
                    commits = ends || begin.is_none() && place.is_none();
                    savepoints.truncate(place.unwrap_or(usize::MAX));
                }
                Effect::RollbackTo => {
                    savepoints.truncate(named(&savepoints).map_or(usize::MAX, |place| place + 1));
                }
                Effect::End => ends = true,
                Effect::None | Effect::Begin | Effect::Release => {}
            }
            if commits && by_savepoint.is_some() {
                spans.push(Span {
                    begin,
                    commit: index,
                });
            }
            if ends {
                (by_savepoint, begin) = (None, None);
                savepoints.clear();
            }
        }
        spans
    }

    /// Returns the one of `spans` that has this statement before its commit.
    pub(crate) fn around(spans: &[Span], index: usize) -> Option<Span> {
        let next = spans.get(spans.partition_point(|span| span.commit <= index))?;
        (next.begin.is_none_or(|begin| begin <= index)).then_some(*next)
    }
}
