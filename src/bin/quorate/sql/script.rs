//! Splits text that arrives in pieces into statements and commands, and runs those of arguments, files and pipes.

mod data;

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, OwnedFd};

use quorate::{CopyDirection, Database};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use self::data::{DataPlace, run_copy};
use super::fault::Fault;
use super::shell::Shell;
use super::text_reader::{self, TextReader};
use super::{commands, copy};
use crate::common::{Stop, tell};

/// The maximum depth of files that read others. A file that reads itself has no end.
const MAX_DEPTH: usize = 16;

/// A text to run.
pub(crate) enum Source {
    /// An argument.
    Text(String),
    /// A file; `-` is standard input.
    File(String),
}

/// Runs the statements of each source.
pub(crate) fn run(mut shell: Shell, sources: &[Source]) -> Result<(), Stop> {
    let texts = sources
        .iter()
        .filter(|source| matches!(source, Source::Text(_)))
        .count();
    let mut number = 0;
    let result = sources.iter().try_for_each(|source| match source {
        _ if shell.has_ended => Ok(()),
        Source::Text(text) => {
            number += 1;
            let place = match texts {
                1 => String::new(),
                _ => format!("argument {number}, "),
            };
            let mut input = Input::new(shell.database());
            input.push(text);
            input.end();
            input.is_argument = true;
            run_pieces(&mut shell, &mut input, &place, &mut || Ok(None))
        }
        Source::File(path) if path == "-" => {
            shell.reads_standard_input = true;
            run_standard_input(&mut shell)
        }
        Source::File(path) => run_file(&mut shell, path).inspect_err(|fault| {
            if !fault.needs_no_message() {
                tell(&format!("quorate: {fault}"));
            }
        }),
    });
    shell.close();
    match result {
        Ok(()) if !shell.has_failed => Ok(()),
        _ => Err(Stop::Reported),
    }
}

/// Runs a file, for the command `.read`.
pub(super) fn read(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    if shell.depth == MAX_DEPTH {
        return Err(Fault::Command(format!(
            "{} is nested too deeply: files may read each other at most {MAX_DEPTH} levels deep",
            words[0]
        )));
    }
    shell.depth += 1;
    let result = run_file(shell, words[0]);
    shell.depth -= 1;
    result
}

/// Runs a file, but only if all of it can be read.
fn run_file(shell: &mut Shell, path: &str) -> Result<(), Fault> {
    // Where the name after `-f` was forgotten, the connection string takes its place.
    let name = match path.contains("://") {
        true => "a file that is named like a connection string",
        false => path,
    };
    let cannot = |error: io::Error| Fault::Command(format!("nothing was run from {name}: {error}"));
    let mut file = File::open(path).map_err(cannot)?;
    if file.metadata().is_ok_and(|metadata| metadata.is_file()) {
        text_reader::check(&mut file).map_err(cannot)?;
    }
    run_stream(shell, file, &format!("{path}, "))
}

/// Runs standard input. From a pipe, each statement runs as soon as its `;` has arrived.
fn run_standard_input(shell: &mut Shell) -> Result<(), Fault> {
    let stdin = io::stdin();
    let file = stdin.as_fd().try_clone_to_owned().map(File::from);
    match file {
        Ok(mut file) if file.metadata().is_ok_and(|metadata| metadata.is_file()) => {
            if let Err(error) = text_reader::check(&mut file) {
                tell(&format!(
                    "quorate: nothing was run from standard input: {error}"
                ));
                return Err(Fault::Told);
            }
            run_stream(shell, file, "")
        }
        _ => run_stream(shell, stdin.lock(), ""),
    }
}

/// Runs the statements of a stream, each as soon as it is complete.
fn run_stream(shell: &mut Shell, stream: impl Read + AsFd, place: &str) -> Result<(), Fault> {
    let source = stream.as_fd().try_clone_to_owned();
    let mut input = Input::new(shell.database());
    // The length of the incomplete statement when it was last looked at.
    let mut incomplete = 0;
    let mut reader = TextReader::new(stream);
    loop {
        let text = match reader.next() {
            Ok(text) => text,
            Err(error) => {
                run_pieces(shell, &mut input, place, &mut || Err(unreadable(&error)))?;
                if shell.has_ended {
                    return Ok(());
                }
                let what = match error.kind() {
                    io::ErrorKind::InvalidData => "was run only up to here",
                    _ => "cannot be read further",
                };
                let name = place.strip_suffix(", ").unwrap_or("standard input");
                tell(&format!("{}: {name} {what}: {error}", shell.error_prefix));
                return Err(Fault::Told);
            }
        };
        match &text {
            Some(text) => input.push(text),
            None => input.end(),
        }
        // To find the end of a statement, all of it is read again. While more text waits, that is done only after it
        // has doubled, or a long statement would take quadratic time.
        if text.is_some()
            && input.rest_with_blanks().len() < 2 * incomplete
            && source.as_ref().is_ok_and(has_more)
        {
            continue;
        }
        let mut more = || reader.next().map_err(|error| unreadable(&error));
        run_pieces(shell, &mut input, place, &mut more)?;
        incomplete = input.rest_with_blanks().len();
        if input.has_ended || shell.has_ended {
            return Ok(());
        }
    }
}

