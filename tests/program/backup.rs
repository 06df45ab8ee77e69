//! `quorate backup`, and `quorate restore` of what it has made.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::common::cluster::{Cluster, DEADLINE, spawn};
use crate::common::raw::{self, Raw};
use crate::common::shell::{Ended, end, quorate};
use crate::common::{TempDir, program_path, wait_for};
use quorate::Pool;
use quorate::dqlite::ClusterClient;
use quorate::dqlite::copies::{self, Copies};
use rusqlite::Connection;

pub(crate) fn url(cluster: &Cluster, database: &str) -> String {
    format!("dqlite://{}/{database}", cluster.addresses().join(","))
}

/// Runs statements, and returns the output of the last one.
#[track_caller]
pub(crate) fn sql(url: &str, statements: &[&str]) -> String {
    end(quorate().args(["sql", "--no-header", url]).args(statements)).good()
}

/// Runs `work` while transactions move money between two tables of the database.
pub(crate) fn under_writes<R>(url: &str, work: impl FnOnce() -> R) -> R {
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let pool = Pool::open(url).unwrap();
    let tables = "CREATE TABLE IF NOT EXISTS debit AS SELECT 0 n; CREATE TABLE IF NOT EXISTS credit AS SELECT 0 n";
    pool.exec(tables, ()).unwrap();
    let ends = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = Stop(&ends);
        scope.spawn(|| {
            while !ends.load(Ordering::Relaxed) {
                // On a busy machine, a write may meet an election.
                let _ = pool.transaction(quorate::TransactionMode::Immediate, |transaction| {
                    transaction.exec("UPDATE debit SET n = n - 1", ())?;
                    transaction.exec("UPDATE credit SET n = n + 1", ())
                });
            }
        });
        work()
    })
}

/// Returns the folder of the backup.
#[track_caller]
fn made(ended: Ended) -> PathBuf {
    assert!(ended.status.success(), "{ended:?}");
    ended.out.trim_end().into()
}

fn backup(source: &str, folder: &Path, more: &[&str]) -> Ended {
    end(quorate().args(["backup", source]).arg(folder).args(more))
}

fn restore(from: &Path, target: &str, more: &[&str]) -> Ended {
    end(quorate().arg("restore").arg(from).arg(target).args(more))
}

#[track_caller]
fn refused(ended: Ended, part: &str) {
    assert!(
        !ended.status.success() && ended.err.contains(part),
        "{ended:?}"
    );
}

/// Returns the names in a folder that `ls` shows.
fn listed(folder: &Path) -> Vec<String> {
    let names = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.filter(|name| !name.starts_with('.')).collect();
    names.sort();
    names
}

/// Returns the lines of a backup's manifest that have the checksums.
fn checksums(backup: &Path) -> String {
    let manifest = fs::read_to_string(backup.join("SHA256SUMS")).unwrap();
    manifest.split_once('\n').unwrap().1.to_owned()
}

/// Returns a command for the program, after the commands `limits` of a shell.
fn limited(limits: &str) -> Command {
    let mut command = Command::new("sh");
    command
        .args(["-c", &format!("{limits}; exec \"$0\" \"$@\"")])
        .arg(program_path());
    command
}

