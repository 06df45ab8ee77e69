//! The error type of the library: what went wrong, what happened to the statement, and which node reported it.

mod kind;
mod places;
mod rows;

use std::error::Error as StdError;
use std::sync::Arc;
use std::{fmt, io};

pub(crate) use crate::error::kind::Fields;
pub use crate::error::kind::{ErrorField, ErrorKind, Outcome};
pub(crate) use crate::error::places::name_nodes_by;
pub use crate::error::rows::{RowOutcome, RowOutcomes, RowRange};

/// The result of every fallible call of this library.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why one of several nodes could not handle a call.
#[derive(Debug)]
pub struct NodeCause {
    /// The address that was tried.
    pub node: String,
    /// The error that the node returned, or the reason why it could not be asked.
    pub error: Error,
}

impl NodeCause {
    pub(crate) fn copy(&self) -> Self {
        NodeCause {
            node: self.node.clone(),
            error: self.error.copy(),
        }
    }
}

/// An error of this library. It is one pointer wide.
///
/// [`kind`](Error::kind) returns what went wrong, and [`outcome`](Error::outcome) what happened to the statement.
/// [`code`](Error::code) and [`sqlstate`](Error::sqlstate) return the server's own codes, and [`field`](Error::field)
/// the constraint, the table or the position in the statement. [`node`](Error::node) returns the node that was asked
/// and, if there were several, [`causes`](Error::causes) the error of each. No error contains a password or a key.
///
/// ```no_run
/// # use quorate::{ErrorKind, Outcome, Pool};
/// # fn put(pool: &Pool) {
/// match pool.exec("INSERT INTO item (id, name) VALUES (?, ?)", (7, "brick")) {
///     Ok(done) => println!("{} row written", done.rows_affected),
///     Err(error) if error.kind() == ErrorKind::Constraint => println!("there is one: {}", error.message()),
///     Err(error) if error.is_retryable() => println!("not written, and may be tried again: {error}"),
///     Err(error) if error.outcome() == Outcome::Unknown => println!("perhaps written, look first: {error}"),
///     Err(error) => println!("not written: {error}"),
/// }
/// # }
/// ```
pub struct Error {
    detail: Box<Detail>,
}

struct Detail {
    kind: ErrorKind,
    outcome: Outcome,
    message: String,
    detail: Option<String>,
    hint: Option<String>,
    code: Option<i32>,
    /// The message that came with the code, without what was added later.
    code_message: Option<String>,
    sqlstate: Option<String>,
    fields: Fields,
    token: Option<String>,
    rows: Option<RowOutcomes>,
    node: Option<String>,
    causes: Vec<NodeCause>,
    source: Option<Box<dyn StdError + Send + Sync>>,
    /// Whether this process or its machine has run out of a resource.
    is_local: bool,
    /// The index of the statement of a batch that kept the batch from being sent.
    item: Option<usize>,
    /// Whether the connection ended without a word while the server prepared a text.
    has_suspect_text: bool,
    /// Whether another call reports it, so that to retry that call would not run the statement again.
    is_of_previous: bool,
    /// Whether a write may have stopped halfway and was not undone, which it has not asked for as by OR FAIL.
    is_torn: bool,
    /// Whether the message names a cause that the words of the kind do not.
    has_own_cause: bool,
}

