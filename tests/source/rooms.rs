//! The folders of `src/` import in one direction: each uses only those that come before it in this
//! list. ARCHITECTURE.md describes them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The folders, from the bottom up.
const ROOMS: [&str; 21] = [
    "error",
    "process",
    "system",
    "thread",
    "lock",
    "sql",
    "net",
    "topology",
    "logging",
    "node_store",
    "value",
    "config",
    "pool",
    "connection",
    "postgres",
    "picodata",
    "dqlite",
    "open",
    "client",
    "r2d2",
    "ffi",
];

/// Reports whether `lib.rs` makes a name available everywhere: the public items and the macros.
fn is_public_name(name: &str) -> bool {
    name.starts_with(char::is_uppercase) || matches!(name, "params" | "named_params")
}

fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, found);
        } else if path.extension().is_some_and(|end| end == "rs") {
            found.push(path);
        }
    }
}

/// Returns the folders that a source names, apart from its comments and its tests.
fn named(text: &str) -> BTreeSet<&str> {
    let end = text.find("#[cfg(test)]\nmod tests").unwrap_or(text.len());
    let lines = text[..end].lines();
    lines
        .filter(|line| !line.trim_start().starts_with("//"))
        .flat_map(|line| line.split("crate::").skip(1))
        .map(|path| {
            let end = path.find(|c: char| !c.is_alphanumeric() && c != '_');
            &path[..end.unwrap_or(path.len())]
        })
        .filter(|name| !is_public_name(name))
        .collect()
}

#[test]
fn each_room_imports_only_from_those_below_it() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = Vec::new();
    sources(&source, &mut files);
    let (mut faults, mut arrows) = (Vec::new(), 0);
    for file in files {
        let path = file.strip_prefix(&source).unwrap();
        let first = path.components().next().unwrap().as_os_str();
        let room = first.to_str().unwrap().trim_end_matches(".rs");
        // The root of the crate, its program and the module for fuzzing are above all folders.
        let is_test = path.iter().any(|part| {
            let name = part.to_str().unwrap().trim_end_matches(".rs");
            matches!(name, "tests" | "testing" | "against_sqlite" | "simulation")
        });
        if is_test || matches!(room, "lib" | "bin" | "fuzzing") {
            continue;
        }
        let floor = |name: &str| ROOMS.iter().position(|room| *room == name);
        let own = floor(room).unwrap_or_else(|| panic!("{room} has no place in ROOMS"));
        for name in named(&fs::read_to_string(&file).unwrap()) {
            let other = floor(name).unwrap_or_else(|| panic!("{path:?} names {name}, no room"));
            arrows += usize::from(other != own);
            if other > own {
                faults.push(format!("{} imports from {name}", path.display()));
            }
        }
    }
    assert!(arrows > 100, "the sources are not read: {arrows} arrows");
    assert!(faults.is_empty(), "{faults:#?}");
}
