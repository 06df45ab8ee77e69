use crate::postgres::value::encode::*;

fn encoded(value: ValueRef<'_>, kind: &Type) -> Result<Option<Vec<u8>>> {
    let mut out = Vec::new();
    let is_some = encode(3, value, kind, Server::Postgres, &mut out)?;
    Ok(is_some.then_some(out))
}

#[test]
fn an_integer_has_the_width_of_its_parameter() {
    let int = ValueRef::Int(-2);
    for (kind, expected) in [
        (Type::INT2, &[0xff, 0xfe][..]),
        (Type::INT4, &[0xff, 0xff, 0xff, 0xfe]),
        (
            Type::INT8,
            &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xfe],
        ),
        (Type::FLOAT4, &[0xc0, 0, 0, 0]),
        (Type::NUMERIC, &[0, 1, 0, 0, 0x40, 0, 0, 0, 0, 2]),
        (Type::UNKNOWN, b"-2"),
        (Type::INTERVAL, b"-2"),
    ] {
        assert_eq!(encoded(int, &kind).unwrap().unwrap(), expected, "{kind}");
    }
    assert_eq!(encoded(ValueRef::Null, &Type::INT4).unwrap(), None);
}

#[test]
fn picodata_gets_strings_as_they_are_meant() {
    let sent = |value, kind: &Type| {
        let mut out = Vec::new();
        encode(1, value, kind, Server::Picodata, &mut out)
            .map(|_| (is_text_for(value, kind, Server::Picodata), out))
    };
    let list = sent(ValueRef::Json(r#"["","NULL",null]"#), &Type::TEXT_ARRAY).unwrap();
    assert!(!list.0);
    assert_eq!(
        sent(ValueRef::Text(r#"{"","NULL",NULL}"#), &Type::TEXT_ARRAY).unwrap(),
        list
    );
    assert!(sent(ValueRef::Text("{1e-20}"), &Type::FLOAT8_ARRAY).is_err());

    let time = "2026-01-02T03:04:05.123456789+03:00";
    assert_eq!(
        sent(ValueRef::Text(time), &Type::TIMESTAMPTZ).unwrap(),
        (true, time.into())
    );
    let (times, json) = (format!("{{\"{time}\"}}"), format!("[\"{time}\"]\0"));
    for value in [ValueRef::Text(&times), ValueRef::Json(&json)] {
        assert_eq!(
            sent(value, &Type::TIMESTAMPTZ_ARRAY).unwrap(),
            (true, times.clone().into())
        );
    }
}

#[test]
fn picodata_gets_no_ambiguous_double() {
    fn check(value: ValueRef<'_>, kind: Type) -> Result<()> {
        let values = [ValueRef::Null, value];
        check_doubles(Server::Picodata, [Type::INT8, kind].iter(), &values)
    }
    let two_to_the_63 = 9_223_372_036_854_775_808.0;
    for double in [
        1e19,
        -1e300,
        f64::MAX,
        1e-17,
        f64::MIN_POSITIVE,
        two_to_the_63 * 1.5,
    ] {
        let error = check(ValueRef::Float(double), Type::FLOAT8).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported);
        assert!(error.message().starts_with("parameter 2: "), "{error}");
        let text = double.to_string();
        assert!(check(ValueRef::Text(&text), Type::FLOAT8).is_err());
        assert!(check(ValueRef::Float(double), Type::UNKNOWN).is_err());
        check(ValueRef::Float(double), Type::NUMERIC).unwrap();
        check(ValueRef::Text(&text), Type::TEXT).unwrap();
        let values = [ValueRef::Float(double)];
        check_doubles(Server::Postgres, [Type::FLOAT8].iter(), &values).unwrap();
    }
    for double in [
        0.0,
        -0.0,
        0.1,
        1.5,
        1e18,
        -two_to_the_63,
        4_503_599_627_370_497.5,
        1e-15,
        5e-324,
        f64::INFINITY,
        f64::NAN,
    ] {
        check(ValueRef::Float(double), Type::FLOAT8).unwrap();
    }
    assert!(check(ValueRef::Text("no number"), Type::FLOAT8).is_ok());
}

#[test]
fn a_value_that_does_not_fit_names_its_parameter() {
    for (value, kind, part) in [
        (
            ValueRef::Int(40_000),
            Type::INT2,
            "40000 is out of the range of int2",
        ),
        (
            ValueRef::Int(1 << 40),
            Type::INT4,
            "out of the range of int4",
        ),
        (ValueRef::Int(-1), Type::OID, "out of the range of oid"),
        (
            ValueRef::Int(i64::MAX),
            Type::FLOAT8,
            "without losing digits",
        ),
        (ValueRef::Int(2), Type::BOOL, "out of the range of bool"),
        (ValueRef::Float(1e300), Type::FLOAT4, "out of the range"),
        (
            ValueRef::Text("1e400"),
            Type::FLOAT8,
            "out of the range of float8",
        ),
        (
            ValueRef::Decimal("-1e400"),
            Type::FLOAT4,
            "out of the range of float4",
        ),
        (ValueRef::Float(1.5), Type::INT4, "expects int4"),
        (ValueRef::Float(1e30), Type::INT8, "expects int8"),
        (ValueRef::Float(f64::NAN), Type::JSON, "expects json"),
        (ValueRef::Int(1), Type::TEXT, "expects text"),
        (ValueRef::Text("x"), Type::INT8, "not a valid int8"),
        (ValueRef::Text("x"), Type::UUID, "not a valid uuid"),
        (ValueRef::Text("x"), Type::NUMERIC, "not a valid numeric"),
        (ValueRef::Text("1e999999"), Type::NUMERIC, "more digits"),
        (
            ValueRef::Text("x"),
            Type::TIMESTAMPTZ,
            "not a valid timestamptz",
        ),
        (ValueRef::Text("2024-02-30"), Type::DATE, "not a valid date"),
        (ValueRef::Text("a\0b"), Type::TEXT, "nul at byte 1"),
        (ValueRef::Blob(b"a\xff"), Type::TEXT, "UTF-8 at byte 1"),
        (ValueRef::Blob(b"a\0b"), Type::TEXT, "nul at byte 1"),
        (ValueRef::Blob(b"\xff"), Type::JSONB, "UTF-8 at byte 0"),
        (ValueRef::Int(1), Type::BYTEA, "expects bytea"),
        (ValueRef::Text("\\x6"), Type::BYTEA, "not a valid bytea"),
        (ValueRef::Text("\\x6g"), Type::BYTEA, "not a valid bytea"),
        (ValueRef::Text("a\\b"), Type::BYTEA, "not a valid bytea"),
    ] {
        let error = encode(3, value, &kind, Server::Picodata, &mut Vec::new()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Misuse, "{error}");
        assert!(error.message().starts_with("parameter 3: "), "{error}");
        assert!(error.message().contains(part), "{error}");
    }
}

#[test]
fn a_blob_is_accepted_as_text() {
    let blob = ValueRef::Blob(b"{}");
    for (kind, expected) in [
        (Type::TEXT, &b"{}"[..]),
        (Type::VARCHAR, b"{}"),
        (Type::JSON, b"{}"),
        (Type::JSONB, b"\x01{}"),
        (Type::BYTEA, b"{}"),
        (Type::XML, b"{}"),
        (Type::INET, b"{}"),
        (Type::UNKNOWN, b"\\x7b7d"),
    ] {
        assert_eq!(encoded(blob, &kind).unwrap().unwrap(), expected, "{kind}");
    }
}

#[test]
fn a_value_of_another_type_is_sent_if_nothing_is_lost() {
    let zone = FixedOffset::east_opt(7200).unwrap();
    let late = zone.with_ymd_and_hms(2000, 1, 3, 0, 30, 0).unwrap();
    for (value, kind, expected) in [
        (
            ValueRef::Float(-5.0),
            Type::INT4,
            &[0xff, 0xff, 0xff, 0xfb][..],
        ),
        (ValueRef::Timestamp(late), Type::DATE, &[0, 0, 0, 2]),
        (ValueRef::Timestamp(late), Type::TIME, b"00:30:00.000000"),
        (
            ValueRef::Timestamp(late),
            Type::TIMETZ,
            b"00:30:00.000000+02:00:00",
        ),
        (
            ValueRef::Timestamp(late),
            Type::JSON,
            b"\"2000-01-03T00:30:00+02:00\"",
        ),
        (ValueRef::Int(5), Type::JSONB, b"\x015"),
        (ValueRef::Bool(true), Type::JSON, b"true"),
        (ValueRef::Float(1.5), Type::JSON, b"1.5"),
    ] {
        let sent = encoded(value, &kind).unwrap().unwrap();
        assert_eq!(sent, expected, "{value:?} {kind}");
    }
}

#[test]
fn a_number_is_rounded_to_a_real() {
    for (value, expected) in [
        (ValueRef::Float(0.1), 0.1_f32),
        (ValueRef::Float(16_777_217.0), 16_777_216.0),
        (ValueRef::Int(1 << 40), 1_099_511_627_776.0),
        (ValueRef::Int((1 << 24) + 1), 16_777_216.0),
        (ValueRef::Float(1e-45), 1e-45),
        (ValueRef::Float(-0.0), -0.0),
        (ValueRef::Decimal("0e5"), 0.0),
        (ValueRef::Decimal("0.1"), 0.1),
        (ValueRef::Float(f64::NEG_INFINITY), f32::NEG_INFINITY),
    ] {
        let sent = encoded(value, &Type::FLOAT4).unwrap().unwrap();
        assert_eq!(sent, expected.to_be_bytes(), "{value:?}");
    }
}

/// Picodata hashes a decimal number as it arrives, and would store
/// another row for each spelling.
#[test]
fn a_decimal_number_is_sent_in_plain_digits() {
    for (text, plain) in [
        ("1E+3", "1000"),
        ("+1.50", "1.50"),
        ("15e-1", "1.5"),
        ("-0", "0"),
    ] {
        for kind in [Type::NUMERIC, Type::UNKNOWN] {
            let (mut out, value) = (Vec::new(), ValueRef::Decimal(text));
            assert!(encode(1, value, &kind, Server::Picodata, &mut out).unwrap());
            assert_eq!(out, plain.as_bytes(), "{text} as {kind}");
        }
    }
}

#[test]
fn every_value_has_a_text() {
    let date = NaiveDate::from_ymd_opt(2024, 2, 29).unwrap();
    for (value, expected) in [
        (ValueRef::Bool(true), "true"),
        (ValueRef::Float(1.0), "1.0"),
        (ValueRef::Float(f64::NAN), "NaN"),
        (ValueRef::Float(f64::NEG_INFINITY), "-Infinity"),
        (ValueRef::Blob(&[0, 0xab]), "\\x00ab"),
        (ValueRef::Date(date), "2024-02-29"),
        (
            ValueRef::Timestamp(midnight(date)),
            "2024-02-29T00:00:00+00:00",
        ),
        (
            ValueRef::Uuid(Uuid::nil()),
            "00000000-0000-0000-0000-000000000000",
        ),
        (ValueRef::Json("{}"), "{}"),
    ] {
        assert_eq!(
            encoded(value, &Type::UNKNOWN).unwrap().unwrap(),
            expected.as_bytes()
        );
    }
}
