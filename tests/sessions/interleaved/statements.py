"""The database of the interleavings, and their SQL. Each statement may use `:key`, which is the id of an account."""

ACCOUNTS = 240
# The accounts take some 20 pages, so a write changes some of the pages that a query needs.
SCHEMA = f"""
PRAGMA journal_mode = WAL;
BEGIN;
CREATE TABLE account (id INTEGER PRIMARY KEY, balance CHECK (balance >= 0), pad);
CREATE INDEX balances ON account (balance);
CREATE TABLE audit (id INTEGER PRIMARY KEY AUTOINCREMENT, account, balance);
CREATE TABLE tag (name PRIMARY KEY, n) WITHOUT ROWID;
CREATE TABLE file (id INTEGER PRIMARY KEY, content);
CREATE TABLE churn (id INTEGER PRIMARY KEY, content);
CREATE TABLE extra (a);
CREATE VIRTUAL TABLE note USING fts5 (body);
CREATE VIEW chosen AS SELECT id FROM account WHERE id < 3;
CREATE TRIGGER audits AFTER UPDATE ON account BEGIN INSERT INTO audit VALUES (NULL, new.id, new.balance); END;
CREATE TRIGGER notes AFTER INSERT ON tag BEGIN INSERT INTO note VALUES ('word' || (new.n % 3) || ' tagged'); END;
WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < {ACCOUNTS})
    INSERT INTO account SELECT x, 100 + x % 7, printf('%.300c', 'p') FROM c;
INSERT INTO note SELECT 'word' || (id % 3) || ' first' FROM account WHERE id < 10;
INSERT INTO file VALUES (0, printf('%.300000c', 'a')), (1, CAST(printf('%.900000c', 'b') AS BLOB));
COMMIT;
"""
OVERFLOW = "abs(-9223372036854775807 - (id > 0))"

POINT = "SELECT * FROM account WHERE id = :key"
READS = (
    POINT,
    POINT,
    "SELECT count(*), sum(balance), sum(length(pad)) FROM account",
    "SELECT id, balance FROM account WHERE balance > 105 ORDER BY balance, id",
    "SELECT * FROM audit ORDER BY id DESC LIMIT 3",
    "SELECT * FROM sqlite_sequence",
    "SELECT * FROM tag WHERE name LIKE 'TAG%' ORDER BY name",
    "SELECT rowid, highlight(note, 0, '[', ']') FROM note WHERE note MATCH 'word' || (:key % 3) ORDER BY rowid",
    # FTS5 keeps a transaction's new terms in memory, and this reads no page that their rows have changed.
    "SELECT count(*) FROM note WHERE note MATCH 'word*'",
    "SELECT id, length(content) FROM churn",
    "SELECT name FROM sqlite_master ORDER BY name",
    f"SELECT CASE id WHEN :key * 2 THEN {OVERFLOW} ELSE balance END FROM account ORDER BY id",
    "PRAGMA user_version",
    # These take no snapshot.
    "SELECT :key",
    "SELECT * FROM missing",
)
READS_OF_CHANGING_SCHEMA = ("SELECT * FROM extra ORDER BY rowid", "SELECT * FROM chosen ORDER BY 1")
LARGE_READS = (
    "SELECT content FROM file WHERE id = :key % 2",
    "SELECT sum(balance), zeroblob(262100 + :key * :key * 80) FROM account",
    "SELECT content, balance FROM file, account WHERE file.id = 0 AND account.id = :key",
    "SELECT balance, zeroblob((id >= :key) * 300000) FROM account WHERE id <= :key + :key % 2 ORDER BY id",
    f"SELECT zeroblob(300000), CASE WHEN id > :key THEN {OVERFLOW} END FROM account WHERE id >= :key ORDER BY id",
    "SELECT content, id, content FROM file ORDER BY id",
    "SELECT id, balance, pad, pad, pad, pad, pad FROM account ORDER BY id",
    "SELECT id, balance, zeroblob(:key * 100) FROM account ORDER BY id",
    f"SELECT balance, zeroblob(4000), CASE id WHEN :key * 2 THEN {OVERFLOW} END FROM account ORDER BY id",
)

UPDATE_ALL = "UPDATE account SET balance = balance + 1 WHERE id % 5 = :key % 5"
WRITES = (
    UPDATE_ALL,
    "UPDATE account SET balance = balance + 3 WHERE id = :key",
    "UPDATE account SET balance = balance + 1 WHERE id = :key RETURNING balance",
    "UPDATE account SET balance = 0 WHERE id = -:key",
    "REPLACE INTO account VALUES (:key, :key, printf('%.*c', :key * 30, 'r'))",
    "DELETE FROM account WHERE id BETWEEN :key AND :key + 12",
    "DELETE FROM audit",
    "INSERT INTO tag VALUES ('tag' || (:key % 9), :key) ON CONFLICT DO UPDATE SET n = n + 1",
    "INSERT INTO note VALUES ('word' || (:key % 3) || ' later')",
    "DELETE FROM note WHERE rowid % 7 = :key % 7",
    "INSERT INTO note (note) VALUES ('optimize')",
    "UPDATE file SET content = printf('%.300000c', char(65 + :key % 26)) WHERE id = 0",
    "DELETE FROM churn",
    # These fail after they have changed some rows.
    *(
        f"UPDATE OR {resolution} account SET balance = :key + 2 - id WHERE id BETWEEN :key AND :key + 20"
        for resolution in ("ABORT", "FAIL", "ROLLBACK")
    ),
)
# More than the 1,000 pages after which both sides checkpoint, and than a transaction's cache holds.
CHECKPOINT = "REPLACE INTO churn VALUES (1, zeroblob(4200000 + :key))"
SCHEMA_CHANGES = (
    ("DROP TABLE extra", "CREATE TABLE extra AS SELECT balance AS a, id FROM account WHERE id < 4"),
    ("ALTER TABLE extra ADD COLUMN added DEFAULT 5", "INSERT INTO extra (a) VALUES (:key)"),
    ("DROP VIEW chosen", "CREATE VIEW chosen AS SELECT n, name FROM tag"),
    ("DROP VIEW chosen", "CREATE VIEW chosen AS SELECT max(balance) FROM account"),
    ("DROP INDEX balances", "CREATE INDEX balances ON account (balance DESC)"),
    ("PRAGMA user_version = 7",),
    ("VACUUM",),
)
# State that changes what a query returns, and that no page of the database shows.
PRIVATE_STATE = ("CREATE TEMP TABLE IF NOT EXISTS churn AS SELECT 9 AS id, 'mine' AS content", "PRAGMA case_sensitive_like = 1")
