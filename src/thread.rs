//! Starts all threads of the library, so that none of them takes the signals of the program.
#![allow(unsafe_code)]

use std::cell::Cell;
use std::mem::MaybeUninit;
use std::thread::{Builder, JoinHandle, ThreadId};
use std::{io, ptr};

#[cfg(test)]
use crate::system;

/// Runs a function on the stack that its thread began with.
type Return = fn(&mut dyn FnMut());

thread_local! {
    /// Set by a thread that runs calls on other stacks.
    pub(crate) static RETURN: Cell<Option<Return>> = const { Cell::new(None) };
}

/// Runs code that knows the bounds of its thread's stack: an interpreter, or the engine's reader.
#[inline]
pub(crate) fn on_own_stack<R>(work: impl FnOnce() -> R) -> R {
    let Some(run) = RETURN.get() else {
        return work();
    };
    let (mut work, mut result) = (Some(work), None);
    run(&mut || result = work.take().map(|work| work()));
    result.expect("BUG: the work was done")
}

/// A thread that was started.
pub(crate) enum Thread {
    Real(JoinHandle<()>),
    #[cfg(test)]
    Simulated(usize),
}

/// Identifies a thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Id {
    Real(ThreadId),
    #[cfg(test)]
    Simulated(usize),
}

impl Thread {
    pub(crate) fn id(&self) -> Id {
        match self {
            Thread::Real(handle) => Id::Real(handle.thread().id()),
            #[cfg(test)]
            Thread::Simulated(number) => Id::Simulated(*number),
        }
    }

    /// Waits for the thread to end. The error is the panic that ended it, which the panic hook has reported.
    pub(crate) fn join(self) -> std::thread::Result<()> {
        match self {
            Thread::Real(handle) => handle.join(),
            #[cfg(test)]
            Thread::Simulated(number) => {
                system::simulated().map_or(Ok(()), |system| system.join(number))
            }
        }
    }
}

/// Returns the id of the calling thread.
pub(crate) fn current() -> Id {
    #[cfg(test)]
    if let Some(system) = system::simulated() {
        return Id::Simulated(system.current());
    }
    Id::Real(std::thread::current().id())
}

/// Starts a thread with all signals blocked.
///
/// The kernel delivers a signal for the process to any thread that does not block it. A program that waits for
/// SIGTERM with sigwait(2) or signalfd(2) has blocked it in its own threads. If a thread of the library received it,
/// the signal would end the program.
///
/// A program that a user's function starts on such a thread inherits the mask, unless it is reset first, as
/// [`std::process::Command`] does.
pub(crate) fn start(name: &str, body: impl FnOnce() + Send + 'static) -> io::Result<Thread> {
    #[cfg(test)]
    if let Some(system) = system::simulated() {
        return Ok(Thread::Simulated(system.start(name, Box::new(body))));
    }
    let started = with_signals_blocked(|| Builder::new().name(name.to_owned()).spawn(body));
    let started = started.map(Thread::Real);
    // pthread_create(3) returns EAGAIN at a limit of the process or the machine. Elsewhere EAGAIN means "try again".
    started.map_err(|error| io::Error::new(io::ErrorKind::OutOfMemory, error))
}

/// Blocks every signal in the calling thread, runs `body` and restores the mask. Threads that `body` starts inherit
/// the mask.
///
/// Signals that a thread raises by its own fault stay unblocked.
pub(crate) fn with_signals_blocked<T>(body: impl FnOnce() -> T) -> T {
    struct Restore(libc::sigset_t);
    impl Drop for Restore {
        fn drop(&mut self) {
            // SAFETY: the set was filled in by pthread_sigmask.
            unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &raw const self.0, ptr::null_mut()) };
        }
    }

    let mut blocked = MaybeUninit::<libc::sigset_t>::uninit();
    let mut before = MaybeUninit::<libc::sigset_t>::uninit();
    // SAFETY: sigfillset initialises the first set, and pthread_sigmask the second: it fails only for an unknown
    // first argument. Only the mask of this thread changes.
    let _restore = unsafe {
        libc::sigfillset(blocked.as_mut_ptr());
        for signal in [
            libc::SIGSEGV,
            libc::SIGBUS,
            libc::SIGFPE,
            libc::SIGILL,
            libc::SIGTRAP,
            libc::SIGABRT,
            libc::SIGSYS,
        ] {
            libc::sigdelset(blocked.as_mut_ptr(), signal);
        }
        libc::pthread_sigmask(libc::SIG_SETMASK, blocked.as_ptr(), before.as_mut_ptr());
        Restore(before.assume_init())
    };
    body()
}

