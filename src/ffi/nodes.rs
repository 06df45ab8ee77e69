//! Lists of nodes
//!
//! The nodes of a cluster, as described by its leader or a store. Only one thread at a time may change a list.

use std::ffi::{c_char, c_void};
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Result};
use crate::ffi::boundary::{Out, answer, borrow, boundary, free, give};
use crate::ffi::callback::{UserData, quorate_destroy_fn};
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::view::text;
use crate::lock::Mutex;
use crate::node_store;
use crate::node_store::{MemoryNodeStore, NodeInfo, NodeRole, NodeStore};
use crate::value::terminated::Terminated;

/// The role of a node in its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[repr(i32)]
pub enum quorate_node_role {
    /// Replicates the data and takes part in elections: only a voter can be the leader.
    #[default]
    Voter = 0,
    /// Replicates the data without a vote.
    StandBy = 1,
    /// Neither replicates nor votes.
    Spare = 2,
}

impl From<NodeRole> for quorate_node_role {
    fn from(role: NodeRole) -> Self {
        match role {
            NodeRole::Voter => quorate_node_role::Voter,
            NodeRole::StandBy => quorate_node_role::StandBy,
            NodeRole::Spare => quorate_node_role::Spare,
        }
    }
}

pub(super) fn role_of(role: i32) -> FfiResult<NodeRole> {
    match role {
        0 => Ok(NodeRole::Voter),
        1 => Ok(NodeRole::StandBy),
        2 => Ok(NodeRole::Spare),
        _ => Err(Failure::misuse(format!(
            "{role} is not a quorate_node_role"
        ))),
    }
}

/// A list of nodes.
pub struct quorate_nodes {
    nodes: Mutex<Vec<(NodeInfo, Terminated)>>,
}

impl quorate_nodes {
    pub(super) fn of(nodes: Vec<NodeInfo>) -> Self {
        let nodes = nodes.into_iter().map(|node| {
            let address = Terminated::new(&node.address);
            (node, address)
        });
        quorate_nodes {
            nodes: Mutex::new(nodes.collect()),
        }
    }

    pub(super) fn list(&self) -> Vec<NodeInfo> {
        self.nodes
            .lock()
            .iter()
            .map(|(node, _)| node.clone())
            .collect()
    }
}

/// Creates an empty list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_nodes_new(
    out_nodes: *mut *mut quorate_nodes,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_nodes, "out_nodes"), || {
        Ok(give(quorate_nodes::of(Vec::new())))
    })
}

/// Appends a node. `id` is its raft id, or 0 if that is not known; `address` is `host:port` or `@name`;
/// `role` is a `quorate_node_role`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_nodes_add(
    nodes: *const quorate_nodes,
    id: u64,
    address: *const c_char,
    address_len: usize,
    role: i32,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let nodes = borrow(nodes, "nodes")?;
        let address = text(address, address_len, "address")?;
        let node = NodeInfo {
            id,
            address: address.to_owned(),
            role: role_of(role)?,
        };
        nodes.nodes.lock().push((node, Terminated::new(address)));
        Ok(())
    })
}

/// Returns the number of nodes. Returns 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_nodes_len(nodes: *const quorate_nodes) -> usize {
    answer(0, || nodes.as_ref().map(|nodes| nodes.nodes.lock().len()))
}

/// Gets the node `index`, counted from 0. The address is NUL-terminated and valid until the list is freed. Returns
/// `QUORATE_STATUS_MISUSE` if there is no such node.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_nodes_get(
    nodes: *const quorate_nodes,
    index: usize,
    out_id: *mut u64,
    out_address: *mut *const c_char,
    out_address_len: *mut usize,
    out_role: *mut quorate_node_role,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (
        Out(out_id, "out_id"),
        Out(out_address, "out_address"),
        Out(out_address_len, "out_address_len"),
        Out(out_role, "out_role"),
    );
    boundary(out_error, outputs, || {
        let nodes = borrow(nodes, "nodes")?.nodes.lock();
        let (node, address) = nodes.get(index).ok_or_else(|| {
            Failure::misuse(format!(
                "there is no node {index}: there are {}",
                nodes.len()
            ))
        })?;
        let len = address.as_str().len();
        Ok((node.id, address.as_ptr(), len, node.role.into()))
    })
}

/// Frees a list. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_nodes_free(nodes: *mut quorate_nodes) {
    free(nodes)
}

// # Node stores
//
// A store keeps the addresses of a dqlite cluster between runs: in memory, in a file that go-dqlite's
// programs can share, or wherever callbacks put them. Pass a store to a configuration with
// `quorate_config_set_store`. Any thread may use one.

