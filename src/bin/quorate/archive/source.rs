//! The cluster or the data directory that an archiver reads.

use std::time::Duration;

use quorate::dqlite::ClusterClient;
use quorate::dqlite::copies::Copies;
use quorate::dqlite::copies::feed::Feed;
use quorate::dqlite::node::{check_directory, copy};

use crate::backup::place::{Place, UNNAMED};
use crate::common::Stop;

/// How long a leader may be silent, and a search for one may take. Its successor keeps only some seconds of a busy log.
const PATIENCE: Duration = Duration::from_secs(2);

pub(super) struct Source {
    place: Place,
    /// It remembers the members of a cluster, or with `true` keeps the node of an embedded database running.
    client: Option<(ClusterClient, bool)>,
}

impl Source {
    pub(super) fn new(place: Place) -> Source {
        Source {
            place,
            client: None,
        }
    }

    pub(super) fn connect(&mut self) -> Result<Feed, Stop> {
        let (client, is_embedded) = self.client.take().map_or_else(|| self.open(), Ok)?;
        let feed = Copies::new(client.within(PATIENCE), PATIENCE).feed();
        // Another directory may have taken the place of the one that is open.
        if feed.is_ok() || !is_embedded {
            self.client = Some((client, is_embedded));
        }
        Ok(feed?)
    }

    fn open(&self) -> Result<(ClusterClient, bool), Stop> {
        let mut config = self.place.config.with_name(UNNAMED);
        if let Some(directory) = self.place.config.directory() {
            check_directory(directory)?;
            // To open the directory would start its node, and keep the service that owns it from doing so.
            if let Some(address) = copy::network_address(directory)? {
                config = self.place.at(&address)?;
            }
        }
        let is_embedded = config.directory().is_some();
        Ok((ClusterClient::with_config(config)?, is_embedded))
    }
}
