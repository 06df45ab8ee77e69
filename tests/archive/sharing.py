"""Archivers of one cluster and of a restored copy share a remote, under faults. README.md says what must hold."""

from __future__ import annotations

import argparse
import math
import random
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

from archives import PROGRAM, TABLE, Archiver, Nodes, Refused, moment, numbers, quorate, run
from buckets import Bucket

RETENTIONS = (20, 35, 70)
# The seconds that a restore may take. A moment that expires sooner is not judged.
MARGIN = 10
# An outage of all archivers of the cluster that lasts so long lets the copy onto the remote.
LONG_OUTAGE = 30


class Cluster:
    """Its writer inserts `sign` times 1, 2, 3 and so on, in bursts."""

    def __init__(self, url: str, sign: int, seed: int, inherited: list[int]) -> None:
        self.url, self.sign, self.inherited, self.random = (url, sign, inherited, random.Random(seed))
        self.rows: list[tuple[float, float]] = []
        self.stop, self.thread = threading.Event(), threading.Thread(target=self.write)
        self.thread.start()

    def write(self) -> None:
        with quorate.Pool(self.url) as pool:
            while not self.stop.wait(self.random.choice([0.1] * 30 + [4])):
                began = time.time()
                pool.exec("INSERT INTO t (n) VALUES (?)", [self.sign * (len(self.rows) + 1)])
                self.rows.append((began, time.time()))

    def had(self, found: list[int], at: float) -> bool:
        """A row that was being written at that time may be there or not."""
        assert self.thread.is_alive()
        count = sum(ended <= at for _, ended in self.rows)
        possible = [count, count + all(began <= at for began, _ in self.rows[count : count + 1])]
        return any(found == sorted(self.inherited + [self.sign * n for n in range(1, one + 1)]) for one in possible)

    def end(self) -> None:
        self.stop.set()
        self.thread.join()


class Machine:
    def __init__(self, top: Path, name: str, cluster: Cluster, retention: int, interval: int) -> None:
        self.cluster, self.retention, self.link = (cluster, retention, Bucket(top, f"{name}-link"))
        options = [
            "--remote",
            self.link.remote,
            "--retention",
            f"{retention}s",
            *[f"--upload-interval={interval}s"] * bool(interval),
        ]
        self.archiver = Archiver(cluster.url, top / name, *options)
        # The moments that the metric has reported, each between two bounds: its request takes time.
        self.reported: list[tuple[float, float]] = []
        self.folders: set[str] = set()
        self.runs, self.has_fault, self.until = False, False, 0.0

    def heal(self) -> None:
        self.link.set(fails="")
        if not self.runs:
            self.archiver.start(self.link.entrance())
        self.runs = True

    def kill(self) -> None:
        if self.runs:
            self.archiver.end(signal.SIGKILL)
        self.runs = False

    def observe(self) -> None:
        self.folders |= {path.name for path in self.archiver.archive.glob("timeline-*")}
        if self.runs:
            self.archiver.metrics()
            asked = time.time()
            if math.isfinite(lag := self.archiver.metrics()["remote_lag_seconds"]):
                self.reported.append((asked - lag, time.time() - lag))


def restore(remote: str, at: float, folders: set[str], counts: Counter[str]) -> list[int]:
    """Do what an operator would, who knows the folders of the wanted cluster."""
    try:
        return numbers(remote, "--at", f"@{at:.6f}")
    except Refused as refusal:
        text = str(refusal)
    if "histories that overlap" in text:
        counts["asked which"] += 1
        offered = re.findall(r"(?m)^(\S+) has (\S+) to (\S+) of", text)
        ours = [
            (moment(end), path)
            for path, start, end in offered
            if Path(path).name in folders and moment(start).timestamp() <= at
        ]
        for _, path in sorted(ours, reverse=True):
            try:
                return restore(path, at, folders, counts)
            except Refused as refusal:
                text += str(refusal)
    # While nothing is written, the files end a little before the moment that the metric reports.
    elif end := re.search(r"does not cover .* (?:ends at|gap from) (\S+Z)", text):
        counts["idle"] += 1
        return restore(remote, moment(end[1]).timestamp(), folders, counts)
    # A killed upload has left half a file.
    elif end := re.search(r"is damaged.* --at (\S+Z)", text):
        counts["half an upload"] += 1
        return restore(remote, moment(end[1]).timestamp(), folders, counts)
    raise Refused(text)


