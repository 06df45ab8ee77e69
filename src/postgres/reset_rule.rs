//! When the sessions of a pool are reset for their next user, and by which statements.

use crate::config::{Config, SessionReset};
use crate::sql::{self, Dialect, SessionEffect};

/// The parts of DISCARD ALL (manual, DISCARD), except those that drop prepared statements and plans. A pooler passes the
/// encoding on by SET, which RESET undoes.
const RESET: &str = "RESET ALL; SET SESSION AUTHORIZATION DEFAULT; RESET ROLE; SET client_encoding TO 'UTF8'; CLOSE ALL; \
                     UNLISTEN *; SELECT pg_catalog.pg_advisory_unlock_all(); DISCARD TEMP; DISCARD SEQUENCES";

/// When and how the sessions of a pool are reset.
pub(crate) struct ResetRule {
    /// The least effect of a statement after which a session is reset.
    pub(crate) after: SessionEffect,
    /// The statements that follow BEGIN; `None` if only a new session can run those of `on_connect`. May contain secrets.
    pub(crate) text: Option<String>,
}

impl Default for ResetRule {
    fn default() -> Self {
        ResetRule {
            after: SessionEffect::Possible,
            text: None,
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
        // A pooler passes this name on by SET too.
        let name = config.postgres.application_name.as_ref().map(|name| {
            let name = name.replace('\\', "\\\\").replace('\'', "''");
            format!("SET application_name TO E'{name}'")
        });
        let on_connect = || config.pool.on_connect.iter();
        let can_reset = on_connect().all(|one| sql::only_sets_up_session(one, Dialect::Postgres));
        let text = can_reset.then(|| {
            let statements = [RESET].into_iter().chain(name.as_deref());
            let statements: Vec<_> = statements.chain(on_connect()).chain(["COMMIT"]).collect();
            statements.join("; ")
        });
        ResetRule { after, text }
    }
}
