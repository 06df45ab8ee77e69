//! The backend of a pool whose hosts are substitutes for each other, and together its only endpoint.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::config::Config;
use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::{AskIdle, Attempt, Backend, Route, Session, Target};
use crate::pool::lookout::Silence;
use crate::postgres::hosts::Hosts;
use crate::postgres::login::Login;
use crate::postgres::options::PrepareObserver;
use crate::sql::Texts;

pub(crate) struct PostgresBackend {
    pub(crate) login: Arc<Login>,
    pub(crate) hosts: Hosts,
    is_chosen: AtomicBool,
}

impl PostgresBackend {
    pub(crate) fn new(config: &Config, observer: Option<Arc<dyn PrepareObserver>>) -> Result<Self> {
        Ok(PostgresBackend {
            login: Arc::new(Login::new(config, observer)?),
            hosts: Hosts::new(config),
            is_chosen: AtomicBool::new(false),
        })
    }

    /// Reports whether the hosts are known to be substitutes for each other, so that this backend serves the calls.
    pub(crate) fn is_chosen(&self) -> bool {
        self.is_chosen.load(Ordering::Acquire)
    }

    pub(crate) fn choose(&self) {
        self.is_chosen.store(true, Ordering::Release);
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

    fn await_loss(&self, silence: &Silence<'_>) -> Option<String> {
        self.hosts.await_loss(&self.login, silence)
    }

    fn refresh(&self, _ask: AskIdle<'_>, _call: &Call<'_>) -> Result<()> {
        self.hosts.drop_first();
        Ok(())
    }

    fn texts(&self) -> &Arc<Texts> {
        self.login.texts()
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
