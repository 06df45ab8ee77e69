//! What a pool has written to global tables, so that it finds that again on any instance.
//!
//! Such a write is an entry of raft's log. The instance that acknowledges it has applied it, while each other one answers from
//! its own copy. So the pool notes, for each table, an index of the log that its writes do not exceed. `catch_up` has a session
//! wait for that index.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use crate::error::Result;
use crate::lock::RwLock;
use crate::net::call::Call;
use crate::sql::may_name_table;

/// The most tables that are told apart.
const TABLES: usize = 64;

/// What a server has told of the tables of a statement that it has parsed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Tables {
    #[default]
    Untold,
    /// None is sharded.
    Global,
    /// One at least is sharded.
    OfTier(Arc<str>),
}

/// Whether a statement writes to a global table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum GlobalWrite {
    No,
    /// It calls a procedure, or names a sharded table and another one.
    Perhaps,
    Yes,
}

/// The masters of a cluster. They run the parts of a statement, each with its own copies of the global tables.
pub(crate) trait Masters: Send + Sync {
    /// Reports whether they are known to have applied these writes. Never blocks.
    fn have(&self, writes: Writes) -> bool;

    /// Waits until each that can be reached has applied these writes.
    fn catch_up(&self, writes: Writes, call: &Call<'_>) -> Result<()>;
}

/// Writes that were acknowledged. They are numbered from 1.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Writes {
    /// The number of the last one.
    pub(crate) number: u64,
    /// An index of raft's log that none exceeds, but for those that are `unplaced`.
    pub(super) index: u64,
    pub(super) unplaced: Unplaced,
    /// The number of the last write whose outcome is unknown, or 0. The other fields do not include it.
    pub(super) in_doubt: u64,
}

/// The sessions that have written, and have not read the index of their instance since.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Unplaced {
    #[default]
    None,
    /// A session is known by the number of its first write.
    Of(u64),
    Several,
}

impl Writes {
    fn and(self, other: Writes) -> Writes {
        Writes {
            number: self.number.max(other.number),
            index: self.index.max(other.index),
            unplaced: match (self.unplaced, other.unplaced) {
                (Unplaced::None, one) | (one, Unplaced::None) => one,
                (one, other) if one == other => one,
                _ => Unplaced::Several,
            },
            in_doubt: self.in_doubt.max(other.in_doubt),
        }
    }
}

/// How far the instance of a session is known to be.
#[derive(Default)]
pub(crate) struct Applied {
    pub(super) index: u64,
    /// The number of the last write that was acknowledged before a barrier.
    pub(super) number: u64,
    /// See [`Unplaced::Of`].
    pub(super) writer: u64,
    pub(super) has_unplaced: bool,
    /// Whether the server tells no index.
    pub(super) is_old: bool,
    /// The highest index that the pool had noted when the session was opened.
    pub(super) inherited: u64,
}

impl Applied {
    pub(crate) fn new(own: &OwnWrites) -> Self {
        Applied {
            inherited: own.seen_by(None).index,
            ..Applied::default()
        }
    }

    pub(super) fn includes(&self, writes: Writes) -> bool {
        self.number >= writes.number
            || self.index >= writes.index
                && [Unplaced::None, Unplaced::Of(self.writer)].contains(&writes.unplaced)
    }
}

#[derive(Default)]
pub(crate) struct OwnWrites {
    /// It changes only while `tables` is locked.
    count: AtomicU64,
    /// By the name of the table. That is empty if it is not known.
    tables: RwLock<Vec<(String, Writes)>>,
    pub(crate) masters: OnceLock<Weak<dyn Masters>>,
}

impl OwnWrites {
    #[inline]
    pub(super) fn count(&self) -> u64 {
        self.count.load(Ordering::Acquire)
    }

    /// Returns the writes to the tables that a text may name, or with `None` to all.
    pub(crate) fn seen_by(&self, sql: Option<&str>) -> Writes {
        let tables = self.tables.read();
        let named =
            (tables.iter()).filter(|(name, _)| sql.is_none_or(|sql| may_name_table(sql, name)));
        named.fold(Writes::default(), |all, (_, writes)| all.and(*writes))
    }

