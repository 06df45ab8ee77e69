//! What only other builds of dqlite had is refused with its cure, on each way by which a node gets an option, and before any file is made.

use std::process::Command;

use crate::common::{TempDir, loopback, program_path};
use quorate::{Config, ErrorKind, Pool};

/// Each option with a value that it took, and a part of its cure.
const REMOVED: [(&str, &str, &str); 5] = [
    ("library", "libdqlite.so.0", "by its own program"),
    ("disk_mode", "true", "storage=disk"),
    ("role_management", "true", "voters and standbys"),
    ("target_voters", "5", "voters and standbys"),
    ("target_standbys", "1", "voters and standbys"),
];

/// Runs the program, and returns its error. `directory` must still be empty then.
fn refusal(command: &mut Command, directory: &TempDir) -> String {
    let output = command.output().unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success(), "{command:?}");
    let files: Vec<_> = directory.path().read_dir().unwrap().collect();
    assert!(files.is_empty(), "{command:?}: {files:?}");
    message
}

fn node(directory: &TempDir) -> Command {
    let mut command = Command::new("timeout");
    let address = format!("{}:9001", loopback());
    command.arg("60").arg(program_path());
    command.args(["node", "--address", &address, "--dir"]);
    command.arg(directory.path());
    command
}

#[test]
fn a_connection_string_and_a_configuration_refuse_each() {
    let directory = TempDir::new();
    let url = format!("dqlite://{}/main", directory.path().display());
    for (option, value, cure) in REMOVED {
        for error in [
            Pool::open(&format!("{url}?{option}={value}")).unwrap_err(),
            Config::parse(&url).unwrap().set(option, value).unwrap_err(),
        ] {
            assert_eq!(error.kind(), ErrorKind::Config, "{error}");
            let message = error.message();
            assert!(
                message.contains(option) && message.contains(cure),
                "{error}"
            );
        }
    }
}

#[test]
fn the_program_refuses_each_flag() {
    let directory = TempDir::new();
    // It had no flag for disk_mode.
    for (option, value, cure) in REMOVED.into_iter().filter(|one| one.0 != "disk_mode") {
        let flag = format!("--{}", option.replace('_', "-"));
        let mut command = node(&directory);
        command.arg(&flag).args((value != "true").then_some(value));
        let message = refusal(&mut command, &directory);
        assert!(
            message.contains(&flag) && message.contains(cure),
            "{message}"
        );
    }
}

#[test]
fn no_node_starts_while_the_environment_asks_for_another_server() {
    let directory = TempDir::new();
    let sql = |process: &str| {
        let mut command = Command::new(program_path());
        let path = directory.path().display();
        let url = format!("dqlite://{path}/main?node_process={process}");
        command.args(["sql", &url, "SELECT 1"]);
        command
    };
    for (name, value) in [
        ("QUORATE_LIBDQLITE", "libdqlite.so.0"),
        ("QUORATE_PATCHES", "off"),
    ] {
        let mut with_id = node(&directory);
        with_id.args(["--id", "1"]);
        for mut command in [node(&directory), with_id, sql("caller"), sql("separate")] {
            let message = refusal(command.env(name, value), &directory);
            assert!(
                message.contains(name) && message.contains("remove this"),
                "{message}"
            );
        }
    }
}
