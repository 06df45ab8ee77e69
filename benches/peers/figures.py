"""Measure the figures that have no peer, or no rounds to compare.

- A scan of dqlite in Rust, beside go-dqlite's, which another program measures.
- The memory of an idle connection, beside that of other drivers.
- Each workload at ten times its usual size, divided by ten times the usual one: time and memory must not grow faster.
- What reading Picodata's topology costs the worker of a pool.
- The first write after the death of a leader, beside the election.
"""

import json
import os
import re
import statistics
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from build import ENVIRONMENT
from servers import ROOT, running

HERE = Path(__file__).resolve().parent
# The maximum cost of ten times the size, relative to ten times the usual cost. A tenth is left to chance.
GROWTH = 1.1
# Less memory than this is only a page here and there.
SMALL = 1 << 20
# The maximum time from the election to the acknowledgement of the first write, in milliseconds.
AFTER_ELECTION = 100
# The maximum CPU time for a row of dqlite in Rust, relative to that of go-dqlite.
RUST_SCAN = 0.15


def lines(*command):
    """Run a program, and return the lines of its standard output."""
    done = subprocess.run(
        [str(part) for part in command], stdout=subprocess.PIPE, text=True, env={**os.environ, **ENVIRONMENT}, cwd=ROOT
    )
    if done.returncode != 0:
        print(f"{command[0]} has ended with {done.returncode}; what it had measured is shown", file=sys.stderr)
    return done.stdout.splitlines()


def row(section, name, text, values, met=None):
    return {"section": section, "name": name, "text": text, "values": values, "met": met}


def across_languages(results: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    work = "scan, a row of 3 columns"
    scans = [one for one in results if (one["database"], one["work"]) == ("dqlite", work)]
    ours = [one for one in scans if one["language"] == "rust" and one["ours"]]
    theirs = [one for one in scans if one["language"] == "go" and not one["ours"]]
    if ours and theirs:
        times = [statistics.median(one["cpu_ns"] for one in rounds) for rounds in (ours, theirs)]
        ratio = times[0] / times[1]
        text = f"CPU {ratio:.2f} (goal {RUST_SCAN})"
        yield row(f"Rust beside {theirs[0]['driver']}, not interleaved", work, text, times, ratio <= RUST_SCAN)


def idle(commands):
    drivers = {
        "rust": {"postgres": ["quorate", "libpq", "postgres"], "dqlite": ["quorate"]},
        "go": {"postgres": ["quorate", "pgx"], "dqlite": ["quorate", "go-dqlite"]},
    }
    for database in ("postgres", "dqlite"):
        with running(database) as url:
            for language, command in commands.items():
                for driver in drivers.get(language, {}).get(database, []):
                    # One process for each: memory that another driver has freed would hide what this one takes.
                    for line in lines(*command, f"--{database}", url, "--idle", driver):
                        found = json.loads(line)
                        size = f"{found['bytes'] / 1024:.0f} KiB"
                        yield row("memory of an idle connection", f"{database}, {found['driver']}", size, found)


def growth(commands, quick):
    if "rust" not in commands:
        return
    with running("postgres") as postgres, running("dqlite") as dqlite:
        command = [*commands["rust"], "--postgres", postgres, "--dqlite", dqlite, "--growth", "all"]
        found = [json.loads(line) for line in lines(*command, *["--quick"] * quick)]
    for one in found:
        before, after = (max(size, 0) for size in one["bytes"])
        met = max(one["wall"], one["cpu"]) <= GROWTH and after <= max(10 * GROWTH * before, SMALL)
        memory = f"memory {before / SMALL:.1f} → {after / SMALL:.1f} MiB"
        name = f"{one['database']}, {one['work']}: {one['size']:,} → {10 * one['size']:,}"
        yield row("ten times the usual size", name, f"wall {one['wall']:.2f}, CPU {one['cpu']:.2f}, {memory}", one, met)


def topology():
    # As the target `bench` of the Makefile does.
    for line in lines("cargo", "bench", "--quiet", "--bench", "topology"):
        if found := re.fullmatch(r"\s*(\d+)\s+([\d.]+)\s+([\d.]+)\s*", line):
            still, changing = float(found[2]), float(found[3])
            text = f"{still:.2f} ms of CPU, {changing:.2f} ms with a change before each"
            yield row(
                "a reading of Picodata's topology",
                f"{int(found[1]):,} instances",
                text,
                [still, changing],
                max(still, changing) < 5,
            )


def failover(quick):
    found = [json.loads(line) for line in lines(sys.executable, HERE / "failover.py", 2 if quick else 7)]
    if not found:
        return
    later = statistics.median(one["write_ms"] - one["election_ms"] for one in found)
    election, write = (statistics.median(one[name] for one in found) for name in ("election_ms", "write_ms"))
    text = f"{write:.0f} ms; the election took {election:.0f} ms, and the write {later:.0f} ms more"
    yield row("after the death of dqlite's leader", "first acknowledged write", text, found, later <= AFTER_ELECTION)


def measure(commands, quick, clock):
    """Return all rows, measured one after the other."""
    rows = []
    for part, found in {
        "idle connections": idle(commands),
        "growth": growth(commands, quick),
        "loss of a leader": failover(quick),
        "topology": topology(),
    }.items():
        rows += found
        clock.done(f"measuring {part}")
    return rows


def show(rows):
    if rows:
        print("\nFigures without a peer, or without rounds")
    width = max((len(one["name"]) for one in rows), default=0) + 2
    section = None
    for one in rows:
        if section != (section := one["section"]):
            print(f"\n{section}")
        verdict = {True: "met", False: "MISSED", None: ""}[one["met"]]
        print(f"  {one['name']:<{width}}{one['text']}  {verdict}".rstrip())
