//! What a process of the program `quorate` writes to its standard error when it crashes.
#![allow(unsafe_code)]

use std::ffi::c_int;
use std::sync::atomic::{AtomicI32, Ordering};

use crate::embedded::node::engine::calls;

/// The text before the name of the signal.
pub(crate) const CRASH: &str = "\nquorate: fatal signal ";

/// The beginning of each line of a backtrace.
pub(crate) const FRAME: &str = "  #";

const FAULTS: [(c_int, &str); 6] = [
    (libc::SIGABRT, "SIGABRT\n"),
    (libc::SIGSEGV, "SIGSEGV\n"),
    (libc::SIGBUS, "SIGBUS\n"),
    (libc::SIGFPE, "SIGFPE\n"),
    (libc::SIGILL, "SIGILL\n"),
    (libc::SIGTRAP, "SIGTRAP\n"),
];

/// The seconds after which the process ends without its report: standard error may be full, or the loader's lock taken.
const REPORT_TIME: u32 = 2;

/// The signal of the first thread that has crashed, or 0.
static SIGNAL: AtomicI32 = AtomicI32::new(0);

/// Installs handlers that print the name of a fatal signal and a backtrace. For the CLI alone.
pub fn report_crashes() {
    for (signal, _) in FAULTS {
        // SAFETY: the handler allocates nothing, and ends the process.
        unsafe { libc::signal(signal, report as extern "C" fn(c_int) as libc::sighandler_t) };
    }
}

/// Tells of the signal before the connections end, and lets it end the process.
extern "C" fn report(signal: c_int) {
    let name = FAULTS.iter().find(|(number, _)| *number == signal);
    let first = SIGNAL.compare_exchange(0, signal, Ordering::SeqCst, Ordering::SeqCst);
    // SAFETY: writev is a bare system call, the other functions are async-signal-safe, and the texts are constants.
    unsafe {
        if first.is_err() {
            loop {
                libc::pause();
            }
        }
        libc::signal(
            libc::SIGALRM,
            end as extern "C" fn(c_int) as libc::sighandler_t,
        );
        unblock(libc::SIGALRM);
        libc::alarm(REPORT_TIME);
        // One call, since other threads go on logging.
        let line = [CRASH, name.map_or("\n", |(_, name)| name)].map(|text| libc::iovec {
            iov_base: text.as_ptr().cast_mut().cast(),
            iov_len: text.len(),
        });
        libc::writev(libc::STDERR_FILENO, line.as_ptr(), 2);
    }
    if cfg!(target_os = "linux") {
        // SAFETY: `engine/src/backtrace.c` is written for a signal handler.
        unsafe { calls::print_backtrace() };
    }
    end(signal);
}

extern "C" fn end(_: c_int) {
    let signal = SIGNAL.load(Ordering::SeqCst);
    // SAFETY: both are async-signal-safe.
    unsafe {
        libc::signal(signal, libc::SIG_DFL);
        libc::raise(signal);
    }
    unblock(signal);
}

fn unblock(signal: c_int) {
    // SAFETY: both are async-signal-safe, and an empty set is all zeros.
    unsafe {
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigaddset(&raw mut set, signal);
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const set, std::ptr::null_mut());
    }
}
