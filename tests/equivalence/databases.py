"""The servers. Each gives a run an empty database, and shows what is in it."""

from __future__ import annotations

import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import quorate
from cluster import STANDIN, loopback
from dqlite_testing import DqliteNodes
from features import value_of
from picodata_servers import SETTINGS, PicodataServers
from processes import DEADLINE
from program import Program, unmarked

HOST: str = loopback()
# The definitions and the rows of all tables but that of the receipts, one line each.
State = tuple[str, ...]
DEFINITIONS = (
    "SELECT type, name, sql FROM main.sqlite_master "
    "WHERE tbl_name NOT GLOB 'quorate_*' AND tbl_name NOT GLOB 'words_*' AND tbl_name NOT GLOB 'x_*' ORDER BY name"
)
# The query for the rows of all tables, by their names and definitions.
ROW_QUERIES: dict[tuple[tuple[str, str], ...], str] = {}


@dataclass
class Place:
    """A database for one run."""

    url: str
    address: str
    options: dict[str, Any]
    state: Callable[[], State]
    damage: Callable[[], list[str]]


def run_setup(pool: quorate.Pool, program: Program) -> None:
    """A statement that the server refuses is left out in both runs. The reducer makes many of these."""
    for result in pool.send_batch([(unmarked(sql), ()) for sql in program.setup]) if program.setup else ():
        if isinstance(result, quorate.Error) and result.kind not in ("database", "constraint"):
            raise result


def dqlite_state(connection: quorate.Connection) -> State:
    """The shadow tables of virtual ones are left out, since their layout follows the commits."""
    schema = connection.execute(DEFINITIONS).fetchall()
    tables = tuple((name, sql) for kind, name, sql in schema if kind == "table")
    if tables not in ROW_QUERIES:
        parts = ["SELECT 'user_version ' || user_version FROM pragma_user_version"]
        for name, sql in tables:
            columns = [column for (column,) in connection.execute(f"SELECT name FROM pragma_table_info('{name}', 'main')")]
            values = " || ', ' || ".join(f"quote({one})" for one in ["rowid"] * ("WITHOUT" not in sql) + columns)
            parts.append(f"SELECT '{name}: ' || {values} FROM main.{name}")
        ROW_QUERIES[tables] = " UNION ALL ".join(parts)
    return tuple(sorted([sql for _, _, sql in schema if sql] + [line for (line,) in connection.execute(ROW_QUERIES[tables])]))


class Dqlite:
    # A node keeps all databases in memory, and cannot delete one.
    DATABASES_OF_NODE = 200

    def __init__(self, directory: Path) -> None:
        self.directory, self.count = directory, 0
        self.nodes: DqliteNodes | None = None

    def end(self) -> None:
        if self.nodes:
            self.nodes.end()

    def address(self) -> str:
        if self.nodes is None or self.count % self.DATABASES_OF_NODE == 0 or self.nodes.running(0).poll() is not None:
            self.end()
            ROW_QUERIES.clear()
            folder = self.directory / f"dqlite-{self.count}"
            folder.mkdir()
            self.nodes = DqliteNodes(folder, HOST, 1)
            self.nodes.start()
        return str(self.nodes.address(0))

    @contextmanager
    def place(self, program: Program, features: tuple[str, ...], patience: float) -> Iterator[Place]:
        address = self.address()
        self.count += 1
        url = f"dqlite://{address}/d{self.count}"
        with quorate.Pool(url, group_commit="off") as pool, pool.connection(autocommit=True) as observer:
            run_setup(pool, program)

            def damage() -> list[str]:
                # A new connection, since an old one may check a virtual table against what it has cached.
                pool.reset()
                return [line for (line,) in pool.query("PRAGMA integrity_check") if line != "ok"]

            # A write waits for its group for half of `busy_timeout`.
            options = {"busy_timeout": max(patience, 2) if value_of(features, "group_commit") else patience}
            yield Place(url, address, options, lambda: dqlite_state(observer), damage)


OBSERVER = """
CREATE ROLE reader LOGIN; CREATE ROLE member LOGIN; CREATE ROLE owner LOGIN IN ROLE member, reader;
CREATE SCHEMA observer;
CREATE FUNCTION observer.state() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE one record;
BEGIN
    FOR one IN SELECT oid, relkind, relnamespace::regnamespace || '.' || relname AS name FROM pg_class
        WHERE oid > 16383 AND relkind IN ('r', 'i') AND relpersistence = 'p' AND relname !~ '^(quorate_|pg_toast)'
    LOOP
        RETURN NEXT one.name;
        IF one.relkind = 'r' THEN
            RETURN QUERY EXECUTE format('SELECT %L || t::text FROM %s t', one.name || ': ', one.name);
        ELSE
            RETURN QUERY SELECT one.name || ' is invalid' FROM pg_index WHERE indexrelid = one.oid AND NOT indisvalid;
        END IF;
    END LOOP;
END $$"""
OTHER_SESSIONS = "FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
EMPTY = "DROP SCHEMA IF EXISTS public, tenant CASCADE; CREATE SCHEMA public; GRANT USAGE ON SCHEMA public TO public"
POOLER_PORT = 6432
POOLER = """[databases]
postgres = host={host} port={port} {connect_query}
[pgbouncer]
listen_addr = {host}
listen_port = {own_port}
unix_socket_dir =
auth_type = trust
auth_file = {users}
pool_mode = {mode}
"""


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    """Like `wait_for` of the servers, with pauses that suit what takes a millisecond."""
    end = time.monotonic() + DEADLINE
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError(f"waited {DEADLINE:.0f} s for {what}")
        time.sleep(0.001)


