//! Compares the copies of two nodes page by page, while others write.
//!
//! An entry of the log replaces whole pages, so a page that is written during the comparison says nothing, and is counted
//! apart. With this project's libdqlite, these pages are known exactly. With another one, a page differs only if the node keeps
//! a version of it that none of several dumps of the leader has.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::time::Duration;

use crc::{CRC_64_XZ, Crc, Table};

use crate::dqlite::copies::engine;
use crate::dqlite::copies::link::Link;
use crate::dqlite::copies::pages::page_count_in;
use crate::dqlite::wire::extensions::DIGEST_WRITTEN;
use crate::error::{Error, ErrorKind, Result};
use crate::system;

/// The pause between two looks at a node's log, and between two dumps.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(200));
/// How many times `settle` a node that advances is waited for.
const EXTENSIONS: u32 = 10;
/// The least number of dumps in which a page must differ. One that changes back and forth may do so in a few.
const ROUNDS: u32 = 6;
/// The number of digests that are in memory at once.
const STEP: u32 = 8192;

static CHECKSUM: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_XZ);

/// The result of a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// The copies are equal.
    Equal {
        /// The number of pages that were being written, and so were not compared.
        written: u64,
    },
    /// The node does not get the leader's version of some pages.
    Differs {
        /// The number of those pages.
        pages: u64,
    },
    /// The node has not reached the leader's state in time.
    Late,
}

/// How far a node is behind the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lag {
    /// The number of entries that the leader had applied and the node had not stored, at the first look.
    pub entries: u64,
    /// Whether the node has then stopped short of them.
    pub is_stuck: bool,
    /// The terms of the leader and of the node.
    pub terms: (u64, u64),
}

/// What became of the wait for an entry.
#[derive(PartialEq)]
enum Arrival {
    Applied,
    Late,
    Stuck,
}

/// Waits until the node has applied the entry `index`.
fn wait_for(node: &mut Link, index: u64, settle: Duration) -> Result<Arrival> {
    let start = system::now();
    let (mut stored, mut since) = (None, start);
    while let Some(state) = engine::state(node)? {
        if state.applied >= index {
            return Ok(Arrival::Applied);
        }
        // A node that has the entry learns with the leader's next heartbeat that it may apply it.
        if stored.replace(state.stored) != Some(state.stored) || state.stored >= index {
            since = system::now();
        }
        if system::elapsed(since) > settle {
            return Ok(Arrival::Stuck);
        }
        if system::elapsed(start) > settle.saturating_mul(EXTENSIONS) {
            break;
        }
        system::sleep(PAUSES.0);
    }
    Ok(Arrival::Late)
}

pub(super) fn lag(leader: &mut Link, node: &mut Link, settle: Duration) -> Result<Option<Lag>> {
    let (Some(ahead), Some(own)) = (engine::state(leader)?, engine::state(node)?) else {
        return Ok(None);
    };
    let entries = ahead.applied.saturating_sub(own.stored);
    let is_stuck = entries > 0 && wait_for(node, ahead.applied, settle)? == Arrival::Stuck;
    Ok(Some(Lag {
        entries,
        is_stuck,
        terms: (ahead.term, own.term),
    }))
}

pub(super) fn is_stalled(node: &mut Link, settle: Duration) -> Result<bool> {
    let (start, mut first) = (system::now(), None);
    while let Some(state) = engine::state(node)?
        && state.applied < state.stored
        && *first.get_or_insert(state.applied) == state.applied
    {
        if system::elapsed(start) > settle {
            return Ok(true);
        }
        system::sleep(PAUSES.0);
    }
    Ok(false)
}

