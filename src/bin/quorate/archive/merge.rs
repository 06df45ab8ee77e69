//! Merges the small files of each period into one, which has the same records.
//!
//! A tool that copies the archive may have listed the parts before the merged file was there. So they are deleted much later.

use std::fs;
use std::path::Path;
use std::time::Duration;

use quorate::dqlite::copies::archive::Trailer;

use super::chain::holder;
use super::draft::Draft;
use super::layout::{Kind, Name, PER_FOLDER, Timeline};
use super::recorder::Head;
use super::time::Time;
use crate::backup::place::cannot;
use crate::common::{Stop, tell};

/// A larger file stays as it is: to write and upload it again would cost more than one name is worth.
const SMALL: u64 = 16 << 20;

/// The time whose files become one.
#[derive(Clone, Copy)]
pub(super) struct Period(pub(super) Duration);

impl Period {
    pub(super) fn of(retention: Option<Duration>) -> Period {
        let (least, most) = (Duration::from_secs(2), Duration::from_secs(5 * 60));
        Period(retention.map_or(most, |age| (age / 10).clamp(least, most)))
    }

    /// Returns how long a merged file and its parts are both kept.
    pub(super) fn overlap(self) -> Duration {
        2 * self.0
    }

    /// Reports whether two neighbours belong into one file. None spans a jump of the clock, a long stop of the archiver, or a
    /// base backup, be that still in the making.
    pub(super) fn joins(self, head: &Head, one: &Name, next: &Name) -> bool {
        let group = |name: &Name| {
            let period = name.to.since(Time(0)).as_secs() / self.0.as_secs();
            (name.parts == 1 && name.to.since(name.from) <= self.0)
                .then_some((period, name.number / PER_FOLDER))
        };
        let is_next =
            next.follows(one) && next.from == one.to && head.next_base != Some(one.number);
        is_next && group(one).is_some() && group(one) == group(next)
    }
}

/// Writes one file for the small and sound ones at the start of `files`, unless those are fewer than two.
pub(super) fn merged(
    timeline: &Timeline,
    files: &[Name],
    path: &Path,
) -> Result<Option<(Name, Draft)>, Stop> {
    let [first, _, ..] = files else {
        return Ok(None);
    };
    let (mut draft, mut end) = (Draft::at(path)?, None::<(Name, Trailer)>);
    for name in files {
        // Damage is reported by the verification and by a restore, which needs the moments before it.
        let is_small = timeline.size(name).is_some_and(|size| size <= SMALL);
        let Some(Ok(file)) = is_small.then(|| timeline.open(name)) else {
            break;
        };
        let mut trailer = file.trailer.clone();
        if let Some((last, before)) = &end {
            if (trailer.timeline, trailer.after) != (before.timeline, last.index) {
                break;
            }
            (trailer.previous, trailer.after) = (before.previous.clone(), before.after);
            trailer.parts.has_any |= before.parts.has_any;
            trailer.parts.before = before.parts.before;
        }
        draft.append(file)?;
        let (from, parts) = (first.from, name.number - first.after());
        end = Some((
            Name {
                from,
                parts,
                ..*name
            },
            trailer,
        ));
    }
    let Some((name, trailer)) = end.filter(|(name, _)| name.parts > 1) else {
        return Ok(None);
    };
    draft.finish(&name, &trailer)?;
    Ok(Some((name, draft)))
}

/// Merges the periods that were over at `head`, the latest first.
pub(super) fn merge(timelines: &[Timeline], head: &Head, period: Period) -> Result<(), Stop> {
    let path = head
        .timeline
        .with_file_name(".quorate-archive.merged.partial");
    let disk = rustix::fs::statvfs(path.with_file_name("."));
    let disk = disk.map_err(|error| cannot("create", &path)(error.into()))?;
    // An archive that was never merged must not fill its disk.
    let mut room = disk.f_bavail.saturating_mul(disk.f_frsize) / 4;
    for timeline in timelines
        .iter()
        .rev()
        .filter(|one| one.path <= head.timeline)
    {
        for mut files in timeline
            .files
            .chunk_by(|one, next| period.joins(head, one, next))
            .rev()
        {
            if timeline.path == head.timeline && files[files.len() - 1].number >= head.last.number {
                continue;
            }
            while files.len() > 1 && room > 0 {
                let mut count = 1;
                if let Some((name, draft)) = merged(timeline, files, &path)? {
                    draft.publish(&timeline.path, &name)?;
                    room = room.saturating_sub(timeline.size(&name).unwrap_or(0));
                    count = name.parts as usize;
                }
                files = &files[count..];
            }
        }
    }
    Ok(())
}

/// Returns each merged file of a timeline whose parts are there too, with those.
pub(super) fn with_parts(timeline: &Timeline) -> Vec<(Name, Vec<Name>)> {
    let mut found = Vec::<(Name, Vec<Name>)>::new();
    for part in timeline
        .spare
        .iter()
        .filter(|name| name.kind == Kind::Commits)
    {
        let whole = holder(&timeline.files, part.number)
            .filter(|whole| whole.after() <= part.after() && whole.agrees_with(part));
        match (whole, found.last_mut()) {
            (Some(whole), Some((last, parts))) if last == whole => parts.push(*part),
            (Some(whole), _) => found.push((*whole, vec![*part])),
            (None, _) => {}
        }
    }
    found
}

/// Deletes the parts of the merged files that are old enough, and sound.
pub(super) fn delete_parts(timeline: &Timeline, period: Period) -> Result<(), Stop> {
    for (whole, parts) in with_parts(timeline) {
        let path = whole.path(&timeline.path);
        let written = fs::metadata(&path).and_then(|file| file.modified());
        let age = written.map_err(cannot("read", &path))?.elapsed();
        if age.unwrap_or_else(|future| future.duration()) < period.overlap() {
            continue;
        }
        match timeline.open(&whole) {
            Ok(_) => parts.iter().try_for_each(|part| timeline.delete(part))?,
            Err(fault) => tell(&format!("quorate: warning: {fault}; its parts are kept")),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_week_has_at_most_5000_files() {
        const DAY: u64 = 86_400;
        let (period, mut files) = (Period::of(Some(Duration::from_secs(7 * DAY))), Vec::new());
        // Such a retention keeps up to nine days.
        for number in 1..=9 * DAY {
            let [from, to] = [number - 1, number].map(|second| Time(second * 1_000_000));
            let name = Name {
                number,
                kind: Kind::Commits,
                to,
                index: number,
                from,
                parts: 1,
            };
            files.push(name);
            if number % DAY == 7 {
                files.push(Name {
                    kind: Kind::Base,
                    from: to,
                    parts: 0,
                    ..name
                });
            }
        }
        let head = Head {
            timeline: "".into(),
            term: 0,
            last: files[0],
            base: None,
            next_base: None,
            complete_at: None,
        };
        let merged = files.chunk_by(|one, next| period.joins(&head, one, next));
        // A part waits for the end of its period, for the round that merges it, and for the one that deletes it.
        let parts = (3 * period.0 + period.overlap()).as_secs();
        assert!(merged.count() as u64 + parts <= 5000);
    }
}
