"""Measure point SELECTs from Rust on ten connections to PostgreSQL, by callers and distance, with multiplexing and without.

    python3 benches/peers/scaling.py

It takes the program that run.py has built. All callers of a turn begin at once, so each turn begins with a backlog.
"""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import product
from typing import NamedTuple

from build import ENVIRONMENT
from callers import ITEMS, OF_POSTGRES, POINT, PROGRAMS, SLOW, TURNS, delayed, medians
from servers import running_servers

CONNECTIONS = 10
CALLERS = (1, 8, 22, 80, 400)
# The round trip in milliseconds, and the seconds of a turn.
DISTANCES = {0: 0.5, 1: 0.5, 40: 2.0}


class Rates(NamedTuple):
    milliseconds: int
    after_timeouts: bool
    callers: int
    on: float
    off: float


def measure(scale: float = 1) -> Iterator[Rates]:
    """`scale` shortens the turns."""
    with ExitStack() as stack:
        postgres = stack.enter_context(running_servers("postgres", 1))
        postgres.psql(0, ITEMS + OF_POSTGRES)
        environment = {**os.environ, **ENVIRONMENT}
        program = subprocess.Popen(PROGRAMS["rust"], text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment)
        stack.enter_context(program)
        assert program.stdin and program.stdout
        for milliseconds, seconds in DISTANCES.items():
            address = stack.enter_context(delayed(postgres.address(0), milliseconds)) if milliseconds else postgres.address(0)
            load = {"url": f"postgres://postgres@{address}/postgres?sslmode=disable", "sql": POINT, "slow": "", "alone": True}
            for burst, callers in product(("", SLOW), CALLERS):
                sizes = {"callers": callers, "connections": CONNECTIONS, "turns": TURNS, "seconds": seconds * scale}
                print(json.dumps({**load, **sizes, "burst": burst}), file=program.stdin, flush=True)
                found = medians(json.loads(program.stdout.readline()))
                yield Rates(milliseconds, bool(burst), callers, found["on"].rate, found["off"].rate)


if __name__ == "__main__":
    for rates in measure():
        print(rates, flush=True)
