//! Configurations
//!
//! A configuration is used to open a pool or a cluster client. It consists of a connection string, options that are set
//! by name, and callbacks.
//!
//! The documentation of each callback type says on which thread it is called. A callback may be called by several
//! threads at once, and must return normally: neither an exception nor a `longjmp` may leave it. It may use the
//! library, but not the pool that calls it, unless the documentation of its type says so. Its `destroy` function is
//! called exactly once, with its `user_data`, when the configuration and everything opened with it are gone, or when
//! the function that takes the callback fails.

use std::ffi::{c_char, c_void};
use std::os::fd::{FromRawFd, OwnedFd};
use std::ptr::null_mut;
use std::time::Duration;

use crate::config::Config;
use crate::ffi::boundary::{Out, borrow, boundary, free, give};
use crate::ffi::buffer::quorate_buffer;
use crate::ffi::callback::{UserData, quorate_destroy_fn};
use crate::ffi::cancel::QUORATE_TIMEOUT_NONE;
use crate::ffi::error::quorate_error;
use crate::ffi::nodes::quorate_store;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::value::quorate_bytes;
use crate::ffi::view::text;
use crate::lock::Mutex;
use crate::logging::{Event, LogLevel};
use crate::net::deadline::Deadline;
use crate::topology::{BalanceStrategy, Candidate, Instance};

/// The configuration of a pool. Any thread may use it.
pub struct quorate_config {
    pub(super) config: Mutex<Config>,
}

impl quorate_config {
    pub(super) fn of(config: Config) -> Self {
        quorate_config {
            config: Mutex::new(config),
        }
    }

    pub(super) fn copy(&self) -> Config {
        self.config.lock().clone()
    }
}

/// The severity of a log message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
#[expect(dead_code, reason = "names the numbers for C")]
pub enum quorate_log_level {
    /// Something does not work, and will not recover by itself.
    Error = 1,
    /// Something does not work at the moment.
    Warn = 2,
    /// A change in the cluster.
    Info = 3,
    /// Details for debugging.
    Debug = 4,
}

/// Receives a log message from the library: its `quorate_log_level`, and a string of `message_len` bytes, which is
/// valid during the call and is not NUL-terminated.
///
/// Called on the thread that logs the message: an application thread inside a call, the pool's background thread, or a
/// short-lived thread that looks for the leader.
pub type quorate_log_fn = Option<
    unsafe extern "C" fn(
        user_data: *mut c_void,
        level: i32,
        message: *const c_char,
        message_len: usize,
    ),
>;

/// Connects to `address` (`address_len` bytes, valid during the call, not NUL-terminated) and returns the file
/// descriptor of a connected stream socket, which the library then owns and closes. The socket may be blocking or not.
/// Set `SOCK_CLOEXEC` on it unless programs that the process starts should inherit it. Returns a negative errno on
/// failure, such as `-ECONNREFUSED`.
///
/// It should return within `timeout_ms` milliseconds (`QUORATE_TIMEOUT_NONE` is no limit): nothing else limits how
/// long it takes, unless it uses `quorate_cancel_wait`. Called on the thread that needs the connection, or on a
/// short-lived thread that looks for the leader.
pub type quorate_dial_fn = Option<
    unsafe extern "C" fn(
        user_data: *mut c_void,
        address: *const c_char,
        address_len: usize,
        timeout_ms: i64,
    ) -> i32,
>;

/// Wraps a C callback that makes connections as a Rust function.
pub(super) fn dial_function(
    dial: quorate_dial_fn,
    user: UserData,
) -> FfiResult<impl Fn(&str, Deadline) -> std::io::Result<OwnedFd> + Send + Sync + 'static> {
    let dial = dial.ok_or_else(|| Failure::null("dial"))?;
    Ok(move |address: &str, deadline: Deadline| {
        let (pointer, len) = (address.as_ptr().cast(), address.len());
        // SAFETY: the header's rules: the function accepts the data that it was registered with.
        let fd = user.call(|data| unsafe { dial(data, pointer, len, milliseconds(deadline)) });
        let fd = fd.ok_or_else(|| std::io::Error::other("the dial callback was revoked"))?;
        if fd < 0 {
            return Err(std::io::Error::from_raw_os_error(fd.saturating_neg()));
        }
        // SAFETY: the callback has given up ownership of the descriptor.
        Ok(unsafe { OwnedFd::from_raw_fd(fd) })
    })
}

/// Wraps a C callback that receives messages as a Rust function.
pub(super) fn log_function(
    log: quorate_log_fn,
    user: UserData,
) -> FfiResult<impl Fn(LogLevel, &str) + Send + Sync + 'static> {
    let log = log.ok_or_else(|| Failure::null("log"))?;
    Ok(move |level: LogLevel, message: &str| {
        let (pointer, len) = (message.as_ptr().cast(), message.len());
        // SAFETY: the header's rules: the function accepts the data that it was registered with.
        user.call(|data| unsafe { log(data, level as i32, pointer, len) });
    })
}

