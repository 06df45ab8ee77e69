//! Keeps a session whose statement is not cancelled by the end of its call, if the program holds it and would get no other one.
//!
//! A cancellation takes several round trips. A thread completes it, and the next call waits for that before it sends anything,
//! since the request could meet a later statement. Then it skips the rest of the old response.

use std::sync::Arc;

use crate::error::{Outcome, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;
use crate::pool::driver::Session;
use crate::pool::opening::RunningThread;
use crate::postgres::channel::given_up;
use crate::postgres::login::connect::send_cancel;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::state::LateStop;
use crate::thread;

impl PostgresSession {
    /// Reports whether the program would miss the session, and one request can end all that runs in it.
    pub(super) fn is_worth_keeping(&self) -> bool {
        let inbox = self.channel.unasked.inbox.upgrade();
        inbox.is_some_and(|inbox| inbox.is_held())
            && self.leftovers.is_possible()
            && !self.channel.is_broken
            && self.channel.outstanding() <= 1
    }

    /// Leaves the rest of a cancellation to the next call, or else gives the session up. `has_arrived` says whether the server has
    /// passed the request on.
    pub(super) fn stop_later(&mut self, has_arrived: bool) {
        let Some(key) = self.greeting.key.filter(|_| self.is_worth_keeping()) else {
            return self.give_up();
        };
        let stop = Arc::new(Mutex::new(LateStop {
            has_arrived: has_arrived.then_some(true),
            waiting: None,
        }));
        self.late_stop = Some(Arc::clone(&stop));
        if has_arrived {
            return;
        }
        let (node, options) = (self.address.clone(), Arc::clone(&self.options));
        let sent = self.cancel_request.take();
        let running = RunningThread::enter(&options.cancellations.threads);
        let started = thread::start("quorate-cancel", move || {
            let call = Call {
                closing: Some(&options.cancellations.closing),
                ..Call::until(Deadline::after(options.connect_timeout))
            };
            let sent = sent.map_or_else(|| send_cancel(&node, &options, key, &call), Ok);
            let has_arrived = sent.and_then(|mut sent| sent.wait(&call)).is_ok();
            let mut stop = stop.lock();
            stop.has_arrived = Some(has_arrived);
            if let Some(waiting) = stop.waiting.take() {
                waiting.wake();
            }
            drop(stop);
            // The objects of the program are among the options.
            drop(options);
            drop(running);
        });
        if started.is_err() {
            self.give_up();
        }
    }

    /// Waits until the statement has ended. If `call` ends first, the next one waits again.
    #[cold]
    pub(super) fn finish_stop(&mut self, stop: &Mutex<LateStop>, call: &Call<'_>) -> Result<()> {
        let waker = Waker::current();
        let has_arrived = loop {
            let mut state = stop.lock();
            if let Some(has_arrived) = state.has_arrived {
                break has_arrived;
            }
            state.waiting = Some(Arc::clone(&waker));
            drop(state);
            call.wait(&waker)?;
        };
        if has_arrived {
            self.drain(call)?;
        }
        self.late_stop = None;
        // The statement may have begun or ended a transaction, of which its caller knows nothing.
        if !has_arrived || self.in_transaction() != self.transaction.is_open() {
            self.give_up();
            return Err(given_up().with_outcome(Outcome::NotSent));
        }
        Ok(())
    }
}
