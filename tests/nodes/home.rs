//! A database in a directory: `dqlite:///directory/database`, whose node runs for as long as processes use it.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use crate::common::apps::Certificates;
use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::{TempDir, loopback};
use quorate::dqlite::node::Node;
use quorate::dqlite::{ClusterClient, app::App};
use quorate::{ErrorKind, Pool};

/// The environment variable that passes the database's URL to another process of this program.
const USER: &str = "QUORATE_TEST_USER";
/// The environment variable that sets how often a process is killed while it writes.
const CYCLES: &str = "QUORATE_TEST_CYCLES";
/// The option that runs the node in the process that opens the directory.
const IN_CALLER: &str = "?node_process=caller";

pub(crate) fn url(directory: &TempDir, options: &str) -> String {
    format!("dqlite://{}/data/main{options}", directory.path().display())
}

pub(crate) fn count(pool: &Pool) -> i64 {
    pool.query_row::<(i64,)>("SELECT count(*) FROM t", ())
        .unwrap()
        .0
}

/// Another process that uses a database. It runs each line that it gets, and prints one line in response.
pub(crate) struct User {
    pub(crate) child: Child,
    input: ChildStdin,
    pub(crate) answers: Receiver<String>,
}

impl User {
    pub(crate) fn start(url: &str) -> User {
        User::start_with(url, |command| command)
    }

    pub(crate) fn start_with(url: &str, change: impl FnOnce(&mut Command) -> &mut Command) -> User {
        let mut child = change(&mut Command::new(env::current_exe().unwrap()))
            .args(["--exact", "home::a_user", "--nocapture", "--test-threads=1"])
            .env(USER, url)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (sender, answers) = channel();
        let output = BufReader::new(child.stdout.take().unwrap());
        thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                // The test harness writes to the same line before the first response.
                if let Some((_, answer)) = line.split_once("=> ") {
                    let _ = sender.send(answer.to_owned());
                }
            }
        });
        let input = child.stdin.take().unwrap();
        User {
            child,
            input,
            answers,
        }
    }

    pub(crate) fn ask(&mut self, sql: &str) -> String {
        writeln!(self.input, "{sql}").unwrap();
        self.answers.recv_timeout(DEADLINE).unwrap()
    }

    pub(crate) fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

impl Drop for User {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns how a child ends that calls `exit` and nothing else.
#[allow(unsafe_code)]
fn end_of_a_child() -> ExitStatus {
    // SAFETY: this process runs one test, so no other thread of the program holds a lock that the child needs.
    match unsafe { libc::fork() } {
        // SAFETY: the handlers that run are those of this program and of the library, which expect a fork.
        0 => unsafe { libc::exit(0) },
        child => {
            let mut status = 0;
            // SAFETY: `status` outlives the call.
            assert_eq!(unsafe { libc::waitpid(child, &raw mut status, 0) }, child);
            ExitStatus::from_raw(status)
        }
    }
}

extern "C" fn say_goodbye() {
    println!("\n=> goodbye");
}

/// Not a test, but the program of the other processes.
#[test]
#[allow(unsafe_code)]
fn a_user() {
    let Ok(url) = env::var(USER) else {
        return;
    };
    // SAFETY: the handler is a function of this program.
    assert_eq!(unsafe { libc::atexit(say_goodbye) }, 0);
    let pool = match Pool::open(&url) {
        Ok(pool) => pool,
        Err(error) => {
            println!("\n=> {error}");
            return;
        }
    };
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        if line == "fill" {
            for number in count(&pool)..i64::MAX {
                pool.exec("INSERT INTO t VALUES (?)", (number,)).unwrap();
                println!("\n=> {number}");
            }
        }
        if line == "fork" {
            println!("\n=> {}", end_of_a_child());
            continue;
        }
        let answer = match line.starts_with("SELECT") {
            true => pool
                .query_row::<(i64,)>(&line, ())
                .map(|row| row.0.to_string()),
            false => pool.exec(&line, ()).map(|_| "done".to_owned()),
        };
        println!("\n=> {}", answer.unwrap_or_else(|error| error.to_string()));
    }
    pool.close().unwrap();
    println!("\n=> closed");
}

