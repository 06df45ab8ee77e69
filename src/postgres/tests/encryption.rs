//! Tests of sslmode `allow` and `prefer`: which way each server is connected to, and that a
//! password is sent only once.

use crate::error::{Error, ErrorKind, Outcome};
use crate::net::tls::{TlsConfig, TlsMode};
use crate::postgres::encryption::Encryption;
use crate::postgres::tests::connecting::user;
use crate::postgres::tests::*;
use basic::wait_for;

use TlsMode::{Allow, Disable, Prefer, Require};

/// Starts a cluster with users that may connect in any way, only over TLS, and only in plain text, and two
/// that may not connect at all.
fn cluster(options: PostgresOptions) -> PostgresCluster {
    let mut options = options.setting("log_connections", "on");
    for name in ["anyhow", "encrypted", "plain", "barred", "nologin"] {
        options = options.user(name, PASSWORD, Auth::Scram);
    }
    let options = options
        .user("in_clear", PASSWORD, Auth::Password)
        .rule("hostnossl all encrypted all reject")
        .rule("hostssl all plain all reject")
        .rule("host all barred all reject");
    let cluster = PostgresCluster::start(&options);
    cluster.sql("ALTER ROLE nologin NOLOGIN");
    cluster
}

fn open_as(cluster: &PostgresCluster, mode: TlsMode, mut user: ConnectOptions) -> Result<Testing> {
    user.encryption = Encryption::new(&TlsConfig::new(mode)).unwrap();
    open_with(cluster, user)
}

/// Reports whether the session is encrypted, according to its server.
fn is_encrypted(session: &mut Testing) -> bool {
    let sql = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    session.value(sql, ()).unwrap() == Value::Bool(true)
}

fn refused(result: Result<Testing>) -> Error {
    let error = result.err().unwrap();
    println!("{error}");
    assert_eq!(error.kind(), ErrorKind::Authentication, "{error}");
    assert_eq!(error.outcome(), Outcome::NotSent);
    error
}

#[test]
fn each_server_gets_the_tls_that_it_requires() {
    let tls = cluster(PostgresOptions::new().tls());
    let no_tls = cluster(PostgresOptions::new());
    for (server, mode, name, expected) in [
        (&tls, Prefer, "anyhow", true),
        (&tls, Prefer, "encrypted", true),
        (&tls, Prefer, "plain", false),
        (&tls, Allow, "anyhow", false),
        (&tls, Allow, "encrypted", true),
        (&tls, Allow, "plain", false),
        (&no_tls, Prefer, "anyhow", false),
        (&no_tls, Prefer, "plain", false),
        (&no_tls, Allow, "anyhow", false),
    ] {
        let mut session = open_as(server, mode, user(name, PASSWORD)).unwrap();
        assert_eq!(is_encrypted(&mut session), expected, "{mode} for {name}");
        // The cancellation request is encrypted like the session.
        let call = Call::until(Deadline::after(Duration::from_millis(100)));
        let none = ParamsRef::Positional(&[]);
        let slow = session
            .0
            .query(&Text::new("SELECT pg_sleep(60)"), none, &call);
        assert_eq!(slow.unwrap_err().kind(), ErrorKind::Timeout);
    }
    for mode in [Allow, Prefer] {
        let error = refused(open_as(&tls, mode, user("barred", PASSWORD)));
        assert_eq!(error.sqlstate(), Some("28000"));
        let text = error.message();
        assert!(text.contains("over tls: pg_hba.conf rejects"), "{text}");
        assert!(
            text.contains("in plain text: pg_hba.conf rejects"),
            "{text}"
        );
        let error = refused(open_as(&no_tls, mode, user("encrypted", PASSWORD)));
        let has_tried = error
            .message()
            .contains("over tls: the server does not support");
        assert_eq!(has_tried, mode == Allow, "{error}");
    }
    let error = refused(open_as(&tls, Disable, user("encrypted", PASSWORD)));
    assert!(!error.message().contains("over tls"), "{error}");
    let error = refused(open_as(&tls, Require, user("plain", PASSWORD)));
    assert!(!error.message().contains("plain text"), "{error}");
}

