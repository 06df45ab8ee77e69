//! The writes of the demonstration: the threads that make them through one pool, the copy of the table that each node
//! has, whichever leads, and the verdict, which compares the two.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};
use std::time::Instant;
use std::{fmt, fs};

use quorate::dqlite::ClusterClient;
use quorate::{Error, ErrorKind, Outcome, Pool, Result};
use rusqlite::Connection;

/// The number of writer threads.
pub(super) const THREADS: i64 = 4;

/// Writer `w` numbers its writes from `w * SPAN`.
const SPAN: i64 = 1_000_000_000;

/// The table has no unique constraint, so that a duplicate write would be counted.
pub(super) const CREATE: &str =
    "CREATE TABLE writes (id INTEGER NOT NULL, writer INTEGER NOT NULL)";

/// Selects how often each number is in the table.
pub(super) const COUNT: &str = "SELECT id, count(*) FROM writes GROUP BY id";

/// A write, as its writer saw it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Write {
    id: i64,
    /// What the driver reported, or `None` if a node acknowledged the write.
    error: Option<(Outcome, ErrorKind)>,
}

/// The acknowledgement of a write.
pub(super) struct Acknowledgement {
    pub(super) begun: Instant,
    pub(super) at: Instant,
}

/// The running writer threads.
pub(super) struct Writers {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Vec<Write>>>,
    pub(super) acknowledgements: Receiver<Acknowledgement>,
}

impl Writers {
    pub(super) fn start(pool: &Pool) -> Writers {
        let stop = Arc::new(AtomicBool::new(false));
        let (sender, acknowledgements) = mpsc::channel();
        let threads = (1..=THREADS)
            .map(|writer| {
                let (pool, stop, sender) = (pool.clone(), Arc::clone(&stop), sender.clone());
                thread::spawn(move || work(&pool, writer, &stop, &sender))
            })
            .collect();
        Writers {
            stop,
            threads,
            acknowledgements,
        }
    }

    /// Lets each writer finish its current write, and returns all writes.
    pub(super) fn stop(self) -> Result<Vec<Write>> {
        self.stop.store(true, Ordering::Relaxed);
        let mut writes = Vec::new();
        for thread in self.threads {
            let written = thread
                .join()
                .map_err(|_| Error::new(ErrorKind::Internal, "a writer thread panicked"))?;
            writes.extend(written);
        }
        Ok(writes)
    }
}

fn work(
    pool: &Pool,
    writer: i64,
    stop: &AtomicBool,
    acknowledgements: &Sender<Acknowledgement>,
) -> Vec<Write> {
    let mut writes = Vec::new();
    for id in writer * SPAN.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let begun = Instant::now();
        let insert = "INSERT INTO writes (id, writer) VALUES (?, ?)";
        let error = match pool.exec(insert, (id, writer)) {
            Ok(_) => {
                let at = Instant::now();
                let _ = acknowledgements.send(Acknowledgement { begun, at });
                None
            }
            Err(error) => Some((error.outcome(), error.kind())),
        };
        writes.push(Write { id, error });
    }
    writes
}

/// How often each number is in the table.
pub(super) type Table = HashMap<i64, usize>;

/// Copies the database of one node into a new directory under `directory`, and reads the table there.
///
/// The leadership is not transferred to the node: with the libraft of Debian 12 (0.15), a transfer may crash the
/// leader (docs/dqlite.md).
pub(super) fn read_copy(
    cluster: &ClusterClient,
    address: &str,
    database: &str,
    directory: &Path,
) -> std::result::Result<Table, String> {
    let files = cluster.dump_from(address, database);
    let files = files.map_err(|error| error.to_string())?;
    let directory = directory.join("copy");
    let path = directory.join("database");
    let write = || {
        if directory.exists() {
            fs::remove_dir_all(&directory)?;
        }
        fs::create_dir(&directory)?;
        let mut named = files
            .iter()
            .zip([path.clone(), directory.join("database-wal")]);
        named.try_for_each(|(file, path)| fs::write(path, &file.data))
    };
    write().map_err(|error| format!("cannot write to {}: {error}", directory.display()))?;
    let count = || {
        let connection = Connection::open(&path)?;
        let mut statement = connection.prepare(COUNT)?;
        statement
            .query_map((), |row| Ok((row.get(0)?, row.get::<_, i64>(1)? as usize)))?
            .collect::<rusqlite::Result<Table>>()
    };
    count().map_err(|error| format!("the copy of the database cannot be read: {error}"))
}

/// The writes by outcome, compared with the table.
#[derive(Debug, Default)]
pub(super) struct Report {
    acknowledged: Tally,
    unknown: Tally,
    rejected: Tally,
    not_sent: Tally,
    /// How many different numbers are in the table.
    found: usize,
    /// The rows beyond the first of each write.
    duplicates: usize,
    /// How often the writers received each error.
    failures: BTreeMap<String, usize>,
}

