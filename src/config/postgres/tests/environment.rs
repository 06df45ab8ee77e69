//! Settings that the environment, the service file and the passfile add to a connection string.

use super::*;

#[test]
fn the_environment_completes_the_string() {
    let all = [
        ("PGHOST", "b,c"),
        ("PGPORT", "5433"),
        ("PGUSER", "eve"),
        ("PGPASSWORD", "s3cr3t"),
        ("PGDATABASE", "shop"),
        ("PGSSLMODE", "require"),
        ("PGSSLCERT", "c.crt"),
        ("PGSSLKEY", "c.key"),
        ("PGAPPNAME", "app"),
        ("PGCONNECT_TIMEOUT", "3"),
        ("PGOPTIONS", "a=b"),
        ("PGPASSFILE", "/etc/pass"),
        ("PGTARGETSESSIONATTRS", "any"),
        ("HOME", "/home/eve"),
        ("PGTZ", "ignored"),
    ];
    for text in ["picodata://", "postgres://", "connect_timeout=3"] {
        let config = parse_with(text, &all).unwrap();
        assert_eq!(config.hosts(), ["b:5433", "c:5433"], "{text}");
        assert_eq!(config.postgres.user, "eve");
        assert_eq!(password(&config), Some("s3cr3t"));
        assert_eq!(config.name(), "shop");
        assert_eq!(config.tls.mode(), TlsMode::Require);
        assert_eq!(config.tls.client_cert_path(), Some(Path::new("c.crt")));
        assert_eq!(config.tls.client_key_path(), Some(Path::new("c.key")));
        assert_eq!(config.postgres.application_name.as_deref(), Some("app"));
        assert_eq!(config.dial_timeout, Duration::from_secs(3));
        assert_eq!(config.postgres.options.as_deref(), Some("a=b"));
        let postgres = &config.postgres;
        assert_eq!(postgres.passfile.as_deref(), Some(Path::new("/etc/pass")));
        assert_eq!(
            postgres.default_passfile.as_deref(),
            Some(Path::new("/home/eve/.pgpass"))
        );
    }
    let config = parse_with("picodata://adam:x@a:1/db?sslmode=disable", &all).unwrap();
    assert_eq!(config.hosts(), ["a:1"]);
    assert_eq!(config.postgres.user, "adam");
    assert_eq!(password(&config), Some("x"));
    assert_eq!(config.name(), "db");
    assert_eq!(config.tls.mode(), TlsMode::Disable);
    // As in libpq, a host without a port uses the port of the environment.
    let config = parse_with("picodata://a", &all).unwrap();
    assert_eq!(config.hosts(), ["a:5433"]);
    // An empty value counts as not set, in the environment and in the string.
    let config = parse_with("picodata://a?user=", &[("PGPORT", ""), ("PGUSER", "eve")]).unwrap();
    assert_eq!(
        (config.hosts(), &*config.name),
        (&["a:4327".to_owned()][..], "")
    );
    // dqlite ignores these variables.
    let config = parse_with("dqlite://a:1/app", &all).unwrap();
    assert_eq!(config.to_string(), "dqlite://a:1/app");
}

#[test]
fn a_mistake_in_the_environment_names_the_variable() {
    for (name, value) in [
        ("PGSSLMODE", "on"),
        ("PGPORT", "x"),
        ("PGPORT", "1,2"),
        ("PGHOST", "a b"),
        ("PGCONNECT_TIMEOUT", "soon"),
        ("PGOPTIONS", "-c geqo=off"),
        ("PGTARGETSESSIONATTRS", "primary"),
        ("PGHOSTADDR", "x y"),
    ] {
        let error = parse_with("picodata://u@", &[(name, value)]).unwrap_err();
        assert!(error.message().starts_with(name), "{name}: {error}");
    }
    // PostgreSQL's own format is checked by PostgreSQL.
    let geqo = [("PGOPTIONS", "-c geqo=off")];
    let config = parse_with("postgres://u@a", &geqo).unwrap();
    assert_eq!(config.postgres.options.as_deref(), Some("-c geqo=off"));
}