class Postgres:
    def __init__(self, directory: Path) -> None:
        self.directory, self.count = directory / "postgres", 0
        self.directory.mkdir()
        self.servers = PicodataServers(self.directory, HOST, 1)
        data = self.directory / "0"
        self.servers.create_data(data)
        # Statistics that change would change plans, and with them the row at which a statement fails.
        settings = SETTINGS.format(host=HOST, port=self.servers.port(0)) + "autovacuum = off\nlog_min_messages = fatal\n"
        (data / "postgresql.auto.conf").write_text(settings)
        self.servers.give_away(data)
        data.chmod(0o700)
        self.servers.restart(0)
        self.pool = quorate.Pool(self.url(self.servers.address(0)), pool_max_conns=1, session_reset="explicit")
        self.pool.exec(OBSERVER)

    def end(self) -> None:
        self.pool.close()
        self.servers.end()

    @staticmethod
    def url(address: str) -> str:
        return f"postgres://postgres@{address}/postgres?sslmode=disable"

    def query(self, sql: str) -> list[Any]:
        return self.pool.query(sql).fetchall()

    @contextmanager
    def place(self, program: Program, features: tuple[str, ...], patience: float) -> Iterator[Place]:
        wait_until("the end of earlier sessions", lambda: not self.query(f"SELECT pg_terminate_backend(pid) {OTHER_SESSIONS}"))
        self.count += 1
        if self.count % 50 == 0:
            self.pool.exec("VACUUM")
        self.pool.exec(f"{EMPTY}; ALTER DATABASE postgres SET lock_timeout = {int(patience * 1000)}")
        for sql in program.setup:
            try:
                self.pool.exec(unmarked(sql))
            except quorate.DatabaseError as error:
                if error.sqlstate is None:
                    raise
        mode, preset = value_of(features, "pgbouncer"), dict(program.options).get("preset")
        with ExitStack() as stack:
            address = stack.enter_context(self.pooler(mode, preset)) if mode else self.servers.address(0)
            options = {"options": f"-c {preset}"} if preset and not mode else {}
            yield Place(self.url(address), address, options, self.state, list)

    def state(self) -> State:
        return tuple(sorted(line for (line,) in self.query("SELECT observer.state()")))

    @contextmanager
    def pooler(self, mode: str, preset: str | None) -> Iterator[str]:
        """Start a PgBouncer for one run, so that no session of an earlier one is in it."""
        users, file = self.directory / "users", self.directory / "pgbouncer.ini"
        users.write_text("".join(f'"{name}" ""\n' for name in ("postgres", "owner", "member", "reader")))
        query = "connect_query='SET {} = {}'".format(*preset.split("=")) if preset else ""
        port = self.servers.port(0)
        file.write_text(POOLER.format(host=HOST, port=port, own_port=POOLER_PORT, connect_query=query, users=users, mode=mode))
        command = self.servers.command("/usr/sbin/pgbouncer", "--quiet", file)

        def listens() -> bool:
            if process.poll() is not None:
                raise RuntimeError(f"PgBouncer has ended with the status {process.returncode}")
            with socket.socket() as probe:
                return probe.connect_ex((HOST, POOLER_PORT)) == 0

        with subprocess.Popen(command, stdin=subprocess.DEVNULL, cwd="/") as process:
            try:
                wait_until("PgBouncer", listens)
                yield f"{HOST}:{POOLER_PORT}"
            finally:
                process.kill()


class Picodata:
    """The stand-in, as one instance of 26.2. Whoever has a place drops its tables."""

    def __init__(self) -> None:
        self.process = subprocess.Popen([STANDIN, "1", "1", "26.2"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        self.url = self.process.stdout.readline().split()[1]

    def end(self) -> None:
        self.process.communicate()

    @contextmanager
    def place(self, _program: Program, _features: tuple[str, ...], _patience: float) -> Iterator[Place]:
        yield Place(self.url, "", {}, tuple, list)


Server = Dqlite | Postgres | Picodata
