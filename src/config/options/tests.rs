use std::collections::BTreeSet;

use crate::config::options::*;
use crate::config::postgres::Scheme;
use crate::error::ErrorKind;

fn config() -> Config {
    Config::new(Database::Dqlite, Vec::new(), "app".into())
}

fn picodata() -> Config {
    Config::parse_in("picodata://app@localhost", &|_| None).unwrap()
}

fn postgres() -> Config {
    Config::parse_in("postgres://app@localhost", &|_| None).unwrap()
}

/// Returns the name and the default of each option in a section of docs/options.md.
fn documented(title: &str) -> Vec<(&'static str, &'static str)> {
    let page = include_str!("../../../docs/options.md");
    let section = page.split("\n## ").find(|text| text.starts_with(title));
    let rows = section.expect(title).lines();
    rows.filter(|row| row.starts_with("| `"))
        .flat_map(|row| {
            let cells: Vec<_> = row.split('|').map(str::trim).collect();
            let names = cells[1].split(", ").map(|name| name.trim_matches('`'));
            // A row has a default for each of its options, or one for all of them.
            names.zip(cells[2].split(", ").cycle())
        })
        .collect()
}

/// Returns the options that the page gives a database, with their defaults.
fn documented_for(database: Database) -> Vec<(&'static str, &'static str)> {
    let own = match database {
        Database::Dqlite => [documented("dqlite"), documented("Options of the node")].concat(),
        Database::Picodata => documented("Picodata and PostgreSQL"),
    };
    [documented("Options of all databases"), own].concat()
}

#[test]
fn the_page_of_options_has_those_of_each_database_and_no_others() {
    for database in [Database::Dqlite, Database::Picodata] {
        let documented = documented_for(database).into_iter();
        let mut documented: Vec<_> = documented.map(|(name, _)| name).collect();
        let mut known: Vec<_> = options(database).map(|entry| entry.name).collect();
        documented.sort_unstable();
        known.sort_unstable();
        assert_eq!(documented, known);
        assert_eq!(BTreeSet::from_iter(&known).len(), known.len());
    }
}

#[test]
fn the_page_of_options_has_their_defaults() {
    // Their defaults come from the system, and the page describes them.
    let described = ["user", "dbname", "passfile"];
    let values = |config: &Config| -> Vec<_> {
        let entries = options(config.database);
        entries
            .map(|entry| (entry.name, (entry.get)(config)))
            .collect()
    };
    for start in [config(), picodata(), postgres()] {
        for (name, default) in documented_for(start.database) {
            if described.contains(&name) || name == "sslmode" && start.database == Database::Dqlite
            {
                continue;
            }
            if default.is_empty() {
                let value = get(&start, name).unwrap();
                assert_eq!(value.unwrap_or_default(), "", "the default of {name}");
                continue;
            }
            // All options are compared, because some are other names and have no value of their own.
            let mut changed = start.clone();
            set(&mut changed, name, default).unwrap();
            assert_eq!(values(&changed), values(&start), "{name}={default}");
        }
    }
}

#[test]
fn an_unknown_option_is_reported_with_a_similar_one() {
    for (mut config, name, message) in [
        (
            config(),
            "pool_max_con",
            "there is no option \"pool_max_con\"; did you mean \"pool_max_conns\"?",
        ),
        (
            config(),
            "topology_interval",
            "there is no option \"topology_interval\" for dqlite",
        ),
        (
            picodata(),
            "retry_limit",
            "there is no option \"retry_limit\" for Picodata",
        ),
        (
            picodata(),
            "balanse",
            "there is no option \"balanse\"; did you mean \"balance\"?",
        ),
        (
            picodata(),
            "hosts",
            "there is no option \"hosts\"; did you mean \"host\"?",
        ),
        (
            picodata(),
            "max_conns",
            "there is no option \"max_conns\"; did you mean \"pool_max_conns\"?",
        ),
        (
            picodata(),
            "Timeout",
            "there is no option \"Timeout\"; did you mean \"timeout\"?",
        ),
        (picodata(), "colour", "there is no option \"colour\""),
        (config(), "ssl", "there is no option \"ssl\""),
        (
            picodata(),
            "host",
            "host is not an option: it can only be given in the connection string",
        ),
    ] {
        let error = set(&mut config, name, "1").unwrap_err();
        assert_eq!(error.message(), message);
    }
}

