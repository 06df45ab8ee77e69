//! Multiplexing: calls that would wait for a connection share one, and a round trip.
//!
//! Such a call queues its statement at the endpoint, and holds a ticket. A thread of the pool, a runner, checks out a connection
//! like any caller, and sends a few of the statements in one write: a round. It copies each answer into memory and wakes the
//! caller, who reads it from there. No caller runs a round, since it must be free to return at its deadline.
//!
//! Whatever is unusual takes the usual way: a statement that provably was not applied returns to its caller, who runs it alone.
//!
//! | file | contents |
//! | --- | --- |
//! | `timings` | which texts may share, and which of them are quick |
//! | `round_trip` | the distance of an endpoint, and so the time after which a statement is slow |
//! | `waiting` | the statements that wait at an endpoint, and how many runners it has |
//! | `runner` | how a call comes to share, and the threads that run the rounds |
//! | `round` | one round: its answers, and what is done if one takes long |

mod round;
mod round_trip;
pub(crate) mod runner;
pub(crate) mod timings;
pub(crate) mod waiting;
