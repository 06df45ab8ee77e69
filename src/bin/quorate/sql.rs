//! `quorate sql`: runs statements from the command line, a file or a terminal, one after the other.

mod administration;
mod catalog;
mod commands;
mod copy;
mod csv;
mod export;
mod fault;
mod import;
mod input;
mod interrupt;
pub(crate) mod output;
mod picodata;
mod script;
mod shell;
mod terminal;
mod text_reader;
mod watch;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::path::Path;

use clap::{ArgMatches, Args, ValueHint};

use crate::arguments::bad_value;
use crate::common::{
    Stop, config, is_connection_string, is_database, tell, warning_of_similar_name,
};
use output::Format;
use script::Source;
use shell::Shell;

const DESCRIPTION: &str = "\
Runs the SQL statements given as arguments and in files. If there are none,
reads statements from standard input. If that is a terminal, the shell is
interactive: Tab completes, Ctrl-C cancels the running statement, and exit or
Ctrl-D quits.

Separate statements with a semicolon. Shell commands begin with a dot or a
backslash, such as .tables, .schema, .import, \\d and \\x; .help lists them.

URL is one of:
  dqlite://host:port,host:port/database
  dqlite:///directory/database, or dqlite://./directory/database
  dqlite://:memory:
  picodata://user@host:port/database
  postgres://user@host:port/database

Connection options follow a question mark. Without URL, QUORATE_URL is used.
Other users of the machine can see command-line arguments, so keep a password
for Picodata or PostgreSQL in PGPASSWORD or ~/.pgpass instead.";

// The lines of lists are short enough for the margin of the manual page.
const NOTES: &str = "\
Formats:
  table     aligned columns; long strings are truncated, and control
            characters are shown as \\n or \\x1b
  expanded  one line per value
  csv       RFC 4180, but lines end in LF; NULL is an empty field, and
            an empty string is \"\"
  json      one object per line; blobs are hexadecimal strings
  list      one row per line, with | between the values

Except in json, a blob is written as x'0aff', and so is a string that is not
UTF-8. NULL is written as NULL in table, expanded and list. On a terminal,
control characters are escaped in every format.

Environment:
  QUORATE_URL      URL to use if none is given
  QUORATE_HISTORY  history file; empty to disable. Lines with passwords
                   and lines that begin with a space are not saved
                   (default ~/.local/state/quorate/history)
  PAGER            pager for results longer than the terminal (default
                   less)

Results go to standard output, everything else to standard error. Execution stops
at the first error, unless --keep-going is given. The exit status is 0 if there
was no error, 1 if there was one, and 2 if the arguments are wrong. A
transaction that is still open at the end is rolled back.";

/// Run SQL statements from the command line, a file or a terminal
#[derive(Args)]
#[command(
    override_usage = "quorate sql [OPTIONS] [URL] [STATEMENT]...",
    before_help = DESCRIPTION,
    after_help = NOTES
)]
pub(crate) struct Options {
    // The URL may stand anywhere among the statements.
    #[arg(hide = true)]
    words: Vec<String>,
    /// Run the statements in TEXT; -c and -f can be repeated
    #[arg(short, long, value_name = "TEXT")]
    command: Vec<String>,
    /// Run the statements in FILE, in UTF-8 or UTF-16; - is standard input
    #[arg(short, long, value_hint = ValueHint::FilePath)]
    file: Vec<String>,
    /// Output format; the default is table if standard output is a terminal, and csv if not
    #[arg(long)]
    format: Option<Format>,
    /// Omit the column names (table, csv, list)
    #[arg(long)]
    no_header: bool,
    /// Statement timeout, such as 500ms, 5s or 1h30m; 0 for none (default 30s)
    #[arg(long, value_name = "TIME")]
    timeout: Option<String>,
    /// Continue after an error
    #[arg(long)]
    keep_going: bool,
}

/// Runs the command. `matches` has the positions of the statements and files, which run in the order given.
pub(crate) fn run(options: Options, matches: &ArgMatches) -> Result<(), Stop> {
    let positions = |id| matches.indices_of(id).into_iter().flatten();
    let mut words: Vec<_> = positions("words").zip(options.words).collect();
    let url = words
        .iter()
        .position(|(_, word)| is_connection_string(word) || is_database(Path::new(word)));
    let mut config = config(url.map(|index| words.remove(index).1))?;
    let texts = words
        .into_iter()
        .chain(positions("command").zip(options.command));
    let mut sources: BTreeMap<_, _> = texts
        .map(|(position, text)| (position, Source::Text(text)))
        .collect();
    sources.extend(positions("file").zip(options.file.into_iter().map(Source::File)));
    let mut sources: Vec<_> = sources.into_values().collect();
    if let Some(timeout) = options.timeout {
        let set = config.set("timeout", &timeout);
        set.map_err(|error| bad_value("--timeout", &timeout, error))?;
    }
    let format = options.format.unwrap_or(match io::stdout().is_terminal() {
        true => Format::Table,
        false => Format::Csv,
    });
    if let Some(warning) = warning_of_similar_name(&config) {
        tell(&format!("quorate: {warning}"));
    }
    let mut shell = Shell::open(config, format, !options.no_header)?;
    shell.keep_going = options.keep_going;
    if sources.is_empty() {
        if io::stdin().is_terminal() {
            return terminal::run(shell);
        }
        sources.push(Source::File("-".into()));
    }
    script::run(shell, &sources)
}
