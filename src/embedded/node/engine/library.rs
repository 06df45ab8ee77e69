//! libdqlite, opened at run time: the table of its functions, and its version.
#![allow(unsafe_code)]

use std::env;
use std::ffi::{CStr, c_char, c_int, c_uint, c_void};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::embedded::node::engine::crash;
use crate::embedded::node::engine::exit::Uv;
use crate::embedded::node::engine::search::choose;
use crate::embedded::node::engine::sqlite::{Sqlite, hold_locks_at_forks};
use crate::embedded::node::engine::version::{self, Version};
use crate::embedded::node::functions::add_to_nodes;
use crate::embedded::node::patches::Patches;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;

/// The environment variable that names another file to open.
pub(crate) const PATH_VARIABLE: &str = "QUORATE_LIBDQLITE";

/// A node object of libdqlite, which is used only through a pointer.
pub(crate) type RawHandle = c_void;

/// The function with which a node connects to another one. It takes an argument, the address, and the place for the
/// socket.
pub(crate) type ConnectFunction =
    unsafe extern "C" fn(*mut c_void, *const c_char, *mut c_int) -> c_int;

/// A function that sets one value of a node.
pub(crate) type Setter<T> = unsafe extern "C" fn(*mut RawHandle, T) -> c_int;
/// `dqlite_node_set_snapshot_params_v2`: threshold, trailing, strategy.
pub(crate) type SnapshotSetter =
    unsafe extern "C" fn(*mut RawHandle, c_uint, c_uint, c_int) -> c_int;
/// A function that turns on an option of a node.
pub(crate) type Switch = unsafe extern "C" fn(*mut RawHandle) -> c_int;

/// `dqlite_node_recover_ext`: the members of the new configuration and their number.
pub(crate) type RecoverFunction =
    unsafe extern "C" fn(*mut RawHandle, *mut RawMember, c_int) -> c_int;

/// `dqlite_node_info_ext`.
#[repr(C)]
pub(crate) struct RawMember {
    /// The size of this struct in bytes.
    pub(crate) size: u64,
    pub(crate) id: u64,
    /// A pointer to a NUL-terminated text.
    pub(crate) address: u64,
    pub(crate) role: u64,
}

/// A function that only some versions have.
pub(crate) struct Optional<T> {
    pub(crate) function: Option<T>,
    symbol: &'static str,
    /// The first version that has it.
    since: &'static str,
}

/// The functions of libdqlite that this library calls, with the signatures of `dqlite.h`.
///
/// The plain ones are in every version since 1.11. The optional ones were added later.
pub(crate) struct Functions {
    pub(crate) version_number: unsafe extern "C" fn() -> c_int,
    pub(crate) generate_node_id: unsafe extern "C" fn(*const c_char) -> u64,
    pub(crate) create:
        unsafe extern "C" fn(u64, *const c_char, *const c_char, *mut *mut RawHandle) -> c_int,
    pub(crate) destroy: unsafe extern "C" fn(*mut RawHandle),
    pub(crate) errmsg: unsafe extern "C" fn(*mut RawHandle) -> *const c_char,
    pub(crate) set_bind_address: Setter<*const c_char>,
    pub(crate) get_bind_address: unsafe extern "C" fn(*mut RawHandle) -> *const c_char,
    pub(crate) set_connect_func:
        unsafe extern "C" fn(*mut RawHandle, ConnectFunction, *mut c_void) -> c_int,
    pub(crate) set_network_latency_ms: Setter<c_uint>,
    pub(crate) set_failure_domain: Setter<u64>,
    pub(crate) set_snapshot_params: unsafe extern "C" fn(*mut RawHandle, c_uint, c_uint) -> c_int,
    pub(crate) start: unsafe extern "C" fn(*mut RawHandle) -> c_int,
    pub(crate) stop: unsafe extern "C" fn(*mut RawHandle) -> c_int,

