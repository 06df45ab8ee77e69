//! The errors of statements and shell commands, and how they are printed.

use std::error::Error as _;
use std::fmt::{self, Write};
use std::io;

use quorate::{Error, ErrorField, ErrorKind, Outcome};
use unicode_width::UnicodeWidthStr;

use super::output::text::escape;

/// The reason a statement or a command failed.
#[derive(Debug)]
pub(crate) enum Fault {
    /// An error of the library.
    Library(Error),
    /// A command was wrong, or a file could not be read or written.
    Command(String),
    /// The user cancelled it.
    Cancelled(Outcome),
    /// Something else failed, and has already been reported.
    Told,
    /// Standard output cannot be written to.
    Output(io::Error),
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        match error.kind() {
            ErrorKind::Cancelled => Fault::Cancelled(error.outcome()),
            _ => Fault::Library(error),
        }
    }
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        Fault::Output(error)
    }
}

impl Fault {
    /// Reports whether the reader of the output has closed the pipe. Such an error needs no message.
    pub(crate) fn is_broken_pipe(&self) -> bool {
        matches!(self, Fault::Output(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }

    /// Reports whether the error needs no further message.
    pub(crate) fn needs_no_message(&self) -> bool {
        matches!(self, Fault::Told) || self.is_broken_pipe()
    }

    /// Returns the message for a user who typed the statement. For an error of the server, it has only the
    /// server's words.
    pub(crate) fn brief(&self) -> String {
        match self {
            Fault::Library(error) if error.outcome() == Outcome::Rejected => text(error, false),
            fault => fault.to_string(),
        }
    }
}

impl fmt::Display for Fault {
    /// Writes the message and, for an error of the library, each other known fact on its own line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Library(error) => f.write_str(&text(error, true)),
            Fault::Command(text) => write!(f, "{}", escape(text)),
            Fault::Cancelled(Outcome::Unknown) => f.write_str(
                "cancelled; it may still have been applied, so check before you retry it",
            ),
            Fault::Cancelled(_) => f.write_str("cancelled"),
            Fault::Told => Ok(()),
            Fault::Output(error) => write!(f, "cannot write to standard output: {error}"),
        }
    }
}

/// Returns a notice of the server after its severity, with its detail and its hint.
pub(super) fn notice(notice: &quorate::Notice) -> String {
    let severity = escape(&notice.severity().to_lowercase());
    let mut out = format!("{severity}: {}", lines(notice.message()));
    for (name, text) in [("detail", notice.detail()), ("hint", notice.hint())] {
        out.extend(text.map(|text| format!("\n  {name}: {}", lines(text))));
    }
    out
}

/// Returns an error's message and what the server says beyond it, and every other known fact if `with_facts` is true.
fn text(error: &Error, with_facts: bool) -> String {
    let message = match error.message() {
        "" => error.kind().as_str(),
        message => message,
    };
    let mut out = escape(message);
    if error.kind() == ErrorKind::NoLeader && !error.message().is_empty() {
        // Its message only says how the leader was looked for.
        out = format!("{}: {out}", error.kind().as_str());
    }
    let mut push = |name: &str, text: &str| {
        // Writing to a string never fails.
        let _ = write!(out, "\n  {name}: {}", lines(text));
    };
    if with_facts {
        push("kind", error.kind().as_str());
        push("outcome", outcome(error.outcome()));
        if let Some(code) = error.code() {
            push("code", &code.to_string());
        }
        if let Some(sqlstate) = error.sqlstate() {
            push("sqlstate", sqlstate);
        }
        if let Some(node) = error.node() {
            push("node", node);
        }
    }
    if let Some(detail) = error.detail() {
        push("detail", detail);
    }
    if let Some(hint) = error.hint() {
        push("hint", hint);
    }
    if let Some(context) = error.field(ErrorField::Where) {
        push("context", context);
    }
    if with_facts {
        for cause in error.causes() {
            push("cause", &format!("{}: {}", cause.node, cause.error));
        }
        // A source that the message already contains is not repeated.
        let source = error.source().map(ToString::to_string);
        if let Some(source) = source.filter(|text| !message.contains(text.as_str())) {
            push("source", &source);
        }
    }
    out
}

/// The number of characters that are shown before and after the place of an error.
const EXCERPT: usize = 40;

/// Returns the line of the statement that the server's error is about, with a mark below the place.
pub(super) fn place(error: &Error, sql: &str) -> Option<String> {
    let position: usize = error.field(ErrorField::Position)?.parse().ok()?;
    let place = sql.char_indices().nth(position.checked_sub(1)?);
    let (before, after) = sql.split_at(place.map_or(sql.len(), |(at, _)| at));
    let number = before.matches('\n').count() + 1;
    let before = before.rsplit('\n').next()?;
    let skipped = before.chars().count().saturating_sub(EXCERPT);
    let before: String = before.chars().skip(skipped).collect();
    let after: String = after
        .lines()
        .next()
        .unwrap_or_default()
        .chars()
        .take(EXCERPT)
        .collect();
    let start = format!("  line {number}: {}", escape(&before));
    let gap = " ".repeat(start.width());
    Some(format!("\n{start}{}\n{gap}^", escape(&after)))
}

fn outcome(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::NotSent => "not sent",
        Outcome::Rejected => "rejected: the server did not apply it",
        Outcome::Unknown => "unknown: it may have been applied",
    }
}

/// Escapes a text, and indents all lines after the first.
pub(super) fn lines(text: &str) -> String {
    let mut out = String::new();
    for (index, line) in text.lines().enumerate() {
        let gap = if index == 0 { "" } else { "\n    " };
        let _ = write!(out, "{gap}{}", escape(line));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_place_of_an_error_is_marked() {
        let long = format!("select {}, nope", "1".repeat(100));
        let cut = format!("\n  line 1: {}, nope\n{}^", "1".repeat(38), " ".repeat(50));
        for (sql, position, expected) in [
            (
                "select *\nfrom t\n\twhere 漢 = 1",
                "24",
                "\n  line 3: \\twhere 漢 = 1\n                  ^",
            ),
            ("select (", "9", "\n  line 1: select (\n                  ^"),
            (&long, "110", &cut),
        ] {
            let error =
                Error::new(ErrorKind::Database, "").with_field(ErrorField::Position, position);
            assert_eq!(place(&error, sql).as_deref(), Some(expected), "{sql}");
        }
    }

    #[test]
    fn every_field_of_an_error_is_written() {
        let error = Error::new(ErrorKind::Constraint, "duplicate \u{1b}[31mkey")
            .with_outcome(Outcome::Rejected)
            .with_sqlstate("23505")
            .with_code(7)
            .with_node("127.0.0.1:9001")
            .with_detail("one\ntwo")
            .with_hint("another");
        let fault = Fault::Library(error);
        assert_eq!(
            fault.brief(),
            "duplicate \\x1b[31mkey\n  detail: one\n    two\n  hint: another"
        );
        assert_eq!(
            fault.to_string(),
            "duplicate \\x1b[31mkey\n  kind: constraint failed\n  \
             outcome: rejected: the server did not apply it\n  code: 7\n  sqlstate: 23505\n  \
             node: 127.0.0.1:9001\n  detail: one\n    two\n  hint: another"
        );
        let unknown = Error::new(ErrorKind::Disconnected, "gone").with_outcome(Outcome::Unknown);
        assert!(
            Fault::Library(unknown)
                .brief()
                .contains("may have been applied")
        );
    }
}
