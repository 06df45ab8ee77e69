//! Both columns of the tables in docs/rust-porting.md, compiled and run.

use std::time::Duration;

use crate::servers::on_postgres;

type Done = Result<(), Box<dyn std::error::Error>>;

#[test]
fn each_cell_of_the_guide_is_in_this_file() {
    let rows = include_str!("../../docs/rust-porting.md").lines();
    let rows = rows.filter(|line| line.starts_with("| `"));
    let cells: Vec<_> = rows.flat_map(|row| row.split(" | ").take(2)).collect();
    assert!(cells.len() > 50, "the tables are not read");
    for cell in cells {
        let code = cell.trim_matches(['|', ' ', '`']);
        assert!(include_str!("porting_guide.rs").contains(code), "{code}");
    }
}

const SCRIPT: &str = "CREATE TABLE t (name TEXT); INSERT INTO t VALUES ('a')";
const INSERT: &str = "INSERT INTO t VALUES ('b')";
const SELECT: &str = "SELECT rowid, name FROM t";
const NOTHING: &str = "SELECT 1 FROM t WHERE name = ?";

#[test]
#[rustfmt::skip]
fn with_rusqlite() -> Done {
    use rusqlite::types::FromSql;
    use rusqlite::{Connection, Error, OptionalExtension, Row, ToSql};

    let directory = tempfile::tempdir()?;
    let (path, script, sql) = (directory.path().join("db"), SCRIPT, INSERT);
    Connection::open_in_memory()?;
    let mut conn = Connection::open(path)?;
    conn.pragma_update(None, "foreign_keys", false)?;
    conn.execute_batch(script)?;
    let n: usize = conn.execute(sql, [])?;
    assert_eq!((n, conn.last_insert_rowid()), (1, 2));
    conn.prepare(sql)?.execute([])?;
    conn.transaction()?.commit()?;

    fn name<T: FromSql>(row: &Row) -> rusqlite::Result<T> { row.get(1) }
    let (sql, read) = (SELECT, |row: &Row| row.get::<_, i64>(0));
    let own = |row: &Row| -> Done { Ok(name::<String>(row).map(drop)?) };
    assert_eq!(conn.prepare(sql)?.query_map([], read)?.count(), 3);
    assert_eq!(conn.query_row(sql, [], read)?, 1);
    let mut stmt = conn.prepare(sql)?;
    stmt.query_and_then([], own)?.collect::<Done>()?;
    let values: &[&dyn ToSql] = &[&"c"];
    let none = conn.query_row(NOTHING, values, read);
    assert_eq!(none, Err(Error::QueryReturnedNoRows));
    assert_eq!(none.optional()?, None);
    Ok(())
}

#[test]
#[rustfmt::skip]
fn in_place_of_rusqlite() -> Done {
    use quorate::{ErrorKind, FromValue, OptionalRow, Pool, Row, ToValue, TransactionMode};

    let directory = tempfile::tempdir()?;
    let (path, script, sql) = (directory.path().display(), SCRIPT, INSERT);
    Pool::open("dqlite://:memory:")?.close()?;
    let lax = Pool::open("dqlite://:memory:?on_connect=PRAGMA foreign_keys = off")?;
    assert!(!lax.query_row::<bool>("PRAGMA foreign_keys", ())?);
    let pool = Pool::open(&format!("dqlite://{path}/main"))?;
    pool.exec(script, ())?;
    let n: u64 = pool.execute(sql, ())?;
    assert_eq!((n, pool.exec(sql, ())?.last_insert_id), (1, 3));
    pool.begin(TransactionMode::Immediate)?.commit()?;

    fn name<'a, T: FromValue<'a>>(row: &Row<'a>) -> quorate::Result<T> { row.get(1) }
    let (sql, read) = (SELECT, |row: &Row| row.get::<i64>(0));
    let own = |row: &Row| -> Done { Ok(name::<String>(row).map(drop)?) };
    assert_eq!(pool.query(sql, ())?.mapped(read).count(), 3);
    assert_eq!(pool.query_row::<(i64, String)>(sql, ())?, (1, "a".into()));
    let mut rows = pool.query(sql, ())?;
    while let Some(row) = rows.next()? { own(&row)?; }
    let values: &[&dyn ToValue] = &[&"c"];
    let none = pool.query_row::<i64>(NOTHING, values);
    assert!(none.as_ref().is_err_and(|error| error.kind() == ErrorKind::NoRows));
    assert_eq!(none.optional()?, None);
    Ok(())
}

#[rustfmt::skip]
fn with_postgres(url: &str) -> Done {
    use postgres::{Client, NoTls};

    fn one(client: &mut impl postgres::GenericClient) -> Result<postgres::Row, postgres::Error> {
        client.query_one("SELECT 1 AS n", &[])
    }
    let (config, sql, timeout) = (url.parse::<postgres::Config>()?, "SELECT 1", Duration::from_secs(30));
    config.connect(NoTls)?;
    let mut client = Client::connect(url, NoTls)?;
    let row = one(&mut client)?;
    assert_eq!(row.columns()[0].name(), "n");
    client.simple_query(sql)?;
    client.is_valid(timeout)?;
    let _token = client.cancel_token();
    let mut tx = client.build_transaction().read_only(true).start()?;
    let error = tx.savepoint("name")?.batch_execute(SCRIPT).unwrap_err();
    assert_eq!(error.code().map(|state| state.code()), Some("25006"));
    tx.commit()?;
    client.close()?;
    Ok(())
}

#[rustfmt::skip]
fn in_place_of_postgres(url: &str) -> Done {
    use quorate::Pool;
    use quorate::client::{Client, Row};

    fn one(client: &mut impl quorate::client::GenericClient) -> Result<Row, quorate::Error> {
        client.query_one("SELECT 1 AS n", &[])
    }
    let (config, sql) = (url.parse::<postgres::Config>()?, "SELECT 1");
    Pool::with_config(quorate::Config::try_from(&config)?)?.ping()?;
    let mut client = Client::connect(url)?;
    let row = one(&mut client)?;
    assert_eq!(row.columns().name(0), Some("n"));
    client.as_mut().query(sql, ())?;
    client.as_mut().ping()?;
    let _handle = client.as_mut().cancel_handle();
    let mut tx = client.transaction()?;
    tx.batch_execute("SET TRANSACTION READ ONLY")?;
    let error = tx.transaction()?.batch_execute(SCRIPT).unwrap_err();
    assert_eq!(error.sqlstate(), Some("25006"));
    tx.commit()?;
    drop(client);
    Ok(())
}

#[test]
fn with_postgres_and_in_its_place() {
    on_postgres(|url| {
        with_postgres(url).unwrap();
        in_place_of_postgres(url).unwrap();
    });
}
