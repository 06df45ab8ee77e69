//! The log of a node, and its health and metrics over HTTP.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::dqlite::app::App;
use quorate::{Config, ErrorKind, LogLevel, Pool};

use crate::common::apps::{Apps, Certificates};
use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::{TempDir, loopback, wait_for};

/// Sends the bytes, and returns the status and the body of the answer.
fn exchange(address: &str, request: &[u8]) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream.write_all(request).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().unwrap(), body.to_owned()))
}

pub(crate) fn get(address: &str, path: &str) -> Option<(u16, String)> {
    exchange(address, format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())
}

fn wait_answer(address: &str, path: &str, status: u16, start: &str) {
    wait_for(&format!("{path} says {start}"), DEADLINE, || {
        get(address, path).filter(|answer| answer.0 == status && answer.1.starts_with(start))
    });
}

/// Waits until a metric, with its labels, has a value that is accepted. Returns all metrics.
pub(crate) fn wait_metric(address: &str, name: &str, accept: impl Fn(f64) -> bool) -> String {
    wait_for(name, DEADLINE, || {
        let text = get(address, "/metrics")?.1;
        let mut samples = text.lines().filter_map(|line| line.rsplit_once(' '));
        let value = samples.find(|sample| sample.0 == name)?.1.parse().unwrap();
        accept(value).then_some(text)
    })
}

/// Plain nodes, each with the option `--monitor`.
pub(crate) struct Watched {
    pub(crate) cluster: Cluster,
    host: String,
    latency: &'static str,
}

impl Watched {
    pub(crate) fn start(count: usize) -> Watched {
        Watched::start_with(count, "30")
    }

    /// `latency` is the value of `--network-latency`.
    pub(crate) fn start_with(count: usize, latency: &'static str) -> Watched {
        let mut watched = Watched {
            cluster: Cluster::start(0),
            host: loopback(),
            latency,
        };
        for index in 0..count {
            watched.with_port(index).add();
            watched.cluster.join(index);
        }
        (0..count).for_each(|index| watched.wait_ready(index));
        watched
    }

    pub(crate) fn port(&self, index: usize) -> String {
        format!("{}:{}", self.host, 9101 + index)
    }

    /// Returns the cluster, in which that node is the next to be started.
    fn with_port(&mut self, index: usize) -> &mut Cluster {
        let port = self.port(index);
        let options = ["--monitor", &port, "--network-latency", self.latency];
        self.cluster.set_options(&options);
        &mut self.cluster
    }

    fn wait_ready(&self, index: usize) {
        wait_answer(&self.port(index), "/readyz", 200, "ok");
    }

    /// Waits for a line of a node after the first `skipped` bytes of its log.
    fn wait_line(&self, index: usize, skipped: usize, part: &str) {
        wait_for(part, DEADLINE, || {
            self.cluster.log(index)[skipped..].find(part)
        });
    }

    pub(crate) fn pool(&self) -> Pool {
        let nodes = self.cluster.addresses().join(",");
        Pool::open(&format!("dqlite://{nodes}/orchard?timeout=60s")).unwrap()
    }
}