/// A variable, its keyword, a value, and whether the driver supports that value.
const SECURITY: [(&str, &str, &str, bool); 33] = [
    ("PGREQUIRESSL", "requiressl", "1", true),
    ("PGREQUIREAUTH", "require_auth", "scram-sha-256", true),
    ("PGREQUIREAUTH", "require_auth", "kerberos", false),
    ("PGCHANNELBINDING", "channel_binding", "prefer", true),
    ("PGCHANNELBINDING", "channel_binding", "require", true),
    ("PGCHANNELBINDING", "channel_binding", "on", false),
    (
        "PGSSLMINPROTOCOLVERSION",
        "ssl_min_protocol_version",
        "TLSv1.3",
        true,
    ),
    (
        "PGSSLMINPROTOCOLVERSION",
        "ssl_min_protocol_version",
        "TLSv1.4",
        false,
    ),
    (
        "PGSSLMAXPROTOCOLVERSION",
        "ssl_max_protocol_version",
        "TLSv1.2",
        true,
    ),
    (
        "PGSSLMAXPROTOCOLVERSION",
        "ssl_max_protocol_version",
        "TLSv1.1",
        false,
    ),
    ("PGGSSENCMODE", "gssencmode", "prefer", true),
    ("PGGSSENCMODE", "gssencmode", "require", false),
    ("PGGSSDELEGATION", "gssdelegation", "1", false),
    ("PGSSLCRL", "sslcrl", "/etc/root.crl", true),
    ("PGSSLCRLDIR", "sslcrldir", "/etc/crl", true),
    ("PGSSLCERTMODE", "sslcertmode", "disable", true),
    ("PGSSLCERTMODE", "sslcertmode", "require", false),
    ("PGSSLNEGOTIATION", "sslnegotiation", "postgres", true),
    ("PGSSLNEGOTIATION", "sslnegotiation", "direct", true),
    ("PGSSLSNI", "sslsni", "0", true),
    ("PGSSLCOMPRESSION", "sslcompression", "1", true),
    (
        "PGTARGETSESSIONATTRS",
        "target_session_attrs",
        "read-write",
        true,
    ),
    (
        "PGTARGETSESSIONATTRS",
        "target_session_attrs",
        "master",
        false,
    ),
    ("PGLOADBALANCEHOSTS", "load_balance_hosts", "random", true),
    ("PGLOADBALANCEHOSTS", "load_balance_hosts", "on", false),
    ("PGCLIENTENCODING", "client_encoding", "UTF8", true),
    ("PGCLIENTENCODING", "client_encoding", "LATIN1", false),
    ("PGMINPROTOCOLVERSION", "min_protocol_version", "3.0", true),
    ("PGMINPROTOCOLVERSION", "min_protocol_version", "3.2", false),
    (
        "PGMAXPROTOCOLVERSION",
        "max_protocol_version",
        "latest",
        true,
    ),
    ("PGSSLMODE", "sslmode", "verify-full", true),
    ("PGSSLMODE", "sslmode", "on", false),
    ("PGREQUIREPEER", "requirepeer", "postgres", true),
];

#[test]
fn unsupported_options_are_refused_everywhere() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("service.conf");
    for (variable, option, value, is_done) in SECURITY {
        let by_variable = parse_with("postgres://u@a", &[(variable, value)]);
        let by_url = parse(&format!("postgres://u@a?{option}={value}"));
        let by_keyword = parse(&format!("host=a user=u {option}={value}"));
        fs::write(&file, format!("[s]\r\n{option}={value}\r\n")).unwrap();
        let place = [("PGSERVICEFILE", file.to_str().unwrap())];
        let by_service = parse_with("postgres://u@a?service=s", &place);
        for (result, origin) in [
            (by_variable, variable),
            (by_url, option),
            (by_keyword, option),
            (by_service, "service.conf"),
        ] {
            match result {
                Ok(_) => assert!(is_done, "{option}={value} was passed over"),
                Err(error) => {
                    assert!(!is_done, "{error}");
                    assert!(error.message().contains(origin), "{origin}: {error}");
                }
            }
        }
    }
    // dqlite ignores these variables.
    let all = SECURITY.map(|(variable, _, value, _)| (variable, value));
    assert!(parse_with("dqlite://a:1/app", &all).is_ok());
    // The owner is checked only for Unix sockets, for which the option is refused.
    let peer = [("PGREQUIREPEER", "postgres")];
    let error = parse_with("host=/run/postgresql user=u", &peer).unwrap_err();
    assert!(error.message().contains("PGREQUIREPEER"), "{error}");
}

