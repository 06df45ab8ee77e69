//! `.sessions` and `.kill`, and the locks that `quorate check` and `quorate top` name.

use std::io::{self, Write};
use std::net::TcpStream;
use std::sync::{Arc, Mutex};
use std::thread;

use quorate::dqlite::ClusterClient;
use quorate::dqlite::activity::{self, State};
use quorate::{Config, ErrorKind, Outcome, Pool, TransactionMode};
use serde_json::Value;

use crate::backup::{sql, url};
use crate::check_copies::figures;
use crate::common::apps::{Apps, Certificates};
use crate::common::cluster::Cluster;
use crate::common::fake::{self, FakeLeader};
use crate::common::raw::{Raw, RawError, frame, text};
use crate::common::scripted::Step;
use crate::common::shell::{DEADLINE, Ended, Shell, end, quorate, run};
use crate::common::{TempDir, wait_for};

const SETTING: &str = "PRAGMA foreign_keys = ON";
const ENDLESS: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";

/// Returns a cluster with the table `t` in the database `app`.
fn cluster(count: usize, options: &[&str]) -> Cluster {
    let cluster = Cluster::start_with(count, options);
    sql(&url(&cluster, "app"), &["CREATE TABLE t (a)"]);
    cluster
}

fn open(cluster: &Cluster, database: &str) -> Raw {
    let mut raw = Raw::open(cluster.address(cluster.leader()), database).unwrap();
    raw.set_timeout(DEADLINE);
    raw
}

fn sessions(url: &str) -> Vec<Value> {
    let listed = run(&["--format", "json", url, ".sessions"]).good();
    let values = serde_json::Deserializer::from_str(&listed).into_iter();
    let rows = values.flat_map(|value| match value.unwrap() {
        Value::Array(rows) => rows,
        row => vec![row],
    });
    rows.collect()
}

fn await_state(url: &str, state: &str) -> Value {
    wait_for(state, DEADLINE, || {
        sessions(url).into_iter().find(|one| one["state"] == state)
    })
}

fn kill(url: &str, session: &Value) -> Ended {
    let command = format!(".kill {}", session["id"].as_str().unwrap());
    run(&["--format", "table", url, &command])
}

/// Ends a session, and waits until the node has closed its database.
fn kill_and_wait(url: &str, session: &Value) {
    kill(url, session).good();
    wait_for("the session is gone", DEADLINE, || {
        let all = sessions(url);
        all.iter()
            .all(|one| one["id"] != session["id"])
            .then_some(())
    });
}

#[test]
fn a_forgotten_transaction_is_listed_with_its_client_and_ended() {
    let cluster = cluster(1, &[]);
    let directory = TempDir::new();
    let certificates = Certificates::new(directory.path());
    let [ca, cert, key] =
        ["ca.crt", "cluster.crt", "cluster.key"].map(|name| certificates.path(name));
    let mut apps = Apps::new(&[]);
    apps.set_tls(&ca, &cert, &key);
    apps.add();
    let tls = format!("sslmode=verify-ca&sslrootcert={ca}&sslcert={cert}&sslkey={key}");
    for (url, is_tcp) in [
        (url(&cluster, "plain"), true),
        (format!("dqlite://{}/tls?{tls}", apps.address(0)), true),
        (
            format!("dqlite://{}/relayed", apps.data(0).display()),
            false,
        ),
        (
            format!("dqlite://{}/data/embedded", directory.path().display()),
            false,
        ),
    ] {
        // The shell starts the node of the embedded database, and keeps it, so that it is not this process.
        let mut shell = Shell::start(&[&url]);
        shell.say("CREATE TABLE t (a); SELECT 'made';\n");
        shell.expect("made\n");
        let clients = Arc::new(Mutex::new(Vec::new()));
        let mut config = Config::parse(&url).unwrap();
        if is_tcp {
            let clients = Arc::clone(&clients);
            config.set_dial(move |address, _| {
                let stream = TcpStream::connect(address)?;
                let own = stream.local_addr()?.to_string();
                clients.lock().unwrap().push(own);
                Ok(stream.into())
            });
        } else {
            let own = format!("pid {}", std::process::id());
            clients.lock().unwrap().push(own);
        }
        let pool = Pool::with_config(config).unwrap();
        let mut forgotten = pool.begin(TransactionMode::Immediate).unwrap();
        let insert = "INSERT INTO t /* secret */ VALUES ('secret'), (x'5ec2e7'), (\"secret\"), (1234), (?) -- secret";
        forgotten.exec(insert, ("secret",)).unwrap();

        let holder = await_state(&url, "idle in transaction");
        assert_eq!(
            holder["statement"],
            "INSERT INTO t VALUES (?), (?), (?), (?), (?)"
        );
        assert_eq!(holder["database"], pool.config().name());
        let client = holder["client"].as_str().unwrap().to_owned();
        assert!(
            clients.lock().unwrap().contains(&client),
            "{holder} {clients:?}"
        );
        let [age, lock, transaction] =
            ["age", "lock_age", "transaction_age"].map(|name| holder[name].as_f64().unwrap());
        assert!(age <= lock && age <= transaction, "{holder}");

        assert!(kill(&url, &holder).good().contains("is rolled back"));
        assert_eq!(
            sql(&url, &["INSERT INTO t VALUES (2)", "SELECT a FROM t"]),
            "2\n"
        );
        let error = forgotten.commit().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Disconnected, "{error}");
        assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
        assert!(kill(&url, &holder).err.contains("has no session"));
        pool.exec("INSERT INTO t VALUES (3)", ()).unwrap();
    }
}

