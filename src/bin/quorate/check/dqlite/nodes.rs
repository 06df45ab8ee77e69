//! Asks each node of a dqlite cluster separately what it knows of the others.

use std::net::{SocketAddr, ToSocketAddrs};
use std::thread;
use std::time::{Duration, Instant};

use quorate::dqlite::store::{NodeInfo, NodeRole};
use quorate::dqlite::{ClusterClient, NodeView};
use quorate::{Config, Error};

use crate::common::{ask_all, known_nodes};

/// The time limit for nodes to agree on a leader, and for a node to catch up.
pub(super) const SETTLE: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(200);

type Former<'a> = &'a dyn Fn(&str) -> Vec<String>;

/// A node's reply, and how long it took.
pub(super) struct Node {
    pub(super) address: String,
    pub(super) view: Result<(NodeView, Duration), Error>,
    /// Whether the connection string names it.
    is_named: bool,
}

impl Node {
    pub(super) fn view(&self) -> Option<&NodeView> {
        self.view.as_ref().ok().map(|(view, _)| view)
    }

    /// Reports whether this node knows the node at `leader` as the leader.
    pub(super) fn follows(&self, leader: &str) -> bool {
        let named = self.view().and_then(|view| view.leader.as_deref());
        named.is_some_and(|named| is_same(named, leader))
    }

    pub(super) fn leads(&self) -> bool {
        self.follows(&self.address)
    }

    /// Reports whether the node names a leader, and was reached at an address that it does not list.
    pub(super) fn is_unlisted(&self) -> bool {
        self.view().is_some_and(|view| {
            view.leader.is_some() && member(&view.nodes, &self.address).is_none()
        })
    }

    /// Reports whether the node responds and has a log. One that has none lists no members.
    pub(super) fn has_log(&self) -> bool {
        self.view().is_some_and(|view| !view.nodes.is_empty())
    }

    /// Reports whether the node is as it should be under this leader. Only voters name the leader, and a spare has no
    /// log.
    pub(super) fn is_settled(&self, leader: &str, list: &[NodeInfo]) -> bool {
        let has_list = self.view().is_some_and(|view| view.nodes == list);
        match member(list, &self.address).map(|member| member.role) {
            Some(NodeRole::Spare) => true,
            Some(NodeRole::StandBy) => has_list,
            _ => has_list && self.follows(leader),
        }
    }

    /// Returns the leader that this node names, if that leads another cluster than the one of `leader` and `list`.
    pub(super) fn other_leader(&self, leader: &str, list: &[NodeInfo]) -> Option<&str> {
        let view = self.view()?;
        let own = view.leader.as_deref().filter(|own| !is_same(own, leader))?;
        (member(list, own).is_none() || member(&view.nodes, leader).is_none()).then_some(own)
    }
}

/// Returns the node that leads. Of several, it is one that the connection string names, with the most members.
pub(super) fn leader(nodes: &[Node]) -> Option<&Node> {
    let leaders = nodes.iter().rev().filter(|node| node.leads());
    leaders.max_by_key(|node| (node.is_named, node.view().map(|view| view.nodes.len())))
}

/// Queries the nodes of the configuration, and all that any of them lists. `former` returns the nodes that were in a cluster
/// with the one at an address.
fn ask(
    client: &ClusterClient,
    config: &Config,
    time_limit: Duration,
    former: Former<'_>,
) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    let mut addresses = known_nodes(&client.within(time_limit), config);
    while !addresses.is_empty() {
        let (is_named, asked) = (nodes.is_empty(), nodes.len());
        nodes.extend(ask_all(std::mem::take(&mut addresses), |address| {
            let start = Instant::now();
            let view = client.within(time_limit).view(&address);
            let view = view.map(|view| (view, start.elapsed()));
            Node {
                address,
                view,
                is_named,
            }
        }));
        for node in &nodes[asked..] {
            let listed = node.view().into_iter().flat_map(|view| &view.nodes);
            for address in listed
                .map(|member| member.address.clone())
                .chain(former(&node.address))
            {
                let mut known = nodes.iter().map(|node| &node.address).chain(&addresses);
                if !known.any(|other| is_same(other, &address)) {
                    addresses.push(address);
                }
            }
        }
    }
    // A node that lags lists those that were removed. They matter only if they have gone on as a cluster.
    let (list, main) = (
        members(&nodes),
        leader(&nodes).map(|node| node.address.clone()),
    );
    nodes.retain(|node| {
        let is_rival = || {
            main.as_ref()
                .is_some_and(|main| node.other_leader(main, &list).is_some())
        };
        node.is_named || member(&list, &node.address).is_some() || is_rival()
    });
    nodes
}

/// Queries all nodes, repeatedly while they are still electing a leader.
pub(super) fn look(
    client: &ClusterClient,
    config: &Config,
    time_limit: Duration,
    former: Former<'_>,
) -> Vec<Node> {
    let end = Instant::now() + SETTLE;
    loop {
        let nodes = ask(client, config, time_limit, former);
        let list = members(&nodes);
        let is_settled = leader(&nodes).is_some_and(|leader| {
            let mut answering = nodes.iter().filter(|node| node.view.is_ok());
            answering.all(|node| node.is_settled(&leader.address, &list))
        });
        let (answering, needed) = majority(&nodes, &list);
        if is_settled || answering < needed || Instant::now() > end {
            return nodes;
        }
        thread::sleep(PAUSE);
    }
}

/// Returns the members of the cluster as the leader lists them, or else as any other node does.
pub(super) fn members(nodes: &[Node]) -> Vec<NodeInfo> {
    let any = || nodes.iter().find(|node| node.has_log());
    let view = leader(nodes).or_else(any).and_then(Node::view);
    view.map_or_else(Vec::new, |view| view.nodes.clone())
}

pub(super) fn member<'l>(list: &'l [NodeInfo], address: &str) -> Option<&'l NodeInfo> {
    list.iter().find(|member| is_same(&member.address, address))
}

/// Returns the number of voters that reply and have a log, and the number needed for a majority.
pub(super) fn majority(nodes: &[Node], list: &[NodeInfo]) -> (usize, usize) {
    let voters = list.iter().filter(|member| member.role == NodeRole::Voter);
    let answers = |member: &&NodeInfo| {
        let mut all = nodes.iter().filter(|node| node.has_log());
        all.any(|node| is_same(&node.address, &member.address))
    };
    let answering = voters.clone().filter(answers).count();
    (answering, voters.count() / 2 + 1)
}

/// Reports whether two addresses resolve to the same place. The connection string may have host names where the
/// cluster has IP addresses.
pub(super) fn is_same(one: &str, other: &str) -> bool {
    one == other || {
        let others = resolve(other);
        resolve(one).iter().any(|address| others.contains(address))
    }
}

pub(super) fn resolve(address: &str) -> Vec<SocketAddr> {
    let resolved = address.to_socket_addrs();
    resolved.map(Iterator::collect).unwrap_or_default()
}
