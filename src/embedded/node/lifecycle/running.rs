//! The parts of a node that run. Its owner stops them, or the node itself does, from another thread.

use std::os::fd::OwnedFd;
use std::sync::OnceLock;

use crate::embedded::node::consensus::history::Stoppable;
use crate::embedded::node::engine::raw::RawNode;
use crate::embedded::node::transport::Connections;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::process::Own;

pub(crate) struct Running {
    /// Locked while the node stops.
    state: Own<Mutex<State>>,
    failure: OnceLock<Error>,
}

enum State {
    Runs(Box<RawNode>, Connections),
    /// The node has stopped by itself, with this result, which its owner has not seen yet.
    Stopped(Result<()>),
    Ended,
}

impl Running {
    pub(crate) fn new(raw: RawNode, connections: Connections) -> Running {
        Running {
            state: Own::new(Mutex::new(State::Runs(Box::new(raw), connections))),
            failure: OnceLock::new(),
        }
    }

    pub(crate) fn failure(&self) -> Option<Error> {
        self.failure.get().map(Error::copy)
    }

    #[cfg(test)]
    pub(crate) fn patches(&self) -> Option<crate::embedded::node::engine::patches::Patches> {
        match &*self.state.lock() {
            State::Runs(raw, _) => raw.patches(),
            _ => None,
        }
    }

    /// Returns the file with the node's pages, if it runs in this process and shares them. Never blocks.
    pub(crate) fn pages(&self) -> Option<OwnedFd> {
        match &*self.state.is_ours().then(|| self.state.try_lock())?? {
            State::Runs(raw, _) => raw.patches()?.pages(),
            _ => None,
        }
    }

    pub(crate) fn serve(&self) {
        if let State::Runs(raw, _) = &*self.state.lock()
            && let Some(patches) = raw.patches()
        {
            patches.serve();
        }
    }

    pub(crate) fn take_all_room(&self) {
        if let State::Runs(raw, _) = &*self.state.lock()
            && let Some(patches) = raw.patches()
        {
            patches.take_all_room();
        }
    }

    pub(crate) fn handover(&self) -> Result<()> {
        if !self.state.is_ours() {
            return Err(Error::new(
                ErrorKind::Forked,
                "the node belongs to the parent process and continues there",
            ));
        }
        match &mut *self.state.lock() {
            State::Runs(raw, _) => raw.handover(),
            _ => Ok(()),
        }
    }

    /// Stops the node, and calls `unlisted` once it accepts no more clients through the relay. Returns `None` at the
    /// second call, and in a child of the process that started the node.
    pub(crate) fn stop(&self, unlisted: impl FnOnce()) -> Option<Result<()>> {
        if !self.state.is_ours() {
            return None;
        }
        self.state.lock().end(unlisted)
    }
}

impl State {
    fn end(&mut self, unlisted: impl FnOnce()) -> Option<Result<()>> {
        match std::mem::replace(self, State::Ended) {
            State::Runs(raw, connections) => {
                // This comes first, so that clients see the end of their connections and no new ones are accepted.
                drop(connections);
                unlisted();
                Some(raw.stop())
            }
            State::Stopped(result) => {
                unlisted();
                Some(result)
            }
            State::Ended => None,
        }
    }
}

impl Stoppable for Running {
    fn stop_for(&self, reason: Error) {
        log::error!(target: "quorate", "{reason}");
        self.failure.get_or_init(|| reason);
        let mut state = self.state.lock();
        if let Some(result) = state.end(|| {}) {
            *state = State::Stopped(result);
        }
    }
}
