//! Keeps a restored node that nobody has joined from serving beside another cluster on its list, which would split the writes.
//!
//! It asks the listed nodes before it starts, and again once it listens, before it opens any database. So of two such nodes that reach
//! each other, at most one serves. It goes on asking until it has a second member.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::config::Config;
use crate::dqlite::ClusterClient;
use crate::dqlite::backend::DqliteBackend;
use crate::dqlite::copies::Copies;
use crate::embedded::app::answers::{State, ask};
use crate::embedded::app::initial::plain;
use crate::embedded::app::slot::Slot;
use crate::embedded::node::directory::unjoined;
use crate::embedded::node::members;
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::net::deadline::Deadline;

/// The pause between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(500);
/// For how long a node bears a rival that may give way itself. One that is starting does so only if its address is the smaller. Of two that
/// serve, that with the later history gives way first.
const WHILE_STARTING: Duration = Duration::from_secs(1);
const AS_LATER: Duration = Duration::from_secs(3);
const AS_EARLIER: Duration = Duration::from_secs(10);
/// How long a node that has given way waits for its former rival, which may be starting together with it.
const PATIENCE: Duration = Duration::from_secs(10);

pub(super) struct Rivals {
    directory: PathBuf,
    own: String,
    /// The listed nodes but this one.
    others: Vec<String>,
}

struct Rival {
    address: String,
    /// Whether its cluster has a member at this node's address, and so is the one that was to be replaced.
    is_former: bool,
}

impl Rivals {
    /// Fails if the node at `own` must not start. Returns `None` unless it is unjoined, and `list` has others.
    pub(super) fn check_start(
        directory: &Path,
        own: &str,
        list: &[String],
        client: &Config,
    ) -> Result<Option<Rivals>> {
        let Some(noted) = unjoined::read(directory)? else {
            return Ok(None);
        };
        if members(directory)?.len() != 1 {
            return unjoined::remove(directory).map(|()| None);
        }
        let mut others = list.to_vec();
        others.retain(|address| plain(address) != plain(own));
        if !noted.is_empty() && !others.iter().any(|one| plain(one) == plain(&noted)) {
            unjoined::record(directory, "")?;
        }
        let Some(first) = others.first() else {
            return Ok(None);
        };
        let cluster = ClusterClient::start(client.with_host(first), DqliteBackend::new)?;
        let rivals = Rivals {
            directory: directory.to_owned(),
            own: own.to_owned(),
            others,
        };
        rivals.check(&cluster).map(|()| Some(rivals))
    }

    fn check(&self, cluster: &ClusterClient) -> Result<()> {
        let noted = [unjoined::read(&self.directory)?.unwrap_or_default()];
        let patience = Deadline::after(PATIENCE);
        loop {
            if let Some(rival) = self.find(cluster)? {
                return Err(self.give_way(&rival));
            }
            if noted[0].is_empty() {
                return Ok(());
            }
            // Otherwise each restart of the rival would let this node take its writes.
            let answers = ask(cluster, &noted, |_| false)?;
            let mut states = answers.iter().flat_map(|answer| &answer.state);
            if states.any(|state| state.members.is_empty()) {
                return unjoined::record(&self.directory, "");
            }
            if patience.has_passed() {
                return Err(self.refusal(&noted[0], "has had another cluster at an earlier start"));
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Fails, or lets the withheld node serve. A thread then watches until `cluster` is cancelled.
    pub(super) fn watch(self, cluster: ClusterClient, node: &Arc<Slot>) -> Result<()> {
        let patience = Deadline::after(WHILE_STARTING);
        while let Some(rival) = self.find(&cluster)? {
            if patience.has_passed() || plain(&rival.address) < plain(&self.own) {
                return Err(self.give_way(&rival));
            }
            std::thread::sleep(WHILE_STARTING / 10);
        }
        node.serve();
        let node = Arc::downgrade(node);
        let watch = move || {
            if let Some(rival) = self.await_rival(&cluster)
                && let Some(node) = node.upgrade()
            {
                node.stop_for(self.give_way(&rival));
            }
        };
        start_thread("quorate-rivals", "that looks for another cluster", watch).map(drop)
    }

    fn await_rival(&self, cluster: &ClusterClient) -> Option<Rival> {
        let mut patience: Option<Deadline> = None;
        loop {
            cluster.within(Deadline::NONE).pause(PAUSE).ok()?;
            match (self.find(cluster), self.is_alone(cluster)) {
                (_, Ok(false)) => return None,
                (Ok(None), _) => patience = None,
                (Ok(Some(rival)), Ok(true)) => {
                    let begin = || Deadline::after(self.patience_with(&rival, cluster));
                    if rival.is_former || patience.get_or_insert_with(begin).has_passed() {
                        return Some(rival);
                    }
                }
                (Err(error), _) | (_, Err(error)) => log::debug!(target: "quorate", "{error}"),
            }
        }
    }

    fn patience_with(&self, rival: &Rival, cluster: &ClusterClient) -> Duration {
        let copies = Copies::new(cluster.within(PAUSE), PAUSE);
        let term = |address| Some(copies.state(address).ok()??.term);
        match term(&self.own) < term(&rival.address) {
            true => AS_EARLIER,
            false => AS_LATER,
        }
    }

    fn is_alone(&self, cluster: &ClusterClient) -> Result<bool> {
        Ok(cluster.view(&self.own)?.nodes.len() == 1)
    }

    fn find(&self, cluster: &ClusterClient) -> Result<Option<Rival>> {
        let has = |state: &State, address: &str| {
            (state.members.iter()).any(|member| plain(&member.address) == plain(address))
        };
        // Stale DNS may lead to a cluster that has none of these addresses.
        let is_rival = |state: &State| {
            (state.leader.as_ref()).is_some_and(|leader| plain(leader) != plain(&self.own))
                && (has(state, &self.own) || self.others.iter().any(|other| has(state, other)))
        };
        let mut answers = ask(cluster, &self.others, is_rival)?.into_iter();
        Ok(answers.find_map(|answer| {
            Some(Rival {
                is_former: has(&answer.state.ok().filter(is_rival)?, &self.own),
                address: answer.address,
            })
        }))
    }

    fn give_way(&self, rival: &Rival) -> Error {
        let error = self.refusal(&rival.address, "is in another cluster, which has a leader");
        match (!rival.is_former).then(|| unjoined::record(&self.directory, &rival.address)) {
            Some(Err(unwritten)) => error.and(unwritten.message()),
            _ => error,
        }
    }

    fn refusal(&self, rival: &str, evidence: &str) -> Error {
        let message = format!(
            "the node in {} does not serve: it was restored or embedded, no node has joined it, and {rival} on its list \
             {evidence}. Each may have acknowledged writes that the other lacks: save both with `quorate backup`, keep one, \
             and start the nodes of the other in empty directories. If the other is gone for good, start this node once without --initial-cluster or --join",
            self.directory.display()
        );
        Error::new(ErrorKind::Node, message)
    }
}
