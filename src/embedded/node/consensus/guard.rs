//! The rules that keep a node's lost entries, or another cluster, from costing an acknowledged write.
//!
//! Raft assumes that a disk loses nothing, and that all who call belong to one cluster. So each message is judged first:
//!
//! 1. One of another [history](crate::embedded::node::storage::terms) is dropped.
//! 2. A node that is [behind](crate::embedded::node::consensus::behind) takes part in the election of a candidate, itself too, only if that one's log
//!    reaches as far as its own may have; or if it has heard all voters, and none has a newer log. The second way lets a
//!    cluster start whose nodes were all damaged: it loses only what no voter has.
//! 3. It has caught up once it has stored the whole log of a leader. It judges that itself, because the leader remembers
//!    the entries that it has lost as stored. Until then its answers say that it abstains.
//! 4. A leader that lacks an entry which this node knows to be committed is not followed, so the entry stays on this disk.

mod abstention;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) use crate::embedded::node::consensus::guard::abstention::Abstention;

use crate::dqlite::wire::extensions::{HAS_NO_LOG, NO_ENTRY};
use crate::embedded::node::consensus::behind::BEHIND;
use crate::embedded::node::consensus::history::Gate;
use crate::embedded::node::engine::messages::{
    ENTRIES, ENTRIES_RESULT, Filter, Message, SNAPSHOT, State, VOTE_RESULT,
};
use crate::embedded::node::storage::progress::{Progress, Recorder};
use crate::embedded::node::storage::repair;
use crate::embedded::node::storage::terms::{History, are_foreign};
use crate::embedded::thread::start_thread;
use crate::lock::Mutex;
use crate::logging::Logger;

/// How long elections may fail before the operator is told.
const PATIENCE: Duration = Duration::from_secs(5);
/// The least time between two warnings of one kind.
const REPEAT: Duration = Duration::from_secs(60);

pub(crate) struct Guard {
    directory: PathBuf,
    gate: Arc<Gate>,
    logger: Logger,
    /// Only the node's thread locks this.
    memory: Mutex<Memory>,
}

struct Memory {
    recorder: Recorder,
    abstention: Option<Abstention>,
    /// The last index of the entries that raft is handling at this moment.
    handled: Option<u64>,
    /// The last snapshot that was received, until entries have followed it, and the heartbeats that were refused since.
    snapshot: Option<(u64, u32)>,
    /// The term of a leader that lacks committed entries.
    refused_term: u64,
    /// When an election first failed because of lost entries, since the last leader.
    failing_since: Option<Instant>,
    /// When each kind of warning was last given.
    warned: [Option<Instant>; 3],
}

#[derive(Clone, Copy)]
enum Warning {
    Foreign,
    NoLeader,
    Lacks,
}

/// Reports whether a leader's message shows that its log has not the entries that `progress` knows to be committed.
fn lacks_committed(progress: Progress, message: &Message) -> bool {
    let (committed, term) = (progress.committed, progress.committed_in);
    let has_later_term = |index: u64, its_term: u64| index <= committed && its_term > term;
    message.term > term
        && match message.kind {
            ENTRIES => {
                !message.is_part() && message.index.saturating_add(message.entries) < committed
                    || has_later_term(message.index, message.log_term)
                    || has_later_term(message.index.saturating_add(1), message.first_term)
            }
            SNAPSHOT => has_later_term(message.index, message.log_term),
            _ => false,
        }
}

impl Guard {
    pub(crate) fn new(
        directory: &Path,
        gate: Arc<Gate>,
        logger: Logger,
        recorder: Recorder,
        abstention: Option<Abstention>,
    ) -> Guard {
        Guard {
            directory: directory.to_owned(),
            gate,
            logger,
            memory: Mutex::new(Memory {
                recorder,
                abstention,
                handled: None,
                snapshot: None,
                refused_term: 0,
                failing_since: None,
                warned: [None; 3],
            }),
        }
    }

    /// Returns what the next start would find on disk: the progress, and whether the node is behind.
    #[cfg(all(test, target_os = "linux"))]
    pub(super) fn records(&self) -> (Progress, bool) {
        let memory = self.memory.lock();
        (memory.recorder.last(), memory.abstention.is_some())
    }

    /// Logs a warning on another thread, because the function of the program may wait for the node.
    fn warn(&self, memory: &mut Memory, kind: Warning, text: impl FnOnce(&Path) -> String) {
        let last = &mut memory.warned[kind as usize];
        if last.is_some_and(|last| last.elapsed() < REPEAT) {
            return;
        }
        let (logger, text) = (self.logger.clone(), text(&self.directory));
        let tell = move || logger.warn_anyway(&text);
        // Without a thread, the next message tries again.
        let told = start_thread("quorate-warn", "for a warning", tell);
        *last = told.is_ok().then(Instant::now);
    }

    fn refuse_foreign(&self, memory: &mut Memory, state: &State, message: &Message) {
        let address = message.address();
        if let Err(error) = self.gate.turn_away(&address) {
            log::error!(target: "quorate", "{error}");
        }
        let name = |term| History::of(term).map_or(format!("term {term}"), |one| one.to_string());
        self.warn(memory, Warning::Foreign, |directory| {
            format!(
                "the node in {} ignores the node at {address}, which belongs to another cluster: this node's history is \
                 {}, and that node's is {}. Stop the nodes of the cluster that is not wanted, and start them in empty \
                 directories, with --join; `quorate recover DIR` shows what a directory has",
                directory.display(),
                name(state.term),
                name(message.term),
            )
        });
    }

