//! `quorate check` on copies that differ and on two clusters, and its output for terminals and for Prometheus.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::process::Command;

use crate::backup::{sql, under_writes, url};
use crate::check::{assert_found, check};
use crate::common::apps::{Apps, Certificates};
use crate::common::cluster::{Cluster, DEADLINE, Server};
use crate::common::shell::{Shell, end, quorate};
use crate::common::{TempDir, wait_for};
use rustix::process::Signal;

/// Returns the figures of a check, after `promtool` has accepted them.
pub(crate) fn figures(url: &str, environment: &[(&str, &str)]) -> String {
    let mut command = quorate();
    command.args(["check", "--prometheus", "--timeout", "10s", url]);
    let text = end(command.envs(environment.iter().copied())).out;
    let directory = TempDir::new();
    let path = directory.path().join("figures");
    fs::write(&path, &text).unwrap();
    let unpacked = concat!(env!("CARGO_MANIFEST_DIR"), "/target/promtool/promtool");
    let program = if fs::exists(unpacked).unwrap() {
        unpacked
    } else {
        "promtool"
    };
    let judged = Command::new(program)
        .args(["check", "metrics"])
        .stdin(File::open(path).unwrap())
        .output();
    let judged = judged.expect("promtool is missing: run make install-deps");
    assert!(
        judged.status.success() && judged.stderr.is_empty(),
        "{judged:?}\n{text}"
    );
    text
}

/// Replaces a text wherever it is in the memory of a process that the test has started. Returns how often it was there.
fn change_memory(process: u32, old: &[u8], new: &[u8]) -> usize {
    let memory = File::options()
        .read(true)
        .write(true)
        .open(format!("/proc/{process}/mem"))
        .unwrap();
    let mut count = 0;
    for line in fs::read_to_string(format!("/proc/{process}/maps"))
        .unwrap()
        .lines()
    {
        let (range, rest) = line.split_once(' ').unwrap();
        let (start, end) = range.split_once('-').unwrap();
        let [start, end] = [start, end].map(|number| u64::from_str_radix(number, 16).unwrap());
        // The engine keeps its pages in a shared file, whose mapping reaches past its end.
        if !rest.starts_with("rw-p") && !rest.contains("memfd:quorate-pages") {
            continue;
        }
        let mut bytes = vec![0; (end - start) as usize];
        if memory.read_at(&mut bytes, start).is_err() {
            continue;
        }
        // Most of it is stacks that were never used. The text is long enough to be found within one block.
        for (index, block) in bytes
            .chunks(4096)
            .enumerate()
            .filter(|(_, block)| *block != [0; 4096])
        {
            for (place, _) in block
                .windows(old.len())
                .enumerate()
                .filter(|(_, part)| *part == old)
            {
                memory
                    .write_all_at(new, start + (index * 4096 + place) as u64)
                    .unwrap();
                count += 1;
            }
        }
    }
    count
}

#[test]
fn a_changed_page_of_a_stock_node_is_found_in_the_named_database() {
    let cluster = Cluster::start_on(Server::stock(), 2, &["--network-latency", "200"]);
    let named = url(&cluster, "named");
    sql(
        &named,
        &["CREATE TABLE t AS SELECT 'bal' || 'ance=1,bal' || 'ance=1' a"],
    );
    let wait_until = |figure: &str| {
        wait_for(figure, DEADLINE, || {
            figures(&named, &[]).contains(figure).then_some(())
        })
    };
    wait_until("database=\"named\"} 0\n");
    let follower = 1 - cluster.leader();
    cluster.stop(follower);
    let changed = change_memory(cluster.pid(follower), b"balance=1", b"balance=9");
    cluster.cont(follower);
    assert!(changed > 0);
    wait_until("database=\"named\"} 1\n");
}

#[test]
fn writes_raise_no_alarm_and_do_not_hide_a_changed_page_of_another_database() {
    let cluster = Cluster::start_with(2, &["--network-latency", "200"]);
    let (busy, quiet) = (url(&cluster, "busy"), url(&cluster, "quiet"));
    sql(
        &quiet,
        &["CREATE TABLE t AS SELECT 'bal' || 'ance=1,bal' || 'ance=1' a"],
    );
    under_writes(&busy, || {
        for _ in 0..3 {
            assert_found(&check(&busy, &[]), &[("two-voters", "cluster")]);
        }
        let follower = 1 - cluster.leader();
        cluster.stop(follower);
        let changed = change_memory(cluster.pid(follower), b"balance=1", b"balance=9");
        cluster.cont(follower);
        assert!(changed > 0);
        let text = wait_for("the check", DEADLINE, || {
            Some(figures(&busy, &[])).filter(|text| text.contains("database=\"quiet\"} 1\n"))
        });
        assert!(text.contains("level=\"problem\",code=\"behind\""), "{text}");
        assert!(text.contains("database=\"busy\"} 0\n"), "{text}");
        assert!(text.contains("quorate_node_lag_entries{"), "{text}");
    });
    let skipped = end(quorate().args(["check", "--no-compare", "--timeout", "10s", &busy])).out;
    assert!(
        skipped.contains(" skipped\n") && !skipped.contains("equal"),
        "{skipped}"
    );
}

