//! The instances of a cluster, all of them at one moment, and the differences between two such moments.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;

use crate::net::address::Address;

/// An instance, as the cluster's own tables describe it.
///
/// The `uuid` identifies an instance. The address may change, and a name is used again by an instance that
/// joins in place of an expelled one, with a new `raft_id`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Instance {
    /// The identifier, in lower case with hyphens.
    pub uuid: Arc<str>,
    /// The name, such as `default_1_1`; empty if unknown.
    pub name: Arc<str>,
    /// The address for connections of this driver's protocol, as `host:port`. It is the one that the cluster lists, or a host of
    /// the configuration if only that leads to the instance.
    pub address: Arc<str>,
    /// The number of the instance in the raft group.
    pub raft_id: u64,
    /// The uuid of the replicaset that the instance belongs to; empty if unknown.
    pub replicaset: Arc<str>,
    /// The tier; empty if unknown.
    pub tier: Arc<str>,
    /// The place where the instance runs, by name and value (`DC`: `1`). The cluster writes both in upper
    /// case.
    pub failure_domain: BTreeMap<String, String>,
    /// The state, which says whether the instance is serving requests.
    pub state: InstanceState,
    /// Whether the instance is the master of its replicaset, whose writes the other members replicate. False if that
    /// is not known.
    pub is_master: bool,
    /// Whether the instance is known to be a replica. Neither this nor `is_master` is true if the user may not read
    /// `_pico_replicaset` and the replicaset has several instances.
    pub is_replica: bool,
    /// Whether the instance is the raft leader of the cluster.
    pub is_leader: bool,
    /// The version of the server, such as `25.5.7`; empty if unknown.
    pub version: Arc<str>,
    /// Whether calls keep away from the instance although it is online, because others can serve them better.
    pub(crate) is_avoided: bool,
}

/// The state of an instance, as the cluster reports it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum InstanceState {
    /// The instance is serving requests.
    Online,
    /// The instance was stopped, or the cluster has lost contact with it.
    Offline,
    /// The instance was removed from the cluster, and does not return under this uuid.
    Expelled,
    /// A state that this version of the driver does not recognise. No connection is opened to such an instance.
    Other(Arc<str>),
}

impl InstanceState {
    /// Returns the state with this name, as the cluster writes it.
    pub fn from_name(name: &str) -> Self {
        match name {
            "Online" => InstanceState::Online,
            "Offline" => InstanceState::Offline,
            "Expelled" => InstanceState::Expelled,
            other => InstanceState::Other(other.into()),
        }
    }

    /// Returns the name, as the cluster writes it.
    pub fn as_str(&self) -> &str {
        match self {
            InstanceState::Online => "Online",
            InstanceState::Offline => "Offline",
            InstanceState::Expelled => "Expelled",
            InstanceState::Other(name) => name,
        }
    }
}

impl fmt::Display for InstanceState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Instance {
    /// Creates an instance of which only these three properties are known yet.
    pub(crate) fn new(uuid: &str, address: &str, state: InstanceState) -> Self {
        Instance {
            uuid: uuid.into(),
            name: Arc::default(),
            address: address.into(),
            raft_id: 0,
            replicaset: Arc::default(),
            tier: Arc::default(),
            failure_domain: BTreeMap::new(),
            state,
            is_master: false,
            is_replica: false,
            is_leader: false,
            version: Arc::default(),
            is_avoided: false,
        }
    }

    /// Returns `master`, `replica`, or `None` if the role is not known.
    pub fn role(&self) -> Option<&'static str> {
        (self.is_master.then_some("master")).or(self.is_replica.then_some("replica"))
    }

    /// Reports whether the instance is online.
    pub fn is_online(&self) -> bool {
        self.state == InstanceState::Online
    }
}

impl fmt::Display for Instance {
    /// Writes the name, if there is one, and the address.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name.is_empty() {
            return f.write_str(&self.address);
        }
        write!(f, "{} at {}", self.name, self.address)
    }
}

/// The instances of a cluster at one moment, sorted by uuid. It never changes: reading the cluster again
/// creates a new one.
///
/// No two instances have the same uuid. Of several with one address, one stands for it: an online one, then one that is not avoided,
/// then the one that joined last. The others are kept if they are avoided, as behind a load balancer, and not expelled.
#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    instances: Vec<Arc<Instance>>,
    /// The index in `instances` of each replicaset's master, by the replicaset's uuid.
    masters: HashMap<Arc<str>, usize>,
    /// The index in `instances` of each address.
    addresses: HashMap<Arc<str>, usize>,
}

impl PartialEq for Snapshot {
    fn eq(&self, other: &Self) -> bool {
        self.instances == other.instances
    }
}

