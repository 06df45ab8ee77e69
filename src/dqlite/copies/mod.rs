//! Copies of databases, in constant memory: for `quorate backup`, `dump` and `check`.
//!
//! | module | purpose |
//! | --- | --- |
//! | `pages` | the layout of a dump, a database and its write-ahead log |
//! | `image` | the SQLite file that pages are written to |
//! | `integrity` | SQLite's check of such a file |
//! | `link` | a connection to a node, and what every node answers |
//! | `engine` | what only this project's libdqlite answers |
//! | `load` | the pages of a file as those of a database |
//! | `replace` | the same in one commit, for a database that is in use |
//! | `compare` | whether two nodes have the same copy |
//! | `commit` | the layout of a commit in the log |
//! | `parts` | whole transactions, from commits and from the parts of large ones |
//! | `feed` | the commits of a cluster, as they are made |
//! | `archive` | a file of such commits |

pub mod archive;
pub(crate) mod commit;
mod compare;
mod engine;
pub mod feed;
pub(crate) mod image;
#[cfg(feature = "sqlite-store")]
pub(crate) mod integrity;
mod link;
#[cfg(feature = "sqlite-store")]
pub(crate) mod load;
pub(crate) mod pages;
pub mod parts;
#[cfg(feature = "sqlite-store")]
pub(crate) mod replace;

use std::path::Path;
use std::time::Duration;

pub use crate::dqlite::copies::commit::Commit;
pub use crate::dqlite::copies::compare::{Comparison, Lag};
pub use crate::dqlite::copies::engine::Limits;
pub use crate::dqlite::copies::image::Images;
#[cfg(feature = "sqlite-store")]
pub use crate::dqlite::copies::integrity::{HasExtensions, Verified, verify, verify_for};
pub use crate::dqlite::facts::{Extension, Facts};
pub use crate::net::tls::contents::Trust;

use crate::dqlite::channel::Channel;
use crate::dqlite::cluster::ClusterClient;
use crate::dqlite::copies::image::Image;
use crate::dqlite::copies::link::Link;
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::NodeInfo;

/// How often a copy is begun, if its node is lost meanwhile.
const ATTEMPTS: u32 = 3;

/// How a file is restored.
#[derive(Debug, Clone, Copy, Default)]
pub struct Restoring {
    /// Whether it takes the place of what the database has.
    pub replaces: bool,
    /// Whether it is a copy of a database of dqlite, and no import. The engine then gets it in its own encoding.
    pub is_backup: bool,
}

/// As [`Copies::facts`], on a new connection to the node.
pub(crate) fn facts_of(
    address: &str,
    channel: Channel,
    patience: Duration,
) -> Result<Option<Facts>> {
    engine::facts(&mut Link::greet(address.to_owned(), channel, patience)?)
}

/// The databases of a cluster. The client's timeout holds for finding the leader, and not for a whole call.
pub struct Copies {
    client: ClusterClient,
    patience: Duration,
}

impl Copies {
    /// `patience` is the longest time for which a node may send nothing.
    pub fn new(client: ClusterClient, patience: Duration) -> Copies {
        Copies { client, patience }
    }

    /// Connects to the leader, and has it apply its whole log. Returns the size of the database `name` too.
    fn open(&self, name: &str) -> Result<(Link, Option<u64>)> {
        Link::to_leader(&self.client, name, self.patience)
    }

    /// Returns the names of the databases in order, among them empty ones, or `None` if the leader cannot tell them.
    pub fn names(&self) -> Result<Option<Vec<String>>> {
        let (mut leader, _) = self.open(self.client.own_database())?;
        let mut names = engine::state(&mut leader)?.map(|state| state.names);
        names.iter_mut().for_each(|names| names.sort_unstable());
        Ok(names)
    }

    /// Returns the term of the leader and its members, if it runs this project's libdqlite. The client must be allowed to open the
    /// database `name`. An only member has the address at which it was reached, since one that was moved still lists its old one.
    pub fn identity(&self, name: &str) -> Result<Option<(u64, Vec<NodeInfo>)>> {
        let (mut leader, _) = self.open(name)?;
        let Some(state) = engine::state(&mut leader)? else {
            return Ok(None);
        };
        let mut members = leader.run(|channel, call| channel.nodes(call))?;
        if let [only] = &mut members[..] {
            only.address = leader.address.to_string();
        }
        Ok(Some((state.term, members)))
    }

    /// Returns what the leader knows of the room for the data, if it can tell.
    pub fn limits(&self) -> Result<Option<Limits>> {
        engine::limits(&mut self.open(self.client.own_database())?.0)
    }

