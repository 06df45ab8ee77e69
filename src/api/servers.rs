//! The backend of a pool for PostgreSQL's protocol. Only their answers tell which servers a connection string leads to.

use std::sync::Arc;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::picodata::backend::PicodataBackend;
use crate::pool::capabilities::Instances;
use crate::pool::cluster::Cluster;
use crate::pool::driver::{AskIdle, Attempt, Backend, Route, Session, Target};
use crate::pool::lookout::Silence;
use crate::sql::Texts;

/// Passes the calls to the backend of PostgreSQL once the servers are known to have no topology.
pub(super) struct Servers(PicodataBackend);

impl Servers {
    pub(super) fn new(config: &Config, cluster: Arc<Cluster>) -> Result<Self> {
        PicodataBackend::new(config, cluster).map(Servers)
    }

    #[inline]
    fn chosen(&self) -> &dyn Backend {
        match self.0.postgres.is_chosen() {
            true => &self.0.postgres,
            false => &self.0,
        }
    }
}

impl Backend for Servers {
    fn route(&self, target: &Target<'_>, call: &Call<'_>) -> Result<Option<Route>> {
        match self.0.postgres.is_chosen() {
            // Each call comes here, so this one is not dispatched dynamically.
            true => self.0.postgres.route(target, call),
            false => self.0.route(target, call),
        }
    }

    fn connect(
        &self,
        endpoint: &str,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<Box<dyn Session>> {
        self.chosen().connect(endpoint, attempt, call)
    }

    fn report(&self, endpoint: &str, error: &Error) -> bool {
        self.chosen().report(endpoint, error)
    }

    fn await_loss(&self, silence: &Silence<'_>) -> Option<String> {
        self.chosen().await_loss(silence)
    }

    fn refresh(&self, ask: AskIdle<'_>, call: &Call<'_>) -> Result<()> {
        self.chosen().refresh(ask, call)
    }

    fn texts(&self) -> &Arc<Texts> {
        self.0.postgres.texts()
    }

    // The search for the servers may have left connections and threads, whatever it has found.
    fn reset(&self) {
        self.0.reset();
    }

    fn close(&self, deadline: Deadline) -> Result<()> {
        self.0.close(deadline)
    }

    fn wait_for_threads(&self, deadline: Deadline) {
        self.0.wait_for_threads(deadline);
    }

    fn instances(&self) -> Option<&dyn Instances> {
        self.0.instances()
    }
}
