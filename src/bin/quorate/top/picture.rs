//! The state of a cluster at one moment, as lines of text, and the terminal while it is drawn there.

use std::io::{self, Stdout, Write};
use std::time::Duration;

use crossterm::cursor::{Hide, MoveTo, Show};
use crossterm::style::{Attribute, Color, ResetColor, SetAttribute, SetForegroundColor};
use crossterm::terminal::{
    self, Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode,
    enable_raw_mode,
};
use crossterm::{event, execute, queue};

use crate::sql::output::text::escape;

const NAMES: [&str; 7] = [
    "node",
    "role",
    "answers in",
    "behind",
    "connections",
    "per second",
    "errors",
];

/// The state of a cluster at one moment.
#[derive(Debug, Default)]
pub(super) struct Picture {
    /// The kind of cluster, and its leader.
    pub(super) title: String,
    pub(super) nodes: Vec<Node>,
    /// The problems that are not those of one node.
    pub(super) problems: Vec<String>,
}

/// A node, a server or an instance. Unknown values are `None`.
#[derive(Debug, Default, Clone)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) role: String,
    /// The time that its reply took. `None` if it did not reply.
    pub(super) time: Option<Duration>,
    /// Why it did not reply.
    pub(super) error: Option<String>,
    pub(super) after: Option<String>,
    pub(super) connections: Option<String>,
    pub(super) rate: Option<f64>,
    pub(super) errors: u64,
}

impl Picture {
    /// Returns the picture that is shown until the first query is complete.
    pub(super) fn waiting() -> Picture {
        Picture {
            title: "querying the cluster".into(),
            ..Picture::default()
        }
    }

    /// Reports whether no node has replied.
    pub(super) fn has_no_reply(&self) -> bool {
        self.nodes.iter().all(|node| node.time.is_none())
    }

    pub(super) fn text(&self) -> String {
        let lines = self.lines();
        lines.into_iter().map(|(line, _)| line + "\n").collect()
    }

    /// Returns the lines, each with whether it shows a problem.
    fn lines(&self) -> Vec<(String, bool)> {
        let mut lines = vec![(escape(&self.title), false), (String::new(), false)];
        let rows: Vec<_> = self.nodes.iter().map(Node::cells).collect();
        let width = |column: usize| {
            let cells = rows.iter().map(|row| row[column].chars().count());
            cells.max().unwrap_or(0).max(NAMES[column].len())
        };
        let widths: Vec<_> = (0..NAMES.len()).map(width).collect();
        let line = |cells: &[String]| {
            let padded = cells.iter().zip(&widths).enumerate();
            let padded: Vec<_> = padded
                .map(|(column, (cell, width))| match column {
                    0 | 1 => format!("{cell:<width$}"),
                    _ => format!("{cell:>width$}"),
                })
                .collect();
            padded.join("  ").trim_end().to_owned()
        };
        if !rows.is_empty() {
            lines.push((line(&NAMES.map(str::to_owned)), false));
        }
        for (node, row) in self.nodes.iter().zip(&rows) {
            lines.push((line(row), node.time.is_none()));
        }
        if self.nodes.iter().any(|node| node.error.is_some()) || !self.problems.is_empty() {
            lines.push((String::new(), false));
        }
        for node in &self.nodes {
            if let Some(error) = &node.error {
                lines.push((escape(&format!("{}: {error}", node.name)), true));
            }
        }
        lines.extend(self.problems.iter().map(|text| (escape(text), true)));
        lines
    }
}

impl Node {
    fn cells(&self) -> [String; 7] {
        let or_dash = |text: &Option<String>| escape(text.as_deref().unwrap_or("-"));
        [
            escape(&self.name),
            escape(&self.role),
            match self.time {
                Some(time) => format!("{:.1} ms", time.as_secs_f64() * 1000.0),
                None => "no response".into(),
            },
            or_dash(&self.after),
            or_dash(&self.connections),
            self.rate
                .map_or_else(|| "-".into(), |rate| format!("{rate:.0}")),
            self.errors.to_string(),
        ]
    }
}

/// The terminal while pictures are drawn on it. Dropping this restores the terminal, also in a panic.
pub(super) struct Screen {
    out: Stdout,
}

/// What the user has done.
pub(super) enum Event {
    None,
    Key,
    Resize,
}

impl Screen {
    pub(super) fn open() -> io::Result<Screen> {
        enable_raw_mode()?;
        // From here on, the drop restores the terminal.
        let mut screen = Screen { out: io::stdout() };
        execute!(screen.out, EnterAlternateScreen, Hide)?;
        Ok(screen)
    }

    pub(super) fn draw(&mut self, picture: &Picture) -> io::Result<()> {
        let (columns, rows) = terminal::size().unwrap_or((80, 24));
        let lines = picture.lines();
        for (row, (line, is_bad)) in (0..rows.saturating_sub(1)).zip(&lines) {
            let text: String = line.chars().take(columns.into()).collect();
            queue!(self.out, MoveTo(0, row))?;
            match (row, is_bad) {
                (0, _) => queue!(self.out, SetAttribute(Attribute::Bold))?,
                (_, true) => queue!(self.out, SetForegroundColor(Color::Red))?,
                _ => {}
            }
            write!(self.out, "{text}")?;
            queue!(
                self.out,
                SetAttribute(Attribute::Reset),
                ResetColor,
                Clear(ClearType::UntilNewLine)
            )?;
        }
        let last = rows.saturating_sub(1);
        let end = u16::try_from(lines.len()).map_or(last, |end| end.min(last));
        queue!(
            self.out,
            MoveTo(0, end),
            Clear(ClearType::FromCursorDown),
            MoveTo(0, last)
        )?;
        write!(self.out, "press any key to quit")?;
        self.out.flush()
    }

    /// Returns the user's last action, without waiting for one.
    pub(super) fn event(&mut self) -> io::Result<Event> {
        if !event::poll(Duration::ZERO)? {
            return Ok(Event::None);
        }
        Ok(match event::read()? {
            event::Event::Key(_) => Event::Key,
            event::Event::Resize(..) => Event::Resize,
            _ => Event::None,
        })
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // Nothing can be done if the terminal is gone.
        let _ = execute!(self.out, Show, LeaveAlternateScreen);
        let _ = disable_raw_mode();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_value_is_a_dash() {
        let node = Node {
            name: "a:1".into(),
            role: "leader".into(),
            time: Some(Duration::from_micros(1500)),
            rate: Some(12.4),
            ..Node::default()
        };
        let silent = Node {
            name: "b:1".into(),
            role: "voter".into(),
            error: Some("gone".into()),
            errors: 3,
            ..Node::default()
        };
        let picture = Picture {
            title: "dqlite".into(),
            nodes: vec![node, silent],
            problems: Vec::new(),
        };
        assert!(!picture.has_no_reply());
        assert_eq!(
            picture.text(),
            "dqlite\n\nnode  role     answers in  behind  connections  per second  errors\n\
             a:1   leader       1.5 ms       -            -          12       0\n\
             b:1   voter   no response       -            -           -       3\n\nb:1: gone\n"
        );
    }
}
