//! The table of receipts of a tier, and its statements. docs/exactly-once.md describes its columns.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::{Session, read_rows, read_with};
use crate::receipts::table::{KEPT, NAME};
use crate::sql::{BlockRead, BlockWrite, Facts, Keyword, Text, Work, Writes};
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

const COLUMNS: &str = "(place INT, id INT, number INT NOT NULL, changed INT NOT NULL, is_open BOOL NOT NULL, master TEXT NOT NULL, \
                       used DATETIME NOT NULL, PRIMARY KEY (place, id)) DISTRIBUTED BY (place)";
/// A table of receipts may have more rows than the server's limits allow for.
const UNLIMITED: &str = "OPTION (sql_vdbe_opcode_max = 0, sql_motion_row_max = 0, forward = on)";
/// The variable with the uuid of the instance that runs a block.
const HERE: &str = "LET quorate_here = (SELECT pico_instance_uuid());";

/// The facts of a block of the driver's own.
pub(super) const BLOCK: Facts = Facts::own(Keyword::Do, Writes::Perhaps, Work::Other);

pub(in crate::receipts) struct Table {
    pub(super) tier: Arc<str>,
    /// In quotes.
    name: String,
    /// A key for each bucket, from the first on.
    keys: Vec<i64>,
    /// Whether the tier was found to confirm its transactions with a majority.
    pub(super) is_synchronous: AtomicBool,
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Reports whether the server has refused a statement because it does not know a table.
pub(super) fn is_missing(error: &Error) -> bool {
    let text = error.message();
    error.outcome() != Outcome::Unknown
        && text.contains(NAME)
        && (text.starts_with("table with name ") || text.starts_with("space "))
        && text.ends_with(" not found")
}

impl Table {
    pub(super) fn new(tier: &Arc<str>, keys: Vec<i64>) -> Self {
        let name = match &**tier {
            "default" => quoted(NAME),
            tier => quoted(&format!("{NAME}_{tier}")),
        };
        let tier = Arc::clone(tier);
        Table {
            tier,
            name,
            keys,
            is_synchronous: AtomicBool::new(false),
        }
    }

    pub(super) fn key(&self, bucket: usize) -> Option<i64> {
        self.keys.get(bucket.checked_sub(1)?).copied()
    }

    pub(super) fn create(&self, session: &mut dyn Session, call: &Call<'_>) -> Result<()> {
        let sql = format!(
            "CREATE TABLE IF NOT EXISTS {} {COLUMNS} IN TIER {}",
            self.name,
            quoted(&self.tier)
        );
        let created = session.exec(
            &Text::known(&sql, Facts::CREATE_TABLE),
            ParamsRef::Positional(&[]),
            call,
        );
        created
            .map(drop)
            .map_err(|error| self.with_cure(error, &format!("{sql}, and ")))
    }

    /// Turns the error for a missing right into one that says what to do, beginning with `first`.
    pub(super) fn with_cure(&self, error: Error, first: &str) -> Error {
        if !error.message().contains("AccessDenied") {
            return error;
        }
        let text = format!(
            "the option exactly_once needs its table of receipts, as does consistency=linearizable; as an administrator, run {first}GRANT READ ON TABLE {} TO the \
             user, and the same with WRITE",
            self.name
        );
        error.with_kind(ErrorKind::Config).context(text)
    }

    /// Returns the block that inserts the receipt `$1`, `$2` in place of the one with the id `$3`.
    pub(super) fn insert(&self) -> String {
        let name = &self.name;
        format!(
            "DO $$ BEGIN {HERE} DELETE FROM {name} WHERE place = $1 AND id = $3; \
             INSERT INTO {name} VALUES ($1, $2, 0, 0, true, quorate_here, CURRENT_TIMESTAMP); END $$"
        )
    }

