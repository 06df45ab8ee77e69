//! The receipts of a pool on Picodata.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::error::Result;
use crate::lock::Mutex;
use crate::net::deadline::Moment;
use crate::receipts::blocks::table::Table;
use crate::receipts::token::{Receipt, random_id};

/// How often a pool that has receipts deletes the expired ones.
const EXPIRY_PERIOD: Duration = Duration::from_secs(3600);
/// The most receipts with tokens that are spared when the others are removed. With more, all stay until they expire. Each
/// adds an AND, and an instance checks types by recursion on a small stack: a long chain crashes it.
const MOST_SPARED: usize = 8;

/// The receipts of a pool. Their ids follow each other from a random one, so that a range removes them.
#[derive(Default)]
pub(in crate::receipts) struct Blocks {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    tiers: HashMap<Arc<str>, Tier>,
    /// The first id, and the number of ids that were used.
    ids: Option<(i64, i64)>,
    /// The ids of which a caller has got a token.
    spared: Vec<i64>,
    expired_at: Option<Moment>,
}

struct Tier {
    table: Arc<Table>,
    /// The receipts that no write uses, by their key.
    free: HashMap<i64, Vec<Receipt>>,
}

impl Blocks {
    pub(super) fn table(&self, tier: &str) -> Option<Arc<Table>> {
        let state = self.state.lock();
        state.tiers.get(tier).map(|tier| Arc::clone(&tier.table))
    }

    pub(super) fn add_table(&self, table: Table) -> Arc<Table> {
        let mut state = self.state.lock();
        let tier = state
            .tiers
            .entry(Arc::clone(&table.tier))
            .or_insert_with(|| Tier {
                table: Arc::new(table),
                free: HashMap::new(),
            });
        Arc::clone(&tier.table)
    }

    pub(super) fn take(&self, table: &Table, key: i64) -> Option<Receipt> {
        let mut state = self.state.lock();
        state.tiers.get_mut(&table.tier)?.free.get_mut(&key)?.pop()
    }

    pub(super) fn put_back(&self, table: &Table, key: i64, receipt: Receipt) {
        if let Some(tier) = self.state.lock().tiers.get_mut(&table.tier) {
            tier.free.entry(key).or_default().push(receipt);
        }
    }

    pub(super) fn next_id(&self) -> Result<i64> {
        // Half of the numbers, so that no sum overflows.
        let random = random_id()? / 2;
        let mut state = self.state.lock();
        let (first, used) = state.ids.get_or_insert((random, 0));
        *used += 1;
        Ok(*first + *used)
    }

    /// Keeps the row of a receipt when the pool closes.
    pub(super) fn spare(&self, receipt: Receipt) {
        let spared = &mut self.state.lock().spared;
        if spared.len() <= MOST_SPARED {
            spared.push(receipt.id);
        }
    }

    /// Returns the statements that delete the pool's rows, for which no token was given, and forgets them.
    pub(in crate::receipts) fn removal(&self) -> Vec<String> {
        let state = std::mem::take(&mut *self.state.lock());
        let ids = state.ids.filter(|_| state.spared.len() <= MOST_SPARED);
        let delete = |tier: &Tier| {
            ids.map(|(first, used)| tier.table.delete(first..=first + used, &state.spared))
        };
        state.tiers.values().filter_map(delete).collect()
    }

    /// Returns the tables whose expired rows are to be deleted now.
    pub(in crate::receipts) fn due_for_expiry(&self) -> Vec<Arc<Table>> {
        let (mut state, now) = (self.state.lock(), Moment::recent());
        if state.tiers.is_empty()
            || state
                .expired_at
                .is_some_and(|at| now.since(at) < EXPIRY_PERIOD)
        {
            return Vec::new();
        }
        state.expired_at = Some(now);
        state
            .tiers
            .values()
            .map(|tier| Arc::clone(&tier.table))
            .collect()
    }
}
