//! The pages that the connections of a process have had from the leader. Each view says which of them have changed.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;

use crate::dqlite::pages::View;
use crate::net::replica::{PAGE_SIZE, Page, Version};

const MOST_PAGES: NonZeroUsize =
    NonZeroUsize::new((64 << 20) / PAGE_SIZE).expect("BUG: it is not 0");

pub(super) struct Cache {
    /// The newest view. Each page is as it was from its own entry up to this one's.
    known: Version,
    run: u64,
    pages: LruCache<u32, (u64, Arc<Page>)>,
}

impl Cache {
    pub(super) fn new() -> Cache {
        Cache {
            known: Version::default(),
            run: 0,
            pages: LruCache::sparse(MOST_PAGES),
        }
    }

    /// Returns the entry after which the next view has to list the written pages.
    pub(super) fn known(&self) -> u64 {
        self.known.entry
    }

    /// Follows the answer to a question with the entry `after`.
    pub(super) fn learn(&mut self, after: u64, view: &View) {
        let is_same_leader = (view.version.term, view.run) == (self.known.term, self.run);
        if is_same_leader && view.version.entry <= self.known.entry {
            return;
        }
        match view
            .written
            .as_ref()
            .filter(|_| is_same_leader && after <= self.known.entry)
        {
            Some(written) => written
                .iter()
                .for_each(|number| drop(self.pages.pop(number))),
            None => self.pages.clear(),
        }
        (self.known, self.run) = (view.version, view.run);
        for (number, page) in &view.sent {
            self.pages
                .put(*number, (view.version.changed, Arc::clone(page)));
        }
    }

    pub(super) fn get(&mut self, version: &Version, number: u32) -> Option<Arc<Page>> {
        let (since, page) = self.pages.get(&number)?;
        let is_valid = version.term == self.known.term
            && *since <= version.entry
            && version.changed <= self.known.entry;
        is_valid.then(|| Arc::clone(page))
    }

    /// Keeps pages from the number `first` on, unless they are of another state than the newest.
    pub(super) fn put(&mut self, version: &Version, first: u32, pages: &[Page]) {
        let known = &self.known;
        if version.term == known.term
            && known.changed <= version.entry
            && version.changed <= known.entry
        {
            for (number, page) in (first..).zip(pages) {
                self.pages.put(number, (version.changed, Arc::new(*page)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Views arrive late and out of order, as they do on several connections.
    #[test]
    fn a_cached_page_is_that_of_the_version_that_asks() {
        let mut random = fastrand::Rng::with_seed(133);
        let (mut cache, mut hits) = (Cache::new(), 0);
        // After each entry, the entry that has last written each page.
        let mut states = vec![[0_u64; 6]];
        let (mut under_way, mut readers) = (Vec::new(), Vec::<Version>::new());
        let page_of = |entry: u64| [entry as u8; PAGE_SIZE];
        for _ in 0..5000 {
            let entry = states.len() as u64 - 1;
            let mut state = states[entry as usize];
            match random.u8(..5) {
                0 => {
                    state[random.usize(..6)] = entry + 1;
                    states.push(if random.bool() {
                        state
                    } else {
                        states[entry as usize]
                    });
                }
                1 => {
                    let (after, changed) = (cache.known(), state.into_iter().max().unwrap());
                    let written: Vec<_> = (0..6)
                        .filter(|number| state[*number as usize] > after)
                        .collect();
                    let sent = written
                        .iter()
                        .take(1)
                        .map(|number| (*number, Arc::new(page_of(state[*number as usize]))))
                        .collect();
                    let version = Version {
                        term: 1,
                        changed,
                        entry,
                        pages: 6,
                    };
                    under_way.push((
                        after,
                        View {
                            version,
                            written: Some(written),
                            sent,
                            ahead: Vec::new(),
                            pages_ahead: 6,
                            run: 1,
                        },
                    ));
                }
                2 if !under_way.is_empty() => {
                    let (after, view) = under_way.swap_remove(random.usize(..under_way.len()));
                    cache.learn(after, &view);
                    readers.push(view.version);
                }
                _ if !readers.is_empty() => {
                    let version = readers[readers.len() - 1 - random.usize(..readers.len().min(4))];
                    let number = random.u32(..6);
                    let right = page_of(states[version.entry as usize][number as usize]);
                    match cache.get(&version, number) {
                        Some(page) => {
                            assert!(*page == right, "page {number} of {version:?}");
                            hits += 1;
                        }
                        None => cache.put(&version, number, &[right]),
                    }
                }
                _ => {}
            }
        }
        assert!(hits > 100, "{hits}");
    }
}
