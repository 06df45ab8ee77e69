//! An archiver's use of a data directory, which must be in nobody's way.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::config::Config;
use crate::embedded::app::files::{recorded_address, store_path};
use crate::embedded::node::directory::copy::{are_of_two_histories, stored_term};
use crate::embedded::node::directory::files::{read_if_present, unreadable};
use crate::embedded::node::directory::marks::{Mark, Marks};
use crate::embedded::node::directory::{identity, tls_record};
use crate::embedded::node::{check_directory, dial_shared};
use crate::embedded::private::is_private;
use crate::error::{Error, ErrorKind, Result};
use crate::net::dial::Shortcut;
use crate::net::socket::Socket;
use crate::net::tls::TlsMode;
use crate::node_store::{NodeStore, YamlNodeStore};

/// What decides how the node behind a path is reached.
#[derive(PartialEq)]
struct Way {
    /// The device and the inode of the directory.
    directory: (u64, u64),
    owner: u32,
    address: Option<String>,
    tls: Option<Vec<u8>>,
}

impl Way {
    fn to(path: &Path) -> Result<Way> {
        let directory = fs::metadata(path).map_err(|error| unreadable(path, error))?;
        let address = match identity::recorded(path)? {
            Some(node) => Some(node.address),
            None => recorded_address(path)?,
        };
        let tls = read_if_present(&path.join(tls_record::NAME));
        Ok(Way {
            directory: (directory.dev(), directory.ino()),
            owner: directory.uid(),
            address: address.filter(|address| !is_private(address)),
            // Another user than the owner gives the TLS options, and need not read this.
            tls: tls.unwrap_or_default(),
        })
    }
}

/// The directory that a path has named at one moment. Drop it after its client.
pub struct Guest {
    path: PathBuf,
    way: Way,
    /// `Some` if the client keeps the node running.
    marks: Option<Marks>,
    /// No other directory gets its inode meanwhile.
    _directory: File,
}

impl Guest {
    /// Also returns the configuration of a client. That never starts a node with an address, which some service owns.
    pub fn enter(config: &Config, path: &Path) -> Result<(Guest, Config)> {
        check_directory(path)?;
        let mut guest = Guest {
            _directory: File::open(path).map_err(|error| unreadable(path, error))?,
            path: path.to_owned(),
            way: Way::to(path)?,
            marks: None,
        };
        let mut config = config.clone();
        config.dqlite.linger = Duration::ZERO;
        if let Some(address) = guest.way.address.clone().or(config.dqlite.address.clone()) {
            guest.aim(&mut config, &address)?;
        }
        if config.directory().is_some() || config.shortcut.is_some() {
            guest.marks = Marks::open(path).filter(|marks| marks.set(Mark::Guest));
        }
        guest.check().map(|()| (guest, config))
    }

    fn aim(&self, config: &mut Config, address: &str) -> Result<()> {
        *config = config.with_host(address);
        config.dqlite.forget_node();
        // They only help while the node is down.
        let members = YamlNodeStore::open(store_path(&self.path)).and_then(|store| store.get());
        let members = members.into_iter().flatten().map(|node| node.address);
        (config.hosts).extend(members.filter(|other| other != address && !is_private(other)));
        if self.way.tls.is_none() || config.tls.mode() != TlsMode::Disable {
            return Ok(());
        }
        // Only the owner of the directory says which files to read.
        let is_own = self.way.owner == rustix::process::geteuid().as_raw();
        let recorded = tls_record::options(&self.path)?;
        if let Some(tls) = recorded.filter(|tls| is_own && tls.build().is_ok()) {
            config.tls = tls;
            return Ok(());
        }
        let path = self.path.clone();
        config.shortcut = Some(Shortcut {
            address: address.into(),
            hurry: Arc::default(),
            dial: Arc::new(move |_| {
                Socket::new(dial_shared(&path).map_err(|error| {
                    let message = format!("no node answers in {}: {error}", path.display());
                    Error::new(ErrorKind::Connect, message)
                })?)
            }),
        });
        Ok(())
    }

    fn has(&self, mark: Mark) -> bool {
        self.marks.as_ref().is_some_and(|marks| marks.is_set(mark))
    }

    /// Fails if the guest has to leave at once.
    pub fn check(&self) -> Result<()> {
        let way = Way::to(&self.path)?;
        let reason = if way.directory != self.way.directory {
            "names another directory now"
        } else if way != self.way {
            "has got another address, owner or certificate"
        } else if self.has(Mark::WantsDirectory) {
            "is left to another process, which has asked for it"
        } else {
            return Ok(());
        };
        let message = format!("{} {reason}", self.path.display());
        Err(Error::new(ErrorKind::Node, message))
    }

    /// Fails if a leader with this term is not that of the directory, but has only taken its address.
    pub fn check_term(&self, term: u64) -> Result<()> {
        if !are_of_two_histories((stored_term(&self.path), term)) {
            return Ok(());
        }
        let message = format!(
            "another cluster answers at the address of {}",
            self.path.display()
        );
        Err(Error::new(ErrorKind::Node, message))
    }

    /// Reports whether the client keeps the node running.
    pub fn holds_node(&self) -> bool {
        self.marks.is_some()
    }

    /// Reports whether the node's process may belong to a service that has been stopped, and run only for guests.
    pub fn may_outstay(&self) -> bool {
        self.has(Mark::Host) && !self.has(Mark::Starter)
    }
}
