"""Runs harmless events under the calls of quorate and of a plain driver, and fails if only quorate fails a call."""

from __future__ import annotations

import argparse
import multiprocessing
import os
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "bindings/testing"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "faults"))

import on_picodata
import on_postgres
from network import Network
from not_run import not_run
from scene import Scene

EVENTS: dict[str, tuple[type[Scene], Callable[[Any], None]]] = {
    **{f"postgres/{event.__name__}": (on_postgres.Postgres, event) for event in on_postgres.EVENTS},
    **{f"picodata/{event.__name__}": (on_picodata.Picodata, event) for event in on_picodata.EVENTS},
}


def play(name: str) -> tuple[str, str]:
    """Return the row of an event, and what is wrong with it. The process is of no use for another one."""
    kind, event = EVENTS[name]
    Network(0)
    try:
        with tempfile.TemporaryDirectory() as directory, kind(Path(directory)) as scene:
            scene.start()
            event(scene)
            # Other calls would show the pool that its server is alive.
            scene.finish()
            scene.run(3)
            ours, theirs = ([line for line in lines if line] for lines in scene.answers())
    except (OSError, RuntimeError):
        return f"| `{name}` | | | |", traceback.format_exc()
    return f"| `{name}` | {scene.calls} | {len(ours)} | {len(theirs)} |", ours[0] if ours and not theirs else ""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("events", nargs="*", default=[""], help="beginnings of the names of events")
    parser.add_argument("--jobs", type=int, default=1 if os.environ.get("QUORATE_PICODATA") else 3)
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
        for name, (row, fault) in zip(names, pool.imap(play, names)):
            print(row, flush=True)
            faults += [f"{name}: {fault}"] if fault else []
    print(*faults, sep="\n", file=sys.stderr)
    return bool(faults)


if __name__ == "__main__":
    sys.exit(main())
