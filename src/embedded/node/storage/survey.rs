//! The examination of a log: which files are damaged, and which entries can be applied nevertheless.
//!
//! What a crash or a loss of power leaves is no damage. That is a last write that is torn: it lies in an open segment
//! of full size, and nothing whole follows it, unless that is [provably](super::torn) of the same write. Any other fault
//! may hide an acknowledged change. So does a log that ends before the entry in the node's [record](super::progress).

use std::fmt;
use std::path::Path;

use crate::embedded::node::directory::files::{unreadable, unrecognised};
use crate::embedded::node::directory::identity::check_format;
use crate::embedded::node::storage::format::{self, FORMAT, Metadata, Run, whole_end};
use crate::embedded::node::storage::listing::{
    self, Closed, END, Listing, METADATA, Snapshot, read,
};
use crate::embedded::node::storage::progress::{PROGRESS, Record};
use crate::embedded::node::storage::seal::Seal;
use crate::embedded::node::storage::terms::are_foreign;
use crate::embedded::node::storage::torn;
use crate::error::Result;
use crate::node_store::{NodeInfo, NodeRole};

/// The size that an open segment has before anything is written to it, in bytes.
const OPEN_SIZE: usize = 8 << 20;
/// The number of bytes that libdqlite reads to find that no batch follows. It aborts if a segment has fewer.
const PREAMBLE: usize = 16;

/// A corrupt or missing file in a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Damage {
    /// The name of the file.
    pub file: String,
    /// What is wrong with the file, worded to follow its name, for example `is missing or empty`.
    pub fault: String,
}

impl Damage {
    pub(crate) fn new(file: impl Into<String>, fault: impl Into<String>) -> Damage {
        Damage {
            file: file.into(),
            fault: fault.into(),
        }
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.file, self.fault)
    }
}

/// Whole batches whose place in the log is known.
#[derive(Debug, Clone)]
pub(crate) struct Piece {
    pub(crate) file: String,
    pub(crate) entries: Closed,
    pub(crate) run: Run,
}

/// The end of an open segment, which libdqlite must not see.
#[derive(Debug)]
pub(crate) struct Tail {
    pub(crate) file: String,
    pub(crate) start: usize,
    /// What has arrived of a torn write. It is empty if the tail has only zeros.
    pub(crate) torn: Vec<u8>,
    /// The last term and the number of its entries, if they can be read.
    pub(crate) batch: Option<(u64, u64)>,
    /// Whether the write is known not to have been completed, so that it was not acknowledged.
    pub(crate) is_unfinished: bool,
}

/// The state of a log.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    pub(crate) listing: Listing,
    pub(crate) damage: Vec<Damage>,
    pub(crate) tails: Vec<Tail>,
    /// The newest snapshot that is whole.
    pub(crate) snapshot: Option<Snapshot>,
    /// The entries that continue the snapshot without a gap.
    pub(crate) chain: Vec<Piece>,
    /// Whether all segments end before the snapshot, so that the next open one would not follow them.
    pub(crate) has_outdated_segments: bool,
    /// Whether the chain lacks only the first entry of the log, which has nothing but the first members.
    pub(crate) lacks_first: bool,
    /// The members at the end of the chain.
    pub(crate) members: Vec<NodeInfo>,
    /// The newest members that can be read, also behind damage.
    pub(crate) newest_members: Vec<NodeInfo>,
    /// The greatest index that the log is known to have had.
    pub(crate) known_end: u64,
    /// The term that libdqlite would read.
    pub(crate) metadata: Metadata,
    /// Whether that term is wrong, and the vote with it.
    pub(crate) has_lost_term: bool,
    /// The greatest term that the node is known to have had.
    pub(crate) known_term: u64,
    /// Whether the log is that of another node, whose members were set by force, and has come without a term.
    pub(crate) is_replaced: bool,
    /// The record of the node, if it has a log of its own.
    pub(crate) record: Option<Record>,
}

impl Survey {
    /// Reads the whole log, one file at a time. Changes nothing.
    pub(crate) fn of(directory: &Path) -> Result<Survey> {
        Survey::trusting(directory, &Seal::default())
    }

