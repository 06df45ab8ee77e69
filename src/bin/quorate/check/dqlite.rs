//! Checks of a dqlite cluster: its members, what its leader tells, its settings, its copies, its locks, its times, its ports and its directories.

mod copies;
mod members;
mod nodes;
mod settings;
mod times;
mod writes;

use std::collections::HashMap;
use std::time::{Duration, Instant};

use quorate::dqlite::ClusterClient;
use quorate::dqlite::store::NodeRole;
use quorate::{Config, ErrorKind, Pool};

use super::{Options, Report, certificate, check_clock, directory, now};
use nodes::{Node, is_same, resolve};

pub(super) fn check(config: &Config, options: &Options, report: &mut Report) {
    let (own_directory, time_limit) = (config.directory(), options.timeout);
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
    let local = directory::of_nodes(own_directory);
    let former = |address: &str| {
        let own = local.iter().filter(|one| is_same(&one.address, address));
        own.flat_map(directory::Local::former_members).collect()
    };
    let nodes = nodes::look(&client, config, time_limit, &former);
    if nodes.iter().any(Node::is_unlisted)
        && let Ok(Some(address)) = client.within(time_limit).mapped_leader()
        && let Some(leader) = nodes.iter().find(|node| node.address == address)
    {
        return check_mapped(&client, config, leader, options, report);
    }
    let list = nodes::members(&nodes);
    let (answering, needed) = nodes::majority(&nodes, &list);
    // A leader that has lost its majority calls itself the leader for a while, but replies to no statement.
    let leader = nodes::leader(&nodes).filter(|_| answering >= needed);
    for node in &nodes {
        members::measure_node(node, &list, report);
        if let Err(error) = &node.view
            && error.kind() == ErrorKind::Tls
            && certificate::explains_failure(config, &node.address, time_limit, report)
        {
            continue;
        }
        members::report_node(node, &list, leader, time_limit, report);
    }
    members::report_majority(&nodes, &list, report);
    match leader.filter(|leader| report_leader(config, leader, report)) {
        Some(leader) => {
            let has_copy = |node: &&Node| {
                let role = nodes::member(&list, &node.address).map(|member| member.role);
                let is_rival = node.other_leader(&leader.address, &list).is_some();
                node.has_log() && !node.leads() && !is_rival && role != Some(NodeRole::Spare)
            };
            let others: Vec<_> = nodes
                .iter()
                .filter(has_copy)
                .map(|node| &*node.address)
                .collect();
            copies::check(&client, config, &leader.address, &others, options, report);
            copies::report_room(&client, &leader.address, &list, time_limit, report);
            report_roles(&client, &leader.address, time_limit, report);
            writes::check(&client, config, &leader.address, options, report);
            times::check(config, &leader.address, options, report);
        }
        None => report.skipped(
            "data",
            "it is not checked without a leader that runs statements",
        ),
    }
    let answering = nodes.iter().filter(|node| node.view.is_ok());
    let answering: Vec<_> = answering.map(|node| &*node.address).collect();
    report_old_versions(&client, &answering, time_limit, report);
    settings::check(&client, config, &answering, time_limit, report);
    directory::check_running(&local, &answering, is_same, report);
    match certificate::with_tls(config, &answering, time_limit) {
        Some(config) if !answering.is_empty() => {
            certificate::check(&config, &answering, time_limit, report)
        }
        Some(_) => {}
        None => report_open_ports(&answering, report),
    }
}

/// Checks a leader that is behind a mapped port. The addresses of the members lead nowhere from here, or to another cluster.
fn check_mapped(
    client: &ClusterClient,
    config: &Config,
    leader: &Node,
    options: &Options,
    report: &mut Report,
) {
    let (address, time_limit) = (&*leader.address, options.timeout);
    report.ok(
        address,
        "leader, whose advertised address does not lead to it from here",
    );
    let response = leader.view.as_ref().ok().map(|(_, time)| ("leader", *time));
    report.measure_node(address, response);
    if leader.view().is_some_and(|view| view.nodes.len() > 1) {
        let text = "only the leader is checked; run the check where the nodes' own addresses can be reached";
        report.skipped("members", text);
    }
    if report_leader(config, leader, report) {
        copies::check(client, config, address, &[], options, report);
        copies::report_room(client, address, &[], time_limit, report);
        report_roles(client, address, time_limit, report);
        writes::check(client, config, address, options, report);
        times::check(config, address, options, report);
    }
    report_old_versions(client, &[address], time_limit, report);
    settings::check(client, config, &[address], time_limit, report);
    match certificate::with_tls(config, &[address], time_limit) {
        Some(config) => certificate::check(&config, &[address], time_limit, report),
        None => report_open_ports(&[address], report),
    }
}

