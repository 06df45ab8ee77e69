//! `quorate node`: runs one dqlite node as a process: an app, which manages itself, or with `--id` a plain node.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use lexopt::prelude::*;
use quorate::dqlite::ClusterClient;
use quorate::dqlite::app::{App, AppBuilder};
use quorate::dqlite::node::{Node, NodeBuilder, library_version};
use quorate::dqlite::store::NodeRole;
use quorate::{Config, Deadline, Error, ErrorKind, LogLevel, Outcome, TlsConfig, TlsMode};
use rustix::process::{Signal, getppid, set_parent_process_death_signal};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use crate::common::{Stop, missing, say, shown, tell, unexpected, value};

const HELP: &str = "\
Usage: quorate node --address HOST:PORT --dir DIR [options]

Runs a dqlite node. On SIGTERM or SIGINT, stops it and exits with status 0. Once
the node accepts connections and has joined the cluster, it prints one line to
standard output:
  ready id=N address=HOST:PORT version=MAJOR.MINOR.RELEASE

To run a cluster of three on one machine, start each node in its own terminal:
  quorate node --address 127.0.0.1:9001 --dir data1
  quorate node --address 127.0.0.1:9002 --dir data2 --join 127.0.0.1:9001
  quorate node --address 127.0.0.1:9003 --dir data3 --join 127.0.0.1:9001

Options:
  --address HOST:PORT         address at which clients and other nodes reach it
  --dir DIR                   data directory, created if missing
  --join HOST:PORT[,...]      nodes of the cluster to join
  --voters N                  number of voters in the cluster (default 3); must
                              be the same for all its nodes
  --standbys N                number of stand-bys in the cluster (default 3);
                              must be the same for all its nodes
  --roles-interval MS         how often the leader checks whether roles must
                              change, in milliseconds (default 30000)
  --cert FILE, --key FILE     use TLS with this certificate and key; both are
                              reloaded when they change
  --ca FILE                   CA certificates for verifying nodes and clients
  --id N                      run a plain node with this id; 1 starts a new
                              cluster. A plain node joins as a voter, does not
                              adjust its role, and hands nothing over when it
                              stops
  --bind ADDRESS              listen at HOST:PORT or @NAME instead of --address
  --moved                     accept an address other than the one recorded in
                              --dir, because the node has moved
  --stop-timeout MS           time limit for a stop, in milliseconds (default
                              10000); the process then exits anyway, and
                              acknowledged writes are on disk
  --failure-domain N          failure domain that the node reports
  --network-latency MS        average one-way latency between nodes, in
                              milliseconds (default 200); a dead leader is
                              replaced after about 15 to 30 times this
  --snapshot-threshold N      log entries between two snapshots (default 1024)
  --snapshot-trailing N       log entries kept after a snapshot (default 8192)
  --block-size BYTES          size of a log block (libdqlite 1.15+)
  --role-management           let the leader change roles (libdqlite 1.15+)
  --target-voters N           voters the leader aims for (libdqlite 1.15+)
  --target-standbys N         stand-bys the leader aims for (libdqlite 1.15+)
  --auto-recovery true|false  allow removal of damaged files (libdqlite 1.16+)
  --busy-timeout MS           how long a write waits for another one, in
                              milliseconds (libdqlite 1.18.2+)
  --library FILE              libdqlite to use instead of the installed one
  --die-with-parent           kill the node when its parent process ends
";

/// The time limit for the cluster to take over an app's duties.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The time limit for one attempt to join: to find the leader, or for a new voter to catch up.
const ATTEMPT: Duration = Duration::from_secs(10);

/// The pause after an attempt that failed for a transient reason, and after any other.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));

/// An event that a running node waits for.
enum Event {
    Signal,
    Joined(quorate::Result<()>),
}

pub(crate) fn run(words: Vec<OsString>) -> Result<(), Stop> {
    let (work, die_with_parent) = parse(words)?;
    let parent = getppid();
    if die_with_parent {
        set_parent_process_death_signal(Some(Signal::KILL))
            .map_err(io::Error::from)
            .map_err(Stop::cannot(ErrorKind::Node, "tie the node to its parent"))?;
        // The signal is sent only if the parent ends after the call above.
        if getppid() != parent {
            return Err(Stop::Usage(
                "--die-with-parent: the parent process has already ended".into(),
            ));
        }
    }
    // Registered before the node starts: a signal that arrives meanwhile is handled after the start.
    let mut signals = Signals::new([SIGTERM, SIGINT])
        .map_err(Stop::cannot(ErrorKind::Node, "wait for signals"))?;

    let (sender, events) = mpsc::channel();
    let joined = sender.clone();
    thread::spawn(move || {
        signals.forever().next();
        let _ = sender.send(Event::Signal);
    });
    // The receiver is gone once a signal has arrived.
    let join = move |join: Box<dyn FnOnce() -> quorate::Result<()> + Send>| {
        thread::spawn(move || joined.send(Event::Joined(join())));
    };
    let stopped = match work {
        Work::App(builder) => {
            let app = Arc::new(builder.log(log).start()?);
            let joining = Arc::clone(&app);
            join(Box::new(move || joining.ready(Deadline::NONE)));
            wait(events, app.id(), app.address())?;
            if let Err(error) = app.handover(HANDOVER_TIMEOUT) {
                tell(&format!(
                    "quorate: the node stops without a handover: {error}"
                ));
            }
            app.close()
        }
        Work::Node(builder, cluster) => {
            let node = builder.start()?;
            let (id, address) = (node.id(), node.address().to_owned());
            match cluster {
                None => announce(id, &address)?,
                Some(cluster) => join(Box::new(move || make_voter(&cluster, id, &address))),
            }
            wait(events, node.id(), node.address())?;
            node.stop()
        }
    };
    match stopped {
        Err(error) if error.kind() == ErrorKind::Timeout => {
            tell(&format!("quorate: {error}"));
            // Exits at once: libdqlite's thread still runs, and must not see the process torn down.
            signal_hook::low_level::exit(0)
        }
        stopped => Ok(stopped?),
    }
}

