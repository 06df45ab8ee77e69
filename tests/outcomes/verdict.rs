//! Compares the reports of a combination with what the observer has found.
//!
//! - Success means applied: all rows, or at least those that the program has read before it ended the reading.
//! - `Rejected`, `NotSent` and a retryable error mean that nothing is applied.
//! - Nothing is applied twice.
//! - A statement whose call has ended while it waited for a lock is not applied later.
//! - An everyday error of a statement that the server undoes as a whole is not `Unknown`. Many rows count as one
//!   statement, unless some of them are applied.
//! - A write that nothing disturbs succeeds, or is refused before it is sent.

use std::collections::HashMap;

use quorate::{Error, ErrorKind, Outcome};

use crate::case::{Call, Case, Failure, Scope};
use crate::program::{Program, Report, Reports, Success};
use crate::write::{Code, Statement};

/// For the id of each statement, the `n` of its rows.
pub(crate) type Found = HashMap<i64, Vec<i64>>;

#[derive(Debug, Default)]
pub(crate) struct Verdict {
    /// Each rule that is broken, with the details.
    pub(crate) faults: Vec<(&'static str, String)>,
    pub(crate) everyday_errors: usize,
    pub(crate) unknown_everyday_errors: usize,
    /// Whether an interruption has met the call at its point.
    pub(crate) was_interrupted: bool,
}

pub(crate) struct Evidence<'a> {
    pub(crate) case: Case,
    pub(crate) program: &'a Program,
    pub(crate) reports: &'a Reports,
    pub(crate) found: &'a Found,
    /// Whether the call has ended by its deadline or a cancellation while the server waited for the lock.
    pub(crate) ended_in_wait: bool,
}

impl Evidence<'_> {
    pub(crate) fn judge(&self) -> Verdict {
        let mut verdict = Verdict::default();
        for statement in self.program.statements() {
            self.judge_rows(statement, &mut verdict);
        }
        let is_committed = self.reports.transaction.as_ref().is_none_or(Result::is_ok);
        for report in &self.reports.statements {
            let statements = self.program.statements();
            let statements = statements.filter(|statement| report.ids.contains(&statement.id));
            match &report.result {
                Ok(success) if is_committed => {
                    self.judge_success(statements, success, &mut verdict)
                }
                Ok(_) => {}
                Err(error) => {
                    self.judge_error(statements, error, &mut verdict);
                    self.judge_cause(report, error, &mut verdict);
                }
            }
        }
        if let Some(Err(error)) = &self.reports.transaction {
            self.judge_error(self.program.statements(), error, &mut verdict);
            self.count_if_everyday(error, &mut verdict);
        }
        verdict
    }

    fn rows(&self, statement: &Statement) -> &[i64] {
        self.found.get(&statement.id).map_or(&[], Vec::as_slice)
    }

    fn judge_rows(&self, statement: &Statement, verdict: &mut Verdict) {
        let rows = self.rows(statement);
        let mut distinct = rows.to_vec();
        distinct.sort_unstable();
        distinct.dedup();
        if distinct.len() < rows.len() {
            verdict.faults.push(("applied twice", shown(rows)));
        }
        // Only the first was seen to wait. A later one of its batch may begin just when the test releases the lock.
        let mut statements = self.program.statements();
        let waiter = statements.find(|one| matches!(one.code, Code::Wait | Code::WaitAtCommit));
        let waits = waiter.is_some_and(|waiter| waiter.id == statement.id);
        if self.ended_in_wait && waits && rows.contains(&statement.at) {
            verdict
                .faults
                .push(("applied after its call had ended", shown(rows)));
        }
    }

    fn judge_success<'s>(
        &self,
        statements: impl Iterator<Item = &'s Statement>,
        success: &Success,
        verdict: &mut Verdict,
    ) {
        for statement in statements {
            let rows = self.rows(statement);
            let may_skip = statement.write.skips_conflicts && statement.code != Code::None;
            let is_there = |n: i64| rows.contains(&n) || may_skip && n == statement.at;
            let is_applied = match success {
                Success::Whole => (1..=statement.count()).all(is_there),
                Success::Rows(seen) => !rows.is_empty() && seen.iter().copied().all(is_there),
                Success::Unreported => true,
            };
            if !is_applied {
                let details = format!("{success:?}; {}", shown(rows));
                return verdict.faults.push(("success, but not applied", details));
            }
        }
    }

    fn judge_error<'s>(
        &self,
        statements: impl Iterator<Item = &'s Statement>,
        error: &Error,
        verdict: &mut Verdict,
    ) {
        let rule = match error.outcome() {
            _ if error.is_retryable() => "retryable, but applied",
            Outcome::Rejected => "rejected, but applied",
            Outcome::NotSent => "not sent, but applied",
            Outcome::Unknown => return,
        };
        let mut rows = statements.map(|statement| self.rows(statement));
        if let Some(rows) = rows.find(|rows| !rows.is_empty()) {
            verdict
                .faults
                .push((rule, format!("{error}; {}", shown(rows))));
        }
    }

    fn judge_cause(&self, report: &Report, error: &Error, verdict: &mut Verdict) {
        let Case {
            call,
            scope,
            failure,
            ..
        } = self.case;
        let is_undisturbed =
            (call, scope, failure) == (Call::Exec, Scope::Autocommit, Failure::None);
        let is_refused = matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::Misuse);
        if is_undisturbed && !is_refused {
            verdict
                .faults
                .push(("failed without a cause", error.to_string()));
        }
        // In a transaction that goes on after the error, the other sets of many rows stay.
        let has_kept = report.ids.iter().any(|id| self.found.contains_key(id));
        if report.is_single && !(matches!(call, Call::Many(_)) && has_kept) {
            self.count_if_everyday(error, verdict);
        }
    }

    fn count_if_everyday(&self, error: &Error, verdict: &mut Verdict) {
        use ErrorKind::{Busy, Constraint, Database};
        let is_of_server = matches!(error.kind(), Busy | Constraint | Database);
        let Case {
            write,
            call,
            failure,
            ..
        } = self.case;
        let is_one_of_several = matches!(call, Call::Batch(..) | Call::Many(_));
        let is_undone = write.is_atomic && !(write.rolls_back && is_one_of_several);
        if !(is_of_server && failure.is_everyday() && is_undone) {
            return;
        }
        verdict.everyday_errors += 1;
        if error.outcome() == Outcome::Unknown {
            verdict.unknown_everyday_errors += 1;
            verdict
                .faults
                .push(("an everyday error is unknown", error.to_string()));
        }
    }
}

fn shown(rows: &[i64]) -> String {
    format!(
        "found {} rows: {:?}",
        rows.len(),
        &rows[..rows.len().min(12)]
    )
}
