//! The instances of a Picodata cluster.

use std::collections::BTreeMap;
use std::time::Instant;

use quorate::{Instance, Pool, Result};

use super::picture::{Node, Picture};
use super::{REPLY_TIMEOUT, Watch};
use crate::common::{ask_all, cause, instance_pool};

pub(super) struct Instances {
    /// Reads the list of instances.
    pool: Pool,
    /// One pool per address, so that a slow instance does not delay the others.
    pools: BTreeMap<String, Pool>,
    /// The number of queries without a reply, by address.
    errors: BTreeMap<String, u64>,
}

impl Instances {
    pub(super) fn new(pool: Pool) -> Instances {
        Instances {
            pool,
            pools: BTreeMap::new(),
            errors: BTreeMap::new(),
        }
    }

    fn pool_of(&mut self, instance: &Instance) -> Result<Pool> {
        if let Some(pool) = self.pools.get(&*instance.address) {
            return Ok(pool.clone());
        }
        let pool = instance_pool(&self.pool, instance)?;
        self.pools
            .insert(instance.address.to_string(), pool.clone());
        Ok(pool)
    }
}

impl Watch for Instances {
    fn look(&mut self) -> Picture {
        let mut instances = self.pool.instances();
        instances.sort_by(|a, b| a.name.cmp(&b.name));
        let online = instances.iter().filter(|one| one.is_online());
        let pools: Vec<_> = online
            .map(|one| (one.address.to_string(), self.pool_of(one)))
            .collect();
        let answers = ask_all(pools, |(address, pool)| {
            let start = Instant::now();
            let answer = pool.and_then(|pool| {
                pool.within(REPLY_TIMEOUT)
                    .query_row::<(i64,)>("SELECT 1", ())
            });
            (address, answer.map(|_| start.elapsed()))
        });
        let answers: BTreeMap<_, _> = answers.into_iter().collect();
        let mut picture = Picture::default();
        for one in &instances {
            let answer = answers.get(&*one.address);
            let errors = self.errors.entry(one.address.to_string()).or_default();
            let error = answer.and_then(|answer| answer.as_ref().err());
            *errors += u64::from(error.is_some());
            let role = one.role().unwrap_or("role unknown");
            picture.nodes.push(Node {
                name: one.to_string(),
                role: match (one.is_online(), one.is_leader) {
                    (false, _) => one.state.to_string(),
                    (true, true) => format!("{role}, leader"),
                    (true, false) => role.to_owned(),
                },
                time: answer.and_then(|answer| answer.as_ref().ok().copied()),
                error: error.map(|error| cause(error).message().to_owned()),
                errors: *errors,
                ..Node::default()
            });
        }
        let leader = instances.iter().find(|one| one.is_leader);
        picture.title = match leader {
            Some(leader) => format!("Picodata: {leader} leads"),
            None => "Picodata: no instance leads".into(),
        };
        picture
    }
}
