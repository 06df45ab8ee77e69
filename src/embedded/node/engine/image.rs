//! The engine inside a program that has no folder of ours beside it.
//!
//! A crate that cargo builds has it from `build.rs`. For `libquorate.a`, `engine/image.sh` makes an object of the engine's file,
//! which the packages link into that library. In all other builds its symbol is undefined.
#![allow(unsafe_code)]

use std::io;
use std::path::PathBuf;

/// The content of the engine's file.
pub(crate) struct Image {
    #[cfg_attr(not(target_os = "linux"), allow(dead_code))]
    bytes: &'static [u8],
}

impl Image {
    /// Returns the image, if one was linked in.
    #[cfg(engine_inside)]
    pub(crate) fn linked() -> Option<Image> {
        let bytes = include_bytes!(concat!(env!("OUT_DIR"), "/engine/libdqlite.so.0"));
        Some(Image { bytes })
    }

    /// Returns the image, if one was linked in.
    #[cfg(not(engine_inside))]
    pub(crate) fn linked() -> Option<Image> {
        let header = header();
        // SAFETY: the object has the size, and then that many constant bytes.
        unsafe {
            let size = *header.as_ref()?;
            Some(Image {
                bytes: std::slice::from_raw_parts(header.add(1).cast(), size as usize),
            })
        }
    }

    /// Returns a path under which the dynamic linker can open the image: a file in memory, which stays open.
    #[cfg(target_os = "linux")]
    pub(crate) fn file(&self) -> io::Result<PathBuf> {
        use std::io::Write;
        use std::os::fd::{AsRawFd, IntoRawFd};

        use rustix::fs::{MemfdFlags, memfd_create};

        let mut file = std::fs::File::from(memfd_create("quorate-engine", MemfdFlags::CLOEXEC)?);
        file.write_all(self.bytes)?;
        let path = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
        // /proc may not be mounted.
        path.metadata()?;
        // The dynamic linker knows a library by its path, so the number must not be used again.
        let _ = file.into_raw_fd();
        Ok(path)
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn file(&self) -> io::Result<PathBuf> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Returns the address of the weak symbol `engine_image_of_quorate`, or null. Stable Rust cannot declare a weak symbol.
#[cfg(not(engine_inside))]
fn header() -> *const u32 {
    #[allow(unused_mut, unused_assignments)]
    let mut address = std::ptr::null();
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    // SAFETY: it reads the symbol's entry in the global offset table.
    unsafe {
        std::arch::asm!(
            ".weak engine_image_of_quorate",
            ".hidden engine_image_of_quorate",
            "mov {0}, qword ptr [rip + engine_image_of_quorate@GOTPCREL]",
            out(reg) address,
            options(pure, readonly, nostack, preserves_flags),
        );
    }
    #[cfg(all(target_os = "linux", target_arch = "aarch64"))]
    // SAFETY: it reads the symbol's entry in the global offset table.
    unsafe {
        std::arch::asm!(
            ".weak engine_image_of_quorate",
            ".hidden engine_image_of_quorate",
            "adrp {0}, :got:engine_image_of_quorate",
            "ldr {0}, [{0}, :got_lo12:engine_image_of_quorate]",
            out(reg) address,
            options(pure, readonly, nostack, preserves_flags),
        );
    }
    address
}
