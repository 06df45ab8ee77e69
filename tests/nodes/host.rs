//! The process of its own in which the node of a directory runs.

use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use quorate::dqlite::app::App;
use quorate::{Config, ErrorKind, Outcome, Pool, TransactionMode};
use rustix::process::{Pid, Signal, geteuid, kill_process, kill_process_group};

use crate::common::cluster::DEADLINE;
use crate::common::{TempDir, program_path, wait_for};
use crate::home::{User, count, url};

/// The environment variable that sets for how many seconds eight processes connect, write and close.
const SECONDS: &str = "QUORATE_TEST_SECONDS";
/// The environment variable that passes the database's URL to those processes.
const WRITER: &str = "QUORATE_TEST_WRITER";
/// Longer than any test takes, however slow the machine is.
const LINGERS: &str = "?node_linger=120s";

fn data(directory: &TempDir) -> PathBuf {
    directory.path().join("data")
}

/// Returns the hosts of the directory that have not ended.
fn hosts(directory: &TempDir) -> Vec<Pid> {
    let end = format!(
        "\0{}\0",
        fs::canonicalize(directory.path())
            .unwrap()
            .join("data")
            .display()
    );
    let is_host = |process: &Path| {
        let words = fs::read_to_string(process.join("cmdline")).unwrap_or_default();
        words.starts_with("quorate\0host\0") && words.ends_with(&end)
    };
    let processes = fs::read_dir("/proc").unwrap().flatten();
    processes
        .filter(|process| is_host(&process.path()))
        .filter_map(|process| Pid::from_raw(process.file_name().to_str()?.parse().ok()?))
        .collect()
}

pub(crate) fn host(directory: &TempDir) -> Pid {
    wait_for("one host", DEADLINE, || match hosts(directory)[..] {
        [host] => Some(host),
        _ => None,
    })
}

fn wait_for_no_host(directory: &TempDir) {
    wait_for("the end of the host", DEADLINE, || {
        hosts(directory).is_empty().then_some(())
    });
}

fn with_table(url: &str) -> Pool {
    let pool = Pool::open(url).unwrap();
    pool.exec("CREATE TABLE IF NOT EXISTS t (n)", ()).unwrap();
    pool
}

fn insert_and_close(url: &str) {
    let pool = with_table(url);
    pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    pool.close().unwrap();
}

/// Connects for each of some requests, until the node stays. A node that is slow to finish its writes is stopped.
fn linger(directory: &TempDir) -> Pid {
    wait_for("a node that stays", DEADLINE, || {
        insert_and_close(&url(directory, LINGERS));
        hosts(directory).pop()
    })
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

#[test]
fn the_option_chooses_the_process_and_a_message_names_it() {
    let directory = TempDir::new();
    for (process, is_separate) in [("auto", true), ("separate", true), ("caller", false)] {
        let options = format!("?node_process={process}&node_linger=0");
        let mut config = Config::parse(&url(&directory, &options)).unwrap();
        let messages = Arc::new(Mutex::new(String::new()));
        let told = Arc::clone(&messages);
        config.set_log(move |_, text| *told.lock().unwrap() += &format!("{text}\n"));
        let pool = Pool::with_config(config).unwrap();
        let expected = match is_separate {
            true => format!("runs in process {}\n", host(&directory).as_raw_nonzero()),
            false => "runs in this process: node_process is `caller`\n".into(),
        };
        assert!(messages.lock().unwrap().contains(&expected), "{messages:?}");
        pool.close().unwrap();
        assert_eq!(hosts(&directory), []);
        assert!(!data(&directory).join("quorate.sock").exists());
    }
}

#[test]
fn a_crash_is_the_error_of_one_call_and_names_the_statement() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    let sql = "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s) SELECT i FROM s";
    let mut attempts = 0;
    let crashed = pool.transaction(TransactionMode::Immediate, |transaction| {
        attempts += 1;
        transaction.exec("INSERT INTO t VALUES (2)", ())?;
        let mut rows = transaction.query(sql, ())?;
        let main_thread = host(&directory);
        crate::engine::kill_thread(main_thread, main_thread, Signal::ABORT);
        while rows.next()?.is_some() {}
        Ok::<_, quorate::Error>(())
    });
    let error = crashed.unwrap_err();
    assert_eq!((error.kind(), attempts), (ErrorKind::Node, 1), "{error}");
    assert!(error.message().contains("crashed (SIGABRT"), "{error}");
    assert!(error.message().contains(sql), "{error}");
    assert!(error.message().contains(" main (quorate+0x"), "{error}");
    assert_eq!(count(&pool), 1);

    // The node comes back even if no call needs it.
    let killed = host(&directory);
    kill_process(killed, Signal::KILL).unwrap();
    wait_for("another host", DEADLINE, || {
        hosts(&directory).into_iter().find(|host| *host != killed)
    });
    let rows: (i64,) = wait_for("the rows", DEADLINE, || {
        pool.query_row("SELECT count(*) FROM t", ()).ok()
    });
    assert_eq!(rows, (1,));
}

