//! Shows SQLite a database of a cluster as a file with a rollback journal. The offsets are those of
//! <https://www.sqlite.org/fileformat2.html>, and the order of the calls is that of its `pager.c`.

use std::cell::Cell;
use std::ops::Range;

use ring::rand::{SystemRandom, generate};

use crate::error::{Error, ErrorKind, Result};
use crate::net::replica::{PAGE_SIZE, Page};
use crate::vfs::codes::{
    BUSY, OLD_SNAPSHOT, code_of, has_failed, invites_retry, keeps_lock, lost_snapshot,
    other_format, partly_committed,
};
use crate::vfs::database::Database;
use crate::vfs::overlay::Overlay;
use crate::vfs::place::Place;
use crate::vfs::snapshot::Base;
use crate::vfs::source::Source;
use crate::vfs::spool::NewTemporary;

/// These are 1 with a rollback journal, and 2 with a WAL.
const VERSIONS: Range<usize> = 18..20;
/// SQLite keeps its cache for as long as these bytes stay. They begin with the change counter.
const STAMP: Range<usize> = 24..40;
const COUNTER: usize = 24;
const SIZE: usize = 28;
/// The size counts only if this equals the counter. The version of the last writer follows.
const VALID_FOR: usize = 92;
const HEADER: usize = 100;

/// SQLite's locks. PENDING and EXCLUSIVE add nothing to RESERVED here.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    None,
    Shared,
    Reserved,
}

/// How far the transaction is that has the lock.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Writes,
    Committed,
    /// SQLite unlocks next, unless it has `locking_mode=EXCLUSIVE`.
    Ended,
    /// Each write and sync fails until the lock ends. So nothing is committed, and a rollback that writes makes SQLite drop its cache.
    Failed,
    /// As `Failed`, after a commit that has left SQLite's transaction open. Its pages are gone, so each read fails too.
    Refused,
}

/// What has happened on this thread since SQLite was refused a lock that is kept for it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Retry {
    None,
    Offered,
    /// Its busy handler has come to sleep, so the same statement asks again.
    Certain,
}

thread_local! {
    static RETRY: Cell<Retry> = const { Cell::new(Retry::None) };
    /// Whether a database is in [`Phase::Committed`]. SQLite syncs all those of a transaction before it unlocks the first.
    static HAS_COMMITTED: Cell<bool> = const { Cell::new(false) };
}

/// For SQLite's own busy handler. Reports whether its sleep would only keep the lock idle.
pub(super) fn skips_sleep() -> bool {
    let is_offered = RETRY.get() == Retry::Offered;
    RETRY.set(if is_offered {
        Retry::Certain
    } else {
        Retry::None
    });
    is_offered
}

/// The state that SQLite has in its cache.
#[derive(Clone, Copy)]
struct Shown {
    losses: u64,
    term: u64,
    entry: u64,
}

pub(super) struct File {
    database: Database,
    level: Level,
    phase: Phase,
    changes: Overlay,
    /// With the changes.
    pages: u32,
    shown: Option<Shown>,
    /// The first page of that state, as SQLite has it, and the change counter there.
    first: Option<Box<Page>>,
    counter: u32,
    last_id: u64,
    claims_wal: bool,
    /// Its directory or its cluster does not prove that.
    must_exist: bool,
    /// SQLite commits the main database first, and tells nobody. One with a WAL cannot take that back.
    pub(super) is_attached: bool,
}

fn number_at(page: &Page, offset: usize) -> u32 {
    u32::from_be_bytes([
        page[offset],
        page[offset + 1],
        page[offset + 2],
        page[offset + 3],
    ])
}

fn set_number(page: &mut Page, offset: usize, number: u32) {
    page[offset..offset + 4].copy_from_slice(&number.to_be_bytes());
}

fn adapt_to_node(page: &mut Page) {
    page[VERSIONS].fill(2);
    page.copy_within(COUNTER..SIZE, VALID_FOR);
}

