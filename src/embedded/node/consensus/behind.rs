//! The record that a node may have acknowledged entries that it no longer has. It stays until the node has caught up.
//!
//! The file has one line: the term and the index of the last entry that the node may have had, 1 if the loss is certain,
//! and the ids of the other voters. A file that cannot be read stands for a loss of unknown size.

use std::fs::File;
use std::path::Path;

use crate::embedded::node::storage::listing::read;
use crate::embedded::node::storage::repair;
use crate::embedded::node::storage::survey::{Survey, voters};
use crate::error::Result;

pub(crate) const BEHIND: &str = "quorate-behind";

/// The term and the index of an entry, in the order in which raft compares logs.
pub(crate) type Position = (u64, u64);

/// A position that no log reaches.
pub(crate) const UNKNOWN: Position = (u64::MAX, u64::MAX);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Behind {
    /// A log that reaches this far has every committed entry that the node has lost.
    pub(crate) bound: Position,
    /// Whether the log was damaged. Otherwise it is empty, a copy, or has had a write that may be torn.
    pub(crate) is_certain: bool,
    /// The voters at the time of the loss, which the rest of the log may not have.
    pub(crate) voters: Vec<u64>,
}

impl Behind {
    /// Returns a loss that is only possible.
    pub(crate) fn possibly(bound: Position) -> Behind {
        Behind {
            bound,
            is_certain: false,
            voters: Vec::new(),
        }
    }

    /// Returns what a log loses that is cut to its whole part.
    pub(crate) fn after_damage(survey: &Survey) -> Behind {
        let bound = match survey.record {
            Some(record) if record.is_exact => (record.progress.term, record.progress.stored),
            _ if survey.has_lost_term || survey.is_copy() => UNKNOWN,
            _ => (survey.metadata.term, u64::MAX),
        };
        Behind {
            bound,
            is_certain: true,
            voters: voters(&survey.newest_members).collect(),
        }
    }

    /// Returns what a log without damage may have lost.
    pub(crate) fn suspected(survey: &Survey) -> Option<Behind> {
        let torn = survey.tails.iter().filter(|tail| !tail.torn.is_empty());
        let bound = match (survey.record, &torn.collect::<Vec<_>>()[..]) {
            _ if survey.is_copy() => UNKNOWN,
            (_, []) => return None,
            // The record shows that the torn write was not acknowledged, or the write itself does.
            (Some(record), _) if record.is_exact => return None,
            (_, [tail]) if tail.is_unfinished => return None,
            (_, [tail]) => match tail.batch {
                Some((term, entries)) => (term, survey.last_entry().1 + entries),
                None => (survey.metadata.term, u64::MAX),
            },
            // A write begins only when the one before it is complete.
            _ => (survey.metadata.term, u64::MAX),
        };
        Some(Behind::possibly(bound))
    }

    pub(crate) fn read(directory: &Path) -> Result<Option<Behind>> {
        if !directory.join(BEHIND).exists() {
            return Ok(None);
        }
        let text = read(directory, BEHIND)?;
        let text = String::from_utf8_lossy(&text);
        let numbers: Option<Vec<u64>> =
            text.split(' ').map(|one| one.trim().parse().ok()).collect();
        Ok(Some(match numbers.as_deref() {
            Some([term, index, certain, voters @ ..]) if text.ends_with('\n') => Behind {
                bound: (*term, *index),
                is_certain: *certain != 0,
                voters: voters.to_vec(),
            },
            _ => Behind::possibly(UNKNOWN),
        }))
    }

    /// Adds this loss to the record. That must come before the change that hides the loss.
    pub(crate) fn record(mut self, directory: &Path) -> Result<()> {
        if let Some(earlier) = Behind::read(directory)? {
            self.bound = self.bound.max(earlier.bound);
            self.is_certain |= earlier.is_certain;
            self.voters.extend(&earlier.voters);
            self.voters.sort_unstable();
            self.voters.dedup();
            if self == earlier {
                return Ok(());
            }
        }
        let (term, index) = self.bound;
        let numbers = [term, index, self.is_certain.into()];
        let numbers = numbers.iter().chain(&self.voters).map(u64::to_string);
        let line = numbers.collect::<Vec<_>>().join(" ") + "\n";
        repair::write(directory, BEHIND, line.as_bytes()).or_else(|error| {
            // An empty file fits on a full disk, which tears writes too.
            let empty = File::create(directory.join(BEHIND));
            let synced = empty.and_then(|_| File::open(directory)?.sync_all());
            synced.map_err(|_| error)
        })
    }
}
