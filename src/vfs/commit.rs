//! Sends the pages of a transaction to the leader, through failovers, so that they are applied at most once.

use std::time::Duration;

use crate::dqlite::pages::{Committed, Fate, Pages};
use crate::dqlite::wire::WORD;
use crate::dqlite::wire::extensions::BASE_IS_AHEAD;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::deadline::Deadline;
use crate::net::replica::{PAGE_SIZE, Page};
use crate::system;
use crate::vfs::codes::{another_has_committed, is_of_connection, lost_snapshot, old_snapshot};
use crate::vfs::database::Database;
use crate::vfs::leader::{Leader, Lock};
use crate::vfs::overlay::Overlay;
use crate::vfs::snapshot::{Base, Snapshot};
use crate::vfs::source::Source;

/// SQLite never uses the page at 1 GiB.
const LOCK_PAGE: u32 = 0x4000_0000 / PAGE_SIZE as u32 + 1;
/// The pages of one request.
const STEP: usize = 256;
/// For how long a transaction that has lost its lock waits for another owner, which may be its own old connection; and between two tries.
const RELOCKING: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(2));

struct Commit<'a> {
    changes: &'a mut Overlay,
    /// The size that it leaves.
    pages: u32,
    id: u64,
    /// Makes the first page that of a node.
    adapt: fn(&mut Page),
}

impl Commit<'_> {
    /// A node takes no gaps, and SQLite writes no new page that it has freed again.
    fn numbers(&self, before: u32) -> Vec<u32> {
        let old = self
            .changes
            .numbers()
            .take_while(|number| *number <= before.min(self.pages));
        old.chain(before + 1..=self.pages)
            .filter(|number| *number != LOCK_PAGE)
            .collect()
    }

    /// Each request has the whole `timeout`.
    fn send(
        &mut self,
        leader: &mut Leader,
        snapshot: &Snapshot,
        source: &Source,
        deadline: &mut Deadline,
    ) -> Result<Committed> {
        let base = match snapshot.base {
            Base::Entry(entry) => entry,
            Base::Ahead => BASE_IS_AHEAD,
            Base::Passed => return Err(another_has_committed()),
        };
        let numbers = self.numbers(snapshot.pages);
        let (mut steps, mut items) = (numbers.chunks(STEP).peekable(), Vec::new());
        while let Some(step) = steps.next() {
            items.clear();
            items.resize(step.len() * (WORD + PAGE_SIZE), 0);
            for (number, item) in step
                .iter()
                .zip(items.as_chunks_mut::<{ WORD + PAGE_SIZE }>().0)
            {
                item[..WORD].copy_from_slice(&u64::from(*number).to_le_bytes());
                let page = item.last_chunk_mut().expect("BUG: an item has a page");
                if self.changes.read(*number, page)? && *number == 1 {
                    (self.adapt)(page);
                }
            }
            let pages = Pages {
                items: &items,
                size: steps.peek().is_none().then_some(self.pages),
                base,
                id: self.id,
            };
            if let Some(committed) = leader.run(*deadline, |link| link.put(&pages, *deadline))? {
                return Ok(committed);
            }
            *deadline = source.deadline();
        }
        Err(Error::new(ErrorKind::Internal, "a commit has no pages"))
    }

    /// Takes the lock again, and finds out what has become of the commit. Returns `None` if it has to be sent.
    ///
    /// An earlier attempt can be applied only while its connection has the lock, and only to its base.
    fn recover(
        &self,
        leader: &mut Leader,
        snapshot: &Snapshot,
        in_doubt: &mut bool,
        deadline: Deadline,
    ) -> Result<Option<Committed>> {
        let mut patience = None;
        loop {
            if matches!(leader.lock, Lock::Free) {
                match leader.take_lock(None, deadline) {
                    Err(error) if error.kind() != ErrorKind::Busy => return Err(error),
                    _ => {}
                }
            }
            let has_lock = !matches!(leader.lock, Lock::Free);
            let (fate, node) = leader.run(deadline, |link| {
                link.fate(self.id, snapshot.entry(), deadline)
            })?;
            let is_known = snapshot.is_known_to(&node);
            let is_passed = snapshot.base != Base::Ahead && node.changed > snapshot.entry();
            match fate {
                Fate::AppliedIn(entry) => {
                    return Ok(Some(Committed {
                        entry,
                        is_last: false,
                    }));
                }
                Fate::Absent if is_known && (has_lock || is_passed) => *in_doubt = false,
                Fate::Forgotten if has_lock && snapshot.is_still(&node) => *in_doubt = false,
                Fate::Forgotten if *in_doubt && (has_lock || is_passed) => return Err(forgotten()),
                _ if *in_doubt && !is_known => return Err(forgotten()),
                _ => {}
            }
            if !*in_doubt && (fate == Fate::Pending || !snapshot.is_still(&node)) {
                return Err(another_has_committed());
            }
            if !*in_doubt && has_lock {
                return Ok(None);
            }
            let patience = *patience.get_or_insert_with(|| Deadline::after(RELOCKING.0));
            if deadline.has_passed() || (!*in_doubt && patience.has_passed()) {
                return Err(old_snapshot(
                    "another connection has taken the write lock during a failover",
                ));
            }
            system::sleep(RELOCKING.1);
        }
    }
}

