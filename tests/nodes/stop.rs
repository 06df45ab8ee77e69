//! Nodes whose libdqlite hangs or would abort when they end. The
//! program that embeds them continues.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{LazyLock, OnceLock};
use std::time::{Duration, Instant};

use quorate::dqlite::node::{Node, NodeBuilder};
use quorate::{ErrorKind, Outcome};
use quorate_testing::{TempDir, c_library, loopback, wait_for};
use rustix::process::{Pid, Signal, kill_process};

const LIMIT: Duration = Duration::from_millis(300);
/// Much longer than the limit, and much shorter than forever.
const SOON: Duration = Duration::from_secs(8);
/// The failure domain whose nodes do not stop.
const HANGS: u64 = 1;

/// Returns a library that has the functions of libdqlite but no
/// server, built once for this program.
fn fake_library() -> PathBuf {
    static BUILT: OnceLock<(TempDir, PathBuf)> = OnceLock::new();
    let (_, path) = BUILT.get_or_init(|| {
        let directory = TempDir::new();
        let path = c_library("fake_libdqlite.c", &directory);
        (directory, path)
    });
    path.clone()
}

fn node(directory: &TempDir) -> NodeBuilder {
    // Nothing listens at this address. All starts of a directory must use the same one.
    static ADDRESS: LazyLock<String> = LazyLock::new(|| format!("{}:9001", loopback()));
    Node::builder(1, &ADDRESS, directory.path().join("node"))
        .library(fake_library())
        .stop_timeout(LIMIT)
}

#[test]
fn timed_a_node_that_does_not_stop_is_abandoned_and_keeps_its_directory() {
    for is_dropped in [false, true] {
        let directory = TempDir::new();
        let running = node(&directory).failure_domain(HANGS).start().unwrap();
        let start = Instant::now();
        if is_dropped {
            drop(running);
        } else {
            let error = running.stop().unwrap_err();
            assert_eq!(
                (error.kind(), error.outcome()),
                (ErrorKind::Timeout, Outcome::Unknown)
            );
            assert!(error.message().contains("given up"), "{error}");
        }
        assert!(
            (LIMIT..SOON).contains(&start.elapsed()),
            "{:?}",
            start.elapsed()
        );
        // Its thread may still write to the directory.
        let error = node(&directory).start().unwrap_err();
        assert!(error.message().contains("in use"), "{error}");
    }
}

#[test]
fn a_node_that_cannot_be_destroyed_does_not_end_the_program() {
    let directory = TempDir::new();
    for _ in 0..2 {
        node(&directory).start().unwrap().stop().unwrap();
        drop(node(&directory).start().unwrap());
    }
}

#[test]
fn the_program_ends_at_a_signal_even_if_its_node_hangs() {
    for domain in [0, HANGS] {
        let directory = TempDir::new();
        let mut child = Command::new(env!("CARGO_BIN_EXE_quorate"))
            .args([
                "node",
                "--die-with-parent",
                "--id",
                "1",
                "--stop-timeout",
                "300",
            ])
            .args(["--failure-domain", &domain.to_string()])
            .args(["--address", &format!("{}:9001", loopback())])
            .arg("--dir")
            .arg(directory.path().join("node"))
            .env("QUORATE_LIBDQLITE", fake_library())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        let mut out = std::io::BufReader::new(child.stdout.take().unwrap());
        std::io::BufRead::read_line(&mut out, &mut line).unwrap();
        assert!(line.starts_with("ready"), "{line}");
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
        wait_for("the program ends", SOON, || child.try_wait().unwrap());
        let ended = child.wait_with_output().unwrap();
        let told = String::from_utf8_lossy(&ended.stderr);
        assert!(ended.status.success(), "{}: {told}", ended.status);
        assert_eq!(told.contains("given up"), domain == HANGS, "{told}");
    }
}
