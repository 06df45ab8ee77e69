//! The node of an app. The app's thread restarts it once if it founds an initial cluster, since libdqlite takes the first
//! members of a cluster only from a log that is there at its start.

use std::os::fd::OwnedFd;
use std::sync::OnceLock;

use crate::embedded::node::{Node, NodeBuilder, dial_local};
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::process::Own;

type Pages = Box<dyn Fn() -> Option<OwnedFd> + Send + Sync>;

pub(super) struct Slot {
    /// Locked only for a moment, but a forked child may have inherited the lock.
    state: Own<Mutex<State>>,
    /// Locked during the restart.
    restart: Mutex<()>,
    /// The pages of the node at its first start, and after the restart.
    pages: (Pages, OnceLock<Pages>),
    /// The same after the restart.
    pub(super) local_address: String,
}

enum State {
    Runs(Box<Node>),
    Restarts,
    Failed(Error),
    Closed,
}

impl Slot {
    pub(super) fn new(node: Node) -> Slot {
        Slot {
            restart: Mutex::new(()),
            pages: (Box::new(node.pages()), OnceLock::new()),
            local_address: node.local_address().to_owned(),
            state: Own::new(Mutex::new(State::Runs(Box::new(node)))),
        }
    }

    /// Reports whether this is the process that has started the node.
    pub(super) fn is_ours(&self) -> bool {
        self.state.is_ours()
    }

    pub(super) fn check_open(&self) -> Result<()> {
        match &*self.state.lock() {
            State::Closed => Err(closed()),
            _ => Ok(()),
        }
    }

    pub(super) fn failure(&self) -> Option<Error> {
        match &*self.is_ours().then(|| self.state.lock())? {
            State::Runs(node) => node.failure(),
            State::Failed(error) => Some(error.copy()),
            State::Restarts | State::Closed => None,
        }
    }

    /// Connects to the node, unless it was stopped.
    pub(super) fn dial(&self) -> Result<OwnedFd> {
        let _not_restarting = self.is_ours().then(|| self.restart.lock());
        self.failure()
            .map_or_else(|| dial_local(&self.local_address), Err)
    }

    /// Returns the file with the node's pages, if it runs and shares them. Never blocks.
    pub(super) fn pages(&self) -> Option<OwnedFd> {
        self.pages.1.get().unwrap_or(&self.pages.0)()
    }

    pub(super) fn serve(&self) {
        if let State::Runs(node) = &*self.state.lock() {
            node.serve();
        }
    }

    pub(super) fn take_all_room(&self) -> Result<()> {
        match &*self.state.lock() {
            State::Runs(node) => node.take_all_room(),
            _ => Ok(()),
        }
    }

    /// Stops the node, which from then on reports `reason`.
    pub(super) fn stop_for(&self, reason: Error) {
        let stop = match &*self.state.lock() {
            State::Runs(node) => node.stopper(),
            _ => return,
        };
        stop(reason);
    }

    /// Makes the node the only voter of a new cluster. `options` are those of its start.
    pub(super) fn found(&self, options: NodeBuilder) -> Result<()> {
        let _restarting = self.restart.lock();
        let mut state = self.state.lock();
        let node = match std::mem::replace(&mut *state, State::Restarts) {
            State::Runs(node) => node,
            other => {
                *state = other;
                return Err(closed());
            }
        };
        drop(state);
        let (next, result) = match node.found(options) {
            Ok(node) => {
                self.pages.1.get_or_init(|| Box::new(node.pages()));
                (State::Runs(Box::new(node)), Ok(()))
            }
            Err(error) => {
                let error = error.context("the node has stopped while it founded its cluster");
                (State::Failed(error.copy()), Err(error))
            }
        };
        *self.state.lock() = next;
        result
    }

    pub(super) fn close(&self) -> Result<()> {
        let not_restarting = self.restart.lock();
        let state = std::mem::replace(&mut *self.state.lock(), State::Closed);
        drop(not_restarting);
        match state {
            State::Runs(node) => node.stop(),
            _ => Ok(()),
        }
    }
}

fn closed() -> Error {
    Error::new(ErrorKind::Closed, "the app was closed")
}