#[test]
fn a_password_is_sent_once_whatever_the_mode() {
    let tls = cluster(PostgresOptions::new().tls());
    let no_tls = cluster(PostgresOptions::new());
    let mut failures = 0;
    for (server, name) in [
        (&tls, "anyhow"),
        (&tls, "encrypted"),
        (&tls, "plain"),
        (&no_tls, "anyhow"),
    ] {
        let told = format!("password authentication failed for user \"{name}\"");
        let count = || server.log().matches(&told).count();
        for (tried, mode) in [Allow, Prefer].into_iter().enumerate() {
            assert_eq!(count(), tried);
            let error = refused(open_as(server, mode, user(name, "wrong")));
            assert_eq!(error.sqlstate(), Some("28P01"));
            wait_for("the failure in the log", postgres::DEADLINE, || {
                (count() > tried).then_some(())
            });
            failures += 1;
        }
        assert_eq!(count(), 2);
    }
    assert_eq!(failures, 8);

    // This user is refused with the same code as one that may not connect in this way, but after the password.
    let proven = "connection authenticated: identity=\"nologin\"";
    for (tried, mode) in [Allow, Prefer, Require].into_iter().enumerate() {
        let error = refused(open_as(&tls, mode, user("nologin", PASSWORD)));
        assert_eq!(error.sqlstate(), Some("28000"));
        assert!(!error.message().contains("over tls"), "{error}");
        assert!(!error.message().contains("plain text"), "{error}");
        assert_eq!(tls.log().matches(proven).count(), tried + 1);
    }
}

#[test]
fn a_password_in_clear_text_is_sent_only_over_tls() {
    let tls = cluster(PostgresOptions::new().tls());
    let no_tls = cluster(PostgresOptions::new());
    let in_clear = || user("in_clear", PASSWORD);
    let mut session = open_as(&tls, Prefer, in_clear()).unwrap();
    assert!(is_encrypted(&mut session));
    for (server, mode) in [(&tls, Allow), (&no_tls, Prefer), (&no_tls, Allow)] {
        let error = refused(open_as(server, mode, in_clear()));
        assert!(error.message().contains("clear text"), "{error}");
        assert!(!error.message().contains("over tls:"), "{error}");
        let mut allowed = in_clear();
        allowed.allow_cleartext = true;
        let mut session = open_as(server, mode, allowed).unwrap();
        assert!(!is_encrypted(&mut session));
    }
}

#[test]
fn sslmode_is_ignored_on_a_unix_socket() {
    let socket = "/run/postgresql/.s.PGSQL.5432";
    for mode in [Disable, Allow, Prefer, Require, TlsMode::VerifyFull] {
        let encryption = Encryption::for_hosts(&TlsConfig::new(mode), &[socket.into()]).unwrap();
        let ways = encryption.ways(socket).unwrap();
        assert!(matches!(ways, (Encryption::Never, None)), "{mode}");
        // That mode lacks its CA, which matters for an instance that is learned later.
        let is_usable = encryption.ways("10.0.0.1:5432").is_ok();
        assert_eq!(is_usable, mode != TlsMode::VerifyFull);
    }
}

/// An untrusted certificate is accepted, but a failed handshake is final.
#[test]
fn no_certificate_is_verified() {
    let expired = cluster(PostgresOptions::new().expired_tls());
    let other = cluster(PostgresOptions::new().tls());
    let mut config = TlsConfig::new(Prefer);
    config.ca_file(other.ca_file());
    let mut options = user("anyhow", PASSWORD);
    options.encryption = Encryption::new(&config).unwrap();
    let mut session = open_with(&expired, options.clone()).unwrap();
    assert!(is_encrypted(&mut session));
    // With a CA, `require` works like `verify-ca`.
    config.set_mode(Require);
    options.encryption = Encryption::new(&config).unwrap();
    let error = open_with(&expired, options).err().unwrap();
    assert_eq!(error.kind(), ErrorKind::Tls);

    let old = cluster(
        PostgresOptions::new()
            .tls()
            .setting("ssl_min_protocol_version", "TLSv1")
            .setting("ssl_max_protocol_version", "TLSv1.1"),
    );
    let error = open_as(&old, Prefer, user("anyhow", PASSWORD));
    let error = error.err().unwrap();
    assert_eq!(error.kind(), ErrorKind::Tls);
    assert!(
        error.message().contains("plain text is not tried"),
        "{error}"
    );
}
