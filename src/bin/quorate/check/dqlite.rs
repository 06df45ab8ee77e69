//! Checks of a dqlite cluster. Each node is asked separately what it knows of the others, and for its copy of the
//! database.

use std::fs;
use std::hash::{DefaultHasher, Hasher};
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use quorate::dqlite::store::{NodeInfo, NodeRole};
use quorate::dqlite::{ClusterClient, DatabaseFile, NodeView};
use quorate::{Config, Error, ErrorKind, Pool};
use rusqlite::Connection;

use super::{Report, certificate, check_clock, directory, now, shown};
use crate::common::{ask_all, known_nodes, temporary_directory};
use crate::dump::write_files;

/// The time limit for nodes to agree on a leader, and for a node to catch up.
const SETTLE: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(200);

/// The largest database whose copies are compared, in bytes. A node does nothing else while it sends its copy.
const MAX_COPY: i64 = 16 << 20;

/// The code with which newer nodes refuse the dump of a database that they do not have (`DQLITE_NOTFOUND`).
const NOT_FOUND: i32 = 1002;

/// A node's reply, and how long it took.
struct Node {
    address: String,
    view: Result<(NodeView, Duration), Error>,
}

impl Node {
    fn view(&self) -> Option<&NodeView> {
        self.view.as_ref().ok().map(|(view, _)| view)
    }

    /// Reports whether this node knows the node at `leader` as the leader.
    fn follows(&self, leader: &str) -> bool {
        let named = self.view().and_then(|view| view.leader.as_deref());
        named.is_some_and(|named| is_same(named, leader))
    }

    fn leads(&self) -> bool {
        self.follows(&self.address)
    }

    /// Reports whether the node responds and has a log. One that has none lists no members.
    fn has_log(&self) -> bool {
        self.view().is_some_and(|view| !view.nodes.is_empty())
    }

    /// Reports whether the node is as it should be under this leader. Only voters name the leader, and a spare has no
    /// log.
    fn is_settled(&self, leader: &str, list: &[NodeInfo]) -> bool {
        match member(list, &self.address).map(|member| member.role) {
            Some(NodeRole::Spare) => true,
            Some(NodeRole::StandBy) => self.has_log(),
            _ => self.follows(leader),
        }
    }
}

pub(super) fn check(config: &Config, time_limit: Duration, writes: bool, report: &mut Report) {
    let own_directory = config.directory();
    if own_directory.is_some_and(|path| !directory::check(path, report)) {
        return;
    }
    let client = match ClusterClient::with_config(config.clone()) {
        Ok(client) => client,
        Err(error) if error.kind() == ErrorKind::Node => {
            return report.problem("directory", "directory", error.message(), "");
        }
        Err(error) => {
            let advice = "correct the connection string or the file that it names";
            return report.problem("configuration", "configuration", error.message(), advice);
        }
    };
    let nodes = look(&client, config, time_limit);
    let list = members(&nodes);
    let (answering, needed) = majority(&nodes, &list);
    // A leader that has lost its majority calls itself the leader for a while, but replies to no statement.
    let leader = leader(&nodes).filter(|_| answering >= needed);
    for node in &nodes {
        if let Err(error) = &node.view
            && error.kind() == ErrorKind::Tls
            && certificate::check(config, &[&node.address], time_limit, report)
        {
            continue;
        }
        report_node(node, &list, leader.is_some(), time_limit, report);
    }
    report_majority(&nodes, &list, report);
    if let Some(leader) = leader {
        report_leader(config, &client, leader, &nodes, &list, report);
        if writes {
            report_write(config, &leader.address, report);
        }
    }
    let answering = nodes.iter().filter(|node| node.view.is_ok());
    let answering: Vec<_> = answering.map(|node| &*node.address).collect();
    report_old_versions(&client, &answering, time_limit, report);
    if !answering.is_empty() {
        certificate::check(config, &answering, time_limit, report);
    }
    let is_answering = |address: &str| answering.iter().any(|other| is_same(other, address));
    directory::check_running(is_answering, own_directory, report);
    report_open_ports(config, &answering, report);
}