    /// Likewise, but leaves out the snapshot and the segments before it, as far as they are sealed.
    pub(crate) fn trusting(directory: &Path, seal: &Seal) -> Result<Survey> {
        check_format(directory)?;
        // In this order, the log of a node that runs is not behind its record.
        let record = Record::read(directory);
        let listing = Listing::of(directory)?;
        let mut survey = Survey {
            record: record.filter(|_| !listing.is_empty()),
            listing,
            ..Survey::default()
        };
        let terms = [read(directory, METADATA[0])?, read(directory, METADATA[1])?];
        let decoded = terms.iter().filter_map(|file| Metadata::decode(file));
        survey.metadata = decoded.max().unwrap_or_default();
        let incomplete = survey.read_snapshots(directory, seal)?;
        survey.newest_members = survey.members.clone();
        let mut pieces = survey.read_closed(directory, seal)?;
        let closed_end = survey.closed_end();
        let open = survey.read_open(directory, closed_end)?;
        survey.is_replaced = survey.metadata.term < survey.known_term
            && open.is_empty()
            && pieces.last().is_some_and(Piece::only_sets_members);
        if survey.is_replaced {
            let record = survey.record.take();
            survey.known_term = (survey.known_term).max(record.map_or(0, |one| one.progress.term));
        }
        // Where there are other voters, a leader may have taken entries back.
        let recorded = match voters(&survey.newest_members).count() {
            0 | 1 if !survey.is_replaced => listing::recorded_end(directory),
            _ => 0,
        };
        survey.has_outdated_segments = open.is_empty() && closed_end < survey.snapshot_index();
        let stored = survey.check_stored();
        // Entries that no other fault explains are missing before the open segments, or behind them.
        let is_short = stored > survey.known_end && survey.damage.is_empty();
        let has_all_closed = recorded <= closed_end.max(survey.snapshot_index())
            && (!is_short || survey.has_closed_none(closed_end));
        if has_all_closed {
            pieces.extend(open);
        }
        survey.link(pieces);
        survey.known_end = survey.known_end.max(recorded).max(stored);
        let (_, end) = survey.last_entry();
        if survey.damage.is_empty() && (end < survey.known_end || survey.lacks_first) {
            let witness = if stored > recorded { PROGRESS } else { END };
            survey.report_gap(incomplete, has_all_closed, witness);
        }
        survey.check_metadata(&terms);
        // Such a file keeps a node from starting even if nothing depends on it.
        for name in unrecognised(directory)? {
            if survey.damage.iter().all(|damage| damage.file != name) {
                survey.has_lost_term |= METADATA.contains(&&*name);
                survey
                    .damage
                    .push(Damage::new(name, "does not have the header of a log file"));
            }
        }
        Ok(survey)
    }

    /// Returns the term and the index of the last entry that can be applied.
    pub(crate) fn last_entry(&self) -> (u64, u64) {
        match (self.chain.last(), self.snapshot) {
            (Some(piece), _) => (piece.run.term, piece.entries.last),
            (None, Some(snapshot)) => (snapshot.term, snapshot.index),
            (None, None) => (0, 0),
        }
    }

    /// Reports whether the files that are whole have every entry, and the term: only snapshots are damaged, or segments that one has.
    pub(crate) fn loses_nothing(&self) -> bool {
        let snapshots = self.listing.snapshots.iter().flat_map(|one| one.names());
        let segments = (self.listing.closed.iter()).filter(|one| self.is_spare(one));
        let spare = Vec::from_iter(snapshots.chain(segments.map(|one| one.name())));
        self.damage
            .iter()
            .all(|damage| spare.contains(&damage.file))
            && self.last_entry().1 >= self.known_end.max(1)
            && !self.lacks_first
            && !self.has_lost_term
            && self.tails.iter().all(|tail| tail.torn.is_empty())
    }

    /// Reports whether the directory is a copy of the one in which the node last ran.
    pub(crate) fn is_copy(&self) -> bool {
        self.record.is_some_and(|record| record.is_copy)
    }

