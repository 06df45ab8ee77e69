"""Measure an embedded database beside an SQLite file, and the engine beside the system's libdqlite.

    python3 benches/peers/embedded.py [--quick] [PART...]

It needs the library in target/prefix. `make bench-docs PARTS=embedded` writes the figures into the manual.
"""

from __future__ import annotations

import argparse
import json
import os
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from build import ENVIRONMENT, HERE, LANGUAGES, PREFIX, TARGET, run
from servers import loopback, running, running_servers
from table import compare

CALLS = TARGET / "peers/calls"
OLD = "system's dqlite"
TABLES = [
    "CREATE TABLE t (id INTEGER PRIMARY KEY, v BIGINT)",
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000) INSERT INTO t SELECT i, 3 * i FROM n",
    "CREATE TABLE entry (id INTEGER PRIMARY KEY, v BIGINT)",
]
# Those of benches/workloads.py that the programs in Rust and Go have too.
TRANSACTIONS = ["50 reads in a transaction", "an order of 26 statements", "INSERT with its commit"]


class Figure(NamedTuple):
    """The medians of the rounds. Times are nanoseconds."""

    work: str
    peer: str
    ours: float
    theirs: float
    ratio: float

    @classmethod
    def of(cls, work: str, peer: str, ours: Sequence[float], theirs: Sequence[float]) -> Figure:
        ratio = statistics.median(one / other for one, other in zip(ours, theirs))
        return cls(work, peer, statistics.median(ours), statistics.median(theirs), ratio)


def duration(nanoseconds: float) -> str:
    return f"{nanoseconds / 1e6:.1f} ms" if nanoseconds >= 1e6 else f"{nanoseconds / 1e3:.1f} µs"


