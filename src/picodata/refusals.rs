//! Tells the errors of connecting apart: which of them another instance, or a later attempt, may not have.

use std::error::Error as _;
use std::io;
use std::sync::Arc;

use crate::error::{Error, ErrorKind};

/// Reports whether waiting does not mend an error.
pub(super) fn is_final(error: &Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::Authentication
            | ErrorKind::Config
            | ErrorKind::Tls
            | ErrorKind::Cancelled
            | ErrorKind::Closed
    )
}

/// Reports whether the server itself refuses the session, and would again: the database does not exist, for instance.
pub(super) fn is_permanent_refusal(error: &Error) -> bool {
    error.kind() == ErrorKind::Database && !error.is_retryable()
}

/// Reports whether an instance that returned this error may respond a moment later.
pub(super) fn may_be_restarting(error: &Error) -> bool {
    let is_transient = matches!(
        error.kind(),
        ErrorKind::Connect | ErrorKind::Disconnected | ErrorKind::Timeout | ErrorKind::Busy
    );
    is_transient && !error.is_local() && !is_lookup(error)
}

/// Reports whether the name of the host could not be looked up.
fn is_lookup(error: &Error) -> bool {
    // Only the resolver shares its errors among callers.
    let mut source = error.source();
    while let Some(error) = source {
        if error.is::<Arc<io::Error>>() {
            return true;
        }
        source = error.source();
    }
    false
}
