//! One statement between its caller and a runner. Its stage changes under a lock, so a caller who leaves knows whether it
//! was sent.

use std::sync::Arc;

use crate::error::{Error, Outcome};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::net::waker::Waker;
use crate::pool::capabilities::Request;
use crate::pool::multiplex::announcer::Announcer;
use crate::pool::multiplex::answer::Answer;

pub(crate) struct Member {
    pub(crate) request: Request,
    /// It is not sent from then on.
    send_by: Deadline,
    progress: Mutex<Progress>,
}

struct Progress {
    stage: Stage,
    /// Taken to be woken.
    caller: Option<Caller>,
}

enum Stage {
    Waiting,
    Sent(Moment),
    /// With `None`, it was not applied and runs alone.
    Ended(Option<Box<Answer>>),
    /// Its call has returned.
    Left,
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

impl Member {
    pub(super) fn new(request: Request, send_by: Deadline, caller: Option<Caller>) -> Self {
        let stage = Stage::Waiting;
        Member {
            request,
            send_by,
            progress: Mutex::new(Progress { stage, caller }),
        }
    }

    /// Counts the statement as sent, unless its call has ended.
    pub(super) fn begin_sending(&self, now: Moment, wakes: &mut Wakes) -> bool {
        if self.send_by.has_passed_at(now) {
            self.end(None, wakes);
            return false;
        }
        let mut progress = self.progress.lock();
        let waits = matches!(progress.stage, Stage::Waiting);
        if waits {
            progress.stage = Stage::Sent(now);
        }
        waits
    }

    /// Reports whether a caller waits for the answer.
    pub(super) fn is_awaited(&self) -> bool {
        matches!(self.progress.lock().stage, Stage::Sent(_))
    }

    /// Gives the caller its answer, unless it has one or has left. Without an answer, it runs the statement alone.
    pub(super) fn end(&self, mut answer: Option<Box<Answer>>, wakes: &mut Wakes) {
        let mut progress = self.progress.lock();
        match (&progress.stage, &mut answer) {
            (Stage::Ended(_) | Stage::Left, _) => return,
            (Stage::Sent(sent), Some(answer)) => answer.sent = *sent,
            _ => {}
        }
        progress.stage = Stage::Ended(answer);
        wakes.0.extend(progress.caller.take());
    }

    /// Keeps the statement from being sent, if it has not been.
    pub(super) fn leave(&self) {
        self.progress.lock().stage = Stage::Left;
    }

    /// Waits for the answer. Returns `None` if the statement was not applied, and is to run alone; also if it has not been
    /// sent when `queued` ends. `call` is the whole call.
    pub(super) fn wait(&self, queued: &Call<'_>, call: &Call<'_>) -> Option<Box<Answer>> {
        let (mut waker, mut end) = (None, None::<Error>);
        let mut bounds = queued;
        loop {
            let mut progress = self.progress.lock();
            match (std::mem::replace(&mut progress.stage, Stage::Left), end) {
                (Stage::Ended(answer), _) => return answer,
                (Stage::Left, _) | (Stage::Waiting, Some(_)) => return None,
                (Stage::Sent(sent), Some(end)) if std::ptr::eq(bounds, call) => {
                    let outcome = match self.request.is_read {
                        true => Outcome::Rejected,
                        false => Outcome::Unknown,
                    };
                    let mut answer = Answer::of_error(end.with_outcome(outcome));
                    answer.sent = sent;
                    return Some(answer);
                }
                (stage @ Stage::Sent(_), _) => (progress.stage, bounds) = (stage, call),
                (Stage::Waiting, None) => progress.stage = Stage::Waiting,
            }
            let waker: &Arc<Waker> = waker.get_or_insert_with(Waker::current);
            progress.caller = Some(Caller::Thread(Arc::clone(waker)));
            drop(progress);
            end = bounds.wait(waker).err();
        }
    }
}

/// Has statements that were not applied run alone.
pub(super) fn send_back(members: impl IntoIterator<Item = Arc<Member>>) {
    let mut wakes = Wakes::default();
    for member in members {
        member.end(None, &mut wakes);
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
