//! One owned node object of dqlite, and its sockets, which dqlite opens and does not expose.
//!
//! What dqlite does not document:
//!
//! - `dqlite_node_destroy` must not be given NULL, whatever the header says. It can abort for a node that has run, as after a
//!   cancelled query, so such a node is only detached, which frees its databases.
//! - Destroying a node that was not started leaves the descriptors of its loop open.
//! - A failed create leaves the node, with its reason.
//! - Id 0 ends the process, by an assertion.
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::fs;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::ptr::{self, NonNull};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use rustix::fs::fstat;
use rustix::net::{Shutdown, SocketAddrAny, SocketAddrUnix, getsockname, shutdown};

use crate::embedded::linux;
use crate::embedded::node::engine::calls::{self, Member, Pointer, Setter};
use crate::embedded::node::engine::forks::hold_locks_at_forks;
use crate::embedded::node::engine::patches::{self, Callbacks, Patches, Setup};
use crate::embedded::node::functions::add_to_nodes;
use crate::embedded::node::lifecycle::periodic::Periodic;
use crate::embedded::node::transport;
use crate::embedded::node::transport::address::Bindable;
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::deadline::Deadline;
use crate::net::dial::DialFn;
use crate::net::socket::Keepalive;
use crate::node_store::NodeInfo;
use crate::process::{self, Own};

/// Returns the major, minor and release number of the engine's dqlite.
pub(crate) fn dqlite_version() -> (u32, u32, u32) {
    // SAFETY: the function returns a constant.
    let number = unsafe { calls::dqlite_version_number() }.cast_unsigned();
    (number / 10_000, number / 100 % 100, number % 100)
}

pub(crate) fn sqlite_version() -> &'static str {
    // SAFETY: the function returns a constant text.
    let version = unsafe { CStr::from_ptr(calls::sqlite3_libversion()) };
    version.to_str().expect("BUG: a version is ASCII")
}