#[test]
fn one_line_makes_a_database() {
    let directory = TempDir::new();
    let pool = Pool::open(&url(&directory, "")).unwrap();
    pool.exec("CREATE TABLE t (name TEXT)", ()).unwrap();
    pool.exec("INSERT INTO t VALUES (?)", ("brick",)).unwrap();
    let (name,): (String,) = pool.query_row("SELECT name FROM t", ()).unwrap();
    assert_eq!(name, "brick");
    pool.close().unwrap();
    let error = pool.exec("SELECT 1", ()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Closed);

    // All data is there again, for several pools at once, and the node ends with the last of them.
    let open = || Pool::open(&url(&directory, "")).unwrap();
    let (first, second) = (open(), open());
    first.exec("INSERT INTO t VALUES ('panel')", ()).unwrap();
    assert_eq!(count(&second), 2);
    drop(first);
    second.exec("INSERT INTO t VALUES ('beam')", ()).unwrap();
    let cluster = ClusterClient::open(&url(&directory, "")).unwrap();
    second.close().unwrap();
    assert_eq!(cluster.nodes().unwrap().len(), 1);
    drop(cluster);
    let data = directory.path().join("data");
    App::builder(&data).start().unwrap().close().unwrap();
    assert_eq!(count(&open()), 3);
}

#[test]
fn other_processes_use_the_node_and_take_it_over() {
    let directory = TempDir::new();
    let pool = Pool::open(&url(&directory, IN_CALLER)).unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    let mut users = [(); 2].map(|()| User::start(&url(&directory, IN_CALLER)));
    for user in &mut users {
        assert_eq!(user.ask("INSERT INTO t VALUES (1)"), "done");
    }
    assert_eq!(count(&pool), 2);
    pool.close().unwrap();

    // From here on, one of them runs the node.
    let [first, second] = &mut users;
    assert_eq!(first.ask("SELECT count(*) FROM t"), "2");
    assert_eq!(second.ask("INSERT INTO t VALUES (2)"), "done");
    assert_eq!(first.ask("SELECT count(*) FROM t"), "3");
    first.kill();
    assert_eq!(second.ask("INSERT INTO t VALUES (3)"), "done");
    let pool = Pool::open(&url(&directory, IN_CALLER)).unwrap();
    assert_eq!(count(&pool), 4);
}

/// The child does not use the library. The program's own exit handler runs there as well.
#[test]
fn a_forked_child_can_exit() {
    let directory = TempDir::new();
    let mut user = User::start(&url(&directory, IN_CALLER));
    assert_eq!(user.ask("CREATE TABLE t (n)"), "done");
    for _ in 0..5 {
        assert_eq!(user.ask("INSERT INTO t VALUES (1)"), "done");
        assert_eq!(user.ask("fork"), "goodbye");
        let status = user.answers.recv_timeout(DEADLINE).unwrap();
        assert_eq!(status, "exit status: 0");
    }
    assert_eq!(user.ask("SELECT count(*) FROM t"), "5");
}

/// Kills a process while it writes, again and again. Every write that was acknowledged must still be there.
#[test]
fn a_killed_process_loses_no_acknowledged_write() {
    let cycles = env::var(CYCLES).map_or(20, |cycles| cycles.parse::<u32>().unwrap());
    let directory = TempDir::new();
    let pool = Pool::open(&url(&directory, "")).unwrap();
    pool.exec("CREATE TABLE t (n INTEGER PRIMARY KEY)", ())
        .unwrap();
    pool.close().unwrap();
    let mut acknowledged = 0;
    for time in 0..cycles {
        let mut user = User::start(&url(&directory, ""));
        let count: i64 = user.ask("SELECT count(*) FROM t").parse().unwrap();
        // One more write may have been applied, whose response was still in transit.
        assert!(
            (acknowledged..=acknowledged + 1).contains(&count),
            "{acknowledged} rows were acknowledged, and {count} are there"
        );
        let last = user.ask("SELECT coalesce(max(n) + 1, 0) FROM t");
        assert_eq!(last, count.to_string());
        writeln!(user.input, "fill").unwrap();
        for _ in 0..=time % 7 {
            user.answers.recv_timeout(DEADLINE).unwrap();
        }
        user.kill();
        // The last response before the process ended.
        let told = user.answers.iter().last();
        acknowledged = match told {
            Some(last) => last.parse::<i64>().unwrap() + 1,
            None => count + 1 + i64::from(time % 7),
        };
    }
    let left = count(&Pool::open(&url(&directory, "")).unwrap());
    assert!((acknowledged..=acknowledged + 1).contains(&left));
    println!("{cycles} cycles, {acknowledged} rows acknowledged, none lost");
}

