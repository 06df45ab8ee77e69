use chrono::{DateTime, FixedOffset, NaiveDate};
use uuid::Uuid;

use crate::connection::batch::Batch;
use crate::error::{ErrorKind, Outcome};
use crate::pool::driver::BatchStep;
use crate::postgres::tests::*;
use crate::value::ValueType;

fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

fn time(text: &str) -> DateTime<FixedOffset> {
    DateTime::parse_from_rfc3339(text).unwrap()
}

/// Sends a value of every type to the server and reads it back. The server confirms that it is the intended value.
#[test]
fn values_are_unchanged_after_a_round_trip() {
    let cluster = shared();
    let mut session = open(&cluster);
    let decimal = |text: &str| Value::Decimal(text.to_owned());
    let json = |text: &str| Value::Json(text.to_owned());
    let digits = "-12345678901234567890123456789012345678.12345678901234567890123456789012345678";
    let uuid = Uuid::parse_str("6ba7b810-9dad-11d1-80b4-00c04fd430c8").unwrap();
    let day = NaiveDate::from_ymd_opt(1899, 12, 31).unwrap();
    let noon = time("2024-02-29T12:00:00.123456+00:00");
    for (kind, sent, literal, back) in [
        ("bool", Value::Bool(true), "true", Value::Bool(true)),
        ("int2", Value::Int(-32768), "-32768", Value::Int(-32768)),
        ("int4", Value::Int(-7), "-7", Value::Int(-7)),
        (
            "int8",
            Value::Int(i64::MIN),
            "-9223372036854775808",
            Value::Int(i64::MIN),
        ),
        ("int8", text("42"), "42", Value::Int(42)),
        (
            "oid",
            Value::Int(4_000_000_000),
            "4000000000",
            Value::Int(4_000_000_000),
        ),
        ("float4", Value::Float(1.5), "1.5", Value::Float(1.5)),
        ("float8", Value::Float(-0.1), "-0.1", Value::Float(-0.1)),
        ("float8", Value::Int(3), "3", Value::Float(3.0)),
        ("numeric", decimal(digits), digits, decimal(digits)),
        (
            "numeric",
            decimal("1e-20"),
            "0.00000000000000000001",
            decimal("0.00000000000000000001"),
        ),
        ("numeric", Value::Int(-10_000), "-10000", decimal("-10000")),
        ("numeric", Value::Float(0.1), "0.1", decimal("0.1")),
        ("numeric", text("NaN"), "NaN", decimal("NaN")),
        (
            "numeric(20,5)",
            decimal("1.5"),
            "1.50000",
            decimal("1.50000"),
        ),
        ("text", text("a 'b' é"), "a ''b'' é", text("a 'b' é")),
        ("varchar(3)", text("abc"), "abc", text("abc")),
        ("text", text(""), "", text("")),
        (
            "bytea",
            Value::Blob(vec![0, 0xff]),
            "\\x00ff",
            Value::Blob(vec![0, 0xff]),
        ),
        (
            "uuid",
            Value::Uuid(uuid),
            "6ba7b810-9dad-11d1-80b4-00c04fd430c8",
            Value::Uuid(uuid),
        ),
        (
            "uuid",
            text("6BA7B8109DAD11D180B400C04FD430C8"),
            "6ba7b810-9dad-11d1-80b4-00c04fd430c8",
            Value::Uuid(uuid),
        ),
        ("date", Value::Date(day), "1899-12-31", Value::Date(day)),
        ("date", text("1899-12-31"), "1899-12-31", Value::Date(day)),
        (
            "timestamptz",
            Value::Timestamp(noon),
            "2024-02-29 12:00:00.123456+00",
            Value::Timestamp(noon),
        ),
        (
            "timestamptz",
            Value::Timestamp(time("2024-02-29T14:00:00.123456+02:00")),
            "2024-02-29 12:00:00.123456+00",
            Value::Timestamp(noon),
        ),
        (
            "timestamp",
            Value::Timestamp(noon),
            "2024-02-29 12:00:00.123456",
            Value::Timestamp(noon),
        ),
        (
            "timestamptz",
            text("2024-02-29 12:00:00.123456"),
            "2024-02-29 12:00:00.123456+00",
            Value::Timestamp(noon),
        ),
        (
            "timestamptz",
            text("infinity"),
            "infinity",
            text("infinity"),
        ),
        ("date", text("-infinity"), "-infinity", text("-infinity")),
        (
            "time",
            text("23:59:59.5"),
            "23:59:59.5",
            text("23:59:59.500000"),
        ),
        ("json", json("{\"a\": 1}"), "{\"a\": 1}", json("{\"a\": 1}")),
        ("jsonb", text("{\"a\":1}"), "{\"a\": 1}", json("{\"a\": 1}")),
        ("int4", Value::Null, "", Value::Null),
    ] {
        let sql = format!(
            "SELECT $1::{kind}, coalesce($1::{kind}::text, '') = '{literal}' OR $1::{kind}::text = '{literal}'::{kind}::text"
        );
        let sql = if back == Value::Null {
            "SELECT $1::int4, $1::int4 IS NULL".to_owned()
        } else {
            sql
        };
        let rows = session
            .query(&sql, [sent.clone()])
            .unwrap_or_else(|error| panic!("{kind} {sent:?}: {error}"));
        assert_eq!(rows, [[back, Value::Bool(true)]], "{kind} {sent:?}");
    }
}

