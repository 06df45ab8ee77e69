"""Runs generated interleavings of connections on a WAL file of sqlite3 and on an embedded database. See ../README.md."""

from __future__ import annotations

import argparse
import faulthandler
import os
import sqlite3
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from actors import Actor, Seen, Step
from script import Script
from statements import SCHEMA

ROOT = Path(__file__).resolve().parents[3]
os.environ.setdefault("QUORATE_LIBRARY", str(ROOT / "target/debug/libquorate.so"))
sys.path.append(str(ROOT / "bindings/python/src"))

import quorate  # noqa: E402

CONNECTIONS, TURNS = 3, 150
# In seconds.
LONGEST_PROGRAM = 300
# In bytes.
LARGE = 256 * 1024
# The share of each kind of read that must be local. It is low, because a query that waits for a processor goes to the node.
# The kinds with 0 are mostly or always left to the node.
LEAST_LOCAL = {
    "outside of a transaction": 0.1,
    "in a transaction, before a write": 0.1,
    "in a transaction, after a write": 0,
    "large, one row": 0.1,
    "large, several rows": 0,
}


def kinds(step: Step, seen: Seen, actor: Actor) -> Iterator[str]:
    """Name the kinds of read that a step was, by what sqlite3 has answered."""
    if step.kind != "read" or seen.error:
        return
    if seen.in_transaction:
        yield f"in a transaction, {'after' if actor.has_written else 'before'} a write"
    else:
        yield "outside of a transaction"
    if seen.size > LARGE and not actor.has_written:
        yield f"large, {'one row' if len(seen.result[0]) == 1 else 'several rows'}"


def cast(module: Any, path: Path, stack: ExitStack) -> list[Actor]:
    # For a cached statement that no longer compiles, sqlite3 would report a lock before the error in its SQL.
    place, options = str(path), {"cached_statements": 0, "timeout": 0}
    if module is quorate:
        place, options = f"dqlite://{path}/main", {"busy_timeout": 0, "convert_types": False}

    def connect() -> Any:
        connection = stack.enter_context(closing(module.connect(place, isolation_level=None, **options)))
        stack.callback(connection.rollback)
        if module is sqlite3:
            # A spill can restart the WAL. Readers then fail to write (SQLITE_BUSY_SNAPSHOT), even if it is rolled back.
            connection.execute("PRAGMA cache_spill = off")
        return connection

    connect().executescript(SCHEMA)
    return [Actor(module, connect()) for _ in range(CONNECTIONS)]


def local_reads(actor: Actor) -> int:
    return int(actor.connection.pool.stats()["local_reads"])


def show_difference(wanted: Seen, found: Seen) -> None:
    for field, one, other in zip(Seen._fields, map(repr, wanted), map(repr, found)):
        if one != other:
            start = max(0, next((n for n, (a, b) in enumerate(zip(one, other)) if a != b), 0) - 100)
            print(f"  {field}, sqlite3: {one[start:]:.300}\n  {field}, quorate: {other[start:]:.300}", flush=True)


def judge(seed: int, shown: int, reads: Counter[str], local: Counter[str]) -> bool:
    """Run the program of a seed on both modules, step by step. Return whether they agree."""
    with tempfile.TemporaryDirectory(prefix="quorate-interleaved-") as folder, ExitStack() as stack:
        theirs, ours = (cast(module, Path(folder, module.__name__), stack) for module in (sqlite3, quorate))
        trace = []
        for step in Script(seed, theirs).steps(TURNS):
            before = local_reads(ours[step.actor])
            wanted, found = theirs[step.actor].play(step), ours[step.actor].play(step)
            is_local = local_reads(ours[step.actor]) > before
            remarks = filter(None, [f"key {step.key}", is_local and "local", wanted.error])
            trace.append(f"    {step.actor}: {step.kind} {step.sql} -- {', '.join(map(str, remarks))}")
            # The driver adds the kind and the node to SQLite's message.
            if wanted.error and found.error and wanted.error[1] in found.error[1]:
                found = found._replace(error=(found.error[0], wanted.error[1]))
            # Unlike ==, this tells 1 from 1.0.
            if repr(wanted) != repr(found):
                print(f"seed {seed}: step {len(trace)} differs", *trace[-shown:], sep="\n")
                show_difference(wanted, found)
                return False
            for kind in kinds(step, wanted, theirs[step.actor]):
                reads[kind] += 1
                local[kind] += is_local
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--programs", type=int, default=10)
    parser.add_argument("--steps", type=int, default=8, help="how many are shown of a program that differs")
    options = parser.parse_args()
    reads, local, differing = Counter[str](), Counter[str](), 0
    for seed in range(options.first, options.first + options.programs):
        faulthandler.dump_traceback_later(LONGEST_PROGRAM, exit=True)
        differing += not judge(seed, options.steps, reads, local)
    too_few = [kind for kind, share in LEAST_LOCAL.items() if local[kind] < share * max(reads[kind], 1)]
    print("   reads    local")
    for kind in LEAST_LOCAL:
        print(f"{reads[kind]:8} {local[kind]:8}  {kind}" + ": TOO FEW" * (kind in too_few))
    print(f"{differing} of {options.programs} programs differ")
    return int(differing > 0 or bool(too_few))


if __name__ == "__main__":
    sys.exit(main())
