"""What programs for sqlite3 and psycopg do with a connection of quorate."""

from __future__ import annotations

import datetime
import gc
import sqlite3
import time
import types
import warnings
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import quorate
import quorate.sqlite3
import sqlalchemy as sa

import programs


class Point(NamedTuple):
    x: int
    y: int


@pytest.fixture
def points() -> Iterator[None]:
    quorate.register_adapter(Point, lambda point: f"{point.x};{point.y}")
    quorate.register_converter("point", lambda stored: Point(*map(int, stored.split(b";"))))
    yield
    quorate.adapters.clear()
    del quorate.converters["POINT"]


def test_a_script_commits_first_and_names_the_line_of_an_error(url: str, table: str) -> None:
    with quorate.connect(url) as connection, quorate.connect(url, autocommit=True) as other:
        connection.executescript(f"\ufeff-- ;\r\nCREATE TABLE {table} (v TEXT UNIQUE);\r\nSELECT 1;; /* ; */")
        connection.execute(f"INSERT INTO {table} VALUES ('a;')")
        script = f"INSERT INTO {table} VALUES ('é');\n\nINSERT INTO {table} VALUES ('a;'); DROP TABLE {table}"
        with pytest.raises(quorate.IntegrityError, match="line 3 of the script") as caught:
            connection.executescript(script)
        assert caught.value.outcome == quorate.Outcome.UNKNOWN
        assert sorted(other.execute(f"SELECT v FROM {table}")) == [("a;",), ("é",)]
        assert not connection.autocommit and not connection.in_transaction
        connection.begin()
        connection.executescript(f"DELETE FROM {table}; DELETE FROM {table}")
        connection.rollback()
        assert len(other.execute(f"SELECT v FROM {table}").fetchall()) == 2


def test_a_script_runs_on_picodata(standin: str, table: str) -> None:
    with quorate.connect(standin) as connection:
        connection.executescript(f"-- a\nCREATE TABLE {table} (n INT PRIMARY KEY); -- b\nINSERT INTO {table} VALUES (1);")
        assert connection.execute(f"SELECT n FROM {table}").fetchall() == [(1,)]


def test_row_factories_of_sqlite3_and_psycopg(url: str) -> None:
    def by_name(cursor: Any, row: tuple[Any, ...]) -> dict[str, Any]:
        return {column[0]: value for column, value in zip(cursor.description, row)}

    query = 'SELECT 1 AS a, 2 AS "b""c"'
    with quorate.connect(url, row_factory=sqlite3.Row) as connection:
        row = connection.execute(query).fetchone()
        assert isinstance(row, quorate.Row) and (row["A"], row[1], row.keys()) == (1, 2, ["a", 'b"c'])
        for factory, wanted in ((by_name, {"a": 1, 'b"c': 2}), (None, (1, 2))):
            connection.row_factory = factory
            assert connection.execute(query).fetchall() == [wanted] == [connection.pool.query_row(query, row_factory=factory)]
        foreign = types.FunctionType(by_name.__code__.replace(co_name="dict_row"), {"__name__": "psycopg.rows"})
        assert connection.cursor(foreign).execute(query).fetchone() == {"a": 1, 'b"c': 2}


@pytest.mark.usefixtures("points")
def test_adapters_apply_to_every_call(url: str, table: str) -> None:
    class Conforming:
        def __conform__(self, protocol: object) -> str | None:
            return "1;2" if protocol is sqlite3.PrepareProtocol else None

    insert, point = f"INSERT INTO {table} VALUES (?)", Point(1, 2)
    with quorate.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (v TEXT)")
        connection.execute(insert, (point,))
        connection.executemany(insert, [[point], [Conforming()]])
        connection.pool.exec(insert, (point,))
        connection.pool.send_batch([(insert, (point,))])
        quorate.register_adapter(int, lambda number: f"{number};2")
        connection.executemany(insert, [(1,), (1,)])
        if "dqlite" in url:
            connection.execute(f"INSERT INTO {table} VALUES (:point)", {"point": point})
        else:
            with connection.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                copy.write_row((point,))
        assert connection.execute(f"SELECT v FROM {table}").fetchall() == [("1;2",)] * 8


