"""The site of docs/django.md under load: on sqlite3, on PostgreSQL, in a directory and on three nodes, in turns. Then the
leader's machine is killed under load. The status is 1 if more than one request fails, or a vote is miscounted.

Four workers of gunicorn serve eight visitors, and keep their connections. On three nodes, they are on the two machines that do
not lead. Each commit is synced. A visitor reads the index and a question, votes, and reads the results.
"""

from __future__ import annotations

import argparse
import os
import platform
import re
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import django
from clusters import ROOT, Cluster
from sites import Machine, Site

import quorate

VISITORS = 8
VISIT = [("/polls/", None, 200), ("/polls/1/", None, 200)]
VISIT += [("/polls/1/vote/", "choice=1", 302), ("/polls/1/results/", None, 200)]


class Load(NamedTuple):
    requests: int
    errors: int
    votes: int
    miscounted: int
    longest: float
    seconds: float


def counted(machine: Machine) -> int:
    status, page = machine.ask("/polls/1/results/")
    assert status == 200, page
    return int(re.findall(r"Yes: (\d+)", page)[0])


def visit(machines: list[Machine], meanwhile: Callable[[], object], visitors: int = VISITORS) -> Load:
    """Keep visitors on the machines until `meanwhile` has returned."""
    before, began, is_over = counted(machines[0]), time.monotonic(), False
    answers: list[tuple[int, int, float]] = []

    def visitor(number: int) -> None:
        while True:
            for path, form, expected in VISIT:
                sent = time.monotonic()
                answers.append((expected, machines[number % len(machines)].ask(path, form)[0], time.monotonic() - sent))
            if is_over:
                return

    with ThreadPoolExecutor(visitors) as threads:
        ends = threads.map(visitor, range(visitors))
        try:
            meanwhile()
        finally:
            is_over = True
        list(ends)
    seconds, votes = time.monotonic() - began, sum(status == 302 for _, status, _ in answers)
    errors = sum(expected != status for expected, status, _ in answers)
    return Load(len(answers), errors, votes, counted(machines[0]) - before - votes, max(one[2] for one in answers), seconds)


def start_postgres(site: Site) -> dict[str, object]:
    server = Cluster("picodata", 1)
    site.callback(server.end)
    with quorate.Pool(f"{server.url}?topology=off") as pool:
        for statement in ("ALTER SYSTEM SET fsync = on", "SELECT pg_reload_conf()", "CREATE DATABASE site"):
            pool.exec(statement)
    host, port = server.tell("address 0").split(":")
    return {"ENGINE": "django.db.backends.postgresql", "NAME": "site", "USER": "postgres", "HOST": host, "PORT": port}


def described(loads: dict[str, list[Load]], killed: Load) -> str:
    lines = ["| database | requests a second | least to most | errors |", "| --- | --- | --- | --- |"]
    for name, turns in loads.items():
        rates, errors = [turn.requests / turn.seconds for turn in turns[1:]], sum(turn.errors for turn in turns)
        lines.append(f"| {name} | {statistics.median(rates):,.0f} | {min(rates):,.0f} to {max(rates):,.0f} | {errors} |")
    failed = f"While the leader's machine was killed, {killed.errors} of {killed.requests:,} requests failed"
    votes = f"Of {killed.votes:,} votes, {abs(killed.miscounted)} were miscounted."
    return "\n".join([*lines, "", f"{failed}, and the longest took {killed.longest:.1f} s.", votes])


def write(table: str) -> None:
    page = ROOT / "docs/performance.md"
    (processor, *_) = [*re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text()), platform.machine()]
    versions = f"quorate {quorate.__version__}, Django {django.__version__}"
    source = f"`make bench-django`: {versions}, {os.cpu_count()} cores, {processor}."
    before, mark, rest = page.read_text().partition("<!-- measured: django -->\n")
    page.write_text(f"{before}{mark}\n{table}\n\n{source}\n\n{rest[rest.index('<!-- end -->') :]}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=4, help="the length of a turn")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--write", action="store_true", help="put the results into docs/performance.md")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="quorate-site-") as folder, Site(Path(folder)) as site:
        sqlite = {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{folder}/db.sqlite3"}
        databases = {
            "sqlite3, WAL": {**sqlite, "OPTIONS": {"init_command": "PRAGMA journal_mode=WAL", "timeout": 30}},
            "PostgreSQL, psycopg": start_postgres(site),
            "quorate, embedded": {"NAME": f"{folder}/alone"},
        }
        served = {}
        for name, database in databases.items():
            site.fill(**database)
            served[name] = [site.serve("--preload", "--workers=4", CONN_MAX_AGE=None, **database)]
        site.fill()
        leader, *others = site.serve_on_three("--preload", "--workers=2", CONN_MAX_AGE=None)
        served["quorate, three nodes"] = others
        nodes = ",".join(one.name.partition("address=")[2].partition("&")[0] for one in (leader, *others))
        served["their client, by `HOST`"] = [site.serve("--preload", "--workers=4", CONN_MAX_AGE=None, HOST=nodes, NAME="main")]
        site.fill(NAME=f"{folder}/early")
        early = site.serve_on_three("--preload", "--workers=2", folder="early", more="&early_answers=on", CONN_MAX_AGE=None)
        served["three nodes with `early_answers`"] = early[1:]
        loads: dict[str, list[Load]] = {name: [] for name in served}
        # The first round warms up.
        for seconds in [1, *[options.seconds] * options.rounds]:
            for name, machines in served.items():
                loads[name].append(visit(machines, lambda seconds=seconds: time.sleep(seconds)))
        killed = visit(others, lambda: [time.sleep(1), leader.kill(), time.sleep(options.seconds)])
    table = described(loads, killed)
    print(table)
    if options.write:
        write(table)
    has_failed = any(turn.errors or turn.miscounted for turns in loads.values() for turn in turns)
    return int(has_failed or killed.errors > 1 or killed.miscounted != 0)


if __name__ == "__main__":
    sys.exit(main())
