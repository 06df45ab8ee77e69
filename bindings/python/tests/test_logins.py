"""TLS and logins on a real PostgreSQL, beside psql; passwords that change while a pool lives."""

from __future__ import annotations

import json
import logging
import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import quorate

import programs
from clusters import ROOT, Cluster, wait_for
from tls_cases import CASES, PLAIN, REFUSED, SERVERS, TLS, Case, table
from tls_server import PASSWORD, TlsServer

IS_ENCRYPTED = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"


@pytest.fixture(scope="module")
def running() -> Iterator[TlsServer]:
    # The user of the server cannot enter pytest's directories.
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        server = TlsServer(Path(directory))
        yield server
        server.servers.end()


@pytest.fixture
def server(running: TlsServer, monkeypatch: pytest.MonkeyPatch) -> TlsServer:
    monkeypatch.chdir(running.files)
    monkeypatch.setenv("HOME", str(running.files))
    for name in [name for name in os.environ if name.startswith("PG")]:
        monkeypatch.delenv(name)
    return running


def url_of(server: TlsServer, user: str) -> str:
    return f"postgres://{user}@{server.host}/postgres?topology=off"


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.server}: {case.options}")
def test_beside_psql(server: TlsServer, case: Case, monkeypatch: pytest.MonkeyPatch) -> None:
    server.become(case.server)
    options = {"user": "postgres", "dbname": "postgres", "password": PASSWORD, "connect_timeout": "25"}
    options.update(pair.split("=") for pair in case.options.split())
    monkeypatch.setenv("HOME", str(server.files / options.pop("HOME", "")))
    name = options.pop("host", "db.example")
    ours = theirs = f"host={server.data}"
    if "host" not in SERVERS[case.server]:
        ours = theirs = f"hostaddr={server.host} host={name}"
    rest = "".join(f" {option}={value}" for option, value in options.items())

    command = [server.servers.programs() / "psql", "-XAtw", "-c", IS_ENCRYPTED, theirs + rest]
    psql = subprocess.run(command, capture_output=True, text=True)
    assert {"t\n": TLS, "f\n": PLAIN, "": REFUSED}[psql.stdout] == case.psql, psql.stderr

    levels: list[int] = []
    try:
        with quorate.Pool(ours + rest, topology=False, log=lambda level, _: levels.append(level)) as pool:
            result, message = TLS if pool.query_row(IS_ENCRYPTED) == (True,) else PLAIN, ""
    except quorate.Error as error:
        result, message = REFUSED, str(error)
    assert result == (case.quorate or case.psql), message
    assert case.error in message
    if result != REFUSED:
        assert logging.WARNING not in levels


def test_the_page_has_the_table() -> None:
    assert table() in (ROOT / "bindings/python/tests/logins.md").read_text(), "paste the output of tests/tls_cases.py"


def test_a_statement_is_cancelled_over_tls(server: TlsServer) -> None:
    server.become("version 1, P-521")
    options: dict[str, Any] = {"sslcert": "user-521.crt", "sslkey": "user-521.key", "sslservername": "db.example"}
    sleeping = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    with quorate.connect(url_of(server, "certified"), sslrootcert="root521.crt", dial_timeout=25, **options) as connection:

        def cancel() -> None:
            wait_for(lambda: bool(server.sql(sleeping)))
            connection.cancel()

        canceller = threading.Thread(target=cancel)
        canceller.start()
        with pytest.raises(quorate.OperationalError, match="cancel"):
            connection.execute("SELECT pg_sleep(600)")
        canceller.join()
        connection.rollback()
        wait_for(lambda: not server.sql(sleeping))


@pytest.mark.parametrize("name", ["version 1, expired", "P-521"])
def test_check_reads_the_dates_of_a_certificate(server: TlsServer, name: str) -> None:
    server.become(name)
    command = [str(ROOT / "target/debug/quorate"), "check", "--json", url_of(server, "postgres") + "&sslmode=require"]
    report = json.loads(subprocess.run(command, capture_output=True).stdout)
    (finding,) = [one for one in report["findings"] if one["message"].startswith("its certificate")]
    assert ("expired on" if "expired" in name else "expires on") in finding["message"]


def test_dqlite_with_certificates_of_version_1_and_p521(server: TlsServer, tmp_path: Path) -> None:
    def files(name: str) -> dict[str, Any]:
        paths = {"sslcert": f"{name}.crt", "sslkey": f"{name}.key", "sslrootcert": "roots.crt"}
        return {option: server.files / path for option, path in paths.items()}

    def select(name: str, mode: str = "verify-ca") -> object:
        url = f"dqlite://{address}/main?sslservername=db.example&sslmode={mode}&retry_limit=1&dial_timeout=25s"
        with quorate.Pool(url, **files(name)) as pool:
            return pool.query_row("SELECT 1")

    address = programs.address()
    with quorate.App(tmp_path, address=address, **files("v1-521")) as app:
        app.ready()
        for name in ("user-v1", "v1-chain", "p521"):
            assert select(name) == (1,)
        for name in ("v1-expired", "v1-of-leaf", "namesake"):
            with pytest.raises(quorate.OperationalError):
                select(name)
        # As with go-dqlite, a common name does not count.
        with pytest.raises(quorate.OperationalError, match="no subject alternative name"):
            select("user-v1", "verify-full")


