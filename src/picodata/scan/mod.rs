//! The queries that read a table page by page along its primary key, within the server's limits.
//!
//! Each page begins behind the key of the last row, so no instance keeps anything between two pages. For a key `(a, b)` that
//! takes two queries, `a = … AND b > …` and then `a > …`. Each is one range of the index, whatever the order of each column.
//!
//! A page that exceeds a limit is asked for with fewer rows. If the condition skips so many rows that even a small page does,
//! the server returns all rows with the value of the condition, and they are filtered here.
//!
//! ORDER BY changes huge and tiny doubles, also in arrays. A page that may have had one is read again without it.
//!
//! | file | contents |
//! | --- | --- |
//! | `key` | the columns by which the rows are ordered |
//! | `presence` | the proof that no replicaset was left out of a page |

mod key;
mod presence;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::picodata::scan::key::{Key, may_be_changed};
use crate::picodata::scan::presence::Presence;
use crate::pool::driver::{NextRow, Session};
use crate::pool::pages::{Page, Pages};
use crate::postgres::picodata::outcome::is_over_limit;
use crate::sql::{TableQuery, Text, Texts};
use crate::value::params::ParamsRef;
use crate::value::row::{Columns, Row};
use crate::value::{Value, ValueRef};

/// The most rows that are asked for, and the most bytes that are kept of them.
const MOST_ROWS: usize = 1024;
const MOST_BYTES: usize = 4 << 20;
/// The size of a page below which the condition is taken for the reason why it exceeds a limit.
const FEW_ROWS: usize = 64;
/// The most pages that are filtered here before the server is asked to again.
const LONGEST_FILTERING: u32 = 64;

pub(crate) struct TablePages {
    query: TableQuery,
    values: Vec<Value>,
    texts: Arc<Texts>,
    key: Key,
    /// `None` for a global table.
    presence: Option<Presence>,
    /// The key of the last row that was read; empty before the first.
    last: Vec<Value>,
    /// The number of its columns that the rows of the next query share with it.
    shared: usize,
    /// The number of rows to ask for if the server filters them, and if it does not.
    rows: usize,
    unfiltered_rows: usize,
    /// The number of pages that are still to be filtered here, and how many it will be the next time.
    filtering: u32,
    next_filtering: u32,
}

/// What a query has returned besides the rows of its page.
struct Read {
    last: Option<Vec<Value>>,
    /// Whether rows of its range may be left.
    is_full: bool,
}

