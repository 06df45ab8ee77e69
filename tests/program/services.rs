//! The systemd units of the Debian package.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::backup::sql;
use crate::common::cluster::spawn;
use crate::common::shell::end;
use crate::common::{TempDir, loopback, program_path, wait_for};

const UNITS: [&str; 4] = [
    "quorate-node.service",
    "quorate-backup.service",
    "quorate-archive.service",
    "quorate-backup.timer",
];

/// Copies the files of the package to a directory, with the paths of this test and an address of its own.
fn install(address: &str) -> TempDir {
    let directory = TempDir::new();
    let path = directory.path().to_str().unwrap();
    for name in UNITS.into_iter().chain(["default"]) {
        let original = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("scripts/debian")
            .join(name);
        let text = fs::read_to_string(original)
            .unwrap()
            .replace("/usr/bin/quorate", program_path().to_str().unwrap())
            .replace("/etc/default/quorate", &format!("{path}/default"))
            .replace("/var/lib/", &format!("{path}/"))
            .replace("127.0.0.1:9001", address);
        fs::write(directory.path().join(name), text).unwrap();
    }
    directory
}

#[test]
fn systemd_accepts_the_units_and_finds_them_hardened() {
    let directory = install("127.0.0.1:9001");
    let units = UNITS.map(|name| directory.path().join(name));
    let analyze = |arguments: &[&str], units: &[_]| {
        let judged = Command::new("systemd-analyze")
            .args(arguments)
            .args(units)
            .output();
        let judged = judged.expect("systemd-analyze is missing: run make install-deps");
        // A setting that it does not know is only a message.
        let told = String::from_utf8_lossy(&judged.stderr);
        assert!(
            judged.status.success() && !told.contains("quorate"),
            "{judged:?}"
        );
    };
    analyze(&["verify", "--man=no"], &units);
    for service in units[..3].chunks(1) {
        analyze(&["security", "--offline=true", "--threshold=20"], service);
    }
}

#[test]
fn the_commands_of_the_units_run_a_node_and_back_it_up() {
    let address = format!("{}:9001", loopback());
    let directory = install(&address);
    // The shell reads the settings, and expands these variables, as systemd does.
    let command = |unit: &str, more: &str| {
        let unit = fs::read_to_string(directory.path().join(unit)).unwrap();
        let setting = |name| {
            unit.lines()
                .find_map(|line| line.strip_prefix(name))
                .unwrap()
        };
        let line = format!(
            ". {}; exec {} {more}",
            setting("EnvironmentFile="),
            setting("ExecStart=")
        );
        let mut command = Command::new("sh");
        command.args(["-uc", &line]).stdout(Stdio::null());
        command
    };
    let mut node = spawn(command(UNITS[0], "--die-with-parent 2>/dev/null"));
    sql(&format!("dqlite://{address}/app"), &["CREATE TABLE t (a)"]);
    let ended = end(&mut command(UNITS[1], ""));
    let mut archiver = spawn(command(UNITS[2], "2>/dev/null"));
    let mut list = Command::new(program_path());
    list.args(["restore", "--list"])
        .arg(directory.path().join("quorate-archive"));
    let is_archived = || {
        end(&mut list)
            .out
            .contains("timeline 1 covers")
            .then_some(())
    };
    wait_for("a base backup", Duration::from_secs(60), is_archived);
    archiver.kill().unwrap();
    archiver.wait().unwrap();
    node.kill().unwrap();
    node.wait().unwrap();
    assert!(
        ended.status.success() && ended.err.starts_with("app: "),
        "{ended:?}"
    );
}
