//! Files of the user in a data directory: a node leaves them alone, or does not start.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::common::TempDir;
use quorate::dqlite::ClusterClient;
use quorate::dqlite::node::{Node, reconfigure};
use quorate::dqlite::store::{NodeInfo, NodeRole};
use quorate::{ErrorKind, Pool};

/// Names that libdqlite takes for its own.
const OF_LIBDQLITE: [&str; 11] = [
    "tmp-invoices.csv",
    "tmp-backup",
    "snapshot-1-2-3",
    "snapshot-1-2-3.meta",
    "snapshot-2024-01-02",
    "2024-12",
    "open-77",
    "0000000000000900-0000000000000901",
    ".probe",
    ".probe_fallocate",
    "metadata2",
];
/// Names that an app takes for its own.
const OF_APPS: [&str; 5] = [
    "join",
    "info.yaml",
    "cluster.yaml",
    "quorate-node.yaml",
    "quorate.sock",
];
/// A text that is also valid YAML.
const TEXT: &str = "# the only copy\n";

fn url(path: &Path, name: &str) -> String {
    format!("dqlite://{}/{name}", path.display())
}

fn contents(path: &Path) -> BTreeMap<String, Vec<u8>> {
    let files = fs::read_dir(path).unwrap().map(Result::unwrap);
    let read = |file: fs::DirEntry| {
        let name = file.file_name().into_string().unwrap();
        (name, fs::read(file.path()).unwrap_or_default())
    };
    files.map(read).collect()
}

/// Asserts that `start` fails, names the file, and changes nothing.
fn assert_refused<T>(path: &Path, name: &str, start: impl FnOnce() -> quorate::Result<T>) {
    let before = contents(path);
    let error = start()
        .err()
        .unwrap_or_else(|| panic!("started beside {name}"));
    assert!(error.message().contains(name), "{name}: {error}");
    assert!(contents(path) == before, "{name}");
}

fn write_a_row(path: &Path, name: &str) {
    let pool = Pool::open(&url(path, name)).unwrap();
    pool.exec("CREATE TABLE t (n); INSERT INTO t VALUES (7)", ())
        .unwrap();
    pool.close().unwrap();
}

fn assert_has_the_row(path: &Path, name: &str) {
    let pool = Pool::open(&url(path, name)).unwrap();
    assert_eq!(
        pool.query_row::<(i64,)>("SELECT n FROM t", ()).unwrap(),
        (7,)
    );
}

#[test]
fn a_new_directory_with_a_reserved_name_is_refused() {
    for content in [TEXT, ""] {
        for name in OF_LIBDQLITE.iter().chain(&OF_APPS) {
            // A first start that is killed leaves these without content.
            let may_be_left = [".probe", "metadata", "quorate-node"];
            if content.is_empty() && may_be_left.iter().any(|own| name.starts_with(own)) {
                continue;
            }
            let directory = TempDir::new();
            let path = directory.path();
            fs::write(path.join(name), content).unwrap();
            assert_refused(path, name, || Pool::open(&url(path, "main")));
            if OF_LIBDQLITE.contains(name) {
                assert_refused(path, name, || Node::builder(1, "@foreign", path).start());
            }
        }
    }
    let directory = TempDir::new();
    let path = directory.path();
    fs::write(path.join("cluster.yaml"), "- Address: 10.0.0.1:9001\n").unwrap();
    assert_refused(path, "cluster.yaml", || Pool::open(&url(path, "main")));
}

#[test]
fn files_of_the_user_are_told_from_what_a_crash_leaves() {
    let directory = TempDir::new();
    let path = directory.path();
    let harmless = [
        "notes.txt",
        "2024-12-01",
        "open-issues",
        "snapshot-1.png",
        "tmp",
    ];
    for name in harmless {
        fs::write(path.join(name), TEXT).unwrap();
    }
    fs::create_dir(path.join("tmp-folder")).unwrap();
    write_a_row(path, "main");

    let leftovers: [(&str, &[u8]); 5] = [
        ("tmp-snapshot-1-900-5", b"cut"),
        ("tmp-0000000000000001-0000000000000001", b""),
        ("tmp-a1B2c3", &[0x04, 0x22, 0x4d, 0x18, 0x6c]),
        ("snapshot-1-900-5.meta", &[1, 0, 0, 0, 0, 0, 0, 0, 9]),
        ("open-50", &[0; 4096]),
    ];
    for (name, content) in leftovers {
        fs::write(path.join(name), content).unwrap();
    }
    let alone = [NodeInfo {
        id: 1,
        address: "@foreign".into(),
        role: NodeRole::Voter,
    }];
    for name in OF_LIBDQLITE.iter().chain(&["join", "quorate.sock"]) {
        // Beside a log, the exact name of a segment is taken for a damaged one.
        if path.join(name).exists() || name.starts_with("0000") {
            continue;
        }
        fs::write(path.join(name), TEXT).unwrap();
        assert_refused(path, name, || Pool::open(&url(path, "main")));
        if OF_LIBDQLITE.contains(name) {
            assert_refused(path, name, || reconfigure(path, &alone));
        }
        fs::remove_file(path.join(name)).unwrap();
    }

    assert_has_the_row(path, "main");
    for (name, _) in leftovers {
        assert!(!path.join(name).exists(), "{name}");
    }
    for name in harmless {
        assert_eq!(fs::read_to_string(path.join(name)).unwrap(), TEXT);
    }
}

#[test]
fn a_long_name_does_not_end_the_process() {
    let directory = TempDir::new();
    let name = "x".repeat(128);
    fs::write(directory.path().join(&name), TEXT).unwrap();
    if let Err(error) = Pool::open(&url(directory.path(), "main")) {
        assert!(error.message().contains(&name), "{error}");
    }
}

#[test]
fn the_path_of_a_data_directory_is_not_an_empty_database() {
    let directory = TempDir::new();
    let path = directory.path();
    write_a_row(&path.join("shop.db"), "main");
    std::os::unix::fs::symlink("shop.db", path.join("link.db")).unwrap();
    for name in ["shop.db", "link.db"] {
        let url = url(path, name);
        for opened in [
            Pool::open(&url).map(drop),
            ClusterClient::open(&url).map(drop),
        ] {
            let error = opened.unwrap_err();
            assert!(error.message().contains("add `/main`"), "{error}");
        }
    }
    assert_eq!(fs::read_dir(path).unwrap().count(), 2);

    // A data directory around it may have a database of that name.
    write_a_row(path, "other");
    write_a_row(path, "shop.db");
}

#[test]
fn the_path_of_an_sqlite_file_is_not_an_empty_database() {
    let directory = TempDir::new();
    let path = directory.path();
    fs::write(path.join("shop.db"), b"SQLite format 3\0").unwrap();
    assert_refused(path, "shop.db", || Pool::open(&url(path, "shop.db")));
    let error = Pool::open(&url(path, "shop.db")).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Config);
    assert!(error.message().contains("quorate restore"), "{error}");

    // The client that restores may name the file, and the database opens beside it from then on.
    drop(ClusterClient::open(&url(path, "shop.db")).unwrap());
    write_a_row(path, "shop.db");
    assert_has_the_row(path, "shop.db");
}
