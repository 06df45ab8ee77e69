//! Clusters whose nodes lose entries, come back from old copies, or are recovered: no repair loses what another node has.

use std::fs;
use std::path::{Path, PathBuf};

use quorate::Pool;
use quorate::dqlite::node::{inspect, reconfigure, recover};
use quorate::dqlite::store::{NodeInfo, NodeRole};
use rustix::process::Signal;

use crate::common::apps::Apps;
use crate::common::cluster::DEADLINE;
use crate::common::wait_for;
use crate::patches::limit_files;

/// Returns a cluster in which each node has the empty table `t`, and all roles on its disk.
fn cluster(nodes: usize) -> Apps {
    let mut apps = Apps::new(&[]);
    (0..nodes).for_each(|_| _ = apps.add());
    apps.settle(if nodes == 2 { [1, 1, 0] } else { [3, 0, 0] });
    exec(&apps, 0, "CREATE TABLE IF NOT EXISTS t (word UNIQUE)");
    (0..nodes).for_each(|index| has_rows(&apps, index, 0));
    apps
}

/// Runs a statement that may be repeated, as a client that knows only one node.
fn exec(apps: &Apps, index: usize, sql: &str) {
    let pool = Pool::open(&format!("dqlite://{}/test", apps.address(index))).unwrap();
    wait_for(sql, DEADLINE, || pool.exec(sql, ()).ok());
}

fn insert(apps: &Apps, index: usize, word: &str) {
    exec(apps, index, &format!("REPLACE INTO t VALUES ('{word}')"));
}

fn has_rows(apps: &Apps, index: usize, rows: i64) {
    let what = format!("{rows} rows in node {index}");
    wait_for(&what, DEADLINE, || {
        apps.rows_of(index).filter(|found| *found == rows)
    });
}

fn has_told(apps: &Apps, index: usize, text: &str) {
    wait_for(text, DEADLINE, || {
        apps.log(index).contains(text).then_some(())
    });
}

fn kill(apps: &mut Apps, indices: &[usize]) {
    indices
        .iter()
        .for_each(|index| _ = apps.end(*index, Signal::KILL));
}

/// Returns the regular files of a directory whose names begin in one of these ways.
fn files(directory: &Path, beginnings: &[&str]) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap().map(Result::unwrap);
    let wanted = entries.filter(|file| {
        let name = file.file_name().into_string().unwrap();
        file.path().is_file() && beginnings.iter().any(|start| name.starts_with(start))
    });
    wanted.map(|file| file.path()).collect()
}

fn copy(from: &Path, to: &Path, beginnings: &[&str]) {
    fs::create_dir_all(to).unwrap();
    for file in files(from, beginnings) {
        fs::copy(&file, to.join(file.file_name().unwrap())).unwrap();
    }
}

/// Copies the directory of a node that is stopped for that.
fn take_image(apps: &mut Apps, index: usize) {
    apps.end(index, Signal::KILL);
    copy(
        &apps.data(index),
        &apps.data(index).with_extension("image"),
        &[""],
    );
    apps.start(index);
}

fn restore_image(directory: &Path) {
    fs::remove_dir_all(directory).unwrap();
    fs::rename(directory.with_extension("image"), directory).unwrap();
}

/// Flips a bit of the first entry that has `word`.
fn flip(directory: &Path, word: &str) {
    for file in files(directory, &["open-"]) {
        let mut log = fs::read(&file).unwrap();
        let mut parts = log[..log.len().min(1 << 18)].windows(word.len());
        if let Some(place) = parts.position(|part| part == word.as_bytes()) {
            log[place] ^= 1;
            return fs::write(file, log).unwrap();
        }
    }
    panic!("no {word} in {}", directory.display());
}

fn remove(directory: &Path, beginnings: &[&str]) {
    let found = files(directory, beginnings).into_iter();
    found.for_each(|file| fs::remove_file(file).unwrap());
}

