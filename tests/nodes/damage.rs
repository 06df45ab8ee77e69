//! Damaged files: a node has all rows, or refuses and names the file. `QUORATE_DAMAGE_ROUNDS` sets the number of rounds,
//! each of which flips a bit of each file, cuts it, and removes it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::common::apps::Apps;
use crate::common::cluster::DEADLINE;
use crate::common::{TempDir, wait_for};
use quorate::Pool;
use quorate::dqlite::app::App;
use quorate::dqlite::node::{inspect, salvage};
use rustix::process::Signal;

type Files = BTreeMap<String, Vec<u8>>;

const ROWS: i64 = 30;
/// The rows of the table `large`, of a page each. With `storage=disk`, they go in three parts.
const PAGES: i64 = 2200;

fn read(path: &Path) -> Files {
    let entries = fs::read_dir(path).unwrap().map(Result::unwrap);
    let files = entries.filter(|entry| entry.file_type().unwrap().is_file());
    files
        .filter_map(|file| {
            Some((
                file.file_name().into_string().unwrap(),
                fs::read(file.path()).ok()?,
            ))
        })
        .collect()
}

fn write(files: &Files) -> TempDir {
    let directory = TempDir::new();
    for (name, content) in files {
        fs::write(directory.path().join(name), content).unwrap();
    }
    directory
}

/// Writes the rows in three sessions. Returns the files as a kill would have left them, and after the last close.
fn directory_with_rows(snapshot_threshold: u32) -> (Files, Files) {
    directory_with(snapshot_threshold, false)
}

/// With `has_parts`, the last row of each session also replaces all of the table `large`.
fn directory_with(snapshot_threshold: u32, has_parts: bool) -> (Files, Files) {
    let directory = TempDir::new();
    let address = format!("@quorate-{:016x}", fastrand::u64(..));
    let mut killed = Files::new();
    for session in 0..3 {
        let app = App::builder(directory.path()).address(&address);
        let app = app.node(|node| node.snapshot_params(snapshot_threshold, snapshot_threshold));
        let app = app.node(|node| {
            if has_parts {
                node.storage("disk")
            } else {
                node
            }
        });
        let app = app.start().unwrap();
        let pool = app.open("main").unwrap();
        let bounded = pool.within(DEADLINE);
        bounded
            .exec("CREATE TABLE IF NOT EXISTS t (n)", ())
            .unwrap();
        if has_parts && session == 0 {
            let tables = format!(
                "BEGIN; CREATE TABLE large (id INTEGER PRIMARY KEY, filling); \
                 CREATE TRIGGER fill AFTER INSERT ON t WHEN new.n % {} = 0 BEGIN REPLACE INTO large \
                 SELECT key, printf('%03900d', new.n) FROM json_each('[0' || replace(hex(zeroblob({PAGES} - 1)), '00', ',0') || ']'); \
                 END; COMMIT",
                ROWS / 3
            );
            bounded.exec(&tables, ()).unwrap();
        }
        for row in 1..=ROWS / 3 {
            bounded
                .exec("INSERT INTO t VALUES (?)", (session * ROWS / 3 + row,))
                .unwrap();
        }
        killed = read(directory.path());
        pool.close().unwrap();
        app.close().unwrap();
    }
    (killed, read(directory.path()))
}

/// Opens a directory, and returns the number of its rows, which must be the first ones that were written.
fn rows(path: &Path) -> quorate::Result<i64> {
    let pool = Pool::open(&format!("dqlite://{}/main", path.display()))?;
    let bounded = pool.within(DEADLINE);
    bounded.exec("CREATE TABLE IF NOT EXISTS t (n)", ())?;
    let (count, sum): (i64, i64) =
        bounded.query_row("SELECT count(*), coalesce(sum(n), 0) FROM t", ())?;
    assert_eq!(sum, count * (count + 1) / 2);
    let (has_large,): (bool,) = bounded.query_row(
        "SELECT count(*) FROM sqlite_master WHERE name = 'large'",
        (),
    )?;
    if has_large {
        let last = count - count % (ROWS / 3);
        let pages = if last > 0 { PAGES } else { 0 };
        let sql =
            "SELECT count(*), count(*) FILTER (WHERE filling = printf('%03900d', ?)) FROM large";
        assert_eq!(
            bounded.query_row::<(i64, i64)>(sql, (last,))?,
            (pages, pages)
        );
    }
    pool.close()?;
    Ok(count)
}