    /// Takes back the indexes that the log has lost. `applied` is that of a session just after a barrier.
    pub(super) fn rewind(&self, applied: &Applied) {
        for (_, writes) in self.tables.write().iter_mut() {
            if applied.index < writes.index && writes.index <= applied.inherited {
                writes.index = applied.index;
                if writes.number > applied.number {
                    // The lost index has hidden that of a write after the barrier.
                    writes.unplaced = Unplaced::Several;
                }
            }
        }
    }

    /// Records a write of the session `writer`, which is 0 before its first one. `index` is that of its instance afterwards.
    pub(super) fn add(&self, table: &str, index: Option<u64>, writer: &mut u64) {
        self.record(table, |number| {
            if *writer == 0 {
                *writer = number;
            }
            Writes {
                number,
                index: index.unwrap_or(0),
                unplaced: index.map_or(Unplaced::Of(*writer), |_| Unplaced::None),
                in_doubt: 0,
            }
        });
    }

    /// Records a write whose outcome is unknown.
    pub(super) fn add_in_doubt(&self, table: &str) {
        self.record(table, |number| Writes {
            in_doubt: number,
            ..Writes::default()
        });
    }

    /// Ends the doubt about the writes up to `number`. With the index of a later barrier, they count as acknowledged.
    pub(super) fn end_doubts(&self, number: u64, index: Option<u64>) {
        for (_, writes) in self.tables.write().iter_mut() {
            if (1..=number).contains(&writes.in_doubt) {
                let number = std::mem::take(&mut writes.in_doubt);
                if let Some(index) = index {
                    writes.number = writes.number.max(number);
                    writes.index = writes.index.max(index);
                }
            }
        }
    }

    fn record(&self, table: &str, numbered: impl FnOnce(u64) -> Writes) {
        let mut tables = self.tables.write();
        let number = self.count.fetch_add(1, Ordering::AcqRel) + 1;
        let new = numbered(number);
        let find = |table| tables.iter().position(|(name, _)| name == table);
        let table = match tables.len() < TABLES || find(table).is_some() {
            true => table,
            false => "",
        };
        match find(table).and_then(|place| tables.get_mut(place)) {
            Some((_, writes)) => *writes = writes.and(new),
            None => tables.push((table.to_owned(), new)),
        }
    }

    /// Records an index for those writes of a table that are all known to precede it.
    pub(super) fn place(&self, index: u64, precede: impl Fn(&Writes) -> bool) {
        for (_, writes) in self.tables.write().iter_mut() {
            if writes.unplaced != Unplaced::None && precede(writes) {
                (writes.index, writes.unplaced) = (writes.index.max(index), Unplaced::None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_waits_for_the_tables_that_it_names() {
        let (own, mut one, mut other) = (OwnWrites::default(), 0, 0);
        let seen = |sql| {
            let writes = own.seen_by(Some(sql));
            (writes.number, writes.index, writes.unplaced)
        };
        own.add("a", Some(9), &mut one);
        own.add("a", Some(7), &mut other);
        own.add("b", None, &mut one);
        assert_eq!(seen("SELECT * FROM c"), (0, 0, Unplaced::None));
        assert_eq!(seen("SELECT * FROM A"), (2, 9, Unplaced::None));
        assert_eq!(seen("SELECT * FROM a JOIN b"), (3, 9, Unplaced::Of(one)));
        own.add("b", None, &mut other);
        own.place(11, |writes| writes.unplaced == Unplaced::Of(one));
        assert_eq!(seen("SELECT * FROM b"), (4, 0, Unplaced::Several));
        own.place(12, |writes| writes.number <= 4);
        assert_eq!(seen("SELECT * FROM b"), (4, 12, Unplaced::None));
        (0..2 * TABLES).for_each(|table| own.add(&format!("t{table}"), Some(13), &mut one));
        assert_eq!(own.tables.read().len(), TABLES + 1);
        assert_eq!(seen("SELECT * FROM t100").1, 13);
    }
}
