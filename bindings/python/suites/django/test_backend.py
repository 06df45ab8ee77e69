"""The backend in one process: its settings, its values, and what it does when a connection or a leader is lost."""

from __future__ import annotations

import datetime
import itertools
import os
import socket
import subprocess
import threading
from contextlib import closing, suppress

import programs
import pytest
from clusters import Cluster
from django.core.exceptions import ImproperlyConfigured
from django.db import DatabaseError, IntegrityError, NotSupportedError, OperationalError, connections, transaction
from dqlite_testing import wire

import quorate

_names = itertools.count()
# The end of the header of OPEN (engine/src/extensions.h).
NATIVE_OPEN, PLAIN_OPEN = (wire.header(0, wire.OPEN, extra=extra)[4:] for extra in (wire.OPENS_NATIVE, 0))
ENDLESS = "WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT max(x) FROM c"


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


class Line:
    """Relays the connections of a pool, and cuts them as the death of a leader does."""

    def __init__(self):
        self.sockets = []
        # The next request that contains this is the last on its connection, and whether it still reaches the node.
        self.last, self.arrives = None, False
        # Whether a request for the native protocol reaches the node. Otherwise it answers as earlier releases do.
        self.is_native = True

    def dial(self, address, _):
        host, port = address.rsplit(":", 1)
        (ours, near), far = socket.socketpair(), socket.create_connection((host, int(port)))
        self.sockets += [near, far]
        is_last = threading.Event()
        for ends in ((near, far, True, is_last), (far, near, False, is_last)):
            threading.Thread(target=self._relay, args=ends, daemon=True).start()
        return ours

    def _relay(self, source, target, is_request, is_last):
        with suppress(OSError):
            while data := source.recv(1 << 16):
                if is_request and self.last is not None and self.last in data:
                    self.last = None
                    is_last.set()
                if is_last.is_set() and not (is_request and self.arrives):
                    break
                target.sendall(data if self.is_native or not is_request else data.replace(NATIVE_OPEN, PLAIN_OPEN))
        self._shut(source, target)

    def cut(self):
        self._shut(*self.sockets)

    @staticmethod
    def _shut(*sockets):
        for one in sockets:
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def line():
    return Line()


@pytest.fixture
def url(node):
    found = node.url.replace("/test", f"/test{next(_names)}")
    with quorate.Pool(found) as pool:
        pool.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, n UNIQUE)")
    return found


def numbers(url):
    return [n for (n,) in run(backend(url), "SELECT n FROM t ORDER BY n")]


def test_a_transaction_goes_on_after_its_connection_is_lost(url, line):
    database = backend(url, dial=line.dial)
    with atomic(database):
        run(database, "INSERT INTO t (n) VALUES (%s)", 1)
        with pytest.raises(IntegrityError), atomic(database):
            run(database, "INSERT INTO t (n) VALUES (2)")
            run(database, "INSERT INTO t (n) VALUES (1)")
        database.cursor().executemany("INSERT INTO t (n) VALUES (%(n)s)", ({"n": n} for n in (3, 4)))
        line.cut()
        assert run(database, "SELECT sum(n) FROM t") == [(8,)]
        line.cut()
        run(database, "INSERT INTO t (n) VALUES (5)")
        assert numbers(url) == []
        line.cut()
    assert numbers(url) == [1, 3, 4, 5]


@pytest.mark.parametrize("seen", ["rows", "rowcount", "lastrowid", "error", "nothing"])
def test_a_transaction_fails_only_if_it_has_seen_what_has_changed(url, line, seen):
    database, other = backend(url, dial=line.dial), backend(url)
    run(other, "INSERT INTO t (n) VALUES (0)")
    has_failed = False
    with suppress(OperationalError), atomic(database), database.cursor() as cursor:
        cursor.execute("INSERT INTO t (n) VALUES (1)")
        if seen == "lastrowid":
            assert cursor.lastrowid == 2
        elif seen == "error":
            with pytest.raises(IntegrityError), atomic(database):
                cursor.execute("INSERT INTO t (n) VALUES (0)")
        elif seen != "nothing":
            cursor.execute("SELECT n FROM t" if seen == "rows" else "UPDATE t SET n = n WHERE n < 5")
        line.cut()
        run(other, "INSERT INTO t (n) VALUES (7)")
        run(other, "DELETE FROM t WHERE n = 0")
        try:
            cursor.execute("INSERT INTO t (n) VALUES (2)")
        except OperationalError as error:
            has_failed = True
            assert "met other data" in str(error)
            # A program that goes on must not write outside of its transaction.
            with pytest.raises(OperationalError, match="roll it back"):
                cursor.execute("INSERT INTO t (n) VALUES (3)")
    assert (has_failed, numbers(url)) == ((False, [1, 2, 7]) if seen == "nothing" else (True, [7]))
    assert run(database, "SELECT 1") == [(1,)]


