//! The features that users of sqlite3 and psql expect of a shell: its commands on each database, scripts and CSV
//! files as people save them, and the terminal.

use std::fs;
use std::path::Path;

use crate::common::TempDir;
use crate::common::cluster::Cluster;
use crate::common::picodata::PicodataCluster;
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::shell::{Shell, end, pipe, program, quorate, run};

const CREATE: &str = "create table item (id integer not null, name text, price decimal, sold boolean, primary key (id))";

/// Writes a file into `directory` and returns its path.
fn write(directory: &Path, file: &str, content: impl AsRef<[u8]>) -> String {
    let path = directory.join(file);
    fs::write(&path, content).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Tests the commands that every database has.
fn try_commands(url: &str) {
    let list = |commands: &[&str]| {
        let mut arguments = vec!["--format", "list", "--no-header", url];
        arguments.extend(commands);
        run(&arguments)
    };
    run(&[url, CREATE]).good();
    let is_dqlite = url.starts_with("dqlite");
    for command in [".tables", "\\dt", "\\d"] {
        let out = list(&[command]).good();
        assert!(
            out.lines()
                .any(|line| line.split('|').any(|name| name == "item")),
            "{command}: {out}"
        );
    }
    let columns = list(&["\\d item"]).good().to_lowercase();
    let columns: Vec<_> = columns.lines().collect();
    assert_eq!(columns.len(), 4, "{columns:?}");
    assert!(
        columns[0].starts_with("id|integer|no|") && columns[0].ends_with("|primary"),
        "{columns:?}"
    );
    assert!(columns[1].starts_with("name|text|yes|"), "{columns:?}");
    let ended = list(&["\\d nothing"]);
    assert!(
        ended.err.contains("there is no table \"nothing\""),
        "{ended:?}"
    );

    // The printed statement creates the same table again.
    let schema = list(&[".schema item"]).good();
    list(&["drop table item", &schema]).good();
    assert_eq!(list(&[".schema"]).good(), schema);

    let directory = TempDir::new();
    let directory = directory.path();
    let out = directory.join("out.csv");
    let export = format!(".export {} item", out.display());
    let text = "id,name,price,sold\n1,\"a;b\",1.5,true\n2,,,true\n3,\"\",-2,false\n";
    // As a spreadsheet saves it: with a title, semicolons, an empty row, a byte-order mark and CR LF.
    let sheet = format!("\u{feff}Stock\n\n{};;\n", text.replace(',', ";"));
    let units = sheet
        .replace('\n', "\r\n")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect::<Vec<_>>();
    for (name, content) in [("plain.csv", text.as_bytes()), ("sheet.csv", &units)] {
        let import = format!(".import {} item", write(directory, name, content));
        let ended = list(&["delete from item", &import, &export]);
        assert_eq!(ended.status.code(), Some(0), "{ended:?}");
        let exported = fs::read_to_string(&out).unwrap();
        fs::remove_file(&out).unwrap();
        let mut lines: Vec<_> = exported.lines().collect();
        lines[1..].sort_unstable();
        let mut expected = text.trim_end().replace("\"a;b\"", "a;b");
        if is_dqlite {
            // SQLite has no booleans.
            expected = expected.replace("true", "1").replace("false", "0");
        }
        assert_eq!(lines.join("\n"), expected, "{name}");
    }
    for (content, part) in [
        ("id,name,price\n4,x,\"1,5\"\n", "1,5"),
        ("id,nam\n4,x\n", "line 1 names nam, which is not a column"),
        ("id,name\n4,x\n5\n", "line 3 has 1 fields"),
        ("id,name\n4,x\n1,y\n", "line 3"),
    ] {
        let import = format!(".import {} item", write(directory, "bad.csv", content));
        let ended = list(&[&import]);
        assert_eq!(ended.status.code(), Some(1), "{ended:?}");
        assert!(ended.err.contains(part), "{part}: {ended:?}");
    }
}

#[test]
fn dqlite_has_the_commands_that_people_know() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    try_commands(&url);
    assert_eq!(
        run(&[&url, "select count(*) from item"]).good(),
        "count(*)\n3\n"
    );
    let directory = TempDir::new();
    let mut text = String::from("id,name\n");
    (10..5010).for_each(|id| text.push_str(&format!("{id},name {id}\n")));
    let import = format!(
        ".import {} item",
        write(directory.path(), "many.csv", &text)
    );
    assert_eq!(
        run(&["--format", "table", &url, &import]).good(),
        "ok, 5000 rows\n"
    );
    // An import is all or nothing.
    let twice = format!(
        ".import {} item",
        write(
            directory.path(),
            "twice.csv",
            text.replace("id,name\n", "id,name\n1000000,new\n")
        )
    );
    let ended = run(&[&url, &twice]);
    assert!(
        ended.err.contains("the error is in line 3 of")
            && ended.err.contains("nothing was imported"),
        "{ended:?}"
    );
    assert_eq!(
        run(&["--no-header", &url, "select count(*) from item"]).good(),
        "5003\n"
    );
}

