//! The data that follows `COPY … FROM stdin` in a script. It is passed on as it arrives.

use quorate::ErrorKind;

use super::super::copy;
use super::super::fault::Fault;
use super::super::shell::{Shell, note};
use super::{Input, More};

/// Runs a `COPY … FROM stdin` with the lines after it, or with standard input if it is the end of an argument.
pub(super) fn run_copy(
    shell: &mut Shell,
    sql: &str,
    before: &str,
    input: &mut Input,
    more: More<'_>,
) -> Result<(), Fault> {
    if input.is_argument && input.rest().is_empty() && !shell.reads_standard_input {
        return shell.run_copy(sql, before, |shell| {
            copy::read(shell, sql, &mut copy::standard_input())
        });
    }
    input.begin_data();
    let mut data = || loop {
        let has_ended = input.has_ended;
        match input.data() {
            Some("") => return Ok(None),
            Some(part) => return Ok(Some(part.as_bytes().to_vec())),
            None if has_ended => {
                let text = "nothing was copied, because the data seems to be cut off: end it with a line that has only \\.";
                return Err(Fault::Command(text.into()));
            }
            None => match more()? {
                Some(text) => input.push(&text),
                None => input.end(),
            },
        }
    };
    let result = shell.run_copy(sql, before, |shell| copy::read(shell, sql, &mut data));
    if matches!(&result, Err(Fault::Library(error)) if error.kind() == ErrorKind::Unsupported && error.sqlstate().is_none())
    {
        note("with --inserts, pg_dump writes INSERT statements in place of COPY");
    }
    result
}

/// A place in the data of a COPY.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DataPlace {
    /// In the line of the statement.
    Before,
    LineStart,
    InLine,
}

impl Input {
    /// Takes the lines after the current one, up to `\.`, for the data of `COPY … FROM stdin`. What is not read of them is
    /// skipped.
    pub(super) fn begin_data(&mut self) {
        self.data = Some(DataPlace::Before);
    }

    /// Reports whether the data of a COPY has not ended.
    pub(super) fn is_in_data(&self) -> bool {
        self.data.is_some()
    }

    /// Returns the next part of the data, or an empty text at its end. Returns `None` if more text is needed.
    pub(super) fn data(&mut self) -> Option<&str> {
        if self.data == Some(DataPlace::Before) {
            let end = self.rest_with_blanks().find('\n')?;
            self.after_copy = self.take(end + 1).trim_start().to_owned();
            self.data = Some(DataPlace::LineStart);
        }
        let (rest, mut place, mut len) = (&self.text[self.start..], self.data?, 0);
        for line in rest.split_inclusive('\n') {
            let is_whole = line.ends_with('\n');
            let is_end = line.trim_end_matches(['\r', '\n']) == "\\.";
            if place == DataPlace::LineStart && (is_end || line == "\\") {
                if len > 0 || !is_end || !is_whole && !self.has_ended {
                    break;
                }
                self.take(line.len());
                let after = std::mem::take(&mut self.after_copy);
                if !after.is_empty() {
                    self.text.insert_str(self.start, &after);
                    self.line -= 1;
                }
                self.data = None;
                return Some("");
            }
            len += line.len();
            place = if is_whole {
                DataPlace::LineStart
            } else {
                DataPlace::InLine
            };
        }
        self.data = Some(place);
        (len > 0).then(|| self.take(len))
    }
}

#[cfg(test)]
mod tests {
    use quorate::Database;

    use super::*;

    #[test]
    fn the_data_is_the_same_in_any_portions() {
        const LINES: [&str; 7] = [
            "\n", "a\\.\n", "\\\\.\n", "\\.x\n", " \\.\r\n", "\\\n", "'; --\n",
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..1000 {
            let data: String = (0..random.usize(..6))
                .map(|_| LINES[random.usize(..LINES.len())])
                .collect();
            let text = format!("\n{data}\\.{}rest", ["\n", "\r\n"][random.usize(..2)]);
            let (mut input, mut rest, mut found) =
                (Input::new(Database::Picodata), &*text, String::new());
            input.begin_data();
            while input.is_in_data() {
                if let Some(part) = input.data() {
                    found.push_str(part);
                    continue;
                }
                let (part, after) = rest.split_at(random.usize(1..=rest.len().min(9)));
                input.push(part);
                rest = after;
            }
            input.push(rest);
            assert_eq!((found, input.rest()), (data, "rest"));
        }
    }
}
