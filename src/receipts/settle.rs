//! Settles a commit whose answer was lost.
//!
//! The request may still be on its way, so looking is not enough. The receipt is closed first, by a write: only a leader
//! can commit that, it waits for a commit that is under way, and it makes a later one fail. The row is final then.

use std::sync::Arc;
use std::time::Duration;

use crate::config::Config;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::{Attempt, Backend, Route, Session, Target, read_rows};
use crate::pool::inner::retry_backoff;
use crate::pool::opening::run_on_connect;
use crate::receipts::store::Owned;
use crate::receipts::table::{self, KEPT, NAME, READ_ONLY, Table, is_missing_table, results};
use crate::receipts::token::{Receipt, Token};
use crate::sql::{Dialect, Facts};
use crate::value::ValueRef;

/// How long the first attempt may take. Each one that reaches its limit doubles that of the next. A leader that has
/// stopped answers nothing, while another one may be elected soon.
const FIRST_ATTEMPT: Duration = Duration::from_secs(1);

const UNANSWERED: &str = "the server has not answered";
const UNTOLD: &str = "no leader has told the outcome";

/// The commit that is asked about.
#[derive(Clone, Copy)]
pub(super) struct Question<'a> {
    pub(super) receipt: Receipt,
    /// `None` if it has to be looked for.
    pub(super) table: Option<&'a Table>,
    /// On dqlite, if the commit itself was to insert the row: the version of the schema that it would have left.
    pub(super) schema_version: Option<i64>,
}

impl<'a> Question<'a> {
    pub(super) fn about(owned: &'a Owned) -> Self {
        Question {
            receipt: owned.receipt,
            table: Some(&owned.table),
            schema_version: None,
        }
    }
}

/// Reports whether the write or the commit of a token was applied. The errors are those of [`settle`].
pub(crate) fn is_applied(
    backend: &dyn Backend,
    config: &Config,
    token: Token,
    call: &Call<'_>,
) -> Result<bool> {
    let question = Question {
        receipt: token.receipt,
        table: None,
        schema_version: None,
    };
    Ok(
        match (settle(backend, config, question, call)?, token.write) {
            (Some(recorded), Some(write)) => {
                results(&recorded)?.iter().any(|(index, _)| *index == write)
            }
            (recorded, _) => recorded.is_some(),
        },
    )
}

/// Returns the recorded results if the commit was applied, and `None` if it was not and never will be.
///
/// # Errors
///
/// No leader has answered before the end of the call, or the receipt has expired. The outcome is `Unknown`.
pub(super) fn settle(
    backend: &dyn Backend,
    config: &Config,
    question: Question<'_>,
    call: &Call<'_>,
) -> Result<Option<String>> {
    until_told(backend, config, call, |session, call| {
        ask(session, config, question, call)
    })
}

/// Asks in one new session after the other, until there is an answer. The outcome of an error is `Unknown`.
pub(super) fn until_told<R>(
    backend: &dyn Backend,
    config: &Config,
    call: &Call<'_>,
    ask: impl Fn(&mut dyn Session, &Call<'_>) -> Result<R>,
) -> Result<R> {
    let (mut backoff, mut limit) = (retry_backoff(), FIRST_ATTEMPT);
    let mut before = None;
    let error = loop {
        let attempt = call.at_most(Deadline::after(limit));
        let ask = |session: &mut dyn Session| ask(session, &attempt);
        let error = match with_session(backend, config, &attempt, ask) {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        if attempt.deadline.has_passed() {
            limit = limit.saturating_mul(2);
        }
        // Closing a receipt twice does no harm.
        let error = error.into_rolled_back();
        let is_passing = error.is_retryable() || error.sqlstate() == Some(READ_ONLY);
        if !is_passing {
            break error;
        }
        if let Err(end) = backoff.pause(call) {
            let reason = before.filter(|_| error.kind() == ErrorKind::Timeout);
            let reason = reason.unwrap_or(error);
            break match reason.message() == end.message() {
                true => end.and(UNTOLD),
                false => end.and(format_args!("{UNTOLD}: {reason}")),
            };
        }
        before = Some(error);
    };
    Err(error.with_outcome(Outcome::Unknown))
}

/// Returns the limits of the wait for the answer to a commit: half of the time that is left. A server that has stopped
/// sends no error, and the other half is for asking its successor.
pub(super) fn for_answer<'c>(call: &Call<'c>) -> Call<'c> {
    call.first_half()
}

