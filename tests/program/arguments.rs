//! The command line: the spellings that are accepted, and what is said about wrong ones.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;

use crate::common::TempDir;
use crate::common::cluster::Cluster;
use crate::common::shell::{end, quorate};

#[test]
fn options_and_statements_keep_their_meaning_in_every_spelling() {
    let (cluster, directory) = (Cluster::start(1), TempDir::new());
    let url = &*format!("dqlite://{}/app", cluster.address(0));
    fs::write(directory.path().join("-two"), "select 2 a").unwrap();
    let (one, three) = ("select 1 a", "-- comment\nselect 3 a");
    let all = "a\n1\na\n2\na\n3\n";
    for (words, expected) in [
        (&["sql", url, one, "-f", "-two", "-c", three][..], all),
        (&["sql", "-c", one, "-f-two", url, "--", three], all),
        (
            &[url, "-cselect 1 a", "--file=-two", "--command", three],
            all,
        ),
        (&["sql", one, url, "-c", "--", "-c="], "a\n1\n"),
        (&[url, one, "--no-header", "--no-header"], "1\n"),
        (
            &[url, "--format=box", one, "--format", "json"],
            "{\"a\":1}\n",
        ),
        (&[url, "--timeout", "soon", "--timeout=30s", one], "a\n1\n"),
    ] {
        let ended = end(quorate().current_dir(directory.path()).args(words));
        assert_eq!(ended.good(), expected, "{words:?}");
    }

    end(quorate().args([url, "create table t (a)"])).good();
    let copy = directory.path().join(OsStr::from_bytes(b"\xff"));
    end(quorate().args(["dump", url]).arg(&copy)).good();
    assert!(copy.join("app").exists());
}

#[test]
fn every_way_to_ask_for_help_gives_all_of_it() {
    let help = |words: &[&str]| end(quorate().args(words)).good();
    let sql = help(&["sql", "--help"]);
    for part in ["~/.pgpass", "--keep-going", "QUORATE_HISTORY"] {
        assert!(sql.contains(part), "{sql}");
    }
    for words in [
        &["sql", "-h"][..],
        &["sql", "select 1", "--help=all"],
        &["help", "sql", "more"],
        &["help", "dqlite://127.0.0.1:1/app"],
    ] {
        assert_eq!(help(words), sql, "{words:?}");
    }
    assert_eq!(help(&["help", "help"]), help(&["-h"]));
    let version = format!("quorate {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(help(&["--version"]), version);
    assert_eq!(help(&["-V", "more"]), version);
}

#[test]
fn no_message_about_an_argument_repeats_a_password() {
    let url = "dqlite://127.0.0.1:1/app";
    for secret in [
        "postgres://app:T0psecret@127.0.0.1:1/app",
        "app:T0psecret@127.0.0.1:1",
        "host=127.0.0.1 port=1 password=T0psecret",
    ] {
        let (option, attached) = (format!("--{secret}"), format!("--keep-going={secret}"));
        for words in [
            &["--generate", secret][..],
            &[secret, "--unknown"],
            &["demo", secret],
            &["check", url, secret],
            &["check", url, "--timeout", secret],
            &["top", url, "--interval", secret],
            &["sql", url, "--format", secret],
            &["sql", url, "--timeout", secret],
            &["sql", url, &option],
            &["sql", url, &attached],
            &["node", "--id", secret],
            &["node", "--auto-recovery", secret],
        ] {
            let ended = end(quorate().args(words));
            assert_eq!(ended.status.code(), Some(2), "{words:?}: {ended:?}");
            assert!(!ended.err.contains("T0psecret"), "{words:?}: {ended:?}");
        }
    }
    let ended = end(quorate().args(["sql", url, "-f", "postgres://app:T0psecret@127.0.0.1:1"]));
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert!(!ended.err.contains("T0psecret"), "{ended:?}");
}
