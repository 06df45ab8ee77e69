//! The system calls that make a process of the program `quorate` the host of a node.
#![allow(unsafe_code)]

use std::ffi::c_int;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::Duration;

use rustix::process::{Resource, getrlimit, setrlimit, setsid};

use crate::embedded::node::engine::crash::report_crashes;

/// Makes the most of the limits of a process that only runs a node, and has no other thread yet.
pub fn use_limits() {
    // If this fails, the limit is the user's.
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    let _ = setrlimit(Resource::Nofile, limit);
    return_memory_soon();
    // glibc would set aside 64 MiB of addresses for each thread, give none what another has freed, and keep those of large blocks.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if has_few_addresses() {
        // SAFETY: no other thread allocates.
        unsafe {
            libc::mallopt(libc::M_ARENA_MAX, 1);
            libc::mallopt(libc::M_MMAP_THRESHOLD, 4 << 20);
        }
    }
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn has_few_addresses() -> bool {
    getrlimit(Resource::As).current.is_some() || getrlimit(Resource::Data).current.is_some()
}

/// Makes the heap of the whole process give back what it has freed, which a node counts as used until then.
pub(super) fn return_memory_soon() {
    // The heap of each thread would keep up to 64 MiB at its end, which no trimming returns.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if !has_few_addresses() {
        // SAFETY: glibc takes its lock, and these only change when it maps and unmaps.
        unsafe {
            libc::mallopt(libc::M_MMAP_THRESHOLD, 4 << 20);
            libc::mallopt(libc::M_TRIM_THRESHOLD, 2 << 20);
        }
    }
}

/// Makes this process independent of the one that has started it. It must have no other thread, and no open file of
/// its own.
pub(crate) fn begin(detach: bool) -> io::Result<()> {
    let entries = fs::read_dir("/proc/self/fd")?;
    let numbers: Vec<c_int> = entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .collect();
    for number in numbers.into_iter().filter(|number| *number > 2) {
        // SAFETY: no object owns the descriptor: it was inherited, or was that of the list and is closed already.
        unsafe { libc::close(number) };
    }
    // A service manager signals all processes of a service, whose program may still have something to commit. The host
    // ends after its users.
    for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGTERM] {
        // SAFETY: no handler is installed.
        unsafe { libc::signal(signal, libc::SIG_IGN) };
    }
    report_crashes();
    use_limits();
    if detach {
        // SAFETY: the process has one thread.
        match unsafe { libc::fork() } {
            -1 => return Err(io::Error::last_os_error()),
            0 => drop(setsid()?),
            _ => exit(),
        }
    }
    Ok(())
}

/// Returns standard input, and puts `/dev/null` in its place.
pub(crate) fn take_input() -> io::Result<OwnedFd> {
    let input = io::stdin().as_fd().try_clone_to_owned()?;
    let null = File::open("/dev/null")?;
    // SAFETY: standard input stays open, as the standard library expects.
    match unsafe { libc::dup2(null.as_raw_fd(), libc::STDIN_FILENO) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(input),
    }
}

/// Ends the process without running a destructor: the threads of a node may still run.
pub(crate) fn exit() -> ! {
    // SAFETY: it ends this process.
    unsafe { libc::_exit(0) }
}

/// Returns a number that changes whenever a thread other than the first has run, or `None` while one runs or waits for
/// a disk.
pub(crate) fn work_of_other_threads() -> Option<u64> {
    let own = std::process::id().to_string();
    let mut switches = 0;
    for thread in fs::read_dir("/proc/self/task").ok()? {
        let thread = thread.ok()?;
        if thread.file_name() == *own {
            continue;
        }
        let status = fs::read_to_string(thread.path().join("status")).ok()?;
        let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
        if !field("State:")?.trim().starts_with('S') {
            return None;
        }
        switches += field("voluntary_ctxt_switches:")?
            .trim()
            .parse::<u64>()
            .ok()?;
    }
    Some(switches)
}

/// Returns the processor time that the threads other than the calling one have used, and how often they have touched
/// new memory or a disk.
pub(crate) fn usage_of_other_threads() -> (Duration, libc::c_long) {
    let [own, all] = [crate::embedded::linux::USAGE_OF_THREAD, libc::RUSAGE_SELF].map(|whose| {
        // SAFETY: the struct has only numbers, for which zero is a value, and is valid for writes.
        let usage = unsafe {
            let mut usage: libc::rusage = std::mem::zeroed();
            libc::getrusage(whose, &raw mut usage);
            usage
        };
        let seconds = usage.ru_utime.tv_sec + usage.ru_stime.tv_sec;
        let events = usage.ru_minflt + usage.ru_majflt + usage.ru_inblock + usage.ru_oublock;
        (seconds, events)
    });
    let seconds = u64::try_from(all.0 - own.0).unwrap_or(0);
    (Duration::from_secs(seconds), all.1 - own.1)
}
