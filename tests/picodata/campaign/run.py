"""Run quorate and picodata-go side by side on real Picodata clusters, through joins, expels and faults. See README.md."""

from __future__ import annotations

import argparse
import ctypes
import multiprocessing
import os
import shutil
import signal
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path += [str(ROOT / "bindings/testing"), str(ROOT / "tests/faults")]

import report  # noqa: E402
from real_picodata import parse_layout, program  # noqa: E402
from trial import ADDRESSES, EVENTS, LAYOUTS, Plan, Result, Trial  # noqa: E402

OUTPUT = ROOT / "target/picodata-campaign"
# <linux/prctl.h>
PR_SET_PDEATHSIG = 1


def options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    lists = {"layouts": list(LAYOUTS), "addresses": ADDRESSES, "events": EVENTS}
    for name, known in lists.items():
        parser.add_argument(f"--{name}", default=",".join(known), help="some of %(default)s")
    parser.add_argument("--rate", type=float, default=1, help="calls a second of each client (%(default)s)")
    parser.add_argument("--timeout", type=float, default=3, help="the deadline of a call, in seconds (%(default)s)")
    parser.add_argument("--jobs", type=int, default=3, help="clusters at a time (%(default)s)")
    parser.add_argument("--library", type=Path, default=ROOT / "target/debug-library", help="the folder of libquorate.so.1")
    found = parser.parse_args()
    for name, known in lists.items():
        chosen = getattr(found, name).split(",")
        if not set(chosen) <= set(known):
            parser.error(f"--{name} takes some of {','.join(known)}")
        setattr(found, name, [one for one in known if one in chosen])
    return found


def run(plan: Plan) -> Result:
    # The servers and the clients in turn end with this process.
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    shutil.rmtree(plan.directory, ignore_errors=True)
    plan.directory.mkdir(parents=True)
    return Trial(plan).run()


def main() -> int:
    chosen = options()
    os.environ.update(QUORATE_PICODATA=program(), LD_LIBRARY_PATH=str(chosen.library.resolve()))
    groups = {
        "": [address for address in chosen.addresses if address != "wildcard"],
        "-wildcard": [address for address in chosen.addresses if address == "wildcard"],
    }
    plans = [
        Plan(layout, addresses, chosen.events, chosen.rate, chosen.timeout, OUTPUT / "client", OUTPUT / f"{layout}{suffix}")
        for layout in chosen.layouts
        for suffix, addresses in groups.items()
        if addresses
    ]
    # A network belongs to a process, so each cluster gets a new one.
    with multiprocessing.Pool(chosen.jobs, maxtasksperchild=1) as pool:
        results = pool.map(run, plans, chunksize=1)
    cells = {cell: counts for result in results for cell, counts in result.cells.items()}
    with_replicas = {name for name, layout in LAYOUTS.items() if parse_layout(layout)[0].factor > 1}
    faults = [*report.faults(cells, with_replicas), *(fault for result in results for fault in result.faults)]
    text = ["Calls that are failed / lost / doubled / misplaced:"]
    for by in "event", "address", "layout", "rights":
        text += ["", *report.table(cells, by)]
    notes = [note for result in results for note in result.notes]
    for title, items in ("Notes", notes), ("Worse than picodata-go", list(report.worse(cells))), ("Faults", faults):
        text += ["", f"{title}: {len(items)}", *(f"- {item}" for item in items)]
    output = "\n".join([*report.lines(cells), "", *text, ""])
    (OUTPUT / "report.txt").write_text(output)
    print(output, end="")
    return bool(faults)


if __name__ == "__main__":
    sys.exit(main())
