//! Builds the engine into the library, and names the shared library for the dynamic linker.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{self, Command};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // The package quorate-client has the same sources, and no build script.
    println!("cargo::rustc-cfg=with_node");
    name_shared_library();
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    if let Err(why) = is_engine_wanted(&out).and_then(|wanted| match wanted {
        true => build_engine(&out),
        false => Ok(()),
    }) {
        eprintln!(
            "{why}\nA program that is only a client, or that uses an installed engine, builds without one: set QUORATE_ENGINE=system."
        );
        process::exit(1);
    }
}

fn target(key: &str) -> String {
    env::var(format!("CARGO_CFG_TARGET_{key}")).unwrap_or_default()
}

/// The exports need no script: rustc gives the linker a list of the `no_mangle` functions, and hides everything else,
/// including SQLite's own symbols. `scripts/check-symbols.sh` compares the result with `include/symbols.txt`.
fn name_shared_library() {
    // Not `rustc-cdylib-link-arg`, which cargo also passes to every cdylib that depends on this crate.
    let link = |argument: &str| println!("cargo::rustc-link-arg=-Wl,{argument}");
    let major = env!("CARGO_PKG_VERSION_MAJOR");
    if target("VENDOR") == "apple" {
        // dyld needs no `nodelete`: it never unloads a library that has thread-local variables.
        return link(&format!("-install_name,@rpath/libquorate.{major}.dylib"));
    }
    link(&format!("-soname,libquorate.so.{major}"));
    // dlclose does not unload the library. Rust's standard library takes a key for thread-local data at each load and
    // never frees it, so a program that loaded the library a thousand times was terminated ("out of TLS keys").
    link("-z,nodelete");
    // The program gets those arguments too, and must not pass for the library.
    println!("cargo::rustc-link-arg-bins=-Wl,-soname,quorate");
}

fn variable(name: &str) -> Option<String> {
    println!("cargo::rerun-if-env-changed={name}");
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn is_engine_wanted(out: &Path) -> Result<bool, String> {
    // In a checkout, `make engine` has put it where the tests find it first. A release build may be installed elsewhere.
    let is_placed = |profile: &Path| profile.join("engine").is_symlink();
    if env::var("PROFILE").as_deref() == Ok("debug")
        && out.ancestors().nth(3).is_some_and(is_placed)
    {
        return Ok(false);
    }
    // A statically linked program cannot open a library.
    let is_static = target("FEATURE").contains("crt-static");
    let is_supported = target("OS") == "linux" && target("ENV") == "gnu" && !is_static;
    match variable("QUORATE_ENGINE").as_deref() {
        None => Ok(is_supported && env::var_os("DOCS_RS").is_none()),
        Some("system") => Ok(false),
        Some(other) => Err(format!(
            "QUORATE_ENGINE is {other:?}; the only value is `system`"
        )),
    }
}

fn build_engine(out: &Path) -> Result<(), String> {
    println!("cargo::rerun-if-changed=engine");
    variable("QUORATE_ENGINE_SOURCES");
    // A build script writes only to its own folder, unless the user names another.
    let cache = variable("QUORATE_ENGINE_CACHE").map(PathBuf::from);
    let own_cache = out.join("cache");
    let status = Command::new("sh")
        .arg("engine/build.sh")
        .arg(out.join("engine"))
        .env("ENGINE_CC", compiler()?)
        .env("QUORATE_ENGINE_CACHE", cache.as_ref().unwrap_or(&own_cache))
        .status()
        .map_err(|error| format!("cannot run sh, which builds the engine: {error}"))?;
    if !status.success() {
        return Err("quorate cannot build its engine, for the reason above.".into());
    }
    println!("cargo::rustc-cfg=engine_inside");
    Ok(())
}

/// Returns the command of the C compiler for the target. The engine has its own flags, whatever the profile is.
fn compiler() -> Result<String, String> {
    let found = cc::Build::new().try_get_compiler();
    let found = found.map_err(|error| format!("the engine needs a C compiler: {error}"))?;
    let mut command = found.path().to_string_lossy().into_owned();
    if env::var("TARGET") != env::var("HOST") {
        let selects_target = |flag: &str| {
            ["-m", "--target=", "--sysroot="]
                .iter()
                .any(|start| flag.starts_with(start))
        };
        let flags = found.args().iter().filter_map(|flag| flag.to_str());
        command.extend(
            flags
                .filter(|flag| selects_target(flag))
                .flat_map(|flag| [" ", flag]),
        );
    }
    Ok(command)
}
