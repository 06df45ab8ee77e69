//! The rules by which the nodes of an initial cluster agree to found it. This module does no I/O.
//!
//! Each node starts as one that joins, without a log. While it has none, it shows a [`Sign`] as its weight, which every
//! libdqlite stores and tells, over any transport.
//!
//! 1. The first node of the sorted list is the only one that may found. It shows a ballot that is made of its id.
//! 2. Each other node waits until all show that they have this list and are at their address in it. It then promises
//!    itself to that ballot, on disk and for ever, and shows it.
//! 3. The first node founds once all show its ballot. The others join it, as any node joins a cluster.
//!
//! A member shows no sign, and a node with a new disk has a new id. So there is no second founding for as long as one
//! listed node has its directory, whatever is down, late, or reached under a wrong name.

use std::net::IpAddr;

use crate::embedded::app::answers::Answer;
use crate::embedded::node::Address;
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::NodeInfo;

/// The nodes that start a cluster together.
#[derive(Clone)]
pub(super) struct InitialCluster {
    /// The addresses in their plain spelling, sorted, each with the spelling that was given.
    nodes: Vec<(String, String)>,
}

/// What a waiting node shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sign {
    /// Stands for the list, and for the node's place in it.
    seat: u32,
    /// The founder that the node has agreed to, or 0.
    ballot: u32,
}

impl Sign {
    pub(super) fn weight(self) -> u64 {
        u64::from(self.seat) << 32 | u64::from(self.ballot)
    }

    fn of(weight: u64) -> Sign {
        Sign {
            seat: (weight >> 32) as u32,
            ballot: weight as u32,
        }
    }
}

/// What a waiting node does next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Move {
    Wait(String),
    Promise(u32),
    Found,
}

/// Returns the ballot of the node `id`.
pub(super) fn ballot_of(id: u64) -> u32 {
    digest(&id.to_string())
}

/// Returns the 32-bit FNV-1a hash, but never 0. Nodes of different releases must get the same.
fn digest(text: &str) -> u32 {
    let mix = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    text.bytes().fold(0x811c_9dc5, mix).max(1)
}

/// Returns the one spelling of an address. No name is resolved, since two machines may resolve it differently.
pub(super) fn plain(address: &str) -> String {
    let Ok(Address::Tcp { host, port }) = Address::parse(address) else {
        return address.to_owned();
    };
    let host = match host.parse::<IpAddr>() {
        Ok(ip) => ip.to_string(),
        Err(_) => host.trim_end_matches('.').to_ascii_lowercase(),
    };
    Address::Tcp { host, port }.to_string()
}

impl InitialCluster {
    pub(super) fn new(addresses: &[String]) -> Result<InitialCluster> {
        let mut nodes: Vec<_> = addresses
            .iter()
            .map(|address| (plain(address), address.clone()))
            .collect();
        nodes.sort_unstable();
        nodes.dedup_by(|one, other| one.0 == other.0);
        if nodes.len() < 2 {
            return Err(Error::new(
                ErrorKind::Config,
                "an initial cluster needs two or more nodes: list them all, or omit the option for a single node",
            ));
        }
        Ok(InitialCluster { nodes })
    }

    pub(super) fn size(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the place of an address in the list.
    pub(super) fn place_of(&self, address: &str) -> Option<usize> {
        let address = plain(address);
        self.nodes.iter().position(|(node, _)| *node == address)
    }

    /// Returns the addresses in their order, with `own` in place of another spelling of it.
    pub(super) fn addresses(&self, own: &str) -> Vec<String> {
        let plain = plain(own);
        let spell = |(node, given): &(String, String)| match *node == plain {
            true => own.to_owned(),
            false => given.clone(),
        };
        self.nodes.iter().map(spell).collect()
    }

    /// Reports whether these are the members of this cluster, and not of one that a stale name leads to.
    pub(super) fn is_among(&self, members: &[NodeInfo]) -> bool {
        let mut members = members.iter();
        members.any(|member| self.place_of(&member.address).is_some())
    }

    /// Returns the sign of the node `id` at `place`, which may have made a promise.
    pub(super) fn sign(&self, place: usize, id: u64, promise: Option<u32>) -> Sign {
        let ballot = match (place, promise) {
            (0, None) => ballot_of(id),
            // It has made that as a node of another list, and founds nothing.
            (0, Some(_)) => 0,
            (_, promise) => promise.unwrap_or(0),
        };
        let seat = self.seat(place);
        Sign { seat, ballot }
    }

    fn seat(&self, place: usize) -> u32 {
        let nodes: Vec<_> = self.nodes.iter().map(|(node, _)| node.as_str()).collect();
        digest(&format!("{place}\n{}", nodes.join("\n")))
    }

    /// Returns the ballot that the node at `place` shows, or what is wrong with that node.
    fn ballot(&self, place: usize, answer: &Answer) -> std::result::Result<u32, String> {
        let why = match &answer.state {
            Err(_) => return Err(answer.obstacle()),
            Ok(state) if !state.members.is_empty() => {
                "it is in a cluster that has none of the listed addresses; check the address, and DNS"
            }
            Ok(state) if Sign::of(state.weight).seat != self.seat(place) => {
                "it is a spare, has another list, or has another address than this one; give all nodes the same list, \
                 with each address as its node has it"
            }
            Ok(state) => return Ok(Sign::of(state.weight).ballot),
        };
        Err(format!("{} ({why})", answer.address))
    }

    /// Returns the next move of the node at `place`, which shows `own`. `answers` are those of all listed nodes.
    pub(super) fn decide(&self, place: usize, own: Sign, answers: &[Answer]) -> Move {
        let (mut ballots, mut missing) = (Vec::new(), Vec::new());
        for (place, answer) in answers.iter().enumerate() {
            match self.ballot(place, answer) {
                Ok(ballot) => ballots.push(ballot),
                Err(obstacle) => missing.push(obstacle),
            }
        }
        let Some(&first) = ballots.first().filter(|_| ballots.len() == self.size()) else {
            return Move::Wait(format!(
                "it needs a node of the running cluster or, to start a new one, all listed nodes, and calls {}",
                missing.join(" and ")
            ));
        };
        let founder = &self.nodes[0].1;
        if first == 0 || ballots.iter().any(|ballot| ![0, first].contains(ballot)) {
            return Move::Wait(format!(
                "the listed nodes have agreed before to start a cluster, with another node than the one that is now at \
                 {founder}. Bring back the directory of that node or, to give its data up, start all nodes in empty \
                 directories"
            ));
        }
        match place {
            0 if ballots.iter().all(|ballot| *ballot == own.ballot) => Move::Found,
            1.. if own.ballot == 0 => Move::Promise(first),
            _ => Move::Wait(format!(
                "all listed nodes answer here, and {founder} starts the cluster once each of them reaches all others; \
                 if this lasts, read their logs"
            )),
        }
    }
}

#[cfg(test)]
mod tests;
