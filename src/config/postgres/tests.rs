//! Tests of whole connection strings.

mod environment;

use std::collections::HashMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::config::postgres::{AuthMethod, AuthMethods, LoadBalanceHosts, TargetSessionAttrs};
use crate::config::{Config, Database};
use crate::error::{ErrorKind, Result};
use crate::net::tls::TlsMode;
use crate::sql::Placeholders;
use crate::topology::{BalanceStrategy, Candidate, Instance, InstanceState, RoleFilter};

/// Parses a connection string in an environment that has only these variables.
fn parse_with(text: &str, variables: &[(&str, &str)]) -> Result<Config> {
    let variables: HashMap<_, _> = variables.iter().copied().collect();
    Config::parse_in(text, &|name| variables.get(name).map(ToString::to_string))
}

fn parse(text: &str) -> Result<Config> {
    parse_with(text, &[])
}

fn password(config: &Config) -> Option<&str> {
    config.postgres.password.as_ref().map(|p| p.expose())
}

#[test]
fn hosts_are_read_in_every_form() {
    for (text, hosts) in [
        ("picodata://", &["localhost:4327"][..]),
        ("picodata:///", &["localhost:4327"]),
        ("postgres://", &["localhost:5432"]),
        ("postgresql://app@", &["localhost:5432"]),
        ("picodata://a", &["a:4327"]),
        ("picodata://a:1", &["a:1"]),
        ("picodata://:1", &["localhost:1"]),
        ("picodata://a:", &["a:4327"]),
        ("picodata://a,B:2,c", &["a:4327", "b:2", "c:4327"]),
        ("picodata://a,a,a:4327", &["a:4327"]),
        ("picodata://[::1]", &["[::1]:4327"]),
        (
            "picodata://[::1]:9,[2001:DB8::1]",
            &["[::1]:9", "[2001:db8::1]:4327"],
        ),
        ("picodata://[fe80::1%25eth0]:9", &["[fe80::1%eth0]:9"]),
        (
            "picodata://u:p@127.0.0.1:4328/db?timeout=1",
            &["127.0.0.1:4328"],
        ),
        ("picodata://%61.example", &["a.example:4327"]),
        (
            "postgres://%2Frun%2Fpostgresql",
            &["/run/postgresql/.s.PGSQL.5432"],
        ),
        ("postgres://%2Frun%2F:6", &["/run/.s.PGSQL.6"]),
        ("postgres:///db?host=/run", &["/run/.s.PGSQL.5432"]),
        ("postgres://a?host=b", &["b:5432"]),
        ("postgres://a:1?port=2", &["a:2"]),
        ("postgres://a?hostaddr=", &["a:5432"]),
        ("postgres://?hostaddr=10.0.0.1", &["10.0.0.1:5432"]),
        ("postgres://a,b?hostaddr=::1,", &["[::1]:5432", "b:5432"]),
        ("host=a", &["a:5432"]),
        ("host=a,b port=1", &["a:1", "b:1"]),
        ("host=a,b port=1,2", &["a:1", "b:2"]),
        ("host=a,,c port=1,,3", &["a:1", "localhost:5432", "c:3"]),
        ("host=::1 port=1", &["[::1]:1"]),
        ("host='a' port = 1", &["a:1"]),
        ("host=@sock", &["@sock/.s.PGSQL.5432"]),
        ("user=x", &["localhost:5432"]),
    ] {
        let config = parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(config.hosts(), hosts, "{text}");
        assert_eq!(config.database(), Database::Picodata);
    }
}

