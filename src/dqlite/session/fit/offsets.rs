//! Times that are not in UTC. SQLite compares texts, so they are sent in UTC.
//!
//! Releases up to 0.6 and go-dqlite have stored each time with its own offset. Their rows would be hours off in each comparison with a
//! time in UTC, and sort wrongly beside a new row. So a local time is refused for a column that has such rows.

use std::time::Duration;

use chrono::NaiveTime;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::fit::in_utc::has_offset;
use crate::dqlite::session::fit::known::{Meeting, Place};
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::statements::Statement;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::sql::quoted;
use crate::value::ValueRef;
use crate::value::params::at;
use crate::value::time::parse_timestamp;

/// The rows that are read at each end of a table. All rows of a huge one would take longer than a call may.
const ROWS: u32 = 100_000;
/// An older program may still be writing, so a column is read again: after this time, and a thousand times what its rows have cost.
const REST: Duration = Duration::from_millis(100);
const REST_FOR_ROW: Duration = Duration::from_micros(250);

/// Refuses a local midnight for a column of days. In UTC it would be no midnight, and east of Greenwich the day before.
pub(super) fn check_day(value: &ValueRef<'_>, meeting: &Meeting) -> Result<()> {
    let is_midnight = matches!(value, ValueRef::Timestamp(time) if time.time() == NaiveTime::MIN);
    if !is_midnight || meeting.declared != "DATE" {
        return Ok(());
    }
    let (table, column) = &meeting.place;
    let text = format!(
        "{table}.{column} is declared DATE, and this local midnight would not stay that day, since it is sent in UTC; pass a \
         date, or midnight in UTC"
    );
    Err(Error::new(ErrorKind::Conversion, text))
}

/// Reports whether a value is an [`Array`](crate::Array) with a local time.
#[inline]
pub(super) fn is_local_list(value: &ValueRef<'_>) -> bool {
    let ValueRef::Json(text) = value else {
        return false;
    };
    let strings = text.split('"').skip(1).step_by(2);
    let mut times = strings.map_while(|one| parse_timestamp(one).filter(|_| one.contains(' ')));
    text.starts_with('[') && times.any(|time| has_offset(&time))
}

/// Refuses such an array where its elements would be compared. It arrives as JSON, whose strings are not the driver's to change.
pub(super) fn check_list(sql: &str, values: &[ValueRef<'_>]) -> Result<()> {
    let text = "the timestamps of a list keep their offsets, and would miss those that are stored in UTC; convert them to UTC";
    (values.iter().position(is_local_list))
        .filter(|_| sql.to_ascii_lowercase().contains("json_each"))
        .map_or(Ok(()), |index| {
            Err(at(index, Error::new(ErrorKind::Conversion, text)))
        })
}

impl DqliteSession {
    /// Returns the refusal of a local time if the column has any, in a call that `writes` or not.
    pub(super) fn find_local_times(
        &mut self,
        place: &Place,
        writes: bool,
        call: &Call<'_>,
    ) -> Result<Option<Error>> {
        if self.tables.fit.is_in_utc(place) {
            return Ok(None);
        }
        self.lock_before_reading(writes, call)?;
        let ((table, column), mut rest) = (place, REST);
        // A view and a table WITHOUT ROWID refuse the second query.
        for order in ["", "ORDER BY _rowid_ DESC"] {
            let statement = Statement::plain(query(table, column, order), Kind::QUERY);
            let mut rows: Vec<(u32, Option<String>)> =
                self.ask_about(table, statement, &[], call)?;
            let (count, offset) = rows.pop().unwrap_or_default();
            if let Some(offset) = offset {
                return Ok(Some(refusal(table, column, &offset)));
            }
            rest += REST_FOR_ROW * count;
            if count < ROWS {
                break;
            }
        }
        let until = Deadline::after(rest);
        self.tables.fit.in_utc.insert(place.clone(), until);
        Ok(None)
    }
}

/// Returns the query for the number of rows that were read, and an offset other than UTC's. An index might begin with NULLs.
fn query(table: &str, column: &str, order: &str) -> String {
    format!(
        "SELECT count(*), max(CASE WHEN v GLOB '????-??-??[ T]??:??:??*[+-][0-9][0-9]:[0-9][0-9]' AND substr(v,-5)<>'00:00' \
         AND substr(v,20,length(v)-25) NOT GLOB '*[^.0-9]*' AND julianday(substr(v,1,19)) THEN substr(v,-6) END) \
         FROM (SELECT {} AS v FROM {} NOT INDEXED {order} LIMIT {ROWS})",
        quoted(column),
        quoted(table)
    )
}

fn refusal(table: &str, column: &str, offset: &str) -> Error {
    let text = format!(
        "{table}.{column} has timestamps with the offset {offset}, which do not compare with this one, since it is sent in UTC; \
         convert the column once: quorate convert-times URL {table}.{column}"
    );
    Error::new(ErrorKind::Conversion, text)
}
