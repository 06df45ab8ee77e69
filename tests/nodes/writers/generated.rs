//! Generated transactions from many connections. The judge is SQLite, which runs them one by one in the order that the node has chosen.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use fastrand::Rng;

use super::client::{Answer, Client};
use super::{connect, start};
use crate::common::cluster::{Cluster, DEADLINE, Server};
use crate::common::raw::{Cell, Raw};
use crate::common::wait_for;

const SCHEMA: &str = "
    CREATE TABLE journal (id INTEGER PRIMARY KEY, name);
    CREATE TABLE a (id INTEGER PRIMARY KEY, n CHECK (n % 7 <> 6), filler);
    CREATE TABLE total (n); INSERT INTO total VALUES (0);
    CREATE TRIGGER added AFTER INSERT ON a BEGIN UPDATE total SET n = n + 1; END;
    CREATE TRIGGER removed AFTER DELETE ON a BEGIN UPDATE total SET n = n - 1; END";
const CONTENT: &str = "SELECT coalesce((SELECT group_concat(id || ':' || n || ':' || length(filler)) FROM a), '') || '|' ||
    (SELECT count(*) FROM journal) || '|' || (SELECT group_concat(name) FROM (SELECT name FROM sqlite_master WHERE name <> 't' AND sql NOT NULL ORDER BY 1)) || '|' ||
    (SELECT * FROM pragma_integrity_check)";

fn statement(chance: &mut Rng) -> String {
    let (id, n) = (chance.u32(..60), chance.u32(..100));
    let size = match chance.u32(..100) {
        // A commit of this size has an entry of its own.
        0 => 1_200_000,
        1..30 => chance.u32(..40_000),
        _ => 10,
    };
    match chance.u32(..20) {
        0..8 => format!("INSERT INTO a VALUES ({id}, {n}, zeroblob({size}))"),
        8..12 => format!("UPDATE a SET n = n + 1 WHERE id BETWEEN {id} AND {id} + 3"),
        12..15 => format!("DELETE FROM a WHERE id BETWEEN {id} AND {id} + 2"),
        15..17 => "SELECT coalesce(sum(n * id), 0) FROM a".to_owned(),
        17 => format!("CREATE INDEX i{} ON a (n)", id % 3),
        18 => format!("DROP INDEX i{}", id % 3),
        _ => "UPDATE total SET n = n RETURNING n".to_owned(),
    }
}

/// The count of a statement that changes no rows is that of an earlier one.
fn comparable(sql: &str, answer: Answer) -> Answer {
    match answer {
        Answer::Changes(_) if sql.contains("INDEX") => Answer::Other,
        other => other,
    }
}

fn in_sqlite(sqlite: &rusqlite::Connection, sql: &str) -> Answer {
    let result = match sql.starts_with("SELECT") || sql.contains("RETURNING") {
        true => sqlite.query_row(sql, (), |row| {
            Ok(Answer::Last(row.get::<_, u32>(0)?.into()))
        }),
        false => (sqlite.execute(sql, ())).map(|changes| Answer::Changes(changes as u64)),
    };
    result.unwrap_or_else(|error| match error {
        rusqlite::Error::SqlInputError { error, .. } | rusqlite::Error::SqliteFailure(error, _) => {
            Answer::Failure(error.extended_code as u64)
        }
        other => panic!("{sql}: {other}"),
    })
}

type Transactions = HashMap<i64, Vec<(String, Answer)>>;

/// Returns what a connection has run and seen, and how many of its commits were shared.
fn write(mut client: Client, seed: u64, count: i64, vacuums: bool) -> (Transactions, usize) {
    let mut chance = Rng::with_seed(quorate_testing::seed(seed));
    let (mut transactions, mut shared) = (Transactions::new(), 0);
    for name in (0..count).map(|number| seed as i64 * count + number) {
        let note = format!("INSERT INTO journal (name) VALUES ({name})");
        let own: Vec<_> = (0..chance.u32(1..4))
            .map(|_| statement(&mut chance))
            .collect();
        let all: Vec<&str> = (["BEGIN IMMEDIATE", &note].into_iter())
            .chain(own.iter().map(String::as_str))
            .chain(["COMMIT"])
            .collect();
        let answers: Vec<_> = match chance.u32(..10) {
            0 => all.iter().map(|sql| client.run(sql)).collect(),
            _ => {
                client.send(&all);
                all.iter().map(|_| client.answer()).collect()
            }
        };
        assert!(
            matches!(answers[..], [Answer::Changes(_), .., Answer::Changes(_)]),
            "{answers:?}"
        );
        transactions.insert(
            name,
            own.into_iter().zip(answers.into_iter().skip(2)).collect(),
        );
        shared += usize::from(std::mem::take(&mut client.shared) > 1);
        // A commit that cuts off pages of those before it.
        if vacuums && chance.u32(..25) == 0 {
            client.exec("VACUUM");
        }
    }
    (transactions, shared)
}