#[test]
fn user_password_and_database_are_read() {
    let system = super::environment::system_user().unwrap();
    for (text, user, secret, name) in [
        ("picodata://u:p@a/db", "u", Some("p"), "db"),
        ("picodata://u@a", "u", None, "u"),
        ("picodata://u:@a/", "u", None, "u"),
        ("picodata://:p@a/db", &system, Some("p"), "db"),
        ("picodata://a/db", &system, None, "db"),
        (
            "picodata://%75%40x:p%40%3A%2F%3Fss@a/d%2Fb",
            "u@x",
            Some("p@:/?ss"),
            "d/b",
        ),
        ("picodata://u:p:q@a", "u", Some("p:q"), "u"),
        (
            "picodata://a/db?user=u&password=p%26q",
            "u",
            Some("p&q"),
            "db",
        ),
        ("picodata://u:p@a/db?user=v&dbname=w", "v", Some("p"), "w"),
        ("picodata://a?user=u@ldap", "u@ldap", None, "u@ldap"),
        ("host=a user=u password=p dbname=db", "u", Some("p"), "db"),
        (r"password='it\'s' user=u host=a", "u", Some("it's"), "u"),
        (r"password=it\'s\ \\me user=u", "u", Some(r"it's \me"), "u"),
        (r"password='a b=c' user = 'u' ", "u", Some("a b=c"), "u"),
        ("password='' user=u", "u", None, "u"),
        ("user=u dbname=a dbname=b", "u", None, "b"),
        ("user=u password= x", "u", Some("x"), "u"),
        ("password=x://y user=u", "u", Some("x://y"), "u"),
    ] {
        let config = parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(config.postgres.user, user, "{text}");
        assert_eq!(password(&config), secret, "{text}");
        assert_eq!(config.name(), name, "{text}");
    }
}

#[test]
fn every_option_sets_its_field() {
    let config = parse(
        "picodata://u@a/db?timeout=1.5s&pool_max_conns=3&pool_max_conn_lifetime=1h30m&connect_timeout=7\
         &application_name=the+app&options=sql_motion_row_max%3D1&allow_cleartext_password=on\
         &transaction_guard=off&placeholders=named&balance=least_busy&role=replica&tier=default,hot\
         &failure_domain=dc%3D1,host%3Da&topology_interval=2s&target_session_attrs=any\
         &client_encoding=UTF8&gssencmode=disable&statement_cache=0\
         &service_url=picodata%3A%2F%2Fadmin%3As3cret%40b%2Fadmin",
    )
    .unwrap();
    assert_eq!(config.timeout, Some(Duration::from_millis(1500)));
    assert_eq!(config.pool.max_conns, 3);
    assert_eq!(
        config.pool.max_conn_lifetime,
        Some(Duration::from_secs(5400))
    );
    assert_eq!(config.dial_timeout, Duration::from_secs(7));
    assert_eq!(config.refresh_interval, Duration::from_secs(2));
    let postgres = &config.postgres;
    // As in libpq, a `+` is a `+`.
    assert_eq!(postgres.application_name.as_deref(), Some("the+app"));
    assert_eq!(postgres.options.as_deref(), Some("sql_motion_row_max=1"));
    assert!(postgres.allow_cleartext_password && !postgres.transaction_guard);
    assert_eq!(config.placeholders, Placeholders::Named);
    assert_eq!(postgres.balance.name(), Some("least_busy"));
    assert_eq!(postgres.filter.role, RoleFilter::Replica);
    assert_eq!(postgres.filter.tiers, ["default", "hot"]);
    assert_eq!(postgres.filter.failure_domain["dc"], "1");
    assert_eq!(postgres.filter.failure_domain.len(), 2);
    let service = postgres.service_url.as_ref().unwrap();
    assert_eq!(service.hosts(), ["b:4327"]);
    assert_eq!(password(service), Some("s3cret"));

    let plain = parse("picodata://u@a").unwrap();
    assert_eq!(plain.refresh_interval, Duration::from_millis(500));
    assert!(plain.postgres.topology && plain.postgres.transaction_guard);
    assert!(!plain.postgres.allow_cleartext_password);
    assert_eq!(plain.postgres.balance.name(), Some("round_robin"));
    assert!(
        crate::Pool::with_config(plain).is_ok(),
        "nothing is dialled yet"
    );
}

#[test]
fn target_session_attrs_is_for_postgresql_only() {
    for (name, attrs) in [
        ("any", TargetSessionAttrs::Any),
        ("read-write", TargetSessionAttrs::ReadWrite),
        ("read-only", TargetSessionAttrs::ReadOnly),
        ("primary", TargetSessionAttrs::Primary),
        ("standby", TargetSessionAttrs::Standby),
        ("prefer-standby", TargetSessionAttrs::PreferStandby),
    ] {
        let text = format!("postgres://u@a,b?target_session_attrs={name}");
        assert_eq!(parse(&text).unwrap().postgres.target_session_attrs, attrs);
        let variables = [
            ("PGTARGETSESSIONATTRS", name),
            ("PGLOADBALANCEHOSTS", "random"),
        ];
        let config = parse_with("host=a,b user=u", &variables).unwrap();
        assert_eq!(config.postgres.target_session_attrs, attrs);
        let order = config.postgres.load_balance_hosts;
        assert_eq!(order, LoadBalanceHosts::Random);
    }
    let config = parse("postgres://u@a,b").unwrap();
    assert_eq!(
        config.postgres.load_balance_hosts,
        LoadBalanceHosts::Disable
    );
}

