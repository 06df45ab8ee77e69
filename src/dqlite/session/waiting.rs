//! How long a request may wait for the write lock in the queue of a native node.
//!
//! The wait ends before the call does. So a write that has only waited is refused by the node, and is known not to be applied.

use std::time::Duration;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::wire::extensions::{
    BEGINS_WHOLE, COARSE_WAIT, COMMITS_BATCH, FOLLOWER_COARSE_WAIT, FOLLOWER_WAIT_IS_COARSE,
    FOLLOWER_WAIT_MASK, FOLLOWS, LIMITS_WAIT, NEEDS_TRANSACTION, WAIT_IS_COARSE, WAIT_MASK,
    WAIT_NEEDS_TRANSACTION,
};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::writers::time_to_wait;
use crate::sql::{Effect, Span, Writes};

/// Far more than a node lets a request without a limit wait for one owner of the lock.
const AMPLE_TIME: Duration = Duration::from_secs(1);

/// Takes the lock ahead of a write, and so waits as that would.
pub(super) const TAKE_LOCK: &str = "BEGIN IMMEDIATE";

/// What the header of a request tells a native node.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Terms {
    /// It is meant for an open transaction, and must not run without one.
    pub(super) needs_transaction: bool,
    pub(super) place: Place,
    /// `None` if it needs no lock, or leaves its wait to the node.
    pub(super) wait: Option<Duration>,
}

/// What a request is to those that are sent with it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Place {
    /// The program has had the answers to all before it, or it is a ROLLBACK or a ROLLBACK TO.
    #[default]
    Alone,
    /// It begins a transaction whose commit is sent with it. One that begins with the lock has no need to say so.
    BeginsWhole,
    /// It must not run after a failure in its transaction.
    Follows,
    /// The same, for a commit. It then rolls back, as after a failure of its own.
    CommitsWhole,
}

impl Terms {
    /// Returns the field `extra` of the header. A wait beyond its range is cut short, and `connection/recovery` asks again.
    #[inline]
    pub(super) fn extra(self) -> u16 {
        let limited = |wait: Duration, mask: u16, is_coarse: u16, unit: u64| {
            let millis = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
            let limit = match millis <= u64::from(mask) {
                true => millis as u16,
                false => is_coarse | (millis / unit).min(mask.into()) as u16,
            };
            limit | (WAIT_NEEDS_TRANSACTION * u16::from(self.needs_transaction))
        };
        match (self.place, self.wait) {
            (Place::BeginsWhole, _) => BEGINS_WHOLE,
            (Place::CommitsWhole, _) => COMMITS_BATCH,
            (Place::Follows, wait) => {
                let (mask, is_coarse) = (FOLLOWER_WAIT_MASK, FOLLOWER_WAIT_IS_COARSE);
                let wait = wait.unwrap_or_default();
                FOLLOWS | limited(wait, mask, is_coarse, FOLLOWER_COARSE_WAIT)
            }
            (Place::Alone, Some(wait)) => {
                LIMITS_WAIT | limited(wait, WAIT_MASK, WAIT_IS_COARSE, COARSE_WAIT)
            }
            (Place::Alone, None) => NEEDS_TRANSACTION * u16::from(self.needs_transaction),
        }
    }
}

impl Kind {
    /// Reports whether it belongs into the transaction that is open, and neither begins nor ends one.
    fn is_inner(&self) -> bool {
        match self.facts.has_several() {
            true => self.facts.effect == Effect::None && !self.facts.may_end_transaction(true),
            false => !matches!(self.facts.effect, Effect::Begin | Effect::End),
        }
    }

    /// The EXPLAIN of a write needs the lock too.
    fn may_need_lock(&self) -> bool {
        let facts = &self.facts;
        let only_reads = facts.writes == Writes::Nothing && self.is_preparable();
        let only_controls = facts.effect != Effect::None && !facts.locks && !facts.has_several();
        !only_reads && !only_controls && !facts.is_empty()
    }
}

impl DqliteSession {
    /// Returns how long one statement may wait: for what is left of `busy_timeout`, and of its call.
    #[inline]
    pub(super) fn lock_wait(&self, call: &Call<'_>) -> Duration {
        let left = self.end_of_waits.remaining().unwrap_or(Duration::MAX);
        time_to_wait(left.min(self.setup.busy_timeout()), call.deadline)
    }

    /// Without a limit, the node lets a write wait behind short ones only. So do go-dqlite's, whose replacement has this setting.
    #[inline]
    pub(super) fn leaves_wait_to_node(&self, call: &Call<'_>) -> bool {
        self.setup.busy_timeout().is_zero()
            && (call.deadline.remaining()).is_none_or(|left| left > AMPLE_TIME)
    }

