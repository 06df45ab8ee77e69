//! Gives a database of the engine all pages of an SQLite file in one commit, whatever other clients do meanwhile.
//!
//! The leader collects them beside the database, for one connection and without a lock. The commit leaves a schema version far above the
//! old one. So each connection reads the schema again, and after a failover the version tells whether the commit was made.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use crate::dqlite::channel::Channel;
use crate::dqlite::cluster::ClusterClient;
use crate::dqlite::copies::link::select;
use crate::dqlite::copies::load::{
    ATTEMPTS, BUSY, Page, Pages, exec, lost_each_time, open, schema_version, set_header, used,
};
use crate::dqlite::probe::within;
use crate::dqlite::wire::extensions::{COPY_LOAD, COPY_STAGE, THE_STAGED};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;

/// The pages of one request.
const STEP: u32 = 512;
/// A leader that takes longer for a step is looked up again. The commit has more time for each page: 4 MB/s.
const PATIENCE: Duration = Duration::from_secs(15);
const FOR_PAGE: Duration = Duration::from_millis(1);
/// More changes of the schema than other clients make during one restore.
const CHANGES: u32 = 1 << 16;
/// `SQLITE_MISUSE`, with which an earlier engine answers an action that it lacks.
const UNKNOWN_ACTION: i32 = 21;
/// `SQLITE_TOOBIG`: the pages do not fit one entry, and the leader cannot send them in parts.
const TOO_LARGE: i32 = 18;

pub(crate) struct Replacement<'a> {
    pub(crate) client: &'a ClusterClient,
    pub(crate) name: &'a str,
    /// A query that runs under the write lock. It gives the reason why the database must stay as it is, or an empty text.
    pub(crate) objection: &'a str,
    pub(crate) count: u32,
    pub(crate) read: &'a dyn Fn(u32) -> Result<Page>,
}

/// The schema versions around the commit.
#[derive(Clone, Copy)]
struct Versions {
    old: u32,
    new: u32,
}

