//! The rule by which the entries of a log make whole transactions, for an archive and for a data directory. This module does no I/O of its own.
//!
//! With `storage=disk`, the engine sends a large transaction in parts, which only the last one publishes. A log has at most one unfinished
//! transaction, and only a part with the number 0 drops it. Other entries lie between the parts, but no commit to the same database lies
//! between those of a transaction that is finished. So a reader goes over a log twice: it finds the transactions that are [`Finished`], and
//! then writes their pages as they come. It keeps no page meanwhile.

use std::collections::BTreeSet;
use std::io::{self, Read};

use crate::dqlite::copies::commit::{Commit, Kind};
use crate::dqlite::copies::pages::invalid;
use crate::error::Result;

/// A whole transaction, as of the entry that publishes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transaction<'a> {
    /// The name of its database.
    pub name: &'a [u8],
    /// The index of that entry.
    pub index: u64,
    /// The time of that entry, in microseconds since 1970.
    pub time: u64,
    /// The size of all its pages, in bytes.
    pub size: u64,
    /// Whether it deletes the database. Only the reader of an archive finds that out.
    pub is_deletion: bool,
    /// The index of its first part, if it has parts.
    first: Option<u64>,
}

/// What a transaction does to the file of its database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change<'a> {
    /// Writes the page with this number.
    Page(u32, &'a [u8]),
    /// Precedes the pages of a transaction in parts. What the file has beyond the size of the database must not show again.
    Begin,
    /// Follows them. The pages that the file lacks below the new size are zeros.
    End,
}

/// Takes the name of a database, and a change of it.
pub type Sink<'a> = &'a mut dyn FnMut(&[u8], Change<'_>) -> Result<()>;

/// The transactions in parts that a stretch of a log publishes.
#[derive(Debug, Default)]
pub struct Finished(BTreeSet<u64>);

impl Finished {
    /// Adds a transaction, unless it is a single commit.
    pub fn add(&mut self, transaction: &Transaction<'_>) {
        self.0.extend(transaction.first);
    }
}

/// The unfinished transaction at a place of a log. All fields are 0 if there is none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Unfinished {
    /// The index of its first part.
    pub(super) first: u64,
    /// The number of its parts so far, and the bytes of their pages.
    pub(super) parts: u64,
    pub(super) size: u64,
}

impl Unfinished {
    /// Reports whether there is one.
    pub fn exists(&self) -> bool {
        self.parts > 0
    }

    /// Moves behind the entry `index`, and returns the transaction that it publishes.
    ///
    /// # Errors
    ///
    /// If it is a part that does not follow the one before. Nothing is changed then.
    pub fn pass<'a>(
        &mut self,
        index: u64,
        commit: &'a Commit,
    ) -> io::Result<Option<Transaction<'a>>> {
        let whole = |first, size| Transaction {
            name: &commit.name,
            index,
            time: commit.time,
            size,
            is_deletion: commit.is_deletion,
            first,
        };
        match commit.kind {
            Kind::Whole => return Ok(Some(whole(None, commit.size()))),
            Kind::Drop => *self = Unfinished::default(),
            Kind::Part { number, is_last } => {
                if number == 0 {
                    (self.first, self.parts, self.size) = (index, 0, 0);
                } else if self.parts != u64::from(number) {
                    return Err(invalid("a part of a transaction lacks the one before it"));
                }
                self.parts += 1;
                self.size = self.size.saturating_add(commit.size());
                if is_last {
                    let Unfinished { first, size, .. } = std::mem::take(self);
                    return Ok(Some(whole(Some(first), size)));
                }
            }
        }
        Ok(None)
    }

    /// Likewise, and reads the rest of the entry from `pages`. `sink` gets the changes of a commit, and of a part that is `finished`.
    pub(crate) fn apply<'a>(
        &mut self,
        (index, commit): (u64, &'a Commit),
        pages: &mut dyn Read,
        finished: &Finished,
        sink: Sink<'_>,
    ) -> io::Result<Option<Transaction<'a>>> {
        let published = self.pass(index, commit)?;
        let first = published.map_or(Some(self.first), |whole| whole.first);
        let counts = commit.kind != Kind::Drop && first.is_none_or(|one| finished.0.contains(&one));
        let mut tell = |change: Change<'_>| match counts {
            true => sink(&commit.name, change),
            false => Ok(()),
        };
        if commit.begins_parts() {
            tell(Change::Begin).map_err(io::Error::other)?;
        }
        commit.read_pages(pages, &mut |number, page| tell(Change::Page(number, page)))?;
        if published.is_some() && first.is_some() {
            tell(Change::End).map_err(io::Error::other)?;
        }
        Ok(published)
    }
}

#[cfg(test)]
pub(crate) mod samples;
