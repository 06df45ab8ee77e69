//! `consistency=linearizable` on a server without this project's engine: the voters confirm the leader before a statement.
//!
//! A write that was acknowledged before the call began is stored by a majority, and each of these voters names its leader or a
//! later one. So if a majority names the server after the call began, the server has that write, and it applies its log before
//! it runs a statement. The statement is its own vote, because only a leader runs it. The server lists the voters in the same
//! round, because they may have changed.
//!
//! The statement is sent after the round, not beside it. Otherwise the server might answer as the old leader, and be elected
//! again before the voters answer. One round serves all calls that began before it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::config::LookupConfig;
use crate::dqlite::voters::{Contact, Voters};
use crate::error::{Error, ErrorKind, NodeCause, Outcome, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;
use crate::net::single_flight::{SingleFlight, Turn};

/// The least time that a voter has to answer, whatever `probe_delay` is.
const LEAST_PATIENCE: Duration = Duration::from_millis(10);

/// The [`Confirmation`] of each server to which a pool has a session.
pub(crate) struct Confirmations {
    dialer: Dialer,
    patience: Duration,
    time_limit: Duration,
    servers: Mutex<Vec<Weak<Confirmation>>>,
}

impl Confirmations {
    pub(super) fn new(dialer: Dialer, lookup: &LookupConfig) -> Self {
        Confirmations {
            dialer,
            patience: lookup.probe_delay.max(LEAST_PATIENCE),
            time_limit: lookup.attempt_timeout,
            servers: Mutex::default(),
        }
    }

    /// Returns that of the server at `address`, which the voters know as `leader`.
    pub(super) fn of(&self, address: &str, leader: &str) -> Arc<Confirmation> {
        let mut servers = self.servers.lock();
        servers.retain(|server| server.strong_count() > 0);
        let mut known = servers.iter().filter_map(Weak::upgrade);
        if let Some(known) =
            known.find(|server| server.address == address && server.leader == leader)
        {
            return known;
        }
        let new = Arc::new(Confirmation {
            address: address.to_owned(),
            leader: leader.to_owned(),
            dialer: self.dialer.clone(),
            patience: self.patience,
            time_limit: self.time_limit,
            begun: AtomicU64::new(0),
            confirmed: AtomicU64::new(0),
            asking: SingleFlight::default(),
            contacts: Mutex::default(),
        });
        servers.push(Arc::downgrade(&new));
        new
    }
}

/// The rounds in which the voters confirm one server.
pub(super) struct Confirmation {
    address: String,
    leader: String,
    dialer: Dialer,
    patience: Duration,
    time_limit: Duration,
    /// The number of the last round that has begun, and of the last one that has confirmed the server.
    begun: AtomicU64,
    confirmed: AtomicU64,
    asking: SingleFlight,
    /// The server and the other voters, unless a round has them.
    contacts: Mutex<Option<(Contact, Voters)>>,
}

impl Confirmation {
    /// Waits for a round that begins after this call does.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::NotLeader`] with the answer of each voter, or the end of the call. The outcome is `NotSent`.
    pub(super) fn obtain(&self, call: &Call<'_>) -> Result<()> {
        let earlier = self.begun.load(Ordering::SeqCst);
        let is_confirmed = || (self.confirmed.load(Ordering::SeqCst) > earlier).then_some(());
        let obtain = || {
            let Turn::Leader(_turn) = self.asking.join(is_confirmed, call)? else {
                return Ok(());
            };
            let round = self.begun.fetch_add(1, Ordering::SeqCst) + 1;
            let new = || {
                (
                    Contact::new(&self.address),
                    Voters::new(self.dialer.clone()),
                )
            };
            let (mut server, mut voters) = self.contacts.lock().take().unwrap_or_else(new);
            let asked = self.ask(&mut server, &mut voters, call);
            *self.contacts.lock() = Some((server, voters));
            asked.map(|()| self.confirmed.store(round, Ordering::SeqCst))
        };
        obtain().map_err(|error: Error| {
            let error = error.with_outcome(Outcome::NotSent);
            error.context("consistency=linearizable")
        })
    }

    /// Asks the voters, again with twice the patience while they may only be slow, for `attempt_timeout` at most.
    fn ask(&self, server: &mut Contact, voters: &mut Voters, call: &Call<'_>) -> Result<()> {
        let bounded = call.at_most(Deadline::after(self.time_limit));
        let mut patience = self.patience;
        let causes = loop {
            voters.begin();
            match server.ask(&self.dialer, &bounded, |channel| channel.nodes(&bounded)) {
                Ok(nodes) => voters.set(&nodes, &self.leader),
                Err(error) => {
                    let node = self.address.clone();
                    break vec![NodeCause { node, error }];
                }
            }
            match voters.finish(&self.leader, patience, &bounded) {
                Ok(()) => return Ok(()),
                Err(why) if why.may_need_more_time && bounded.check().is_ok() => {
                    patience = patience.saturating_mul(2);
                }
                Err(why) => break why.causes,
            }
        };
        let text = "no majority of the voters confirms the leader; this client must be able to reach them at their \
            addresses in the cluster";
        Err(match call.check() {
            Ok(()) => Error::new(ErrorKind::NotLeader, text),
            Err(end) => end.and(text),
        }
        .with_causes(causes))
    }
}
