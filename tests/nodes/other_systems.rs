//! What a program is told on a system that runs no nodes. `QUORATE_PORTABLE=all` makes Linux such a system.

use std::process::{Command, Stdio};

/// Runs the program, which must fail, and returns what it says.
fn refusal(arguments: &[&str]) -> String {
    let mut program = Command::new(env!("CARGO_BIN_EXE_quorate"));
    program.args(arguments).env("QUORATE_PORTABLE", "all");
    let output = program.stdin(Stdio::null()).output().unwrap();
    assert!(!output.status.success(), "{arguments:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_node_is_refused_with_the_way_round_before_a_file_is_made() {
    let top = tempfile::tempdir().unwrap();
    let directory = top.path().join("data");
    let directory = directory.to_str().unwrap();
    let url = format!("dqlite://{directory}/main");
    for arguments in [
        &["sql", &url, "SELECT 1"][..],
        &["node", "--address", "127.0.0.1:1", "--dir", directory],
    ] {
        let said = refusal(arguments);
        assert!(
            said.contains("needs Linux") && said.contains("dqlite://HOST:PORT"),
            "{said}"
        );
        assert_eq!(top.path().read_dir().unwrap().count(), 0, "{arguments:?}");
    }
}

#[test]
fn an_abstract_socket_is_refused() {
    let said = refusal(&[
        "sql",
        "dqlite://%40no-such-node/main?timeout=1s",
        "SELECT 1",
    ]);
    assert!(said.contains("only Linux has abstract sockets"), "{said}");
}
