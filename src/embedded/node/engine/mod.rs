//! libdqlite as a library: which one is opened, its functions, its SQLite, and its node object.

pub(crate) mod crash;
pub(crate) mod exit;
pub(crate) mod image;
pub(crate) mod library;
pub(crate) mod raw;
pub(crate) mod search;
pub(crate) mod sqlite;
pub(crate) mod version;
pub(crate) mod vfs;
