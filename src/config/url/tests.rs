use super::*;
use crate::config::text::{fault_of_name, trim};
use crate::error::ErrorKind;
use std::time::Duration;

fn parse(text: &str) -> Result<Config> {
    Config::parse_in(text, &|_| None)
}

#[test]
fn hosts_name_and_options_are_read() {
    let config = parse(
        "dqlite://a.example:9001,[::1]:9002,@node3,%2Frun%2Fn.sock/my%20app?timeout=1.5s&pool_max_conns=3",
    )
    .unwrap();
    assert_eq!(
        config.hosts,
        ["a.example:9001", "[::1]:9002", "@node3", "/run/n.sock"]
    );
    assert_eq!(config.name, "my app");
    assert_eq!(config.timeout, Some(Duration::from_millis(1500)));
    assert_eq!(config.pool.max_conns, 3);
    assert_eq!(
        config.to_string(),
        "dqlite://a.example:9001,[::1]:9002,@node3,%2Frun%2Fn.sock/my%20app\
         ?timeout=1500ms&pool_max_conns=3"
    );
}

#[test]
fn a_store_replaces_the_hosts() {
    let config = parse("dqlite:///app?store=%2Fvar%2Fnodes.yaml").unwrap();
    assert!(config.hosts.is_empty());
    assert_eq!(config.dqlite.store_path.as_deref(), Some("/var/nodes.yaml"));
}

#[test]
fn a_path_without_a_host_is_a_directory_and_a_name() {
    let text = "dqlite:///var/lib/my%20app/main?address=10.0.0.2:9001&join=10.0.0.1:9001,db:9001";
    let config = parse(text).unwrap();
    assert!(config.hosts.is_empty());
    assert_eq!(config.name, "main");
    assert_eq!(config.dqlite.directory.as_deref(), Some("/var/lib/my app"));
    assert_eq!(config.dqlite.join, ["10.0.0.1:9001", "db:9001"]);
    let shown = config.to_string();
    assert!(
        shown.starts_with("dqlite:///var/lib/my%20app/main?"),
        "{shown}"
    );
    assert_eq!(parse(&shown).unwrap().to_string(), shown);
    for root in ["dqlite:////main", "dqlite://////main"] {
        let shown = parse(root).unwrap().to_string();
        assert_eq!(shown, "dqlite:////main");
        assert_eq!(parse(&shown).unwrap().to_string(), shown);
    }
    // With a host or a store, the path remains part of the name, which no database can have.
    for text in [
        "dqlite://h:1/var/main",
        "dqlite:///var/main?store=nodes.yaml",
        "dqlite:///var/main?timeout=5s&store=nodes.yaml",
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.message().contains("has a `/`"), "{text}: {error}");
    }
    for (text, part) in [
        ("dqlite:///var/main?address=h:1&join=", "host:port"),
        ("dqlite:///var/main?join=h:1", "needs the option address"),
        ("dqlite://h:1/main?join=h:1", "dqlite:///directory/database"),
        ("dqlite:///var%0A/main", "control character"),
        ("dqlite:///var%zz/main", "hexadecimal"),
        ("dqlite:///var/", "no database"),
        ("dqlite:///var //main", "ends with a blank"),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.message().contains(part), "{text}: {error}");
    }
}

#[test]
fn a_relative_directory_becomes_absolute() {
    let here = std::env::current_dir().unwrap();
    for (text, directory) in [
        ("dqlite://./my%20data/app", here.join("my data")),
        ("dqlite://./app?timeout=1s", here.clone()),
        ("dqlite://../data/app", here.join("../data")),
    ] {
        let config = parse(text).unwrap();
        assert_eq!(
            (config.directory(), config.name()),
            (Some(&*directory), "app")
        );
        assert_eq!(
            parse(&config.to_string()).unwrap().directory(),
            Some(&*directory)
        );
    }
    assert!(
        parse("dqlite://.")
            .unwrap_err()
            .message()
            .contains("no database")
    );
    assert!(
        parse("./data/app")
            .unwrap_err()
            .message()
            .contains("before the path")
    );
}

#[test]
fn a_throwaway_database_is_shared_by_its_name() {
    let name = |text: &str| parse(text).unwrap().dqlite.throwaway.unwrap();
    assert_ne!(name(":memory:"), name(":memory:"));
    assert_eq!(name("dqlite://:memory:/a%20b?node_process=caller"), "a b");
    let config = parse(" dqlite://:memory:?timeout=1s\n").unwrap();
    assert_eq!(name(&config.to_string()), config.name);
    for text in [":memory:?address=h:1", "dqlite://:memory:/a/b", ":memory:x"] {
        assert!(parse(text).is_err(), "{text}");
    }
}

