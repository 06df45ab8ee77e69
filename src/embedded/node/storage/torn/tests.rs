use fastrand::Rng;

use super::*;

/// Appends a batch of one entry, marked as the engine does, or not at all. Its parts are blank, full or, if `is_sparse`,
/// have a single bit.
fn append(segment: &mut Vec<u8>, random: &mut Rng, continues_write: Option<bool>, is_sparse: bool) {
    let mut data = vec![0; 8 * random.usize(1..400)];
    for part in data.chunks_mut(8 * random.usize(40..200)) {
        match random.u8(..3) {
            0 => random.fill(part),
            1 if is_sparse => part[random.usize(..part.len())] = 1 << random.u8(..8),
            _ => {}
        }
    }
    let (start, of_data) = (segment.len(), checksum::of(&data));
    segment.extend([[0xff; 4], of_data.to_le_bytes()].as_flattened());
    let head = [1, 7, 1 | ((data.len() as u64) << 32)];
    segment.extend(head.map(u64::to_le_bytes).as_flattened());
    segment.extend(data);
    if let Some(continues_write) = continues_write {
        let blank = blank_sectors(segment, start..segment.len()).count() as u32;
        let mark = (blank * 2 + u32::from(continues_write)) ^ of_data ^ SALT;
        segment[start + 25..start + 28].copy_from_slice(&mark.to_le_bytes()[..3]);
    }
    let of_heads = checksum::of(&segment[start + 8..start + 32]);
    segment[start..start + 4].copy_from_slice(&of_heads.to_le_bytes());
}

/// Returns a segment with up to three writes of up to three batches, and the place of the last write.
fn segment(random: &mut Rng, has_marks: bool, is_sparse: bool) -> (Vec<u8>, Range<usize>) {
    let (mut segment, mut start) = (FORMAT.to_vec(), 0);
    for write in 0..random.u8(1..4) {
        start = if write == 0 { 0 } else { segment.len() };
        for batch in 0..random.u8(1..4) {
            append(
                &mut segment,
                random,
                has_marks.then_some(batch > 0),
                is_sparse,
            );
        }
    }
    let last = start..segment.len();
    segment.resize(last.end.next_multiple_of(SECTOR) + SECTOR, 0);
    (segment, last)
}

/// Returns the verdict on the first fault, if something is written behind the whole part.
fn verdict(segment: &[u8]) -> Option<bool> {
    let whole = format::whole_end(segment, &format::runs(segment));
    (format::used(segment) > whole).then(|| is_unfinished(segment, whole))
}

#[test]
fn any_subset_of_the_sectors_of_the_last_write_is_unfinished() {
    let mut random = Rng::with_seed(73);
    for round in 0..600 {
        let (mut segment, last) = segment(&mut random, true, false);
        for sector in last.start / SECTOR..last.end.div_ceil(SECTOR) {
            let part = &mut segment[last.start.max(sector * SECTOR)..(sector + 1) * SECTOR];
            if random.u8(..4) == 0 {
                part.fill(0);
            }
        }
        assert_ne!(verdict(&segment), Some(false), "{round}");
    }
}

#[test]
fn no_damage_to_a_completed_write_is_unfinished() {
    let mut random = Rng::with_seed(74);
    for round in 0..1500 {
        let (mut segment, last) = segment(&mut random, round % 4 != 0, true);
        let place = random.usize(..last.end);
        let sector = place / SECTOR * SECTOR;
        match random.u8(..4) {
            0 => segment[place] ^= 1 << random.u8(..8),
            1 => random.fill(&mut segment[sector..sector + SECTOR]),
            // It may be the only one of its sector.
            2 => segment[place..]
                .iter_mut()
                .filter(|byte| **byte != 0)
                .take(1)
                .for_each(|byte| *byte = 0),
            // The next write shows that this one was completed.
            _ if sector + SECTOR <= last.start && round % 4 != 0 => {
                segment[sector..sector + SECTOR].fill(0);
            }
            _ => {}
        }
        assert_ne!(verdict(&segment), Some(true), "{round}");
    }
}
