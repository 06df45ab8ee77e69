//! src/RETRIES.md lists every loop that retries.

use std::fs;
use std::path::Path;

use crate::rooms::sources;

/// The folders of the client. A node, and the program, run no statement of a user twice.
const FOLDERS: [&str; 7] = [
    "api",
    "connection",
    "dqlite",
    "picodata",
    "pool",
    "postgres",
    "receipts",
];

#[test]
fn each_file_that_pauses_is_listed_and_each_listed_file_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join("src/RETRIES.md")).unwrap();
    let first_cells = page.lines().filter_map(|line| line.split('|').nth(1));
    let listed: Vec<_> = first_cells
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect();
    let source = root.join("src");
    for name in &listed {
        let path = source.join(name);
        assert!(
            path.with_extension("rs").exists() || path.is_dir(),
            "src/{name} does not exist"
        );
    }
    let mut files = Vec::new();
    for folder in FOLDERS {
        sources(&source.join(folder), &mut files);
    }
    files.retain(|file| fs::read_to_string(file).unwrap().contains(".pause("));
    assert!(!files.is_empty());
    for file in files {
        let name = file.strip_prefix(&source).unwrap().with_extension("");
        assert!(
            listed.contains(&name.to_str().unwrap()),
            "{} retries: list it in src/RETRIES.md",
            file.display()
        );
    }
}
