//! `quorate check` and `quorate top`, on real servers with faults.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Stdio};

use crate::check_copies::figures;
use crate::common::cluster::Cluster;
use crate::common::fake::FakeLeader;
use crate::common::picodata::{self, Fault, PicodataCluster};
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::shell::{DEADLINE, Ended, Shell, end, quorate};
use crate::common::{TempDir, c_library, pico_servers, wait_for};
use rustix::process::{Pid, Signal, kill_process};

const PASSWORD: &str = "T0psecret";

/// Returns the findings of a check: the code and the subject of each problem and warning.
pub(crate) fn check(url: &str, environment: &[(&str, &str)]) -> Vec<(String, String)> {
    // On a loaded machine a login may take long.
    check_within("10s", url, environment)
}

/// Like [`check`], with a time limit for the response of each node.
fn check_within(limit: &str, url: &str, environment: &[(&str, &str)]) -> Vec<(String, String)> {
    let findings = findings_within(limit, url, environment);
    let text =
        |finding: &serde_json::Value, field: &str| finding[field].as_str().unwrap().to_owned();
    findings
        .iter()
        .map(|finding| (text(finding, "code"), text(finding, "subject")))
        .collect()
}

/// Returns the problems and warnings of a check as the program writes them.
fn findings_within(limit: &str, url: &str, environment: &[(&str, &str)]) -> Vec<serde_json::Value> {
    let mut command = quorate();
    command.args(["check", "--json", "--timeout", limit, url]);
    let ended = end(command.envs(environment.iter().copied()));
    assert!(!ended.out.contains(PASSWORD), "{ended:?}");
    println!("{}", ended.out);
    let report: serde_json::Value = serde_json::from_str(&ended.out).unwrap();
    let status = if report["ok"] == true { 0 } else { 1 };
    assert_eq!(ended.status.code(), Some(status), "{ended:?}");
    let findings = report["findings"].as_array().unwrap();
    findings
        .iter()
        // The engine of these tests may be the system's.
        .filter(|finding| finding["level"] != "ok" && finding["code"] != "old-dqlite")
        .cloned()
        .collect()
}

#[track_caller]
pub(crate) fn assert_found(found: &[(String, String)], expected: &[(&str, &str)]) {
    let found: Vec<_> = found
        .iter()
        .map(|(a, b)| (a.as_str(), b.as_str()))
        .collect();
    assert_eq!(found, expected);
}

/// A node that runs with another node's data, at an address that the cluster does not know.
struct Moved(Child);

