//! The metrics of nodes and the alerting rules, judged by a real Prometheus and its `promtool`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command};

use quorate::{Pool, TransactionMode};
use serde_json::Value;

use crate::common::cluster::{DEADLINE, spawn};
use crate::common::{TempDir, loopback, size, wait_for};
use crate::monitor::{Watched, get, wait_metric};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const RULES: &str = "scripts/prometheus/alerts.yml";

/// Returns a program that `make install-deps` has unpacked, or else the system's.
fn program(name: &str) -> Command {
    let unpacked = format!("{ROOT}/target/{name}/{name}");
    let is_unpacked = fs::exists(&unpacked).unwrap();
    let mut command = Command::new(if is_unpacked { &unpacked } else { name });
    command.current_dir(ROOT);
    command
}

fn judge(promtool: &mut Command) {
    let judged = promtool.output();
    let judged = judged.expect("promtool is missing: run make install-deps");
    assert!(judged.status.success(), "{judged:?}");
}

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(path)).unwrap()
}

/// Returns the words of a text that begin with one of the prefixes.
fn words<'t>(text: &'t str, prefixes: &[&str]) -> BTreeSet<&'t str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let words = words.filter(|word| prefixes.iter().any(|prefix| word.starts_with(prefix)));
    words.map(|word| word.trim_end_matches("_bucket")).collect()
}

#[test]
fn each_alert_fires_for_its_fault_alone() {
    judge(program("promtool").args(["check", "rules", RULES]));
    judge(program("promtool").args(["test", "rules", "tests/data/alerts.yml"]));
    let texts = [RULES, "tests/data/alerts.yml", "docs/monitoring.md"].map(read);
    let [shipped, tested, described] = [0, 1, 2].map(|one| words(&texts[one], &["Quorate"]));
    assert_eq!((&shipped, &shipped), (&tested, &described));
}

#[test]
fn the_metrics_are_those_of_the_manual_and_follow_the_node() {
    let watched = Watched::start(2);
    let (pool, port) = (watched.pool(), watched.port(watched.cluster.leader()));
    // On a busy machine, the leader may change.
    let text = wait_for("the metrics of a leader", DEADLINE, || {
        let write = "CREATE TABLE IF NOT EXISTS quince (a); INSERT INTO quince VALUES ('medlar')";
        pool.exec(write, ()).ok()?;
        let text = get(&watched.port(watched.cluster.leader()), "/metrics")?.1;
        let has = |name: &str| {
            let mut lines = text.lines();
            lines.any(|line| line.starts_with(&format!("quorate_{name}")) && !line.ends_with(" 0"))
        };
        let names = [
            "peer_up{",
            "commits_total",
            "commit_entries_total",
            "commit_duration_seconds_count",
            "fsync_duration_seconds_count",
            "wal_size_bytes",
            "data_size_bytes",
            "connections",
        ];
        names.into_iter().all(has).then_some(text)
    });
    wait_metric(&port, "process_resident_memory_bytes", |size| size > 1e6);
    for secret in ["orchard", "quince", "medlar"] {
        assert!(!text.contains(secret), "{text}");
    }
    let directory = TempDir::new();
    let path = directory.path().join("metrics");
    fs::write(&path, &text).unwrap();
    let input = File::open(path).unwrap();
    judge(program("promtool").args(["check", "metrics"]).stdin(input));

    let prefixes = ["quorate_", "process_"];
    let types = text.lines().filter(|line| line.starts_with("# TYPE"));
    let mut served: BTreeSet<_> = types.flat_map(|line| words(line, &prefixes)).collect();
    // These nodes have no TLS; tests/program/monitor.rs has one with it.
    served.insert("quorate_tls_expiry_timestamp_seconds");
    // Those are in tests/limits/test_trust.py.
    served.extend([
        "quorate_tls_trust_info",
        "quorate_tls_trust_faults",
        "quorate_tls_reload_failed",
    ]);
    assert_eq!(served, words(&read("docs/monitoring.md"), &prefixes));
    // tests/archive compares these with what an archiver serves.
    let archiver = read("docs/disaster-recovery.md");
    served.extend(words(&archiver, &["quorate_archive_"]));
    assert!(words(&read(RULES), &prefixes).is_subset(&served));
}

struct Prometheus {
    process: Child,
    address: String,
    directory: TempDir,
}

impl Prometheus {
    /// Outside of `make test-long`, the two alerts are made to fire after a second.
    fn start(targets: &[String]) -> Prometheus {
        let (directory, address) = (TempDir::new(), format!("{}:9090", loopback()));
        let path = |name| directory.path().join(name);
        let rules = read(RULES);
        let hasty = rules.replace("for: 30s", "for: 1s");
        let hasty = hasty.replace("held_seconds > 10", "held_seconds > 1");
        fs::write(path("alerts.yml"), size(hasty, rules)).unwrap();
        let config = format!(
            "global: {{scrape_interval: 1s, evaluation_interval: 1s}}\nrule_files: [alerts.yml]\n\
             scrape_configs: [{{job_name: quorate, static_configs: [{{targets: {targets:?}}}]}}]\n"
        );
        fs::write(path("prometheus.yml"), config).unwrap();
        let mut command = program("prometheus");
        command
            .current_dir(directory.path())
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
            .arg(format!("--web.listen-address={address}"))
            .stderr(File::create(path("log")).unwrap());
        Prometheus {
            process: spawn(command),
            address,
            directory,
        }
    }

    /// Waits until a query, which is encoded for a URL, gives these instances.
    fn wait(&self, query: &str, instances: &[String]) {
        wait_for(query, 2 * DEADLINE, || {
            let answer = get(&self.address, &format!("/api/v1/query?query={query}"))?.1;
            let answer: Value = serde_json::from_str(&answer).ok()?;
            let found = answer["data"]["result"].as_array()?.iter();
            let found = found.filter_map(|one| one["metric"]["instance"].as_str());
            let wanted = instances.iter().map(String::as_str);
            (found.collect::<BTreeSet<_>>() == wanted.collect()).then_some(())
        });
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "{:?}",
                fs::read_to_string(self.directory.path().join("log"))
            );
        }
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn prometheus_alerts_on_a_lost_node_and_a_held_lock() {
    // An election would end the transaction.
    let mut watched = Watched::start_with(3, "400");
    let ports = [0, 1, 2].map(|index| watched.port(index));
    let prometheus = Prometheus::start(&ports);
    let firing = |name| format!("ALERTS%7Balertname='Quorate{name}',alertstate='firing'%7D");
    prometheus.wait("quorate_ready==1", &ports);
    prometheus.wait(&firing("NodeDown"), &[]);
    prometheus.wait(&firing("LockHeld"), &[]);

    let pool = watched.pool();
    pool.exec("CREATE TABLE t (a)", ()).unwrap();
    let mut transaction = pool.begin(TransactionMode::Immediate).unwrap();
    transaction.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    let nodes = watched.cluster.addresses().join(",");
    let other = Pool::open(&format!("dqlite://{nodes}/orchard?busy_timeout=0")).unwrap();
    other.exec("INSERT INTO t VALUES (2)", ()).unwrap_err();
    wait_metric(&ports[0], "quorate_lock_waits_total", |waits| waits >= 1.0);
    watched.cluster.kill(2);
    prometheus.wait(&firing("LockHeld"), &ports[..1]);
    prometheus.wait(&firing("NodeDown"), &ports[2..]);
    transaction.commit().unwrap();
    prometheus.wait(&firing("LockHeld"), &[]);
}
