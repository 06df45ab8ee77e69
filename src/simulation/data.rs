//! The simulated database: a few tables, and the few statements that use them.

use std::collections::BTreeMap;

use crate::connection::group::DEFINITIONS;
use crate::pool::driver::SCHEMA_VERSION;
use crate::simulation::receipts;
use crate::value::Value;

/// The number of accounts, and the initial amount in each.
pub(super) const ACCOUNTS: usize = 4;
pub(super) const AMOUNT: i64 = 100;

pub(super) const INSERT: &str = "INSERT INTO written (client, n) VALUES (?, ?)";
pub(super) const COUNT: &str = "UPDATE counter SET n = n + 1 WHERE client = ?";
pub(super) const GIVE: &str = "UPDATE account SET amount = amount - 1 WHERE id = ?";
pub(super) const TAKE: &str = "UPDATE account SET amount = amount + 1 WHERE id = ?";
pub(super) const READ: &str = "SELECT n FROM counter WHERE client = ?";
pub(super) const SUM: &str = "SELECT sum(amount) FROM account";
pub(super) const LIST: &str = "SELECT n FROM written WHERE client = ?";

/// The value of a row that a program rolls back before it commits its transaction.
pub(super) const UNDONE: i64 = -1;

/// The number of the savepoint that begins the transaction of a group, unless that has a receipt.
pub(super) const GROUP: u32 = u32::MAX - 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Statement {
    Begin {
        locks: bool,
    },
    Commit,
    Rollback,
    /// Sets the savepoint with this number.
    Savepoint(u32),
    Release(u32),
    RollbackTo(u32),
    Insert,
    Count,
    /// Adds this amount to an account.
    Add(i64),
    Read,
    Sum,
    List,
    /// `SELECT 1`, or the version of the schema.
    One,
    /// Asks whether the server is Picodata, which it is not, or for definitions or processes, of which none matters.
    Nothing,
    Receipts(receipts::Statement),
}

impl Statement {
    /// Parses a statement. Returns `None` if it is not one of these.
    pub(super) fn parse(sql: &str) -> Option<Statement> {
        Some(match sql {
            "BEGIN" => Statement::Begin { locks: false },
            "BEGIN IMMEDIATE" | "BEGIN EXCLUSIVE" => Statement::Begin { locks: true },
            "COMMIT" => Statement::Commit,
            "ROLLBACK" => Statement::Rollback,
            INSERT => Statement::Insert,
            COUNT => Statement::Count,
            GIVE => Statement::Add(-1),
            TAKE => Statement::Add(1),
            READ => Statement::Read,
            SUM => Statement::Sum,
            LIST => Statement::List,
            "SELECT 1" | SCHEMA_VERSION => Statement::One,
            "SELECT 1 WHERE pg_catalog.to_regclass('_pico_instance') IS NOT NULL" | DEFINITIONS => {
                Statement::Nothing
            }
            _ if sql.starts_with("SELECT pg_catalog.lag(") || sql.contains("pg_my_temp_schema") => {
                Statement::Nothing
            }
            _ if sql.contains("pg_locks") => Statement::One,
            _ if sql.contains("CREATE VIRTUAL") || sql.contains("wait_event_type") => {
                Statement::Nothing
            }
            _ => {
                if let Some(own) = receipts::Statement::parse(sql) {
                    return Some(Statement::Receipts(own));
                }
                let (verb, number) = sql.split_once(" quorate_")?;
                let number = match number {
                    "group" => GROUP,
                    "prepare" => u32::MAX,
                    "next" | "receipt" => u32::MAX - 1,
                    _ => number.parse().ok()?,
                };
                match verb {
                    "SAVEPOINT" => Statement::Savepoint(number),
                    "RELEASE" => Statement::Release(number),
                    "ROLLBACK TO" => Statement::RollbackTo(number),
                    _ => return None,
                }
            }
        })
    }

    /// Returns the number of parameters.
    pub(super) fn parameters(self) -> usize {
        match self {
            Statement::Insert => 2,
            Statement::Count | Statement::Add(_) | Statement::Read | Statement::List => 1,
            _ => 0,
        }
    }

    pub(super) fn writes(self) -> bool {
        match self {
            Statement::Receipts(own) => own.columns().is_empty(),
            other => matches!(
                other,
                Statement::Insert | Statement::Count | Statement::Add(_)
            ),
        }
    }

