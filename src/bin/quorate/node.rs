//! `quorate node`: runs one dqlite node as a process: an app, which manages itself, or with `--id` a plain node.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, SystemTime};

use chrono::{DateTime, Utc};
use clap::{Args, ValueHint};
use quorate::dqlite::ClusterClient;
use quorate::dqlite::app::{App, AppBuilder};
use quorate::dqlite::node::{
    Node, NodeBuilder, library_version, report_crashes, sqlite_version, use_limits,
};
use quorate::dqlite::store::NodeRole;
use quorate::{Config, Error, ErrorKind, LogLevel, Outcome, TlsConfig, TlsMode};
use rustix::process::getppid;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use crate::arguments::bad_value;
use crate::common::{Stop, say, tell};

const DESCRIPTION: &str = "\
Runs a dqlite node. On SIGTERM or SIGINT, stops it and exits with status 0. Once
the node accepts connections and has joined the cluster, it prints one line to
standard output:
  ready id=N address=HOST:PORT sqlite=VERSION version=VERSION
The field version is the version of dqlite.

To run a cluster of three on one machine, start each node in its own terminal:
  quorate node --address 127.0.0.1:9001 --dir data1
  quorate node --address 127.0.0.1:9002 --dir data2 --join 127.0.0.1:9001
  quorate node --address 127.0.0.1:9003 --dir data3 --join 127.0.0.1:9001

Or start the three in any order, each with the list of all in place of --join:
  ALL=127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003
  quorate node --address 127.0.0.1:9001 --dir data1 --initial-cluster $ALL";

