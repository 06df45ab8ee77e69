//! Receipts on Picodata, whose only transaction is a block on one bucket (26.2).
//!
//! The server tells the bucket of a write, and the driver puts the write into a block with a receipt of that bucket: a row whose
//! integer key has the same hash. The rules are those of the other databases. A receipt has its row before its first write, and
//! is closed before it is read. The block writes only if it finds that row open. That also covers what is special here:
//!
//! - The row moves with its bucket, and no statement runs on a replicaset that still has a copy of it (vshard's
//!   `storage/ref.lua`). A request that goes by an old map finds no row: it writes nothing, and learns nothing.
//! - The row names the master that has inserted it, and the block writes only there. With asynchronous replicas, a write
//!   that a new master lacks may still arrive from the old one, so only the old one can tell that it was not applied.
//!
//! | file | contents |
//! | --- | --- |
//! | `receipts` | the receipts of a pool |
//! | `table` | the table of a tier, and its statements |
//! | `token` | which write of which receipt an error is about |
//! | `settle` | how a lost answer is settled |
//! | `session` | the session that adds the receipts; `write`: the steps of one write; `read`: those of a linearizable query |

mod read;
pub(super) mod receipts;
pub(super) mod session;
pub(crate) mod settle;
mod table;
pub(crate) mod token;
mod write;