pub(super) fn surplus(
    leader: &mut Link,
    node: &mut Link,
    settle: Duration,
) -> Result<Option<String>> {
    let (Some(_), Some(own)) = (engine::state(leader)?, engine::state(node)?) else {
        return Ok(None);
    };
    // A table needs a second page.
    let has_tables = |link: &mut Link, name: &str| engine::pin(link, name).map(|pin| pin.pages > 1);
    for name in own.names {
        if has_tables(leader, &name)? || !has_tables(node, &name)? {
            continue;
        }
        // It may just have been deleted, and even made again.
        let index = engine::state(leader)?.map_or(0, |state| state.applied);
        if wait_for(node, index, settle)? == Arrival::Applied
            && has_tables(node, &name)?
            && !has_tables(leader, &name)?
        {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Compares the database `name`, which has about `size` bytes.
pub(super) fn copies(
    leader: &mut Link,
    node: &mut Link,
    name: &str,
    size: u64,
    settle: Duration,
) -> Result<Comparison> {
    match leader.channel.has_own_engine() && node.channel.has_own_engine() {
        true => match by_pins(leader, node, name, settle)? {
            // With `storage=disk`, the end of a snapshot makes all pages look written.
            Comparison::Equal { written } if written > u64::from(STEP) => {
                by_pins(leader, node, name, settle)
            }
            comparison => Ok(comparison),
        },
        false => by_dumps(leader, node, name, size, settle),
    }
}

/// Pins the node's copy at a place in the log between two that the leader's copy is known at. Each page that the leader has
/// not written between those must be the same.
fn by_pins(leader: &mut Link, node: &mut Link, name: &str, settle: Duration) -> Result<Comparison> {
    let pin_before = |first: &mut Link, second: &mut Link| {
        let pin = engine::pin(first, name)?;
        let index = engine::state(first)?.map_or(0, |state| state.applied);
        Ok::<_, Error>((wait_for(second, index, settle)? == Arrival::Applied).then_some(pin))
    };
    let Some(pin) = pin_before(leader, node)? else {
        return Ok(Comparison::Late);
    };
    let Some(own) = pin_before(node, leader)? else {
        let message = "it has applied entries that the leader lacks: the leader has changed, or their logs differ";
        return Err(Error::new(ErrorKind::NotLeader, message));
    };
    // The first page has the number of pages, so more of them on the node need no look.
    let (mut written, mut pages) = (0, 0);
    for step in pin.steps() {
        let expected = engine::digests(leader, step.clone())?;
        let found = engine::digests(node, step.start..step.end.min(own.pages))?;
        for (index, expected) in expected.into_iter().enumerate() {
            match found.get(index) {
                found if expected == DIGEST_WRITTEN || found == Some(&DIGEST_WRITTEN) => {
                    written += 1
                }
                found => pages += u64::from(found != Some(&expected)),
            }
        }
    }
    Ok(match pages {
        0 => Comparison::Equal { written },
        _ => Comparison::Differs { pages },
    })
}

/// Suspects each page in which two dumps differ, until the leader shows the node's version or the node gets another one.
fn by_dumps(
    leader: &mut Link,
    node: &mut Link,
    name: &str,
    size: u64,
    settle: Duration,
) -> Result<Comparison> {
    let mut latest = Digests::of(leader, name, size)?;
    let mut suspects = Digests::of(node, name, size)?;
    suspects.pages = suspects.pages.max(latest.pages);
    let (mut left, _) = suspects.clear(&latest, |own, other| own == other)?;
    let start = system::now();
    let (mut since, mut rounds, mut written) = (start, 1, 0);
    while left > 0 {
        if rounds >= ROUNDS && system::elapsed(since) > settle {
            return Ok(Comparison::Differs { pages: left });
        }
        system::sleep(PAUSES.1);
        let before = left;
        // Either the node lags, or it was read later and is ahead.
        let own = Digests::of(node, name, size)?;
        let changed;
        (left, changed) = suspects.clear(&own, |first, now| first != now)?;
        if left > 0 {
            latest = Digests::of(leader, name, size)?;
            (left, _) = suspects.clear(&latest, |own, other| own == other)?;
        }
        written += changed;
        rounds += 1;
        if (1..before).contains(&left) {
            // The node advances, and may still reach the other pages.
            since = system::now();
            if rounds >= ROUNDS && system::elapsed(start) > settle.saturating_mul(EXTENSIONS) {
                return Ok(Comparison::Late);
            }
        }
    }
    Ok(Comparison::Equal { written })
}

/// A word for each page of a copy, in a temporary file without a name.
struct Digests {
    file: File,
    pages: u32,
}

impl Digests {
    /// The word of a page that the copy lacks, and of one that is no longer suspected. Those of other pages are odd.
    const ABSENT: u64 = 0;
    const CLEARED: u64 = 2;

    fn of(link: &mut Link, name: &str, size: u64) -> Result<Digests> {
        let path = std::env::temp_dir().join(format!("quorate-check-{:016x}", fastrand::u64(..)));
        let mut options = File::options();
        options.read(true).write(true).create_new(true).mode(0o600);
        let file = options.open(&path).map_err(failed)?;
        fs::remove_file(path).map_err(failed)?;
        let (mut pages, mut highest) = (0, 0);
        engine::read_any(link, name, size, &mut |number, page| {
            if number == 1 {
                pages = page_count_in(page);
            }
            highest = number.max(highest);
            let digest = (CHECKSUM.checksum(page) | 1).to_le_bytes();
            file.write_all_at(&digest, u64::from(number - 1) * 8)
                .map_err(failed)
        })?;
        let pages = pages.min(highest);
        file.set_len(u64::from(pages) * 8).map_err(failed)?;
        Ok(Digests { file, pages })
    }

    /// Returns the words of `count` pages from the index `first`.
    fn read(&self, first: u32, count: u32) -> Result<Vec<[u8; 8]>> {
        let mut words = vec![Digests::ABSENT.to_le_bytes(); count as usize];
        let offset = u64::from(first) * 8;
        let stored = self
            .file
            .metadata()
            .map_err(failed)?
            .len()
            .saturating_sub(offset);
        let stored = stored.min(u64::from(count) * 8) as usize;
        let read = self
            .file
            .read_exact_at(&mut words.as_flattened_mut()[..stored], offset);
        read.map_err(failed).map(|()| words)
    }

    /// Clears the pages for which `is_fine` holds, with the word here and that in `other`. Returns the number of suspects
    /// that are left, and of those that were cleared.
    fn clear(&self, other: &Digests, is_fine: fn([u8; 8], [u8; 8]) -> bool) -> Result<(u64, u64)> {
        let (mut left, mut cleared) = (0, 0);
        for first in (0..self.pages).step_by(STEP as usize) {
            let count = STEP.min(self.pages - first);
            let mut words = self.read(first, count)?;
            for (word, other) in words.iter_mut().zip(other.read(first, count)?) {
                match u64::from_le_bytes(*word) {
                    Digests::CLEARED => {}
                    _ if !is_fine(*word, other) => left += 1,
                    _ => (*word, cleared) = (Digests::CLEARED.to_le_bytes(), cleared + 1),
                }
            }
            let written = self
                .file
                .write_all_at(words.as_flattened(), u64::from(first) * 8);
            written.map_err(failed)?;
        }
        Ok((left, cleared))
    }
}

fn failed(error: io::Error) -> Error {
    let directory = std::env::temp_dir();
    let message = format!(
        "cannot use a temporary file in {}: {error}",
        directory.display()
    );
    Error::new(ErrorKind::Store, message).with_source(error)
}
