//! Decides whether a read right after a request is worth its system call.

/// After so many requests in a row without an early response, only every `RETRY_EVERY`th is followed by a read.
const MISSES: u32 = 8;
const RETRY_EVERY: u32 = 32;

/// Counts the requests since a read right after one has last found the response.
#[derive(Debug, Default)]
pub(super) struct EarlyReads(u32);

impl EarlyReads {
    /// Counts a request, and reports whether a read should follow it.
    pub(super) fn is_due(&mut self) -> bool {
        self.0 = self.0.wrapping_add(1);
        self.0 <= MISSES || self.0.is_multiple_of(RETRY_EVERY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_in_vain_become_rare_but_do_not_end() {
        let mut reads = EarlyReads::default();
        let due: Vec<_> = (1..=70).filter(|_| reads.is_due()).collect();
        assert_eq!(due, [1, 2, 3, 4, 5, 6, 7, 8, 32, 64]);
    }
}
