//! The C headers and the list of exported symbols: generated from the sources, and compared with the checked-in files.
//! Also the rules for the sources of the exported functions that the compiler does not check.
//!
//! `QUORATE_UPDATE_HEADER=1 cargo test --test source header` writes them.

use std::fs;
use std::path::{Path, PathBuf};

use crate::releases::since;

/// The sources of the groups, in the order of the header, which begins with those that a reader needs first.
const SOURCES: &[&str] = &[
    "status",
    "error",
    "config",
    "credentials",
    "tls",
    "pool",
    "connection",
    "sharding",
    "transaction",
    "statement",
    "sql",
    "value",
    "params",
    "rows",
    "read_ahead",
    "bulk",
    "raw",
    "arrow",
    "batch",
    "steps",
    "pending",
    "copy",
    "notice",
    "notification",
    "watch",
    "row_outcomes",
    "cancel",
    "hook",
    "callback",
    "buffer",
    "nodes",
    "cluster",
    "node",
    "app",
    "vfs",
    "version",
];

/// The sources of the groups of the private header.
const PRIVATE_SOURCES: &[&str] = &[
    "bindings/pickle",
    "bindings/session",
    "bindings/exception",
    "bindings/capsule",
    "bindings/signals",
    "bindings/database_sql",
    "bindings/roles",
];

/// The header of our own bindings. It lies among Go's sources, and so reaches every build of those without being installed.
const PRIVATE_HEADER: &str = "bindings/go/internal/capi/private.h";

/// Definitions that can only be written in C.
const NUL_TERMINATED: &str = "/**\n * Pass this as the length of a NUL-terminated string, wherever a \
    function takes a string and its length.\n */\n#define QUORATE_NUL_TERMINATED SIZE_MAX\n\n\
    /**\n * Expands to two arguments: a NUL-terminated string and `QUORATE_NUL_TERMINATED`.\n */\n\
    #define QUORATE_TEXT(text) (text), QUORATE_NUL_TERMINATED\n\n\
    /**\n * Expands to the first eight arguments of `quorate_vfs_register`. It needs sqlite3.h.\n */\n\
    #define QUORATE_SQLITE \\\n    \
    (quorate_sqlite_function)sqlite3_vfs_find, (quorate_sqlite_function)sqlite3_vfs_register, \\\n    \
    (quorate_sqlite_function)sqlite3_uri_key, (quorate_sqlite_function)sqlite3_uri_parameter, \\\n    \
    (quorate_sqlite_function)sqlite3_filename_journal, (quorate_sqlite_function)sqlite3_filename_wal, \\\n    \
    (quorate_sqlite_function)sqlite3_db_filename, (quorate_sqlite_function)sqlite3_malloc";

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn source(name: &str) -> PathBuf {
    root().join(format!("src/ffi/{name}.rs"))
}

fn config(introduction: &str, includes: String) -> cbindgen::Config {
    let mut config = cbindgen::Config::from_file(root().join("cbindgen.toml")).unwrap();
    let introduction = fs::read_to_string(root().join(introduction)).unwrap();
    config.header = Some(introduction.trim_end().into());
    config.after_includes = Some(includes);
    config
}

/// Returns the declarations of `groups` under their headings. `machinery` is a source that has names but no group.
fn generate(config: cbindgen::Config, machinery: &str, groups: &[&str]) -> String {
    let mut builder = cbindgen::Builder::new().with_config(config);
    for name in [machinery].iter().chain(groups) {
        builder = builder.with_src(source(name));
    }
    let mut bytes = Vec::new();
    builder.generate().unwrap().write(&mut bytes);
    let mut text = String::from_utf8(bytes).unwrap();
    for plain in [
        "ArrowArrayStream *out_stream",
        "ArrowArrayStream **out_stream",
        "ArrowArrayStream *stream",
        "ArrowSchema **out_schema",
    ] {
        text = text.replace(plain, &format!("struct {plain}"));
    }
    for name in groups {
        let source = fs::read_to_string(source(name)).unwrap();
        // The first group begins with the opening comment of the file, and each other one with a comment of this form.
        for group in source.split("\n// # ") {
            text = with_heading(&text, group);
        }
    }
    text
}

