//! The steps of one write with a receipt.

use std::sync::Arc;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::capabilities::{Buckets, PicodataTexts};
use crate::pool::driver::{Session, read_with};
use crate::receipts::blocks::settle::settle;
use crate::receipts::blocks::table::{BLOCK, Table, is_missing};
use crate::receipts::blocks::token::BlockToken;
use crate::receipts::settle::{after_settling, for_answer};
use crate::receipts::store::Store;
use crate::receipts::token::Receipt;
use crate::sql::{BlockWrite, Keyword, Text};
use crate::value::params::ParamsRef;
use crate::value::{Value, ValueRef};

/// What only a server understands whose blocks can have receipts.
const TRIAL: &str =
    "DO $$ BEGIN LET a = (SELECT 1); IF a = 1 THEN RETURN QUERY SELECT a; END IF; END $$";
/// How many receipts a write tries. One is of no use once its master has changed, or its bucket has moved.
pub(super) const ATTEMPTS: usize = 3;

pub(super) const OTHER_TIER: &str = "the pool uses no instance whose tier has the bucket_count of the table's tier; let it use an \
    instance of that tier";

/// What has become of a write.
pub(super) enum Written {
    Changed(u64),
    /// Its answer was lost, and the receipt has this number of changed rows.
    Settled(u64),
    /// It can have no receipt, and nothing of it has run.
    Without,
}

pub(super) struct Writer<'w> {
    pub(super) store: &'w Store,
    pub(super) session: &'w mut dyn Session,
    pub(super) endpoint: &'w str,
}

/// Reports whether the server has refused a statement for a reason that the write alone might not have.
fn is_refusal(error: &Error) -> bool {
    error.outcome() != Outcome::Unknown
        && matches!(error.kind(), ErrorKind::Database | ErrorKind::Unsupported)
}

/// Reports whether a block has failed for values with which its statements also fail alone.
fn is_about_values(error: &Error) -> bool {
    let text = error.message();
    let reason = text.strip_prefix("Failed to execute SQL statement: ");
    matches!(reason, Some("integer is overflowed" | "division by zero"))
        || text.starts_with("Type mismatch: can not convert integer(-")
            && text.ends_with(") to unsigned")
}

/// Returns the error after the last of the attempts.
pub(super) fn unsteady() -> Error {
    let text = "the master of the statement's bucket keeps changing, or the bucket is being moved; try again";
    Error::new(ErrorKind::Busy, text).with_outcome(Outcome::Rejected)
}

