//! The rules that the command lines of all commands follow, and the messages for wrong ones.

use std::error::Error as _;
use std::ffi::OsString;
use std::fmt::Display;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgMatches, Command};

use crate::common::Stop;

/// The help of a command. Its description is in `before_help`, because `long_about` would be missing from `-h`.
const HELP: &str = "{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}";

/// Adds what holds for every command: a repeated option replaces its earlier value, and the value of an option may
/// begin with `-`, as an SQL comment does.
pub(crate) fn with_common_rules(program: Command) -> Command {
    let any_value = |argument: Arg| {
        let has_value = !argument.is_positional() && argument.get_action().takes_values();
        argument.allow_hyphen_values(has_value)
    };
    program
        .args_override_self(true)
        .max_term_width(100)
        .mut_subcommands(|command| command.help_template(HELP).mut_args(any_value))
}

/// Parses the words after the name of the program.
pub(crate) fn parse(mut program: Command, mut words: Vec<OsString>) -> Result<ArgMatches, Stop> {
    while words.len() > 1 && words[0] == "help" {
        words = vec![words.swap_remove(1), "--help".into()];
    }
    match words.first().and_then(|word| word.to_str()) {
        Some("--generate") => words.truncate(2),
        Some(url) if url.contains("://") => words.insert(0, "sql".into()),
        _ => {}
    }
    let name = OsString::from(program.get_name());
    let parsed = program.try_get_matches_from_mut([&name].into_iter().chain(&words));
    parsed.map_err(|error| {
        let command = words
            .first()
            .and_then(|word| program.find_subcommand_mut(word));
        match command {
            // `--help=VALUE` asks for help too.
            Some(command)
                if context(&error, ContextKind::InvalidArg) == ["--help"]
                    && error.kind() == ErrorKind::TooManyValues =>
            {
                Stop::Text(command.render_help().to_string())
            }
            _ => error.into(),
        }
    })
}

/// The messages of clap repeat the wrong argument, which may hold a password, so none of them is shown.
impl From<clap::Error> for Stop {
    fn from(error: clap::Error) -> Self {
        let first = |kind| context(&error, kind).first().copied().unwrap_or_default();
        let (argument, value) = (
            first(ContextKind::InvalidArg),
            first(ContextKind::InvalidValue),
        );
        // clap names a known option as `--file <FILE>`.
        let option = argument.split(' ').next().unwrap_or_default();
        let suggestion = |kind| match context(&error, kind).last() {
            Some(name) => format!("; did you mean {name}?"),
            None => String::new(),
        };
        Stop::Usage(match (error.kind(), error.source()) {
            (ErrorKind::DisplayHelp | ErrorKind::DisplayVersion, _) => {
                return Stop::Text(error.to_string());
            }
            (ErrorKind::InvalidSubcommand, _) => format!(
                "unknown command {}{}",
                shown(first(ContextKind::InvalidSubcommand)),
                suggestion(ContextKind::SuggestedSubcommand)
            ),
            (ErrorKind::UnknownArgument, _) if is_option(argument) => {
                format!(
                    "unknown option {argument}{}",
                    suggestion(ContextKind::SuggestedArg)
                )
            }
            (ErrorKind::UnknownArgument, _) if argument.starts_with("--") => {
                "an argument begins with -- but is not an option; put a separate -- before it"
                    .into()
            }
            (ErrorKind::UnknownArgument, _) => format!("unexpected argument {}", shown(argument)),
            (ErrorKind::MissingRequiredArgument, _) => format!("{option} is missing; see --help"),
            (ErrorKind::TooManyValues, _) => format!("{option} takes no value"),
            (ErrorKind::InvalidValue, _) => {
                match (value, one_of(&context(&error, ContextKind::ValidValue))) {
                    ("", None) => format!("{option} needs a value"),
                    ("", Some(values)) => format!("{option} needs {values}"),
                    (_, values) => {
                        return bad_value(
                            option,
                            value,
                            format!("expected {}", values.unwrap_or_default()),
                        );
                    }
                }
            }
            (ErrorKind::ValueValidation, Some(reason)) => return bad_value(option, value, reason),
            (ErrorKind::InvalidUtf8, _) => "an argument is not UTF-8".into(),
            (kind, _) => format!("{kind}; see --help"),
        })
    }
}

/// Returns the texts of one kind that clap has attached to an error.
fn context(error: &clap::Error, kind: ContextKind) -> Vec<&str> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => vec![text],
        Some(ContextValue::Strings(texts)) => texts.iter().map(String::as_str).collect(),
        _ => Vec::new(),
    }
}

fn one_of(values: &[&str]) -> Option<String> {
    let (last, others) = values.split_last()?;
    Some(format!("one of {} and {last}", others.join(", ")))
}

fn is_option(text: &str) -> bool {
    text.starts_with('-')
        && text
            .chars()
            .all(|c| c.is_alphanumeric() || matches!(c, '-' | '_'))
}

/// Returns the error for a wrong value of an option. The reason may quote the value, and is left out with it.
pub(crate) fn bad_value(option: &str, value: &str, reason: impl Display) -> Stop {
    Stop::Usage(match may_hold_password(value) {
        true => format!("bad value for {option}: it looks like a connection string"),
        false => format!("bad value {value:?} for {option}: {reason}"),
    })
}

/// Formats an argument for a message, without a connection string's text.
fn shown(argument: &str) -> String {
    match may_hold_password(argument) {
        true => "(a connection string)".to_owned(),
        false => format!("{argument:?}"),
    }
}

/// Reports whether an argument looks like a connection string or a part of one. No message repeats such an argument.
fn may_hold_password(text: &str) -> bool {
    text.contains("://")
        || text.to_ascii_lowercase().contains("password")
        || text.find('@').is_some_and(|at| at > 0)
}
