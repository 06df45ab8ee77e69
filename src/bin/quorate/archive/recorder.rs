//! Writes the files of one timeline.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate::ErrorKind;
use quorate::dqlite::copies::archive::{Parts, Trailer};
use quorate::dqlite::copies::feed::{Batch, Piece, Position};

use super::draft::Draft;
use super::layout::{IDLE_INTERVAL, Kind, Name, Timeline};
use super::time::Time;
use crate::common::{Stop, tell};

/// The time between two files with commits.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);
/// By how much the leader's clock may run ahead of ours before that counts as a jump.
const JUMP: Duration = Duration::from_secs(5);

/// How far a timeline is on disk, for the other threads.
#[derive(Clone)]
pub(super) struct Head {
    pub(super) timeline: PathBuf,
    /// That of the leader, which tells the cluster.
    pub(super) term: u64,
    pub(super) last: Name,
    pub(super) base: Option<Name>,
    /// The number of the last base backup that was begun.
    pub(super) next_base: Option<u64>,
    /// When these files were last known to restore every commit.
    pub(super) complete_at: Option<Instant>,
}

/// The end of a file.
#[derive(Clone)]
struct End {
    name: Name,
    trailer: Trailer,
    /// When the leader was last known to have no later commit.
    complete_at: Option<Instant>,
}

impl End {
    /// Makes a draft this file, and returns its size.
    fn complete(&self, mut draft: Draft, timeline: &Path) -> Result<u64, Stop> {
        let size = draft.finish(&self.name, &self.trailer)?;
        draft.publish(timeline, &self.name).map(|()| size)
    }

    /// Returns that of the next file, while it is empty.
    fn next(&self) -> End {
        let name = Name {
            number: self.name.number + 1,
            kind: Kind::Commits,
            from: self.name.to,
            parts: 1,
            ..self.name
        };
        let (previous, after) = (self.name.to_string(), self.name.index);
        End {
            name,
            trailer: Trailer {
                previous,
                after,
                parts: Parts {
                    has_any: false,
                    before: self.trailer.parts.behind,
                    ..self.trailer.parts
                },
                ..self.trailer.clone()
            },
            complete_at: self.complete_at,
        }
    }
}

/// A base backup in the making.
pub(super) struct Base {
    draft: Draft,
    end: End,
}

impl Base {
    pub(super) fn add(&mut self, commit: &[u8]) -> Result<(), Stop> {
        self.draft
            .add(Some((self.end.name.index, commit.len() as u64)), commit)
    }
}

pub(super) struct Recorder {
    pub(super) timeline: PathBuf,
    /// The last file that is on disk, and since when.
    sealed: End,
    sealed_at: Instant,
    /// The next one. It has a draft if it has commits.
    open: End,
    draft: Option<Draft>,
    /// The bytes that the draft has of an entry which is not whole.
    offset: u64,
    /// The last base backup, with its size, and the bytes of files since.
    pub(super) base: Option<(Name, u64)>,
    pub(super) size_since_base: u64,
    next_base: Option<u64>,
    /// The leader's clock in its last answer, and when that was asked for.
    clock: Option<(Time, Instant)>,
    /// A later time than this is from after a jump.
    jump: Option<Time>,
}

impl Recorder {
    fn after(timeline: PathBuf, sealed: End) -> Recorder {
        Recorder {
            timeline,
            open: sealed.next(),
            sealed,
            sealed_at: Instant::now(),
            draft: None,
            offset: 0,
            base: None,
            size_since_base: 0,
            next_base: None,
            clock: None,
            jump: None,
        }
    }

    /// Begins a timeline at the last entry of the leader. Its first file must be a base backup, so `batch` has pinned the
    /// databases. `origin` has the fields that the leader does not tell.
    pub(super) fn begin(
        archive: &Path,
        number: u64,
        batch: &Batch<'_>,
        origin: Trailer,
    ) -> Recorder {
        let time = Time(batch.horizon);
        let name = Name {
            number: 0,
            kind: Kind::Base,
            from: time,
            to: time,
            index: batch.applied,
            parts: 0,
        };
        let trailer = Trailer {
            // Every reader of JSON keeps 53 bits.
            timeline: fastrand::u64(..1 << 53),
            base: name.to_string(),
            last: batch.after,
            leader_term: batch.term,
            ..origin
        };
        Recorder::after(
            // The leader gives no two archivers the same time, so their folders on a remote differ.
            archive.join(Timeline::name(number, Time(batch.now))),
            End {
                name,
                trailer,
                complete_at: None,
            },
        )
    }