/// Opens `files`, of which `name` is damaged. Returns `None` if that gives all rows, and else those that a salvage gives.
fn open_or_salvage(files: &Files, name: &str, what: &str) -> Option<i64> {
    let directory = write(files);
    let path = directory.path();
    let error = match rows(path) {
        Ok(count) => {
            assert_eq!(count, ROWS, "{what}");
            return None;
        }
        Err(error) => error.to_string(),
    };
    assert!(
        error.contains(name) || !files.contains_key(name),
        "{what}: {error}"
    );
    assert!(error.contains("quorate salvage"), "{what}: {error}");
    // Closed segments, metadata, open segments and snapshots.
    let is_kept = |copy: Files| {
        let mut of_log = files
            .iter()
            .filter(|(name, _)| name.starts_with(['0', 'm', 'o', 's']));
        of_log.all(|(name, content)| copy.get(name) == Some(content))
    };
    assert!(is_kept(read(path)), "{what}");
    let lost = inspect(path).unwrap().lost_entries;
    assert!(is_kept(read(&salvage(path).unwrap().unwrap())), "{what}");
    let count = rows(path).unwrap_or_else(|error| panic!("{what}: {error}"));
    assert!(lost > 0 || count == ROWS, "{what}");
    Some(count)
}

fn damage_each_file(snapshot_threshold: u32, has_parts: bool) {
    let rounds = std::env::var("QUORATE_DAMAGE_ROUNDS").map_or(1, |text| text.parse().unwrap());
    let (_, whole) = directory_with(snapshot_threshold, has_parts);
    let mut random = fastrand::Rng::with_seed(quorate_testing::seed(29));
    let mut results = Vec::new();
    for _ in 0..rounds {
        for (name, content) in whole.iter().filter(|(_, content)| !content.is_empty()) {
            let (place, bit) = (random.usize(..content.len()), random.u8(..8));
            let mut flipped = content.clone();
            flipped[place] ^= 1 << bit;
            let cut = content[..place].to_vec();
            for (kind, damaged) in [
                ("flip", Some(flipped)),
                ("cut", Some(cut)),
                ("removal", None),
            ] {
                let mut files = whole.clone();
                files.remove(name);
                files.extend(damaged.map(|damaged| (name.clone(), damaged)));
                let what = format!("{kind} of {name} at byte {place}, bit {bit}");
                results.push(open_or_salvage(&files, name, &what));
            }
        }
    }
    // Nothing depends on the older snapshot, but a node takes it for a file of the user.
    if let Some(name) = whole.keys().find(|name| name.starts_with("snapshot-")) {
        let mut files = whole.clone();
        files.insert(name.clone(), b"overwritten".to_vec());
        assert_eq!(open_or_salvage(&files, name, name), Some(ROWS));
    }
    let count = |result| results.iter().filter(|other| **other == result).count();
    let (cases, opened, saved) = (results.len(), count(None), count(Some(ROWS)));
    println!(
        "{cases} cases: {opened} had all rows, {} were refused, {saved} of these salvaged whole",
        cases - opened
    );
}

#[test]
fn each_file_of_a_log_is_damaged() {
    damage_each_file(1024, false);
}

#[test]
fn each_file_of_a_log_with_snapshots_is_damaged() {
    damage_each_file(12, false);
}

#[test]
fn each_file_of_a_log_with_transactions_in_parts_is_damaged() {
    damage_each_file(1024, true);
}

#[test]
fn a_torn_write_is_told_from_damage_to_an_open_segment() {
    let (mut killed, _) = directory_with_rows(1024);
    // The segments that the node was still allocating are of no interest.
    killed.retain(|name, content| !name.starts_with("open-") || content.first() == Some(&1));
    let (name, segment) = killed
        .iter()
        .find(|(name, _)| name.starts_with("open-"))
        .unwrap();
    let used = segment[..1 << 20]
        .iter()
        .rposition(|byte| *byte != 0)
        .unwrap()
        + 1;
    let changed = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut files = killed.clone();
        change(files.get_mut(name).unwrap());
        files
    };

    let mut torn = changed(&|segment| segment[used - 512..used].fill(0));
    assert_eq!(open_or_salvage(&torn, name, "recorded"), Some(ROWS - 1));
    // A node records a write only after its sync.
    torn.remove("quorate-progress").unwrap();
    let torn = write(&torn);
    assert_eq!(rows(torn.path()).unwrap(), ROWS - 1);
    assert!(
        read(torn.path())
            .keys()
            .any(|name| name.starts_with("quorate-torn-"))
    );
    let garbage = changed(&|segment| segment[used + 64..used + 600].fill(0x5a));
    assert_eq!(open_or_salvage(&garbage, name, "garbage"), None);
    let short = changed(&|segment| segment.truncate(used.next_multiple_of(8) + 8));
    assert_eq!(open_or_salvage(&short, name, "cut in the zeros"), None);

    let cut = changed(&|segment| segment.truncate(used - 2000));
    assert_eq!(open_or_salvage(&cut, name, "cut"), Some(ROWS - 1));
    let flipped = changed(&|segment| segment[used / 2] ^= 1);
    assert!(open_or_salvage(&flipped, name, "flip").is_some());
}