/// The writes with one outcome.
#[derive(Debug, Default, Clone, Copy)]
struct Tally {
    made: usize,
    found: usize,
}

impl Report {
    /// Compares the writes with `table`, which says how often each number occurs.
    pub(super) fn new(writes: &[Write], table: &Table) -> Report {
        let mut report = Report {
            found: table.len(),
            duplicates: table.values().map(|rows| rows - 1).sum(),
            ..Report::default()
        };
        for write in writes {
            let tally = match write.error {
                None => &mut report.acknowledged,
                Some((Outcome::Unknown, _)) => &mut report.unknown,
                Some((Outcome::Rejected, _)) => &mut report.rejected,
                Some((Outcome::NotSent, _)) => &mut report.not_sent,
            };
            tally.made += 1;
            tally.found += usize::from(table.contains_key(&write.id));
            if let Some((outcome, kind)) = write.error {
                let text = format!("{} ({})", kind.as_str(), outcome.as_str());
                *report.failures.entry(text).or_default() += 1;
            }
        }
        report
    }

    fn tallies(&self) -> [(&'static str, Tally, &'static str); 4] {
        [
            (
                "acknowledged",
                self.acknowledged,
                "must be in the table, once",
            ),
            ("unknown", self.unknown, "may be in the table or not"),
            ("rejected", self.rejected, "must not be in the table"),
            ("not sent", self.not_sent, "must not be in the table"),
        ]
    }

    fn lost(&self) -> usize {
        self.acknowledged.made - self.acknowledged.found
    }

    /// Returns how many numbers are in the table that, according to the driver, were not written.
    fn impossible(&self) -> usize {
        self.found - self.acknowledged.found - self.unknown.found
    }

    /// Returns what is wrong, or `None` if every write had the outcome that the driver reported.
    pub(super) fn fault(&self) -> Option<String> {
        let (lost, duplicates, impossible) = (self.lost(), self.duplicates, self.impossible());
        (lost + duplicates + impossible > 0).then(|| {
            format!(
                "the table does not match what the driver reported: {lost} acknowledged writes are lost, \
                 {duplicates} rows are duplicates, {impossible} rows should not be there"
            )
        })
    }

    /// Returns the last line of the output.
    pub(super) fn summary(&self) -> String {
        format!(
            "acknowledged={} unknown={} found={} lost={} duplicates={}",
            self.acknowledged.made,
            self.unknown.made,
            self.found,
            self.lost(),
            self.duplicates
        )
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<24}{:>8}{:>8}", "outcome", "writes", "found")?;
        for (name, tally, rule) in self.tallies() {
            writeln!(
                f,
                "  {name:<22}{:>8}{:>8}   {rule}",
                tally.made, tally.found
            )?;
        }
        for (failure, count) in &self.failures {
            writeln!(f, "  {count} writes failed with: {failure}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Failure = Option<(Outcome, ErrorKind)>;

    const UNKNOWN: Failure = Some((Outcome::Unknown, ErrorKind::Disconnected));
    const REJECTED: Failure = Some((Outcome::Rejected, ErrorKind::Busy));
    const NOT_SENT: Failure = Some((Outcome::NotSent, ErrorKind::NoLeader));

    fn report(errors: &[Failure], rows: &[i64]) -> Report {
        let writes: Vec<Write> = (1..)
            .zip(errors)
            .map(|(id, &error)| Write { id, error })
            .collect();
        let mut table = Table::new();
        for row in rows {
            *table.entry(*row).or_default() += 1;
        }
        Report::new(&writes, &table)
    }

    #[test]
    fn outcomes_are_compared_with_the_table() {
        let errors = [None, UNKNOWN, REJECTED, NOT_SENT];
        let cases: &[(&[i64], &str, bool)] = &[
            (&[1], "found=1 lost=0 duplicates=0", true),
            (&[1, 2], "found=2 lost=0 duplicates=0", true),
            (&[], "found=0 lost=1 duplicates=0", false),
            (&[2], "found=1 lost=1 duplicates=0", false),
            (&[1, 1], "found=1 lost=0 duplicates=1", false),
            (&[1, 2, 2, 2], "found=2 lost=0 duplicates=2", false),
            (&[1, 3], "found=2 lost=0 duplicates=0", false),
            (&[1, 4], "found=2 lost=0 duplicates=0", false),
            (&[1, 5], "found=2 lost=0 duplicates=0", false),
        ];
        for (rows, summary, good) in cases {
            let report = report(&errors, rows);
            assert_eq!(
                report.summary(),
                format!("acknowledged=1 unknown=1 {summary}"),
                "{rows:?}"
            );
            assert_eq!(report.fault().is_none(), *good, "{rows:?}");
        }
    }

    #[test]
    fn the_report_lists_every_outcome() {
        let text = report(&[None, UNKNOWN, UNKNOWN], &[1, 3]).to_string();
        for part in [
            "acknowledged",
            "unknown",
            "rejected",
            "not sent",
            "2 writes failed with: disconnected",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }
}
