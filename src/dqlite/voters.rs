//! Asks the other voters of a cluster whether a node is their leader.
//!
//! Only as many are asked as make a majority with the leader, over connections that are kept. One that does not confirm is
//! asked last from then on, so a voter that is down costs time once.

use std::time::Duration;

use crate::dqlite::channel::Channel;
use crate::dqlite::wire::VERSION;
use crate::dqlite::wire::request::Request;
use crate::error::{Error, ErrorKind, NodeCause, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;
use crate::node_store::{NodeInfo, NodeRole};

/// The most bytes of an answer: a list of many thousands of nodes.
const MAX_MESSAGE: u32 = 4 * 1024 * 1024;

/// A node, and the connection to it while that works.
pub(crate) struct Contact {
    pub(crate) address: String,
    channel: Option<Channel>,
}

impl Contact {
    pub(crate) fn new(address: &str) -> Self {
        Contact {
            address: address.to_owned(),
            channel: None,
        }
    }

    /// Has a conversation with the node. It begins again on a new connection if the one that was kept has been closed.
    pub(crate) fn ask<T>(
        &mut self,
        dialer: &Dialer,
        call: &Call<'_>,
        converse: impl Fn(&mut Channel) -> Result<T>,
    ) -> Result<T> {
        let mut kept = self.channel.take();
        loop {
            let is_new = kept.is_none();
            let mut channel = match kept.take() {
                Some(channel) => channel,
                None => Channel::new(dialer.dial(&self.address, call)?, VERSION, MAX_MESSAGE),
            };
            match converse(&mut channel) {
                Ok(answer) => {
                    self.channel = Some(channel);
                    return Ok(answer);
                }
                Err(error) if is_new || error.kind() != ErrorKind::Disconnected => {
                    return Err(error);
                }
                Err(_) => {}
            }
        }
    }
}

/// The voters of a cluster other than its leader, in the order in which they are asked.
pub(crate) struct Voters {
    dialer: Dialer,
    contacts: Vec<Contact>,
    /// How many of them make a majority with the leader.
    needed: usize,
}

/// Why a leader is not confirmed.
#[derive(Default)]
pub(crate) struct Unconfirmed {
    pub(crate) causes: Vec<NodeCause>,
    /// Whether the voters that were too slow would have made a majority, and none names another leader.
    pub(crate) may_need_more_time: bool,
}

impl Voters {
    pub(crate) fn new(dialer: Dialer) -> Self {
        Voters {
            dialer,
            contacts: Vec::new(),
            needed: 0,
        }
    }

    pub(crate) fn needed(&self) -> usize {
        self.needed
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = &str> {
        self.contacts.iter().map(|contact| contact.address.as_str())
    }

    /// Takes the voters from the `nodes` that `leader` lists.
    pub(crate) fn set(&mut self, nodes: &[NodeInfo], leader: &str) {
        let voters = || nodes.iter().filter(|node| node.role == NodeRole::Voter);
        let others = || voters().filter(|node| node.address != leader);
        (self.contacts).retain(|contact| others().any(|node| node.address == contact.address));
        for node in others() {
            if self.addresses().all(|known| known != node.address) {
                self.contacts.push(Contact::new(&node.address));
            }
        }
        let own_vote = usize::from(voters().any(|node| node.address == leader));
        self.needed = voters().count() / 2 + 1 - own_vote;
    }

    /// Begins a round: sends the question over the connections that exist, and drops those that owe an answer to an earlier
    /// one. Never blocks.
    pub(crate) fn begin(&mut self) {
        for (index, contact) in self.contacts.iter_mut().enumerate() {
            contact.channel.take_if(|channel| {
                let send = |channel: &mut Channel| {
                    channel.queue(&Request::Leader)?;
                    channel.flush_some()
                };
                channel.has_unanswered() || index < self.needed && send(channel).is_err()
            });
        }
    }

    /// Ends the round once a majority names `leader`. Each voter has `patience` to answer.
    pub(crate) fn finish(
        &mut self,
        leader: &str,
        patience: Duration,
        call: &Call<'_>,
    ) -> Result<(), Unconfirmed> {
        let (mut missing, mut slow, mut has_rival) = (self.needed, 0, false);
        let mut causes = Vec::new();
        for contact in &mut self.contacts {
            if missing == 0 || has_rival || !causes.is_empty() && call.check().is_err() {
                break;
            }
            let bounded = call.at_most(Deadline::after(patience));
            let named = contact.ask(&self.dialer, &bounded, |channel| {
                match channel.has_unanswered() {
                    true => channel.await_leader(&bounded).map(|(_, address)| address),
                    false => channel.leader(&bounded),
                }
            });
            let error = match named {
                Ok(named) if named == leader => {
                    missing -= 1;
                    continue;
                }
                Ok(named) if named.is_empty() => {
                    Error::new(ErrorKind::NoLeader, "it knows no leader")
                }
                Ok(_) => {
                    has_rival = true;
                    Error::new(ErrorKind::NotLeader, "it names another leader")
                }
                Err(error) => error,
            };
            slow += usize::from(error.kind() == ErrorKind::Timeout);
            let node = contact.address.clone();
            causes.push(NodeCause { node, error });
        }
        if !causes.is_empty() {
            let has_failed = |one: &Contact| causes.iter().any(|cause| cause.node == one.address);
            self.contacts.sort_by_key(has_failed);
        }
        match missing {
            0 => Ok(()),
            _ => Err(Unconfirmed {
                causes,
                may_need_more_time: slow >= missing && !has_rival,
            }),
        }
    }
}
