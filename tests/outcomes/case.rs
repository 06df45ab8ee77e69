//! The ways of calling and of failing, their combinations with the ways of writing, and the choice among those.

use std::fmt;

use crate::server::Database;
use crate::write::{Code, Write};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Case {
    pub(crate) write: &'static Write,
    pub(crate) call: Call,
    pub(crate) scope: Scope,
    pub(crate) size: Size,
    pub(crate) failure: Failure,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    Exec,
    AllRows,
    /// For a write without a result, the row is missing.
    FirstRow,
    UnconvertibleFirstRow,
    UnconvertibleRows,
    ClosedUnread,
    ClosedEarly,
    DroppedEarly,
    /// A letter for each statement: `W` is the write, `w` a plain write, `f` a plain write that fails, `r` a read, and
    /// `x` a read that fails.
    Batch(&'static str, Results),
    /// So many sets of parameters. The failure concerns the last but one.
    Many(usize),
}

/// How the results of a batch are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Results {
    Each,
    FirstRow,
    UnconvertibleRows,
    Closed,
}

/// More sets of parameters than one round trip takes.
const MANY: usize = 260;

const CALLS: [Call; 24] = [
    Call::Exec,
    Call::AllRows,
    Call::FirstRow,
    Call::UnconvertibleFirstRow,
    Call::UnconvertibleRows,
    Call::ClosedUnread,
    Call::ClosedEarly,
    Call::DroppedEarly,
    Call::Batch("Wr", Results::Each),
    Call::Batch("Wx", Results::Each),
    Call::Batch("Wf", Results::Each),
    Call::Batch("WW", Results::Each),
    Call::Batch("rWx", Results::Each),
    Call::Batch("wWw", Results::Each),
    Call::Batch("fW", Results::Each),
    Call::Batch("xrW", Results::Each),
    Call::Batch("Wx", Results::FirstRow),
    Call::Batch("wW", Results::FirstRow),
    Call::Batch("Wr", Results::UnconvertibleRows),
    Call::Batch("Wx", Results::Closed),
    Call::Batch("rW", Results::Closed),
    Call::Batch("wWw", Results::Closed),
    Call::Many(3),
    Call::Many(MANY),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Autocommit,
    /// Between two plain writes, in a transaction that the program commits whatever has failed.
    Transaction,
    /// After a plain write, in a transaction that the driver retries. Only the first attempt has a code.
    Retried,
}

/// The size of a statement's result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Size {
    Small,
    /// The server sends the first rows before it has made the last.
    Medium,
    /// More than the buffers between the server and the program hold.
    Large,
}

impl Size {
    pub(crate) fn rows(self) -> i64 {
        match self {
            Size::Small | Size::Medium => 5,
            Size::Large => 200,
        }
    }

