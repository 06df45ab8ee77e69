//! Clusters
//!
//! Administration of a dqlite cluster: its leader, its nodes, their roles, and dumps of its databases. Each call finds
//! the leader, as a pool does, and uses a connection of its own. A change that the cluster refused because the node was
//! not the leader is retried on the leader. A change whose outcome is unknown is not retried. Any thread may use a
//! client.

use std::ffi::c_char;

use crate::dqlite::{ClusterClient, DatabaseFile};
use crate::ffi::boundary::{OptionalOut, Out, answer, borrow, boundary, free, give};
use crate::ffi::buffer::quorate_buffer;
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::config::quorate_config;
use crate::ffi::error::quorate_error;
use crate::ffi::nodes::{quorate_nodes, role_of};
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::view::text;
use crate::value::terminated::Terminated;

/// A client that administers a cluster.
pub struct quorate_cluster {
    client: ClusterClient,
}

impl quorate_cluster {
    /// Returns the client with the bounds of one call.
    ///
    /// # Safety
    ///
    /// As for [`bounds`].
    unsafe fn within(
        &self,
        timeout_ms: i64,
        cancel: *const quorate_cancel,
    ) -> FfiResult<ClusterClient> {
        // SAFETY: guaranteed by the caller.
        let bounds = unsafe { bounds(timeout_ms, cancel) }?;
        let mut client = self.client.clone();
        if let Some(deadline) = bounds.deadline {
            client = client.within(deadline);
        }
        if let Some(cancel) = bounds.cancel {
            client = client.cancel_with(cancel);
        }
        Ok(client)
    }
}

/// Creates a client from a configuration, which is copied. Does not connect yet. Returns `QUORATE_STATUS_UNSUPPORTED`
/// if the configuration is for Picodata.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_new(
    config: *const quorate_config,
    out_cluster: *mut *mut quorate_cluster,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_cluster, "out_cluster"), || {
        let client = ClusterClient::with_config(borrow(config, "config")?.copy())?;
        Ok(give(quorate_cluster { client }))
    })
}

/// Creates a client that talks to the node at `address` instead of the leader. It sends each request once, without
/// retries, and keeps its connection open. Use it if this process cannot reach the node at the address that the cluster
/// knows it by. The leader, the list of nodes and a dump then reflect that node's view, and a change returns
/// `QUORATE_STATUS_NOT_LEADER` unless that node is the leader. Only `quorate_cluster_restore` still looks for the
/// leader. Does not connect yet. Both clients must be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_only(
    cluster: *const quorate_cluster,
    address: *const c_char,
    address_len: usize,
    out_cluster: *mut *mut quorate_cluster,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_cluster, "out_cluster"), || {
        let client = &borrow(cluster, "cluster")?.client;
        let client = client.only(text(address, address_len, "address")?);
        Ok(give(quorate_cluster { client }))
    })
}

/// Gets the leader and the nodes of the cluster, as the node at `address` knows them. Only this node is asked, and it
/// answers even if there is no leader: the id is 0 then, and the address is empty. `cancel` may be NULL. The buffer and
/// the list must be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_view(
    cluster: *const quorate_cluster,
    address: *const c_char,
    address_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_leader_id: *mut u64,
    out_leader: *mut *mut quorate_buffer,
    out_nodes: *mut *mut quorate_nodes,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (
        Out(out_leader_id, "out_leader_id"),
        Out(out_leader, "out_leader"),
        Out(out_nodes, "out_nodes"),
    );
    boundary(out_error, outputs, || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        let view = client.view(text(address, address_len, "address")?)?;
        let leader = quorate_buffer::give(&view.leader.unwrap_or_default());
        Ok((view.leader_id, leader, give(quorate_nodes::of(view.nodes))))
    })
}

/// Gets the address of the leader. `cancel` may be NULL. After `QUORATE_STATUS_NO_LEADER` the error has the reply of
/// each node.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_leader(
    cluster: *const quorate_cluster,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_address: *mut *mut quorate_buffer,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_address, "out_address"), || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        Ok(quorate_buffer::give(&client.leader()?))
    })
}

/// Gets the nodes of the cluster, as the leader lists them. If no leader is found within 3 s or half of the timeout,
/// whichever is shorter, gets the list of another node that responds, which may be older. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_nodes(
    cluster: *const quorate_cluster,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_nodes: *mut *mut quorate_nodes,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_nodes, "out_nodes"), || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        Ok(give(quorate_nodes::of(client.nodes()?)))
    })
}

/// Adds a node as a spare, which holds no data until it gets another role. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_add(
    cluster: *const quorate_cluster,
    id: u64,
    address: *const c_char,
    address_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        Ok(client.add(id, text(address, address_len, "address")?)?)
    })
}

/// Assigns a role to a node; `role` is a `quorate_node_role`. Making a node a voter waits until it has caught up.
/// `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_assign(
    cluster: *const quorate_cluster,
    id: u64,
    role: i32,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        Ok(client.assign(id, role_of(role)?)?)
    })
}

/// Removes a node. The node itself is not notified, and should be stopped. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_remove(
    cluster: *const quorate_cluster,
    id: u64,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        Ok(client.remove(id)?)
    })
}

