//! What the VFS takes from the SQLite that it is registered with, and from the VFS of that one's system.

use std::ffi::{CStr, c_char, c_int};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ptr;

use crate::error::{Error, ErrorKind, Result};
use crate::vfs::codes::{OK, SHORT_READ};
use crate::vfs::place::Place;
use crate::vfs::spool::{NewTemporary, Temporary};
use crate::vfs::sqlite::abi::{
    Api, Methods, OPEN_CREATE, OPEN_DELETE_ON_CLOSE, OPEN_EXCLUSIVE, OPEN_READ_WRITE,
    OPEN_TEMP_JOURNAL, RawFile, RawVfs,
};

/// SQLite's VFS for Unix writes less than 128 KiB at once.
const STEP: usize = 64 << 10;

pub(super) struct Host {
    pub(super) api: Api,
    /// The VFS that was the default.
    pub(super) system: *mut RawVfs,
    pub(super) temporary: NewTemporary,
}

impl Host {
    pub(super) unsafe fn of(vfs: *mut RawVfs) -> &'static Host {
        &*(*vfs).data.cast()
    }

    /// Returns what the full path of a database has around its name or its directory.
    ///
    /// SQLite shares a cache between equal paths, and puts a super-journal beside the main database. After a crash, the recovery of an
    /// attached file looks for that, so it needs a place that outlasts a reboot.
    pub(super) unsafe fn affixes(&self, name: *const c_char) -> (&'static str, String) {
        let [hosts, url, database] = [c"host", c"url", c"database"].map(|key| {
            let value = (self.api.uri_parameter)(name, key.as_ptr());
            value.as_ref().map(|_| CStr::from_ptr(value))
        });
        let hosts = url.or(hosts);
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((hosts, database));
        let behind = hosts.or(database).map(|_| format!("#{hash:016x}"));
        (
            hosts.map_or("", |_| "/var/tmp/"),
            behind.unwrap_or_default(),
        )
    }

    /// `name` is that of a database, as SQLite has passed it.
    pub(super) unsafe fn place(&self, name: *const c_char) -> Result<Place> {
        let text = |text: *const c_char| {
            let message = "the name of the database or one of its parameters is not UTF-8";
            (CStr::from_ptr(text).to_str().map(str::to_owned))
                .map_err(|_| Error::new(ErrorKind::Config, message))
        };
        let keys = (0..)
            .map(|index| (self.api.uri_key)(name, index))
            .take_while(|key| !key.is_null());
        let parameters =
            keys.map(|key| Ok((text(key)?, text((self.api.uri_parameter)(name, key))?)));
        let (path, (before, behind)) = (text(name)?, self.affixes(name));
        let bare = path
            .strip_prefix(before)
            .and_then(|rest| rest.strip_suffix(&behind));
        Ok(Place {
            name: bare.unwrap_or(&path).to_owned(),
            parameters: parameters.collect::<Result<_>>()?,
        })
    }

    /// Returns a copy that SQLite frees, or null without memory.
    pub(super) unsafe fn give(&self, text: &str) -> *mut c_char {
        let copy: *mut u8 = (self.api.malloc)(c_int::try_from(text.len() + 1).unwrap_or(0)).cast();
        if !copy.is_null() {
            ptr::copy_nonoverlapping(text.as_ptr(), copy, text.len());
            copy.add(text.len()).write(0);
        }
        copy.cast()
    }
}

/// It is where SQLite has its other temporary files.
pub(super) struct TemporaryFile(Box<[u128]>);

fn checked(code: c_int) -> Result<()> {
    match code {
        OK | SHORT_READ => Ok(()),
        _ => {
            let message = "cannot keep a large transaction in a temporary file: make room in SQLITE_TMPDIR, TMPDIR or /var/tmp";
            Err(Error::new(ErrorKind::Store, message).with_code(code))
        }
    }
}

impl TemporaryFile {
    pub(super) unsafe fn open(system: *mut RawVfs) -> Result<Box<dyn Temporary>> {
        let mut file = TemporaryFile(
            vec![0; ((*system).file_size as usize).div_ceil(size_of::<u128>())].into(),
        );
        let flags = OPEN_READ_WRITE
            | OPEN_CREATE
            | OPEN_EXCLUSIVE
            | OPEN_DELETE_ON_CLOSE
            | OPEN_TEMP_JOURNAL;
        checked(((*system).open)(
            system,
            ptr::null(),
            file.raw(),
            flags,
            &mut 0,
        ))?;
        Ok(Box::new(file))
    }

    fn raw(&mut self) -> *mut RawFile {
        self.0.as_mut_ptr().cast()
    }

    fn methods(&mut self) -> *const Methods {
        // SAFETY: the memory has the size of a file, and begins as zeros.
        unsafe { (*self.raw()).methods }
    }
}

impl Temporary for TemporaryFile {
    fn read(&mut self, offset: u64, bytes: &mut [u8]) -> Result<()> {
        (offset..)
            .step_by(STEP)
            .zip(bytes.chunks_mut(STEP))
            .try_for_each(|(offset, bytes)| {
                // SAFETY: the file is open.
                checked(unsafe {
                    ((*self.methods()).read)(
                        self.raw(),
                        bytes.as_mut_ptr(),
                        bytes.len() as c_int,
                        offset as i64,
                    )
                })
            })
    }

    fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<()> {
        (offset..)
            .step_by(STEP)
            .zip(bytes.chunks(STEP))
            .try_for_each(|(offset, bytes)| {
                // SAFETY: the file is open.
                checked(unsafe {
                    ((*self.methods()).write)(
                        self.raw(),
                        bytes.as_ptr(),
                        bytes.len() as c_int,
                        offset as i64,
                    )
                })
            })
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        // SAFETY: a file with methods has to be closed, also if opening it has failed. It has no name, so an error loses nothing.
        unsafe {
            if let Some(methods) = self.methods().as_ref() {
                (methods.close)(self.raw());
            }
        }
    }
}
