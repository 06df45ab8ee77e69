//! Names the shared library for the dynamic linker.
//!
//! The exports of the shared library need no script: rustc gives the linker a list of the `no_mangle` functions, and
//! hides everything else, including SQLite's own symbols. (The linker rejects a second, anonymous version script.)
//! `scripts/check-symbols.sh` compares the result with `include/symbols.txt`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let major = env!("CARGO_PKG_VERSION_MAJOR");
    if std::env::var("CARGO_CFG_TARGET_VENDOR").is_ok_and(|vendor| vendor == "apple") {
        // dyld needs no `nodelete`: it never unloads a library that has thread-local variables.
        println!("cargo::rustc-cdylib-link-arg=-Wl,-install_name,@rpath/libquorate.{major}.dylib");
        return;
    }
    println!("cargo::rustc-cdylib-link-arg=-Wl,-soname,libquorate.so.{major}");
    // dlclose does not unload the library. Rust's standard library takes a key for thread-local data at each load and
    // never frees it, so a program that loaded the library a thousand times was terminated ("out of TLS keys").
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
}
