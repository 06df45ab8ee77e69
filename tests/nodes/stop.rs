//! Nodes that hang when they end. The program that embeds them continues.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use quorate::dqlite::node::Node;
use quorate::{ErrorKind, Outcome};
use quorate_testing::cluster::DEADLINE;
use quorate_testing::raw::Raw;
use quorate_testing::{TempDir, c_library, loopback, wait_for};
use rustix::process::{Pid, Signal, kill_process};

const LIMIT: Duration = Duration::from_millis(300);
/// Much longer than the limit, and much shorter than forever.
const SOON: Duration = Duration::from_secs(8);

/// Has a node that was given `extension`, a build of `hanging_extension.c`, hang until its process ends.
fn hang(address: &str, extension: &Path) {
    let mark = extension.with_extension("so.hang");
    let open = || Raw::open(address, "test").ok();
    wait_for("the node serves", DEADLINE, || {
        open()?.query("SELECT 1").ok()
    });
    fs::write(&mark, "").unwrap();
    let address = address.to_owned();
    // No answer comes.
    thread::spawn(move || drop(Raw::open(&address, "other").map(|mut raw| raw.query("SELECT 1"))));
    wait_for("the node hangs", DEADLINE, || {
        (!mark.exists()).then_some(())
    });
}

#[test]
fn timed_a_node_that_does_not_stop_is_abandoned_and_keeps_its_directory() {
    for is_dropped in [false, true] {
        let directory = TempDir::new();
        let address = format!("{}:9001", loopback());
        let extension = c_library("hanging_extension.c", &directory);
        let node = || Node::builder(1, &address, directory.path().join("node"));
        let running = node()
            .extension(&extension)
            .stop_timeout(LIMIT)
            .start()
            .unwrap();
        hang(&address, &extension);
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
        let error = node().start().unwrap_err();
        assert!(error.message().contains("in use"), "{error}");
    }
}

#[test]
fn the_program_ends_at_a_signal_even_if_its_node_hangs() {
    for (hangs, limit) in [(false, "60000"), (true, "300")] {
        let (directory, address) = (TempDir::new(), format!("{}:9001", loopback()));
        let extension = c_library("hanging_extension.c", &directory);
        let mut child = Command::new(env!("CARGO_BIN_EXE_quorate"))
            .args([
                "node",
                "--die-with-parent",
                "--id",
                "1",
                "--stop-timeout",
                limit,
            ])
            .args(["--address", &address])
            .arg("--dir")
            .arg(directory.path().join("node"))
            .arg("--extension")
            .arg(&extension)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        let mut out = std::io::BufReader::new(child.stdout.take().unwrap());
        std::io::BufRead::read_line(&mut out, &mut line).unwrap();
        assert!(line.starts_with("ready"), "{line}");
        if hangs {
            hang(&address, &extension);
        }
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
        wait_for("the program ends", SOON, || child.try_wait().unwrap());
        let ended = child.wait_with_output().unwrap();
        let told = String::from_utf8_lossy(&ended.stderr);
        assert!(ended.status.success(), "{}: {told}", ended.status);
        assert_eq!(told.contains("given up"), hangs, "{told}");
    }
}
