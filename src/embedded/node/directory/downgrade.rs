//! Keeps dqlite 1.11 from merging databases that a later version has kept apart.
//!
//! It takes a name for the first database whose name begins with it (`vfsDatabaseLookup` in `vfs.c`).

use std::collections::BTreeMap;
use std::path::Path;

use crate::embedded::node::engine::version::Version;
use crate::embedded::node::storage::replay::replay;
use crate::embedded::node::storage::survey::Survey;
use crate::error::{Error, ErrorKind, Result};

/// Later versions make this file. In a directory that only 1.11 has run, both names have always meant one database.
const LOCK: &str = "dqlite-lock";

/// Fails if this version of libdqlite would write the pages of one database into another.
pub(crate) fn check(directory: &Path, version: Version) -> Result<()> {
    if version >= (1, 12, 0) || !directory.join(LOCK).exists() {
        return Ok(());
    }
    // Each name with its place in the order in which the node would open them.
    let mut names = BTreeMap::<Vec<u8>, usize>::new();
    replay(directory, &Survey::of(directory)?, &mut |name, _, _| {
        if !names.contains_key(name) {
            names.insert(name.to_vec(), names.len());
        }
        Ok(())
    })?;
    for (name, place) in &names {
        let later = names.range(name.clone()..);
        let mut longer = later.take_while(|(other, _)| other.starts_with(name));
        if let Some((other, _)) = longer.find(|(_, earlier)| *earlier < place) {
            let [name, other] = [name, other].map(|name| String::from_utf8_lossy(name));
            let message = format!(
                "dqlite 1.11 would merge the database {name:?} of {} into {other:?}: stay on the engine, or migrate the \
                 data with `quorate backup` and `quorate restore`, which create the shorter name first",
                directory.display()
            );
            return Err(Error::new(ErrorKind::Unsupported, message));
        }
    }
    Ok(())
}
