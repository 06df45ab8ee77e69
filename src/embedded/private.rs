//! The app behind a connection string, in whichever process it runs: its options, its stop, and whether its files are
//! still there.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::config::Config;
use crate::embedded::app::files::{INFO, store_path};
use crate::embedded::app::{App, AppBuilder};
use crate::embedded::node::PRIVATE;
use crate::error::{Error, ErrorKind, Result, name_nodes_by};
use crate::lock::Mutex;
use crate::node_store::{NodeStore, YamlNodeStore};
use crate::process::PerProcess;

/// How long the last user of a node waits for the node's duties to be handed over before it is closed.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns a builder for the node of a directory, as the connection string describes it.
pub(super) fn describe(config: &Config, path: &Path) -> AppBuilder {
    let mut app = App::builder(path)
        .cluster(&config.dqlite.join)
        .private(config);
    if let Some(address) = &config.dqlite.address {
        app = app.address(address);
    }
    app
}

/// Reports whether a node at this address is out of reach of other nodes.
pub(super) fn is_private(address: &str) -> bool {
    address.starts_with('@')
}

/// Makes errors name a directory, if the address of its node is a random one that tells a reader nothing.
pub(super) fn name_in_errors(address: &str, directory: &Path) {
    /// By address. An entry stays, since an error may outlive its pool.
    static DIRECTORIES: PerProcess<Mutex<HashMap<String, String>>> = PerProcess::new();
    if address.starts_with(PRIVATE) {
        let shown = directory.display().to_string();
        DIRECTORIES.get().lock().insert(address.to_owned(), shown);
        name_nodes_by(|address| DIRECTORIES.get().lock().get(address).cloned());
    }
}

/// Returns the size of the files in a directory, on which the time for a start depends.
pub(super) fn megabytes(directory: &Path) -> u64 {
    let files = fs::read_dir(directory).into_iter().flatten().flatten();
    let sizes = files.filter_map(|file| Some(file.metadata().ok()?.len()));
    sizes.fold(0, u64::saturating_add) >> 20
}

/// Hands over the duties of the node, if it has others in its cluster, and closes it.
pub(super) fn stop(app: &App) -> Result<()> {
    let nodes = YamlNodeStore::open(store_path(app.directory())).and_then(|store| store.get());
    if nodes.is_ok_and(|nodes| nodes.len() > 1)
        && let Err(error) = app.handover(HANDOVER_TIMEOUT)
    {
        // The other nodes notice that this one is gone.
        log::debug!(target: "quorate", "the node stops without a handover: {error}");
    }
    app.close()
}

/// An open file that every such directory has, and that is not replaced while its node runs. If it is deleted, so is
/// the database.
pub(super) struct Anchor {
    path: PathBuf,
    file: File,
}

impl Anchor {
    pub(super) fn open(directory: &Path) -> Result<Anchor> {
        let path = directory.join(INFO);
        match File::open(&path) {
            Ok(file) => Ok(Anchor { path, file }),
            Err(error) => {
                let message = format!("cannot open {}: {error}", path.display());
                Err(Error::new(ErrorKind::Node, message).with_source(error))
            }
        }
    }

    /// Takes one system call, without a path.
    pub(super) fn is_deleted(&self) -> bool {
        rustix::fs::fstat(&self.file).is_ok_and(|file| file.st_nlink == 0)
    }

    /// Reports whether the file was neither deleted, nor moved away with its directory.
    pub(super) fn is_in_place(&self) -> bool {
        match (fs::metadata(&self.path), self.file.metadata()) {
            (Ok(there), Ok(own)) => (there.dev(), there.ino()) == (own.dev(), own.ino()),
            (Err(error), _) if error.kind() == io::ErrorKind::NotFound => false,
            // A lack of rights or of memory says nothing about the file.
            _ => !self.is_deleted(),
        }
    }

    /// Reports whether a file that this process writes beside it would have the same owner.
    pub(super) fn is_own(&self) -> bool {
        let own = rustix::process::geteuid().as_raw();
        self.file.metadata().is_ok_and(|file| file.uid() == own)
    }
}
