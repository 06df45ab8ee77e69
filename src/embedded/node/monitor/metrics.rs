//! The metrics of a node, in Prometheus's text format (<https://prometheus.io/docs/instrumenting/exposition_formats/>).
//!
//! No name or label comes from a statement or a database. docs/monitoring.md lists them.

use std::fmt::{Display, Write as _};
use std::fs;
use std::time::{Duration, Instant, UNIX_EPOCH};

use rustix::process::{Resource, getrlimit};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::embedded::node::engine::watch::{Memory, Report};
use crate::embedded::node::monitor::board::{BOUNDS, Board, Histogram};
use crate::embedded::node::monitor::health::{self, Status};
use crate::embedded::node::storage::terms::History;
use crate::net::tls::contents::digest_of;
use crate::net::tls::{TlsAcceptor, TlsConfig};
use crate::node_store::NodeRole;

/// Writing to a string never fails, so the results are dropped.
#[derive(Default)]
struct Text(String);

impl Text {
    fn family(&mut self, name: &str, kind: &str, help: &str) {
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    fn sample(&mut self, name: &str, labels: &[(&str, &str)], value: impl Display) {
        self.0 += name;
        for (index, (label, text)) in labels.iter().enumerate() {
            let text = text.replace('\\', "\\\\").replace('"', "\\\"");
            let before = if index == 0 { '{' } else { ',' };
            let _ = write!(self.0, "{before}{label}=\"{}\"", text.replace('\n', "\\n"));
        }
        let end = if labels.is_empty() { "" } else { "}" };
        let _ = writeln!(self.0, "{end} {value}");
    }

    /// Writes a metric without labels. By convention, the name of a counter says that it is one.
    fn one(&mut self, name: &str, value: impl Display, help: &str) {
        let is_counter = name.ends_with("_total");
        self.family(name, if is_counter { "counter" } else { "gauge" }, help);
        self.sample(name, &[], value);
    }

    fn histogram(&mut self, name: &str, histogram: &Histogram, help: &str) {
        self.family(name, "histogram", help);
        let seconds = |bound| Duration::from_micros(bound).as_secs_f64().to_string();
        let bounds = BOUNDS.map(seconds).into_iter().chain(["+Inf".into()]);
        let mut count = 0;
        for (bound, total) in bounds.zip(histogram.totals()) {
            self.sample(&format!("{name}_bucket"), &[("le", &bound)], total);
            count = total;
        }
        self.sample(&format!("{name}_sum"), &[], histogram.sum().as_secs_f64());
        self.sample(&format!("{name}_count"), &[], count);
    }
}

pub(super) fn text(board: &Board, status: Option<&Status>, now: Instant) -> String {
    let (mut text, subject) = (Text::default(), &board.subject);
    let id = subject.id.to_string();
    let version = env!("CARGO_PKG_VERSION");
    let labels = [
        ("address", &*subject.address),
        ("id", &id),
        ("version", version),
    ];
    text.family("quorate_info", "gauge", "Names the node.");
    text.sample("quorate_info", &labels, 1);
    let started = board.started.duration_since(UNIX_EPOCH).unwrap_or_default();
    text.one(
        "quorate_start_time_seconds",
        started.as_secs(),
        "When the node was started.",
    );
    text.one(
        "quorate_live",
        u8::from(health::live(status, now).is_ok()),
        "Whether /livez succeeds.",
    );
    text.one(
        "quorate_ready",
        u8::from(health::ready(status, board.is_spare(), now).is_ok()),
        "Whether /readyz succeeds.",
    );
    if let Some(status) = status {
        raft(&mut text, status, board.is_spare());
        peers(&mut text, &status.report);
        work(&mut text, &status.report);
    }
    text.histogram(
        "quorate_commit_duration_seconds",
        &board.commits,
        "The time from an entry of commits in the leader's log until it is replicated and applied.",
    );
    text.histogram(
        "quorate_fsync_duration_seconds",
        &board.flushes,
        "The time until a write of the log, the term or the vote is on the disk.",
    );
    resources(&mut text, board);
    if let Some(Some(acceptor)) = board.acceptor.get() {
        trust(&mut text, acceptor);
    }
    text.0
}

fn trust(text: &mut Text, acceptor: &TlsAcceptor) {
    let (name, trust) = ("quorate_tls_trust_info", acceptor.trust());
    text.family(
        name,
        "gauge",
        "Has the digest of the CA file that the node goes by.",
    );
    text.sample(name, &[("digest", &digest_of(&trust.entries))], 1);
    text.one(
        "quorate_tls_trust_faults",
        trust
            .entries
            .iter()
            .filter(|one| one.fault.is_some())
            .count(),
        "The issuers in that file that are left over.",
    );
    text.one(
        "quorate_tls_reload_failed",
        u8::from(trust.failure.is_some()),
        "Whether the node cannot use its changed TLS files.",
    );
}

fn raft(text: &mut Text, status: &Status, is_spare: bool) {
    let Report { standing, log, .. } = &status.report;
    let own = match is_spare && standing.leader.is_none() {
        true => Some(NodeRole::Spare),
        false => standing.role(),
    };
    if own.is_some_and(|role| role != NodeRole::Spare) {
        let history = History::of(standing.term).map_or(0, History::number);
        text.family(
            "quorate_cluster_info",
            "gauge",
            "Has the ID of the node's cluster.",
        );
        text.sample(
            "quorate_cluster_info",
            &[("history", &history.to_string())],
            1,
        );
    }
    let name = "quorate_raft_role";
    text.family(name, "gauge", "1 for the role that the node has.");
    for (label, role) in [
        ("voter", NodeRole::Voter),
        ("stand-by", NodeRole::StandBy),
        ("spare", NodeRole::Spare),
    ] {
        text.sample(name, &[("role", label)], u8::from(own == Some(role)));
    }
    for (name, value, help) in [
        (
            "has_leader",
            standing.leader.is_some().into(),
            "Whether the node leads, or hears a leader.",
        ),
        (
            "is_leader",
            standing.leads().into(),
            "Whether the node leads.",
        ),
        (
            "voters",
            standing.voters().count() as u64,
            "The voters of the cluster.",
        ),
        (
            "elections_total",
            log.elections,
            "The elections in which the node was a candidate.",
        ),
        (
            "leader_changes_total",
            status.leader_changes,
            "The terms in which the node has seen a leader.",
        ),
        (
            "commit_index",
            log.committed,
            "The last entry that is known to be committed.",
        ),
        (
            "applied_index",
            log.applied,
            "The last entry that the node has applied.",
        ),
        (
            "lag_entries",
            log.committed.saturating_sub(log.applied),
            "The committed entries that the node has not applied.",
        ),
        (
            "log_entries",
            log.entries,
            "The entries that the node keeps in its log.",
        ),
    ] {
        text.one(&format!("quorate_raft_{name}"), value, help);
    }
}

fn peers(text: &mut Text, report: &Report) {
    let standing = &report.standing;
    let mut peers: Vec<_> = standing.members.iter().zip(&report.lags).collect();
    peers.retain(|(peer, _)| peer.id != standing.id && peer.role != NodeRole::Spare);
    if !standing.leads() || peers.is_empty() {
        return;
    }
    let (up, lag) = ("quorate_peer_up", "quorate_peer_lag_entries");
    text.family(up, "gauge", "Whether the peer answers this leader.");
    for (peer, _) in &peers {
        text.sample(up, &[("peer", &peer.address)], u8::from(!peer.is_silent));
    }
    let help = "The committed entries that the peer has not stored.";
    text.family(lag, "gauge", help);
    for (peer, entries) in &peers {
        text.sample(lag, &[("peer", &peer.address)], entries);
    }
}

fn work(text: &mut Text, report: &Report) {
    let (totals, commits) = (&report.totals, &report.commits);
    for (name, value, help) in [
        (
            "commits_total",
            commits.transactions,
            "The transactions that the node has committed as a leader.",
        ),
        (
            "commit_entries_total",
            commits.entries,
            "The entries of the log that those transactions have shared.",
        ),
        (
            "commits_lost_total",
            commits.lost,
            "The commits that the node has given up unacknowledged, with their entry or its leadership.",
        ),
        (
            "connections",
            totals.connections,
            "The open connections of clients.",
        ),
        (
            "lock_waiters",
            totals.waiting,
            "The statements that wait in the node for a write lock.",
        ),
        (
            "lock_waits_total",
            totals.waits,
            "The times that a statement has found a write lock taken.",
        ),
        ("databases", totals.databases, "The databases of the node."),
        (
            "data_size_bytes",
            totals.data_bytes,
            "The size of all databases.",
        ),
        (
            "wal_size_bytes",
            totals.wal_bytes,
            "The pages in the WAL of all databases.",
        ),
    ] {
        text.one(&format!("quorate_{name}"), value, help);
    }
    let help = "The quota for all databases.";
    text.one("quorate_data_limit_bytes", report.data_limit, help);
    let help = "Whether the node leads, and its quota refuses writes.";
    text.one("quorate_quota_exhausted", u8::from(report.is_full), help);
    memory(text, &report.memory);
    text.one(
        "quorate_lock_held_seconds",
        Duration::from_millis(totals.longest_lock_ms).as_secs_f64(),
        "The age of the oldest write lock that is held, or 0.",
    );
    let pending = report.writing.map(|flush| flush.took).unwrap_or_default();
    text.one(
        "quorate_fsync_pending_seconds",
        pending.as_secs_f64(),
        "The age of the write to the log that has not ended, or 0.",
    );
}

fn memory(text: &mut Text, memory: &Memory) {
    let help = "The memory that the process of the node may use.";
    text.one("quorate_memory_limit_bytes", memory.limit, help);
    let help =
        "What the kernel counts against that limit and cannot reclaim, also of other processes.";
    text.one("quorate_memory_used_bytes", memory.used, help);
    let help = "The pages that were read from the files of the data directory, with storage=disk.";
    text.one("quorate_page_reads_total", memory.reads, help);
    let name = "quorate_memory_bytes";
    text.family(name, "gauge", "The memory of the node, by its owner.");
    for (owner, bytes) in [
        ("data", memory.pages),
        ("old_pages", memory.old_pages),
        ("log", memory.log),
        ("sql", memory.sql),
        ("buffers", memory.buffers),
        ("connections", memory.connections),
        ("reserved", memory.claims),
    ] {
        text.sample(name, &[("owner", owner)], bytes);
    }
}

/// A value that cannot be read is left out.
fn resources(text: &mut Text, board: &Board) {
    let disk = rustix::fs::statvfs(&board.subject.directory).ok();
    let descriptors = fs::read_dir("/proc/self/fd").ok();
    for (name, value, help) in [
        (
            "quorate_disk_available_bytes",
            disk.map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize)),
            "The free space on the disk of the data directory.",
        ),
        (
            "quorate_tls_expiry_timestamp_seconds",
            expiry(&board.subject.tls),
            "When the certificate of the node expires.",
        ),
        (
            "process_resident_memory_bytes",
            resident_bytes(),
            "The resident memory of the process of the node.",
        ),
        (
            "process_open_fds",
            descriptors.map(|list| list.count() as u64),
            "The open file descriptors of that process.",
        ),
        (
            "process_max_fds",
            getrlimit(Resource::Nofile).current,
            "The limit of open file descriptors.",
        ),
    ] {
        if let Some(value) = value {
            text.one(name, value, help);
        }
    }
}

fn resident_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let size = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = size.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes * 1024)
}

/// The file is read each time, since the node reloads it when it changes.
fn expiry(tls: &TlsConfig) -> Option<u64> {
    let [_, text, _] = tls.pem_texts();
    let pem = match text {
        Some(text) => text.to_vec(),
        None => fs::read(tls.client_cert_path().filter(|path| path.is_file())?).ok()?,
    };
    let der = CertificateDer::from_pem_slice(&pem).ok()?;
    let (_, certificate) = x509_parser::parse_x509_certificate(&der).ok()?;
    u64::try_from(certificate.validity().not_after.timestamp()).ok()
}
