//! What would end or damage an instance is not sent, unless `crash_guard` is off.

use crate::common::picodata::PicodataCluster;
use quorate::{Batch, ErrorKind, Outcome, Pool, Result, ValueRef};
use uuid::Uuid;

const ODD: &str = "00000000-0000-0000-f000-000000000001";
const INSERT: &str = "INSERT INTO item (id, u) VALUES (1, $1)";

fn start(options: &str) -> (PicodataCluster, Pool) {
    let cluster = PicodataCluster::start(1);
    let pool = Pool::open(&format!("{}?{options}", cluster.url(0))).unwrap();
    pool.exec("CREATE TABLE item (id INT PRIMARY KEY, u UUID, t TEXT)", ())
        .unwrap();
    (cluster, pool)
}

#[track_caller]
fn is_refused<T: std::fmt::Debug>(result: Result<T>) {
    let error = result.unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Unsupported, Outcome::NotSent),
        "{error}"
    );
    assert!(
        error.message().contains("crash_guard") && !error.message().contains(ODD),
        "{error}"
    );
}

#[test]
fn a_damaging_uuid_is_refused_in_every_form_and_call() {
    let (_cluster, pool) = start("");
    let uuid = Uuid::parse_str(ODD).unwrap();
    let (plain, braced) = (
        uuid.simple().to_string(),
        format!("{{{}}}", ODD.to_uppercase()),
    );
    let texts = [ODD, &plain, &braced].map(ValueRef::Text);
    for value in [ValueRef::Uuid(uuid), ValueRef::Blob(uuid.as_bytes())]
        .into_iter()
        .chain(texts)
    {
        is_refused(pool.exec(INSERT, [value]));
        is_refused(pool.exec("UPDATE item SET u = $1", [value]));
        is_refused(pool.acquire().unwrap().exec_many(INSERT, [[value]]));
        // The types of a statement are not known before its table is.
        let mut batch = Batch::new();
        batch
            .queue("CREATE TABLE late (u UUID PRIMARY KEY)", ())
            .unwrap();
        batch
            .queue("INSERT INTO late VALUES ($1)", [value])
            .unwrap();
        is_refused(pool.send_batch(&batch));
    }
    is_refused(pool.exec("UPDATE item SET u = $1::text::uuid", [ODD]));
    for sql in [
        "INSERT INTO item (id, t, u) VALUES (1, 'it''s', '{}')",
        "UPDATE item SET u = '{}'",
        "CALL p('{}')",
    ] {
        let sql = sql.replace("{}", ODD);
        is_refused(pool.exec(&sql, ()));
        let mut batch = Batch::new();
        batch.queue(sql, ()).unwrap();
        is_refused(pool.send_batch(&batch));
    }
    assert_eq!(
        pool.query_row::<(i64,)>("SELECT count(*) FROM item", ())
            .unwrap(),
        (0,)
    );
}

#[test]
fn only_the_digits_e_and_f_are_refused_and_only_for_a_uuid() {
    let (_cluster, pool) = start("");
    for digit in 0..16_i64 {
        let text = ODD.replace('f', &format!("{digit:x}"));
        let done = pool.exec("INSERT INTO item (id, u) VALUES ($1, $2)", (digit, &text));
        assert_eq!(done.is_ok(), digit < 14, "{text}");
    }
    pool.exec("INSERT INTO item (id, t) VALUES (20, $1)", [ODD])
        .unwrap();
    pool.exec(
        format!("INSERT INTO item (id, t) VALUES ($1, '{ODD}')"),
        [21],
    )
    .unwrap();
    let count = format!("SELECT count(*) FROM item WHERE t = '{ODD}'");
    assert_eq!(pool.query_row::<(i64,)>(count, ()).unwrap(), (2,));
}

#[test]
fn a_cast_of_a_uuid_does_not_concern_other_values() {
    let (_cluster, pool) = start("");
    let (sound, hash) = (Uuid::nil(), ODD.replace('-', ""));
    for (id, cast) in (0..).zip(["$2::uuid", "CAST($2 AS UUID)", "cast( $2 as uuid )"]) {
        let insert = format!("INSERT INTO item (id, u, t) VALUES ($1, {cast}, $3)");
        pool.exec(&insert, (id, sound, &hash)).unwrap();
        is_refused(pool.exec(&insert, (id + 10, ODD, "")));
        pool.exec(insert.replace("$3", &format!("'{hash}'")), (id + 20, sound))
            .unwrap();
    }
    for cast in [
        "$2::text::uuid",
        "CAST(lower($2) AS UUID)",
        "CAST(t AS UUID)",
    ] {
        let update = format!("UPDATE item SET u = {cast}, t = $2 WHERE u = $1::uuid");
        is_refused(pool.exec(update, (sound, &hash)));
    }
    for rows in [
        "SELECT 7, $1::uuid, $2",
        "VALUES (7, $1::uuid, (SELECT $2))",
    ] {
        is_refused(pool.exec(
            format!("INSERT INTO item (id, u, t) {rows}"),
            (sound, &hash),
        ));
    }
}

#[test]
fn a_literal_is_refused_behind_a_change_of_the_schema_in_its_batch() {
    let (_cluster, pool) = start("");
    let insert = format!("INSERT INTO item (id, t) VALUES (1, '{ODD}')");
    let mut batch = Batch::new();
    for sql in [
        "DROP TABLE item",
        "CREATE TABLE item (id INT PRIMARY KEY, t UUID)",
        &insert,
    ] {
        batch.queue(sql, ()).unwrap();
    }
    is_refused(pool.send_batch(&batch));
    // The same once the statement is prepared for the column of texts.
    pool.exec(&insert, ()).unwrap();
    is_refused(pool.send_batch(&batch));
}

#[test]
fn a_hash_is_sent_in_a_statement_that_stores_no_uuid() {
    let (_cluster, pool) = start("");
    let hash = ODD.replace('-', "");
    for sql in [
        format!("ALTER PLUGIN p 0.1.0 SET service.token = '{hash}'"),
        format!("EXPLAIN SELECT id FROM item WHERE t = '{hash}'"),
    ] {
        // The stand-in does not know these statements.
        let outcome = pool.exec(&sql, ()).err().map(|error| error.outcome());
        assert_ne!(outcome, Some(Outcome::NotSent), "{sql}");
    }
    is_refused(pool.exec(
        format!("create procedure p() as $$ update item set u = '{hash}' $$"),
        (),
    ));
}

#[test]
fn the_privileges_of_admin_are_left_alone() {
    let (_cluster, pool) = start("");
    is_refused(pool.exec("grant admin to few", ()));
    is_refused(pool.exec("REVOKE READ TABLE FROM \"admin\";", ()));
    pool.exec("REVOKE READ TABLE FROM admin2", ()).unwrap();
}

#[test]
fn the_guard_can_be_lifted() {
    let (_cluster, pool) = start("crash_guard=off");
    pool.exec(INSERT, [ODD]).unwrap();
    // The stand-in has no procedures.
    assert_eq!(
        pool.exec("CALL p($1)", [1]).unwrap_err().kind(),
        ErrorKind::Database
    );
}
