//! Pages that take the place of those of a snapshot: the changes of a transaction, or of commits that the snapshot lacks.

use std::collections::BTreeMap;

use crate::error::Result;
use crate::net::replica::{PAGE_SIZE, Page};
use crate::vfs::spool::{NewTemporary, Spool};

pub(super) struct Overlay {
    /// The place of each page in the spool, in pages.
    places: BTreeMap<u32, u32>,
    spool: Spool,
}

impl Overlay {
    pub(super) fn new(temporary: &NewTemporary) -> Overlay {
        Overlay {
            places: BTreeMap::new(),
            spool: Spool::new(temporary),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Returns the numbers of the pages, in ascending order.
    pub(super) fn numbers(&self) -> impl Iterator<Item = u32> {
        self.places.keys().copied()
    }

    /// Reports whether it has the page.
    pub(super) fn read(&mut self, number: u32, page: &mut Page) -> Result<bool> {
        match self.places.get(&number) {
            Some(place) => self.spool.read(u64::from(*place) * PAGE_SIZE as u64, page),
            None => Ok(false),
        }
    }

    pub(super) fn write(&mut self, number: u32, page: &Page) -> Result<()> {
        let end = (self.spool.size() / PAGE_SIZE as u64) as u32;
        let place = self.places.get(&number).copied().unwrap_or(end);
        self.spool
            .write(u64::from(place) * PAGE_SIZE as u64, page)?;
        self.places.insert(number, place);
        Ok(())
    }

    pub(super) fn remove(&mut self, number: u32) {
        self.places.remove(&number);
    }

    /// Keeps only the pages of a database of this size.
    pub(super) fn truncate(&mut self, pages: u32) {
        self.places.split_off(&pages.saturating_add(1));
    }
}
