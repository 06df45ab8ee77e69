//! Writes the pages of an SQLite file to an empty database of the engine, in transactions of a few megabytes.
//!
//! Until the last one, the database has no tables, and the pages so far are on its freelist, so it is valid at every moment. The first
//! page of each step serves as the trunk of that list, and gets its content at the end, as page 1 does. Each step leaves a schema
//! version of its own, which tells after a failover whether it was committed, and whether anybody else has written.
//!
//! The offsets are those of <https://www.sqlite.org/fileformat2.html>.

use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

use crate::dqlite::channel::Channel;
use crate::dqlite::cluster::ClusterClient;
use crate::dqlite::copies::link::select;
use crate::dqlite::wire::extensions::{COPY_LOAD, REQUEST_COPY};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
pub(crate) use crate::net::replica::{PAGE_SIZE, Page};

/// SQLite never uses the page at 1 GiB.
const LOCK_PAGE: u32 = 0x4000_0000 / PAGE_SIZE as u32 + 1;
/// The pages of a step, for a small file and for one of at least [`LARGE`] pages. A trunk has room for 1,016 leaves. With these
/// numbers, no step begins or ends with the [`LOCK_PAGE`].
const STEPS: (u32, u32) = (200, 1000);
const LARGE: u32 = 8000;
/// The distance between the schema versions of two steps. Another client's change adds 1.
const VERSION_STEP: u32 = 1009;
/// How often the commit of a step is tried.
pub(super) const ATTEMPTS: u32 = 8;
/// For how long a step waits for the write lock, and its pause between two attempts.
pub(super) const BUSY: (Duration, Duration) = (Duration::from_secs(30), Duration::from_millis(20));

pub(crate) struct Load<'a> {
    pub(crate) client: &'a ClusterClient,
    pub(crate) name: &'a str,
    /// The schema version at which the database is known to be empty.
    pub(crate) version: u32,
}

impl Load<'_> {
    /// Loads `count` pages, and tells `progress` how many it has sent. Returns false, and leaves the database empty, if the leader
    /// cannot load pages.
    pub(crate) fn run(
        mut self,
        count: u32,
        read: impl Fn(u32) -> Result<Page>,
        mut progress: impl FnMut(u32),
    ) -> Result<bool> {
        let step = if count < LARGE { STEPS.0 } else { STEPS.1 };
        let mut version = fastrand::u32(1 << 20..1 << 30);
        let (mut trunks, mut next) = (Vec::new(), 2);
        while next + step <= count {
            let leaves = used(next + 1..next + step);
            let mut pages = Pages::default();
            pages.push(1, &empty_database(next + step - 1, next, version));
            pages.push(next, &trunk(trunks.last().copied(), leaves.clone()));
            pages.read(leaves, &read)?;
            let committed = self.commit(&pages, version, next == 2);
            if !committed.map_err(|error| error.with_outcome(Outcome::Rejected))? {
                return Ok(false);
            }
            trunks.push(next);
            next += step;
            version += VERSION_STEP;
            progress(next - 1);
        }
        let (mut pages, mut first) = (Pages::default(), read(1)?);
        set_header(&mut first, count, version);
        pages.push(1, &first);
        pages.read(trunks.into_iter().chain(used(next..count + 1)), &read)?;
        self.commit(&pages, version, next == 2)
    }

    /// Commits pages that have this schema version, once.
    fn commit(&mut self, pages: &Pages, version: u32, is_first: bool) -> Result<bool> {
        let (attempts, is_in_doubt) = (Cell::new(0), Cell::new(false));
        let attempt = |channel: &mut Channel, call: &Call<'_>| {
            let found = begin(channel, self.name, call)?;
            if found == version {
                return exec(channel, "ROLLBACK", call).map(|()| true);
            }
            // A deleted database has its version only on this leader, and until its last connection ends.
            if found != self.version && !(is_first && found == 0) {
                // The end of the connection would free the lock only some time after the call has returned.
                exec(channel, "ROLLBACK", call)?;
                let message = format!(
                    "another client has changed the database {} during the restore: stop that client first",
                    self.name
                );
                return Err(Error::new(ErrorKind::Misuse, message));
            }
            is_in_doubt.set(false);
            // The engine of 0.3.0 refuses the request.
            if !channel.has_own_engine() || !Pages::default().send(channel, call)? {
                return exec(channel, "ROLLBACK", call).map(|()| false);
            }
            if attempts.replace(attempts.get() + 1) >= ATTEMPTS {
                exec(channel, "ROLLBACK", call)?;
                return Err(lost_each_time());
            }
            if !pages.send(channel, call)? {
                return Err(channel.unexpected("COPY"));
            }
            is_in_doubt.set(true);
            exec(channel, "COMMIT", call)?;
            // Another client may have added to the schema by now.
            if schema_version(channel, call)?.wrapping_sub(version) < VERSION_STEP {
                return Ok(true);
            }
            let message = format!(
                "the node has acknowledged pages that the database {} does not have: close its other connections, and restore it again",
                self.name
            );
            Err(Error::new(ErrorKind::Node, message))
        };
        let busy_until = Deadline::after(BUSY.0);
        let done = loop {
            match self.client.on_leader(attempt) {
                // The lock may still be that of a connection which was lost.
                Err(error)
                    if error.kind() == ErrorKind::Busy
                        && !busy_until.has_passed()
                        && self.client.pause(BUSY.1).is_ok() => {}
                done => break done,
            }
        };
        self.version = version;
        match done {
            Ok((_, _, is_loaded)) => Ok(is_loaded),
            Err(error) if is_in_doubt.get() => Err(error.with_outcome(Outcome::Unknown)),
            Err(error) => Err(error.with_outcome(Outcome::Rejected)),
        }
    }
}

