//! The program: makes the calls of a combination, and records what the driver reports.

use quorate::{Batch, Connection, Error, Result, Rows, TransactionMode};

use crate::case::{Call, Case, Failure, Results, Row, Scope, Size};
use crate::common::unique;
use crate::server::Database;
use crate::write::{Code, FAILING_READ, PLAIN, READ, Statement};

/// What the driver has reported about some statements.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) ids: Vec<i64>,
    pub(crate) result: Result<Success>,
    /// Whether it is about one statement or one transaction, so that an everyday error has a known outcome.
    pub(crate) is_single: bool,
}

#[derive(Debug)]
pub(crate) enum Success {
    Whole,
    /// The program has ended the reading after the rows with these `n`.
    Rows(Vec<i64>),
    /// The program has not asked.
    Unreported,
}

/// All reports of a combination.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    pub(crate) statements: Vec<Report>,
    /// The result of the program's transaction, if it has one.
    pub(crate) transaction: Option<Result<()>>,
}

/// The statements of a combination.
#[derive(Clone)]
pub(crate) struct Program {
    database: &'static Database,
    case: Case,
    /// The writes of the call itself, in their order.
    writes: Vec<Statement>,
    /// The plain writes before and after the call, in a transaction.
    around: [Statement; 2],
}

impl Program {
    pub(crate) fn new(database: &'static Database, case: Case) -> Program {
        let plain = || Statement {
            write: &PLAIN,
            id: i64::from(unique()) + 1,
            size: Size::Small,
            code: Code::None,
            at: 1,
            is_misspelled: false,
        };
        let around = [plain(), plain()];
        // `S` is a set of parameters without a code.
        let letters = match case.call {
            Call::Batch(letters, _) => letters.to_owned(),
            Call::Many(sets) => "S".repeat(sets - 2) + "WS",
            _ => "W".to_owned(),
        };
        let writes = letters.chars().filter_map(|letter| match letter {
            'W' => Some(with_failure(of_case(plain(), case), case.failure)),
            'S' => Some(of_case(plain(), case)),
            'f' => Some(with_failure(
                plain(),
                Failure::Error(Code::Check, Row::Middle),
            )),
            'w' => Some(plain()),
            _ => None,
        });
        Program {
            database,
            case,
            writes: writes.collect(),
            around,
        }
    }

    pub(crate) fn statements(&self) -> impl Iterator<Item = &Statement> {
        self.around.iter().chain(&self.writes)
    }

    pub(crate) fn run(&self, connection: &mut Connection) -> Reports {
        let [before, after] = &self.around;
        let mut statements = Vec::new();
        let transaction = match self.case.scope {
            Scope::Autocommit => {
                statements = self.call(connection);
                None
            }
            Scope::Transaction => {
                let begun = connection.begin(TransactionMode::Deferred);
                Some(begun.and_then(|mut transaction| {
                    statements.push(self.exec(&mut transaction, before));
                    statements.extend(self.call(&mut transaction));
                    statements.push(self.exec(&mut transaction, after));
                    transaction.commit()
                }))
            }
            Scope::Retried => {
                let mut attempt = self.clone();
                let mode = TransactionMode::Immediate;
                Some(connection.transaction(mode, |transaction| {
                    statements.clear();
                    let mut reports = vec![self.exec(transaction, before)];
                    if reports[0].result.is_ok() {
                        reports.extend(attempt.call(transaction));
                    }
                    attempt.remove_codes();
                    for report in reports {
                        let result = Ok(report.result?);
                        statements.push(Report { result, ..report });
                    }
                    Ok(())
                }))
            }
        };
        Reports {
            statements,
            transaction,
        }
    }

    fn remove_codes(&mut self) {
        for write in &mut self.writes {
            write.code = Code::None;
        }
    }

    fn exec(&self, connection: &mut Connection, statement: &Statement) -> Report {
        let done = connection.exec(statement.sql(self.database), statement.parameters());
        single(statement, done.map(|_| Success::Whole))
    }

