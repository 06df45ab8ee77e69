"""Plays the steps of programs.py, one line of JSON each, and answers each with the checksums of its rows or with its error."""

from __future__ import annotations

import json
import sys
import threading
import zlib
from collections.abc import Iterator
from contextlib import closing, contextmanager
from itertools import islice

import quorate
from programs import ALL, Step

STOP_AFTER = 0.05

connections: dict[str, quorate.Connection] = {}
results: dict[str, quorate.Cursor] = {}


def checksums(cursor: quorate.Cursor | None, count: int) -> list[int]:
    if cursor is None or cursor.description is None:
        return []
    rows = islice(cursor, None if count == ALL else count)
    return [zlib.crc32(b"|".join(one if isinstance(one, bytes) else repr(one).encode() for one in row)) for row in rows]


@contextmanager
def stopping(connection: quorate.Connection, verb: str) -> Iterator[None]:
    has_ended = threading.Event()

    def cancel() -> None:
        while verb == "cancel" and not has_ended.wait(STOP_AFTER):
            connection.cancel()

    thread = threading.Thread(target=cancel)
    thread.start()
    connection.timeout = STOP_AFTER if verb == "timeout" else None
    try:
        yield
    finally:
        connection.timeout = None
        has_ended.set()
        thread.join()


def play(step: Step) -> list[int]:
    if step.verb == "connect":
        connections[step.connection] = quorate.connect(step.text, autocommit=True)
    elif step.verb == "disconnect":
        with closing(connections.pop(step.connection)) as connection:
            results.clear()
            connection.rollback()
    elif step.verb == "open":
        results[step.result] = connections[step.connection].execute(step.text)
    elif step.verb == "fetch":
        return checksums(results.get(step.result), step.rows)
    elif step.verb in ("close", "drop"):
        cursor = results.pop(step.result, None)
        if cursor is not None and step.verb == "close":
            cursor.close()
    elif step.verb == "script" and ";" in step.text:
        connections[step.connection].executescript(step.text)
    else:
        with stopping(connections[step.connection], step.verb):
            return checksums(connections[step.connection].execute(step.text), 1 if step.verb == "first" else ALL)
    return []


if __name__ == "__main__":
    for line in sys.stdin:
        try:
            print(json.dumps(play(Step(**json.loads(line)))), flush=True)
        except quorate.Error as error:
            print(json.dumps(str(error)), flush=True)
