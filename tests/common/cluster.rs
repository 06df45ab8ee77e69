//! Real dqlite nodes as processes that can be killed, stopped and started again.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{OnceLock, mpsc};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::raw::{Member, Raw, VOTER};
use super::{TempDir, loopback, wait_for, wait_until_stopped};

/// The time limit for a node to start, join, find a leader or end, on a loaded machine.
pub const DEADLINE: Duration = Duration::from_secs(20);

/// The network latency that the nodes are given, in milliseconds. A follower
/// starts an election after 15 times this.
const LATENCY: u32 = 30;

const STOCK_VARIABLE: &str = "QUORATE_TEST_LIBDQLITE";

/// The nodes of one cluster. Drop kills them all and removes their directories.
pub struct Cluster {
    directory: TempDir,
    host: String,
    nodes: Vec<Process>,
    options: Vec<String>,
    version: (u32, u32, u32),
    server: Server,
}

/// What a node runs.
#[derive(Clone)]
pub enum Server {
    /// `quorate node`.
    Engine,
    /// This libdqlite, in a process that has nothing of quorate: `bindings/testing/stock_node.py`.
    Stock(OsString),
}

impl Server {
    /// Returns the engine, unless `QUORATE_TEST_LIBDQLITE` names a stock library.
    pub fn chosen() -> Server {
        let library = std::env::var_os(STOCK_VARIABLE).filter(|name| !name.is_empty());
        library.map_or(Server::Engine, Server::Stock)
    }

    /// Returns the stock library that `QUORATE_TEST_LIBDQLITE` names, or the system's, which on Debian 12 is 1.11.1.
    pub fn stock() -> Server {
        match Server::chosen() {
            Server::Engine => Server::Stock("libdqlite.so.0".into()),
            stock => stock,
        }
    }

    /// Returns the engine's version of dqlite without our changes. Unless `make stock-dqlite` has built it, that takes two minutes.
    pub fn upstream() -> Server {
        static BUILT: OnceLock<PathBuf> = OnceLock::new();
        let library = BUILT.get_or_init(|| {
            let folder = in_checkout("target/engine-upstream");
            let library = folder.join("libdqlite.so.0");
            if !library.exists() {
                let mut build = Command::new(in_checkout("engine/build.sh"));
                let status = build.arg(&folder).arg("upstream").status();
                assert!(status.unwrap().success(), "stock dqlite is not built");
            }
            library
        });
        Server::Stock(library.into())
    }

    /// Returns the command for a node that ends with its parent. It lacks the id, the address and the directory.
    pub fn command(&self) -> Command {
        let mut command = match self {
            Server::Engine => Command::new(super::program_path()),
            Server::Stock(library) => {
                let mut command = Command::new(in_checkout("bindings/testing/stock_node.py"));
                command.env(STOCK_VARIABLE, library);
                command
            }
        };
        command.args(["node", "--die-with-parent"]);
        command
    }
}

fn in_checkout(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(path)
}

struct Process {
    address: String,
    /// `None` while it is not running.
    child: Option<Child>,
}

impl Cluster {
    /// Starts `count` nodes as voters of one cluster. Node 0 begins it, so it is the first leader.
    /// They run [`Server::chosen`].
    pub fn start(count: usize) -> Cluster {
        Cluster::start_with(count, &[])
    }

    /// Like [`start`](Cluster::start), with further options of `quorate node`.
    pub fn start_with(count: usize, options: &[&str]) -> Cluster {
        Cluster::start_on(Server::chosen(), count, options)
    }

    /// Starts a node of the engine, whatever `QUORATE_TEST_LIBDQLITE` says.
    pub fn engine() -> Cluster {
        Cluster::start_on(Server::Engine, 1, &[])
    }

    /// Starts a node of [`Server::stock`], for which the driver needs its workarounds.
    pub fn stock() -> Cluster {
        Cluster::start_on(Server::stock(), 1, &[])
    }

    pub fn start_on(server: Server, count: usize, options: &[&str]) -> Cluster {
        let mut cluster = Cluster {
            directory: TempDir::new(),
            host: loopback(),
            nodes: Vec::new(),
            options: options.iter().map(ToString::to_string).collect(),
            version: (0, 0, 0),
            server,
        };
        for index in 0..count {
            cluster.add();
            if index > 0 {
                cluster.join(index);
            }
        }
        cluster
    }

