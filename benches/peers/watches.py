"""Measure how soon a watch wakes, beside LISTEN on PostgreSQL with two standbys, and what idle watches cost other writers.

    make install PREFIX=$PWD/target/prefix
    python3 benches/peers/watches.py        # with psycopg installed

One process writes and another waits. The sides take turns.
"""

from __future__ import annotations

import multiprocessing
import os
import resource
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from multiprocessing.connection import Connection

import psycopg
from build import ENVIRONMENT
from clusters import Quorate, replicated_postgres, running

os.environ.update(ENVIRONMENT)
sys.path.insert(0, ENVIRONMENT["PYTHONPATH"])
import quorate

INSERT = "INSERT INTO event (who) VALUES (1)"
COMMITS, WATCHES, WRITERS, ROUNDS = 2000, 1000, 16, 9
# In seconds: between two commits, and of a turn of the writers.
PAUSE, TURN = 0.002, 1


def watch(url: str, pipe: Connection) -> None:
    with quorate.Pool(url) as pool, pool.watch(["event"]) as events:
        pipe.send(0)
        while events.wait():
            pipe.send(time.monotonic())


def listen(url: str, pipe: Connection) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("LISTEN event")
        pipe.send(0)
        for _ in connection.notifies():
            pipe.send(time.monotonic())


def stay_idle(url: str, pipe: Connection, pools: int) -> None:
    opened = [quorate.Pool(url) for _ in range(pools)]
    for number in range(WATCHES):
        threading.Thread(target=opened[number % pools].watch(["account"]).wait, daemon=True).start()
    time.sleep(1)
    pipe.send(0)
    pipe.recv()


@contextmanager
def started(work: Callable[[str, Connection], None], url: str) -> Iterator[Connection]:
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context("spawn").Process(target=work, args=(url, theirs))
    process.start()
    try:
        ours.recv()
        yield ours
    finally:
        process.kill()
        process.join()


def percentiles(seconds: list[float]) -> list[float]:
    return [1e6 * sorted(seconds)[len(seconds) * part // 100] for part in (50, 99)]


def measure_delays(pool: quorate.Pool, postgres: str) -> None:
    with psycopg.connect(postgres, autocommit=True) as connection, ExitStack() as stack:
        connection.execute("CREATE TABLE event (who integer)")
        notifying = f"WITH new AS ({INSERT} RETURNING 1) SELECT pg_notify('event', '') FROM new"
        sides: list[tuple[Callable[[], object], Connection]] = [
            (partial(pool.exec, INSERT), stack.enter_context(started(watch, pool.url))),
            (partial(connection.execute, notifying), stack.enter_context(started(listen, postgres))),
        ]
        times: list[list[tuple[float, float]]] = [[], []]
        for _ in range(COMMITS):
            for (write, woken), found in zip(sides, times):
                time.sleep(PAUSE)
                sent = time.monotonic()
                write()
                acknowledged, awake = time.monotonic(), woken.recv()
                found.append((awake - acknowledged, awake - sent))
    print("| until the wake-up, µs | watch | LISTEN | ratio |\n| --- | --- | --- | --- |")
    for index, since in enumerate(["the acknowledgment", "the sending"]):
        ours, theirs = (percentiles([pair[index] for pair in found]) for found in times)
        for name, own, other in zip(["median", "99th percentile"], ours, theirs):
            print(f"| from {since}, {name} | {own:,.0f} | {other:,.0f} | {own / other:.2f} |")


def count_commits(pool: quorate.Pool) -> int:
    end = time.monotonic() + TURN

    def write(_: int) -> int:
        return sum(1 for _ in iter(lambda: pool.exec(INSERT) and time.monotonic() < end, False))

    with ThreadPoolExecutor(WRITERS) as threads:
        return sum(threads.map(write, range(WRITERS)))


def measure_cost(pool: quorate.Pool, pools: int) -> None:
    ratios = []
    for _ in range(ROUNDS):
        alone = count_commits(pool)
        with started(partial(stay_idle, pools=pools), pool.url):
            ratios.append(count_commits(pool) / alone)
        time.sleep(TURN)
    print(f"Beside {WATCHES:,} idle watches of {pools:,} pools, writers keep {statistics.median(ratios):.2f} of their rate.")


def main() -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with ExitStack() as stack:
        nodes = stack.enter_context(running(Quorate))
        pool = stack.enter_context(quorate.Pool(f"dqlite://{nodes.entrance()}/test", pool_max_conns=WRITERS))
        measure_delays(pool, replicated_postgres(0, stack))
        for pools in (1, 100):
            measure_cost(pool, pools)
        pool.exec("DELETE FROM event")


if __name__ == "__main__":
    main()