#[test]
fn a_session_is_ended_while_it_waits_runs_or_sends_and_no_other_is() {
    let cluster = cluster(1, &["--busy-timeout", "60000"]);
    let url = url(&cluster, "app");
    let mut bystander = open(&cluster, "other");
    bystander.exec("BEGIN; CREATE TABLE u (a)").unwrap();
    let end_amid = |before: &str, statement: &str, state: &str, shown: &str| {
        let mut victim = open(&cluster, "app");
        victim.exec(before).unwrap();
        thread::scope(|scope| {
            let running = scope.spawn(|| victim.exec(statement));
            let session = wait_for(shown, DEADLINE, || {
                let is_meant = |one: &Value| {
                    one["state"] == state && one["statement"].as_str().unwrap().ends_with(shown)
                };
                sessions(&url).into_iter().find(is_meant)
            });
            assert_eq!(session["lock_age"].is_null(), state != "active");
            kill(&url, &session).good();
            let ended = running.join().unwrap();
            let is_closed = matches!(&ended, Err(RawError::Io(error)) if error.kind() != io::ErrorKind::WouldBlock);
            assert!(is_closed, "{ended:?}");
        });
    };

    let mut holder = open(&cluster, "app");
    holder.exec("BEGIN; INSERT INTO t VALUES (1)").unwrap();
    end_amid(
        SETTING,
        "INSERT INTO t VALUES (2)",
        "waiting for lock",
        "VALUES (?)",
    );
    // dqlite queues the later statements of a text in another way.
    end_amid(
        SETTING,
        "BEGIN; INSERT INTO t VALUES (3); COMMIT",
        "waiting for lock",
        "",
    );
    holder.exec("COMMIT").unwrap();

    let endless = format!("{ENDLESS} INSERT INTO t SELECT max(i) FROM n");
    end_amid(SETTING, &endless, "active", "FROM n");
    // The thread of the first statement goes on with the others.
    let script = format!("INSERT INTO t VALUES (5); {endless}; COMMIT");
    end_amid(
        "BEGIN; INSERT INTO t VALUES (4)",
        &script,
        "active",
        "FROM n;",
    );

    let mut unread = TcpStream::connect(cluster.address(0)).unwrap();
    let request = |kind, sql: &str| frame(kind, 0, &[vec![0; 8], text(sql)].concat());
    let requests = [
        1u64.to_le_bytes().to_vec(),
        frame(3, 0, &[text("app"), vec![0; 8], text("")].concat()),
        request(8, "BEGIN; INSERT INTO t VALUES (6)"),
        request(9, &format!("{ENDLESS} SELECT zeroblob(100000) FROM n")),
        request(8, "COMMIT"),
    ];
    unread.write_all(&requests.concat()).unwrap();
    kill_and_wait(&url, &await_state(&url, "sending rows"));

    holder.exec("INSERT INTO t VALUES (7)").unwrap();
    assert_eq!(sql(&url, &["SELECT a FROM t"]), "1\n7\n");
    bystander.exec("COMMIT").unwrap();
}

#[test]
fn a_commit_that_has_begun_is_not_undone_and_its_outcome_is_unknown() {
    let cluster = cluster(2, &["--network-latency", "2000"]);
    let (url, leader) = (url(&cluster, "app"), cluster.leader());
    let client = ClusterClient::open(&url)
        .unwrap()
        .only(cluster.address(leader));
    let pool = Pool::open(&url).unwrap();
    let mut transaction = pool.begin(TransactionMode::Immediate).unwrap();
    transaction.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    cluster.stop(1 - leader);
    let error = thread::scope(|scope| {
        scope.spawn(|| {
            let session = wait_for("the commit", DEADLINE, || {
                let all = activity::sessions(&client).unwrap();
                all.into_iter().find(|one| one.state == State::Committing)
            });
            let ended = activity::end(&client, session.id).unwrap().unwrap();
            assert_eq!(ended.state, State::Committing);
        });
        transaction.commit().unwrap_err()
    });
    assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
    cluster.cont(1 - leader);
    assert_eq!(
        sql(&url, &["INSERT INTO t VALUES (2)", "SELECT a FROM t"]),
        "1\n2\n"
    );
}

