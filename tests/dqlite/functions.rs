//! The SQL functions of the engine. `bindings/python/suites/django/test_functions.py` compares their values with Django's.

use quorate::{ErrorKind, Pool};

use crate::common::cluster::Cluster;
use crate::common::database::TestDatabase;

fn text(pool: &Pool, expression: &str) -> String {
    let sql = format!("SELECT quote({expression})");
    pool.query_row(sql, ()).unwrap()
}

#[test]
fn a_node_has_the_functions() {
    let db = TestDatabase::on(Cluster::engine().into(), "");
    for (expression, expected) in [
        ("'Straße 12' REGEXP '^\\w+ \\d+$'", "1"),
        ("NULL REGEXP 'a'", "NULL"),
        ("lpad('é', 4, 'ab') || reverse('xé')", "'abaééx'"),
        ("md5('')", "'d41d8cd98f00b204e9800998ecf8427e'"),
        ("repeat('ab', 0)", "''"),
        (
            "django_datetime_trunc('hour', '2024-03-31 01:30:00', 'Europe/Berlin', 'UTC')",
            "'2024-03-31 03:00:00'",
        ),
        ("(SELECT var_pop(column1) FROM (VALUES (1), (2)))", "0.25"),
        ("(SELECT stddev_samp(1) WHERE 0)", "NULL"),
        ("(SELECT any_value(x'00ff'))", "X'00FF'"),
        ("length(uuidv4()) || (uuidv7() < uuidv7())", "'321'"),
    ] {
        assert_eq!(text(&db, expression), expected, "{expression}");
    }
}

#[test]
fn a_schema_may_use_them() {
    let db = TestDatabase::on(Cluster::engine().into(), "");
    let schema =
        "CREATE TABLE t (a TEXT CHECK (a REGEXP '^x'), b AS (sha1(a)), c DEFAULT (uuidv4()));
        CREATE UNIQUE INDEX i ON t (reverse(a));
        INSERT INTO t (a) VALUES ('xy')";
    db.exec(schema, ()).unwrap();
    for refused in ["xy", "yx"] {
        let error = (db.exec("INSERT INTO t (a) VALUES (?)", (refused,))).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Constraint, "{error}");
    }
}

#[test]
fn a_wrong_argument_fails_the_statement_alone() {
    let db = TestDatabase::on(Cluster::engine().into(), "");
    for (expression, reason) in [
        ("repeat('ab', 1 << 62)", "repeat(): the result would have"),
        ("lpad('a', 1 << 62, 'b')", "too long"),
        ("md5(CAST(x'ff' AS TEXT))", "not UTF-8"),
        ("'a' REGEXP '(a'", "regexp(): a ( has no )"),
        (
            "'a' REGEXP '(a)(?(1)b)'",
            "conditional group is not supported",
        ),
        ("'a' REGEXP repeat('(', 100000)", "nested groups"),
        (
            "django_datetime_cast_date('2024-01-01 00:00:00', '../passwd', 'UTC')",
            "no time zone",
        ),
        (
            "var_pop(column1) FROM (VALUES (1), ('a'))",
            "expected a number, found a text",
        ),
        (
            "declared_types('PRAGMA foreign_keys = OFF')",
            "expected a SELECT",
        ),
        (
            "declared_types('SELECT * FROM missing')",
            "no such table: missing",
        ),
    ] {
        let error = (db.query_row::<String>(format!("SELECT {expression}"), ())).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Database, "{error}");
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn a_query_tells_its_declared_types() {
    let db = TestDatabase::on(Cluster::engine().into(), "");
    db.exec("CREATE TABLE t (a bool, b varchar(3), c)", ())
        .unwrap();
    let query = "WITH u AS (SELECT * FROM t) SELECT *, a + ? FROM u";
    let types: String = db.query_row("SELECT declared_types(?)", (query,)).unwrap();
    assert_eq!(types, r#"["bool","varchar(3)",null,null]"#);
}
