"""The backend in one process: its settings, its values, and what it does when a connection or a leader is lost."""

from __future__ import annotations

import datetime
import itertools
import os
import subprocess
import threading

import programs
import pytest
from clusters import Cluster
from django.core.exceptions import ImproperlyConfigured
from django.db import OperationalError, connections, transaction

import quorate

_names = itertools.count()


def backend(name, engine="quorate.django", **options):
    alias = f"db{next(_names)}"
    settings = {"default": {"ENGINE": engine, "NAME": name, "OPTIONS": options}}
    connections.settings[alias] = connections.configure_settings(settings)["default"]
    return connections[alias]


def run(database, sql, *parameters):
    with database.cursor() as cursor:
        return cursor.execute(sql, parameters).fetchall()


def atomic(database):
    return transaction.atomic(database.alias)


@pytest.fixture(scope="module")
def node():
    cluster = Cluster("dqlite", 1)
    yield cluster
    cluster.end()


@pytest.fixture
def url(node):
    found = node.url.replace("/test", f"/test{next(_names)}")
    with quorate.Pool(found) as pool:
        pool.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, n UNIQUE)")
    return found


def numbers(url):
    return [n for (n,) in run(backend(url), "SELECT n FROM t ORDER BY n")]


def test_a_transaction_goes_on_after_the_death_of_the_leader():
    cluster = Cluster("dqlite", 3)
    try:
        run(backend(cluster.url), "CREATE TABLE t (n)")
        database = backend(cluster.url, exactly_once=True)
        with atomic(database):
            run(database, "INSERT INTO t VALUES (1)")
            cluster.tell(f"kill {cluster.tell('leader')}")
            run(database, "INSERT INTO t SELECT n + 1 FROM t")
        assert numbers(cluster.url) == [1, 2]
    finally:
        cluster.end()


def test_transactions_that_read_first_take_turns(url):
    alias = backend(url).alias

    def count_up():
        for _ in range(15):
            with transaction.atomic(alias):
                [(count,)] = run(connections[alias], "SELECT count(*) FROM t")
                run(connections[alias], "INSERT INTO t (n) VALUES (%s)", count)
        connections[alias].close()

    threads = [threading.Thread(target=count_up) for _ in range(4)]
    for step in ("start", "join"):
        for thread in threads:
            getattr(thread, step)()
    assert numbers(url) == list(range(60))


def test_raw_sql_gives_the_values_that_it_gives_on_sqlite3():
    def seen(database):
        run(database, "CREATE TABLE v (a bool, b date, c time, d datetime, e timestamp, f text, g blob)")
        moment = datetime.datetime(2024, 3, 1, 10, 30, 0, 250)
        values = True, moment.date(), "10:30", moment, None, moment, bytearray(2)
        run(database, f"INSERT INTO v VALUES ({'%s, ' * 6} %s)", *values)
        query = 'SELECT *, max(d), f AS "f [datetime]" FROM v'
        with database.chunked_cursor() as cursor:
            found = [run(database, query), list(cursor.execute(query)), cursor.description]
        found.append(run(database, "UPDATE v SET f = %s RETURNING *", "a\0b"))
        run(database, "DROP TABLE v")
        run(database, "CREATE TABLE v AS SELECT 1 a, 2 b, 3 c, 4 d, 5 e, NULL f, 7 g")
        return repr([*found, run(database, query)])

    assert seen(backend(":memory:")) == seen(backend(":memory:", engine="django.db.backends.sqlite3"))


def test_a_forked_child_gets_a_connection_of_its_own(url):
    database = backend(url)
    run(database, "INSERT INTO t (n) VALUES (1)")
    child = os.fork()
    if child == 0:
        try:
            run(database, "INSERT INTO t (n) VALUES (2)")
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    assert run(database, "SELECT n FROM t") == [(1,), (2,)]


def test_a_schema_with_the_functions_can_be_copied():
    with quorate.connect(":memory:", autocommit=True) as source, quorate.connect(":memory:") as target:
        source.execute("CREATE TABLE t (a CHECK (a REGEXP '.'), b AS (reverse(a)), c AS (lpad(a, 3, '-')) STORED)")
        source.execute("CREATE INDEX i ON t (md5(a))")
        source.execute("INSERT INTO t VALUES ('xy')")
        target.deserialize(source.serialize())
        assert target.execute("SELECT * FROM t").fetchall() == [("xy", "yx", "-xy")]


def test_options_hold_on_each_connection(url):
    name = f"{url}?on_connect=PRAGMA%20recursive_triggers=1"
    database = backend(name, timeout=20, init_command="PRAGMA journal_mode=WAL; PRAGMA cache_size=77;")
    for _ in range(2):
        assert run(database, "SELECT * FROM pragma_cache_size, pragma_recursive_triggers") == [(77, 1)]
        database.close()


@pytest.mark.parametrize(
    ("name", "options", "words"),
    [
        ("postgres://db/site", {}, "must be a path"),
        (":memory:", {"dial": print}, "is for the driver"),
        (":memory:", {"join": "127.0.0.1:1"}, "belongs into the connection"),
    ],
)
def test_wrong_settings_are_named(name, options, words):
    with pytest.raises(ImproperlyConfigured, match=words):
        backend(name, **options).ensure_connection()


def test_a_stock_server_is_refused(tmp_path, capfd):
    address = programs.address()
    command = ["dqlite-demo", "--api", programs.address(), "--db", address, "--dir", tmp_path]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        try:
            with pytest.raises(OperationalError):
                run(backend(f"dqlite://{address}/site"), "SELECT * FROM sqlite_master")
            assert "use the driver" in capfd.readouterr().err
        finally:
            process.kill()


def test_the_package_does_not_import_django():
    assert programs.run("import sys, quorate, quorate.sqlite3; print('django' in sys.modules)") == "False\n"


def test_a_file_of_sqlite_is_left_alone(tmp_path):
    run(backend(tmp_path / "db", engine="django.db.backends.sqlite3"), "CREATE TABLE t (n)")
    with pytest.raises(OperationalError) as refusal:
        backend(tmp_path / "db").ensure_connection()
    assert "quorate restore" in refusal.value.__cause__.__notes__[0]
