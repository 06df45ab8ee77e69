//! Queries that run on the caller's thread, on the replica of the pool's own node (`embedded/node/reader/README.md`).
//!
//! The reader gives the message that the node would send, and the session receives it like any other. Whenever it gives none, the
//! request is sent.

use std::sync::atomic::Ordering;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::local_state::Question;
use crate::dqlite::session::statements::Statement;
use crate::dqlite::wire::frame::Header;
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::tuple::Nuls;
use crate::net::call::Call;
use crate::net::replica::{LocalAnswer, LocalQuery};
use crate::net::socket::Idle;
use crate::sql::Writes;

/// The most bytes of a request that is tried locally.
const LONGEST_REQUEST: usize = 256 * 1024;

impl DqliteSession {
    fn may_read_locally(&self, statement: &Statement<'_>) -> bool {
        self.local.is_some()
            && statement.id.is_some()
            && statement.kind.facts.writes == Writes::Nothing
            && !statement.kind.pragma
            && match self.transaction.is_open() {
                true => self.channel.snapshot().is_some() && !self.transaction.is_aborted(),
                false => self.channel.is_plain(),
            }
            && self.is_idle()
    }

    /// Reports whether [`read_locally`](Self::read_locally) might wait for another process.
    pub(super) fn would_open_reader(&self, statement: &Statement<'_>) -> bool {
        self.local.as_ref().is_some_and(|local| local.opens_next())
            && self.may_read_locally(statement)
    }

    /// Reports whether the request is answered without being sent. It then counts as sent ahead.
    #[inline]
    pub(super) fn read_locally(
        &mut self,
        statement: &Statement<'_>,
        request: &Request<'_>,
        call: &Call<'_>,
    ) -> bool {
        let (Request::Query { stmt, .. }, true) = (request, self.may_read_locally(statement))
        else {
            return false;
        };
        let snapshot = self.channel.snapshot();
        // A transaction ends with its session, and its next statement has to say so.
        if snapshot.is_some() && self.channel.idle() != Idle::Ready {
            return false;
        }
        let Some(local) = self.local.as_deref_mut() else {
            return false;
        };
        if local.reader.is_none() {
            local.open(self.statements.size(), call);
        }
        let Some(reader) = &mut local.reader else {
            return false;
        };
        let mut sufficient_entry = None;
        if let (Some((bound, floor)), None) = (&local.shared.staleness, snapshot) {
            let (time, mark) = (reader.time(), floor.mark());
            let is_recent = |last: &Question| u128::from(time - last.time) < bound.as_nanos();
            sufficient_entry =
                (local.answered.filter(is_recent)).and_then(|last| floor.since(last.mark));
            local.asked = Some(Question { time, mark });
        }
        local.request.clear();
        let encoded = request.encode_with(Nuls::Refused, self.channel.offsets, &mut local.request);
        if encoded.is_err() || local.request.len() > LONGEST_REQUEST {
            local.request = Vec::new();
            return false;
        }
        let query = LocalQuery {
            // A comment at the end can be a part of the name of a column.
            sql: &statement.sql,
            request: &local.request,
            trusts_lease: local.shared.trusts_lease,
            sufficient_entry,
            snapshot,
        };
        let is_answered = match reader.read(&query, call) {
            // The node would send the rows in smaller parts.
            LocalAnswer::Rows(rows)
                if rows.len() - Header::SIZE <= self.channel.max_message as usize =>
            {
                self.channel.stream.supply(rows);
                (local.asked, local.has_read) = (None, true);
                local.shared.count.fetch_add(1, Ordering::Relaxed);
                self.savepoints.expect(None);
                self.ahead.note_submitted(*stmt, 0);
                true
            }
            LocalAnswer::Rows(_) | LocalAnswer::AskNode => false,
            LocalAnswer::Gone => {
                local.reader = None;
                return false;
            }
        };
        reader.release();
        is_answered
    }

    /// Notes that the first response to a statement has been received.
    #[inline]
    pub(super) fn note_response(&mut self) {
        if let Some(local) = &mut self.local
            && let Some(asked) = local.asked.take()
            && self.channel.is_rows()
        {
            local.answered = Some(asked);
        }
    }
}
