//! `quorate demo`: kills the leader of a three-node cluster, and accounts for every write.

mod nodes;
mod writes;

use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use quorate::dqlite::ClusterClient;
use quorate::dqlite::node::library_version;
use quorate::{Deadline, Error, ErrorKind, Pool};

use crate::common::{Stop, say};
use nodes::{COUNT, Nodes};
use writes::{Acknowledgement, Report, Table, Writers};

const DESCRIPTION: &str = "\
Starts a dqlite cluster of three nodes, each in its own process, with their data
in a temporary directory. Kills the leader while four threads write, then checks
every write against the table. The threads use the option exactly_once, so that
no outcome stays unknown. The demo takes a few seconds and cleans up after
itself.

The last line of the output is:
  acknowledged=A unknown=U found=F lost=L duplicates=D

The exit status is 0 if no write was lost or duplicated and F is between A and
A+U.";

/// The time limit for the whole demonstration.
const LIMIT: Duration = Duration::from_secs(28);

/// How long the threads write before the leader is killed, and after a new one has taken over.
const BEFORE: Duration = Duration::from_millis(1500);
const AFTER: Duration = Duration::from_millis(1500);

const DATABASE: &str = "demo";

/// The time limit for a node to send its copy, and the pause between two looks at the copy of a node that lags.
const COPY: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(20);

/// Kill the leader of a cluster under load and account for every write
#[derive(Args)]
#[command(before_help = DESCRIPTION)]
pub(crate) struct Options {}

pub(crate) fn run() -> Result<(), Stop> {
    // Called before anything is created, because it refuses another system than Linux.
    let (major, minor, patch) = library_version()?;
    let nodes = Nodes::prepare()?;
    say(&format!(
        "three nodes of dqlite {major}.{minor}.{patch} in {}\n\nseconds",
        nodes.directory.display()
    ))?;
    let report = Demo::new(&nodes)?.play()?;
    let fault = report.fault();
    // Remove the directory and the processes before the last line is written.
    drop(nodes);
    say(&format!("\n{report}\n{}", report.summary()))?;
    match fault {
        None => Ok(()),
        Some(fault) => Err(failed(fault)),
    }
}

struct Demo<'n> {
    begin: Instant,
    limit: Deadline,
    nodes: &'n Nodes,
    cluster: ClusterClient,
    pool: Pool,
}

impl<'n> Demo<'n> {
    fn new(nodes: &'n Nodes) -> Result<Self, Stop> {
        let begin = Instant::now();
        let limit = Deadline::from(begin + LIMIT);
        let url = nodes.url(DATABASE);
        Ok(Demo {
            begin,
            limit,
            nodes,
            cluster: ClusterClient::open(&url)?.within(limit),
            pool: Pool::builder(&url).exactly_once(true).open()?,
        })
    }

    fn play(&self) -> Result<Report, Stop> {
        self.form_cluster()?;
        self.try_pool()?;
        let writes = self.write_through_a_failure()?;
        let table = self.count_on_every_node()?;
        self.pool.within(self.limit).close()?;
        Ok(Report::new(&writes, &table))
    }

    fn form_cluster(&self) -> Result<(), Stop> {
        let numbers: Vec<usize> = (1..=COUNT).collect();
        let processes = self.nodes.start(&numbers, self.limit)?;
        for ((number, address), process) in numbers.iter().zip(&self.nodes.addresses).zip(processes)
        {
            self.note(&format!("node {number} is process {process} at {address}"))?;
        }
        let leader = self.cluster.leader()?;
        let voters = self.cluster.nodes()?.len();
        self.note(&format!(
            "the cluster has {voters} voters; {} leads",
            self.name(&leader)
        ))
    }

    fn try_pool(&self) -> Result<(), Stop> {
        let pool = self.pool.within(self.limit);
        let url = self.nodes.url(DATABASE);
        self.note(&format!("opened a pool: {url}?exactly_once=on"))?;
        pool.exec("CREATE TABLE greetings (text TEXT NOT NULL)", ())?;
        pool.exec("INSERT INTO greetings VALUES (?)", ["hello"])?;
        let (text,): (String,) = pool.query_row("SELECT text FROM greetings", ())?;
        self.note(&format!(
            "created a table, wrote a row and read it: {text:?}"
        ))?;
        pool.exec(writes::CREATE, ())?;
        Ok(())
    }