fn private_header() -> String {
    let mut config = config("src/ffi/bindings/header.h", "#include <quorate.h>".into());
    config.include_guard = Some("QUORATE_PRIVATE_H".into());
    trimmed(&generate(config, "bindings/session/types", PRIVATE_SOURCES))
}

fn header() -> String {
    let text = generate(
        config("src/ffi/header.h", after_includes()),
        "view",
        SOURCES,
    );
    let text = with_versions(&with_options(&text));
    // The inline functions belong between the types and the functions.
    let inline = fs::read_to_string(root().join("src/ffi/inline.h")).unwrap();
    let heading = heading(&fs::read_to_string(source("value")).unwrap());
    let functions = "#ifdef __cplusplus\nextern \"C\" {";
    assert_eq!(text.matches(functions).count(), 1);
    trimmed(&text.replace(functions, &format!("{heading}{inline}\n{functions}")))
}

/// Removes the spaces that cbindgen leaves at the ends of lines.
fn trimmed(text: &str) -> String {
    text.lines()
        .map(str::trim_end)
        .collect::<Vec<_>>()
        .join("\n")
        + "\n"
}

/// Inserts the tables of docs/options.md as lists, because the header is installed without that page.
fn with_options(header: &str) -> String {
    let mention = " * The options are those of docs/options.md.\n";
    assert_eq!(header.matches(mention).count(), 1);
    let page = fs::read_to_string(root().join("docs/options.md")).unwrap();
    let mut list = mention.to_owned();
    for section in page.split("\n## ") {
        let Some((text, table)) = section.split_once("| option | default | meaning |\n") else {
            continue;
        };
        let title = text.lines().next().unwrap();
        let title = title.trim_start_matches("Options of ");
        list += &format!(" *\n * Options of {title}:\n *\n");
        for row in table.lines().skip(1).take_while(|row| !row.is_empty()) {
            list += &match row.split('|').map(str::trim).collect::<Vec<_>>()[..] {
                ["", names, "", meaning, ""] => format!(" * - {names}: {meaning}\n"),
                ["", names, default, meaning, ""] => {
                    format!(" * - {names} (default {default}): {meaning}\n")
                }
                _ => panic!("a row of options has three cells: {row}"),
            };
        }
    }
    header.replace(mention, &list)
}

/// Returns the comment that a group begins with as its heading.
fn heading(group: &str) -> String {
    let (title, rest) = group.split_once('\n').expect("a group has a title");
    let title = title.trim_start_matches("//! ");
    let rule = "=".repeat(title.len());
    let mut heading = format!("/* {rule}\n * {title}\n * {rule}\n");
    for line in rest.lines().take_while(|line| line.starts_with("//")) {
        let line = line.trim_start_matches(['/', '!']).trim();
        heading.push_str(format!(" * {line}").trim_end());
        heading.push('\n');
    }
    heading.push_str(" */\n\n");
    heading
}

/// Inserts the heading of a group before its first function in the header.
fn with_heading(header: &str, group: &str) -> String {
    let first = group
        .split("extern \"C\" fn ")
        .nth(1)
        .and_then(|rest| rest.split('(').next());
    let Some(first) = first.filter(|first| first.starts_with("quorate_")) else {
        return header.to_owned();
    };
    let declaration = header.find(&format!(" {first}(")).unwrap_or_else(|| {
        let starred = format!("*{first}(");
        header
            .find(&starred)
            .unwrap_or_else(|| panic!("{first} is in the header"))
    });
    let start = header[..declaration]
        .rfind("/**")
        .expect("every function has a comment");
    let heading = heading(group);
    format!("{}{heading}{}", &header[..start], &header[start..])
}

