//! `quorate check`: finds common problems of a cluster, and says how to fix them.

mod certificate;
mod directory;
mod dqlite;
mod metrics;
mod picodata;
mod postgres;
mod report;

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use clap::Args;
use quorate::Database;

use crate::common::{Stop, config, duration, with_time_limit};
use crate::sql::output::text::for_terminal;
use report::Report;

const DESCRIPTION: &str = "\
Checks each node or server in URL, and the other cluster members that they
report, and prints what is wrong and how to fix it. It changes nothing
unless --write is given. Without URL, QUORATE_URL is used.

It reports nodes that do not respond, a cluster without a quorum or a leader,
replication lag, version mismatches, clock skew, certificates that have expired
or soon will, a wrong password, a password file that is ignored, missing
privileges, and Picodata instances that are not online. For dqlite, it also
reports replicas that differ, nodes split into two clusters, ports without TLS,
nodes that have not joined, a write lock that is held for long, a full quota,
columns with times in several formats or not in UTC, extensions that differ, CA
files that differ or cannot be reloaded and, for nodes on this machine, corrupt
files and full disks. Checks that cannot be run from this machine are listed as
skipped.

The exit status is 0 if there are no problems, 1 if there are, and 2 if the
arguments are wrong. Warnings do not count as problems.";

/// The largest clock difference that is not reported. Certificates, and times that servers write, depend on clocks.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(2);

/// Find problems in a cluster
#[derive(Args)]
#[command(before_help = DESCRIPTION)]
pub(crate) struct Options {
    /// Connection string of the cluster
    #[arg(value_name = "URL")]
    url: Option<String>,
    /// Print one JSON object with the keys ok, findings and skipped. Each finding has a level, code, subject, message
    /// and advice
    #[arg(long)]
    json: bool,
    /// Print metrics in the Prometheus text format: roles, lag, sizes, certificates
    #[arg(long)]
    prometheus: bool,
    /// How long to wait for each node, such as 500ms or 5s
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = duration)]
    timeout: Duration,
    /// Also take the write lock of the dqlite database for a moment, and try a write to the database quorate-check, which
    /// detects a full disk on another machine
    #[arg(long)]
    write: bool,
    /// Do not compare the replicas of dqlite databases, nor the formats of their times. Both read all data
    #[arg(long)]
    no_compare: bool,
}

pub(crate) fn run(options: Options) -> Result<(), Stop> {
    if options.json && options.prometheus {
        return Err(Stop::Usage("give either --json or --prometheus".into()));
    }
    let time_limit = options.timeout;
    let config = with_time_limit(&config(options.url.clone())?, time_limit)?;
    let mut report = Report::default();
    match config.database() {
        Database::Dqlite => dqlite::check(&config, &options, &mut report),
        _ if options.write => return Err(Stop::Usage("--write is only for dqlite".into())),
        _ if options.no_compare => {
            return Err(Stop::Usage("--no-compare is only for dqlite".into()));
        }
        _ => postgres::check(&config, time_limit, &mut report),
    }
    let is_terminal = io::stdout().is_terminal();
    let written = match (options.json, options.prometheus) {
        (true, _) if is_terminal => for_terminal(&report.json(), true),
        (true, _) => report.json(),
        (_, true) if is_terminal => for_terminal(&report.prometheus(now()), false),
        (_, true) => report.prometheus(now()),
        _ => report.text(is_terminal, columns(is_terminal)),
    };
    // A write error is ignored: a reader that has closed the pipe has seen enough.
    let _ = io::stdout().write_all(written.as_bytes());
    match report.has_problem() {
        true => Err(Stop::Reported),
        false => Ok(()),
    }
}

/// Returns the width of a line. For a pipe, it has no limit unless `COLUMNS` gives one.
fn columns(is_terminal: bool) -> usize {
    let of_terminal = is_terminal.then(|| crossterm::terminal::window_size().ok());
    let of_terminal = of_terminal.flatten().map(|size| usize::from(size.columns));
    let given = std::env::var("COLUMNS")
        .ok()
        .and_then(|text| text.parse().ok());
    let mut known = [of_terminal, given].into_iter().flatten();
    let unknown = if is_terminal { 80 } else { usize::MAX };
    known.find(|columns| *columns > 0).unwrap_or(unknown)
}

/// Reports a server's clock that is `seconds` ahead of this machine's, if that is too much.
fn check_clock(subject: &str, seconds: f64, report: &mut Report) {
    if seconds.abs() <= CLOCK_TOLERANCE.as_secs_f64() {
        return;
    }
    let side = if seconds > 0.0 { "ahead of" } else { "behind" };
    report.warning(
        "clock",
        subject,
        format!("its clock is {:.0} s {side} this machine's", seconds.abs()),
        "synchronize both clocks with NTP: timedatectl set-ntp true",
    );
}

/// Returns the current time, in seconds since 1970.
fn now() -> f64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since.unwrap_or_default().as_secs_f64()
}

/// Formats a duration for reading.
fn shown(time: Duration) -> String {
    match time.as_secs_f64() {
        seconds if seconds < 1.0 => format!("{:.1} ms", seconds * 1000.0),
        seconds => format!("{seconds:.1} s"),
    }
}