def test_a_migration_is_not_run_again_with_foreign_keys_on(url, line):
    database = backend(url, dial=line.dial)
    run(backend(url), "CREATE TABLE child (parent REFERENCES t ON DELETE CASCADE)")
    run(database, "INSERT INTO t VALUES (1, 1)")
    run(database, "INSERT INTO child VALUES (1)")
    assert database.disable_constraint_checking()
    with pytest.raises(OperationalError), atomic(database):
        line.cut()
        run(database, "DELETE FROM t")
    assert run(backend(url), "SELECT * FROM child") == [(1,)]


def test_a_large_transaction_is_not_kept(url, line):
    database = backend(url, dial=line.dial)
    with pytest.raises(OperationalError, match="nothing of"), atomic(database):
        for _ in range(17):
            run(database, "SELECT length(%s)", bytes(1 << 20))
        line.cut()
        run(database, "INSERT INTO t (n) VALUES (1)")
    assert numbers(url) == []


@pytest.mark.parametrize("arrives", [False, True])
@pytest.mark.parametrize("exactly_once", [False, True])
def test_a_lost_commit_is_settled_or_reported_and_never_made_twice(url, line, exactly_once, arrives):
    # Without the cache, each request has its text.
    database, has_failed = backend(url, dial=line.dial, exactly_once=exactly_once, statement_cache=0), False
    run(database, "INSERT INTO t (n) VALUES (0)")
    try:
        with atomic(database):
            run(database, "UPDATE t SET n = n + 1")
            line.last, line.arrives = b"COMMIT", arrives
    except OperationalError as error:
        has_failed = True
        assert error.__cause__.outcome == quorate.Outcome.UNKNOWN
    assert line.last is None
    assert (has_failed, numbers(url)) == ((False, [1]) if exactly_once else (True, [int(arrives)]))
    assert database.introspection.table_names() == ["t"]


@pytest.mark.parametrize("arrives", [False, True])
def test_a_lost_insert_that_returns_its_id_is_made_once(url, line, arrives):
    database = backend(url, dial=line.dial, exactly_once=True, statement_cache=0)
    if not database.features.can_return_columns_from_insert:
        pytest.skip("this dqlite has no RETURNING")
    run(database, "INSERT INTO t (n) VALUES (0)")
    line.last, line.arrives = b"COMMIT", arrives
    assert run(database, "INSERT INTO t (n) VALUES (NULL) RETURNING id") == [(2,)]
    assert (line.last, numbers(url)) == (None, [None, 0])


def test_a_lost_query_is_sent_again(url, line):
    database = backend(url, dial=line.dial)
    database.ensure_connection()
    line.last = b"a parameter"
    assert run(database, "SELECT %s", "a parameter") == [("a parameter",)]
    line.last = b"a parameter"
    assert database.chunked_cursor().execute("SELECT %s", ["a parameter"]).fetchall() == [("a parameter",)]
    assert line.last is None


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


@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")
def test_declared_types_come_with_the_rows_whoever_changes_them(url, line):
    database, day = backend(url, dial=line.dial), datetime.date(2024, 3, 1)
    database.ensure_connection()
    line.last = b"declared_types("
    with closing(quorate.connect(url)) as other:
        for kind, expected in (("text", str(day)), ("date", day), ("varchar(10)", str(day))):
            other.executescript(f"DROP TABLE IF EXISTS days; CREATE TABLE days (a {kind}); INSERT INTO days VALUES ('{day}')")
            with database.cursor() as cursor:
                assert cursor.execute("SELECT a, 1 + 1 FROM days").fetchall() == [(expected, 2)]
                assert [column[0] for column in cursor.description] == ["a", "1 + 1"]
    assert line.last is not None


