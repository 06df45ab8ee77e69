//! One owned node object of libdqlite, and its sockets, which libdqlite opens and does not expose. The object is
//! stopped before it is destroyed, and leaked if destroying it would be wrong.
//!
//! What libdqlite does not document (1.11.1 and 1.18.6 unless a version is named):
//!
//! - `dqlite_node_destroy` must not be given NULL, whatever the newer header says.
//! - `dqlite_node_stop` of a node that was not started crashes 1.11.1. Destroying such a node is right, but leaves
//!   the descriptors of its loop open.
//! - A failed create gives no reason in 1.11.1, which frees the node. Later versions leave the node, with its reason.
//! - Id 0 ends the process in 1.18.6, by an assertion.
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char, c_int, c_uint};
use std::fs;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::ptr::{self, NonNull};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use rustix::fs::fstat;
use rustix::io::{FdFlags, fcntl_getfd, fcntl_setfd};
use rustix::net::{Shutdown, SocketAddrAny, SocketAddrUnix, getsockname, shutdown};

use crate::config::Quota;
use crate::embedded::linux;
use crate::embedded::node::engine::library::{
    Library, RawHandle, RawMember, Setter, SnapshotSetter, Switch,
};
use crate::embedded::node::engine::{exit, sqlite};
use crate::embedded::node::lifecycle::periodic::Periodic;
use crate::embedded::node::loadable::Loadable;
use crate::embedded::node::patches::messages::Filter;
use crate::embedded::node::patches::watch::Watcher;
use crate::embedded::node::patches::{NodePatches, SnapshotParams};
use crate::embedded::node::transport;
use crate::embedded::node::transport::address::Bindable;
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::deadline::Deadline;
use crate::net::dial::DialFn;
use crate::net::socket::Keepalive;
use crate::node_store::NodeInfo;
use crate::process::{self, Own};

/// Returns the meaning of a code of `dqlite.h`.
fn meaning(code: c_int) -> &'static str {
    match code {
        1 => "generic error",
        2 => "misuse",
        3 => "out of memory",
        _ => "unknown error",
    }
}

/// A node object that was created and not yet destroyed.
pub(crate) struct RawNode {
    library: &'static Library,
    handle: NonNull<RawHandle>,
    state: State,
    /// The address that was bound.
    address: Option<Bindable>,
    /// The node's own function for connecting to other nodes, if it has one. libdqlite has a pointer to it.
    dial: Option<Box<Arc<DialFn>>>,
    /// What sees the messages of raft, if anything does. libdqlite may have a pointer to it.
    filter: Option<Box<Arc<dyn Filter>>>,
    /// The same for what receives the node's reports.
    watcher: Option<Own<Box<Arc<dyn Watcher>>>>,
    stop_timeout: Duration,
    /// The process that created the node. A forked child has a copy of the object but not its thread.
    process: u32,
    /// The address of the node's VFS, if it is known.
    file_system: Option<usize>,
    patches: Own<NodePatches>,
    /// The threads that serve the node. They end before it stops.
    threads: Own<Vec<Periodic>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Created,
    Running,
    Stopped,
    /// The node's thread may still use the object.
    Abandoned,
}

// SAFETY: libdqlite ties a node to no thread except its own, which it starts itself and communicates with through an
// eventfd and semaphores. Every method that passes the pointer to libdqlite takes `&mut self` or the only reference
// there is, so no two calls run at once.
unsafe impl Send for RawNode {}
// SAFETY: the `&self` methods read only data that is constant once the node has its address.
unsafe impl Sync for RawNode {}