@pytest.mark.usefixtures("points")
def test_converters_follow_declared_types_as_in_sqlite3(dqlite: str) -> None:
    script = """
        CREATE TABLE shape (p point, "q r" POINT(2), t TIMESTAMP, d DATETIME, n INTEGER);
        INSERT INTO shape VALUES ('1;2', NULL, '2024-03-01 10:00:00.5', '2024-03-01', 7);
        CREATE VIEW v AS SELECT p AS renamed FROM shape;
        CREATE VIRTUAL TABLE words USING fts5(w);
        INSERT INTO words VALUES ('a');
        CREATE TABLE numbers (n);
        CREATE INDEX i ON numbers (n);
    """
    moment = datetime.datetime(2024, 3, 1, 10, 0, 0, 500_000)
    with quorate.connect(dqlite, detect_types=quorate.PARSE_DECLTYPES | quorate.PARSE_COLNAMES) as connection:
        connection.executescript(script)
        for query, parameters, wanted in [
            ("SELECT * FROM shape WHERE p = ?; -- all", (Point(1, 2),), (Point(1, 2), None, moment, "2024-03-01", 7)),
            ("SELECT n AS p, p || '' FROM main.shape WHERE n = :n", defaultdict(lambda: 7), (7, "1;2")),
            ("WITH w AS (SELECT * FROM v) SELECT renamed, (SELECT t FROM shape) FROM w", (), (Point(1, 2), moment)),
            ("SELECT count(*) FROM words('b')", (), (0,)),
            ("SELECT count(*) FROM numbers INDEXED BY i", (), (0,)),
            ("SELECT p, bm25(words) FROM shape, words WHERE words MATCH 'a'", (), (Point(1, 2), -1e-06)),
            ("SELECT p FROM shape, words('a')", (), (Point(1, 2),)),
            ('SELECT ? AS "at [timestamp]"', (moment,), (moment,)),
        ]:
            cursor = connection.execute(query, parameters)
            assert cursor.fetchall() == [wanted], query
        assert cursor.description is not None and cursor.description[0][0] == "at"
        with pytest.raises(quorate.ProgrammingError, match="no such column"):
            connection.execute("SELECT nothing_ FROM shape")
        assert connection.execute("SELECT p FROM shape, numbers INDEXED BY i").fetchall() == []
        assert connection.execute("SELECT p FROM shape").fetchone() == (Point(1, 2),)
        connection.pool.exec("DROP VIEW v; DROP TABLE shape; CREATE TABLE shape AS SELECT '1;2' AS p")
        assert connection.execute("SELECT p FROM shape").fetchone() == ("1;2",)


ODD = """
    CREATE TABLE "a""b" (parent REFERENCES z, v, twice AS (v * 2));
    CREATE TABLE z (id INTEGER PRIMARY KEY AUTOINCREMENT, at TIMESTAMP, b BOOLEAN);
    CREATE VIRTUAL TABLE words USING fts5(w);
    INSERT INTO z VALUES (1, '2024-03-01T10:00Z', NULL), (9, 5, 1);
    DELETE FROM z WHERE id = 9;
    INSERT INTO "a""b" VALUES (1, 'it''s'), (1, x'00ff'), (1, 0.1), (1, -9e999), (1, CAST(x'610062' AS TEXT)), (1, NULL);
    INSERT INTO "a""b" VALUES (1, CAST(x'27ff' AS TEXT));
    INSERT INTO words VALUES ('red apple');
    CREATE INDEX i ON z (at);
    CREATE TRIGGER t AFTER INSERT ON z BEGIN DELETE FROM "a""b"; END;
"""


def contents(connection: Any) -> list[Any]:
    queries = (
        'SELECT typeof(v), hex(v) FROM "a""b"',
        "SELECT id, +at, +b FROM z",
        "SELECT w FROM words('apple')",
        "SELECT * FROM sqlite_sequence",
        "SELECT name FROM sqlite_master ORDER BY name",
    )
    return [connection.execute(query).fetchall() for query in queries]