#[test]
fn an_error_in_a_value_names_the_accepted_values() {
    for (name, value) in [
        ("timeout", "soon"),
        ("pool_max_conns", "0"),
        ("pool_max_conns", "-1"),
        ("probe_limit", "many"),
        ("sslmode", "prefer"),
        ("sslmode", "allow"),
        ("refresh_interval", "0"),
        ("max_message", "1"),
    ] {
        let error = set(&mut config(), name, value).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Config);
        assert!(
            error.message().contains(name) && error.message().contains(value),
            "{error}"
        );
    }
    for (name, value, part) in [
        ("sslmode", "on", "verify-full"),
        ("balance", "fair", "least_busy"),
        ("role", "leader", "master"),
        ("tier", "a,,b", "commas"),
        ("failure_domain", "dc", "name=value"),
        ("failure_domain", "=1", "name=value"),
        ("topology", "maybe", "on or off"),
        ("topology_interval", "0", "above 0"),
        ("placeholders", "?", "question"),
        ("options", "-c geqo=off", "name=value"),
        ("user", "", "a name"),
        ("application_name", "a\0b", "NUL"),
        ("target_session_attrs", "read-write", "role=master"),
        ("target_session_attrs", "master", "prefer-standby"),
        ("load_balance_hosts", "on", "random"),
        ("channel_binding", "require", "prefer"),
        ("client_encoding", "LATIN1", "UTF8"),
        ("connect_timeout", "-soon", "seconds"),
        ("service_url", "dqlite://a:1/app", "service_url"),
    ] {
        let error = set(&mut picodata(), name, value).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Config, "{error}");
        assert!(
            error.message().contains(name) && error.message().contains(part),
            "{name}: {error}"
        );
    }
}

#[test]
fn zero_turns_a_limit_off() {
    let mut config = config();
    set(&mut config, "timeout", "0").unwrap();
    set(&mut config, "pool_max_conn_lifetime", "0s").unwrap();
    assert_eq!(config.timeout, None);
    assert_eq!(config.pool.max_conn_lifetime, None);
    let mut picodata = picodata();
    for none in ["0", "-1"] {
        set(&mut picodata, "connect_timeout", none).unwrap();
        assert!(picodata.dial_timeout > std::time::Duration::from_secs(3600));
    }
    set(&mut picodata, "connect_timeout", "7").unwrap();
    assert_eq!(picodata.dial_timeout.as_secs(), 7);
}

#[test]
fn options_can_be_read_except_passwords() {
    let mut config = picodata();
    for (name, value) in [
        ("timeout", "1500ms"),
        ("pool_max_conns", "7"),
        ("tier", "hot"),
    ] {
        set(&mut config, name, value).unwrap();
        assert_eq!(get(&config, name).unwrap().as_deref(), Some(value));
    }
    set(&mut config, "password", "secret").unwrap();
    assert_eq!(get(&config, "password").unwrap(), None);
    let error = get(&config, "timeuot").unwrap_err();
    assert!(error.message().contains("timeout"), "{error}");
    assert!(get(&config, "busy_timeout").is_err());
}

/// A value for each option that differs from its default.
const SAMPLES: &[(&str, &str)] = &[
    ("timeout", "0s"),
    ("acquire_timeout", "1500ms"),
    ("pool_max_conns", "3"),
    ("pool_min_conns", "2"),
    ("pool_max_conn_lifetime", "7s"),
    ("pool_max_conn_lifetime_jitter", "0s"),
    ("pool_max_conn_idle_time", "0s"),
    ("pool_health_check_period", "250us"),
    ("statement_cache", "0"),
    ("placeholders", "named"),
    ("sslmode", "verify-full"),
    ("sslrootcert", "system"),
    ("sslcert", "/etc/a b.crt"),
    ("sslkey", "/etc/a&b=c.key"),
    ("sslservername", "db.example"),
    ("dial_timeout", "86400s"),
    ("log_slow", "250ms"),
    ("report_values", "on"),
    ("keepalives", "off"),
    ("keepalives_idle", "0s"),
    ("keepalives_interval", "5s"),
    ("keepalives_count", "9"),
    ("tcp_user_timeout", "1500ms"),
    ("busy_timeout", "0s"),
    ("transaction_mode", "exclusive"),
    ("group_commit", "on"),
    ("exactly_once", "on"),
    ("multiplexing", "off"),
    ("consistency", "linearizable"),
    ("max_staleness", "2s"),
    ("rewrite", "off"),
    ("sqlite_values", "on"),
    ("convert_types", "off"),
    ("early_answers", "on"),
    ("max_message", "8192"),
    ("refresh", "off"),
    ("refresh_interval", "1s"),
    ("store", "/var/lib/é?.yaml"),
    ("attempt_timeout", "1s"),
    ("probe_limit", "1"),
    ("probe_delay", "0s"),
    ("backoff_factor", "1ms"),
    ("backoff_cap", "2ms"),
    ("retry_limit", "9"),
    ("passfile", "/etc/pass"),
    ("application_name", "the app"),
    ("options", "sql_motion_row_max=1,sql_vdbe_opcode_max=2"),
    ("allow_cleartext_password", "on"),
    ("transaction_guard", "off"),
    ("wait_for_cluster", "off"),
    ("startup_parameters", r"search_path=a,\ b TimeZone=UTC"),
    ("crash_guard", "off"),
    ("parameter_types", "value"),
    ("forbidden_tiers", "arbiter,archive"),
    ("balance", "lowest_latency"),
    ("role", "replica"),
    ("tier", "default,hot"),
    ("failure_domain", "dc=1,host=a"),
    ("session_reset", "always"),
    ("sharding", "off"),
    ("sharding_delay", "0s"),
    ("rows_in_flight", "4096"),
    ("topology_interval", "2s"),
    (
        "service_url",
        "picodata://admin@10.0.0.9:4327/admin?sslmode=disable",
    ),
    ("user", "o'app"),
    ("dbname", "other"),
    ("require_auth", "!password,!none"),
    ("channel_binding", "require"),
    ("ssl_min_protocol_version", "TLSv1.3"),
    ("ssl_max_protocol_version", "TLSv1.2"),
    ("sslsni", "off"),
    ("sslcertmode", "disable"),
    ("target_session_attrs", "prefer-standby"),
    ("load_balance_hosts", "random"),
    // The three options whose samples conflict with those above.
    ("topology", "off"),
    ("balance", "random"),
    ("placeholders", "question"),
];

