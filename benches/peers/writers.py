"""Measure concurrent writes on three nodes, beside three of rqlite 8, and then from 1 to 4,000 writers, with the defaults.

    make bench-writers RQLITED=PATH [ARGUMENTS='--only "64 writers" --seconds 0.2']

The two sides take turns. A rate is the median of the rounds, and a percentile is over all of them. At the end, the rows and
the balances of each cluster must agree with its calls. The data goes to TMPDIR, which must be on a real disk. The row with a
delay between the nodes needs root. The exit status is 1 if a call has failed.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import resource
import statistics
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import NamedTuple

from build import ENVIRONMENT, GO, HERE, TARGET, build_library, run
from chart import picture
from clusters import Cluster, Quorate, Rqlite, enter_own_network, running

PROGRAM = TARGET / "peers/writers"
ROUNDS, SECONDS = 3, 1.0


class Load(NamedTuple):
    name: str
    # In each process.
    writers: int
    work: str = "insert"
    pools: int = 1
    processes: int = 1
    # The client of the dqlite nodes.
    client: str = "quorate"
    # The round trip between two nodes.
    milliseconds: int = 0
    # Whether a turn begins once all writers are connected. Between two turns, database/sql closes all connections but two.
    is_steady: bool = False


BESIDE_RQLITE = [
    Load("INSERT, 1 writer", 1),
    Load("INSERT, 8 writers", 8),
    Load("INSERT, 64 writers", 64),
    Load("INSERT, 16 pools", 16, pools=16),
    Load("INSERT, 16 processes", 1, processes=16),
    Load("INSERT, 16 writers of go-dqlite", 16, client="go-dqlite"),
    Load("two UPDATEs, 16 writers, interactive", 16, "interactive"),
    Load("two UPDATEs, 16 writers, sent at once", 16, "at-once"),
    Load("INSERT, 16 writers, 2 ms between nodes", 16, milliseconds=2),
]
CROWDS = [Load(f"crowd of {count}", count, is_steady=True) for count in (1, 4, 16, 64, 256, 1000, 2000, 4000)]


class Side:
    """The processes that put one load on one cluster, and their figures."""

    def __init__(self, load: Load, cluster: Cluster, stack: ExitStack) -> None:
        self.load, self.cluster = load, cluster
        self.rates: list[float] = []
        self.microseconds: list[int] = []
        self.errors, self.first_error = 0, ""
        # The rate at which each writer connects and makes one call.
        self.burst = 0.0
        client = load.client if isinstance(cluster, Quorate) else cluster.name
        command = [str(PROGRAM), "--client", client, "--at", str(cluster.entrance()), "--work", load.work]
        command += ["--writers", str(load.writers), "--pools", str(load.pools), *["--steady"] * load.is_steady]
        pipe, environment = subprocess.PIPE, {**os.environ, **ENVIRONMENT}
        self.processes = [
            stack.enter_context(subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=environment))
            for _ in range(load.processes)
        ]

    def turn(self, seconds: float, is_timed: bool = True) -> float:
        """Return the rate. The errors count also in a turn that is not timed."""
        for process in self.processes:
            print(seconds, file=process.stdin, flush=True)
        turns = [json.loads(process.stdout.readline()) for process in self.processes if process.stdout]
        times, errors = [time for one in turns for time in one["microseconds"]], sum(one["errors"] for one in turns)
        table = "event" if self.load.work == "insert" else "account"
        self.cluster.calls.update({(table, True): len(times) + sum(one["untimed"] for one in turns), (table, False): errors})
        self.errors += errors
        self.first_error = self.first_error or max(one["first_error"] for one in turns)
        rate: float = len(times) * 1e9 / (max(one["end"] for one in turns) - min(one["begin"] for one in turns))
        if is_timed:
            self.rates.append(rate)
            self.microseconds += times
        return rate

    @property
    def rate(self) -> float:
        return statistics.median(self.rates)

    @property
    def p99(self) -> str:
        times = sorted(self.microseconds)
        return f"{times[len(times) * 99 // 100] / 1e3:,.1f} ms" if times else "none"


def measure_load(load: Load, clusters: Sequence[Cluster], rounds: int, seconds: float) -> list[Side]:
    with ExitStack() as stack:
        sides = [Side(load, cluster, stack) for cluster in clusters]
        for side in sides:
            # It opens the connections.
            side.turn(seconds / 4, is_timed=False)
        for number in range(rounds):
            for side in sides[:: -1 if number % 2 else 1]:
                side.turn(seconds)
        for side in sides if load.is_steady else ():
            side.burst = side.turn(0, is_timed=False)
    print(f"{load.name}:", ", ".join(f"{side.cluster.name} {side.rate:,.0f}" for side in sides), file=sys.stderr)
    return sides


def measure_loads(loads: Sequence[Load], kinds: Sequence[type[Cluster]], rounds: int, seconds: float) -> list[list[Side]]:
    """Measure loads with the same round trip between the nodes, on new clusters."""

    def measure_all() -> list[list[Side]]:
        if loads[0].milliseconds:
            enter_own_network()
        with ExitStack() as stack:
            clusters = [stack.enter_context(running(kind, loads[0].milliseconds)) for kind in kinds]
            return [measure_load(load, clusters, rounds, seconds) for load in loads]

    # Only this thread leaves the machine's network.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(measure_all).result() if loads else []


class Figures(NamedTuple):
    # Our side and rqlite's.
    pairs: list[list[Side]]
    crowds: list[Side]

    def failures(self) -> list[str]:
        sides = [*(side for pair in self.pairs for side in pair), *self.crowds]
        failed = [side for side in sides if side.errors]
        return [f"{one.load.name}, {one.cluster.name}: {one.errors} errors, such as {one.first_error}" for one in failed]

    def pair_rows(self) -> Iterator[list[str]]:
        yield ["work", "quorate", "rqlite", "ratio", "p99, quorate", "p99, rqlite"]
        for ours, theirs in self.pairs:
            ratio = statistics.median(own / max(other, 1) for own, other in zip(ours.rates, theirs.rates))
            yield [ours.load.name, f"{ours.rate:,.0f}", f"{theirs.rate:,.0f}", f"{ratio:.2f}", ours.p99, theirs.p99]

    def crowd_rows(self) -> Iterator[list[str]]:
        yield ["writers", "INSERTs a second", "ratio to the best with fewer", "p99", "errors", "in a burst"]
        for index, side in enumerate(self.crowds):
            best = max((fewer.rate for fewer in self.crowds[:index]), default=0)
            ratio = f"{side.rate / best:.2f}" if best else ""
            yield [f"{side.load.writers:,}", f"{side.rate:,.0f}", ratio, side.p99, str(side.errors), f"{side.burst:,.0f}"]

    def tables(self) -> str:
        tables = [[head, ["---"] * len(head), *rows] for head, *rows in (self.pair_rows(), self.crowd_rows()) if rows]
        return "\n\n".join("\n".join(f"| {' | '.join(row)} |" for row in table) for table in tables)

    def chart(self) -> str:
        """Return two bars for each load, as SVG."""
        scale = 340 / max(side.rate for pair in self.pairs for side in pair)
        parts = []
        for index, pair in enumerate(self.pairs):
            parts.append(f'<text class="strong" x="16" y="{56 + index * 46}">{pair[0].load.name}</text>')
            for place, side in enumerate(pair):
                top, width = 44 + index * 46 + place * 18, side.rate * scale
                parts.append(f'<text x="346" y="{top + 12}" text-anchor="end">{side.cluster.name}</text>')
                parts.append(f'<rect class="bar{1 - place}" x="354" y="{top}" width="{width:.0f}" height="15"/>')
                parts.append(f'<text class="strong" x="{360 + width:.0f}" y="{top + 12}">{side.rate:,.0f}</text>')
        return picture("Commits a second on three nodes, with the defaults", parts, 48 + 46 * len(self.pairs))


def rqlite_version() -> str:
    """Later versions have licence notices that are not open source."""
    if not os.environ.get("RQLITED"):
        sys.exit("RQLITED must be the path of an rqlited of version 8")
    words = subprocess.check_output([os.environ["RQLITED"], "-version"], text=True, stderr=subprocess.STDOUT).split()
    version = words[1].removeprefix("v")
    if version.split(".")[0] != "8":
        sys.exit(f"{os.environ['RQLITED']} has the version {version}, and not 8")
    return f"rqlite {version}"


def build() -> None:
    """Build the Go program, on the library that is installed."""
    environment = {**os.environ, **ENVIRONMENT, "GOTOOLCHAIN": GO}
    run("go", "build", "-tags", "nosqlite3", "-o", PROGRAM, "./writers", cwd=HERE / "go", env=environment)


def measure(rounds: int = ROUNDS, seconds: float = SECONDS, only: Sequence[str] = ()) -> Figures:
    def chosen(loads: Sequence[Load]) -> list[Load]:
        return [load for load in loads if not only or any(re.search(rf"\b{re.escape(words)}\b", load.name) for words in only)]

    if not chosen(BESIDE_RQLITE + CROWDS):
        sys.exit(f"no row has such a name; they are: {'; '.join(load.name for load in BESIDE_RQLITE + CROWDS)}")
    if loads := chosen(BESIDE_RQLITE):
        print(rqlite_version(), file=sys.stderr)
    # Each writer has a connection.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    pairs = []
    for distance in sorted({load.milliseconds for load in loads}):
        pairs += measure_loads([load for load in loads if load.milliseconds == distance], [Quorate, Rqlite], rounds, seconds)
    return Figures(pairs, [side for (side,) in measure_loads(chosen(CROWDS), [Quorate], rounds, seconds)])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--seconds", type=float, default=SECONDS, help="the length of a turn")
    names = "the rows with these words in their name, such as `16 pools`; those of the second table are `crowd of N`"
    parser.add_argument("--only", action="append", default=[], metavar="WORDS", help=names)
    parser.add_argument("--built", action="store_true", help="build nothing: take target/prefix and the last run's Go program")
    asked = parser.parse_args()
    if not asked.built:
        build_library()
        build()
    figures = measure(asked.rounds, asked.seconds, asked.only)
    print(figures.tables())
    sys.exit("\n".join(figures.failures()) or None)


if __name__ == "__main__":
    main()
