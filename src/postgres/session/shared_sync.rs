//! Decides which statements of a batch share one Sync.
//!
//! PostgreSQL commits and flushes its output at each Sync, which costs more than a short statement itself. But an error
//! undoes everything since the last Sync and skips everything up to the next one, and without a Sync the server holds
//! an answer back until its buffer is full. So statements share one only in an open transaction, where an error has failed
//! the transaction anyway. A skipped statement gets the error that the server would have returned. Outside of one, each
//! has its own, since even a SELECT may write, unless the program wants the batch to stop at its first error.
//!
//! They share only if they were answered quickly in their last batch (`steps`): each answer has a time limit of its
//! own, which a slow statement after it must not use up.

use crate::error::Result;
use crate::postgres::error::Failure;
use crate::postgres::kind::Kind;
use crate::postgres::server::Server;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::steps::BatchStatement;
use crate::sql::Effect;

/// The error that PostgreSQL returns in a failed transaction.
const ABORTED: &[u8] =
    b"SERROR\0VERROR\0C25P02\0Mcurrent transaction is aborted, commands ignored until end of \
                         transaction block\0\0";

/// A statement of a batch, as far as it matters for its Sync.
#[derive(Clone, Copy)]
pub(crate) struct Planned {
    pub(crate) kind: Kind,
    /// Whether it was answered quickly the last time.
    pub(crate) is_quick: bool,
}

/// The statements of a batch that have no Sync of their own.
pub(crate) struct SyncPlan {
    shares: Vec<bool>,
}

impl SyncPlan {
    /// `in_transaction` says whether a transaction is open before the batch.
    pub(crate) fn new(batch: &[Planned], server: Server, mut in_transaction: bool) -> Self {
        // In Picodata each statement is a transaction by itself; see `resume`.
        if server == Server::Picodata || !in_transaction {
            return SyncPlan { shares: Vec::new() };
        }
        let mut shares = Vec::with_capacity(batch.len());
        for pair in batch.windows(2) {
            // Anything else may end the transaction: COMMIT AND CHAIN if it fails, PREPARE TRANSACTION.
            in_transaction &= pair.iter().all(|one| {
                let kind = one.kind;
                kind.preparable
                    || matches!(
                        kind.facts.effect,
                        Effect::Savepoint | Effect::Release | Effect::RollbackTo
                    )
            });
            let may_share = |one: &Planned| {
                one.is_quick && one.kind.facts.effect == Effect::None && !one.kind.facts.is_empty()
            };
            shares.push(in_transaction && pair.iter().all(may_share));
        }
        SyncPlan { shares }
    }

    /// Returns the plan in which only the last statement that is sent has a Sync.
    pub(crate) fn single(batch: &[Planned]) -> Self {
        let last = batch.iter().rposition(|one| !one.kind.facts.is_empty());
        SyncPlan {
            shares: vec![true; last.unwrap_or_default()],
        }
    }

    /// Reports whether the statement at `index` has no Sync of its own.
    pub(crate) fn shares(&self, index: usize) -> bool {
        self.shares.get(index).copied().unwrap_or_default()
    }
}

/// Sets for each statement how many ReadyForQuery messages are to come, from its answer to the end of the batch.
pub(crate) fn count_syncs<'a>(steps: impl DoubleEndedIterator<Item = &'a mut BatchStatement>) {
    let mut syncs = 0;
    for step in steps.rev() {
        let response = step.response.as_ref();
        syncs += u64::from(response.is_some_and(|response| !response.shares_sync));
        step.syncs = syncs;
    }
}

impl PostgresSession {
    /// Returns the error of a failed transaction if the server has skipped a statement after an error of an earlier one.
    #[inline]
    pub(crate) fn check_passed_over(&self, statement: &BatchStatement) -> Result<(), Failure> {
        match self.channel.outstanding() >= statement.syncs {
            true => Ok(()),
            false => Err(Failure::of_response(ABORTED)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::{Dialect, Facts};

    /// Returns the indices of the statements without a Sync of their own.
    fn planned(server: Server, in_transaction: bool, texts: &[&str]) -> Vec<usize> {
        let planned = |text: &&str| Planned {
            kind: Kind::of(text, Facts::of(text, Dialect::Postgres)).unwrap(),
            is_quick: !text.contains("slow"),
        };
        let batch: Vec<_> = texts.iter().map(planned).collect();
        let plan = SyncPlan::new(&batch, server, in_transaction);
        let shares = (0..texts.len()).filter(|index| plan.shares(*index));
        shares.collect()
    }

    #[test]
    fn a_sync_is_shared_if_an_error_does_no_more_harm() {
        const READ: &str = "SELECT a FROM t WHERE b = $1";
        const WRITE: &str = "INSERT INTO t VALUES ($1)";
        let outside = |texts| planned(Server::Postgres, false, texts);
        assert_eq!(outside(&[READ, READ, READ]), [0; 0]);
        assert_eq!(outside(&["BEGIN", WRITE, WRITE, "COMMIT"]), [0; 0]);

        let inside = |texts| planned(Server::Postgres, true, texts);
        for end in ["COMMIT AND CHAIN", "PREPARE TRANSACTION 'a'", "DO 'x'"] {
            let shares = planned(Server::Postgres, true, &[WRITE, WRITE, end, WRITE, WRITE]);
            assert_eq!(shares, [0], "{end}");
        }
        assert_eq!(inside(&[WRITE, READ, "SELECT f(1)"]), [0, 1]);
        let savepoint = [
            WRITE,
            WRITE,
            "SAVEPOINT a",
            WRITE,
            WRITE,
            "ROLLBACK TO a",
            WRITE,
        ];
        assert_eq!(inside(&savepoint), [0, 3]);
        assert_eq!(inside(&[WRITE, WRITE, "COMMIT", WRITE, WRITE]), [0]);
        assert_eq!(inside(&[WRITE, "COMMIT", READ, READ]), [0; 0]);

        const SLOW: &str = "SELECT a FROM slow";
        assert_eq!(inside(&[WRITE, WRITE, SLOW, READ, READ]), [0, 3]);

        assert_eq!(planned(Server::Picodata, true, &[READ, READ]), [0; 0]);
    }
}
