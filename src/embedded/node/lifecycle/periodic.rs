//! A thread that does something for a node again and again, until it is dropped.

use std::time::Duration;

use crate::embedded::thread::start_thread;
use crate::error::Result;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;
use crate::thread::Thread;

/// The running thread. Dropping it cancels the step in progress, and waits for the end of the thread.
pub(crate) struct Periodic {
    stop: CancelHandle,
    thread: Option<Thread>,
}

impl Periodic {
    /// Starts the thread. `step` returns the pause before its next call. `purpose` ends the sentence of the error.
    pub(crate) fn start(
        name: &str,
        purpose: &str,
        mut step: impl FnMut(&Call<'_>) -> Duration + Send + 'static,
    ) -> Result<Periodic> {
        let stop = CancelHandle::new();
        let cancel = stop.clone();
        let thread = start_thread(name, purpose, move || {
            let _running = cancel.enter();
            let call = Call::within(Deadline::NONE, Some(&cancel));
            while call.check().is_ok() {
                let pause = step(&call);
                let pause = call.at_most(Deadline::after(pause));
                while pause.wait(&Waker::current()).is_ok() {}
            }
        })?;
        Ok(Periodic {
            stop,
            thread: Some(thread),
        })
    }
}

impl Drop for Periodic {
    fn drop(&mut self) {
        self.stop.cancel();
        if self.thread.take().is_some_and(|one| one.join().is_err()) {
            log::warn!(target: "quorate", "a thread that serves a node has panicked");
        }
    }
}
