//! The id of this process, which is known without a system call until the process forks, and values that belong to
//! one process alone.
//!
//! Every call compares the id, so that a forked child gets an error, waits for no lock and closes no session of its
//! parent. Rows that were received before the fork can be read by both.
//!
//! The id is stored in a page that the kernel clears in a child. Reading it takes 1.2 ns of CPU, the system call
//! takes 156. This also detects a process that was created by a bare `clone`, which a handler of pthread_atfork would
//! miss.
#![allow(unsafe_code)]

use std::mem::ManuallyDrop;
use std::ops::{Deref, DerefMut};
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::ptr;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicU32, AtomicU64, Ordering};

use rustix::fs::FileType;
use rustix::net::SocketAddrAny;

/// Where the id of this process is stored: memory that the kernel clears in a child, or [`NO_PAGE`].
static ID_PAGE: AtomicPtr<AtomicU32> = AtomicPtr::new(ptr::null_mut());

/// Used if the kernel can provide no such memory; always 0.
static NO_PAGE: AtomicU32 = AtomicU32::new(0);

/// No advice for madvise(2) has this number.
#[cfg(target_os = "linux")]
const NO_ADVICE: libc::c_int = -1;

/// Returns the id of the calling process, also in a child that was created by the bare system call.
///
/// Never blocks, takes no lock, and may be called from any thread. Asks the kernel once in each process if the kernel
/// can clear memory in a child (madvise(2), `MADV_WIPEONFORK`, Linux 4.14), and each time if it cannot.
#[inline]
pub(crate) fn id() -> u32 {
    // SAFETY: `ID_PAGE` is null or what `place` returns, which is never unmapped.
    let known = unsafe { ID_PAGE.load(Ordering::Acquire).as_ref() };
    if let Some(known) = known
        && let id @ 1.. = known.load(Ordering::Relaxed)
    {
        return id;
    }
    ask(known)
}

#[cold]
fn ask(known: Option<&'static AtomicU32>) -> u32 {
    let id = std::process::id();
    let known = known.unwrap_or_else(place);
    if !ptr::eq(known, &NO_PAGE) {
        known.store(id, Ordering::Relaxed);
    }
    id
}

/// Returns the place of the id, which the first caller creates. Holds no lock meanwhile, since another thread may
/// fork.
fn place() -> &'static AtomicU32 {
    let made = map_cleared_in_child().unwrap_or(&NO_PAGE);
    let none = ptr::null_mut();
    let new = ptr::from_ref(made).cast_mut();
    match ID_PAGE.compare_exchange(none, new, Ordering::AcqRel, Ordering::Acquire) {
        Ok(_) => made,
        // Two threads called this at once. The page of the second stays unused.
        // SAFETY: a pointer that is not null is a place, which is never unmapped.
        Err(first) => unsafe { first.as_ref() }.unwrap_or(&NO_PAGE),
    }
}

/// Maps a page of zeros, which is a page of zeros again in a child of this process.
#[cfg(target_os = "linux")]
fn map_cleared_in_child() -> Option<&'static AtomicU32> {
    if !crate::platform::uses_linux_calls() {
        return None;
    }
    // The kernel rounds this up to whole pages, in each of the three calls.
    let size = size_of::<AtomicU32>();
    let access = libc::PROT_READ | libc::PROT_WRITE;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    // SAFETY: a new mapping at an address of the kernel's choice touches no memory that is in use.
    let page = unsafe { libc::mmap(ptr::null_mut(), size, access, flags, -1, 0) };
    if page == libc::MAP_FAILED {
        return None;
    }
    // Some emulators accept any advice and follow none. One that accepts this advice is not trusted.
    // SAFETY: the page was mapped above, and no other code knows of it.
    let cleared = unsafe {
        libc::madvise(page, size, NO_ADVICE) != 0
            && libc::madvise(page, size, libc::MADV_WIPEONFORK) == 0
    };
    if !cleared {
        // SAFETY: as above; no pointer to the page was given away.
        unsafe { libc::munmap(page, size) };
        return None;
    }
    // SAFETY: the page is never unmapped, is aligned, and is zero, which is a value of the type. It is changed only
    // by atomic stores, and by the kernel in a child before the child runs.
    unsafe { page.cast::<AtomicU32>().as_ref() }
}

