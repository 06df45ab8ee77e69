//! A blocking client for the PostgreSQL protocol, which Picodata speaks as well.
//!
//! A statement passes from `session` through `prepare` and `run` to `channel`, and its response comes
//! back through `response`.
//!
//! | module | purpose |
//! | --- | --- |
//! | `login` | opens sessions: TLS and authentication; `options`: the options of a session |
//! | `session` | runs one statement at a time; `batch`: many in one round trip; `shared_sync`: which of them share a Sync |
//! | `prepare` | prepares statements and forgets outdated ones; `statements`: what is known of a prepared statement |
//! | `run` | runs a statement, and retries it where that is harmless; `narrow_params`: when its parameters' types are checked |
//! | `stop` | cancels a statement whose call has ended; `unread_rows`: ends a query early without undoing it |
//! | `reset` | undoes what a user has left in the session |
//! | `response` | reads the response to a request, message by message, and its rows |
//! | `channel` | sends and receives whole messages, and counts the outstanding responses |
//! | `message` | encodes the messages that run a statement, and decodes the server's description of one. No I/O |
//! | `settings` | the session settings that the server reports, for parsing SQL and for restoring the encoding |
//! | `types` | looks up the types that are defined on the server |
//! | `value` | encodes parameters and decodes columns |
//! | `error` | converts server errors to the errors of this library; `server_error`: parses them |
//! | `outcome` | the proofs that a statement was not applied |

pub(crate) mod batch;
pub(crate) mod channel;
pub(crate) mod error;
pub(crate) mod login;
pub(crate) mod message;
mod narrow_params;
pub(crate) mod options;
pub(crate) mod outcome;
pub(crate) mod prepare;
mod reset;
pub(crate) mod response;
pub(crate) mod run;
pub(crate) mod server_error;
pub(crate) mod session;
pub(crate) mod settings;
mod shared_sync;
pub(crate) mod statements;
mod stop;
pub(crate) mod types;
mod unread_rows;
pub(crate) mod value;
