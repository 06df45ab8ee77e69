//! What counts as a sign of life from a server that keeps calls waiting.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use crate::error::{Error, ErrorKind};

/// The time between two questions.
pub(crate) const PAUSE: Duration = Duration::from_secs(1);
/// How long a new connection may take. Linux sends a lost SYN again after a second.
pub(crate) const CONNECT_TIME: Duration = Duration::from_secs(2);

/// Reports whether an attempt to connect was made, and got no word from the server's machine. A closed port is one: a server that
/// drains its connections still serves them.
pub(crate) fn is_silence(error: &Error) -> bool {
    let sources = std::iter::successors(error.source(), |&source| source.source());
    let mut of_system = sources.filter_map(|source| source.downcast_ref::<io::Error>());
    matches!(error.kind(), ErrorKind::Timeout | ErrorKind::Connect)
        && error.sqlstate().is_none()
        && !error.is_local()
        && of_system.all(|error| {
            use io::ErrorKind as Kind;
            match error.kind() {
                Kind::ConnectionRefused | Kind::ConnectionReset | Kind::NotFound => false,
                Kind::TimedOut
                | Kind::HostUnreachable
                | Kind::NetworkUnreachable
                | Kind::UnexpectedEof => true,
                // A dial function may have failed before it sent anything, as in the lookup of a name.
                _ => error.raw_os_error().is_some(),
            }
        })
}
