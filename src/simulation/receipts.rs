//! The table of receipts in the simulated database, and the driver's statements about it.

use std::cell::Cell;
use std::collections::BTreeMap;

use crate::receipts::table::NAME;
use crate::value::Value;

thread_local! {
    /// Whether a closed receipt refuses a commit. Without that, the checker must find a doubled write.
    pub(super) static HAS_BARRIER: Cell<bool> = const { Cell::new(true) };
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Row {
    number: i64,
    /// A bit for the index of each write that has a result. Each simulated write has the same.
    results: u128,
    is_open: bool,
}

pub(super) type Rows = BTreeMap<i64, Row>;

/// The ids in a statement, followed by zeros.
type Ids = [i64; 16];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Statement {
    Find,
    /// Asks PostgreSQL whether the transaction has written, and as whom.
    State,
    Insert(Ids),
    /// With the id, and that of the row which must exist, or 0. The schema never changes.
    InsertClosed(i64, i64),
    /// Also for the expired rows, of which there are none, and for CREATE TABLE.
    Delete(Ids),
    /// With the id, the number, and whether it has a result.
    Write(i64, i64, bool),
    /// With the id, and the index of the write.
    AddResult(i64, i64),
    Close(i64),
    Read(i64),
    ReadResults(i64),
}

impl Statement {
    pub(super) fn parse(sql: &str) -> Option<Statement> {
        if sql.contains("txid_current_if_assigned") {
            return Some(Statement::State);
        }
        if !sql.contains(NAME) {
            return None;
        }
        let numbers = sql.split(|c: char| !c.is_ascii_digit() && c != '-');
        let numbers: Vec<i64> = numbers.filter_map(|digits| digits.parse().ok()).collect();
        let mut ids = Ids::default();
        let large = numbers
            .iter()
            .filter(|number| number.unsigned_abs() >= 1 << 62);
        ids.iter_mut()
            .zip(large)
            .for_each(|(id, large)| *id = *large);
        let has = |words| sql.contains(words);
        Some(match sql.split(' ').next()? {
            "SELECT" if has("SELECT number") => Statement::Read(ids[0]),
            "SELECT" if has("SELECT results") => Statement::ReadResults(ids[0]),
            "SELECT" => Statement::Find,
            "CREATE" | "DELETE" => Statement::Delete(ids),
            "UPDATE" if has("is_open = 0") => Statement::Close(ids[0]),
            "UPDATE" => Statement::AddResult(ids[0], numbers[0]),
            _ if has("DO NOTHING") => Statement::InsertClosed(ids[0], ids[1]),
            _ if has("ON CONFLICT") => Statement::Write(ids[0], numbers[1], has("changes()")),
            _ => Statement::Insert(ids),
        })
    }

    /// Reports whether it meets no row that another transaction of PostgreSQL has locked.
    pub(super) fn needs_no_lock(self) -> bool {
        matches!(self, Statement::Insert(_) | Statement::Delete(_))
    }

    /// Returns the rows as the statement leaves them, or `None` if it violates a constraint.
    pub(super) fn changes(self, rows: &Rows) -> Option<Vec<(i64, Option<Row>)>> {
        let open = |number, results| Row {
            number,
            results,
            is_open: true,
        };
        let each = |ids: Ids, row| {
            ids.into_iter()
                .filter(|id| *id != 0)
                .map(move |id| (id, row))
        };
        let changed =
            |id, change: &dyn Fn(Row) -> Row| vec![(id, rows.get(&id).copied().map(change))];
        Some(match self {
            Statement::Insert(ids) => each(ids, Some(open(0, 0))).collect(),
            Statement::InsertClosed(id, first) => {
                let closed = Row {
                    is_open: false,
                    ..open(0, 0)
                };
                let inserted = (first == 0 || rows.contains_key(&first)).then_some(closed);
                vec![(id, rows.get(&id).copied().or(inserted))]
            }
            Statement::Delete(ids) => each(ids, None).chain([(0, None)]).collect(),
            Statement::Write(id, number, results) => {
                let is_open = rows.get(&id).is_none_or(|row| row.is_open);
                (is_open || !HAS_BARRIER.get())
                    .then_some(vec![(id, Some(open(number, results.into())))])?
            }
            Statement::AddResult(id, index) => changed(id, &|row| Row {
                results: row.results | 1 << index,
                ..row
            }),
            Statement::Close(id) => changed(id, &|row| Row {
                is_open: false,
                ..row
            }),
            Statement::Find | Statement::State | Statement::Read(_) | Statement::ReadResults(_) => {
                Vec::new()
            }
        })
    }

    /// Returns for each column whether it is a text. A statement that writes has none.
    pub(super) fn columns(self) -> &'static [bool] {
        match self {
            Statement::Find => &[true; 3],
            Statement::State => &[true; 4],
            Statement::ReadResults(_) => &[true],
            Statement::Read(_) => &[false, true],
            _ => &[],
        }
    }

    pub(super) fn rows(self, rows: &Rows) -> Vec<Vec<Value>> {
        let results = |row: &Row| {
            let indexes = (0..u128::BITS).filter(|index| row.results >> index & 1 == 1);
            Value::Text(indexes.map(|index| format!("{index}:1,1;")).collect())
        };
        let texts = |all: &[&str]| Vec::from_iter(all.iter().map(|one| Value::Text((*one).into())));
        let row = match self {
            Statement::Find => Some(texts(&["", "", NAME])),
            Statement::State => Some(texts(&["true", "off", "", ""])),
            Statement::ReadResults(id) => rows.get(&id).map(|row| vec![results(row)]),
            Statement::Read(id) => (rows.get(&id).filter(|row| !row.is_open))
                .map(|row| vec![Value::Int(row.number), results(row)]),
            _ => None,
        };
        row.into_iter().collect()
    }
}
