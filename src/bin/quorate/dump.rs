//! `quorate dump`: copies a dqlite database to an SQLite file, as it was at one moment.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::Path;

use clap::{Args, ValueHint};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use crate::backup::place::{cannot, dqlite_config_or_path, refused, two_arguments};
use crate::backup::{self, folder};
use crate::common::{Stop, check_directory_exists, say};

const DESCRIPTION: &str = "\
Copies the database in URL, such as dqlite://host:port/main, to the SQLite file
DIR/main. The copy is a consistent snapshot, and the cluster keeps running. An
existing file is not overwritten. Only the file's owner can read it.

To load the file into a cluster, use quorate restore. To copy all databases,
use quorate backup.";

/// Copy a dqlite database to an SQLite file while its cluster runs
#[derive(Args)]
#[command(override_usage = "quorate dump URL DIR", before_help = DESCRIPTION)]
pub(crate) struct Options {
    #[arg(hide = true, value_hint = ValueHint::AnyPath)]
    places: Vec<OsString>,
}

pub(crate) fn run(options: Options) -> Result<(), Stop> {
    let [url, directory] = two_arguments(options.places)?;
    let config = dqlite_config_or_path(
        &url,
        "dump copies only dqlite databases; for PostgreSQL, use pg_dump; for Picodata, export each table with \
         quorate sql URL '.export FILE TABLE'",
    )?;
    let (directory, name) = (Path::new(&directory), config.name().to_owned());
    let path = directory.join(&name);
    if path.exists() {
        return Err(refused(format!(
            "{} already exists: give another directory, or move the file away",
            path.display()
        )));
    }
    check_directory_exists(&config)?;
    let cluster = backup::cluster(config)?;
    let missing = || {
        refused(format!(
            "the cluster has no database {name}, or it is empty"
        ))
    };
    cluster.size(&name)?.ok_or_else(missing)?;
    folder::create_durably(directory)?;
    let partial = directory.join(format!("quorate-dump-{:016x}.part", fastrand::u64(..)));
    let write = || {
        if !backup::save(&cluster, &name, &partial)?
            || !backup::verify(&name, &partial, &|| cluster.has_extensions(&name))?
        {
            return Err(missing());
        }
        let keep = || {
            rename_to_new(&partial, &path)?;
            folder::sync(directory)?;
            Ok(path.metadata()?.len())
        };
        keep().map_err(cannot("write", &path))
    };
    // The first error is the one to report, and a leftover file does no harm.
    let size = write().inspect_err(|_| drop(fs::remove_file(&partial)))?;
    say(&format!("{}: {size} bytes", path.display()))
}

/// Renames a file, unless another one has got that name meanwhile.
fn rename_to_new(from: &Path, to: &Path) -> io::Result<()> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        // Some file systems, such as NFS, lack the flag.
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) if !to.exists() => fs::rename(from, to),
        renamed => Ok(renamed?),
    }
}