#[test]
fn blanks_and_quotes_around_a_string_are_removed() {
    for url in ["dqlite://h:1/app", "dqlite://h:1/app?store=%2Fnodes.yaml"] {
        let expected = parse(url).unwrap().to_string();
        for (before, after) in [
            ("", "\n"),
            ("", "\r\n"),
            ("", "\r"),
            ("", " "),
            ("", "\t"),
            ("\u{feff}", "\u{a0}"),
            (" \n", "\u{200b}\u{2028}"),
            ("\"", "\""),
            ("'", "'\r\n"),
            ("`", "`"),
            ("“", "”"),
            ("<", ">"),
            ("\" ", " \""),
        ] {
            let text = format!("{before}{url}{after}");
            let config = parse(&text).unwrap_or_else(|error| panic!("{text:?}: {error}"));
            assert_eq!(config.to_string(), expected, "{text:?}");
        }
    }
    for (text, name) in [
        ("DQLITE://h:1/App", "App"),
        ("Postgres://u@h/App\n", "App"),
        ("PICODATA://u@h/App", "App"),
        ("PostgreSQL://u@h/App", "App"),
        ("host=h user=u dbname=App\r\n", "App"),
        ("\"host=h user=u dbname='App'\"", "App"),
    ] {
        assert_eq!(parse(text).unwrap().name(), name, "{text:?}");
    }
}

/// Each of these would open, and often create, another database or file than the intended one.
#[test]
fn an_option_in_the_name_of_a_database_is_refused() {
    for place in ["dqlite://h:1/", "picodata://u@h/", "postgres://u@h/"] {
        for (name, part) in [
            ("app&timeout=5s", "options begin with `?`"),
            ("app#x", "options begin with `?`"),
            ("app;timeout=5s", "options begin with `?`"),
            ("app timeout=5s", "options begin with `?`"),
            ("app,timeout=5s", "options begin with `?`"),
            ("app # the database", "options begin with `?`"),
            ("app\"", "ends with"),
            ("app”", "ends with"),
            ("app\"?timeout=5s", "%22"),
            ("app\\n", "%5C"),
            ("${NAME}", "%7B"),
            ("a\nb", "control character"),
            ("app\r?timeout=5s", "control character"),
            ("app%0A", "control character"),
            ("app%0d%0a?timeout=5s", "control character"),
            ("a%EF%BB%BFpp", "control character"),
            (
                "app?timeout=5s&application_name=a;sslmode=require",
                "joined by `&`",
            ),
            ("app?sslrootcert=ca.crt;sslmode=require", "joined by `&`"),
            ("app?sslrootcert=ca.crt?sslmode=require", "joined by `&`"),
            ("app?sslrootcert=a%0Db", "control character"),
            ("app?sslcert=a%0D", "control character"),
            ("app?SSLMODE=require", "\"sslmode\""),
        ] {
            if place.starts_with("dqlite") && name.contains("application_name") {
                continue;
            }
            let text = format!("{place}{name}");
            let error = parse(&text)
                .err()
                .unwrap_or_else(|| panic!("{text:?} was read"));
            assert_eq!(error.kind(), ErrorKind::Config, "{text:?}");
            assert!(error.message().contains(part), "{text:?}: {error}");
        }
    }
    for text in [
        "dqlite://h:1/app%20",
        "dqlite:///app?store=nodes.yaml%0D",
        "dqlite:///app?store=nodes.yaml%0D&timeout=5s",
        "dqlite:///app?store=nodes.yaml &timeout=5s",
        "dqlite:///app?store=nodes.yaml;timeout=5s",
        "dqlite://%2Frun%2Fn%0A/app",
        "host=h user='u\n' dbname=app",
        "host=h user=u dbname='app\r'",
        "host=h user=u dbname=app;sslmode=require",
        "host=h user=u dbname=postgres://u@h/db",
        "\"dqlite://h:1/app",
    ] {
        assert!(parse(text).is_err(), "{text:?} was read");
    }
    // A character that is percent-encoded in a URL is intended.
    let config = parse("dqlite://h:1/R%26D%23%3B%3D%22%5C").unwrap();
    assert_eq!(config.name, "R&D#;=\"\\");
    let config = parse("dqlite://h:1/o'app").unwrap();
    assert_eq!(config.name, "o'app");
}