#[test]
fn an_id_names_no_other_session_after_a_restart_and_no_text_is_shown_raw() {
    let mut cluster = cluster(1, &[]);
    let url = url(&cluster, "app");
    let begin = |cluster: &Cluster| {
        let mut raw = open(cluster, "app");
        raw.exec("BEGIN; CREATE TABLE `\u{1b}[2J\u{9b}\n` (a)")
            .unwrap();
        (raw, await_state(&url, "idle in transaction"))
    };
    let (_lost, before) = begin(&cluster);
    cluster.kill(0);
    cluster.restart(0);
    let (mut raw, after) = begin(&cluster);
    assert!(kill(&url, &before).err.contains("has no session"));
    assert_eq!(after["statement"], r"CREATE TABLE `\x1b[2J\x9b\n` (a)");

    let shown = || await_state(&url, "idle in transaction")["statement"].clone();
    raw.exec("SELECT 'it's secret'").unwrap_err();
    assert_eq!(shown(), after["statement"]);
    raw.query(&format!("SELECT '{}'", "secret ".repeat(500)))
        .unwrap();
    assert_eq!(shown(), "SELECT ?…");
    raw.exec("COMMIT").unwrap();
}

#[test]
fn check_and_top_name_a_lock_of_any_database() {
    let cluster = cluster(1, &[]);
    let url = url(&cluster, "new");
    let check = |options: &[&str]| end(quorate().args(["check", "--json", &url]).args(options));
    let finding = |checked: &Ended| {
        let report: Value = serde_json::from_str(&checked.out).unwrap();
        let mut all = report["findings"].as_array().unwrap().iter();
        all.find(|one| one["code"] == "locked").cloned()
    };
    let mut raw = open(&cluster, "app");
    raw.exec("BEGIN; INSERT INTO t VALUES ('secret')").unwrap();
    let holder = await_state(&url, "idle in transaction");
    let id = holder["id"].as_str().unwrap();

    let refused = check(&["--write", "--timeout", "5s"]);
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(!refused.out.contains("accepts writes"), "{refused:?}");
    let warned = check(&["--timeout", "10s"]);
    for (checked, level) in [(&refused, "problem"), (&warned, "warning")] {
        let found = finding(checked).unwrap();
        assert!(
            found["level"] == level && found["subject"] == "app",
            "{found}"
        );
        assert!(found["advice"].as_str().unwrap().contains(id), "{found}");
        assert!(!checked.out.contains("secret"), "{checked:?}");
    }
    wait_for("top names the session", DEADLINE, || {
        let shown = end(quorate().args(["top", "--once", &url])).out;
        shown
            .contains(&format!(" s by session {id} "))
            .then_some(())
    });
    let text = figures(&url, &[]);
    let age = |name: &str| {
        let start = format!("quorate_database_lock_seconds{{database=\"{name}\"}} ");
        let value = text.lines().find_map(|line| line.strip_prefix(&start));
        value.unwrap().parse::<f64>().unwrap()
    };
    assert!(age("app") >= 5.0 && age("new") == 0.0, "{text}");

    // The next transaction of the same session has a lock of its own.
    raw.exec("COMMIT").unwrap();
    raw.exec("BEGIN IMMEDIATE").unwrap();
    let next = await_state(&url, "idle in transaction");
    assert!(
        next["lock_age"].as_f64() <= next["transaction_age"].as_f64(),
        "{next}"
    );
    kill_and_wait(&url, &next);
    let checked = check(&["--write", "--timeout", "10s"]);
    assert_eq!(finding(&checked), None);
    assert!(checked.good().contains("accepts writes"));
    assert!(!figures(&url, &[]).contains("size_bytes{database=\"new\"}"));
}

#[test]
fn a_server_without_sessions_is_said_not_to_support_them() {
    let server = FakeLeader::start();
    let client = ClusterClient::open(&format!("dqlite://{}/app", server.address())).unwrap();
    let client = client.only(server.address());
    let error = activity::sessions(&client).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    // A request of an unknown type would hang dqlite 1.11.
    assert_eq!(server.statements(), 0);

    let welcome = frame(fake::WELCOME, 0, &15001u64.to_le_bytes());
    server.act_on(fake::CLIENT, vec![Step::Send(welcome)]);
    server.act(vec![Step::Send(fake::failure(
        21,
        "bad parameter or other API misuse",
    ))]);
    let error = activity::end(&client, 1).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    assert!(error.message().contains("an earlier release"), "{error}");
}
