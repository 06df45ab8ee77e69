//! Loads the libraries of the option `extensions`. `engine/src/requests/loadable.c` gives them to each connection.
//!
//! Files and entry points are found by the rules of `sqlite3_load_extension`, which itself cannot load through dqlite's VFS.
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, OsStr, c_char, c_void};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{env, fs, mem};

use libloading::os::unix::{Library, RTLD_LOCAL, RTLD_NOW};
use ring::digest::{SHA256, digest};

use crate::config::{EXTENSIONS_FORM, parse_extensions};
use crate::dqlite::facts::Extension;
use crate::embedded::linux::has_gained_privileges;
use crate::embedded::node::engine::calls;
use crate::embedded::node::engine::forks::hold_locks_at_forks;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::thread::with_signals_blocked;

/// The environment variable that stands for the option where that is not given.
pub(crate) const EXTENSIONS_VARIABLE: &str = "QUORATE_EXTENSIONS";
const SUFFIX: &str = ".so";
/// That of `engine/src/requests/loadable.c`.
const FAULT_SIZE: usize = 512;

/// `struct loadable` of `loadable.h`.
#[repr(C)]
pub(super) struct RawLoadable {
    entry: usize,
    symbol: *const c_char,
    name: *const c_char,
    digest: *const c_char,
}

/// An extension in this process. It is never unloaded, since it may have started threads.
pub(crate) struct Loadable {
    path: PathBuf,
    entry: usize,
    symbol: CString,
    name: CString,
    digest: CString,
}

static LOADED: Mutex<Vec<&'static Loadable>> = Mutex::new(Vec::new());

impl Loadable {
    pub(super) fn raw(&'static self) -> RawLoadable {
        RawLoadable {
            entry: self.entry,
            symbol: self.symbol.as_ptr(),
            name: self.name.as_ptr(),
            digest: self.digest.as_ptr(),
        }
    }

    pub(super) fn describe(&self) -> Extension {
        Extension {
            name: self.name.to_string_lossy().into_owned(),
            digest: self.digest.to_string_lossy().into_owned(),
        }
    }

    /// Returns the error of a start for which this extension has failed.
    fn refusal(&self, fault: &str) -> Error {
        let cure =
            "correct that and start the process again, or take it out of the option extensions";
        cannot_load(&self.path, &format!("{fault}; {cure}"))
    }
}

/// Returns the value of [`EXTENSIONS_VARIABLE`], unless it is empty.
pub(crate) fn of_environment() -> Result<Option<(String, Vec<PathBuf>)>> {
    let Some(value) = env::var_os(EXTENSIONS_VARIABLE).filter(|value| !value.is_empty()) else {
        return Ok(None);
    };
    // As with LD_PRELOAD, whoever starts a setuid program must not choose code that it runs.
    if has_gained_privileges() {
        log::warn!(target: "quorate", "a program with setuid, setgid or file capabilities ignores {EXTENSIONS_VARIABLE}");
        return Ok(None);
    }
    let read = |text: &str| Some((text.to_owned(), parse_extensions(text)?));
    value.to_str().and_then(read).map(Some).ok_or_else(|| {
        let message = format!("{EXTENSIONS_VARIABLE} is {value:?}, which is not {EXTENSIONS_FORM}");
        Error::new(ErrorKind::Config, message)
    })
}

/// Loads the files, and fails unless their entry points accept a connection without a database.
pub(super) fn load_and_try(files: &[PathBuf]) -> Result<Vec<&'static Loadable>> {
    let Some(first) = files.first() else {
        return Ok(Vec::new());
    };
    if !shares_libc() {
        let fault = "a statically linked program cannot load a library; link it dynamically, or run the node in a process of its own, \
             as with node_process=separate";
        return Err(cannot_load(first, fault));
    }
    hold_locks_at_forks();
    // A thread that an extension starts inherits the mask.
    with_signals_blocked(|| {
        let all = load_all(files)?;
        let raw: Vec<_> = all.iter().map(|one| one.raw()).collect();
        let mut fault = [0; FAULT_SIZE];
        // SAFETY: the list has this length, its pointers stay valid, and the buffer has the size that the engine expects.
        let index =
            unsafe { calls::try_loadables(raw.as_ptr().cast(), raw.len(), fault.as_mut_ptr()) };
        let fault = CStr::from_bytes_until_nul(&fault).unwrap_or_default();
        match all.get(index) {
            Some(failed) => Err(failed.refusal(&fault.to_string_lossy())),
            None => Ok(all),
        }
    })
}

/// Loads the files in their order, and leaves out those that repeat an earlier one. No entry point is called.
fn load_all(files: &[PathBuf]) -> Result<Vec<&'static Loadable>> {
    let mut all: Vec<&Loadable> = Vec::new();
    for file in files {
        let one = load(file)?;
        if !(all.iter()).any(|other| (&other.digest, &other.symbol) == (&one.digest, &one.symbol)) {
            all.push(one);
        }
    }
    Ok(all)
}