def test_copies_have_the_same_contents(dqlite: str, tmp_path: Path) -> None:
    with quorate.connect(dqlite) as source:
        source.executescript(ODD)
        wanted, script = contents(source), "\n".join(source.iterdump())
        assert list(source.iterdump(filter="i"))[1:-1] == ["CREATE INDEX i ON z (at);"]
        for number, fill in enumerate([lambda target: target.executescript(script), source.backup]):
            with closing(sqlite3.connect(tmp_path / str(number))) as file, quorate.connect(f"{dqlite}_{number}") as copy:
                for target in (file, copy):
                    fill(target)
                    assert contents(target) == wanted
                assert copy.execute("PRAGMA foreign_keys").fetchone() == (1,)
                with pytest.raises(quorate.ProgrammingError, match="empty"):
                    source.backup(copy)
        with quorate.connect(":memory:") as copy:
            copy.deserialize(source.serialize())
            assert contents(copy) == wanted


def test_a_dump_shows_one_moment(dqlite: str) -> None:
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.executescript("CREATE TABLE a AS SELECT 1; CREATE TABLE b AS SELECT 1")
        lines = connection.iterdump()
        next(lines)
        connection.execute("DELETE FROM b")
        assert 'INSERT INTO "b" VALUES(1);' in list(lines)


def test_what_a_server_cannot_do_names_a_way_round(dqlite: str, picodata: str) -> None:
    with quorate.connect(dqlite) as connection, pytest.raises(quorate.NotSupportedError, match="pass it as a parameter"):
        connection.create_function("f", 1, abs)
    with quorate.connect(picodata) as connection, pytest.raises(quorate.NotSupportedError, match="pg_dump"):
        connection.iterdump()
    with pytest.raises(quorate.NotSupportedError, match="row_factory"):
        quorate.connect(picodata, detect_types=quorate.PARSE_DECLTYPES)


def test_executemany_takes_each_row_as_it_is_when_it_is_given(url: str, table: str) -> None:
    def rows(row: Any, key: object) -> Iterator[Any]:
        for row[key] in range(3):
            yield row

    with quorate.connect(url, placeholders="pyformat") as connection:
        connection.execute(f"CREATE TABLE {table} (n INT)")
        connection.executemany(f"INSERT INTO {table} VALUES (%s)", rows([None], 0))
        connection.executemany(f"INSERT INTO {table} VALUES (%(n)s)", rows({}, "n"))
        cursor = connection.execute(f"SELECT n FROM {table}")
        assert cursor.fetchall() == [(0,), (1,), (2,)] * 2
        assert [column.name for column in cursor.description or ()] == ["n"]


def test_blocks_of_a_transaction_nest(url: str, table: str) -> None:
    insert, select = f"INSERT INTO {table} VALUES (?)", f"SELECT n FROM {table} ORDER BY n"
    with quorate.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (n INT UNIQUE)")
        with connection.transaction():
            connection.execute(insert, (1,))
            with pytest.raises(quorate.IntegrityError), connection.transaction():
                connection.execute(insert, (2,))
                connection.execute(insert, (1,))
            with connection.transaction(force_rollback=True), connection.transaction():
                connection.executescript(f"INSERT INTO {table} VALUES (3)")
            with connection.transaction():
                connection.execute(insert, (4,))
            with pytest.raises(quorate.ProgrammingError, match="allows no commit"):
                connection.commit()
            assert connection.pool.query_row(select) is None
        with pytest.raises(KeyError), connection.transaction():
            connection.execute(insert, (5,))
            raise KeyError
        assert not connection.in_transaction and list(connection.pool.query(select)) == [(1,), (4,)]


def test_pyformat_ignores_names_that_the_statement_lacks(url: str) -> None:
    with quorate.connect(url, placeholders="pyformat") as connection:
        assert connection.execute("SELECT %(a)s || '%%'", {"a": "5", "b": object()}).fetchone() == ("5%",)


