//! Remembers which of the cluster's tables a user may not read. Picodata writes each refusal into its audit log.

use std::time::{Duration, Instant};

use crate::error::{Error, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::picodata::discovery::{optional, read_all};
use crate::pool::driver::Session;
use crate::system;
use crate::value::ValueRef;

/// The tables that the worker reads, each with the time after which it asks again. Without the first two, a pool cannot follow
/// its cluster at all; every user may read them unless that was revoked.
const TABLES: [(&str, Duration); 4] = [
    ("_pico_instance", Duration::from_secs(60)),
    ("_pico_peer_address", Duration::from_secs(60)),
    ("_pico_replicaset", Duration::MAX),
    ("_pico_tier", Duration::MAX),
];
/// The shortest time between two refusals, however many calls need the right.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Rights(Mutex<Vec<Denial>>);

struct Denial {
    table: &'static str,
    when: Instant,
    lasts: Duration,
    error: Error,
}

impl Rights {
    /// Passes the rows of a query to `take`. Returns the server's refusal, without asking if the query names a table that the user
    /// was refused before.
    ///
    /// # Errors
    ///
    /// The error that broke the connection.
    pub(super) fn read(
        &self,
        session: &mut dyn Session,
        query: &str,
        call: &Call<'_>,
        take: impl FnMut(&[ValueRef<'_>]),
    ) -> Result<Option<Error>> {
        if let Some(known) = self.refusal(query) {
            return Ok(Some(known));
        }
        let refused = optional(read_all(session, query, call, take))?;
        self.0.lock().extend(refused.as_ref().and_then(denial));
        Ok(refused)
    }

    /// Returns the refusal of a table that a query names, if the server is not to be asked for it.
    pub(super) fn refusal(&self, query: &str) -> Option<Error> {
        let mut denials = self.0.lock();
        denials.retain(|one| system::elapsed(one.when) < one.lasts);
        let known = denials.iter().find(|one| query.contains(one.table));
        known.map(|known| known.error.copy())
    }

    /// Has the server asked again, since a call needs a right that may have been granted by now.
    pub(super) fn doubt(&self) {
        (self.0.lock()).retain(|one| system::elapsed(one.when) < PAUSE);
    }

    pub(super) fn forget(&self) {
        self.0.lock().clear();
    }
}

fn denial(error: &Error) -> Option<Denial> {
    let text = error.message();
    let names = |table: &str| text.contains(&format!("space '{table}' is denied"));
    let (table, lasts) = TABLES.into_iter().find(|(table, _)| names(table))?;
    Some(Denial {
        table,
        when: system::now(),
        lasts,
        error: error.copy(),
    })
}