/// Transfers leadership to the voter `id`, or to any voter if `id` is 0. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_transfer(
    cluster: *const quorate_cluster,
    id: u64,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        Ok(client.transfer(id)?)
    })
}

/// Gets the number of the failure domain of the node at `address`, and its weight for the assignment of roles.
/// `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_describe(
    cluster: *const quorate_cluster,
    address: *const c_char,
    address_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_failure_domain: *mut u64,
    out_weight: *mut u64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (
        Out(out_failure_domain, "out_failure_domain"),
        Out(out_weight, "out_weight"),
    );
    boundary(out_error, outputs, || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        let said = client.describe(text(address, address_len, "address")?)?;
        Ok((said.failure_domain, said.weight))
    })
}

/// Sets the weight of the node at `address`. Nodes with a lower weight are preferred when roles are assigned.
/// `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_set_weight(
    cluster: *const quorate_cluster,
    address: *const c_char,
    address_len: usize,
    weight: u64,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        Ok(client.set_weight(text(address, address_len, "address")?, weight)?)
    })
}

/// The files of a database on one node: the database and its write-ahead log.
pub struct quorate_dump {
    files: Vec<(Terminated, Vec<u8>)>,
}

impl From<Vec<DatabaseFile>> for quorate_dump {
    fn from(files: Vec<DatabaseFile>) -> Self {
        let files = files
            .into_iter()
            .map(|file| (Terminated::new(&file.name), file.data));
        quorate_dump {
            files: files.collect(),
        }
    }
}

/// Copies the database `name` from the leader into memory. `cancel` may be NULL. The dump must be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_dump(
    cluster: *const quorate_cluster,
    name: *const c_char,
    name_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_dump: *mut *mut quorate_dump,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_dump, "out_dump"), || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        let files = client.dump(text(name, name_len, "name")?)?;
        Ok(give(quorate_dump::from(files)))
    })
}

/// Copies the database `name` from the node at `address` into memory, even if that node is not the leader. A node
/// that lags behind has an older state. `cancel` may be NULL. The dump must be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_dump_from(
    cluster: *const quorate_cluster,
    address: *const c_char,
    address_len: usize,
    name: *const c_char,
    name_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_dump: *mut *mut quorate_dump,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_dump, "out_dump"), || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        let address = text(address, address_len, "address")?;
        let files = client.dump_from(address, text(name, name_len, "name")?)?;
        Ok(give(quorate_dump::from(files)))
    })
}

/// Writes the SQLite database in the file at `path` to the database `name`, which must be new or empty. Writes either
/// all of it or nothing. The timeout covers the whole operation. `cancel` and `out_rows`, which gets the number of
/// rows, may be NULL.
///
/// Returns `QUORATE_STATUS_STORE` if the file is not an SQLite database or is corrupt, and `QUORATE_STATUS_MISUSE` if
/// the database `name` is not empty.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_restore(
    cluster: *const quorate_cluster,
    path: *const c_char,
    path_len: usize,
    name: *const c_char,
    name_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_rows: *mut u64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, OptionalOut(out_rows), || {
        let client = borrow(cluster, "cluster")?.within(timeout_ms, cancel)?;
        let path = text(path, path_len, "path")?;
        Ok(restore(&client, path, text(name, name_len, "name")?)?)
    })
}

#[cfg(feature = "sqlite-store")]
fn restore(client: &ClusterClient, path: &str, name: &str) -> crate::Result<u64> {
    client.restore(path, name, |_, _| {})
}

#[cfg(not(feature = "sqlite-store"))]
fn restore(_: &ClusterClient, _: &str, _: &str) -> crate::Result<u64> {
    Err(crate::Error::new(
        crate::ErrorKind::Unsupported,
        "this build of the library cannot read SQLite files: enable the Cargo feature sqlite-store",
    ))
}

/// Returns the number of files. Returns 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_dump_len(dump: *const quorate_dump) -> usize {
    answer(0, || dump.as_ref().map(|dump| dump.files.len()))
}

/// Gets the file `index`, counted from 0: its name, which is NUL-terminated, and its content. Both are valid until the
/// dump is freed. Returns `QUORATE_STATUS_MISUSE` if there is no such file.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_dump_get(
    dump: *const quorate_dump,
    index: usize,
    out_name: *mut *const c_char,
    out_name_len: *mut usize,
    out_data: *mut *const c_char,
    out_data_len: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (
        Out(out_name, "out_name"),
        Out(out_name_len, "out_name_len"),
        Out(out_data, "out_data"),
        Out(out_data_len, "out_data_len"),
    );
    boundary(out_error, outputs, || {
        let files = &borrow(dump, "dump")?.files;
        let (name, data) = files.get(index).ok_or_else(|| {
            Failure::misuse(format!(
                "there is no file {index}: there are {}",
                files.len()
            ))
        })?;
        let len = name.as_str().len();
        Ok((name.as_ptr(), len, data.as_ptr().cast(), data.len()))
    })
}

/// Frees a dump. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_dump_free(dump: *mut quorate_dump) {
    free(dump)
}

/// Frees a client. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cluster_free(cluster: *mut quorate_cluster) {
    free(cluster)
}
