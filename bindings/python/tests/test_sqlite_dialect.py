"""`sqlite+quorate`, beside SQLAlchemy on sqlite3. test_sqlalchemy_matrix.py has the values."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
import quorate
import sqlalchemy as sa
from alembic.migration import MigrationContext
from alembic.operations import Operations

import programs
from clusters import ROOT, Cluster

FAMILY = [
    "CREATE TABLE author (id INTEGER PRIMARY KEY)",
    "CREATE TABLE book (author REFERENCES author ON DELETE CASCADE)",
    "INSERT INTO author VALUES (1)",
    "INSERT INTO book VALUES (1)",
]


@contextmanager
def engine_at(url, **options):
    engine = sa.create_engine(url, **options)
    try:
        yield engine
    finally:
        engine.dispose()


def url_of(cluster: str, options: str = "") -> str:
    hosts, _, name = cluster.removeprefix("dqlite://").partition("/")
    first, *more = hosts.split(",")
    return f"sqlite+quorate://{first}/{name.partition('?')[0]}?{'&'.join([*(f'host={one}' for one in more), options])}"


def attempt(db, statement):
    try:
        result = db.execute(sa.text(statement) if isinstance(statement, str) else statement)
        return result.all() if result.returns_rows else result.rowcount
    except sa.exc.DBAPIError as error:
        return type(error), str(error.orig), error.connection_invalidated


def habits(engine):
    with engine.connect() as db:
        yield type(engine.pool), db.get_isolation_level(), engine.name
        for statement in (*FAMILY, "REPLACE INTO author VALUES (1)", "INSERT INTO author VALUES (1)", "SELECT * FROM none"):
            yield attempt(db, statement)
        op = Operations(MigrationContext.configure(db))
        op.add_column("author", sa.Column("rank", sa.Boolean))
        op.execute("UPDATE author SET rank = 0")
        with op.batch_alter_table("author") as batch:
            batch.alter_column("rank", nullable=False)
        db.commit()
        yield attempt(db, "SELECT * FROM book, author"), attempt(db, "SELECT sql FROM sqlite_master ORDER BY name")
        yield attempt(db, sa.select(sa.literal("apple").regexp_match("(?i)^A"), sa.func.floor(1.5), sa.literal(7.0) // 2))
        db.execute(sa.text("DELETE FROM book"))
        db.rollback()
        yield attempt(db, "DELETE FROM book RETURNING author")
    with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as db:
        yield attempt(db, "INSERT INTO book VALUES (2)"), db.connection.in_transaction
    with engine.connect() as db:
        yield attempt(db, "SELECT * FROM book"), db.connection.isolation_level


@pytest.mark.parametrize(
    "place",
    ["", "/:memory:", "/shop.db", "/{}/shop.db", "/file:shop.db?uri=true&mode=rwc&timeout=1", "/file::memory:?uri=true", None],
)
def test_beside_sqlite3(place, tmp_path, monkeypatch, request):
    found = []
    for scheme in ("sqlite", "sqlite+quorate"):
        (tmp_path / scheme).mkdir()
        monkeypatch.chdir(tmp_path / scheme)
        url = f"{scheme}://{('/shop.db' if place is None else place).format(tmp_path / scheme)}"
        with engine_at(url_of(request.getfixturevalue("dqlite")) if place is None and found else url) as engine:
            found.append([*habits(engine), place and os.path.exists("shop.db")])
    assert found[1] == found[0]


def test_an_embedded_database_has_functions_threads_and_forks(tmp_path):
    def twice(number):
        with engine.connect() as db:
            return db.scalar(sa.select(sa.func.twice(number)))

    with engine_at(f"sqlite+quorate:///{tmp_path}/db") as engine:
        sa.event.listen(engine, "connect", lambda db, _: db.create_function("twice", 1, lambda n: 2 * n))
        with ThreadPoolExecutor(3) as threads:
            assert list(threads.map(twice, range(9))) == list(range(0, 18, 2))
        if not (child := os.fork()):
            try:
                os._exit(twice(21))
            finally:
                os._exit(1)
        assert (os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), twice(1)) == (42, 2)


@pytest.mark.timed
@pytest.mark.parametrize("by_url", [True, False])
def test_timeout_is_the_wait_for_the_lock(dqlite, by_url):
    url, arguments = url_of(dqlite, "timeout=0.5" * by_url), {} if by_url else {"timeout": 0.5}
    with engine_at(url, connect_args=arguments) as engine, engine.connect() as holder, engine.connect() as db:
        holder.exec_driver_sql("CREATE TABLE t (n)")
        holder.exec_driver_sql("INSERT INTO t VALUES (1)")
        began = time.monotonic()
        assert attempt(db, "INSERT INTO t VALUES (2)") == (sa.exc.OperationalError, "database is locked", False)
        assert 0.4 < time.monotonic() - began < 4


def test_a_cluster_gets_its_options(dqlite, tmp_path):
    with engine_at(url_of(dqlite, "exactly_once=on")) as engine, engine.begin() as db:
        db.exec_driver_sql("CREATE TABLE t (n)")
        assert sa.inspect(db).get_table_names() == ["t"]
    with engine_at(url_of(dqlite, "no_such_option=1")) as engine, pytest.raises(sa.exc.DBAPIError, match="no_such_option"):
        engine.connect()
    subprocess.run([ROOT / "target/debug/quorate", "certificates", tmp_path / "tls"], check=True, capture_output=True)

    def files(name):
        paths = {"sslrootcert": "ca.crt", "sslcert": f"{name}.crt", "sslkey": f"{name}.key"}
        return {"sslmode": "verify-ca", **{option: str(tmp_path / "tls" / path) for option, path in paths.items()}}

    address = programs.address()
    (tmp_path / "node").mkdir()
    with quorate.App(tmp_path / "node", address=address, **files("node")) as app:
        app.ready()
        url = sa.make_url(f"sqlite+quorate:///app?host={address}").update_query_dict(files("client"))
        with engine_at(url) as engine, engine.connect() as db:
            assert attempt(db, "SELECT 1") == [(1,)]


def test_transactions_outlast_a_failover():
    cluster = Cluster("dqlite", 3)
    try:
        with engine_at(url_of(cluster.url)) as engine:
            sa.event.listen(engine, "connect", lambda db, _: db.execute("PRAGMA foreign_keys = ON"))
            with engine.begin() as db:
                for statement in FAMILY:
                    db.exec_driver_sql(statement)
            with engine.connect() as writer, engine.connect() as reader, engine.connect() as snapshot:
                engine.connect().close()
                snapshot.exec_driver_sql("BEGIN")
                assert attempt(snapshot, "SELECT * FROM book") == [(1,)]
                writer.exec_driver_sql("DELETE FROM author")
                cluster.tell(f"kill {cluster.tell('leader')}")
                writer.commit()
                assert (attempt(snapshot, "SELECT * FROM book"), attempt(reader, "SELECT * FROM book")) == ([(1,)], [])
            for _ in range(3):
                with engine.begin() as db:
                    assert (attempt(db, "PRAGMA foreign_keys"), attempt(db, "INSERT INTO author VALUES (NULL)")) == ([(1,)], 1)
    finally:
        cluster.end()


@pytest.mark.filterwarnings("error::sqlalchemy.exc.SAWarning")
@pytest.mark.parametrize("name", ["a b%?", ":memory:"])
def test_a_path_takes_the_options_of_the_driver(tmp_path, name):
    path = name if name == ":memory:" else str(tmp_path / name)
    url = sa.URL.create("sqlite+quorate", database=path, query={"storage": "disk", "early_answers": "on", "timeout": "7"})
    with engine_at(url) as engine, engine.connect() as db:
        assert attempt(db, "PRAGMA quorate_error") == [("",)] and attempt(db, "PRAGMA busy_timeout") == [(7000,)]
        db.connection.dbapi_connection.create_function("one", 0, lambda: 1)
        assert attempt(db, "SELECT one()") == [(1,)]
    assert os.path.isfile(tmp_path / name) == (name != ":memory:")


@pytest.mark.filterwarnings("error::sqlalchemy.exc.SAWarning")
def test_the_folder_of_a_path_with_options_may_come_after_the_engine(tmp_path):
    with engine_at(f"sqlite+quorate:///{tmp_path}/later/db?storage=memory&uri=false") as engine:
        (tmp_path / "later").mkdir()
        with engine.connect() as db:
            assert attempt(db, "PRAGMA quorate_error") == [("",)]


def test_flask_sqlalchemy_gets_no_database_of_the_working_directory(tmp_path, monkeypatch):
    monkeypatch.setitem(sys.modules, "flask_sqlalchemy", sa)
    for path in ("shop.db", "file:shop.db?uri=true"):
        with pytest.raises(sa.exc.ArgumentError, match="absolute path"):
            sa.create_engine(f"sqlite+quorate:///{path}")
    for path in (tmp_path / "shop.db", ":memory:"):
        with engine_at(f"sqlite+quorate:///{path}") as engine, engine.connect() as db:
            assert attempt(db, "SELECT 1") == [(1,)]