#[test]
fn a_transaction_outlives_the_first_user_and_its_signals() {
    let directory = TempDir::new();
    let mut first = User::start_with(&url(&directory, ""), |command| command.process_group(0));
    assert_eq!(first.ask("CREATE TABLE t (n)"), "done");
    let pool = Pool::open(&url(&directory, "")).unwrap();
    let mut connection = pool.acquire().unwrap();
    connection.exec("BEGIN IMMEDIATE", ()).unwrap();
    connection.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    kill_process(host(&directory), Signal::TERM).unwrap();
    kill_process_group(Pid::from_child(&first.child), Signal::KILL).unwrap();
    first.child.wait().unwrap();
    // The host has no copy of the first user's standard output.
    assert_eq!(first.answers.iter().count(), 0);
    connection.exec("COMMIT", ()).unwrap();
    assert_eq!(count(&pool), 1);
}

#[test]
fn a_deleted_socket_comes_back() {
    let directory = TempDir::new();
    let first = with_table(&url(&directory, ""));
    fs::remove_file(data(&directory).join("quorate.sock")).unwrap();
    assert_eq!(count(&Pool::open(&url(&directory, "")).unwrap()), 0);
    first.close().unwrap();
}

#[test]
fn the_host_ends_with_a_user_that_is_killed() {
    let directory = TempDir::new();
    let mut user = User::start(&url(&directory, ""));
    assert_eq!(user.ask("CREATE TABLE t (n)"), "done");
    user.kill();
    wait_for_no_host(&directory);
    App::builder(data(&directory))
        .start()
        .unwrap()
        .close()
        .unwrap();
}

#[test]
fn a_process_that_connects_for_each_request_keeps_the_node() {
    let directory = TempDir::new();
    let host = linger(&directory);
    let pool = Pool::open(&url(&directory, LINGERS)).unwrap();
    assert_eq!(hosts(&directory), [host]);
    let rows = count(&pool);
    pool.close().unwrap();

    // The directory can be copied, and replaced by the copy, while the node stays.
    let backup = TempDir::new();
    copy(&data(&directory), &data(&backup));
    linger(&directory);
    for file in fs::read_dir(data(&directory)).unwrap() {
        let file = file.unwrap();
        if file.file_name() != "info.yaml" {
            fs::remove_file(file.path()).unwrap();
        }
    }
    copy(&data(&backup), &data(&directory));
    let pool = Pool::open(&url(&directory, LINGERS)).unwrap();
    assert_eq!(count(&pool), rows);
    pool.close().unwrap();

    // It can be removed, and an app can have it.
    linger(&directory);
    fs::remove_dir_all(data(&directory)).unwrap();
    let pool = with_table(&url(&directory, LINGERS));
    assert_eq!(count(&pool), 0);
    pool.close().unwrap();
    linger(&directory);
    App::builder(data(&directory))
        .start()
        .unwrap()
        .close()
        .unwrap();

    insert_and_close(&url(&directory, "?node_linger=50ms"));
    wait_for_no_host(&directory);
}

#[test]
fn nothing_is_acknowledged_into_a_removed_directory() {
    for options in ["", "?node_process=caller"] {
        let directory = TempDir::new();
        let old = with_table(&url(&directory, options));
        // The node may still be creating the files for its next writes.
        wait_for("the removal", DEADLINE, || {
            fs::remove_dir_all(data(&directory)).ok()
        });
        for _ in 0..2 {
            let error = old.exec("INSERT INTO t VALUES (1)", ()).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Node, "{error}");
            assert!(error.message().contains("was removed"), "{error}");
        }
        let new = with_table(&url(&directory, options));
        new.exec("INSERT INTO t VALUES (2)", ()).unwrap();
        let error = old.exec("INSERT INTO t VALUES (1)", ()).unwrap_err();
        assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
        drop(old);
        new.close().unwrap();
        let again = Pool::open(&url(&directory, "?node_linger=0")).unwrap();
        assert_eq!(count(&again), 1);
    }
}

#[test]
fn without_the_program_the_node_runs_in_the_caller() {
    let directory = TempDir::new();
    // `false` stands for a release without the command `host`.
    for program in ["/nowhere/quorate", "/bin/false"] {
        let start = |options| {
            User::start_with(&url(&directory, options), |command| {
                command.env("QUORATE_PROGRAM", program)
            })
        };
        let refused = start("?node_process=separate")
            .answers
            .recv_timeout(DEADLINE)
            .unwrap();
        assert!(
            refused.contains("node_process") && refused.contains(program),
            "{refused}"
        );
        let mut user = start("");
        assert_eq!(user.ask("CREATE TABLE IF NOT EXISTS t (n)"), "done");
        // A process that has the program uses that node, and starts a host when it is gone.
        let pool = Pool::open(&url(&directory, "?node_linger=0")).unwrap();
        assert_eq!((count(&pool), hosts(&directory)), (0, vec![]));
        user.kill();
        assert_eq!(count(&pool), 0);
        host(&directory);
        pool.close().unwrap();
    }
}