    fn call(&self, connection: &mut Connection) -> Vec<Report> {
        let write = &self.writes[0];
        let (sql, parameters) = (write.sql(self.database), write.parameters());
        let result = match self.case.call {
            Call::Batch(letters, results) => return self.batch(connection, letters, results),
            Call::Many(_) => return vec![self.many(connection)],
            Call::Exec => return vec![self.exec(connection, write)],
            Call::FirstRow => connection.query_row(sql, parameters).map(first_row),
            Call::UnconvertibleFirstRow => {
                let row = connection.query_row::<(i64, i64)>(sql, parameters);
                row.map(|_| Success::Whole)
            }
            call => connection
                .query(sql, parameters)
                .and_then(|rows| read(rows, call)),
        };
        vec![single(write, result)]
    }

    fn many(&self, connection: &mut Connection) -> Report {
        let failing = &self.writes[self.writes.len() - 2];
        let sets = self.writes.iter().map(Statement::parameters);
        let done = connection.exec_many(failing.sql(self.database), sets);
        Report {
            is_single: true,
            ..self.about_all(done.map(drop))
        }
    }

    fn batch(&self, connection: &mut Connection, letters: &str, how: Results) -> Vec<Report> {
        let mut writes = self.writes.iter();
        let mut batch = Batch::new();
        let mut queued = Vec::new();
        for letter in letters.chars() {
            let write = "Wwf".contains(letter).then(|| writes.next().unwrap());
            match write {
                Some(write) => batch.queue(write.sql(self.database), write.parameters()),
                None if letter == 'r' => batch.queue(READ, ()),
                None => batch.queue(FAILING_READ, ()),
            }
            .unwrap();
            queued.push((letter, write));
        }
        let mut results = match connection.send_batch(&batch) {
            Ok(results) => results,
            Err(error) => {
                return vec![Report {
                    is_single: true,
                    ..self.about_all(Err(error))
                }];
            }
        };
        if how == Results::Closed {
            return vec![self.about_all(results.close())];
        }
        let mut reports = Vec::new();
        for (letter, write) in queued {
            let result = match (letter, how) {
                ('W', Results::FirstRow) => results.query_row().map(first_row),
                ('W', Results::UnconvertibleRows) => {
                    results.query().and_then(|rows| convert_all(rows.typed()))
                }
                _ => results.exec().map(|_| Success::Whole),
            };
            reports.push(match write {
                Some(write) => single(write, result),
                None => Report {
                    ids: Vec::new(),
                    result,
                    is_single: false,
                },
            });
        }
        reports
    }

    fn about_all(&self, result: Result<()>) -> Report {
        Report {
            ids: self.writes.iter().map(|write| write.id).collect(),
            result: result.map(|()| Success::Whole),
            is_single: false,
        }
    }
}

fn of_case(statement: Statement, case: Case) -> Statement {
    Statement {
        write: case.write,
        size: case.size,
        ..statement
    }
}

fn with_failure(statement: Statement, failure: Failure) -> Statement {
    let (code, row) = failure.code();
    let at = match row {
        Row::First => 1,
        Row::Middle => statement.count() / 2 + 1,
        Row::Last => statement.count(),
    };
    Statement {
        code,
        at,
        is_misspelled: failure == Failure::Syntax,
        ..statement
    }
}

fn single(statement: &Statement, result: Result<Success>) -> Report {
    Report {
        ids: vec![statement.id],
        result,
        is_single: true,
    }
}

fn first_row((n, _): (i64, String)) -> Success {
    Success::Rows(vec![n])
}

fn convert_all(mut rows: impl Iterator<Item = Result<(i64, i64), Error>>) -> Result<Success> {
    rows.try_for_each(|row| row.map(drop))?;
    Ok(Success::Whole)
}

fn read(mut rows: Rows<'_>, call: Call) -> Result<Success> {
    let wanted = match call {
        Call::UnconvertibleRows => return convert_all(rows.typed()),
        Call::ClosedUnread => 0,
        Call::ClosedEarly | Call::DroppedEarly => 2,
        _ => usize::MAX,
    };
    let mut seen = Vec::new();
    for _ in 0..wanted {
        match rows.next()? {
            // The rows of EXPLAIN have no `n`.
            Some(row) => seen.extend(row.get::<i64>(0).ok()),
            None => return Ok(Success::Whole),
        }
    }
    match call {
        Call::DroppedEarly => Ok(Success::Unreported),
        _ => rows.close().map(|()| Success::Rows(seen)),
    }
}