impl Writer<'_> {
    pub(super) fn write(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Written> {
        let facts = self.store.backend.texts().facts(sql);
        let is_write = (facts.verb.is_dml() || facts.verb == Keyword::Do) && !facts.has_several();
        if !is_write {
            return Ok(Written::Without);
        }
        let tier = self.texts()?.check(sql, params, call)?;
        let (text, values) = self.texts()?.numbered(sql, params)?;
        self.check_server(call)?;
        let Some(tier) = tier else {
            return Ok(self.without("its table is global"));
        };
        let Some(mut write) = BlockWrite::of(&text) else {
            return Ok(self.without(
                "it has ON CONFLICT, a subquery, a computed array or no condition, or it returns rows",
            ));
        };
        if !self.is_in_place_for(&tier, call)? {
            return Ok(self.without(OTHER_TIER));
        }
        let values: Vec<_> = values.iter().map(Value::as_ref).collect();
        let Buckets::One(Some(tier), bucket) = self.buckets(&text, &values, call)? else {
            return Ok(self.without("its rows are not known to be of one bucket"));
        };
        if write.computes() {
            let sql = &Text::numbered(&text, self.store.backend.texts());
            let integers = self.texts()?.integer_columns(sql, &write.columns, call)?;
            write.check_ranges(&integers);
        }
        let (table, key) = self.place(&tier, bucket, call)?;
        match self.write_in_block(&table, key, (&write, &values), call) {
            // Alone, it gets the error that it has without the option, or none.
            Err(error) if is_refusal(&error) && !is_about_values(&error) => {
                (self.store.config.logger).debug(format_args!(
                    "exactly_once: the block of a write was refused: {}",
                    self.store.config.logger.shown(&error)
                ));
                (self.store).explain_lack("the server rejects it in a block with its receipt");
                match self.session.exec(sql, params, call) {
                    Ok(alone) => Ok(Written::Changed(alone.rows_affected)),
                    Err(error) => Err(self.texts()?.of_one_bucket(error)),
                }
            }
            written => written,
        }
    }

    pub(super) fn texts(&mut self) -> Result<&mut dyn PicodataTexts> {
        let other = || Error::new(ErrorKind::Internal, "the session is not one with Picodata");
        self.session.picodata_texts().ok_or_else(other)
    }

    /// Reports whether the instance can run the blocks of a tier. Fails if the statement is to go to another one that may.
    pub(super) fn is_in_place_for(&mut self, tier: &Arc<str>, call: &Call<'_>) -> Result<bool> {
        if self.texts()?.hashes_for(tier, call)? {
            return Ok(true);
        }
        let instances = self.store.backend.instances();
        let redirect = instances.and_then(|all| all.redirect_block(tier, self.endpoint));
        redirect.map_or(Ok(false), Err)
    }

    /// Returns the table of receipts of a tier, and the key for a bucket.
    pub(super) fn place(
        &mut self,
        tier: &Arc<str>,
        bucket: usize,
        call: &Call<'_>,
    ) -> Result<(Arc<Table>, i64)> {
        let table = self.table(tier, call).map_err(Error::into_rolled_back)?;
        let key = table.key(bucket).ok_or_else(|| {
            Error::new(
                ErrorKind::Protocol,
                "the server has named a bucket that its tier lacks",
            )
        })?;
        Ok((table, key))
    }

    fn without(&self, reason: &'static str) -> Written {
        self.store.explain_lack(reason);
        Written::Without
    }

    pub(super) fn check_server(&mut self, call: &Call<'_>) -> Result<()> {
        match self.session.prepare(&Text::known(TRIAL, BLOCK), call) {
            Err(error) if is_refusal(&error) && !self.store.config.pool.exactly_once => {
                Err(Error::new(
                    ErrorKind::Config,
                    "consistency=linearizable needs Picodata 26.2 or later; leave it out, or upgrade the cluster",
                ))
            }
            Err(error) if is_refusal(&error) => Err(Error::new(
                ErrorKind::Config,
                "the option exactly_once needs Picodata 26.2 or later; leave it out, and give each row a unique key, so \
                 that a second INSERT fails",
            )),
            prepared => prepared.map(drop),
        }
    }

    pub(super) fn buckets(
        &mut self,
        text: &str,
        values: &[ValueRef<'_>],
        call: &Call<'_>,
    ) -> Result<Buckets> {
        let sql = &Text::numbered(text, self.store.backend.texts());
        self.texts()?
            .buckets(sql, ParamsRef::Positional(values), call)
    }

    fn table(&mut self, tier: &Arc<str>, call: &Call<'_>) -> Result<Arc<Table>> {
        if let Some(table) = self.store.blocks.table(tier) {
            return Ok(table);
        }
        let unsharded = || Error::new(ErrorKind::Internal, "the pool has no instances");
        let sharding = self
            .store
            .backend
            .instances()
            .ok_or_else(unsharded)?
            .sharding();
        let keys = sharding.integer_keys(tier, self.session, call)?;
        Ok(self.store.blocks.add_table(Table::new(tier, keys)))
    }

    /// Inserts the row of a new receipt, and deletes that of an `old` one.
    pub(super) fn new_receipt(
        &mut self,
        table: &Table,
        key: i64,
        old: Option<Receipt>,
        call: &Call<'_>,
    ) -> Result<Receipt> {
        let id = self.store.blocks.next_id()?;
        let (sql, params) = (
            table.insert(),
            [key, id, old.map_or(id, |old| old.id)].map(ValueRef::Int),
        );
        let insert = |session: &mut dyn Session| {
            session.exec(
                &Text::known(&sql, BLOCK),
                ParamsRef::Positional(&params),
                call,
            )
        };
        let inserted = match insert(self.session) {
            Err(error) if is_missing(&error) => table
                .create(self.session, call)
                .and_then(|()| insert(self.session)),
            inserted => inserted,
        };
        // The write was not sent, and must not be without a receipt only because this has failed.
        let failed = |error: Error| match error.kind() {
            ErrorKind::Database if error.outcome() == Outcome::Unknown => {
                error.with_kind(ErrorKind::Busy)
            }
            ErrorKind::Database => table.with_cure(error, "").with_kind(ErrorKind::Config),
            _ => error,
        };
        inserted.map_err(|error| failed(error).into_rolled_back())?;
        Ok(Receipt { id, number: 0 })
    }

    fn write_in_block(
        &mut self,
        table: &Table,
        key: i64,
        (write, values): (&BlockWrite, &[ValueRef<'_>]),
        call: &Call<'_>,
    ) -> Result<Written> {
        let (blocks, sql) = (&self.store.blocks, table.around(write, values.len()));
        let sql = &Text::numbered_block(&sql, self.store.backend.texts());
        let (mut free, mut old) = (blocks.take(table, key), None);
        for _ in 0..ATTEMPTS {
            let receipt = match free.take() {
                Some(receipt) => receipt,
                None => self.new_receipt(table, key, old, call)?,
            }
            .next();
            let params = [
                values,
                &[key, receipt.id, receipt.number].map(ValueRef::Int),
            ]
            .concat();
            let mut changed = None;
            let ran = read_with(self.session, sql, &params, &for_answer(call), |row| {
                if let [ValueRef::Int(rows)] = row {
                    changed = Some(rows.unsigned_abs());
                }
            });
            match (ran, changed) {
                (Ok(()), Some(changed)) => {
                    blocks.put_back(table, key, receipt);
                    return Ok(Written::Changed(changed));
                }
                (Ok(()), None) => old = Some(receipt),
                (Err(error), _) if is_missing(&error) => {}
                (Err(error), _) if error.outcome() == Outcome::Unknown => {
                    let tier = Arc::clone(&table.tier);
                    return self.after_lost_answer(&BlockToken { receipt, key, tier }, error, call);
                }
                (Err(error), _) => {
                    blocks.put_back(table, key, receipt);
                    return Err(error);
                }
            }
        }
        Err(unsteady())
    }

    /// The receipt is not used again.
    #[cold]
    fn after_lost_answer(
        &mut self,
        token: &BlockToken,
        mut error: Error,
        call: &Call<'_>,
    ) -> Result<Written> {
        if let Some(node) = self.session.node() {
            error = error.with_node(node);
        }
        let (store, text) = (self.store, token.to_string());
        let settled = match call.check() {
            Ok(()) => {
                store.backend.report(self.endpoint, &error);
                let (logger, shown) = (&store.config.logger, store.config.logger.shown(&error));
                logger.debug(format_args!("{shown}; asking for the receipt {text}"));
                // An instance has many texts for a master that it has lost. Trying again is worth it after each.
                if error.kind() == ErrorKind::Database {
                    error = error.with_kind(ErrorKind::Disconnected);
                }
                after_settling(
                    settle(&*store.backend, &store.config, token, call),
                    error,
                    &text,
                )
            }
            Err(_) => Err(error.with_token(&text)),
        };
        settled.map(Written::Settled).inspect_err(|error| {
            if error.token().is_some() {
                store.blocks.spare(token.receipt);
            }
        })
    }
}