impl RawNode {
    /// Creates the object and sets this library's function for connecting to other nodes.
    pub(crate) fn create(
        library: &'static Library,
        id: u64,
        address: &CStr,
        directory: &CStr,
        dial: Option<Arc<DialFn>>,
        stop_timeout: Duration,
    ) -> Result<RawNode> {
        if let Some(uv) = &library.uv {
            exit::let_children_exit(uv);
        }
        let creating = library.file_systems.lock();
        let before = sqlite::Before::take(library);
        let mut handle = ptr::null_mut();
        // SAFETY: both texts end with a NUL and are copied before the call returns; `handle` is valid for writes.
        let (code, patches) = library.patches.create(|| unsafe {
            (library.functions.create)(id, address.as_ptr(), directory.as_ptr(), &raw mut handle)
        });
        let Some(handle) = NonNull::new(handle) else {
            if let Some(before) = before {
                before.restore();
            }
            return Err(failed(
                "create the node",
                code,
                "libdqlite gives no reason: check the data directory's files and the limit of open files",
            ));
        };
        if code != 0 {
            // The object is not destroyed but leaked. Whenever a create fails, libdqlite leaves a VFS inside the
            // object registered with SQLite, which would then walk over freed memory the next time any database is
            // opened. Versions before 1.12 free the object themselves, which is the case above.
            return Err(failed("create the node", code, &message(library, handle)));
        }
        let file_system = before.and_then(|before| before.added());
        drop(creating);
        let mut node = RawNode {
            library,
            handle,
            state: State::Created,
            address: None,
            dial: dial.map(Box::new),
            filter: None,
            watcher: None,
            stop_timeout,
            process: process::id(),
            file_system,
            patches: Own::new(patches),
            threads: Own::new(Vec::new()),
        };
        let argument: *const Arc<DialFn> = node.dial.as_deref().map_or(ptr::null(), ptr::from_ref);
        node.call("set the connect function", |functions, handle| {
            let argument = argument.cast_mut().cast();
            // SAFETY: the handle is alive. The function is safe to call from any thread, and the argument is what it
            // expects: it does not move for as long as the node may call.
            unsafe { (functions.set_connect_func)(handle, transport::connect, argument) }
        })?;
        Ok(node)
    }

    /// Binds the socket. The node listens on it once it is started. Returns the address, with the name that the kernel
    /// chose for `@`, and the same as libdqlite writes it.
    pub(crate) fn bind(&mut self, address: Bindable) -> Result<(Bindable, String)> {
        let given = text(&address.to_string())?;
        self.call("bind the address", |functions, handle| {
            // SAFETY: the handle is alive; the text ends with a NUL and is copied.
            unsafe { (functions.set_bind_address)(handle, given.as_ptr()) }
        })
        .map_err(|error| match &address {
            Bindable::Tcp(address) if address.is_ipv6() => Error::new(
                ErrorKind::Unsupported,
                format!("cannot bind {address}: this libdqlite accepts only IPv4 addresses"),
            )
            .with_source(error),
            _ => error,
        })?;
        // SAFETY: the handle is alive. The result is NULL or a text that lives until the node is destroyed or bound
        // again, and it is copied here.
        let written = unsafe {
            copied((self.library.functions.get_bind_address)(
                self.handle.as_ptr(),
            ))
        };
        let written = written.unwrap_or_else(|| address.to_string());
        let bound = match address {
            Bindable::Abstract(_) => Bindable::Abstract(written.trim_start_matches('@').into()),
            tcp => tcp,
        };
        close_on_exec(&bound);
        // Accepted sockets inherit this. A client whose machine is gone would otherwise keep its lock for ever.
        for_each_socket(&bound, |socket| Keepalive::default().apply(socket));
        self.address = Some(bound.clone());
        Ok((bound, written))
    }

    /// Starts the node's thread and waits until it accepts connections.
    pub(crate) fn start(&mut self) -> Result<()> {
        let started = self.call("start the node", |functions, handle| {
            // SAFETY: the handle is alive, bound and not started.
            unsafe { (functions.start)(handle) }
        });
        match (&started, &self.address) {
            (Ok(()), _) => self.state = State::Running,
            (Err(_), Some(address)) => close_abandoned(address),
            (Err(_), None) => {}
        }
        started
    }

