//! What the subcommands share: parsing of arguments, the connection string, queries of several nodes at once, and the
//! errors that end a command.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::fs::DirBuilder;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use lexopt::{Arg, Parser};
use parking_lot::Mutex;
use quorate::dqlite::ClusterClient;
use quorate::node_store::NodeStore;
use quorate::{Config, Error, ErrorKind, Instance, LogLevel, Pool};

use crate::help_text::HelpText;
use crate::sql::output::text::for_terminal;

/// The reason a command ends before its work is done.
pub(crate) enum Stop {
    /// A text to print, such as the help. Exit status 0.
    Text(String),
    /// The arguments are wrong. Exit status 2.
    Usage(String),
    /// The work failed. Exit status 1.
    Failure(Error),
    /// The work failed, and the command has already reported why. Exit status 1.
    Reported,
}

impl Stop {
    /// Returns a function that turns an error into the failure `cannot {what}: {error}`.
    pub(crate) fn cannot<E>(kind: ErrorKind, what: impl Display) -> impl FnOnce(E) -> Stop
    where
        E: std::error::Error + Send + Sync + 'static,
    {
        move |error| {
            let message = format!("cannot {what}: {error}");
            Stop::Failure(Error::new(kind, message).with_source(error))
        }
    }
}

impl From<lexopt::Error> for Stop {
    fn from(error: lexopt::Error) -> Self {
        Stop::Usage(error.to_string())
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Stop::Failure(error)
    }
}

/// Parses the value of `option`. The error names the option and the value, but never repeats a
/// value that may hold a password.
pub(crate) fn value<T>(parser: &mut Parser, option: &str) -> Result<T, Stop>
where
    T: FromStr,
    T::Err: Display,
{
    let value = parser
        .value()
        .map_err(|_| Stop::Usage(format!("{option} needs a value")))?;
    let text = value
        .to_str()
        .ok_or_else(|| Stop::Usage(format!("bad value for {option}: not UTF-8")))?;
    text.parse().map_err(|error| match may_hold_password(text) {
        true => Stop::Usage(format!(
            "bad value for {option}: it looks like a connection string"
        )),
        false => Stop::Usage(format!("bad value {text:?} for {option}: {error}")),
    })
}

/// Reports whether an argument looks like a connection string or a part of one. No message repeats
/// such an argument.
fn may_hold_password(text: &str) -> bool {
    text.contains("://") || text.contains("password") || text.find('@').is_some_and(|at| at > 0)
}

/// Parses the value of `option` as a duration, such as `500ms` or `5s`.
pub(crate) fn duration(parser: &mut Parser, option: &str) -> Result<Duration, Stop> {
    let text: String = value(parser, option)?;
    // The library parses durations in connection strings.
    let read = Config::parse_in("dqlite://localhost:1/x", &|_| None).and_then(|mut config| {
        config.set("timeout", &text)?;
        config.get("timeout")
    });
    match read {
        Ok(written) => Ok(written_duration(&written.unwrap_or_default())),
        Err(error) => Err(Stop::Usage(format!(
            "bad value {} for {option}: {error}",
            shown(text.as_ref())
        ))),
    }
}

/// Parses a duration in the form that [`Config::get`] returns: a whole number and a unit.
pub(crate) fn written_duration(text: &str) -> Duration {
    let digits = text.find(|c: char| !c.is_ascii_digit());
    let (number, unit) = text.split_at(digits.unwrap_or(text.len()));
    let number = number.parse().unwrap_or(0);
    match unit {
        "ns" => Duration::from_nanos(number),
        "us" => Duration::from_micros(number),
        "ms" => Duration::from_millis(number),
        _ => Duration::from_secs(number),
    }
}

/// Formats an argument for a message, without a connection string's text.
pub(crate) fn shown(argument: &OsStr) -> String {
    match may_hold_password(&argument.to_string_lossy()) {
        true => "(a connection string)".to_owned(),
        false => format!("{argument:?}"),
    }
}

/// Returns an argument as a string, or an error if it is not UTF-8.
pub(crate) fn text(argument: OsString) -> Result<String, Stop> {
    // The message omits the argument, which may contain a password.
    let text = argument.into_string();
    text.map_err(|_| Stop::Usage("an argument is not UTF-8".into()))
}