    /// Replaces the further options, for the nodes that start from now on.
    pub fn set_options(&mut self, options: &[&str]) {
        self.options = options.iter().map(ToString::to_string).collect();
    }

    /// Has the nodes that start from now on run `server`.
    pub fn set_server(&mut self, server: Server) {
        self.server = server;
    }

    /// Starts another process and returns its index. It is not a member of the
    /// cluster until [`join`](Cluster::join).
    pub fn add(&mut self) -> usize {
        let index = self.nodes.len();
        self.nodes.push(Process {
            address: format!("{}:{}", self.host, 9001 + index),
            child: None,
        });
        self.restart(index);
        index
    }

    /// Makes a running node a voter. Returns when the leader lists it as one.
    pub fn join(&self, index: usize) {
        let (id, address) = (self.id(index), self.address(index));
        wait_for("a node becomes a voter", DEADLINE, || {
            let mut leader = self.leader_connection()?;
            let member = leader.cluster().ok()?.into_iter().find(|one| one.id == id);
            match member {
                // An error may mean that an earlier attempt has succeeded: the list decides.
                None => drop(leader.add(id, address)),
                Some(Member { role: VOTER, .. }) => return Some(()),
                Some(_) => {
                    leader.set_timeout(DEADLINE);
                    drop(leader.assign(id, VOTER));
                }
            }
            None
        });
    }

    /// Starts the node `index`, which is not running, with its directory and address.
    pub fn restart(&mut self, index: usize) {
        assert!(self.nodes[index].child.is_none(), "node {index} is running");
        let latency = ["--network-latency".to_owned(), LATENCY.to_string()];
        let has_latency = self.options.contains(&latency[0]);
        let mut command = self.server.command();
        command
            .args(["--id", &self.id(index).to_string()])
            .args(["--address", self.address(index)])
            .arg("--dir")
            .arg(self.data_directory(index))
            .args(latency.iter().take(if has_latency { 0 } else { 2 }))
            .args(&self.options)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(File::create(self.log_path(index)).unwrap());
        let mut child = spawn(command);
        let (sender, receiver) = mpsc::channel();
        let output = child.stdout.take().unwrap();
        thread::spawn(move || {
            let mut line = String::new();
            let _ = BufReader::new(output).read_line(&mut line);
            let _ = sender.send(line);
        });
        self.nodes[index].child = Some(child);
        let line = receiver.recv_timeout(DEADLINE).unwrap_or_default();
        assert!(
            line.starts_with("ready "),
            "node {index} did not start: {line:?} {}",
            self.log(index)
        );
        self.version = version(&line).unwrap_or_else(|| panic!("no version in {line:?}"));
    }

    /// Returns the version of libdqlite that the nodes report.
    pub fn version(&self) -> (u32, u32, u32) {
        self.version
    }

    /// Reports whether the nodes run a libdqlite older than 1.15, which responds differently in many places.
    pub fn is_old(&self) -> bool {
        self.version < (1, 15, 0)
    }

    /// Reports whether the nodes run 1.18.2 or later, which returns the rows of a write, and runs statements in a new way.
    pub fn is_new(&self) -> bool {
        self.version >= (1, 18, 2)
    }

    /// Reports whether the nodes run the engine. Node 0 must be running.
    pub fn has_own_engine(&self) -> bool {
        let mut raw = Raw::connect(self.address(0)).unwrap();
        raw.set_timeout(DEADLINE);
        raw.client(1).unwrap() == 15_001
    }

    /// Sends SIGKILL and waits for the process to end.
    pub fn kill(&mut self, index: usize) {
        self.signal(index, Signal::KILL);
        self.reap(index);
    }

    /// Sends SIGTERM, waits for the process to end and returns its status.
    pub fn terminate(&mut self, index: usize) -> ExitStatus {
        self.signal(index, Signal::TERM);
        self.reap(index)
    }

    /// Sends SIGSTOP. The node keeps its sockets and sends nothing until [`cont`](Cluster::cont).
    pub fn stop(&self, index: usize) {
        self.signal(index, Signal::STOP);
        wait_until_stopped(self.pid(index));
    }

    /// Sends SIGCONT.
    pub fn cont(&self, index: usize) {
        self.signal(index, Signal::CONT);
    }

    pub fn id(&self, index: usize) -> u64 {
        index as u64 + 1
    }