/// Creates a configuration from a connection string:
///
/// - `dqlite://10.0.0.1:9001,10.0.0.2:9001,[::1]:9001/app?pool_max_conns=20&timeout=5s`
/// - `picodata://app:secret@10.0.0.1:4327,10.0.0.2:4327/app?sslmode=verify-full&sslrootcert=ca.crt`
/// - `postgres://app@db1,db2:5433/app`
/// - `host=db1,db2 port=5432,5433 user=app password='it\'s' dbname=app`
/// - `dqlite:///var/lib/app/main`: the embedded database `main` in the data directory `/var/lib/app`, whose node runs
///   on this machine; `dqlite://./data/main` is relative to the working directory
/// - `dqlite://:memory:`: a temporary database for tests, which is removed with its last pool
///
/// For dqlite a host is `host:port`, `[IPv6]:port`, `@name` for an abstract Unix socket, or a percent-encoded path
/// for a Unix socket (`%2Frun%2Fapp.sock`). The path of the URL is the name of the database.
///
/// For Picodata and PostgreSQL a host is a name, an IP address, or a directory with a Unix socket
/// (`%2Frun%2Fpostgresql`). Settings that the string leaves out are taken from the service file and the environment
/// (PGHOST, PGUSER, PGPASSWORD and so on), as in libpq.
///
/// One node or instance is enough: the others are discovered from the cluster. Special characters in values are
/// percent-encoded in a URL, and quoted after `keyword=`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_new(
    url: *const c_char,
    url_len: usize,
    out_config: *mut *mut quorate_config,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_config, "out_config"), || {
        let config = Config::parse(text(url, url_len, "url")?)?;
        Ok(give(quorate_config::of(config)))
    })
}

/// Sets an option by its name, as in a connection string, but without percent-encoding the value. Durations are written
/// as `1h30m`, `500ms` or as a plain number of seconds.
///
/// The options are those of docs/options.md.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set(
    config: *const quorate_config,
    option: *const c_char,
    option_len: usize,
    value: *const c_char,
    value_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let config = borrow(config, "config")?;
        let option = text(option, option_len, "option")?;
        let value = text(value, value_len, "value")?;
        config.config.lock().set(option, value)?;
        Ok(())
    })
}

/// Sets the store that holds the nodes of a dqlite cluster. It replaces the hosts of the connection string.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_store(
    config: *const quorate_config,
    store: *const quorate_store,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let store = borrow(store, "store")?.share();
        borrow(config, "config")?.config.lock().dqlite.store = Some(store);
        Ok(())
    })
}

/// Sets the callback that receives the library's log messages. Without one they are discarded, except for a few
/// important warnings, which go to standard error, for example those of the option `log_slow`. `user_data` and
/// `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_log(
    config: *const quorate_config,
    log: quorate_log_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let log = log_function(log, user)?;
        borrow(config, "config")?.config.lock().set_log(log);
        Ok(())
    })
}

/// Sets the callback that opens network connections. If TLS is configured, it runs over the socket that the callback
/// returns. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_dial(
    config: *const quorate_config,
    dial: quorate_dial_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let dial = dial_function(dial, user)?;
        borrow(config, "config")?.config.lock().set_dial(dial);
        Ok(())
    })
}

pub(super) fn milliseconds(deadline: Deadline) -> i64 {
    deadline.remaining().map_or(QUORATE_TIMEOUT_NONE, |left| {
        i64::try_from(left.as_millis()).unwrap_or(QUORATE_TIMEOUT_NONE)
    })
}

/// Gets the value of an option by its name, written as `quorate_config_set` accepts it. `out_value` is set to NULL if
/// the option has no value, and for a password, which is never returned.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_get(
    config: *const quorate_config,
    option: *const c_char,
    option_len: usize,
    out_value: *mut *mut quorate_buffer,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_value, "out_value"), || {
        let config = borrow(config, "config")?.config.lock();
        let value = config.get(text(option, option_len, "option")?)?;
        Ok(value.map_or(null_mut(), |value| quorate_buffer::give(&value)))
    })
}

/// Gets the name of the database.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_name(
    config: *const quorate_config,
    out_name: *mut *mut quorate_buffer,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_name, "out_name"), || {
        let config = borrow(config, "config")?.config.lock();
        Ok(quorate_buffer::give(config.name()))
    })
}

