"""Python's part of benches/peers/callers.py: answers each load on standard input with the turns of all drivers."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any

import psycopg
import quorate
from psycopg_pool import ConnectionPool

# Runs a text with an id, and returns the row of a query.
Statement = Callable[[str, int], Any]
ROWS = 100_000


def turn(load: dict[str, Any], run: Statement, placeholder: str, threads: ThreadPoolExecutor) -> dict[str, int]:
    usual, slow = (load[name].replace("$1", placeholder) for name in ("sql", "slow"))
    begun, used = time.perf_counter_ns(), time.process_time_ns()

    def call(caller: int) -> list[int]:
        times: list[int] = []
        number, last = 0, time.perf_counter_ns()
        while last - begun < load["seconds"] * 1e9:
            key = (number * 7919 + caller * 31) % ROWS + 1
            is_slow = bool(slow) and key % 100 == 0
            row = run(slow if is_slow else usual, key)
            assert row is None or row[0] == key
            before, last, number = last, time.perf_counter_ns(), number + 1
            if not is_slow:
                times.append(last - before)
        return times

    found = list(threads.map(call, range(load["callers"])))
    wall, cpu = time.perf_counter_ns() - begun, time.process_time_ns() - used
    times = sorted(one for own in found for one in own)
    return {"calls": len(times), "wall_ns": wall, "cpu_ns": cpu, "p99_ns": times[len(times) * 99 // 100]}


def ours(pool: quorate.Pool, reads: bool) -> Statement:
    def write(sql: str, key: int) -> None:
        pool.exec(sql, (key,))

    return (lambda sql, key: pool.query_row(sql, (key,))) if reads else write


def theirs(pool: ConnectionPool[Any], reads: bool) -> Statement:
    def run(sql: str, key: int) -> Any:
        with pool.connection() as connection:
            cursor = connection.execute(sql, (key,), prepare=True)
            return cursor.fetchone() if reads else None

    return run


def measure(load: dict[str, Any]) -> list[dict[str, Any]]:
    url, size, reads = load["url"], load["connections"], load["sql"].startswith("SELECT")
    with ExitStack() as stack:
        threads = stack.enter_context(ThreadPoolExecutor(load["callers"]))
        peer = stack.enter_context(ConnectionPool(url, min_size=min(size, load["callers"]), kwargs={"autocommit": True}))
        drivers = [(f"psycopg {psycopg.__version__} (C)", theirs(peer, reads), "%s")]
        for mode in ("off", "on"):
            pool = stack.enter_context(quorate.Pool(url, pool_max_conns=size, multiplexing=mode))
            drivers.append((mode, ours(pool, reads), "?"))
        turns = []
        for number in range(load["turns"] + 1):
            first = number % len(drivers)
            for name, run, placeholder in drivers[first:] + drivers[:first]:
                turns.append({"driver": name, **turn(load, run, placeholder, threads)})
    # The first round opens the connections.
    return turns[len(drivers) :]


if __name__ == "__main__":
    for line in sys.stdin:
        print(json.dumps(measure(json.loads(line))), flush=True)