#[test]
fn the_fallback_name_is_used_where_there_is_no_other() {
    for (text, name) in [
        ("picodata://u@a?fallback_application_name=f", "f"),
        (
            "picodata://u@a?fallback_application_name=f&application_name=n",
            "n",
        ),
        (
            "picodata://u@a?application_name=n&fallback_application_name=f",
            "n",
        ),
    ] {
        let config = parse(text).unwrap();
        assert_eq!(config.postgres.application_name.as_deref(), Some(name));
    }
}

#[test]
fn an_absent_sslmode_follows_the_certificates() {
    for (query, mode) in [
        ("", TlsMode::Prefer),
        ("sslrootcert=ca.crt", TlsMode::VerifyFull),
        ("sslrootcert=system", TlsMode::VerifyFull),
        ("sslcert=a.crt&sslkey=a.key", TlsMode::Require),
        ("sslrootcert=ca.crt&sslmode=disable", TlsMode::Disable),
        ("sslmode=verify-ca&sslrootcert=ca.crt", TlsMode::VerifyCa),
        ("sslmode=require", TlsMode::Require),
        ("sslmode=prefer", TlsMode::Prefer),
        ("sslmode=allow&sslrootcert=ca.crt", TlsMode::Allow),
        ("ssl=true", TlsMode::Require),
    ] {
        let config = parse(&format!("picodata://u@a?{query}")).unwrap();
        assert_eq!(config.tls.mode(), mode, "{query}");
        // The same holds for options that are set one by one, as Python's keyword arguments are.
        let mut config = parse("picodata://u@a").unwrap();
        for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            match name {
                "ssl" => config.set("requiressl", value).unwrap(),
                _ => config.set(name, value).unwrap(),
            };
        }
        assert_eq!(config.tls.mode(), mode, "{query}");
    }
    let config = parse_with("picodata://u@a", &[("PGSSLROOTCERT", "ca.crt")]).unwrap();
    assert_eq!(config.tls.mode(), TlsMode::VerifyFull);
    let config = parse_with(
        "picodata://u@a",
        &[("PGSSLROOTCERT", "ca.crt"), ("PGSSLMODE", "disable")],
    )
    .unwrap();
    assert_eq!(config.tls.mode(), TlsMode::Disable);
    // The default of other programs, which their environment may contain.
    let config = parse_with("picodata://u@a", &[("PGSSLMODE", "prefer")]).unwrap();
    assert_eq!(config.tls.mode(), TlsMode::Prefer);
    let config = parse_with("dqlite://a:1/app", &[("PGSSLMODE", "prefer")]).unwrap();
    assert_eq!(config.tls.mode(), TlsMode::Disable);
}

#[test]
fn errors_name_the_cause() {
    for (text, part) in [
        ("picodata://a:b", "1 to 65535"),
        ("picodata://b,a:0", "host 2 of 2 has a port"),
        ("picodata://a:65536", "65535"),
        ("picodata://a:+1", "1 to 65535"),
        ("picodata://[::1", "lacks the `]`"),
        ("picodata://[::1]1", "after its `]`"),
        ("picodata://::1", "brackets"),
        ("picodata://a%2Cb", "comma"),
        ("picodata://a b", "the character ' '"),
        ("picodata://a%", "hexadecimal"),
        ("picodata://a%ff", "UTF-8"),
        ("picodata://u@a?timeot=1", "did you mean \"timeout\"?"),
        (
            "picodata://u@a?topology_intervall=1",
            "\"topology_interval\"",
        ),
        ("picodata://u@a?store=x", "for dqlite only"),
        ("picodata://u@a?sslmode=preferred", "prefer, require"),
        (
            "picodata://u@a?target_session_attrs=read-write",
            "role=master",
        ),
        ("picodata://u@a?balance", "no value"),
        ("picodata://u%00@a", "NUL"),
        ("picodata://u@a?host=b,c&hostaddr=10.0.0.1", "hostaddr"),
        ("picodata://u@a?pool_min_conns=11", "pool_min_conns"),
        (
            "picodata://u@a?topology=off&role=master",
            "role needs the topology",
        ),
        ("picodata://u:***@a", "is shown"),
        (
            "picodata://u@a?service_url=dqlite%3A%2F%2Fa%3A1%2Fb",
            "for dqlite",
        ),
        (
            "picodata://u@a?service_url=picodata%3A%2F%2Fb%3Fservice_url%3Dpicodata%253A%252F%252Fc",
            "has a service_url itself",
        ),
        ("picodata://u@a?service=none", "in no service file"),
        ("host=a,b,c port=1,2", "3 hosts and 2 ports"),
        ("host=a port", "keyword 2"),
        ("host=a =b", "keyword 2"),
        ("host=a user='b", "closing quote"),
        ("host=a user='b\\", "closing quote"),
        ("host=a hosst=b", "did you mean \"host\"?"),
        (
            "host=a b=c",
            "keyword 2 of the connection string is not known",
        ),
    ] {
        let error = parse(text)
            .err()
            .unwrap_or_else(|| panic!("{text} was read"));
        assert_eq!(error.kind(), ErrorKind::Config, "{text}: {error}");
        assert!(error.message().contains(part), "{text}: {error}");
    }
}