fn differ_beyond_counters(one: &Page, other: &Page) -> bool {
    [0..COUNTER, SIZE..VALID_FOR, HEADER..PAGE_SIZE]
        .into_iter()
        .any(|range| one[range.clone()] != other[range])
}

impl File {
    pub(super) fn open(place: &Place, may_create: bool, temporary: &NewTemporary) -> Result<File> {
        let random = generate(&SystemRandom::new())
            .map_err(|_| Error::new(ErrorKind::Internal, "the system gives no random bytes"))?;
        Ok(File {
            database: Database::new(Source::of(place, may_create)?, temporary.clone()),
            level: Level::None,
            phase: Phase::Writes,
            changes: Overlay::new(temporary),
            pages: 0,
            shown: None,
            first: None,
            counter: 0,
            last_id: u64::from_le_bytes(random.expose()),
            claims_wal: false,
            must_exist: !may_create && place.names_database(),
            is_attached: false,
        })
    }

    /// VACUUM INTO asks without a lock, to find out whether its target is new.
    pub(super) fn size(&mut self) -> Result<u64> {
        let is_unlocked = self.level == Level::None;
        self.lock(Level::Shared)?;
        let size = u64::from(self.pages) * PAGE_SIZE as u64;
        if is_unlocked {
            self.unlock(Level::None)?;
        }
        Ok(size)
    }

    /// Makes SQLite empty its cache when it next begins to read.
    fn forget_shown(&mut self) {
        (self.shown, self.first) = (None, None);
    }

    pub(super) fn lock(&mut self, level: Level) -> Result<()> {
        if self.level == Level::None && level > Level::None {
            let losses = self.database.source.losses();
            let snapshot = self
                .database
                .begin(RETRY.replace(Retry::None) == Retry::Certain)?;
            let (version, base, pages) = (snapshot.version, snapshot.base, snapshot.pages);
            if pages == 0 && self.must_exist {
                self.database.end();
                let name = self.database.source.config.name();
                let message = format!(
                    "the database {name} has never been written; correct its name, or create it with mode=rwc"
                );
                return Err(Error::new(ErrorKind::Config, message));
            }
            // A node that was lost meanwhile counts for the next snapshot too.
            let is_same = |shown: Shown| {
                shown.losses == self.database.source.losses()
                    && shown.term == version.term
                    && version.changed <= shown.entry
            };
            if base == Base::Ahead || !self.shown.is_some_and(is_same) {
                // A commit that has failed leaves SQLite with the next value.
                (self.first, self.counter) = (None, self.counter.wrapping_add(2));
            }
            self.shown = (base != Base::Ahead).then_some(Shown {
                losses,
                term: version.term,
                entry: version.entry,
            });
            (self.pages, self.level) = (pages, Level::Shared);
        }
        if self.level == Level::Shared && level == Level::Reserved {
            let mut is_offered = false;
            let locked = self.database.lock(&mut is_offered);
            RETRY.set(if is_offered {
                Retry::Offered
            } else {
                Retry::None
            });
            locked?;
            self.level = Level::Reserved;
        }
        Ok(())
    }

    pub(super) fn unlock(&mut self, level: Level) -> Result<()> {
        let mut released = Ok(());
        HAS_COMMITTED.set(false);
        if self.level == Level::Reserved && level < Level::Reserved {
            self.changes = Overlay::new(&self.database.temporary);
            self.pages = self
                .database
                .snapshot
                .as_ref()
                .map_or(0, |snapshot| snapshot.pages);
            if self.has_failed() {
                self.forget_shown();
            }
            self.phase = Phase::Writes;
            released = self.database.unlock();
        }
        if self.level > Level::None && level == Level::None {
            self.database.end();
            self.pages = 0;
        }
        self.level = self.level.min(level);
        released
    }

    /// After most codes, SQLite would keep the half of a statement that it has run, and commit that.
    pub(super) fn note_failure(&mut self) {
        if self.level == Level::Reserved && !self.has_failed() {
            self.phase = Phase::Failed;
        }
    }

