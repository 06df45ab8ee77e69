//! One statement between its caller and the thread of the pool that runs it with others, in a group or in a round. Its stage
//! changes under a lock, so a caller who leaves knows whether it was sent.

use std::sync::Arc;

use crate::error::Error;
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::net::waker::Waker;
use crate::pool::announcer::Announcer;
use crate::pool::answer::Answer;

/// `T` is what a caller needs to know who leaves after the statement was sent.
pub(crate) struct Ticket<T> {
    /// It is not sent from then on.
    send_by: Deadline,
    progress: Mutex<Progress<T>>,
}

struct Progress<T> {
    stage: Stage<T>,
    /// Taken to be woken.
    caller: Option<Caller>,
}

enum Stage<T> {
    Waiting,
    Sent(T),
    /// With `None`, it was not applied and runs alone.
    Ended(Option<Box<Answer>>),
    /// Its call has returned.
    Left,
}

/// How the wait of a caller has ended.
pub(crate) enum Waited<T> {
    /// With `None`, the statement was not applied, and is to run alone.
    Ended(Option<Box<Answer>>),
    /// No runner has taken it in time.
    Unsent,
    /// The call has ended with this error before the answer.
    Left(T, Error),
}

/// How a caller waits.
pub(crate) enum Caller {
    Thread(Arc<Waker>),
    /// With the host's tag for the statement.
    Host(Arc<Announcer>, u64),
}

/// The callers that are to be woken. That is left until their runner has nothing else to do, or drops this.
#[derive(Default)]
pub(super) struct Wakes(Vec<Caller>);

impl<T> Ticket<T> {
    pub(super) fn new(send_by: Deadline, caller: Option<Caller>) -> Self {
        let stage = Stage::Waiting;
        Ticket {
            send_by,
            progress: Mutex::new(Progress { stage, caller }),
        }
    }

    /// Counts the statement as sent, unless it is too late for that.
    pub(super) fn send(&self, now: Moment, sent: impl FnOnce() -> T, wakes: &mut Wakes) -> bool {
        if self.send_by.has_passed_at(now) {
            self.end(None, wakes);
            return false;
        }
        let mut progress = self.progress.lock();
        let waits = matches!(progress.stage, Stage::Waiting);
        if waits {
            progress.stage = Stage::Sent(sent());
        }
        waits
    }

    /// Reports whether a caller waits for the statement to be sent.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.progress.lock().stage, Stage::Waiting)
    }

    /// Reports whether a caller waits for the answer.
    pub(super) fn is_awaited(&self) -> bool {
        matches!(self.progress.lock().stage, Stage::Sent(_))
    }

    /// Gives the caller its answer. Without one, it runs the statement alone. Returns false if it has one, or has left.
    pub(super) fn end(&self, answer: Option<Box<Answer>>, wakes: &mut Wakes) -> bool {
        let mut progress = self.progress.lock();
        let is_open = matches!(progress.stage, Stage::Waiting | Stage::Sent(_));
        if is_open {
            progress.stage = Stage::Ended(answer);
            wakes.0.extend(progress.caller.take());
        }
        is_open
    }

    /// Lets a statement that was not applied wait again, or run alone if it is too late. Returns false if its caller has left.
    pub(super) fn take_back(&self, wakes: &mut Wakes) -> bool {
        let mut progress = self.progress.lock();
        // Under the lock, so that a caller whose limit passes later finds itself waiting.
        if matches!(progress.stage, Stage::Sent(_)) && !self.send_by.has_passed() {
            progress.stage = Stage::Waiting;
            return true;
        }
        drop(progress);
        self.end(None, wakes)
    }

    /// Keeps the statement from being sent, if it has not been.
    pub(super) fn leave(&self) {
        self.progress.lock().stage = Stage::Left;
    }

    /// Waits for the answer. `queued` limits the wait until the statement is sent, and `call` the rest.
    pub(super) fn wait(&self, queued: &Call<'_>, call: &Call<'_>) -> Waited<T> {
        let (mut waker, mut is_over) = (None, false);
        let mut bounds = queued;
        loop {
            let mut progress = self.progress.lock();
            progress.stage = match std::mem::replace(&mut progress.stage, Stage::Left) {
                Stage::Ended(answer) => return Waited::Ended(answer),
                Stage::Left => return Waited::Ended(None),
                Stage::Waiting if is_over => return Waited::Unsent,
                Stage::Sent(sent) if is_over => match call.check() {
                    Err(end) => return Waited::Left(sent, end),
                    Ok(()) => {
                        bounds = call;
                        Stage::Sent(sent)
                    }
                },
                unchanged => unchanged,
            };
            let waker: &Arc<Waker> = waker.get_or_insert_with(Waker::current);
            progress.caller = Some(Caller::Thread(Arc::clone(waker)));
            drop(progress);
            is_over = bounds.wait(waker).is_err();
        }
    }
}

impl Wakes {
    pub(super) fn flush(&mut self) {
        let is_same_host = |one: &Caller, other: &Caller| matches!((one, other), (Caller::Host(one, _), Caller::Host(other, _)) if Arc::ptr_eq(one, other));
        for callers in self.0.chunk_by(is_same_host) {
            match &callers[0] {
                Caller::Thread(waker) => waker.wake(),
                Caller::Host(announcer, _) => {
                    announcer.announce(callers.iter().filter_map(|caller| match caller {
                        Caller::Host(_, tag) => Some(*tag),
                        Caller::Thread(_) => None,
                    }));
                }
            }
        }
        self.0.clear();
    }
}

impl Drop for Wakes {
    fn drop(&mut self) {
        self.flush();
    }
}
