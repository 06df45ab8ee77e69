//! Random logs with transactions in parts, and the databases that each of their entries leaves.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use crate::dqlite::copies::image::Images;
use crate::dqlite::copies::parts::Sink;

const PAGE: usize = 4096;

/// The content of each database.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

pub(crate) struct Entry {
    pub(crate) command: Vec<u8>,
    /// The bytes of the transaction that it publishes.
    pub(crate) published: Option<u64>,
    pub(crate) files: Files,
}

/// A page, by its number and the byte that fills it. In page 1, that is the size of the database.
type Page = (u64, u8);

fn bytes((number, filling): Page) -> Vec<u8> {
    let mut page = vec![filling; PAGE];
    if number == 1 {
        page[..20].copy_from_slice(b"SQLite format 3\0\x10\0\x01\x01");
        page[28..32].copy_from_slice(&u32::from(filling).to_be_bytes());
    }
    page
}

/// Returns a command by the layout in ARCHIVE.md. `kind` is 0 for a whole transaction.
pub(crate) fn command(name: u8, time: u64, (kind, number): (u64, u64), pages: &[Page]) -> Vec<u8> {
    let has_bytes = kind == 0 || pages.iter().any(|page| page.1 != 0);
    let place = number | u64::from(kind == 0) << 32 | kind << 40;
    let sizes = pages.len() as u64 | if has_bytes { (PAGE as u64) << 32 } else { 0 };
    let words = [0x0201, name.into(), time, place, sizes].into_iter();
    let words = words.chain(pages.iter().map(|page| page.0));
    let content = pages.iter().filter(|_| has_bytes).map(|page| bytes(*page));
    let words = words.flat_map(u64::to_le_bytes);
    words.chain(content.flatten()).collect()
}

/// Returns the pages of a transaction in any order. One in parts may leave out new pages.
fn transaction(random: &mut fastrand::Rng, before: usize, in_parts: bool) -> Vec<Page> {
    let resizes = before == 0 || random.bool();
    let after = if resizes { random.usize(1..12) } else { before };
    let mut pages = Vec::from_iter(resizes.then_some((1, after as u8)));
    for number in 2..=after {
        if random.bool() || number > before && !in_parts {
            pages.push((number as u64, random.u8(..) * u8::from(random.bool())));
        }
    }
    random.shuffle(&mut pages);
    pages
}

fn commit(file: &mut Vec<u8>, pages: &[Page]) -> Option<u64> {
    if let Some((_, size)) = pages.iter().find(|page| page.0 == 1) {
        file.resize(usize::from(*size) * PAGE, 0);
    }
    for page in pages {
        file[(page.0 as usize - 1) * PAGE..][..PAGE].copy_from_slice(&bytes(*page));
    }
    Some((pages.len() * PAGE) as u64)
}

/// The time of each entry is its index, from 1.
pub(crate) fn log(random: &mut fastrand::Rng) -> Vec<Entry> {
    // The unfinished transaction: its database, its pages, and how many of those and of its parts are sent.
    let mut open = None::<(u8, Vec<Page>, usize, u64)>;
    let (mut log, mut files) = (Vec::new(), Files::new());
    for time in 1..random.u64(2..30) {
        let (name, choice) = (random.u8(b'a'..=b'c'), random.u8(..10));
        let key = |name: u8| char::from(name).to_string();
        let size = files.get(&key(name)).map_or(0, |file| file.len() / PAGE);
        if choice == 0 || choice > 4 && open.is_none() {
            open = Some((name, transaction(random, size, true), 0, 0));
        }
        let (command, published) = match choice {
            1 => {
                open = None;
                (command(name, time, (3, 0), &[]), None)
            }
            2..=4 => {
                // Its parts stay in the log, and are never finished.
                open.take_if(|open| open.0 == name);
                let pages = transaction(random, size, false);
                let published = commit(files.entry(key(name)).or_default(), &pages);
                (command(name, time, (0, 0), &pages), published)
            }
            _ => {
                let (name, pages, sent, number) = open.take().unwrap();
                let end = random.usize(sent..=pages.len());
                let is_last = end == pages.len() && random.u8(..4) > 0;
                let place = (1 + u64::from(is_last), number);
                let command = command(name, time, place, &pages[sent..end]);
                if is_last {
                    (command, commit(files.entry(key(name)).or_default(), &pages))
                } else {
                    open = Some((name, pages, end, number + 1));
                    (command, None)
                }
            }
        };
        log.push(Entry {
            command,
            published,
            files: files.clone(),
        });
    }
    log
}

/// Returns the files that come of the changes which `replay` makes.
pub(crate) fn rebuilt(replay: impl FnOnce(Sink<'_>)) -> Files {
    let folder = tempfile::tempdir().unwrap();
    let path_of = |name: &str| -> Option<PathBuf> { Some(folder.path().join(name)) };
    let mut images = Images::new(&path_of);
    replay(&mut |name, change| images.change(name, change).map(drop));
    let read = |name: String| (name.clone(), fs::read(folder.path().join(name)).unwrap());
    images.finish().unwrap().into_iter().map(read).collect()
}
