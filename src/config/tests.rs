//! Malformed connection strings that contain a password. No error and no output may repeat it.

use crate::config::Config;

/// The two halves of a password. An edit may break one of them.
const HALVES: [&str; 2] = ["Xq7vKpW2", "zR9tLmB4"];

const SCHEMES: [&str; 14] = [
    "dqlite://",
    "picodata://",
    "postgres://",
    "postgresql://",
    "Postgres://",
    "jdbc:postgresql://",
    "quorate+picodata://",
    "quorate+dqlite://",
    "postgresql+psycopg://",
    "postgres:/",
    "postgres:",
    "mysql://",
    "https://",
    "",
];

/// Texts that are inserted, or replace a character.
const PIECES: [&str; 26] = [
    " ", "\n", "\r\n", "\u{feff}", "\u{a0}", "\"", "'", "`", "”", ":", "/", "//", "@", "?", "&",
    "=", "#", ";", ",", "%", "%zz", "%ff", "%00", "\\", "[", "\0",
];

/// Returns a connection string, well-formed or not, with the password in some position.
fn write(random: &mut fastrand::Rng, password: &str) -> String {
    let mut pick = |all: &[&'static str]| all[random.usize(..all.len())];
    let mut text = match pick(&["url", "url", "url", "keywords", "query", "host"]) {
        "url" => format!(
            "{}app:{password}@{}{}{}",
            pick(&SCHEMES),
            pick(&["db1", "db1:5432", "db1:1,db2:2", "[::1]:5", "", ":x"]),
            pick(&["/app", "/", "", "/a/b"]),
            pick(&[
                "",
                "?timeout=5s",
                "?timeot=5s",
                "?sslmode=on",
                "?user=x&port=y"
            ]),
        ),
        "keywords" => format!(
            "{}{}{password}{}{}",
            pick(&[
                "host=db1 user=app ",
                "",
                "port=x ",
                "hosst=db1 ",
                "dbname=app;"
            ]),
            pick(&[
                "password=",
                "password = ",
                "password='",
                "password=\"",
                "passwd=",
                "password:",
                "pass word=",
                "Password="
            ]),
            pick(&["", "'", "\"", " x", ";"]),
            pick(&["", " dbname=app", " sslmode=on", " sslmode", " x=y"]),
        ),
        "query" => format!(
            "{}db1:1/app?{}{password}{}",
            pick(&SCHEMES),
            pick(&[
                "password=",
                "pasword=",
                "",
                "service_url=picodata://u:",
                "timeout=",
                "sslmode=",
                "x=y&"
            ]),
            pick(&["", "=1", "&sslmode=on", "@db2", "%"]),
        ),
        // A host that is really a user and a password.
        _ => format!(
            "{}app:{password}{}",
            pick(&SCHEMES),
            pick(&["", "/app", ",db1:1/app", "?timeout=5s"])
        ),
    };
    for _ in 0..random.usize(0..3) {
        let places: Vec<_> = text
            .char_indices()
            .map(|(at, char)| at..at + char.len_utf8())
            .collect();
        let mut place = places[random.usize(..places.len())].clone();
        if random.bool() {
            place.end = place.start;
        }
        let piece = if random.u8(..4) == 0 {
            ""
        } else {
            PIECES[random.usize(..PIECES.len())]
        };
        text.replace_range(place, piece);
    }
    text
}

fn check(text: &str, shown: &str) {
    for half in HALVES {
        assert!(!shown.contains(half), "{text:?} is answered by {shown}");
    }
}

#[test]
fn no_error_repeats_a_part_of_the_connection_string() {
    let password = HALVES.concat();
    let mut random = fastrand::Rng::with_seed(24);
    let (mut refused, mut read) = (0, 0);
    for _ in 0..40_000 {
        let text = write(&mut random, &password);
        match Config::parse_in(&text, &|_| None) {
            Err(error) => {
                refused += 1;
                check(&text, &format!("{error} {error:?} {error:#?}"));
            }
            Ok(config) => {
                let Some(password) = &config.postgres.password else {
                    continue;
                };
                read += 1;
                let shown = format!("{config} {config:?} {config:#?}");
                for half in HALVES
                    .iter()
                    .filter(|half| password.expose().contains(**half))
                {
                    assert!(!shown.contains(half), "{text:?} is shown as {shown}");
                }
            }
        }
    }
    assert!(refused > 10_000 && read > 1_000, "{refused} {read}");
}

#[test]
fn no_error_repeats_a_variable() {
    let password = HALVES.concat();
    for &(_, variable) in crate::config::postgres::environment::VARIABLES {
        let value = |name: &str| (name == variable).then(|| password.clone());
        if let Err(error) = Config::parse_in("postgres://u@", &value) {
            check(variable, &format!("{error} {error:?}"));
            assert!(
                error.message().contains(variable),
                "{variable} is not named: {error}"
            );
        }
    }
}

#[test]
fn no_error_of_a_setter_repeats_a_secret() {
    let password = HALVES.concat();
    let mut config = Config::parse_in("picodata://u@h", &|_| None).unwrap();
    for option in ["password", "sslpassword", "on_connect", "service_url"] {
        for value in [
            format!("{password}\0"),
            format!("picodata://u:{password}@h:x"),
        ] {
            if let Err(error) = config.set(option, &value) {
                check(option, &format!("{error} {error:?}"));
            }
            check(
                option,
                &format!("{config} {config:?} {:?}", config.get(option)),
            );
        }
    }
}

#[test]
fn with_host_changes_only_the_hosts() {
    let url = "postgres://app:T0psecret@a:1,b:2/shop?timeout=5s";
    let config = Config::parse_in(url, &|_| None).unwrap();
    let one = config.with_host(&config.hosts()[1]);
    assert_eq!(one.hosts(), ["b:2"]);
    assert_eq!(one.to_string(), config.to_string().replace("a:1,", ""));
}