/// Ends the comment of each function that the first release lacks with the version that added it.
fn with_versions(header: &str) -> String {
    let mut text = header.to_owned();
    for name in functions(header) {
        if let Some(since) = since(name) {
            let end = text[..declaration(&text, name)].rfind(" */\n").unwrap();
            text.insert_str(end, &format!(" *\n * Since {since}.\n"));
        }
    }
    text
}

/// Returns the offset of the line that declares a function.
fn declaration(header: &str, name: &str) -> usize {
    let mut offset = 0;
    for line in header.split_inclusive('\n') {
        if line.contains(name) && functions(line) == [name] {
            return offset;
        }
        offset += line.len();
    }
    panic!("{name} is not in the header")
}

fn version_macros() -> String {
    let parts = [
        ("major", env!("CARGO_PKG_VERSION_MAJOR")),
        ("minor", env!("CARGO_PKG_VERSION_MINOR")),
        ("patch", env!("CARGO_PKG_VERSION_PATCH")),
    ];
    let define = |(part, number): (&str, &str)| {
        let name = part.to_uppercase();
        format!(
            "\n\n/**\n * The {part} version of this header.\n */\n#define QUORATE_VERSION_{name} {number}"
        )
    };
    parts.map(define).concat()
}

fn after_includes() -> String {
    let arrow = fs::read_to_string(root().join("src/ffi/arrow/arrow.h")).unwrap();
    format!(
        "#include <stdbool.h>\n#include <stddef.h>\n#include <stdint.h>\n\n{}\n\n{NUL_TERMINATED}{}",
        arrow.trim_end(),
        version_macros()
    )
}

/// Returns the functions that the header declares, in alphabetical order.
fn functions(header: &str) -> Vec<&str> {
    let mut names: Vec<&str> = header
        .lines()
        .filter(|line| {
            !line.starts_with([' ', '/', '#', '*']) && !line.starts_with("static inline")
        })
        .filter(|line| !line.starts_with("typedef"))
        .filter_map(|line| line.split('(').next()?.rsplit([' ', '*']).next())
        .filter(|name| name.starts_with("quorate_"))
        .collect();
    names.retain(|name| header.contains(&format!("{name}(")));
    names.sort_unstable();
    names
}

fn compare(path: &str, made: &str) {
    let path = root().join(path);
    if std::env::var_os("QUORATE_UPDATE_HEADER").is_some() {
        fs::write(&path, made).unwrap();
    }
    let found = fs::read_to_string(&path).unwrap_or_default();
    let line = made.lines().zip(found.lines()).position(|(a, b)| a != b);
    assert!(
        made == found,
        "{} does not match the sources (line {:?}): run QUORATE_UPDATE_HEADER=1 cargo test --test source header",
        path.display(),
        line.map(|line| line + 1)
    );
}

#[test]
fn the_headers_and_the_symbols_are_those_of_the_sources() {
    let header = header();
    compare("include/quorate.h", &header);
    let private = private_header();
    compare(PRIVATE_HEADER, &private);
    let symbols = functions(&(header + &private)).join("\n") + "\n";
    compare("include/symbols.txt", &symbols);

    let exported: usize = sources()
        .iter()
        .map(|(_, source)| source.matches("#[unsafe(no_mangle)]").count())
        .sum();
    assert_eq!(
        symbols.lines().count(),
        exported,
        "every exported function is in one header"
    );
}