fn forgotten() -> Error {
    Error::new(
        ErrorKind::Node,
        "the leader's log does not reach back to the commit",
    )
}

impl Database {
    /// Commits, and releases the lock. After an error, nothing is applied unless it has [`Outcome::Unknown`].
    pub(super) fn commit(
        &mut self,
        mut changes: Overlay,
        pages: u32,
        id: u64,
        adapt: fn(&mut Page),
    ) -> Result<()> {
        let snapshot = self
            .snapshot
            .as_mut()
            .filter(|snapshot| !snapshot.is_lost)
            .ok_or_else(lost_snapshot)?;
        let mut commit = Commit {
            changes: &mut changes,
            pages,
            id,
            adapt,
        };
        let (mut leader, mut deadline, mut in_doubt) =
            (self.leader.lock(), self.source.deadline(), false);
        let mut backoff = None;
        let committed = loop {
            let has_lock = matches!(leader.lock, Lock::Held)
                && snapshot.grant == Some(leader.grant)
                && !in_doubt;
            let recovered = if has_lock {
                Ok(None)
            } else {
                commit.recover(&mut leader, snapshot, &mut in_doubt, deadline)
            };
            let error = match recovered {
                Ok(Some(committed)) => break Ok(committed),
                Ok(None) => match commit.send(&mut leader, snapshot, &self.source, &mut deadline) {
                    Ok(committed) => break Ok(committed),
                    Err(error) if error.outcome() == Outcome::Unknown => {
                        in_doubt = true;
                        error
                    }
                    Err(error) if is_of_connection(&error) => error,
                    Err(error) => break Err(error),
                },
                Err(error) if is_of_connection(&error) => error,
                Err(error) => break Err(error),
            };
            if !Leader::pause(&mut backoff, deadline) {
                break Err(error);
            }
        };
        // It has the lock only after a refusal or a recovery, and the link ends that if this fails.
        if let Err(error) = leader.unlock(deadline) {
            (self.source.config.logger).debug(format_args!(
                "a write lock has ended with its connection: {error}"
            ));
        }
        let committed = committed.map_err(|error| {
            (snapshot.is_lost, snapshot.grant) = (snapshot.base == Base::Ahead, None);
            match in_doubt {
                true => error
                    .context("it is unknown whether the transaction was committed")
                    .with_outcome(Outcome::Unknown),
                false => error.with_outcome(Outcome::Rejected),
            }
        })?;
        self.source.note_change(committed.entry);
        snapshot.layers.push(changes);
        (snapshot.pages, snapshot.grant) = (pages, None);
        snapshot.base = if committed.is_last {
            Base::Entry(committed.entry)
        } else {
            Base::Passed
        };
        Ok(())
    }
}