fn unreadable(error: &io::Error) -> Fault {
    Fault::Command(format!("the data of the COPY cannot be read: {error}"))
}

/// Reports whether a read would return at once.
fn has_more(source: &OwnedFd) -> bool {
    let mut sources = [PollFd::new(source, PollFlags::IN)];
    poll(&mut sources, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}

/// Runs the complete statements in `input`. Errors begin with `place` and the line.
fn run_pieces(
    shell: &mut Shell,
    input: &mut Input,
    place: &str,
    more: More<'_>,
) -> Result<(), Fault> {
    while !shell.has_ended
        && let Some((piece, line)) = input.next()
    {
        let before = format!("{}: {place}line {line}", shell.error_prefix);
        let result = piece.run(shell, &before, input, more);
        match result {
            Ok(()) => {}
            Err(Fault::Output(error)) => return Err(Fault::Output(error)),
            Err(_) if shell.keep_going => {}
            Err(_) => return Err(Fault::Told),
        }
    }
    Ok(())
}

/// Returns more of the text, for the data of a COPY, or `None` at its end.
pub(super) type More<'m> = &'m mut dyn FnMut() -> Result<Option<String>, Fault>;

/// A statement or a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Piece {
    /// One statement, without its `;`.
    Statement(String),
    /// A line that begins with a dot or a backslash, or one of the words of [`is_word`].
    Command(String),
}

impl Piece {
    /// Runs it, and writes its result, or its error after `before`. The data of a COPY is taken from `input`.
    pub(super) fn run(
        &self,
        shell: &mut Shell,
        before: &str,
        input: &mut Input,
        more: More<'_>,
    ) -> Result<(), Fault> {
        match self {
            Piece::Statement(sql) => match shell.database().copy_direction(sql) {
                Some(CopyDirection::In) => run_copy(shell, sql, before, input, more),
                Some(CopyDirection::Out) => {
                    shell.run_copy(sql, before, |shell| copy::print(shell, sql))
                }
                None => shell.run(sql, before),
            },
            Piece::Command(line) => {
                let result = commands::run(shell, line);
                shell.report(result.as_ref().err(), None, before);
                result
            }
        }
    }
}

/// The text that has arrived and has not been run.
#[derive(Debug)]
pub(crate) struct Input {
    database: Database,
    text: String,
    /// The offset at which the remaining text begins.
    start: usize,
    /// The line number at `start`.
    line: usize,
    has_ended: bool,
    /// Whether the text is an argument of the program.
    is_argument: bool,
    /// `Some` within the data of a COPY.
    data: Option<DataPlace>,
    /// What follows that COPY in its line. It runs after the data, as in psql.
    after_copy: String,
}

impl Input {
    pub(crate) fn new(database: Database) -> Input {
        Input {
            database,
            text: String::new(),
            start: 0,
            line: 1,
            has_ended: false,
            is_argument: false,
            data: None,
            after_copy: String::new(),
        }
    }

    /// Appends text.
    pub(crate) fn push(&mut self, text: &str) {
        self.text.drain(..self.start);
        self.start = 0;
        self.text.push_str(text);
    }

    /// Appends a line that was typed. Accepts psql's ends of a statement, `\g` and `\gx`, and `\G` of MySQL. Reports
    /// whether the result is to be written with one line per value, as after the last two.
    pub(crate) fn push_line(&mut self, line: &str) -> bool {
        const ENDS: [(&str, bool); 3] = [("\\g", false), ("\\gx", true), ("\\G", true)];
        for (end, is_expanded) in ENDS {
            if let Some(text) = line.trim_end().strip_suffix(end)
                && self.would_end_with(text)
            {
                self.push(text);
                self.push(";\n");
                return is_expanded;
            }
        }
        self.push(line);
        self.push("\n");
        false
    }