    /// Reports whether SQLite has had the cause of each further error of this transaction.
    pub(super) fn has_failed(&self) -> bool {
        matches!(self.phase, Phase::Failed | Phase::Refused)
    }

    /// Reports whether the file has those bytes, which are zeros otherwise. Without a lock, it is empty.
    pub(super) fn read(&mut self, offset: u64, bytes: &mut [u8]) -> Result<bool> {
        if self.phase == Phase::Refused {
            return Err(has_failed());
        }
        let (index, start) = (
            offset / PAGE_SIZE as u64,
            (offset % PAGE_SIZE as u64) as usize,
        );
        if index >= u64::from(self.pages) {
            bytes.fill(0);
            return Ok(false);
        }
        let (number, range) = (index as u32 + 1, start..start + bytes.len());
        if let Ok(page) = <&mut Page>::try_from(&mut *bytes)
            && start == 0
        {
            return self.read_page(number, page).map(|()| true);
        }
        if let Some(first) = self
            .first
            .as_ref()
            .filter(|_| number == 1 && range == STAMP && self.changes.is_empty())
        {
            bytes.copy_from_slice(&first[STAMP]);
            return Ok(true);
        }
        let mut page = [0; PAGE_SIZE];
        self.read_page(number, &mut page)?;
        // A build of SQLite with larger pages reads the first one so, finds the true size there, and begins again.
        let (within, beyond) = bytes.split_at_mut(range.len().min(PAGE_SIZE - start));
        within.copy_from_slice(&page[start..][..within.len()]);
        beyond.fill(0);
        Ok(true)
    }

    fn read_page(&mut self, number: u32, page: &mut Page) -> Result<()> {
        if self.changes.read(number, page)? {
            return Ok(());
        }
        let pages = self
            .database
            .snapshot
            .as_ref()
            .map_or(0, |snapshot| snapshot.pages);
        match &self.first {
            _ if number > pages => page.fill(0),
            Some(first) if number == 1 => *page = **first,
            _ => self.database.read(number, page)?,
        }
        if number == 1 && pages > 0 && self.first.is_none() {
            page[VERSIONS].fill(1);
            [
                (COUNTER, self.counter),
                (VALID_FOR, self.counter),
                (SIZE, pages),
            ]
            .into_iter()
            .for_each(|(at, value)| set_number(page, at, value));
            self.first = Some(Box::new(*page));
        }
        Ok(())
    }

    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<()> {
        match self.phase {
            Phase::Writes => {}
            Phase::Ended => return Err(keeps_lock()),
            Phase::Failed | Phase::Refused => return Err(has_failed()),
            // SQLite rolls back, since another database of the transaction has failed.
            Phase::Committed => {
                (self.database.snapshot.iter_mut()).for_each(|snapshot| snapshot.is_lost = true);
                return Err(partly_committed(has_failed()));
            }
        }
        let number = u32::try_from(offset / PAGE_SIZE as u64 + 1)
            .ok()
            .filter(|_| offset.is_multiple_of(PAGE_SIZE as u64));
        let (Some(number), Ok(page)) = (number, <&Page>::try_from(bytes)) else {
            return Err(other_format());
        };
        self.changes.write(number, page)?;
        self.pages = self.pages.max(number);
        Ok(())
    }

    pub(super) fn truncate(&mut self, size: u64) {
        if self.phase == Phase::Writes {
            self.pages = u32::try_from(size.div_ceil(PAGE_SIZE as u64)).unwrap_or(u32::MAX);
            self.changes.truncate(self.pages);
        }
    }