/// Warns of each node that runs dqlite 1.11. One that does not answer any more has been reported as it was before.
fn report_old_versions(
    client: &ClusterClient,
    answering: &[&str],
    time_limit: Duration,
    report: &mut Report,
) {
    for address in answering {
        if let Ok(true) = client.within(time_limit).runs_dqlite_1_11(address) {
            report.warning(
                "old-dqlite",
                address,
                "it runs dqlite 1.11: a slow statement holds up all clients and replication, and a leader whose disk was \
                 full loses acknowledged writes, unless quorate runs it and so stops it",
                "restart the nodes one by one with the dqlite that comes with the packages of quorate",
            );
        }
    }
}

/// Reports the nodes that have answered over TCP without TLS, and so without knowing who asks.
fn report_open_ports(config: &Config, answering: &[&str], report: &mut Report) {
    let has_tls = config
        .get("sslmode")
        .is_ok_and(|mode| mode.is_some_and(|mode| mode != "disable"));
    let open = answering
        .iter()
        .filter(|address| !has_tls && !address.starts_with('@'));
    let is_local = |address: &&str| resolve(address).iter().all(|one| one.ip().is_loopback());
    let (local, public): (Vec<&str>, Vec<&str>) = open.copied().partition(is_local);
    let text = |who, addresses: Vec<&str>| {
        format!(
            "open without TLS: {who} can read and write all data at {}",
            addresses.join(", ")
        )
    };
    if !local.is_empty() {
        report.ok("ports", text("anybody on this machine", local));
    }
    if !public.is_empty() {
        report.warning(
            "open-port",
            "ports",
            text("anybody in the network", public),
            "make certificates with quorate certificates, and give them to all nodes and clients; a node that needs no \
             port closes it with quorate recover DIR --no-port",
        );
    }
}

/// Writes to a database of the check's own.
fn report_write(config: &Config, leader: &str, report: &mut Report) {
    let write = || {
        let pool = Pool::with_config(config.with_host(leader).with_name("quorate-check"))?;
        pool.exec("CREATE TABLE IF NOT EXISTS checked (at)", ())?;
        pool.exec("REPLACE INTO checked (rowid, at) VALUES (1, ?)", (now(),))
    };
    match write() {
        Ok(_) => report.ok(leader, "accepts writes"),
        Err(error) => report.problem(
            "write",
            leader,
            format!("it is the leader, but cannot write: {}", error.message()),
            "look at the free space of the voters' disks",
        ),
    }
}

/// Returns the node that leads. Of several, it is the one whose cluster has the most members.
fn leader(nodes: &[Node]) -> Option<&Node> {
    let leaders = nodes.iter().rev().filter(|node| node.leads());
    leaders.max_by_key(|node| node.view().map(|view| view.nodes.len()))
}

/// Queries all nodes, repeatedly while they are still electing a leader.
fn look(client: &ClusterClient, config: &Config, time_limit: Duration) -> Vec<Node> {
    let end = Instant::now() + SETTLE;
    loop {
        let mut nodes: Vec<Node> = Vec::new();
        let mut addresses = known_nodes(&client.within(time_limit), config);
        while !addresses.is_empty() {
            nodes.extend(ask_all(addresses, |address| {
                let start = Instant::now();
                let view = client.within(time_limit).view(&address);
                let view = view.map(|view| (view, start.elapsed()));
                Node { address, view }
            }));
            // The nodes that the replies name and that have not been queried yet.
            addresses = members(&nodes)
                .into_iter()
                .map(|member| member.address)
                .filter(|address| !nodes.iter().any(|node| is_same(&node.address, address)))
                .collect();
        }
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
fn members(nodes: &[Node]) -> Vec<NodeInfo> {
    let any = || nodes.iter().find(|node| node.has_log());
    let view = leader(nodes).or_else(any).and_then(Node::view);
    view.map_or_else(Vec::new, |view| view.nodes.clone())
}

fn member<'l>(list: &'l [NodeInfo], address: &str) -> Option<&'l NodeInfo> {
    list.iter().find(|member| is_same(&member.address, address))
}

