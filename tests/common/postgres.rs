//! Real PostgreSQL servers as processes that can be stopped, killed, frozen and started again.

use std::fmt::Write as _;
use std::fs::{self, File, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustix::process::{Pid, Signal, kill_process};

use super::basic::{TempDir, loopback, wait_for, wait_until_stopped};

/// The time limit for a server to start or to end, on a loaded machine.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// The port of every cluster: each has its own loopback address.
pub const PORT: u16 = 5432;

/// How a user authenticates, in the terms of pg_hba.conf.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Auth {
    Trust,
    /// In clear text.
    Password,
    Md5,
    Scram,
}

impl Auth {
    fn method(self) -> &'static str {
        match self {
            Auth::Trust => "trust",
            Auth::Password => "password",
            Auth::Md5 => "md5",
            Auth::Scram => "scram-sha-256",
        }
    }
}

/// The options that a cluster is started with.
#[derive(Debug, Clone, Default)]
pub struct PostgresOptions {
    users: Vec<(String, String, Auth)>,
    settings: Vec<(String, String)>,
    rules: Vec<String>,
    tls: bool,
    expired: bool,
    clients_of_ca: bool,
}

impl PostgresOptions {
    /// Returns options with one superuser, `postgres`, who needs no password.
    pub fn new() -> Self {
        PostgresOptions::default()
    }

    /// Adds a user who may log in to every database and create tables in them.
    pub fn user(mut self, name: &str, password: &str, auth: Auth) -> Self {
        self.users.push((name.into(), password.into(), auth));
        self
    }

    /// Adds a line to postgresql.conf.
    pub fn setting(mut self, name: &str, value: &str) -> Self {
        self.settings.push((name.into(), value.into()));
        self
    }

    /// Adds a line to pg_hba.conf, before those of the users.
    pub fn rule(mut self, line: &str) -> Self {
        self.rules.push(line.into());
        self
    }

    /// Lets standbys stream from the server.
    pub fn with_standbys(self) -> Self {
        self.rule("host replication postgres all trust")
    }

    /// Offers TLS, with a certificate for the address and for `localhost` from the server's own CA.
    pub fn tls(mut self) -> Self {
        self.tls = true;
        self
    }

    /// Like [`tls`](PostgresOptions::tls), with an expired certificate.
    pub fn expired_tls(mut self) -> Self {
        self.expired = true;
        self.tls()
    }

    /// Like [`tls`](PostgresOptions::tls), but accepts only users with a certificate of that CA
    /// (see [`PostgresCluster::client_files`]).
    pub fn tls_for_clients_of_ca(mut self) -> Self {
        self.clients_of_ca = true;
        self.tls()
    }
}

/// A server with its own data directory. Drop kills the server and removes the directory.
pub struct PostgresCluster {
    directory: TempDir,
    programs: PathBuf,
    host: String,
    /// `None` while it is not running.
    server: Option<Child>,
}

/// Returns an address whose port is free. The addresses of a process repeat after 250, which a server of a slow test can outlive.
fn free_host() -> String {
    let is_free = |host: &String| std::net::TcpListener::bind((host.as_str(), PORT)).is_ok();
    let mut hosts = std::iter::repeat_with(loopback).take(250);
    hosts.find(is_free).expect("a free address")
}

impl PostgresCluster {
    /// Starts a cluster and waits until it accepts connections.
    ///
    /// Panics if PostgreSQL is missing; the message names its package.
    pub fn start(options: &PostgresOptions) -> PostgresCluster {
        let mut cluster = PostgresCluster {
            directory: TempDir::new(),
            programs: programs(),
            host: free_host(),
            server: None,
        };
        cluster.initialize(options);
        cluster.resume_server();
        for (name, password, auth) in &options.users {
            let encryption = match auth {
                Auth::Md5 => "md5",
                _ => "scram-sha-256",
            };
            cluster.sql(&format!(
                "SET password_encryption = '{encryption}'; \
                 CREATE ROLE {name} LOGIN PASSWORD '{password}'; GRANT ALL ON SCHEMA public TO {name}"
            ));
        }
        cluster
    }

