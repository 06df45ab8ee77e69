"""UUIDs and times on dqlite, beside the forms in which other programs store them."""

import copy
import pickle
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from itertools import product
from uuid import UUID

import pytest
import quorate

ID = UUID("6f1c0a52-93d4-4b7e-8a11-5c2e9d7b3f60")
DAY = datetime(2024, 3, 1, tzinfo=UTC)
LATER = [DAY + timedelta(microseconds=n) for n in range(1, 1100)]
SHORT = ["2024-03-01" + clock for clock in ("", " 00:00:00", " 10:00:01", " 10:00:01.250000")]


@pytest.fixture
def db(dqlite):
    with quorate.connect(dqlite, autocommit=True) as connection:
        yield connection


@pytest.mark.parametrize("key", ["", ", UNIQUE (v)", ", UNIQUE (n, v)"])
@pytest.mark.parametrize(
    ("value", "forms", "others"),
    [
        (ID, [ID.hex, ID.hex.upper(), ID.bytes, str(ID).upper()], [UUID(int=n) for n in range(1100)]),
        (DAY, [*SHORT[:2], "2024-03-01 00:00", "2024-03-01T00:00:00.000Z", 1709251200], LATER),
    ],
    ids=["uuid", "time"],
)
def test_in_another_form_a_uuid_is_refused_and_a_time_is_found(db, key, value, forms, others):
    db.execute(f"CREATE TABLE t (n INTEGER, v{key})")
    insert, count = "INSERT INTO t VALUES (1, ?)", "SELECT count(*) FROM t AS a WHERE n = ? AND a.v IS ?"
    db.execute(insert, forms[:1])
    db.executemany(insert, zip(others))
    for before, form in zip(forms, forms[1:] + forms[:1]):
        db.execute("DELETE FROM t WHERE v = ?", [before])
        assert db.execute(count, [1, value]).fetchone() == (0,)
        db.execute(insert, [form])
        assert db.execute(count, [1, others[0]]).fetchone() == (1,)
        assert db.execute("SELECT count(*) FROM t WHERE v IS ? OR v IS ?", [value, form]).fetchone() == (1,)
        if value is DAY:
            assert db.execute(count, [1, value]).fetchone() == (1,)
            assert not key or db.execute(f"{insert} ON CONFLICT DO NOTHING", [value]).rowcount == 0
            continue
        with pytest.raises(quorate.DataError, match=r"parameter 2: t\.v has this"):
            db.execute(count, [1, value])
    if value is DAY:
        return
    with pytest.raises(quorate.DataError, match="different format"):
        db.execute("SELECT max(n + 1) FROM t WHERE n = ? AND v IS ?", [1, value])
    if key == ", UNIQUE (v)":
        with pytest.raises(quorate.DataError, match="different format"):
            db.executemany(f"{insert} ON CONFLICT DO NOTHING", zip([*others[:300], value]))


def test_a_long_list_finds_what_its_members_do(dqlite):
    # Otherwise a local time is refused beside those of this table.
    with quorate.connect(dqlite, autocommit=True, sqlite_values=True) as db:
        check_long_lists(db)


def check_long_lists(db):
    db.execute("CREATE TABLE t (at DATETIME UNIQUE)")
    clocks = ["00:00", "10:05", "00:00:00", "00:00:00.000", "10:05:00", *(f"10:05:07.5{'0' * n}" for n in range(9))]
    texts = map("".join, product(["2024-03-01"], " T", clocks, ["", "Z", "+00:00", "+05:00"]))
    db.executemany("INSERT INTO t VALUES (?)", zip([*texts, SHORT[0], 1709251200, "never", None]))
    (read,) = db.execute("SELECT at FROM t WHERE at = ?", SHORT[:1]).fetchone()
    times = [DAY + timedelta(seconds=n) for n in (0, 36300, 36307.5)]
    times += [read, *(one.replace(tzinfo=timezone(timedelta(hours=5))) for one in times)]
    for time, operator, other in product(times, ["IN", "NOT IN"], ["never", None]):
        sql = f"SELECT +at FROM t WHERE at {operator} (?{{}}) ORDER BY 1"
        short, long = (db.execute(sql.format(", ?" * n), [time] + [other] * n).fetchall() for n in (1, 50))
        assert short == long and (len(short) > 1 or (operator, other) == ("NOT IN", None)), time


