//! No secret is shown. A marker takes the place of each secret, and every error, message,
//! event and `Debug` is searched for it.

use std::error::Error as _;
use std::fmt::{Debug, Write as _};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::common::TempDir;
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use quorate::{Config, Error, Pool, Result, TlsConfig, TlsMode};

/// A text that nothing else writes, not even as a part of a word.
const MARKER: &str = "Xq7-Zv9-Kw3";

/// All text that a program can see.
#[derive(Clone, Default)]
struct Seen(Arc<Mutex<String>>);

impl Seen {
    fn add(&self, what: impl Debug) {
        writeln!(self.0.lock().unwrap(), "{what:?} {what:#?}").unwrap();
    }

    fn error(&self, error: &Error) {
        self.add(error);
        self.add(error.to_string());
        let mut source = error.source();
        while let Some(error) = source {
            self.add(error);
            self.add(error.to_string());
            source = error.source();
        }
    }

    fn result<T>(&self, result: Result<T>) -> Option<T> {
        result.inspect_err(|error| self.error(error)).ok()
    }

    /// Checks that the marker was not seen, and returns the number of lines that were.
    fn check(&self, case: &str) -> usize {
        let seen = self.0.lock().unwrap();
        let found = seen.lines().find(|line| line.contains(MARKER));
        assert_eq!(found, None, "{case}");
        seen.lines().count()
    }
}

/// Opens a pool from a connection string, and collects all text that a program would see.
fn use_pool(text: &str, seen: &Seen) -> Option<()> {
    let mut config = seen.result(Config::parse(text))?;
    config.set("timeout", "1s").unwrap();
    config.set_log({
        let seen = seen.clone();
        move |level, message| seen.add((level, message))
    });
    config.set_event({
        let seen = seen.clone();
        move |event| seen.add(event)
    });
    seen.add(&config);
    seen.add(config.to_string());
    seen.add(config.get("password").ok());
    let pool = seen.result(Pool::with_config(config))?;
    seen.add(&pool);
    let connection = seen.result(pool.acquire());
    seen.result(pool.query_row::<(i64,)>("SELECT 1::int8", ()));
    seen.result(pool.exec("SELECT nonsense", ()));
    seen.result(pool.ping());
    seen.add(&connection);
    seen.add(pool.stats());
    // Gives the worker thread time to report its own findings.
    std::thread::sleep(Duration::from_millis(50));
    drop((connection, pool));
    Some(())
}

fn write(directory: &TempDir, name: &str, text: &str) -> String {
    let path = directory.path().join(name);
    fs::write(&path, text).unwrap();
    fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
    path.display().to_string()
}

#[test]
fn a_password_is_in_no_error_message_or_debug_text() {
    let options = PostgresOptions::new()
        .user("scram", MARKER, Auth::Scram)
        .user("md5", MARKER, Auth::Md5)
        .user("plain", MARKER, Auth::Password)
        .user("other", "another one", Auth::Scram);
    let cluster = PostgresCluster::start(&options);
    let (server, host) = (cluster.address(), cluster.host());
    let directory = TempDir::new();
    let passfile = write(&directory, "passfile", &format!("*:*:*:*:{MARKER}\n"));
    let key = write(
        &directory,
        "key",
        &format!("-----BEGIN PRIVATE KEY-----\n{MARKER}\n-----END PRIVATE KEY-----\n{MARKER}"),
    );
    let certificate = write(&directory, "certificate", MARKER);

    let mut cases = Vec::new();
    // The password is right for the first three users, and wrong for the others.
    for user in ["scram", "md5", "plain", "other", "nobody"] {
        for more in [
            "",
            "&allow_cleartext_password=on",
            "&sslmode=require",
            "&require_auth=none",
        ] {
            cases.push(format!(
                "postgres://{user}:{MARKER}@{server}/postgres?sslpassword={MARKER}{more}"
            ));
        }
        cases.push(format!(
            "picodata://{user}@{server}/postgres?password={MARKER}"
        ));
        cases.push(format!(
            "postgres://{user}@{server}/postgres?passfile={passfile}"
        ));
        cases.push(format!(
            "host={host} user={user} password={MARKER} dbname=postgres"
        ));
    }
    for wrong in [
        format!("postgres://scram:{MARKER}@{host}:1/postgres?dial_timeout=200ms"),
        format!("postgres://scram:{MARKER}@{server}/nothing"),
        format!(
            "postgres://scram:{MARKER}@{server}/postgres?sslkey={key}&sslcert={certificate}&sslmode=prefer"
        ),
        format!(
            "postgres://scram:{MARKER}@{server}/postgres?sslrootcert={certificate}&sslmode=verify-full"
        ),
        format!("postgres://scram:{MARKER}@{server}/postgres?statement_cash=1"),
        format!("postgres://scram:{MARKER}/@{server}/postgres"),
        format!("jdbc:postgresql://{server}/postgres?user=scram&password={MARKER}"),
        format!("dqlite://app:{MARKER}@{server}/app"),
        format!("dqlite://{server}/app?sslkey={key}&sslcert={certificate}"),
        format!("dqlite://{server}/app?password={MARKER}"),
        format!("host={host} user=scram password='{MARKER}"),
        format!("host={host} user=scram passwort={MARKER}"),
        format!("host={host} user=scram passfile=*:*:*:*:{MARKER}"),
    ] {
        cases.push(wrong);
    }
    for case in &cases {
        let seen = Seen::default();
        use_pool(case, &seen);
        assert!(seen.check(case) > 0, "nothing was seen of {case}");
    }
}

#[test]
fn a_key_in_place_of_its_path_is_not_repeated() {
    let body = format!(
        "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg/{}+AAAAAAAAAAAA=",
        MARKER.replace('-', "")
    );
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{body}\n-----END PRIVATE KEY-----\n");
    let directory = TempDir::new();
    let own = rcgen::generate_simple_self_signed(["db".to_owned()]).unwrap();
    let certificate = write(&directory, "certificate", &own.cert.pem());
    let encoded = format!("LS0tLS1CRUdJTi{body}");
    for text in [
        pem.replace('\n', " "),
        pem.replace('\n', "\\n"),
        pem,
        encoded,
        format!("b'{body}'"),
        body.clone(),
    ] {
        for option in ["sslkey", "sslcert", "sslrootcert"] {
            let seen = Seen::default();
            for scheme in ["postgres://app@", "dqlite://"] {
                let url = format!(
                    "{scheme}127.0.0.1:1/app?sslmode=require&sslcert={certificate}&sslkey={certificate}"
                );
                let mut config = Config::parse(&url).unwrap();
                if seen.result(config.set(option, &text)).is_some() {
                    seen.add((&config, config.to_string(), config.get(option).ok()));
                    assert!(seen.result(Pool::with_config(config)).is_none());
                }
            }
            let mut tls = TlsConfig::new(TlsMode::Require);
            tls.client_cert_file(&certificate).client_key_file(&text);
            seen.add(&tls);
            let error = tls.build().unwrap_err();
            assert!(
                error.message().contains("where its path is expected"),
                "{error}"
            );
            seen.error(&error);
            assert!(!seen.0.lock().unwrap().contains(&body), "{option}");
        }
    }
}
