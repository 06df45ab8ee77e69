//! CSV files of the shell: a table that is exported and imported again has the same values.

use std::fs;

use crate::common::TempDir;
use crate::common::cluster::Cluster;
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::shell::{Shell, pipe, run};

/// Exports the table `old` and imports the file into the table `new`.
#[track_caller]
fn copy(url: &str) {
    let directory = TempDir::new();
    let file = directory.path().join("old.csv");
    let export = format!(".export '{}' old", file.display());
    run(&[url, &export]).good();
    let import = format!(".import '{}' new", file.display());
    let ended = run(&[url, &import]);
    let text = fs::read_to_string(&file).unwrap();
    assert!(ended.status.success(), "{ended:?}\n{text}");
}

#[test]
fn a_table_of_dqlite_is_the_same_after_a_round_trip() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    let columns = "id integer primary key, i int, r real, t text, b blob, n numeric, day date, at datetime,
        stamp timestamp, paid boolean, j json, u uuid, clock time, s string, zone timestamptz, micro datetime(6), a any,
        price decimal(9,2), \"order\" varchar(3), loose, twice as (i * 2) stored, \"half\" as (i / 2)";
    for table in ["old", "new"] {
        run(&[&url, &format!("create table {table} ({columns})")]).good();
    }
    let values = "insert into old (id, i, r, t, b, n, day, at, stamp, paid, j, u, clock, s, zone, micro, a, price, \"order\", loose)
        values
        (1, 9223372036854775807, 0.1, 'a''b', x'00ff', 1.25, '2024-02-29', '2024-02-29 13:45:00',
            '2024-02-29 13:45:00.123456', 1, '{\"a\": [1]}', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '12:30', 'str',
            '2024-02-29 13:45:00+01', '2024-02-29 13:45:00.123456', 'any', 12.50, 'abc', '5'),
        (2, -1, 9e999, '', x'', -9223372036854775808, null, 1709210700, '2024-02-29 13:45:00+00:00', 0, '[]', x'00ff', '', 'x',
            null, null, 5, 1e20, x'00', 5),
        (3, null, -9e999, ' 1 ', null, 1e-300, null, null, null, null, null, null, null, null, null, null, null, null, 'x''00''', 'x''00'''),
        (4, 0, 1e308, 'a\"
b,;', null, 0.5, '2024-02-29', null, null, 7, 'null', null, null, null, null, null, x'00', null, '1.5', 1.5)";
    run(&[&url, values]).good();
    copy(&url);
    let names = [
        "id",
        "i",
        "r",
        "t",
        "b",
        "n",
        "day",
        "at",
        "stamp",
        "paid",
        "j",
        "u",
        "clock",
        "s",
        "zone",
        "micro",
        "a",
        "price",
        "\"order\"",
        "twice",
        "half",
    ];
    for name in names {
        let rows = |table: &str| {
            let select = format!("select quote(+{name}) as value from {table} order by id");
            run(&[&url, &select]).good()
        };
        assert_eq!(rows("new"), rows("old"), "{name}");
    }
}

#[test]
fn a_table_of_postgresql_is_the_same_after_a_round_trip() {
    let options = PostgresOptions::new().user("app", "T0psecret", Auth::Trust);
    let cluster = PostgresCluster::start(&options);
    let url = format!("postgres://app@{}/postgres", cluster.address());
    let columns = "id int generated always as identity primary key, truth bool, r real, d float8, n numeric, t text,
        c char(5), b bytea, day date, clock time, zoned timetz, local timestamp, at timestamptz, span interval, u uuid,
        j json, jb jsonb, ints int[], texts text[], days date[], blobs bytea[], mood mood, net inet, span4 int4range,
        own_day own_day, own_blob inner_blob, bits bit(3), place point, words tsvector, twice int generated always as (2) stored";
    run(&[
        &url,
        "create type mood as enum ('sad', 'ok'); create domain own_day as date;
            alter role app set bytea_output = 'escape'; create domain own_blob as bytea; create domain inner_blob as own_blob",
        &format!("create table old ({columns}); create table new ({columns})"),
        "insert into old (truth, r, d, n, t, c, b, day, clock, zoned, local, at, span, u, j, jb, ints, texts, days, blobs,
            mood, net, span4, own_day, own_blob, bits, place, words) values
        (true, 0.1, 1e308, 123456789012345678901234567890.50, '', 'ab', '\\x00ff', '2024-02-29', '13:45:00.5', '13:45+02',
            '2024-02-29 13:45:00.123456', '2024-02-29 13:45:00+01', '1 mon -3 days 04:05:06.7',
            'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{\"a\":  1}', '{\"b\": [1, null]}', '{1,null,3}',
            '{\"a,b\",null,\"\",\"NULL\",\"q\\\"uote\"}', '{2024-01-01,infinity}', '{\"\\\\x00ff\"}', 'ok', '10.0.0.0/8',
            '[1,5)', '2024-01-01', '\\xdeadbeef', b'101', '(1,2)', 'a b'),
        (false, 'NaN', '-Infinity', 'NaN', 'a\"
b', null, '', 'infinity', '24:00', '00:00-12', '-infinity', 'infinity', '-1 year', null, 'null', 'null', '{}', '{}', '{}',
            '{}', 'sad', '::1/128', 'empty', '0044-03-15 BC', '', b'000', '(1e308,0)', ''),
        (null, 3.4e38, 5e-324, 1e-20, ' x ', '', null, '0044-03-15 BC', null, null, '10000-01-01', '0044-03-15 BC', null, null,
            '\"s\"', '1e400', '{{1,2},{3,4}}', '{{a},{b}}', null, null, null, null, '(,)', null, null, null, null, null),
        (null, null, null, null, '\\N', null, null, '5874897-12-31', null, null, '294276-12-31 23:59:59.999999',
            '1900-01-01 00:00+00', null, null, null, null, '[0:1]={1,2}', null, null, null, null, null, null, null, null, null,
            null, null);
        delete from old where id = 1; insert into old (t) values ('five')",
    ])
    .good();
    copy(&url);
    let rows = |table: &str| {
        run(&[
            &url,
            &format!("select whole::text as row from {table} whole order by id"),
        ])
        .good()
    };
    assert_eq!(rows("new"), rows("old"));
    assert!(rows("new").contains("five"), "{}", rows("new"));
}

