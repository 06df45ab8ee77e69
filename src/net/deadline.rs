//! Deadlines, which limit every phase of a call, and the monotonic clock that they are measured with.
//!
//! The clock is also read in a way that is cheap, and accurate to one kernel tick ([`Moment::recent`]).

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::system;

/// Timeouts of at least this length are counted from the kernel's last tick, with an error of half a percent at most.
const LONG: Duration = Duration::from_secs(2);

/// The longest time between two ticks of the kernel, by which the coarse clock is late.
const TICK: Duration = Duration::from_millis(10);

/// The time by which a call must finish, if there is one.
///
/// A deadline covers all phases of its call: waiting for a connection, looking up the leader, dialling, TLS, writing,
/// and every read. It is monotonic: a change of the system's clock does not move it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deadline(Moment);

impl Default for Deadline {
    fn default() -> Self {
        Deadline::NONE
    }
}

impl Deadline {
    /// No deadline: the call may take any amount of time.
    pub const NONE: Deadline = Deadline(Moment::NEVER);

    /// Returns the deadline `duration` from now, or [`NONE`](Deadline::NONE) if it is too far away to be represented.
    pub fn after(duration: Duration) -> Self {
        Deadline(Moment::now().after(duration))
    }

    pub(crate) fn moment(self) -> Moment {
        self.0
    }

    /// Returns the deadline `duration` after `start`.
    #[inline]
    pub(crate) fn at(start: Moment, duration: Duration) -> Self {
        Deadline(start.after(duration))
    }

    /// Returns the deadline of a call that starts now and may take `timeout`, and the time at which it starts.
    #[inline]
    pub(crate) fn begin(timeout: Option<Duration>) -> (Self, Moment) {
        let timeout = timeout.unwrap_or(Duration::MAX);
        let now = match timeout < LONG {
            true => Moment::now(),
            false => Moment::recent(),
        };
        (Deadline(now.after(timeout)), now)
    }

    /// Returns the deadline of a part of a call that starts at `now`, accurate to one kernel
    /// tick, and may take `timeout`.
    pub(crate) fn begin_at(now: Moment, timeout: Option<Duration>) -> Self {
        match timeout.unwrap_or(Duration::MAX) {
            short if short < LONG => Deadline::after(short),
            long => Deadline(now.after(long)),
        }
    }

    /// Returns the current time, accurate enough to tell whether the deadline has passed: to one kernel tick if it is
    /// further away than that.
    #[inline]
    pub(crate) fn now(self) -> Moment {
        let recent = Moment::recent();
        match self.0 > recent.after(TICK) {
            true => recent,
            false => Moment::now(),
        }
    }

    /// Returns the deadline at which half of the time that is left has passed. The other half is for another way.
    pub(crate) fn half(self) -> Self {
        (self.remaining()).map_or(Deadline::NONE, |left| Deadline::after(left / 2))
    }

    /// Reports whether at least `time` is left, accurate to one kernel tick (10 ms).
    #[inline]
    pub(crate) fn leaves(self, time: Duration) -> bool {
        self.0 >= Moment::recent().after(time)
    }

    /// Reports whether the deadline has passed at `now`. No clock reaches [`NONE`](Deadline::NONE).
    #[inline]
    pub(crate) fn has_passed_at(self, now: Moment) -> bool {
        now >= self.0
    }

    /// Returns the deadline as an [`Instant`], or `None` if there is no deadline.
    pub fn instant(self) -> Option<Instant> {
        self.0.instant()
    }

    /// Returns the time that is left: zero once the deadline has passed, or `None` if there is no deadline.
    pub fn remaining(self) -> Option<Duration> {
        (self != Deadline::NONE).then(|| self.0.since(Moment::now()))
    }

    /// Reports whether the deadline has passed.
    pub fn has_passed(self) -> bool {
        self.has_passed_at(Moment::now())
    }

    /// Returns the earlier of two deadlines.
    #[inline]
    pub fn min(self, other: Deadline) -> Deadline {
        Deadline(self.0.min(other.0))
    }
}

impl From<Instant> for Deadline {
    fn from(instant: Instant) -> Self {
        Deadline(instant.into())
    }
}

impl From<Duration> for Deadline {
    fn from(duration: Duration) -> Self {
        Deadline::after(duration)
    }
}

/// A point in time on the monotonic clock, in nanoseconds. Each call compares such values and
/// adds to them several times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment(u64);

/// The same point in time on both clocks.
static ORIGIN: LazyLock<(Instant, coarsetime::Instant)> =
    LazyLock::new(|| (Instant::now(), last_tick()));

/// The value of [`ORIGIN`] as a [`Moment`], in nanoseconds. It leaves 146 years before the origin, and
/// three times as many after it.
const BASE: u64 = 1 << 62;

impl Moment {
    /// A moment earlier than any other.
    pub(crate) const LONG_AGO: Moment = Moment(0);

    /// A moment later than any other.
    pub(crate) const NEVER: Moment = Moment(u64::MAX);

