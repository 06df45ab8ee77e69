//! Apps
//!
//! An app is a node that manages itself: it joins its cluster and gets a role, and the cluster replaces it when it is
//! gone. Configure an app with a `quorate_app_config`, then start it. Its data directory has the same files as that of
//! go-dqlite's `app`, and apps of both libraries can be in one cluster. Everything that applies to nodes applies to the
//! node of an app too. Any thread may use an app, and several threads at once.

use std::ffi::{c_char, c_void};
use std::path::PathBuf;
use std::time::Duration;

use crate::embedded::app::{App, AppBuilder};
use crate::ffi::boundary::{Out, answer, answer_text, borrow, boundary, free, give};
use crate::ffi::callback::{UserData, quorate_destroy_fn};
use crate::ffi::cancel::{Bounds, bounds, quorate_cancel};
use crate::ffi::config::{
    dial_function, log_function, quorate_config, quorate_dial_fn, quorate_log_fn,
};
use crate::ffi::error::quorate_error;
use crate::ffi::nodes::quorate_nodes;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::view::text;
use crate::lock::Mutex;
use crate::net::deadline::Deadline;
use crate::value::terminated::Terminated;

/// The meaning of `QUORATE_TIMEOUT_DEFAULT` for an app.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The configuration from which an app is started. Any thread may use it.
pub struct quorate_app_config {
    builder: Mutex<AppBuilder>,
}

/// A running app.
pub struct quorate_app {
    app: App,
    address: Terminated,
    bind_address: Terminated,
    local_address: Terminated,
}

impl quorate_app {
    fn of(app: App) -> quorate_app {
        quorate_app {
            address: Terminated::new(app.address()),
            bind_address: Terminated::new(app.bind_address()),
            local_address: Terminated::new(app.local_address()),
            app,
        }
    }
}

impl quorate_app_config {
    fn change(&self, change: impl FnOnce(AppBuilder) -> FfiResult<AppBuilder>) -> FfiResult<()> {
        let mut builder = self.builder.lock();
        *builder = change(builder.clone())?;
        Ok(())
    }
}

/// Receives the id of the leader and the nodes of the cluster, each time the roles were checked. The list is valid
/// during the call and must not be freed.
///
/// Called on the app's background thread, which waits for the callback. It must not close or free the app.
pub type quorate_roles_fn = Option<
    unsafe extern "C" fn(user_data: *mut c_void, leader_id: u64, nodes: *const quorate_nodes),
>;

/// Creates the configuration of an app that keeps its data in `directory`, which is created if it is missing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_config_new(
    directory: *const c_char,
    directory_len: usize,
    out_config: *mut *mut quorate_app_config,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_config, "out_config"), || {
        let directory = PathBuf::from(text(directory, directory_len, "directory")?);
        let builder = Mutex::new(App::builder(directory));
        Ok(give(quorate_app_config { builder }))
    })
}