def predecessor(remote: str, at: float) -> str | None:
    """Return the folder that a restore names for the cluster before. An idle cluster may have been cut off just before `at`."""
    with tempfile.TemporaryDirectory() as top:
        command = [PROGRAM, "restore", remote, f"dqlite://{top}/data/?node_linger=0", "--at", f"@{at:.6f}"]
        named = re.search(r"for the cluster before, give (\S+)", subprocess.run(command, capture_output=True, text=True).stderr)
    return named and named[1]


def judge(machine: Machine, machines: list[Machine], chance: random.Random, counts: Counter[str]) -> None:
    moments = [bounds for bounds in machine.reported if time.time() - bounds[0] < machine.retention - MARGIN]
    if not moments:
        return
    at, latest = chance.choice([moments[0], moments[-1], chance.choice(moments)])
    folders = {name for one in machines if one.cluster is machine.cluster for name in one.folders}
    try:
        found = restore(machine.link.remote, at, folders, counts)
    except Refused:
        found = None
    if found is None or not machine.cluster.had(found, at):
        # The reported moment may be that of a base backup. Before it, there is nothing, or only the other cluster.
        counts["by the later bound"] += 1
        found = restore(machine.link.remote, latest, folders, counts)
        at = at if machine.cluster.had(found, at) else latest
    if not machine.cluster.had(found, at) and (folder := predecessor(machine.link.remote, at)) and Path(folder).name in folders:
        counts["told of the other cluster"] += 1
        found = restore(folder, at, folders, counts)
    assert machine.cluster.had(found, at), (machine.archiver.archive, at, found[:3], found[-3:], len(found))
    counts["restores"] += 1
    counts["of the copy"] += machine.cluster.sign < 0
    counts["of a machine that is down"] += not machine.runs


def campaign(top: Path, seed: int, seconds: int, stack: ExitStack) -> Counter[str]:
    chance, counts, machines, began = (random.Random(seed), Counter[str](), [], time.monotonic())

    def add(name: str, cluster: Cluster) -> None:
        machines.append(Machine(top, name, cluster, chance.choice(RETENTIONS), chance.choice([0, 0, 3])))
        stack.callback(machines[-1].kill)

    url = stack.enter_context(Nodes(top / "nodes")).url()
    run("sql", url, TABLE)
    stack.callback((production := Cluster(url, 1, seed, [])).end)
    for number in range(1 + seed % 3):
        add(f"archive{number}", production)
    seen, judging = set[Path](), random.Random(-seed)
    while (elapsed := time.monotonic() - began) < seconds * (1 if counts["asked which"] else 2):
        if elapsed > seconds / 5 and machines[-1].cluster is production:
            run("backup", url, top / "seed")
            run("restore", top / "seed", top / "copy")
            stack.callback((copy := Cluster(f"dqlite://{top}/copy/app", -1, seed, numbers(top / "seed"))).end)
            for machine in machines:
                machine.link.set(fails="*bucket*")
                machine.has_fault, machine.until = True, elapsed + LONG_OUTAGE
            add("rehearsal", copy)
            machines[-1].until = -1
        for machine in machines:
            if elapsed >= machine.until:
                # Each fault is followed by a time in which the archiver can upload.
                fault = "" if machine.has_fault or not machine.reported else chance.choice(["kill", "outage", "loss", ""])
                machine.heal()
                machine.has_fault, machine.until = bool(fault), elapsed + chance.choice([2, 5, 25] if fault else [6, 12, 20])
                if fault:
                    counts[fault] += 1
                    machine.link.set(fails="*bucket*") if fault == "outage" else machine.kill()
                    if fault == "loss":
                        shutil.rmtree(machine.archiver.archive)
            machine.observe()
        judge(judging.choice(machines), machines, judging, counts)
        seen |= set(machines[0].link.path.glob("timeline-*"))
        time.sleep(0.3)
    counts["timelines"], counts["expired whole"] = len(seen), sum(not any(path.rglob("*.lz4")) for path in seen)
    return counts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--runs", type=int, default=3, help="of the seeds from there on; they take turns with 2, 3 and 1 archivers"
    )
    parser.add_argument("--seconds", type=int, default=150)
    options = parser.parse_args()
    for seed in range(options.seed, options.seed + options.runs):
        top = Path(tempfile.mkdtemp(prefix="sharing-"))
        print(f"seed {seed}, in {top}", flush=True)
        with ExitStack() as stack:
            counts = campaign(top, seed, options.seconds, stack)
        print(dict(counts), flush=True)
        assert counts["of the copy"] and counts["asked which"], "the histories have not overlapped"
        shutil.rmtree(top)


if __name__ == "__main__":
    main()
