//! Replaces a function that libdqlite imports from another library, for libdqlite alone.
//!
//! A shared library calls an imported function through an entry of its global offset table. The dynamic section says
//! which entry belongs to which name (System V ABI, "Dynamic Linking"). Writing that entry changes no code and no other
//! library, so the program's own use of SQLite and libuv stays as it is.
#![allow(unsafe_code)]

use std::ffi::{CStr, OsStr, c_char, c_int, c_void};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, io, ptr, slice};

// The tags of the dynamic section.
const DT_PLTRELSZ: usize = 2;
const DT_STRTAB: usize = 5;
const DT_SYMTAB: usize = 6;
const DT_RELA: usize = 7;
const DT_RELASZ: usize = 8;
const DT_JMPREL: usize = 23;

/// `GLOB_DAT` and `JUMP_SLOT`, the relocations that fill an entry with the address of a function.
const ENTRY_RELOCATIONS: &[u64] = if cfg!(not(target_pointer_width = "64")) {
    &[]
} else if cfg!(target_arch = "x86_64") {
    &[6, 7]
} else if cfg!(target_arch = "aarch64") {
    &[1025, 1026]
} else {
    &[]
};

/// `Elf64_Rela`.
#[repr(C)]
struct Relocation {
    offset: usize,
    /// The number of the symbol in the upper half, and the type in the lower one.
    info: u64,
    addend: i64,
}

/// A loaded library, or the program.
#[derive(Default)]
pub(crate) struct Object {
    /// Empty for the program.
    name: PathBuf,
    base: usize,
    dynamic: Option<usize>,
    /// What the dynamic linker has made read-only after it has filled it.
    protected: Range<usize>,
}

impl Object {
    /// Returns the object that has `address`.
    pub(crate) fn at(address: usize) -> Option<Object> {
        type Search = (usize, Option<Object>);

        unsafe extern "C" fn visit(
            info: *mut libc::dl_phdr_info,
            _size: usize,
            search: *mut c_void,
        ) -> c_int {
            // SAFETY: the dynamic linker passes a description that is valid during the call, and the argument of `at`.
            let (info, (address, found)) = unsafe { (&*info, &mut *search.cast::<Search>()) };
            if info.dlpi_phdr.is_null() || info.dlpi_name.is_null() {
                return 0;
            }
            // SAFETY: the description has that many headers, and a name that ends with a NUL.
            let (headers, name) = unsafe {
                (
                    slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()),
                    CStr::from_ptr(info.dlpi_name),
                )
            };
            let base = info.dlpi_addr as usize;
            let segments = |kind| {
                let headers = headers.iter().filter(move |one| one.p_type == kind);
                headers.map(|one| {
                    let start = base.wrapping_add(one.p_vaddr as usize);
                    start..start.wrapping_add(one.p_memsz as usize)
                })
            };
            if !segments(libc::PT_LOAD).any(|segment| segment.contains(address)) {
                return 0;
            }
            *found = Some(Object {
                name: OsStr::from_bytes(name.to_bytes()).into(),
                base,
                dynamic: segments(libc::PT_DYNAMIC).next().map(|one| one.start),
                protected: segments(libc::PT_GNU_RELRO).next().unwrap_or_default(),
            });
            1
        }