#[test]
fn the_public_header_names_nothing_of_the_private_one() {
    let (public, private) = (header(), private_header());
    let named = functions(&private)
        .into_iter()
        .filter(|name| public.contains(name));
    assert_eq!(named.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn later_functions_name_their_version() {
    let header = header();
    for name in functions(&header) {
        let before = &header[..declaration(&header, name)];
        let comment = &before[before.rfind("/**").unwrap()..];
        let is_later = since(name).is_some();
        let versions = comment.to_lowercase().matches("since 0.").count();
        assert_eq!(
            versions,
            usize::from(is_later),
            "{name}: the version is generated, and is not written in its comment"
        );
    }
}

/// Returns the names and the texts of all sources of the C ABI.
fn sources() -> Vec<(String, String)> {
    let (mut sources, mut folders) = (Vec::new(), vec![root().join("src/ffi")]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else {
                let name = path.file_name().unwrap().to_string_lossy().into_owned();
                sources.push((name, fs::read_to_string(path).unwrap()));
            }
        }
    }
    sources
}

/// The statements that may come before the boundary, because they cannot panic: the outputs by name, and the
/// caller's data, which must be destroyed even if the boundary refuses the call.
const BEFORE: [(&str, &str); 2] = [
    ("let outputs = ", ";\n"),
    ("let user = UserData::new(", ";\n"),
];

/// Returns the body from its first relevant statement on.
fn first_words(body: &str) -> &str {
    let mut rest = body.trim_start();
    loop {
        if rest.starts_with("//") {
            rest = rest.split_once('\n').map_or("", |(_, rest)| rest);
        } else if let Some((_, end)) = BEFORE.iter().find(|(start, _)| rest.starts_with(start)) {
            rest = rest.split_once(end).map_or("", |(_, rest)| rest);
        } else {
            break;
        }
        rest = rest.trim_start();
    }
    rest
}

/// Returns the text after the function call that `code` begins with.
fn after_call(code: &str) -> &str {
    let (mut depth, mut quoted, mut escaped) = (0, false, false);
    for (index, c) in code.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            '(' if !quoted => depth += 1,
            ')' if !quoted => {
                depth -= 1;
                if depth == 0 {
                    return &code[index + 1..];
                }
            }
            _ => {}
        }
    }
    panic!("a call ends: {code}")
}

#[test]
fn every_exported_function_begins_with_its_boundary() {
    let mut count = 0;
    for (file, source) in sources() {
        for part in source.split("no_mangle)]").skip(1) {
            let (head, body) = part.split_once(" {\n").expect("a function has a body");
            let name = head
                .split("fn ")
                .nth(1)
                .and_then(|rest| rest.split('(').next());
            let name = name.unwrap_or_else(|| panic!("{file}: what is exported is a function"));
            let first = first_words(body);
            assert!(
                [
                    "boundary(",
                    "completable(",
                    "answer(",
                    "answer_text(",
                    "free("
                ]
                .iter()
                .any(|word| first.starts_with(word)),
                "{file}: {name} begins with {:?}, so a panic in it would cross into C",
                first.lines().next()
            );
            let behind = after_call(first.split("\n}\n").next().unwrap_or_default());
            assert!(
                behind.trim().is_empty(),
                "{file}: {name} continues after its boundary: {behind:?}"
            );
            assert!(head.contains("extern \"C\" fn quorate_"), "{file}: {name}");
            count += 1;
        }
        assert!(
            !source.contains("extern \"C-unwind\""),
            "{file}: an unwinding would cross"
        );
    }
    assert!(count > 100, "the scan has found {count} functions only");
}

