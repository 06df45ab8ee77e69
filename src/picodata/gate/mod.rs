//! Keeps a statement from being sent while its cluster would give it a wrong result, or keep it waiting in a place that others need.
//!
//! | state of the tier | what the server does | what is held back |
//! | --- | --- | --- |
//! | A replicaset has no instance online. | It leaves the rows out of a statement on all replicasets, and retries one that names their keys for minutes (`bucket_into_rs` in `sql/lua.rs`). | whatever needs that replicaset |
//! | A master may be lost, and is still listed as online. | It waits for *all* masters before it forwards anything (`sql/dispatch.lua`). | whatever is forwarded; the rest goes to its master |
//! | Buckets move. | It routes by a map that is up to ten seconds old, and no replicaset checks that a row is its own. | whatever needs a bucket that may be moving |
//! | A synchronous replicaset has a new master. | It forwards to the former one. | what needs only that replicaset, until it can go to that master |
//! | The pool has left many statements running. | Each keeps one of the instance's `sql_runtime_concurrency_max` slots. | whatever that instance would forward, and at last everything |
//!
//! The error of a statement that is held back has a [`Detour`]. `connection/recovery` follows that, or waits without a connection.
//!
//! | file | contents |
//! | --- | --- |
//! | `losses` | the masters that may be lost |
//! | `moves` | the buckets that may be moving |
//! | `running` | the statements that still run although their calls have ended |
//! | `switches` | the masters that the other instances may not know |
//! | `tiers` | the replicasets, as the cluster's tables list them |

mod losses;
mod moves;
mod running;
mod switches;
mod tiers;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::error::Error as StdError;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::logging::Logger;
use crate::net::call::Call;
use crate::net::socket::Raw;
use crate::picodata::gate::losses::Losses;
use crate::picodata::gate::moves::{Counts, Stage, View};
use crate::picodata::gate::running::{CROWDED, FULL, Running};
use crate::picodata::gate::switches::Switches;
use crate::picodata::gate::tiers::{Replicaset, Tier};
use crate::picodata::rights::Rights;
use crate::picodata::sharding::{BucketMap, Plan};
use crate::picodata::status::Status;
use crate::pool::cluster::Cluster;
use crate::postgres::picodata::gate::{Gate, Pass, Place};
use crate::postgres::picodata::needs::{Needs, Span};
use crate::postgres::picodata::outcome::{is_change_of_master, is_for_lack_of_master};
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::system;
use crate::topology::{Filter, Instance};

pub(super) use crate::picodata::gate::losses::CHECK_TIME;
pub(super) use crate::picodata::gate::running::SERVER_TIMEOUT;

/// How long the buckets of a tier are counted after a statement has needed that, and how long a count is used.
const COUNTED_FOR: Duration = Duration::from_secs(5);

pub(super) struct ClusterGate {
    cluster: Arc<Cluster>,
    filter: Filter,
    epoch: AtomicU64,
    /// Whether a tier is known to be synchronous.
    has_synchronous: AtomicBool,
    /// How long buckets must have stood still before they count as not moving.
    delay: Duration,
    rights: Rights,
    logger: Logger,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Whether `tiers` has been read.
    has_plan: bool,
    tiers: Vec<Arc<Tier>>,
    /// How often buckets were seen to move, whatever the tables say.
    stirs: u64,
    /// By the uuid of the instance and the name of the tier.
    views: HashMap<(Arc<str>, Arc<str>), Arc<View>>,
    /// For each tier, the last view that has a map. While a replicaset is offline, no instance tells one.
    maps: HashMap<Arc<str>, Arc<View>>,
    /// By tier: when a view last needed the buckets of the replicasets; and those, with the time at which they were asked for.
    wanted: HashMap<Arc<str>, Instant>,
    counts: HashMap<Arc<str>, (Instant, Counts)>,
    losses: Losses,
    running: Running,
    switches: Switches,
    /// The reasons for which statements have waited since the replicasets last changed.
    explained: HashSet<String>,
}

