//! The transactions of one connection: its snapshots, their pages, and the write lock. It knows nothing of SQLite's protocol.

use std::cell::LazyCell;
use std::sync::Arc;
use std::time::Duration;

use crate::dqlite::pages::Question;
use crate::dqlite::wire::extensions::MOST_VIEW_PAGES;
use crate::error::{ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::deadline::{Deadline, Moment};
use crate::net::replica::{Miss, Page};
use crate::system;
use crate::vfs::codes::{another_has_committed, lost_snapshot, old_snapshot};
use crate::vfs::leader::{Leader, Lock};
use crate::vfs::local::Local;
use crate::vfs::snapshot::{Base, Pin, Snapshot};
use crate::vfs::source::Source;
use crate::vfs::spool::NewTemporary;

/// Between two looks at commits that are about to be applied.
const APPLY_PAUSE: Duration = Duration::from_micros(200);

/// The pages that were fetched last.
#[derive(Default)]
struct Run {
    first: u32,
    pages: Vec<Page>,
}

impl Run {
    fn get(&self, number: u32) -> Option<&Page> {
        self.pages.get(number.checked_sub(self.first)? as usize)
    }

    /// A scan gets twice as many pages each time. It leaves out those of other tables, so it may skip some.
    fn count_from(&self, number: u32) -> u32 {
        let count = self.pages.len() as u32;
        let is_scan = number
            .checked_sub(self.first + count)
            .is_some_and(|gap| gap <= count);
        if is_scan {
            (2 * count).clamp(1, MOST_VIEW_PAGES)
        } else {
            1
        }
    }
}

pub(super) struct Database {
    pub(super) source: Arc<Source>,
    pub(super) temporary: NewTemporary,
    /// The thread that ends offers has it too.
    pub(super) leader: Arc<Mutex<Leader>>,
    /// Whether the leader has been asked since the last snapshot ended, or has made an offer. Local reads leave it alone.
    uses_leader: bool,
    local: Local,
    pub(super) snapshot: Option<Snapshot>,
    run: Run,
}

impl Database {
    pub(super) fn new(source: Arc<Source>, temporary: NewTemporary) -> Database {
        Database {
            leader: Arc::new(Mutex::new(Leader::new(&source))),
            uses_leader: false,
            local: Local::new(&source),
            source,
            temporary,
            snapshot: None,
            run: Run::default(),
        }
    }

    /// Takes a snapshot. With `will_write`, SQLite is known to ask for the lock next, so that may show commits which are not applied.
    pub(super) fn begin(&mut self, will_write: bool) -> Result<&Snapshot> {
        let snapshot = match self.take_offer(will_write) {
            Some(offered) => offered,
            None => {
                // A local read asks for no time.
                let deadline = LazyCell::new(|| self.source.deadline());
                self.local.open(|| *deadline);
                match self.local.begin() {
                    Some(version) => Snapshot::new(version, None),
                    None => self
                        .ask_leader(*deadline)
                        .inspect_err(|_| self.local.keep(0))?,
                }
            }
        };
        self.source.note_change(snapshot.version.changed);
        Ok(self.snapshot.insert(snapshot))
    }

    fn take_offer(&mut self, will_write: bool) -> Option<Snapshot> {
        let mut leader = self.uses_leader.then(|| self.leader.lock())?;
        let Lock::Offered { next, .. } = &mut leader.lock else {
            return None;
        };
        let offered = *next.take()?;
        if offered.base == Base::Ahead && !will_write {
            return None;
        }
        self.local.keep(offered.version.entry);
        Some(offered)
    }

    fn ask_leader(&mut self, deadline: Deadline) -> Result<Snapshot> {
        self.uses_leader = true;
        let has_replica = self.local.is_open();
        let (view, pin) = self.leader.lock().persist(deadline, |leader| {
            loop {
                leader.link(deadline)?;
                let (question, asked) = (leader.question(0, has_replica), Moment::now());
                let view = leader.run(deadline, |link| link.view(question, deadline))?;
                let pin = leader.pin(question, asked, &view);
                // Under a lock that is offered, nothing follows the commits that lie ahead.
                if view.ahead.is_empty() {
                    return Ok((view, pin));
                }
                system::sleep(APPLY_PAUSE);
            }
        })?;
        if view.version.pages == 0 {
            self.local.try_soon();
        }
        self.local.keep(view.version.entry);
        self.source.refresh(deadline);
        Ok(Snapshot::new(view.version, Some(pin)))
    }

    /// Ends the snapshot. Never blocks.
    pub(super) fn end(&mut self) {
        self.snapshot = None;
        self.run = Run::default();
        self.local.keep(0);
        if self.uses_leader {
            let mut leader = self.leader.lock();
            leader.end_snapshot();
            self.uses_leader = !matches!(leader.lock, Lock::Free);
        }
    }

    /// Reads a page of the snapshot, which must have it.
    pub(super) fn read(&mut self, number: u32, page: &mut Page) -> Result<()> {
        let snapshot = self
            .snapshot
            .as_mut()
            .filter(|snapshot| !snapshot.is_lost)
            .ok_or_else(lost_snapshot)?;
        for layer in snapshot.layers.iter_mut().rev() {
            if layer.read(number, page)? {
                return Ok(());
            }
        }
        let version = snapshot.version;
        // A commit has added it as a free page.
        if number > version.pages {
            page.fill(0);
            return Ok(());
        }
        if let Some(fetched) = self.run.get(number) {
            *page = *fetched;
            return Ok(());
        }
        let Err(miss) = self.local.read(&version, number, page) else {
            return Ok(());
        };
        if let Some(cached) = self.source.cache.lock().get(&version, number) {
            *page = *cached;
            return Ok(());
        }
        let (count, deadline) = (
            self.run.count_from(number).min(version.pages - number + 1),
            self.source.deadline(),
        );
        let local =
            (miss == Miss::AskNode).then(|| self.local.fetch(&version, number, count, deadline));
        let pages = match local.flatten() {
            Some(pages) => pages,
            None => {
                self.uses_leader = true;
                let fetched = self.leader.lock().persist(deadline, |leader| {
                    fetch(leader, snapshot, number, count, deadline)
                });
                snapshot.is_lost = fetched
                    .as_ref()
                    .is_err_and(|error| error.kind() == ErrorKind::Busy);
                let pages = fetched.map_err(|error| {
                    if snapshot.is_lost {
                        lost_snapshot()
                    } else {
                        error
                    }
                })?;
                self.source.cache.lock().put(&version, number, &pages);
                pages
            }
        };
        self.run = Run {
            first: number,
            pages,
        };
        *page = *self.run.get(number).ok_or_else(lost_snapshot)?;
        Ok(())
    }

    /// Takes the write lock. If the snapshot is not the newest state, this fails as busy, and reports whether the lock is offered.
    pub(super) fn lock(&mut self, is_offered: &mut bool) -> Result<()> {
        self.uses_leader = true;
        let (shared, deadline) = (Arc::clone(&self.leader), self.source.deadline());
        let mut leader = shared.lock();
        let snapshot = self
            .snapshot
            .as_ref()
            .filter(|snapshot| !snapshot.is_lost)
            .ok_or_else(lost_snapshot)?;
        if matches!(leader.lock, Lock::Offered { .. }) && snapshot.grant == Some(leader.grant) {
            leader.lock = Lock::Held;
            return Ok(());
        }
        let newest = leader.persist(deadline, |leader| self.newest_under_lock(leader, deadline));
        let mut newest = newest.or_else(|error| leader.unlock(deadline).and(Err(error)))?;
        newest.grant = Some(leader.grant);
        self.source.refresh(deadline);
        let snapshot = self.snapshot.as_mut().ok_or_else(lost_snapshot)?;
        if newest.base == Base::Ahead || !snapshot.is_still(&newest.version) {
            leader.offer(newest, &shared)?;
            *is_offered = true;
            return Err(another_has_committed());
        }
        leader.lock = Lock::Held;
        // The connection's earlier commits are now a part of the state under them.
        if !snapshot.layers.is_empty() {
            self.local.keep(newest.version.entry);
            (*snapshot, self.run) = (newest, Run::default());
        }
        snapshot.grant = Some(leader.grant);
        Ok(())
    }

    fn newest_under_lock(&mut self, leader: &mut Leader, deadline: Deadline) -> Result<Snapshot> {
        let address = leader.link(deadline)?.address().to_owned();
        let taken = self
            .snapshot
            .as_ref()
            .map_or(0, |snapshot| snapshot.slot_on(leader.link_number));
        // The leader's own machine needs no view, since the lock is granted once all earlier commits are applied.
        let looks = self.local.is_at(&address) && !self.source.terms.answers_early;
        let (question, asked) = (
            (!looks).then(|| leader.question(taken, self.local.is_open())),
            Moment::now(),
        );
        let view = match leader.lock {
            Lock::Free => leader.take_lock(question, deadline)?,
            _ => None,
        };
        if looks && let Some(version) = self.local.look_at(&address) {
            return Ok(Snapshot::new(version, None));
        }
        let question = question.unwrap_or_else(|| leader.question(taken, self.local.is_open()));
        let view = view.map_or_else(
            || leader.run(deadline, |link| link.view(question, deadline)),
            Ok,
        )?;
        Snapshot::of_view(&view, leader.pin(question, asked, &view), &self.temporary)
    }

    /// Releases the write lock without a commit. Fails if the transaction has read commits that may be lost.
    pub(super) fn unlock(&mut self) -> Result<()> {
        let mut leader = self.leader.lock();
        let is_held = matches!(leader.lock, Lock::Held);
        let is_released = is_held && leader.unlock(self.source.deadline()).is_ok();
        match &mut self.snapshot {
            Some(snapshot) if snapshot.base == Base::Ahead => {
                (snapshot.base, snapshot.is_lost) = (Base::Passed, !is_released);
                is_released.ok_or_else(|| {
                    old_snapshot("the leader was lost with commits that this transaction has read")
                })
            }
            _ => Ok(()),
        }
    }
}

/// Returns at least one page, and at most `count`.
fn fetch(
    leader: &mut Leader,
    snapshot: &mut Snapshot,
    first: u32,
    count: u32,
    deadline: Deadline,
) -> Result<Vec<Page>> {
    leader.link(deadline)?;
    let pin = match snapshot
        .pin
        .take()
        .filter(|pin| pin.link == leader.link_number)
    {
        Some(pin) => pin,
        None => pin_again(leader, snapshot, deadline)?,
    };
    let pin = snapshot.pin.insert(pin);
    let next_differing = pin
        .differing
        .get(pin.differing.partition_point(|number| *number < first));
    let end = next_differing
        .copied()
        .unwrap_or(u32::MAX)
        .min(pin.pages.saturating_add(1));
    match count.min(end.saturating_sub(first)) {
        0 => Err(lost_snapshot()),
        count => leader.run(deadline, |link| {
            Ok(link.pages(pin.entry, first, count, deadline)?.to_vec())
        }),
    }
}

/// Has a leader that does not know the snapshot keep its present state, and tell how that differs.
fn pin_again(leader: &mut Leader, snapshot: &Snapshot, deadline: Deadline) -> Result<Pin> {
    let question = Question {
        after: snapshot.version.entry,
        ..leader.question(leader.offered_slot(), true)
    };
    let asked = Moment::now();
    let view = leader.run(deadline, |link| link.view(question, deadline))?;
    let pin = leader.pin(question, asked, &view);
    let differing = view.written.filter(|_| snapshot.is_known_to(&view.version));
    Ok(Pin {
        differing: differing.ok_or_else(lost_snapshot)?,
        ..pin
    })
}
