//! `quorate sql`: runs statements from the command line, a file or a terminal, one after the other.

mod administration;
mod catalog;
mod commands;
mod csv;
mod export;
mod fault;
mod import;
mod input;
mod interrupt;
pub(crate) mod output;
mod script;
mod shell;
mod terminal;
mod text_reader;

use std::ffi::OsString;
use std::io::{self, IsTerminal};

use lexopt::prelude::*;

use crate::common::{Stop, config, is_connection_string, text, unexpected, value};
pub(crate) use output::FORMATS;
use output::Format;
use script::Source;
use shell::Shell;

const HELP: &str = "\
Usage: quorate sql [options] [URL] [STATEMENT…]

Runs the statements given as arguments and in files, or else those on standard
input. If that is a terminal, the shell is interactive: Tab completes, Ctrl-C
cancels the running statement, and exit or Ctrl-D quits.

Separate statements with a semicolon. Shell commands begin with a dot or a
backslash, such as .tables, .schema, .import, \\d and \\x; .help lists them.

URL is one of:
  dqlite://host:port,host:port/database
  picodata://user@host:port/database
  postgres://user@host:port/database

Connection options follow a question mark. Without URL, QUORATE_URL is used.
Other users of the machine can see the arguments of a program, so a password for
Picodata or PostgreSQL is better kept in PGPASSWORD or ~/.pgpass.

Options:
  -c, --command TEXT  run the statements in TEXT; -c and -f can be repeated
  -f, --file FILE     run the statements in FILE, in UTF-8 or UTF-16; - is
                      standard input
  --format FORMAT     output format; the default is table if standard output is
                      a terminal, and csv if not
  --no-header         omit the column names (table, csv, list)
  --timeout TIME      time limit for each statement: 500ms, 5s, 1h30m; 0 for
                      none (default 30s)
  --keep-going        continue after an error

Formats:
  table     aligned columns; long texts are cut, and control characters are
            shown as \\n or \\x1b
  expanded  one line per value
  csv       RFC 4180, but lines end in LF; NULL is an empty field, and an empty
            text is \"\"
  json      one object per line; blobs are strings of hexadecimal digits
  list      one row per line, with | between the values

Except in json, a blob is written as x'0aff', and so is a text that is not
UTF-8. NULL is written as NULL in table, expanded and list. On a terminal,
control characters are escaped in every format.

Environment:
  QUORATE_URL      URL to use if none is given
  QUORATE_HISTORY  history file (default ~/.local/state/quorate/history); empty
                   for none. Lines with passwords and lines that begin with a
                   space are not saved
  PAGER            pager for results longer than the terminal (default less)

Results go to standard output, everything else to standard error. The run ends
at the first error, unless --keep-going is given. The exit status is 0 if there
was no error, 1 if there was one, and 2 if the arguments are wrong. A
transaction that is still open at the end is rolled back.
";

pub(crate) fn run(words: Vec<OsString>) -> Result<(), Stop> {
    let mut parser = lexopt::Parser::from_args(words);
    let (mut format, mut timeout) = (None, None::<String>);
    let (mut header, mut keep_going) = (true, false);
    let (mut url, mut sources) = (None, Vec::new());
    while let Some(argument) = parser.next()? {
        match argument {
            Long("format") => format = Some(value(&mut parser, "--format")?),
            Long("timeout") => timeout = Some(value(&mut parser, "--timeout")?),
            Long("no-header") => header = false,
            Long("keep-going") => keep_going = true,
            // `text` never repeats the argument, which may contain a password.
            Long("command") | Short('c') => sources.push(Source::Text(text(parser.value()?)?)),
            Long("file") | Short('f') => sources.push(Source::File(value(&mut parser, "--file")?)),
            Long("help") | Short('h') => return Err(Stop::Text(HELP.into())),
            Value(given) => {
                let given = text(given)?;
                match url.is_none() && is_connection_string(&given) {
                    true => url = Some(given),
                    false => sources.push(Source::Text(given)),
                }
            }
            other => return Err(unexpected(&other, HELP)),
        }
    }
    let mut config = config(url)?;
    if let Some(timeout) = timeout {
        config.set("timeout", &timeout).map_err(|error| {
            Stop::Usage(format!("bad value {timeout:?} for --timeout: {error}"))
        })?;
    }
    let format = format.unwrap_or(match io::stdout().is_terminal() {
        true => Format::Table,
        false => Format::Csv,
    });
    let mut shell = Shell::open(config, format, header)?;
    shell.keep_going = keep_going;
    if sources.is_empty() {
        if io::stdin().is_terminal() {
            return terminal::run(shell);
        }
        sources.push(Source::File("-".into()));
    }
    script::run(shell, &sources)
}
