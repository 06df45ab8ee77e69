"""The runner in Python. ../protocol.py describes what it reads and prints."""

from __future__ import annotations

import contextlib
import datetime
import decimal
import itertools
import json
import os
import sys
import threading
import uuid
from collections.abc import Iterable
from typing import Any

import quorate

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)


def decode(word: str) -> Any:
    kind, _, data = word.partition(":")
    if kind == "timestamp":
        seconds, nanoseconds, offset = map(int, data.split(","))
        zone = datetime.timezone(datetime.timedelta(seconds=offset))
        return (EPOCH + datetime.timedelta(seconds=seconds, microseconds=nanoseconds // 1000)).astimezone(zone)
    return {
        "null": lambda: None,
        "bool": lambda: data == "1",
        "int64": lambda: int(data),
        "double": lambda: float(data),
        "text": lambda: bytes.fromhex(data).decode(),
        "long": lambda: "x" * int(data),
        "blob": lambda: bytes.fromhex(data),
        "date": lambda: EPOCH.date() + datetime.timedelta(days=int(data)),
        "uuid": lambda: uuid.UUID(data),
        "decimal": lambda: decimal.Decimal(bytes.fromhex(data).decode()),
        "json": lambda: json.loads(bytes.fromhex(data)),
    }[kind]()


def encode(value: Any) -> str:
    if isinstance(value, datetime.datetime):
        since = value.replace(tzinfo=value.tzinfo or datetime.UTC) - EPOCH
        offset = int((value.utcoffset() or datetime.timedelta()).total_seconds())
        return f"timestamp:{since.days * 86400 + since.seconds},{since.microseconds * 1000},{offset}"
    return {
        type(None): lambda: "null:",
        bool: lambda: f"bool:{value:d}",
        int: lambda: f"int64:{value}",
        float: lambda: f"double:{value!r}",
        str: lambda: f"text:{value.encode().hex()}",
        bytes: lambda: f"blob:{value.hex()}",
        datetime.date: lambda: f"date:{(value - EPOCH.date()).days}",
        uuid.UUID: lambda: f"uuid:{value.hex}",
        decimal.Decimal: lambda: f"decimal:{format(value, 'f').encode().hex()}",
        dict: lambda: f"json:{json.dumps(value).encode().hex()}",
        list: lambda: f"json:{json.dumps(value).encode().hex()}",
    }[type(value)]()


def parameters(words: list[str]) -> Any:
    if words and "=" in words[0]:
        return {name: decode(value) for name, value in (word.split("=") for word in words)}
    return tuple(map(decode, words))


def credentials(words: list[str]) -> tuple[str, str]:
    user, password = parameters(words)
    if password == "hang":
        threading.Event().wait()
    if password == "fail":
        raise LookupError("no token")
    return user, password


def rows(found: Iterable[tuple[Any, ...]]) -> str:
    return "rows" + "".join("".join(f" {encode(value)}" for value in row) + " ;" for row in found)


def failure(error: quorate.Error) -> str:
    code = error.sqlstate or error.code or "-"
    return f"error {error.kind} {error.outcome.value} {error.is_retryable:d} {code} {str(error).encode().hex()}"


def first(row: tuple[Any, ...] | None) -> str:
    return "error no_rows - 0 - " if row is None else rows([row])


def batch_result(result: object) -> str:
    return failure(result) if isinstance(result, quorate.Error) else rows(result if isinstance(result, list) else [])


def on_postgres(connection: quorate.Connection, verb: str, text: str, words: list[str]) -> str:
    """Make a call of COPY or LISTEN."""
    if verb == "listen":
        connection.listen(text)
        return "ok"
    if verb == "notification":
        return rows(one[:2] for one in connection.notifies(timeout=int(text) / 1000, stop_after=1))
    cursor, data = connection.cursor(), b""
    with contextlib.suppress(EOFError), cursor.copy(f"COPY {text} FROM STDIN" if verb == "copyrows" else text) as copy:
        for row in filter(None, (parameters(row.split()) for row in " ".join(words).split(";"))):
            if verb == "copyrows":
                copy.write_row(row)
            else:
                copy.write(row[0])
        if verb == "copyabort":
            raise EOFError
        if verb == "copyout":
            data = b"".join(copy)
    if verb == "copyout":
        return rows([(data.decode(), cursor.rowcount)])
    return "ok" if verb == "copyabort" else f"changed {cursor.rowcount}"


def say(reply: str) -> None:
    print(reply, flush=True)


def streaming(connection: quorate.Connection) -> quorate.Cursor:
    """Return the cursor that SQLAlchemy gets for `stream_results`. Unlike `stream`, it can leave all rows unread. With the
    argument `execute`, return an ordinary one."""
    cursor = connection.cursor()
    cursor._streams = sys.argv[1:] != ["execute"]
    return cursor


class Runner:
    pool: quorate.Pool
    watch: quorate.Watch

    def __init__(self) -> None:
        self.token = ""
        self.notices: list[quorate.Diagnostic] = []
        self.outcomes: quorate.RowOutcomes | None = None
        self.occupied: list[quorate.Connection] = []
        # The rows that `leave` keeps until the end of their scope.
        self.left: list[object] = []
        self.batch: list[tuple[str, Any]] = []
        self.last: quorate.Error | None = None
        # The rows of `reports` and of `logged`, each with its statement or message.
        self.kept: dict[str, list[tuple[str, tuple[Any, ...]]]] = {"reports": [], "logged": []}

    def keep_report(self, report: quorate.Report) -> None:
        changed = -1 if report.rows_changed is None else report.rows_changed
        outcome = report.error.outcome.value if report.error else -1 - report.is_settled
        counts = (report.sets, len(report.parameters), report.rows_returned, changed, report.retries, outcome)
        self.kept["reports"].append((report.sql, (report.span().name, *counts, bool(report.node))))

    def keep_message(self, level: int, message: str) -> None:
        # From the levels of `logging` to the library's.
        self.kept["logged"].append((message, (5 - level // 10,)))

    def take(self, verb: str, part: str) -> str:
        kept = self.kept[verb]
        found = [one for one in kept if part in one[0]]
        for one in found:
            kept.remove(one)
        return rows(row for _, row in found)

    def serve(self, connection: quorate.Connection | None) -> str:
        """Run calls, on the connection if there is one, and return the word that ends its use."""
        while line := sys.stdin.readline():
            verb, limit, cancellable, text, *words = line.rstrip("\n").split(" ")
            if verb in ("release", "commit", "rollback", "return"):
                return verb
            canceller = threading.Thread(target=self.cancel, args=(connection,))
            if cancellable == "1":
                canceller.start()
            try:
                reply = self.call(connection, verb, int(limit) / 1000 or None, bytes.fromhex(text).decode(), words)
                self.last = None
            except quorate.Error as error:
                reply, self.last, self.token = failure(error), error, error.token or ""
                self.outcomes = error.row_outcomes
            if cancellable == "1":
                canceller.join()
            say(reply)
        sys.exit()

    @staticmethod
    def cancel(connection: quorate.Connection) -> None:
        if sys.stdin.readline() == "cancel\n":
            connection.cancel()

    def call(self, connection: quorate.Connection | None, verb: str, timeout: float | None, text: str, words: list[str]) -> str:
        if verb in ("exec", "query", "first", "unread", "many", "scan"):
            if connection is not None:
                return self.on_connection(connection, verb, text, words)
            return self.on_pool(verb, timeout, text, words)
        if verb == "leave":
            left = streaming(connection).execute(text) if connection else self.pool.query(text, timeout=timeout)
            return self.leave(left, *parameters(words))
        if verb in self.kept:
            return self.take(verb, text)
        if verb == "open" and "report_values" in text:
            self.pool = quorate.Pool(text, on_statement=self.keep_report, log=self.keep_message)
        elif verb == "open":
            login: dict[str, Any] = {"password": lambda: credentials(words)} if words else {}
            self.pool = quorate.Pool(text, on_notice=self.notices.append, **login)
        elif verb == "notices":
            found = [(one.severity, one.sqlstate, one.message_primary, one.message_detail or "") for one in self.notices]
            self.notices.clear()
            return rows(found)
        elif verb in ("copyin", "copyabort", "copyrows", "copyout", "listen", "notification"):
            if connection is not None:
                return on_postgres(connection, verb, text, words)
            with self.pool.connection(autocommit=True, timeout=timeout) as own:
                return on_postgres(own, verb, text, words)
        elif verb == "close":
            while self.occupied:
                self.occupied.pop().close()
            self.pool.close()
        elif verb == "ping":
            self.pool.ping(timeout=timeout)
        elif verb == "settle":
            return rows([(self.pool.settle(text or self.token, timeout=timeout),)])
        elif verb == "watch":
            self.watch = self.pool.watch(text.split(), timeout=timeout)
        elif verb == "changes":
            return rows([(self.watch.wait(int(text) / 1000),)])
        elif verb == "outcomes":
            ranges = self.outcomes.ranges if self.outcomes else ()
            return rows([(one.first, one.last, one.outcome.name.lower().replace("_", " ")) for one in ranges])
        elif verb == "occupy":
            self.occupied.append(self.pool.connection())
        elif verb == "queue":
            self.batch.append((text, parameters(words)))
        elif verb == "send":
            batch, self.batch = self.batch, []
            return "\t".join(map(batch_result, self.pool.send_batch(batch, timeout=timeout)))
        elif verb == "fork":
            return self.ping_in_child()
        elif verb == "transaction":
            self.pool.run_transaction(self.attempt, timeout=timeout)
        elif verb in ("acquire", "begin"):
            self.use_connection(verb)
        else:
            raise ValueError(f"unknown call {verb}")
        return "ok"

    def leave(self, found: quorate.Cursor | quorate.Rows, count: int, how: str) -> str:
        for _ in itertools.islice(found, count):
            pass
        if how == "close":
            found.close()
        elif how == "keep":
            self.left.append(found)
        return "ok"

    def use_connection(self, verb: str) -> None:
        connection = self.pool.connection(autocommit=verb == "acquire")
        try:
            if verb == "begin":
                connection.begin()
            say("ok")
            ending = self.serve(connection)
            if ending != "release":
                getattr(connection, ending)()
        finally:
            self.left.clear()
            connection.close()

    def attempt(self, connection: quorate.Connection) -> None:
        self.last = None
        say("attempt")
        self.serve(connection)
        if self.last is not None:
            raise self.last

    def ping_in_child(self) -> str:
        reading, writing = os.pipe()
        if (child := os.fork()) == 0:
            try:
                self.pool.ping()
                os.write(writing, b"ok")
            except quorate.Error as error:
                os.write(writing, failure(error).encode())
            finally:
                os._exit(0)
        os.close(writing)
        os.waitpid(child, 0)
        with open(reading) as reply:
            return reply.read()

    def on_pool(self, verb: str, timeout: float | None, sql: str, words: list[str]) -> str:
        if verb == "many":
            with self.pool.connection(autocommit=True, timeout=timeout) as connection:
                return self.on_connection(connection, verb, sql, words)
        if verb == "exec":
            return f"changed {self.pool.exec(sql, parameters(words), timeout=timeout).rows_affected}"
        if verb == "first":
            return first(self.pool.query_row(sql, parameters(words), timeout=timeout))
        read = self.pool.scan if verb == "scan" else self.pool.query
        with read(sql, parameters(words), timeout=timeout) as found:
            return "ok" if verb == "unread" else rows(found)

    @staticmethod
    def on_connection(connection: quorate.Connection, verb: str, sql: str, words: list[str]) -> str:
        with connection.cursor() as cursor:
            if verb == "many":
                cursor.executemany(sql, (parameters(row.split()) for row in " ".join(words).split(";")))
            elif verb == "exec" and not words and "; " in sql and not connection.in_transaction:
                cursor.executescript(sql)
            else:
                cursor.execute(sql, parameters(words))
            if verb == "query":
                return rows(cursor.fetchall())
            if verb == "first":
                return first(cursor.fetchone())
            return "ok" if verb == "unread" else f"changed {max(cursor.rowcount, 0)}"


if __name__ == "__main__":
    Runner().serve(None)
