//! Standard output, through a pager if a result does not fit on the terminal. A terminal gets no control characters.

use std::io::{self, IsTerminal, Stdout, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use crossterm::terminal;

use super::text::for_terminal;

/// The options of `less`, unless the user has set some: exit at once if everything fits, leave the text on the
/// screen, and cut long lines, which the arrow keys then scroll.
const LESS: &str = "FRSX";

/// The number of pieces, of up to 64 KiB each, that are queued while the user reads, so that the server need not wait
/// and the call does not run into its deadline.
const MAX_QUEUED: usize = 4096;

pub(crate) struct Screen {
    out: Stdout,
    is_terminal: bool,
    /// Whether the text that is being written is JSON.
    is_json: bool,
    /// The words of the pager's command. Empty for no pager.
    pub(super) pager: Vec<String>,
    state: State,
}

enum State {
    /// Writes go to standard output.
    Direct,
    /// Writes are held back until it is known whether the text fits.
    Held { text: Vec<u8>, left: usize },
    Paged {
        child: Child,
        /// Sends text to the thread that writes to the pager.
        pieces: SyncSender<Vec<u8>>,
    },
    /// The user has quit the pager.
    Left(Child),
}

impl Screen {
    pub(crate) fn new() -> Screen {
        Screen {
            out: io::stdout(),
            is_terminal: io::stdout().is_terminal(),
            is_json: false,
            pager: Vec::new(),
            state: State::Direct,
        }
    }

    /// Reports whether the user has quit the pager, so that no more text is needed.
    pub(super) fn has_quit_pager(&self) -> bool {
        matches!(self.state, State::Left(_))
    }

    /// Begins a text that may be longer than the terminal.
    pub(super) fn begin(&mut self, is_json: bool) {
        self.is_json = is_json;
        if !self.pager.is_empty() {
            // The last line is for the prompt.
            let (_, rows) = size();
            self.state = State::Held {
                text: Vec::new(),
                left: rows.saturating_sub(1),
            };
        }
    }

    /// Ends the text, and waits until the user has read it and quit the pager.
    pub(super) fn end(&mut self) -> io::Result<()> {
        match std::mem::replace(&mut self.state, State::Direct) {
            State::Direct => {}
            State::Held { text, .. } => self.out.write_all(&text)?,
            State::Paged { mut child, pieces } => {
                drop(pieces);
                child.wait()?;
            }
            State::Left(mut child) => drop(child.wait()?),
        }
        self.out.flush()
    }

    /// Starts the pager, and writes the text so far to it.
    fn start_pager(&mut self, text: &[u8]) -> io::Result<()> {
        let mut command = Command::new(&self.pager[0]);
        command.args(&self.pager[1..]).stdin(Stdio::piped());
        if std::env::var_os("LESS").is_none() {
            command.env("LESS", LESS);
        }
        match command.spawn() {
            Ok(mut child) => {
                let (pieces, rest) = sync_channel::<Vec<u8>>(MAX_QUEUED);
                if let Some(mut pipe) = child.stdin.take() {
                    // The thread ends with the sender or with the pager.
                    thread::spawn(move || rest.iter().try_for_each(|piece| pipe.write_all(&piece)));
                }
                self.state = State::Paged { child, pieces };
                self.put(text)
            }
            Err(error) => {
                // The pager is disabled, because it would fail each time.
                eprintln!(
                    "note: the pager is off, because {} cannot be started: {error}",
                    self.pager[0]
                );
                self.pager.clear();
                self.state = State::Direct;
                self.out.write_all(text)
            }
        }
    }

    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.state {
            State::Direct => self.out.write_all(bytes)?,
            State::Held { text, left } => {
                text.extend_from_slice(bytes);
                if lines(text, size().0) <= *left {
                    return Ok(());
                }
                let text = std::mem::take(text);
                self.start_pager(&text)?;
            }
            State::Paged { pieces, .. } => {
                if pieces.send(bytes.to_vec()).is_err()
                    && let State::Paged { child, .. } =
                        std::mem::replace(&mut self.state, State::Direct)
                {
                    self.state = State::Left(child);
                }
            }
            State::Left(_) => {}
        }
        Ok(())
    }
}

impl Write for Screen {
    /// Takes whole characters: every writer passes texts, and a `BufWriter` does not split them.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.is_terminal {
            true => {
                let text = for_terminal(&String::from_utf8_lossy(bytes), self.is_json);
                self.put(text.as_bytes())?;
            }
            false => self.put(bytes)?,
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        match self.state {
            State::Direct => self.out.flush(),
            _ => Ok(()),
        }
    }
}

/// Returns the number of columns and rows of the terminal.
fn size() -> (usize, usize) {
    match terminal::size() {
        Ok((columns, rows)) if columns > 0 && rows > 0 => (columns.into(), rows.into()),
        _ => (80, 24),
    }
}

/// Returns the number of terminal lines that a text takes.
fn lines(text: &[u8], columns: usize) -> usize {
    let text = String::from_utf8_lossy(text);
    text.lines()
        .map(|line| line.chars().count().div_ceil(columns).max(1))
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_takes_several_lines() {
        assert_eq!(lines(b"", 4), 0);
        assert_eq!(lines(b"abcd\n\nabcde\n", 4), 4);
    }
}