class Bench:
    def __init__(self, stack: ExitStack, quick: bool) -> None:
        self.rounds, self.quick = 5 if quick else 21, quick
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-peers-")))
        self.environment = {**os.environ, **ENVIRONMENT}
        self.file, self.directory = str(self.folder / "file.db"), f"dqlite://{self.folder}/node/main"
        with closing(sqlite3.connect(self.file, isolation_level=None)) as file:
            file.executescript(";".join(["PRAGMA journal_mode = WAL", *TABLES]))
        self.fill(self.directory)

    def sql(self, url: str, statement: str) -> str:
        return subprocess.check_output([PREFIX / "bin/quorate", "sql", url, statement], text=True)

    def fill(self, url: str) -> str:
        for statement in TABLES:
            self.sql(url, statement)
        return url

    @contextmanager
    def cluster(self, count: int, kind: str = "dqlite") -> Iterator[str]:
        with running_servers(kind, count) as nodes:
            yield self.fill(nodes.url())

    @contextmanager
    def process(self, *command: object) -> Iterator[Any]:
        words = [str(word) for word in command]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=self.environment) as process:
            yield process

    def from_c(self, names: list[str], order: str, processes: int = 1, is_local: bool = False) -> list[list[float]]:
        """Return the times of each name. `order` is a line for calls.c, with {} for the index. Our own name is the first."""
        times: list[list[float]] = [[] for _ in names]
        with ExitStack() as stack:
            callers = [stack.enter_context(self.process(CALLS, *names)) for _ in range(processes)]
            for _ in range(self.rounds + 1):
                for index, found in enumerate(times):
                    for caller in callers:
                        print(order.format(index), file=caller.stdin, flush=True)
                    answers = [caller.stdout.readline().split() for caller in callers]
                    found.append(statistics.mean(float(answer[0]) for answer in answers))
                    if is_local and index == 0 and len(found) > self.rounds and int(answers[0][1]) == 0:
                        sys.exit(f"no read of {names[0]} was local")
        return [found[1:] for found in times]

    def from_python(self, work: str, rounds: int, *names: str) -> list[list[float]]:
        command = [LANGUAGES["python"](None)[0], HERE / "python/embedded.py", work, str(rounds), *names]
        return list(json.loads(subprocess.check_output(command, env=self.environment)))

    def reads(self) -> Iterator[Figure]:
        both = [self.directory, self.file]
        yield Figure.of("point read from C", "SQLite", *self.from_c(both, "read {} 10000", is_local=True))
        with self.process(LANGUAGES["python"](None)[0], HERE / "python/embedded.py", "write", 0, *both):
            times = self.from_c(both, "read {} 10000", processes=4, is_local=True)
        yield Figure.of("the same from 4 processes, with a writer", "SQLite", *times)
        yield Figure.of("Django page of 50 queries", "its sqlite3 backend", *self.from_python("django", 3 * self.rounds, *both))

    def follower(self) -> Iterator[Figure]:
        host = loopback()
        urls = [f"dqlite://{self.folder}/{n}/main?address={host}:{9100 + n}" + f"&join={host}:9100" * (n > 0) for n in range(3)]
        with ExitStack() as stack:
            for url in urls:
                member = stack.enter_context(self.process(CALLS, url))
                print("read 0 0", file=member.stdin, flush=True)
                member.stdout.readline()
            self.fill(urls[0])
            check = [PREFIX / "bin/quorate", "check", f"dqlite://{host}:9100/main"]
            for _ in range(100):
                if "3 of 3 voters" in subprocess.run(check, capture_output=True, text=True, check=False).stdout:
                    break
                time.sleep(0.3)
            names = [f"dqlite://{self.folder}/2/main?max_staleness=1s", self.file]
            times = self.from_c(names, "read {} 20000", is_local=True)
        yield Figure.of("point read on a follower, `max_staleness=1s`", "SQLite", *times)

    def remote(self) -> Iterator[Figure]:
        with self.cluster(1) as ours, self.cluster(1, OLD) as old, running("postgres") as postgres:
            times = self.from_c([ours, old, self.fill(postgres)], "read {} 2000")
        yield Figure.of("point read over TCP", "dqlite 1.11.1", times[0], times[1])
        yield Figure.of("point read over TCP", "PostgreSQL", times[0], times[2])

    def writes(self) -> Iterator[Figure]:
        with self.cluster(3) as ours, self.cluster(3, OLD) as old:
            yield Figure.of("INSERT on three nodes, 1 writer", "dqlite 1.11.1", *self.from_c([ours, old], "write {} 100 1"))
            yield Figure.of("INSERT on three nodes, 32 writers", "dqlite 1.11.1", *self.from_c([ours, old], "write {} 30 32"))
            times = self.from_python("many:20000", 5, ours, old)
        yield Figure.of("`executemany` on three nodes, a row", "dqlite 1.11.1", *times)

    def loads(self) -> Iterator[Figure]:
        both = [self.directory, self.file]
        for rows in (5000, 50_000 if self.quick else 500_000):
            times = self.from_python(f"many:{rows}", self.rounds if rows == 5000 else 5, *both)
            yield Figure.of(f"`executemany` of {rows:,} rows, a row", "sqlite3", *times)
        yield Figure.of("one INSERT after another in a transaction", "sqlite3", *self.from_python("each:5000", 5, *both))

    def language(self, name: str, works: dict[str, str]) -> Iterator[Figure]:
        works = works | {work: f"{work} from {name.title()}" for work in TRANSACTIONS}
        options = ["--embedded", f"dqlite://{self.folder}/{name}/main", "--works", "|".join(works), *["--quick"] * self.quick]
        output = subprocess.check_output([*LANGUAGES[name](lambda: None), *options], text=True, env=self.environment)
        rows = {row["work"]: row for row in compare(map(json.loads, output.splitlines())) if row["callers"] == 1}
        for work, title in works.items():
            ours, ratio = rows[work]["wall"]["ours_ns"], rows[work]["wall"]["median"]
            yield Figure(title, rows[work]["peer"].removesuffix(" (file)"), ours, ours / ratio, ratio)

    def rust(self) -> Iterator[Figure]:
        works = {"point SELECT": "point read from Rust", "bulk INSERT, a row": "`exec_many` from Rust, a row"}
        return self.language("rust", works)

    def go(self) -> Iterator[Figure]:
        return self.language("go", {"point SELECT, prepared": "point read from Go, prepared"})


PARTS: dict[str, Callable[[Bench], Iterator[Figure]]] = {
    part.__name__: part for part in (Bench.reads, Bench.rust, Bench.go, Bench.follower, Bench.loads, Bench.remote, Bench.writes)
}


def measure(parts: Sequence[str], quick: bool) -> Iterator[Figure]:
    CALLS.parent.mkdir(exist_ok=True)
    flags = ["-std=c23", "-O2", "-Wall", "-Wextra", "-pthread", f"-I{PREFIX}/include", f"-L{PREFIX}/lib"]
    run("cc", *flags, HERE / "calls.c", "-lquorate", "-lsqlite3", "-o", CALLS)
    with ExitStack() as stack:
        bench = Bench(stack, quick)
        for part in parts:
            for one in PARTS[part](bench):
                print(f"{one.work}: {duration(one.ours)}, {one.ratio:.2f} times {one.peer}", flush=True)
                yield one


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)}; all without one")
    parser.add_argument("--quick", action="store_true")
    asked = parser.parse_args()
    if unknown := set(asked.parts) - set(PARTS):
        parser.error(f"unknown part {', '.join(sorted(unknown))}")
    list(measure(asked.parts or list(PARTS), asked.quick))


if __name__ == "__main__":
    main()