#[test]
fn a_name_from_the_program_is_checked() {
    let store = || crate::node_store::MemoryNodeStore::new([]);
    assert!(Config::dqlite("app", store()).is_ok());
    for name in ["app\n", "app ", "\u{feff}app", "a\tb", "a/b", ""] {
        let error = Config::dqlite(name, store()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Config, "{name:?}");
    }
    let mut config = parse("dqlite://h:1/app").unwrap();
    assert!(config.set("store", "nodes.yaml\r").is_err());
}

#[test]
fn errors_name_the_cause() {
    for (url, part) in [
        ("", "must begin with dqlite://"),
        ("127.0.0.1:9001", "must begin with dqlite://"),
        ("mysql://a:1/app", "must begin with dqlite://"),
        ("jdbc:postgresql://h/db?user=u", "remove `jdbc:`"),
        ("quorate+dqlite://h:1/app", "remove `quorate+`"),
        ("postgres:/u@h/db", "two slashes"),
        ("dqlite://a:9001", "no database"),
        ("dqlite://a:9001/", "no database"),
        ("dqlite:///app", "no host"),
        ("dqlite://a/app", "no port"),
        ("dqlite://a:9001,/app", "empty"),
        ("dqlite://a:9001/app?timeout", "no value"),
        ("dqlite://a:9001/app?timeot=1", "did you mean \"timeout\"?"),
        ("dqlite://a:9001/app?user=x", "for dqlite"),
        ("dqlite://a:9001/dir/app", "/"),
        ("dqlite://a:9001/app%00", "NUL"),
        ("dqlite://a:9001/app%zz", "hexadecimal"),
        ("dqlite://a:9001/app%4", "hexadecimal"),
        ("dqlite://a:9001/app%", "hexadecimal"),
        ("dqlite://a:9001/app%ff", "UTF-8"),
        ("dqlite://a:9001/:memory:", "memory"),
        ("dqlite://a:9001/app%3Fmode%3Dmemory", "mode=memory"),
        ("dqlite://a:9001/app?pool_min_conns=11", "pool_min_conns"),
    ] {
        let error = parse(url).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Config, "{url}");
        assert!(error.message().contains(part), "{url}: {error}");
    }
}

#[test]
fn blanks_at_the_ends_are_cut_off() {
    for text in [
        "a",
        " a",
        "a ",
        "a\n",
        "a\r\n",
        "\ta\t",
        "\u{feff}a",
        "a\u{a0}",
        "\u{200b}a\u{3000}",
        "a\u{2028}\r",
    ] {
        assert_eq!(trim(text), "a", "{text:?}");
    }
    assert_eq!(trim(" \r\n"), "");
    assert_eq!(trim("a b"), "a b");
    assert_eq!(trim(r"p=a\  "), r"p=a\ ");
    assert_eq!(trim(r"p=a\\  "), r"p=a\\");
    assert_eq!(trim("p=a\\\u{a0}"), "p=a\\\u{a0}");
}

#[test]
fn quotes_around_the_whole_string_are_removed() {
    for text in [
        "a",
        "\"a\"",
        "'a'",
        " ' a\r\n' ",
        "`a`",
        "“a”",
        "„a“",
        "‘a’",
        "«a»",
        "<a>",
    ] {
        assert_eq!(connection_string(text).unwrap(), "a", "{text:?}");
    }
    for text in ["\"a", "'a", "'", "“a\"", "\"a'"] {
        let error = connection_string(text).unwrap_err();
        assert!(error.message().contains("remove it"), "{text:?}: {error}");
    }
    assert_eq!(connection_string("").unwrap(), "");
    for text in ["a\"", "a'", "a”"] {
        assert!(check_end(text).is_err(), "{text:?}");
    }
    for text in ["a", "", "x?on_connect=SET a='b'", "x?a=b&password=c\""] {
        assert!(check_end(text).is_ok(), "{text:?}");
    }
}

#[test]
fn a_name_has_no_invisible_characters() {
    for name in [
        "a\n",
        "a\rb",
        "\ta",
        "a\u{7f}",
        "a\u{85}",
        "a\0b",
        "a\u{feff}",
        "a\u{202e}b",
    ] {
        assert!(fault_of_name(name).is_some(), "{name:?}");
        assert!(fault_of_new_name(name).is_some(), "{name:?}");
    }
    for name in [" a", "a ", "a\u{a0}"] {
        assert!(fault_of_name(name).is_none(), "{name:?}");
        assert!(fault_of_new_name(name).is_some(), "{name:?}");
    }
    for name in ["", "a", "my app", "é", "ab\u{200d}c"] {
        assert!(fault_of_new_name(name).is_none(), "{name:?}");
    }
}
