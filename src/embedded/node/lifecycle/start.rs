//! The start of an embedded node.

use std::sync::Arc;

use crate::config::{Quota, Storage};
use crate::embedded::node::consensus::election::{self, Follower};
use crate::embedded::node::directory::Directory;
use crate::embedded::node::directory::{identity, tls_record};
use crate::embedded::node::engine::patches::{Callbacks, Patches, Setup};
use crate::embedded::node::engine::raw::{RawNode, text};
use crate::embedded::node::lifecycle::daemon::return_memory_soon;
use crate::embedded::node::lifecycle::running::Running;
use crate::embedded::node::lifecycle::startup::Startup;
use crate::embedded::node::monitor::{Starting, Subject};
use crate::embedded::node::storage::mode::Mode;
use crate::embedded::node::transport::Transport;
use crate::embedded::node::transport::address::{Address, Bindable};
use crate::embedded::node::{Node, NodeBuilder};
use crate::error::{Error, Result};
use crate::lock::Mutex;
use crate::node_store::NodeInfo;
use crate::process::Own;
use crate::thread::with_signals_blocked;

/// Locked from the check of a node's address to the end of its start. Two nodes that listen on one address at the same moment would
/// hang in `dqlite_node_start`.
static STARTING: Mutex<()> = Mutex::new(());

enum Attempt {
    Started(Box<Node>),
    /// The files are as they were, and nobody has asked for another mode.
    NotConverted(Directory, Error),
}

impl NodeBuilder {
    /// Starts the node in a directory that the caller has prepared.
    pub(crate) fn start_in(self, directory: Directory) -> Result<Node> {
        self.start_at(directory, None)
    }

    /// `local` is the abstract socket at which libdqlite has listened before a restart.
    pub(super) fn start_at(self, directory: Directory, local: Option<Bindable>) -> Result<Node> {
        self.check()?;
        match self.clone().try_start(directory, local.clone(), None)? {
            Attempt::Started(node) => Ok(*node),
            Attempt::NotConverted(directory, error) => {
                match self.try_start(directory, local, Some(&error))? {
                    Attempt::Started(node) => Ok(*node),
                    Attempt::NotConverted(_, error) => Err(error),
                }
            }
        }
    }

