//! The backend of a pool whose hosts are substitutes for each other, and together its only endpoint.

use std::sync::Arc;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::{AskIdle, Attempt, Backend, Route, Session, Target};
use crate::postgres::hosts::Hosts;
use crate::postgres::login::Login;
use crate::postgres::options::PrepareObserver;

pub(crate) struct PostgresBackend {
    pub(crate) login: Login,
    pub(crate) hosts: Hosts,
}

impl PostgresBackend {
    pub(crate) fn new(config: &Config, observer: Option<Arc<dyn PrepareObserver>>) -> Result<Self> {
        Ok(PostgresBackend {
            login: Login::new(config, observer)?,
            hosts: Hosts::new(config),
        })
    }
}

impl Backend for PostgresBackend {
    fn route(&self, target: &Target<'_>, _call: &Call<'_>) -> Result<Option<Route>> {
        let endpoint = || Route::to(Arc::clone(self.hosts.name()));
        Ok(target.avoid.is_empty().then(endpoint))
    }

    fn connect(
        &self,
        _endpoint: &str,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<Box<dyn Session>> {
        (attempt.begins)();
        Ok(Box::new(self.hosts.connect(&self.login, call)?))
    }

    fn report(&self, _endpoint: &str, _error: &Error) -> bool {
        false
    }

    fn refresh(&self, _ask: AskIdle<'_>, _call: &Call<'_>) -> Result<()> {
        self.hosts.drop_first();
        Ok(())
    }

    fn reset(&self) {
        self.login.reset();
        self.hosts.reset();
    }

    fn wait_for_threads(&self, deadline: Deadline) {
        self.login.cancellations().wait(deadline);
    }

    fn close(&self, deadline: Deadline) -> Result<()> {
        self.login.cancellations().close(deadline);
        Ok(())
    }
}
