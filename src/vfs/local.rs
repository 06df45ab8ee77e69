//! One connection's use of the node on its own machine.

use std::sync::Arc;
use std::time::Duration;

use crate::dqlite::pages::PageLink;
use crate::error::{ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::replica::{Attempts, Miss, Page, Version, Viewer};
use crate::vfs::source::Source;

/// A node that takes longer to greet is passed over, and the leader is asked.
const PATIENCE: Duration = Duration::from_secs(1);

/// The node keeps what the viewer asks for, for as long as the link lasts.
pub(super) struct Open {
    link: PageLink,
    viewer: Box<dyn Viewer>,
}

pub(super) struct Local {
    open: Option<Open>,
    attempts: Attempts,
    source: Arc<Source>,
}

impl Drop for Local {
    fn drop(&mut self) {
        self.keep(0);
        if let Some(open) = self.open.take().filter(|open| !open.link.is_broken()) {
            self.source.local_links.put(open);
        }
    }
}

impl Local {
    pub(super) fn new(source: &Arc<Source>) -> Local {
        Local {
            source: Arc::clone(source),
            open: source.local_links.take(),
            attempts: Attempts::default(),
        }
    }

    /// Opens the replica if there is one, but ever more rarely while that fails.
    pub(super) fn open(&mut self, deadline: impl FnOnce() -> Deadline) {
        let Some(replica) = self
            .source
            .replica
            .as_ref()
            .filter(|_| self.open.is_none() && self.attempts.take())
        else {
            return;
        };
        let (name, deadline) = (
            self.source.config.name(),
            deadline().half().min(Deadline::after(PATIENCE)),
        );
        let open = || -> Result<Option<Open>> {
            let mut link = PageLink::to_replica(&self.source.client, replica.address(), deadline)?;
            let viewer = replica.view(name, link.word(name, deadline)?, &Call::until(deadline));
            Ok(viewer.map(|viewer| Open { link, viewer }))
        };
        self.open = open().unwrap_or_else(|error| {
            (self.source.config.logger)
                .debug(format_args!("the local replica is not read: {error}"));
            None
        });
        self.attempts.note(self.open.is_some());
    }

    /// A replica shares a database only once that has been written.
    pub(super) fn try_soon(&mut self) {
        self.attempts = Attempts::default();
    }

    pub(super) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    fn checked<T>(&mut self, result: Result<T, Miss>) -> Option<T> {
        if matches!(result, Err(Miss::Gone)) {
            self.open = None;
            self.source.note_loss();
        }
        result.ok()
    }

    /// A replica may share no page of a deleted database, although that has one.
    fn shared(&mut self, version: Result<Version, Miss>) -> Option<Version> {
        self.checked(version).filter(|version| version.pages > 0)
    }

    /// Returns the replica's state and has the node keep it, if a transaction may begin with that.
    pub(super) fn begin(&mut self) -> Option<Version> {
        let viewer = &mut self.open.as_mut()?.viewer;
        let sufficient = match viewer.is_current(!self.source.terms.wants_proof) {
            true => Some(0),
            false => self.source.sufficient_entry(),
        };
        // Also without that, a look tells whether the node is gone.
        let version = viewer.look(sufficient.is_some());
        self.shared(version)
            .filter(|version| sufficient.is_some_and(|entry| entry <= version.entry))
    }

    /// Returns the replica's state, if its node is the one at `address`.
    pub(super) fn look_at(&mut self, address: &str) -> Option<Version> {
        let version = self
            .open
            .as_mut()
            .filter(|open| open.link.address() == address)?
            .viewer
            .look(false);
        self.shared(version)
    }

    pub(super) fn is_at(&self, address: &str) -> bool {
        self.open
            .as_ref()
            .is_some_and(|open| open.link.address() == address)
    }

    /// Has the node keep the state after `entry`, if it still has that or has yet to reach it; or with 0, none.
    pub(super) fn keep(&mut self, entry: u64) {
        if let Some(open) = &mut self.open {
            open.viewer.keep(entry);
        }
    }

    /// Reads a page without a request.
    pub(super) fn read(
        &mut self,
        version: &Version,
        number: u32,
        page: &mut Page,
    ) -> Result<(), Miss> {
        let read = self
            .open
            .as_mut()
            .ok_or(Miss::Gone)?
            .viewer
            .read(version, number, page);
        self.checked(read);
        read
    }

    /// Asks the node for pages after [`Miss::AskNode`]. Returns `None` if the leader has to be asked.
    pub(super) fn fetch(
        &mut self,
        version: &Version,
        first: u32,
        count: u32,
        deadline: Deadline,
    ) -> Option<Vec<Page>> {
        let pages = (self.open.as_mut()?.link).pages(version.entry, first, count, deadline.half());
        let pages = pages.map(<[Page]>::to_vec);
        self.checked(pages.map_err(|error| {
            if error.kind() == ErrorKind::Busy {
                Miss::NotNow
            } else {
                Miss::Gone
            }
        }))
    }
}
