//! The library alone depends on no async runtime, and on no other pool. The package quorate-client depends on less.

use std::process::Command;

fn dependencies(features: &[&str]) -> Vec<String> {
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--offline",
            "--edges",
            "normal",
            "--prefix",
            "none",
            "--format",
            "{lib}",
        ])
        .args([
            "--manifest-path",
            concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"),
        ])
        .args(features)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    text.split_whitespace().map(str::to_owned).collect()
}

#[test]
fn only_the_feature_postgres_depends_on_a_runtime() {
    const RUNTIMES: [&str; 5] = ["tokio", "async_std", "smol", "futures_executor", "r2d2"];
    let other = [
        "--no-default-features",
        "--features",
        "refinery,rust_decimal,serde,time,sqlite-store",
    ];
    for features in [&[][..], &["--no-default-features"], &other] {
        let found = dependencies(features);
        assert!(found.iter().any(|name| name == "rustls"), "{found:?}");
        for runtime in RUNTIMES {
            assert!(
                !found.iter().any(|name| name == runtime),
                "{features:?} brings {runtime}"
            );
        }
    }
    let found = dependencies(&["--features", "postgres,r2d2"]);
    assert!(found.iter().any(|name| name == "tokio"));
}

#[test]
fn the_client_has_nothing_of_a_node() {
    let found = dependencies(&["--package", "quorate-client", "--all-features"]);
    assert!(found.iter().any(|name| name == "rustls"), "{found:?}");
    for name in ["libsqlite3_sys", "libloading", "jiff", "clap"] {
        assert!(!found.iter().any(|one| one == name), "it brings {name}");
    }
}

#[test]
fn the_client_has_the_versions_and_the_features_of_the_library() {
    let whole: Vec<_> = include_str!("../../Cargo.toml").lines().collect();
    let client = include_str!("../../quorate-client/Cargo.toml");
    let (package, rest) = client.split_once("[features]").unwrap();
    let (shared, _) = rest.split_once("[lints").unwrap();
    let is_shared = |line: &&str| {
        let keys = ["version", "edition", "rust-version", "license"];
        keys.iter().any(|key| line.starts_with(key))
    };
    for line in package.lines().filter(is_shared).chain(shared.lines()) {
        assert!(whole.contains(&line), "Cargo.toml lacks {line}");
    }
}
