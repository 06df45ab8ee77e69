//! The version of libdqlite, which some releases give wrongly, and what an old one risks.
#![allow(unsafe_code)]

use crate::error::{Error, ErrorKind, Result};
use crate::logging::OLD_DQLITE;

/// The major, minor and release number.
pub(crate) type Version = (u32, u32, u32);

/// What a library reports, a function that it exports, and the version that it is then. The first row that fits holds.
///
/// 1.11.0 and 1.11.1 differ only in their tests.
const CORRECTIONS: [(Version, &str, Version); 3] = [
    ((1, 10, 0), "gateway__leader_close", (1, 11, 1)),
    ((1, 14, 0), "dqlite_server_create", (1, 15, 1)),
    ((1, 14, 0), "dqlite_node_handover", (1, 15, 0)),
];

/// Returns the true version of a library that has `reported` this one.
pub(crate) fn corrected(reported: Version, library: &libloading::Library) -> Version {
    // SAFETY: the function is not called.
    let has = |symbol: &str| unsafe { library.get::<*const ()>(symbol.as_bytes()) }.is_ok();
    let mut rows = CORRECTIONS.iter();
    rows.find(|(says, symbol, _)| *says == reported && has(symbol))
        .map_or(reported, |(_, _, version)| *version)
}

/// Refuses a SQLite with which this version would abort the process at its first write. From 3.55 on, SQLite writes a page of
/// the WAL before its header, and dqlite up to 1.18.7 asserts the other order (`vfsWalFileWrite` in `vfs.c`).
pub(crate) fn check_sqlite(version: Version, sqlite: &str) -> Result<()> {
    let parts = sqlite.split('.').map_while(|part| part.parse::<u32>().ok());
    if version > (1, 18, 7) || parts.lt([3, 55]) {
        return Ok(());
    }
    let (major, minor, release) = version;
    Err(Error::new(
        ErrorKind::Node,
        format!(
            "dqlite {major}.{minor}.{release} cannot write with SQLite {sqlite}, which it gets from the program or the \
             system; use the dqlite from quorate's packages, or a SQLite before 3.55"
        ),
    ))
}

/// Returns what the operator of a node with this version has to know. `passed_over` is why an engine is not used.
pub(crate) fn risk(version: Version, passed_over: Option<String>) -> Option<String> {
    let (major, minor, release) = version;
    (version < (1, 12, 0)).then(|| {
        let cure = passed_over.unwrap_or_else(|| "use the dqlite from quorate's packages".to_owned());
        format!(
            "{OLD_DQLITE}{major}.{minor}.{release}: a slow statement blocks all clients and replication, and a leader \
             whose disk is full has to stop, or its cluster loses acknowledged writes; {cure}"
        )
    })
}
