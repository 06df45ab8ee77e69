//! What a session remembers of requests that it has asked the node to stop (`stopping`).

use std::time::Duration;

use crate::dqlite::session::draining::Drain;
use crate::dqlite::session::kind::Kind;
use crate::error::{Error, Result};
use crate::net::deadline::Moment;
use crate::net::dial::Dialer;

/// The most statements of a batch whose answers a node can always write while nobody reads them.
const MOST_UNREAD: usize = 2048;

/// What depends on requests that are not answered yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stake {
    /// They only read, so the transaction can go on.
    Nothing,
    /// They may write, or begin or end a transaction.
    Changes,
    /// The same, and the node might wait with the lock until their answers are read.
    Lock,
}

impl Stake {
    pub(super) fn of(kind: Kind) -> Stake {
        match (kind.rows, kind.facts.returning) {
            (true, false) => Stake::Nothing,
            (true, true) => Stake::Lock,
            (false, _) => Stake::Changes,
        }
    }
}

#[derive(Default)]
pub(super) struct Stop {
    /// When an INTERRUPT was sent that is not answered yet.
    asked: Option<Moment>,
    /// The error of the call that has left the answers before it to the next call.
    abandoned: Option<Error>,
    /// `Some` while a thread has the channel.
    drain: Option<Drain>,
    /// For a second connection to the node.
    dialer: Option<Box<Dialer>>,
}

impl Stop {
    #[inline]
    pub(super) fn is_asked(&self) -> bool {
        self.asked.is_some()
    }

    pub(super) fn is_abandoned(&self) -> bool {
        self.abandoned.is_some()
    }

    pub(super) fn note_asked(&mut self) {
        self.asked = Some(Moment::now());
    }

    pub(super) fn note_abandoned(&mut self, error: &Error) {
        self.abandoned = Some(error.copy());
    }

    pub(super) fn note_draining(&mut self, drain: Drain) {
        self.asked.get_or_insert_with(Moment::now);
        self.drain = Some(drain);
    }

    pub(super) fn drain(&mut self) -> Option<&mut Drain> {
        self.drain.as_mut()
    }

    pub(super) fn note_drained(&mut self) {
        self.drain = None;
    }

    pub(super) fn dialer(&self) -> Option<&Dialer> {
        self.dialer.as_deref()
    }

    pub(super) fn set_dialer(&mut self, dialer: Dialer) {
        self.dialer = Some(Box::new(dialer));
    }

    /// Returns what is left of `time`, counted from the INTERRUPT.
    pub(super) fn left_of(&self, time: Duration) -> Duration {
        let passed = self.asked.map(|asked| Moment::now().since(asked));
        time.saturating_sub(passed.unwrap_or_default())
    }

    /// Fails for each statement of a batch that was abandoned.
    pub(super) fn check(&self) -> Result<()> {
        (self.abandoned.as_ref()).map_or(Ok(()), |error| Err(error.copy()))
    }

    /// Returns what depends on the statements of a batch that are not answered. That is nothing once they are abandoned.
    pub(super) fn stake_of_batch(&self, kinds: impl Iterator<Item = Kind>) -> Stake {
        let (mut changes, mut may_block) = (false, false);
        for (index, kind) in kinds.take_while(|_| !self.is_abandoned()).enumerate() {
            changes |= Stake::of(kind) != Stake::Nothing;
            may_block |= kind.rows || index >= MOST_UNREAD;
        }
        match (changes, may_block) {
            (false, _) => Stake::Nothing,
            (true, false) => Stake::Changes,
            (true, true) => Stake::Lock,
        }
    }

    pub(super) fn clear(&mut self) {
        (self.asked, self.abandoned) = (None, None);
    }
}
