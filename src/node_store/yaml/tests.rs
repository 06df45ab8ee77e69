use std::os::unix::fs::{PermissionsExt, symlink};

use crate::error::ErrorKind;
use crate::node_store::tests::node;
use crate::node_store::yaml::*;

fn written(nodes: &[NodeInfo]) -> String {
    yaml_serde::to_string(&nodes.iter().map(encode).collect::<Value>()).unwrap()
}

fn files(directory: &Path) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

#[test]
fn a_written_file_is_private_and_has_no_temporary_copy() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("servers.yaml");
    fs::write(&path, "[]\n").unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
    let store = YamlNodeStore::open(&path).unwrap();
    store.set(&[node(1, "a:1", NodeRole::Voter)]).unwrap();
    let mode = fs::metadata(&path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!(files(dir.path()), ["servers.yaml"]);
}

#[test]
fn an_unchanged_list_is_not_written() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("servers.yaml");
    let text = "# by hand\n- Address: a:1\n";
    fs::write(&path, text).unwrap();
    let store = YamlNodeStore::open(&path).unwrap();
    store.set(&store.get().unwrap()).unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), text);
}

#[test]
fn changes_of_another_process_are_read() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("servers.yaml");
    let store = YamlNodeStore::open(&path).unwrap();
    fs::write(&path, "- Address: a:1\n").unwrap();
    assert_eq!(store.get().unwrap(), [node(0, "a:1", NodeRole::Voter)]);
}

#[test]
fn a_symbolic_link_stays_and_its_target_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    fs::create_dir(&data).unwrap();
    let link = dir.path().join("servers.yaml");
    symlink("data/real.yaml", &link).unwrap();
    let store = YamlNodeStore::open(&link).unwrap();
    for id in 1..3 {
        let nodes = [node(id, "a:1", NodeRole::Voter)];
        store.set(&nodes).unwrap();
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(store.get().unwrap(), nodes);
    }
    assert_eq!(files(&data), ["real.yaml"]);

    let circle = dir.path().join("circle.yaml");
    symlink("circle.yaml", &circle).unwrap();
    let error = YamlNodeStore { path: circle }
        .set(&[node(1, "a:1", NodeRole::Voter)])
        .unwrap_err();
    assert!(error.message().contains("too many symbolic links"));
}

#[test]
fn a_malformed_file_is_named_with_its_line_and_can_be_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("servers.yaml");
    fs::write(&path, "- ID: 1\n  Address: a:1\n").unwrap();
    let store = YamlNodeStore::open(&path).unwrap();
    fs::write(&path, "- ID: 1\n  Address: \"a:1\n").unwrap();
    let error = store.get().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Store);
    let message = error.message();
    assert!(message.starts_with(path.to_str().unwrap()), "{error}");
    assert!(message.contains("at line 2 column 12"), "{error}");
    assert!(message.ends_with(FORM), "{error}");
    assert!(std::error::Error::source(&error).is_some());
    assert!(YamlNodeStore::open(&path).is_err());

    let nodes = [node(1, "a:1", NodeRole::Voter)];
    store.set(&nodes).unwrap();
    assert_eq!(store.get().unwrap(), nodes);
}

#[test]
fn an_unreadable_text_file_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let message = |path: &Path| {
        let error = YamlNodeStore::open(path).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Store);
        error.message().to_owned()
    };
    assert!(message(dir.path()).contains("not a regular file"));
    assert!(message(Path::new("/dev/zero")).contains("not a regular file"));

    let path = dir.path().join("servers.yaml");
    fs::write(&path, b"- Address: \xff\n").unwrap();
    assert!(message(&path).contains("UTF-8"));
    File::create(&path)
        .unwrap()
        .set_len(MAX_FILE_BYTES + 1)
        .unwrap();
    assert!(message(&path).contains("longer than"));
}

#[test]
fn a_missing_directory_is_an_empty_list_that_cannot_be_written() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("missing/servers.yaml");
    let store = YamlNodeStore::open(&path).unwrap();
    assert_eq!(store.get().unwrap(), []);
    let error = store.set(&[node(1, "a:1", NodeRole::Voter)]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Store);
    assert!(error.message().contains(&path.display().to_string()));
}

/// Written by go-dqlite 3.
const GO_DQLITE_3: &str = r#"- ID: 3297041220608546238
  Address: 127.0.0.1:9001
  Role: 0