/// Reports whether a node with these extensions has `file`: its content or, for a library of the system, its name.
pub(crate) fn is_among(file: &Path, extensions: &[Extension]) -> Result<bool> {
    if is_bare(file) {
        return Ok(extensions.iter().any(|one| one.name == name_of(file)));
    }
    let digest = digest_of(&spellings(file)[0])?;
    Ok(extensions.iter().any(|one| one.digest == digest))
}

fn load(file: &Path) -> Result<&'static Loadable> {
    let mut loaded = LOADED.lock();
    let (path, library) = open(file, &loaded)?;
    let symbols = entry_points(&path);
    let found = symbols.iter().find_map(|symbol| {
        // SAFETY: only the address is taken.
        let entry = unsafe { library.get::<*const c_void>(symbol.as_bytes()) };
        Some((symbol, *entry.ok()? as usize))
    });
    let Some((symbol, entry)) = found else {
        let fault = format!(
            "it has no entry point {}; if that is sqlite3_NAME_init, name the file or a link to it NAME.so",
            symbols.join(" or ")
        );
        return Err(cannot_load(&path, &fault));
    };
    mem::forget(library);
    let digest = digest_of(&file_with(entry).unwrap_or_else(|| path.clone()));
    if let Some(known) = loaded.iter().find(|known| known.entry == entry) {
        if !digest.is_ok_and(|digest| digest.as_bytes() == known.digest.as_bytes()) {
            log::warn!(
                target: "quorate",
                "the extension {} has changed since this process loaded it: the node has the earlier one until the process ends",
                path.display()
            );
        }
        return Ok(known);
    }
    // The dynamic linker has accepted the path, so it has no NUL.
    let text = |text: &str| CString::new(text).unwrap_or_default();
    let new = Box::leak(Box::new(Loadable {
        entry,
        symbol: text(symbol),
        name: text(&name_of(&path)),
        digest: text(&digest?),
        path,
    }));
    loaded.push(new);
    Ok(new)
}

/// Opens the first spelling that loads. The error is that of a file that exists, if one does.
fn open(file: &Path, loaded: &[&Loadable]) -> Result<(PathBuf, Library)> {
    let mut faults = Vec::new();
    for path in spellings(file) {
        if is_cut(&path) {
            return Err(cannot_load(
                &path,
                "the file is incomplete; install it again",
            ));
        }
        if is_of_another_sqlite(&path, loaded) {
            let fault = "another SQLite of this process has loaded an extension, and a library serves only one; run the node in a \
                 process of its own, as with node_process=separate";
            return Err(cannot_load(&path, fault));
        }
        // SAFETY: this runs the initialisers of a library that the owner of the node has named. Unlike in SQLite, its names
        // stay local, so that no extension of another SQLite binds to its `sqlite3_api`.
        match unsafe { Library::open(Some(&path), RTLD_NOW | RTLD_LOCAL) } {
            Ok(library) => return Ok((path, library)),
            // The source has the message of the dynamic linker.
            Err(error) => faults.push(
                std::error::Error::source(&error)
                    .unwrap_or(&error)
                    .to_string(),
            ),
        }
    }
    let cure = match is_bare(file) {
        true => {
            "a name without a slash is looked for among the system's libraries, so write ./NAME for a file of the working directory"
        }
        false => {
            "check that the node's user can read it, that it is built for this machine, and that the libraries are installed which it needs"
        }
    };
    if !is_bare(file) {
        faults.truncate(1);
    }
    Err(cannot_load(file, &format!("{}; {cure}", faults.join("; "))))
}

/// Reports whether the program shares its libc with the libraries that it opens. The dynamic linker knows no function of
/// a libc that is linked statically.
fn shares_libc() -> bool {
    // SAFETY: the name ends with a NUL, and the function that is found is not called.
    !unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"malloc".as_ptr()) }.is_null()
}

/// The dynamic linker looks for a bare name among the system's libraries, and not in the current directory.
fn is_bare(path: &Path) -> bool {
    path.parent() == Some(Path::new(""))
}

/// Tells whether `path` is a 64-bit ELF file that ends before its table of sections, which is last. Loading it would raise SIGBUS.
fn is_cut(path: &Path) -> bool {
    let mut header = [0; 64];
    let size = fs::File::open(path).and_then(|mut file| {
        file.read_exact(&mut header)?;
        Ok(file.metadata()?.len())
    });
    // A little-endian number of the header: e_shoff is at 40, e_shentsize at 58 and e_shnum at 60.
    let field = |at: usize, bytes: usize| {
        (header[at..at + bytes].iter().rev()).fold(0, |sum, byte| sum << 8 | u64::from(*byte))
    };
    let end = field(40, 8).saturating_add(field(58, 2) * field(60, 2));
    !is_bare(path) && header.starts_with(b"\x7fELF\x02\x01") && size.is_ok_and(|size| size < end)
}