    /// For `SQLITE_FCNTL_SYNC`, which also ends a rollback that has spilled. Only a commit raises the change counter.
    pub(super) fn sync(&mut self) -> Result<()> {
        if self.has_failed() {
            return Err(has_failed());
        }
        let mut first = [0; PAGE_SIZE];
        let was_empty = self
            .database
            .snapshot
            .as_ref()
            .is_some_and(|snapshot| snapshot.pages == 0);
        match self.phase == Phase::Writes
            && self.changes.read(1, &mut first)?
            && (was_empty || number_at(&first, COUNTER) != self.counter)
        {
            true => self.commit().map_err(|error| {
                match HAS_COMMITTED.get() || (self.is_attached && invites_retry(&error)) {
                    true => partly_committed(error),
                    // After any other code SQLite rolls back by itself. JDBC and Python then fail to, and begin no transaction again.
                    false if matches!(code_of(&error), BUSY | OLD_SNAPSHOT) => {
                        self.phase = Phase::Refused;
                        error.with_code(BUSY)
                    }
                    false => error,
                }
            }),
            false => Ok(()),
        }
    }

    /// For `SQLITE_FCNTL_COMMIT_PHASETWO`, whose errors SQLite may ignore.
    pub(super) fn end_commit(&mut self) {
        HAS_COMMITTED.set(false);
        if self.phase == Phase::Committed {
            self.phase = Phase::Ended;
        }
    }

    fn commit(&mut self) -> Result<()> {
        self.phase = Phase::Failed;
        let mut changes =
            std::mem::replace(&mut self.changes, Overlay::new(&self.database.temporary));
        let before = self
            .database
            .snapshot
            .as_ref()
            .map_or(0, |snapshot| snapshot.pages);
        let (size, mut first) = (
            std::mem::replace(&mut self.pages, before),
            Box::new([0; PAGE_SIZE]),
        );
        let has_first = changes.read(1, &mut first)?;
        // The page size, and the reserved bytes.
        if has_first && (first[16..18] != [0x10, 0] || first[20] != 0) {
            return Err(other_format());
        }
        // SQLite cuts the file only after the commit.
        let pages = if has_first {
            number_at(&first, SIZE)
        } else {
            size
        };
        changes.truncate(pages);
        if has_first
            && changes.numbers().nth(1).is_some()
            && self
                .first
                .as_ref()
                .is_some_and(|old| !differ_beyond_counters(old, &first))
        {
            changes.remove(1);
        }
        self.last_id = self.last_id.wrapping_add(1);
        self.database.source.note_write()?;
        self.database
            .commit(changes, pages, self.last_id, adapt_to_node)?;
        (self.pages, self.phase) = (pages, Phase::Committed);
        HAS_COMMITTED.set(true);
        let snapshot = self.database.snapshot.as_ref().ok_or_else(lost_snapshot)?;
        let losses = self
            .shown
            .map_or_else(|| self.database.source.losses(), |shown| shown.losses);
        self.shown = match snapshot.base {
            Base::Entry(entry) => Some(Shown {
                losses,
                term: snapshot.version.term,
                entry,
            }),
            Base::Ahead | Base::Passed => None,
        };
        if has_first {
            self.counter = number_at(&first, COUNTER);
            // The backup API copies the header of a source with a WAL, which SQLite would then look for.
            if first[VERSIONS] != [1, 1] {
                first[VERSIONS].fill(1);
                self.shown = None;
            }
            self.first = Some(first);
        }
        Ok(())
    }

    /// Answers a pragma in SQLite's place. SQLite also makes the answer the name of its column, so there has to be one.
    pub(super) fn pragma(&mut self, name: &str, value: Option<&str>) -> Option<&'static str> {
        let is = |wanted: &str| value.is_some_and(|value| value.eq_ignore_ascii_case(wanted));
        match name.to_ascii_lowercase().as_str() {
            // Programs ask for a WAL so that readers and writers do not block each other, and they do not.
            "journal_mode" => {
                self.claims_wal = is("wal") || (self.claims_wal && value.is_none());
                self.claims_wal.then_some("wal")
            }
            "locking_mode" if is("exclusive") => Some("normal"),
            // As for a file with a WAL.
            "page_size" if value.is_some() && !is("4096") => Some("4096"),
            _ => None,
        }
    }
}