    /// Reports whether a semicolon after `text` would end a statement, and not be in a quoted text or a comment.
    fn would_end_with(&self, text: &str) -> bool {
        let mut input = Input::new(self.database);
        input.push(self.rest_with_blanks());
        input.push(text);
        if input.rest().is_empty() {
            return false;
        }
        input.push(";\n");
        while input.next().is_some() {}
        input.rest().is_empty()
    }

    /// Marks the end of the text. The rest is then a statement even without a `;`.
    pub(crate) fn end(&mut self) {
        self.has_ended = true;
    }

    /// Discards the remaining text.
    pub(crate) fn clear(&mut self) {
        self.take(self.text.len() - self.start);
        self.data = None;
        self.after_copy.clear();
    }

    /// Returns the remaining text.
    pub(crate) fn rest_with_blanks(&self) -> &str {
        &self.text[self.start..]
    }

    /// Returns the remaining text without the blanks around it.
    pub(crate) fn rest(&self) -> &str {
        self.rest_with_blanks().trim()
    }

    /// Returns the next statement or command, and the line in which it begins. Returns `None` if more text is
    /// needed, or if there is none.
    pub(crate) fn next(&mut self) -> Option<(Piece, usize)> {
        while self.is_in_data() {
            self.data()?;
        }
        loop {
            self.skip(|c| c.is_whitespace() || c == ';' || c == '\u{feff}');
            let rest = &self.text[self.start..];
            if let Some(end) = self.comment_end(rest) {
                self.take(end);
                continue;
            }
            let end = match rest.find('\n') {
                Some(end) => Some(end),
                None => self.has_ended.then_some(rest.len()),
            };
            let is_command = rest.starts_with(['.', '\\']);
            if is_command || rest.starts_with("--") || end.is_some_and(|end| is_word(&rest[..end]))
            {
                let line = self.line;
                let text = self.take(end?);
                if !text.starts_with("--") {
                    return Some((Piece::Command(trimmed(text).to_owned()), line));
                }
                continue;
            }
            let (statement, after) = self.database.first_statement(rest)?;
            let end = match after {
                Some(after) => rest.len() - after.len(),
                None if self.has_ended => rest.len(),
                None => return None,
            };
            // A statement is a slice of the text. Comments may precede it.
            let before = statement.as_ptr() as usize - rest.as_ptr() as usize;
            let line = self.line + newlines(&rest[..before]);
            let statement = statement.to_owned();
            self.take(end);
            return Some(match is_word(&statement) {
                true => (Piece::Command(statement), line),
                false => (Piece::Statement(statement), line),
            });
        }
    }

    /// Returns the length of the comment `/* … */` that a text begins with, or `None` if it begins with none, or with
    /// one that has not ended.
    fn comment_end(&self, text: &str) -> Option<usize> {
        if !text.starts_with("/*") {
            return None;
        }
        let mut ends = text.match_indices("*/").map(|(at, end)| at + end.len());
        // PostgreSQL has comments within comments.
        ends.find(|end| {
            let followed = format!("{}x", &text[..*end]);
            let first = self.database.first_statement(&followed);
            first.is_some_and(|(statement, _)| statement == "x")
        })
    }

    fn skip(&mut self, skipped: impl Fn(char) -> bool) {
        let rest = &self.text[self.start..];
        let end = rest.find(|c| !skipped(c)).unwrap_or(rest.len());
        self.take(end);
    }

    /// Takes the next `bytes` bytes.
    fn take(&mut self, bytes: usize) -> &str {
        let taken = self.start..self.start + bytes;
        self.start = taken.end;
        let text = &self.text[taken];
        self.line += newlines(text);
        text
    }
}

/// Returns a command without the blanks and semicolons after it.
fn trimmed(line: &str) -> &str {
    line.trim_end_matches(|c: char| c.is_whitespace() || c == ';')
}

/// Reports whether a line is a word that ends the shell or asks for help. No statement begins with such a word.
pub(super) fn is_word(line: &str) -> bool {
    const WORDS: [&str; 3] = ["exit", "help", "quit"];
    let line = trimmed(line);
    WORDS.iter().any(|word| line.eq_ignore_ascii_case(word))
}

