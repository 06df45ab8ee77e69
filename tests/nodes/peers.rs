//! The address of a node leads to somebody else, or to nobody. A proxy at that address stands for DNS.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use quorate::Pool;
use quorate::dqlite::ClusterClient;
use quorate::dqlite::app::App;
use quorate::dqlite::node::{BOOTSTRAP_ID_HASHED, Node, inspect};
use quorate::dqlite::store::NodeRole;

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::proxy::Proxy;
use crate::common::raw::{frame, text};
use crate::common::{TempDir, loopback, wait_for};
use crate::liveness::make_leader;

/// The node whose address the tests redirect. It is the first, so that of another cluster has its id.
const MOVED: usize = 0;
const CONNECT: u8 = 11;
/// Kinds of raft's messages.
const APPEND_ENTRIES: u64 = 1;
const VOTE_RESULT: u64 = 4;

/// Three voters, of which [`MOVED`] follows, and listens at `place`.
struct Scene {
    cluster: Cluster,
    name: Proxy,
    place: String,
}

impl Scene {
    fn new() -> Scene {
        let mut cluster = Cluster::start(3);
        make_leader(&cluster, 1);
        cluster.kill(MOVED);
        let place = format!("{}:9001", loopback());
        let name = Proxy::start_at(cluster.address(MOVED), &place);
        cluster.set_options(&["--bind", &place]);
        cluster.restart(MOVED);
        let scene = Scene {
            cluster,
            name,
            place,
        };
        scene.assert_reached();
        scene
    }

    fn misdirect(&self, target: &str) {
        self.name.set_target(target);
        self.name.reset();
    }

    /// Returns how often each of the other nodes has logged `cause`.
    fn reports(&self, cause: &str) -> [usize; 2] {
        [1, 2].map(|index| self.cluster.log(index).matches(cause).count())
    }

    fn await_report(&self, cause: &str) {
        wait_for(cause, DEADLINE, || {
            (self.reports(cause) != [0; 2]).then_some(())
        });
    }

    /// Writes through the other nodes, and waits until the entry is on the disk of [`MOVED`].
    fn assert_reached(&self) {
        let hosts = self.cluster.addresses()[1..].join(",");
        let pool = Pool::open(&format!("dqlite://{hosts}/test")).unwrap();
        let write = "DROP TABLE IF EXISTS t; CREATE TABLE t (a)";
        wait_for("a write", DEADLINE, || pool.exec(write, ()).ok());
        let end = |index| {
            Some(
                inspect(self.cluster.data_directory(index))
                    .ok()?
                    .last_entry
                    .index,
            )
        };
        let goal = wait_for("the logs", DEADLINE, || Some(end(1)?.max(end(2)?)));
        wait_for("the node catches up", DEADLINE, || {
            (end(MOVED)? >= goal).then_some(())
        });
        assert!(!self.cluster.has_lost_a_node());
    }
}

/// Starts a server that answers each connection with `answer`, and then reads it to its end.
fn other_server(answer: &'static [u8]) -> String {
    let listener = TcpListener::bind((loopback(), 0)).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            std::thread::spawn(move || {
                stream.write_all(answer)?;
                io::copy(&mut stream, &mut io::sink())
            });
        }
    });
    address
}