/// 0.1.0 speaks dqlite's protocol on the socket in the directory.
#[test]
fn a_client_that_knows_no_hosts_is_a_user() {
    let directory = TempDir::new();
    let pool = with_table(&url(&directory, ""));
    let socket = data(&directory).join("quorate.sock");
    assert_eq!(fs::metadata(&socket).unwrap().mode() & 0o777, 0o600);
    let mut config = Config::parse("dqlite://127.0.0.1:1/main").unwrap();
    config.set_dial(move |_, _| Ok(UnixStream::connect(&socket)?.into()));
    let old = Pool::with_config(config).unwrap();
    let mut connection = old.acquire().unwrap();
    connection.exec("BEGIN IMMEDIATE", ()).unwrap();
    pool.close().unwrap();
    connection.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    connection.exec("COMMIT", ()).unwrap();
    drop(connection);
    old.close().unwrap();
    wait_for_no_host(&directory);
    assert_eq!(count(&Pool::open(&url(&directory, "")).unwrap()), 1);
}

#[test]
fn root_does_not_lock_out_the_owner() {
    const OWNER: u32 = 43_301;
    let directory = TempDir::new();
    fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let is_open = |folder: &Path| fs::metadata(folder).unwrap().mode() & 1 != 0;
    fs::create_dir(data(&directory)).unwrap();
    if !geteuid().is_root()
        || !directory.path().ancestors().all(is_open)
        || chown(data(&directory), Some(OWNER), Some(OWNER)).is_err()
    {
        return quorate_testing::not_run(
            "it needs root, and a temporary directory that another user can have",
        );
    }
    for _ in 0..2 {
        insert_and_close(&url(&directory, "?node_linger=0"));
    }
    let in_root = Pool::open(&url(&directory, "?node_process=caller")).unwrap_err();
    let as_app = App::builder(data(&directory)).start().unwrap_err();
    for error in [in_root, as_app] {
        assert!(error.message().contains("belong to user 43301"), "{error}");
    }
    for file in fs::read_dir(data(&directory)).unwrap() {
        let file = file.unwrap();
        assert_eq!(file.metadata().unwrap().uid(), OWNER, "{file:?}");
    }
}

#[test]
fn the_command_is_not_for_people() {
    let mut command = Command::new(program_path());
    let done = command
        .args(["host", "/nowhere"])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let message = String::from_utf8_lossy(&done.stderr);
    assert!(
        !done.status.success() && message.contains("quorate node"),
        "{message}"
    );
}

/// Not a test, but the program of the processes of the next one.
#[test]
fn a_writer() {
    let Ok(url) = env::var(WRITER) else {
        return;
    };
    let time = Duration::from_secs(env::var(SECONDS).unwrap().parse().unwrap());
    let (start, mut rows) = (Instant::now(), 0_u32);
    while rows < 3 || start.elapsed() < time {
        let pool = Pool::open(&url).unwrap();
        pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();
        pool.close().unwrap();
        rows += 1;
        // Without pauses, the node would never be without a user.
        let pause = std::process::id()
            .wrapping_mul(rows)
            .wrapping_mul(2_654_435_761)
            >> 25;
        thread::sleep(Duration::from_millis(pause.into()));
    }
    println!("\n=> {rows}");
}

/// Half of them stop the node whenever they are its last user.
#[test]
fn eight_processes_connect_write_and_close() {
    let seconds = env::var(SECONDS).unwrap_or_else(|_| "2".into());
    let directory = TempDir::new();
    with_table(&url(&directory, "")).close().unwrap();
    let start = |number: usize| {
        let options = ["?busy_timeout=30s", "?busy_timeout=30s&node_linger=0"][number % 2];
        Command::new(env::current_exe().unwrap())
            .args(["--exact", "host::a_writer", "--nocapture"])
            .env(WRITER, url(&directory, options))
            .env(SECONDS, &seconds)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap()
    };
    let mut rows = 0;
    for writer in (0..8).map(start).collect::<Vec<_>>() {
        let done = writer.wait_with_output().unwrap();
        let output = String::from_utf8(done.stdout).unwrap();
        assert!(done.status.success(), "{output}");
        let told = output.lines().find_map(|line| line.strip_prefix("=> "));
        rows += told.unwrap().parse::<i64>().unwrap();
    }
    let pool = Pool::open(&url(&directory, "?node_linger=0")).unwrap();
    assert_eq!(count(&pool), rows);
    println!("{seconds} s, {rows} times opened, written and closed, no error");
}