    /// Reports whether node `id` had other voters when it last ran, as far as that is known.
    pub(crate) fn had_other_voters(&self, id: u64) -> bool {
        let is_recorded = |record: Record| record.progress.other_voters > 0;
        // The record may be older than the log, unless that is damaged.
        voters(&self.newest_members).any(|voter| voter != id)
            || self.last_entry().1 < self.known_end && self.record.is_some_and(is_recorded)
    }

    /// Returns the last entry that the node has recorded. A last write that it has recorded is not torn, but damaged.
    fn check_stored(&mut self) -> u64 {
        let stored = self.record.map_or(0, |record| record.progress.stored);
        let Some(tail) = self.tails.iter().find(|tail| !tail.torn.is_empty()) else {
            return stored;
        };
        let entries = tail.batch.map_or(1, |(_, entries)| entries);
        if !(1..=entries).contains(&stored.saturating_sub(self.known_end)) {
            return stored;
        }
        let fault = format!("has a wrong checksum at byte {}", tail.start);
        self.damage.push(Damage::new(&tail.file, fault));
        stored
    }

    /// Reports whether the open segments are known to follow the entry `closed_end`.
    fn has_closed_none(&self, closed_end: u64) -> bool {
        let began_there = |record: Record| record.progress.stored_at_start <= closed_end;
        self.listing
            .open
            .first()
            .is_some_and(|name| name == "open-1")
            && self.record.is_some_and(began_there)
    }

    fn snapshot_index(&self) -> u64 {
        self.snapshot.map_or(0, |snapshot| snapshot.index)
    }

    /// Returns the index of the entry before the first open segment.
    fn closed_end(&self) -> u64 {
        let last = self.listing.closed.last();
        last.map_or(self.known_end, |closed| closed.last)
    }

    /// Reports whether the snapshot has all entries of a segment, and that is not the last closed one, which the open ones follow.
    fn is_spare(&self, closed: &Closed) -> bool {
        closed.last <= self.snapshot_index() && closed.last < self.closed_end()
    }

    /// Finds the newest whole snapshot. Returns the files that newer ones lack: libdqlite passes over these snapshots,
    /// which matters only if the log does not reach back to an older one.
    fn read_snapshots(&mut self, directory: &Path, seal: &Seal) -> Result<Vec<Damage>> {
        let mut incomplete = Vec::new();
        for snapshot in self.listing.snapshots.iter().rev() {
            let [data_name, meta_name] = snapshot.names();
            let Some(data) = listing::open(directory, &data_name)? else {
                incomplete.push(Damage::new(data_name, "is missing or empty"));
                continue;
            };
            let failed = |error| unreadable(&directory.join(&data_name), error);
            if !directory.join(&meta_name).exists() {
                incomplete.push(Damage::new(meta_name, "is missing"));
                continue;
            }
            self.known_end = self.known_end.max(snapshot.index);
            let fault = "is cut short or has a wrong checksum";
            match format::snapshot_members(&read(directory, &meta_name)?) {
                None => self.damage.push(Damage::new(meta_name, fault)),
                Some(_)
                    if !seal.has(directory, &data_name)
                        && !format::is_whole_snapshot(data).map_err(failed)? =>
                {
                    self.damage.push(Damage::new(data_name, fault));
                }
                Some(members) => {
                    (self.snapshot, self.members) = (Some(*snapshot), members);
                    self.known_term = snapshot.term;
                    break;
                }
            }
        }
        Ok(incomplete)
    }

