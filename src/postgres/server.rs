//! The two servers that speak this protocol.

/// The server at the other end. Both speak the same protocol, but implement it differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Server {
    /// Picodata: no transactions, one statement per text, no cancellation.
    Picodata,
    Postgres,
}