    /// Hands over the leadership and the vote to other nodes.
    pub(crate) fn handover(&mut self) -> Result<()> {
        if !self.is_ours() {
            return Err(Error::new(
                ErrorKind::Forked,
                "the node belongs to the parent process and continues there",
            ));
        }
        let functions = &self.library.functions;
        let handover = self.library.need(&functions.handover, "handover")?;
        self.call("hand over", |_, handle| {
            // SAFETY: the handle is alive and started.
            unsafe { handover(handle) }
        })
    }

    /// Stops the node's thread, waits for its end within the time limit, and destroys the object.
    pub(crate) fn stop(mut self) -> Result<()> {
        self.halt()
    }

    /// Reports whether the calling process created the node. In a forked child there is nothing to stop: the node
    /// continues in the parent.
    fn is_ours(&self) -> bool {
        self.process == process::id()
    }

    fn halt(&mut self) -> Result<()> {
        if !self.is_ours() || self.state != State::Running {
            return Ok(());
        }
        // There is only one attempt to stop the node, whatever its result.
        self.state = State::Abandoned;
        let start = Instant::now();
        self.threads.clear();
        if let Some(address) = &self.address {
            disconnect(address, self.stop_timeout / 2);
        }
        match self.stop_in_time(self.stop_timeout.saturating_sub(start.elapsed()))? {
            0 => self.state = State::Stopped,
            code => {
                let message = message(self.library, self.handle);
                return Err(failed("stop the node", code, &message));
            }
        }
        Ok(())
    }

    /// Returns the result of `dqlite_node_stop`. That function has no time limit, so it is called on a thread of its
    /// own.
    fn stop_in_time(&self, limit: Duration) -> Result<c_int> {
        let (library, object) = (self.library, Object(self.handle));
        let (sender, answer) = mpsc::channel();
        let stop = move || {
            // SAFETY: the handle is alive and started, and is not destroyed before this call has returned.
            let code = unsafe { (library.functions.stop)(object.pointer()) };
            // The receiver is gone if the node was abandoned.
            let _ = sender.send(code);
        };
        start_thread("quorate-stop", "that stops the node", stop)?;
        answer.recv_timeout(limit).map_err(|error| {
            let message = match error {
                RecvTimeoutError::Timeout => format!(
                    "the node has not stopped within {:?} and is given up: its thread keeps running until the process exits",
                    self.stop_timeout
                ),
                RecvTimeoutError::Disconnected => "the thread that stops the node has ended".into(),
            };
            Error::new(ErrorKind::Timeout, message).with_outcome(Outcome::Unknown)
        })
    }

    /// Calls `function`, and turns a result other than 0 into an error with libdqlite's own message.
    fn call(
        &mut self,
        what: &str,
        function: impl FnOnce(
            &crate::embedded::node::engine::library::Functions,
            *mut RawHandle,
        ) -> c_int,
    ) -> Result<()> {
        match function(&self.library.functions, self.handle.as_ptr()) {
            0 => Ok(()),
            code => Err(failed(what, code, &message(self.library, self.handle))),
        }
    }
}

/// The setters. Each must be called before the start.
impl RawNode {
    /// Calls `set`, one of the table's functions, with `value`, for the builder's option `option`.
    pub(crate) fn set<T>(&mut self, option: &str, set: Setter<T>, value: T) -> Result<()> {
        self.call(&format!("set {option}"), |_, handle| {
            // SAFETY: the handle is alive, and the value has the type that the table of functions, the only source of
            // setters, gives this function.
            unsafe { set(handle, value) }
        })
    }

