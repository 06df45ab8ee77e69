//! The changes that a test can make to the cluster.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use super::super::loopback;
use super::PicodataCluster;
use super::catalog::{Instance, State};
use super::server::listen;
use super::world::{Fault, Node, World};

/// The kind of addresses at which virtual instances are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Addresses {
    /// Addresses of their own without a listener.
    Refusing,
    /// Addresses of their own, at which the stand-in responds as the instance that was called.
    Answering,
}

impl PicodataCluster {
    /// Adds an Online instance with a listener, and returns its index.
    pub fn join(&self) -> usize {
        self.join_tier("default")
    }

    /// Like [`join`](PicodataCluster::join), in another tier, which the cluster was built with.
    pub fn join_tier(&self, tier: &str) -> usize {
        let tier = tier.to_owned();
        self.server.call(move |world| join(world, &tier))
    }

    /// Sets an instance's state to Offline. Its process is not touched.
    pub fn offline(&self, index: usize) {
        self.set_state(index, State::Offline);
    }

    /// Sets an instance's state to Online, with the next incarnation.
    pub fn online(&self, index: usize) {
        self.set_state(index, State::Online);
    }

    /// Sets an instance's state to Expelled. Its process is not touched, and its address rows stay.
    pub fn expel(&self, index: usize) {
        self.set_state(index, State::Expelled);
    }

    pub fn set_state(&self, index: usize, state: State) {
        self.change(index, move |instance| {
            if state == State::Online && instance.state != State::Online {
                instance.incarnation += 1;
            }
            instance.state = state;
        });
    }

    /// Changes the row of an instance in any way.
    pub fn change(&self, index: usize, edit: impl FnOnce(&mut Instance) + Send + 'static) {
        self.server.call(move |world| {
            edit(&mut world.catalog.instances[index]);
            world.catalog.publish(&world.engine, index);
            world.catalog.publish_owners(&world.engine);
        });
    }

    /// Lets an expelled instance join again under its name and address, with a new index, uuid and raft
    /// id, and returns the index. Its old row in `_pico_instance` is replaced, but the old address rows
    /// stay, so its address is listed twice.
    pub fn rejoin(&self, index: usize) -> usize {
        self.server.call(move |world| {
            let old = &mut world.catalog.instances[index];
            old.forgotten = true;
            let name = old.name.clone();
            rejoin(world, index, name)
        })
    }

    /// Like [`rejoin`](PicodataCluster::rejoin), but under a new name: the expelled row stays
    /// beside the new one, with the same address.
    pub fn rejoin_renamed(&self, index: usize) -> usize {
        self.server.call(move |world| {
            let place = world.catalog.instances.len() + 1;
            let name = format!("{}_{place}", world.catalog.instances[index].name);
            rejoin(world, index, name)
        })
    }

    /// Makes an instance the master of a replicaset.
    pub fn change_master(&self, replicaset: usize, index: usize) {
        self.server.call(move |world| {
            let set = world.catalog.instances[index].replicaset;
            assert_eq!(set, replicaset, "instance {index} is of replicaset {set}");
            world.catalog.replicasets[replicaset].master = index;
            world.raft_index += 1;
            world.catalog.publish_sets(&world.engine);
        });
    }

    /// Raises the version of the routes, by which the instances learn the masters.
    pub fn announce_masters(&self) {
        self.server.call(|world| {
            world.catalog.announcements += 1;
            world.catalog.publish_sets(&world.engine);
        });
    }

    /// Moves the buckets of a tier. Each range has the index of the replicaset that now owns it.
    pub fn move_buckets(&self, tier: &str, ranges: &[(u64, u64, usize)]) {
        let (tier, ranges) = (tier.to_owned(), ranges.to_vec());
        self.server.call(move |world| {
            world.catalog.ranges.insert(tier, ranges);
            world.catalog.publish_sets(&world.engine);
        });
    }

    /// Gives a replicaset another weight. No bucket moves by itself.
    pub fn set_weight(&self, replicaset: usize, weight: u32) {
        self.server.call(move |world| {
            world.catalog.replicasets[replicaset].weight = weight;
            world.catalog.publish_sets(&world.engine);
        });
    }

    /// Makes a replicaset report that it is sending a bucket, or none.
    pub fn send_bucket(&self, replicaset: Option<usize>) {
        self.server.call(move |world| {
            let name = replicaset.map(|set| world.catalog.replicasets[set].name.clone());
            world.engine.facts().sending = name;
        });
    }

    /// Returns the number of rows that blocks have inserted into another bucket than their own.
    pub fn misplaced(&self) -> usize {
        self.server.call(|world| world.engine.facts().misplaced)
    }

    /// Stores each row of a table in several buckets, as equal keys with different bytes are. `*` shows the bucket from now on.
    pub fn store_in_buckets(&self, table: &'static str, buckets: usize) {
        self.server.call(move |world| {
            let columns = world.engine.table(table).unwrap().columns.iter();
            let columns = Vec::from_iter(columns.map(super::tables::declaration)).join(", ");
            let write = |sql: String| world.engine.write(&sql, &[]);
            write(format!("ALTER TABLE {table} RENAME TO whole"));
            write(format!(
                "CREATE TABLE {table} ({columns}, bucket_id INTEGER)"
            ));
            for bucket in (1..=buckets).rev() {
                write(format!("INSERT INTO {table} SELECT *, {bucket} FROM whole"));
            }
            write("DROP TABLE whole".to_owned());
        });
    }