#[cfg(not(target_os = "linux"))]
fn map_cleared_in_child() -> Option<&'static AtomicU32> {
    None
}

/// A value that belongs to the process that created it: a socket, a thread, a node.
///
/// A forked child has a copy. Dropping the copy does nothing: by then, the number of a descriptor or a thread may
/// stand for another one, which is the child's own, and what the number stood for still belongs to the parent.
// The value comes first, so that a pointer to the whole is also a pointer to the value.
#[repr(C)]
#[derive(Debug)]
pub(crate) struct Own<T> {
    value: ManuallyDrop<T>,
    process: u32,
}

impl<T> Own<T> {
    pub(crate) fn new(value: T) -> Self {
        Own {
            value: ManuallyDrop::new(value),
            process: id(),
        }
    }

    /// Reports whether the calling process created the value.
    #[inline]
    pub(crate) fn is_ours(&self) -> bool {
        self.process == id()
    }
}

impl<T> Deref for Own<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for Own<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}

impl<T> Drop for Own<T> {
    fn drop(&mut self) {
        if self.is_ours() {
            // SAFETY: nothing else drops the value, and it is not used again.
            unsafe { ManuallyDrop::drop(&mut self.value) }
        }
    }
}

/// A value that each process has one of, created when it is first requested. A forked child gets its own, since a
/// thread that does not exist there may have been changing the parent's.
pub(crate) struct PerProcess<T>(AtomicPtr<Own<T>>);

impl<T: Default + Sync + 'static> PerProcess<T> {
    pub(crate) const fn new() -> Self {
        PerProcess(AtomicPtr::new(ptr::null_mut()))
    }

    pub(crate) fn get(&'static self) -> &'static T {
        let current = self.0.load(Ordering::Acquire);
        // SAFETY: the pointer is null or was stored below, and its target is never freed.
        if let Some(value) = unsafe { current.as_ref() }
            && value.is_ours()
        {
            return value;
        }
        let made = Box::into_raw(Box::new(Own::new(T::default())));
        let placed = self
            .0
            .compare_exchange(current, made, Ordering::AcqRel, Ordering::Acquire);
        match placed {
            // SAFETY: the value was created above, and is never freed from here on.
            Ok(_) => unsafe { &*made },
            Err(first) => {
                // SAFETY: no other thread has seen the new value; the other one is as above.
                unsafe {
                    drop(Box::from_raw(made));
                    &*first
                }
            }
        }
    }
}

/// Opens /dev/null in place of a closed standard input or output, as SQLite does. A file of a node must not get such a number: the
/// program would print into it, or replace it when it becomes a daemon.
pub(crate) fn occupy_standard_descriptors() {
    use rustix::fs::{Mode, OFlags, open};
    // Without a free descriptor, there is no gap to fill.
    while let Ok(null) = open("/dev/null", OFlags::RDWR | OFlags::CLOEXEC, Mode::empty())
        && null.as_raw_fd() <= libc::STDERR_FILENO
    {
        std::mem::forget(null);
    }
}

/// A socket of this process that is bound and has no peer. Other code owns it, and may close it at any time.
#[derive(PartialEq)]
pub(crate) struct Listener {
    key: u64,
    pub(crate) address: SocketAddrAny,
}

impl Listener {
    pub(crate) fn at(descriptor: RawFd) -> Option<Listener> {
        let key = key_of_socket(descriptor)?;
        // SAFETY: as in `key_of_socket`.
        let socket = unsafe { BorrowedFd::borrow_raw(descriptor) };
        if rustix::net::getpeername(socket).is_ok() {
            return None;
        }
        let address = rustix::net::getsockname(socket).ok()?;
        Some(Listener { key, address })
    }
}

/// Returns the inode of a socket, which has 32 bits, above the number of its descriptor.
fn key_of_socket(descriptor: RawFd) -> Option<u64> {
    let number = u64::try_from(descriptor).ok()?;
    // SAFETY: the descriptor is only asked about. If it was closed, the call fails or describes another file.
    let file = rustix::fs::fstat(unsafe { BorrowedFd::borrow_raw(descriptor) }).ok()?;
    (FileType::from_raw_mode(file.st_mode) == FileType::Socket)
        .then_some((file.st_ino << 32) | number)
}

