//! What happens to a data directory before libdqlite sees it, at every start of a node.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::config::Storage;
use crate::embedded::node::consensus::behind::{BEHIND, Behind, UNKNOWN};
use crate::embedded::node::consensus::guard::{Abstention, Guard};
use crate::embedded::node::consensus::history::{self, Gate, Stoppable};
use crate::embedded::node::consensus::outdated::Peers;
use crate::embedded::node::directory::last_start::LastStart;
use crate::embedded::node::directory::{files, identity, salvage};
use crate::embedded::node::engine::failure::Failure;
use crate::embedded::node::lifecycle::running::Running;
use crate::embedded::node::storage::listing::{Closed, END, METADATA, record_end};
use crate::embedded::node::storage::progress::{PROGRESS, Progress, Record, Recorder};
use crate::embedded::node::storage::seal::Seal;
use crate::embedded::node::storage::survey::{Survey, voters};
use crate::embedded::node::storage::{mode, repair};
use crate::embedded::node::transport::address::{Address, Bindable};
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::logging::{LogLevel, Logger};
use crate::net::dial::DialFn;
use crate::node_store::NodeInfo;

/// A start in progress. If it is dropped before the node runs, a new directory is new again.
pub(crate) struct Startup {
    directory: PathBuf,
    survey: Survey,
    gate: Arc<Gate>,
    failure: Arc<Failure>,
    messages: Vec<(LogLevel, String)>,
    has_founded: bool,
}

impl Startup {
    /// Makes the log in a locked directory fit for the node `own`, or fails and changes nothing.
    ///
    /// `auto_recovery` is the option of that name. If it is not set, a damaged log is salvaged only where that loses
    /// nothing, or the cluster has the lost entries.
    pub(crate) fn begin(
        directory: &Path,
        own: &NodeInfo,
        auto_recovery: Option<bool>,
        peers: Option<&Peers>,
        storage: Storage,
    ) -> Result<Startup> {
        let last_start = LastStart::find(directory)?;
        history::check(directory)?;
        let seal = (storage == Storage::Disk).then_some(Seal::take(directory)?);
        let seal = seal.unwrap_or_default();
        let mut survey = Survey::trusting(directory, &seal)?;
        if !survey.damage.is_empty() {
            // A repair deletes files, and must have read those that it keeps.
            survey = Survey::trusting(directory, &seal.broken())?;
        }
        if survey.listing.is_empty() {
            repair::sync_parents(directory)?;
            if has_only_first_term(directory, &survey, own.id)? {
                // Without the term beside it, a part of the first segment would pass for a file of the user.
                let segment = Closed { first: 1, last: 1 }.name();
                repair::remove(directory, &format!("tmp-{segment}"))?;
                repair::remove(directory, METADATA[0])?;
                survey = Survey::of(directory)?;
            }
        }
        let mut warnings = Vec::new();
        if !survey.damage.is_empty() && auto_recovery != Some(false) && survey.loses_nothing() {
            repair::drop_damaged(directory, &survey)?;
            warnings.push(format!(
                    "{}; the node starts without that, since its other files have every entry. Check the disk",
                    salvage::describe(directory, &survey.damage)
                ));
            survey = Survey::trusting(directory, &seal.broken())?;
        }
        if survey.damage.is_empty() && storage == Storage::Disk {
            mode::make_room(directory, &survey.listing, survey.snapshot)?;
        }
        if !survey.damage.is_empty() {
            if !auto_recovery.unwrap_or_else(|| survey.had_other_voters(own.id)) {
                return Err(salvage::refusal(directory, &survey.damage));
            }
            let copy = salvage::apply(directory, &survey, &[])?;
            let mut left = Survey::of(directory)?;
            // It would lead by itself, with the data of a time before there were other voters.
            if survey.had_other_voters(own.id) && is_lone_voter(&left, own.id) {
                repair::remove_log(directory, &left.listing)?;
                left = Survey::of(directory)?;
            }
            warnings.push(format!(
                "{}; the node starts with the log up to entry {}, and the original files are in {}",
                salvage::describe(directory, &survey.damage),
                left.last_entry().1,
                copy.display()
            ));
            survey = left;
        }
        if survey.is_replaced {
            repair::forget_end(directory)?;
            repair::remove(directory, BEHIND)?;
            repair::set_term(directory, survey.known_term.saturating_add(1))?;
            survey = Survey::of(directory)?;
        }
        if is_lone_voter(&survey, own.id) {
            if let Some(peers) = peers
                && let Some(newer) = peers.find_newer(directory, &survey, own)?
            {
                let why = format!(
                    "it would lead by itself, although the cluster of {newer} has got other voters since"
                );
                return Err(has_lost_entries(directory, &why));
            }
            prepare_to_lead(directory, &mut survey)?;
        } else if let Some(behind) = Behind::suspected(&survey) {
            behind.record(directory)?;
        }
        if (survey.record).is_some_and(|record| record.progress.stored > survey.last_entry().1) {
            repair::remove(directory, PROGRESS)?;
        }
        warnings.extend(repair::trim(directory, &survey)?);
        if voters(&survey.members).count() > 1 {
            repair::remove(directory, END)?;
        }
        last_start.renew()?;
        Ok(Startup {
            directory: directory.to_owned(),
            gate: Gate::new(directory, own.id, survey.members.clone()),
            survey,
            failure: Arc::default(),
            messages: warnings
                .into_iter()
                .map(|text| (LogLevel::Warn, text))
                .collect(),
            has_founded: false,
        })
    }