#[test]
fn a_row_without_values_is_a_row_between_others() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    run(&[
        &url,
        "create table t (a text, b text); create table one (a text)",
    ])
    .good();
    let directory = TempDir::new();
    let path = directory.path().join("t.csv");
    let path = path.to_str().unwrap();
    for (table, text, rows) in [
        ("t", "a,b\n1,x\n,\n\n2,y\n,\n,\n", "1,x\n,\n2,y\n"),
        ("one", "a\n1\n\n\n \n2\n\n", "1\n\n\n \n2\n"),
        ("one", "a\r\n1\r\n\r\n2\r\n", "1\n\n2\n"),
    ] {
        fs::write(path, text).unwrap();
        let import = format!("delete from {table}; .import '{path}' {table}");
        let select = format!("select * from {table}");
        let ended = run(&["--no-header", &url, &import, &select]);
        assert!(ended.status.success(), "{ended:?}");
        assert_eq!(ended.out, rows, "{text:?}");
    }
}

#[test]
fn an_unclosed_quote_hides_no_rows() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    run(&[&url, "create table t (a text, b text)"]).good();
    let directory = TempDir::new();
    let path = directory.path().join("t.csv");
    let path = path.to_str().unwrap();
    for (text, line) in [
        ("a,b\n1,x\n2,\"y\n3,z\n4,z\n", "line 3 "),
        ("a,b\n1,\"", "line 2 "),
        ("\"a,b\n1,x\n", "line 1 "),
    ] {
        fs::write(path, text).unwrap();
        let ended = run(&[&url, &format!(".import '{path}' t")]);
        assert_eq!(ended.status.code(), Some(1), "{text:?}: {ended:?}");
        assert!(ended.err.contains(line), "{text:?}: {ended:?}");
    }
    let count = run(&["--no-header", &url, "select count(*) from t"]);
    assert_eq!(count.good(), "0\n");
}

#[test]
fn an_empty_field_in_quotes_is_null_where_no_text_can_be() {
    let options = PostgresOptions::new().user("app", "T0psecret", Auth::Trust);
    let postgres = PostgresCluster::start(&options);
    let cluster = Cluster::start(1);
    let directory = TempDir::new();
    let path = directory.path().join("t.csv");
    let import = format!(".import '{}' t", path.display());
    for url in [
        format!("dqlite://{}/app", cluster.address(0)),
        format!("postgres://app@{}/postgres", postgres.address()),
    ] {
        run(&[&url, "create table t (a int, b text, c date)"]).good();
        fs::write(&path, "\"a\",\"b\",\"c\"\n\"\",\"\",\"\"\n").unwrap();
        let ended = run(&["--no-header", &url, &import, "select * from t"]);
        assert_eq!(ended.good(), ",\"\",\n");
        fs::write(&path, "a,b,c\n\"\",\"\",\n").unwrap();
        let ended = run(&[
            "--no-header",
            &url,
            "delete from t",
            &import,
            "select * from t",
        ]);
        assert_eq!(ended.good(), ",\"\",\n");
    }
}