fn newlines(text: &str) -> usize {
    text.bytes().filter(|byte| *byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statement(text: &str, line: usize) -> (Piece, usize) {
        (Piece::Statement(text.into()), line)
    }

    fn command(text: &str, line: usize) -> (Piece, usize) {
        (Piece::Command(text.into()), line)
    }

    fn all(input: &mut Input) -> Vec<(Piece, usize)> {
        std::iter::from_fn(|| input.next()).collect()
    }

    #[test]
    fn a_text_is_split_alike_in_any_portions() {
        let text = "\u{feff}-- one; .two\nselect ';',\n 1; ; insert -- ;\n into t;.help now;\n\
                    /* ; */ create trigger t begin x; end;\n .tables\nselect 'ю;\n.no'";
        let expected = [
            statement("select ';',\n 1", 2),
            statement("insert -- ;\n into t", 3),
            command(".help now", 4),
            statement("create trigger t begin x; end", 5),
            command(".tables", 6),
            statement("select 'ю;\n.no'", 7),
        ];
        let mut input = Input::new(Database::Dqlite);
        input.push(text);
        input.end();
        assert_eq!(all(&mut input), expected);

        let mut input = Input::new(Database::Dqlite);
        let mut found = Vec::new();
        for character in text.chars() {
            input.push(character.encode_utf8(&mut [0; 4]));
            found.extend(all(&mut input));
        }
        assert_eq!(found, expected[..5], "the last one has not ended");
        input.end();
        found.extend(all(&mut input));
        assert_eq!(found, expected);
        assert_eq!(input.rest(), "");
    }

    #[test]
    fn commands_of_other_shells_need_no_semicolon() {
        let mut input = Input::new(Database::Picodata);
        input.push("\\dt+\n  Exit \nquit;select 'x\nexit\n';help");
        assert_eq!(
            all(&mut input),
            [
                command("\\dt+", 1),
                command("Exit", 2),
                command("quit", 3),
                statement("select 'x\nexit\n'", 3),
            ]
        );
        input.end();
        assert_eq!(all(&mut input), [command("help", 5)]);
    }

    #[test]
    fn a_command_may_follow_a_comment() {
        for (database, text) in [
            (
                Database::Dqlite,
                "/* one /* */ /*/ two */.tables\n/* x */\n",
            ),
            (Database::Picodata, "/* one /* ; */ */\n.tables\n/* x */\n"),
        ] {
            let mut input = Input::new(database);
            input.push(text);
            let found = all(&mut input);
            assert_eq!(found.len(), 1, "{found:?}");
            assert_eq!(found[0].0, Piece::Command(".tables".into()));
            assert_eq!(input.rest(), "");
        }
    }

    #[test]
    fn data_of_a_copy_is_not_split_into_statements() {
        let text = "copy t from stdin; \n1\t;drop table t;\n\n'\\.\n\\.\nselect 1;";
        for size in [1, text.len()] {
            let mut input = Input::new(Database::Picodata);
            let mut found = Vec::new();
            for piece in text.as_bytes().chunks(size) {
                input.push(std::str::from_utf8(piece).unwrap());
                while let Some(next) = input.next() {
                    if found.is_empty() {
                        input.begin_data();
                    }
                    found.push(next);
                }
            }
            let expected = [statement("copy t from stdin", 1), statement("select 1", 6)];
            assert_eq!(found, expected);
        }
        let mut input = Input::new(Database::Picodata);
        input.push("1;\n2;");
        input.end();
        input.begin_data();
        assert_eq!(input.next(), None);
    }

    #[test]
    fn a_typed_statement_ends_where_psql_ends_it() {
        for (lines, expected, is_expanded) in [
            (&["select 1 \\g"][..], Some("select 1"), false),
            (
                &["select 1", "  as a\\gx  "],
                Some("select 1\n  as a"),
                true,
            ),
            (&["select 1\\G"], Some("select 1"), true),
            (&["select ' ", "\\g"], None, false),
            (&["select ' ", "';"], Some("select ' \n'"), false),
            (&["select 1 -- \\gx"], None, false),
            (&["select 1 /*\\g"], None, false),
        ] {
            let mut input = Input::new(Database::Picodata);
            let mut was_expanded = false;
            for line in lines {
                was_expanded = input.push_line(line);
            }
            let found = input.next().map(|(piece, _)| piece);
            let expected = expected.map(|text| Piece::Statement(text.into()));
            assert_eq!((found, was_expanded), (expected, is_expanded), "{lines:?}");
        }
    }

    #[test]
    fn an_unfinished_statement_can_be_dropped() {
        let mut input = Input::new(Database::Picodata);
        input.push("select $$;\n");
        assert_eq!(input.next(), None);
        assert_eq!(input.rest(), "select $$;");
        input.clear();
        input.push("select 1;\n");
        assert_eq!(input.next(), Some(statement("select 1", 2)));
        assert_eq!(input.rest(), "");
    }
}