impl Replacement<'_> {
    /// Tells `progress` how many pages it has sent. Fails with [`ErrorKind::Unsupported`] if the leader cannot take them at once.
    pub(crate) fn run(&self, progress: impl FnMut(u32)) -> Result<()> {
        let (attempts, in_doubt, progress) =
            (Cell::new(0), Cell::new(None), RefCell::new(progress));
        let attempt = |channel: &mut Channel, call: &Call<'_>| {
            let present = within(PATIENCE, call, |call| {
                open(channel, self.name, call)?;
                schema_version(channel, call)
            })?;
            if let Some(versions) = in_doubt.get()
                && self.was_committed(versions, channel, call)?
            {
                return Ok(());
            }
            in_doubt.set(None);
            if attempts.replace(attempts.get() + 1) >= ATTEMPTS {
                return Err(lost_each_time());
            }
            // SQLite shows a version as a signed number.
            let above = fastrand::u32(2 * CHANGES..1 << 28);
            let new = present.wrapping_add(above) % (1 << 30);
            self.stage(new, channel, &mut *progress.borrow_mut(), call)?;
            let old = self.lock(channel, call)?;
            within(PATIENCE + FOR_PAGE * self.count, call, |call| {
                self.switch(Versions { old, new }, &in_doubt, channel, call)
            })
        };
        match self.client.on_leader_soon(attempt) {
            Ok(_) => Ok(()),
            Err(error) if in_doubt.get().is_some() => Err(error.with_outcome(Outcome::Unknown)),
            Err(error) => Err(error.with_outcome(Outcome::Rejected)),
        }
    }

    /// Commits the staged pages, under the write lock.
    fn switch(
        &self,
        versions: Versions,
        in_doubt: &Cell<Option<Versions>>,
        channel: &mut Channel,
        call: &Call<'_>,
    ) -> Result<()> {
        let objection = select(channel, self.objection, call)?;
        if !objection.is_empty() {
            exec(channel, "ROLLBACK", call)?;
            let objection = String::from_utf8_lossy(&objection);
            let message = format!("the database {} {objection}", self.name);
            return Err(Error::new(ErrorKind::Misuse, message));
        }
        if !Pages::default().send_as(COPY_LOAD, THE_STAGED, channel, call)? {
            return Err(channel.unexpected("COPY"));
        }
        in_doubt.set(Some(versions));
        exec(channel, "COMMIT", call)?;
        match follows(schema_version(channel, call)?, versions.new) {
            true => Ok(()),
            false => Err(self.changed()),
        }
    }

    /// Sends all pages, and compares what the leader holds with them.
    fn stage(
        &self,
        version: u32,
        channel: &mut Channel,
        progress: &mut dyn FnMut(u32),
        call: &Call<'_>,
    ) -> Result<()> {
        let too_old = || unsupported("the leader does not run the engine of quorate 0.5 or later");
        if !channel.has_own_engine() {
            return Err(too_old());
        }
        let mut total = used(1..self.count + 1).count() as u64;
        for start in (1..=self.count).step_by(STEP as usize) {
            let last = self.count.min(start.saturating_add(STEP - 1));
            let (mut pages, mut digest) = (Pages::default(), 0);
            for number in used(start..last + 1) {
                let mut page = (self.read)(number)?;
                if number == 1 {
                    set_header(&mut page, self.count, version);
                }
                digest = twox_hash::XxHash64::oneshot(digest, &page);
                pages.push(number, &page);
            }
            let first = std::mem::take(&mut total);
            if !within(PATIENCE, call, |call| {
                pages.send_as(COPY_STAGE, first, channel, call)
            })? {
                let error = channel.unexpected("COPY");
                return Err(match error.code() {
                    Some(UNKNOWN_ACTION) => too_old(),
                    Some(TOO_LARGE) => unsupported(
                        "a file of more than 2 GiB needs storage=disk and quorate 0.7 or later on all nodes",
                    ),
                    _ => error,
                });
            }
            if channel.body() != digest.to_le_bytes() {
                let message = "pages were damaged on their way to the leader: check the network, and try again";
                return Err(Error::new(ErrorKind::Protocol, message));
            }
            progress(last);
        }
        Ok(())
    }

    /// Takes the write lock, and returns the schema version. Each earlier commit is then applied, or lost for good.
    fn lock(&self, channel: &mut Channel, call: &Call<'_>) -> Result<u32> {
        // A later statement of a text keeps its place in the queue, however slow other writers are (engine/src/requests/WRITERS.md).
        let sql = "BEGIN; COMMIT; BEGIN IMMEDIATE";
        let bounded = &call.at_most(Deadline::after(BUSY.0));
        match exec(channel, sql, bounded).and_then(|()| schema_version(channel, bounded)) {
            Err(error) if error.kind() == ErrorKind::Timeout && call.check().is_ok() => {
                let message = format!(
                    "the write lock of the database {} was not free within {:?}: find its holder with .sessions",
                    self.name, BUSY.0
                );
                Err(Error::new(ErrorKind::Busy, message))
            }
            locked => locked,
        }
    }

    /// A second commit would undo what was written since the first.
    fn was_committed(
        &self,
        versions: Versions,
        channel: &mut Channel,
        call: &Call<'_>,
    ) -> Result<bool> {
        let found = self.lock(channel, call)?;
        within(PATIENCE, call, |call| exec(channel, "ROLLBACK", call))?;
        match (follows(found, versions.old), follows(found, versions.new)) {
            (is_old, is_new) if is_old != is_new => Ok(is_new),
            // A deleted database has its version only on one leader.
            _ if found == 0 => Ok(false),
            _ => Err(self.changed()),
        }
    }

    fn changed(&self) -> Error {
        let message = format!(
            "another client has replaced the database {} during the restore: look at its data",
            self.name
        );
        Error::new(ErrorKind::Misuse, message)
    }
}

fn follows(version: u32, earlier: u32) -> bool {
    version.wrapping_sub(earlier) < CHANGES
}

/// Returns the error for a database that cannot be replaced in one commit.
pub(crate) fn unsupported(cause: &str) -> Error {
    let message = format!(
        "{cause}: restore it under another name, or stop its programs, delete the database and restore without --replace"
    );
    Error::new(ErrorKind::Unsupported, message).with_outcome(Outcome::Rejected)
}