impl TablePages {
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] for a query of another form, and what is wrong with the query or its parameters.
    pub(crate) fn new(
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        texts: &Arc<Texts>,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Self> {
        let no_picodata = || Error::new(ErrorKind::Unsupported, "the server is not picodata");
        let own = session.picodata_texts().ok_or_else(no_picodata)?;
        let (text, values) = own.numbered(sql, params)?;
        let query = TableQuery::of(&text).ok_or_else(|| {
            Error::new(
                ErrorKind::Misuse,
                "scan takes SELECT … FROM one table, with or without WHERE; it orders the rows by their key, and cannot join, \
                 aggregate or limit them",
            )
        })?;
        own.check(sql, params, call)?;
        let (key, tier) = Key::read(&query.table, session, call)?;
        let presence = tier.map(|tier| Presence::read(&tier, session, call));
        Ok(TablePages {
            query,
            values,
            texts: Arc::clone(texts),
            key,
            presence: presence.transpose()?,
            last: Vec::new(),
            shared: 0,
            rows: MOST_ROWS,
            unfiltered_rows: MOST_ROWS,
            filtering: 0,
            next_filtering: 1,
        })
    }

    /// Returns the condition if the server is not to filter by it.
    fn filtered_here(&self) -> Option<&str> {
        (self.query.condition.as_deref()).filter(|_| self.filtering > 0)
    }

    fn limit(&mut self) -> &mut usize {
        match self.filtering {
            0 => &mut self.rows,
            _ => &mut self.unfiltered_rows,
        }
    }

    /// Runs the query for a range of keys. Its columns are those of the program, those of the key, and perhaps the condition.
    /// Returns those of the program.
    fn start(
        &self,
        (mut conditions, params): (Vec<String>, Vec<Value>),
        order: &str,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Columns> {
        let TableQuery {
            columns,
            source,
            condition,
            options,
            ..
        } = &self.query;
        let mut selected = format!("{columns}, {}", self.key.selected());
        match self.filtered_here() {
            Some(condition) => selected = format!("{selected}, ({condition}) AS quorate_is_wanted"),
            None => conditions.extend(condition.iter().map(|condition| format!("({condition})"))),
        }
        let filter = match conditions.is_empty() {
            true => String::new(),
            false => format!(" WHERE {}", conditions.join(" AND ")),
        };
        let text = format!("SELECT {selected} FROM {source}{filter}{order} {options}");
        let params: Vec<_> = params.iter().map(Value::as_ref).collect();
        let text = Text::numbered(text.trim_end(), &self.texts);
        session.query(&text, ParamsRef::Positional(&params), call)?;
        let added = self.key.width() + usize::from(self.filtered_here().is_some());
        Ok(session
            .columns()
            .first(session.columns().len().saturating_sub(added)))
    }

    /// Returns the conditions and the parameters for the range of the next page.
    fn next_range(&self) -> (Vec<String>, Vec<Value>) {
        let mut params = self.values.clone();
        (
            self.key.behind(&self.last, self.shared, &mut params),
            params,
        )
    }

    /// Passes the rows of a query with these columns on, each with its key and whether it is wanted, while `take` returns true.
    fn each_row(
        &self,
        [columns, expected]: [&Columns; 2],
        session: &mut dyn Session,
        call: &Call<'_>,
        mut take: impl FnMut(&Row<'_>, Vec<Value>, bool) -> bool,
    ) -> Result<()> {
        let mut pass_on = || {
            if !expected.is_empty() && !expected.names().eq(columns.names()) {
                let text = "the columns of the table have changed while it was read; scan it again";
                return Err(Error::new(ErrorKind::Database, text));
            }
            loop {
                match session.next_row()? {
                    NextRow::End => return Ok(()),
                    NextRow::Wait => session.receive_rows(call)?,
                    NextRow::Row => {
                        let row = Row::new(session.columns(), session.cells(), session.data());
                        let is_wanted = self.filtered_here().is_none()
                            || row.value(row.len() - 1)? == ValueRef::Bool(true);
                        if !take(&row, self.key.of(&row, columns.len())?, is_wanted) {
                            return Ok(());
                        }
                    }
                }
            }
        };
        let passed = pass_on();
        passed.and(session.close_rows(call))
    }

    fn query(
        &mut self,
        page: &mut Page,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Read> {
        let limit = *self.limit();
        page.clear();
        let order = format!(" ORDER BY {} LIMIT {limit}", self.key.order());
        let columns = self.start(self.next_range(), &order, session, call)?;
        let expected = std::mem::replace(&mut page.columns, columns.clone());
        let (mut keys, mut is_doubtful) = (Vec::new(), false);
        self.each_row(
            [&columns, &expected],
            session,
            call,
            |row, key, is_wanted| {
                keys.push(key);
                if is_wanted {
                    page.push(row);
                    is_doubtful = is_doubtful
                        || (0..columns.len()).any(|index| match row.value(index) {
                            Ok(ValueRef::Float(number)) => may_be_changed(number),
                            value => matches!(value, Ok(ValueRef::Json(_))),
                        });
                }
                page.size() < MOST_BYTES
            },
        )?;
        let is_cut = page.size() >= MOST_BYTES;
        if is_doubtful {
            self.read_unordered(&keys, page, session, call)?;
        }
        if is_cut {
            *self.limit() = 1 << keys.len().max(1).ilog2();
        }
        Ok(Read {
            is_full: is_cut || keys.len() >= limit,
            last: keys.pop(),
        })
    }

    /// Replaces the rows of a page, which have these keys, by those of queries without ORDER BY.
    fn read_unordered(
        &self,
        keys: &[Vec<Value>],
        page: &mut Page,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<()> {
        let last = keys.last().map_or(&[][..], Vec::as_slice);
        let places: HashMap<_, _> = keys
            .iter()
            .map(|key| format!("{key:?}"))
            .zip(0_usize..)
            .collect();
        let (mut rows, mut order) = (Page::default(), BTreeMap::new());
        rows.columns = page.columns.clone();
        for column in self.shared..last.len() {
            let (first, (mut conditions, mut params)) = match column == self.shared {
                true => (column, self.next_range()),
                false => (0, (Vec::new(), self.values.clone())),
            };
            conditions.extend(self.key.before(last, first..column, &mut params));
            let columns = self.start((conditions, params), "", session, call)?;
            self.each_row(
                [&columns, &page.columns],
                session,
                call,
                |row, key, is_wanted| {
                    if let Some(place) = places.get(&format!("{key:?}")).filter(|_| is_wanted) {
                        order.insert(*place, rows.len());
                        rows.push(row);
                    }
                    true
                },
            )?;
        }
        page.clear();
        order
            .values()
            .for_each(|index| page.push(&rows.row(*index)));
        Ok(())
    }

    /// Makes the next query cheaper. Returns false if it cannot be.
    fn ask_for_less(&mut self) -> bool {
        if self.filtering == 0 && self.rows <= FEW_ROWS && self.query.condition.is_some() {
            self.filtering = self.next_filtering;
            self.next_filtering = LONGEST_FILTERING.min(2 * self.next_filtering);
            return true;
        }
        let limit = self.limit();
        let is_less = *limit > 1;
        *limit = limit.div_ceil(2);
        is_less
    }
}

impl Pages for TablePages {
    fn read(
        &mut self,
        page: &mut Page,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<bool> {
        let read = loop {
            match self.query(page, session, call) {
                Err(error) if is_over_limit(&error) && self.ask_for_less() => {}
                read => break read?,
            }
        };
        if let Some(presence) = &mut self.presence {
            presence.confirm(session, call)?;
        }
        if read.last.as_ref() == Some(&self.last) {
            let text = "the server has returned the same row again: it alters the value of the row's key, so the table \
                cannot be paginated by that key";
            return Err(Error::new(ErrorKind::Unsupported, text));
        }
        self.filtering = self.filtering.saturating_sub(1);
        let has_more = read.is_full || self.shared > 0;
        self.last = read.last.unwrap_or_else(|| std::mem::take(&mut self.last));
        self.shared = match read.is_full {
            true => self.last.len(),
            false => self.shared,
        }
        .saturating_sub(1);
        Ok(has_more)
    }
}
