//! One connection's link to the leader, with the states that it keeps there and its write lock.

use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::dqlite::pages::{PageLink, Question, View};
use crate::dqlite::wire::extensions::{VIEW_HAS_REPLICA, VIEW_SLOTS, VIEW_WANTS_PAGES};
use crate::error::{ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::inner::retry_backoff;
use crate::process::PerProcess;
use crate::vfs::codes::is_of_connection;
use crate::vfs::snapshot::{Pin, Snapshot};
use crate::vfs::source::Source;
use crate::{system, thread};

/// For how long a lock waits for SQLite to begin again. Others are refused only after 50 ms.
const OFFER_TIME: Duration = Duration::from_millis(10);
/// A lock that takes longer to release is ended with its connection.
const RELEASE_TIME: Duration = Duration::from_millis(250);
/// After so many looks without an offer, the thread that ends them ends too.
const IDLE_LOOKS: u32 = 100;

pub(super) enum Lock {
    Free,
    /// It came with a newer state than SQLite had read. That state is the next snapshot, if SQLite begins again in time.
    Offered {
        until: Deadline,
        next: Option<Box<Snapshot>>,
        _counted: Arc<()>,
    },
    Held,
}

pub(super) struct Leader {
    link: Option<PageLink>,
    /// Count the links and the grants of the lock.
    pub(super) link_number: u64,
    pub(super) grant: u64,
    /// The bits of the slots that have a state.
    slots: u64,
    pub(super) lock: Lock,
    source: Arc<Source>,
}

impl Drop for Leader {
    fn drop(&mut self) {
        let is_idle = matches!(self.lock, Lock::Free) && self.slots == 0;
        if let Some(link) = self.link.take().filter(|link| is_idle && !link.is_broken()) {
            self.source.leader_links.put(link);
        }
    }
}

/// The connections that may have an offer, and whether a thread looks at them.
type Offers = (Vec<Weak<Mutex<Leader>>>, bool);

static OFFERS: PerProcess<Mutex<Offers>> = PerProcess::new();

impl Leader {
    pub(super) fn new(source: &Arc<Source>) -> Leader {
        Leader {
            source: Arc::clone(source),
            link: None,
            link_number: 0,
            grant: 0,
            slots: 0,
            lock: Lock::Free,
        }
    }

    /// Returns the link, which is a new one if the last was lost.
    pub(super) fn link(&mut self, deadline: Deadline) -> Result<&mut PageLink> {
        match &mut self.link {
            Some(link) => Ok(link),
            none => {
                let source = &self.source;
                let link = none.insert(match source.leader_links.take() {
                    Some(idle) => idle,
                    None => PageLink::to_leader(&source.client, source.terms, deadline)?,
                });
                self.link_number += 1;
                Ok(link)
            }
        }
    }

    /// Runs a request, and gives up a link that this has shown to be of no use.
    pub(super) fn run<R>(
        &mut self,
        deadline: Deadline,
        request: impl FnOnce(&mut PageLink) -> Result<R>,
    ) -> Result<R> {
        let link = self.link(deadline)?;
        let done = request(link);
        if link.is_broken() || done.as_ref().is_err_and(is_of_connection) {
            self.lose();
        } else if !link.has_lock() {
            self.lock = Lock::Free;
        }
        done
    }

    fn lose(&mut self) {
        if let Some(link) = self.link.take() {
            self.source.client.doubt(link.address());
            self.source.note_loss();
        }
        // No pin is that of the next link.
        (self.slots, self.lock) = (0, Lock::Free);
        self.link_number += 1;
    }

    /// Repeats an attempt for as long as it loses its link.
    pub(super) fn persist<R>(
        &mut self,
        deadline: Deadline,
        mut attempt: impl FnMut(&mut Leader) -> Result<R>,
    ) -> Result<R> {
        let mut backoff = None;
        loop {
            match attempt(self) {
                Err(error) if is_of_connection(&error) && Leader::pause(&mut backoff, deadline) => {
                }
                done => return done,
            }
        }
    }

    /// Reports whether there is time for another attempt. The first loss is usually that of a link which was idle during a failover.
    pub(super) fn pause(backoff: &mut Option<Backoff>, deadline: Deadline) -> bool {
        match backoff {
            Some(backoff) => backoff.pause(&Call::until(deadline)).is_ok(),
            none => {
                *none = Some(retry_backoff());
                !deadline.has_passed()
            }
        }
    }

    /// Returns the question for a view that is kept in another slot than `taken`.
    pub(super) fn question(&mut self, taken: u64, has_replica: bool) -> Question {
        let slot = if taken == 1 { 2 } else { 1 };
        self.slots |= slot;
        match has_replica {
            true => Question {
                after: u64::MAX,
                flags: slot | VIEW_HAS_REPLICA,
            },
            false => Question {
                after: self.source.cache.lock().known(),
                flags: slot | VIEW_WANTS_PAGES,
            },
        }
    }

    /// Takes note of the answer to a question that was asked at this time.
    pub(super) fn pin(&self, question: Question, asked: Moment, view: &View) -> Pin {
        if question.flags & VIEW_WANTS_PAGES != 0 {
            self.source.cache.lock().learn(question.after, view);
        }
        self.source.note_answer(asked, &view.version);
        let (entry, pages) = (view.version.entry, view.version.pages);
        Pin {
            link: self.link_number,
            slot: question.flags & VIEW_SLOTS,
            entry,
            pages,
            differing: Vec::new(),
        }
    }

    /// Lets the node drop all states but that of an offer. Never blocks.
    pub(super) fn end_snapshot(&mut self) {
        self.end_views(self.slots & !self.offered_slot());
    }

    pub(super) fn offered_slot(&self) -> u64 {
        match &self.lock {
            Lock::Offered {
                next: Some(next), ..
            } => next.slot_on(self.link_number),
            _ => 0,
        }
    }

    fn end_views(&mut self, slots: u64) {
        self.slots &= !slots;
        if slots != 0
            && self
                .link
                .as_mut()
                .is_some_and(|link| link.end_views(slots).is_err())
        {
            self.lose();
        }
    }

    /// Takes the write lock: see [`PageLink::lock`].
    pub(super) fn take_lock(
        &mut self,
        question: Option<Question>,
        deadline: Deadline,
    ) -> Result<Option<View>> {
        let view = loop {
            // A lock that waits for another connection of this process is about to be taken or released, however slow the machine is.
            let is_offered = Arc::strong_count(&self.source.offers) > 1;
            match self.run(deadline, |link| link.lock(question, deadline)) {
                Err(error)
                    if error.kind() == ErrorKind::Busy && is_offered && !deadline.has_passed() =>
                {
                    system::sleep(OFFER_TIME / 10)
                }
                view => break view,
            }
        };
        if self.link.as_ref().is_some_and(PageLink::has_lock) {
            self.grant += 1;
            self.lock = Lock::Held;
        }
        view
    }

    /// Releases the lock, if the connection has it. After an error, it has ended with the link.
    pub(super) fn unlock(&mut self, deadline: Deadline) -> Result<()> {
        let offered = self.offered_slot();
        if let Lock::Free = self.lock {
            return Ok(());
        }
        let done = self.run(deadline, |link| link.unlock(deadline));
        match done {
            Ok(()) => self.end_views(offered),
            Err(_) => self.lose(),
        }
        done
    }

    /// Keeps the lock for a moment. `shared` has this very connection.
    pub(super) fn offer(&mut self, next: Snapshot, shared: &Arc<Mutex<Leader>>) -> Result<()> {
        self.lock = Lock::Offered {
            until: Deadline::after(OFFER_TIME),
            next: Some(Box::new(next)),
            _counted: Arc::clone(&self.source.offers),
        };
        let (all, has_thread) = &mut *OFFERS.get().lock();
        if !all.iter().any(|one| one.as_ptr() == Arc::as_ptr(shared)) {
            all.push(Arc::downgrade(shared));
        }
        *has_thread = *has_thread || thread::start("quorate-offers", end_offers).is_ok();
        match *has_thread {
            true => Ok(()),
            false => self.unlock(Deadline::after(RELEASE_TIME)),
        }
    }

    /// Releases a lock for which SQLite has not come back, and reports whether one is still offered.
    fn review_offer(&mut self) -> bool {
        if matches!(self.lock, Lock::Offered { until, .. } if until.has_passed())
            && let Err(error) = self.unlock(Deadline::after(RELEASE_TIME))
            && error.kind() != ErrorKind::NotLeader
        {
            (self.source.config.logger).debug(format_args!(
                "a write lock has ended with its connection: {error}"
            ));
        }
        matches!(self.lock, Lock::Offered { .. })
    }
}

/// A program may have no busy handler, or may have read already. SQLite then never begins again, and tells nobody.
fn end_offers() {
    let mut idle = 0;
    loop {
        system::sleep(OFFER_TIME / 2);
        let mut open = {
            let (all, has_thread) = &mut *OFFERS.get().lock();
            idle = if all.is_empty() { idle + 1 } else { 0 };
            if idle == IDLE_LOOKS {
                *has_thread = false;
                return;
            }
            std::mem::take(all)
        };
        open.retain(|one| {
            one.upgrade()
                .is_some_and(|one| one.try_lock().is_none_or(|mut one| one.review_offer()))
        });
        let (all, _) = &mut *OFFERS.get().lock();
        open.retain(|one| !all.iter().any(|other| other.ptr_eq(one)));
        all.append(&mut open);
    }
}
