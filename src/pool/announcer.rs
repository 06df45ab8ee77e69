//! Tells a host program which of its statements have ended, through one descriptor for all of them.

use std::collections::VecDeque;
use std::os::fd::{AsFd, BorrowedFd};

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::platform::Event;
use crate::system;

pub(crate) struct Announcer {
    /// Set while there are tags.
    event: Event,
    tags: Mutex<VecDeque<u64>>,
}

impl Announcer {
    pub(crate) fn new() -> Result<Self> {
        let event = system::new_event().map_err(|error| {
            let text = "no file descriptor is left to wait with; raise the limit of open files";
            Error::new(ErrorKind::Internal, text).with_source(error)
        })?;
        Ok(Announcer {
            event,
            tags: Mutex::default(),
        })
    }

    pub(crate) fn descriptor(&self) -> BorrowedFd<'_> {
        self.event.as_fd()
    }

    pub(super) fn announce(&self, ended: impl Iterator<Item = u64>) {
        let mut tags = self.tags.lock();
        let was_empty = tags.is_empty();
        tags.extend(ended);
        drop(tags);
        if was_empty {
            system::set_event(&self.event);
        }
    }

    /// Moves tags into `out`, and returns their number. Never blocks.
    pub(crate) fn take(&self, out: &mut [u64]) -> usize {
        let mut tags = self.tags.lock();
        let count = tags.len().min(out.len());
        for (place, tag) in out.iter_mut().zip(tags.drain(..count)) {
            *place = tag;
        }
        if tags.is_empty() {
            system::clear_event(&self.event);
        }
        count
    }
}
