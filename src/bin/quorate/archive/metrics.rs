//! The state of an archiver, in Prometheus's text format.

use std::time::Instant;

use super::time::Time;
use super::upload::Uploader;

pub(super) struct Metrics {
    /// When the archive was last known to restore every commit.
    pub(super) complete_at: Instant,
    pub(super) base: Option<Time>,
    /// `None` before the first timeline, whose number depends on the remote.
    pub(super) gaps: Option<u64>,
}

impl Metrics {
    pub(super) fn text(&self, uploader: Option<&Uploader>) -> String {
        let lag = self.complete_at.elapsed().as_secs_f64();
        let base = self.base.unwrap_or(Time(0)).since(Time(0)).as_secs_f64();
        let age = |time: Instant| time.elapsed().as_secs_f64();
        let metrics = [
            (
                "lag_seconds",
                Some(lag),
                "Time since the archive was last known to have every commit.",
            ),
            (
                "base_timestamp_seconds",
                Some(base),
                "Time of the last base backup, or 0.",
            ),
            (
                "gaps_total",
                self.gaps.map(|count| count as f64),
                "The number of the timeline, counted from 0. It grows at each gap.",
            ),
            (
                "remote_lag_seconds",
                uploader.map(|one| one.complete_at().map_or(f64::INFINITY, age)),
                "Time since the remote was last known to restore every commit.",
            ),
            (
                "upload_interval_seconds",
                uploader.map(|one| one.interval.as_secs_f64()),
                "The least time between two uploads of commits.",
            ),
            (
                "remote_shared",
                uploader.map(|one| one.has_rival().into()),
                "Whether the archiver of another cluster writes to the remote.",
            ),
        ];
        let text = |(name, value, help): (&str, Option<f64>, _)| {
            let kind = if name.ends_with("_total") {
                "counter"
            } else {
                "gauge"
            };
            let value = value?.to_string().replace("inf", "+Inf");
            let name = format!("quorate_archive_{name}");
            Some(format!(
                "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n"
            ))
        };
        metrics.into_iter().filter_map(text).collect()
    }
}
