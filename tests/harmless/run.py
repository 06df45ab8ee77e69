"""Runs harmless events under the calls of quorate and of a plain driver, and fails if quorate fails more calls."""

from __future__ import annotations

import argparse
import math
import multiprocessing
import os
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "bindings/testing"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "faults"))

import on_picodata
import on_postgres
from network import Network
from not_run import not_run
from scene import ROOT, Scene

LIBRARIES = ROOT / "target/debug-library"
EVENTS: dict[str, tuple[type[Scene], Callable[[Any], None]]] = {
    **{f"postgres/{event.__name__}": (on_postgres.Postgres, event) for event in on_postgres.EVENTS},
    **{f"picodata/{event.__name__}": (on_picodata.Picodata, event) for event in on_picodata.EVENTS},
}


class Played(NamedTuple):
    """The calls of each driver, the errors of quorate and of the peer, and what has kept the event from its end."""

    calls: int
    ours: list[str]
    theirs: list[str]
    fault: str = ""


def play(task: tuple[str, int]) -> Played:
    """Play an event with a number of processes. It uses up this process."""
    name, processes = task
    kind, event = EVENTS[name]
    os.environ["LD_LIBRARY_PATH"] = str(LIBRARIES)
    Network(0)
    try:
        with tempfile.TemporaryDirectory() as directory, kind(Path(directory), processes) as scene:
            scene.start()
            event(scene)
            # Other calls would show the pool that its server is alive.
            scene.finish()
            scene.run(3)
            ours, theirs = ([line for line in lines if line] for lines in scene.answers())
    except (OSError, RuntimeError):
        return Played(0, [], [], traceback.format_exc())
    return Played(scene.calls * processes, ours, theirs)


def is_worse(ours: int, other: int) -> bool:
    """Report whether quorate alone fails calls, or more than another driver by two standard deviations."""
    return ours > 0 == other or ours - other > 2 * math.sqrt(ours + other)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("events", nargs="*", default=[""], help="beginnings of the names of events")
    parser.add_argument("--jobs", type=int, default=1 if os.environ.get("QUORATE_PICODATA") else 3)
    parser.add_argument("--processes", type=int, default=1, help="how many of each driver make the calls")
    options = parser.parse_args()
    names = [name for name in EVENTS if name.startswith(tuple(options.events))]
    if not names:
        parser.error(f"the events are {', '.join(EVENTS)}")
    if subprocess.run(["unshare", "--net", "--mount", "true"], capture_output=True).returncode != 0:
        not_run("harmless events", "a network of their own needs root")
        return 0
    faults = []
    print("| event | calls | quorate fails | the peer fails |\n| --- | --- | --- | --- |", flush=True)
    with multiprocessing.get_context("spawn").Pool(options.jobs, maxtasksperchild=1) as pool:
        for name, played in zip(names, pool.imap(play, [(name, options.processes) for name in names])):
            print(f"| `{name}` | {played.calls} | {len(played.ours)} | {len(played.theirs)} |", flush=True)
            if played.fault or is_worse(len(played.ours), len(played.theirs)):
                faults.append(f"{name}: {played.fault or played.ours[0]}")
    print(*faults, sep="\n", file=sys.stderr)
    return bool(faults)


if __name__ == "__main__":
    sys.exit(main())
