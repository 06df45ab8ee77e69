//! The works on which the drivers are compared, and their sizes.

/// A kind of operation.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Work {
    /// Looks up a row with a connection of the pool.
    Point,
    /// The same with a connection that is kept, and a statement that stays prepared on it.
    Held,
    Insert,
    /// Two updates, and the commit.
    Transaction,
    /// The transactions of [`shop`](crate::shop).
    Reads,
    Order,
    Log,
    /// [`BATCH`] lookups that are sent together.
    Batch,
    /// Many rows in one transaction, with one statement per row.
    Bulk,
    /// The same, in the driver's fastest way for PostgreSQL.
    Columns,
    Scan,
    Wide,
    Blob,
    /// Connects, and looks up a row.
    First,
}

pub(crate) const BATCH: usize = 100;
pub(crate) const BLOB: usize = 1 << 20;
pub(crate) const COLUMNS: usize = 50;
pub(crate) const WIDE_ROWS: i64 = 10_000;
/// The number of rows that are looked up one by one.
const POINT_ROWS: usize = 100_000;

/// The number of rows to read and to write.
#[derive(Clone, Copy)]
pub(crate) struct Sizes {
    pub(crate) scan: i64,
    pub(crate) bulk: i64,
}

impl Sizes {
    pub(crate) const FULL: Sizes = Sizes {
        scan: 1_000_000,
        bulk: 100_000,
    };
    pub(crate) const QUICK: Sizes = Sizes {
        scan: 100_000,
        bulk: 10_000,
    };
}

impl Work {
    pub(crate) const ALL: [Work; 14] = [
        Work::Point,
        Work::Held,
        Work::Insert,
        Work::Transaction,
        Work::Reads,
        Work::Order,
        Work::Log,
        Work::Batch,
        Work::Bulk,
        Work::Columns,
        Work::Scan,
        Work::Wide,
        Work::Blob,
        Work::First,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Work::Point => "point SELECT",
            Work::Held => "point SELECT, a held connection, prepared",
            Work::Insert => "INSERT",
            Work::Transaction => "transaction of two UPDATEs",
            Work::Reads => "50 reads in a transaction",
            Work::Order => "an order of 26 statements",
            Work::Log => "INSERT with its commit",
            Work::Batch => "batch of 100 point SELECTs, each",
            Work::Bulk => "bulk INSERT, a row",
            Work::Columns => "bulk INSERT of columns, COPY, a row",
            Work::Scan => "scan, a row of 3 columns",
            Work::Wide => "scan, a row of 50 columns",
            Work::Blob => "a blob of 1 MB",
            Work::First => "first row of a new connection",
        }
    }

    /// Returns the number of rows or other units in one operation.
    pub(crate) fn units(self, sizes: Sizes) -> usize {
        match self {
            Work::Batch => BATCH,
            Work::Bulk | Work::Columns => sizes.bulk as usize,
            Work::Scan => sizes.scan as usize,
            Work::Wide => WIDE_ROWS as usize,
            _ => 1,
        }
    }

    /// Returns the numbers of threads that do it at once, measured one after the other.
    pub(crate) fn callers(self) -> &'static [usize] {
        match self {
            Work::Point => &[1, 8, 64],
            Work::Insert => &[1, 8],
            _ => &[1],
        }
    }
}

/// A driver that is used by one thread.
pub(crate) trait Driver {
    /// Runs one operation, and panics if a result is wrong.
    fn run(&mut self, work: Work, number: usize);
}

/// Returns an id from all over the table.
pub(crate) fn id(number: usize) -> i64 {
    (number * 7_919 % POINT_ROWS + 1) as i64
}

/// Returns the rows that a bulk insert writes.
pub(crate) fn bulk_rows(count: i64) -> Vec<(i64, f64, String)> {
    (1..=count)
        .map(|id| (id, id as f64 / 4.0, format!("item {id}")))
        .collect()
}
