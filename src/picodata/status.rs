//! What an instance says of itself, from 26.2 on (`http_server/health.rs`). Anyone may ask.

use serde_json::Value as Json;

use crate::error::Result;
use crate::net::call::Call;
use crate::picodata::discovery::{optional, release, text};
use crate::pool::driver::{Session, read_rows};
use crate::postgres::session::PostgresSession;
use crate::topology::{Instance, replication};

const STATUS: &str = "SELECT pico_instance_health_status(pico_instance_uuid())";

/// Each part is `None` if the instance has not told it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Status {
    /// The index of raft's log that it has applied.
    pub(super) applied: Option<u64>,
    pub(super) stored: Option<Stored>,
    /// Whether its tier is synchronous.
    pub(super) is_synchronous: Option<bool>,
}

/// The buckets that an instance stores. Unlike its map, this is never behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(super) at_rest: u64,
    /// Those that it sends or receives, or still has to delete.
    pub(super) moving: u64,
}

impl Status {
    /// Asks `instance`, unless it is too old to tell.
    ///
    /// # Errors
    ///
    /// The error that broke the connection.
    pub(super) fn read(
        instance: &Instance,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Status> {
        let mut status = Status::default();
        if release(&instance.version) < (26, 2) {
            status.is_synchronous = Some(false);
        } else {
            optional(read_rows(session, STATUS, call, |row| {
                status = Status::parse(&row.first().and_then(text).unwrap_or_default());
            }))?;
        }
        Ok(status)
    }

    /// Returns the buckets of an instance that is known to tell them.
    pub(super) fn stored_at(
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<Option<Stored>> {
        let told = session.ask_optional(STATUS, call)?;
        Ok(told
            .ok()
            .flatten()
            .and_then(|json| Status::parse(&json).stored))
    }

    pub(crate) fn parse(json: &str) -> Status {
        let status: Json = serde_json::from_str(json).unwrap_or_default();
        let sum = |states: &[&str]| {
            let mut counts = states.iter().map(|one| status["buckets"][one].as_u64());
            counts.try_fold(0_u64, |sum, count| sum.checked_add(count?))
        };
        let counts = sum(&["active", "pinned"]).zip(sum(&["sending", "receiving", "garbage"]));
        Status {
            is_synchronous: replication::is_synchronous(&status),
            applied: status["raft"]["appliedIndex"].as_u64(),
            stored: counts.map(|(at_rest, moving)| Stored { at_rest, moving }),
        }
    }
}
