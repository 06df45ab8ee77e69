//! Nodes
//!
//! A node is a dqlite server that runs inside this process, on the engine that is linked into this library. Configure a node with
//! a `quorate_node_config`, then start it. Its threads run with all signals blocked, except those for faults. Any
//! thread may use a node.

use std::ffi::{c_char, c_void};

use crate::embedded::node::{
    Node, NodeBuilder, generate_id, last_entry, library_version, reconfigure, sqlite_version,
};
use crate::error::{Error, ErrorKind};
use crate::ffi::boundary::{Out, answer, answer_text, borrow, boundary, free, give};
use crate::ffi::callback::{UserData, quorate_destroy_fn};
use crate::ffi::cancel::{Bounds, bounds, quorate_cancel};
use crate::ffi::config::{dial_function, quorate_dial_fn};
use crate::ffi::error::quorate_error;
use crate::ffi::nodes::quorate_nodes;
use crate::ffi::status::{Failure, quorate_status};
use crate::ffi::view::text;
use crate::lock::Mutex;
use crate::net::deadline::Deadline;
use crate::value::terminated::Terminated;

/// The configuration from which a node is started. Any thread may use it.
pub struct quorate_node_config {
    builder: Mutex<NodeBuilder>,
}

/// A running node.
pub struct quorate_node {
    /// `None` after the node was stopped.
    node: Mutex<Option<Node>>,
    id: u64,
    address: Terminated,
    bind_address: Terminated,
    local_address: Terminated,
}

impl quorate_node {
    fn of(node: Node) -> quorate_node {
        quorate_node {
            id: node.id(),
            address: Terminated::new(node.address()),
            bind_address: Terminated::new(node.bind_address()),
            local_address: Terminated::new(node.local_address()),
            node: Mutex::new(Some(node)),
        }
    }
}

/// Creates the configuration of the node `id`. Other nodes reach it at `address` (`host:port`, or `@name` for an
/// abstract Unix socket inside this process). With the option `bind_address`, the address may be any string that their
/// dial callbacks accept. The node keeps its data in `directory`, which is created if it is missing.
///
/// Start a node with the same id, address and directory every time. Otherwise starting it returns
/// `QUORATE_STATUS_CONFIG` (see the option `moved`). The id 1 bootstraps a new cluster; for a node that joins one,
/// generate an id with `quorate_node_generate_id`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_config_new(
    id: u64,
    address: *const c_char,
    address_len: usize,
    directory: *const c_char,
    directory_len: usize,
    out_config: *mut *mut quorate_node_config,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_config, "out_config"), || {
        let address = text(address, address_len, "address")?;
        let directory = text(directory, directory_len, "directory")?;
        let builder = Mutex::new(Node::builder(id, address, directory));
        Ok(give(quorate_node_config { builder }))
    })
}

/// Sets an option by its name. Durations are written as `500ms` or as a plain number of seconds, and booleans as `true`
/// and `false`.
///
/// - `bind_address`: where the node listens, if that is not its address
/// - `monitor`: the `host:port` at which the node serves `/livez`, `/readyz` and `/metrics` over HTTP
/// - `quota`: the size, such as `2GiB`, beyond which the databases may not grow, or `auto`, the default
/// - `storage`: `disk`, the default, where the databases may be larger than the memory, or `memory`; the directory records it
/// - `extensions`: the files of loadable extensions of SQLite, separated by commas, with a backslash before a comma or a
///   backslash in a name; by default those of the environment variable `QUORATE_EXTENSIONS`
/// - `moved`: allow an address that differs from the one recorded in the data directory
/// - `stop_timeout` (default 10s): how long stopping the node may take before the library stops waiting for it
/// - `failure_domain`: the number of the failure domain that the node reports
/// - `network_latency`: the average one-way latency to the other nodes, 1ms to 1h
/// - `fast_election`: start an election as soon as the leader accepts no connections; the default in a new directory
///   without `network_latency`
/// - `snapshot_params`: the number of log entries between two snapshots, and the number kept after one, as
///   `1024,8192`
/// - `dynamic_trailing`: keep fewer entries if they take more room than the snapshot
/// - `block_size`: the size in bytes of a block of the log
/// - `auto_recovery`: whether corrupt files may be removed at startup
/// - `snapshot_compression`: whether snapshots are compressed
/// - `pool_threads`: the number of threads for SQLite's work on disk
/// - `busy_timeout`: how long a write waits for another transaction
/// - `sslcert`, `sslkey`, `sslrootcert`: the files of the node's certificate, its key and the cluster's CA. They
///   turn on TLS between the nodes and to clients, and are read again when they change
/// - `sslmode` (default verify-ca with `sslcert`): `verify-full` also checks the names in the certificates of
///   other nodes. Without a certificate, a node listens only on loopback, unless this is set to `disable`
/// - `sslservername`: the name to expect in those certificates instead of the host
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_config_set(
    config: *const quorate_node_config,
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
        let mut builder = config.builder.lock();
        *builder = builder.clone().set(option, value)?;
        Ok(())
    })
}

/// Sets the callback that connects the node to other nodes. The library does not add TLS to the connections that it
/// returns. The callback is called on libdqlite's threads, and should return within its timeout of 5 seconds, because
/// stopping the node waits for it. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_config_set_dial(
    config: *const quorate_node_config,
    dial: quorate_dial_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let dial = dial_function(dial, user)?;
        let mut builder = borrow(config, "config")?.builder.lock();
        *builder = builder.clone().dial(dial);
        Ok(())
    })
}

/// Frees a configuration. Nodes that were started from it continue to run. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_config_free(config: *mut quorate_node_config) {
    free(config)
}