        let mut search: Search = (address, None);
        // SAFETY: `visit` expects this argument, which outlives the call.
        unsafe { libc::dl_iterate_phdr(Some(visit), (&raw mut search).cast()) };
        search.1
    }

    /// Returns the file from which the object was loaded.
    pub(crate) fn path(&self) -> io::Result<PathBuf> {
        match self.name.as_os_str().is_empty() {
            true => env::current_exe(),
            false => self.name.canonicalize(),
        }
    }

    /// Makes the object call `replacement` instead of the function `symbol`.
    ///
    /// # Safety
    ///
    /// The object must stay loaded, and `replacement` must be a function with the signature and the contract of `symbol`.
    pub(super) unsafe fn replace(&self, symbol: &CStr, replacement: *const ()) -> io::Result<()> {
        let entries = self.entries(symbol);
        if entries.is_empty() {
            return Err(io::Error::other(format!(
                "no import of {symbol:?} was found"
            )));
        }
        // SAFETY: the call has no preconditions.
        let page_size = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
        let page_of = |address: usize| address - address % page_size;
        for entry in entries {
            let page = page_of(entry);
            // The dynamic linker leaves a last page writable that the range covers in part.
            let is_protected =
                (page_of(self.protected.start)..page_of(self.protected.end)).contains(&page);
            let protect = |access| {
                if !is_protected {
                    return Ok(());
                }
                // SAFETY: the page belongs to the object, has no code, and stays readable.
                match unsafe { libc::mprotect(page as *mut c_void, page_size, access) } {
                    0 => Ok(()),
                    _ => Err(io::Error::last_os_error()),
                }
            };
            protect(libc::PROT_READ | libc::PROT_WRITE)?;
            // SAFETY: the entry is an aligned word that is writable now. A thread that reads it gets one of two
            // functions that the caller guarantees to be equivalent.
            unsafe { AtomicUsize::from_ptr(entry as *mut usize) }
                .store(replacement as usize, Ordering::Release);
            protect(libc::PROT_READ)?;
        }
        Ok(())
    }

    /// Returns the addresses of the entries for `symbol`.
    fn entries(&self, symbol: &CStr) -> Vec<usize> {
        let tables = (self.address(DT_SYMTAB)).zip(self.address(DT_STRTAB));
        let Some((symbols, names)) = tables.filter(|_| !ENTRY_RELOCATIONS.is_empty()) else {
            return Vec::new();
        };
        let mut entries = Vec::new();
        for (table, size) in [(DT_JMPREL, DT_PLTRELSZ), (DT_RELA, DT_RELASZ)] {
            let (Some(table), Some(size)) = (self.address(table), self.value(size)) else {
                continue;
            };
            let count = size / size_of::<Relocation>();
            // SAFETY: both architectures have relocations of this form only, and the table is part of the object.
            for one in unsafe { slice::from_raw_parts(table as *const Relocation, count) } {
                if !ENTRY_RELOCATIONS.contains(&(one.info & 0xffff_ffff)) {
                    continue;
                }
                // SAFETY: the dynamic linker has read the same symbol and its name when it loaded the object.
                let name = unsafe {
                    let found =
                        &*(symbols as *const libc::Elf64_Sym).add((one.info >> 32) as usize);
                    CStr::from_ptr((names as *const c_char).add(found.st_name as usize))
                };
                if name == symbol {
                    entries.push(self.base + one.offset);
                }
            }
        }
        entries
    }

    /// Returns the value of a tag of the dynamic section.
    fn value(&self, wanted: usize) -> Option<usize> {
        let mut next = self.dynamic? as *const [usize; 2];
        loop {
            // SAFETY: the section is a list of tags and values that ends with the tag 0.
            match unsafe { ptr::read(next) } {
                [0, _] => return None,
                [tag, value] if tag == wanted => return Some(value),
                _ => next = next.wrapping_add(1),
            }
        }
    }

    /// Returns the value of a tag that is an address. glibc has added the base to it, and musl has not.
    fn address(&self, tag: usize) -> Option<usize> {
        let value = self.value(tag)?;
        Some(if value < self.base {
            self.base + value
        } else {
            value
        })
    }
}

/// Returns the function that `library` calls by the name `symbol`. The program and its global libraries come before the
/// library's own dependencies, as they do for the dynamic linker.
///
/// # Safety
///
/// `T` must be the type of a pointer to that function.
pub(crate) unsafe fn imported<T: Copy>(
    library: &'static libloading::Library,
    symbol: &CStr,
) -> io::Result<T> {
    let name = symbol.to_bytes_with_nul();
    // SAFETY: the caller guarantees the type, and neither the program nor the library is unloaded.
    let found = unsafe {
        let global = libloading::os::unix::Library::this();
        let global = global.get::<T>(name).map(|found| *found);
        global.or_else(|_| library.get::<T>(name).map(|found| *found))
    };
    found.map_err(|_| io::Error::other(format!("{symbol:?} was not found")))
}