@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN"])
def test_a_close_warns_only_of_writes_that_it_loses(url: str, table: str, begin: str) -> None:
    def close_after(*statements: str, forget: bool = False) -> int:
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            connection = quorate.connect(url, autocommit=begin == "BEGIN")
            for statement in statements:
                connection.execute(statement)
            if not forget:
                connection.close()
            del connection
        found = [one for one in caught if one.category is quorate.UncommittedWarning]
        assert all(one.filename == __file__ for one in found)
        return len(found)

    gc.collect()
    insert = f"INSERT INTO {table} VALUES (1)"
    assert close_after(begin, f"CREATE TABLE {table} (n INT)", *["COMMIT"] * (begin == "BEGIN" or "dqlite" not in url)) == 0
    assert close_after(begin, insert) == close_after(begin, insert, forget=True) == 1
    assert close_after(begin, insert, "COMMIT", begin, f"SELECT * FROM {table}") == 0
    assert close_after(begin, insert, "ROLLBACK") == 0
    if "dqlite" not in url:
        assert close_after(begin, "SHOW work_mem", f"LOCK {table}", "DECLARE c CURSOR FOR SELECT 1", "FETCH c", "CLOSE c") == 0


def test_a_program_that_ends_without_a_commit_is_told(dqlite: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONWARNINGS", "default")
    program = "import quorate, sys; c = quorate.connect(sys.argv[1]); c.executescript('BEGIN; CREATE TABLE t (n)')"
    for url in (dqlite, ":memory:"):
        assert "uncommitted writes" in programs.start(program, url).communicate(timeout=30)[1]


def test_a_relative_directory_stays_where_it_was_opened(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "inner").mkdir()
    monkeypatch.chdir(tmp_path)
    with quorate.connect("dqlite://./data/app") as first:
        first.execute("CREATE TABLE t (n)")
        monkeypatch.chdir("inner")
        with quorate.connect("dqlite://./data/app") as second:
            assert second.execute("SELECT name FROM sqlite_master").fetchall() == []
        assert b"CREATE TABLE t" in first.serialize()


def test_throwaway_databases_are_apart_and_leave_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with quorate.connect(":memory:") as first, quorate.connect(":memory:") as second:
        first.execute("CREATE TABLE t (n)")
        second.execute("CREATE TABLE t (n)")
        assert len(list(tmp_path.iterdir())) == 2
    engine = sa.create_engine("quorate+dqlite:///:memory:")
    with engine.connect() as one, engine.connect() as other:
        one.exec_driver_sql("CREATE TABLE t (n)")
        assert other.exec_driver_sql("SELECT * FROM t").all() == []
    engine.dispose()
    assert list(tmp_path.iterdir()) == []


def test_the_directory_of_a_killed_process_is_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    program = "import quorate, sys; c = quorate.connect(':memory:', node_process=sys.argv[1]); print(flush=True); input()"
    # The first directory is left to the next process, and the second to the process of its node.
    with quorate.connect(":memory:") as kept:
        before = set(tmp_path.iterdir())
        for process in ("caller", "separate"):
            child = programs.start(program, process)
            programs.line(child)
            assert len(set(tmp_path.iterdir()) - before) == 1
            child.kill()
            child.communicate()
        deadline = time.monotonic() + 20
        while set(tmp_path.iterdir()) != before:
            assert time.monotonic() < deadline
            time.sleep(0.01)
        kept.execute("CREATE TABLE t (n)")


@pytest.mark.parametrize("module", [sqlite3, quorate.sqlite3])
def test_executemany_asks_for_an_iterator_once(module: Any) -> None:
    lines = iter([("a",), ("b",)])

    class Position:
        def __next__(self) -> tuple[str]:
            return next(lines)

    class Lines:
        def __iter__(self) -> Position:
            return Position()

    with closing(module.connect(":memory:")) as db:
        db.execute("CREATE TABLE t (a)")
        db.executemany("INSERT INTO t VALUES (?)", Lines())
        assert db.execute("SELECT a FROM t").fetchall() == [("a",), ("b",)]


def test_a_subclass_of_cursor_may_choose_the_row_factory() -> None:
    plain: Any = quorate.Cursor.row_factory

    class Setting(quorate.Cursor):
        row_factory = plain.setter(lambda self, _: plain.fset(self, quorate.dict_row))

    class Getting(quorate.Cursor):
        row_factory = plain.getter(lambda _: quorate.dict_row)

    with quorate.connect(":memory:") as db:
        for cursor in (Setting(db), Getting(db, quorate.Row)):
            assert cursor.execute("SELECT 1 AS a").fetchall() == [{"a": 1}]