    /// Sets the number of entries between snapshots and the number kept after one, which is fixed or (`dynamic`)
    /// limited by the size of the snapshot.
    pub(crate) fn set_snapshot_params(
        &mut self,
        threshold: c_uint,
        trailing: c_uint,
        dynamic: Option<SnapshotSetter>,
    ) -> Result<()> {
        /// `DQLITE_SNAPSHOT_TRAILING_DYNAMIC` of `dqlite.h`.
        const DYNAMIC: c_int = 1;
        self.call("set snapshot_params", |functions, handle| match dynamic {
            // SAFETY: the handle is alive; the function is the table's.
            Some(set) => unsafe { set(handle, threshold, trailing, DYNAMIC) },
            // SAFETY: the handle is alive.
            None => unsafe { (functions.set_snapshot_params)(handle, threshold, trailing) },
        })
    }

    /// Turns on the builder's option `option`. `enable` is the table's function for it.
    pub(crate) fn enable(&mut self, option: &str, enable: Switch) -> Result<()> {
        self.call(&format!("set {option}"), |_, handle| {
            // SAFETY: the handle is alive; the function is the table's.
            unsafe { enable(handle) }
        })
    }
}

/// What this library adds to a node.
impl RawNode {
    /// Patches a node that is not started. `has_exact_values` makes it send each value as it is stored.
    pub(crate) fn patch(&mut self, has_exact_values: bool, is_on_disk: bool) -> Result<()> {
        let exact = self.file_system.filter(|_| has_exact_values);
        // SAFETY: the handle is that of the node that the patches were made with, and `drop` detaches them.
        unsafe { self.patches.attach(self.handle, exact, is_on_disk) }
    }

    /// Sets the filter of a node that is patched and not started.
    pub(crate) fn set_filter(&mut self, filter: Arc<dyn Filter>) {
        let filter = self.filter.insert(Box::new(filter));
        // SAFETY: the box is dropped after the node's thread has ended, or never.
        unsafe { self.patches.set_filter(filter) };
    }

    /// Sets the watcher of a node that is patched and not started. `wants_totals` asks for the figures that only metrics need.
    pub(crate) fn set_watcher(&mut self, watcher: Arc<dyn Watcher>, wants_totals: bool) {
        let watcher = self.watcher.insert(Own::new(Box::new(watcher)));
        // SAFETY: as for the filter.
        unsafe { self.patches.set_watcher(watcher, wants_totals) };
    }

    /// For a node that is patched and not started, before [`set_quota`](Self::set_quota). `committed` is an index and a term.
    pub(crate) fn use_disk(&mut self, committed: (u64, u64)) -> Result<()> {
        let message = "storage=disk needs a file descriptor and the system call memfd_create, which the node did not get";
        // SAFETY: the node is not started.
        let is_used = unsafe { self.patches.use_disk(committed) };
        (is_used.then_some(())).ok_or_else(|| Error::new(ErrorKind::Node, message))
    }

    /// For a node that is patched and not started.
    pub(crate) fn set_quota(&mut self, quota: Option<Quota>) {
        // SAFETY: the node is not started.
        unsafe { self.patches.set_quota(quota) };
    }

