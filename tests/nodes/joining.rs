//! A node that has not joined yet: it follows corrected options, and says what it waits for.

use std::fs;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::common::apps::Certificates;
use crate::common::cluster::DEADLINE;
use crate::common::{TempDir, loopback, wait_for};
use quorate::dqlite::app::{App, AppBuilder};
use quorate::{LogLevel, Pool, TlsConfig, TlsMode};

/// The directories, addresses and warnings of some apps, by their numbers.
pub(crate) struct Site {
    pub(crate) directory: TempDir,
    host: String,
    warnings: Arc<Mutex<Vec<(u16, String)>>>,
}

impl Site {
    pub(crate) fn new() -> Site {
        Site {
            directory: TempDir::new(),
            host: loopback(),
            warnings: Arc::default(),
        }
    }

    pub(crate) fn address(&self, node: u16) -> String {
        format!("{}:{}", self.host, 9000 + node)
    }

    pub(crate) fn data(&self, node: u16) -> std::path::PathBuf {
        self.directory.path().join(node.to_string())
    }

    pub(crate) fn app(&self, node: u16) -> AppBuilder {
        let warnings = Arc::clone(&self.warnings);
        let log = move |level, text: &str| {
            if level == LogLevel::Warn && text.contains("waiting to join") {
                warnings.lock().unwrap().push((node, text.to_owned()));
            }
        };
        let app = App::builder(self.data(node));
        app.address(&self.address(node)).log(log)
    }

    pub(crate) fn tls(&self) -> TlsConfig {
        let files = Certificates::new(&self.directory.path().join("tls"));
        let mut tls = TlsConfig::new(TlsMode::VerifyCa);
        tls.ca_file(files.path("ca.crt"))
            .client_cert_file(files.path("cluster.crt"))
            .client_key_file(files.path("cluster.key"));
        tls
    }

    /// Returns the warnings of a node that have all `parts`.
    fn said(&self, node: u16, parts: &[&str]) -> Vec<String> {
        let warnings = self.warnings.lock().unwrap();
        let own = warnings.iter().filter(|(from, _)| *from == node);
        let own = own.map(|(_, text)| text.clone());
        own.filter(|text| parts.iter().all(|part| text.contains(part)))
            .collect()
    }

    pub(crate) fn wait_until_it_says(&self, node: u16, parts: &[&str]) {
        let what = format!("node {node} says {parts:?}");
        wait_for(&what, DEADLINE, || self.said(node, parts).pop());
    }
}

pub(crate) fn ready(app: AppBuilder) -> App {
    let app = app.start().unwrap();
    app.ready(DEADLINE).unwrap();
    app
}

pub(crate) fn members(app: &App) -> Vec<u64> {
    let nodes = app.cluster().unwrap().within(DEADLINE).nodes().unwrap();
    let mut ids: Vec<_> = nodes.iter().map(|node| node.id).collect();
    ids.sort_unstable();
    ids
}

#[test]
fn a_node_says_what_is_wrong_and_joins_once_that_is_corrected() {
    let site = Site::new();
    let tls = site.tls();
    let first = ready(site.app(1).tls(tls.clone()));
    let right = |node| site.app(node).tls(tls.clone()).cluster([site.address(1)]);
    let wrong = [
        (2, right(2).cluster([site.address(9)]), "refused"),
        (3, right(3).cluster([site.address(2)]), "has not joined"),
        (4, right(4).tls(TlsConfig::new(TlsMode::Disable)), "TLS"),
        (
            5,
            right(5)
                .address(&site.address(8))
                .cluster([site.address(9)]),
            "refused",
        ),
    ];
    let waiting = wrong.map(|(node, app, why)| (node, app.start().unwrap(), why));
    for (node, app, why) in &waiting {
        site.wait_until_it_says(*node, &[why, "--join"]);
        wait_for("the error of ready has the reason", DEADLINE, || {
            let error = app.ready(Duration::ZERO).unwrap_err();
            error.message().contains(why).then_some(())
        });
    }
    for (node, app, _) in waiting {
        app.close().unwrap();
        let app = ready(right(node));
        assert!(members(&first).contains(&app.id()));
        app.leave(DEADLINE).unwrap();
    }
}

#[test]
fn a_reason_is_told_once_and_an_omitted_join_founds_nothing() {
    let site = Site::new();
    let (first, second) = (site.address(1), site.address(2));
    drop(site.app(3).cluster([&second]).start().unwrap());
    let third = site.app(3).start().unwrap();
    site.wait_until_it_says(3, &[&second, "refused", "empty directory"]);
    let _second = site.app(2).cluster([&first]).start().unwrap();
    site.wait_until_it_says(2, &[&first, "refused"]);
    site.wait_until_it_says(3, &[&second, "has not joined"]);
    assert_eq!(site.said(3, &["refused"]).len(), 1);
    assert_eq!(site.said(3, &["has not joined"]).len(), 1);
    let first = ready(site.app(1));
    third.ready(DEADLINE).unwrap();
    assert!(members(&first).contains(&third.id()));
}

#[test]
fn a_member_does_not_move_to_another_cluster() {
    let site = Site::new();
    let (own, other) = (ready(site.app(1)), ready(site.app(2)));
    let sent_to = |first| {
        let spare = site.app(3).early_standby(false);
        ready(spare.cluster([site.address(first)])).id()
    };
    let id = sent_to(1);
    assert_eq!(sent_to(2), id);
    // The node was added, and has crashed before it recorded that.
    let crash = || fs::write(site.data(3).join("join"), "").unwrap();
    crash();
    assert_eq!(sent_to(2), id);
    let crash_earlier = || {
        crash();
        let list = format!(
            "- ID: {}\n  Address: {}\n  Role: 0\n",
            own.id(),
            own.address()
        );
        fs::write(site.data(3).join("cluster.yaml"), list).unwrap();
    };
    crash_earlier();
    assert_eq!(sent_to(1), id);
    assert!(members(&own).contains(&id) && members(&other).len() == 1);
    // It has no data, and cannot know that it was added. The two clusters must not share its id.
    crash_earlier();
    let new = sent_to(2);
    assert!(new != id && members(&other).contains(&new));
}

#[test]
fn an_embedded_database_follows_a_corrected_join() {
    let site = Site::new();
    let first = ready(site.app(1));
    let pool = first.open("app").unwrap();
    pool.exec("CREATE TABLE t AS SELECT 7", ()).unwrap();
    let open = |node| {
        let (data, own, join) = (site.data(2), site.address(2), site.address(node));
        let url = format!(
            "dqlite://{}/app?node_linger=0&address={own}&join={join}",
            data.display()
        );
        Pool::open(&url).unwrap()
    };
    open(9).close().unwrap();
    let row: (i64,) = (open(1).within(DEADLINE))
        .query_row("SELECT * FROM t", ())
        .unwrap();
    assert_eq!(row.0, 7);
}
