//! Shows a statement on sharded tables to the pool's [`Gate`] before it is sent, and keeps the gate's answer for as long as the
//! cluster stays the same. A warm call reads one atomic number.

use std::collections::HashSet;
use std::mem;
use std::sync::Arc;

use crate::error::{Error, Outcome, Result};
use crate::net::call::Call;
use crate::net::socket::Raw;
use crate::postgres::kind::Kind;
use crate::postgres::picodata::needs::{Needs, Span, Spread, is_keyed_by_form};
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::postgres::session::steps::Steps;
use crate::postgres::statements::{Prepared, StatementParams};
use crate::sql::{Keyword, Text, is_call, names};
use crate::value::params::{BatchItem, Params};

/// What the pool knows of the replicasets. A `tier` of `None` stands for all tiers.
pub(crate) trait Gate: Send + Sync {
    /// Returns a number that changes whenever a [`Pass`] may no longer hold. Never blocks.
    fn epoch(&self) -> u64;

    /// Returns which statements on a tier the instance of `session` can be sent. May ask it.
    fn pass(
        &self,
        tier: Option<&Arc<str>>,
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<Pass>;

    /// Fails if the instance knows of a replicaset that has gone offline since the pool last looked.
    fn confirm(
        &self,
        tier: Option<&Arc<str>>,
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<()>;

    /// Fails if a statement must wait, or go to another instance. Otherwise returns where it is best run.
    fn admit(
        &self,
        statement: (&Run<'_>, &Needs),
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<Place>;

    /// Records the answer to a statement that `admit` has made [a trial](PostgresSession::begin_trial). Never blocks.
    fn end_trial(&self, tier: &Arc<str>, has_succeeded: bool);

    /// Reports whether a write that a replica has refused to `instance` can go to a master. Never blocks.
    fn has_master_for(&self, refusal: &Error, instance: &Arc<str>) -> bool;

    /// Reports whether a statement on this tier has one part at most. Never blocks.
    fn has_one_replicaset(&self, tier: &str) -> bool;

    /// Takes a connection whose statement still runs on `instance`, although its call has ended. Never blocks.
    fn leave_running(&self, instance: Arc<str>, connection: Raw);
}

/// The statements that need no closer look.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pass {
    None,
    /// Those that name their buckets. A replicaset could drop out of the others before the pool sees it.
    Keyed,
    All,
}

/// The instance on which statements that could be sent now get current rows.
pub(crate) enum Place {
    Any,
    /// The error leads there.
    Elsewhere(Error),
    Here,
}

impl Place {
    /// Returns the place for two statements that are sent together. They stay where one of them belongs, or they would never arrive.
    pub(crate) fn and(self, other: Place) -> Place {
        match (self, other) {
            (Place::Any, place) | (_, place @ Place::Here) | (place, _) => place,
        }
    }

    fn check(self) -> Result<()> {
        match self {
            Place::Elsewhere(detour) => Err(detour),
            _ => Ok(()),
        }
    }
}

/// The gate of a session, and the passes that it has given in one epoch.
pub(crate) struct Passes {
    pub(crate) gate: Arc<dyn Gate>,
    epoch: u64,
    given: Vec<(Option<Arc<str>>, Pass)>,
    /// The tier whose masters the current statement or batch is to prove reachable.
    trial: Option<Arc<str>>,
}

impl Passes {
    pub(crate) fn new(gate: Arc<dyn Gate>) -> Self {
        Passes {
            epoch: gate.epoch(),
            gate,
            given: Vec::new(),
            trial: None,
        }
    }

    #[inline]
    fn of(&self, tier: Option<&Arc<str>>) -> Pass {
        let given = self.given.iter().find(|(its, _)| its.as_ref() == tier);
        let current = given.filter(|_| self.epoch == self.gate.epoch());
        current.map_or(Pass::None, |(_, pass)| *pass)
    }
}

/// Reports whether a statement may read or write rows of a sharded table.
#[inline]
fn may_have_buckets(sql: &str, kind: &Kind, prepared: Option<&Prepared>) -> bool {
    let verb = kind.facts.verb;
    match prepared {
        Some(known) if known.spread.get() == Spread::GLOBAL => false,
        Some(known) if known.tier.is_some() => verb != Keyword::Explain,
        _ if kind.facts.is_own => false,
        _ if matches!(verb, Keyword::Select | Keyword::Values) => names(sql, "from"),
        _ => verb.is_dml() || verb == Keyword::Do || is_call(sql),
    }
}

impl PostgresSession {
    /// Reports whether a statement can be sent without [a question](Self::pass_gate). Never blocks.
    #[inline]
    pub(crate) fn is_past_gate(&self, sql: &str, kind: &Kind, prepared: Option<&Prepared>) -> bool {
        let Some(passes) = &self.passes else {
            return true;
        };
        !may_have_buckets(sql, kind, prepared)
            || match passes.of(prepared.and_then(|known| known.tier.as_ref())) {
                Pass::All => true,
                Pass::Keyed => prepared.is_some_and(|known| known.spread.get() == Spread::KEYED),
                Pass::None => false,
            }
    }

    /// Returns the gate's pass for a tier, and asks for one if the session has none.
    pub(crate) fn pass_for(&mut self, tier: Option<&Arc<str>>, call: &Call<'_>) -> Result<Pass> {
        let Some(passes) = &self.passes else {
            return Ok(Pass::All);
        };
        if let pass @ (Pass::Keyed | Pass::All) = passes.of(tier) {
            return Ok(pass);
        }
        let gate = Arc::clone(&passes.gate);
        let epoch = gate.epoch();
        self.drain(call)?;
        let pass = gate.pass(tier, self, call)?;
        if let Some(passes) = &mut self.passes {
            let is_same = mem::replace(&mut passes.epoch, epoch) == epoch;
            (passes.given).retain(|(its, _)| is_same && its.as_ref() != tier);
            passes.given.push((tier.cloned(), pass));
        }
        Ok(pass)
    }

    /// Fails if the cluster would give a statement a wrong result, or keep it waiting. Nothing of it is sent.
    #[cold]
    pub(crate) fn pass_gate(
        &mut self,
        run: &Run<'_>,
        kind: &Kind,
        prepared: Option<&Prepared>,
        call: &Call<'_>,
    ) -> Result<()> {
        self.end_trial(false);
        let passed = self
            .show(run, kind, prepared, call)
            .and_then(|(is_wide, place)| {
                place.check()?;
                let tier = prepared.and_then(|known| known.tier.as_ref());
                self.confirm(is_wide.then_some(tier), call)
            });
        passed.map_err(|error| self.held_back(error))
    }

    /// Like [`pass_gate`](Self::pass_gate), for the statements of a batch that is about to be written. `find` returns
    /// what is prepared for a text, and `refused` has those that the server would not prepare.
    pub(crate) fn pass_gate_together(
        &mut self,
        items: &[(&BatchItem, Kind)],
        find: impl Fn(&mut Self, &str) -> Option<Arc<Prepared>>,
        refused: &HashSet<&str>,
        call: &Call<'_>,
    ) -> Result<()> {
        self.end_trial(false);
        let (mut wide, mut has_defined, mut place) = (Vec::new(), false, Place::Any);
        for equal in items.chunk_by(|(one, _), (other, _)| Arc::ptr_eq(&one.sql, &other.sql)) {
            let (sql, kind) = (&Text::new(&equal[0].0.sql), &equal[0].1);
            let known = find(self, sql);
            // The server will not run it either, unless the batch creates its table.
            let is_faulty = !has_defined && refused.contains(sql.as_str());
            has_defined |= kind.facts.defines;
            for (item, _) in equal {
                if is_faulty || self.is_past_gate(sql, kind, known.as_deref()) {
                    break;
                }
                // A question to the server ends the session's batch.
                let batch = (
                    self.resumption.take(),
                    mem::replace(&mut self.batch, Steps::new()),
                );
                let shown = item.params.with_values(|params| {
                    let run = Run::new(sql, StatementParams::Values(params));
                    self.show(&run, kind, known.as_deref(), call)
                });
                (self.resumption, self.batch) = batch;
                let tier = known.as_ref().and_then(|known| known.tier.clone());
                let (is_wide, its_place) = shown.map_err(|error| self.held_back(error))?;
                place = place.and(its_place);
                if is_wide && !wide.contains(&tier) {
                    wide.push(tier);
                }
            }
        }
        place.check().map_err(|error| self.held_back(error))?;
        for tier in wide {
            self.confirm(Some(tier.as_ref()), call)
                .map_err(|error| self.held_back(error))?;
        }
        Ok(())
    }

    fn held_back(&mut self, error: Error) -> Error {
        self.end_trial(false);
        error.with_outcome(Outcome::NotSent)
    }

    /// Has the gate judge a statement. Returns whether it may run on all replicasets, and its place.
    fn show(
        &mut self,
        run: &Run<'_>,
        kind: &Kind,
        prepared: Option<&Prepared>,
        call: &Call<'_>,
    ) -> Result<(bool, Place)> {
        let tier = prepared.and_then(|known| known.tier.as_ref());
        let pass = self.pass_for(tier, call)?;
        let Some(gate) = self.gate().filter(|_| pass != Pass::All) else {
            return Ok((false, Place::Any));
        };
        if pass == Pass::None {
            let needs = self.needs_of(run, kind, tier, call)?;
            let place = gate.admit((run, &needs), self, call)?;
            return Ok((needs.span == Span::All, place));
        }
        let Some(known) = prepared else {
            return Ok((!is_keyed_by_form(run.sql, kind), Place::Any));
        };
        match known.spread.get() {
            Spread::UNUSED => known.spread.set(Spread::USED),
            Spread::USED => {
                let span = self.needs_of(run, kind, tier, call)?.span;
                known.spread.set(match span {
                    // Its parameters have ruled out every bucket.
                    Span::Nothing if tier.is_some() => Spread::USED,
                    Span::All => Spread::WIDE,
                    _ => Spread::KEYED,
                });
            }
            _ => {}
        }
        Ok((known.spread.get() != Spread::KEYED, Place::Any))
    }

    /// Has the instance confirm that it would reach every replicaset of a tier, if one is given.
    fn confirm(&mut self, tier: Option<Option<&Arc<str>>>, call: &Call<'_>) -> Result<()> {
        let (Some(tier), Some(gate)) = (tier, self.gate()) else {
            return Ok(());
        };
        let batch = (
            self.resumption.take(),
            mem::replace(&mut self.batch, Steps::new()),
        );
        let confirmed = gate.confirm(tier, self, call);
        (self.resumption, self.batch) = batch;
        confirmed
    }

    /// Has the gate told whether the statement that is about to be forwarded succeeds.
    pub(crate) fn begin_trial(&mut self, tier: &Arc<str>) {
        if let Some(passes) = &mut self.passes {
            passes.trial = Some(Arc::clone(tier));
        }
    }

    pub(crate) fn is_on_trial(&self) -> bool {
        self.passes
            .as_ref()
            .is_some_and(|passes| passes.trial.is_some())
    }

    /// Tells the gate that, unless no answer has come.
    #[inline]
    pub(crate) fn end_trial(&mut self, has_succeeded: bool) {
        if let Some(passes) = &mut self.passes
            && let Some(tier) = passes.trial.take()
            && !self.channel.is_broken
        {
            passes.gate.end_trial(&tier, has_succeeded);
        }
    }

    pub(crate) fn gate(&self) -> Option<Arc<dyn Gate>> {
        Some(Arc::clone(&self.passes.as_ref()?.gate))
    }

    /// Reports whether a write that a replica has refused is better sent to another instance than again to this one.
    pub(super) fn has_master_for(&mut self, refusal: &Error) -> bool {
        let instance = self.remote().instance.clone();
        (self.gate().zip(instance)).is_some_and(|(gate, own)| gate.has_master_for(refusal, &own))
    }
}