    /// For a node that is patched and not started.
    pub(crate) fn set_loadables(&mut self, all: &[&'static Loadable]) -> Result<()> {
        // SAFETY: the node is not started.
        let is_set = all.is_empty() || unsafe { self.patches.set_loadables(all) };
        (is_set.then_some(()))
            .ok_or_else(|| Error::new(ErrorKind::Node, "cannot create the node: out of memory"))
    }

    /// What is taken from the patches may be used only by a thread that is given to [`keep`](Self::keep).
    pub(crate) fn patches(&self) -> &NodePatches {
        &self.patches
    }

    /// Sets the snapshot parameters of a node that is not started, and returns a way to change them later, if there is one.
    /// Only a thread that is given to [`keep`](Self::keep) may use it.
    pub(crate) fn find_snapshot_params(
        &mut self,
        (threshold, trailing): (u32, u32),
    ) -> Result<Option<SnapshotParams>> {
        let patches = std::mem::take(&mut *self.patches);
        let set = |threshold, trailing| self.set_snapshot_params(threshold, trailing, None);
        // SAFETY: the node is not started, and the thread that uses the result ends before the node does.
        let found = unsafe { patches.snapshot_params(set) };
        *self.patches = patches;
        self.set_snapshot_params(threshold, trailing, None)?;
        found
    }

    /// Keeps a thread until the running node is stopped.
    pub(crate) fn keep(&mut self, thread: Periodic) {
        self.threads.push(thread);
    }
}

impl Drop for RawNode {
    fn drop(&mut self) {
        let halted = self.halt();
        if self.state == State::Abandoned {
            // libdqlite's threads may still call them.
            std::mem::forget((self.dial.take(), self.filter.take(), self.watcher.take()));
        }
        if self.is_ours() && matches!(self.state, State::Created | State::Stopped) {
            self.threads.clear();
            // SAFETY: the node's thread has ended or was never started, and so have those that use its patches.
            unsafe { self.patches.detach() };
        }
        let is_left = match self.state {
            State::Created => halted.is_err(),
            State::Stopped => !self.library.may_destroy_after_run(),
            State::Running | State::Abandoned => true,
        };
        if is_left || !self.is_ours() {
            return;
        }
        let _destroying = self.library.file_systems.lock();
        // SAFETY: the node's thread has ended or was never started (a failed start ends it), and the handle is not
        // used again.
        unsafe { (self.library.functions.destroy)(self.handle.as_ptr()) }
    }
}

/// Operations on the log of a node that does not run.
impl RawNode {
    /// Appends a configuration with these members to the log.
    pub(crate) fn recover(&mut self, members: &[NodeInfo]) -> Result<()> {
        let functions = &self.library.functions;
        let recover =
            (self.library).need(&functions.recover, "the recovery of a data directory")?;
        let addresses = members
            .iter()
            .map(|member| CString::new(member.address.as_str()))
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| {
                Error::new(ErrorKind::Config, "the address of a node contains a NUL")
                    .with_source(error)
            })?;
        let mut raw: Vec<RawMember> = members
            .iter()
            .zip(&addresses)
            .map(|(member, address)| RawMember {
                size: size_of::<RawMember>() as u64,
                id: member.id,
                address: address.as_ptr() as u64,
                role: member.role.into(),
            })
            .collect();
        let count = c_int::try_from(raw.len()).map_err(|error| {
            Error::new(ErrorKind::Config, "there are too many nodes").with_source(error)
        })?;
        self.call("reconfigure the directory", |_, handle| {
            // SAFETY: the handle is alive and not started; the members and their addresses outlive the call, which
            // copies them.
            unsafe { recover(handle, raw.as_mut_ptr(), count) }
        })
    }
}

/// A node object that is passed to another thread.
struct Object(NonNull<RawHandle>);

// SAFETY: as for `RawNode`.
unsafe impl Send for Object {}

impl Object {
    fn pointer(&self) -> *mut RawHandle {
        self.0.as_ptr()
    }
}

/// Returns the text of the node's last error, or an empty text if libdqlite gives none.
fn message(library: &Library, handle: NonNull<RawHandle>) -> String {
    // SAFETY: the handle is alive; the result is a NUL-terminated buffer inside the node, and is copied here.
    unsafe { copied((library.functions.errmsg)(handle.as_ptr())) }.unwrap_or_default()
}

/// Copies a text of libdqlite.
///
/// # Safety
///
/// `text` must be NULL or a NUL-terminated text.
unsafe fn copied(text: *const c_char) -> Option<String> {
    if text.is_null() {
        return None;
    }
    // SAFETY: guaranteed by the caller.
    let text = unsafe { CStr::from_ptr(text) };
    Some(text.to_string_lossy().into_owned())
}

/// Returns a text for libdqlite.
pub(crate) fn text(text: &str) -> Result<CString> {
    CString::new(text).map_err(|error| {
        Error::new(ErrorKind::Config, "the string contains a NUL").with_source(error)
    })
}