#[test]
fn no_error_repeats_a_possible_password() {
    for text in [
        "picodata://app:s3c/r3t@a:4327/db",
        "picodata://app:12/s3cr3t@a:4327/db",
        "picodata://app:s3c?r3t@a/db",
        "picodata://app:s3c?s3cr3t=1@a/db",
        "picodata://app:s3c?timeout=s3cr3t@a/db",
        "picodata://app:s3cr3t@s3cr3t@a/db",
        "picodata://app:x@s3c/s3cr3t?s3cr3t@a/db",
        "picodata://app:s3cr3t%zz@a/db",
        "picodata://app:s3cr3t%ff@a/db",
        "picodata://app:s3cr3t%00@a/db",
        "picodata://app:s3cr3t@a/db?timeot=1",
        "picodata://app:s3cr3t@a:x/db",
        "picodata://app:s3cr3t@a/db?password=s3cr3t%00",
        "picodata://a?service_url=picodata%3A%2F%2Fu%3As3cr3t%40b%3Ftimeot%3D1",
        "picodata://a?service_url=u%3As3cr3t%40b",
        "host=a password=s3cr3t user='x",
        "host=a password=my s3cr3t",
        "host=a password=my s3cr3t=x",
        "host=a password=my s3cr3t = x port=1",
        "host=a password='s3cr3t",
        "host=a password=s3cr3t sslmode=on",
        "host=a password=s3cr3t s3cr3t port=1",
        "mysql://app:s3cr3t@a/db",
        "app:s3cr3t@a/db",
    ] {
        let error = parse(text)
            .err()
            .unwrap_or_else(|| panic!("{text} was read"));
        let shown = format!("{error} {error:?} {error:#?}");
        assert!(
            !shown.contains("s3c") && !shown.contains("r3t"),
            "{text}: {shown}"
        );
    }
}

#[test]
fn an_unknown_option_is_named_unless_it_may_be_a_secret() {
    for (text, is_named) in [
        ("postgres://u:p@a/db?currentSchema=app", true),
        ("postgres://a/db?password=p&user=u&currentSchema=app", true),
        ("dqlite://a:1/db?currentSchema=app", true),
        ("host=a currentSchema=app", true),
        ("password='p' currentSchema=app", true),
        ("postgres://a/db?password=p&currentSchema=app", false),
        ("dqlite://u:1/db?currentSchema=app&x@a:1/db", false),
        ("password=p currentSchema=app", false),
        ("password='p'currentSchema=app'", false),
        ("currentSchema==", false),
        ("host=a passwordcurrentSchema=app", false),
    ] {
        let error = parse(text).unwrap_err();
        let shown = error.message().contains("currentSchema");
        assert_eq!(shown, is_named, "{text}: {error}");
    }
}

#[test]
fn a_known_keyword_after_the_password_is_named() {
    let error = parse("host=a password=x sslmode=on").unwrap_err();
    assert!(error.message().contains("sslmode"), "{error}");
}

