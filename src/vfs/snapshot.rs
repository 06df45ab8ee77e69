//! The state of the database that one transaction reads.

use crate::dqlite::history::are_foreign;
use crate::dqlite::pages::View;
use crate::error::Result;
use crate::net::replica::Version;
use crate::vfs::overlay::Overlay;
use crate::vfs::spool::NewTemporary;

/// Where a leader keeps a state.
#[derive(Clone)]
pub(super) struct Pin {
    /// The number of the connection, and the bit of its slot.
    pub(super) link: u64,
    pub(super) slot: u64,
    pub(super) entry: u64,
    pub(super) pages: u32,
    /// The pages in which that state differs from the snapshot, in ascending order. After a failover, it may be a later one.
    pub(super) differing: Vec<u32>,
}

/// What a commit says that it builds on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Base {
    Entry(u64),
    /// Commits that were not applied when the lock was granted. They are known to be there only while that lock lasts.
    Ahead,
    /// A state that no entry names, since another commit has followed it in its own.
    Passed,
}

pub(super) struct Snapshot {
    /// The state under the layers.
    pub(super) version: Version,
    pub(super) pin: Option<Pin>,
    /// The commits that lay ahead, and then the connection's own, which its open statements go on to read.
    pub(super) layers: Vec<Overlay>,
    /// With the layers.
    pub(super) pages: u32,
    pub(super) base: Base,
    /// The number of the grant of the write lock under which it was the newest state.
    pub(super) grant: Option<u64>,
    pub(super) is_lost: bool,
}

impl Snapshot {
    pub(super) fn new(version: Version, pin: Option<Pin>) -> Snapshot {
        Snapshot {
            version,
            pin,
            layers: Vec::new(),
            pages: version.pages,
            base: Base::Entry(version.entry),
            grant: None,
            is_lost: false,
        }
    }

    pub(super) fn of_view(view: &View, pin: Pin, temporary: &NewTemporary) -> Result<Snapshot> {
        let mut snapshot = Snapshot::new(view.version, Some(pin));
        if !view.ahead.is_empty() {
            let mut ahead = Overlay::new(temporary);
            (view.ahead.iter()).try_for_each(|(number, page)| ahead.write(*number, page))?;
            (snapshot.layers, snapshot.pages, snapshot.base) =
                (vec![ahead], view.pages_ahead, Base::Ahead);
        }
        Ok(snapshot)
    }

    /// Returns the bit of the slot in which the leader keeps it for this connection, or 0.
    pub(super) fn slot_on(&self, link: u64) -> u64 {
        self.pin
            .as_ref()
            .filter(|pin| pin.link == link)
            .map_or(0, |pin| pin.slot)
    }

    /// Reports whether a node's log has all entries that the snapshot has seen.
    pub(super) fn is_known_to(&self, node: &Version) -> bool {
        !are_foreign(self.version.term, node.term) && self.entry() <= node.entry
    }

    /// Returns the last entry that it is known to have seen.
    pub(super) fn entry(&self) -> u64 {
        match self.base {
            Base::Entry(entry) => entry,
            Base::Ahead | Base::Passed => self.version.entry,
        }
    }

    /// Reports whether `newest` is the same state.
    pub(super) fn is_still(&self, newest: &Version) -> bool {
        matches!(self.base, Base::Entry(entry) if newest.changed <= entry)
            && self.is_known_to(newest)
    }
}