/// Returns the number of voters that reply and have a log, and the number needed for a majority.
fn majority(nodes: &[Node], list: &[NodeInfo]) -> (usize, usize) {
    let voters = list.iter().filter(|member| member.role == NodeRole::Voter);
    let answers = |member: &&NodeInfo| {
        let mut all = nodes.iter().filter(|node| node.has_log());
        all.any(|node| is_same(&node.address, &member.address))
    };
    let answering = voters.clone().filter(answers).count();
    (answering, voters.count() / 2 + 1)
}

fn report_node(
    node: &Node,
    list: &[NodeInfo],
    has_leader: bool,
    time_limit: Duration,
    report: &mut Report,
) {
    let address = &node.address;
    let (view, time) = match &node.view {
        Ok((view, time)) => (view, time),
        Err(error) => {
            let is_removable = has_leader && member(list, address).is_some();
            return report_unreachable(address, error, is_removable, time_limit, report);
        }
    };
    let member = member(list, address);
    if !node.has_log() && member.is_none_or(|member| member.role != NodeRole::Spare) {
        let (what, advice) = match member {
            Some(_) => (
                "has no log, and is not the member that the cluster has at this address",
                format!(
                    "see its messages; with a leader, quorate sql URL \".remove {address}\" lets it join"
                ),
            ),
            None => (
                "has not joined a cluster, or is a spare of one that does not respond",
                "see its messages, and check that it can reach the nodes that it was told to join"
                    .into(),
            ),
        };
        return report.problem(
            "not-joined",
            address,
            format!("it is running, but {what}"),
            advice,
        );
    }
    if node.leads() && view.nodes != list && member.is_some() && view.nodes.len() == 1 {
        return report.problem(
            "two-clusters",
            address,
            "it leads a cluster of its own, although another one has a member at this address",
            "stop it; if it has lost its disk, start it in an empty directory with --join",
        );
    }
    let Some(member) = member else {
        let others: Vec<_> = list.iter().map(|member| member.address.as_str()).collect();
        return report.problem(
            "not-a-member",
            address,
            format!("it is running, but is not a member of the cluster; the members are {}", others.join(", ")),
            "restart it at the address that the cluster has for it, or add it: quorate sql URL \".add ID ADDRESS\"",
        );
    };
    if node.leads() {
        return report.ok(address, format!("leader, responds in {}", shown(*time)));
    }
    let leader = match &view.leader {
        Some(leader) => format!(", follows {leader}"),
        None if member.role == NodeRole::Voter => ", knows no leader".into(),
        None => String::new(),
    };
    let (role, time) = (member.role, shown(*time));
    report.ok(address, format!("{role}, responds in {time}{leader}"));
}

fn report_unreachable(
    address: &str,
    error: &Error,
    is_removable: bool,
    time_limit: Duration,
    report: &mut Report,
) {
    match error.kind() {
        ErrorKind::Timeout => report.problem(
            "no-answer",
            address,
            format!("no response within {}", shown(time_limit)),
            "the process hangs, is stopped or runs a long statement, or a firewall drops packets to it",
        ),
        ErrorKind::Tls => report.problem("tls", address, error.message(), ""),
        ErrorKind::Protocol => report.problem(
            "protocol",
            address,
            format!("the server there is not a dqlite node: {}", error.message()),
            "correct the port, or set sslmode=require if the nodes use TLS",
        ),
        _ => report.problem(
            "unreachable",
            address,
            format!("cannot connect: {}", error.message()),
            // Only a leader can remove a node.
            match is_removable {
                true => format!("start the node, or remove it if it is gone for good: quorate sql URL \".remove {address}\""),
                false => "start the node".into(),
            },
        ),
    }
}