#[test]
fn changes_of_the_leader_and_of_the_quorum_are_logged_and_served() {
    let mut watched = Watched::start(3);
    watched.wait_line(2, 0, " is a voter");
    let old = watched.cluster.leader();
    let address = watched.cluster.address(old).to_owned();
    watched.cluster.kill(old);
    let new = watched.cluster.leader();
    let (last, port) = (3 - old - new, watched.port(3 - old - new));
    let follows = format!("follows the leader {} in", watched.cluster.address(new));
    watched.wait_line(new, 0, " is the leader in term ");
    watched.wait_line(last, 0, &follows);
    wait_metric(&watched.port(new), "quorate_raft_elections_total", |n| {
        n >= 1.0
    });
    wait_metric(&port, "quorate_raft_leader_changes_total", |n| n >= 2.0);
    let silence = format!("gets no answer from {address}: ");
    wait_for(&silence, DEADLINE, || {
        (watched.cluster.log(new) + &watched.cluster.log(last)).find(&silence)
    });

    watched.wait_ready(last);
    let before = watched.cluster.log(last).len();
    watched.cluster.kill(new);
    wait_answer(&port, "/readyz", 503, "no leader");
    wait_answer(&port, "/livez", 200, "ok");
    watched.wait_line(last, before, "has no quorum");
    watched.with_port(old).restart(old);
    watched.wait_line(last, before, "has a quorum again");
    watched.wait_ready(last);
    watched.wait_ready(old);

    let log = watched.cluster.log(last);
    let mut of_quorum = log.lines().filter(|line| line.contains(" quorum"));
    while let Some(lost) = of_quorum.next() {
        assert!(lost.contains("warning: node "), "{log}");
        let next = of_quorum.next();
        assert!(next.is_none_or(|next| next.contains("again")), "{log}");
    }
    for line in log.lines() {
        let time = line.split_once(" quorate: ").unwrap().0;
        chrono::DateTime::parse_from_rfc3339(time).unwrap();
    }
}

#[test]
fn a_node_that_waits_to_join_is_alive_and_not_ready() {
    let mut watched = Watched::start(1);
    watched.with_port(1).add();
    wait_answer(&watched.port(1), "/readyz", 503, "joining");
    wait_answer(&watched.port(1), "/livez", 200, "ok");
    watched.cluster.join(1);
    watched.wait_ready(1);
    let made = format!("has made {} a voter", watched.cluster.address(1));
    watched.wait_line(0, 0, &made);
}

/// Makes each other process that opens the file for writing wait, as on a disk that hangs, until the result is dropped.
#[allow(unsafe_code)]
fn hold(path: &std::path::Path) -> File {
    /// Of `fcntl.h`. The holder gets this signal in place of SIGIO, and by default ignores it.
    const F_SETSIG: libc::c_int = 10;
    wait_for("a lease", DEADLINE, || {
        let file = File::open(path).ok()?;
        // SAFETY: the descriptor is open, and neither command takes a pointer.
        let is_held = unsafe {
            libc::fcntl(file.as_raw_fd(), F_SETSIG, libc::SIGURG) == 0
                && libc::fcntl(file.as_raw_fd(), libc::F_SETLEASE, libc::F_RDLCK) == 0
        };
        is_held.then_some(file)
    })
}

#[test]
fn a_loop_that_hangs_on_its_disk_is_not_alive() {
    // The only election has to be the one below.
    let mut watched = Watched::start_with(3, "150");
    let leader = watched.cluster.leader();
    let node = (leader + 1) % 3;
    let directory = watched.cluster.data_directory(node);
    // The loop writes the term of an election to one of these.
    let files = ["metadata1", "metadata2"].map(|name| directory.join(name));
    let files = files.iter().filter(|path| path.exists());
    let held: Vec<_> = files.map(|path| hold(path)).collect();
    watched.cluster.kill(leader);
    let port = watched.port(node);
    wait_answer(&port, "/livez", 503, "stalled");
    wait_answer(&port, "/readyz", 503, "stalled");
    wait_metric(&port, "quorate_live", |value| value == 0.0);
    watched.wait_line(node, 0, "is stalled");
    drop(held);
    watched.wait_ready(node);
    watched.wait_line(node, 0, "runs again");
    watched.wait_line(node, 0, "has a slow disk");
    assert_eq!(watched.cluster.log(node).matches("slow disk").count(), 1);
    wait_metric(&port, "quorate_fsync_duration_seconds_sum", |sum| sum > 4.0);
}

