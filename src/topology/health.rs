//! What a pool has learned about one address from its own calls: whether to send calls there, and its response time.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crate::lock::Mutex;

/// The number of calls that time out in a row, without a sign of life in between, before the breaker opens.
const MAX_TIMEOUTS: u32 = 3;

/// The breaker of an address, with the rules for what counts against it, and its latency.
///
/// | result of a call | effect |
/// | --- | --- |
/// | no connection, a broken connection, invalid data | a failure; the third within the window opens the breaker |
/// | a timeout, while connecting or running a statement | counted; the third in a row opens the breaker |
/// | a new connection, a response, an error from the server | a sign of life; forgets both, closes the breaker |
///
/// A statement that takes longer than its caller waits does not count against an instance that responds to others.
/// Its connection is abandoned, so the next call there must open one, which works if the instance is healthy. An
/// instance that hangs gives no sign of life in between. While the breaker is open, every failure keeps it open.
#[derive(Debug, Default)]
pub(crate) struct Health {
    breaker: Breaker,
    latency: Latency,
    timeouts: AtomicU32,
}

impl Health {
    /// Records that no connection could be opened, or that one broke. Returns true if that opened the breaker.
    pub(crate) fn failed(&self, now: Instant) -> bool {
        self.breaker.failed(now)
    }

    /// Records that a call timed out. Returns true if that opened the breaker.
    pub(crate) fn timed_out(&self, now: Instant) -> bool {
        let timeouts = self
            .timeouts
            .fetch_add(1, Ordering::Relaxed)
            .saturating_add(1);
        if self.breaker.is_open() {
            return self.breaker.failed(now);
        }
        timeouts >= MAX_TIMEOUTS && self.breaker.open(now)
    }

    /// Records that the instance is known to be gone. Returns true if that opened the breaker.
    pub(crate) fn lost(&self, now: Instant) -> bool {
        self.breaker.open(now)
    }

    /// Records a sign of life.
    pub(crate) fn responded(&self) {
        self.timeouts.store(0, Ordering::Relaxed);
        self.breaker.succeeded();
    }

    /// Records a response time.
    pub(crate) fn answered(&self, time: Duration, now: Instant) {
        self.latency.record(time, now);
    }

    /// Forgets everything that was recorded, since the topology vouches for the instance again.
    pub(crate) fn reset(&self) {
        self.timeouts.store(0, Ordering::Relaxed);
        self.breaker.reset();
        self.latency.forget();
    }

    /// Reports whether a sign of life would change anything.
    pub(crate) fn is_suspect(&self) -> bool {
        self.timeouts.load(Ordering::Relaxed) > 0 || self.breaker.is_open()
    }

    /// Reports whether calls are kept away from the address.
    pub(crate) fn is_left_out(&self) -> bool {
        self.breaker.is_open()
    }

    /// Reports whether a call may go to the address. The call is the probe if one is due.
    pub(crate) fn admits(&self, now: Instant) -> bool {
        self.breaker.admit(now) != Admission::Refuse
    }

    /// Returns the average response time, if it is measured.
    pub(crate) fn latency(&self, now: Instant) -> Option<Duration> {
        self.latency.value(now)
    }
}

/// When a breaker opens, and when it lets a call through again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BreakerConfig {
    /// The number of failures within the window that opens the breaker; at least 1.
    pub(crate) failures: u32,
    /// How long a failure counts.
    pub(crate) window: Duration,
    /// How long the breaker stays open before it lets a call through as a probe, and how long that call may take
    /// before another one is let through.
    pub(crate) pause: Duration,
}

impl Default for BreakerConfig {
    fn default() -> Self {
        BreakerConfig {
            failures: 3,
            window: Duration::from_secs(10),
            pause: Duration::from_secs(1),
        }
    }
}

/// The decision of a breaker about a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    /// The call may go to the instance.
    Pass,
    /// The call may go to the instance, and is the only one: its result decides.
    Probe,
    /// The call should go to another instance.
    Refuse,
}

/// The circuit breaker of one instance. It keeps calls away from an instance that cannot be connected to.
///
/// | state | a call | a success | a failure | a reset |
/// | --- | --- | --- | --- | --- |
/// | closed | passes | failures are forgotten | opens at the n-th within the window | failures are forgotten |
/// | open | is refused until the pause is over; the next is the probe | closes | the pause starts again | closes |
/// | half open | is refused until the probe ends or its pause is over | closes | opens | closes |
///
/// A success or a failure is that of opening a connection, or the loss of one. Any response of the server to a
/// statement, including an error, is a success. A reset comes from the topology. The caller passes the current time,
/// so that a test can use its own. Any thread may use a breaker; its lock is held for some nanoseconds.
#[derive(Debug)]
pub(crate) struct Breaker {
    config: BreakerConfig,
    state: Mutex<State>,
}