    /// Continues a timeline with the retention and the interval of `settings`, or says why that cannot be done.
    pub(super) fn resume(timeline: &Timeline, settings: &Trailer) -> Result<Recorder, String> {
        let name = *timeline
            .files
            .last()
            .ok_or("the timeline before has no files")?;
        let trailer = Trailer {
            retention: settings.retention,
            interval: settings.interval,
            is_last: false,
            ..timeline.open(&name)?.trailer
        };
        let mut recorder = Recorder::after(
            timeline.path.clone(),
            End {
                name,
                trailer,
                complete_at: None,
            },
        );
        let unbroken = timeline
            .files
            .chunk_by(|one, next| next.follows(one))
            .next_back();
        let base = unbroken.and_then(|files| files.iter().rfind(|name| name.kind == Kind::Base));
        recorder.base = base.and_then(|name| Some((*name, timeline.size(name)?)));
        Ok(recorder)
    }

    /// Returns the last whole entry, and the bytes of the next.
    pub(super) fn position(&self) -> (Position, u64) {
        (self.open.trailer.last, self.offset)
    }

    pub(super) fn leader_term(&self) -> u64 {
        self.open.trailer.leader_term
    }

    pub(super) fn cause(&self) -> &str {
        &self.open.trailer.cause
    }

    /// Returns the end of what is on disk.
    pub(super) fn sealed_until(&self) -> Time {
        self.sealed.name.to
    }

    pub(super) fn head(&self) -> Head {
        Head {
            timeline: self.timeline.clone(),
            term: self.leader_term(),
            last: self.sealed.name,
            base: self.base.map(|(name, _)| name),
            next_base: self.next_base,
            complete_at: self.base.and(self.sealed.complete_at),
        }
    }

    pub(super) fn has_open_commits(&self) -> bool {
        self.draft.is_some()
    }

    /// Reports whether a transaction in parts is unfinished. No base backup can be taken then.
    pub(super) fn is_amid_parts(&self) -> bool {
        self.open.trailer.parts.behind.exists()
    }

    /// Reports whether each part of a transaction in an answer follows the one before.
    pub(super) fn can_add(&self, batch: &Batch<'_>) -> bool {
        let mut unfinished = self.open.trailer.parts.behind;
        let mut entries = (self.open.name.index + 1..).zip(&batch.pieces);
        entries.all(|(index, piece)| {
            (piece.commit.as_ref()).is_none_or(|commit| unfinished.pass(index, commit).is_ok())
        })
    }

    /// Adds the answer to a request that was sent at this instant. Reports whether it reaches the leader's last entry.
    pub(super) fn add(&mut self, batch: &Batch<'_>, asked: Instant) -> Result<bool, Stop> {
        let expected = self.clock.replace((Time(batch.now), asked));
        let latest = expected.map(|(time, since)| time.plus(since.elapsed() + JUMP));
        self.jump = self
            .jump
            .or(latest.filter(|latest| Time(batch.now) > *latest));
        self.open.trailer.leader_term = batch.term;
        for piece in &batch.pieces {
            self.add_piece(piece).inspect_err(|_| self.discard())?;
        }
        let is_complete = self.open.name.index == batch.applied;
        if is_complete {
            self.advance(Time(batch.horizon))?;
            self.open.complete_at = Some(asked);
            if self.draft.is_none() {
                self.sealed.complete_at = Some(asked);
            }
        }
        let interval = if self.draft.is_some() {
            BUSY_INTERVAL
        } else {
            IDLE_INTERVAL
        };
        if self.offset == 0 && self.sealed_at.elapsed() >= interval {
            self.seal()?;
        }
        Ok(is_complete)
    }

