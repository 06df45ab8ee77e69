//! Builds the engine, links it into the library, and names the shared library for the dynamic linker.

use std::env;
use std::path::PathBuf;
use std::process::{self, Command};

/// The number in the name of the shared library. It rises when an exported function goes or changes. The scripts that install read it here.
const ABI: u32 = 1;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // The package quorate-client has the same sources, and no build script.
    println!("cargo::rustc-cfg=with_node");
    name_shared_library();
    // Other systems run no node, and docs.rs links nothing.
    if target("OS") == "linux"
        && env::var_os("DOCS_RS").is_none()
        && let Err(why) = link_engine()
    {
        eprintln!(
            "{why}\nA Rust program that is only a client can depend on the crate quorate-client, which has no engine."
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
    if target("VENDOR") == "apple" {
        // dyld needs no `nodelete`: it never unloads a library that has thread-local variables.
        return link(&format!("-install_name,@rpath/libquorate.{ABI}.dylib"));
    }
    link(&format!("-soname,libquorate.so.{ABI}"));
    // dlclose does not unload the library. Rust's standard library takes a key for thread-local data at each load and
    // never frees it, so a program that loaded the library a thousand times was terminated ("out of TLS keys").
    link("-z,nodelete");
    // The program gets those arguments too, and must not pass for the library.
    println!("cargo::rustc-link-arg-bins=-Wl,-soname,quorate");
}

fn link_engine() -> Result<(), String> {
    // The sources are pinned, so the variables that say where they and the cache are cannot change the result.
    println!("cargo::rerun-if-changed=engine");
    if env::var_os("QUORATE_ENGINE").is_some_and(|value| !value.is_empty()) {
        return Err(
            "quorate always links its engine: remove QUORATE_ENGINE from the environment.".into(),
        );
    }
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    // A build script writes only to its own folder, unless the user names another.
    let cache = env::var_os("QUORATE_ENGINE_CACHE").filter(|cache| !cache.is_empty());
    let status = Command::new("sh")
        .arg("engine/build.sh")
        .arg(out.join("engine"))
        .env("ENGINE_CC", compiler()?)
        .env(
            "QUORATE_ENGINE_CACHE",
            cache.unwrap_or_else(|| out.join("cache").into()),
        )
        .status()
        .map_err(|error| format!("cannot run sh, which builds the engine: {error}"))?;
    if !status.success() {
        return Err("quorate cannot build its engine, for the reason above.".into());
    }
    println!(
        "cargo::rustc-link-search=native={}",
        out.join("engine").display()
    );
    println!("cargo::rustc-link-lib=static=quorate-engine");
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
