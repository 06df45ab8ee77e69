//! Clears the free pages of a copy, which keep deleted rows without `secure_delete`, as on disk in 0.6. The format is that of
//! <https://sqlite.org/fileformat2.html#the_freelist>.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

const HEADER: usize = 100;
/// The places in the header of the size of a page, of the first trunk page, and of the number of free pages.
const PAGE_SIZE: usize = 16;
const FIRST_TRUNK: usize = 32;
const FREE_PAGES: usize = 36;
/// A trunk page begins with the number of the next one and that of its leaves, which follow.
const LEAVES: usize = 8;

fn number(bytes: &[u8], place: usize) -> io::Result<u32> {
    let word = bytes.get(place..).and_then(|rest| rest.first_chunk());
    let broken = || {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "its list of free pages is broken",
        )
    };
    word.map(|word| u32::from_be_bytes(*word))
        .ok_or_else(broken)
}

/// The file must have passed SQLite's check, which proves that no page of the list is in use.
pub(super) fn clear(path: &Path) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let mut header = [0; HEADER];
    if file.metadata()?.len() == 0 {
        return Ok(());
    }
    file.read_exact_at(&mut header, 0)?;
    let size = match number(&header, PAGE_SIZE)? >> 16 {
        1 => 1 << 16,
        size => size as usize,
    };
    let start = |page: u32| u64::from(page.saturating_sub(1)) * size as u64;
    let (mut trunk, mut page, mut has_written) = (vec![0; size], vec![0; size], false);
    let mut clear_from = |number: u32, kept: usize| {
        file.read_exact_at(&mut page, start(number))?;
        let rest = &mut page[kept.min(size)..];
        if rest.iter().any(|byte| *byte != 0) {
            rest.fill(0);
            has_written = true;
            file.write_all_at(&page, start(number))?;
        }
        io::Result::Ok(())
    };
    let (mut next, mut left) = (number(&header, FIRST_TRUNK)?, number(&header, FREE_PAGES)?);
    while next != 0 && left > 0 {
        file.read_exact_at(&mut trunk, start(next))?;
        let leaves = number(&trunk, 4)?;
        for leaf in 0..leaves as usize {
            clear_from(number(&trunk, LEAVES + 4 * leaf)?, 0)?;
        }
        clear_from(next, LEAVES + 4 * leaves as usize)?;
        (next, left) = (number(&trunk, 0)?, left.saturating_sub(leaves + 1));
    }
    if has_written { file.sync_all() } else { Ok(()) }
}
