//! The proof that a query has reached every replicaset of a tier.
//!
//! An instance silently leaves a replicaset out of its queries once it has seen all its instances go offline (`vshard.rs`). One
//! that comes back counts as online only after all others know it again, and with a higher number. So a replicaset was
//! reached if one of its instances was online before the query, and has the same state after it.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::picodata::discovery::{decode_state, literal, read_all, text};
use crate::pool::driver::Session;
use crate::topology::InstanceState;

/// The states of the instances that are online, each with its name, by the name of their replicaset.
type Online = BTreeMap<String, BTreeSet<String>>;

pub(super) struct Presence {
    query: String,
    online: Online,
}

impl Presence {
    pub(super) fn read(tier: &str, session: &mut dyn Session, call: &Call<'_>) -> Result<Self> {
        let query = format!(
            "SELECT replicaset_name, name, current_state, target_state FROM _pico_instance WHERE tier = {}",
            literal(tier)
        );
        let online = online(&query, session, call)?;
        Ok(Presence { query, online })
    }

    /// Checks that the session's queries have reached every replicaset since this was last read.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Busy`] if they may not have.
    pub(super) fn confirm(&mut self, session: &mut dyn Session, call: &Call<'_>) -> Result<()> {
        let before = std::mem::take(&mut self.online);
        self.online = online(&self.query, session, call)?;
        let mut replicasets = self.online.iter();
        let missing = replicasets.find(|(name, now)| {
            before
                .get(*name)
                .is_none_or(|before| before.is_disjoint(now))
        });
        missing.map_or(Ok(()), |(name, _)| {
            let text = format!("the replicaset {name} has no instance online, so its rows would be missing; start one, and scan again");
            Err(Error::new(ErrorKind::Busy, text).with_outcome(Outcome::Rejected))
        })
    }
}

fn online(query: &str, session: &mut dyn Session, call: &Call<'_>) -> Result<Online> {
    let mut online = Online::new();
    read_all(session, query, call, |row| {
        let shown = |index| row.get(index).and_then(text).unwrap_or_default();
        let state = |index| row.get(index).and_then(decode_state);
        if state(2) == Some(InstanceState::Expelled) {
            return;
        }
        let instances = online.entry(shown(0).into_owned()).or_default();
        if state(2) == Some(InstanceState::Online) && state(3) != Some(InstanceState::Offline) {
            instances.insert([1, 2, 3].map(shown).join(" "));
        }
    })?;
    Ok(online)
}
