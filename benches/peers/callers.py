"""Measure many callers on a pool of a few connections: this driver with and without multiplexing, beside the fastest peer.

    python3 benches/peers/callers.py [--seconds N] [--only WORD …] [go|rust|python …]

It takes the programs that run.py has built. Each reads loads from its standard input, one JSON object a line: `callers` run
`sql` with an id on `connections` to `url`, in `turns` of some `seconds` for each driver. With `slow`, that text takes the place
of `sql` for one id in a hundred, and is not counted. The program answers with a line that has the figures of each turn.
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any, NamedTuple

from build import ENVIRONMENT, HERE, RUST_TARGET, TARGET, run
from servers import running_servers

CONNECTIONS = 8
TURNS = 3
PROGRAMS = {
    "go": [TARGET / "peers/go", "--loads"],
    "rust": [RUST_TARGET / "release/quorate-peers", "--loads"],
    "python": [TARGET / "peers/python/bin/python", HERE / "python/loads.py"],
}
ITEMS = """CREATE TABLE item (id bigint PRIMARY KEY, price double precision NOT NULL, name text NOT NULL);
    WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000)
    INSERT INTO item SELECT i, i / 4.0, 'item number ' || i FROM n;"""
OF_POSTGRES = """CREATE TABLE entry (value bigint); ANALYZE;
    CREATE VIEW slow AS SELECT id, price, CASE id % 100 WHEN 0 THEN pg_sleep(0.1) || name ELSE name END AS name FROM item;"""
POINT, SLOW = (f"SELECT id, price, name FROM {table} WHERE id = $1" for table in ("item", "slow"))
INSERT = "INSERT INTO entry VALUES ($1)"


class Load(NamedTuple):
    name: str
    url: str
    sql: str
    callers: int
    slow: str = ""


class Figures(NamedTuple):
    """The medians of the turns of one driver."""

    rate: float
    cpu_us: float
    p99_ms: float

    def __str__(self) -> str:
        return f"{self.rate:7,.0f}/s {self.cpu_us:5.1f} µs {self.p99_ms:6.1f} ms"


class Row(NamedTuple):
    language: str
    name: str
    callers: int
    drivers: dict[str, Figures]
    """`off` and `on` are this driver."""

    @property
    def peer(self) -> str:
        return next((name for name in self.drivers if name not in ("off", "on")), "off")

    def __str__(self) -> str:
        peer, rate = self.peer, self.drivers[self.peer].rate
        ours = [f"{mode} {self.drivers[mode]} {self.drivers[mode].rate / rate:5.2f} ×" for mode in ("off", "on")]
        beside = [f"{self.drivers[peer]} {peer}"] * (peer != "off")
        return " | ".join([f"{self.language:<7}{self.name:<44}{self.callers:>3}", *ours, *beside])


@contextmanager
def delayed(address: str, milliseconds: int = 1, of_requests: int = 0) -> Iterator[str]:
    """Yield the address of a relay to a server, which holds its replies back for so long, and requests for `of_requests`."""
    program, (host, port) = TARGET / "peers/delay", address.rsplit(":", 1)
    # An earlier relay may be running.
    program.unlink(missing_ok=True)
    run(os.environ.get("CC", "cc"), "-O2", "-Wall", "-Wextra", "-o", program, HERE / "delay.c")
    own = str(int(port) + 1000 + milliseconds)
    command: list[Any] = [program, host, own, port, str(milliseconds), str(of_requests)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as relay:
        if not relay.stdout or not relay.stdout.readline():
            raise RuntimeError("the relay has not started")
        yield f"{host}:{own}"


def loads(stack: ExitStack) -> Iterator[Load]:
    postgres = stack.enter_context(running_servers("postgres with TLS", 1))
    postgres.psql(0, ITEMS + OF_POSTGRES)
    places = {"loopback": postgres.address(0), "1 ms": stack.enter_context(delayed(postgres.address(0)))}
    for place, address in places.items():
        for security, mode in (("", "disable"), (", TLS", "require")):
            url = f"postgres://postgres@{address}/postgres?sslmode={mode}"
            for work, sql in (("point SELECT", POINT), ("INSERT", INSERT)):
                yield from (Load(f"{work}, {place}{security}", url, sql, callers) for callers in (1, 8, 64))
    url = f"postgres://postgres@{postgres.address(0)}/postgres?sslmode=disable"
    yield Load("1 in 100 takes 100 ms, other SQL", url, POINT, 64, SLOW)
    yield Load("1 in 100 takes 100 ms, the same SQL", url, SLOW, 64, SLOW)
    dqlite = stack.enter_context(running_servers("dqlite", 1))
    run(os.environ["QUORATE_PROGRAM"], "sql", dqlite.url(), ITEMS)
    for callers in (8, 64):
        yield Load("point SELECT, loopback, dqlite", f"{dqlite.url()}?timeout=30s", POINT.replace("$1", "?"), callers)


def measure(languages: Sequence[str], seconds: float, only: Sequence[str] = ()) -> Iterator[Row]:
    """`only` are texts, one of which a load must have in `NAME/CALLERS`."""
    with ExitStack() as stack:
        options: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "env": {**os.environ, **ENVIRONMENT}}
        programs = {one: stack.enter_context(subprocess.Popen(PROGRAMS[one], text=True, **options)) for one in languages}
        for load in loads(stack):
            if only and not any(word in f"{load.name}/{load.callers}" for word in only):
                continue
            # The slow statements need time to show.
            asked = {**load._asdict(), "connections": CONNECTIONS, "turns": TURNS, "seconds": seconds * (6 if load.slow else 1)}
            for language, program in programs.items():
                # Go has a pool for dqlite only in database/sql, which holds its connections.
                if load.url.startswith("dqlite") and language != "rust":
                    continue
                assert program.stdin and program.stdout
                print(json.dumps(asked), file=program.stdin, flush=True)
                yield Row(language, load.name, load.callers, medians(json.loads(program.stdout.readline())))


def medians(turns: list[dict[str, Any]]) -> dict[str, Figures]:
    by_driver: dict[str, list[Figures]] = {}
    for turn in turns:
        figures = Figures(turn["calls"] / turn["wall_ns"] * 1e9, turn["cpu_ns"] / turn["calls"] / 1e3, turn["p99_ns"] / 1e6)
        by_driver.setdefault(turn["driver"], []).append(figures)
    return {driver: Figures(*map(statistics.median, zip(*found))) for driver, found in by_driver.items()}


HEADING = f"Callers on {CONNECTIONS} connections: rate, CPU of a call and 99th percentile, by the option multiplexing"

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("languages", nargs="*", metavar="LANGUAGE", default=list(PROGRAMS))
    parser.add_argument("--seconds", type=float, default=0.25, help="the length of a turn")
    parser.add_argument("--only", action="append", default=[], metavar="WORD", help="the loads with this in NAME/CALLERS")
    arguments = parser.parse_args()
    print(HEADING)
    for row in measure(arguments.languages, arguments.seconds, arguments.only):
        print(row, flush=True)