- ID: 18446744073709551615
  Address: node-2.example:9001
  Role: 1
- ID: 3
  Address: '@abstract'
  Role: 2
- ID: 4
  Address: '[::1]:9001'
  Role: 0
- ID: 5
  Address: "10:20"
  Role: 0
- ID: 6
  Address: "a: \"b\" #c'\\é\x01"
  Role: 0
- ID: 7
  Address: "12345"
  Role: 0
- ID: 8
  Address: "true"
  Role: 0
"#;

/// The first three of the same nodes, written by go-dqlite 1.11.5.
const GO_DQLITE_1_11: &str = "- Address: 127.0.0.1:9001\n  ID: 3297041220608546238\n  Role: 0\n\
    - Address: node-2.example:9001\n  ID: 18446744073709551615\n  Role: 1\n\
    - Address: '@abstract'\n  ID: 3\n  Role: 2\n";

fn nodes() -> Vec<NodeInfo> {
    vec![
        node(0x2dc1_7185_8c31_55be, "127.0.0.1:9001", NodeRole::Voter),
        node(u64::MAX, "node-2.example:9001", NodeRole::StandBy),
        node(3, "@abstract", NodeRole::Spare),
        node(4, "[::1]:9001", NodeRole::Voter),
        node(5, "10:20", NodeRole::Voter),
        node(6, "a: \"b\" #c'\\é\u{1}", NodeRole::Voter),
        node(7, "12345", NodeRole::Voter),
        node(8, "true", NodeRole::Voter),
    ]
}

#[test]
fn the_files_of_go_dqlite_are_read() {
    assert_eq!(decode(GO_DQLITE_3).unwrap(), nodes());
    assert_eq!(decode(GO_DQLITE_1_11).unwrap(), nodes()[..3]);
    assert_eq!(decode("[]\n").unwrap(), []);
}

#[test]
fn common_addresses_are_written_as_go_dqlite_3_writes_them() {
    let end = GO_DQLITE_3.find("- ID: 3\n").unwrap();
    assert_eq!(written(&nodes()[..2]), GO_DQLITE_3[..end]);
}

#[test]
fn written_values_are_read_back() {
    let mut all = nodes();
    for address in [
        "\0",
        "\u{7f}",
        "\u{85}",
        "\u{2028}",
        "😀:1",
        " a:1 ",
        "-",
        "#",
        "a:b:1",
        "1.5:20",
        "~",
        "é.example:1",
        "\t",
        "line\nbreak",
        "1:2:3",
        ":1",
        "a:",
        "%",
        "{",
        "'",
        "\u{feff}",
    ] {
        all.push(node(9, address, NodeRole::Spare));
    }
    assert_eq!(decode(&written(&all)).unwrap(), all);
}

#[test]
fn any_legal_spelling_is_read() {
    let expected = [node(16, "a b:1", NodeRole::StandBy)];
    for text in [
        "- {ID: 16, Address: 'a b:1', Role: 1}",
        "---\n- Role: 1\n  Address: \"a\\x20b:1\"\n  ID: 0x10\n...\n",
        "[{\"ID\": 16, \"Address\": \"a b:1\", \"Role\": 1}]",
        "- id: 16 # a comment\n  address: >-\n    a\n    b:1\n  role: 1\n",
        "- ID: 16\n  Address: a b:1\n  Role: 1\n  Zone: {a: [1, {b: 2}]}\n  ? [x, y]\n  : z\n",
        "- ID: 16\n  Address: \"a\\U00000020b:1\"\n  Role: 1\n",
        "- {Host: &x 'a b:1', ID: 16, ADDRESS: *x, ROLE: 1}",
        "\u{feff}- ID: 16\r\n  Address: a b:1\r\n  Role: 1\r\n",
    ] {
        assert_eq!(decode(text).unwrap(), expected, "{text}");
    }
    assert_eq!(
        decode("- Address: a:1\n- {ID: ~, Address: b:1, Role: }\n- Address: a:1\n").unwrap(),
        [
            node(0, "a:1", NodeRole::Voter),
            node(0, "b:1", NodeRole::Voter)
        ]
    );
    for empty in ["", "\n", "# nothing yet\n", "---\n", "null\n", "~", "[]"] {
        assert_eq!(decode(empty).unwrap(), [], "{empty:?}");
    }
}

