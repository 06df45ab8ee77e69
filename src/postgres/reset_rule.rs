//! When the sessions of a pool are reset for their next user, and by which statements.

use crate::config::{Config, SessionReset};
use crate::sql::{self, Dialect, SessionEffect};

/// The parts of DISCARD ALL (manual, DISCARD), except those that drop prepared statements and plans. A rollback undoes the
/// first ones, which end in a division by zero unless the id of the server's process follows.
const UNDOABLE: &str = "RESET ALL; SET SESSION AUTHORIZATION DEFAULT; RESET ROLE; SET client_encoding TO 'UTF8'; \
                        SELECT pg_catalog.pg_advisory_unlock_all() WHERE 1 = 1 / (pg_catalog.pg_backend_pid() = ";
const REST: &str = "CLOSE ALL; UNLISTEN *; DISCARD TEMP; DISCARD SEQUENCES";

/// When and how the sessions of a pool are reset.
pub(crate) struct ResetRule {
    /// The least effect of a statement after which a session is reset.
    pub(crate) after: SessionEffect,
    /// The last statements; `None` if only a new session can run those of `on_connect`. May contain secrets.
    rest: Option<String>,
}

impl Default for ResetRule {
    fn default() -> Self {
        ResetRule {
            after: SessionEffect::Possible,
            rest: None,
        }
    }
}

impl ResetRule {
    pub(crate) fn new(config: &Config) -> Self {
        let after = match config.pool.session_reset {
            SessionReset::Always => SessionEffect::Hidden,
            SessionReset::Auto => SessionEffect::Possible,
            SessionReset::Explicit => SessionEffect::Visible,
        };
        let on_connect = || config.pool.on_connect.iter();
        let can_reset = on_connect().all(|one| sql::only_sets_up_session(one, Dialect::Postgres));
        let rest = can_reset.then(|| {
            let statements = [REST].into_iter().chain(on_connect()).chain(["COMMIT"]);
            statements.collect::<Vec<_>>().join("; ")
        });
        ResetRule { after, rest }
    }

    /// Returns the statements that follow BEGIN. They fail in another process of the server than `process`.
    pub(crate) fn text(&self, process: u32) -> Option<String> {
        let rest = self.rest.as_ref()?;
        Some(format!("{UNDOABLE}{process})::int4; {rest}"))
    }
}
