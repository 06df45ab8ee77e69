//! The functions that are only for our Go and Python packages: `bindings/go/internal/capi/private.h`.
//!
//! They follow the rules of [the C ABI](super), and the library exports them, but their header is not installed. A function
//! belongs here if its purpose is one of those packages, and in the public header if a C program or another binding can use it.
//!
//! | module | for | purpose |
//! | --- | --- | --- |
//! | `session` | Python | the transactions and cursors of the DB-API |
//! | `pickle` | Python | rows and parameters that compiled code of the interpreter converts: with ctypes each call is expensive |
//! | `exception` | Python | an error with its class |
//! | `capsule` | Python | Arrow streams that a capsule frees |
//! | `signals` | Python | a signal handler that uses the connection of the call that it interrupts; `suspended` runs such calls |
//! | `database_sql` | Go | callers that wait for a connection in Go |
//! | `roles` | Go | the rules of an app, for `RolesChanges` |

mod capsule;
mod database_sql;
mod exception;
pub(crate) mod pickle;
mod roles;
pub(super) mod session;
mod signals;
pub(super) mod suspended;