#[test]
fn texts_are_sent_as_texts_and_parsed_by_the_server() {
    let cluster = shared();
    let mut session = open(&cluster);
    let json = |text: &str| Value::Json(text.to_owned());
    for (kind, sent, printed) in [
        ("bool", text("true"), "true"),
        ("bool", text("no"), "false"),
        ("int4", text(" 42 "), "42"),
        ("float8", text("1e3"), "1000"),
        ("numeric", text("-1.50"), "-1.50"),
        ("time", text("24:00:00"), "24:00:00"),
        ("timetz", text("12:00+02"), "12:00:00+02"),
        (
            "timestamp",
            text("2024-07-01 12:00:00+02"),
            "2024-07-01 12:00:00",
        ),
        (
            "timestamptz",
            text("2024-07-01 12:00:00+02"),
            "2024-07-01 10:00:00+00",
        ),
        ("timestamptz", text("infinity"), "infinity"),
        ("date", text("Jul 1 2024"), "2024-07-01"),
        (
            "date",
            Value::Timestamp(time("2024-07-01T23:59:00-07:00")),
            "2024-07-01",
        ),
        ("bytea", text("abc"), "\\x616263"),
        ("bytea", text("\\x00ff"), "\\x00ff"),
        (
            "uuid",
            text("{6BA7B810-9DAD-11D1-80B4-00C04FD430C8}"),
            "6ba7b810-9dad-11d1-80b4-00c04fd430c8",
        ),
        ("interval", text("1 day"), "1 day"),
        ("inet", text("10.0.0.1"), "10.0.0.1/32"),
        ("money", text("1.5"), "$1.50"),
        ("int4range", text("[1,3)"), "[1,3)"),
        ("bool[]", json(r#"["yes", null, false]"#), "{t,NULL,f}"),
        ("int4[]", text(r#"["1", 2]"#), "{1,2}"),
        (
            "timestamp[]",
            json(r#"["2024-07-01 12:00+02"]"#),
            "{\"2024-07-01 12:00:00\"}",
        ),
        ("bytea[]", json(r#"["\\x00ff"]"#), r#"{"\\x00ff"}"#),
    ] {
        let sql = format!("SELECT $1::{kind}::text");
        let found = session.value(&sql, [sent.clone()]);
        let found = found.unwrap_or_else(|error| panic!("{kind} {sent:?}: {error}"));
        assert_eq!(found, text(printed), "{kind} {sent:?}");
    }
    for (kind, sent) in [
        ("int4", text("x")),
        ("date", text("2024-02-30")),
        ("uuid[]", json(r#"["x"]"#)),
    ] {
        let sql = format!("SELECT $1::{kind}");
        let error = session.query(&sql, [sent]).unwrap_err();
        assert_eq!(error.outcome(), Outcome::Rejected, "{error}");
        assert_eq!(
            error.sqlstate().map(|code| &code[..2]),
            Some("22"),
            "{error}"
        );
    }
    session.check();
}

/// In a transaction, a batch is sent before the types of its parameters are known.
#[test]
fn bytes_in_a_batch_are_the_text_or_the_bytes() {
    let cluster = shared();
    let mut session = open(&cluster);
    session
        .exec("CREATE TEMP TABLE t (a text, b bytea, c json)", ())
        .unwrap();
    session.exec("BEGIN", ()).unwrap();
    let mut batch = Batch::new();
    let blob = || Value::Blob(b"{}".to_vec());
    let insert = "INSERT INTO t VALUES ($1, $2, $3)";
    batch.queue(insert, [blob(), blob(), blob()]).unwrap();
    session.0.start_batch(batch.items(), &seconds(20)).unwrap();
    session.0.next_step(&seconds(20)).unwrap().unwrap();
    let rows = session.query("SELECT a, b, c FROM t", ()).unwrap();
    assert_eq!(rows, [[text("{}"), blob(), Value::Json("{}".into())]]);
}

#[test]
fn copy_is_refused_and_the_session_still_works() {
    let cluster = shared();
    let mut session = open(&cluster);
    session.exec("CREATE TEMP TABLE t (a int)", ()).unwrap();
    for sql in [
        "COPY t FROM STDIN",
        "copy t to stdout",
        "INSERT INTO t VALUES (1); COPY (SELECT 1) TO STDOUT; SELECT 1",
    ] {
        let error = session.exec(sql, ()).unwrap_err();
        assert_eq!(
            (error.kind(), error.outcome()),
            (ErrorKind::Unsupported, Outcome::NotSent)
        );
        assert!(error.message().contains("batch"), "{error}");
        assert!(session.query(sql, ()).is_err());
        session.check();
    }
    assert_eq!(
        session.value("SELECT count(*) FROM t", ()).unwrap(),
        Value::Int(0)
    );
    let file = cluster.sql("SELECT current_setting('data_directory') || '/PG_VERSION'");
    let copied = session.exec(&format!("COPY t FROM '{file}'"), ()).unwrap();
    assert_eq!(copied.rows_affected, 1);
}

#[test]
fn a_timestamp_without_a_zone_is_the_time_on_the_wall() {
    let cluster = shared();
    let mut session = open(&cluster);
    let noon = DateTime::parse_from_rfc3339("2024-07-01T12:00:00+02:00").unwrap();
    let sql = "SELECT $1::timestamp::text, $1::timestamp, $2::timestamptz, ARRAY[$1::timestamp], \
               ($3::timestamp[])[1]::text";
    let array = Value::Json(r#"["2024-07-01T12:00:00+02:00"]"#.to_owned());
    let params = [Value::Timestamp(noon), Value::Timestamp(noon), array];
    let rows = session.query(sql, params).unwrap();
    let local = "2024-07-01T12:00:00+00:00".parse().unwrap();
    assert_eq!(
        rows[0],
        [
            text("2024-07-01 12:00:00"),
            Value::Timestamp(local),
            Value::Timestamp(noon),
            Value::Json(r#"["2024-07-01T12:00:00"]"#.to_owned()),
            text("2024-07-01 12:00:00"),
        ]
    );
    let columns = session.0.columns();
    let zones: Vec<_> = (0..4).map(|index| columns.has_time_zone(index)).collect();
    assert_eq!(zones, [None, Some(false), Some(true), None]);
    assert_eq!(columns.type_name(1), Some("timestamp"));
    assert_eq!(columns.type_name(3), Some("timestamp[]"));
}

#[test]
fn a_column_has_a_type_and_a_precision() {
    let cluster = shared();
    let mut session = open(&cluster);
    let sql = "SELECT 1.5::numeric(10, 2), 1.5::numeric, 1::int4, ARRAY[1.5::numeric(3, 1)]";
    session.query(sql, ()).unwrap();
    let columns = session.0.columns();
    let known = |index| {
        (
            columns.type_name(index),
            columns.type_number(index),
            columns.digits(index),
        )
    };
    assert_eq!(known(0), (Some("numeric"), Some(1700), Some((10, 2))));
    assert_eq!(known(1), (Some("numeric"), Some(1700), None));
    assert_eq!(known(2), (Some("int4"), Some(23), None));
    assert_eq!(known(3), (Some("numeric[]"), Some(1231), None));
    assert_eq!(known(4), (None, None, None));
}

/// In a transaction, a batch is sent before its texts are described, and all its columns are received as text.
#[test]
fn a_batch_in_a_transaction_reads_what_a_query_reads() {
    let cluster = shared();
    let mut session = open(&cluster);
    session
        .exec(
            "CREATE TYPE pg_temp.mood AS ENUM ('glad'); CREATE TYPE pg_temp.pair AS (a int, b text)",
            (),
        )
        .unwrap();
    for sql in [
        "SELECT true, false, 1::int2, 2::int4, 3::int8, 4::oid, NULL::int4",
        "SELECT 0.1::float4, 0.1::float8, 1e300::float8, 'NaN'::float4, '-Infinity'::float8",
        "SELECT 1.50::numeric, 'NaN'::numeric, 'a'::text, 'b'::varchar, 'c '::char(3), 'd'::name",
        "SELECT '\\x00ff'::bytea, '\\x'::bytea, gen_random_uuid() = NULL, '{\"a\": 1}'::json, '[1]'::jsonb",
        "SELECT '6ba7b810-9dad-11d1-80b4-00c04fd430c8'::uuid, pg_sleep(0)",
        "SELECT '2024-07-01 12:00:00.5+05:30'::timestamptz, '2024-07-01 12:00'::timestamp",
        "SELECT 'infinity'::timestamptz, '-infinity'::date, '0044-03-15 BC'::date, '12024-01-01'::date",
        "SELECT '12:00:00.5'::time, '24:00:00'::time, '12:00+02'::timetz, '1 day 2 hours'::interval",
        "SELECT '10.0.0.1'::inet, '10.0.0.0/8'::cidr, 1.5::money, '<a/>'::xml, int4range(1, 3)",
        "SELECT 'glad'::pg_temp.mood, '(1,x)'::pg_temp.pair, 'pg_class'::regclass, pg_typeof(1)",
        "SELECT ARRAY[1, NULL, 3], ARRAY[0.1::float4], ARRAY['a', 'NULL', '', 'b\"c\\'], '{}'::int[]",
        "SELECT ARRAY['2024-07-01 12:00+00'::timestamptz], ARRAY['2024-07-01'::date], ARRAY[true]",
        "SELECT ARRAY['glad'::pg_temp.mood], ARRAY['1 day'::interval], ARRAY['{\"a\": 1}'::jsonb]",
        "SELECT ARRAY['2024-07-01 12:00'::timestamp], ARRAY['12:00:00.5'::time], '1 2'::int2vector",
        "SELECT 1e-30::numeric, 1e30::numeric, -0.5::numeric, ARRAY['NaN'::numeric, 1e30, 0.10], ARRAY[1e21::float8]",
        "SELECT B'1010', ARRAY['12.50'::money], 'empty'::int4range, '(1,2)'::point, ARRAY['((0,0),(1,1))'::box]",
        "SELECT 'fat & rat'::tsquery, '16/B374D848'::pg_lsn, '7'::xid, '$.a'::jsonpath, ARRAY['a'::\"char\"], 'a'::unknown",
        "SELECT ARRAY['infinity'::date, '0044-03-15 BC', NULL], ARRAY['\\x00ff'::bytea], '[2:3]={1,2}'::int[]",
    ] {
        session.exec("SET bytea_output = 'escape'", ()).unwrap();
        let expected = session.query(sql, ()).unwrap();
        let types: Vec<_> = {
            let columns = session.0.columns();
            let known = |index| {
                (
                    columns.value_type(index),
                    columns.type_name(index).map(str::to_owned),
                )
            };
            (0..columns.len()).map(known).collect()
        };
        session.exec("BEGIN", ()).unwrap();
        let mut batch = Batch::new();
        // This is a different text, which was not prepared.
        batch.queue(format!("{sql} -- again"), ()).unwrap();
        session.0.start_batch(batch.items(), &seconds(20)).unwrap();
        let step = session.0.next_step(&seconds(20)).unwrap();
        assert!(matches!(step.unwrap(), BatchStep::Rows));
        let rows = session.rows().unwrap();
        assert_eq!(format!("{rows:?}"), format!("{expected:?}"), "{sql}");
        for (index, (value_type, name)) in types.iter().enumerate() {
            let columns = session.0.columns();
            assert_eq!(columns.value_type(index), *value_type, "{sql}");
            assert_eq!(columns.type_name(index), name.as_deref(), "{sql}");
        }
        session.exec("ROLLBACK", ()).unwrap();
    }
}

#[test]
fn types_have_names_and_conversions_fail_with_an_error() {
    let cluster = shared();
    let mut session = open(&cluster);
    session
        .0
        .query(
            &Text::new(
                "SELECT 1, 1.5::float8, 'x', '\\x00'::bytea, NULL, true, now(), current_date, \
             gen_random_uuid(), 1.5::numeric, '{}'::jsonb",
            ),
            ParamsRef::Positional(&[]),
            &seconds(20),
        )
        .unwrap();
    assert!(session.advance(&seconds(20)).unwrap());
    let row = session.row();
    let types = (0..=row.len()).map(|index| row.columns().value_type(index));
    // PostgreSQL returns a NULL without a type as text. There is no column after the last one.
    let expected = [
        Some(ValueType::Int),
        Some(ValueType::Float),
        Some(ValueType::Text),
        Some(ValueType::Blob),
        Some(ValueType::Text),
        Some(ValueType::Bool),
        Some(ValueType::Timestamp),
        Some(ValueType::Date),
        Some(ValueType::Uuid),
        Some(ValueType::Decimal),
        Some(ValueType::Json),
        None,
    ];
    assert!(types.eq(expected));
    let names: Vec<_> = (0..row.len())
        .map(|index| row.type_name(index).unwrap())
        .collect();
    assert_eq!(
        names,
        [
            "INTEGER",
            "FLOAT",
            "TEXT",
            "BLOB",
            "NULL",
            "BOOL",
            "TIMESTAMP",
            "DATE",
            "UUID",
            "DECIMAL",
            "JSON"
        ]
    );
    assert_eq!(row.get::<&[u8]>(9).unwrap(), b"1.5");
    assert_eq!(row.get::<&[u8]>(8).unwrap().len(), 16);
    session.0.close_rows(&seconds(20)).unwrap();

    let day = session
        .value("SELECT $1::interval::text", ("1 day",))
        .unwrap();
    assert_eq!(day, Value::Text("1 day".to_owned()));
    let error = session
        .query("SELECT 1 + $1::int2, $2::text", (1 << 20, "x"))
        .unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Misuse, Outcome::NotSent)
    );
    assert!(error.message().starts_with("parameter 1: "), "{error}");
    session.check();
}

#[test]
fn types_of_the_database_itself_are_looked_up() {
    let cluster = shared();
    let mut session = open(&cluster);
    session
        .exec(
            "CREATE TYPE pg_temp.mood AS ENUM ('sad', 'ok'); \
             CREATE DOMAIN pg_temp.small AS int2 CHECK (value < 10)",
            (),
        )
        .unwrap();
    assert_eq!(
        session
            .query("SELECT $1::pg_temp.mood, $2::pg_temp.small", ("ok", 7))
            .unwrap(),
        [[Value::Text("ok".to_owned()), Value::Int(7)]]
    );
    session.check();
}

/// For numbers of many shapes, the text that the codec reads from the binary form is the server's own.
#[test]
fn numbers_are_read_as_the_server_writes_them() {
    let cluster = shared();
    let mut session = open(&cluster);
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..300 {
        let digits = |random: &mut fastrand::Rng| -> String {
            let zeros = "0".repeat(random.usize(0..9));
            let some: String = (0..random.usize(0..25)).map(|_| random.digit(10)).collect();
            format!("{zeros}{some}{}", "0".repeat(random.usize(0..9)))
        };
        let sign = ["", "-", "+"][random.usize(0..3)];
        let number = format!("{sign}0{}.{}0", digits(&mut random), digits(&mut random));
        let rows = session
            .query(
                "SELECT $1::numeric, $1::numeric::text, $2::text::numeric = $1",
                (Value::Decimal(number.clone()), number.as_str()),
            )
            .unwrap();
        let [Value::Decimal(ours), Value::Text(theirs), same] = &rows[0][..] else {
            panic!("{rows:?}");
        };
        assert_eq!((ours, same), (theirs, &Value::Bool(true)), "{number}");
    }
}