    /// After the `failure` of a conversion, the node keeps its databases in memory.
    fn try_start(
        self,
        directory: Directory,
        local: Option<Bindable>,
        failure: Option<&Error>,
    ) -> Result<Attempt> {
        let (storage, quota) = (self.parsed_storage()?, self.parsed_quota()?);
        identity::check(&directory, self.id, &self.address, self.moved)?;
        let loadables = self.loadables()?;
        let subject = Subject {
            id: self.id,
            address: self.address.clone(),
            directory: directory.path().to_owned(),
            tls: self.tls.clone(),
            quota: quota.unwrap_or(Quota::Automatic),
            extensions: loadables.iter().map(|one| one.describe()).collect(),
        };
        let monitor = Starting::new(subject, self.monitor.as_deref())?;
        let own = NodeInfo::voter(self.id, &self.address);
        let mode = Mode::of(directory.path(), storage, quota);
        // The process may be the user's, whose heap is left alone unless the options ask for a bound on its memory.
        if quota.is_some() || storage == Some(Storage::Disk) {
            return_memory_soon();
        }
        let mut startup = Startup::begin(
            directory.path(),
            &own,
            self.auto_recovery,
            self.peers.as_deref(),
            mode.of_files(),
        )?;
        let port = self.port(&self.address)?;

        let is_new = startup.is_first_start()?;
        let is_unused = is_new && startup.is_unused()?;
        let follows_data = self.snapshot_params.is_none() && !self.dynamic_trailing;

        let _one_at_a_time = STARTING.lock();
        port.outer.check_free()?;
        let mut transport =
            Transport::new(&self.tls, self.dial.clone(), port.outer.clone(), &directory)?;
        monitor.note_acceptor(transport.acceptor());
        tls_record::keep(
            directory.path(),
            &self.tls,
            &transport.inner(),
            self.dial.is_some() && matches!(Address::parse(&self.address), Ok(Address::Tcp { .. })),
        )?;
        port.record(directory.path())?;
        if self.is_shared {
            transport.share(&directory, self.has_socket_file);
        }
        if transport.outer().is_none() {
            startup.note_open_port(&transport.inner());
        }
        if self.dial.is_none() {
            startup.note_address(&self.address);
        }
        startup.found(&own)?;
        // The threads of libdqlite and libuv inherit the mask. It keeps the program's signals away from them, and
        // SIGPIPE too: libuv writes without `MSG_NOSIGNAL`, and a client that disconnects at the wrong moment would
        // otherwise end a host that keeps the default disposition.
        let started = with_signals_blocked(|| {
            let mut raw = RawNode::create(
                self.id,
                &text(&self.address)?,
                &directory.c_path()?,
                Some(startup.dial(transport.dial())),
                self.stop_timeout,
            )?;
            self.configure(&mut raw)?;
            let (bound, bind_address) = raw.bind(local.unwrap_or_else(|| transport.inner()))?;
            let known_commit = startup.known_commit()?;
            let setup = Setup {
                has_exact_values: self.has_exact_values,
                loadables: &loadables,
                is_withheld: self.is_withheld,
                wants_totals: self.monitor.is_some(),
            };
            if is_new {
                election::mark(directory.path())?;
            } else {
                identity::note_format(directory.path())?;
            }
            if is_unused {
                mode.begin_new()?;
            }
            let callbacks = Callbacks {
                filter: Arc::new(startup.guard(&own, self.logger.clone())?),
                watcher: monitor.watcher(),
                failure: startup.failure(),
            };
            let patches = raw.patch(&setup, callbacks)?;
            let size = (!is_unused).then(|| startup.most_data());
            let choice = mode.apply(patches, size, known_commit, failure)?;
            if follows_data {
                patches.follow_data();
            }
            raw.start()?;
            startup.keep_log();
            mode.record(choice.storage)?;
            startup.note(choice.message);
            self.watch_leader(&mut raw, patches, &directory, &bind_address)?;
            Ok::<_, Error>((raw, bound, bind_address, choice.storage))
        });
        let (raw, bound, bind_address, storage) = match started {
            Ok(started) => started,
            Err(error) if mode.has_failed_to_convert(&error) => {
                return Ok(Attempt::NotConverted(directory, error));
            }
            Err(error) => return Err(error.with_node(&self.address)),
        };
        let outer = transport.outer();
        let running = Arc::new(Running::new(raw, transport.start(bound)?));
        let mut node = Node {
            messages: startup.finish(&bind_address, &running),
            running,
            id: self.id,
            address: self.address,
            bind_address: outer.unwrap_or_else(|| bind_address.clone()),
            local_address: bind_address,
            monitor: None,
            storage,
            has_quota_option: quota.is_some(),
            directory,
        };
        for (level, message) in node.messages() {
            self.logger.write(*level, format_args!("{message}"));
        }
        node.monitor = Some(Own::new(monitor.finish(self.logger)?));
        // This comes last, because a directory in which no node has run yet has no owner.
        identity::note(&node.directory, node.id, &node.address)?;
        Ok(Attempt::Started(Box::new(node)))
    }

    /// Starts the thread for [`fast_election`](NodeBuilder::fast_election), if the node is to have it.
    fn watch_leader(
        &self,
        raw: &mut RawNode,
        patches: Patches,
        directory: &Directory,
        local_address: &str,
    ) -> Result<()> {
        let is_default = || {
            // No other machine reaches an abstract socket.
            let is_tcp = matches!(Address::parse(&self.address), Ok(Address::Tcp { .. }));
            let is_in_network = self.dial.is_none() && is_tcp;
            is_in_network && self.network_latency.is_none() && election::is_marked(directory.path())
        };
        if self.fast_election.unwrap_or_else(is_default) {
            let node = Follower {
                address: self.address.clone(),
                local_address: local_address.to_owned(),
                patches,
                latency: self.network_latency,
            };
            raw.keep(election::watch(node, &self.tls)?);
        }
        Ok(())
    }
}
