//! The program `quorate`: one subcommand per module.

mod check;
mod common;
mod demo;
mod dump;
mod generate;
mod help_text;
mod node;
mod sql;
mod top;

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;

use common::{Stop, tell};
use generate::{Command, Program};
use help_text::HelpText;

const HELP: &str = "\
Usage: quorate <command> [options]
       quorate URL                  same as quorate sql URL

Commands:
  check    find problems in a cluster
  demo     kill the leader of a cluster under load and account for every write
  dump     copy a dqlite database to an SQLite file while its cluster runs
  node     run a dqlite node until SIGTERM or SIGINT
  restore  load an SQLite file into a new dqlite database
  sql      run SQL statements from the command line, a file or a terminal
  top      show the state of a cluster, updated live

Options:
  --version        print the version
  --generate KIND  print the manual page (man) or the completions for a shell
                   (bash, zsh, fish)

Run 'quorate <command> --help' for help on a command.
";

/// Runs a command with the arguments after its name.
type Run = fn(Vec<OsString>) -> Result<(), Stop>;

const COMMANDS: [(&str, Run); 7] = [
    ("check", check::run),
    ("demo", demo::run),
    ("dump", dump::dump),
    ("node", node::run),
    ("restore", dump::restore),
    ("sql", sql::run),
    ("top", top::run),
];

fn main() -> ExitCode {
    let mut words = std::env::args_os().skip(1);
    match run(words.next(), words.collect()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(Stop::Text(text)) => {
            // A write error is ignored: a reader that has closed the pipe has seen enough.
            let _ = io::stdout().write_all(text.as_bytes());
            ExitCode::SUCCESS
        }
        Err(Stop::Usage(message)) => {
            tell(&format!("quorate: {message}"));
            ExitCode::from(2)
        }
        Err(Stop::Failure(error)) => {
            tell(&format!("quorate: {error}"));
            ExitCode::FAILURE
        }
        Err(Stop::Reported) => ExitCode::FAILURE,
    }
}

fn run(command: Option<OsString>, rest: Vec<OsString>) -> Result<(), Stop> {
    let command = command.unwrap_or_default();
    if let Some((_, run)) = COMMANDS.iter().find(|(name, _)| command == *name) {
        return run(rest);
    }
    match command.to_str() {
        Some("") => Err(Stop::Usage("no command given; see --help".into())),
        Some("help") if !rest.is_empty() => run(rest.into_iter().next(), vec!["--help".into()]),
        Some("help" | "--help" | "-h") => Err(Stop::Text(HELP.into())),
        Some("--generate") => Err(generate::run(rest.first(), &help_texts())),
        Some("--version" | "-V") => Err(Stop::Text(format!(
            "quorate {}\n",
            env!("CARGO_PKG_VERSION")
        ))),
        Some(url) if url.contains("://") => {
            sql::run(std::iter::once(command).chain(rest).collect())
        }
        _ => Err(Stop::Usage(format!(
            "unknown command {}{}",
            common::shown(&command),
            common::suggestion(&command.to_string_lossy(), &COMMANDS.map(|(name, _)| name))
        ))),
    }
}

fn help_texts() -> Program {
    let command = |(name, run): (&'static str, Run)| {
        let help = match run(vec!["--help".into()]) {
            Err(Stop::Text(text)) => HelpText::parse(&text),
            _ => HelpText::parse(""),
        };
        Command { name, help }
    };
    Program {
        overview: HelpText::parse(HELP),
        commands: COMMANDS.map(command).into(),
    }
}