fn failed(what: &str, code: c_int, message: &str) -> Error {
    let message = if message.is_empty() {
        format!(
            "cannot {what}: libdqlite returned {code} ({})",
            meaning(code)
        )
    } else {
        format!("cannot {what}: {message}")
    };
    Error::new(ErrorKind::Node, message).with_code(code)
}

/// Keeps programs that the host starts from inheriting the node's socket. Version 1.11 tries to, but passes the flag
/// in place of the command. A child would then hold the address beyond the node's end.
fn close_on_exec(address: &Bindable) {
    for_each_socket(address, |socket| {
        if let Ok(flags) = fcntl_getfd(socket) {
            // If this fails, the flags stay as libdqlite has set them.
            let _ = fcntl_setfd(socket, flags | FdFlags::CLOEXEC);
        }
    });
}

/// Closes the socket of a node whose start failed. libdqlite leaves it listening without a thread that answers, so
/// clients would connect and wait.
fn close_abandoned(address: &Bindable) {
    for_each_socket(address, |socket| {
        if linux::is_listening(socket).unwrap_or(false) {
            // SAFETY: the address was free before the node bound it, so the socket that listens there is the node's.
            // Its thread has ended and its loop never runs again, so nothing else closes the socket.
            unsafe { rustix::io::close(socket.as_raw_fd()) };
        }
    });
}

/// Ends the connections of the node's clients, and waits until the node has released them, for `limit` at most.
///
/// libdqlite does not do this itself when it is stopped: it continues with rows that it has just closed, which
/// crashes 1.11.1, or waits for them forever (1.18.6). It does handle a client that disconnects.
fn disconnect(address: &Bindable, limit: Duration) {
    /// The first pause between two checks of the sockets, and the longest.
    const PAUSE: (Duration, Duration) = (Duration::from_micros(100), Duration::from_millis(2));
    let mut pause = PAUSE.0;
    let deadline = Deadline::after(limit);
    let mut first = None;
    loop {
        let mut open = Vec::new();
        for_each_socket(address, |socket| {
            if linux::is_listening(socket).unwrap_or(true) {
                return;
            }
            // This fails if the client has already closed the connection.
            let _ = shutdown(socket, Shutdown::Both);
            open.extend(fstat(socket).map(|stat| stat.st_ino));
        });
        // Clients may reconnect at once, so only the first connections have to be gone.
        let first = first.get_or_insert_with(|| open.clone());
        if !first.iter().any(|socket| open.contains(socket)) || deadline.has_passed() {
            return;
        }
        std::thread::sleep(pause);
        pause = (pause * 2).min(PAUSE.1);
    }
}

fn for_each_socket(address: &Bindable, mut act: impl FnMut(BorrowedFd<'_>)) {
    let Ok(entries) = fs::read_dir("/proc/self/fd") else {
        return;
    };
    let numbers: Vec<i32> = entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .collect();
    for number in numbers {
        // SAFETY: the number was an open descriptor a moment ago. If another thread has closed it since, the calls
        // below fail, or see another socket, which is left alone unless it has the node's own address.
        let descriptor = unsafe { BorrowedFd::borrow_raw(number) };
        if getsockname(descriptor).is_ok_and(|name| is_at(name, address)) {
            act(descriptor);
        }
    }
}

fn is_at(name: SocketAddrAny, address: &Bindable) -> bool {
    match address {
        Bindable::Tcp(address) if address.ip().is_unspecified() => {
            // A connection has the address that its client dialled.
            SocketAddr::try_from(name).is_ok_and(|name| name.port() == address.port())
        }
        Bindable::Tcp(address) => name == SocketAddrAny::from(*address),
        Bindable::Abstract(text) => SocketAddrUnix::try_from(name)
            .is_ok_and(|name| linux::abstract_name(&name) == Some(text.as_bytes())),
    }
}
