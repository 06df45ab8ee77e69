//! A stand-in for a Picodata cluster: instances that speak the PostgreSQL protocol the way Picodata does,
//! share their data, and do what a test tells them.
//!
//! The crate `pgwire` encodes and decodes the messages. Its server is not used: it ends the login with
//! BackendKeyData, its row descriptions have the type modifier 0, and it flushes every response separately.
//! Picodata does the same: it takes the messages from `pgwire` and has its own loop.
//!
//! One thread serves a whole cluster, so that a test which counts threads counts only one more, however
//! many connections there are. Dropping the cluster ends the thread and closes all sockets.

pub mod auth;
mod blocks;
mod buckets;
pub mod catalog;
mod doubles;
mod engine;
mod error;
mod grammar;
mod indexes;
mod infer;
mod lag;
mod lexer;
mod notices;
mod partition;
mod plan;
mod script;
mod server;
mod session;
mod sql;
mod tables;
mod tls;
mod types;
mod world;

use std::collections::HashMap;

pub use auth::Method;
pub use catalog::{Instance, Replicaset, State, Tier};
pub use script::Addresses;
pub use world::{Counters, Fault, Release};

/// How 26.2 refuses a write while a master is replaced: recordings/26.2.1-rc2/switch.txt.
pub const SWITCHOVER: &str = "sbroad: box error: ProcLua: {\"code\":32,\"message\":\"Error on replicaset 7f45: retry is required: DML was \
                          sent to the replica during master switchover\"}";

use auth::{User, Users};
use catalog::Catalog;
use engine::Engine;
use server::Server;
use tls::Certificates;
use world::World;

/// The user that every cluster has. It authenticates with MD5 and may not read `_pico_tier`.
pub const USER: &str = "tester";
pub const PASSWORD: &str = "T0psecret";

/// The user that may read everything.
pub const ADMIN: &str = "admin";

/// The user that may only log in, until it is granted more.
pub const FEW: &str = "few";

const FIRST_INDEX: u64 = 100;

pub struct PicodataCluster {
    server: Server,
    ca_pem: Option<String>,
}

/// The options to start a cluster with.
pub struct Builder {
    instances: usize,
    replication_factor: usize,
    tiers: Vec<Tier>,
    release: Release,
    tls: bool,
}

impl Builder {
    /// Sets the number of instances to start with.
    pub fn instances(mut self, count: usize) -> Builder {
        self.instances = count;
        self
    }

    /// Sets how many instances of the tier "default" form a replicaset.
    pub fn replication_factor(mut self, factor: usize) -> Builder {
        self.replication_factor = factor;
        self
    }

    /// Adds another tier, for [`PicodataCluster::join_tier`].
    pub fn tier(mut self, name: &str, replication_factor: usize, bucket_count: u64) -> Builder {
        self.tiers.push(Tier {
            name: name.to_owned(),
            replication_factor,
            can_vote: false,
            bucket_count,
        });
        self
    }

    pub fn release(mut self, release: Release) -> Builder {
        self.release = release;
        self
    }

    /// Makes every instance require TLS, with a certificate for its address and for `localhost`.
    pub fn tls(mut self) -> Builder {
        self.tls = true;
        self
    }

    pub fn start(self) -> PicodataCluster {
        let certificates = self.tls.then(Certificates::new);
        let ca_pem = certificates
            .as_ref()
            .map(|certificates| certificates.ca_pem.clone());
        let mut tiers = self.tiers;
        tiers.push(Tier {
            name: "default".to_owned(),
            replication_factor: self.replication_factor,
            can_vote: true,
            bucket_count: 3000,
        });
        let release = self.release;
        let server = Server::start(move || {
            let mut users = Users::default();
            users.put(USER, User::new(PASSWORD, Method::Md5));
            let mut admin = User::new(PASSWORD, Method::Md5);
            admin.privileged = true;
            users.put(ADMIN, admin);
            let mut few = User::new(PASSWORD, Method::Md5);
            few.granted = Some(Vec::new());
            users.put(FEW, few);
            World {
                first_values: doubles::FirstValues::default(),
                engine: Engine::new(release),
                catalog: Catalog {
                    number: fastrand::u32(..),
                    tiers,
                    version: match release {
                        Release::V25 => catalog::VERSION_25,
                        Release::V26 => catalog::VERSION_26,
                        Release::V26_2 => catalog::VERSION_26_2,
                    },
                    ..Catalog::default()
                },
                users,
                release,
                tls: certificates,
                nodes: Vec::new(),
                wildcard: None,
                virtuals: HashMap::new(),
                quorum_lost_at: None,
                raft_index: FIRST_INDEX,
            }
        });
        let cluster = PicodataCluster { server, ca_pem };
        for _ in 0..self.instances {
            cluster.join();
        }
        cluster
    }
}

impl PicodataCluster {
    /// Starts a cluster of `instances` instances, each a replicaset of
    /// its own. Instance 0 is the raft leader.
    pub fn start(instances: usize) -> PicodataCluster {
        PicodataCluster::builder().instances(instances).start()
    }

    pub fn builder() -> Builder {
        Builder {
            instances: 3,
            replication_factor: 1,
            tiers: Vec::new(),
            release: Release::V25,
            tls: false,
        }
    }

    /// Returns the `host:port` of an instance.
    pub fn address(&self, index: usize) -> String {
        self.server
            .call(move |world| world.catalog.instances[index].address.clone())
    }