/// Starts a node. Blocks without a timeout until the node accepts connections, which includes reading its log.
/// Concurrent starts in one process run one after the other.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_start(
    config: *const quorate_node_config,
    out_node: *mut *mut quorate_node,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_node, "out_node"), || {
        let builder = borrow(config, "config")?.builder.lock().clone();
        let node = builder.start()?;
        Ok(give(quorate_node::of(node)))
    })
}

/// Like `quorate_node_start`, with a timeout. `QUORATE_TIMEOUT_DEFAULT` means no timeout. `cancel` may be NULL. If the
/// node is still starting when the call returns, it is stopped once it has started, and uses its directory until then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_start_within(
    config: *const quorate_node_config,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_node: *mut *mut quorate_node,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_node, "out_node"), || {
        let builder = borrow(config, "config")?.builder.lock().clone();
        let Bounds { deadline, cancel } = bounds(timeout_ms, cancel)?;
        let node = builder.start_within(deadline.unwrap_or(Deadline::NONE), cancel)?;
        Ok(give(quorate_node::of(node)))
    })
}

/// Returns the id of a node. Returns 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_id(node: *const quorate_node) -> u64 {
    answer(0, || node.as_ref().map(|node| node.id))
}

/// Returns the address at which clients and other nodes reach a node. It is NUL-terminated and valid until the node is
/// freed. `out_len` may be NULL. Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_address(
    node: *const quorate_node,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(node, out_len, |node| Some(&node.address))
}

/// Returns the address that a node listens on, with host names resolved. It is NUL-terminated and valid until the node
/// is freed. `out_len` may be NULL. Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_bind_address(
    node: *const quorate_node,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(node, out_len, |node| Some(&node.bind_address))
}

/// Returns the address at which only this process reaches a node, without TLS: the address that the node listens on or,
/// if the node uses TLS, an abstract Unix socket. Otherwise the same as `quorate_node_address`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_local_address(
    node: *const quorate_node,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(node, out_len, |node| Some(&node.local_address))
}

/// Hands over a node's duties before it is stopped: leadership to another voter, then its vote to another node. Blocks
/// without a timeout. Returns `QUORATE_STATUS_NODE` if not everything could be handed over. You can still stop the
/// node.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_handover(
    node: *const quorate_node,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut node = borrow(node, "node")?.node.try_lock().ok_or_else(busy)?;
        match &mut *node {
            Some(node) => Ok(node.handover()?),
            None => Err(Error::new(ErrorKind::Closed, "the node was stopped").into()),
        }
    })
}

/// Stops a node. It closes its connections, and its data is on disk when this call returns. Blocks until running
/// requests have completed, for up to the option `stop_timeout`. After `QUORATE_STATUS_TIMEOUT` the node is abandoned
/// and keeps running until the process exits; everything that it has acknowledged is on disk. Stopping a second time
/// does nothing. The handle must still be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_stop(
    node: *const quorate_node,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut node = borrow(node, "node")?.node.try_lock().ok_or_else(busy)?;
        match node.take() {
            Some(node) => Ok(node.stop()?),
            None => Ok(()),
        }
    })
}

fn busy() -> Failure {
    Failure::misuse("another thread is stopping the node or handing it over")
}

/// Frees a node, after stopping it if it is running. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_free(node: *mut quorate_node) {
    free(node)
}

/// Generates a node id from an address and the clock. Two calls return two different ids.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_generate_id(
    address: *const c_char,
    address_len: usize,
    out_id: *mut u64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_id, "out_id"), || {
        Ok(generate_id(text(address, address_len, "address")?)?)
    })
}

/// Forcibly replaces the cluster membership in a data directory, to recover a cluster that has lost the majority of its
/// voters. Data that other nodes have and this one does not have is lost.
///
/// 1. Stop all nodes of the cluster.
/// 2. Find the directory whose last entry (`quorate_node_last_entry`) has the highest term and, among equal terms, the
///    highest index.
/// 3. Call this function once, on that directory, with the nodes that will remain.
/// 4. Copy the directory to each of the other nodes in place of their own. An app keeps its own `info.yaml`.
/// 5. Start the nodes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_reconfigure(
    directory: *const c_char,
    directory_len: usize,
    nodes: *const quorate_nodes,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let directory = text(directory, directory_len, "directory")?;
        Ok(reconfigure(directory, &borrow(nodes, "nodes")?.list())?)
    })
}

/// Gets the term and the index of the last log entry in a data directory whose node is not running. Both are 0 if
/// there is no log.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_last_entry(
    directory: *const c_char,
    directory_len: usize,
    out_term: *mut u64,
    out_index: *mut u64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (Out(out_term, "out_term"), Out(out_index, "out_index"));
    boundary(out_error, outputs, || {
        let last = last_entry(text(directory, directory_len, "directory")?)?;
        Ok((last.term, last.index))
    })
}

/// Gets the version of the engine's dqlite: major × 1,000,000 + minor × 1,000 + release.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_library_version(
    out_version: *mut u32,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_version, "out_version"), || {
        let (major, minor, release) = library_version()?;
        Ok(major * 1_000_000 + minor * 1_000 + release)
    })
}

/// Gets the version of the SQLite with which nodes run statements, as a number of the same form.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_node_sqlite_version(
    out_version: *mut u32,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_version, "out_version"), || {
        let parts = sqlite_version()?.split('.').take(3);
        let parts = parts.map_while(|part| part.parse::<u32>().ok());
        Ok(parts.fold(0, |number, part| number * 1_000 + part))
    })
}
