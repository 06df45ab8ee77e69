//! A descriptor that one thread waits for, and others set.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::io::{Errno, ioctl_fionbio, read, write};

/// An eventfd, or a pipe. It is readable from [`set`](Event::set) until [`clear`](Event::clear).
#[derive(Debug)]
pub(crate) struct Event {
    reader: OwnedFd,
    /// The other end of the pipe. A write raises no SIGPIPE, because `reader` is open for as long.
    writer: Option<OwnedFd>,
}

impl Event {
    pub(crate) fn new() -> io::Result<Event> {
        #[cfg(target_os = "linux")]
        if super::uses_linux_calls() {
            use rustix::event::{EventfdFlags, eventfd};
            return Ok(Event {
                reader: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?,
                writer: None,
            });
        }
        let (reader, writer) = io::pipe()?;
        ioctl_fionbio(&reader, true)?;
        ioctl_fionbio(&writer, true)?;
        Ok(Event {
            reader: reader.into(),
            writer: Some(writer.into()),
        })
    }

    /// Ends the wait for the event. Never blocks.
    pub(crate) fn set(&self) {
        let writer = self.writer.as_ref().unwrap_or(&self.reader);
        // This fails only if the counter or the pipe is full, and then the event is already set.
        let _: Result<_, Errno> = write(writer, &1u64.to_ne_bytes());
    }

    /// Resets the event, so that the next wait sleeps again. Never blocks.
    pub(crate) fn clear(&self) {
        // An eventfd gives its whole count in 8 bytes. A pipe has 8 for each time that it was set.
        let mut counts = [0u8; 256];
        while read(&self.reader, &mut counts) == Ok(counts.len()) {}
    }
}

impl AsFd for Event {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.reader.as_fd()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::system;

    #[test]
    fn one_clear_undoes_any_number_of_sets() {
        let event = Event::new().unwrap();
        assert_eq!(event.writer.is_none(), crate::platform::uses_linux_calls());
        let is_set = || {
            system::poll(None, Some(&event), Some(Duration::ZERO))
                .unwrap()
                .1
        };
        // The last is more than a pipe holds.
        for sets in [1, 32, 33, 100_000] {
            assert!(!is_set());
            (0..sets).for_each(|_| event.set());
            assert!(is_set());
            event.clear();
        }
        assert!(!is_set());
    }
}
