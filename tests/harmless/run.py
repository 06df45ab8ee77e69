"""Runs harmless events under the calls of quorate and of a plain driver, and fails if quorate fails more calls."""

from __future__ import annotations

import argparse
import math
import multiprocessing
import os
import shutil
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "bindings/testing"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "faults"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "released/judge"))

import on_picodata
import on_postgres
from builds import TODAY, Build
from network import Network
from not_run import not_run
from scene import CLIENT, Scene

EVENTS: dict[str, tuple[type[Scene], Callable[[Any], None]]] = {
    **{f"postgres/{event.__name__}": (on_postgres.Postgres, event) for event in on_postgres.EVENTS},
    **{f"picodata/{event.__name__}": (on_picodata.Picodata, event) for event in on_picodata.EVENTS},
}


def client_of(release: Build) -> Path:
    """Build the client with the Go package and the library of a release."""
    folder = CLIENT.parent / release.name
    shutil.copytree(Path(__file__).parent / "client", folder, dirs_exist_ok=True)
    flags = {"CGO_CFLAGS": f"-I{release.source / 'include'}", "PKG_CONFIG_PATH": str(release.libraries)}
    for command in (
        ["go", "mod", "edit", f"-replace=github.com/quorate/quorate/bindings/go={release.source / 'bindings/go'}"],
        ["go", "build", "-mod=mod", "-o", "client", "."],
    ):
        subprocess.run(command, cwd=folder, env=os.environ | flags, check=True)
    return folder / "client"


class Played(NamedTuple):
    """The calls of each driver, the errors of quorate and of the peer, and what has kept the event from its end."""

    calls: int
    ours: list[str]
    theirs: list[str]
    fault: str = ""


def play(task: tuple[str, int, Path, Path]) -> Played:
    """Play an event with a number of processes, a client and the folder of its library. It uses up this process."""
    name, processes, client, libraries = task
    kind, event = EVENTS[name]
    os.environ["LD_LIBRARY_PATH"] = str(libraries)
    Network(0)
    try:
        with tempfile.TemporaryDirectory() as directory, kind(Path(directory), processes, client) as scene:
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
    parser.add_argument("--release", type=Build, action="append", default=[], help="a commit that plays the events too")
    options = parser.parse_args()
    names = [name for name in EVENTS if name.startswith(tuple(options.events))]
    if not names:
        parser.error(f"the events are {', '.join(EVENTS)}")
    if subprocess.run(["unshare", "--net", "--mount", "true"], capture_output=True).returncode != 0:
        not_run("harmless events", "a network of their own needs root")
        return 0
    faults = []
    clients = [(CLIENT, Build(TODAY).libraries), *((client_of(one), one.libraries) for one in options.release)]
    tasks = [(name, options.processes, *client) for name in names for client in clients]
    drivers = ["quorate", "the peer", *(one.name for one in options.release)]
    print(f"| event | calls |{''.join(f' {one} fails |' for one in drivers)}\n|{' --- |' * (2 + len(drivers))}", flush=True)
    with multiprocessing.get_context("spawn").Pool(options.jobs, maxtasksperchild=1) as pool:
        results = pool.imap(play, tasks)
        for name in names:
            today, *released = (next(results) for _ in clients)
            # A release may break a condition of the event itself.
            others = [len(today.theirs), *(None if one.fault else len(one.ours) for one in released)]
            counts = ["-" if count is None else count for count in (today.calls, len(today.ours), *others)]
            print(f"| `{name}` |", *(f"{count} |" for count in counts), flush=True)
            if today.fault or any(count is not None and is_worse(len(today.ours), count) for count in others):
                faults.append(f"{name}: {today.fault or today.ours[0]}")
    print(*faults, sep="\n", file=sys.stderr)
    return bool(faults)


if __name__ == "__main__":
    sys.exit(main())