/// A store for the list of a cluster's nodes.
pub struct quorate_store {
    store: Arc<dyn NodeStore>,
}

impl quorate_store {
    pub(super) fn share(&self) -> Arc<dyn NodeStore> {
        Arc::clone(&self.store)
    }
}

/// Adds the stored nodes to `nodes`, which is empty, with `quorate_nodes_add`; adds none if nothing was stored. Returns
/// 0 on success, or any other number on failure; the error message then includes that number.
///
/// Called on the thread that looks for the leader, possibly by several threads at once. It must not use the
/// pool.
pub type quorate_store_get_fn =
    Option<unsafe extern "C" fn(user_data: *mut c_void, nodes: *mut quorate_nodes) -> i32>;

/// Stores `nodes`, which are valid during the call, in place of the stored ones. Returns the same as
/// `quorate_store_get_fn`. Called on the pool's background thread.
pub type quorate_store_set_fn =
    Option<unsafe extern "C" fn(user_data: *mut c_void, nodes: *const quorate_nodes) -> i32>;

/// Creates a store in memory. `nodes` is its initial content, which is copied, and may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_store_new(
    nodes: *const quorate_nodes,
    out_store: *mut *mut quorate_store,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_store, "out_store"), || {
        let nodes = nodes.as_ref().map(quorate_nodes::list).unwrap_or_default();
        Ok(give(quorate_store {
            store: Arc::new(MemoryNodeStore::new(nodes)),
        }))
    })
}

/// Opens the store in the file at `path`. The file is YAML if its name ends in `.yaml` or `.yml`, and an
/// SQLite database otherwise, which is created if it is missing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_store_open(
    path: *const c_char,
    path_len: usize,
    out_store: *mut *mut quorate_store,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_store, "out_store"), || {
        let store = <dyn NodeStore>::open(text(path, path_len, "path")?)?;
        Ok(give(quorate_store {
            store: store.into(),
        }))
    })
}

/// Creates a store from callbacks. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_store_new_callbacks(
    get: quorate_store_get_fn,
    set: quorate_store_set_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_store: *mut *mut quorate_store,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, Out(out_store, "out_store"), || {
        let get = get.ok_or_else(|| Failure::null("get"))?;
        let set = set.ok_or_else(|| Failure::null("set"))?;
        Ok(give(quorate_store {
            store: Arc::new(Callbacks { get, set, user }),
        }))
    })
}

/// Gets the nodes of a store. The list must be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_store_get(
    store: *const quorate_store,
    out_nodes: *mut *mut quorate_nodes,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_nodes, "out_nodes"), || {
        Ok(give(quorate_nodes::of(
            borrow(store, "store")?.store.get()?,
        )))
    })
}

/// Replaces the nodes of a store. Returns `QUORATE_STATUS_MISUSE` if the list or an address is empty.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_store_set(
    store: *const quorate_store,
    nodes: *const quorate_nodes,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let store = borrow(store, "store")?;
        Ok(store.store.set(&borrow(nodes, "nodes")?.list())?)
    })
}

/// Creates another handle to the same store.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_store_clone(
    store: *const quorate_store,
    out_store: *mut *mut quorate_store,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_store, "out_store"), || {
        let store = borrow(store, "store")?.share();
        Ok(give(quorate_store { store }))
    })
}

/// Frees a handle. Pools that use the store keep it. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_store_free(store: *mut quorate_store) {
    free(store)
}

struct Callbacks {
    get: unsafe extern "C" fn(*mut c_void, *mut quorate_nodes) -> i32,
    set: unsafe extern "C" fn(*mut c_void, *const quorate_nodes) -> i32,
    user: UserData,
}

impl NodeStore for Callbacks {
    fn get(&self) -> Result<Vec<NodeInfo>> {
        let mut nodes = quorate_nodes::of(Vec::new());
        // SAFETY: the header's rules for the callback; the list exists during the call.
        let call = |data| unsafe { (self.get)(data, &raw mut nodes) };
        checked(self.user.call(call), "get")?;
        Ok(nodes.list())
    }

    fn set(&self, nodes: &[NodeInfo]) -> Result<()> {
        let nodes = quorate_nodes::of(node_store::checked(nodes)?);
        // SAFETY: the header's rules for the callback; the list exists during the call.
        let call = |data| unsafe { (self.set)(data, &raw const nodes) };
        checked(self.user.call(call), "set")
    }
}

fn checked(answer: Option<i32>, name: &str) -> Result<()> {
    let text = match answer {
        Some(0) => return Ok(()),
        Some(answer) => format!("the store's {name} callback returned {answer}"),
        None => format!("the store's {name} callback was revoked"),
    };
    Err(Error::new(ErrorKind::Store, text))
}
