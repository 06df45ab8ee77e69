//! A node that goes back, to an old image of its directory or to dqlite 1.11, loses nothing in silence.

use std::fs;
use std::process::Command;

use quorate::Pool;
use quorate::dqlite::app::App;
use rustix::process::Signal;

use crate::common::apps::Apps;
use crate::common::cluster::DEADLINE;
use crate::liveness::{on_leader, start};

#[test]
fn an_image_of_a_lone_voter_does_not_lead_a_cluster_that_has_grown() {
    if start(1, &[]).is_none() {
        return;
    }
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
fn dqlite_1_11_gets_no_databases_that_it_would_merge() {
    const OLD: [&str; 2] = ["--library", "libdqlite.so.0"];
    let often = ["--snapshot-threshold", "4", "--snapshot-trailing", "4"];
    for (names, options) in [
        (["app", "app_test"], &[][..]),
        (["app_test", "app"], &[]),
        (["app_test", "app"], &often),
    ] {
        let Some(mut cluster) = start(1, options) else {
            return;
        };
        for name in names.repeat(6) {
            on_leader(&cluster, name)
                .exec(&format!(
                    "CREATE TABLE IF NOT EXISTS {name} (a); INSERT INTO {name} VALUES (1)"
                ))
                .unwrap();
        }
        cluster.kill(0);
        if names[0] == "app" {
            cluster.set_options(&OLD);
            cluster.restart(0);
            if !cluster.is_old() {
                return quorate_testing::not_run("the system's libdqlite is not 1.11");
            }
            assert_eq!(
                on_leader(&cluster, "app")
                    .query("SELECT a FROM app")
                    .unwrap()
                    .len(),
                6
            );
            continue;
        }
        let mut node = Command::new("timeout");
        node.args([
            "60",
            env!("CARGO_BIN_EXE_quorate"),
            "node",
            "--id",
            "1",
            "--address",
            cluster.address(0),
        ]);
        let output = node
            .args(OLD)
            .arg("--dir")
            .arg(cluster.data_directory(0))
            .output()
            .unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(
            errors.contains("would merge the database \"app\""),
            "{errors}"
        );
    }
}