/// Gets the configuration as a connection string, for logs: with the absolute path of the data directory, with the name
/// of a temporary (`:memory:`) database, and without secrets.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_url(
    config: *const quorate_config,
    out_url: *mut *mut quorate_buffer,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_url, "out_url"), || {
        let url = borrow(config, "config")?.config.lock().to_string();
        Ok(quorate_buffer::give(&url))
    })
}

/// Creates an independent copy. The copy shares the callbacks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_copy(
    config: *const quorate_config,
    out_config: *mut *mut quorate_config,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_config, "out_config"), || {
        let config = borrow(config, "config")?.copy();
        Ok(give(quorate_config::of(config)))
    })
}

/// Frees a configuration. Pools that were opened with it continue to work. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_free(config: *mut quorate_config) {
    free(config)
}

// # Events
//
// Changes that a pool notices in its cluster.

/// The kind of a `quorate_event`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum quorate_event_kind {
    /// Another node became the leader: `address`.
    Leader = 1,
    /// The list of nodes in a dqlite cluster has changed: `count` is the new number of nodes.
    Nodes = 2,
    /// A Picodata instance has appeared.
    InstanceCame = 3,
    /// A Picodata instance has disappeared. The event has its last known description.
    InstanceWent = 4,
    /// A Picodata instance has a new address. `before` is the old one.
    InstanceMoved = 5,
    /// A Picodata instance has a new state. `before` is the old one.
    InstanceState = 6,
    /// A Picodata instance became the master of its replicaset (`is_master`), or no longer is.
    InstanceRole = 7,
}

/// A change that a pool has noticed. A member that does not apply to its kind, or is not known, is 0 or empty.
///
/// The strings are valid during the call and are not NUL-terminated. Later versions add kinds, and members at the end.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub struct quorate_event {
    /// The number of bytes of this struct that the library has filled in. Check it in a program that may run with an
    /// older library than it was built with.
    pub size: usize,
    /// A `quorate_event_kind`.
    pub kind: i32,
    /// Whether the instance is the master of its replicaset.
    pub is_master: bool,
    /// Whether the instance is the raft leader.
    pub is_leader: bool,
    /// The number of nodes.
    pub count: u64,
    /// The address of the node or the instance.
    pub address: quorate_bytes,
    /// The name of the instance.
    pub name: quorate_bytes,
    /// The uuid of the instance.
    pub uuid: quorate_bytes,
    /// The uuid of the instance's replicaset.
    pub replicaset: quorate_bytes,
    /// The tier of the instance.
    pub tier: quorate_bytes,
    /// The state of the instance, as the cluster reports it: `Online`, `Offline`, `Expelled`.
    pub state: quorate_bytes,
    /// The old address or state.
    pub before: quorate_bytes,
}

impl quorate_event {
    fn new(kind: quorate_event_kind) -> Self {
        quorate_event {
            size: size_of::<quorate_event>(),
            kind: kind as i32,
            ..quorate_event::default()
        }
    }

    fn of(event: &Event<'_>) -> Self {
        match event {
            Event::Leader(address) => quorate_event {
                address: quorate_bytes::of(address),
                ..quorate_event::new(quorate_event_kind::Leader)
            },
            Event::Nodes(count) => quorate_event {
                count: *count as u64,
                ..quorate_event::new(quorate_event_kind::Nodes)
            },
            Event::InstanceCame(one) => Self::of_instance(quorate_event_kind::InstanceCame, one),
            Event::InstanceWent(one) => Self::of_instance(quorate_event_kind::InstanceWent, one),
            Event::InstanceMoved { instance, from } => quorate_event {
                before: quorate_bytes::of(from),
                ..Self::of_instance(quorate_event_kind::InstanceMoved, instance)
            },
            Event::InstanceState { instance, from } => quorate_event {
                before: quorate_bytes::of(from.as_str()),
                ..Self::of_instance(quorate_event_kind::InstanceState, instance)
            },
            Event::InstanceRole(one) => Self::of_instance(quorate_event_kind::InstanceRole, one),
        }
    }

    fn of_instance(kind: quorate_event_kind, instance: &Instance) -> Self {
        quorate_event {
            is_master: instance.is_master,
            is_leader: instance.is_leader,
            address: quorate_bytes::of(&instance.address),
            name: quorate_bytes::of(&instance.name),
            uuid: quorate_bytes::of(&instance.uuid),
            replicaset: quorate_bytes::of(&instance.replicaset),
            tier: quorate_bytes::of(&instance.tier),
            state: quorate_bytes::of(instance.state.as_str()),
            ..quorate_event::new(kind)
        }
    }
}

/// Receives an event, which is valid during the call.
///
/// Called on the thread that noticed the change: an application thread inside a call, or the pool's background thread.
/// It may read the pool's statistics (`quorate_pool_stat`), but must make no call that uses a connection.
pub type quorate_event_fn =
    Option<unsafe extern "C" fn(user_data: *mut c_void, event: *const quorate_event)>;

