//! Faults that last for minutes while calls go on, and the time in which a pool must serve calls again (docs/conclusions.md).

use std::time::Duration;

use fastrand::Rng;

use crate::Pool;
use crate::simulation::data::INSERT;
use crate::simulation::faults::{Fault, FaultTarget, What, When};
use crate::simulation::run::Database;
use crate::simulation::timeline::{SECOND, Time};
use crate::simulation::world::World;
use crate::system;

const MINUTE: Duration = Duration::from_secs(60);
/// The pause between two calls, and the time limit of each.
const PAUSE: Time = 3 * SECOND;
const CALL: Duration = Duration::from_secs(5);
/// What the servers, and the calls that meet a forgotten connection, may take on top of the stated time.
const SLACK: Duration = Duration::from_secs(40);

/// The ways to refuse a password, each with the pause that the manual states: PostgreSQL's, Picodata's, and a directory's.
const REFUSALS: [(&str, &str, u32); 3] = [
    (
        "28P01",
        "password authentication failed for user \"app\"",
        1,
    ),
    ("28P01", "authentication failed for user 'app'", 1),
    ("28000", "LDAP authentication failed for user \"app\"", 15),
];

#[derive(Debug, Clone)]
pub(super) struct Outage {
    what: What,
    lasts: Duration,
    /// The time after its end in which a call must succeed.
    stated: Duration,
    pub(super) options: &'static str,
}

impl Outage {
    pub(super) fn draw(random: &mut Rng, database: Database) -> Outage {
        let lasts = MINUTE.mul_f64(1.0 + 4.0 * random.f64());
        let (code, text, minutes) = REFUSALS[random.usize(..REFUSALS.len())];
        match database {
            Database::Postgres => Outage {
                what: What::Block(code, text),
                lasts,
                stated: minutes * MINUTE,
                options: "&pool_max_conn_lifetime=2s",
            },
            Database::Dqlite => Outage {
                what: What::Pause(FaultTarget::Host(0)),
                lasts,
                stated: Duration::ZERO,
                options: ["", "&probe_limit=1"][random.usize(..2)],
            },
        }
    }

    pub(super) fn refuses_logins(&self) -> bool {
        matches!(self.what, What::Block(..))
    }

    /// Returns the fault, which only the end of all faults ends.
    pub(super) fn fault(&self, random: &mut Rng) -> Fault {
        Fault::Happens {
            what: self.what,
            when: When::At(random.u64(..3 * SECOND)),
            lasts: 86_400 * SECOND,
        }
    }

    /// Makes calls during the outage, ends all faults, and returns what does not hold.
    pub(super) fn outlast(&self, pools: &[Pool], world: &World) -> Vec<String> {
        let mut values = 100..;
        let mut call = |pool: &Pool| {
            world.pause(PAUSE);
            pool.within(CALL).exec(INSERT, (0, values.next())).map(drop)
        };
        let began = system::now();
        while system::elapsed(began) < self.lasts {
            pools.iter().for_each(|pool| _ = call(pool));
        }
        // The other nodes have a quorum, so a hung one is no cause for calls to fail.
        if self.refuses_logins() {
            world.end_faults();
        }
        let ended = system::now();
        let mut waiting = Vec::from_iter(pools.iter().map(|pool| (pool, String::new())));
        while !waiting.is_empty() && system::elapsed(ended) < self.stated + SLACK {
            waiting.retain_mut(|(pool, last)| {
                (call(pool).map_err(|error| *last = error.to_string())).is_err()
            });
        }
        // The process remembers refusals beyond a run.
        pools.iter().for_each(Pool::reset);
        let stuck = |(_, last)| format!("stuck: no write succeeds after {self:?}: {last}");
        waiting.into_iter().map(stuck).collect()
    }
}