/// The keys of the sockets that children close. A place is free if its socket is no longer open.
static CLOSED_IN_CHILDREN: [AtomicU64; 256] = [const { AtomicU64::new(0) }; 256];

fn is_open(key: u64) -> bool {
    key != 0 && key_of_socket(key as RawFd) == Some(key)
}

/// Has each child of fork(2) close a socket, whose owner must leave it alone there, as [`Own`] does.
pub(crate) fn close_in_children(listener: &Listener) {
    extern "C" fn close_all() {
        for place in &CLOSED_IN_CHILDREN {
            let key = place.swap(0, Ordering::Relaxed);
            if is_open(key) {
                // SAFETY: the child has one thread, so the number still stands for the socket, which nothing uses here.
                unsafe { rustix::io::close(key as RawFd) };
            }
        }
    }

    static HAS_HANDLER: AtomicBool = AtomicBool::new(false);
    if !HAS_HANDLER.swap(true, Ordering::Relaxed) {
        // SAFETY: the handler only makes system calls, and the library is never unloaded.
        unsafe { libc::pthread_atfork(None, None, Some(close_all)) };
    }
    for place in &CLOSED_IN_CHILDREN {
        let (old, order) = (place.load(Ordering::Relaxed), Ordering::Relaxed);
        if !is_open(old)
            && place
                .compare_exchange(old, listener.key, order, order)
                .is_ok()
        {
            return;
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn the_id_is_the_kernels_and_is_kept() {
        assert_eq!(id(), std::process::id());
        assert_eq!(id(), std::process::id());
        // SAFETY: see `id`.
        let known = unsafe { ID_PAGE.load(Ordering::Acquire).as_ref() }.unwrap();
        let is_kept = known.load(Ordering::Relaxed) == std::process::id();
        assert_eq!(is_kept, crate::platform::uses_linux_calls());
    }

    /// Returns the result of `question` in a forked child. `question` only makes system calls and frees memory:
    /// another thread may hold any lock except the allocator's, which libc repairs in the child.
    pub(crate) fn is_true_in_child(question: impl FnOnce() -> bool) -> bool {
        // SAFETY: the child does what is said above and ends without running any destructor.
        match unsafe { libc::fork() } {
            0 => {
                let right = question();
                // SAFETY: it ends this process.
                unsafe { libc::_exit(if right { 7 } else { 1 }) }
            }
            child => {
                assert!(child > 0);
                let mut status = 0;
                // SAFETY: `status` outlives the call.
                assert_eq!(unsafe { libc::waitpid(child, &raw mut status, 0) }, child);
                libc::WIFEXITED(status) && libc::WEXITSTATUS(status) == 7
            }
        }
    }

    #[test]
    fn a_child_has_an_id_of_its_own() {
        let parent = id();
        assert!(is_true_in_child(|| {
            id() != parent && id() == std::process::id() && id() == id()
        }));
        assert_eq!(id(), parent);
    }

    #[test]
    fn a_child_has_its_own_process_wide_values() {
        static COUNT: PerProcess<AtomicU32> = PerProcess::new();
        COUNT.get().store(5, Ordering::Relaxed);
        assert!(is_true_in_child(|| {
            let is_new = COUNT.get().load(Ordering::Relaxed) == 0;
            COUNT.get().store(6, Ordering::Relaxed);
            is_new && COUNT.get().load(Ordering::Relaxed) == 6
        }));
        assert_eq!(COUNT.get().load(Ordering::Relaxed), 5);
    }

    #[test]
    fn only_the_owning_process_drops_a_value() {
        struct Told<'a>(&'a Cell<bool>);
        impl Drop for Told<'_> {
            fn drop(&mut self) {
                self.0.set(true);
            }
        }
        let dropped = Cell::new(false);
        let told = Own::new(Told(&dropped));
        assert!(told.is_ours());
        let mut told = Some(told);
        assert!(is_true_in_child(|| {
            let was_ours = told.take().is_some_and(|told| told.is_ours());
            !was_ours && !dropped.get()
        }));
        assert!(!dropped.get());
        drop(told);
        assert!(dropped.get());
    }
}