/// Nodes 0 and 1 acknowledge two rows. Node 1 then suffers `loss`, and starts with node 2, which has never had them.
fn waits_for_the_node_that_has_the_rows(loss: fn(&Path)) {
    let mut apps = cluster(3);
    take_image(&mut apps, 1);
    kill(&mut apps, &[2]);
    insert(&apps, 0, "earlier");
    insert(&apps, 0, "latest");
    kill(&mut apps, &[0, 1]);
    loss(&apps.data(1));
    // The first start repairs the log, so the second finds no damage.
    apps.launch(1);
    has_told(&apps, 1, "until it has caught up");
    kill(&mut apps, &[1]);
    apps.launch(1);
    apps.launch(2);
    has_told(&apps, 1, &format!("only {} still has", apps.address(0)));
    apps.start(0);
    insert(&apps, 0, "afterwards");
    (0..3).for_each(|index| has_rows(&apps, index, 3));
    // It votes again.
    assert!(!inspect(apps.data(1)).unwrap().is_catching_up);
    kill(&mut apps, &[0]);
    insert(&apps, 1, "without the first");
}

#[test]
fn a_voter_with_a_flipped_bit_waits() {
    waits_for_the_node_that_has_the_rows(|directory| flip(directory, "earlier"));
}

#[test]
fn a_follower_that_is_back_at_once_without_its_last_entry_gets_it_without_a_write() {
    // So few heartbeats fall into the restart that none fails, which would make the leader probe the follower.
    let mut apps = Apps::new(&["--network-latency", "400"]);
    (0..3).for_each(|_| _ = apps.add());
    apps.settle([3, 0, 0]);
    exec(&apps, 0, "CREATE TABLE IF NOT EXISTS t (word UNIQUE)");
    insert(&apps, 0, "forgotten");
    let follower = (apps.leader() + 1) % 3;
    has_rows(&apps, follower, 1);
    kill(&mut apps, &[follower]);
    flip(&apps.data(follower), "forgotten");
    apps.start(follower);
    has_rows(&apps, follower, 1);
}

#[test]
fn a_voter_whose_last_write_looks_torn_waits() {
    waits_for_the_node_that_has_the_rows(|directory| {
        flip(directory, "latest");
        // As after a loss of power, nothing tells that the write was acknowledged.
        remove(directory, &["quorate-progress"]);
    });
}

#[test]
fn a_voter_without_its_open_segment_and_its_term_waits() {
    waits_for_the_node_that_has_the_rows(|directory| remove(directory, &["open-", "metadata"]));
}

#[test]
fn a_voter_from_an_old_image_waits() {
    waits_for_the_node_that_has_the_rows(restore_image);
}

#[test]
fn a_cluster_starts_with_the_best_log_if_no_voter_is_whole() {
    let mut apps = cluster(3);
    for word in ["earlier", "latest"] {
        insert(&apps, 0, word);
    }
    (0..3).for_each(|index| has_rows(&apps, index, 2));
    kill(&mut apps, &[0, 1, 2]);
    // What is left of the first node's log has no other voter.
    remove(&apps.data(0), &["open-"]);
    flip(&apps.data(1), "latest");
    flip(&apps.data(2), "earlier");
    apps.start_together(&[0, 1, 2]);
    insert(&apps, 1, "afterwards");
    (0..3).for_each(|index| has_rows(&apps, index, 2));
}

#[test]
fn the_only_whole_voter_says_why_it_is_not_elected() {
    let mut apps = cluster(3);
    kill(&mut apps, &[0, 1, 2]);
    fs::remove_dir_all(apps.data(1)).unwrap();
    apps.launch(0);
    apps.launch(1);
    has_told(&apps, 0, &format!("{} has lost its log", apps.address(1)));
    // One with a log of unknown age hears that the empty one has nothing, and votes.
    copy(&apps.data(2), &apps.data(2).with_extension("image"), &[""]);
    restore_image(&apps.data(2));
    apps.start(2);
}

#[test]
fn a_stand_by_keeps_what_its_voter_has_lost() {
    let mut apps = cluster(2);
    take_image(&mut apps, 0);
    insert(&apps, 0, "acknowledged");
    has_rows(&apps, 1, 1);
    kill(&mut apps, &[0, 1]);
    restore_image(&apps.data(0));
    apps.start(0);
    insert(&apps, 0, "first of the image");
    insert(&apps, 0, "second of the image");
    apps.launch(1);
    has_told(&apps, 1, "lacks entries that were acknowledged");
    kill(&mut apps, &[0, 1]);
    recover(apps.data(1), None).unwrap();
    let pool = Pool::open(&format!("dqlite://{}/test", apps.data(1).display())).unwrap();
    let words: String = (pool.within(DEADLINE))
        .query_row("SELECT group_concat(word) FROM t", ())
        .unwrap();
    assert_eq!(words, "acknowledged");
}

