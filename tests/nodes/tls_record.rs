//! A port that has had TLS is never opened without it by a start that leaves the options out.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use crate::common::apps::Certificates;
use crate::common::cluster::DEADLINE;
use crate::common::{TempDir, loopback};
use crate::home::{count, url};
use quorate::dqlite::ClusterClient;
use quorate::dqlite::app::App;
use quorate::dqlite::node::{BOOTSTRAP_ID_HASHED, Node};
use quorate::{Config, Error, ErrorKind, Pool};

struct Place {
    directory: TempDir,
    certificates: Certificates,
    address: String,
}

impl Place {
    /// A directory that has run with TLS, and has the table `t`.
    fn new() -> Place {
        let directory = TempDir::new();
        let place = Place {
            certificates: Certificates::new(&directory.path().join("tls")),
            directory,
            address: format!("{}:9001", loopback()),
        };
        // Without a directory of a node, the open would first listen for a cluster.
        Pool::open(&place.url("")).unwrap().close().unwrap();
        let pool = Pool::open(&place.secured()).unwrap();
        pool.exec("CREATE TABLE t (n)", ()).unwrap();
        pool.close().unwrap();
        place
    }

    fn tls(&self) -> String {
        let [cert, key, ca] =
            ["cluster.crt", "cluster.key", "ca.crt"].map(|name| self.certificates.path(name));
        format!("sslmode=verify-ca&sslcert={cert}&sslkey={key}&sslrootcert={ca}")
    }

    fn url(&self, options: &str) -> String {
        let options = options.trim_start_matches('?');
        url(&self.directory, &format!("?node_linger=0&{options}"))
    }

    fn secured(&self) -> String {
        self.url(&format!("?address={}&{}", self.address, self.tls()))
    }

    fn data(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    fn record(&self) -> PathBuf {
        self.data().join("quorate-tls.json")
    }

    fn answers(&self, options: &str) -> bool {
        let client = ClusterClient::open(&format!("dqlite://{}/main{options}", self.address));
        let client = client.unwrap().within(Duration::from_secs(10));
        client.view(&self.address).is_ok()
    }
}

fn assert_refused(error: &Error, words: &str) {
    assert_eq!(error.kind(), ErrorKind::Config, "{error}");
    assert!(error.to_string().contains(words), "{error}");
}

#[test]
fn a_connection_string_without_tls_gets_the_recorded_options() {
    let place = Place::new();
    let address = format!("?address={}", place.address);
    for options in ["", "?node_process=caller", &address] {
        let job = Pool::open(&place.url(options)).unwrap();
        assert_eq!(count(&job), 0);
        assert!(!place.answers(""), "{options}");
        assert!(place.answers(&format!("?{}", place.tls())), "{options}");
        Pool::open(&place.secured()).unwrap().close().unwrap();
        job.close().unwrap();
    }
    fs::remove_file(place.certificates.path("cluster.key")).unwrap();
    let error = Pool::open(&place.url("")).unwrap_err();
    assert!(error.to_string().contains("quorate-tls.json"), "{error}");
}

#[test]
fn a_member_that_is_opened_plainly_reaches_its_leader() {
    let place = Place::new();
    let leader = Pool::open(&place.secured()).unwrap();
    let directory = TempDir::new();
    let (own, other) = (place.address.replace(":9001", ":9002"), &place.address);
    let joins = format!("?node_linger=0&address={own}&join={other}&{}", place.tls());
    for (rows, options) in [(1, &*joins), (2, "")] {
        let member = Pool::open(&url(&directory, options)).unwrap();
        let insert = "INSERT INTO t VALUES (1)";
        member.within(DEADLINE).exec(insert, ()).unwrap();
        assert_eq!(count(&leader), rows);
        member.close().unwrap();
    }
}

#[test]
fn an_app_or_a_node_without_tls_is_refused_until_the_record_is_deleted() {
    let place = Place::new();
    let app = || App::builder(place.data()).start();
    let node = Node::builder(BOOTSTRAP_ID_HASHED, &place.address, place.data());
    assert_refused(&app().unwrap_err(), "has run with TLS");
    assert_refused(&node.start().unwrap_err(), "has run with TLS");

    fs::write(place.record(), "{\"port\": 8080}").unwrap();
    for options in [place.url(""), place.secured()] {
        let error = Pool::open(&options).unwrap_err();
        assert!(error.to_string().contains("quorate-tls.json"), "{error}");
    }
    fs::remove_file(place.record()).unwrap();
    let app = app().unwrap();
    assert!(place.answers(""));
    app.close().unwrap();
}

#[test]
fn a_key_that_is_given_as_a_text_is_not_recorded() {
    let place = Place::new();
    let read = |name| fs::read(place.certificates.path(name)).unwrap();
    let mut tls = quorate::TlsConfig::new(quorate::TlsMode::VerifyCa);
    tls.ca_pem(read("ca.crt"))
        .client_cert_pem(read("cluster.crt"))
        .client_key_pem(read("cluster.key"));
    let mut config = Config::parse(&place.url("")).unwrap();
    config.set_tls(tls);
    Pool::with_config(config).unwrap().close().unwrap();
    assert!(!fs::read_to_string(place.record()).unwrap().contains("KEY"));
    assert_refused(&Pool::open(&place.url("")).unwrap_err(), "has run with TLS");
}

#[test]
fn a_port_that_the_program_has_served_is_not_opened() {
    let (directory, address) = (TempDir::new(), format!("{}:9001", loopback()));
    let app = App::builder(directory.path().join("data")).address(&address);
    let app = app.dial(|_, _| Err(std::io::ErrorKind::NotFound.into()));
    app.start().unwrap().close().unwrap();
    let error = Pool::open(&url(&directory, "")).unwrap_err();
    assert_refused(&error, "the program's own listener");
}

/// As in a directory of a release that has no record.
#[test]
fn tls_options_are_refused_while_the_port_is_open_without() {
    let place = Place::new();
    fs::remove_file(place.record()).unwrap();
    let assert_open = || assert_refused(&Pool::open(&place.secured()).unwrap_err(), "without TLS");
    for options in ["", "?node_process=caller"] {
        let job = Pool::open(&place.url(options)).unwrap();
        assert_open();
        job.close().unwrap();
    }
    let app = App::builder(place.data()).start().unwrap();
    assert_open();
    app.close().unwrap();
}
