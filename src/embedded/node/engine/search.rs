//! Which libdqlite a node opens if none is named: the engine of quorate's packages, or else the system's.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::embedded::node::engine::image::Image;
use crate::embedded::node::patches::system::imports::Object;
use crate::lock::Mutex;
use crate::logging::Logger;

/// The name by which the dynamic linker knows libdqlite 1.x.
const SONAME: &str = "libdqlite.so.0";

/// Where `make install` and the Debian package put the engine, for programs that cargo has built.
const INSTALLED: [&str; 2] = ["/usr/local/lib/quorate/engine", "/usr/lib/quorate/engine"];

/// Why the first engine that was found is not used. The process of an embedded database has no standard error to tell it.
static PASSED_OVER: Mutex<Option<String>> = Mutex::new(None);

pub(crate) fn passed_over() -> Option<String> {
    PASSED_OVER.lock().clone()
}

/// Returns the engine of the package if there is one. Even a newer libdqlite of the system would lack its patches.
pub(crate) fn choose() -> PathBuf {
    let own = Object::at((choose as *const ()).addr()).and_then(|object| object.path().ok());
    let own = own.as_deref();
    (own.and_then(beside).or_else(inside))
        .or_else(|| own.and_then(in_prefix))
        .or_else(|| (INSTALLED.iter()).find_map(|folder| in_folder(Path::new(folder), own)))
        .unwrap_or_else(|| SONAME.into())
}

/// Returns the engine beside `own`, the file of this library or program: in a wheel, or in cargo's `target`.
fn beside(own: &Path) -> Option<PathBuf> {
    in_folder(&own.parent()?.join("engine"), Some(own))
}

/// Returns the engine that this program or library has inside.
fn inside() -> Option<PathBuf> {
    // Each file would be a library of its own.
    static FILE: Mutex<Option<PathBuf>> = Mutex::new(None);
    let image = Image::linked()?;
    let warn = |error: &_| {
        Logger::default().warn_anyway(&format!(
            "cannot use the engine inside this program, so quorate looks for another libdqlite: {error}"
        ));
    };
    let known = FILE.lock().clone().filter(|file| file.exists());
    let file = known.or_else(|| image.file().inspect_err(warn).ok());
    FILE.lock().clone_from(&file);
    file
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
    let named = folder.join(SONAME);
    let pass_over = |why: &str| {
        let text = format!("the engine {} is not used, because {why}", named.display());
        Logger::default().warn_anyway(&text);
        PASSED_OVER.lock().get_or_insert(text);
        None
    };
    // Without links, so that the path cannot change before it is opened.
    let path = match named.canonicalize() {
        Ok(path) => path,
        Err(error) if error.kind() == ErrorKind::PermissionDenied && folder.exists() => {
            return pass_over("this user has no permission to access its folder");
        }
        Err(_) => return None,
    };
    // Whoever owns a folder above `own` can replace that too.
    let own = own.and_then(|own| own.canonicalize().ok());
    let is_above_own = |part: &&Path| own.as_ref().is_some_and(|own| own.starts_with(part));
    let link_owner = |part: &Path| fs::symlink_metadata(part).map(|file| file.uid());
    let is_trusted = |part: &Path| link_owner(part).is_ok_and(|one| trusted.contains(&Some(one)));
    let foreign = (path.ancestors().filter(|part| !is_above_own(part)))
        .chain([folder, &named])
        .find(|part| !is_trusted(part));
    if let Some(part) = foreign {
        return pass_over(&format!(
            "{} belongs to another user; name it in QUORATE_LIBDQLITE if you trust it",
            part.display()
        ));
    }
    // Some file systems show every file so. In a folder with the sticky bit, only its owner can replace a file.
    let is_open = |path: &Path| {
        fs::metadata(path).is_ok_and(|file| {
            file.mode() & 0o002 != 0 && !(file.is_dir() && file.mode() & 0o1000 != 0)
        })
    };
    let open = (path.ancestors().filter(|part| !is_above_own(part))).find(|part| is_open(part));
    if let Some(part) = open.filter(|_| !own.as_deref().is_some_and(is_open)) {
        return pass_over(&format!(
            "all users may write to {}; run chmod o-w on it",
            part.display()
        ));
    }
    Some(path)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, lchown, symlink};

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
    fn an_engine_that_all_may_change_is_used_only_by_such_a_program() {
        let prefix = tempfile::tempdir().unwrap();
        let (engine, program) = (install(prefix.path()), prefix.path().join("bin/quorate"));
        let set_mode = |path, mode| fs::set_permissions(path, PermissionsExt::from_mode(mode));
        set_mode(&program, 0o755).unwrap();
        let folder = engine.parent().unwrap().to_owned();
        set_mode(&folder, 0o777).unwrap();
        assert_eq!(in_prefix(&program), None);
        set_mode(&folder, 0o1777).unwrap();
        assert_eq!(in_prefix(&program), Some(engine.clone()));
        set_mode(&engine, 0o666).unwrap();
        assert_eq!(in_prefix(&program), None);
        set_mode(&program, 0o777).unwrap();
        assert_eq!(in_prefix(&program), Some(engine.clone()));
    }

    #[test]
    fn an_engine_is_not_used_if_a_stranger_has_any_part_of_its_path() {
        if !rustix::process::geteuid().is_root() {
            return crate::postgres::tests::basic::not_run(
                "only root can give a file to another user",
            );
        }
        type Search = fn(&Path) -> Option<PathBuf>;
        let cases: [(Search, &str); 8] = [
            (in_prefix, "lib"),
            (in_prefix, "lib/quorate"),
            (in_prefix, "lib/quorate/engine"),
            (in_prefix, "lib/quorate/engine/libdqlite.so.0"),
            (beside, "bin/engine"),
            (beside, "lib"),
            (beside, "lib/quorate/engine"),
            (beside, "lib/quorate/engine/libdqlite.so.0"),
        ];
        for (search, part) in cases {
            let prefix = tempfile::tempdir().unwrap();
            let engine = install(prefix.path());
            symlink("../lib/quorate/engine", prefix.path().join("bin/engine")).unwrap();
            let program = prefix.path().join("bin/quorate");
            // The owner of a folder above the program could replace the program.
            lchown(prefix.path(), Some(1234), None).unwrap();
            assert_eq!(search(&program), Some(engine), "{part}");
            lchown(prefix.path().join(part), Some(4321), None).unwrap();
            assert_eq!(search(&program), None, "{part}");
            // Whoever owns the program is no stranger.
            lchown(&program, Some(4321), None).unwrap();
            assert!(search(&program).is_some(), "{part}");
        }
    }
}
