//! The options that were removed, each with its cure.

use crate::error::{Error, ErrorKind};

/// The cure for whoever names another libdqlite.
pub(crate) const ONE_ENGINE: &str = "every node runs the engine that is linked into quorate, which opens the directory of any dqlite; \
    remove this, or run another dqlite by its own program and connect to that";

/// Returns the error for an option that was removed, with its cure.
pub(crate) fn removed(name: &str) -> Option<Error> {
    let cure = match name {
        "compatibility" => {
            "leave it out, after the steps for it under \"Upgrading\" in CHANGELOG.md; without those, a program may miss its rows"
        }
        "read_ahead" => "leave it out; quorate.sqlite3 runs each row at SQLite's speed",
        "library" => ONE_ENGINE,
        "disk_mode" => "use storage=disk, with which the directory opens as it is",
        "role_management" | "target_voters" | "target_standbys" => {
            "an app, an embedded database and `quorate node` assign roles by themselves; set their options voters and standbys"
        }
        "node_busy_timeout" => "use busy_timeout",
        "block_size" | "dynamic_trailing" | "snapshot_compression" => {
            "leave it out; the node chooses that by its disk and its storage"
        }
        _ => return None,
    };
    Some(Error::new(
        ErrorKind::Config,
        format!("the option {name} was removed: {cure}"),
    ))
}
