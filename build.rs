//! Sets the soname of the shared library, and checks that the header has the crate's version.
//!
//! The exports of the shared library need no script: rustc gives the linker a list of the `no_mangle` functions, and
//! hides everything else, including SQLite's own symbols. (The linker rejects a second, anonymous version script.)
//! `scripts/check-symbols.sh` compares the result with `include/symbols.txt`.

use std::env;
use std::fs;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=include/quorate.h");
    println!("cargo::rerun-if-env-changed=QUORATE_UPDATE_HEADER");
    let version = |part: &str| env::var(format!("CARGO_PKG_VERSION_{part}")).unwrap_or_default();
    println!(
        "cargo::rustc-cdylib-link-arg=-Wl,-soname,libquorate.so.{}",
        version("MAJOR")
    );
    // dlclose does not unload the library. Rust's standard library takes a key for thread-local data at each load and
    // never frees it, so a program that loaded the library a thousand times was terminated ("out of TLS keys").
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");

    let Ok(header) = fs::read_to_string("include/quorate.h") else {
        return;
    };
    if env::var_os("QUORATE_UPDATE_HEADER").is_some() {
        return;
    }
    for part in ["MAJOR", "MINOR", "PATCH"] {
        let line = format!("#define QUORATE_VERSION_{part} {}", version(part));
        if !header.lines().any(|found| found == line) {
            println!(
                "cargo::error=include/quorate.h does not say {line:?}: set the version in \
                 src/ffi/version.rs and run QUORATE_UPDATE_HEADER=1 cargo test --test source header"
            );
        }
    }
}