/// What stands in the way of the statements that one instance gets for one tier.
struct Obstacles {
    /// The replicasets that may have buckets, and no instance online.
    offline: Vec<Replicaset>,
    /// One whose master may be lost, and whether the pool is still checking on that.
    lost: Option<(Replicaset, bool)>,
    moving: Option<Arc<View>>,
    /// The last view with a map.
    mapped: Option<Arc<View>>,
    running: usize,
    /// Whether the instance may forward to a former master.
    is_misled: bool,
}

impl Obstacles {
    fn are_none(&self) -> bool {
        self.offline.is_empty()
            && self.lost.is_none()
            && self.moving.is_none()
            && self.running < CROWDED
            && !self.is_misled
    }

    fn map(&self) -> Option<&BucketMap> {
        self.mapped.as_ref()?.map.as_ref()
    }
}

/// The way on for a statement that is held back.
#[derive(Debug)]
pub(super) struct Detour {
    /// The addresses at which it may run now.
    pub(super) to: Vec<Arc<str>>,
    /// Whether the pool is only checking on an instance, which takes a moment.
    pub(super) is_brief: bool,
    /// Whether the pool is to read the topology now.
    pub(super) is_news: bool,
}

impl Detour {
    pub(super) fn of(error: &Error) -> Option<&Detour> {
        error.source()?.downcast_ref()
    }
}

impl fmt::Display for Detour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the statement was not sent")
    }
}

impl StdError for Detour {}

fn held(reason: impl Into<String>, to: Vec<Arc<str>>, is_brief: bool) -> Error {
    Error::new(ErrorKind::Busy, reason).with_source(Detour {
        to,
        is_brief,
        is_news: false,
    })
}

fn offline(replicaset: &Replicaset, is_news: bool) -> Error {
    let name = &replicaset.name;
    let text = format!(
        "the replicaset {name} has no instance online, and the statement needs its rows; start one"
    );
    Error::new(ErrorKind::Busy, text).with_source(Detour {
        to: Vec::new(),
        is_brief: false,
        is_news,
    })
}

impl ClusterGate {
    pub(super) fn new(
        cluster: Arc<Cluster>,
        filter: Filter,
        delay: Duration,
        logger: Logger,
    ) -> Self {
        ClusterGate {
            cluster,
            filter,
            epoch: AtomicU64::new(0),
            has_synchronous: AtomicBool::new(false),
            delay,
            rights: Rights::default(),
            logger,
            state: Mutex::default(),
        }
    }

    fn withdraw_passes(&self) {
        self.epoch.fetch_add(1, Ordering::AcqRel);
    }

    /// Records a reading of the topology, with the `plan` if that may have changed. `has_stirred` says that the source has other
    /// buckets than the last time.
    pub(super) fn learn(&self, plan: Option<&Plan>, has_stirred: bool) {
        let mut state = self.state.lock();
        state.has_plan |= plan.is_some();
        let tiers = plan.map(Tier::all_of).filter(|new| *new != state.tiers);
        let has_changed = tiers.is_some();
        if let Some(tiers) = tiers {
            let is_present = |uuid: &str| tiers.iter().any(|tier| tier.has(uuid));
            state.views.retain(|(uuid, _), _| is_present(uuid));
            state.losses.retain(is_present);
            // What has waited for a replaced master never ends, and must not keep its instance from serving again.
            state.running = Running::default();
            state.explained.clear();
            state.tiers = tiers;
        }
        state.stirs += u64::from(has_stirred);
        state.running.tidy();
        if has_changed || has_stirred {
            state.counts.clear();
        }
        let is_paused = state.views.values().any(|view| view.stage == Stage::Paused);
        let State {
            switches, tiers, ..
        } = &mut *state;
        let is_doubted = plan.is_some() && switches.doubt(tiers);
        if has_changed || has_stirred || is_paused || is_doubted {
            self.withdraw_passes();
        }
    }

    fn tiers(&self, name: Option<&Arc<str>>) -> Vec<Arc<Tier>> {
        let mut tiers = self.state.lock().tiers.clone();
        tiers.retain(|tier| name.is_none_or(|name| *name == tier.name));
        tiers
    }