#[test]
fn a_single_database_becomes_the_first_of_a_cluster() {
    let directories = [(); 3].map(|()| TempDir::new());
    let host = loopback();
    let address = |index| format!("{host}:{}", 9001 + index);
    let pool = Pool::open(&url(&directories[0], "")).unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();

    // The database is in use, and cannot change its address.
    let with_address = format!("?node_linger=0&address={}", address(0));
    let error = Pool::open(&url(&directories[0], &with_address)).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Config, "{error}");
    pool.close().unwrap();

    let mut pools = vec![Pool::open(&url(&directories[0], &with_address)).unwrap()];
    for (index, directory) in directories.iter().enumerate().skip(1) {
        let options = format!(
            "?node_linger=0&address={}&join={}",
            address(index),
            address(0)
        );
        pools.push(Pool::open(&url(directory, &options)).unwrap());
    }
    for pool in &pools {
        let pool = pool.within(DEADLINE);
        pool.exec("INSERT INTO t VALUES (2)", ()).unwrap();
    }
    let cluster = ClusterClient::open(&format!("dqlite://{}/main", address(1))).unwrap();
    crate::common::wait_for("three voters", DEADLINE, || {
        let nodes = cluster.nodes().ok()?;
        let voters = nodes.iter().filter(|node| node.role as u64 == 0);
        (voters.count() == 3).then_some(())
    });
    // The cluster continues without its first member, also for a pool that has stored the list from before the others joined.
    let stale = format!("- ID: 1\n  Address: {}\n  Role: 0\n", address(0));
    let [new, list] = ["new", "data/cluster.yaml"].map(|name| directories[1].path().join(name));
    std::fs::write(&new, stale).unwrap();
    std::fs::rename(new, list).unwrap();
    pools.remove(0).close().unwrap();
    assert_eq!(count(&pools[0].within(DEADLINE)), 4);
    // The notes in its directory lead it back to the cluster.
    let back = Pool::open(&url(&directories[0], "")).unwrap();
    assert_eq!(count(&back.within(DEADLINE)), 4);

    // A database with data of its own cannot join a cluster.
    let lonely = TempDir::new();
    let pool = Pool::open(&url(&lonely, "")).unwrap();
    pool.exec("CREATE TABLE own (n)", ()).unwrap();
    pool.close().unwrap();
    let options = format!("?node_linger=0&address={}&join={}", address(7), address(0));
    let error = Pool::open(&url(&lonely, &options)).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Config, "{error}");
    assert!(error.message().contains("database of its own"), "{error}");
    let pool = Pool::open(&url(&lonely, "")).unwrap();
    pool.exec("INSERT INTO own VALUES (1)", ()).unwrap();
}

#[test]
fn two_databases_are_one_over_tls() {
    let directories = [(); 2].map(|()| TempDir::new());
    let certificates = Certificates::new(&directories[0].path().join("tls"));
    let host = loopback();
    let tls = format!(
        "&sslmode=verify-ca&sslcert={}&sslkey={}&sslrootcert={}",
        certificates.path("cluster.crt"),
        certificates.path("cluster.key"),
        certificates.path("ca.crt")
    );
    let first = format!("?node_linger=0&address={host}:9001{tls}");
    let options = format!("?node_linger=0&address={host}:9002&join={host}:9001{tls}");
    let first = Pool::open(&url(&directories[0], &first)).unwrap();
    first.exec("CREATE TABLE t (n)", ()).unwrap();
    let mut second = Pool::open(&url(&directories[1], &options)).unwrap();
    second
        .within(DEADLINE)
        .exec("INSERT INTO t VALUES (1)", ())
        .unwrap();
    assert_eq!(count(&first), 1);
    // The second has no data of its own. It opens again all the same, with the same options or with none.
    for options in [options.as_str(), &tls.replacen('&', "?", 1)] {
        second.close().unwrap();
        second = Pool::open(&url(&directories[1], options)).unwrap();
        assert_eq!(count(&second.within(DEADLINE)), 1);
    }
    // A client without a certificate is refused.
    let plain = Pool::open(&format!("dqlite://{host}:9001/main")).unwrap();
    let plain = plain.within(Duration::from_millis(500));
    plain.exec("SELECT 1", ()).unwrap_err();
}