#[test]
fn a_wrong_peer_takes_nothing_is_logged_once_and_is_left() {
    let scene = Scene::new();
    let other = Cluster::start(1);
    let web = other_server(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    let (one, two) = (scene.cluster.address(1), scene.cluster.address(2));
    // Node 2 and node 3 both call, since the node that hears nothing asks them for votes.
    for (target, causes) in [
        (
            one,
            ["has this node's own id", "leads to node 2 at"].as_slice(),
        ),
        (two, &["leads to node 3 at"]),
        (other.address(0), &["the same id in another cluster"]),
        (&web, &["no dqlite node"]),
    ] {
        scene.misdirect(target);
        causes.iter().for_each(|cause| scene.await_report(cause));
        let dials = scene.name.stats().connections;
        wait_for("further attempts", DEADLINE, || {
            (scene.name.stats().connections > dials + 2).then_some(())
        });
        for cause in causes {
            assert_eq!(scene.reports(cause).iter().max(), Some(&1), "{cause}");
        }
    }
    // The connections that exist stay as they are.
    scene.name.set_target(&scene.place);
    scene.assert_reached();
    // A first node that an outsider calls would stop.
    assert!(!other.has_lost_a_node(), "{}", other.log(0));
    assert_eq!(other.leader(), 0);
}

#[test]
fn a_server_that_says_nothing_is_left() {
    let scene = Scene::new();
    scene.misdirect(&other_server(b""));
    scene.await_report("does not answer");
    scene.name.set_target(&scene.place);
    scene.assert_reached();
}

fn words(words: &[u64]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_le_bytes()).collect()
}

/// Calls as the node `id`. `more` follows the greeting of a released node.
fn call(address: &str, id: u64, more: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    let own = text(&format!("{}:9009", loopback()));
    let body = [&words(&[id]), &own, more].concat();
    let greeting = [words(&[1]), frame(CONNECT, 0, &body)].concat();
    stream.write_all(&greeting).unwrap();
    stream
}

fn message(kind: u64, header: &[u64]) -> Vec<u8> {
    [words(&[kind, header.len() as u64 * 8]), words(header)].concat()
}

/// Sends the last bytes, and returns what the node has written until it has handled them.
fn finish(mut stream: TcpStream, last: &[u8]) -> Vec<u8> {
    stream.write_all(last).unwrap();
    stream.shutdown(std::net::Shutdown::Write).unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    answer
}

/// Returns the term of the first node. It is the third word of two files, which are written in turn.
fn term(cluster: &Cluster) -> u64 {
    let read = |name| {
        let bytes = std::fs::read(cluster.data_directory(0).join(name)).ok()?;
        Some(u64::from_le_bytes(bytes.get(16..24)?.try_into().unwrap()))
    };
    read("metadata1").max(read("metadata2")).unwrap()
}

#[test]
fn what_a_released_node_sends_to_the_wrong_peer_aborts_nobody() {
    let mut cluster = Cluster::start(2);
    make_leader(&cluster, 0);
    for id in [0, 1, 2] {
        let heartbeat = message(APPEND_ENTRIES, &[term(&cluster), 0, 0, 0, 0, 0]);
        assert_eq!(finish(call(cluster.address(0), id, &[]), &heartbeat), b"");
    }
    cluster.kill(1);
    let mut led = Instant::now();
    wait_for("the leader becomes a candidate", DEADLINE, || {
        // A pre-vote for a candidate with a later term.
        let vote = message(VOTE_RESULT, &[term(&cluster) + 5, 1, 1]);
        finish(call(cluster.address(0), 2, &[]), &vote);
        if cluster.leader_now().is_some() {
            led = Instant::now();
        }
        // Three election timeouts.
        (led.elapsed() > Duration::from_millis(1350)).then_some(())
    });
    assert!(cluster.log(0).contains("are meant for another node"));
    cluster.restart(1);
    cluster.leader();
    assert!(!cluster.has_lost_a_node());
}

#[test]
fn only_the_node_that_is_meant_takes_a_message() {
    let cluster = Cluster::start(2);
    let (own, mark) = (cluster.address(0), u64::from_le_bytes(*b"PEERNAME"));
    // The id, the address and the distance of the term in the greeting, the verdict, and whether raft sees the message.
    for (id, address, distance, verdict, is_taken) in [
        (1, own, 0, 1, true),
        (1, "proxy:1", 0, 1, true),
        (7, own, 0, 2, false),
        (7, "other:1", 0, 3, false),
        (1, "other:1", 1_000_000, 4, false),
    ] {
        let before = term(&cluster);
        let more = [words(&[mark, 1, before + distance, id]), text(address)].concat();
        let heartbeat = message(APPEND_ENTRIES, &[before + 1000, 1000, before, 0, 0, 0]);
        let answer = finish(call(own, 2, &more), &heartbeat);
        assert_eq!(answer[..16], words(&[mark, verdict]), "{id} {address}");
        assert_eq!(term(&cluster) >= before + 1000, is_taken, "{id} {address}");
    }
    // A greeting that is cut short is that of a released node.
    let whole = [words(&[mark, 1, 1, 1]), text("a-long-name:9001")].concat();
    for size in (0..whole.len()).step_by(8) {
        assert_eq!(finish(call(own, 2, &whole[..size]), &[]), b"", "{size}");
    }
}