#[test]
fn options_of_a_node_need_a_directory() {
    let url = "dqlite:///data/app?network_latency=50ms&snapshot_params=8,16&failure_domain=7";
    let config = Config::parse(url).unwrap();
    let back = Config::parse(&config.to_string()).unwrap();
    assert_eq!(
        Vec::from_iter(back.dqlite.node.for_node()),
        [
            ("failure_domain", "7"),
            ("network_latency", "50ms"),
            ("snapshot_params", "8,16")
        ]
    );
    for (url, part) in [
        ("dqlite://h:1/app?voters=5", "for the node of a directory"),
        ("dqlite:///data/app?snapshot_params=8", "two numbers"),
    ] {
        let error = Config::parse(url).unwrap_err();
        assert!(error.message().contains(part), "{error}");
    }
}

#[test]
fn shown_options_are_read_back_unchanged() {
    let written = |name| SAMPLES.iter().any(|(sample, _)| *sample == name);
    assert!(
        SAMPLES
            .iter()
            .all(|(name, _)| all().any(|entry| entry.name == *name))
    );
    for mut start in [config(), picodata(), postgres()] {
        let is_picodata = start.postgres.scheme == Scheme::Picodata;
        if start.database == Database::Dqlite {
            start.hosts = vec!["10.0.0.1:9001".into(), "@n1".into(), "/run/n.sock".into()];
        }
        let mut all = start.clone();
        for &(name, value) in SAMPLES {
            let Some(entry) = options(start.database).find(|entry| entry.name == name) else {
                continue;
            };
            let not_on_picodata = [
                "target_session_attrs",
                "channel_binding",
                "exactly_once",
                "parameter_types",
            ];
            if is_picodata && not_on_picodata.contains(&name) {
                continue;
            }
            // dqlite's is an option of a node.
            if start.database == Database::Dqlite && name == "failure_domain" {
                continue;
            }
            let mut one = start.clone();
            set(&mut one, name, value).unwrap();
            assert_eq!((entry.get)(&one).as_deref(), Some(value), "{name}");
            assert_ne!((entry.get)(&start), (entry.get)(&one), "{name}");
            let shown = one.to_string();
            let back = Config::parse_in(&shown, &|_| None).unwrap();
            assert_eq!(back.to_string(), shown);
            assert_eq!((entry.get)(&back).as_deref(), Some(value), "{shown}");
            if name != "topology" {
                set(&mut all, name, value).unwrap();
            }
        }
        let shown = all.to_string();
        let back = Config::parse_in(&shown, &|_| None).unwrap();
        assert_eq!(back.to_string(), shown);
        assert_eq!(changed(&all, &start), changed(&back, &start));
    }
    let of_directory = "dqlite:///data/app?sslmode=disable&node_process=caller&node_linger=5s";
    let shown = Config::parse_in(of_directory, &|_| None).unwrap();
    assert_eq!(shown.to_string(), of_directory);
    for entry in all().filter(|entry| !of_directory.contains(&format!("{}=", entry.name))) {
        let is_shown = (entry.get)(&config()).is_some() || (entry.get)(&picodata()).is_some();
        assert!(
            !is_shown || written(entry.name),
            "{} has no sample",
            entry.name
        );
    }
}

#[test]
fn letter_case_and_blanks_do_not_matter_in_words_and_numbers() {
    let dqlite = "transaction_mode=deferred _txlock=exclusive max_message=5000 sslmode=require placeholders=named \
                  keepalives=off keepalives_count=7 pool_max_conns=3 pool_min_conns=2 timeout=5ms";
    let postgres = "balance=least_busy role=replica sharding=off topology=false target_session_attrs=standby \
                    load_balance_hosts=random require_auth=md5,password channel_binding=require \
                    ssl_min_protocol_version=TLSv1.3 ssl_max_protocol_version=TLSv1.2 sslnegotiation=direct \
                    sslcertmode=disable gssencmode=disable";
    for (url, options) in [
        ("dqlite://h:1/app", dqlite),
        ("postgres://u@h/app", postgres),
    ] {
        for (name, value) in options.split(' ').filter_map(|pair| pair.split_once('=')) {
            let with = |value: &str| {
                let mut config = Config::parse_in(url, &|_| None).unwrap();
                config.set(name, value).unwrap().to_string()
            };
            assert_eq!(with(&format!(" {}\r\n", value.to_uppercase())), with(value));
        }
    }
}
