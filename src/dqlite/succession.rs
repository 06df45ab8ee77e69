//! Finds out whether a leader that keeps calls waiting has been replaced.
//!
//! It is asked first, so one that runs a slow statement gets a question now and then, and the other nodes none.

use std::time::Duration;

use crate::dqlite::channel::Channel;
use crate::dqlite::leader::Lookup;
use crate::dqlite::probe::{Leader, Prober};
use crate::error::Result;
use crate::pool::lookout::Silence;

/// The pause after the node has said that it leads.
const HEALTHY_PAUSE: Duration = Duration::from_millis(250);
/// The pause after a round that has found no other leader.
const ROUND_PAUSE: Duration = Duration::from_millis(50);
/// How long a node that responds, and no longer leads, has for its answers. They prove more than a cut connection does.
const LAST_ANSWERS: Duration = Duration::from_secs(1);
/// The time that a node has for an answer doubles with each round up to this factor, for one that is far away.
const MAX_PATIENCE: u32 = 8;
/// The rounds without a leader before it does, which outlast an ordinary election.
const QUICK_ROUNDS: u32 = 16;

/// Returns the node that leads in place of the silent one, or `None` once no call waits. A node has the `usual` time
/// for an answer.
pub(super) fn await_successor(
    prober: &Prober,
    lookup: &Lookup,
    usual: Duration,
    silence: &Silence<'_>,
) -> Option<Leader> {
    let (mut kept, mut pause, mut rounds) = (None, Duration::ZERO, 0_u32);
    while silence.lasts(pause) {
        let factor = 1
            << rounds
                .saturating_sub(QUICK_ROUNDS)
                .min(MAX_PATIENCE.ilog2());
        let patience = usual * factor;
        // During an election, waiting for the silent node each time would only delay the rounds.
        let leads = (rounds == 0).then(|| leads(prober, &mut kept, silence, patience));
        match leads {
            Some(Ok(true)) => {
                pause = HEALTHY_PAUSE;
                continue;
            }
            Some(Ok(false)) if !silence.lasts(LAST_ANSWERS) => return None,
            _ => {}
        }
        let limit = silence.within(4 * patience);
        match lookup.round(None, patience, &limit) {
            Ok(leader) if !is_same(prober, &leader.0, silence.server) => return Some(leader),
            Ok(_) => (pause, rounds) = (LAST_ANSWERS, 0),
            Err(_) => (pause, rounds) = (ROUND_PAUSE * factor, rounds.saturating_add(1)),
        }
    }
    None
}

/// Asks the silent node whether it leads, over a connection that is kept for the next question.
fn leads(
    prober: &Prober,
    kept: &mut Option<Channel>,
    silence: &Silence<'_>,
    patience: Duration,
) -> Result<bool> {
    let call = silence.within(patience);
    let mut channel = (kept.take()).map_or_else(|| prober.dial(silence.server, &call), Ok)?;
    let leader = channel.leader(&call)?;
    *kept = Some(channel);
    Ok(is_same(prober, &leader, silence.server))
}

/// Reports whether two addresses lead to one node, of which either may be a mapped port.
fn is_same(prober: &Prober, one: &str, other: &str) -> bool {
    let own = |address: &str| (prober.advertised(address)).unwrap_or_else(|| address.to_owned());
    own(one) == own(other)
}
