//! Finds a host for an instance that lists `0.0.0.0` or `::`, which would be the client's own machine.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::net::address::Address;
use crate::topology::{Instance, InstanceState};

/// Gives a host to the instances that list only the port they listen on, as `0.0.0.0:4327`. `peers` has the addresses at which the
/// instances reach each other, and `origin` is where the pool has found the cluster.
///
/// It is a guess, which each session verifies. The host is that of `origin` if the instances share a machine: they reach each other
/// on loopback, or `origin` is on loopback and the port is the instance's alone, as when containers publish their ports.
pub(in crate::picodata) fn resolve_wildcards(
    instances: &mut [Instance],
    peers: &BTreeMap<u64, Address>,
    origin: &str,
) {
    let origin = Address::parse(origin, None).ok();
    let mut users: HashMap<Arc<str>, usize> = HashMap::new();
    for one in instances.iter() {
        *users.entry(Arc::clone(&one.address)).or_default() +=
            usize::from(one.state != InstanceState::Expelled);
    }
    for one in instances {
        let is_published =
            origin.as_ref().is_some_and(Address::is_loopback) && users[&one.address] <= 1;
        let is_own = |peer: &&Address| !is_published && !peer.is_loopback() && !peer.is_wildcard();
        let machine = peers.get(&one.raft_id).filter(is_own).or(origin.as_ref());
        if let Some((host, port)) = machine.and_then(Address::host).zip(wildcard_port(one))
            && let Ok(address) = Address::tcp(host, port)
        {
            one.address = address.to_string().into();
        }
    }
}

pub(in crate::picodata) fn wildcard_port(one: &Instance) -> Option<u16> {
    let address = Address::parse(&one.address, None).ok()?;
    address.port().filter(|_| address.is_wildcard())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_gets_the_host_of_its_machine() {
        // (origin, listed and peer addresses, result)
        for (origin, listed, expected) in [
            (
                "db:1",
                vec![("0.0.0.0:1", "a:2"), ("0.0.0.0:1", "b:2")],
                vec!["a:1", "b:1"],
            ),
            (
                "localhost:1",
                vec![("[::]:1", "a:2"), ("[::]:1", "b:2")],
                vec!["a:1", "b:1"],
            ),
            (
                "localhost:1",
                vec![("0.0.0.0:1", "a:2"), ("0.0.0.0:3", "b:2")],
                vec!["localhost:1", "localhost:3"],
            ),
            (
                "db:7",
                vec![("0.0.0.0:1", "127.0.0.1:2"), ("0.0.0.0:3", "0.0.0.0:4")],
                vec!["db:1", "db:3"],
            ),
            (
                "[fd00::1]:1",
                vec![("[::]:1", "[::1]:2"), ("c:1", "b:2")],
                vec!["[fd00::1]:1", "c:1"],
            ),
            (
                "/run/socket",
                vec![("0.0.0.0:1", "127.0.0.1:2")],
                vec!["0.0.0.0:1"],
            ),
        ] {
            let (mut instances, mut peers) = (Vec::new(), BTreeMap::new());
            for (id, (address, peer)) in (1..).zip(listed) {
                let mut one = Instance::new(&id.to_string(), address, InstanceState::Online);
                one.raft_id = id;
                instances.push(one);
                peers.insert(id, Address::parse(peer, None).unwrap());
            }
            resolve_wildcards(&mut instances, &peers, origin);
            let found: Vec<_> = instances.iter().map(|one| &*one.address).collect();
            assert_eq!(found, expected, "{origin}");
        }
    }
}
