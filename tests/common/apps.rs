//! Nodes that manage themselves: processes of `quorate node` without an id.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use quorate::dqlite::ClusterClient;
use quorate::dqlite::store::{NodeInfo, NodeRole};
use quorate::{Config, TlsConfig, TlsMode};
use rustix::process::{Pid, Signal, kill_process};

use super::cluster::{DEADLINE, spawn};
use super::{TempDir, loopback, wait_for};

/// The processes of one cluster. Drop kills them all and removes their directories.
pub struct Apps {
    pub directory: TempDir,
    host: String,
    options: Vec<String>,
    /// How clients connect to the cluster.
    pub tls: Option<TlsConfig>,
    nodes: Vec<Option<Child>>,
}

impl Apps {
    /// Creates a cluster without nodes. `options` are passed on to `quorate node`.
    pub fn new(options: &[&str]) -> Apps {
        Apps {
            directory: TempDir::new(),
            host: loopback(),
            options: options.iter().map(ToString::to_string).collect(),
            tls: None,
            nodes: Vec::new(),
        }
    }

    /// Gives further options to the nodes that start from now on.
    pub fn add_options(&mut self, options: &[&str]) {
        self.options.extend(options.iter().map(ToString::to_string));
    }

    /// Makes the nodes that start from now on, and their clients, use TLS.
    pub fn set_tls(&mut self, ca: &str, cert: &str, key: &str) {
        let options = ["--ca", ca, "--cert", cert, "--key", key];
        self.options.extend(options.map(str::to_owned));
        let mut tls = TlsConfig::new(TlsMode::VerifyCa);
        tls.ca_file(ca).client_cert_file(cert).client_key_file(key);
        self.tls = Some(tls);
    }

    /// Starts another node, which begins the cluster or joins it, and waits until it is ready. Returns its index.
    pub fn add(&mut self) -> usize {
        self.nodes.push(None);
        let index = self.nodes.len() - 1;
        self.start(index);
        index
    }

    /// Starts a node that is not running.
    pub fn start(&mut self, index: usize) {
        self.start_together(&[index]);
    }

    /// Starts nodes that are not running, and waits until all are ready.
    pub fn start_together(&mut self, indices: &[usize]) {
        for index in indices {
            self.launch(*index);
        }
        for index in indices {
            self.wait_ready(*index);
        }
    }

    /// Starts a node that is not running, and does not wait for it.
    pub fn launch(&mut self, index: usize) {
        let (output, log) = (self.path(index, "out"), self.path(index, "log"));
        let mut command = Command::new(super::program_path());
        command
            .args(["node", "--die-with-parent"])
            .args(["--address", &self.address(index), "--dir"])
            .arg(self.data(index))
            .args(&self.options)
            .stdin(Stdio::null())
            .stdout(File::create(&output).unwrap())
            .stderr(File::create(&log).unwrap());
        if !self.options.iter().any(|one| one == "--network-latency") {
            command.args(["--network-latency", "30"]);
        }
        if index > 0 {
            command.args(["--join", &self.address(0)]);
        }
        self.nodes[index] = Some(spawn(command));
    }

    fn wait_ready(&mut self, index: usize) {
        let (output, log) = (self.path(index, "out"), self.path(index, "log"));
        let child = self.nodes[index].as_mut().unwrap();
        wait_for("an app is ready", DEADLINE, || {
            if let Some(status) = child.try_wait().unwrap() {
                panic!(
                    "it has ended, {status}: {}",
                    fs::read_to_string(&log).unwrap()
                );
            }
            let output = fs::read_to_string(&output).unwrap();
            output.starts_with("ready ").then_some(())
        });
    }

    /// Sends a signal and waits for the process to end.
    pub fn end(&mut self, index: usize, signal: Signal) -> ExitStatus {
        let mut child = self.nodes[index].take().unwrap();
        let pid = Pid::from_raw(child.id().cast_signed()).unwrap();
        kill_process(pid, signal).unwrap();
        wait_for("an app ends", DEADLINE, || child.try_wait().unwrap())
    }

    pub fn pid(&self, index: usize) -> u32 {
        self.nodes[index].as_ref().unwrap().id()
    }

    /// Reports whether a node has ended by itself. It may then be started again.
    pub fn has_ended(&mut self, index: usize) -> bool {
        let node = &mut self.nodes[index];
        node.take_if(|child| child.try_wait().unwrap().is_some());
        node.is_none()
    }

    pub fn address(&self, index: usize) -> String {
        format!("{}:{}", self.host, 9001 + index)
    }

