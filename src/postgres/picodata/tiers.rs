//! The blocks that an instance of Picodata must not run because of its tier.
//!
//! For an INSERT in a block, an instance computes the bucket with the count of its own tier instead of the table's
//! (`try_calculate_values_row_bucket_id` in `bucket_discovery.rs`), and stores the row there. So such a block runs only where the
//! two counts are known to be the same.

use std::sync::Arc;

use serde_json::Value as Json;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::Session;
use crate::postgres::kind::Kind;
use crate::postgres::session::PostgresSession;
use crate::postgres::statements::Prepared;
use crate::sql::Text;
use crate::value::params::{BatchItem, Params, ParamsRef};

const OWN_TIER: &str = "SELECT pico_tier_name(pico_instance_uuid())";
const OTHER_COUNT: &str = "an INSERT in a block is stored in the wrong bucket unless the instance's tier has the same \
    bucket_count as the table's tier";

/// Returns a string literal of SQL.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Returns the query for the bucket ranges of a tier, as one JSON text. Anyone may run it, from 25.5.1 on.
// The name is a literal, since a parameter would have to be written as the option `placeholders` says.
pub(crate) fn buckets(tier: &str) -> String {
    format!("SELECT _pico_bucket({}) AS buckets", literal(tier))
}

/// Reports whether an error of [`buckets`] says that the instance routes no rows to the tier: that has `bucket_count: 0`, or no
/// complete replicaset yet, or the instance has only just started (`builtins.lua`, `rpc/sharding.rs`).
pub(crate) fn has_no_router(error: &Error) -> bool {
    let text = error.message();
    text.contains("_pico_bucket: tier '") && text.contains("' doesn't exist")
}

/// Returns the error of a block that must go to another tier.
pub(crate) fn for_another_tier(tier: &str) -> Error {
    let text = format!(
        "{OTHER_COUNT}; let the pool use an instance of the tier {tier:?}, and give a batch the blocks of one tier"
    );
    Error::new(ErrorKind::Unsupported, text)
}

pub(crate) fn is_for_another_tier(error: &Error) -> bool {
    error.sqlstate().is_none() && error.message().starts_with(OTHER_COUNT)
}

impl PostgresSession {
    /// Returns the number of buckets of a tier, and asks for it unless the pool knows it. The inner error is the server's refusal.
    pub(crate) fn count_buckets(
        &mut self,
        tier: &Arc<str>,
        call: &Call<'_>,
    ) -> Result<Result<Option<u64>>> {
        if let Some(count) = self.options.bucket_counts.of(tier) {
            return Ok(Ok(Some(count)));
        }
        let last_bucket = |ranges: String| {
            let ranges: Vec<Json> = serde_json::from_str(&ranges).ok()?;
            let ends = ranges.iter().map(|range| range["bucket_id_end"].as_u64());
            ends.max()?
        };
        let told = self.ask_optional(&buckets(tier), call)?;
        let count = told.map(|ranges| ranges.and_then(last_bucket));
        if let Ok(Some(count)) = count {
            self.options.bucket_counts.set(tier, count);
        }
        Ok(count)
    }

    /// See [`hashes_for`](crate::pool::capabilities::PicodataTexts::hashes_for).
    pub(crate) fn hashes_for(&mut self, tier: &Arc<str>, call: &Call<'_>) -> Result<bool> {
        if self.tier.as_ref() == Some(tier) {
            return Ok(true);
        }
        self.drain(call)?;
        if self.tier.is_none() {
            self.tier = self.ask_optional(OWN_TIER, call)??.map(Arc::from);
        }
        let Some(own) = self.tier.clone().filter(|own| own != tier) else {
            return Ok(self.tier.is_some());
        };
        let Ok(Some(count)) = self.count_buckets(&own, call)? else {
            return Ok(false);
        };
        Ok(self.count_buckets(tier, call)?.ok() == Some(Some(count)))
    }

    /// Returns a statement that was prepared earlier, or prepares it anew if its tier does not fit the instance. Its table may be in
    /// another one by now, which the server would say only when it runs.
    pub(crate) fn with_current_tier(
        &mut self,
        sql: &Text<'_>,
        known: Arc<Prepared>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Arc<Prepared>> {
        match &known.tier {
            Some(tier) if !self.hashes_for(tier, call)? => {
                self.statements.remove(sql);
                self.look_up(sql, params, call)
            }
            _ => Ok(known),
        }
    }

    /// Fails unless the instance would store the rows of a block that inserts where they belong. Runs nothing of it.
    #[cold]
    pub(crate) fn check_tier(&mut self, block: &Prepared, call: &Call<'_>) -> Result<()> {
        match &block.tier {
            Some(tier) if !self.hashes_for(tier, call)? => Err(for_another_tier(tier)),
            _ => Ok(()),
        }
    }

    /// The same for the blocks of a batch.
    pub(crate) fn check_tiers(
        &mut self,
        items: &[(&BatchItem, Kind)],
        call: &Call<'_>,
    ) -> Result<()> {
        for (item, _) in items.iter().filter(|(_, kind)| kind.inserts_in_block) {
            let sql = &Text::new(&item.sql);
            let block = (item.params).with_values(|params| {
                let known = self.look_up(sql, params, call)?;
                self.with_current_tier(sql, known, params, call)
            });
            match block {
                Ok(block) => self.check_tier(&block, call)?,
                Err(error) if self.is_broken() || call.check().is_err() => return Err(error),
                // The batch returns it in the place of its statement.
                Err(_) => {}
            }
        }
        Ok(())
    }
}
