"""A runner for SQLAlchemy, `Cursor.stream` and psycopg, with the lines of ../conformance/protocol.py."""

from __future__ import annotations

import itertools
import logging
import sys
import warnings
from typing import Any

import psycopg
import quorate
import sqlalchemy
from sqlalchemy.dialects import registry


class Runner:
    def __init__(self, interface: str) -> None:
        self.interface, self.url = interface, ""
        self.connection: Any = None
        self.left: list[object] = []
        self.warnings: list[str] = []
        # Python prints the error of a generator that is dropped.
        sys.unraisablehook = lambda raised: self.warnings.append(f"a stream has failed: {raised.exc_value}")

    def log(self, level: int, message: str) -> None:
        self.warnings += [message] * (level >= logging.WARNING)

    def connect(self, autocommit: bool) -> Any:
        if self.interface == "psycopg":
            return psycopg.connect(self.url, autocommit=autocommit)
        if self.interface == "stream":
            return quorate.connect(self.url, autocommit=autocommit, log=self.log)
        level = {"isolation_level": "AUTOCOMMIT"} if autocommit else {}
        arguments = {"log": self.log}
        url = f"quorate+{self.url}".replace("quorate+postgres:", "postgresql+quorate:")
        return sqlalchemy.create_engine(url, poolclass=sqlalchemy.NullPool, connect_args=arguments, **level).connect()

    def execute(self, sql: str) -> Any:
        return self.connection.exec_driver_sql(sql) if self.interface == "sqlalchemy" else self.connection.execute(sql)

    def leave(self, found: Any, count: int, how: str) -> None:
        if self.interface == "sqlalchemy" and (count, how) == (1, "close"):
            found.first()
            return
        for _ in itertools.islice(found, count):
            pass
        if how == "close":
            found.close()
        elif how == "keep":
            self.left.append(found)

    def end(self, verb: str) -> None:
        try:
            if verb != "release":
                getattr(self.connection, verb)()
        finally:
            self.left.clear()
            self.connection.close()

    def call(self, verb: str, text: str, values: list[str]) -> str:
        if verb == "logged":
            found, self.warnings = [one for one in self.warnings if text in one], []
            return "rows" + " int64:2 ;" * len(found)
        if verb == "open":
            self.url = text
        elif verb in ("acquire", "begin"):
            self.connection = self.connect(autocommit=verb == "acquire")
            # Otherwise SQLite's SAVEPOINT would begin the transaction, and its RELEASE commit it.
            if verb == "begin" and self.url.startswith("dqlite"):
                self.execute("BEGIN")
        elif verb in ("release", "commit", "rollback"):
            self.end(verb)
        elif verb == "exec":
            self.execute(text)
        elif verb == "leave":
            run = self.connection.cursor().stream if self.interface == "stream" else self.execute
            self.leave(run(text), int(values[0]), bytes.fromhex(values[1]).decode())
        elif verb != "close":
            raise ValueError(f"unknown call {verb}")
        return "ok"

    def serve(self) -> None:
        for line in sys.stdin:
            verb, _, _, text, *words = line.rstrip("\n").split(" ")
            try:
                reply = self.call(verb, bytes.fromhex(text).decode(), [word.partition(":")[2] for word in words])
            except (quorate.Error, psycopg.Error, sqlalchemy.exc.SQLAlchemyError) as error:
                outcome = getattr(getattr(error, "orig", error), "outcome", quorate.Outcome.UNKNOWN)
                reply = f"error foreign {outcome.value} 0 - {str(error).encode().hex()}"
            print(reply, flush=True)


if __name__ == "__main__":
    # SQLAlchemy closes a connection whose commit has failed without a rollback.
    warnings.simplefilter("ignore", quorate.UncommittedWarning)
    # The package is not installed, so its entry points are missing.
    registry.register("quorate.dqlite", "quorate.sqlalchemy.dqlite", "DqliteDialect")
    registry.register("postgresql.quorate", "quorate.sqlalchemy.postgresql", "PostgresqlDialect")
    Runner(sys.argv[1]).serve()