    pub(crate) set_snapshot_params_v2: Optional<SnapshotSetter>,
    pub(crate) set_block_size: Optional<Setter<usize>>,
    pub(crate) set_target_voters: Optional<Setter<c_int>>,
    pub(crate) set_target_standbys: Optional<Setter<c_int>>,
    pub(crate) set_pool_thread_count: Optional<Setter<c_uint>>,
    pub(crate) set_auto_recovery: Optional<Setter<bool>>,
    pub(crate) set_snapshot_compression: Optional<Setter<bool>>,
    pub(crate) set_busy_timeout: Optional<Setter<c_uint>>,
    pub(crate) enable_role_management: Optional<Switch>,
    /// Available from 1.13.0 to 1.18.2.
    pub(crate) enable_disk_mode: Optional<Switch>,
    pub(crate) handover: Optional<unsafe extern "C" fn(*mut RawHandle) -> c_int>,
    pub(crate) recover: Optional<RecoverFunction>,
}

/// The opened libdqlite. There is one for the whole process, and it is never closed: the threads of its nodes, and
/// those of the libuv that it uses, run its code for as long as the process lives.
pub(crate) struct Library {
    pub(crate) name: PathBuf,
    pub(crate) functions: Functions,
    /// The SQLite that libdqlite uses, if its functions were found.
    pub(crate) sqlite: Option<Sqlite>,
    /// The libuv that libdqlite uses, if its functions were found.
    pub(crate) uv: Option<Uv>,
    pub(crate) patches: Patches,
    version: Version,
    /// Locked from the check of a node's address to the end of its start. libdqlite numbers its nodes without a lock,
    /// and two nodes that listen on one address at the same moment would hang in `dqlite_node_start`.
    pub(crate) setup: Mutex<()>,
    /// Locked while a node is created or destroyed, because both change SQLite's list of file systems.
    pub(crate) file_systems: Mutex<()>,
}

/// The library of this process, once it is open.
static OPENED: Mutex<Option<&'static Library>> = Mutex::new(None);

