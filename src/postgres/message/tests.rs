use super::*;
use postgres_protocol::IsNull;
use postgres_protocol::message::frontend;

const VALUES: [ValueRef<'_>; 3] = [ValueRef::Int(5), ValueRef::Null, ValueRef::Text("abc")];
const TYPES: [Type; 3] = [Type::INT8, Type::INT4, Type::TEXT];

/// Returns Bind, Execute and Sync as postgres-protocol encodes them.
fn by_codec(name: &str, kinds: &[Type], formats: &[i16], describe: bool) -> Vec<u8> {
    let mut out = bytes::BytesMut::new();
    let params = VALUES.iter().zip(kinds);
    let bound = frontend::bind(
        "",
        name,
        kinds.iter().map(|kind| format_of(kind, Server::Postgres)),
        params,
        |(param, kind), out| {
            let mut value = Vec::new();
            let some = encode(1, *param, kind, Server::Postgres, &mut value)?;
            out.extend_from_slice(&value);
            Ok(if some { IsNull::No } else { IsNull::Yes })
        },
        formats.iter().copied(),
        &mut out,
    );
    assert!(bound.is_ok());
    if describe {
        frontend::describe(STATEMENT, "", &mut out).unwrap();
    }
    frontend::execute("", 0, &mut out).unwrap();
    frontend::sync(&mut out);
    out.to_vec()
}

#[test]
fn a_run_has_the_bytes_of_the_codec() {
    for formats in [&[1][..], &[1, 0, 1], &[]] {
        let template =
            Template::new(Some("s7"), "", Server::Postgres, TYPES.iter(), formats).unwrap();
        let mut out = b"before".to_vec();
        let written = template.write(Server::Postgres, TYPES.iter(), &VALUES, &mut out);
        written.unwrap();
        let expected = by_codec("s7", &TYPES, formats, false);
        assert_eq!(out, [b"before", &*expected].concat());
    }
}

#[test]
fn a_statement_without_a_name_is_parsed_each_time() {
    let text = "SELECT $1, $2, $3";
    let template = Template::new(None, text, Server::Postgres, TYPES.iter(), &[1]).unwrap();
    let mut out = b"before".to_vec();
    let written = template.write(Server::Postgres, TYPES.iter(), &VALUES, &mut out);
    written.unwrap();
    let mut parsed = bytes::BytesMut::new();
    frontend::parse("", text, TYPES.iter().map(Type::oid), &mut parsed).unwrap();
    let run = by_codec("", &TYPES, &[1], true);
    assert_eq!(out, [b"before", &*parsed, &run].concat());
}

#[test]
fn a_text_has_the_bytes_of_the_codec() {
    let mut parsed = bytes::BytesMut::new();
    let unknown = [Type::UNKNOWN, Type::UNKNOWN, Type::UNKNOWN];
    let text = "SELECT $1, $2, $3";
    let oids = unknown.iter().map(Type::oid);
    frontend::parse("", text, oids, &mut parsed).unwrap();
    let mut out = Vec::new();
    write_text(text, (&VALUES, &[]), Server::Postgres, &[1], &mut out).unwrap();
    let run = by_codec("", &unknown, &[1], true);
    assert_eq!(out, [&*parsed, &*run].concat());
}

#[test]
fn values_that_no_message_can_hold_are_refused() {
    let mut out = Vec::new();
    let many = vec![ValueRef::Null; 65_536];
    for (text, values) in [("SELECT '\0'", &[][..]), ("SELECT 1", &many)] {
        let error = write_text(text, (values, &[]), Server::Postgres, &[1], &mut out).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Misuse);
    }
    let template = Template::new(Some("s7"), "", Server::Postgres, TYPES.iter(), &[1]).unwrap();
    let values = [ValueRef::Null, ValueRef::Null, ValueRef::Int(1)];
    let written = template.write(Server::Postgres, TYPES.iter(), &values, &mut out);
    let error = written.unwrap_err();
    assert!(error.message().starts_with("parameter 3: "), "{error}");
}

#[test]
fn a_type_modifier_has_the_digits_of_a_decimal_number() {
    for (modifier, expected) in [
        (-1, None),
        (655_366, Some((10, 2))),
        (65_540, Some((1, 0))),
        (198_653, Some((3, -7))),
        (65_536_004, Some((1000, 0))),
        (3, None),
    ] {
        assert_eq!(digits(modifier), expected, "{modifier}");
    }
}

#[test]
fn names_and_types_are_read_and_truncated_ones_refused() {
    let mut body = vec![0, 2];
    for (name, oid) in [("id", 23_u32), ("", 0x0001_0203)] {
        body.extend_from_slice(name.as_bytes());
        body.extend_from_slice(&[0, 9, 9, 9, 9, 8, 8]);
        body.extend_from_slice(&oid.to_be_bytes());
        body.extend_from_slice(&[0, 4, 0xff, 0xff, 0xff, 0xff, 0, 1]);
    }
    let column = |name: &str, oid| Described {
        name: name.to_owned(),
        oid,
        modifier: -1,
        size: 4,
        table: 0x0909_0909,
        table_column: 0x0808,
    };
    let expected = [column("id", 23), column("", 0x0001_0203)];
    assert_eq!(read_columns(&body).unwrap(), expected);
    for cut in 0..body.len() {
        let error = read_columns(&body[..cut]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Protocol, "cut at {cut}");
    }
    body.push(0);
    assert!(read_columns(&body).is_err());
    assert_eq!(read_columns(&[0, 0]).unwrap(), []);
}

#[test]
fn the_types_of_parameters_are_read_and_truncated_ones_refused() {
    let body = [0, 2, 0, 0, 0, 23, 0, 1, 2, 3];
    assert_eq!(read_params(&body).unwrap(), [23, 0x0001_0203]);
    assert!(read_params(&[0, 0]).unwrap().is_empty());
    for cut in 0..body.len() {
        let error = read_params(&body[..cut]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Protocol, "cut at {cut}");
    }
}