#[test]
fn the_schema_of_dqlite_can_be_run_on_another_database() {
    let cluster = Cluster::start(1);
    let [one, two] = ["one", "two"].map(|name| format!("dqlite://{}/{name}", cluster.address(0)));
    // A trigger whose name precedes that of its view, a virtual table, and tables that SQLite creates by itself.
    run(&[
        &one,
        "create table item (id integer primary key autoincrement, name text, twice as (id * 2));
        create index by_name on item (name);
        create view short as select name from item;
        create trigger added instead of insert on short begin insert into item (name) values (new.name); end;
        create virtual table words using fts5(body);
        insert into short values ('x');
        analyze",
    ])
    .good();
    let schema = run(&[&one, ".schema"]).good();
    run(&[&two, &schema]).good();
    assert_eq!(run(&[&two, ".schema"]).good(), schema);
    for name in ["item", "short", "words"] {
        assert!(schema.contains(name), "{schema}");
    }
}

#[test]
fn an_import_survives_the_loss_of_the_leader() {
    let mut cluster = Cluster::start(3);
    let url = format!("dqlite://{}/app", cluster.addresses().join(","));
    run(&[
        &url,
        "create table item (id integer primary key, name text)",
    ])
    .good();
    let directory = TempDir::new();
    let mut text = String::from("id,name\n");
    (0..100_000).for_each(|id| text.push_str(&format!("{id},name {id}\n")));
    let import = format!(
        ".import {} item",
        write(directory.path(), "many.csv", &text)
    );
    let rest = format!("sql --format table '{url}' '{import}'");
    let mut shell = Shell::in_terminal("exec", &rest, &[]);
    shell.expect(" of 100,000 rows");
    cluster.kill(cluster.leader());
    shell.expect("ok, 100000 rows");
    assert_eq!(shell.wait().status.code(), Some(0));
    let count = run(&["--no-header", &url, "select count(*) from item"]).good();
    assert_eq!(count, "100000\n");
}

