//! The start of an embedded node.

use std::sync::Arc;

use crate::config::Storage;
use crate::embedded::node::consensus::election::{self, Follower};
use crate::embedded::node::consensus::log_size::{self, DEFAULT_SNAPSHOT_PARAMS};
use crate::embedded::node::directory::Directory;
use crate::embedded::node::directory::{downgrade, files, identity, tls_record};
use crate::embedded::node::engine::raw::{RawNode, text};
use crate::embedded::node::engine::version::check_sqlite;
use crate::embedded::node::lifecycle::running::Running;
use crate::embedded::node::lifecycle::startup::Startup;
use crate::embedded::node::monitor::{Starting, Subject};
use crate::embedded::node::storage::mode;
use crate::embedded::node::transport::Transport;
use crate::embedded::node::transport::address::{Address, Bindable};
use crate::embedded::node::{Node, NodeBuilder};
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::NodeInfo;
use crate::process::Own;
use crate::thread::with_signals_blocked;

impl NodeBuilder {
    /// Starts the node in a directory that the caller has prepared.
    pub(crate) fn start_in(self, directory: Directory) -> Result<Node> {
        self.start_at(directory, None)
    }

    /// `local` is the abstract socket at which libdqlite has listened before a restart.
    pub(super) fn start_at(self, directory: Directory, local: Option<Bindable>) -> Result<Node> {
        // Every function is looked up before there is a node, which is therefore never left half configured.
        let library = self.check()?;
        if let Some(sqlite) = &library.sqlite {
            check_sqlite(library.version(), sqlite.version)?;
        }
        if self.disk_mode && library.functions.enable_disk_mode.function.is_none() {
            log::warn!(
                target: "quorate",
                "this libdqlite has no disk_mode: the node at {} keeps its databases in memory",
                self.address
            );
        } else if self.disk_mode {
            files::check_disk_mode(directory.path())?;
        }
        identity::check(&directory, self.id, &self.address, self.moved)?;
        let loadables = self.loadables(library)?;
        let subject = Subject {
            id: self.id,
            address: self.address.clone(),
            directory: directory.path().to_owned(),
            tls: self.tls.clone(),
            quota: self.parsed_quota()?,
            extensions: loadables.iter().map(|one| one.describe()).collect(),
        };
        let monitor = Starting::new(subject, self.monitor.as_deref())?;
        let own = NodeInfo::voter(self.id, &self.address);
        downgrade::check(directory.path(), library.version())?;
        let has_disk = library.patches.has_disk();
        let storage = mode::choose(directory.path(), self.parsed_storage()?, has_disk)?;
        let mut startup = Startup::begin(
            directory.path(),
            &own,
            self.auto_recovery,
            self.peers.as_deref(),
            storage,
        )?;
        let outer =
            Address::parse(self.bind_address.as_deref().unwrap_or(&self.address))?.resolve()?;

        let is_new = startup.is_first_start()?;
        let follows_data = self.snapshot_params.is_none() && !self.dynamic_trailing;

        let _one_at_a_time = library.setup.lock();
        outer.check_free()?;
        let mut transport = Transport::new(
            &self.tls,
            self.dial.clone(),
            outer,
            &directory,
            library.patches.has_limits(),
        )?;
        monitor.note_acceptor(transport.acceptor());
        tls_record::keep(
            directory.path(),
            &self.tls,
            &transport.inner(),
            self.dial.is_some() && matches!(Address::parse(&self.address), Ok(Address::Tcp { .. })),
        )?;
        if self.is_shared {
            transport.share(&directory, self.has_socket_file);
        }
        if transport.outer().is_none() {
            startup.note_open_port(&transport.inner());
        }
        if self.dial.is_none() {
            startup.note_address(&self.address);
        }
        startup.note_version(library.version());
        startup.found(&own)?;
        // The threads of libdqlite and libuv inherit the mask. It keeps the program's signals away from them, and
        // SIGPIPE too: libuv writes without `MSG_NOSIGNAL`, and a client that disconnects at the wrong moment would
        // otherwise end a host that keeps the default disposition.
        let (raw, bound, bind_address) = with_signals_blocked(|| {
            let mut raw = RawNode::create(
                library,
                self.id,
                &text(&self.address)?,
                &directory.c_path(library)?,
                Some(startup.dial(transport.dial())),
                self.stop_timeout,
            )?;
            self.configure(library, Some(&mut raw))?;
            let (bound, bind_address) = raw.bind(local.unwrap_or_else(|| transport.inner()))?;
            raw.patch(self.has_exact_values, self.disk_mode)?;
            if storage == Storage::Disk {
                raw.use_disk(startup.known_commit()?)?;
            }
            raw.set_quota(self.parsed_quota()?);
            raw.set_loadables(&loadables)?;
            raw.patches().withhold(self.is_withheld);
            raw.set_watcher(monitor.watcher(), self.monitor.is_some());
            startup.watch(raw.patches().failure());
            let params = match follows_data {
                true => raw.find_snapshot_params(DEFAULT_SNAPSHOT_PARAMS)?,
                false => None,
            };
            if is_new {
                election::mark(directory.path())?;
            }
            startup.guard(&mut raw, &own, self.auto_recovery, self.logger.clone())?;
            raw.start()?;
            startup.keep_log();
            mode::record(directory.path(), storage)?;
            if let Some(params) = params {
                raw.keep(log_size::follow(directory.path().to_owned(), params)?);
            }
            self.watch_leader(&mut raw, &directory, &bind_address)?;
            Ok::<_, Error>((raw, bound, bind_address))
        })
        .map_err(|error| error.with_node(&self.address))?;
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
            directory,
        };
        for (level, message) in node.messages() {
            self.logger.pass_on(*level, message);
        }
        node.monitor = Some(Own::new(monitor.finish(self.logger)?));
        // This comes last, because a directory in which no node has run yet has no owner.
        identity::note(&node.directory, node.id, &node.address)?;
        Ok(node)
    }

    /// Starts the thread for [`fast_election`](NodeBuilder::fast_election), if the node is to have it.
    fn watch_leader(
        &self,
        raw: &mut RawNode,
        directory: &Directory,
        local_address: &str,
    ) -> Result<()> {
        let is_default = || {
            // No other machine reaches an abstract socket.
            let is_tcp = matches!(Address::parse(&self.address), Ok(Address::Tcp { .. }));
            let is_in_network = self.dial.is_none() && is_tcp;
            is_in_network && self.network_latency.is_none() && election::is_marked(directory.path())
        };
        match raw.patches().clock() {
            Some(clock) if self.fast_election.unwrap_or_else(is_default) => {
                let node = Follower {
                    address: self.address.clone(),
                    local_address: local_address.to_owned(),
                    clock,
                    latency: self.network_latency,
                };
                raw.keep(election::watch(node, &self.tls)?);
                Ok(())
            }
            None if self.fast_election == Some(true) => Err(Error::new(
                ErrorKind::Unsupported,
                "fast_election needs a patch that this libdqlite does not have: set network_latency instead",
            )),
            _ => Ok(()),
        }
    }
}
