//! `quorate check`: finds common problems of a cluster, and says how to fix them.

mod certificate;
mod directory;
mod dqlite;
mod picodata;
mod postgres;

use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use clap::Args;
use quorate::Database;
use serde_json::json;

use crate::common::{Stop, config, duration, with_time_limit};
use crate::sql::output::text::{escape, for_terminal};

const DESCRIPTION: &str = "\
Checks each node or server in URL, and the nodes that those know of, and prints
what is wrong and how to fix it. It changes nothing, unless --write is given.
Without URL, QUORATE_URL is used.

It reports nodes that do not respond, a cluster without a majority or a leader,
nodes that lag behind, differing versions and clocks, certificates that have
expired or soon will, a wrong password, a password file that is ignored, missing
privileges, and Picodata instances that are not online. Of dqlite, it reports
ports without TLS, nodes that have not joined and, for nodes on this machine,
damaged files and full disks.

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
    /// Print one JSON object, for scripts: ok, and findings with level, code, subject, message and advice
    #[arg(long)]
    json: bool,
    /// How long to wait for each node: 500ms, 5s
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = duration)]
    timeout: Duration,
    /// Also try a write to dqlite, which finds a full disk on another machine. It goes to the database quorate-check
    #[arg(long)]
    write: bool,
}

pub(crate) fn run(options: Options) -> Result<(), Stop> {
    let time_limit = options.timeout;
    let config = with_time_limit(&config(options.url)?, time_limit)?;
    let mut report = Report::default();
    match config.database() {
        Database::Dqlite => dqlite::check(&config, time_limit, options.write, &mut report),
        _ if options.write => return Err(Stop::Usage("--write is only for dqlite".into())),
        _ => postgres::check(&config, time_limit, &mut report),
    }
    let written = match options.json {
        true if io::stdout().is_terminal() => for_terminal(&report.json(), true),
        true => report.json(),
        false => report.text(io::stdout().is_terminal()),
    };
    // A write error is ignored: a reader that has closed the pipe has seen enough.
    let _ = io::stdout().write_all(written.as_bytes());
    match report.has_problem() {
        true => Err(Stop::Reported),
        false => Ok(()),
    }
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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Level {
    Ok,
    Warning,
    Problem,
}

impl Level {
    /// Returns the name, and the escape code of the colour in which it is shown.
    fn shown(self) -> (&'static str, &'static str) {
        match self {
            Level::Ok => ("ok", "\x1b[32m"),
            Level::Warning => ("warning", "\x1b[33m"),
            Level::Problem => ("problem", "\x1b[31m"),
        }
    }
}

#[derive(Debug)]
struct Finding {
    level: Level,
    /// The identifier for scripts, which never changes.
    code: &'static str,
    /// The node, or whatever else the finding is about.
    subject: String,
    message: String,
    advice: String,
}

#[derive(Debug, Default)]
struct Report {
    findings: Vec<Finding>,
}

impl Report {
    fn ok(&mut self, subject: &str, message: impl Into<String>) {
        self.push(Level::Ok, "ok", subject, message, "");
    }

    fn warning(
        &mut self,
        code: &'static str,
        subject: &str,
        message: impl Into<String>,
        advice: impl Into<String>,
    ) {
        self.push(Level::Warning, code, subject, message, advice);
    }

    fn problem(
        &mut self,
        code: &'static str,
        subject: &str,
        message: impl Into<String>,
        advice: impl Into<String>,
    ) {
        self.push(Level::Problem, code, subject, message, advice);
    }

    fn push(
        &mut self,
        level: Level,
        code: &'static str,
        subject: &str,
        message: impl Into<String>,
        advice: impl Into<String>,
    ) {
        self.findings.push(Finding {
            level,
            code,
            subject: subject.to_owned(),
            message: message.into(),
            advice: advice.into(),
        });
    }

    fn has_problem(&self) -> bool {
        self.count(Level::Problem) > 0
    }

    fn count(&self, level: Level) -> usize {
        let all = self.findings.iter();
        all.filter(|finding| finding.level == level).count()
    }

    /// Formats one line per finding with the advice below it, then the totals.
    fn text(&self, is_coloured: bool) -> String {
        let width = self.findings.iter().map(|one| one.subject.chars().count());
        let width = width.max().unwrap_or(0);
        let mut out = String::new();
        for finding in &self.findings {
            let (level, colour) = finding.level.shown();
            let level = match is_coloured {
                true => format!("{colour}{level:<8}\x1b[0m"),
                false => format!("{level:<8}"),
            };
            // Writing to a string never fails.
            let _ = writeln!(
                out,
                "{level} {:<width$}  {}",
                escape(&finding.subject),
                escape(&finding.message)
            );
            if !finding.advice.is_empty() {
                let _ = writeln!(out, "{:9}{:width$}  → {}", "", "", escape(&finding.advice));
            }
        }
        let counted = |level, one: &str| match self.count(level) {
            0 => format!("no {one}s"),
            1 => format!("1 {one}"),
            count => format!("{count} {one}s"),
        };
        let problems = counted(Level::Problem, "problem");
        let _ = writeln!(out, "\n{problems}, {}", counted(Level::Warning, "warning"));
        out
    }

    fn json(&self) -> String {
        let findings: Vec<_> = self
            .findings
            .iter()
            .map(|one| {
                json!({
                    "level": one.level.shown().0,
                    "code": one.code,
                    "subject": one.subject,
                    "message": one.message,
                    "advice": one.advice,
                })
            })
            .collect();
        let report = json!({ "ok": !self.has_problem(), "findings": findings });
        format!("{report}\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_is_printed_with_its_advice() {
        let mut report = Report::default();
        report.ok("a:1", "leads");
        report.warning("clock", "node b", "slow\n", "");
        assert!(!report.has_problem());
        report.problem("unreachable", "c:3", "is off", "start it");
        assert_eq!(
            report.text(false),
            "ok       a:1     leads\nwarning  node b  slow\\n\nproblem  c:3     is off\n\
             \u{20}                → start it\n\n1 problem, 1 warning\n"
        );
        let json: serde_json::Value = serde_json::from_str(&report.json()).unwrap();
        assert_eq!(json["ok"], false);
        assert_eq!(json["findings"][2]["code"], "unreachable");
    }
}