#[test]
fn postgresql_has_the_commands_that_people_know() {
    let options = PostgresOptions::new().user("app", "T0psecret", Auth::Trust);
    let cluster = PostgresCluster::start(&options);
    let url = format!("postgres://app@{}/postgres", cluster.address());
    try_commands(&url);
    assert!(
        run(&["--no-header", &url, "\\l"])
            .good()
            .contains("postgres\n")
    );
    run(&[&url, "create table \"Big\" (a int generated always as identity, b text default 'x' check (b <> '')); create index on \"Big\" (b)"]).good();
    let schema = run(&[&url, ".schema \"Big\""]).good();
    assert!(
        schema.contains("CREATE INDEX") && schema.contains("GENERATED ALWAYS AS IDENTITY"),
        "{schema}"
    );
    run(&[&url, "drop table \"Big\"", &schema]).good();

    run(&[
        &url,
        "create table sale (day date, n int) partition by range (day); create index by_day on sale (day);
        create function same() returns trigger language plpgsql as $$ begin return new; end $$;
        create trigger kept before insert on sale for each row execute function same();
        create table sale_24 partition of sale for values from ('2024-01-01') to ('2025-01-01');
        create materialized view total as select sum(n) from sale",
    ])
    .good();
    let schema = run(&[&url, ".schema sale", ".schema sale_24"]).good();
    run(&[
        &url,
        "drop materialized view total; drop table sale",
        &schema,
    ])
    .good();
    let again = run(&[&url, ".schema sale", ".schema sale_24"]).good();
    assert_eq!(again, schema);
    for part in [
        "PARTITION BY RANGE (day);",
        "CREATE TRIGGER kept",
        "CREATE TABLE sale_24 PARTITION OF sale FOR VALUES",
    ] {
        assert!(schema.contains(part), "{schema}");
    }
    run(&[&url, "create materialized view total as select 1 as n"]).good();
    assert!(run(&[&url, ".tables"]).good().contains("public,total\n"));

    let mut shell = Shell::start(&[&url]);
    shell.say("do $$ begin raise notice 'step %', 1; perform pg_sleep(60); end $$;\n");
    shell.expect_error("notice: step 1\n");
    drop(shell);

    let numbers = "select 0.1::real as a, '-infinity'::real as b, 0.1::float8 as c";
    assert_eq!(
        run(&[&url, numbers, "--format", "json"]).good(),
        "{\"a\":0.1,\"b\":\"-Infinity\",\"c\":0.1}\n"
    );

    // A file of pg_dump.
    let directory = TempDir::new();
    let dump = "\\restrict HhS91Cl00C\n\nCREATE TABLE dumped (a integer, b text);\n\n\
        COPY public.dumped (a, b) FROM stdin;\n1\tx; drop table dumped;\n2\t'\n\\.\n\n\n\
        INSERT INTO dumped VALUES (3, 'y');\n\n\\unrestrict HhS91Cl00C\n\n";
    let path = write(directory.path(), "dump.sql", dump);
    let ended = run(&[&url, "--keep-going", "-f", &path]);
    assert_eq!(ended.good(), "");
    let all = "1\tx; drop table dumped;\n2\t'\n3\ty\n";
    assert_eq!(run(&[&url, "copy dumped to stdout"]).good(), all);

    // A COPY that fails adds no row, and its data is not run. Nor does one whose file was cut off.
    let dump = "COPY dumped FROM stdin; select 'after' as a;\r\n4\tz\r\nx\t; drop table dumped;\r\n\\.\r\n\
        COPY dumped FROM stdin;\n5\tz\n";
    let ended = pipe(&[&url, "--keep-going"], dump);
    assert_eq!(ended.out, "a\nafter\n");
    for part in ["line 1: invalid input", "line 5: nothing was copied"] {
        assert!(ended.err.contains(part), "{ended:?}");
    }
    for data in ["6,z\n", "\u{feff}7,z\r\n"] {
        pipe(&[&url, "copy dumped from stdin csv"], data).good();
    }
    let copied = run(&[&url, "copy dumped to stdout"]).good();
    assert_eq!(copied, format!("{all}6\tz\n7\tz\n"));

    // COPY would ignore the rule. In a transaction, the line of a faulty row is found too.
    let create = "create table ruled (a int); create rule r as on insert to ruled do instead nothing; \
        create table plain (a int primary key)";
    let csv = write(directory.path(), "twice.csv", "a\n1\n2\n1\n");
    let import = |table| format!(".import {csv} {table}");
    let count = "select count(*) from ruled";
    assert_eq!(
        run(&[&url, create, &import("ruled"), count]).good(),
        "count\n0\n"
    );
    let ended = run(&[&url, "begin", &import("plain")]);
    assert!(
        ended.err.contains("duplicate key") && ended.err.contains("at line 2"),
        "{ended:?}"
    );

    let ended = run(&[&url, "listen news; notify news, 'hello'"]);
    assert!(
        ended.err.contains("notification on news from") && ended.err.ends_with(": hello\n"),
        "{ended:?}"
    );
}