    fn add_piece(&mut self, piece: &Piece<'_>) -> Result<(), Stop> {
        let index = self.open.name.index + 1;
        if let Some(commit) = &piece.commit {
            // A large commit may be the accident, and may never arrive. The moment before it is kept anyway. Later parts need no
            // file each, unless other commits lie between them.
            let is_large = (piece.bytes.len() as u64) < piece.size;
            let is_due = commit.is_whole()
                || self.open.trailer.commit_time() != self.sealed.trailer.commit_time()
                || self.sealed_at.elapsed() >= BUSY_INTERVAL;
            if commit.begins_parts() || is_large && is_due {
                self.advance(Time(commit.time - 1))?;
                self.seal()?;
            }
            self.advance(Time(commit.time))?;
            (self.open.trailer.pass(index, commit))
                .map_err(Stop::cannot(ErrorKind::Protocol, "archive the log"))?;
        }
        if piece.size > 0 {
            let draft = match &mut self.draft {
                Some(draft) => draft,
                none => none.insert(Draft::new(&self.timeline, "commits")?),
            };
            let start = piece.commit.as_ref().map(|_| (index, piece.size));
            draft.add(start, piece.bytes)?;
        }
        self.offset += piece.bytes.len() as u64;
        if self.offset == piece.size {
            self.offset = 0;
            self.open.name.index = index;
            self.open.trailer.last = Position {
                index,
                term: piece.term,
                ..self.open.trailer.last
            };
        }
        Ok(())
    }

    /// Extends the open file to `time`. After a jump of the clock, begins another.
    fn advance(&mut self, time: Time) -> Result<(), Stop> {
        let last = self.open.name.to;
        if self.jump.take_if(|latest| time > *latest).is_some() || time < last {
            tell(&format!(
                "quorate: warning: the leader's clock has jumped from {last} to {time}"
            ));
            self.seal()?;
            self.open.name.from = time;
        }
        self.open.name.to = time;
        Ok(())
    }

    /// Puts the open file on disk. No entry may be half in it.
    pub(super) fn seal(&mut self) -> Result<(), Stop> {
        if let Some((base, _)) = self.base {
            self.open.trailer.base = base.to_string();
        }
        self.sealed_at = Instant::now();
        let draft = self
            .draft
            .take()
            .map_or_else(|| Draft::new(&self.timeline, "commits"), Ok);
        let size = draft.and_then(|draft| self.open.complete(draft, &self.timeline));
        self.size_since_base += size.inspect_err(|_| self.discard())?;
        let next = self.open.next();
        self.sealed = std::mem::replace(&mut self.open, next);
        Ok(())
    }

    fn discard(&mut self) {
        (self.open, self.draft, self.offset) = (self.sealed.next(), None, 0);
    }

    /// Puts all whole entries on disk, at the end of a connection. A file without commits then shows that none is missing before it.
    pub(super) fn pause(&mut self) -> Result<(), Stop> {
        if self.offset > 0 {
            self.discard();
        }
        if self.open.name == self.sealed.next().name {
            return Ok(());
        }
        if self.draft.is_some() {
            self.seal()?;
        }
        self.seal()
    }

    /// Follows the last [`pause`](Self::pause), with a file that says so.
    pub(super) fn stop(&mut self) -> Result<(), Stop> {
        self.open.trailer.is_last = true;
        self.seal()
    }

    /// Begins the base backup of the databases as they are after the last file.
    pub(super) fn begin_base(&mut self) -> Result<Base, Stop> {
        let mut end = self.sealed.next();
        end.name = Name {
            number: self.sealed.name.number,
            kind: Kind::Base,
            parts: 0,
            ..end.name
        };
        (self.size_since_base, self.next_base) = (0, Some(end.name.number));
        Ok(Base {
            draft: Draft::new(&self.timeline, "base")?,
            end,
        })
    }

    pub(super) fn complete_base(&mut self, base: Base) -> Result<Name, Stop> {
        self.base = Some((
            base.end.name,
            base.end.complete(base.draft, &self.timeline)?,
        ));
        Ok(base.end.name)
    }
}
