//! Open connections of a node, after a change of the CAs that it trusts.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::common::apps::Certificates;
use crate::common::cluster::DEADLINE;
use crate::common::wait_for;
use crate::joining::{Site, ready};
use quorate::dqlite::ClusterClient;
use quorate::dqlite::store::NodeRole;
use quorate::{Config, Pool, TlsConfig, TlsMode, TransactionMode};

/// Writes the CA file `name`, atomically.
fn trust(site: &Site, name: &str, cas: &[&Certificates]) {
    let read = |ca: &&Certificates| fs::read_to_string(ca.path("cluster.crt")).unwrap();
    let (path, new) = (
        site.directory.path().join(name),
        site.directory.path().join("new"),
    );
    fs::write(&new, cas.iter().map(read).collect::<String>()).unwrap();
    fs::rename(new, path).unwrap();
}

fn tls(ca: &Path, own: &Certificates) -> TlsConfig {
    let mut tls = TlsConfig::new(TlsMode::VerifyCa);
    tls.ca_file(ca)
        .client_cert_file(own.path("cluster.crt"))
        .client_key_file(own.path("cluster.key"));
    tls
}

#[test]
fn clients_and_peers_of_a_removed_ca_are_cut_off_and_no_others() {
    let site = Site::new();
    let path = |name| site.directory.path().join(name);
    let [kept, removed] = ["kept", "removed"].map(|name| Certificates::new(&path(name)));
    trust(&site, "first.crt", &[&kept, &removed]);
    trust(&site, "both.crt", &[&kept, &removed]);
    let first = site.app(1).roles_interval(Duration::from_secs(600));
    let first = ready(first.tls(tls(&path("first.crt"), &kept)));
    let second = site.app(2).tls(tls(&path("both.crt"), &removed));
    let second = ready(second.early_standby(false).cluster([first.address()]));
    let cluster = first.cluster().unwrap().within(DEADLINE);
    cluster.assign(second.id(), NodeRole::StandBy).unwrap();
    let config = |own| {
        let mut config = Config::parse(&format!("dqlite://{}/app", first.address())).unwrap();
        config.set_tls(tls(&path("both.crt"), own));
        config
    };
    let pools = [&kept, &removed].map(|own| Pool::with_config(config(own)).unwrap());
    pools[0].exec("CREATE TABLE t (n)", ()).unwrap();
    // A transaction cannot move to another connection.
    let mut good = pools[0].begin(TransactionMode::Immediate).unwrap();
    good.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    let leaked = ClusterClient::with_config(config(&removed)).unwrap();
    let leaked = leaked.only(first.address());
    leaked.leader().unwrap();
    let own_view = || second.cluster().unwrap().view(second.address()).unwrap();
    wait_for("the peer follows", DEADLINE, || own_view().nodes.pop());

    trust(&site, "first.crt", &[&kept]);
    wait_for("the client is cut off", DEADLINE, || leaked.leader().err());
    good.commit().unwrap();
    // The leader would send this change over the connection that it has made itself.
    let cluster = first.cluster().unwrap().within(DEADLINE);
    cluster.add(77, &site.address(7)).unwrap();
    pools[0].exec("INSERT INTO t VALUES (2)", ()).unwrap();
    let has_change = || own_view().nodes.iter().any(|node| node.id == 77);
    std::thread::sleep(Duration::from_millis(300));
    assert!(!has_change());

    trust(&site, "first.crt", &[&kept, &removed]);
    wait_for("the peer catches up", DEADLINE, || {
        has_change().then_some(())
    });
}