    /// Returns the block that makes a write with `others` parameters. Three more follow them: the key, the id and the number of
    /// its receipt. It returns the number of changed rows, or no row if it has done nothing.
    pub(super) fn around(&self, write: &BlockWrite, others: usize) -> String {
        let (
            name,
            BlockWrite {
                statements,
                count,
                options,
                ..
            },
        ) = (&self.name, write);
        let (receipt, number) = (
            format!("place = ${} AND id = ${}", others + 1, others + 2),
            others + 3,
        );
        let text = format!(
            "DO $$ BEGIN {HERE} LET quorate_master = (SELECT master FROM {name} WHERE {receipt} AND is_open); \
             LET quorate_changed = ({count}); IF quorate_master = quorate_here THEN RETURN QUERY SELECT quorate_changed; \
             {statements} UPDATE {name} SET number = ${number}, changed = quorate_changed, used = CURRENT_TIMESTAMP \
             WHERE {receipt}; END IF; END $$ {options}"
        );
        text.trim_end().to_owned()
    }

    /// Returns the block that runs a query with `others` parameters, and touches a receipt whose key and id follow them. Unless
    /// that is open and of this master, the block violates a constraint, so that no rows always means an empty result.
    pub(super) fn confirming(
        &self,
        BlockRead { query, options }: &BlockRead,
        others: usize,
    ) -> String {
        let (name, place, id) = (&self.name, others + 1, others + 2);
        let receipt = format!("place = ${place} AND id = ${id}");
        let text = format!(
            "DO $$ BEGIN {HERE} LET quorate_master = (SELECT master FROM {name} WHERE {receipt} AND is_open AND master = quorate_here); \
             RETURN QUERY {query}; UPDATE {name} SET used = CURRENT_TIMESTAMP WHERE {receipt}; IF quorate_master IS NULL THEN \
             INSERT INTO {name} VALUES (${place}, ${id}, 0, 0, false, quorate_master, CURRENT_TIMESTAMP); END IF; END $$ {options}"
        );
        text.trim_end().to_owned()
    }

    /// Returns the block that closes the receipt `$1`, `$2`. It returns its number, its changed rows, its master, and the
    /// master that has closed it.
    pub(super) fn close(&self) -> String {
        let name = &self.name;
        format!(
            "DO $$ BEGIN {HERE} RETURN QUERY SELECT number, changed, master, quorate_here FROM {name} WHERE place = $1 AND id = $2; \
             UPDATE {name} SET is_open = false, used = CURRENT_TIMESTAMP WHERE place = $1 AND id = $2; END $$ OPTION (forward = on)"
        )
    }

    /// Returns the query for the status of the master that has a receipt.
    pub(super) fn status(&self, key: i64, id: i64) -> String {
        format!(
            "SELECT pico_instance_health_status(pico_instance_uuid()) FROM {} WHERE place = {key} AND id = {id} \
             OPTION (read_preference = leader, forward = on)",
            self.name
        )
    }

    pub(super) fn delete(&self, ids: RangeInclusive<i64>, spared: &[i64]) -> String {
        let others: String = spared.iter().map(|id| format!(" AND id <> {id}")).collect();
        let (name, (first, last)) = (&self.name, ids.into_inner());
        format!("DELETE FROM {name} WHERE id >= {first} AND id <= {last}{others} {UNLIMITED}")
    }

    pub(in crate::receipts) fn delete_expired(
        &self,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<()> {
        let mut oldest = None;
        read_rows(session, "SELECT CURRENT_TIMESTAMP", call, |row| {
            if let [ValueRef::Timestamp(now)] = row {
                oldest = chrono::TimeDelta::from_std(KEPT)
                    .ok()
                    .and_then(|kept| now.checked_sub_signed(kept));
            }
        })?;
        let oldest = oldest.ok_or_else(|| {
            Error::new(
                ErrorKind::Protocol,
                "the server did not report its current time",
            )
        })?;
        let sql = format!("DELETE FROM {} WHERE used < $1 {UNLIMITED}", self.name);
        read_with(
            session,
            &Text::known(&sql, Facts::WRITE),
            &[ValueRef::Timestamp(oldest)],
            call,
            |_| {},
        )
    }
}