    /// Reports whether no node has run in the directory. A start that was interrupted may have founded its cluster.
    pub(crate) fn is_first_start(&self) -> Result<bool> {
        let directory = &self.directory;
        Ok(!files::has_log(directory)?
            || directory.join(history::FOUNDED).exists()
                && identity::recorded(directory)?.is_none())
    }

    /// Reports whether no release has used the directory. A spare has an owner and no log, and a salvage may leave the opposite.
    pub(crate) fn is_unused(&self) -> Result<bool> {
        let has_owner = identity::recorded(&self.directory)?.is_some();
        Ok(!has_owner && self.survey.last_entry().1 <= 1)
    }

    /// Returns the entry up to which this log is known to be committed, and the term in which that became known, or zeros.
    pub(crate) fn known_commit(&self) -> Result<(u64, u64)> {
        let is_whole = Behind::read(&self.directory)?.is_none();
        let record = self.survey.record.filter(|one| is_whole && !one.is_copy);
        let known = record.map(|one| (one.progress.committed, one.progress.committed_in));
        Ok((known.filter(|(index, _)| *index <= self.survey.last_entry().1)).unwrap_or_default())
    }

    /// Returns the most bytes that the databases can have.
    pub(crate) fn most_data(&self) -> u64 {
        mode::most_data(&self.directory, &self.survey.listing, self.survey.snapshot)
    }

    /// Keeps a message for the operator.
    pub(crate) fn note(&mut self, message: Option<(LogLevel, String)>) {
        self.messages.extend(message);
    }

    /// Begins the log of a first node, unless it has one.
    pub(crate) fn found(&mut self, own: &NodeInfo) -> Result<()> {
        // No other machine can call a node at an abstract socket, and libdqlite begins its log.
        let may_found = identity::is_first(own.id) && !own.address.starts_with('@');
        self.has_founded = may_found && history::found(&self.directory, &self.survey, own)?;
        if self.has_founded {
            self.gate = Gate::new(&self.directory, own.id, vec![own.clone()]);
        }
        Ok(())
    }

    /// Returns the guard of the node `own`, just before it starts.
    pub(crate) fn guard(&mut self, own: &NodeInfo, logger: Logger) -> Result<Guard> {
        let (directory, survey) = (&self.directory, &self.survey);
        let (_, end) = survey.last_entry();
        // A new node cannot tell whether it has had another disk.
        let begins_log = identity::is_first(own.id) && survey.metadata.term == 0;
        if end == 0 && !begins_log && !self.has_founded {
            Behind::possibly(UNKNOWN).record(directory)?;
        }
        let behind = Behind::read(directory)?;
        if let Some(behind) = &behind
            && (end > 0 || behind.is_certain)
        {
            let message = format!(
                "the node in {} may lack entries that it has acknowledged, after damage or because the directory is a copy: \
                 until it has caught up, it elects only a leader that is known to have them, for which all voters may be needed",
                directory.display()
            );
            self.messages.push((LogLevel::Warn, message));
        }
        let before = survey.record.map(|record| record.progress);
        let before = before.filter(|before| before.committed <= end);
        let progress = Progress {
            term: survey.metadata.term,
            stored: end,
            stored_at_start: end,
            other_voters: voters(&survey.members).filter(|id| *id != own.id).count() as u64,
            ..before.unwrap_or_default()
        };
        let recorder = Recorder::open(directory, progress);
        let gate = Arc::clone(&self.gate);
        let abstention = behind.map(|behind| Abstention::new(behind, survey.last_entry()));
        Ok(Guard::new(directory, gate, logger, recorder, abstention))
    }

    /// Notes that the node runs, and may have written to its log.
    pub(crate) fn keep_log(&mut self) {
        self.has_founded = false;
    }

    /// Notes that the node listens at `address` without TLS.
    pub(crate) fn note_open_port(&mut self, address: &Bindable) {
        let Bindable::Tcp(address) = address else {
            return;
        };
        let (level, who) = match address.ip().is_loopback() {
            true => (LogLevel::Info, "anybody on this machine"),
            false => (LogLevel::Warn, "anybody who can reach it"),
        };
        let message = format!(
            "the port {address} is open without TLS: {who} can read and write all data; `quorate certificates` makes \
             what TLS needs"
        );
        self.messages.insert(0, (level, message));
    }