#[test]
fn timed_a_directory_in_use_is_refused_and_the_process_named() {
    let directory = TempDir::new();
    let address = format!("{}:9001", loopback());
    let node = Node::builder(1, &address, directory.path().join("data"));
    let node = node.start().unwrap();
    let start = Instant::now();
    let error = Pool::open(&url(&directory, "")).unwrap_err();
    assert!(start.elapsed() < Duration::from_secs(5));
    assert_eq!(error.kind(), ErrorKind::Node, "{error}");
    let holder = format!("process {}", std::process::id());
    assert!(error.message().contains(&holder), "{error}");
    node.stop().unwrap();
    // Afterwards the directory opens as a node at its old address.
    let pool = Pool::open(&url(&directory, "")).unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    let other = Pool::open(&format!("dqlite://{address}/main")).unwrap();
    assert_eq!(count(&other), 0);
}

#[test]
fn a_copy_of_a_directory_is_a_database_of_its_own() {
    let directory = TempDir::new();
    let pool = Pool::open(&url(&directory, "")).unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    pool.close().unwrap();
    let copy = TempDir::new();
    fs::create_dir(copy.path().join("data")).unwrap();
    for file in fs::read_dir(directory.path().join("data")).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), copy.path().join("data").join(file.file_name())).unwrap();
    }
    let pools = [&directory, &copy].map(|one| Pool::open(&url(one, "")).unwrap());
    pools[0].exec("INSERT INTO t VALUES (1)", ()).unwrap();
    assert_eq!(pools.map(|pool| count(&pool)), [1, 0]);
}

#[test]
fn a_directory_that_cannot_be_opened_returns_the_cause() {
    let directory = TempDir::new();
    let file = directory.path().join("file");
    fs::write(&file, "not a database").unwrap();
    let listener = TcpListener::bind((loopback(), 9001)).unwrap();
    let taken = listener.local_addr().unwrap();
    let path = directory.path().display();
    for (url, kind, part) in [
        (
            "dqlite:///main".to_owned(),
            ErrorKind::Config,
            "dqlite:///directory/database",
        ),
        (
            format!("dqlite://{path}/data/"),
            ErrorKind::Config,
            "no database",
        ),
        (
            format!("dqlite://{path}/file/main"),
            ErrorKind::Node,
            "not a directory",
        ),
        (
            format!("dqlite://{path}/data/main?join={taken}"),
            ErrorKind::Config,
            "option address",
        ),
        (
            format!("dqlite://{path}/data/main?address=x"),
            ErrorKind::Config,
            "host:port",
        ),
        (
            format!("dqlite://{path}/data/main?node_linger=0&address={taken}"),
            ErrorKind::Node,
            "in use",
        ),
        (
            format!("dqlite://{taken}/main?node_linger=0&address={taken}"),
            ErrorKind::Config,
            "dqlite:///directory",
        ),
    ] {
        let error = Pool::open(&url).unwrap_err();
        assert_eq!(error.kind(), kind, "{url}: {error}");
        assert!(error.message().contains(part), "{url}: {error}");
    }
    // The failures leave nothing behind that prevents the next start.
    let free = format!("{}:9001", loopback());
    let pool = Pool::open(&format!(
        "dqlite://{path}/data/main?node_linger=0&address={free}"
    ))
    .unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();

    // A URL with a store and no host keeps its earlier meaning.
    let cluster = Cluster::start(1);
    let store = directory.path().join("nodes.yaml");
    fs::write(&store, format!("- Address: {}\n", cluster.address(0))).unwrap();
    let pool = Pool::open(&format!("dqlite:///main?store={}", store.display())).unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
}

#[test]
fn an_error_names_the_directory() {
    let directory = TempDir::new();
    let path = directory.path().canonicalize().unwrap();
    for process in ["caller", "auto"] {
        let place = path.join(process);
        let pool = Pool::open(&format!(
            "dqlite://{}/app?node_process={process}",
            place.display()
        ))
        .unwrap();
        let error = pool.exec("SELEC", ()).unwrap_err();
        pool.close().unwrap();
        let start = format!("{}: database error", place.display());
        assert!(error.to_string().starts_with(&start), "{error}");
    }
}