@pytest.mark.parametrize("source", ["passfile", "function"])
def test_a_pool_outlives_a_change_of_its_password(server: TlsServer, source: str, tmp_path: Path) -> None:
    server.become("no TLS")
    server.sql(f"CREATE ROLE by_{source} LOGIN PASSWORD 'one'")
    file = tmp_path / "passfile"
    file.touch(0o600)
    file.write_text("*:*:*:*:one")
    options: dict[str, Any] = {"passfile": file} if source == "passfile" else {"password": lambda: file.read_text()[8:]}
    refusal = f'password authentication failed for user "by_{source}"'
    with quorate.Pool(url_of(server, f"by_{source}"), **options) as pool, pool.connection():
        server.sql(f"ALTER ROLE by_{source} PASSWORD 'two'")
        for _ in range(3):
            with pytest.raises(quorate.OperationalError, match=refusal):
                pool.query_row("SELECT 1")
        # The refused password is sent once, and the new one at once.
        assert (server.data.parent / "0.log").read_text().count(refusal) == 1
        file.write_text("*:*:*:*:two")
        assert pool.query_row("SELECT 1") == (1,)


@pytest.mark.parametrize("source", ["passfile", "function"])
def test_changing_passwords_do_not_lock_a_user_of_picodata_out(source: str, tmp_path: Path) -> None:
    cluster = Cluster("standin", 1)
    user, right = cluster.url.partition("://")[2].partition("@")[0].split(":")
    file = tmp_path / "passfile"
    options: dict[str, Any] = {"passfile": file} if source == "passfile" else {"password": lambda: file.read_text()[8:]}

    def write(password: str) -> None:
        # The pool's own thread may read the file at any time.
        draft = tmp_path / "draft"
        draft.touch(0o600)
        draft.write_text(f"*:*:*:*:{password}")
        draft.replace(file)

    def select(password: str) -> object:
        write(password)
        try:
            return pool.query_row("SELECT 1")
        except quorate.OperationalError as error:
            return error.sqlstate

    write("wrong")
    try:
        with quorate.Pool(cluster.url.replace(f"{user}:{right}", user), **options) as pool:
            assert [select("wrong"), select(right)] == ["28P01", (1,)]
            # The connections that are open keep working, so they are closed.
            write("wrong")
            pool.reset()
            assert [select(f"wrong {number}") for number in range(8)] == ["28P01"] * 8
            write(right)
            pool.reset()
            assert select(right) == (1,)
    finally:
        cluster.end()


def test_a_slow_function_has_the_whole_dial_timeout(server: TlsServer) -> None:
    def slow() -> str:
        # Longer than a server may take to tell its topology.
        time.sleep(3.2)
        return PASSWORD

    server.become("no TLS")
    with quorate.Pool(f"postgres://scram@{server.host}/postgres", password=slow, dial_timeout=25, acquire_timeout=25) as pool:
        assert pool.query_row("SELECT 1") == (1,)


def test_a_passfile_may_be_removed_once_the_pool_is_open(server: TlsServer, tmp_path: Path) -> None:
    server.become("no TLS")
    file = tmp_path / "passfile"
    file.touch(0o600)
    file.write_text(f"*:*:*:*:{PASSWORD}")
    with quorate.Pool(url_of(server, "scram"), passfile=file) as pool:
        file.unlink()
        assert pool.query_row("SELECT 1") == (1,)


@pytest.mark.parametrize(
    ("value", "part"),
    [
        (PASSWORD.encode(), "type bytes"),
        (None, "type NoneType"),
        (PASSWORD + "\0", "NUL"),
        (PASSWORD + "\udc80", "not UTF-8"),
        (PASSWORD * 10_000, "longer than"),
        (("", PASSWORD), "empty user"),
    ],
    ids=range(6),
)
def test_a_wrong_result_of_the_function_is_named_and_not_shown(server: TlsServer, value: Any, part: str) -> None:
    with pytest.raises(quorate.OperationalError, match=part) as raised:
        quorate.connect(url_of(server, "scram"), password=lambda: value)
    assert raised.value.kind == "authentication" and PASSWORD not in str(raised.value)


def test_dqlite_takes_no_password_function() -> None:
    with pytest.raises(quorate.Error, match="dqlite has no users"):
        quorate.Pool(f"dqlite://{programs.address()}/main", password=lambda: PASSWORD)
