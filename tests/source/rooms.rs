//! The folders of `src/` import in one direction: each uses only those that come before it in this
//! list. Within a folder, few files import each other in a circle. ARCHITECTURE.md describes them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The folders, from the bottom up.
const ROOMS: [&str; 27] = [
    "error",
    "platform",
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
    "hook",
    "config",
    "pool",
    "connection",
    "receipts",
    "postgres",
    "picodata",
    "dqlite",
    "embedded",
    "vfs",
    "api",
    "client",
    "r2d2",
    "migrations",
    "ffi",
];

/// Reports whether `lib.rs` makes a name available everywhere: the public items and the macros.
fn is_public_name(name: &str) -> bool {
    name.starts_with(char::is_uppercase) || matches!(name, "params" | "named_params")
}

pub(crate) fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, found);
        } else if path.extension().is_some_and(|end| end == "rs") {
            found.push(path);
        }
    }
}

/// The most files that may import each other in a circle.
const LARGEST_CIRCLE: usize = 6;

/// A module, as its path below `src/`.
type Module = Vec<String>;

/// Returns the modules of the library and of the program, each with the paths that it names. Tests and comments are left
/// out, and so are the `pub use` lines that keep a public path.
fn modules() -> BTreeMap<Module, Vec<Module>> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = Vec::new();
    sources(&source, &mut files);
    let mut modules = BTreeMap::new();
    for file in files {
        let path = file.strip_prefix(&source).unwrap().with_extension("");
        let parts = path.iter().map(|part| part.to_str().unwrap().to_owned());
        let module: Module = parts
            .filter(|part| part != "mod" && part != "main")
            .collect();
        let is_test = |part: &String| {
            let names = [
                "tests",
                "testing",
                "against_sqlite",
                "simulation",
                "fuzzing",
            ];
            names.contains(&&**part)
        };
        if module.iter().any(is_test) || module == ["lib"] {
            continue;
        }
        let text = fs::read_to_string(&file).unwrap();
        let tests = ["mod tests {", "pub(crate) mod tests {", "mod simulated {"];
        let starts = tests.map(|module| text.find(&format!("#[cfg(test)]\n{module}")));
        let end = starts.into_iter().flatten().min().unwrap_or(text.len());
        let is_code = |line: &&str| {
            !line.trim_start().starts_with("//") && !line.starts_with("pub use crate::embedded")
        };
        let code: Vec<_> = text[..end].lines().filter(is_code).collect();
        // A visibility imports nothing.
        let code = code.join("\n").replace("pub(in crate::", "pub(in ");
        // The program is a crate of its own.
        let root = &module[..if module[0] == "bin" { 2 } else { 0 }];
        let parent = &module[..module.len() - 1];
        let named = [
            paths(&code, "crate::", root),
            paths(&code, "super::", parent),
        ];
        modules.insert(module, named.concat());
    }
    modules
}

/// Returns the paths that follow `prefix`, which stands for `base`. Braces stand for several.
fn paths(code: &str, prefix: &str, base: &[String]) -> Vec<Module> {
    let is_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let mut found = Vec::new();
    for rest in code.split(prefix).skip(1) {
        let (path, rest) = rest.split_at(rest.find(|c| !is_path(c)).unwrap_or(rest.len()));
        let ends: Vec<_> = match rest.strip_prefix('{') {
            Some(group) if path.is_empty() || path.ends_with("::") => {
                let group = group.split(';').next().unwrap();
                let ends = group.split(|c| !is_path(c));
                ends.filter(|end| !end.is_empty()).collect()
            }
            _ => vec![""],
        };
        for end in ends {
            let whole = format!("{path}{end}");
            let parts = whole.split("::").map(str::to_owned);
            found.push(base.iter().cloned().chain(parts).collect());
        }
    }
    found
}

#[test]
fn each_room_imports_only_from_those_below_it() {
    let (mut faults, mut arrows) = (Vec::new(), 0);
    // The program is above all folders.
    for (module, named) in modules().iter().filter(|(module, _)| module[0] != "bin") {
        let floor = |name: &str| {
            let found = ROOMS.iter().position(|room| *room == name);
            found.unwrap_or_else(|| panic!("{module:?} names {name}, which is not in ROOMS"))
        };
        for path in named.iter().filter(|path| !is_public_name(&path[0])) {
            arrows += usize::from(path[0] != module[0]);
            if floor(&path[0]) > floor(&module[0]) {
                faults.push(format!("{} imports from {}", module.join("/"), path[0]));
            }
        }
    }
    assert!(arrows > 100, "the sources are not read: {arrows} arrows");
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn no_circle_of_imports_is_large() {
    let modules = modules();
    let reached_from = |start| {
        let (mut reached, mut next) = (BTreeSet::new(), vec![start]);
        while let Some(module) = next.pop() {
            let named: &Vec<Module> = &modules[module];
            for path in named {
                let mut starts = (1..=path.len()).rev();
                let file = starts.find_map(|end| modules.get_key_value(&path[..end]));
                next.extend(
                    file.map(|(file, _)| file)
                        .filter(|file| reached.insert(*file)),
                );
            }
        }
        (start, reached)
    };
    let reached: BTreeMap<&Module, _> = modules.keys().map(reached_from).collect();
    let circles: BTreeSet<Vec<_>> = (reached.iter())
        .map(|(module, others)| {
            let back = others
                .iter()
                .filter(|other| reached[**other].contains(module));
            back.map(|other| other.join("/")).collect()
        })
        .collect();
    assert!(
        circles.iter().any(|circle| circle.len() > 1),
        "the imports are not read"
    );
    let large: Vec<_> = circles
        .iter()
        .filter(|circle| circle.len() > LARGEST_CIRCLE)
        .collect();
    assert!(large.is_empty(), "{large:#?}");
}
