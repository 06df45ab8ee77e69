//! Messages and events, which go to the callbacks of a pool, or else to the `log` facade.

use std::collections::BTreeSet;
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::io::Write;
use std::sync::Arc;

use crate::error::{Error, ErrorField, ErrorKind};
use crate::lock::Mutex;
use crate::topology::{Change, Instance, InstanceState};

/// The severity of a message.
///
/// The numbers are part of the C ABI.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
#[repr(i32)]
pub enum LogLevel {
    /// Something does not work, and will not recover by itself.
    Error = 1,
    /// Something does not work at the moment.
    Warn = 2,
    /// A change in the cluster.
    Info = 3,
    /// Details for troubleshooting.
    Debug = 4,
}

impl LogLevel {
    /// Returns the level as a lower-case word.
    pub fn as_str(self) -> &'static str {
        match self {
            LogLevel::Error => "error",
            LogLevel::Warn => "warning",
            LogLevel::Info => "info",
            LogLevel::Debug => "debug",
        }
    }
}

impl From<LogLevel> for log::Level {
    fn from(level: LogLevel) -> Self {
        match level {
            LogLevel::Error => log::Level::Error,
            LogLevel::Warn => log::Level::Warn,
            LogLevel::Info => log::Level::Info,
            LogLevel::Debug => log::Level::Debug,
        }
    }
}

