//! Node stores that several threads and processes use at once.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use quorate::dqlite::store::{NodeInfo, NodeRole, NodeStore};

const DEADLINE: Duration = Duration::from_secs(60);
const WRITES: usize = 40;

/// The environment variable with the path of the store, for a process that this test starts as a writer.
const WRITER_PATH: &str = "QUORATE_TEST_STORE_PATH";
/// The environment variable with the number of the writer's own list.
const WRITER_LIST: &str = "QUORATE_TEST_STORE_LIST";

/// Returns a list that shows whether it is complete: its length, its
/// addresses and its ids follow from its number.
fn list(number: u64) -> Vec<NodeInfo> {
    (0..=20 + number * 30)
        .map(|node| NodeInfo {
            id: number,
            address: format!("node-{number}-{node}.example:9001"),
            role: NodeRole::Spare,
        })
        .collect()
}

fn assert_whole(nodes: &[NodeInfo]) {
    let number = nodes.first().expect("the list is empty").id;
    assert!(nodes == list(number), "a torn list: {nodes:?}");
}

/// Reads the list, and checks that it is complete. Two writers without a pause may block a reader for
/// longer than it waits for SQLite's lock. The store returns that as an error, and a retry helps.
fn whole_list(store: &dyn NodeStore) -> Vec<NodeInfo> {
    const SQLITE_BUSY: i32 = 5;
    let start = Instant::now();
    loop {
        match store.get() {
            Ok(nodes) => {
                assert_whole(&nodes);
                return nodes;
            }
            Err(error) if error.code() == Some(SQLITE_BUSY) && start.elapsed() < DEADLINE => {}
            Err(error) => panic!("{error}"),
        }
    }
}

fn open(path: &Path) -> Box<dyn NodeStore> {
    <dyn NodeStore>::open(path).unwrap()
}

#[test]
fn a_pool_only_reads_a_table_with_other_data() {
    use quorate::dqlite::store::SqliteNodeStore;

    let leader = crate::common::fake::FakeLeader::start();
    let directory = crate::common::TempDir::new();
    let members = "id INTEGER PRIMARY KEY, address TEXT, role INTEGER";
    let cases = [
        ("address TEXT, name TEXT", None, false),
        (members, None, false),
        (members, Some(true), true),
        ("address TEXT", None, true),
        ("address TEXT, id INTEGER, role INTEGER", None, true),
    ];
    for (number, (columns, refresh, is_written)) in cases.into_iter().enumerate() {
        let path = directory.path().join(format!("{number}.db"));
        let file = rusqlite::Connection::open(&path).unwrap();
        let (table, address) = (
            format!("CREATE TABLE servers ({columns})"),
            leader.address(),
        );
        let rows = format!("INSERT INTO servers (address) VALUES ('{address}'), ('@gone')");
        file.execute_batch(&format!("{table}; {rows}")).unwrap();
        let store = match refresh {
            Some(refresh) => SqliteNodeStore::builder(&path).refresh(refresh).open(),
            None => SqliteNodeStore::open(&path),
        };
        let mut config = quorate::Config::dqlite("app", store.unwrap()).unwrap();
        let (sender, messages) = std::sync::mpsc::channel();
        config.set_log(move |_, message| drop(sender.send(message.to_owned())));
        let pool = quorate::Pool::with_config(config).unwrap();
        pool.exec("SELECT 1", ()).unwrap();
        while !(messages.recv_timeout(DEADLINE).unwrap()).contains("the cluster has 1 nodes") {}
        let left = open(&path).get().unwrap().len();
        assert_eq!(left, if is_written { 1 } else { 2 }, "{columns}");
    }
}

fn start_writer(path: &Path, number: u64) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "stores::writer_process"])
        .env(WRITER_PATH, path)
        .env(WRITER_LIST, number.to_string())
        .stdout(Stdio::null())
        .spawn()
        .unwrap()
}

/// The program of the processes that `start_writer` starts. In the test run itself it does nothing.
#[test]
fn writer_process() {
    let Some(path) = std::env::var_os(WRITER_PATH) else {
        return;
    };
    let number = std::env::var(WRITER_LIST).unwrap().parse().unwrap();
    let store = open(Path::new(&path));
    for _ in 0..WRITES {
        store.set(&list(number)).unwrap();
        store.set(&list(0)).unwrap();
    }
    store.set(&list(number)).unwrap();
}

fn in_both_kinds_of_file(test: impl Fn(&Path)) {
    let dir = tempfile::tempdir().unwrap();
    for name in ["servers.db", "servers.yaml"] {
        test(&dir.path().join(name));
    }
}

#[test]
fn threads_see_only_complete_lists() {
    in_both_kinds_of_file(|path| {
        let store = open(path);
        store.set(&list(0)).unwrap();
        let writing = AtomicUsize::new(2);
        thread::scope(|scope| {
            for number in [1, 2] {
                let (store, writing) = (&store, &writing);
                scope.spawn(move || {
                    for _ in 0..WRITES {
                        store.set(&list(number)).unwrap();
                    }
                    writing.fetch_sub(1, Ordering::SeqCst);
                });
            }
            for _ in 0..2 {
                scope.spawn(|| {
                    let other = open(path);
                    while writing.load(Ordering::SeqCst) > 0 {
                        whole_list(&*store);
                        whole_list(&*other);
                    }
                });
            }
        });
        whole_list(&*store);
    });
}

#[test]
fn processes_that_write_at_once_never_tear_the_list() {
    in_both_kinds_of_file(|path| {
        let store = open(path);
        store.set(&list(0)).unwrap();
        let mut writers = [start_writer(path, 1), start_writer(path, 2)];
        let start = Instant::now();
        loop {
            whole_list(&*store);
            let ended = writers
                .iter_mut()
                .map(|writer| writer.try_wait().unwrap())
                .collect::<Vec<_>>();
            if ended.iter().all(Option::is_some) {
                assert!(ended.iter().flatten().all(|status| status.success()));
                break;
            }
            assert!(start.elapsed() < DEADLINE, "the writers did not end");
        }
        assert_ne!(whole_list(&*store)[0].id, 0);
    });
}

#[test]
fn a_killed_writer_leaves_a_complete_list() {
    in_both_kinds_of_file(|path| {
        let store = open(path);
        for _ in 0..5 {
            store.set(&list(0)).unwrap();
            let mut writer = start_writer(path, 1);
            let start = Instant::now();
            while whole_list(&*store)[0].id == 0 {
                assert!(start.elapsed() < DEADLINE, "the writer did not begin");
            }
            writer.kill().unwrap();
            writer.wait().unwrap();
            whole_list(&*store);
            whole_list(&*open(path));
        }
    });
}