#[derive(Debug)]
enum State {
    /// The times of the last failures, at most as many as open the breaker.
    Closed(VecDeque<Instant>),
    Open {
        since: Instant,
    },
    HalfOpen {
        since: Instant,
    },
}

impl State {
    fn closed() -> Self {
        State::Closed(VecDeque::new())
    }
}

impl Default for Breaker {
    fn default() -> Self {
        Breaker::new(BreakerConfig::default())
    }
}

impl Breaker {
    /// Creates a closed breaker.
    pub(crate) fn new(config: BreakerConfig) -> Self {
        Breaker {
            config,
            state: Mutex::new(State::closed()),
        }
    }

    /// Decides whether a call may go to the instance. The call is the probe if one is due.
    pub(crate) fn admit(&self, now: Instant) -> Admission {
        let mut state = self.state.lock();
        match *state {
            State::Closed(_) => Admission::Pass,
            State::Open { since } | State::HalfOpen { since } => {
                if now.saturating_duration_since(since) < self.config.pause {
                    return Admission::Refuse;
                }
                *state = State::HalfOpen { since: now };
                Admission::Probe
            }
        }
    }

    /// Records that the instance responded.
    pub(crate) fn succeeded(&self) {
        let mut state = self.state.lock();
        match &mut *state {
            State::Closed(failures) => failures.clear(),
            _ => *state = State::closed(),
        }
    }

    /// Records that the instance failed. Returns true if that opened the breaker.
    pub(crate) fn failed(&self, now: Instant) -> bool {
        let mut state = self.state.lock();
        if let State::Closed(failures) = &mut *state {
            while failures
                .front()
                .is_some_and(|first| now.saturating_duration_since(*first) >= self.config.window)
            {
                failures.pop_front();
            }
            failures.push_back(now);
            if failures.len() < self.config.failures.max(1) as usize {
                return false;
            }
        }
        let before = std::mem::replace(&mut *state, State::Open { since: now });
        matches!(before, State::Closed(_))
    }

    /// Opens the breaker, whatever was counted. Returns true if it was closed.
    pub(crate) fn open(&self, now: Instant) -> bool {
        let opened = State::Open { since: now };
        matches!(
            std::mem::replace(&mut *self.state.lock(), opened),
            State::Closed(_)
        )
    }

    /// Closes the breaker and forgets all failures, since the topology vouches for the instance.
    pub(crate) fn reset(&self) {
        *self.state.lock() = State::closed();
    }

    /// Reports whether calls are kept away from the instance.
    pub(crate) fn is_open(&self) -> bool {
        !matches!(*self.state.lock(), State::Closed(_))
    }
}

/// The moving average of an instance's response time, weighted by age: a measurement that is
/// [`MEMORY`](Latency::MEMORY) old counts 1/e of a new one, however many there were in between.
///
/// While nothing is measured, the average decreases at the same rate. So an instance that was slow once, and is
/// avoided for that, looks better with each second without a call, until it gets one again. This is how it is
/// found to be fast again, at the cost of an occasional slow call if it is not. An instance that takes a
/// thousand times as long as the others gets a call again after seven times the memory.
///
/// Any thread may use it; the lock inside is held for some nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct Latency {
    average: Mutex<Option<Average>>,
}

#[derive(Debug, Clone, Copy)]
struct Average {
    seconds: f64,
    at: Instant,
}

impl Average {
    /// Returns the fraction of the average that is left at `now`.
    fn remains(&self, now: Instant) -> f64 {
        let age = now.saturating_duration_since(self.at).as_secs_f64();
        (-age / Latency::MEMORY.as_secs_f64()).exp()
    }
}

impl Latency {
    /// The time in which a measurement loses all but 1/e of its weight.
    pub(crate) const MEMORY: Duration = Duration::from_secs(2);

    /// Records that a response took `sample`, measured at `now`.
    pub(crate) fn record(&self, sample: Duration, now: Instant) {
        let sample = sample.as_secs_f64();
        let mut average = self.average.lock();
        *average = Some(match *average {
            None => Average {
                seconds: sample,
                at: now,
            },
            Some(old) => {
                let remains = old.remains(now);
                Average {
                    seconds: old.seconds * remains + sample * (1.0 - remains),
                    at: old.at.max(now),
                }
            }
        });
    }

