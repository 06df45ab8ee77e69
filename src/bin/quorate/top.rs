//! `quorate top`: shows the state of a cluster, updated live.

mod dqlite;
mod picodata;
mod picture;
mod postgres;

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use quorate::{Config, Database, ErrorKind, Pool};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::common::{Stop, config, duration, with_time_limit};
use picture::{Event, Picture, Screen};

const DESCRIPTION: &str = "\
Shows the state of a cluster in the terminal, updated every second: the leader,
and for each node its role, response time, lag, connections, transactions per
second and errors. Press any key to quit. Without URL, QUORATE_URL is used.

A dash (-) marks a value that the server does not report. dqlite does not count
transactions, and its connections are shown only for nodes on this machine.
Picodata reports neither count to its users. Errors are counted since quorate
top started. They are the queries that a node did not respond to and, on
PostgreSQL, the transactions that were rolled back.

Below the nodes is each session that has held a write lock of dqlite for 5 s.";

/// The time limit for a node to reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest time until a key or a signal is noticed.
const INPUT_INTERVAL: Duration = Duration::from_millis(50);

/// Observes a cluster.
trait Watch: Send {
    /// Queries each node. Takes about [`REPLY_TIMEOUT`] at most, whatever the nodes do.
    fn look(&mut self) -> Picture;
}

/// Show the state of a cluster, updated live
#[derive(Args)]
#[command(before_help = DESCRIPTION)]
pub(crate) struct Options {
    /// Connection string of the cluster
    #[arg(value_name = "URL")]
    url: Option<String>,
    /// Print the state once and exit; the default if standard output is not a terminal
    #[arg(long)]
    once: bool,
    /// Time between updates, such as 500ms or 5s
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = duration)]
    interval: Duration,
}

pub(crate) fn run(options: Options) -> Result<(), Stop> {
    let Options {
        url,
        once,
        interval,
    } = options;
    let mut watch = watch(&config(url)?)?;
    if once || !io::stdout().is_terminal() {
        // A rate needs two observations.
        watch.look();
        thread::sleep(interval);
        let picture = watch.look();
        // A write error is ignored: a reader that has closed the pipe has seen enough.
        let _ = io::stdout().write_all(picture.text().as_bytes());
        return match picture.has_no_reply() {
            true => Err(Stop::Reported),
            false => Ok(()),
        };
    }
    show(watch, interval).map_err(Stop::cannot(ErrorKind::Internal, "use the terminal"))
}

/// Returns the observer for the kind of database.
fn watch(config: &Config) -> Result<Box<dyn Watch>, Stop> {
    let mut config = with_time_limit(config, REPLY_TIMEOUT)?;
    // The picture shows the errors.
    config.set_log(|_, _| {});
    if config.database() == Database::Dqlite {
        return Ok(Box::new(dqlite::Nodes::new(config)?));
    }
    config.set("target_session_attrs", "any")?;
    let pool = Pool::with_config(config.clone())?;
    // The first connection shows which of the two databases it is. If there is none, the picture says why.
    match pool.acquire() {
        Err(error)
            if error.kind() == ErrorKind::Authentication
                || config.to_string().starts_with("picodata:") =>
        {
            Err(error.into())
        }
        _ if pool.instances().is_empty() => Ok(Box::new(postgres::Servers::new(&config)?)),
        _ => Ok(Box::new(picodata::Instances::new(pool))),
    }
}

/// Draws pictures until a key is pressed or a signal ends the process.
fn show(mut watch: Box<dyn Watch>, interval: Duration) -> io::Result<()> {
    let is_over = Arc::new(AtomicBool::new(false));
    for signal in [SIGHUP, SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, Arc::clone(&is_over))?;
    }
    let (sender, pictures) = mpsc::channel();
    // Runs on its own thread, so that a key works at once even if a node does not reply.
    thread::spawn(move || {
        loop {
            let start = Instant::now();
            if sender.send(watch.look()).is_err() {
                return;
            }
            thread::sleep(interval.saturating_sub(start.elapsed()));
        }
    });
    let mut screen = Screen::open()?;
    let mut last = Picture::waiting();
    screen.draw(&last)?;
    while !is_over.load(Ordering::Relaxed) {
        match pictures.recv_timeout(INPUT_INTERVAL) {
            Ok(picture) => {
                last = picture;
                screen.draw(&last)?;
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
        match screen.event()? {
            Event::None => {}
            Event::Resize => screen.draw(&last)?,
            Event::Key => break,
        }
    }
    Ok(())
}