    /// Notes if this library cannot connect to the node's `address`, which may be mistyped.
    pub(crate) fn note_address(&mut self, address: &str) {
        if let Err(error) = Address::parse(address) {
            let message = format!(
                "only clients and nodes that have a dial function for its address can use this node: {}",
                error.message()
            );
            self.messages.push((LogLevel::Warn, message));
        }
    }

    /// Returns the function with which the node connects to others. `own` is that of its transport.
    pub(crate) fn dial(&self, own: Arc<DialFn>) -> Arc<DialFn> {
        self.gate.around(own)
    }

    /// Returns where the engine reports a failure from which the node cannot go on.
    pub(crate) fn failure(&self) -> Arc<Failure> {
        Arc::clone(&self.failure)
    }

    /// Ends the start of a node that runs. Returns the messages for its operator.
    pub(crate) fn finish(
        mut self,
        local_address: &str,
        node: &Arc<Running>,
    ) -> Vec<(LogLevel, String)> {
        self.gate
            .attach(local_address, Arc::<Running>::downgrade(node));
        let (node, directory) = (Arc::downgrade(node), self.directory.clone());
        self.failure.on_failure(move |cause| {
            if let Some(node) = node.upgrade() {
                stop_after_failure(node, &directory, &cause);
            }
        });
        if voters(&self.survey.members).count() <= 1 {
            record_end(&self.directory);
        }
        std::mem::take(&mut self.messages)
    }
}

impl Drop for Startup {
    fn drop(&mut self) {
        if self.has_founded
            && let Err(error) = history::undo_founding(&self.directory)
        {
            log::warn!(target: "quorate", "{error}");
        }
    }
}

/// Stops a node from its own thread, for which the stop waits.
fn stop_after_failure(node: Arc<Running>, directory: &Path, cause: &str) {
    // The engine passes on only the text of the system's error.
    let cure = match cause.to_lowercase() {
        cause if cause.contains("open files") => {
            "raise its limit of open files (ulimit -n)".to_owned()
        }
        cause if cause.contains("was deleted") => {
            "if its log is gone too, let it join its cluster anew, or restore a backup".to_owned()
        }
        cause if cause.contains("memory") => "give it more memory".to_owned(),
        _ => format!(
            "make room on the disk of {}, or repair it",
            directory.display()
        ),
    };
    let message =
        format!("the node has stopped, because {cause}: {cure}, and start the node again");
    let stop = move || node.stop_for(Error::new(ErrorKind::Node, message));
    if let Err(error) = start_thread("quorate-stop", "that stops the node", stop) {
        // The node refuses every write nevertheless.
        log::error!(target: "quorate", "{error}");
    }
}

/// Reports whether libdqlite was interrupted while it began the log of the first node `id`, which is empty. It writes the
/// term first, and with that would wait for a leader for ever.
fn has_only_first_term(directory: &Path, survey: &Survey, id: u64) -> Result<bool> {
    Ok(identity::is_first(id)
        && (survey.metadata.version, survey.metadata.term) == (1, 1)
        && Record::read(directory).is_some_and(|record| record.progress == Progress::default())
        && identity::recorded(directory)?.is_none())
}

fn is_lone_voter(survey: &Survey, id: u64) -> bool {
    voters(&survey.members).eq([id])
}

/// Prepares the directory of the only voter, which leads without an election.
fn prepare_to_lead(directory: &Path, survey: &mut Survey) -> Result<()> {
    /// More starts than a node has had since a copy of its directory was made.
    const STARTS_SINCE_COPY: u64 = 10_000;
    if Behind::read(directory)?.is_some_and(|behind| behind.is_certain) {
        let why = "with what is left, it would consider itself the only voter";
        return Err(has_lost_entries(directory, why));
    }
    repair::remove(directory, BEHIND)?;
    // Raft takes the next term, in which a stand-by may have entries that the original of a copy has sent it.
    let step = match survey.is_copy() && survey.members.len() > 1 {
        true => STARTS_SINCE_COPY + fastrand::u64(..STARTS_SINCE_COPY),
        false => 0,
    };
    let term = survey.known_term.saturating_add(step);
    if term > survey.metadata.term {
        repair::raise_term(directory, survey.metadata, term)?;
        survey.metadata.term = term;
    }
    Ok(())
}

fn has_lost_entries(directory: &Path, why: &str) -> Error {
    let message = format!(
        "the node in {0} has lost entries of its log, and {why}. If the other nodes have a majority, start it in an empty \
         directory, with --join; otherwise see `quorate recover {0}`",
        directory.display()
    );
    Error::new(ErrorKind::Node, message)
}
