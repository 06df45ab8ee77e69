//! One run: a plan made from its seed, its execution, and the check.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use fastrand::Rng;

use crate::Pool;
use crate::error::ErrorKind;
use crate::simulation::checker::check;
use crate::simulation::data::INSERT;
use crate::simulation::dqlite::{self, Dqlite};
use crate::simulation::faults::{Fault, What, When};
use crate::simulation::network::{Network, Weather};
use crate::simulation::outage::Outage;
use crate::simulation::postgres::{self, Postgres};
use crate::simulation::program::{Call, CallResult, Journal, Kind, Program, Step};
use crate::simulation::servers::Servers;
use crate::simulation::timeline::{MICROSECOND, MILLISECOND, SECOND, Time};
use crate::simulation::trace::Trace;
use crate::simulation::world::{World, address, name};
use crate::system::Simulated;

/// The time that the servers have to recover after the faults are over.
const REST: Time = 8 * SECOND;
/// A timeout that no call reaches if nothing goes wrong, however many calls wait for the one connection or the lock.
const ENOUGH_WHERE_CALM: Time = 6 * SECOND;
/// The time limit of the calls after the faults, one of which must succeed.
const ENOUGH: Duration = Duration::from_secs(10);

thread_local! {
    /// The writes that groups have committed in the runs of this thread.
    pub(super) static GROUPED: Cell<u64> = const { Cell::new(0) };
    /// The statements that have shared a connection.
    pub(super) static MULTIPLEXED: Cell<u64> = const { Cell::new(0) };
    /// The tokens that they have settled.
    pub(super) static SETTLED: Cell<u64> = const { Cell::new(0) };

    /// The number of this thread, for its user name. The driver remembers for the whole process whether a user could
    /// log in, and other simulations must not see that.
    static USER: u32 = {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        COUNT.fetch_add(1, Ordering::Relaxed)
    };
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Database {
    Dqlite,
    Postgres,
}

impl Database {
    pub(super) fn name(self) -> &'static str {
        match self {
            Database::Dqlite => "dqlite",
            Database::Postgres => "postgres",
        }
    }

    fn hosts(self) -> usize {
        match self {
            Database::Dqlite => dqlite::NODES,
            Database::Postgres => postgres::HOSTS,
        }
    }
}

/// The plan of a run, made entirely from the seed. Parts can be removed to see whether the run fails without them.
#[derive(Debug, Clone)]
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) database: Database,
    /// The faults, each with its part number.
    pub(super) faults: Vec<(usize, Fault)>,
    /// The steps of each program, each with its part number.
    programs: Vec<Vec<(usize, Step)>>,
    weather: Weather,
    switches: u32,
    max_conns: u32,
    timeout: Time,
    /// Further options of the pool.
    options: String,
    /// The number of pools that the programs share.
    pools: usize,
    is_new: bool,
    pub(super) exactly_once: bool,
    /// Whether held connections join groups too.
    all_share: bool,
    /// Whether statements of PostgreSQL share connections, as dqlite's reads always do.
    multiplexes: bool,
    by_name: bool,
    /// See [`Program::repeats`].
    pub(super) repeats: bool,
    outage: Option<Outage>,
}

/// The result of a run.
#[derive(Debug)]
pub(super) struct Report {
    pub(super) faults: Vec<String>,
    pub(super) digest: u64,
    pub(super) time: Time,
    pub(super) calls: usize,
}

impl Plan {
    pub(super) fn new(seed: u64, database: Database) -> Plan {
        let mut random = Rng::with_seed(seed);
        let mut numbers = 0..;
        let mut part = || numbers.next().unwrap_or(0);
        let programs = random.usize(1..5);
        Plan {
            seed,
            database,
            faults: Fault::plan(&mut random, database.hosts())
                .into_iter()
                .map(|fault| (part(), fault))
                .collect(),
            programs: (0..programs)
                .map(|_| {
                    let steps = random.usize(1..10);
                    (0..steps)
                        .map(|_| (part(), Step::draw(&mut random)))
                        .collect()
                })
                .collect(),
            weather: Weather {
                latency: random.choice([100, 1_000, 20_000]).unwrap_or(100) * MICROSECOND,
                short: random.choice([0, 20, 3]).unwrap_or(0),
            },
            switches: random.choice([0, 30, 4]).unwrap_or(0),
            max_conns: random.u32(1..5),
            // The driver may read past unwanted rows for a second.
            timeout: random.u64(1100 * MILLISECOND..12 * SECOND),
            options: options(&mut random),
            pools: random.usize(1..3),
            is_new: random.bool(),
            by_name: random.u32(..4) == 0,
            exactly_once: random.u32(..5) < 2,
            all_share: random.bool(),
            multiplexes: random.bool(),
            repeats: false,
            outage: None,
        }
    }