/// Run a dqlite node until SIGTERM or SIGINT
#[derive(Args)]
#[command(override_usage = "quorate node --address HOST:PORT --dir DIR [OPTIONS]", before_help = DESCRIPTION)]
pub(crate) struct Options {
    /// Address at which clients and other nodes reach this node
    #[arg(long, value_name = "HOST:PORT")]
    address: String,
    /// Data directory, created if missing
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    dir: OsString,
    /// Addresses of existing nodes of the cluster to join
    #[arg(long, value_name = "HOST:PORT,...")]
    join: Option<String>,
    /// Addresses of all nodes that start a new cluster together; the same for each of them. If the cluster exists, the
    /// node joins it
    #[arg(long, value_name = "HOST:PORT,...")]
    initial_cluster: Option<String>,
    /// Number of voters in the cluster (default 3); must be the same for all its nodes
    #[arg(long, value_name = "N")]
    voters: Option<usize>,
    /// Number of stand-bys in the cluster (default 3); must be the same for all its nodes
    #[arg(long, value_name = "N")]
    standbys: Option<usize>,
    /// How often the leader checks whether roles must change, in milliseconds (default 30000)
    #[arg(long, value_name = "MS")]
    roles_interval: Option<u64>,
    /// Use TLS with this certificate, which is reloaded when it changes
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    cert: Option<OsString>,
    /// Private key of the certificate; reloaded when it changes
    #[arg(long, requires = "cert", value_name = "FILE", value_hint = ValueHint::FilePath)]
    key: Option<OsString>,
    /// CA certificates for verifying nodes and clients
    #[arg(long, requires = "cert", value_name = "FILE", value_hint = ValueHint::FilePath)]
    ca: Option<OsString>,
    /// Open a port that is not on loopback without TLS: anybody who reaches it can read and write all data. --dir records
    /// this for the address
    #[arg(long, conflicts_with_all = ["cert", "key", "ca"])]
    no_tls: bool,
    /// Run a plain node with this id; 1 starts a new cluster. A plain node joins as a voter, does not adjust its role,
    /// and does not hand over its role or the leadership when it stops
    #[arg(long, value_name = "N")]
    id: Option<u64>,
    /// Listen at HOST:PORT or @NAME instead of --address
    #[arg(long, value_name = "ADDRESS")]
    bind: Option<String>,
    /// Serve /livez, /readyz and Prometheus's /metrics over HTTP at this address, without TLS
    #[arg(long, value_name = "HOST:PORT")]
    monitor: Option<String>,
    /// Refuse writes that would make all databases larger than SIZE, such as 2GiB; auto, the default, derives it from
    /// the disk or the memory of the voters
    #[arg(long, value_name = "SIZE")]
    quota: Option<String>,
    /// Keep the databases on disk (the default), where they may be larger than the memory, or in memory. --dir is
    /// converted, and remembers the choice
    #[arg(long, value_name = "MODE", value_parser = ["memory", "disk"], ignore_case = true)]
    storage: Option<String>,
    /// Give each connection this loadable extension of SQLite; may be repeated, and must be the same for all nodes. By
    /// default those of QUORATE_EXTENSIONS
    #[arg(long = "extension", value_name = "FILE", value_hint = ValueHint::FilePath)]
    extensions: Vec<OsString>,
    /// Accept an address other than the one recorded in --dir, because the node has moved
    #[arg(long)]
    moved: bool,
    /// Shutdown timeout, in milliseconds (default 10000). After it, the process exits anyway; acknowledged writes are
    /// already on disk
    #[arg(long, value_name = "MS")]
    stop_timeout: Option<u64>,
    /// Failure domain of the node, such as the number of its rack or zone
    #[arg(long, value_name = "N")]
    failure_domain: Option<u64>,
    /// Average one-way latency between nodes, in milliseconds (default 200). An unresponsive leader is replaced after
    /// 15 to 30 times this value. Setting it turns off fast elections, by which a dead leader is otherwise replaced
    /// immediately (except in data directories that have no quorate-timing.yaml, as those of go-dqlite)
    #[arg(long, value_name = "MS")]
    network_latency: Option<u64>,
    /// Number of log entries between snapshots (by default, it follows the size of the data)
    #[arg(long, value_name = "N")]
    snapshot_threshold: Option<u32>,
    /// Number of log entries kept after a snapshot (by default, it follows the size of the data)
    #[arg(long, value_name = "N")]
    snapshot_trailing: Option<u32>,
    /// Size of a log block
    #[arg(long, value_name = "BYTES")]
    block_size: Option<usize>,
    /// Whether to salvage a corrupt log at startup; by default only if that loses nothing, or the cluster has other voters
    #[arg(long, value_name = "BOOL")]
    auto_recovery: Option<bool>,
    /// How long a write waits for another connection's transaction, in milliseconds
    #[arg(long, value_name = "MS")]
    busy_timeout: Option<u64>,
    /// The flags that a node refuses, each with its cure.
    #[arg(long, hide = true, value_parser = refuse("library"))]
    library: Option<String>,
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "on", value_parser = refuse("role_management"))]
    role_management: Option<String>,
    #[arg(long, hide = true, value_parser = refuse("target_voters"))]
    target_voters: Option<String>,
    #[arg(long, hide = true, value_parser = refuse("target_standbys"))]
    target_standbys: Option<String>,
    /// Kill the node when its parent process exits
    #[arg(long)]
    die_with_parent: bool,
}

/// The time limit for the cluster to take over an app's duties.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The time limit for one attempt to join: to find the leader, or for a new voter to catch up.
const ATTEMPT: Duration = Duration::from_secs(10);

/// The pause after an attempt that failed for a transient reason, and after any other.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));

/// How often to look whether the node has stopped by itself.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// An event that a running node waits for.
enum Event {
    Signal,
    Joined(quorate::Result<()>),
}

