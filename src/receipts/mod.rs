//! The option `exactly_once`: each commit leaves a receipt, by which a lost answer is settled.
//!
//! It is a backend around that of a database, whose sessions it wraps. So all calls and all languages have it, and the
//! pool sees only the results: a write that was applied, one that was not, or an error with a token.
//!
//! | file | contents |
//! | --- | --- |
//! | `table` | the table of receipts, and its statements |
//! | `token` | which commit of which receipt an error is about |
//! | `store` | the receipts of a pool that no session has, and how they are made and removed |
//! | `settle` | how the leader is asked about a commit, and kept from applying it later |
//! | `activity` | whether a transaction needs a receipt |
//! | `session` | the session that adds the receipts |
//! | `blocks` | all this for Picodata, which has no transactions; there, receipts also confirm queries |

mod activity;
pub(crate) mod blocks;
mod session;
pub(crate) mod settle;
mod store;
pub(crate) mod table;
pub(crate) mod token;

use std::sync::Arc;

use crate::config::Config;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::capabilities::Instances;
use crate::pool::driver::{AskIdle, Attempt, Backend, Route, Session, Target};
use crate::pool::lookout::Silence;
use crate::receipts::blocks::session::BlockSession;
use crate::receipts::session::ReceiptSession;
use crate::receipts::store::Store;
use crate::sql::Texts;

pub(crate) struct ReceiptBackend(Arc<Store>);

impl ReceiptBackend {
    pub(crate) fn new(config: &Config, backend: Box<dyn Backend>) -> Self {
        ReceiptBackend(Arc::new(Store::new(config, backend)))
    }

    fn wrap(&self, endpoint: &str, session: Box<dyn Session>) -> Result<Box<dyn Session>> {
        let store = Arc::clone(&self.0);
        Ok(match session.has_transactions() {
            true if store.config.confirms_by_receipts() => {
                session.close();
                return Err(Error::new(
                    ErrorKind::Config,
                    "consistency=linearizable is for dqlite and Picodata, since a PostgreSQL primary cannot prove that it was not \
                     replaced; leave it out, and read with target_session_attrs=primary",
                ));
            }
            true => Box::new(ReceiptSession::new(session, endpoint, store)),
            false => Box::new(BlockSession::new(session, endpoint, store)),
        })
    }
}

impl Backend for ReceiptBackend {
    fn route(&self, target: &Target<'_>, call: &Call<'_>) -> Result<Option<Route>> {
        let mut route = self.0.backend.route(target, call)?;
        if let Some(route) = &mut route
            && let Some(session) = route.session.take()
        {
            route.session = Some(self.wrap(&route.endpoint, session)?);
        }
        Ok(route)
    }

    fn knows_route(&self) -> bool {
        self.0.backend.knows_route()
    }

    fn connect(
        &self,
        endpoint: &str,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<Box<dyn Session>> {
        self.wrap(endpoint, self.0.backend.connect(endpoint, attempt, call)?)
    }

    fn report(&self, endpoint: &str, error: &Error) -> bool {
        self.0.backend.report(endpoint, error)
    }

    fn await_loss(&self, silence: &Silence<'_>) -> Option<String> {
        self.0.backend.await_loss(silence)
    }

    fn refresh(&self, ask: AskIdle<'_>, call: &Call<'_>) -> Result<()> {
        self.0.backend.refresh(ask, call)?;
        self.0.expire_blocks(call);
        Ok(())
    }

    fn texts(&self) -> &Arc<Texts> {
        self.0.backend.texts()
    }

    fn reset(&self) {
        self.0.backend.reset();
    }

    fn close(&self, deadline: Deadline) -> Result<()> {
        self.0.remove_free(deadline);
        self.0.backend.close(deadline)
    }

    fn wait_for_threads(&self, deadline: Deadline) {
        self.0.remove_free(deadline);
        self.0.backend.wait_for_threads(deadline);
    }

    fn instances(&self) -> Option<&dyn Instances> {
        self.0.backend.instances()
    }

    fn without_receipts(&self) -> Option<&dyn Backend> {
        Some(&*self.0.backend)
    }
}