/// Returns the error for an argument that matches no option in `help`, the help text of the command.
pub(crate) fn unexpected(argument: &Arg<'_>, help: &str) -> Stop {
    let given = match argument {
        Arg::Short(letter) => format!("-{letter}"),
        Arg::Long(name) => format!("--{name}"),
        Arg::Value(value) => {
            return Stop::Usage(format!("unexpected argument {}", shown(value)));
        }
    };
    let help = HelpText::parse(help);
    let options = help.options();
    let names = options.iter().flat_map(|option| &option.names).copied();
    let known: Vec<_> = names
        .filter(|name| name.starts_with("--"))
        .chain(["--help"])
        .collect();
    Stop::Usage(format!(
        "unknown option {given}{}",
        suggestion(&given, &known)
    ))
}

/// Returns `; did you mean …?` with the closest name in `known`, or nothing if none is close.
pub(crate) fn suggestion(given: &str, known: &[impl AsRef<str>]) -> String {
    let known = known.iter().map(AsRef::as_ref);
    known
        .map(|name| (strsim::damerau_levenshtein(given, name), name))
        .min()
        .filter(|(distance, name)| *distance <= name.len() / 3 + 1)
        .map_or_else(String::new, |(_, name)| format!("; did you mean {name}?"))
}

/// Returns the error for a missing option.
pub(crate) fn missing(option: &str) -> Stop {
    Stop::Usage(format!("{option} is missing; see --help"))
}

/// Writes lines to standard output, for a program that waits for them. Fails if the reader has closed the pipe.
pub(crate) fn say(text: &str) -> Result<(), Stop> {
    let mut stdout = io::stdout().lock();
    writeln!(stdout, "{text}")
        .and_then(|()| stdout.flush())
        .map_err(Stop::cannot(ErrorKind::Node, "write to standard output"))
}

/// Writes lines to standard error, with control characters escaped. Ignores an error.
pub(crate) fn tell(text: &str) {
    let _ = writeln!(io::stderr(), "{}", for_terminal(text, false));
}

/// Reports whether an argument is a connection string, `scheme://…` or `keyword=…`, and not a statement or an
/// option's value.
pub(crate) fn is_connection_string(text: &str) -> bool {
    let text = text.trim_start_matches(['"', '\'', ' ']);
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '+'));
    let rest = &text[end.unwrap_or(text.len())..];
    end != Some(0) && (rest.starts_with("://") || rest.trim_start().starts_with('='))
}

/// Parses the given connection string, or else the one in `QUORATE_URL`.
pub(crate) fn config(given: Option<String>) -> Result<Config, Stop> {
    let url = given.or_else(|| {
        std::env::var("QUORATE_URL")
            .ok()
            .filter(|url| !url.is_empty())
    });
    let url = url.ok_or_else(|| {
        Stop::Usage(
            "the connection string is missing: give dqlite://host:port/database, or set QUORATE_URL; see --help".into(),
        )
    })?;
    Config::parse(&url).map_err(|error| Stop::Usage(error.to_string()))
}

/// Returns a copy of the configuration in which each call has the time limit `time_limit`.
pub(crate) fn with_time_limit(config: &Config, time_limit: Duration) -> quorate::Result<Config> {
    let mut config = config.clone();
    let time = format!("{}ms", time_limit.as_millis());
    for option in ["timeout", "acquire_timeout", "dial_timeout"] {
        config.set(option, &time)?;
    }
    Ok(config)
}

/// Calls `ask` for all items at once, each on its own thread, and returns the results in the same order.
pub(crate) fn ask_all<T: Send, R: Send>(
    items: impl IntoIterator<Item = T>,
    ask: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let ask = &ask;
    thread::scope(|scope| {
        let start = |item| scope.spawn(move || ask(item));
        let threads: Vec<_> = items.into_iter().map(start).collect();
        let results = threads.into_iter().map(|thread| thread.join());
        results.filter_map(Result::ok).collect()
    })
}