/// Reports a node whose role changes back and forth. Roles are watched for as long as they change, up to the time limit.
fn report_roles(client: &ClusterClient, leader: &str, time_limit: Duration, report: &mut Report) {
    /// A node that joins or hands over has fewer.
    const CHANGES: u32 = 4;
    const FIRST_WATCH: Duration = Duration::from_millis(200);
    const PAUSE: Duration = Duration::from_millis(5);
    let (client, began) = (client.only(leader), Instant::now());
    let (mut seen, mut watch) = (HashMap::new(), FIRST_WATCH);
    while began.elapsed() < watch {
        let nodes = match client.within(time_limit).view(leader) {
            Ok(view) => view.nodes,
            Err(error) => {
                return report.skipped(
                    "roles",
                    format!("they cannot be monitored: {}", error.message()),
                );
            }
        };
        for node in nodes {
            let (role, changes) = seen.entry(node.id).or_insert((node.role, 0));
            if *role != node.role {
                (*role, *changes, watch) = (node.role, *changes + 1, time_limit);
            }
            if *changes == CHANGES {
                let advice = "give all nodes the same version and the same numbers of voters and stand-bys, and stop other \
                              programs that assign roles";
                return report.problem(
                    "unstable-roles",
                    &node.address,
                    "its role keeps changing",
                    advice,
                );
            }
        }
        std::thread::sleep(PAUSE);
    }
}

/// Warns of each node that runs dqlite 1.11.
fn report_old_versions(
    client: &ClusterClient,
    answering: &[&str],
    time_limit: Duration,
    report: &mut Report,
) {
    for address in answering {
        match client.within(time_limit).runs_dqlite_1_11(address) {
            Ok(false) => {}
            Err(error) => {
                report.skipped(address, format!("its version cannot be read: {}", error.message()));
            }
            Ok(true) => report.warning(
                "old-dqlite",
                address,
                "it runs dqlite 1.11: a slow statement blocks all clients and replication, and a leader whose disk was \
                 full loses acknowledged writes, unless it is run by quorate, which stops it in that case",
                "restart the nodes one by one with the dqlite from quorate's packages",
            ),
        }
    }
}

/// Reports the nodes that have answered over TCP without TLS, and so without knowing who asks.
fn report_open_ports(answering: &[&str], report: &mut Report) {
    let open = answering.iter().filter(|address| !address.starts_with('@'));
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
            text("anybody on the network", public),
            "generate certificates with quorate certificates, and give them to all nodes and clients; if a node needs no \
             port, close it with quorate recover DIR --no-port",
        );
    }
}

/// Reports what only the leader can tell, because it alone runs statements. Returns false if it runs none.
fn report_leader(config: &Config, leader: &Node, report: &mut Report) -> bool {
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
            report.problem("statement", &leader.address, text, advice);
            return false;
        }
    };
    let name = config.name();
    let is_new = schema == 0;
    let state = match is_new {
        true => "is new and has no tables".to_owned(),
        false => format!("has {size} bytes"),
    };
    // Only the nodes of this library have the function.
    let dqlite = pool.query_row::<String>("SELECT dqlite_version()", ());
    let dqlite = dqlite.unwrap_or_else(|_| "(version unknown)".into());
    drop(pool);
    report.ok(
        &leader.address,
        format!("dqlite {dqlite}, SQLite {version}; the database {name} {state}"),
    );
    check_clock(&leader.address, time - (start + end) / 2.0, report);
    if is_new && config.directory().is_some() {
        let text = format!("the directory has no database {name}, or it is empty");
        report.warning("no-database", &leader.address, text, "check its name");
    }
    true
}