#[test]
fn nothing_that_is_shown_holds_a_secret() {
    let mut config = parse(
        "picodata://app:s3cr3t@a,b/db?pool_max_conns=3&service_url=picodata%3A%2F%2Fu%3As3cr3t%40b",
    )
    .unwrap();
    config.tls.client_key_pem("s3cr3t");
    assert_eq!(
        config.to_string(),
        "picodata://app:***@a:4327,b:4327/db?pool_max_conns=3&sslmode=prefer\
         &service_url=picodata%3A%2F%2Fu%3A%2A%2A%2A%40b%3A4327%2Fu%3Fsslmode%3Dprefer"
    );
    let copy = config.clone();
    for shown in [
        config.to_string(),
        format!("{config:?}"),
        format!("{copy:#?}"),
    ] {
        assert!(!shown.contains("s3cr3t"), "{shown}");
    }
    config.set("password", "other").unwrap();
    assert_eq!(password(&copy), Some("s3cr3t"));
    assert_eq!(password(&config), Some("other"));
    config.set("password", "").unwrap();
    assert_eq!(password(&config), None);
}

#[test]
fn unix_sockets_and_zones_are_shown_as_they_are_read() {
    for text in [
        "postgres://u@%2Frun%2Fpg:5433/u?sslmode=disable",
        "postgres://u@%40abstract:5432/u?sslmode=disable",
        "picodata://u@[fe80::1%25eth0]:4327,[::1]:1/d%2Fb?sslmode=disable",
    ] {
        assert_eq!(parse(text).unwrap().to_string(), text);
    }
}

#[test]
fn a_custom_strategy_is_shared_by_copies() {
    struct Last;
    impl BalanceStrategy for Last {
        fn choose(&self, candidates: &[Candidate<'_>]) -> usize {
            candidates.len() - 1
        }
    }
    let mut config = parse("picodata://u@a").unwrap();
    config.set_balance(Last);
    let copy = config.clone();
    let instances = ["a", "b"].map(|uuid| Instance::new(uuid, "a:1", InstanceState::Online));
    let candidates: Vec<_> = instances.iter().map(Candidate::new).collect();
    assert_eq!(copy.postgres.balance.strategy().choose(&candidates), 1);
    assert!(format!("{copy:?}").contains("the program's own"));
    assert!(!copy.to_string().contains("balance"));
    config.set("balance", "random").unwrap();
    assert!(config.to_string().contains("balance=random"));
}

#[test]
fn any_text_is_refused_or_round_trips() {
    const PIECES: [&str; 26] = [
        "picodata://",
        "postgres://",
        "a",
        "B",
        "u",
        ":",
        ":1",
        "@",
        "/",
        "?",
        "&",
        "=",
        "%",
        "%41",
        "[::1]",
        ",",
        "'",
        "\\",
        " ",
        "host=",
        "port=",
        "user=",
        "timeout=1",
        "tier=x",
        "é",
        "\0",
    ];
    let mut random = fastrand::Rng::with_seed(5);
    let mut read = 0;
    for _ in 0..30_000 {
        let mut text = String::new();
        if random.bool() {
            text.push_str(PIECES[random.usize(..2)]);
        }
        for _ in 0..random.usize(0..8) {
            text.push_str(PIECES[random.usize(..PIECES.len())]);
        }
        let Ok(config) = parse(&text) else { continue };
        read += 1;
        // The passwords are the only part that is not shown.
        let shown = config.to_string().replacen(":***@", "@", 1);
        let back = parse(&shown).unwrap_or_else(|error| panic!("{text:?} {shown:?}: {error}"));
        assert_eq!(back.to_string(), shown, "{text:?}");
    }
    assert!(read > 1000, "{read}");
}

#[test]
fn a_list_names_allowed_or_forbidden_methods() {
    use AuthMethod::{Md5, None, Password, ScramSha256};
    for (text, admitted) in [
        ("scram-sha-256", &[ScramSha256][..]),
        ("md5, scram-sha-256", &[Md5, ScramSha256]),
        ("!password", &[Md5, ScramSha256, None]),
        ("!password,!md5,!none", &[ScramSha256]),
        ("none", &[None]),
        ("gss", &[]),
        ("!gss", &[Password, Md5, ScramSha256, None]),
    ] {
        assert_eq!(
            AuthMethods::parse(text).unwrap().admitted,
            admitted,
            "{text}"
        );
    }
    for text in ["", "scram", "md5,", "md5,!password", "!", "MD5"] {
        assert_eq!(AuthMethods::parse(text), Option::None, "{text}");
    }
}
