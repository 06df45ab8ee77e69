//! `quorate convert-times`, and what `quorate check` says of times.

use chrono::DateTime;
use quorate::{ErrorKind, Pool};

use crate::check::check;
use crate::common::cluster::Cluster;
use crate::common::shell::{Ended, end, quorate};

struct Database {
    pool: Pool,
    url: String,
    _cluster: Cluster,
}

impl Database {
    fn with(script: &str) -> Database {
        let cluster = Cluster::start(1);
        let url = format!("dqlite://{}/app", cluster.address(0));
        let pool = Pool::open(&url).unwrap();
        pool.exec(script, ()).unwrap();
        Database {
            pool,
            url,
            _cluster: cluster,
        }
    }

    fn convert(&self, columns: &[&str]) -> Ended {
        end(quorate().args(["convert-times", &self.url]).args(columns))
    }

    fn texts(&self, sql: &str) -> Vec<String> {
        let rows = self.pool.query(sql, ()).unwrap();
        rows.typed().collect::<quorate::Result<_>>().unwrap()
    }

    fn reported(&self) -> Vec<String> {
        let all = check(&self.url, &[]).into_iter();
        let times = all.filter(|(code, _)| code == "time-formats");
        times.map(|(_, subject)| subject).collect()
    }
}

#[test]
fn local_times_of_an_earlier_release_are_refused_until_they_are_converted() {
    // As 0.6 has written them, in Berlin when the clocks went back.
    let db = Database::with(
        "CREATE TABLE token (name TEXT, expires TIMESTAMP, made TIMESTAMP DEFAULT '2024-01-01 08:00:00+08:00', seen DATETIME DEFAULT CURRENT_TIMESTAMP);
         INSERT INTO token (name, expires) VALUES ('a', '2024-10-27 02:30:00+02:00'), ('b', '2024-10-27 02:10:00+01:00'),
             ('c', '2024-10-27 02:10:00.5+01:00')",
    );
    let now = DateTime::parse_from_rfc3339("2024-10-27T02:00:00+01:00").unwrap();
    let valid = "SELECT group_concat(name, '') FROM (SELECT name FROM token WHERE expires > ? ORDER BY expires)";
    let error = db.pool.query_row::<String>(valid, [now]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Conversion);
    let cure = "quorate convert-times URL token.expires";
    assert!(error.message().ends_with(cure), "{error}");
    assert_eq!(db.reported(), ["token.expires", "token.made"]);

    let said = db.convert(&["token.expires"]).good();
    assert_eq!(said, "token.expires: 3 of 3 times converted\n");
    assert_eq!(db.pool.query_row::<String>(valid, [now]).unwrap(), "bc");
    assert_eq!(db.reported(), ["token.made"]);
    let said = db.convert(&["TOKEN.Expires"]).good();
    assert_eq!(said, "token.expires: 0 of 3 times converted\n");
}

#[test]
fn each_format_keeps_its_instant_and_other_values_stay() {
    let mixed = [
        (
            "'2024-03-01T10:00:00.250Z'",
            "'2024-03-01 10:00:00.25+00:00'",
        ),
        (
            "'2024-03-01 00:00:00.000000001+05:45'",
            "'2024-02-29 18:15:00.000000001+00:00'",
        ),
        ("'2024-12-31 23:45:00-00:30'", "'2025-01-01 00:15:00+00:00'"),
        ("'2024-03-01 10:00:00.000'", "'2024-03-01 10:00:00+00:00'"),
        ("'2024-03-01T10:00'", "'2024-03-01 10:00:00+00:00'"),
        ("'2024-03-01'", "'2024-03-01 00:00:00+00:00'"),
        ("1709287200", "'2024-03-01 10:00:00+00:00'"),
        ("1709287200000", "1709287200000"),
        ("'2024-02-30 10:00:00'", "'2024-02-30 10:00:00'"),
        ("'2024-03-01 or later'", "'2024-03-01 or later'"),
        ("NULL", "NULL"),
    ];
    let days = [
        ("'2024-03-01'", "'2024-03-01'"),
        ("'2024-03-02 00:00:00+00:00'", "'2024-03-02'"),
    ];
    let of_sqlalchemy = [
        (
            "'2024-03-01 10:00:00.000000'",
            "'2024-03-01 10:00:00.000000+00:00'",
        ),
        (
            "'2024-03-01 10:00:00.500000+02:00'",
            "'2024-03-01 08:00:00.500000+00:00'",
        ),
    ];
    let db = Database::with("CREATE TABLE `a b` (`utc` DATETIME)");
    for cases in [&mixed[..], &days, &of_sqlalchemy] {
        let (stored, wanted): (Vec<_>, Vec<_>) = cases.iter().copied().unzip();
        let fill = format!(
            "DELETE FROM `a b`; INSERT INTO `a b` VALUES ({})",
            stored.join("),(")
        );
        db.pool.exec(fill, ()).unwrap();
        assert_eq!(db.reported(), ["a b.utc"]);
        db.convert(&["a b.utc"]).good();
        assert_eq!(
            db.texts("SELECT quote(utc) FROM `a b` ORDER BY rowid"),
            wanted
        );
        assert!(db.reported().is_empty());
    }
}

