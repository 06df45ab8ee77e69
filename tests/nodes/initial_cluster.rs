//! Nodes that start a cluster together, with the same list, and never a second one.

use std::collections::HashMap;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io};

use crate::common::apps::Apps;
use crate::common::cluster::DEADLINE;
use crate::common::wait_for;
use crate::joining::{Site, members, ready};
use quorate::dqlite::app::{App, AppBuilder};
use quorate::dqlite::node::inspect;
use quorate::dqlite::store::NodeRole;
use quorate::{ErrorKind, Pool};

/// Returns an app with the list of the nodes 1 to 3, which each node has in another order.
fn listed(site: &Site, node: u16) -> AppBuilder {
    let list = [0, 1, 2].map(|step| site.address((node + step) % 3 + 1));
    // On a busy machine, a node may come too late for the roles that the others take.
    let app = site.app(node).roles_interval(Duration::from_secs(2));
    app.initial_cluster(list)
}

/// Waits until the apps are the voters of one cluster.
fn assert_one_cluster(apps: &[App]) {
    apps.iter().for_each(|app| app.ready(DEADLINE).unwrap());
    let mut ids: Vec<_> = apps.iter().map(App::id).collect();
    ids.sort_unstable();
    for app in apps {
        assert_eq!(members(app), ids);
        let cluster = app.cluster().unwrap().within(DEADLINE);
        assert_eq!(cluster.describe(app.address()).unwrap().weight, 0);
    }
    let cluster = apps[0].cluster().unwrap();
    wait_for("all are voters", DEADLINE, || {
        let nodes = cluster.nodes().ok()?;
        (nodes.iter().all(|node| node.role == NodeRole::Voter)).then_some(())
    });
}

fn has_no_log(site: &Site, node: u16) -> bool {
    inspect(site.data(node)).unwrap().members.is_empty()
}

#[test]
fn three_nodes_start_in_any_order() {
    let orders = [[1, 2, 3], [2, 1, 3], [3, 2, 1]];
    std::thread::scope(|scope| {
        for (order, has_tls) in orders.into_iter().zip([true, false, true]) {
            scope.spawn(move || {
                let site = Site::new();
                let tls = site.tls();
                let start = |node| match has_tls {
                    true => listed(&site, node).tls(tls.clone()).start().unwrap(),
                    false => listed(&site, node).start().unwrap(),
                };
                let (one, two) = (start(order[0]), start(order[1]));
                site.wait_until_it_says(order[0], &[&site.address(order[2]), "refused"]);
                assert!(has_no_log(&site, order[0]) && has_no_log(&site, order[1]));
                let apps = [one, two, start(order[2])];
                assert_one_cluster(&apps);
                for (n, app) in (1..).zip(&apps) {
                    let pool = app.open("app").unwrap();
                    let pool = pool.within(DEADLINE);
                    pool.exec(format!("CREATE TABLE t{n} (a)"), ()).unwrap();
                    let count = pool.query_row("SELECT count(*) FROM sqlite_master", ());
                    assert_eq!(count.ok(), Some((n,)));
                }
            });
        }
    });
}

#[test]
fn a_founder_without_its_disk_waits_for_its_cluster_and_rejoins() {
    let site = Site::new();
    let start = |node| listed(&site, node).start().unwrap();
    let apps = [1, 2, 3].map(start);
    assert_one_cluster(&apps);
    let pool = apps[0].open("app").unwrap();
    pool.exec("CREATE TABLE t AS SELECT 7", ()).unwrap();
    for node in [2, 3] {
        wait_for("each node has three voters on its disk", DEADLINE, || {
            let members = inspect(site.data(node)).ok()?.members;
            let voters = members.iter().filter(|one| one.role == NodeRole::Voter);
            (voters.count() == 3).then_some(())
        });
    }
    drop((pool, apps));

    fs::remove_dir_all(site.data(1)).unwrap();
    let one = start(1);
    site.wait_until_it_says(1, &[&site.address(2), &site.address(3), "refused"]);
    assert!(has_no_log(&site, 1));
    let apps = [one, start(2), start(3)];
    assert_one_cluster(&apps);
    let pool = apps[0].open("app").unwrap();
    let row = pool.within(DEADLINE).query_row("SELECT * FROM t", ());
    assert_eq!(row.ok(), Some((7,)));
    // A node that is not listed joins with the same list.
    let fourth = ready(listed(&site, 4));
    assert!(members(&apps[0]).contains(&fourth.id()));
}

