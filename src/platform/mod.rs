//! What a client does in one way on Linux, and in another on other systems, of which macOS is the one that is built.
//!
//! Each function has Linux's form first, and then the portable one. Both are compiled on Linux, where the tests run the
//! portable forms with `QUORATE_PORTABLE` and the feature `portable-switch`. What only nodes need of Linux is in
//! `embedded::linux`.

#[cfg(target_vendor = "apple")]
mod apple;
pub(crate) mod certificates;
mod event;
pub(crate) mod shared_memory;
pub(crate) mod socket;
pub(crate) mod user;

pub(crate) use event::Event;

/// Reports whether Linux's own calls are used.
#[inline]
pub(crate) fn uses_linux_calls() -> bool {
    cfg!(target_os = "linux") && switch() == Switch::Off
}

/// Reports whether the system has what no other than Linux has a form of: nodes, and abstract sockets.
#[inline]
pub(crate) fn is_linux() -> bool {
    cfg!(target_os = "linux") && switch() != Switch::All
}

/// The value of `QUORATE_PORTABLE`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Switch {
    Off,
    /// `calls`: the portable forms. The servers of a test inherit the variable, so nodes still run.
    Calls,
    /// `all`: also the refusals of other systems.
    All,
}

#[inline]
fn switch() -> Switch {
    use std::sync::atomic::{AtomicUsize, Ordering};

    // No lock, since another thread may fork.
    static KNOWN: AtomicUsize = AtomicUsize::new(usize::MAX);
    const VALUES: [Switch; 3] = [Switch::Off, Switch::Calls, Switch::All];
    if !cfg!(feature = "portable-switch") {
        return Switch::Off;
    }
    if let Some(known) = VALUES.get(KNOWN.load(Ordering::Relaxed)) {
        return *known;
    }
    let found = match std::env::var("QUORATE_PORTABLE").as_deref() {
        Ok("calls") => Switch::Calls,
        Ok("all") => Switch::All,
        _ => Switch::Off,
    };
    KNOWN.store(found as usize, Ordering::Relaxed);
    found
}
