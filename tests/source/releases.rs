//! The list of releases, `tests/released/releases.txt`, and all that has to agree with it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

const FIRST: &str = "0.1.0";
const TODAY: &str = env!("CARGO_PKG_VERSION");

struct Release {
    commit: String,
    version: String,
    format: u32,
    sample: String,
}

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Returns the lines of a list in `tests/released`, each as its `N` words.
fn entries<const N: usize>(name: &str) -> Vec<[String; N]> {
    let parse = |line: &str| {
        let words: Vec<_> = line.split_whitespace().map(String::from).collect();
        let fitting = words.try_into();
        fitting.unwrap_or_else(|_| panic!("this line of {name} does not fit its columns: {line}"))
    };
    let list = read(&format!("tests/released/{name}"));
    let is_entry = |line: &&str| !line.is_empty() && !line.starts_with('#');
    list.lines().filter(is_entry).map(parse).collect()
}

/// Returns the releases, the oldest first.
fn released() -> Vec<Release> {
    let parse = |[commit, version, format, sample]: [String; 4]| Release {
        commit,
        version,
        format: format.parse().unwrap(),
        sample,
    };
    entries("releases.txt").into_iter().map(parse).collect()
}

/// Returns the version that added a C function, or `None` if the first release had it.
pub(crate) fn since(function: &str) -> Option<&'static str> {
    static FUNCTIONS: LazyLock<Vec<[String; 2]>> = LazyLock::new(|| entries("functions.txt"));
    let entry = FUNCTIONS.iter().find(|[name, _]| name == function);
    Some(entry.map_or(TODAY, |[_, version]| version)).filter(|version| *version != FIRST)
}

#[test]
fn a_function_that_no_release_has_counts_for_the_next_version() {
    assert_eq!(since("quorate_pool_open"), None);
    assert_eq!(since("quorate_pool_queue"), Some("0.3.0"));
    assert_eq!(since("quorate_unreleased"), Some(TODAY));
}

#[test]
fn the_version_is_later_than_that_of_each_release() {
    let numbers = |version: &str| -> Vec<u32> {
        let parts = version.split('.');
        parts.map(|part| part.parse().unwrap()).collect()
    };
    let releases = released();
    assert!(releases.is_sorted_by_key(|release| numbers(&release.version)));
    assert!(
        numbers(&releases.last().unwrap().version) < numbers(TODAY),
        "raise the version in Cargo.toml"
    );
}

#[test]
fn the_changelog_has_a_section_for_each_release_and_for_the_next() {
    let (changelog, releases) = (read("CHANGELOG.md"), released());
    let sections = changelog.split("\n## ").skip(1).map(|section| {
        let version = section.split([',', '\n']).next().unwrap();
        let rest = section.split("\nReleased as commit `").nth(1);
        (version, rest.and_then(|rest| rest.split('`').next()))
    });
    let mut expected = vec![(TODAY, None)];
    for release in releases.iter().rev() {
        expected.push((&release.version, Some(&release.commit[..])));
    }
    assert_eq!(sections.collect::<Vec<_>>(), expected);
}

#[test]
fn each_release_has_a_sample_that_is_described_and_opened() {
    let description = read("tests/data/released/README.md");
    let tests = read("tests/driver/released.rs");
    for release in released() {
        let (commit, format, sample) = (release.commit, release.format, release.sample);
        assert!(
            path("tests/data/released").join(&sample).exists(),
            "tests/data/released lacks {sample}"
        );
        assert!(
            description.contains(&format!("Commit {commit}, format version {format}")),
            "tests/data/released/README.md does not describe format {format} of {commit}"
        );
        assert!(
            tests.contains(&format!("directories({commit:?})"))
                || tests.contains(&format!("copy_of({sample:?}")),
            "tests/driver/released.rs does not open {sample}"
        );
    }
}