#[test]
fn no_client_keeps_the_port_from_others() {
    let watched = Watched::start(1);
    let port = watched.port(0);
    let mut idle: Vec<_> = (0..40)
        .map(|_| TcpStream::connect(&port).unwrap())
        .collect();
    let long = format!("GET /livez HTTP/1.1\r\nA: {}", "a".repeat(100_000));
    let many = format!("GET /livez HTTP/1.1\r\n{}\r\n", "A: a\r\n".repeat(65));
    for (request, status, start) in [
        ("GET /livez?verbose HTTP/1.1\r\nHost: a\r\n\r\n", 200, "ok"),
        ("GET /orchard HTTP/1.1\r\n\r\n", 404, "the paths"),
        ("POST /livez HTTP/1.1\r\n\r\nbody", 405, "use GET"),
        ("\u{16}\u{3}\u{1}", 400, "this port"),
        (&long, 431, "a request"),
        (&many, 431, "a request"),
    ] {
        let answer = exchange(&port, request.as_bytes()).unwrap();
        assert!(
            answer.0 == status && answer.1.starts_with(start),
            "{answer:?}"
        );
    }
    let head = exchange(&port, b"HEAD /metrics HTTP/1.1\r\n\r\n");
    assert_eq!(head, Some((200, String::new())));
    // A client that keeps sending is ended like those that send nothing.
    let mut slow = TcpStream::connect(&port).unwrap();
    wait_for("the end of a slow request", DEADLINE, || {
        slow.write_all(b"G").err()
    });
    for stream in &mut idle {
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    }
}

#[test]
fn the_expiry_of_the_certificate_is_a_metric() {
    let (port, directory) = (format!("{}:9101", loopback()), TempDir::new());
    let files = Certificates::new(directory.path());
    let [ca, cert, key] = ["ca.crt", "cluster.crt", "cluster.key"].map(|name| files.path(name));
    let mut apps = Apps::new(&["--monitor", &port]);
    apps.set_tls(&ca, &cert, &key);
    apps.add();
    // rcgen's certificates end with the year 4095.
    let name = "quorate_tls_expiry_timestamp_seconds";
    wait_metric(&port, name, |time| time == 67_090_118_400.0);
}

/// Frees the port also if a child of another test has a copy of the socket just now.
fn release(listener: TcpListener) {
    rustix::net::shutdown(listener, rustix::net::Shutdown::Both).unwrap();
}

#[test]
fn an_embedded_node_serves_its_port_in_either_process() {
    let port = format!("{}:9101", loopback());
    for process in ["separate", "caller"] {
        let directory = TempDir::new();
        let path = directory.path().display();
        let url = format!("dqlite://{path}/app?node_process={process}&monitor={port}&timeout=60s");
        let taken = TcpListener::bind(&port).unwrap();
        let error = Pool::open(&url).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Node);
        assert!(error.message().contains("a free port"), "{error}");
        release(taken);
        assert!(!fs::exists(directory.path().join("metadata1")).unwrap());

        let warnings = Arc::new(Mutex::new(Vec::new()));
        // A node lingers for a program that opens it again and again.
        for _ in 0..5 {
            let (mut config, told) = (Config::parse(&url).unwrap(), Arc::clone(&warnings));
            config.set_log(move |level, text| {
                let mut told = told.lock().unwrap();
                told.extend((level <= LogLevel::Warn).then(|| text.to_owned()));
            });
            let pool = Pool::with_config(config).unwrap();
            pool.exec("CREATE TABLE IF NOT EXISTS t (a)", ()).unwrap();
            wait_answer(&port, "/readyz", 200, "ok");
            pool.close().unwrap();
        }
        assert_eq!(*warnings.lock().unwrap(), [""; 0]);
        release(TcpListener::bind(&port).unwrap());
    }
}

#[test]
fn an_app_that_stays_a_spare_is_ready() {
    let mut apps = Apps::new(&["--standbys", "0"]);
    apps.add();
    let (directory, host) = (TempDir::new(), loopback());
    let port = format!("{host}:9101");
    let _spare = App::builder(directory.path())
        .address(&format!("{host}:9001"))
        .cluster([apps.address(0)])
        .standbys(0)
        .node(|node| {
            node.network_latency(Duration::from_millis(30))
                .monitor(&port)
        })
        .start()
        .unwrap();
    wait_answer(&port, "/readyz", 200, "ok");
    wait_metric(&port, "quorate_raft_role{role=\"spare\"}", |is| is == 1.0);
}
