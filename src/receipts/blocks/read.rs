//! The steps of one query with `consistency=linearizable`.
//!
//! A former master answers queries, and while it is cut off it also runs blocks (`proc_sql_execute` in Picodata's `sql.rs`). Only
//! a commit that a majority has stored proves that it was still the master. So a query runs in a block that also touches the
//! receipt of its bucket. A query of global tables waits for raft's read index instead.

use std::sync::atomic::Ordering;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::capabilities::Buckets;
use crate::pool::driver::read_with;
use crate::receipts::blocks::settle::is_synchronous;
use crate::receipts::blocks::table::{Table, is_missing};
use crate::receipts::blocks::write::{ATTEMPTS, OTHER_TIER, Writer, unsteady};
use crate::receipts::token::Receipt;
use crate::sql::{BlockRead, Facts, Keyword, Text};
use crate::value::params::ParamsRef;
use crate::value::{Value, ValueRef};

/// Expelled instances keep their rows, so this tells whether any replicaset has ever had a second one.
const MEMBERS: &str =
    "SELECT count(*), count(DISTINCT replicaset_uuid) FROM _pico_instance WHERE tier = $1";

fn unprovable(reason: &str) -> Error {
    let text = format!(
        "consistency=linearizable cannot confirm this query: {reason}; or use a pool without the option"
    );
    Error::new(ErrorKind::Unsupported, text).with_outcome(Outcome::NotSent)
}

impl Writer<'_> {
    /// Starts a statement that has no receipt of its own on the session, so that its rows are current.
    pub(super) fn read(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        let facts = self.store.backend.texts().facts(sql);
        let is_query = matches!(facts.verb, Keyword::Select | Keyword::Values);
        if sql.is_own() || !(is_query || facts.verb == Keyword::Do && BlockRead::returns_rows(sql))
        {
            return self.session.query(sql, params, call);
        }
        if !is_query {
            return Err(unprovable(
                "it is a block with RETURN QUERY; send its query alone",
            ));
        }
        self.texts()?.check(sql, params, call)?;
        let (text, values) = self.texts()?.numbered(sql, params)?;
        self.check_server(call)?;
        let values: Vec<_> = values.iter().map(Value::as_ref).collect();
        match (self.buckets(&text, &values, call)?, BlockRead::of(&text)) {
            (Buckets::Global, _) | (Buckets::Empty, Some(_)) => {
                self.texts()?.barrier(call)?;
                self.session.query(sql, params, call)
            }
            (Buckets::One(Some(tier), bucket), Some(read)) => {
                if !self.is_in_place_for(&tier, call)? {
                    return Err(unprovable(OTHER_TIER));
                }
                let (table, key) = self.place(&tier, bucket, call)?;
                self.read_in_block(&table, key, (&read, &values), call)
            }
            _ => Err(unprovable(
                "it may read several buckets, or a sharded table beside another one; read one table, and give its whole \
                 distribution key one value",
            )),
        }
    }

    fn read_in_block(
        &mut self,
        table: &Table,
        key: i64,
        (read, values): (&BlockRead, &[ValueRef<'_>]),
        call: &Call<'_>,
    ) -> Result<()> {
        let (blocks, sql) = (&self.store.blocks, table.confirming(read, values.len()));
        let sql = &Text::numbered_block(&sql, self.store.backend.texts());
        let (mut free, mut old) = (blocks.take(table, key), None);
        for _ in 0..ATTEMPTS {
            let receipt = match free.take() {
                Some(receipt) => receipt,
                None => self.new_receipt(table, key, old, call)?,
            };
            let params = [values, &[key, receipt.id].map(ValueRef::Int)].concat();
            let ran = (self.check_tier(table, key, receipt, call))
                .and_then(|()| (self.session).query(sql, ParamsRef::Positional(&params), call));
            match ran {
                Err(error) if error.kind() == ErrorKind::Constraint => old = Some(receipt),
                Err(error) if is_missing(&error) => {}
                ran => {
                    // The block changes nothing that a later write relies on, however late it runs.
                    blocks.put_back(table, key, receipt);
                    return ran.map_err(as_of_query);
                }
            }
        }
        Err(unsteady())
    }

    /// Fails unless the master of a receipt has every write that was acknowledged.
    fn check_tier(
        &mut self,
        table: &Table,
        key: i64,
        receipt: Receipt,
        call: &Call<'_>,
    ) -> Result<()> {
        if table.is_synchronous.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.texts()?.barrier(call)?;
        let (members, tier) = (
            Text::known(MEMBERS, Facts::QUERY),
            [ValueRef::Text(&table.tier)],
        );
        let mut has_no_replicas = false;
        read_with(self.session, &members, &tier, call, |row| {
            has_no_replicas = matches!(row, [instances, replicasets] if instances == replicasets);
        })?;
        if has_no_replicas {
            return Ok(());
        }
        if !is_synchronous(self.session, &table.status(key, receipt.id), call)? {
            return Err(unprovable(
                "its tier has replicas that are not known to be synchronous, so a new master may lack acknowledged writes; give \
                 the tier `replication_mode: sync`",
            ));
        }
        // The mode of a tier is fixed when the cluster is founded.
        table.is_synchronous.store(true, Ordering::Relaxed);
        Ok(())
    }
}

/// Reports whether a result has a value that the server cannot return, such as an integer above 2^63 - 1.
fn is_about_result(error: &Error) -> bool {
    error.message().starts_with("encoding error: ") || error.message().contains("failed decoding ")
}

/// Returns the error of a block as that of its query, which writes nothing and may be sent again.
fn as_of_query(error: Error) -> Error {
    match (error.kind(), error.outcome()) {
        (ErrorKind::Database, Outcome::Unknown) if is_about_result(&error) => {
            error.with_outcome(Outcome::Rejected)
        }
        // The master was lost, or has found no majority.
        (ErrorKind::Database, Outcome::Unknown) => error.with_kind(ErrorKind::Busy),
        _ => error,
    }
    .into_rolled_back()
}