/// Keeps snapshots open across checkpoints.
fn read(mut client: Client, is_over: &AtomicBool) {
    let difference = "SELECT (SELECT count(*) FROM a) - n FROM total";
    while !is_over.load(Ordering::Relaxed) {
        client.exec("BEGIN");
        let before = client.run("SELECT count(*) FROM journal");
        thread::sleep(std::time::Duration::from_millis(20));
        assert_eq!(client.run(difference), Answer::Last(0));
        assert_eq!(client.run("SELECT count(*) FROM journal"), before);
        client.exec("COMMIT");
    }
}

fn query(cluster: &Cluster, node: usize, sql: &str) -> Vec<Vec<Cell>> {
    wait_for("the leader answers", DEADLINE, || {
        Raw::open(cluster.address(node), "test")
            .ok()?
            .query(sql)
            .ok()
    })
}

/// A leader stays although its machine is busy.
const PATIENT: &[&str] = &["--network-latency", "300"];

#[test]
fn shared_commits_leave_what_sqlite_leaves() {
    compare(&start(2, PATIENT), true);
}

/// VACUUM can stop a follower on 1.11.1, whoever leads.
#[test]
fn other_servers_follow_shared_commits() {
    let mut cluster = start(1, PATIENT);
    cluster.set_server(Server::stock());
    let other = cluster.add();
    cluster.join(other);
    compare(&cluster, false);
}

/// The cluster has two nodes.
fn compare(cluster: &Cluster, vacuums: bool) {
    connect(cluster).exec(SCHEMA);
    let is_long = std::env::var_os("QUORATE_TEST_LONG").is_some();
    let (count, is_over) = (if is_long { 2000 } else { 50 }, AtomicBool::new(false));
    let results: Vec<_> = thread::scope(|scope| {
        for reader in [connect(cluster), connect(cluster)] {
            scope.spawn(|| read(reader, &is_over));
        }
        let writers: Vec<_> = (0..12)
            .map(|seed| (seed, connect(cluster)))
            .map(|(seed, client)| scope.spawn(move || write(client, seed, count, vacuums)))
            .collect();
        let results = writers.into_iter().map(|writer| writer.join()).collect();
        is_over.store(true, Ordering::Relaxed);
        results
    });
    let (mut transactions, mut shared) = (Transactions::new(), 0);
    for (own, count) in results.into_iter().map(Result::unwrap) {
        transactions.extend(own);
        shared += count;
    }
    println!("{shared} of {} commits were shared", transactions.len());
    assert!(shared >= 20, "only {shared} commits were shared");

    let sqlite = rusqlite::Connection::open_in_memory().unwrap();
    sqlite.execute_batch(SCHEMA).unwrap();
    let leader = cluster.leader();
    for row in query(cluster, leader, "SELECT name FROM journal ORDER BY id") {
        let [Cell::Int(name)] = row[..] else {
            panic!("{row:?}")
        };
        sqlite
            .execute("INSERT INTO journal (name) VALUES (?)", [name])
            .unwrap();
        for (sql, answer) in transactions.remove(&name).unwrap() {
            let expected = in_sqlite(&sqlite, &sql);
            assert_eq!(
                comparable(&sql, answer),
                comparable(&sql, expected),
                "{name}: {sql}"
            );
        }
    }
    assert!(transactions.is_empty());
    let expected = [[Cell::Text(
        sqlite.query_row(CONTENT, (), |row| row.get(0)).unwrap(),
    )]];
    for node in [leader, 1 - leader] {
        wait_for("the next node leads", DEADLINE, || {
            assert!(cluster.is_running(node), "{}", cluster.log(node));
            let leader = cluster.leader_now()?;
            if leader != node {
                // The next look tells whether this has worked.
                let mut client = Raw::connect(cluster.address(leader)).ok()?;
                drop(client.ask(17, &cluster.id(node).to_le_bytes(), 8));
            }
            (leader == node).then_some(())
        });
        assert_eq!(query(cluster, node, CONTENT), expected, "node {node}");
    }
}
