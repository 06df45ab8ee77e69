//! The one thread that waits for all pools of a process, so that an idle pool needs none of its own.
//!
//! It only starts the threads that do the work, and so no pool can hold up another. It ends with the last pool.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::net::waker::Waker;
use crate::process::PerProcess;
use crate::thread::{self, Thread};

/// How soon a task that has failed is run again.
const RETRY: Duration = Duration::from_millis(250);

static SHARED: PerProcess<Mutex<Weak<Timer>>> = PerProcess::new();

/// Returns whether it has succeeded. It must not block, nor drop the timer.
type Task = Box<dyn Fn() -> bool + Send>;

/// When a task is due, and a number that no other task has.
type Key = (Moment, u64);

/// The running thread. Dropping it waits for the thread to end.
pub(super) struct Timer {
    tasks: Arc<Tasks>,
    thread: Option<Thread>,
}

struct Tasks {
    state: Mutex<State>,
    waker: Arc<Waker>,
}

#[derive(Default)]
struct State {
    waiting: BTreeMap<Key, Task>,
    count: u64,
    is_stopped: bool,
}

/// A task that waits for its time. Dropping it cancels the task, unless that has begun.
pub(super) struct Alarm {
    tasks: Arc<Tasks>,
    key: Key,
}

impl Timer {
    /// Returns the timer of this process, and starts it if there is none.
    pub(super) fn shared() -> Result<Arc<Timer>> {
        // Several simulations run in one process, each with a clock of its own.
        #[cfg(test)]
        if crate::system::simulated().is_some() {
            return Timer::start();
        }
        let mut shared = SHARED.get().lock();
        let timer = shared.upgrade().map_or_else(Timer::start, Ok)?;
        *shared = Arc::downgrade(&timer);
        Ok(timer)
    }

    fn start() -> Result<Arc<Timer>> {
        let tasks = Arc::new(Tasks {
            state: Mutex::default(),
            waker: Waker::for_thread()?,
        });
        let own = Arc::clone(&tasks);
        let thread = thread::start("quorate-timer", move || own.run()).map_err(|error| {
            Error::new(ErrorKind::Internal, "the pool's thread cannot be started")
                .with_source(error)
        })?;
        let thread = Some(thread);
        Ok(Arc::new(Timer { tasks, thread }))
    }

    /// Runs `task` at `due`, and then again until it succeeds.
    pub(super) fn set(&self, due: Deadline, task: impl Fn() -> bool + Send + 'static) -> Alarm {
        Alarm {
            key: self.tasks.insert(due.moment(), Box::new(task)),
            tasks: Arc::clone(&self.tasks),
        }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        self.tasks.state.lock().is_stopped = true;
        self.tasks.waker.wake();
        if let Some(thread) = self.thread.take() {
            // The panic hook has reported any panic.
            let _ = thread.join();
        }
    }
}

impl Alarm {
    /// Makes the task due at once.
    pub(super) fn ring(&mut self) {
        if let Some(task) = self.tasks.remove(self.key) {
            self.key = self.tasks.insert(Moment::now(), task);
        }
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        self.tasks.remove(self.key);
    }
}

impl Tasks {
    fn insert(&self, due: Moment, task: Task) -> Key {
        let mut state = self.state.lock();
        state.count += 1;
        let key = (due, state.count);
        state.waiting.insert(key, task);
        if state.waiting.keys().next() == Some(&key) {
            self.waker.wake();
        }
        key
    }

    fn remove(&self, key: Key) -> Option<Task> {
        self.state.lock().waiting.remove(&key)
    }

    fn run(&self) {
        loop {
            let next = {
                let state = self.state.lock();
                if state.is_stopped {
                    return;
                }
                state.waiting.keys().next().copied()
            };
            let due = next.map_or(Deadline::NONE, |(due, _)| Deadline::at(due, Duration::ZERO));
            if !due.has_passed() {
                // Whatever ends the wait, the tasks are looked at again.
                let _ = Call::until(due).wait(&self.waker);
            } else if let Some(task) = next.and_then(|key| self.remove(key))
                && !task()
            {
                self.insert(Moment::now().after(RETRY), task);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::mpsc;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);

    #[test]
    fn a_task_runs_when_it_is_due_or_rung_unless_it_was_cancelled() {
        let timer = Timer::start().unwrap();
        let (sender, names) = mpsc::channel();
        let set = |name: &'static str, due: Deadline| {
            let sender = sender.clone();
            timer.set(due, move || sender.send(name).is_ok())
        };
        let mut never = set("rung", Deadline::NONE);
        let mut cancelled = set("cancelled", Deadline::NONE);
        let _soon = set("due", Deadline::after(Duration::from_millis(1)));
        assert_eq!(names.recv_timeout(PATIENCE), Ok("due"));
        cancelled.tasks.remove(cancelled.key);
        cancelled.ring();
        never.ring();
        assert_eq!(names.recv_timeout(PATIENCE), Ok("rung"));
        drop(set("dropped", Deadline::NONE));
        assert!(timer.tasks.state.lock().waiting.is_empty());
    }

    #[test]
    fn a_task_that_fails_runs_again() {
        let timer = Timer::start().unwrap();
        let (sender, runs) = mpsc::channel();
        let has_failed = AtomicBool::new(false);
        let _alarm = timer.set(Deadline::after(Duration::ZERO), move || {
            has_failed.swap(true, Ordering::Relaxed) && sender.send(()).is_ok()
        });
        assert_eq!(runs.recv_timeout(PATIENCE), Ok(()));
    }
}
