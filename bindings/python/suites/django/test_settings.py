"""Each key of DATABASES is used or warned of, and a site works in the ways in which it is started."""

from __future__ import annotations

import itertools
import os
import re
from pathlib import Path

import programs
import pytest
from django.core.exceptions import ImproperlyConfigured
from django.db import OperationalError, connections, transaction
from django.db.backends.signals import connection_created

import quorate

_names = itertools.count()
URL_OF_MEMBER = "dqlite://./db/main?address=a:1&join=b:1,c:1"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def backend(**settings):
    alias = f"settings{next(_names)}"
    settings.setdefault("ENGINE", "quorate.django")
    connections.settings[alias] = connections.configure_settings({"default": settings})["default"]
    return connections[alias]


@pytest.mark.parametrize(
    ("settings", "url"),
    [
        ({"HOST": "a", "PORT": 9001}, "dqlite://a:9001/main"),
        ({"HOST": "a, ::1", "PORT": "9001"}, "dqlite://a:9001,[::1]:9001/main"),
        ({"HOST": "a:1,b:2", "OPTIONS": {"sslmode": "require"}}, "dqlite://a:1,b:2/main?sslmode=require"),
        ({"HOST": ".", "NAME": "db/main", "OPTIONS": {"address": "a:1", "join": ["b:1", "c:1"]}}, URL_OF_MEMBER),
    ],
)
def test_the_parts_of_a_connection_string_are_joined(settings, url):
    database = backend(**{"NAME": "main", **settings})
    assert database.get_connection_params()["database"] == url
    assert url in database.client.settings_to_cmd_args_env(database.settings_dict, [])[0]


UNUSED = [{"USER": "secret"}, {"PASSWORD": "secret"}, {"PORT": 5432}]
UNUSED += [{"OPTIONS": {"database": "secret"}}]
UNUSED += [{"TEST": {"NAME": "trial", key: "secret"}} for key in ("CHARSET", "COLLATION", "TEMPLATE")]


@pytest.mark.parametrize("unused", UNUSED, ids=str)
@pytest.mark.parametrize("name", ["/srv/db", Path("/srv/db"), "./db", "existing", ":memory:", "dqlite://b:1/main"], ids=repr)
def test_a_setting_without_an_effect_only_warns(name, unused):
    def places(**more):
        database = backend(**{"NAME": name, "TEST": {"NAME": "trial"}, **more})
        return database.get_connection_params()["database"].replace(database.alias, ""), database.creation._get_test_db_name()

    Path("existing").mkdir()
    Path("existing/quorate-node.yaml").touch()
    with pytest.warns(RuntimeWarning, match=f"ignores .*{next(iter(unused))}") as caught:
        assert places(**unused) == places()
    assert not any("secret" in str(one.message) for one in caught)


@pytest.mark.parametrize("name", ["/srv/db", "./db", ":memory:", "dqlite://b:1/main"])
def test_a_host_is_never_ignored(name):
    with pytest.raises(ImproperlyConfigured, match="remove HOST"):
        backend(NAME=name, HOST="other").ensure_connection()


def test_a_port_in_host_comes_before_port():
    with pytest.warns(RuntimeWarning, match="ignores PORT"):
        assert backend(NAME="main", HOST="a:1,b", PORT=2).get_connection_params()["database"] == "dqlite://a:1,b:2/main"


@pytest.mark.parametrize("test_name", [None, "trial"])
def test_a_site_writes_to_its_host_and_its_tests_do_not(test_name):
    address = programs.address()
    host, port = address.split(":")
    with quorate.Pool(f"dqlite://./node/main?node_linger=0&address={address}") as node:
        database = backend(HOST=host, PORT=port, NAME="main", TEST={"NAME": test_name})
        database.cursor().execute("CREATE TABLE of_site (n)")
        database.close()
        name = database.settings_dict["NAME"] = database.creation._create_test_db(0, autoclobber=True)
        assert (address in name) == bool(test_name)
        database.cursor().execute("CREATE TABLE of_test (n)")
        database.close()
        database.creation._destroy_test_db(name, 0)
        assert (list(node.query("SELECT name FROM sqlite_master")), os.listdir()) == ([("of_site",)], ["node"])
        assert backend(HOST=host, PORT=port, NAME="node").introspection.table_names() == []