#[test]
fn nodes_with_different_lists_found_nothing_until_that_is_corrected() {
    let site = Site::new();
    let start = |node| listed(&site, node).start().unwrap();
    let (one, two) = (start(1), start(2));
    let other = [1, 2, 3, 4].map(|node| site.address(node));
    let three = site.app(3).initial_cluster(other).start().unwrap();
    site.wait_until_it_says(1, &[&site.address(3), "another list"]);
    assert!(has_no_log(&site, 1));
    drop(three);
    assert_one_cluster(&[one, two, start(3)]);
}

/// Where each address leads, as DNS would say: to the local socket of an app.
#[derive(Clone, Default)]
struct Names(Arc<Mutex<HashMap<String, String>>>);

impl Names {
    fn point(&self, address: &str, app: &App) {
        let socket = app.local_address()[1..].to_owned();
        self.0.lock().unwrap().insert(address.to_owned(), socket);
    }

    fn start(&self, app: AppBuilder) -> App {
        let names = self.clone();
        let app = app.dial(move |address, _| {
            let name = names.0.lock().unwrap().get(address).cloned();
            let name = name.ok_or(io::ErrorKind::NotFound)?;
            Ok(UnixStream::connect_addr(&SocketAddr::from_abstract_name(name)?)?.into())
        });
        app.start().unwrap()
    }
}

#[test]
fn stale_names_neither_count_as_nodes_nor_lead_into_another_cluster() {
    let (site, names) = (Site::new(), Names::default());
    let apps = [1, 2, 3].map(|node| names.start(listed(&site, node)));
    let stranger = names.start(site.app(7));
    for app in [&apps[0], &apps[1], &stranger] {
        names.point(app.address(), app);
    }
    let third = apps[2].address();
    names.point(third, &apps[1]);
    site.wait_until_it_says(1, &[third, "another address"]);
    names.point(third, &stranger);
    site.wait_until_it_says(1, &[third, "none of the listed addresses"]);
    assert!(has_no_log(&site, 1) && members(&stranger).len() == 1);
    names.point(third, &apps[2]);
    assert_one_cluster(&apps);
}

#[test]
fn a_promise_outlives_a_restart_and_holds_against_a_new_first_node() {
    let (site, names) = (Site::new(), Names::default());
    let start = |node| {
        let app = names.start(listed(&site, node));
        names.point(app.address(), &app);
        app
    };
    // The first node reaches nobody, so it stays just short of the founding.
    let one = Names::default().start(listed(&site, 1));
    names.point(one.address(), &one);
    let (two, three) = (start(2), start(3));
    wait_for("the second node has agreed", DEADLINE, || {
        site.data(2).join("quorate-promise").exists().then_some(())
    });
    drop((one, two, three));
    for node in [1, 3] {
        fs::remove_dir_all(site.data(node)).unwrap();
    }
    let apps = [1, 2, 3].map(start);
    site.wait_until_it_says(1, &["have agreed before", "empty directories"]);
    assert!(has_no_log(&site, 1) && apps[0].ready(Duration::ZERO).is_err());
}

#[test]
fn a_process_and_embedded_databases_start_a_cluster_together() {
    let mut apps = Apps::new(&[]);
    // Port 10000 comes first in the sorted list, so the founder is a database that a process of its own serves.
    let list = [0, 999, 2].map(|node| apps.address(node)).join(",");
    let open = |node, process| {
        let (data, address) = (apps.data(node), apps.address(node));
        // A member that outlived the test would stop the node of a later one, which may get the same addresses.
        let options = format!(
            "address={address}&initial_cluster={list}&node_process={process}&node_linger=0"
        );
        Pool::open(&format!("dqlite://{}/test?{options}", data.display())).unwrap()
    };
    let pools = [open(999, "separate"), open(2, "caller")];
    apps.add_options(&["--initial-cluster", &list]);
    apps.add();
    let sql = "CREATE TABLE t AS SELECT 7";
    pools[0].within(DEADLINE).exec(sql, ()).unwrap();
    let row = pools[1].within(DEADLINE).query_row("SELECT * FROM t", ());
    assert_eq!(row.ok(), Some((7,)));
}

#[test]
fn a_list_that_cannot_work_is_refused() {
    let site = Site::new();
    let (one, two) = (site.address(1), site.address(2));
    let without_address = App::builder(site.data(1)).initial_cluster([&one, &two]);
    for (app, part) in [
        (site.app(1).initial_cluster([&one, &one]), "two or more"),
        (site.app(1).initial_cluster([&one, "db"]), "has no port"),
        (listed(&site, 1).cluster([&two]), "omit --join"),
        (without_address, "needs the option address"),
    ] {
        let error = app.start().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Config, "{error}");
        assert!(error.message().contains(part), "{error}");
    }
    assert!(!site.data(1).exists());
}