@pytest.mark.parametrize("streams", [False, True])
def test_declared_types_are_found_whichever_server_leads(url, line, streams):
    database, day = backend(url, dial=line.dial), datetime.date(2024, 3, 1)
    run(database, f"CREATE TABLE days (a date DEFAULT '{day}')")
    run(database, "INSERT INTO days DEFAULT VALUES")
    database.close()
    for line.is_native in (True, False, False, True):
        line.cut()
        with database.chunked_cursor() if streams else database.cursor() as cursor:
            assert cursor.execute("SELECT a FROM days").fetchall() == [(day,)]
        assert database.connection._session._gets_types == line.is_native


def time_out(database, sql):
    native = database.connection._session.native
    native.timeout = 0.5
    try:
        with pytest.raises(OperationalError, match="deadline"):
            run(database, sql)
    finally:
        native.timeout = None


def test_a_timeout_ends_only_its_statement_or_the_transaction_of_a_write(url):
    database = backend(url)
    run(database, "CREATE TEMP TABLE own (n)")
    with atomic(database):
        run(database, "INSERT INTO t (n) VALUES (1)")
        time_out(database, ENDLESS)
        run(database, "INSERT INTO t (n) VALUES (2)")
    try:
        with atomic(database):
            run(database, "INSERT INTO t (n) VALUES (3)")
            time_out(database, f"INSERT INTO t (n) {ENDLESS}")
            run(database, "INSERT INTO t (n) VALUES (4)")
        # The time was up before the statement was sent.
        more = [3, 4]
    except DatabaseError:
        more = []
    time_out(database, f"INSERT INTO t (n) {ENDLESS}")
    assert (numbers(url), run(database, "SELECT * FROM own")) == ([1, 2, *more], [])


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
    """The workers of a parallel run get their databases in this way."""
    with quorate.connect(":memory:", autocommit=True) as source, quorate.connect(":memory:") as target:
        source.execute("CREATE TABLE t (a CHECK (a REGEXP '.'), b AS (reverse(a)), c AS (lpad(a, 3, '-')) STORED)")
        source.execute("CREATE INDEX i ON t (md5(a))")
        source.execute("INSERT INTO t VALUES ('xy')")
        target.deserialize(source.serialize())
        assert target.execute("SELECT * FROM t").fetchall() == [("xy", "yx", "-xy")]


def test_options_hold_on_each_connection(url, line):
    name = f"{url}?on_connect=PRAGMA%20recursive_triggers=1"
    database = backend(name, dial=line.dial, timeout=20, init_command="PRAGMA journal_mode=WAL; PRAGMA cache_size=77;")
    for _ in range(2):
        assert run(database, "SELECT * FROM pragma_cache_size, pragma_recursive_triggers") == [(77, 1)]
        line.cut()


@pytest.mark.parametrize(
    ("name", "options", "words"),
    [
        ("postgres://db/site", {}, "must be a directory"),
        (__file__, {}, "is a file.*`quorate restore"),
        (":memory:", {"join": "127.0.0.1:1"}, "belongs into the connection"),
    ],
)
def test_wrong_settings_are_named(name, options, words):
    with pytest.raises(ImproperlyConfigured, match=words):
        backend(name, **options).ensure_connection()


def test_a_node_without_the_functions_is_named(tmp_path):
    address = programs.address()
    command = ["dqlite-demo", "--api", programs.address(), "--db", address, "--dir", tmp_path]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        try:
            with pytest.raises(NotSupportedError, match=f"the node {address} lacks the SQL functions"):
                backend(f"dqlite://{address}/site").ensure_connection()
        finally:
            process.kill()


def test_the_package_does_not_import_django():
    assert programs.run("import sys, quorate, quorate.sqlite3; print('django' in sys.modules)") == "False\n"
