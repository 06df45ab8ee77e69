//! The state of an archiver, in Prometheus's text format.

use std::time::Instant;

use super::time::Time;
use super::upload::Uploader;

pub(super) struct Metrics {
    /// When the archive was last known to restore every commit.
    pub(super) complete_at: Instant,
    pub(super) base: Option<Time>,
    pub(super) gaps: u64,
}

impl Metrics {
    pub(super) fn text(&self, uploader: Option<&Uploader>) -> String {
        let lag = self.complete_at.elapsed().as_secs_f64();
        let base = self.base.unwrap_or(Time(0)).since(Time(0)).as_secs_f64();
        let metrics = [
            (
                "lag_seconds",
                "gauge",
                lag,
                "Time since the archive was last known to have every commit.",
            ),
            (
                "base_timestamp_seconds",
                "gauge",
                base,
                "Time of the last base backup, or 0.",
            ),
            (
                "gaps_total",
                "counter",
                self.gaps as f64,
                "Timelines that the archive has begun after its first.",
            ),
        ];
        let remote = uploader.map(|uploader| {
            let age = |time: Instant| time.elapsed().as_secs_f64();
            (
                "remote_lag_seconds",
                "gauge",
                uploader.complete_at().map_or(f64::INFINITY, age),
                "Time since the remote was last known to restore every commit.",
            )
        });
        let text = |(name, kind, value, help): (_, _, f64, _)| {
            let value = value.to_string().replace("inf", "+Inf");
            let name = format!("quorate_archive_{name}");
            format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n")
        };
        metrics.into_iter().chain(remote).map(text).collect()
    }
}