impl Error {
    /// Creates an error of `kind` with the outcome [`Outcome::NotSent`].
    ///
    /// The message is a lower-case sentence without a full stop that names the cause and, if there is one, the fix.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Error {
            detail: Box::new(Detail {
                kind,
                outcome: Outcome::NotSent,
                message: message.into(),
                detail: None,
                hint: None,
                code: None,
                code_message: None,
                sqlstate: None,
                fields: Fields::default(),
                token: None,
                rows: None,
                node: None,
                causes: Vec::new(),
                source: None,
                is_local: false,
                item: None,
                has_suspect_text: false,
                is_of_previous: false,
                is_torn: false,
                has_own_cause: false,
            }),
        }
    }

    /// Creates the error of a call that got no connection, with the error of each attempt. `several` is its message
    /// unless all attempts failed to reach one server, which need not belong to a cluster.
    pub(crate) fn unreachable(several: &str, causes: Vec<NodeCause>) -> Self {
        let is_one = causes.first().is_some_and(|first| {
            let mut causes = causes.iter();
            causes.all(|cause| cause.node == first.node && cause.error.kind() == ErrorKind::Connect)
        });
        let message = match is_one {
            true => "the server cannot be reached",
            false => several,
        };
        Error::new(ErrorKind::Connect, message).with_causes(causes)
    }

    /// Sets the index of the statement that kept a batch from being sent.
    pub(crate) fn with_item(mut self, index: usize) -> Self {
        self.detail.item = Some(index);
        self
    }

    /// Returns the index of the statement that kept a batch from being sent.
    pub(crate) fn item(&self) -> Option<usize> {
        self.detail.item
    }

    /// Like [`item`](Error::item), for a caller that names the statement in the message itself.
    pub(crate) fn take_item(&mut self) -> Option<usize> {
        self.detail.item.take()
    }

    /// Sets whether the text of the statement may have crashed the server, which was preparing it.
    pub(crate) fn with_suspect_text(mut self, is_suspect: bool) -> Self {
        self.detail.has_suspect_text = is_suspect;
        self
    }

    /// Reports whether the text may have crashed the server before it was run.
    pub(crate) fn has_suspect_text(&self) -> bool {
        self.detail.has_suspect_text && self.detail.outcome != Outcome::Unknown
    }

    /// Reports whether a session has failed for its credentials or a certificate. Another server may have no such objection.
    pub(crate) fn refuses_session(&self) -> bool {
        matches!(self.kind(), ErrorKind::Authentication | ErrorKind::Tls)
    }

    /// Changes the kind.
    pub(crate) fn with_kind(mut self, kind: ErrorKind) -> Self {
        self.detail.kind = kind;
        self
    }

    /// Sets what happened to the statement.
    pub fn with_outcome(mut self, outcome: Outcome) -> Self {
        self.detail.outcome = outcome;
        self
    }

    /// Sets the text that the server sent in addition to the message.
    pub fn with_detail(mut self, text: impl Into<String>) -> Self {
        self.detail.detail = Some(text.into());
        self
    }

    /// Sets the server's suggestion for solving the problem.
    pub fn with_hint(mut self, text: impl Into<String>) -> Self {
        self.detail.hint = Some(text.into());
        self
    }

    /// Sets the server's own number for the error.
    pub fn with_code(mut self, code: i32) -> Self {
        self.detail.code = Some(code);
        self.detail.code_message = Some(self.detail.message.clone());
        self
    }

    /// Returns the message that came with the code, without the context and the advice of this library.
    pub(crate) fn code_message(&self) -> Option<&str> {
        self.detail.code_message.as_deref()
    }

    /// Sets the five-character SQLSTATE.
    pub fn with_sqlstate(mut self, sqlstate: impl Into<String>) -> Self {
        self.detail.sqlstate = Some(sqlstate.into());
        self
    }

    /// Sets a field of the server's error.
    pub fn with_field(mut self, field: ErrorField, text: impl Into<String>) -> Self {
        self.detail.fields.set(field, text);
        self
    }

    /// Sets all fields of the server's error.
    pub(crate) fn with_fields(mut self, fields: Fields) -> Self {
        self.detail.fields = fields;
        self
    }

    /// Removes a field of the server's error.
    pub(crate) fn without_field(mut self, field: ErrorField) -> Self {
        self.detail.fields.remove(field);
        self
    }

    /// Sets the token by which the outcome, which is unknown, can be asked for later.
    pub(crate) fn with_token(mut self, token: &str) -> Self {
        self.detail.token = Some(token.to_owned());
        self.with_outcome(Outcome::Unknown)
    }

    /// Sets the node that was asked, unless a lower layer has already set it.
    pub fn with_node(mut self, node: impl Into<String>) -> Self {
        self.detail.node.get_or_insert_with(|| node.into());
        self
    }

    /// Sets the error of each node that was asked.
    pub fn with_causes(mut self, mut causes: Vec<NodeCause>) -> Self {
        for NodeCause { node, error } in &mut causes {
            // The address is shown before the error, which would repeat it.
            error.detail.node.take_if(|own| own == node);
        }
        self.detail.causes = causes;
        self
    }

    /// Sets the underlying error.
    pub fn with_source(mut self, source: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        let source = source.into();
        self.detail.is_local |= is_shortage(&*source);
        self.detail.source = Some(source);
        self
    }

    /// Returns the same error without its source, for a second caller.
    pub(crate) fn copy(&self) -> Self {
        let detail = &*self.detail;
        Error {
            detail: Box::new(Detail {
                kind: detail.kind,
                outcome: detail.outcome,
                message: detail.message.clone(),
                detail: detail.detail.clone(),
                hint: detail.hint.clone(),
                code: detail.code,
                code_message: detail.code_message.clone(),
                sqlstate: detail.sqlstate.clone(),
                fields: detail.fields.clone(),
                token: detail.token.clone(),
                rows: detail.rows.clone(),
                node: detail.node.clone(),
                causes: detail.causes.iter().map(NodeCause::copy).collect(),
                source: None,
                is_local: detail.is_local,
                item: detail.item,
                has_suspect_text: detail.has_suspect_text,
                is_of_previous: detail.is_of_previous,
                is_torn: detail.is_torn,
                has_own_cause: detail.has_own_cause,
            }),
        }
    }

    /// Sets the outcome of a statement that has run, if the error is that the caller could not convert its row.
    pub(crate) fn with_run_outcome(self, outcome: Outcome) -> Self {
        match self.kind() {
            ErrorKind::Conversion => self.with_outcome(outcome),
            _ => self,
        }
    }

    /// Returns the error for work that was undone as a whole: its outcome is not unknown, even if that of
    /// the failed statement was.
    pub(crate) fn into_rolled_back(self) -> Self {
        match self.outcome() {
            Outcome::Unknown => self.with_outcome(Outcome::NotSent),
            _ => self,
        }
    }

    /// Returns the error of unread rows, for the next call on their connection.
    pub(crate) fn of_previous_statement(mut self) -> Self {
        self.detail.is_of_previous = true;
        self.and("this error is from the previous statement, whose rows were not all read")
    }

    /// Records that the transaction may have a part of the write.
    pub(crate) fn torn(mut self) -> Self {
        self.detail.is_torn = true;
        self
    }

    /// Has the text of the error leave out the words of its kind, which then only says how to react.
    pub(crate) fn with_own_cause(mut self) -> Self {
        self.detail.has_own_cause = true;
        self
    }

    pub(crate) fn is_torn(&self) -> bool {
        self.detail.is_torn
    }

    /// Appends a semicolon and `text` to the message.
    pub(crate) fn and(mut self, text: impl fmt::Display) -> Self {
        self.detail.message = format!("{}; {text}", self.detail.message);
        self
    }

    /// Puts `context` and a colon before the message.
    pub fn context(mut self, context: impl fmt::Display) -> Self {
        self.detail.message = format!("{context}: {}", self.detail.message);
        self
    }

    /// Returns what went wrong.
    pub fn kind(&self) -> ErrorKind {
        self.detail.kind
    }

    /// Returns what happened to the statement.
    pub fn outcome(&self) -> Outcome {
        self.detail.outcome
    }

    /// Returns the sentence that says what happened, without the kind and the node that
    /// [`Display`](fmt::Display) puts before it.
    pub fn message(&self) -> &str {
        &self.detail.message
    }

    /// Returns the text that the server sent in addition to the message, if any. This is PostgreSQL's detail, such as
    /// `Key (id)=(1) already exists.`, or the whole of a Picodata message whose innermost cause is
    /// [`message`](Error::message).
    ///
    /// It may contain values of rows, and [`Display`](fmt::Display) does not write it.
    pub fn detail(&self) -> Option<&str> {
        self.detail.detail.as_deref()
    }

    /// Returns PostgreSQL's suggestion for solving the problem, if any.
    pub fn hint(&self) -> Option<&str> {
        self.detail.hint.as_deref()
    }

    /// Returns the server's own number for the error. For dqlite, this is SQLite's extended result code.
    pub fn code(&self) -> Option<i32> {
        self.detail.code
    }

    /// Returns SQLite's primary result code, which is the low byte of the extended one. Codes above SQLite's own
    /// range (dqlite's 1001 and the like) are returned whole.
    pub fn primary_code(&self) -> Option<i32> {
        self.detail.code.map(|code| {
            if (1000..1100).contains(&code) {
                code
            } else {
                code & 0xff
            }
        })
    }

    /// Returns the SQLSTATE, if the server has sent one (PostgreSQL's protocol does).
    pub fn sqlstate(&self) -> Option<&str> {
        self.detail.sqlstate.as_deref()
    }

    /// Returns a further field of PostgreSQL's error: the constraint, the table, the column, the position in
    /// the statement. Returns `None` if the server has not sent the field. Picodata sends only the severity,
    /// and dqlite no field at all.
    ///
    /// The internal query may contain values of rows. [`Display`](fmt::Display) writes none of the fields.
    ///
    /// ```
    /// # use quorate::{Error, ErrorField, ErrorKind};
    /// fn is_taken(error: &Error) -> bool {
    ///     error.field(ErrorField::Constraint) == Some("account_email_key")
    /// }
    /// # let error = Error::new(ErrorKind::Constraint, "").with_field(ErrorField::Constraint, "account_email_key");
    /// # assert!(is_taken(&error) && !is_taken(&Error::new(ErrorKind::Constraint, "")));
    /// ```
    pub fn field(&self, field: ErrorField) -> Option<&str> {
        self.detail.fields.get(field)
    }

    /// Returns all fields that the server has sent.
    pub(crate) fn fields(&self) -> &Fields {
        &self.detail.fields
    }

    /// Returns the token of a write whose outcome is unknown, with the option `exactly_once`. It can be stored, and any
    /// process can later pass it to [`Pool::settle`](crate::Pool::settle) to find out whether the write was applied.
    pub fn token(&self) -> Option<&str> {
        let token = self.detail.token.as_deref();
        token.filter(|_| self.outcome() == Outcome::Unknown)
    }

    /// Removes the token, from the error of more than the write that it stands for.
    pub(crate) fn without_token(mut self) -> Self {
        self.detail.token = None;
        self
    }

    /// Returns the address of the node that was asked.
    pub fn node(&self) -> Option<&str> {
        self.detail.node.as_deref()
    }

    /// Returns the error of each node if several were asked. Empty otherwise.
    pub fn causes(&self) -> &[NodeCause] {
        &self.detail.causes
    }

    pub(crate) fn into_causes(self) -> Vec<NodeCause> {
        self.detail.causes
    }

    /// Reports whether this process or its machine has run out of a resource (descriptors, ports,
    /// threads, memory), which says nothing about the server. If several nodes were asked, reports
    /// whether that is true for all of them.
    pub(crate) fn is_local(&self) -> bool {
        let causes = &self.detail.causes;
        self.detail.is_local
            || (!causes.is_empty() && causes.iter().all(|cause| cause.error.is_local()))
    }

    /// Reports whether the call can be retried without the risk that the statement is applied twice.
    ///
    /// True if nothing was applied (the outcome is not [`Outcome::Unknown`]) and the cause is transient: no leader, a
    /// broken connection, a lock, a deadline. False for a permanent cause, such as a constraint or a misuse.
    ///
    /// **In a transaction, it refers to the whole transaction**: true means that nothing of the transaction was
    /// applied, nor will be after a rollback, and that the transaction can be run again from its beginning, as
    /// [`Pool::transaction`](crate::Pool::transaction) does by itself. The message says so too. It is false if a part
    /// may have been applied: the commit was sent, or a statement had already ended the transaction.
    pub fn is_retryable(&self) -> bool {
        self.detail.outcome != Outcome::Unknown
            && !self.detail.is_of_previous
            && matches!(
                self.detail.kind,
                ErrorKind::Timeout
                    | ErrorKind::PoolTimeout
                    | ErrorKind::Connect
                    | ErrorKind::NoLeader
                    | ErrorKind::NotLeader
                    | ErrorKind::Disconnected
                    | ErrorKind::Busy
            )
    }

    /// Reports whether this is the end of a call, by its deadline or by a cancel, and no fault of a statement or a connection.
    pub(crate) fn ends_call(&self) -> bool {
        matches!(self.detail.kind, ErrorKind::Timeout | ErrorKind::Cancelled)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let detail = &*self.detail;
        if let Some(node) = &detail.node {
            write!(f, "{}: ", places::shown(node))?;
        }
        let is_repeated = detail.kind == ErrorKind::NotLeader && detail.message.contains("leader");
        match detail.message.as_str() {
            "" => f.write_str(detail.kind.as_str())?,
            message if is_repeated || detail.has_own_cause => f.write_str(message)?,
            message => write!(f, "{}: {message}", detail.kind.as_str())?,
        }
        // A query that finds no row has run to its end. What is unknown is only whether it was one that writes.
        if detail.outcome == Outcome::Unknown && detail.kind != ErrorKind::NoRows {
            match self.token() {
                Some(token) => write!(f, " (outcome unknown, token {token})")?,
                None => write!(f, " (outcome unknown)")?,
            }
        }
        for cause in &detail.causes {
            write!(f, "; {}: {}", places::shown(&cause.node), cause.error)?;
        }
        Ok(())
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let detail = &*self.detail;
        let mut out = f.debug_struct("Error");
        out.field("kind", &detail.kind);
        out.field("outcome", &detail.outcome);
        out.field("message", &detail.message);
        if let Some(detail) = &detail.detail {
            out.field("detail", detail);
        }
        if let Some(hint) = &detail.hint {
            out.field("hint", hint);
        }
        if let Some(code) = detail.code {
            out.field("code", &code);
        }
        if let Some(sqlstate) = &detail.sqlstate {
            out.field("sqlstate", sqlstate);
        }
        if !detail.fields.is_empty() {
            out.field("fields", &detail.fields);
        }
        if let Some(token) = self.token() {
            out.field("token", &token);
        }
        if let Some(node) = &detail.node {
            out.field("node", node);
        }
        if !detail.causes.is_empty() {
            out.field("causes", &detail.causes);
        }
        if let Some(source) = &detail.source {
            out.field("source", source);
        }
        out.finish()
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.detail
            .source
            .as_deref()
            .map(|source| source as &(dyn StdError + 'static))
    }
}

/// Reports whether an error means that this process has run out of a resource.
fn is_shortage(error: &(dyn StdError + 'static)) -> bool {
    if let Some(error) = error.downcast_ref::<Error>() {
        return error.is_local();
    }
    let shared = error.downcast_ref::<Arc<io::Error>>().map(|error| &**error);
    let Some(error) = error.downcast_ref::<io::Error>().or(shared) else {
        return false;
    };
    error.kind() == io::ErrorKind::OutOfMemory
        || matches!(
            error.raw_os_error(),
            Some(libc::EMFILE | libc::ENFILE | libc::ENOBUFS | libc::EADDRNOTAVAIL)
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_one_pointer_wide() {
        assert_eq!(size_of::<Error>(), size_of::<usize>());
    }

    #[test]
    fn display_names_node_kind_message_and_unknown_outcome() {
        let error = Error::new(ErrorKind::Disconnected, "connection reset by peer")
            .with_node("127.0.0.1:9001")
            .with_outcome(Outcome::Unknown);
        assert_eq!(
            error.to_string(),
            "127.0.0.1:9001: disconnected: connection reset by peer (outcome unknown)"
        );
    }

    #[test]
    fn the_first_node_named_is_kept() {
        let error = Error::new(ErrorKind::Connect, "refused")
            .with_node("a")
            .with_node("b");
        assert_eq!(error.node(), Some("a"));
    }

    #[test]
    fn unknown_is_never_retryable() {
        for kind in [ErrorKind::Timeout, ErrorKind::Disconnected, ErrorKind::Busy] {
            let error = Error::new(kind, "");
            assert!(error.is_retryable());
            assert!(!error.with_outcome(Outcome::Unknown).is_retryable());
        }
        assert!(!Error::new(ErrorKind::Constraint, "").is_retryable());
    }

    #[test]
    fn the_primary_code_is_the_low_byte_of_sqlite_codes() {
        let code = |code| {
            Error::new(ErrorKind::Database, "")
                .with_code(code)
                .primary_code()
        };
        assert_eq!(code(2067), Some(19));
        assert_eq!(code(10 | 40 << 8), Some(10));
        assert_eq!(code(1001), Some(1001));
    }

    #[test]
    fn local_resource_errors_are_distinguished_from_those_of_the_server() {
        let of = |code| {
            let source = io::Error::from_raw_os_error(code);
            Error::new(ErrorKind::Connect, "").with_source(source)
        };
        for code in [
            libc::EMFILE,
            libc::ENFILE,
            libc::ENOMEM,
            libc::ENOBUFS,
            libc::EADDRNOTAVAIL,
        ] {
            assert!(of(code).is_local(), "{code}");
            assert!(of(code).copy().is_local(), "{code}");
            let wrapped = Error::new(ErrorKind::NotLeader, "").with_source(of(code));
            assert!(wrapped.is_local(), "{code}");
        }
        for code in [libc::ECONNREFUSED, libc::ETIMEDOUT, libc::EAGAIN] {
            assert!(!of(code).is_local(), "{code}");
        }
        let all = |codes: [i32; 2]| {
            let causes = codes.map(|code| NodeCause {
                node: String::new(),
                error: of(code),
            });
            Error::new(ErrorKind::NoLeader, "").with_causes(causes.into())
        };
        assert!(all([libc::EMFILE, libc::ENFILE]).is_local());
        assert!(!all([libc::EMFILE, libc::ECONNREFUSED]).is_local());
    }
}