impl Library {
    /// Opens libdqlite, or returns the library that is already open.
    ///
    /// The file is `explicit`, or the one that `QUORATE_LIBDQLITE` names, or the one that [`choose`]
    /// finds. A failure is not remembered: a later call tries again.
    pub(crate) fn open(explicit: Option<&Path>) -> Result<&'static Library> {
        crate::embedded::linux::require()?;
        let mut opened = OPENED.lock();
        if let Some(library) = *opened {
            return match explicit {
                Some(path) if path != library.name => Err(Error::new(
                    ErrorKind::Node,
                    format!(
                        "cannot open {}: this process already uses libdqlite from {}, and it can load only one",
                        path.display(),
                        library.name.display()
                    ),
                )),
                _ => Ok(library),
            };
        }
        if !shares_libc() {
            return Err(Error::new(
                ErrorKind::Node,
                "a statically linked program cannot run a dqlite node, because libdqlite would bring a second libc into the process; link the program dynamically, or connect to a server",
            ));
        }
        let name = explicit.map_or_else(default_name, Path::to_path_buf);
        let library: &'static Library = Box::leak(Box::new(Library::load(name)?));
        if let Some(sqlite) = &library.sqlite {
            hold_locks_at_forks(sqlite);
        }
        *opened = Some(library);
        Ok(library)
    }

    /// Opens the file that [`open`](Self::open) has opened or would open, for a process that only reads the pages of a node. That
    /// leaves the choice of a library for its own nodes open. Returns `None` if the file is not the engine.
    pub(crate) fn open_for_reading() -> Option<&'static libloading::Library> {
        let opened = *OPENED.lock();
        let name = opened.map_or_else(default_name, |library| library.name.clone());
        if is_bare(&name) || is_cut(&name) || !shares_libc() {
            return None;
        }
        // SAFETY: as in `load`.
        let library = unsafe { libloading::Library::new(&name) }.ok()?;
        // A leak checker in the program finds what statics keep.
        static LIBRARY: OnceLock<libloading::Library> = OnceLock::new();
        static SQLITE: OnceLock<Sqlite> = OnceLock::new();
        let library = LIBRARY.get_or_init(|| library);
        let sqlite = Sqlite::look_up(library)?;
        hold_locks_at_forks(SQLITE.get_or_init(|| sqlite));
        Some(library)
    }

    fn load(name: PathBuf) -> Result<Library> {
        if is_cut(&name) {
            return Err(Error::new(
                ErrorKind::Node,
                format!(
                    "cannot open {}: the file is incomplete; install it again",
                    name.display()
                ),
            ));
        }
        // SAFETY: opening a library runs its initialisers. Those of libdqlite and of the libraries that it links
        // (SQLite, libuv, raft) do not touch the host. A user that sets the path guarantees that it names libdqlite.
        let opened = unsafe { libloading::Library::new(&name) };
        let library = opened.map_err(|error| {
            Error::new(
                ErrorKind::Node,
                format!(
                    "cannot open {}: {}; a node needs the engine: use a package of quorate that has it, or name its file in {PATH_VARIABLE}",
                    name.display(),
                    cause(&error)
                ),
            )
            .with_source(error)
        })?;
        // The functions are copied out of the library, so it must never be unloaded.
        let library: &'static libloading::Library = Box::leak(Box::new(library));
        let functions = Functions::look_up(library).map_err(|error| {
            Error::new(
                ErrorKind::Node,
                format!(
                    "{} is not a libdqlite of version 1.11 or later: {}",
                    name.display(),
                    cause(&error)
                ),
            )
            .with_source(error)
        })?;
        // SAFETY: the function takes no arguments and reads a constant; `look_up` found it under this name.
        let reported = version_of(unsafe { (functions.version_number)() });
        let version = version::corrected(reported, library);
        crash::look_up(library);
        if let Err(reason) = add_to_nodes(library) {
            log::warn!(
                target: "quorate",
                "nodes have no REGEXP and none of the other SQL functions of quorate: {reason}"
            );
        }
        Ok(Library {
            patches: Patches::install(library, &name, version)?,
            version,
            name,
            functions,
            sqlite: Sqlite::look_up(library),
            uv: Uv::look_up(library),
            setup: Mutex::new(()),
            file_systems: Mutex::new(()),
        })
    }

    pub(crate) fn version(&self) -> Version {
        self.version
    }

    /// Reports whether a node that has run can be destroyed safely. 1.18.6 aborts the process if a query of the node
    /// was cancelled; 1.11.1 does not.
    pub(crate) fn may_destroy_after_run(&self) -> bool {
        self.version() < (1, 12, 0)
    }

    /// Makes a node id from `address` and the clock.
    pub(crate) fn generate_id(&self, address: &CStr) -> u64 {
        // SAFETY: the function reads the text up to its NUL and keeps no pointer to it.
        unsafe { (self.functions.generate_node_id)(address.as_ptr()) }
    }

    /// Returns an optional function, or an error that names the function, the option that needs it, the version found,
    /// and the first version that has the function.
    pub(crate) fn need<T: Copy>(&self, wanted: &Optional<T>, option: &str) -> Result<T> {
        wanted.function.ok_or_else(|| {
            let (major, minor, release) = self.version();
            Error::new(
                ErrorKind::Unsupported,
                format!(
                    "{option} needs libdqlite {} or later: {} (version {major}.{minor}.{release}) has no {}",
                    wanted.since,
                    self.name.display(),
                    wanted.symbol
                ),
            )
        })
    }
}

fn default_name() -> PathBuf {
    // As with LD_PRELOAD, whoever starts a setuid program must not choose code that it runs.
    let is_trusted = !crate::embedded::linux::has_gained_privileges();
    let named = env::var_os(PATH_VARIABLE).filter(|path| is_trusted && !path.is_empty());
    named.map_or_else(choose, PathBuf::from)
}

/// The dynamic linker looks for a bare name among the system's libraries, and not in the current directory.
pub(crate) fn is_bare(path: &Path) -> bool {
    path.parent() == Some(Path::new(""))
}

