//! The C ABI: `include/quorate.h`.
//!
//! The shared machinery comes first: [`boundary`] wraps the body of every exported function, gives objects to C and
//! takes them back; [`view`] passes texts and arrays; [`status`] numbers the errors; and
//! [`shared_connection`] is a connection that several handles share without Rust's borrows. Then there is one file for
//! each C object and what belongs to it. [`bindings`] has the functions that are only for our Go and Python packages.
//!
//! The comment at the top of such a file becomes the heading of its group in the header, and the comments of its
//! functions are all that a C programmer reads. A further group in the same file begins with a comment whose first line
//! is `// # ` and the title.
//!
//! # Safety
//!
//! Every exported function is `unsafe` for one reason: its caller must keep the rules in the introduction of the
//! header, "Pointers" above all. A pointer that is not NULL points to what its type says, a handle has not been
//! freed, and both stay so until the function returns. The `SAFETY` comments call this *the header's rules*. Anything
//! else that may go wrong (NULL, a second thread, a closed handle, a bad number) returns an error.
//!
//! So the body of an exported function needs no `unsafe` block, which could only repeat this. What relies on anything
//! else has a block with its own reason, in these functions too.
//!
//! # Design
//!
//! - **Parameters are an array of plain 32-byte values**, each with its name, that is passed with every statement: a
//!   binding pays for one foreign call. A builder makes the same array.
//! - **The timeout and the cancel handle are two plain arguments** of every function that sends. An options object
//!   would cost an allocation or a lifetime. Functions that continue to read are bounded by the call that sent the
//!   statement, as in Rust.
//! - **Callbacks receive plain structs.** A struct that is passed by pointer states its size and grows at its end; a
//!   struct in an array has reserved room.
//! - **A bulk call checks the process and the clock once**, which makes it nearly as fast as a loop in Rust.
//!   `quorate_rows_fetch_values` gives each value its own type, because SQLite's values have one.
//! - **Any statement may be queried.** `quorate_rows_result` returns what a statement without rows has done, so a
//!   binding need not read the text to choose a function. A binding that must know what a text does calls
//!   `quorate_sql_read`, so that there is one scanner: Go's `picodata` uses it for its command tags, Python to see
//!   where a transaction begins.
//! - **A test writes the headers** (`tests/source/header.rs`) and compares them, not the build: a build changes no tracked
//!   file, and cbindgen is not a dependency of users who only build.
//! - **The libraries export nothing but these functions**; `build.rs` and `scripts/stage.sh` explain how, and
//!   `include/symbols.txt` is the list. So the SQLite and the Rust runtime inside them do not clash with those of the
//!   host.

#![allow(
    unsafe_op_in_unsafe_fn,
    reason = "the body of an exported function relies on the header's rules alone"
)]

mod boundary;
mod shared_connection;
mod status;
mod view;

mod app;
mod arrow;
mod batch;
mod buffer;
mod bulk;
mod callback;
mod cancel;
mod cluster;
mod config;
mod connection;
mod copy;
mod credentials;
mod error;
mod hook;
mod node;
mod nodes;
mod notice;
mod notification;
mod params;
mod pending;
mod pool;
mod raw;
mod read_ahead;
mod row_outcomes;
mod rows;
mod sharding;
mod sql;
mod statement;
mod steps;
mod tls;
mod transaction;
mod value;
mod version;
mod vfs;
mod watch;

pub(crate) mod bindings;

#[cfg(test)]
mod checked_allocator;