/// Returns the addresses of the dqlite nodes that the configuration names. The node of a database in a directory lists
/// them.
pub(crate) fn known_nodes(client: &ClusterClient, config: &Config) -> Vec<String> {
    if !config.hosts().is_empty() {
        return config.hosts().to_vec();
    }
    let path = config.get("store").ok().flatten();
    let nodes = match path {
        Some(path) => <dyn NodeStore>::open(&path).and_then(|store| store.get()),
        None => client.nodes(),
    };
    let nodes = nodes.unwrap_or_default().into_iter();
    nodes.map(|node| node.address).collect()
}

/// Creates a directory for temporary files that no other user can read, and returns its path.
pub(crate) fn temporary_directory(purpose: &str) -> io::Result<PathBuf> {
    let name = format!("quorate-{purpose}-{:016x}", fastrand::u64(..));
    let path = std::env::temp_dir().join(name);
    DirBuilder::new().mode(0o700).create(&path)?;
    Ok(path)
}

/// Returns a pool that connects to one instance of Picodata alone.
pub(crate) fn instance_pool(pool: &Pool, instance: &Instance) -> quorate::Result<Pool> {
    let mut config = pool.config().with_host(&instance.address);
    config.set("topology", "off")?;
    Pool::with_config(config)
}

/// Returns why a pool of one server has no connection. The error of the pool itself says only that it has none.
pub(crate) fn cause(error: &quorate::Error) -> &quorate::Error {
    error.causes().first().map_or(error, |cause| &cause.error)
}

/// The warnings that the library has logged, each text once.
#[derive(Debug, Clone, Default)]
pub(crate) struct Warnings {
    texts: Arc<Mutex<BTreeSet<String>>>,
}

impl Warnings {
    /// Collects the warnings of pools that are opened with `config` from now on. Calls `notice` for each notice of a
    /// PostgreSQL server, as soon as it arrives.
    pub(crate) fn of(config: &mut Config, notice: fn(&str)) -> Warnings {
        let warnings = Warnings::default();
        let told = warnings.clone();
        config.set_log(move |level, text| {
            if level <= LogLevel::Warn {
                told.texts.lock().insert(text.to_owned());
            } else if let Some(text) = text.strip_prefix("notice: ") {
                notice(text);
            }
        });
        warnings
    }

    /// Returns the warnings since the last call.
    pub(crate) fn take(&self) -> BTreeSet<String> {
        std::mem::take(&mut *self.texts.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_argument_that_may_hold_a_password_is_not_repeated() {
        for text in [
            "postgres://app:s3cret@h/db",
            "app:s3cret@h",
            "host=h password=s3cret",
        ] {
            let mut parser = Parser::from_args(["--timeout", text]);
            parser.next().ok();
            let Err(Stop::Usage(message)) = value::<u32>(&mut parser, "--timeout") else {
                panic!("{text} was taken");
            };
            let more = [message, shown(OsStr::new(text))].concat();
            assert!(!more.contains("s3cret"), "{more}");
        }
        assert_eq!(shown(OsStr::new("@node1")), "\"@node1\"");
    }

    #[test]
    fn durations_are_read_as_a_configuration_writes_them() {
        let mut config = Config::parse("dqlite://127.0.0.1:1/app").unwrap();
        for (text, expected) in [
            ("1h30m", Duration::from_secs(5400)),
            ("1.5s", Duration::from_millis(1500)),
            ("250us", Duration::from_micros(250)),
            ("3ns", Duration::from_nanos(3)),
            ("0", Duration::ZERO),
        ] {
            config.set("timeout", text).unwrap();
            let written = config.get("timeout").unwrap().unwrap_or_default();
            assert_eq!(written_duration(&written), expected, "{text} {written:?}");
        }
    }

    #[test]
    fn the_nearest_name_is_suggested_and_a_far_one_is_not() {
        let known = ["--address", "--dir", "--bind"];
        assert_eq!(suggestion("--adress", &known), "; did you mean --address?");
        assert_eq!(suggestion("--frobnicate", &known), "");
    }

    #[test]
    fn a_connection_string_is_no_statement() {
        for text in [
            "dqlite://h:1/app",
            "host=h dbname=app",
            "\"postgres://h/app\"",
            "user = app",
        ] {
            assert!(is_connection_string(text), "{text}");
        }
        for text in [
            "select 'a://b'",
            "select a=1",
            ".tables",
            "",
            "://",
            "update t set a=1",
        ] {
            assert!(!is_connection_string(text), "{text}");
        }
    }
}
