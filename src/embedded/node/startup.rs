//! What happens to a data directory before libdqlite sees it, at every start of a node.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::embedded::node::address::{Address, Bindable};
use crate::embedded::node::history::{self, Gate, Stoppable};
use crate::embedded::node::patches::FailedWrites;
use crate::embedded::node::running::Running;
use crate::embedded::node::storage::listing::{END, record_end};
use crate::embedded::node::storage::repair;
use crate::embedded::node::storage::survey::{Survey, voters};
use crate::embedded::node::version::{self, Version};
use crate::embedded::node::{identity, salvage, transport};
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::logging::LogLevel;
use crate::net::dial::DialFn;
use crate::node_store::NodeInfo;

/// A start in progress. If it is dropped before the node runs, a new directory is new again.
pub(super) struct Startup {
    directory: PathBuf,
    survey: Survey,
    gate: Arc<Gate>,
    /// Set before the node starts, if it has that patch.
    failed_writes: Arc<OnceLock<Arc<FailedWrites>>>,
    messages: Vec<(LogLevel, String)>,
    has_founded: bool,
}

impl Startup {
    /// Makes the log in a locked directory fit for the node `own`, or fails and changes nothing.
    ///
    /// `auto_recovery` is the option of that name. If it is not set, a damaged log is salvaged only where the cluster
    /// has the lost entries.
    pub(super) fn begin(
        directory: &Path,
        own: &NodeInfo,
        auto_recovery: Option<bool>,
    ) -> Result<Startup> {
        history::check(directory)?;
        let mut survey = Survey::of(directory)?;
        let mut warnings = Vec::new();
        if !survey.damage.is_empty() {
            if !auto_recovery.unwrap_or_else(|| can_catch_up(&survey, own.id)) {
                return Err(salvage::refusal(directory, &survey.damage));
            }
            let copy = salvage::apply(directory, &survey, &[])?;
            warnings.push(format!(
                "{}; the node starts with the log up to entry {}, and the original files are in {}",
                salvage::describe(directory, &survey.damage),
                survey.last_entry().1,
                copy.display()
            ));
            survey = Survey::of(directory)?;
        }
        warnings.extend(repair::trim(directory, &survey)?);
        if voters(&survey.members).count() > 1 {
            repair::remove(directory, END)?;
        }
        Ok(Startup {
            directory: directory.to_owned(),
            gate: Gate::new(directory, own.id, survey.members.clone()),
            survey,
            failed_writes: Arc::default(),
            messages: warnings
                .into_iter()
                .map(|text| (LogLevel::Warn, text))
                .collect(),
            has_founded: false,
        })
    }

    /// Begins the log of a first node, unless it has one.
    pub(super) fn found(&mut self, own: &NodeInfo) -> Result<()> {
        // No other machine can call a node at an abstract socket, and libdqlite begins its log.
        let may_found = identity::is_first(own.id) && !own.address.starts_with('@');
        self.has_founded = may_found && history::found(&self.directory, &self.survey, own)?;
        if self.has_founded {
            self.gate = Gate::new(&self.directory, own.id, vec![own.clone()]);
        }
        Ok(())
    }

    /// Notes that the node runs, and may have written to its log.
    pub(super) fn keep_log(&mut self) {
        self.has_founded = false;
    }

    /// Notes that the node listens at `address` without TLS.
    pub(super) fn note_open_port(&mut self, address: &Bindable) {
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
    pub(super) fn note_address(&mut self, address: &str) {
        if let Err(error) = Address::parse(address) {
            let message = format!(
                "only those who have a dial function for its address can use this node: {}",
                error.message()
            );
            self.messages.push((LogLevel::Warn, message));
        }
    }

    /// Returns the function with which the node connects to others. `own` is that of the program or of TLS.
    pub(super) fn dial(&self, own: Option<Arc<DialFn>>) -> Arc<DialFn> {
        let failed_writes = Arc::clone(&self.failed_writes);
        self.gate.around(move |address, deadline| {
            if let Some(failed_writes) = failed_writes.get() {
                failed_writes.note_peer();
            }
            match &own {
                Some(own) => own(address, deadline),
                None => transport::dial(address),
            }
        })
    }

    /// Notes what the node at `address` risks with this version of libdqlite.
    pub(super) fn note_version(&mut self, version: Version, address: &str) {
        // A node at an abstract socket has no cluster, and starts whenever a program opens its directory.
        let level = match address.starts_with('@') {
            true => LogLevel::Info,
            false => LogLevel::Warn,
        };
        self.messages
            .extend(version::risk(version).map(|text| (level, text)));
    }

    /// Makes the node stop after a failed write to its log, if it has that patch.
    pub(super) fn watch_log(&self, failed_writes: Option<Arc<FailedWrites>>) {
        if let Some(failed_writes) = failed_writes {
            self.failed_writes.get_or_init(|| failed_writes);
        }
    }

    /// Ends the start of a node that runs. Returns the messages for its operator.
    pub(super) fn finish(
        mut self,
        local_address: &str,
        node: &Arc<Running>,
    ) -> Vec<(LogLevel, String)> {
        self.gate
            .attach(local_address, Arc::<Running>::downgrade(node));
        if let Some(failed_writes) = self.failed_writes.get() {
            let (node, directory) = (Arc::downgrade(node), self.directory.clone());
            failed_writes.on_failure(move || {
                if let Some(node) = node.upgrade() {
                    stop_after_failed_write(node, &directory);
                }
            });
        }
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
fn stop_after_failed_write(node: Arc<Running>, directory: &Path) {
    let message = format!(
        "the node has stopped, because it could not write to its log in {} while it was the leader, after which dqlite 1.11 \
         would lose acknowledged writes: make room on that disk, and start the node again",
        directory.display()
    );
    let stop = move || node.stop_for(Error::new(ErrorKind::Node, message));
    if let Err(error) = start_thread("quorate-stop", "that stops the node", stop) {
        // The node refuses every write nevertheless.
        log::error!(target: "quorate", "{error}");
    }
}

/// Reports whether node `id` gets from a leader what the damage has cost it. It must not lose its vote in this term, or
/// go back to a time when there were other voters: with these, it might be elected.
fn can_catch_up(survey: &Survey, id: u64) -> bool {
    let (left, newest) = (&survey.members, &survey.newest_members);
    let has_other_voter = voters(newest).any(|voter| voter != id);
    let may_be_elected = voters(left).any(|voter| voter == id) && !voters(left).eq(voters(newest));
    has_other_voter && !may_be_elected && !survey.has_lost_term
}