    fn refuse_leader(&self, memory: &mut Memory, message: &Message) {
        memory.refused_term = message.term;
        let committed = memory.recorder.last().committed;
        self.warn(memory, Warning::Lacks, |directory| {
            format!(
                "the node in {0} does not follow the leader at {1}, which lacks entries that were acknowledged, up to \
                 entry {committed}: its log was salvaged, or is an old copy. To keep these writes, stop all nodes and \
                 run `quorate recover {0}`; to discard them, start this node in an empty directory, with --join",
                directory.display(),
                message.address(),
            )
        });
    }

    /// Tells the operator if elections have failed for long because of lost entries. `cause` has the rest of the sentence.
    fn note_failed_election(&self, memory: &mut Memory, cause: impl FnOnce() -> String) {
        let since = memory.failing_since.get_or_insert_with(Instant::now);
        if since.elapsed() >= PATIENCE {
            self.warn(memory, Warning::NoLeader, |directory| {
                format!(
                    "the node in {} has no leader: {}. Start all other voters; if they are already running or are \
                     permanently lost, see `quorate recover --help`",
                    directory.display(),
                    cause()
                )
            });
        }
    }
}

impl Memory {
    fn record(&mut self, state: &State) {
        let last = self.recorder.last();
        let committed = state.committed.min(state.stored);
        let (committed, committed_in) = match committed > last.committed {
            true => (committed, state.term),
            false => (last.committed, last.committed_in),
        };
        self.recorder.record(Progress {
            term: state.term,
            stored: state.stored,
            committed,
            committed_in,
            other_voters: state.other_voters().count() as u64,
            ..last
        });
    }

    fn amend_result(&mut self, result: &mut Message) {
        if result.rejected == 0 {
            // Raft names the end of its own log, though entries behind those of the leader may be of an earlier one.
            if let Some(handled) = self.handled {
                result.index = result.index.min(handled);
                self.snapshot = None;
            }
        } else if let Some((snapshot, refused)) = &mut self.snapshot
            && result.index == *snapshot
            && (*snapshot + 1..NO_ENTRY).contains(&result.rejected)
        {
            // A leader that remembers later entries as stored takes no notice that its snapshot has arrived, and sends
            // only heartbeats for 30 s. A refusal of the snapshot makes it go on.
            *refused += 1;
            if *refused == 3 {
                result.rejected = *snapshot;
                self.snapshot = None;
            }
        }
    }
}

impl Filter for Guard {
    fn admit(&self, state: &State, message: &Message) -> bool {
        let memory = &mut *self.memory.lock();
        // A node without a log belongs to the newest cluster that has called it.
        let is_free = state.is_empty() && message.term > state.term;
        if are_foreign(message.term, state.term) && !is_free && message.term != HAS_NO_LOG {
            self.refuse_foreign(memory, state, message);
            return false;
        }
        let is_of_leader = matches!(message.kind, ENTRIES | SNAPSHOT);
        if is_of_leader && message.term >= state.term {
            let is_refused = message.term == memory.refused_term;
            if is_refused || lacks_committed(memory.recorder.last(), message) {
                self.refuse_leader(memory, message);
                return false;
            }
        }
        if is_of_leader {
            memory.failing_since = None;
        } else if message.kind == VOTE_RESULT && message.term == HAS_NO_LOG {
            let cause = || format!("the voter at {} has lost its log", message.address());
            self.note_failed_election(memory, cause);
        }
        if let Some(abstention) = &mut memory.abstention
            && !abstention.admit(state, message)
        {
            let unheard = abstention.unheard(state).join(", ");
            // Otherwise another candidate is the best one.
            if !unheard.is_empty() {
                self.note_failed_election(memory, || {
                    format!("it does not vote, because it may have lost acknowledged writes that only {unheard} still has")
                });
            }
            return false;
        }
        match message.kind {
            ENTRIES => memory.handled = Some(message.index.saturating_add(message.entries)),
            SNAPSHOT if message.index < NO_ENTRY => memory.snapshot = Some((message.index, 0)),
            _ => {}
        }
        true
    }

    fn amend(&self, state: &State, message: &mut Message) {
        let memory = &mut *self.memory.lock();
        if message.kind == ENTRIES_RESULT {
            memory.record(state);
            memory.amend_result(message);
        }
        if message.kind == ENTRIES {
            memory.failing_since = None;
        }
        let has_caught_up = |abstention: &mut Abstention| abstention.amend(state, message);
        if memory.abstention.take_if(has_caught_up).is_some()
            && let Err(error) = repair::remove(&self.directory, BEHIND)
        {
            // The node only waits again after its next start.
            log::debug!(target: "quorate", "{error}");
        }
        if message.kind == ENTRIES_RESULT && memory.abstention.is_some() {
            message.note_abstention();
        }
    }

    fn note_handled(&self, state: &State) {
        let memory = &mut *self.memory.lock();
        memory.handled = None;
        memory.record(state);
    }

    fn note_applying(&self, state: &State) {
        self.memory.lock().record(state);
    }
}

#[cfg(test)]
mod tests;
