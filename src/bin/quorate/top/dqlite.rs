//! The nodes of a dqlite cluster. dqlite does not count its connections: those of a node on this machine are in the
//! kernel's tables.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, TcpListener, ToSocketAddrs};
use std::time::Instant;

use quorate::dqlite::store::NodeRole;
use quorate::dqlite::{ClusterClient, activity};
use quorate::{Config, ErrorKind, Result};

use super::picture::{Node, Picture};
use super::{REPLY_TIMEOUT, Watch};
use crate::common::{ask_all, check_directory_exists, known_nodes};
use crate::locks;

/// The state of an open connection (include/net/tcp_states.h of Linux).
const ESTABLISHED: &str = "01";

pub(super) struct Nodes {
    client: ClusterClient,
    name: String,
    /// The known nodes, by address.
    roles: BTreeMap<String, NodeRole>,
    /// The number of queries without a reply, by address.
    errors: BTreeMap<String, u64>,
    leader: Option<String>,
    /// How often the leader has changed.
    changes: u64,
}

impl Nodes {
    pub(super) fn new(config: Config) -> Result<Nodes> {
        check_directory_exists(&config)?;
        let client = ClusterClient::with_config(config.clone())?;
        let known = known_nodes(&client, &config).into_iter();
        Ok(Nodes {
            name: config.name().to_owned(),
            roles: known.map(|address| (address, NodeRole::Voter)).collect(),
            errors: BTreeMap::new(),
            client,
            leader: None,
            changes: 0,
        })
    }

    /// Returns a line for each write lock that is held for long.
    fn long_locks(&self, leader: &str) -> Vec<String> {
        match activity::sessions(&self.client.only(leader).within(REPLY_TIMEOUT)) {
            Ok(sessions) => {
                let holders = sessions.iter().filter(|one| locks::holds_long(one));
                holders.map(locks::describe).collect()
            }
            Err(error) if error.kind() == ErrorKind::Unsupported => Vec::new(),
            Err(error) => vec![format!("the locks are not known: {}", error.message())],
        }
    }
}

impl Watch for Nodes {
    fn look(&mut self) -> Picture {
        let views = ask_all(self.roles.keys(), |address| {
            let start = Instant::now();
            let view = self.client.within(REPLY_TIMEOUT).view(address);
            (address.clone(), view, start.elapsed())
        });
        let mut picture = Picture::default();
        let mut leader = None;
        for (address, view, time) in &views {
            let errors = self.errors.entry(address.clone()).or_default();
            let error = view.as_ref().err().map(|error| error.message().to_owned());
            *errors += u64::from(error.is_some());
            let view = view.as_ref().ok();
            let leads = view.is_some_and(|view| view.leader.as_ref() == Some(address));
            if leads && leader.is_none() {
                leader = view.map(|view| (address, view));
            }
            picture.nodes.push(Node {
                name: address.clone(),
                role: match leads {
                    true => "leader".into(),
                    false => self.roles[address].to_string(),
                },
                time: view.map(|_| *time),
                error,
                connections: connections(address).map(|count| count.to_string()),
                errors: *errors,
                ..Node::default()
            });
        }
        let named = match leader {
            Some((address, _)) => {
                picture.problems = self.long_locks(address);
                let last = self.leader.replace(address.clone());
                self.changes += u64::from(last.is_some_and(|last| last != *address));
                format!("{address} leads")
            }
            // The nodes that do not respond may follow one that is not known yet.
            None if views.iter().all(|(_, view, _)| view.is_err()) => "no node responds".into(),
            None => "no node leads".into(),
        };
        // The list of the leader, or else of any other node, replaces the known nodes. Removed nodes are not queried
        // again.
        let mut others = views.iter().filter_map(|(_, view, _)| view.as_ref().ok());
        if let Some(view) = leader.map(|(_, view)| view).or_else(|| others.next()) {
            let nodes = view.nodes.iter();
            self.roles = nodes
                .map(|node| (node.address.clone(), node.role))
                .collect();
        }
        picture.title = format!(
            "dqlite, database {}: {named}; {} leader changes",
            self.name, self.changes
        );
        picture
    }
}

/// Returns the number of open connections to `address`, or `None` if it is on another machine.
fn connections(address: &str) -> Option<usize> {
    let address = address.to_socket_addrs().ok()?.next()?;
    // Only an address of this machine can be bound.
    TcpListener::bind((address.ip(), 0)).ok()?;
    let (table, bytes) = match address.ip() {
        IpAddr::V4(ip) => ("/proc/net/tcp", ip.octets().to_vec()),
        IpAddr::V6(ip) => ("/proc/net/tcp6", ip.octets().to_vec()),
    };
    // As in `0100007F:2329`: the address as numbers of four bytes in the machine's byte order, and the port.
    let (numbers, _) = bytes.as_chunks();
    let numbers = numbers.iter().map(|number| u32::from_ne_bytes(*number));
    let ip: String = numbers.map(|number| format!("{number:08X}")).collect();
    let own = format!("{ip}:{:04X}", address.port());
    // The table has a line for each end of a connection, with that end's address first.
    let is_open = |line: &&str| {
        let words: Vec<_> = line.split_whitespace().collect();
        words.get(1) == Some(&&*own) && words.get(3) == Some(&ESTABLISHED)
    };
    Some(
        fs::read_to_string(table)
            .ok()?
            .lines()
            .filter(is_open)
            .count(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpStream;

    #[test]
    fn connections_to_this_machine_are_counted() {
        for address in ["127.0.0.1:0", "[::1]:0"] {
            let Ok(listener) = TcpListener::bind(address) else {
                // A machine may have no IPv6.
                assert_ne!(address, "127.0.0.1:0");
                continue;
            };
            let address = listener.local_addr().unwrap();
            assert_eq!(connections(&address.to_string()), Some(0));
            let _open = [(); 3].map(|()| {
                let client = TcpStream::connect(address).unwrap();
                (client, listener.accept().unwrap())
            });
            assert_eq!(connections(&address.to_string()), Some(3));
        }
    }
}
