//! A node that goes back, to an old image of its directory or to dqlite 1.11, loses nothing in silence.

use std::fs;
use std::process::Command;

use quorate::Pool;
use quorate::dqlite::app::App;
use rustix::process::Signal;

use crate::common::apps::Apps;
use crate::common::cluster::{Cluster, DEADLINE, Server};
use crate::liveness::on_leader;

#[test]
fn an_image_of_a_lone_voter_does_not_lead_a_cluster_that_has_grown() {
    for nodes_of_image in [1, 2] {
        let mut apps = Apps::new(&[]);
        while apps.add() + 1 < nodes_of_image {}
        apps.end(0, Signal::KILL);
        // The files themselves stand for an image of the whole disk, which looks like no copy.
        let [image, copy] = ["image", "copy"].map(|name| apps.directory.path().join(name));
        fs::rename(apps.data(0), &image).unwrap();
        for target in [&copy, &apps.data(0)] {
            assert!(
                Command::new("cp")
                    .arg("-a")
                    .args([&image, target])
                    .status()
                    .unwrap()
                    .success()
            );
        }
        apps.start(0);
        while apps.add() < 2 {}
        let pool = Pool::with_config(apps.config()).unwrap();
        pool.within(DEADLINE)
            .query_row::<i64>("SELECT 1", ())
            .unwrap();
        apps.end(0, Signal::KILL);
        let others = [apps.address(1), apps.address(2)];
        let refusal = |directory| {
            App::builder(directory)
                .cluster(&others)
                .start()
                .unwrap_err()
        };
        for directory in [&image, &copy] {
            let error = refusal(directory);
            assert!(error.message().contains("has got other voters"), "{error}");
        }
        if nodes_of_image == 2 {
            apps.end(1, Signal::KILL);
            apps.end(2, Signal::KILL);
            let error = refusal(&copy);
            assert!(
                error.message().contains("start one of them first"),
                "{error}"
            );
            App::builder(&copy)
                .start()
                .unwrap()
                .ready(DEADLINE)
                .unwrap();
        }
    }
}

#[test]
fn dqlite_1_11_keeps_two_databases_apart_if_the_shorter_name_came_first() {
    let names = ["app", "app_test"];
    let mut cluster = Cluster::start(1);
    for name in names.repeat(6) {
        let sql = format!("CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES ('{name}')");
        on_leader(&cluster, name).exec(&sql).unwrap();
    }
    cluster.kill(0);
    cluster.set_server(Server::stock());
    cluster.restart(0);
    for name in names {
        let own = format!("SELECT a FROM t WHERE a = '{name}'");
        assert_eq!(on_leader(&cluster, name).query(&own).unwrap().len(), 6);
    }
}