/// Sets the callback that receives events. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_event(
    config: *const quorate_config,
    event: quorate_event_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let tell = event.ok_or_else(|| Failure::null("event"))?;
        let config = &borrow(config, "config")?.config;
        config.lock().set_event(move |event| {
            let event = quorate_event::of(&event);
            user.call(|data| tell(data, &raw const event));
        });
        Ok(())
    })
}

// # Load balancing
//
// A callback can choose the Picodata instance for each call, if the choices of the option `balance` are not
// enough. In a dqlite cluster calls go to the leader, so the callback is never called.

/// Returns a response time for C; -1 if it is not known.
pub(super) fn microseconds(latency: Option<Duration>) -> i64 {
    latency.map_or(-1, |latency| {
        i64::try_from(latency.as_micros()).unwrap_or(i64::MAX)
    })
}

/// An instance that a call can be routed to, with its current load.
///
/// The strings are valid during the call and are not NUL-terminated. A string that is not known has the length 0.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct quorate_candidate {
    /// The address that accepts connections, as `host:port`.
    pub address: quorate_bytes,
    /// The name of the instance, such as `default_1_1`.
    pub name: quorate_bytes,
    /// The uuid of the instance, in lower case with hyphens. It stays the same when the name or the address changes. If
    /// the instances are not discovered from the cluster, this is the address.
    pub uuid: quorate_bytes,
    /// The uuid of the replicaset.
    pub replicaset: quorate_bytes,
    /// The tier.
    pub tier: quorate_bytes,
    /// The response time in microseconds, as a moving average that decreases while the instance gets no calls; -1
    /// if it never got one.
    pub latency_us: i64,
    /// The number of connections of this pool to the instance that are in use.
    pub in_use: u32,
    /// The maximum number of connections of this pool to the instance.
    pub max_conns: u32,
    /// Whether the instance is the master of its replicaset: the one whose writes the others replicate.
    pub is_master: bool,
    /// Whether the instance is the raft leader of the cluster.
    pub is_leader: bool,
    /// Reserved for later versions; 0.
    pub reserved: [u64; 4],
}

impl From<&Candidate<'_>> for quorate_candidate {
    fn from(candidate: &Candidate<'_>) -> Self {
        let instance = candidate.instance;
        quorate_candidate {
            address: quorate_bytes::of(&instance.address),
            name: quorate_bytes::of(&instance.name),
            uuid: quorate_bytes::of(&instance.uuid),
            replicaset: quorate_bytes::of(&instance.replicaset),
            tier: quorate_bytes::of(&instance.tier),
            latency_us: microseconds(candidate.latency),
            in_use: candidate.in_use,
            max_conns: candidate.max_conns,
            is_master: instance.is_master,
            is_leader: instance.is_leader,
            reserved: [0; 4],
        }
    }
}

/// Chooses one of `candidates_len` candidates and returns its index. There are always at least two. An index that is
/// out of range is treated as 0.
///
/// All candidates are online and match the options `role`, `tier` and `failure_domain`. Instances that failed
/// recently are left out while there are others. The candidates are in the order of their uuids, which is the same
/// for every call. If no connection to the chosen instance can be made, the callback is called again with the
/// others.
///
/// Called on the thread that checks out a connection of the pool, possibly by several threads at once. It should
/// return within microseconds, and must not use the pool.
pub type quorate_balance_fn = Option<
    unsafe extern "C" fn(
        user_data: *mut c_void,
        candidates: *const quorate_candidate,
        candidates_len: usize,
    ) -> usize,
>;

/// Sets the callback that chooses among the Picodata instances. It replaces the option `balance`, and setting that
/// option later replaces the callback. For dqlite it is stored but never called. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_balance(
    config: *const quorate_config,
    balance: quorate_balance_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let choose = balance.ok_or_else(|| Failure::null("balance"))?;
        let config = &borrow(config, "config")?.config;
        config.lock().set_balance(Strategy { choose, user });
        Ok(())
    })
}

struct Strategy {
    choose: unsafe extern "C" fn(*mut c_void, *const quorate_candidate, usize) -> usize,
    user: UserData,
}

impl BalanceStrategy for Strategy {
    fn choose(&self, candidates: &[Candidate<'_>]) -> usize {
        let candidates: Vec<_> = candidates.iter().map(quorate_candidate::from).collect();
        // SAFETY: the header's rules for the callback; the candidates exist during the call.
        let choose = |data| unsafe { (self.choose)(data, candidates.as_ptr(), candidates.len()) };
        self.user.call(choose).unwrap_or(0)
    }
}
