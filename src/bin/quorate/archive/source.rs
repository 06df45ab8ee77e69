//! The cluster or the data directory that an archiver reads: the one that its argument names now.

use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use quorate::dqlite::ClusterClient;
use quorate::dqlite::copies::Copies;
use quorate::dqlite::copies::feed::Feed;
use quorate::dqlite::host::Guest;
use quorate::dqlite::node::copy::are_of_two_histories;
use quorate::{Config, Error, ErrorKind, Result};

use super::time::Time;
use crate::backup::place::UNNAMED;
use crate::common::tell;

/// How long a leader may be silent, and a search for one may take. Its successor keeps only some seconds of a busy log.
const PATIENCE: Duration = Duration::from_secs(2);
/// The time between two checks of the cluster that the addresses lead to.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);
/// How long the cluster must be gone before another one at its addresses is archived. An election takes less.
const GONE: Duration = Duration::from_secs(5);
/// A node that may run only for archivers is left at each tick of the clock, by all of them at once, and for so long.
const TICK: Duration = Duration::from_secs(3);
const ABSENCE: Duration = Duration::from_millis(150);

pub(super) struct Source {
    config: Config,
    /// It remembers the members of a cluster, or keeps the node of an embedded database running.
    client: Option<ClusterClient>,
    guest: Option<Guest>,
    /// The term of the last leader that was reached.
    term: u64,
    /// The tick in which the connection was made.
    tick: u64,
    probe: Option<JoinHandle<Vec<(u64, ClusterClient)>>>,
    /// Whether the addresses lead to two clusters.
    is_split: bool,
    probed: Instant,
    /// Set while the client finds no leader.
    lost: Option<Instant>,
}

impl Source {
    pub(super) fn new(config: &Config) -> Source {
        Source {
            config: config.with_name(UNNAMED),
            client: None,
            guest: None,
            term: 0,
            tick: 0,
            probe: None,
            is_split: false,
            probed: Instant::now(),
            lost: None,
        }
    }

    pub(super) fn connect(&mut self) -> Result<Feed> {
        self.guest.iter().try_for_each(Guest::check)?;
        let client = match &self.client {
            Some(client) => client,
            None => {
                let (guest, config) = enter(&self.config)?;
                let client = ClusterClient::for_data(config)?;
                self.guest = guest;
                self.client.insert(client)
            }
        };
        let mut feed = feed_of(client).or_else(|error| self.successor().ok_or(error))?;
        self.lost = None;
        (self.term, self.tick) = (feed.read(0, 0, false)?.term, tick());
        self.guest
            .iter()
            .try_for_each(|guest| guest.check_term(self.term))
            .inspect_err(|_| self.client = None)?;
        Ok(feed)
    }

    /// Returns the feed of the cluster that has taken the place of a lost one, as after a recovery. A client stays with its own.
    fn successor(&mut self) -> Option<Feed> {
        if self.guest.is_some() || self.lost.get_or_insert_with(Instant::now).elapsed() < GONE {
            return None;
        }
        let client = ClusterClient::for_data(self.config.clone()).ok()?;
        let feed = feed_of(&client).ok()?;
        self.client = Some(client);
        Some(feed)
    }

    /// Follows the end of a connection. The node of a directory then stops, unless it has other users.
    pub(super) fn disconnect(&mut self) {
        let outstays = self.should_step_out();
        if (self.guest.as_ref()).is_some_and(|guest| guest.holds_node() || guest.check().is_err()) {
            self.client = None;
            self.guest = None;
        }
        self.probe = None;
        if outstays {
            thread::sleep(ABSENCE);
        }
    }

    /// Reports whether it is time to find out, by leaving it, whether anybody else needs the node.
    pub(super) fn should_step_out(&self) -> bool {
        self.tick != tick() && self.guest.as_ref().is_some_and(Guest::may_outstay)
    }

    /// Fails if the connection has to end, since it is not to what the source names, or is in somebody's way.
    pub(super) fn check(&mut self) -> Result<()> {
        if let Some(guest) = &self.guest {
            guest.check()?;
            if guest.holds_node() {
                return Ok(());
            }
        }
        if let Some(probe) = self.probe.take_if(|probe| probe.is_finished()) {
            self.probed = Instant::now();
            let found = probe
                .join()
                .expect("BUG: the probe has panicked")
                .into_iter();
            let (mut others, ours): (Vec<_>, Vec<_>) =
                found.partition(|(term, _)| are_of_two_histories((self.term, *term)));
            let is_split = !others.is_empty() && !ours.is_empty();
            if !std::mem::replace(&mut self.is_split, is_split) && is_split {
                tell(
                    "quorate: warning: the source also leads to another cluster, which is not archived: stop the one that is not wanted",
                );
            }
            if let Some((_, client)) = others.pop().filter(|_| !is_split) {
                self.client = Some(client);
                let message = "the source names another cluster now";
                return Err(Error::new(ErrorKind::Disconnected, message));
            }
        }
        if self.probe.is_none() && self.probed.elapsed() >= PROBE_INTERVAL {
            let (config, own) = (self.config.clone(), self.term);
            self.probe = Some(super::spawn(move || leaders(&config, own))?);
        }
        Ok(())
    }
}

fn tick() -> u64 {
    Time::now().since(Time(0)).as_secs() / TICK.as_secs()
}

fn enter(config: &Config) -> Result<(Option<Guest>, Config)> {
    match config.directory() {
        Some(path) => Guest::enter(config, path).map(|(guest, config)| (Some(guest), config)),
        None => Ok((None, config.clone())),
    }
}

fn feed_of(client: &ClusterClient) -> Result<Feed> {
    Copies::new(client.within(PATIENCE), PATIENCE).feed()
}

/// Returns the term of the leader that each address of the source leads to, and a client. A node that is down tells nothing.
/// `own` is a term of the cluster that is archived.
fn leaders(config: &Config, own: u64) -> Vec<(u64, ClusterClient)> {
    let ways = enter(config)
        .into_iter()
        .flat_map(|(_, config)| match config.hosts() {
            [] if config.directory().is_none() => vec![config],
            hosts => hosts.iter().map(|host| config.with_host(host)).collect(),
        });
    let ask = |config| {
        let client = ClusterClient::with_config(config)?;
        let term = feed_of(&client)?.read(0, 0, false)?.term;
        Ok::<_, Error>((term, client))
    };
    let mut found: Vec<_> = ways.flat_map(ask).collect();
    // One address alone does not tell a successor from a first node that has lost its disk.
    let is_replaced = config.hosts().len() > 1
        && !found.is_empty()
        && found
            .iter()
            .all(|(term, _)| are_of_two_histories((own, *term)));
    if is_replaced
        && ClusterClient::for_data(config.clone())
            .and_then(|all| feed_of(&all))
            .is_err()
    {
        found.clear();
    }
    found
}