pub(super) fn lost_each_time() -> Error {
    let message = "the leader was lost at each attempt of a restore: check the logs of the nodes, and their free disk space \
        and memory. With storage=memory, all data has to fit in that";
    Error::new(ErrorKind::Node, message)
}

/// The body of a request.
#[derive(Default)]
pub(super) struct Pages {
    count: u64,
    bytes: Vec<u8>,
}

impl Pages {
    pub(super) fn push(&mut self, number: u32, page: &Page) {
        self.count += 1;
        self.bytes
            .extend_from_slice(&u64::from(number).to_le_bytes());
        self.bytes.extend_from_slice(page);
    }

    fn read(
        &mut self,
        mut numbers: impl Iterator<Item = u32>,
        read: impl Fn(u32) -> Result<Page>,
    ) -> Result<()> {
        numbers.try_for_each(|number| read(number).map(|page| self.push(number, &page)))
    }

    /// Reports whether the node has taken them.
    fn send(&self, channel: &mut Channel, call: &Call<'_>) -> Result<bool> {
        self.send_as(COPY_LOAD, 0, channel, call)
    }

    pub(super) fn send_as(
        &self,
        action: u64,
        first: u64,
        channel: &mut Channel,
        call: &Call<'_>,
    ) -> Result<bool> {
        let (count, pages) = (self.count, &*self.bytes);
        channel.request(
            &Request::CopyWith {
                action,
                first,
                count,
                words: pages,
            },
            call,
        )?;
        Ok(channel.kind() == REQUEST_COPY)
    }
}

/// Takes the write lock of a database, and returns its schema version.
fn begin(channel: &mut Channel, name: &str, call: &Call<'_>) -> Result<u32> {
    open(channel, name, call)?;
    exec(channel, "BEGIN IMMEDIATE", call)?;
    schema_version(channel, call)
}

pub(super) fn open(channel: &mut Channel, name: &str, call: &Call<'_>) -> Result<()> {
    channel.request(&Request::Client { id: 0 }, call)?;
    let (flags, vfs) = (0, "volatile");
    channel.request(&Request::Open { name, flags, vfs }, call)?;
    let Response::Db { .. } = channel.response()? else {
        return Err(channel.unexpected("DB"));
    };
    Ok(())
}

pub(super) fn schema_version(channel: &mut Channel, call: &Call<'_>) -> Result<u32> {
    let version = select(
        channel,
        "SELECT '' || schema_version FROM pragma_schema_version",
        call,
    )?;
    let version = String::from_utf8_lossy(&version)
        .parse()
        .map(i32::cast_unsigned);
    version.map_err(|_| Error::new(ErrorKind::Protocol, "the schema version is not a number"))
}

pub(super) fn exec(channel: &mut Channel, sql: &str, call: &Call<'_>) -> Result<()> {
    let (db, params) = (0, &[]);
    channel.request(&Request::ExecSql { db, sql, params }, call)?;
    match channel.response()? {
        Response::Result { .. } => Ok(()),
        _ => Err(channel.unexpected("RESULT")),
    }
}

pub(super) fn used(numbers: Range<u32>) -> impl Iterator<Item = u32> + Clone {
    numbers.filter(|number| *number != LOCK_PAGE)
}

fn set(page: &mut Page, offset: usize, value: u32) {
    page[offset..offset + 4].copy_from_slice(&value.to_be_bytes());
}

/// Makes page 1 that of a database in WAL mode with `count` pages.
pub(super) fn set_header(page: &mut Page, count: u32, version: u32) {
    page[18..20].fill(2);
    set(page, 28, count);
    set(page, 40, version);
    // The size counts only if the change counter has this copy.
    page.copy_within(24..28, 92);
}

/// Returns page 1 of a database whose other pages are all free.
fn empty_database(count: u32, trunk: u32, version: u32) -> Page {
    let mut page = [0; PAGE_SIZE];
    page[..16].copy_from_slice(b"SQLite format 3\0");
    // The page size, the reserved bytes, and the fixed fractions.
    page[16..24].copy_from_slice(&[0x10, 0, 0, 0, 0, 64, 32, 32]);
    set_header(&mut page, count, version);
    set(&mut page, 32, trunk);
    set(&mut page, 36, count - 1 - u32::from(count > LOCK_PAGE));
    // The schema format, and UTF-8.
    set(&mut page, 44, 4);
    set(&mut page, 56, 1);
    // The schema is an empty leaf, whose content begins at the end of the page.
    page[100..107].copy_from_slice(&[0x0d, 0, 0, 0, 0, 0x10, 0]);
    page
}

fn trunk(next: Option<u32>, leaves: impl Iterator<Item = u32>) -> Page {
    let mut page = [0; PAGE_SIZE];
    set(&mut page, 0, next.unwrap_or(0));
    for (count, leaf) in (1..).zip(leaves) {
        set(&mut page, 4, count);
        set(&mut page, 4 + 4 * count as usize, leaf);
    }
    page
}
