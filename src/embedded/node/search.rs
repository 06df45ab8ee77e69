//! Which libdqlite a node opens if none is named: the engine of quorate's packages, or else the system's.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::embedded::node::image::Image;
use crate::embedded::node::patches::system::imports::Object;

/// The name by which the dynamic linker knows libdqlite 1.x.
const SONAME: &str = "libdqlite.so.0";

/// Where `make install` and the Debian package put the engine, for programs that cargo has built.
const INSTALLED: [&str; 2] = ["/usr/local/lib/quorate/engine", "/usr/lib/quorate/engine"];

/// Returns the engine of the package if there is one. Even a newer libdqlite of the system would lack its patches.
pub(super) fn choose() -> PathBuf {
    let own = Object::at((choose as *const ()).addr()).and_then(|object| object.path().ok());
    let own = own.as_deref();
    (own.and_then(beside).or_else(inside))
        .or_else(|| own.and_then(in_prefix))
        .or_else(|| (INSTALLED.iter()).find_map(|folder| in_folder(Path::new(folder), own)))
        .unwrap_or_else(|| SONAME.into())
}

/// Returns the engine beside `own`, the file of this library or program: in a wheel, or in cargo's `target`.
fn beside(own: &Path) -> Option<PathBuf> {
    Some(own.parent()?.join("engine").join(SONAME)).filter(|path| path.is_file())
}

/// Returns the engine that the static library has inside.
fn inside() -> Option<PathBuf> {
    let image = Image::linked()?;
    let warn = |error: &_| {
        log::warn!(target: "quorate", "cannot use the engine inside this program, so another libdqlite is looked for: {error}");
    };
    image.file().inspect_err(warn).ok()
}

/// Returns the engine of the installation that has `own` in its `lib` or `bin`.
fn in_prefix(own: &Path) -> Option<PathBuf> {
    let folder = own.parent()?;
    in_folder(&folder.join("quorate/engine"), Some(own))
        .or_else(|| in_folder(&folder.parent()?.join("lib/quorate/engine"), Some(own)))
}

/// Returns the engine in `folder`, unless a stranger has put it there, as anybody can near a program in `/tmp`.
fn in_folder(folder: &Path, own: Option<&Path>) -> Option<PathBuf> {
    let owner = |path: &Path| fs::metadata(path).map(|file| file.uid()).ok();
    let trusted = [
        Some(0),
        Some(rustix::process::geteuid().as_raw()),
        own.and_then(owner),
    ];
    // Without links, and with every folder above it, so that the path cannot change before it is opened.
    let path = folder.join(SONAME).canonicalize().ok()?;
    let is_trusted = |part: &Path| owner(part).is_some_and(|one| trusted.contains(&Some(one)));
    if let Some(part) = path.ancestors().find(|part| !is_trusted(part)) {
        log::warn!(
            target: "quorate",
            "the engine {} is not used, because {} belongs to another user; name it in QUORATE_LIBDQLITE if you trust it",
            path.display(),
            part.display()
        );
        return None;
    }
    Some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes a prefix with a program, a library and an engine, and returns the file of the engine.
    fn install(prefix: &Path) -> PathBuf {
        let engine = prefix.join("lib/quorate/engine");
        fs::create_dir_all(&engine).unwrap();
        fs::create_dir(prefix.join("bin")).unwrap();
        fs::write(prefix.join("bin/quorate"), "").unwrap();
        fs::write(prefix.join("lib/libquorate.so"), "").unwrap();
        fs::write(engine.join(SONAME), "").unwrap();
        engine.join(SONAME).canonicalize().unwrap()
    }

    #[test]
    fn the_program_and_the_library_find_the_engine_of_their_prefix() {
        let prefix = tempfile::tempdir().unwrap();
        let engine = install(prefix.path());
        for own in ["bin/quorate", "lib/libquorate.so"] {
            let found = in_prefix(&prefix.path().join(own));
            assert_eq!(found, Some(engine.clone()), "{own}");
        }
        fs::remove_file(engine).unwrap();
        assert_eq!(in_prefix(&prefix.path().join("bin/quorate")), None);
    }

    #[test]
    fn an_engine_in_a_folder_of_a_stranger_is_not_used() {
        if !rustix::process::geteuid().is_root() {
            crate::postgres::tests::basic::not_run("only root can give a file to another user");
            return;
        }
        let prefix = tempfile::tempdir().unwrap();
        install(prefix.path());
        let program = prefix.path().join("bin/quorate");
        std::os::unix::fs::chown(prefix.path().join("lib"), Some(4321), None).unwrap();
        assert_eq!(in_prefix(&program), None);
        // Whoever owns the program is no stranger.
        std::os::unix::fs::chown(&program, Some(4321), None).unwrap();
        assert!(in_prefix(&program).is_some());
    }
}