    /// Reports whether the leader has a quota. Other servers have none, nor has a directory that was written without one.
    #[cfg(with_node)]
    pub(crate) fn has_quota(&self) -> Result<bool> {
        let mut leader = Link::to(&self.client, &self.client.leader()?, self.patience)?;
        Ok(engine::limits(&mut leader)?.is_some_and(|limits| limits.has_quota))
    }

    /// Returns what the node at `address` says of itself, if it runs quorate 0.6 or later.
    pub fn facts(&self, address: &str) -> Result<Option<Facts>> {
        engine::facts(&mut Link::to(&self.client, address, self.patience)?)
    }

    /// Reports whether the leader has extensions of SQLite. The client must be allowed to open the database `name`.
    pub fn has_extensions(&self, name: &str) -> Result<bool> {
        let facts = engine::facts(&mut self.open(name)?.0)?;
        Ok(facts.is_some_and(|facts| !facts.extensions.is_empty()))
    }

    /// Connects to the leader, to read its log.
    pub fn feed(&self) -> Result<feed::Feed> {
        feed::Feed::new(
            self.client.clone(),
            self.open(self.client.own_database())?.0,
        )
    }

    /// Returns the size of a database in bytes, or `None` if nothing was ever written to it.
    pub fn size(&self, name: &str) -> Result<Option<u64>> {
        Ok(self.open(name)?.1)
    }

    /// Writes the database to the new file `path`, as it is at one moment during the call. `progress` gets the bytes so far,
    /// and about how many there are. Returns false, and makes no file, if the database is deleted or was never written.
    pub fn save(
        &self,
        name: &str,
        path: &Path,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<bool> {
        let mut attempts = 0;
        loop {
            let (mut leader, Some(size)) = self.open(name)? else {
                return Ok(false);
            };
            let image = Image::create(path)?;
            let mut done = 0;
            let read = engine::read_any(&mut leader, name, size, &mut |number, page| {
                done += page.len() as u64;
                progress(done, size.max(done));
                image.put(number, page)
            });
            attempts += 1;
            match read {
                // The engine says so if it has no such database, and any node shows a deletion in the first page.
                Ok(()) if done > 0 || leader.channel.has_own_engine() => return image.finish(),
                Ok(()) => {
                    image.remove()?;
                    let message = format!(
                        "the node has sent no page of the database {name}, which may have been deleted meanwhile"
                    );
                    return Err(Error::new(ErrorKind::Database, message));
                }
                Err(error) if error.kind() == ErrorKind::Disconnected && attempts < ATTEMPTS => {
                    image.remove()?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns the progress of the node at `address`, if it runs this project's libdqlite.
    pub(crate) fn state(&self, address: &str) -> Result<Option<engine::State>> {
        engine::state(&mut Link::to(&self.client, address, self.patience)?)
    }

    /// Returns a database that has tables on the node at `address`, and none on the leader. Finds none unless both run this
    /// project's libdqlite, and the node catches up within `settle`.
    pub fn surplus(&self, address: &str, settle: Duration) -> Result<Option<String>> {
        let (mut leader, _) = self.open(self.client.own_database())?;
        let mut node = Link::to(&self.client, address, self.patience)?;
        compare::surplus(&mut leader, &mut node, settle)
    }

    /// Returns how far the node at `address` is behind the leader, after it had `settle` to catch up, and longer while it
    /// advances. Returns `None` unless both run this project's libdqlite.
    pub fn lag(&self, address: &str, settle: Duration) -> Result<Option<Lag>> {
        let (mut leader, _) = self.open(self.client.own_database())?;
        let mut node = Link::to(&self.client, address, self.patience)?;
        compare::lag(&mut leader, &mut node, settle)
    }

    /// Reports whether the node at `address` has entries in its log, and applies none of them for `settle`. Only this project's
    /// libdqlite tells.
    pub fn is_stalled(&self, address: &str, settle: Duration) -> Result<bool> {
        compare::is_stalled(&mut Link::to(&self.client, address, self.patience)?, settle)
    }

    /// Compares the leader's copy of a database with that of the node at `address`, which has `settle` to catch up.
    pub fn compare(&self, name: &str, address: &str, settle: Duration) -> Result<Comparison> {
        let (mut leader, size) = self.open(name)?;
        let mut node = Link::to(&self.client, address, self.patience)?;
        match size {
            Some(size) => compare::copies(&mut leader, &mut node, name, size, settle),
            None => Ok(Comparison::Equal { written: 0 }),
        }
    }
}