#[test]
fn colliding_keys_are_listed_and_nothing_changes() {
    let db = Database::with(
        "CREATE TABLE a (at DATETIME); INSERT INTO a VALUES ('2024-03-01 18:00:00+08:00');
         CREATE TABLE slot (id INTEGER PRIMARY KEY, room, at DATETIME, UNIQUE (room, at) ON CONFLICT REPLACE);
         CREATE TRIGGER kept AFTER UPDATE ON slot BEGIN SELECT 1; END;
         INSERT INTO slot VALUES (1, 7, '2024-03-01 10:00:00+00:00'), (2, 7, '2024-03-01 18:00:00+08:00'), (3, 8, '2024-03-01T10:00:00Z')",
    );
    let all =
        "SELECT +at FROM a UNION ALL SELECT +at FROM slot UNION ALL SELECT name FROM sqlite_master";
    let before = db.texts(all);
    let ended = db.convert(&["a.at", "slot.at"]);
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert_eq!(
        ended.out,
        "slot WHERE id = 2: at '2024-03-01 18:00:00+08:00' would become '2024-03-01 10:00:00+00:00'\n"
    );
    assert!(ended.err.contains("slot.room, slot.at"), "{ended:?}");
    assert_eq!(db.texts(all), before);
    assert!(db.convert(&["slot.att"]).err.contains("mean slot.at?"));
}

#[test]
fn no_trigger_and_no_action_of_a_foreign_key_runs() {
    let db = Database::with(
        "CREATE TABLE day (at DATETIME PRIMARY KEY, changes DEFAULT 0) WITHOUT ROWID;
         CREATE TABLE sale (day DATETIME REFERENCES day ON UPDATE SET NULL);
         CREATE TRIGGER counts AFTER UPDATE OF at ON day BEGIN UPDATE day SET changes = changes + 1; END;
         INSERT INTO day (at) VALUES ('2024-03-01 18:00:00+08:00'); INSERT INTO sale SELECT at FROM day",
    );
    let refusal = db.convert(&["day.at"]).err;
    assert!(refusal.ends_with("URL day.at sale.day\n"), "{refusal}");
    db.convert(&["day.at", "sale.day"]).good();
    let joined = "SELECT at || ' ' || changes FROM day JOIN sale ON day = at";
    assert_eq!(db.texts(joined), ["2024-03-01 10:00:00+00:00 0"]);
    db.pool.exec("UPDATE day SET at = at", ()).unwrap();
    assert_eq!(db.texts(joined), ["2024-03-01 10:00:00+00:00 1"]);
}

#[test]
fn a_day_stays_its_day() {
    let db = Database::with(
        "CREATE VIRTUAL TABLE notes USING fts5(body); CREATE TABLE notes_log (day DATE);
         INSERT INTO notes_log VALUES ('1990-02-03 00:00:00+08:00'), ('1990-02-04 00:00:00-05:00'), ('1990-02-05'), (19900206)",
    );
    db.convert(&["notes_log.day"]).good();
    let days = ["1990-02-03", "1990-02-04", "1990-02-05", "19900206"];
    assert_eq!(db.texts("SELECT day || '' FROM notes_log"), days);
}

#[test]
fn no_row_loses_the_row_that_it_refers_to() {
    let db = Database::with(
        "CREATE TABLE day (day TEXT PRIMARY KEY); INSERT INTO day VALUES ('2024-03-01');
         CREATE TABLE sale (at DATETIME, day TEXT AS (substr(at, 1, 10)) STORED REFERENCES day);
         INSERT INTO sale VALUES ('2024-03-01 02:00:00+08:00')",
    );
    let ended = db.convert(&["sale.at"]);
    assert!(ended.err.contains("rows of sale would lose"), "{ended:?}");
    assert_eq!(db.texts("SELECT day FROM sale"), ["2024-03-01"]);
}