fn log(level: LogLevel, message: &str) {
    if level < LogLevel::Debug {
        tell(&format!("quorate: {}: {message}", level.as_str()));
    }
}

/// Waits for a signal, and announces the node once it has joined its cluster.
fn wait(events: Receiver<Event>, id: u64, address: &str) -> Result<(), Stop> {
    for event in events {
        match event {
            Event::Signal => break,
            Event::Joined(result) => {
                result?;
                announce(id, address)?;
            }
        }
    }
    Ok(())
}

fn announce(id: u64, address: &str) -> Result<(), Stop> {
    let (major, minor, release) = library_version()?;
    say(&format!(
        "ready id={id} address={address} version={major}.{minor}.{release}"
    ))
}

/// Asks the leader of `cluster` to add the node and make it a voter, unless it is already a member.
/// Retries without a time limit, and reports on standard error what it waits for, except for short
/// interruptions.
///
/// # Errors
///
/// [`ErrorKind::Config`]: another node has the id or the address.
fn make_voter(cluster: &ClusterClient, id: u64, address: &str) -> quorate::Result<()> {
    loop {
        match advance(&cluster.within(ATTEMPT), id, address) {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) if error.kind() == ErrorKind::Config => return Err(error),
            // The next list of nodes shows whether a change with an unknown outcome was made.
            Err(error) if error.outcome() == Outcome::Unknown || error.is_retryable() => {
                if error.kind() == ErrorKind::NoLeader {
                    tell(&format!("quorate: node {id} is waiting to join: {error}"));
                }
                thread::sleep(PAUSES.0);
            }
            Err(error) => {
                tell(&format!("quorate: node {id} is waiting to join: {error}"));
                thread::sleep(PAUSES.1);
            }
        }
    }
}

/// Adds the node or makes it a voter, whichever is next. Returns true if neither is needed.
fn advance(cluster: &ClusterClient, id: u64, address: &str) -> quorate::Result<bool> {
    let mut members = cluster.nodes()?.into_iter();
    match members.find(|member| member.id == id || member.address == address) {
        None => cluster.add(id, address)?,
        Some(member) if member.id != id || member.address != address => {
            return Err(Error::new(
                ErrorKind::Config,
                format!(
                    "cannot join as node {id} at {address}: the cluster has node {} at {}",
                    member.id, member.address
                ),
            ));
        }
        // An attempt that ended between the two changes leaves a spare.
        Some(member) if member.role == NodeRole::Spare => cluster.assign(id, NodeRole::Voter)?,
        Some(_) => return Ok(true),
    }
    Ok(false)
}

/// The kind of node to run.
enum Work {
    App(Box<AppBuilder>),
    /// A plain node, and the cluster that it joins.
    Node(Box<NodeBuilder>, Option<ClusterClient>),
}

/// An option that is applied once the builder exists.
type Setting<B> = Box<dyn FnOnce(B) -> B>;