/// Tells whether `path` is a 64-bit ELF file that ends before its table of sections, which is last. Loading it would raise SIGBUS.
pub(crate) fn is_cut(path: &Path) -> bool {
    let mut header = [0; 64];
    let size = File::open(path).and_then(|mut file| {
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

/// Splits the result of `dqlite_version_number`.
fn version_of(number: c_int) -> Version {
    let number = u32::try_from(number).unwrap_or(0);
    (number / 10_000, number / 100 % 100, number % 100)
}

impl Functions {
    fn look_up(library: &'static libloading::Library) -> Result<Functions, libloading::Error> {
        // SAFETY: each field has the signature that `dqlite.h` gives the function of that name, in every version that
        // has it. The library is never unloaded, so the pointers stay valid.
        unsafe {
            Ok(Functions {
                version_number: required(library, "dqlite_version_number")?,
                generate_node_id: required(library, "dqlite_generate_node_id")?,
                create: required(library, "dqlite_node_create")?,
                destroy: required(library, "dqlite_node_destroy")?,
                errmsg: required(library, "dqlite_node_errmsg")?,
                set_bind_address: required(library, "dqlite_node_set_bind_address")?,
                get_bind_address: required(library, "dqlite_node_get_bind_address")?,
                set_connect_func: required(library, "dqlite_node_set_connect_func")?,
                set_network_latency_ms: required(library, "dqlite_node_set_network_latency_ms")?,
                set_failure_domain: required(library, "dqlite_node_set_failure_domain")?,
                set_snapshot_params: required(library, "dqlite_node_set_snapshot_params")?,
                start: required(library, "dqlite_node_start")?,
                stop: required(library, "dqlite_node_stop")?,
                set_snapshot_params_v2: optional(
                    library,
                    "dqlite_node_set_snapshot_params_v2",
                    "1.18.2",
                ),
                set_block_size: optional(library, "dqlite_node_set_block_size", "1.15.0"),
                set_target_voters: optional(library, "dqlite_node_set_target_voters", "1.15.0"),
                set_target_standbys: optional(library, "dqlite_node_set_target_standbys", "1.15.0"),
                set_pool_thread_count: optional(
                    library,
                    "dqlite_node_set_pool_thread_count",
                    "1.16.5",
                ),
                set_auto_recovery: optional(library, "dqlite_node_set_auto_recovery", "1.16.0"),
                set_snapshot_compression: optional(
                    library,
                    "dqlite_node_set_snapshot_compression",
                    "1.16.2",
                ),
                set_busy_timeout: optional(library, "dqlite_node_set_busy_timeout", "1.18.2"),
                enable_role_management: optional(
                    library,
                    "dqlite_node_enable_role_management",
                    "1.15.0",
                ),
                enable_disk_mode: optional(library, "dqlite_node_enable_disk_mode", "1.13.0"),
                handover: optional(library, "dqlite_node_handover", "1.15.0"),
                recover: optional(library, "dqlite_node_recover_ext", "1.11"),
            })
        }
    }
}

/// Returns the function `symbol` as a pointer of type `T`. libcowsql, a fork of dqlite 1.15, has it under its own name.
///
/// # Safety
///
/// `T` must be the type of a pointer to that function.
unsafe fn required<T: Copy>(
    library: &'static libloading::Library,
    symbol: &str,
) -> Result<T, libloading::Error> {
    // SAFETY: the caller guarantees the type.
    let get = |name: &str| unsafe { library.get::<T>(name.as_bytes()).map(|found| *found) };
    get(symbol).or_else(|error| get(&symbol.replacen("dqlite", "cowsql", 1)).map_err(|_| error))
}

/// Returns the function `symbol`, if this version has it.
///
/// # Safety
///
/// `T` must be the type of a pointer to that function.
unsafe fn optional<T: Copy>(
    library: &'static libloading::Library,
    symbol: &'static str,
    since: &'static str,
) -> Optional<T> {
    Optional {
        // SAFETY: the caller guarantees the type.
        function: unsafe { required(library, symbol) }.ok(),
        symbol,
        since,
    }
}

/// Reports whether the program shares its libc with the libraries that it opens. The dynamic linker knows no function of
/// a libc that is linked statically.
fn shares_libc() -> bool {
    // SAFETY: the name ends with a NUL, and the function that is found is not called.
    let found = unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"malloc".as_ptr()) };
    !found.is_null()
}

/// Returns the message of the dynamic linker. libloading's own message only says that it failed.
pub(crate) fn cause(error: &libloading::Error) -> String {
    std::error::Error::source(error).map_or_else(|| error.to_string(), ToString::to_string)
}

#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_cut_is_refused_before_it_is_loaded() {
        let (whole, folder) = (Path::new("/bin/sh"), tempfile::tempdir().unwrap());
        assert!(!is_cut(whole));
        let (bytes, file) = (std::fs::read(whole).unwrap(), folder.path().join("cut"));
        for size in [64, 5000, bytes.len() - 1] {
            std::fs::write(&file, &bytes[..size]).unwrap();
            let error = Library::load(file.clone()).err().unwrap();
            assert!(error.message().contains("is incomplete"), "{size}: {error}");
        }
    }
}