    /// Kills the leader while the writers run, and returns the outcome of their writes.
    fn write_through_a_failure(&self) -> Result<Vec<writes::Write>, Stop> {
        let writers = Writers::start(&self.pool);
        self.note(&format!("{} threads start writing", writes::THREADS))?;
        let before = self.watch(&writers, BEFORE);

        let leader = self.cluster.leader()?;
        let number = self
            .nodes
            .number(&leader)
            .ok_or_else(|| failed(format!("the leader {leader} is not one of the three nodes")))?;
        let death = self.nodes.kill(number)?;
        self.note_at(
            death,
            &format!("{before} writes acknowledged; killed the leader, node {number} (SIGKILL)"),
        )?;

        let next = self.next_acknowledgement(&writers, death)?;
        let pause = next.at.saturating_duration_since(death);
        self.note_at(
            next.at,
            &format!(
                "next write acknowledged {:.3} s later; {} leads now",
                pause.as_secs_f64(),
                self.name(&self.cluster.leader()?)
            ),
        )?;

        let after = self.watch(&writers, AFTER);
        let writes = writers.stop()?;
        self.note(&format!(
            "{after} more writes acknowledged; the threads have stopped"
        ))?;

        self.nodes.start(&[number], self.limit)?;
        self.note(&format!("restarted node {number}"))?;
        Ok(writes)
    }

    /// Counts the acknowledgements that arrive within `time`.
    fn watch(&self, writers: &Writers, time: Duration) -> usize {
        let end = Deadline::after(time).min(self.limit);
        let mut count = 0;
        while writers
            .acknowledgements
            .recv_timeout(end.remaining().unwrap_or_default())
            .is_ok()
        {
            count += 1;
        }
        count
    }

    /// Returns the first acknowledgement of a write that began after `death`.
    fn next_acknowledgement(
        &self,
        writers: &Writers,
        death: Instant,
    ) -> Result<Acknowledgement, Stop> {
        loop {
            let left = self.limit.remaining().unwrap_or_default();
            let acknowledgement = writers.acknowledgements.recv_timeout(left).map_err(|_| {
                Stop::Failure(Error::new(
                    ErrorKind::Timeout,
                    "no write was acknowledged after the leader was killed",
                ))
            })?;
            if acknowledgement.begun > death {
                return Ok(acknowledgement);
            }
        }
    }

    /// Reads through the pool how often each number is in the table, and returns these counts. Fails unless every
    /// node reaches the same counts in its own copy of the database.
    fn count_on_every_node(&self) -> Result<Table, Stop> {
        let mut connection = self.pool.within(self.limit).acquire()?;
        let table = connection
            .query(writes::COUNT, ())?
            .typed::<(i64, i64)>()
            .map(|row| row.map(|(id, count)| (id, count as usize)))
            .collect::<quorate::Result<Table>>()?;
        let leader = self.name(connection.node());
        drop(connection);
        let rows = rows(&table);
        self.note(&format!("{leader} leads and has {rows} rows"))?;
        for number in 1..=COUNT {
            self.wait_for_copy(number, &table)?;
            self.note(&format!(
                "the copy on node {number} has the same {rows} rows"
            ))?;
        }
        Ok(table)
    }

    /// Waits until a node has the same rows in its own copy. A restarted node has to catch up.
    fn wait_for_copy(&self, number: usize, table: &Table) -> Result<(), Stop> {
        let address = &self.nodes.addresses[number - 1];
        loop {
            let cluster = self.cluster.within(Deadline::after(COPY));
            let copy = writes::read_copy(&cluster, address, DATABASE, &self.nodes.directory);
            let why = match copy {
                Ok(copy) if copy == *table => return Ok(()),
                Ok(copy) => format!("its copy has {} of {} rows", rows(&copy), rows(table)),
                Err(error) => error,
            };
            if let Some(status) = self.nodes.ended(number) {
                return Err(failed(format!("node {number} has ended: {status}")));
            }
            if self.limit.has_passed() {
                return Err(failed(format!("node {number} did not catch up: {why}")));
            }
            thread::sleep(PAUSE);
        }
    }

    fn name(&self, address: &str) -> String {
        match self.nodes.number(address) {
            Some(number) => format!("node {number}"),
            None => address.to_owned(),
        }
    }

    fn note(&self, text: &str) -> Result<(), Stop> {
        self.note_at(Instant::now(), text)
    }

    fn note_at(&self, at: Instant, text: &str) -> Result<(), Stop> {
        let seconds = at.saturating_duration_since(self.begin).as_secs_f64();
        say(&format!("{seconds:7.3}  {text}"))
    }
}

fn rows(table: &Table) -> usize {
    table.values().sum()
}

fn failed(text: String) -> Stop {
    Stop::Failure(Error::new(ErrorKind::Internal, text))
}