#[test]
fn a_query_is_exported_by_copy_where_that_writes_the_same() {
    let server = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    let url = format!("postgres://app@{}/postgres?log_slow=1ns", server.address());
    let create = r#"create table t (i int2, j int4, k int8, n numeric, "a,b" text, v varchar, c char(3), m name, u uuid,
            s json, b jsonb);
        create sequence s;
        insert into t values (-1, 2, 3, 1.50, E'"a",\r\n\\ю', '', 'c', ' m', gen_random_uuid(), '{"a" : 1e2}', '[1.0,"x"]');
        insert into t (n) values ('NaN'), ('-Infinity'), (1e40), (-1e-30), (0.00), (null)"#;
    assert!(run(&[&url, create]).status.success());
    for (query, is_copied) in [
        ("select * from t order by n desc; -- all", true),
        ("select i from t where false", true),
        ("values (1, null) -- one", true),
        ("select i > 0 as a, n::float8 from t", false),
        (
            "with d as (update t set i = i returning i) select * from d",
            false,
        ),
    ] {
        let ended = run(&[&url, &format!(".export - \"{query}\"")]);
        assert_eq!(ended.out, run(&[&url, query]).out, "{ended:?}");
        assert!(ended.status.success(), "{ended:?}");
        assert_eq!(ended.err.contains(": COPY ("), is_copied, "{ended:?}");
    }
    let once = run(&[&url, ".export - \"select nextval('s')\""]);
    assert_eq!(once.out, "nextval\n1\n");
}

#[test]
fn picodata_has_the_commands_that_people_know() {
    let cluster = PicodataCluster::start(1);
    let url = cluster.url(0);
    try_commands(&url);

    // The schema includes the indexes, and creates them again.
    let create =
        "create index by_name on item (name); create unique index \"By both\" on item (id, name)";
    run(&[&url, create]).good();
    let schema = run(&[&url, ".schema item"]).good();
    for part in [
        "CREATE INDEX by_name ON item (name);",
        "CREATE UNIQUE INDEX \"By both\" ON item (id, name);",
    ] {
        assert!(schema.contains(part), "{schema}");
    }
    run(&[&url, "drop table item", &schema]).good();
    assert_eq!(run(&[&url, ".schema"]).good(), schema);

    run(&[
        &url,
        "create table note (id integer primary key, body json)",
    ])
    .good();
    let schema = run(&[&url, ".schema note"]).good();
    assert!(schema.contains("body JSON,"), "{schema}");
    run(&[&url, "drop table note", &schema]).good();
}

#[test]
fn an_import_into_picodata_names_the_lines_that_are_missing() {
    let cluster = PicodataCluster::start(1);
    let url = cluster.url(0);
    run(&[&url, CREATE]).good();
    let directory = TempDir::new();
    let mut text = String::from("id,name\n\n");
    (1..=600).for_each(|id| text.push_str(&format!("{},a\n", if id == 300 { 7 } else { id })));
    let import = format!(".import {} item", write(directory.path(), "a.csv", &text));
    let ended = run(&[&url, &import]);
    for part in [
        "the error is in line 302 of",
        "511 rows were imported despite the error",
        "lines that were not imported: 302, 515-602\n",
    ] {
        assert!(ended.err.contains(part), "{ended:?}");
    }
}