@pytest.mark.parametrize("stored", SHORT)
@pytest.mark.parametrize("kind", ["DATE", "DATETIME"])
def test_a_time_that_was_read_is_like_its_copies_and_finds_its_row(db, stored, kind):
    db.execute(f"CREATE TABLE t (at {kind} UNIQUE)")
    db.execute("INSERT INTO t VALUES (?)", [stored])
    (read,) = db.execute("SELECT at FROM t").fetchone()
    is_day = (stored, kind) == (SHORT[0], "DATE")
    assert type(read) is (date if is_day else datetime)
    copies = (read, read + timedelta(), copy.deepcopy(read), pickle.loads(pickle.dumps(read)))
    (sent,) = {db.execute("SELECT ?", [one]).fetchone()[0] for one in copies}
    assert (sent == stored) == is_day
    for one in copies:
        assert db.execute("SELECT at = ?1, at >= ?1, at > ?1 FROM t", [one]).fetchall() == [(1, 1, 0)]
    assert db.executemany("INSERT OR IGNORE INTO t VALUES (?)", zip(copies)).rowcount == 0


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT n FROM own WHERE id = ? AND n IN (SELECT n FROM other)",
        "SELECT n FROM other WHERE n IN (SELECT n FROM own WHERE (id = ?))",
        "WITH other AS (SELECT * FROM own) SELECT n FROM other WHERE id = ?",
        "SELECT n FROM other WHERE id = ?1 OR id = replace(?1, '-', '')",
    ],
)
def test_a_uuid_that_finds_its_row_is_accepted(db, sql):
    for table, stored in (("own", ID), ("other", ID.hex)):
        db.execute(f"CREATE TABLE {table} (n, id UNIQUE)")
        db.execute(f"INSERT INTO {table} VALUES (1, ?)", [stored])
    assert db.execute(sql, [ID]).fetchall() == [(1,)]


@pytest.mark.parametrize(
    "condition",
    [
        "tenant = ? AND (at, n) > (?, ?)",
        "(at, n) > (?, ?) AND tenant = ?",
        "(at, n) > (?, ?) AND tenant = 7",
        "(at, n) > ($1, $2) AND tenant = $3",
    ],
)
def test_a_page_takes_the_form_of_its_own_rows_without_an_index(db, condition):
    db.execute("CREATE TABLE t (n INTEGER PRIMARY KEY, tenant INT, at DATETIME)")
    db.execute("CREATE INDEX by_tenant ON t (tenant)")
    db.executemany("INSERT INTO t (tenant, at) VALUES (?, ?)", [(7, SHORT[1]), (7, SHORT[1]), (2, DAY)])
    values = [7] * condition.startswith("tenant") + [DAY, 1] + [7] * condition.endswith(("?", "$3"))
    assert db.execute(f"SELECT n FROM t WHERE {condition} ORDER BY n LIMIT 5", values).fetchall() == [(2,)]


def test_the_plan_for_the_forms_of_a_time_expects_several_rows(db):
    db.execute("CREATE TABLE t (day DATETIME NOT NULL, k INT NOT NULL, v INT, UNIQUE (day, k))")
    db.executemany("INSERT INTO t VALUES (?, 1, ?)", zip([SHORT[0], SHORT[1], str(DAY)], [0, 2, 1]))
    assert db.execute("SELECT v FROM t WHERE day = ? AND k = 1 ORDER BY v DESC", [DAY]).fetchall() == [(2,), (1,), (0,)]
    assert db.execute("UPDATE t SET v = 9 WHERE day = ? AND k = 1", [DAY]).rowcount == 3


def test_a_column_with_several_forms_of_a_time(db):
    db.execute("CREATE TABLE t (n INTEGER PRIMARY KEY, at DATETIME)")
    db.executemany("INSERT INTO t (at) VALUES (?)", zip([DAY, *SHORT[:2]] * 2))
    for test in ("at IS ?", "(at, 1) = (?, 1)", "? BETWEEN at AND at"):
        assert db.execute(f"SELECT count(*) FROM t WHERE {test}", [DAY]).fetchone() == (6,)
    with pytest.raises(quorate.DataError, match="different formats"):
        db.execute("SELECT n FROM t WHERE CASE at WHEN ? THEN 1 END", [DAY])