/// Makes one write fail on a node.
fn fail_a_write(apps: &mut Apps, index: usize) {
    let pool = Pool::with_config(apps.config()).unwrap();
    let former = limit_files(apps.pid(index), Some(4096));
    drop(pool.exec("CREATE TABLE failed (a)", ()));
    limit_files(apps.pid(index), former);
}

#[test]
fn a_stand_by_drops_an_entry_that_its_voter_could_not_store() {
    let mut apps = cluster(2);
    fail_a_write(&mut apps, 0);
    insert(&apps, 0, "acknowledged");
    has_rows(&apps, 1, 1);
}

#[test]
fn a_follower_that_could_not_store_an_entry_has_it_later() {
    let mut apps = cluster(2);
    fail_a_write(&mut apps, 1);
    insert(&apps, 0, "acknowledged");
    has_rows(&apps, 1, 1);
    let last = |index| inspect(apps.data(index)).ok().map(|found| found.last_entry);
    wait_for("equal logs", DEADLINE, || {
        (last(0)? == last(1)?).then_some(())
    });
}

#[test]
fn the_second_of_two_nodes_gets_a_copy_again() {
    let mut apps = Apps::new(&["--roles-interval", "200"]);
    (0..2).for_each(|_| _ = apps.add());
    apps.settle([1, 1, 0]);
    let id = inspect(apps.data(1)).unwrap().node.unwrap().id;
    apps.client().assign(id, NodeRole::Spare).unwrap();
    apps.settle([1, 1, 0]);
}

/// Node 0 is recovered, and two new nodes join it. Then the other two come back with their directories.
fn old_nodes_are_refused(recovery: fn(&Path, &NodeInfo)) {
    let mut apps = cluster(3);
    kill(&mut apps, &[0, 1, 2]);
    recovery(&apps.data(0), &inspect(apps.data(0)).unwrap().node.unwrap());
    apps.start(0);
    apps.add();
    apps.add();
    insert(&apps, 0, "after the recovery");
    apps.launch(1);
    apps.launch(2);
    has_told(&apps, 0, "belongs to another cluster");
    wait_for("the old nodes go on by themselves", DEADLINE, || {
        let leader = apps.client().view(&apps.address(1)).ok()?.leader?;
        (leader != apps.address(0)).then_some(())
    });
    insert(&apps, 0, "after their return");
    for index in [0, 3, 4] {
        let pool = Pool::open(&format!("dqlite://{}/test", apps.address(index))).unwrap();
        let sql = "SELECT count(*) FROM t WHERE word LIKE 'after%'";
        assert_eq!(
            wait_for(sql, DEADLINE, || pool.query_row::<i64>(sql, ()).ok()),
            2
        );
    }
}

#[test]
fn old_nodes_do_not_capture_a_recovered_one() {
    old_nodes_are_refused(|directory, own| _ = recover(directory, Some(&own.address)).unwrap());
}

#[test]
fn old_nodes_do_not_capture_a_reconfigured_one() {
    old_nodes_are_refused(|directory, own| {
        reconfigure(directory, std::slice::from_ref(own)).unwrap()
    });
}

/// The steps that go-dqlite's shell gives for `.reconfigure`.
#[test]
fn a_node_starts_with_the_reconfigured_log_of_another_and_no_term() {
    let mut apps = cluster(3);
    insert(&apps, 0, "acknowledged");
    has_rows(&apps, 0, 1);
    kill(&mut apps, &[0, 1, 2]);
    let own = |index| inspect(apps.data(index)).unwrap().node.unwrap();
    let members = [own(0), own(1)];
    assert!(members.iter().all(|member| member.role == NodeRole::Voter));
    reconfigure(apps.data(0), &members).unwrap();
    remove(&apps.data(1), &["0", "open-", "snapshot-", "metadata"]);
    copy(
        &apps.data(0),
        &apps.data(1),
        &["0", "snapshot-", "cluster.yaml"],
    );
    apps.start_together(&[0, 1]);
    assert!(!apps.log(1).contains("damaged"), "{}", apps.log(1));
    insert(&apps, 1, "afterwards");
    has_rows(&apps, 0, 2);
}