#[test]
fn rows_can_come_from_a_pipe_and_go_to_one() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    run(&[&url, "create table t (a int)"]).good();
    for path in ["-", "/dev/stdin"] {
        let ended = pipe(&[&url, &format!(".import {path} t")], "a\n1\n2\n");
        assert_eq!(ended.good(), "");
    }
    for path in ["-", "/dev/stdout"] {
        let export = format!(".export {path} t");
        assert_eq!(run(&[&url, &export]).good(), "a\n1\n2\n1\n2\n");
    }
    let ended = pipe(&[&url], ".import - t\na\n3\n");
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert!(
        ended.err.contains("standard input has the statements"),
        "{ended:?}"
    );
}

#[test]
fn generated_columns_are_shown_and_not_imported() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    run(&[&url, "create table t (a int, twice int as (a * 2))"]).good();
    let columns = run(&["--no-header", &url, ".columns t"]).good();
    assert_eq!(columns, "a,INT,yes,\"\",\"\"\ntwice,INT,yes,\"\",\"\"\n");
    let directory = TempDir::new();
    let path = directory.path().join("t.csv");
    fs::write(&path, "a,twice\n1,2\n").unwrap();
    let ended = run(&[&url, &format!(".import '{}' t", path.display())]);
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert!(
        ended.err.contains("Leave out generated columns: twice"),
        "{ended:?}"
    );
}

#[test]
fn a_number_that_is_no_time_in_seconds_is_refused() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    run(&[&url, "create table t (at datetime)"]).good();
    let directory = TempDir::new();
    let path = directory.path().join("t.csv");
    let import = format!(".import '{}' t", path.display());
    // In milliseconds, and without separators.
    for text in ["1709210700000", "20240229124500"] {
        fs::write(&path, format!("at\n{text}\n")).unwrap();
        let ended = run(&[&url, &import]);
        assert_eq!(ended.status.code(), Some(1), "{ended:?}");
        assert!(ended.err.contains(text), "{ended:?}");
    }
    fs::write(&path, "at\n1709210700\n").unwrap();
    let ended = run(&["--no-header", &url, &import, "select at from t"]);
    assert_eq!(ended.good(), "2024-02-29T12:45:00Z\n");
}

#[test]
fn a_column_may_have_any_name() {
    let postgres = PostgresCluster::start(&PostgresOptions::new());
    let cluster = Cluster::start(1);
    for url in [
        format!("dqlite://{}/app", cluster.address(0)),
        format!("postgres://postgres@{}/postgres", postgres.address()),
    ] {
        let names = ["current_user", "localtime", "only", "escape", " a "];
        let columns = names.map(|name| format!("\"{name}\" text")).join(", ");
        let rows = format!("{}\na,b,c,d,e\n", names.join(","));
        for table in ["values", "isnull"] {
            let create = format!("create table \"{table}\" ({columns})");
            let (import, export) = (format!(".import - {table}"), format!(".export - {table}"));
            assert_eq!(pipe(&[&url, &create, &import, &export], &rows).good(), rows);
        }
    }
}

#[test]
fn a_damaged_file_is_not_imported_in_silence() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    run(&[&url, "create table t (a text, b text, c text)"]).good();
    for (rows, status, part) in [
        ("1,x,y\n2,12", 1, "cut off: line 3"),
        ("1,x,y\r\n2,\"12\"", 1, "cut off: line 3"),
        ("1,\"say \\\"hi\\\" now\",y\n", 1, "line 2 goes on after"),
        ("1,\"x,y\n2,\"x\",y\n", 1, "line 2 goes on after"),
        ("1, \"x,y\"\n", 1, "line 2 has blanks before"),
        ("1,x,y\n2, x, y\n", 1, "line 3 has a space behind each"),
        ("1,x,y\n2,first\nsecond,y\n", 0, ": 2, the first in line 3"),
    ] {
        let ended = pipe(&[&url, ".import - t"], &format!("a,b,c\n{rows}"));
        assert_eq!(ended.status.code(), Some(status), "{rows:?}: {ended:?}");
        assert!(ended.err.contains(part), "{rows:?}: {ended:?}");
    }
    let steps = ["--no-header", &url, ".import - t", "select count(*) from t"];
    let ended = pipe(&steps, "a,b,c\n3\" x,\"\"\"\",\"y\"");
    assert_eq!(ended.good(), "4\n");
}

#[test]
fn imported_times_sort_by_their_instants_and_a_printed_float_is_that_float() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    let create = "create table t (at datetime, n numeric)";
    let steps = [
        "--no-header",
        &url,
        create,
        ".import - t",
        "select n from t order by at",
    ];
    let file = "at,n\n2024-03-31T03:00:00+01:00,3\n2024-03-31T00:30:00+00:00,0.30000000000000004\n2024-03-31T01:00:00Z,9007199254740993.0\n";
    assert_eq!(
        pipe(&steps, file).good(),
        "0.30000000000000004\n9007199254740993\n3\n"
    );
}

