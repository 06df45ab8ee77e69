"""Errors use the terms of the Python API and show the value that was given."""

from __future__ import annotations

import enum
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import pytest
import quorate

WRONG: list[tuple[Callable[[Any, Any], object], type[Exception], str]] = [
    (lambda pool, cursor: cursor.execute(5), TypeError, "a statement must be a str, not the int 5"),
    (lambda pool, cursor: cursor.execute(None), TypeError, "a statement must be a str, not None"),
    (lambda pool, cursor: cursor.execute(b"SELECT 1"), TypeError, "not the bytes b'SELECT 1'"),
    (lambda pool, cursor: cursor.execute("SELECT ?", 5), TypeError, "a tuple, a list or a dict, not the int 5"),
    (lambda pool, cursor: cursor.execute("SELECT ?", (object(),)), quorate.ProgrammingError, "a value of type object"),
    (lambda pool, cursor: cursor.executemany("SELECT ?", [1]), TypeError, "a tuple, a list or a dict, not the int 1"),
    (lambda pool, cursor: cursor.execute("SELECT ?", b"a"), quorate.ProgrammingError, "a single bytes; put it into a tuple"),
    (lambda pool, cursor: cursor.execute("SELECT :a", {1: 2}), TypeError, "a parameter must be a str, not the int 1"),
    (lambda pool, cursor: cursor.execute("SELECT ?", {"a": 2}), quorate.ProgrammingError, "has a parameter without a name"),
    (lambda pool, cursor: cursor.execute("SELECT ?, ?", (1, object())), quorate.ProgrammingError, "parameter 2: a value of"),
    (lambda pool, cursor: cursor.execute("SELECT ?, ?", (1, 2**70)), quorate.DataError, "parameter 2: the integer"),
    (lambda pool, cursor: cursor.execute("SELECT :b", {"b": 2**70}), quorate.DataError, "parameter b: the integer"),
    (lambda pool, cursor: pool.exec("SELECT ?, ?", [1, "\ud800"]), quorate.DataError, "parameter 2: the text cannot be sent"),
    (
        lambda pool, cursor: pool.send_batch([("SELECT 1", ()), ("SELECT ?", [object()])]),
        quorate.ProgrammingError,
        "statement 2 of the batch: parameter 1: a value of type object",
    ),
    (lambda pool, cursor: pool.exec(5), TypeError, "a statement must be a str, not the int 5"),
    (lambda pool, cursor: pool.send_batch(["SELECT 1"]), TypeError, "pairs (statement, parameters), not the str"),
    (lambda pool, cursor: pool.connection(timeout="5s"), TypeError, "a number of seconds, not the str '5s'"),
    (lambda pool, cursor: cursor.connection.begin("now"), quorate.ProgrammingError, "it may be deferred, immediate"),
    (lambda pool, cursor: quorate.connect(5), TypeError, "the connection string must be a str, not a value of type int"),
    (lambda pool, cursor: quorate.Cluster(None), TypeError, "the connection string must be a str"),
    (lambda pool, cursor: quorate.Pool(pool.url, log=5), TypeError, "log must be a function, not the int 5"),
    (lambda pool, cursor: quorate.Pool(pool.url, timeot=5), quorate.ProgrammingError, 'did you mean "timeout"?'),
]


@pytest.mark.parametrize("number", range(len(WRONG)))
def test_a_wrong_argument_is_named(dqlite: str, number: int) -> None:
    call, kind, part = WRONG[number]
    with quorate.Pool(dqlite) as pool, pool.connection() as connection:
        with pytest.raises(kind) as caught:
            call(pool, connection.cursor())
        assert part in str(caught.value)


@pytest.mark.parametrize("place", [1, 255, 257, 2500])
def test_a_wrong_value_among_many_is_located(url: str, place: int) -> None:
    sets = [(number, object() if number == place else "a") for number in range(1, 3001)]
    text = f"statement {place} of the batch: parameter 2: a value of type object"
    with quorate.connect(url) as connection, pytest.raises(quorate.ProgrammingError, match=text):
        connection.executemany("SELECT CAST(? AS INTEGER), ?", sets)


def test_the_error_for_several_values_in_one_parameter_says_what_to_write(url: str) -> None:
    with quorate.connect(url) as connection:
        for value in ((1, 2), {1, 2}):
            cure = "write a `\\?` for each" if url.startswith("dqlite") else r"`= ANY\(\?\)`"
            with pytest.raises(quorate.ProgrammingError, match=cure):
                connection.execute("SELECT 1 WHERE 1 IN (?)", (value,))


def test_the_error_for_a_member_of_an_enum_says_what_to_pass(dqlite: str) -> None:
    text = "type Color cannot be sent as a parameter; pass its value"
    with quorate.connect(dqlite) as connection, pytest.raises(quorate.ProgrammingError, match=text):
        connection.execute("SELECT ?", (enum.Enum("Color", "red").red,))  # type: ignore[attr-defined]


def test_names_on_postgresql_need_an_option(picodata: str) -> None:
    with quorate.connect(picodata) as connection, pytest.raises(quorate.ProgrammingError, match="pass a tuple or a list"):
        connection.execute("SELECT concat(?, ?)", {"a": 1, "b": 2})


def test_errors_use_the_names_of_python(dqlite: str) -> None:
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.execute("CREATE TABLE IF NOT EXISTS message (a INTEGER)")
        with pytest.raises(quorate.ProgrammingError, match="run them one by one, or with pool\\.send_batch"):
            connection.execute("SELECT 1; SELECT 2")
        try:
            connection.execute("INSERT INTO message VALUES (1) RETURNING a")
        except quorate.NotSupportedError as error:
            # Raised with dqlite 1.11.
            assert "use cursor.lastrowid" in str(error)
            assert "use cursor.lastrowid" in (error.diag.message_primary or "")


def test_a_failing_callback_is_reported_by_the_interpreter(dqlite: str) -> None:
    program = f"""
import quorate
def dial(address, seconds):
    raise ValueError("no such way")
try:
    quorate.Pool({dqlite!r}, dial=dial, timeout="1s").query_row("SELECT 1")
except quorate.OperationalError as error:
    print("not connected")
"""
    run = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60)
    assert (run.returncode, run.stdout) == (0, "not connected\n"), run.stderr
    assert "ValueError: no such way" in run.stderr and "callback of quorate" in run.stderr
