//! A first node that comes back with an empty disk: it joins or refuses, and two logs never mix.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::common::apps::Apps;
use crate::common::cluster::DEADLINE;
use crate::common::{program_path, wait_for};
use quorate::Pool;
use quorate::dqlite::ClusterClient;
use quorate::dqlite::app::App;
use quorate::dqlite::node::{BOOTSTRAP_ID_HASHED, inspect, recover};
use quorate::dqlite::store::NodeRole;
use rustix::process::Signal;

fn word(url: &str) -> String {
    let pool = Pool::open(url).unwrap();
    let (word,) = wait_for("the row", DEADLINE, || {
        pool.query_row("SELECT word FROM t", ()).ok()
    });
    word
}

#[test]
fn a_first_node_with_an_empty_disk_stays_out_of_the_old_log() {
    let mut apps = Apps::new(&["--roles-interval", "200"]);
    apps.add();
    let url = |apps: &Apps, index| format!("dqlite://{}/test", apps.address(index));
    let fill = |url: &str, word: &str| {
        let (pool, sql) = (
            Pool::open(url).unwrap(),
            format!("CREATE TABLE t AS SELECT '{word}' AS word"),
        );
        pool.within(DEADLINE).exec(sql, ()).unwrap();
    };
    fill(&url(&apps, 0), "old");
    apps.add();
    apps.settle([1, 1, 0]);
    assert_eq!(
        word(&url(&apps, 1)),
        "old",
        "the address of a stand-by is enough"
    );
    apps.add();
    apps.settle([3, 0, 0]);
    for index in 1..3 {
        wait_for("each node has three voters on its disk", DEADLINE, || {
            let members = inspect(apps.data(index)).ok()?.members;
            (members
                .iter()
                .filter(|node| node.role == NodeRole::Voter)
                .count()
                == 3)
                .then_some(())
        });
    }
    for index in 0..3 {
        apps.end(index, Signal::KILL);
    }

    // The first node comes up before the others, and cannot know of them.
    fs::remove_dir_all(apps.data(0)).unwrap();
    let (directory, address) = (apps.data(0), apps.address(0));
    let first = || App::builder(&directory).address(&address);
    let founder = first().start().unwrap();
    let of = |indexes: &[usize]| {
        let hosts = Vec::from_iter(indexes.iter().map(|index| apps.address(*index)));
        format!("dqlite://{}/test", hosts.join(","))
    };
    for (hosts, new) in [of(&[0, 1, 2]), of(&[2, 0])].iter().zip([true, false]) {
        let pool = Pool::open(hosts).unwrap();
        wait_for("the refusal of the founder", DEADLINE, || {
            let error = (pool.within(Duration::from_secs(1)))
                .exec("CREATE TABLE t (n)", ())
                .unwrap_err();
            assert!(error.is_retryable(), "{error}");
            error
                .to_string()
                .contains("has founded a new cluster")
                .then_some(())
        });
        if new {
            fill(&url(&apps, 0), "new");
        }
    }
    let copies = apps.directory.path().join("copies");
    for command in ["backup", "dump"] {
        let mut program = Command::new(program_path());
        program.args([command, &(of(&[0, 1, 2]) + "?timeout=1s")]);
        let output = program.arg(&copies).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && said.contains("no leader"),
            "{said}"
        );
    }
    apps.start_together(&[1, 2]);
    let failure = wait_for("the first node stops", DEADLINE, || founder.failure());
    assert!(failure.message().contains("--join"), "{failure}");
    founder.close().unwrap();
    let refusal = first().start().unwrap_err();
    assert!(refusal.message().contains("--join"), "{refusal}");
    assert_eq!(word(&url(&apps, 1)), "old");

    // Its term is the greater one, so `recover` has to warn of it.
    let advice = |directory: &Path| {
        let shown = Command::new(program_path())
            .arg("recover")
            .arg(directory)
            .output();
        String::from_utf8(shown.unwrap().stdout).unwrap()
    };
    assert!(advice(&directory).contains("belongs to an older one"));
    assert!(!advice(&apps.data(1)).contains("has founded"));
    let history = |directory: &Path| inspect(directory).unwrap().history.unwrap();
    assert_ne!(history(&directory), history(&apps.data(1)));
    assert_eq!(history(&apps.data(2)), history(&apps.data(1)));

    // What it has acknowledged can still be read.
    let aside = apps.directory.path().join("aside");
    fs::rename(&directory, &aside).unwrap();
    recover(&aside, None).unwrap();
    assert_eq!(word(&format!("dqlite://{}/test", aside.display())), "new");

    // While the others run, it hears them and joins. On a busy machine they may be late, and it stops as above.
    let joined = wait_for("the first node joins", DEADLINE, || {
        let _ = fs::remove_dir_all(&directory);
        let app = first().listen_first(true).start().unwrap();
        (app.id() != BOOTSTRAP_ID_HASHED).then_some(app)
    });
    joined.ready(DEADLINE).unwrap();
    apps.settle([3, 0, 0]);
    assert_eq!(word(&url(&apps, 0)), "old");
}

#[test]
fn the_last_node_of_a_cluster_is_used_beside_the_addresses_of_those_that_have_left() {
    let mut apps = Apps::new(&["--roles-interval", "200"]);
    apps.add();
    apps.add();
    apps.settle([1, 1, 0]);
    let url = format!("dqlite://{},{}/test", apps.address(1), apps.address(0));
    let cluster = ClusterClient::open(&url).unwrap().within(DEADLINE);
    let mut nodes = cluster.nodes().unwrap().into_iter();
    let second = nodes.find(|node| node.role == NodeRole::StandBy).unwrap();
    wait_for("the stand-by has the log", DEADLINE, || {
        inspect(apps.data(1))
            .ok()
            .filter(|one| one.members.len() == 2)
    });
    apps.end(1, Signal::KILL);
    cluster.remove(second.id).unwrap();
    let pool = Pool::open(&url).unwrap();
    pool.within(DEADLINE)
        .exec("CREATE TABLE t (n)", ())
        .unwrap();
}