/// The functions that `ffi-tests/random.c` leaves out, by the beginnings of their names, with the
/// reason and the program that calls them.
const NOT_AT_RANDOM: &[(&str, &str)] = &[
    (
        "quorate_vfs_register",
        "needs a SQLite in the program: tests/vfs/test_manual.py",
    ),
    (
        "quorate_callbacks_revoke",
        "would end the callbacks of the other thread: revoke.c",
    ),
    (
        "quorate_config_set_binary_types",
        "the model knows no command tags and no bytes of the server: raw.c",
    ),
    (
        "quorate_vfs_last_error",
        "it needs a program with SQLite: test_sqlite_paths.py",
    ),
    (
        "quorate_pending_",
        "whether a statement shares depends on time: pending.c",
    ),
    (
        "quorate_pool_queue",
        "whether a statement shares depends on time: pending.c",
    ),
    (
        "quorate_pool_multiplexes",
        "whether a statement shares depends on time: pending.c",
    ),
    (
        "quorate_config_set_tls_",
        "needs a server with TLS: bindings/go/compat",
    ),
    (
        "quorate_rows_raw_column",
        "the model knows no command tags and no bytes of the server: raw.c",
    ),
    (
        "quorate_rows_fetch_raw",
        "the model knows no command tags and no bytes of the server: raw.c",
    ),
    (
        "quorate_rows_command_tag",
        "the model knows no command tags and no bytes of the server: raw.c",
    ),
    (
        "quorate_connection_command_tag",
        "the model knows no command tags and no bytes of the server: raw.c",
    ),
    (
        "quorate_batch_stop_at_error",
        "the model's batches go on after an error: raw.c",
    ),
    (
        "quorate_connection_scan",
        "only Picodata has it: tests/conformance",
    ),
    (
        "quorate_pool_scan",
        "only Picodata has it: tests/conformance",
    ),
    (
        "quorate_connection_check_pool_call",
        "the model begins no transaction by a text: bindings/go/quorate",
    ),
    (
        "quorate_connection_refuse_writes",
        "the model has no settings: bindings/go/quorate",
    ),
    ("quorate_connection_copy", "only PostgreSQL has it: copy.c"),
    (
        "quorate_connection_listen",
        "only PostgreSQL has it: copy.c",
    ),
    (
        "quorate_connection_refuse_listen",
        "only PostgreSQL has it: copy.c",
    ),
    (
        "quorate_connection_wait_for_notification",
        "only PostgreSQL has it: copy.c",
    ),
    ("quorate_notification_", "only PostgreSQL has it: copy.c"),
    ("quorate_config_set_notice", "dqlite sends none: copy.c"),
    ("quorate_connection_set_notice", "dqlite sends none: copy.c"),
    ("quorate_app_start", "a server in this process: app.c"),
    ("quorate_app_address", "needs an app that runs: app.c"),
    ("quorate_app_bind_address", "needs an app that runs: app.c"),
    ("quorate_app_local_address", "needs an app that runs: app.c"),
    ("quorate_app_id", "needs an app that runs: app.c"),
    ("quorate_app_ready", "needs an app that runs: app.c"),
    ("quorate_app_client", "needs an app that runs: app.c"),
    ("quorate_app_handover", "needs an app that runs: app.c"),
    ("quorate_app_leave", "needs an app that runs: app.c"),
    ("quorate_app_close", "needs an app that runs: app.c"),
    ("quorate_app_free", "needs an app that runs: app.c"),
    ("quorate_node_start", "a server in this process: node.c"),
    ("quorate_node_id", "needs a node that runs: node.c"),
    ("quorate_node_address", "needs a node that runs: node.c"),
    (
        "quorate_node_bind_address",
        "needs a node that runs: node.c",
    ),
    (
        "quorate_node_local_address",
        "needs a node that runs: node.c",
    ),
    ("quorate_node_handover", "needs a node that runs: node.c"),
    ("quorate_node_stop", "needs a node that runs: node.c"),
    ("quorate_node_free", "needs a node that runs: node.c"),
    (
        "quorate_node_reconfigure",
        "needs the directory of a node: node.c",
    ),
    (
        "quorate_node_last_entry",
        "needs the directory of a node: node.c",
    ),
    (
        "quorate_node_generate_id",
        "opens libdqlite, which stays: node.c",
    ),
    (
        "quorate_node_sqlite_version",
        "opens libdqlite, which stays: node.c",
    ),
    (
        "quorate_node_library_version",
        "opens libdqlite, which stays: node.c",
    ),
    (
        "quorate_cluster_add",
        "changes the cluster that the other programs use: node.c",
    ),
    (
        "quorate_cluster_assign",
        "changes the cluster that the other programs use: node.c",
    ),
    (
        "quorate_cluster_remove",
        "changes the cluster that the other programs use: node.c",
    ),
    (
        "quorate_cluster_restore",
        "needs a file with a database: node.c",
    ),
    (
        "quorate_sharding_key_",
        "needs tables of Picodata: instances.c",
    ),
    (
        "quorate_roles_change",
        "has no state: bindings/go/dqlite/app",
    ),
    (
        "quorate_arrow_stream_new",
        "a capsule of Python's alone frees it: bindings/python/tests",
    ),
    (
        "quorate_arrow_schema_new",
        "a capsule of Python's alone frees it: bindings/python/tests",
    ),
    (
        "quorate_arrow_capsule_free",
        "needs Python's interpreter: bindings/python/tests",
    ),
    (
        "quorate_error_row_range",
        "needs Picodata: the conformance suite",
    ),
    ("quorate_many_stays", "has no state: steps.c"),
    (
        "quorate_connection_change_user",
        "depends on an option: the tests of Go and Python",
    ),
    (
        "quorate_connection_is_lost",
        "needs a session that ends: the tests of Go",
    ),
    ("quorate_retry_", "has no state: steps.c"),
    ("quorate_status_is_transient", "has no state: steps.c"),
    (
        "quorate_pool_settle",
        "needs a lost answer: the conformance suite",
    ),
    ("quorate_rows_outcome", "depends on the statement: steps.c"),
    (
        "quorate_connection_rows_outcome",
        "depends on the statement: steps.c",
    ),
    (
        "quorate_results_applied",
        "depends on the statements: steps.c",
    ),
    (
        "quorate_connection_exec_many",
        "depends on the statements: steps.c",
    ),
    (
        "quorate_connection_can_roll_back",
        "depends on the statements: steps.c",
    ),
    (
        "quorate_error_for_python",
        "the model reads no JSON: Python's tests",
    ),
    (
        "quorate_cancel_complete",
        "the model has no signal handlers: pickle.c, and Python's test_reentry.py",
    ),
    (
        "quorate_session_",
        "the model has no implicit transactions: pickle.c, and Python's tests",
    ),
    (
        "quorate_connection_rows_again",
        "it follows a query of a session: pickle.c",
    ),
    (
        "quorate_cursor_",
        "the model has no rows in memory: pickle.c, and Python's tests",
    ),
    (
        "quorate_rows_poll",
        "the model has no rows in memory: steps.c",
    ),
    (
        "quorate_rows_needs_connection",
        "the model has no rows in memory: steps.c",
    ),
    (
        "quorate_rows_set_aside",
        "the model has no rows in memory: steps.c",
    ),
    (
        "quorate_rows_read_ahead",
        "the model has no rows in memory: steps.c",
    ),
    (
        "quorate_rows_receive_all",
        "the model has no rows in memory: steps.c",
    ),
    (
        "quorate_pool_query_first",
        "the model has no rows in memory: steps.c",
    ),
];

#[test]
fn every_function_is_called_at_random_or_excluded_for_a_reason() {
    let folder = root().join("ffi-tests/random");
    let mut source = fs::read_to_string(root().join("ffi-tests/random.c")).unwrap();
    for entry in fs::read_dir(folder).unwrap() {
        source += &fs::read_to_string(entry.unwrap().path()).unwrap();
    }
    let is_part = |char: char| char.is_alphanumeric() || char == '_';
    let names: Vec<_> = source.split(|char| !is_part(char)).collect();
    for function in fs::read_to_string(root().join("include/symbols.txt"))
        .unwrap()
        .lines()
    {
        let is_left_out = NOT_AT_RANDOM
            .iter()
            .any(|(start, _)| function.starts_with(start));
        assert_ne!(
            names.contains(&function),
            is_left_out,
            "{function} must be called by ffi-tests/random.c, or be listed in NOT_AT_RANDOM with a reason"
        );
    }
}