#[test]
fn recover_on_two_nodes_is_found_from_either() {
    let mut apps = Apps::new(&[]);
    for _ in 0..2 {
        apps.add();
    }
    let [one, two] = [0, 1].map(|index| apps.address(index));
    for index in 0..2 {
        wait_for("the node has a log, and lists both", DEADLINE, || {
            let list = fs::read_to_string(apps.data(index).join("cluster.yaml")).ok()?;
            let log = apps.client().view(&apps.address(index)).ok()?.nodes;
            (list.contains(&one) && list.contains(&two) && log.len() == 2).then_some(())
        });
    }
    for index in 0..2 {
        apps.end(index, Signal::KILL);
        let recovered = end(quorate().args(["recover", "--yes"]).arg(apps.data(index)));
        assert!(recovered.status.success(), "{recovered:?}");
    }
    apps.start_together(&[0, 1]);
    assert_found(
        &check(&format!("dqlite://{one},{two}/app"), &[]),
        &[("two-clusters", &two)],
    );
    assert_found(
        &check(&format!("dqlite://{two}/app"), &[]),
        &[("two-clusters", &one)],
    );
}

#[test]
fn a_node_that_returns_after_a_recover_is_told_by_its_history() {
    let mut cluster = Cluster::start(2);
    (0..2).for_each(|index| cluster.kill(index));
    let recovered = end(quorate()
        .args(["recover", "--yes"])
        .arg(cluster.data_directory(0)));
    assert!(recovered.status.success(), "{recovered:?}");
    (0..2).for_each(|index| cluster.restart(index));
    let found = check(&url(&cluster, "app"), &[]);
    assert_found(&found, &[("two-clusters", cluster.address(1))]);
}

#[test]
fn a_client_without_tls_is_told_the_options_that_a_node_with_tls_needs() {
    let directory = TempDir::new();
    let certificates = Certificates::new(directory.path());
    let [ca, cert, key] =
        ["ca.crt", "cluster.crt", "cluster.key"].map(|name| certificates.path(name));
    let mut apps = Apps::new(&[]);
    apps.set_tls(&ca, &cert, &key);
    apps.add();
    let plain = format!("dqlite://{}/app", apps.address(0));
    let checked = end(quorate().args(["check", "--json", "--timeout", "10s", &plain])).out;
    assert!(!checked.contains("start the node"), "{checked}");
    let once = format!("{plain}?retry_limit=1");
    let refused = end(quorate().args(["sql", &once, "SELECT 1"])).err;
    assert!(refused.contains("no leader available: "), "{refused}");
    for told in [checked, refused] {
        assert!(told.contains("if the node uses TLS, set sslmode"), "{told}");
    }
}

#[test]
fn the_figures_have_role_size_and_certificates_and_the_text_fits_a_terminal() {
    let directory = TempDir::new();
    let certificates = Certificates::new(directory.path());
    let [ca, cert, key] =
        ["ca.crt", "cluster.crt", "cluster.key"].map(|name| certificates.path(name));
    let mut apps = Apps::new(&[]);
    apps.set_tls(&ca, &cert, &key);
    apps.add();
    let (address, data) = (apps.address(0), apps.data(0));
    let remote = format!(
        "dqlite://{address}/a%22b?sslmode=verify-ca&sslrootcert={ca}&sslcert={cert}&sslkey={key}"
    );
    sql(&remote, &["CREATE TABLE t (a)"]);
    let local = format!("dqlite://{}/other", data.display());
    for url in [&remote, &local] {
        let text = figures(url, &[]);
        for line in [
            format!("\nquorate_node_role{{node=\"{address}\",role=\"leader\"}} 1\n"),
            format!("\nquorate_certificate_age_seconds{{subject=\"{address}\","),
            "\nquorate_database_size_bytes{database=\"a\\\"b\"} 8192\n".into(),
            "\nquorate_check_findings{level=\"problem\"} 0\n".into(),
        ] {
            assert!(text.contains(&line), "{line} {text}");
        }
    }

    let shown = Shell::in_terminal(
        "stty cols 80;",
        &format!("check --timeout 10s '{local}'"),
        &[],
    )
    .wait()
    .out;
    let plain = ["\x1b[32m", "\x1b[33m", "\x1b[2m", "\x1b[0m"]
        .iter()
        .fold(shown, |text, code| text.replace(code, ""));
    assert!(
        plain.lines().all(|line| line.chars().count() <= 80),
        "{plain}"
    );
    assert!(
        plain.contains("\n          ") && !plain.contains("without TLS"),
        "{plain}"
    );
}
