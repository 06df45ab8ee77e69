//! The state of an archiver, in Prometheus's text format.

use super::time::Time;

pub(super) struct Metrics {
    /// By this machine's clock, when the archive was last known to restore every commit.
    pub(super) complete_at: Time,
    pub(super) base: Option<Time>,
    pub(super) gaps: u64,
}

impl Metrics {
    pub(super) fn text(&self) -> String {
        let lag = Time::now().since(self.complete_at).as_secs_f64();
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
        let text = |(name, kind, value, help)| {
            let name = format!("quorate_archive_{name}");
            format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n")
        };
        metrics.map(text).concat()
    }
}
