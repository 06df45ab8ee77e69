//! Results whose rest waits on the node, while the session does something else (`engine/src/requests/RESULTS.md`).
//!
//! A caller may ask for that. The session also asks by itself, after the first message of a statement whose last result was
//! closed that early. It then resumes the rows unnoticed if they are read on, and otherwise closes them without a round trip.

use std::sync::Arc;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::wire::request::Request;
use crate::error::Result;
use crate::net::call::Call;
use crate::pool::driver::ExecResult;
use crate::pool::parking::{Parked, Parking};
use crate::sql::Writes;

/// The bytes of rows that a caller gets when it resumes a result. Making them takes the node longer than a round trip.
const WINDOW: u64 = 512 * 1024;

#[derive(Default)]
pub(super) struct ParkingState {
    /// Tells the results of this session from those of an earlier one.
    owner: Arc<()>,
    /// Whether the rows in progress end for their caller where the node parks them.
    is_asked: bool,
    /// The result that has ended so, until the caller takes it.
    ended: Option<u64>,
    /// The prepared statements whose last result was closed in its first message.
    brief: Vec<u32>,
    /// The results that were dropped while the node could not be told.
    dropped: Vec<u64>,
}

impl ParkingState {
    /// Reports whether a caller has a result that would be lost with the session.
    pub(super) fn has_results(&self) -> bool {
        Arc::strong_count(&self.owner) > 1
    }
}

impl DqliteSession {
    fn may_park(&self) -> bool {
        self.writes == Writes::Nothing && self.reading.is_open() && self.has_stoppable_rows()
    }

    /// Reports whether the node keeps the rest of any result.
    pub(super) fn has_rest_on_node(&self) -> bool {
        self.channel.parked.or(self.parking.ended).is_some() || self.parking.has_results()
    }

    /// Notes that the rows in progress are closed while the node has more.
    pub(super) fn note_closed_early(&mut self) {
        // A result that is small enough to be read locally is better off there.
        let is_untried =
            (self.local.as_mut()).is_some_and(|local| std::mem::take(&mut local.was_spared));
        if let Some(statement) = self.reading.statement()
            && self.may_park()
            && self.reading.is_in_first_part()
            && !is_untried
            && !self.parking.brief.contains(&statement)
        {
            self.parking.brief.push(statement);
        }
    }

    /// Queues a PARK behind the request, if its first message is likely to be all that is read.
    #[inline]
    pub(super) fn park_if_brief(&mut self, request: &Request<'_>) {
        if let Request::Query { stmt, .. } = request
            && let Some(index) = self.parking.brief.iter().position(|one| one == stmt)
        {
            self.parking.brief.swap_remove(index);
            self.channel.queue_unanswered(&Request::Park);
        }
    }

    /// Handles the end of an answer with rows, and reports whether the rows go on.
    #[inline]
    pub(super) fn has_parked_rest(&mut self) -> bool {
        if self.channel.is_paused && !self.parking.is_asked {
            return true;
        }
        self.parking.ended = self
            .channel
            .parked
            .take()
            .filter(|_| self.channel.is_paused);
        false
    }

    /// Asks for all of that rest, if the last response has left one.
    pub(super) fn resume_if_paused(&mut self, call: &Call<'_>) -> Result<()> {
        let (true, Some(id)) = (self.channel.is_paused, self.channel.parked) else {
            return Ok(());
        };
        call.check()?;
        self.channel.go_on_after_pause();
        let bytes = u64::MAX;
        self.channel.queue(&Request::Resume { id, bytes })?;
        if self.parking.is_asked {
            self.channel.queue_unanswered(&Request::Park);
        }
        self.channel.flush(call)
    }

    /// Drops what the node may still have of rows that have ended or were abandoned. Never blocks.
    #[inline]
    pub(super) fn drop_rest(&mut self) {
        (self.parking.is_asked, self.channel.is_paused) = (false, false);
        self.parking.dropped.extend(self.channel.parked.take());
        if !self.parking.dropped.is_empty() {
            self.tell_dropped();
        }
    }

    /// A stop may have lent the channel to a thread, or may yet remove what is queued. The next call then tells the node.
    fn tell_dropped(&mut self) {
        let stream = &self.channel.stream;
        if !self.stop.is_asked() && stream.sent() == stream.queued() {
            for id in self.parking.dropped.drain(..) {
                self.channel.tell(&Request::DropRows { id });
            }
        }
    }
}

impl Parking for DqliteSession {
    fn can_park(&mut self) -> bool {
        self.may_park()
    }

    fn ask_to_park(&mut self, is_wanted: bool) {
        self.parking.is_asked = is_wanted && self.may_park();
        if self.parking.is_asked && self.channel.has_unanswered() {
            self.channel.tell(&Request::Park);
        }
    }

    fn take_parked(&mut self) -> Option<Parked> {
        let id = self.parking.ended.take()?;
        let owner = Arc::clone(&self.parking.owner);
        Some(Parked { owner, id })
    }

    fn has_parked(&mut self, parked: &Parked) -> bool {
        Arc::ptr_eq(&parked.owner, &self.parking.owner) && !self.channel.is_broken()
    }

    fn resume(&mut self, parked: &Parked, call: &Call<'_>) -> Result<()> {
        self.await_stopped(call)?;
        self.drop_rest();
        self.channel.note_statement("", 0);
        (self.writes, self.written) = (Writes::Nothing, ExecResult::default());
        let (id, bytes) = (parked.id, WINDOW);
        self.reading.expect(Kind::QUERY);
        self.converse(&Request::Resume { id, bytes }, call)?;
        self.parking.is_asked = true;
        self.begin_rows(Kind::QUERY, None)
    }

    fn drop_parked(&mut self, parked: &Parked) {
        if self.has_parked(parked) {
            self.parking.dropped.push(parked.id);
            self.tell_dropped();
        }
    }
}