    fn obstacles(
        &self,
        tier: &Arc<Tier>,
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<Obstacles> {
        let own = instance_of(session);
        let lost = self.lost_in(tier, &own);
        let view = match tier.replicasets.len() > 1 || tier.offline().next().is_some() {
            true => Some(self.view(tier, session, call)?),
            false => None,
        };
        let may_have_buckets =
            |one: &&Replicaset| view.as_ref().is_none_or(|view| view.may_have(one));
        let offline = tier.offline().filter(may_have_buckets).cloned().collect();
        let is_misled = self.is_misled(tier, session);
        let mut state = self.state.lock();
        let last = state.maps.get(&tier.name);
        let last = last.filter(|last| last.tier.has_shares_of(tier)).cloned();
        Ok(Obstacles {
            offline,
            lost,
            mapped: view.clone().filter(|view| view.map.is_some()).or(last),
            moving: view.filter(|view| view.stage == Stage::Moving),
            running: state.running.count(&own),
            is_misled,
        })
    }

    /// Returns where the instance of a session believes the buckets to be, and reads that anew if it may be outdated.
    fn view(
        &self,
        tier: &Arc<Tier>,
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<Arc<View>> {
        let key = (instance_of(session), Arc::clone(&tier.name));
        let (before, stirs, counts) = {
            let state = self.state.lock();
            let counts = state.counts.get(&tier.name);
            let counts = counts.filter(|(asked, _)| system::elapsed(*asked) < COUNTED_FOR);
            (
                state.views.get(&key).cloned(),
                state.stirs,
                counts.map(|(_, counts)| counts.clone()),
            )
        };
        let is_current = |view: &&Arc<View>| {
            view.holds_for(tier, stirs) && !(view.awaits_counts && counts.is_some())
        };
        if let Some(view) = before.as_ref().filter(is_current) {
            return Ok(Arc::clone(view));
        }
        let mut view = View::read(tier, stirs, session, call)?;
        let before = before.as_deref();
        view.is_first = before.is_none_or(|before| before.awaits_counts && before.is_first);
        if view.needs_counts() {
            (self.state.lock().wanted).insert(Arc::clone(&tier.name), system::now());
            view.count(counts, before);
        }
        view.judge(before, self.delay);
        let (view, mut state) = (Arc::new(view), self.state.lock());
        if view.map.is_some() {
            (state.maps).insert(Arc::clone(&tier.name), Arc::clone(&view));
        }
        state.views.insert(key, Arc::clone(&view));
        Ok(view)
    }

    /// Returns the tiers whose buckets are to be counted, each with the uuids of its replicasets.
    pub(super) fn to_be_counted(&self) -> Vec<(Arc<str>, Vec<Arc<str>>)> {
        let State { tiers, wanted, .. } = &mut *self.state.lock();
        wanted.retain(|_, time| system::elapsed(*time) < COUNTED_FOR);
        let uuids = |tier: &Tier| {
            tier.replicasets
                .iter()
                .map(|one| Arc::clone(&one.uuid))
                .collect()
        };
        let wanted = tiers.iter().filter(|tier| wanted.contains_key(&tier.name));
        wanted
            .map(|tier| (Arc::clone(&tier.name), uuids(tier)))
            .collect()
    }

    pub(super) fn note_counts(&self, tier: Arc<str>, asked: Instant, counts: Counts) {
        self.state.lock().counts.insert(tier, (asked, counts));
    }

    /// Returns the addresses at which calls may find the master of a replicaset.
    fn masters_of(&self, is_wanted: impl Fn(&Instance) -> bool) -> Vec<Arc<str>> {
        let mut masters = self.cluster.possible_masters();
        masters.retain(|address| self.cluster.at(address).is_some_and(|one| is_wanted(&one)));
        masters
    }

    /// Like [`masters_of`](Self::masters_of), for the replicaset that has refused a write sent to `own`. Later statements follow it there.
    pub(super) fn masters_for(&self, refusal: &Error, own: &Arc<str>) -> Vec<Arc<str>> {
        let text = refusal.detail().unwrap_or(refusal.message());
        if is_for_lack_of_master(refusal) {
            self.note_former_master(text, own);
        }
        let is_named =
            |one: &Instance| !one.replicaset.is_empty() && text.contains(&*one.replicaset);
        match is_change_of_master(refusal) {
            true => self.masters_of(is_named),
            false => Vec::new(),
        }
    }

    fn admit_to(
        &self,
        tier: &Arc<Tier>,
        (run, needs): (&Run<'_>, &Needs),
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<Place> {
        let obstacles = self.obstacles(tier, session, call)?;
        let all = || tier.replicasets.iter();
        // The replicasets of the statement, if they are known.
        let owners: Option<Vec<&Replicaset>> = match (&needs.span, obstacles.map()) {
            (span, _) if *span == Span::All || tier.replicasets.len() == 1 => Some(all().collect()),
            (Span::Keys(ranges), Some(map)) => {
                let buckets = ranges.iter().cloned().flatten();
                let owners: BTreeSet<_> = buckets.filter_map(|one| map.replicaset(one)).collect();
                Some(all().filter(|one| owners.contains(&one.uuid)).collect())
            }
            _ => None,
        };
        let is_needed =
            |one: &Replicaset| owners.iter().flatten().any(|owner| owner.uuid == one.uuid);
        if let Some(replicaset) = obstacles.offline.iter().find(|one| is_needed(one)) {
            return Err(offline(replicaset, false));
        }
        if let Some(view) = &obstacles.moving {
            self.admit_beside_moves(view, (run, needs), session, call)?;
        }
        let owners = owners.as_deref();
        self.admit_beside_losses(tier, (&obstacles, owners), run, session, call)?;
        match owners {
            Some([only]) => self.place_for((tier, only), (run, needs), session, call),
            _ => Ok(Place::Any),
        }
    }

    /// Fails if a statement would wait for a lost master, or behind statements that do. `owners` are its replicasets, if known.
    fn admit_beside_losses(
        &self,
        tier: &Tier,
        (obstacles, owners): (&Obstacles, Option<&[&Replicaset]>),
        run: &Run<'_>,
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<()> {
        let lost = (obstacles.lost.as_ref()).filter(|_| owners.is_some() && !session.is_on_trial());
        if lost.is_none() && obstacles.running < CROWDED {
            return Ok(());
        }
        let only = match owners {
            Some([only]) => Some(*only),
            _ => None,
        };
        let may_stay = obstacles.running < FULL;
        if may_stay && only.map_or(Ok(false), |only| self.is_master(only, run, session, call))? {
            return Ok(());
        }
        let is_in = |one: &Instance| only.is_some_and(|only| only.has(&one.uuid));
        let mut to = self.masters_of(is_in);
        let Some((replicaset, is_brief)) = lost else {
            let mut others = self.cluster.addresses();
            others.retain(|one| !to.contains(one) && !self.cluster.is_left_out(one));
            to.append(&mut others);
            return Err(held(running::reason(obstacles.running), to, false));
        };
        let is_master =
            |address: &Arc<str>| self.cluster.at(address).is_some_and(|one| one.is_master);
        let has_safe_way =
            to.iter().any(is_master) && only.is_some_and(|only| only.uuid != replicaset.uuid);
        if !has_safe_way && obstacles.running < CROWDED && self.begin_trial(&tier.name) {
            session.begin_trial(&tier.name);
            return Ok(());
        }
        Err(held(losses::reason(&replicaset.name), to, *is_brief))
    }

    /// Fails if a statement needs a bucket that may be moving.
    fn admit_beside_moves(
        &self,
        view: &View,
        (run, needs): (&Run<'_>, &Needs),
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<()> {
        let mut to = Vec::new();
        match view.leaving(&needs.span).as_deref() {
            Some([]) => return Ok(()),
            // A query that misses its row leaves nothing wrong behind. So it is enough that its master still has the bucket.
            Some([bucket]) if needs.only_reads && bucket.is_counted => {
                if !self.is_master(bucket.replicaset, run, session, call)? {
                    to = self.masters_of(|one| bucket.replicaset.has(&one.uuid));
                } else if Status::stored_at(session, call)?.is_some_and(|now| bucket.has_time(now))
                {
                    return Ok(());
                }
            }
            _ => {}
        }
        let detour = Detour {
            to,
            is_brief: view.awaits_counts,
            is_news: view.awaits_counts,
        };
        Err(Error::new(ErrorKind::Busy, moves::reason(&view.tier.name)).with_source(detour))
    }

    /// Reports whether the instance of a session is the master of a replicaset, which has the buckets of a statement.
    fn is_master(
        &self,
        replicaset: &Replicaset,
        run: &Run<'_>,
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<bool> {
        let own = instance_of(session);
        let instances = self.cluster.snapshot();
        match instances.iter().find(|one| one.uuid == own) {
            _ if !replicaset.has(&own) => Ok(false),
            Some(one) if one.role().is_some() => Ok(one.is_master),
            _ => session.runs_here(run, call),
        }
    }
}

/// Returns the uuid of a session's instance; an empty one before 25.2.
fn instance_of(session: &mut PostgresSession) -> Arc<str> {
    session.remote().instance.clone().unwrap_or_default()
}

impl Gate for ClusterGate {
    #[inline]
    fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Acquire)
    }

    fn pass(
        &self,
        tier: Option<&Arc<str>>,
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<Pass> {
        // The first reading may have run out of time, and without the replicasets everything would pass.
        if !self.state.lock().has_plan {
            let plan = Plan::read(session, &self.rights, call)?;
            if !self.state.lock().has_plan {
                self.learn(Some(&plan), false);
            }
        }
        let (own, mut pass) = (instance_of(session), Pass::All);
        for tier in self.tiers(tier) {
            if !self.obstacles(&tier, session, call)?.are_none() {
                return Ok(Pass::None);
            }
            if tier.hangs_on_another(&own) {
                pass = Pass::Keyed;
            }
        }
        Ok(pass)
    }

    fn confirm(
        &self,
        tier: Option<&Arc<str>>,
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<()> {
        let (own, mut known) = (instance_of(session), self.tiers(tier));
        known.retain(|tier| tier.hangs_on_another(&own));
        if known.is_empty() {
            return Ok(());
        }
        // An instance has applied a change of state before it drops the replicaset from its routes (`rpc/sharding.rs`).
        let now = Tier::all_of(&Plan::read_members(session, &self.rights, call)?);
        let was_online = |one: &&Replicaset| {
            let mut before = known.iter().flat_map(|tier| &tier.replicasets);
            before.any(|was| was.uuid == one.uuid && !was.present.is_empty())
        };
        let gone = now.iter().flat_map(|tier| tier.offline()).find(was_online);
        gone.map_or(Ok(()), |replicaset| Err(offline(replicaset, true)))
    }

    fn admit(
        &self,
        statement @ (_, needs): (&Run<'_>, &Needs),
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<Place> {
        if needs.span == Span::Nothing {
            return Ok(Place::Any);
        }
        let tiers = self.tiers(needs.tier.as_ref());
        let admitted = (tiers.iter()).try_fold(Place::Any, |place, tier| {
            Ok(place.and(self.admit_to(tier, statement, session, call)?))
        });
        admitted.inspect_err(|error| {
            // A program without a deadline would seem to hang.
            let waits = Detour::of(error).is_some_and(|one| one.to.is_empty() && !one.is_brief);
            if waits
                && self
                    .state
                    .lock()
                    .explained
                    .insert(error.message().to_owned())
            {
                (self.logger).warn(format_args!(
                    "a statement is held back: {}",
                    error.message()
                ));
            }
        })
    }

    fn end_trial(&self, tier: &Arc<str>, has_succeeded: bool) {
        self.note_trial(tier, has_succeeded);
    }

    fn has_master_for(&self, refusal: &Error, instance: &Arc<str>) -> bool {
        let is_other = |address: &Arc<str>| {
            self.cluster
                .at(address)
                .is_some_and(|one| one.uuid != *instance)
        };
        self.masters_for(refusal, instance).iter().any(is_other)
    }

    fn has_one_replicaset(&self, tier: &str) -> bool {
        let tiers = &self.state.lock().tiers;
        (tiers.iter()).any(|one| *one.name == *tier && one.replicasets.len() == 1)
    }

    fn leave_running(&self, instance: Arc<str>, connection: Raw) {
        if self.state.lock().running.add(instance, connection) >= CROWDED {
            self.withdraw_passes();
        }
    }
}