/// An extension keeps the table of SQLite's functions in its variable `sqlite3_api`. SQLite makes that name global, so a library
/// that is loaded later shares the variable.
fn is_of_another_sqlite(path: &Path, loaded: &[&Loadable]) -> bool {
    // SAFETY: the name ends with a NUL, and only the address is looked at.
    let is_shared = !unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"sqlite3_api".as_ptr()) }.is_null();
    // SAFETY: with this flag no library is loaded, and only addresses are taken.
    let is_foreign = unsafe {
        Library::open(Some(path), RTLD_NOW | libc::RTLD_NOLOAD).is_ok_and(|library| {
            let address =
                |symbol: &[u8]| Some(*library.get::<*const c_void>(symbol).ok()? as usize);
            let is_ours = |one: &&Loadable| address(one.symbol.as_bytes()) == Some(one.entry);
            address(b"sqlite3_api").is_some() && !loaded.iter().any(is_ours)
        })
    };
    is_shared || is_foreign
}

/// Returns the path as it is written and with the suffix. One that is no file comes last.
fn spellings(file: &Path) -> [PathBuf; 2] {
    let mut suffixed = file.as_os_str().to_owned();
    suffixed.push(SUFFIX);
    let mut both = [file.to_owned(), suffixed.into()];
    both.sort_by_key(|path| !is_bare(path) && !path.is_file());
    both
}

fn name_of(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.strip_suffix(SUFFIX).unwrap_or(&name).to_owned()
}

/// Returns the names that SQLite 3.53 tries, in its order (`sqlite3LoadExtension`).
fn entry_points(path: &Path) -> Vec<String> {
    let name = name_of(path).to_ascii_lowercase();
    let stem = name.strip_prefix("lib").unwrap_or(&name);
    let stem = stem.split('.').next().unwrap_or_default();
    let kept = |is_kept: fn(&char) -> bool| stem.chars().filter(is_kept).collect::<String>();
    let middles = [
        "extension".into(),
        kept(char::is_ascii_alphabetic),
        kept(char::is_ascii_alphanumeric),
    ];
    let mut names = Vec::from(middles.map(|middle| format!("sqlite3_{middle}_init")));
    names.dedup();
    names
}

/// Returns the library that has the code at `address`.
fn file_with(address: usize) -> Option<PathBuf> {
    // SAFETY: the structure has only pointers. Its name is that of a library that stays loaded, and ends with a NUL.
    unsafe {
        let mut found: libc::Dl_info = mem::zeroed();
        let is_found = libc::dladdr(address as *const c_void, &raw mut found) != 0
            && !found.dli_fname.is_null();
        is_found.then(|| OsStr::from_bytes(CStr::from_ptr(found.dli_fname).to_bytes()).into())
    }
}

fn digest_of(path: &Path) -> Result<String> {
    let bytes =
        fs::read(path).map_err(|error| cannot_load(path, &error.to_string()).with_source(error))?;
    let sum = digest(&SHA256, &bytes);
    Ok(sum
        .as_ref()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect())
}

fn cannot_load(path: &Path, fault: &str) -> Error {
    let message = format!("cannot load the extension {}: {fault}", path.display());
    Error::new(ErrorKind::Config, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(all(target_os = "linux", target_pointer_width = "64"))]
    #[test]
    fn a_file_that_is_cut_is_refused_before_it_is_loaded() {
        let (whole, folder) = (Path::new("/bin/sh"), tempfile::tempdir().unwrap());
        assert!(!is_cut(whole));
        let (bytes, file) = (fs::read(whole).unwrap(), folder.path().join("cut"));
        for size in [64, 5000, bytes.len() - 1] {
            fs::write(&file, &bytes[..size]).unwrap();
            let error = load(&file).err().unwrap();
            assert!(error.message().contains("is incomplete"), "{size}: {error}");
        }
    }

    #[test]
    fn an_entry_point_is_named_after_the_file() {
        for (file, middles) in [
            ("/a.b/LibGeo_Hash2.1.so", &["geohash", "geohash2"][..]),
            ("vec0.so", &["vec", "vec0"]),
            ("/lib/mod_größe", &["modgre"]),
        ] {
            let wanted = middles
                .iter()
                .map(|middle| format!("sqlite3_{middle}_init"));
            assert_eq!(
                entry_points(Path::new(file))[1..],
                wanted.collect::<Vec<_>>()
            );
        }
    }
}