#[test]
fn all_databases_of_a_cluster_are_copied_under_writes_and_restored() {
    let (cluster, directory) = (Cluster::start(1), TempDir::new());
    let (all, folder) = (url(&cluster, ""), directory.path().join("new/backups"));
    refused(backup(&all, &folder, &[]), "no database with a table");
    let names = [".hidden", "SHA256SUMS", "bank", "bank.sqlite", "два слова"];
    for name in names {
        sql(
            &url(&cluster, name),
            &[&format!("CREATE TABLE t AS SELECT '{name}' a")],
        );
    }
    sql(&url(&cluster, "only-read"), &["SELECT 1"]);
    let bank = url(&cluster, "bank");
    let last = under_writes(&bank, || {
        let round = |_| {
            let before: i64 = sql(&bank, &["SELECT n FROM credit"])
                .trim()
                .parse()
                .unwrap();
            let path = made(backup(&bank, &folder, &[]));
            let copy = Connection::open(path.join("bank.sqlite")).unwrap();
            let both =
                "SELECT -debit.n, credit.n, journal_mode FROM debit, credit, pragma_journal_mode";
            let row = copy
                .query_row(both, (), |row| <(i64, i64, String)>::try_from(row))
                .unwrap();
            assert!(
                row.0 == row.1 && row.1 >= before && row.2 == "delete",
                "{row:?} {before}"
            );
            path
        };
        (0..3).map(round).collect::<Vec<_>>().pop().unwrap()
    });
    assert_eq!(listed(&last).len(), names.len() + 1, "{:?}", listed(&last));
    assert_eq!(last.metadata().unwrap().permissions().mode() & 0o777, 0o700);
    end(Command::new("sha256sum")
        .args(["--check", "--strict", "SHA256SUMS"])
        .current_dir(&last))
    .good();

    let target = Cluster::start(1);
    let (new, taken) = (
        format!("dqlite://{}", target.address(0)),
        url(&target, "два слова"),
    );
    sql(&taken, &["CREATE TABLE t AS SELECT 'mine' a"]);
    refused(restore(&folder, &new, &[]), "not empty: два слова");
    assert_eq!(
        sql(
            &url(&target, "bank"),
            &["SELECT count(*) FROM sqlite_master"]
        ),
        "0\n"
    );
    made(restore(&folder, &new, &["--skip-existing"]));
    for (name, expected) in names.into_iter().zip(names[..4].iter().chain(&["mine"])) {
        assert_eq!(
            sql(&url(&target, name), &["SELECT a FROM t"]).trim(),
            *expected
        );
    }

    let data = directory.path().join("data").display().to_string();
    fs::write(
        last.join("bank.sqlite.sqlite"),
        fs::read(last.join("bank.sqlite")).unwrap(),
    )
    .unwrap();
    refused(restore(&folder, &data, &[]), "as its checksum shows");
    assert!(!Path::new(&data).exists());
    made(restore(&folder, &format!("dqlite://{data}/bank"), &[]));
    assert_eq!(
        listed(&made(backup(&data, &folder, &[]))),
        ["SHA256SUMS", "bank.sqlite"]
    );
    refused(restore(&folder, &new, &[]), "several sources");
}

/// These also run on stock nodes, which cannot list their databases.
mod any_engine {
    use super::*;