/// Returns the result of a write whose answer was lost with `error`, from what its receipt has told.
pub(super) fn after_settling<R>(told: Result<Option<R>>, error: Error, token: &str) -> Result<R> {
    match told {
        Ok(Some(result)) => Ok(result),
        Ok(None) => Err(match error.kind() {
            // Only the wait for the answer has ended, not the call.
            ErrorKind::Timeout => Error::new(ErrorKind::Disconnected, UNANSWERED),
            _ => error,
        }
        .with_outcome(Outcome::Rejected)
        .and("its receipt shows that the write was not applied")),
        Err(end) if end.ends_call() => {
            let cause = match error.kind() {
                ErrorKind::Timeout => UNANSWERED,
                _ => error.message(),
            };
            Err(end.context(cause).with_token(token))
        }
        Err(other) => Err(error.and(other.message()).with_token(token)),
    }
}

fn ask(
    session: &mut dyn Session,
    config: &Config,
    question: Question<'_>,
    call: &Call<'_>,
) -> Result<Option<String>> {
    if !session.has_transactions() {
        return Err(expired());
    }
    let tables = match question.table {
        Some(table) => vec![table.clone()],
        None => Table::all(session, config.dialect(), call)?,
    };
    for table in tables {
        let row = match close_and_read(session, &table, question, call) {
            Err(error) if is_missing_table(&error) => None,
            row => row?,
        };
        match row {
            Some((number, results)) if number == question.receipt.number => {
                return Ok(Some(results));
            }
            Some((number, _)) if number < question.receipt.number => return Ok(None),
            _ => {}
        }
    }
    Err(expired())
}

/// Closes a receipt, and returns its number and its results if it has a row.
fn close_and_read(
    session: &mut dyn Session,
    table: &Table,
    question: Question<'_>,
    call: &Call<'_>,
) -> Result<Option<(i64, String)>> {
    let id = question.receipt.id;
    let mut exec = |sql: String, facts| table::write(session, &sql, facts, true, call);
    match question.schema_version {
        // If the table is missing, the commit was to create it, so the version is at most the same afterwards.
        Some(version) => {
            exec(Table::create(Dialect::Sqlite), Facts::CREATE_TABLE)?;
            exec(table.insert_uncommitted(id, version), Facts::WRITE)?;
        }
        // The first row is closed first, so that it expires first.
        None if id < 0 => {
            exec(table.close(!id), Facts::WRITE)?;
            exec(table.insert_second(id), Facts::WRITE)?;
        }
        None => {}
    }
    exec(table.close(id), Facts::WRITE)?;
    let mut found = None;
    read_rows(session, &table.read(id), call, |row| {
        if let [ValueRef::Int(number), ValueRef::Text(results)] = row {
            found = Some((*number, (*results).to_owned()));
        }
    })?;
    Ok(found)
}

pub(super) fn expired() -> Error {
    let days = KEPT.as_secs() / (24 * 3600);
    Error::new(
        ErrorKind::NoRows,
        format!(
            "the table {NAME} has no receipt for the token, so the outcome cannot be determined: a receipt expires after \
             {days} days, and is only in the database that was written to, until a restore replaces that; look for the rows themselves"
        ),
    )
}

/// Calls `work` with a session of its own, which needs no permit: the callers that hold them all may be waiting for it.
pub(super) fn with_session<R>(
    backend: &dyn Backend,
    config: &Config,
    call: &Call<'_>,
    work: impl FnOnce(&mut dyn Session) -> Result<R>,
) -> Result<R> {
    let (endpoint, mut session) = open_session(backend, config, call)?;
    let done = work(&mut *session);
    session.close();
    done.inspect_err(|error| {
        backend.report(&endpoint, error);
    })
}

/// Returns such a session, and its endpoint.
pub(super) fn open_session(
    backend: &dyn Backend,
    config: &Config,
    call: &Call<'_>,
) -> Result<(Arc<str>, Box<dyn Session>)> {
    let none = || Error::new(ErrorKind::Connect, "no server can be reached");
    let route = backend.route(&Target::ANY, call)?.ok_or_else(none)?;
    open_at(backend, config, route, call)
}

/// Like [`open_session`], on the endpoint of a route.
pub(super) fn open_at(
    backend: &dyn Backend,
    config: &Config,
    route: Route,
    call: &Call<'_>,
) -> Result<(Arc<str>, Box<dyn Session>)> {
    let session = match route.session {
        Some(session) => Ok(session),
        None => backend.connect(&route.endpoint, Attempt::ALONE, call),
    };
    let ready = session.and_then(|mut session| {
        match run_on_connect(&config.pool.on_connect, &mut *session, call) {
            Ok(()) => Ok(session),
            Err(error) => {
                session.close();
                Err(error)
            }
        }
    });
    let session = ready.inspect_err(|error| {
        backend.report(&route.endpoint, error);
    })?;
    Ok((route.endpoint, session))
}
