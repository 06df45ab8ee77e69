//! `consistency=linearizable` in a session: who has the voters confirm the leader before a statement.
//!
//! A node with this project's engine does it itself, for a client whose id asks for it (`engine/src/raft/lease.c`).
//! For any other server the driver does (`dqlite/confirmation`). A transaction is confirmed when it begins.

use std::sync::Arc;

use crate::dqlite::channel::{Channel, as_not_sent};
use crate::dqlite::confirmation::{Confirmation, Confirmations};
use crate::dqlite::identity::term_after_welcome;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::wire::extensions::WANTS_PROOF;
use crate::error::Result;
use crate::net::call::Call;

/// What the driver has to do before a statement of one session.
pub(super) struct ReadProof(Option<Arc<Confirmation>>);

impl ReadProof {
    /// Returns its part of the id with which a session introduces itself.
    pub(super) fn upper_half_of_id(confirmations: Option<&Confirmations>) -> u64 {
        confirmations.map_or(0, |_| WANTS_PROOF << 32)
    }

    /// `channel` has been welcomed by the server at `address`.
    pub(super) fn new(
        confirmations: Option<&Confirmations>,
        channel: &Channel,
        address: &str,
    ) -> Self {
        let own_work = confirmations.filter(|_| !channel.has_own_engine());
        let advertised = channel.advertised.as_deref().unwrap_or(address);
        ReadProof(own_work.map(|all| all.of(address, advertised)))
    }

    /// Reports whether a statement cannot be sent without a wait.
    #[inline]
    pub(super) fn is_needed(&self, in_transaction: bool) -> bool {
        self.0.is_some() && !in_transaction
    }

    #[inline]
    pub(super) fn obtain(&self, in_transaction: bool, call: &Call<'_>) -> Result<()> {
        match &self.0 {
            Some(confirmation) if !in_transaction => confirmation.obtain(call),
            _ => Ok(()),
        }
    }
}

impl DqliteSession {
    /// Asks the node of a new session for its term. Only the engine tells that.
    pub(crate) fn term(&mut self, call: &Call<'_>) -> Result<Option<u64>> {
        term_after_welcome(&mut self.channel, call).map_err(as_not_sent)
    }
}
