//! The calls of dqlite's types that open a pool, or may start the node of a directory.

use crate::api::pool::Pool;
#[cfg(not(with_node))]
use crate::api::without_node as home;
use crate::config::Config;
use crate::dqlite::ClusterClient;
#[cfg(with_node)]
use crate::embedded::app::App;
#[cfg(with_node)]
use crate::embedded::home;
use crate::error::Result;

impl ClusterClient {
    /// Creates a client from a connection string; see [`Config`]. It does not connect to any node yet.
    ///
    /// # Errors
    ///
    /// The same as for [`Pool::open`].
    pub fn open(url: &str) -> Result<Self> {
        Self::with_config(Config::parse(url)?)
    }

    /// Creates a client from a configuration.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Unsupported`](crate::ErrorKind::Unsupported) if the configuration is not for dqlite. Otherwise the same as for
    /// [`open`](ClusterClient::open).
    pub fn with_config(config: Config) -> Result<Self> {
        ClusterClient::start(config, home::backend)
    }

    /// Creates a client that copies data, for the program `quorate`. Like a pool, and unlike one that adds nodes, it uses no
    /// cluster that has just been founded while another of its addresses is silent.
    #[doc(hidden)]
    pub fn for_data(config: Config) -> Result<Self> {
        ClusterClient::start_as_pool(config, home::backend)
    }
}

#[cfg(with_node)]
impl App {
    /// Opens a pool on the database `name`.
    ///
    /// # Errors
    ///
    /// The same as for [`config`](App::config).
    pub fn open(&self, name: &str) -> Result<Pool> {
        Pool::with_config(self.config(name)?)
    }
}
