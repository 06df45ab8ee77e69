//! The results of a connection that wait on the server while it runs other statements. The caller gives each a key.

use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::pool::parking::Parking;
use crate::value::row::Row;

fn lost() -> Error {
    Error::new(
        ErrorKind::Disconnected,
        "the rest of the rows was lost with the session that had begun to send them",
    )
    .with_outcome(Outcome::Rejected)
}

impl Connection {
    fn parking(&mut self) -> Option<&mut dyn Parking> {
        if self.session.pool.is_forked() {
            return None;
        }
        self.session.lease.as_mut()?.session().ok()?.parking()
    }

    /// Reports whether the server can keep the rest of the rows in progress.
    pub(crate) fn can_park(&mut self) -> bool {
        self.parking().is_some_and(Parking::can_park)
    }

    /// Asks that such rows end soon, or takes that back. Never blocks.
    pub(crate) fn ask_to_park(&mut self, is_wanted: bool) {
        if let Some(parking) = self.parking() {
            parking.ask_to_park(is_wanted);
        }
    }

    /// Keeps the rest of the rows that have just ended, and reports whether there is one.
    pub(crate) fn keep_parked(&mut self, key: u64) -> bool {
        let Some(parked) = self.parking().and_then(Parking::take_parked) else {
            return false;
        };
        self.parked.push((key, parked));
        true
    }

    /// Passes the next rows of a rest to `take`, within the bounds of one call. Reports whether more are left.
    pub(crate) fn read_parked(&mut self, key: u64, take: &mut dyn FnMut(&Row<'_>)) -> Result<bool> {
        self.session.pool.check_process()?;
        let index = self.parked.iter().position(|(own, _)| *own == key);
        let (_, parked) = self.parked.swap_remove(index.ok_or_else(lost)?);
        if !self.parking().is_some_and(|one| one.has_parked(&parked)) {
            return Err(lost());
        }
        (self.reading, self.session.batch_may_end) = (Some(self.next_deadline()), None);
        let read = self
            .read(|session, call| session.parking().ok_or_else(lost)?.resume(&parked, call))
            .map_err(|error| self.reading_failed(error))
            .and_then(|()| {
                self.advance_while(&mut |row| {
                    take(row);
                    true
                })
            });
        self.cancel.set_reading(false);
        if read.is_err()
            && let Some(parking) = self.parking()
        {
            parking.drop_parked(&parked);
        }
        read.map(|_| self.keep_parked(key))
    }

    /// Drops the rests whose keys fit. Never blocks.
    pub(crate) fn drop_parked(&mut self, fits: impl Fn(u64) -> bool) {
        while let Some(index) = self.parked.iter().position(|(key, _)| fits(*key)) {
            let (_, parked) = self.parked.swap_remove(index);
            if let Some(parking) = self.parking() {
                parking.drop_parked(&parked);
            }
        }
    }
}