    /// Makes the cluster list an instance at another address than the one that it listens at.
    pub fn advertise(&self, index: usize, address: &str) {
        let address = address.to_owned();
        self.server.call(move |world| {
            world.catalog.instances[index].advertised = Some(address);
            world.catalog.publish(&world.engine, index);
        });
    }

    /// Makes an instance keep its current bucket maps, even after later moves, until `on` is false again.
    pub fn freeze_bucket_maps(&self, index: usize, on: bool) {
        self.server.call(move |world| {
            let uuid = world.catalog.instances[index].uuid.clone();
            let mut facts = world.engine.facts();
            let buckets = facts.buckets.clone();
            match on {
                true => facts.old_buckets.insert(uuid, buckets),
                false => facts.old_buckets.remove(&uuid),
            };
        });
    }

    /// Returns the index of the instance that is the master of a bucket.
    pub fn master_of(&self, tier: &str, bucket: u64) -> usize {
        let tier = tier.to_owned();
        self.server.call(move |world| {
            let catalog = &world.catalog;
            let tier = catalog.tiers.iter().find(|one| one.name == tier).unwrap();
            let ranges = catalog.ranges(tier);
            let (.., set) = ranges
                .iter()
                .find(|(first, last, _)| (*first..=*last).contains(&bucket))
                .expect("the bucket is somewhere");
            catalog.replicasets[*set].master
        })
    }

    /// Makes an instance the raft leader.
    pub fn change_leader(&self, index: usize) {
        self.server
            .call(move |world| world.catalog.leader = Some(index));
    }

    /// Closes the listener and the connections, as SIGKILL would. The state that the other instances report
    /// does not change. A virtual instance does not refuse connections then, but closes them at once.
    pub fn kill(&self, index: usize) {
        self.server.call(move |world| {
            let node = &mut world.nodes[index];
            node.listener = None;
            node.generation += 1;
            node.hung = false;
            world.virtuals.retain(|_, virtually| *virtually != index);
        });
    }

    /// Like [`kill`](PicodataCluster::kill), but as SIGTERM would: the other instances know it at once. The
    /// instance is Offline, and another one is the leader and the master of its replicaset.
    pub fn terminate(&self, index: usize) {
        self.kill(index);
        self.offline(index);
        self.server.call(move |world| {
            let catalog = &mut world.catalog;
            let online = (0..catalog.instances.len()).filter(|other| catalog.is_running(*other));
            let online: Vec<_> = online.collect();
            if catalog.leader == Some(index) {
                catalog.leader = online.first().copied();
            }
            let set = catalog.instances[index].replicaset;
            let heir = online
                .iter()
                .find(|other| catalog.instances[**other].replicaset == set);
            if let Some(heir) = heir.filter(|_| catalog.replicasets[set].master == index) {
                catalog.replicasets[set].master = *heir;
                world.catalog.publish_sets(&world.engine);
            }
        });
    }

    /// Listens again at the same address after [`kill`](PicodataCluster::kill).
    /// The instance's state does not change.
    pub fn restart(&self, index: usize) {
        self.server.call(move |world| {
            let address: SocketAddr = world.catalog.instances[index].address.parse().unwrap();
            let wildcard = world
                .wildcard
                .as_ref()
                .map(|one| one.local_addr().unwrap().port());
            if wildcard == Some(address.port()) {
                world.virtuals.insert(host(address), index);
            } else {
                world.nodes[index].listener = Some(listen(address).unwrap());
            }
        });
    }

    /// Suspends an instance, as SIGSTOP would: the kernel still accepts
    /// connections for it, but they get no response.
    pub fn hang(&self, index: usize) {
        self.server
            .call(move |world| world.nodes[index].hung = true);
    }

    /// Resumes an instance, as SIGCONT would: it responds to everything sent meanwhile.
    pub fn resume(&self, index: usize) {
        self.server
            .call(move |world| world.nodes[index].hung = false);
    }

    /// Delays every response of every instance by this time.
    pub fn delay(&self, delay: Duration) {
        self.server.call(move |world| {
            for node in &mut world.nodes {
                node.delay = delay;
            }
        });
    }

    /// Delays every response of one instance by this time.
    pub fn delay_one(&self, index: usize, delay: Duration) {
        self.server
            .call(move |world| world.nodes[index].delay = delay);
    }

    /// Sets the fault for the next `times` statements of an instance that contain a text.
    pub fn inject(&self, index: usize, text: &str, fault: Fault, times: usize) {
        let text = text.to_owned();
        self.server
            .call(move |world| world.nodes[index].faults.push((text, fault, times)));
    }

