//! Chooses the files of a timeline that a restore reads. A copy may have a commit in several: alone, and in merged files.

use std::collections::HashMap;

use super::layout::{Kind, Name};

/// Returns files in their order that do not overlap, with the fewest holes and then the fewest files. `all` must be sorted.
pub(super) fn choose(all: &[Name]) -> Vec<Name> {
    let all = without_superseded(all);
    // For the number with which a series ends: the number before its start, its length, and its last file.
    let mut best = HashMap::<u64, (u64, usize, Name)>::new();
    for name in all.iter().filter(|name| name.kind == Kind::Commits) {
        let before = best.get(&name.after());
        let (start, length) = before.map_or((name.after(), 0), |one| (one.0, one.1));
        let series = (start, length + 1, *name);
        let other = best.entry(name.number).or_insert(series);
        *other = series.min(*other);
    }
    let mut chosen = Vec::<Name>::new();
    for name in all.iter().rev() {
        let is_best = name.kind == Kind::Base || best[&name.number].2 == *name;
        if is_best && chosen.last().is_none_or(|next| name.number <= next.after()) {
            chosen.push(*name);
        }
    }
    chosen.reverse();
    chosen
}

/// Returns the one of the chosen files that has the commits of the file `number`.
pub(super) fn holder(chosen: &[Name], number: u64) -> Option<&Name> {
    let name = chosen.get(chosen.partition_point(|name| name.number < number))?;
    (name.after() < number).then_some(name)
}

/// A copy keeps the files that the archiver's disk has lost, beside the later ones that it has written with their numbers.
fn without_superseded(files: &[Name]) -> Vec<Name> {
    let (mut kept, mut was_rewritten) = (Vec::<Name>::new(), false);
    for same in files.chunk_by(|one, other| (one.number, one.kind) == (other.number, other.kind)) {
        let name = same[same.len() - 1];
        let is_left_over = was_rewritten
            && kept
                .last()
                .is_some_and(|last| name.to < last.to && name.index <= last.index);
        if !is_left_over {
            was_rewritten = !name.agrees_with(&same[0]) || was_rewritten && name.kind == Kind::Base;
            kept.extend(same.iter().filter(|other| name.agrees_with(other)));
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::time::Time;

    #[test]
    fn an_unbroken_series_is_found_among_any_other_files() {
        let file = |after: u64, number| Name {
            number,
            kind: Kind::Commits,
            to: Time(number),
            index: number,
            from: Time(after),
            parts: number - after,
        };
        let mut random = fastrand::Rng::with_seed(90);
        for _ in 0..2000 {
            let ends: Vec<u64> = (0..=20).filter(|n| n % 20 == 0 || random.bool()).collect();
            let mut all: Vec<_> = ends.windows(2).map(|pair| file(pair[0], pair[1])).collect();
            for _ in 0..random.u8(..20) {
                let after = random.u64(..20);
                all.push(file(after, random.u64(after + 1..=20)));
            }
            all.sort_unstable();
            let chosen = choose(&all);
            assert!(chosen.len() < ends.len(), "{all:?}");
            assert!(
                chosen.is_sorted_by(|one, next| next.follows(one)),
                "{all:?}"
            );
            assert!((1..=20).all(|number| holder(&chosen, number).is_some()));
            assert!(
                all.iter()
                    .all(|name| Name::parse(&name.to_string()) == Some(*name))
            );
        }
    }
}
