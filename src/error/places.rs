//! What the text of an error calls a node. An embedded database has a socket with a random name, which tells a reader nothing.

use std::collections::HashMap;
use std::path::Path;

use crate::lock::Mutex;
use crate::process::PerProcess;

/// The directories, by the addresses of their nodes. An entry stays, since an error may outlive its pool.
static DIRECTORIES: PerProcess<Mutex<HashMap<String, String>>> = PerProcess::new();

/// Makes errors show a directory in place of the address of its node.
pub(crate) fn show_as_directory(address: &str, directory: &Path) {
    let shown = directory.display().to_string();
    DIRECTORIES.get().lock().insert(address.to_owned(), shown);
}

pub(super) fn shown(address: &str) -> String {
    let directory =
        (address.starts_with('@')).then(|| DIRECTORIES.get().lock().get(address).cloned());
    directory.flatten().unwrap_or_else(|| address.to_owned())
}