    fn read_closed(&mut self, directory: &Path, seal: &Seal) -> Result<Vec<Piece>> {
        let mut pieces = Vec::new();
        for closed in self.listing.closed.clone() {
            let file = closed.name();
            // libdqlite drops the last closed segment if it is damaged, and fails for any other.
            let is_covered = closed.last < self.snapshot_index().min(self.closed_end());
            if is_covered && seal.has(directory, &file)
                || self.is_spare(&closed) && seal.is_too_large(directory, &file)
            {
                continue;
            }
            let segment = read(directory, &file)?;
            let runs = format::runs(&segment);
            self.note(&runs);
            self.known_end = self.known_end.max(closed.last);
            let count = (closed.last + 1).saturating_sub(closed.first);
            let whole_end = whole_end(&segment, &runs);
            if whole_end != segment.len() || runs.first().is_none_or(|run| run.entries != count) {
                let fault =
                    format!("is cut short or has a wrong checksum, from byte {whole_end} on");
                self.damage.push(Damage::new(&file, fault));
            }
            // The name tells the place of the batches at both ends of the file.
            for run in runs.into_iter().filter(|run| run.entries <= count) {
                let first = match run.bytes.start == FORMAT.len() {
                    true => closed.first,
                    false if run.bytes.end == segment.len() => closed.last + 1 - run.entries,
                    false => continue,
                };
                pieces.push(Piece::new(&file, first, run));
            }
        }
        Ok(pieces)
    }

    /// Reads the open segments, which follow the entry `end`.
    fn read_open(&mut self, directory: &Path, mut end: u64) -> Result<Vec<Piece>> {
        let mut pieces = Vec::new();
        // Faults that are damage only if an entry follows them.
        let mut suspects = Vec::new();
        let mut has_gap = false;
        let names = self.listing.open.clone();
        for (position, file) in names.iter().enumerate() {
            let segment = read(directory, file)?;
            let mut runs = format::runs(&segment);
            let (whole_end, used) = (whole_end(&segment, &runs), format::used(&segment));
            let is_short = segment.len() < OPEN_SIZE;
            let before = runs.first().filter(|run| run.bytes.end == whole_end);
            let is_unfinished = used > whole_end
                && !is_short
                && self.has_recorded_at_most(end + before.map_or(0, |run| run.entries))
                && torn::is_unfinished(&segment, whole_end);
            if is_unfinished {
                runs.retain(|run| run.bytes.end <= whole_end);
            }
            self.note(&runs);
            let damage = |fault: &str| Damage::new(file, format!("{fault} at byte {whole_end}"));
            if !runs.is_empty() {
                has_gap |= !suspects.is_empty();
                self.damage.append(&mut suspects);
            }
            let first = runs.first().filter(|run| run.bytes.start == FORMAT.len());
            if let Some(run) = first.filter(|_| !has_gap) {
                pieces.push(Piece::new(file, end + 1, run.clone()));
            }
            end += runs.iter().map(|run| run.entries).sum::<u64>();
            // Each open segment has its full size before the next one is made.
            let is_full = |name: &String| {
                let file = directory.join(name).metadata();
                file.is_ok_and(|file| file.len() >= OPEN_SIZE as u64)
            };
            let is_emptied = position == 0 && runs.is_empty() && names.iter().any(is_full);
            if runs.iter().any(|run| run.bytes.end > whole_end) {
                self.damage.push(damage("has a wrong checksum"));
            } else if is_short && (used > whole_end || is_emptied) {
                self.damage.push(damage("is cut short"));
            } else {
                if used > whole_end || is_short && runs.is_empty() {
                    suspects.push(damage("is cut short or has a wrong checksum"));
                }
                let rest = segment.len() - whole_end;
                if used > whole_end || rest < PREAMBLE && (rest > 0 || runs.is_empty()) {
                    self.tails.push(Tail {
                        file: file.clone(),
                        start: whole_end,
                        torn: segment.get(whole_end..used).unwrap_or_default().to_vec(),
                        batch: format::last_batch(&segment, whole_end.max(FORMAT.len())),
                        is_unfinished,
                    });
                }
                continue;
            }
            has_gap = true;
            end += 1;
        }
        self.known_end = self.known_end.max(end);
        Ok(pieces)
    }

    /// Reports whether the node has a record of its own, and that has no entry behind `index`.
    fn has_recorded_at_most(&self, index: u64) -> bool {
        (self.record).is_some_and(|record| !record.is_copy && record.progress.stored <= index)
    }

    /// Notes the terms and the members that `runs` have.
    fn note(&mut self, runs: &[Run]) {
        self.known_term = runs
            .iter()
            .fold(self.known_term, |term, run| term.max(run.term));
        if let Some(members) = runs.iter().rev().find_map(|run| run.members.clone()) {
            self.newest_members = members;
        }
    }