impl Moved {
    fn start(cluster: &Cluster, index: usize, address: &str) -> Moved {
        let mut command = quorate();
        command
            .args(["node", "--die-with-parent", "--moved", "--address", address])
            .args(["--id", &cluster.id(index).to_string(), "--dir"])
            .arg(cluster.data_directory(index));
        Moved(command.stdout(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Moved {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn faults_of_a_dqlite_cluster_are_named() {
    let mut cluster = Cluster::start(3);
    let leader = cluster.leader();
    let url = format!("dqlite://{}/app", cluster.address(leader));
    let (second, third) = ((leader + 1) % 3, (leader + 2) % 3);
    // Nothing is written yet, so there is nothing that a copy could lack.
    assert_found(&check(&url, &[]), &[]);
    end(quorate().args(["sql", &url, "create table t (a); insert into t values (1)"])).good();
    assert_found(&check(&url, &[]), &[]);

    cluster.stop(third);
    assert_found(
        &check_within("1s", &url, &[]),
        &[("no-answer", cluster.address(third))],
    );
    cluster.cont(third);

    let directory = TempDir::new();
    let library = c_library("shifted_clock.c", &directory);
    let preload = [("LD_PRELOAD", library.to_str().unwrap())];
    assert_found(
        &check(&url, &preload),
        &[("clock", cluster.address(leader))],
    );

    cluster.kill(third);
    assert_found(
        &check(&url, &[]),
        &[("unreachable", cluster.address(third))],
    );
    // The other two run the cluster, but nothing names them.
    let lost = format!("dqlite://{}/app", cluster.address(third));
    let findings = findings_within("10s", &lost, &[]);
    let last = findings.last().unwrap();
    assert!(
        last["advice"].as_str().unwrap().contains("add the address"),
        "{last}"
    );
    assert!(top(&lost, &[]).out.contains("no node responds"));

    // The node that has moved does not receive this write.
    end(quorate().args(["sql", &url, "insert into t values (2)"])).good();
    let address = format!("{}:9100", crate::common::loopback());
    let moved = Moved::start(&cluster, third, &address);
    let both = format!("dqlite://{},{address}/app", cluster.address(leader));
    let found = wait_for("the node that has moved answers", DEADLINE, || {
        let found = check(&both, &[]);
        found
            .iter()
            .any(|(code, _)| code == "not-a-member")
            .then_some(found)
    });
    for expected in [
        ("not-a-member", address.as_str()),
        ("unreachable", cluster.address(third)),
        ("behind", &address),
    ] {
        let found = found
            .iter()
            .any(|(code, subject)| (code.as_str(), subject.as_str()) == expected);
        assert!(found, "{expected:?}");
    }
    drop(moved);

    cluster.kill(second);
    assert_found(
        &check(&url, &[])
            .into_iter()
            .filter(|(code, _)| code == "no-quorum")
            .collect::<Vec<_>>(),
        &[("no-quorum", "cluster")],
    );
}

#[test]
fn voters_that_run_without_their_disks_are_not_told_to_start() {
    let mut cluster = Cluster::start(3);
    for node in [1, 2] {
        cluster.kill(node);
        fs::remove_dir_all(cluster.data_directory(node)).unwrap();
    }
    // A leader would give them its log.
    cluster.kill(0);
    (0..3).for_each(|node| cluster.restart(node));
    let found = findings_within("10s", &format!("dqlite://{}/app", cluster.address(0)), &[]);
    let quorum = found.iter().find(|one| one["code"] == "no-quorum");
    let advice = quorum.unwrap()["advice"].as_str().unwrap();
    assert!(advice.contains("former directories"), "{found:?}");
}

#[test]
fn a_restart_is_advised_if_all_voters_respond_and_none_leads() {
    let node = FakeLeader::start();
    node.name("");
    let found = findings_within("10s", &format!("dqlite://{}/app", node.address()), &[]);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0]["code"], "no-leader");
    let advice = found[0]["advice"].as_str().unwrap();
    assert!(advice.contains("restart one"), "{advice}");
}

#[test]
fn a_database_in_a_directory_is_checked_and_shown() {
    let directory = TempDir::new();
    let url = format!("dqlite://{}/main", directory.path().display());
    end(quorate().args(["sql", &url, "create table t (a)"])).good();
    assert_found(&check(&url, &[]), &[]);
    assert!(top(&url, &[]).good().contains(" leads;"));
}

#[test]
fn a_missing_or_damaged_directory_is_named_and_left_alone() {
    let directory = TempDir::new();
    let path = directory.path().display().to_string();
    for place in [path.clone(), format!("{path}/missing")] {
        assert_found(
            &check(&format!("dqlite://{place}/main"), &[]),
            &[("directory", &place)],
        );
        assert_eq!(fs::read_dir(&path).unwrap().count(), 0);
    }
    let url = format!("dqlite://{path}/main");
    end(quorate().args(["sql", &url, "create table t (a)"])).good();
    fs::write(
        directory.path().join("0000000000000001-0000000000000001"),
        [1],
    )
    .unwrap();
    assert_found(&check(&url, &[]), &[("damaged", &path)]);
}

#[test]
fn roles_that_name_no_leader_are_told_from_a_node_that_has_not_joined() {
    let mut cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    end(quorate().args(["sql", &url, "create table t (a)"])).good();
    let second = cluster.add();
    let (id, address) = (cluster.id(second), cluster.address(second).to_owned());
    let both = format!("dqlite://{address},{}/app", cluster.address(0));
    assert_found(&check(&both, &[]), &[("not-joined", &address)]);
    for command in [
        format!(".add {id} {address}"),
        format!(".assign {id} stand-by"),
    ] {
        end(quorate().args(["sql", &url, &command])).good();
        wait_for("no problem", DEADLINE, || {
            check(&url, &[]).is_empty().then_some(())
        });
    }
    let told = end(quorate().args(["check", "--write", "--timeout", "20s", &url])).out;
    assert!(
        told.contains("accepts writes") && told.contains("open without TLS"),
        "{told}"
    );

    cluster.kill(0);
    let findings = findings_within("10s", &both, &[]);
    let advice = format!("{findings:?}");
    assert!(
        !advice.contains(".remove") && advice.contains("quorate recover"),
        "{advice}"
    );
}

fn url(server: &PostgresCluster, more: &str) -> String {
    format!("postgres://app@{}/postgres{more}", server.address())
}

fn passfile(directory: &Path, mode: u32) -> String {
    let path = directory.join(format!("passfile-{mode:o}"));
    fs::write(&path, format!("*:*:*:app:{PASSWORD}\n")).unwrap();
    fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn faults_of_postgresql_are_named() {
    let options = PostgresOptions::new()
        .user("app", PASSWORD, Auth::Scram)
        .with_standbys()
        .expired_tls();
    let mut primary = PostgresCluster::start(&options);
    let standby = primary.start_standby();
    primary.sql("CREATE TABLE open (a int); GRANT SELECT ON open TO app");
    let (one, two) = (primary.address(), standby.address());
    let both = format!("postgres://app@{one},{two}/postgres");
    let directory = TempDir::new();
    let good = [("PGPASSWORD", PASSWORD)];
    assert_found(&check(&both, &good), &[]);

    let first = format!("PostgreSQL, primary: {one}");
    wait_for_top(&both, &good, &[&first, "standby", "0.0 s", " active)"]);

    let wrong = [("PGPASSWORD", "wr0ng")];
    assert_found(&check(&both, &wrong), &[("authentication", one.as_str())]);

    let closed = passfile(directory.path(), 0o600);
    assert_found(&check(&both, &[("PGPASSFILE", &closed)]), &[]);
    let open = passfile(directory.path(), 0o644);
    assert_found(
        &check(&url(&primary, ""), &[("PGPASSFILE", &open)]),
        &[("authentication", &one), ("passfile", "password file")],
    );

    let ca = primary.ca_file();
    let verified = format!("?sslmode=verify-full&sslrootcert={}", ca.display());
    assert_found(
        &check(&url(&primary, &verified), &good),
        &[("certificate", &one)],
    );
    // With `require` the driver does not verify the certificate, and connects.
    assert_found(
        &check(&url(&primary, "?sslmode=require"), &good),
        &[("certificate", &one)],
    );

    primary.sql("CREATE TABLE closed (a int)");
    assert_found(&check(&both, &good), &[("rights", "user")]);
    primary.sql("GRANT SELECT ON closed TO app");

    let missing = format!("postgres://app@{one}/nothing");
    assert_found(&check(&missing, &good), &[("no-database", &one)]);
    primary.sql("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC");
    assert_found(&check(&url(&primary, ""), &good), &[("rights", &one)]);
    primary.sql("GRANT CONNECT ON DATABASE postgres TO PUBLIC; ALTER ROLE app CONNECTION LIMIT 0");
    assert_found(&check(&url(&primary, ""), &good), &[("connections", &one)]);
    primary.sql("ALTER ROLE app CONNECTION LIMIT -1");

    standby.sql("SELECT pg_wal_replay_pause()");
    primary.sql("INSERT INTO open SELECT generate_series(1, 1000)");
    assert_found(&check(&both, &good), &[("behind", &two)]);
    let text = figures(&both, &good);
    let lag = format!("\nquorate_node_lag_bytes{{node=\"{two}\"}} ");
    assert!(
        text.contains(&lag) && !text.contains(&format!("{lag}0")),
        "{text}"
    );
    assert!(
        text.contains("role=\"standby\"} 1\n") && text.contains("\nquorate_database_size_bytes{"),
        "{text}"
    );
    standby.sql("SELECT pg_wal_replay_resume()");

    let stranger = PostgresCluster::start(&options);
    let mixed = format!("postgres://app@{},{two}/postgres", stranger.address());
    assert_found(&check(&mixed, &good), &[("two-clusters", &two)]);

    primary.stop();
    assert_found(
        &check(&both, &good),
        &[("unreachable", &one), ("no-primary", "servers")],
    );
    wait_for_top(&both, &good, &["PostgreSQL: no primary responds"]);
}

#[test]
fn instances_of_picodata_that_are_not_online_are_named() {
    let mut cluster = pico_servers::start(2);
    cluster.sql_everywhere(
        "CREATE TABLE _pico_table (name text); GRANT SELECT ON _pico_table TO PUBLIC",
    );
    let (user, password) = (pico_servers::USER, pico_servers::PASSWORD);
    let address = cluster.servers[0].address();
    let url = format!("picodata://{user}:{password}@{address}/postgres");
    assert_found(&check(&url, &[]), &[]);
    wait_for_top(&url, &[], &["master, leader"]);
    assert!(figures(&url, &[]).contains("role=\"master\"} 1\n"));

    cluster.offline(1);
    for server in &cluster.servers {
        server.sql("UPDATE _pico_instance SET picodata_version = '26.1.0-0' WHERE raft_id = 2");
    }
    let found = check(&url, &[]);
    assert_eq!(found.len(), 2, "{found:?}");
    assert_eq!(found[0].0, "not-online");
    assert!(
        found[0].1.contains(&cluster.servers[1].address()),
        "{found:?}"
    );
    assert_eq!(found[1].0, "versions");
    wait_for_top(&url, &[], &["Offline"]);
}

#[test]
fn two_primaries_of_postgresql_are_named() {
    let servers = [(); 2].map(|()| PostgresCluster::start(&PostgresOptions::new()));
    let hosts = servers.each_ref().map(PostgresCluster::address).join(",");
    let found = check(&format!("postgres://postgres@{hosts}/postgres"), &[]);
    assert_found(&found, &[("two-primaries", "servers")]);
}

#[test]
fn replicas_of_picodata_that_cannot_be_counted_are_not_taken_for_equal() {
    assert_not_compared("read_preference", "rule parsing error");
}

#[test]
fn replicas_of_picodata_under_preemption_are_not_taken_for_broken() {
    let text = "read_preference must be set to 'leader' when sql_preemption is enabled";
    assert_not_compared("read_preference = replica", text);
}

fn assert_not_compared(statement: &str, refusal: &str) {
    let cluster = PicodataCluster::builder()
        .instances(2)
        .replication_factor(2)
        .start();
    let url = cluster.url(0);
    end(quorate().args(["sql", &url, "create table t (id int primary key)"])).good();
    for index in 0..2 {
        let refusal = Fault::Refuse("XX000", refusal.into());
        cluster.inject(index, statement, refusal, usize::MAX);
    }
    assert_found(&check(&url, &[]), &[("not-compared", "replicas")]);
}

#[test]
fn a_server_that_requires_tls_is_not_taken_for_a_wrong_password() {
    let picodata = PicodataCluster::builder().instances(1).tls().start();
    let options = PostgresOptions::new()
        .user("app", PASSWORD, Auth::Scram)
        .tls()
        .rule("hostnossl all app all reject");
    let postgres = PostgresCluster::start(&options);
    let postgres = format!("postgres://app:{PASSWORD}@{}/postgres", postgres.address());
    for (url, code) in [(picodata.url(0), "tls"), (postgres, "authentication")] {
        assert_found(&check(&url, &[]), &[]);
        let found = findings_within("10s", &format!("{url}?sslmode=disable"), &[]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0]["code"], code);
        let advice = found[0]["advice"].as_str().unwrap();
        assert!(
            advice.contains("sslmode=require") && advice.contains("verify-full"),
            "{advice}"
        );
        assert_found(&check(&format!("{url}?sslmode=require"), &[]), &[]);
    }
}

#[test]
fn an_expelled_instance_of_picodata_is_no_problem() {
    let cluster = PicodataCluster::start(2);
    cluster.kill(1);
    cluster.expel(1);
    assert_found(&check(&cluster.url(0), &[]), &[]);
}

#[test]
fn a_lost_instance_of_picodata_is_shown_with_its_own_error() {
    let cluster = PicodataCluster::start(3);
    // The others still report it as online.
    cluster.kill(1);
    let (alive, lost) = (cluster.address(0), cluster.address(1));
    let user = format!("{}:{PASSWORD}", picodata::USER);
    for hosts in [alive.clone(), format!("{lost},{alive}")] {
        let url = format!("picodata://{user}@{hosts}");
        let found = findings_within("2s", &url, &[]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0]["code"], "unreachable");
        assert!(found[0]["subject"].as_str().unwrap().contains(&lost));
        let message = found[0]["message"].as_str().unwrap();
        assert!(message.contains("refused"), "{message}");
        assert!(!message.contains("no instance of the cluster"), "{message}");
        wait_for_top(&url, &[], &["refused"]);
    }
}

#[test]
fn tables_that_a_user_of_picodata_may_not_read_are_named() {
    let cluster = PicodataCluster::start(1);
    let url = cluster.url(0);
    let create =
        "create table open (id int primary key); create table \"Closed\" (id int primary key)";
    end(quorate().args(["sql", &url, create])).good();
    assert_found(&check(&url, &[]), &[]);
    let close = |text: &str, table: &str| {
        let error = format!(
            "sbroad: box error: AccessDenied: Read access to space '{table}' is denied for user 'tester'"
        );
        cluster.inject(0, text, Fault::Refuse("XX000", error), usize::MAX);
    };
    let expect = |level: &str, part: &str| {
        let found = findings_within("10s", &url, &[]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0]["code"], "rights");
        assert_eq!(found[0]["level"], level);
        let message = found[0]["message"].as_str().unwrap();
        assert!(message.contains(part), "{message}");
    };
    close("\"Closed\"", "Closed");
    expect("warning", "1 of 2 tables: Closed");
    close("\"open\"", "open");
    expect("problem", "2 of 2 tables: Closed, open");
    // A user who was granted only some tables may not read their list either.
    close("FROM _pico_table", "_pico_table");
    expect("warning", "the list of tables");
}

/// Waits until `quorate top` shows all `parts`. On a loaded machine, a server may not respond within its second.
fn wait_for_top(url: &str, environment: &[(&str, &str)], parts: &[&str]) {
    wait_for("the picture", DEADLINE, || {
        let shown = top(url, environment).good();
        let is_complete = parts.iter().all(|part| shown.contains(part));
        println!("{shown}");
        is_complete.then_some(())
    });
}

fn top(url: &str, environment: &[(&str, &str)]) -> Ended {
    let mut command = quorate();
    command.args(["top", "--once", "--interval", "300ms", url]);
    end(command.envs(environment.iter().copied()))
}

#[test]
fn a_cluster_is_shown_live() {
    let mut cluster = Cluster::start(2);
    let url = format!("dqlite://{}/app", cluster.address(0));
    let shown = top(&url, &[]).good();
    let [one, two] = [0, 1].map(|index| {
        let line = shown
            .lines()
            .find(|line| line.starts_with(cluster.address(index)));
        line.unwrap()
            .split_whitespace()
            .map(str::to_owned)
            .collect::<Vec<_>>()
    });
    assert_eq!((&*one[1], &*two[1]), ("leader", "voter"), "{shown}");
    let connections: u32 = one[5].parse().unwrap();
    assert!(connections > 0, "{shown}");

    // In a terminal, a key or a signal ends the program, and the
    // terminal returns to its earlier state.
    for is_key in [true, false] {
        let line =
            format!("top --interval 100ms '{url}'; echo status $?; stty -a | grep -o .icanon");
        let mut shell = Shell::in_terminal("", &line, &[]);
        shell.expect("\u{1b}[?1049h");
        shell.expect("leader");
        match is_key {
            true => shell.say("q"),
            false => {
                let pid = child_of(shell.pid(), "quorate");
                kill_process(Pid::from_raw(pid).unwrap(), Signal::TERM).unwrap();
            }
        }
        shell.expect("\u{1b}[?1049l");
        shell.expect("status 0\r\n");
        shell.expect(" icanon\r\n");
    }

    cluster.kill(1);
    let shown = wait_for("the loss of the leader shows", DEADLINE, || {
        let shown = top(&url, &[]).good();
        shown.contains("no node leads").then_some(shown)
    });
    assert!(shown.contains("no response"), "{shown}");
    cluster.kill(0);
    assert_eq!(top(&url, &[]).status.code(), Some(1));
}

/// Returns the process called `name` among the processes that
/// `parent` and its children have started.
fn child_of(parent: u32, name: &str) -> i32 {
    let path = format!("/proc/{parent}/task/{parent}/children");
    let children = fs::read_to_string(path).unwrap();
    let children: Vec<u32> = children
        .split_whitespace()
        .map(|pid| pid.parse().unwrap())
        .collect();
    let is_it = |pid: &&u32| {
        fs::read_to_string(format!("/proc/{pid}/comm"))
            .unwrap()
            .trim()
            == name
    };
    match children.iter().find(is_it) {
        Some(pid) => pid.cast_signed(),
        None => child_of(children[0], name),
    }
}