#[test]
fn a_large_table_of_picodata_is_exported() {
    let cluster = PicodataCluster::start(2);
    let url = cluster.url(0);
    run(&[&url, CREATE]).good();
    let directory = TempDir::new();
    let directory = directory.path();
    let mut text = String::from("id,name\n");
    (0..6000).for_each(|id| text.push_str(&format!("{id},name {id}\n")));
    let import = format!(".import {} item", write(directory, "many.csv", &text));
    run(&[&url, &import]).good();
    let export = |file: &str, what: &str| {
        let file = directory.join(file);
        let export = format!(".export {} {what}", file.display());
        run(&["--format", "table", &url, &export])
    };
    assert!(export("all.csv", "item").good().contains("wrote 6000 rows"));

    // The server's limits protect it from a query of the user, who learns how to raise them.
    for ended in [
        run(&[&url, "select id from item"]),
        export("some.csv", "\"select id from item order by id\""),
    ] {
        assert_eq!(ended.status.code(), Some(1), "{ended:?}");
        assert!(
            ended
                .err
                .contains("OPTION (sql_motion_row_max = 0, sql_vdbe_opcode_max = 0)"),
            "{ended:?}"
        );
    }
    let raised = "\"select id from item option (sql_motion_row_max = 0, sql_vdbe_opcode_max = 0)\"";
    assert!(export("some.csv", raised).good().contains("6000 rows"));

    cluster.offline(1);
    let (file, url) = (
        directory.join("rest.csv"),
        format!("{url}?wait_for_cluster=off"),
    );
    let ended = run(&[&url, &format!(".export {} item", file.display())]);
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert!(
        ended.err.contains("no instance online") && !file.exists(),
        "{ended:?}"
    );
}

#[test]
fn scripts_are_read_as_people_save_them_or_refused_with_their_line() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    let directory = TempDir::new();
    let directory = directory.path();
    let script = |file: &str, content: &[u8]| {
        let path = write(directory, file, content);
        end(program()
            .env("QUORATE_URL", &url)
            .args(["--no-header", "-f", &path]))
    };
    let text = "-- é\nselect 'é; ю';\n/* the end */\n\\q\nselect 2;\n";
    let marked = format!("\u{feff}{text}");
    let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect::<Vec<_>>();
    for (name, bytes) in [
        ("utf8.sql", text.as_bytes().to_vec()),
        ("mark.sql", marked.as_bytes().to_vec()),
        ("crlf.sql", text.replace('\n', "\r\n").into_bytes()),
        ("cr.sql", text.replace('\n', "\r").into_bytes()),
        ("utf16le.sql", utf16(u16::to_le_bytes)),
        ("utf16be.sql", utf16(u16::to_be_bytes)),
    ] {
        assert_eq!(script(name, &bytes).good(), "é; ю\n", "{name}");
    }
    let ended = script("stray.sql", b"create table t (a);\nselect 'caf\xe9';\n");
    assert_eq!(ended.status.code(), Some(1));
    assert!(
        ended
            .err
            .contains("line 2 has a byte that is not UTF-8 (0xe9)"),
        "{ended:?}"
    );
    // Nothing of that script was run. An error in a file that another file reads names both places.
    let inner = write(directory, "inner.sql", "select 1;\nselekt;\n");
    let ended = script(
        "outer.sql",
        format!(".tables\n.read {inner}\nselect 3;").as_bytes(),
    );
    assert_eq!(ended.out, "1\n", "{ended:?}");
    assert!(
        ended.err.contains("inner.sql, line 2: near \"selekt\""),
        "{ended:?}"
    );
    write(directory, "home.sql", "select 'home';");
    let mut command = program();
    command.args([&url, "--no-header", ".read ~/home.sql"]);
    assert_eq!(end(command.env("HOME", directory)).good(), "home\n");
    let endless = directory.join("endless.sql");
    let ended = script(
        "endless.sql",
        format!(".read {}", endless.display()).as_bytes(),
    );
    assert!(ended.err.contains("at most 16 levels deep"), "{ended:?}");

    let mut command = quorate();
    command.arg(&url).args([
        "-c",
        "select 1",
        "--no-header",
        "-c",
        "help; exit",
        "-c",
        "select 2",
    ]);
    let out = end(&mut command).good();
    assert!(
        out.starts_with("1\n") && out.contains("\\dt") && !out.ends_with("2\n"),
        "{out}"
    );
    let copied = run(&[&url, "select\u{a0}1"]);
    assert!(copied.err.contains("U+00A0"), "{copied:?}");
}