#[test]
fn one_node_is_read_in_any_legal_spelling() {
    let expected = Some(node(3, "a:1", NodeRole::StandBy));
    for text in [
        "Address: a:1\nID: 3\nRole: 1\n",
        "\u{feff}ID: 3\r\nAddress: a:1\r\nRole: 1\r\n",
        "# by hand\n---\nID: 3\nAddress: a:1\nRole: 1\n...\n",
        "{\n\"ID\": 3,\n\"Address\": \"a:1\",\n\"Role\": 1\n}",
    ] {
        assert_eq!(decode_one(text).unwrap(), expected, "{text:?}");
    }
    assert_eq!(decode_one("\n").unwrap(), None);
    let problem = decode_one("- Address: a:1\n").unwrap_err();
    assert!(problem.to_string().contains("sequence, expected a node"));
}

#[test]
fn an_invalid_list_of_nodes_is_refused_with_its_line() {
    for (text, line, message) in [
        ("ID: 1\nAddress: a:1\n", 1, "map, expected a sequence"),
        ("\n'a:1'\n", 2, "\"a:1\", expected a sequence"),
        ("- a:1\n", 1, "expected a node"),
        ("- Address: a:1\n-\n", 2, "the node has no Address"),
        ("- - Address: a:1\n", 1, "sequence, expected a node"),
        ("- Address: a:1\n- ID: 2\n", 2, "the node has no Address"),
        ("- Address:\n  ID: 2\n", 1, "the node has no Address"),
        ("- ID: 2\n  Address: ''\n", 1, "the node has no Address"),
        ("- ID: 2\n  Address: [a]\n", 2, "Address: invalid type"),
        (
            "- Address: a:1\n  ID: one\n",
            2,
            "ID: invalid type: string \"one\"",
        ),
        ("- Address: a:1\n  ID: '1'\n", 2, "string \"1\""),
        ("- Address: a:1\n  ID: -1\n", 2, "`-1`"),
        (
            "- Address: a:1\n  ID: 18446744073709551616\n",
            2,
            "ID: invalid",
        ),
        ("- Address: a:1\n  Role: 010\n", 2, "Role: invalid"),
        ("- Address: a:1\n  Role: 0x+1\n", 2, "Role: invalid"),
        ("- Address: a:1\n  Role: voter\n", 2, "\"voter\""),
        ("\n- Address: a:1\n  Role: 3\n", 2, "role 3 is unknown"),
        ("- Address: a:1\n  Address: b:1\n", 1, "Address twice"),
        ("- &x a:1\n", 1, "expected a node"),
    ] {
        let error = decode(text).unwrap_err();
        assert_eq!(error.location().unwrap().line(), line, "{text:?}: {error}");
        assert!(error.to_string().contains(message), "{text:?}: {error}");
    }
    let error = decode("- Address: a:1\n---\n- Address: b:1\n").unwrap_err();
    assert!(error.to_string().contains("more than one document"));
    let error = decode(&"[".repeat(MAX_BRACKETS + 1)).unwrap_err();
    assert!(error.to_string().contains("2048 brackets"));
    for torn in [
        "- {ID: 1, Addr",
        "- Address: \"a",
        "- Address: a:1\n bad\n  x",
        "- *y",
    ] {
        assert!(decode(torn).unwrap_err().location().is_some(), "{torn:?}");
    }
}

#[test]
fn no_text_makes_the_decoder_panic_or_hang() {
    for end in (0..GO_DQLITE_3.len()).filter(|&end| GO_DQLITE_3.is_char_boundary(end)) {
        let _ = decode(&GO_DQLITE_3[..end]);
    }
    let mut random = fastrand::Rng::with_seed(7);
    let marks = b"\n\t -:?[]{},&*!|>'\"%@`#\\\0.~0x";
    for _ in 0..20_000 {
        let mut text = GO_DQLITE_3.as_bytes().to_vec();
        for _ in 0..random.usize(1..6) {
            let place = random.usize(..text.len());
            text[place] = marks[random.usize(..marks.len())];
        }
        let _ = decode(&String::from_utf8_lossy(&text));
    }
    for deep in ["[", "{a: ", "- ", "? ", "[{a: ["] {
        let _ = decode(&deep.repeat(20_000));
        let _ = decode(&format!("- x: {}", deep.repeat(20_000)));
    }
}
