//! The figures of a check, in Prometheus's text format (<https://prometheus.io/docs/instrumenting/exposition_formats/>).

use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The name of a gauge, without `quorate_`, and its help.
pub(super) type Metric = (&'static str, &'static str);

pub(super) const TIME: Metric = ("check_timestamp_seconds", "When the check ended.");
pub(super) const FINDINGS: Metric = (
    "check_findings",
    "The number of problems, warnings and skipped checks.",
);
pub(super) const FINDING: Metric = ("check_finding", "1 for each problem and warning.");
pub(super) const UP: Metric = ("node_up", "Whether the node responds.");
pub(super) const ROLE: Metric = ("node_role", "1 for the role that the node has.");
pub(super) const RESPONSE: Metric = (
    "node_response_seconds",
    "The time to connect to the node and get an answer.",
);
pub(super) const LAG_ENTRIES: Metric = (
    "node_lag_entries",
    "The entries of the leader's log that the node lacks.",
);
pub(super) const LAG_BYTES: Metric = (
    "node_lag_bytes",
    "The WAL of the primary that the standby has not applied.",
);
pub(super) const DIFFERING: Metric = (
    "copy_differing_pages",
    "The pages of the node's copy that differ from the leader's.",
);
pub(super) const SIZE: Metric = ("database_size_bytes", "The size of the database.");
pub(super) const LOCK: Metric = (
    "database_lock_seconds",
    "For how long one session has held the write lock of the database.",
);
pub(super) const FREE: Metric = (
    "disk_free_bytes",
    "The free space on the disk of the data directory.",
);
pub(super) const AGE: Metric = (
    "certificate_age_seconds",
    "The time since the certificate became valid.",
);
pub(super) const EXPIRY: Metric = (
    "certificate_expiry_timestamp_seconds",
    "When the certificate expires.",
);

/// The values of each metric, by their labels. Prometheus refuses a text that has the same labels twice.
#[derive(Debug, Default, Clone)]
pub(super) struct Metrics(BTreeMap<Metric, BTreeMap<String, f64>>);

impl Metrics {
    pub(super) fn set(&mut self, metric: Metric, labels: &[(&str, &str)], value: f64) {
        let label = |(name, value): &(&str, &str)| {
            let value = value.replace('\\', "\\\\").replace('"', "\\\"");
            format!("{name}=\"{}\"", value.replace('\n', "\\n"))
        };
        let labels: Vec<_> = labels.iter().map(label).collect();
        let labels = match labels.is_empty() {
            true => String::new(),
            false => format!("{{{}}}", labels.join(",")),
        };
        self.0.entry(metric).or_default().insert(labels, value);
    }

    pub(super) fn text(&self) -> String {
        let mut out = String::new();
        for ((name, help), values) in &self.0 {
            // Writing to a string never fails.
            let _ = writeln!(
                out,
                "# HELP quorate_{name} {help}\n# TYPE quorate_{name} gauge"
            );
            for (labels, value) in values {
                let _ = writeln!(out, "quorate_{name}{labels} {value}");
            }
        }
        out
    }
}