fn report_majority(nodes: &[Node], list: &[NodeInfo], report: &mut Report) {
    let voters = list
        .iter()
        .filter(|member| member.role == NodeRole::Voter)
        .count();
    let (answering, needed) = majority(nodes, list);
    if list.is_empty() && nodes.iter().any(|node| node.view.is_ok()) {
        return report.problem(
            "no-quorum",
            "cluster",
            "no node that responds knows the members of the cluster",
            "add the address of a voter or a stand-by to the connection string: HOST:PORT,HOST:PORT",
        );
    }
    if list.is_empty() {
        // Only a node that responds names the others, and these may be well.
        return report.problem(
            "no-quorum",
            "cluster",
            "no node in the connection string responds, and the other nodes are not known",
            "start these nodes, or add the address of another one to the connection string: HOST:PORT,HOST:PORT",
        );
    }
    if answering < needed {
        return report.problem(
            "no-quorum",
            "cluster",
            format!(
                "{answering} of {voters} voters respond, but {needed} are needed to run statements"
            ),
            "start the voters that do not respond; no data is lost. If they are gone for good, see quorate recover --help",
        );
    }
    let Some(leader) = leader(nodes) else {
        let mut advice =
            "check that the nodes can reach each other at the addresses that .cluster lists"
                .to_owned();
        if answering == voters {
            // After very large transactions, nodes of 1.11.1 may elect no leader although nothing separates them.
            advice += "; if they can, restart one of them";
        }
        return report.problem(
            "no-leader",
            "cluster",
            format!("the voters did not elect a leader within {}", shown(SETTLE)),
            advice,
        );
    };
    for node in nodes.iter().filter(|node| node.has_log()) {
        if member(list, &node.address).is_some() && !node.is_settled(&leader.address, list) {
            report.problem(
                "cut-off",
                &node.address,
                format!("it does not know the leader, {}", leader.address),
                "check that the two nodes can reach each other",
            );
        }
    }
    match voters {
        2 => report.warning(
            "two-voters",
            "cluster",
            "it has only two voters, and stops if either fails",
            "add a third node: quorate node --id 3 … --join ADDRESS",
        ),
        1 if list.iter().any(|member| member.role == NodeRole::StandBy) => {
            report.ok(
                "cluster",
                "one voter, so it stops if that fails; a stand-by has a copy",
            );
        }
        1 => report.ok("cluster", "one voter, so its data is not replicated"),
        _ => report.ok("cluster", format!("{answering} of {voters} voters respond")),
    }
}