/// Sets an option by its name. Durations are written as `500ms` or as a plain number of seconds.
///
/// - `address`: `host:port`, at which other nodes and clients reach the node. If it is not set, the address recorded in
///   the data directory is used, or, for a new directory, the address of the network interface with port 9000. The only
///   node of a cluster may change its address later
/// - `cluster`: the addresses of voters or stand-bys of the cluster to join, separated by commas; without it the node
///   bootstraps a new cluster. Only until the node has joined
/// - `initial_cluster`: in place of `cluster`, the addresses of all nodes that start a new cluster together, in any
///   order, separated by commas; the same for all of them. A node joins the cluster if it exists already
/// - `voters` (default 3): how many voters the cluster should have, an odd number, at least 3; the same for all its
///   apps
/// - `standbys` (default 3): how many stand-bys the cluster should have; the same for all its apps
/// - `early_standby` (default true): whether the second node of a cluster becomes a stand-by, which has a replica of
///   the data; otherwise it stays a spare until a third one joins, as in go-dqlite
/// - `socket_file` (default true): whether the socket for other processes of the machine is a file in the data
///   directory; otherwise the directory has only regular files, as in go-dqlite, and these processes need the same
///   network namespace
/// - `roles_interval` (default 30s): how often the leader checks whether roles have to change
/// - `weight` (default 0): among several candidates for a role, the one with the lowest weight gets it
/// - `failure_domain` (default 0): the number of the node's failure domain; voters are spread over the failure
///   domains
/// - `sslcert`, `sslkey`, `sslrootcert`: the files of the node's certificate, its key and the cluster's CA. They
///   turn on TLS between the nodes and to clients, and are read again when they change
/// - `sslmode` (default verify-ca with `sslcert`): `verify-full` also checks the names in the certificates of other
///   nodes. Without a certificate, a node listens only on loopback, unless this is set to `disable`
/// - `sslservername`: the name to expect in those certificates instead of the host
///
/// All options of `quorate_node_config_set` except `moved` are allowed too.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_config_set(
    config: *const quorate_app_config,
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
        config.change(|builder| Ok(builder.set(option, value)?))
    })
}

/// Sets the callback that connects to other nodes, for the app's node and for its clients. The library does not add TLS
/// to the connections that it returns. The node then listens only on an abstract Unix socket
/// (`quorate_app_local_address`), and the caller forwards the connections of other nodes to it. For programs that do
/// TLS themselves. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_config_set_dial(
    config: *const quorate_app_config,
    dial: quorate_dial_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let dial = dial_function(dial, user)?;
        borrow(config, "config")?.change(|builder| Ok(builder.dial(dial)))
    })
}

/// Sets the callback that receives the roles. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_config_set_roles(
    config: *const quorate_app_config,
    roles: quorate_roles_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let tell = roles.ok_or_else(|| Failure::null("roles"))?;
        borrow(config, "config")?.change(|builder| {
            Ok(builder.on_roles(move |leader, nodes| {
                let nodes = quorate_nodes::of(nodes.to_vec());
                user.call(|data| tell(data, leader.id, &raw const nodes));
            }))
        })
    })
}

/// Sets the callback that receives the app's log messages. Without one they are discarded, except for a few important
/// warnings, which go to standard error. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_config_set_log(
    config: *const quorate_app_config,
    log: quorate_log_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let log = log_function(log, user)?;
        borrow(config, "config")?.change(|builder| Ok(builder.log(log)))
    })
}

/// Frees a configuration. Apps that were started from it continue to run. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_config_free(config: *mut quorate_app_config) {
    free(config)
}

/// Starts an app. Blocks without a timeout until its node accepts connections, which includes reading its log. Use
/// `quorate_app_ready` to wait until it has joined its cluster and has its role. Returns `QUORATE_STATUS_CONFIG` if an
/// option is invalid or contradicts the data directory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_start(
    config: *const quorate_app_config,
    out_app: *mut *mut quorate_app,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_app, "out_app"), || {
        let builder = borrow(config, "config")?.builder.lock().clone();
        Ok(give(quorate_app::of(builder.start()?)))
    })
}

/// Like `quorate_app_start`, with a timeout. `QUORATE_TIMEOUT_DEFAULT` means no timeout. `cancel` may be NULL. If the
/// app is still starting when the call returns, it is closed once it has started, and uses its directory until then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_start_within(
    config: *const quorate_app_config,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_app: *mut *mut quorate_app,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_app, "out_app"), || {
        let builder = borrow(config, "config")?.builder.lock().clone();
        let Bounds { deadline, cancel } = bounds(timeout_ms, cancel)?;
        let app = builder.start_within(deadline.unwrap_or(Deadline::NONE), cancel)?;
        Ok(give(quorate_app::of(app)))
    })
}

/// Returns the id of an app's node. Returns 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_id(app: *const quorate_app) -> u64 {
    answer(0, || app.as_ref().map(|app| app.app.id()))
}