    /// Returns the average at `now`; `None` if nothing was ever measured.
    pub(crate) fn value(&self, now: Instant) -> Option<Duration> {
        let average = (*self.average.lock())?;
        Duration::try_from_secs_f64(average.seconds * average.remains(now)).ok()
    }

    /// Forgets all measurements, for example if the instance was restarted.
    pub(crate) fn forget(&self) {
        *self.average.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn slow_calls_between_successful_ones_eject_no_instance() {
        let (health, now) = (Health::default(), Instant::now());
        for _ in 0..10 {
            assert!(!health.timed_out(now) && !health.timed_out(now));
            assert!(health.is_suspect() && !health.is_left_out());
            health.responded();
            assert!(!health.is_suspect());
        }
    }

    #[test]
    fn three_silent_calls_in_a_row_eject_an_instance() {
        let (health, now) = (Health::default(), Instant::now());
        assert!(!health.timed_out(now));
        assert!(!health.timed_out(now + 30_000 * MS));
        assert!(health.timed_out(now + 60_000 * MS));
        assert!(health.is_left_out() && !health.admits(now + 60_500 * MS));
        // The probe times out as well.
        let later = now + 61_000 * MS;
        assert!(health.admits(later) && !health.admits(later));
        assert!(!health.timed_out(later));
        assert!(!health.admits(later + 500 * MS) && health.admits(later + 1000 * MS));
        health.responded();
        assert!(!health.is_left_out() && !health.is_suspect());
    }

    #[test]
    fn refusals_are_counted_by_themselves() {
        let (health, now) = (Health::default(), Instant::now());
        assert!(!health.failed(now) && !health.timed_out(now) && !health.failed(now));
        assert!(!health.timed_out(now));
        assert!(health.failed(now));
        health.reset();
        assert!(!health.is_suspect());
        assert!(!health.timed_out(now) && !health.timed_out(now));
    }

    #[derive(Debug, Clone, Copy)]
    enum Step {
        /// A call at this second, and the expected decision.
        Admit(u64, Admission),
        /// A failure at this second, and whether it opens the breaker.
        Fail(u64, bool),
        Succeed,
        Reset,
    }

    use Admission::{Pass, Probe, Refuse};
    use Step::{Admit, Fail, Reset, Succeed};

    #[test]
    fn every_transition() {
        // Three failures within 10 s open the breaker; the pause is 5 s.
        let table: &[(&str, &[Step])] = &[
            (
                "closed lets all through",
                &[Admit(0, Pass), Admit(0, Pass), Succeed, Admit(1, Pass)],
            ),
            (
                "the third failure opens",
                &[
                    Fail(0, false),
                    Fail(1, false),
                    Admit(1, Pass),
                    Fail(2, true),
                    Admit(2, Refuse),
                ],
            ),
            (
                "a failure counts for the window alone",
                &[
                    Fail(0, false),
                    Fail(9, false),
                    Fail(10, false),
                    Admit(10, Pass),
                    Fail(18, true),
                ],
            ),
            (
                "a success forgets the failures",
                &[
                    Fail(0, false),
                    Fail(0, false),
                    Succeed,
                    Fail(1, false),
                    Fail(1, false),
                    Fail(1, true),
                ],
            ),
            (
                "after the pause one call is let through",
                &[
                    Fail(0, false),
                    Fail(0, false),
                    Fail(0, true),
                    Admit(4, Refuse),
                    Admit(5, Probe),
                    Admit(5, Refuse),
                    Admit(9, Refuse),
                ],
            ),
            (
                "a probe that succeeds closes",
                &[
                    Fail(0, false),
                    Fail(0, false),
                    Fail(0, true),
                    Admit(5, Probe),
                    Succeed,
                    Admit(5, Pass),
                    Fail(6, false),
                    Fail(6, false),
                    Fail(6, true),
                ],
            ),
            (
                "a probe that fails opens for another pause",
                &[
                    Fail(0, false),
                    Fail(0, false),
                    Fail(0, true),
                    Admit(5, Probe),
                    Fail(6, false),
                    Admit(10, Refuse),
                    Admit(11, Probe),
                ],
            ),
            (
                "a probe that never comes back does not block for good",
                &[
                    Fail(0, false),
                    Fail(0, false),
                    Fail(0, true),
                    Admit(5, Probe),
                    Admit(9, Refuse),
                    Admit(10, Probe),
                ],
            ),
            (
                "a late failure of an old connection begins the pause again",
                &[
                    Fail(0, false),
                    Fail(0, false),
                    Fail(0, true),
                    Fail(3, false),
                    Admit(5, Refuse),
                    Admit(8, Probe),
                ],
            ),
            (
                "a connection that still works closes",
                &[
                    Fail(0, false),
                    Fail(0, false),
                    Fail(0, true),
                    Succeed,
                    Admit(1, Pass),
                ],
            ),
            (
                "the topology's word closes, from open and from half open",
                &[
                    Fail(0, false),
                    Fail(0, false),
                    Fail(0, true),
                    Reset,
                    Admit(0, Pass),
                    Fail(1, false),
                    Fail(1, false),
                    Fail(1, true),
                    Admit(6, Probe),
                    Reset,
                    Admit(6, Pass),
                ],
            ),
        ];
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        for (name, steps) in table {
            let breaker = Breaker::new(BreakerConfig {
                failures: 3,
                window: Duration::from_secs(10),
                pause: Duration::from_secs(5),
            });
            for (index, step) in steps.iter().enumerate() {
                match *step {
                    Admit(second, expected) => {
                        assert_eq!(breaker.admit(at(second)), expected, "{name}: step {index}");
                        assert_eq!(breaker.is_open(), expected != Pass, "{name}: step {index}");
                    }
                    Fail(second, opened) => {
                        assert_eq!(breaker.failed(at(second)), opened, "{name}: step {index}");
                    }
                    Succeed => breaker.succeeded(),
                    Reset => breaker.reset(),
                }
            }
        }
    }

    #[test]
    fn of_many_threads_one_gets_the_probe() {
        let breaker = Breaker::new(BreakerConfig {
            failures: 0,
            ..BreakerConfig::default()
        });
        let start = Instant::now();
        assert!(breaker.failed(start), "a limit of 0 is one of 1");
        let later = start + Duration::from_secs(2);
        let probes = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..8)
                .map(|_| scope.spawn(|| breaker.admit(later) == Probe))
                .collect();
            let taken = threads.into_iter().map(|thread| thread.join().unwrap());
            taken.filter(|probe| *probe).count()
        });
        assert_eq!(probes, 1);
    }

    #[test]
    fn the_memory_of_failures_is_bounded() {
        let breaker = Breaker::new(BreakerConfig {
            failures: u32::MAX,
            ..BreakerConfig::default()
        });
        let start = Instant::now();
        for second in 0..1000 {
            breaker.failed(start + Duration::from_secs(second));
        }
        let state = breaker.state.lock();
        assert!(matches!(&*state, State::Closed(failures) if failures.len() <= 10));
    }

    fn close(value: Option<Duration>, expected: Duration) {
        let value = value.unwrap().as_secs_f64();
        let expected = expected.as_secs_f64();
        assert!(
            (value - expected).abs() <= expected * 0.02,
            "{value} {expected}"
        );
    }

    #[test]
    fn the_first_measurement_is_the_average() {
        let (latency, now) = (Latency::default(), Instant::now());
        assert_eq!(latency.value(now), None);
        latency.record(5 * MS, now);
        close(latency.value(now), 5 * MS);
        latency.forget();
        assert_eq!(latency.value(now), None);
    }

    #[test]
    fn latency_adapts_within_its_time_constant() {
        let (latency, start) = (Latency::default(), Instant::now());
        latency.record(MS, start);
        let mut now = start;
        // 63 % of the way after one memory, whether it was measured 20 or 2000 times.
        for _ in 0..200 {
            now += Latency::MEMORY / 200;
            latency.record(101 * MS, now);
        }
        close(latency.value(now), 64 * MS);
    }

    #[test]
    fn the_latency_of_an_unused_instance_decays() {
        let (latency, now) = (Latency::default(), Instant::now());
        latency.record(Duration::from_secs(1), now);
        close(
            latency.value(now + Latency::MEMORY),
            Duration::from_millis(368),
        );
        assert!(latency.value(now + 8 * Latency::MEMORY) < Some(MS));
        assert!(latency.value(now + Duration::from_secs(86_400 * 365)) < Some(MS));
    }

    #[test]
    fn a_clock_that_was_read_earlier_does_no_harm() {
        let (latency, now) = (Latency::default(), Instant::now());
        latency.record(5 * MS, now + Duration::from_secs(1));
        latency.record(500 * MS, now);
        close(latency.value(now), 5 * MS);
    }
}
