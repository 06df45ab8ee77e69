//! Messages and events, which go to the callbacks of a pool, or else to the `log` facade.

use std::fmt;
use std::sync::Arc;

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
    /// Details that help to find a fault.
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
    /// Another node became the leader, with Picodata of the raft group. Holds its address.
    Leader(&'a str),
    /// The list of the cluster's nodes has changed. Holds the number of nodes now.
    Nodes(usize),
    /// An instance of Picodata is new.
    InstanceCame(&'a Instance),
    /// An instance of Picodata is gone. Holds the instance as it was last.
    InstanceWent(&'a Instance),
    /// An instance of Picodata has another address.
    InstanceMoved {
        /// The instance as it is now.
        instance: &'a Instance,
        /// The previous address.
        from: &'a str,
    },
    /// An instance of Picodata has another state.
    InstanceState {
        /// The instance as it is now.
        instance: &'a Instance,
        /// The previous state.
        from: &'a InstanceState,
    },
    /// An instance of Picodata became the master of its replicaset, or no longer is.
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

type LogFn = dyn Fn(LogLevel, &str) + Send + Sync;
type EventFn = dyn Fn(Event<'_>) + Send + Sync;

/// The destination of the messages and events of one pool.
#[derive(Clone, Default)]
pub(crate) struct Logger {
    log: Option<Arc<LogFn>>,
    event: Option<Arc<EventFn>>,
}

impl Logger {
    pub(crate) fn set_log(&mut self, log: impl Fn(LogLevel, &str) + Send + Sync + 'static) {
        self.log = Some(Arc::new(log));
    }

    pub(crate) fn set_event(&mut self, event: impl Fn(Event<'_>) + Send + Sync + 'static) {
        self.event = Some(Arc::new(event));
    }

    /// Returns the same logger without its events.
    pub(crate) fn without_events(&self) -> Logger {
        Logger {
            log: self.log.clone(),
            event: None,
        }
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

    /// Reports an event. The library holds no lock meanwhile.
    pub(crate) fn event(&self, event: Event<'_>) {
        if let Some(tell) = &self.event {
            tell(event);
        }
    }

    pub(crate) fn write(&self, level: LogLevel, message: fmt::Arguments<'_>) {
        match &self.log {
            Some(log) => log(level, &message.to_string()),
            None => log::log!(target: "quorate", level.into(), "{message}"),
        }
    }
}
