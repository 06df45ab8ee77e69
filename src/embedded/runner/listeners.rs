//! The sockets at which a node in this process listens. A forked child must not keep them: after the end of its parent, the address
//! would stay taken, and no process could start the node again.
//!
//! libdqlite does not tell its descriptors, so they are found by their address.

use std::fs;

use crate::config::Config;
use crate::embedded::linux;
use crate::process::{self, Listener};

/// Returns the listening sockets of this process.
pub(super) fn all() -> Vec<Listener> {
    let entries = fs::read_dir("/proc/self/fd").into_iter().flatten();
    let numbers = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    numbers.filter_map(Listener::at).collect()
}

/// Keeps the sockets of the node at `address` from forked children. `others` were there before the node.
pub(super) fn keep_from_children(address: &str, config: &Config, others: &[Listener]) {
    let mut options = config.dqlite.node.for_node();
    let bound = options.find(|(name, _)| *name == "bind_address");
    let address = bound.map_or(address, |(_, address)| address);
    for listener in all() {
        if !others.contains(&listener) && is_at(&listener, address) {
            process::close_in_children(&listener);
        }
    }
}

fn is_at(listener: &Listener, address: &str) -> bool {
    let own = listener.address.clone();
    match address.strip_prefix('@') {
        Some(name) => rustix::net::SocketAddrUnix::try_from(own)
            .is_ok_and(|own| linux::abstract_name(&own) == Some(name.as_bytes())),
        None => std::net::SocketAddr::try_from(own)
            .is_ok_and(|own| address.ends_with(&format!(":{}", own.port()))),
    }
}
