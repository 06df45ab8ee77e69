//! The network layer for both databases: addresses, dialling, sockets, TLS, and the one wait that they all share.
//!
//! The calling thread does the I/O. There is no runtime and no other thread between a call and its socket, so one
//! deadline covers the whole call. Two operations cannot be done that way and have threads of their own, which the
//! caller waits for within its deadline: getaddrinfo, which has no timeout ([`resolve`]), and the lookup of dqlite's
//! leader when several nodes are asked at once.

pub(crate) mod address;
pub(crate) mod backoff;
pub(crate) mod call;
pub(crate) mod cancel;
pub(crate) mod deadline;
pub(crate) mod dial;
mod early_reads;
pub(crate) mod replica;
pub(crate) mod resolve;
pub(crate) mod seats;
pub(crate) mod single_flight;
pub(crate) mod socket;
pub(crate) mod stream;
pub(crate) mod tls;
pub(crate) mod traffic;
pub(crate) mod waker;