    #[test]
    fn a_closed_directory_gives_the_files_that_its_node_gave_and_is_not_changed() {
        let options = ["--snapshot-threshold", "16", "--snapshot-trailing", "32"];
        let (mut cluster, directory) = (Cluster::start_with(1, &options), TempDir::new());
        let data = cluster.data_directory(0);
        let (source, folder) = (data.to_str().unwrap(), directory.path());
        sql(
            &url(&cluster, "early"),
            &["CREATE TABLE t AS SELECT randomblob(9000) a"],
        );
        let pool = Pool::open(&url(&cluster, "late")).unwrap();
        pool.exec("CREATE TABLE t (a)", ()).unwrap();
        let mut live = PathBuf::new();
        let both = ["--database", "early", "--database", "late"];
        for round in 0..2 {
            for _ in 0..35 {
                pool.exec("INSERT INTO t VALUES (randomblob(5000))", ())
                    .unwrap();
            }
            if round == 1 && cluster.has_own_engine() {
                pool.exec("DELETE FROM t WHERE rowid > 3", ()).unwrap();
                pool.exec("VACUUM", ()).unwrap();
            }
            live = made(backup(source, folder, &[]));
            if round == 0 {
                // Only a snapshot has the first database.
                cluster.terminate(0);
                cluster.restart(0);
                assert_eq!(
                    checksums(&made(backup(&url(&cluster, ""), folder, &both))),
                    checksums(&live)
                );
            }
        }
        cluster.kill(0);
        let state = || {
            let stamp = |name: String| {
                let file = data.join(&name).metadata().unwrap();
                (name, (file.ctime(), file.ctime_nsec()))
            };
            listed(&data)
                .into_iter()
                .chain([".".into()])
                .map(stamp)
                .collect::<BTreeMap<_, _>>()
        };
        let before = state();
        assert!(
            before.keys().any(|name| name.starts_with("snapshot-")),
            "{before:?}"
        );
        for source in [
            source,
            &format!("dqlite://{source}"),
            &format!("dqlite://{source}/late"),
        ] {
            let closed = made(backup(source, folder, &[]));
            assert_eq!(
                listed(&closed),
                ["SHA256SUMS", "early.sqlite", "late.sqlite"]
            );
            assert_eq!(checksums(&closed), checksums(&live));
        }
        refused(
            backup(source, &data.join("backups"), &[]),
            "is in the data directory",
        );
        refused(
            backup(source, folder, &["--database", "other"]),
            "no database other",
        );
        assert_eq!(state(), before);

        let segment = data.join(before.keys().rfind(|name| name.starts_with("000")).unwrap());
        let mut bytes = fs::read(&segment).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(segment, bytes).unwrap();
        refused(backup(source, folder, &[]), "is damaged");
    }

    #[test]
    fn a_database_may_be_larger_than_the_memory_of_the_program() {
        // A leader that sends its copy must not be taken for dead.
        let options = ["--network-latency", "200"];
        let (mut cluster, directory) = (Cluster::start_with(2, &options), TempDir::new());
        let (big, path) = (url(&cluster, "big"), directory.path().to_str().unwrap());
        let pool = Pool::open(&big).unwrap();
        pool.exec("CREATE TABLE t (a)", ()).unwrap();
        for _ in 0..36 {
            pool.exec("INSERT INTO t VALUES (randomblob(1 << 20))", ())
                .unwrap();
        }
        let small = |arguments: &[&str]| end(limited("ulimit -d 32768").args(arguments));
        let live = made(small(&["backup", &big, path, "--database", "big"]));
        made(small(&["dump", &big, path]));
        assert!(
            fs::read(directory.path().join("big")).unwrap()
                == fs::read(live.join("big.sqlite")).unwrap()
        );
        let checked = small(&["check", "--timeout", "20s", &big]);
        assert!(
            checked.out.contains("its copy of big equals"),
            "{checked:?}"
        );
        let leader = cluster.leader();
        (0..2).for_each(|index| cluster.kill(index));
        let closed = small(&[
            "backup",
            cluster.data_directory(leader).to_str().unwrap(),
            path,
        ]);
        assert!(closed.err.contains("one of 2 nodes"), "{closed:?}");
        assert_eq!(checksums(&made(closed)), checksums(&live));
    }
}

#[test]
fn a_copy_outlasts_a_rewrite_of_all_pages_and_begins_again_after_a_restart() {
    let (mut cluster, directory) = (Cluster::start(1), TempDir::new());
    let source = url(&cluster, "app");
    let rows = "WITH n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < 1200) SELECT 0 version, randomblob(3000) b FROM n";
    sql(&source, &[&format!("CREATE TABLE t AS {rows}")]);
    let copies = Copies::new(ClusterClient::open(&source).unwrap(), DEADLINE);
    for (restarts, expected) in [(false, 0), (true, 2)] {
        let (path, mut is_first) = (directory.path().join(restarts.to_string()), true);
        let meanwhile = |_, _| {
            if std::mem::take(&mut is_first) {
                sql(
                    &source,
                    &["UPDATE t SET version = version + 1, b = randomblob(3000)"],
                );
                if restarts {
                    assert!(cluster.terminate(0).success());
                    cluster.restart(0);
                }
            }
        };
        assert!(copies.save("app", &path, meanwhile).unwrap());
        copies::verify(&path).unwrap();
        let versions = "SELECT min(version), max(version) FROM t";
        let found = Connection::open(&path)
            .unwrap()
            .query_row(versions, (), |row| row.try_into());
        assert_eq!(found, Ok((expected, expected)));
    }
}

