//! A node opens a port to the network without TLS only if that was chosen. Each test has a network of its own.

use std::fs;
use std::process::Command;

use crate::common::apps::Certificates;
use crate::common::{TempDir, program_path};
use crate::home::{count, url};
use quorate::dqlite::app::App;
use quorate::dqlite::node::{BOOTSTRAP_ID, Node};
use quorate::{Config, Error, ErrorKind, Pool, TlsConfig, TlsMode};

const ADDRESS: &str = "192.0.2.1:9001";
const OTHER: &str = "192.0.2.2:9001";

/// Returns true in a copy of this process that has the addresses, and false once that has passed the test.
fn is_in_own_network(test: &str) -> bool {
    const MARK: &str = "QUORATE_TEST_OWN_NETWORK";
    if std::env::var_os(MARK).is_some() {
        return true;
    }
    let script = r#"ip link set lo up; ip address add 192.0.2.1 dev lo; ip address add 192.0.2.2 dev lo; exec "$@""#;
    let output = Command::new("unshare")
        .args(["--net", "--map-root-user", "sh", "-ec", script, "sh"])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", &format!("plain_ports::{test}")])
        .env(MARK, "1")
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("1 passed"), "{text}");
    false
}

#[track_caller]
fn assert_refused(error: Error) {
    assert_eq!(error.kind(), ErrorKind::Config, "{error}");
    let message = error.message();
    assert!(
        message.contains("quorate certificates tls") && message.contains("sslmode=disable"),
        "{error}"
    );
}

#[test]
fn no_interface_opens_a_port_by_omission() {
    if !is_in_own_network("no_interface_opens_a_port_by_omission") {
        return;
    }
    let directory = TempDir::new();
    let data = directory.path().join("data");
    let local = "127.0.0.1:9001";
    for (address, bind) in [
        (ADDRESS, ADDRESS),
        (ADDRESS, "0.0.0.0:9001"),
        (local, "0.0.0.0:9001"),
        (local, "[::]:9001"),
    ] {
        let node = Node::builder(BOOTSTRAP_ID, address, &data).bind_address(bind);
        assert_refused(node.start().unwrap_err());
        let app = App::builder(&data).address(address);
        assert_refused(
            app.node(|node| node.bind_address(bind))
                .start()
                .unwrap_err(),
        );
        for more in [&[][..], &["--id", "1"], &["--join", OTHER]] {
            let mut program = Command::new(program_path());
            program.args(["node", "--address", address, "--bind", bind, "--dir"]);
            let output = program.arg(&data).args(more).output().unwrap();
            assert_eq!(output.status.code(), Some(1), "{output:?}");
            assert!(String::from_utf8_lossy(&output.stderr).contains("--no-tls"));
        }
    }
    assert!(!data.exists());
    let node = Node::builder(BOOTSTRAP_ID, ADDRESS, &data);
    node.clone()
        .bind_address(local)
        .start()
        .unwrap()
        .stop()
        .unwrap();
    assert_refused(node.clone().start().unwrap_err());
    let plain = node.clone().tls(TlsConfig::new(TlsMode::Disable));
    plain.start().unwrap().stop().unwrap();
    node.clone().start().unwrap().stop().unwrap();
    assert_refused(node.bind_address("0.0.0.0:9001").start().unwrap_err());
}

#[test]
fn a_directory_keeps_the_choice_for_its_address_until_it_gets_tls() {
    if !is_in_own_network("a_directory_keeps_the_choice_for_its_address_until_it_gets_tls") {
        return;
    }
    for process in ["separate", "caller"] {
        let directory = TempDir::new();
        let text = |options: &str| {
            url(
                &directory,
                &format!("?node_linger=0&node_process={process}{options}"),
            )
        };
        // A connection string that was shown and read again means the same.
        let open = |options: &str| Pool::open(&Config::parse(&text(options)).unwrap().to_string());
        let works = |options: &str| {
            let pool = open(options).unwrap();
            pool.exec("CREATE TABLE IF NOT EXISTS t (n)", ()).unwrap();
            assert_eq!(count(&pool), 0);
            pool.close().unwrap();
        };
        works("");
        assert_refused(open(&format!("&address={ADDRESS}")).unwrap_err());
        let missing = "sslmode=verify-ca&sslcert=/none/a&sslkey=/none/b&sslrootcert=/none/c";
        open(&format!("&address={ADDRESS}&{missing}")).unwrap_err();
        open("&address=192.0.2.3:9001&sslmode=disable").unwrap_err();
        works("");
        works(&format!("&address={ADDRESS}&sslmode=disable"));
        works("");
        assert_refused(open(&format!("&address={OTHER}")).unwrap_err());
        works(&format!("&address={ADDRESS}"));

        let certificates = Certificates::new(&directory.path().join("tls"));
        let [cert, key, ca] =
            ["cluster.crt", "cluster.key", "ca.crt"].map(|name| certificates.path(name));
        works(&format!(
            "&sslmode=verify-ca&sslcert={cert}&sslkey={key}&sslrootcert={ca}"
        ));
        works(&format!("&address={OTHER}"));
        works(&format!("&address={ADDRESS}"));
        fs::remove_file(directory.path().join("data/quorate-tls.json")).unwrap();
        assert_refused(open("").unwrap_err());
    }
}