    /// Returns the current time, accurate to the nanosecond.
    pub(crate) fn now() -> Self {
        system::now().into()
    }

    /// Returns the current time, accurate to one kernel tick: up to 10 ms before or after [`now`](Moment::now).
    ///
    /// Reading the exact clock reads the processor's cycle counter, which took 30 to 90 ns on a virtual machine; a
    /// point query with three such readings costs 4 µs. Reading the kernel's last tick is a load from memory.
    #[inline(never)]
    pub(crate) fn recent() -> Self {
        #[cfg(test)]
        if let Some(system) = system::simulated() {
            return system.recent().into();
        }
        // On macOS, the clock of the ticks runs on while the machine sleeps, and the exact one does not.
        if !crate::platform::uses_linux_calls() {
            return Moment::now();
        }
        let (_, coarse) = *ORIGIN;
        Moment(BASE.saturating_add(last_tick().duration_since(coarse).as_nanos()))
    }

    /// Returns the moment `duration` later, or [`NEVER`](Moment::NEVER) if that is too far away to be represented.
    #[inline]
    pub(crate) fn after(self, duration: Duration) -> Self {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        Moment(self.0.saturating_add(nanos))
    }

    /// Returns the time since `earlier`, or zero if `earlier` is the later of the two.
    pub(crate) fn since(self, earlier: Moment) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// Returns the moment as an [`Instant`], or `None` for [`NEVER`](Moment::NEVER).
    pub(crate) fn instant(self) -> Option<Instant> {
        if self == Moment::NEVER {
            return None;
        }
        let (exact, _) = *ORIGIN;
        match self.0.checked_sub(BASE) {
            Some(nanos) => exact.checked_add(Duration::from_nanos(nanos)),
            None => exact.checked_sub(Duration::from_nanos(BASE - self.0)),
        }
    }
}

/// A moment that one thread sets and others read. It orders no other memory.
pub(crate) struct AtomicMoment(AtomicU64);

impl AtomicMoment {
    pub(crate) fn new(moment: Moment) -> Self {
        AtomicMoment(AtomicU64::new(moment.0))
    }

    #[inline]
    pub(crate) fn get(&self) -> Moment {
        Moment(self.0.load(Ordering::Relaxed))
    }

    #[inline]
    pub(crate) fn set(&self, moment: Moment) {
        self.0.store(moment.0, Ordering::Relaxed);
    }
}

impl From<Instant> for Moment {
    fn from(instant: Instant) -> Self {
        let (exact, _) = *ORIGIN;
        let nanos = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        Moment(match instant.checked_duration_since(exact) {
            Some(since) => BASE.saturating_add(nanos(since)),
            None => BASE.saturating_sub(nanos(exact.duration_since(instant))),
        })
    }
}

#[inline]
fn last_tick() -> coarsetime::Instant {
    coarsetime::Instant::now_without_cache_update()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_earlier_deadline_applies() {
        let now = Instant::now();
        let early = Deadline::from(now);
        let late = Deadline::from(now + Duration::from_secs(1));
        assert_eq!(early.min(late), early);
        assert_eq!(late.min(early), early);
        assert_eq!(Deadline::NONE.min(late), late);
        assert_eq!(late.min(Deadline::NONE), late);
        assert_eq!(Deadline::NONE.min(Deadline::NONE), Deadline::NONE);
    }

    #[test]
    fn a_passed_deadline_has_no_time_left() {
        let deadline = Deadline::from(Instant::now());
        assert!(deadline.has_passed());
        assert_eq!(deadline.remaining(), Some(Duration::ZERO));
        assert!(!Deadline::NONE.has_passed());
        assert_eq!(Deadline::after(Duration::MAX), Deadline::NONE);
    }

    #[test]
    fn it_stays_within_a_tick_of_the_exact_clock() {
        let tick = Duration::from_millis(10);
        let start = Instant::now();
        while start.elapsed() < Duration::from_millis(50) {
            let before = Moment::now();
            let recent = Moment::recent();
            let after = Moment::now();
            assert!(
                recent.after(tick) >= before,
                "{:?} late",
                before.since(recent)
            );
            assert!(
                recent <= after.after(tick),
                "{:?} early",
                recent.since(after)
            );
        }
    }

    #[test]
    fn a_moment_converts_to_an_instant() {
        let now = Instant::now();
        let hour = Duration::from_secs(3600);
        for instant in [now, now + hour, now - hour] {
            assert_eq!(Moment::from(instant).instant(), Some(instant));
        }
        let moment = Moment::from(now);
        assert_eq!(moment.after(hour), Moment::from(now + hour));
        assert_eq!(moment.after(hour).since(moment), hour);
        assert_eq!(moment.since(moment.after(hour)), Duration::ZERO);
        assert_eq!(moment.after(Duration::MAX), Moment::NEVER);
        assert_eq!(Moment::NEVER.instant(), None);
    }
}