/// A change that a pool has noticed.
///
/// Changes of Picodata's instances are reported after they took effect, by the pool's own thread, in the order of
/// the instances' uuids. One instance may have changed in several ways.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event<'a> {
    /// Another node became the leader (with Picodata, the Raft leader). Holds its address.
    Leader(&'a str),
    /// The list of the cluster's nodes has changed. Holds the number of nodes now.
    Nodes(usize),
    /// A Picodata instance has appeared in the topology.
    InstanceCame(&'a Instance),
    /// A Picodata instance has disappeared from the topology. Holds its last known state.
    InstanceWent(&'a Instance),
    /// The address of a Picodata instance has changed.
    InstanceMoved {
        /// The instance as it is now.
        instance: &'a Instance,
        /// The previous address.
        from: &'a str,
    },
    /// The state of a Picodata instance has changed.
    InstanceState {
        /// The instance as it is now.
        instance: &'a Instance,
        /// The previous state.
        from: &'a InstanceState,
    },
    /// A Picodata instance became the master of its replicaset, or no longer is.
    InstanceRole(&'a Instance),
}

impl Change {
    /// Returns the event that reports the change, if there is one.
    pub(crate) fn event(&self) -> Option<Event<'_>> {
        match self {
            Change::Came(instance) => Some(Event::InstanceCame(instance)),
            Change::Went(instance) => Some(Event::InstanceWent(instance)),
            Change::Moved { instance, from } => Some(Event::InstanceMoved { instance, from }),
            Change::State { instance, from } => Some(Event::InstanceState { instance, from }),
            Change::Role(instance) => Some(Event::InstanceRole(instance)),
            // A change of the leader is reported as `Event::Leader`, once the new one is known.
            Change::Leader(_) | Change::Rejoined(_) | Change::Described(_) => None,
        }
    }
}

/// A notice or a warning of PostgreSQL or Picodata: a message that is not an error, such as that of `RAISE NOTICE`.
///
/// It has the fields of an [`Error`]. They may contain values of rows.
#[derive(Debug)]
pub struct Notice(pub(crate) Error);

impl Notice {
    /// Returns `WARNING`, `NOTICE`, `INFO`, `LOG` or `DEBUG`, which is never translated.
    pub fn severity(&self) -> &str {
        self.0.field(ErrorField::Severity).unwrap_or("NOTICE")
    }

    /// Returns the severity as a level: `Warn` for a warning, `Debug` for `LOG` and `DEBUG`, and otherwise `Info`.
    pub fn level(&self) -> LogLevel {
        match self.severity() {
            "WARNING" => LogLevel::Warn,
            "LOG" | "DEBUG" => LogLevel::Debug,
            _ => LogLevel::Info,
        }
    }

    /// Returns the SQLSTATE, which is `00000` for most notices and `01000` for most warnings.
    pub fn sqlstate(&self) -> &str {
        self.0.sqlstate().unwrap_or_default()
    }

    /// Returns the message.
    pub fn message(&self) -> &str {
        self.0.message()
    }

    /// Returns the detail that the server sent in addition to the message, if any.
    pub fn detail(&self) -> Option<&str> {
        self.0.detail()
    }

    /// Returns the server's suggestion.
    pub fn hint(&self) -> Option<&str> {
        self.0.hint()
    }

    /// Returns another field, if the server has sent it.
    pub fn field(&self, field: ErrorField) -> Option<&str> {
        self.0.field(field)
    }
}

impl fmt::Display for Notice {
    /// Writes the severity and the message, as psql does.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.severity(), self.message())
    }
}

/// Returns the server's code for an error: its SQLSTATE, or SQLite's number.
pub(crate) fn code_of(error: &Error) -> Option<String> {
    let number = || error.code().map(|code| code.to_string());
    error.sqlstate().map(str::to_owned).or_else(number)
}

/// Returns what stands for an error whose message may repeat a value, and `None` for one that is only about the call.
pub(crate) fn without_values(error: &Error) -> Option<String> {
    let is_about_the_call = matches!(
        error.kind(),
        ErrorKind::Closed
            | ErrorKind::Timeout
            | ErrorKind::PoolTimeout
            | ErrorKind::Cancelled
            | ErrorKind::Connect
            | ErrorKind::Tls
            | ErrorKind::NoLeader
            | ErrorKind::Disconnected
    );
    let kind = error.kind().as_str();
    match code_of(error) {
        Some(code) => Some(format!("{kind} (code {code})")),
        None => (!is_about_the_call).then(|| kind.to_owned()),
    }
}

/// The most different warnings of `warn_once`.
const MOST_WARNED: usize = 1000;

pub(crate) type NoticeFn = dyn Fn(&Notice) + Send + Sync;
type LogFn = dyn Fn(LogLevel, &str) + Send + Sync;
type EventFn = dyn Fn(Event<'_>) + Send + Sync;

/// The destination of the messages and events of one pool.
#[derive(Clone, Default)]
pub(crate) struct Logger {
    log: Option<Arc<LogFn>>,
    event: Option<Arc<EventFn>>,
    notice: Option<Arc<NoticeFn>>,
    /// The option `report_values`.
    pub(crate) has_values: bool,
    /// The keys of `warn_once`.
    warned: Arc<Mutex<BTreeSet<u64>>>,
}

impl Logger {
    pub(crate) fn set_log(&mut self, log: impl Fn(LogLevel, &str) + Send + Sync + 'static) {
        self.log = Some(Arc::new(log));
    }

    pub(crate) fn set_event(&mut self, event: impl Fn(Event<'_>) + Send + Sync + 'static) {
        self.event = Some(Arc::new(event));
    }

    pub(crate) fn set_notice(&mut self, notice: impl Fn(&Notice) + Send + Sync + 'static) {
        self.notice = Some(Arc::new(notice));
    }

    /// Reports a notice to the program's function for them, or else as a message.
    pub(crate) fn notice(&self, notice: &Notice) {
        if let Some(tell) = &self.notice {
            return tell(notice);
        }
        let (level, name) = match notice.level() {
            LogLevel::Warn => (LogLevel::Warn, "warning"),
            _ => (LogLevel::Debug, "notice"),
        };
        match self.has_values {
            true => self.write(level, format_args!("{name}: {}", notice.message())),
            false => self.write(
                level,
                format_args!(
                    "the server sent a {name} (code {}), whose text may repeat a value: set a callback for notices, or \
                     report_values=on",
                    notice.sqlstate()
                ),
            ),
        }
    }

    /// Returns what the log may say of an error that a statement of the program may have caused.
    pub(crate) fn shown(&self, error: &Error) -> String {
        match (self.has_values, without_values(error), error.node()) {
            (false, Some(rest), Some(node)) => format!("{node}: {rest}"),
            (false, Some(rest), None) => rest,
            _ => error.to_string(),
        }
    }

    pub(crate) fn has_events(&self) -> bool {
        self.event.is_some()
    }

    /// Returns the same logger without its events.
    pub(crate) fn without_events(&self) -> Logger {
        Logger {
            event: None,
            ..self.clone()
        }
    }

    /// Returns the same logger, with its info as debug.
    pub(crate) fn without_info(&self) -> Logger {
        let (inner, mut quiet) = (self.clone(), self.clone());
        quiet.set_log(move |level, message| match level {
            LogLevel::Info => inner.debug(format_args!("{message}")),
            _ => inner.write(level, format_args!("{message}")),
        });
        quiet
    }

    pub(crate) fn warn(&self, message: fmt::Arguments<'_>) {
        self.write(LogLevel::Warn, message);
    }

    pub(crate) fn info(&self, message: fmt::Arguments<'_>) {
        self.write(LogLevel::Info, message);
    }

    pub(crate) fn debug(&self, message: fmt::Arguments<'_>) {
        self.write(LogLevel::Debug, message);
    }

    /// Writes a warning that must be seen, unless one with this key was written.
    #[cold]
    pub(crate) fn warn_once(&self, key: impl Hash, message: fmt::Arguments<'_>) {
        let key = BuildHasherDefault::<DefaultHasher>::new().hash_one(key);
        // A program without a logger may open a pool for each request. In a forked child, the owner of this lock may not exist.
        static OF_PROCESS: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());
        let is_first = match self.log.is_none().then(|| OF_PROCESS.try_lock()).flatten() {
            Some(mut warned) => warned.len() < MOST_WARNED && warned.insert(key),
            None => {
                let mut warned = self.warned.lock();
                warned.len() < MOST_WARNED && warned.insert(key)
            }
        };
        if is_first {
            self.warn_anyway(&message.to_string());
        }
    }

    /// Tells of an error that no call returns. `may_write` is false if its statement is known to have changed nothing.
    pub(crate) fn unseen(&self, error: &Error, may_write: bool) {
        let error = self.shown(error);
        let message = format!("a query whose rows were dropped has failed: {error}");
        match may_write {
            true => self.warn_anyway(&message),
            false => self.info(format_args!("{message}")),
        }
    }

    /// Reports an event. The library holds no lock meanwhile.
    pub(crate) fn event(&self, event: Event<'_>) {
        if let Some(tell) = &self.event {
            tell(event);
        }
    }

    /// Writes a warning that must be seen. If the program takes no messages, it goes to standard error.
    pub(crate) fn warn_anyway(&self, message: &str) {
        if self.log.is_some() || log::max_level() != log::LevelFilter::Off {
            return self.warn(format_args!("{message}"));
        }
        // There is no other place to tell of a failure.
        let _ = std::io::stderr().write_all(format!("quorate: {message}\n").as_bytes());
    }

    pub(crate) fn write(&self, level: LogLevel, message: fmt::Arguments<'_>) {
        match &self.log {
            Some(log) => log(level, &message.to_string()),
            None => log::log!(target: "quorate", level.into(), "{message}"),
        }
    }
}