#[test]
fn a_backup_that_is_copied_over_its_directory_is_refused() {
    let (_, backup) = directory_with_rows(1024);
    let directory = write(&backup);
    assert_eq!(rows(directory.path()).unwrap(), ROWS);
    let mixed: Files = read(directory.path()).into_iter().chain(backup).collect();
    let mixed = write(&mixed);
    let path = mixed.path();
    for refused in [
        rows(path).map(drop),
        inspect(path).map(drop),
        salvage(path).map(drop),
        quorate::dqlite::node::recover(path, None).map(drop),
        quorate::dqlite::node::copy::databases(path, |_| None, drop).map(drop),
    ] {
        let error = refused.unwrap_err().to_string();
        assert!(error.contains("several copies"), "{error}");
    }
}

#[test]
fn a_missing_file_is_noticed_before_and_behind_the_open_segment() {
    let directory = TempDir::new();
    let app =
        App::builder(directory.path()).address(&format!("@quorate-{:016x}", fastrand::u64(..)));
    let app = app.start().unwrap();
    let pool = app.open("main").unwrap();
    let exec = |sql: &str| pool.within(DEADLINE).exec(sql, ()).unwrap();
    exec("CREATE TABLE t AS SELECT 1 AS n");
    // The second one does not fit into the first segment.
    exec("CREATE TABLE big AS SELECT zeroblob(5000000)");
    exec("CREATE TABLE bigger AS SELECT zeroblob(5000000)");
    exec("INSERT INTO t VALUES (2)");
    let killed = wait_for("the first segment is closed", DEADLINE, || {
        let is_closed = !directory.path().join("open-1").exists();
        is_closed.then(|| read(directory.path()))
    });
    let closed = killed.keys().rfind(|name| name.starts_with('0')).unwrap();
    for (name, rows_left) in [(&**closed, 0), ("open-2", 1)] {
        let mut files = killed.clone();
        files.remove(name).unwrap();
        assert_eq!(open_or_salvage(&files, name, name), Some(rows_left));
    }
}

#[test]
fn new_entries_do_not_follow_segments_that_end_before_the_snapshot() {
    let (_, mut files) = directory_with_rows(12);
    let numbers = |name: &str| -> Vec<u64> { name.split('-').flat_map(str::parse).collect() };
    let snapshots = files.keys().filter(|name| name.starts_with("snapshot-"));
    let snapshot = snapshots.map(|name| numbers(name)[1]).max().unwrap();
    files.retain(|name, _| !name.starts_with('0') || numbers(name)[1] < snapshot);
    files.retain(|name, _| !["quorate-progress", "quorate-log-end"].contains(&&**name));
    let segment = |name: &String| name.starts_with('0');
    if !files.keys().any(segment) {
        // The first segment of any log will do.
        let (_, other) = directory_with_rows(1024);
        files.extend(other.into_iter().find(|(name, _)| segment(name)));
    }
    let directory = write(&files);
    let app = App::builder(directory.path()).start().unwrap();
    let pool = app.open("main").unwrap();
    pool.within(DEADLINE).exec("DELETE FROM t", ()).unwrap();
    assert_eq!(rows(write(&read(directory.path())).path()).unwrap(), 0);
}

#[test]
fn a_node_with_other_voters_gets_what_it_has_lost_from_them() {
    let mut apps = Apps::new(&["--roles-interval", "200"]);
    for _ in 0..3 {
        apps.add();
    }
    apps.settle([3, 0, 0]);
    let pool = Pool::with_config(apps.config()).unwrap();
    let create = "CREATE TABLE IF NOT EXISTS t AS SELECT zeroblob(9000) AS n";
    wait_for("the table", DEADLINE, || pool.exec(create, ()).ok());
    let has_the_row = |apps: &Apps, index| {
        wait_for("the row", DEADLINE, || {
            apps.rows_of(index).filter(|rows| *rows == 1)
        })
    };
    for index in 0..3 {
        has_the_row(&apps, index);
    }
    for index in 0..3 {
        apps.end(index, Signal::KILL);
    }
    let files = read(&apps.data(2));
    let mut open = files.iter().filter(|(name, _)| name.starts_with("open-"));
    let (name, segment) = open
        .find(|(_, content)| content.first() == Some(&1))
        .unwrap();
    let used = segment[..1 << 20]
        .iter()
        .rposition(|byte| *byte != 0)
        .unwrap();
    fs::write(apps.data(2).join(name), &segment[..used - 2000]).unwrap();
    apps.start_together(&[0, 1, 2]);
    assert!(
        apps.log(2).contains(&format!("{name} is cut short")),
        "{}",
        apps.log(2)
    );
    // A new leader applies the entries of its predecessors with the first statement.
    wait_for("a write", DEADLINE, || {
        pool.exec("UPDATE t SET n = random()", ()).ok()
    });
    has_the_row(&apps, 2);
}
