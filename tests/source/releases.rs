//! The list of releases, `tests/released/releases.txt`, and all that has to agree with it.

use std::fs;
use std::path::{Path, PathBuf};

const TODAY: &str = env!("CARGO_PKG_VERSION");

pub(crate) struct Release {
    pub(crate) commit: String,
    pub(crate) version: String,
    /// The functions of its C library.
    pub(crate) functions: Vec<String>,
    format: u32,
    sample: String,
}

impl Release {
    pub(crate) fn has(&self, function: &str) -> bool {
        self.functions.iter().any(|name| name == function)
    }
}

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Returns the releases, the oldest first.
pub(crate) fn released() -> Vec<Release> {
    let parse = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [commit, version, format, sample, "system" | "engine"] => Release {
            commit: commit.into(),
            version: version.into(),
            functions: read(&format!("tests/released/symbols/{commit}.txt"))
                .lines()
                .map(String::from)
                .collect(),
            format: format.parse().unwrap(),
            sample: sample.into(),
        },
        _ => panic!("this line of releases.txt does not fit its columns: {line}"),
    };
    let list = read("tests/released/releases.txt");
    let is_entry = |line: &&str| !line.is_empty() && !line.starts_with('#');
    list.lines().filter(is_entry).map(parse).collect()
}

/// Returns the first version that guarantees a function. Several releases can report one version, and each must have it.
pub(crate) fn since<'a>(releases: &'a [Release], function: &str) -> &'a str {
    releases
        .chunk_by(|one, next| one.version == next.version)
        .find(|alike| alike.iter().all(|release| release.has(function)))
        .map_or(TODAY, |alike| &alike[0].version)
}

#[test]
fn a_function_of_a_second_release_counts_for_the_next_version() {
    assert_eq!(since(&released(), "quorate_pool_queue"), "0.3.0");
    assert_eq!(since(&released(), "quorate_cancel_ask"), "0.4.0");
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

#[test]
fn each_release_has_the_symbols_of_the_one_before() {
    for pair in released().windows(2) {
        for name in &pair[0].functions {
            assert!(pair[1].has(name), "{} lacks {name}", pair[1].commit);
        }
    }
}
