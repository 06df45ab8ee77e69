//! What is known of a statement that has ended, and what of that may be shown.

use std::time::{Duration, SystemTime};

use crate::error::{Error, ErrorKind};
use crate::logging::without_values;
use crate::sql::{self, Dialect};
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

/// The most bytes of a statement, and of a value, that a span or a line of the log shows.
const SHOWN_TEXT: usize = 4096;
const SHOWN_VALUE: usize = 256;

/// A statement that has finished; see [`Config::set_statement_hook`](crate::Config::set_statement_hook).
#[derive(Debug)]
#[non_exhaustive]
pub struct Report<'a> {
    /// The SQL string, as the application passed it.
    pub sql: &'a str,
    /// The parameters, if the option `report_values` is on. Always `None` for `exec_many`, and for statements run
    /// through the `client` module.
    pub params: Option<ParamsRef<'a>>,
    /// The number of sets of parameters: 1, or the rows in one round trip of [`exec_many`](crate::Connection::exec_many).
    pub sets: u64,
    /// When the call began.
    pub started: SystemTime,
    /// How long the statement took. For a query, this lasts until its rows were read or closed.
    pub duration: Duration,
    /// The part of `duration` that it took to get a connection: to wait for one, to find the leader, to connect.
    pub wait: Duration,
    /// The address of the node or instance of the last attempt. Empty if that attempt got no connection.
    pub node: &'a str,
    /// How many times the statement was retried.
    pub retries: u32,
    /// The number of rows that were read.
    pub rows_returned: u64,
    /// The number of rows that were inserted, changed or deleted. `None` after an error, and if the rows or the result with
    /// that count were not read.
    pub rows_changed: Option<u64>,
    /// The error, with the outcome of the statement; `None` after success.
    pub error: Option<&'a Error>,
    /// Whether the write was part of a group commit.
    pub is_grouped: bool,
    /// Whether the response to the write was lost, and its receipt showed that it was applied.
    pub is_settled: bool,
    /// `dqlite`, `picodata` or `postgresql`.
    pub system: &'static str,
    /// The name of the database.
    pub database: &'a str,
    pub(crate) dialect: Dialect,
    pub(crate) has_values: bool,
    /// The first of the attempts that were retried.
    pub(crate) attempts: &'a [FailedAttempt],
}

/// An attempt after which its statement was retried.
#[derive(Debug)]
pub(crate) struct FailedAttempt {
    /// The time since the call began.
    pub(crate) after: Duration,
    pub(crate) node: String,
    pub(crate) kind: ErrorKind,
}

impl Report<'_> {
    /// Returns the text, without its literals and comments unless values are wanted.
    pub(super) fn shown_sql(&self) -> String {
        match self.has_values {
            true => shortened(self.sql, SHOWN_TEXT),
            false if self.dialect.is_postgres() => {
                sql::redacted(self.sql, self.dialect, SHOWN_TEXT)
            }
            // The first step limits the length.
            false => sql::without_values(&sql::redacted(self.sql, self.dialect, SHOWN_TEXT)),
        }
    }

    /// Returns each parameter as a text, with its name or its position, which counts from 0.
    pub(super) fn shown_params(&self) -> Vec<(String, String)> {
        match self.params {
            None => Vec::new(),
            Some(ParamsRef::Positional(values)) => {
                let each = values.iter().enumerate();
                each.map(|(index, value)| (index.to_string(), shown(value)))
                    .collect()
            }
            Some(ParamsRef::Named(values)) => {
                let each = values.iter();
                each.map(|(name, value)| ((*name).to_owned(), shown(value)))
                    .collect()
            }
        }
    }

    /// Returns the error as a text. A message that may repeat a value is left out unless values are wanted.
    pub(super) fn shown_error(&self) -> Option<String> {
        let error = self.error?;
        let rest = without_values(error).filter(|_| !self.has_values);
        Some(rest.unwrap_or_else(|| shortened(&error.to_string(), SHOWN_TEXT)))
    }
}

/// Returns the name of a kind or an outcome as Python and C spell it: `pool_timeout`.
pub(super) fn name_of(variant: impl std::fmt::Debug) -> String {
    let mut name = String::new();
    for letter in format!("{variant:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}

pub(super) fn shortened(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    let start = (0..=limit).rev().find_map(|end| text.get(..end));
    format!("{}…", start.unwrap_or_default())
}

fn shown(value: &ValueRef<'_>) -> String {
    match value.untyped() {
        ValueRef::Null => "NULL".to_owned(),
        ValueRef::Bool(truth) => truth.to_string(),
        ValueRef::Int(number) => number.to_string(),
        ValueRef::Float(number) => format!("{number:?}"),
        ValueRef::Text(text)
        | ValueRef::Decimal(text)
        | ValueRef::Json(text)
        | ValueRef::Typed(_, text) => shortened(text, SHOWN_VALUE),
        ValueRef::Blob(bytes) => {
            let start = bytes.iter().take(SHOWN_VALUE);
            let digits: String = start.map(|byte| format!("{byte:02x}")).collect();
            shortened(&format!("\\x{digits}"), SHOWN_VALUE)
        }
        ValueRef::Timestamp(time) => format!("{time:?}"),
        ValueRef::Date(day) => format!("{day:?}"),
        ValueRef::Uuid(id) => id.to_string(),
    }
}
