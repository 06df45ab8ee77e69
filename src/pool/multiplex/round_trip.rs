//! The round trip to one endpoint, from which follows when a statement is slow.
//!
//! The fastest recent answer of the server stands for it. A call that failed is no sample, since it may have ended at any time. The
//! estimate falls with the first faster answer, and rises when the faster ones are two periods old. Each trial and each round brings
//! a sample, and a statement that cannot share because of the estimate causes a trial, so a wrong estimate does not last.

use std::time::Duration;

use crate::lock::Mutex;
use crate::net::deadline::Moment;

/// A statement is slow if it takes this much longer than two round trips.
const SLOW: Duration = Duration::from_millis(20);

/// The samples include the server's work. If all statements are slow, this keeps them from passing for a distance.
const MAX: Duration = Duration::from_millis(100);

const PERIOD: Duration = Duration::from_secs(1);

pub(crate) struct RoundTrip(Mutex<Samples>);

/// A period begins with its first sample, so an idle pool keeps its estimate.
struct Samples {
    /// The fastest one of the present period, and of the one before.
    fastest: [Duration; 2],
    period_ends: Moment,
}

impl RoundTrip {
    pub(super) fn new() -> Self {
        RoundTrip(Mutex::new(Samples {
            fastest: [MAX; 2],
            period_ends: Moment::LONG_AGO,
        }))
    }

    /// Records that the server has answered `now` what was sent at `sent`.
    pub(super) fn note(&self, sent: Moment, now: Moment) {
        let mut samples = self.0.lock();
        if now >= samples.period_ends {
            samples.fastest = [MAX, samples.fastest[0]];
            samples.period_ends = now.after(PERIOD);
        }
        samples.fastest[0] = samples.fastest[0].min(now.since(sent));
    }

    /// Reports whether the last period is over, and no sample has begun another.
    pub(super) fn is_stale(&self, now: Moment) -> bool {
        now >= self.0.lock().period_ends
    }

    /// Returns the time after which a statement counts as slow.
    pub(super) fn limit(&self) -> Duration {
        let [present, before] = self.0.lock().fastest;
        SLOW + 2 * present.min(before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_depends_only_on_the_last_two_periods() {
        let times = [0, 1, 40, 100, 5000].map(Duration::from_millis);
        for (earlier, later) in times
            .iter()
            .flat_map(|one| times.map(|other| (*one, other)))
        {
            let (round_trip, mut now) = (RoundTrip::new(), Moment::now());
            for time in [earlier, earlier, later, later] {
                let sent = now.after(PERIOD);
                now = sent.after(time);
                round_trip.note(sent, now);
            }
            assert_eq!(round_trip.limit(), SLOW + 2 * later.min(MAX));
        }
    }

    #[test]
    fn slow_statements_among_quick_ones_do_not_raise_the_limit() {
        let (round_trip, mut now) = (RoundTrip::new(), Moment::now());
        for turn in 0..500 {
            let sent = now;
            now = sent.after(if turn % 10 == 0 { Duration::ZERO } else { MAX });
            round_trip.note(sent, now);
            assert_eq!(round_trip.limit(), SLOW);
        }
    }
}
