//! A PgBouncer in front of a PostgreSQL server. Its clients share a few
//! connections, each for one transaction at a time.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use super::basic::{TempDir, loopback, wait_for};
use super::postgres::{DEADLINE, PostgresCluster};

const PORT: u16 = 6432;

/// QUORATE_TEST_PGBOUNCER names another than the system's.
fn program() -> String {
    std::env::var("QUORATE_TEST_PGBOUNCER").unwrap_or("/usr/sbin/pgbouncer".into())
}

/// Reports whether it shares prepared statements among its clients by default, as from 1.24 on.
pub fn shares_statements() -> bool {
    let told = Command::new(program()).arg("--version").output().unwrap();
    let told = String::from_utf8(told.stdout).unwrap();
    told.split('.').nth(1).unwrap().parse::<u32>().unwrap() >= 24
}

/// A running PgBouncer, killed on drop.
pub struct PgBouncer {
    server: Child,
    host: String,
    directory: TempDir,
}

impl PgBouncer {
    /// Starts a PgBouncer that shares `connections` connections to the server among all its clients,
    /// which log in there as the superuser.
    pub fn start(cluster: &PostgresCluster, connections: usize) -> PgBouncer {
        PgBouncer::start_with(&cluster.address(), connections, "")
    }

    /// Like `start`, for the server at `address`. `more` are further settings of the database, such as its `pool_mode`.
    pub fn start_with(address: &str, connections: usize, more: &str) -> PgBouncer {
        let (server, port) = address.rsplit_once(':').unwrap();
        let program = program();
        assert!(
            Path::new(&program).exists(),
            "{program} is missing: run `make install-deps`"
        );
        let directory = TempDir::new();
        let host = loopback();
        let file = directory.path().join("pgbouncer.ini");
        let settings = format!(
            "[databases]\npostgres = host={server} port={port} user=postgres {more}\n\
             [pgbouncer]\nlisten_addr = {host}\nlisten_port = {PORT}\nunix_socket_dir =\nauth_type = any\n\
             pool_mode = transaction\ndefault_pool_size = {connections}\nmax_client_conn = 100\n",
        );
        fs::write(&file, settings).unwrap();
        let mut command = if rustix::process::geteuid().is_root() {
            // PgBouncer refuses to run as root.
            let mut command = Command::new("setpriv");
            command.args(["--reuid=postgres", "--regid=postgres", "--clear-groups"]);
            command.args(["--", &program]);
            command
        } else {
            Command::new(program)
        };
        let log = fs::File::create(directory.path().join("log")).unwrap();
        command.arg(&file).stdin(Stdio::null());
        command.stdout(log.try_clone().unwrap()).stderr(log);
        let bouncer = PgBouncer {
            server: command.spawn().unwrap(),
            host,
            directory,
        };
        wait_for("a PgBouncer that is ready", DEADLINE, || {
            TcpStream::connect((&*bouncer.host, PORT)).ok()
        });
        bouncer
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap()
    }

    /// Returns a connection string that ends with these options.
    pub fn url(&self, options: &str) -> String {
        format!("postgres://app@{}:{PORT}/postgres?{options}", self.host)
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}
