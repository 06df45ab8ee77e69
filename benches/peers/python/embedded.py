"""The Python side of ../embedded.py: embedded.py WORK ROUNDS NAME...

A name is a connection string, or the path of an SQLite file. It prints the nanoseconds of each round for each name, as JSON.
With the work `write`, it commits to both, in turns and at a steady rate, until its input ends.
"""

from __future__ import annotations

import json
import select
import sqlite3
import sys
import time
from collections.abc import Callable
from typing import Any

import quorate

QUERIES = 50
WRITE_PAUSE = 0.005


def connect(name: str) -> Any:
    return quorate.connect(name) if "://" in name else sqlite3.connect(name)


def loader(name: str, count: int, is_many: bool) -> Callable[[], float]:
    connection, rows = connect(name), [(i, i / 4, f"row number {i}") for i in range(count)]

    def load() -> float:
        connection.execute("DROP TABLE IF EXISTS loaded")
        connection.execute("CREATE TABLE loaded (id INTEGER PRIMARY KEY, x REAL, s TEXT)")
        connection.commit()
        began = time.perf_counter_ns()
        if is_many:
            connection.executemany("INSERT INTO loaded VALUES (?, ?, ?)", rows)
        else:
            for row in rows:
                connection.execute("INSERT INTO loaded VALUES (?, ?, ?)", row)
        connection.commit()
        took = time.perf_counter_ns() - began
        if connection.execute("SELECT count(*) FROM loaded").fetchone()[0] != count:
            raise SystemExit(f"{name} lacks rows")
        return took / count

    return load


def pages(names: list[str]) -> list[Callable[[], float]]:
    import django
    from django.conf import settings
    from django.db import models

    engines = {name: "quorate.django" if "://" in name else "django.db.backends.sqlite3" for name in names}
    databases = {name: {"ENGINE": engine, "NAME": name} for name, engine in engines.items()}
    settings.configure(DATABASES={"default": {}, **databases})
    django.setup()

    class Row(models.Model):
        v = models.IntegerField()

        class Meta:
            app_label, db_table = "bench", "t"

    def page_of(name: str) -> Callable[[], float]:
        def page() -> float:
            began = time.perf_counter_ns()
            for key in range(1, QUERIES * 97, 97):
                if Row.objects.using(name).get(pk=key).v != 3 * key:
                    raise SystemExit(f"{name} has a wrong row")
            return time.perf_counter_ns() - began

        return page

    return [page_of(name) for name in names]


def write(names: list[str]) -> None:
    connections = [connect(name) for name in names]
    while not select.select([sys.stdin], [], [], WRITE_PAUSE)[0]:
        for connection in connections:
            connection.execute("INSERT INTO entry (v) VALUES (1)")
            connection.commit()


def main() -> None:
    work, rounds, *names = sys.argv[1:]
    if work == "write":
        write(names)
        return
    way, _, count = work.partition(":")
    turns = pages(names) if work == "django" else [loader(name, int(count), way == "many") for name in names]
    times = [[turn() for turn in turns] for _ in range(int(rounds) + 1)]
    print(json.dumps(list(zip(*times[1:]))))


if __name__ == "__main__":
    main()