#[test]
fn a_pinned_copy_gives_way_to_the_snapshot_of_the_leader() {
    let cluster = Cluster::start_with(
        2,
        &["--snapshot-threshold", "16", "--snapshot-trailing", "32"],
    );
    let (source, follower) = (url(&cluster, "app"), 1 - cluster.leader());
    sql(&source, &["CREATE TABLE t (a)"]);
    let mut node = Raw::connect(cluster.address(follower)).unwrap();
    node.set_timeout(DEADLINE);
    let mut ask = |words: [u64; 3]| {
        let body = [words.map(u64::to_le_bytes).concat(), raw::text("app")].concat();
        node.ask(100, &body, 100)
            .map_err(|error| error.code().unwrap())
    };
    let (pin, first_page) = ([1, 0, 0], [2, 0, 1]);
    wait_for("the node has two pages", DEADLINE, || {
        (ask(pin).unwrap()[0] == 2).then_some(())
    });
    assert!(ask(first_page).unwrap().starts_with(b"SQLite format 3"));
    for wrong in [
        [2, 2, 1],
        [2, 1, u64::MAX],
        [3, u64::MAX, 2],
        [2, 0, 0],
        [9, 0, 0],
    ] {
        assert!(ask(wrong).is_err(), "{wrong:?}");
    }
    let assign = |role| {
        sql(
            &source,
            &[&format!(".assign {} {role}", cluster.id(follower))],
        )
    };
    assign("spare");
    sql(&source, &["INSERT INTO t VALUES (1)"; 100]);
    assign("voter");
    wait_for("the pin is dropped", DEADLINE, || {
        (ask(first_page) == Err(4)).then_some(())
    });
    let checked = end(quorate().args(["check", "--timeout", "10s", &source]));
    assert!(
        checked.out.contains("its copy of app equals"),
        "{checked:?}"
    );
}

#[test]
fn only_old_backups_of_the_same_source_are_deleted() {
    let (cluster, directory) = (Cluster::start(1), TempDir::new());
    let (source, folder) = (url(&cluster, "app"), directory.path());
    sql(&source, &["CREATE TABLE t (a)"]);
    let mut stay = vec![made(backup(&source, folder, &["--database", "app"]))];
    stay.push(made(backup(&source, folder, &[])));
    fs::write(stay[1].join("notes"), "mine").unwrap();
    stay.push(folder.join("backup-000003-20200101T000000Z"));
    fs::create_dir(&stay[2]).unwrap();
    stay.push(folder.join("before-the-upgrade"));
    fs::rename(made(backup(&source, folder, &[])), &stay[3]).unwrap();
    for _ in 0..2 {
        made(backup(&source, folder, &[]));
    }
    stay.push(made(backup(&source, folder, &[])));
    let broken = made(backup(&source, folder, &[]));
    fs::remove_file(broken.join("app.sqlite")).unwrap();
    stay.extend([broken, made(backup(&source, folder, &["--keep", "2"]))]);
    stay.sort();
    let found: Vec<_> = listed(folder)
        .iter()
        .map(|name| folder.join(name))
        .collect();
    assert_eq!(found, stay);
    assert_eq!(
        backup(&source, folder, &["--keep", "0"]).status.code(),
        Some(2)
    );
}