@pytest.mark.parametrize(
    ("name", "of_pytest", "start"),
    [
        ("/srv/db", "test_/srv/db_gw3", "dqlite://:memory:/"),
        ("dqlite://./db/main?timeout=1s", "test_dqlite://./db/main?timeout=1s_gw3", "dqlite://:memory:/"),
        ("db", "dqlite://a/test?timeout=1s_gw3", "dqlite://a/test_gw3?timeout=1s"),
    ],
)
def test_a_worker_of_xdist_has_a_database_of_its_own(name, of_pytest, start, monkeypatch):
    monkeypatch.setenv("PYTEST_XDIST_WORKER", "gw3")
    assert backend(NAME=name, TEST={"NAME": of_pytest}).creation._get_test_db_name().startswith(start)


def test_a_worker_may_be_forked_without_pythons_hooks():
    # With the long interval, the child does not wait to pass the lock of the interpreter to a thread that it lacks.
    program = """
        import ctypes, os, sys, django
        from django.conf import settings
        from django.db import connection
        sys.setswitchinterval(1000)
        settings.configure(DATABASES={"default": {"ENGINE": "quorate.django", "NAME": "db"}})
        django.setup()
        connection.cursor().execute("CREATE TABLE t (n)")
        if child := ctypes.PyDLL(None).fork():
            os.waitpid(child, 0)
            print(connection.cursor().execute("SELECT n FROM t").fetchall())
        else:
            connection.cursor().execute("INSERT INTO t VALUES (1)")
    """
    assert programs.run(program, timeout=120) == "[(1,)]\n"


def test_a_site_defines_functions_on_each_connection():
    def define(connection, **_):
        connection.connection.create_function("twice", 1, lambda n: 2 * n)
        connection.connection.create_collation("backwards", lambda a, b: (a < b) - (a > b))

    def seen(database):
        database.cursor().execute("CREATE TABLE t (s text COLLATE backwards, day date)")
        for text in "ab":
            database.close()
            with transaction.atomic(database.alias):
                database.cursor().execute("INSERT INTO t VALUES (twice(%s), '2024-03-01')", [text])
        query = "SELECT twice(s), day FROM t ORDER BY s"
        return [cursor.execute(query).fetchall() for cursor in (database.cursor(), database.chunked_cursor())]

    connection_created.connect(define)
    try:
        assert seen(backend(NAME="db")) == seen(backend(NAME="file", ENGINE="django.db.backends.sqlite3"))
    finally:
        connection_created.disconnect(define)


def test_the_settings_of_the_manual_open_a_database(tmp_path, monkeypatch):
    monkeypatch.delenv("DATABASE", raising=False)
    page = (Path(__file__).parents[4] / "docs/django.md").read_text()
    (block,) = re.findall(r"(?ms)^```python\n(.*?)^```$", page)
    settings = {"BASE_DIR": tmp_path}
    exec(block, settings)
    database = backend(**settings["DATABASES"]["default"])
    database.cursor().execute("CREATE TABLE of_site (n)")
    database.close()
    assert (tmp_path / "db").read_text().startswith("quorate")


def test_the_node_of_a_site_and_of_its_shell_gets_the_extensions():
    database = backend(NAME="db", OPTIONS={"extensions": [Path("/no,such.so")]})
    with pytest.raises(OperationalError) as refusal:
        database.ensure_connection()
    assert "/no,such.so" in refusal.value.__cause__.__notes__[0]
    assert database.client.settings_to_cmd_args_env(database.settings_dict, [])[0][2].endswith("?extensions=/no%5C%2Csuch.so")