    /// Removes all faults of an instance that have not happened yet. Connections that have stalled stay so.
    pub fn clear_faults(&self, index: usize) {
        self.server
            .call(move |world| world.nodes[index].faults.clear());
    }

    /// Closes all connections of an instance, which still accepts new ones.
    pub fn disconnect(&self, index: usize) {
        self.server
            .call(move |world| world.nodes[index].generation += 1);
    }

    /// Takes the majority away. From now on nothing is written to the catalog, and DDL times out. After
    /// `notice` (10 to 14 s in a real cluster) the leader's id is 0 and its uuid an error.
    pub fn lose_quorum(&self, notice: Duration) {
        self.server.call(move |world| {
            world.catalog.frozen = true;
            world.quorum_lost_at = Some(Instant::now() + notice);
        });
    }

    /// Brings the majority back, and writes all changes made meanwhile to the catalog.
    pub fn regain_quorum(&self) {
        self.server.call(|world| {
            world.catalog.frozen = false;
            world.quorum_lost_at = None;
            world.catalog.publish_all(&world.engine);
        });
    }

    /// Adds rows for `count` Online instances that have no process, and returns their indexes.
    pub fn add_virtual(&self, count: usize, addresses: Addresses) -> std::ops::Range<usize> {
        self.server.call(move |world| {
            let port = match addresses {
                Addresses::Refusing => 1,
                Addresses::Answering => wildcard(world),
            };
            let start = world.catalog.instances.len();
            for index in start..start + count {
                // 127.251.0.0/16 and above: `loopback` stops at 127.250.
                let [_, high, middle, low] = (index as u32).to_be_bytes();
                let host = Ipv4Addr::new(127, 251 + high, middle, low);
                world.catalog.join(&format!("{host}:{port}"), "default");
                world.nodes.push(Node::default());
                if addresses == Addresses::Answering {
                    world.virtuals.insert(host, index);
                }
                world.catalog.publish(&world.engine, index);
            }
            world.catalog.publish_sets(&world.engine);
            start..start + count
        })
    }

    /// Removes a virtual instance with all its rows.
    pub fn remove(&self, index: usize) {
        self.server.call(move |world| {
            let one = &mut world.catalog.instances[index];
            one.state = State::Expelled;
            one.forgotten = true;
            if !world.catalog.frozen {
                world.engine.write(
                    "DELETE FROM _pico_instance WHERE raft_id = ?1",
                    &[&one.raft_id],
                );
                world.engine.write(
                    "DELETE FROM _pico_peer_address WHERE raft_id = ?1",
                    &[&one.raft_id],
                );
            }
        });
    }
}

/// Adds an instance with a listener at its own address, and returns its index.
pub fn join(world: &mut World, tier: &str) -> usize {
    // Another process may happen to use an address.
    let (listener, address) = (0..100)
        .find_map(|_| {
            let address: SocketAddr = format!("{}:4327", loopback()).parse().unwrap();
            listen(address).ok().map(|listener| (listener, address))
        })
        .expect("a loopback address is free");
    let index = world.catalog.join(&address.to_string(), tier);
    world.nodes.push(Node {
        listener: Some(listener),
        ..Node::default()
    });
    world.catalog.leader.get_or_insert(index);
    world.catalog.publish(&world.engine, index);
    world.catalog.publish_sets(&world.engine);
    index
}

fn rejoin(world: &mut World, index: usize, name: String) -> usize {
    let old = &world.catalog.instances[index];
    assert_eq!(old.state, State::Expelled, "instance {index} is a member");
    let new = Instance {
        name,
        state: State::Online,
        incarnation: 1,
        forgotten: false,
        ..old.clone()
    };
    let address: SocketAddr = old.address.parse().unwrap();
    // The process is either the same one or a new one at the same address.
    let mut node = Node::default();
    world.nodes[index].generation += 1;
    node.listener = world.nodes[index].listener.take();
    if node.listener.is_none() && !world.virtuals.contains_key(&host(address)) {
        node.listener = listen(address).ok();
    }
    let renewed = world.catalog.push(new);
    world.nodes.push(node);
    if let Some(speaker) = world.virtuals.get_mut(&host(address)) {
        *speaker = renewed;
    }
    for set in &mut world.catalog.replicasets {
        if set.master == index {
            set.master = renewed;
        }
    }
    world.catalog.publish(&world.engine, renewed);
    world.catalog.publish_sets(&world.engine);
    renewed
}

fn host(address: SocketAddr) -> Ipv4Addr {
    match address {
        SocketAddr::V4(address) => *address.ip(),
        SocketAddr::V6(_) => Ipv4Addr::UNSPECIFIED,
    }
}

/// Returns the port at which the stand-in responds on every loopback address. It listens on all
/// interfaces, because Linux cannot listen on a whole network, and closes connections that are
/// not for one of its virtual instances.
fn wildcard(world: &mut World) -> u16 {
    if world.wildcard.is_none() {
        world.wildcard = Some(listen(SocketAddr::from(([0, 0, 0, 0], 0))).unwrap());
    }
    world
        .wildcard
        .as_ref()
        .unwrap()
        .local_addr()
        .unwrap()
        .port()
}