#[test]
fn a_backup_that_fails_gets_no_name_and_deletes_none() {
    let (cluster, directory) = (Cluster::start(1), TempDir::new());
    let (source, folder) = (url(&cluster, "app"), directory.path());
    sql(&source, &["CREATE TABLE t AS SELECT randomblob(300000)"]);
    let first = made(backup(&source, folder, &[]));
    let (before, partial) = (listed(folder), folder.join(".quorate-backup.partial"));
    let arguments = ["backup", &source, folder.to_str().unwrap(), "--keep", "1"];

    refused(
        end(limited("trap '' XFSZ; ulimit -f 100").args(arguments)),
        "cannot write",
    );
    assert!(!partial.exists());

    cluster.stop(0);
    let mut waiting = quorate();
    waiting.args(arguments);
    let mut waiting = spawn(waiting);
    wait_for("the backup begins", DEADLINE, || {
        partial.exists().then_some(())
    });
    refused(end(quorate().args(arguments)), "another backup");
    waiting.kill().unwrap();
    waiting.wait().unwrap();
    cluster.cont(0);

    // The signal ends it in the middle of a file.
    let killed = end(limited("ulimit -c 0; ulimit -f 100").args(arguments));
    assert_eq!(
        (killed.status.code(), listed(&partial)),
        (None, vec!["app.sqlite".into()])
    );
    assert_eq!(listed(folder), before);

    made(end(quorate().args(arguments)));
    assert!(!partial.exists() && !first.exists());
}

#[test]
fn the_databases_of_a_stock_node_have_to_be_named() {
    let (cluster, directory) = (Cluster::stock(), TempDir::new());
    let (source, folder) = (url(&cluster, "app"), directory.path().join("backups"));
    sql(&source, &["CREATE TABLE t (a)"]);
    let unnamed = backup(&source, &folder, &[]);
    let named = backup(&source, &folder, &["--database", "app"]);
    refused(unnamed, "--database NAME");
    assert_eq!(listed(&made(named)), ["SHA256SUMS", "app.sqlite"]);
}

#[test]
fn what_only_the_sqlite_of_a_node_knows_is_no_damage() {
    let directory = TempDir::new();
    let path = directory.path().display();
    let (source, folder) = (
        format!("dqlite://{path}/old/app"),
        directory.path().join("backups"),
    );
    // The pool keeps the directory open.
    let pool = Pool::open(&source).unwrap();
    let rows = "CREATE TABLE t (a CHECK (a > 5), root REAL AS (sqrt(a))); CREATE INDEX roots ON t (sqrt(a)); PRAGMA ignore_check_constraints = ON";
    sql(&source, &[rows, "INSERT INTO t VALUES (4)"]);
    made(backup(&source, &folder, &[]));
    drop(pool);
    made(restore(&folder, &format!("{path}/new"), &[]));
    assert_eq!(
        sql(
            &format!("dqlite://{path}/new/app"),
            &["SELECT a FROM t WHERE sqrt(a) = 2"]
        ),
        "4\n"
    );
}

#[test]
fn a_damaged_database_alone_makes_no_backup() {
    let (cluster, directory) = (Cluster::start(1), TempDir::new());
    let source = url(&cluster, "app");
    let rows = "CREATE TABLE t (a, b); CREATE INDEX i ON t (a); INSERT INTO t VALUES (1, 2)";
    sql(&source, &["CREATE TABLE roots (a, root REAL AS (sqrt(a)))"]);
    let wrong = "UPDATE sqlite_master SET sql = 'CREATE INDEX i ON t (b)' WHERE name = 'i'";
    sql(&source, &[rows, "PRAGMA writable_schema = ON", wrong]);
    refused(backup(&source, directory.path(), &[]), "is damaged");
    assert!(listed(directory.path()).is_empty());
}

#[test]
fn a_schema_that_cannot_be_read_costs_no_other_database_its_backup() {
    let (cluster, directory) = (Cluster::start(1), TempDir::new());
    for name in ["a", "b", "c"] {
        sql(&url(&cluster, name), &["CREATE TABLE t AS SELECT 7 AS n"]);
    }
    let (source, wrong) = (
        url(&cluster, "b"),
        "UPDATE sqlite_master SET sql = 'CREATE TABLE t (n'",
    );
    sql(&source, &["PRAGMA writable_schema = ON", wrong]);
    refused(
        backup(&source, directory.path(), &[]),
        "lacks what is damaged: b",
    );
    let made = directory
        .path()
        .join(listed(directory.path()).pop().unwrap());
    assert_eq!(listed(&made), ["SHA256SUMS", "a.sqlite", "c.sqlite"]);
}