#[test]
fn requiressl_applies_unless_sslmode_is_set() {
    let wish = ("PGREQUIRESSL", "1");
    for (text, variables, mode) in [
        ("postgres://u@a", &[wish][..], TlsMode::Require),
        ("postgres://u@a", &[("PGREQUIRESSL", "0")], TlsMode::Prefer),
        ("postgres://u@a?sslmode=disable", &[wish], TlsMode::Disable),
        (
            "postgres://u@a",
            &[wish, ("PGSSLMODE", "prefer")],
            TlsMode::Prefer,
        ),
        (
            "postgres://u@a?sslrootcert=ca.crt",
            &[wish],
            TlsMode::VerifyFull,
        ),
        (
            "postgres://u@a?requiressl=1&sslmode=prefer",
            &[],
            TlsMode::Require,
        ),
        (
            "sslmode=verify-ca sslrootcert=c requiressl=1 user=u",
            &[],
            TlsMode::VerifyCa,
        ),
    ] {
        let config = parse_with(text, variables).unwrap();
        assert_eq!(config.tls.mode(), mode, "{text} {variables:?}");
    }
}

#[test]
fn variables_from_a_windows_file_have_the_same_meaning() {
    let variables = [
        ("PGHOST", "a,b\r"),
        ("PGPORT", "5433\r"),
        ("PGUSER", "eve\r"),
        ("PGDATABASE", "shop\r"),
        ("PGSSLMODE", "require\r\n"),
        ("PGAPPNAME", "app "),
    ];
    let config = parse_with("postgres://\r\n", &variables).unwrap();
    assert_eq!(
        config.to_string(),
        "postgres://eve@a:5433,b:5433/shop?sslmode=require&application_name=app"
    );
}

#[test]
fn the_service_file_overrides_the_environment() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path().to_str().unwrap();
    let own = directory.path().join(".pg_service.conf");
    let named = directory.path().join("named.conf");
    let system = directory.path().join("pg_service.conf");
    fs::write(
        &own,
        "[shop]\nhost=a,b\nport=1,2\nuser=eve\npool_max_conns=3\n",
    )
    .unwrap();
    fs::write(&named, "[shop]\nhost=named\nuser=\n[bad]\nsslmode=on\n").unwrap();
    fs::write(&system, "[shop]\nhost=system\n[deep]\nhost=deep\n").unwrap();
    let named = named.to_str().unwrap();
    let base = [("HOME", home), ("PGSYSCONFDIR", home), ("PGUSER", "adam")];

    let config = parse_with("postgres://?service=shop", &base).unwrap();
    assert_eq!(config.hosts(), ["a:1", "b:2"]);
    assert_eq!(config.postgres.user, "eve");
    assert_eq!(config.pool.max_conns, 3);
    let config = parse_with("service=shop user=string host=c port=9", &base).unwrap();
    assert_eq!(config.hosts(), ["c:9"]);
    assert_eq!(config.postgres.user, "string");
    let config = parse_with("service=deep", &base).unwrap();
    assert_eq!(config.hosts(), ["deep:5432"]);

    let mut all = base.to_vec();
    all.push(("PGSERVICE", "shop"));
    let config = parse_with("postgres://", &all).unwrap();
    assert_eq!(config.hosts(), ["a:1", "b:2"]);
    all.push(("PGSERVICEFILE", named));
    let config = parse_with("postgres://", &all).unwrap();
    assert_eq!(config.hosts(), ["named:5432"]);
    let error = parse_with("postgres://?service=bad", &all).unwrap_err();
    assert!(error.message().contains(named), "{error}");
    assert!(error.message().contains("verify-full"), "{error}");
    let error = parse_with("service=deep", &all).unwrap_err();
    assert!(error.message().contains("in no service file"), "{error}");
    let error = parse_with("service=deep servicefile=/none/such", &base).unwrap_err();
    assert!(error.message().contains("/none/such"), "{error}");
}