#[test]
fn a_file_as_people_or_pandas_write_it_gives_the_rows_of_the_clean_one() {
    let options = PostgresOptions::new().user("app", "T0psecret", Auth::Trust);
    let (postgres, cluster) = (PostgresCluster::start(&options), Cluster::start(1));
    let clean = "id,city,n,ratio,born\n1,Paris,7,Infinity,1990-02-03\n2,\"Rome, Italy\",,,\n3,,8,-Infinity,1990-12-13\n";
    let files = [
        "id, city, n, ratio, born\n1, Paris, 7, Infinity, 1990/02/03\n2, \"Rome, Italy\", , , \n3, , 8, -Infinity, 1990/12/13",
        "\"id\"; \"city\"; \"n\"; \"ratio\"; \"born\"\r\n1; \"Paris\"; 7; inf; 3 Feb 1990\r\n2; Rome, Italy; ; ;\r\n3;; 8; -inf; Dec 13, 1990\r\n",
        "id | city        | n | ratio | born\n1  | Paris       | 7 | inf   | 03-Feb-1990\n2  | Rome, Italy |   |       |\n3  |             | 8 | -inf  | 1990.12.13\n",
        "id,city,n,ratio,born\n1,Paris,7,inf,1990-02-03 00:00:00+08:00\n2,\"Rome, Italy\",,,\n3,,8,-inf,1990-12-13 00:00:00-05:00\n",
        "id,city,n,ratio,born\n1,Paris,7.0,inf,1990-2-3\n2,\"Rome, Italy\",\"\",\"\",\"\"\n3,,8.0,-inf,13 December 1990\n",
    ];
    for url in [
        format!("dqlite://{}/app", cluster.address(0)),
        format!("postgres://app@{}/postgres", postgres.address()),
    ] {
        run(&[
            &url,
            "create table t (id int, city text, n int, ratio real, born date)",
        ])
        .good();
        let select = "select id, city, n, ratio, cast(born as text) as born from t order by id";
        let rows = |file| pipe(&[&url, "delete from t", ".import - t", select], file).good();
        let expected = rows(clean);
        assert!(expected.contains("1,Paris,7,") && expected.contains(",1990-12-13"));
        for file in files {
            assert_eq!(rows(file), expected, "{file}");
        }
        for (file, part) in [
            (",id\n0,1\n", "index=False"),
            (
                "id,city\n1, Paris\n2, Rome\n",
                "line 2 has a space behind each",
            ),
            ("id,city,n\n1, Paris,\n", "line 2 has a space behind each"),
            ("id,city\n1, Paris\n2,\n", "line 2 has a space behind each"),
            ("born\nMay 2024\n", "May 2024"),
            ("born\n3 Feb 90\n", "column born"),
            ("born\n01-02-03\n", "column born"),
        ] {
            let ended = pipe(&[&url, ".import - t"], file);
            assert!(
                !ended.status.success() && ended.err.contains(part),
                "{file}: {ended:?}"
            );
        }
        assert!(rows("id,city\n1, Paris\n2,Rome\n").contains("1, Paris,"));
    }
}

#[test]
fn the_times_of_postgresql_are_imported() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    let rows = "at\n2024-01-01 10:00:00+00\n2024-01-01 10:00:00.5-03\n2024-01-01 10:00:00+05:30\n\
                1890-01-01 12:00:00+00:53:28\ninfinity\n";
    let select = "select ifnull(datetime(at), at) from t";
    let create = "create table t (at timestamp)";
    assert_eq!(
        pipe(&["--no-header", &url, create, ".import - t", select], rows).good(),
        "2024-01-01 10:00:00\n2024-01-01 13:00:00\n2024-01-01 04:30:00\n1890-01-01 11:06:32\ninfinity\n"
    );
}

#[test]
fn a_terminal_gets_no_control_characters_and_a_pipe_all() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    let odd = "\x1b]0;title\x07\u{9d}0;title";
    let create = format!("create table t (\"{odd}\"); insert into t values ('{odd}')");
    run(&[&url, &create]).good();
    for (format, command, shown) in [
        ("csv", "select * from t", "\\x07\\x9d0;"),
        ("json", "select * from t", "\\u0007\\u009d0;"),
        ("table", ".schema", "\\x07\\x9d0;"),
        ("table", ".export - t", "\\x07\\x9d0;"),
    ] {
        let arguments = ["--format", format, &url, command];
        let out = Shell::at_terminal(&arguments).wait().out;
        assert!(out.contains(shown), "{command}: {out:?}");
        assert!(!out.contains(['\x1b', '\u{9d}']), "{command}: {out:?}");
        assert!(run(&arguments).good().contains('\u{9d}'), "{command}");
    }
}