    /// Returns the addresses of all instances in any state, except forgotten ones.
    pub fn addresses(&self) -> Vec<String> {
        let instances = self
            .instances()
            .into_iter()
            .filter(|instance| !instance.forgotten);
        instances.map(|instance| instance.address).collect()
    }

    /// Returns a connection string for one instance, as the user [`USER`].
    pub fn url(&self, index: usize) -> String {
        format!("postgres://{USER}:{PASSWORD}@{}/any", self.address(index))
    }

    /// Returns the certificate, in PEM, that signed those of the instances.
    pub fn ca_pem(&self) -> &str {
        self.ca_pem.as_ref().expect("the cluster has TLS")
    }

    /// Returns every instance there has been, by index.
    pub fn instances(&self) -> Vec<Instance> {
        self.server.call(|world| world.catalog.instances.clone())
    }

    pub fn instance(&self, index: usize) -> Instance {
        self.server
            .call(move |world| world.catalog.instances[index].clone())
    }

    pub fn replicasets(&self) -> Vec<Replicaset> {
        self.server.call(|world| world.catalog.replicasets.clone())
    }

    /// Returns the index of the raft leader.
    pub fn leader(&self) -> Option<usize> {
        self.server.call(|world| world.catalog.leader)
    }

    /// Makes `pico_instance_health_status` report an issue of an instance. `level` is `degraded` or `broken`.
    pub fn report_issue(&self, index: usize, level: &'static str, issue: &'static str) {
        self.server.call(move |world| {
            let uuid = world.catalog.instances[index].uuid.clone();
            world.engine.facts().issues.insert(uuid, (level, issue));
        });
    }

    /// Makes the masters report that they wait for their replicas.
    pub fn replicate_synchronously(&self) {
        self.server
            .call(|world| world.engine.facts().limbo_owner = 1);
    }

    /// Adds or replaces a user.
    pub fn put_user(&self, name: &str, password: &str, method: Method) {
        let (name, user) = (name.to_owned(), User::new(password, method));
        self.server.call(move |world| world.users.put(&name, user));
    }

    /// Changes a password as ALTER USER does: by an entry of raft's log, which leaves the counts of failed logins.
    pub fn change_password(&self, name: &str, password: &str) {
        let (name, password) = (name.to_owned(), password.to_owned());
        self.server.call(move |world| {
            world.users.get_mut(&name).unwrap().password = password;
            world.raft_index += 1;
        });
    }

    /// Returns the number of a user's failed logins since the last successful one.
    pub fn auth_failures(&self, user: &str) -> u64 {
        let user = user.to_owned();
        self.server
            .call(move |world| world.users.get(&user).map_or(0, |user| user.failures))
    }

    /// Makes one instance refuse every password, or accept the right one again.
    pub fn lock_out(&self, index: usize, on: bool) {
        self.server
            .call(move |world| world.nodes[index].locks_out = on);
    }

    /// Gives an instance a certificate for only this name.
    pub fn certify(&self, index: usize, name: &str) {
        let address: std::net::SocketAddr = self.address(index).parse().unwrap();
        let names = vec![name.to_owned()];
        self.server
            .call(move |world| world.tls.as_mut().unwrap().issue(address.ip(), names));
    }

    /// Takes raft's log back to its start and ends all sessions, as a restore from a backup does. The rows stay.
    pub fn restore(&self) {
        self.server.call(|world| {
            world.raft_index = FIRST_INDEX;
            world.nodes.iter_mut().for_each(|node| node.generation += 1);
        });
    }

    /// Sets `pg_statement_max`. Unlike the server, the stand-in counts the statements of each connection.
    pub fn set_statement_max(&self, most: usize) {
        self.server
            .call(move |world| world.engine.facts().statement_max = Some(most));
    }

    /// Sets the `sql_vdbe_opcode_max` that EXPLAIN shows, as ALTER SYSTEM does.
    pub fn set_opcode_max(&self, most: u64) {
        self.server
            .call(move |world| world.engine.facts().opcode_max = Some(most));
    }

    /// Returns how many rows have changed in all tables, those of the cluster too.
    pub fn rows_written(&self) -> u64 {
        self.server.call(|world| world.engine.rows_written())
    }

    pub fn is_blocked(&self, user: &str) -> bool {
        let user = user.to_owned();
        self.server
            .call(move |world| world.users.get(&user).is_some_and(User::is_blocked))
    }

    /// Resets a user's failed logins, as an administrator does.
    pub fn unblock(&self, user: &str) {
        let user = user.to_owned();
        self.server.call(move |world| {
            if let Some(user) = world.users.get_mut(&user) {
                user.failures = 0;
                user.failures_at.clear();
            }
        });
    }

    /// Returns the counters of one instance.
    pub fn counters(&self, index: usize) -> Counters {
        self.server
            .call(move |world| world.nodes[index].counters.clone())
    }

    /// Returns the last statements that one instance has run, oldest first.
    pub fn statements(&self, index: usize) -> Vec<String> {
        self.counters(index).last.into()
    }

    /// Returns the number of open connections to all instances together.
    pub fn connections_open(&self) -> u64 {
        self.server.call(|world| {
            world
                .nodes
                .iter()
                .map(|node| node.counters.connections_open)
                .sum()
        })
    }
}
