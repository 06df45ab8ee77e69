//! The transactions of `benches/workloads.py`, for this driver and for rusqlite.

pub(crate) const TABLES: &str = include_str!("../../go/shop.sql");
pub(crate) const LOG: &str = "INSERT INTO log (n, message) VALUES (?, ?)";
/// The number of customers, and of articles.
const ROWS: i64 = 1000;

/// An open transaction, whose statements stay prepared. An error is a panic.
pub(crate) trait Transaction {
    fn number(&mut self, sql: &str, key: i64) -> i64;
    fn number_and_name(&mut self, sql: &str, key: i64) -> (i64, String);
    /// Changes one row, and returns the last inserted rowid.
    fn write<const N: usize>(&mut self, sql: &str, params: [i64; N]) -> i64;
    fn end(self);
}

/// Returns the parameters of [`LOG`].
pub(crate) fn message(number: usize) -> (i64, String) {
    (number as i64, format!("message {number}"))
}

pub(crate) fn reads(mut tx: impl Transaction, number: usize) {
    for step in 0..50 {
        let id = (number as i64 + step) * 7 % ROWS;
        let (found, _) = tx.number_and_name("SELECT id, name FROM customer WHERE id = ?", id);
        assert_eq!(found, id);
    }
    tx.end();
}

pub(crate) fn order(mut tx: impl Transaction, number: usize) {
    let (buyer, mut total) = (number as i64 % ROWS, 0);
    tx.number_and_name("SELECT balance, name FROM customer WHERE id = ?", buyer);
    let sale = tx.write("INSERT INTO sale (customer) VALUES (?)", [buyer]);
    for count in 1..=5 {
        let item = (number as i64 * 31 + count * 97) % ROWS;
        let cents = tx.number("SELECT cents FROM article WHERE id = ?", item);
        assert_eq!(cents, 100 + item);
        assert!(tx.number("SELECT n FROM supply WHERE item = ?", item) > 0);
        tx.write("UPDATE supply SET n = n - ? WHERE item = ?", [count, item]);
        tx.write(
            "INSERT INTO line VALUES (?, ?, ?, ?)",
            [sale, item, count, cents * count],
        );
        total += cents * count;
    }
    tx.write("UPDATE sale SET cents = ? WHERE id = ?", [total, sale]);
    tx.write(
        "UPDATE customer SET balance = balance + ? WHERE id = ?",
        [total, buyer],
    );
    tx.end();
}

impl Transaction for quorate::Transaction<'_> {
    fn number(&mut self, sql: &str, key: i64) -> i64 {
        let (number,) = self.query_row(sql, [key]).unwrap();
        number
    }

    fn number_and_name(&mut self, sql: &str, key: i64) -> (i64, String) {
        self.query_row(sql, [key]).unwrap()
    }

    fn write<const N: usize>(&mut self, sql: &str, params: [i64; N]) -> i64 {
        let done = self.exec(sql, params).unwrap();
        assert_eq!(done.rows_affected, 1);
        done.last_insert_id
    }

    fn end(self) {
        self.commit().unwrap();
    }
}

impl Transaction for rusqlite::Transaction<'_> {
    fn number(&mut self, sql: &str, key: i64) -> i64 {
        let mut statement = self.prepare_cached(sql).unwrap();
        statement.query_row([key], |row| row.get(0)).unwrap()
    }

    fn number_and_name(&mut self, sql: &str, key: i64) -> (i64, String) {
        let mut statement = self.prepare_cached(sql).unwrap();
        statement.query_row([key], |row| row.try_into()).unwrap()
    }

    fn write<const N: usize>(&mut self, sql: &str, params: [i64; N]) -> i64 {
        let mut statement = self.prepare_cached(sql).unwrap();
        assert_eq!(
            statement
                .execute(rusqlite::params_from_iter(params))
                .unwrap(),
            1
        );
        self.last_insert_rowid()
    }

    fn end(self) {
        self.commit().unwrap();
    }
}