    /// Starts a standby that streams from this server, which needs [`PostgresOptions::with_standbys`]. The
    /// standby has the same users and settings.
    pub fn start_standby(&self) -> PostgresCluster {
        let mut standby = PostgresCluster {
            directory: TempDir::new(),
            programs: programs(),
            host: free_host(),
            server: None,
        };
        let data = standby.data();
        fs::create_dir(&data).unwrap();
        fs::set_permissions(&data, Permissions::from_mode(0o700)).unwrap();
        give_away(&data);
        let mut command = standby.command("pg_basebackup");
        command.args(["--write-recovery-conf", "--checkpoint=fast", "--no-sync"]);
        command.args(["-U", "postgres", "-h", &self.host, "-p", &PORT.to_string()]);
        let output = command.arg("-D").arg(&data).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "pg_basebackup failed: {errors}");
        let settings = File::options()
            .append(true)
            .open(data.join("postgresql.auto.conf"));
        let listen = format!("listen_addresses = '{}'\n", standby.host);
        settings.unwrap().write_all(listen.as_bytes()).unwrap();
        standby.resume_server();
        standby
    }

    /// Promotes a standby to a primary, and waits until it is one.
    pub fn promote(&self) {
        assert_eq!(self.sql("SELECT pg_promote(true, 30)"), "t");
    }

    /// Makes the data directory. A copy of an earlier one takes a tenth of the time of initdb.
    fn create_data(&self) {
        let data = self.data();
        let template = self.template();
        if template.as_ref().is_some_and(|template| template.exists()) {
            return copy_directory(&template.unwrap(), &data);
        }
        fs::create_dir(&data).unwrap();
        fs::set_permissions(&data, Permissions::from_mode(0o700)).unwrap();
        give_away(&data);
        let mut command = self.command("initdb");
        command.args([
            "--no-sync",
            "--encoding=UTF8",
            "--locale=C",
            "--auth=trust",
            "--username=postgres",
        ]);
        let output = command.arg("-D").arg(&data).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "initdb failed: {errors}");
        if let Some(template) = template {
            let draft = template.with_extension(&self.host);
            copy_directory(&data, &draft);
            // Another test may have been quicker.
            if fs::rename(&draft, &template).is_err() {
                fs::remove_dir_all(&draft).unwrap();
            }
        }
    }

    /// Returns where an unused data directory of these programs is kept, if the build directory is writable.
    fn template(&self) -> Option<PathBuf> {
        let server = fs::metadata(self.programs.join("postgres")).ok()?;
        let name = format!("postgres-{}-{}-{}", server.len(), server.mtime(), is_root());
        let place = super::build_directory().with_file_name("tmp");
        fs::create_dir_all(&place).ok()?;
        Some(place.join(name))
    }

    fn initialize(&self, options: &PostgresOptions) {
        let home = self.directory.path();
        let data = self.data();
        self.create_data();

        let mut settings = format!(
            "listen_addresses = '{}'\nport = {PORT}\nunix_socket_directories = ''\nfsync = off\n\
             max_connections = 50\nshared_buffers = 16MB\ntimezone = 'UTC'\n",
            self.host
        );
        for (name, value) in &options.settings {
            writeln!(settings, "{name} = '{value}'").unwrap();
        }
        if options.tls {
            self.write_certificates(options.expired);
            settings.push_str("ssl = on\n");
            for (name, file) in [
                ("ssl_cert_file", "server.crt"),
                ("ssl_key_file", "server.key"),
                ("ssl_ca_file", "ca.crt"),
            ] {
                writeln!(settings, "{name} = '{}'", home.join(file).display()).unwrap();
            }
        }
        let path = data.join("postgresql.auto.conf");
        fs::write(&path, settings).unwrap();

        let mut rules = String::new();
        for line in &options.rules {
            writeln!(rules, "{line}").unwrap();
        }
        for (name, _, auth) in &options.users {
            let (kind, more) = match options.clients_of_ca {
                true => ("hostssl", " clientcert=verify-ca"),
                false => ("host", ""),
            };
            writeln!(rules, "{kind} all {name} all {}{more}", auth.method()).unwrap();
        }
        rules.push_str("host all postgres all trust\n");
        fs::write(data.join("pg_hba.conf"), rules).unwrap();
    }

    fn write_certificates(&self, expired: bool) {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        fs::write(self.ca_file(), params.self_signed(&key).unwrap().pem()).unwrap();
        let issuer = Issuer::new(params, key);
        let names = vec![self.host.clone(), "localhost".to_owned()];
        let key = KeyPair::generate().unwrap();
        let mut cert = CertificateParams::new(names).unwrap();
        if expired {
            cert.not_after = rcgen::date_time_ymd(2020, 2, 29);
        }
        let cert = cert.signed_by(&key, &issuer).unwrap();
        let home = self.directory.path();
        fs::write(home.join("server.crt"), cert.pem()).unwrap();
        let key_file = home.join("server.key");
        fs::write(&key_file, key.serialize_pem()).unwrap();
        fs::set_permissions(&key_file, Permissions::from_mode(0o600)).unwrap();
        give_away(&key_file);

        let key = KeyPair::generate().unwrap();
        let mut cert = CertificateParams::new(vec!["client".to_owned()]).unwrap();
        // Not the CA's own name: OpenSSL would take the certificate for a self-signed one.
        cert.distinguished_name.push(DnType::CommonName, "client");
        let cert = cert.signed_by(&key, &issuer).unwrap();
        let [cert_file, key_file] = self.client_files();
        fs::write(cert_file, cert.pem()).unwrap();
        fs::write(&key_file, key.serialize_pem()).unwrap();
        fs::set_permissions(&key_file, Permissions::from_mode(0o600)).unwrap();
    }

    /// Returns the files of a client certificate issued by the CA and of its key. They exist with TLS only.
    pub fn client_files(&self) -> [PathBuf; 2] {
        ["client.crt", "client.key"].map(|name| self.directory.path().join(name))
    }

    fn data(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    /// Returns the file of the CA's certificate. It exists with TLS only.
    pub fn ca_file(&self) -> PathBuf {
        self.directory.path().join("ca.crt")
    }

    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the host and the port.
    pub fn address(&self) -> String {
        format!("{}:{PORT}", self.host)
    }

    /// Returns the server's log.
    pub fn log(&self) -> String {
        fs::read_to_string(self.log_file()).unwrap_or_default()
    }

    fn log_file(&self) -> PathBuf {
        self.directory.path().join("log")
    }

    /// Runs statements as the superuser and returns their output: one row per line, with `|` between the columns.
    pub fn sql(&self, sql: &str) -> String {
        let answer = self.try_sql("postgres", "postgres", sql);
        answer.unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    /// Like [`sql`](PostgresCluster::sql), in a given database and as a user who needs no password. On failure,
    /// returns the error as psql prints it, with its SQLSTATE.
    pub fn try_sql(&self, database: &str, user: &str, sql: &str) -> Result<String, String> {
        let output = Command::new(self.programs.join("psql"))
            .args(["-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1"])
            .args(["-v", "VERBOSITY=verbose"])
            .args(["-h", &self.host, "-p", &PORT.to_string()])
            .args(["-U", user, "-d", database, "-c", sql])
            .output()
            .unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap().trim_end().to_owned();
        match output.status.success() {
            true => Ok(text(output.stdout)),
            false => Err(text(output.stderr)),
        }
    }

    /// Starts the server, which is not running, with its data and at its address.
    pub fn resume_server(&mut self) {
        assert!(self.server.is_none(), "the server runs already");
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_file())
            .unwrap();
        let child = self
            .command("postgres")
            .arg("-D")
            .arg(self.data())
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        self.server = Some(child);
        wait_for("a server that is ready", DEADLINE, || {
            let ended = self
                .server
                .as_mut()
                .and_then(|child| child.try_wait().unwrap());
            assert!(ended.is_none(), "the server ended: {}", self.log());
            // The eighth line holds the state of the server (src/include/utils/pidfile.h).
            let file = fs::read_to_string(self.data().join("postmaster.pid")).ok()?;
            (file.lines().nth(7)?.trim() == "ready").then_some(())
        });
    }

    /// Shuts the server down in order: it notifies its sessions.
    pub fn stop(&mut self) {
        self.end(Signal::INT);
    }

    /// Ends the server at once, as a crash would.
    pub fn crash(&mut self) {
        self.end(Signal::QUIT);
    }

    /// Kills all processes of the server at once: no client is notified, and nothing is cleaned up.
    pub fn kill(&mut self) {
        // A stopped server starts no new process while its existing ones are looked up.
        self.signal_server(Signal::STOP);
        self.signal_all(Signal::KILL);
        let Some(mut child) = self.server.take() else {
            return;
        };
        child.wait().unwrap();
        // The state that the killed server left in this file would be taken for the state of the next one.
        let _ = fs::remove_file(self.data().join("postmaster.pid"));
    }

    fn end(&mut self, signal: Signal) {
        let Some(mut child) = self.server.take() else {
            return;
        };
        let _ = kill_process(Pid::from_child(&child), signal);
        let end = Instant::now() + DEADLINE;
        while child.try_wait().unwrap().is_none() {
            if Instant::now() > end {
                // The server's child processes are left behind, and end when they notice that it is gone.
                let _ = child.kill();
                let _ = child.wait();
                return;
            }
            thread::sleep(Duration::from_millis(5));
        }
    }

    /// Stops all processes of the server: connections stay open and get no response.
    pub fn freeze(&self) {
        for process in self.signal_all(Signal::STOP) {
            wait_until_stopped(process);
        }
    }

    /// Resumes frozen processes.
    pub fn thaw(&self) {
        self.signal_all(Signal::CONT);
    }

    fn signal_server(&self, signal: Signal) {
        if let Some(child) = &self.server {
            let _ = kill_process(Pid::from_child(child), signal);
        }
    }

    /// Sends a signal to all processes of the server, and returns their ids.
    fn signal_all(&self, signal: Signal) -> Vec<u32> {
        let Some(child) = &self.server else {
            return Vec::new();
        };
        let server = child.id();
        let mut all = vec![server];
        for entry in fs::read_dir("/proc").unwrap().flatten() {
            let Some(process) = entry
                .file_name()
                .to_str()
                .and_then(|name| name.parse().ok())
            else {
                continue;
            };
            let status = fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
            // The name, in brackets, may contain blanks; the state and the parent's id follow it.
            let parent = status
                .rsplit(')')
                .next()
                .and_then(|rest| rest.split_whitespace().nth(1));
            if parent == Some(&server.to_string()) {
                all.push(process);
            }
        }
        for process in &all {
            if let Some(pid) = Pid::from_raw(process.cast_signed()) {
                let _ = kill_process(pid, signal);
            }
        }
        all
    }

    /// Returns a command for one of the server's programs, which refuse to run as root.
    fn command(&self, program: &str) -> Command {
        let program = self.programs.join(program);
        if !is_root() {
            return Command::new(program);
        }
        let mut command = Command::new("setpriv");
        command
            .args([
                "--reuid=postgres",
                "--regid=postgres",
                "--clear-groups",
                "--",
            ])
            .arg(program)
            .current_dir("/");
        command
    }
}

impl Drop for PostgresCluster {
    fn drop(&mut self) {
        self.thaw();
        self.crash();
    }
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Makes the user that the server runs as the owner of a file.
fn give_away(path: &Path) {
    if !is_root() {
        return;
    }
    let status = Command::new("chown")
        .arg("postgres:postgres")
        .arg(path)
        .status()
        .unwrap();
    assert!(status.success(), "chown {}", path.display());
}

/// Returns the directory with the programs of PostgreSQL: `QUORATE_TEST_POSTGRES`, or that of the newest one.
fn programs() -> PathBuf {
    if let Some(folder) = std::env::var_os("QUORATE_TEST_POSTGRES") {
        return folder.into();
    }
    let mut found: Vec<(u32, PathBuf)> = fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| {
            let version = entry.file_name().to_str()?.parse().ok()?;
            let programs = entry.path().join("bin");
            programs
                .join("initdb")
                .exists()
                .then_some((version, programs))
        })
        .collect();
    found.sort();
    let newest = found.pop();
    newest
        .expect("PostgreSQL is not installed: install Debian's package postgresql")
        .1
}

/// Copies a directory with its owners and permissions.
fn copy_directory(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(status.unwrap().success(), "cannot copy {}", from.display());
}
