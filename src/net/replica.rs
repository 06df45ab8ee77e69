//! What a session needs of the replica on its own machine, which it reads without a socket (`embedded/node/reader`).

use crate::net::call::Call;

/// The databases of the node that belongs to a pool.
pub(crate) trait Replica: Send + Sync {
    /// Returns the address under which its cluster knows the node.
    fn address(&self) -> &str;

    /// Returns a reader that keeps up to `statements` prepared, or `None` if the database cannot be read now. Blocks until the call
    /// ends at the latest.
    fn open(&self, database: &str, statements: usize, call: &Call<'_>) -> Option<Box<dyn Reader>>;

    /// The same for its pages. `word` is the answer to `COPY_VIEW_WORD`, on a connection that has to outlast the viewer.
    #[cfg(with_node)]
    fn view(&self, database: &str, word: (u64, u64), call: &Call<'_>) -> Option<Box<dyn Viewer>>;
}

/// The only page size of dqlite.
#[cfg(any(with_node, feature = "sqlite-store"))]
pub(crate) const PAGE_SIZE: usize = 4096;
#[cfg(any(with_node, feature = "sqlite-store"))]
pub(crate) type Page = [u8; PAGE_SIZE];

/// A state of a database, which it has had from the entry `changed` of the log up to `entry`.
#[cfg(with_node)]
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Version {
    /// That of the node which has named it.
    pub(crate) term: u64,
    pub(crate) changed: u64,
    pub(crate) entry: u64,
    pub(crate) pages: u32,
}

/// Why a [`Viewer`] has no answer.
#[cfg(with_node)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Miss {
    /// The node is busy, or has not reached that state.
    NotNow,
    /// The page has been replaced, or is not cached. The node may have it.
    AskNode,
    /// The viewer is of no more use.
    Gone,
}

/// The pages of one database of a [`Replica`]. No method blocks.
#[cfg(with_node)]
pub(crate) trait Viewer: Send {
    /// Reports whether no other node has committed anything that the next [`look`](Viewer::look) lacks.
    fn is_current(&mut self, trusts_lease: bool) -> bool;
    /// Returns the last state. With `keeps`, the node keeps that.
    fn look(&mut self, keeps: bool) -> Result<Version, Miss>;
    /// Has the node keep the state after `entry`, unless it has changed that already; or with 0, none.
    fn keep(&mut self, entry: u64);
    fn read(&mut self, version: &Version, number: u32, page: &mut Page) -> Result<(), Miss>;
}

/// A connection to one database of a [`Replica`].
pub(crate) trait Reader: Send {
    /// Runs a query on this thread, for some milliseconds at most.
    fn read(&mut self, query: &LocalQuery<'_>, call: &Call<'_>) -> LocalAnswer<'_>;

    /// Frees the memory that a large answer has taken.
    fn release(&mut self);

    /// Returns nanoseconds, of a clock that also runs while the machine is suspended.
    fn time(&self) -> u64;
}

pub(crate) struct LocalQuery<'a> {
    pub(crate) sql: &'a str,
    /// The QUERY that the node would get.
    pub(crate) request: &'a [u8],
    /// Whether the lease of a leader proves that it is current.
    pub(crate) trusts_lease: bool,
    /// A replica that has applied this entry of the log need not be current.
    pub(crate) sufficient_entry: Option<u64>,
    /// In a transaction, the version of the database that the node has named. Any other query reads the last one.
    pub(crate) snapshot: Option<u64>,
}

pub(crate) enum LocalAnswer<'a> {
    /// The message that the node would send, with all rows.
    Rows(&'a [u8]),
    /// The node has to run the query.
    AskNode,
    /// The same, and the reader is of no more use.
    Gone,
}

/// Spaces out attempts that fail, so that each failure in a row doubles the number of those that are left out.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    left_out: u32,
    next_pause: u32,
}

impl Attempts {
    const LONGEST_PAUSE: u32 = 1023;

    pub(crate) fn is_due(&self) -> bool {
        self.left_out == 0
    }

    /// Reports whether to make this attempt, and counts it otherwise.
    pub(crate) fn take(&mut self) -> bool {
        let is_due = self.is_due();
        self.left_out = self.left_out.saturating_sub(1);
        is_due
    }

    pub(crate) fn note(&mut self, has_succeeded: bool) {
        *self = match has_succeeded {
            true => Attempts::default(),
            false => Attempts {
                left_out: self.next_pause,
                next_pause: (2 * self.next_pause + 1).min(Self::LONGEST_PAUSE),
            },
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_that_fail_become_rare_until_one_succeeds() {
        let mut attempts = Attempts::default();
        let mut fail = |_: &u32| attempts.take().then(|| attempts.note(false)).is_some();
        let made: Vec<_> = (0..4000).filter(&mut fail).collect();
        assert_eq!(made[..6], [0, 1, 3, 7, 15, 31]);
        assert_eq!(made[made.len() - 2..], [2047, 3071]);
        attempts.note(true);
        assert!(attempts.take() && attempts.take());
    }
}
