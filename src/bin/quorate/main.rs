//! The program `quorate`: one subcommand per module.

mod archive;
mod arguments;
mod backup;
mod certificates;
mod check;
mod common;
mod convert_times;
mod demo;
mod dump;
mod generate;
mod host;
mod locks;
mod node;
mod recover;
mod sql;
mod top;

use std::io::{self, Write};
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use common::{Stop, tell};

/// SQL shell and cluster tools for dqlite, Picodata and PostgreSQL
#[derive(Parser)]
#[command(
    version,
    args_conflicts_with_subcommands = true,
    override_usage = "quorate <COMMAND> [OPTIONS]\n       quorate URL [OPTIONS]",
    after_help = "quorate URL is the same as quorate sql URL.\n\nRun 'quorate <COMMAND> --help' for help on a command."
)]
struct Program {
    /// Print the manual page, or the completions for a shell
    #[arg(long, value_name = "KIND")]
    generate: Option<generate::Kind>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    Backup(backup::Options),
    Certificates(certificates::Options),
    Check(check::Options),
    ConvertTimes(convert_times::Options),
    Demo(demo::Options),
    Dump(dump::Options),
    Node(Box<node::Options>),
    Recover(recover::Recover),
    Restore(backup::restore::Options),
    Salvage(recover::Salvage),
    Sql(sql::Options),
    Top(top::Options),
}

fn main() -> ExitCode {
    match run() {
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

fn run() -> Result<(), Stop> {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    host::run_if_asked(&words)?;
    let definition = arguments::with_common_rules(Program::command());
    let matches = arguments::parse(definition.clone(), words)?;
    let program = Program::from_arg_matches(&matches)?;
    if let Some(kind) = program.generate {
        return Err(generate::run(kind, definition));
    }
    let (Some(command), Some((_, matches))) = (program.command, matches.subcommand()) else {
        return Err(Stop::Usage("no command given; see --help".into()));
    };
    match command {
        Command::Backup(options) => backup::run(options).map_err(backup::place::plain),
        Command::Certificates(options) => certificates::run(&options),
        Command::Check(options) => check::run(options),
        Command::ConvertTimes(options) => {
            convert_times::run(&options).map_err(backup::place::plain)
        }
        Command::Demo(_) => demo::run(),
        Command::Dump(options) => dump::run(options).map_err(backup::place::plain),
        Command::Node(options) => node::run(*options),
        Command::Recover(options) => recover::recover(&options),
        Command::Restore(options) => backup::restore::run(options).map_err(backup::place::plain),
        Command::Salvage(options) => recover::salvage(&options),
        Command::Sql(options) => sql::run(options, matches),
        Command::Top(options) => top::run(options),
    }
}