@pytest.mark.parametrize("index", ["n", "at", "who, at"])
@pytest.mark.parametrize("odd", ["2024-03-01T00:00:00Z", 1709251200])
def test_the_form_of_another_row_changes_no_order(db, index, odd):
    db.execute("CREATE TABLE t (n, who, at DATETIME)")
    db.execute(f"CREATE INDEX i ON t ({index})")
    db.executemany("INSERT INTO t VALUES (?, ?, ?)", [(1, "me", DAY - timedelta(1)), (2, "me", LATER[0]), (3, "you", odd)])
    assert db.execute("SELECT n FROM t WHERE who = 'me' AND (at, n) > (?, 0)", [DAY]).fetchall() == [(2,)]


@pytest.mark.parametrize("key", ["at", "n, at", "at, n"])
@pytest.mark.parametrize("stored", SHORT[:2])
def test_a_foreign_key_takes_the_form_of_its_parent(db, key, stored):
    db.execute(f"CREATE TABLE parent (n, at DATE, PRIMARY KEY ({key}))")
    db.execute(f"CREATE TABLE child (n, at DATE UNIQUE, FOREIGN KEY ({key}) REFERENCES parent)")
    db.execute("INSERT INTO parent VALUES (1, ?)", [stored])
    db.execute("INSERT INTO child VALUES (?, ?)", [1, DAY])
    assert db.execute("SELECT n FROM parent NATURAL JOIN child").fetchall() == [(1,)]
    assert db.execute("SELECT n FROM parent WHERE (n, at) IN (VALUES (?, ?))", [1, DAY]).fetchall() == [(1,)]


COLUMNS = [
    "?1 BETWEEN at AND end",
    't.at = ?1 /* a "comment" */',
    "at IS NOT DISTINCT FROM ?1",
    '?1 <= t."end"',
    "CASE WHEN ?1 BETWEEN at AND end THEN end END",
    "(at, 1) = (?1, 1)",
    "at > ?1 IS NULL",
    "(SELECT max(at >= ?1) FROM t)",
    "at < ?1 OR window",
    "at < ?1 AND end NOT LIKE '2'",
]


@pytest.mark.parametrize(
    "frame",
    [
        "SELECT {0} FROM t",
        "SELECT DISTINCT {0}, 1, {0}\nFROM t UNION SELECT 1, {0}, 3 FROM t",
        "SELECT * FROM (SELECT {0} FROM t)",
        "WITH w AS (SELECT ALL {0} FROM t) SELECT * FROM w",
        "UPDATE t SET window = 1 RETURNING at, {0};",
    ],
)
def test_a_result_column_has_the_name_that_it_has_with_a_string(db, frame):
    db.execute("CREATE TABLE t (at DATE, end DATE, window)")
    db.execute("INSERT INTO t VALUES (?1, ?1, 0)", SHORT[:1])
    for column, alias, value in product(COLUMNS, ["", " AS a", " a", " 'a'", " end", ' "a"'], [DAY, Decimal("1.5")]):
        sql = frame.format(column + alias)
        wanted, found = ([name for name, *_ in db.execute(sql, [one]).description] for one in ("text", value))
        assert found == wanted, sql


@pytest.mark.parametrize("key", ["", "UNIQUE"])
@pytest.mark.parametrize("odd", ["2024-03-01T00:00:00Z", "2024-03-01T00:00:00.000", "2024-03-01T00:00", "2024-03-01 00:00:00Z"])
def test_a_time_that_was_read_in_an_odd_form_finds_each_form(db, odd, key):
    db.execute(f"CREATE TABLE t (at DATETIME {key})")
    (read,) = db.execute("INSERT INTO t VALUES (?) RETURNING at", [odd]).fetchone()
    tests = ["at = ?1", "NOT at <> ?1", "at IS ?1", "at IN (?1, 0)", f"at IN (?1{', ?1' * 9})", "(at, 1) = (?1, 1)"]
    for forms in ([odd], SHORT[:1], ["2024-03-01 00:00:00+00:00"], [odd, *SHORT[:2]]):
        db.execute("DELETE FROM t")
        db.executemany("INSERT INTO t VALUES (?)", zip([*forms, LATER[0]]))
        for test in tests:
            assert db.execute(f"SELECT count(*) FROM t WHERE {test}", [read]).fetchone() == (len(forms),), (forms, test)