    pub fn data(&self, index: usize) -> PathBuf {
        self.path(index, "data")
    }

    /// Returns what a node has written to standard error.
    pub fn log(&self, index: usize) -> String {
        fs::read_to_string(self.path(index, "log")).unwrap()
    }

    fn path(&self, index: usize, what: &str) -> PathBuf {
        self.directory.path().join(format!("{index}.{what}"))
    }

    /// Returns the configuration of a client that knows all nodes.
    pub fn config(&self) -> Config {
        let hosts: Vec<_> = (0..self.nodes.len())
            .map(|index| self.address(index))
            .collect();
        let mut config = Config::parse(&format!("dqlite://{}/test", hosts.join(","))).unwrap();
        if let Some(tls) = &self.tls {
            config.set_tls(tls.clone());
        }
        config
    }

    pub fn client(&self) -> ClusterClient {
        let client = ClusterClient::with_config(self.config()).unwrap();
        client.within(Duration::from_secs(60))
    }

    /// Returns the number of rows of the table `t` in a node's own copy of the database.
    pub fn rows_of(&self, index: usize) -> Option<i64> {
        let files = self.client().dump_from(&self.address(index), "test").ok()?;
        let directory = TempDir::new();
        for file in files {
            fs::write(directory.path().join(&file.name), &file.data).unwrap();
        }
        let copy = rusqlite::Connection::open(directory.path().join("test")).unwrap();
        copy.query_row("SELECT count(*) FROM t", (), |row| row.get(0))
            .ok()
    }

    /// Waits for a leader that is running and returns its index.
    pub fn leader(&self) -> usize {
        wait_for("a leader that runs", DEADLINE, || {
            let leader = self.client().leader().ok()?;
            let mut running = (0..self.nodes.len()).filter(|index| self.nodes[*index].is_some());
            running.find(|index| self.address(*index) == leader)
        })
    }

    /// Returns the roles of all nodes, in the order of their indices.
    pub fn roles(&self) -> Option<Vec<NodeRole>> {
        let nodes: Vec<NodeInfo> = self.client().nodes().ok()?;
        let role = |index| {
            let address = self.address(index);
            Some(nodes.iter().find(|node| node.address == address)?.role)
        };
        (0..self.nodes.len()).map(role).collect()
    }

    /// Waits until the cluster has these numbers of voters, stand-bys and spares, and returns the roles.
    pub fn settle(&self, counts: [usize; 3]) -> Vec<NodeRole> {
        let mut last = None;
        let deadline = std::time::Instant::now() + DEADLINE;
        loop {
            if let Some(roles) = self.roles() {
                let count = |role| roles.iter().filter(|other| **other == role).count();
                if [NodeRole::Voter, NodeRole::StandBy, NodeRole::Spare].map(count) == counts {
                    return roles;
                }
                last = Some(roles);
            }
            assert!(
                std::time::Instant::now() < deadline,
                "no {counts:?} voters, stand-bys and spares, but {last:?}"
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Apps {
    fn drop(&mut self) {
        for node in self.nodes.iter_mut().flatten() {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

/// A self-signed certificate that all nodes and clients share, in a directory.
pub struct Certificates {
    pub directory: PathBuf,
}

impl Certificates {
    /// Creates the directory and writes a certificate with its key.
    pub fn new(directory: &Path) -> Certificates {
        fs::create_dir_all(directory).unwrap();
        let certificates = Certificates {
            directory: directory.to_owned(),
        };
        certificates.renew();
        certificates
    }

    pub fn path(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }

    /// Replaces the certificate and returns the new one. It is self-signed, as `openssl req -x509` makes it and
    /// go-dqlite's programs use it: one certificate for all nodes and clients.
    pub fn renew(&self) -> String {
        use std::os::unix::fs::PermissionsExt;
        let mut params = rcgen::CertificateParams::new(["cluster.example".to_owned()]).unwrap();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap().pem();
        let write = |name: &str, text: &str| {
            // Replaces the file atomically, as programs that renew certificates do.
            let new = self.directory.join("new");
            fs::write(&new, text).unwrap();
            fs::set_permissions(&new, fs::Permissions::from_mode(0o600)).unwrap();
            fs::rename(&new, self.directory.join(name)).unwrap();
        };
        // Nodes and clients that still use the old certificate remain trusted.
        let old = fs::read_to_string(self.directory.join("cluster.crt")).unwrap_or_default();
        write("ca.crt", &format!("{certificate}{old}"));
        write("cluster.key", &key.serialize_pem());
        write("cluster.crt", &certificate);
        certificate
    }
}