    /// Returns the changes of a statement that writes, after those of its transaction. `None` is a violated constraint.
    pub(super) fn changes(
        self,
        params: &[i64],
        data: &Data,
        made: &[Change],
    ) -> Option<Vec<Change>> {
        Some(match (self, params) {
            (Statement::Insert, [client, n]) => vec![Change::Insert(*client, *n)],
            (Statement::Count, [client]) => vec![Change::Count(*client)],
            (Statement::Add(amount), [account]) => vec![Change::Add(*account, amount)],
            (Statement::Receipts(own), _) => {
                let mut seen = data.clone();
                seen.apply(made);
                let rows = own.changes(&seen.receipts)?.into_iter();
                rows.map(|(id, row)| Change::Receipt(id, row)).collect()
            }
            _ => panic!("{self:?} with {params:?}"),
        })
    }

    /// Returns for each column of the statement's result whether it is a text.
    pub(super) fn columns(self) -> &'static [bool] {
        match self {
            Statement::Read
            | Statement::Sum
            | Statement::List
            | Statement::One
            | Statement::Nothing => &[false],
            Statement::Receipts(own) => own.columns(),
            _ => &[],
        }
    }

    pub(super) fn rows(self, params: &[i64], data: &Data) -> Vec<Vec<Value>> {
        let numbers = match (self, params) {
            (Statement::Read, [client]) => vec![data.counted(*client)],
            (Statement::Sum, _) => vec![data.accounts.iter().sum()],
            (Statement::List, [client]) => data.of(*client).map(|(n, _)| n).collect(),
            (Statement::One, _) => vec![1],
            (Statement::Receipts(own), _) => return own.rows(&data.receipts),
            _ => Vec::new(),
        };
        numbers.into_iter().map(|n| vec![Value::Int(n)]).collect()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Insert(i64, i64),
    Count(i64),
    Add(i64, i64),
    Receipt(i64, Option<receipts::Row>),
}

/// The changes of a transaction, and its savepoints: the number of each, and how many changes precede it.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub(super) made: Vec<Change>,
    savepoints: Vec<(u32, usize)>,
}

impl Changes {
    /// Reports whether there is a savepoint to return to after an error.
    pub(super) fn has_savepoints(&self) -> bool {
        !self.savepoints.is_empty()
    }

    /// Runs a statement about a savepoint. Returns false if no savepoint has its number.
    pub(super) fn save(&mut self, statement: Statement) -> bool {
        let number = match statement {
            Statement::Savepoint(number) => {
                self.savepoints.push((number, self.made.len()));
                return true;
            }
            Statement::Release(number) | Statement::RollbackTo(number) => number,
            other => panic!("{other:?} is not about a savepoint"),
        };
        let mut savepoints = self.savepoints.iter();
        let Some(at) = savepoints.rposition(|(one, _)| *one == number) else {
            return false;
        };
        let stays = matches!(statement, Statement::RollbackTo(_));
        if stays {
            self.made.truncate(self.savepoints[at].1);
        }
        self.savepoints.truncate(at + usize::from(stays));
        true
    }
}

#[derive(Debug, Clone)]
pub(super) struct Data {
    /// How often each value of a client was inserted.
    written: BTreeMap<(i64, i64), u32>,
    counters: BTreeMap<i64, i64>,
    accounts: [i64; ACCOUNTS],
    receipts: receipts::Rows,
    /// The number of transactions that were applied.
    pub(super) version: u64,
}

impl Default for Data {
    fn default() -> Self {
        Data {
            written: BTreeMap::new(),
            counters: BTreeMap::new(),
            accounts: [AMOUNT; ACCOUNTS],
            receipts: receipts::Rows::new(),
            version: 0,
        }
    }
}

impl Data {
    pub(super) fn apply(&mut self, changes: &[Change]) {
        self.version += 1;
        for change in changes {
            match change {
                Change::Insert(client, n) => *self.written.entry((*client, *n)).or_default() += 1,
                Change::Count(client) => *self.counters.entry(*client).or_default() += 1,
                Change::Receipt(id, Some(row)) => drop(self.receipts.insert(*id, *row)),
                Change::Receipt(id, None) => drop(self.receipts.remove(id)),
                Change::Add(account, amount) => {
                    self.accounts[account.unsigned_abs() as usize % ACCOUNTS] += amount;
                }
            }
        }
    }

    /// Returns the values of a client, and how often each was inserted.
    pub(super) fn of(&self, client: i64) -> impl Iterator<Item = (i64, u32)> {
        let own = self.written.range((client, i64::MIN)..=(client, i64::MAX));
        own.map(|((_, n), times)| (*n, *times))
    }

    pub(super) fn times(&self, client: i64, n: i64) -> u32 {
        self.written.get(&(client, n)).copied().unwrap_or(0)
    }

    pub(super) fn counted(&self, client: i64) -> i64 {
        self.counters.get(&client).copied().unwrap_or(0)
    }

    pub(super) fn total(&self) -> i64 {
        self.accounts.iter().sum()
    }
}
