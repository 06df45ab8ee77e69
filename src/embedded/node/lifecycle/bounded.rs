//! A start that a deadline or a cancel handle can end.

use std::sync::Arc;
use std::sync::mpsc::{self, TryRecvError};

use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::waker::Waker;

/// Runs `start` until the call ends. A result that arrives later is dropped.
///
/// libdqlite reads the whole log before it returns, and cannot be interrupted. The start therefore runs on a thread of
/// its own, which also stops the node if no caller waits for it any more.
pub(crate) fn start_within<T: Send + 'static>(
    call: &Call<'_>,
    start: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    call.check()?;
    let _running = call.cancel.and_then(CancelHandle::enter);
    let waker = Waker::current();
    let (sender, answer) = mpsc::channel();
    let end = End(Arc::clone(&waker));
    start_thread("quorate-start", "that starts the node", move || {
        // Dropped after the sender, even if the start panics.
        let _end = end;
        let sender = sender;
        // If no caller waits, `send` returns the node, which stops here.
        drop(sender.send(start()));
    })?;
    loop {
        let ended = call.wait(&waker);
        match (answer.try_recv(), ended) {
            (Ok(started), _) => return started,
            (Err(TryRecvError::Disconnected), _) => {
                let message = "the thread that starts the node has exited without a result";
                return Err(Error::new(ErrorKind::Internal, message));
            }
            (Err(TryRecvError::Empty), Err(error)) => {
                return Err(error
                    .context("the node was still starting, and stops as soon as it has started"));
            }
            (Err(TryRecvError::Empty), Ok(())) => {}
        }
    }
}

/// A guard that wakes the caller when the thread ends.
struct End(Arc<Waker>);

impl Drop for End {
    fn drop(&mut self) {
        self.0.wake();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::net::deadline::Deadline;

    /// A value that sends a message when it is dropped.
    struct Started(mpsc::Sender<()>);

    impl Drop for Started {
        fn drop(&mut self) {
            let _ = self.0.send(());
        }
    }

    #[test]
    fn a_start_is_awaited_or_abandoned() {
        let call = |timeout| Call::until(Deadline::after(timeout));
        let long = Duration::from_secs(20);
        assert_eq!(start_within(&call(long), || Ok(7)).unwrap(), 7);
        let error = start_within::<()>(&call(long), || panic!("as a test")).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Internal);

        let (go_on, goes_on) = mpsc::channel::<()>();
        let (dropped, is_dropped) = mpsc::channel();
        let cancel = CancelHandle::new();
        let other = cancel.clone();
        let start = move || {
            other.cancel();
            let _ = goes_on.recv();
            Ok(Started(dropped))
        };
        let call = Call {
            cancel: Some(&cancel),
            ..call(long)
        };
        let error = start_within(&call, start).map(drop).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Cancelled);
        assert!(is_dropped.try_recv().is_err());
        go_on.send(()).unwrap();
        is_dropped.recv_timeout(long).unwrap();
    }
}