impl Snapshot {
    /// Creates a snapshot from instances in any order, which may include duplicates.
    pub(crate) fn new(mut instances: Vec<Instance>) -> Self {
        instances.sort_by(|a, b| a.uuid.cmp(&b.uuid).then_with(|| precedence(b, a)));
        instances.dedup_by(|later, kept| later.uuid == kept.uuid);
        let mut best = by_address(&instances);
        if best.len() < instances.len() {
            let mut index = 0;
            instances.retain(|instance| {
                let kept = best.get(&instance.address) == Some(&index);
                index += 1;
                kept || instance.is_avoided && instance.state != InstanceState::Expelled
            });
            best = by_address(&instances);
        }
        let mut masters: HashMap<Arc<str>, usize> = HashMap::new();
        for (index, instance) in instances.iter().enumerate() {
            if instance.is_master && !instance.replicaset.is_empty() {
                masters
                    .entry(Arc::clone(&instance.replicaset))
                    .and_modify(|kept| {
                        if precedence(instance, &instances[*kept]) == Ordering::Greater {
                            *kept = index;
                        }
                    })
                    .or_insert(index);
            }
        }
        Snapshot {
            instances: instances.into_iter().map(Arc::new).collect(),
            masters,
            addresses: best,
        }
    }

    /// Returns all instances, sorted by uuid.
    pub(crate) fn instances(&self) -> &[Arc<Instance>] {
        &self.instances
    }

    /// Returns the instance with this uuid.
    #[cfg(test)]
    pub(crate) fn get(&self, uuid: &str) -> Option<&Arc<Instance>> {
        let index = self
            .instances
            .binary_search_by(|instance| (*instance.uuid).cmp(uuid))
            .ok()?;
        self.instances.get(index)
    }

    /// Returns the master of the replicaset with this uuid, whatever its state.
    pub(crate) fn master(&self, replicaset: &str) -> Option<&Arc<Instance>> {
        self.instances.get(*self.masters.get(replicaset)?)
    }

    /// Returns the raft leader.
    pub(crate) fn leader(&self) -> Option<&Arc<Instance>> {
        self.instances.iter().find(|instance| instance.is_leader)
    }

    /// Returns the instance at `address`, which a user may write differently than the cluster does: a seed
    /// `localhost:4327` is the instance that calls itself `127.0.0.1:4327`, so that it is not pooled twice.
    ///
    /// Only this machine's own names are known to be the same; no name is resolved. A caller with a connection
    /// knows better, since the server there reports its uuid.
    pub(crate) fn at(&self, address: &str) -> Option<&Arc<Instance>> {
        if let Some(index) = self.addresses.get(address) {
            return self.instances.get(*index);
        }
        let wanted = Address::parse(address, None).ok()?;
        let written = wanted.to_string();
        if let Some(index) = self.addresses.get(written.as_str()) {
            return self.instances.get(*index);
        }
        if !wanted.is_loopback() {
            return None;
        }
        let port = written.rsplit_once(':')?.1;
        self.instances.iter().find(|instance| {
            instance
                .address
                .rsplit_once(':')
                .is_some_and(|(_, other)| other == port)
                && Address::parse(&instance.address, None).is_ok_and(|other| other.is_loopback())
        })
    }
}

/// Returns the index of the instance that stands for each address.
fn by_address(instances: &[Instance]) -> HashMap<Arc<str>, usize> {
    let mut best = HashMap::with_capacity(instances.len());
    for (index, instance) in instances.iter().enumerate() {
        let kept = best.entry(Arc::clone(&instance.address)).or_insert(index);
        if precedence(instance, &instances[*kept]) == Ordering::Greater {
            *kept = index;
        }
    }
    best
}

/// Compares two descriptions of one instance or one address. The greater one is used.
fn precedence(a: &Instance, b: &Instance) -> Ordering {
    let rank = |instance: &Instance| match instance.state {
        InstanceState::Online => 2,
        InstanceState::Expelled => 0,
        InstanceState::Offline | InstanceState::Other(_) => 1,
    };
    rank(a)
        .cmp(&rank(b))
        .then_with(|| b.is_avoided.cmp(&a.is_avoided))
        .then_with(|| a.raft_id.cmp(&b.raft_id))
}

