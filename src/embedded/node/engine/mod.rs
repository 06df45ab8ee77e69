//! The engine, which `build.rs` links in: its functions, its node object, and what it calls in Rust.

pub(crate) mod calls;
pub(crate) mod crash;
pub(crate) mod failure;
pub(crate) mod forks;
pub(crate) mod messages;
pub(crate) mod patches;
pub(crate) mod raw;
pub(crate) mod watch;