    /// Makes the chain of the pieces that continue the snapshot.
    fn link(&mut self, pieces: Vec<Piece>) {
        let mut next = self.snapshot_index() + 1;
        self.lacks_first =
            next == 1 && pieces.first().is_some_and(|piece| piece.entries.first == 2);
        next += u64::from(self.lacks_first);
        for piece in pieces {
            let Closed { first, last } = piece.entries;
            let follows = match self.chain.last() {
                Some(before) => first == next && before.file != piece.file,
                None => (first..=last).contains(&next),
            };
            if follows {
                next = last + 1;
                if let Some(members) = &piece.run.members {
                    self.members = members.clone();
                }
                self.chain.push(piece);
            }
        }
    }

    /// Reports the entries that are missing between files that are whole.
    fn report_gap(&mut self, incomplete: Vec<Damage>, has_all_closed: bool, witness: &str) {
        let first = match self.lacks_first {
            true => 1,
            false => self.last_entry().1 + 1,
        };
        self.damage.extend(incomplete);
        let mut later = self.listing.closed.iter();
        self.damage
            .push(match later.find(|closed| closed.last >= first) {
                Some(next) if has_all_closed || next.first > first => Damage::new(
                    next.name(),
                    format!("does not continue the log: the file with entry {first} is missing"),
                ),
                _ => {
                    let last = self.known_end;
                    let fault = format!(
                        "is missing: the log has reached entry {last}, according to {witness}"
                    );
                    Damage::new(Closed { first, last }.name(), fault)
                }
            });
    }

    fn check_metadata(&mut self, files: &[Vec<u8>; 2]) {
        let decoded = [&files[0], &files[1]].map(|file| Metadata::decode(file));
        let versions = decoded.map(|one| one.map(|one| one.version));
        let (term, recorded) = (self.metadata.term, self.record.map(|one| one.progress));
        let is_below = term < self.last_entry().0.max(recorded.map_or(0, |one| one.term));
        // The files have no checksum, and the others would take the node for one of another cluster.
        let is_far = self.newest_members.len() > 1
            && are_foreign(term, self.known_term)
            && recorded.is_some_and(|one| one.stored > 0 && are_foreign(term, one.term));
        // libdqlite writes the files in turns, so the one that is gone may have had a vote.
        let lacks_one = voters(&self.newest_members).count() > 1
            && self.metadata.version > 1
            && versions.contains(&None);
        let is_wrong = !self.is_replaced && (is_below || is_far || lacks_one)
            || versions[0].is_some() && versions[0] == versions[1];
        self.known_term = (self.known_term)
            .max(recorded.map_or(0, |one| one.term))
            .max(if is_far { 0 } else { term });
        for (index, name) in METADATA.into_iter().enumerate() {
            // A crash may leave a short file, and libdqlite then takes the other one.
            let fault = match decoded[index] {
                None if files[index].len() >= Metadata::SIZE => {
                    "is not a valid record of the Raft term"
                }
                None if is_wrong => "is missing or cut short",
                Some(_) if is_wrong && (is_below || !lacks_one) => {
                    "does not have the term of the log"
                }
                _ => continue,
            };
            self.damage.push(Damage::new(name, fault));
            self.has_lost_term = true;
        }
    }
}

impl Piece {
    /// Reports whether it is a segment of the kind that setting the members by force appends.
    pub(crate) fn only_sets_members(&self) -> bool {
        self.run.entries == 1 && self.run.members.is_some() && self.file == self.entries.name()
    }

    fn new(file: &str, first: u64, run: Run) -> Piece {
        let last = first + run.entries - 1;
        Piece {
            file: file.to_owned(),
            entries: Closed { first, last },
            run,
        }
    }
}

/// Returns the ids of the voters.
pub(crate) fn voters(members: &[NodeInfo]) -> impl Iterator<Item = u64> {
    let voters = members.iter().filter(|node| node.role == NodeRole::Voter);
    voters.map(|node| node.id)
}
