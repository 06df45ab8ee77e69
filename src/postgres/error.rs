//! Converts the errors of a server to those of this library, and says how the session reacts. `outcome` decides what
//! became of the statement.

use crate::error::{Error, ErrorField, ErrorKind, Outcome, Result};
use crate::postgres::outcome::{Atomicity, Evidence};
use crate::postgres::picodata::outcome::{self as picodata, INTERNAL_ERROR};
use crate::postgres::server_error::ServerError;
use crate::sql;
use crate::sql::{Dialect, Placeholders};

/// The SQLSTATE for an unknown prepared statement: after DISCARD ALL or DEALLOCATE, and behind a pooler that has
/// passed the session on to another connection.
const FORGOTTEN: &str = "26000";

/// A failed request.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) error: Error,
    pub(crate) cause: Cause,
}

/// The cause of a failed request, which decides how the session reacts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The call ended first: its deadline passed, or it was cancelled. The response may still arrive.
    CallEnded,
    /// The server returned an error, and the session can go on.
    Answered,
    /// The server reported that the prepared statement is outdated.
    Stale,
    /// Nothing was sent, because a parameter cannot be.
    Unsendable,
    /// The connection broke, or the state of the server is unknown.
    Broken,
}

impl Failure {
    fn new(error: Error, cause: Cause) -> Self {
        Failure { error, cause }
    }

    pub(crate) fn broken(error: Error) -> Self {
        Failure::new(error, Cause::Broken)
    }

    /// Returns the failure of a request with a parameter that cannot be sent.
    pub(crate) fn unsendable(error: Error) -> Self {
        Failure::new(error, Cause::Unsendable)
    }

    /// Returns the failure of a wait for the socket: the call or the connection has ended.
    pub(crate) fn waiting(error: Error) -> Self {
        let cause = match error.kind() {
            ErrorKind::Disconnected | ErrorKind::Tls | ErrorKind::Protocol => Cause::Broken,
            _ => Cause::CallEnded,
        };
        Failure::new(error, cause)
    }

    /// Parses the body of an ErrorResponse that belongs to no statement which is known.
    ///
    /// # Errors
    ///
    /// The body cannot be parsed, which breaks the connection.
    pub(crate) fn of_response(body: &[u8]) -> Result<Self, Self> {
        let answer = ServerError::parse(body).map_err(Failure::broken)?;
        Ok(Failure::answered(&answer, &Evidence::NO_STATEMENT))
    }

    /// Returns the failure of a request to which the server returned an error, after `evidence`.
    #[cold]
    pub(crate) fn answered(answer: &ServerError, evidence: &Evidence) -> Self {
        let cause = match answer {
            _ if answer.is_fatal => Cause::Broken,
            _ if is_stale(answer, evidence) => Cause::Stale,
            _ => Cause::Answered,
        };
        let mut error = statement_error(answer, evidence.outcome(answer));
        if evidence.cannot_write() && picodata::is_over_limit(&error) {
            error =
                error.and("the method `scan` reads any number of rows of a table, page by page");
        }
        Failure::new(error, cause)
    }

    /// Reports whether the server has returned the error, and the session can go on.
    pub(crate) fn is_answer(&self) -> bool {
        matches!(self.cause, Cause::Answered | Cause::Stale)
    }
}

/// How the caller's text of a statement is written: the style of its placeholders, and the rules that it follows.
pub(crate) type Written = (Placeholders, Dialect);

/// Corrects the position in an error about the caller's text: the server counts in the text that it was sent.
#[cold]
pub(crate) fn placed(error: Error, sql: &str, (style, dialect): Written) -> Error {
    let Some(text) = error.field(ErrorField::Position) else {
        return error;
    };
    if style == Placeholders::Native {
        return error;
    }
    let place = text.parse().ok();
    let place = place.and_then(|place| sql::original_position(sql, style, dialect, place));
    match place {
        Some(place) => error.with_field(ErrorField::Position, place.to_string()),
        None => error.without_field(ErrorField::Position),
    }
}

/// Returns the error of a statement from the server's error.
///
/// | SQLSTATE | kind |
/// | --- | --- |
/// | class 08, 57P01, 57P02, 57P05 | `Disconnected` |
/// | 08P01 | `Protocol` |
/// | 57P03, 53300 | `Connect`: the server accepts no connection now |
/// | class 28 | `Authentication` |
/// | class 23, 40002 | `Constraint` |
/// | 40000, 40001, 40P01, 55P03 | `Busy` |
/// | class 0A | `Unsupported` |
/// | XX000 | by Picodata's text |
/// | all others | `Database` |
///
/// Source of the codes: PostgreSQL's manual, appendix A.
fn statement_error(answer: &ServerError, outcome: Outcome) -> Error {
    let code = &*answer.code;
    let message = match code {
        INTERNAL_ERROR => picodata::innermost(&answer.message),
        _ => answer.message.clone(),
    };
    let kind = match code {
        "57P03" | "53300" => ErrorKind::Connect,
        "57P01" | "57P02" | "57P05" => ErrorKind::Disconnected,
        "08P01" => ErrorKind::Protocol,
        "40000" | "40001" | "40P01" | "55P03" => ErrorKind::Busy,
        "40002" => ErrorKind::Constraint,
        INTERNAL_ERROR => picodata::kind(answer, &message, outcome != Outcome::Unknown),
        _ => match answer.class() {
            "08" => ErrorKind::Disconnected,
            "0A" => ErrorKind::Unsupported,
            "23" => ErrorKind::Constraint,
            "28" => ErrorKind::Authentication,
            _ => ErrorKind::Database,
        },
    };
    let whole = (message != answer.message).then_some(&*answer.message);
    let mut error = Error::new(kind, message)
        .with_outcome(outcome)
        .with_sqlstate(code)
        .with_fields(answer.fields.clone());
    if let Some(detail) = answer.detail.as_deref().or(whole) {
        error = error.with_detail(detail);
    }
    let pooler = (code == FORGOTTEN).then_some(
        "behind a pooler that gives each transaction another connection, set the option statement_cache to 0",
    );
    if let Some(hint) = answer.hint.as_deref().or(pooler) {
        error = error.with_hint(hint);
    }
    error
}

/// Reports whether an error is due to a transient state of Picodata's instances, and nothing was applied.
///
/// PostgreSQL needs no such retry: it waits for locks itself, for as long as its settings say.
pub(crate) fn is_transient(error: &Error) -> bool {
    error.kind() == ErrorKind::Busy
        && error.outcome() == Outcome::Rejected
        && error.sqlstate() == Some(INTERNAL_ERROR)
}

/// Reports whether an error says that the prepared statement is outdated.
///
/// PostgreSQL finds that out when it binds the statement. The same codes from a statement that has begun to run are its
/// own errors: the server analyses the query in CREATE VIEW only then, and a function may raise any code.
fn is_stale(answer: &ServerError, evidence: &Evidence) -> bool {
    if let Atomicity::Picodata(_) = evidence.atomicity {
        return picodata::is_stale(answer);
    }
    match &*answer.code {
        _ if evidence.has_begun => false,
        FORGOTTEN => true,
        // "cached plan must not change result type": other errors share the code, but not the name of the routine.
        "0A000" => answer.fields.get(ErrorField::Routine) == Some("RevalidateCachedQuery"),
        // After the type of a column has changed, the server analyses the text again, with the old types of its
        // parameters: "operator does not exist: text = integer". An error in a function that the statement calls has the
        // function's text.
        "42725" | "42804" | "42846" | "42883" => {
            answer.has(ErrorField::Position) && !answer.has(ErrorField::InternalQuery)
        }
        _ => false,
    }
}
