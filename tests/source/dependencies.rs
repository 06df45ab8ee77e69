//! The library alone depends on no async runtime, and on no other pool.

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
        "rust_decimal,time,sqlite-store",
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
