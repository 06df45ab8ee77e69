//! A blocking client for the PostgreSQL protocol, which Picodata speaks as well.
//!
//! A statement passes from `session` to `channel`, and its response comes back through `response`.
//!
//! | module | purpose |
//! | --- | --- |
//! | `backend` | the backend of a pool whose servers have no topology; `hosts`: the choice among them; `liveness`: whether a silent one is there |
//! | `login` | opens sessions: TLS and authentication; `options`, `encryption`, `reset_rule`: their options |
//! | `session` | runs one statement at a time, or a batch; `cancellations`: the threads that stop one |
//! | `kind` | how a text is sent |
//! | `statements` | a prepared statement; `narrow_params`: when its types are checked; `unnoticed`: what outdates it without the server's knowledge |
//! | `response` | reads the response to a request, message by message, and its rows |
//! | `channel` | sends and receives whole messages, and counts the outstanding responses |
//! | `message` | encodes the messages that run a statement, and decodes the server's description of one. No I/O |
//! | `unasked` | passes notices and notifications on |
//! | `settings` | the session settings that the server reports, for parsing SQL and for restoring the encoding |
//! | `picodata` | the rules of a session with Picodata |
//! | `pooler`, `cancel_request` | whether a pool is behind a pooler; a request to cancel that does not end one |
//! | `value` | encodes parameters and decodes columns |
//! | `error` | converts server errors to the errors of this library; `server_error`: parses them |
//! | `outcome` | the proofs that a statement was not applied |

pub(crate) mod backend;
mod cancel_request;
mod cancellations;
pub(crate) mod channel;
pub(crate) mod encryption;
pub(crate) mod error;
mod hosts;
pub(crate) mod kind;
pub(crate) mod liveness;
pub(crate) mod login;
pub(crate) mod message;
mod narrow_params;
pub(crate) mod options;
pub(crate) mod outcome;
mod own_types;
pub(crate) mod picodata;
mod pooler;
mod reset_rule;
pub(crate) mod response;
pub(crate) mod server;
pub(crate) mod server_error;
pub(crate) mod session;
pub(crate) mod settings;
pub(crate) mod statements;
pub(crate) mod unasked;
pub(crate) mod unnoticed;
pub(crate) mod value;

#[cfg(test)]
pub(crate) mod tests;