/// Returns the address at which clients and other nodes reach an app's node. It is NUL-terminated and valid until the
/// app is freed. `out_len` may be NULL. Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_address(
    app: *const quorate_app,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(app, out_len, |app| Some(&app.address))
}

/// Returns the address that an app's node listens on, with host names resolved. Otherwise the same as
/// `quorate_app_address`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_bind_address(
    app: *const quorate_app,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(app, out_len, |app| Some(&app.bind_address))
}

/// Returns the address at which only this process reaches an app's node, without TLS: `@name` for an abstract Unix
/// socket, or `host:port`. Otherwise the same as `quorate_app_address`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_local_address(
    app: *const quorate_app,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(app, out_len, |app| Some(&app.local_address))
}

/// Returns the deadline of a call, with the default of an app, and its bounds.
///
/// # Safety
///
/// As for [`bounds`].
unsafe fn app_bounds<'a>(
    timeout_ms: i64,
    cancel: *const quorate_cancel,
) -> FfiResult<(Deadline, Bounds<'a>)> {
    // SAFETY: guaranteed by the caller.
    let bounds = unsafe { bounds(timeout_ms, cancel) }?;
    let deadline = bounds
        .deadline
        .unwrap_or_else(|| Deadline::after(DEFAULT_TIMEOUT));
    Ok((deadline, bounds))
}

/// Waits until the node is a member of its cluster and has its role. The default timeout is 30 seconds. `cancel` may
/// be NULL. After `QUORATE_STATUS_TIMEOUT` the error says why the app is not ready.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_ready(
    app: *const quorate_app,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let app = &borrow(app, "app")?.app;
        let (deadline, bounds) = app_bounds(timeout_ms, cancel)?;
        // The library assumes that a handle with only one copy cannot be fired, so make a second one.
        let cancel = bounds.cancel.cloned();
        Ok(app.ready_within(deadline, cancel.as_ref())?)
    })
}

/// Gets the configuration of a client for the database `name`. It knows the nodes of the cluster and how to reach
/// them. Set more options if necessary, and then use it for a pool (`quorate_pool_open_config`) or a client that
/// administers the cluster (`quorate_cluster_new`). The configuration must be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_client(
    app: *const quorate_app,
    name: *const c_char,
    name_len: usize,
    out_config: *mut *mut quorate_config,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_config, "out_config"), || {
        let app = &borrow(app, "app")?.app;
        let config = app.config(text(name, name_len, "name")?)?;
        Ok(give(quorate_config::of(config)))
    })
}

/// Hands over the node's duties before the app is closed: its role to a node with a lesser one, and leadership to
/// another voter. The default timeout is 30 seconds. `cancel` may be NULL. After an error you can still close the app.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_handover(
    app: *const quorate_app,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let app = &borrow(app, "app")?.app;
        let (deadline, bounds) = app_bounds(timeout_ms, cancel)?;
        Ok(app.handover_within(deadline, bounds.cancel)?)
    })
}

/// Hands over the node's duties, and removes the node from the cluster. Close the app afterwards. If an app is
/// started in its directory again, the node joins again. The default timeout is 30 seconds. `cancel` may be NULL.
/// Returns `QUORATE_STATUS_CONFIG` if the node is the only one.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_leave(
    app: *const quorate_app,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let app = &borrow(app, "app")?.app;
        let (deadline, bounds) = app_bounds(timeout_ms, cancel)?;
        Ok(app.leave_within(deadline, bounds.cancel)?)
    })
}

/// Stops an app and its node, whose data is on disk when this call returns. Blocks as `quorate_node_stop` does, and
/// up to 5 seconds longer if the callback that receives the roles does not return. Closing a second time does
/// nothing. The handle must still be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_close(
    app: *const quorate_app,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || Ok(borrow(app, "app")?.app.close()?))
}

/// Frees an app, after closing it if it is running. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_app_free(app: *mut quorate_app) {
    free(app)
}