#[test]
fn a_damaged_database_costs_neither_the_others_nor_its_own_older_backup() {
    let (cluster, directory, scratch) = (Cluster::start(1), TempDir::new(), TempDir::new());
    let (folder, source) = (directory.path(), url(&cluster, "tenant"));
    let index = |column: &str| {
        let change = format!(
            "UPDATE sqlite_master SET sql = 'CREATE INDEX i ON t ({column})' WHERE name = 'i'"
        );
        sql(&source, &["PRAGMA writable_schema = ON", &change]);
    };
    sql(
        &url(&cluster, "shop"),
        &["CREATE TABLE sale AS SELECT 7 AS n"],
    );
    sql(
        &source,
        &["CREATE TABLE t (a, b); CREATE INDEX i ON t (a); INSERT INTO t VALUES (1, 2)"],
    );
    let whole = made(backup(&source, folder, &[]));
    index("b");
    for _ in 0..2 {
        refused(
            backup(&source, folder, &["--keep", "1"]),
            "lacks what is damaged: tenant",
        );
    }
    assert_eq!(listed(folder).len(), 3);
    let latest = folder.join(listed(folder).pop().unwrap());
    assert_eq!(listed(&latest), ["SHA256SUMS", "shop.sqlite"]);

    let target = scratch.path().join("restored").display().to_string();
    refused(restore(folder, &target, &[]), "not restored: tenant");
    let shop = Pool::open(&format!("dqlite://{target}/shop")).unwrap();
    assert_eq!(
        shop.query_row::<(i64,)>("SELECT n FROM sale", ()).unwrap(),
        (7,)
    );
    refused(
        restore(folder, &target, &["--database", "tenant"]),
        "not restored: tenant",
    );

    index("a");
    made(backup(&source, folder, &["--keep", "2"]));
    assert!(whole.exists());
    made(backup(&source, folder, &["--keep", "2"]));
    assert_eq!(listed(folder).len(), 2);
}

#[test]
fn a_restore_makes_no_data_directory_inside_or_around_the_one_that_is_meant() {
    let directory = TempDir::new();
    let [data, folder] = ["data", "backups"].map(|name| directory.path().join(name));
    let (top, data_text) = (directory.path().display(), data.display().to_string());
    sql(
        &format!("dqlite://{data_text}/main"),
        &["CREATE TABLE t (n)"],
    );
    made(backup(&data_text, &folder, &[]));
    refused(
        restore(&folder, &format!("{data_text}/main"), &["--replace"]),
        "inside the data directory",
    );
    assert!(!data.join("main").exists());
    let around = restore(
        &folder,
        &format!("dqlite://{top}/restored"),
        &["--database", "main"],
    );
    assert!(around.err.contains("add /main"), "{}", around.err);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2);
}

#[test]
fn a_value_that_would_crash_a_stock_node_is_not_restored_there() {
    let (cluster, directory) = (Cluster::stock(), TempDir::new());
    let (file, target) = (directory.path().join("old.db"), url(&cluster, "app"));
    let rows = "CREATE TABLE t (paid BOOLEAN); INSERT INTO t VALUES (1), ('false')";
    Connection::open(&file)
        .unwrap()
        .execute_batch(rows)
        .unwrap();
    refused(
        restore(&file, &target, &[]),
        "t.paid has values that are no BOOLEAN",
    );
    let tables = Pool::open(&target)
        .unwrap()
        .query_row::<(i64,)>("SELECT count(*) FROM sqlite_master", ());
    assert_eq!(tables.unwrap(), (0,));
}
