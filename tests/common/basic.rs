//! Helpers that every test needs: waiting, and addresses and directories of its own.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// Calls `probe` until it returns a value, and panics with `what` when the deadline passes.
pub fn wait_for<T>(what: &str, deadline: Duration, mut probe: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + deadline;
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(Instant::now() < end, "timed out after {deadline:?}: {what}");
        thread::sleep(Duration::from_millis(5));
    }
}

/// Waits until every thread of a process to which SIGSTOP was sent is stopped, or the process has ended. A thread may
/// continue to run for a moment after the signal.
pub fn wait_until_stopped(process: u32) {
    let is_running = |thread: fs::DirEntry| {
        let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        // The state follows the name, which is in parentheses and can contain anything.
        let state = stat.rsplit(") ").next().unwrap_or_default();
        // T: stopped, Z: ended.
        !state.is_empty() && !state.starts_with(['T', 'Z'])
    };
    wait_for("a process stops", Duration::from_secs(30), || {
        let threads = fs::read_dir(format!("/proc/{process}/task"));
        let mut threads = threads.into_iter().flatten().flatten();
        (!threads.any(is_running)).then_some(())
    });
}

/// Returns a number that no other caller in this process gets.
pub fn unique() -> u32 {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Returns a loopback address for the listeners of this caller alone: 127.x.y.z from the process id and a counter.
///
/// A port picked on 127.0.0.1 and freed again may be taken by any outgoing connection before it is bound. No other
/// program picks ports on these addresses.
pub fn loopback() -> String {
    let process = process::id();
    format!(
        "127.{}.{}.{}",
        1 + (unique() + (process >> 16) * 16) % 250,
        process >> 8 & 0xff,
        1 + process % 0xff
    )
}

/// An empty directory that is removed with its contents on drop.
pub struct TempDir(PathBuf);

impl TempDir {
    pub fn new() -> TempDir {
        let path = std::env::temp_dir().join(format!("quorate-{}-{}", process::id(), unique()));
        fs::create_dir_all(&path).unwrap();
        TempDir(path)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Reports whether the calling test runs in a process of its own. If not, runs it in one, panics if it fails there,
/// and returns false. `test` is the end of the test's name, and of no other test's name.
pub fn run_alone(test: &str) -> bool {
    const ALONE: &str = "QUORATE_TEST_ALONE";
    if std::env::var_os(ALONE).is_some() {
        return true;
    }
    let done = process::Command::new(std::env::current_exe().unwrap())
        .args([test, "--nocapture", "--test-threads=1"])
        .env(ALONE, "1")
        .stderr(process::Stdio::inherit())
        .output()
        .unwrap();
    // A name that no test has would succeed too.
    let output = String::from_utf8_lossy(&done.stdout);
    assert!(
        done.status.success() && output.contains(" 1 passed;"),
        "{test} has not passed in a process of its own: {output}"
    );
    false
}

/// Prints a line, and adds it to what `make test` prints at its end. The output of `eprintln!` is shown only if a test fails.
pub fn report(kind: &str, reason: &str) {
    let test = thread::current();
    let line = format!("{kind}: {}: {reason}\n", test.name().unwrap_or("a test"));
    io::stderr().write_all(line.as_bytes()).unwrap();
    if let Some(path) = std::env::var_os("QUORATE_TEST_REPORT") {
        let file = fs::File::options().append(true).create(true).open(path);
        file.unwrap().write_all(line.as_bytes()).unwrap();
    }
}

/// Says that the calling test, or a part of it, cannot run here. That fails CI.
pub fn not_run(reason: &str) {
    report("NOT RUN", reason);
}

/// Returns the directory of the build profile, such as `target/debug`. Below it, examples are in `examples`, and tests and benchmarks
/// in `build/PACKAGE/HASH/out`. Cargo tells its paths only to the package under test.
pub fn build_directory() -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let is_example = test.parent().unwrap().ends_with("examples");
    let levels = if is_example { 2 } else { 5 };
    test.ancestors().nth(levels).unwrap().to_owned()
}

/// Returns the program `quorate` that was built with the running test.
pub fn program_path() -> PathBuf {
    std::env::var_os("CARGO_BIN_EXE_quorate")
        .map_or_else(|| build_directory().join("quorate"), PathBuf::from)
}

/// Returns `long` in `make test-long`, and `short` otherwise.
pub fn size<T>(short: T, long: T) -> T {
    match std::env::var_os("QUORATE_TEST_LONG") {
        Some(_) => long,
        None => short,
    }
}

/// Returns the seed for a generator: `own`, plus `QUORATE_TEST_SEED`, which `make release-check` draws.
pub fn seed(own: u64) -> u64 {
    let drawn = std::env::var("QUORATE_TEST_SEED");
    own + drawn.map_or(0, |text| text.parse::<u64>().expect("a seed is a number"))
}

/// Compiles a file of `tests/data` into a shared library in `directory` and returns its path.
pub fn c_library(source: &str, directory: &TempDir) -> PathBuf {
    let path = directory.path().join("library.so");
    let source = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../data")
        .join(source);
    let compiler = Command::new("cc")
        .args(["-shared", "-fPIC", "-o"])
        .args([&path, &source])
        .status();
    assert!(compiler.expect("a C compiler is installed").success());
    path
}
