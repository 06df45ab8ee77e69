//! Waits until the masters have applied what the pool has written to global tables, before a statement joins such a table with
//! a sharded one. An instance cannot tell that of another one, so each master is asked over a connection of its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::logging::Logger;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::single_flight::{SingleFlight, Turn};
use crate::net::socket::Idle;
use crate::picodata::members::Members;
use crate::pool::cluster::Cluster;
use crate::pool::driver::{Attempt, Session};
use crate::postgres::picodata::own_writes::{Masters, Writes};
use crate::postgres::session::PostgresSession;

/// How long a master may be silent before it counts as one that cannot be reached. It may be behind for half of that.
const SILENCE: Duration = Duration::from_secs(4);

pub(super) struct MasterSessions {
    members: Arc<Members>,
    cluster: Arc<Cluster>,
    logger: Logger,
    /// The number of the last write that the masters are known to have.
    applied: AtomicU64,
    asking: SingleFlight,
    sessions: Mutex<Vec<(Arc<str>, PostgresSession)>>,
}

impl MasterSessions {
    pub(super) fn new(members: Arc<Members>, cluster: Arc<Cluster>, logger: Logger) -> Self {
        MasterSessions {
            members,
            cluster,
            logger,
            applied: AtomicU64::new(0),
            asking: SingleFlight::default(),
            sessions: Mutex::default(),
        }
    }

    /// Closes the connections, and forgets what the masters have, since there may be others by now.
    pub(super) fn reset(&self) {
        self.applied.store(0, Ordering::Release);
        self.sessions.lock().clear();
    }

    /// Returns false if the master stays behind.
    fn ask(&self, address: &Arc<str>, writes: Writes, call: &Call<'_>) -> Result<bool> {
        let call = &call.at_most(Deadline::after(SILENCE));
        let kept = {
            let mut sessions = self.sessions.lock();
            let index = sessions.iter().position(|(known, _)| known == address);
            index.map(|index| sessions.swap_remove(index).1)
        };
        let open = kept.and_then(|mut session| (session.idle() != Idle::Closed).then_some(session));
        let mut session = match open {
            Some(session) => session,
            None => self.members.connect(address, Attempt::ALONE, call)?,
        };
        let half = call.deadline.remaining().unwrap_or(SILENCE) / 2;
        let has_applied = session.catch_up(writes, Deadline::after(half), call)?;
        self.sessions.lock().push((Arc::clone(address), session));
        Ok(has_applied)
    }
}

impl Masters for MasterSessions {
    fn have(&self, writes: Writes) -> bool {
        self.applied.load(Ordering::Acquire) >= writes.number
    }

    fn catch_up(&self, writes: Writes, call: &Call<'_>) -> Result<()> {
        let ready = || self.have(writes).then_some(());
        let Turn::Leader(_guard) = self.asking.join(ready, call)? else {
            return Ok(());
        };
        for address in self.cluster.masters_in_any_role() {
            match self.ask(&address, writes, call) {
                Ok(true) => {}
                Ok(false) => {
                    return Err(Error::new(
                        ErrorKind::Busy,
                        format!(
                            "the master {address} has not applied a write of this pool to a global table; check that it can \
                             reach the raft leader"
                        ),
                    ));
                }
                // A statement on the rows of other masters can run all the same.
                Err(error) => {
                    call.check()?;
                    self.logger
                        .debug(format_args!("{address}: reading the raft index: {error}"));
                    self.cluster.report(&address, &error, &self.logger);
                }
            }
        }
        self.applied.fetch_max(writes.number, Ordering::AcqRel);
        Ok(())
    }
}
