//! A connection over which a server tells what has changed, for the watches of a pool.

use crate::error::Result;
use crate::net::call::Call;

/// In place of a root, it stands for all trees.
pub(crate) const ANY_TREE: u64 = 0;
pub(crate) const MOST_ASKED_TREES: usize = 4096;

/// Tables and indexes are b-trees, and are known by their root pages. Commits are known by ascending numbers, their entries.
#[derive(Default)]
pub(crate) struct Question {
    /// A change in a later entry is news.
    pub(crate) after: u64,
    pub(crate) roots: Vec<u64>,
}

pub(crate) struct Report {
    /// The last entry that it covers. The pool's next read sees that.
    pub(crate) position: u64,
    /// The last entry that may have changed anything, the roots of tables included.
    pub(crate) of_all: u64,
    /// For each root of the question, the last entry that may have changed its tree.
    pub(crate) entries: Vec<u64>,
}

/// Each method blocks until its call ends at the latest. After an error that is not SQLite's, the connection is of no more use.
pub(crate) trait Changes {
    /// Returns the roots that the rows of a table or a view depend on.
    fn trees_of(&mut self, table: &str, call: &Call<'_>) -> Result<Vec<u64>>;

    fn ask(&mut self, question: &Question, call: &Call<'_>) -> Result<Report>;

    /// Waits for news. Returns `None` if the call ends first, or if it is time to poll: then [`ask`](Changes::ask) has to follow.
    fn await_news(&mut self, question: &Question, call: &Call<'_>) -> Result<Option<Report>>;
}