/// Parses the options. Returns the node to run, and whether it is to end with the parent process.
fn parse(words: Vec<OsString>) -> Result<(Work, bool), Stop> {
    let mut parser = lexopt::Parser::from_args(words);
    let (mut id, mut address, mut directory) = (None, None::<String>, None::<PathBuf>);
    let (mut threshold, mut trailing) = (None, None);
    let mut cluster = None::<String>;
    let mut tls = TlsConfig::new(TlsMode::Disable);
    let mut die_with_parent = false;
    let mut set: Vec<Setting<NodeBuilder>> = Vec::new();
    // The options that only an app has, with their names.
    let mut of_app: Vec<(&str, Setting<AppBuilder>)> = Vec::new();
    let mut has_moved = false;
    while let Some(argument) = parser.next()? {
        match argument {
            Long("id") => id = Some(value::<u64>(&mut parser, "--id")?),
            Long("address") => address = Some(value(&mut parser, "--address")?),
            Long("dir") => {
                directory = Some(parser.value()?.into());
            }
            Long("join") => cluster = Some(value(&mut parser, "--join")?),
            Long("voters") => {
                let voters = value(&mut parser, "--voters")?;
                of_app.push(("--voters", Box::new(move |app| app.voters(voters))));
            }
            Long("standbys") => {
                let standbys = value(&mut parser, "--standbys")?;
                of_app.push(("--standbys", Box::new(move |app| app.standbys(standbys))));
            }
            Long("roles-interval") => {
                let interval = Duration::from_millis(value(&mut parser, "--roles-interval")?);
                let set = move |app: AppBuilder| app.roles_interval(interval);
                of_app.push(("--roles-interval", Box::new(set)));
            }
            Long("cert") => {
                tls.set_mode(TlsMode::VerifyCa);
                tls.client_cert_file(parser.value()?);
            }
            Long("key") => {
                tls.client_key_file(parser.value()?);
            }
            Long("ca") => {
                tls.ca_file(parser.value()?);
            }
            Long("bind") => {
                let bind: String = value(&mut parser, "--bind")?;
                set.push(Box::new(move |node| node.bind_address(&bind)));
            }
            Long("moved") => has_moved = true,
            Long("stop-timeout") => {
                let timeout = Duration::from_millis(value(&mut parser, "--stop-timeout")?);
                set.push(Box::new(move |node| node.stop_timeout(timeout)));
            }
            Long("failure-domain") => {
                let domain = value(&mut parser, "--failure-domain")?;
                set.push(Box::new(move |node| node.failure_domain(domain)));
            }
            Long("network-latency") => {
                let latency = Duration::from_millis(value(&mut parser, "--network-latency")?);
                set.push(Box::new(move |node| node.network_latency(latency)));
            }
            Long("snapshot-threshold") => {
                threshold = Some(value(&mut parser, "--snapshot-threshold")?);
            }
            Long("snapshot-trailing") => {
                trailing = Some(value(&mut parser, "--snapshot-trailing")?);
            }
            Long("block-size") => {
                let size = value(&mut parser, "--block-size")?;
                set.push(Box::new(move |node| node.block_size(size)));
            }
            Long("role-management") => {
                set.push(Box::new(|node| node.role_management(true)));
            }
            Long("target-voters") => {
                let voters = value(&mut parser, "--target-voters")?;
                set.push(Box::new(move |node| node.target_voters(voters)));
            }
            Long("target-standbys") => {
                let standbys = value(&mut parser, "--target-standbys")?;
                set.push(Box::new(move |node| node.target_standbys(standbys)));
            }
            Long("auto-recovery") => {
                let enabled = value(&mut parser, "--auto-recovery")?;
                set.push(Box::new(move |node| node.auto_recovery(enabled)));
            }
            Long("busy-timeout") => {
                let timeout = Duration::from_millis(value(&mut parser, "--busy-timeout")?);
                set.push(Box::new(move |node| node.busy_timeout(timeout)));
            }
            Long("library") => {
                let path = PathBuf::from(parser.value()?);
                set.push(Box::new(move |node| node.library(path)));
            }
            Long("die-with-parent") => die_with_parent = true,
            Long("help") | Short('h') => return Err(Stop::Text(HELP.into())),
            other => return Err(unexpected(&other, HELP)),
        }
    }
    let address = address.ok_or_else(|| missing("--address"))?;
    let directory = directory.ok_or_else(|| missing("--dir"))?;
    if threshold.is_some() || trailing.is_some() {
        let (threshold, trailing) = (threshold.unwrap_or(1024), trailing.unwrap_or(8192));
        set.push(Box::new(move |node| {
            node.snapshot_params(threshold, trailing)
        }));
    }
    let client = cluster
        .as_deref()
        .map(|nodes| client(nodes, &tls))
        .transpose()?;
    let change = |node: NodeBuilder| set.into_iter().fold(node.tls(tls), |node, set| set(node));
    let work = match id {
        Some(id) => {
            if let Some((option, _)) = of_app.first() {
                return Err(Stop::Usage(format!(
                    "{option} cannot be used with --id: such a node does not manage roles"
                )));
            }
            let builder = Node::builder(id, &address, directory).moved(has_moved);
            Work::Node(Box::new(change(builder)), client)
        }
        None if has_moved => {
            return Err(Stop::Usage(
                "--moved requires --id; without --id, the only node of a cluster can move without this option"
                    .into(),
            ));
        }
        None => {
            let cluster = cluster.iter().flat_map(|nodes| nodes.split(','));
            let builder = App::builder(directory)
                .address(&address)
                .cluster(cluster)
                .node(change);
            let set = of_app.into_iter();
            Work::App(Box::new(set.fold(builder, |app, (_, set)| set(app))))
        }
    };
    Ok((work, die_with_parent))
}

/// Returns a client for the cluster of these nodes.
fn client(nodes: &str, tls: &TlsConfig) -> Result<ClusterClient, Stop> {
    // A connection string must name a database, which changes of the cluster do not use.
    let client = Config::parse(&format!("dqlite://{nodes}/cluster")).and_then(|mut config| {
        config.set_tls(tls.clone());
        ClusterClient::with_config(config)
    });
    client.map_err(|error| {
        let nodes = shown(nodes.as_ref());
        Stop::Usage(format!("bad value {nodes} for --join: {error}"))
    })
}
