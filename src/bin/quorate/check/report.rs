//! The findings of a check, and their forms for people, scripts and Prometheus.

use std::fmt::Write as _;
use std::time::Duration;

use serde_json::json;
use unicode_width::UnicodeWidthStr;

use super::metrics::{self, Metric, Metrics};
use crate::sql::output::text::escape;

/// The columns before the subject of a finding.
const LEVEL_WIDTH: usize = 9;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Level {
    Ok,
    /// What cannot be seen from here, or was not asked for. A check that fails is a warning.
    Skipped,
    Warning,
    Problem,
}

impl Level {
    /// Returns the name, and the escape code of the colour in which it is shown.
    fn shown(self) -> (&'static str, &'static str) {
        match self {
            Level::Ok => ("ok", "\x1b[32m"),
            Level::Skipped => ("skipped", "\x1b[2m"),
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
pub(super) struct Report {
    findings: Vec<Finding>,
    metrics: Metrics,
}

impl Report {
    pub(super) fn ok(&mut self, subject: &str, message: impl Into<String>) {
        self.push(Level::Ok, "ok", subject, message, "");
    }

    pub(super) fn skipped(&mut self, subject: &str, message: impl Into<String>) {
        self.push(Level::Skipped, "skipped", subject, message, "");
    }

    pub(super) fn measure(&mut self, metric: Metric, labels: &[(&str, &str)], value: f64) {
        self.metrics.set(metric, labels, value);
    }

    /// Records the role of a node and the time of its response, or that it has given none.
    pub(super) fn measure_node(&mut self, address: &str, response: Option<(&str, Duration)>) {
        let node = ("node", address);
        self.measure(metrics::UP, &[node], response.is_some().into());
        if let Some((role, time)) = response {
            self.measure(metrics::ROLE, &[node, ("role", role)], 1.0);
            self.measure(metrics::RESPONSE, &[node], time.as_secs_f64());
        }
    }

    /// Removes the findings about the subjects for which `is_meant` holds.
    pub(super) fn forget(&mut self, is_meant: impl Fn(&str) -> bool) {
        self.findings.retain(|one| !is_meant(&one.subject));
    }

    pub(super) fn warning(
        &mut self,
        code: &'static str,
        subject: &str,
        message: impl Into<String>,
        advice: impl Into<String>,
    ) {
        self.push(Level::Warning, code, subject, message, advice);
    }

    pub(super) fn problem(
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

    pub(super) fn has_problem(&self) -> bool {
        self.count(Level::Problem) > 0
    }

    fn count(&self, level: Level) -> usize {
        let all = self.findings.iter();
        all.filter(|finding| finding.level == level).count()
    }

    /// Formats each finding with the advice below it, then the totals. Lines break between words to fit in `columns`.
    pub(super) fn text(&self, is_coloured: bool, columns: usize) -> String {
        // A long subject, such as a path, has a line of its own.
        let widths = self.findings.iter().map(|one| escape(&one.subject).width());
        let width = widths.filter(|width| *width <= columns / 3).max();
        let indent = LEVEL_WIDTH + width.unwrap_or(0) + 2;
        let mut out = String::new();
        for finding in &self.findings {
            let (level, colour) = finding.level.shown();
            let (colour, plain) = if is_coloured {
                (colour, "\x1b[0m")
            } else {
                ("", "")
            };
            let subject = escape(&finding.subject);
            // Writing to a string never fails.
            let _ = write!(out, "{colour}{level:<8}{plain} {subject}");
            match indent.checked_sub(LEVEL_WIDTH + subject.width()) {
                Some(blanks @ 2..) => out.push_str(&" ".repeat(blanks)),
                _ => out.push_str(&format!("\n{:indent$}", "")),
            }
            push_wrapped(&escape(&finding.message), indent, columns, &mut out);
            if !finding.advice.is_empty() {
                let _ = write!(out, "{:indent$}→ ", "");
                push_wrapped(&escape(&finding.advice), indent + 2, columns, &mut out);
            }
        }
        let counted = |level, one: &str| match self.count(level) {
            0 => format!("no {one}s"),
            1 => format!("1 {one}"),
            count => format!("{count} {one}s"),
        };
        let problems = counted(Level::Problem, "problem");
        out.push('\n');
        if self.count(Level::Skipped) > 0 {
            let _ = writeln!(out, "{} skipped", counted(Level::Skipped, "check"));
        }
        let _ = writeln!(out, "{problems}, {}", counted(Level::Warning, "warning"));
        out
    }

    pub(super) fn json(&self) -> String {
        let all = self.findings.iter();
        let (skipped, findings): (Vec<_>, Vec<_>) =
            all.partition(|one| one.level == Level::Skipped);
        let skipped = skipped
            .iter()
            .map(|one| json!({ "subject": one.subject, "message": one.message }));
        let skipped: Vec<_> = skipped.collect();
        let findings: Vec<_> = findings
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
        let report = json!({ "ok": !self.has_problem(), "findings": findings, "skipped": skipped });
        format!("{report}\n")
    }

    /// `time` is that of the check, in seconds since 1970.
    pub(super) fn prometheus(&self, time: f64) -> String {
        let mut all = self.metrics.clone();
        all.set(metrics::TIME, &[], time.floor());
        for level in [Level::Problem, Level::Warning, Level::Skipped] {
            all.set(
                metrics::FINDINGS,
                &[("level", level.shown().0)],
                self.count(level) as f64,
            );
        }
        for one in &self.findings {
            if matches!(one.level, Level::Problem | Level::Warning) {
                let labels = [
                    ("level", one.level.shown().0),
                    ("code", one.code),
                    ("subject", &one.subject),
                ];
                all.set(metrics::FINDING, &labels, 1.0);
            }
        }
        all.text()
    }
}

/// Appends a text and the end of its line to a line that has reached the column `indent`. Further lines begin there too, unless
/// their first word needs more room.
fn push_wrapped(text: &str, indent: usize, columns: usize, out: &mut String) {
    let mut column = indent;
    for (index, word) in text.split(' ').enumerate() {
        let blanks = usize::from(index > 0);
        if column + blanks + word.width() <= columns {
            out.push_str(&" ".repeat(blanks));
            column += blanks;
        } else {
            column = indent.min(columns.saturating_sub(word.width()));
            out.truncate(out.trim_end().len());
            out.push_str(&format!("\n{:column$}", ""));
        }
        out.push_str(word);
        column += word.width();
    }
    out.push('\n');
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
            report.text(false, usize::MAX),
            "ok       a:1     leads\nwarning  node b  slow\\n\nproblem  c:3     is off\n\
             \u{20}                → start it\n\n1 problem, 1 warning\n"
        );
        let json: serde_json::Value = serde_json::from_str(&report.json()).unwrap();
        assert_eq!(json["ok"], false);
        assert_eq!(json["findings"][2]["code"], "unreachable");
    }

    #[test]
    fn lines_fit_and_no_word_is_broken() {
        let mut random = fastrand::Rng::with_seed(39);
        for _ in 0..300 {
            let mut text = |words| {
                let words =
                    (0..words).map(|_| ["x", "界"][random.usize(..2)].repeat(random.usize(1..35)));
                words.collect::<Vec<_>>().join(" ")
            };
            let (mut report, mut expected) = (Report::default(), String::new());
            for words in 1..5 {
                let (subject, message, advice) = (text(1), text(3 * words), text(words));
                expected += &format!("problem {subject} {message} → {advice} ");
                report.problem("code", &subject, message, advice);
            }
            let shown = report.text(false, 80);
            assert!(shown.lines().all(|line| line.width() <= 80), "{shown}");
            expected += "4 problems, no warnings";
            assert!(
                shown.split_whitespace().eq(expected.split_whitespace()),
                "{shown}"
            );
        }
    }
}