/// Reports what only the leader can tell, because it alone runs statements.
fn report_leader(
    config: &Config,
    client: &ClusterClient,
    leader: &Node,
    nodes: &[Node],
    list: &[NodeInfo],
    report: &mut Report,
) {
    const FACTS: &str = "SELECT sqlite_version(), (julianday('now') - 2440587.5) * 86400.0, \
         (SELECT page_count FROM pragma_page_count) * (SELECT page_size FROM pragma_page_size), \
         (SELECT schema_version FROM pragma_schema_version)";
    let start = now();
    let facts = Pool::with_config(config.with_host(&leader.address)).and_then(|pool| {
        Ok((
            pool.query_row::<(String, f64, i64, i64)>(FACTS, ())?,
            now(),
            pool,
        ))
    });
    let ((version, time, size, schema), end, pool) = match facts {
        Ok(facts) => facts,
        Err(error) => {
            let advice = "see the node's log";
            let text = format!(
                "it is the leader, but cannot run statements: {}",
                error.message()
            );
            return report.problem("statement", &leader.address, text, advice);
        }
    };
    let name = config.name();
    // The other nodes have no copy until the first table is created.
    let is_new = schema == 0;
    let state = match is_new {
        true => "is new and has no tables".to_owned(),
        false => format!("has {size} bytes"),
    };
    // Only the nodes of this library have the function.
    let dqlite = pool.query_row::<String>("SELECT dqlite_version()", ());
    let dqlite = dqlite.unwrap_or_else(|_| "of a version that it does not tell".into());
    drop(pool);
    report.ok(
        &leader.address,
        format!("dqlite {dqlite}, SQLite {version}; the database {name} {state}"),
    );
    check_clock(&leader.address, time - (start + end) / 2.0, report);
    if is_new && config.directory().is_some() {
        let text = format!("the directory has no database {name}, or an empty one");
        report.warning("no-database", &leader.address, text, "check its name");
    }
    if is_new {
        return;
    }
    if size > MAX_COPY {
        return report.ok(
            "copies",
            "not compared, because the database is larger than 16 MiB",
        );
    }
    let others = nodes.iter().filter(|node| node.has_log() && !node.leads());
    for node in others {
        // A spare has no data.
        if member(list, &node.address).is_some_and(|member| member.role == NodeRole::Spare) {
            continue;
        }
        match is_behind(client, name, &leader.address, &node.address) {
            Ok(false) => {}
            Ok(true) => report.problem(
                "behind",
                &node.address,
                format!("its copy of the database {name} is older than the leader's and does not catch up"),
                "check that it is a member and can reach the leader; a restart makes it catch up",
            ),
            Err(text) => report.warning(
                "not-compared",
                &node.address,
                format!("its copy of the database {name} cannot be read: {text}"),
                "",
            ),
        }
    }
}

/// Reports whether a node's copy of the database differs from the leader's and does not catch up. While others write,
/// the two copies may never be equal, so a node whose copy changes also counts as catching up.
fn is_behind(client: &ClusterClient, name: &str, leader: &str, node: &str) -> Result<bool, String> {
    let directory = temporary_directory("check").map_err(|error| error.to_string())?;
    let copy_directory = CopyDirectory { directory };
    let digest = |address: &str| match client.dump_from(address, name) {
        Ok(files) => copy_directory.digest(&files).map(Some),
        Err(error) if error.code() == Some(NOT_FOUND) => Ok(None),
        Err(error) => Err(error.to_string()),
    };
    let end = Instant::now() + SETTLE;
    let first = digest(node)?;
    let mut last = first;
    loop {
        if last == digest(leader)? || last != first {
            return Ok(false);
        }
        if Instant::now() > end {
            return Ok(true);
        }
        thread::sleep(PAUSE);
        last = digest(node)?;
    }
}

/// Reports whether two addresses resolve to the same place. The connection string may have host names where the
/// cluster has IP addresses.
fn is_same(one: &str, other: &str) -> bool {
    one == other || {
        let others = resolve(other);
        resolve(one).iter().any(|address| others.contains(address))
    }
}

fn resolve(address: &str) -> Vec<SocketAddr> {
    let resolved = address.to_socket_addrs();
    resolved.map(Iterator::collect).unwrap_or_default()
}

/// A directory for the copies that no other user can read. It is removed on drop.
struct CopyDirectory {
    directory: PathBuf,
}

impl CopyDirectory {
    /// Returns a hash that is equal for copies with equal content, however much of it is still in the log.
    fn digest(&self, files: &[DatabaseFile]) -> Result<u64, String> {
        let path = self.directory.join("database");
        write_files(files, &path).map_err(|error| error.to_string())?;
        // SQLite moves the log into the database file.
        let moved = Connection::open(&path).and_then(|connection| {
            connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", (), |_| Ok(()))
        });
        moved.map_err(|error| error.to_string())?;
        let data = fs::read(&path).map_err(|error| error.to_string())?;
        let mut hasher = DefaultHasher::new();
        hasher.write(&data);
        Ok(hasher.finish())
    }
}

impl Drop for CopyDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}