    /// Returns a plan without faults, in which several threads make their first call while the pool is still finding
    /// out which server to use.
    pub(super) fn of_first_calls(seed: u64, database: Database) -> Plan {
        let mut random = Rng::with_seed(seed);
        let mut step = || Step {
            pause: random.u64(..2 * MILLISECOND),
            kind: Kind::Insert,
            limit: None,
            cancel: None,
        };
        Plan {
            faults: Vec::new(),
            programs: (0..6).map(|part| vec![(part, step())]).collect(),
            weather: Weather {
                latency: 200 * MICROSECOND,
                short: 0,
            },
            switches: 2,
            timeout: ENOUGH_WHERE_CALM,
            pools: 1,
            ..Plan::new(seed, database)
        }
    }

    /// Returns a plan in which many threads run single statements on few connections, without a pause.
    pub(super) fn of_crowd(seed: u64, database: Database) -> Plan {
        let mut plan = Plan::new(seed, database);
        let mut random = Rng::with_seed(!seed);
        let mut parts = plan.faults.len()..;
        let mut step = || {
            let step = Step::draw(&mut random);
            let kind = match step.kind {
                Kind::Held(_) | Kind::Transfer(..) => Kind::Insert,
                Kind::Transaction { .. } => Kind::Read,
                kind => kind,
            };
            let pause = 0;
            (
                parts.next().unwrap_or(0),
                Step {
                    pause,
                    kind,
                    ..step
                },
            )
        };
        plan.programs = (0..8).map(|_| (0..12).map(|_| step()).collect()).collect();
        (plan.max_conns, plan.pools, plan.multiplexes) = (plan.max_conns.div_ceil(2), 1, true);
        plan
    }

    /// Returns a plan with one more fault, which lasts for minutes.
    pub(super) fn of_outage(seed: u64, database: Database) -> Plan {
        let (mut plan, mut random) = (Plan::new(seed, database), Rng::with_seed(!seed));
        let outage = Outage::draw(&mut random, database);
        let part = plan.parts().len();
        plan.faults.push((part, outage.fault(&mut random)));
        plan.options = plan.options.replace("&pool_max_conn_lifetime=700ms", "") + outage.options;
        plan.outage = Some(outage);
        plan
    }

    /// Returns a plan with `exactly_once` in which many threads write, and what they send is held up for
    /// longer than they wait for its answer.
    pub(super) fn of_late_requests(seed: u64) -> Plan {
        let mut random = Rng::with_seed(seed);
        let late = Fault::Happens {
            what: What::Delay,
            when: When::Statement(random.u32(1..120), random.u64(..MILLISECOND)),
            lasts: random.u64(3 * SECOND..4 * SECOND),
        };
        let step = Step {
            pause: 0,
            kind: Kind::Insert,
            limit: None,
            cancel: None,
        };
        let programs = 0..random.usize(1..7);
        Plan {
            faults: vec![(0, late)],
            programs: programs.map(|part| vec![(part + 1, step); 8]).collect(),
            timeout: 5 * SECOND,
            exactly_once: true,
            ..Plan::new(seed, Database::Dqlite)
        }
    }

    /// Returns the part numbers of the faults and the steps.
    pub(super) fn parts(&self) -> Vec<usize> {
        let faults = self.faults.iter().map(|(part, _)| *part);
        let steps = self.programs.iter().flatten().map(|(part, _)| *part);
        faults.chain(steps).collect()
    }

    /// Removes all parts except these.
    pub(super) fn keep(&mut self, parts: &[usize]) {
        self.faults.retain(|(part, _)| parts.contains(part));
        for steps in &mut self.programs {
            steps.retain(|(part, _)| parts.contains(part));
        }
    }

    fn url(&self, names: &[String]) -> String {
        let hosts = names.join(",");
        let timeout = self.timeout / MILLISECOND;
        let options = format!(
            "timeout={timeout}ms&pool_max_conns={}&exactly_once={}{}",
            self.max_conns, self.exactly_once, self.options
        );
        let groups = if self.all_share { "on" } else { "pool" };
        let multiplexing = match self.multiplexes && !options.contains("statement_cache=0") {
            true => "&multiplexing=on",
            false => "",
        };
        match self.database {
            Database::Dqlite => format!("dqlite://{hosts}/app?{options}&group_commit={groups}"),
            Database::Postgres => format!(
                "postgres://app{:04}:secret@{hosts}/app?{options}{multiplexing}&placeholders=question&target_session_attrs=read-write",
                USER.with(|user| *user)
            ),
        }
    }

