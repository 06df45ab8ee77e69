//! What a program opens: a [`Pool`](pool::Pool), and the clients of dqlite. Only this folder joins the databases, the
//! connections and the embedded node.

mod dqlite;
pub(crate) mod pool;
#[cfg(feature = "sqlite-store")]
mod restore;
mod servers;
pub(crate) mod sharding_key;
pub(crate) mod watch;
#[cfg(not(with_node))]
mod without_node;

#[cfg(test)]
mod tests;