    /// Returns the bytes of a row.
    pub(crate) fn width(self) -> usize {
        match self {
            Size::Small => 1,
            Size::Medium => 9_000,
            Size::Large => 30_000,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    None,
    Syntax,
    /// Another connection has the lock for longer than the driver waits.
    Locked,
    Error(Code, Row),
    Interrupted(Point, Action),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Row {
    First,
    Middle,
    Last,
}

/// Where a call is when it is interrupted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Point {
    BeforeRequest,
    /// The proxy holds the bytes from here on: a byte that the seed chooses, or the last one.
    AmidRequest,
    EndOfRequest,
    AmidResponse,
    /// The server has the last request, and the program nothing of its response.
    BeforeLastResponse,
    EndOfResponse,
    Lock(Row),
    LockAtCommit,
    /// The commit is being written, and the server logs the statement afterwards.
    SlowCommit,
    /// The commit is written, and waits for a standby.
    Standby,
}

impl Point {
    pub(crate) const IN_TRANSIT: [Point; 6] = [
        Point::BeforeRequest,
        Point::AmidRequest,
        Point::EndOfRequest,
        Point::AmidResponse,
        Point::BeforeLastResponse,
        Point::EndOfResponse,
    ];

    pub(crate) fn is_lock(self) -> bool {
        matches!(self, Point::Lock(_) | Point::LockAtCommit)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Deadline,
    Cancel,
    Disconnect,
    /// The wait ends, and the call goes on.
    Resume,
    CancelByAdministrator,
    Terminate,
}

impl Failure {
    /// Returns each action at each point.
    pub(crate) fn interruptions(points: &[Point], actions: &[Action]) -> Vec<Failure> {
        let at = |point| {
            actions
                .iter()
                .map(move |action| Failure::Interrupted(point, *action))
        };
        points.iter().copied().flat_map(at).collect()
    }

    /// Returns the code that causes the failure, and its row.
    pub(crate) fn code(self) -> (Code, Row) {
        match self {
            Failure::Error(code, row) => (code, row),
            Failure::Interrupted(Point::Lock(row), _) => (Code::Wait, row),
            Failure::Interrupted(Point::LockAtCommit, _) => (Code::WaitAtCommit, Row::Last),
            Failure::Interrupted(Point::SlowCommit, _) => (Code::SlowCommit, Row::Last),
            Failure::Interrupted(Point::Standby, _) => (Code::WaitForStandby, Row::Last),
            _ => (Code::None, Row::First),
        }
    }

    /// Reports whether it is a constraint, syntax, a lock or a serialization failure.
    pub(crate) fn is_everyday(self) -> bool {
        match self {
            Failure::Syntax | Failure::Locked => true,
            Failure::Error(code, _) => !matches!(code, Code::LooksOutdated | Code::Expression),
            Failure::None | Failure::Interrupted(..) => false,
        }
    }
}

impl Case {
    /// Returns all combinations that make sense on a database.
    pub(crate) fn all(database: &Database) -> Vec<Case> {
        let mut all = Vec::new();
        for failure in (database.failures)() {
            for write in database.writes {
                for call in CALLS {
                    for scope in [Scope::Autocommit, Scope::Transaction, Scope::Retried] {
                        let sizes = [Size::Small, Size::Medium, Size::Large];
                        let cases = sizes.map(|size| Case {
                            write,
                            call,
                            scope,
                            size,
                            failure,
                        });
                        all.extend(cases.into_iter().filter(|case| case.makes_sense(database)));
                    }
                }
            }
        }
        all
    }

    fn makes_sense(&self, database: &Database) -> bool {
        let Case {
            write,
            call,
            scope,
            size,
            failure,
        } = *self;
        let (code, row) = failure.code();
        let is_many = matches!(call, Call::Many(_));
        let is_in_transit =
            matches!(failure, Failure::Interrupted(point, _) if Point::IN_TRANSIT.contains(&point));
        let needs_rows = code.acts_at_commit()
            || matches!(code, Code::Duplicate | Code::Expression)
            || row != Row::First;
        let reads_rows = !matches!(
            call,
            Call::Exec | Call::AllRows | Call::FirstRow | Call::Batch(..) | Call::Many(_)
        );
        // Other calls refuse such a text, which is enough to see once.
        let is_refused = write.has_several_statements() && call != Call::Exec;
        let senseless = [
            reads_rows && !write.has_result(),
            is_refused && failure != Failure::None,
            scope != Scope::Autocommit && !write.fits_transaction,
            is_many && !(write.takes_parameters && size == Size::Small),
            size != Size::Small && !write.has_result(),
            size == Size::Large && is_in_transit,
            write.builds_index && needs_rows,
            code == Code::Expression
                && database.failing_v.is_none()
                && !write.sql.contains("{out}"),
            // It would be retried until the deadline.
            failure == Failure::Locked && scope == Scope::Retried,
        ];
        !senseless.contains(&true)
    }

    /// Returns the probability that a run has this combination. It is lower for those that take longer.
    pub(crate) fn share(&self, database: &Database) -> f64 {
        let is_cut = matches!(self.failure, Failure::Interrupted(_, Action::Disconnect));
        if is_cut && self.size != Size::Small && database.hangs_if_cut_amid_rows {
            return 0.0;
        }
        let failure = match self.failure {
            Failure::None => 1.0,
            Failure::Syntax | Failure::Locked | Failure::Error(..) => 0.15,
            Failure::Interrupted(Point::SlowCommit, _) => 0.04,
            Failure::Interrupted(..) => 0.02,
        };
        let scope = if self.scope == Scope::Autocommit {
            1.0
        } else {
            0.3
        };
        // A large result is there for the calls that end the reading early.
        let ends_early = matches!(
            self.call,
            Call::FirstRow | Call::ClosedUnread | Call::ClosedEarly
        );
        let is_long = self.size == Size::Large && !(ends_early && self.failure == Failure::None)
            || self.call == Call::Many(MANY);
        // These have few combinations, because only one call takes them.
        let write = if self.write.has_several_statements() && self.call == Call::Exec {
            8.0
        } else {
            1.0
        };
        write * failure * scope * if is_long { 0.1 } else { 1.0 }
    }
}

/// Writes the name: five words, in the order of the fields.
impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let call = match self.call {
            Call::Batch(letters, results) => format!("batch-{letters}-{}", word(&results)),
            Call::Many(sets) => format!("many-{sets}"),
            call => word(&call),
        };
        let failure = match self.failure {
            Failure::Error(code, row) => format!("{}-in-{}-row", word(&code), word(&row)),
            Failure::Interrupted(point, action) => format!("{}@{}", word(&action), word(&point)),
            failure => word(&failure),
        };
        let (scope, size) = (word(&self.scope), word(&self.size));
        write!(f, "{} {call} {scope} {size} {failure}", self.write.name)
    }
}

/// Turns `FirstRow` into `first-row`, and `Lock(Last)` into `lock-last`.
fn word(value: &dyn fmt::Debug) -> String {
    let mut word = String::new();
    for letter in format!("{value:?}")
        .chars()
        .filter(char::is_ascii_alphabetic)
    {
        if letter.is_ascii_uppercase() && !word.is_empty() {
            word.push('-');
        }
        word.push(letter.to_ascii_lowercase());
    }
    word
}
