//! What the shell does in another way on Picodata.

use std::io::Write;
use std::process::Command;

use crate::common::picodata::{FEW, PicodataCluster, USER};
use quorate::Pool;

/// Runs a command of the shell, and returns its errors and notes.
fn run(url: &str, command: &str) -> String {
    let mut shell = Command::new(env!("CARGO_BIN_EXE_quorate"));
    let output = shell.args(["sql", url, command]).output().unwrap();
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn import(url: &str, table: &str, text: &str) -> String {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    run(url, &format!(".import {} {table}", file.path().display()))
}

#[test]
fn the_grants_that_the_catalogue_needs_are_named() {
    let cluster = PicodataCluster::start(1);
    let said = run(&cluster.url(0).replace(USER, FEW), ".schema item");
    assert!(said.contains("GRANT READ ON TABLE _pico_index"), "{said}");
}

#[test]
fn the_line_of_a_damaging_uuid_is_named() {
    let cluster = PicodataCluster::start(1);
    run(
        &cluster.url(0),
        "CREATE TABLE item (id INT PRIMARY KEY, u UUID)",
    );
    let text = "id,u\n1,\n2,00000000-0000-0000-f000-000000000001\n";
    let said = import(&cluster.url(0), "item", text);
    for part in [
        "crash_guard",
        "the error is in line 3",
        "nothing was imported",
    ] {
        assert!(said.contains(part), "{said}");
    }
}

#[test]
fn huge_and_tiny_doubles_are_imported() {
    let cluster = PicodataCluster::start(1);
    import_doubles(&cluster.url(0));
}

#[test]
#[ignore = "needs the Picodata cluster that QUORATE_TEST_PICODATA names"]
fn real_picodata_gets_huge_and_tiny_doubles() {
    import_doubles(&std::env::var("QUORATE_TEST_PICODATA").unwrap());
}

fn import_doubles(url: &str) {
    let pool = Pool::open(url).unwrap();
    let create = "CREATE TABLE quorate_doubles (id INT PRIMARY KEY, d DOUBLE)";
    pool.exec(create, ()).unwrap();
    let fields = ["1e300", "-1e-20", "7", "0.5", ""].repeat(8);
    let lines = (fields.iter().enumerate()).map(|(id, field)| format!("{id},{field}\n"));
    let text = format!("id,d\n{}", String::from_iter(lines));
    let said = import(url, "quorate_doubles", &text);
    assert!(
        said.contains("crash_guard") && said.contains("nothing was imported"),
        "{said}"
    );
    let separator = if url.contains('?') { '&' } else { '?' };
    let unguarded = format!("{url}{separator}crash_guard=off");
    let said = import(&unguarded, "quorate_doubles", &text);
    // With ORDER BY, the server would return such a double as an integer.
    let rows = pool.query("SELECT id, d FROM quorate_doubles", ()).unwrap();
    let mut rows: Vec<(i64, Option<f64>)> = rows.typed().map(Result::unwrap).collect();
    rows.sort_by_key(|(id, _)| *id);
    pool.exec("DROP TABLE quorate_doubles", ()).unwrap();
    let expected = (0..).zip(fields.iter().map(|field| field.parse().ok()));
    assert_eq!(rows, Vec::from_iter(expected), "{said}");
}

#[test]
fn a_query_for_more_rows_than_the_server_allows_is_exported() {
    let cluster = PicodataCluster::start(1);
    let url = format!("{}?options=sql_motion_row_max%3D40", cluster.url(0));
    run(&url, "CREATE TABLE item (id INT PRIMARY KEY)");
    let text = String::from_iter((0..100).map(|id| format!("{id}\n")));
    import(&url, "item", &format!("id\n{text}"));
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("rows.csv");
    let said = run(
        &url,
        &format!(
            ".export {} \"SELECT id FROM item WHERE id < 1000\"",
            file.display()
        ),
    );
    assert_eq!(
        std::fs::read_to_string(file).ok(),
        Some(format!("id\n{text}")),
        "{said}"
    );
}