/// Keeps pthread_cancel(3) from acting on the calling thread until it is dropped. To unwind Rust's frames in that way aborts the
/// process. A request stays pending.
pub(crate) struct Uncancellable(libc::c_int);

unsafe extern "C" {
    fn pthread_setcancelstate(state: libc::c_int, before: *mut libc::c_int) -> libc::c_int;
}

impl Uncancellable {
    /// `PTHREAD_CANCEL_DISABLE` of `pthread.h`.
    const DISABLE: libc::c_int = if cfg!(target_os = "macos") { 0 } else { 1 };

    #[inline]
    pub(crate) fn enter() -> Self {
        let mut before = Self::DISABLE;
        // SAFETY: it changes a flag of this thread, and writes to the variable.
        unsafe { pthread_setcancelstate(Self::DISABLE, &raw mut before) };
        Uncancellable(before)
    }
}

impl Drop for Uncancellable {
    #[inline]
    fn drop(&mut self) {
        // SAFETY: as in `enter`. The function is no cancellation point.
        unsafe { pthread_setcancelstate(self.0, &raw mut self.0) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::path::Path;

    /// Reports whether the calling thread blocks `signal`.
    fn blocks(signal: libc::c_int) -> bool {
        let mut mask = MaybeUninit::<libc::sigset_t>::uninit();
        // SAFETY: without a new set, the mask does not change, and is written to `mask`.
        unsafe {
            libc::pthread_sigmask(libc::SIG_SETMASK, ptr::null(), mask.as_mut_ptr());
            libc::sigismember(mask.as_ptr(), signal) == 1
        }
    }

    #[test]
    fn a_thread_blocks_all_signals_except_faults() {
        let before = blocks(libc::SIGTERM);
        let thread = start("quorate-test", || {
            for signal in [
                libc::SIGTERM,
                libc::SIGINT,
                libc::SIGCHLD,
                libc::SIGUSR1,
                libc::SIGPIPE,
                libc::SIGPROF,
            ] {
                assert!(blocks(signal), "signal {signal}");
            }
            assert!(!blocks(libc::SIGSEGV) && !blocks(libc::SIGABRT));
        });
        thread.unwrap().join().unwrap();
        assert_eq!(blocks(libc::SIGTERM), before, "the caller's mask stays");
    }

    /// Returns the source without its tests, which begin with the first module of that name and continue to the end.
    fn without_tests(source: &str) -> &str {
        source.split("#[cfg(test)]\nmod ").next().unwrap_or(source)
    }

    #[test]
    fn threads_are_started_in_one_module() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let mut folders = vec![root.clone()];
        let mut files = 0;
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                let name = path.strip_prefix(&root).unwrap().to_string_lossy();
                // The program has threads and signal handlers of its own.
                if name == "bin" || name == "thread.rs" || name.contains("test") {
                    continue;
                }
                if path.is_dir() {
                    folders.push(path);
                    continue;
                }
                let source = fs::read_to_string(&path).unwrap();
                for way in [
                    "thread::spawn",
                    "thread::scope",
                    "thread::Builder",
                    "pthread_create",
                ] {
                    assert!(
                        !without_tests(&source).contains(way),
                        "{name} starts a thread by {way}, which takes the program's signals: use thread::start"
                    );
                }
                files += 1;
            }
        }
        assert!(files > 100, "the scan has found {files} files only");
    }
}