    /// Returns the terms of a text that is sent by itself.
    #[inline]
    pub(super) fn terms_of(&self, kind: Kind, call: &Call<'_>) -> Terms {
        // A text that gives up after its first statement cannot be run again, so it waits for as long as its call lasts.
        let waits_later =
            kind.facts.has_several() && !(self.is_sent_whole(kind) && kind.facts.locks);
        let wait = || match waits_later {
            _ if kind.is_trial => Duration::ZERO,
            true => {
                let left = self.end_of_later_waits.remaining();
                time_to_wait(left.unwrap_or(Duration::MAX), call.deadline)
            }
            false => self.lock_wait(call),
        };
        let is_up_to_node = || !waits_later && self.leaves_wait_to_node(call);
        Terms {
            needs_transaction: self.transaction.is_open() && kind.is_inner(),
            place: Place::Alone,
            wait: (kind.may_need_lock() && !is_up_to_node()).then(wait),
        }
    }

    /// Returns the transactions that a batch commits.
    pub(super) fn spans_of(&self, kinds: impl Iterator<Item = Kind>) -> Vec<Span> {
        let open = (self.transaction.is_open()).then(|| self.transaction.by_savepoint());
        Span::all(kinds.map(|kind| kind.facts), open)
    }

    /// Returns the terms of each statement of a batch, for what it finds if those before it succeed.
    ///
    /// A transaction waits only once. The waits follow each other, so each gets a share of the time until `deadline`.
    pub(super) fn terms_of_batch(
        &self,
        kinds: impl Iterator<Item = Kind> + Clone,
        deadline: Deadline,
    ) -> Vec<Terms> {
        let mut is_open = self.transaction.is_open();
        let mut by_savepoint = self.transaction.by_savepoint();
        let mut has_waited = is_open && !self.transaction.is_blank();
        let (mut all, mut waiting) = (Vec::new(), Vec::new());
        let spans = self.spans_of(kinds.clone());
        let (mut follows, mut ends_whole) = (false, None);
        for (index, kind) in kinds.enumerate() {
            let span = Span::around(&spans, index);
            let begin = span.and_then(|span| span.begin);
            let place = match kind.facts {
                _ if index == 0 && is_open => Place::Alone,
                _ if begin == Some(index) && !kind.may_need_lock() => Place::BeginsWhole,
                facts if !follows || facts.is_rollback() => Place::Alone,
                // No savepoint is set behind a failure, so its success undoes that.
                facts if facts.effect == Effect::RollbackTo => Place::Alone,
                facts if facts.effect == Effect::End || ends_whole == Some(index) => {
                    Place::CommitsWhole
                }
                _ => Place::Follows,
            };
            follows |= self.channel.is_native() && !kind.facts.is_empty();
            ends_whole = begin.and(span).map(|span| span.commit);
            all.push(Terms {
                needs_transaction: is_open && kind.is_inner(),
                place,
                wait: kind.may_need_lock().then_some(Duration::ZERO),
            });
            if kind.may_need_lock() && !has_waited {
                waiting.push(index);
            }
            let is_inner_release = kind.facts.effect == Effect::Release
                && !kind.facts.has_several()
                && spans
                    .binary_search_by_key(&index, |span| span.commit)
                    .is_err();
            is_open &= begin.is_some()
                || is_inner_release
                || !kind.facts.may_end_transaction(by_savepoint);
            if !is_open && matches!(kind.facts.effect, Effect::Begin | Effect::Savepoint) {
                (is_open, has_waited) = (true, false);
                by_savepoint = kind.facts.effect == Effect::Savepoint;
            }
            let locks = kind.facts.locks || kind.has_counts() || kind.facts.defines;
            has_waited = is_open && (has_waited || locks);
        }
        let shares = u32::try_from(waiting.len()).unwrap_or(u32::MAX).max(1);
        let wait = (time_to_wait(Duration::MAX, deadline) / shares).min(self.setup.busy_timeout());
        // The first may have waited in the pool already.
        let mut left = self.end_of_waits.remaining();
        for index in waiting {
            all[index].wait = Some(left.take().map_or(wait, |left| left.min(wait)));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_reads_no_longer_wait_than_was_meant() {
        let follower = (FOLLOWER_WAIT_MASK, FOLLOWER_WAIT_IS_COARSE);
        for (place, (mask, is_coarse), coarse) in [
            (Place::Alone, (WAIT_MASK, WAIT_IS_COARSE), COARSE_WAIT),
            (Place::Follows, follower, FOLLOWER_COARSE_WAIT),
        ] {
            let longest = u64::from(mask) * coarse;
            for millis in (0..20_000).chain([longest - 1, longest, longest + coarse, u64::MAX]) {
                for needs_transaction in [false, true] {
                    let wait = Some(Duration::from_millis(millis));
                    let terms = Terms {
                        needs_transaction,
                        place,
                        wait,
                    };
                    let has = |bit| terms.extra() & bit != 0;
                    let unit = if has(is_coarse) { coarse } else { 1 };
                    let read = u64::from(terms.extra() & mask) * unit;
                    assert!(read <= millis && read + unit > millis.min(longest));
                    assert_eq!(has(WAIT_NEEDS_TRANSACTION), needs_transaction);
                    assert_eq!(has(LIMITS_WAIT), place == Place::Alone);
                    assert!(has(LIMITS_WAIT) || has(FOLLOWS));
                }
            }
        }
    }
}