#[test]
fn the_terminal_completes_remembers_pages_and_cancels() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app", cluster.address(0));
    run(&[
        &url,
        CREATE,
        "insert into item (id, name) values (7, 'seven')",
    ])
    .good();
    let directory = TempDir::new();
    let history = directory.path().join("state/history");
    let environment = [
        ("QUORATE_URL", url.as_str()),
        ("QUORATE_HISTORY", history.to_str().unwrap()),
        ("PAGER", "sed 's/^/paged /'"),
    ];
    let mut shell = Shell::in_terminal("exec", "sql", &environment);
    shell.expect("type help to list the commands");
    shell.expect("dqlite> ");
    // Completes keywords, a column, a table, and a command.
    shell.say("sel\t nam\t fr\t it\t;\n");
    shell.expect(" name\r\n-------\r\n seven\r\n(1 row)\r\n");
    shell.say(".tab\t\n");
    shell.expect(" item\r\n");
    shell.say("\\x\n");
    shell.expect("the format is now expanded");
    shell.say("select id, name from item;\n");
    shell.expect("-[ row 1 ]-\r\nid   | 7\r\nname | seven\r\n");
    shell.say("\\x\nselect id, name from item \\gx\n");
    shell.expect("-[ row 1 ]-\r\nid   | 7\r\nname | seven\r\n");
    shell.say("select id from item \\g\n");
    shell.expect(" id\r\n----\r\n  7\r\n(1 row)\r\n");
    shell.say("select 'my password';\n");
    shell.expect("(1 row)\r\n");
    // The terminal has 12 lines.
    shell.say("with recursive n(i) as (select 1 union all select i + 1 from n where i < 12) select i from n;\n");
    shell.expect("paged  i\r\n");
    shell.expect("paged (12 rows)\r\n");
    shell.say("select 1\nexit\n");
    shell.expect("the previous statement is incomplete");
    shell.say("\u{3}");
    shell.expect("dqlite> ");
    let ticks = || {
        let stat = fs::read_to_string(format!("/proc/{}/stat", cluster.pid(0))).unwrap();
        let user_time = stat.rsplit(") ").next().unwrap().split(' ').nth(11);
        user_time.unwrap().parse::<u64>().unwrap()
    };
    let idle = ticks();
    shell.say(
        "with recursive n(i) as (select 1 union all select i + 1 from n) select count(*) from n;\n",
    );
    crate::common::wait_for("the statement runs", crate::common::shell::DEADLINE, || {
        (ticks() > idle + 20).then_some(())
    });
    // Like a node of another library on 1.11, which would go on with the statement.
    cluster.stop(0);
    shell.say("\u{3}");
    shell.expect("error: cancelled\r\n");
    shell.expect("is still running the cancelled statement");
    cluster.cont(0);
    shell.expect("dqlite> ");
    shell.say("exit\n");
    assert_eq!(shell.wait().status.code(), Some(0));

    let kept = fs::read_to_string(&history).unwrap();
    assert!(
        kept.contains("select name from item;") && !kept.contains("password"),
        "{kept}"
    );
    let mut shell = Shell::in_terminal("exec", "sql", &environment);
    shell.expect("dqlite> ");
    // The last entry of the previous shell: exit.
    shell.say("\u{1b}[A\n");
    assert_eq!(shell.wait().status.code(), Some(0));
}