/// Makes a node id from `address` and the clock.
pub(crate) fn generate_id(address: &CStr) -> u64 {
    // SAFETY: the function reads the text up to its NUL and keeps no pointer to it.
    unsafe { calls::dqlite_generate_node_id(address.as_ptr()) }
}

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
    handle: NonNull<c_void>,
    state: State,
    /// The address that was bound.
    address: Option<Bindable>,
    /// The node's own function for connecting to other nodes, if it has one. libdqlite has a pointer to it.
    dial: Option<Box<Arc<DialFn>>>,
    /// libdqlite has pointers into the box.
    callbacks: Option<Own<Box<Callbacks>>>,
    stop_timeout: Duration,
    /// The process that created the node. A forked child has a copy of the object but not its thread.
    process: u32,
    patches: Option<Patches>,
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
        id: u64,
        address: &CStr,
        directory: &CStr,
        dial: Option<Arc<DialFn>>,
        stop_timeout: Duration,
    ) -> Result<RawNode> {
        hold_locks_at_forks();
        add_to_nodes()?;
        let mut handle = ptr::null_mut();
        // SAFETY: both texts end with a NUL and are copied before the call returns; `handle` is valid for writes.
        let code = unsafe {
            calls::on_warning(patches::warn);
            calls::dqlite_node_create(id, address.as_ptr(), directory.as_ptr(), &raw mut handle)
        };
        let handle = NonNull::new(handle).ok_or_else(|| failed("create the node", code, ""))?;
        if code != 0 {
            // The object is not destroyed but leaked. Whenever a create fails, libdqlite leaves a VFS inside the
            // object registered with SQLite, which would then walk over freed memory the next time any database is
            // opened.
            return Err(failed("create the node", code, &message(handle)));
        }
        let mut node = RawNode {
            handle,
            state: State::Created,
            address: None,
            dial: dial.map(Box::new),
            callbacks: None,
            stop_timeout,
            process: process::id(),
            patches: None,
            threads: Own::new(Vec::new()),
        };
        let argument: *const Arc<DialFn> = node.dial.as_deref().map_or(ptr::null(), ptr::from_ref);
        node.call("set the connect function", |handle| {
            let argument = argument.cast_mut().cast();
            // SAFETY: the handle is alive. The function is safe to call from any thread, and the argument is what it
            // expects: it does not move for as long as the node may call.
            unsafe { calls::dqlite_node_set_connect_func(handle, transport::connect, argument) }
        })?;
        Ok(node)
    }

    /// Binds the socket. The node listens on it once it is started. Returns the address, with the name that the kernel
    /// chose for `@`, and the same as libdqlite writes it.
    pub(crate) fn bind(&mut self, address: Bindable) -> Result<(Bindable, String)> {
        let given = text(&address.to_string())?;
        self.call("bind the address", |handle| {
            // SAFETY: the handle is alive; the text ends with a NUL and is copied.
            unsafe { calls::dqlite_node_set_bind_address(handle, given.as_ptr()) }
        })?;
        // SAFETY: the handle is alive. The result is NULL or a text that lives until the node is destroyed or bound
        // again, and it is copied here.
        let written = unsafe { copied(calls::dqlite_node_get_bind_address(self.handle.as_ptr())) };
        let written = written.unwrap_or_else(|| address.to_string());
        let bound = match address {
            Bindable::Abstract(_) => Bindable::Abstract(written.trim_start_matches('@').into()),
            tcp => tcp,
        };
        // Accepted sockets inherit this. A client whose machine is gone would otherwise keep its lock for ever.
        for_each_socket(&bound, |socket| Keepalive::default().apply(socket));
        self.address = Some(bound.clone());
        Ok((bound, written))
    }

    /// Starts the node's thread and waits until it accepts connections.
    pub(crate) fn start(&mut self) -> Result<()> {
        let started = self.call("start the node", |handle| {
            // SAFETY: the handle is alive, bound and not started.
            unsafe { calls::dqlite_node_start(handle) }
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
        self.call("hand over", |handle| {
            // SAFETY: the handle is alive and started.
            unsafe { calls::dqlite_node_handover(handle) }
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
                let message = message(self.handle);
                return Err(failed("stop the node", code, &message));
            }
        }
        Ok(())
    }

    /// Returns the result of `dqlite_node_stop`. That function has no time limit, so it is called on a thread of its
    /// own.
    fn stop_in_time(&self, limit: Duration) -> Result<c_int> {
        let object = Object(self.handle);
        let (sender, answer) = mpsc::channel();
        let stop = move || {
            // SAFETY: the handle is alive and started, and is not destroyed before this call has returned.
            let code = unsafe { calls::dqlite_node_stop(object.pointer()) };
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
    fn call(&mut self, what: &str, function: impl FnOnce(Pointer) -> c_int) -> Result<()> {
        match function(self.handle.as_ptr()) {
            0 => Ok(()),
            code => Err(failed(what, code, &message(self.handle))),
        }
    }
}

/// The setters. Each must be called before the start.
impl RawNode {
    /// Calls `set`, one of dqlite's setters, if the builder's `option` has a value.
    pub(crate) fn set<T>(&mut self, option: &str, set: Setter<T>, value: Option<T>) -> Result<()> {
        let Some(value) = value else {
            return Ok(());
        };
        // SAFETY: the handle is alive, and the setters that callers pass take a number or a switch.
        self.call(&format!("set {option}"), |handle| unsafe {
            set(handle, value)
        })
    }

    /// Sets the number of entries between snapshots and the number kept after one, which is fixed or (`is_dynamic`)
    /// limited by the size of the snapshot.
    pub(crate) fn set_snapshot_params(
        &mut self,
        (threshold, trailing): (c_uint, c_uint),
        is_dynamic: bool,
    ) -> Result<()> {
        // `DQLITE_SNAPSHOT_TRAILING_STATIC` is 0, and `DQLITE_SNAPSHOT_TRAILING_DYNAMIC` 1.
        let strategy = c_int::from(is_dynamic);
        self.call("set snapshot_params", |handle| {
            // SAFETY: the handle is alive.
            unsafe {
                calls::dqlite_node_set_snapshot_params_v2(handle, threshold, trailing, strategy)
            }
        })
    }

    /// Attaches our C code, once. The result may be used only by a thread that is given to [`keep`](Self::keep).
    pub(crate) fn patch(&mut self, setup: &Setup<'_>, callbacks: Callbacks) -> Result<Patches> {
        let (major, minor, release) = dqlite_version();
        let version = text(&format!("{major}.{minor}.{release}"))?;
        let callbacks = self.callbacks.insert(Own::new(Box::new(callbacks)));
        // SAFETY: the node is not started, and `drop` detaches it. The box is dropped after the node's thread has ended, or never.
        unsafe {
            let patches = *self
                .patches
                .insert(Patches::attach(self.handle, &version, setup)?);
            patches.set_up(setup, callbacks).map(|()| patches)
        }
    }
}

impl RawNode {
    /// The result is valid for as long as this object.
    pub(crate) fn patches(&self) -> Option<Patches> {
        self.patches
    }

    /// Keeps a thread until the running node is stopped.
    pub(crate) fn keep(&mut self, thread: Periodic) {
        self.threads.push(thread);
    }
}

impl Drop for RawNode {
    fn drop(&mut self) {
        // An error leaves the node abandoned, and `stop` has returned it to an owner that asks.
        let _ = self.halt();
        if self.state == State::Abandoned {
            // libdqlite's threads may still call them.
            std::mem::forget((self.dial.take(), self.callbacks.take()));
        }
        if !self.is_ours() || !matches!(self.state, State::Created | State::Stopped) {
            return;
        }
        self.threads.clear();
        // SAFETY: the node's thread has ended or was never started (a failed start ends it), and so have those that use its
        // patches. Neither pointer is used again.
        unsafe {
            if let Some(patches) = self.patches {
                patches.detach();
            }
            if self.state == State::Created {
                calls::dqlite_node_destroy(self.handle.as_ptr());
            }
        }
    }
}

/// Operations on the log of a node that does not run.
impl RawNode {
    /// Appends a configuration with these members to the log.
    pub(crate) fn recover(&mut self, members: &[NodeInfo]) -> Result<()> {
        let addresses = members
            .iter()
            .map(|member| CString::new(member.address.as_str()))
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| {
                Error::new(ErrorKind::Config, "the address of a node contains a NUL")
                    .with_source(error)
            })?;
        let mut raw: Vec<Member> = members
            .iter()
            .zip(&addresses)
            .map(|(member, address)| Member {
                size: size_of::<Member>() as u64,
                id: member.id,
                address: address.as_ptr() as u64,
                role: member.role.into(),
            })
            .collect();
        let count = c_int::try_from(raw.len()).map_err(|error| {
            Error::new(ErrorKind::Config, "there are too many nodes").with_source(error)
        })?;
        self.call("reconfigure the directory", |handle| {
            // SAFETY: the handle is alive and not started; the members and their addresses outlive the call, which
            // copies them.
            unsafe { calls::dqlite_node_recover_ext(handle, raw.as_mut_ptr(), count) }
        })
    }
}

/// A node object that is passed to another thread.
struct Object(NonNull<c_void>);

// SAFETY: as for `RawNode`.
unsafe impl Send for Object {}

impl Object {
    fn pointer(&self) -> Pointer {
        self.0.as_ptr()
    }
}

/// Returns the text of the node's last error, or an empty text if libdqlite gives none.
fn message(handle: NonNull<c_void>) -> String {
    // SAFETY: the handle is alive; the result is a NUL-terminated buffer inside the node, and is copied here.
    unsafe { copied(calls::dqlite_node_errmsg(handle.as_ptr())) }.unwrap_or_default()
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
/// libdqlite does not do this itself when it is stopped: it waits for ever for the rows that it has just closed.
/// It does handle a client that disconnects.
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
