//! Decides whether an archiver may upload, by who else uses its remote.
//!
//! Any number of archivers may share a remote, each with its own timelines. The first archiver of a cluster that is new there waits
//! until the others have been silent for a while. That only spares a restore the question which cluster is meant: nothing is lost
//! if it errs.

use std::path::{Path, PathBuf};

use super::{State, Uploader};
use crate::archive::layout::SIGN_OF_LIFE;
use crate::archive::others::{Cluster, Others};
use crate::archive::time::Time;
use crate::common::tell;

impl Uploader {
    pub(in crate::archive) fn others(&self) -> Others {
        self.state.lock().others.clone().unwrap_or_default()
    }

    /// Reports whether another archiver of the cluster with this term was uploading just before `time`.
    pub(in crate::archive) fn has_peer(&self, term: u64, time: Time) -> bool {
        self.others().end_of(self.cluster(term)) >= Some(time.minus(SIGN_OF_LIFE + self.interval))
    }

    pub(super) fn cluster(&self, term: u64) -> Cluster {
        (!self.is_private).then_some(term)
    }

    pub(in crate::archive) fn inherit(&self, timeline: PathBuf) {
        self.change(|state| state.inherited.0 = Some(timeline));
    }

    pub(in crate::archive) fn has_other_files_for(&self, timeline: &Path) -> bool {
        !self.state.lock().is_own(timeline)
    }

    /// Returns the folder in which another cluster was seen to write. It counts as living for much longer than it takes to restart.
    pub(super) fn rival<'a>(&self, state: &'a State) -> Option<&'a str> {
        let cluster = self.cluster(state.head.as_ref()?.term);
        let is_own = |folder: &str| state.has_own(&self.archive.join(folder));
        (state.others.as_ref()?).rival(cluster, state.moved, self.period.overlap(), is_own)
    }

    pub(in crate::archive) fn has_rival(&self) -> bool {
        self.rival(&self.state.lock()).is_some()
    }

    /// Reports whether anything may be uploaded: the cluster is on the remote already, or no other one writes there.
    pub(super) fn is_welcome(&self, state: &State) -> bool {
        let Some((others, head)) = state.others.as_ref().zip(state.head.as_ref()) else {
            return false;
        };
        let (inherited, judged) = &state.inherited;
        // Its source was recovered or restored, unless another archiver goes on with those timelines.
        let has_own_past = state.inventory.has_any_behind(None)
            && others.are_silent(|folder| state.has_own(&self.archive.join(folder)));
        inherited == judged
            && (state.inventory.has_any_behind(inherited.as_deref())
                || others.end_of(self.cluster(head.term)).is_some()
                || has_own_past
                || others.patience(head.last.to).is_none() && self.rival(state).is_none())
    }

    /// Reports whether the next listing is awaited to find that out.
    pub(super) fn is_watching(&self, state: &State) -> bool {
        let has_hope = self.rival(state).is_none() || state.inventory.has_any_behind(None);
        state.others.is_some() && !self.is_welcome(state) && has_hope
    }

    pub(super) fn report_wait(&self) {
        let mut state = self.state.lock();
        let known = state.head.as_ref().zip(state.others.as_ref());
        let patience = match state.inventory.has_any_behind(None) {
            true => known.map(|_| SIGN_OF_LIFE),
            false => known.and_then(|(head, others)| others.patience(head.last.to)),
        };
        if let Some(time) = patience.filter(|_| !std::mem::replace(&mut state.has_waited, true)) {
            drop(state);
            let (remote, seconds) = (&self.remote, time.as_secs());
            tell(&format!(
                "{remote} has timelines of another cluster: the upload waits for {seconds} s in which they do not grow"
            ));
        }
    }

    pub(super) fn report_rival(&self) {
        let state = self.state.lock();
        let Some(folder) = self.rival(&state) else {
            return;
        };
        let cure = match self.is_welcome(&state) || self.is_watching(&state) {
            true => {
                "a restore from it will ask which is meant: give each cluster a remote of its own"
            }
            false => {
                "nothing is uploaded: give this one another remote or, if it replaces that cluster, stop that archiver and \
                 restart this one"
            }
        };
        let remote = &self.remote;
        let warning = format!(
            "quorate: warning: the archiver of another cluster writes to {folder} in {remote}, so {cure}"
        );
        drop(state);
        tell(&warning);
    }
}