/// A change of an instance. Each variant holds the instance as it is now; [`Went`](Change::Went) holds it as it
/// was last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    /// The instance is new.
    Came(Arc<Instance>),
    /// The instance is gone.
    Went(Arc<Instance>),
    /// The instance has another address.
    Moved {
        instance: Arc<Instance>,
        from: Arc<str>,
    },
    /// The instance has another state.
    State {
        instance: Arc<Instance>,
        from: InstanceState,
    },
    /// The instance became the master of its replicaset, or no longer is.
    Role(Arc<Instance>),
    /// The instance became the raft leader, or no longer is.
    Leader(Arc<Instance>),
    /// The instance has another raft id: it left and joined again.
    Rejoined(Arc<Instance>),
    /// The name, replicaset, tier, failure domain or version of the instance has changed.
    Described(Arc<Instance>),
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::Came(instance) => write!(f, "{instance} came, {}", instance.state),
            Change::Went(instance) => write!(f, "{instance} went"),
            Change::Moved { instance, from } => write!(f, "{instance} moved from {from}"),
            Change::State { instance, from } => {
                write!(f, "{instance} was {from} and is {}", instance.state)
            }
            Change::Role(instance) if instance.is_master => {
                write!(f, "{instance} is the master of its replicaset")
            }
            Change::Role(instance) => write!(f, "{instance} is a replica"),
            Change::Leader(instance) if instance.is_leader => {
                write!(f, "{instance} leads the cluster")
            }
            Change::Leader(instance) => write!(f, "{instance} no longer leads the cluster"),
            Change::Rejoined(instance) => write!(f, "{instance} joined again"),
            Change::Described(instance) => write!(f, "the description of {instance} has changed"),
        }
    }
}

impl Change {
    /// Returns the instance that changed.
    pub(crate) fn instance(&self) -> &Arc<Instance> {
        match self {
            Change::Came(instance)
            | Change::Went(instance)
            | Change::Moved { instance, .. }
            | Change::State { instance, .. }
            | Change::Role(instance)
            | Change::Leader(instance)
            | Change::Rejoined(instance)
            | Change::Described(instance) => instance,
        }
    }

    /// Reports whether the cluster vouches for the instance again, so that its earlier failures no longer count.
    ///
    /// That an instance is still reported as online proves nothing: the survivors of a leader that was killed
    /// report it as online for more than ten seconds.
    pub(crate) fn vouches(&self) -> bool {
        match self {
            Change::Came(instance)
            | Change::Moved { instance, .. }
            | Change::State { instance, .. }
            | Change::Rejoined(instance) => instance.is_online(),
            Change::Went(_) | Change::Role(_) | Change::Leader(_) | Change::Described(_) => false,
        }
    }
}

/// Returns the differences between two snapshots, sorted by uuid. One instance may have changed in several ways.
/// Takes time linear in the number of instances.
pub(crate) fn diff(old: &Snapshot, new: &Snapshot) -> Vec<Change> {
    let mut changes = Vec::new();
    let mut before = old.instances().iter().peekable();
    let mut after = new.instances().iter().peekable();
    loop {
        let order = match (before.peek(), after.peek()) {
            (Some(was), Some(is)) => was.uuid.cmp(&is.uuid),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return changes,
        };
        let was = before.next_if(|_| order != Ordering::Greater);
        let is = after.next_if(|_| order != Ordering::Less);
        match (was, is) {
            (Some(was), Some(is)) => compare(was, is, &mut changes),
            (Some(was), None) => changes.push(Change::Went(Arc::clone(was))),
            (None, Some(is)) => changes.push(Change::Came(Arc::clone(is))),
            (None, None) => return changes,
        }
    }
}

fn compare(was: &Instance, is: &Arc<Instance>, changes: &mut Vec<Change>) {
    if was == &**is {
        return;
    }
    if was.raft_id != is.raft_id {
        changes.push(Change::Rejoined(Arc::clone(is)));
    }
    if was.address != is.address {
        changes.push(Change::Moved {
            instance: Arc::clone(is),
            from: Arc::clone(&was.address),
        });
    }
    if was.state != is.state {
        changes.push(Change::State {
            instance: Arc::clone(is),
            from: was.state.clone(),
        });
    }
    if was.is_master != is.is_master {
        changes.push(Change::Role(Arc::clone(is)));
    }
    if was.is_leader != is.is_leader {
        changes.push(Change::Leader(Arc::clone(is)));
    }
    if was.name != is.name
        || was.replicaset != is.replicaset
        || was.tier != is.tier
        || was.failure_domain != is.failure_domain
        || was.version != is.version
    {
        changes.push(Change::Described(Arc::clone(is)));
    }
}

#[cfg(test)]
pub(crate) mod testing {
    use super::*;

    /// Returns instance number `number` of a made-up cluster: online, and a replica of its own replicaset.
    pub(crate) fn instance(number: u64) -> Instance {
        let mut instance = Instance::new(
            &format!("00000000-0000-0000-0000-{number:012}"),
            &format!("10.0.{}.{}:4327", number / 256, number % 256),
            InstanceState::Online,
        );
        instance.name = format!("default_{number}_1").into();
        instance.raft_id = number;
        instance.replicaset = format!("10000000-0000-0000-0000-{number:012}").into();
        instance.tier = "default".into();
        instance.version = "25.5.7".into();
        instance
    }
}

#[cfg(test)]
mod tests;
