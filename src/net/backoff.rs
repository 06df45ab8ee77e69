//! The delay before a retry.

use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;

/// Capped exponential delays with jitter, for one caller's series of attempts.
///
/// The delay before the n-th retry is drawn uniformly between `d / 2` and `d`, where `d` is `factor × 2^(n-1)`, but at
/// most `cap`. Clients that lost the same leader at the same time thus do not come back at the same time.
#[derive(Debug, Clone)]
pub(crate) struct Backoff {
    /// The longest next delay, if the cap is not shorter.
    next: Duration,
    cap: Duration,
    retries_left: u32,
}

impl Backoff {
    /// Creates a series of delays that starts at `factor`, doubles, and stays at `cap`. A cap below the
    /// factor applies from the first delay.
    #[cold]
    pub(crate) fn new(factor: Duration, cap: Duration) -> Self {
        Backoff {
            next: factor,
            cap,
            retries_left: u32::MAX,
        }
    }

    /// Sets how many delays there are before [`pause`](Backoff::pause) fails. By default there is no limit.
    pub(crate) fn with_retry_limit(mut self, limit: u32) -> Self {
        self.retries_left = limit;
        self
    }

    /// Sets the longest delay.
    pub(crate) fn set_cap(&mut self, cap: Duration) {
        self.cap = cap;
    }

    /// Returns the delay before the next retry, or `None` once the retry limit is reached.
    pub(crate) fn next_delay(&mut self) -> Option<Duration> {
        self.retries_left = self.retries_left.checked_sub(1)?;
        let longest = self.next.min(self.cap);
        self.next = self.next.saturating_mul(2);
        let part = 1.0 - fastrand::f64() / 2.0;
        // An `f64` of seconds cannot represent the longest durations; those are not shortened.
        let delay = Duration::try_from_secs_f64(longest.as_secs_f64() * part).unwrap_or(longest);
        Some(delay.min(longest))
    }

    /// Sleeps for the next delay, within the limits of the call.
    ///
    /// # Errors
    ///
    /// Fails if the call ends first or no retry is left.
    pub(crate) fn pause(&mut self, call: &Call<'_>) -> Result<()> {
        let Some(delay) = self.next_delay() else {
            return Err(Error::new(ErrorKind::Timeout, "no retries are left"));
        };
        let until = Deadline::after(delay);
        let waker = Waker::current();
        loop {
            match call.at_most(until).wait(&waker) {
                Err(error) if error.kind() == ErrorKind::Timeout => return call.check(),
                Err(error) => return Err(error),
                // The thread was woken for another reason.
                Ok(()) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn delays_double_to_the_cap_and_jitter_shortens_them_by_half_at_most() {
        let (mut lowest, mut highest) = (f64::MAX, f64::MIN);
        for _ in 0..500 {
            let mut backoff = Backoff::new(ms(100), ms(1000));
            for whole in [100, 200, 400, 800, 1000, 1000].map(ms) {
                let delay = backoff.next_delay().unwrap();
                assert!(delay <= whole, "{delay:?} > {whole:?}");
                let part = delay.as_secs_f64() / whole.as_secs_f64();
                assert!(part >= 0.5 - 1e-6, "{part}");
                (lowest, highest) = (lowest.min(part), highest.max(part));
            }
        }
        assert!(lowest < 0.51 && highest > 0.99, "{lowest} {highest}");
    }

    #[test]
    fn no_setting_overflows_or_passes_the_cap() {
        let durations = [
            Duration::ZERO,
            Duration::from_nanos(1),
            ms(100),
            // as an `f64` of seconds, this is rounded up
            Duration::new(u64::MAX / 2, 999_999_999),
            Duration::MAX,
        ];
        for factor in durations {
            for cap in durations {
                let mut backoff = Backoff::new(factor, cap);
                for _ in 0..100 {
                    assert!(backoff.next_delay().unwrap() <= cap);
                }
            }
        }
    }

    #[test]
    fn the_retry_limit_ends_the_series() {
        let mut backoff = Backoff::new(ms(1), ms(2)).with_retry_limit(3);
        let delays: Vec<_> = std::iter::from_fn(|| backoff.next_delay()).collect();
        assert_eq!(delays.len(), 3);
        assert_eq!(backoff.next_delay(), None);
        let mut none = Backoff::new(ms(1), ms(2)).with_retry_limit(0);
        assert_eq!(none.next_delay(), None);
    }
}
