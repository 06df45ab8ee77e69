"""UUIDs and times on dqlite, beside the forms in which other programs store them."""

import copy
import pickle
from datetime import datetime, timedelta, timezone
from itertools import product
from uuid import UUID

import pytest
import quorate

ID = UUID("6f1c0a52-93d4-4b7e-8a11-5c2e9d7b3f60")
DAY = datetime(2024, 3, 1, tzinfo=timezone.utc)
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
def test_only_the_value_itself_is_a_reason_to_refuse(db, key, value, forms, others):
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
        with pytest.raises(quorate.DataError, match=r"parameter 2: t\.v has this"):
            db.execute(count, [1, value])
    with pytest.raises(quorate.DataError, match="different format"):
        db.execute("SELECT max(n + 1) FROM t WHERE n = ? AND v IS ?", [1, value])
    if key == ", UNIQUE (v)":
        with pytest.raises(quorate.DataError, match="different format"):
            db.executemany(f"{insert} ON CONFLICT DO NOTHING", zip([*others[:300], value]))


def test_a_long_list_finds_what_its_members_do(db):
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
def test_a_time_that_was_read_is_written_back_and_finds_each_form(db, stored):
    db.execute("CREATE TABLE t (at DATE)")
    db.execute("INSERT INTO t VALUES (?)", [stored])
    (read,) = db.execute("SELECT at FROM t").fetchone()
    plain = read + timedelta()
    assert type(read) is datetime and read.tzinfo is timezone.utc
    copies = [copy.deepcopy(read), pickle.loads(pickle.dumps(read))] if read.fold else []
    assert {db.execute("SELECT ?", [one]).fetchone() for one in [read, *copies]} == {(stored,)}
    db.execute("INSERT INTO t VALUES (?)", [plain])
    assert db.execute("SELECT at = ?1, at >= ?1, at > ?1 FROM t", [read]).fetchall() == [(1, 1, 0)] * 2
    # Such rows are what a program has copied with an earlier release.
    for name, key in (("one", "at"), ("first", "at, n"), ("second", "n, at")):
        db.execute(f"CREATE TABLE {name} (n, at DATE, UNIQUE ({key}))")
        insert = f"INSERT OR IGNORE INTO {name} VALUES (?, ?)"
        assert [db.execute(insert, [1, one]).rowcount for one in (plain, read)] == [1, 0]
        assert db.executemany(insert, [(1, DAY + timedelta(1)), (1, read)]).rowcount == 1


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