pub(crate) fn run(options: Options) -> Result<(), Stop> {
    if log::set_logger(&Library).is_ok() {
        log::set_max_level(log::LevelFilter::Info);
    }
    report_crashes();
    use_limits();
    let work = options.work()?;
    let parent = getppid();
    if options.die_with_parent {
        // No node starts on another system.
        #[cfg(target_os = "linux")]
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
            .map_err(std::io::Error::from)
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
            join(Box::new(move || joining.caught_up()));
            wait(&events, app.id(), app.address(), || app.failure())?;
            if !app.is_joining()
                && let Err(error) = app.handover(HANDOVER_TIMEOUT)
            {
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
            wait(&events, node.id(), node.address(), || node.failure())?;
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
        let time = DateTime::<Utc>::from(SystemTime::now()).format("%FT%T%.3fZ");
        tell(&format!("{time} quorate: {}: {message}", level.as_str()));
    }
}

/// Prints the messages that the library gives to the `log` facade.
struct Library;

impl log::Log for Library {
    fn enabled(&self, metadata: &log::Metadata<'_>) -> bool {
        metadata.target() == "quorate"
    }

    fn log(&self, record: &log::Record<'_>) {
        let level = match record.level() {
            log::Level::Error => LogLevel::Error,
            log::Level::Warn => LogLevel::Warn,
            _ => LogLevel::Info,
        };
        if self.enabled(record.metadata()) {
            log(level, &record.args().to_string());
        }
    }

    fn flush(&self) {}
}

/// Waits for a signal, and announces the node once it has joined its cluster. Fails if the node stops by itself.
fn wait(
    events: &Receiver<Event>,
    id: u64,
    address: &str,
    failure: impl Fn() -> Option<Error>,
) -> Result<(), Stop> {
    loop {
        let event = events.recv_timeout(LOOK_INTERVAL);
        if let Some(error) = failure() {
            return Err(error.into());
        }
        match event {
            Ok(Event::Signal) | Err(RecvTimeoutError::Disconnected) => return Ok(()),
            Ok(Event::Joined(result)) => {
                result?;
                announce(id, address)?;
            }
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

/// Returns a parser that answers each value with the library's error for `option`.
fn refuse(option: &'static str) -> impl Fn(&str) -> Result<String, String> + Clone {
    move |value| {
        let set = Config::parse("dqlite:///main/main")
            .and_then(|mut config| config.set(option, value).map(drop));
        set.map(|()| value.to_owned())
            .map_err(|error| error.message().to_owned())
    }
}

fn announce(id: u64, address: &str) -> Result<(), Stop> {
    let (major, minor, release) = library_version()?;
    let sqlite = sqlite_version()?;
    say(&format!(
        "ready id={id} address={address} sqlite={sqlite} version={major}.{minor}.{release}"
    ))
}

/// Asks the leader of `cluster` to add the node and make it a voter, unless it is already a member.
/// Retries without a time limit, and reports on standard error what it waits for, except for short
/// interruptions, and again only if that changes.
///
/// # Errors
///
/// [`ErrorKind::Config`]: another node has the id or the address.
fn make_voter(cluster: &ClusterClient, id: u64, address: &str) -> quorate::Result<()> {
    let mut told = None;
    let mut report = |error: &Error| {
        // The text may have times and counts.
        let causes = error.causes().iter();
        let causes = causes.map(|cause| (cause.node.clone(), cause.error.kind()));
        let reason = Some((error.kind(), causes.collect::<BTreeMap<_, _>>()));
        if reason != told {
            tell(&format!(
                "quorate: node {id} is waiting to join: {error}; if --join or the TLS options are wrong, start it again \
                 with the right ones"
            ));
            told = reason;
        }
    };
    loop {
        match advance(&cluster.within(ATTEMPT), id, address) {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) if error.kind() == ErrorKind::Config => return Err(error),
            // The next list of nodes shows whether a change with an unknown outcome was made.
            Err(error) if error.outcome() == Outcome::Unknown || error.is_retryable() => {
                if error.kind() == ErrorKind::NoLeader {
                    report(&error);
                }
                thread::sleep(PAUSES.0);
            }
            Err(error) => {
                report(&error);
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

impl Options {
    /// Returns the node to run.
    fn work(&self) -> Result<Work, Stop> {
        let join = self.join.as_deref();
        let client = join.map(|nodes| client(nodes, self.tls())).transpose()?;
        if let Some(id) = self.id {
            if self.initial_cluster.is_some() {
                return Err(Stop::Usage(
                    "--initial-cluster cannot be used with --id: its nodes choose their ids themselves".into(),
                ));
            }
            let of_app = [
                ("--voters", self.voters.is_some()),
                ("--standbys", self.standbys.is_some()),
                ("--roles-interval", self.roles_interval.is_some()),
            ];
            if let Some((option, _)) = of_app.iter().find(|(_, is_given)| *is_given) {
                return Err(Stop::Usage(format!(
                    "{option} cannot be used with --id: such a node does not manage roles"
                )));
            }
            let node = Node::builder(id, &self.address, &self.dir).moved(self.moved);
            return Ok(Work::Node(Box::new(self.configure(node)), client));
        }
        if self.moved {
            return Err(Stop::Usage(
                "--moved requires --id; without --id, the only node of a cluster can move without this option".into(),
            ));
        }
        let initial = self.initial_cluster.iter();
        let mut app = App::builder(&self.dir)
            .address(&self.address)
            .listen_first(true)
            .cluster(join.iter().flat_map(|nodes| nodes.split(',')))
            .initial_cluster(initial.flat_map(|nodes| nodes.split(',').map(str::trim)))
            .node(|node| self.configure(node));
        app = set(app, self.voters, AppBuilder::voters);
        app = set(app, self.standbys, AppBuilder::standbys);
        app = set(app, millis(self.roles_interval), AppBuilder::roles_interval);
        Ok(Work::App(Box::new(app)))
    }

    /// Applies the options that both kinds of node have.
    fn configure(&self, mut node: NodeBuilder) -> NodeBuilder {
        node = set(node, self.bind.as_deref(), NodeBuilder::bind_address);
        node = set(node, self.monitor.as_deref(), NodeBuilder::monitor);
        node = set(node, self.quota.as_deref(), NodeBuilder::quota);
        node = set(node, self.storage.as_deref(), NodeBuilder::storage);
        node = self.extensions.iter().fold(node, NodeBuilder::extension);
        node = set(node, millis(self.stop_timeout), NodeBuilder::stop_timeout);
        node = set(node, self.failure_domain, NodeBuilder::failure_domain);
        node = set(
            node,
            millis(self.network_latency),
            NodeBuilder::network_latency,
        );
        node = set(node, self.block_size, NodeBuilder::block_size);
        node = set(node, self.auto_recovery, NodeBuilder::auto_recovery);
        node = set(node, millis(self.busy_timeout), NodeBuilder::busy_timeout);
        let (threshold, trailing) = (self.snapshot_threshold, self.snapshot_trailing);
        if threshold.is_some() || trailing.is_some() {
            node = node.snapshot_params(threshold.unwrap_or(1024), trailing.unwrap_or(8192));
        }
        set(node, self.tls(), NodeBuilder::tls)
    }

    /// Returns `None` unless TLS or plain text is chosen.
    fn tls(&self) -> Option<TlsConfig> {
        let mut tls = TlsConfig::new(TlsMode::Disable);
        if let Some(path) = &self.cert {
            tls.set_mode(TlsMode::VerifyCa);
            tls.client_cert_file(path);
        }
        if let Some(path) = &self.key {
            tls.client_key_file(path);
        }
        if let Some(path) = &self.ca {
            tls.ca_file(path);
        }
        (self.no_tls || self.cert.is_some()).then_some(tls)
    }
}

/// Calls a setter only for an option that was given.
fn set<B, T>(builder: B, value: Option<T>, setter: impl FnOnce(B, T) -> B) -> B {
    match value {
        Some(value) => setter(builder, value),
        None => builder,
    }
}

fn millis(number: Option<u64>) -> Option<Duration> {
    number.map(Duration::from_millis)
}

/// Returns a client for the cluster of these nodes.
fn client(nodes: &str, tls: Option<TlsConfig>) -> Result<ClusterClient, Stop> {
    // A connection string must name a database, which changes of the cluster do not use.
    let client = Config::parse(&format!("dqlite://{nodes}/cluster")).and_then(|mut config| {
        if let Some(tls) = tls {
            config.set_tls(tls);
        }
        ClusterClient::with_config(config)
    });
    client.map_err(|error| bad_value("--join", nodes, error))
}
