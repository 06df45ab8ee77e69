//! What the subcommands share: durations, the connection string, queries of several nodes at once, and the errors that
//! end a command.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::DirBuilder;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use jiff::SignedDuration;
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate::dqlite::{ClusterClient, node};
use quorate::node_store::NodeStore;
use quorate::{Config, Error, ErrorKind, Instance, LogLevel, Pool};

use crate::sql::output::text::for_terminal;

/// The database to which `quorate check --write` writes.
pub(crate) const CHECK_DATABASE: &str = "quorate-check";

/// The database in which `quorate restore` notes what it has yet to load.
pub(crate) const RESTORE_DATABASE: &str = "~restore";

/// Reports whether a database has nothing to restore, and may be in the target already.
pub(crate) fn is_own_database(name: &str) -> bool {
    [CHECK_DATABASE, RESTORE_DATABASE].contains(&name)
}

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

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Stop::Failure(error)
    }
}

/// Parses a duration such as `500ms` or `5s`.
pub(crate) fn duration(text: &str) -> quorate::Result<Duration> {
    // The library parses durations in connection strings.
    let mut config = Config::parse_in("dqlite://localhost:1/x", &|_| None)?;
    config.set("timeout", text)?;
    Ok(written_duration(
        &config.get("timeout")?.unwrap_or_default(),
    ))
}

/// Parses a duration in the form that [`Config::get`] returns: a whole number and a unit.
pub(crate) fn written_duration(text: &str) -> Duration {
    text.parse()
        .map_or(Duration::ZERO, SignedDuration::unsigned_abs)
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

/// Writes lines to standard output, for a program that waits for them. Fails if the reader has closed the pipe.
pub(crate) fn say(text: &str) -> Result<(), Stop> {
    let mut stdout = io::stdout().lock();
    writeln!(stdout, "{text}")
        .and_then(|()| stdout.flush())
        .map_err(Stop::cannot(ErrorKind::Node, "write to standard output"))
}

/// Writes lines to standard error, with control characters escaped. Ignores an error.
pub(crate) fn tell(text: &str) {
    // One write, so that the report of a crash does not begin within the line.
    let line = format!("{}\n", for_terminal(text, false));
    let _ = io::stderr().write_all(line.as_bytes());
}

/// Reports whether an argument is a connection string, `scheme://…` or `keyword=…`, and not a statement or an
/// option's value.
pub(crate) fn is_connection_string(text: &str) -> bool {
    let text = text.trim_start_matches(['"', '\'', ' ']);
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '+'));
    let rest = &text[end.unwrap_or(text.len())..];
    end != Some(0) && (rest.starts_with("://") || rest.trim_start().starts_with('='))
}

/// Reports whether a path is a data directory, or stands for one.
pub(crate) fn is_database(path: &Path) -> bool {
    node::is_stand_in(path) || node::check_directory(path).is_ok()
}

/// Parses the given connection string or path, or else the one in `QUORATE_URL`.
pub(crate) fn config(given: Option<String>) -> Result<Config, Stop> {
    let url = given.or_else(|| {
        std::env::var("QUORATE_URL")
            .ok()
            .filter(|url| !url.is_empty())
    });
    let url = url.ok_or_else(|| {
        Stop::Usage(
            "the connection string is missing: give dqlite://host:port/database, dqlite://./directory/database, \
             dqlite://:memory: or the path of an existing embedded database (quorate restore imports an SQLite file), or set QUORATE_URL; see --help".into(),
        )
    })?;
    let path = Path::new(&url);
    match is_database(path) {
        true => parse(&url_of(path, "main")?),
        false => parse(&url),
    }
}

/// Parses a connection string. Its directory is the true one, and its node ends before the command does.
pub(crate) fn parse(url: &str) -> Result<Config, Stop> {
    let mut config = Config::parse(url).map_err(|error| Stop::Usage(error.to_string()))?;
    if let Some(path) = config.directory() {
        config = config.with_directory(&node::directory_of(path)?);
        config.set("node_linger", "0")?;
    }
    Ok(config)
}

/// Returns the connection string of a database in a data directory.
pub(crate) fn url_of(path: &Path, name: &str) -> Result<String, Stop> {
    const IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/');
    let cannot = Stop::cannot(ErrorKind::Store, format!("open {}", path.display()));
    let path = std::path::absolute(path).map_err(cannot)?;
    let text = (path.to_str()).ok_or_else(|| Stop::Usage("the path is not UTF-8".into()))?;
    let encoded = utf8_percent_encode(text.trim_end_matches('/'), IN_PATH);
    Ok(format!("dqlite://{encoded}/{name}"))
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

/// Fails if the configuration names a directory that no node has used. To open it would create a database there.
pub(crate) fn check_directory_exists(config: &Config) -> quorate::Result<()> {
    let Some(directory) = config.directory() else {
        return Ok(());
    };
    node::check_directory(directory).map_err(|error| {
        let whole = directory.join(config.name());
        match node::check_directory(&whole) {
            Ok(()) => error.context(format_args!(
                "add `/main`, or the name of another database, to the data directory {}",
                whole.display()
            )),
            Err(_) => error,
        }
    })
}

/// Returns a warning if the name of the database looks like that of a data directory beside it, as `shpo.db` does beside `shop.db`.
/// To open it starts a node in the folder around them.
pub(crate) fn warning_of_similar_name(config: &Config) -> Option<String> {
    let is_data_directory = |path: &Path| node::check_directory(path).is_ok();
    let folder = config.directory().filter(|one| !is_data_directory(one))?;
    let whole = folder.join(config.name());
    // The library judges a path that exists, and a folder that cannot be read.
    let extension = whole.extension().filter(|_| !whole.exists())?;
    let entries = folder.read_dir().ok()?;
    let paths = entries.flatten().map(|entry| entry.path());
    let similar =
        paths.filter(|path| path.extension() == Some(extension) && is_data_directory(path));
    Some(format!(
        "warning: {0} is a new database, whose data directory is {1}; if you mean {2}, open dqlite://{2}/main",
        config.name(),
        folder.display(),
        similar.min()?.display()
    ))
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
    // These choose among instances, and need the topology.
    for option in ["tier", "forbidden_tiers", "failure_domain", "service_url"] {
        config.set(option, "")?;
    }
    config.set("role", "any")?;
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
    pub(crate) fn of(config: &mut Config, notice: fn(&quorate::Notice)) -> Warnings {
        let warnings = Warnings::default();
        let told = warnings.clone();
        config.set_log(move |level, text| {
            let shown = [
                "slow statement: ",
                "this node runs dqlite ",
                "`PRAGMA foreign_keys",
            ];
            if shown.iter().any(|start| text.starts_with(start)) {
                // These matter whether or not anything fails.
                tell(&format!("quorate: {text}"));
            } else if level <= LogLevel::Warn {
                told.texts.lock().insert(text.to_owned());
            }
        });
        config.set_notice(notice);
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
    fn durations_are_read_as_a_configuration_writes_them() {
        let mut config = Config::parse("dqlite://127.0.0.1:1/app").unwrap();
        for (text, expected) in [
            ("1h30m", Duration::from_secs(5400)),
            ("1.5s", Duration::from_millis(1500)),
            ("250us", Duration::from_micros(250)),
            ("3ns", Duration::from_nanos(3)),
            ("0", Duration::ZERO),
            ("36499d1ns", Duration::new(36_499 * 86_400, 1)),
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