@pytest.mark.parametrize("key", ["(at)", "(room, at)", "(at, room)", "(room, at) WHERE t.id > 0 -- where", "(at) WHERE id > 0"])
@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO t VALUES (3, 7, ?)",
        "UPDATE t SET at = ? WHERE id = 2",
        "UPDATE t AS a SET at = ?, room = 7 WHERE a.id = 2",
        "UPDATE main.t SET at = (?) WHERE room = 7 AND at IS NULL",
    ],
)
def test_equal_times_are_one_key(db, key, sql):
    db.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, room, at DATE)")
    db.execute(f"CREATE UNIQUE INDEX i ON t {key}")
    for first in (DAY, SHORT[0]):
        db.execute("DELETE FROM t")
        db.execute("INSERT INTO t VALUES (1, 7, ?), (2, 7, NULL)", [first])
        with pytest.raises(quorate.IntegrityError):
            db.execute(sql, [DAY])
    # A program can still give a row the driver's form.
    assert db.execute("UPDATE t SET at = ? WHERE id = 1 RETURNING +at", [DAY]).fetchall() == [(str(DAY),)]


@pytest.mark.parametrize("other", [SHORT[0], "2024-03-01T00:00:00Z", 1709251200])
@pytest.mark.parametrize(("key", "k"), [("at, k", "lower('B')"), ("at, lower(k)", "'b'")])
def test_a_row_with_another_key_does_not_choose_the_form(db, other, key, k):
    db.executescript(f"CREATE TABLE t (id INTEGER PRIMARY KEY, at DATE, k); CREATE UNIQUE INDEX i ON t ({key})")
    db.execute("INSERT INTO t VALUES (1, ?, 'a')", [other])
    db.execute(f"INSERT INTO t VALUES (2, ?, {k})", [DAY])
    assert db.execute("SELECT +at FROM t ORDER BY id").fetchall() == [(other,), (str(DAY),)]


def test_the_form_of_a_row_counts_before_that_of_its_parent(db):
    db.execute("PRAGMA foreign_keys = 0")
    db.execute("CREATE TABLE parent (at DATE PRIMARY KEY)")
    db.execute("CREATE TABLE t (at DATE PRIMARY KEY REFERENCES parent, until DATE, CHECK (until >= at))")
    db.execute("INSERT INTO t VALUES (?1, ?1)", [DAY])
    db.execute("INSERT INTO parent VALUES (?)", SHORT[:1])
    db.execute("REPLACE INTO t VALUES (?1, ?1)", [DAY])
    assert db.execute("SELECT +at, +until FROM t").fetchall() == [(str(DAY), str(DAY))]


def test_a_key_that_a_batch_has_given_up_does_not_choose_the_form(db):
    db.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, at DATETIME UNIQUE)")
    db.execute("INSERT INTO t VALUES (1, '2024-02-29T00:00:00Z'), (2, '2024-03-01T00:00:00Z')")
    db.executemany("UPDATE t SET at = ? WHERE id = ?", [(DAY + timedelta(hours=1), 2), (DAY, 1)])
    assert db.execute("SELECT id FROM t ORDER BY at").fetchall() == [(1,), (2,)]


@pytest.mark.parametrize("test", ["(k, at) IN (VALUES (?, ?))", "(k, at) = (?, ?)", "(at, k) IS (?2, ?1)"])
def test_a_key_means_the_row_in_its_own_form_beside_the_same_instant(db, test):
    db.execute("CREATE TABLE t (k, at DATETIME, PRIMARY KEY (k, at))")
    db.executemany("INSERT INTO t VALUES (?, ?)", [(1, SHORT[0]), (1, SHORT[1]), (1, str(DAY)), (2, SHORT[0])])
    for row, *key in [(3, 1, DAY), (4, 2, DAY)]:
        assert db.execute(f"SELECT rowid FROM t WHERE {test}", key).fetchall() == [(row,)]


def test_a_page_takes_no_form_by_guess(db):
    db.execute("CREATE TABLE t (n INTEGER PRIMARY KEY, at DATETIME)")
    db.execute("CREATE INDEX i ON t (at)")
    db.executemany("INSERT INTO t (at) VALUES (?)", zip([SHORT[2] + ".000000", SHORT[2]]))
    last = db.execute("SELECT at, n FROM t WHERE n = 1").fetchone()
    with pytest.raises(quorate.DataError, match="convert-times"):
        db.execute("SELECT n FROM t WHERE (at, n) < (?, ?)", last)