    pub(super) fn run(&self, tells: bool) -> Report {
        let hosts = self.database.hosts();
        let names: Vec<String> = (0..hosts)
            .map(|host| match self.by_name {
                true => format!("{}:9000", name(host)),
                false => address(host).to_string(),
            })
            .collect();
        let url = self.url(&names);
        let servers: Box<dyn Servers> = match self.database {
            Database::Dqlite => Box::new(Dqlite::new(names, self.is_new)),
            Database::Postgres => Box::new(Postgres::default()),
        };
        let trace = Trace::new(tells);
        let faults: Vec<Fault> = self.faults.iter().map(|(_, fault)| *fault).collect();
        let random = Rng::with_seed(!self.seed);
        let network = Network::new(random, hosts, self.weather, &faults, trace);
        // For the driver's own random choices, such as its pauses.
        fastrand::seed(self.seed);
        let journal = Journal::default();
        let trouble = Rc::new(RefCell::new(Vec::new()));
        let main = {
            let (plan, journal) = (self.clone(), Rc::clone(&journal));
            let trouble = Rc::clone(&trouble);
            move |world| {
                trouble
                    .borrow_mut()
                    .extend(plan.main(&url, world, &journal))
            }
        };
        let ending = World::run(network, servers, self.switches, Box::new(main));
        let mut journal = journal.borrow_mut();
        if self.outage.as_ref().is_some_and(Outage::refuses_logins) {
            for call in &mut *journal {
                call.strange
                    .take_if(|error| error.contains("kind: Authentication"));
            }
        }
        let mut faults = ending.faults;
        faults.append(&mut trouble.borrow_mut());
        if faults.is_empty() {
            let is_calm = self.faults.is_empty() && self.timeout >= ENOUGH_WHERE_CALM;
            faults = check(&journal, ending.servers.data(), is_calm);
        }
        Report {
            faults,
            digest: ending.digest,
            time: ending.time,
            calls: journal.len(),
        }
    }

    /// Runs the programs, and checks what must hold after the faults. Returns what does not.
    fn main(&self, url: &str, world: &'static World, journal: &Journal) -> Vec<String> {
        let mut faults = Vec::new();
        let pools: Vec<Pool> = (0..self.pools)
            .map(|_| Pool::open(url).expect("a url of ours"))
            .collect();
        let threads: Vec<usize> = self
            .programs
            .iter()
            .zip(1..)
            .map(|(steps, client)| {
                let program = Program {
                    client,
                    pool: pools[client as usize % pools.len()].clone(),
                    timeout: self.timeout,
                    world,
                    journal: Rc::clone(journal),
                    repeats: self.repeats,
                };
                let steps: Vec<Step> = steps.iter().map(|(_, step)| *step).collect();
                world.start("program", Box::new(move || program.run(&steps)))
            })
            .collect();
        for thread in threads {
            let _ = world.join(thread);
        }
        if let Some(outage) = &self.outage {
            faults.extend(outage.outlast(&pools, world));
        }
        world.tell(|| "the faults are over".to_owned());
        world.end_faults();
        world.pause(REST);
        if self.exactly_once {
            let mut calls = journal.take();
            settle(&pools[0], self.database, &mut calls, &mut faults);
            journal.replace(calls);
        }
        for pool in pools {
            GROUPED.set(GROUPED.get() + pool.stats().grouped_writes);
            MULTIPLEXED.set(MULTIPLEXED.get() + pool.stats().multiplexed);
            self.check_pool(&pool, &mut faults);
        }
        faults
    }

    /// Checks that a pool works again, and that it closes all its connections.
    fn check_pool(&self, pool: &Pool, faults: &mut Vec<String>) {
        // Each connection that a firewall has forgotten costs a call, whose outcome is unknown.
        let mut written = (0..=self.max_conns).map(|n| pool.within(ENOUGH).exec(INSERT, (0, n)));
        if !written.any(|result| result.is_ok()) {
            faults.push("stuck: the faults are over, and no write succeeds".to_owned());
        }
        if let Err(error) = pool.close() {
            faults.push(format!("stuck: the pool does not close: {error}"));
        }
        let stats = pool.stats();
        if stats.in_use > 0 || stats.idle > 0 {
            faults.push(format!("connections are left: {stats:?}"));
        }
    }
}

/// Replaces each token by the outcome that it tells. No write may be unknown without one.
fn settle(pool: &Pool, database: Database, calls: &mut [Call], faults: &mut Vec<String>) {
    for call in calls {
        let writes = !matches!(call.kind, Kind::Read | Kind::Sum | Kind::List(_));
        if writes && call.told.contains(&CallResult::Unknown) {
            faults.push(format!("unsettled: no token for {call:?}"));
        }
        let writes_late = call.writes_late(database);
        for told in &mut call.told {
            let CallResult::Token(token) = *told else {
                continue;
            };
            SETTLED.set(SETTLED.get() + 1);
            call.was_settled = true;
            match pool.within(3 * ENOUGH).settle(&token.to_string()) {
                Ok(true) => *told = CallResult::Done,
                Ok(false) => *told = CallResult::Refused,
                // Its commit may have had to insert the row (docs/exactly-once.md).
                Err(error)
                    if error.kind() == ErrorKind::NoRows
                        && token.is_of_first_commit()
                        && writes_late =>
                {
                    *told = CallResult::Unknown;
                }
                Err(error) => faults.push(format!("unsettled: {error}")),
            }
        }
    }
}

/// Returns options that give the worker and the sessions more to do. Each is set in some runs.
fn options(random: &mut Rng) -> String {
    let all = [
        "&pool_min_conns=1",
        "&pool_max_conn_lifetime=700ms",
        "&pool_max_conn_idle_time=300ms",
        "&pool_health_check_period=100ms",
        "&statement_cache=0",
        "&statement_cache=1",
        "&dial_timeout=300ms",
    ];
    let chosen = all.into_iter().filter(|_| random.u32(..8) == 0);
    let mut chosen: Vec<&str> = chosen.collect();
    chosen.dedup_by_key(|option| option.split('=').next());
    chosen.concat()
}