    pub fn address(&self, index: usize) -> &str {
        &self.nodes[index].address
    }

    /// Returns the addresses of all nodes, running or not.
    pub fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.address.clone()).collect()
    }

    /// Returns the process id of a running node.
    pub fn pid(&self, index: usize) -> u32 {
        self.nodes[index]
            .child
            .as_ref()
            .unwrap_or_else(|| panic!("node {index} is not running"))
            .id()
    }

    pub fn is_running(&self, index: usize) -> bool {
        self.nodes[index].child.is_some()
    }

    /// Reports whether a node has ended by itself.
    pub fn has_lost_a_node(&self) -> bool {
        let running = (0..self.nodes.len()).filter(|index| self.is_running(*index));
        running.into_iter().any(|index| {
            let path = format!("/proc/{}/stat", self.pid(index));
            let stat = fs::read_to_string(path).unwrap_or_default();
            // A process that has ended is a zombie until `reap` waits for it.
            stat.rsplit(") ")
                .next()
                .is_none_or(|rest| rest.starts_with('Z'))
        })
    }

    /// Returns what the node has written to standard error.
    pub fn log(&self, index: usize) -> String {
        fs::read_to_string(self.log_path(index)).unwrap_or_default()
    }

    pub fn data_directory(&self, index: usize) -> PathBuf {
        self.path().join(format!("node-{index}"))
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Waits for a leader and returns its index. Only a node that reports itself as the leader counts: the
    /// others may still name one that is dead.
    pub fn leader(&self) -> usize {
        wait_for("a leader is elected", DEADLINE, || self.leader_now())
    }

    /// Returns the index of the node that currently reports itself as the leader, if there is one.
    pub fn leader_now(&self) -> Option<usize> {
        (0..self.nodes.len()).find(|index| {
            self.is_running(*index) && self.leader_known_to(*index) == Some(self.id(*index))
        })
    }

    /// Returns the id of the leader that a node names, or `None` if it names none or
    /// does not respond within half a second.
    pub fn leader_known_to(&self, index: usize) -> Option<u64> {
        let mut raw = Raw::connect(self.address(index)).ok()?;
        raw.set_timeout(Duration::from_millis(500));
        raw.leader().ok()?.map(|(id, _)| id)
    }

    fn leader_connection(&self) -> Option<Raw> {
        Raw::connect(self.address(self.leader_now()?)).ok()
    }

    fn log_path(&self, index: usize) -> PathBuf {
        self.path().join(format!("node-{index}.log"))
    }

    fn signal(&self, index: usize, signal: Signal) {
        let pid = Pid::from_raw(self.pid(index).cast_signed()).unwrap();
        kill_process(pid, signal).unwrap();
    }

    fn reap(&mut self, index: usize) -> ExitStatus {
        let mut child = self.nodes[index].child.take().unwrap();
        wait_for("a process ends", DEADLINE, || child.try_wait().unwrap())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if thread::panicking() && self.has_lost_a_node() {
            (0..self.nodes.len()).for_each(|index| eprintln!("node {index}: {}", self.log(index)));
        }
        for node in &mut self.nodes {
            if let Some(mut child) = node.child.take() {
                let _ = child.kill();
                let _ = child.wait();
            }
        }
    }
}

/// Parses the version in a node's line "ready … version=MAJOR.MINOR.RELEASE".
fn version(line: &str) -> Option<(u32, u32, u32)> {
    let (_, version) = line.trim().split_once("version=")?;
    let mut numbers = version.split('.').map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??, numbers.next()??))
}

/// Starts a process from a thread that lives as long as the program.
///
/// On Linux, "die with the parent" means with the parent's thread: a node started by a test's own thread
/// would die with that test, even if another test still holds the cluster.
pub fn spawn(command: Command) -> Child {
    type Request = (Command, mpsc::Sender<Child>);
    static SPAWNER: OnceLock<mpsc::Sender<Request>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (sender, receiver) = mpsc::channel::<Request>();
        thread::spawn(move || {
            for (mut command, answer) in receiver {
                let child = command.spawn().expect("the program quorate can be started");
                let _ = answer.send(child);
            }
        });
        sender
    });
    let (sender, receiver) = mpsc::channel();
    spawner.send((command, sender)).unwrap();
    receiver.recv().unwrap()
}