#[test]
fn an_empty_first_node_joins_no_caller_that_means_another_host() {
    let (directory, host) = (TempDir::new(), loopback());
    // The system resolves this name to 127.0.0.1, where the port was free a moment ago.
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
    let port = port.unwrap().port();
    let first = App::builder(directory.path()).address(&format!("localhost:{port}"));
    let start = std::thread::spawn(move || first.listen_first(true).start());
    let mark = u64::from_le_bytes(*b"PEERNAME");
    let mut body = [words(&[2]), text(&format!("{host}:9002"))].concat();
    body.extend([words(&[mark, 1, 1, 3]), text("db-0.other:9001")].concat());
    let greeting = [words(&[1]), frame(CONNECT, 0, &body)].concat();
    wait_for("the start", DEADLINE, || {
        // The port is closed for a moment.
        drop(TcpStream::connect(("127.0.0.1", port)).and_then(|mut to| to.write_all(&greeting)));
        start.is_finished().then_some(())
    });
    assert_eq!(start.join().unwrap().unwrap().id(), BOOTSTRAP_ID_HASHED);
}

#[test]
fn dials_that_hang_delay_nobody_and_end_with_the_membership() {
    /// Twice the threads of libuv's pool.
    const SILENT: usize = 8;
    let (directory, host) = (TempDir::new(), loopback());
    let address = |id: u64| format!("{host}:{}", 9000 + id);
    let (dials, release) = (Arc::new(AtomicUsize::new(0)), Arc::new(OnceLock::new()));
    let (count, released) = (Arc::clone(&dials), Arc::clone(&release));
    let node = |id: u64| Node::builder(id, &address(id), directory.path().join(id.to_string()));
    let first = node(1).dial(move |address, _| {
        if !address.starts_with("silent") {
            return TcpStream::connect(address).map(Into::into);
        }
        count.fetch_add(1, Ordering::Relaxed);
        wait_for("the release", DEADLINE * 3, || released.get().copied());
        Err(io::ErrorKind::TimedOut.into())
    });
    let _nodes = [first, node(2)].map(|node| node.start().unwrap());
    let url = format!("dqlite://{}/test", address(1));
    let client = ClusterClient::open(&url).unwrap();
    let silent = (10..).take(SILENT);
    for id in silent.clone() {
        client.add(id, &format!("silent-{id}:1")).unwrap();
        client.assign(id, NodeRole::StandBy).unwrap();
    }
    wait_for("all dials hang", DEADLINE, || {
        (dials.load(Ordering::Relaxed) == SILENT).then_some(())
    });
    client.add(2, &address(2)).unwrap();
    client.assign(2, NodeRole::Voter).unwrap();
    // This needs a new segment of the log.
    let large = "CREATE TABLE t AS SELECT zeroblob(9000000) AS a";
    Pool::open(&url).unwrap().exec(large, ()).unwrap();

    silent.for_each(|id| client.remove(id).unwrap());
    release.set(()).unwrap();
    let mut last = (0, Instant::now());
    wait_for("the dials end", DEADLINE, || {
        let count = dials.load(Ordering::Relaxed);
        if count != last.0 {
            last = (count, Instant::now());
        }
        // A dial is repeated after a second.
        (last.1.elapsed() > Duration::from_secs(2)).then_some(())
    });
}
