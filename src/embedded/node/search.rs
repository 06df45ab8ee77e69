//! Which libdqlite a node opens if none is named: the engine of quorate's packages, or else the system's.
#![allow(unsafe_code)]

use std::ffi::c_int;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::embedded::node::image::Image;
use crate::embedded::node::patches::system::imports::Object;
use crate::embedded::node::version::Version;

/// The name by which the dynamic linker knows libdqlite 1.x.
const SONAME: &str = "libdqlite.so.0";

/// Where `make install` and the Debian package put the engine, for programs that cargo has built.
const INSTALLED: [&str; 2] = ["/usr/local/lib/quorate/engine", "/usr/lib/quorate/engine"];

/// Splits the result of `dqlite_version_number`.
pub(super) fn version_of(number: c_int) -> Version {
    let number = u32::try_from(number).unwrap_or(0);
    (number / 10_000, number / 100 % 100, number % 100)
}

/// Returns the engine of the package, unless there is none or the system has a newer libdqlite.
pub(super) fn choose() -> PathBuf {
    let own = Object::at((choose as *const ()).addr()).and_then(|object| object.path().ok());
    let own = own.as_deref();
    let packaged = (own.and_then(beside).or_else(inside))
        .or_else(|| own.and_then(in_prefix))
        .or_else(|| (INSTALLED.iter()).find_map(|folder| in_folder(Path::new(folder), own)));
    match packaged {
        Some((path, version)) if system_version().is_none_or(|system| system <= version) => path,
        _ => SONAME.into(),
    }
}

/// Returns the engine beside `own`, the file of this library or program: in a wheel, or in cargo's `target`.
fn beside(own: &Path) -> Option<(PathBuf, Version)> {
    read(&own.parent()?.join("engine"))
}

/// Returns the engine that the static library has inside.
fn inside() -> Option<(PathBuf, Version)> {
    let image = Image::linked()?;
    let warn = |error: &_| {
        log::warn!(target: "quorate", "cannot use the engine inside this program, so another libdqlite is looked for: {error}");
    };
    Some((image.file().inspect_err(warn).ok()?, image.version))
}

/// Returns the engine of the installation that has `own` in its `lib` or `bin`.
fn in_prefix(own: &Path) -> Option<(PathBuf, Version)> {
    let folder = own.parent()?;
    in_folder(&folder.join("quorate/engine"), Some(own))
        .or_else(|| in_folder(&folder.parent()?.join("lib/quorate/engine"), Some(own)))
}

/// Returns the engine in `folder`, unless a stranger has put it there, as anybody can near a program in `/tmp`.
fn in_folder(folder: &Path, own: Option<&Path>) -> Option<(PathBuf, Version)> {
    let owner = |path: &Path| fs::metadata(path).map(|file| file.uid()).ok();
    let trusted = [
        Some(0),
        Some(rustix::process::geteuid().as_raw()),
        own.and_then(owner),
    ];
    // Without links, and with every folder above it, so that the path cannot change before it is opened.
    let (path, version) = read(folder)?;
    let path = path.canonicalize().ok()?;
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
    Some((path, version))
}

/// Returns the library in `folder`, and the version that the file `version` states, such as `1.18.7`.
fn read(folder: &Path) -> Option<(PathBuf, Version)> {
    let version = fs::read_to_string(folder.join("version")).ok()?;
    let mut numbers = version.trim().split('.').map(|number| number.parse().ok());
    let version = (numbers.next()??, numbers.next()??, numbers.next()??);
    let path = folder.join(SONAME);
    path.is_file().then_some((path, version))
}

/// Returns the version that the system's libdqlite reports, and unloads it.
fn system_version() -> Option<Version> {
    // SAFETY: as in `Library::load`. The function takes no arguments and reads a constant.
    unsafe {
        let library = libloading::Library::new(SONAME).ok()?;
        let number = library.get::<unsafe extern "C" fn() -> c_int>(b"dqlite_version_number\0");
        Some(version_of(number.ok()?()))
    }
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
        fs::write(engine.join("version"), "1.18.7\n").unwrap();
        fs::write(engine.join(SONAME), "").unwrap();
        engine.join(SONAME).canonicalize().unwrap()
    }

    #[test]
    fn the_program_and_the_library_find_the_engine_of_their_prefix() {
        let prefix = tempfile::tempdir().unwrap();
        let engine = install(prefix.path());
        for own in ["bin/quorate", "lib/libquorate.so"] {
            let found = in_prefix(&prefix.path().join(own));
            assert_eq!(found, Some((engine.clone(), (1, 18, 7))), "{own}");
        }
        fs::remove_file(engine).unwrap();
        assert_eq!(in_prefix(&prefix.path().join("bin/quorate")), None);
    }

    #[test]
    fn an_engine_in_a_folder_of_a_stranger_is_not_used() {
        if !rustix::process::geteuid().is_root() {
            eprintln!("NOT RUN: only root can give a file to another user");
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
